"""Options that several commands take."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from fleetrecover.errors import UsageError

if TYPE_CHECKING:
    from fleetrecover.cluster.options import RecoverOptions


Dead = Annotated[
    list[str] | None,
    typer.Option("--dead", metavar="NAME", help="Declare a host permanently gone. Repeat it, or write a,b."),
]
KubernetesVersion = Annotated[
    str,
    typer.Option(
        "--kubernetes-version",
        metavar="VERSION",
        show_default=False,
        help="Run a real API server and controller manager: 1.34.3 or 1.20.3.",
    ),
]
Survivor = Annotated[
    str | None, typer.Option("--survivor", metavar="NAME", help="Override the choice; what that loses is said first.")
]
Binaries = Annotated[
    Path | None, typer.Option("--etcd-binaries", metavar="DIR", help="In place of --etcd: where etcd and etcdctl lie.")
]
Interactive = Annotated[
    bool, typer.Option("--interactive", help="You recover it: what breaks is not told; the recovery is scored.")
]
Seed = Annotated[
    int | None, typer.Option("--seed", metavar="N", help="With --interactive: the same kind of break again.")
]
WorkDir = Annotated[
    str | None,
    typer.Option(
        "--work-dir",
        metavar="DIR",
        help="A directory of the survivor's node, on another filesystem, to keep its data in where a copy has no space.",
    ),
]
Method = Annotated[
    str,
    typer.Option(
        "--method",
        metavar="METHOD",
        help="How a lost quorum is brought back: reset (the survivor alone, the others join it), reseed (every host gets the "
        "survivor's data under its own member id, and all start), or auto.",
    ),
]
WritableFirst = Annotated[
    bool,
    typer.Option(
        "--writable-first",
        help="Of a reseed: start as soon as a quorum has the data, and give it to the others while these serve.",
    ),
]
From = Annotated[
    Path | None,
    typer.Option("--from", metavar="FILE", help="Judge what `survey --save` saved, and ask no node."),
]
Yes = Annotated[str | None, typer.Option("--yes", metavar="CLUSTER", help="Confirm with the cluster's name.")]


def recover_options(
    dead: Sequence[str] | None,
    survivor: str | None,
    work_dir: str | None = None,
    method: str = "auto",
    *,
    writable_first: bool = False,
) -> RecoverOptions:
    """Validate the options and return them as RecoverOptions. Raises UsageError."""
    from fleetrecover.cluster.options import RecoverOptions
    from fleetrecover.facts import RESET
    from fleetrecover.planning.methods.registry import METHODS

    if method not in METHODS:
        raise UsageError(f"--method {method}: there is no such method", hint=f"one of: {', '.join(METHODS)}")
    if work_dir is not None and not work_dir.startswith("/"):
        raise UsageError(f"--work-dir {work_dir}: a path on the node is meant, which begins with /")
    if writable_first and (method == RESET or work_dir is not None):
        other = "--work-dir" if work_dir is not None else f"--method {method}"
        raise UsageError(f"--writable-first is of a reseed, and {other} of a reset, whose survivor serves first anyway")
    names = frozenset(name.strip() for word in dead or () for name in word.split(",") if name.strip() or not word)
    return RecoverOptions(names, survivor, work_dir, method=method, writable_first=writable_first)
