"""Static pods where the kubelet has CRI-O: which engine a node has, and that crictl and podman are asked for the right things.

On this machine's shells, with stand-ins for crictl, podman and nsenter. What the real ones do: tests/e2e/test_crio.py.
"""

import os
import shlex
import shutil
import signal
import socket
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import limits
from fleetrecover.model import Command, Result
from fleetrecover.runtime.static_pod import StaticPods
from fleetrecover.shell import pods
from fleetrecover.shell.base import WAITING
from fleetrecover.shell.codes import STILL_RUNNING
from fleetrecover.shell.pod_scripts import CRIO
from tests.shell.shells import EACH_SHELL, program, run

pytestmark = pytest.mark.parametrize("shell", EACH_SHELL)

# The kubelet's etcd is a process: its number is in the file `etcd`. Each call is told, by its verb.
CRICTL = r"""
cd "$WORLD" || exit 1
case "$3 $4" in "--runtime-endpoint unix:///run/crio/crio.sock") ;; *) exit 9 ;; esac
shift 6
alive() { read -r pid <etcd && [ -d "/proc/$pid" ] && ! grep -q 'State:.Z' "/proc/$pid/status"; }
case $1 in
  version) [ ! -e mute ] || { echo 'dial unix /run/crio/crio.sock: connect: no such file' >&2; exit 1; }
    printf 'Version:  0.1.0\nRuntimeName:  cri-o\nRuntimeVersion:  1.33.4\n' ;;
  ps) case $2 in --all) echo 1f ;; *) if alive; then echo 1f; fi ;; esac ;;
  inspect) if [ "$2" = 1f ]; then cat labels; else [ "$6" = 1f ] && cat etcd; fi ;;
  images) [ "$3" != 'etcd:1' ] || echo 48a8 ;;
esac
"""
PODMAN = r"""
cd "$WORLD" || exit 1
echo "$*" >>podman
case $1 in
  ps) echo "copy $$" ;;
  inspect) echo 77 ;;
  run) [ ! -e broken ] || { echo 'Error: no space left on device' >&2; exit 125; }; cat >given ;;
  image) [ "$3" = 'etcd:1' ] ;;
esac
"""


class World:
    """A host's files and its stand-ins; its etcd is a process that waits."""

    def __init__(self, shell: list[str], root: Path, socket: str = "/var/run/crio/crio.sock") -> None:
        self.shell, self.root = shell, root
        (root / "manifests").mkdir()
        (root / "kubelet").mkdir()
        settings = f"staticPodPath: {root}/manifests\ncontainerRuntimeEndpoint: unix://{socket}\n"
        (root / "kubelet/config.yaml").write_text(settings)
        (root / "manifests/etcd.yaml").write_text(
            "image: etcd\ncommand: [etcd, --listen-peer-urls=https://10.0.0.1:1]\n"
        )
        self.tools = program(root / "bin", "crictl", CRICTL)
        program(root / "bin", "podman", PODMAN)
        program(root / "bin", "systemctl", "exit 3")  # the kubelet does not run
        program(root / "bin", "nsenter", 'echo "$*"')
        program(root / "bin", "ctr", "echo 'ID 0 RUNNING'")
        self.etcd = subprocess.Popen(["sleep", "100"])
        threading.Thread(target=self.etcd.wait, daemon=True).start()  # as its engine does: it would stay in /proc
        (root / "etcd").write_text(f"{self.etcd.pid}\n")

    def ask(self, command: Command, **more: str) -> subprocess.CompletedProcess[bytes]:
        script = command.script.replace("/var/lib/kubelet", f"{self.root}/kubelet")
        return run(self.shell, replace(command, script=script), self.tools, WORLD=str(self.root), **more)

    def told(self) -> str:
        return (self.root / "podman").read_text()


@pytest.fixture
def world(shell: list[str], tmp_path: Path) -> Iterator[World]:
    made = World(shell, tmp_path)
    yield made
    made.etcd.kill()
    made.etcd.wait()


def test_the_kubelets_settings_decide_the_container_runtime(shell: list[str], tmp_path: Path, world: World) -> None:
    """containerd's `ctr` is there as well, as where docker lies beside CRI-O."""
    assert world.ask(pods.read_pod_runtime_version().command).stdout == b"CRI-O 1.33.4\n"
    settings = tmp_path / "kubelet/config.yaml"
    settings.write_text(settings.read_text().replace("crio", "containerd"))
    assert world.ask(pods.read_pod_runtime_version().command).stdout.startswith(b"containerd ")


@pytest.mark.parametrize(
    ("flags", "version", "unit"),
    [
        ("--network-plugin=cni", "", "docker"),
        ("--container-runtime=docker", "", "docker"),
        ("--container-runtime-endpoint=unix:///var/run/cri-dockerd.sock", "v1.28.2", "docker"),
        ("--container-runtime=remote --container-runtime-endpoint unix:///run/cri-dockerd.sock", "v1.23.1", "docker"),
        ("--network-plugin=cni --containerd=/run/containerd/containerd.sock", "v1.20.3", "docker"),
        ("", "v1.20.3", "docker"),
        ("", "v1.24.0", "containerd"),
        ("--network-plugin=cni --container-runtime-endpoint=unix:///run/containerd/containerd.sock", "", "containerd"),
        ("\n# --container-runtime-endpoint=unix:///var/run/cri-dockerd.sock", "v1.28.2", "containerd"),
    ],
)
def test_the_kubelets_settings_tell_docker_from_the_containerd_below_it(shell, tmp_path, world, flags, version, unit):
    """Both `docker` and `ctr` respond on such a host, before and after a migration."""
    (tmp_path / "kubelet/config.yaml").write_text("")
    (tmp_path / "kubelet/kubeadm-flags.env").write_text(f'KUBELET_KUBEADM_ARGS="{flags}"\n')
    program(tmp_path / "bin", "docker", "echo 20.10.7")
    program(tmp_path / "bin", "kubelet", f"echo Kubernetes {version}")
    assert world.ask(pods.read_pod_runtime_version().command).stdout.decode().lower().startswith(unit)
    assert world.ask(Command("unit", f'{pods.ENGINE_UNIT}echo "$unit"')).stdout.decode() == f"{unit}\n"


def test_a_docker_that_does_not_respond_is_not_a_host_without_pods_or_images(shell, tmp_path, world):
    (tmp_path / "kubelet/kubeadm-flags.env").write_text("--container-runtime-endpoint=unix:///run/cri-dockerd.sock")
    program(tmp_path / "bin", "docker", "echo 'Cannot connect to the Docker daemon' >&2; exit 1")
    for asked in (
        pods.read_pod_runtime_version(),
        pods.list_manifests(),
        pods.read_image_digest("etcd:1"),
        pods.fence_pod("1", "etcd", "kept"),
    ):
        done = world.ask(asked.command)
        assert done.returncode != 0 and b"Docker daemon" in done.stderr, asked.command.name


def test_on_docker_a_fence_restarts_the_kubelet_even_if_etcd_is_down_for_the_moment(shell, tmp_path, world):
    """A kubelet 1.20 that was about to restart the container does so although the manifest has gone."""
    (tmp_path / "kubelet/kubeadm-flags.env").write_text("--container-runtime-endpoint=unix:///run/dockershim.sock")
    program(tmp_path / "bin", "docker", "exit 0")
    program(tmp_path / "bin", "systemctl", '[ "$1" = is-active ] || echo "$*" >>"$WORLD/systemctl"')
    listed = world.ask(pods.list_manifests().command).stdout.decode().splitlines()[1].split()
    assert world.ask(pods.fence_pod(listed[3], "etcd", "etcd.kept").command).returncode == 0
    assert (tmp_path / "systemctl").read_text() == "stop kubelet\nstart kubelet\n"


def test_the_crio_version_reports_a_missing_podman(shell: list[str], tmp_path: Path, world: World) -> None:
    for name in ("sed", "grep", "tail"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name) or name)
    (tmp_path / "bin/podman").unlink()
    world.shell = [shutil.which(shell[0]) or shell[0], *shell[1:]]
    said = world.ask(pods.read_pod_runtime_version().command, PATH=str(world.tools))
    assert said.stdout.decode() == f"CRI-O 1.33.4{pods.NO_PODMAN}\n"


def test_an_unresponsive_crio_is_an_error_and_not_an_empty_listing(
    shell: list[str], tmp_path: Path, world: World
) -> None:
    (tmp_path / "mute").touch()
    for command in (
        pods.read_pod_runtime_version().command,
        pods.list_manifests().command,
        pods.fence_pod("1", "etcd", "kept").command,
    ):
        done = world.ask(command)
        assert done.returncode != 0 and b"crio.sock" in done.stderr, command.name


def test_the_listing_includes_kubelet_pods_and_pods_run_by_podman(
    shell: list[str], tmp_path: Path, world: World
) -> None:
    """A manifest of ours that lies aside is what podman runs under its name."""
    (tmp_path / "manifests.fleetrecover").mkdir()
    (tmp_path / "manifests.fleetrecover/copy.yaml").write_text("image: etcd\n")
    found = pods.list_manifests()
    done = world.ask(found.command)
    rows = {row["file"]: row for row in found.parse(Result(found.command, done.returncode, done.stdout, done.stderr))}
    assert [(rows[name]["placed"], rows[name]["running"]) for name in ("etcd.yaml", "copy.yaml")] == [
        (True, False),
        (False, True),
    ]
    assert {(row["engine"], row["pods"], row["kubelet"]) for row in rows.values()} == {(CRIO, True, False)}


def test_a_fence_stops_the_pod_and_moves_its_manifest_away(shell: list[str], tmp_path: Path, world: World) -> None:
    listed = world.ask(pods.list_manifests().command).stdout.decode().splitlines()[1].split()
    done = world.ask(pods.fence_pod(listed[3], "etcd", "etcd.kept").command)
    assert done.returncode == 0, done.stderr
    assert world.etcd.wait(10) == -signal.SIGTERM
    assert [each.name for each in (tmp_path / "manifests.fleetrecover").iterdir()] == ["etcd.kept.yaml"]


def test_on_crio_a_temporary_pod_is_run_by_podman(shell: list[str], tmp_path: Path, world: World) -> None:
    """From the image that is there, its environment over a pipe."""
    action = pods.run_temporary_container(
        "copy", "kind: Pod\n", "etcd:1", ["by-ctr"], ["--name=copy", "etcd:1", "a b"], ["A=b c"], "shown"
    )
    done = world.ask(action.command)
    assert done.returncode == 0, done.stderr
    assert "run --pull never" in world.told() and world.told().endswith("--name=copy etcd:1 a b\n")
    assert f"path={tmp_path}/manifests.fleetrecover/copy.log" in world.told()
    assert (tmp_path / "given").read_text() == "A=b c\n"


def test_a_pod_that_fails_to_start_leaves_no_manifest(shell: list[str], tmp_path: Path, world: World) -> None:
    """The manifest that lies aside would pass for it."""
    (tmp_path / "broken").touch()
    done = world.ask(
        pods.run_temporary_container("copy", "kind: Pod\n", "etcd:1", ["by-ctr"], ["etcd:1"], [], "shown").command
    )
    assert (done.returncode, done.stderr) == (125, b"Error: no space left on device\n")
    assert not list((tmp_path / "manifests.fleetrecover").iterdir())


def test_an_image_that_is_gone_is_named(shell: list[str], tmp_path: Path, world: World) -> None:
    """As where CRI-O has thrown its images away after a power cut."""
    done = world.ask(
        pods.run_temporary_container("copy", "kind: Pod\n", "etcd:2", ["by-ctr"], ["etcd:2"], [], "shown").command
    )
    assert done.returncode == 1 and done.stderr.endswith(b"crictl pull etcd:2\n")
    assert not (tmp_path / "manifests.fleetrecover").exists()


def test_a_program_is_run_in_the_pods_namespaces_with_nsenter(shell: list[str], tmp_path: Path, world: World) -> None:
    if shell[0] == "busybox":
        pytest.skip("it has an nsenter of its own")
    for name, pid in (("etcd", str(world.etcd.pid)), (pods.OWN, str(world.etcd.pid)), ("copy", "77")):
        _, _, script, *words = pods.build_pod_exec_argv(name, [("A", "b")], ["etcdctl", "x y"])
        asked = script.replace("/var/lib/kubelet", f"{tmp_path}/kubelet")
        environment = os.environ | {"PATH": f"{world.tools}:{os.environ['PATH']}", "WORLD": str(tmp_path)}
        done = subprocess.run([*shell, "-c", asked, *words], env=environment, capture_output=True, check=False)
        assert done.stdout.decode() == f"-t {pid} -m -n -r -- etcdctl x y\n", done.stderr


def test_a_loaded_image_must_be_present_under_its_name(shell: list[str], tmp_path: Path, world: World) -> None:
    assert world.ask(pods.read_image_digest("etcd:1").command).stdout == b"48a8\n"
    assert world.ask(pods.read_image_digest("etcd:2").command).stdout == b""
    assert world.ask(pods.load_image("etcd:1").command).returncode == 0
    assert world.ask(pods.load_image("etcd:2").command).returncode != 0, "it must be there then under that name"


CTR = r"""
cd "$WORLD" || exit 1
case "$*" in
  *--help) echo 'OPTIONS:'; [ -z "$LOCAL" ] || echo '   --local      Run export locally' ;;
  *'images ls -q') echo "$STORED" ;;
  *"images ls -q name==$STORED") echo "$STORED" ;;
  *"images ls name==$STORED") printf 'REF TYPE DIGEST SIZE\n%s type sha256:48a8 1 MiB\n' "$STORED" ;;
  *' run '* | *' export '* | *' import '*) echo "$*" >>ctr ;;
esac
"""


@pytest.fixture
def containerd(tmp_path, world):
    settings = tmp_path / "kubelet/config.yaml"
    settings.write_text(settings.read_text().replace("crio", "containerd"))
    program(world.tools, "ctr", CTR)
    return world


@pytest.mark.parametrize(
    ("written", "stored"),
    [
        ("etcd:1", "docker.io/library/etcd:1"),
        ("mine/etcd:1@sha256:48a8", "docker.io/mine/etcd@sha256:48a8"),
        ("localhost/etcd:1", "localhost/etcd:1"),
        ("mirror:5000/etcd:1", "mirror:5000/etcd:1"),
    ],
)
def test_ctr_gets_the_name_under_which_cri_stores_an_image(shell, tmp_path, containerd, written, stored):
    assert containerd.ask(pods.read_image_digest(written).command, STORED=stored).stdout == b"sha256:48a8\n"
    for command in (
        pods.load_image(written).command,
        pods.save_image(written),
        Command("once", pods.run_image_program_once(written, ["etcdutl"])),
        pods.run_temporary_container("copy", "kind: Pod\n", written, ["by-ctr"], [], [], "shown").command,
    ):
        assert containerd.ask(command, STORED=stored).returncode == 0, command.name
    _, export, once, _ = (tmp_path / "ctr").read_text().splitlines()
    assert stored in export.split() and stored in once.split()


@pytest.mark.parametrize("flag", ["", "--local "])
def test_an_image_bypasses_the_transfer_service_where_ctr_has_one(shell, tmp_path, containerd, flag):
    for command in (pods.save_image("a.b/etcd:1"), pods.load_image("a.b/etcd:1").command):
        assert containerd.ask(command, STORED="a.b/etcd:1", LOCAL=flag).returncode == 0
    assert (tmp_path / "ctr").read_text().splitlines() == [
        f"--namespace k8s.io images export {flag}- a.b/etcd:1",
        f"--namespace k8s.io images import {flag}-",
    ]


@pytest.mark.parametrize(
    ("pod", "uid"), [("clustermesh-apiserver-7d9f-x2", "1b4e28ba-2fa1-11d2"), ("etcd-events-node1", "5eed" * 8)]
)
def test_another_pods_container_called_etcd_is_left_alone(shell, tmp_path, world, pod, uid):
    """A workload's pod, or another static pod, in kube-system. The engine lists it first."""
    for name in ("etcd", "etcd-events"):
        (tmp_path / f"manifests/{name}.yaml").write_text(f"metadata:\n  name: {name}\nimage: etcd\n")
    with subprocess.Popen(["sleep", "100"]) as other:
        labels = '"io.kubernetes.pod.name": "%s",\\n"io.kubernetes.pod.uid": "%s"\\n'
        cases = f"""case "$*" in
  ps*) echo 0e ;;
  'inspect 0e') printf '{labels}' {pod} {uid}; exit ;;
  'inspect 1f') printf '{labels}' etcd-node1 {"ab" * 16}; exit ;;
  inspect*0e) echo {other.pid}; exit ;;
esac
"""
        program(tmp_path / "bin", "crictl", CRICTL.replace("shift 6\n", f"shift 6\n{cases}"))
        try:
            if shell[0] != "busybox":  # it has an nsenter of its own
                asked = Command("inside", shlex.join(pods.build_pod_exec_argv(pods.OWN, [], ["etcdctl"])))
                assert world.ask(asked).stdout.decode() == f"-t {world.etcd.pid} -m -n -r -- etcdctl\n"
            listed = world.ask(pods.list_manifests("etcd").command).stdout.decode().splitlines()[1].split()
            assert world.ask(pods.fence_pod(listed[3], "etcd", "etcd.kept").command).returncode == 0
            assert (world.etcd.wait(10), other.poll()) == (-signal.SIGTERM, None)
        finally:
            other.kill()


@pytest.mark.parametrize(
    ("flags", "opened", "in_use"),
    [
        ("--data-dir={}/data", "other/member/snap/db", True),
        ("--data-dir {}/data", "data/member/snap/db", True),
        ("--config-file={}/etcd.yaml", "data/member/snap/db", True),
        ("--data-dir={}/other", "wal/0000000000000000-0000000000000000.wal", True),
        ("--data-dir={}/other", "other/member/snap/db", False),
        ("--data-dir {}/other", "other/member/snap/db", False),
    ],
)
def test_data_is_in_use_if_an_etcd_names_it_or_has_its_files_open(shell, tmp_path, flags, opened, in_use):
    for file in ("data/member/snap/db", "other/member/snap/db", "wal/0000000000000000-0000000000000000.wal"):
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).touch()
    (tmp_path / "etcd").symlink_to(shutil.which("dash"))
    lines = StaticPods().in_use_guard(f"{tmp_path}/data", f"{tmp_path}/wal")
    argv = [tmp_path / "etcd", "-c", "read line", "etcd", *flags.format(tmp_path).split()]

    with (tmp_path / opened).open("a") as file, subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=file):
        done = run(shell, Command("guard", "\n".join(["set -eu", *lines])))

    assert (done.returncode, done.stderr) == (STILL_RUNNING if in_use else 0, b"")


@pytest.mark.parametrize(
    ("name", "grace"), [("kube-apiserver", limits.SHORT_GRACE), ("kube-scheduler", limits.STOP_GRACE)]
)
def test_of_the_dependents_only_the_api_server_gets_a_short_grace(shell, tmp_path, world, name, grace):
    """It would keep its watches open for the whole of a longer one."""
    labels = {"uid": "5f3a", "name": f"{name}-n1", "namespace": "kube-system"}
    (tmp_path / "labels").write_text("".join(f'"io.kubernetes.pod.{key}": "{each}"\n' for key, each in labels.items()))
    command = pods.restart_dependents([name]).command
    reporting = 'stop_process() { echo "$1 $FR_GRACE"; }\nset -- '
    done = world.ask(replace(command, script=command.script.replace("\nset -- ", f"\n{reporting}")))
    assert done.stdout.decode() == f"{world.etcd.pid} {grace}\n"


def test_a_manifest_is_offered_without_a_word_only_if_its_pod_starts(shell, tmp_path, world):
    program(tmp_path / "bin", "systemctl", "exit 0")
    listed = world.ask(pods.list_manifests().command).stdout.decode().splitlines()[1].split()
    command = pods.offer_manifest(listed[3], "etcd", 0).command
    assert world.ask(command).stdout == b""
    (tmp_path / "etcd").write_text("none\n")
    assert world.ask(command).stdout.decode().split() == [WAITING]


@pytest.mark.parametrize("listens", [True, False])
def test_an_offer_ends_when_etcd_has_opened_its_metrics_port_or_the_wait_is_over(shell, tmp_path, world, listens):
    """etcd opens that port after its initial corruption check."""
    program(tmp_path / "bin", "systemctl", "exit 0")
    with socket.socket() as metrics:
        metrics.bind(("127.0.0.1", 0))
        if listens:
            metrics.listen()
        flag = f"    - --listen-metrics-urls=http://127.0.0.1:{metrics.getsockname()[1]}\n"
        (tmp_path / "manifests/etcd.yaml").write_text(f"image: etcd\ncommand:\n{flag}")
        listed = world.ask(pods.list_manifests().command).stdout.decode().splitlines()[1].split()
        command = pods.offer_manifest(listed[3], "etcd", 0).command
        done = world.ask(replace(command, script=f"sleep() {{ echo slept; }}\n{command.script}"))
    assert (done.returncode, set(done.stdout.split())) == (0, set() if listens else {b"slept"})
