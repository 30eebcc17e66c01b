"""A node in a directory, for the tests of scripts."""

import subprocess
from pathlib import Path

from fleetrecover.runtime.containers import Containers
from fleetrecover.shell.election import ElectionCandidate
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.schedule import PREFIX, Schedule, SchedulePaths, build_schedule_script
from tests.snapshots.files import snapshot

FILES = CertificateFiles("/k/p.pem", "/k/p key.pem", "/k/ca.pem")
MEMBER = ElectionCandidate("https://10.0.0.1:2380", 0xA1, 0xB2, 0xC3, 1_000_000_007, 1, (2380,), FILES)


WHOLE = snapshot()
FAKE_DOCKER = """#!/bin/sh
# exec -e … CONTAINER etcdctl …
case "$*" in
  *"get health"*)
    [ ! -e {home}/unhealthy ] || { echo "context deadline exceeded" >&2; exit 1; }
    [ ! -e {home}/guarded ] || { echo "etcdserver: permission denied" >&2; exit 1; }
    printf '"MemberID" : 7\n"Revision" : %s\n"RaftTerm" : 2\n' "$(cat {home}/revision 2>/dev/null || echo 5)" ;;
  *"snapshot save"*)
    [ ! -e {home}/unsavable ] || { echo "no luck" >&2; exit 1; }
    cat {home}/snapshot > {data}/.fleetrecover-scheduled ;;
  *) exit 9 ;;
esac
"""


class Node:
    """A node with the script installed and a container command that only pretends."""

    def __init__(self, directory: Path, shell: list[str], *, keep: int, keep_for: int = 0) -> None:
        self.home, self.data, self.snapshots = directory, directory / "etcd", directory / "rke" / "snap shots"
        for path in (self.data / "member" / "snap", self.snapshots, directory / "bin"):
            path.mkdir(parents=True)
        (directory / "snapshot").write_bytes(WHOLE)
        docker = directory / "bin" / "docker"
        docker.write_text(FAKE_DOCKER.replace("{home}", str(directory)).replace("{data}", str(self.data)))
        docker.chmod(0o755)
        self.paths = SchedulePaths(str(self.snapshots))
        Path(self.paths.home).mkdir()
        ctl = Etcdctl(Containers(str(docker)), "abc", "https://127.0.0.1:2379", ("/ca", "/cert", "/key"))
        file = str(self.data / ".fleetrecover-scheduled")
        wanted = Schedule(1, keep, keep_for)
        Path(self.paths.script).write_text(
            build_schedule_script(str(docker), ctl, "etcd", file, file, self.paths, wanted)
        )
        self.shell = shell

    def run(self, word: str = "now") -> int:
        """Run it once."""
        done = subprocess.run([*self.shell, self.paths.script, word], capture_output=True, timeout=60, check=False)
        return done.returncode

    def old(self, *days: int) -> list[str]:
        """Snapshots of ours, so many days old."""
        names = []
        for day in days:
            name = f"{PREFIX}2020-01-{31 - day:02}T00:00:00Z"
            (self.snapshots / name).write_bytes(WHOLE)
            names.append(name)
        return names

    @property
    def names(self) -> set[str]:
        """All files in the snapshot directory."""
        return {path.name for path in self.snapshots.iterdir()}
