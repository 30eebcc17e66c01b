"""Which control plane components count as waiting. The real ones: tests/e2e/test_restart_delay.py."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.model import Command, Result
from fleetrecover.shell import kubernetes
from fleetrecover.shell.kubernetes import COMPONENTS, Delayed
from tests.shell.shells import EACH_SHELL, program, run

pytestmark = pytest.mark.parametrize("shell", EACH_SHELL)

API_SERVER, MANAGER, SCHEDULER = COMPONENTS
HOST_PROCESS = (
    'host_process() { if grep -qsx "$1" "$HOST/processes"; then echo "/proc/$(cat "$HOST/pid" 2>/dev/null)"; fi; }\n'
)
SYSTEMCTL = """case $1 in
  is-active) [ -e "$HOST/kubelet" ] ;;
  show) echo MainPID=$(cat "$HOST/kubelet") ;;
esac"""
DOCKER = """case $1 in
  inspect) [ ! -e "$HOST/mute" ] || exit 1; if [ -e "$HOST/restarting-$6" ]; then echo true; else echo false; fi ;;
esac"""


class Host:
    """A host's files and stand-ins. Its kubelet is this process, and `uptime` decides how old that is."""

    def __init__(self, shell, root):
        self.shell, self.root = shell, root
        (root / "manifests").mkdir()
        program(root / "bin", "systemctl", SYSTEMCTL)
        program(root / "bin", "docker", DOCKER)

    def create(self, *files):
        for file in files:
            (self.root / file).touch()

    def run_kubelet(self, *, age):
        started = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19]) // 100
        (self.root / "kubelet").write_text(str(os.getpid()))
        (self.root / "uptime").write_text(f"{started + age}.00 0.00\n")
        self.create(*(f"manifests/{name}.yaml" for name in COMPONENTS))

    def run_processes(self, *names):
        (self.root / "processes").write_text("".join(f"{name[:15]}\n" for name in names))

    def run(self, command):
        script = command.script.replace(kubernetes.FIND_PROCESS, HOST_PROCESS)
        for real, own in {
            "/etc/kubernetes/manifests": "manifests",
            "/var/lib/kubelet/config.yaml": "config.yaml",
            "/proc/uptime": "uptime",
            kubernetes.KUBECONFIGS[0]: "rke",
        }.items():
            script = script.replace(real, str(self.root / own))
        return run(self.shell, replace(command, script=script), self.root / "bin", HOST=str(self.root))

    def send(self, command):
        done = self.run(command)
        assert (done.returncode, done.stderr) == (0, b"")
        return Result(command, 0, done.stdout, b"")

    def read(self, probe):
        return probe.parse(self.send(probe.command))

    def list_delayed(self, names=COMPONENTS):
        return self.read(kubernetes.read_delayed_components(names))


@pytest.fixture
def host(shell, tmp_path):
    return Host(shell, tmp_path)


def test_static_pods_without_a_process_wait_for_the_kubelet(host):
    host.run_kubelet(age=60)
    host.run_processes(MANAGER)
    assert host.list_delayed() == Delayed(by_kubelet=(API_SERVER, SCHEDULER))
    server = host.read(kubernetes.query_api_server())
    assert (server.delayed.names, server.starting) == ((API_SERVER, SCHEDULER), False)


def test_a_new_kubelet_is_left_to_start_its_pods(host):
    host.run_kubelet(age=59)
    assert host.list_delayed() == Delayed()
    assert host.read(kubernetes.query_api_server()).starting


def test_components_that_run_or_whose_manifest_was_moved_are_left_alone(host):
    host.run_kubelet(age=600)
    host.run_processes(MANAGER, SCHEDULER)
    (host.root / f"manifests/{API_SERVER}.yaml").unlink()
    assert host.list_delayed() == Delayed()


def test_a_stopped_kubelet_is_neither_started_nor_waited_for(host):
    host.create(f"manifests/{API_SERVER}.yaml")
    assert host.list_delayed() == Delayed()
    assert not host.read(kubernetes.query_api_server()).starting


def test_only_the_named_components_count(host):
    host.run_kubelet(age=600)
    host.run_processes(API_SERVER)
    assert host.list_delayed([API_SERVER]) == Delayed()


def test_on_rke_only_the_containers_that_docker_will_restart_count(host):
    host.create("rke", f"restarting-{API_SERVER}")
    assert host.list_delayed() == Delayed(by_docker=(API_SERVER,))


@pytest.mark.parametrize(
    ("files", "is_found"),
    [
        (["rke", f"restarting-{API_SERVER}"], True),
        (["rke"], False),
        (["rke", f"restarting-{API_SERVER}", "mute"], False),
    ],
)
def test_an_api_server_that_docker_delays_makes_a_control_plane_host(host, files, is_found):
    host.create(*files)
    assert (host.send(Command("machine", kubernetes.DETECT)).text == "api-server=yes\n") is is_found


@pytest.mark.parametrize(("files", "kind"), [([f"manifests/{SCHEDULER}.yaml"], "yes"), (["rke"], "yes"), ([], "plain")])
def test_a_control_plane_without_a_static_pod_or_rkes_containers_is_plain(host, files, kind):
    host.create(*files)
    host.run_processes(API_SERVER)
    assert host.send(Command("machine", kubernetes.DETECT)).text == f"api-server={kind}\n"


@pytest.mark.parametrize(
    ("readyz", "healthz", "ready"),
    [(403, 200, True), (404, 200, True), (403, 403, None), (403, 500, False), (500, 200, False)],
)
def test_healthz_is_asked_if_readyz_is_forbidden_or_missing(host, readyz, healthz, ready):
    """Kubernetes 1.15 forbids /readyz. A later one forbids both while it loads its roles."""
    host.run_processes(API_SERVER)
    (host.root / "pid").write_text(str(os.getpid()))
    (host.root / "rke").write_text("token: secret\n")
    program(
        host.root / "bin", "curl", f'cat >/dev/null; case "$*" in */readyz) echo {readyz} ;; *) echo {healthz} ;; esac'
    )
    host.run_kubelet(age=600)
    assert host.read(kubernetes.query_api_server(lists=False)).ready is ready
