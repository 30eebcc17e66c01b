"""The commands that a message suggests. Each is a field of the message, and stays a value until it is printed."""

import re
import shlex
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Self

_READ_ONLY = frozenset({"check", "diagnose", "history", "hosts", "plan", "report", "runs", "survey", "verify"})
_READ_ONLY_OF_SNAPSHOTS = frozenset({("snapshot", "list"), ("snapshot", "status")})
_ON_A_CLUSTER = (_READ_ONLY - {"report", "runs"}) | {
    "clean",
    "recover",
    "run-config",
    "snapshot",
    "step",
    "undelete",
    "undo",
}
_VOUCHING = frozenset({"--dead", "--survivor", "--accept-damage", "--keep-revision", "--yes"})
"""The options with which the operator vouches for something that the program cannot see."""
_LACKS_AN_ARGUMENT = frozenset({("snapshot", "restore"), ("undo",), ("clean",), ("inspect",), ("plan", "-o")})
_LITERAL = re.compile(r"""'[^']*'|"[^"$`\\]*\"""")
"""What a shell takes as it is."""


class Suggestion:
    """A command to type. `str` gives its line."""

    @property
    def argv(self) -> list[str] | None:
        """The arguments with which a script runs it on the workstation, if it can."""
        return None

    @property
    def needs_decision(self) -> bool:
        return True

    @property
    def is_whole(self) -> bool:
        """Whether it can be typed as it stands, and so gets a line of its own in `Next`."""
        return True

    @property
    def is_long(self) -> bool:
        """Whether it is pasted, and so gets a line of its own in any text. A shorter one is typed from memory."""
        return self.is_whole and str(self).count(" ") > 2

    def with_inventory(self, inventory: object) -> Self:
        """Return the command with the operator's `--inventory`. Without it, it might read that of another cluster."""
        return self


class Typed(Suggestion, str):
    """A line that only a person may type: on a node's console, for example."""


class Local(Suggestion, str):
    """A line for the workstation's shell.

    >>> Local('ssh n1 "mv a b && ls"').argv, Local("cat a | wc").argv
    (['ssh', 'n1', 'mv a b && ls'], ['sh', '-c', 'cat a | wc'])
    """

    @property
    def argv(self) -> list[str]:
        needs_shell = set(_LITERAL.sub("", self)) & set("|&;<>()$*?~`'\"\\")
        return ["sh", "-c", str(self)] if needs_shell else shlex.split(self)


@dataclass(frozen=True)
class Ours(Suggestion):
    """A fleetrecover command, which is printed as it is given."""

    arguments: tuple[str, ...]
    inventory: str = field(default="", kw_only=True)
    program = "fleetrecover"

    @property
    def all_arguments(self) -> tuple[str, ...]:
        return self.arguments

    @property
    def argv(self) -> list[str]:
        inventory = ("--inventory", self.inventory) if self.inventory else ()
        return [self.program, *self.all_arguments, *inventory]

    @property
    def needs_decision(self) -> bool:
        """Whether it will ask for confirmation, changes something, or vouches for something."""
        only_reads = self.arguments[0] in _READ_ONLY or self.arguments[:2] in _READ_ONLY_OF_SNAPSHOTS
        return self.program != Ours.program or not only_reads or not _VOUCHING.isdisjoint(self.all_arguments)

    @property
    def is_whole(self) -> bool:
        return self.all_arguments not in _LACKS_AN_ARGUMENT

    def with_inventory(self, inventory: object) -> Self:
        reads_one = self.program != Ours.program or self.arguments[0] in _ON_A_CLUSTER
        if not inventory or not reads_one or {"--inventory", "--help"} & set(self.all_arguments):
            return self
        return replace(self, inventory=str(inventory))

    def __str__(self) -> str:
        return shlex.join(self.argv)


class FabTask(Ours):
    program = "fab"


@dataclass(frozen=True)
class Rerun(Ours):
    """A fleetrecover command that is a way out. It takes over the operator's options, and `recover` may go on to it.

    >>> print(Rerun(("recover", "--survivor", "etcd1"), dead=("old host",)))
    fleetrecover recover --survivor etcd1 --dead 'old host'
    """

    dead: tuple[str, ...] = ()
    _: KW_ONLY
    typed: tuple[str, ...] = ()  # other options that the operator has given

    @property
    def all_arguments(self) -> tuple[str, ...]:
        """All arguments, as the program gets them."""
        dead = (word for name in self.dead for word in ("--dead", name))
        return (*self.arguments, *dead, *self.typed)

    @property
    def is_restore(self) -> bool:
        return self.arguments[:2] == ("snapshot", "restore")

    @property
    def survivor(self) -> str | None:
        """The host that a `recover --survivor` names."""
        return self.arguments[2] if self.arguments[:2] == ("recover", "--survivor") else None


RECOVER = Rerun(("recover",))

COMMON_COMMANDS: dict[str, object] = {
    "recover": RECOVER,
    "plain_recover": Ours(("recover",)),
    **{name: Ours((name,)) for name in ("check", "diagnose", "history", "runs", "survey", "verify")},
    **{f"snapshot_{name}": Ours(("snapshot", name)) for name in ("list", "restore", "save", "schedule", "status")},
    **{f"{name}_trial": Ours((name, "--trial")) for name in ("check", "diagnose")},
}
"""The fields that every message has, unless it is given others of these names."""


def inline_if_short(command: Suggestion) -> object:
    """Return a command whose length varies as a field: as mere words, if it can be typed from memory."""
    return command if command.is_long else str(command)
