"""Decide whether an etcd belongs to the cluster in the inventory.

A host may run other etcds, and another machine may have taken a member's address. Only an etcd that belongs is ever
changed. A run's label, a backup's name, a process called `etcd`, an open port and a TLS error show nothing by themselves.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from urllib.parse import urlsplit

from fleetrecover.facts import Container, run_id_of_backup_name
from fleetrecover.runtime.rancher_container import is_rancher
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.trial import CHECK_TRIAL

LOOPBACK = ("127.0.0.1", "::1", "localhost")
ANY_ADDRESS = ("0.0.0.0", "::")


class Belongs(Enum):
    """Whether an etcd is the cluster's."""

    YES = auto()
    NO = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, kw_only=True)
class ClusterIdentity:
    """What is known to be the cluster's, as seen from one host."""

    local: tuple[Container, ...] = ()  # the instances that the inventory names on this host
    remote: tuple[Container, ...] = ()  # the instances that it names on the other hosts
    is_pinned: bool = False  # the host's own table in the inventory names its instance
    unconfirmed: tuple[Container, ...] = ()  # the only etcd cluster on the hosts, if nothing shows that it is meant
    runs: frozenset[str] = frozenset()  # the runs that are recorded beside the data on this host
    cluster_ids: frozenset[int] = frozenset()
    member_ids: frozenset[int] = frozenset()


@dataclass(frozen=True)
class RunningProcess:
    """A process called `etcd` on a host. `peer_urls` are empty unless its arguments or environment have them."""

    peer_urls: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Listener:
    """What answers at a member's address, as seen from another host. None stands for a question without an answer."""

    cluster_id: int | None = None
    is_signed_by_our_ca: bool | None = None
    is_etcd: bool | None = None  # False only if its peer port is closed, and its client port did not speak as etcd


@dataclass(frozen=True, kw_only=True)
class SnapshotHost:
    """A host that only a snapshot's member list names."""

    may_be_serving: bool
    is_empty: bool
    member_id: int | None


def belongs_to_cluster(etcd: Container | RunningProcess | Listener | SnapshotHost, cluster: ClusterIdentity) -> Belongs:
    """Return whether an etcd is the cluster's. A container stands for a unit or a static pod too."""
    if isinstance(etcd, Container):
        return _instance_belongs(etcd, cluster)
    if isinstance(etcd, RunningProcess):
        return _process_belongs(etcd, cluster)
    if isinstance(etcd, Listener):
        return _listener_belongs(etcd, cluster)
    return _snapshot_host_belongs(etcd, cluster)


def _instance_belongs(instance: Container, cluster: ClusterIdentity) -> Belongs:
    """The cluster ID does not count here: a member that was wiped or restored by hand has another one."""
    # `check --trial` takes no lock, so its instance comes and goes at any time. No survey or run may judge it.
    if (instance.created_by_run or "").startswith(CHECK_TRIAL):
        return Belongs.NO
    if instance in cluster.local or any(_uses_data_or_url_of(instance, member) for member in cluster.local):
        return Belongs.YES
    if (instance.created_by_run or run_id_of_backup_name(instance.name)) in cluster.runs:
        return Belongs.YES
    if cluster.local:
        return Belongs.NO
    if any(_is_peer_of(instance, member) for member in cluster.remote):
        return Belongs.YES
    return Belongs.UNKNOWN if instance in cluster.unconfirmed or _may_be_member(instance, cluster) else Belongs.NO


def _process_belongs(process: RunningProcess, cluster: ClusterIdentity) -> Belongs:
    ours = {url for member in cluster.local for url in member.peer_urls}
    if not process.peer_urls or not ours:
        return Belongs.UNKNOWN
    return Belongs.YES if ours.intersection(process.peer_urls) else Belongs.NO


def _listener_belongs(listener: Listener, cluster: ClusterIdentity) -> Belongs:
    """The ID comes first, because etcd accepts certificates that other programs reject."""
    if listener.cluster_id is not None and cluster.cluster_ids:
        return Belongs.YES if listener.cluster_id in cluster.cluster_ids else Belongs.NO
    if listener.is_signed_by_our_ca is False or listener.is_etcd is False:
        return Belongs.NO
    return Belongs.UNKNOWN


def _snapshot_host_belongs(host: SnapshotHost, cluster: ClusterIdentity) -> Belongs:
    """A snapshot may have been copied from a cluster that is alive, for example to test it."""
    if host.may_be_serving:
        return Belongs.NO
    return Belongs.YES if host.is_empty or host.member_id in cluster.member_ids else Belongs.UNKNOWN


# --- comparing instances ---


def has_known_settings(instance: Container) -> bool:
    """Return whether etcd's settings were read, and no start script can have changed them."""
    return instance.config is not None and not instance.config.scripted


def routable_peer_urls(instance: Container) -> set[str]:
    """Return an instance's peer URLs and those of its initial cluster, without loopback addresses."""
    return _without_loopback_urls(instance.peer_urls) | _initial_cluster_urls(instance)


def lists_as_peer(instance: Container, other: Container) -> bool:
    """Return whether an instance's initial cluster has the other's peer URL besides its own, even on a loopback address."""
    listed = instance.config.initial_cluster.values() if instance.config is not None else ()
    return any(url in other.peer_urls and url not in instance.peer_urls for urls in listed for url in urls)


def is_non_static_pod(instance: Container) -> bool:
    """Return whether a kubelet runs it for a pod that is not static. The UID of a static pod is a hash, without dashes."""
    namespace = instance.labels.get("io.kubernetes.pod.namespace", "kube-system")
    return namespace != "kube-system" or "-" in instance.labels.get("io.kubernetes.pod.uid", "")


def _uses_data_or_url_of(instance: Container, member: Container) -> bool:
    """Return whether it uses the data directory or the peer URL of a member on the same host."""
    if _have_shared_data_dir(instance, member) or _without_loopback_urls(instance.peer_urls) & _without_loopback_urls(
        member.peer_urls
    ):
        return True
    for url in map(urlsplit, _without_loopback_urls(member.peer_urls)):
        if any((address, url.port) in _peer_sockets(instance) for address in (url.hostname, *ANY_ADDRESS)):
            return True
    return False


def _is_peer_of(instance: Container, member: Container) -> bool:
    """Return whether it has the data path of a member on another host, or one of the two lists the other's peer URL."""
    return _have_shared_data_dir(instance, member) or bool(routable_peer_urls(instance) & routable_peer_urls(member))


def _may_be_member(instance: Container, cluster: ClusterIdentity) -> bool:
    """Return whether an instance that nothing ties to the cluster could still be its host's missing member."""
    if is_non_static_pod(instance) or is_rancher(instance.spec) or instance.is_isolated:
        return False
    # Without a member to show where the data is, the default directory would be taken for the cluster's.
    if not cluster.remote and instance.data_path == DEFAULT_DATA:
        return True
    if cluster.is_pinned:
        return False
    if not cluster.remote:
        return bool(routable_peer_urls(instance)) or not has_known_settings(instance)
    if _initial_cluster_urls(instance) - set(instance.peer_urls):
        return False  # it names its peers, and none of them is a member
    if not has_known_settings(instance):
        return instance.network == "host"
    member_ports = {port for member in cluster.remote for __, port in _peer_sockets(member)}
    return any(port in member_ports for __, port in _peer_sockets(instance))


def _have_shared_data_dir(one: Container, other: Container) -> bool:
    """If a script hides an instance's data directory, every path that it can write to counts."""
    if has_known_settings(one) and has_known_settings(other):
        return bool({one.data_path, one.wal_path} & {other.data_path, other.wal_path} - {None})
    return any(a.startswith(b) or b.startswith(a) for a in _writable_host_dirs(one) for b in _writable_host_dirs(other))


def _writable_host_dirs(instance: Container) -> list[str]:
    return [f"{path.rstrip('/')}/" for path in (instance.data_path, *instance.writable_mounts) if path]


def _without_loopback_urls(urls: Iterable[str]) -> set[str]:
    return {url for url in urls if urlsplit(url).hostname not in LOOPBACK}


def _initial_cluster_urls(instance: Container) -> set[str]:
    listed = instance.config.initial_cluster.values() if instance.config is not None else ()
    return _without_loopback_urls(url for urls in listed for url in urls)


def _peer_sockets(instance: Container) -> set[tuple[str | None, int | None]]:
    """Return the host's addresses and ports on which it listens for other hosts."""
    if instance.config is None or instance.network != "host":
        return set()
    return {(url.hostname, url.port) for url in map(urlsplit, _without_loopback_urls(instance.config.listen_peer_urls))}
