from itertools import combinations, product

import pytest

from tests.combinations.rows import BYSTANDER, ROWS, VALUES, Row


@pytest.mark.parametrize(("first", "second"), list(combinations(Row._fields[:-1], 2)))
def test_the_rows_have_every_pair_of_values(first, second):
    met = {(getattr(row, first), getattr(row, second)) for row in ROWS}
    assert met == set(product(getattr(VALUES, first), getattr(VALUES, second)))


def test_every_runtime_has_a_row_with_a_bystander():
    assert {row.runtime for row in ROWS if BYSTANDER in row.twists} == set(VALUES.runtime)
