"""Plan the start of a stopped cluster whose members still have their data."""

from __future__ import annotations

from fleetrecover.language import _, ngettext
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
    if rest:
        ctx.notes.append(
            ngettext(
                "once there is quorum, {rest} is re-checked and repaired one member at a time",
                "once there is quorum, {rest} are re-checked and repaired one member at a time",
                len(rest),
                rest=", ".join(rest),
            )
        )
    return [
        stage(
            "still",
            ngettext(
                "Stop {called} (it could vote without data)",
                "Stop {called} (they could vote without data)",
                len(called),
                called=", ".join(called),
            ),
            stopping,
            called,
        ),
        stage("start", _("Start the members that have data"), lanes, essential=names),
        stage("quorum", _("Wait for a leader"), [[wait]], essential=names),
    ]
