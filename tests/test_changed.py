"""Which slow tests CI adds for the changed files."""

from pathlib import Path
from typing import NamedTuple

import pytest

from tests.changed import BUDGET, ON_THE_LAB, select

ROOT = Path(__file__).parents[1]


class Item(NamedTuple):
    nodeid: str


BUCKET, PRUNE, LOGIN = (
    Item(f"tests/{name}.py::test_a") for name in ("e2e/test_bucket", "snapshots/test_prune", "e2e/test_logins")
)


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("fleetrecover/snapshots/prune.py", [PRUNE, BUCKET]),
        ("tests/e2e/test_logins.py", [LOGIN]),
        ("README.md", []),
    ],
)
def test_a_changed_file_selects_its_tests(changed, expected):
    assert select({BUCKET: 1, PRUNE: 1, LOGIN: 1}, [changed, changed]) == expected


def test_the_newest_change_gets_the_budget_and_shorter_tests_fill_it():
    seconds = {BUCKET: BUDGET - 1, PRUNE: 1, LOGIN: BUDGET - 1}
    assert select(seconds, ["fleetrecover/remote/reach.py", "fleetrecover/snapshots/prune.py"]) == [LOGIN, PRUNE]


@pytest.mark.parametrize(("part", "names"), ON_THE_LAB.items())
def test_the_table_names_only_files_that_exist(part, names):
    assert list((ROOT / "fleetrecover").glob(f"{part}*"))
    assert [name for name in names if not list((ROOT / "tests/e2e").glob(f"test_{name}.py"))] == []
