"""Build the cluster and the workstation of one row, and break the cluster."""

import json
import os
import secrets
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from fleetrecover.etcd.symptoms import WINDOW
from fleetrecover.lab import Lab, rke
from fleetrecover.lab.pods import upgrade_to_containerd_2
from fleetrecover.lab.worker import make_worker
from tests.combinations import rows
from tests.combinations.rows import Row
from tests.e2e.advice import ACCOUNT, PASSWORD, add_account
from tests.e2e.bystander import Bystander
from tests.e2e.conditions import give_lead
from tests.e2e.conftest import ELECTION, OWNER, process
from tests.e2e.tool import Tool
from tests.e2e.witness import Witness
from tests.remote.sshd import Sshd

ETCD_PASSWORD = f"etcd-{secrets.token_hex(8)}"
SECRET_VALUE = f"value-{secrets.token_hex(8)}"

_ONLY_PASSWORD = f"""set -e
rm ~{ACCOUNT}/.ssh/authorized_keys
sed -i 's/^PasswordAuthentication.*/PasswordAuthentication yes/; s/^PermitRootLogin.*/PermitRootLogin no/' /etc/ssh/sshd_config
kill -HUP $(cat /run/sshd.pid)
"""


@dataclass(frozen=True)
class _Workstation(Tool):
    variables: dict[str, str] = field(default_factory=dict)

    @property
    def environment(self) -> dict[str, str]:
        return super().environment | self.variables


@dataclass(frozen=True)
class Site:
    row: Row
    lab: Lab
    tool: Tool
    witness: Witness

    @property
    def hosts(self) -> list[str]:
        return self.witness.hosts

    @property
    def lost(self) -> list[str]:
        """The fewest hosts whose loss takes the quorum."""
        return self.hosts[self.row.members // 2 :]

    @property
    def kept(self) -> list[str]:
        return self.hosts[: self.row.members // 2]


@contextmanager
def built(row: Row, directory: Path) -> Iterator[Site]:
    """Yield a cluster with its data, and its clients at work."""
    with ExitStack() as stack:
        lab = Lab.up(f"life-{os.getpid()}", row.members, row.etcd, election=ELECTION, runtime=row.runtime)
        stack.callback(lab.down)
        (lab.directory / OWNER).write_text(process(os.getpid()))
        for spec in lab.state.hosts:
            if rows.CONTAINERD_2 in row.twists:
                upgrade_to_containerd_2(lab, spec.name)
            make_worker(lab, spec)
        _share_processor(lab)
        bystander = stack.enter_context(Bystander(lab, directory)) if rows.BYSTANDER in row.twists else None
        desk = directory / "desk"
        desk.mkdir()
        inventory, variables = lab.inventory.read_text(), {}
        if row.login == rows.PASSWORD:
            add_account(lab)
            for host in lab.hosts:
                lab.shell(host.name, _ONLY_PASSWORD)
            inventory = inventory.replace('user = "root"', f'user = "{ACCOUNT}"\nsudo = true')
            variables |= {"FLEETRECOVER_SSH_PASSWORD": PASSWORD, "FLEETRECOVER_SUDO_PASSWORD": PASSWORD}
        if row.route == rows.JUMP:
            jump = Sshd(directory / "jump").start()
            stack.callback(jump.stop)
            with (lab.directory / "known_hosts").open("a") as known:
                known.write(jump.known_line())
            gateway = f'gateway = "root@127.0.0.1:{jump.port}"\ngateway_key = "{jump.login_key}"'
            inventory = inventory.replace("[ssh]", f"[ssh]\n{gateway}")
        if rows.FROM in row.twists:
            variables["FLEETRECOVER_SSH_CONFIG"] = str(_ssh_config(lab, directory))
        else:
            (desk / "hosts.toml").write_text(inventory)
        _add_data(lab, row)
        names = [host.name for host in lab.hosts]
        leaders = names[: row.members // 2] if rows.LED in row.twists else names[row.members // 2 :]
        has_forced_elections = give_lead(lab, leaders)
        if has_forced_elections and row.outage == rows.CONTAINERS_REMOVED:
            time.sleep(WINDOW)  # the members that keep running through the recovery would report these as frequent
        password = ""
        if row.authentication == rows.AUTH:
            password = _enable_authentication(lab)
            variables["ETCDCTL_USER"] = f"root:{password}"
        planted = (PASSWORD, SECRET_VALUE, *_private_keys(lab))
        witness = stack.enter_context(Witness(lab, password=password, secrets=planted, desk=desk, bystander=bystander))
        yield Site(row, lab, _Workstation(desk / "hosts.toml", desk / "state", variables), witness)


def _ssh_config(lab: Lab, directory: Path) -> Path:
    """Write what an operator who has logged in to the hosts before has on the workstation."""
    path = directory / "ssh_config"
    path.write_text(f"IdentityFile {lab.directory}/id_ed25519\nUserKnownHostsFile {lab.directory}/known_hosts\n")
    return path


def _share_processor(lab: Lab) -> None:
    """The containers of all labs are in one cgroup, which by default gets as much processor time as a single process."""
    group = lab.state.cgroup.strip("/").partition("/")[0]
    for setting, value in ((f"cpu/{group}/cpu.shares", 8192), (f"{group}/cpu.weight", 800)):  # cgroup v1 and v2
        if (path := Path("/sys/fs/cgroup", setting)).exists():
            path.write_text(str(value))


def objects(namespace: str) -> dict[str, str]:
    """Return the keys and values of a namespace with a Secret."""
    metadata = {"name": "login", "namespace": namespace, "uid": f"{namespace}-2"}
    found = {
        f"/registry/namespaces/{namespace}": {
            "kind": "Namespace",
            "metadata": {"name": namespace, "uid": f"{namespace}-1"},
        },
        f"/registry/secrets/{namespace}/login": {"kind": "Secret", "metadata": metadata, "data": {"a": SECRET_VALUE}},
    }
    return {key: json.dumps({"apiVersion": "v1", **value}) for key, value in found.items()}


def _add_data(lab: Lab, row: Row) -> None:
    client = lab.client(timeout=120)
    for key, value in objects("shop").items():
        client.put(key, value)
    for number in range(_megabytes(row) * 2):
        client.put(f"/ballast/{number}", "." * 500_000)
    client.compact()


def _megabytes(row: Row) -> int:
    """A reset wins where the copies of a reseed take two seconds more, or where a lone survivor has over 32 MiB."""
    if row.data == rows.SMALL:
        return 1
    copies = (row.members // 2 if row.outage == rows.MACHINES_OFF else row.members) - 1
    return 120 // copies if copies else 36


def _enable_authentication(lab: Lab) -> str:
    lines = [f"user add root:{ETCD_PASSWORD}", "role add root", "user grant-role root root"]
    if lab.version.startswith(
        "3.2"
    ):  # it takes a certificate's name for the user, even from a client that has logged in
        for name in (rke.ETCD_COMMON_NAME, *(spec.certificate for spec in lab.state.hosts)):
            lines += [f"user add {name}:unused", f"user grant-role {name} root"]
    for line in (*lines, "auth enable"):
        done = lab.etcdctl("etcd1", *line.split())
        assert done.returncode == 0, done.stderr
    return ETCD_PASSWORD


def _private_keys(lab: Lab) -> list[str]:
    """Return a line from the middle of each of the hosts' keys."""
    return [path.read_text().splitlines()[1] for path in (lab.directory / "pki").glob("kube-etcd-*-key.pem")]


def break_cluster(site: Site) -> None:
    """Let the hosts that will be lost commit writes that the others never get, and then lose them.

    The other members keep running, and the witness's clients keep sending them requests.
    """
    lab, witness = site.lab, site.witness
    witness.wait_for_members(*site.hosts)
    if len(site.lost) > len(site.kept):  # one of two members commits nothing alone
        for host in site.kept:
            lab.cut(host)
        witness.wait_for_writes(10)
        witness.wait_for_members(*site.lost)
    if site.row.outage == rows.CONTAINERS_REMOVED:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lab.remove_etcd, site.lost))
    else:
        # A kubelet would start the last member on its empty disk, and the leader would refill it.
        waits = site.lost if (site.row.runtime, site.row.outage) == (rows.POD, rows.DISKS_LOST) else []
        for host in waits:
            lab.shell(host, "systemctl disable kubelet")
        lab.power_off(*site.lost)
    for host in site.kept:
        lab.reconnect(host)
    if site.row.outage == rows.DISKS_LOST:
        witness.loses_disks(*site.lost)
        for host in site.lost:
            lab.wipe(host)
        lab.power_on(*site.lost)
        for host in waits:
            lab.shell(host, "systemctl enable kubelet")
