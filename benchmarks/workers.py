"""The hosts' CPU time for `diagnose` and `recover`: hosts with many containers and snapshots, beside bare hosts.

    python -m benchmarks.workers --scale 1 --scale 10

Scale 1 is 300 containers of pods and 500 snapshots on each host. `--running` of the containers run, and the others are
stopped. Every tenth has "etcd" in its name. One of two disks is lost in each round, and both labs take turns.
The CPU time is that of every process of the hosts while the command runs: sshd, the scripts, dockerd and etcd.
The shims of containers that run throughout use the same time without any command. That is left out, and printed as `idle`.
"""

import argparse
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

from fleetrecover.lab import Lab, rke, system, worker

CONTAINERS, SNAPSHOTS = 300, 500
SNAPSHOT_DIR = "/opt/rke/etcd-snapshots"
COMMANDS = ("diagnose", "recover")


def ask_docker(lab: Lab, host: str, path: str, body: dict[str, Any] | None = None) -> None:
    """Send one request to a host's dockerd. Its CLI would take five times as long."""
    with closing(http.client.HTTPConnection("docker")) as link:
        link.sock = socket.socket(socket.AF_UNIX)
        link.sock.connect(f"/proc/{lab.pid(host)}/root/run/docker.sock")
        link.request("POST", path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
        answer = link.getresponse()
        assert answer.status < 300, answer.read()


def add_containers(lab: Lab, host: str, numbers: range, running: int) -> None:
    """Create containers with a kubelet's names, labels and mounts, and the variables of ten Services."""
    for number in numbers:
        pod = worker.WorkerPod(f"{'web' if number % 10 else 'etcd-backup'}-{number}", str(uuid.uuid4()), "", 1_000_000)
        home = f"/var/lib/kubelet/pods/{pod.uid}"
        annotations = {f"annotation.io.kubernetes.container.note{each}": "x" * 40 for each in range(6)}
        definition = {
            "Image": rke.TOOLS,
            "Entrypoint": ["/bin/sleep", str(pod.seconds)],
            "Labels": {**pod.labels, **annotations},
            "Env": [f"SERVICE_{each // 7}_PORT_{each % 7}=tcp://10.43.0.{each // 7}:80" for each in range(70)],
            "StopSignal": "SIGKILL",
            "HostConfig": {
                "NetworkMode": "host",
                "Binds": [f"{home}/{name}:/{name}" for name in ("token", "config", "log")],
            },
        }
        ask_docker(lab, host, f"/containers/create?name={pod.container}", definition)
        if number < running:
            ask_docker(lab, host, f"/containers/{pod.container}/start")


def add_snapshots(lab: Lab, count: int, state: Path) -> None:
    """Save one snapshot, and copy it under RKE's names, one for each twelve hours."""
    run_tool(lab, state, "snapshot", "save", "first")
    for host in lab.hosts:
        first = host.path(SNAPSHOT_DIR) / "first.zip"
        content = first.read_bytes()
        for number in range(1, count):
            moment = time.time() - number * 12 * 3600
            path = first.with_name(time.strftime("%Y-%m-%dT%H:%M:%SZ_etcd.zip", time.gmtime(moment)))
            path.write_bytes(content)
            os.utime(path, (moment, moment))


def read_cpu_seconds(lab: Lab) -> dict[int, float]:
    """Return the CPU time of each process of the hosts, with that of the children that it has waited for."""
    networks = {system.read_network_namespace(lab.pid(host.name)) for host in lab.hosts}
    seconds = {}
    for pid in system.list_all_pids():
        if system.read_network_namespace(pid) in networks:
            with suppress(OSError):  # it has exited, and its parent has its time
                ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
                seconds[pid] = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return seconds


def run_tool(lab: Lab, state: Path, *words: str, program: str = "", code: int = 0) -> None:
    """Run a command, which must exit with `code`."""
    environment = os.environ | {"FLEETRECOVER_INVENTORY": str(lab.inventory), "FLEETRECOVER_STATE": str(state)}
    argv = [program, *words] if program else [sys.executable, "-m", "fleetrecover", *words]
    done = subprocess.run(argv, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != code:
        raise SystemExit(f"{' '.join(words)}: exit {done.returncode}\n{done.stdout}{done.stderr}")


def measure_round(lab: Lab, snapshots: int, program: str) -> dict[str, float]:
    """Lose a disk of a fresh cluster, and return the CPU seconds per host of each command."""
    lab.reset_etcd()
    with tempfile.TemporaryDirectory() as directory:
        state = Path(directory)
        if snapshots:
            add_snapshots(lab, snapshots, state)
        else:
            for host in lab.hosts:
                lab.shell(host.name, f"docker rm --force {' '.join(pod.container for pod in worker.PODS)}")
        written = lab.client().fill("/bench/", 100)
        for host in lab.hosts:
            lab.shell(host.name, "docker stop -t 0 etcd")
        lab.wipe("etcd2")
        seconds = {}
        for words, code in ((("diagnose",), 11), (("recover", "--yes", lab.name), 0)):
            before = read_cpu_seconds(lab)
            run_tool(lab, state, *words, program=program, code=code)
            after = read_cpu_seconds(lab)
            shims = [pid for pid in before.keys() & after.keys() if system.read_process_name(pid) == "containerd-shim"]
            idle = sum(after[pid] - before[pid] for pid in shims)
            seconds[words[0]] = round((sum(after.values()) - sum(before.values()) - idle) / len(lab.hosts), 2)
            seconds[f"{words[0]} idle"] = round(idle / len(lab.hosts), 2)
    assert lab.client().verify(written, "etcd2").is_intact
    return seconds


def main() -> None:
    """Print every round, and then the ratios of the medians, as lines of JSON."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scale", type=int, action="append", help="repeatable; 1 and 10 if not given")
    parser.add_argument("--running", type=int, default=100, help="containers that run on each host")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--program", default="", help="another fleetrecover to measure")
    given = parser.parse_args()
    with ExitStack() as stack:
        labs = {}
        for name in ("bare", "busy"):
            labs[name] = Lab.up(f"{name}{os.getpid()}", nodes=2, election=2000)
            stack.callback(labs[name].down)
        created = 0
        for scale in sorted(given.scale or [1, 10]):
            numbers, created = range(created, CONTAINERS * scale), CONTAINERS * scale
            with ThreadPoolExecutor() as pool:
                added = [
                    pool.submit(add_containers, labs["busy"], host.name, numbers, given.running)
                    for host in labs["busy"].hosts
                ]
            for each in added:
                each.result()
            rounds: dict[str, list[dict[str, float]]] = {"bare": [], "busy": []}
            for _ in range(given.rounds):
                for name, snapshots in (("bare", 0), ("busy", SNAPSHOTS * scale)):
                    rounds[name].append(measure_round(labs[name], snapshots, given.program))
                    print(json.dumps({"scale": scale, "hosts": name, **rounds[name][-1]}), flush=True)
            ratios = {}
            for command in COMMANDS:
                bare, busy = (statistics.median(each[command] for each in rounds[name]) for name in ("bare", "busy"))
                ratios[command] = round(busy / bare, 2)
            print(json.dumps({"scale": scale, "ratio": ratios}), flush=True)


if __name__ == "__main__":
    main()
