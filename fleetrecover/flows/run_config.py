"""Produce the command that recreates a node's etcd. Read-only; stopped and renamed containers are included.

If the node has no etcd left, the command is derived from another node's.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from fleetrecover.cluster.instances import ambiguous_instances, model_for, own_of
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import InputError, RemoteError
from fleetrecover.facts import KEPT_INFIX, NodeFacts
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.planner import definition_like
from fleetrecover.runtime import Defined, hand_of, runtime_of, wanted_name
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader


@dataclass(frozen=True)
class RunConfig:
    """A host's container: the command that recreates it, ready to paste, and its definition as JSON.

    `like` names the host that it was derived from, if this host has none.
    """

    host: Host
    name: str
    state: str
    command: str
    document: Mapping[str, Any]
    like: str = ""


def read_config(fleet: Fleet, transport: Transport, host: str, container: str | None = None) -> RunConfig:
    """Return the named container's definition, else that of the node's etcd or its backup, else one derived from a
    peer's.

    Raises InputError for an unknown host or container, Unsupported or Refused if it cannot be reproduced, and
    RemoteError if the node is unreachable.
    """
    try:
        target = fleet.host(host)
    except KeyError:
        known = ", ".join(each.name for each in fleet.hosts)
        raise InputError(
            _("there is no host {host} in the inventory", host=host), hint=_("hosts: {hosts}", hosts=known)
        ) from None
    reader, rt = NodeReader(target, transport), runtime_of(fleet, target)
    try:
        found = _defined(fleet, reader, container)
    except _Bare as bare:
        return _like_another(fleet, transport, target, bare)
    return RunConfig(target, found.name, found.status, rt.pasted(found.definition), rt.document(found.definition))


class _Bare(InputError):
    """The host has no etcd, and no candidate under another name."""


def _like_another(fleet: Fleet, transport: Transport, host: Host, bare: _Bare) -> RunConfig:
    """Derive a definition from another host's, with this host's name and addresses.

    Where possible the command creates the instance without starting it. Started on old data, it could form a quorum
    with a wiped member, and the cluster would continue from data that nobody chose.
    """
    survey = take_survey(fleet, transport)
    node = survey.node(host.name)
    model = model_for(survey, node)
    if model is None:
        raise bare
    definition = definition_like(survey, node, model)
    rt = runtime_of(fleet, host)
    command = rt.created(definition) or rt.pasted(definition)
    return RunConfig(host, wanted_name(fleet, host), "missing", command, rt.document(definition), model.name)


def _defined(fleet: Fleet, reader: NodeReader, container: str | None) -> Defined:
    rt, wanted = runtime_of(fleet, reader.host), wanted_name(fleet, reader.host)
    found = rt.defined(container or wanted, reader.read)
    if found is not None:
        return found
    name, candidates = None, _others(fleet, reader)
    if container is None:
        there = rt.instances(reader.read(rt.listing(wanted)), reader.read)
        name = max((each.name for each in there if each.name.startswith(wanted + KEPT_INFIX)), default=None)
        if name is None and there:
            # Only the other hosts show whether an etcd with another name is this cluster's.
            node = take_survey(fleet, reader.transport, logs=False).node(reader.host.name)
            own, is_certain = own_of(fleet, node), not ambiguous_instances(fleet, node)
            if is_certain and own is not None:
                name = own.name
            elif is_certain and node.accessible:
                candidates = ()
    found = rt.defined(name, reader.read) if name is not None else None
    if found is None:
        hint = (
            _("candidates: {names}", names=", ".join(sorted(candidates)))
            if candidates
            else _listing_advice(fleet, reader)
        )
        kind = _Bare if container is None and candidates == () else InputError
        raise kind(
            _("there is no container {container} on {host}", container=container or wanted, host=reader.host.name),
            hint=hint,
        )
    return found


def _listing_advice(fleet: Fleet, reader: NodeReader) -> str:
    """Return the advice that lists the host's instances. A static pod's command depends on its container engine."""
    probe = runtime_of(fleet, reader.host).version()
    version, __ = reader.attempt(probe, reader.batch([probe])[0])
    hand = hand_of(fleet, NodeFacts(reader.host, reachable=True, cli_version=version))
    return _("see `{command}`", command=OnHost(fleet, reader.host, hand.list()))


def _others(fleet: Fleet, reader: NodeReader) -> tuple[str, ...] | None:
    """Return the names of the instances that may be an etcd; None if they cannot be listed."""
    rt = runtime_of(fleet, reader.host)
    try:
        return tuple(rt.names(reader.read(rt.listing(wanted_name(fleet, reader.host)))))
    except RemoteError:
        return None
