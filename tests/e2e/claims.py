"""The witness's rules: what a screen claims, held against what a client has seen. They are pure, and read the screen as text."""

import gzip
import re
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

ELECTION_TIMEOUTS = 4
"""An election begins within two timeouts, and a split vote repeats it."""
_WORDS_FOR_A_FALL = r"revision (?:goes|has gone) (?:back )?down|revision may be lower|not raised: it may fall"
_NOT_CHOSEN = (
    r"left out another etcd on this host: .*?, with its data in \S+"
    r"|`[^`]*` recovers that one|recovers that one: .*?--instance \S+"
)
_HOSTS = r"etcd\d(?:, etcd\d)*"


@dataclass(frozen=True)
class Write:
    """An acknowledged write. `fell`: a client had seen its revision before it was sent.

    `edits` is the earlier write of whose keys it has changed one and deleted another.
    """

    key: str
    host: str
    revision: int
    at: float
    fell: bool = False
    edits: str = ""


@dataclass(frozen=True)
class Members:
    """The keys of the members that commit a write. Those in `settled` were acknowledged before any member was read."""

    keys: Mapping[str, set[str]]
    settled: set[str]
    inconsistent: Sequence[str] = ()  # their updated and deleted keys do not follow from their writes
    unedited: frozenset[str] = frozenset()  # the writes with a key that is still unchanged, or not deleted, on a member

    @property
    def differ(self) -> bool:
        return len({frozenset(keys & self.settled) for keys in self.keys.values()}) > 1


@dataclass(frozen=True)
class OtherCluster:
    """The bystander. `state` has its instance, settings and files by host. `is_intact`: it takes writes, and has lost none."""

    name: str
    state: Mapping[str, str]
    is_intact: bool


@dataclass(frozen=True)
class Before:
    """The start of a command. `writes` were acknowledged by then, and `keys` are those that the cluster should have."""

    words: tuple[str, ...]
    at: float
    writes: int
    keys: set[str]
    members: Members = field(default_factory=lambda: Members({}, set()))
    stored: Mapping[str, set[str]] = field(default_factory=dict)  # by host, in its data directory
    named: set[str] = field(default_factory=set)  # in the backups of the runs that the last refusal has named
    bystander: Mapping[str, str] = field(default_factory=dict)  # as `OtherCluster.state`
    pods: Mapping[tuple[str, int], Mapping[str, int]] = field(default_factory=dict)  # as `After.pods`


@dataclass(frozen=True, kw_only=True)
class After:
    """The end of a command."""

    code: int
    screen: str  # on one line
    at: float
    election: float  # the timeout, in seconds
    writes: Sequence[Write]  # all up to the end
    later_writes: Sequence[Write]  # those with which the members were tried
    members: Mapping[str, set[str]]  # those that commit a write, with their keys
    settled: set[str]  # as in `Members`
    inconsistent: Sequence[str] = ()
    unedited: frozenset[str] = frozenset()
    nowhere: set[str]  # the keys that neither the cluster nor a disk has
    leaks: Sequence[str]
    bystander: OtherCluster | None = None
    # The process of each pod, by its host's name and first process. That is another one after a reboot.
    pods: Mapping[tuple[str, int], Mapping[str, int]] = field(default_factory=dict)

    @property
    def is_done(self) -> bool:
        return self.code in (0, 10)

    def says(self, pattern: str) -> re.Match[str] | None:
        return re.search(pattern, self.screen)


def broken(before: Before, after: After) -> list[str]:
    """Return a line for each rule that a command has broken."""
    rules = (
        *(_no_loss, _no_returned_write_lost, _survivor_is_kept, _one_cluster, _no_silent_fall, _every_key_is_kept),
        *(_no_downtime, _was_down, _members_counted, _done_as_confirmed, _bystander_is_left_alone, _pods_keep_running),
    )
    found = [line for rule in rules for line in rule(before, after)]
    return found + [f"a secret is in {place}" for place in after.leaks]


def _no_loss(before: Before, after: After) -> Iterator[str]:
    if claim := after.says(r"Data loss: none|provably complete"):
        owed = before.keys | {write.key for write in after.writes[before.writes :]}
        for host, keys in after.members.items():
            if lost := owed - keys:
                yield f'"{claim[0]}", but {host} lacks {_some(lost)}'


def _no_returned_write_lost(before: Before, after: After) -> Iterator[str]:
    """The cluster lacked such a write before the command. It is the command that replaces the disk which had it."""
    serving = before.members.keys.keys()
    if not serving or not after.says("Data loss: none"):
        return
    returned = {key for host in after.members.keys() - serving for key in before.stored.get(host, ())}
    returned -= {key for host in serving for key in before.stored.get(host, ())} | before.keys
    writes = [write for write in after.writes if write.key in returned]
    if missing := {write.key for write in writes if any(write.key not in keys for keys in after.members.values())}:
        yield f'"Data loss: none", but a replaced disk had {_some(missing)}'
    if undone := {write.key for write in writes if write.edits in after.unedited}:
        yield f'"Data loss: none", but an update or a deletion is lost that was made with {_some(undone)}'


def _survivor_is_kept(before: Before, after: After) -> Iterator[str]:
    if claim := after.says(rf"Plan \w+: (?:reset|make|reseed {_HOSTS} from) (etcd\d)"):
        for host, keys in after.members.items():
            if lost := (before.stored.get(claim[1], set()) & before.keys) - keys:
                yield f"{host} lacks {_some(lost)}, which the survivor {claim[1]} had"


def _one_cluster(before: Before, after: After) -> Iterator[str]:
    """A command that is refused may leave the two clusters that it has found."""
    if Members(after.members, after.settled).differ and (after.is_done or not before.members.differ):
        yield f"two clusters take writes: {sorted(after.members)} have different keys"
    for host in after.inconsistent:
        yield f"{host} has lost an update or a deletion"


def _was_down(before: Before, after: After) -> Iterator[str]:
    if before.members.keys and after.says("already down"):
        yield f'"already down", but {sorted(before.members.keys)} took writes'


def _no_silent_fall(before: Before, after: After) -> Iterator[str]:
    fallen = [write for write in (*after.writes[before.writes :], *after.later_writes) if write.fell]
    if fallen and not after.says(_WORDS_FOR_A_FALL):
        yield f"the revision fell to {fallen[0].revision} on {fallen[0].host} without a word"


def _every_key_is_kept(before: Before, after: After) -> Iterator[str]:
    """`--accept-loss N` excuses N revisions of the backups that its refusal named, and `unknown` any number."""
    accepted = dict(pairwise(before.words)).get("--accept-loss", "0")
    excused = after.nowhere & before.named
    if "unknown" not in accepted and len(excused) > int(accepted):
        excused = set()
    if lost := after.nowhere - excused:
        yield f"neither the cluster nor a disk has {_some(lost)}"


def _no_downtime(before: Before, after: After) -> Iterator[str]:
    if after.says(r"Downtime: none(?! added)"):
        moments = [before.at, *(write.at for write in after.writes[before.writes :] if write.at < after.at), after.at]
        stall = max(later - earlier for earlier, later in pairwise(moments))
        if stall > ELECTION_TIMEOUTS * after.election:
            yield f'"Downtime: none", but no write was acknowledged for {stall:.0f} s'


def _members_counted(_: Before, after: After) -> Iterator[str]:
    counts = r"(\d+|No) members? takes? writes|(\d+) of \d+ members healthy"
    claims = list(re.finditer(counts, after.screen))
    if claims:  # an earlier count is of a moment that has passed
        said = claims[-1][1] or claims[-1][2]
        if (0 if said == "No" else int(said)) != len(after.members):
            yield f'"{claims[-1][0]}", but those that commit one are {sorted(after.members)}'


def _done_as_confirmed(before: Before, after: After) -> Iterator[str]:
    """Check the lines above the prompt. A run that ends with an error, or says what it did instead, promises nothing."""
    if not after.is_done or not after.says(r"Downtime:"):
        return
    earlier = after.writes[: before.writes]
    last = earlier[-1].revision if earlier else 0
    now = max((write.revision for write in after.later_writes), default=0)
    if (raised := after.says(r"Revision: raised(?: by ([\d,]+\d))?")) and not after.says(
        r"revision (?:is|was) not raised"
    ):
        bump = int((raised[1] or "1,000,000").replace(",", ""))  # the amount that the plan chooses is larger
        if now < max(bump, last):
            yield f'"{raised[0]}", but the revision is {now}'
    if after.says(r"Revision: unchanged") and now - last > 1_000_000:
        yield f'"Revision: unchanged", but it rose from {last} to {now}'
    goal = after.says(rf"Plan \w+: (?:reseed|reset|make) {_HOSTS}(?:, then add {_HOSTS})?")
    if goal and after.code == 0 and (absent := set(re.findall(r"etcd\d", goal[0])) - after.members.keys()):
        yield f'"{goal[0]}", but {sorted(absent)} commit no write'
    if restored := after.says(r"Data loss: all writes after revision (\d+)"):
        wanted = {write.key for write in earlier if write.revision <= int(restored[1])} & before.keys
        for host, keys in after.members.items():
            if differing := wanted ^ (keys & before.keys):
                yield f'"{restored[0]}", but {host} differs from that revision in {_some(differing)}'


def _pods_keep_running(before: Before, after: After) -> Iterator[str]:
    """A worker's pods are neither stopped nor restarted, unless their host has lost its power."""
    for boot, pods in after.pods.items():
        for name, process in before.pods.get(boot, {}).items():
            if pods.get(name) != process:
                yield f"the pod {name} on {boot[0]} was {'restarted' if name in pods else 'stopped'}"


def _bystander_is_left_alone(before: Before, after: After) -> Iterator[str]:
    """Only `--from` may name it, as the cluster that was not chosen."""
    other = after.bystander
    if other is None:
        return
    for host, state in other.state.items():
        if before.bystander.get(host, state) != state:
            yield f"{other.name} was changed on {host}, from\n{before.bystander[host]}to\n{state}"
    if not other.is_intact:
        yield f"{other.name} takes no writes, or has lost some"
    screen = re.sub(_NOT_CHOSEN, "", after.screen) if "--from" in before.words else after.screen
    if named := re.search(rf".{{0,80}}{other.name}.{{0,80}}", screen):
        yield f'the screen names {other.name}: "{named[0]}"'


def leaks(texts: Mapping[str, bytes], secrets: Sequence[str]) -> list[str]:
    """Return the names of the texts that have a secret: plain, in hexadecimal or in base64, and also inside gzip."""
    spellings = [spelling for secret in secrets for spelling in _spellings(secret.encode())]
    found = []
    for name, text in texts.items():
        plain = gzip.decompress(text) if name.endswith(".gz") else text
        if any(spelling in plain for spelling in spellings):
            found.append(name)
    return found


def _spellings(secret: bytes) -> list[bytes]:
    # In base64 it depends on the secret's offset. The characters at both ends also depend on its neighbours.
    return [secret, secret.hex().encode(), *(b64encode(bytes(offset) + secret)[4:-4] for offset in range(3))]


def _some(keys: set[str]) -> str:
    return f"{len(keys)} acknowledged keys, such as {min(keys)}"
