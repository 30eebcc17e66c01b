"""Our reading of an Ansible inventory is Ansible's own: the same hosts and variables, or refused by both."""

import importlib.util
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible.convert import draft_from_ansible
from fleetrecover.inventory.ansible.files import read_ansible_inventory
from fleetrecover.inventory.ansible.groups import Groups
from fleetrecover.inventory.ansible.yaml import add_json_inventory
from fleetrecover.inventory.draft import Draft, hoist_shared_settings
from tests.conftest import SEED
from tests.inventory.generated_inventories import write_inventory

needs_ansible = pytest.mark.skipif(importlib.util.find_spec("ansible") is None, reason="ansible-core is not installed")


INVENTORIES = int(os.environ.get("FLEETRECOVER_INVENTORIES", "100"))


@pytest.mark.slow
@needs_ansible
@pytest.mark.parametrize("count", [10, pytest.param(INVENTORIES, marks=pytest.mark.long)])
def test_hosts_and_variables_match_ansibles_own_reading(tmp_path: Path, count: int) -> None:
    seeds = [f"{os.environ[SEED]}/{number}" for number in range(count)]
    paths = [write_inventory(tmp_path / str(number), seed) for number, seed in enumerate(seeds)]
    answers = ansible_says(paths)
    refused = 0
    for seed, path, answer in zip(seeds, paths, answers, strict=True):
        ours = read(path)
        theirs = None if answer is None else listed(answer)
        told = f"{SEED}={os.environ[SEED]}, seed {seed}: {path}"
        assert (ours is None) == (theirs is None), f"{told}: ours {'refuses' if ours is None else 'takes it'}"
        if ours is None or theirs is None:
            refused += 1
            continue
        hosts = theirs.hosts_in_group("etcd")
        assert ours.hosts_in_group("etcd") == hosts, told
        for host in hosts:
            mine = {
                key: value for key, value in ours.merge_host_variables(host).items() if key != "ansible_group_priority"
            }
            yours = theirs.merge_host_variables(host)
            yours.pop("ansible_group_priority", None)
            assert mine == yours, f"{told}: {host}"
        assert draft(ours, path) == draft(theirs, path), told
    assert refused < (count / 2 if count > 10 else count), "of ten, chance may refuse most"


def ansible_says(paths: list[Path]) -> list[dict[str, object] | None]:
    script = Path(__file__).with_name("ansible_says.py")
    done = subprocess.run(
        [sys.executable, str(script)],
        input="\n".join(map(str, paths)) + "\n",
        capture_output=True,
        text=True,
        check=True,
    )
    return [json.loads(line) for line in done.stdout.splitlines()]


def read(path: Path) -> Groups | None:
    try:
        return read_ansible_inventory(path)[0]
    except InputError:
        return None


def listed(answer: dict[str, object]) -> Groups:
    groups = Groups()
    add_json_inventory(answer, groups)
    return groups


def draft(groups: Groups, path: Path) -> Draft | str:
    try:
        found = hoist_shared_settings(draft_from_ansible(groups, path, None))
    except InputError as error:
        return error.message
    return Draft(found.cluster, found.rows, found.ssh, found.etcd)
