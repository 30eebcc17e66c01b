"""A bench with a scripted cluster, for the tests of steps and stages."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from fleetrecover import steps as s
from fleetrecover.facts import Container
from fleetrecover.model import Command, Host, Result
from fleetrecover.records.journal import Journal
from fleetrecover.shell.paths import RunPaths
from tests.etcd.writers import WalWriter, add
from tests.fakes import surveys
from tests.fakes.cluster import Cluster
from tests.fakes.drivers import recovery_driver
from tests.fakes.nodes import make_container
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport, Reply

PATHS = RunPaths("/d.fleetrecover", "r1")
URL = {1: "https://10.0.0.1:2380", 2: "https://10.0.0.2:2380"}


OWN: dict[int, Container] = {number: make_container(number, 2) for number in (1, 2)}


JOIN = s.Join("etcd2", PATHS, "/d", "etcd1", OWN[2].spec, "etcd-join", "etcd-n2", (URL[2],), "0:0", "0700")  # type: ignore[arg-type]
PROMOTE = s.Promote("etcd2", PATHS, "/d", "etcd1", (URL[2],))
ADD = s.AddMember("etcd2", PATHS, "/d", "etcd1", "n2", (URL[2],), learner=True)
LOOKS = ("container-state", "endpoint-status", "member-files", "wal-file")
REMOVE = s.RemoveMember("etcd2", PATHS, "/d", "etcd1", 7, "n2", "its data is gone")


class Bench:
    """An driver over two nodes of one cluster, with a clock of its own."""

    def __init__(self, tmp_path: Path, cluster: Cluster) -> None:
        self.cluster = cluster
        self.now = 0.0
        self.disk = tmp_path / "disk"
        more: dict[str, Any] = {"run etcd-join": self.joins, "start": self.starts, "run etcd": self.starts}
        more |= dict.fromkeys(("member-files", "wal-file"), self.on_disk)
        self.transport = Conversations({host: cluster.answers(host, **more) for host in cluster.engines})
        nodes = [surveys.node(number, containers=(OWN[number],)) for number in (1, 2)]
        self.journal = Journal(tmp_path / "r1.jsonl", "r1")
        self.driver = recovery_driver(
            surveys.survey(*nodes),
            self.transport,
            "t",
            self.journal,
            Silent(),  # type: ignore[arg-type]
            self.sleep,
            lambda: self.now,
        )
        self.comes = True
        self.members_in_log: tuple[int, ...] = ()  # itself alone, where nothing is said

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def joins(self, host: Host, _: Command) -> str:
        """The joiner's container starts; its etcd, if it comes, names itself."""
        self.cluster.engines[host.name].containers["etcd-join"] = ("running" if self.comes else "exited", "r1", "j")
        if self.comes:
            self.cluster.serving[host.name] = 7
        return ""

    def starts(self, host: Host, _: Command) -> str:
        if self.comes:
            self.cluster.serving[host.name] = 1
        return ""

    def on_disk(self, host: Host, command: Command) -> Reply:
        """What etcd has written, read by the program's own scripts: the log of the member that serves there."""
        if host.name in self.cluster.serving:
            me = self.cluster.serving[host.name]
            writer = WalWriter(node_id=me, cluster_id=9).open()
            for index, member in enumerate(self.members_in_log or (me,), 1):
                writer.change(1, index, add(member, "n"))
            (self.disk / "member/wal").mkdir(parents=True, exist_ok=True)
            for name, content in writer.state(1, 1, len(self.members_in_log) or 1).done():
                (self.disk / "member/wal" / name).write_bytes(content)
        script = command.script
        if str(self.disk) not in script:  # the paths of a listing are those that it was given
            script = script.replace("/d/member", f"{self.disk}/member")
        done = subprocess.run(["sh"], input=script.encode(), capture_output=True, check=False)
        return Reply(done.stdout, done.stderr, done.returncode)

    def names(self, host: str | None = None) -> list[str]:
        return [name for name in self.transport.names(host) if name not in LOOKS]


START = s.StartOriginal("etcd1", PATHS, "/d", "own1", "etcd", "always")


class Conversations(FakeTransport):
    """Remembers what was sent in one go."""

    def __init__(self, hosts: Any) -> None:
        super().__init__(hosts)
        self.held: list[tuple[str, ...]] = []

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        self.held.append(tuple(command.name for command in commands))
        return super().batch(host, commands)


class Onlooker:
    """Keeps what it is told, as (what, of whom)."""

    def __init__(self) -> None:
        self.told: list[tuple[str, Any]] = []

    def stage_begins(self, stage: s.Stage) -> None:
        self.told.append(("stage", stage.name))

    def step_begins(self, step: s.Step) -> None:
        self.told.append(("begins", step))

    def step_ends(self, step: s.Step, outcome: Any) -> None:
        self.told.append(("ends" if outcome.ok else "fails", step))

    def note(self, message: str) -> None:
        self.told.append(("note", message))

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        self.told.append(("moved", (what, done, ended)))

    def of(self, kind: str) -> list[Any]:
        return [about for what, about in self.told if what == kind]


def status(member: int = 1, revision: int = 41) -> bytes:
    header = {"cluster_id": 9, "member_id": member, "revision": revision, "raft_term": 3}
    body = {"header": header, "version": "3.4.23", "dbSize": 4096, "leader": member, "raftIndex": 60, "raftTerm": 3}
    return json.dumps([{"Endpoint": "e", "Status": body}]).encode()


def members(**urls: str) -> bytes:
    """Members by `m` and their id: `m1="https://…"`."""
    rows = [
        {"ID": int(key[1:]), "name": f"n{key[1:]}", "peerURLs": [url], "clientURLs": []} for key, url in urls.items()
    ]
    return json.dumps({"header": {"cluster_id": 9}, "members": rows}).encode()


def hashed(compacted: int = 0) -> bytes:
    return json.dumps(
        [{"Endpoint": "e", "HashKV": {"header": {"revision": 41}, "hash": 7, "compact_revision": compacted}}]
    ).encode()


def quarantine_answers(**more: Any) -> dict[str, Any]:
    good = {
        "container-state": b'[{"State": {"Status": "running"}}]',
        "endpoint-health": b"http://127.0.0.1:2379 is healthy: successfully committed proposal",
        "endpoint-status": status(),
        "member-list": members(m1="https://10.0.0.1:2380"),
        "hashkv": hashed(),
    }
    return good | more
