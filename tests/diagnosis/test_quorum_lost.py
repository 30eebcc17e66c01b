"""Nobody serves: what is said where nobody can survive, and why it is a start or a reset where somebody can."""

from __future__ import annotations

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
from fleetrecover.survivor.candidates import Disqualified
from fleetrecover.survivor.choice import NoChoice
from tests.cluster.builders import keep
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, node, survey
from tests.survivor.test_choice_during_a_run import SOUND

DOWN = (container("exited"),)


def stopped(number: int, **more: Any) -> NodeFacts:
    return node(number, log(number, [(2, 20)], **more), containers=DOWN)


def test_whoever_is_declared_dead_and_is_nobody_is_refused() -> None:
    with pytest.raises(InputError, match="--dead nobody: there is no such host"):
        diagnose(survey(stopped(1), node(2), node(3)), RecoverOptions(frozenset({"nobody"})))


@pytest.mark.parametrize(
    ("voters", "said"),
    [
        ((1,), "1 of 1 voter has intact data and can simply be started: etcd1"),
        ((1, 2), "2 of 2 voters have intact data and can simply be started: etcd1, etcd2"),
    ],
)
def test_why_a_start_is_enough(voters: tuple[int, ...], said: str) -> None:
    found = diagnose(survey(*(stopped(number, voters=voters) for number in voters)), RecoverOptions())
    assert (found.remedy, found.why) == (Remedy.START, said)


@pytest.mark.parametrize(
    ("kind", "said"),
    [
        ("repair", "quorum was lost during the repair by run r1"),
        ("reset", "none of 3 voters has a leader"),
    ],
)
def test_why_a_reset_is_needed_beside_an_open_run(kind: str, said: str) -> None:
    """It has not moved anything yet."""
    first = replace(stopped(1), keeps=(keep("r1", kind),))
    found = diagnose(survey(first, node(2, containers=DOWN), node(3, containers=DOWN)), RecoverOptions())
    assert (found.remedy, found.why) == (Remedy.RESET, said)


def test_members_on_each_others_hosts_are_told_without_a_quorum_too() -> None:
    """One has the second one's disk, and runs: the others would look for it elsewhere."""
    first = node(1, log(2, [(2, 20)]), containers=(container(),))
    found = diagnose(
        survey(first, node(2, log(1, [(2, 20)]), containers=DOWN), node(3, containers=DOWN)), RecoverOptions()
    )
    assert {each.node for each in found.findings if each.code == "wrong-host"} >= {"etcd1"}


def test_data_inside_a_container_is_why_nobody_can_survive() -> None:
    """Unless the logs contradict each other: that comes first."""
    inside = Finding(Severity.ERROR, "etcd1", IN_CONTAINER, "its data is in no mount", "copy it out")
    there = survey(node(1), node(2))
    for contradiction, verdict, code in (
        (False, Verdict.QUORUM_LOST, IN_CONTAINER),
        (True, Verdict.UNDETERMINED, "contradiction"),
    ):
        choice = NoChoice("no member's WAL is readable", contradiction=contradiction)
        found = quorum_lost._with_nobody(there, RecoverOptions(), (), choice, None, [inside], None)
        assert found.cause is not None
        assert (found.verdict, found.cause.code) == (verdict, code)
        assert found.findings.count(inside) == 1


def test_what_is_left_is_told_where_nobody_can_survive() -> None:
    def advice(*, contradiction: bool = False, other: Any = None, by_hand: str = "mv it back") -> str:
        return quorum_lost._nobody_finding(NoChoice("none", contradiction=contradiction), other, by_hand).advice

    assert advice().startswith("mv it back; `fleetrecover snapshot list`")
    assert advice(contradiction=True).startswith("`fleetrecover snapshot list`")
    assert advice(by_hand="").startswith("`fleetrecover snapshot list`")
    assert advice(other=SOUND) == "leave --survivor out: etcd1 would be the survivor"


def test_a_whole_log_comes_before_another_members_database() -> None:
    """From which etcd makes its database anew."""
    whole = replace(stopped(1), db_problem=Problem("corrupt", "a page is cut off"))
    there = survey(whole, node(2, containers=DOWN, db=database(30, applied=9)))
    aside = NoChoice("none", aside=(Disqualified("etcd1", "no-database", "its database is damaged"),))
    assert "member/snap/db" in quorum_lost._left_by_hand(there, RecoverOptions(), aside)
    assert "snapshot restore" not in quorum_lost._left_by_hand(there, RecoverOptions(), aside)


def test_only_what_a_run_has_set_aside_lies_elsewhere() -> None:
    there = node(1, None, keeps=(keep("r1"),))
    assert quorum_lost._kept_by_another(there) is None
    told = quorum_lost._kept_by_another(node(1, None, keeps=(keep("r1"), keep("r2", original=True))))
    assert told is not None and "run r2 has moved to a backup" in told.message


class TestHistories:
    """Logs that exclude each other, or an empty one beside data, are shown; two that only differ are not."""

    one, other = node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 9), (3, 11)], term=3))
    empty = node(2, log(2, [(9, 4)], writes=0))

    def told(self, *nodes: NodeFacts, choice: Any = SOUND, mute: tuple[str, ...] = ()) -> str | None:
        found = quorum_lost._histories_finding(survey(*nodes), choice, mute)
        return None if found is None else found.message

    def test_where_the_logs_contradict_each_other(self) -> None:
        told = self.told(self.one, self.other, choice=NoChoice("they differ", contradiction=True))
        assert told is not None and told.endswith("(they differ)")
        assert self.told(self.one, self.other, choice=NoChoice("they differ")) is None

    def test_where_an_empty_one_could_not_be_asked(self) -> None:
        assert self.told(self.one, self.empty, mute=("etcd2",)) is not None
        assert self.told(self.one, self.empty, mute=("etcd1",)) is None
        assert self.told(self.one, self.empty) is None

    def test_where_a_database_that_has_applied_less_has_more(self) -> None:
        def at_rest(number: int, revision: int, applied: int, **more: Any) -> NodeFacts:
            found = node(number, log(number, [(2, 20)]), containers=DOWN, db=database(revision, applied=applied))
            return replace(found, **more)

        less, more = at_rest(1, 50, 9), at_rest(2, 40, 18)
        told = self.told(less, more, choice=NoChoice("none"))
        assert told is not None and not told.endswith("(none)")
        for pair in ((less, replace(more, log=None)), (replace(less, log=None), more)):
            assert self.told(*pair, replace(self.empty, host=node(3).host, containers=DOWN)) is None


def test_members_that_cannot_be_asked_may_serve_at_addresses_that_nobody_knows() -> None:
    """Their peer URLs may be those of other network cards."""
    mute = Problem("command", "endpoint-status: context deadline exceeded")
    nodes = [
        node(n + 3, log(n, [(2, 20)]), containers=(make_container(n + 3, 3),), status_problem=mute) for n in (1, 2, 3)
    ]
    found = diagnose(survey(*nodes), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED and "could not be queried" in found.why


def test_one_that_a_repair_has_given_new_data_survives_on_that() -> None:
    first = replace(stopped(1), keeps=(keep("r1", "repair", original=True),))
    assert (
        diagnose(survey(first, node(2, containers=DOWN), node(3, containers=DOWN)), RecoverOptions()).remedy
        is Remedy.RESET
    )
