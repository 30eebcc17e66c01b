"""`undelete`: bring keys of the history back into the running cluster: select, plan, pause, write, resume and check.

No key is deleted, and only `--replace` overwrites an object. Repeating the command finishes an interrupted run.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.controllers import (
    LEADER_LEASE,
    Controllers,
    find_controller_managers,
    pause_controller_managers,
)
from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.undelete import (
    KeyWriter,
    await_claims_and_list_unbound,
    find_vanished_and_changed_keys,
    poll_until_true,
)
from fleetrecover.cluster.distributions import lacks_etcd_binaries
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.advice import refuse_missing_permissions
from fleetrecover.errors import CheckFailed, Refused
from fleetrecover.facts import Survey
from fleetrecover.flows.history import HistoryReader, OpenHistory, open_history_reader
from fleetrecover.flows.lost_writes import open_backup_history
from fleetrecover.flows.session import (
    CHANGED,
    Environment,
    Flow,
    NothingToDo,
    Observation,
    RunHandle,
    generate_run_id,
    raise_held_if_run_is_active,
    run_flow,
)
from fleetrecover.flows.undelete.advice import (
    add_snapshot_advice_on_error,
    earlier_snapshot_advice,
    open_snapshot_history,
    with_created_objects_caution,
    with_replace_commands,
)
from fleetrecover.flows.undelete.selection import (
    Selection,
    UndeleteOptions,
    note_unselected_deletions,
    resolve_selection,
    with_late_change_cautions,
    with_unrestored_key_cautions,
)
from fleetrecover.history.undelete.planner import UndeletePlan, format_key_name, plan_undelete, refuse_terminating
from fleetrecover.history.undelete.rules import Obstacle
from fleetrecover.kubernetes.losses import REGISTRY, Losses
from fleetrecover.kubernetes.objects import NAMESPACES, is_encrypted
from fleetrecover.language import Local, Rerun, _, format_text, join_text, pluralize
from fleetrecover.model import Host
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.kubernetes import EncryptionKeys, read_encryption_key_names
from fleetrecover.snapshots.kubernetes import parse_encryption_key_name
from fleetrecover.snapshots.transfer import Progress, ignore_progress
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
    _: KW_ONLY
    pause_steps: tuple[str, ...] = ()
    unjudged: bool = False

    @property
    def created_count(self) -> int:
        """The number of keys that this run created."""
        return len(self.plan.writes) - self.overtaken - len(self.replaced) if self.run else 0


@dataclass(frozen=True)
class UndeleteEnvironment(Environment):
    confirm: Callable[[UndeleteReport], None]
    progress: Progress = ignore_progress


def undelete_keys(env: UndeleteEnvironment, options: UndeleteOptions) -> UndeleteReport:
    """Bring keys back. Raises InputError, Refused, Held before anything was changed; StoppedPartWay, CheckFailed after."""
    survey = _survey_writable_cluster(env)
    # curl cannot stand in for `etcdctl txn`.
    if any(lacks_etcd_binaries(survey, node) for node in survey.healthy_nodes):
        upload_missing_binaries(survey, env.transport, env.events, survey.healthy_nodes)
        survey = _survey_writable_cluster(env)
    member = RunningMember(survey, env.transport, survey.healthy_nodes[0])
    namespaces = [each.namespace for each in (options.wanted, *options.more) if each.namespace]
    refuse_terminating(member, [NAMESPACES + name.encode() for name in namespaces])  # before the long work
    with open_history_reader(survey, env.transport, env.events, env.progress) as reader:
        history = _open_history(reader, options)
        if options.at is not None and options.at.time and history.clock_warning:
            env.events.note(history.clock_warning)
        with add_snapshot_advice_on_error(reader, history, options):
            selection = resolve_selection(history, options, member)
        moment = max(revision for __, revision in selection.parts)
        controllers = find_controller_managers(member, history=history.keys, moment=moment)
        report = run_flow(_Undelete(env, options, survey, history, selection, controllers), env)
        if advice := earlier_snapshot_advice(reader, history, options):
            caution = _("the history has no earlier version, but a snapshot has another. {advice}", advice=advice)
            report = replace(report, plan=replace(report.plan, cautions=(*report.plan.cautions, caution)))
        return report


def _survey_writable_cluster(env: UndeleteEnvironment) -> Survey:
    survey = take_survey(env.fleet, env.transport, logs=False)
    refuse_missing_permissions(survey.nodes)
    with raise_held_if_run_is_active(env, survey):
        if (
            not survey.healthy_nodes
            or len({each.cluster_id for each in survey.healthy_statuses}) > 1
            or find_open_run(survey)
        ):
            raise Refused(
                _("undelete needs one available cluster without an unfinished run; nothing was changed"),
                hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
            )
    if alarms := sorted({alarm.split()[0] for node in survey.healthy_nodes for alarm in node.alarms or ()}):
        raise Refused(
            _("etcd rejects writes under the alarm {alarms}; nothing was changed", alarms=", ".join(alarms)),
            hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
        )
    return survey


def _open_history(reader: HistoryReader, options: UndeleteOptions) -> OpenHistory:
    if options.snapshot:
        return open_backup_history(reader, options.snapshot) or open_snapshot_history(reader, options.snapshot)
    prefix, registry = options.wanted.prefix, REGISTRY.encode()
    if prefix is not None and not prefix.startswith(registry) and not registry.startswith(prefix):
        return reader.open_longest_history(options.at)
    # An object's dependency can have been deleted before the last compaction.
    return reader.open_longest_or_live_history(options.at)


@dataclass(frozen=True)
class _Undelete(Flow[UndeletePlan, UndeleteReport]):
    env: UndeleteEnvironment
    options: UndeleteOptions
    survey: Survey
    history: OpenHistory
    selection: Selection
    controllers: Controllers
    command = "undelete"

    @property
    def moment_description(self) -> str:
        return join_text(
            ", ",
            map(self.history.format_revision_with_time, sorted({revision for __, revision in self.selection.parts})),
        )

    def build_report(self, plan: UndeletePlan, outcome: str) -> UndeleteReport:
        report = UndeleteReport(
            plan, self.moment_description, self.history.source_description, outcome, pauses=self.controllers.left_paused
        )
        if plan.races:
            report = replace(report, pauses=self.controllers.hosts or report.pauses)
            return replace(report, unpaused=self.controllers.obstacle, pause_steps=self.controllers.steps)
        return report

    @cached_property
    def api_server_encryption_keys(self) -> list[frozenset[str]]:
        """The names of each API server's encryption keys, where they can be read."""

        def read_host_keys(host: Host) -> EncryptionKeys | None:
            probe = read_encryption_key_names(runtime_of(self.env.fleet, host).cli)
            return NodeReader(host, self.env.transport).read(probe)

        found = probe_hosts([node.host for node in self.survey.nodes if node.is_accessible], read_host_keys).values()
        known = [each.names for each in found if isinstance(each, EncryptionKeys) and each.names is not None]
        if not known:
            self.env.events.note(_("some objects are encrypted, and no API server's keys could be read to compare"))
        return known

    def find_missing_encryption_key(self, value: bytes) -> str:
        name = parse_encryption_key_name(value)
        return name if name and any(name not in names for names in self.api_server_encryption_keys) else ""

    def survey_and_plan(
        self, agreed: Observation[UndeletePlan] | None
    ) -> Observation[UndeletePlan] | NothingToDo[UndeleteReport]:
        survey = self.survey if agreed is None else _survey_writable_cluster(self.env)
        if {each.cluster_id for each in survey.healthy_statuses} != {
            each.cluster_id for each in self.survey.healthy_statuses
        }:
            raise Refused(CHANGED, hint=_("run the same command again"))
        member = RunningMember(survey, self.env.transport, survey.healthy_nodes[0])
        (wanted, revision), *more = self.selection.parts
        plan = plan_undelete(
            self.history.keys,
            wanted,
            revision,
            member,
            self.find_missing_encryption_key,
            more=more,
            replace=self.options.replace,
            paused=bool(self.controllers.hosts),
            include=self.selection.include,
            without_dependencies=self.options.without_dependencies,
            command=self.options.build_rerun_command(revision),
            snapshot=self.options.snapshot,
        )
        plan = with_late_change_cautions(plan, self.history, self.options)
        plan = note_unselected_deletions(plan, self.history, self.options, self.selection, member)
        plan = with_replace_commands(with_created_objects_caution(plan, self.options), self.history, self.options)
        plan = with_unrestored_key_cautions(plan, self.history)
        if self.options.dry_run:
            return NothingToDo(self.build_report(plan, "dry-run"))
        if not plan.writes and not self.controllers.left_paused:
            # An earlier run may have been interrupted before its check, or have failed it.
            return NothingToDo(
                self.raise_unless_succeeded(
                    self.verify_restored_objects(self.build_report(plan, "nothing"), member, set())
                )
            )
        return Observation(survey, agreed.run if agreed else generate_run_id(survey), plan)

    def list_losses(self, seen: Observation[UndeletePlan]) -> Losses:
        return replace(seen.plan.restored_objects, target=self.moment_description)

    def confirm(self, seen: Observation[UndeletePlan]) -> None:
        self.env.confirm(self.build_report(seen.plan, "planned"))

    def refuse_changed_plan(self, agreed: Observation[UndeletePlan], fresh: Observation[UndeletePlan]) -> None:
        # The operator agreed to give up the listed versions, and no later ones.
        same_losses = set(fresh.plan.replaces.values()) <= set(agreed.plan.replaces.values())
        if not same_losses or not set(fresh.plan.writes) <= set(agreed.plan.writes):
            raise Refused(CHANGED, hint=_("run the same command again"))

    def build_begin_record(self, seen: Observation[UndeletePlan]) -> Mapping[str, Any]:
        return {
            "revision": seen.plan.revision,
            "source": self.history.source_description,
            "cautions": list(seen.plan.cautions),
        }

    def apply_plan(self, seen: Observation[UndeletePlan], handle: RunHandle) -> UndeleteReport:
        command = self.options.build_rerun_command(seen.plan.revision)
        survey, plan, env = seen.survey, seen.plan, self.env
        report = replace(self.build_report(plan, "undeleted"), run=seen.run)
        driver = handle.build_driver(env, survey, {})
        member = RunningMember(survey, env.transport, survey.healthy_nodes[0])
        witness = RunningMember(survey, env.transport, survey.healthy_nodes[-1])

        begun = time.monotonic()
        with pause_controller_managers(driver, seen.run, report.pauses, command) as check_pause:
            writer = KeyWriter(driver, member, seen.run, self.history.keys, check_pause=check_pause)
            writer.write_planned_keys(plan)
        if report.pauses:
            env.events.note(_("kube-controller-manager is started; waiting for its leader election"))
            if self.await_controller_leader(witness):
                report = replace(report, pause_seconds=round(time.monotonic() - begun, 1))
        # No guess can show what an unreadable value refers to, so the controllers judge each such replacement.
        is_blind = any(plan.replaces[key].is_encrypted for key in writer.replaced)
        waits = bool(report.pauses or report.unpaused or is_blind)
        if waits:
            env.events.note(_("checking what the controllers do with the objects"))
        if is_blind and not report.pauses and not self.await_controller_leader(witness):
            report = replace(report, unjudged=True)
        writer.check_pause = lambda: None  # the pause is over
        writer.watch_and_revert_deletions(limits.CONTROLLERS_SETTLE if waits else 0, env.sleep)

        plan = _with_reverted_keys_as_conflicts(plan, witness.existing(writer.put_back))
        replaced = {key: revision for key, revision in writer.replaced.items() if key in plan.replaces}
        written = writer.created | writer.replaced.keys()
        overtaken = len(seen.plan.writes) - len(written)
        report = replace(report, plan=plan, overtaken=overtaken, replaced=replaced)
        return self.verify_restored_objects(report, witness, written)

    def await_controller_leader(self, member: RunningMember) -> bool:
        """Wait until a controller manager renews the leader's Lease, which first has to expire. Return whether one did."""
        before = member.values([LEADER_LEASE])
        if not before:  # they run without an election
            return True
        return poll_until_true(lambda: member.values([LEADER_LEASE]) != before, self.env.sleep)

    def verify_restored_objects(
        self, report: UndeleteReport, witness: RunningMember, written: set[bytes]
    ) -> UndeleteReport:
        """Compare every wanted object with the live one, and add to the report those that are not back after all."""
        plan, keys = report.plan, self.history.keys
        expected = (*plan.writes, *plan.back)
        created = [write for write in expected if write.key not in plan.replaces]
        unbound = (
            await_claims_and_list_unbound(witness, keys, created, self.env.sleep)
            if self.controllers.are_running
            else []
        )
        vanished, conflicts = find_vanished_and_changed_keys(witness, keys, expected, written, plan=plan)
        deleted, changed = find_vanished_and_changed_keys(witness, keys, plan.equal if plan.writes else (), set())
        plan = replace(plan, conflicts=(*plan.conflicts, *conflicts, *changed))
        plan = with_replace_commands(plan, self.history, self.options)
        if deleted:
            plan = plan.with_keys_left_out(set(deleted), _DELETED_SINCE)
        report = replace(report, plan=plan, vanished=tuple(vanished), unbound=tuple(unbound))
        return replace(report, outcome="check-failed") if _describe_undelete_failures(report) else report

    def build_end_record(self, result: UndeleteReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "created": result.created_count}

    def raise_unless_succeeded(self, result: UndeleteReport) -> UndeleteReport:
        failures = _describe_undelete_failures(result)
        if not failures:
            return result
        # The error takes the place of the result's screen.
        if others := [format_key_name(each.earlier.key) for each in result.plan.conflicts]:
            failures.append(_("made again or overwritten: {names}", names=", ".join(others)))
        for each in result.plan.conflicts:
            if each.protected is _PUT_BACK:
                failures.append(format_text("{}: {}", format_key_name(each.earlier.key), _PUT_BACK))
        for obstacle, keys in result.plan.unrecovered_keys.items():
            failures.append(format_text("{}: {}", ", ".join(map(format_key_name, keys)), obstacle.reason))
        failures += result.plan.cautions
        for key, revision in result.replaced.items():
            failures.append(
                _("the replaced {name} is at revision {revision}", name=format_key_name(key), revision=revision)
            )
        vanished = [write for write in (*result.plan.writes, *result.plan.back) if write.key in result.vanished]
        if any(is_encrypted(write.key, self.history.keys.read_value(write)) for write in vanished):
            hint = _(
                "Kubernetes deletes an encrypted object whose owner or ServiceAccount is gone or was made again, so create "
                "a new one. If an operator or GitOps tool deleted it, stop that and run the same command again"
            )
        elif result.vanished:
            hint = _("stop any operator or GitOps tool that deletes them, then run the same command again")
        elif result.unbound:
            hint = _(
                "`{kubectl}` shows whether the old volumes exist, and which claims they have",
                kubectl=Local("kubectl get pv"),
            )
        else:
            hint = _("read the log of kube-controller-manager, then run the same command again")
        raise CheckFailed(join_text("; ", failures), hint=hint)


def _with_reverted_keys_as_conflicts(plan: UndeletePlan, keys: set[bytes]) -> UndeletePlan:
    """Return the plan in which these keys, which have their live versions again, are conflicts and no longer writes."""
    return replace(
        plan,
        writes=tuple(write for write in plan.writes if write.key not in keys),
        replaces={key: each for key, each in plan.replaces.items() if key not in keys},
        conflicts=(*plan.conflicts, *(replace(plan.replaces[key], protected=_PUT_BACK) for key in sorted(keys))),
    )


def _describe_undelete_failures(report: UndeleteReport) -> list[str]:
    failures: list[str] = []
    if report.unjudged or (report.pauses and report.pause_seconds is None):
        failures.append(_("no controller manager became the leader, so the result is unknown"))
    if report.vanished:
        names = ", ".join(map(format_key_name, report.vanished))
        keys = pluralize(len(report.vanished), "key")
        failures.append(_("{keys} disappeared again or changed: {names}", keys=keys, names=names))
    if report.unbound:
        failures.append(
            _("not bound to the old volume: {names}", names=", ".join(map(format_key_name, report.unbound)))
        )
    return failures
