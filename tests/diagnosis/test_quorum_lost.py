"""A cluster without quorum: the choice between a start and a reset, and the advice when there is no survivor."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis import quorum_lost
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.errors import InputError
from fleetrecover.facts import IN_CONTAINER, NodeFacts, Problem
from fleetrecover.next_steps import as_advice
from fleetrecover.survivor.candidates import Disqualified
from fleetrecover.survivor.choice import NoChoice
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, node, survey
from tests.survivor.builders import COMPLETE_CHOICE

DOWN = (container("exited"),)


def stopped(number: int, **more: Any) -> NodeFacts:
    return node(number, log(number, [(2, 20)], **more), containers=DOWN)


def test_an_unknown_dead_argument_is_rejected() -> None:
    with pytest.raises(InputError, match="--dead nobody: there is no such host"):
        diagnose(survey(stopped(1), node(2), node(3)), RecoverOptions(frozenset({"nobody"})))


@pytest.mark.parametrize(
    ("voters", "said"),
    [
        ((1,), "1 of 1 voter has intact data and can simply be started: etcd1"),
        ((1, 2), "2 of 2 voters have intact data and can simply be started: etcd1, etcd2"),
    ],
)
def test_a_quorum_of_intact_stopped_voters_is_started(voters: tuple[int, ...], said: str) -> None:
    found = diagnose(survey(*(stopped(number, voters=voters) for number in voters)), RecoverOptions())
    assert (found.remedy, found.why) == (Remedy.START, said)


@pytest.mark.parametrize(
    ("kind", "said"),
    [
        ("repair", "quorum was lost during the repair by run r1"),
        ("reset", "none of 3 voters has a leader"),
    ],
)
def test_the_reason_for_a_reset_names_an_open_repair_but_not_an_open_reset(kind: str, said: str) -> None:
    """The run has not moved any data yet."""
    first = replace(stopped(1), run_dirs=(reset_run_dir("r1", kind),))
    found = diagnose(survey(first, node(2, containers=DOWN), node(3, containers=DOWN)), RecoverOptions())
    assert (found.remedy, found.why) == (Remedy.RESET, said)


def test_swapped_members_are_reported_without_a_quorum_too() -> None:
    first = node(1, log(2, [(2, 20)]), containers=(container(),))
    found = diagnose(
        survey(first, node(2, log(1, [(2, 20)]), containers=DOWN), node(3, containers=DOWN)), RecoverOptions()
    )
    assert {each.node for each in found.findings if each.code == "wrong-host"} >= {"etcd1"}


def test_data_inside_a_container_is_the_cause_unless_the_wals_have_diverged() -> None:
    inside = Finding(Severity.ERROR, "etcd1", IN_CONTAINER, "its data is in no mount", as_advice("copy it out"))
    there = survey(node(1), node(2))
    for contradiction, verdict, code in (
        (False, Verdict.QUORUM_LOST, IN_CONTAINER),
        (True, Verdict.UNDETERMINED, "contradiction"),
    ):
        choice = NoChoice("no member's WAL is readable", contradiction=contradiction)
        found = quorum_lost._diagnose_without_survivor(there, RecoverOptions(), (), choice, None, [inside], None)
        assert found.cause is not None
        assert (found.verdict, found.cause.code) == (verdict, code)
        assert found.findings.count(inside) == 1


def test_without_a_survivor_the_advice_lists_the_remaining_options() -> None:
    def advice(*, contradiction: bool = False, other: Any = None, by_hand: str = "mv it back") -> str:
        return quorum_lost._no_survivor_finding(NoChoice("none", contradiction=contradiction), other, by_hand).advice

    assert advice().startswith("mv it back; `fleetrecover snapshot list`")
    assert advice(contradiction=True).startswith("`fleetrecover snapshot list`")
    assert advice(by_hand="").startswith("`fleetrecover snapshot list`")
    assert advice(other=COMPLETE_CHOICE) == "leave --survivor out: etcd1 would be the survivor"


def test_rebuilding_from_a_complete_wal_is_preferred_to_another_members_database() -> None:
    whole = replace(stopped(1), db_problem=Problem("corrupt", "a page is cut off"))
    there = survey(whole, node(2, containers=DOWN, db=database(30, applied=9)))
    aside = NoChoice("none", aside=(Disqualified("etcd1", "no-database", "its database is damaged"),))
    assert "member/snap/db" in quorum_lost._manual_salvage_advice(there, RecoverOptions(), aside)
    assert "snapshot restore" not in quorum_lost._manual_salvage_advice(there, RecoverOptions(), aside)


def test_data_is_reported_as_moved_only_if_a_run_has_backed_it_up() -> None:
    there = node(1, None, run_dirs=(reset_run_dir("r1"),))
    assert quorum_lost._survivor_in_backup_finding(there) is None
    told = quorum_lost._survivor_in_backup_finding(
        node(1, None, run_dirs=(reset_run_dir("r1"), reset_run_dir("r2", original=True)))
    )
    assert told is not None and "run r2 has moved to a backup" in told.message


class TestDivergedHistories:
    """Diverged WALs, or an empty WAL beside data, are reported as histories, but WALs that only differ are not."""

    one, other = node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 9), (3, 11)], term=3))
    empty = node(2, log(2, [(9, 4)], writes=0))

    def told(self, *nodes: NodeFacts, choice: Any = COMPLETE_CHOICE, mute: tuple[str, ...] = ()) -> str | None:
        found = quorum_lost._diverged_logs_finding(survey(*nodes), choice, mute)
        return None if found is None else found.message

    def test_wals_are_reported_only_if_they_contradict_each_other(self) -> None:
        told = self.told(self.one, self.other, choice=NoChoice("they differ", contradiction=True))
        assert told is not None and told.endswith("(they differ)")
        assert self.told(self.one, self.other, choice=NoChoice("they differ")) is None

    def test_an_empty_member_is_reported_only_if_it_cannot_be_queried(self) -> None:
        assert self.told(self.one, self.empty, mute=("etcd2",)) is not None
        assert self.told(self.one, self.empty, mute=("etcd1",)) is None
        assert self.told(self.one, self.empty) is None

    def test_a_higher_revision_at_a_lower_applied_index_is_reported(self) -> None:
        def at_rest(number: int, revision: int, applied: int, **more: Any) -> NodeFacts:
            found = node(number, log(number, [(2, 20)]), containers=DOWN, db=database(revision, applied=applied))
            return replace(found, **more)

        less, more = at_rest(1, 50, 9), at_rest(2, 40, 18)
        told = self.told(less, more, choice=NoChoice("none"))
        assert told is not None and not told.endswith("(none)")
        for pair in ((less, replace(more, log=None)), (replace(less, log=None), more)):
            assert self.told(*pair, replace(self.empty, host=node(3).host, containers=DOWN)) is None


def test_members_that_cannot_be_queried_block_even_with_unknown_peer_urls() -> None:
    """The URLs may belong to other network interfaces of the hosts."""
    mute = Problem("command", "endpoint-status: context deadline exceeded")
    nodes = [
        node(n + 3, log(n, [(2, 20)]), containers=(make_container(n + 3, 3),), status_problem=mute) for n in (1, 2, 3)
    ]
    found = diagnose(survey(*nodes), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED and "could not be queried" in found.why


def test_a_member_with_new_data_from_an_open_repair_can_be_the_survivor() -> None:
    first = replace(stopped(1), run_dirs=(reset_run_dir("r1", "repair", original=True),))
    assert (
        diagnose(survey(first, node(2, containers=DOWN), node(3, containers=DOWN)), RecoverOptions()).remedy
        is Remedy.RESET
    )
