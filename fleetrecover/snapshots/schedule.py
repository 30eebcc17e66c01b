"""Scheduled snapshots: a script on each node, run by systemd, by cron, or by a shell loop if the node has neither."""

import posixpath
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.events import Events
from fleetrecover.cluster.instances import own_container_in_fleet, own_instance_name
from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.diagnosis.rules.members import AUTH_ENABLED
from fleetrecover.endings.run_advice import failed_results_advice
from fleetrecover.errors import CommandFailed, FormatError, Refused, RemoteError, StoppedPartWay
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, format_text, join_text, ngettext, pluralize
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.base import Action
from fleetrecover.shell.etcdctl import is_denial
from fleetrecover.shell.restore import Dependent
from fleetrecover.shell.schedule import (
    LOOP,
    SCRIPT_VERSION,
    Schedule,
    SchedulePaths,
    ScheduleStatus,
    install_schedule,
    read_schedule_status,
    remove_schedule,
    sidecar_path,
)
from fleetrecover.shell.syntax import join
from fleetrecover.snapshots.permissions import refuse_shared_directories, require_snapshot_dir_access
from fleetrecover.snapshots.save import serialize_member_definitions, warn_of_unsaved_v2_keys
from fleetrecover.snapshots.schedule_options import (
    ScheduleOptions,
    choose_schedules,
    describe_changes,
    require_age_limit_above_interval,
)
from fleetrecover.steps import ROLLING
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd

LATE = 2.5
"""A schedule is reported as late after this many intervals without a good snapshot."""
OUTDATED = _(
    "an earlier release installed the schedule, and it can delete snapshots too early. To update it with the same "
    "options, run `{snapshot_schedule}`"
)


@dataclass(frozen=True)
class ScheduleRow:
    """One node's schedule. `rolling` is RKE's snapshot container, if any; `problem` is empty if all is well."""

    node: str
    status: ScheduleStatus | None
    rolling: Dependent | None = None
    problem: str = ""
    _: KW_ONLY
    note: str = ""  # what the operator should know, although nothing fails
    advice: str = ""  # how to delete the marked snapshots, if they are the problem
    other_etcd: str = ""  # another cluster's etcd, if the node's schedule saves that

    @property
    def installed(self) -> ScheduleStatus | None:
        """The status, if the node is known to have this cluster's schedule."""
        return self.status if self.status is not None and self.status.installed else None


def install_schedules(
    fleet: Fleet, transport: Transport, events: Events, settings: Schedule | ScheduleOptions
) -> tuple[ScheduleRow, ...]:
    """Install the schedule on every accessible node, and take a snapshot with it.

    Raises InputError or Refused before any change, and StoppedPartWay unless every node has taken its snapshot.
    """
    if isinstance(settings, Schedule):
        settings = ScheduleOptions(settings.every, settings.keep, settings.keep_for)
    require_age_limit_above_interval(settings.every, settings.keep_for)
    survey = take_survey(fleet, transport, logs=False)
    nodes = {node.name: node for node in survey.nodes if node.is_accessible}
    if not nodes:
        raise Refused(_("no node can be reached; nothing was changed"), hint=_("`{survey}` shows why"))
    require_snapshot_dir_access(fleet, transport)
    before = [row for row in query_schedule_statuses(fleet, transport, survey) if survey.node(row.node).reachable]
    _require_own_schedules(before)
    paths = SchedulePaths(fleet.etcd.snapshots)
    refuse_shared_directories([node.host for node in nodes.values()], transport, [paths.snapshots, paths.home])
    installed = {row.node: row.installed for row in before if row.installed is not None}
    wanted = choose_schedules(settings, installed, list(nodes))
    upload_missing_binaries(survey, transport, events)
    _require_root_role(survey, transport)
    for change in describe_changes(installed, wanted):
        events.note(change)
    members = serialize_member_definitions(survey, events)

    def install_on_host(host: Host) -> str:
        old = installed.get(host.name)
        if old is not None and old.directory and SchedulePaths(old.directory).home != paths.home:
            # The old schedule's files may contain a password.
            run_action_or_raise(transport, host, remove_schedule(SchedulePaths(old.directory)))
        return install_node_schedule(fleet, transport, nodes[host.name], paths, wanted[host.name], members)

    found = fan_out([node.host for node in nodes.values()], install_on_host)
    failed = {name: value.reason for name, value in found.items() if isinstance(value, RemoteError)}
    failed |= {n.name: n.problem.message if n.problem else "away" for n in survey.nodes if not n.is_accessible}
    if looping := [name for name, scheduler in found.items() if scheduler == LOOP]:
        events.note(
            ngettext(
                "{hosts} has neither systemd nor cron, so a background loop takes the snapshots. After each reboot, "
                "run `{snapshot_schedule}` again",
                "{hosts} have neither systemd nor cron, so a background loop takes the snapshots. After each reboot, "
                "run `{snapshot_schedule}` again",
                len(looping),
                hosts=", ".join(looping),
            )
        )
    if fleet.etcd.user:
        events.note(
            _(
                "the password of etcd user {user} is stored on each node in {login} (mode 0600)",
                user=fleet.etcd.user,
                login=paths.login_file,
            )
        )
    for node in survey.healthy_nodes[:1]:
        warn_of_unsaved_v2_keys(survey, transport, events, node)
    rows = query_schedule_statuses(fleet, transport, survey)
    if shared := [row.node for row in rows if row.rolling is not None and row.rolling.is_running]:
        events.note(
            _(
                "{node}: RKE's {rolling} also runs there. Each schedule removes only its own snapshots",
                node=", ".join(shared),
                rolling=ROLLING,
            )
        )
    if failed:
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(
            _("the schedule does not work on every node: {details}", details=reasons),
            hint=failed_results_advice(found.values()),
        )
    return rows


def _require_own_schedules(rows: Sequence[ScheduleRow]) -> None:
    """Raise Refused if a node's schedule is another cluster's, or may be. A node has one timer and one series of names."""
    for row in rows:
        if row.status is None:
            raise Refused.with_nothing_changed(
                _("{node}: cannot read the snapshot schedule: {problem}", node=row.node, problem=row.problem)
            )
        if row.other_etcd:
            raise Refused.with_nothing_changed(
                format_text("{}: {}", row.node, row.note),
                hint=_(
                    "a host has one schedule. Change it with the other cluster's inventory. To back up this cluster "
                    "too, run `{snapshot_save}` from cron on this machine"
                ),
            )


def _require_root_role(survey: Survey, transport: Transport) -> None:
    """Raise Refused if etcd would deny the snapshots, before a script without a password replaces one that works."""
    running = {node.host: etcd for node in survey.nodes if (etcd := find_running_etcd(survey.fleet, node))}

    def is_denied(host: Host) -> bool:
        # Like a snapshot, this needs the root role. Any other failure shows in the first snapshot.
        query = runtime_of(survey.fleet, host).etcdctl(running[host]).build_query("user-list", ["user", "list"])
        [result] = transport.batch(host, [query])
        return is_denial(result.error_text)

    for name, denied in probe_hosts(list(running), is_denied).items():
        if denied is True:
            raise Refused(
                _("{node}: etcd has authentication enabled, and denied the snapshot; nothing was changed", node=name),
                hint=AUTH_ENABLED.advice,
            )


def install_node_schedule(
    fleet: Fleet, transport: Transport, node: NodeFacts, paths: SchedulePaths, settings: Schedule, members: bytes = b""
) -> str:
    """Install the schedule on one node, take a snapshot with it, and return the scheduler that runs it. Raises CommandFailed."""
    own = own_container_in_fleet(fleet, node)
    if own is None or own.config is None or not own.config.data_dir or not own.data_path:
        why = (
            own.spec_problem
            if own
            else _("there is no etcd {noun}", noun=runtime_of(fleet, node.host).manual_commands.noun)
        )
        raise CommandFailed(
            node.name,
            _("no schedule: its etcd's data directory is not on the host ({reason})", reason=why),
            exit_code=commands.NOT_ON_HOST,
        )
    file = ".fleetrecover-scheduled"
    inside, outside = posixpath.join(own.config.data_dir, file), posixpath.join(own.data_path, file)
    rt = runtime_of(fleet, node.host)
    ctl = rt.etcdctl(own)
    script = rt.schedule_script(ctl, own.original_name, inside, outside, paths, settings)
    scheduler = NodeReader(node.host, transport).read(rt.scheduler())
    db_size = node.status.db_size if node.status is not None else 0
    action = install_schedule(paths, script, scheduler, settings.every, members, ctl.logs_in, db_size=db_size)
    run_action_or_raise(transport, node.host, action)
    return scheduler


def remove_schedules(fleet: Fleet, transport: Transport) -> tuple[ScheduleRow, ...]:
    """Remove the schedule from every node, keeping the snapshots. Raises Refused, StoppedPartWay."""
    require_snapshot_dir_access(fleet, transport)
    survey = take_survey(fleet, transport, logs=False)
    before = {row.node: row for row in query_schedule_statuses(fleet, transport, survey)}
    _require_own_schedules([row for row in before.values() if row.status is not None])

    def remove_on_host(host: Host) -> None:
        row = before[host.name]
        if row.status is None:  # it may be another cluster's
            raise RemoteError(host.name, row.problem)
        paths = SchedulePaths(row.status.directory or fleet.etcd.snapshots)
        run_action_or_raise(transport, host, remove_schedule(paths))

    found = fan_out(fleet.hosts, remove_on_host)
    failed = {name: value.reason for name, value in found.items() if isinstance(value, RemoteError)}
    rows = query_schedule_statuses(fleet, transport, survey)
    if failed:
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(
            _("the schedule is still on some nodes: {details}", details=reasons),
            hint=failed_results_advice(found.values()),
        )
    return rows


def run_action_or_raise(transport: Transport, host: Host, action: Action) -> None:
    """Run an action outside a plan. Raises CommandFailed."""
    [result] = transport.batch(host, [action.command])
    if not result.ok:
        reason = result.error_text[-300:] or _("exit code {exit_code}", exit_code=result.exit_code)
        raise CommandFailed(
            host.name, format_text("{}: {}", action.command.name, reason), exit_code=result.exit_code, stderr=reason
        )


def query_schedule_statuses(
    fleet: Fleet, transport: Transport, survey: Survey | None = None
) -> tuple[ScheduleRow, ...]:
    """Return every node's schedule and its latest result. Read-only. A survey tells whose they are, and is taken if needed."""
    paths = SchedulePaths(fleet.etcd.snapshots)
    probe = read_schedule_status(paths)

    def query_host(host: Host) -> ScheduleRow:
        reader, around = NodeReader(host, transport), runtime_of(fleet, host).dependents([ROLLING])
        results = reader.run_batch([probe, around])
        try:
            status = _follow_scheduler_entry(reader, paths, reader.parse(probe, results[0]))
        except FormatError as error:
            return ScheduleRow(host.name, None, problem=error.reason)
        rolling, __ = reader.try_parse(around, results[1])
        return ScheduleRow(host.name, status, next(iter(rolling or ()), None))

    rows = [
        ScheduleRow(name, None, problem=value.reason) if isinstance(value, RemoteError) else value
        for name, value in probe_hosts(fleet.hosts, query_host).items()
    ]
    if not any(row.installed for row in rows):
        return tuple(rows)
    survey = survey or take_survey(fleet, transport, logs=False)
    rows = [
        _judge_installed_schedule(survey, row) for row in rows if row.installed or row.node not in survey.without_etcd
    ]
    missing = _("the other members have a schedule, but this one has none; run `{snapshot_schedule}`")
    lacking = hosts_without_schedule(rows)
    return tuple(replace(row, problem=row.note or missing) if row.node in lacking else row for row in rows)


def _follow_scheduler_entry(reader: NodeReader, paths: SchedulePaths, status: ScheduleStatus) -> ScheduleStatus:
    """Return the schedule that the node really runs. All snapshot directories share one timer or cron entry."""
    if status.scheduled_script in ("", paths.script):
        return status
    # The script's directory has the same parent as its snapshots, so it leads to the same paths.
    running = reader.read(read_schedule_status(SchedulePaths(posixpath.dirname(status.scheduled_script))))
    return replace(running, marks=status.marks) if running.installed else replace(status, means="")


def hosts_without_schedule(rows: Sequence[ScheduleRow]) -> list[str]:
    """Return the hosts that are known to lack the schedule that others have."""
    if not any(row.installed for row in rows):
        return []
    return [row.node for row in rows if row.status is not None and not row.installed]


def _saves_own_etcd(survey: Survey, node: NodeFacts, status: ScheduleStatus) -> bool:
    """Return whether the script names this cluster's etcd. The cluster's ID would not do, since a restore changes it."""
    own = own_container_in_fleet(survey.fleet, node)
    if own is not None and own.data_path and posixpath.normpath(own.data_path) == status.data_dir:
        return True
    name = own.original_name if own is not None else own_instance_name(survey, node)
    return (status.cli, status.instance) == (runtime_of(survey.fleet, node.host).cli, name)


def _judge_installed_schedule(survey: Survey, row: ScheduleRow) -> ScheduleRow:
    """Return the row with its problem and note. Another cluster's schedule is reported as none."""
    status = row.installed
    if status is None:
        return row
    if not _saves_own_etcd(survey, survey.node(row.node), status):
        other = f"{status.instance} ({status.data_dir})"
        note = _("the schedule on this host saves another etcd, {etcd}", etcd=other)
        return replace(row, status=status.without_schedule(), note=note, other_etcd=other)
    problem = describe_schedule_problem(status)
    if posixpath.normpath(status.directory) != posixpath.normpath(survey.fleet.etcd.snapshots):
        problem = problem or _(
            "it saves to {directory}, which is not the inventory's directory; run `{snapshot_schedule}` again",
            directory=status.directory,
        )
    advice = ""
    if status.held and not problem:
        problem = _(
            "pruning is paused for {snapshots} from before a restore or wipe",
            snapshots=pluralize(len(status.held), "snapshot"),
        )
        advice = _advise_deleting_marked(survey, row.node, status)
    note = OUTDATED if status.version < SCRIPT_VERSION else ""
    if run := find_run_pausing_retention(survey.node(row.node), status):
        paused = _(
            "retention is paused, and no snapshot is deleted while run {run} is unfinished. `{diagnose}` shows how to "
            "finish or undo it",
            run=run,
        )
        problem = join_text("; ", filter(None, (paused, problem)))
        advice = ""  # that run may still need them
    return replace(row, problem=problem, note=note, advice=advice)


def _advise_deleting_marked(survey: Survey, node: str, status: ScheduleStatus) -> str:
    """Only the operator deletes a marked snapshot, and by its name, because it may be the last copy of lost data."""
    snapshots = [posixpath.join(status.directory, name) for name in status.held]
    command = join(["rm", "-f", *snapshots, *map(sidecar_path, snapshots)])
    return _(
        "This may be the last copy of that data. If you no longer need it, run `{command}`",
        command=format_ssh_line(survey.fleet, survey.fleet.host(node), command),
    )


def find_run_pausing_retention(node: NodeFacts, status: ScheduleStatus) -> str:
    """Return the run for which the installed script deletes nothing, or "". It mirrors `is_retention_paused` in that script."""
    latest = max((each for each in node.run_dirs if each.manifest), key=lambda each: each.run, default=None)
    if latest is None or status.version == 1 or (latest.is_closed and not latest.stale):
        return ""
    has_changed_host = latest.began_stopping or latest.original or latest.no_data or latest.discarded
    return latest.run if has_changed_host or status.version == 2 else ""


def describe_schedule_problem(status: ScheduleStatus) -> str:
    """Return what is wrong with a node's schedule; empty if it is fine or not installed."""
    if not status.installed:
        return ""
    if not status.means:
        return _("the script is installed, but nothing runs it; run `{snapshot_schedule}` again")
    if status.outcome == "failed":
        return _(
            "{message} ({failures} in a row); nothing was removed", message=status.message, failures=status.failures
        )
    if 0 < status.revision < status.most:  # only an earlier release's script pauses
        return _(
            "pruning is paused: etcd is {behind:,} revisions behind a saved snapshot, so it was wiped, restored or "
            "rolled back. Check with `{diagnose}`. If this is expected, run `{snapshot_schedule}` again",
            behind=status.most - status.revision,
        )
    if status.good is not None and status.clock - status.good > LATE * max(status.every, 60):
        return _("the last good snapshot is {minutes:,.0f} min old", minutes=(status.clock - status.good) / 60)
    if status.ignores_marks:
        return OUTDATED
    return ""
