"""Plan the start of a stopped cluster whose members still have their data."""

from __future__ import annotations

from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.election import election_candidate, most_up_to_date
from fleetrecover.planning.fencing import fence
from fleetrecover.planning.instances import start_own_instance
from fleetrecover.planning.run_record import open_run
from fleetrecover.steps import AwaitQuorum, Stage, Step, stage


def start_stages(ctx: PlanContext, names: tuple[str, ...]) -> list[Stage | None]:
    """Start the members in `names`, which have all their data and form a quorum, and let Raft elect a leader."""
    lanes: list[list[Step]] = []
    for name in names:
        node = ctx.survey.node(name)
        lanes.append([*open_run(ctx, node, None), *start_own_instance(ctx, node, waits_for="nothing")])
    first = most_up_to_date(ctx.survey, names)
    term = first.log.hard_state.term if first.log is not None else 0
    votes = election_candidate(ctx.survey, first, term, names)
    wait = AwaitQuorum(*ctx.where(first), names, candidate=votes)
    others = [n for n in ctx.survey.nodes if n.name not in names and n.accessible and not ctx.is_dead(n)]
    # A running member that has lost acknowledged entries could elect a leader that lacks them, so it is stopped first.
    running, rest = [node for node in others if node.living], [node.name for node in others]
    stopping, called = [[*open_run(ctx, node, None), *fence(ctx, node)] for node in running], [n.name for n in running]
    they = "it" if len(called) == 1 else "they"
    if rest:
        are = "is" if len(rest) == 1 else "are"
        ctx.notes.append(f"once there is quorum, {', '.join(rest)} {are} re-checked and repaired one member at a time")
    return [
        stage("still", f"Stop {', '.join(called)} ({they} could vote without data)", stopping, called),
        stage("start", "Start the members that have data", lanes, essential=names),
        stage("quorum", "Wait for a leader", [[wait]], essential=names),
    ]
