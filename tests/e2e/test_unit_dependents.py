"""Units that systemd stops along with etcd's are started again, if they were active and etcd is started."""

import pytest

from fleetrecover.lab import systemd
from fleetrecover.lab.system import wait_until
from fleetrecover.shell.units import DEPENDENTS
from tests.e2e.outages import lose_two_at_rest
from tests.e2e.snapshots import saved
from tests.harness.shapes import MAKES, manage, unmanage

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
]

RELATIONS = {
    "kube-apiserver": "Requires=etcd.service",
    "behind-api": "Requires=kube-apiserver.service",
    "bound": "BindsTo=etcd.service",
    r"in\x2ddirect": "PartOf=bound.service",
    "idle": "Requires=etcd.service",
}
ACTIVE = [name for name in RELATIONS if name != "idle"]
QUEUED = b"[Unit]\nRequires=etcd.service\nAfter=etcd.service\n[Service]\nExecStart=/bin/sleep infinity\n"


def on_units(lab, host, verb, names):
    return lab.exec(host, ["systemctl", verb, *(f"{name}.service" for name in names)]).stdout.decode().split()


def add_units(lab, host):
    for name, relation in RELATIONS.items():
        text = f"[Unit]\n{relation}\nAfter=etcd.service\n[Service]\nExecStart=/bin/sleep infinity\n"
        lab.write(host, f"{systemd.SETTINGS}/{name}.service", text.encode())
    lab.shell(host, "systemctl daemon-reload")
    on_units(lab, host, "start", ACTIVE)


def remove_units(lab, host):
    on_units(lab, host, "stop", RELATIONS)
    lab.exec(host, ["rm", *(f"{systemd.SETTINGS}/{name}.service" for name in RELATIONS)])


def active_units(lab, host):
    states = on_units(lab, host, "is-active", RELATIONS)
    return [name for name, state in zip(RELATIONS, states, strict=True) if state == "active"]


def assert_runs_and_starts_them(lab, tool, host, *words):
    ran = tool.run(*words, "--yes", lab.name)
    assert ran.code == 0, ran.err + ran.out
    wait_until(lambda: active_units(lab, host) == ACTIVE, "the units that were active")
    assert lab.shell(host, f"find {systemd.SETTINGS} -name 'fleetrecover-stopped'") == ""


def test_a_restore_and_its_undo_start_the_units_again(fleet):
    lab, tool = fleet(1, "3.5.30", runtime="systemd")
    saved(tool, "past")
    add_units(lab, "etcd1")
    try:
        assert_runs_and_starts_them(lab, tool, "etcd1", "snapshot", "restore", "past", "--replace-living")
        assert_runs_and_starts_them(lab, tool, "etcd1", "undo", "--last")
    finally:
        remove_units(lab, "etcd1")


def test_the_cancellation_of_an_undo_starts_the_units_that_it_has_recorded(fleet):
    lab, tool = fleet(1, "3.5.30", runtime="systemd")
    saved(tool, "past")
    add_units(lab, "etcd1")
    try:
        assert_runs_and_starts_them(lab, tool, "etcd1", "snapshot", "restore", "past", "--replace-living")
        # systemd stops the dependents before etcd, which serves on if its stop is cancelled.
        lab.shell("etcd1", "cd /var/lib/etcd.fleetrecover/r2*/ && echo raise >undoing")
        lab.shell("etcd1", f"{DEPENDENTS}\nrecord_dependents etcd.service")
        on_units(lab, "etcd1", "stop", ACTIVE)
        assert_runs_and_starts_them(lab, tool, "etcd1", "recover")
    finally:
        remove_units(lab, "etcd1")


def test_a_unit_whose_start_waits_for_etcd_is_started_by_the_recovery(fleet):
    lab, tool = fleet(3, "3.5.30", runtime="systemd")
    _, survivor, _ = lose_two_at_rest(lab, "systemctl disable etcd 2>/dev/null", "systemctl enable etcd 2>/dev/null")
    # Without quorum etcd never gets ready, so the start of the other unit waits for it.
    lab.shell(survivor, "systemctl start --no-block etcd")
    try:
        lab.write(survivor, f"{systemd.SETTINGS}/queued.service", QUEUED)
        lab.shell(survivor, "systemctl daemon-reload; systemctl start --no-block queued")
        tool.recover(lab.name)
        wait_until(lambda: on_units(lab, survivor, "is-active", ["queued"]) == ["active"], "the queued unit")
    finally:
        lab.shell(survivor, f"systemctl stop queued; rm {systemd.SETTINGS}/queued.service")


def test_the_units_that_require_a_containers_unit_are_started_again(fleet):
    lab, tool = fleet(3, "3.5.30")
    try:
        manage(lab, MAKES)
        saved(tool, "past")
        add_units(lab, "etcd1")
        assert_runs_and_starts_them(lab, tool, "etcd1", "snapshot", "restore", "past", "--replace-living")
    finally:
        remove_units(lab, "etcd1")
        unmanage(lab)
