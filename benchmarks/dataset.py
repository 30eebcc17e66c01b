"""A database shaped like a Kubernetes cluster's, written once and put back before each round of a benchmark.

Values have 2 to 8 kB, of which an eighth is random. A fifth of the writes are updates, and the first nine tenths of the history
are compacted. The last WAL_TAIL megabytes are single writes after the newest `.snap` file, so a start replays them.

A cluster with etcd's default `--snapshot-count` has a longer WAL, which `churn` writes in place of that tail. Its mix is our
estimate of Kubernetes' writes: 70% Leases of 500 bytes, 20% Events of 700 and 10% Pods of 8,000, an eighth of each random.

Each host has its own zipped snapshots, as under RKE. They are taken before the `churn`.
"""

import base64
import json
import os
import random
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.lab import Lab, rke
from fleetrecover.lab.client import encode_base64
from fleetrecover.lab.damage import tear_database
from tests.e2e.rolling_snapshots import DIRECTORY, KEPT, save_rolling_snapshots
from tests.etcd.writers import bytes_field, lease

KINDS = ("pods", "configmaps", "secrets", "replicasets", "deployments")
FIELDS = '{"f:metadata":{"f:labels":{"f:app":{}}},"f:spec":{"f:containers":{"k:name":{"f:image":{},"f:ports":{}}}}}'
MEAN = 5000
"""The mean size of a value, in bytes."""
ON_DISK = 1.45
"""Bytes of database for each byte of value: bbolt rounds every leaf up to whole pages."""
WAL_TAIL = 50
COMPACT_EVERY = 10_000
QUOTA = "--quota-backend-bytes=8589934592"
MEMBER = "/var/lib/etcd/member"

Outage = tuple[dict[str, str], str]
"""The acknowledged writes, and the host that still has its data."""


@contextmanager
def etcd_flags(*more: str) -> Iterator[None]:
    """Add flags to the etcd containers that the lab creates inside the context."""
    flags = rke.build_rke_etcd_flags
    rke.build_rke_etcd_flags = lambda *of, **how: [*flags(*of, **how), *more]
    try:
        yield
    finally:
        rke.build_rke_etcd_flags = flags


def _put(number: int) -> dict[str, object]:
    dice = random.Random(number)
    item = dice.randrange(number) if number % 5 == 4 else number
    size = dice.randrange(2000, 8000)
    value = dice.randbytes(size // 8).hex() + FIELDS * (3 * size // 4 // len(FIELDS))
    key = f"/registry/{KINDS[item % len(KINDS)]}/namespace-{item % 97}/object-{item:07d}"
    return {"request_put": {"key": encode_base64(key), "value": encode_base64(value)}}


def write(lab: Lab, numbers: range, batch: int, threads: int) -> int:
    """Write these objects, `batch` to a transaction, and return the last revision."""
    client = lab.client(timeout=120)

    def work(lane: int) -> int:
        revision = 0
        with closing(client.connect(lab.hosts[0].name)) as connection:
            for first in range(lane * batch, len(numbers), threads * batch):
                puts = {put["request_put"]["key"]: put for put in map(_put, numbers[first : first + batch])}
                answer = connection.request("POST", f"{client.api}/kv/txn", {"success": list(puts.values())})
                revision = int(answer["header"]["revision"])
        return revision

    with ThreadPoolExecutor(threads) as pool:
        return max(pool.map(work, range(threads)))


def _update(number: int) -> dict[str, object]:
    """Return a transaction with one comparison and one put, as the API server sends them."""
    dice = random.Random(number)
    [(kind, mean)] = dice.choices([("leases", 500), ("events", 700), ("pods", 8000)], [7, 2, 1])
    size = dice.randrange(mean * 9 // 10, mean * 11 // 10)
    value = (dice.randbytes(size // 8) + FIELDS.encode() * 100)[:size]
    if kind == "leases":
        value = lease(int(time.time())) + bytes_field(3, value)
    key = encode_base64(f"/registry/{kind}/busy/object-{dice.randrange(200)}")
    return {
        "compare": [{"key": key, "target": "MOD", "result": "LESS", "mod_revision": 1 << 40}],
        "success": [{"request_put": {"key": key, "value": base64.b64encode(value).decode()}}],
    }


def churn(lab: Lab, entries: int, threads: int = 8) -> None:
    """Write that many single transactions, and compact the history from time to time."""
    client = lab.client(timeout=120)

    def work(lane: int) -> None:
        with closing(client.connect(lab.hosts[0].name)) as connection:
            for number in range(lane, entries, threads):
                answer = connection.request("POST", f"{client.api}/kv/txn", _update(number))
                if number % COMPACT_EVERY == 0:
                    connection.request(
                        "POST", f"{client.api}/kv/compaction", {"revision": answer["header"]["revision"]}
                    )

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, range(threads)))


def fill(lab: Lab, version: str, megabytes: int, entries: int = 0, snapshots: int = KEPT) -> None:
    """Start a new cluster and grow its database to about that size. `entries` follow its last `.snap` file."""
    count = int(megabytes * 1e6 / ON_DISK / MEAN)
    tail = 0 if entries else min(count // 2, int(WAL_TAIL * 1e6 / MEAN))
    compacted = min(count * 9 // 10, count - tail)
    with etcd_flags("--snapshot-count=5"):
        lab.reset_etcd(version)
    revision = write(lab, range(compacted), 100, 2)
    write(lab, range(compacted, count - tail), 100, 2)
    client = lab.client(timeout=300)
    with closing(client.connect(lab.hosts[0].name)) as connection:
        connection.request("POST", f"{client.api}/kv/compaction", {"revision": revision, "physical": True})
    for host in lab.hosts:
        lab.upgrade_etcd(host.name, version)  # the same version, without --snapshot-count
    lab.wait_healthy(timeout=300)
    write(lab, range(count - tail, count), 1, 8)
    save_rolling_snapshots(lab, snapshots)
    churn(lab, entries)


@dataclass
class Dataset:
    """Gives every round the same outage. `lose` kills the filled cluster once, and its members' files are kept in `store`.

    With `torn`, the survivor's last transaction is destroyed too. `snapshots` is their number on each host.
    """

    megabytes: int
    store: Path
    lose: Callable[[Lab], Outage]
    torn: bool = False
    entries: int = 0
    snapshots: int = KEPT

    def __call__(self, lab: Lab, version: str) -> Outage:
        acknowledged, survivor = json.loads((self.build(lab, version) / "outage.json").read_text())
        self.put_back(lab, version, [survivor])
        if self.torn:
            tear_database(lab.host(survivor).path(MEMBER))
        os.sync()
        return acknowledged, survivor

    def build(self, lab: Lab, version: str) -> Path:
        """Write the data unless the store has it, and return its directory. The data names the hosts' addresses."""
        kept = self.store / f"{version}-{self.megabytes}-{self.entries}-{self.snapshots}-{lab.hosts[-1].address}"
        if not (kept / "outage.json").exists():
            fill(lab, version, self.megabytes, self.entries, self.snapshots)
            outage = self.lose(lab)
            shutil.rmtree(kept, ignore_errors=True)
            kept.mkdir(parents=True)
            for host in lab.hosts:
                subprocess.run(["cp", "-a", lab.host(host.name).path(MEMBER), kept / host.name], check=True)
                if self.snapshots:
                    shutil.copytree(host.path(DIRECTORY), kept / f"{host.name}-snapshots")
            (kept / "outage.json").write_text(json.dumps(outage))
        return kept

    def put_back(self, lab: Lab, version: str, names: Sequence[str]) -> None:
        """Leave every etcd killed, with its data on these hosts and none on the others. All keep their snapshots."""
        kept = self.build(lab, version)
        lab.reset_etcd(version)
        for host in lab.hosts:
            lab.shell(host.name, "docker kill etcd")
            lab.wipe(host.name)
            if self.snapshots:
                shutil.copytree(kept / f"{host.name}-snapshots", host.path(DIRECTORY), dirs_exist_ok=True)
        for name in names:
            subprocess.run(["cp", "-a", kept / name, lab.host(name).path(MEMBER)], check=True)
