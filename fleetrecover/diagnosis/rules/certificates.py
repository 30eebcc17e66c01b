"""Findings about the certificate files that etcd's configuration names."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.cluster.certificates import files_missing
from fleetrecover.cluster.members import addresses_of, quorum
from fleetrecover.commands.shell import quote
from fleetrecover.diagnosis.advice import on_host, to_add
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.facts import Certificate, FileFault, NodeFacts, Survey
from fleetrecover.util.timestamps import iso, seconds


def file_findings(survey: Survey, node: NodeFacts) -> tuple[Finding, ...]:
    """An error for each of them, with where a good one can be had."""
    return tuple(
        Finding(
            Severity.ERROR,
            node.name,
            "certificate-key" if fault.what.startswith("does not belong") else "certificate-file",
            f"{node.name}: {fault.path} {fault.what}",
            _remedy(survey, node, fault),
        )
        for fault in files_missing(node)
    )


def start_blocked_by_files(survey: Survey, hosts: tuple[str, ...]) -> Finding | None:
    """The first file with which etcd would not start on any of these hosts; None where all have theirs."""
    found = [finding for host in hosts for finding in file_findings(survey, survey.node(host))]
    return next(iter(found), None)


def _remedy(survey: Survey, node: NodeFacts, fault: FileFault) -> str:
    """Copy it from a node that has it; else put it back: a certificate and its key are each node's own."""
    donor = next((other for other in survey.nodes if _has(other, fault.path)), None)
    if donor is not None and not fault.what.startswith("does not belong"):
        path = quote(fault.path)
        give, take = on_host(survey.fleet, donor.host, f"cat {path}"), on_host(survey.fleet, node.host, f"tee {path}")
        return f"copy it from {donor.name}: `{give} | {take} >/dev/null`, then `fleetrecover recover`"
    return (
        "put the matching file back from a backup, or issue the pair anew (RKE: `rke cert rotate`, Rancher: Rotate "
        "Certificates), then give the same command again"
    )


def _has(node: NodeFacts, path: str) -> bool:
    """Whether the node's etcd names that very file, and nothing is wrong with it."""
    named = {name for each in node.certificates for name in (each.path, each.key, each.ca)}
    return node.reachable and path in named and path not in {fault.path for fault in files_missing(node)}


def validity(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """An error for each certificate of a node that nobody accepts now."""
    now = (seconds(survey.taken_at) or 0.0) + (node.clock_offset or 0.0)
    for found in node.certificates:
        where = f"{node.name}: certificate {found.path}"
        if found.problem:
            continue
        begins, ends = seconds(found.not_before) or 0.0, seconds(found.not_after) or 0.0
        if found.expired and not begins <= now < ends:  # it may have become valid since it was read
            word = f"is not valid before {found.not_before}" if now < begins else f"expired {found.not_after}"
            clock = f"it is {iso(now)} by {node.name}'s clock: set that (chrony, timedatectl), then give the same command again"
            yield Finding(Severity.ERROR, node.name, EXPIRED, f"{where} {word}", clock if now < begins else RENEW)
        if found.ca_ended:
            message = (
                f"{where} was issued by a CA that expired {found.ca_ended}: no member and no client is let in with it"
            )
            advice = (
                "renew the CA, and the certificates with it (RKE: `rke cert rotate --rotate-ca`), then give the same command "
                "again"
            )
            yield Finding(Severity.ERROR, node.name, "certificate-ca-expired", message, advice)


def nobody_let_in(survey: Survey) -> Finding | None:
    """That too few hosts at hand have certificates that are accepted to find a quorum; None where enough have."""
    there = [node for node in survey.nodes if node.accessible]
    late = [finding for node in there for finding in validity(survey, node)]
    good = len(there) - len({finding.node for finding in late})
    return late[0] if late and good < quorum(len(there)) else None


EXPIRED = "certificate-expired"
RENEW = "renew it (RKE: `rke cert rotate`, Rancher: Rotate Certificates), then give the same command again"
SOON = 30 * 86400.0


def certificate_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    now = (seconds(survey.taken_at) or 0.0) + (node.clock_offset or 0.0)
    yield from file_findings(survey, node)
    yield from validity(survey, node)
    for found in node.certificates:
        where = f"{node.name}: certificate {found.path}"
        if found.hidden:
            yield Finding(Severity.INFO, node.name, "certificate-hidden", f"{where}: {found.problem}", to_add(node))
            continue
        if found.problem and any(fault.path == found.path for fault in found.faults):
            continue
        if found.problem:
            yield Finding(Severity.WARNING, node.name, "certificate-unread", f"{where}: {found.problem}", RENEW)
            continue
        if not found.expired and (ends := seconds(found.not_after)) is not None and ends - now < SOON:
            days = (ends - now) / 86400
            message = f"{where} expires in {days:.0f} days, {iso(ends)}"
            yield Finding(Severity.WARNING, node.name, "certificate-expires", message, RENEW)
        if found.ca_matches is False:
            message = f"{where} was not issued by the CA that etcd is told to trust"
            yield Finding(
                Severity.ERROR, node.name, "certificate-ca", message, "put certificates of one CA on all nodes"
            )
        yield from _names(node, found, where)


def _names(node: NodeFacts, found: Certificate, where: str) -> Iterator[Finding]:
    wanted = addresses_of(node)
    if found.names and wanted and not wanted & set(found.names):
        told = ", ".join(sorted(wanted))
        yield Finding(
            Severity.WARNING,
            node.name,
            "certificate-names",
            f"{where} is for {', '.join(found.names)}, and for none of {told}",
            "peers and clients will refuse it; issue one for this node's address",
        )
