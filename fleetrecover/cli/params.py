"""Options that several commands take."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.errors import UsageError
from fleetrecover.language import _
lazy from fleetrecover.cluster.options import AUTO, RecoverOptions
lazy from fleetrecover.facts import RESET
lazy from fleetrecover.planning.recovery.methods.registry import METHODS

Dead = Annotated[
    list[str] | None,
    typer.Option(
        "--dead",
        metavar="NAME",
        help=_("A host that is off. Leave it off afterwards too. Repeat it, or write a,b."),
    ),
]
KubernetesVersion = Annotated[
    str,
    typer.Option(
        "--kubernetes-version",
        metavar="VERSION",
        show_default=False,
        help=_("Run a real API server and controller manager: 1.34.3 or 1.20.3."),
    ),
]
Survivor = Annotated[
    str | None,
    typer.Option("--survivor", metavar="NAME", help=_("Take this host's data, and show what that loses.")),
]
Binaries = Annotated[
    Path | None,
    typer.Option("--etcd-binaries", metavar="DIR", help=_("Use the etcd and etcdctl in DIR instead of --etcd.")),
]
Interactive = Annotated[
    bool, typer.Option("--interactive", help=_("Recover an undisclosed failure yourself, and get a score."))
]
Seed = Annotated[
    int | None, typer.Option("--seed", metavar="N", help=_("With --interactive: repeat the same kind of failure."))
]
WorkDir = Annotated[
    str | None,
    typer.Option(
        "--work-dir",
        metavar="DIR",
        help=_("Back up the survivor's data here, on another filesystem of its host, if there is no space for a copy."),
    ),
]
Method = Annotated[
    str,
    typer.Option(
        "--method",
        metavar="METHOD",
        help=_(
            "How to recover from quorum loss: reset (start the survivor alone, then add the others), reseed (give "
            "every host the survivor's data and start them all), or auto."
        ),
    ),
]
WritableFirst = Annotated[
    bool,
    typer.Option(
        "--writable-first",
        help=_("With reseed: start as soon as a quorum has the data, and copy it to the other members afterwards."),
    ),
]
KeepRevision = Annotated[
    bool,
    typer.Option(
        "--keep-revision",
        help=_(
            "Do not raise the revision when writes may be missing. Watchers then miss writes until you restart them."
        ),
    ),
]
BumpRevision = Annotated[
    int | None,
    typer.Option(
        "--bump-revision",
        metavar="AMOUNT",
        min=1,
        max=2**53,
        help=_("Raise the revision by exactly this amount. By default the amount follows the clock."),
    ),
]
BaseFile = Annotated[
    str | None,
    typer.Option(
        "--base", metavar="FILE", help=_("A local snapshot or s3://BUCKET/KEY, to replay a damaged member's WAL on.")
    ),
]
AcceptDamage = Annotated[
    bool,
    typer.Option(
        "--accept-damage", help=_("If no intact copy exists, keep what can be read. The loss is shown first.")
    ),
]
From = Annotated[
    Path | None,
    typer.Option(
        "--from", metavar="FILE", help=_("Use a file from `survey --save` instead of connecting to the nodes.")
    ),
]
At = Annotated[
    str | None,
    typer.Option(
        "--at",
        metavar="REVISION|TIME",
        help=_("The moment to go back to: 8812, 14:02, '2026-12-26 14:02:11', RFC 3339 or '20m ago'."),
    ),
]
Yes = Annotated[str | None, typer.Option("--yes", metavar="CLUSTER", help=_("Confirm with the cluster's name."))]
PatroniPrimary = Annotated[
    list[str] | None,
    typer.Option(
        "--patroni-primary",
        metavar="NAME",
        help=_("Confirm that this member was the last primary, or that its Patroni is stopped."),
    ),
]


def _require_known_method(method: str) -> None:
    if method not in METHODS:
        raise UsageError(
            _("--method {method}: unknown method", method=method),
            hint=_("one of: {choices}", choices=", ".join(METHODS)),
        )


Like = Annotated[
    Path | None,
    typer.Option(
        "--like", metavar="FILE", help=_("If no node has an etcd: `docker inspect` of one, or RKE's cluster.rkestate.")
    ),
]
Image = Annotated[
    str,
    typer.Option(
        "--image",
        metavar="IMAGE",
        help=_("If no node has an etcd: the image of the new containers."),
        show_default=False,
    ),
]


def _refuse_writable_first_reset(method: str, work_dir: str | None) -> None:
    if method == RESET or work_dir is not None:
        other = "--work-dir" if work_dir is not None else f"--method {method}"
        raise UsageError(_("--writable-first applies to a reseed, but {other} selects a reset", other=other))


def build_recover_options(
    dead: Sequence[str] | None,
    survivor: str | None,
    work_dir: str | None = None,
    method: str = "auto",
    *,
    writable_first: bool = False,
    keep_revision: bool = False,
    base: str | None = None,
    accept_damage: bool = False,
    like: Path | None = None,
    image: str = "",
    bump_revision: int | None = None,
) -> RecoverOptions:
    """Validate the options and return them as RecoverOptions. Raises UsageError."""
    if method != AUTO:  # the planners are slow to import, and `recover` otherwise loads them while the hosts respond
        _require_known_method(method)
    if work_dir is not None and not work_dir.startswith("/"):
        raise UsageError(_("--work-dir {work_dir}: must be an absolute path on the node", work_dir=work_dir))
    if writable_first:
        _refuse_writable_first_reset(method, work_dir)
    if keep_revision and bump_revision:
        raise UsageError(
            _("--keep-revision and --bump-revision contradict each other"), hint=_("leave one of them out")
        )
    names = frozenset(name.strip() for word in dead or () for name in word.split(",") if name.strip() or not word)
    return RecoverOptions(
        names,
        survivor,
        work_dir,
        method=method,
        writable_first=writable_first,
        keep_revision=keep_revision,
        base=base,
        accept_damage=accept_damage,
        like=str(like) if like is not None else None,
        image=image,
        bump=bump_revision or 0,
    )
