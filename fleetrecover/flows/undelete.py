"""`undelete`: bring keys of the history back into the running cluster: select, plan, pause, write, resume and check.

No key is deleted, and only `--replace` overwrites an object. Repeating the command finishes an interrupted run.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.controllers import LEADER_LEASE, Controllers, find_controllers, paused
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.undelete import KeyWriter, holds_soon, read_back, unbound_claims
from fleetrecover.cluster.distributions import lacks_binaries
from fleetrecover.cluster.losses import REGISTRY, Losses
from fleetrecover.cluster.objects import NAMESPACES, is_encrypted
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.commands.kubernetes import EncryptionKeys, encryption_keys
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.errors import CheckFailed, Refused
from fleetrecover.facts import Survey
from fleetrecover.flows._earlier_snapshots import advice_for_objects, advising_snapshots, open_snapshot
from fleetrecover.flows._late_changes import with_late_changes
from fleetrecover.flows._lost_writes import open_backup
from fleetrecover.flows._undelete_advice import with_note_on_created, with_replace_commands
from fleetrecover.flows.history import HistoryReader, OpenHistory, history_reader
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
from fleetrecover.flows.undelete_selection import Selection, UndeleteOptions, select, with_keys_left, with_rest_of_rows
from fleetrecover.language import _, counted, formatted, joined
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.undelete import UndeletePlan, key_name, plan_undelete, refuse_terminating
from fleetrecover.planning.undelete_rules import Obstacle
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.kubernetes import encryption_key
from fleetrecover.snapshots.transfer import Progress, silent
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader

_DELETED_SINCE = Obstacle("deleted-since", _("they were deleted while this command ran. Run it again"))
_PUT_BACK = _(
    "Kubernetes deleted the earlier version, so the live one was put back. The earlier one may refer to an owner or a "
    "ServiceAccount that is gone"
)


@dataclass(frozen=True)
class UndeleteReport:
    """A plan and, unless `run` is empty, its result. `moment` and `source` describe the revision and the history.

    `overtaken` counts the keys that someone else wrote first. `replaced` has the last revision of each replaced object.
    `pauses` are the hosts whose controller managers pause, and `unpaused` says why they cannot. `pause_seconds` lasts until
    one of them leads again, and is None if none did. `pause_steps` say how to pause them manually.
    `unjudged` says that no controller manager ran to see an encrypted replacement.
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
    pause_steps: tuple[str, ...] = field(default=(), kw_only=True)
    unjudged: bool = field(default=False, kw_only=True)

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
    with history_reader(survey, means.transport, means.events, means.progress) as reader:
        history = _open_history(reader, options)
        if options.at is not None and options.at.time and history.clock_warning:
            means.events.note(history.clock_warning)
        with advising_snapshots(reader, history, options):
            selection = select(history, options, member)
        moment = max(revision for __, revision in selection.parts)
        controllers = find_controllers(member, history=history.keys, moment=moment)
        report = carry_out(_Undelete(means, options, survey, history, selection, controllers), means)
        if advice := advice_for_objects(reader, history, options):
            caution = _("the history has no earlier version, but a snapshot has another. {advice}", advice=advice)
            report = replace(report, plan=replace(report.plan, cautions=(*report.plan.cautions, caution)))
        return report


def _survey(env: UndeleteEnvironment) -> Survey:
    survey = take_survey(env.fleet, env.transport, logs=False)
    refuse_without_rights(survey.nodes)
    with unless_held(env, survey):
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


def _open_history(reader: HistoryReader, options: UndeleteOptions) -> OpenHistory:
    if options.snapshot:
        return open_backup(reader, options.snapshot) or open_snapshot(reader, options.snapshot)
    prefix, registry = options.wanted.prefix, REGISTRY.encode()
    if prefix is not None and not prefix.startswith(registry) and not registry.startswith(prefix):
        return reader.widest(options.at)
    return reader.complete(options.at)  # an object's dependency can have been deleted before the last compaction


@dataclass(frozen=True)
class _Undelete(Flow[UndeletePlan, UndeleteReport]):
    means: UndeleteEnvironment
    options: UndeleteOptions
    survey: Survey
    history: OpenHistory
    selection: Selection
    controllers: Controllers
    command = "undelete"

    @property
    def moment(self) -> str:
        return joined(", ", map(self.history.dated, sorted({revision for __, revision in self.selection.parts})))

    def report(self, plan: UndeletePlan, outcome: str) -> UndeleteReport:
        report = UndeleteReport(plan, self.moment, self.history.source, outcome, pauses=self.controllers.left_paused)
        if plan.races:
            report = replace(report, pauses=self.controllers.hosts or report.pauses)
            return replace(report, unpaused=self.controllers.obstacle, pause_steps=self.controllers.steps)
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
        (wanted, revision), *more = self.selection.parts
        plan = plan_undelete(
            self.history.keys,
            wanted,
            revision,
            member,
            self.missing_key,
            more=more,
            replace=self.options.replace,
            paused=bool(self.controllers.hosts),
            include=self.selection.include,
            without_dependencies=self.options.without_dependencies,
            command=self.options.command(revision),
            snapshot=self.options.snapshot,
        )
        plan = with_late_changes(plan, self.history, self.options)
        plan = with_rest_of_rows(plan, self.history, self.options, self.selection, member)
        plan = with_replace_commands(with_note_on_created(plan, self.options), self.history, self.options)
        plan = with_keys_left(plan, self.history)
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
        survey, plan, env = seen.survey, seen.plan, self.means
        report = replace(self.report(plan, "undeleted"), run=seen.run)
        driver = Driver(survey, env.transport, grip.token, grip.journal, env.events, env.sleep)
        member = RunningMember(survey, env.transport, survey.healthy[0])
        witness = RunningMember(survey, env.transport, survey.healthy[-1])

        begun = time.monotonic()
        with paused(driver, seen.run, report.pauses, command) as check_pause:
            writer = KeyWriter(driver, member, seen.run, self.history.keys, check_pause=check_pause)
            writer.write(plan)
        if report.pauses:
            env.events.note(_("kube-controller-manager is started; waiting for its leader election"))
            if self.await_leader(witness):
                report = replace(report, pause_seconds=round(time.monotonic() - begun, 1))
        # No guess can show what an unreadable value refers to, so the controllers judge each such replacement.
        is_blind = any(plan.replaces[key].is_encrypted for key in writer.replaced)
        waits = bool(report.pauses or report.unpaused or is_blind)
        if waits:
            env.events.note(_("checking what the controllers do with the objects"))
        if is_blind and not report.pauses and not self.await_leader(witness):
            report = replace(report, unjudged=True)
        writer.check_pause = lambda: None  # the pause is over
        writer.watch(limits.CONTROLLERS_SETTLE if waits else 0, env.sleep)

        plan = _with_put_back(plan, witness.existing(writer.put_back))
        replaced = {key: revision for key, revision in writer.replaced.items() if key in plan.replaces}
        written = writer.created | writer.replaced.keys()
        overtaken = len(seen.plan.writes) - len(written)
        report = replace(report, plan=plan, overtaken=overtaken, replaced=replaced)
        return self.checked(report, witness, written)

    def await_leader(self, member: RunningMember) -> bool:
        """Wait until a controller manager renews the leader's Lease, which first has to expire. Return whether one did."""
        before = member.values([LEADER_LEASE])
        if not before:  # they run without an election
            return True
        return holds_soon(lambda: member.values([LEADER_LEASE]) != before, self.means.sleep)

    def checked(self, report: UndeleteReport, witness: RunningMember, written: set[bytes]) -> UndeleteReport:
        """Compare every wanted object with the live one, and add to the report those that are not back after all."""
        plan, keys = report.plan, self.history.keys
        expected = (*plan.writes, *plan.back)
        created = [write for write in expected if write.key not in plan.replaces]
        unbound = unbound_claims(witness, keys, created, self.means.sleep) if self.controllers.exist else []
        vanished, conflicts = read_back(witness, keys, expected, written, plan=plan)
        deleted, changed = read_back(witness, keys, plan.equal if plan.writes else (), set())
        plan = replace(plan, conflicts=(*plan.conflicts, *conflicts, *changed))
        plan = with_replace_commands(plan, self.history, self.options)
        if deleted:
            plan = plan.leaving_out(set(deleted), _DELETED_SINCE)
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
        for each in result.plan.conflicts:
            if each.protected is _PUT_BACK:
                failures.append(formatted("{}: {}", key_name(each.earlier.key), _PUT_BACK))
        for obstacle, keys in result.plan.missing.items():
            failures.append(formatted("{}: {}", ", ".join(map(key_name, keys)), obstacle.reason))
        failures += result.plan.cautions
        for key, revision in result.replaced.items():
            failures.append(_("the replaced {name} is at revision {revision}", name=key_name(key), revision=revision))
        vanished = [write for write in (*result.plan.writes, *result.plan.back) if write.key in result.vanished]
        if any(is_encrypted(write.key, self.history.keys.value(write)) for write in vanished):
            hint = _(
                "Kubernetes deletes an encrypted object whose owner or ServiceAccount is gone or was made again, so create "
                "a new one. If an operator or GitOps tool deleted it, stop that and run the same command again"
            )
        elif result.vanished:
            hint = _("stop any operator or GitOps tool that deletes them, then run the same command again")
        elif result.unbound:
            hint = _("`kubectl get pv` shows whether the old volumes exist, and which claims they have")
        else:
            hint = _("read the log of kube-controller-manager, then run the same command again")
        raise CheckFailed(joined("; ", failures), hint=hint)


def _with_put_back(plan: UndeletePlan, keys: set[bytes]) -> UndeletePlan:
    """Return the plan in which these keys, which have their live versions again, are conflicts and no longer writes."""
    return replace(
        plan,
        writes=tuple(write for write in plan.writes if write.key not in keys),
        replaces={key: each for key, each in plan.replaces.items() if key not in keys},
        conflicts=(*plan.conflicts, *(replace(plan.replaces[key], protected=_PUT_BACK) for key in sorted(keys))),
    )


def _failures(report: UndeleteReport) -> list[str]:
    failures: list[str] = []
    if report.unjudged or (report.pauses and report.pause_seconds is None):
        failures.append(_("no controller manager became the leader, so the result is unknown"))
    if report.vanished:
        names = ", ".join(map(key_name, report.vanished))
        keys = counted(len(report.vanished), "key")
        failures.append(_("{keys} disappeared again or changed: {names}", keys=keys, names=names))
    if report.unbound:
        failures.append(_("not bound to the old volume: {names}", names=", ".join(map(key_name, report.unbound))))
    return failures
