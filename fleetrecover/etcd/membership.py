"""The cluster's membership as etcd derives it: from the latest snapshot, then from each change in the log.

Like etcd, this keeps two views: the *members* (names and URLs; server/etcdserver/api/membership, v3.5.16), and Raft's
configuration, the *voters* and *learners* (raftpb.ConfState). A conf change that etcd's ValidateConfigurationChange
rejects changes neither. One of its rules is a setting that no file records: the number of learners, by default one.
A further learner therefore counts only if a later entry shows that it joined, or if the database lists it
(`stores.complete_members_from_db`).

3.6 restarts with the members in its database instead (`bbolt.DbFacts.members`), and writes them to its .snap for
downgrades. Raft's configuration still comes from the snapshot and log. 3.7 takes that from the database too
(server/etcdserver/bootstrap.go, v3.7.1, buildConfStateFromV3store). `stores` compares the two.
"""

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.protobuf import BYTES, VARINT
from fleetrecover.language import _
from fleetrecover.util.parsing import load_json

ADD, REMOVE, UPDATE, ADD_LEARNER = 0, 1, 2, 3
BOOTSTRAP_TERM = 1
"""The term of the entries that a new cluster starts with; a leader's first term is 2."""
_ID = re.compile(r"[0-9a-f]{1,16}")
# Size limits in bytes for one member's JSON, the v2 store of a .snap, and a ConfState.
MAX_JSON = 1 << 20
LEARNERS_SINCE = (3, 4)
"""The first version with learners."""
PROMOTION_SINCE = (3, 4, 4)
"""The first version that promotes a learner beside a single voter (etcd-io/etcd#11633)."""
FORGETS_PROMOTIONS = ((3, 5, 0), (3, 5, 20))
"""From the first of these versions until the second, a promoted member stays a learner in the database (etcd-io/etcd#19557)."""

MAX_STORE = bounds.STORE
MAX_CONF_STATE = 1 << 16
ACTIONS = {ADD: "add", REMOVE: "remove", UPDATE: "update", ADD_LEARNER: "add-learner"}


def hex_id(value: int) -> str:
    """Spell a member or cluster id as etcd's tools do: hexadecimal, no leading zeros."""
    return format(value, "x")


def compute_member_id(peer_urls: Iterable[str], token: str) -> int:
    """The id of one of a cluster's first members, as `membership.NewMember` makes it (3.3 to 3.7)."""
    return _sha1_prefix_id("".join(sorted(peer_urls)).encode() + token.encode())


def compute_cluster_id(members: Iterable[int]) -> int:
    """The id of a cluster of these first members (`RaftCluster.genID`)."""
    return _sha1_prefix_id(b"".join(each.to_bytes(8, "big") for each in sorted(members)))


def _sha1_prefix_id(data: bytes) -> int:
    return int.from_bytes(hashlib.sha1(data, usedforsecurity=False).digest()[:8], "big")


@dataclass(frozen=True)
class Member:
    """One member. `name` and `client_urls` are empty until the member has started once and published them."""

    id: int
    name: str = ""
    peer_urls: tuple[str, ...] = ()
    client_urls: tuple[str, ...] = ()
    learner: bool = False


@dataclass(frozen=True)
class ConfState:
    """raftpb.ConfState, as far as etcd ever sets it; the rest is for joint consensus."""

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()


@dataclass(frozen=True)
class Configuration:
    """Members and raft's configuration at one index of the log.

    `members` is in the order of ids. `removed` holds the ids that can never come back. `over_limit` are the further
    learners that the log alone does not confirm, including those that were removed again.
    """

    members: tuple[Member, ...] = ()
    voters: frozenset[int] = frozenset()
    learners: frozenset[int] = frozenset()
    removed: frozenset[int] = frozenset()
    cluster_version: str = ""
    over_limit: tuple[Member, ...] = field(default=(), compare=False)

    def member_by_id(self, member_id: int) -> Member | None:
        for member in self.members:
            if member.id == member_id:
                return member
        return None


@dataclass(frozen=True)
class ConfChange:
    """One conf-change entry of the log.

    `action` is "add", "add-learner", "promote", "remove" or "update". `rejected` says why etcd ignores it; empty when
    it takes effect. `forced`: a removal without a request id: `--force-new-cluster` writes it
    (etcd server/etcdserver/raft.go, createConfigChangeEnts), and our reseed does.
    """

    index: int
    term: int
    action: str
    member_id: int
    member: Member | None = None
    rejected: str = ""
    forced: bool = False


@dataclass(frozen=True)
class Attributes:
    """A member's publication of its name and client URLs, an ordinary entry of the log."""

    index: int
    term: int
    member_id: int
    name: str
    client_urls: tuple[str, ...]


@dataclass(frozen=True)
class ClusterVersion:
    """The cluster version being set, an ordinary entry of the log."""

    index: int
    term: int
    version: str


Change = ConfChange | Attributes | ClusterVersion


@dataclass(frozen=True)
class VoterChange:
    """The entry at `index` made `member_id` a voter (`joined`), or removed it as one.

    `certain` is False for a removal covered by a snapshot, if it is unknown whether the id was a voter, a learner or
    neither.
    """

    index: int
    member_id: int
    joined: bool
    certain: bool = True
    forced: bool = False  # as in ConfChange


def parse_bounded_json(data: bytes, *, source: str, offset: int | None = None, limit: int = MAX_JSON) -> Any:
    """Parse JSON; FormatError instead of anything else, also for nesting that is too deep.

    More than `limit` bytes are refused: parsed they take many times as much memory.
    """
    return load_json(data, source, offset=offset, limit=limit)


def _require_json_object(value: Any, what: str, source: str, offset: int | None) -> dict[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise FormatError(_("{subject} is not an object", subject=what), source=source, offset=offset)
    return value


def _parse_url_list(value: Any, source: str, offset: int | None) -> tuple[str, ...]:
    if value is None:
        return ()
    if not isinstance(value, list) or not all(isinstance(url, str) for url in value):
        raise FormatError(_("expected a list of URLs"), source=source, offset=offset)
    return tuple(value)


def member_from_json(value: Mapping[str, Any], member_id: int, *, source: str, offset: int | None = None) -> Member:
    """Build a Member from etcd's JSON: `peerURLs`, `isLearner`, `name`, `clientURLs`, all optional."""
    name = value.get("name") or ""
    learner = value.get("isLearner") or False
    if not isinstance(name, str) or not isinstance(learner, bool):
        raise FormatError(_("a member's attributes have a wrong type"), source=source, offset=offset)
    return Member(
        id=member_id,
        name=name,
        peer_urls=_parse_url_list(value.get("peerURLs"), source, offset),
        client_urls=_parse_url_list(value.get("clientURLs"), source, offset),
        learner=learner,
    )


def parse_member_id(text: str, *, source: str = "", offset: int | None = None) -> int:
    """Read an id as etcd spells it in keys, hexadecimal; FormatError when it is not one."""
    if not _ID.fullmatch(text):
        raise FormatError(_("{text!r} is not a member id", text=text[:40]), source=source, offset=offset)
    return int(text, 16)


def parse_conf_state(data: bytes, *, source: str = "", base: int = 0) -> ConfState:
    """Parse raftpb.ConfState: {1 voters (3.3: nodes), 2 learners, …}."""
    if len(data) > MAX_CONF_STATE:
        raise FormatError(_("a configuration of {count} bytes", count=len(data)), source=source, offset=base)
    lists: dict[int, list[int]] = {1: [], 2: []}
    for item in protobuf.iter_fields(data, source=source, base=base):
        if item.number in lists:
            lists[item.number].extend(protobuf.parse_repeated_numbers(item, source=source))
    return ConfState(tuple(lists[1]), tuple(lists[2]))


def parse_conf_change(data: bytes, *, index: int, term: int, source: str, base: int = 0) -> ConfChange:
    """Parse raftpb.ConfChange {1 id, 2 type, 3 node id, 4 context}; the context is JSON.

    For additions it is membership.ConfigChangeContext, a member with `isPromote`; for updates a member. When etcd is
    bootstrapped it holds the member with its name, when one is added without.
    """
    found = protobuf.parse_message(data, {1: VARINT, 2: VARINT, 3: VARINT, 4: BYTES}, source=source, base=base)
    kind, member_id = protobuf.number_in_field(found, 2), protobuf.number_in_field(found, 3)
    if kind not in ACTIONS:
        raise FormatError(
            _("conf change of type {kind} is not one that etcd writes", kind=kind), source=source, offset=base
        )
    if kind == REMOVE:
        return ConfChange(index, term, ACTIONS[kind], member_id, forced=protobuf.number_in_field(found, 1) == 0)
    context = protobuf.bytes_in_field(found, 4)
    value = _require_json_object(
        parse_bounded_json(context, source=source, offset=base), _("the context of a conf change"), source, base
    )
    member = member_from_json(value, member_id, source=source, offset=base)
    promote = bool(value.get("isPromote")) and kind in (ADD, ADD_LEARNER)
    return ConfChange(index, term, "promote" if promote else ACTIONS[kind], member_id, member)


@dataclass
class Roster:
    """A mutable configuration that starts from a snapshot at `base` and applies the log's changes in order.

    `voter_changes` are the changes that took effect, without the bootstrap entries. `removed_at` has the index by which
    each id was removed, as far as known. `updated_at` is the index of the last peer URL change. `joined` are the ids
    that are known to have been accepted.
    """

    members: dict[int, Member] = field(default_factory=dict)
    voters: set[int] = field(default_factory=set)
    learners: set[int] = field(default_factory=set)
    removed: set[int] = field(default_factory=set)
    cluster_version: str = ""
    base: int = 0
    voter_changes: list[VoterChange] = field(default_factory=list)
    _: KW_ONLY
    joined: set[int] = field(default_factory=set)
    over_limit: dict[int, Member] = field(default_factory=dict)
    removed_at: dict[int, int] = field(init=False)
    updated_at: int = field(init=False)
    _owners: dict[str, set[int]] = field(init=False, repr=False)

    def __post_init__(self) -> None:
        self.removed_at = dict.fromkeys(self.removed, self.base)
        self.updated_at = self.base
        self._owners = {}
        for member in self.members.values():
            self._index_peer_urls(member)

    def to_configuration(self) -> Configuration:
        return Configuration(
            members=tuple(self.members[key] for key in sorted(self.members)),
            voters=frozenset(self.voters),
            learners=frozenset(self.learners),
            removed=frozenset(self.removed),
            cluster_version=self.cluster_version,
            over_limit=tuple(self.over_limit.values()),
        )

    def apply_change(self, change: Change) -> Change:
        """Take one entry's change; return it, with `rejected` filled in when etcd would ignore it."""
        if isinstance(change, ClusterVersion):
            self.cluster_version = change.version
            return change
        if isinstance(change, Attributes):
            known = self.members.get(change.member_id)
            if known is not None:
                self.members[known.id] = replace(known, name=change.name, client_urls=change.client_urls)
            return change
        rejected = self._reason_to_reject(change) or self._check_learner_limit(change)
        if rejected:
            return replace(change, rejected=rejected)
        voted = change.member_id in self.voters
        self._apply_conf_change(change)
        votes = change.member_id in self.voters
        if voted != votes and not _is_bootstrap_entry(change):
            self.voter_changes.append(VoterChange(change.index, change.member_id, votes, forced=change.forced))
        return change

    def _reason_to_reject(self, change: ConfChange) -> str:
        """Say why etcd's ValidateConfigurationChange (3.3 to 3.5) would ignore this change; empty if it would not."""
        if change.member_id in self.removed:
            return _("the id was removed before")
        known = self.members.get(change.member_id)
        if change.action == "promote":
            if known is None:
                return _("no such member")
            return "" if known.learner else _("the member is not a learner")
        if change.action in ("remove", "update"):
            if known is None and change.member_id not in self.over_limit:
                return _("no such member")
        elif known is not None:
            return _("the member exists")
        if change.member is not None:
            own = {change.member_id}
            if any(self._owners.get(url, own) - own for url in change.member.peer_urls):
                return _("a peer URL is taken")
        return ""

    def _check_learner_limit(self, change: ConfChange) -> str:
        if change.action != "add-learner" or change.member is None:
            return ""
        if not self.learners or change.member_id in self.joined:
            self.over_limit.pop(change.member_id, None)  # a retry within the same second has the same id
            return ""
        self.over_limit[change.member_id] = replace(change.member, learner=True)
        return _("there are too many learners")

    def _apply_conf_change(self, change: ConfChange) -> None:
        member_id = change.member_id
        if change.action == "remove":
            self._unindex_peer_urls(self.members.pop(member_id, Member(member_id)))
            self.voters.discard(member_id)
            self.learners.discard(member_id)
            self.removed.add(member_id)
            self.removed_at[member_id] = change.index
        elif change.action == "promote":
            self.members[member_id] = replace(self.members[member_id], learner=False)
            self.learners.discard(member_id)
            self.voters.add(member_id)
        elif change.action == "update":
            assert change.member is not None
            known = self.members[member_id]
            self._unindex_peer_urls(known)
            self.members[member_id] = replace(known, peer_urls=change.member.peer_urls)
            self._index_peer_urls(self.members[member_id])
            self.updated_at = change.index
        else:
            assert change.member is not None
            learner = change.action == "add-learner"
            self.members[member_id] = replace(change.member, learner=learner or change.member.learner)
            self._index_peer_urls(self.members[member_id])
            (self.learners if learner else self.voters).add(member_id)

    def _index_peer_urls(self, member: Member) -> None:
        """Index the member's peer URLs. Scanning all members at each change would take quadratic time."""
        for url in member.peer_urls:
            self._owners.setdefault(url, set()).add(member.id)

    def _unindex_peer_urls(self, member: Member) -> None:
        for url in member.peer_urls:
            self._owners[url].discard(member.id)


def _is_bootstrap_entry(change: ConfChange) -> bool:
    """Return whether this is a bootstrap entry. A reset of a wiped member that never had a leader has that term too."""
    return change.term <= BOOTSTRAP_TERM and not change.forced


def removal_indexes_in_snapshot(roster: Roster, changes: Iterable[Change]) -> dict[int, int]:
    """Return the index by which each id was removed, from `roster` and the entries that its snapshot covers."""
    removals = (change for change in changes if isinstance(change, ConfChange) and change.action == "remove")
    removed_at = {change.member_id: change.index for change in removals if change.member_id in roster.removed}
    return {**roster.removed_at, **removed_at}


def voter_changes_in_snapshot(voters: Iterable[int], changes: Sequence[Change]) -> tuple[VoterChange, ...]:
    """Return the voter changes among `changes` (in log order), all covered by a snapshot with these voters.

    The snapshot has the final state, so the changes are reverted one by one. An addition that the snapshot does not
    confirm was rejected, as was a removal after which the member still votes. Only an earlier entry can show that a
    removed member was a voter. Without one, the change is not `certain`.
    """
    roles: dict[int, str] = {}
    differences: list[tuple[ConfChange, str]] = []
    for change in changes:
        if not isinstance(change, ConfChange) or change.action == "update":
            continue
        if not _is_bootstrap_entry(change):
            differences.append((change, roles.get(change.member_id, "")))
        roles[change.member_id] = change.action
    now = set(voters)
    found: list[VoterChange] = []
    for change, before in reversed(differences):
        member_id = change.member_id
        if change.action in ("add", "promote") and member_id in now:
            found.append(VoterChange(change.index, member_id, joined=True))
            now.discard(member_id)
        elif change.action == "remove" and member_id not in now and before in ("add", "promote", ""):
            found.append(VoterChange(change.index, member_id, joined=False, certain=bool(before), forced=change.forced))
            if before:
                now.add(member_id)
    return tuple(reversed(found))


def replay_membership_changes(
    start: Roster, changes: Iterable[Change], commit: int
) -> tuple[Configuration, Configuration, tuple[ConfChange, ...]]:
    """Apply `changes` (in log order) to `start`, which is used up.

    Returns the configuration at `commit`, the one at the end of the log, and the conf changes above commit.
    """
    at_commit: Configuration | None = None
    above: list[ConfChange] = []
    changes = list(changes)
    start.joined.update(
        change.member_id
        for change in changes
        if isinstance(change, Attributes) or (isinstance(change, ConfChange) and change.action in ("promote", "update"))
    )
    for change in changes:
        if change.index > commit and at_commit is None:
            at_commit = start.to_configuration()
        applied = start.apply_change(change)
        if change.index > commit and isinstance(applied, ConfChange):
            above.append(applied)
    at_end = start.to_configuration()
    return at_commit or at_end, at_end, tuple(above)


def parse_v2_store_members(
    data: bytes, *, source: str, base: int = 0
) -> tuple[dict[int, Member], frozenset[int], str, dict[str, Any]]:
    """Read members, removed ids and the cluster version from the JSON of etcd's v2 store.

    Its shape: {"Root": {"Children": {"0": {"Children": {"members": …, "removed_members": …, "version": …}}}}}, where a
    directory has `Children`, a key has `Value`. `members/<hex id>` has `raftAttributes` and `attributes`, both
    JSON in a string; `removed_members` has one key per hex id. Written by 3.3 to 3.5 as the whole v2 store, by 3.6
    with just these three. Raises FormatError.
    """
    top = _require_json_object(
        parse_bounded_json(data, source=source, offset=base, limit=MAX_STORE), _("the v2 store"), source, base
    )

    def child(node: dict[str, Any], name: str) -> dict[str, Any]:
        children = _require_json_object(node.get("Children"), _("the parent of {name!r}", name=name), source, base)
        return _require_json_object(children.get(name), repr(name), source, base)

    def value_of(node: dict[str, Any]) -> str:
        value = node.get("Value")
        if value is None:
            return ""
        if not isinstance(value, str):
            raise FormatError(_("a value in the v2 store is not a string"), source=source, offset=base)
        return value

    root = _require_json_object(top.get("Root"), _("the v2 store's root"), source, base)
    cluster = child(root, "0")
    members: dict[int, Member] = {}
    for key, entry in _require_json_object(child(cluster, "members").get("Children"), "members", source, base).items():
        member_id = parse_member_id(key, source=source, offset=base)
        node = _require_json_object(entry, _("member {member}", member=key), source, base)
        merged: dict[str, Any] = {}
        for part in ("raftAttributes", "attributes"):
            raw = value_of(child(node, part))
            if raw:
                parsed = parse_bounded_json(raw.encode("utf-8", "surrogatepass"), source=source, offset=base)
                merged.update(_require_json_object(parsed, part, source, base))
        members[member_id] = member_from_json(merged, member_id, source=source, offset=base)
    removed = frozenset(
        parse_member_id(key, source=source, offset=base)
        for key in _require_json_object(
            child(cluster, "removed_members").get("Children"), _("removed members"), source, base
        )
    )
    return members, removed, value_of(child(cluster, "version")), top
