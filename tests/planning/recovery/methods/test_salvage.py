"""The survivor among damaged members, the proof for a salvaged WAL and database, and the resulting plans."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.damage import mark_hash_outliers
from fleetrecover.errors import Refused
from fleetrecover.etcd.pair import Base, BaseKind, DataPair
from fleetrecover.facts import AWAITS_QUORUM, RESET, DataCheck, Hashes, Problem
from fleetrecover.flows.recovery.observe import plan_from_diagnosis
from fleetrecover.report.data_loss import describe_data_loss
from fleetrecover.survivor.choice import ProofKind
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import members
from tests.planning.builders import with_node

RUN = "r20260101T000000Z-0001"
TORN = DataCheck("database is damaged: page 7 identifies itself as page 0", panic="freepages")
FROM_N2 = DataPair(Base(BaseKind.MEMBER, "n2", size=4096, sha256="0" * 64), ("0-0.wal",), 512, revision=77)


def stopped(size=3):
    """Return a survey of stopped members. The log of n1 is the longest, and all have what is committed."""
    fleet = replace(FakeFleet.broken(size, version="3.5.16"), databases=True)
    for node in fleet.nodes:
        node.data = replace(node.data, hard_state=replace(node.data.hard_state, commit=fleet.nodes[-1].data.commit))
    return fleet.survey()


def paired(survey, name, pair=FROM_N2):
    return with_node(survey, name, check=TORN, pair=pair)


def unpaired(survey, name, check=TORN):
    return with_node(survey, name, check=check, db=None, db_problem=Problem("corrupt", "page 7"))


def running(survey, name, started, kind="format"):
    up = replace(survey.node(name).containers[0], state="running", started_at=started)
    return with_node(survey, name, containers=(up,), status_problem=Problem(kind, "no answer"))


def plan_of(survey, **options):
    wish = RecoverOptions(**options)
    return plan_from_diagnosis(survey, diagnose(survey, wish), wish, RUN)[2]


def steps_of(plan, kind):
    return [step for step in plan.steps if isinstance(step, kind)]


def test_a_damaged_member_with_the_longest_wal_is_rebuilt_on_another_database():
    survey = paired(paired(stopped(), "n1"), "n3")
    assert diagnose(survey, RecoverOptions()).choice.proof is ProofKind.COMPLETE
    plan = plan_of(survey)
    [assemble], [prove] = steps_of(plan, s.AssemblePair), steps_of(plan, s.ProveSeed)
    assert (plan.survivor, assemble.node, prove.min_revision) == ("n1", "n1", 77)
    assert [stage.name for stage in plan.stages][1:4] == ["keep", "salvage", "seed"]
    assert {step.part for step in steps_of(plan, s.SeedData | s.BootSeed)} == {"salvaged"}


def test_of_equal_logs_the_intact_member_survives():
    survey = stopped()
    longest = survey.node("n1")
    survey = with_node(survey, "n3", log=replace(longest.log, node_id=survey.node("n3").log.node_id), db=longest.db)
    plan = plan_of(paired(paired(survey, "n1"), "n2"))
    assert (plan.survivor, steps_of(plan, s.AssemblePair)) == ("n3", [])


def test_a_damaged_member_is_never_started_on_its_files():
    found = diagnose(paired(stopped(), "n1"), RecoverOptions())
    assert (found.remedy, found.startable) == (Remedy.START, ("n2", "n3"))


def test_a_doubtful_database_is_not_proven_by_other_logs():
    doubtful = replace(FROM_N2, base=Base(BaseKind.PREVIOUS, "n1", doubt="an older tree"))
    survey = paired(paired(stopped(), "n1", doubtful), "n3")
    choice = diagnose(survey, RecoverOptions()).choice
    assert (choice.proof, choice.damage) == (ProofKind.BEST, ("an older tree",))
    assert steps_of(plan_of(survey), s.BumpSeed)[0].part == "salvaged"


def test_a_truncated_wal_is_only_best_available():
    choice = diagnose(paired(stopped(1), "n1", replace(FROM_N2, doubt="it was cut")), RecoverOptions()).choice
    assert (choice.proof, choice.damage) == (ProofKind.BEST, ("it was cut",))


@pytest.mark.parametrize("options", [{"method": RESET}, {"work_dir": "/mnt"}])
def test_a_damaged_survivor_is_never_reset(options):
    with pytest.raises(Refused, match="only a reseed can rebuild it"):
        plan_of(paired(stopped(1), "n1"), **options)


def test_without_a_pair_the_refusal_names_the_damage_and_the_last_resort():
    with pytest.raises(Refused) as refusal:
        plan_of(unpaired(stopped(1), "n1", replace(TORN, last_resort="revisions 82 to 83 are lost")))
    assert refusal.value.code == 20
    assert f"n1's {TORN.damage} (etcd: freepages)" in refusal.value.message
    assert "`fleetrecover recover --accept-damage` keeps what can be read: revisions 82 to 83" in refusal.value.hint


@pytest.mark.parametrize(("started", "fenced"), [("2025-12-31T23:59:59Z", True), ("2025-12-31T20:00:00Z", False)])
def test_a_running_etcd_on_damaged_files_is_fenced_only_while_it_crashes(started, fenced):
    found = diagnose(running(paired(stopped(1), "n1"), "n1", started), RecoverOptions())
    assert found.remedy is (Remedy.RESET if fenced else Remedy.BLOCKED)


@pytest.mark.parametrize(("kind", "blocked"), [(AWAITS_QUORUM, False), ("format", True)])
def test_members_that_accept_no_client_do_not_block(kind, blocked):
    survey = stopped()
    for name in ("n1", "n2", "n3"):
        survey = running(survey, name, "2025-12-31T20:00:00Z", kind)
    assert (diagnose(survey, RecoverOptions()).remedy is Remedy.BLOCKED) is blocked


# --- the alarm CORRUPT ---


def under_the_alarm(*hashes, survivor=None, raft_snapshot=1):
    fleet = FakeFleet.broken(3, version="3.5.16")
    fleet.live = [replace(each, name=f"n{each.id}") for each in members(1, 2, 3)]
    for node in fleet.nodes:
        node.container = replace(node.container, state="running")
    survey = fleet.survey()
    for node in survey.nodes:
        log = replace(node.log, snapshot=replace(node.log.snapshot, index=raft_snapshot))
        survey = with_node(survey, node.name, alarms=("CORRUPT 0",), log=log)
    return mark_hash_outliers(survey, Hashes(30, dict(zip(("n1", "n2", "n3"), hashes, strict=True))), survivor)


def test_the_member_whose_hash_differs_is_replaced_even_if_it_is_the_leader():
    plan = plan_of(under_the_alarm((9, -1), (5, -1), (5, -1)))
    order = [(type(step), step.node) for step in steps_of(plan, s.Fence | s.RemoveMember | s.DisarmAlarm | s.AddMember)]
    assert order == [(s.Fence, "n1"), (s.RemoveMember, "n2"), (s.DisarmAlarm, "n2"), (s.AddMember, "n1")]


def test_the_alarm_is_only_disarmed_once_all_members_agree():
    plan = plan_of(under_the_alarm((5, -1), (5, -1), (5, -1)))
    assert len(steps_of(plan, s.DisarmAlarm)) == 1 and not steps_of(plan, s.Fence | s.RemoveMember)


@pytest.mark.parametrize("first", [(None, None), (None, (5, -1)), ((9, 20), (5, -1))])
def test_a_hash_that_cannot_be_compared_gives_no_plan(first):
    assert plan_of(under_the_alarm(*first, (5, -1))) is None


def test_without_a_quorum_of_equal_hashes_the_refusal_lists_them_and_asks_for_a_survivor():
    with pytest.raises(Refused, match=r"n1 has hash 9 at revision \d+, n2 has hash 7 .* n3 has hash 5 ") as refusal:
        plan_of(under_the_alarm((9, -1), (7, -1), (5, -1)))
    assert "`fleetrecover recover --survivor NAME`" in refusal.value.hint


@pytest.mark.parametrize("others", [((9, -1), (7, -1)), ((9, -1), (9, -1)), ((9, 20), None)])
def test_members_that_differ_from_the_survivor_vote_until_they_are_removed(others):
    survey = under_the_alarm(*others, (5, -1), survivor="n3")
    plan = plan_of(survey, survivor="n3")
    order = [(type(step), step.node) for step in steps_of(plan, s.Fence | s.RemoveMember | s.DisarmAlarm)]
    assert order == [*[(s.RemoveMember, "n3")] * 2, (s.Fence, "n1"), (s.Fence, "n2"), (s.DisarmAlarm, "n3")]
    assert (
        "only on n1, n2 is discarded" in describe_data_loss(survey, diagnose(survey, RecoverOptions(survivor="n3")))[1]
    )


@pytest.mark.parametrize(("survivor", "source"), [("n3", "n3"), (None, "NAME")])
def test_without_a_raft_snapshot_a_restore_is_advised_in_place_of_a_survivor(survivor, source):
    survey = under_the_alarm((9, -1), (7, -1), (5, -1), survivor=survivor, raft_snapshot=0)
    with pytest.raises(Refused) as refusal:
        plan_of(survey, survivor=survivor)
    assert f"--from {source}" in refusal.value.hint and "--survivor" not in refusal.value.hint


def test_without_a_raft_snapshot_a_survivor_of_the_majority_is_accepted():
    survey = under_the_alarm((9, -1), (5, -1), (5, -1), survivor="n3", raft_snapshot=0)
    assert plan_of(survey, survivor="n3").joins == ("n1",)


def test_advice_repeats_the_survivor_that_overrules_a_quorum():
    found = diagnose(under_the_alarm((9, -1), (9, -1), (5, -1), survivor="n3"), RecoverOptions(survivor="n3"))
    advice = [each.advice for each in found.findings if "fleetrecover recover" in each.advice]
    assert advice and all("`fleetrecover recover --survivor n3`" in each for each in advice)
