"""`recover` ends the restart delay of a real control plane, and waits for its API server."""

import signal
from contextlib import contextmanager

import pytest
import yaml

from fleetrecover.lab import kubelets
from fleetrecover.lab.control_plane import API_SERVER, CONTROLLER_MANAGER, create_api_client
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from fleetrecover.shell.pod_scripts import MANIFESTS
from tests.e2e.advice import type_lines, types, with_sudo_password
from tests.e2e.snapshots import saved

pytestmark = [pytest.mark.lab, pytest.mark.slow]

ENDED = "End the control plane's restart delay"
READY = "Kubernetes: the API server is ready on etcd1"


def control_plane(fleet, runtime):
    return with_sudo_password(*fleet(1, "3.5.16", runtime=runtime, kubernetes_version="1.34.3"))


def crash_api_server(lab, times):
    """Each crash soon after a start doubles the delay before the next start."""
    end = "pid=$(pgrep -x kube-apiserver) && kill -KILL $pid && while [ -d /proc/$pid ]; do sleep 0.1; done"
    for _ in range(times):
        wait_until(lambda: lab.exec("etcd1", ["sh", "-c", end]).returncode == 0, "the API server to start", 400, 0.1)


def recover(lab, tool):
    ran = tool.run("recover", "--yes", lab.name)
    print(ran.err, ran.out)
    assert ran.code == 0
    return ran


def test_dockers_delay_is_ended_and_a_stopped_container_stays_stopped(fleet):
    lab, tool = control_plane(fleet, "docker")
    lab.shell("etcd1", f"docker stop {CONTROLLER_MANAGER}; docker kill etcd")
    crash_api_server(lab, 11)  # from 0.1 s to Docker's longest delay, of a minute
    ran = recover(lab, tool)
    assert ENDED in ran.err and READY in ran.out
    assert lab.shell("etcd1", f"docker inspect -f '{{{{.State.Status}}}}' {CONTROLLER_MANAGER}").strip() == "exited"

    before = lab.shell("etcd1", f"pgrep -x {API_SERVER}; docker kill etcd >/dev/null")
    ran = recover(lab, tool)
    assert ENDED not in ran.err and READY in ran.out
    assert lab.shell("etcd1", f"pgrep -x {API_SERVER}") == before


@types(manual.end_restart_delay)
def test_verify_prints_the_line_that_ends_dockers_delay(fleet):
    lab, tool = control_plane(fleet, "docker")
    crash_api_server(lab, 11)
    type_lines(tool.run("verify").out)
    assert lab.shell("etcd1", f"docker inspect -f '{{{{.State.Status}}}}' {API_SERVER}").strip() == "running"


def test_ctrl_c_ends_the_wait_and_the_recovery_still_counts(fleet):
    lab, tool = control_plane(fleet, "docker")
    lab.shell("etcd1", f"docker kill etcd; kill -STOP $(pgrep -x {API_SERVER})")
    try:
        running = tool.start("recover", "--yes", lab.name)
        assert any("waiting for the API server" in line for line in running.stderr)
        running.send_signal(signal.SIGINT)
        out, err = running.communicate(timeout=120)
    finally:
        lab.shell("etcd1", f"kill -CONT $(pgrep -x {API_SERVER})")
    print(err, out)
    assert running.returncode == 0 and "Recovered: 1 of 1" in out and "is not ready" in " ".join(out.split())
    wait_until(create_api_client(lab.state).is_ready, "the API server", 300, 1)
    assert tool.run("diagnose").code == 0


@types(manual.end_restart_delay)
def test_a_kubelet_that_refuses_its_restart_fails_no_recovery_and_the_printed_line_ends_the_delay(fleet):
    """The outage is an alarm, so no member is started."""
    lab, tool = control_plane(fleet, "static-pod")
    etcd, drop_in = lab.client().connect("etcd1"), "/run/systemd/system/kubelet.service.d/refuse.conf"
    lab.write("etcd1", drop_in, b"[Unit]\nRefuseManualStop=yes\n")
    # The kubelet starts after the drop-in is written, and so counts as unchanged.
    lab.shell("etcd1", "systemctl restart kubelet; systemctl daemon-reload")
    crash_api_server(lab, 6)  # 160 s
    member = etcd.request("POST", "/v3/maintenance/status", {})["header"]["member_id"]
    etcd.request("POST", "/v3/maintenance/alarm", {"action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE"})
    try:
        ran = tool.run("recover", "--yes", lab.name, timeout=900)
    finally:
        lab.shell("etcd1", f"rm {drop_in}; systemctl daemon-reload")
    assert ran.code == 10 and "etcd is recovered, but the API server on etcd1 has exited" in ran.out
    type_lines(ran.out)
    wait_until(create_api_client(lab.state).is_ready, "the API server", 300, 1)


@contextmanager
def kubelet_that_cannot_start(lab):
    """The running mock is not affected, and does not count as changed, since its program is Python."""
    script = f"{kubelets.HOME}/kubelet.py"
    lab.shell("etcd1", f"mv {script} {script}.good")
    lab.write("etcd1", script, b"raise SystemExit('Error: bad checkpoint')\n")
    try:
        yield
    finally:
        lab.shell("etcd1", f"mv {script}.good {script}")


@types(manual.start_unit)
def test_a_kubelet_that_a_restore_or_its_undo_has_lost_is_named_and_a_stopped_one_is_not(fleet):
    """The kubelet is the mock, and the scheduler's pod only prints a version."""
    lab, tool = with_sudo_password(*fleet(1, "3.5.16", runtime="static-pod"))
    image = yaml.safe_load(lab.shell("etcd1", f"cat {MANIFESTS}/etcd.yaml"))["spec"]["containers"][0]["image"]
    container = {"name": "kube-scheduler", "image": image, "command": ["etcd", "--version"]}
    pod = {"metadata": {"name": "kube-scheduler"}, "spec": {"containers": [container]}}
    saved(tool, "past")
    lab.write("etcd1", f"{MANIFESTS}/kube-scheduler.yaml", yaml.safe_dump(pod).encode())
    try:
        for words, result in [
            (("snapshot", "restore", "past", "--replace-living"), "Restored:"),
            (("undo", "--last"), "is undone"),
        ]:
            with kubelet_that_cannot_start(lab):
                screens = [tool.run(*words, "--yes", lab.name), tool.run("diagnose"), tool.run("verify")]
            for ran in screens:
                print(ran.err, ran.out)
                assert ran.code == 10 and "kubelet on etcd1 has failed: Error: bad checkpoint" in " ".join(
                    ran.out.split()
                )
            assert result in screens[0].out
            type_lines(screens[-1].out)
            assert lab.shell("etcd1", "systemctl is-active kubelet").strip() == "active"
    finally:
        lab.shell("etcd1", f"rm {MANIFESTS}/kube-scheduler.yaml")
    lab.shell("etcd1", "systemctl stop kubelet")
    assert tool.run("verify").code == 0
    lab.shell("etcd1", "systemctl start kubelet")
