"""The script that finds etcd by its open files and by the commands of units, on every shell."""

import pytest

from fleetrecover.model import Result
from fleetrecover.shell.search import find_etcd_processes_and_units
from tests.shell.shells import EACH_SHELL, program, run

SEGMENT = "0000000000000000-0000000000000000.wal"
# No process has these ids, which are above the kernel's limit.
OPEN_FILES = f"""/proc/9000001/fd:
lrwx------ 1 root root 64 Jan  1 00:00 7 -> /srv/the store/member/snap/db
l-wx------ 1 root root 64 Jan  1 00:00 8 -> /fast/wal/{SEGMENT}

/proc/9000002/fd:
l-wx------ 1 root root 64 Jan  1 00:00 9 -> /var/lib/docker/swarm/raft/wal-v3-encrypted/{SEGMENT}

/proc/9000003/fd:
lr-x------ 1 root root 64 Jan  1 00:00 3 -> /backup/member/snap/db
"""
UNITS = {
    "store.service": "ExecStart=/opt/bin/etcd --name a",
    "k3s-edge.service": "ExecStart=/usr/local/bin/k3s \\\n  server",
    "kv.service.d/override.conf": "ExecStart=\nExecStart=/usr/bin/etcd",
    "backup.service": "ExecStart=/usr/bin/etcdctl snapshot save /backup/etcd.db",
    "member@.service": "ExecStart=/usr/bin/etcd",
}


@pytest.mark.parametrize("shell", EACH_SHELL[:2])  # busybox would run its own ls
def test_only_a_process_with_wal_and_database_and_a_unit_that_starts_a_server_count(shell, tmp_path):
    for name, text in UNITS.items():
        (tmp_path / "units" / name).parent.mkdir(exist_ok=True, parents=True)
        (tmp_path / "units" / name).write_text(f"[Service]\n{text}\n")
    program(tmp_path / "bin", "ls", f"cat <<'END'\n{OPEN_FILES}END")
    path = program(tmp_path / "bin", "systemctl", f"echo UnitPath={tmp_path}/units")
    probe = find_etcd_processes_and_units()
    done = run(shell, probe.command, path)
    found = probe.parse(Result(probe.command, done.returncode, done.stdout, done.stderr))
    assert done.returncode == 0
    assert [(each.pid, each.data, each.wal, each.on_host) for each in found.processes] == [
        (9000001, "/srv/the store", "/fast/wal", False)
    ]
    assert found.units == ("k3s-edge", "kv", "store")
