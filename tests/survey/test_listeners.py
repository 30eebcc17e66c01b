"""What a node finds out about a listener at a member's address, with real OpenSSL and a server on loopback."""

import shutil
import socket
import ssl
import subprocess
import threading
from contextlib import contextmanager, suppress
from dataclasses import replace

import pytest

from fleetrecover.facts import Sighting
from fleetrecover.survey.second_opinion import probe_targets_from_nodes
from tests.fakes.local import LocalTransport
from tests.fakes.logs import log
from tests.fakes.surveys import node, survey
from tests.runtime.instances import etcd

pytestmark = pytest.mark.skipif(
    not shutil.which("openssl") or not shutil.which("bash"), reason="needs openssl and bash"
)

OUR_ID = b"HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: 9\r\n\r\n[]"
OTHER_ID = OUR_ID.replace(b": 9", b": 8")
VERSION = b'HTTP/1.0 200 OK\r\n\r\n{"etcdserver":"3.4.23"}'
WEB_PAGE = b"HTTP/1.0 404 Not Found\r\n\r\n"


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """Two CAs with a certificate each. All four have one subject, so OpenSSL calls the certificates self-signed."""
    directory = tmp_path_factory.mktemp("pki")
    new = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=etcd"
    for name in ("ours", "theirs"):
        script = (
            f"openssl req -x509 {new} -keyout {name}-ca.key -out {name}-ca.pem && openssl req {new} -keyout {name}.key |"
            f" openssl x509 -req -CA {name}-ca.pem -CAkey {name}-ca.key -set_serial 2 -out {name}.pem"
        )
        subprocess.run(["sh", "-c", script], cwd=directory, check=True, capture_output=True)
    return directory


@contextmanager
def listening(pki, certificate, answer):
    """Yield the port of a server that gives each client this answer, over TLS if it has a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    if certificate:
        context.load_cert_chain(pki / f"{certificate}.pem", pki / f"{certificate}.key")

    def serve(server):
        with suppress(OSError):  # the test has closed it
            while True:
                with server.accept()[0] as client, suppress(OSError):  # a port test sends nothing
                    link = context.wrap_socket(client, server_side=True) if certificate else client
                    with link:
                        link.recv(4096)
                        link.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, args=(server,), daemon=True).start()
        yield server.getsockname()[1]
        server.shutdown(socket.SHUT_RDWR)


def sighted(pki, role, certificate, answer, *, own="ours", path=None):
    """Return (is this cluster, is something else) for a server on the peer or client port. The other port is closed."""
    flags = "--listen-peer-urls=https://0.0.0.0:2380 --listen-client-urls=https://0.0.0.0:2379"
    for prefix in ("--", "--peer-"):
        flags += f" {prefix}cert-file=/p/{own}.pem {prefix}key-file=/p/{own}.key {prefix}trusted-ca-file=/p/ours-ca.pem"
    witness = node(1, log(1, [(2, 5)]), containers=(etcd("etcd", f"-v {pki}:/p", flags),))
    transport = LocalTransport(path=path) if path else LocalTransport()
    with listening(pki, certificate, answer) as port, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        place = Sighting(address="127.0.0.1", client_port=closed.getsockname()[1], peer_port=closed.getsockname()[1])
        [found] = probe_targets_from_nodes(survey(witness), transport, [replace(place, **{f"{role}_port": port})])
    assert found.has_open_etcd_port
    return found.is_this_cluster, found.is_other_cluster


OURS, OTHER, UNKNOWN = (True, False), (False, True), (False, False)


@pytest.mark.parametrize(
    ("role", "certificate", "answer", "found"),
    [
        ("peer", "ours", OUR_ID, OURS),
        ("peer", "ours", OTHER_ID, OTHER),
        ("peer", "", OTHER_ID, OTHER),
        ("peer", "ours", b"", UNKNOWN),
        ("peer", "theirs", b"", OTHER),
        ("peer", "", WEB_PAGE, UNKNOWN),
        ("client", "ours", b"", UNKNOWN),
        ("client", "", VERSION, UNKNOWN),
        ("client", "", WEB_PAGE, OTHER),
        ("client", "theirs", VERSION, OTHER),
    ],
)
def test_a_listener_is_identified_by_its_cluster_id_or_else_its_signature(pki, role, certificate, answer, found):
    assert sighted(pki, role, certificate, answer) == found


def test_a_ca_that_has_not_signed_the_witnesses_own_certificate_shows_nothing(pki):
    assert sighted(pki, "peer", "theirs", b"", own="theirs") == UNKNOWN


def test_a_client_port_that_could_not_be_asked_over_tls_is_unknown(pki, tmp_path):
    assert sighted(pki, "client", "", WEB_PAGE, own="missing") == UNKNOWN
    for program in ("sh", "bash", "timeout", "head", "tr", "cat", "base64", "grep", "sha256sum", "ls"):
        (tmp_path / program).symlink_to(shutil.which(program))
    assert sighted(pki, "client", "", WEB_PAGE, path=str(tmp_path)) == UNKNOWN
