"""Run directories of the previous release are read by the real scripts, resumed and undone."""

import json
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.etcd.log import Log
from fleetrecover.facts import KeptData, NodeFacts, RunDir, Survey
from fleetrecover.model import Host
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo import planner as u
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, probes
from fleetrecover.shell.base import BUSY
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import CopyData, InstallCopy, ResetInIsolation
from fleetrecover.survey.kept_data import probe_run_backups
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log
from tests.etcd.writers import DbWriter, Tree, conf_change
from tests.fakes.nodes import CLUSTER, FakeFleet, make_container
from tests.flows.builders import ORIGINAL_WAL, RUN, LocalShell, wal_with_puts, write_member_dir

OWN = make_container(1, 3)


RESET = wal_with_puts((1, 2, 3), 10, (conf_change(1, 2), conf_change(1, 3)))


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A survivor in whose place the reset copy lies, as the version before left it: its files, byte for byte of that shape."""
    path = tmp_path / "etcd"
    write_member_dir(path / "member", RESET)
    run = tmp_path / "etcd.fleetrecover" / RUN
    run.mkdir(parents=True, mode=0o700)
    manifest = {"cluster": "fake", "dead": [], "kind": "reset", "run": RUN, "started": "2026-01-01T00:00:00Z"}
    (run / "run.json").write_text(
        json.dumps(manifest | {"survivor": "n1", "tool": "fleetrecover 0.1.0"}, indent=1) + "\n"
    )
    before = {
        "Id": OWN.id,
        "Name": "/etcd",
        "State": {"Status": "exited"},
        "HostConfig": {"RestartPolicy": {"Name": "always", "MaximumRetryCount": 0}},
    }
    (run / "containers.json").write_text(json.dumps([before]) + "\n")
    write_member_dir(run / "original" / "member", ORIGINAL_WAL)
    proof = {
        "revision": 11,
        "hash": 7,
        "compact_revision": -1,
        "member_id": 1,
        "cluster_id": CLUSTER,
        "version": "3.4.23",
    }
    (run / "proof.json").write_text(json.dumps(proof) + "\n")
    return path


def facts(data: Path) -> NodeFacts:
    """The survivor's node as a survey would see it, from the real scripts and parsers."""
    local = LocalShell()
    reader = NodeReader(Host("n1", "10.0.0.1"), local)  # type: ignore[arg-type]
    listing = reader.read(probes.list_data_dir(str(data)))
    seen = NodeFacts(
        reader.host,
        reachable=True,
        cli_version="20.10",
        containers=(replace(OWN, state="exited", data_path=str(data)),),
        images=frozenset({OWN.image, OWN.image_id}),
        data=listing.data,
        run_dirs=listing.run_dirs,
        hold=listing.hold,
    )
    return replace(seen, log=in_place(data)) if listing.data.has_member else seen


def in_place(data: Path) -> Log:
    reader = NodeReader(Host("n1", "10.0.0.1"), LocalShell())  # type: ignore[arg-type]
    return read_remote_log(reader, reader.read(probes.list_member_files(str(data / "member"))))


def survey(data: Path) -> Survey:
    """Three hosts, of which the others were wiped."""
    fleet = FakeFleet.broken(3, wiped=2).survey()
    return replace(fleet, nodes=(facts(data), *fleet.nodes[1:]))


def keep_of(data: Path) -> RunDir:
    found = facts(data).run_dir(RUN)
    assert found is not None
    return found


def test_a_run_left_open_by_the_previous_release_is_resumed(data: Path) -> None:
    """The installed reset copy is reused, and the other members are added."""
    seen = survey(data)
    assert is_reset_copy_installed(seen.node("n1"), RUN)
    run = find_open_run(seen)
    assert run is not None
    assert (run.run, run.survivor, run.kind, run.has_moved_data, run.cluster) == (RUN, "n1", "reset", True, "fake")
    found = diagnose(seen, RecoverOptions())
    assert (found.remedy, found.forbidding_finding) == (Remedy.RESET, None)
    plan = make_plan(seen, found, RecoverOptions(), run="r2", started="2026-01-02T00:00:00Z")
    assert (plan.run, plan.survivor, plan.joins) == (RUN, "n1", ("n2", "n3"))
    assert not any(isinstance(step, CopyData | ResetInIsolation | InstallCopy) for step in plan.steps)


@pytest.mark.long
def test_a_run_of_0_7_0_has_the_end_of_the_survivors_log(data: Path) -> None:
    run = data.with_name("etcd.fleetrecover") / RUN
    assert (keep_of(data).proof.last, keep_of(data).manifest.missed) == (0, ())
    proof = json.loads((run / "proof.json").read_text()) | {"last": 14}
    manifest = json.loads((run / "run.json").read_text()) | {"tool": "fleetrecover 0.7.0", "missed": [["r1", proof]]}
    (run / "proof.json").write_text(json.dumps(proof))
    (run / "run.json").write_text(json.dumps(manifest))
    found = keep_of(data)
    assert (found.proof.last, found.manifest.missed) == (14, (("r1", found.proof),))


def test_a_run_of_the_previous_release_is_undone(data: Path) -> None:
    seen = probe_run_backups(survey(data), LocalShell(), RUN)  # type: ignore[arg-type]
    [original] = seen.node("n1").run_dir(RUN).kept or ()  # type: ignore[union-attr]
    assert (original.index, original.member_id, original.cluster_id, original.problem) == (13, 1, CLUSTER, None)
    assert original.voters == {1, 2, 3}
    plan = u.make_undo_plan(seen, RUN)
    assert [step.code for part in plan.stages for step in part.steps if step.node == "n1"][:3] == [
        "BeginUndo",
        "Fence",
        "PutDataBack",
    ]
    paths = RunPaths(f"{data}.fleetrecover", RUN)
    for action in (
        actions.mark_undo_open(paths, "keep"),
        actions.restore_original_data(Containers("true").in_use_guard, paths, str(data)),
    ):
        assert LocalShell().run(action.command).ok
    assert not is_reset_copy_installed(facts(data), RUN)
    assert keep_of(data).undoing and keep_of(data).undo_raises is False
    assert {member.id for member in in_place(data).configuration_at_end.members} == {1, 2, 3}
    assert LocalShell().run(actions.mark_run_state(paths, "undone").command).ok
    assert (keep_of(data).undone, keep_of(data).undoing, keep_of(data).withdrawn) == (True, False, ("withdrawn",))


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("buckets", [{}, {b"meta": {}}], ids=["3.4", "3.5"])
def test_a_backup_with_only_an_unwritten_database_counts_as_empty(data: Path, buckets: Tree) -> None:
    """etcd leaves such a database when it starts on a wiped disk and exits without a WAL."""
    member = Path(f"{data}.fleetrecover") / RUN / "original" / "member"

    def kept() -> tuple[KeptData, ...] | None:
        return probe_run_backups(survey(data), LocalShell(), RUN).node("n1").run_dir(RUN).kept  # type: ignore[arg-type, union-attr]

    shutil.rmtree(member / "wal")
    [written] = kept() or ()
    assert (written.revision, written.index) == (11, None), "what has keys is something, without a log, too"
    (member / "snap" / "db").write_bytes(DbWriter().build(buckets))  # type: ignore[arg-type]
    assert kept() == ()
    (member / "snap" / "db").write_bytes(b"\0" * 20480)
    [odd] = kept() or ()
    assert not odd.has_known_position, "what cannot be read is not taken for nothing"


def test_a_half_done_undo_of_the_previous_release_is_not_taken_for_a_reset(data: Path) -> None:
    """The proof is still there, but the restored original must not be started as the reset copy."""
    run = Path(f"{data}.fleetrecover") / RUN
    shutil.move(data / "member", run / "withdrawn")
    shutil.move(run / "original" / "member", data / "member")
    (run / "original").rmdir()
    seen = survey(data)
    assert keep_of(data).proof is not None
    assert not is_reset_copy_installed(seen.node("n1"), RUN)
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r2", started="2026-01-02T00:00:00Z")
    assert any(isinstance(step, CopyData) for step in plan.steps)


def test_data_with_another_member_or_cluster_id_than_the_proof_is_not_the_reset_copy(data: Path) -> None:
    node = facts(data)
    assert node.log is not None
    assert is_reset_copy_installed(node, RUN)
    for other in (replace(node.log, node_id=5), replace(node.log, cluster_id=5)):
        assert not is_reset_copy_installed(replace(node, log=other), RUN)


def test_a_running_script_of_the_previous_release_is_awaited_after_its_lock_is_broken(data: Path) -> None:
    """That release stored the marker of a running script inside the lock directory."""
    paths = RunPaths(f"{data}.fleetrecover", RUN)
    hold = Path(paths.lock_dir)
    hold.mkdir()
    holder = {"token": "old", "run": RUN, "who": "ann", "host": "b 1", "pid": 1, "born": "1", "since": "then"}
    (hold / "holder.json").write_text(json.dumps(holder) + "\n")
    (hold / "token").write_text("old")
    (hold / "beat").write_text("17\n")
    runs = subprocess.Popen(["sleep", "60"])
    try:
        born = Path(f"/proc/{runs.pid}/stat").read_text().rpartition(") ")[2].split()[19]
        (hold / "busy").write_text(f"{runs.pid}-{born}\n")
        seen = facts(data).hold
        assert seen is not None
        assert (seen.token, seen.who, seen.beat) == ("old", "ann", "17")
        assert LocalShell().run(actions.break_lock(paths, "old").command).ok
        assert LocalShell().run(actions.acquire_lock(paths, holder | {"token": "new"}, "new").command).ok
        assert LocalShell().run(actions.check_lock_held().guard_with_lock(paths.lock_dir, "new")).exit_code == BUSY
    finally:
        runs.kill()
        runs.wait()
    assert LocalShell().run(actions.check_lock_held().guard_with_lock(paths.lock_dir, "new")).ok


@pytest.mark.long
def test_every_part_of_a_run_directory_is_recognised_by_its_previous_name(data: Path) -> None:
    run = Path(f"{data}.fleetrecover") / RUN
    for part in ("partial", "work", "booted", "reset", "discarded-1f", "withdrawn"):
        (run / part / "member").mkdir(parents=True)
    (run / "no-data").touch()
    (run / "finished").touch()
    keep = keep_of(data)
    assert keep.partial and keep.work and keep.booted and keep.reset and keep.original and keep.no_data
    assert (keep.finished, keep.undone, keep.undoing) == (True, False, False)
    assert (keep.discarded, keep.withdrawn) == (("discarded-1f",), ("withdrawn",))
    (run / "undoing").touch()
    assert (keep_of(data).undoing, keep_of(data).undo_raises) == (True, None)


# --- what is kept, as it is read -------------------------------------------------------------------------------------------


def test_each_backup_is_read_separately_and_an_unreadable_one_has_a_reason(data: Path) -> None:
    run = Path(f"{data}.fleetrecover") / RUN
    write_member_dir(run / "withdrawn" / "member", RESET)
    (run / "withdrawn" / "member" / "snap" / "db").write_bytes(b"no database")
    (run / "discarded-1" / "member" / "wal").mkdir(parents=True)
    (run / "discarded-2" / "member" / "wal").mkdir(parents=True)
    (run / "discarded-2" / "member" / "wal" / "0000000000000000-0000000000000000.wal").write_bytes(b"no log" * 99)
    found = probe_run_backups(survey(data), LocalShell(), RUN).node("n1").run_dir(RUN)  # type: ignore[arg-type]
    assert found is not None
    by_part: dict[str, KeptData] = {Path(each.part).name: each for each in found.kept or ()}
    assert set(by_part) == {"original", "withdrawn", "discarded-2"}, "an empty directory holds nothing"
    assert by_part["original"].revision is not None
    assert (by_part["withdrawn"].revision, by_part["withdrawn"].has_known_position) == (None, True)
    assert not by_part["discarded-2"].has_known_position
    assert by_part["discarded-2"].problem
