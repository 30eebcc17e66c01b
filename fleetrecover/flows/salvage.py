"""Check the data of members whose etcd does not respond, find a pair for each damaged one, and assemble the survivor's.

A database is checked on its host. One that does not pass there is downloaded to a private scratch directory and read page by
page, so memory does not grow with it.
The files of a healthy cluster are never read: its members' hashes are compared instead.

One damaged database shows that these disks drop writes, and a lost page can pass every check. From then on a database is
verified only if another member's has the same content. Otherwise its WAL is replayed on a snapshot or an empty database, or
else it stays unverified. Its own previous transaction is no witness: etcd replaces that one as soon as it starts.
"""

import posixpath
from collections.abc import Callable, Generator, Hashable, Iterator, Set
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.apply.driver import Driver, mask_secrets_in_output
from fleetrecover.apply.placement import place_snapshot
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import is_leader_on_restarted_wal
from fleetrecover.cluster.options import AUTO, RecoverOptions, Remedy
from fleetrecover.cluster.replica import DbFault, Replica, uninstalled_snapshot_index
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.cluster.symptoms import has_failed_corruption_check
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.contents import (
    apply_content_comparisons,
    find_members_to_compare,
    must_compare_before_raise,
)
from fleetrecover.diagnosis.rules.damage import apply_hash_comparison, can_compare_contents
from fleetrecover.errors import CommandFailed, FleetRecoverError, FormatError, InputError, Refused, RemoteError
from fleetrecover.etcd import bbolt, commits, integrity, snapshot
from fleetrecover.etcd.outline import Outline
from fleetrecover.etcd.output import STACK_LINES, find_fatal_error
from fleetrecover.etcd.pages import ReadPages, read_meta, read_valid_meta_pages
from fleetrecover.etcd.pair import Base, BaseKind
from fleetrecover.etcd.requests import LostKey
from fleetrecover.etcd.salvage import (
    Database,
    DatabaseDamage,
    LogFiles,
    Salvaged,
    check_tree_against_wal,
    choose_database_for_wal,
    describe_obvious_damage,
    find_database_damage,
    have_same_content,
)
from fleetrecover.facts import RESEED, UNREAD, DataCheck, NodeFacts, Problem, Survey
from fleetrecover.kubernetes.losses import Effect
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Host, Transport
from fleetrecover.planning.recovery.methods.estimates import BULK
from fleetrecover.planning.recovery.methods.reseed_preflight import ReseedSpec, build_reseed_spec
from fleetrecover.planning.recovery.methods.routes import find_peer_route
from fleetrecover.remote import probe_hosts
from fleetrecover.shell import probes, salvage as commands, seed, snapshots
from fleetrecover.shell.probes import read_file_part
from fleetrecover.snapshots.archive import NoDatabase
from fleetrecover.snapshots.bucket import resolve_s3_url
from fleetrecover.snapshots.copies import S3, SnapshotCopy, SnapshotState
from fleetrecover.snapshots.listing import furthest_ahead_clock_time, list_snapshots
from fleetrecover.snapshots.newest import open_newest_snapshots
from fleetrecover.snapshots.store import HostStore, LocalStore, SnapshotStore, fetch_and_extract
from fleetrecover.snapshots.transfer import Obtained, download_from_node, ignore_progress, sha256_of
from fleetrecover.steps import AssemblePair
from fleetrecover.steps.snapshots import SnapshotPlacement, SnapshotSource
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.comparison import compare_contents
from fleetrecover.survey.hashes import collect_member_hashes
from fleetrecover.survey.reader import METAS, NodeReader, make_remote_page_reader, read_remote_db
from fleetrecover.survey.symptoms import member_log_probe
from fleetrecover.survey.wal import received_snapshot_file_name
from fleetrecover.util.files import is_file
from fleetrecover.util.signals import scratch_directory

SNAPSHOTS = 4
"""How many of the newest undamaged snapshots on the hosts are tried as a base."""
_LISTED = 32
"""Among how many of each host's newest files, of those that begin like a snapshot, they are sought."""
_ATTEMPTS = 3


def check_files_and_compare_hashes(
    survey: Survey, transport: Transport, options: RecoverOptions, cache: ReadCache
) -> Survey:
    """Return the survey with its files checked, and with the members marked whose content differs."""
    survey = check_data_files_for_damage(survey, transport, options, cache)
    if not options.undoes:  # an undo gives each member its own data back, and replaces none
        survey = compare_contents_if_in_doubt(survey, transport, cache, options)
    if can_compare_contents(survey):
        survey = apply_hash_comparison(survey, collect_member_hashes(survey, transport), options.survivor)
    return _carry_outliers_into_repair(apply_content_comparisons(survey, options.survivor), cache)


def compare_contents_if_in_doubt(
    survey: Survey, transport: Transport, cache: ReadCache, options: RecoverOptions
) -> Survey:
    """Add the comparisons of the members' contents, if one has failed etcd's initial corruption check.

    Before the raise that follows an undo, they are added only if they show a difference.
    """
    has_failed = any(map(has_failed_corruption_check, survey.nodes))
    cache.hints.are_contents_in_doubt |= has_failed  # the fence hides a member's log from the next survey
    is_due = has_failed if survey.healthy_nodes else cache.hints.are_contents_in_doubt
    run = find_open_run(survey)
    is_survivor_fixed = run is not None and run.has_moved_data and run.kind != Remedy.REPAIR
    stopped = find_members_to_compare(survey) if is_due or must_compare_before_raise(survey, options) else []
    if not stopped or (is_survivor_fixed and not survey.healthy_nodes):
        return survey
    key = (*map(_database_cache_key, stopped), *(status.member_id for status in survey.healthy_statuses))
    if key not in cache.compared:
        with _open_member_file_cache(transport) as files_of:
            cache.compared[key] = compare_contents(
                survey, transport, stopped, lambda node: _download_own_database(files_of(node))
            )
    if not is_due and all(each.is_equal for each in cache.compared[key]):
        return survey
    return replace(survey, comparisons=cache.compared[key])


def _download_own_database(files: _MemberFiles) -> ReadPages:
    database = files.download_database(BaseKind.OWN)
    if database is None:
        raise RemoteError(files.node.name, _("no database there"))
    return database.read


def _carry_outliers_into_repair(survey: Survey, cache: ReadCache) -> Survey:
    """Remember the outliers of an outage, and mark them again once the others serve. Their own logs show no failed check."""
    if not survey.healthy_nodes:
        cache.outliers = {
            _database_cache_key(node): node.check for node in survey.nodes if node.check and node.is_outlier
        }
        return survey

    def mark_if_outlier(node: NodeFacts) -> NodeFacts:
        check = cache.outliers.get(_database_cache_key(node))
        return node if check is None or node.is_healthy else replace(node, check=check)

    return replace(survey, nodes=tuple(map(mark_if_outlier, survey.nodes))) if cache.outliers else survey


def check_data_files_for_damage(
    survey: Survey, transport: Transport, options: RecoverOptions, cache: ReadCache
) -> Survey:
    """Return the survey with damage marked, and with a pair for each damaged member that has one.

    A member that responded earlier in this process was stopped by the fence. It is checked only if it would be the survivor.
    """
    if options.base is not None and not options.base.startswith(S3) and not is_file(Path(options.base)):
        raise InputError(
            _("--base {base}: there is no such file on this machine", base=options.base), hint=_("name a snapshot file")
        )
    cache.hints.responded.update(node.name for node in survey.nodes if node.status is not None)
    run = find_open_run(survey)
    if run is not None and any(is_reset_copy_installed(node, run.run) for node in survey.nodes):
        return survey  # the data in place was checked and proven before it was put there
    deleted = DataCheck(_("wal/ was deleted, and etcd applies no writes on the new one that it started"))
    nodes = (replace(node, check=deleted) if is_leader_on_restarted_wal(node) else node for node in survey.nodes)
    survey = replace(survey, nodes=tuple(nodes))
    silent = {node.name for node in survey.nodes if _has_files_but_no_response(node)}
    due = {name for name in silent if name not in cache.hints.responded or _describe_visible_damage(survey.node(name))}
    due |= {name for name in silent if _has_stale_database(survey, survey.node(name))}
    with _open_member_file_cache(transport) as files_of:
        while True:
            survey = _update_nodes_in_parallel(
                survey, due, lambda seen, node: _check_node_for_damage(seen, node, transport, files_of, cache)
            )
            if survey.healthy_nodes:
                return survey  # a damaged member is replaced through the quorum
            if any(_has_lost_pages(survey.node(name)) for name in due):
                due |= {node.name for node in survey.nodes if _needs_cross_check(node)}
                survey = _cross_check_databases(survey, transport, files_of, cache)
            damaged = {name for name in due if survey.node(name).damage or survey.node(name).database_doubt}
            survey = _update_nodes_in_parallel(
                survey, damaged, lambda seen, node: _salvage_damaged_node(seen, files_of(node), node, options, cache)
            )
            silent -= due
            choice = diagnose(survey, options).choice if silent else None
            if choice is None or choice.survivor not in silent:
                return survey
            due = {choice.survivor}


def precheck_databases(survey: Survey, *, transport: Transport, cache: ReadCache) -> None:
    """Remember which databases of a cluster without quorum are intact, so that a later survey need not check them."""

    def cache_if_intact(__: Survey, node: NodeFacts) -> NodeFacts:
        key = (_database_cache_key(node), False)
        if key not in cache.checked and files_of(node).is_database_intact_on_host():
            cache.checked[key] = None
        return node

    at_rest = {node.name for node in survey.nodes if node.log_path and node.db is not None and node.db.stable}
    with _open_member_file_cache(transport) as files_of:
        _update_nodes_in_parallel(survey, set() if survey.healthy_nodes else at_rest, cache_if_intact)


def check_unresponsive_for_damage(survey: Survey, transport: Transport) -> Survey:
    """Mark the damage of members that run without responding, so that a restore may stop them. All other facts stay."""

    def check_node(seen: Survey, node: NodeFacts) -> NodeFacts:
        with _open_member_file_cache(transport) as files_of:
            return replace(node, check=_check_node_for_damage(seen, node, transport, files_of, ReadCache()).check)

    return _update_nodes_in_parallel(
        survey,
        {node.name for node in survey.nodes if node.running_containers and _has_files_but_no_response(node)},
        check_node,
    )


def describe_writes_after_snapshot(survey: Survey, transport: Transport, path: Path, index: int) -> tuple[str, ...]:
    """Return a note if a damaged member's WAL can be replayed past the snapshot at `path`, which ends at entry `index`."""
    if survey.healthy_nodes or find_open_run(survey) is not None:
        return ()
    for node in check_files_and_compare_hashes(survey, transport, RecoverOptions(base=str(path)), ReadCache()).nodes:
        if node.pair is not None and node.log is not None and (node.log.last_write or 0) > index:
            return (
                _(
                    "{node}'s WAL has later writes, which this restore discards; `{plain_recover}` keeps them (add "
                    "--base FILE if the snapshot is not on a host)",
                    node=node.name,
                ),
            )
    return ()


def _has_files_but_no_response(node: NodeFacts) -> bool:
    """Return whether a node has files that can be checked, and no etcd that responds."""
    has_files = node.log is not None or node.db is not None or _is_corrupt(node.log_problem)
    return node.is_accessible and node.status is None and bool(node.log_path) and has_files


def _is_corrupt(problem: Problem | None) -> bool:
    return problem is not None and problem.kind == "corrupt"


def _update_nodes_in_parallel(
    survey: Survey, names: set[str], work: Callable[[Survey, NodeFacts], NodeFacts]
) -> Survey:
    """Replace the facts of these nodes, all at once. A node whose files cannot be read keeps its facts, and says so."""

    def run_on_host(host: Host) -> NodeFacts:
        try:
            return work(survey, survey.node(host.name))
        except (Refused, OSError) as error:
            raise RemoteError(host.name, str(error)) from error

    found = probe_hosts([node.host for node in survey.nodes if node.name in names], run_on_host) if names else {}

    def merge_node_result(node: NodeFacts) -> NodeFacts:
        result = found.get(node.name, node)
        if isinstance(result, NodeFacts):
            return result
        return replace(node, check=replace(node.check or DataCheck(), failure=result.reason))

    return replace(survey, nodes=tuple(map(merge_node_result, survey.nodes))) if found else survey


# --- a member's files ---


@contextmanager
def _treat_as_remote_error(host: Host) -> Iterator[None]:
    """Keep a failure to fetch a file from being taken for damage in it, which is a FormatError too."""
    try:
        yield
    except FormatError as error:
        raise RemoteError(host.name, error.reason) from error


@dataclass
class _MemberFiles:
    """The files of one member, each fetched at most once into `directory`. `opened` closes the databases."""

    node: NodeFacts
    transport: Transport
    directory: Path
    opened: ExitStack
    listed: dict[str, probes.WalFile] = field(init=False)
    downloaded: Database | None = None
    outlines: dict[str, Outline] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.reader = NodeReader(self.node.host, self.transport)
        place = self.node.log_path or "", self.node.log_wal or ""
        self.reader.prefetch([probes.read_file_stamps(*place), probes.list_member_files(*place)])
        with _treat_as_remote_error(self.node.host):
            self.stamps, files = (
                self.reader.read(probes.read_file_stamps(*place)),
                self.reader.read(probes.list_member_files(*place)),
            )
        self.listed = {posixpath.basename(file.path): file for file in files}
        # If the database in place is of no use, the one that a leader sent for this WAL is the member's own.
        log = self.node.log
        self.received = (
            received_snapshot_file_name(log.snapshot.index) if log is not None and self.node.db is None else ""
        )
        if self.received in self.listed:
            self.listed["db"] = self.listed[self.received]
        else:
            self.received = ""

    @property
    def log_files(self) -> LogFiles:
        def sizes_by_suffix(suffix: str) -> dict[str, int]:
            return {name: file.size for name, file in self.listed.items() if name.endswith(suffix)}

        return LogFiles(sizes_by_suffix(".wal"), sizes_by_suffix(".snap"), self.read_file, self.read_file_range)

    def read_file(self, name: str) -> bytes:
        copy = self.directory / name
        if not copy.exists():
            with _treat_as_remote_error(self.node.host):
                copy.write_bytes(self.reader.read(probes.read_wal_file(self.listed[name].path)))
        return copy.read_bytes()

    def read_outline(self, name: str) -> Outline | None:
        """Return a segment without its values. If the host has to send all of it, it is kept for `read_file` instead."""
        if name not in self.outlines and not (self.directory / name).exists():
            with _treat_as_remote_error(self.node.host):
                segment: bytes | Outline = self.reader.read(probes.read_wal_outline(self.listed[name].path))
            if isinstance(segment, Outline):
                self.outlines[name] = segment
            else:
                (self.directory / name).write_bytes(segment)
        return self.outlines.get(name)

    def has_lost_meta_pages(self) -> bool:
        """Return whether there is a database, and neither of its meta pages is valid."""
        if "db" not in self.listed or self.downloaded is not None:
            return False
        with _treat_as_remote_error(self.node.host):
            return not read_valid_meta_pages(make_remote_page_reader(self.reader, self.listed["db"].path))

    def read_file_range(self, name: str, offset: int, size: int) -> bytes:
        if (self.directory / name).exists():
            with (self.directory / name).open("rb") as file:
                return snapshot.file_range_reader(file)([(offset, size)])[0]
        with _treat_as_remote_error(self.node.host):
            return self.reader.read(read_file_part(self.listed[name].path, offset, size))

    def is_database_intact_on_host(self) -> bool:
        """Return whether the host itself finds the database intact, which sends a few rows instead of the file."""
        if "db" not in self.listed:
            return False
        file, db = self.listed["db"], self.node.db

        def walk_tree_on_host(wanted: Set[bytes]) -> integrity.Tree:
            assert db is not None
            rows = self.reader.read(
                commands.verify_tree_and_read_rows(file.path, meta, integrity.compaction_floor(db), wanted)
            )
            if rows is None:
                raise FormatError(_("it did not pass on its host"))
            return integrity.build_intact_tree(rows, wanted)

        try:
            meta = read_meta(read := commits.caching_page_reader(make_remote_page_reader(self.reader, file.path)))
            if db is None or db.txid != meta.txid:  # an etcd that is crash-looping commits at each start
                db = read_remote_db(self.reader, file)
            return (
                db.txid == meta.txid
                and not check_tree_against_wal(db, walk_tree_on_host, self.node.log, self.log_files, read=read).damage
            )
        except FormatError:
            return False

    def download_database(self, kind: BaseKind) -> Database | None:
        """Download the database; None if there is none. Raises RemoteError if etcd keeps writing to it."""
        if "db" not in self.listed or self.downloaded is not None:
            return self.downloaded
        host, path, copy = self.node.host, self.listed["db"].path, self.directory / "db"
        for __ in range(_ATTEMPTS):
            with _treat_as_remote_error(host):
                download_from_node(host, self.transport, path, self.listed["db"].size + 32 * bounds.MIB, "", copy)
                [metas] = self.reader.read(probes.read_byte_ranges(path, [METAS]))
            file = self.opened.enter_context(copy.open("rb"))
            # bbolt writes a meta page last, and until then leaves the pages of the current transaction alone
            if file.read(METAS[1]) == metas:
                base = Base(kind, host.name, self.received, size=copy.stat().st_size, sha256=sha256_of(copy))
                self.downloaded = Database(base, snapshot.file_range_reader(file), self.node.log)
                return self.downloaded
        raise RemoteError(host.name, _("etcd keeps writing to its database"))


_FilesOf = Callable[[NodeFacts], _MemberFiles]


@contextmanager
def _open_member_file_cache(transport: Transport) -> Iterator[_FilesOf]:
    """Yield a function that returns a member's files. What is fetched stays on this machine until the block ends."""
    known: dict[str, _MemberFiles] = {}
    with ExitStack() as opened:

        def files_of(node: NodeFacts) -> _MemberFiles:
            if node.name not in known:
                known[node.name] = _MemberFiles(node, transport, opened.enter_context(scratch_directory()), opened)
            return known[node.name]

        yield files_of


# --- the check ---


def _has_stale_database(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a recovery would spread a database that only looks current. With a quorum, a repair installs the other."""
    return not survey.healthy_nodes and bool(uninstalled_snapshot_index(node))


def _describe_visible_damage(node: NodeFacts) -> str:
    if node.log is None and node.log_problem is not None and node.log_problem.kind not in ("corrupt", "missing"):
        return ""  # nobody could read it, which is reported elsewhere
    if node.db_problem is not None and node.db_problem.kind == UNREAD:
        return ""
    return describe_obvious_damage(
        node.log or _corruption_message(node.log_problem),
        node.db or _corruption_message(node.db_problem),
        node.received,
    )


def _corruption_message(problem: Problem | None) -> str | None:
    return problem.message if problem is not None and _is_corrupt(problem) else None


def _append_database_damage(damage: str, reason: str | None) -> str:
    return join_text(_("; its "), filter(None, (damage, reason and _("database is damaged: {reason}", reason=reason))))


def _check_node_for_damage(
    survey: Survey,
    node: NodeFacts,
    transport: Transport,
    files_of: _FilesOf,
    cache: ReadCache,
    *,
    thorough: bool = False,
) -> NodeFacts:
    if _has_stale_database(survey, node):
        stale = _("database is older than the one that a leader sent, which a power cut kept from being installed")
        return replace(node, check=DataCheck(stale), db=None, db_problem=Problem("missing", stale))
    if node.db is not None and not node.db.stable:
        return node  # its etcd is at work, and only failed to respond
    damage = _describe_visible_damage(node)
    if node.db is not None and (found := _check_database_tree(node, files_of, cache, thorough=thorough)):
        damage = _append_database_damage(damage, found.reason)
        if not found.has_every_key:
            node = replace(node, db=None, db_problem=Problem("corrupt", found.reason))
    return replace(node, check=DataCheck(damage, _read_last_fatal_error(survey, node, transport))) if damage else node


def _database_cache_key(node: NodeFacts) -> Hashable:
    """Return the cache key of a database's check. It ignores the commit that etcd makes when the fence stops it.

    That commit changes no key, and only a reboot can tear a commit.
    """
    return node.name, node.boot, node.db and replace(node.db, txid=0, size=0), node.log is None


def _check_database_tree(
    node: NodeFacts, files_of: _FilesOf, cache: ReadCache, *, thorough: bool
) -> DatabaseDamage | None:
    key = (_database_cache_key(node), thorough)
    if key not in cache.checked:
        files = files_of(node)
        own = None if not thorough and files.is_database_intact_on_host() else files.download_database(BaseKind.OWN)
        cache.checked[key] = (
            find_database_damage(own.read, own.base.size, node.log, files.log_files, thorough=thorough) if own else None
        )
    return cache.checked[key]


_UNVERIFIED = _("the database cannot be verified, and these disks are known to drop writes")


def _has_lost_pages(node: NodeFacts) -> bool:
    """Return whether a member's database is damaged in a way that shows a disk to drop writes."""
    return bool(node.damage) and (
        _is_corrupt(node.db_problem) or Replica.from_node_disk(node).db_fault is DbFault.OUTDATED
    )


def _needs_cross_check(node: NodeFacts) -> bool:
    has_data = (
        node.is_accessible and bool(node.log_path) and node.db is not None and not Replica.from_node(node).is_empty
    )
    return has_data and node.pair is None


def _cross_check_databases(survey: Survey, transport: Transport, files_of: _FilesOf, cache: ReadCache) -> Survey:
    """Check the remaining databases thoroughly, and mark those that no other member confirms."""
    suspects = {node.name for node in survey.nodes if _needs_cross_check(node)}
    survey = _update_nodes_in_parallel(
        survey,
        suspects,
        lambda seen, node: _check_node_for_damage(seen, node, transport, files_of, cache, thorough=True),
    )
    holders = [node for node in survey.nodes if node.is_accessible and node.log_path and (node.db or node.damage)]

    def mark_if_unverified(node: NodeFacts) -> NodeFacts:
        if not _needs_cross_check(node):
            return node
        key = (node.name, *map(_database_cache_key, holders))
        if key not in cache.unverified:
            others = sorted((each for each in holders if each is not node), key=lambda each: each.db is None)
            cache.unverified[key] = (
                "" if any(_has_same_database_content(each, node, files_of) for each in others) else _UNVERIFIED
            )
        doubt = _UNVERIFIED if node.check is not None and node.check.failure else cache.unverified[key]
        return replace(node, check=replace(node.check or DataCheck(), unverified=doubt)) if doubt else node

    return replace(survey, nodes=tuple(map(mark_if_unverified, survey.nodes)))


def _has_same_database_content(witness: NodeFacts, node: NodeFacts, files_of: _FilesOf) -> bool:
    """Return whether the witness's database, or its previous transaction, has the content of the node's."""
    try:
        own, other = (files_of(each).download_database(BaseKind.OWN) for each in (node, witness))
    except RemoteError, Refused, OSError:
        return False  # the check of its own files reports that
    if own is None or other is None:
        return False
    trees = dict.fromkeys(((), integrity.previous_transaction_patches(other.read)))
    return any(have_same_content(own.read, integrity.patched_page_reader(other.read, patches)) for patches in trees)


def _read_last_fatal_error(survey: Survey, node: NodeFacts, transport: Transport) -> str:
    """Return the last panic or fatal error in the log of the node's etcd; empty if there is none."""
    own = own_container(survey, node)
    if own is None:
        return ""
    reader, probe = NodeReader(node.host, transport), member_log_probe(survey.fleet, node, own, STACK_LINES)
    text, _ = reader.try_parse(probe, reader.run_batch([probe])[0])
    return find_fatal_error(mask_secrets_in_output(survey, text or ""), restarted=True)[:200]


# --- the pair ---


def _salvage_damaged_node(
    survey: Survey, files: _MemberFiles, node: NodeFacts, options: RecoverOptions, cache: ReadCache
) -> NodeFacts:
    """Return the facts of a damaged or unverified member. With a pair, its log and database are those of the pair."""
    assert node.check is not None
    # A recovery surveys three times. The stamps are empty for files that were just written.
    others = ((each.db and each.db.consistent_index, each.database_doubt) for each in survey.nodes)
    key = (node.name, files.stamps, options.base, *others)
    if not files.stamps or key not in cache.paired or _has_base_database_changed(survey, cache.paired[key][0]):
        cache.paired[key] = _find_best_database_wal_pair(survey, files, node, options, cache)
    found, rejected = cache.paired[key]
    check = replace(node.check, rejected=rejected)
    if found is None or not (node.damage or _can_replace_unverified_db(found, survey, node, options)):
        return replace(node, check=check)
    if found.last_record_torn and node.log is None:
        damage = _append_database_damage(_("last WAL record fails its checksum"), _corruption_message(node.db_problem))
        check = replace(check, damage=damage)
    if found.pair.lossy and not options.accept_damage:
        extent = _("the number of affected keys is unknown")
        if found.lost:
            extent += _(" (the WAL names {count:,} of them)", count=len(found.lost))
        return replace(node, check=replace(check, last_resort=join_text("; ", [*found.pair.data_loss_risks, extent])))
    check = replace(check, lost_keys=tuple(map(_lost_key_name_and_effect, found.lost)))
    return replace(
        node, check=check, pair=found.pair, log=found.log, log_problem=None, db=found.db, db_problem=None, received=()
    )


def _can_replace_unverified_db(found: Salvaged, survey: Survey, node: NodeFacts, options: RecoverOptions) -> bool:
    """Return whether a replay can take the place of an unverified database. Only a reseed can use it."""
    run = find_open_run(survey)
    method = run.method if run is not None and run.has_moved_data else options.method
    if found.pair.data_loss_risks or method not in (AUTO, RESEED) or options.work_dir is not None:
        return False
    nodes = tuple(replace(each, pair=found.pair) if each is node else each for each in survey.nodes)
    return isinstance(build_reseed_spec(replace(survey, nodes=nodes), options, node.name), ReseedSpec)


def _has_base_database_changed(survey: Survey, found: Salvaged | None) -> bool:
    """Return whether the base is another member's database that etcd has written to since, as it does when it stops."""
    if found is None or found.pair.base.kind is not BaseKind.MEMBER:
        return False
    now = survey.node(found.pair.base.host).db
    return now is None or now.txid != found.db.txid


def _lost_key_name_and_effect(lost: LostKey) -> tuple[str, str]:
    effect = Effect.RESTORED if lost.deleted else Effect.REVERTED if lost.exists else Effect.REMOVED
    return lost.key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace"), effect.value


def _find_best_database_wal_pair(
    survey: Survey, files: _MemberFiles, node: NodeFacts, options: RecoverOptions, cache: ReadCache
) -> tuple[Salvaged | None, tuple[str, ...]]:
    """Return a member's best pair, and the reason against each database from elsewhere that does not fit."""
    reasons: dict[str, str] = {}

    def record_rejection(base: Base, reason: str) -> None:
        if base.kind in (BaseKind.MEMBER, BaseKind.SNAPSHOT) or (base.kind is BaseKind.OWN and node.db is not None):
            reasons[base.label] = reason

    def choose(own: Database | None) -> Salvaged | None:
        log_files = replace(files.log_files, outline=files.read_outline)
        others = _open_candidate_databases(survey, node, files.transport, options, cache, record_rejection)
        with closing(others):
            return choose_database_for_wal(log_files, own, others, record_rejection)

    try:
        # A database without meta pages says nothing of itself, and is scanned only if no other fits without a doubt.
        found = choose(None) if files.has_lost_meta_pages() else None
        if found is None or found.pair.base.doubt:
            found = choose(_with_unverified_note(files.download_database(BaseKind.OWN), node))
    except FormatError as error:
        found, reasons[_("its WAL")] = None, error.reason
    if found is not None:
        reasons.pop(found.pair.base.label, None)
    return found, tuple(format_text("{}: {}", label, reason) for label, reason in reasons.items())


def _with_unverified_note(database: Database | None, node: NodeFacts) -> Database | None:
    doubt = node.check.unverified if node.check is not None else ""
    return database and replace(database, base=replace(database.base, doubt=doubt))


def _open_candidate_databases(
    survey: Survey,
    node: NodeFacts,
    transport: Transport,
    options: RecoverOptions,
    cache: ReadCache,
    on_rejected: Callable[[Base, str], None],
) -> Generator[Database]:
    """Yield the databases from elsewhere, one at a time: the file of `--base`, other members', then the hosts' snapshots."""
    members = [each for each in survey.nodes if each is not node and each.is_accessible and each.db and not each.pair]
    # One unverified database is no better than another.
    members = [each for each in members if not (each.database_doubt and node.database_doubt and not node.damage)]
    members.sort(key=lambda each: each.db.consistent_index if each.db else 0, reverse=True)
    named = [Base(BaseKind.SNAPSHOT, path=options.base)] if options.base is not None else []
    on_hosts = _fetch_newest_snapshots(survey, transport, cache, on_rejected)
    for base in chain(named, (Base(BaseKind.MEMBER, each.name) for each in members), on_hosts):
        try:
            with _open_base_database(survey, transport, cache, base) as database:
                yield from [_with_bump_of_last_restore(survey, database)] if database is not None else []
        except FleetRecoverError as error:
            on_rejected(base, error.message)


def _with_bump_of_last_restore(survey: Survey, database: Database) -> Database:
    """Add the bump of the latest restore, if its record on the hosts says that the cluster was restored from this snapshot."""
    clusters = {node.log.cluster_id for node in survey.nodes if node.log is not None}
    runs = [each for node in survey.nodes for each in node.run_dirs if each.manifest is not None and not each.undone]
    records = {
        each.run: each.manifest.restored
        for each in runs
        if each.manifest is not None and each.manifest.restored is not None
    }
    if (
        database.base.kind is not BaseKind.SNAPSHOT
        or not records
        or (last := records[max(records)]).cluster not in clusters
    ):
        return database
    db = bbolt.read_db_facts(database.read, attempts=1)
    return replace(
        database, raised=last.raised if (db.revision, db.consistent_index) == (last.revision, last.index) else None
    )


def _fetch_newest_snapshots(
    survey: Survey, transport: Transport, cache: ReadCache, on_rejected: Callable[[Base, str], None]
) -> Iterator[Base]:
    """Download the hosts' newest snapshots one at a time, and yield the undamaged ones."""
    hosts = tuple(node.host for node in survey.nodes if node.is_accessible)
    listed = list_snapshots(
        replace(survey.fleet, hosts=hosts, s3=None), transport, newest=_LISTED, cache=cache, inspects=False
    )
    for place, why in listed.problems:
        on_rejected(Base(BaseKind.SNAPSHOT, place, survey.fleet.etcd.snapshots), why)
    # Another host's copy is fetched only if the first turns out to be damaged.
    fetched: set[tuple[str, int]] = set()

    def fetch(file: SnapshotCopy) -> SnapshotCopy:
        if (file.name, file.size) in fetched:
            return replace(file, state=SnapshotState.UNREADABLE)
        base = Base(BaseKind.SNAPSHOT, file.location, file.path)
        try:
            content = _fetch_snapshot_once(survey, transport, cache, base).content
        except FleetRecoverError as error:
            if not isinstance(error, NoDatabase):
                on_rejected(base, error.message)
            return replace(file, state=SnapshotState.UNREADABLE)
        fetched.add((file.name, file.size))
        return replace(file, state=content.state)

    files = [file for row in listed.rows for file in row.files]
    for file in open_newest_snapshots(files, furthest_ahead_clock_time(survey), fetch, SNAPSHOTS):
        if file.state is not SnapshotState.UNREADABLE:
            yield Base(BaseKind.SNAPSHOT, file.location, file.path)


@contextmanager
def _open_base_database(
    survey: Survey, transport: Transport, cache: ReadCache, base: Base
) -> Iterator[Database | None]:
    if base.kind is BaseKind.MEMBER:
        with _open_member_file_cache(transport) as files_of:
            yield _with_unverified_note(
                files_of(survey.node(base.host)).download_database(BaseKind.MEMBER), survey.node(base.host)
            )
    else:
        fetched = _fetch_snapshot_once(survey, transport, cache, base)
        size = fetched.size - (snapshot.TRAILER if snapshot.has_checksum_trailer(fetched.size) else 0)
        with fetched.path.open("rb") as file:
            yield Database(replace(base, size=size, sha256=fetched.content.identity), snapshot.file_range_reader(file))


def _fetch_snapshot_once(survey: Survey, transport: Transport, cache: ReadCache, base: Base) -> Obtained:
    """Return a snapshot, unpacked. Every member's WAL is compared with the same download. Raises FormatError."""
    fetched = cache.download_once(
        (base.host, base.path), lambda directory: fetch_and_extract(*_find_snapshot(survey, transport, base), directory)
    )
    if fetched.content.state is SnapshotState.DAMAGED:
        raise FormatError(fetched.content.reason)
    return fetched


def _find_snapshot(survey: Survey, transport: Transport, base: Base) -> tuple[SnapshotStore, SnapshotCopy]:
    if base.path.startswith(S3):
        return resolve_s3_url(survey.fleet, transport, base.path)
    directory, name = posixpath.split(base.path)
    file = SnapshotCopy(node=None, path=base.path, name=name, size=0, mtime=0, state=SnapshotState.NOT_READ)
    if not base.host:
        return LocalStore(Path(directory)), file
    host = survey.node(base.host).host
    size = NodeReader(host, transport).read(snapshots.read_file_size(base.path))
    return HostStore(host, transport, directory), replace(file, node=base.host, size=size)


def assemble_database_and_wal(driver: Driver, step: AssemblePair) -> str:
    """Run `AssemblePair`. It is handled here because snapshots are read above the layer of `apply`."""
    base = step.pair.base
    driver.run_action(step, commands.create_salvage_dirs(step.paths, step.need))
    if base.kind is BaseKind.SNAPSHOT:
        try:
            _place_base_snapshot(driver, step)
        except (InputError, OSError) as error:
            raise CommandFailed(
                step.node, _("cannot read {base}: {error}", base=base.label, error=error), exit_code=0
            ) from error
    elif base.host == step.node:
        database = posixpath.join(seed.SNAP, base.path) if base.path else seed.DATABASE
        driver.run_action(
            step, commands.copy_base_database(step.paths, posixpath.join(step.source, database), base.size)
        )
    elif base.host:
        has_gzip = all(driver.try_run_probe(node, seed.probe_gzip()) for node in (base.host, step.node))
        driver.pipe_between_hosts(
            step,
            base.host,
            seed.send_ranges(step.source, [(seed.DATABASE, 0, base.size)], packed=has_gzip),
            commands.receive_base_database(step.paths, base.size, is_compressed=has_gzip),
            _("database from {host} to {node}", host=base.host, node=step.node),
            retry=True,
        )
    driver.run_action(step, commands.assemble_salvaged_data(step.paths, step.pair, step.need))
    return base.label


def _place_base_snapshot(driver: Driver, step: AssemblePair) -> None:
    """Unpack the snapshot on the survivor's host. Every etcd is fenced by now, so another host can send it directly."""
    survey, base = driver.survey, step.pair.base
    fetched = _fetch_snapshot_once(survey, driver.transport, driver.cache, base)
    source = None
    if fetched.packed is not None and base.host == step.node:
        source = SnapshotSource(node=base.host, packed=fetched.packed)
    elif fetched.packed is not None and fetched.size >= BULK:
        route = find_peer_route(survey, survey.node(base.host), survey.node(step.node))
        source = SnapshotSource(node=base.host, packed=fetched.packed, route=route) if route else None
    path = posixpath.join(step.paths.path_of(commands.SCRATCH), seed.DATABASE)
    placement = SnapshotPlacement(path=path, size=fetched.size, sha256=fetched.sha256, source=source)
    place_snapshot(driver, step, placement, fetched.path, ignore_progress)
