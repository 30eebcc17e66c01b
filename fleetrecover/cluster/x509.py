"""Parse certificates. This imports cryptography, which is slow, so import it only where it is needed."""

import base64
import re

from cryptography import x509

_PEM = re.compile(rb"-----BEGIN (?:X509 )?CERTIFICATE-----([^-]*)-----END")


def is_ca_certificate(pem: bytes) -> bool:
    """Return whether a file's first certificate can issue others. One of version 1 can if it has signed itself."""
    cert, __ = load_certificates(pem)[0]
    try:
        return cert.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return cert.issuer == cert.subject


def creation_time_of_ca(pem: bytes) -> float:
    """Return the Unix time at which k3s or RKE2 made a CA. They put it into the name, and may backdate the validity."""
    cert, __ = load_certificates(pem)[0]
    named = re.search(r"@(\d{10})\b", cert.subject.rfc4514_string())
    return float(named[1]) if named else cert.not_valid_before_utc.timestamp()


def load_certificates(pem: bytes) -> list[tuple[x509.Certificate, bool]]:
    """Return each certificate of a file, and whether it was loaded unchanged. Raises ValueError if there is none.

    The CAs of RKE and k3s have the serial number 0, which etcd accepts and `cryptography` has deprecated. Such a number
    is made positive first. The certificate's name, key and dates still serve, but its own signature no longer verifies.
    """
    found = []
    for block in _PEM.findall(pem):
        der = base64.b64decode(block)
        usable = _with_positive_serial(der)
        found.append((x509.load_der_x509_certificate(usable), usable == der))
    if not found:
        raise ValueError("no CERTIFICATE block")
    return found


def _with_positive_serial(der: bytes) -> bytes:
    """Replace the first byte of a serial number that is zero or negative (RFC 5280, section 4.1)."""
    at = 0
    try:
        for __ in ("Certificate", "TBSCertificate"):
            at += 2 + (der[at + 1] & 0x7F if der[at + 1] & 0x80 else 0)
        if der[at] == 0xA0:  # the optional version
            at += 2 + der[at + 1]
        serial = der[at + 2 : at + 2 + der[at + 1]]
    except IndexError:
        return der
    return der if int.from_bytes(serial, signed=True) > 0 else der[: at + 2] + b"\x01" + der[at + 3 :]
