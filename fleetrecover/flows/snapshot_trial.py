"""`check --trial`: restore the latest snapshot beside one member's data, and boot it without a network.

It runs the steps of a restore's trial, but opens no run and does not lock the node. Each trial has a directory of its own,
with a heartbeat in it. That is how the next trial tells what a killed one has left from one that is still running.
"""

import secrets
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path

from fleetrecover import bounds, limits, steps as s
from fleetrecover.apply.distributions import predict_restore_tools, upload_missing_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.isolated_access import etcdctl_for_isolated
from fleetrecover.apply.restore import send_snapshot, trial_boot_snapshot
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.errors import FleetRecoverError, Refused, RemoteError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.session import Environment
from fleetrecover.language import _, join_text
from fleetrecover.planning.restore.preflight import build_missing_etcdutl_error
from fleetrecover.records.journal import Journal
from fleetrecover.shell import trial as commands
from fleetrecover.shell.actions import write_lock_heartbeat
from fleetrecover.shell.base import Action
from fleetrecover.shell.kept import FREE_PERCENT
from fleetrecover.shell.trial import CHECK_TRIAL
from fleetrecover.snapshots.copies import SnapshotRow
from fleetrecover.snapshots.finder import LATEST, SnapshotFinder
from fleetrecover.snapshots.latest import Latest
from fleetrecover.snapshots.transfer import Obtained, ignore_progress
from fleetrecover.steps.snapshots import SnapshotSource
from fleetrecover.survey.collect import take_survey
from fleetrecover.util.signals import scratch_directory

_WAL_BYTES = 128 * bounds.MIB
"""etcd preallocates its WAL segment and the next one."""


def try_latest_snapshot(env: Environment) -> SnapshotTrial:
    """Run a trial. Whatever prevents it or makes it fail is returned in the result."""
    survey = take_survey(env.fleet, env.transport)
    run = CHECK_TRIAL + secrets.token_hex(4)
    # The journal is discarded, because a trial is no run that `runs` or `report` should show.
    with scratch_directory() as directory, closing(Journal(directory / "journal" / run, run)) as journal:
        driver = Driver(survey, env.transport, run, journal, env.events, sleep=env.sleep, handlers=RECOVER)
        try:
            _refuse_during_run(survey)
            busy = _remove_killed_trials(driver)
            file = _fetch_latest_snapshot(driver, directory)
            node = _choose_host(driver, file, busy)
            step = _plan_trial_boot(driver, node, file, run)
        except FleetRecoverError as error:
            return SnapshotTrial(error=error.ending.problem, advice=error.hint or "")
        trial = SnapshotTrial(snapshot=file.name, node=node.name)
        begun = env.clock()
        try:
            with _open_trial(driver, step):
                keys = _boot_and_count_keys(driver, step, file)
        except FleetRecoverError as error:  # its hint is about resuming a run
            return replace(trial, error=error.ending.problem)
        return replace(trial, revision=step.revision, keys=keys, seconds=round(env.clock() - begun, 1))


def _refuse_during_run(survey: Survey) -> None:
    # A run has counted on the free space that it saw.
    if find_open_run(survey) is not None or any(node.hold is not None for node in survey.nodes):
        raise Refused(_("another run is active or unfinished"), hint=_("see `{diagnose}`"))


def _locate_trial(node: NodeFacts, run: str) -> s.Step:
    assert node.data is not None
    return s.Step(node.name, commands.TrialPaths(node.data.backup_root, run), node.data.real)


def _remove_killed_trials(driver: Driver) -> set[str]:
    """Remove the trials whose heartbeat has stopped, and return the hosts on which one is running.

    A trial that was only suspended loses its token with its directory, and so writes nothing more.
    """
    trials = [
        _locate_trial(node, run_dir.run)
        for node in driver.survey.nodes
        for run_dir in node.run_dirs
        if run_dir.run.startswith(CHECK_TRIAL) and node.is_accessible
    ]
    if not trials:
        return set()

    def read_heartbeats() -> list[str]:
        return [driver.run_probe(trial.node, commands.read_trial_heartbeat(trial.paths)) for trial in trials]

    driver.events.note(_("found another trial; waiting {watch:.0f} s for its heartbeat", watch=limits.WATCH))
    first_beats = read_heartbeats()
    driver.sleep(limits.WATCH)
    busy = set()
    for trial, before, after in zip(trials, first_beats, read_heartbeats(), strict=True):
        if after in (before, ""):
            _remove_trial(driver, trial)
        else:
            busy.add(trial.node)
    return busy


def _fetch_latest_snapshot(driver: Driver, directory: Path) -> Obtained:
    def choose_youngest(latest: Latest) -> SnapshotRow:
        return max((row for row in (latest.row, *latest.rivals) if row.is_intact), key=lambda row: row.time)

    survey = driver.survey
    finder = SnapshotFinder(
        survey.fleet, driver.transport, driver.events, ignore_progress, survey=survey, choose=choose_youngest
    )
    __, file = finder.find_and_fetch(LATEST, directory)
    return file


def _choose_host(driver: Driver, file: Obtained, busy: set[str]) -> NodeFacts:
    """Return a healthy member with room for the trial: a follower if possible, and one that has the file. Raises Refused."""

    def rank(node: NodeFacts) -> tuple[bool, bool]:
        is_leader = node.status is not None and node.status.is_leader
        return is_leader, node.name not in file.holders

    reasons = [_("{node}: another trial is running", node=name) for name in sorted(busy)]
    for node in sorted(driver.survey.healthy_nodes, key=rank):
        if node.name in busy or node.data is None or not node.data.exists:
            continue
        free, total = driver.run_probe(node.name, commands.read_disk_bytes(node.data.real))
        # The snapshot and the data that is restored from it are on the disk together.
        need = 2 * file.size + _WAL_BYTES + total * FREE_PERCENT // 100
        if free >= need:
            return node
        reasons.append(
            _(
                "{node}: {free:,.0f} MB are free, and {need:,.0f} MB are needed to keep {percent}% of the disk free",
                node=node.name,
                free=free / 1e6,
                need=need / 1e6,
                percent=FREE_PERCENT,
            )
        )
    raise Refused(join_text("; ", reasons) or _("no healthy member has its data in a directory of its host"))


def _plan_trial_boot(driver: Driver, node: NodeFacts, file: Obtained, run: str) -> s.TrialBoot:
    survey, rt = driver.survey, driver.runtime_for(node.name)
    own = own_container_in_fleet(survey.fleet, node)
    if own is None or own.spec is None:
        raise Refused(_("{node}: cannot work out how its etcd is started", node=node.name))
    tool = predict_restore_tools(survey, [node]).get(node.name)
    if tool is None:
        tool = driver.run_probe(node.name, rt.restore_tool(own.image))
    if not tool.name:
        raise build_missing_etcdutl_error(survey, {node.name: tool})
    place = _locate_trial(node, run)
    arch = rt.config(own.spec).given.get("unsupported-arch")
    return s.TrialBoot(
        place.node,
        place.paths,
        place.data,
        image=own.spec.image,
        tool=tool,
        container=place.paths.isolated_container_name(driver.etcd_container_name(node.name)),
        size=file.size,
        revision=file.content.revision,
        environment=(f"ETCD_UNSUPPORTED_ARCH={arch}",) if arch else (),
    )


def _boot_and_count_keys(driver: Driver, step: s.TrialBoot, file: Obtained) -> int:
    """Put the snapshot on the node and boot it. Raises CommandFailed unless etcd reports the snapshot's revision."""
    driver.events.note(_("Test the snapshot on {node}", node=step.node))
    upload_missing_binaries(driver.survey, driver.transport, driver.events, [driver.survey.node(step.node)])
    origin = None
    if file.packed is not None and step.node in file.holders:
        origin = SnapshotSource(node=step.node, packed=file.packed)
    send = s.SendSnapshot(
        step.node, step.paths, step.data, name=file.name, size=file.size, sha256=file.sha256, origin=origin
    )
    send_snapshot(driver, send, file=file.path, progress=ignore_progress)
    keys = 0

    def count_keys() -> None:
        nonlocal keys
        keys = driver.run_probe(step.node, etcdctl_for_isolated(driver, step.node, step.container).count_keys())

    trial_boot_snapshot(driver, step, auth=file.content.auth, while_running=count_keys)
    return keys


@contextmanager
def _open_trial(driver: Driver, step: s.Step) -> Iterator[None]:
    """Create the trial's directory and send heartbeats to it. In the end, remove all that the trial has made."""
    ended = threading.Event()

    def send_heartbeats() -> None:
        for beat in count(1):
            if ended.wait(limits.HEARTBEAT):
                return
            with suppress(RemoteError):  # the trial's own commands report a lost host
                _run_unguarded(driver, step, write_lock_heartbeat(step.paths, driver.token, beat))

    heart = threading.Thread(target=send_heartbeats, name="trial", daemon=True)
    # Outside the `try`: if it refuses a directory that is not ours, nothing may be removed there.
    _run_unguarded(driver, step, commands.create_trial_dir(step.paths, driver.token))
    heart.start()
    try:
        yield
    finally:
        ended.set()
        heart.join(limits.LET_GO)
        _remove_trial(driver, step)


def _remove_trial(driver: Driver, step: s.Step) -> None:
    # The directory goes last, because the next trial finds the instance by it.
    instance = step.paths.isolated_container_name(driver.etcd_container_name(step.node))
    _run_unguarded(driver, step, driver.runtime_for(step.node).remove(instance, step.paths.run))
    _run_unguarded(driver, step, commands.remove_trial_dir(step.paths))


def _run_unguarded(driver: Driver, step: s.Step, action: Action) -> None:
    """Run an action that does not need the trial's token. Raises RemoteError."""
    [result] = driver.transport.batch(driver.host(step.node), [action.command])
    driver.require_command_success(step, action.command, result)
