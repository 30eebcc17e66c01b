"""Disk space for the survivor's working copy and for a new member's data."""

import posixpath

from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, RunDir
from fleetrecover.language import Ours, _, format_text
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import isolated_container_names
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import KeepElsewhere, ProbeReflink, Step

SPACE_MARGIN = 64 * 1024 * 1024
"""Bytes that etcd needs beside its data at start-up: it preallocates one WAL segment, and hangs if it cannot."""
JOIN_MARGIN = 2 * 64 * 1024 * 1024
"""Bytes that a new member needs beside its database: two preallocated WAL segments."""


def size_working_copy(ctx: PlanContext, node: NodeFacts) -> tuple[int, bool]:
    """Return the size of the working copy in bytes, and whether it only fits as a reflink.

    Raises Refused if it does not fit.
    """
    size = node.data.size if node.data else 0
    run_dir = ctx.run_dir(node)
    if run_dir is not None and run_dir.original and run_dir.bytes:
        size = max(size, run_dir.elsewhere_bytes or run_dir.bytes)
    free = node.data.free if node.data else 0
    ours = run_dir.bytes - run_dir.wal_bytes if run_dir and (run_dir.partial or run_dir.work or run_dir.booted) else 0
    wal, again = separate_wal_bytes(ctx, node), extra_bytes_for_wal_copy(ctx, node)
    if free + ours >= size + again + SPACE_MARGIN:
        return size, False
    if (
        node.data is not None
        and node.data.can_reflink
        # etcd rewrites the last segment, which unshares it, and allocates the next one.
        and free + ours >= wal + again + 2 * SPACE_MARGIN
        and not (run_dir and run_dir.elsewhere)
    ):
        return size, True
    need = size + again + SPACE_MARGIN
    raise Refused(
        _(
            "{node}: the copy of its data needs {needed}, only {free} are free there",
            node=node.name,
            needed=_format_megabytes(need),
            free=_format_megabytes(free),
        ),
        hint=_(
            "free {missing} on the filesystem of {data_dir} on {node}, or choose a directory on another filesystem of "
            "{node} with {needed} free: --work-dir DIR",
            missing=_format_megabytes(need - free),
            data_dir=ctx.data_dir(node),
            node=node.name,
            needed=_format_megabytes(need),
        )
        + (
            _(" (run `{undo}` first, because its data was already moved)", undo=Ours(("undo",)))
            if run_dir and run_dir.original
            else ""
        ),
    )


def separate_wal_bytes(ctx: PlanContext, node: NodeFacts) -> int:
    """Return the size in bytes of a separate WAL directory, in place or backed up; 0 if there is none."""
    run_dir = ctx.run_dir(node)
    return max(node.data.wal_size, run_dir.wal_bytes if run_dir else 0) if node.data and node.data.wal else 0


def extra_bytes_for_wal_copy(ctx: PlanContext, node: NodeFacts) -> int:
    """Return the extra bytes that the data filesystem needs while the copied WAL is moved to its own directory.

    A WAL on another filesystem needs them there instead. Raises Refused if that filesystem is too full.
    """
    data, size = node.data, separate_wal_bytes(ctx, node)
    if data is None or not data.wal or data.wal_shared:
        return size
    need = size + SPACE_MARGIN
    if not ctx.has_installed_data(node) and data.wal_free < need:
        raise Refused(
            _(
                "{node}: the copy of its WAL needs {needed}, only {free} are free there",
                node=node.name,
                needed=_format_megabytes(need),
                free=_format_megabytes(data.wal_free),
            ),
            hint=_(
                "free {size} on the filesystem of {wal} on {node}",
                size=_format_megabytes(need - data.wal_free),
                wal=data.wal,
                node=node.name,
            ),
        )
    return 0


def plan_reflink_probe(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Test reflink support before anything is stopped, if the copy depends on it."""
    run_dir = ctx.run_dir(node)
    if (
        ctx.has_installed_data(node)
        or needs_work_dir_backup(ctx, node, run_dir)
        or (run_dir and (run_dir.original or run_dir.reset or run_dir.work))
    ):
        return []
    _, reflink = size_working_copy(ctx, node)
    return [ProbeReflink(*ctx.step_location(node))] if reflink else []


def needs_work_dir_backup(ctx: PlanContext, node: NodeFacts, run_dir: RunDir | None) -> bool:
    """Return whether the original data still has to be backed up to --work-dir."""
    has_member = node.has_member_data
    if run_dir is not None and run_dir.elsewhere is not None:
        begun = run_dir.has_pending_copy or run_dir.proof
        return has_member and not begun
    return ctx.work_dir is not None and has_member and not (run_dir is not None and run_dir.original)


def work_dir_backup_step(
    ctx: PlanContext, node: NodeFacts, run_dir: RunDir | None, paths: RunPaths, data: str
) -> KeepElsewhere:
    """Return the step that backs the data up to --work-dir. Raises Refused if the directory is unsuitable."""
    size = node.data.size if node.data else 0
    if run_dir is not None and run_dir.elsewhere is not None:
        # The run keeps the directory that it began with: the backup there may be complete already.
        work = posixpath.dirname(posixpath.dirname(run_dir.elsewhere))
        return KeepElsewhere(
            node.name, paths, data, work=work, need=size, isolated_containers=isolated_container_names(ctx, node)
        )
    assert ctx.work_dir is not None
    where = _("--work-dir {path} on {node}", path=ctx.work_dir.path, node=node.name)
    if ctx.work_dir.problem:
        raise Refused(
            format_text("{}: {}", where, ctx.work_dir.problem),
            hint=_("choose another directory that only the login user can write to"),
        )
    # A backup inside the data directory would share the fate of the data that it protects.
    if ctx.work_dir.real == data or ctx.work_dir.real.startswith(f"{data}/"):
        raise Refused(
            _("{location} is inside the data directory", location=where),
            hint=_("choose a directory on another filesystem"),
        )
    free = node.data.free if node.data else 0
    least = SPACE_MARGIN + separate_wal_bytes(ctx, node) + extra_bytes_for_wal_copy(ctx, node)
    if free < least:
        raise Refused(
            _(
                "{node}: even with --work-dir, the data directory needs {needed} free, because etcd preallocates a "
                "full WAL segment. Only {free} are free",
                node=node.name,
                needed=_format_megabytes(least),
                free=_format_megabytes(free),
            ),
            hint=_(
                "free {size} on the filesystem of {wal} on {node}",
                size=_format_megabytes(least - free),
                wal=data,
                node=node.name,
            ),
        )
    if ctx.work_dir.free < size + SPACE_MARGIN:
        raise Refused(
            _(
                "{location}: {needed} are needed, only {free} are free there",
                location=where,
                needed=_format_megabytes(size + SPACE_MARGIN),
                free=_format_megabytes(ctx.work_dir.free),
            ),
            hint=_(
                "`{on_host}` shows where there is more space",
                on_host=format_ssh_line(ctx.survey.fleet, node.host, "df -hl"),
            ),
        )
    return KeepElsewhere(
        node.name,
        paths,
        data,
        work=ctx.work_dir.real,
        need=size,
        isolated_containers=isolated_container_names(ctx, node),
    )


def why_no_space_to_join(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why the node certainly has no space for a new member's data, or None."""
    data = node.data
    if data is None or contact.db is None:
        return None
    apart = bool(data.wal) and not data.wal_shared
    places = [(ctx.data_dir(node), data.free, contact.db.size + (0 if apart else JOIN_MARGIN))]
    places += [(data.wal, data.wal_free, JOIN_MARGIN)] if apart else []
    for where, free, need in places:
        if free < need:
            return _(
                "the new data needs {needed}, but only {free} are free there: free {missing} on the filesystem of "
                "{location}",
                needed=_format_megabytes(need),
                free=_format_megabytes(free),
                missing=_format_megabytes(need - free),
                location=where,
            )
    return None


def _format_megabytes(size: int) -> str:
    return f"{size / 1e6:,.0f} MB"
