"""Restart a member that hangs."""

from __future__ import annotations

from fleetrecover.apply.driver import Driver
from fleetrecover.commands import activity
from fleetrecover.language import _
from fleetrecover.steps._hung import RestartHung


def restart_hung_member(driver: Driver, step: RestartHung) -> str:
    """Restart a member that neither answers nor works. A restart would begin the loading of its data again."""
    if _may_be_loading_data(driver, step):
        return _("not restarted, because it may be loading data")
    if driver.try_run_probe(step.node, driver.etcdctl_for(step.node).query_status()) is not None:
        return _("not restarted, because it answers now")
    driver.run_action(step, driver.runtime_for(step.node).restart(step.name))
    return _("{instance}, restarted", instance=step.name)


def _may_be_loading_data(driver: Driver, step: RestartHung) -> bool:
    """Return whether etcd computes, reads its database or receives a snapshot. What could not be observed may be so."""
    received = activity.read_disk_usage(f"{step.data}/member/snap")
    before = driver.try_run_probe(step.node, received)
    is_working = driver.try_run_probe(step.node, activity.probe_etcd_activity())
    after = driver.try_run_probe(step.node, received)
    return is_working is not False or before is None or before != after
