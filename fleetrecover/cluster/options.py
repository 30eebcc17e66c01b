"""What the operator asked for, and the remedies that `recover` can apply."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

AUTO = "auto"
"""The method that the plan chooses."""


class Remedy(StrEnum):
    """What `recover` would do."""

    NONE = "none"
    FINISH = "finish"  # everything stands; a run has still to be closed
    REPAIR = "repair"  # quorum stands: replace members one at a time
    START = "start"  # enough members can simply be started
    RESET = "reset"  # quorum is lost for good
    BLOCKED = "blocked"  # not safe, or nothing to recover from


@dataclass(frozen=True)
class RecoverOptions:
    """What the operator has said. `survivor` is a host; `dead` are words for hosts or members, as they were typed.

    `decide.dead.resolved` makes of those words hosts, and ids of members that are no hosts, once, for all that follows.

    `meant` has the words of it that are no hosts' names, each with the host or the id of a member that was found for it;
    `spelt` the same and what a run has noted, to say of which word is spoken.

    `work_dir` is a directory on the survivor's node that takes the kept original, where there is no space for a copy.

    `method` is how a cluster without quorum is brought back: AUTO, or facts' RESET or RESEED. With `writable_first` a reseed
    starts a quorum before the others get their data.
    """

    dead: frozenset[str] = frozenset()
    survivor: str | None = None
    work_dir: str | None = None
    meant: frozenset[tuple[str, str]] = frozenset()
    spelt: frozenset[tuple[str, str]] = field(default=frozenset(), compare=False)
    method: str = AUTO
    writable_first: bool = False
