"""Decide whether a cluster without quorum can be reseeded, and what each host would get.

With etcd stopped, every reachable member gets the survivor's data under its own member id, in a new term, with the
removal of all other members appended to the log. All then start from their unchanged definitions and Raft elects a
leader. A host that has lost its definition gets one derived from the survivor's. These rules keep it safe:
- Every target gets the same log, all of it committed. A member with a shorter log could elect a leader that lacks
  entries.
- Every other member is removed. If it returned with a different log it could become leader, or the leader could count
  it as up to date and acknowledge writes alone.
- The new term is far above any on disk, and has no votes. An isolated member raises its term once per election timeout,
  at most about 10^7 times a year.
- No member starts before all data is complete and read back. etcd starts silently on a truncated log, and with no data
  it starts as a new voter under its old id. Two such members form an empty cluster that acknowledges writes.

Anything not known to be safe is refused with a reason code. A reset remains possible.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.distributions import (
    k3s_or_rke2_server_of,
    missing_token_advice,
    server_directory_with_foreign_ca,
)
from fleetrecover.cluster.instances import (
    derive_member_definition,
    describe_instance,
    instance_noun_for,
    own_container,
    own_instance_name,
)
from fleetrecover.cluster.members import ClusterMember, host_of_url, members_of_configuration, port_of_url
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import find_misplaced_members
from fleetrecover.cluster.replica import Replica, find_rebootstrapped_hosts
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.cluster.versions import etcd_version_of
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.errors import FleetRecoverError
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.etcd.membership import hex_id
from fleetrecover.etcd.seed import MARGIN, Seed
from fleetrecover.etcd.stores import Differences, diff_wal_and_db_members
from fleetrecover.facts import RESEED, Definition, NodeFacts, Role, Survey
from fleetrecover.language import _, format_text, join_text
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.join import why_cannot_be_added
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import salvage
from fleetrecover.util.text import parse_version_numbers

HIGHEST_TERM = 1 << 62
"""The highest usable term. Raft has 64 bits, but etcd's JSON is read with 63."""
FROM_DATABASE = (3, 6)
"""From this version on, etcd reads its membership from the database instead of the `.snap` file and the WAL."""
TESTED_VERSIONS = ((3, 2), (3, 3), (3, 4), (3, 5), (3, 6), (3, 7))
"""The etcd versions on which reseeding has been tested."""
WAL_SEGMENT = 64 * 1024 * 1024
"""Bytes in a WAL segment. etcd preallocates one more at start-up."""
DB_GROWTH = 16 * 1024 * 1024
"""Bytes by which bbolt grows its file, which may therefore be that much larger than the part in use."""


@dataclass(frozen=True)
class Refusal:
    """A reason against a reseed, with a stable `code`. `host` is None if it concerns the whole cluster."""

    host: str | None
    code: str
    reason: str


@dataclass(frozen=True)
class SeedTarget:
    """A host that gets the survivor's data, and its member."""

    host: str
    member: ClusterMember


@dataclass(frozen=True)
class ReseedSpec:
    """A reseed: the source log, the new term, the targets (`heirs`) and the members that are removed.

    `part` is the directory of the run on the survivor that holds the source data; `log` is the log in it.
    """

    survivor: str
    log: Log
    term: int
    heirs: tuple[SeedTarget, ...]
    removed: tuple[ClusterMember, ...]
    part: str = "original"

    def seed_for(self, target: SeedTarget) -> Seed:
        """Return the log that a target gets."""
        return Seed.from_log(self.log, target.member.id, self.term, [member.id for member in self.removed])

    @property
    def single_member_seed(self) -> Seed:
        """The log of the disposable copy that is booted in isolation: one term later, with every other member removed."""
        others = [member for target in self.heirs if (member := target.member).id != self.log.node_id]
        gone = [member.id for member in (*self.removed, *others)]
        return Seed.from_log(self.log, self.log.node_id, self.term + 1, gone)

    @property
    def last_index(self) -> int:
        """The last index of every new log, which is also its commit index."""
        return self.log.last.index + len(self.removed)

    @property
    def voters(self) -> frozenset[int]:
        """The voters after the reseed."""
        return self.log.configuration_at_end.voters - {member.id for member in self.removed}

    @property
    def hosts(self) -> tuple[str, ...]:
        return tuple(target.host for target in self.heirs)


def build_reseed_spec(
    survey: Survey, options: RecoverOptions, survivor: str, bump: int = 0, *, excluded_hosts: Collection[str] = ()
) -> ReseedSpec | tuple[Refusal, ...]:
    """Return the reseed from that survivor, or every reason against it. `wish.dead` must be resolved to hosts and ids.

    `bump` is by how much its revision is to be raised. The members on the `excluded_hosts` are removed.
    """
    source = survey.node(survivor)
    if source.log is None:
        return (Refusal(survivor, "no-log", _("{survivor}'s WAL is unreadable", survivor=survivor)),)
    log = source.log
    members = members_of_configuration(survey, log.configuration_at_end)
    targets = tuple(
        SeedTarget(member.host, member)
        for member in members
        if member.host is not None
        and member.host not in excluded_hosts
        and _is_reachable_and_not_dead(survey, options, member)
    )
    kept = {target.member.id for target in targets}
    removed = tuple(member for member in members if member.id not in kept)
    found = ReseedSpec(
        survivor, log, choose_new_term(survey), targets, removed, "original" if source.pair is None else salvage.PART
    )
    refused = (
        *_cluster_refusals(survey, found),
        *_survivor_data_refusals(survey, source, log),
        *(why for target in targets for why in _host_refusals(survey, survey.node(target.host), target.member, source)),
        *(Refusal(host, "left-out", why) for host, why in options.confirmed_left_out if host in found.hosts),
        *(_revision_bump_refusals(survey, source, found) if bump else ()),
    )
    return refused or found


def reseed_spec_for_usable_hosts(ctx: PlanContext) -> ReseedSpec | tuple[Refusal, ...]:
    """Return the reseed of the hosts that can take part, or every reason against it.

    A host is dropped if it could not join by any method, or if no other method could recover this survivor.
    """
    survivor = ctx.survivor_node
    found = build_reseed_spec(ctx.survey, ctx.options, survivor.name, ctx.revision_bump)
    if isinstance(found, ReseedSpec):
        return found
    has_no_choice = (
        k3s_or_rke2_server_of(ctx.survey, survivor) is not None or bool(survivor.damage) or survivor.pair is not None
    )
    unfit = {each.host for each in found if each.host not in (None, survivor.name) and each.code not in _UNSAFE}
    without = [
        node.name
        for node in ctx.survey.nodes
        if node.name in unfit and (has_no_choice or why_cannot_be_added(ctx, node, survivor))
    ]
    return (
        build_reseed_spec(ctx.survey, ctx.options, survivor.name, ctx.revision_bump, excluded_hosts=without)
        if without
        else found
    )


_UNSAFE = ("cannot-fence", "fork", "no-place", "other-cluster", "other-member", "same-member", "unit", "wrong-host")
"""The refusals that doubt a host's data or its fence. Going on without that host would not answer them."""


def _is_reachable_and_not_dead(survey: Survey, options: RecoverOptions, member: ClusterMember) -> bool:
    return member.host is not None and survey.node(member.host).is_accessible and not member.is_named_in(options.dead)


def choose_new_term(survey: Survey) -> int:
    """Return a term far above any that a reachable disk or running etcd has seen, or that an earlier recovery began."""
    known: list[int | None] = []
    for node in survey.nodes:
        # Clients have seen that term, even if the run was undone or its data is given up.
        known += [run_dir.reset_proof.term for run_dir in node.run_dirs if run_dir.is_closed and run_dir.reset_proof]
        known += [node.log.hard_state.term, node.log.last.term] if node.log is not None else []
        known += [node.status.raft_term] if node.status is not None else []
        known += [node.db.term] if node.db is not None else []
    return max((term for term in known if term is not None), default=0) + MARGIN


# --- refusals: the cluster ---


def _cluster_refusals(survey: Survey, reseed: ReseedSpec) -> Iterator[Refusal]:
    if reseed.term > HIGHEST_TERM:
        yield Refusal(
            None,
            "term-too-high",
            _("the highest known term, {term}, leaves no room for a new term", term=reseed.term - MARGIN),
        )
    # The targets are the only remaining members, so their number needs no check.
    if reseed.log.node_id not in reseed.voters:
        yield Refusal(
            reseed.survivor,
            "not-a-voter",
            _("{survivor} is not a voter in its own member list", survivor=reseed.survivor),
        )
    yield from _version_refusals(survey, reseed)
    wrong = find_misplaced_members(survey, [target.member for target in reseed.heirs])
    for one in wrong:
        text = _(
            "{host} has the data of a member whose peer URL is that of {names}",
            host=one.host,
            names=", ".join(one.named),
        )
        yield Refusal(one.host, "wrong-host", text)
    yield from _duplicate_member_refusals(survey)


def _duplicate_member_refusals(survey: Survey) -> Iterator[Refusal]:
    """Refuse two hosts with one member's data: both would run as that member."""
    ids = Counter(node.log.node_id for node in survey.nodes if node.is_accessible and node.log is not None)
    for node in survey.nodes:
        if node.is_accessible and node.log is not None and ids[node.log.node_id] > 1:
            text = _(
                "{node} and another host both have the data of member {node_id:x}",
                node=node.name,
                node_id=node.log.node_id,
            )
            yield Refusal(node.name, "same-member", text)


def _version_refusals(survey: Survey, reseed: ReseedSpec) -> Iterator[Refusal]:
    images = {host: own.image_id for host in reseed.hosts if (own := own_container(survey, survey.node(host)))}
    # a host without a definition will run the survivor's image
    version_by_host = {
        host: etcd_version_of(survey, survey.node(host if host in images else reseed.survivor)) for host in reseed.hosts
    }
    minors = {parse_version_numbers(version, 2) for version in version_by_host.values()}
    if len(set(images.values())) != 1 and not _are_versions_compatible(minors):
        details = join_text(
            ", ", (format_text("{} {}", host, version or _("not known")) for host, version in version_by_host.items())
        )
        text = _("cannot confirm that all hosts run the same or adjacent etcd versions: {details}", details=details)
        yield Refusal(None, "versions-differ", text)
    survivor = survey.node(reseed.survivor)
    stored = survivor.db.cluster_version if survivor.db is not None else ""
    version = version_by_host.get(reseed.survivor) or stored or reseed.log.configuration_at_end.cluster_version
    newest = max(parse_version_numbers(version, 2), *minors)
    if newest not in TESTED_VERSIONS:
        tried = ", ".join(f"{major}.{minor}" for major, minor in TESTED_VERSIONS)
        yield Refusal(
            None,
            "version-untried",
            _(
                "reseed is tested on etcd {tested_versions}, and this version is {version}",
                tested_versions=tried,
                version=version or _("not known"),
            ),
        )
    elif newest >= FROM_DATABASE:
        yield from _membership_mismatch_refusals(survivor, reseed.log)


def _are_versions_compatible(minors: Collection[tuple[int, ...]]) -> bool:
    """Return whether the versions can share a cluster during an upgrade: all known, and at most one minor version
    apart.

    Whether each can read the survivor's data is checked in `cluster.versions`.
    """
    oldest = min(minors, default=())
    return bool(oldest) and max(minors) <= (oldest[0], oldest[1] + 1)


def _membership_mismatch_refusals(survivor: NodeFacts, log: Log) -> Iterator[Refusal]:
    """Refuse if database and WAL list different members: the removals are computed from the WAL's list."""
    wrong = diff_wal_and_db_members(log, survivor.db) if survivor.db is not None else Differences()
    details = {
        m.id: m.name or hex_id(m.id) for m in (*wrong.ghosts, *wrong.stale_learners, *wrong.missing, *wrong.moved)
    }
    if details:
        names = ", ".join(details.values())
        text = _(
            "{survivor}'s database and WAL disagree about {names}, and etcd uses the database at startup",
            survivor=survivor.name,
            names=names,
        )
        yield Refusal(survivor.name, "stores-differ", text)
    if log.by_record:
        text = _(
            "{survivor}'s WAL has a snapshot record but no matching .snap file, and reseed is not tested on such data",
            survivor=survivor.name,
        )
        yield Refusal(survivor.name, "no-snap", text)


# --- refusals: the survivor's data ---


def _survivor_data_refusals(survey: Survey, survivor: NodeFacts, log: Log) -> Iterator[Refusal]:
    name, db = survivor.name, survivor.db
    if db is None:
        yield Refusal(name, "no-database", _("{name}'s database cannot be read", name=name))
    elif Replica.from_node_disk(survivor).has_applied_past_log:
        text = _(
            "{name}'s database has applied entry {consistent_index}, but its WAL ends at {index}",
            name=name,
            consistent_index=db.consistent_index,
            index=log.last.index,
        )
        yield Refusal(name, "database-ahead", text)
    if db is not None and db.downgrade:
        text = _("a cluster downgrade is enabled, and etcd 3.5 cannot restart on such data, reseeded or not")
        yield Refusal(name, "downgrade", text)
    if db is not None and any(index > db.consistent_index for index in survivor.received):
        text = _("{name} received a newer database from a leader and never applied it", name=name)
        yield Refusal(name, "newer-database", text)
    if log.grafted:
        yield Refusal(
            name, "grafted", _("{name}'s WAL has entries of one history appended to those of another", name=name)
        )
    wiped = find_rebootstrapped_hosts(survey)
    for node in survey.nodes:
        if node is survivor or node.log is None or not node.is_accessible or node.name in wiped:
            continue
        # Data from another cluster or a diverged log may hold acknowledged writes that the survivor lacks.
        if node.log.cluster_id != log.cluster_id:
            text = _(
                "{node}'s data belongs to cluster {cluster_id:x}, but {name}'s to {other_cluster_id:x}",
                node=node.name,
                cluster_id=node.log.cluster_id,
                name=name,
                other_cluster_id=log.cluster_id,
            )
            yield Refusal(node.name, "other-cluster", text)
        elif compare_logs(node.log, log).fork is not None:
            yield Refusal(
                node.name, "fork", _("the logs of {node} and {name} have diverged", node=node.name, name=name)
            )


# --- refusals: one host ---


def _host_refusals(survey: Survey, node: NodeFacts, member: ClusterMember, survivor: NodeFacts) -> Iterator[Refusal]:
    name, data = node.name, node.data
    yield from _definition_refusals(survey, node, member, survivor)
    if (found := first_host_obstacle_finding(survey, node, survivor)) is not None:
        yield Refusal(name, "files" if list_tls_file_faults(node) else found.code, found.message)
    rt = runtime_of(survey.fleet, node.host)
    why = rt.cannot_fence(node.cli_version) if node.cli_version is not None else ""
    if why:
        yield Refusal(name, "cannot-fence", format_text("{}: {}", name, why))
    if units_starting_etcd(survey, node):
        yield Refusal(
            name,
            "unit",
            _(
                "{name}: the unit {units} starts its etcd",
                name=name,
                units=next(iter(units_starting_etcd(survey, node))),
            ),
        )
    foreign = [c for c in node.own_containers if c.runs_or_autostarts and c.is_removed_on_stop]
    if foreign:
        yield Refusal(
            name,
            "cannot-fence",
            _("{name}: container {foreign} would be deleted when it stops", name=name, foreign=foreign[0].name),
        )
    if node.log is not None and node.log.node_id != member.id and not Replica.from_node(node).is_empty:
        text = _(
            "{name}'s data belongs to member {node_id:x}, but the host is member {member_id:x}",
            name=name,
            node_id=node.log.node_id,
            member_id=member.id,
        )
        yield Refusal(name, "other-member", text)
    if data is None:
        yield Refusal(name, "no-place", _("{name}: its data directory could not be inspected", name=name))
        return
    if data.wal:
        yield Refusal(
            name, "wal-apart", _("{name}: its etcd uses a separate WAL directory, {wal}", name=name, wal=data.wal)
        )
    if data.inner:
        yield Refusal(
            name, "scattered", _("{name}: in its data directory, {paths}", name=name, paths=", ".join(data.inner))
        )
    is_refounded = bool(server_directory_with_foreign_ca(survey, node, survivor))
    if why := missing_token_advice(survey, node, is_refounded=is_refounded):
        yield Refusal(name, "no-token", why)
    yield from _disk_space_refusals(survey, node, survivor)


def _definition_refusals(
    survey: Survey, node: NodeFacts, member: ClusterMember, survivor: NodeFacts
) -> Iterator[Refusal]:
    """Refuse unless the host's own instance can start unchanged as that member, or a missing one can be derived."""
    own = own_container(survey, node)
    if own is None:
        if why := _why_cannot_derive_definition(survey, node, member, survivor):
            text = _(
                "{node} has no etcd {noun} of its own, and {reason}",
                node=node.name,
                noun=instance_noun_for(survey, node),
                reason=why,
            )
            yield Refusal(node.name, "no-definition", text)
        return
    if own.forced:
        yield Refusal(
            node.name,
            "force-flag",
            _(
                "{node}: {instance} has --force-new-cluster",
                node=node.name,
                instance=describe_instance(survey, node, own),
            ),
        )
    if own.spec is None or own.config is None or own.config.opaque:
        text = _(
            "{node}: {instance} cannot be reproduced: {spec_problem}",
            node=node.name,
            instance=describe_instance(survey, node, own),
            spec_problem=own.spec_problem or _("its command is not known"),
        )
        yield Refusal(node.name, "opaque", text)
    elif own.peer_urls and not _hosts_and_ports(own.peer_urls) & _hosts_and_ports(member.peer_urls):
        text = _(
            "{node}: {instance} advertises {own_peer_urls}, but its member is registered at {member_peer_urls}",
            node=node.name,
            instance=own.name,
            own_peer_urls=", ".join(own.peer_urls),
            member_peer_urls=", ".join(member.peer_urls),
        )
        yield Refusal(node.name, "wrong-address", text)


def derive_reseed_definition(
    survey: Survey, node: NodeFacts, survivor: NodeFacts, model: Definition
) -> tuple[Definition, tuple[str, ...]]:
    """Return a definition derived from the survivor's `model` for a member that has none, and the values that were
    replaced.

    Like a joiner's, it has `--initial-cluster-state=existing`, so it never bootstraps a new cluster on an empty disk.
    """
    assert survivor.log is not None
    members, rt = (
        members_of_configuration(survey, survivor.log.configuration_at_end),
        runtime_of(survey.fleet, node.host),
    )
    spec, replaced = derive_member_definition(survey, members, node, model, survivor.hostname)
    mine = rt.config(spec).name
    cluster: dict[str, str] = {}
    for member in members:
        name = member.name if member.name not in ("", mine, *cluster) else hex_id(member.id)
        cluster[mine if member.host == node.name else name] = ",".join(member.peer_urls)
    return rt.joiner(spec, name=own_instance_name(survey, node), initial_cluster=cluster), replaced


def _why_cannot_derive_definition(survey: Survey, node: NodeFacts, member: ClusterMember, survivor: NodeFacts) -> str:
    """Return why the survivor's definition cannot be adapted for a member that has none; empty if it can."""
    model, rt = own_container(survey, survivor), runtime_of(survey.fleet, node.host)
    if model is None or model.spec is None or model.config is None or model.config.opaque:
        return _("the survivor has no definition to copy")
    if type(rt) is not type(runtime_of(survey.fleet, survivor.host)):
        return _("{survivor} runs etcd in another way", survivor=survivor.name)
    if rt.within(model.spec):
        return _("{program} has to be installed there first", program=rt.within(model.spec))
    if left := [c.name for c in node.containers if c.role is not Role.ISOLATED]:
        return _("an unfinished run left {left} there", left=left[0])
    try:
        spec, __ = derive_reseed_definition(survey, node, survivor, model.spec)
    except FleetRecoverError as error:
        return _("{survivor}'s definition cannot be adapted: {error}", survivor=survivor.name, error=error.message)
    config = rt.config(spec)
    if not _hosts_and_ports(config.advertise_peer_urls) & _hosts_and_ports(member.peer_urls):
        return _(
            "a copy of {survivor}'s definition would not advertise its peer URL {peer_urls}",
            survivor=survivor.name,
            peer_urls=", ".join(member.peer_urls),
        )
    if node.data is not None and rt.on_host(spec, config.data_dir) not in (node.data.path, node.data.real):
        return _(
            "a copy of {survivor}'s definition would not use its data directory {path}",
            survivor=survivor.name,
            path=node.data.path,
        )
    return ""


def _hosts_and_ports(urls: Sequence[str]) -> set[tuple[str, int]]:
    return {(host_of_url(url), port_of_url(url)) for url in urls}


def wal_bytes_used(log: Log) -> int:
    """Return roughly how many bytes of a WAL are in use. Every segment but the last is full."""
    return (len(log.segments) - 1) * WAL_SEGMENT + log.tail.offset


def max_seed_bytes(survivor: NodeFacts) -> int:
    """Return an upper bound in bytes for a copy of the survivor's data. Moving that data does not change it."""
    database = survivor.db.size if survivor.db is not None else 0
    segments = len(survivor.log.segments) if survivor.log is not None else 0
    return database + DB_GROWTH + segments * WAL_SEGMENT


def _revision_bump_refusals(survey: Survey, survivor: NodeFacts, reseed: ReseedSpec) -> Iterator[Refusal]:
    """Refuse if the bumped source for several hosts cannot be staged; see `steps.BumpSeed`."""
    if len(reseed.heirs) == 1 or survivor.data is None:
        return
    if reseed.log.configuration_at_end.voters == {reseed.log.node_id}:
        text = _(
            "{survivor} is the only voter beside learners, so its revision can be raised only by a reset",
            survivor=survivor.name,
        )
        yield Refusal(survivor.name, "sole-voter", text)
    if not any(_disk_space_refusals(survey, survivor, survivor)):  # otherwise it is refused already
        yield from _disk_space_refusals(survey, survivor, survivor, more_copies=1)


def _disk_space_refusals(
    survey: Survey, node: NodeFacts, survivor: NodeFacts, more_copies: int = 0
) -> Iterator[Refusal]:
    """Refuse if the new data does not fit beside the old. The survivor boots a second copy; k3s and RKE2 make one at
    start-up.
    """
    assert node.data is not None
    copies = more_copies + (2 if node is survivor or k3s_or_rke2_server_of(survey, node) else 1)
    copies += node is survivor and survivor.pair is not None  # the assembled pair
    wanted = max_seed_bytes(survivor) * copies + WAL_SEGMENT
    run_dirs = [
        run_dir
        for run_dir in node.open_run_dirs()
        if run_dir.manifest is not None and run_dir.manifest.method == RESEED
    ]
    # Data from an earlier attempt is either reused or deleted, so its space counts as free.
    made = sum((each.partial or each.work) + each.booted + each.bumped for each in run_dirs) * max_seed_bytes(survivor)
    if node.data.free + made < wanted:
        short = _(
            "{node}: {wanted:,.0f} MB are needed next to its data, only {free:,.0f} MB are free",
            node=node.name,
            wanted=wanted / 1e6,
            free=node.data.free / 1e6,
        )
        yield Refusal(node.name, "no-space", short)


def join_refusal_reasons(refusals: Sequence[Refusal]) -> str:
    """Join the distinct reasons into one sentence."""
    return join_text("; ", dict.fromkeys(each.reason for each in refusals))
