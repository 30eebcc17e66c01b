"""A database shaped like a Kubernetes cluster's, written once and put back before each round of a benchmark.

Values have 2 to 8 kB and compress to about a quarter. A fifth of the writes are updates, and the first nine tenths of the history
are compacted. The last WAL_TAIL megabytes are single writes after the newest `.snap` file, so a start replays them.
"""

from __future__ import annotations

import os
import random
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.lab import Lab, rke
from fleetrecover.lab.client import encode
from fleetrecover.lab.damage import tear_database

KINDS = ("pods", "configmaps", "secrets", "replicasets", "deployments")
FIELDS = '{"f:metadata":{"f:labels":{"f:app":{}}},"f:spec":{"f:containers":{"k:name":{"f:image":{},"f:ports":{}}}}}'
MEAN = 5000
"""The mean size of a value, in bytes."""
ON_DISK = 1.45
"""Bytes of database for each byte of value: bbolt rounds every leaf up to whole pages."""
WAL_TAIL = 50
QUOTA = "--quota-backend-bytes=8589934592"
MEMBER = "/var/lib/etcd/member"

Outage = tuple[dict[str, str], str]
"""The acknowledged writes, and the host that still has its data."""


@contextmanager
def etcd_flags(*more: str) -> Iterator[None]:
    """Add flags to the etcd containers that the lab creates inside the context."""
    flags = rke.etcd_flags
    rke.etcd_flags = lambda *of, **how: [*flags(*of, **how), *more]
    try:
        yield
    finally:
        rke.etcd_flags = flags


def _put(number: int) -> dict[str, object]:
    dice = random.Random(number)
    item = dice.randrange(number) if number % 5 == 4 else number
    size = dice.randrange(2000, 8000)
    value = dice.randbytes(size // 5).hex().ljust(size, " ")[: 2 * size // 5] + FIELDS * (3 * size // 5 // len(FIELDS))
    key = f"/registry/{KINDS[item % len(KINDS)]}/namespace-{item % 97}/object-{item:07d}"
    return {"request_put": {"key": encode(key), "value": encode(value)}}


def write(lab: Lab, numbers: range, batch: int, threads: int) -> int:
    """Write these objects, `batch` to a transaction, and return the last revision."""

    def work(lane: int) -> int:
        revision = 0
        with closing(lab.client(timeout=120).connect(lab.hosts[0].name)) as connection:
            for first in range(lane * batch, len(numbers), threads * batch):
                puts = {put["request_put"]["key"]: put for put in map(_put, numbers[first : first + batch])}
                answer = connection.request("POST", "/v3/kv/txn", {"success": list(puts.values())})
                revision = int(answer["header"]["revision"])
        return revision

    with ThreadPoolExecutor(threads) as pool:
        return max(pool.map(work, range(threads)))


def fill(lab: Lab, version: str, megabytes: int) -> None:
    """Start a new cluster and grow its database to about that size."""
    count = int(megabytes * 1e6 / ON_DISK / MEAN)
    tail = min(count // 2, int(WAL_TAIL * 1e6 / MEAN))
    compacted = min(count * 9 // 10, count - tail)
    with etcd_flags("--snapshot-count=5"):
        lab.reset_etcd(version)
    revision = write(lab, range(compacted), 100, 2)
    write(lab, range(compacted, count - tail), 100, 2)
    with closing(lab.client(timeout=300).connect(lab.hosts[0].name)) as connection:
        connection.request("POST", "/v3/kv/compaction", {"revision": revision, "physical": True})
    for host in lab.hosts:
        lab.upgrade_etcd(host.name, version)  # the same version, without --snapshot-count
    lab.wait_healthy(timeout=300)
    write(lab, range(count - tail, count), 1, 8)


@dataclass
class Dataset:
    """Gives every round the same outage. `lose` kills the filled cluster once, and its survivor's files are kept in `store`.

    With `torn`, the survivor's last transaction is destroyed too.
    """

    megabytes: int
    store: Path
    lose: Callable[[Lab], Outage]
    torn: bool = False
    outage: Outage | None = None

    def __call__(self, lab: Lab, version: str) -> Outage:
        if self.outage is None:
            fill(lab, version, self.megabytes)
            self.outage = self.lose(lab)
            subprocess.run(["cp", "-a", lab.host(self.outage[1]).path(MEMBER), self.store], check=True)
        lab.reset_etcd(version)
        for host in lab.hosts:
            lab.shell(host.name, "docker kill etcd")
            lab.wipe(host.name)
        member = lab.host(self.outage[1]).path(MEMBER)
        subprocess.run(["cp", "-a", self.store, member], check=True)
        if self.torn:
            tear_database(member)
        os.sync()
        return self.outage
