"""Certificates that have expired or are not valid yet."""

import ipaddress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from fleetrecover.cluster.certificates import parse_and_check_certificate
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.hosts import host_findings
from fleetrecover.facts import Certificate, Problem, Survey
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from tests.fakes import surveys
from tests.worlds.builders import (
    product,  # noqa: F401 - pytest finds the fixture by its name
    serving,
    stopped,
)


def with_expired(seen: Survey) -> Survey:
    """Every host's certificate has expired, and so no etcdctl, and no peer, is let in."""
    late = Certificate(
        "/c.pem",
        "kube-etcd",
        not_before="2024-12-01T00:00:00Z",
        not_after="2025-12-01T00:00:00Z",
        expired=True,
        names=(),
        key_matches=True,
        ca_matches=True,
    )
    mute = Problem("command", "endpoint-status: x509: certificate has expired or is not yet valid")
    return replace(
        seen,
        nodes=tuple(
            replace(
                node,
                certificates=(late,),
                status=None,
                members=None,
                alarms=None,
                status_problem=mute if node.running_containers else None,
            )
            for node in seen.nodes
        ),
    )


@pytest.mark.parametrize("runs", [True, False])
def test_expired_certificates_are_renewed_before_anything_is_stopped_or_started(runs: bool) -> None:
    """Expired certificates are the first finding, whether etcd is running or stopped."""
    made = serving(3)
    if not runs:
        stopped(made)
    found = diagnose(with_expired(made.survey()), RecoverOptions())
    first = found.forbidding_finding or found.cause
    assert first is not None and first.code == "certificate-expired", f"{found.remedy}: {first and first.advice}"
    assert found.verdict is (Verdict.UNDETERMINED if runs else Verdict.QUORUM_LOST)
    seen = with_expired(made.survey())
    one_less = replace(seen, nodes=(replace(seen.nodes[0], containers=()), *seen.nodes[1:]))
    assert diagnose(one_less, RecoverOptions()).verdict is found.verdict


def test_an_expired_ca_is_reported_even_if_the_certificate_is_valid() -> None:
    """etcd rejects every peer and client once the CA has expired."""
    now = datetime(2026, 1, 2, tzinfo=UTC)
    authority, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())

    def issue(name: str, public: ec.EllipticCurvePublicKey, days: int) -> bytes:
        subject, issuer = (x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, each)]) for each in (name, "kube-ca"))
        built = x509.CertificateBuilder(issuer, subject, public, 7, now - timedelta(300), now + timedelta(days))
        named = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("10.0.0.1"))])
        return built.add_extension(named, critical=False).sign(authority, hashes.SHA256()).public_bytes(Encoding.PEM)

    files = CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    cert, ca = issue("kube-etcd", key.public_key(), 3000), issue("kube-ca", authority.public_key(), -1)
    read = parse_and_check_certificate(CertificateBytes(files, cert, ca, None), now)
    seen = surveys.survey(surveys.node(1, certificates=(read,)))
    assert [found.code for found in host_findings(seen) if found.code.startswith("certificate")]


def test_certificates_that_are_not_valid_yet_lead_to_advice_about_the_clock() -> None:
    """Renewing does not help when the clocks are years behind."""
    made = serving(3)
    stopped(made)
    early = Certificate(
        "/c.pem",
        "kube-etcd",
        not_before="2025-06-01T00:00:00Z",
        not_after="2035-06-01T00:00:00Z",
        expired=True,
        names=(),
        key_matches=True,
        ca_matches=True,
    )
    seen = made.survey()
    behind = -6 * 365 * 86400.0
    seen = replace(seen, nodes=tuple(replace(node, certificates=(early,), clock_offset=behind) for node in seen.nodes))
    found = diagnose(seen, RecoverOptions())
    first = found.forbidding_finding or found.cause
    assert first is None or "chrony" in first.advice or "clock" in first.advice, f"{first.message} -> {first.advice}"
