"""How long a recovery takes, beside others, in turn on one fleet of real hosts.

    python -m benchmarks.recovery [--nodes 3 5] [--etcd 3.4.23 3.5.16] [--rtt 0 50] [--rounds 5]
                                  [--only auto runbook …] [--killed] [--data 100 1000] [--mbit 20] [--torn]
                                  [--entries 60000] [--off] [--follower] [--healthy] [--store DIRECTORY]
                                  [--snapshots 6] [--against PROGRAM]

| | |
|-|-|
| auto, reseed, reset | `fleetrecover recover --method …` |
| confirmed | `auto` on a terminal without `--yes`. Its times count from the typed confirmation |
| from | with `--off`: `recover --from HOST` on a terminal, without an inventory. Each answer is typed at once |
| remote | `auto` from a bastion behind `--mbit` and `--rtt`, while the other contenders have a direct connection |
| writable-first | a reseed with `--writable-first` |
| fab | the runbook's block of `fab` tasks, from `fence` to `verify` |
| other, other-fab | with `--against`: `auto` and `fab` by that installation, such as the last release |
| runbook | a careful bash script of the runbook (runbook.sh), one kept connection to each host |
| ansible | a playbook of it (runbook.yml), with pipelining and kept connections; from `pip install ansible-core` |

Needs root and the lab. In each round all hosts but the leader's lose power during writes, and return with empty disks. The
survivor keeps running with a watcher and a writer. With `--follower` it was not the leader. With `--killed` every container is
killed instead. *First write* is the time until a member acknowledges a write, and *downtime* adds the longest
later stall. *Whole* is the time until the command exits, and *first change* until fleetrecover's first step, by its journal. The
contenders take turns. The table has medians, and ratios to the runbook. Memory is the peak of the command's own process.

`--data` gives database sizes in megabytes (see dataset.py). `--torn` implies `--killed`, and also destroys the survivor's last
transaction, which only fleetrecover repairs. `--entries` is the length of the WAL since the last snapshot. `--store` keeps the
data for the next run. With `--data`, each host has as many of RKE's zips as `--snapshots` says.
All SSH goes through one link on loopback, which counts the bytes. `--rtt` (milliseconds) and `--mbit` slow
it down; if `remote` takes part, they apply to it alone. Each mix of `--nodes`, `--etcd`, `--rtt` and `--data` has a table.

`--off` is the runbook's own outage, and needs `--data`. The machines stay off, and their
packets are dropped. fleetrecover declares them dead. The runbook stops etcd, renames it and runs it with `--force-new-cluster`.

`--healthy` breaks nothing. It times `diagnose` and `check` on an empty cluster and on one with `--data`, while a client writes.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, redirect_stdout, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from io import StringIO
from itertools import cycle, pairwise, product
from operator import attrgetter
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.dataset import QUOTA, Dataset, Outage, etcd_flags
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.lab import Lab, host as lab_host
from fleetrecover.lab.client import EtcdFailed, encode_base64
from fleetrecover.lab.drill import query_leader
from tests.e2e.conditions import watching
from tests.e2e.proxy import Line, Proxy, proxied
from tests.e2e.rolling_snapshots import KEPT
from tests.e2e.tool import inventory
from tests.terminal import on_terminal

ROOT = Path(__file__).parents[1]
READING = 5.0
"""Seconds for which the operator reads the plan before confirming it."""
VERSION_POLL = 5.0
"""Seconds after which a leader has a connection to each peer for its version. Its shutdown waits for that request."""
STEP_DOWN = 12.0
"""Seconds after which a member without peers has no leader: more than two of RKE's election timeouts."""


@dataclass(frozen=True)
class Taken:
    """What one recovery took, in seconds; `lost` are writes that were acknowledged before and are gone.

    `first`: until something was changed on a node, where that is known. `memory` in bytes, 0 where it is not.
    """

    writable: float
    whole: float
    lost: int
    first: float | None = None
    memory: int = 0
    stall: float = 0.0  # the longest time without an acknowledged write, after the first
    moved: int = 0  # bytes over the link, in both directions

    @property
    def downtime(self) -> float:
        return self.writable + self.stall


@dataclass
class Scene:
    """What a contender is given: a fleet that is broken, who has the data, and a directory with `hosts.toml` and `ssh_config`."""

    lab: Lab
    survivor: str
    directory: Path
    memory: int = 0
    confirmed_at: float | None = None  # by time.monotonic()
    expected_code: int = 0

    @property
    def dead(self) -> list[str]:
        """The hosts that are powered off."""
        return [host.name for host in self.lab.hosts if not host.is_running]

    @property
    def state(self) -> Path:
        """Where our own command has its journals."""
        return self.directory / "state"

    @property
    def environment(self) -> dict[str, str]:
        """The environment of a contender. Python keeps its bytecode, as it does for an installed program."""
        ours = {"FLEETRECOVER_STATE": str(self.state), "PYTHONPATH": str(ROOT), "PYTHONDONTWRITEBYTECODE": ""}
        return os.environ | ours

    def recover_command(self) -> list[str]:
        """Return our command for this outage."""
        command = [sys.executable, "-m", "fleetrecover", "recover", "--inventory", str(self.directory / "hosts.toml")]
        return command + [f"--dead={name}" for name in self.dead]

    def require_success(self, command: Sequence[str], code: int, output: str) -> None:
        """Raise SystemExit unless the command succeeded. A cluster without its dead hosts is degraded."""
        if code != self.expected_code and not (self.dead and code == Verdict.DEGRADED.exit_code):
            raise SystemExit(f"{' '.join(command)} ended with exit code {code}:\n{output}")

    def run(self, *command: str, **environment: str) -> None:
        """Run a command to its end. Raises SystemExit if it fails."""
        with subprocess.Popen(
            command, env=self.environment | environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as done:
            while done.returncode is None:
                # what `wait4` tells has this process's own memory in it, of before the `exec`
                most = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{done.pid}/status").read_text())
                self.memory = 1024 * int(most[1]) if most else self.memory
                with suppress(subprocess.TimeoutExpired):
                    said = done.communicate(timeout=0.2)[0][-3000:]
        self.require_success(command, done.returncode, said)


def ours(*method: str) -> Callable[[Scene], None]:
    """A recovery by that method, and its options."""

    def work(scene: Scene) -> None:
        scene.run(*scene.recover_command(), "--yes", scene.lab.name, "--method", *method)

    return work


def other_version(program: str, scene: Scene) -> None:
    """Recover with another installation of fleetrecover."""
    arguments = scene.recover_command()[3:]
    scene.run(program, *arguments, "--yes", scene.lab.name, "--method", "auto", PYTHONPATH="")


def fab_tasks(program: str, scene: Scene) -> None:
    """Type the block of docs/runbook.md, with the `fab` that is installed beside that program."""
    (scene.directory / "fabfile.py").write_text("from fleetrecover.tasks import *\n")
    joins = ["member-add", "join", "promote"] * (len(scene.lab.hosts) - 1)
    tasks = ["fence", "--yes", scene.lab.name, "keep-data", "reset", "start", *joins, "verify"]
    fab, inventory = Path(program).with_name("fab"), scene.directory / "hosts.toml"
    scene.run(
        str(fab), f"--search-root={scene.directory}", *tasks, PYTHONPATH="", FLEETRECOVER_INVENTORY=str(inventory)
    )


def confirmed(scene: Scene) -> None:
    """Recover on a terminal, and note when the confirmation is typed."""

    def read_and_confirm() -> str:
        time.sleep(READING)
        scene.confirmed_at = time.monotonic()
        return f"{scene.lab.name}\n"

    command = scene.recover_command()
    with redirect_stdout(StringIO()):
        session = on_terminal(command, {"to continue: ": read_and_confirm}, env=scene.environment, cwd=ROOT)
    scene.require_success(command, session.code, session.text)


def from_nothing(scene: Scene) -> None:
    """Recover on a terminal without an inventory, and answer each question at once."""
    inventory = scene.directory / "new" / "hosts.toml"
    inventory.parent.mkdir()

    def written() -> dict[str, Any]:
        return tomllib.loads(inventory.read_text())

    def dead() -> str:
        off = {scene.lab.host(name).address for name in scene.dead}
        return " ".join(host["name"] for host in written()["hosts"] if host["address"] in off) + "\n"

    command = [sys.executable, "-m", "fleetrecover", "recover", "--from", scene.lab.host(scene.survivor).address]
    answers = {"declare them dead: ": dead, "to continue: ": lambda: written()["cluster"] + "\n"}
    environment = scene.environment | {"FLEETRECOVER_SSH_CONFIG": str(scene.directory / "ssh_config")}
    with redirect_stdout(StringIO()):
        session = on_terminal(command, answers, env=environment, cwd=inventory.parent)
    scene.require_success(command, session.code, session.text)


def runbook(scene: Scene) -> None:
    """The script."""
    others = [host.name for host in scene.lab.hosts if host.is_running and host.name != scene.survivor]
    scene.run("bash", str(ROOT / "benchmarks/runbook.sh"), str(scene.directory / "ssh_config"), scene.survivor, *others)


def ansible(scene: Scene) -> None:
    """The playbook."""
    hosts = scene.directory / "hosts.ini"
    python = "ansible_python_interpreter=/usr/bin/python3"
    hosts.write_text("".join(f"{host.name} {python}\n" for host in scene.lab.hosts))
    scene.run(
        playbook(),
        "-i",
        str(hosts),
        "-e",
        f"survivor={scene.survivor}",
        str(ROOT / "benchmarks/runbook.yml"),
        ANSIBLE_PIPELINING="1",
        ANSIBLE_SSH_ARGS=f"-F {scene.directory}/ssh_config",
        ANSIBLE_FORKS="20",
        ANSIBLE_LOCALHOST_WARNING="0",
        ANSIBLE_NOCOWS="1",
    )


def playbook() -> str:
    """Where `ansible-playbook` is: beside this python, or in $PATH. Raises SystemExit."""
    beside = Path(sys.executable).with_name("ansible-playbook")
    found = str(beside) if beside.exists() else shutil.which("ansible-playbook")
    if found is None:
        raise SystemExit("there is no ansible-playbook: pip install ansible-core, or leave it out with --only")
    return found


CONTENDERS: dict[str, Callable[[Scene], None]] = {
    "auto": ours("auto"),
    "confirmed": confirmed,
    "from": from_nothing,
    "remote": ours("auto"),
    "reseed": ours("reseed"),
    "writable-first": ours("reseed", "--writable-first"),
    "reset": ours("reset"),
    "fab": partial(fab_tasks, sys.executable),
    "runbook": runbook,
    "ansible": ansible,
}


def ssh_config(lab: Lab, path: Path, proxies: Mapping[str, Proxy]) -> None:
    """Write what `ssh` needs to reach the hosts by their names, one connection for each kept."""
    lines = [
        "Host *",
        "User root",
        f"IdentityFile {lab.directory}/id_ed25519",
        f"UserKnownHostsFile {path}/known_hosts",
    ]
    lines += ["StrictHostKeyChecking yes", "BatchMode yes", f"ControlPath {path}/%n", "ControlMaster auto"]
    lines += ["ControlPersist 20", "LogLevel ERROR"]
    for host in lab.hosts:
        proxy = proxies.get(host.name)
        where = ["HostName 127.0.0.1", f"Port {proxy.port}"] if proxy else [f"HostName {host.address}"]
        lines += [f"Host {host.name} {host.address}", *where]
    (path / "ssh_config").write_text("\n".join([*lines, ""]))


def kill_all(lab: Lab) -> Outage:
    """Kill every container at once while eight clients write. The leader is to survive."""
    leader = query_leader(lab)
    with lab.client().writer(prefix="/bench/", threads=8) as writer:
        writer.wait_for(2000)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: lab.shell(host.name, "docker kill etcd"), lab.hosts))
        return writer.stop(), leader


def lose_most(lab: Lab) -> Outage:
    """Stop the cluster with `kill_all`, and empty a majority's disks."""
    acknowledged, leader = kill_all(lab)
    for name in [host.name for host in lab.hosts if host.name != leader][-(len(lab.hosts) // 2 + 1) :]:
        lab.wipe(name)
    return acknowledged, leader


def keep_writing(lab: Lab, begun: float, ended: threading.Event) -> tuple[float, float]:
    """Return the seconds until a member acknowledges a write, and the longest time without one after that.

    The client writes to one member, ten times a second. When a write fails it moves to the next member.
    """
    client, hosts = lab.client(timeout=0.5), cycle([host for host in lab.hosts if host.is_running])
    connection, acknowledged = client.connect(next(hosts).name), []
    while not ended.wait(0.1 if acknowledged else 0.02):
        try:
            connection.request(
                "POST", f"{client.api}/kv/put", {"key": encode_base64("/bench-after"), "value": encode_base64("x")}
            )
            acknowledged.append(time.monotonic())
        except EtcdFailed:
            connection.close()
            connection = client.connect(next(hosts).name)
    connection.close()
    moments = [*acknowledged, time.monotonic()]
    return moments[0] - begun, max((later - earlier for earlier, later in pairwise(moments)), default=0.0)


def first_change(state: Path, since: float) -> float | None:
    """Seconds until our command began its first step, by the journal that it has written since; None where there is none."""
    for journal in state.rglob("*.jsonl"):
        if journal.stat().st_mtime < since:
            continue
        for line in journal.read_text().splitlines():
            entry = json.loads(line)
            if entry["event"] == "intent":
                return datetime.fromisoformat(entry["at"]).timestamp() - since
    return None


Break = Callable[[Lab, str], Outage]
"""Starts a cluster of an etcd version, and breaks it."""


def small_outage(lab: Lab, version: str) -> Outage:
    """Kill a new cluster that has next to no data."""
    lab.reset_etcd(version)
    return lose_most(lab)


def start_with(lab: Lab, version: str, *, data: Dataset) -> None:
    """Start a healthy cluster on the dataset."""
    data.put_back(lab, version, [host.name for host in lab.hosts])
    for host in lab.hosts:
        lab.shell(host.name, "docker start etcd")
    lab.wait_healthy(timeout=300)


def live_outage(
    lab: Lab, version: str, *, start: Callable[[Lab, str], None], stays_off: bool, leader_survives: bool
) -> Outage:
    """Cut the power of all hosts but one during writes. Its etcd keeps running. The others may return with empty disks."""
    start(lab, version)
    leader = query_leader(lab)
    survivor = next(host.name for host in lab.hosts if (host.name == leader) is leader_survives)
    lost = [host.name for host in lab.hosts if host.name != survivor]
    time.sleep(VERSION_POLL)
    with lab.client().writer(prefix="/last/", threads=2) as writer:
        writer.wait_for(100)
        lab.power_off(*lost)
        acknowledged = writer.stop()
    if not stays_off:
        for name in lost:
            lab.wipe(name)
        lab.power_on(*lost)
    os.sync()
    time.sleep(STEP_DOWN)
    return acknowledged, survivor


@contextmanager
def dropping_packets(lab: Lab) -> Iterator[None]:
    """Drop the packets for hosts that are off, as a routed network does. On one bridge, ARP would report them after 3 s."""

    def set_neighbours(verb: str) -> None:
        for address in dead:
            entry = f"ip neigh {verb} {address} lladdr 02:00:00:00:00:01 nud permanent dev"
            subprocess.run([*entry.split(), lab.state.bridge], check=True)
            for name in running:
                lab.shell(name, f"{entry} eth0")

    dead = [host.address for host in lab.hosts if not host.is_running]
    running = [host.name for host in lab.hosts if host.is_running]
    set_neighbours("replace")
    try:
        yield
    finally:
        set_neighbours("del")


def once(lab: Lab, contender: Callable[[Scene], None], directory: Path, outage: Outage) -> Taken:
    """Time one recovery from the outage."""
    acknowledged, survivor = outage
    scene, ended, found = Scene(lab, survivor, directory), threading.Event(), []
    begun, at = time.monotonic(), time.time()
    thread = threading.Thread(target=lambda: found.append(keep_writing(lab, begun, ended)), daemon=True)
    thread.start()
    try:
        with watching(lab, survivor) if lab_host.find_etcd_pids(lab.host(survivor)) else nullcontext():
            contender(scene)
        whole = time.monotonic() - begun
    finally:
        ended.set()
    thread.join()
    lost = len(lab.client().verify(acknowledged, survivor).missing) if acknowledged else 0
    [(writable, stall)] = found
    unconfirmed = (scene.confirmed_at or begun) - begun
    first = first_change(scene.state, at + unconfirmed)
    return Taken(writable - unconfirmed, whole - unconfirmed, lost, first, scene.memory, stall)


@contextmanager
def linked(lab: Lab, rtt: float, mbit: float) -> Iterator[tuple[Path, Callable[[], int]]]:
    """Put all hosts behind one link. Yields the directory of a Scene, and a function that returns the bytes so far."""
    up, down = Line(mbit * 125_000), Line(mbit * 125_000)
    with (
        # The lab's hosts share this machine's disk. There, a flush of the journal would wait for their writes.
        tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as directory,
        proxied(*((host.address, 22) for host in lab.hosts), delay=rtt / 2000, lines=(up, down)) as made,
    ):
        # A relay would accept the connection for a host that is off.
        proxies = {host.name: proxy for host, proxy in zip(lab.hosts, made, strict=True) if host.is_running}
        inventory(lab, Path(directory), {}, proxies)
        ssh_config(lab, Path(directory), proxies)
        yield Path(directory), lambda: up.moved + down.moved


def measure(
    lab: Lab, names: Sequence[str], rounds: int, version: str, rtt: float, lose: Break, mbit: float = 0.0
) -> dict[str, list[Taken]]:
    """Let them take turns."""
    taken: dict[str, list[Taken]] = {name: [] for name in names}
    for number, name in product(range(rounds), names):
        link = (rtt, mbit) if name == "remote" or "remote" not in names else (0.0, 0.0)
        outage = lose(lab, version)
        with dropping_packets(lab), linked(lab, *link) as (path, moved):
            last = once(lab, CONTENDERS[name], path, outage)
            taken[name].append(replace(last, moved=moved()))
        told = f"writable {last.writable:.1f}, downtime {last.downtime:.1f}, whole {last.whole:.1f}"
        print(f"{number + 1} {name}: {told}", file=sys.stderr)
    return taken


def observe(lab: Lab, command: str, rtt: float, mbit: float) -> Taken:
    """Run `diagnose` or `check` on the healthy cluster, while a client writes."""
    ended = threading.Event()
    with linked(lab, rtt, mbit) as (path, moved), ThreadPoolExecutor() as pool:
        scene, begun = Scene(lab, "", path), time.monotonic()
        pool.submit(keep_writing, lab, begun, ended)
        try:
            scene.run(
                sys.executable,
                "-m",
                "fleetrecover",
                command,
                "--inventory",
                str(path / "hosts.toml"),
                FLEETRECOVER_STATE=str(lab.directory / "state"),
            )
            return Taken(0.0, time.monotonic() - begun, 0, memory=scene.memory, moved=moved())
        finally:
            ended.set()


def measure_healthy(
    lab: Lab, data: Dataset, rounds: int, version: str, rtt: float, mbit: float
) -> dict[str, list[Taken]]:
    """Time the commands that only read, on an empty cluster and then on the one with data."""
    taken: dict[str, list[Taken]] = {}

    def observe_all(cluster: str) -> None:
        save = [sys.executable, "-m", "fleetrecover", "snapshot", "save", "--inventory", str(lab.inventory)]
        Scene(lab, "", lab.directory).run(*save)  # `check` fails without a snapshot
        os.sync()
        taken[f"first check of a snapshot, {cluster}"] = [observe(lab, "check", rtt, mbit)]
        for command in ("diagnose", "check"):
            taken[f"{command}, {cluster}"] = [observe(lab, command, rtt, mbit) for _ in range(rounds)]

    lab.reset_etcd(version)
    observe_all("empty")
    start_with(lab, version, data=data)
    observe_all("with data")
    return taken


def healthy_table(title: str, taken: Mapping[str, Sequence[Taken]]) -> str:
    """Medians in seconds, and their ratios to the same command on the empty cluster."""
    lines = [f"**{title}**", "", "| command, cluster | whole | as a ratio | link, MB | memory, MB |", "|-|-|-|-|-|"]
    for name, every in sorted(taken.items()):
        whole = median(each.whole for each in every)
        empty = median(each.whole for each in taken[name.replace("with data", "empty")])
        moved, memory = max(each.moved for each in every), max(each.memory for each in every)
        lines.append(f"| {name} | {whole:.1f} | {whole / empty:.2f} | {moved / 1e6:.2f} | {memory / 1e6:.0f} |")
    return "\n".join([*lines, ""])


def compared(seconds: Sequence[float], peer: Sequence[float]) -> str:
    """Return two cells: the median with its range, and the ratio of the medians with the range of the rounds' ratios."""
    ratios = [own / other for own, other in zip(seconds, peer, strict=True)]
    times = f"{median(seconds):.1f} ({min(seconds):.1f} to {max(seconds):.1f})"
    return f"{times} | {median(seconds) / median(peer):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def table(title: str, taken: Mapping[str, Sequence[Taken]]) -> str:
    """Medians in seconds, with the ranges, and each one's ratios to the runbook, or else to the first contender."""
    peer = taken.get("runbook") or next(iter(taken.values()))
    heads = "| contender | first change | first write | ratio | downtime | ratio | whole | ratio |"
    heads += " link, MB | memory, MB | writes lost |"
    lines = [f"**{title}**", "", heads, "|-|-|-|-|-|-|-|-|-|-|-|"]
    for name, every in taken.items():
        begun = [each.first for each in every if each.first is not None]
        cells = [name, f"{median(begun):.2f}" if begun else "–"]
        for figure in map(attrgetter, ("writable", "downtime", "whole")):
            cells.append(compared(list(map(figure, every)), list(map(figure, peer))))
        memory = max(each.memory for each in every)
        cells.append(f"{max(each.moved for each in every) / 1e6:.1f}")
        cells.append(f"{memory / 1e6:.0f}" if begun and memory else "–")
        cells.append(str(sum(each.lost for each in every)))
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join([*lines, ""])


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3])
    parser.add_argument("--etcd", nargs="+", default=["3.4.23"])
    parser.add_argument("--rtt", type=float, nargs="+", default=[0.0], help="milliseconds")
    parser.add_argument("--mbit", type=float, default=0.0, help="the speed of the link to the hosts")
    parser.add_argument("--data", type=int, nargs="+", default=[0], help="megabytes")
    parser.add_argument("--entries", type=int, default=0, help="with --data: WAL entries since the last snapshot")
    parser.add_argument("--snapshots", type=int, default=KEPT, help="with --data: RKE's snapshots on each host")
    parser.add_argument("--off", action="store_true", help="with --data: all machines but one are off")
    parser.add_argument("--follower", action="store_true", help="the survivor was a follower, not the leader")
    parser.add_argument("--healthy", action="store_true", help="with --data: time diagnose and check instead")
    parser.add_argument("--store", type=Path, help="with --data: where the data is kept between runs")
    parser.add_argument("--torn", action="store_true", help="with --data: the survivor's database is damaged too")
    parser.add_argument("--killed", action="store_true", help="the containers are killed, and the hosts stay up")
    parser.add_argument("--only", nargs="+", choices=list(CONTENDERS), default=["auto", "runbook"])
    parser.add_argument("--against", metavar="PROGRAM", help="another version of fleetrecover, as a further contender")
    parser.add_argument("--json", action="store_true")
    given = parser.parse_args()
    if (given.healthy or given.entries or given.off) and 0 in given.data:
        parser.error("--healthy, --entries and --off need --data")
    return given


def main() -> None:
    """Measure, and print the tables."""
    given = _arguments()
    if given.against:
        CONTENDERS["other"] = partial(other_version, given.against)
        CONTENDERS["other-fab"] = partial(fab_tasks, given.against)
        given.only += [other for own, other in (("auto", "other"), ("fab", "other-fab")) if own in given.only]
    flags = [QUOTA]
    if given.entries > 90_000:  # by default, etcd takes a snapshot after 100,000
        flags.append(f"--snapshot-count={2 * given.entries}")
    documents = []
    lab_name = "bench" if given.store else f"bench{os.getpid()}"  # the name decides the hosts' addresses
    lab_host.DISK_BYTES = max(lab_host.DISK_BYTES, 8_000_000 * max(given.data))
    for nodes in given.nodes:
        lab = Lab.up(lab_name, nodes=nodes, etcd=given.etcd[0])
        try:
            for version, rtt, data in product(given.etcd, given.rtt, given.data):
                with tempfile.TemporaryDirectory(prefix="bench-", dir="/var/tmp") as store, etcd_flags(*flags):
                    dataset = Dataset(
                        data, given.store or Path(store), kill_all, given.torn, given.entries, given.snapshots
                    )
                    start = partial(start_with, data=dataset) if data else Lab.reset_etcd
                    lose: Break = partial(
                        live_outage, start=start, stays_off=given.off, leader_survives=not given.follower
                    )
                    if given.killed or given.torn:
                        lose = dataset if data else small_outage
                    if given.healthy:
                        taken = measure_healthy(lab, dataset, given.rounds, version, rtt, given.mbit)
                    else:
                        taken = measure(lab, given.only, given.rounds, version, rtt, lose, given.mbit)
                size = f", {data} MB" if data else ", killed" if given.killed else ""
                size += f", {given.entries:,} entries" if given.entries else ""
                size += ", machines off" if given.off else ""
                size += ", a follower survives" if given.follower else ""
                size += ", torn" if given.torn else ""
                size += f", {given.mbit:g} Mbit/s" if given.mbit else ""
                title = f"{nodes} members, etcd {version}{size}, {rtt:g} ms of round trip, {given.rounds} rounds"
                every = {name: [vars(each) for each in all_of] for name, all_of in taken.items()}
                documents.append({"nodes": nodes, "etcd": version, "rtt": rtt, "data": data, "taken": every})
                if not given.json:
                    render = healthy_table if given.healthy else table
                    print(render(title, taken), flush=True)
        finally:
            lab.down()
    if given.json:
        print(json.dumps(documents))


if __name__ == "__main__":
    main()
