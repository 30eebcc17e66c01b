"""A value from a node or a snapshot stays one word of a printed command, also through ssh and sudo."""

import inspect
import subprocess
from dataclasses import replace

import pytest

from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime.containers import ContainerManualCommands
from fleetrecover.runtime.static_pod import PodManualCommands
from fleetrecover.runtime.systemd import ServiceManualCommands
from tests.advised import PROSE
from tests.fakes.nodes import make_container

VALUE = "a b; echo executed && $(echo executed) `echo executed` 'c' \"d\" *"
PROGRAMS = ("docker", "crictl", "systemctl", "journalctl", "env", "cp", "mv", "rm", "mkdir", "pgrep")
NO_VALUE = {(ServiceManualCommands, "get_image"), (PodManualCommands, "logs")}
"""One returns a sentence, and the other ignores its argument."""


def commands():
    """Yield every command of every runtime that takes a value, with VALUE for each."""
    instance = replace(make_container(1, 1), name=VALUE, endpoint=VALUE)
    for manual_commands in (ContainerManualCommands("docker"), ServiceManualCommands(), PodManualCommands()):
        for name, method in inspect.getmembers(manual_commands, inspect.ismethod):
            count = len(inspect.signature(method).parameters)
            if name.startswith("_") or name in PROSE or not count or (type(manual_commands), name) in NO_VALUE:
                continue
            arguments = (instance, "alarm list") if name == "etcdctl" else [VALUE] * count
            yield pytest.param(method(*arguments), id=f"{type(manual_commands).__name__}.{name}")


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """Stand-ins that print their arguments on stderr, one to a line. ssh and sudo run their command on this machine."""
    directory = tmp_path_factory.mktemp("programs")
    bodies = dict.fromkeys(PROGRAMS, 'printf "%s\\n" "$@" >&2')
    bodies |= {"ssh": 'for last; do :; done; exec /bin/sh -c "$last"', "sudo": 'exec "$@"', "sh": 'exec /bin/sh "$@"'}
    for name, body in bodies.items():
        (directory / name).write_text(f"#!/bin/sh\n{body}\n")
        (directory / name).chmod(0o755)
    return directory


@pytest.mark.parametrize("user", ["root", "ops"])
@pytest.mark.parametrize("command", list(commands()))
def test_a_value_reaches_its_program_unchanged_and_runs_nothing(programs, command, user):
    line = str(OnHost(Fleet("prod", ()), Host("etcd1", "10.0.0.1", user=user), command))
    ran = subprocess.run(
        ["/bin/sh", "-c", line], env={"PATH": str(programs)}, capture_output=True, text=True, check=True
    )
    assert VALUE in ran.stderr and not ran.stdout
    assert "executed" not in ran.stderr.replace(VALUE, "")
