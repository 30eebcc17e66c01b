"""What probes and actions have in common: how their scripts are put together, and what is shown of them."""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import pytest

from fleetrecover.model import Command
from fleetrecover.shell import actions, containers, evidence, pods, probes, services
from fleetrecover.shell.base import Action, action_with_default_umask
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import write_run_json_file
from tests.shell.shells import program, run

PATHS = RunPaths("/d.fleetrecover", "r1")


def test_a_probe_depends_on_the_previous_one_only_on_request() -> None:
    assert not probes.read_machine_identity().command.after_good
    assert probes.read_machine_identity().only_after_success().command.after_good


@pytest.mark.parametrize(
    "make",
    [
        lambda: Action.from_lines("x", t"mv a b", t"sync"),
        lambda: pods._build_pod_action("x", t"mv a b", t"sync"),
        lambda: services._build_service_action("x", t"mv a b", t"sync"),
        lambda: action_with_default_umask("x", t"mv a b", t"sync"),
    ],
)
def test_a_displayed_action_omits_the_script_preamble(
    make: Callable[[], Action],
) -> None:
    assert make().command.display_text == "mv a b\nsync"


@pytest.mark.parametrize(
    "write",
    [
        partial(actions.create_run_dir, PATHS),
        partial(actions.write_proof, PATHS),
        partial(write_run_json_file, PATHS, "n"),
    ],
)
def test_a_record_is_serialised_independently_of_key_order(
    write: Callable[[Mapping[str, object]], Action],
) -> None:
    assert write({"a": 1, "b": 2}) == write({"b": 2, "a": 1})


@pytest.mark.parametrize(
    "make",
    [lambda: evidence.read_certificate_files([]).command, lambda: pods.record_manifests(PATHS, [], "/d").command],
)
def test_a_script_for_an_empty_list_is_valid_in_a_subshell(make: Callable[[], Command]) -> None:
    assert run(["sh", "-n"], Command("x", f"(\n{make().script})\n")).returncode == 0


@pytest.mark.parametrize(("inspect", "made"), [("exit 1", b"set -eu\nexec etcd\n"), ("exit 0", b"")])
def test_the_create_script_runs_unchanged_if_the_container_is_missing(
    tmp_path: Path, inspect: str, made: bytes
) -> None:
    action = containers.skip_if_container_exists(
        "docker", "etcd", Action.from_lines("create", t"echo 'set -eu\nexec etcd'")
    )
    assert run(["sh"], action.command, program(tmp_path, "docker", inspect)).stdout == made
