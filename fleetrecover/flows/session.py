"""The one loop of whatever changes nodes: look → ask → hold → look again → write down → act → write down how it ended.

What is looked for, when two looks are the same, and what is done are a Flow's: recover, restore, undo, clean and the single
steps of `fab` each have one. The order, and what holds for all of them, stands here:

- nothing is changed before the operator has said yes, every node is held, and a second look has shown what he said yes to.
  Where nobody was asked there is nothing that could have changed meanwhile: what was seen a moment ago counts;
- whatever happens then stands in the run's journal, an interruption too, and the nodes are let go.
"""

from __future__ import annotations

import re
import secrets
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Generic, Protocol, TypeVar

from fleetrecover import limits
from fleetrecover.apply.events import Events
from fleetrecover.apply.lease import NodeLease, make_holder
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.errors import Refused, Undetermined, changing
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Fleet, Transport
from fleetrecover.records.journal import Journal
from fleetrecover.survey.reader import ReadCache

P = TypeVar("P")
R = TypeVar("R")
CHANGED = "the fleet changed while the plan was being read; nothing was changed"
"""What is said where the second look shows something else than the first."""


class Environment(Protocol):
    """What every flow needs from outside."""

    @property
    def fleet(self) -> Fleet:
        """The hosts."""
        ...

    @property
    def transport(self) -> Transport:
        """What reaches them."""
        ...

    @property
    def events(self) -> Events:
        """Who is told what happens."""
        ...

    @property
    def sleep(self) -> Callable[[float], None]:
        """What is waited with; seconds."""
        ...


@dataclass(frozen=True)
class Observation(Generic[P]):
    """What a look has found: the nodes, the run that it is about, and what is to be done."""

    survey: Survey
    run: str
    plan: P


@dataclass(frozen=True)
class NothingToDo(Generic[R]):
    """A look after which there is nothing to do; `result` is what is to be said of that."""

    result: R


@dataclass(frozen=True)
class RunHandle:
    """What acting takes: where it is written down, and the token without which no change is made on a held node."""

    journal: Journal
    token: str


class Flow(ABC, Generic[P, R]):
    """One kind of run."""

    command: str
    """How the journal calls it."""
    memory: ReadCache | None = None
    """What its looks remember, if they do."""
    stopped = "stopped"
    """The outcome in the journal where it was not brought to its end."""
    unasked = False
    """Whether nobody is asked: then one look is enough, if the nodes are held a moment after it."""

    @abstractmethod
    def look(self, agreed: Observation[P] | None) -> Observation[P] | NothingToDo[R]:
        """Look at the nodes and plan; the second time with what was agreed to. Raises Refused, Undetermined."""

    @abstractmethod
    def confirm(self, seen: Observation[P]) -> None:
        """Ask the operator. Raises Refused if he does not say yes."""

    @abstractmethod
    def compare(self, agreed: Observation[P], fresh: Observation[P]) -> None:
        """Raise Refused where what would be done now is not what was agreed to."""

    @abstractmethod
    def begun(self, seen: Observation[P]) -> Mapping[str, Any]:
        """What the journal is told at the beginning."""

    @abstractmethod
    def work(self, seen: Observation[P], grip: RunHandle) -> R:
        """Do it. From here on things may have been changed."""

    @abstractmethod
    def ended(self, result: R) -> Mapping[str, Any]:
        """What the journal is told at the end, `outcome` among it."""

    def judged(self, result: R) -> R:
        """The result, if it is a good one; raises what the others call for."""
        return result


def carry_out(flow: Flow[P, R], means: Environment) -> R:
    """Run a flow from its first look to its end.

    Raises Refused, Undetermined, Held, InputError before anything was changed; StoppedPartWay, CheckFailed after.
    """
    begun = time.monotonic()
    agreed = flow.look(None)
    if isinstance(agreed, NothingToDo):
        return agreed.result
    flow.confirm(agreed)

    def just_seen() -> bool:
        return flow.unasked and time.monotonic() - begun < limits.JUST_SEEN

    with hold_nodes(means, agreed.survey.nodes, agreed.run, None if just_seen() else flow.memory) as held:
        fresh: Observation[P] | NothingToDo[R] = agreed
        if not (just_seen() and held.at_once):
            means.events.note("looking again, right before the first change")
            fresh = flow.look(agreed)
        if isinstance(fresh, NothingToDo):
            return fresh.result
        flow.compare(agreed, fresh)
        with recorded(means.fleet.cluster, fresh.run, flow.command, flow.begun(fresh), flow.stopped) as journal:
            with changing():
                result = flow.work(fresh, RunHandle(journal, held.token))
            journal.write("end", **flow.ended(result))
        with changing():
            return flow.judged(result)


@contextmanager
def recorded(
    cluster: str, run: str, command: str, begun: Mapping[str, Any], stopped: str = Flow.stopped
) -> Iterator[Journal]:
    """The run's journal, begun; where what is inside does not come to its end, the journal says why."""
    journal = Journal.open(cluster, run)
    try:
        journal.write("begin", command=command, cluster=cluster, **begun)
        try:
            yield journal
        except BaseException as error:
            journal.write("end", outcome=stopped, error=str(error), kind=type(error).__name__)
            raise
    finally:
        journal.close()


def hold_nodes(means: Environment, nodes: Sequence[NodeFacts], run: str, memory: ReadCache | None = None) -> NodeLease:
    """What holds these nodes for a run; those that cannot be reached are left out. `memory`: of the look that follows."""
    return NodeLease(
        means.transport,
        nodes,
        lambda node: run_paths(node, run),
        make_holder(run),
        sleep=means.sleep,
        note=means.events.note,
        memory=memory,
    )


@contextmanager
def unless_held(means: Environment, survey: Survey) -> Iterator[None]:
    """Around what is concluded from a survey: amid another's run nodes look like anything. Raises Held then, no refusal."""
    try:
        yield
    except (Refused, Undetermined):
        if held := [node for node in survey.nodes if node.hold is not None]:
            hold_nodes(means, held, "").refuse_living()
        raise


def new_run(survey: Survey | None = None) -> str:
    """An id for a new run: sortable by its beginning, and unlike any other.

    It comes after those that the nodes know, though another bastion's clock may have been ahead.
    """
    known = (keep.run for node in survey.nodes for keep in node.keeps) if survey is not None else ()
    moment = datetime.now(UTC)
    for begun in filter(None, map(_BEGUN.match, known)):
        with suppress(ValueError, OverflowError):  # a name that is no date, or the last one, is no run's of ours
            moment = max(moment, datetime.strptime(begun[1], _ID).replace(tzinfo=UTC) + timedelta(seconds=1))
    return f"r{moment:{_ID}}-{secrets.token_hex(2)}"


_ID, _BEGUN = "%Y%m%dT%H%M%SZ", re.compile(r"r(\d{8}T\d{6}Z)-")
