"""The slices of the slow tier, and how CI chooses one."""

import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests import slices
from tests.combinations.rows import ROWS
from tests.slices import NUMBERS, Store

ROOT = Path(__file__).parents[1]


class SlowTest:
    """As much of a collected test as the slices read."""

    def __init__(self, nodeid, **params):
        self.nodeid, self.callspec = nodeid, SimpleNamespace(params=params)

    def get_closest_marker(self, name):
        return name == "slow"


def test_each_slow_test_is_in_a_slice(pytestconfig):
    """`make check` collects all slow tests. The two added here are in no list, like a test that was just written."""
    new = [SlowTest("tests/e2e/test_new.py::test_a"), SlowTest("tests/e2e/test_recover.py::test_new")]
    items, store = [*pytestconfig.stash[slices.SLOW_TESTS], *new], Store.load()
    runs = Counter(item for number in NUMBERS for item in slices.select(items, store, number))
    assert runs == {item: len(NUMBERS) // len(ROWS) if slices.row_of(item) else 1 for item in items}


def test_each_slice_has_a_row_of_the_combinations():
    lives = [SlowTest(f"tests/combinations/test_life.py::test_a_life[{row}]", row=row) for row in ROWS]
    assert all(slices.select(lives, Store.load(), number) for number in NUMBERS)


def test_the_tests_of_a_new_file_stay_together():
    items = [SlowTest(f"tests/e2e/test_new.py::test_{number}") for number in range(20)]
    assert len(set(map(Store.load().slice_of, items))) == 1


@pytest.mark.long
def test_pytest_selects_the_slice():
    words = ["--collect-only", "-m", "slow", "--slice=14", "tests/combinations/test_life.py"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *words], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert [row for row in ROWS if f"[{row}]" in done.stdout] == [ROWS[1]]


def test_recording_stores_the_mean_of_passed_cases_and_moves_no_file(tmp_path):
    report = tmp_path / "report.xml"
    report.write_text(
        """<testsuites><testsuite>
        <testcase classname="tests.test_a.TestB" name="test_c[1.5]" time="10"/>
        <testcase classname="tests.test_a.TestB" name="test_c[2]" time="20"/>
        <testcase classname="tests.test_a" name="test_failed" time="900"><failure/></testcase>
        <testcase classname="tests.test_a" name="test_skipped" time="0"><skipped/></testcase>
        </testsuite></testsuites>"""
    )
    store = Store({"tests/test_a.py": 3}, {"tests/test_a.py::test_failed": 7, "tests/test_a.py::test_deleted": 8})
    items = [SlowTest(f"tests/test_a.py::{name}") for name in ("TestB::test_c[3]", "test_failed", "test_skipped")]
    slices.record(store, items, [report])
    assert store.seconds == {"tests/test_a.py::TestB::test_c": 15, "tests/test_a.py::test_failed": 7}
    assert store.slices == {"tests/test_a.py": 3}


def test_an_unmeasured_test_is_estimated_from_its_file_or_else_its_kind():
    items = [SlowTest(name) for name in ("a.py::test_measured", "a.py::test_new", "b.py::test_new")]
    seconds = slices.estimate_seconds(items, Store({}, {"a.py::test_measured": 9}))
    assert [seconds[item] for item in items] == [9, 9, slices.ESTIMATES["plain"]]


def test_balancing_evens_out_the_slices_and_then_moves_few_files():
    seconds = {f"test_{number}.py": number**2 % 500 for number in range(300)}
    first = slices.balance(dict.fromkeys(seconds, 1), seconds)
    totals = [sum(seconds[file] for file in first if first[file] == number) for number in NUMBERS]
    assert max(totals) < 1.1 * min(totals)
    assert slices.balance(first, seconds) == first
    second = slices.balance(first, seconds | {"test_7.py": 400})
    assert 0 < sum(first[file] != second[file] for file in first) < 10


@pytest.fixture
def checkout(tmp_path):
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    subprocess.run(["git", "init"], cwd=tmp_path, capture_output=True, check=True)
    return tmp_path


def commit(checkout):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    words = ["git", *identity, "commit", "--allow-empty", "--message=work"]
    subprocess.run(words, cwd=checkout, capture_output=True, check=True)


def dry_run(checkout, *words):
    return subprocess.run([checkout / ".ci/run", "--dry-run", *words], capture_output=True, text=True, check=False)


def test_ci_prints_a_command_that_repeats_its_slice(checkout):
    commit(checkout)
    printed = dry_run(checkout).stdout
    commit(checkout)
    assert dry_run(checkout, *printed.partition("To repeat this run: .ci/run")[2].split()).stdout == printed


@pytest.mark.parametrize("number", ["0", "25", "x"])
def test_ci_refuses_a_slice_that_does_not_exist(checkout, number):
    refused = dry_run(checkout, number)
    assert (refused.returncode, refused.stdout) == (2, "")


@pytest.mark.long
def test_consecutive_commits_run_every_slice(checkout):
    chosen = []
    for _ in NUMBERS:
        commit(checkout)
        chosen.append(int(dry_run(checkout).stdout.split("SLICE=")[1].split()[0]))
    assert sorted(chosen) == list(NUMBERS)
