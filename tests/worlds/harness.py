"""Run the real flows (recover, restore, undo, clean, verify, diagnose) against mock hosts instead of SSH.

Only the parts that do I/O are replaced: the survey, the hashes, step execution, the lock and the journal.
"""

import re
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any
from unittest import mock

import fleetrecover.apply.driver
import fleetrecover.facts
import fleetrecover.flows.leave_out
import fleetrecover.flows.new_hosts
import fleetrecover.flows.recovery.flow
import fleetrecover.flows.recovery.observe
import fleetrecover.flows.recovery.replan
import fleetrecover.flows.recovery.run
import fleetrecover.flows.recovery.single_step
import fleetrecover.flows.restore.flow
import fleetrecover.flows.restore.observe
import fleetrecover.flows.restore.run
import fleetrecover.flows.rke_sources
import fleetrecover.flows.run_phases
import fleetrecover.flows.salvage
import fleetrecover.flows.session
import fleetrecover.flows.undo.cleanup
import fleetrecover.flows.undo.flow
import fleetrecover.flows.verification
import fleetrecover.report.console
import fleetrecover.snapshots.advice
import fleetrecover.snapshots.fuller
import fleetrecover.snapshots.marks
from fleetrecover.cluster.host_names import with_local_host_names
from fleetrecover.cluster.interrupted import resolve_open_undos
from fleetrecover.cluster.lineage import last_written_term
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import RESEED, Hashes, NodeFacts, Problem, Proof, Survey
from fleetrecover.next_steps import NO_ADVICE, Advice
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.undo.clean import AcceptedLoss
from fleetrecover.records.results import RecoveryReport
from fleetrecover.report.confirmation import print_restore_summary, print_summary
from fleetrecover.report.refusal import end_with_error
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.signals import Terminated
from tests.worlds import restore_effects
from tests.worlds.disks import WRITE, Disk, db_of, log_of
from tests.worlds.removals import Screen, only_named_removals
from tests.worlds.step_effects import Hands
from tests.worlds.world import World


@dataclass(frozen=True)
class Command:
    """What is typed. `whatever`: --accept-loss unknown."""

    verb: str  # diagnose, recover, verify, undo, clean, restore, step
    dead: frozenset[str] = frozenset()
    survivor: str | None = None
    run: str | None = None
    whatever: bool = False
    method: str = "auto"
    task: str = ""  # of a single step
    keep_revision: bool = False

    @property
    def options(self) -> RecoverOptions:
        return RecoverOptions(
            dead=self.dead, survivor=self.survivor, method=self.method, keep_revision=self.keep_revision
        )

    def __str__(self) -> str:
        words = [self.verb, *([self.run] if self.run else []), *(f"--dead {name}" for name in sorted(self.dead))]
        words += ["--accept-loss unknown"] if self.whatever else []
        words += ["--keep-revision"] if self.keep_revision else []
        return " ".join([*words, *([f"--survivor {self.survivor}"] if self.survivor else [])])


@dataclass
class Answer:
    """What came of it: the exit code, what was said, and every hint with the host and the code of the finding it is of."""

    command: Command
    code: int
    message: str = ""
    hints: list[tuple[str, str | None, str]] = field(default_factory=list)  # (text, host, finding code)
    diagnoses: list[Diagnosis] = field(default_factory=list)
    plans: list[Plan] = field(default_factory=list)
    screens: list[Screen] = field(default_factory=list)
    verification: Verification | None = None
    report: RecoveryReport | None = None
    verdict: str = ""
    crash: str = ""
    survey: Survey | None = None
    refusal: FleetRecoverError | None = None
    next_steps: Advice = NO_ADVICE  # as the screen has them
    is_available: bool | None = None  # what the last line of an undo says
    lowered_revision: bool = False  # whether an undo says to restart the clients

    @property
    def choices(self) -> list[Choice]:
        return [each.choice for each in self.diagnoses if each.choice is not None]


class Quiet:
    """Events that nobody looks at, and a journal that is not kept."""

    def __getattr__(self, name: str) -> Callable[..., None]:
        return lambda *_a, **_k: None


QUIET = Quiet()


class NoJournal(Quiet):
    """A journal that is not kept."""

    @classmethod
    def open(cls, *_: object) -> NoJournal:
        return cls()


@contextmanager
def held(*_: object) -> Iterator[Any]:
    """A hold that is always had."""
    yield SimpleNamespace(token="token")


def survey_of(_fleet: object, transport: World, *, logs: bool = True, **_: object) -> Survey:
    survey, hidden = transport.survey(logs), getattr(transport, "hidden", {})
    nodes = tuple(
        NodeFacts(node.host, reachable=False, problem=Problem("failed", hidden[node.name].message))
        if node.name in hidden
        else node
        for node in survey.nodes
    )
    return resolve_open_undos(with_local_host_names(replace(survey, nodes=nodes)))


def as_surveyed(survey: Survey, _transport: World) -> Survey:
    """In a world, a member that answers reads also commits."""
    return survey


def hashes_of(survey: Survey, transport: World, proof: Proof | None = None) -> Hashes | None:
    """What hashkv of each member says at the highest revision of all, once each has applied what is decided."""
    seen = {node.name for node in survey.nodes if node.reachable}
    asked = [host for host in transport.hosts if host.name in seen and _healthy(transport, host.name)]
    if not asked:
        return None
    content = {}
    for host in asked:
        assert host.disk is not None and host.process is not None
        content[host.name] = [e.value for e in host.disk.entries[: host.process.known] if e.kind == WRITE]
    revision = max(len(writes) for writes in content.values())
    behind = tuple(name for name, writes in content.items() if len(writes) < revision)
    found = {}
    for name, writes in content.items():
        skipped = transport.host(name).disk.skipped
        found[name] = (hash(tuple(write for write in writes if write not in skipped)) & 0xFFFFFFFF, -1)
    then = None
    for host in asked:
        if proof is not None and host.disk is not None and host.disk.member == proof.member_id:
            then = (
                hash(
                    frozenset(
                        write
                        for at, write in replace(host.disk, applied=host.process.known).by_revision.items()
                        if at <= proof.revision
                    )
                )
                & 0xFFFFFFFF,
                -1,
            )
    return Hashes(
        revision + 1, {name: None if name in behind else hashed for name, hashed in found.items()}, behind, then
    )


def _healthy(world: World, name: str) -> bool:
    host = world.host(name)
    learner = (
        host.disk is not None and host.process and host.disk.member in host.disk.roster(host.process.known).learners
    )
    return host.process is not None and host.process.serving and not learner


def kept_of(survey: Survey, transport: World, run: str) -> Survey:
    """The survey, with what the data says that the run keeps."""

    def one(node: NodeFacts) -> NodeFacts:
        keep = node.run_dir(run)
        parts = transport.host(node.name).kept[run].parts if keep is not None else {}
        copies = _COPIES[keep is not None and keep.manifest is not None and keep.manifest.method == RESEED :]
        if not {"original", "work"} & parts.keys():
            copies = tuple(part for part in copies if part != "booted")
        found = tuple(
            replace(kept_data(f"/{part}", disk), differs=_differs(transport, disk))
            for part, disk in parts.items()
            if part not in copies
        )
        run_dirs = tuple(replace(keep, kept=found) if keep.run == run else keep for keep in node.run_dirs)
        return replace(node, run_dirs=run_dirs)

    return replace(survey, nodes=tuple(one(node) if node.is_accessible else node for node in survey.nodes))


def _differs(world: World, disk: Disk) -> int | None:
    """The first of its last revisions at which what serves has another write; None where nobody serves."""
    serving = next((host for host in world.hosts if host.reachable and _healthy(world, host.name)), None)
    if serving is None or serving.disk is None or serving.disk.cluster != disk.cluster:
        return None
    theirs = serving.disk.by_revision
    last = list(disk.by_revision.items())[-LAST_READ:]
    return next((revision for revision, write in last if theirs.get(revision, write) != write), None)


LAST_READ = 8
"""So many of the last writes stand in the pages that are read of it."""

_COPIES = ("work", "partial", "booted", "reset", "bumped")
"""Of a reseed the first one counts: it may be the last copy of its survivor's data."""


def kept_data(part: str, disk: Disk) -> Any:
    """As `fleetrecover.facts.KeptData` tells it."""
    if not disk.sound:
        return fleetrecover.facts.KeptData(part, revision=db_of(disk).revision, problem="damaged")
    log = log_of(disk)
    return fleetrecover.facts.KeptData(
        part,
        revision=db_of(disk).revision,
        index=log.last.index,
        commit=log.commit,
        term=last_written_term(log),
        written=max((n for n, entry in enumerate(disk.entries, 1) if entry.kind == WRITE), default=0),
        cluster_id=log.cluster_id,
        member_id=log.node_id,
        voters=log.configuration_at_end.voters,
        terms=log.terms,
    )


def in_order(hosts: Any, work: Callable[[Any], Any], **_: object) -> dict[str, Any]:
    """`fan_out`, one after another."""
    return {host.name: work(host) for host in hosts}


def nothing(*_: object, **__: object) -> dict[str, Any]:
    return {}


class Clock:
    """Ids and moments of runs, the same for the same world."""

    count = 0

    @classmethod
    def new_run(cls, survey: Survey | None = None) -> str:
        known = max((keep.run for node in survey.nodes for keep in node.run_dirs), default="") if survey else ""
        if known > "r20260101T":  # whose clock was ahead
            cls.count = max(cls.count, int(known[10:12]) * 60 + int(known[12:14]))
        cls.count += 1
        return f"r20260101T{cls.count // 60 % 24:02d}{cls.count % 60:02d}00Z-abcd"

    @classmethod
    def now(cls) -> str:
        return f"2026-01-01T{cls.count // 60 % 24:02d}:{cls.count % 60:02d}:00Z"


_IN_OBSERVE: dict[str, Any] = {"take_survey": survey_of, "collect_member_hashes": hashes_of}
_IN_OBSERVE |= {"generate_run_id": Clock.new_run, "utc_now_iso": Clock.now}
_IN_OBSERVE |= {"download_latest_attachments": lambda *_: Attachments()}
_IN_OBSERVE |= {"collect_lost_keys_for_diagnosis": lambda _survey, _transport, diagnosis: diagnosis}
_IN_RECOVER: dict[str, Any] = {"remove_stale_locks": nothing, "collect_survivor_leased_keys": lambda plan, *_: plan}
_IN_RECOVER |= dict.fromkeys(("diagnosis_document", "plan_document", "report_document"), nothing)
_IN_RECOVER |= {"read_backups_for_undelete_advice": lambda *_: []}
_IN_UNDO: dict[str, Any] = {"take_survey": survey_of, "probe_run_backups": kept_of, "stages_document": nothing}
_EXCHANGED: Mapping[Any, Mapping[str, Any]] = {
    fleetrecover.flows.recovery.observe: _IN_OBSERVE,
    fleetrecover.flows.recovery.flow: {
        **_IN_RECOVER,
        "compute_survivor_choice_losses": lambda *_: None,
    },  # a world has no keys
    fleetrecover.flows.recovery.run: {
        "take_survey": survey_of,
        "mark_snapshots_ahead_of_recovery": lambda *_, **__: NO_ADVICE,  # a world has no snapshots
        "compute_survivor_choice_losses": lambda *_: None,
    },
    fleetrecover.flows.run_phases: {"query_missing_schedules": lambda *_: ""},
    fleetrecover.flows.recovery.replan: {"generate_run_id": Clock.new_run},
    fleetrecover.flows.recovery.single_step: {
        "collect_survivor_leased_keys": lambda plan, *_: plan,
        **dict.fromkeys(("diagnosis_document", "plan_document"), nothing),
    },
    fleetrecover.flows.restore.flow: {"stages_document": nothing},
    fleetrecover.flows.restore.observe: {
        "take_survey": survey_of,
        "collect_member_hashes": hashes_of,
        "generate_run_id": Clock.new_run,
        "describe_coming_moves": lambda *_: (),
        "utc_now_iso": Clock.now,
    },
    fleetrecover.flows.restore.observe.RestorePlanner: restore_effects.PLANNER,
    fleetrecover.flows.restore.run: {
        "generate_run_id": Clock.new_run,
        "take_survey": survey_of,
    },
    fleetrecover.flows.restore.run.RestoreRun: dict.fromkeys(
        ("read_trial_boot_proof", "_mark_snapshots_ahead"), lambda *_: None
    ),
    fleetrecover.flows.undo.flow: {
        **_IN_UNDO,
        "compute_undo_losses": lambda *_: None,
        "read_backup_leased_keys": lambda *_: None,
        "release_marks_of_undone_restore": nothing,
        "move_kept_snapshots_back": nothing,
        "read_restore_progress": lambda paths: paths,
        "NodeReader": restore_effects.ProgressReader,
        "probe_hosts": in_order,
    },
    fleetrecover.flows.undo.cleanup: {**_IN_UNDO, "add_lost_keys_to_refusal": lambda *_: nullcontext()},
    fleetrecover.flows.new_hosts: {"read_latest_definitions": lambda *_: Attachments()},  # a world has no snapshots
    fleetrecover.flows.new_hosts.DefinitionFinder: {  # nor files to read
        "_read_from_earlier_run": lambda *_: None,
        "_query_operating_system": lambda *_: "",
    },
    fleetrecover.flows.rke_sources: {"read_rke_states_from_etcd": lambda *_: ()},
    fleetrecover.flows.salvage: {"collect_member_hashes": hashes_of},
    fleetrecover.flows.session: {
        "lock_nodes": held,
        "Driver": Hands,
        "Journal": NoJournal,
        "take_survey": survey_of,
        "probe_which_members_commit": as_surveyed,
    },
    fleetrecover.flows.leave_out: {
        "take_survey": survey_of,
        "probe_inaccessible_hosts": as_surveyed,
        "probe_which_members_commit": as_surveyed,
        "utc_now_iso": Clock.now,
    },
    fleetrecover.snapshots.marks: {"describe_coming_moves": lambda *_: ()},
    fleetrecover.snapshots.fuller: {
        "_find_snapshots_ahead": restore_effects.find_snapshots_ahead,
        "probe_hosts": in_order,
    },
    fleetrecover.flows.verification: {"take_survey": survey_of, "collect_member_hashes": hashes_of},
    fleetrecover.apply.driver: {"fan_out": in_order},
    fleetrecover.snapshots.advice: {"check_snapshots_for_diagnosis": lambda _f, _t, _s, diagnosis, _m=None: diagnosis},
}


@contextmanager
def exchanged() -> Iterator[None]:
    """While this lasts the product acts on worlds."""
    # a name that has moved raises AttributeError here; skipped, it would let the product reach for real hosts
    before = {(module, name): getattr(module, name) for module, table in _EXCHANGED.items() for name in table}
    for module, name in before:
        setattr(module, name, _EXCHANGED[module][name])
    try:
        yield
    finally:
        for (module, name), value in before.items():
            setattr(module, name, value)


@contextmanager
def stopping_at_failures() -> Iterator[None]:
    """While this lasts a run leaves no host out, and stops as that of a saved plan does."""
    run = fleetrecover.flows.recovery.run.RecoveryRun
    with (
        mock.patch.object(run, "_plan_after_failures", return_value=None),
        mock.patch.object(fleetrecover.flows.recovery.run, "await_unhealthy_members"),
    ):
        yield


@contextmanager
def undoing_with_keep_revision() -> Iterator[None]:
    """While this lasts every undo starts the old data as it is."""

    def undo(world: World, command: Command, answer: Answer) -> None:
        _undo(world, replace(command, keep_revision=True), answer)

    with mock.patch.dict(_DOERS, undo=undo):
        yield


# --- commands ---------------------------------------------------------------------------------------------------------


_RECORDERS: list[list[Answer]] = []


@contextmanager
def recorded() -> Iterator[list[Answer]]:
    """Collect the answer to every command that is typed inside the block."""
    _RECORDERS.append([])
    try:
        yield _RECORDERS[-1]
    finally:
        _RECORDERS.pop()


def type_in(world: World, command: Command) -> Answer:
    """Give a command to the product. Only within `exchanged`."""
    answer = Answer(command, 0)
    for answers in _RECORDERS:
        answers.append(answer)
    try:
        with only_named_removals(world, answer.screens):
            _DOERS[command.verb](world, command, answer)
    except FleetRecoverError as error:
        answer.code, answer.message = error.code, error.message
        answer.refusal, answer.next_steps = error, end_with_error(error).advice
        answer.report = error.ending.report
        if error.hint:
            answer.hints.insert(0, (error.hint, None, "error"))
    except KeyboardInterrupt, Terminated:
        answer.code, answer.message = 130, "interrupted"
        answer.hints.insert(0, ("run the same command again to go on where it stopped", None, "error"))
    except Exception as error:
        frame = traceback.extract_tb(error.__traceback__)[-1]
        place = re.sub(r".*/(fleetrecover|tests)/", r"\1/", frame.filename)
        answer.code, answer.message = 1, f"{type(error).__name__}: {error}"
        answer.crash = f"{type(error).__name__} in {place} {frame.name}"
    return answer


def _no_sleep(_seconds: float) -> None:
    """The worlds have no clock: what a wait is for has come, or does not come."""


def build_environment(world: World, answer: Answer) -> Any:
    def confirm(survey: Survey, diagnosis: Any, plan: Any = None) -> None:
        world.offers_undo = plan is not None and plan.undoable
        if isinstance(diagnosis, Diagnosis):
            answer.diagnoses.append(diagnosis)
            answer.plans.append(plan)
            answer.screens.append(lambda out: print_summary(out, survey, diagnosis, plan))

    return fleetrecover.flows.recovery.observe.RecoverEnvironment(
        fleet=world.fleet,
        transport=world,
        events=QUIET,
        confirm=confirm,
        sleep=_no_sleep,
        clock=lambda: 0.0,
        command="recover",
        cache=ReadCache(),
        unasked=False,
        links={},
    )


def _diagnose(world: World, command: Command, answer: Answer) -> None:
    survey, options = fleetrecover.flows.recovery.observe.survey_for_recovery(
        world.fleet, world, command.options, _no_sleep
    )  # type: ignore[arg-type]
    diagnosis = diagnose(survey, options)
    told = fleetrecover.flows.recovery.observe.check_and_conclude(survey, diagnosis, world, options)  # type: ignore[arg-type]
    diagnosis = told.diagnosis
    answer.survey = survey
    answer.diagnoses.append(diagnosis)
    answer.code, answer.message, answer.verdict = diagnosis.verdict.exit_code, diagnosis.why, diagnosis.verdict.value
    _advice(answer, told)


def _advice(answer: Answer, told: Conclusion) -> None:
    answer.hints += [(f.advice, f.node, f.code) for f in told.diagnosis.findings if f.advice]
    answer.next_steps = decide_next_steps(answer.survey, told.diagnosis)
    answer.hints.append((answer.next_steps.text, None, "next"))


def _recover(world: World, command: Command, answer: Answer) -> None:
    report = fleetrecover.flows.recovery.flow.recover(build_environment(world, answer), command.options)
    answer.report, answer.next_steps = report, report.next_steps
    answer.code = getattr(report, "exit_code", 0)
    answer.message, answer.verification = report.outcome, report.verification
    following = getattr(report, "next", "")
    if following:
        answer.hints.append((following, None, "next"))


def _verify(world: World, command: Command, answer: Answer) -> None:
    survey, options = fleetrecover.flows.recovery.observe.survey_for_recovery(
        world.fleet, world, RecoverOptions(), _no_sleep
    )
    told = fleetrecover.flows.recovery.observe.check_and_conclude(survey, diagnose(survey, options), world, options)
    answer.verification, answer.verdict, answer.code = told.verification, told.verdict.value, told.exit_code
    answer.message = told.diagnosis.why
    answer.next_steps = decide_next_steps(survey, told.diagnosis)
    answer.hints.append((answer.next_steps.text, None, "next"))


def _undo(world: World, command: Command, answer: Answer) -> None:
    done = fleetrecover.flows.undo.flow.undo_run(
        build_environment(world, answer),
        command.run or "",
        AcceptedLoss(unknown=command.whatever),
        keep_revision=command.keep_revision,
    )
    answer.message = "; ".join([done.outcome, *getattr(done, "notes", ())])
    answer.is_available, answer.lowered_revision = done.is_available, done.lowered_revision
    answer.next_steps = fleetrecover.flows.undo.flow.advise_on_revision(
        done.run, holds=done.holds, is_lowered=done.lowered_revision
    )


def _restore(world: World, command: Command, answer: Answer) -> None:
    flow, world.offers_undo = fleetrecover.flows.restore.flow, True

    def confirm(survey: Survey, plan: Any) -> None:
        answer.screens.append(lambda out: print_restore_summary(out, survey, plan))

    env = flow.RestoreEnvironment(world.fleet, world, QUIET, confirm, sleep=_no_sleep, clock=lambda: 0.0)
    options = flow.RestoreOptions("nightly", command.dead, replace_living=True)
    answer.message = flow.restore_snapshot(env, options).outcome


def _step(world: World, command: Command, answer: Answer) -> None:
    env = build_environment(world, answer)
    fleetrecover.flows.recovery.single_step.run_task_steps(env, command.options, command.task)


def _clean(world: World, command: Command, answer: Answer) -> None:
    done = fleetrecover.flows.undo.cleanup.delete_run_backups(build_environment(world, answer), command.run or "")
    answer.message = done.outcome


_DOERS: Mapping[str, Callable[[World, Command, Answer], None]] = {
    "diagnose": _diagnose,
    "recover": _recover,
    "verify": _verify,
    "undo": _undo,
    "restore": _restore,
    "step": _step,
    "clean": _clean,
}

__all__ = ["Answer", "Command", "Remedy", "exchanged", "type_in"]
