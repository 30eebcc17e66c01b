"""Missing, empty or invalid TLS files are detected on the node and reported before etcd is started."""

import shutil
import subprocess
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from fleetrecover.cluster.certificates import list_tls_file_faults, parse_and_check_certificate
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.errors import Refused
from fleetrecover.facts import Certificate, FileFault, Survey
from fleetrecover.flows.recovery.observe import refuse_blocked_diagnosis
from fleetrecover.model import Result
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.shell import evidence, probes
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from fleetrecover.steps import StartOriginal
from tests.fakes.nodes import FakeFleet, make_log

CA, CERT, KEY = "/etc/kubernetes/ssl/kube-ca.pem", "/etc/kubernetes/ssl/n.pem", "/etc/kubernetes/ssl/n-key.pem"
COPY = (
    f'move the bad files away with `ssh 10.0.0.2 "mv {CA} {CA}.bad"`. Then `fleetrecover recover` copies them from n1'
)


def certificate(*faults: FileFault, matches: bool | None = True) -> Certificate:
    return Certificate(
        CERT, "n", "", "", expired=False, names=(), key_matches=matches, ca_matches=None, key=KEY, ca=CA, faults=faults
    )


def with_certificates(survey: Survey, **given: Certificate) -> Survey:
    nodes = tuple(replace(n, certificates=(given.get(n.name, certificate()),)) for n in survey.nodes)
    return replace(survey, nodes=nodes)


def whole(state: str = "exited") -> Survey:
    """Three nodes with sound data whose etcds are down."""
    fleet = FakeFleet.broken(3)
    for each in fleet.nodes:
        assert each.container is not None
        each.container = replace(each.container, state=state)
        each.data = make_log(each.number, 3, 10)
    return fleet.survey()


def judged(survey: Survey) -> Diagnosis:
    return diagnose(survey, RecoverOptions())


# --- what the node says ---


def ask(*files: CertificateFiles) -> tuple[CertificateBytes, ...]:
    probe = evidence.read_certificate_files(files)
    done = subprocess.run(["sh"], input=probe.command.script.encode(), capture_output=True, check=True)
    return probe.parse(Result(probe.command, 0, done.stdout, b""))


@pytest.fixture
def pair(tmp_path: Path) -> CertificateFiles:
    """A certificate with its key, and the same as its CA."""
    if shutil.which("openssl") is None:
        pytest.skip("needs openssl")
    cert, key, ca = tmp_path / "the cert's.pem", tmp_path / "key.pem", tmp_path / "ca.pem"
    words = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-keyout",
        str(key),
        "-out",
        str(cert),
        "-subj",
        "/CN=n",
    ]
    subprocess.run(words, check=True, capture_output=True)
    shutil.copy(cert, ca)
    return CertificateFiles(str(cert), str(key), str(ca))


@pytest.mark.long
def test_valid_tls_files_have_no_fault(pair: CertificateFiles) -> None:
    [found] = ask(pair)
    assert found.states == ("there", "there", "there")
    read = parse_and_check_certificate(found, datetime.now(UTC))
    assert (read.faults, read.problem, read.key_matches, read.ca_matches) == ((), None, True, True)


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("which", ["cert", "key", "ca"])
@pytest.mark.parametrize(
    ("how", "told"),
    [
        ("gone", "is missing"),
        ("empty", "is empty"),
        ("directory", "is a directory, and should be a file"),
        ("junk", "holds no"),
    ],
)
def test_a_missing_empty_or_invalid_tls_file_is_a_fault(
    pair: CertificateFiles, which: str, how: str, told: str
) -> None:
    path = Path(getattr(pair, which))
    path.unlink()
    if how == "empty":
        path.touch()
    elif how == "directory":
        path.mkdir()
    elif how == "junk":
        path.write_text("junk\n")
    [found] = ask(pair)
    read = parse_and_check_certificate(found, datetime.now(UTC))
    [fault] = read.faults
    assert fault.path == str(path)
    assert fault.what.startswith(told)
    assert fault.absent is (how == "gone")


def test_a_tls_file_that_cannot_be_checked_is_not_a_fault(pair: CertificateFiles) -> None:
    """A symlink may resolve only inside the container, and etcd's command may not name the file."""
    Path(pair.ca).unlink()
    Path(pair.ca).symlink_to("/only/in/the/container.pem")
    [found] = ask(CertificateFiles(pair.cert, "", pair.ca))
    assert found.states == ("there", "", "dangling")
    assert parse_and_check_certificate(found, datetime.now(UTC)).faults == ()
    hidden = replace(found, states=("there", "hidden", "hidden"))
    assert parse_and_check_certificate(hidden, datetime.now(UTC)).faults == ()


def test_an_empty_file_counts_as_missing_but_a_directory_does_not(tmp_path: Path) -> None:
    key, directory = tmp_path / "key.pem", tmp_path / "ssl"
    key.touch()
    directory.mkdir()
    probe = probes.find_missing_files([str(key), str(directory), str(tmp_path / "gone")])
    done = subprocess.run(["sh"], input=probe.command.script.encode(), capture_output=True, check=True)
    assert probe.parse(Result(probe.command, 0, done.stdout, b"")) == (str(key), str(tmp_path / "gone"))


# --- what follows ---


def test_an_empty_ca_is_an_error_with_the_command_that_makes_room_for_a_copy() -> None:
    survey = with_certificates(whole(), n2=certificate(FileFault(CA, "is empty", ("n1",))))
    [found] = [f for f in judged(survey).findings if f.code == "certificate-file"]
    assert (found.severity.value, found.message) == ("error", f"n2: {CA} is empty")
    assert found.advice == COPY


def test_no_copy_is_advised_if_every_host_lacks_the_file() -> None:
    gone = certificate(FileFault(CA, "is missing"))
    found = judged(with_certificates(whole(), n1=gone, n2=gone, n3=gone)).findings
    advice = {f.advice for f in found if f.code == "certificate-file"}
    assert len(advice) == 1 and "copy" not in advice.pop()


def test_a_key_of_another_certificate_is_not_copied_from_another_node() -> None:
    survey = with_certificates(whole(), n2=certificate(matches=False))
    [found] = [f for f in judged(survey).findings if f.code == "certificate-key"]
    assert found.message == f"n2: {KEY} does not belong to the certificate {CERT}"
    assert "copy" not in found.advice
    assert list_tls_file_faults(survey.node("n2")) and not list_tls_file_faults(survey.node("n1"))


def test_a_node_with_a_bad_tls_file_is_not_started_if_quorum_does_not_need_it() -> None:
    survey = with_certificates(whole(), n2=certificate(FileFault(KEY, "is empty")))
    found = judged(survey)
    assert (found.remedy, found.startable) == (Remedy.START, ("n1", "n3"))
    plan = make_plan(survey, found, RecoverOptions(), run="r1", started="", tool="")
    assert {step.node for step in plan.steps if isinstance(step, StartOriginal)} == {"n1", "n3"}


def test_a_start_is_blocked_if_quorum_needs_a_node_with_a_bad_tls_file() -> None:
    gone = certificate(FileFault(CA, "is empty", ("n1",)))
    found = judged(with_certificates(whole(), n2=gone, n3=gone))
    assert (found.verdict, found.remedy) == (Verdict.QUORUM_LOST, Remedy.BLOCKED)
    with pytest.raises(Refused, match=f"n2: {CA} is empty; nothing was changed") as caught:
        refuse_blocked_diagnosis(found)
    assert caught.value.code == 20
    assert caught.value.hint == COPY


def test_a_bad_tls_file_blocks_a_reset_on_the_survivor_but_not_on_a_joiner() -> None:
    survey = FakeFleet.broken(3, wiped=2).survey()
    assert judged(survey).remedy is Remedy.RESET
    found = judged(with_certificates(survey, n1=certificate(FileFault(KEY, "is empty"))))
    assert (found.remedy, found.why) == (Remedy.BLOCKED, f"n1: {KEY} is empty")
    joiner = judged(with_certificates(survey, n3=certificate(FileFault(KEY, "is empty"))))
    assert joiner.remedy is Remedy.RESET


def test_a_crash_looping_container_is_reported_and_restarted() -> None:
    survey = whole("restarting")
    found = judged(survey)
    assert found.remedy is Remedy.START
    assert [f.node for f in found.findings if f.code == "crash-loop"] == ["n1", "n2", "n3"]
    plan = make_plan(survey, found, RecoverOptions(), run="r1", started="", tool="")
    assert {step.node for step in plan.steps if isinstance(step, StartOriginal)} == {"n1", "n2", "n3"}
    with pytest.raises(Refused, match="already runs"):
        _plan(whole("running"))


def _plan(survey: Survey) -> tuple[object, ...]:
    return make_plan(survey, judged(survey), RecoverOptions(), run="r1", started="", tool="").steps


@pytest.mark.parametrize(("restarting", "verb"), [("true", "restart"), ("false", "start")])
def test_a_container_in_dockers_back_off_is_restarted_at_once(tmp_path: Path, restarting: str, verb: str) -> None:
    from fleetrecover.shell.containers import start_original_container

    log = tmp_path / "log"
    fake = tmp_path / "docker"
    fake.write_text(
        f'#!/bin/sh\necho "$1" >> {log}\ncase "$*" in *Restarting*) echo c1 /etcd false {restarting} ;; esac\n'
    )
    fake.chmod(0o755)
    script = start_original_container(str(fake), "c1", "etcd", "always").command.script
    subprocess.run(["sh"], input=script.encode(), check=True)
    assert [word for word in log.read_text().split() if word in ("start", "restart")] == [verb]
