"""Programs written against a release keep working, and what a release stored still opens."""

from __future__ import annotations

import dataclasses
import json
import re
import shutil
import subprocess
import threading
from collections.abc import Iterable
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

from fleetrecover.flows import offline
from tests import forked
from tests.compat import shapes, stored, surface, survey_fields

HERE = Path(__file__).parent
RELEASES = sorted(path.stem for path in HERE.glob("*.json"))
PYTHON_NAMES = ("python-documented", "python-other")


def record(release: str) -> dict:
    return json.loads((HERE / f"{release}.json").read_text())


def accepted(release: str, part: str) -> list[str]:
    """The breaks of one part that RELEASE.accepted.txt lists."""
    lines = (HERE / f"{release}.accepted.txt").read_text().splitlines()
    return sorted(line for line in lines if line.startswith(f"{part}: "))


def as_listed(part: str, breaks: Iterable[str]) -> list[str]:
    """Breaks as lines of that list: what the release offered, without today's state, which may change again."""
    return sorted(f"{part}: {re.split(r', and |, with its module', each)[0]}" for each in breaks)


ONE_AT_A_TIME = threading.Lock()


def run_forked(argv, *, env, cwd, timeout, **_):
    """Stand in for `subprocess.run`, without loading the program anew for each of some hundred commands."""
    with ONE_AT_A_TIME:  # multiprocessing is not safe between threads
        return subprocess.CompletedProcess(argv, *forked.run(argv[1:], env, cwd, timeout))


class Checkout(surface.Release):
    @cache  # noqa: B019 - most commands are the same for every release
    def run(self, *words):
        return run_forked(["fleetrecover", *words], env=self.environment, cwd=self.scratch, timeout=300)


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> surface.Release:
    return Checkout(HERE.parents[1], tmp_path_factory.mktemp("home"))


@pytest.mark.parametrize(
    ("release", "part"),
    [
        pytest.param(release, part, marks=() if part in PYTHON_NAMES else pytest.mark.long)
        for release in RELEASES
        for part, offered in record(release).items()
        if offered
    ],
)
def test_the_public_interface_of_every_release_still_exists(checkout: surface.Release, release: str, part: str) -> None:
    _, breaks = surface.PARTS[part]
    found, listed = as_listed(part, breaks(checkout, record(release)[part])), accepted(release, part)
    new = [line for line in found if line not in listed]
    assert not new, "\n".join(["these break the release:", *new])
    repaired = [line for line in listed if line not in found]
    assert not repaired, "\n".join([f"remove these from {release}.accepted.txt:", *repaired])


@pytest.mark.parametrize("release", RELEASES)
def test_no_break_of_an_exported_name_is_accepted(release: str) -> None:
    """A name that a package exports counts in its submodules too, and a class with all its members."""
    rows = [line.split() for line in (HERE / f"{release}.exported.txt").read_text().splitlines()]
    exported = "|".join(rf"{re.escape(module)}(\.[\w.]+)?:({'|'.join(names)})\b" for module, *names in rows)
    assert accepted(release, "python-documented") == []
    assert [line for line in accepted(release, "python-other") if re.match(exported, line.split()[1])] == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("release", "case"),
    [
        pytest.param(release, case, id=f"{release}-{case['what']}")
        for release in RELEASES
        for case in json.loads((stored.STORED / release / "expected.json").read_text())
    ],
)
def test_files_stored_by_every_release_still_open(release: str, case: dict, tmp_path: Path) -> None:
    home = shutil.copytree(stored.STORED / release, tmp_path / release)
    assert list(stored.problems(["fleetrecover"], case, home, run_forked)) == []


@pytest.mark.parametrize("release", sorted(path.name.partition(".")[0] for path in HERE.glob("*.shapes.txt")))
def test_star_imports_and_dataclass_fields_keep_their_names(release: str) -> None:
    gone = []
    for module, what, *names in map(str.split, (HERE / f"{release}.shapes.txt").read_text().splitlines()):
        if what == "*":
            offered = shapes.star_import(module)
        elif what == "import":
            offered = [name for name in names if hasattr(import_module(module), name)]
        else:
            cls = getattr(import_module(module), what)
            offered = [field.name for field in dataclasses.fields(cls)]
            if release == "e261bd5d":  # 0.8.0 renamed some of its fields, which remain as attributes
                offered += dir(cls)
        gone += [f"{module} {what} {name}" for name in names if name not in offered]
    assert not gone, "\n".join(gone)


def test_a_missing_name_and_a_moved_parameter_are_breaks(checkout: surface.Release) -> None:
    offered = {"fleetrecover.etcd.wal": {"never_there": "", "read_log": "(another_name)"}}
    assert as_listed("python", surface.python_breaks(checkout, offered)) == [
        "python: fleetrecover.etcd.wal:never_there is gone",
        "python: fleetrecover.etcd.wal:read_log was (another_name)",
    ]


def test_a_new_field_of_a_saved_survey_has_a_new_format_number() -> None:
    """An earlier reader rejects an unknown key, and can name the reason only if the number is higher than its own."""
    fields = survey_fields.saved_fields(offline.SavedSurvey, set())
    recorded = set(survey_fields.RECORD.read_text().splitlines()) if survey_fields.RECORD.exists() else set()
    assert fields == recorded, "raise offline.SCHEMA if it is released, and run python -m tests.compat.survey_fields"
