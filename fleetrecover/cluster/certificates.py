"""Parse the certificate files in etcd's configuration, and check whom they name and whether etcd can start with them."""

import hashlib
import ipaddress
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID, SignatureAlgorithmOID

from fleetrecover.cluster.members import addresses_of
from fleetrecover.cluster.x509 import load_certificates
from fleetrecover.facts import Certificate, FileFault, NodeFacts
from fleetrecover.language import _
from fleetrecover.shell.evidence import CertificateBytes

_FAULTS = {
    "missing": _("is missing"),
    "empty": _("is empty"),
    "directory": _("is a directory, and should be a file"),
}


def parse_and_check_certificate(found: CertificateBytes, now: datetime) -> Certificate:
    """Parse and check one certificate at the node's time `now`. `problem` is set if it cannot be parsed."""
    path = found.files.cert
    faults = _find_file_faults(found)
    if not found.cert or any(fault.path == path for fault in faults):
        if found.states[0] == "hidden":
            return replace(
                _build_unreadable_certificate(found, _("the login user may not read it"), faults), hidden=True
            )
        if found.states[0] == "foreign":
            return _build_unreadable_certificate(found, _("holds no certificate in PEM"), faults)
        if found.states[0] == "there":
            return replace(
                _build_unreadable_certificate(found, _("its content could not be read"), faults), hidden=True
            )
        return _build_unreadable_certificate(found, _("the file is not there, or cannot be read"), faults)
    try:
        (cert, unchanged), *intermediates = load_certificates(found.cert)
        names = _subject_alternative_names(cert)
        public = cert.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    except (ValueError, UnsupportedAlgorithm) as error:
        return _build_unreadable_certificate(found, _("no certificate in PEM: {error}", error=error), faults)
    common = cert.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    digest = hashlib.sha256(public).hexdigest()
    issuers = _find_issuers(cert, found.ca) if found.ca and unchanged else None
    for intermediate, __ in intermediates:
        if issuers == ():
            issuers = _find_issuers(intermediate, found.ca)
    return Certificate(
        path=path,
        subject=str(common[0].value) if common else cert.subject.rfc4514_string(),
        not_before=_format_iso_time(cert.not_valid_before_utc),
        not_after=_format_iso_time(cert.not_valid_after_utc),
        expired=not cert.not_valid_before_utc <= now <= cert.not_valid_after_utc,
        names=names,
        key_matches=None if found.key_digest is None else found.key_digest == digest,
        ca_matches=None if issuers is None else bool(issuers),
        ca_ended=_issuer_expiry_if_past(issuers or (), now),
        key=found.files.key,
        ca=found.files.ca,
        faults=faults,
        authorities=ca_key_fingerprints(found.ca),
    )


def is_certificate_usable(certificate: Certificate) -> bool:
    """Return whether etcd could run with a certificate, its key and its CA."""
    is_mismatched = certificate.key_matches is False or certificate.ca_matches is False
    return not (certificate.faults or certificate.problem or certificate.expired or is_mismatched)


def is_certificate_for_host(certificate: Certificate, node: NodeFacts) -> bool:
    """Return whether a certificate is for one of a host's names or addresses. One without any has only its subject."""
    peer_hosts = (host for each in node.certificates for host in each.peer_hosts)
    hosts = {*addresses_of(node), *peer_hosts, node.hostname} - {"", "localhost"}
    if not certificate.names:
        return any(f"-{certificate.subject}".endswith(f"-{host}") for host in hosts)
    return any(san_matches_host(name, host) for name in certificate.names for host in hosts)


def san_matches_host(name: str, host: str) -> bool:
    """Return whether a subject alternative name is valid for a host name or address.

    >>> san_matches_host("*.example.com", "a.Example.com")
    True
    >>> san_matches_host("*.example.com", "a.b.example.com")
    False
    >>> san_matches_host("fd00::1", "fd00:0::1")
    True
    """
    try:
        return str(ipaddress.ip_address(host)) == name
    except ValueError:
        host = host.lower().rstrip(".")
        return name.lower().rstrip(".") in (host, f"*.{host.partition('.')[2]}")


def ca_key_fingerprints(bundle: bytes) -> tuple[str, ...]:
    """Identify the CAs of a file by their keys: different CAs often have one name, and a renewed CA keeps its key."""
    try:
        keys = [authority.public_key() for authority, __ in load_certificates(bundle)]
    except ValueError, UnsupportedAlgorithm:
        return ()
    encoded = {key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) for key in keys}
    return tuple(sorted(hashlib.sha256(each).hexdigest()[:8] for each in encoded))


def _find_file_faults(found: CertificateBytes) -> tuple[FileFault, ...]:
    """Return the faults of the files themselves. Files that the login user may not read are skipped."""
    wanted = _("holds no certificate in PEM"), _("holds no private key in PEM"), _("holds no certificate in PEM")
    paths = found.files.cert, found.files.key, found.files.ca
    faults = []
    for path, state, foreign in zip(paths, found.states, wanted, strict=True):
        what = foreign if state == "foreign" else _FAULTS.get(state)
        if path and what is not None:
            faults.append(FileFault(path, what, absent=state == "missing"))
    return tuple(faults)


def _build_unreadable_certificate(found: CertificateBytes, problem: str, faults: tuple[FileFault, ...]) -> Certificate:
    return Certificate(
        found.files.cert,
        "",
        "",
        "",
        expired=False,
        names=(),
        key_matches=None,
        ca_matches=None,
        problem=problem,
        key=found.files.key,
        ca=found.files.ca,
        faults=faults,
    )


def list_tls_file_faults(node: NodeFacts) -> tuple[FileFault, ...]:
    """Return the TLS files that keep etcd from starting: missing, empty, of the wrong type, or a mismatched key.

    Each appears once, in the order of etcd's configuration. A node with any of them must not count as startable.
    """
    found = [fault for each in node.certificates for fault in each.faults]
    found += [
        FileFault(each.key or each.path, _("does not belong to the certificate {path}", path=each.path))
        for each in node.certificates
        if each.key_matches is False
    ]
    return tuple(dict.fromkeys(found))


def _format_iso_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _subject_alternative_names(cert: x509.Certificate) -> tuple[str, ...]:
    try:
        extension = cert.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return ()
    dns = extension.get_values_for_type(x509.DNSName)
    addresses = [str(address) for address in extension.get_values_for_type(x509.IPAddress)]
    return (*dns, *addresses)


def _find_issuers(cert: x509.Certificate, bundle: bytes) -> tuple[x509.Certificate, ...] | None:
    """Return the certificates in the bundle that signed `cert`; None if that cannot be checked."""
    try:
        authorities = load_certificates(bundle)
    except ValueError:
        return None
    found = []
    is_unchecked = False
    for authority, __ in authorities:
        if authority.subject != cert.issuer:
            continue
        try:
            if _has_wrong_key_type(authority, cert):
                continue
            cert.verify_directly_issued_by(authority)
        except InvalidSignature:
            continue
        except ValueError, TypeError, UnsupportedAlgorithm:
            is_unchecked = True  # such as SHA-1, which an etcd built before Go 1.18 accepts
        else:
            found.append(authority)
    return None if is_unchecked and not found else tuple(found)


def _has_wrong_key_type(authority: x509.Certificate, cert: x509.Certificate) -> bool:
    """Return whether the CA's type of key cannot have made the certificate's signature.

    `cryptography` raises the same ValueError for this as for a signature that it cannot check, so another CA with the
    issuer's name would pass as unchecked. test_a_ca_with_the_issuers_name_and_another_type_of_key_is_not_the_issuer
    """
    key, scheme = authority.public_key(), cert.signature_algorithm_parameters
    if isinstance(scheme, padding.AsymmetricPadding):
        return not isinstance(key, rsa.RSAPublicKey)
    if isinstance(scheme, ec.ECDSA):
        return not isinstance(key, ec.EllipticCurvePublicKey)
    if cert.signature_algorithm_oid == SignatureAlgorithmOID.ED25519:
        return not isinstance(key, ed25519.Ed25519PublicKey)
    return False


def _issuer_expiry_if_past(issuers: Iterable[x509.Certificate], now: datetime) -> str:
    """Return when the last issuer expired; empty if one is still valid or there is none."""
    ends = [issuer.not_valid_after_utc for issuer in issuers]
    return _format_iso_time(max(ends)) if ends and max(ends) < now else ""
