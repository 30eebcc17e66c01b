"""Find the etcd user that each node's etcdctl acts as when we give it no password."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from fleetrecover.cluster.instances import own_of
from fleetrecover.commands import evidence
from fleetrecover.etcd.config import is_true
from fleetrecover.facts import Definition, Survey
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.runtime import named_by_unit, runtime_of
from fleetrecover.survey.reader import NodeReader


def etcd_users(fleet: Fleet, transport: Transport, definitions: Mapping[str, Definition]) -> dict[str, str]:
    """Return by host the user in its container's ETCDCTL_USER, or else its client certificate's CN, or else "".

    etcd takes the CN for a user only with `--client-cert-auth`.
    """
    from fleetrecover.cluster.certificates import read_certificate  # noqa: PLC0415 - slow, and rarely needed here

    def user(host: Host) -> str:
        rt, definition = runtime_of(fleet, host), definitions[host.name]
        if not named_by_unit(fleet, host) and (login := definition.environment.get("ETCDCTL_USER")):
            return login.partition(":")[0]
        tls = rt.ctl_of(definition, "").tls
        path = rt.on_host(definition, tls[1]) if tls and tls[1] else None
        if path is None or not is_true(rt.config(definition).given.get("client-cert-auth")):
            return ""
        found = NodeReader(host, transport).read(evidence.certificates([evidence.CertificateFiles(path, "", "")]))
        return next((read_certificate(each, datetime.now(UTC)).subject for each in found), "")

    users = look_at([fleet.host(name) for name in definitions], user)
    return {name: found if isinstance(found, str) else "" for name, found in users.items()}


def own_definitions(survey: Survey) -> dict[str, Definition]:
    """Return the definition of each accessible node that has a readable one."""
    owns = {node.name: own_of(survey.fleet, node) for node in survey.nodes if node.accessible}
    return {name: own.spec for name, own in owns.items() if own and own.spec and own.config and not own.config.opaque}


def with_etcd_users(survey: Survey, transport: Transport) -> Survey:
    """Fill in `NodeFacts.etcd_user`. It costs a round trip, so it is done only if authentication is enabled."""
    if survey.fleet.etcd.user or not any(node.db is not None and node.db.auth_enabled for node in survey.nodes):
        return survey
    users = etcd_users(survey.fleet, transport, own_definitions(survey))
    return replace(survey, nodes=tuple(replace(node, etcd_user=users.get(node.name, "")) for node in survey.nodes))
