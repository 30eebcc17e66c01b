"""Findings about supervisors that would restart or recreate etcd after we have stopped it.

A supervisor ignores the container's restart policy, and would start etcd on the directory that we have just wiped.
With the initial cluster state `new`, that bootstraps a new, empty cluster. So every supervisor is reported, and a plan
that would stop a supervised container is refused. The exception is a systemd unit that we can keep from starting.
"""

from collections.abc import Iterator

from fleetrecover.cluster.instances import describe_instance, instance_noun_for
from fleetrecover.cluster.supervisors import describe_why_unit_unblockable, units_running_etcd_directly
from fleetrecover.diagnosis.advice import format_ssh_line, systemd_inventory_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import Container, NodeFacts, Supervisor, SupervisorKind, Survey
from fleetrecover.language import N_, _, format_commands, format_text
from fleetrecover.runtime import MANAGERS, Manager, find_container_managers, manual, uses_systemd_unit


def supervisor_findings(survey: Survey) -> list[Finding]:
    """Return a finding for each supervised container, and for each unit that runs another etcd on a node."""
    found: list[Finding] = []
    for node in survey.nodes:
        for container in node.containers:
            if container.created_for_role is not None or container.is_isolated:
                continue
            found += [
                _supervised_container_finding(survey, node, container, manager)
                for manager in find_container_managers(container, node.starters)
            ]
        found += [
            *other_etcd_unit_findings(survey, node),
            *_still_blocked_unit_findings(survey, node),
            *_disabled_cron_findings(survey, node),
        ]
    return found


MANAGED_BY = {
    code: FindingType(
        f"managed-by-{code}",
        Severity.INFO,
        "{node}: {instance} {supervised}",
        N_(
            "`recover` keeps it from starting during a recovery, then releases it and starts it again if it was running"
        ),
        check="managers",
        meaning=N_("etcd's container is started or managed by the supervisor that this code names"),
    )
    for code in MANAGERS
}
"""One type for each kind of supervisor."""


def _supervised_container_finding(survey: Survey, node: NodeFacts, container: Container, manager: Manager) -> Finding:
    """Return the finding that `survey` and `diagnose` show. A unit that we can keep from starting is only a note."""
    if manager.starter is None or describe_why_unit_unblockable(node, manager.starter):
        return stop_supervisor_finding(survey, node, container, manager)
    return MANAGED_BY[manager.code].build_finding(
        node.name, instance=describe_instance(survey, node, container), supervised=manager.what
    )


def stop_supervisor_finding(survey: Survey, node: NodeFacts, container: Container, manager: Manager) -> Finding:
    """Return the finding for a supervisor that the operator has to stop by hand."""
    # We never stop a healthy member, so its supervisor does no harm.
    severity = Severity.INFO if manager.harmless or node.is_healthy else Severity.ERROR
    why = describe_why_unit_unblockable(node, manager.starter) if manager.starter is not None else ""
    advice = (
        format_text("`{}` {}", OnHost(survey.fleet, node.host, manager.command), manager.advice)
        if manager.command
        else manager.advice
    )
    return MANAGED_BY[manager.code].build_finding(
        node.name,
        severity=severity,
        instance=describe_instance(survey, node, container),
        supervised=format_text("{} ({})", manager.what, why) if why else manager.what,
        advice=_("before any recovery of this node: {advice}", advice=advice) if node.is_healthy else advice,
    )


CRON_DISABLED = FindingType(
    "switched-off",
    Severity.INFO,
    N_("{node}: a line of {file} was commented out for the recovery: {line}"),
    N_("`{command}` enables it again"),
    always_shown=True,
)


def _disabled_cron_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report cron lines that were commented out for a recovery, once the node is healthy again."""
    for starter in node.starters:
        if starter.kind is SupervisorKind.CRON and not starter.enabled and node.is_healthy:
            command = OnHost(survey.fleet, node.host, manual.toggle_cron_lines(starter.name))
            yield CRON_DISABLED.build_finding(
                node.name, file=starter.name, line=starter.commands[:120], command=command
            )


UNIT_STILL_HELD = FindingType(
    "unit-held",
    Severity.WARNING,
    N_("{node}: the unit {unit} is still blocked from starting by run {owner}, which is not open"),
    N_("to release it: `{command}`; `{recover}` also releases it if it changes this node"),
    check="managers",
)


def _still_blocked_unit_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report units that are still kept from starting by a run that has finished or never began."""
    open_runs = {run_dir.run for run_dir in node.open_run_dirs()}
    for starter in node.starters:
        if starter.held_by and starter.held_by not in open_runs:
            release = manual.unblock_unit_command(starter.name, start=starter.was_active and not starter.active)
            command = OnHost(survey.fleet, node.host, release)
            yield UNIT_STILL_HELD.build_finding(node.name, unit=starter.name, owner=starter.held_by, command=command)


def other_etcd_unit_findings(survey: Survey, node: NodeFacts) -> list[Finding]:
    """Return a finding for each unit that runs another etcd. A running one is an error: it may use the same data."""
    return [_other_etcd_unit_finding(survey, node, starter) for starter in units_running_etcd_directly(node)]


OTHER_ETCD_UNIT = FindingType(
    "etcd-unit",
    Severity.WARNING,
    N_("{node}: the unit {unit} is running and starts {etcd}"),
    N_("{if_ours}if nothing uses it: {disable}"),
    check="managers",
)

ENABLED_ETCD_UNIT = OTHER_ETCD_UNIT.with_wording(N_("{node}: the unit {unit} is enabled at boot and starts {etcd}"))


def _other_etcd_unit_finding(survey: Survey, node: NodeFacts, starter: Supervisor) -> Finding:
    if node.containers:
        etcd = _("a second etcd besides the {noun}'s", noun=instance_noun_for(survey, node))
    elif uses_systemd_unit(survey.fleet, node.host):
        etcd = _("an etcd that the inventory does not name")
    else:
        etcd = _("etcd without a {noun}", noun=instance_noun_for(survey, node))
    return (OTHER_ETCD_UNIT if starter.active else ENABLED_ETCD_UNIT).build_finding(
        node.name,
        severity=Severity.ERROR if starter.active else Severity.WARNING,
        unit=starter.name,
        etcd=etcd,
        if_ours=""
        if node.containers
        else _("if it belongs to this cluster, {by_unit}; ", by_unit=systemd_inventory_advice(node, starter)),
        disable=format_commands(format_ssh_line(survey.fleet, node.host, manual.disable_unit(starter.name))),
    )
