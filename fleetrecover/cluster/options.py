"""The options and the run's state that a recovery is planned with, and the remedies that `recover` can apply."""

from dataclasses import KW_ONLY, dataclass, field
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
    """The input of a recovery's plan besides the survey, in two groups: the operator's options, then the run's state.

    The options come from the command line. The state starts empty, and the flow fills it in with `dataclasses.replace`, so
    that each later plan of the run takes account of what was saved, confirmed and seen before it.
    """

    # --- the operator's options ---

    dead: frozenset[str] = frozenset()  # hosts or members, as they were typed
    survivor: str | None = None  # a host
    work_dir: str | None = None  # a directory on the survivor that takes the backup if there is no space for a copy
    # `declared_dead.resolve_dead_arguments` records each argument of `dead` that is not a host name, with the host or
    # member id that it names: in `meant`, and in `spelt` for use in messages.
    meant: frozenset[tuple[str, str]] = frozenset()
    spelt: frozenset[tuple[str, str]] = field(default=frozenset(), compare=False)
    method: str = AUTO  # or RESET, or RESEED
    writable_first: bool = False  # a reseed starts a quorum before it seeds the other members
    keep_revision: bool = False  # do not raise the revision, even if acknowledged writes may be missing
    base: str | None = None  # a snapshot file on the workstation, to pair with a damaged member's WAL
    accept_damage: bool = False  # use a pair even though data is known to be missing from it
    _: KW_ONLY
    like: str | None = None  # a file with etcd's definition, if no host has an instance
    image: str = ""  # the image for that instance
    bump: int = 0  # the amount of --bump-revision; 0 lets the plan choose

    # --- the run's state ---

    # From the saved plan that is run.
    always_learners: bool = False  # as earlier releases planned; see `planning.recovery.join.joins_as_learner`
    saved_bump: int = 0

    # What the run has found out.
    failed: frozenset[str] = frozenset()  # those of `dead` that have failed during the run
    is_lossless: bool = False  # the run has shown that its next survivor lacks no write
    forgetful: frozenset[str] = frozenset()  # the run saw them panic for lack of entries
    journaled_revision: int = 0  # the highest that this workstation's earlier runs served

    undoes: str = ""  # the run whose undo has asked for this recovery, to raise the revision

    # What was confirmed at the prompt. A plan that is made again after the fence keeps to it.
    confirmed_remedy: Remedy | None = None
    confirmed_bump: int = 0
    confirmed_left_out: tuple[tuple[str, str], ...] = ()  # (host, its obstacle)
    confirmed_survivor: str | None = None  # unlike `survivor`, it only breaks a tie
