"""The etcd version of a member's program and of its data, and the flags that each version takes."""

import re

from fleetrecover.cluster.instances import own_container
from fleetrecover.etcd.output import is_downgrade_error
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.util.text import parse_version_numbers
from fleetrecover.util.timestamps import parse_iso_timestamp


def etcd_version_of(survey: Survey, node: NodeFacts) -> str:
    """Return the node's etcd version as reported, else from its image tag; empty if unknown."""
    if node.status is not None and node.status.version:
        return node.status.version
    own = own_container(survey, node)
    found = re.search(r":v?(\d+\.\d+\.\d+)", _etcd_image_name_and_tag(own)) if own is not None else None
    return found[1] if found else ""


def _etcd_image_name_and_tag(container: Container) -> str:
    """Return the image's name and tag; empty for Rancher's own image, whose tag is not the version of its etcd."""
    image = container.image.rpartition("/")[2]
    return "" if image.startswith("rancher:") else image


def oldest_running_version(survey: Survey) -> tuple[int, ...]:
    """Return the oldest responding etcd's version, such as (3, 5, 16), else the databases', such as (3, 5); () if
    unknown.
    """
    versions = [node.status.version for node in survey.nodes if node.status is not None]
    versions = versions or [node.db.cluster_version.removesuffix(".0") for node in survey.nodes if node.db is not None]
    numbers = [parse_version_numbers(each) for each in versions]
    return min((each for each in numbers if each), default=())


def can_hash_at_compact_revision(version: str) -> bool:
    """Return whether `hashkv` accepts the revision of the last compaction after later writes (etcd's PR 16047, 16048)."""
    numbers = parse_version_numbers(version)
    return numbers >= (3, 5, 10) or (3, 4, 27) <= numbers < (3, 5)


OLDEST = (3, 2)
"""The oldest supported minor version."""
NEWEST = (3, 7)
"""The newest supported minor version. A later etcd may store its data in a way that the readers misinterpret."""
_REMOVED_FLAGS = (
    ((3, 6), re.compile(r"enable-v2|experimental-enable-v2v3|proxy(-.*)?")),
    ((3, 7), re.compile(r"experimental-.*")),
)
"""Removed flags by version, according to `etcd --help` of 3.5.30, 3.6.14 and 3.7.1."""
_SIGNALLED = (137, 143)
"""The exit codes of a container that SIGKILL or SIGTERM ended."""
GATES = "feature-gates"
GATES_SINCE = (3, 6)
_GATES_SINCE = {"FastLeaseKeepAlive": (3, 7), "PriorityRequest": (3, 7)}
"""The version that introduced each feature gate. An unknown gate makes etcd exit, even in an environment variable."""


def is_supported(version: str) -> bool:
    """Return whether the version is between OLDEST and NEWEST."""
    return OLDEST <= parse_version_numbers(version, 2) <= NEWEST


def data_version_of_node(node: NodeFacts) -> tuple[int, ...]:
    """Return the minor version of the survivor's data once its whole log is applied; () if unknown."""
    stored = node.db.version if node.db is not None else ""
    logged = node.log.configuration_at_end.cluster_version if node.log is not None else ""
    return max(parse_version_numbers(each, 2) for each in (stored, logged))


def newest_data_version(survey: Survey) -> tuple[int, ...]:
    """Return the newest minor version that wrote any database, such as (3, 6); () if unknown."""
    versions = [node.db.version for node in survey.nodes if node.db is not None]
    return max((parse_version_numbers(each, 2) for each in versions), default=())


def images_with_misleading_tags(survey: Survey) -> frozenset[str]:
    """Return the images whose tag is not their etcd version.

    A tag is wrong if it is below OLDEST, or if the container has run on data that the tagged version cannot read. A
    container counts as having run if it was created before the data was last written, or if a signal ended it: an etcd
    that cannot read its data exits by itself.
    """
    wrong = set()
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is None:
            continue
        tagged, made = image_version(own), parse_iso_timestamp(own.created)
        mine = parse_version_numbers(node.db.version, 2) if node.db is not None else ()
        wrote = made is not None and any(sign.mtime > made for sign in node.signs)
        ran = wrote or own.exit_code in _SIGNALLED
        if tagged and (tagged < OLDEST or (ran and tagged < mine)):
            wrong.add(own.image)
    # etcd 3.4 writes to its WAL before it finds that the cluster is newer.
    refusing = (own_container(survey, node) for node in survey.nodes if is_downgrade_error(node.last_error))
    return frozenset(wrong - {own.image for own in refusing if own is not None and image_version(own) >= OLDEST})


def image_version(container: Container) -> tuple[int, ...]:
    """Return the minor version in the image tag, such as (3, 6); () if the tag has none."""
    return _version_in_tag(_etcd_image_name_and_tag(container))[:2]


def _version_in_tag(name_and_tag: str) -> tuple[int, ...]:
    found = re.search(r":v?(\d+\.\d+(?:\.\d+)?)", name_and_tag)
    return parse_version_numbers(found[1]) if found else ()


def find_image_of_version(node: NodeFacts, like: str, version: tuple[int, ...]) -> str:
    """Return the host's latest image of a minor version, or "". One of the same repository as `like` comes first.

    Another publisher's image may have other paths and another entrypoint.
    """

    def rank(image: str) -> tuple[bool, tuple[int, ...]]:
        return image.rpartition(":")[0] == like.rpartition(":")[0], _version_in_tag(image.rpartition("/")[2])

    return max((image for image in node.etcd_images if rank(image)[1][:2] == version), key=rank, default="")


def flags_rejected_by_version(container: Container, version: tuple[int, ...]) -> tuple[str, ...]:
    """Return the container's flags and feature gates that this etcd version rejects. Environment variables are not flags."""
    config = container.config
    if config is None or container.spec is None or config.opaque or not version:
        return ()
    gone = [n for n in config.flags if any(version >= since and flag.fullmatch(n) for since, flag in _REMOVED_FLAGS)]
    if version < GATES_SINCE:
        return (*gone, *(name for name in config.flags if name == GATES))
    given = [each.partition("=")[0].strip() for each in config.given.get(GATES, "").split(",")]
    too_new = [gate for gate in given if version < _GATES_SINCE.get(gate, ())]
    return (*gone, *(f"{GATES}={gate}" for gate in too_new))
