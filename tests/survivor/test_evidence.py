"""The evidence around the choice of a survivor: slow or wiped members, the loss window, host findings and probes."""

import socket
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID

from fleetrecover.cluster.certificates import parse_and_check_certificate
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import LastWrite, PeerPort
from fleetrecover.model import Result
from fleetrecover.shell import evidence
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from fleetrecover.survivor.choice import ProofKind
from fleetrecover.survivor.evidence import may_be_electing
from fleetrecover.survivor.loss import find_last_seen_alive
from fleetrecover.util.timestamps import parse_iso_timestamp
from tests.fakes.logs import FIVE, log
from tests.fakes.surveys import container, members, node, status, survey
from tests.survivor.builders import NOON, certificate


def codes(diagnosis: Diagnosis) -> list[str]:
    return [finding.code for finding in diagnosis.findings]


# --- an available cluster is never taken for a lost one ---


def test_wiped_members_that_serve_block_a_repair_of_the_member_with_the_data() -> None:
    full = node(1, log(1, [(1, 3), (2, 900)], commit=900), status=status(1), containers=(container("exited"),))
    empty = [
        node(
            n,
            log(n, [(1, 3), (2, 5)], commit=8),
            status=status(n, healthy=True, leader=2, commit=8),
            members=members(1, 2, 3),
        )
        for n in (2, 3)
    ]
    found = diagnose(survey(full, *empty), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert found.findings[0].code == "forgotten"


def test_a_member_behind_an_available_cluster_makes_it_only_degraded() -> None:
    behind = node(1, log(1, [(1, 3), (2, 9)], commit=12), containers=(container("exited"),))
    living = [
        node(
            n,
            log(n, [(1, 3), (2, 90)], commit=92),
            status=status(n, healthy=True, leader=2, commit=93),
            members=members(1, 2, 3),
        )
        for n in (2, 3)
    ]
    assert diagnose(survey(behind, *living), RecoverOptions()).verdict is Verdict.DEGRADED


def test_a_quorum_that_agrees_on_a_leader_is_slow_and_not_lost() -> None:
    nodes = [node(n, log(n, [(2, 20)]), status=status(n, leader=1)) for n in (1, 2)]
    found = diagnose(survey(*nodes, node(3, containers=(container("exited"),))), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert "slow" in codes(found)


def test_members_with_diverged_wals_are_not_considered_to_be_electing() -> None:
    for salt, waits in ((0, True), (1, False)):
        others = [node(n, log(n, [(2, 20)], salt=salt)) for n in (2, 3)]
        assert may_be_electing(survey(node(1, log(1, [(2, 20)])), *others)) is waits


def test_a_quorum_of_intact_members_without_a_leader_may_be_electing() -> None:
    nodes = [node(n, log(n, [(2, 20)]), status=status(n)) for n in (1, 2)]
    assert may_be_electing(survey(*nodes, node(3, containers=(container("exited"),))))
    assert not may_be_electing(survey(nodes[0], node(2, containers=()), node(3, containers=())))


def test_wiped_members_are_not_considered_to_be_electing() -> None:
    full = node(1, log(1, [(1, 3), (2, 900)], commit=900), containers=(container("exited"),))
    empty = [node(n, log(n, [(1, 3)], commit=3)) for n in (2, 3)]
    assert not may_be_electing(survey(full, *empty))


class TestWipedMember:
    """A wiped member writes the bootstrap entries of its cluster again, under its old member ID."""

    def test_its_wal_is_not_evidence(self) -> None:
        full, emptied = log(1, [(1, 3), (2, 900)], commit=900), log(2, [(1, 3)], commit=3, term=2)
        found = diagnose(survey(node(1, full), node(2, emptied), node(3, containers=())), RecoverOptions())
        assert found.choice is not None
        assert (found.choice.proof, found.choice.logs_read) == (ProofKind.BEST, 1)
        assert [(aside.host, aside.code) for aside in found.choice.aside] == [("etcd2", "newborn")]

    def test_it_is_not_started_to_form_a_quorum(self) -> None:
        """The wiped member's vote could elect the shorter of the two intact WALs."""
        full = node(1, log(1, [(1, 5), (2, 900)], commit=880, voters=FIVE))
        shorter = node(2, log(2, [(1, 5), (2, 890)], commit=880, voters=FIVE))
        emptied = node(3, log(3, [(1, 5)], commit=5, term=3, voters=FIVE))
        gone = [node(n, containers=(container("exited"),)) for n in (4, 5)]
        found = diagnose(survey(full, shorter, emptied, *gone), RecoverOptions())
        assert (found.remedy, found.startable) == (Remedy.RESET, ("etcd1", "etcd2"))
        assert found.choice is not None
        assert found.choice.survivor == "etcd1"

    def test_a_cluster_with_only_bootstrap_entries_is_started_as_a_new_one(self) -> None:
        young = [node(n, log(n, [(1, 3)], commit=3)) for n in (1, 2, 3)]
        assert diagnose(survey(*young), RecoverOptions()).remedy is Remedy.START


# --- how much may be missing ---


def test_the_possible_loss_is_reported_as_a_time_window_and_a_write_rate() -> None:
    signs = (
        LastWrite("0000000000000000-0000000000000000.wal", NOON - 300),
        LastWrite("0000000000000001-0000000000000065.wal", NOON - 100),
        LastWrite("db", NOON - 100),
    )
    survivor = node(1, replace(log(1, [(2, 500)]), renewed=NOON - 102), signs=signs, containers=(container("exited"),))
    ended = container("exited", finished_at="2026-01-02T11:58:50.5Z")
    found = diagnose(
        survey(survivor, node(2, containers=(ended,)), node(3, reachable=False, cli_version=None, containers=())),
        RecoverOptions(frozenset({"etcd3"})),
    )
    assert found.choice is not None
    told = found.choice.may_miss
    assert told[0] == "Writes after 2026-01-02 11:58:18 UTC may be lost."
    assert "2.0 entries a second" in told[2]
    assert codes(found).count("may-be-missing") == 3


def test_a_restart_on_a_wiped_disk_does_not_end_the_loss_window() -> None:
    survivor = node(1, replace(log(1, [(2, 500)]), renewed=NOON - 102), containers=(container("exited"),))
    fresh = node(2, containers=(container("restarting"),), signs=(LastWrite("db", NOON),))
    gone = node(3, reachable=False, cli_version=None, containers=())
    found = diagnose(survey(survivor, fresh, gone), RecoverOptions(frozenset({"etcd3"})))
    assert found.choice is not None
    assert found.choice.may_miss[0] == "Writes after 2026-01-02 11:58:18 UTC may be lost."


def test_a_provably_complete_choice_reports_no_possible_loss() -> None:
    nodes = [node(n, log(n, [(2, 20)]), containers=(container("exited"),)) for n in (1, 2)]
    found = diagnose(survey(*nodes, node(3, containers=(container("exited"),))), RecoverOptions())
    assert found.choice is not None and found.choice.may_miss == ()


# --- findings about hosts ---


def healthy(number: int, **more: object) -> object:
    return node(
        number,
        log(number, [(2, 20)]),
        status=status(number, healthy=True, leader=1),
        members=members(1, 2, 3),
        **more,
    )


def judged(**more: object) -> Diagnosis:
    return diagnose(survey(healthy(1), healthy(2), healthy(3, **more)), RecoverOptions())  # type: ignore[arg-type]


def test_each_certificate_defect_has_its_own_finding_with_advice() -> None:
    assert codes(judged(certificates=(certificate(),))) == []
    wrong = certificate(
        expired=True, not_after="2026-01-01T00:00:00Z", key_matches=False, ca_matches=False, names=("other",)
    )
    found = judged(certificates=(wrong,))
    assert found.verdict is Verdict.DEGRADED
    assert set(codes(found)) == {"certificate-expired", "certificate-key", "certificate-ca", "certificate-names"}
    assert all(finding.advice for finding in found.findings)


def test_clock_skew_a_silent_port_and_an_expiring_certificate_leave_the_cluster_healthy() -> None:
    ports = (PeerPort("etcd1", "10.0.0.1", 2380, "silent"), PeerPort("etcd2", "10.0.0.2", 2380, "open"))
    soon = certificate(not_after="2026-01-12T00:00:00Z")
    found = judged(clock_offset=-7.0, ports=ports, certificates=(soon,))
    assert found.verdict is Verdict.HEALTHY
    assert set(codes(found)) == {"clock", "peer-port", "certificate-expires"}


def test_leftover_containers_and_missing_restart_policies_are_reported() -> None:
    stray = container("exited", name="old-etcd", id="d" * 64, restart_policy="no")
    found = judged(containers=(container(restart_policy="no"), stray), helpers=(("etcd-restore", "exited"),))
    assert sorted(codes(found)) == ["leftover-container", "leftover-container", "no-restart-policy"]


def test_a_nospace_alarm_degrades_the_cluster_and_advises_recover() -> None:
    found = judged(alarms=("NOSPACE 3",))
    assert found.verdict is Verdict.DEGRADED
    assert found.remedy is Remedy.REPAIR and "`fleetrecover recover` will compact" in found.findings[0].advice


# --- the probes ---


def test_certificates_are_read_and_compared_without_the_private_key() -> None:
    authority_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    now = datetime(2026, 1, 2, tzinfo=UTC)

    def issue(name: str, public: ec.EllipticCurvePublicKey) -> bytes:
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "ca")])
        built = x509.CertificateBuilder(issuer, subject, public, 7, now - timedelta(1), now + timedelta(1))
        return built.sign(authority_key, hashes.SHA256()).public_bytes(Encoding.PEM)

    der = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    digest = hashes.Hash(hashes.SHA256())
    digest.update(der)
    files = CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    cert, authority = issue("etcd1", key.public_key()), issue("ca", authority_key.public_key())
    good = parse_and_check_certificate(CertificateBytes(files, cert, authority, digest.finalize().hex()), now)
    assert (good.subject, good.expired, good.key_matches, good.ca_matches) == ("etcd1", False, True, True)
    late = parse_and_check_certificate(CertificateBytes(files, cert, cert, "00"), now + timedelta(2))
    assert (late.expired, late.key_matches, late.ca_matches) == (True, False, False)
    assert parse_and_check_certificate(CertificateBytes(files, b"", b"", None), now).problem
    assert parse_and_check_certificate(CertificateBytes(files, b"junk", b"", None), now).problem


def test_the_file_time_and_port_probes_parse_valid_lines_and_skip_others() -> None:
    signs = evidence.read_last_write_times("/var/lib/etcd/member")
    assert signs.parse(Result(signs.command, 0, b"100 db\njunk\n", b"")) == (LastWrite("db", 100),)
    ports = evidence.probe_tcp_ports([("etcd2", "10.0.0.2", 2380)])
    assert ports.parse(Result(ports.command, 0, b"0 silent\n", b"")) == (PeerPort("etcd2", "10.0.0.2", 2380, "silent"),)


def test_the_port_probe_distinguishes_open_from_refused_in_a_real_shell() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listens, socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        probe = evidence.probe_tcp_ports([("a", *deaf.getsockname()), ("b", *listens.getsockname())])
        said = subprocess.run(["sh", "-c", probe.command.script], capture_output=True, check=True).stdout
        assert probe.parse(Result(probe.command, 0, said, b"")) == (
            PeerPort("a", "127.0.0.1", deaf.getsockname()[1], "refused"),
            PeerPort("b", "127.0.0.1", listens.getsockname()[1], "open"),
        )


def test_the_last_seen_time_is_corrected_for_the_hosts_clock_offset() -> None:
    ended = container("exited", finished_at="2026-01-02T11:30:00Z")
    seen = node(1, containers=(ended,), clock_offset=600.0, signs=(LastWrite("db", 1),))
    moment, what = find_last_seen_alive(survey(seen), seen) or (0.0, "")
    assert (moment, what) == (parse_iso_timestamp("2026-01-02T11:20:00Z"), "its container exited")
