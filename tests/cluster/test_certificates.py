"""Parsing of certificates, their validity, and the findings for invalid ones."""

import subprocess
from dataclasses import replace
from datetime import datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from fleetrecover.cluster.certificates import list_tls_file_faults, parse_and_check_certificate
from fleetrecover.diagnosis.rules.certificates import (
    certificate_validity_findings,
    expired_quorum_finding,
    tls_file_findings,
)
from fleetrecover.facts import Certificate, FileFault
from fleetrecover.lab.pki import NOT_AFTER, Authority
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from tests.diagnosis.builders import unreachable_node
from tests.fakes.surveys import TAKEN, node, survey

NOW, SECOND, DAY = datetime.fromisoformat(TAKEN), timedelta(seconds=1), timedelta(days=1)
FILES = CertificateFiles("/ssl/n.pem", "/ssl/n-key.pem", "/ssl/ca.pem")


def pem(begins: datetime = NOW - 9 * DAY, ends: datetime = NOW + DAY) -> bytes:
    """All have one name and one key: each is the CA of every other."""
    key, name = Ed25519PrivateKey.from_private_bytes(bytes(32)), x509.Name.from_rfc4514_string("CN=n")
    return (
        x509.CertificateBuilder(name, name, key.public_key(), 1, begins, ends)
        .sign(key, None)
        .public_bytes(Encoding.PEM)
    )


def read(cert: bytes, ca: bytes = b"", *, state: str = "there", key: str = "there", at: datetime = NOW) -> Certificate:
    return parse_and_check_certificate(CertificateBytes(FILES, cert, ca, None, (state, key, "there")), at)


@pytest.mark.parametrize(
    ("content", "state", "key", "problem"),
    [
        (b"", "hidden", "there", "the login user may not read it"),
        (b"", "missing", "hidden", "the file is not there, or cannot be read"),
        (b"junk", "foreign", "there", "holds no certificate in PEM"),
    ],
)
def test_an_unreadable_certificate_has_a_reason_and_is_not_expired(
    content: bytes, state: str, key: str, problem: str
) -> None:
    found = read(content, state=state, key=key)
    assert (found.problem, found.hidden, found.expired) == (problem, state == "hidden", False)


def test_a_certificate_is_parsed_even_if_its_key_is_missing() -> None:
    found = read(pem(), key="missing")
    assert (found.subject, found.problem, found.faults) == (
        "n",
        None,
        (FileFault(FILES.key, "is missing", absent=True),),
    )


@pytest.mark.parametrize(
    ("at", "expired"), [(NOW - SECOND, True), (NOW, False), (NOW + DAY, False), (NOW + DAY + SECOND, True)]
)
def test_a_certificate_is_valid_in_its_first_and_last_second(at: datetime, expired: bool) -> None:
    assert read(pem(NOW, NOW + DAY), at=at).expired is expired


@pytest.mark.parametrize(("days", "ended"), [([1], ""), ([0], ""), ([-1, 1], ""), ([-2, -1], "2026-01-01T12:00:00Z")])
def test_a_ca_bundle_expires_with_its_last_certificate(days: list[int], ended: str) -> None:
    assert read(pem(), b"".join(pem(ends=NOW + each * DAY) for each in days)).ca_ended == ended


@pytest.mark.parametrize(("key", "told"), [(FILES.key, FILES.key), ("", FILES.cert)])
def test_a_key_mismatch_names_the_key_file_if_it_is_known(key: str, told: str) -> None:
    odd = replace(read(pem()), key=key, key_matches=False)
    assert [fault.path for fault in list_tls_file_faults(node(1, certificates=(odd,)))] == [told]


def test_no_file_is_copied_from_a_host_whose_etcd_does_not_use_it() -> None:
    lacking = node(1, certificates=(read(pem(), key="missing"),))
    other = node(2, certificates=(replace(read(pem()), key="/ssl/other-key.pem"),))
    [found] = tls_file_findings(survey(lacking, other), lacking)
    assert found.advice.startswith("restore the matching file from a backup")


def test_with_a_clock_behind_the_advice_is_to_correct_it_and_not_to_renew() -> None:
    behind = node(1, certificates=(read(pem(NOW - SECOND), at=NOW - DAY),), clock_offset=-DAY.total_seconds())
    [found] = certificate_validity_findings(survey(behind), behind)
    assert found.message.endswith("is not valid before 2026-01-02T11:59:59Z")
    assert found.advice.startswith("etcd1's clock shows 2026-01-01") and ": correct it" in found.advice


def test_a_certificate_that_became_valid_after_the_probe_is_accepted() -> None:
    there = node(1, certificates=(read(pem(NOW), at=NOW - SECOND),))
    assert not list(certificate_validity_findings(survey(there), there))


@pytest.mark.parametrize("begins", [NOW - DAY, NOW])
def test_a_certificate_that_expires_in_the_second_of_the_survey_must_be_renewed(begins: datetime) -> None:
    there = node(1, certificates=(read(pem(begins, NOW), at=NOW + SECOND / 2),))
    [found] = certificate_validity_findings(survey(there), there)
    assert found.message.endswith("expired 2026-01-02T12:00:00Z") and found.advice.startswith("renew it")


@pytest.mark.parametrize(("late", "good", "silent", "told"), [(1, 2, 0, None), (2, 1, 0, "etcd1"), (1, 0, 2, "etcd1")])
def test_expired_certificates_block_if_too_few_reachable_members_have_valid_ones(
    late: int, good: int, silent: int, told: str | None
) -> None:
    held = [read(pem(ends=NOW - DAY))] * late + [read(pem())] * good
    there = [node(number, certificates=(each,)) for number, each in enumerate(held, 1)]
    found = expired_quorum_finding(survey(*there, *(unreachable_node(8 + number) for number in range(silent))))
    assert (found.node if found else None) == told


@pytest.mark.filterwarnings("error")
def test_a_ca_with_the_serial_number_zero_is_checked_when_cryptography_rejects_it() -> None:
    authority, other = Authority(), Authority()
    with pytest.raises((Warning, ValueError), match="serial"):
        x509.load_pem_x509_certificate(authority.certificate)
    issued = authority.issue("n", ["10.0.0.1"], []).certificate
    assert read(issued, other.certificate + authority.certificate).ca_matches is True
    assert read(issued, other.certificate).ca_matches is False
    assert read(issued, authority.certificate, at=NOT_AFTER + DAY).ca_ended == "2049-01-01T00:00:00Z"
    itself = read(authority.certificate, authority.certificate)
    assert (itself.subject, itself.problem, itself.ca_matches) == ("kube-ca", None, None)


RSA, ECDSA = "rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-256"


def self_signed(key: str) -> bytes:
    request = f"openssl req -x509 -newkey {key} -nodes -keyout /dev/null -subj /CN=ca"
    return subprocess.run(request.split(), capture_output=True, check=True).stdout


@pytest.mark.parametrize("key", [f"{RSA} -sha1", f"{ECDSA} -sha1", f"{RSA} -md5"])
def test_a_signature_with_an_old_hash_is_unknown_unless_no_ca_has_the_issuers_name(key: str) -> None:
    signed = self_signed(key)
    assert read(signed, pem() + signed).ca_matches is None
    assert read(signed, pem()).ca_matches is False


@pytest.mark.parametrize(
    ("key", "other_key"),
    [
        (ECDSA, RSA),
        (RSA, ECDSA),
        (f"{RSA} -sigopt rsa_padding_mode:pss", ECDSA),
        ("ed25519", ECDSA),
        (ECDSA, "ed25519"),
    ],
)
def test_a_ca_with_the_issuers_name_and_another_type_of_key_is_not_the_issuer(key: str, other_key: str) -> None:
    signed, other = self_signed(key), self_signed(other_key)
    assert read(signed, other).ca_matches is False
    assert read(signed, other + signed).ca_matches is True
