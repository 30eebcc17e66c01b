"""A fleet over the fake transport, in which one node may give malformed answers."""

import json
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.facts import Survey
from fleetrecover.model import Command, Host, Result
from fleetrecover.remote.bulk import ProcessWire
from fleetrecover.remote.conversation import Conversation
from tests.diagnosis.builders import healthy_survey
from tests.fakes.local import LocalTransport
from tests.fakes.transport import Answer, Reply
from tests.odd import SEED, odd_answer

INSPECT = """[{"Id": "aa", "Name": "/etcd", "Image": "sha256:e", "Created": "2026-01-01T00:00:00Z",
 "Config": {"Image": "etcd:v3.4.23", "Cmd": ["etcd", "--data-dir=/data", "--name=n"], "Labels": {}},
 "State": {"Status": "exited"}, "HostConfig": {"NetworkMode": "host", "Binds": ["/var/lib/etcd:/data"],
 "RestartPolicy": {"Name": "always"}},
 "Mounts": [{"Type": "bind", "Source": "/var/lib/etcd", "Destination": "/data", "RW": true, "Mode": "",
 "Propagation": "rprivate"}]}]"""


def sound(number: int) -> dict[str, Answer]:
    """What a node with a stopped etcd and no data answers."""
    return {
        "machine": f"hostname=etcd{number}\nmachine=m{number}\nclock=0\nuid=0\n",
        "cli-version": "20.10\n",
        "containers": INSPECT,
        "images": "[]",
        "data-listing": "real=/var/lib/etcd\nexists=1\nfree=1000000\n",
        "signs": "",
        "certificates": "",
        "peer-ports": "",
        "snapshot-listing": "real=/opt/rke/etcd-snapshots\nfree=1000\n",
        "schedule-status": "clock=5\n",
        "neighbours": "",
        "*": "",
    }


def odd(seed: str) -> dict[str, Answer]:
    """What a node answers that answers anything to everything, or one in three times what it should."""
    rng = random.Random(f"{SEED} {seed}")
    right = sound(2)

    def answer(_host: Host, command: Command) -> Reply:
        if rng.random() < 0.33:
            return Reply(str(right.get(command.name, "")).encode())
        return Reply(odd_answer(rng, command.script), odd_answer(rng, ""), rng.choice((0, 0, 0, 0, 1, 124)))

    return {"*": answer}


def inspected(
    *words: str, env: tuple[str, ...] = (), binds: Mapping[str, str] | None = None, **more: Any
) -> dict[str, Any]:
    """What `inspect` says of a container; `binds`: host path → container path."""
    mounts = {"/var/lib/etcd": "/data"} if binds is None else binds
    return {
        "Id": "aa",
        "Name": "/etcd",
        "Image": "sha256:e",
        "Created": "2026-01-01T00:00:00Z",
        "Config": {"Image": "quay.io/coreos/etcd:v3.5.9", "Cmd": list(words), "Env": list(env), "Labels": {}} | more,
        "State": {"Status": "exited"},
        "HostConfig": {
            "NetworkMode": "host",
            "Binds": [f"{a}:{b}" for a, b in mounts.items()],
            "RestartPolicy": {"Name": "always"},
        },
        "Mounts": [
            {"Type": "bind", "Source": a, "Destination": b, "RW": True, "Mode": "", "Propagation": "rprivate"}
            for a, b in mounts.items()
        ],
    }


def seen(revisions: dict[str, int]) -> Survey:
    found = healthy_survey()
    nodes = []
    for node in found.nodes:
        assert node.status is not None
        config = replace(node.containers[0], state="running")
        status = replace(node.status, revision=revisions[node.name])
        nodes.append(replace(node, status=status, containers=(config,)))
    return replace(found, nodes=tuple(nodes))


class Conversing(LocalTransport):
    """This machine's sh, talked to as a node's is."""

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        wire = ProcessWire(["sh"], 60)
        try:
            return Conversation(host.name, wire, commands).run()
        finally:
            wire.finish()


def live(number: int) -> dict[str, Answer]:
    """What a member with a leader answers."""
    header = {"member_id": number, "cluster_id": 9, "revision": 5, "raft_term": 2}
    status = {"header": header, "version": "3.5.16", "leader": 1, "raftIndex": 9, "raftTerm": 2, "dbSize": 1}
    return {
        "endpoint-status": json.dumps([{"Endpoint": "x", "Status": status}]),
        "endpoint-health": "x is healthy: successfully committed proposal: took = 2ms",
        "member-list": json.dumps({"header": header, "members": [{"ID": n, "name": f"etcd{n}"} for n in (1, 2, 3)]}),
        "alarm-list": json.dumps({"header": header}),
    }
