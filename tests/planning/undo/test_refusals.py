"""What `undo` and `clean` refuse, restore and leave alone, in cases that differ only slightly."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.runs import closed_run_ids, run_by_id, run_kind_of
from fleetrecover.errors import Refused
from fleetrecover.facts import (
    RESEED,
    ROLE_LABEL,
    RUN_LABEL,
    Container,
    KeptData,
    NodeFacts,
    Problem,
    Proof,
    RunDir,
    RunManifest,
)
from fleetrecover.planning.undo import planner as u
from fleetrecover.planning.undo.clean import make_clean_plan
from fleetrecover.shell.restore import RestoreState
from tests.cluster.builders import reset_survivor as survivor, seeded_node, staged_node, wiped_survivor
from tests.fakes.logs import log
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import container, node, status, survey
from tests.planning.builders import RUNNING_ETCD, recorded_run

AWAY = NodeFacts(node(3).host, reachable=False, problem=Problem("unreachable", "no answer"))


def serving(number: int, *run_dirs: RunDir, **more: Any) -> NodeFacts:
    said = status(number, healthy=True, leader=1)
    return node(number, log(number, [(2, 9)]), status=said, run_dirs=run_dirs, **more)


# --- clean ---


@pytest.mark.parametrize(
    ("older", "younger", "refused"),
    [
        ({"finished": True, "original": True}, "reset", True),
        ({"finished": True, "discarded": ("discarded-1",)}, "reset", True),
        ({"finished": True, "withdrawn": ("withdrawn",)}, "reset", True),
        ({"finished": True, "work": True}, "reset", True),
        ({"finished": True}, "reset", False),
        ({"original": True}, "reset", False),
        ({"finished": True, "original": True}, "repair", False),
    ],
    ids=["keeps data", "what failed", "what was taken out", "what was made", "nothing", "open", "before a repair"],
)
def test_clean_refuses_a_reset_while_an_older_finished_run_has_backups(
    older: dict[str, Any], younger: str, refused: bool
) -> None:
    """Only the later run records how much of the older data is still served."""
    last = recorded_run(NEXT, younger, finished=True)
    seen = survey(serving(1, recorded_run(**older), last), serving(2, recorded_run(NEXT, "repair", finished=True)))
    if refused:
        with pytest.raises(Refused, match=f"run {RUN} also has backups"):
            make_clean_plan(seen, NEXT)
    else:
        assert make_clean_plan(seen, NEXT).stages
    assert make_clean_plan(
        survey(serving(1, replace(last, run=RUN), recorded_run(NEXT, finished=True, original=True))), RUN
    ).stages


def test_clean_refuses_a_run_whose_undo_is_unfinished() -> None:
    undone, begun = recorded_run(undone=True), recorded_run(undoing=True)
    with pytest.raises(Refused, match=r"the undo of run .* is not finished on etcd2"):
        make_clean_plan(survey(serving(1, undone), serving(2, begun)), RUN)
    assert make_clean_plan(survey(serving(1, undone), serving(2, undone)), RUN).stages


def test_clean_suggests_undo_for_an_open_run_unless_it_repairs_a_live_cluster() -> None:
    for nodes, hint in (
        ((serving(1, recorded_run(kind="repair")),), "finish it with `fleetrecover recover`"),
        (
            (serving(1, recorded_run()),),
            "finish it with `fleetrecover recover`, or roll it back with `fleetrecover undo`",
        ),
        (
            (node(1, run_dirs=(recorded_run(kind="repair"),)),),
            "finish it with `fleetrecover recover`, or roll it back with `fleetrecover undo`",
        ),
    ):
        with pytest.raises(Refused) as refused:
            make_clean_plan(survey(*nodes), RUN)
        assert refused.value.hint == hint


def test_clean_reports_the_space_freed_and_the_hosts_that_it_cannot_reach() -> None:
    one = recorded_run(finished=True, bytes=100, elsewhere_bytes=11)
    plan = make_clean_plan(survey(serving(1, one), serving(2, recorded_run(bytes=5)), AWAY), RUN)
    assert (dict(plan.frees), plan.freed_bytes) == ({"etcd1": 111, "etcd2": 5}, 116)
    assert plan.notes == (
        "etcd2: the run is marked as finished on the other nodes, but not here",
        "etcd3 cannot be inspected, so its backups stay: no answer",
    )


def test_clean_keeps_a_container_that_only_has_the_runs_label() -> None:
    """A copied container definition includes its labels."""
    copied = container("exited", id="copy", name="etcd-copy", labels={RUN_LABEL: RUN})
    aside = container("exited", id="aside", name=f"etcd.fleetrecover-{RUN}", restart_policy="no")
    seen = survey(serving(1, recorded_run(finished=True), containers=(RUNNING_ETCD, copied, aside)))
    [removed] = [x for part in make_clean_plan(seen, RUN).stages for x in part.steps if isinstance(x, s.RemoveKept)]
    assert [identifier for identifier, _ in removed.containers] == ["aside"]


# --- the kind of a run ---


@pytest.mark.parametrize(
    ("run_dirs", "kind"),
    [
        ([], ""),
        ([recorded_run()], "reset"),
        ([recorded_run(kind="repair"), recorded_run()], "repair"),
        ([recorded_run(kind="repair", original=True), recorded_run()], "repair"),
        *(
            ([recorded_run(kind="repair"), reset], "reset")
            for reset in (
                recorded_run(original=True),
                recorded_run(undone=True),
                recorded_run(undoing=True),
                recorded_run(withdrawn=("withdrawn",)),
                recorded_run(discarded=("discarded-1",)),
                recorded_run(noted=Proof(20, 1, -1, 1, 9, "3.4.23")),
            )
        ),
        ([recorded_run(kind="repair"), recorded_run(original=True), recorded_run(kind="restore")], "restore"),
    ],
)
def test_a_run_recorded_with_different_kinds_is_a_reset_only_if_the_reset_moved_data(
    run_dirs: list[RunDir], kind: str
) -> None:
    assert run_kind_of(run_dirs) == kind


def test_a_run_is_names_only_if_every_node_records_it_so() -> None:
    def named(only: bool) -> RunDir:
        there = recorded_run(kind="repair")
        assert there.manifest is not None
        return replace(there, manifest=replace(there.manifest, names_only=only))

    for run_dirs, names in (((), False), ((True,), True), ((True, False), False), ((False, False), False)):
        nodes = [serving(number, named(only)) for number, only in enumerate(run_dirs, 1)]
        assert run_by_id(survey(*nodes, node(9)), RUN).only_restores_names is names


def test_closed_runs_are_the_finished_or_undone_ones_with_a_manifest() -> None:
    bare = replace(recorded_run("r20250101T000000Z-0000", finished=True), manifest=None)
    seen = survey(
        serving(1, recorded_run(finished=True), bare),
        serving(2, recorded_run(NEXT, undone=True)),
        serving(3, recorded_run("r3")),
    )
    assert closed_run_ids(seen) == (RUN, NEXT)


# --- undo ---


def test_undo_is_refused_while_a_member_that_joined_later_would_run_beside_the_old_data() -> None:
    """That member would vote in the old cluster without having its data."""
    moved = serving(1, recorded_run(finished=True, original=True))
    back = recorded_run(undone=True)
    for other in (serving(2), serving(2, back, recorded_run(NEXT, finished=True, containers=False))):
        with pytest.raises(
            Refused, match=f"etcd2 joined after run {RUN}, and would keep running alongside the old data of etcd1"
        ) as no:
            u.make_undo_plan(survey(moved, other), RUN)
        assert "To return every member to the data that etcd1 had before that run" in (no.value.hint or "")
    for other in (
        serving(2, back),
        serving(2, back, recorded_run(NEXT, undone=True)),
        node(2),
        replace(serving(2), cli_version=None),
    ):
        assert u.make_undo_plan(survey(moved, other), RUN).stages


def test_a_later_run_that_changed_nothing_or_is_undone_does_not_block_an_undo() -> None:
    first = recorded_run(finished=True, original=True)
    for younger, refused in (
        (recorded_run(NEXT), True),
        (recorded_run(NEXT, containers=False), False),
        (recorded_run(NEXT, undone=True), False),
    ):
        seen = survey(node(1, log(1, [(2, 9)]), run_dirs=(first, younger)))
        if refused:
            with pytest.raises(Refused, match=f"run {NEXT} came after {RUN} on the same nodes"):
                u.make_undo_plan(seen, RUN)
        else:
            assert u.make_undo_plan(seen, RUN).stages


def put_back(*there: Container, **more: Any) -> dict[str, tuple[str, str, bool]]:
    """Return the name, restart policy and start flag of each restored container by ID, on a host with a backup."""
    plan = u.make_undo_plan(
        survey(node(1, log(1, [(2, 9)]), run_dirs=(recorded_run(original=True, **more),), containers=there)), RUN
    )
    steps = [step for part in plan.stages for step in part.steps if isinstance(step, s.PutContainerBack)]
    return {step.container_id: (step.name, step.restart_policy, step.start) for step in steps}


def test_a_recreated_container_takes_the_place_of_the_missing_original() -> None:
    """It is matched by name, and other containers are left alone."""
    anew = container(id="anew")
    assert put_back(RUNNING_ETCD) == {RUNNING_ETCD.id: ("etcd", "always", True)}
    assert put_back(anew) == {"anew": ("etcd", "always", True)}
    assert put_back(anew, ran=frozenset()) == {"anew": ("etcd", "always", False)}
    assert put_back(RUNNING_ETCD, container("exited", id="other", name="other", restart_policy="no")).keys() == {
        RUNNING_ETCD.id
    }
    aside = container("exited", name=f"etcd.fleetrecover-{RUN}", restart_policy="no")
    assert put_back(aside, anew).keys() == {RUNNING_ETCD.id}, "its own comes back, and the new one is set aside"


def test_a_missing_container_is_reported_unless_it_was_recreated() -> None:
    there = node(1, log(1, [(2, 9)]), run_dirs=(recorded_run(original=True),), containers=())
    assert u.make_undo_plan(survey(there), RUN).gone == ("etcd1: container etcd",)
    assert u.make_undo_plan(survey(replace(there, containers=(RUNNING_ETCD,))), RUN).gone == ()
    assert u.make_undo_plan(survey(replace(there, containers=(container(id="anew"),))), RUN).gone == (), (
        "RKE recreated it"
    )


def test_undo_warns_when_reseeded_members_hold_the_last_copy_of_the_survivors_data() -> None:
    for first, hidden in (
        (wiped_survivor(), True),
        (wiped_survivor(original=True), False),
        (survivor(method=RESEED, original=False, proof=None), False),
    ):
        plan = u.make_undo_plan(survey(first, staged_node(2), seeded_node(3)), RUN)
        assert (plan.hides == "etcd2, etcd3 have the last reachable copy of the data of etcd1") is hidden
        assert bool(plan.instead) is hidden
    assert not u.make_undo_plan(survey(wiped_survivor(), node(2)), RUN).hides


def test_an_unreachable_host_is_reported_as_silent_only_if_another_has_a_wal() -> None:
    moved = node(1, log(1, [(2, 9)]), run_dirs=(recorded_run(original=True),))
    assert u.make_undo_plan(survey(moved, AWAY), RUN).silent == ("etcd3",)
    assert u.make_undo_plan(survey(replace(moved, log=None), AWAY), RUN).silent == ()


def test_the_warning_that_the_cluster_is_available_appears_only_if_it_is() -> None:
    first = recorded_run(finished=True, original=True)
    for there, told in ((serving(1, first), True), (node(1, log(1, [(2, 9)]), run_dirs=(first,)), False)):
        warnings = u.make_undo_plan(survey(there), RUN).warnings
        assert any("is available now" in text for text in warnings) is told


def test_a_run_that_became_a_reset_is_undone_as_one_despite_an_outdated_record() -> None:
    early = replace(recorded_run(), manifest=RunManifest(RUN, "prod", "", "2026-01-01T00:00:00Z", "repair"))
    plan = u.make_undo_plan(
        survey(node(2, run_dirs=(early,)), serving(1, recorded_run(finished=True, original=True))), RUN
    )
    assert (plan.kind, plan.survivor, plan.finished) == ("reset", "etcd1", True)


def test_the_unreachable_survivor_of_another_open_run_causes_no_last_copy_warning() -> None:
    younger = replace(
        recorded_run(NEXT, containers=False),
        manifest=RunManifest(NEXT, "prod", "etcd3", "2026-01-02T00:00:00Z", "reset"),
    )
    first = node(1, log(1, [(2, 9)]), run_dirs=(recorded_run(finished=True, original=True), younger))
    assert u.make_undo_plan(survey(first, seeded_node(2), AWAY), RUN).hides == ""


@pytest.mark.parametrize(("original", "old", "best"), [(True, "etcd1, etcd2", "etcd1"), (False, "etcd2", "etcd2")])
def test_the_refusal_suggests_the_survivors_backup_if_it_exists(original: bool, old: str, best: str) -> None:
    seen = survey(serving(2, recorded_run(original=True)), serving(1, recorded_run(original=original)), serving(3))
    with pytest.raises(Refused, match=f"alongside the old data of {old};") as refused:
        u.make_undo_plan(seen, RUN)
    assert f"to the data that {best} had" in (refused.value.hint or "")


@pytest.mark.parametrize(
    "run_dirs",
    [
        (recorded_run(), recorded_run(NEXT, containers=False)),
        (recorded_run("r20250101T000000Z-0000", finished=True), recorded_run(undone=True)),
    ],
    ids=["it is in the run still", "an older run brought it in"],
)
def test_a_member_of_this_or_an_older_run_does_not_count_as_joined_later(run_dirs: tuple[RunDir, ...]) -> None:
    assert (
        "etcd1" in u.make_undo_plan(survey(serving(1, recorded_run(original=True)), serving(2, *run_dirs)), RUN).nodes
    )


# --- undo of a repair, and of a restore ---


def test_the_undo_of_a_repair_that_was_begun_is_not_refused() -> None:
    rest = serving(2, recorded_run(kind="repair", original=True))
    assert u.make_undo_plan(survey(serving(1, recorded_run(kind="repair", undoing=True)), rest), RUN).nodes == (
        "etcd1",
        "etcd2",
    )
    plan = u.make_undo_plan(
        survey(serving(1, recorded_run(kind="repair", undone=True)), replace(rest, cli_version=None)), RUN
    )
    assert (plan.nodes, list(plan.away)) == ((), ["etcd2"])


FAILED = KeptData("/k/discarded-1", 99)
"""It is ahead of what serves, but no undo puts it back."""


@pytest.mark.parametrize(
    ("there", "more", "why"),
    [
        (container(labels={RUN_LABEL: RUN, ROLE_LABEL: "joining"}), {}, "made no backups"),
        (container("exited", name=f"etcd.fleetrecover-{RUN}"), {}, "changed its membership"),
        (RUNNING_ETCD, {"partial": True}, "changed its membership"),
        (RUNNING_ETCD, {"original": True, "kept": (KeptData("/k/original", 10), FAILED)}, "changed its membership"),
    ],
    ids=["only a joiner", "a container", "a part of the data", "data that is not ahead"],
)
@pytest.mark.parametrize(
    ("finished", "hint"), [(False, "`fleetrecover recover` finishes it"), (True, "`fleetrecover verify`")]
)
def test_the_reason_for_refusing_to_undo_a_repair_depends_on_its_backups(
    there: Container, more: dict[str, Any], why: str, finished: bool, hint: str
) -> None:
    second = node(2, run_dirs=(recorded_run(kind="repair", **more),), containers=(there,))
    with pytest.raises(Refused, match=why) as refused:
        u.make_undo_plan(survey(serving(1, recorded_run(kind="repair", finished=finished)), second), RUN)
    assert str(refused.value.hint).startswith(hint), "a run that is finished on any node is finished"


def test_the_gain_of_undoing_a_restore_counts_only_the_backup_that_is_restored() -> None:
    there = recorded_run(kind="restore", original=True, kept=(KeptData("/k/original", 13), FAILED))
    assert u.make_undo_plan(survey(serving(1, there)), RUN).gains == 3


@pytest.mark.parametrize(
    ("there", "written"),
    [
        pytest.param(serving(1, recorded_run(kind="restore", original=True)), 6, id="it serves"),
        pytest.param(serving(1, recorded_run(kind="restore", undoing=True)), 0, id="the original is back"),
        pytest.param(
            node(1, log(1, [(2, 9)]), run_dirs=(recorded_run(kind="restore", original=True),)), None, id="unreadable"
        ),
    ],
)
def test_writes_since_a_restore_are_counted_from_the_restored_data(there: NodeFacts, written: int | None) -> None:
    states = {"etcd1": RestoreState({"revision": 4}, frozenset({"adopted"}))}
    assert u.make_undo_plan(survey(there), RUN, states).written_since == written


# --- what remains ---


def remains(*there: Container, has_member: bool = True, **more: Any) -> list[str]:
    found = log(1, [(2, 9)]) if has_member else None
    return u.describe_undo_leftovers(
        survey(node(1, found, run_dirs=(recorded_run(undone=True, **more),), containers=there or (RUNNING_ETCD,))), RUN
    )


def test_every_difference_that_remains_after_an_undo_is_reported() -> None:
    assert remains() == []
    assert remains(container(id="anew")) == [], "it stands for the one that is gone, and is held to what that was"
    assert remains(container(id="anew", restart_policy="no")) == [
        "etcd1: container etcd, restart no, was etcd, restart always"
    ]
    assert remains(container(id="anew"), ran=frozenset()) == [
        "etcd1: container etcd is running, but was not before the run"
    ]
    ours = container("exited", id="j", name="j", labels={RUN_LABEL: RUN, ROLE_LABEL: "joining"})
    assert remains(RUNNING_ETCD, ours) == ["etcd1: container j, created by the run, still exists"]
    assert remains(original=True) == [f"etcd1: its original data is still in /k/{RUN}"]
    assert remains(no_data=True, ran=frozenset(), policies={}) != []
    idle = container("exited", restart_policy="no")
    empty: dict[str, Any] = {"no_data": True, "ran": frozenset(), "policies": {RUNNING_ETCD.id: "no"}}
    assert remains(idle, **empty) == ["etcd1: it had no data before the run, but has data now"]
    assert remains(idle, has_member=False, **empty) == []
    assert remains(no_data=True) == [], "its etcd ran there, and has begun anew by itself"
    away = replace(node(1, run_dirs=(recorded_run(original=True),)), cli_version=None)
    assert u.describe_undo_leftovers(survey(away), RUN) == []


def test_a_repair_can_be_undone_if_its_backup_is_ahead_of_the_live_cluster() -> None:
    second = node(2, run_dirs=(recorded_run(kind="repair", original=True, kept=(KeptData("/k/original", 99),)),))
    plan = u.make_undo_plan(survey(serving(1, recorded_run(kind="repair")), second), RUN)
    assert [step.node for part in plan.stages for step in part.steps if isinstance(step, s.PutDataBack)] == ["etcd2"]
