"""Members are compared at the revision of the one that has most: who lacks it is told, and is no part of a whole cluster."""

from collections.abc import Sequence
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.damage import apply_hash_comparison
from fleetrecover.diagnosis.verification import expect_all_hosts_as_members, run_verification_checks
from fleetrecover.facts import Hashes, Proof
from fleetrecover.model import Command, Host, Result
from fleetrecover.survey.hashes import collect_member_hashes
from tests.survey.builders import seen

REVISIONS = {"n1": 41, "n2": 40, "n3": 41}


class Etcds:
    """Answers a linearizable read and hashkv for members that have these revisions."""

    def __init__(self, revisions: dict[str, int], *, reads: bool = True, late: dict[str, int] | None = None) -> None:
        self.revisions, self.reads = revisions, reads
        self.late = late or {}  # what they have applied once they have answered a read
        self.asked: list[tuple[str, list[str]]] = []

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        self.asked.append((host.name, [command.name for command in commands]))
        return [self.answer(host.name, command) for command in commands]

    def answer(self, name: str, command: Command) -> Result:
        if command.name == "endpoint-health":
            self.revisions |= {name: self.late[name]} if name in self.late else {}
            said = b"127.0.0.1:2379 is healthy: successfully committed proposal\n"
            return Result(command, 0, said, b"") if self.reads else Result(command, 1, b"", b"is unhealthy")
        wanted = int(command.script.partition("--rev=")[2].split("'")[0].split()[0])
        if wanted > self.revisions[name]:
            said = b"Failed to get the hash (etcdserver: mvcc: required revision is a future revision)"
            return Result(command, 1, b"", said)
        answer = b'[{"Endpoint":"e","HashKV":{"header":{"revision":41},"hash":7,"compact_revision":-1}}]'
        return Result(command, 0, answer, b"")


def hashes(revisions: dict[str, int], etcds: Any) -> Any:
    return collect_member_hashes(seen(revisions), etcds)


def test_members_lacking_a_revision_fail_the_content_check() -> None:
    """Two of three serve without what was acknowledged on the first: their hashes at what all have say nothing of it."""
    less = {"n1": 41, "n2": 1, "n3": 1}
    found = hashes(less, Etcds(less))
    assert (found.revision, found.behind) == (41, ("n2", "n3"))
    verification = run_verification_checks(seen(less), found, expect_all_hosts_as_members(seen(less)))
    [check] = [each for each in verification.checks if each.name == "same content"]
    assert (check.ok, verification.hash_equal, verification.ok) == (False, False, False)
    assert "n2, n3 lack revision 41, which n1 has" in check.detail


def test_a_lagging_member_catches_up_by_a_read_before_it_is_hashed() -> None:
    etcds = Etcds(dict(REVISIONS), late={"n2": 41})
    found = hashes(REVISIONS, etcds)
    assert (found.revision, found.behind) == (41, ())
    assert set(found.found.values()) == {(7, -1)}
    assert ("n1", ["hashkv"]) in etcds.asked, "who has it is asked once"
    assert [asked for name, asked in etcds.asked if name == "n2"] == [["hashkv"], ["endpoint-health", "hashkv"]]


@pytest.mark.parametrize("reads", [True, False])
def test_a_member_is_called_behind_only_after_a_linearizable_read(reads: bool) -> None:
    found = hashes(REVISIONS, Etcds(REVISIONS, reads=reads))
    assert found.behind == (("n2",) if reads else ())
    assert found.found["n2"] is None


@pytest.mark.parametrize(("member", "revision", "asked"), [(True, 41, 1), (True, 30, 2), (False, 30, 1)])
def test_the_member_that_gave_the_proof_is_hashed_at_the_proofs_revision(
    member: bool, revision: int, asked: int
) -> None:
    etcds: Any = Etcds(dict.fromkeys(REVISIONS, 41))
    survey = seen(etcds.revisions)
    who = survey.healthy_statuses[-1].member_id if member else 0
    found = collect_member_hashes(survey, etcds, Proof(revision, 7, -1, who, 9, "3.4.23"))
    assert found is not None
    assert found.then == ((7, -1) if member else None)
    assert sorted(name for name, _ in etcds.asked) == ["n1", "n2", *["n3"] * asked]


class Compacted(Etcds):
    def answer(self, name: str, command: Command) -> Result:
        if "--rev=0" in command.script:
            return super().answer(name, command)
        return Result(
            command, 1, b"", b"Failed to get the hash (etcdserver: mvcc: required revision has been compacted)"
        )


@pytest.mark.parametrize("surveyed", [41, 40])
def test_instead_of_a_compacted_revision_the_present_one_is_hashed(surveyed: int) -> None:
    found = hashes(dict.fromkeys(REVISIONS, surveyed), Compacted(REVISIONS))
    assert (found.revision, found.are_equal) == (41, True)


def test_a_hash_that_etcd_remembers_from_before_its_compaction_is_asked_for_again() -> None:
    class Remembering(Etcds):
        def answer(self, name: str, command: Command) -> Result:
            if name == "n3" or "--rev=0" in command.script:  # n3 was restarted
                return Result(
                    command, 0, b'[{"HashKV":{"header":{"revision":41},"hash":8,"compact_revision":41}}]', b""
                )
            return super().answer(name, command)

    equal = dict.fromkeys(REVISIONS, 41)
    assert hashes(equal, Remembering(equal)).found == dict.fromkeys(REVISIONS, (8, 41))


@pytest.mark.parametrize(
    ("revision", "own", "replaced"),
    [(41, (8, -1), True), (1, None, True), (41, (8, 30), False), (50, (8, -1), False)],
    ids=["other hash", "behind", "other compaction", "ahead"],
)
def test_a_member_that_differs_from_an_agreeing_quorum_is_marked_for_repair(revision: int, own, replaced: bool) -> None:
    found = Hashes(41, {"n1": (7, -1), "n2": (7, -1), "n3": own}, () if own else ("n3",))
    survey = apply_hash_comparison(seen({"n1": 41, "n2": 41, "n3": revision}), found, None)
    assert [node.name for node in survey.nodes if node.damage] == ["n3"] * replaced
    assert (diagnose(survey, RecoverOptions()).remedy is Remedy.REPAIR) is replaced


def test_members_with_and_without_hashkv_are_all_compared_by_their_keys() -> None:
    """Halfway through an upgrade from 3.2 the two kinds of hash would make equal members look different."""

    class Mixed(Etcds):
        def answer(self, name: str, command: Command) -> Result:
            if name != "n1" and "endpoint hashkv" in command.script:
                return super().answer(name, command)
            return Result(command, 0, b'[{"HashKV":{"header":{"revision":41},"hash":9,"compact_revision":-2}}]', b"")

    equal = dict.fromkeys(REVISIONS, 41)
    assert hashes(equal, Mixed(equal)).found == dict.fromkeys(REVISIONS, (9, -2))
