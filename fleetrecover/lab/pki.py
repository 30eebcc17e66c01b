"""Certificates and SSH keys of a lab, made with `cryptography` in this process: no openssl, no ssh-keygen."""

import datetime
import ipaddress
import ssl
from collections.abc import Sequence
from dataclasses import dataclass

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

#: wide on both sides, so that a machine with a wrong clock still gets a working lab
NOT_BEFORE = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
NOT_AFTER = datetime.datetime(2049, 1, 1, tzinfo=datetime.UTC)

_Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True)
class Pair:
    """A certificate and its private key, PEM."""

    certificate: bytes
    key: bytes


@dataclass(frozen=True)
class SshKey:
    """An ed25519 key: private in OpenSSH's format, public as one line without a comment."""

    private: bytes
    public: str


class Authority:
    """A certificate authority that lives as long as the lab is being made. Its serial number is 0, as in RKE and k3s.

    Keys are ECDSA unless `use_rsa` is set. RKE's are RSA, which takes about a tenth of a second for each key.
    """

    def __init__(self, name: str = "kube-ca", *, use_rsa: bool = False) -> None:
        self._key = _generate_key(use_rsa)
        self._name = _build_x509_name(name)
        builder = _make_certificate_builder(self._name, self._name, self._key.public_key(), serial=1)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        builder = builder.add_extension(_build_key_usage(sign_certificates=True), critical=True)
        self._identifier = x509.SubjectKeyIdentifier.from_public_key(self._key.public_key())
        builder = builder.add_extension(self._identifier, critical=False)
        self.certificate = _reissue_with_serial_zero(builder.sign(self._key, hashes.SHA256()), self._key)

    @property
    def key(self) -> bytes:
        """The authority's private key, PEM."""
        return _encode_key_as_pem(self._key)

    def issue(
        self,
        name: str,
        addresses: Sequence[str],
        hostnames: Sequence[str],
        organization: str = "",
        *,
        use_rsa: bool = False,
    ) -> Pair:
        """A certificate for server and client, as etcd's peers need both."""
        key = _generate_key(use_rsa)
        names: list[x509.GeneralName] = [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        names += [x509.DNSName(hostname) for hostname in hostnames]
        builder = _make_certificate_builder(
            _build_x509_name(name, organization), self._name, key.public_key(), x509.random_serial_number()
        )
        builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        builder = builder.add_extension(_build_key_usage(sign_certificates=False), critical=True)
        usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(self._identifier)
        builder = builder.add_extension(issuer, critical=False)
        certificate = builder.sign(self._key, hashes.SHA256())
        return Pair(certificate.public_bytes(serialization.Encoding.PEM), _encode_key_as_pem(key))


def _generate_key(use_rsa: bool) -> _Key:
    if use_rsa:
        return rsa.generate_private_key(public_exponent=65537, key_size=2048)
    return ec.generate_private_key(ec.SECP256R1())


def _reissue_with_serial_zero(certificate: x509.Certificate, key: _Key) -> bytes:
    """Change the serial number from 1 to 0 and sign again, as PEM. `cryptography` does not build such a certificate."""
    version = bytes.fromhex("a003020102")
    signed = certificate.tbs_certificate_bytes.replace(version + b"\x02\x01\x01", version + b"\x02\x01\x00", 1)
    if isinstance(key, rsa.RSAPrivateKey):
        algorithm = bytes.fromhex("300d06092a864886f70d01010b0500")  # sha256WithRSAEncryption
        signature = b"\x00" + key.sign(signed, padding.PKCS1v15(), hashes.SHA256())
        length = b"\x82" + len(signature).to_bytes(2)
    else:
        algorithm = bytes.fromhex("300a06082a8648ce3d040302")  # ecdsa-with-SHA256
        signature = b"\x00" + key.sign(signed, ec.ECDSA(hashes.SHA256()))
        length = len(signature).to_bytes(1)
    body = signed + algorithm + b"\x03" + length + signature
    return ssl.DER_cert_to_PEM_cert(b"\x30\x82" + len(body).to_bytes(2) + body).encode()


def _encode_key_as_pem(key: _Key) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )


def generate_ssh_key() -> SshKey:
    key = ed25519.Ed25519PrivateKey.generate()
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
    )
    public = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return SshKey(private, public.decode())


def _build_x509_name(common: str, organization: str = "") -> x509.Name:
    group = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization)] if organization else []
    own = [x509.NameAttribute(NameOID.COMMON_NAME, common)] if common else []
    return x509.Name([*group, *own])


def _make_certificate_builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey | rsa.RSAPublicKey, serial: int
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(serial)
        .not_valid_before(NOT_BEFORE)
        .not_valid_after(NOT_AFTER)
    )


def _build_key_usage(*, sign_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=not sign_certificates,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=sign_certificates,
        crl_sign=sign_certificates,
        encipher_only=False,
        decipher_only=False,
    )
