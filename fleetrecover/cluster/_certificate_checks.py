"""Whether a certificate can be used, and whom it names."""

from __future__ import annotations

import ipaddress

from fleetrecover.cluster.members import addresses_of
from fleetrecover.facts import Certificate, NodeFacts


def san_matches_host(name: str, host: str) -> bool:
    """Return whether a subject alternative name is valid for a host name or address.

    >>> san_matches_host("*.example.com", "a.Example.com"), san_matches_host("*.example.com", "a.b.example.com"), san_matches_host("fd00::1", "fd00:0::1")
    (True, False, True)
    """
    try:
        return str(ipaddress.ip_address(host)) == name
    except ValueError:
        host = host.lower().rstrip(".")
        return name.lower().rstrip(".") in (host, f"*.{host.partition('.')[2]}")


def is_certificate_for_host(certificate: Certificate, node: NodeFacts) -> bool:
    """Return whether a certificate is for one of a host's names or addresses. One without any has only its subject."""
    peer_hosts = (host for each in node.certificates for host in each.peer_hosts)
    hosts = {*addresses_of(node), *peer_hosts, node.hostname} - {"", "localhost"}
    if not certificate.names:
        return any(f"-{certificate.subject}".endswith(f"-{host}") for host in hosts)
    return any(san_matches_host(name, host) for name in certificate.names for host in hosts)


def is_certificate_usable(certificate: Certificate) -> bool:
    """Return whether etcd could run with a certificate, its key and its CA."""
    is_mismatched = certificate.key_matches is False or certificate.ca_matches is False
    return not (certificate.faults or certificate.problem or certificate.expired or is_mismatched)
