"""The phases that a recovery and a restore have in common: blocking the units, verifying, and closing the run.

Each run has its own rules for leaving out a host that fails, and passes them in.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from fleetrecover import limits
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.start import unblock_held_units
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.errors import StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.flows.last_checks import query_missing_schedules
from fleetrecover.flows.leave_out import LeftOut
from fleetrecover.planning.failed_hosts import Failures, await_unhealthy_stage
from fleetrecover.steps import Stage


@contextmanager
def block_units_for_replanning(driver: Driver, hold_stage: Stage) -> Iterator[None]:
    """Block the units, so that none can recreate a container while the caller surveys and plans again.

    They stay blocked afterwards. After a failure or a signal they are unblocked, because nothing has been stopped yet.
    """
    try:
        driver.run_stage(hold_stage)
        yield
    except BaseException:
        unblock_held_units(driver, hold_stage)
        raise


def verify_until_settled(
    verify: Callable[[], tuple[Survey, Verification]],
    await_members: Callable[[Survey], tuple[Survey, Verification] | None],
    sleep: Callable[[float], None],
) -> tuple[Survey, Verification]:
    """Verify the cluster, and retry a few times while it settles, such as when a member has yet to publish itself.

    `await_members` is called after the second failure. If it changes the cluster's members, it verifies them itself and
    returns that result.
    """
    for attempt in range(limits.VERIFY_ATTEMPTS - 1):
        survey, verification = verify()
        if verification.ok:
            return survey, verification
        if attempt == 1:
            result = await_members(survey)
            if result is not None:
                return result
        sleep(limits.VERIFY_PAUSE)
    return verify()


def await_unhealthy_members(
    survey: Survey,
    hosts: Sequence[str],
    run: str,
    build_driver: Callable[[], Driver],
    try_leave_out: Callable[[Driver, Stage, Failures], bool] | None = None,
) -> bool:
    """Wait for the members on `hosts` that are still unhealthy, and return whether one has failed and was left out.

    Raises StoppedPartWay if one has failed, unless `try_leave_out` returns True.
    """
    waiting = await_unhealthy_stage(survey, hosts, run)
    if waiting is None:
        return False
    driver = build_driver()
    try:
        driver.run_stage(waiting)
    except StoppedPartWay as error:
        if try_leave_out is None or not try_leave_out(driver, waiting, error.ending.failures):
            raise
        return True
    return False


def close_run(driver: Driver, closing: Stage | None, left_out: LeftOut, last_survey: Survey) -> tuple[Failures, str]:
    """Close a verified run on its nodes. Return the failures that leave it open, and the advice on missing schedules."""
    if closing is not None and (failures := driver.run_closing_stage(closing)):
        return failures, ""
    left_out.mark_run_finished_on_hosts(driver.survey)
    return {}, query_missing_schedules(left_out.env, last_survey)
