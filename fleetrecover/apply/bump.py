"""Raise the revision of a copy on its host, and prove that its keys are unchanged.

Two conditions make a bump safe, and both are checked:

- The whole log was applied before. A write that is replayed afterwards gets another revision, and a later transaction that
  compares revisions then has another outcome.
- The copy has a `.snap` file. Without one, a member that joins later is sent the log from its beginning instead of the
  database, and ends up without the bump.

Only copies are patched, and an interrupted run makes them again from the original, so no data is bumped twice.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable
from dataclasses import replace

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance, remove_ours
from fleetrecover.apply.isolated_access import isolated_ctl, launch_isolated
from fleetrecover.apply.isolation import isolated_answer
from fleetrecover.apply.seed_source import Bumped, local_copy
from fleetrecover.apply.waiting import wait
from fleetrecover.commands import bump as commands
from fleetrecover.commands import probes
from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Unreachable
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.bump import bump_plan
from fleetrecover.etcd.log import Position
from fleetrecover.facts import Proof
from fleetrecover.survey.reader import read_remote_db

WITHOUT = "only a copy was changed; if it fails again, `fleetrecover recover --keep-revision` recovers without a bump"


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
    """Stage the source of a reseed with its log applied and its revision raised."""
    rt = driver.rt(step.node)
    rt.check_no_force(step.spec)
    rt.check_isolated(step.spec)
    content = read_content(driver, step, step.container)
    source = driver.heritage.of(driver, step, step.node)
    copy = local_copy(step, source, source.pieces(step.seed), "booted")
    before = [rt.remove(step.container, step.paths.run), step.begin(), *copy]
    launch_isolated(driver, step, step.container, step.spec, before)
    _await_applied(driver, step)
    remove_ours(driver, step, step.container)
    revision = raise_revision(driver, step, "booted", step.bump)
    driver.act(step, step.finish())
    staged = replace(step, part=commands.BUMPED, end=Position(step.seed.term, step.seed.end))
    covered = driver.heritage.of(driver, staged, step.node).log.snapshot.index
    if covered < step.end.index:
        raise _failed(step, f"the copy's snapshot covers entry {covered} of {step.end.index}")
    driver.heritage.bumped = Bumped(revision, step.bump, content)
    return str(driver.heritage.bumped)


def restore_and_bump(driver: Driver, step: s.RestoreAndBump) -> str:
    """Restore the snapshot next to the old data and raise its revision. A restored WAL has no writes to apply."""
    driver.act_all(step, step.restore(driver.rt(step.node)), passing=False)
    raise_revision(driver, step, step.staged, step.bump)
    driver.act(step, step.finish())
    return f"{step.tool.name}, as {step.identity.name}, revision raised by {step.bump}"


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


def raise_revision(driver: Driver, step: s.Step, part: str, bump: int) -> int:
    """Patch the database of a stopped copy and read it back. Returns the revision that it had before."""
    reader, listing = driver.reader(step.node), probes.member_files(posixpath.join(step.paths.at(part), "member"))
    files = reader.read(listing)
    database = next((file for file in files if file.path.endswith("/snap/db")), None)
    if database is None or not any(file.path.endswith(".snap") for file in files):
        raise _failed(step, f"{step.paths.at(part)} lacks a database or a .snap file")
    before = read_remote_db(reader, database)
    target = before.revision + bump
    patches = bbolt.drive(
        bump_plan(database.path, target), lambda wanted: reader.read(probes.ranges(database.path, wanted))
    )
    driver.act(step, commands.patch_database(step.paths, part, patches))
    size = max(database.size, *(patch.offset + len(patch.data) for patch in patches))
    after = read_remote_db(driver.reader(step.node), replace(database, size=size))
    marked = replace(before, revision=target, compact_revision=target, scheduled_compact_revision=target)
    if after != replace(marked, size=after.size):
        raise _failed(step, f"the patched database does not read back as written (revision {after.revision})")
    return before.revision


def read_content(driver: Driver, step: s.Step, container: str) -> commands.KeyDigest:
    """Wait until an isolated etcd serves a linearizable read, by which it has applied its log, and hash its keys."""
    ctl = isolated_ctl(driver, step.node, container)
    wait(
        driver,
        isolated_answer(driver, step.node, container, ctl, "the isolated etcd exited"),
        what="the isolated etcd to respond",
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_QUARANTINE,
        describe=lambda: describe_instance(driver, step.node, container),
    )
    return driver.read(step.node, commands.content(ctl))


def check_content(driver: Driver, step: s.Step, container: str, bumped: Bumped) -> None:
    """Raise CommandFailed unless the isolated etcd has the keys that the data had before the bump."""
    found = read_content(driver, step, container)
    if found != bumped.content:
        raise _failed(step, f"the copy had {bumped.content} before the bump, and has {found} after it")


def bumped_proof(step: s.Step, proof: Proof, bumped: Bumped) -> Proof:
    """Split the revision of a bumped copy's proof into the data's own revision and the bump."""
    if proof.revision < bumped.served:
        raise _failed(step, f"the copy is at revision {proof.revision} after the bump; expected {bumped.served}")
    return replace(proof, revision=proof.revision - bumped.bump, bump=bumped.bump)


def _await_applied(driver: Driver, step: s.BumpSeed) -> None:
    """Wait for a `.snap` file that covers the source's log. etcd opens no client port without quorum.

    With `--snapshot-count=1` etcd may leave the last entry uncovered, which is why the copy's log ends with an empty one.
    """

    def applied() -> bool:
        snapshots, instance = commands.snapshot_index(step.paths, "booted"), driver.rt(step.node).state(step.container)
        reader = driver.reader(step.node)
        try:
            reader.foresee([snapshots, instance])
            if reader.read(snapshots) >= step.end.index:
                return True
            state = reader.read(instance)
        except (Unreachable, OutcomeUnknown, FormatError):
            return False
        if state is not None and state.ended:
            raise _failed(step, f"the isolated etcd exited: {describe_instance(driver, step.node, step.container)}")
        return False

    wait(
        driver,
        applied,
        what="the isolated etcd to apply its log",
        timeout=limits.TRIAL,
        host=step.node,
        interval=limits.POLL_HEALTH,
        describe=lambda: describe_instance(driver, step.node, step.container),
    )


def _failed(step: s.Step, reason: str) -> CommandFailed:
    restoring = isinstance(step, s.RestoreAndBump | s.TrialBoot)
    return CommandFailed(step.node, reason, exit_code=0, hint=None if restoring else WITHOUT)
