"""Add the keys of etcd's v2 store to the losses of a restore or a salvage. Read only."""

from __future__ import annotations

import posixpath
from dataclasses import replace

from fleetrecover.cluster.losses import Effect, Losses, summarize_losses
from fleetrecover.commands import probes
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd._v2_store import apply_v2_writes, parse_v2_keys_in_snap
from fleetrecover.etcd.log import Log
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, join_text
from fleetrecover.model import Transport
from fleetrecover.survey.reader import NodeReader

_KIND = "v2 keys"
_SEGMENTS = 2
"""How many WAL segments are copied for the names. More would prolong the outage."""
_STORE_GOES = _(
    "The v2 store is lost with all its keys, and its index starts again. Write the keys again, and restart the v2 clients, "
    "whose watches would stay silent."
)


def collect_v2_losses_of_restore(
    losses: Losses | None, survey: Survey, transport: Transport, target: str
) -> Losses | None:
    """Add the v2 keys of the member that is furthest ahead. No snapshot has any."""
    logs = [(node.log, node) for node in survey.nodes if node.log is not None and node.log.has_v2_keys]
    if not logs:
        return losses
    log, node = max(logs, key=lambda each: (each[1].is_healthy, each[0].last.index))
    return _collect_v2_key_losses(losses or Losses(node.name, target), node, log, transport)


def collect_v2_losses_of_salvage(losses: Losses | None, node: NodeFacts, transport: Transport) -> Losses | None:
    """Add the v2 keys that a survivor's WAL still names, if its data is assembled without the v2 store."""
    if node.pair is None or node.log is None or not node.pair.loses_v2:
        return losses
    losses = losses or Losses(_("{survivor} before the damage", survivor=node.name), node.name)
    unknown = _("the WAL names only the v2 keys that were written lately")
    return _collect_v2_key_losses(_with_problem(losses, unknown), node, None, transport)


def _with_problem(losses: Losses, problem: str) -> Losses:
    return replace(losses, problem=join_text("; ", filter(None, (losses.problem, problem))))


def _collect_v2_key_losses(losses: Losses, node: NodeFacts, log: Log | None, transport: Transport) -> Losses:
    losses = replace(losses, notes=(*losses.notes, _STORE_GOES))
    try:
        keys = _read_v2_keys(node, log, NodeReader(node.host, transport))
    except (FormatError, RemoteError) as error:
        return _with_problem(losses, _("the v2 keys could not be listed: {reason}", reason=error.reason))
    if log is not None and log.v2.written > log.snapshot.index and len(log.segments) > _SEGMENTS:
        losses = _with_problem(losses, _("the v2 keys of older WAL segments are not listed"))
    found = summarize_losses("", "", ((key, Effect.REMOVED) for key in sorted(keys)))
    counts = {replace(group, kind=_KIND): count for group, count in found.counts.items()}
    names = {replace(group, kind=_KIND): each for group, each in found.names.items()}
    return replace(losses, counts={**losses.counts, **counts}, names={**losses.names, **names})


def _read_v2_keys(node: NodeFacts, log: Log | None, reader: NodeReader) -> set[bytes]:
    """Return the keys of the `.snap` file of `log`, and of the writes since. Without a log, only the WAL is read."""
    files = reader.read(probes.list_member_files(node.log_path or "", node.log_wal or ""))
    paths = {posixpath.basename(file.path): file.path for file in files}
    segments = sorted(name for name in paths if name.endswith(".wal"))
    keys: set[bytes] = set()
    after = 0
    if log is not None:
        after = log.snapshot.index
        segments = [name for name in segments if name >= log.segments[0] and log.v2.written > after]
        if log.v2.kept:
            if log.snap_name not in paths:
                raise FormatError(_("{file} is gone", file=log.snap_name))
            keys = parse_v2_keys_in_snap(log.snap_name, reader.read(probes.read_wal_file(paths[log.snap_name])))
    for name in segments[-_SEGMENTS:]:
        keys = apply_v2_writes(keys, name, reader.read(probes.read_wal_file(paths[name])), after)
    return keys
