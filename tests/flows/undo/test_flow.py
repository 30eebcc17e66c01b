"""`undo` and `clean` on a fake fleet: what they check again after the prompt, and what they refuse."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.diagnosis.verification import CheckResult
from fleetrecover.errors import Refused
from fleetrecover.facts import KeptData, Survey
from fleetrecover.flows import session
from fleetrecover.flows.undo import cleanup, flow as undo
from fleetrecover.planning.undo import planner as u
from fleetrecover.planning.undo.clean import AcceptedLoss
from fleetrecover.steps import BeginUndo
from tests.fakes.recovery import RUN
from tests.fakes.undo import UndoFleet, picture, recovered


class World:
    """A fleet, and an operator who takes his time; `meanwhile` happens while he reads."""

    def __init__(self, fleet: UndoFleet, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
        self.fleet = fleet
        self.asked = 0
        self.failed: dict[str, Any] = {}
        self.outcomes: tuple[Any, ...] = ()
        self.done: list[str] = []
        self.meanwhile: Callable[[], None] = lambda: None
        self.shown: Callable[[Survey], Survey] = lambda survey: survey
        monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "state"))
        for module in (undo, cleanup):
            monkeypatch.setattr(module, "take_survey", lambda *_, **__: self.survey())
            monkeypatch.setattr(module, "build_undo_driver", lambda *_: self)
        monkeypatch.setattr(undo, "read_backup_leased_keys", lambda *_: None)
        monkeypatch.setattr(undo, "move_kept_snapshots_back", lambda *_: None)
        monkeypatch.setattr(cleanup, "verify_cluster", lambda *_, **__: (self.survey(), self.judged()))
        monkeypatch.setattr(session, "lock_nodes", lambda *_: contextlib.nullcontext(SimpleNamespace(token="t")))

    def run_stages_despite_failures(self, stages: Any) -> dict[str, Any]:
        for part in stages:
            self.done += [step.code for step in part.steps]
            self.fleet.do(part.steps)
        return self.failed

    def survey(self) -> Survey:
        return self.shown(self.fleet.survey())

    def judged(self) -> SimpleNamespace:
        whole = len(self.fleet.live) == len(self.fleet.nodes)
        return SimpleNamespace(ok=whole, checks=() if whole else (CheckResult(name="members", detail="?", ok=False),))

    @property
    def env(self) -> Any:
        def confirm(*_: object) -> None:
            self.asked += 1
            self.meanwhile()

        return SimpleNamespace(
            fleet=self.fleet.survey().fleet,
            transport=None,
            events=SimpleNamespace(note=lambda _: None),
            confirm=confirm,
            sleep=lambda _: None,
            clock=lambda: 0.0,
        )


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> World:
    return World(recovered(), monkeypatch, tmp_path)


def kept_ahead(survey: Survey) -> Survey:
    return with_kept(survey, KeptData("/original", 61, 20, 20, 0xC1, 1))


def with_kept(survey: Survey, data: KeptData) -> Survey:
    def one(node: Any) -> Any:
        if node.name != "n1":
            return node
        return replace(node, run_dirs=tuple(replace(keep, kept=(data,)) for keep in node.run_dirs))

    return replace(survey, nodes=tuple(one(node) for node in survey.nodes))


# --- clean ---------------------------------------------------------------------------------------------------------------


def test_clean_removes_the_backups_of_a_finished_run(world: World) -> None:
    assert cleanup.delete_run_backups(world.env, RUN).outcome == "cleaned"
    assert world.done.count("RemoveRun") == 3


def test_clean_is_refused_if_the_cluster_becomes_unhealthy_during_the_prompt(world: World) -> None:
    world.meanwhile = lambda: world.fleet.live.__delitem__(slice(1, None))
    with pytest.raises(Refused, match="not healthy"):
        cleanup.delete_run_backups(world.env, RUN)
    assert (world.asked, world.done) == (1, [])


def test_clean_compares_the_backups_before_and_after_the_prompt(world: World) -> None:
    def ahead() -> None:
        world.shown = kept_ahead

    world.meanwhile = ahead
    with pytest.raises(Refused, match="31 revisions ahead"):
        cleanup.delete_run_backups(world.env, RUN)
    assert (world.asked, world.done) == (1, [])
    with pytest.raises(Refused, match="31 revisions ahead"):
        cleanup.delete_run_backups(world.env, RUN)
    assert world.asked == 1, "it is not even asked"
    assert cleanup.delete_run_backups(world.env, RUN, AcceptedLoss(31)).outcome == "cleaned"


def test_a_run_that_is_confirmed_already_has_its_backups_compared_once_under_the_lock(world: World) -> None:
    world.shown = kept_ahead
    with pytest.raises(Refused, match="31 revisions ahead"):
        cleanup.delete_run_backups(world.env, RUN, confirmed=True)
    assert (world.asked, world.done) == (1, []), "it is refused by the second look, not the first"
    assert cleanup.delete_run_backups(world.env, RUN, AcceptedLoss(31), confirmed=True).outcome == "cleaned"


def test_clean_of_an_unreadable_backup_needs_accept_loss_unknown(world: World) -> None:
    unread = KeptData("/original", problem="not a WAL")
    world.shown = lambda survey: with_kept(survey, unread)
    with pytest.raises(Refused, match="cannot tell whether the backups"):
        cleanup.delete_run_backups(world.env, RUN)
    assert cleanup.delete_run_backups(world.env, RUN, AcceptedLoss(unknown=True)).outcome == "cleaned"


def test_clean_is_refused_if_the_backups_change_during_the_prompt(world: World) -> None:
    world.meanwhile = world.fleet.nodes[1].run_dirs.clear
    with pytest.raises(Refused, match="changed"):
        cleanup.delete_run_backups(world.env, RUN)
    assert world.done == []


# --- undo ----------------------------------------------------------------------------------------------------------------


def test_undo_rolls_a_run_back_and_a_second_undo_does_nothing(world: World) -> None:
    done = undo.undo_run(world.env, RUN)
    assert (done.outcome, done.written_since, world.asked) == ("undone", 0, 1)
    assert undo.undo_run(world.env, RUN).outcome == "nothing"


def test_undo_reports_a_container_that_it_cannot_restore(world: World) -> None:
    """The run recorded and removed a joining container of an earlier run."""
    [keep] = [node.run_dirs[RUN] for node in world.fleet.nodes if node.name == "n2"]
    world.fleet.node("n2").run_dirs[RUN] = replace(keep, names={**keep.names, "joined": "etcd"})
    assert undo.undo_run(world.env, RUN).notes == (
        "n2: container etcd no longer exists and cannot be restored. Its definition is in the run's containers.json",
    )


def test_undo_with_an_unreachable_survivor_needs_accept_loss_unknown(world: World) -> None:
    """The writes since the run are on that node and cannot be counted."""
    for node in world.fleet.nodes[1:]:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], no_data=True)
    world.fleet.node("n1").accessible = False
    before = picture(world.fleet)
    with pytest.raises(Refused, match="cannot tell what clients have written") as told:
        undo.undo_run(world.env, RUN)
    assert "--accept-loss unknown" in (told.value.hint or "")
    assert "n1" in told.value.message
    assert (world.asked, world.done, picture(world.fleet)) == (0, [], before)
    with pytest.raises(Refused):
        undo.undo_run(world.env, RUN, AcceptedLoss(5000))
    with pytest.raises(Exception, match="still to do: n1"):
        undo.undo_run(world.env, RUN, AcceptedLoss(unknown=True))
    assert world.done[0] == "BeginUndo"


def test_undo_is_refused_if_the_survivor_becomes_unreachable_during_the_prompt(world: World) -> None:
    world.meanwhile = lambda: setattr(world.fleet.node("n1"), "accessible", False)
    with pytest.raises(Refused, match="cannot tell what clients have written"):
        undo.undo_run(world.env, RUN)
    assert world.done == []


def test_undo_is_refused_if_clients_write_more_during_the_prompt(world: World) -> None:

    def busy(survey: Survey) -> Survey:
        nodes = tuple(replace(n, status=replace(n.status, revision=5000)) if n.status else n for n in survey.nodes)
        return replace(survey, nodes=nodes)

    def written() -> None:
        world.shown = busy

    world.meanwhile = written
    with pytest.raises(Refused, match="changed"):
        undo.undo_run(world.env, RUN)
    assert world.done == []


def test_undo_marks_every_node_before_changing_it() -> None:
    for part in u.make_undo_plan(recovered().survey(), RUN).stages[:1]:
        for lane in part.lanes:
            assert isinstance(lane[0], BeginUndo)
