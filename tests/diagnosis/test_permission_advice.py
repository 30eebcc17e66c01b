"""A missing permission is reported first, with the node, the user, the directory and the fix."""

import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from rich.console import Console

from fleetrecover.cluster.certificates import parse_and_check_certificate
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.advice import (
    describe_missing_permission,
    permission_advice,
    refuse_missing_permissions,
    runtime_down_advice,
)
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.hosts import host_findings
from fleetrecover.diagnosis.verification import Expectation, run_verification_checks
from fleetrecover.errors import Refused
from fleetrecover.facts import DataDir, NodeFacts, Problem, Supervisor, SupervisorKind
from fleetrecover.model import Fleet, Host, Result
from fleetrecover.report.console import print_survey
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.evidence import CertificateBytes, CertificateFiles
from fleetrecover.shell.probes import parse_data_listing
from fleetrecover.snapshots.advice import add_snapshot_finding
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.permissions import require_snapshot_dir_access
from tests.fakes.surveys import node, survey
from tests.fakes.transport import FakeTransport

OP = "op (uid 1000)"
NOW = datetime(2026, 1, 1, tzinfo=UTC)


def data(**more: object) -> DataDir:
    found = node(1).data
    assert found is not None
    return replace(found, who=OP, **more)  # type: ignore[arg-type]


def row(number: int, **more: object) -> NodeFacts:
    return replace(node(number), data=data(**more))


LACKING = {
    "may not read": ({"forbidden": "/var/lib/etcd"}, "may not read /var/lib/etcd"),
    "what runs keep": ({"foreign": "/var/lib/etcd.fleetrecover"}, "may not look into /var/lib/etcd.fleetrecover"),
    "may not write": ({"unwritable": "/var/lib/"}, "may not write in /var/lib/"),
}


@pytest.mark.parametrize("case", LACKING)
def test_a_missing_permission_is_refused_with_the_user_the_path_and_the_fix(case: str) -> None:
    lacks, said = LACKING[case]
    with pytest.raises(Refused) as caught:
        refuse_missing_permissions([node(1), row(2, **lacks), row(3, **lacks)])
    told = caught.value
    assert (
        told.message == f"etcd2: the login user {OP} {said}; etcd3: the login user {OP} {said}; nothing was changed"
        or (case == "what runs keep" and "which belongs to another user" in told.message)
    )
    assert told.code == 20
    assert told.hint is not None
    for part in ('user = "root"', "sudo = true", "op ALL=(root) ALL", "on etcd2, etcd3"):
        assert part in told.hint
    assert permission_advice(OP, engine="the engine gives no root").endswith("; the engine gives no root")


@pytest.mark.parametrize("case", LACKING)
def test_root_and_users_with_full_access_are_not_refused(case: str) -> None:
    """No other login would help root, so the failing step reports the error."""
    lacks, _ = LACKING[case]
    refuse_missing_permissions([replace(node(1), data=replace(data(**lacks), who="root (uid 0)"))])
    refuse_missing_permissions([replace(node(1), data=None)])
    refuse_missing_permissions([row(1)])


def test_no_snapshot_is_advised_in_place_of_data_that_may_not_be_read() -> None:
    seen = survey(row(1, forbidden="/var/lib/etcd"))
    blocked = Diagnosis(Verdict.UNDETERMINED, Remedy.BLOCKED, (), ())
    assert add_snapshot_finding(lambda: Catalogue((), None), seen, blocked) == blocked


def test_a_read_only_command_needs_no_write_permission() -> None:
    assert describe_missing_permission(data(unwritable="/var/lib/"), write=False) == ""
    assert describe_missing_permission(data(forbidden="/d"), write=False) != ""
    refuse_missing_permissions([row(1, unwritable="/var/lib/")], write=False)


def test_the_sudo_advice_has_a_placeholder_for_an_unknown_user() -> None:
    assert "USER ALL=(root)" in permission_advice("")


def test_verify_passes_but_says_that_it_could_not_read_the_backups() -> None:
    [*_, last] = run_verification_checks(
        survey(row(1, forbidden="/var/lib/etcd")), None, Expectation(("etcd1",), {})
    ).checks
    assert (last.name, last.ok) == ("kept by runs", True)
    assert OP in last.detail
    assert run_verification_checks(survey(node(1)), None, Expectation(("etcd1",), {})).checks[-1].name != "kept by runs"


def test_the_listing_reports_a_run_directory_of_another_user_as_foreign() -> None:
    said = "real=/d\nwho=op (uid 1000)\nexists=1\nforeign=/d.fleetrecover\nfree=1\n"
    assert parse_data_listing("/d", said).data.foreign == "/d.fleetrecover"


# --- snapshots ---


def fleet_of(answer: str) -> tuple[Fleet, FakeTransport]:
    return Fleet("prod", (Host("etcd1", "10.0.0.1"),)), FakeTransport({"etcd1": {"snapshot-listing": answer}})


def test_a_snapshot_directory_that_may_not_be_read_is_not_an_empty_one() -> None:
    fleet, transport = fleet_of(f"real=/opt/s\nfree=1\nwho={OP}\nforbidden=/opt\n")
    [(name, why)] = list_snapshots(fleet, transport).problems
    assert name == "etcd1"
    assert f"etcd1: the login user {OP} may not read /opt: log in as root" in why


@pytest.mark.parametrize(
    ("line", "said"), [("forbidden=/opt", "may not read /opt"), ("unwritable=/s", "may not write in /s")]
)
def test_a_snapshot_directory_without_permission_is_refused(line: str, said: str) -> None:
    fleet, transport = fleet_of(f"real=/opt/s\nfree=1\nwho={OP}\n{line}\n")
    with pytest.raises(Refused, match=f"etcd1: the login user .* {said}; nothing was changed") as caught:
        require_snapshot_dir_access(fleet, transport)
    assert "op ALL=(root) ALL" in (caught.value.hint or "")
    require_snapshot_dir_access(*fleet_of(f"real=/opt/s\nfree=1\nwho=root (uid 0)\n{line}\n"))
    require_snapshot_dir_access(*fleet_of(f"real=/opt/s\nfree=1\nwho={OP}\nexists=1\n"))


@pytest.fixture
def passable() -> Iterator[Path]:
    """A directory that everybody may look into, as pytest's own are not."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


def test_the_listing_script_reports_the_permissions_that_an_unprivileged_user_lacks(passable: Path) -> None:
    shut = passable / "shut" / "snapshots"
    shut.mkdir(parents=True)

    def listed(path: Path, *command: str) -> commands.SnapshotDirectory:
        probe = commands.list_snapshot_dir(str(path))
        done = subprocess.run([*command, "sh"], input=probe.command.script.encode(), capture_output=True, check=True)
        return probe.parse(Result(probe.command, 0, done.stdout, b""))

    mine = listed(shut)
    assert (mine.forbidden, mine.unwritable, mine.exists) == ("", "", True)
    if not Path("/usr/bin/setpriv").exists() or not mine.who.endswith("(uid 0)"):
        pytest.skip("only root can become somebody else")
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
    open_but_not_ours = listed(shut, *nobody)
    assert (open_but_not_ours.forbidden, open_but_not_ours.unwritable) == ("", str(shut))
    shut.parent.chmod(0o700)
    hidden = listed(shut, *nobody)
    assert (hidden.forbidden, hidden.exists) == (str(shut.parent), False)
    shut.parent.chmod(0o755)
    shut.chmod(0o711)
    assert listed(shut, *nobody).forbidden == str(shut)


def test_a_certificate_that_may_not_be_read_is_not_a_bad_one() -> None:
    files = CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    found = parse_and_check_certificate(CertificateBytes(files, b"", b"", None, ("hidden", "hidden", "hidden")), NOW)
    assert found.hidden and not found.faults
    one = replace(row(1), certificates=(found,))
    [told] = [each for each in host_findings(survey(one)) if each.code.startswith("certificate")]
    assert (told.code, told.severity) == ("certificate-hidden", Severity.INFO)
    assert "op ALL=(root) ALL" in told.advice
    missing = parse_and_check_certificate(CertificateBytes(files, b"", b"", None, ("missing", "there", "there")), NOW)
    assert not missing.hidden and missing.faults


def test_the_survey_shows_forbidden_data_as_no_permission_with_the_fix() -> None:
    problem = Problem("forbidden", f"the login user {OP} may not read /var/lib/etcd")
    out = Console(record=True, width=200)
    print_survey(out, survey(replace(row(1, forbidden="/var/lib/etcd", has_member=False), log_problem=problem)))
    said = out.export_text()
    assert "none" not in said
    for part in ("no permission, ", OP, "op ALL=(root) ALL", "on etcd1"):
        assert part in said
    out = Console(record=True, width=200)
    print_survey(out, survey(node(1)))
    assert "ALL=(root)" not in out.export_text()


def test_no_permission_is_reported_missing_for_an_unknown_user() -> None:
    assert describe_missing_permission(replace(data(forbidden="/var/lib/etcd"), who="")) == ""


@pytest.mark.parametrize("active", [True, False])
def test_only_an_active_unit_explains_an_unresponsive_container_runtime(active: bool) -> None:
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/bin/etcd", active=active)
    one = node(1, cli_version=None, containers=(), starters=(unit,))
    assert ("runs etcd as the unit etcd.service" in runtime_down_advice(survey(one), one)) is active
