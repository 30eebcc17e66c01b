"""`undelete`: bring keys of the history back into the running cluster: select, plan, pause, write, resume and check.

No key is deleted, and only `--replace` overwrites an object. Repeating the command finishes an interrupted run.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.controllers import LEADER_LEASE, Controllers, find_controllers, paused
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.undelete import KeyWriter, holds_soon, read_back, unbound_claims
from fleetrecover.cluster.deletions import deletions
from fleetrecover.cluster.distributions import lacks_binaries
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.object_lookup import find_object
from fleetrecover.cluster.objects import NAMESPACES, name_of
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.commands.kubernetes import EncryptionKeys, encryption_keys
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.errors import CheckFailed, Refused
from fleetrecover.facts import Survey
from fleetrecover.flows.history import OpenHistory, history_reader
from fleetrecover.flows.session import (
    CHANGED,
    Flow,
    NothingToDo,
    Observation,
    RunHandle,
    carry_out,
    new_run,
    unless_held,
)
from fleetrecover.language import _, counted, joined
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.undelete import (
    UndeletePlan,
    Wanted,
    key_name,
    last_deletion,
    plan_undelete,
    refuse_terminating,
)
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.kubernetes import encryption_key
from fleetrecover.snapshots.transfer import Progress, silent
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.moments import Moment
from fleetrecover.util.signals import scratch

_Selection = list[tuple[Wanted, int]]
"""What comes back, each as of its revision."""


@dataclass(frozen=True)
class UndeleteOptions:
    """The command's arguments. `snapshot` is that of `--from`, and `more` are further namespaces or objects."""

    wanted: Wanted
    at: Moment | None = None
    snapshot: str = ""
    dry_run: bool = False
    more: tuple[Wanted, ...] = ()
    deletion: int = 0
    replace: bool = False

    def command(self, revision: int) -> Rerun:
        """Return the same command. `revision` stands for `--at`, because "20m ago" would mean another moment."""
        words = ["undelete"]
        if self.deletion:
            words += ["--deletion", str(self.deletion)]
        parts = (self.wanted, *self.more)
        for each in parts:
            if each.namespace and any(part.object for part in parts):  # --namespace would say where those are
                words += ["--object", f"namespaces/{each.namespace}"]
            elif each != Wanted():
                words += each.options
        if self.at is not None:
            words += ["--at", str(revision)]
        if self.snapshot:
            words += ["--from", self.snapshot]
        if self.replace:
            words.append("--replace")
        return Rerun(tuple(words))


@dataclass(frozen=True)
class UndeleteReport:
    """A plan and, unless `run` is empty, its result. `moment` and `source` describe the revision and the history.

    `overtaken` counts the keys that someone else wrote first. `replaced` has the last revision of each replaced object.
    `pauses` are the hosts whose controller managers pause, and `unpaused` says why they cannot. `pause_seconds` lasts until
    one of them leads again, and is None if none did.
    """

    plan: UndeletePlan
    moment: str
    source: str
    outcome: str
    run: str = ""
    overtaken: int = 0
    vanished: tuple[bytes, ...] = ()
    unbound: tuple[bytes, ...] = ()
    replaced: Mapping[bytes, int] = field(default_factory=dict)
    pauses: tuple[str, ...] = ()
    unpaused: str = ""
    pause_seconds: float | None = None

    @property
    def created(self) -> int:
        """The number of keys that this run created."""
        return len(self.plan.writes) - self.overtaken - len(self.replaced) if self.run else 0


@dataclass(frozen=True)
class UndeleteEnvironment:
    """The dependencies of `undelete`. `confirm` raises unless the operator agrees."""

    fleet: Fleet
    transport: Transport
    events: Events
    confirm: Callable[[UndeleteReport], None]
    progress: Progress = silent
    sleep: Callable[[float], None] = time.sleep


def undelete(means: UndeleteEnvironment, options: UndeleteOptions) -> UndeleteReport:
    """Bring keys back. Raises InputError, Refused, Held before anything was changed; StoppedPartWay, CheckFailed after."""
    survey = _survey(means)
    if any(lacks_binaries(survey, node) for node in survey.healthy):  # curl cannot stand in for `etcdctl txn`
        provide_binaries(survey, means.transport, means.events, survey.healthy)
        survey = _survey(means)
    member = RunningMember(survey, means.transport, survey.healthy[0])
    namespaces = [each.namespace for each in (options.wanted, *options.more) if each.namespace]
    refuse_terminating(member, [NAMESPACES + name.encode() for name in namespaces])  # before the long work
    with _history(means, survey, options) as history:
        if options.at is not None and options.at.time and history.clock_warning:
            means.events.note(history.clock_warning)
        flow = _Undelete(means, options, survey, history, _select(history, options, member), find_controllers(member))
        return carry_out(flow, means)


def _survey(means: UndeleteEnvironment) -> Survey:
    survey = take_survey(means.fleet, means.transport, logs=False)
    refuse_without_rights(survey.nodes)
    with unless_held(means, survey):
        if not survey.healthy or len({each.cluster_id for each in survey.serving}) > 1 or find_open_run(survey):
            raise Refused(
                _("undelete needs one available cluster without an unfinished run; nothing was changed"),
                hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
            )
    if alarms := sorted({alarm.split()[0] for node in survey.healthy for alarm in node.alarms or ()}):
        raise Refused(
            _("etcd rejects writes under the alarm {alarms}; nothing was changed", alarms=", ".join(alarms)),
            hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
        )
    return survey


@contextmanager
def _history(means: UndeleteEnvironment, survey: Survey, options: UndeleteOptions) -> Iterator[OpenHistory]:
    with history_reader(survey, means.transport, means.events, means.progress) as reader:
        if not options.snapshot:
            yield reader.widest(options.at)
            return
        with scratch() as directory:
            finder = SnapshotFinder(means.fleet, means.transport, means.events, means.progress)
            history = reader.alone(finder.fetch(options.snapshot, directory)[1])
        yield history


def _select(history: OpenHistory, options: UndeleteOptions, member: RunningMember) -> _Selection:
    """Turn the options into keys and revisions. Raises UsageError, or Refused if one of them matches nothing."""
    accident = _keys_of_deletion(history, options.deletion) if options.deletion else None
    selection = []
    for typed in (options.wanted, *options.more):
        wanted = typed
        if typed.object is not None and (key := find_object(history.keys, typed.object)):
            refuse_terminating(member, [key])
            wanted = Wanted(object=name_of(key), keys=frozenset([key]))
        if accident is not None:
            wanted = replace(wanted, keys=accident & (wanted.keys or accident))
        revision = options.deletion or _revision(history, options, wanted)
        if not any(wanted.matches(each.key) for each in history.keys.under(wanted.prefix or b"", revision)):
            raise Refused(
                _(
                    "{name} matches nothing at {moment}; nothing was changed",
                    name=typed.options[1],
                    moment=history.dated(revision),
                ),
                hint=_("`{history}` lists what was deleted", history=Rerun(("history",))),
            )
        selection.append((wanted, revision))
    return selection


def _keys_of_deletion(history: OpenHistory, revision: int) -> frozenset[bytes]:
    for deletion in deletions(history.keys, history.clock):
        if deletion.before == revision and deletion.undelete:
            return deletion.keys
    hint = _("`{history}` lists what was deleted", history=Rerun(("history",)))
    raise history.refusal(_("no deletion is listed at revision {revision}", revision=revision), hint)


def _revision(history: OpenHistory, options: UndeleteOptions, wanted: Wanted) -> int:
    """Return the revision whose keys come back. Raises Refused if it cannot be reached."""
    keys = history.keys
    hint = _("`fleetrecover snapshot list` shows the snapshots; --from takes the objects from one of them")
    if history.unpaired:
        command = Rerun(("undelete", *wanted.options, "--from", list(history.unpaired)[-1]))
        hint = _("`{undelete}` takes the objects from that snapshot alone", undelete=command)
    if options.at is not None:
        return history.revision_at(options.at, hint)
    began = last_deletion(keys, wanted) if wanted.prefix is None else None
    if options.snapshot and (began is None or any(wanted.matches(each.key) for each in keys.under(b""))):
        return keys.last
    if began is None or began <= keys.first:
        problem = _("no deletion of {name} begins in the history", name=wanted.options[1])
        if began is None and wanted.namespace and keys.get(NAMESPACES + wanted.namespace.encode()):
            command = Rerun(("history", *wanted.options))
            hint = _("the namespace exists; `{history}` lists what was deleted in it", history=command)
        elif began is None and wanted.keys:
            hint = _("the object exists; `{history}` lists its versions", history=Rerun(("history", *wanted.options)))
        raise history.refusal(problem, hint)
    return began - 1


@dataclass(frozen=True)
class _Undelete(Flow[UndeletePlan, UndeleteReport]):
    means: UndeleteEnvironment
    options: UndeleteOptions
    survey: Survey
    history: OpenHistory
    selection: _Selection
    controllers: Controllers
    command = "undelete"

    @property
    def moment(self) -> str:
        return joined(", ", map(self.history.dated, sorted({revision for __, revision in self.selection})))

    def report(self, plan: UndeletePlan, outcome: str) -> UndeleteReport:
        report = UndeleteReport(plan, self.moment, self.history.source, outcome, pauses=self.controllers.left_paused)
        if plan.races:
            return replace(report, pauses=self.controllers.hosts or report.pauses, unpaused=self.controllers.obstacle)
        return report

    @cached_property
    def api_keys(self) -> list[frozenset[str]]:
        """The names of each API server's encryption keys, where they can be read."""

        def read(host: Host) -> EncryptionKeys | None:
            probe = encryption_keys(runtime_of(self.means.fleet, host).cli)
            return NodeReader(host, self.means.transport).read(probe)

        found = look_at([node.host for node in self.survey.nodes if node.accessible], read).values()
        known = [each.names for each in found if isinstance(each, EncryptionKeys) and each.names is not None]
        if not known:
            self.means.events.note(_("some objects are encrypted, and no API server's keys could be read to compare"))
        return known

    def missing_key(self, value: bytes) -> str:
        name = encryption_key(value)
        return name if name and any(name not in names for names in self.api_keys) else ""

    def look(self, agreed: Observation[UndeletePlan] | None) -> Observation[UndeletePlan] | NothingToDo[UndeleteReport]:
        survey = self.survey if agreed is None else _survey(self.means)
        if {each.cluster_id for each in survey.serving} != {each.cluster_id for each in self.survey.serving}:
            raise Refused(CHANGED, hint=_("run the same command again"))
        member = RunningMember(survey, self.means.transport, survey.healthy[0])
        (wanted, revision), *more = self.selection
        plan = plan_undelete(
            self.history.keys,
            wanted,
            revision,
            member,
            self.missing_key,
            more=more,
            replace=self.options.replace,
            paused=bool(self.controllers.hosts),
        )
        if self.options.dry_run:
            return NothingToDo(self.report(plan, "dry-run"))
        if not plan.writes and not self.controllers.left_paused:
            # An earlier run may have been interrupted before its check, or have failed it.
            return NothingToDo(self.judged(self.checked(self.report(plan, "nothing"), member, set())))
        return Observation(survey, agreed.run if agreed else new_run(survey), plan)

    def list_losses(self, seen: Observation[UndeletePlan]) -> Losses:
        return replace(seen.plan.objects, target=self.moment)

    def confirm(self, seen: Observation[UndeletePlan]) -> None:
        self.means.confirm(self.report(seen.plan, "planned"))

    def compare(self, agreed: Observation[UndeletePlan], fresh: Observation[UndeletePlan]) -> None:
        # The operator agreed to give up the listed versions, and no later ones.
        same_losses = set(fresh.plan.replaces.values()) <= set(agreed.plan.replaces.values())
        if not same_losses or not set(fresh.plan.writes) <= set(agreed.plan.writes):
            raise Refused(CHANGED, hint=_("run the same command again"))

    def begun(self, seen: Observation[UndeletePlan]) -> Mapping[str, Any]:
        return {"revision": seen.plan.revision, "source": self.history.source, "cautions": list(seen.plan.cautions)}

    def work(self, seen: Observation[UndeletePlan], grip: RunHandle) -> UndeleteReport:
        command = str(self.options.command(seen.plan.revision))
        survey, plan, means = seen.survey, seen.plan, self.means
        report = replace(self.report(plan, "undeleted"), run=seen.run)
        driver = Driver(survey, means.transport, grip.token, grip.journal, means.events, means.sleep)
        writer = KeyWriter(
            driver, RunningMember(survey, means.transport, survey.healthy[0]), seen.run, self.history.keys
        )
        witness = RunningMember(survey, means.transport, survey.healthy[-1])

        begun = time.monotonic()
        with paused(driver, seen.run, report.pauses, command):
            writer.write(plan)
        if report.pauses and self.await_leader(witness):
            report = replace(report, pause_seconds=round(time.monotonic() - begun, 1))
        if report.pauses or report.unpaused:
            means.events.note(_("checking what the controllers do with the objects"))
            means.sleep(limits.CONTROLLERS_SETTLE)

        written = writer.created | writer.replaced.keys()
        report = replace(report, overtaken=len(plan.writes) - len(written), replaced=writer.replaced)
        return self.checked(report, witness, written)

    def await_leader(self, member: RunningMember) -> bool:
        """Wait until a controller manager renews the leader's Lease, which first has to expire. Return whether one did."""
        before = member.values([LEADER_LEASE])
        if not before:  # they run without an election
            return True
        self.means.events.note(_("kube-controller-manager is started; waiting for its leader election"))
        return holds_soon(lambda: member.values([LEADER_LEASE]) != before, self.means.sleep)

    def checked(self, report: UndeleteReport, witness: RunningMember, written: set[bytes]) -> UndeleteReport:
        """Add to the report the objects that are not back after all."""
        plan, keys = report.plan, self.history.keys
        expected = (*plan.writes, *plan.back)
        unbound = unbound_claims(witness, keys, expected, self.means.sleep) if self.controllers.exist else []
        vanished, conflicts = read_back(witness, keys, expected, written)
        plan = replace(plan, conflicts=(*plan.conflicts, *conflicts))
        report = replace(report, plan=plan, vanished=tuple(vanished), unbound=tuple(unbound))
        return replace(report, outcome="check-failed") if _failures(report) else report

    def ended(self, result: UndeleteReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "created": result.created}

    def judged(self, result: UndeleteReport) -> UndeleteReport:
        failures = _failures(result)
        if not failures:
            return result
        # The error takes the place of the result's screen.
        if others := [key_name(each.earlier.key) for each in result.plan.conflicts]:
            failures.append(_("made again or overwritten: {names}", names=", ".join(others)))
        for key, revision in result.replaced.items():
            failures.append(_("the replaced {name} is at revision {revision}", name=key_name(key), revision=revision))
        if result.vanished:
            hint = _("stop any operator or GitOps tool that deletes them, then run the same command again")
        elif result.unbound:
            hint = _("`kubectl get pv` shows whether the old volumes exist, and which claims they have")
        else:
            hint = _("read the log of kube-controller-manager, then run the same command again")
        raise CheckFailed(joined("; ", failures), hint=hint)


def _failures(report: UndeleteReport) -> list[str]:
    failures: list[str] = []
    if report.pauses and report.pause_seconds is None:
        failures.append(_("no controller manager became the leader, so the result is unknown"))
    if report.vanished:
        names = ", ".join(map(key_name, report.vanished))
        keys = counted(len(report.vanished), "key")
        failures.append(_("{keys} disappeared again or changed: {names}", keys=keys, names=names))
    if report.unbound:
        failures.append(_("not bound to the old volume: {names}", names=", ".join(map(key_name, report.unbound))))
    return failures
