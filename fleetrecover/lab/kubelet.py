"""A mock kubelet for the lab. It only runs static pods, through containerd's `ctr`.

It runs on a lab host as `python3 kubelet.py MANIFESTS`. Like the real kubelet:

- It runs the manifests whose names do not begin with ".", on the host's network, with CRI's labels.
- It restarts exited containers with a growing back-off.
- A pod whose manifest is removed gets SIGTERM and 30 s. One whose manifest changes is recreated.
- Its pods keep running when it is stopped, and it adopts them again. It leaves other pods running, as if the
  apiserver had assigned them to it.
- If ALONE exists when it starts, it acts as if it had never reached the apiserver: it keeps running a pod whose
  manifest is removed, and ignores such pods from before its start (kubernetes#112814).
"""

from __future__ import annotations

import hashlib
import secrets
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

ALONE = Path("/var/lib/kubelet/alone")
GRACE = 30.0
SYNC_INTERVAL = 0.2
BACK_OFF, LONGEST = 0.5, 8.0
"""The first and the longest restart back-off in seconds. The real kubelet has 10 and 300."""
LOGS = Path("/var/log/pods")
STATIC = "lab.static-pod"
"""The label of the containers that this kubelet has started."""


@dataclass
class Pod:
    """A pod as it is to run. `containers`: name → the id of its container, empty before the first start."""

    uid: str
    manifest: dict[str, Any]
    containers: dict[str, str] = field(default_factory=dict)
    wait: float = BACK_OFF
    next_start: float = 0.0

    @property
    def names(self) -> tuple[str, str]:
        """Namespace, and name as the apiserver would have it."""
        meta = self.manifest["metadata"]
        return meta.get("namespace", "default"), f"{meta['name']}-{Path('/etc/hostname').read_text().strip()}"


def run_ctr(*words: str, check: bool = True) -> str:
    done = subprocess.run(["ctr", "--namespace", "k8s.io", *words], capture_output=True, text=True, check=False)
    if check and done.returncode != 0:
        raise RuntimeError(f"ctr {' '.join(words)}: {done.stderr.strip()}")
    return done.stdout


def list_running_containers() -> dict[str, int]:
    """The containers whose process runs: id → process."""
    rows = [line.split() for line in run_ctr("tasks", "ls").splitlines()[1:]]
    return {row[0]: int(row[1]) for row in rows if row[2] == "RUNNING"}


def read_pod_manifests(directory: Path) -> dict[str, dict[str, Any]]:
    """Read the directory's static pods: uid → manifest. The uid is a hash of the file's path and content."""
    found = {}
    for file in sorted(directory.glob("[!.]*")):
        try:
            text = file.read_text()
            manifest = yaml.safe_load(text)
            found[hashlib.md5(f"{file}{text}".encode()).hexdigest()] = manifest | {"metadata": manifest["metadata"]}
        except (OSError, yaml.YAMLError, TypeError, KeyError) as error:
            print(f"{file}: {error!r}", flush=True)
    return found


def start_pod_container(pod: Pod, container: dict[str, Any]) -> str:
    spec, (namespace, name) = pod.manifest["spec"], pod.names
    container_id = secrets.token_hex(32)
    volumes = {volume["name"]: volume.get("hostPath", {}) for volume in spec.get("volumes", ())}
    options = ["--label", f"{STATIC}=true", *(["--net-host"] if spec.get("hostNetwork") else [])]
    for mount in container.get("volumeMounts", ()):
        volume = volumes[mount["name"]]
        if volume.get("type") == "DirectoryOrCreate":
            Path(volume["path"]).mkdir(parents=True, exist_ok=True)
        mode = "ro" if mount.get("readOnly") else "rw"
        options += ["--mount", f"type=bind,src={volume['path']},dst={mount['mountPath']},options=rbind:{mode}"]
    kind = {"container.name": container["name"], "pod.name": name, "pod.namespace": namespace, "pod.uid": pod.uid}
    options += [word for key, value in kind.items() for word in ("--label", f"io.kubernetes.{key}={value}")]
    options += [word for each in container.get("env", ()) for word in ("--env", f"{each['name']}={each['value']}")]
    log = LOGS / f"{namespace}_{name}_{pod.uid}" / container["name"] / "0.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    words = [*container.get("command", ()), *container.get("args", ())]
    run_ctr("run", "--detach", "--log-uri", f"file://{log}", *options, container["image"], container_id, *words)
    return container_id


def stop_and_remove_container(container_id: str) -> None:
    """SIGTERM, and SIGKILL when its grace is over; then it is removed."""
    deadline = time.monotonic() + GRACE
    run_ctr("tasks", "kill", "--signal", "SIGTERM", container_id, check=False)
    while container_id in list_running_containers():
        if time.monotonic() > deadline:
            run_ctr("tasks", "kill", "--signal", "SIGKILL", container_id, check=False)
        time.sleep(0.05)
    delete_exited_container(container_id)


def delete_exited_container(container_id: str) -> None:
    run_ctr("tasks", "delete", container_id, check=False)
    run_ctr("containers", "delete", container_id, check=False)


def find_existing_containers() -> dict[str, dict[str, str]]:
    """Return the existing containers of static pods: uid → name → id."""
    found: dict[str, dict[str, str]] = {}
    for container_id in run_ctr("containers", "ls", "-q", f'labels."{STATIC}"').split():
        labels = yaml.safe_load(run_ctr("containers", "info", container_id))["Labels"]
        found.setdefault(labels["io.kubernetes.pod.uid"], {})[labels["io.kubernetes.container.name"]] = container_id
    return found


class Kubelet:
    """One run of the mock. `reached` says whether it has reached the apiserver since it started."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.reached = not ALONE.exists()
        self.pods: dict[str, Pod] = {}
        self.left = find_existing_containers()
        self.seen: dict[str, int] = {}

    def list_running_cached(self) -> dict[str, int]:
        """Return the running containers. Query containerd only if an expected one is missing or has exited."""
        wanted_ids = {container_id for pod in self.pods.values() for container_id in pod.containers.values()}
        if not wanted_ids <= self.seen.keys() or not all(Path(f"/proc/{pid}").exists() for pid in self.seen.values()):
            self.seen = list_running_containers()
        return self.seen

    def reconcile_pods(self) -> None:
        """Reconcile once: stop the pods that were removed, and start those that are not running."""
        there = read_pod_manifests(self.directory)
        if self.reached:
            for uid in [uid for uid in self.pods if uid not in there]:
                for container_id in self.pods.pop(uid).containers.values():
                    stop_and_remove_container(container_id)
            for uid in [uid for uid in self.left if uid not in there]:
                for container_id in self.left.pop(uid).values():
                    stop_and_remove_container(container_id)
        for uid, manifest in there.items():
            self.pods.setdefault(uid, Pod(uid, manifest, self.left.pop(uid, {})))
        alive = self.list_running_cached()
        for pod in self.pods.values():
            for container in pod.manifest["spec"]["containers"]:
                if pod.containers.get(container["name"]) not in alive:
                    self.start_unless_backing_off(pod, container)

    def start_unless_backing_off(self, pod: Pod, container: dict[str, Any]) -> None:
        """Start a container that is not running, unless it is in back-off."""
        now = time.monotonic()
        if now < pod.next_start:
            return
        old = pod.containers.get(container["name"])
        if old is not None:
            delete_exited_container(old)
        pod.next_start, pod.wait = now + pod.wait, min(pod.wait * 2, LONGEST)
        pod.containers[container["name"]] = start_pod_container(pod, container)


def main() -> None:
    """Reconcile until killed."""
    kubelet = Kubelet(Path(sys.argv[1]))
    while True:
        try:
            kubelet.reconcile_pods()
        except (RuntimeError, OSError, KeyError) as error:
            print(f"{error!r}", flush=True)
        time.sleep(SYNC_INTERVAL)


if __name__ == "__main__":
    main()
