"""Findings about etcd versions: what forbids a recovery now, and what would break the upgrade to 3.6 or 3.7.

Membership. etcd 3.5 ignores the copy of the membership in its database, and 3.6 starts from it (see `etcd.stores`).
Observed on real etcd: 3.6.0 and 3.6.14 correct one stale learner at startup, and fail on two ("too many learner members
in cluster"). 3.6.14 lists a removed member again, and removing it makes every etcd panic at each start ("failed to
delete member from store"). It uses an old peer URL until `member update` sets it again. On 3.5.30 each member publishes
itself at startup to all members that run 3.5.30, so two restarts of each fix all of this.

The v2 store (see `etcd.log.Log.v2_data_blocks_start`). 3.6.14 exits if clients have keys in it ("illegal v2store
content", "detected disallowed v2 WAL"); they stay until they are deleted. 3.7.1 panics on any v2 request after the last
snapshot ("unmarshal should never fail"). 3.5 publishes member names with such requests; the next snapshot removes them.

Images and flags. A minor version reads its own data and that of the previous one. 3.6 has no `--enable-v2` and no
`--proxy`, and 3.7 no `--experimental-` flags; etcd exits on an unknown flag and only warns of an unknown variable.
3.5.30 does not join a 3.6.14 cluster ("incompatible with current running cluster"), while 3.6.14 joins 3.5.30. From the
source, not tested: an etcd older than its data exits, and 3.5 does not start during a downgrade
(`mustDetectDowngrade`); 3.6.14 and 3.7.1 did. A recovery is refused during a downgrade, because we cannot tell which
version would start on which data.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.instances import describe_instance, own_container
from fleetrecover.cluster.supervisors import first_supervisor_of
from fleetrecover.cluster.symptoms import raised_alarm_kinds
from fleetrecover.cluster.versions import (
    NEWEST,
    OLDEST,
    data_version_of_node,
    find_image_of_version,
    flags_rejected_by_version,
    image_version,
    images_with_misleading_tags,
    is_supported,
    newest_data_version,
    oldest_running_version,
)
from fleetrecover.diagnosis.advice import format_peer_url_update_line, format_ssh_line, is_rke
from fleetrecover.diagnosis.data_advice import restore_database_advice, save_and_restore_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.etcd.stores import Differences, diff_wal_and_db_members, lacks_own_member
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.language import N_, Ours, _, format_commands, join_text
from fleetrecover.language.message import Message
from fleetrecover.runtime import manual, runtime_of
from fleetrecover.util.text import format_version, parse_version_numbers

FIRST = (3, 5)
"""The first version that is checked. Every upgrade from an older one passes through it."""
PROMOTES = (3, 5, 20)
"""The first 3.5 release that records a promotion in the database."""
FIXES_MEMBERSHIP = (3, 5, 26)
"""The first release that drops removed members and records promotions at startup."""
READS = (3, 6)
"""The first version that starts from the membership in the database."""


GHOST, LEARNER, MISSING, MOVED = "ghost-member", "stale-learner", "member-not-stored", "stale-peer-url"
_SNAPSHOT = _(
    "wait until every member has taken a Raft snapshot (every 10,000 entries, or 100,000 in 3.5; see "
    "--snapshot-count). To force one, restart the members one at a time with --snapshot-count=100 and write 100 keys. "
    "Then check again with `{verify}`"
)


@dataclass(frozen=True)
class _Kind:
    """One way in which the database's membership can differ from the WAL's, and its effect on etcd 3.6."""

    code: str
    which: Callable[[Differences], tuple[Member, ...]]
    so: str
    then: str


KINDS = (
    _Kind(
        GHOST,
        lambda d: d.ghosts,
        N_("still lists {members}, which was removed"),
        _("makes it a member again. Removing it then crashes every etcd"),
    ),
    _Kind(
        LEARNER,
        lambda d: d.stale_learners,
        N_("lists the voter {members} as a learner"),
        _("does not start with two learners"),
    ),
    _Kind(MISSING, lambda d: d.missing, N_("does not list the member {members}"), _("does not know that member")),
    _Kind(MOVED, lambda d: d.moved, N_("has an old peer URL of {members}"), _("contacts it at the old URL")),
)


def upgrade_findings(survey: Survey) -> list[Finding]:
    """Report what would break the next upgrade, with one finding of each type for all nodes."""
    version = oldest_running_version(survey)
    if version < FIRST:
        return []
    forgets = version < PROMOTES and any(node.status for node in survey.nodes)
    found = {
        node.name: diff_wal_and_db_members(node.log, node.db, forgets) for node in survey.nodes if node.log and node.db
    }
    findings = [
        finding for kind in KINDS if (finding := _stale_membership_finding(kind, found, survey, version)) is not None
    ]
    findings += _leftover_v2_data_findings(survey, version)
    is_in_trouble = len(survey.healthy_nodes) < len(survey.nodes) or raised_alarm_kinds(survey.nodes)
    if version < READS and is_in_trouble:  # all of this is harmless in 3.5, and each cure restarts the members
        return [each.with_advice() for each in findings]
    return findings


V2_KEYS_LEFT = FindingType(
    "v2-keys",
    Severity.WARNING,
    N_("the v2 store of {hosts} still has client keys. That is harmless in etcd 3.5, but 3.6 does not start with them"),
    N_(
        "before 3.6: start etcd with --enable-v2, delete the keys with the v2 API (GET /v2/keys/?recursive=true lists "
        "them), and remove --enable-v2; then {snapshot}"
    ),
    check="upgrade",
    waits=True,
    can_wait=True,
)

V2_ENTRIES_LEFT = FindingType(
    "v2-entries",
    Severity.INFO,
    N_("the WAL of {hosts} has v2 store requests after its last snapshot: etcd {following} would not start with them"),
    N_("before {following}: {snapshot}"),
    check="upgrade",
)


def _leftover_v2_data_findings(survey: Survey, version: tuple[int, ...]) -> Iterator[Finding]:
    """Report v2 data on which the next minor version would not start. What the next snapshot removes is only a note."""
    if version[:2] not in (FIRST, READS):
        return
    following = (version[0], version[1] + 1)
    stopped = {
        node.name: node.log
        for node in survey.nodes
        if node.log is not None and node.log.v2_data_blocks_start(following)
    }
    kept = [name for name, log in stopped.items() if log.v2.kept and following == READS]
    if kept:
        yield V2_KEYS_LEFT.build_finding(None, hosts=", ".join(kept), snapshot=_SNAPSHOT)
    passing = [name for name in stopped if name not in kept]
    if passing:
        yield V2_ENTRIES_LEFT.build_finding(
            None, hosts=", ".join(passing), following=format_version(following), snapshot=_SNAPSHOT
        )


_STALE_MEANINGS = {
    GHOST: N_("the database still lists a removed member, which etcd 3.6 would bring back"),
    LEARNER: N_("the database lists a voter as a learner, which can keep etcd 3.6 from starting"),
    MISSING: N_("the database lacks a member, which etcd 3.6 would not know"),
    MOVED: N_("the database has an old peer URL, which etcd 3.6 would use"),
}
STALE_MEMBERSHIP = {
    kind.code: FindingType(
        kind.code,
        Severity.WARNING,
        N_(
            "{database} {difference}. That is harmless in etcd 3.5, but 3.6 reads the membership from the database "
            "and {effect}"
        ),
        check="upgrade",
        waits=True,
        can_wait=True,
        meaning=_STALE_MEANINGS[kind.code],
    )
    for kind in KINDS
}
"""One type for each of `KINDS`."""

ONE_STALE_LEARNER = STALE_MEMBERSHIP[LEARNER].with_wording(
    N_("{database} {difference}. etcd 3.6 corrects one stale learner at startup, but does not start with two"),
    severity=Severity.INFO,
    waits=False,
)


def _stale_membership_finding(
    kind: _Kind, found: dict[str, Differences], survey: Survey, version: tuple[int, ...]
) -> Finding | None:
    where = {name: members for name, each in found.items() if (members := kind.which(each))}
    if not where:
        return None
    meant = {member.id: member for each in where.values() for member in each}
    difference = Message(
        kind.so, members=", ".join(_format_member_name_and_id(member, survey.nodes) for member in meant.values())
    )
    database = _("the database of {location}", location=", ".join(where))
    if kind.code == LEARNER and (version >= READS or _has_at_most_one_learner(survey, where)):
        advice = (
            _("restart etcd on {location}", location=", ".join(where))
            if version >= READS
            else _("no action is needed unless another learner joins")
        )
        return ONE_STALE_LEARNER.build_finding(None, database=database, difference=difference, advice=advice)
    stale = STALE_MEMBERSHIP[kind.code]
    if version >= READS:
        stale = stale.with_wording(
            N_("{database} {difference}. etcd {running} reads the membership from the database and {effect}")
        )
        stale = replace(stale, can_wait=False)
    if version >= READS and not survey.healthy_nodes:
        advice = _advice_while_nothing_serves(kind, version, survey, meant.values())
    else:
        advice = _stale_membership_advice(kind, version, survey, meant.values())
    return stale.build_finding(
        None, database=database, difference=difference, running=format_version(version), effect=kind.then, advice=advice
    )


def _has_at_most_one_learner(survey: Survey, names: Iterable[str]) -> bool:
    """Return whether none of these databases has more learners than 3.6 accepts (DefaultMaxLearners)."""
    stored = (survey.node(name).db for name in names)
    return all(sum(member.learner for member in db.members) <= 1 for db in stored if db is not None)


def _format_member_name_and_id(member: Member, nodes: Iterable[NodeFacts]) -> str:
    """Return a member's ID, with its name if any node knows it. A removed member often has none."""
    names = [m.name for node in nodes for m in node.members or () if m.id == member.id]
    name = member.name or next((each for each in names if each), "")
    return f"{name} ({hex_id(member.id)})" if name else hex_id(member.id)


def _advice_while_nothing_serves(
    kind: _Kind, version: tuple[int, ...], survey: Survey, members: Iterable[Member]
) -> str:
    """A member that its database does not list cannot start. If that is true of all, only a restore is left."""
    if all(lacks_own_member(node.log, node.db) for node in survey.nodes if node.log and node.db):
        return restore_database_advice(max(survey.nodes, key=lambda node: node.db.revision if node.db else 0))
    return _("after the recovery: {advice}", advice=_stale_membership_advice(kind, version, survey, members))


def _stale_membership_advice(kind: _Kind, version: tuple[int, ...], survey: Survey, members: Iterable[Member]) -> str:
    """Return the steps that bring the database's membership up to date."""
    if version >= READS and kind.code == MOVED:
        by = next(iter(survey.healthy_nodes), survey.nodes[0])
        return format_commands(format_peer_url_update_line(survey, by, [(each.id, each.peer_urls) for each in members]))
    if version >= READS:
        if kind.code != GHOST:
            return save_and_restore_advice(survey, serves=True)
        named = join_text(_(" or "), (hex_id(member.id) for member in members))
        return _(
            "do not remove {members} (etcdctl member remove): that would crash every etcd. Instead run {advice}, "
            "without the stale member",
            members=named,
            advice=save_and_restore_advice(survey, serves=True),
        )
    if version >= FIXES_MEMBERSHIP:
        return _("restart etcd one member at a time, then check again with `{verify}`")
    return _(
        "before 3.6, upgrade every member to {version} or a later 3.5, one at a time. Then restart each once more, "
        "since a restart fixes this only on members that are already upgraded. Check again with `{verify}`",
        version=format_version(FIXES_MEMBERSHIP),
    )


SUPPORTED = _(
    "fleetrecover supports etcd {oldest} to {newest}", oldest=format_version(OLDEST), newest=format_version(NEWEST)
)
MANUAL_RECOVERY = _("recover by hand, as etcd's disaster recovery guide describes")


def blocking_version_findings(survey: Survey) -> Iterator[Finding]:
    """Yield the findings about versions, images and flags that forbid a remedy."""
    yield from _unsupported_version_findings(survey)
    yield from _downgrade_findings(survey)
    logs = [node.log for node in survey.nodes if node.log is not None]
    yield from _incompatible_image_findings(
        survey, newest_data_version(survey), lambda node: [node.log] if node.log is not None else logs
    )
    for node, own, found in _list_stopped_instances(survey):
        unknown = flags_rejected_by_version(own, found)
        if unknown:
            yield _unknown_flags_finding(survey, node, own, found, unknown)


UNSUPPORTED_VERSION = FindingType(
    "unsupported-version",
    Severity.ERROR,
    N_("{supported}, but {hosts}"),
    N_("upgrade etcd while it has a quorum, or {by_hand}"),
    forbids=("reset", "repair"),
    meaning=N_("fleetrecover does not support this version of etcd"),
)

VERSION_TOO_NEW = UNSUPPORTED_VERSION.with_wording(
    UNSUPPORTED_VERSION.message, N_("upgrade fleetrecover, or {by_hand}")
)


def _unsupported_version_findings(survey: Survey) -> Iterator[Finding]:
    """Yield one finding for all nodes whose etcd is too old or too new."""
    written = max((data_version_of_node(node) for node in survey.nodes), default=())
    found = {node.name: _likely_version(survey, node, written) for node in survey.nodes}
    bad = {name: version for name, version in found.items() if version and not is_supported(version)}
    if bad:
        newer = any(parse_version_numbers(version, 2) > NEWEST for version in bad.values())
        yield (VERSION_TOO_NEW if newer else UNSUPPORTED_VERSION).build_finding(
            next(iter(bad)),
            severity=Severity.WARNING if all(node.is_healthy for node in survey.nodes) else Severity.ERROR,
            supported=SUPPORTED,
            hosts=join_text(
                ", ", (_("{name} has {version}", name=name, version=version) for name, version in bad.items())
            ),
            by_hand=MANUAL_RECOVERY,
        )


def _likely_version(survey: Survey, node: NodeFacts, written: tuple[int, ...]) -> str:
    """Return the version that etcd reports, else the one that its data or image tag suggests, else "".

    Every cluster records 3.0 in its first seconds, and a tag may follow a private numbering. So a tag counts only if it
    is a 3.x that does not contradict `written`, the version of the cluster's newest data.
    """
    if node.status is not None and node.status.version:
        return node.status.version
    own = own_container(survey, node)
    tag, data = image_version(own) if own is not None and own.server is None else (), data_version_of_node(node)
    if data > NEWEST:
        return format_version(data)
    if tag[:1] == (3,) and written <= tag:
        return format_version(tag)
    return format_version(data) if data == written > (3, 0) else ""


def recheck_images_for_survivor(
    survey: Survey, survivor: str, dead: Collection[str], found: Iterable[Finding], *, joins: bool
) -> list[Finding]:
    """Return the findings with the images checked against the survivor's data, since the new cluster starts from that.

    Every host that is not dead gets a copy of that data. With `joins`, it joins the survivor's etcd instead.
    """
    source = survey.node(survivor)
    written = data_version_of_node(source)
    kept = [each for each in found if each.code != IMAGE_VERSION.code or not written]
    logs = [source.log] if source.log is not None else []
    images = list(_incompatible_image_findings(survey, written, lambda _: logs)) if written else []
    reported_hosts = {each.node for each in images}
    older = (
        each
        for each in _old_joiner_findings(survey, source, written)
        if joins and each.node not in {*reported_hosts, *dead}
    )
    return [*kept, *(each for each in images if each.node not in dead), *older]


def _list_stopped_instances(survey: Survey) -> Iterator[tuple[NodeFacts, Container, tuple[int, ...]]]:
    """Yield each node whose etcd is not running, with its instance and its image's version, or () if that is unknown."""
    wrong = images_with_misleading_tags(survey)
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is not None and node.status is None and own.server is None:  # k3s and RKE2 run their own etcd
            yield node, own, image_version(own) if own.image not in wrong else ()


def _incompatible_image_findings(
    survey: Survey, written_version: tuple[int, ...], reads: Callable[[NodeFacts], Sequence[Log]]
) -> Iterator[Finding]:
    """Report images that cannot read data of version `written_version`, or one of the WALs that `reads` gives for a node.

    A `written_version` below the oldest supported version is ignored, because every cluster starts at 3.0.
    """
    for node, own, found in _list_stopped_instances(survey):
        if (
            found
            and written_version >= OLDEST
            and not written_version <= found <= (written_version[0], written_version[1] + 1)
        ):
            yield _image_version_finding(survey, node, own, found, written_version)
        elif any(log.v2_data_blocks_start(found) for log in reads(node)):
            yield _image_rejects_v2_finding(survey, node, own, found)


def _old_joiner_findings(survey: Survey, source: NodeFacts, written: tuple[int, ...]) -> Iterator[Finding]:
    """Report hosts whose etcd is older than the survivor's, which alone sets the version of the new cluster."""
    wrong = images_with_misleading_tags(survey)
    own = {node.name: own_container(survey, node) for node in survey.nodes if node.is_accessible}
    runs = {name: _minor_version_of(survey.node(name), each, wrong) for name, each in own.items() if each is not None}
    first = runs.get(source.name, ())
    for name, version in runs.items():
        if version and version < first:
            yield _old_joiner_finding(survey, name, version, source.name, first, written)


def _minor_version_of(node: NodeFacts, own: Container, wrong: Collection[str]) -> tuple[int, ...]:
    """Return the minor version that a node's etcd reports, else that of its image tag."""
    if node.status is not None and node.status.version:
        return parse_version_numbers(node.status.version, 2)
    return image_version(own) if own.image not in wrong else ()


IMAGE_VERSION = FindingType(
    "image-version",
    Severity.ERROR,
    N_(
        "{node}: its image {image} is etcd {found}, but the data was written by {written}: an older etcd cannot read "
        "newer data"
    ),
    N_("give {node} {replacement}, then run the same command again"),
    forbids=("reset", "repair", "start"),
)

IMAGE_TOO_NEW = IMAGE_VERSION.with_wording(
    N_(
        "{node}: its image {image} is etcd {found}, but the data was written by {written}: etcd reads data from at "
        "most one minor version back"
    )
)


def _image_version_finding(
    survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...], written: tuple[int, ...]
) -> Finding:
    readers = join_text(_(" or "), map(format_version, (written, (written[0], written[1] + 1))))
    return (IMAGE_VERSION if found < written else IMAGE_TOO_NEW).build_finding(
        node.name,
        image=own.image,
        found=format_version(found),
        written=format_version(written),
        replacement=runtime_of(survey.fleet, node.host).manual_commands.of_version(readers),
        advice=_replace_container_advice(survey, node, own, find_image_of_version(node, own.image, written)),
    )


def _replace_container_advice(survey: Survey, node: NodeFacts, own: Container, image: str) -> str | None:
    """Return the advice that recreates a container from another image of its host; None if no command does that."""
    if not image or own.spec is None or first_supervisor_of(node, own) is not None:
        return None  # a supervisor would bring its own container back
    if own.forced or own.inside or own.name != own.original_name:
        return None  # a copy would reset the cluster, lose the data, or undo a run's fence
    rt = runtime_of(survey.fleet, node.host)
    create = rt.created_from(own.spec, image)
    if create is None:
        return None
    keep_as = f"{own.name}-{own.id[:12]}"
    command = OnHost(survey.fleet, node.host, manual.replace_container(rt.manual_commands, own.name, keep_as, create))
    return Message(_RECREATE_ON_RKE if is_rke(survey) else _RECREATE, image=image, command=command)


_RECREATE = N_("recreate the container from {image}, which is on that host: `{command}`, then `{recover}`")
_RECREATE_ON_RKE = N_(
    "recreate the container from {image}, which is on that host: `{command}`, then `{recover}`. Then correct the "
    "Kubernetes version in Rancher or in cluster.yml, or the next update brings the other image back"
)


IMAGE_REJECTS_V2 = IMAGE_VERSION.with_wording(
    N_(
        "{node}: its image {image} is etcd {found}, which cannot start on the WAL that it would get, because that WAL "
        "has v2 store requests"
    ),
    N_(
        "give {node} {replacement}, then run the same command again. Once all members are healthy, `{verify}` shows "
        "what to remove before the upgrade"
    ),
)


def _image_rejects_v2_finding(survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...]) -> Finding:
    previous = runtime_of(survey.fleet, node.host).manual_commands.of_version(format_version((found[0], found[1] - 1)))
    return IMAGE_REJECTS_V2.build_finding(node.name, image=own.image, found=format_version(found), replacement=previous)


JOINER_TOO_OLD = FindingType(
    "joiner-version",
    Severity.ERROR,
    N_(
        "{node}: its etcd is {found}, but the survivor {survivor} has {needed}, and an older etcd cannot join a newer "
        "cluster"
    ),
    N_("give {node} {replacement} without starting it, then run the same command again"),
    forbids=("reset",),
)

JOINER_CAN_RESEED = JOINER_TOO_OLD.with_wording(
    JOINER_TOO_OLD.message,
    N_(
        "give {node} {replacement} without starting it, then run the same command again; or add `--method reseed`: "
        "both versions can start on a copy of the data"
    ),
)


def _old_joiner_finding(
    survey: Survey, name: str, version: tuple[int, ...], survivor: str, first: tuple[int, ...], written: tuple[int, ...]
) -> Finding:
    both, newer = written <= version, runtime_of(survey.fleet, name).manual_commands.of_version(format_version(first))
    downgrade = (
        _(", or {survivor} one of {version}, which reads its data", survivor=survivor, version=format_version(version))
        if both
        else ""
    )
    return (JOINER_CAN_RESEED if both else JOINER_TOO_OLD).build_finding(
        name,
        found=format_version(version),
        survivor=survivor,
        needed=format_version(first),
        replacement=newer + downgrade,
    )


UNKNOWN_FLAG = FindingType(
    "unknown-flag",
    Severity.ERROR,
    N_("{node}: {instance} starts etcd {found} with {flags}, which that version rejects, so it exits at once"),
    N_(
        "`{run_config}` prints its command. Recreate it without those flags "
        "(--experimental-X became --X or --feature-gates=X=true), then run the same command again"
    ),
    forbids=("reset", "repair", "start"),
)


def _unknown_flags_finding(
    survey: Survey, node: NodeFacts, own: Container, found: tuple[int, ...], unknown: tuple[str, ...]
) -> Finding:
    flags = ", ".join(f"--{name}" for name in unknown)
    return UNKNOWN_FLAG.build_finding(
        node.name,
        instance=describe_instance(survey, node, own),
        found=format_version(found),
        flags=flags,
        run_config=Ours(("run-config", node.name, "--container", own.name)),
    )


DOWNGRADE_ENABLED = FindingType(
    "downgrade-enabled",
    Severity.ERROR,
    N_("a downgrade to {target} is enabled (in the data of {hosts}): an etcd that is stopped now may not start again"),
    N_(
        "with a quorum: `{cancel}`, or finish the downgrade; without a quorum: bring back enough members with etcd "
        "{target}, or restore a snapshot"
    ),
    forbids=("reset", "repair", "start"),
)


def _downgrade_findings(survey: Survey) -> Iterator[Finding]:
    targets = {node.name: node.db.downgrade for node in survey.nodes if node.db is not None and node.db.downgrade}
    if targets:
        by = survey.node(next(iter(targets)))
        line = manual.cancel_downgrade(runtime_of(survey.fleet, by.host).manual_commands, own_container(survey, by))
        cancel = format_ssh_line(survey.fleet, by.host, line)
        yield DOWNGRADE_ENABLED.build_finding(
            None, target=max(targets.values()), hosts=", ".join(targets), cancel=cancel
        )


RULES: tuple[Rule, ...] = (upgrade_findings,)
