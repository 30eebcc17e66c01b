"""Read certificates from the copy of its state that RKE keeps in the cluster, in `kube-system/full-cluster-state`.

A Rancher custom cluster has no `cluster.rkestate`, so this is the last source. The object is a ConfigMap, and from RKE
1.4.19 and 1.5.10 a Secret. It can be older than the certificates in use, so each one is checked before it counts.
"""

from __future__ import annotations

import posixpath
from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, replace

from fleetrecover import bounds
from fleetrecover.cluster.obstacles import misnamed_certificate
from fleetrecover.cluster.replica import Replica
from fleetrecover.commands import snapshots as commands
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.etcd import bbolt, protobuf, snapshot
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.inventory.rke_state import etcd_certificates
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.prerequisites import Bundle, _is_usable, _names_host, with_instances
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.parsing import load_json
from fleetrecover.util.signals import scratch

_NAME = "full-cluster-state"
_OBJECT = f"kube-system/{_NAME}"
_KEYS = (f"/registry/secrets/{_OBJECT}", f"/registry/configmaps/{_OBJECT}")
"""The Secret comes first, because RKE stops updating the ConfigMap once it writes that."""


@dataclass(frozen=True, repr=False)
class _Stored:
    """The values of `_KEYS` that a host's database had at a revision."""

    revision: int | None
    values: Mapping[str, bytes]


_read: dict[Host, _Stored] = {}
"""What was last read on each host. It saves a download in each survey, and a run installs the files that were checked."""


def with_stored_certificates(survey: Survey, transport: Transport, instances: Mapping[str, Container]) -> Survey:
    """Judge the hosts of these instances that lack RKE's certificates as if the stored ones were installed, if they fit."""
    lacking = {name: each for name, each in instances.items() if _lacks_only_rke_files(survey.node(name))}
    sources = [node for node in survey.nodes if node.accessible and Replica.of(node).has_revisions]
    if not lacking or not sources:
        return survey
    source = max(sources, key=lambda node: (node.healthy, Replica.of(node).revision))
    problems = dict.fromkeys(lacking, _("The database on {node} has no {object}", node=source.name, object=_OBJECT))
    try:
        values = _values(survey, transport, source)
    except (FleetRecoverError, OSError) as error:
        values, problems = {}, dict.fromkeys(lacking, _unreadable(error))
    supplied: dict[str, NodeFacts] = {}
    for key in reversed([key for key in _KEYS if key in values]):  # the last one wins
        try:
            tried = with_instances(survey, transport, lacking, _certificates(values[key]))
        except FormatError as error:
            problems = dict.fromkeys(lacking, _unreadable(error))
            continue
        for name in lacking:
            problems[name] = _why_unfit(survey, tried.node(name))
            if not problems[name]:
                supplied[name] = replace(tried.node(name), stored_state=f"{source.name}:{key}", stored_state_problem="")
    unfit = {name: replace(survey.node(name), stored_state_problem=problem) for name, problem in problems.items()}
    return replace(survey, nodes=tuple((unfit | supplied).get(node.name, node) for node in survey.nodes))


def certificates_read_from(survey: Survey, stored_state: str) -> Bundle | None:
    """Return the certificates for which a node has this `stored_state`; None if it is some other source."""
    name, __, key = stored_state.rpartition(":")
    return _certificates(_read[survey.node(name).host].values[key]) if key in _KEYS else None


def _lacks_only_rke_files(node: NodeFacts) -> bool:
    faults = [fault for each in node.certificates for fault in each.faults]
    names = (posixpath.basename(fault.path) for fault in faults)
    are_rkes = all(name == "kube-ca.pem" or name.startswith("kube-etcd-") for name in names)
    # A host's files come from one source.
    return bool(faults) and are_rkes and all(fault.absent for fault in faults) and not node.supplied_files


def _unreadable(error: Exception) -> str:
    reason = error.message if isinstance(error, FleetRecoverError) else str(error)
    return _("{object} in etcd cannot be used: {reason}", object=_OBJECT, reason=reason)


def _why_unfit(survey: Survey, node: NodeFacts) -> str:
    """Return why the files that were supplied to a node may not be installed; empty if they may."""
    if not node.certificates or any(each.faults for each in node.certificates):
        return _("{object} in etcd has no certificate for {node}, and may be stale", object=_OBJECT, node=node.name)
    others = (each for other in survey.nodes if not other.supplied_files for each in other.certificates)
    in_use = {authority for each in others for authority in each.authorities}
    for found in node.certificates:
        if found.expired or found.ca_ended:
            reason = _("is not valid now")
        elif not _is_usable(found) or (in_use and in_use.isdisjoint(found.authorities)):
            reason = _("does not fit the CA or the key in use")
        elif not _names_host(found, node) or misnamed_certificate(node):
            reason = _("does not name the host")
        else:
            continue
        return _(
            "{object} in etcd is stale: its certificate for {node} {reason}",
            object=_OBJECT,
            node=node.name,
            reason=reason,
        )
    return ""


def _values(survey: Survey, transport: Transport, node: NodeFacts) -> Mapping[str, bytes]:
    """Return those of `_KEYS` that a member has. Raises FleetRecoverError, OSError."""
    revision, known = Replica.of(node).revision, _read.get(node.host)
    if known is None or known.revision != revision:
        values = _queried(RunningMember(survey, transport, node)) if node.status else _downloaded(transport, node)
        known = _read[node.host] = _Stored(revision, values)
    return known.values


def _queried(member: RunningMember) -> dict[str, bytes]:
    """Read the keys from a running member, which needs no quorum for it."""
    found = {}
    for key in _KEYS:
        page = member.reader.read(member.ctl.values_from(key.encode(), 0, 1))
        if page.keys and b64decode(page.keys[0]) == key.encode():
            found[key] = b64decode(page.values[0])
    return found


def _downloaded(transport: Transport, node: NodeFacts) -> dict[str, bytes]:
    """Read the keys from a temporary copy of a database, which is ordered by revision and has no index of its keys."""
    path = posixpath.join(node.log_path or "", "snap", "db")
    source, size = f"{node.name}:{path}", NodeReader(node.host, transport).read(commands.file_size(path))
    if size > bounds.COMPARED_DATABASE:
        limit = bounds.COMPARED_DATABASE >> 30
        raise FormatError(_("it is larger than {compared_database} GiB", compared_database=limit), source=source)
    wanted = {key.encode(): key for key in _KEYS}
    latest: dict[str, bytes | None] = {}
    with scratch() as directory, (directory / "db").open("w+b") as copy:
        result = transport.download(node.host, commands.fetch(path, size), copy)
        if not result.ok:
            raise FormatError(_("exit code {exit_code}", exit_code=result.exit_code), source=source)
        copy.flush()
        for bucket, rows in bbolt.walk_buckets(snapshot.reader(copy), source):
            for position, row in rows if bucket == b"key" else ():
                if _OBJECT.encode() in row and (write := bbolt._write(position, row, source)).key in wanted:
                    latest[wanted[write.key]] = write.value
    return {key: value for key, value in latest.items() if value is not None}


def _certificates(value: bytes) -> Bundle:
    """Return the certificates in a stored ConfigMap or Secret. Raises FormatError.

    The value is `k8s\\0` and runtime.Unknown {2 the object}. Field 2 of both kinds is `data`, with entries {1 key, 2 value}.
    """
    if value.startswith(b"k8s:enc:"):
        raise FormatError(_("the API server has encrypted it"))
    if value.startswith(b"k8s\0"):
        for stored in _parts(value[4:], 2):
            for entry in _parts(stored, 2):
                if _parts(entry, 1) == [_NAME.encode()]:
                    return etcd_certificates(load_json(b"".join(_parts(entry, 2)), _NAME), _NAME)
    raise FormatError(_("it holds no state of RKE"))


def _parts(message: bytes, number: int) -> list[bytes]:
    return [field.data for field in protobuf.fields(message) if field.number == number]
