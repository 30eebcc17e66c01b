"""Programs that follow the user docs keep working, and what a release stored still opens."""

import json
import shutil
import subprocess
import threading
from pathlib import Path

import pytest

from fleetrecover.flows import offline
from tests import forked
from tests.compat import stored, surface, survey_fields

HERE = Path(__file__).parent
RELEASES = sorted(path.name for path in stored.STORED.iterdir())
INTERFACE = json.loads((HERE / "253c7560.json").read_text())


ONE_AT_A_TIME = threading.Lock()


def run_forked(argv, *, env, cwd, timeout, **_):
    """Stand in for `subprocess.run`, without loading the program anew for each of some hundred commands."""
    with ONE_AT_A_TIME:  # multiprocessing is not safe between threads
        return subprocess.CompletedProcess(argv, *forked.run(argv[1:], env, cwd, timeout))


class Checkout(surface.Release):
    def run(self, *words):
        return run_forked(["fleetrecover", *words], env=self.environment, cwd=self.scratch, timeout=300)


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> surface.Release:
    return Checkout(HERE.parents[1], tmp_path_factory.mktemp("home"))


@pytest.mark.long
@pytest.mark.essential
@pytest.mark.parametrize("part", surface.PARTS)
def test_the_documented_interface_of_the_last_release_still_exists(checkout, part):
    _, breaks = surface.PARTS[part]
    assert list(breaks(checkout, INTERFACE[part])) == []


@pytest.mark.long
@pytest.mark.essential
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


def test_a_missing_name_and_a_moved_parameter_are_breaks(checkout: surface.Release) -> None:
    offered = {"fleetrecover.etcd.wal": {"never_there": "", "read_log": "(another_name)"}}
    missing, changed = surface.python_breaks(checkout, offered)
    assert missing == "fleetrecover.etcd.wal:never_there is gone"
    assert changed.startswith("fleetrecover.etcd.wal:read_log was (another_name)")


def test_a_new_field_of_a_saved_survey_has_a_new_format_number() -> None:
    """An earlier reader rejects an unknown key, and can name the reason only if the number is higher than its own."""
    fields = survey_fields.saved_fields(offline.SavedSurvey, set())
    recorded = set(survey_fields.RECORD.read_text().splitlines()) if survey_fields.RECORD.exists() else set()
    assert fields == recorded, "raise offline.SCHEMA if it is released, and run python -m tests.compat.survey_fields"
