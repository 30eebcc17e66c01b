"""When a kubelet counts as changed, and which API server is killed. Real ones: tests/e2e/test_kubelet_restarts.py."""

import json
import shutil
import signal
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from fleetrecover.model import Result
from fleetrecover.shell import kubelet, pods
from fleetrecover.shell.codes import KUBELET_LOST
from tests.shell.shells import EACH_SHELL, program, run

pytestmark = pytest.mark.parametrize("shell", EACH_SHELL)

SYSTEMCTL = """case $1 in
  is-active) [ -e "$HOST/active" ] ;;
  show) grep "^$3=" "$HOST/properties" ;;
  *) echo "$*" >>"$HOST/changes" ;;
esac"""
# No test can set an inode's time. The files that `newer` lists were written long after the kubelet's start.
STAT = 'stat() { shift $(($# - 1)); if grep -qsxF "$1" "$HOST/newer"; then echo 99999999999; else echo 0; fi; }\n'
CTR = """shift 2
case "$1 $2" in
  'tasks ls') cat "$HOST/tasks" ;;
  'containers ls') case $4 in *==kube-apiserver) ls "$HOST/containers" ;; esac ;;
  'containers info') cat "$HOST/containers/$3" ;;
esac"""
FILES = ("kubelet.service", "vendor/10-kubeadm.conf", "flags.env", "required.env", "custom.yaml", "tls/kubelet.crt")
SWAP = "Filename Type Size Used Priority\n/swap.img file 1024 0 -2\n"


class Host:
    """A host's files and mock programs. Its kubelet is a shell that waits for input."""

    def __init__(self, shell, root, processes):
        self.shell, self.root, self.processes = shell, root, processes
        for file in (*FILES, "active", "tasks", "manifests/kube-apiserver.yaml"):
            self.write(file, "")
        (root / "containers").mkdir()
        for name, body in {"systemctl": SYSTEMCTL, "ctr": CTR, "kubelet": "exit 1"}.items():
            program(root / "bin", name, body)
        program(root / "bin", "journalctl", "echo 'running with swap on is not supported'")
        shutil.copy("/bin/dash", root / "kubelet-1")
        (root / "kubelet").symlink_to("kubelet-1")
        self.write("uptime", "99999999.00 0.00\n")
        self.meanwhile = ":"  # what happens while a restarted kubelet is watched

    def write(self, file, text):
        (self.root / file).parent.mkdir(parents=True, exist_ok=True)
        (self.root / file).write_text(text)

    def spawn(self, *argv, **how):
        process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **how)
        self.processes.enter_context(process)
        process.stdout.readline()  # it has been executed
        return process

    def run_kubelet(self, *flags, **how):
        root = self.root
        process = self.spawn(root / "kubelet", "-c", "echo; read x", "--config", root / "custom.yaml", *flags, **how)
        self.write(
            "properties",
            f"MainPID={process.pid}\nFragmentPath={root}/kubelet.service\nDropInPaths={root}/vendor/10-kubeadm.conf\n"
            f"EnvironmentFiles={root}/flags.env (ignore_errors=yes)\nEnvironmentFiles={root}/absent (ignore_errors=yes)\n"
            f"EnvironmentFiles={root}/required.env (ignore_errors=no)\n",
        )

    def run_api_server(self, pod="kube-apiserver-n1", namespace="kube-system", uid="5f3a"):
        process = self.spawn("sh", "-c", "echo; read x")
        labels = {"name": pod, "namespace": namespace, "uid": uid}
        self.write("containers/c1", json.dumps({f"io.kubernetes.pod.{key}": value for key, value in labels.items()}))
        self.write("tasks", f"c1 {process.pid} RUNNING\n")
        return process

    def run(self, command):
        script = STAT + command.script.replace('sleep "$FR_STAYS_UP"', self.meanwhile)
        for real, own in {
            "/etc/kubernetes/manifests": "manifests",
            "/var/lib/kubelet": "lib",
            "/etc/systemd/system": "units",
            "/proc/uptime": "uptime",
            "/proc/swaps": "swaps",
        }.items():
            script = script.replace(real, str(self.root / own))
        return run(self.shell, replace(command, script=script), self.root / "bin", HOST=str(self.root))

    def read(self, probe):
        done = self.run(probe.command)
        assert (done.returncode, done.stderr) == (0, b"")
        return probe.parse(Result(probe.command, 0, done.stdout, b""))

    @property
    def change(self):
        return self.read(kubelet.read_kubelet_change()).replace(f"{self.root}/", "")


@pytest.fixture
def host(shell, tmp_path):
    with ExitStack() as processes:
        yield Host(shell, tmp_path, processes)


@pytest.mark.parametrize("file", [*FILES[:-1], "units/kubelet.service.d/not-loaded.conf", "units/kubelet.service.d"])
def test_a_setting_that_is_newer_than_the_process_is_a_change(host, file):
    host.write("units/kubelet.service.d/not-loaded.conf", "")
    host.run_kubelet()
    host.write("newer", f"{host.root}/{file}\n")
    assert host.change == f"{file} has changed since its start"


def test_a_rotated_certificate_is_no_change(host):
    host.run_kubelet(f"--tls-cert-file={host.root}/tls/kubelet.crt")
    host.write("newer", f"{host.root}/tls/kubelet.crt\n{host.root}/tls\n{host.root}\n")
    assert host.change == ""


@pytest.mark.parametrize(("file", "counts"), [("custom.yaml", True), ("required.env", True), ("flags.env", False)])
def test_a_missing_file_counts_if_the_start_needs_it(host, file, counts):
    host.run_kubelet()
    (host.root / file).unlink()
    assert host.change == (f"{file} is missing" if counts else "")


@pytest.mark.parametrize("can_bootstrap", [False, True])
@pytest.mark.parametrize("file", ["kubelet.conf", "client.pem"])
def test_a_missing_credential_counts_unless_the_kubelet_can_bootstrap(host, file, can_bootstrap):
    host.write("kubelet.conf", f"    client-certificate: {host.root}/client.pem\n    client-key: relative.pem\n")
    host.write("client.pem", "a certificate")
    if can_bootstrap:
        host.write("bootstrap.conf", "")
    host.run_kubelet(f"--kubeconfig={host.root}/kubelet.conf", f"--bootstrap-kubeconfig={host.root}/bootstrap.conf")
    host.write("newer", f"{host.root}/kubelet.conf\n{host.root}/client.pem\n")
    assert host.change == ""
    expected = "" if can_bootstrap else f"{file} is missing"
    host.write(file, "")
    assert host.change == expected
    (host.root / file).unlink()
    assert host.change == expected


@pytest.mark.parametrize("connection", ["its own", "another process's", "to another port", "closed"])
def test_a_kubelet_will_wait_only_with_its_own_connection_to_the_api_server(host, connection):
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        port = server.getsockname()[1] + (connection == "to another port")
        host.write("kubelet.conf", f"    server: https://api:{port}\n")
        host.run_api_server()
        own = [] if connection == "another process's" else [client.fileno()]
        host.run_kubelet("--kubeconfig", host.root / "kubelet.conf", pass_fds=own)
        if connection == "closed":
            server.accept()[0].close()
            assert client.recv(1) == b""
        assert host.read(kubelet.will_kubelet_wait()) is (connection == "its own")


@pytest.mark.parametrize(
    "upgrade",
    ["cp -p kubelet-1 new; mv new kubelet-1", "mv kubelet-1 old; cp -p old kubelet-1", "ln -sf /bin/sh kubelet"],
)
def test_a_replaced_program_is_a_change_whatever_its_time(host, upgrade):
    host.run_kubelet()
    subprocess.run(["sh", "-c", upgrade], cwd=host.root, check=True)
    assert host.change == "its program kubelet was replaced"


@pytest.mark.parametrize(
    ("config", "flags", "is_allowed"),
    [
        ("", (), False),
        ("# failSwapOn: false\n", (), False),
        ("failSwapOn: false\n", (), True),
        ('{"failSwapOn": false}', (), True),
        ("failSwapOn: true\n", ("--fail-swap-on=false",), True),
        ("failSwapOn: false\n", ("--fail-swap-on",), False),
    ],
)
def test_swap_is_a_change_unless_it_is_allowed(host, config, flags, is_allowed):
    host.write("custom.yaml", config)
    host.run_kubelet(*flags)
    assert host.change == ""
    host.write("swaps", SWAP)
    assert host.change == ("" if is_allowed else "swap is on, which its settings do not allow")


def test_a_stopped_kubelet_has_not_changed(host):
    host.write("properties", "MainPID=0\n")
    host.write("swaps", SWAP)
    assert host.change == ""


@pytest.mark.parametrize(
    "meanwhile", ['rm "$HOST/active"', 'echo MainPID=7 >"$HOST/properties"'], ids=["exits", "crash-loops"]
)
def test_a_kubelet_that_does_not_stay_up_is_lost_and_gives_its_last_line(host, meanwhile):
    host.run_kubelet()
    host.meanwhile = meanwhile
    done = host.run(kubelet.restart_running_kubelet().command)
    assert done.returncode == KUBELET_LOST
    assert b"exited after its restart; it last logged: running with swap" in done.stderr


def is_killed_by(host, action, server):
    assert host.run(action.command).returncode == 0
    server.terminate()
    return server.wait() == -signal.SIGKILL


@pytest.mark.parametrize(
    ("file", "text", "is_killed"),
    [
        ("changes", "", True),
        ("uptime", "0.00 0.00\n", False),
        ("active", None, False),
        ("manifests/kube-apiserver.yaml", None, False),
    ],
)
def test_an_api_server_is_killed_only_if_it_is_old_and_its_kubelet_will_start_it_again(host, file, text, is_killed):
    if text is None:
        (host.root / file).unlink()
    else:
        host.write(file, text)
    assert is_killed_by(host, kubelet.kill_api_server(), host.run_api_server()) == is_killed


@pytest.mark.parametrize(
    "labels",
    [{"uid": "5f3a-77"}, {"uid": ""}, {"namespace": "karmada"}, {"pod": "hub-n1"}, {"pod": "kube-apiserver-hub-n1"}],
    ids=["workload", "no-pod", "other-namespace", "other-pod", "other-manifest"],
)
def test_another_clusters_api_server_is_left_alone(host, labels):
    host.write("manifests/kube-apiserver.yaml", "metadata:\n  name: kube-apiserver\n")
    host.write("manifests/hub.yaml", "metadata:\n  name: kube-apiserver-hub\n")
    server = host.run_api_server(**labels)
    assert not host.read(kubelet.list_pod_containers("kube-apiserver")).ids
    assert host.run(pods.restart_dependents(["kube-apiserver"]).command).returncode == 0
    assert server.poll() is None
    assert not is_killed_by(host, kubelet.kill_api_server(), server)
