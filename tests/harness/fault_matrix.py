"""Whatever fails at whatever moment: the same command again finishes, nothing is lost, the originals stay as they were.

    make fault-matrix          or: python -m tests.harness.fault_matrix --cells 60 --seed 7 --etcd 3.4.23 --lab f1
    make fault-matrix ARGS="--restore --cells 10"

Each cell: a fresh cluster of three is written to and loses its quorum (power cut of all, one disk corrupt, one wiped), `recover`
is run, and at one command of one step the controller is killed, or a host loses power, network or dockerd. The host is
mended and the same command is run once more. A client goes on writing all the while. Then every
acknowledged write is looked for on every member, the survivor's kept data is compared with what it was, and nothing of
ours may be left running. Every cell is a line in benchmarks/results/fault-matrix.jsonl; the table is fault-matrix.md there.

With `--shape` etcd runs otherwise on the hosts: see tests/harness/shapes.py.

With `--reseed` it is `recover --method reseed` that is broken, and every host keeps its container.

With `--restore` the same is done to `snapshot restore`: a snapshot is taken before more is written and the quorum lost, and
Kubernetes' containers run beside etcd. Then every key of the snapshot, and every write that was acknowledged while it was
restored, is looked for on every member; no key from after the snapshot may be there; Kubernetes' containers must run.
"""

import argparse
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from fleetrecover.errors import FleetRecoverError
from fleetrecover.lab import EtcdFailed, Lab
from tests.harness.faulty import SURVIVOR, Fault, Point, hash_tree, mend
from tests.harness.shapes import SHAPES
from tests.terminal import with_backquotes

ROOT = Path(__file__).parents[2]
RESULTS = ROOT / "benchmarks" / "results" / "fault-matrix.jsonl"
TABLE = ROOT / "benchmarks" / "results" / "fault-matrix.md"
CORRUPT, WIPED = "etcd2", "etcd3"
HOSTS = (SURVIVOR, CORRUPT, WIPED)
SNAPSHOT, LATER = "snap", "/later/"
ALL = "all"
WANTED = 150
CONTINUED = "has backups of its own"
"""What a run says if the fault has cost it the quorum, and a second run has rebuilt the cluster."""


@dataclass(frozen=True)
class Cell:
    """One cell of the matrix."""

    etcd: str
    point: Point
    kind: str
    moment: str
    target: str
    lasting: bool = False
    elsewhere: bool = False
    delay: float = 0.1
    then: str = "recover"
    job: str = "recover"
    shape: str = "docker"

    @property
    def key(self) -> tuple[str, ...]:
        """What makes it this cell and no other."""
        p = self.point
        at = (self.etcd, p.step, p.node, p.command, str(p.nth))
        return (*at, self.kind, self.moment, self.target, self.then, self.job, self.shape)


@dataclass(frozen=True)
class Finding:
    """What came of a cell. `codes` are the exit codes, the broken run's first."""

    codes: tuple[int, ...]
    converged: bool
    acknowledged: int
    lost: int
    intact: bool
    leftovers: tuple[str, ...]
    seconds: float
    note: str = ""

    @property
    def good(self) -> bool:
        """Whether the promise was kept."""
        faultless = 1 not in self.codes  # a fault of the program itself, whatever came after it
        return self.converged and faultless and not self.lost and self.intact and not self.leftovers


# --- the scene ---------------------------------------------------------------------------------------------------------


def break_cluster(lab: Lab) -> dict[str, str]:
    """Write under load and lose quorum for good; returns what was acknowledged by way of the member that stays."""
    writer = lab.client().writer(prefix="/before/", threads=4, hosts=[SURVIVOR])
    writer.start()
    writer.wait_for(40)
    lab.remove_etcd(WIPED)
    writer.wait_for(120)
    lab.kill_all_at_once(power=True)
    acknowledged = writer.stop()
    damage(lab)
    return acknowledged


def damage(lab: Lab, shape: str = "docker") -> None:
    """While all hosts are off: one disk corrupt, one wiped. Then the power comes back."""
    flip_bits(lab.host(CORRUPT).path(SHAPES[shape].home) / "member/wal")
    clear(lab.host(WIPED).path("/var/lib/etcd"))
    lab.power_on(*HOSTS)


def break_keeping_etcd(lab: Lab, shape: str = "docker") -> dict[str, str]:
    """As `break_cluster`, but every host keeps what runs etcd: one disk corrupt, one wiped, and no etcd starts by itself."""
    it = SHAPES[shape]
    it.ready(lab)
    writer = lab.client().writer(prefix="/before/", threads=4, hosts=[SURVIVOR])
    writer.start()
    writer.wait_for(120)
    for name in HOSTS:  # an emptied member that starts by itself would begin a quorum that has forgotten
        lab.shell(name, it.still)
    # With one host off, every commit needs the survivor. Otherwise the corrupt disk can be ahead, and `recover` refuses.
    lab.power_off(WIPED)
    writer.wait_for(len(writer.acknowledged) + 20)
    lab.kill_all_at_once(power=True)
    acknowledged = writer.stop()
    damage(lab, shape)
    for name in HOSTS:
        it.booted(lab, name)
        lab.shell(name, it.lively)
    return acknowledged


def break_after_snapshot(lab: Lab) -> dict[str, str]:
    """Take a snapshot, write more, lose quorum as `break_cluster` does; returns what is in the snapshot."""
    for name in HOSTS:
        lab.shell(name, "rm -rf /opt/rke/etcd-snapshots/*")
    writer = lab.client().writer(prefix="/before/", threads=4, hosts=[SURVIVOR])
    writer.start()
    writer.wait_for(120)
    acknowledged = writer.stop()
    code, said = run(lab, Fault(lab.name), "snapshot", "save", SNAPSHOT)
    if code != 0:
        raise SystemExit(f"no snapshot could be saved, {code}:\n{said}")
    lab.shell(CORRUPT, "rm /opt/rke/etcd-snapshots/*")  # it gets an upload, and the others unpack their own file
    patiently(lambda: lab.client().fill(LATER, 20, 100))
    lab.remove_etcd(WIPED)
    lab.kill_all_at_once(power=True)
    damage(lab)
    return acknowledged


def restore_serving_cluster(lab: Lab) -> dict[str, str]:
    """Restore a snapshot onto a cluster that serves; returns what that cluster had, and its undo must bring back."""
    for name in HOSTS:
        lab.shell(name, "rm -rf /opt/rke/etcd-snapshots/*")
    acknowledged = patiently(lambda: lab.client().fill("/before/", 120))
    code, said = run(lab, Fault(lab.name), "snapshot", "save", SNAPSHOT)
    acknowledged |= patiently(lambda: lab.client().fill(LATER, 20, 100))
    if code == 0:
        code, said = run(lab, Fault(lab.name), "snapshot", "restore", SNAPSHOT, "--replace-living", "--yes", lab.name)
    if code != 0:
        raise SystemExit(f"the snapshot could not be saved and restored, {code}:\n{said}")
    return acknowledged


def flip_bits(wal: Path) -> None:
    """Damage a value in the middle of a WAL, as a failing disk does: etcd refuses it, for its checksum is wrong.

    In a value, not in a frame's length: that one etcd would take for a torn end, cut the log there, and start.
    """
    segment = sorted(wal.glob("*.wal"))[-1]
    content = segment.read_bytes()
    place = content.index(b"xxxxxxxx", 4000)
    with segment.open("r+b") as file:
        file.seek(place)
        file.write(b"y")


def clear(directory: Path) -> None:
    """Empty a host's data directory while the host is off."""
    import shutil

    for entry in directory.iterdir():
        shutil.rmtree(entry)


class Trickle:
    """A client that keeps writing, twenty times a second, and remembers what was acknowledged."""

    def __init__(self, lab: Lab) -> None:
        self.acknowledged: dict[str, str] = {}
        self.revisions: dict[str, int] = {}
        self._client = lab.client(timeout=2.0)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._work, daemon=True)

    def __enter__(self) -> Trickle:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(timeout=20)

    def _work(self) -> None:
        count = 0
        while not self._stop.wait(0.05):
            key = f"/during/{count:06d}"
            count += 1
            try:
                self.revisions[key] = self._client.put(key, f"value of {key}", SURVIVOR)
            except EtcdFailed:
                self._stop.wait(0.3)
                continue
            self.acknowledged[key] = f"value of {key}"


def run(lab: Lab, fault: Fault, *words: str, limit: float = 400.0) -> tuple[int, str]:
    """Run the program with a fault (or none); exit code and what it said. Each time as from a bastion that knows nothing."""
    with tempfile.TemporaryDirectory() as state:
        spec = Path(state) / "fault.json"
        spec.write_text(fault.dumps())
        argv = [sys.executable, "-m", "tests.harness.faulty", str(spec), "--inventory", str(lab.inventory), *words]
        try:
            done = subprocess.run(
                argv,
                env=os.environ | {"FLEETRECOVER_STATE": state},
                capture_output=True,
                text=True,
                timeout=limit,
                stdin=subprocess.DEVNULL,
                cwd=ROOT,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            return -1, f"did not end in {limit:g} s: {str(error.stderr)[-600:]}"
    return done.returncode, done.stderr[-1500:] + done.stdout[-1500:]


@dataclass(frozen=True)
class Job:
    """What is broken and run again: the command's words, and the scene, which returns what must be there in the end."""

    words: tuple[str, ...]
    scene: Callable[[Lab], dict[str, str]]


JOBS = {
    "recover": Job(("recover", "--method", "reset"), break_cluster),
    "restore": Job(("snapshot", "restore", SNAPSHOT), break_after_snapshot),
    "reseed": Job(("recover", "--method", "reseed"), break_keeping_etcd),
    "raise": Job(("undo", "--last"), restore_serving_cluster),
}


def begin(lab: Lab, job: str, shape: str) -> dict[str, str]:
    """A fresh cluster that has lost its quorum; what must be there in the end."""
    SHAPES[shape].clear(lab)
    lab.reset_etcd()
    return JOBS[job].scene(lab) if shape == "docker" else break_keeping_etcd(lab, shape)


def points(lab: Lab, job: str = "recover", shape: str = "docker") -> list[tuple[Point, float]]:
    """Every command of every step of this plan with the seconds that it takes: one run without a fault, written down."""
    begin(lab, job, shape)
    with tempfile.TemporaryDirectory() as directory:
        trace = Path(directory) / "trace"
        code, said = run(lab, Fault(lab.name, trace=str(trace), shape=shape), *JOBS[job].words, "--yes", lab.name)
        if code != 0:
            raise SystemExit(f"the run without a fault ended with {code}:\n{said}")
        rows = [json.loads(line) for line in trace.read_text().splitlines()]
    return [(Point(r["step"], r["node"], r["command"], r["nth"]), r["seconds"]) for r in rows]


def all_cells(
    etcd: str, found: Iterable[tuple[Point, float]], random_: random.Random, job: str = "recover", shape: str = "docker"
) -> list[Cell]:
    """Every cell of one version, in a random order."""
    cells: list[Cell] = []
    kinds = ("power", "cut", "dockerd") if shape == "docker" else ("power", "cut")
    for point, seconds in found:
        for moment in ("before", "during", "after"):
            delay = round(max(0.02, seconds * random_.uniform(0.2, 0.9)), 3)
            elsewhere = random_.random() < 0.1
            cells.append(Cell(etcd, point, "kill", moment, "controller", elsewhere=elsewhere, delay=delay))
        for kind in kinds:
            for target in (SURVIVOR, point.node if point.node != SURVIVOR else random_.choice((CORRUPT, WIPED))):
                how = "dockerd-crash" if kind == "dockerd" and random_.random() < 0.5 else kind
                moment = random_.choice(("before", "during", "after"))
                delay = round(max(0.02, seconds * random_.uniform(0.2, 0.9)), 3)
                cells.append(Cell(etcd, point, how, moment, target, random_.random() < 0.4, delay=delay))
    cells += blackouts(etcd, found, random_)
    random_.shuffle(cells)
    return [replace(cell, then=job, job=job, shape=shape) for cell in cells]


def blackouts(etcd: str, found: Iterable[tuple[Point, float]], random_: random.Random) -> Iterable[Cell]:
    """The power of all hosts at once, in the middle of each step once; it comes back when the run has given up."""
    of_step: dict[str, list[tuple[Point, float]]] = {}
    for point, seconds in found:
        of_step.setdefault(point.step, []).append((point, seconds))
    for met in of_step.values():
        point, seconds = random_.choice(met)
        delay = round(max(0.02, seconds * random_.uniform(0.2, 0.9)), 3)
        yield Cell(etcd, point, "blackout", random_.choice(("during", "after")), ALL, lasting=True, delay=delay)


def undo_cells(
    etcd: str, found: Iterable[tuple[Point, float]], random_: random.Random, job: str = "recover"
) -> list[Cell]:
    """The controller is killed during or after each command, and then comes `undo`; in a random order."""
    cells = []
    for point, seconds in found:
        delay = round(max(0.02, seconds * random_.uniform(0.2, 0.9)), 3)
        moment = random_.choice(("during", "after"))
        cells.append(Cell(etcd, point, "kill", moment, "controller", delay=delay, then="undo", job=job))
    random_.shuffle(cells)
    return cells


# --- one cell ----------------------------------------------------------------------------------------------------------


def try_cell(lab: Lab, cell: Cell) -> Finding | None:
    """Run one cell to its end; None where the run did not come by its point, so that nothing was broken."""
    begun = time.monotonic()
    job = JOBS[cell.job]
    acknowledged = begin(lab, cell.job, cell.shape)
    with tempfile.TemporaryDirectory() as directory, Trickle(lab) as trickle:
        before, struck = Path(directory) / "hash", Path(directory) / "struck"
        fault = Fault(
            lab.name,
            point=cell.point,
            kind=cell.kind,
            target=cell.target,
            moment=cell.moment,
            delay=cell.delay,
            mend_after=None if cell.lasting or cell.kind == "kill" else 4.0,
            hash_file=str(before),
            struck_file=str(struck),
            shape=cell.shape,
        )
        codes = []
        code, said = first = run(lab, fault, *job.words, "--yes", lab.name)
        was_struck = struck.exists()
        if not was_struck and code == 0:
            return None
        codes.append(code)
        for name in HOSTS:
            mend(lab, name, cell.shape)
        healed = Fault(lab.name, elsewhere=cell.elsewhere, hash_file=str(before), shape=cell.shape)
        if code == 10:
            # The run has left the host out. Its last advice brings that back.
            advised = re.findall(r"`fleetrecover (recover[^`]*)`", with_backquotes(said))
            assert advised, f"{cell.key} ended without advice:\n{said}"
            code, said = run(lab, healed, *advised[-1].split(), "--yes", lab.name)
            codes.append(code)
        elif code != 0:
            # The fault has stopped the first run. One more must finish it.
            code, said = run(lab, healed, *job.words, "--yes", lab.name)
            codes.append(code)
            if cell.job == "restore" and code == 20 and all_finished(lab):
                code = 0  # it was killed right after its very end; another restore of a cluster that serves is refused
        hashed = before.read_text() if before.exists() else ""
    acknowledged |= trickle.acknowledged
    lost = count_lost(lab, acknowledged) if code == 0 else 0
    runs = 2 if CONTINUED in first[1] else 1
    kept = original_of(lab, cell.shape, runs)
    if kept is None and codes[0] == 10 and cell.target == SURVIVOR:  # the advised `recover` has made it join again
        kept = original_of(lab, cell.shape, runs + 1)
    intact = bool(hashed) and kept is not None and hash_tree(kept) == hashed
    left = leftovers(lab, SHAPES[cell.shape].look) if code == 0 else ()
    if codes[-1] == 20:
        # nothing was left to do for a run that would have taken the dead one's hold over; it blocks nobody
        left = tuple(text for text in left if not text.endswith("hold is left"))
    if cell.lasting and cell.kind == "cut":
        # its connection was given up while nothing could be said: a shell that waits ends by itself, after `limits.IDLE_SHELL`
        left = tuple(text for text in left if not IDLE.fullmatch(text.removeprefix(f"{cell.target}: ")))
    if code == 0 and cell.job == "restore" and any(lab.client().count(LATER, name) for name in HOSTS):
        left += ("a key from after the snapshot is there",)
    if code == 0:
        checked, said = run(lab, Fault(lab.name), "verify")
        if codes == [0] and (cell.lasting or cell.point.step == "FinishRun"):
            # who came back after the run had ended has a dead hold, which blocks nobody
            dead = {f"{name}: hold is left" for name in HOSTS if cell.target in (name, ALL)}
            left = tuple(text for text in left if text not in dead)
        left += (f"verify: {checked}: {said[-300:]}",) if checked else ()
    if cell.lasting and cell.kind == "cut":
        lab.flush()
        lab.power_off(cell.target)  # the next cell must not find that shell
        mend(lab, cell.target, cell.shape)
    seconds = round(time.monotonic() - begun, 1)
    finding = Finding(tuple(codes), code == 0, len(acknowledged), lost, intact, left, seconds)
    if finding.good and not was_struck:  # its shortened waits stopped the run before the fault
        return None
    return finding if finding.good else replace(finding, note=f"first: {first[1]}\nlast: {said}")


def try_raise(lab: Lab, cell: Cell) -> Finding | None:
    """Break the undo of a restore, and run it again. The revision must end above the restored one, or a screen must say so."""
    begun = time.monotonic()
    acknowledged = begin(lab, cell.job, cell.shape)
    [restore] = runs_on(lab, SURVIVOR)
    words, seen = ("undo", restore.name, "--keep-revision", "--yes", lab.name), lab.client().revision()
    original = hash_tree(restore / "original/member")
    with tempfile.TemporaryDirectory() as directory, Trickle(lab) as trickle:
        struck = Path(directory) / "struck"
        fault = Fault(
            lab.name,
            point=cell.point,
            kind=cell.kind,
            target=cell.target,
            moment=cell.moment,
            delay=cell.delay,
            mend_after=None if cell.lasting or cell.kind == "kill" else 4.0,
            struck_file=str(struck),
        )
        ran = [run(lab, fault, *words)]
        if not struck.exists():
            return None
        for name in HOSTS:
            mend(lab, name, cell.shape)
        if ran[0][0] != 0:
            ran.append(run(lab, Fault(lab.name, elsewhere=cell.elsewhere), *words))
    # The undo gives up what the restored cluster took, and nothing that was written after it.
    restored = range(seen, seen + 1_000_000)
    acknowledged |= {
        key: value for key, value in trickle.acknowledged.items() if trickle.revisions[key] not in restored
    }
    codes, said = tuple(code for code, _ in ran), " ".join(" ".join(text for _, text in ran).split())
    converged = codes[-1] == 0
    lost = count_lost(lab, acknowledged) if converged else 0
    is_raised = converged and patiently(lab.client().revision) >= restored.stop
    backups = [hash_tree(path / "original/member") for path in runs_on(lab, SURVIVOR) if (path / "original").is_dir()]
    left = () if is_raised or "restart the kubelet on every node" in said else ("the revision fell without a word",)
    checked, problems = run(lab, Fault(lab.name), "verify")
    left += (f"verify: {checked}: {problems[-300:]}",) if checked else ()
    seconds = round(time.monotonic() - begun, 1)
    finding = Finding(codes, converged, len(acknowledged), lost, not is_raised or backups == [original], left, seconds)
    return finding if finding.good else replace(finding, note=said)


def try_undo(lab: Lab, cell: Cell) -> Finding:
    """Kill the controller at a command, then `undo`: containers, names, policies, states and data are as they were."""
    begun = time.monotonic()
    job = JOBS[cell.job]
    lab.reset_etcd()
    acknowledged = job.scene(lab)
    for name in (SURVIVOR, CORRUPT):
        lab.shell(name, "docker kill etcd >/dev/null 2>&1 || docker stop etcd")  # so that nothing changes by itself
    before = {name: picture(lab, name) for name in HOSTS}
    fault = Fault(lab.name, point=cell.point, kind=cell.kind, moment=cell.moment, delay=cell.delay)
    code, said = run(lab, fault, *job.words, "--yes", lab.name)
    codes = [code]
    found = sorted({path.name for host in lab.hosts for path in runs_on(lab, host.name)})
    if not found:
        return Finding(tuple(codes), False, 0, 0, False, (), 0.0, f"no run was begun: {said}")
    code, said = run(lab, Fault(lab.name), "undo", found[0], "--keep-revision", "--yes", lab.name)
    codes.append(code)
    after = {name: picture(lab, name) for name in HOSTS}
    differ = tuple(f"{name}: was {before[name]}, is {after[name]}" for name in HOSTS if before[name] != after[name])
    seconds = round(time.monotonic() - begun, 1)
    finding = Finding(tuple(codes), code == 0, len(acknowledged), 0, not differ, differ, seconds)
    return finding if finding.good else replace(finding, note=said)


_PICTURE = """for c in $(docker ps -a --no-trunc --format '{{.ID}} {{.Names}}' | awk '$2 !~ /^k8s_main_/ { print $1 }' | sort); do
docker inspect -f '{{.Id}} {{.Name}} {{.State.Running}} {{json .HostConfig}} {{json .Config}}' $c; done"""


def picture(lab: Lab, name: str) -> tuple[str, str]:
    """All that undo must bring back on a host: what inspect says of every container, and a hash of the data."""
    member = lab.host(name).path("/var/lib/etcd/member")
    return lab.shell(name, _PICTURE), hash_tree(member) if member.is_dir() else "no data"


def runs_on(lab: Lab, name: str) -> list[Path]:
    """The directories of the runs that have left something on a host."""
    return sorted(lab.host(name).path("/var/lib/etcd.fleetrecover").glob("r*"))


def all_finished(lab: Lab) -> bool:
    """Whether there is one run only, and every host has it marked as finished."""
    found = [path for name in HOSTS for path in runs_on(lab, name)]
    return len({path.name for path in found}) == 1 and all((path / "finished").exists() for path in found)


def original_of(lab: Lab, shape: str, runs: int) -> Path | None:
    """The survivor's first backup; None unless each of the `runs` has made one."""
    found = sorted(lab.host(SURVIVOR).path(f"{SHAPES[shape].home}.fleetrecover").glob("*/original/member"))
    return found[0] if len(found) == runs else None


def patiently[T](work: Callable[[], T]) -> T:
    """What `work` returns, tried again where etcd has no leader for a moment: after a cut, and on a slow machine."""
    for _ in range(4):
        with suppress(EtcdFailed):
            return work()
        time.sleep(2)
    return work()


def count_lost(lab: Lab, acknowledged: dict[str, str]) -> int:
    """How many acknowledged writes are missing or wrong on the worst member."""
    client = lab.client()
    worst = 0
    for name in HOSTS:
        seen = patiently(partial(client.verify, acknowledged, name))
        worst = max(worst, len(seen.missing) + len(seen.wrong))
    return worst


IDLE = re.compile(r"sh|sh -c .*[ ]alarm [0-9]+ [0-9]+", re.DOTALL)
"""A kept shell and its clock, as a shape's `look` shows them."""


def leftovers(lab: Lab, look: str = SHAPES["docker"].look) -> tuple[str, ...]:
    """What of ours is left on the hosts beyond what is kept: containers, holds, processes."""
    found: list[str] = []
    for name in HOSTS:
        said: list[str] = []
        for _ in range(8):
            said = [line for line in lab.shell(name, look).splitlines() if line.strip()]
            if not said:
                break
            time.sleep(1)
        found += [f"{name}: {line}" for line in said]
    return tuple(found)


# --- the whole ---------------------------------------------------------------------------------------------------------


SCENES = 4
"""So often at most a scene is begun that fails by itself."""


def run_cells(
    lab_name: str,
    etcd: str,
    cells: int,
    seed: int,
    results: Path | None,
    *,
    only: str = "",
    undo: bool = False,
    job: str = "recover",
    shape: str = "docker",
) -> list[Finding]:
    """Make a lab, run a random choice of cells on it, write each down as it ends."""
    random_ = random.Random(f"{seed} {etcd}")
    Lab.clear(lab_name)
    lab = Lab.up(lab_name, nodes=3, etcd=etcd, kubernetes=job in ("restore", "raise"), runtime=SHAPES[shape].runtime)
    found: list[Finding] = []
    try:
        met = points(lab, job, shape)
        chosen = undo_cells(etcd, met, random_, job) if undo else all_cells(etcd, met, random_, job, shape)
        if only:
            chosen = [cell for cell in chosen if any(word in " ".join(cell.key) for word in only.split(","))]
        done = {key for key, row in read_results(results).items() if row["good"]} if results else set()
        for cell in (cell for cell in chosen if cell.key not in done):
            if len(found) == cells:
                break
            finding: Finding | None = None
            # the scene itself may fail (on a busy machine leaders change while it is written): again, from the start
            for _ in range(SCENES):
                try:
                    finding = {"undo": try_undo, "raise": try_raise}.get(cell.then, try_cell)(lab, cell)
                    break
                except (FleetRecoverError, EtcdFailed) as error:
                    print(f"     the lab failed, and the cell starts again: {error}", flush=True)
                    finding = Finding((), False, 0, 0, False, (), 0.0, f"{type(error).__name__}: {error}")
            if finding is None:
                print(f"void {cell.key}: the run did not come by there", flush=True)
                continue
            found.append(finding)
            tell(len(found), cells, cell, finding)
            if results is not None:
                results.parent.mkdir(exist_ok=True)
                write_result(results, cell, finding)
    finally:
        lab.down()
    return found


def tell(number: int, total: int, cell: Cell, finding: Finding) -> None:
    """One line on the terminal."""
    word = "ok  " if finding.good else "FAIL"
    where = f"{cell.point.step}({cell.point.node}) {cell.point.command}"
    then = f"{cell.shape}, {cell.job}, " + ("then undo: " if cell.then == "undo" else "")
    how = f"{then}{cell.kind} of {cell.target} {cell.moment}{', lasting' if cell.lasting else ''}"
    rest = f"codes {list(finding.codes)}, {finding.acknowledged} writes, {finding.lost} lost, {finding.seconds:.0f} s"
    print(f"{word} {number}/{total} {cell.etcd} {where}: {how}: {rest}", flush=True)
    if not finding.good:
        print(f"     intact {finding.intact}; left: {finding.leftovers}; {finding.note}", flush=True)


_write_lock = threading.Lock()


def write_result(path: Path, cell: Cell, finding: Finding) -> None:
    """Append one line."""
    path.parent.mkdir(parents=True, exist_ok=True)
    told = replace(finding, note=finding.note[-800:])
    row = asdict(cell) | {"finding": asdict(told), "good": finding.good, "commit": commit()}
    with _write_lock, path.open("a") as sink:
        sink.write(json.dumps(row) + "\n")


@cache
def commit() -> str:
    """The commit that is tried, short; with "-dirty" where something was edited since, and "" outside of a repository."""
    argv = ["git", "describe", "--always", "--dirty", "--abbrev=7", "--exclude=*"]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()


def read_results(path: Path) -> dict[tuple[str, ...], dict[str, Any]]:
    """The last result of each cell."""
    found: dict[tuple[str, ...], dict[str, Any]] = {}
    if path.exists():
        for line in path.read_text().splitlines():
            row = json.loads(line)
            p = row["point"]
            key = (row["etcd"], p["step"], p["node"], p["command"], str(p["nth"]))
            of = (row.get("then", "recover"), row.get("job", "recover"), row.get("shape", "docker"))
            found[(*key, row["kind"], row["moment"], row["target"], *of)] = row
    return found


def table(rows: Sequence[dict[str, Any]]) -> str:
    """benchmarks/results/fault-matrix.md."""
    bad = [row for row in rows if not row["good"]]
    shaped = {shape: [row for row in rows if row.get("shape", "docker") == shape] for shape in SHAPES}
    of_job = {job: [row for row in shaped["docker"] if row.get("job", "recover") == job] for job in JOBS}
    found, restored, reseeded, raised = ([row for row in of_job[job] if row.get("then", job) != "undo"] for job in JOBS)
    undone, taken_back, unseeded, _ = ([row for row in of_job[job] if row.get("then", job) == "undo"] for job in JOBS)
    lines = [
        "# The fault matrix",
        "",
        "Made by `make fault-matrix`: at one command of one step of `recover` something fails; it",
        "is mended, and the same command is run again, as from a bastion that knows only the inventory. A client writes all",
        "the while.",
        "*Converged*: `recover` ended with 0 within three reruns, and `verify` and a look for leftovers agree. *Lost*:",
        "acknowledged writes that any member does not have. *Intact*: the survivor's kept data equals, byte by byte, what it was",
        "right before it was moved. Lines of the runs: benchmarks/results/fault-matrix.jsonl; a cell that was run again counts",
        "with its last run.",
        "",
        _summary(found),
        "",
    ]
    if len(found) < WANTED:
        lines += [f"{WANTED} cells are wanted; the same command goes on with those that have not been run.", ""]
    for title, of in BROKEN:
        lines += [f"## {title}", "", *_rows(found, of), ""]
    if undone:
        lines += ["## The controller killed, then `undo`", "", UNDONE, "", *_rows(undone, _step_word), ""]
    if restored:
        lines += ["## `snapshot restore`", "", *RESTORED, "", _summary(restored), ""]
        for title, of in BROKEN:
            lines += [f"### {title}", "", *_rows(restored, of), ""]
    if taken_back:
        lines += ["### `snapshot restore` killed, then `undo`", "", UNDONE, "", *_rows(taken_back, _step_word), ""]
    if reseeded:
        lines += ["## `recover --method reseed`", "", *RESEEDED, "", _summary(reseeded), ""]
        for title, of in BROKEN:
            lines += [f"### {title}", "", *_rows(reseeded, of), ""]
    if unseeded:
        lines += ["### `recover --method reseed` killed, then `undo`", "", UNDONE, "", *_rows(unseeded, _step_word), ""]
    if raised:
        lines += [
            "## `undo` of a restore, which raises the revision",
            "",
            _summary(raised),
            "",
            *_rows(raised, _step_word),
            "",
        ]
    for shape in [shape for shape, of in shaped.items() if of and shape != "docker"]:
        lines += [f"## `--shape {shape}`", "", *SHAPED, "", _summary(shaped[shape]), ""]
        lines += [*_rows(shaped[shape], lambda row: f"{_fault_word(row)}, {row['etcd']}, {row.get('job')}"), ""]
    if bad:
        lines += ["## Not good", ""]
        lines += [f"- {row['etcd']} {row['point']}: {row['kind']} of {row['target']} {row['moment']}" for row in bad]
        lines.append("")
    return "\n".join(lines)


UNDONE = "*Intact*: inspect of every container and the data of every host are as before the run, byte by byte."
RESEEDED = (
    "The same with `make fault-matrix ARGS=--reseed`: one node has its data, one a corrupt log, one is wiped; all have their",
    "containers.",
)
SHAPED = (
    "One node has its data, one a corrupt log, one is wiped; what runs etcd there is in tests/harness/shapes.py.",
)
RESTORED = (
    "The same with `make fault-matrix ARGS=--restore`: one node has its data, one a corrupt log, one is wiped and has lost its",
    "container; Kubernetes' containers run beside etcd. *Lost*: keys of the snapshot, and writes that were acknowledged since it",
    "was restored, that any member does not have. *Converged* wants, too, that no key from after the snapshot is there, and that",
    "Kubernetes' containers run again.",
)


def _summary(rows: Sequence[dict[str, Any]]) -> str:
    return (
        f"**{len(rows)} cells, {sum(map(_converged, rows))} converged,"
        f" {sum(r['finding']['lost'] for r in rows)} of {sum(r['finding']['acknowledged'] for r in rows):,} acknowledged writes"
        f" lost, {sum(r['finding']['intact'] for r in rows)} originals intact.**"
    )


def _converged(row: dict[str, Any]) -> bool:
    finding = row["finding"]
    return bool(finding["converged"] and not finding["leftovers"])


def _rows(rows: Sequence[dict[str, Any]], of: Callable[[dict[str, Any]], str]) -> list[str]:
    lines = ["| | cells | converged | writes lost | originals intact | reruns, most |", "|---|---|---|---|---|---|"]
    groups: dict[str, list[dict[str, Any]]] = {}
    for row in rows:
        groups.setdefault(of(row), []).append(row)
    for name in sorted(groups):
        found = [row["finding"] for row in groups[name]]
        whole = sum(map(_converged, groups[name]))
        most = max(len(f["codes"]) - 1 for f in found)
        lost, intact = sum(f["lost"] for f in found), sum(f["intact"] for f in found)
        lines.append(f"| {name} | {len(found)} | {whole} | {lost} | {intact} | {most} |")
    return lines


RESTORE_NODES = {SURVIVOR: "the node with its data", CORRUPT: "the node with a corrupt log", WIPED: "the wiped node"}


def _node_word(row: dict[str, Any], name: str) -> str:
    if row.get("job", "recover") == "restore":
        return RESTORE_NODES[name]
    return "the survivor" if name == SURVIVOR else "another" if row.get("job") == "reseed" else "a joiner"


def _fault_word(row: dict[str, Any]) -> str:
    where = "" if row["target"] in ("controller", ALL) else f" on {_node_word(row, row['target'])}"
    what = {
        "kill": "controller killed (SIGKILL)",
        "power": "power cut",
        "blackout": "power cut of all hosts at once",
        "cut": "network cut",
        "dockerd": "dockerd stopped and started",
        "dockerd-crash": "dockerd killed and started",
    }[row["kind"]]
    if row["kind"] == "kill":
        return f"{what}, {row['moment']} the command"
    return f"{what}{where}{', until the run had ended' if row['lasting'] else ''}"


def _step_word(row: dict[str, Any]) -> str:
    return f"{row['point']['step']} on {_node_word(row, row['point']['node'])}"


def _code_word(codes: Sequence[int]) -> str:
    first = codes[0] if codes else None
    return {-9: "it was killed", 0: "it finished by itself, exit code 0"}.get(first or 0, f"exit code {first}")


BROKEN: Sequence[tuple[str, Callable[[dict[str, Any]], str]]] = (
    ("By etcd version", lambda row: str(row["etcd"])),
    ("By fault", _fault_word),
    ("By step", _step_word),
    ("By what the first, broken run said", lambda row: _code_word(row["finding"]["codes"])),
    ("By commit", lambda row: str(row["commit"])),
)


def main() -> None:
    """Run it from the command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cells", type=int, default=60, help="how many of each version")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    parser.add_argument("--etcd", action="append", help="repeatable; 3.4.23, 3.5.30 and 3.3.25 if not said")
    parser.add_argument("--lab", default="faults", help="the beginning of the labs' names")
    parser.add_argument("--jobs", type=int, default=1, help="how many labs at once")
    parser.add_argument("--undo", action="store_true", help="kill at every command, then `undo` instead of `recover`")
    parser.add_argument("--restore", action="store_true", help="break `snapshot restore` instead of `recover`")
    parser.add_argument("--reseed", action="store_true", help="break `recover --method reseed` instead of `recover`")
    parser.add_argument("--raising", action="store_true", help="break the `undo` of a restore onto a serving cluster")
    parser.add_argument("--shape", choices=list(SHAPES), default="docker", help="what runs etcd on the hosts")
    parser.add_argument("--only", default="", help="only cells whose words contain this, or one of these: A,B")
    parser.add_argument("--results", type=Path, default=RESULTS)
    parser.add_argument("--table", action="store_true", help="only write the table anew")
    chosen = parser.parse_args()
    if chosen.shape != "docker" and (chosen.undo or chosen.restore or chosen.raising):
        parser.error("--shape is for recover, with or without --reseed")
    if not chosen.table:
        versions = chosen.etcd or ["3.4.23", "3.5.30", "3.3.25"]
        options = {"restore": chosen.restore, "reseed": chosen.reseed, "raise": chosen.raising}
        job = next((name for name, is_given in options.items() if is_given), "recover")
        print(f"seed {chosen.seed}", flush=True)
        with ThreadPoolExecutor(max_workers=chosen.jobs) as pool:
            work = [
                pool.submit(
                    run_cells,
                    f"{chosen.lab}{n}",
                    version,
                    chosen.cells,
                    chosen.seed,
                    chosen.results,
                    only=chosen.only,
                    undo=chosen.undo,
                    job=job,
                    shape=chosen.shape,
                )
                for n, version in enumerate(versions)
            ]
            found = [finding for future in work for finding in future.result()]
        print(Counter("good" if finding.good else "bad" for finding in found))
    rows = [row for _, row in sorted(read_results(chosen.results).items())]
    TABLE.write_text(table(rows))
    print(f"{len(rows)} cells in {TABLE}")


if __name__ == "__main__":
    main()
