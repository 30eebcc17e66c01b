"""Produce the command that recreates a node's etcd. Read-only; stopped and renamed containers are included.

If the node has no etcd left, the command is derived from another node's.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from fleetrecover.cluster.instances import choose_template_node, find_ambiguous_instances, own_container_in_fleet
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import InputError, RemoteError
from fleetrecover.facts import KEPT_INFIX, NodeFacts
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.recovery.planner import derive_definition_from_node
from fleetrecover.runtime import Defined, configured_instance_name, manual_commands_of, runtime_of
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


def read_run_config(fleet: Fleet, transport: Transport, host: str, container: str | None = None) -> RunConfig:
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
        found = _read_instance_definition(fleet, reader, container)
    except _Bare as bare:
        return _derive_from_other_host(fleet, transport, target, bare)
    return RunConfig(target, found.name, found.status, rt.pasted(found.definition), rt.document(found.definition))


class _Bare(InputError):
    """The host has no etcd, and no candidate under another name."""


def _derive_from_other_host(fleet: Fleet, transport: Transport, host: Host, no_etcd_error: _Bare) -> RunConfig:
    """Derive a definition from another host's, with this host's name and addresses.

    Where possible the command creates the instance without starting it. Started on old data, it could form a quorum
    with a wiped member, and the cluster would continue from data that nobody chose.
    """
    survey = take_survey(fleet, transport)
    node = survey.node(host.name)
    model = choose_template_node(survey, node)
    if model is None:
        raise no_etcd_error
    definition = derive_definition_from_node(survey, node, model)
    rt = runtime_of(fleet, host)
    command = rt.created(definition) or rt.pasted(definition)
    return RunConfig(
        host, configured_instance_name(fleet, host), "missing", command, rt.document(definition), model.name
    )


def _read_instance_definition(fleet: Fleet, reader: NodeReader, container: str | None) -> Defined:
    rt, wanted = runtime_of(fleet, reader.host), configured_instance_name(fleet, reader.host)
    found = rt.defined(container or wanted, reader.read)
    if found is not None:
        return found
    name, candidates = None, _list_candidate_instances(fleet, reader)
    if container is None:
        there = rt.instances(reader.read(rt.listing(wanted)), reader.read)
        name = max((each.name for each in there if each.name.startswith(wanted + KEPT_INFIX)), default=None)
        if name is None and there:
            # Only the other hosts show whether an etcd with another name is this cluster's.
            node = take_survey(fleet, reader.transport, logs=False).node(reader.host.name)
            own, is_certain = own_container_in_fleet(fleet, node), not find_ambiguous_instances(fleet, node)
            if is_certain and own is not None:
                name = own.name
            elif is_certain and node.is_accessible:
                candidates = ()
    found = rt.defined(name, reader.read) if name is not None else None
    if found is None:
        hint = (
            _("candidates: {names}", names=", ".join(sorted(candidates)))
            if candidates
            else _list_instances_advice(fleet, reader)
        )
        kind = _Bare if container is None and candidates == () else InputError
        raise kind(
            _("there is no container {container} on {host}", container=container or wanted, host=reader.host.name),
            hint=hint,
        )
    return found


def _list_instances_advice(fleet: Fleet, reader: NodeReader) -> str:
    """Return the advice that lists the host's instances. A static pod's command depends on its container engine."""
    probe = runtime_of(fleet, reader.host).version()
    version, __ = reader.try_parse(probe, reader.run_batch([probe])[0])
    manual_commands = manual_commands_of(fleet, NodeFacts(reader.host, reachable=True, cli_version=version))
    return _("see `{command}`", command=OnHost(fleet, reader.host, manual_commands.list()))


def _list_candidate_instances(fleet: Fleet, reader: NodeReader) -> tuple[str, ...] | None:
    """Return the names of the instances that may be an etcd; None if they cannot be listed."""
    rt = runtime_of(fleet, reader.host)
    try:
        listed = reader.read(rt.listing(configured_instance_name(fleet, reader.host)))
    except RemoteError:
        return None
    helpers = dict(rt.helpers(listed))
    return tuple(name for name in rt.names(listed) if name not in helpers)
