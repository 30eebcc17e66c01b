"""Read the copy of its state that RKE keeps in the cluster, in `kube-system/full-cluster-state`, and judge stored certificates.

A Rancher custom cluster has no `cluster.rkestate`. The object is a ConfigMap, and from RKE 1.4.19 and 1.5.10 a Secret. Any
stored state can be older than the certificates in use, so each one is checked before it counts.
"""

import posixpath
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import IO

from fleetrecover import bounds
from fleetrecover.cluster.certificates import is_certificate_for_host, is_certificate_usable
from fleetrecover.cluster.obstacles import has_misnamed_peer_certificate
from fleetrecover.cluster.replica import Replica
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.etcd import bbolt, protobuf, snapshot
from fleetrecover.etcd.stored_keys import parse_write_row
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.inventory.rke_state import extract_etcd_certificates, extract_etcd_settings
from fleetrecover.language import _, join_text
from fleetrecover.model import Host, Transport
from fleetrecover.runtime import RkeEtcd
from fleetrecover.shell import snapshots as commands
from fleetrecover.survey.download import download_file
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.prerequisites import Bundle, probe_instance_prerequisites
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.parsing import load_json
from fleetrecover.util.signals import scratch_directory

_NAME = "full-cluster-state"
OBJECT = f"kube-system/{_NAME}"
_KEYS = (f"/registry/secrets/{OBJECT}", f"/registry/configmaps/{OBJECT}")
"""The Secret comes first, because RKE stops updating the ConfigMap once it writes that."""


@dataclass(frozen=True, repr=False)
class _Stored:
    """The values of `_KEYS` that a host's database had at a revision."""

    revision: int | None
    values: Mapping[str, bytes]


@dataclass(frozen=True, repr=False)
class RkeSource:
    """One place where RKE has left etcd's settings or certificates. A plan has its `name`, and a sentence `called`."""

    name: str
    called: str
    settings: RkeEtcd | None = None
    certificates: Bundle = field(default_factory=dict)
    problem: str = ""
    is_damaged: bool = False  # it is there, but cannot be read
    state_file: bytes = b""  # the whole state, if it is one


_read: dict[Host, _Stored] = {}
"""What was last read on each host. It saves a download in each survey."""
_checked: dict[tuple[Host, str], Bundle] = {}
"""The certificates that fit a host, by their source's name. A run installs the very files that were checked."""


# --- the sources ---


def read_rke_states_from_etcd(survey: Survey, transport: Transport) -> Iterator[RkeSource]:
    """Yield the states in the database of the member with the latest data."""
    members = [node for node in survey.nodes if node.is_accessible and Replica.from_node(node).has_revisions]
    if not members:
        return
    node = max(members, key=lambda node: (node.is_healthy, Replica.from_node(node).revision))
    description = _("{object} in etcd", object=OBJECT)
    try:
        values = _read_stored_states(survey, transport, node)
    except (FleetRecoverError, OSError) as error:
        yield unusable_rke_source(description, error)
        return
    if not values:
        yield RkeSource(
            "", description, problem=_("The database on {node} has no {object}", node=node.name, object=OBJECT)
        )
    for key in (key for key in _KEYS if key in values):
        yield rke_source_from_etcd_value(f"{node.name}:{key}", description, values[key])


def rke_source_from_etcd_value(name: str, description: str, value: bytes) -> RkeSource:
    """Return the source that a stored ConfigMap or Secret is."""
    try:
        return rke_source_from_state_file(name, description, _extract_state_json(value))
    except FormatError as error:
        return unusable_rke_source(description, error)


def rke_source_from_state_file(name: str, description: str, text: bytes) -> RkeSource:
    try:
        document = load_json(text, description)
        settings, certificates = (
            extract_etcd_settings(document, description),
            extract_etcd_certificates(document, description),
        )
        return RkeSource(name, description, settings, certificates, state_file=text)
    except FormatError as error:
        return unusable_rke_source(description, error)


def unusable_rke_source(description: str, error: Exception) -> RkeSource:
    """Return a source that has only the reason why it could not be read."""
    reason = error.message if isinstance(error, FleetRecoverError) else str(error)
    problem = _("{source} cannot be used: {reason}", source=description, reason=reason)
    return RkeSource("", description, problem=problem, is_damaged=True)


# --- judging their certificates ---


def try_stored_certificates(
    survey: Survey, transport: Transport, instances: Mapping[str, Container], sources: Iterable[RkeSource]
) -> Survey:
    """Judge the hosts of these instances that lack RKE's certificates as if the first ones that fit were installed.

    A source is read only while a host still lacks them.
    """
    lacking = {name: each for name, each in instances.items() if _lacks_only_rke_files(survey.node(name))}
    problems: dict[str, list[str]] = {name: [] for name in lacking}
    judged: dict[str, NodeFacts] = {}
    for source in sources if lacking else ():
        tried = (
            survey if source.problem else probe_instance_prerequisites(survey, transport, lacking, source.certificates)
        )
        for name in list(lacking):
            node = tried.node(name)
            if problem := source.problem or _describe_certificate_problem(survey, node, source.called):
                problems[name].append(problem)
                judged[name] = replace(
                    survey.node(name), stored_state_problem=join_text(". ", dict.fromkeys(problems[name]))
                )
            else:
                judged[name] = replace(node, stored_state=source.name, stored_state_problem="")
                _checked[node.host, source.name] = source.certificates
                del lacking[name]
        if not lacking:
            break
    return replace(survey, nodes=tuple(judged.get(node.name, node) for node in survey.nodes)) if judged else survey


def cached_rke_certificates(host: Host, source: str) -> Bundle | None:
    """Return the certificates for which a host has this `stored_state`; None if it is some other source."""
    return _checked.get((host, source))


def _lacks_only_rke_files(node: NodeFacts) -> bool:
    """Return whether the node lacks certificates, and RKE's state would have them all."""
    faults = [fault for each in node.certificates for fault in each.faults]
    names = (posixpath.basename(fault.path) for fault in faults)
    are_rkes = all(name == "kube-ca.pem" or name.startswith("kube-etcd-") for name in names)
    # A host's files come from one source.
    return bool(faults) and are_rkes and all(fault.absent for fault in faults) and not node.supplied_files


def _describe_certificate_problem(survey: Survey, node: NodeFacts, source: str) -> str:
    """Return why the files that were supplied to a node may not be installed; empty if they may."""
    if not node.certificates or any(each.faults for each in node.certificates):
        return _("{source} has no certificate for {node}, and may be stale", source=source, node=node.name)
    others = (each for other in survey.nodes if not other.supplied_files for each in other.certificates)
    in_use = {authority for each in others for authority in each.authorities}
    for found in node.certificates:
        if found.expired or found.ca_ended:
            reason = _("is not valid now")
        elif not is_certificate_usable(found) or (in_use and in_use.isdisjoint(found.authorities)):
            reason = _("does not fit the CA or the key in use")
        elif not is_certificate_for_host(found, node) or has_misnamed_peer_certificate(node):
            reason = _("does not name the host")
        else:
            continue
        return _(
            "{source} is stale: its certificate for {node} {reason}",
            source=source,
            node=node.name,
            reason=reason,
        )
    return ""


# --- reading a database ---


def _read_stored_states(survey: Survey, transport: Transport, node: NodeFacts) -> Mapping[str, bytes]:
    """Return those of `_KEYS` that a member has. Raises FleetRecoverError, OSError."""
    revision, known = Replica.from_node(node).revision, _read.get(node.host)
    if known is None or known.revision != revision:
        values = (
            _query_stored_states(RunningMember(survey, transport, node))
            if node.status
            else _download_stored_states(transport, node)
        )
        known = _read[node.host] = _Stored(revision, values)
    return known.values


def _query_stored_states(member: RunningMember) -> dict[str, bytes]:
    """Read the keys from a running member, which needs no quorum for it."""
    found = {}
    for key in _KEYS:
        page = member.reader.read(member.ctl.read_values_from(key.encode(), 0, 1))
        if page.keys and b64decode(page.keys[0]) == key.encode():
            found[key] = b64decode(page.values[0])
    return found


def _download_stored_states(transport: Transport, node: NodeFacts) -> dict[str, bytes]:
    """Read the keys from a temporary copy of a stopped member's database."""
    path = posixpath.join(node.log_path or "", "snap", "db")
    source, size = f"{node.name}:{path}", NodeReader(node.host, transport).read(commands.read_file_size(path))
    if size > bounds.COMPARED_DATABASE:
        limit = bounds.COMPARED_DATABASE >> 30
        raise FormatError(_("it is larger than {compared_database} GiB", compared_database=limit), source=source)
    with scratch_directory() as directory, (directory / "db").open("w+b") as copy:
        download_file(NodeReader(node.host, transport), path, size, copy)
        copy.flush()
        return find_rke_states_in_database(copy, source)


def find_rke_states_in_database(database: IO[bytes], source: str) -> dict[str, bytes]:
    """Return the stored states of a database, the Secret first. It is ordered by revision and has no index of its keys."""
    latest: dict[bytes, bytes | None] = dict.fromkeys(key.encode() for key in _KEYS)
    for bucket, rows in bbolt.walk_buckets(snapshot.file_range_reader(database), source):
        for position, row in rows if bucket == b"key" else ():
            if OBJECT.encode() in row and (write := parse_write_row(position, row, source)).key in latest:
                latest[write.key] = write.value
    return {key.decode(): value for key, value in latest.items() if value is not None}


def _extract_state_json(value: bytes) -> bytes:
    """Return the JSON in a stored ConfigMap or Secret. Raises FormatError.

    The value is `k8s\\0` and runtime.Unknown {2 the object}. Field 2 of both kinds is `data`, with entries {1 key, 2 value}.
    """
    if value.startswith(b"k8s:enc:"):
        raise FormatError(_("the API server has encrypted it"))
    if value.startswith(b"k8s\0"):
        for stored in _protobuf_field_values(value[4:], 2):
            for entry in _protobuf_field_values(stored, 2):
                if _protobuf_field_values(entry, 1) == [_NAME.encode()]:
                    return b"".join(_protobuf_field_values(entry, 2))
    raise FormatError(_("it holds no state of RKE"))


def _protobuf_field_values(message: bytes, number: int) -> list[bytes]:
    return [each.data for each in protobuf.iter_fields(message) if each.number == number]
