"""Connection, fan-out and retry: the only importers of Fabric, Paramiko and tenacity.

They cost a quarter of a second to import, so they are imported when they are first used, not with this package.
"""

import os
from collections.abc import Iterable

from fleetrecover.util.secrets import exempt_from_masking
lazy from fleetrecover.model import Fleet, Host, Transport
lazy from fleetrecover.remote.config.settings import TargetResolver
lazy from fleetrecover.remote.connection import SshTransport
lazy from fleetrecover.remote.credentials import Credentials, SecretKind
lazy from fleetrecover.remote.etcd_login import LoginTransport, read_password
lazy from fleetrecover.remote.fanout import fan_out, probe_hosts
lazy from fleetrecover.remote.handover import start_early_connections
lazy from fleetrecover.remote.openssh import OpenSshTransport
lazy from fleetrecover.remote.reach import Report
lazy from fleetrecover.remote.retry import (
    FENCE_POLICY,
    MEMBER_ADD_POLICY,
    PROBE_POLICY,
    PROMOTE_POLICY,
    READ_POLICY,
    RECONNECT_POLICY,
    Policy,
    WaitTimeout,
    build_refusal_predicate,
    wait_until,
)

__all__ = [
    "FENCE_POLICY",
    "MEMBER_ADD_POLICY",
    "PROBE_POLICY",
    "PROMOTE_POLICY",
    "READ_POLICY",
    "RECONNECT_POLICY",
    "Policy",
    "SshTransport",
    "WaitTimeout",
    "build_refusal_predicate",
    "fan_out",
    "open_transport",
    "probe_hosts",
    "wait_until",
]


def open_transport(
    fleet: Fleet, asked: Iterable[Host] = (), credentials: Credentials | None = None, report: Report | None = None
) -> Transport:
    """Return the transport that `[ssh] client` selects: Fabric or the system's ssh(1).

    With Fabric, connections to the hosts in `asked` start at once, in parallel with the remaining imports. Without
    `credentials`, passwords come from the environment alone. `report` receives the stage of each connection.
    """
    exempt_from_masking(
        fleet.cluster, fleet.ssh.user, *(name for host in fleet.hosts for name in (host.name, host.user))
    )
    if credentials is None:
        credentials = Credentials()
        credentials.take_from_environment(dict(os.environ))
    if fleet.etcd.user:
        password = read_password(fleet.etcd)  # first, so that its prompt does not mix with one for an SSH key
        return LoginTransport(_open_ssh_transport(fleet, asked, credentials, report), fleet.etcd.user, password)
    return _open_ssh_transport(fleet, asked, credentials, report)


def _open_ssh_transport(
    fleet: Fleet, asked: Iterable[Host], credentials: Credentials, report: Report | None
) -> Transport:
    settings = TargetResolver(fleet, has_gateway_password=credentials.is_given(SecretKind.GATEWAY))
    if fleet.ssh.client == "openssh":
        return OpenSshTransport(fleet, settings=settings, report=report, credentials=credentials)
    hosts = tuple(asked)
    # The wait for a silent host runs while Paramiko is imported.
    with start_early_connections(hosts, settings.resolve_target):
        transport = SshTransport(fleet, settings=settings, report=report, credentials=credentials)
    transport.connect_in_background(hosts)
    return transport
