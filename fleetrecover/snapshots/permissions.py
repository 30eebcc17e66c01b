"""Check that the login user can read and write the snapshot directory, before a save, schedule or prune."""

from __future__ import annotations

from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.commands import snapshots as commands
from fleetrecover.diagnosis.advice import permission_advice, refuse_denied_logins
from fleetrecover.errors import RemoteError
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.survey.reader import NodeReader


def describe_read_denial(directory: commands.SnapshotDirectory) -> str:
    """Return the message for a directory that the login user may not read; empty if it is readable."""
    if not directory.forbidden:
        return ""
    add = permission_advice(directory.who, engine=directory.no_engine)
    return _(
        "the login user {user} may not read {forbidden}: {add}",
        user=directory.who,
        forbidden=directory.forbidden,
        add=add,
    )


def require_snapshot_dir_access(fleet: Fleet, transport: Transport) -> None:
    """Raise Refused if a non-root login may not read or write the snapshot directory of a reachable node."""

    def list_snapshot_dir(host: Host) -> commands.SnapshotDirectory:
        return NodeReader(host, transport).read(commands.list_snapshot_dir(fleet.etcd.snapshots, heads=False))

    lacking: dict[str, tuple[str, str, str]] = {}
    for name, found in probe_hosts(fleet.hosts, list_snapshot_dir).items():
        if isinstance(found, RemoteError) or not found.who or found.who.endswith(ROOT):
            continue
        if found.forbidden or found.unwritable:
            reason = (
                _("the login user {user} may not read {forbidden}", user=found.who, forbidden=found.forbidden)
                if found.forbidden
                else _(
                    "the login user {user} may not write in {unwritable}", user=found.who, unwritable=found.unwritable
                )
            )
            lacking[name] = (found.who, reason, found.no_engine)
    refuse_denied_logins(lacking)
