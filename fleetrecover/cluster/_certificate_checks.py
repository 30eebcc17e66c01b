"""Whether a certificate can be used, and whom it names."""

from __future__ import annotations

import ipaddress

from fleetrecover.cluster.members import addresses_of
from fleetrecover.facts import Certificate, NodeFacts


def covers(name: str, host: str) -> bool:
    """Return whether a subject alternative name is valid for a host name or address.

    >>> covers("*.example.com", "a.Example.com"), covers("*.example.com", "a.b.example.com"), covers("fd00::1", "fd00:0::1")
    (True, False, True)
    """
    try:
        return str(ipaddress.ip_address(host)) == name
    except ValueError:
        host = host.lower().rstrip(".")
        return name.lower().rstrip(".") in (host, f"*.{host.partition('.')[2]}")


def names_host(certificate: Certificate, node: NodeFacts) -> bool:
    """Return whether a certificate is for one of a host's names or addresses. One without any has only its subject."""
    peer_hosts = (host for each in node.certificates for host in each.peer_hosts)
    hosts = {*addresses_of(node), *peer_hosts, node.hostname} - {"", "localhost"}
    if not certificate.names:
        return any(f"-{certificate.subject}".endswith(f"-{host}") for host in hosts)
    return any(covers(name, host) for name in certificate.names for host in hosts)


def is_usable(found: Certificate) -> bool:
    """Return whether etcd could run with a certificate, its key and its CA."""
    is_mismatched = found.key_matches is False or found.ca_matches is False
    return not (found.faults or found.problem or found.expired or is_mismatched)
