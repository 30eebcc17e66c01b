"""PURE: findings about what etcd stands on: certificates, clocks, alarms, space, ports, leftovers, restart policies."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules.certificates import certificate_findings
from fleetrecover.diagnosis.rules.instances import crash_findings, policy_findings, stray_container_findings
from fleetrecover.diagnosis.rules.runs import backup_findings
from fleetrecover.facts import NodeFacts, Survey

CLOCK_WARNING = 1.0
CLOCK_ERROR = 30.0
SPACE_MARGIN = 64 * 1024 * 1024


def surroundings(survey: Survey) -> Iterator[Finding]:
    """Every finding of that kind, node by node."""
    for node in survey.nodes:
        if not node.reachable:
            continue
        yield from _clock(node)
        yield from certificate_findings(survey, node)
        yield from _alarms(survey, node)
        yield from _space(node)
        yield from _ports(survey, node)
        yield from stray_container_findings(survey, node)
        yield from policy_findings(survey, node)
        yield from crash_findings(survey, node)
    yield from backup_findings(survey)


def _clock(node: NodeFacts) -> Iterator[Finding]:
    offset = node.clock_offset
    if offset is None or abs(offset) < CLOCK_WARNING:
        return
    direction = "ahead of" if offset > 0 else "behind"
    yield Finding(
        Severity.WARNING,
        node.name,
        "clock",
        f"{node.name}'s clock is {abs(offset):,.1f} s {direction} this machine's",
        "set it (chrony, timedatectl): certificates and leases depend on it"
        + ("; an offset this large makes fresh certificates invalid" if abs(offset) >= CLOCK_ERROR else ""),
    )


def _alarms(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Alarms of a member that could not be asked: those that its database tells of."""
    if node.alarms is not None or node.db is None:
        return
    for alarm in node.db.alarms:
        yield Finding(
            Severity.WARNING,
            node.name,
            "alarm",
            f"{node.name}'s database has the alarm {alarm.kind} of member {alarm.member_id:x}",
            "a recovery keeps it; `fleetrecover verify` says what to type against it once etcd runs",
        )


def _space(node: NodeFacts) -> Iterator[Finding]:
    data = node.data
    if data is None or not data.exists:
        return
    need = data.size + SPACE_MARGIN
    if data.free < SPACE_MARGIN:
        left = f"only {data.free / 1e6:,.0f} MB are free" if data.free >= 1e6 else "no space is left"
        message = f"{node.name}: {left} on the filesystem of {data.real}: etcd cannot write there"
        advice = f"free {(need - data.free) / 1e6:,.0f} MB on it, then give the same command again"
        yield Finding(Severity.ERROR, node.name, "space", message, advice)
    elif data.wal and not data.wal_shared and data.wal_free < SPACE_MARGIN:
        message = f"{node.name}: only {data.wal_free / 1e6:,.0f} MB are free on the filesystem of {data.wal}: etcd cannot write "
        message += "its log there"
        advice = f"free {(SPACE_MARGIN + data.wal_size - data.wal_free) / 1e6:,.0f} MB on it, then give the same command again"
        yield Finding(Severity.ERROR, node.name, "space", message, advice)
    elif data.has_member and data.free < need:
        yield Finding(
            Severity.WARNING,
            node.name,
            "space",
            f"{node.name}: {data.free / 1e6:,.0f} MB are free; as survivor its copy would need {need / 1e6:,.0f} MB",
            f"free {(need - data.free) / 1e6:,.0f} MB on the filesystem of {data.real}, or have it kept on another one of that "
            "node: `recover --work-dir DIR`",
        )


def _ports(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    for port in node.ports:
        try:
            other = survey.node(port.name)
        except KeyError:
            continue
        if port.answer == "silent" and other.reachable:
            yield Finding(
                Severity.WARNING,
                node.name,
                "peer-port",
                f"{node.name} gets no answer from {port.name} at {port.address}:{port.port}",
                "look at the firewalls between them: members that cannot reach each other elect no leader",
            )
        elif port.answer == "refused" and other.up and other.status is not None:
            yield Finding(
                Severity.WARNING,
                node.name,
                "peer-port",
                f"{node.name} is refused by {port.name} at {port.address}:{port.port}, though etcd runs there",
                "see --listen-peer-urls there, and the firewalls between them",
            )
