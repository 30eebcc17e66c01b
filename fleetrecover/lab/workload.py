"""A small workload on the lab's Kubernetes, and the proof that Kubernetes works after a recovery.

`/readyz` proves nothing: it reports ok while the API server's cache is ahead of etcd and the controllers see no changes.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from fleetrecover.lab import control_plane
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.api_client import GROUPS, NAMESPACE, ApiClient, Watcher
from fleetrecover.lab.system import LabError, wait_until
from fleetrecover.language import _

PATIENCE = 420.0
"""Seconds for each part of the proof. A kubelet waits up to 300 before it restarts a controller manager."""


@dataclass(frozen=True)
class KubernetesProof:
    """What a user of the cluster sees after a recovery."""

    version: str
    deployment_has_pods: bool
    lists_match_etcd: bool
    watcher_sees_new_object: bool

    @property
    def ok(self) -> bool:
        """Whether Kubernetes works."""
        return self.deployment_has_pods and self.lists_match_etcd and self.watcher_sees_new_object

    @property
    def rows(self) -> tuple[tuple[str, str], ...]:
        """The rows for the drill's table."""
        found = {
            "new deployment gets pods": self.deployment_has_pods,
            "lists match etcd": self.lists_match_etcd,
            "old watcher sees new object": self.watcher_sees_new_object,
        }
        return (("Kubernetes", self.version), *((title, "yes" if good else "no") for title, good in found.items()))


def deploy(lab: HostAccess, name: str) -> None:
    """Create a config map, a secret and a deployment called `name`, and wait for the pods. Raises LabError."""
    _create(control_plane.client(lab.state), name)
    wait_until(lambda: _has_pods(lab, name), _("the pods of deployment {name}", name=name), PATIENCE, 0.5)


def prove(lab: HostAccess, watcher: Watcher, name: str = "after", patience: float = PATIENCE) -> KubernetesProof:
    """Create objects called `name` and see whether Kubernetes acts on them. `watcher` was started before the outage."""
    api = control_plane.client(lab.state)
    _create(api, name)
    return KubernetesProof(
        lab.state.kubernetes_version,
        deployment_has_pods=_eventually(lambda: _has_pods(lab, name), patience),
        lists_match_etcd=_eventually(lambda: all(api.cached(k)[0] == stored(lab, k) for k in GROUPS), patience),
        watcher_sees_new_object=_eventually(lambda: name in watcher.names, patience),
    )


def stored(lab: HostAccess, kind: str) -> set[str]:
    """Return the names of a kind's objects in the namespace, read from etcd."""
    prefix = f"/registry/{kind}/{NAMESPACE}/"
    return {key.removeprefix(prefix) for key in lab.client().keys(prefix)}


def _create(api: ApiClient, name: str) -> None:
    def create(kind: str, called: str) -> bool:
        api.create(kind, called)
        return True

    for kind, called in (("namespaces", NAMESPACE), ("configmaps", name), ("secrets", name), ("deployments", name)):
        if not _eventually(partial(create, kind, called), PATIENCE):
            create(kind, called)  # raises the reason


def _has_pods(lab: HostAccess, deployment: str) -> bool:
    return sum(pod.startswith(f"{deployment}-") for pod in stored(lab, "pods")) >= 2


def _eventually(holds: Callable[[], bool], patience: float) -> bool:
    """Whether a condition holds within `patience` seconds. A failed request counts as not yet."""

    def attempt() -> bool:
        try:
            return holds()
        except LabError:
            return False

    try:
        wait_until(attempt, "Kubernetes", patience, 0.5)
    except LabError:
        return False
    return True
