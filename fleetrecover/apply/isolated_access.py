"""Access to an isolated copy of data that has etcd's authentication enabled.

A login with a password is a Raft entry, which would change the log under test, and the nodes' own certificates may have
expired. So the copy is started with a throwaway certificate whose CN is `root`, a user that etcd requires before it enables
authentication. Only that copy trusts the certificate, and it has no network.
"""

import ipaddress
import posixpath
from collections.abc import Sequence
from datetime import UTC, datetime

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes, serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import launch_instance
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.runtime import LOOPBACK, with_flags
from fleetrecover.shell.base import Action
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.syntax import write_file

SECURE_LOOPBACK = "https://127.0.0.1:2379"
_FILES = (".isolated.pem", ".isolated-key.pem")


def etcdctl_for_isolated(driver: Driver, node: str, name: str) -> Etcdctl:
    """Return the client for an isolated instance."""
    return driver.isolated.get((node, name)) or Etcdctl(driver.runtime_for(node), name, LOOPBACK)


def launch_isolated(
    driver: Driver, step: s.Step, name: str, definition: Definition, first_actions: Sequence[Action] = ()
) -> None:
    """Start an isolated instance like `launch_instance`, with a certificate for root if authentication is enabled."""
    if any(node.db is not None and node.db.auth_enabled for node in driver.survey.nodes):
        rt = driver.runtime_for(step.node)
        rt.check_isolated(definition)
        inside = rt.config(definition).data_dir
        install, flags = prepare_root_certificate(
            driver, step.node, name, inside, rt.on_host(definition, inside) or inside
        )
        definition, first_actions = with_flags(definition, flags), [*first_actions, install]
    launch_instance(driver, step, name, definition, first_actions)


def prepare_root_certificate(
    driver: Driver, node: str, name: str, dir_in_container: str, dir_on_host: str
) -> tuple[Action, dict[str, str]]:
    """Return the action that puts a new certificate into a copy's data directory, and the flags that make etcd trust it.

    `dir_in_container` is that directory as etcd sees it. From now on, `etcdctl_for_isolated` presents the certificate.
    """
    certificate, key = (posixpath.join(dir_in_container, file) for file in _FILES)
    tls = (certificate, certificate, key)
    driver.isolated[node, name] = Etcdctl(driver.runtime_for(node), name, SECURE_LOOPBACK, tls, anonymous=True)
    # etcd may run as another user than ours. The directory keeps everyone else out.
    lines = [
        write_file(posixpath.join(dir_on_host, file), pem, 0o644)
        for file, pem in zip(_FILES, _generate_root_cert_and_key(), strict=True)
    ]
    flags = {
        "listen-client-urls": SECURE_LOOPBACK,
        "advertise-client-urls": SECURE_LOOPBACK,
        "cert-file": certificate,
        "key-file": key,
        "trusted-ca-file": certificate,
        "client-cert-auth": "true",
    }
    return Action.from_lines(
        "isolated-certificate", *lines, shown=_("write a throwaway certificate into {on_host}", on_host=dir_on_host)
    ), flags


def _generate_root_cert_and_key() -> tuple[bytes, bytes]:
    """Return a self-signed certificate that is CA, server and client at once, and its key, as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    root = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "root")])
    valid = datetime(1970, 1, 1, tzinfo=UTC), datetime(2099, 1, 1, tzinfo=UTC)  # the node's clock may be wrong
    certificate = (
        x509.CertificateBuilder(root, root, key.public_key(), x509.random_serial_number(), *valid)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    return certificate.public_bytes(pem), key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
