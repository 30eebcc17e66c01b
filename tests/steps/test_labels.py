"""Each step has one name in words, and every wait a limit; runs by the end of their ids."""

from collections.abc import Iterator

import pytest

from fleetrecover import limits
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import closed_run_ids, find_run_id_on_nodes
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import InputError, Undetermined
from fleetrecover.facts import Problem, RunDir, RunManifest
from fleetrecover.flows.recovery import single_step
from fleetrecover.language import pluralize
from fleetrecover.model import Fleet
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.remote.retry import MEMBER_ADD_POLICY, PROMOTE_POLICY
from fleetrecover.steps import ActionStep, EnsureImage, MarkUndone, OwnAffair, SendSnapshot, Step
from fleetrecover.steps.labels import list_step_classes, step_display_name, step_time_limit
from fleetrecover.util.run_names import LAST, MIN_SUFFIX, find_similar_run_ids, match_run_id
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import node, survey


def test_every_step_has_a_name_of_its_own() -> None:
    assert {SendSnapshot, MarkUndone} <= set(list_step_classes())
    assert [kind for kind in list_step_classes() if not kind.words] == []
    names = [kind.words for kind in list_step_classes()]
    assert len(set(names)) == len(names)
    ours = {kind.__name__ for kind in list_step_classes()}
    assert not any(name in " ".join(names) for name in ours - {"Fence", "Join", "Promote", "Adopt"})


def test_every_step_explains_itself_and_a_task_of_fab_is_one_that_exists() -> None:
    for kind in list_step_classes():
        assert kind.explain is not Step.explain, kind
        assert set(kind.tasks) <= set(single_step.TASKS), kind
        if issubclass(kind, ActionStep):
            assert kind.actions is not ActionStep.actions and kind.describe_result is not ActionStep.describe_result, (
                kind
            )


def plans() -> Iterator[tuple[Fleet, Plan]]:
    for nodes in (1, 2, 3, 5):
        for wiped in range(nodes):
            for version in ("3.3.25", "3.4.23"):
                survey = FakeFleet.broken(nodes, wiped=wiped, version=version).survey()
                judged = diagnose(survey, RecoverOptions())
                yield survey.fleet, make_plan(survey, judged, RecoverOptions(), run="r1", started="", tool="")


def test_every_step_of_every_plan_has_a_limit_and_a_task_of_fab() -> None:
    for fleet, plan in plans():
        for step in plan.steps:
            assert isinstance(step, EnsureImage) or step_time_limit(step, fleet), step_display_name(step)
            assert step.tasks, step_display_name(step)


def test_retry_policies_use_the_declared_limits() -> None:
    assert (MEMBER_ADD_POLICY.tries, PROMOTE_POLICY.tries) == (limits.MEMBER, limits.PROMOTE)


def test_a_plan_can_be_done_task_by_task_as_each_says_which_is_next() -> None:
    """What is told to be next can be done, and leads to the end."""
    for _, plan in plans():
        done: list[Step] = []
        told = single_step.describe_next_command(plan, done)
        while "fab" in told:
            task = told.split("`")[1].removeprefix("fab ")
            left = [step for step in plan.steps if not any(step is each for each in done)]
            first = next((step for step in left if not isinstance(step, OwnAffair)), left[0])
            # `promote` also starts a member that has joined as a voter
            assert task in first.tasks or (task, first.tasks) == ("promote", ("start",))
            done.append(first)
            told = single_step.describe_next_command(plan, done)
        assert len(done) == len(plan.steps)
        assert told == "every step is done. Verify the cluster and finish the run: `fleetrecover recover`"


def test_a_prerequisite_is_named_as_a_fab_task() -> None:
    for _, plan in plans():
        _, first = single_step.find_ready_task_steps(plan, "promote", None)
        assert first.endswith((": `fab fence`", ": `fab start`")), first
        assert not any(kind.__name__ in first for kind in list_step_classes())


# --- runs ---

RUNS = [f"r20260102T12000{n}Z-{n}{n}ab" for n in range(7)]
WHERE = "on this workstation"


@pytest.mark.parametrize("wanted", [RUNS[3], "33ab", "Z-33ab", RUNS[3][:19]])
def test_a_run_is_named_by_its_id_its_beginning_or_its_end(wanted: str) -> None:
    assert match_run_id(wanted, RUNS, where=WHERE) == RUNS[3]


def test_an_exact_run_id_wins_and_last_means_the_latest() -> None:
    assert match_run_id("r1", ["r1", "r11", "r111"], where=WHERE) == "r1"
    assert match_run_id(LAST, [*RUNS[3:], *RUNS[:3]], where=WHERE) == RUNS[6]


@pytest.mark.parametrize("wanted", ["ab", "r2026", "3ab"])
def test_a_too_short_or_ambiguous_run_id_is_refused(wanted: str) -> None:
    assert len(wanted) < MIN_SUFFIX or wanted.startswith("r")
    with pytest.raises(InputError) as caught:
        match_run_id(wanted, RUNS, where=WHERE)
    assert caught.value.hint is not None and caught.value.hint.count("r20260102") <= 5


def test_an_unknown_run_lists_the_five_nearest() -> None:
    with pytest.raises(InputError, match="run 34ab is not known on this workstation") as caught:
        match_run_id("34ab", RUNS, where=WHERE)
    hint = caught.value.hint or ""
    assert hint.count("r20260102") == 5
    assert hint.index("33ab") < hint.index("00ab") if "00ab" in hint else True
    with pytest.raises(InputError, match="there is no run on this workstation"):
        match_run_id("x", [], where=WHERE)


@pytest.mark.parametrize(
    ("wanted", "runs", "told"),
    [
        ("33ab", [], "run 33ab is not known: there is no run"),
        ("r2026", RUNS, "run r2026 is ambiguous: it matches 7 runs"),
    ],
)
def test_an_unmatched_run_id_is_refused_with_the_reason(wanted: str, runs: list[str], told: str) -> None:
    with pytest.raises(InputError, match=told):
        match_run_id(wanted, runs, where=WHERE)


def test_similar_runs_are_ranked_by_suffix_and_then_by_recency() -> None:
    ends, timed = "r20260101T000000Z-1235", "r20260102T123400Z-12ff"
    assert find_similar_run_ids("1234", [timed, ends]) == (ends, timed)
    assert find_similar_run_ids("xxxx", RUNS) == tuple(reversed(RUNS[2:]))


def keep(run: str, **more: bool) -> RunDir:
    return RunDir(run, "/keep", RunManifest(run, "prod", "etcd1", "2026", "reset"), **more)  # type: ignore[arg-type]


def test_last_selects_the_latest_run_even_if_it_is_undone() -> None:
    trial = RunDir("trial-9", "/keep", None)
    first, second = (
        node(1, run_dirs=(keep("r1", finished=True), keep("r2"), trial)),
        node(2, run_dirs=(keep("r3", undone=True),)),
    )
    looked = survey(first, second)
    assert find_run_id_on_nodes(looked, LAST) == "r3"
    assert find_run_id_on_nodes(looked, "r2") == "r2"
    assert closed_run_ids(looked) == ("r1", "r3")
    with pytest.raises(InputError):
        find_run_id_on_nodes(survey(node(1, run_dirs=(trial,))), LAST)


def test_unreachable_nodes_are_not_reported_as_an_unknown_run() -> None:
    away = node(1, reachable=False, problem=Problem("unreachable", "etcd1: no route"))
    with pytest.raises(Undetermined, match="etcd1: no route"):
        find_run_id_on_nodes(survey(away), "r1")


@pytest.mark.parametrize(
    ("number", "noun", "told"),
    [(0, "entry", "0 entries"), (1, "entry", "1 entry"), (2, "day", "2 days"), (1000, "member", "1,000 members")],
)
def test_counts_use_singular_and_plural(number: int, noun: str, told: str) -> None:
    assert pluralize(number, noun) == told
