"""The time and the bytes of each command that reads a snapshot, on three hosts that have RKE's snapshots.

    python -m benchmarks.restore [--only lost serving …] [--data 130] [--rtt 40] [--mbit 20] [--rounds 3] [--etcd 3.4.23]
                                 [--snapshots 6] [--store DIRECTORY] [--against PROGRAM]

| | |
|-|-|
| lost | all data is lost: a restore by name, beside a script that runs `etcdctl snapshot restore` (restore.sh) |
| latest | the same with `latest`, after a `diagnose` |
| serving | a restore onto a cluster that takes writes, and its `undo` |
| damaged | `recover`, when all three databases have lost their meta pages |
| healthy | `diagnose`, `check`, `undelete` of 50 keys, and `snapshot list`, `save` and `prune` |
| listed | `snapshot list`, `check` and `snapshot list` again, with one state directory |

Needs root, the lab and `unzip`. The link, the data and the client are those of recovery.py. With `--against`, that other
`fleetrecover` takes turns with this one. Every round is printed. The ratio is that of the first write, to the script's.
"""

import argparse
import os
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from pathlib import Path

from benchmarks.dataset import MEMBER, QUOTA, Dataset, etcd_flags
from benchmarks.recovery import ROOT, Scene, Taken, kill_all, linked, once, start_with
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.lab import Lab, host as lab_host
from tests.e2e.rolling_snapshots import DIRECTORY, KEPT

SCRIPT = "the script"


@dataclass
class Bench:
    """A lab behind a link, and what was measured on it. `programs` has each contender's command."""

    lab: Lab
    data: Dataset
    rtt: float
    mbit: float
    programs: dict[str, Sequence[str]]
    taken: dict[str, list[Taken]] = field(default_factory=dict)

    @property
    def hosts(self) -> list[str]:
        return [host.name for host in self.lab.hosts]

    @property
    def snapshot(self) -> str:
        """The name of the latest snapshot."""
        return max(path.stem for path in self.lab.hosts[0].path(DIRECTORY).glob("*_etcd.zip"))

    def measure(self, title: str, work: Callable[[Scene], None]) -> None:
        os.sync()
        with linked(self.lab, self.rtt, self.mbit) as (path, moved):
            last = replace(once(self.lab, work, path, ({}, self.hosts[0])), moved=moved())
        self.taken.setdefault(title, []).append(last)
        print(f"{title}: {last}", file=sys.stderr)

    def run(self, program: str, title: str, *words: str, code: int = 0, **environment: str) -> None:
        """Measure one command of fleetrecover, which must exit with `code`."""

        def work(scene: Scene) -> None:
            scene.expected_code = code
            inventory = str(scene.directory / "hosts.toml")
            scene.run(*self.programs[program], "--inventory", inventory, *words, PYTHONPATH="", **environment)

        self.measure(f"{title}, {program}", work)


def share_image(lab: Lab) -> None:
    """Give every host the first one's etcd image, as a registry would. The lab's imports each have an id of their own."""
    first, *others = (host.name for host in lab.hosts)
    reference = lab.shell(first, "docker inspect -f '{{.Config.Image}}' etcd").strip()
    saved = lab.exec(first, ["docker", "save", reference]).stdout
    for name in others:
        lab.exec(name, ["docker", "load"], input=saved).check_returncode()


def script(bench: Bench) -> None:
    def work(scene: Scene) -> None:
        config = str(scene.directory / "ssh_config")
        scene.run("bash", str(ROOT / "benchmarks/restore.sh"), config, bench.snapshot, *bench.hosts)

    bench.data.put_back(bench.lab, bench.lab.version, [])
    bench.measure(SCRIPT, work)


def lost(bench: Bench, program: str) -> None:
    bench.data.put_back(bench.lab, bench.lab.version, [])
    bench.run(program, "restore NAME", "snapshot", "restore", bench.snapshot, "--yes", bench.lab.name)


def latest(bench: Bench, program: str) -> None:
    bench.data.put_back(bench.lab, bench.lab.version, [])
    bench.run(program, "diagnose without data", "diagnose", code=Verdict.QUORUM_LOST.exit_code)
    bench.run(program, "restore latest", "snapshot", "restore", "latest", "--yes", bench.lab.name)


def serving(bench: Bench, program: str) -> None:
    confirmed = ("--yes", bench.lab.name)
    start_with(bench.lab, bench.lab.version, data=bench.data)
    bench.run(program, "serving: restore", "snapshot", "restore", bench.snapshot, "--replace-living", *confirmed)
    bench.run(program, "serving: undo", "undo", "--last", "--accept-loss", "100000", *confirmed)


def damaged(bench: Bench, program: str) -> None:
    bench.data.put_back(bench.lab, bench.lab.version, bench.hosts)
    for host in bench.lab.hosts:
        with host.path(f"{MEMBER}/snap/db").open("r+b") as database:
            database.write(bytes(8192))
    bench.run(program, "recover damaged", "recover", "--yes", bench.lab.name)


def healthy(bench: Bench, program: str) -> None:
    confirmed = ("--yes", bench.lab.name)
    start_with(bench.lab, bench.lab.version, data=bench.data)
    for command in ("diagnose", "check", "snapshot list"):
        bench.run(program, command, *command.split())
    client = bench.lab.client()
    client.fill("/deleted/", 50)
    before = str(client.revision())
    client.delete("/deleted/")
    bench.run(program, "undelete", "undelete", "--prefix", "/deleted/", "--at", before, *confirmed)
    bench.run(program, "snapshot save", "snapshot", "save")
    bench.run(program, "snapshot prune", "snapshot", "prune", "--keep", "4", *confirmed)


def listed(bench: Bench, program: str) -> None:
    start_with(bench.lab, bench.lab.version, data=bench.data)
    commands = {"first list": "snapshot list", "check after it": "check", "second list": "snapshot list"}
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as state:
        for title, command in commands.items():
            bench.run(program, title, *command.split(), code=0, FLEETRECOVER_STATE=state)


CASES = {case.__name__: case for case in (lost, latest, serving, damaged, healthy, listed)}


def table(taken: dict[str, list[Taken]]) -> str:
    """Return each round's seconds, and the most bytes and memory of any round."""
    lines = ["| command | first write | ratio | longest stall | whole | link, MB | memory, MB |", "|-|-|-|-|-|-|-|"]
    for title, rounds in taken.items():
        peer = taken.get(SCRIPT, []) if title.startswith("restore") else []
        columns = (
            [each.writable for each in rounds],
            [own.writable / other.writable for own, other in zip(rounds, peer, strict=False)],
            [each.stall for each in rounds],
            [each.whole for each in rounds],
            [max(each.moved for each in rounds) / 1e6],
            [max(each.memory for each in rounds) / 1e6],
        )
        cells = [", ".join(f"{figure:.1f}" for figure in column) for column in columns]
        lines.append(f"| {title} | {' | '.join(cells)} |")
    return "\n".join(lines)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=list(CASES), default=["lost", "serving"])
    parser.add_argument("--against", metavar="PROGRAM")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--etcd", default="3.4.23")
    parser.add_argument("--data", type=int, default=130, help="megabytes")
    parser.add_argument("--snapshots", type=int, default=KEPT, help="on each host")
    parser.add_argument("--rtt", type=float, default=0.0, help="milliseconds")
    parser.add_argument("--mbit", type=float, default=0.0, help="the speed of the link to the hosts")
    parser.add_argument("--store", type=Path, help="where the data is kept between runs")
    given = parser.parse_args()
    programs: dict[str, Sequence[str]] = {"this": [sys.executable, "-m", "fleetrecover"]}
    if given.against:
        programs["other"] = [given.against]
    lab_host.DISK_BYTES = max(lab_host.DISK_BYTES, 10_000_000 * given.data)
    lab = Lab.up("bench" if given.store else f"bench{os.getpid()}", etcd=given.etcd)
    try:
        share_image(lab)
        with tempfile.TemporaryDirectory(prefix="bench-", dir="/var/tmp") as store, etcd_flags(QUOTA):
            data = Dataset(given.data, given.store or Path(store), kill_all, snapshots=given.snapshots)
            bench = Bench(lab, data, given.rtt, given.mbit, programs)
            for _ in range(given.rounds):
                if {"lost", "latest"} & set(given.only):
                    script(bench)
                for case, program in product(given.only, programs):
                    CASES[case](bench, program)
    finally:
        lab.down()
    print(table(bench.taken))


if __name__ == "__main__":
    main()
