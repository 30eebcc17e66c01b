"""Manifests of static pods: what is made of them, and what is refused by name."""

import base64
import copy
from collections.abc import Mapping
from typing import Any

import pytest
import yaml

from fleetrecover import bounds
from fleetrecover.errors import FormatError, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.lab.layout import build_host_specs
from fleetrecover.lab.pods import render_etcd_manifest
from fleetrecover.runtime.base import Listed
from fleetrecover.runtime.pod_manifest import find_etcd_container, parse, render_manifest, spec_from_manifest
from fleetrecover.runtime.static_pod import StaticPods
from fleetrecover.shell import pods
from fleetrecover.shell.pod_scripts import CRIO, DOCKER

HOSTS = build_host_specs("10.0.0.0/24", 3, ["static-pod"] * 3)
TEXT = render_etcd_manifest(HOSTS[1], HOSTS, "3.5.16", 1000)
POD = parse(TEXT, "etcd.yaml")


def changed(**own: Any) -> Mapping[str, Any]:
    pod = copy.deepcopy(dict(POD))
    pod["spec"]["containers"][0].update(own)
    return pod


def test_a_pod_manifest_round_trips() -> None:
    spec = spec_from_manifest(POD, "etcd", "always")
    assert yaml.safe_load(render_manifest(spec)) == yaml.safe_load(TEXT)
    assert (spec.network, spec.restart, spec.image) == ("host", "always", "registry.k8s.io/etcd:3.5.16-0")
    config = EtcdConfig.from_spec(spec)
    assert (config.name, config.state, list(config.initial_cluster)) == ("node2", "existing", ["node1", "node2"])


def test_another_host_gets_its_own_name_and_addresses() -> None:
    rt, host = StaticPods(), HOSTS[2]
    from fleetrecover.runtime import MemberIdentity

    made, _ = rt.as_member(
        spec_from_manifest(POD, "etcd", "always"), "node2", lambda _: MemberIdentity("node3", host.address, "node3")
    )
    joining = rt.joiner(made, name="etcd", initial_cluster={"node3": f"https://{host.address}:2380"})
    text = rt.pasted(rt.autostarting(joining, "always"))
    assert "10.0.0.12" not in text and "node2" not in text
    assert f"kubeadm.kubernetes.io/etcd.advertise-client-urls: https://{host.address}:2379" in text


def test_an_isolated_pod_keeps_its_run_labels_in_the_manifest() -> None:
    rt = StaticPods()
    copied = rt.isolated(spec_from_manifest(POD, "etcd", "always"), name="c", data="/copy", wal=None, run="r1")
    again = spec_from_manifest(parse(render_manifest(copied), "c"), "c", "no")  # type: ignore[arg-type]
    assert dict(again.labels) == {RUN_LABEL: "r1", ROLE_LABEL: Role.ISOLATED.value}
    assert again.network == "none" and "/copy:/var/lib/etcd" in again.binds


@pytest.mark.parametrize(
    ("pod", "said"),
    [
        (changed(name="db"), "container db"),
        (changed(env=[{"name": "A", "valueFrom": {"fieldRef": {}}}]), "variable A"),
        (changed(envFrom=[{}]), "envFrom"),
        (changed(command=["etcd", "--name=$(HOST)"]), "expands a variable"),
        (changed(volumeMounts=[{"name": "gone", "mountPath": "/x"}]), "volume gone"),
        (
            {**POD, "spec": {**POD["spec"], "initContainers": [{"name": "first"}]}},
            "containers other than etcd: first",
        ),
        ({**POD, "spec": {"containers": [{"command": ["sleep"]}]}}, "runs no etcd"),
    ],
)
def test_an_unreproducible_pod_setting_is_named(pod: Mapping[str, Any], said: str) -> None:
    with pytest.raises(Unsupported, match=said):
        spec_from_manifest(pod, "etcd", "always")


def test_saving_an_image_uses_the_image_size_limit() -> None:
    assert StaticPods().save_image("etcd:1").most == bounds.IMAGE, "an answer ends after some megabytes"


def test_an_etcd_pod_is_distinguished_from_other_manifests() -> None:
    apiserver = {"spec": {"containers": [{"command": ["kube-apiserver", "--etcd-servers=https://127.0.0.1:2379"]}]}}
    assert find_etcd_container(apiserver) is None and find_etcd_container(POD) is not None
    for text in ("a: [", "null", "spec: 3", "[]", "a: &a [*a]"):
        with pytest.raises(FormatError):
            parse(text, "x")


def test_a_temporary_pod_is_shown_with_its_nodes_runtime_command() -> None:
    rt = StaticPods()
    for engine, words in (
        ("containerd", "ctr -n k8s.io run -d --label "),
        (CRIO, "podman run --name=c --detach "),
        (DOCKER, "docker run --name=fleetrecover-pod-c --detach "),
    ):
        row = {"file": "etcd.yaml", "placed": True, "running": False, "id": "1f", "changed": 1, "kubelet": True}
        row |= {"text": base64.b64encode(TEXT.encode()).decode(), "engine": engine, "pods": True}
        [own] = rt.instances(Listed((row,)), lambda _: pytest.fail("there is nothing more to read"))
        assert own.is_running and own.spec is not None and own.data_path == "/var/lib/etcd"
        copy = rt.isolated(own.spec, name="c", data="/copy", wal=None, run="r1")
        assert rt.shown(copy).startswith(words), rt.shown(copy)
        assert ("--network=none" in rt.shown(copy)) == (engine != "containerd") and "--net-host" not in rt.shown(copy)


def test_crio_without_podman_cannot_be_fenced() -> None:
    rt = StaticPods()
    assert "install podman" in rt.cannot_fence(f"CRI-O 1.33.4{pods.NO_PODMAN}")
    assert not rt.cannot_fence("CRI-O 1.33.4") and not rt.cannot_fence("containerd 1.7.2")


@pytest.mark.parametrize(
    ("said", "typed"),
    [
        ("dial unix /run/crio/crio.sock: connect: connection refused", "systemctl start crio"),
        ("dial unix /run/containerd/containerd.sock: connection refused", "systemctl start containerd"),
        ("sh: 5: crictl: not found", "cri-tools"),
        ("connect: permission denied", "sudo = true"),
    ],
)
def test_an_unresponsive_runtime_gets_a_matching_hint(said: str, typed: str) -> None:
    assert typed in StaticPods().manual_commands.when_mute(said, str)


def test_a_non_root_pod_can_be_reseeded_but_not_reset() -> None:
    rt, own = StaticPods(), spec_from_manifest(changed(securityContext={"runAsUser": 1001}), "etcd", "always")
    with pytest.raises(Unsupported, match="user 1001"):
        rt.isolated(own, name="c", data="/copy", wal=None, run="r1")
    with pytest.raises(Unsupported, match="user 1001"):
        rt.plain(own, name="etcd", run="r1", role=Role.JOINING)
    rt.check_isolated(rt.isolated(own, name="c", data="/copy", wal=None, run="r1", force=False))


def test_a_second_static_etcd_is_left_out():
    events = TEXT.replace("/var/lib/etcd", "/var/lib/events").replace(":2380", ":2382")
    texts = {"etcd.yaml": TEXT, "etcd-events.yaml": events.replace("\n  name: etcd\n", "\n  name: etcd-events\n", 1)}
    state = {"placed": True, "running": False, "changed": 1, "kubelet": True, "engine": "containerd", "pods": True}
    rows = tuple(state | {"file": n, "id": n, "text": base64.b64encode(t.encode()).decode()} for n, t in texts.items())
    assert [one.name for one in StaticPods().instances(Listed(rows, "etcd"), None)] == ["etcd"]
    with pytest.raises(FormatError, match="only the pod named etcd is supported"):
        StaticPods().instances(Listed(rows, "etcd-events"), None)
