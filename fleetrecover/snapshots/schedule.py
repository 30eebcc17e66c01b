"""Scheduled snapshots: a script on each node, run by systemd, by cron, or by a shell loop if the node has neither."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass

from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.events import Events
from fleetrecover.cluster.instances import own_of
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.base import Action
from fleetrecover.commands.restore import Dependent
from fleetrecover.commands.schedule import (
    LOOP,
    Schedule,
    SchedulePaths,
    ScheduleStatus,
    install_schedule,
    remove_schedule,
    schedule_status,
)
from fleetrecover.errors import CommandFailed, InputError, Refused, RemoteError, StoppedPartWay
from fleetrecover.facts import NodeFacts
from fleetrecover.language import _, formatted, joined
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.ending import advice_of
from fleetrecover.remote import fan_out, look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots._v2_keys import note_v2_keys
from fleetrecover.snapshots.permissions import refuse_without_snapshots
from fleetrecover.snapshots.save import recorded_members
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


def schedule(fleet: Fleet, transport: Transport, events: Events, wanted: Schedule) -> tuple[ScheduleRow, ...]:
    """Install the schedule on every accessible node. Raises Refused if there is none, and StoppedPartWay if any fails."""
    if wanted.keep_for and wanted.keep_for < wanted.every:
        raise InputError(_("--for is shorter than --every: each snapshot would be removed before the next one"))
    survey = take_survey(fleet, transport, logs=False)
    nodes = {node.name: node for node in survey.nodes if node.accessible}
    if not nodes:
        raise Refused(_("no node can be reached; nothing was changed"), hint=_("`fleetrecover survey` shows why"))
    refuse_without_snapshots(fleet, transport)
    provide_binaries(survey, transport, events)
    paths, members = SchedulePaths(fleet.etcd.snapshots), recorded_members(survey, events)

    def one(host: Host) -> str:
        return install(fleet, transport, nodes[host.name], paths, wanted, members)

    found = fan_out([node.host for node in nodes.values()], one)
    failed = {name: value.message for name, value in found.items() if isinstance(value, RemoteError)}
    failed |= {n.name: n.problem.message if n.problem else "away" for n in survey.nodes if not n.accessible}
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
                login=paths.login,
            )
        )
    for node in survey.healthy[:1]:
        note_v2_keys(survey, transport, events, node)
    rows = status(fleet, transport)
    for row in rows:
        if row.rolling is not None and row.rolling.running:
            events.note(
                _(
                    "{node}: RKE's {rolling} also runs there. Each schedule removes only its own snapshots",
                    node=row.node,
                    rolling=ROLLING,
                )
            )
    if failed:
        reasons = joined("; ", (formatted("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(_("not scheduled everywhere: {details}", details=reasons), hint=advice_of(found.values()))
    return rows


def install(
    fleet: Fleet, transport: Transport, node: NodeFacts, paths: SchedulePaths, wanted: Schedule, members: bytes = b""
) -> str:
    """Install the schedule on one node, and return the scheduler that runs it. Raises CommandFailed."""
    own = own_of(fleet, node)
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
    script = rt.schedule_script(ctl, own.given_name, inside, outside, paths, wanted)
    scheduler = NodeReader(node.host, transport).read(rt.scheduler())
    action = install_schedule(paths, script, scheduler, wanted.every, members, ctl.logs_in)
    _run(transport, node.host, action)
    return scheduler


def unschedule(fleet: Fleet, transport: Transport) -> tuple[ScheduleRow, ...]:
    """Remove the schedule from every node, keeping the snapshots. Raises Refused, StoppedPartWay."""
    refuse_without_snapshots(fleet, transport)
    action = remove_schedule(SchedulePaths(fleet.etcd.snapshots))
    found = fan_out(fleet.hosts, lambda host: _run(transport, host, action))
    failed = {name: value.message for name, value in found.items() if isinstance(value, RemoteError)}
    rows = status(fleet, transport)
    if failed:
        reasons = joined("; ", (formatted("{}: {}", name, why) for name, why in failed.items()))
        raise StoppedPartWay(
            _("the schedule is still on some nodes: {details}", details=reasons),
            hint=advice_of(found.values()),
        )
    return rows


def _run(transport: Transport, host: Host, action: Action) -> None:
    [result] = transport.batch(host, [action.command])
    if not result.ok:
        reason = result.error_text[-300:] or _("exit code {exit_code}", exit_code=result.exit_code)
        raise CommandFailed(
            host.name, formatted("{}: {}", action.command.name, reason), exit_code=result.exit_code, stderr=reason
        )


def status(fleet: Fleet, transport: Transport) -> tuple[ScheduleRow, ...]:
    """Return every node's schedule and its latest result. Read-only."""
    probe = schedule_status(SchedulePaths(fleet.etcd.snapshots))

    def one(host: Host) -> ScheduleRow:
        reader, around = NodeReader(host, transport), runtime_of(fleet, host).neighbours([ROLLING])
        results = reader.batch([probe, around])
        found = reader.parse(probe, results[0])
        rolling, _ = reader.attempt(around, results[1])
        return ScheduleRow(host.name, found, next(iter(rolling or ()), None), problem_of(found))

    found = look_at(fleet.hosts, one)
    return tuple(
        ScheduleRow(name, None, problem=value.reason) if isinstance(value, RemoteError) else value
        for name, value in found.items()
    )


def problem_of(status: ScheduleStatus) -> str:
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
