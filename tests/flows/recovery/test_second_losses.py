"""A second host or disk is lost during or after a run: the best remaining data is never given up."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.data_advice import rebuild_database_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import Configuration, Member, VoterChange
from fleetrecover.facts import EtcdStatus, NodeFacts, Problem, RunDir, RunManifest, Survey
from fleetrecover.model import Host
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import OpenRun
from fleetrecover.survivor.choice import ProofKind
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet, make_container
from tests.fakes.recovery import NEXT, RUN, planned
from tests.fakes.surveys import container, database, members, node, survey
from tests.planning.builders import run_stages

DOWN = (container("exited"),)
NEW_TERM = 1_000_000_002
"""As a reseed leaves it: far above all that was before."""


def off(number: int) -> NodeFacts:
    name = f"etcd{number}"
    return NodeFacts(Host(name, f"10.0.0.{number}"), reachable=False, problem=Problem("unreachable", f"{name}: silent"))


def judged(seen: Survey, *dead: str) -> Diagnosis:
    wish = RecoverOptions(frozenset(dead))
    return diagnose(mark_stale_runs_finished(seen, wish), wish)


def kept(run: str, survivor: str, kind: str = "reset", **more: object) -> RunDir:
    manifest = RunManifest(run, "prod", survivor, f"2026-01-0{1 if run == RUN else 2}T00:00:00Z", kind)
    return RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", manifest, containers=True, **more)  # type: ignore[arg-type]


def set_aside(there: NodeFacts) -> NodeFacts:
    """The same, its data moved away by a run: nothing lies in place."""
    assert there.data is not None
    return replace(there, data=replace(there.data, has_member=False))


def test_a_repair_stays_open_if_its_backup_is_the_only_data_left() -> None:
    """A survey reads a run's backup only while the run is open."""
    left = node(2, log(2, [(2, 90)]), containers=DOWN, run_dirs=(kept(RUN, "", "repair", original=True),))
    found = judged(survey(off(1), set_aside(left), off(3)), "etcd1", "etcd3")
    assert found.remedy is Remedy.BLOCKED
    assert found.cause is not None and f"`fleetrecover undo {RUN}`" in found.cause.advice


def test_the_advice_undoes_a_repair_before_restoring_the_database_in_its_backup() -> None:
    """A restore is refused while the run is open, and the database is not at its usual path."""
    left = node(2, None, containers=DOWN, db=database(20), run_dirs=(kept(RUN, "", "repair", original=True),))
    found = judged(survey(off(1), set_aside(left)), "etcd1")
    assert found.cause is not None
    first, _, then = found.cause.advice.partition("; then ")
    assert first.endswith(f"`fleetrecover undo {RUN}` restores its backup")
    assert then.startswith("`fleetrecover snapshot restore etcd2:/var/lib/etcd/member/snap/db --dead etcd1`")


def test_the_advice_undoes_a_repair_before_moving_the_damaged_database_in_its_backup() -> None:
    torn = Problem("corrupt", "page 3")
    left = node(
        2, log(2, [(2, 90)]), containers=DOWN, db_problem=torn, run_dirs=(kept(RUN, "", "repair", original=True),)
    )
    there = set_aside(left)
    told = rebuild_database_advice(survey(there), there)
    assert told.index(f"`fleetrecover undo {RUN}`") < told.index("mv /var/lib/etcd/member/snap/db ")


def test_reseeded_members_are_started_without_their_dead_survivor() -> None:
    """The other four have all the data under their own ids and form a quorum."""
    fleet = FakeFleet.broken(5, wiped=3)
    fleet.databases = True
    run_stages(fleet, RecoverOptions(method="reseed"), "fence", "keep", "bump", "seed", "adopt-first", "adopt")
    fleet.node("n1").accessible = False
    seen = fleet.survey()
    assert diagnose(seen, RecoverOptions()).remedy is Remedy.BLOCKED, "it may be back"
    found, _ = planned(fleet, RecoverOptions(frozenset({"n1"})))
    assert (found.remedy, found.startable) == (Remedy.START, ("n2", "n3", "n4", "n5"))


@pytest.mark.parametrize(("applied", "blocked"), [(401, True), (400, False)])
def test_a_database_ahead_of_its_wal_is_compared_by_its_applied_index(applied: int, blocked: bool) -> None:
    short = node(1, log(1, [(2, 300)]), containers=DOWN, db=database(390, applied=applied))
    others = [node(n, log(n, [(2, 400)]), containers=DOWN, db=database(390, applied=400)) for n in (2, 3)]
    for seen, dead in ((survey(short, off(2), others[1]), ("etcd2",)), (survey(short, *others), ())):
        found = judged(seen, *dead)
        assert (found.cause is not None and found.cause.code == "richer-disk") is blocked, dead


def test_data_discarded_by_an_older_run_still_blocks_the_cluster_of_another_run() -> None:
    """etcd2's data was discarded for etcd1's, which is lost, and etcd3 was recovered alone without either."""
    alone = log(3, [(2, 100), (NEW_TERM, 80)], voters=(3,), removed=(1, 2), removed_at={1: 101, 2: 102})
    serving = replace(
        node(3, alone, db=database(170, applied=180), run_dirs=(kept(NEXT, "etcd3", original=True, finished=True),)),
        status=EtcdStatus("3.4.23", 3, 9, 3, NEW_TERM, 180, 170, 4096, is_learner=False, healthy=True),
        members=members(3),
    )
    back = node(2, log(2, [(2, 150)], commit=149), containers=DOWN, db=database(145, applied=149))
    for run_dirs in ((), (kept(RUN, "etcd1", original=True),)):
        there = set_aside(replace(back, run_dirs=run_dirs)) if run_dirs else back
        found = judged(survey(off(1), there, serving), "etcd1")
        assert (found.remedy, found.cause and found.cause.code) == (Remedy.BLOCKED, "forgotten"), run_dirs


def test_a_disk_from_before_a_reseed_is_disqualified_as_rolled_back() -> None:
    """A reseed gives every member its new term before any starts, so a lower term means an older disk."""
    young = node(1, log(1, [(2, 100), (NEW_TERM, 50)]), containers=DOWN, db=database(140, applied=150))
    old = node(3, log(3, [(2, 100)]), containers=DOWN, db=database(95, applied=100))
    choice = judged(survey(young, off(2), old), "etcd2").choice
    assert choice is not None and choice.proof is ProofKind.BEST
    assert [(aside.host, aside.code) for aside in choice.aside] == [("etcd3", "rolled-back")]


def test_disks_that_were_restored_under_the_old_ids_are_another_history() -> None:
    """RKE restores with one token, so the ids are the old ones. A revision never falls while the index grows."""
    restored = [log(n, [(1, 3), (2, 297)], snapshot=(1, 3)) for n in (1, 2)]
    nodes = [node(each.node_id, each, containers=DOWN, db=database(5200, applied=300)) for each in restored]
    old = log(3, [(7, 1000)], first=4001, snapshot=(7, 4000))
    found = judged(survey(*nodes, node(3, old, containers=DOWN, db=database(5000, applied=5000))))
    assert (found.remedy, found.cause and found.cause.code) == (Remedy.BLOCKED, "contradiction")


def test_hosts_of_the_same_names_are_not_the_members_that_live_at_other_addresses() -> None:
    """New machines were made under the old names; the old ones may be serving where they always were."""
    known = tuple(Member(n, f"etcd-n{n}", (f"https://10.{0 if n == 1 else 9}.0.{n}:2380",)) for n in (1, 2, 3))
    there = Configuration(known, frozenset((1, 2, 3)))
    own = replace(log(1, [(2, 100)]), configuration=there, configuration_at_end=there)
    nodes = [
        node(n, own if n == 1 else None, containers=(replace(make_container(n, 3), state="exited"),)) for n in (1, 2, 3)
    ]
    found = judged(survey(*nodes))
    assert (found.remedy, found.cause and found.cause.code) == (Remedy.BLOCKED, "unaccounted")


def test_an_unreachable_host_blocks_as_a_possible_removed_member_with_another_address() -> None:
    """etcd1 was reset by hand, and etcd3 to etcd5 may still be a quorum of the old five."""

    def at(voters: tuple[int, ...], removed: tuple[int, ...] = ()) -> Configuration:
        listed = tuple(Member(n, f"etcd-node{n}", (f"https://192.168.0.{n}:2380",)) for n in voters)
        return Configuration(listed, frozenset(voters), frozenset(), frozenset(removed))

    def of(found: Log, there: Configuration) -> Log:
        return replace(found, configuration=there, configuration_at_end=there)

    gone = (2, 3, 4, 5)
    expelled = tuple(VoterChange(99 + n, n, joined=False, forced=True) for n in gone)
    first = of(log(1, [(2, 104), (3, 20)], removed_at={n: 99 + n for n in gone}, changes=expelled), at((1,), gone))
    second = of(log(2, [(2, 100)]), at((1, 2, 3, 4, 5)))
    own = make_container(1, 5)
    assert own.config is not None
    own = replace(own, state="exited", config=replace(own.config, advertise_peer_urls=("https://192.168.0.1:2380",)))
    silent = [off(n) for n in (3, 4, 5)]
    for other in (off(2), node(2, second, containers=DOWN)):
        found = judged(survey(node(1, first, containers=(own,)), other, *silent))
        assert (found.remedy, found.cause and found.cause.code) == (Remedy.BLOCKED, "unaccounted")


@pytest.mark.parametrize(
    ("found", "more"),
    [
        # older than the snapshot: "failed to find database snapshot file", 3.3 to 3.6
        (log(1, [(2, 100)], first=5001, snapshot=(2, 5000)), {"db": database(2900, applied=3000)}),
        # damaged, and the log is whole: "cannot open database", 3.3 to 3.6; without it etcd makes it anew
        (log(1, [(1, 3), (2, 5097)]), {"db_problem": Problem("corrupt", "no meta page is sound")}),
    ],
    ids=["older than the snapshot", "damaged"],
)
def test_a_member_with_an_outdated_or_damaged_database_is_not_started(found: Log, more: dict[str, object]) -> None:
    other = log(3, [(2, 90)], first=5001, snapshot=(2, 5000), commit=5089)
    nodes = (
        node(1, found, containers=DOWN, **more),
        node(2, containers=DOWN),
        node(3, other, containers=DOWN, db=database(4000, applied=5089)),
    )
    assert "etcd1" not in judged(survey(*nodes)).startable


def test_a_member_added_after_a_reset_helps_to_prove_completeness() -> None:
    """etcd2 missed the reset of etcd1 and was added by a later repair, and now etcd1 is lost."""
    found = {n: log(n, [(2, 100), (NEW_TERM, 80)], voters=(1, 102, 3), removed=(2,)) for n in (102, 3)}
    second = node(2, found[102], containers=DOWN, run_dirs=(kept(NEXT, "", "repair", original=True, finished=True),))
    third = node(3, found[3], containers=DOWN, run_dirs=(kept(RUN, "etcd1", original=True, finished=True),))
    choice = judged(survey(off(1), second, third), "etcd1").choice
    assert choice is not None
    assert (choice.proof, choice.may_miss) == (ProofKind.COMPLETE, ())
    before = replace(second, run_dirs=(kept(RUN, "", "repair", original=True, finished=True),))
    choice = judged(survey(off(1), before, third), "etcd1").choice
    assert choice is not None and choice.may_miss, "what that very run had brought in before it had to reset"


def test_an_open_reset_that_moved_no_data_becomes_a_start_if_a_quorum_can_start() -> None:
    first, second = (
        node(n, log(n, [(2, 20)]), containers=(replace(make_container(n, 3), state="exited"),)) for n in (1, 2)
    )
    nodes = replace(first, run_dirs=(kept(RUN, "etcd3"),)), second
    seen, wish = survey(*nodes, off(3)), RecoverOptions(frozenset({"etcd3"}))
    plan = make_plan(seen, diagnose(seen, wish), wish, run=NEXT, started="2026-01-02T00:00:00Z")
    manifests = {step.manifest.kind for part in plan.stages for step in part.steps if isinstance(step, OpenRun)}
    assert manifests == {"repair"} and plan.remedy is Remedy.START


def test_finishing_a_run_is_not_advised_if_its_survivor_is_dead_or_no_wal_is_left() -> None:
    run_dirs = (kept(RUN, "etcd1"),)
    whole, bare = (node(2, each, containers=DOWN, run_dirs=run_dirs) for each in (log(2, [(2, 20)]), None))
    for left, dead, finishes in ((whole, (), True), (whole, ("etcd1",), False), (bare, (), False)):
        [told] = [found for found in judged(survey(off(1), left), *dead).findings if found.code == "run-open"]
        assert ("finishes it" in told.advice) is finishes


def test_staged_data_is_installed_by_hand_if_the_survivor_is_dead() -> None:
    """A separate WAL directory needs two moves, which the advice describes in words."""
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", method="reseed")
    ready = RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", manifest, containers=True, work=True, no_data=True)
    there = node(2, None, containers=DOWN, run_dirs=(ready,))
    assert there.data is not None
    apart = replace(there, data=replace(there.data, wal="/wal"))
    for each, said in (
        (there, "work/member /var/lib/etcd/member && rmdir"),
        (apart, "the contents of its `wal` to /wal"),
    ):
        found = judged(survey(off(1), each), "etcd1")
        assert found.cause is not None and said in found.cause.advice
        assert "--dead etcd1` recovers from the copy of its data on etcd2" in str(judged(survey(off(1), each)).cause)
