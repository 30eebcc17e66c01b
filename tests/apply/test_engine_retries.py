"""What a step does about an engine that refuses in passing, and about one that means it."""

from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import steps as s
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.records.journal import Journal
from fleetrecover.shell.paths import RunPaths
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver, undo_driver
from tests.fakes.nodes import make_container
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport, failed

PASSING = failed(1, "Error response from daemon: Cannot update container 57968c: runc did not terminate successfully")
FENCE = s.Fence(
    "etcd1", RunPaths("/d.fleetrecover", "r1"), "/d", (s.FenceTarget("c" * 64, "etcd", "etcd.kept", paused=False),)
)


def fence(tmp_path: Path, *answers: object) -> tuple[list[float], int]:
    """Fence, with what the node answers in turn; how long was waited between, and how often it was tried."""
    transport = FakeTransport({"etcd1": {"fence": list(answers)}})
    waits: list[float] = []
    journal = Journal(tmp_path / "r1.jsonl", "r1")
    survey = surveys.survey(surveys.node(1))
    driver = recovery_driver(survey, transport, "t", journal, Silent(), waits.append)  # type: ignore[arg-type]
    try:
        assert driver.call_step_handler(FENCE) == "etcd.kept"
    finally:
        journal.close()
        tried = len(transport.asked)
    return waits, tried


def test_the_fence_retries_if_etcd_crashes_during_the_restart_policy_update(tmp_path: Path) -> None:
    """`docker update` fails if the container exits at that moment, so the fence retries it."""
    waits, tried = fence(tmp_path, PASSING, PASSING, b"")
    assert tried == 3
    assert len(waits) == 2


def test_a_permanent_docker_error_is_not_retried(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="No such container"):
        fence(tmp_path, failed(1, "Error: No such container: etcd"), b"")


def test_retries_of_a_transient_docker_error_are_limited(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="Cannot update container"):
        fence(tmp_path, PASSING)


WALLED = RunPaths("/d.fleetrecover", "r1", "/fast/etcd")
BASE = ("etcd1", WALLED, "/d")
PARTED = failed(65, "")
LOOKS_FIRST: dict[str, s.Step] = {
    "start": s.StartOriginal(*BASE, "c" * 64, "etcd", "always"),
    "rebuilt": s.StartRebuilt(*BASE, make_container(1, 1, wal=True).spec, "etcd", "always", "why"),  # type: ignore[arg-type]
    "finish": s.FinishRun(*BASE),
    "close": s.CloseEarlier(*BASE, WALLED),
    "put back": s.PutContainerBack(*BASE, "c" * 64, "etcd", "always", start=True),
    "undone": s.MarkUndone(*BASE),
}


@pytest.mark.parametrize("name", LOOKS_FIRST)
def test_a_separate_wal_is_reunited_with_its_data_before_a_start_or_the_end_of_a_run(name: str, tmp_path: Path) -> None:
    """An interruption may have parted them: if they cannot be put together nothing is started, and no run is closed."""
    for walled in (True, False):
        transport = FakeTransport({"etcd1": {"reunite": PARTED, "*": failed(9, "it went on")}})
        journal = Journal(tmp_path / f"{walled}.jsonl", "r1")
        survey = surveys.survey(surveys.node(1))
        worker = undo_driver(survey, transport, "t", journal, Silent(), lambda _: None)  # type: ignore[arg-type]
        step = LOOKS_FIRST[name] if walled else replace(LOOKS_FIRST[name], paths=RunPaths("/d.fleetrecover", "r1"))
        try:
            with pytest.raises(FleetRecoverError) as caught:
                worker.call_step_handler(step)
        finally:
            journal.close()
        assert (transport.names()[0] == "reunite") is walled
        assert ("the destination already contains data" in caught.value.message) is walled, caught.value.message


def test_restoring_a_container_that_stays_stopped_skips_the_wal_check(tmp_path: Path) -> None:
    transport = FakeTransport({"etcd1": {"*": b""}})
    journal = Journal(tmp_path / "r1.jsonl", "r1")
    survey = surveys.survey(surveys.node(1))
    worker = undo_driver(survey, transport, "t", journal, Silent(), lambda _: None)  # type: ignore[arg-type]
    worker.call_step_handler(s.PutContainerBack(*BASE, "c" * 64, "etcd", "no", start=False))
    journal.close()
    assert transport.names() == ["put-container-back"]
