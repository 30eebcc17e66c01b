"""PURE: what waits in the data of a cluster for the day on which it becomes etcd 3.6 or 3.7, and how it is cured by version.

`etcd.stores` says what is compared and where the differences come from. As long as 3.5 runs nobody notices them. Tried on
real etcd: 3.6.0 and 3.6.14 set one stale learner right as they start, and do not start on two ("too many learner members in
cluster"); 3.6.14 lists a ghost as a member, and when that is removed every etcd panics ("failed to delete member from
store"), and again at each start; it takes an old peer URL for the present one until `member update` gives it again. On
3.5.30 each member writes itself down when it starts, for all that run 3.5.30 by then, so two starts of each leave nothing of
all that, and 3.6.14 starts.

Besides, what is left of the v2 store (`etcd.log.Log.stops`): 3.6.14 ends on keys that clients have there ("illegal v2store
content", "detected disallowed v2 WAL"), 3.7.1 on every request to it behind the last snapshot ("unmarshal should never fail"),
such as 3.5 publishes its members' names by. The former stay until they are deleted; the latter go with the next snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import called, own_container
from fleetrecover.cluster.versions import (
    NEWEST,
    OLDEST,
    data_version,
    image_version,
    is_supported,
    running_version,
    survivor_version,
    unknown_flags,
    wrong_tags,
)
from fleetrecover.diagnosis.advice import by_etcdctl
from fleetrecover.diagnosis.data_advice import everybody_from_it
from fleetrecover.diagnosis.finding import DOWNGRADE, FLAG, IMAGE, JOINER, UNSUPPORTED, Finding, Severity
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.etcd.stores import Differences, differences
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.runtime import runtime_of
from fleetrecover.util.text import version_numbers, version_text

FIRST = (3, 5)
"""Up to 3.4 the copy in the database is written and forgotten: the way from there leads through 3.5."""
PROMOTES = (3, 5, 20)
"""The first 3.5 that writes a promotion down."""
CURES = (3, 5, 26)
"""The first version that takes ghosts out and writes promotions down when it starts."""
READS = (3, 6)
"""The first version that starts from the database's copy."""


GHOST, LEARNER, MISSING, MOVED = "ghost-member", "stale-learner", "member-not-stored", "stale-peer-url"
V2_KEYS, V2_ENTRIES = "v2-keys", "v2-entries"
_SNAPSHOT = (
    "let every member take a snapshot, as it does by itself after 10,000 entries (3.5: 100,000; --snapshot-count); sooner: "
    "restart them with --snapshot-count=100, one after another, and write 100 keys; then look again with `fleetrecover verify`"
)


@dataclass(frozen=True)
class _Kind:
    """One sort of difference: its code, which members, what is so, and what 3.6 makes of it."""

    code: str
    which: Callable[[Differences], tuple[Member, ...]]
    so: str
    then: str


KINDS = (
    _Kind(
        GHOST,
        lambda d: d.ghosts,
        "still holds {}, which was removed",
        "makes it a member again, whose removal no etcd survives",
    ),
    _Kind(
        LEARNER,
        lambda d: d.stale_learners,
        "has {}, which votes, as a learner",
        "does not start on two learners",
    ),
    _Kind(MISSING, lambda d: d.missing, "does not hold {}, which is a member", "does not know it"),
    _Kind(MOVED, lambda d: d.moved, "has an old peer URL of {}", "looks for it in the wrong place"),
)


def upgrade_findings(survey: Survey) -> list[Finding]:
    """One finding for each sort of difference, over all nodes that were read; none where every version is below FIRST."""
    version = running_version(survey)
    if version < FIRST:
        return []
    forgets = version < PROMOTES and any(node.status for node in survey.nodes)
    found = {node.name: differences(node.log, node.db, forgets) for node in survey.nodes if node.log and node.db}
    told = [finding for kind in KINDS if (finding := _finding(kind, found, survey, version)) is not None]
    return [*told, *_left_of_v2(survey, version)]


def _left_of_v2(survey: Survey, version: tuple[int, ...]) -> Iterator[Finding]:
    """What the next minor version would not start on. What goes by itself, as etcd writes on, is no more than a note."""
    if version[:2] not in (FIRST, READS):
        return
    following = (version[0], version[1] + 1)
    stopped = {node.name: node.log for node in survey.nodes if node.log is not None and node.log.stops(following)}
    kept = [name for name, log in stopped.items() if log.v2.kept and following == READS]
    if kept:
        yield Finding(
            Severity.WARNING,
            None,
            V2_KEYS,
            f"the v2 store of {', '.join(kept)} still has keys of clients; nothing is wrong with that in etcd 3.5, but 3.6 does "
            "not start on them",
            "before 3.6: start etcd with --enable-v2, delete them by the v2 API (a GET of /v2/keys/?recursive=true lists them), "
            f"and take --enable-v2 away; then {_SNAPSHOT}",
            waits=True,
        )
    passing = [name for name in stopped if name not in kept]
    if passing:
        yield Finding(
            Severity.INFO,
            None,
            V2_ENTRIES,
            f"the log of {', '.join(passing)} has requests to the v2 store behind its last snapshot: etcd "
            f"{version_text(following)} would not start on them",
            f"before {version_text(following)}: {_SNAPSHOT}",
        )


def _finding(kind: _Kind, found: dict[str, Differences], survey: Survey, version: tuple[int, ...]) -> Finding | None:
    where = {name: members for name, each in found.items() if (members := kind.which(each))}
    if not where:
        return None
    meant = {member.id: member for each in where.values() for member in each}
    so = kind.so.format(", ".join(_named(member, survey.nodes) for member in meant.values()))
    whose = f"the database of {', '.join(where)}"
    if kind.code == LEARNER and (version >= READS or _lets_start(survey, where)):
        advice = f"restart etcd on {', '.join(where)}" if version >= READS else "nothing, while no other learner joins"
        message = f"{whose} {so}; etcd 3.6 sets one such right as it starts, and does not start on two"
        return Finding(Severity.INFO, None, kind.code, message, advice)
    if version >= READS:
        message = f"{whose} {so}; etcd {version_text(version)} starts from it, and {kind.then}"
    else:
        message = f"{whose} {so}; nothing is wrong with that in etcd 3.5, but 3.6 starts from it, and {kind.then}"
    return Finding(Severity.WARNING, None, kind.code, message, _cure(kind, version, survey, meant.values()), waits=True)


def _lets_start(survey: Survey, names: Iterable[str]) -> bool:
    """Whether no database of these has more learners than 3.6 starts on (DefaultMaxLearners)."""
    stored = (survey.node(name).db for name in names)
    return all(sum(member.learner for member in db.members) <= 1 for db in stored if db is not None)


def _named(member: Member, nodes: Iterable[NodeFacts]) -> str:
    """A member by its name where any node knows one; a removed one often has none left."""
    names = [m.name for node in nodes for m in node.members or () if m.id == member.id]
    name = member.name or next((each for each in names if each), "")
    return f"{name} ({hex_id(member.id)})" if name else hex_id(member.id)


def _cure(kind: _Kind, version: tuple[int, ...], survey: Survey, members: Iterable[Member]) -> str:
    """What to do, in order."""
    if version >= READS and kind.code == MOVED:
        by = next(iter(survey.healthy), survey.nodes[0])
        given = [f"member update {hex_id(member.id)} --peer-urls={','.join(member.peer_urls)}" for member in members]
        return f"`{by_etcdctl(survey, by, *given)}`"
    if version >= READS:
        if kind.code != GHOST:
            return everybody_from_it(serves=True)
        named = " or ".join(hex_id(member.id) for member in members)
        return (
            f"never have {named} removed (etcdctl member remove): every etcd would die of it; "
            f"{everybody_from_it(serves=True)}, and no member that is none"
        )
    if version >= CURES:
        return "restart etcd, one member after another, and look again with `fleetrecover verify`"
    return (
        f"before 3.6, bring every member to {version_text(CURES)} or a later 3.5, one after another, and when all are there "
        "restart each once more: a member's start mends this in all that are there by then; then look again with `fleetrecover "
        "verify`"
    )


# An etcd that cannot start on the data that it would be given, by its version or its command: said before anything stops.
#
# Tried with etcd's own programs: 3.7 on what 3.5 wrote panics ("unmarshal should never fail"), since a minor version reads its
# own data and that of the one before; 3.6 has no `--enable-v2` and no `--proxy`, 3.7 no `--experimental-` flag any more: an
# unknown flag ends etcd, an unknown variable is only warned of. A member of an older minor version than the cluster's does not
# join it: 3.5.30 beside 3.6.14 ends with "incompatible with current running cluster", 3.6.14 beside 3.5.30 joins. Read in its
# source, not tried: an older one than the data exits. With a downgrade that is enabled 3.6.14 and 3.7.1 did start again, and no
# 3.5 is said to (`mustDetectDowngrade`): it is refused since what would be started in the middle of it, and on which data, is
# not known.


SUPPORTED = f"fleetrecover supports etcd {version_text(OLDEST)} to {version_text(NEWEST)}"
BY_HAND = "recover by hand, as etcd's disaster recovery guide describes"


def version_barriers(survey: Survey) -> Iterator[Finding]:
    """All of them, node by node; of a node whose etcd serves only what forbids a change of membership."""
    yield from _unsupported(survey)
    yield from _downgrade(survey)
    logs = [node.log for node in survey.nodes if node.log is not None]
    yield from _images(survey, data_version(survey), lambda node: [node.log] if node.log is not None else logs)
    for node, own, found in _stopped(survey):
        unknown = unknown_flags(own, found)
        if unknown:
            yield _flags(survey, node, own, found, unknown)


def _unsupported(survey: Survey) -> Iterator[Finding]:
    """One finding for all nodes whose etcd is too old or too new."""
    written = max((survivor_version(node) for node in survey.nodes), default=())
    found = {node.name: _likely_version(survey, node, written) for node in survey.nodes}
    bad = {name: version for name, version in found.items() if version and not is_supported(version)}
    if bad:
        newer = any(version_numbers(version, 2) > NEWEST for version in bad.values())
        yield Finding(
            Severity.WARNING if all(node.healthy for node in survey.nodes) else Severity.ERROR,
            next(iter(bad)),
            UNSUPPORTED,
            f"{SUPPORTED}, but {', '.join(f'{name} has {version}' for name, version in bad.items())}",
            f"{'upgrade fleetrecover' if newer else 'upgrade etcd while it has a quorum'}, or {BY_HAND}",
        )


def _likely_version(survey: Survey, node: NodeFacts, written: tuple[int, ...]) -> str:
    """What the node's etcd says, else what its data or its image's tag suggest; empty where nothing can be believed.

    Every cluster records 3.0 in its first seconds, and a tag may be somebody's own numbering. So a tag counts only where it is
    a 3.x that does not contradict the newest data of the cluster (`written`).
    """
    if node.status is not None and node.status.version:
        return node.status.version
    own = own_container(survey, node)
    tag, data = image_version(own) if own is not None else (), survivor_version(node)
    if data > NEWEST:
        return version_text(data)
    if tag[:1] == (3,) and written <= tag:
        return version_text(tag)
    return version_text(data) if data == written > (3, 0) else ""


def begun_from(
    survey: Survey, survivor: str, dead: Collection[str], found: Iterable[Finding], *, joins: bool
) -> list[Finding]:
    """The findings, judged anew for a cluster that is begun from that survivor's data: their version rules, nobody else's.

    All hosts but the dead get these data; or, with `joins`, they join what the survivor's own etcd makes of them.
    """
    chief = survey.node(survivor)
    written = survivor_version(chief)
    kept = [each for each in found if each.code != IMAGE or not written]
    logs = [chief.log] if chief.log is not None else []
    images = list(_images(survey, written, lambda _: logs)) if written else []
    told = {each.node for each in images}
    older = (each for each in _joiners(survey, chief, written) if joins and each.node not in {*told, *dead})
    return [*kept, *(each for each in images if each.node not in dead), *older]


def _stopped(survey: Survey) -> Iterator[tuple[NodeFacts, Container, tuple[int, ...]]]:
    """Every node whose own etcd does not run, and its version by its image; () where that is not told."""
    wrong = wrong_tags(survey)
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is not None and node.status is None:
            yield node, own, image_version(own) if own.image not in wrong else ()


def _images(survey: Survey, written: tuple[int, ...], reads: Callable[[NodeFacts], Sequence[Log]]) -> Iterator[Finding]:
    """Images that cannot read data of that version, or one of the logs that a node would read.

    Below the oldest nobody has set a version yet: a cluster starts with 3.0.
    """
    for node, own, found in _stopped(survey):
        if found and written >= OLDEST and not written <= found <= (written[0], written[1] + 1):
            yield _image(survey, node, own, found, written)
        elif any(log.stops(found) for log in reads(node)):
            yield _left(survey, node, own, found)


def _joiners(survey: Survey, chief: NodeFacts, written: tuple[int, ...]) -> Iterator[Finding]:
    """Hosts whose etcd is older than the survivor's, alone by which the version of the new cluster is set."""
    wrong = wrong_tags(survey)
    own = {node.name: own_container(survey, node) for node in survey.nodes if node.accessible}
    runs = {name: _minor(survey.node(name), each, wrong) for name, each in own.items() if each is not None}
    first = runs.get(chief.name, ())
    for name, version in runs.items():
        if version and version < first:
            yield _joiner(survey, name, version, chief.name, first, written)


def _minor(node: NodeFacts, own: Container, wrong: Collection[str]) -> tuple[int, ...]:
    """The minor version that a node's own etcd says, or its image's tag."""
    if node.status is not None and node.status.version:
        return version_numbers(node.status.version, 2)
    return image_version(own) if own.image not in wrong else ()


def _image(
    survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...], written: tuple[int, ...]
) -> Finding:
    why = (
        "an older etcd does not read what a newer one wrote" if found < written else "etcd reads one version back only"
    )
    readers = " or ".join(map(version_text, (written, (written[0], written[1] + 1))))
    other = runtime_of(survey.fleet, node.host).hand.of_version(readers)
    return Finding(
        Severity.ERROR,
        node.name,
        IMAGE,
        f"{node.name}: its image {own.image} is etcd {version_text(found)}, and the data are of {version_text(written)}: {why}",
        f"give {node.name} {other}, then give the same command again",
    )


def _left(survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...]) -> Finding:
    other = runtime_of(survey.fleet, node.host).hand.of_version(version_text((found[0], found[1] - 1)))
    return Finding(
        Severity.ERROR,
        node.name,
        IMAGE,
        f"{node.name}: its image {own.image} is etcd {version_text(found)}, which does not start on the log that it would get: "
        "that has requests to the v2 store",
        f"give {node.name} {other}, then give the same command again; once all serve, "
        "`fleetrecover verify` says what has to go before the upgrade",
    )


def _joiner(
    survey: Survey, name: str, version: tuple[int, ...], survivor: str, first: tuple[int, ...], written: tuple[int, ...]
) -> Finding:
    both, other = written <= version, runtime_of(survey.fleet, name).hand.of_version(version_text(first))
    back = f", or {survivor} one of {version_text(version)}, which reads its data" if both else ""
    beside = "; or give it with `--method reseed`: where all get the data, both versions start on them" if both else ""
    return Finding(
        Severity.ERROR,
        name,
        JOINER,
        f"{name}: its etcd is {version_text(version)}, and {survivor}, from whose data the cluster is begun anew, has "
        f"{version_text(first)}: an older etcd does not join a newer cluster",
        f"give {name} {other}{back}: not started yet; then give the same command again{beside}",
    )


def _flags(
    survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...], unknown: tuple[str, ...]
) -> Finding:
    told = ", ".join(f"--{name}" for name in unknown)
    return Finding(
        Severity.ERROR,
        node.name,
        FLAG,
        f"{node.name}: {called(survey, node, own)} starts etcd {version_text(found)} with {told}, which it does not know: "
        "it exits at once",
        f"`fleetrecover run-config {node.name} --container {own.name}` prints its command: make it anew without "
        "(--experimental-X became --X or --feature-gates=X=true), then give the same command again",
    )


def _downgrade(survey: Survey) -> Iterator[Finding]:
    targets = {node.name: node.db.downgrade for node in survey.nodes if node.db is not None and node.db.downgrade}
    if targets:
        target = max(targets.values())
        yield Finding(
            Severity.ERROR,
            None,
            DOWNGRADE,
            f"a downgrade to {target} is enabled (by the data of {', '.join(targets)}): an etcd that is stopped now may not "
            "start again",
            f"while the cluster serves: `{by_etcdctl(survey, survey.node(next(iter(targets))), 'downgrade cancel')}`, or end the "
            f"downgrade; without a quorum: bring back enough members with etcd {target}, or restore a snapshot",
        )
