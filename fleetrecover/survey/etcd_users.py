"""Find the etcd user that each node's etcdctl acts as when we give it no password."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.etcd.config import parse_bool_flag
from fleetrecover.facts import Definition, Survey
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of, uses_systemd_unit
from fleetrecover.shell import evidence
from fleetrecover.survey.reader import NodeReader
lazy from fleetrecover.cluster.certificates import parse_and_check_certificate


def read_etcd_users(fleet: Fleet, transport: Transport, definitions: Mapping[str, Definition]) -> dict[str, str]:
    """Return by host the user in its container's ETCDCTL_USER, or else its client certificate's CN, or else "".

    etcd takes the CN for a user only with `--client-cert-auth`.
    """

    def read_user(host: Host) -> str:
        rt, definition = runtime_of(fleet, host), definitions[host.name]
        if not uses_systemd_unit(fleet, host) and (login := definition.environment.get("ETCDCTL_USER")):
            return login.partition(":")[0]
        tls = rt.ctl_of(definition, "").tls
        path = rt.on_host(definition, tls[1]) if tls and tls[1] else None
        if path is None or not parse_bool_flag(rt.config(definition).given.get("client-cert-auth")):
            return ""
        found = NodeReader(host, transport).read(
            evidence.read_certificate_files([evidence.CertificateFiles(path, "", "")])
        )
        return next((parse_and_check_certificate(each, datetime.now(UTC)).subject for each in found), "")

    users = probe_hosts([fleet.host(name) for name in definitions], read_user)
    return {name: found if isinstance(found, str) else "" for name, found in users.items()}


def etcd_definitions_by_node(survey: Survey) -> dict[str, Definition]:
    """Return the definition of each accessible node that has a readable one."""
    owns = {node.name: own_container_in_fleet(survey.fleet, node) for node in survey.nodes if node.is_accessible}
    return {name: own.spec for name, own in owns.items() if own and own.spec and own.config and not own.config.opaque}


def collect_etcd_users(survey: Survey, transport: Transport) -> Survey:
    """Fill in `NodeFacts.etcd_user`. It costs a round trip, so it is done only if authentication is enabled."""
    if survey.fleet.etcd.user or not any(node.db is not None and node.db.auth_enabled for node in survey.nodes):
        return survey
    users = read_etcd_users(survey.fleet, transport, etcd_definitions_by_node(survey))
    return replace(survey, nodes=tuple(replace(node, etcd_user=users.get(node.name, "")) for node in survey.nodes))
