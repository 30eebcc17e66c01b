"""`--survivor` decides a conflict between histories, and `recover` fences the other side."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import StoppedPartWay
from fleetrecover.facts import NodeFacts
from fleetrecover.planning.recovery.agreement import require_survivor_caught_up
from fleetrecover.report.data_loss import describe_data_loss
from fleetrecover.survivor.choice import ProofKind
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey

DOWN = (container("exited"),)


def stopped(number: int = 1) -> NodeFacts:
    return node(number, log(number, [(2, 85)], cluster=8), db=database(61, applied=85), containers=DOWN)


def serving(number: int, *listed: int, revision: int = 10) -> NodeFacts:
    said = replace(status(number, healthy=True, leader=2), revision=revision)
    own = log(number, [(2, 20)], writes=revision - 1)
    return node(number, own, status=said, members=members(*listed), db=database(revision))


def test_a_side_that_serves_is_given_up_only_by_naming_a_survivor_on_the_other() -> None:
    seen = survey(stopped(), serving(2, 1, 2, 3), serving(3, 1, 2, 3))
    assert diagnose(seen, RecoverOptions()).remedy is Remedy.BLOCKED
    found = diagnose(seen, RecoverOptions(survivor="etcd1"))
    assert (found.remedy, found.given_up) == (Remedy.RESET, ("etcd2", "etcd3"))
    assert found.choice is not None
    assert (found.choice.proof, found.choice.loses) == (ProofKind.BEST, "the data of etcd2, etcd3")


def test_a_cluster_with_members_outside_the_inventory_is_never_fenced() -> None:
    found = diagnose(survey(stopped(), serving(2, 2, 7, 8)), RecoverOptions(survivor="etcd1"))
    assert (found.remedy, found.given_up) == (Remedy.BLOCKED, ())


def test_data_is_never_given_up_for_an_empty_survivor() -> None:
    mine = node(1, log(1, [(2, 85)]), db=database(61, applied=85), containers=DOWN)
    seen = survey(mine, serving(2, 1, 2, 3, revision=1), serving(3, 1, 2, 3, revision=1))
    found = diagnose(seen, RecoverOptions(survivor="etcd2"))
    assert (found.remedy, found.given_up) == (Remedy.BLOCKED, ())


def test_a_third_disk_with_more_data_still_blocks_after_a_survivor_is_named() -> None:
    fuller = node(4, None, db=database(500, applied=600), containers=DOWN)
    seen = survey(stopped(), serving(2, 2, 3), serving(3, 2, 3), fuller)
    found = diagnose(seen, RecoverOptions(survivor="etcd2"))
    assert found.cause is not None and found.cause.code == "forgotten"
    assert "etcd4" not in found.given_up and "--survivor etcd2" not in found.cause.advice


@pytest.mark.parametrize(("keep_revision", "remedy"), [(False, Remedy.RESET), (True, Remedy.REPAIR)])
def test_a_serving_side_is_given_up_with_a_bump_and_its_loss_is_stated(keep_revision: bool, remedy: Remedy) -> None:
    alone = replace(status(1, healthy=True, leader=1), cluster_id=8, revision=61)
    restored = replace(stopped(), containers=(container(),), status=alone, members=members(1))
    seen = survey(restored, serving(2, 1, 2, 3), serving(3, 1, 2, 3))
    found = diagnose(seen, RecoverOptions(survivor="etcd2", keep_revision=keep_revision))
    assert (found.remedy, found.given_up) == (remedy, ("etcd1",))
    loss = " ".join(describe_data_loss(seen, found))
    assert loss.startswith("yes") and "only on etcd1" in loss
    assert ("goes down from 61 to 10" in loss) is keep_revision


def test_a_survivor_that_missed_the_last_commits_of_its_side_stops_the_run() -> None:
    seen = survey(node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 21)])), node(3, log(3, [(2, 22)])))
    require_survivor_caught_up(seen, "etcd2", ())  # one member alone has committed nothing
    with pytest.raises(StoppedPartWay) as raised:
        require_survivor_caught_up(seen, "etcd1", ())
    assert raised.value.hint == "`fleetrecover recover --survivor etcd3`"


def test_the_choice_of_a_side_has_the_dead_option_that_it_will_need_and_repeats_what_was_typed() -> None:
    other = node(3, log(3, [(2, 20)], cluster=9), db=database(10), containers=DOWN)
    seen = survey(stopped(), unreachable_node(2), other)
    options = RecoverOptions(survivor="etcd1", keep_revision=True)
    whole = "`fleetrecover recover --survivor etcd1 --dead etcd2 --keep-revision`"
    assert whole in diagnose(seen, options).cause.advice
    assert diagnose(seen, replace(options, dead=frozenset({"etcd2"}))).remedy is Remedy.RESET


@pytest.mark.parametrize(("keep_revision", "remedy"), [(True, Remedy.REPAIR), (False, Remedy.RESET)])
def test_a_member_that_was_restored_alone_is_replaced_without_downtime_only_on_request(
    keep_revision: bool, remedy: Remedy
) -> None:
    """Its snapshot may be of another history, even at a revision that the survivor has passed."""
    own = log(1, [(2, 3)], cluster=8)
    own = replace(own, snapshot=replace(own.snapshot, index=1), writes=0)
    alone = replace(status(1, healthy=True, leader=1), cluster_id=8, revision=10)
    restored = node(1, own, status=alone, members=members(1), db=database(10))
    options = RecoverOptions(survivor="etcd2", keep_revision=keep_revision)
    found = diagnose(survey(restored, serving(2, 1, 2, 3), serving(3, 1, 2, 3)), options)
    assert (found.remedy, found.given_up) == (remedy, ("etcd1",))
