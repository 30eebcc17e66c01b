"""Raise the revision of a copy on its host, and prove that its keys are unchanged.

Two conditions make a bump safe, and both are checked:

- The whole log was applied before. A write that is replayed afterwards gets another revision, and a later transaction that
  compares revisions then has another outcome.
- The copy has a `.snap` file. Without one, a member that joins later is sent the log from its beginning instead of the
  database, and ends up without the bump.

Only copies are patched, and a resumed run makes an unfinished copy again from the original, so no data is bumped twice.
"""

import posixpath
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from functools import cache

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log, remove_run_instance
from fleetrecover.apply.isolated_access import etcdctl_for_isolated, launch_isolated
from fleetrecover.apply.isolation import await_isolated_survivor, build_isolated_health_poll, query_revision_and_hash
from fleetrecover.apply.seed_source import Bumped, SeedPayload, local_copy_actions
from fleetrecover.apply.waiting import poll_with_progress
from fleetrecover.cluster.versions import can_hash_at_compact_revision, etcd_version_of
from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Unreachable
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.bump import plan_revision_bump
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.pages import ReadPages, run_read_plan
from fleetrecover.facts import Proof
from fleetrecover.language import Ours, _
from fleetrecover.shell import bump as commands, probes, space
from fleetrecover.shell.base import Probe
from fleetrecover.shell.seed import remove_temporary_copy
from fleetrecover.survey.reader import NodeReader, first_database_probe, make_remote_page_reader, read_remote_db
from fleetrecover.util.text import parse_version_numbers

RECOVER_WITHOUT_BUMP_HINT = _(
    "only a copy was changed; if it fails again, `{command}` recovers without a bump",
    command=Ours(("recover", "--keep-revision")),
)


def bump_booted_data(driver: Driver, step: s.BumpBooted) -> str:
    """Raise the revision of the booted data of a member that is alone."""
    bumped = bump_and_reboot_copy(
        driver,
        step,
        step.container,
        "booted",
        step.bump,
        lambda: launch_isolated(driver, step, step.container, step.spec),
    )
    driver.seed_source.bumped = bumped
    return str(bumped)


def stage_bumped_seed(driver: Driver, step: s.BumpSeed) -> str:
    """Stage the source of a reseed with its log applied and its revision raised, unless an earlier attempt has done so."""
    source = driver.seed_source.read_payload_layout(driver, step, step.node)
    if step.isolated_containers:
        driver.run_actions(
            step, s.remove_isolated_actions(step, driver.runtime_for(step.node), step.isolated_containers)
        )
    bumped = _read_earlier_bump(driver, step) or _bump_copy(driver, step, source)
    staged = replace(step, part=commands.BUMPED, end=Position(step.seed.term, step.seed.new_last_index))
    covered = driver.seed_source.read_payload_layout(driver, staged, step.node).log.snapshot.index
    if covered < step.end.index:
        driver.run_action(step, remove_temporary_copy(step.paths, commands.BUMPED))
        raise _build_bump_error(
            step, _("the copy's snapshot covers entry {covered} of {index}", covered=covered, index=step.end.index)
        )
    driver.seed_source.bumped = bumped
    return str(bumped)


def _bump_identity(step: s.BumpSeed) -> list[int]:
    """Return the numbers that identify the result of a bump."""
    return [step.seed.cluster_id, step.seed.term, step.end.term, step.end.index, step.bump]


def _read_earlier_bump(driver: Driver, step: s.BumpSeed) -> Bumped | None:
    """Return the bump that an earlier attempt made from the same data. A salvaged source may have changed since."""
    run_dir = driver.survey.node(step.node).run_dir(step.paths.run)
    if run_dir is None or not run_dir.bumped or step.part != "original":
        return None
    match driver.try_run_probe(step.node, commands.read_bump_record(step.paths)):
        case {"of": origin, "revision": int(revision), "keys": int(keys), "sha256": str(sha)} if (
            origin == _bump_identity(step)
        ):
            return Bumped(revision, step.bump, commands.KeyDigest(keys, sha))
    return None


def _bump_copy(driver: Driver, step: s.BumpSeed, source: SeedPayload) -> Bumped:
    rt = driver.runtime_for(step.node)
    for copy in (step.reference, step.applied):
        rt.check_no_force(copy.spec)
        rt.check_isolated(copy.spec)
        files = local_copy_actions(
            step, source, source.wal_and_snap_files(copy.seed), copy.part, compare=copy is step.applied
        )
        launch_isolated(driver, step, copy.container, copy.spec, [step.create_dirs_action(copy), *files])
    content = read_key_digest(driver, step, step.reference.container)
    _await_log_applied(driver, step)
    driver.run_actions(step, step.remove_containers_actions(rt))
    revision = raise_revision(driver, step, step.applied.part, step.bump)
    record = {"of": _bump_identity(step), "revision": revision, **asdict(content)}
    driver.run_actions(
        step, [commands.write_bump_record(step.paths, step.applied.part, record), *step.finish_copy_actions()]
    )
    return Bumped(revision, step.bump, content)


def restore_and_bump(driver: Driver, step: s.RestoreAndBump) -> str:
    """Restore the snapshot next to the old data and raise its revision. A restored WAL has no writes to apply."""
    driver.run_actions(step, step.restore_actions(driver.runtime_for(step.node)), retry_transient=False)
    raise_revision(driver, step, step.staged, step.bump)
    driver.run_action(step, step.rename_restored_action())
    return _(
        "{tool}, as {identity}, revision raised by {bump}",
        tool=step.tool.name,
        identity=step.identity.name,
        bump=step.bump,
    )


def bump_and_reboot_copy(
    driver: Driver, step: s.Step, container: str, part: str, bump: int, boot: Callable[[], object]
) -> Bumped:
    """Stop the isolated etcd that runs on `part`, raise its revision, `boot` it again and compare its keys."""
    content = read_key_digest(driver, step, container)
    remove_run_instance(driver, step, container)
    bumped = Bumped(raise_revision(driver, step, part, bump), bump, content)
    boot()
    require_keys_unchanged(driver, step, container, bumped)
    return bumped


def hash_keys_and_bump(driver: Driver, step: s.ResetInIsolation, boot: Callable[[], object]) -> Proof | None:
    """Hash the keys of the isolated etcd, stop it and raise its revision, without booting it again.

    After a compaction `hashkv` covers only the current keys, as it does after a bump. The final verification therefore
    expects this hash from the running member. Returns None, with the copy unpatched and running, if that would not
    hold: a lease expired meanwhile, or there is no key, in which case etcd hashes what it has yet to compact.
    """
    ctl = etcdctl_for_isolated(driver, step.node, step.container)
    __, status = await_isolated_survivor(driver, step)
    revision = status.header.revision
    if not can_hash_at_compact_revision(status.version):
        return _list_keys_and_bump(driver, step, status)
    compact = space.compact(ctl, revision, physical=False)
    reader = driver.run_actions(step, [compact], [ctl.count_keys(), ctl.hashkv(0)], retry_transient=False)
    keys, proof = reader.read(ctl.count_keys()), query_revision_and_hash(reader, ctl, status, revision)
    if not keys or not proof.hash or proof.compact_revision != revision:
        return None
    database = _stop_and_read_database(driver, step)
    if database.facts.revision != revision:
        remove_run_instance(driver, step, step.container)
        boot()
        return None
    _patch_database_revision(driver, step, "booted", database, step.bump)
    return replace(proof, compact_revision=revision + step.bump, bump=step.bump)


def _list_keys_and_bump(driver: Driver, step: s.ResetInIsolation, status: EndpointStatus) -> Proof:
    """Like `hash_keys_and_bump`, for an etcd that refuses to hash the raised revision once a client has written.

    It still lists the keys at that revision, so the proof has the digest that `bump_and_reboot_copy` would compare. That digest
    leaves out keys with a lease, and therefore holds even if one expires before etcd stops.
    """
    ctl = etcdctl_for_isolated(driver, step.node, step.container)
    keys = driver.run_probe(
        step.node, commands.hash_unleased_keys(ctl, values=False, pages=status.db_size // commands.PAGE_BYTES + 1)
    )
    database = _stop_and_read_database(driver, step)
    revision = database.facts.revision
    # A write that is replayed after the bump would get another revision.
    if revision < status.header.revision:
        raise _build_bump_error(
            step,
            _("the isolated etcd stopped before it had saved revision {revision}", revision=status.header.revision),
        )
    _patch_database_revision(driver, step, "booted", database, step.bump)
    ids = status.header.member_id, status.header.cluster_id
    return Proof(revision, keys.truncated_hash, commands.OF_LISTING, *ids, status.version, bump=step.bump)


def raise_revision(driver: Driver, step: s.Step, part: str, bump: int) -> int:
    """Patch the database of a stopped copy and read it back. Returns the revision that it had before."""
    database = _read_copy_database(driver.reader(step.node), step, part)
    _patch_database_revision(driver, step, part, database, bump)
    return database.facts.revision


@dataclass(frozen=True)
class _StoppedDatabase:
    """A copy's database. `read` fetches each page once: the read after the patch would show if anything else had written."""

    file: probes.WalFile
    facts: bbolt.DbFacts
    read: ReadPages


def _stop_and_read_database(driver: Driver, step: s.ResetInIsolation) -> _StoppedDatabase:
    """Stop the isolated etcd, and read its database."""
    stop = driver.runtime_for(step.node).stop(step.container)
    return _read_copy_database(
        driver.run_actions(step, [stop], [_member_files_probe(step, "booted")], retry_transient=False), step, "booted"
    )


def _member_files_probe(step: s.Step, part: str) -> Probe[tuple[probes.WalFile, ...]]:
    return probes.list_member_files(posixpath.join(step.paths.path_of(part), "member"))


def _read_copy_database(reader: NodeReader, step: s.Step, part: str) -> _StoppedDatabase:
    files = reader.read(_member_files_probe(step, part))
    database = next((file for file in files if file.path.endswith("/snap/db")), None)
    if database is None or not any(file.path.endswith(".snap") for file in files):
        raise _build_bump_error(step, _("{path} lacks a database or a .snap file", path=step.paths.path_of(part)))
    fetch = cache(make_remote_page_reader(reader, database.path))

    def read(wanted: Sequence[tuple[int, int]]) -> Sequence[bytes]:
        return fetch(tuple(wanted))

    return _StoppedDatabase(database, bbolt.read_db_facts(read, source=database.path, size=database.size), read)


def _patch_database_revision(driver: Driver, step: s.Step, part: str, database: _StoppedDatabase, bump: int) -> None:
    file, before = database.file, database.facts
    target = before.revision + bump
    patches = run_read_plan(plan_revision_bump(file.path, target), database.read)
    patched = replace(file, size=max(file.size, *(patch.offset + len(patch.data) for patch in patches)))
    write = commands.patch_database(step.paths, part, patches)
    after = read_remote_db(
        driver.run_actions(step, [write], [first_database_probe(patched)], retry_transient=False), patched
    )
    marked = replace(before, revision=target, compact_revision=target, scheduled_compact_revision=target)
    if after != replace(marked, size=after.size):
        raise _build_bump_error(
            step, _("the patched database does not read back as written (revision {revision})", revision=after.revision)
        )


def read_key_digest(driver: Driver, step: s.Step, container: str) -> commands.KeyDigest:
    """Wait until an isolated etcd serves a linearizable read, by which it has applied its log, and hash its keys."""
    ctl = etcdctl_for_isolated(driver, step.node, container)
    poll_with_progress(
        driver,
        build_isolated_health_poll(driver, step.node, container, ctl, _("the isolated etcd exited")),
        what=_("the isolated etcd to respond"),
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_ISOLATED,
        longest=limits.POLL_ISOLATED,
        describe=lambda: describe_instance_and_log(driver, step.node, container),
    )
    node = driver.survey.node(step.node)
    size = node.db.size if node.db is not None else 0
    if isinstance(step, s.TrialBoot):  # the copy is the snapshot's, and the host may have no data at all
        size = step.size
    from_index = parse_version_numbers(etcd_version_of(driver.survey, node), 2) >= (3, 7)
    listing = commands.hash_unleased_keys(
        ctl, values=size <= commands.WITH_VALUES, pages=size // commands.PAGE_BYTES + 1, from_index=from_index
    )
    return driver.run_probe(step.node, listing)


def require_keys_unchanged(driver: Driver, step: s.Step, container: str, bumped: Bumped) -> None:
    """Raise CommandFailed unless the isolated etcd has the keys that the data had before the bump."""
    found = read_key_digest(driver, step, container)
    if found != bumped.content:
        raise _build_bump_error(
            step,
            _("the copy had {content} before the bump, and has {found} after it", content=bumped.content, found=found),
        )


def split_bump_from_proof(step: s.Step, proof: Proof, bumped: Bumped) -> Proof:
    """Split the revision of a bumped copy's proof into the data's own revision and the bump."""
    if proof.revision < bumped.raised_revision:
        raise _build_bump_error(
            step,
            _(
                "the copy is at revision {revision} after the bump; expected {expected}",
                revision=proof.revision,
                expected=bumped.raised_revision,
            ),
        )
    return replace(proof, revision=proof.revision - bumped.bump, bump=bumped.bump)


def _await_log_applied(driver: Driver, step: s.BumpSeed) -> None:
    """Wait for a `.snap` file that reaches into the copy's new segment. etcd opens no client port without quorum.

    With `--snapshot-count=1` etcd may leave the last entry uncovered, which is why the copy's log ends with two empty ones.
    """
    container = step.applied.container

    def is_log_applied() -> bool:
        snapshots, instance = (
            commands.read_latest_snap_index(step.paths, step.applied.part),
            driver.runtime_for(step.node).state(container),
        )
        reader = driver.reader(step.node)
        try:
            reader.prefetch([snapshots, instance])
            if reader.read(snapshots) > step.end.index:
                return True
            state = reader.read(instance)
        except Unreachable, OutcomeUnknown, FormatError:
            return False
        if state is not None and state.has_exited:
            raise _build_bump_error(
                step,
                _(
                    "the isolated etcd exited: {instance}",
                    instance=describe_instance_and_log(driver, step.node, container),
                ),
            )
        return False

    poll_with_progress(
        driver,
        is_log_applied,
        what=_("the isolated etcd to apply its log"),
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_HEALTH,
        describe=lambda: describe_instance_and_log(driver, step.node, container),
    )


def _build_bump_error(step: s.Step, reason: str) -> CommandFailed:
    restoring = isinstance(step, s.RestoreAndBump | s.TrialBoot)
    return CommandFailed(step.node, reason, exit_code=0, hint=None if restoring else RECOVER_WITHOUT_BUMP_HINT)
