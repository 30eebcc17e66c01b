"""A user of the lab's Kubernetes. There is no provisioner, so spare volumes stand ready for any new claim."""

import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor

from fleetrecover.lab import control_plane, workload
from fleetrecover.lab.api_client import ApiFailed
from fleetrecover.lab.system import wait_until

GROUPS = {
    **dict.fromkeys(("deployments", "statefulsets", "replicasets", "controllerrevisions"), "apis/apps/v1"),
    "daemonsets": "apis/apps/v1",
    **dict.fromkeys(("cronjobs", "jobs"), "apis/batch/v1"),
    "clusterroles": "apis/rbac.authorization.k8s.io/v1",
    "customresourcedefinitions": "apis/apiextensions.k8s.io/v1",
    "widgets": "apis/lab.test/v1",
    "leases": "apis/coordination.k8s.io/v1",
}
DISK = {"accessModes": ["ReadWriteOnce"], "storageClassName": "disk"}
CLAIM = {**DISK, "resources": {"requests": {"storage": "1Gi"}}}
POD = {"containers": [{"name": "main", "image": "never-pulled"}]}
NODE_PORT = {"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80, "nodePort": 30080}]}
KEPT = "secrets configmaps services deployments replicasets statefulsets controllerrevisions persistentvolumeclaims"


def until(holds, what):
    wait_until(holds, what, 240, 0.5)


def pods_of(name, **spec):
    labels = {"app": name}
    return {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": POD}, **spec}


def path(name):
    kind, *namespace, own = name.split("/")
    place = f"/namespaces/{namespace[0]}" if namespace else ""
    return f"/{GROUPS.get(kind, 'api/v1')}{place}/{kind}/{own}".rstrip("/")


class Kube:
    """Objects are named KIND/NS/NAME or KIND/NAME. `programs` is the directory of kubectl and helm."""

    def __init__(self, lab, programs=None):
        self.lab, self.api, self.programs = lab, control_plane.create_api_client(lab.state), programs

    def get(self, name):
        try:
            return self.api.request("GET", path(name))
        except ApiFailed as error:
            assert error.status == 404, error
            return None

    def all(self, kind):
        return {each["metadata"]["name"]: each for each in self.get(f"{kind}/shop/")["items"]}

    def make(self, name, metadata=(), **body):
        collection, own = path(name).rsplit("/", 1)
        return self.api.request("POST", collection, {"metadata": {"name": own, **dict(metadata)}, **body})

    def patch(self, name, **body):
        return self.api.request("PATCH", path(name) + "/status" * ("status" in body), body)

    def define_widgets(self, *served, spec=None):
        """The first version is the one that is stored. `spec` is the schema of that field."""
        served, schema = served or ("v1",), {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        if spec:
            schema["properties"] = {"spec": spec}
        versions = [
            {"name": name, "served": True, "storage": name == served[0], "schema": {"openAPIV3Schema": schema}}
            for name in served
        ]
        names = {"plural": "widgets", "kind": "Widget"}
        self.make(
            "customresourcedefinitions/widgets.lab.test",
            spec={"group": "lab.test", "scope": "Namespaced", "names": names, "versions": versions},
        )
        self.type("kubectl wait --for=condition=Established crd/widgets.lab.test")

    def delete(self, *names, wait=True):
        for name in names:
            self.api.request("DELETE", path(name))
        if wait:
            until(lambda: not any(map(self.get, names)), "the deletion")

    def type(self, command):
        program, *words = shlex.split(command)
        environment = {"KUBECONFIG": str(control_plane.kubeconfig_path(self.lab.state)), "HOME": str(self.programs)}
        done = subprocess.run(
            [self.programs / program, *words], env=environment, text=True, capture_output=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def add_volumes(self, count, policy="Retain"):
        for number in range(count):
            source = {"csi": {"driver": "lab.test", "volumeHandle": str(number)}, "capacity": {"storage": "1Gi"}}
            self.make(
                f"persistentvolumes/disk{number}", spec={**DISK, **source, "persistentVolumeReclaimPolicy": policy}
            )

    def bound(self):
        """The volume of each claim, as the volumes have it."""
        volumes = [each for each in self.get("persistentvolumes/")["items"] if each["status"]["phase"] == "Bound"]
        return {each["spec"]["claimRef"]["name"]: each["metadata"]["name"] for each in volumes}

    def await_claims(self, count):
        def phases():
            return [each["status"]["phase"] for each in self.all("persistentvolumeclaims").values()]

        until(lambda: phases() == ["Bound"] * count, "the claims to be bound")

    def open_shop(self, config_maps):
        """Two StatefulSets, of which one owns its claims. Most claims are younger than all the config maps."""
        self.add_volumes(10)
        workload.deploy_workload(self.lab, "web")
        self.make("services/shop/web", spec=NODE_PORT)
        for name, policy in (("db", "Retain"), ("cache", "Delete")):
            spec = pods_of(name, replicas=1, podManagementPolicy="Parallel")
            spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM}]
            spec["persistentVolumeClaimRetentionPolicy"] = {"whenDeleted": policy}
            self.make(f"statefulsets/shop/{name}", spec=spec)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: self.make(f"configmaps/shop/c{n}", data={"a": "b"}), range(config_maps)))
        for name, replicas in (("db", 3), ("cache", 2)):
            self.api.request("PATCH", path(f"statefulsets/shop/{name}"), {"spec": {"replicas": replicas}})
        self.await_claims(5)

    def state(self):
        """The UID of every object that must come back, and the claims' volumes."""
        uids = {}
        for kind in KEPT.split():
            uids |= {(kind, name): each["metadata"]["uid"] for name, each in self.all(kind).items()}
        return uids, self.bound()

    def await_renewals(self, count):
        """Wait until the leading controller manager has renewed its Lease that often, every two seconds."""
        seen = set()

        def has_renewed():
            if lease := self.get(
                "leases/kube-system/kube-controller-manager"
            ):  # there is none before the first election
                seen.add(lease["spec"]["renewTime"])
            return len(seen) > count

        until(has_renewed, "a leading controller manager")
