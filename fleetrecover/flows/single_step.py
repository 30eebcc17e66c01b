"""One step at a time, for who wants to go by hand: the same plan, functions and hold as `recover`.

A step is done only if everything that comes before it in the plan is done already, so that going by hand is as safe as
`recover`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import FleetRecoverError, Refused, StoppedPartWay, UsageError
from fleetrecover.facts import RESEED
from fleetrecover.flows.observe import RecoverEnvironment, look
from fleetrecover.flows.session import CHANGED, Flow, Observation, RunHandle, carry_out
from fleetrecover.planning.fingerprint import fingerprint
from fleetrecover.planning.plan import Plan
from fleetrecover.records.documents import diagnosis_document, plan_document
from fleetrecover.records.results import StepResult

TASKS = ("fence", "keep-data", "reset", "start", "member-add", "join", "promote")
"""What can be done by itself, in the order of the runbook; each step says which of them does it."""


def do_next(
    means: RecoverEnvironment, wish: RecoverOptions, task: str, host: str | None = None
) -> tuple[StepResult, ...]:
    """Do the steps of one task that can be done now, on one host or on all.

    Returns what came of them. Raises UsageError for a task or host that is not there, Refused where something else must
    come first, nothing of that kind is left to do, or the fleet has changed meanwhile; StoppedPartWay where a step failed.
    """
    if task not in TASKS:
        raise UsageError(f"{task} is no task", hint=f"one of: {', '.join(TASKS)}")
    if host is not None and host not in {each.name for each in means.fleet.hosts}:
        raise UsageError(f"there is no host {host} in the inventory")
    return carry_out(_OneTask(means, wish, task, host), means)


@dataclass(frozen=True)
class _OneTask(Flow[tuple[Diagnosis, Plan], tuple[StepResult, ...]]):
    means: RecoverEnvironment
    wish: RecoverOptions
    task: str
    host: str | None

    @property
    def command(self) -> str:  # type: ignore[override]
        return f"fab {self.task}"

    def look(self, agreed: Observation[tuple[Diagnosis, Plan]] | None) -> Observation[tuple[Diagnosis, Plan]]:
        survey, diagnosis, plan = look(self.means, self.wish, run=agreed.run if agreed else None)
        if plan is None:
            if agreed is not None:
                raise Refused(CHANGED, hint="run the same command again")
            raise Refused(f"nothing is to be done: {diagnosis.why}")
        if plan.method is not None and plan.method.name == RESEED:
            # nothing may be put in place before all of it is whole, whatever fails meanwhile
            raise Refused(
                f"run {plan.run} goes by reseed, which is done as a whole; nothing was changed",
                hint="`fleetrecover recover` goes on with it; single steps are for a reset",
            )
        chosen, first = ready(plan, self.task, self.host)
        if not chosen and agreed is None:
            raise Refused(
                f"{self.task}{f' on {self.host}' if self.host else ''}: nothing of it is to be done now",
                hint=f"first comes {first}" if first else "the plan has no such step left: see `fab plan`",
            )
        return Observation(survey, plan.run, (diagnosis, plan))

    def confirm(self, seen: Observation[tuple[Diagnosis, Plan]]) -> None:
        self.means.confirm(seen.survey, *seen.plan)

    def compare(self, agreed: Observation[tuple[Diagnosis, Plan]], fresh: Observation[tuple[Diagnosis, Plan]]) -> None:
        if fingerprint(fresh.survey, fresh.plan[1]) != fingerprint(agreed.survey, agreed.plan[1]):
            raise Refused(CHANGED, hint="run the same command again")

    def begun(self, seen: Observation[tuple[Diagnosis, Plan]]) -> Mapping[str, Any]:
        diagnosis, plan = seen.plan
        return {
            "survivor": plan.survivor,
            "diagnosis": diagnosis_document(seen.survey, diagnosis),
            "plan": plan_document(seen.survey, diagnosis, plan),
        }

    def work(self, seen: Observation[tuple[Diagnosis, Plan]], grip: RunHandle) -> tuple[StepResult, ...]:
        chosen, _ = ready(seen.plan[1], self.task, self.host)
        # when the units are held, no container is made behind our back any more: then it is looked at again
        chosen = tuple(step for step in chosen if isinstance(step, s.HoldUnit)) or chosen
        means = self.means
        applier = Driver(
            seen.survey,
            means.transport,
            grip.token,
            grip.journal,
            means.events,
            means.sleep,
            means.clock,
            handlers=RECOVER,
        )
        return tuple(applier.step(step) for step in chosen)

    def ended(self, result: tuple[StepResult, ...]) -> Mapping[str, Any]:
        return {"outcome": "stopped" if any(outcome.error for outcome in result) else "step done"}

    def judged(self, result: tuple[StepResult, ...]) -> tuple[StepResult, ...]:
        for outcome in result:
            if outcome.error is not None:
                raise stopped(self.task, outcome.node, outcome.error)
        return result


def stopped(task: str, node: str, error: FleetRecoverError) -> FleetRecoverError:
    """The error that ends a task whose step has failed; one that has an exit code of its own stays what it is."""
    if error.code != FleetRecoverError.code:
        return error
    return StoppedPartWay(
        f"{task} on {node}: {error.message}",
        hint=(f"{error.hint}; " if error.hint else "")
        + "nothing was lost: what was there lies kept; the same task again goes on",
    )


def ready(plan: Plan, task: str, host: str | None) -> tuple[tuple[s.Step, ...], str]:
    """The steps of this task that nothing stands before, and the name of what stands before the others."""
    return unhindered(plan, lambda step: task in step.tasks and host in (None, step.node))


def unhindered(plan: Plan, wanted: Callable[[s.Step], bool]) -> tuple[tuple[s.Step, ...], str]:
    """The wanted steps that nothing stands before, and the name of what stands before the others.

    A step has to wait for every step of an earlier stage and for the earlier ones of its own lane; lanes do not wait
    for each other. What is a node's own affair holds up that node's steps alone, and is nothing to do by itself. Steps
    that are chosen count as done for those after them.
    """
    chosen: list[s.Step] = []
    held: dict[str, str] = {}
    for part in plan.stages:
        waiting = ""
        for lane in part.lanes:
            for step in lane:
                mine = wanted(step)
                if not mine and isinstance(step, s.OwnAffair):
                    held.setdefault(step.node, by_hand(step))
                    continue
                if not mine or step.node in held:
                    waiting = waiting or (held[step.node] if mine else by_hand(step))
                    break
                chosen.append(step)
        if waiting:
            own_alone = all(isinstance(step, s.OwnAffair) for step in chosen)
            return () if own_alone else tuple(chosen), waiting
    return tuple(chosen), ""


def named(done: Sequence[s.Step]) -> list[str]:
    """The nodes on which these steps are the task's own, and not only what readies a node for it."""
    own = [step for step in done if not isinstance(step, s.OwnAffair)]
    return list(dict.fromkeys(step.node for step in own or done))


def by_hand(step: s.Step) -> str:
    """What to type for a step, and what that is: a task of `fab`, or the command that does the rest."""
    typed = f"`fab {step.tasks[0]}`" if step.tasks else "`fleetrecover recover`"
    return f"{typed} ({step.words}, on {step.node})"


def what_next(plan: Plan, done: Sequence[s.Step]) -> str:
    """What to type when these steps of the plan are done."""
    left = [step for step in plan.steps if all(step is not each for each in done)]
    if left:
        return f"next: {by_hand(next((step for step in left if not isinstance(step, s.OwnAffair)), left[0]))}"
    return "every step is done; next: `fleetrecover recover` checks the result and closes the run"
