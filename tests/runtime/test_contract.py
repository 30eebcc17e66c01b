"""The contract of the seam, on values: docker, podman, and the stand-in that has no engine."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.etcd.config import flag_to_env_variable
from fleetrecover.facts import Definition
from fleetrecover.inventory.loader import CHOICES
from fleetrecover.model import EtcdSettings, Fleet, Host
from fleetrecover.runtime import KINDS, runtime_of
from fleetrecover.runtime.containers import Containers
from fleetrecover.runtime.pod_manifest import ENGINE, spec_from_manifest
from fleetrecover.runtime.static_pod import StaticPods
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell.pod_scripts import DOCKER
from fleetrecover.systemd.unit import UnitSpec
from tests.runtime import contract
from tests.runtime.processes import Processes, process

PASSWORD = "hunter22"
FLAGS = (
    "--name=etcd-n1",
    "--data-dir=/var/lib/etcd",
    "--listen-client-urls=https://0.0.0.0:2379",
    "--initial-advertise-peer-urls=https://10.0.0.1:2380",
    "--initial-cluster=etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380",
    "--cert-file=/etc/kubernetes/ssl/etcd.pem",
    "--key-file=/etc/kubernetes/ssl/etcd-key.pem",
    "--trusted-ca-file=/etc/kubernetes/ssl/ca.pem",
)


def container() -> Definition:
    options = ["--name=etcd", "--network=host", "--restart=always", f"--env=MY_PASSWORD={PASSWORD}"]
    mounts = ["--volume=/var/lib/etcd:/var/lib/etcd", "--volume=/etc/kubernetes:/etc/kubernetes"]
    return parse_docker_run_argv(["docker", "run", *options, *mounts, "quay.io/coreos/etcd:v3.5.16", "etcd", *FLAGS])


def plain_process() -> Definition:
    return process(
        "etcd", ["/usr/local/bin/etcd", *FLAGS], [f"MY_PASSWORD={PASSWORD}"], "/var/lib/etcd", "/etc/kubernetes"
    )


def static_pod(engine: str = "containerd") -> Definition:
    mounts = {"/var/lib/etcd": "data", "/etc/kubernetes": "certs"}
    own: dict[str, Any] = {"name": "etcd", "image": "registry.k8s.io/etcd:3.5.16-0", "command": ["etcd", *FLAGS]}
    own |= {"env": [{"name": "MY_PASSWORD", "value": PASSWORD}]}
    own |= {"volumeMounts": [{"mountPath": path, "name": name} for path, name in mounts.items()]}
    volumes = [{"hostPath": {"path": path}, "name": name} for path, name in mounts.items()]
    meta = {"name": "etcd", "namespace": "kube-system"}
    pod = {"metadata": meta, "spec": {"hostNetwork": True, "containers": [own], "volumes": volumes}}
    spec = spec_from_manifest(pod, "etcd", "always")
    return replace(spec, annotations=(*spec.annotations, (ENGINE, engine)))


def service(*, variables: bool = False) -> Definition:
    env = {"MY_PASSWORD": PASSWORD}
    if variables:
        env |= {flag_to_env_variable(name): value for name, _, value in (flag[2:].partition("=") for flag in FLAGS)}
    return UnitSpec("etcd", ("/usr/local/bin/etcd", *(() if variables else FLAGS)), tuple(sorted(env.items())))


@pytest.mark.parametrize(
    ("rt", "own"),
    [
        pytest.param(Containers(), container(), id="docker"),
        pytest.param(Containers("podman"), container(), id="podman"),
        pytest.param(Systemd(), service(), id="systemd"),
        pytest.param(Systemd(), service(variables=True), id="systemd, by variables"),
        pytest.param(StaticPods(), static_pod(), id="static-pod"),
        pytest.param(StaticPods(), static_pod(DOCKER), id="static-pod on Docker"),
        pytest.param(Processes(), plain_process(), id="process"),
    ],
)
def test_each_runtimes_definitions_meet_the_contract(rt: Any, own: Definition) -> None:
    contract.definitions(rt, own, PASSWORD)


def test_a_host_has_the_runtime_that_the_inventory_gives_it() -> None:
    kinds = (None, "podman", "docker", "systemd")
    hosts = tuple(Host(f"n{n}", f"10.0.0.{n}", runtime=kind) for n, kind in enumerate(kinds))

    def found(settings: EtcdSettings) -> list[tuple[str, str]]:
        fleet = Fleet("c", hosts, etcd=settings)
        return [(each.name, each.cli) for each in (runtime_of(fleet, host) for host in hosts)]

    docker, podman, systemd = ("docker", "/usr/local/bin/docker"), ("podman", "podman"), ("systemd", "systemctl")
    assert found(EtcdSettings(cli=docker[1])) == [docker, podman, docker, systemd]
    assert found(EtcdSettings(runtime="podman")) == [podman, podman, ("docker", "docker"), systemd]
    assert set(KINDS) <= set(CHOICES["runtime"])
