"""Decide which keys of a history go back into the running cluster, in which order, and what the operator must look at."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Protocol

from fleetrecover import bounds
from fleetrecover.cluster import objects
from fleetrecover.cluster.deletions import deletion_began
from fleetrecover.cluster.losses import REGISTRY, Effect, Losses, summarize
from fleetrecover.cluster.objects import (
    DEFINITIONS,
    NAMESPACES,
    SERVICES,
    VOLUMES,
    ObjectMetadata,
    ObjectName,
    name_of,
)
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.errors import Refused
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _


@dataclass(frozen=True)
class Wanted:
    """What to bring back. Exactly one field is set."""

    namespace: str = ""
    object: ObjectName | None = None
    prefix: bytes | None = None

    @property
    def options(self) -> tuple[str, str]:
        """The option that asks for it, and its value."""
        if self.prefix is not None:
            return "--prefix", self.prefix.decode("utf-8", "backslashreplace")
        return ("--object", str(self.object)) if self.object else ("--namespace", self.namespace)

    def matches(self, key: bytes) -> bool:
        """Return whether a key is wanted. Heartbeats in a namespace are not."""
        if self.prefix is not None:
            return key.startswith(self.prefix) and key != b"compact_rev_key"
        part = f"/{self.object.name if self.object else self.namespace}".encode()
        name = name_of(key) if part in key else None
        if name is None or self.object is not None:
            return name is not None and self.object is not None and name.is_meant_by(self.object)
        return name.namespace == self.namespace or key == NAMESPACES + self.namespace.encode()


class RunningCluster(Protocol):
    """Reads the running cluster."""

    def existing(self, keys: Iterable[bytes]) -> set[bytes]:
        """Return the keys that exist."""

    def values(self, keys: Iterable[bytes]) -> Mapping[bytes, bytes]:
        """Return the values of the keys that exist."""

    def keys_under(self, prefix: bytes) -> Iterable[bytes]:
        """Return the keys with a prefix."""


@dataclass(frozen=True)
class Obstacle:
    """Why keys cannot come back. `code` is stable, and `reason` ends with the remedy if there is one."""

    code: str
    reason: str


@dataclass(frozen=True)
class UndeletePlan:
    """The `writes` to repeat, in order, and a count of the wanted keys that exist. It holds no value."""

    revision: int
    writes: tuple[KeyWrite, ...]
    existing: int
    left_out: Mapping[Obstacle, tuple[bytes, ...]] = field(default_factory=dict)
    cautions: tuple[str, ...] = ()

    @property
    def objects(self) -> Losses:
        """The objects that come back, by kind and namespace."""
        return summarize("", "", ((write.key, Effect.RESTORED) for write in self.writes))

    @property
    def is_partial(self) -> bool:
        """Whether keys stay missing that their owner will not create again."""
        return any(obstacle not in (_LEASED, _REPLACED, _TERMINATING) for obstacle in self.left_out)


_LEASED = Obstacle("leased", _("they had an etcd lease, so their owner writes them again"))
_REPLACED = Obstacle("controlled", _("their controller exists and creates what it needs"))
_TERMINATING = Obstacle("terminating", _("their deletion had already begun at that moment"))


def last_deletion(history: KeyHistory, wanted: Wanted) -> int | None:
    """Return the revision at which the last deletion of the namespace or object began; None if the history has none.

    Raises Refused if a namespace's value is encrypted, because its contents are deleted long before its key is.
    """
    own = NAMESPACES + wanted.namespace.encode()
    ends = (each for each in history.deletions() if (wanted.matches(each.key) if wanted.object else each.key == own))
    end = next(ends, None)
    before = history.get(end.key, end.revision - 1) if end else None
    if wanted.namespace and before is not None and objects.metadata(history.value(before)) is None:
        raise Refused(
            _("namespace {name} is stored encrypted, so the start of its deletion is unknown", name=wanted.namespace),
            hint=_("`{history}` prints the --at to use", history=Rerun(("history", *wanted.options))),
        )
    return None if end is None else deletion_began(history, end)


def refuse_terminating(cluster: RunningCluster, keys: Iterable[bytes]) -> None:
    """Raise Refused if one of these namespaces or objects is being deleted. Its controller would delete our keys too."""
    for key, value in cluster.values(keys).items():
        if objects.is_terminating(value):
            raise Refused(
                _("{name} is still terminating; nothing was changed", name=name_of(key)),
                hint=_("wait until kubectl no longer shows it, then run the same command again"),
            )


def plan_undelete(
    history: KeyHistory, wanted: Wanted, revision: int, cluster: RunningCluster, missing_key: Callable[[bytes], str]
) -> UndeletePlan:
    """Plan to create the wanted keys of a revision that are absent now. Raises Refused.

    `missing_key` returns the name of a value's encryption key if an API server lacks it.
    """
    under = history.under(REGISTRY.encode() if wanted.prefix is None else wanted.prefix, revision)
    then = list(islice((each for each in under if wanted.matches(each.key)), bounds.DELETED_KEYS + 1))
    if len(then) > bounds.DELETED_KEYS:
        raise Refused(
            _("more than {count:,} keys match; nothing was changed", count=bounds.DELETED_KEYS),
            hint=_("bring them back in parts, with a longer --prefix each"),
        )
    if wanted.object is not None and len(then) > 1:
        names = ", ".join(str(name_of(each.key)) for each in then)
        raise Refused(_("{name} can mean several objects: {names}", name=wanted.object, names=names))
    needs = {each.key: [key for key in _needs(each.key) if history.get(key, revision)] for each in then}
    needed = {key for keys in needs.values() for key in keys}
    refuse_terminating(
        cluster, needed | {each.key for each in then if wanted.object or each.key.startswith(NAMESPACES)}
    )
    existing = cluster.existing(needs.keys() | needed)
    absent = [each for each in then if each.key not in existing]
    meta = {each.key: objects.metadata(history.value(each)) or ObjectMetadata() for each in absent}
    owners = {each.uid: each for each in meta.values() if each.uid and not each.terminating}

    def obstacle(write: KeyWrite) -> Obstacle | None:
        own = meta[write.key]
        if write.lease or own.terminating:
            return _LEASED if write.lease else _TERMINATING
        # Its controller has replaced it, or the garbage collector would delete it again.
        if own.controller and own.controller not in owners and not wanted.object and _is_replaceable(write.key):
            return _REPLACED
        if name := missing_key(history.value(write)):
            # One such value makes every list of its kind fail.
            reason = _("an API server lacks their encryption key {name}; add it, then run this again", name=name)
            return Obstacle("encryption-key", reason)
        gone = (key for key in needs[write.key] if key not in existing and (key not in meta or meta[key].terminating))
        return next((_gone(key) for key in gone), None)

    left_out: dict[Obstacle, list[bytes]] = {}
    writes: list[KeyWrite] = []
    for write in absent:
        found = obstacle(write)
        left_out.setdefault(found, []).append(write.key) if found else writes.append(write)
    # An owner can be younger than what it adopted. A dependent without its owner would be garbage collected.
    writes.sort(key=lambda each: (each.key not in needed, _depth(meta[each.key], owners), each.created, each.key))
    cautions = (*_volumes(history, revision, writes, cluster), *_services(history, writes, cluster))
    listed = {reason: tuple(keys) for reason, keys in left_out.items()}
    return UndeletePlan(revision, tuple(writes), len(then) - len(absent), listed, cautions)


def _needs(key: bytes) -> Iterator[bytes]:
    """Yield the keys of the namespace and the definition that an object would need."""
    if (name := name_of(key)) is not None:
        yield from [NAMESPACES + name.namespace.encode()] if name.namespace else []
        yield from [DEFINITIONS + name.kind.encode()] if "." in name.kind else []


def _is_replaceable(key: bytes) -> bool:
    return key.startswith((b"/registry/pods/", b"/registry/endpointslices/"))


def _gone(key: bytes) -> Obstacle:
    name = key.rpartition(b"/")[2].decode("utf-8", "backslashreplace")
    if key.startswith(NAMESPACES):
        command = Rerun(("undelete", "--namespace", name))
        return Obstacle("namespace", _("their namespace is gone; `{undelete}` brings it back", undelete=command))
    command = Rerun(("undelete", "--object", f"crd/{name}"))
    return Obstacle("definition", _("their definition is gone; `{undelete}` brings it back", undelete=command))


def _depth(own: ObjectMetadata, owners: Mapping[str, ObjectMetadata]) -> int:
    """Return the length of the longest chain of owners that come back too. A cycle ends at a fixed length."""
    level, depth = {own}, 0
    while depth < 16 and (level := {owners[uid] for each in level for uid in each.owners if uid in owners}):
        depth += 1
    return depth


def _volumes(history: KeyHistory, revision: int, writes: Sequence[KeyWrite], cluster: RunningCluster) -> Iterator[str]:
    claims = (each for each in writes if each.key.startswith(b"/registry/persistentvolumeclaims/"))
    volumes = {VOLUMES + name.encode(): each.key for each in claims if (name := objects.volume_of(history.value(each)))}
    there = cluster.existing(volumes) | {each.key for each in writes}
    for key in sorted(volumes.keys() | {each.key for each in writes if each.key.startswith(VOLUMES)}):
        then, volume, claim = history.get(key, revision), name_of(key), name_of(volumes.get(key, key))
        if then is not None and objects.loses_its_data(history.value(then)):
            yield _(
                "{volume} has the reclaim policy Delete. {claim} comes back, but probably without its data",
                volume=volume,
                claim=claim,
            )
        elif key not in there:
            yield _("{volume} is gone, so {claim} will be Lost", volume=volume, claim=claim)


def _services(history: KeyHistory, writes: Sequence[KeyWrite], cluster: RunningCluster) -> Iterator[str]:
    ours = {each.key: history.value(each) for each in writes if each.key.startswith(SERVICES)}
    others = cluster.values(cluster.keys_under(SERVICES)) if ours else {}
    ports = {port: key for key, value in others.items() for port in objects.node_ports(value)}
    addresses = {address: key for key, value in others.items() for address in objects.cluster_ips(value)}
    for key, value in ours.items():
        name = name_of(key)
        for port in sorted(objects.node_ports(value) & ports.keys()):
            other = name_of(ports[port])
            yield _(
                "{name} had node port {port}, which {other} has now; change either", name=name, port=port, other=other
            )
        for address in sorted(objects.cluster_ips(value) & addresses.keys()):
            yield _(
                "{name} had the address {address}, which {other} has now; delete and create either again",
                name=name,
                address=address,
                other=name_of(addresses[address]),
            )
        if objects.is_load_balancer(value):
            yield _("{name} gets a new load balancer, whose external address may differ", name=name)


def key_name(key: bytes) -> str:
    """Return a key as kubectl would name its object, or else as it is."""
    return str(name_of(key) or key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace"))
