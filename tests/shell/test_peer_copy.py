"""The direct copy between two hosts, with real openssl on loopback."""

import subprocess
from pathlib import Path

import pytest

from fleetrecover.shell import peer_copy, seed
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.paths import RunPaths
from tests.etcd.cluster import free_ports


def issue(directory: Path, name: str, extension: str, issuer: str = "") -> CertificateFiles:
    signed = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else ""
    new = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -addext {extension}"
    words = f"{new} -keyout {name}.key -out {name}.pem {signed}".split()
    subprocess.run(words, cwd=directory, check=True, capture_output=True)
    return CertificateFiles(*(str(directory / each) for each in (f"{name}.pem", f"{name}.key", f"{issuer}.pem")))


@pytest.mark.long
def test_the_ca_file_may_hold_only_an_intermediate_certificate(tmp_path: Path) -> None:
    issue(tmp_path, "root", "keyUsage=keyCertSign")
    issue(tmp_path, "intermediate", "keyUsage=keyCertSign", "root")
    files = issue(tmp_path, "peer", "subjectAltName=IP:127.0.0.1", "intermediate")
    route, paths = peer_copy.PeerRoute("127.0.0.1", *free_ports(1), files, files), RunPaths(str(tmp_path), "run")
    bundle = Path(seed.bundle_path(paths, "partial"))
    bundle.parent.mkdir(parents=True)
    (tmp_path / "db").write_bytes(b"content")
    with subprocess.Popen(
        ["sh", "-c", peer_copy.receive_from_peer(paths, "partial", 7, route).command.script]
    ) as receiver:
        subprocess.run(
            ["sh", "-c", peer_copy.send_to_peer(str(tmp_path), [("db", 0, 7)], route).command.script], check=True
        )
    assert (receiver.returncode, bundle.read_bytes()) == (0, b"content")


@pytest.mark.long
@pytest.mark.parametrize(("names", "accepted"), [("IP:127.0.0.2", True), ("DNS:kubelet", False)])
def test_the_receiver_accepts_only_a_certificate_that_names_the_sender(tmp_path, names, accepted):
    issue(tmp_path, "root", "keyUsage=keyCertSign")
    receiver = issue(tmp_path, "receiver", "subjectAltName=IP:127.0.0.1", "root")
    sender = issue(tmp_path, "sender", f"subjectAltName={names}", "root")
    route = peer_copy.PeerRoute("127.0.0.1", *free_ports(1), sender, receiver, origin="127.0.0.2")
    paths = RunPaths(str(tmp_path), "run")
    bundle = Path(seed.bundle_path(paths, "partial"))
    bundle.parent.mkdir(parents=True)
    (tmp_path / "db").write_bytes(b"content")
    with subprocess.Popen(["sh", "-c", peer_copy.receive_from_peer(paths, "partial", 7, route).command.script]):
        subprocess.run(
            ["sh", "-c", peer_copy.send_to_peer(str(tmp_path), [("db", 0, 7)], route).command.script], check=True
        )
    assert bundle.read_bytes() == (b"content" if accepted else b"")


@pytest.mark.parametrize(("version", "usable"), [("1.0.2k-fips", True), ("1.0.1e-fips", False)])
def test_an_openssl_whose_help_omits_naccept_is_judged_by_its_version(
    tmp_path: Path, version: str, usable: bool
) -> None:
    (tmp_path / "openssl").write_text(f'#!/bin/sh\n[ "$1" = version ] && echo "OpenSSL {version} 26 Jan 2017"\n')
    (tmp_path / "openssl").chmod(0o755)
    script = peer_copy.probe_openssl().command.script
    said = subprocess.run(["sh", "-c", script], env={"PATH": f"{tmp_path}:/usr/bin"}, capture_output=True, check=True)
    assert bool(said.stdout) is usable
