"""The advice for a full disk, a renamed container and the backups of finished runs."""

from dataclasses import replace

import pytest

from fleetrecover.apply.lease import build_lock_failure_error
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.facts import Container, NodeFacts, RunDir, RunManifest, Survey
from fleetrecover.model import Command, Result
from fleetrecover.shell.paths import RunPaths
from tests.fakes.logs import log
from tests.fakes.surveys import container, members, node, status, survey

MB = 1 << 20


def found(code: str, *nodes: NodeFacts) -> list[Finding]:
    return [finding for finding in diagnose(survey(*nodes), RecoverOptions()).findings if finding.code == code]


def with_free(free: int, size: int = 4096) -> NodeFacts:
    one = node(1, log(1, [(2, 20)]), containers=(container("exited"),))
    assert one.data is not None
    return replace(one, data=replace(one.data, free=free, size=size))


# --- a full disk ---


def test_a_full_disk_is_an_error_that_says_what_etcd_cannot_do() -> None:
    [told] = found("space", with_free(0))
    assert told.severity is Severity.ERROR
    assert told.message == "etcd1: no space is left on the filesystem of /var/lib/etcd: etcd cannot write there"
    assert told.advice == "free 67 MB on it, then run the same command again"


def test_the_work_directory_is_advised_only_where_it_helps() -> None:
    """etcd allocates a 64 MB WAL segment beside its data, wherever the backup is stored."""
    [little] = found("space", with_free(64 * MB - 1, size=500 * MB))
    assert little.severity is Severity.ERROR and "--work-dir" not in little.advice
    [enough] = found("space", with_free(64 * MB, size=500 * MB))
    assert enough.severity is Severity.WARNING and "--work-dir" in enough.advice
    assert not found("space", with_free(600 * MB, size=500 * MB))


@pytest.mark.parametrize(
    ("free", "said", "word"),
    [
        (1 << 30, b"mkdir: No space left on device", "no space is left on the filesystem of /keep"),
        (0, b"", "no space is left on the filesystem of /keep"),
        (1 << 30, b"mkdir: Read-only file system", "cannot lock the node: mkdir: Read-only file system"),
        (1 << 30, b"", "cannot lock the node: exit code 1"),
    ],
)
def test_a_lock_that_cannot_be_taken_is_reported_with_the_reason(free: int, said: bytes, word: str) -> None:
    error = build_lock_failure_error(with_free(free), "/keep", Result(Command("take-hold", ""), 1, b"", said))
    assert error.message.startswith(f"etcd1: {word}")
    assert "run the same command again" in (error.hint or "")


# --- a container under another name ---


def test_a_renamed_container_that_recover_brings_back_keeps_its_policy() -> None:
    renamed = node(1, log(1, [(2, 20)]), containers=(container("exited", name="etcd-old-58"),))
    assert not found("second-container", renamed)
    [told] = found("renamed-container", renamed)
    serving = replace(renamed, status=status(1, healthy=True, leader=1), members=members(1))
    assert "docker rename etcd-old-58 etcd" in found("renamed-container", serving)[0].advice, "who serves is not known"
    assert "--restart=no" not in told.advice
    assert "`fleetrecover recover` renames it back to etcd" in told.advice


def test_the_advice_for_a_second_container_disables_its_restart_policy() -> None:
    second = container("exited", name="etcd-old-58", id="d" * 64)
    both = node(1, log(1, [(2, 20)]), containers=(container("exited"), second))
    assert not found("renamed-container", both)
    [told] = found("second-container", both)
    assert told.advice == '`ssh 10.0.0.1 "docker update --restart=no etcd-old-58"`'


def test_a_second_container_running_on_the_same_data_is_stopped_by_hand() -> None:
    def advice(own: Container, other: Container, **more: object) -> str:
        both = node(1, log(1, [(2, 20)], voters=(1,)), containers=(own, other), **more)
        return found("second-container", both)[0].advice

    beside = container("restarting", name="etcd-old", id="d" * 64, restart_policy="no")
    for own in (container(), container("exited")):
        assert (
            advice(own, beside) == '`ssh 10.0.0.1 "docker stop -t 30 etcd-old && docker update --restart=no etcd-old"`'
        )
    for other in (
        replace(beside, data_path="/var/lib/etcd-events"),
        replace(beside, state="exited", restart_policy="always"),
    ):
        assert advice(container(), other) == '`ssh 10.0.0.1 "docker update --restart=no etcd-old"`'
    assert not found("second-container", node(1, containers=(container(), replace(beside, state="exited"))))
    serves = {"status": status(1, healthy=True, leader=1), "members": members(1)}
    told = advice(container("exited"), replace(beside, state="running"), **serves)
    assert '"docker rename etcd etcd-unused && docker rename etcd-old etcd"' in told, "who serves is not stopped"


def test_of_two_renamed_containers_the_older_is_reported_as_a_second_container() -> None:
    older = container("exited", name="etcd-older", id="d" * 64, created="2025-01-01T00:00:00Z")
    pair = node(1, log(1, [(2, 20)]), containers=(container("exited", name="etcd-old"), older))
    assert [f.message for f in found("renamed-container", pair)] == [
        "etcd1: its etcd container is called etcd-old, and there is no etcd"
    ]
    assert len(found("second-container", pair)) == 1


# --- what is kept ---


def keep(run: str, *, finished: bool = True) -> RunDir:
    paths = RunPaths("/var/lib/etcd.fleetrecover", run)
    return RunDir(
        run, paths.root, RunManifest(run, "prod", "etcd1", "2026", "reset"), finished=finished, bytes=2_000_000
    )


def kept(*runs: str) -> Survey:
    return survey(*(node(n, log(n, [(2, 20)]), run_dirs=tuple(keep(run) for run in runs)) for n in (1, 2, 3)))


def test_the_backups_of_one_run_are_one_finding() -> None:
    [told] = [f for f in diagnose(kept("r1"), RecoverOptions()).findings if f.code == "kept-data"]
    assert told.message == "run r1 left 6 MB of backups on etcd1, etcd2, etcd3"
    assert told.advice == "once the cluster is healthy and you no longer need the backups: `fleetrecover clean r1`"


def test_the_run_that_an_undo_has_started_counts_as_part_of_the_undone_run() -> None:
    part = replace(keep("r2"), manifest=replace(keep("r2").manifest, undoes="r1"))
    seen = survey(*(node(n, log(n, [(2, 20)]), run_dirs=(keep("r1"), part)) for n in (1, 2, 3)))
    [told] = [f for f in diagnose(seen, RecoverOptions()).findings if f.code == "kept-data"]
    assert told.message.startswith("run r1 left 12 MB") and "`fleetrecover clean --finished`" in told.advice


def test_the_backups_of_several_runs_are_one_finding() -> None:
    diagnosis = diagnose(kept("r1", "r2", "r3"), RecoverOptions())
    [told] = [f for f in diagnosis.findings if f.code == "kept-data"]
    assert told.message.startswith("3 finished runs left 18 MB")
    assert "`fleetrecover clean --finished`" in told.advice
    assert diagnosis.remedy is not Remedy.FINISH


def test_the_backups_of_an_open_run_are_not_reported() -> None:
    one = node(1, log(1, [(2, 20)]), run_dirs=(keep("r1", finished=False),))
    assert not found("kept-data", one)
