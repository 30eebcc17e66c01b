"""What the tests of snapshots share: contents and hashes of a lab's etcd, its destruction, and commands that must be good."""

import json
import time
from collections.abc import Callable
from datetime import datetime
from typing import Any

from fleetrecover.lab import Lab
from fleetrecover.steps import ROLLING
from tests.e2e.tool import Tool

DIRECTORY = "/opt/rke/etcd-snapshots"


def by_clock(run: str) -> int:
    """A cluster's first bump: ten million for each 100 seconds between 2025 and the run's start."""
    seconds = (datetime.strptime(run[1:16], "%Y%m%dT%H%M%S") - datetime(2025, 1, 1)).total_seconds()
    return 10_000_000 * (int(seconds) // 100)


def content(lab: Lab, host: str, revision: int = 0) -> dict[str, str]:
    """Every key with its value at a revision (0: now), in base64."""
    at = [f"--rev={revision}"] if revision else []
    done = lab.etcdctl(host, "get", "", "--from-key", *at, "-w", "json")
    assert done.returncode == 0, done.stderr
    return {kv["key"]: kv.get("value", "") for kv in json.loads(done.stdout).get("kvs", [])}


def hash_at(lab: Lab, host: str, revision: int) -> int:
    """etcd's own hash of the content at a revision."""
    done = lab.etcdctl(host, "endpoint", "hashkv", f"--rev={revision}", "-w", "json")
    return int(json.loads(done.stdout)[0]["HashKV"]["hash"])


def destroy(lab: Lab, *names: str) -> None:
    """Stop etcd for good and empty its data directory; all other files of the host stay."""
    for name in names or tuple(host.name for host in lab.hosts):
        lab.shell(name, "docker kill etcd >/dev/null; rm -rf /var/lib/etcd/member")


def empty_hosts(lab: Lab, *names: str) -> None:
    """Leave the hosts as new ones would be: with the image and certificates, but no etcd, data or snapshots."""
    for name in names or tuple(host.name for host in lab.hosts):
        lab.shell(
            name,
            f"docker rm -f etcd {ROLLING} >/dev/null 2>&1; rm -rf /var/lib/etcd /var/lib/etcd.fleetrecover /opt/rke/*",
        )


def saved(tool: Tool, name: str, *more: str) -> dict[str, Any]:
    """`snapshot save`, which must be good."""
    ran = tool.run("snapshot", "save", name, "--json", *more)
    assert ran.code == 0, ran.err
    return ran.document


def restored(tool: Tool, lab: Lab, wanted: str, *more: str) -> dict[str, Any]:
    """`snapshot restore`, which must be good. With `--dead`, the cluster is left degraded."""
    ran = tool.run("snapshot", "restore", wanted, "--yes", lab.name, "--json", *more)
    assert ran.code == (10 if "--dead" in more else 0), f"{ran.err}\n{ran.out}"
    return ran.document


def wait(check: Callable[[], bool], timeout: float) -> None:
    """Poll until it holds."""
    end = time.monotonic() + timeout
    while not check():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.5)
