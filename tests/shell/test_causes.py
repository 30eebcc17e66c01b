"""The kubelet's own error, and which static pods were started before their certificates were renewed."""

import pytest

from fleetrecover.model import Command, Result
from fleetrecover.shell import causes, kubernetes
from tests.shell.shells import program, run

SYNC = 'E0102 03:04:05.6 7 pod_workers.go:1] "Error syncing pod, skipping" err="{}" pod="kube-system/etcd-node1"'
OLD_SYNC = (
    'E1228 12:00:36.2 501 pod_workers.go:191] Error syncing pod a3d6 ("etcd-node1_kube-system(a3d6)"), skipping: {}'
)


def parsed(probe, *lines):
    return probe.parse(Result(probe.command, 0, "\n".join(lines).encode(), b""))


@pytest.mark.parametrize(
    ("state", "log", "error"),
    [
        ("failing", ['E0102 03:04:05.6 7 run.go:7] "command failed" err="no \\"swap\\""'], 'no "swap"'),
        ("failing", ["Error: unknown flag: --old", "Usage:", "  kubelet [flags]"], "Error: unknown flag: --old"),
        ("stopped", ["Error: long ago"], ""),
        ("running", [SYNC.format("ErrImagePull"), "E0102 03:04:05.6 7 a.go:1] no node"], "ErrImagePull"),
        ("running", [SYNC.format("ErrImagePull"), SYNC.format("CrashLoopBackOff")], ""),
        ("running", [OLD_SYNC.format("ErrImagePull")], "ErrImagePull"),
    ],
)
def test_the_error_that_keeps_etcd_down_is_read_from_the_launchers_log(state, log, error):
    assert parsed(causes.read_launcher_state(["kubelet"]), f"kubelet {state}", *log).error == error


@pytest.mark.parametrize(
    ("substate", "restarts", "state"),
    [
        ("start", "3", "failing"),
        ("start-pre", "3", "failing"),
        ("start", "0", "stopped"),
        ("start", "", "stopped"),  # systemd before 235 does not count
        ("dead", "3", "stopped"),
    ],
)
def test_a_unit_that_is_starting_again_after_an_exit_is_failing(tmp_path, substate, restarts, state):
    shown = f"LoadState=loaded SubState={substate} NRestarts={restarts} MainPID=0"
    program(tmp_path, "systemctl", f'[ "$1" = show ] && printf "%s\\n" {shown} | grep "^$3="')
    tools = program(tmp_path, "journalctl", ":")
    probe = causes.read_launcher_state(["containerd"])
    assert parsed(probe, run(["sh"], probe.command, tools).stdout.decode()).state == state


NO_API_SERVER = "F0109 21:30:02.1 7 csi_plugin.go:413] Failed to initialize CSINode after retrying: timed out"
SWAP = 'E0109 21:30:12.1 9 run.go:72] "command failed" err="running with swap on is not supported"'


@pytest.mark.parametrize(
    ("substate", "log", "state"),
    [
        ("auto-restart", [NO_API_SERVER], "running"),
        ("failed", [NO_API_SERVER], "failing"),
        ("auto-restart", [NO_API_SERVER, SWAP], "failing"),
        ("auto-restart", [NO_API_SERVER, "I0109 21:30:12.1 9 server.go:530] Kubelet version"], "failing"),
    ],
    ids=["restarted", "given up", "a later error", "a later start"],
)
def test_a_kubelet_that_only_missed_its_api_server_is_not_failing_while_systemd_restarts_it(
    tmp_path, substate, log, state
):
    (tmp_path / "log").write_text("\n".join(log))
    shown = f"LoadState=loaded SubState={substate} NRestarts=0 MainPID=0"
    program(tmp_path, "systemctl", f'[ "$1" = show ] && printf "%s\\n" {shown} | grep "^$3="')
    tools = program(tmp_path, "journalctl", f"cat {tmp_path}/log")
    probe = causes.read_launcher_state(["kubelet"])
    launcher = parsed(probe, run(["sh"], probe.command, tools).stdout.decode())
    assert launcher.state == state
    assert bool(launcher.error) is (state == "failing")


@pytest.mark.parametrize(
    ("substate", "line", "starter"),
    [("auto-restart", NO_API_SERVER, "new-kubelet"), ("dead", NO_API_SERVER, ""), ("auto-restart", SWAP, "")],
    ids=["restarted", "stopped", "another error"],
)
def test_such_a_kubelet_will_start_the_api_server(tmp_path, substate, line, starter):
    (tmp_path / "log").write_text(line)
    (tmp_path / "component.yaml").touch()
    program(tmp_path, "systemctl", f'[ "$1" = show ] && echo SubState={substate}')
    tools = program(tmp_path, "journalctl", f"cat {tmp_path}/log")
    script = f"{kubernetes._restart_delay_functions()}manifests={tmp_path}\nnext_start_by component\n"
    assert run(["sh"], Command("next-start", script), tools).stdout.decode().strip() == starter


@pytest.mark.parametrize(("written", "outdated"), [(100, ()), (150, ("kube-scheduler",)), (999, ())])
def test_only_a_renewal_between_the_start_and_now_calls_for_a_restart(written, outdated):
    lines = (f"file /etc/kubernetes/scheduler.conf {written} AAAA", "started kube-scheduler 100", "now 200")
    assert parsed(causes.read_kubeadm_certificates(), *lines).outdated == outdated


@pytest.mark.parametrize(("at_boot", "is_disabled"), [("disabled", True), ("enabled", False), ("", False)])
def test_a_unit_is_disabled_only_if_systemd_says_so(tmp_path, at_boot, is_disabled):
    shown = f"LoadState=loaded SubState=dead MainPID=0 UnitFileState={at_boot}"
    program(tmp_path, "systemctl", f'[ "$1" = show ] && printf "%s\\n" {shown} | grep "^$3="')
    probe = causes.read_launcher_state(["kubelet"])
    launcher = parsed(probe, run(["sh"], probe.command, program(tmp_path, "journalctl", ":")).stdout.decode())
    assert (launcher.state, launcher.is_disabled) == ("stopped", is_disabled)
