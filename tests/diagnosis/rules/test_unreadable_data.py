"""Data that could not be probed is not lost data, and etcd cannot start on a WAL without a matching database."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import describe_database_fault
from fleetrecover.diagnosis.data_advice import rebuild_database_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.replicas import CODE, unreadable_data_finding
from fleetrecover.facts import NodeFacts, Problem
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, node, survey

DOWN = (container("exited"),)
FAILED = Problem("format", "data-listing: exit code 1: Input/output error")


def whole(number: int, entries: int = 20) -> NodeFacts:
    own = replace(make_container(number, 3), state="exited")
    return node(number, log(number, [(1, 3), (2, entries)], commit=3 + entries), containers=(own,))


def test_a_failed_data_probe_blocks_a_reset_unless_a_survivor_is_named() -> None:
    """A transient failure must not reset a cluster that only needs to be started."""
    unseen = [node(number, containers=DOWN, data=None, log_problem=FAILED) for number in (2, 3)]
    found = diagnose(survey(whole(1), *unseen), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert found.cause is not None and found.cause.code == CODE
    assert "etcd2, etcd3 have: data-listing" in found.cause.message
    assert "`fleetrecover recover --survivor etcd1`" in found.cause.advice
    assert diagnose(survey(whole(1), *unseen), RecoverOptions(survivor="etcd1")).remedy is Remedy.RESET


@pytest.mark.parametrize("kind", ["missing", "corrupt"])
def test_data_known_to_be_missing_or_corrupt_does_not_block_a_reset(kind: str) -> None:
    seen = [node(number, containers=DOWN, log_problem=Problem(kind, "so it is")) for number in (2, 3)]
    assert diagnose(survey(whole(1), *seen), RecoverOptions()).remedy is Remedy.RESET


def test_a_failed_data_probe_does_not_block_a_quorum_that_can_start() -> None:
    unseen = node(3, containers=DOWN, data=None, log_problem=FAILED)
    assert diagnose(survey(whole(1), whole(2), unseen), RecoverOptions()).remedy is Remedy.START


@pytest.mark.parametrize("kind", ["missing", "corrupt"])
def test_a_member_with_a_compacted_wal_and_no_database_is_neither_started_nor_the_survivor(kind: str) -> None:
    gone = Problem(kind, "no database there")
    compacted = log(1, [(2, 20)], first=101, snapshot=(2, 110), commit=120)
    bare = replace(whole(1), log=compacted, db_problem=gone)
    other = replace(whole(2), log=replace(compacted, node_id=2), db=database(50, applied=110))
    both = diagnose(survey(bare, other, node(3, containers=DOWN)), RecoverOptions())
    assert (both.remedy, both.startable) == (Remedy.RESET, ("etcd2",))
    assert both.choice is not None and both.choice.survivor == "etcd2"
    assert [aside.code for aside in both.choice.aside] == ["no-database"]
    # one that is behind survives only where that is said
    behind = replace(other, log=log(2, [(2, 15)], first=101, snapshot=(2, 110), commit=115))
    found = diagnose(survey(bare, behind, node(3, containers=DOWN)), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED and found.cause is not None
    assert "keep its disk" in found.cause.advice and "--survivor etcd2" in found.cause.advice
    # one that runs has started on it: a database that is written to may seem damaged
    runs = replace(bare, containers=(replace(bare.containers[0], state="running"),))
    assert diagnose(survey(runs, other, node(3, containers=DOWN)), RecoverOptions()).remedy is Remedy.START


def test_a_complete_wal_rebuilds_a_missing_database() -> None:
    """A damaged database must be moved away first, which is advised if that WAL is needed."""
    bare = replace(whole(1), db_problem=Problem("missing", "no database there"))
    assert diagnose(survey(bare, whole(2), node(3, containers=DOWN)), RecoverOptions()).remedy is Remedy.START
    damaged = replace(whole(1), db_problem=Problem("corrupt", "no meta page is sound"))
    assert diagnose(survey(damaged, whole(2), node(3, containers=DOWN)), RecoverOptions()).startable == ("etcd2",)
    line = "mv /var/lib/etcd/member/snap/db /var/lib/etcd/member/snap/db.damaged"
    behind = whole(2, 15)
    for others in ((behind, node(3, containers=DOWN)), (node(2, containers=DOWN), node(3, containers=DOWN))):
        found = diagnose(survey(damaged, *others), RecoverOptions())
        assert found.remedy is Remedy.BLOCKED and found.cause is not None
        assert line in found.cause.advice, found.cause


def test_survivor_is_not_advised_for_a_host_whose_container_runtime_is_down() -> None:
    """Its etcd cannot be fenced, and `--survivor` does not change that."""
    mute = node(2, cli_version=None, data=None, log_problem=FAILED)
    assert unreadable_data_finding(survey(whole(1), mute), RecoverOptions(), "etcd1") is None


GONE, DAMAGED = Problem("missing", "no database there"), Problem("corrupt", "no meta page")
COMPACTED = node(1, log(1, [(2, 20)], first=101, snapshot=(2, 110)), containers=DOWN)
BEGINS = "its WAL begins with the snapshot at 110, and"


@pytest.mark.parametrize(
    ("there", "why"),
    [
        (replace(whole(1), db_problem=GONE), ""),
        (replace(whole(1), db_problem=DAMAGED), "it has a WAL, but its database is damaged (no meta page)"),
        (replace(COMPACTED, db_problem=GONE), f"{BEGINS} there is no database"),
        (COMPACTED, ""),
        (replace(COMPACTED, db=database(5, applied=90)), f"{BEGINS} its database has only applied entry 90"),
        (replace(COMPACTED, db=database(5, applied=90), received=(110,)), ""),
    ],
    ids=["made anew", "damaged", "gone", "not read", "behind", "the leader's lies beside it"],
)
def test_the_reason_why_etcd_cannot_start_on_a_database_is_given(there: NodeFacts, why: str) -> None:
    assert describe_database_fault(there) == (f"etcd cannot start on etcd1's data: {why}" if why else "")


def test_there_is_no_advice_to_move_a_missing_database() -> None:
    bare = replace(whole(1), db_problem=GONE)
    assert rebuild_database_advice(survey(bare), bare) == ""
