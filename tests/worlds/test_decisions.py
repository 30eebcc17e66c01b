"""Compare the decisions in generated scenarios with `decided.txt`, to show which of them a change to the rules affects."""

import pytest

from tests.golden.builders import same
from tests.worlds.decisions import WORLDS, decided, kept


@pytest.mark.long
@pytest.mark.sampled(first=40)
@pytest.mark.parametrize("seed", [*map(str, range(WORLDS))])
def test_decisions_match_the_golden_file(seed: str) -> None:
    same(kept()[seed].rstrip(), decided(seed).rstrip(), f"world {seed}")
