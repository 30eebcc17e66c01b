"""Find the instances that the inventory names. `runtime.identity` judges every other etcd against them."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from fleetrecover.facts import Container, Role
from fleetrecover.runtime.identity import (
    Belongs,
    ClusterIdentity,
    belongs_to_cluster,
    has_known_settings,
    is_non_static_pod,
    lists_as_peer,
    routable_peer_urls,
)
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR, is_rancher
from fleetrecover.shell.paths import DEFAULT_DATA

DEFAULT_NAME = "etcd"
"""The name of the container or unit if the inventory sets none."""

_POD_LABEL = "io.kubernetes.pod.name"
_MANUAL_RENAME_SUFFIX = re.compile(
    r"[-_.](old|older|bak|backup|orig|original|broken|save|saved|prev|previous|bad)([-_.]?\d*)", re.I
)


def is_manually_renamed(name: str, wanted: str) -> bool:
    """Return whether a name is what an operator would rename the instance `wanted` to, such as `etcd-old`."""
    return name.startswith(wanted) and _MANUAL_RENAME_SUFFIX.fullmatch(name[len(wanted) :]) is not None


def is_same_or_renamed(name: str, wanted: str) -> bool:
    """Return whether a name is `wanted`, or what an operator would rename that to."""
    return name == wanted or is_manually_renamed(name, wanted)


def is_name_variant_of(name: str, wanted: str) -> bool:
    """Return whether a name differs from `wanted` only in its numbers, or because it was renamed by hand.

    >>> [is_name_variant_of(name, "etcd") for name in ("etcd", "etcd2", "etcd-old", "etcd-events")]
    [True, True, True, False]
    """
    return re.sub(r"[-_]?\d+", "", name) == re.sub(r"[-_]?\d+", "", wanted) or is_manually_renamed(name, wanted)


def drop_other_clusters_instances(
    found: tuple[Container, ...], wanted: str, mounts: Mapping[str, Sequence[str]] | None = None
) -> tuple[Container, ...]:
    """Return a host's instances without those that its own list already shows to be another cluster's.

    The survey judges the rest, once it knows the other hosts and the runs beside the data. `mounts` maps an instance's id
    to the host paths that it can write to.
    """
    found = tuple(_with_writable_mounts(one, mounts or {}) for one in found)
    cluster = ClusterIdentity(local=_select_by_name(found, wanted))

    def may_belong(one: Container) -> bool:
        if one.created_by_run is not None or one.name_before_backup is not None:
            return True
        return belongs_to_cluster(one, cluster) is Belongs.YES if cluster.local else not is_non_static_pod(one)

    return tuple(filter(may_belong, found))


def identify_cluster(
    found: Mapping[str, tuple[Container, ...]],
    wanted: Mapping[str, str],
    *,
    hosts_with_own_name: Collection[str] = (),
    has_default_data: bool = False,
) -> dict[str, ClusterIdentity]:
    """Return the cluster's identity as each host sees it. `found` has the instances, and `wanted` their name, by host.

    `hosts_with_own_name` are the hosts whose own table in the inventory has that name. `has_default_data` says that a host has a
    member's data in the default directory.
    """
    members = {host: _select_by_name(instances, wanted[host]) for host, instances in found.items()}
    unconfirmed: Mapping[str, tuple[Container, ...]] = {}
    if not any(members.values()):
        only_cluster = _infer_members(found, wanted, hosts_with_own_name, has_default_data=has_default_data)
        # Once our own instances are removed, an application's cluster is the only one too.
        # test_the_only_cluster_is_not_meant_under_a_name_and_a_directory_of_its_own
        if any(_is_set_up_as_expected(one, wanted[host]) for host in found for one in only_cluster[host]):
            members = only_cluster
        else:
            unconfirmed = only_cluster
    return {
        host: ClusterIdentity(
            local=members[host],
            remote=tuple(one for other in found if other != host for one in members[other]),
            is_pinned=host in hosts_with_own_name,
            unconfirmed=unconfirmed.get(host, ()),
        )
        for host in found
    }


def select_own_instances_by_host(
    found: Mapping[str, tuple[Container, ...]], wanted: Mapping[str, str]
) -> dict[str, tuple[Container, ...]]:
    """Return the instances that belong to the cluster, by host, as far as their definitions show it."""
    identities = identify_cluster(found, wanted)
    return {host: select_instances(found[host], identities[host], Belongs.YES) for host in found}


def select_instances(found: Sequence[Container], cluster: ClusterIdentity, answer: Belongs) -> tuple[Container, ...]:
    """Return the instances for which `belongs_to_cluster` gives this answer."""
    return tuple(one for one in found if belongs_to_cluster(one, cluster) is answer)


def _with_writable_mounts(instance: Container, mounts: Mapping[str, Sequence[str]]) -> Container:
    if has_known_settings(instance) or instance.id not in mounts:
        return instance
    return replace(instance, writable_mounts=tuple(mounts[instance.id]))


def _select_by_name(found: Sequence[Container], wanted: str) -> tuple[Container, ...]:
    return tuple(one for one in found if wanted in (one.name, one.name_before_backup))


def _is_set_up_as_expected(instance: Container, wanted: str) -> bool:
    """Return whether an instance has a variant of the inventory's name or the default data directory, or is a control plane's."""
    is_ranchers = is_rancher(instance.spec) or STANDS_IN_FOR in instance.labels
    is_control_plane = instance.server is not None or is_ranchers or _POD_LABEL in instance.labels
    return is_name_variant_of(instance.original_name, wanted) or instance.data_path == DEFAULT_DATA or is_control_plane


def _infer_members(
    found: Mapping[str, tuple[Container, ...]],
    wanted: Mapping[str, str],
    hosts_with_own_name: Collection[str],
    *,
    has_default_data: bool,
) -> dict[str, tuple[Container, ...]]:
    """Return the only cluster that the inventory can mean, although no host has an instance of that name; none if in doubt.

    An inventory that sets no name can mean Kubespray's etcd1, etcd2 and etcd3, for example.
    """
    has_peers = any(routable_peer_urls(one) for instances in found.values() for one in instances)

    def may_be_member(one: Container, host: str) -> bool:
        if one.created_for_role is Role.ISOLATED or is_non_static_pod(one):
            return False
        if wanted[host] != DEFAULT_NAME:
            # A digit can be all that tells two clusters apart. test_a_configured_name_does_not_match_other_digits
            return is_same_or_renamed(one.original_name, wanted[host])
        if host in hosts_with_own_name:
            return one.data_path == DEFAULT_DATA or is_same_or_renamed(one.original_name, DEFAULT_NAME)
        if is_rancher(one.spec):
            return len(found) == 1  # it never has peers
        return not has_peers or bool(routable_peer_urls(one)) or not has_known_settings(one)

    members = {host: tuple(one for one in instances if may_be_member(one, host)) for host, instances in found.items()}
    candidates = [one for instances in members.values() for one in instances]
    # Data that none of them uses may be that of the real members, whose containers were removed.
    has_unused_data = has_default_data and all(one.data_path != DEFAULT_DATA for one in candidates)
    if has_unused_data or not _are_one_cluster(members):
        return dict.fromkeys(found, ())
    return members


def _are_one_cluster(by_host: Mapping[str, Sequence[Container]]) -> bool:
    """Return whether names, data paths or peer URLs tie each instance to the first, directly or through others."""
    instances = [one for on_host in by_host.values() for one in on_host]
    tied, rest = instances[:1], instances[1:]
    for member in tied:  # the list grows
        cluster = ClusterIdentity(remote=(member,))
        peers = [*_select_by_name(rest, member.original_name), *select_instances(rest, cluster, Belongs.YES)]
        # A loopback URL names a peer only on the same host.
        beside = [one for on_host in by_host.values() if member in on_host for one in on_host]
        peers += [one for one in beside if lists_as_peer(member, one)]
        tied += [one for one in rest if one in peers]
        rest = [one for one in rest if one not in peers]
    return not rest
