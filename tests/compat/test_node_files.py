"""The files that a release wrote on the nodes are read whole, and the same values are written under the same keys."""

import json
import shutil
from dataclasses import asdict, fields
from pathlib import Path

import pytest

from fleetrecover.apply.lease import LeaseHolder
from fleetrecover.model import Host
from fleetrecover.shell import bump, probes, restore
from fleetrecover.shell.paths import RunPaths
from fleetrecover.survey.reader import NodeReader
from tests.flows.builders import LocalShell

RECORDS = Path(__file__).parent / "nodes"
pytestmark = pytest.mark.parametrize("release", sorted(RECORDS.iterdir()), ids=lambda path: path.name)


def load(path):
    return json.loads(path.read_text())


def assert_written_again(value, file):
    """A later release may add keys, also to a nested object."""
    stored = load(file)
    assert select_stored_keys(json.loads(json.dumps(asdict(value))), stored) == stored


def select_stored_keys(written, stored):
    if not isinstance(stored, dict):
        return written
    return {key: select_stored_keys(written[key], value) for key, value in stored.items()}


def read(probe):
    return NodeReader(Host("etcd1", "127.0.0.1"), LocalShell()).read(probe)


@pytest.mark.parametrize("kind", ["recovery", "restore"])
def test_run_json_keeps_every_value(release, kind):
    file = release / kind / "run.json"
    assert_written_again(probes.parse_run_manifest(file.read_text()), file)


@pytest.mark.parametrize("name", ["recovery/proof.json", "restore/trial.json"])
def test_a_proof_keeps_every_value(release, name):
    assert_written_again(probes.parse_proof((release / name).read_text()), release / name)


def test_restore_json_and_trial_json_are_the_progress_of_a_restore(release):
    state = read(restore.read_restore_progress(RunPaths(str(release), "restore")))
    assert state.note == load(release / "restore/restore.json")
    assert state.trial == load(release / "restore/trial.json")


def test_bump_json_has_the_fields_of_a_key_digest(release, tmp_path):
    paths = RunPaths(str(tmp_path), "run")
    shutil.copytree(release / "recovery", paths.path_of(bump.BUMPED))
    record = read(bump.read_bump_record(paths))
    assert record.keys() == {"of", "revision", *(field.name for field in fields(bump.KeyDigest))}


def test_the_lock_names_its_holder(release, tmp_path):
    holder = release / "recovery/holder.json"
    (tmp_path / "etcd").mkdir()
    (tmp_path / "etcd.fleetrecover/hold").mkdir(parents=True)
    shutil.copy(holder, tmp_path / "etcd.fleetrecover/hold")
    lock = read(probes.list_data_dir(str(tmp_path / "etcd"))).hold
    assert_written_again(lock, holder)
    assert asdict(LeaseHolder(**load(holder))) == load(holder)
