"""Each runtime spells its own commands. They are typed on one host of each kind, in the state that prints them."""

import re
from pathlib import Path

import pytest
import yaml

from fleetrecover.lab import systemd
from fleetrecover.lab.pods import MANIFEST
from fleetrecover.runtime.containers import ContainerManualCommands
from fleetrecover.runtime.static_pod import PodManualCommands
from fleetrecover.runtime.systemd import ServiceManualCommands
from tests.e2e.advice import (
    advice_for,
    finding,
    follow,
    quoted,
    type_line,
    type_lines,
    types,
    with_sudo_password,
)
from tests.e2e.builders import broken, changed, run_etcd

pytestmark = [pytest.mark.lab, pytest.mark.slow]

UNIT, SECOND_UNIT = f"{systemd.SETTINGS}/etcd.service", f"{systemd.SETTINGS}/etcd-second.service"
ASIDE = "/etc/kubernetes/manifests.fleetrecover"


def await_on_host(lab, condition):
    lab.shell("etcd1", f"for n in $(seq 200); do {condition} && exit; sleep 0.5; done; exit 1")


def query_and_stop_after_a_hang(lab, tool):
    with changed(lab, "kill -STOP $(pgrep -x etcd)", "kill -CONT $(pgrep -x etcd)"):
        advice = advice_for(tool, "not-asked")
    assert lab.version in type_lines(advice)
    await_on_host(lab, "! pgrep -x etcd")


def list_instances(tool):
    refused = tool.run("run-config", "etcd1", "--container", "other")
    assert refused.code == 3
    return type_lines(refused.err)


# --- a container ---


@pytest.fixture
def container(fleet):
    return with_sudo_password(*fleet(1))


@types(ContainerManualCommands.etcdctl, ContainerManualCommands.stop, "etcdctl endpoint status")
def test_a_container_that_did_not_respond_is_queried_and_stopped(container):
    query_and_stop_after_a_hang(*container)


@types(ContainerManualCommands.list, ContainerManualCommands.logs)
def test_a_crash_looping_container_shows_its_log_and_a_missing_one_the_list(container):
    lab, tool = container
    lab.shell("etcd1", "docker rm -f etcd")
    run_etcd(lab, "etcd1", ("--data-dir=", "--version --data-dir="))
    assert "etcd Version" in type_lines(advice_for(tool, "crash-loop"))
    lab.shell("etcd1", "docker rm -f etcd")
    assert "CONTAINER ID" in list_instances(tool)


@types("df -hl")
def test_a_work_directory_that_is_too_small_gets_the_list_of_filesystems(container):
    lab, tool = container
    lab.shell("etcd1", "docker stop etcd")
    with changed(lab, "mkdir -p /opt/small; mount -t tmpfs -o size=1m,mode=700 tmpfs /opt/small", "umount /opt/small"):
        refused = tool.run("plan", "--survivor", "etcd1", "--method", "reset", "--work-dir", "/opt/small")
        assert "/opt/small" in type_lines(refused.err + refused.out)


# --- a service ---


@pytest.fixture
def service(fleet):
    lab, tool = with_sudo_password(*fleet(1, runtime="systemd"))
    yield lab, tool
    lab.shell("etcd1", f"systemctl disable --now etcd-second; rm -f {SECOND_UNIT}; systemctl daemon-reload")


def edit_unit(lab, expression, to=UNIT):
    lab.shell("etcd1", f"sed '{expression}' {UNIT} >/root/unit; mv /root/unit {to}; systemctl daemon-reload")


@types(ServiceManualCommands.etcdctl, ServiceManualCommands.stop)
def test_a_service_that_did_not_respond_is_queried_and_stopped(service):
    query_and_stop_after_a_hang(*service)


@types(ServiceManualCommands.list, ServiceManualCommands.logs)
def test_a_crash_looping_service_shows_its_log_and_a_missing_one_the_list(service):
    lab, tool = service
    edit_unit(lab, "s/^ExecStart=.*/& --version/")
    lab.shell("etcd1", "systemctl restart etcd || true")
    assert "etcd Version" in type_lines(advice_for(tool, "crash-loop"))
    lab.remove_etcd("etcd1")
    assert "units listed" in list_instances(tool)


@types(ServiceManualCommands.autostart, ServiceManualCommands.no_autostart, ServiceManualCommands.remove)
def test_of_two_units_only_the_serving_one_stays_enabled(service):
    lab, tool = service
    lab.shell("etcd1", "systemctl disable etcd")
    follow(tool, "no-restart-policy")
    edit_unit(lab, "", SECOND_UNIT)
    lab.shell("etcd1", "systemctl enable etcd-second")
    follow(tool, "second-container")
    edit_unit(lab, "s/^ExecStart=.*/& --force-new-cluster/", SECOND_UNIT)
    lab.shell("etcd1", "systemctl enable etcd-second")
    advice = advice_for(tool, "force-flag")
    type_lines(advice)
    assert "delete the unit's file" in advice
    lab.shell("etcd1", f"rm {SECOND_UNIT}")
    assert tool.run("diagnose").code == 0


def test_a_second_unit_that_serves_in_place_of_the_first_keeps_running(service):
    lab, tool = service
    edit_unit(lab, "", SECOND_UNIT)
    process = lab.shell("etcd1", "systemctl stop etcd; systemctl enable -q --now etcd-second; pgrep -x etcd")
    advice = advice_for(tool, "second-container")
    type_lines(advice)
    [setting] = re.findall(r'unit = "[^"]+"', advice)
    tool.inventory.write_text(f"{tool.inventory.read_text()}{setting}\n")
    assert tool.run("diagnose").code == 0
    assert lab.shell("etcd1", "pgrep -x etcd") == process


@types(ServiceManualCommands.start)
def test_a_stopped_service_behind_a_wrapper_is_started(service):
    lab, tool = service
    lab.shell("etcd1", "systemctl stop etcd; cp /usr/bin/env /opt/wrapper")
    edit_unit(lab, "s,^ExecStart=,&/opt/wrapper ,")
    type_lines(advice_for(tool, "wrapped"))
    lab.wait_healthy()


@types("systemctl status", "systemctl list-units '*etcd*'", "grep -r etcd /etc/cron*")
def test_what_systemd_did_not_tell_is_looked_up_by_hand(service):
    lab, tool = service
    with broken(lab, "etcd1", "systemctl", fails=True):
        findings = tool.run("diagnose", "--json").document["findings"]
    with changed(lab, "mkdir -p /etc/cron.d; echo '# starts etcd' >/etc/cron.d/hint", "rm /etc/cron.d/hint"):
        printed = type_lines(" ".join(each["advice"] or "" for each in findings))
    assert [text for text in ("State: ", "units listed", "# starts etcd") if text not in printed] == []


# --- RKE2, whose etcd outlives its service ---


def test_the_hung_etcd_of_rke2_is_stopped_with_its_service(fleet):
    query_and_stop_after_a_hang(*with_sudo_password(*fleet(1, "3.5.16", runtime="rke2")))


# --- a static pod ---


@pytest.fixture
def pod(fleet):
    lab, tool = with_sudo_password(*fleet(1, "3.5.16", runtime="static-pod"))
    yield lab, tool
    lab.shell("etcd1", f"rm -rf {ASIDE} {MANIFEST}.bak; systemctl start kubelet")


def edit_manifest(lab, expression, to=MANIFEST):
    lab.shell("etcd1", f"sed '{expression}' {MANIFEST} >/root/manifest; mv /root/manifest {to}")


def with_flag(flag):
    return rf"s/^\(.*\)--data-dir=.*/&\n\1{flag}/"


def read_log_of_crash_loop(lab, tool):
    edit_manifest(lab, with_flag("--version"))
    await_on_host(lab, "grep -q 'etcd Version' /var/log/pods/*/etcd/*.log")
    lab.shell("etcd1", "chmod 750 /var/log/pods")  # as newer kubelets create it
    assert "etcd Version" in type_lines(advice_for(tool, "crash-loop"))


@types(PodManualCommands.logs)
def test_a_crash_looping_pod_shows_its_log(pod):
    read_log_of_crash_loop(*pod)


@types(PodManualCommands.no_autostart, PodManualCommands.remove)
def test_a_copy_of_the_manifest_is_moved_out_and_then_deleted(pod):
    lab, tool = pod
    edit_manifest(lab, "", f"{MANIFEST}.bak")
    follow(tool, "second-container")
    follow(tool, "leftover-container")
    lab.wait_healthy()
    lab.shell("etcd1", "systemctl stop kubelet")  # it must not act on the flag
    edit_manifest(lab, with_flag("--force-new-cluster"), f"{MANIFEST}.bak")
    follow(tool, "force-flag")


@types(PodManualCommands.autostart, PodManualCommands.rename)
def test_a_running_pod_gets_its_manifest_back_under_its_own_name(pod):
    lab, tool = pod
    lab.shell("etcd1", f"systemctl stop kubelet; mkdir -p {ASIDE}; mv {MANIFEST} {ASIDE}")
    follow(tool, "no-restart-policy")
    lab.shell("etcd1", f"cp {MANIFEST} {MANIFEST}.bak; mv {MANIFEST} {ASIDE}; systemctl start kubelet")
    follow(tool, "second-container")
    assert lab.shell("etcd1", f"ls {MANIFEST}*").split() == [MANIFEST]
    lab.wait_healthy()


@types(PodManualCommands.start)
def test_a_stopped_pod_behind_a_script_is_given_back_to_the_kubelet(pod):
    lab, tool = pod
    # The image has no shell, so etcd under another name stands for the script.
    lab.shell("etcd1", "cp /proc/$(pgrep -x etcd)/exe /var/lib/etcd/start.sh")
    lab.shell("etcd1", f"mkdir -p {ASIDE}; mv {MANIFEST} {ASIDE}")
    await_on_host(lab, "! pgrep -x etcd")
    manifest = yaml.safe_load(lab.shell("etcd1", f"cat {ASIDE}/etcd.yaml"))
    [etcd] = manifest["spec"]["containers"]
    etcd["command"][0] = "/var/lib/etcd/start.sh"
    etcd["command"].remove("--data-dir=/var/lib/etcd")
    etcd["env"] = [{"name": "ETCD_DATA_DIR", "value": "/var/lib/etcd"}]
    lab.write("etcd1", f"{ASIDE}/etcd.yaml", yaml.safe_dump(manifest).encode())
    type_lines(advice_for(tool, "wrapped"))
    lab.wait_healthy()


@types("systemctl status {}")
def test_a_kubelet_that_fails_without_a_word_shows_its_exit_code(pod):
    lab, tool = pod
    drop_in = "/run/systemd/system/kubelet.service.d"
    lines = r"[Service]\nExecStart=\nExecStart=/bin/false\nStandardOutput=append:/root/silent\n"
    fail = (
        f"mkdir -p {drop_in}; printf '{lines}' >{drop_in}/zz.conf; systemctl daemon-reload; systemctl restart kubelet"
    )
    with changed(lab, fail, f"rm {drop_in}/zz.conf; systemctl daemon-reload; systemctl reset-failed"):
        lab.kill_etcd("etcd1")
        [line] = {line for line in quoted(tool.run("diagnose", "-v").out) if "systemctl status" in line}
        assert "status=1/FAILURE" in type_line(line).text


# --- a static pod on Docker ---


@pytest.fixture
def pod_on_docker(fleet):
    return with_sudo_password(*fleet(1, runtime="static-pod-docker"))


@types(PodManualCommands.etcdctl, PodManualCommands.stop, PodManualCommands.list)
def test_a_pod_on_docker_that_did_not_respond_is_queried_and_stopped(pod_on_docker):
    lab, tool = pod_on_docker
    query_and_stop_after_a_hang(lab, tool)
    lab.shell("etcd1", f"mv {ASIDE}/etcd.yaml /root/; touch {MANIFEST}.empty")
    assert "etcd.yaml.empty" in list_instances(tool)


def test_a_crash_looping_pod_on_docker_shows_its_log(pod_on_docker):
    read_log_of_crash_loop(*pod_on_docker)


@types(PodManualCommands.get_image)
def test_the_missing_image_of_a_pod_on_docker_is_pulled(pod_on_docker):
    lab, tool = pod_on_docker
    lab.write("etcd1", "/root/registry.py", Path(__file__).with_name("registry.py").read_bytes())
    lab.shell("etcd1", f"docker save -o /root/image.tar $(sed -n 's/.* image: //p' {MANIFEST}); systemctl stop kubelet")
    edit_manifest(lab, f"s, image: .*, image: 127.0.0.1:5000/etcd:v{lab.version},")
    serve = "setsid python3 /root/registry.py /root/image.tar 5000 >/dev/null 2>&1 & echo $! >/root/pid"
    with changed(lab, serve, "kill $(cat /root/pid); systemctl start kubelet"):
        await_on_host(lab, "curl -s --noproxy '*' http://127.0.0.1:5000/v2/")
        type_lines(advice_for(tool, "image-missing", "check"))
    assert finding(tool, "image-missing", "check") is None
