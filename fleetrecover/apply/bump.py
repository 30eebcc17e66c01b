"""Raise the revision of a copy on its host, and prove that its keys are unchanged.

Two conditions make a bump safe, and both are checked:

- The whole log was applied before. A write that is replayed afterwards gets another revision, and a later transaction that
  compares revisions then has another outcome.
- The copy has a `.snap` file. Without one, a member that joins later is sent the log from its beginning instead of the
  database, and ends up without the bump.

Only copies are patched, and a resumed run makes an unfinished copy again from the original, so no data is bumped twice.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable
from dataclasses import asdict, replace

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance, remove_ours
from fleetrecover.apply.isolated_access import isolated_ctl, launch_isolated
from fleetrecover.apply.isolation import await_survivor, isolated_answer, read_proof
from fleetrecover.apply.seed_source import Bumped, SeedPayload, local_copy
from fleetrecover.apply.waiting import wait
from fleetrecover.cluster.versions import hashes_compacted, version_of
from fleetrecover.commands import bump as commands, probes, space
from fleetrecover.commands.base import Probe
from fleetrecover.commands.seed import throw_away
from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Unreachable
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.bump import bump_plan
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.log import Position
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.survey.reader import NodeReader, first_pages, read_remote_db, remote_pages
from fleetrecover.util.text import version_numbers

WITHOUT = _(
    "only a copy was changed; if it fails again, `fleetrecover recover --keep-revision` recovers without a bump"
)
WITH_VALUES = commands.WITH_VALUES


def bump_booted(driver: Driver, step: s.BumpBooted) -> str:
    """Raise the revision of the booted data of a member that is alone."""
    bumped = bump_running(
        driver,
        step,
        step.container,
        "booted",
        step.bump,
        lambda: launch_isolated(driver, step, step.container, step.spec),
    )
    driver.heritage.bumped = bumped
    return str(bumped)


def bump_seed(driver: Driver, step: s.BumpSeed) -> str:
    """Stage the source of a reseed with its log applied and its revision raised, unless an earlier attempt has done so."""
    source = driver.heritage.layout(driver, step, step.node)
    if step.quarantine:
        driver.act_all(step, s.quarantine_removed(step, driver.rt(step.node), step.quarantine))
    bumped = _finished(driver, step) or _bump_copy(driver, step, source)
    staged = replace(step, part=commands.BUMPED, end=Position(step.seed.term, step.seed.end))
    covered = driver.heritage.layout(driver, staged, step.node).log.snapshot.index
    if covered < step.end.index:
        driver.act(step, throw_away(step.paths, commands.BUMPED))
        raise _failed(
            step, _("the copy's snapshot covers entry {covered} of {index}", covered=covered, index=step.end.index)
        )
    driver.heritage.bumped = bumped
    return str(bumped)


def _origin(step: s.BumpSeed) -> list[int]:
    """Return the numbers that identify the result of a bump."""
    return [step.seed.cluster_id, step.seed.term, step.end.term, step.end.index, step.bump]


def _finished(driver: Driver, step: s.BumpSeed) -> Bumped | None:
    """Return the bump that an earlier attempt made from the same data. A salvaged source may have changed since."""
    run_dir = driver.survey.node(step.node).keep(step.paths.run)
    if run_dir is None or not run_dir.bumped or step.part != "original":
        return None
    match driver.try_read(step.node, commands.read_record(step.paths)):
        case {"of": origin, "revision": int(revision), "keys": int(keys), "sha256": str(sha)} if origin == _origin(
            step
        ):
            return Bumped(revision, step.bump, commands.KeyDigest(keys, sha))
    return None


def _bump_copy(driver: Driver, step: s.BumpSeed, source: SeedPayload) -> Bumped:
    rt = driver.rt(step.node)
    for copy in (step.reference, step.applied):
        rt.check_no_force(copy.spec)
        rt.check_isolated(copy.spec)
        files = local_copy(step, source, source.pieces(copy.seed), copy.part, compare=copy is step.applied)
        launch_isolated(driver, step, copy.container, copy.spec, [step.begin(copy), *files])
    content = read_content(driver, step, step.reference.container)
    _await_applied(driver, step)
    driver.act_all(step, step.remove(rt))
    revision = raise_revision(driver, step, step.applied.part, step.bump)
    record = {"of": _origin(step), "revision": revision, **asdict(content)}
    driver.act_all(step, [commands.write_record(step.paths, step.applied.part, record), *step.finish()])
    return Bumped(revision, step.bump, content)


def restore_and_bump(driver: Driver, step: s.RestoreAndBump) -> str:
    """Restore the snapshot next to the old data and raise its revision. A restored WAL has no writes to apply."""
    driver.act_all(step, step.restore(driver.rt(step.node)), passing=False)
    raise_revision(driver, step, step.staged, step.bump)
    driver.act(step, step.finish())
    return _(
        "{tool}, as {identity}, revision raised by {bump}",
        tool=step.tool.name,
        identity=step.identity.name,
        bump=step.bump,
    )


def bump_running(
    driver: Driver, step: s.Step, container: str, part: str, bump: int, boot: Callable[[], object]
) -> Bumped:
    """Stop the isolated etcd that runs on `part`, raise its revision, `boot` it again and compare its keys."""
    content = read_content(driver, step, container)
    remove_ours(driver, step, container)
    bumped = Bumped(raise_revision(driver, step, part, bump), bump, content)
    boot()
    check_content(driver, step, container, bumped)
    return bumped


def bump_hashed(driver: Driver, step: s.Quarantine, boot: Callable[[], object]) -> Proof | None:
    """Hash the keys of the isolated etcd, stop it and raise its revision, without booting it again.

    After a compaction `hashkv` covers only the current keys, as it does after a bump. The final verification therefore
    expects this hash from the running member. Returns None, with the copy unpatched and running, if that would not
    hold: a lease expired meanwhile, or there is no key, in which case etcd hashes what it has yet to compact.
    """
    ctl = isolated_ctl(driver, step.node, step.container)
    __, status = await_survivor(driver, step)
    revision = status.header.revision
    if not hashes_compacted(status.version):
        return _bump_listed(driver, step, status)
    compact = space.compact(ctl, revision, physical=False)
    reader = driver.act_all(step, [compact], [ctl.key_count(), ctl.hashkv(0)], passing=False)
    keys, proof = reader.read(ctl.key_count()), read_proof(driver, reader, ctl, status, revision)
    if not keys or not proof.hash or proof.compact_revision != revision:
        return None
    database, before = _stopped_database(driver, step)
    if before.revision != revision:
        remove_ours(driver, step, step.container)
        boot()
        return None
    _patch(driver, step, "booted", database, before, step.bump)
    return replace(proof, compact_revision=revision + step.bump, bump=step.bump)


def _bump_listed(driver: Driver, step: s.Quarantine, status: EndpointStatus) -> Proof:
    """Like `bump_hashed`, for an etcd that refuses to hash the raised revision once a client has written.

    It still lists the keys at that revision, so the proof has the digest that `bump_running` would compare. That digest
    leaves out keys with a lease, and therefore holds even if one expires before etcd stops.
    """
    ctl = isolated_ctl(driver, step.node, step.container)
    keys = driver.read(step.node, commands.content(ctl, values=False, pages=status.db_size // commands.PAGE_BYTES + 1))
    database, before = _stopped_database(driver, step)
    revision = before.revision
    # A write that is replayed after the bump would get another revision.
    if revision < status.header.revision:
        raise _failed(
            step,
            _("the isolated etcd stopped before it had saved revision {revision}", revision=status.header.revision),
        )
    _patch(driver, step, "booted", database, before, step.bump)
    ids = status.header.member_id, status.header.cluster_id
    return Proof(revision, keys.short, commands.OF_LISTING, *ids, status.version, bump=step.bump)


def raise_revision(driver: Driver, step: s.Step, part: str, bump: int) -> int:
    """Patch the database of a stopped copy and read it back. Returns the revision that it had before."""
    database, before = _database(driver.reader(step.node), step, part)
    _patch(driver, step, part, database, before, bump)
    return before.revision


def _stopped_database(driver: Driver, step: s.Quarantine) -> tuple[probes.WalFile, bbolt.DbFacts]:
    """Stop the isolated etcd, and read its database."""
    stop = driver.rt(step.node).stop(step.container)
    return _database(driver.act_all(step, [stop], [_listing(step, "booted")], passing=False), step, "booted")


def _listing(step: s.Step, part: str) -> Probe[tuple[probes.WalFile, ...]]:
    return probes.member_files(posixpath.join(step.paths.at(part), "member"))


def _database(reader: NodeReader, step: s.Step, part: str) -> tuple[probes.WalFile, bbolt.DbFacts]:
    files = reader.read(_listing(step, part))
    database = next((file for file in files if file.path.endswith("/snap/db")), None)
    if database is None or not any(file.path.endswith(".snap") for file in files):
        raise _failed(step, _("{path} lacks a database or a .snap file", path=step.paths.at(part)))
    return database, read_remote_db(reader, database)


def _patch(driver: Driver, step: s.Step, part: str, database: probes.WalFile, before: bbolt.DbFacts, bump: int) -> None:
    target = before.revision + bump
    patches = bbolt.drive(bump_plan(database.path, target), remote_pages(driver.reader(step.node), database.path))
    patched = replace(database, size=max(database.size, *(patch.offset + len(patch.data) for patch in patches)))
    write = commands.patch_database(step.paths, part, patches)
    after = read_remote_db(driver.act_all(step, [write], [first_pages(patched)], passing=False), patched)
    marked = replace(before, revision=target, compact_revision=target, scheduled_compact_revision=target)
    if after != replace(marked, size=after.size):
        raise _failed(
            step, _("the patched database does not read back as written (revision {revision})", revision=after.revision)
        )


def read_content(driver: Driver, step: s.Step, container: str) -> commands.KeyDigest:
    """Wait until an isolated etcd serves a linearizable read, by which it has applied its log, and hash its keys."""
    ctl = isolated_ctl(driver, step.node, container)
    wait(
        driver,
        isolated_answer(driver, step.node, container, ctl, _("the isolated etcd exited")),
        what=_("the isolated etcd to respond"),
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_QUARANTINE,
        longest=limits.POLL_QUARANTINE,
        describe=lambda: describe_instance(driver, step.node, container),
    )
    node = driver.survey.node(step.node)
    size = node.db.size if node.db is not None else 0
    from_index = version_numbers(version_of(driver.survey, node), 2) >= (3, 7)
    listing = commands.content(
        ctl, values=size <= WITH_VALUES, pages=size // commands.PAGE_BYTES + 1, from_index=from_index
    )
    return driver.read(step.node, listing)


def check_content(driver: Driver, step: s.Step, container: str, bumped: Bumped) -> None:
    """Raise CommandFailed unless the isolated etcd has the keys that the data had before the bump."""
    found = read_content(driver, step, container)
    if found != bumped.content:
        raise _failed(
            step,
            _("the copy had {content} before the bump, and has {found} after it", content=bumped.content, found=found),
        )


def bumped_proof(step: s.Step, proof: Proof, bumped: Bumped) -> Proof:
    """Split the revision of a bumped copy's proof into the data's own revision and the bump."""
    if proof.revision < bumped.served:
        raise _failed(
            step,
            _(
                "the copy is at revision {revision} after the bump; expected {expected}",
                revision=proof.revision,
                expected=bumped.served,
            ),
        )
    return replace(proof, revision=proof.revision - bumped.bump, bump=bumped.bump)


def _await_applied(driver: Driver, step: s.BumpSeed) -> None:
    """Wait for a `.snap` file that reaches into the copy's new segment. etcd opens no client port without quorum.

    With `--snapshot-count=1` etcd may leave the last entry uncovered, which is why the copy's log ends with two empty ones.
    """
    container = step.applied.container

    def applied() -> bool:
        snapshots, instance = (
            commands.snapshot_index(step.paths, step.applied.part),
            driver.rt(step.node).state(container),
        )
        reader = driver.reader(step.node)
        try:
            reader.foresee([snapshots, instance])
            if reader.read(snapshots) > step.end.index:
                return True
            state = reader.read(instance)
        except (Unreachable, OutcomeUnknown, FormatError):
            return False
        if state is not None and state.ended:
            raise _failed(
                step,
                _("the isolated etcd exited: {instance}", instance=describe_instance(driver, step.node, container)),
            )
        return False

    wait(
        driver,
        applied,
        what=_("the isolated etcd to apply its log"),
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_HEALTH,
        describe=lambda: describe_instance(driver, step.node, container),
    )


def _failed(step: s.Step, reason: str) -> CommandFailed:
    restoring = isinstance(step, s.RestoreAndBump | s.TrialBoot)
    return CommandFailed(step.node, reason, exit_code=0, hint=None if restoring else WITHOUT)
