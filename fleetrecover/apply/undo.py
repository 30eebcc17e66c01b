"""Handlers for the steps of `undo` that differ from those of a recovery."""

from dataclasses import replace

from fleetrecover import limits, steps as s
from fleetrecover.apply.actions import run_action_step
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import link_wal_dir, query_instance_state
from fleetrecover.apply.kubelets import hand_to_kubelet, start_dependents
from fleetrecover.apply.start import unblock_systemd_unit
from fleetrecover.apply.waiting import poll_with_progress
from fleetrecover.errors import CommandFailed, RemoteError
from fleetrecover.language import _
from fleetrecover.shell.restore import read_restore_progress


def restore_original_container(driver: Driver, step: s.PutContainerBack) -> str | None:
    if step.ends_api_servers_on:
        link_wal_dir(driver, step)
        hand_to_kubelet(driver, step)
    done = run_action_step(driver, step)
    if step.wait:
        await_first_member_start(driver, step.node, step.name)
    return done


def unblock_restored_unit(driver: Driver, step: s.ReleaseUnit) -> str | None:
    """Unblock a unit. The restored member may have no quorum, so it gets a head start instead of a health check."""
    done = unblock_systemd_unit(driver, replace(step, waits=False))
    if step.waits:
        await_first_member_start(driver, step.node, step.name)
    return done


def await_first_member_start(driver: Driver, node: str, name: str) -> None:
    """Wait until the member with the most data has started. It answers no client before the others give it a quorum."""

    def has_started() -> bool:
        state = query_instance_state(driver, node, name)
        return state is not None and state.status != "created"

    try:
        poll_with_progress(
            driver,
            has_started,
            what=_("{member_name} to start", member_name=node),
            timeout=limits.HEAD_START,
            host=node,
        )
    except RemoteError as error:  # the final check reports a member that does not run
        driver.events.note(error.message)


def start_stopped_dependents(driver: Driver, step: s.StartStopped) -> str:
    stopped = driver.run_probe(step.node, read_restore_progress(step.paths)).stopped
    names = [name for name in step.names if name in stopped]
    if names:
        start_dependents(driver, step, names)
    return ", ".join(names) or _("none had been stopped")


def cancel_idle_undo(driver: Driver, step: s.CancelUndo) -> str:
    """Start the dependents that an idle undo has stopped, unblock its units, and remove its mark."""
    runtime = driver.runtime_for(step.node)
    stopped = driver.run_probe(step.node, read_restore_progress(step.earlier)).stopped
    for name in (name for name in step.dependents if name in stopped):
        try:
            driver.run_action(step, runtime.start_dependents([name]))
        except CommandFailed as error:  # it may have been removed since, which must not keep etcd from its repair
            driver.events.note(error.message)
    driver.run_actions(step, step.closing_actions(runtime))
    return step.earlier.run
