"""Hosts, clusters and checks that several tests on the lab share."""

import base64
import json
import os
import shlex
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import Lab, kubespray, rke, systemd
from fleetrecover.model import Command, Result
from fleetrecover.records.results import RecoveryReport
from fleetrecover.remote import open_transport
from fleetrecover.shell.paths import RunPaths
from tests import schemas
from tests.e2e.advice import rke_nodes
from tests.e2e.certificates import NAME, state_of
from tests.e2e.conftest import ELECTION, Fleet
from tests.e2e.tool import ROOT, Tool, query_leader
from tests.fakes.local import Quiet
from tests.runtime import contract


def assert_watchers_list_again(lab: Lab, seen: int) -> None:
    for host in lab.hosts:
        watch = lab.etcdctl(host.name, "watch", "--prefix", "/", f"--rev={seen + 1}")
        assert "watch is canceled by the server" in watch.stderr  # without a bump it would wait in silence


def everything_is_there(lab: Lab, tool: Tool, written: dict[str, str]) -> None:
    for host in lab.hosts:
        assert lab.client().verify(written, host.name).is_intact
    checked = tool.run("verify")
    assert checked.code == 0, checked.out


def as_user(lab: Lab, name: str) -> None:
    """The host's etcd as user 1717, otherwise the same."""
    [inspect] = json.loads(lab.shell(name, "docker inspect etcd"))
    config, hosting = inspect["Config"], inspect["HostConfig"]
    words = ["docker", "run", "-d", "--name=etcd", "--network=host", "--restart=always", "--user=1717:1717"]
    words += [f"--volume={bind}" for bind in hosting["Binds"]] + [f"--env={entry}" for entry in config["Env"]]
    words += [config["Image"], *config["Cmd"]]
    lab.shell(
        name,
        "set -e; docker rm -f etcd >/dev/null; chown -R 1717:1717 /var/lib/etcd/ /etc/kubernetes/ssl\n"
        + shlex.join(words),
    )


def data(own: str) -> str:
    """Where its etcd's data lie on the lab."""
    return f"/var/lib/etcd/{own}/server/db/etcd/member"


def as_installed(fleet: Fleet, nodes: int = 3, etcd: str = "3.5.30") -> tuple[Lab, Tool, dict[str, str]]:
    """Return ready servers that have no etcd programs, as k3s's installer leaves them, and what was written to them."""
    lab, tool = fleet(nodes, etcd, runtime="k3s")
    for host in lab.hosts:
        lab.shell(host.name, "rm /usr/local/bin/etcd*; systemctl start k3s")
    return lab, tool, lab.client().fill("/before/", 300)


def with_binaries(tool: Tool, directory: Path) -> Tool:
    inventory = tool.state.with_name("binaries.toml")
    inventory.write_text(tool.inventory.read_text().replace("[etcd]", f'[etcd]\nbinaries = "{directory}"'))
    return replace(tool, inventory=inventory)


def release(version: str) -> Path:
    return kubespray.fetch_etcd_binaries(version)[0].parent


def fab(tool: Tool, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a Fabric task."""
    argv = [str(Path(sys.executable).parent / "fab"), "--write-pyc", *words]
    return subprocess.run(
        argv, env=tool.environment, capture_output=True, text=True, cwd=ROOT, timeout=300, check=False
    )


FAILLOCK = b"""auth requisite pam_faillock.so preauth deny=3
auth sufficient pam_unix.so nodelay
auth [default=die] pam_faillock.so authfail deny=3
"""
"""A success does not clear the failures, so that they can be counted at the end."""


def document(tool, command, *words, code=0):
    ran = tool.run(command, *words, "--json")
    assert ran.code == code, f"{ran.err}\n{ran.out}"
    schemas.check(command, ran.document)
    return ran.document


def typed(tool, lab, command, code=0):
    """Type a command that was printed."""
    return document(tool, *shlex.split(command)[1:], "--yes", lab.name, code=code)


def init(lab: Lab, home: Path, *words: str, known_hosts: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run it with a home directory whose ~/.ssh/config knows the lab's key and host keys."""
    (home / ".ssh").mkdir(parents=True, exist_ok=True)
    known = known_hosts or lab.directory / "known_hosts"
    (home / ".ssh/config").write_text(
        f"Host *\n  User root\n  IdentityFile {lab.directory}/id_ed25519\n  UserKnownHostsFile {known}\n"
    )
    return subprocess.run(
        [sys.executable, "-m", "fleetrecover", *words],
        env=os.environ
        | {
            "HOME": str(home),
            "FLEETRECOVER_STATE": str(home / "state"),
            "FLEETRECOVER_SSH_CONFIG": str(home / ".ssh/config"),
        },
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


needs_systemd = pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")


def await_wal(lab, data):
    lab.shell(
        "etcd1",
        f"for i in $(seq 300); do [ -f {data}/member/snap/db ] && ls {data}/member/wal/*.wal && exit; sleep 0.2; done",
    )


MANIFESTS = "/etc/kubernetes/manifests"


def use_keys(lab: Lab, *names: str) -> None:
    """Write an encryption configuration with these keys. The first one encrypts."""
    keys = [{"name": name, "secret": base64.b64encode(name.encode().ljust(32)).decode()} for name in names]
    resources = [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": keys}}, {"identity": {}}]}]
    config = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources}
    lab.write("etcd1", "/etc/kubernetes/pki/encryption.yaml", yaml.safe_dump(config).encode(), "600")


def logged_in_as(tool: Tool, tmp_path: Path, *lines: str) -> Tool:
    """The same inventory with other lines for the login."""
    text = tool.inventory.read_text()
    user = next(line for line in text.splitlines() if line.startswith("user"))
    path = tmp_path / f"hosts-{len(lines)}.toml"
    path.write_text(text.replace(user, "\n".join(lines)))
    return replace(tool, inventory=path)


def await_event(tool: Tool, event: str, **fields: str) -> None:
    """Wait until the journal of the only run has such an event."""
    for _ in range(6000):
        for path in tool.state.glob("*/r*.jsonl"):
            for line in path.read_text().split("\n")[:-1]:  # the last one may be half written
                found = json.loads(line)
                if found["event"] == event and fields.items() <= found.items():
                    return
        time.sleep(0.02)
    raise AssertionError(f"there was no {event} {fields}")


def run_etcd(lab: Lab, name: str, *swaps: tuple[str, str]) -> None:
    """Run RKE's etcd container on a host, with words of its command replaced."""
    spec = next(each for each in lab.state.hosts if each.name == name)
    line = shlex.join(rke.build_etcd_run_argv(spec, lab.state.hosts, lab.version, election=ELECTION))
    for old, new in swaps:
        line = line.replace(old, new)
    lab.shell(name, line)


@contextmanager
def changed(lab, change, back):
    lab.shell("etcd1", change)
    try:
        yield
    finally:
        lab.shell("etcd1", back)


def reseeded(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, keep: bool = False) -> RecoveryReport:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "runs"))
    inventory = load_fleet(lab.inventory)
    with closing(open_transport(inventory)) as transport:
        return recover(
            RecoverEnvironment(inventory, transport, Quiet(), lambda *_: None),
            RecoverOptions(method="reseed", keep_revision=keep),
        )  # type: ignore[arg-type]


STOPPED = "until docker update --restart=always etcd; do sleep 0.2; done; docker stop etcd"
"""An engine does not take the policy while the container is ending."""


def written(lab: Lab, count: int = 300) -> dict[str, str]:
    return lab.client().fill("/before/", count)


def assert_whole(
    lab: Lab, tool: Tool, keys: dict[str, str], hosts: tuple[str, ...] = ("etcd1", "etcd2", "etcd3")
) -> None:
    client = lab.client()
    for host in hosts:
        assert client.verify(keys, host).is_intact
        asked = "docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' etcd"
        assert lab.shell(host, asked).strip() == "running always"
    client.put("/after", "repair", hosts[0])
    assert {client.get("/after", host) for host in hosts} == {"repair"}


DATA, BINARIES = "/var/lib/etcd", "/usr/local/bin"
PATHS = RunPaths(f"{DATA}.fleetrecover", contract.RUN)


def node_of(lab: Lab, name: str, rt: Any) -> contract.Node:
    def send(command: Command) -> Result:
        done = lab.exec(name, ["sh", "-s"], command.script.encode())
        return Result(command, done.returncode, done.stdout, done.stderr)

    return contract.Node(rt, send)


MEMBER = "/var/lib/etcd/member"


SNAPSHOTS = "/opt/rke/etcd-snapshots"


def field(number, body):
    size, length = len(body), b""
    while size > 127:
        size, length = size >> 7, length + bytes([size & 127 | 128])
    return bytes([number << 3 | 2]) + length + bytes([size]) + body


def full_state(lab):
    state = state_of(lab)
    names = [*(host.hostname for host in lab.state.hosts), "worker1"]
    nodes = [node | {"hostnameOverride": name} for name, node in zip(names, rke_nodes(lab), strict=True)]
    config = {"nodes": nodes, "systemImages": {"etcd": rke.rke_etcd_image_name(lab.state.etcd)}}
    return json.dumps({name: part | {"rkeConfig": config} for name, part in state.items()}).encode()


def in_the_database(lab):
    value = b"k8s\0" + field(2, field(2, field(1, NAME.encode()) + field(2, full_state(lab))))
    key = f"/registry/configmaps/kube-system/{NAME}".encode()
    body = {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
    lab.client().connect("etcd1").request("POST", "/v3/kv/put", body)
    return {"nightly": snapshot_of(lab)}


def snapshot_of(lab):
    lab.shell("etcd1", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/saved")
    return lab.host("etcd1").path("/var/lib/etcd/saved").read_bytes()


def manifests(lab: Lab) -> dict[str, str]:
    """All that lies in each kubelet's directory, byte for byte."""
    shown = "cd /etc/kubernetes/manifests && for f in $(ls -A); do echo \"$f $(stat -c '%a %Y' $f)\"; cat $f; done"
    return {host.name: lab.shell(host.name, shown) for host in lab.hosts}


def until(true: object, seconds: float = 60) -> None:
    """Wait until it is so."""
    assert callable(true)
    end = time.monotonic() + seconds
    while not true():
        assert time.monotonic() < end, "it did not come about"
        time.sleep(0.02)


STARTS = """\
[Unit]
Description=etcd
StartLimitIntervalSec=0

[Service]
ExecStart=@DOCKER@ start -a etcd
ExecStop=@DOCKER@ stop etcd
Restart=always
RestartSec=2s

[Install]
WantedBy=lab.target
"""


@contextmanager
def broken(lab, host, name, *, fails):
    """The host has no such program, or one that prints nothing and exits with 1."""
    root = Path(f"/proc/{lab.pid(host)}/root")
    if (root / "usr/bin").stat().st_dev == Path("/usr/bin").stat().st_dev:
        pytest.skip("the lab's hosts share this machine's /usr")
    places = [root / each / name for each in ("usr/bin", "usr/sbin", "usr/local/bin", "usr/local/sbin")]
    places = [each for each in places if os.path.lexists(each)]
    for each in places:
        each.rename(f"{each}.away")
        if fails:
            each.write_text("#!/bin/sh\nexit 1\n")
            each.chmod(0o755)
    try:
        yield
    finally:
        for each in places:
            Path(f"{each}.away").rename(each)


def lead(lab: Lab, name: str) -> None:
    """Make that host's member the leader."""
    leader = query_leader(lab)
    if leader != name:
        [status] = json.loads(lab.etcdctl(name, "endpoint", "status", "-w", "json").stdout)
        moved = lab.etcdctl(leader, "move-leader", f"{status['Status']['header']['member_id']:x}")
        assert moved.returncode == 0, moved.stderr
