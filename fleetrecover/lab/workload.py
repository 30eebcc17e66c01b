"""A small workload on the lab's Kubernetes, and the proof that Kubernetes works after a recovery.

`/readyz` proves nothing: it reports ok while the API server's cache is ahead of etcd and the controllers see no changes.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from fleetrecover.lab import control_plane
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.api_client import GROUPS, NAMESPACE, ApiClient, Watcher
from fleetrecover.lab.system import LabError, wait_until
from fleetrecover.language import _

PROOF_TIMEOUT = 420.0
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
        return self.deployment_has_pods and self.lists_match_etcd and self.watcher_sees_new_object

    @property
    def rows(self) -> tuple[tuple[str, str], ...]:
        found = {
            "new deployment gets pods": self.deployment_has_pods,
            "lists match etcd": self.lists_match_etcd,
            "old watcher sees new object": self.watcher_sees_new_object,
        }
        return (("Kubernetes", self.version), *((title, "yes" if good else "no") for title, good in found.items()))


def deploy_workload(lab: HostAccess, name: str) -> None:
    """Create a config map, a secret and a deployment called `name`, and wait for the pods. Raises LabError."""
    _create_workload_objects(control_plane.create_api_client(lab.state), name)
    wait_until(lambda: _has_pods(lab, name), _("the pods of deployment {name}", name=name), PROOF_TIMEOUT, 0.5)


def verify_kubernetes(
    lab: HostAccess, watcher: Watcher, name: str = "after", timeout: float = PROOF_TIMEOUT
) -> KubernetesProof:
    """Create objects called `name` and see whether Kubernetes acts on them. `watcher` was started before the outage."""
    api = control_plane.create_api_client(lab.state)
    _create_workload_objects(api, name)
    return KubernetesProof(
        lab.state.kubernetes_version,
        deployment_has_pods=_holds_within_timeout(lambda: _has_pods(lab, name), timeout),
        lists_match_etcd=_holds_within_timeout(
            lambda: all(api.list_from_cache(k)[0] == list_objects_in_etcd(lab, k) for k in GROUPS), timeout
        ),
        watcher_sees_new_object=_holds_within_timeout(lambda: name in watcher.names, timeout),
    )


def list_objects_in_etcd(lab: HostAccess, kind: str) -> set[str]:
    """Return the names of a kind's objects in the namespace, read from etcd."""
    prefix = f"/registry/{kind}/{NAMESPACE}/"
    return {key.removeprefix(prefix) for key in lab.client().keys(prefix)}


def _create_workload_objects(api: ApiClient, name: str) -> None:
    def create(kind: str, called: str) -> bool:
        api.create(kind, called)
        return True

    for kind, called in (("namespaces", NAMESPACE), ("configmaps", name), ("secrets", name), ("deployments", name)):
        if not _holds_within_timeout(partial(create, kind, called), PROOF_TIMEOUT):
            create(kind, called)  # raises the reason


def _has_pods(lab: HostAccess, deployment: str) -> bool:
    return sum(pod.startswith(f"{deployment}-") for pod in list_objects_in_etcd(lab, "pods")) >= 2


def _holds_within_timeout(condition: Callable[[], bool], timeout: float) -> bool:
    """Whether a condition holds within `timeout` seconds. A failed request counts as not yet."""

    def try_condition() -> bool:
        try:
            return condition()
        except LabError:
            return False

    try:
        wait_until(try_condition, "Kubernetes", timeout, 0.5)
    except LabError:
        return False
    return True
