"""Nodes and surveys for the tests of the diagnosis."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import NodeFacts, Problem
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status

DOWN = (container("exited"),)


def blocked(found: Diagnosis, code: str) -> None:
    """Nothing is done, and that is why."""
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED), found.why
    assert found.cause is not None
    assert found.cause.code == code
    assert found.cause in found.findings
    assert found.why == found.cause.message


def off(number: int) -> NodeFacts:
    """A host that does not answer at all."""
    return node(
        number, None, reachable=False, cli_version=None, containers=(), problem=Problem("unreachable", "no route to it")
    )


def serving(number: int, *, commit: int = 9, revision: int = 1, term: int = 2, salt: int = 7) -> NodeFacts:
    """A member of a quorum of etcd2 and etcd3 that has begun anew, under the ids of the very first members."""
    said = replace(status(number, healthy=True, leader=2, commit=commit, term=term), revision=revision)
    return node(
        number,
        log(number, [(1, 3), (term, commit - 3)], salt=salt, writes=max(0, revision - 1)),
        status=said,
        members=members(1, 2, 3),
        db=database(revision),
        made=1767355200.0,
    )
