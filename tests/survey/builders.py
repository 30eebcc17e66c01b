"""A fleet over the fake transport, in which one node may give malformed answers."""

import random

from fleetrecover.model import Command, Host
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
