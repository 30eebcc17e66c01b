"""The etcd version of a member's program and of its data, and the flags that each version takes."""

from __future__ import annotations

import re

from fleetrecover.cluster.instances import own_container
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.util.text import version_numbers
from fleetrecover.util.timestamps import seconds


def version_of(survey: Survey, node: NodeFacts) -> str:
    """The version of the etcd that a node's own container runs: what it said, else what its image's tag says; else empty."""
    if node.status is not None and node.status.version:
        return node.status.version
    own = own_container(survey, node)
    found = re.search(r":v?(\d+\.\d+\.\d+)", own.image) if own is not None else None
    return found[1] if found else ""


def running_version(survey: Survey) -> tuple[int, ...]:
    """The oldest etcd that answers, such as (3, 5, 16); else what the databases tell of it, (3, 5); () where nothing does."""
    told = [node.status.version for node in survey.nodes if node.status is not None]
    told = told or [node.db.cluster_version.removesuffix(".0") for node in survey.nodes if node.db is not None]
    numbers = [version_numbers(each) for each in told]
    return min((each for each in numbers if each), default=())


OLDEST = (3, 2)
"""The oldest minor version that this program is for."""
NEWEST = (3, 7)
"""The newest one: a later etcd may keep its data in a way that the readers here misjudge."""
_GONE = (
    ((3, 6), re.compile(r"enable-v2|experimental-enable-v2v3|proxy(-.*)?")),
    ((3, 7), re.compile(r"experimental-.*")),
)
"""Since which version which flags are unknown, as `etcd --help` of 3.5.30, 3.6.14 and 3.7.1 lists them."""
GATES = "feature-gates"
GATES_SINCE = (3, 6)
_YOUNG_GATES = {"FastLeaseKeepAlive": (3, 7), "PriorityRequest": (3, 7)}
"""Since which version which feature gates are known. None has gone yet. One that is not ends etcd, in a variable, too."""


def is_supported(version: str) -> bool:
    """Whether that is a version from OLDEST to NEWEST."""
    return OLDEST <= version_numbers(version, 2) <= NEWEST


def survivor_version(chief: NodeFacts) -> tuple[int, ...]:
    """The minor version of its data once all of its log is applied; () where nothing tells."""
    stored = chief.db.version if chief.db is not None else ""
    logged = chief.log.configuration_at_end.cluster_version if chief.log is not None else ""
    return max(version_numbers(each, 2) for each in (stored, logged))


def data_version(survey: Survey) -> tuple[int, ...]:
    """The newest minor version that any database was written by, such as (3, 6); () where none tells."""
    told = [node.db.version for node in survey.nodes if node.db is not None]
    return max((version_numbers(each, 2) for each in told), default=())


def wrong_tags(survey: Survey) -> frozenset[str]:
    """Images whose tag says another etcd than is in them: their own container has run on data that such a one cannot read.

    So it is where it was made before the data were last written. And there is no supported etcd below
    OLDEST: such a tag is somebody's own, or `_unsupported` refuses it.
    """
    wrong = set()
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is None:
            continue
        said, made = image_version(own), seconds(own.created)
        mine = version_numbers(node.db.version, 2) if node.db is not None else ()
        ran = made is not None and any(sign.mtime > made for sign in node.signs)
        if said and (said < OLDEST or (ran and said < mine)):
            wrong.add(own.image)
    return frozenset(wrong)


def image_version(container: Container) -> tuple[int, ...]:
    """The minor version by the tag of its image, such as (3, 6); () for a tag that tells none."""
    found = re.search(r":v?(\d+)\.(\d+)(?![\d])", container.image.rpartition("/")[2])
    return (int(found[1]), int(found[2])) if found else ()


def unknown_flags(container: Container, version: tuple[int, ...]) -> tuple[str, ...]:
    """The flags of its command that this version of etcd does not know any more, or not yet, and its feature gates.

    What stands in a variable is no flag.
    """
    config = container.config
    if config is None or container.spec is None or config.opaque or not version:
        return ()
    gone = [n for n in config.flags if any(version >= since and flag.fullmatch(n) for since, flag in _GONE)]
    if version < GATES_SINCE:
        return (*gone, *(name for name in config.flags if name == GATES))
    given = [each.partition("=")[0].strip() for each in config.given.get(GATES, "").split(",")]
    young = [gate for gate in given if version < _YOUNG_GATES.get(gate, ())]
    return (*gone, *(f"{GATES}={gate}" for gate in young))
