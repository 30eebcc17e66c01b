"""A read that failed is unknown: it never becomes empty, missing or damaged."""

import os
import struct
import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.checks.base import Observed
from fleetrecover.checks.table import run_all_checks
from fleetrecover.cluster.obstacles import has_run_without_mount
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.unknown import missing_host_program_findings
from fleetrecover.endings.conclusion import conclude_from_diagnosis
from fleetrecover.errors import FormatError
from fleetrecover.facts import UNMOUNTED, UNREAD, AbsentDisk, Problem
from fleetrecover.model import Fleet, Host, Result
from fleetrecover.shell import containers, probes
from fleetrecover.shell.base import NO_PROGRAM, TIMED_OUT
from fleetrecover.shell.distributions import probe_server_readiness
from fleetrecover.shell.node_programs import Need
from fleetrecover.shell.paths import runs_root_for_absent_disk
from fleetrecover.survey.collect import take_survey
from tests.etcd.writers import DbWriter
from tests.fakes.local import LocalTransport
from tests.fakes.nodes import FakeFleet
from tests.fakes.transport import FakeTransport, failed
from tests.shell.shells import EACH_SHELL, program, run
from tests.survey.builders import sound

HOST = Host("etcd1", "10.0.0.1")
SEGMENT = "0000000000000000-0000000000000000.wal"
WITH_FILES = f"{sound(1)['data-listing']}member=1\nfile=64 /d/member/wal/{SEGMENT}\nfile=64 /d/member/snap/db\n"


def surveyed(**answers):
    given = {name.replace("_", "-"): answer for name, answer in answers.items()}
    return take_survey(Fleet("prod", (HOST,)), FakeTransport({"etcd1": sound(1) | given}))


def codes(survey):
    return {each.code for each in diagnose(survey, RecoverOptions()).findings}


@pytest.mark.parametrize("failure", [failed(TIMED_OUT), failed(1, "head: Permission denied"), failed(137)])
def test_files_whose_read_fails_are_unread_and_no_snapshot_is_advised(failure):
    survey = surveyed(data_listing=WITH_FILES.replace("/d/", "/var/lib/etcd/"), wal_file=failure, ranges=failure)
    [node] = survey.nodes
    assert (node.log_problem.kind, node.db_problem.kind) == (UNREAD, UNREAD)
    assert codes(survey) == {"log-unread", "probe-failed"}


@pytest.mark.parametrize("probe", ["machine", "containers", "data_listing", "certificates", "starters"])
def test_a_probe_that_lacks_a_program_leaves_only_a_finding_that_names_it(probe):
    found = diagnose(surveyed(**{probe: failed(NO_PROGRAM, "missing: awk")}), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED
    assert [(each.code, "`awk`" in each.message) for each in found.findings] == [("no-program", True)]


def test_check_calls_certificates_unknown_if_their_probe_timed_out():
    survey = surveyed(certificates=failed(TIMED_OUT), programs="diff\nperl\nbase64\n")
    wish = RecoverOptions()
    report = run_all_checks(Observed(survey, conclude_from_diagnosis(survey, diagnose(survey, wish), None, wish)))
    rows = {each.check.name: each for each in report.checked}
    assert rows["certificates"].status == "unknown"
    assert [(each.severity, each.message.split()[0]) for each in rows["programs"].findings] == [
        ("warning", "`diff`"),
        ("info", "`perl`"),
    ]


@pytest.mark.parametrize(
    "probe", [containers.read_image_id("docker", "etcd"), containers.inspect_container("docker", "etcd")]
)
def test_an_object_is_absent_only_if_the_runtime_says_so(probe):
    assert probe.parse(Result(probe.command, 1, b"[]\n", b"Error: No such object: etcd")) is None
    with pytest.raises(FormatError, match="Cannot connect"):
        probe.parse(Result(probe.command, 1, b"[]\n", b"Cannot connect to the Docker daemon"))


def test_a_read_error_is_neither_the_end_of_a_file_nor_zeros(tmp_path):
    file = tmp_path / SEGMENT
    file.write_bytes(b"x" * (3 << 20))
    for name in ("tail", "cmp"):
        program(tmp_path / "bin", name, f"echo '{name}: Input/output error' >&2; exit 2")
    pages, segment = probes.read_byte_ranges(str(file), [(0, 16)]), probes.read_wal_file(str(file))
    done = run(["sh"], pages.command, tmp_path / "bin")
    with pytest.raises(FormatError, match="Input/output error"):
        pages.parse(Result(pages.command, done.returncode, done.stdout, done.stderr))
    done = run(["sh"], segment.command, tmp_path / "bin")
    assert segment.parse(Result(segment.command, done.returncode, done.stdout, done.stderr)) == file.read_bytes()


@pytest.mark.parametrize("empty_commits", [0, 2])
def test_a_database_that_never_had_a_commit_is_missing_and_not_damaged(tmp_path, empty_commits):
    (tmp_path / "member/snap").mkdir(parents=True)
    pages = [
        *(DbWriter().meta(page, 3, 4, txid=page + empty_commits) for page in (0, 1)),
        b"",
        struct.pack("<QHHI", 3, 0x02, 0, 0),
    ]
    (tmp_path / "member/snap/db").write_bytes(b"".join(page.ljust(4096, b"\0") for page in pages))
    local = LocalTransport()
    reads = dict.fromkeys(["data_listing", "ranges"], lambda host, command: local.run(host, command, b""))
    inspect = sound(1)["containers"].replace("/var/lib/etcd", str(tmp_path))
    assert surveyed(containers=inspect, **reads).nodes[0].db_problem.kind == "missing"


def absent_disk(shell, data, etc):
    script = probes.list_data_dir(str(data)).command.script.replace("/etc/", f"{etc}/")
    listing = subprocess.run(shell, input=script, capture_output=True, check=True, text=True).stdout
    return probes.parse_data_listing(str(data), listing).data.absent


@pytest.fixture
def etc(tmp_path):
    (tmp_path / "etc/systemd/system").mkdir(parents=True)
    (tmp_path / "a disk/etcd").mkdir(parents=True)
    (tmp_path / "link").symlink_to("a disk")
    return tmp_path / "etc"


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    ("point", "data", "is_absent"),
    [
        ("a\\040disk/etcd/", "a disk/etcd", True),
        ("a\\040disk", "a disk/etcd", True),
        ("a\\040disk", "a disk/not/there", True),
        ("a\\040disk", "link/etcd", True),
        ("link/etcd", "a disk/etcd", True),
        ("a\\040disk/etcd", "a disk/etcd2", False),
        ("other/etcd", "a disk/etcd", False),
    ],
)
def test_data_on_or_below_an_entry_of_fstab_that_is_not_mounted_is_absent(shell, point, data, is_absent, etc):
    lines = ["/dev/a / ext4 defaults", f"# /dev/c {etc.parent} xfs", f"LABEL=b {etc.parent}/{point} xfs nofail"]
    (etc / "fstab").write_text("\n".join(lines))
    mount = AbsentDisk(f"{etc.parent}/{point}".replace("\\040", " ").rstrip("/"), f"{etc}/fstab")
    assert absent_disk(shell, etc.parent / data, etc) == (mount if is_absent else None)


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_mount_unit_and_a_dangling_link_count_too_but_not_what_is_mounted(shell, etc):
    (etc / "fstab").write_text("proc /proc proc defaults\n")
    assert absent_disk(shell, "/proc/sys", etc) is None
    (etc.parent / "dangling").symlink_to("/gone/disk")
    assert absent_disk(shell, etc.parent / "dangling/etcd", etc) == AbsentDisk(
        "/gone/disk", f"{etc.parent}/dangling", True
    )
    (unit := etc / "systemd/system/gone.mount").write_text("[Mount]\nWhat=/dev/b\nWhere=/gone\n")
    assert absent_disk(shell, etc.parent / "dangling/etcd", etc) == AbsentDisk("/gone", str(unit), at_boot=False)
    (wants := etc / "systemd/system/local-fs.target.wants").mkdir()
    (wants / unit.name).symlink_to(unit)
    assert absent_disk(shell, etc.parent / "dangling/etcd", etc) == AbsentDisk("/gone", str(unit))


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    ("options", "at_boot"), [("loop,noauto", False), ("noauto_da_alloc", True), ("noauto,x-systemd.automount", True)]
)
def test_an_absent_mount_says_whether_a_boot_mounts_it_and_when_the_files_below_were_written(
    shell, options, at_boot, etc
):
    data = etc.parent / "data"
    (data / "member/snap").mkdir(parents=True)
    (data / "member/snap/db").touch()
    os.utime(data / "member/snap/db", (7, 7))
    (etc / "fstab").write_text(f"LABEL=b {data} ext4 {options} 0 0\n")
    assert absent_disk(shell, data, etc) == AbsentDisk(str(data), f"{etc}/fstab", at_boot=at_boot, written=7)


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(("device", "attached"), [("/dev/null", True), ("/dev/gone", False), ("nas:/etcd", None)])
def test_an_absent_mount_says_whether_its_device_is_attached(shell, device, attached, etc):
    (etc / "fstab").write_text(f"{device} {etc.parent}/data ext4 nofail 0 0\n")
    assert absent_disk(shell, etc.parent / "data", etc).attached is attached


@pytest.mark.parametrize(
    ("written", "revision", "started", "at_boot", "is_own"),
    [
        pytest.param(60, 9, "1970-01-01T00:01:00Z", True, True, id="written-since-the-last-start"),
        pytest.param(59, 9, "1970-01-01T00:01:00Z", False, False, id="an-old-copy"),
        pytest.param(60, 1, "1970-01-01T00:01:00Z", False, False, id="bootstrapped-without-the-disk"),
        pytest.param(None, 9, "", False, False, id="no-files"),
        pytest.param(60, 9, "", True, False, id="start-unknown"),
        pytest.param(60, 9, "", False, True, id="start-unknown-and-noauto"),
    ],
)
def test_files_below_an_absent_mount_are_read_if_the_member_last_ran_on_them(
    written, revision, started, at_boot, is_own
):
    node = FakeFleet.broken(3).survey().node("n1")
    disk = AbsentDisk("/var/lib/etcd", "/etc/fstab", at_boot=at_boot, written=written)
    node = replace(node, data=replace(node.data, absent=disk), db=SimpleNamespace(revision=revision))
    assert has_run_without_mount(node, replace(node.containers[0], started_at=started)) is is_own


@pytest.mark.parametrize(("at_boot", "remedy"), [(True, Remedy.BLOCKED), (False, Remedy.RESET)])
def test_a_disk_that_the_survivor_runs_without_blocks_a_reset_if_a_boot_should_have_mounted_it(at_boot, remedy):
    survey = FakeFleet.broken(3).survey()
    first, *others = survey.nodes
    disk = AbsentDisk("/var/lib/etcd", "/etc/fstab", at_boot=at_boot, written=60)
    survey = replace(survey, nodes=(replace(first, data=replace(first.data, unused_mount=disk)), *others))
    assert diagnose(survey, RecoverOptions()).remedy is remedy
    assert diagnose(survey, RecoverOptions(survivor="n1")).remedy is Remedy.RESET


@pytest.mark.parametrize(
    ("missing", "label", "noted"),
    [
        (("nc", "ip", "restorecon", "journalctl"), "", []),
        (("bash", "nc", "restorecon"), "system_u:object_r:var_lib_t:s0", ["`bash`", "`nc`", "`restorecon`"]),
    ],
)
def test_a_missing_optional_program_is_noted_only_where_it_would_be_used(missing, label, noted):
    survey = surveyed()
    [node] = survey.nodes
    node = replace(node, missing_programs=missing, data=replace(node.data, label=label))
    notes = missing_host_program_findings(replace(survey, nodes=(node,)), Need.OPTIONAL)
    assert [note.message.split()[0] for note in notes] == noted


@pytest.mark.parametrize(
    ("answer", "ready"), [("200 0", True), ("503 0", False), ("000 7", False), ("000 58", None), (" 2", None)]
)
def test_a_failure_of_curl_itself_leaves_the_api_server_of_k3s_unknown(answer, ready):
    probe = probe_server_readiness("k3s", "/server", 6443)
    assert probe.parse(Result(probe.command, 0, f"active\n{answer}\n".encode(), b"")).ready is ready


def test_runs_are_recorded_away_from_an_absent_disk():
    listing = "real=/data/etcd\nunwritable=/data\n"
    absent, spare = "unmounted=/data\nunmounted-by=/etc/fstab\n", runs_root_for_absent_disk("/data/etcd")
    found = probes.parse_data_listing("/data/etcd", f"{listing}{absent}keep={spare}/r1\n").data
    assert (found.backup_root, found.unwritable) == (spare, "")
    mounted = probes.parse_data_listing("/data/etcd", f"{listing}keep={spare}/r1\n")
    assert (mounted.data.backup_root, [each.run for each in mounted.run_dirs]) == ("/data/etcd.fleetrecover", ["r1"])


def with_unmounted(survey, *names):
    def unmounted(node):
        data = replace(node.data, has_member=False, absent=AbsentDisk("/var/lib/etcd", "/etc/fstab"))
        return replace(node, data=data, log=None, db=None, log_problem=Problem(UNMOUNTED, "not there"))

    return replace(survey, nodes=tuple(unmounted(each) if each.name in names else each for each in survey.nodes))


def test_unmounted_disks_block_a_reset_until_the_survivor_is_named():
    survey = with_unmounted(FakeFleet.broken(3).survey(), "n2", "n3")
    found = diagnose(survey, RecoverOptions())
    assert (found.remedy, found.cause.code) == (Remedy.BLOCKED, "unmounted")
    assert found.cause.advice.count("mount /var/lib/etcd") == 1
    assert "recover --survivor n1" in found.cause.advice
    assert diagnose(survey, RecoverOptions(survivor="n1")).remedy is Remedy.RESET


def test_without_any_readable_data_an_unmounted_disk_comes_before_a_snapshot():
    found = diagnose(with_unmounted(FakeFleet.broken(3).survey(), "n1", "n2", "n3"), RecoverOptions())
    assert found.cause.code == "unmounted"
    assert "snapshot" not in found.cause.advice
