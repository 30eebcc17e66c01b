"""Handlers for a reseed: every host gets the survivor's files, with its own member id at the head of the WAL.

The data goes from the survivor straight to each host, or is streamed through the workstation, which holds a few megabytes at
most. Staged data is accepted only after it is read back. The survivor's new WAL is parsed by the same reader that chose
the survivor, and on every host the shared content must have the source's SHA-256.
"""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from dataclasses import asdict, replace
from io import BytesIO
from typing import Any

from fleetrecover import steps as s
from fleetrecover.apply.bump import bumped_proof, check_content
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.isolated_access import launch_isolated
from fleetrecover.apply.isolation import await_proof
from fleetrecover.apply.peer_copy import copy_directly
from fleetrecover.apply.seed_source import WORTH_TRYING, WRITTEN, BootResult, SeedPayload, first_of, local_copy
from fleetrecover.commands import actions, probes, seed as commands
from fleetrecover.commands.base import Action, Probe
from fleetrecover.errors import CommandFailed, FormatError
from fleetrecover.etcd.log import HardState, Log, Position, compare_logs
from fleetrecover.etcd.seed import Piece
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log


def make(applier: Driver, step: s.SeedData) -> str:
    """Stage a host's new data in `partial/`, verify it and rename it to `work/`. Reuse a `work/` that already matches."""
    legacy = applier.heritage.of(applier, step, step.source)
    # The seed was computed for this exact log. Applied to another, it would give a wrong term or commit index.
    if (legacy.log.last, legacy.log.cluster_id) != (step.end, step.seed.cluster_id):
        raise CommandFailed(
            step.source,
            _(
                "its WAL ends at term {last_term}, index {last_index}; expected {end_term}, {end_index}",
                last_term=legacy.log.last.term,
                last_index=legacy.log.last.index,
                end_term=step.end.term,
                end_index=step.end.index,
            ),
            exit_code=0,
            hint=_("run the same command again"),
        )
    detail, pieces = (
        _("member {node_id:x}, {size:,.1f} MB", node_id=step.seed.node_id, size=legacy.size / 1e6),
        legacy.pieces(step.seed),
    )
    run_dir = applier.survey.node(step.node).keep(step.paths.run)
    ready = run_dir is not None and run_dir.work and not run_dir.booted
    if ready and not _flaw(applier.reader(step.node), step, legacy, pieces, "work"):
        return _("{details}, already staged", details=detail)
    acts = [
        *([actions.ensure_data_dir(step.data, step.owner, step.mode, step.label, step.paths)] if step.mode else []),
        *_cleared(applier, step),
        step.begin(),
    ]
    if step.node == step.source:
        acts += local_copy(step, legacy, pieces, "partial")
    else:
        applier.act_all(step, acts)
        _bring(applier, step, legacy, pieces)
        acts = [
            commands.settle(
                step.paths, "partial", step.data, pieces, database=legacy.sent, zeros=legacy.zeros, owner=step.owner
            )
        ]
    reader = applier.act_all(step, acts, _to_read(step, legacy, pieces, "partial"))
    flaw = _flaw(reader, step, legacy, pieces, "partial")
    if flaw:
        raise CommandFailed(step.node, _("the staged data failed verification: {flaw}", flaw=flaw), exit_code=0)
    applier.act(step, actions.rename_part(step.paths, "partial", "work"))
    applier.heritage.whole[step.node] = step.seed
    return detail


def _cleared(driver: Driver, step: s.SeedData | s.BootSeed | s.AdoptSeed) -> tuple[Action, ...]:
    return tuple(s.quarantine_removed(step, driver.rt(step.node), step.quarantine))


def _bring(driver: Driver, step: s.SeedData, legacy: SeedPayload, pieces: Sequence[Piece]) -> None:
    """Transfer the content that all hosts share from the survivor's host to this one."""
    ranges = commands.common(legacy.sent, pieces)
    size = sum(most for *__, most in ranges)
    if legacy.content:
        driver.push(step, commands.receive(step.paths, "partial", size), lambda: BytesIO(legacy.content))
        return
    if step.route is not None and copy_directly(driver, step, legacy.place, ranges):
        return
    packed = size >= WORTH_TRYING and driver.heritage.packs(driver, step.source, legacy.place, ranges)
    packed = packed and driver.read(step.node, commands.has_gzip())
    action = commands.receive(step.paths, "partial", size, packed=packed)
    read = commands.send(legacy.place, ranges, packed=packed)
    driver.relay(
        step,
        step.source,
        read,
        action,
        _("data from {source} to {node}", source=step.source, node=step.node),
        again=True,
    )


def _to_read(
    step: s.SeedData, legacy: SeedPayload, pieces: Sequence[Piece], part: str
) -> tuple[Probe[Any], Probe[Any], *tuple[Probe[Any], ...]]:
    """Return the probes that list and hash the staged files. On the survivor they also read the WAL."""
    root, edges, same = step.paths.at(part), list[commands.Range](), [(commands.DATABASE, 0, legacy.size)]
    for piece in pieces:
        edges += [(piece.path, 0, len(piece.head)), (piece.path, len(piece.head) + piece.size, len(piece.behind))]
        same.append((piece.path, len(piece.head), piece.size))
    member = posixpath.join(root, "member")
    log = first_of(legacy.log, member) if step.node == step.source else ()
    return probes.member_files(member), commands.contents(root, edges, same), *log


def _flaw(reader: NodeReader, step: s.SeedData, legacy: SeedPayload, pieces: Sequence[Piece], part: str) -> str:
    """Read back a host's staged data and return the first mismatch; empty if there is none."""
    listing, contents, *log = _to_read(step, legacy, pieces, part)
    reader.foresee([listing, contents, *log])
    listed, root = reader.read(listing), step.paths.at(part)
    there = {posixpath.relpath(file.path, root): file.size for file in listed}
    sizes = {piece.path: piece.length for piece in pieces} | {commands.DATABASE: legacy.size}
    for path in sorted(there.keys() | sizes.keys()):
        if there.get(path) != sizes.get(path):
            return _(
                "{path} has {size} bytes, expected {expected}",
                path=path,
                size=there.get(path, "no"),
                expected=sizes.get(path, "none"),
            )
    found = reader.read(contents)
    edges = [edge for piece in pieces for edge in (piece.head, piece.behind)]
    expected = [*edges, *(legacy.hashes[path] for path in (commands.DATABASE, *(piece.path for piece in pieces)))]
    if list(found) != expected:
        return _("it differs from the data on {source}", source=step.source)
    if step.node != step.source:
        return ""
    try:
        return _wrong_log(step, legacy, read_remote_log(reader, listed))
    except FormatError as error:
        return error.reason


def _wrong_log(step: s.SeedData, legacy: SeedPayload, log: Log) -> str:
    """Return what is wrong with the survivor's new log as parsed; empty if it is correct."""
    last = Position(step.seed.term, step.seed.end) if step.seed.removed else legacy.log.last
    wanted = (step.seed.node_id, step.seed.cluster_id, last, HardState(step.seed.term, 0, step.seed.end))
    if (log.node_id, log.cluster_id, log.last, log.hard_state) != wanted:
        return _(
            "its WAL belongs to member {node_id:x}, ends at {last}, and has state {hard_state}",
            node_id=log.node_id,
            last=log.last,
            hard_state=log.hard_state,
        )
    if (log.snap_name, log.segments) != (legacy.log.snap_name, legacy.log.segments):
        return _(
            "it begins at {found}, not at {expected}",
            found=log.snap_name or _("no snapshot"),
            expected=legacy.log.snap_name or _("none"),
        )
    if compare_logs(legacy.log, log).differ_from is not None:
        return _("its WAL differs from that of {source}", source=step.source)
    if log.configuration.voters != step.voters:
        return _(
            "its WAL lists the voters {ids}, expected {expected}",
            ids=_ids(sorted(log.configuration.voters)),
            expected=_ids(sorted(step.voters)),
        )
    return ""


def _ids(members: Sequence[int]) -> str:
    return ", ".join(f"{member:x}" for member in members)


def boot(applier: Driver, step: s.BootSeed) -> str:
    """Boot a copy of the survivor's new data as a one-member cluster without a network.

    It is queried after the other hosts are staged. With `step.itself` the new data itself is booted, and an interrupted
    run stages it again.
    """
    # The copy has a real member's identity, so it must never reach peers or clients, nor be reset.
    applier.rt(step.node).check_no_force(step.spec)
    applier.rt(step.node).check_isolated(step.spec)
    if step.itself:
        launch_isolated(applier, step, step.container, step.spec, before=[*_cleared(applier, step), *step.boot()])
        return step.container
    legacy = applier.heritage.layout(applier, step, step.node)
    begin = commands.begin(step.paths, "booted", ("booted",), need=step.need)
    *_, last = pieces = legacy.pieces(step.seed)
    before = [*_cleared(applier, step), begin, *local_copy(step, legacy, pieces, "booted")]
    launch_isolated(applier, step, step.container, step.spec, before=before)
    segment = posixpath.join(step.paths.at("booted"), last.path)
    applier.heritage.booted = BootResult(step.seed.end, probes.ranges(segment, [(last.filled, WRITTEN)]))
    return step.container


def prove(applier: Driver, step: s.ProveSeed) -> str:
    """Query the booted data, remove its container and record the proof."""
    proof = _bumped_proof(applier, step) if step.bump else await_proof(applier, step, applier.heritage.booted)
    proof = replace(proof, term=step.term, index=step.index, ended=step.ended, last=step.last)
    remove = applier.rt(step.node).remove(step.container, step.paths.run)
    applier.act_all(step, [remove, step.afterwards(), actions.write_proof(step.paths, asdict(proof))])
    return _(
        "revision {revision}, hash {hash}, etcd {version}",
        revision=proof.served,
        hash=proof.hash,
        version=proof.version,
    )


def _bumped_proof(driver: Driver, step: s.ProveSeed) -> Proof:
    bumped = driver.heritage.bumped
    assert bumped is not None, "a plan that proves a bump also makes it"
    if bumped.revision < step.min_revision:
        reason = _(
            "the copy was at revision {revision} before the bump; expected at least {min_revision}",
            revision=bumped.revision,
            min_revision=step.min_revision,
        )
        raise CommandFailed(step.node, reason, exit_code=0)
    proof = await_proof(driver, replace(step, min_revision=bumped.served), driver.heritage.booted)
    if not step.itself:  # BumpBooted has compared these already
        check_content(driver, step, step.container, bumped)
    return bumped_proof(step, proof, bumped)


def adopt(applier: Driver, step: s.AdoptSeed) -> str:
    """Check a host's staged data and install it. The script does nothing if the data is already installed.

    Data that this process staged and verified is not checked again: no isolated container is left on it, and nothing
    else writes there while the node is locked.
    """
    made = applier.heritage.whole.get(step.node)
    known = made is not None and (made.node_id, made.cluster_id, made.term, made.end) == (
        step.member_id,
        step.cluster_id,
        step.term,
        step.index,
    )
    if not known:
        _look_at_ready(applier, step)
    before = () if known else _cleared(applier, step)
    applier.act_all(step, [*before, *step.server_files(), step.adopt()], passing=False)
    return step.data


def _look_at_ready(driver: Driver, step: s.AdoptSeed) -> None:
    """Raise CommandFailed if the staged WAL has the wrong member id, cluster id, term or commit index."""
    member = posixpath.join(step.paths.at("work"), "member")
    reader = driver.reader(step.node)
    try:
        files = reader.read(probes.member_files(member))
    except FormatError:  # nothing is staged, so it must already be installed
        driver.read(step.node, probes.member_files(posixpath.join(step.data, "member")))
        return
    log = read_remote_log(reader, files)
    found = (log.node_id, log.cluster_id, log.hard_state)
    if found != (step.member_id, step.cluster_id, HardState(step.term, 0, step.index)):
        raise CommandFailed(
            step.node,
            _(
                "the staged WAL belongs to member {node_id:x}, with state {hard_state}; expected member "
                "{member_id:x}, term {term}, commit {index}",
                node_id=log.node_id,
                hard_state=log.hard_state,
                member_id=step.member_id,
                term=step.term,
                index=step.index,
            ),
            exit_code=0,
        )
