"""How long Kubernetes is without writes after a recovery begins, and what the recovery loses, beside a script.

    python -m benchmarks.kubernetes [--rounds 3] [--etcd 3.5.30] [--moments late early] [--against PROGRAM]

The contenders are `fleetrecover recover` and the fastest script of the manual procedure that we could write
(runbook-kubeadm.sh). With `--against`, that other `fleetrecover` takes part too, in the row `other`. Needs root, the lab and an
idle machine, and takes about 10 minutes a round, mostly waiting.

The real kubeadm makes a cluster of three nodes for each contender, and they pass them on after each round. While one recovers,
the other clusters' processes are stopped. The first node has the API server and survives, as etcd's leader and as a follower in
turn. One client writes keys through it without a pause, and another watches them. After ten seconds every etcd is killed, and
the other two nodes lose their etcd disks. The recovery begins at one of two moments:

| | |
|-|-|
| early | 15 seconds into the outage, while the API server still runs |
| late | just as the kubelet begins to delay the API server by 5 minutes, its longest delay |

*Without writes* adds the later pauses of over a second, until the command has ended. *Lost* counts the writes that the survivor
had acknowledged, and that etcd no longer has. The watcher resumes as an informer does, and is *blind* if its keys then differ
from etcd's. *Load* is the machine's load average when the recovery begins.
"""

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
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import count, pairwise
from pathlib import Path
from typing import Self

from benchmarks.recovery import ROOT, Scene, compared, ssh_config
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.lab import Lab, host as lab_host, kubelets, system
from fleetrecover.lab.client import PORT, EtcdFailed, decode_base64, encode_base64
from fleetrecover.lab.system import LabError, wait_until
from tests.e2e.stacked import Stacked, programs

SURVIVOR, LOST = "etcd1", ("etcd2", "etcd3")
WRITING = 10
"""Seconds for which the client writes before the outage."""
EARLY = 15
"""Seconds from the outage to the early moment."""
TIMEOUT = 900
"""Seconds for a first write, and for the cluster to be whole again."""


class Cluster(Stacked):
    """A cluster with kubeadm's own election timeout."""

    etcd_flags = ()


@dataclass(frozen=True)
class Taken:
    """One recovery. The times are seconds from its start."""

    was_leader: bool
    etcd_write: float
    kubernetes_write: float
    without_writes: float
    command_ended: float
    acknowledged: int
    lost: int
    stale: int  # keys that the watcher has and etcd lacks
    missed: int  # keys that etcd has and the watcher lacks
    load: float

    @property
    def is_blind(self) -> bool:
        return bool(self.stale or self.missed)


def insist[T](request: Callable[[], T]) -> T:
    """Repeat a request that is not measured, because on a busy machine it can time out."""
    deadline = time.monotonic() + TIMEOUT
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


def runbook(scene: Scene) -> None:
    """The script."""
    script, config = ROOT / "benchmarks/runbook-kubeadm.sh", scene.directory / "ssh_config"
    scene.run("bash", str(script), str(config), SURVIVOR, *LOST)


def recover(scene: Scene, other: str = "") -> None:
    """This fleetrecover or the `other`. On a busy machine it may report a slow disk, which makes the cluster degraded."""
    command, environment = [*scene.recover_command(), "--yes", scene.lab.name], scene.environment
    if other:
        command[:3], environment["PYTHONPATH"] = [other], ""
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    is_recovered = done.returncode in (0, Verdict.DEGRADED.exit_code)
    scene.require_success(command, 0 if is_recovered else done.returncode, done.stderr + done.stdout)


CONTENDERS: dict[str, Callable[[Scene], None]] = {"fleetrecover": recover, "script": runbook}


def await_whole_cluster(cluster: Cluster, number: int, leader: str) -> None:
    """Wait until `leader` leads three members, and the survivor's kubelet follows the API server."""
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
            wanted, current = statuses[leader]["header"]["member_id"], statuses[leader].get("leader")
            for host, status in statuses.items():
                if host != leader and status["header"]["member_id"] == current:
                    etcd.connect(host).request("POST", "/v3/maintenance/transfer-leadership", {"targetID": wanted})
            return current == wanted and all(map(etcd.healthy, etcd.members))
        return False

    wait_until(runs_pod, "a new pod on the survivor", TIMEOUT, 1)
    wait_until(leads, f"{leader} to lead", TIMEOUT, 1)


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


def time_writes(write: Callable[[int], object], ended: threading.Event) -> list[float]:
    """Return the moments at which `write` succeeds, up to the first after `ended`. Its argument counts the attempts."""
    moments, deadline = [], time.monotonic() + TIMEOUT
    for attempt in count():
        is_last = ended.is_set()
        with suppress(LabError):
            write(attempt)
            moments.append(time.monotonic())
            if is_last:
                return moments
        if time.monotonic() > deadline:
            break
        time.sleep(0.2)
    raise SystemExit("no write was acknowledged")


def signal_lab(lab: Lab, number: signal.Signals) -> None:
    """Send a signal to every process of a lab. A kubelet's delay goes on while it is stopped."""
    networks = {system.read_network_namespace(lab.pid(host.name)) for host in lab.hosts}
    for pid in system.list_all_pids():
        if system.read_network_namespace(pid) in networks:
            with suppress(ProcessLookupError):
                os.kill(pid, number)


@contextmanager
def running(lab: Lab) -> Iterator[None]:
    """Let a stopped lab run for the block."""
    signal_lab(lab, signal.SIGCONT)
    yield
    signal_lab(lab, signal.SIGSTOP)


@contextmanager
def workstation(lab: Lab) -> Iterator[Path]:
    """Yield the directory of a Scene. It is in memory, because the lab's hosts keep this machine's only disk busy."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as directory:
        shutil.copy(lab.inventory, directory)
        shutil.copy(lab.directory / "known_hosts", directory)
        ssh_config(lab, Path(directory), {})
        yield Path(directory)


class Outage:
    """An outage of a running cluster, which begins at once. `number` must differ from that of the cluster's other outages."""

    def __init__(self, cluster: Cluster, number: int, stack: ExitStack) -> None:
        self._was_leader = number % 2 == 0
        await_whole_cluster(cluster, number, SURVIVOR if self._was_leader else LOST[0])
        self.cluster, self._name = cluster, f"bench-{os.getpid()}-{number}"
        self._prefix = f"/{self._name}/"
        self.informer = stack.enter_context(Informer(cluster, self._prefix))
        self._acknowledged = lose_two_disks(cluster, self._prefix)

    def time_recovery(self, contender: Callable[[Scene], None]) -> Taken:
        """Let the contender recover the cluster now."""
        etcd, prefix, ended = self.cluster.etcd(), self._prefix, threading.Event()
        # A request that an API server without etcd holds must not hide the moment at which another would succeed.
        api = self.cluster.api(SURVIVOR, timeout=1)

        def write_etcd(attempt: int) -> None:
            with closing(etcd.connect(SURVIVOR, 1)) as link:
                link.request("POST", "/v3/kv/put", {"key": encode_base64(f"{prefix}after/{attempt}")})

        def write_kubernetes(attempt: int) -> None:
            body = {"metadata": {"name": f"{self._name}-{attempt}"}}
            api.request("POST", "/api/v1/namespaces/default/configmaps", body)

        with workstation(self.cluster.lab) as directory, ThreadPoolExecutor() as pool:
            load, begun = os.getloadavg()[0], time.monotonic()
            waits = [pool.submit(time_writes, each, ended) for each in (write_etcd, write_kubernetes)]
            try:
                contender(Scene(self.cluster.lab, SURVIVOR, directory))
            finally:
                ended.set()
            command_ended = time.monotonic() - begun
            etcd_writes, kubernetes_writes = (each.result() for each in waits)

        # Once the watcher has this key, it has every event that it will ever get.
        def has_caught_up() -> bool:
            insist(lambda: etcd.put(f"{prefix}last", "", SURVIVOR))
            return f"{prefix}last" in self.informer.keys

        wait_until(has_caught_up, "the watcher to catch up", TIMEOUT, 1)
        stored = set(insist(lambda: etcd.keys(prefix, SURVIVOR)))
        pauses = [later - earlier for earlier, later in pairwise([begun, *kubernetes_writes])]
        return Taken(
            was_leader=self._was_leader,
            etcd_write=etcd_writes[0] - begun,
            kubernetes_write=kubernetes_writes[0] - begun,
            without_writes=sum(pause for pause in pauses if pause > 1),
            command_ended=command_ended,
            acknowledged=len(self._acknowledged),
            lost=len(self._acknowledged - stored),
            stale=len(self.informer.keys - stored),
            missed=len(stored - self.informer.keys),
            load=load,
        )


def measure_early(clusters: Mapping[str, Cluster], number: int) -> Iterator[tuple[str, Taken]]:
    """Let each contender recover its cluster while the API server still runs."""
    for name, cluster in clusters.items():
        with running(cluster.lab), ExitStack() as stack:
            outage = Outage(cluster, number, stack)
            time.sleep(EARLY)
            yield name, outage.time_recovery(CONTENDERS[name])


def measure_late(clusters: Mapping[str, Cluster], number: int) -> Iterator[tuple[str, Taken]]:
    """Let each contender recover its cluster as the longest delay begins. The clusters pass the shorter ones together."""
    with ExitStack() as stack:

        def begin(cluster: Cluster) -> Outage:
            with running(cluster.lab):
                outage = Outage(cluster, number, stack)
                cluster.delay_api_server("2m40s")
            return outage

        with ThreadPoolExecutor() as pool:
            outages = list(pool.map(begin, clusters.values()))
        for name, outage in zip(clusters, outages, strict=True):
            with running(outage.cluster.lab):
                outage.cluster.delay_api_server()
                yield name, outage.time_recovery(CONTENDERS[name])


MOMENTS = {"late": measure_late, "early": measure_early}


def table(moment: str, taken: Mapping[str, Sequence[Taken]]) -> str:
    """Every round's figures, and the median of Kubernetes' first write beside the script's."""
    peer = [each.kubernetes_write for each in taken["script"]]
    heads = "survivor | Kubernetes' first write | median | ratio | without writes | etcd's first write | command ended"
    lines = [f"| {moment} | {heads} | lost | blind | load |", "|-" * 11 + "|"]
    for name, every in taken.items():
        cells = [
            name,
            ", ".join("leader" if each.was_leader else "follower" for each in every),
            ", ".join(f"{each.kubernetes_write:.1f}" for each in every),
            compared([each.kubernetes_write for each in every], peer),
            ", ".join(f"{each.without_writes:.1f}" for each in every),
            ", ".join(f"{each.etcd_write:.1f}" for each in every),
            ", ".join(f"{each.command_ended:.1f}" for each in every),
            ", ".join(f"{each.lost} of {each.acknowledged}" for each in every),
            ", ".join("yes" if each.is_blind else "no" for each in every),
            ", ".join(f"{each.load:.1f}" for each in every),
        ]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join([*lines, ""])


def build_stopped_cluster(name: str, etcd: str, stack: ExitStack) -> Cluster:
    """Build a cluster that lasts as long as `stack`, and stop its processes."""
    lab = Lab.up(name, etcd=etcd, runtime="static-pod")
    stack.callback(lab.down)
    stack.callback(signal_lab, lab, signal.SIGCONT)
    cluster = Cluster(lab, Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-"))))
    with running(lab):
        cluster.build()
    return cluster


def main() -> None:
    """Measure, and print a table for each moment."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--etcd", default="3.5.30")
    parser.add_argument("--moments", nargs="+", choices=list(MOMENTS), default=list(MOMENTS))
    parser.add_argument("--against", metavar="PROGRAM", help="another version of fleetrecover, as a further contender")
    given = parser.parse_args()
    if given.against:
        CONTENDERS["other"] = partial(recover, other=given.against)
    os.environ["FLEETRECOVER_LAB_KUBELET"] = str(programs()["kubelet"])
    numbers = count()
    with ExitStack() as stack:
        names = [f"bench{os.getpid()}{each}" for each in "abc"[: len(CONTENDERS)]]
        clusters = [build_stopped_cluster(name, given.etcd, stack) for name in names]
        for moment in given.moments:
            taken: dict[str, list[Taken]] = {name: [] for name in CONTENDERS}
            for __ in range(given.rounds):
                for name, result in MOMENTS[moment](dict(zip(CONTENDERS, clusters, strict=True)), next(numbers)):
                    taken[name].append(result)
                    print(f"{time.strftime('%T')} {moment} {name}: {result}", file=sys.stderr, flush=True)
                clusters.append(clusters.pop(0))
            print(table(moment, taken), flush=True)


if __name__ == "__main__":
    main()
