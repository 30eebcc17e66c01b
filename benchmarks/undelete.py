"""How long `undelete` takes beside `snapshot restore` of the same data, on three real hosts.

    python -m benchmarks.undelete [--data 1000] [--wal 300] [--objects 1000] [--etcd 3.5.16]

Needs root and the lab. A database of `--data` megabytes is saved. Then `--wal` megabytes are written one object at a time,
`--objects` of them are deleted, and the cluster is compacted. A client writes throughout `undelete`, and must see no failure.
"""

import argparse
import os
import sys
import tempfile
import threading
import time
from contextlib import closing
from pathlib import Path

from benchmarks.dataset import MEAN, QUOTA, etcd_flags, fill, write
from benchmarks.recovery import Scene
from fleetrecover.lab import Lab, host as lab_host
from fleetrecover.lab.client import EtcdFailed, encode_base64

PREFIX = "/registry/configmaps/shop/"


def timed(scene: Scene, *words: str) -> float:
    """Run a command, and return its seconds."""
    begun = time.monotonic()
    scene.run(sys.executable, "-m", "fleetrecover", "--inventory", str(scene.lab.inventory), *words)
    return time.monotonic() - begun


def keep_writing(lab: Lab, ended: threading.Event, outcomes: list[bool]) -> None:
    """Write twenty times a second, and record whether each write was acknowledged."""
    with closing(lab.client(timeout=5).connect(lab.hosts[0].name)) as connection:
        while not ended.wait(0.05):
            try:
                outcomes.append(bool(connection.request("POST", "/v3/kv/put", {"key": encode_base64("/bench-client")})))
            except EtcdFailed:
                outcomes.append(False)


def measure(scene: Scene, wal: int, objects: int) -> str:
    """Return the table."""
    lab, client = scene.lab, scene.lab.client(timeout=300)
    timed(scene, "snapshot", "save", "nightly")
    write(lab, range(int(wal * 1e6 / MEAN)), 1, 8)
    written, before = client.fill(PREFIX, objects, MEAN), client.revision()
    client.delete(PREFIX)
    client.compact()
    ended, outcomes = threading.Event(), list[bool]()
    writer = threading.Thread(target=keep_writing, args=(lab, ended, outcomes))
    writer.start()
    try:
        ours = timed(scene, "undelete", "--prefix", PREFIX, "--at", str(before), "--yes", lab.name)
    finally:
        ended.set()
        writer.join()
    memory, back = scene.memory, sum(written[key] == value for key, value in client.read(PREFIX).items())
    peer = timed(scene, "snapshot", "restore", "nightly", "--replace-living", "--yes", lab.name)
    rows = [
        "| | seconds | as a ratio | MB | objects back | failed writes |",
        "|-|-|-|-|-|-|",
        f"| undelete | {ours:.1f} | {ours / peer:.2f} | {memory / 1e6:.0f} | {back} of {objects} | "
        f"{outcomes.count(False)} of {len(outcomes)} |",
        f"| snapshot restore | {peer:.1f} | 1.00 | {scene.memory / 1e6:.0f} | {client.count(PREFIX)} of {objects} | – |",
    ]
    return "\n".join(rows)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--data", type=int, default=1000, help="megabytes")
    parser.add_argument("--wal", type=int, default=300, help="megabytes")
    parser.add_argument("--objects", type=int, default=1000)
    parser.add_argument("--etcd", default="3.5.16")
    given = parser.parse_args()
    lab_host.DISK_BYTES = max(lab_host.DISK_BYTES, 10_000_000 * given.data)
    lab = Lab.up(f"bench{os.getpid()}", nodes=3, etcd=given.etcd)
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as directory, etcd_flags(QUOTA):
            fill(lab, given.etcd, given.data)
            print(measure(Scene(lab, "", Path(directory)), given.wal, given.objects))
    finally:
        lab.down()


if __name__ == "__main__":
    main()
