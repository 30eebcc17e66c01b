"""What the answers to small probes mean, also where they are bare or have other lines among them."""

import base64

import pytest

from fleetrecover.model import Result
from fleetrecover.shell import containers, evidence, login_shell, probes, services, snapshots, supervisors
from fleetrecover.shell.base import Probe
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles


def meant[T](probe: Probe[T], said: str) -> T:
    return probe.parse(Result(probe.command, 0, said.encode(), b""))


@pytest.mark.parametrize(("said", "image"), [('[{"Id": "sha256:a"}]', "sha256:a"), ("[{}]", None), ("[]", None)])
def test_an_image_counts_as_present_only_if_its_id_is_returned(said: str, image: str | None) -> None:
    assert meant(containers.read_image_id("docker", "etcd"), said) == image


def test_each_of_several_certificates_has_its_own_lines() -> None:
    wanted = [CertificateFiles(f"/{name}.pem", f"/{name}.key", "") for name in ("client", "peer", "other")]
    said = "".join(
        f"cert={base64.b64encode(files.cert.encode()).decode()}\nca=\nkey={files.key}\n" + "state=\n" * 3
        for files in wanted
    )
    found = meant(evidence.read_certificate_files(wanted), said)
    assert found == tuple(CertificateBytes(files, files.cert.encode(), b"", files.key) for files in wanted)


def test_a_garbled_certificate_is_not_pieced_together() -> None:
    probe = evidence.read_certificate_files([CertificateFiles("/c", "", "/ca")])
    [found] = meant(probe, "cert=YW?Jj\nca=YWJj\nkey=\n" + "state=\n" * 3)
    assert (found.cert, found.ca) == (b"", b"abc")


@pytest.mark.parametrize("noise", ["Welcome", "", "OPTIONS=--level=debug"])
def test_the_root_access_response_is_parsed_despite_noise(noise: str) -> None:
    assert meant(login_shell.probe_root_via_engine("docker"), f"{noise}\nroot=1\n").root


def test_a_key_without_a_value_does_not_override_an_earlier_value() -> None:
    assert meant(probes.read_machine_identity(), "hostname=n1\nhostname\n").hostname == "n1"


@pytest.mark.parametrize("head", ["units\n", "LANG=C\nunits\n", "units\nId\n", "units\nExecStart=\n"])
def test_a_unit_is_parsed_despite_unrelated_lines(head: str) -> None:
    plain = "Id=etcd.service\nExecStart=docker start etcd\n"
    [unit] = meant(supervisors.find_supervisors(), head + plain)
    assert unit.name == "etcd.service"
    assert (unit,) == meant(supervisors.find_supervisors(), f"units\n{plain}")


def test_an_all_zero_segment_is_returned_as_empty() -> None:
    probe = probes.read_wal_file("/d/0.wal")
    assert probe.parse(Result(probe.command, 0, b"", b"4096 0 plain\n")) == b""


def test_the_service_listing_includes_the_first_service() -> None:
    said = "instance=a.service\nname=a\ninstance=b.service\nname=b\n"
    assert meant(services.list_etcd_services("etcd"), said) == ("a.service\nname=a\n", "b.service\nname=b\n")


@pytest.mark.parametrize(
    ("said", "state"),
    [
        ("e.service\nrunning\nr1\n", ("e.service", "running", "r1", False)),
        ("k3s.service\nrunning\n\nno-listener\n", ("k3s.service", "running", "", True)),
        ("e.service\n\n\n", ("e.service", "", "", False)),
        ("", None),
    ],
)
def test_a_service_is_parsed_with_or_without_its_status(said: str, state: tuple[str, str, str, bool] | None) -> None:
    assert meant(services.read_service_state("etcd"), said) == state


@pytest.mark.parametrize("end", ["", "\n", "\n\n"])
def test_a_snapshot_digest_is_parsed_without_a_trailing_checksum(end: str) -> None:
    assert meant(snapshots.hash_snapshot_file("/s.db", 4096), "a" * 64 + end) == snapshots.Digest("a" * 64, "")
