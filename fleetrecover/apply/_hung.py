"""Restart a member that hangs."""

from __future__ import annotations

from fleetrecover.apply.driver import Driver
from fleetrecover.commands import activity
from fleetrecover.language import _
from fleetrecover.steps._hung import RestartHung


def restart_hung(driver: Driver, step: RestartHung) -> str:
    """Restart a member that neither answers nor works. A restart would begin the loading of its data again."""
    if _may_be_loading(driver, step):
        return _("not restarted, because it may be loading data")
    if driver.try_read(step.node, driver.ctl(step.node).status()) is not None:
        return _("not restarted, because it answers now")
    driver.act(step, driver.rt(step.node).restart(step.name))
    return _("{instance}, restarted", instance=step.name)


def _may_be_loading(driver: Driver, step: RestartHung) -> bool:
    """Return whether etcd computes, reads its database or receives a snapshot. What could not be observed may be so."""
    received = activity.written(f"{step.data}/member/snap")
    before = driver.try_read(step.node, received)
    is_working = driver.try_read(step.node, activity.etcd_is_working())
    after = driver.try_read(step.node, received)
    return is_working is not False or before is None or before != after
