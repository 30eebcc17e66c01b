"""Data directory layouts that cannot be moved or recreated."""

from fleetrecover.cluster.instances import own_container
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts
from fleetrecover.language import _, format_text
from fleetrecover.planning.context import PlanContext


def why_data_is_unmovable(ctx: PlanContext, node: NodeFacts) -> str | None:
    """Return why a rename would not move all of the node's data (links, mount points), or None."""
    inner = node.data.inner if node.data else ()
    run_dir = ctx.run_dir(node)
    if run_dir is not None and run_dir.original:
        return None
    if node.data is not None and node.data.wal_mount:
        return _("its WAL directory {wal} is a mount point, so it cannot be moved", wal=node.data.wal)
    if not inner:
        return None
    return _(
        "in its data directory {data_dir}, {paths}, so a move or copy would be incomplete",
        data_dir=ctx.data_dir(node),
        paths=", ".join(inner),
    )


def require_movable_data(ctx: PlanContext, node: NodeFacts) -> None:
    """Raise Refused unless a rename moves all of the node's data."""
    why = why_data_is_unmovable(ctx, node)
    if why is not None and node.data is not None and node.data.wal_mount:
        raise Refused(
            format_text("{}: {}", node.name, why),
            hint=_(
                "stop etcd, move the WAL into a subdirectory of the mount point and set --wal-dir to it (etcd cannot "
                "create a WAL in a mount point). Or choose another survivor: --survivor NAME"
            ),
        )
    if why is not None:
        raise Refused(
            format_text("{}: {}", node.name, why),
            hint=_(
                "stop etcd, copy the data into one directory without links, and use that as the data directory. Or "
                "choose another survivor: --survivor NAME"
            ),
        )


def why_wal_cannot_be_created(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why a new member could not create its WAL, or None.

    etcd recreates that directory, which fails on a mount point.
    """
    own = own_container(ctx.survey, node) or own_container(ctx.survey, contact)
    if own is None or own.spec is None or own.config is None or not own.config.separate_wal_dir:
        return None
    if not ctx.runtime(node).own_mount(own.spec, own.config.separate_wal_dir):
        return None
    return _(
        "etcd cannot create a WAL in {wal_apart}, which is a mount point in its container: set --wal-dir to a "
        "subdirectory",
        wal_apart=own.config.separate_wal_dir,
    )
