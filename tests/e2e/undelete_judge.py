"""The API server judges every `undelete`: each kind can be listed, and no live object is gone unless the plan said so."""

import secrets
from dataclasses import dataclass, field

from fleetrecover.lab import Lab, control_plane
from fleetrecover.lab.api_client import ApiFailed
from tests.e2e.kube import until
from tests.e2e.tool import Tool

PASSING = ("events", "leases", "endpointslices", "componentstatuses")
"""Kinds whose objects Kubernetes replaces in its normal work, or does not store."""
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"


def collections(api):
    """Yield the path of each kind that the API server offers, in every version."""
    versions = [each["groupVersion"] for group in api.request("GET", "/apis")["groups"] for each in group["versions"]]
    for root in ("/api/v1", *(f"/apis/{each}" for each in versions)):
        for kind in api.request("GET", root)["resources"]:
            if "list" in kind["verbs"] and kind["name"] not in PASSING:
                yield f"{root}/{kind['name']}"


def is_leaving(item):
    status = item.get("status") or {}
    return "deletionTimestamp" in item["metadata"] or status.get("phase") == "Succeeded" or "completionTime" in status


def live_objects(api):
    """List every kind, which raises ApiFailed if one is broken. A pod that was replaced can have its old name."""
    found = {}
    for path in collections(api):
        kind = path.rpartition("/")[2]
        for item in api.request("GET", path)["items"]:
            meta = item["metadata"]
            found[kind, meta.get("namespace", ""), meta["name"], meta["uid"] if kind == "pods" else ""] = item
    return found


def await_garbage_collector(api):
    """The probe is a Lease, because `history` lists none."""
    name, owner = f"probe-{secrets.token_hex(4)}", {"apiVersion": "v1", "kind": "Pod", "name": "none", "uid": "0"}
    api.request("POST", LEASES, {"metadata": {"name": name, "ownerReferences": [owner]}})
    until(lambda: not api.request("GET", f"{LEASES}?fieldSelector=metadata.name={name}")["items"], "the collector")


def unannounced(before, after, plan):
    """Return the objects that have gone, apart from the pods of a workload whose rollout the plan names."""
    downtime = " ".join(plan.partition("Downtime:")[2].partition("Rollback:")[0].split())
    rolling = [tuple(word.rstrip(",").split("/")[1:]) for word in downtime.split() if word.count("/") == 2]
    gone = []
    for key, item in before.items():
        kind, namespace, name, __ = key
        if is_leaving(item) or (key in after and "deletionTimestamp" not in after[key]["metadata"]):
            continue
        if kind != "pods" or not any(place == namespace and name.startswith(f"{owner}-") for place, owner in rolling):
            gone.append(f"{kind}/{namespace}/{name}")
    return gone


@dataclass(frozen=True)
class JudgedTool(Tool):
    """The program on a lab with Kubernetes. `undeletes` has the commands that may have written."""

    lab: Lab | None = None
    undeletes: list = field(default_factory=list)

    @property
    def api(self):
        return control_plane.create_api_client(self.lab.state)

    def run(self, *words, timeout=300):
        if words[:1] != ("undelete",) or "--dry-run" in words:
            return super().run(*words, timeout=timeout)
        self.undeletes.append(words)
        before = self.settled_objects()
        ran = super().run(*words, timeout=timeout)
        if "Rollback:" in ran.err:  # it printed a plan, so it may have written
            await_garbage_collector(self.api)
            gone = unannounced(before, live_objects(self.api), ran.err)
            assert not gone, f"{gone} went during {words}\n{ran.err}\n{ran.out}"
        return ran

    def start(self, *words):
        if words[:1] == ("undelete",):
            self.undeletes.append(words)
        return super().start(*words)

    def settled_objects(self):
        """For a moment after a definition's deletion, the API server still offers its kind."""
        found = []

        def is_listed():
            try:
                found.append(live_objects(self.api))
            except ApiFailed as error:
                print(error)
            return bool(found)

        until(is_listed, "every kind to be listed")
        return found[0]

    def judge_at_end(self):
        """Runs that were interrupted are judged only here."""
        if self.undeletes:
            self.settled_objects()
