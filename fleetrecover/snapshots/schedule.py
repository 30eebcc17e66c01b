"""Scheduled snapshots: a script on each node, run by systemd, by cron, or by a shell loop if the node has neither."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass

from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.events import Events
from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.base import Action
from fleetrecover.commands.restore import Dependent
from fleetrecover.commands.schedule import (
    LOOP,
    Schedule,
    SchedulePaths,
    ScheduleStatus,
    install_schedule,
    read_schedule_status,
    remove_schedule,
)
from fleetrecover.errors import CommandFailed, InputError, Refused, RemoteError, StoppedPartWay
from fleetrecover.facts import NodeFacts
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.ending import failed_results_advice
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.permissions import require_snapshot_dir_access
from fleetrecover.snapshots.save import serialize_member_definitions, warn_of_unsaved_v2_keys
from fleetrecover.steps import ROLLING
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader

LATE = 2.5
"""A schedule is reported as late after this many intervals without a good snapshot."""


@dataclass(frozen=True)
class ScheduleRow:
    """One node's schedule. `rolling` is RKE's snapshot container, if any; `problem` is empty if all is well."""

    node: str
    status: ScheduleStatus | None
    rolling: Dependent | None = None
    problem: str = ""


def install_schedules(
    fleet: Fleet, transport: Transport, events: Events, settings: Schedule
) -> tuple[ScheduleRow, ...]:
    """Install the schedule on every accessible node. Raises Refused if there is none, and StoppedPartWay if any fails."""
    if settings.keep_for and settings.keep_for < settings.every:
        raise InputError(_("--for is shorter than --every: each snapshot would be removed before the next one"))
    survey = take_survey(fleet, transport, logs=False)
    nodes = {node.name: node for node in survey.nodes if node.is_accessible}
    if not nodes:
        raise Refused(_("no node can be reached; nothing was changed"), hint=_("`fleetrecover survey` shows why"))
    require_snapshot_dir_access(fleet, transport)
    upload_missing_binaries(survey, transport, events)
    paths, members = SchedulePaths(fleet.etcd.snapshots), serialize_member_definitions(survey, events)

    def install_on_host(host: Host) -> str:
        return install_node_schedule(fleet, transport, nodes[host.name], paths, settings, members)

    found = fan_out([node.host for node in nodes.values()], install_on_host)
    failed = {name: value.message for name, value in found.items() if isinstance(value, RemoteError)}
    failed |= {n.name: n.problem.message if n.problem else "away" for n in survey.nodes if not n.is_accessible}
    for name, scheduler in found.items():
        if scheduler == LOOP:
            events.note(
                _(
                    "{name} has neither systemd nor cron, so a background loop takes the snapshots. After each "
                    "reboot, run `fleetrecover snapshot schedule` again",
                    name=name,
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
    rows = query_schedule_statuses(fleet, transport)
    for row in rows:
        if row.rolling is not None and row.rolling.is_running:
            events.note(
                _(
                    "{node}: RKE's {rolling} also runs there. Each schedule removes only its own snapshots",
                    node=row.node,
                    rolling=ROLLING,
                )
            )
    if failed:
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(
            _("not scheduled everywhere: {details}", details=reasons), hint=failed_results_advice(found.values())
        )
    return rows


def install_node_schedule(
    fleet: Fleet, transport: Transport, node: NodeFacts, paths: SchedulePaths, settings: Schedule, members: bytes = b""
) -> str:
    """Install the schedule on one node, and return the scheduler that runs it. Raises CommandFailed."""
    own = own_container_in_fleet(fleet, node)
    if own is None or own.config is None or not own.config.data_dir or not own.data_path:
        why = own.spec_problem if own else _("there is no etcd {noun}", noun=runtime_of(fleet, node.host).hand.noun)
        raise CommandFailed(
            node.name,
            _("no schedule: its etcd's data directory is not on the host ({reason})", reason=why),
            exit_code=commands.NOT_ON_HOST,
        )
    file = ".fleetrecover-scheduled"
    inside, outside = posixpath.join(own.config.data_dir, file), posixpath.join(own.data_path, file)
    rt = runtime_of(fleet, node.host)
    ctl = rt.ctl(own)
    script = rt.schedule_script(ctl, own.original_name, inside, outside, paths, settings)
    scheduler = NodeReader(node.host, transport).read(rt.scheduler())
    action = install_schedule(paths, script, scheduler, settings.every, members, ctl.logs_in)
    _run_action_or_raise(transport, node.host, action)
    return scheduler


def remove_schedules(fleet: Fleet, transport: Transport) -> tuple[ScheduleRow, ...]:
    """Remove the schedule from every node, keeping the snapshots. Raises Refused, StoppedPartWay."""
    require_snapshot_dir_access(fleet, transport)
    action = remove_schedule(SchedulePaths(fleet.etcd.snapshots))
    found = fan_out(fleet.hosts, lambda host: _run_action_or_raise(transport, host, action))
    failed = {name: value.message for name, value in found.items() if isinstance(value, RemoteError)}
    rows = query_schedule_statuses(fleet, transport)
    if failed:
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(
            _("the schedule is still on some nodes: {details}", details=reasons),
            hint=failed_results_advice(found.values()),
        )
    return rows


def _run_action_or_raise(transport: Transport, host: Host, action: Action) -> None:
    [result] = transport.batch(host, [action.command])
    if not result.ok:
        reason = result.error_text[-300:] or _("exit code {exit_code}", exit_code=result.exit_code)
        raise CommandFailed(
            host.name, format_text("{}: {}", action.command.name, reason), exit_code=result.exit_code, stderr=reason
        )


def query_schedule_statuses(fleet: Fleet, transport: Transport) -> tuple[ScheduleRow, ...]:
    """Return every node's schedule and its latest result. Read-only."""
    probe = read_schedule_status(SchedulePaths(fleet.etcd.snapshots))

    def query_host(host: Host) -> ScheduleRow:
        reader, around = NodeReader(host, transport), runtime_of(fleet, host).neighbours([ROLLING])
        results = reader.run_batch([probe, around])
        found = reader.parse(probe, results[0])
        rolling, _ = reader.try_parse(around, results[1])
        return ScheduleRow(host.name, found, next(iter(rolling or ()), None), describe_schedule_problem(found))

    found = probe_hosts(fleet.hosts, query_host)
    return tuple(
        ScheduleRow(name, None, problem=value.reason) if isinstance(value, RemoteError) else value
        for name, value in found.items()
    )


def describe_schedule_problem(status: ScheduleStatus) -> str:
    """Return what is wrong with a node's schedule; empty if it is fine or not installed."""
    if not status.installed:
        return ""
    if not status.means:
        return _("the script is installed, but nothing runs it; run `fleetrecover snapshot schedule` again")
    if status.outcome == "failed":
        return _(
            "{message} ({failures} in a row); nothing was removed", message=status.message, failures=status.failures
        )
    if 0 < status.revision < status.most:
        return _(
            "pruning is paused: etcd is {behind:,} revisions behind a saved snapshot, so it was wiped, restored or rolled "
            "back. Check with `fleetrecover diagnose`. If this is expected, run `fleetrecover snapshot schedule` again",
            behind=status.most - status.revision,
        )
    if status.good is not None and status.clock - status.good > LATE * max(status.every, 60):
        return _("the last good snapshot is {minutes:,.0f} min old", minutes=(status.clock - status.good) / 60)
    return ""
