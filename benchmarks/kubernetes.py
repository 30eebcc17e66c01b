"""How long Kubernetes is without writes after a recovery begins, and what the recovery loses, beside two scripts.

    python -m benchmarks.kubernetes [--rounds 3] [--etcd 3.5.30] [--only runbook auto runbook-kubelet]

| | |
|-|-|
| auto | `fleetrecover recover` |
| runbook | a careful bash script of the manual procedure (runbook-kubeadm.sh) |
| runbook-kubelet | the same script, followed by a restart of the survivor's kubelet |

Needs root and the lab, and takes about 20 minutes a round, mostly waiting. The real kubeadm makes one cluster of three nodes, of
which the first has the API server and etcd's leader. Before each contender, one client writes keys without a pause and another
watches them. After ten seconds every etcd is killed, and the other two nodes lose their etcd disks. The API server is
then ended until the kubelet reports a delay of 5 minutes. The contender starts as that delay begins, which is the worst moment
for one that waits it out.

*Lost* counts the acknowledged writes that etcd no longer has. The watcher resumes as an informer does, and is *blind* if its
keys then differ from etcd's. *Load* is the machine's load average over the minute before Kubernetes' first write.
"""

from __future__ import annotations

import argparse
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from itertools import count, product
from pathlib import Path
from typing import Self, TypeVar

from benchmarks.recovery import ROOT, Scene, compared, ssh_config
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.lab import Lab, host as lab_host, kubelets
from fleetrecover.lab.client import PORT, EtcdFailed, decode_base64, encode_base64
from fleetrecover.lab.system import LabError, wait_until
from tests.e2e.stacked import Stacked, programs

T = TypeVar("T")

SURVIVOR, LOST = "etcd1", ("etcd2", "etcd3")
WRITING = 10
"""Seconds for which the client writes before the outage."""
PATIENCE = 900
"""Seconds for a first write, and for the cluster to be whole again."""


class Cluster(Stacked):
    """A cluster with kubeadm's own election timeout."""

    etcd_flags = ()


@dataclass(frozen=True)
class Taken:
    """One recovery. The times are seconds from its start."""

    etcd_write: float
    kubernetes_write: float
    command_ended: float
    acknowledged: int
    lost: int
    stale: int  # keys that the watcher has and etcd lacks
    missed: int  # keys that etcd has and the watcher lacks
    load: float

    @property
    def is_blind(self) -> bool:
        return bool(self.stale or self.missed)


def insist(request: Callable[[], T]) -> T:
    """Repeat a request that is not measured, because on a busy machine it can time out."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with suppress(EtcdFailed):
            return request()
        time.sleep(1)
    return request()


class Informer:
    """Follows the keys below a prefix on the survivor. It resumes from its last revision, and lists again only if told to."""

    def __init__(self, cluster: Cluster, prefix: str) -> None:
        self._etcd, self._address, self._prefix = cluster.etcd(), cluster.first.address, prefix
        self._tls = cluster.etcd_tls().context()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        insist(self._list)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _list(self) -> None:
        revision = self._etcd.revision(SURVIVOR)
        self.keys, self._revision = set(self._etcd.keys(self._prefix, SURVIVOR)), revision

    def _follow(self) -> None:
        while not self._stop.wait(0.5):
            with suppress(OSError, http.client.HTTPException, EtcdFailed, ValueError):  # etcd is down
                self._watch()

    def _watch(self) -> None:
        span = {"key": encode_base64(self._prefix), "range_end": encode_base64(self._prefix + "~")}
        request = {"create_request": {**span, "start_revision": self._revision + 1}}
        with closing(http.client.HTTPSConnection(self._address, PORT, timeout=5, context=self._tls)) as link:
            link.request("POST", "/v3/watch", json.dumps(request))
            for line in link.getresponse():
                result = json.loads(line).get("result", {})
                if result.get("compact_revision"):
                    self._list()
                    return
                for event in result.get("events", ()):
                    self.keys.add(decode_base64(event["kv"]["key"]))
                    self._revision = int(event["kv"]["mod_revision"])


def runbook(**environment: str) -> Callable[[Scene], None]:
    """The script, with these settings."""

    def work(scene: Scene) -> None:
        script, config = ROOT / "benchmarks/runbook-kubeadm.sh", scene.directory / "ssh_config"
        scene.run("bash", str(script), str(config), SURVIVOR, *LOST, **environment)

    return work


def recover(scene: Scene) -> None:
    """fleetrecover. On a busy machine it may end by reporting a slow disk, which makes the cluster degraded."""
    command = [*scene.recover_command(), "--yes", scene.lab.name]
    done = subprocess.run(command, env=scene.environment, capture_output=True, text=True, check=False)
    is_recovered = done.returncode in (0, Verdict.DEGRADED.exit_code)
    scene.require_success(command, 0 if is_recovered else done.returncode, done.stderr + done.stdout)


# The kubelet keeps its delay after the first, which spares the second the wait for it.
CONTENDERS = {"runbook": runbook(), "auto": recover, "runbook-kubelet": runbook(RESTART_KUBELET="1")}


def await_whole_cluster(cluster: Cluster, number: int) -> None:
    """Wait until the survivor leads three members, and its kubelet follows the API server."""
    etcd, api = cluster.etcd(), cluster.api(SURVIVOR)
    pods, name = "/api/v1/namespaces/kube-system/pods", f"ready-{os.getpid()}-{number}"
    container = {"name": "main", "image": kubelets.PAUSE, "imagePullPolicy": "Never", "command": ["/bin/sleep", "0"]}
    spec = {
        "nodeName": cluster.first.hostname,
        "hostNetwork": True,
        "automountServiceAccountToken": False,
        "restartPolicy": "Never",
    }

    def runs_pod() -> bool:
        with suppress(LabError):  # it exists after the first attempt
            api.request("POST", pods, {"metadata": {"name": name}, "spec": {**spec, "containers": [container]}})
        with suppress(LabError):
            return bool(api.request("GET", f"{pods}/{name}")["status"]["phase"] != "Pending")
        return False

    def leads() -> bool:
        with suppress(EtcdFailed):
            statuses = {host: etcd.connect(host).request("POST", "/v3/maintenance/status", {}) for host in etcd.members}
            own, leader = statuses[SURVIVOR]["header"]["member_id"], statuses[SURVIVOR].get("leader")
            for host, status in statuses.items():
                if host != SURVIVOR and status["header"]["member_id"] == leader:
                    etcd.connect(host).request("POST", "/v3/maintenance/transfer-leadership", {"targetID": own})
            return leader == own and all(map(etcd.healthy, etcd.members))
        return False

    wait_until(runs_pod, "a new pod on the survivor", PATIENCE, 1)
    wait_until(leads, "the survivor to lead", PATIENCE, 1)


def lose_two_disks(cluster: Cluster, prefix: str) -> set[str]:
    """Kill every etcd while a client writes, and empty two disks. Return the keys whose writes were acknowledged."""
    lab, etcd, acknowledged = cluster.lab, cluster.etcd(), set()
    for host in lab.hosts:  # the backups of earlier rounds
        lab.shell(host.name, "rm -rf /var/lib/etcd.fleetrecover /var/lib/etcd-before-*")
    for name in LOST:  # otherwise the last node joins again on its empty disk
        lab.shell(name, "systemctl stop kubelet")
    pids = [pid for host in lab.hosts for pid in lab_host.find_etcd_pids(host)]
    is_down = threading.Event()

    def write() -> None:
        for key in (f"{prefix}before/{number}" for number in count()):
            if is_down.is_set():
                return
            with suppress(EtcdFailed):
                etcd.put(key, "", SURVIVOR)
                acknowledged.add(key)

    # The client must not pause first, because etcd saves its database 0.1 s after a write, and a reset then keeps that write.
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        time.sleep(WRITING)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        is_down.set()
        writing.result()
    for name in LOST:
        lab.shell(name, "rm -rf /var/lib/etcd/*")
    return acknowledged


def time_first_write(write: Callable[[int], object], begun: float, gave_up: threading.Event) -> tuple[float, float]:
    """Return the seconds until `write` succeeds, and the load at that moment. Its argument counts the attempts."""
    for attempt in count():
        with suppress(LabError):
            write(attempt)
            return time.monotonic() - begun, os.getloadavg()[0]
        if gave_up.wait(0.2) or time.monotonic() > begun + PATIENCE:
            break
    raise SystemExit("no write was acknowledged")


@contextmanager
def workstation(lab: Lab) -> Iterator[Path]:
    """Yield the directory of a Scene. It is in memory, because the lab's hosts keep this machine's only disk busy."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as directory:
        shutil.copy(lab.inventory, directory)
        shutil.copy(lab.directory / "known_hosts", directory)
        ssh_config(lab, Path(directory), {})
        yield Path(directory)


def once(cluster: Cluster, contender: Callable[[Scene], None], number: int) -> Taken:
    """Cause the outage, and time one recovery from it."""
    await_whole_cluster(cluster, number)
    etcd, api, name = cluster.etcd(), cluster.api(SURVIVOR), f"bench-{os.getpid()}-{number}"
    prefix, gave_up = f"/{name}/", threading.Event()

    def write_etcd(attempt: int) -> None:
        with closing(etcd.connect(SURVIVOR, 1)) as link:
            link.request("POST", "/v3/kv/put", {"key": encode_base64(f"{prefix}after/{attempt}")})

    def write_kubernetes(attempt: int) -> None:
        api.request("POST", "/api/v1/namespaces/default/configmaps", {"metadata": {"name": f"{name}-{attempt}"}})

    with Informer(cluster, prefix) as informer:
        acknowledged = lose_two_disks(cluster, prefix)
        cluster.delay_api_server()
        with workstation(cluster.lab) as directory, ThreadPoolExecutor() as pool:
            begun = time.monotonic()
            waits = [pool.submit(time_first_write, each, begun, gave_up) for each in (write_etcd, write_kubernetes)]
            try:
                contender(Scene(cluster.lab, SURVIVOR, directory))
            except BaseException:
                gave_up.set()
                raise
            ended = time.monotonic() - begun
            (etcd_write, _), (kubernetes_write, load) = (each.result() for each in waits)

        # Once the watcher has this key, it has every event that it will ever get.
        def has_caught_up() -> bool:
            insist(lambda: etcd.put(f"{prefix}last", "", SURVIVOR))
            return f"{prefix}last" in informer.keys

        wait_until(has_caught_up, "the watcher to catch up", PATIENCE, 1)
    stored = set(insist(lambda: etcd.keys(prefix, SURVIVOR)))
    return Taken(
        etcd_write=etcd_write,
        kubernetes_write=kubernetes_write,
        command_ended=ended,
        acknowledged=len(acknowledged),
        lost=len(acknowledged - stored),
        stale=len(informer.keys - stored),
        missed=len(stored - informer.keys),
        load=load,
    )


def measure(cluster: Cluster, names: Sequence[str], rounds: int) -> dict[str, list[Taken]]:
    """Let the contenders take turns."""
    taken: dict[str, list[Taken]] = {name: [] for name in names}
    for number, (round_number, name) in enumerate(product(range(1, rounds + 1), names)):
        taken[name].append(once(cluster, CONTENDERS[name], number))
        print(f"{round_number} {name}: {taken[name][-1]}", file=sys.stderr, flush=True)
    return taken


def table(taken: Mapping[str, Sequence[Taken]]) -> str:
    """Every round's figures, and the median of Kubernetes' first write beside the faster script's."""
    peer = [each.kubernetes_write for each in taken.get("runbook-kubelet") or next(iter(taken.values()))]
    heads = "contender | Kubernetes' first write | median | ratio | etcd's first write | command ended | lost | blind | load"
    lines = [f"| {heads} |", "|-|-|-|-|-|-|-|-|-|"]
    for name, every in taken.items():
        cells = [
            name,
            ", ".join(f"{each.kubernetes_write:.1f}" for each in every),
            compared([each.kubernetes_write for each in every], peer),
            ", ".join(f"{each.etcd_write:.1f}" for each in every),
            ", ".join(f"{each.command_ended:.1f}" for each in every),
            ", ".join(str(each.lost) for each in every),
            ", ".join("yes" if each.is_blind else "no" for each in every),
            ", ".join(f"{each.load:.1f}" for each in every),
        ]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--etcd", default="3.5.30")
    parser.add_argument("--only", nargs="+", choices=list(CONTENDERS), default=list(CONTENDERS))
    given = parser.parse_args()
    os.environ["FLEETRECOVER_LAB_KUBELET"] = str(programs()["kubelet"])
    lab = Lab.up(f"bench{os.getpid()}", etcd=given.etcd, runtime="static-pod")
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as desk:
            cluster = Cluster(lab, Path(desk))
            cluster.build()
            print(table(measure(cluster, given.only, given.rounds)))
    finally:
        lab.down()


if __name__ == "__main__":
    main()
