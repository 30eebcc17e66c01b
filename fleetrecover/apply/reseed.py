"""Handlers for a reseed: every host gets the survivor's files, with its own member id at the head of the WAL.

The data goes from the survivor straight to each host, or is streamed through the workstation, which holds a few megabytes at
most. Staged data is accepted only after it is read back. The survivor's new WAL is parsed by the same reader that chose
the survivor, and on every host the shared content must have the source's SHA-256.
"""

import posixpath
from collections.abc import Sequence
from dataclasses import asdict, replace
from io import BytesIO
from typing import Any

from fleetrecover import steps as s
from fleetrecover.apply.bump import require_keys_unchanged, split_bump_from_proof
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.isolated_access import launch_isolated
from fleetrecover.apply.isolation import await_revision_and_hash
from fleetrecover.apply.peer_copy import copy_data_host_to_host
from fleetrecover.apply.seed_source import (
    WORTH_TRYING,
    WRITTEN,
    BootResult,
    SeedPayload,
    local_copy_actions,
    wal_prefetch_probes,
)
from fleetrecover.errors import CommandFailed, FormatError
from fleetrecover.etcd.log import HardState, Log, Position, compare_logs
from fleetrecover.etcd.seed import Piece
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.shell import actions, probes, seed as commands
from fleetrecover.shell.base import Action, Probe
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log


def stage_seed_data(driver: Driver, step: s.SeedData) -> str:
    """Stage a host's new data in `partial/`, verify it and rename it to `work/`. Reuse a `work/` that already matches."""
    payload = driver.seed_source.read_hashed_payload(driver, step, step.source)
    # The seed was computed for this exact log. Applied to another, it would give a wrong term or commit index.
    if (payload.log.last, payload.log.cluster_id) != (step.end, step.seed.cluster_id):
        raise CommandFailed(
            step.source,
            _(
                "its WAL ends at term {last_term}, index {last_index}; expected {end_term}, {end_index}",
                last_term=payload.log.last.term,
                last_index=payload.log.last.index,
                end_term=step.end.term,
                end_index=step.end.index,
            ),
            exit_code=0,
            hint=_("run the same command again"),
        )
    detail, pieces = (
        _("member {node_id:x}, {size:,.1f} MB", node_id=step.seed.node_id, size=payload.size / 1e6),
        payload.wal_and_snap_files(step.seed),
    )
    run_dir = driver.survey.node(step.node).run_dir(step.paths.run)
    ready = run_dir is not None and run_dir.work and not run_dir.booted
    if ready and not _find_staged_data_mismatch(driver.reader(step.node), step, payload, pieces, "work"):
        return _("{details}, already staged", details=detail)
    acts = [
        *([actions.ensure_data_dir(step.data, step.owner, step.mode, step.label, step.paths)] if step.mode else []),
        *_isolated_removal_actions(driver, step),
        step.create_dirs_action(),
    ]
    if step.node == step.source:
        acts += local_copy_actions(step, payload, pieces, "partial")
    else:
        driver.run_actions(step, acts)
        _transfer_seed_data(driver, step, payload, pieces)
        acts = [
            commands.build_staged_files(
                step.paths,
                "partial",
                step.data,
                pieces,
                database=payload.database_bytes_sent,
                zeros=payload.zeros,
                owner=step.owner,
            )
        ]
    reader = driver.run_actions(step, acts, _staged_data_probes(step, payload, pieces, "partial"))
    flaw = _find_staged_data_mismatch(reader, step, payload, pieces, "partial")
    if flaw:
        raise CommandFailed(step.node, _("the staged data failed verification: {flaw}", flaw=flaw), exit_code=0)
    driver.run_action(step, actions.rename_run_subdir(step.paths, "partial", "work"))
    driver.seed_source.verified_seeds[step.node] = step.seed
    return detail


def _isolated_removal_actions(driver: Driver, step: s.SeedData | s.BootSeed | s.InstallSeed) -> tuple[Action, ...]:
    return tuple(s.remove_isolated_actions(step, driver.runtime_for(step.node), step.isolated_containers))


def _transfer_seed_data(driver: Driver, step: s.SeedData, payload: SeedPayload, pieces: Sequence[Piece]) -> None:
    """Transfer the content that all hosts share from the survivor's host to this one."""
    ranges = commands.ranges_for_every_host(payload.database_bytes_sent, pieces)
    size = sum(most for *__, most in ranges)
    if payload.content:
        driver.run_action_with_upload(
            step, commands.receive_bundle(step.paths, "partial", size), lambda: BytesIO(payload.content)
        )
        return
    if step.route is not None and copy_data_host_to_host(driver, step, payload.place, ranges):
        return
    packed = size >= WORTH_TRYING and driver.seed_source.is_gzip_worthwhile(driver, step.source, payload.place, ranges)
    packed = packed and driver.run_probe(step.node, commands.probe_gzip())
    action = commands.receive_bundle(step.paths, "partial", size, packed=packed)
    read = commands.send_ranges(payload.place, ranges, packed=packed)
    driver.pipe_between_hosts(
        step,
        step.source,
        read,
        action,
        _("data from {source} to {node}", source=step.source, node=step.node),
        retry=True,
    )


def _staged_data_probes(
    step: s.SeedData, payload: SeedPayload, pieces: Sequence[Piece], part: str
) -> tuple[Probe[Any], Probe[Any], *tuple[Probe[Any], ...]]:
    """Return the probes that list and hash the staged files. On the survivor they also read the WAL."""
    root, edges, same = step.paths.path_of(part), list[commands.Range](), [(commands.DATABASE, 0, payload.size)]
    for piece in pieces:
        edges += [(piece.path, 0, len(piece.head)), (piece.path, len(piece.head) + piece.size, len(piece.behind))]
        same.append((piece.path, len(piece.head), piece.size))
    member = posixpath.join(root, "member")
    log = wal_prefetch_probes(payload.log, member) if step.node == step.source else ()
    return probes.list_member_files(member), commands.read_and_hash_ranges(root, edges, same), *log


def _find_staged_data_mismatch(
    reader: NodeReader, step: s.SeedData, payload: SeedPayload, pieces: Sequence[Piece], part: str
) -> str:
    """Read back a host's staged data and return the first mismatch; empty if there is none."""
    listing, contents, *log = _staged_data_probes(step, payload, pieces, part)
    reader.prefetch([listing, contents, *log])
    listed, root = reader.read(listing), step.paths.path_of(part)
    there = {posixpath.relpath(file.path, root): file.size for file in listed}
    sizes = {piece.path: piece.length for piece in pieces} | {commands.DATABASE: payload.size}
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
    expected = [*edges, *(payload.hashes[path] for path in (commands.DATABASE, *(piece.path for piece in pieces)))]
    if list(found) != expected:
        return _("it differs from the data on {source}", source=step.source)
    if step.node != step.source:
        return ""
    try:
        return _describe_wal_mismatch(step, payload, read_remote_log(reader, listed))
    except FormatError as error:
        return error.reason


def _describe_wal_mismatch(step: s.SeedData, payload: SeedPayload, log: Log) -> str:
    """Return what is wrong with the survivor's new log as parsed; empty if it is correct."""
    last = Position(step.seed.term, step.seed.new_last_index) if step.seed.removed else payload.log.last
    wanted = (step.seed.node_id, step.seed.cluster_id, last, HardState(step.seed.term, 0, step.seed.new_last_index))
    if (log.node_id, log.cluster_id, log.last, log.hard_state) != wanted:
        return _(
            "its WAL belongs to member {node_id:x}, ends at {last}, and has state {hard_state}",
            node_id=log.node_id,
            last=log.last,
            hard_state=log.hard_state,
        )
    if (log.snap_name, log.segments) != (payload.log.snap_name, payload.log.segments):
        return _(
            "it begins at {found}, not at {expected}",
            found=log.snap_name or _("no snapshot"),
            expected=payload.log.snap_name or _("none"),
        )
    if compare_logs(payload.log, log).differ_from is not None:
        return _("its WAL differs from that of {source}", source=step.source)
    if log.configuration.voters != step.voters:
        return _(
            "its WAL lists the voters {ids}, expected {expected}",
            ids=_format_member_ids(sorted(log.configuration.voters)),
            expected=_format_member_ids(sorted(step.voters)),
        )
    return ""


def _format_member_ids(members: Sequence[int]) -> str:
    return ", ".join(f"{member:x}" for member in members)


def boot_seed_in_isolation(driver: Driver, step: s.BootSeed) -> str:
    """Boot a copy of the survivor's new data as a one-member cluster without a network.

    It is queried after the other hosts are staged. With `step.itself` the new data itself is booted, and an interrupted
    run stages it again.
    """
    # The copy has a real member's identity, so it must never reach peers or clients, nor be reset.
    driver.runtime_for(step.node).check_no_force(step.spec)
    driver.runtime_for(step.node).check_isolated(step.spec)
    if step.itself:
        launch_isolated(
            driver,
            step,
            step.container,
            step.spec,
            first_actions=[*_isolated_removal_actions(driver, step), *step.prepare_boot_actions()],
        )
        return step.container
    payload = driver.seed_source.read_payload_layout(driver, step, step.node)
    begin = commands.create_staging_dirs(step.paths, "booted", ("booted",), need=step.need)
    *_, last = pieces = payload.wal_and_snap_files(step.seed)
    before = [*_isolated_removal_actions(driver, step), begin, *local_copy_actions(step, payload, pieces, "booted")]
    launch_isolated(driver, step, step.container, step.spec, first_actions=before)
    segment = posixpath.join(step.paths.path_of("booted"), last.path)
    driver.seed_source.booted = BootResult(
        step.seed.new_last_index, probes.read_byte_ranges(segment, [(last.size_without_padding, WRITTEN)])
    )
    return step.container


def record_seed_revision_and_hash(driver: Driver, step: s.ProveSeed) -> str:
    """Query the booted data, remove its container and record the proof."""
    proof = (
        _verify_bumped_seed(driver, step)
        if step.bump
        else await_revision_and_hash(driver, step, driver.seed_source.booted)
    )
    proof = replace(proof, term=step.term, index=step.index, ended=step.ended, last=step.last)
    remove = driver.runtime_for(step.node).remove(step.container, step.paths.run)
    driver.run_actions(step, [remove, step.retain_or_delete_action(), actions.write_proof(step.paths, asdict(proof))])
    return _(
        "revision {revision}, hash {hash}, etcd {version}",
        revision=proof.served_revision,
        hash=proof.hash,
        version=proof.version,
    )


def _verify_bumped_seed(driver: Driver, step: s.ProveSeed) -> Proof:
    bumped = driver.seed_source.bumped
    assert bumped is not None, "a plan that proves a bump also makes it"
    if bumped.revision < step.min_revision:
        reason = _(
            "the copy was at revision {revision} before the bump; expected at least {min_revision}",
            revision=bumped.revision,
            min_revision=step.min_revision,
        )
        raise CommandFailed(step.node, reason, exit_code=0)
    proof = await_revision_and_hash(
        driver, replace(step, min_revision=bumped.raised_revision), driver.seed_source.booted
    )
    if not step.itself:  # BumpBooted has compared these already
        require_keys_unchanged(driver, step, step.container, bumped)
    return split_bump_from_proof(step, proof, bumped)


def install_staged_seed(driver: Driver, step: s.InstallSeed) -> str:
    """Check a host's staged data and install it. The script does nothing if the data is already installed.

    Data that this process staged and verified is not checked again: no isolated container is left on it, and nothing
    else writes there while the node is locked.
    """
    made = driver.seed_source.verified_seeds.get(step.node)
    known = made is not None and (made.node_id, made.cluster_id, made.term, made.new_last_index) == (
        step.member_id,
        step.cluster_id,
        step.term,
        step.index,
    )
    if not known:
        _verify_staged_wal(driver, step)
    before = () if known else _isolated_removal_actions(driver, step)
    driver.run_actions(
        step, [*before, *step.back_up_certificates_actions(), step.install_action()], retry_transient=False
    )
    return step.data


def _verify_staged_wal(driver: Driver, step: s.InstallSeed) -> None:
    """Raise CommandFailed if the staged WAL has the wrong member id, cluster id, term or commit index."""
    member = posixpath.join(step.paths.path_of("work"), "member")
    reader = driver.reader(step.node)
    try:
        files = reader.read(probes.list_member_files(member))
    except FormatError:  # nothing is staged, so it must already be installed
        driver.run_probe(step.node, probes.list_member_files(posixpath.join(step.data, "member")))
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
