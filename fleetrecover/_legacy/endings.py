"""Released functions that worded the end of a recovery and its advice. `planning.ending` does that now."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.members import ClusterMember
from fleetrecover.commands.shell import join
from fleetrecover.errors import AGAIN
from fleetrecover.facts import Survey
from fleetrecover.language import _, format_text
from fleetrecover.planning.conclusion import Conclusion, reduced_cluster_advice
from fleetrecover.planning.ending import declare_dead_advice


def go_on_or_back(hint: str | None, run: str, *, undoable: bool = True) -> str:
    """Return the hint on how to resume or undo a run that stopped part-way."""
    back = _("; `fleetrecover undo {run}` rolls the run back", run=run) if undoable else ""
    if hint:
        return _("{hint}; `recover` then resumes the run{returned}", hint=hint, returned=back)
    return AGAIN + back


def once_more(seen: Survey, members: Sequence[ClusterMember], dead: frozenset[str]) -> str:
    """Return the hint for a run that stopped part-way. `dead` are the hosts already declared dead."""
    return AGAIN + declare_dead_advice(seen, members, dead)


def rest_to_do(told: Conclusion, *, rke: bool = False, unable: str = "") -> str:
    """Describe what is left to do after a successful recovery, with the next command."""
    if unable:
        return unable
    if told.missing:
        return reduced_cluster_advice(told.missing, len(told.verification.members) + len(told.missing), rke=rke)
    return format_text("{}. {}", told.diagnosis.why, told.next)


def copy_files(paths: Sequence[str]) -> tuple[str, str]:
    """Return the two ends of a pipe that copies files to another host, with their owner and mode."""
    names = (path.lstrip("/") for path in paths)
    return join(("tar", "-C", "/", "-ch", *names)), "tar -C / --numeric-owner -xp"
