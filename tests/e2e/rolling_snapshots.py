"""Give a lab's hosts the files that RKE's `etcd-rolling-snapshots` leaves: each host its own zips, with a state file inside."""

import json
import os
import random
import shutil
import zipfile
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from functools import partial

from fleetrecover.lab import Lab
from tests.e2e.snapshots import DIRECTORY

KEPT = 6
"""RKE takes a snapshot every 12 hours, and keeps it for 72."""
STATE = json.dumps({"desiredState": {}, "currentState": {}, "padding": random.Random(0).randbytes(50_000).hex()})
"""About as large as the state of three nodes."""


def save_rolling_snapshots(lab: Lab, count: int = KEPT) -> list[str]:
    """Save `count` snapshots on every host, dated 6, 18, … hours back. Return their names, the oldest first."""
    names = []
    for age in reversed(range(count)):
        taken = datetime.now(UTC) - timedelta(hours=6 + 12 * age)
        names.append(f"{taken:%Y-%m-%dT%H:%M:%SZ}_etcd")
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(_save_on_host, lab, names[-1], taken), (host.name for host in lab.hosts)))
    return names


def _save_on_host(lab: Lab, name: str, taken: datetime, host: str) -> None:
    lab.client(timeout=60).put(f"/rolling/{host}", name)  # no two snapshots are the same
    save = "docker exec etcd etcdctl --command-timeout=600s snapshot save /var/lib/rancher/etcd/rolling.db"
    lab.shell(host, f"mkdir -p {DIRECTORY}; {save}", timeout=600)
    database = lab.host(host).path("/var/lib/etcd/rolling.db")
    path = lab.host(host).path(f"{DIRECTORY}/{name}.zip")
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, compresslevel=5) as archive:  # Go's level
        with database.open("rb") as source, archive.open(f"/backup/{name}", "w") as entry:
            shutil.copyfileobj(source, entry, 1 << 20)
        archive.writestr(f"/etc/kubernetes/{name}.rkestate", STATE)
    database.unlink()
    path.chmod(0o600)
    os.utime(path, (taken.timestamp(), taken.timestamp()))
