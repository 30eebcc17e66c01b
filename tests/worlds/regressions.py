"""Helpers for regression scenarios, each of which asserts the state that it is meant to cover.

A seed fixes the hosts and their disks. Later events depend on the product's advice and on how many effects a step has.
A scenario that needs a later state therefore runs its own commands, and triggers its fault on a condition.
"""

from collections.abc import Callable

from tests.worlds import invariants, oracle
from tests.worlds.harness import Answer, Clock, Command
from tests.worlds.hints import Typed
from tests.worlds.hosts import Host, Kept
from tests.worlds.operator import Move, Night, Operator, Step
from tests.worlds.outages import draw
from tests.worlds.world import Hazard, World

When = Callable[[World], object]


class Outage(Operator):
    """A generated outage. A test may take the first steps; `ends_as` follows the advice from there. Every step is checked."""

    def __init__(self, seed: int) -> None:
        invariants._SEEN.clear()
        Clock.count = 0
        super().__init__(draw(seed))
        self.failures: list[invariants.Failure] = []
        self.scripted = False

    def __getitem__(self, number: int) -> Host:
        return self.world.hosts[number - 1]

    def disturb(self) -> None:
        """Draw random faults only if the test has placed no step of its own."""
        if not self.scripted:
            super().disturb()

    def check(self, night: Night, step: Step) -> None:
        self.failures += [failure for invariant in invariants.INVARIANTS for failure in invariant(night, step)]

    def play(self, move: Move, fault: Hazard | None = None) -> Step:
        self.scripted, self.world.hazard = True, fault
        step = self.take(move)
        assert step.disturbed == (fault is not None), f"the fault never struck: {step.answer}"
        self.check(self.night, step)
        return step

    def run(self, command: Command, fault: Hazard | None = None) -> Answer:
        answer = self.play(Move(str(command), "", command), fault).answer
        assert answer is not None and not answer.crash, answer
        return answer

    def recover(self, *dead: str, survivor: str | None = None, fault: Hazard | None = None) -> Answer:
        return self.run(Command("recover", frozenset(dead), survivor), fault)

    def bring_back(self, *names: str) -> None:
        self.play(self.mend(list(names), ""))
        self.dead -= set(names)

    def by_hand(self, line: str, *names: str) -> None:
        self.play(self.shell(Typed(tuple((name, line) for name in names)), ""))

    def ends_as(self, end: str = "done") -> Night:
        night = self.work(self.check)
        assert (night.end, [*self.failures, *invariants.hints_lead_on(night, night.steps[-1])]) == (end, []), night.why
        return night


def fault(kind: str, host: str = "", *, when: When) -> Hazard:
    """Return a fault that strikes at the first moment at which `when` holds."""
    return Hazard(1, kind, host, when)


def open_run(host: Host) -> Kept | None:
    """Return the host's record of the latest run that is neither finished nor undone."""
    return next(
        (kept for _, kept in sorted(host.kept.items(), reverse=True) if not (kept.finished or kept.undone)), None
    )


def has_part(part: str, *names: str) -> When:
    """The open run has that data directory on all these hosts."""
    return lambda world: all((kept := open_run(world.host(name))) and part in kept.parts for name in names)


def fenced(name: str) -> When:
    """The host has no container under etcd's own name any more."""
    return lambda world: world.host(name).named("etcd") is None


def available(world: World) -> set[int]:
    """Return the numbers of the hosts that answer reads."""
    return {host.number for host in oracle.serving(world)}
