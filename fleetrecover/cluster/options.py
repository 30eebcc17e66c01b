"""What the operator asked for, and the remedies that `recover` can apply."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

AUTO = "auto"
"""The method that the plan chooses."""


class Remedy(StrEnum):
    """What `recover` would do."""

    NONE = "none"
    FINISH = "finish"  # the cluster is healthy, but a run is still open
    REPAIR = "repair"  # there is a quorum: replace members one at a time
    START = "start"  # enough members can simply be started
    RESET = "reset"  # quorum is lost for good
    BLOCKED = "blocked"  # not safe, or nothing to recover from


@dataclass(frozen=True)
class RecoverOptions:
    """The operator's options for `recover`. `survivor` is a host; `dead` are hosts or members as they were typed.

    `declared_dead.resolve_dead_arguments` resolves `dead`. It records each argument that is not a host name, with the host or member
    id that it names, in `meant`, and in `spelt` for use in messages.

    `work_dir` is a directory on the survivor that takes the backup if there is no space for a copy. `method` is AUTO,
    RESET or RESEED. With `writable_first`, a reseed starts a quorum before it seeds the other members.
    """

    dead: frozenset[str] = frozenset()
    survivor: str | None = None
    work_dir: str | None = None
    meant: frozenset[tuple[str, str]] = frozenset()
    spelt: frozenset[tuple[str, str]] = field(default=frozenset(), compare=False)
    method: str = AUTO
    writable_first: bool = False
    keep_revision: bool = False  # do not raise the revision, even if acknowledged writes may be missing
    base: str | None = None  # a snapshot file on the workstation, to pair with a damaged member's WAL
    accept_damage: bool = False  # use a pair even though data is known to be missing from it
    like: str | None = field(default=None, kw_only=True)  # a file with etcd's definition, if no host has an instance
    image: str = field(default="", kw_only=True)  # the image for that instance
    always_learners: bool = (
        False  # as in plans that earlier releases saved; see `planning.recovery.join.joins_as_learner`
    )
    failed: frozenset[str] = field(default=frozenset(), kw_only=True)  # those of `dead` that have failed during the run
    is_lossless: bool = field(default=False, kw_only=True)  # the run has shown that its next survivor lacks no write
    forgetful: frozenset[str] = field(default=frozenset(), kw_only=True)  # the run saw them panic for lack of entries
    saved_bump: int = 0  # the bump of the saved plan that is run
    bump: int = field(default=0, kw_only=True)  # the amount of --bump-revision; 0 lets the plan choose
    journaled_revision: int = field(
        default=0, kw_only=True
    )  # the highest that this workstation's earlier runs have served
    # What the operator has confirmed. A plan that is made again after the fence keeps to it.
    confirmed_remedy: Remedy | None = field(default=None, kw_only=True)
    confirmed_bump: int = field(default=0, kw_only=True)
    confirmed_left_out: tuple[tuple[str, str], ...] = field(default=(), kw_only=True)  # (host, its obstacle)
    confirmed_survivor: str | None = field(default=None, kw_only=True)  # unlike `survivor`, it only breaks a tie
