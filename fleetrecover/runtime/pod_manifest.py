"""Convert between a static pod's manifest and a `ContainerSpec`. The pod has a single container.

What a `ContainerSpec` cannot hold (probes, resources, priority, volume types) is stored in its REST annotation, so that
a manifest can be generated from it. A node's own manifest is never rewritten, only moved.

Sources: kubeadm's `app/phases/etcd` and Kubernetes' `core/v1` types.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

lazy import yaml

from fleetrecover.docker.parts import Bind
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import FormatError, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.language import _
from fleetrecover.util.documents import parse_yaml

REST = "fleetrecover.pod"
ENGINE = "fleetrecover.engine"
"""The annotation that names the kubelet's container runtime, which decides the tool that runs temporary instances."""
NAME, NAMESPACE = "etcd", "kube-system"
"""The container name and namespace that kubeadm and RKE2 use. They identify etcd among the kubelet's containers."""
BARE = json.dumps(
    {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": NAME, "namespace": NAMESPACE},
        "spec": {"containers": [{"name": NAME}]},
    }
)
"""The REST annotation of an instance that is not derived from a manifest."""
_ADVERTISED = "kubeadm.kubernetes.io/etcd.advertise-client-urls"
_OWN = ("image", "command", "args", "env", "workingDir")


def parse(text: str, source: str) -> Mapping[str, Any]:
    """Parse a YAML or JSON manifest. Raises FormatError."""
    try:
        found = parse_yaml(text)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise FormatError(_("not a manifest: {error}", error=str(error)[:200]), source=source) from error
    if not isinstance(found, dict) or not isinstance(found.get("spec"), dict):
        raise FormatError(_("not the manifest of a pod"), source=source)
    return found


def find_etcd_container(pod: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the pod's etcd container; None if it has none."""
    containers: Sequence[Mapping[str, Any]] = _list_field(pod["spec"], "containers")
    for each in containers:
        words = [str(word) for word in (*_list_field(each, "command"), *_list_field(each, "args"))]
        program = any(word.rpartition("/")[2] == "etcd" for word in words)
        if program or re.fullmatch(r"(.*/)?etcd([:@].*)?", str(each.get("image", ""))):
            return each
    return None


def spec_from_manifest(pod: Mapping[str, Any], name: str, restart: str) -> ContainerSpec:
    """Return the etcd definition of the manifest called `name`. Raises Unsupported, naming what cannot be reproduced."""
    own = find_etcd_container(pod)
    if own is None:
        raise Unsupported(_("the manifest {name} runs no etcd", name=name))
    _refuse_unsupported_pod(pod, own, name)
    spec, meta = pod["spec"], pod.get("metadata") or {}
    labels = {str(key): str(value) for key, value in (meta.get("labels") or {}).items()}
    user = {**(spec.get("securityContext") or {}), **(own.get("securityContext") or {})}
    who = [str(user[key]) for key in ("runAsUser", "runAsGroup") if user.get(key) is not None]
    isolated = labels.get(ROLE_LABEL) == Role.ISOLATED.value
    kept = {key: value for key, value in own.items() if key not in _OWN}
    rest = {**pod, "spec": {**spec, "containers": [kept]}}
    return ContainerSpec(
        image=str(own.get("image", "")),
        name=name,
        entrypoint=tuple(map(str, _list_field(own, "command"))) or None,
        command=tuple(map(str, _list_field(own, "args"))) or None,
        env=tuple(f"{each['name']}={each.get('value') or ''}" for each in _list_field(own, "env")),
        labels=tuple((key, labels[key]) for key in (RUN_LABEL, ROLE_LABEL) if key in labels),
        annotations=((REST, json.dumps(rest, separators=(",", ":"), default=str)),),
        user=":".join(who),
        workdir=str(own.get("workingDir") or ""),
        restart=restart,
        network="none" if isolated else "host" if spec.get("hostNetwork") else "",
        binds=_binds_from_volumes(pod, own, name),
    )


def _refuse_unsupported_pod(pod: Mapping[str, Any], etcd_container: Mapping[str, Any], name: str) -> None:
    spec, meta = pod["spec"], pod.get("metadata") or {}
    others = [str(each.get("name")) for each in _list_field(spec, "containers") if each is not etcd_container]
    if others or spec.get("initContainers"):
        more = others or [str(each.get("name")) for each in _list_field(spec, "initContainers")]
        raise Unsupported(
            _(
                "the pod of manifest {name} has containers other than etcd: {containers}",
                name=name,
                containers=", ".join(more),
            )
        )
    if (etcd_container.get("name"), meta.get("namespace") or "default") != (NAME, NAMESPACE):
        where = _(
            "{namespace}, container {name}",
            namespace=meta.get("namespace") or _("default"),
            name=etcd_container.get("name"),
        )
        raise Unsupported(
            _(
                "the pod of manifest {name} is in {location}; expected {namespace}, container {container}",
                name=name,
                location=where,
                namespace=NAMESPACE,
                container=NAME,
            )
        )
    for each in _list_field(etcd_container, "env"):
        if each.get("valueFrom"):
            raise Unsupported(
                _(
                    "manifest {name}: the variable {variable} uses valueFrom, which is not supported",
                    name=name,
                    variable=each.get("name"),
                )
            )
    if etcd_container.get("envFrom"):
        raise Unsupported(_("manifest {name}: envFrom is not supported", name=name))
    for word in (*_list_field(etcd_container, "command"), *_list_field(etcd_container, "args")):
        if re.search(r"\$\(\w+\)", str(word)):
            raise Unsupported(
                _("manifest {name}: the kubelet expands a variable in {word!r}", name=name, word=str(word)[:80])
            )


def _binds_from_volumes(pod: Mapping[str, Any], etcd_container: Mapping[str, Any], name: str) -> tuple[str, ...]:
    volumes = {str(each.get("name")): each for each in _list_field(pod["spec"], "volumes")}
    found = []
    for mount in _list_field(etcd_container, "volumeMounts"):
        volume = volumes.get(str(mount.get("name"))) or {}
        path = (volume.get("hostPath") or {}).get("path")
        if not path or mount.get("subPath") or mount.get("subPathExpr"):
            raise Unsupported(
                _(
                    "manifest {name}: the volume {volume} is not a plain hostPath",
                    name=name,
                    volume=mount.get("name"),
                )
            )
        found.append(Bind(str(path), str(mount["mountPath"]), ("ro",) if mount.get("readOnly") else ()).text)
    return tuple(found)


def _list_field(part: Mapping[str, Any], key: str) -> Sequence[Any]:
    found = part.get(key)
    return found if isinstance(found, list) else ()


def render_manifest(spec: ContainerSpec) -> str:
    pod = json.loads(dict(spec.annotations)[REST])
    meta, inner = pod.setdefault("metadata", {}), pod["spec"]
    labels = {key: value for key, value in (meta.get("labels") or {}).items() if key not in (RUN_LABEL, ROLE_LABEL)}
    meta["labels"] = {**labels, **{key: value for key, value in spec.labels if key in (RUN_LABEL, ROLE_LABEL)}}
    if _ADVERTISED in (meta.get("annotations") or {}):
        meta["annotations"][_ADVERTISED] = ",".join(EtcdConfig.from_spec(spec).advertise_client_urls)
    [kept] = inner["containers"]
    # Put all arguments in `command`, as kubeadm does, unless the image's entry point is used.
    own: dict[str, Any] = {"command" if spec.entrypoint else "args": [*(spec.entrypoint or ()), *(spec.command or ())]}
    own["image"] = spec.image
    own["env"] = [dict(zip(("name", "value"), entry.split("=", 1), strict=True)) for entry in spec.env if "=" in entry]
    own["workingDir"] = spec.workdir
    inner["containers"] = [{**kept, **{key: value for key, value in own.items() if value}}]
    if _binds_from_volumes(pod, kept, spec.name) != spec.binds:
        _set_host_path_volumes(inner, spec.binds)
    inner["hostNetwork"] = spec.network == "host"
    return yaml.safe_dump(pod, sort_keys=False, default_flow_style=False, allow_unicode=True, width=1000)


def _set_host_path_volumes(pod_spec: dict[str, Any], binds: Sequence[str]) -> None:
    parsed = [Bind.parse(text) for text in binds]
    pod_spec["volumes"] = [{"name": f"v{n}", "hostPath": {"path": bind.source}} for n, bind in enumerate(parsed)]
    pod_spec["containers"][0]["volumeMounts"] = [
        {"name": f"v{n}", "mountPath": bind.destination, **({"readOnly": True} if "ro" in bind.modes else {})}
        for n, bind in enumerate(parsed)
    ]
