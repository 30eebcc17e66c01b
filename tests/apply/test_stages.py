"""How a stage goes: lanes beside each other, steps in one conversation, and what a failure on one node means for the rest."""

import io
import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.errors import CommandFailed, FleetRecoverError, Held, OutcomeUnknown, StoppedPartWay, Unreachable
from fleetrecover.facts import RunManifest
from fleetrecover.model import Command
from fleetrecover.records.journal import Journal
from fleetrecover.shell.base import BUSY, LOST_HOLD, TIMED_OUT, Action, Probe
from fleetrecover.shell.paths import RunPaths
from tests.apply.builders import Conversations, Onlooker
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver
from tests.fakes.transport import failed, reply

PATHS = RunPaths("/d.fleetrecover", "r1")
NODES = ("etcd1", "etcd2", "etcd3")


def keep(number: int) -> s.BackUpData:
    return s.BackUpData(f"etcd{number}", PATHS, "/d")


def finish(number: int) -> s.FinishRun:
    return s.FinishRun(f"etcd{number}", PATHS, "/d")


def begin_undo(number: int) -> s.BeginUndo:
    return s.BeginUndo(f"etcd{number}", PATHS, "/d")


class Bench:
    """An driver over three nodes that do all that they are told, with a clock that only sleep moves."""

    def __init__(self, path: Path) -> None:
        self.now = 1.0  # the machine has just been started
        self.transport = Conversations({node: {"*": b""} for node in NODES})
        self.journal = Journal(path / "r1.jsonl", "r1")
        self.seen = Onlooker()
        survey = surveys.survey(*(surveys.node(number) for number in (1, 2, 3)))
        self.driver = recovery_driver(
            survey, self.transport, "t", self.journal, self.seen, self.sleep, lambda: self.now
        )

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def stage(self, *lanes: Sequence[s.Step], essential: Sequence[str] = ()) -> dict[str, FleetRecoverError]:
        made = s.build_stage("keep", "Keep the data", lanes, essential)
        assert made is not None
        return self.driver.run_stage(made)

    def written(self, event: str) -> list[dict[str, Any]]:
        rows = [json.loads(line) for line in self.journal.path.read_text().splitlines()]
        return [row for row in rows if row["event"] == event]


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    made = Bench(tmp_path)
    yield made
    made.journal.close()


# --- lanes ---


def test_all_lanes_run_even_if_two_start_on_the_same_node(bench: Bench) -> None:
    """A lane that goes from node to node, as those that start containers in turn, is not one node's lane."""
    lanes: list[list[s.Step]] = [[keep(1), keep(2)], [finish(1), finish(3)], [begin_undo(3)]]
    assert bench.stage(*lanes) == {}
    assert sorted(bench.transport.names("etcd1")) == ["keep-data", "mark-finished"]
    assert bench.transport.names("etcd2") == ["keep-data"]
    assert sorted(bench.transport.names("etcd3")) == ["mark-finished", "mark-undoing"]
    assert bench.seen.told[0] == ("stage", "keep")
    every = [step for lane in lanes for step in lane]
    for kind in ("begins", "ends"):
        assert sorted(bench.seen.of(kind), key=every.index) == every
    assert len(bench.driver.outcomes) == 5


@pytest.mark.parametrize("beside", [True, False])
def test_a_failure_stops_only_its_lane_and_is_reported_for_its_node(bench: Bench, beside: bool) -> None:
    bench.transport.script("etcd2", "keep-data", failed(65))
    others = [[keep(1), finish(1)]] if beside else []
    failures = bench.stage([keep(2), keep(3)], *others, essential=["etcd1", "etcd3"])
    assert list(failures) == ["etcd2"]
    assert isinstance(failures["etcd2"], CommandFailed)
    assert bench.transport.names("etcd2") == ["keep-data", "still-held"]
    assert bench.transport.names("etcd3") == []
    assert bench.transport.names("etcd1") == ["keep-data", "mark-finished"] * beside
    assert bench.seen.of("fails") == [keep(2)]


@pytest.mark.parametrize("beside", [True, False])
def test_a_failure_on_a_node_that_the_rest_needs_stops_the_run(bench: Bench, beside: bool) -> None:
    bench.transport.script("etcd2", "keep-data", failed(65))
    with pytest.raises(StoppedPartWay) as stopped:
        bench.stage([keep(2)], *[[keep(1)]] * beside, essential=["etcd2"])
    assert stopped.value.message.startswith("Keep the data: etcd2: keep-data: the destination already contains data")
    assert "nothing was lost" in (stopped.value.hint or "")
    assert (stopped.value.ending.failures["etcd2"].hint or "").startswith("stop whatever starts etcd on etcd2")


def test_losing_the_lock_on_any_node_stops_the_run(bench: Bench) -> None:
    """It is the reason behind any failure there, such as a container that is gone; the failure itself says little."""
    bench.transport.script("etcd2", "keep-data", failed(1, "No such container"))
    bench.transport.script("etcd2", "still-held", LOST_HOLD)
    with pytest.raises(Held, match="etcd2: this run lost its lock on the node"):
        bench.stage([keep(1)], [keep(2)])
    [result] = [row for row in bench.written("result") if row["node"] == "etcd2"]
    assert "lost its lock" in result["error"]


def test_a_failure_keeps_its_own_message_if_the_lock_cannot_be_checked(bench: Bench) -> None:
    bench.transport.script("etcd2", "keep-data", failed(1, "No such container"))
    bench.transport.script("etcd2", "still-held", Unreachable("etcd2", "refused"))
    assert "No such container" in bench.stage([keep(2)])["etcd2"].message
    assert [row["name"] for row in bench.written("unknown")] == ["still-held"]


def test_a_batch_stops_at_its_first_failure(bench: Bench) -> None:
    manifest = RunManifest("r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
    bench.transport.script("etcd1", "open-run", failed(1, "No space left on device"))
    assert "No space left" in bench.stage([s.OpenRun("etcd1", PATHS, "/d", manifest, ())])["etcd1"].message
    assert "record-containers" in {name for sent in bench.transport.held for name in sent}
    assert "record-containers" not in bench.transport.names("etcd1")


def test_a_steps_result_and_duration_are_journaled(bench: Bench) -> None:
    def takes_long(*_: object) -> str:
        bench.now += 2.34567
        return ""

    bench.transport.script("etcd1", "keep-data", takes_long)
    outcome = bench.driver.run_step(keep(1))
    assert (outcome.step, outcome.node, outcome.seconds, outcome.error) == ("KeepData", "etcd1", 2.346, None)
    assert outcome.detail == "/d.fleetrecover/r1/original"
    assert bench.driver.outcomes == [outcome]
    [row] = bench.written("result")
    assert (row["seconds"], row["detail"], row["error"]) == (2.346, outcome.detail, None)


def test_a_step_without_a_handler_fails_and_is_named(bench: Bench) -> None:
    outcome = bench.driver.run_step(s.StartStopped("etcd1", PATHS, "/d", ("kubelet",)))
    assert "this step has no handler: start the stopped dependents" in str(outcome.error)


# --- several commands in one go ---


def test_consecutive_action_steps_are_sent_in_one_batch(bench: Bench) -> None:
    assert bench.stage([keep(1), begin_undo(1), finish(1)]) == {}
    assert bench.transport.held == [("keep-data", "mark-undoing", "mark-finished")]
    sent = [(row["step"], row["name"]) for row in bench.written("command")]
    assert sent == [("KeepData", "keep-data"), ("BeginUndo", "mark-undoing"), ("FinishRun", "mark-finished")]


WALLED = s.FinishRun("etcd1", RunPaths("/d.fleetrecover", "r1", "/fast/etcd"), "/d")
BOTH = ("reunite", "mark-finished")
ALL = ("keep-data", *BOTH, "mark-undoing")


@pytest.mark.parametrize(
    ("ill", "alone"),
    [
        ("", []),
        ("keep-data", [("keep-data",), BOTH, ("mark-undoing",)]),
        ("reunite", [BOTH, ("mark-undoing",)]),
        ("mark-finished", [("mark-finished",), ("mark-undoing",)]),
        ("mark-undoing", [("mark-undoing",)]),
    ],
)
def test_only_the_unfinished_steps_of_a_batch_are_repeated(
    bench: Bench, ill: str, alone: list[tuple[str, ...]]
) -> None:
    if ill:
        bench.transport.script("etcd1", ill, [failed(1), b""])
    nothing = s.RemoveOurs("etcd1", PATHS, "/d", ())
    lane = [keep(1), nothing, WALLED, begin_undo(1)]
    assert bench.stage(lane) == {}
    assert bench.transport.held == [ALL, *alone]
    assert bench.seen.of("begins") == bench.seen.of("ends") == lane
    assert [outcome.detail for outcome in bench.driver.outcomes] == ["/d.fleetrecover/r1/original", "", "r1", "r1"]


def test_steps_after_a_failed_one_are_reported_as_not_started(bench: Bench) -> None:
    bench.transport.script("etcd1", "mark-finished", failed(1, "Read-only file system"))
    failures = bench.stage([keep(1), WALLED, begin_undo(1), keep(1)])
    assert "Read-only" in failures["etcd1"].message
    assert (bench.seen.of("ends"), bench.seen.of("fails")) == ([keep(1)], [WALLED, begin_undo(1), keep(1)])
    errors = [row["error"] for row in bench.written("result")]
    assert errors[2:] == ["skipped, because the previous step failed"] * 2
    assert "mark-undoing" not in bench.transport.names()


def test_a_step_that_may_need_a_wait_is_not_batched(bench: Bench) -> None:
    back = s.PutContainerBack("etcd1", PATHS, "/d", "c" * 64, "etcd", "no", start=False)
    bench.stage([keep(1), back, finish(1), begin_undo(1), keep(2), finish(2)])
    assert [len(names) for names in bench.transport.held] == [1, 1, 2, 2]


@pytest.mark.parametrize(
    ("answers", "held"),
    [
        ({}, [BOTH]),
        ({"reunite": [failed(1), b""]}, [BOTH, BOTH[:1], BOTH[1:]]),
        ({"mark-finished": [failed(1), b""]}, [BOTH, BOTH[1:]]),
        ({"reunite": [Unreachable("etcd1", "refused"), b""]}, [BOTH, BOTH[:1], BOTH[1:]]),
    ],
)
def test_a_batched_command_without_confirmed_success_is_repeated_alone(
    bench: Bench, answers: dict[str, Any], held: list[tuple[str, ...]]
) -> None:
    """And nothing is run after what failed."""
    for name, answer in answers.items():
        bench.transport.script("etcd1", name, answer)
    assert bench.driver.call_step_handler(WALLED) == "r1"
    assert bench.transport.held == held
    asked = bench.transport.names()
    assert asked.index("mark-finished") > max(n for n, name in enumerate(asked) if name == "reunite")


def test_a_connection_lost_during_a_batch_is_journaled_and_reported(bench: Bench) -> None:
    bench.transport.cut("etcd1", "mark-finished")
    bench.driver.call_step_handler(WALLED)
    assert [(row["node"], row["name"]) for row in bench.written("unknown")] == [("etcd1", "reunite")]
    assert ["re-checking the node" in note for note in bench.seen.of("note")] == [True]


def test_a_probe_sent_with_the_actions_is_not_sent_again(bench: Bench) -> None:
    act = Action(Command("act", "true"))
    look = Probe(Command("look", "ls"), lambda result: result.text)
    bench.transport.script("etcd1", "look", b"it is there")
    for acts in ([act], [act, Action(Command("more", "true"))]):
        bench.transport.held.clear()
        assert bench.driver.run_actions(keep(1), acts, [look]).read(look) == "it is there"
        assert bench.transport.held == [(*(each.command.name for each in acts), "look")]
    bench.transport.script("etcd1", "act", [failed(1), b""])
    assert bench.driver.run_actions(keep(1), [act], [look]).read(look) == "it is there"
    assert bench.transport.held[1:] == [("act", "look"), ("act",), ("look",)]


# --- one command ---


@pytest.mark.parametrize(("done", "tried"), [(True, 1), (False, 2)])
def test_an_action_with_an_unknown_outcome_is_checked_before_a_retry(bench: Bench, done: bool, tried: int) -> None:
    bench.transport.cut("etcd1", "act")
    result = bench.driver.run_action(keep(1), Action(Command("act", "true")), took_effect=lambda: done)
    assert result.ok
    assert bench.transport.names() == ["act"] * tried


def test_a_busy_node_is_reported_periodically_until_the_timeout(bench: Bench) -> None:
    """For as long as it may take, and no longer."""
    assert (limits.TELL_AGAIN, limits.BUSY) == (30, 3)
    bench.transport.script("etcd1", "keep-data", failed(BUSY, "busy: copy, at most 90 s more"))
    assert isinstance(bench.driver.run_step(keep(1)).error, OutcomeUnknown)
    waited = [note.partition("to exit (")[2].partition(" elapsed")[0] for note in bench.seen.of("note")]
    assert waited[:3] == ["0 s", "30 s", "60 s"]
    assert bench.written("unknown")[0]["error"].endswith("(copy) is still running there after 90 s")


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (failed(65), "act: the destination already contains data"),
        (failed(65, "etcd2"), "act: the destination already contains data; etcd2"),
        (failed(1, "so it is"), "act: so it is"),
        (reply("only this", exit_code=1), "act: only this"),
        (reply("not this", "but this", 1), "act: but this"),
        (failed(1, "x" * 100 + "y" * 400), "act: " + "y" * 400),
        (
            failed(1, "cp: No space left on device"),
            "act: no space is left on the disk; cp: No space",
        ),
        (failed(1), "act: "),
    ],
)
def test_a_failed_action_gives_its_reason_in_bounded_length(bench: Bench, answer: object, said: str) -> None:
    bench.transport.script("etcd1", "act", answer)
    with pytest.raises(CommandFailed) as refused:
        bench.driver.run_action(keep(1), Action(Command("act", "true")))
    assert refused.value.reason.startswith(said)
    assert len(refused.value.reason) <= len("act: ") + 400 or "no space" in said


def test_each_retry_of_an_upload_sends_the_entire_file(bench: Bench) -> None:
    bench.transport.script("etcd1", "put", [TIMED_OUT, failed(BUSY), Unreachable("etcd1", "refused"), b""])
    bench.driver.run_action_with_upload(keep(1), Action(Command("put", "cat")), lambda: io.BytesIO(b"content"))
    assert [(each.how, each.sent) for each in bench.transport.asked if each.host == "etcd1"] == [
        ("upload", b"content")
    ] * 4
    assert [row["name"] for row in bench.written("command")] == ["put"]
    bench.transport.script("etcd1", "put", [failed(69), b""])
    with pytest.raises(CommandFailed, match="not enough free space"):
        bench.driver.run_action_with_upload(keep(1), Action(Command("put", "cat")), lambda: io.BytesIO(b"content"))


@pytest.mark.parametrize("again", [True, False])
def test_a_relay_between_nodes_is_retried_only_if_it_can_restart(bench: Bench, again: bool) -> None:
    """Only what can begin anew is tried again."""

    def bring() -> int:
        read, write = Command("read", "cat"), Action(Command("write", "cat >it"))
        return bench.driver.pipe_between_hosts(keep(1), "etcd2", read, write, "an image", retry=again)

    bench.transport.script("etcd2", "read", b"12345")
    assert bring() == 5
    assert [(each.host, each.name, each.sent) for each in bench.transport.asked] == [
        *(("etcd2", "read", b""), ("etcd1", "write", b"12345"))
    ]
    assert bench.seen.of("moved") == [("an image", 5, False), ("an image", 5, True)]
    assert [row["name"] for row in bench.written("command")] == ["write"]
    bench.seen.told.clear()
    bench.transport.cut("etcd1", "write")
    if again:
        assert bring() == 5
    else:
        with pytest.raises(OutcomeUnknown):
            bring()
        assert bench.seen.of("moved") == [("an image", 0, True)]
