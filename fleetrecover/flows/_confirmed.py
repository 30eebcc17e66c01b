"""Whether an earlier `fab` task has already confirmed a plan."""

from __future__ import annotations

from fleetrecover import steps as s
from fleetrecover.errors import InputError
from fleetrecover.planning.plan import Plan
from fleetrecover.records.journal import read_events, state_directory

_REPLACING = (s.Fence, s.KeepData, s.RemoveMember, s.AddMember)
"""The steps that stop or replace a member. A new one needs a new confirmation."""


def was_plan_confirmed_earlier(plan: Plan) -> bool:
    """Return whether this workstation's journal shows that the run was confirmed, and the plan has only got shorter since."""
    path = state_directory() / plan.cluster / f"{plan.run}.jsonl"
    if not plan.resumed or not path.exists():
        return False
    try:
        last = [event for event in read_events(path) if event.get("event") == "begin"][-1]
        agreed = last["plan"]
        steps = {(step["step"], step["node"]) for stage in agreed["stages"] for step in stage["steps"]}
        revision = (agreed["revision"] or {}).get("action")
    except (InputError, LookupError, TypeError):  # a damaged journal, or that of an undo, confirms nothing
        return False
    replacing = {(type(step).__name__, step.node) for step in plan.steps if isinstance(step, _REPLACING)}
    return (
        last.get("survivor") == plan.survivor
        and plan.left_out.keys() == agreed["left_out"].keys()
        and (plan.revision is None or plan.revision.action == revision)  # it changes with the proof
        and replacing <= steps
    )
