"""A trial locks the nodes before it writes a journal, and the journal records its outcome."""

from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.apply.driver import Driver
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import CommandFailed, Held, Refused
from fleetrecover.facts import Survey
from fleetrecover.flows.recovery import trial
from fleetrecover.records.journal import read_events, read_past_runs
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey
from tests.fakes.transport import FakeTransport


def lost() -> Survey:
    """Of three voters one is left, whose data can be tried."""
    left = node(1, log(1, [(2, 20)]), containers=(container("exited", spec=ContainerSpec(image="etcd:v3.4")),))
    return survey(left, node(2, reachable=False), node(3, reachable=False))


@pytest.fixture(autouse=True)
def _held(monkeypatch: pytest.MonkeyPatch, tmp_path: Any) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))

    @contextmanager
    def hold(*_: Any) -> Iterator[Any]:
        yield SimpleNamespace(token="t")

    monkeypatch.setattr(trial, "lock_nodes", hold)


def tried(found: Survey) -> list[trial.Trial]:
    events: Any = SimpleNamespace(note=lambda _: None)
    return trial.trial_boot_candidates(
        found, diagnose(found, RecoverOptions()), FakeTransport({}), events, sleep=lambda _: None
    )


def test_a_trial_returns_revision_keys_and_hash_and_is_journaled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trial, "_boot_copy_and_query", lambda *_: (7, 3, 99, 1))
    monkeypatch.setattr(Driver, "run_action", lambda *_: None)
    [one] = tried(lost())
    assert (one.node, one.revision, one.keys, one.hash, one.error) == ("etcd1", 7, 3, 99, None)
    [run] = read_past_runs()
    assert (run.command, run.outcome) == ("diagnose --trial", "tried")
    assert read_events(run.path)[0]["candidates"] == ["etcd1"]


def test_a_candidate_that_does_not_start_is_returned_with_its_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def fails(*_: Any) -> None:
        raise CommandFailed("etcd1", "no space", exit_code=1)

    monkeypatch.setattr(Driver, "run_action", fails)
    [one] = tried(lost())
    assert one.error is not None
    assert "no space" in one.error


def test_a_trial_writes_no_journal_if_another_run_holds_the_lock(monkeypatch: pytest.MonkeyPatch) -> None:
    def taken(*_: Any) -> None:
        raise Held("another run is at work")

    monkeypatch.setattr(trial, "lock_nodes", taken)
    with pytest.raises(Held):
        tried(lost())
    assert list(read_past_runs()) == []


def test_an_interrupted_trial_is_journaled_as_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(*_: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(trial, "fan_out", interrupted)
    with pytest.raises(KeyboardInterrupt):
        tried(lost())
    [run] = read_past_runs()
    assert run.outcome == "stopped"


def test_a_trial_without_a_candidate_is_refused() -> None:
    with pytest.raises(Refused, match="nothing to test"):
        tried(survey(node(1, containers=()), node(2, reachable=False), node(3, reachable=False)))
    assert list(read_past_runs()) == []
