"""The test of a joiner's peer port says when it could not run."""

import os
import shutil
import subprocess

import pytest

from fleetrecover.apply.peer_port import require_peer_port_reachable
from fleetrecover.model import Result
from fleetrecover.shell.peer_port import listen_on_port
from tests.apply.builders import ADD, URL, Bench
from tests.fakes.cluster import Cluster, Engine, Listed
from tests.fakes.transport import FakeTransport


@pytest.mark.parametrize(
    ("programs", "has_listened"),
    [
        ({"openssl": "", "timeout": "exit 124"}, True),
        ({"openssl": "", "timeout": "exit 143"}, True),  # BusyBox
        ({"openssl": "", "timeout": 'case "$*" in *-4) exit 124;; esac; exit 1'}, True),  # a kernel without IPv6
        ({"openssl": "", "timeout": "exit 1"}, False),
        ({"timeout": "exit 124"}, False),
    ],
)
def test_the_listener_counts_only_if_it_ran_until_its_timeout(tmp_path, programs, has_listened):
    for name, body in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    probe = listen_on_port(2380, 1)
    argv = [shutil.which("sh", path=os.defpath), "-c", probe.command.script]
    done = subprocess.run(argv, env={"PATH": str(tmp_path)}, capture_output=True, check=True)
    assert probe.meaning(Result(probe.command, 0, done.stdout, b"")) is has_listened


def test_a_joiner_without_openssl_is_added_with_a_note(tmp_path):
    bench = Bench(tmp_path, Cluster([Listed(1, "n1", URL[1])], {"etcd1": Engine(), "etcd2": Engine()}, {"etcd1": 1}))
    notes = []
    bench.driver.events.note = notes.append
    odd = {"peer-ports": "0 refused", "peer-listen": ""}
    bench.driver.transport = FakeTransport({host: bench.cluster.answers(host, **odd) for host in ("etcd1", "etcd2")})
    require_peer_port_reachable(bench.driver, ADD)
    assert ["not tested (openssl is missing" in note for note in notes] == [True]
