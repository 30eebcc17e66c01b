"""Handlers for the steps of `undo` that differ from those of a recovery."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover import limits, steps as s
from fleetrecover.apply.actions import run_actions
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import instance_state
from fleetrecover.apply.start import release_unit
from fleetrecover.apply.waiting import wait
from fleetrecover.commands.restore import restore_state
from fleetrecover.errors import RemoteError
from fleetrecover.language import _


def put_container_back(driver: Driver, step: s.PutContainerBack) -> str | None:
    """Restore the original container."""
    done = run_actions(driver, step)
    if step.wait:
        give_head_start(driver, step.node, step.name)
    return done


def release_restored_unit(driver: Driver, step: s.ReleaseUnit) -> str | None:
    """Unblock a unit. The restored member may have no quorum, so it gets a head start instead of a health check."""
    done = release_unit(driver, replace(step, waits=False))
    if step.waits:
        give_head_start(driver, step.node, step.name)
    return done


def give_head_start(driver: Driver, node: str, name: str) -> None:
    """Wait until the member with the most data has started. It answers no client before the others give it a quorum."""

    def has_started() -> bool:
        state = instance_state(driver, node, name)
        return state is not None and state.status != "created"

    try:
        wait(
            driver,
            has_started,
            what=_("{member_name} to start", member_name=node),
            timeout=limits.HEAD_START,
            host=node,
        )
    except RemoteError as error:  # the final check reports a member that does not run
        driver.events.note(error.message)


def restart_dependents(driver: Driver, step: s.StartStopped) -> str:
    """Start the containers that the run stopped."""
    stopped = driver.read(step.node, restore_state(step.paths)).stopped
    names = [name for name in step.names if name in stopped]
    if names:
        driver.act(step, driver.rt(step.node).start_neighbours(names))
    return ", ".join(names) or _("none had been stopped")
