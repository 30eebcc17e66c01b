"""Check that the login user can read and write the snapshot directory, and that no other host has the same one."""

import secrets
from collections.abc import Sequence

from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.diagnosis.advice import permission_advice, refuse_denied_logins
from fleetrecover.errors import Refused, RemoteError
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.kept import find_token, leave_token, remove_token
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


def refuse_shared_directories(hosts: Sequence[Host], transport: Transport, directories: Sequence[str]) -> None:
    """Raise Refused if two hosts have one of the directories in common, as on NFS. Each would count the other's files.

    A host that cannot write there, or does not answer, shows no token. It can still see the others'.
    """
    if len(hosts) < 2:
        return
    tokens = {host.name: f".fleetrecover-{secrets.token_hex(8)}" for host in hosts}

    def find_sharing_host(host: Host) -> tuple[str, str] | None:
        reader = NodeReader(host, transport)
        probes = {name: find_token(directories, token) for name, token in tokens.items() if name != host.name}
        reader.prefetch(list(probes.values()))
        return next(((name, directory) for name, probe in probes.items() if (directory := reader.read(probe))), None)

    try:
        fan_out(hosts, lambda host: transport.batch(host, [leave_token(directories, tokens[host.name]).command]))
        found = probe_hosts(hosts, find_sharing_host)
    finally:
        fan_out(hosts, lambda host: transport.batch(host, [remove_token(directories, tokens[host.name]).command]))
    for name, shared in found.items():
        if isinstance(shared, tuple):
            raise Refused.with_nothing_changed(
                _(
                    "{node} and {other} share the directory {directory}, so each would delete the other's snapshots",
                    node=name,
                    other=shared[0],
                    directory=shared[1],
                ),
                hint=_(
                    "give each host a folder of its own on the share, and mount or link it at {directory}",
                    directory=directories[0],
                ),
            )
