"""Inspect and expire the certificates of a lab's hosts."""

import datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from fleetrecover.lab import rke

SSL, NAME = rke.SSL, "full-cluster-state"


def state_of(lab):
    """Return RKE's state with the certificates that the hosts have."""
    ssl = lab.host("etcd1").path(SSL)
    bundle = {"kube-ca": {"certificatePEM": (ssl / "kube-ca.pem").read_text()}}
    for name in (host.certificate for host in lab.state.hosts):
        pem, key = ((ssl / f"{name}{end}.pem").read_text() for end in ("", "-key"))
        bundle[name] = {"certificatePEM": pem, "keyPEM": key}
    return {"desiredState": {"certificatesBundle": bundle}, "currentState": {"certificatesBundle": bundle}}


def expired_certificate() -> bytes:
    """A certificate of nobody's, for a name that is not etcd's, which ended long ago."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "somebody else")])
    begun = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(1).not_valid_before(begun).not_valid_after(begun + datetime.timedelta(days=1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName("elsewhere")]), critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
