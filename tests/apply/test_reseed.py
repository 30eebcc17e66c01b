"""How new data is made on hosts: our scripts run by this machine's sh on real etcd's data; interrupted after every command."""

import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from io import BytesIO
from pathlib import Path

import pytest

from fleetrecover import steps as s
from fleetrecover.apply import seed_source
from fleetrecover.errors import CommandFailed, FleetRecoverError, FormatError
from fleetrecover.etcd.bbolt import DbFacts, read_db_facts
from fleetrecover.etcd.local import inspect_path
from fleetrecover.etcd.log import HardState, Log
from fleetrecover.etcd.seed import Seed
from fleetrecover.etcd.snapshot import file_range_reader
from fleetrecover.facts import Survey
from fleetrecover.model import Command, Host, Result
from fleetrecover.records.journal import Journal
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, probes, seed as seed_commands
from fleetrecover.shell.paths import RunPaths
from tests.etcd import cases
from tests.etcd.reseeding import seeded
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver
from tests.fakes.local import LocalTransport, Quiet
from tests.shell.shells import SHELLS, program

pytestmark = pytest.mark.long

RUN, TOKEN, TERM = "r1", "token", 1_000_000_007


@dataclass
class World:
    """Three hosts, each a directory here: the first has its data moved aside, the second old data, the third nothing."""

    root: Path
    version: str
    shell: list[str]

    def __post_init__(self) -> None:
        # a snapshot that is used, and a log behind it
        self.source = cases.directories(self.version, "single")["n1"]
        self.root.mkdir(exist_ok=True)
        docker = program(self.root / "bin", "docker", "exit 1")
        self.path = f"{docker}:{os.environ['PATH']}"
        for name in ("etcd1", "etcd2", "etcd3"):
            hold = Path(self.paths(name).lock_dir)
            hold.mkdir(parents=True)
            (hold / "token").write_text(TOKEN)
            self.data(name).mkdir(parents=True)
            Path(self.paths(name).root).mkdir()
        kept = Path(self.paths("etcd1").path_of("original"))
        for kind, files in (("wal", self.source.wal), ("snap", self.source.snap)):
            (kept / "member" / kind).mkdir(parents=True)
            for file, content in files.items():
                (kept / "member" / kind / file).write_bytes(content)
        self.log = self.source.log()
        self.db: DbFacts | None = None

    def data(self, name: str) -> Path:
        return self.root / name / "data"

    def paths(self, name: str) -> RunPaths:
        return RunPaths(f"{self.data(name)}.fleetrecover", RUN)

    def seed(self, number: int) -> Seed:
        return Seed.from_log(self.log, self.log.node_id if number == 1 else number, TERM)

    def make(self, number: int) -> s.SeedData:
        name = f"etcd{number}"
        return s.SeedData(
            name,
            self.paths(name),
            str(self.data(name)),
            source="etcd1",
            kept=self.paths("etcd1"),
            seed=self.seed(number),
            end=self.log.last,
            voters=self.log.configuration_at_end.voters,
            need=1 << 20,
        )

    def adopt(self, number: int) -> s.InstallSeed:
        name, seed = f"etcd{number}", self.seed(number)
        return s.InstallSeed(
            name,
            self.paths(name),
            str(self.data(name)),
            member_id=seed.node_id,
            cluster_id=seed.cluster_id,
            term=seed.term,
            index=seed.new_last_index,
        )

    def survey(self) -> Survey:
        """What a look at the runs' directories shows, by the program's own listing."""
        nodes = []
        for number in (1, 2, 3):
            data = str(self.data(f"etcd{number}"))
            script = probes.list_data_dir(data).command.script
            said = subprocess.run(["sh", "-c", script], capture_output=True, check=True).stdout.decode()
            listing = probes.parse_data_listing(data, said)
            nodes.append(surveys.node(number, data=listing.data, run_dirs=listing.run_dirs, db=self.db))
        return surveys.survey(*nodes)

    def do(self, steps: Sequence[s.Step], transport: LocalTransport | None = None) -> list[str]:
        """Do the steps, as a run does; the names of the commands."""
        carrier = transport or LocalTransport(self.shell, self.path)
        journal = Journal(self.root / f"journal-{len(list(self.root.glob('journal-*')))}", RUN)
        driver = recovery_driver(self.survey(), carrier, TOKEN, journal, Quiet(), lambda _: None, carrier.clock)  # type: ignore[arg-type]
        try:
            for step in steps:
                driver.call_step_handler(step)
        finally:
            journal.close()
        return carrier.names

    def all_steps(self) -> list[s.Step]:
        return [self.make(1), self.make(2), self.make(3)]

    def read(self, number: int, part: str = "work") -> Log:
        where = Path(self.paths(f"etcd{number}").path_of(part)) if part else self.data(f"etcd{number}")
        found = inspect_path(where).log
        assert isinstance(found, Log)
        return found

    def assert_made(self, part: str = "work") -> None:
        for number in (1, 2, 3):
            found = self.read(number, part)
            assert found.node_id == self.seed(number).node_id
            assert found.hard_state == HardState(TERM, 0, self.log.last.index)
            assert found.last == self.log.last
            where = Path(self.paths(f"etcd{number}").path_of(part)) if part else self.data(f"etcd{number}")
            assert (where / "member/snap/db").read_bytes() == self.source.snap["db"]
            assert {file.name for file in (where / "member/snap").iterdir()} == {"db", self.log.snap_name}
            for name in self.log.segments:
                assert (where / "member/wal" / name).stat().st_size >= len(self.source.wal[name])


def world(tmp_path: Path, version: str = "3.5.16", shell: list[str] | None = None) -> World:
    return World(tmp_path, version, shell or SHELLS[0])


@pytest.mark.parametrize(
    ("version", "shell"),
    [pytest.param("3.3.25", SHELLS[0], id="3.3.25"), *(pytest.param("3.5.16", shell, id=shell[0]) for shell in SHELLS)],
)
@pytest.mark.sampled(first=0)
def test_a_reseed_installs_the_data_on_every_host_under_its_own_member_id(
    version: str, shell: list[str], tmp_path: Path
) -> None:
    made = world(tmp_path, version, shell)
    original = sorted((path, path.read_bytes()) for path in Path(made.paths("etcd1").path_of("original")).rglob("*.*"))
    made.do(made.all_steps())
    made.assert_made()
    again = made.do(made.all_steps())
    assert not {"seed-begin", "seed-database", "seed-receive"} & set(again), "what is there and right is left"
    made.do([made.adopt(1), made.adopt(2), made.adopt(3)])
    made.assert_made(part="")
    made.do([made.adopt(1), made.adopt(2), made.adopt(3)])
    made.assert_made(part="")
    assert original == sorted((p, p.read_bytes()) for p in Path(made.paths("etcd1").path_of("original")).rglob("*.*"))
    for number in (1, 2, 3):
        assert oct((made.data(f"etcd{number}") / "member").stat().st_mode)[-3:] == "700"


@pytest.fixture(params=[False, True], ids=["little", "streamed"])
def streamed(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Both ways that data takes."""
    if request.param:
        monkeypatch.setattr(seed_source, "LITTLE", 0)
    return bool(request.param)


def test_all_hosts_but_the_survivor_are_sent_identical_data(tmp_path: Path, streamed: bool) -> None:
    made = world(tmp_path)
    carrier = LocalTransport(made.shell, made.path)
    assert made.do(made.all_steps(), carrier).count("seed-send") == (2 if streamed else 1)
    made.assert_made()
    assert set(carrier.given) == {"etcd2", "etcd3"}
    assert carrier.given["etcd2"] == carrier.given["etcd3"], "what differs is made there"


def test_a_response_with_too_few_lines_is_a_format_error() -> None:
    probe = seed_commands.read_and_hash_ranges("/d", [("a", 0, 2)], [("b", 0, 9), ("c", 0, 9)])
    assert probe.parse(Result(probe.command, 0, b"0aff\nx\ny\n", b"")) == (b"\n\xff", "x", "y")
    for said in (b"0aff\nx\n", b"0aff\nx\ny\nz\n", b""):
        with pytest.raises(FormatError, match="lines, expected 3"):
            probe.parse(Result(probe.command, 0, said, b""))


def last_segment(member: Path) -> Path:
    return sorted((member / "wal").iterdir())[-1]


def halved(file: Path, *, zeros: bool) -> None:
    """Cut at its half, or zeros from there on, as a copy that was broken off leaves it."""
    content = file.read_bytes()
    half = len(content.rstrip(b"\0")) // 2
    file.write_bytes(content[:half] + (bytes(len(content) - half) if zeros else b""))


def flip(file: Path, at: int) -> None:
    content = bytearray(file.read_bytes())
    content[at] ^= 1
    file.write_bytes(content)


def snapshot_of(member: Path) -> Path:
    return next((member / "snap").glob("*.snap"))


def emptied(member: Path) -> None:
    """A member without data: by etcd a new voter under its old id."""
    for file in [*(member / "snap").iterdir(), *(member / "wal").iterdir()]:
        file.unlink()


def of_member(member: Path, number: int) -> None:
    """Its log becomes another member's, else whole."""
    log = inspect_path(member.parent).log
    assert isinstance(log, Log)
    parts = [(name, (member / "wal" / name).read_bytes()) for name in log.segments]
    for name, data in seeded(parts, Seed.from_log(log, number, TERM), log):
        (member / "wal" / name).write_bytes(data)


HALF_DONE: dict[str, Callable[[Path], None]] = {
    "log cut in a record": lambda m: halved(last_segment(m), zeros=False),
    "log zero from its half on": lambda m: halved(last_segment(m), zeros=True),
    "one byte of the log flipped": lambda m: flip(last_segment(m), 2000),
    "no log": lambda m: last_segment(m).unlink(),
    "snap half": lambda m: halved(snapshot_of(m), zeros=False),
    "snap missing": lambda m: snapshot_of(m).unlink(),
    "database cut": lambda m: halved(m / "snap/db", zeros=False),
    "database half zeros": lambda m: halved(m / "snap/db", zeros=True),
    "one byte of the database flipped": lambda m: flip(m / "snap/db", 5000),
    "database missing": lambda m: (m / "snap/db").unlink(),
    "empty member": emptied,
    "no member": shutil.rmtree,
    "an id that is no member's": lambda m: of_member(m, 77),
    "another member's id": lambda m: of_member(m, 1),
}
"""What etcd starts with silently, or not at all: found on real etcd with half-done data."""


@pytest.mark.slow
def test_flawed_staged_data_is_rebuilt(tmp_path: Path) -> None:
    """Each flaw on one host, in turn; every one is found before anything is put in place, and mended."""
    made = world(tmp_path)
    made.do(made.all_steps())
    for flaw, spoil in HALF_DONE.items():
        spoil(Path(made.paths("etcd2").path_of("work")) / "member")
        assert made.do([made.make(2)]).count("seed-begin") == 1, flaw
    made.assert_made()


def test_data_staged_for_another_membership_or_term_is_rebuilt_and_never_installed(tmp_path: Path) -> None:
    made = world(tmp_path)
    step = made.make(2)
    earlier = replace(step, seed=replace(step.seed, term=TERM - 1))
    made.do([earlier])
    with pytest.raises(CommandFailed, match="expected member 2, term"):
        made.do([made.adopt(2)])
    assert not (made.data("etcd2") / "member").exists()
    made.do(made.all_steps())
    made.assert_made()


def test_staged_data_is_not_installed_over_existing_data(tmp_path: Path) -> None:
    made = world(tmp_path)
    made.do(made.all_steps())
    (made.data("etcd2") / "member/wal").mkdir(parents=True)
    with pytest.raises(CommandFailed, match="the destination already contains data"):
        made.do([made.adopt(2)])
    assert (made.data("etcd2") / "member/wal").is_dir()


def test_a_reseed_fails_if_the_survivors_wal_changed_since_it_was_chosen(tmp_path: Path) -> None:
    made = world(tmp_path)
    wrong = replace(made.make(2), end=replace(made.log.last, index=made.log.last.index - 1))
    with pytest.raises(CommandFailed, match="its WAL ends at"):
        made.do([wrong])
    assert not Path(made.paths("etcd2").path_of("work")).exists()


def test_a_run_that_lost_its_lock_writes_nothing(tmp_path: Path) -> None:
    made = world(tmp_path)
    (Path(made.paths("etcd2").lock_dir) / "token").write_text("another")
    with pytest.raises(FleetRecoverError):
        made.do([made.make(2)])
    assert not Path(made.paths("etcd2").path_of("partial")).exists()


FEW = [pytest.param(25, marks=pytest.mark.long), pytest.param(1, marks=pytest.mark.slow)]
"""Each how many-th command is broken: a few each time, at night every one."""


@pytest.mark.slow
@pytest.mark.parametrize("stride", FEW)
@pytest.mark.parametrize("before", [True, False], ids=["before", "after"])
@pytest.mark.usefixtures("streamed")
def test_a_reseed_survives_a_lost_connection_at_any_command(before: bool, stride: int, tmp_path: Path) -> None:
    """At whatever command the connection is lost, in this run it is looked at again, and the end is the same."""
    whole = world(tmp_path / "whole")
    steps = [*whole.all_steps(), whole.adopt(1), whole.adopt(2), whole.adopt(3)]
    count = len(whole.do(steps))
    for position in range(6, count + 1, stride):
        made = world(tmp_path / f"{position}")
        cut = LocalTransport(made.shell, made.path, cut_after=position, before=before)
        made.do([*made.all_steps(), made.adopt(1), made.adopt(2), made.adopt(3)], cut)
        made.assert_made(part="")


@pytest.mark.parametrize("stride", FEW)
def test_a_reseed_killed_after_any_command_succeeds_when_repeated(stride: int, tmp_path: Path) -> None:
    """The program is killed after each command of making; a rerun comes to the same end, and no half is ever called whole."""

    class Killed(BaseException):
        pass

    class Mortal(LocalTransport):
        def run(self, host: Host, command: Command, sent: bytes) -> Result:
            result = super().run(host, command, sent)
            if self.count == deadline:
                raise Killed
            return result

    whole = world(tmp_path / "whole")
    count = len(whole.do([whole.make(1), whole.make(2)]))
    for deadline in range(8, count + 1, stride):
        made = world(tmp_path / f"{deadline}")
        with pytest.raises(Killed):
            made.do([made.make(1), made.make(2)], Mortal(made.shell, made.path))
        for number in (1, 2):
            if Path(made.paths(f"etcd{number}").path_of("work")).exists():
                assert made.read(number).hard_state == HardState(TERM, 0, made.log.last.index)
        made.do(made.all_steps())
        made.assert_made()


def test_undo_withdraws_the_installed_data_and_restores_the_original(tmp_path: Path) -> None:
    made = world(tmp_path)
    made.do([*made.all_steps(), made.adopt(1)])
    step = made.adopt(1)
    back = actions.restore_original_data(Containers("true").in_use_guard, step.paths, step.data)
    assert subprocess.run(["sh", "-c", back.command.script], check=False).returncode == 0
    assert (made.data("etcd1") / "member/snap/db").read_bytes() == made.source.snap["db"]
    assert made.read(1, part="").hard_state == made.log.hard_state
    assert made.read(1, part="withdrawn").hard_state.term == TERM


@pytest.mark.slow
@pytest.mark.parametrize(("end", "sent"), [(b"\0", False), (b"\1", True)])
def test_trailing_zeros_of_a_database_are_not_sent(tmp_path: Path, end: bytes, sent: bool) -> None:
    """etcd 3.5 has 16 MB of them. Whatever else stands there is, so that every host has the same bytes."""
    world = World(tmp_path, "3.4.23", ["sh"])
    kept = Path(world.paths("etcd1").path_of("original"))
    content = (kept / "member/snap/db").read_bytes() + bytes(4 << 20) + end
    (kept / "member/snap/db").write_bytes(content)
    world.db = read_db_facts(file_range_reader(BytesIO(content)), source="db", size=len(content))
    carrier = LocalTransport(world.shell, world.path)
    world.do(world.all_steps(), carrier)
    assert (len(carrier.given["etcd2"]) > 4 << 20) == sent
    assert Path(world.paths("etcd2").path_of("work"), "member/snap/db").read_bytes() == content


@dataclass
class Line(LocalTransport):
    """A line of so many bytes a second, by a clock of its own; gzip takes 40 ms for a sample. One host `lacks` it."""

    speed: float = 1e6
    lacks: str = ""
    now: float = 0.0

    def clock(self) -> float:
        return self.now

    def run(self, host: Host, command: Command, sent: bytes) -> Result:
        script = command.script.replace("gzip", "no-such-program") if host.name == self.lacks else command.script
        done = super().run(host, replace(command, script=script), sent)
        self.now += len(done.stdout) / self.speed + 0.04 * ("| gzip" in script)
        return done


@pytest.mark.slow
@pytest.mark.parametrize(
    ("speed", "lacks", "encrypted", "packed"),
    [
        (1e6, "", False, ["etcd2", "etcd3"]),
        (1e8, "", False, []),
        (1e6, "", True, []),
        (1e6, "etcd1", False, []),
        (1e6, "etcd2", False, ["etcd3"]),
    ],
)
def test_data_is_compressed_only_if_that_speeds_up_the_transfer(
    tmp_path: Path, speed: float, lacks: str, encrypted: bool, packed: list[str]
) -> None:
    world = World(tmp_path, "3.4.23", ["sh"])
    database = Path(world.paths("etcd1").path_of("original"), "member/snap/db")
    content = database.read_bytes() + (os.urandom(16 << 20) if encrypted else b"kind:Pod" * (2 << 20))
    database.write_bytes(content)
    line = Line(world.shell, world.path, speed=speed, lacks=lacks)
    world.do(world.all_steps(), line)
    assert [name for name, sent in line.given.items() if sent.startswith(b"\x1f\x8b")] == packed
    assert Path(world.paths("etcd3").path_of("work"), "member/snap/db").read_bytes() == content
