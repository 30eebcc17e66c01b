"""Which certificates and keys a host may be given, from another host or from RKE's state in etcd."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.cluster.certificates import parse_and_check_certificate
from fleetrecover.docker.spec import ContainerSpec, ImageConfig
from fleetrecover.errors import FormatError
from fleetrecover.lab.pki import NOT_AFTER, Authority
from fleetrecover.planning.certificates import _choose_private_key_owner
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from fleetrecover.survey.prerequisites import _may_be_copied, _public_key_digest
from fleetrecover.survey.rke_state import _describe_certificate_problem, _extract_state_json
from tests.fakes.surveys import node, survey

CA, HOST = Authority(), node(3)
OWN = CA.issue("kube-etcd", [HOST.host.address], ["localhost"])
OTHERS = CA.issue("kube-etcd", ["192.0.2.9", "127.0.0.1"], ["localhost"])
FILES = CertificateFiles("/ssl/a.pem", "/ssl/a-key.pem", "/ssl/ca.pem")


def found(
    cert: bytes, key: bytes | None, ca: bytes = CA.certificate, files: CertificateFiles = FILES
) -> CertificateBytes:
    """Without `key`, the host has no openssl to read it with."""
    return CertificateBytes(files, cert, ca, key and _public_key_digest(key), ("there", "there", "there"))


@pytest.mark.parametrize(
    ("there", "is_copied"),
    [
        pytest.param(found(OWN.certificate, OWN.key), True, id="its own"),
        pytest.param(found(OWN.certificate, None), True, id="unchecked, and named after the certificate"),
        pytest.param(found(OWN.certificate, None, files=replace(FILES, key="/ssl/ca-key.pem")), False, id="unchecked"),
        pytest.param(found(OTHERS.certificate, OTHERS.key), False, id="another host's"),
        pytest.param(found(CA.certificate, CA.key), False, id="the CA's"),
        pytest.param(found(OWN.certificate, OWN.key, CA.certificate + CA.key), False, id="inside the CA's file"),
    ],
)
def test_only_the_hosts_own_key_is_copied(there: CertificateBytes, is_copied: bool) -> None:
    paths = there.files.cert, there.files.key, there.files.ca
    assert _may_be_copied(HOST, paths, there, parse_and_check_certificate(there, datetime.now(UTC))) is is_copied


def test_the_key_of_a_ca_is_not_copied_even_if_it_names_the_host() -> None:
    named = Authority(HOST.host.address)
    there = found(named.certificate, named.key, named.certificate)
    assert not _may_be_copied(HOST, [FILES.key], there, parse_and_check_certificate(there, datetime.now(UTC)))


@pytest.mark.parametrize(
    ("spec", "directory", "owner"),
    [
        (ContainerSpec("etcd"), "1000:1000", ""),
        (ContainerSpec("etcd", user="0:0"), "1000:1000", ""),
        (ContainerSpec("etcd", user="52034:52034"), "1000:1000", "52034:52034"),
        (ContainerSpec("etcd", from_image=ImageConfig(user="1001")), "1001:0", "1001:0"),
        (ContainerSpec("etcd"), "100000:100000", "100000:100000"),
    ],
)
def test_a_key_is_roots_unless_etcd_has_a_user(spec: ContainerSpec, directory: str, owner: str) -> None:
    host = replace(HOST, data=replace(HOST.data, owner=directory, exists=True))
    assert _choose_private_key_owner(spec, host, [host]) == owner


@pytest.mark.parametrize(
    ("there", "at", "why"),
    [
        (found(OWN.certificate, OWN.key), datetime.now(UTC), ""),
        (found(OWN.certificate, OWN.key), NOT_AFTER.replace(year=NOT_AFTER.year + 1), "is not valid now"),
        (found(OTHERS.certificate, OTHERS.key), datetime.now(UTC), "does not name the host"),
        (found(OWN.certificate, OTHERS.key), datetime.now(UTC), "does not fit the CA or the key in use"),
    ],
)
def test_a_stored_certificate_counts_only_if_it_fits(there: CertificateBytes, at: datetime, why: str) -> None:
    host = replace(HOST, certificates=(parse_and_check_certificate(there, at),))
    told = _describe_certificate_problem(survey(host), host, "the state")
    assert told.endswith(why) and bool(told) == bool(why)


def test_a_stored_ca_that_other_hosts_do_not_trust_is_stale() -> None:
    def trusting(number: int, ca: Authority):
        pair = ca.issue("kube-etcd", [node(number).host.address], [])
        read = parse_and_check_certificate(found(pair.certificate, pair.key, ca.certificate), datetime.now(UTC))
        return replace(node(number), certificates=(read,))

    assert not _describe_certificate_problem(survey(trusting(1, CA), HOST), trusting(3, CA), "the state")
    assert "is stale" in _describe_certificate_problem(
        survey(trusting(1, Authority()), HOST), trusting(3, CA), "the state"
    )


@pytest.mark.parametrize(
    ("value", "why"), [(b"k8s:enc:aescbc:v1:key-a:\x01", "encrypted"), (b"k8s\0", "no state"), (b"x", "no state")]
)
def test_a_state_that_cannot_be_read_has_a_reason(value: bytes, why: str) -> None:
    with pytest.raises(FormatError, match=why):
        _extract_state_json(value)
