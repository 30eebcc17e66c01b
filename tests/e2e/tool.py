"""The program as its user runs it: a process of its own, on an inventory; and what tests look at behind its back."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from fleetrecover.lab import Lab
from fleetrecover.lab.drill import query_leader
from fleetrecover.lab.layout import DOCKER
from fleetrecover.lab.worker import PODS
from tests import forked
from tests.e2e.proxy import Proxy

__all__ = [
    "Ran",
    "Tool",
    "end_started",
    "original_containers",
    "query_leader",
    "restart_policy",
    "state_of",
    "tree_hash",
]

ROOT = Path(__file__).parents[2]
STARTED: list[subprocess.Popen[str]] = []
"""What a test has started and not waited for."""


def end_started() -> None:
    """End what was left running: it would go on with the hosts of the next test."""
    while STARTED:
        process = STARTED.pop()
        if process.poll() is None:
            process.kill()
            process.communicate()


@dataclass(frozen=True)
class Ran:
    """One run of the program."""

    code: int
    out: str
    err: str

    @property
    def error(self) -> str:
        """The error and its advice, without the progress above them."""
        return self.err.rpartition("fleetrecover: ")[2]

    @property
    def document(self) -> dict[str, Any]:
        """The JSON document on stdout; there must be nothing else."""
        found = json.loads(self.out)
        assert isinstance(found, dict)
        return found


@dataclass(frozen=True)
class Tool:
    """Runs `fleetrecover` on one inventory, with its own place for journals."""

    inventory: Path
    state: Path

    @property
    def environment(self) -> dict[str, str]:
        """What the program sees."""
        return os.environ | {"FLEETRECOVER_INVENTORY": str(self.inventory), "FLEETRECOVER_STATE": str(self.state)}

    def argv(self, *words: str) -> list[str]:
        """The command line."""
        return [sys.executable, "-m", "fleetrecover", *words]

    def run(self, *words: str, timeout: float = 300, cwd: Path = ROOT) -> Ran:
        """Run it to its end. A test that fails shows how each command with another exit code than 0 has ended."""
        ran = Ran(*forked.run(words, self.environment, cwd, timeout))
        if ran.code:
            print(f"{' '.join(words)}: exit code {ran.code}\n{ran.err[-3000:]}\n{ran.out[-3000:]}")
        return ran

    def run_anew(self, *words: str, timeout: float = 300) -> Ran:
        """Run it to its end as a person does: in a process that was just started."""
        process = self.start(*words)
        try:
            out, err = process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            raise
        return Ran(process.returncode, out, err)

    def start(self, *words: str) -> subprocess.Popen[str]:
        """Start it and leave it running; with the test it ends, however that does."""
        process = subprocess.Popen(
            self.argv(*words),
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            stdin=subprocess.DEVNULL,
            cwd=ROOT,
        )
        STARTED.append(process)
        return process

    def recover(self, cluster: str, *more: str, timeout: float = 300) -> Ran:
        """`recover --json`, confirmed; its first run must be good. One that leaves hosts out ends with 10, and names them."""
        ran = self.run("recover", "--json", "--yes", cluster, *more, timeout=timeout)
        assert ran.code in (0, 10), f"exit code {ran.code}\n{ran.err}\n{ran.out}"
        assert (ran.code == 10) is bool(ran.document.get("missing")), f"exit code {ran.code}\n{ran.err}\n{ran.out}"
        return ran


MEMBER_HASH = "cd {0} && find . -type f | LC_ALL=C sort | xargs sha256sum | sha256sum | cut -d' ' -f1"


def inventory(lab: Lab, path: Path, ssh: dict[str, object], proxies: dict[str, Proxy] | None = None) -> Path:
    """The lab's inventory with more in [ssh], and with proxies in front of the hosts' sshd."""
    known = path / "known_hosts"
    known.write_text((lab.directory / "known_hosts").read_text())
    settings = {"user": "root", "key": str(lab.directory / "id_ed25519"), "known_hosts": str(known)} | ssh
    lines = [f'cluster = "{lab.name}"', "[ssh]", *(f"{key} = {json.dumps(value)}" for key, value in settings.items())]
    with known.open("a") as file:
        for host in lab.hosts:
            proxy = (proxies or {}).get(host.name)
            lines += ["[[hosts]]", f'name = "{host.name}"', f'etcd_address = "{host.address}"']
            lines += ['address = "127.0.0.1"', f"port = {proxy.port}"] if proxy else [f'address = "{host.address}"']
            if proxy is not None:
                key = next(line for line in known.read_text().splitlines() if line.startswith(f"{host.address} "))
                file.write(key.replace(host.address, f"[127.0.0.1]:{proxy.port}", 1) + "\n")
                file.flush()
    made = path / "hosts.toml"
    made.write_text("\n".join([*lines, ""]))
    return made


def tree_hash(lab: Lab, host: str, path: str) -> str:
    """One hash over all files of a directory on a host: their names and their content."""
    return lab.shell(host, MEMBER_HASH.format(path)).strip()


RUNS = {
    "docker": "docker ps -a --no-trunc --format '{{.ID}} {{.Names}}' | sort;"
    "for c in $(docker ps -aq); do docker inspect -f '{{.Name}} {{.HostConfig.RestartPolicy.Name}}' $c; done | sort",
    "systemd": "systemctl is-enabled etcd; find /etc/systemd/system /run/systemd/system -type f | sort | xargs sha256sum",
}
"""What tells the containers, their policies and states; or the units."""


def state_of(lab: Lab, host: str) -> str:
    """All that a run could change on a host: containers or units, and files below the data's parent."""
    runtime = next(spec.runtime for spec in lab.state.hosts if spec.name == host)
    runs = RUNS["docker" if runtime in DOCKER else runtime]
    # At each start, a crash-looping etcd creates and removes .touch to test its directory.
    return lab.shell(host, f"{runs}; find /var/lib/etcd* -maxdepth 1 ! -name .touch | sort")


def list_containers(lab: Lab, host: str) -> list[str]:
    """Return the names of all containers on a host, sorted, without the pods that it has as a worker."""
    names = lab.shell(host, "docker ps --all --format '{{.Names}}'").split()
    return sorted(set(names) - {pod.container for pod in PODS})


def restart_policy(lab: Lab, policy: str) -> None:
    """Give every host's etcd container a restart policy; `no` before a power cut keeps etcd down after it."""
    for host in lab.hosts:
        lab.shell(host.name, f"docker update --restart={policy} etcd")


def original_containers(lab: Lab) -> dict[str, dict[str, Any]]:
    """What Rancher's reconcile compares of each host's etcd container, lists as sets."""
    found = {}
    for host in lab.hosts:
        [inspect] = json.loads(lab.shell(host.name, "docker inspect etcd"))
        config, hosting = inspect["Config"], inspect["HostConfig"]
        found[host.name] = {
            "image": config["Image"],
            "entrypoint": config["Entrypoint"],
            "command": frozenset(config["Cmd"]),
            "environment": frozenset(config["Env"]),
            "binds": frozenset(hosting["Binds"]),
            "security": frozenset(hosting["SecurityOpt"] or ()),
            "restart": hosting["RestartPolicy"]["Name"],
            "network": hosting["NetworkMode"],
        }
    return found
