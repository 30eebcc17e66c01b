"""What a failed transaction lets through to the operator."""

import subprocess
from types import SimpleNamespace

import pytest

from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.history import build_txn_command


@pytest.mark.parametrize(
    ("said", "shown"),
    [
        ("etcdctl: not found on this host, and txn needs it", "etcdctl: not found on this host"),
        ("Error: etcdserver: request is too large", "etcdserver: request is too large"),
        ("Error: invalid txn request: put /secret hunter2", ""),
    ],
)
def test_a_failed_transaction_names_its_cause_and_never_a_value(said, shown):
    failing = SimpleNamespace(
        has_login=False, stretch=1, exec=lambda *_, **__: ("sh", "-c", 'echo "$0" >&2; exit 1', said)
    )
    script = build_txn_command(Etcdctl(failing, "etcd", "https://127.0.0.1:2379"), "read-keys").script
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.strip()) == (1, shown)
