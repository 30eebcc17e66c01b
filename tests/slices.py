"""The 24 slices of the slow tier: `pytest -m slow --slice=N` runs one.

A slice is a set of whole files, because the tests of a file share their labs, and one row of the combinations.
slices.json stores the slice of each file, and the measured durations. A file that is not listed there gets its slice from
its name. Only `--balance` moves a file, so new tests and new durations leave the slices as they are.

    python -m tests.slices                    show the slices, and how much of their time is measured
    python -m tests.slices --record XML...    store the durations of these JUnit reports
    python -m tests.slices --balance          move files until the slices take about the same time
"""

import argparse
import inspect
import io
import json
import re
import zlib
from collections import Counter, defaultdict
from contextlib import redirect_stdout
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import mean
from xml.etree import ElementTree

import pytest

from tests import changed
from tests.combinations.rows import ROWS, Row

COUNT = 24
NUMBERS = range(1, COUNT + 1)
STORE = Path(__file__).with_suffix(".json")
TOLERANCE = 0.05
"""Slices are balanced when the longest and the shortest differ by less than this share of the mean."""

ESTIMATES = {"plain": 3, "lab": 70, "booted": 100, "kubernetes": 170}
"""Seconds of a test of each kind on two busy cores, where neither it nor another test of its kind and file is measured."""
ROW_ESTIMATE = 300
SLOW_TESTS = pytest.StashKey[list[pytest.Item]]()
"""Every slow test that was collected, including those that `-m` leaves out."""


@dataclass
class Store:
    """The content of slices.json: the slice of each file, and the seconds of one case of each measured test function."""

    slices: dict[str, int]
    seconds: dict[str, float]

    @classmethod
    def load(cls):
        return cls(**json.loads(STORE.read_text()))

    def save(self):
        STORE.write_text(json.dumps(asdict(self), indent=1, sort_keys=True) + "\n")

    def slice_of(self, item):
        return self.slices.get(file_of(item)) or zlib.crc32(file_of(item).encode()) % COUNT + 1


def file_of(item):
    return item.nodeid.partition("::")[0]


def function_of(item):
    return item.nodeid.partition("[")[0]


def parameters_of(item):
    return list(item.callspec.params.values()) if hasattr(item, "callspec") else []


def row_of(item):
    """Return the number of the test's row of the combinations, counted from 1, or None for any other test."""
    return next((ROWS.index(value) + 1 for value in parameters_of(item) if isinstance(value, Row)), None)


def select(items, store, number):
    """Return the slow tests of that slice. There are fewer rows of the combinations than slices, so the rows repeat."""
    slow = [item for item in items if item.get_closest_marker("slow")]
    row = (number - 1) % len(ROWS) + 1
    return [item for item in slow if (row_of(item) == row if row_of(item) else store.slice_of(item) == number)]


# --- the pytest plugin ---


def pytest_addoption(parser):
    parser.addoption("--slice", type=int, choices=NUMBERS, help="run only this slice of the slow tier")
    parser.addoption(
        "--changed", action="store_true", help="add the slow tests of the last commits' files to the slice"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    config.stash[SLOW_TESTS] = [item for item in items if item.get_closest_marker("slow")]
    if config.option.slice:
        store = Store.load()
        chosen = select(items, store, config.option.slice)
        if config.option.changed:
            others = [item for item in config.stash[SLOW_TESTS] if item not in chosen and not row_of(item)]
            chosen += changed.select(estimate_seconds(others, store), changed.list_changed_files(config.rootpath))
        config.hook.pytest_deselected(items=list(set(items) - set(chosen)))
        items[:] = chosen


# --- durations ---


def read_durations(reports):
    """Return the mean seconds of each test function's passed cases, by the dotted name that JUnit gives it.

    Where several reports have a case, the last one counts.
    """
    latest = {}
    for report in reports:
        for case in ElementTree.parse(report).iter("testcase"):
            if not any(child.tag in ("failure", "error", "skipped") for child in case):
                latest[f"{case.get('classname')}.{case.get('name')}"] = float(case.get("time"))
    cases = defaultdict(list)
    for name, seconds in latest.items():
        cases[name.partition("[")[0]].append(seconds)
    return {name: round(mean(seconds), 1) for name, seconds in cases.items()}


def record(store, items, reports):
    """Store the durations that the reports have for these tests. Others keep theirs, and tests that are gone lose them."""
    measured, seconds = read_durations(reports), {}
    for function in map(function_of, items):
        dotted = re.sub(r"\.py::|::|/", ".", function)
        if dotted in measured:
            seconds[function] = measured[dotted]
        elif function in store.seconds:
            seconds[function] = store.seconds[function]
    store.seconds = seconds


def is_on_lab_hosts(item):
    """The marker `lab` alone does not tell: tests that only start an sshd or an etcd on loopback have it too."""
    return bool(item.get_closest_marker("lab")) and Path(file_of(item)).parent.name in ("e2e", "combinations", "lab")


def classify(item):
    """Return the test's key in ESTIMATES, from its parameters, its source, and the helpers and fixtures that it names."""
    if not is_on_lab_hosts(item):
        return "plain"
    used = [vars(item.module).get(name) for name in (*item.function.__code__.co_names, *item.fixturenames)]
    functions = [each for each in map(inspect.unwrap, (item.function, *used)) if inspect.isfunction(each)]
    own = [each for each in functions if Path(each.__code__.co_filename).is_relative_to(STORE.parent)]
    text = repr(parameters_of(item)) + "".join(map(inspect.getsource, own))
    if re.search(r"kubernetes.version|control_plane", text):
        return "kubernetes"
    return "booted" if re.search(r"runtime=|systemd|static-pod", text) else "lab"


def estimate_seconds(items, store):
    """Return each test's seconds: its own, else the mean of the measured tests of its kind and file, else its kind's."""
    groups = defaultdict(list)
    for item in items:
        groups[file_of(item), classify(item)].append(item)
    seconds = {}
    for (_, kind), group in groups.items():
        measured = [store.seconds[name] for name in map(function_of, group) if name in store.seconds]
        for item in group:
            guess = mean(measured) if measured else ROW_ESTIMATE if row_of(item) else ESTIMATES[kind]
            seconds[item] = store.seconds.get(function_of(item), guess)
    return seconds


def balance(slices, seconds):
    """Return the slices of these files after moving files from the longest slice to the shortest, while that helps."""
    slices = dict(slices)
    while True:
        totals = {number: sum(seconds[file] for file in slices if slices[file] == number) for number in NUMBERS}
        shortest = min(NUMBERS, key=totals.get)
        gains = {}
        for file, number in slices.items():
            gap = totals[number] - totals[shortest]
            if gap > TOLERANCE * mean(totals.values()):
                gains[file] = seconds[file] * (gap - seconds[file])  # half of what the sum of squares falls by
        if not gains or max(gains.values()) <= 0:
            return slices
        slices[max(sorted(gains), key=gains.get)] = shortest


# --- the command ---


class Collector:
    def pytest_collection_finish(self, session):
        self.items = session.items


def collect_slow_tests():
    collector = Collector()
    with redirect_stdout(io.StringIO()) as output:
        code = pytest.main(["--collect-only", "-qq", "-m", "slow", str(STORE.parent)], plugins=[collector])
    if code:
        raise SystemExit(output.getvalue())
    return collector.items


def print_slices(store, seconds):
    print("slice  files  tests  on the lab  minutes, one at a time  measured")
    for number in NUMBERS:
        items = select(seconds, store, number)
        files = len(set(map(file_of, items)))
        on_lab = sum(map(is_on_lab_hosts, items))
        total = sum(seconds[item] for item in items)
        measured = sum(seconds[item] for item in items if function_of(item) in store.seconds)
        print(f"{number:5}  {files:5}  {len(items):5}  {on_lab:10}  {total / 60:22.0f}  {measured / total:8.0%}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", nargs="+", type=Path, metavar="XML")
    parser.add_argument("--balance", action="store_true")
    options = parser.parse_args()
    store, items = Store.load(), collect_slow_tests()
    if options.record:
        record(store, items, options.record)
    seconds = estimate_seconds(items, store)
    if options.balance:
        movable = [item for item in items if not row_of(item)]  # every slice has a row, so rows weigh on all alike
        by_file = Counter()
        for item in movable:
            by_file[file_of(item)] += seconds[item]
        store.slices = balance({file_of(item): store.slice_of(item) for item in movable}, by_file)
    if options.record or options.balance:
        store.save()
    print_slices(store, seconds)


if __name__ == "__main__":
    main()
