"""How long a recovery takes, beside others, in turn on one fleet of real hosts.

    python -m benchmarks.recovery [--nodes 3 5] [--etcd 3.4.23 3.5.16] [--rtt 0 50] [--data 10] [--rounds 5]
                                  [--only reseed runbook …] [--killed]

| | |
|-|-|
| reseed, reset | `fleetrecover recover --method …` |
| writable-first | a reseed with `--writable-first` |
| runbook | a careful bash script of the runbook (runbook.sh), one kept connection to each host |
| ansible | a playbook of it (runbook.yml), with pipelining and kept connections; from `pip install ansible-core` |
| floor | a reseed done on the hosts themselves, without SSH and without any check (direct.py): not to be had by any tool |

Needs root and what `make drill` needs. Each time the power of all hosts goes in the middle of writing, and the disks of a
majority are lost: the hosts have just booted, and start their etcds again and again while they are recovered, on the same
processors. With `--killed` the hosts stay up, and their containers are killed. *Writable* is the first write that any member
acknowledges after the command was started, seen from outside; *whole* when the command has ended; *first change* the first
thing that ours changes on a node, by its journal. All take turns, a round each; medians are shown, and ratios to the first.
`--rtt`: a round trip in milliseconds, by a proxy before every sshd; the floor has none. `--data`: megabytes of values written
before. `--snapshot-count`: after so many entries etcd writes a `.snap` file, on which its log then rests. Each of several
`--nodes`, `--etcd` and `--rtt` has its table.
Memory is the most that the command's own process had. There is no pass or fail: what else the machine does counts, too.
"""

from __future__ import annotations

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
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import cycle, product
from pathlib import Path
from statistics import median

from benchmarks import direct
from fleetrecover.lab import Lab, rke
from fleetrecover.lab.drill import leader_of
from tests.e2e.proxy import Proxy, proxied
from tests.e2e.test_networks import inventory

ROOT = Path(__file__).parents[1]
NAME = f"bench{os.getpid()}"
VALUE = 1 << 19
"""Bytes of a value of `--data`."""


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


@dataclass
class Scene:
    """What a contender is given: a fleet that is broken, who has the data, and a directory with `hosts.toml` and `ssh_config`."""

    lab: Lab
    survivor: str
    directory: Path
    memory: int = 0

    @property
    def state(self) -> Path:
        """Where our own command has its journals."""
        return self.directory / "state"

    def run(self, *command: str, good: Sequence[int] = (0,), **environment: str) -> None:
        """Run a command to its end. Raises SystemExit where its exit code is none of the `good` ones."""
        # installed, it is compiled: whatever this machine's default is, it is so here after its first run
        compiled = {"PYTHONDONTWRITEBYTECODE": ""}
        more = {"FLEETRECOVER_STATE": str(self.state), "PYTHONPATH": str(ROOT), **compiled, **environment}
        with subprocess.Popen(
            command, env=os.environ | more, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as done:
            while done.returncode is None:
                # what `wait4` tells has this process's own memory in it, of before the `exec`
                most = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{done.pid}/status").read_text())
                self.memory = 1024 * int(most[1]) if most else self.memory
                with suppress(subprocess.TimeoutExpired):
                    said = done.communicate(timeout=0.2)[0][-3000:]
        if done.returncode not in good:
            raise SystemExit(f"{' '.join(command)} ended with exit code {done.returncode}:\n{said}")


def ours(*method: str) -> Callable[[Scene], None]:
    """A recovery by that method, and its options."""

    def work(scene: Scene) -> None:
        program = [sys.executable, "-m", "fleetrecover", "recover", "--inventory", str(scene.directory / "hosts.toml")]
        # 10: whole, and before etcd 3.5.20 a learner that became a voter has to be mended before an upgrade
        scene.run(*program, "--yes", scene.lab.name, "--method", *method, good=(0, 10))

    return work


def runbook(scene: Scene) -> None:
    """The script."""
    others = [host.name for host in scene.lab.hosts if host.name != scene.survivor]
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


def floor(scene: Scene) -> None:
    """The reseed without SSH."""
    direct.reseed(scene.lab, scene.survivor)


CONTENDERS: Mapping[str, Callable[[Scene], None]] = {
    "reseed": ours("reseed"),
    "writable-first": ours("reseed", "--writable-first"),
    "reset": ours("reset"),
    "runbook": runbook,
    "ansible": ansible,
    "floor": floor,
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
        lines += [f"Host {host.name}", *where]
    (path / "ssh_config").write_text("\n".join([*lines, ""]))


def lose_most(lab: Lab, data: int = 0, *, killed: bool = False) -> tuple[dict[str, str], str]:
    """Cut the power while eight clients write, and empty a majority's disks; the leader's stays. What was acknowledged.

    With `killed` only the containers end, all at once.
    """
    leader = leader_of(lab)
    if data:
        with lab.client().writer(prefix="/fill/", threads=4, size=VALUE) as writer:
            writer.wait_for(data * 1_000_000 // VALUE + 1, timeout=60 + data / 2)
            writer.stop()
    with lab.client().writer(prefix="/bench/", threads=8) as writer:
        writer.wait_for(2000)
        if killed:
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda host: lab.shell(host.name, "docker kill etcd"), lab.hosts))
        else:
            lab.kill_all_at_once(power=True)
        acknowledged = writer.stop()
    if not killed:
        lab.power_on(*(host.name for host in lab.hosts))
    for name in [host.name for host in lab.hosts if host.name != leader][-(len(lab.hosts) // 2 + 1) :]:
        lab.wipe(name)
    return acknowledged, leader


def first_write(lab: Lab, begun: float, ended: threading.Event) -> float:
    """Seconds until a member acknowledges a write; all are asked in turn, fifty a second however many they are."""
    client, hosts = lab.client(timeout=0.5), cycle(lab.hosts)
    while not ended.is_set():
        with suppress(Exception):  # whatever it is that a member answers: it has not taken the write
            client.put("/bench-after", "x", next(hosts).name)
            break
        time.sleep(0.02)
    return time.monotonic() - begun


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


Break = Callable[[Lab], tuple[dict[str, str], str]]
"""Breaks a whole fleet; returns what was acknowledged, and the host that has its data."""


def once(lab: Lab, contender: Callable[[Scene], None], directory: Path, version: str, lose: Break) -> Taken:
    """Break the fleet anew, and have it recovered."""
    lab.reset_etcd(version)
    acknowledged, survivor = lose(lab)
    scene, ended, found = Scene(lab, survivor, directory), threading.Event(), []
    begun, at = time.monotonic(), time.time()
    thread = threading.Thread(target=lambda: found.append(first_write(lab, begun, ended)), daemon=True)
    thread.start()
    try:
        contender(scene)
        whole = time.monotonic() - begun
    finally:
        ended.set()
    thread.join()
    lost = len(lab.client().verify(acknowledged, survivor).missing)
    return Taken(found[0], whole, lost, first_change(scene.state, at), scene.memory)


def measure(
    lab: Lab, names: Sequence[str], rounds: int, version: str, rtt: float, lose: Break, mbit: float = 0.0
) -> dict[str, list[Taken]]:
    """Let them take turns."""
    taken: dict[str, list[Taken]] = {name: [] for name in names}
    with tempfile.TemporaryDirectory(prefix="bench-") as directory, ExitStack() as stack:
        path, proxies = Path(directory), {}
        if rtt or mbit:
            made = stack.enter_context(
                proxied(*((host.address, 22) for host in lab.hosts), delay=rtt / 2000, speed=mbit * 125_000)
            )
            proxies = {host.name: proxy for host, proxy in zip(lab.hosts, made, strict=True)}
        inventory(lab, path, {}, proxies)
        ssh_config(lab, path, proxies)
        for number in range(rounds):
            for name in names:
                taken[name].append(once(lab, CONTENDERS[name], path, version, lose))
                last = taken[name][-1]
                print(f"{number + 1} {name}: writable {last.writable:.1f}, whole {last.whole:.1f}", file=sys.stderr)
    return taken


def table(title: str, taken: Mapping[str, Sequence[Taken]]) -> str:
    """Medians in seconds, with the ranges, and each one's ratio to the first."""
    base = median(each.whole for each in next(iter(taken.values())))
    lines = [f"**{title}**", "", "| | first change | writable | whole (range) | whole, as a ratio | MB | writes lost |"]
    lines.append("|-|-|-|-|-|-|-|")
    for name, every in taken.items():
        whole = [each.whole for each in every]
        writable, middle = median(each.writable for each in every), median(whole)
        begun = [each.first for each in every if each.first is not None]
        first = f"{median(begun):.2f}" if begun else "–"
        spread = f"{middle:.1f} ({min(whole):.1f} to {max(whole):.1f})"
        memory = f"{max(each.memory for each in every) / 1e6:.0f}" if begun else "–"
        lost = sum(each.lost for each in every)
        lines.append(f"| {name} | {first} | {writable:.1f} | {spread} | {middle / base:.2f} | {memory} | {lost} |")
    return "\n".join([*lines, ""])


@contextmanager
def taking_snapshots(count: int) -> Iterator[None]:
    """Give the etcds that the lab makes meanwhile that flag, unless it is 0; RKE gives them none."""
    flags = rke.etcd_flags
    if count:
        rke.etcd_flags = lambda *of, **how: [*flags(*of, **how), f"--snapshot-count={count}"]
    try:
        yield
    finally:
        rke.etcd_flags = flags


def main() -> None:
    """Measure, and print the tables."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3])
    parser.add_argument("--etcd", nargs="+", default=["3.4.23"])
    parser.add_argument("--rtt", type=float, nargs="+", default=[0.0], help="milliseconds")
    parser.add_argument("--mbit", type=float, default=0.0, help="how narrow each connection to a host is")
    parser.add_argument("--data", type=int, default=0, help="megabytes")
    parser.add_argument("--snapshot-count", type=int, default=0, help="entries between two .snap files")
    parser.add_argument("--killed", action="store_true", help="the containers are killed, and the hosts stay up")
    parser.add_argument("--only", nargs="+", choices=list(CONTENDERS), default=list(CONTENDERS))
    parser.add_argument("--json", action="store_true")
    given = parser.parse_args()
    documents = []
    for nodes in given.nodes:
        lab = Lab.up(NAME, nodes=nodes, etcd=given.etcd[0])
        try:
            for version, rtt in product(given.etcd, given.rtt):
                lose = partial(lose_most, data=given.data, killed=given.killed)
                with taking_snapshots(given.snapshot_count):
                    taken = measure(lab, given.only, given.rounds, version, rtt, lose, given.mbit)
                size = f", {given.data} MB" if given.data else ""
                size += ", killed" if given.killed else ""
                size += f", a .snap file every {given.snapshot_count} entries" if given.snapshot_count else ""
                size += f", {given.mbit:g} Mbit/s" if given.mbit else ""
                title = f"{nodes} members, etcd {version}{size}, {rtt:g} ms of round trip, {given.rounds} rounds"
                every = {name: [vars(each) for each in all_of] for name, all_of in taken.items()}
                documents.append({"nodes": nodes, "etcd": version, "rtt": rtt, "data": given.data, "taken": every})
                if not given.json:
                    print(table(title, taken), flush=True)
        finally:
            lab.down()
    if given.json:
        print(json.dumps(documents))


if __name__ == "__main__":
    main()
