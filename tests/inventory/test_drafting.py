"""`init`: an inventory from one node, from RKE's cluster.yml, from an Ansible inventory."""

import tomllib
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cli import discovery, root
from fleetrecover.cli.context import settings
from fleetrecover.errors import InputError
from fleetrecover.facts import LiveMember, NodeFacts
from fleetrecover.inventory.ansible import program
from fleetrecover.inventory.detect import draft_from_path as from_file
from fleetrecover.inventory.draft import Draft, HostRow, hoist_shared_settings, render_inventory_toml
from fleetrecover.inventory.from_node import draft_from_node
from fleetrecover.model import Fleet, Host
from tests.fakes.nodes import FakeFleet


@pytest.fixture(autouse=True)
def without_ansible(monkeypatch: pytest.MonkeyPatch) -> None:
    """Our own reading is what is tested here, also where Ansible is installed."""
    monkeypatch.setattr(program, "find_ansible_inventory", lambda: None)


RKE = """
cluster_name: prod
ssh_key_path: ~/.ssh/rke
bastion_host: {address: jump.example, user: ops, port: 2222}
nodes:
  - {address: 203.0.113.1, internal_address: 10.0.0.1, user: ubuntu, role: [controlplane, etcd]}
  - {address: 203.0.113.2, port: "2200", hostname_override: db two, user: ubuntu, role: [etcd]}
  - {address: 203.0.113.9, user: ubuntu, role: [worker]}
"""

INI = """
# kubespray
[all]
node1 ansible_host=192.0.2.1 ip=10.0.0.1 ansible_user=core
node2 ansible_host=192.0.2.2 ansible_port=2222 ansible_ssh_private_key_file='~/.ssh/my key'
node3 ansible_host=192.0.2.3
[all:vars]
ansible_become=true
cluster_name = prod
[kube_control_plane]
node1
[etcd:children]
dbs
[dbs]
node1
node2
"""

YAML = """
all:
  vars: {ansible_user: core}
  hosts:
    node1: {ansible_host: 192.0.2.1, ip: 10.0.0.1}
    node2: {ansible_host: 192.0.2.2}
  children:
    etcd: {hosts: {node1: null, node2: null}}
    kube_node: {hosts: {node2: {}}}
"""


def made(tmp_path: Path, name: str, text: str, cluster: str | None = None) -> dict[str, Any]:
    """The inventory made from such a file, read back."""
    path = tmp_path / name
    path.write_text(text)
    return tomllib.loads(render_inventory_toml(from_file(path, cluster), tmp_path / "hosts.toml"))


class TestFiles:
    def test_an_inventory_is_drafted_from_an_rke_cluster_yml(self, tmp_path: Path) -> None:
        assert made(tmp_path, "cluster.yml", RKE) == {
            "cluster": "prod",
            "ssh": {"key": "~/.ssh/rke", "gateway": "ops@jump.example:2222"},
            "hosts": [
                {"name": "203.0.113.1", "address": "203.0.113.1", "etcd_address": "10.0.0.1", "user": "ubuntu"},
                {"name": "db-two", "address": "203.0.113.2", "user": "ubuntu", "port": 2200},
            ],
        }

    def test_an_inventory_is_drafted_from_ansible_ini(self, tmp_path: Path) -> None:
        assert made(tmp_path, "inventory.ini", INI, "other") == {
            "cluster": "other",
            "ssh": {"sudo": True},
            "hosts": [
                {"name": "node1", "address": "192.0.2.1", "etcd_address": "10.0.0.1", "user": "core"},
                {"name": "node2", "address": "192.0.2.2", "port": 2222, "key": "~/.ssh/my key"},
            ],
        }

    def test_an_inventory_is_drafted_from_ansible_yaml(self, tmp_path: Path) -> None:
        assert made(tmp_path, "hosts.yaml", YAML)["hosts"] == [
            {"name": "node1", "address": "192.0.2.1", "etcd_address": "10.0.0.1", "user": "core"},
            {"name": "node2", "address": "192.0.2.2", "user": "core"},
        ]

    @pytest.mark.parametrize(
        ("name", "text", "said"),
        [
            ("a.yml", "nodes: [{role: [worker], address: a}]", "no node has the role etcd"),
            ("b.yml", "nodes: [{role: [etcd]}]", "node number 1 has no address"),
            ("c.yml", "nodes: [", "not YAML"),
            ("d.yml", "- 1", "neither an RKE"),
            ("e.yml", "all: {hosts: {a: {}}}", "no group etcd"),
            ("f.ini", "[etcd]\nnode[3]:\n", "line 2: "),
            ("g.ini", "[etcd]\nnode1 ansible_host='x\n", "line 2: No closing"),
            ("h.ini", "[etcd]\n", "has no hosts"),
            ("i.ini", "[etcd]\na ansible_host={{x}}\n", "template"),
            ("j.ini", "[etcd]\na ansible_port=ssh\n", "is not a number"),
            ("k.yml", "nodes: [{role: [etcd], address: '-oProxyCommand=x'}]", "neither a host name nor an IP"),
        ],
    )
    def test_an_invalid_source_is_refused_with_the_cause(self, tmp_path: Path, name: str, text: str, said: str) -> None:
        with pytest.raises(InputError, match=said):
            made(tmp_path, name, text)

    def test_a_missing_source_file_is_an_input_error(self, tmp_path: Path) -> None:
        with pytest.raises(InputError, match="no such file"):
            from_file(tmp_path / "none.yml", None)


class TestNodes:
    def test_an_inventory_is_drafted_from_a_nodes_member_list(self) -> None:
        members = tuple(
            LiveMember(n, f"etcd-node{n}" if n < 3 else "", (f"https://10.0.0.{n}:2380",), (), False) for n in (2, 1, 3)
        )
        node = NodeFacts(Host("node", "10.0.0.1", user="core"), True, members=members)
        draft = draft_from_node(node, "etcd")
        assert [(row.name, row.address) for row in draft.rows] == [
            ("10.0.0.3", "10.0.0.3"),
            ("node1", "10.0.0.1"),
            ("node2", "10.0.0.2"),
        ]
        assert draft.ssh == {"user": "core"}

    @pytest.mark.parametrize("shorter", ["configuration", "configuration_at_end"])
    def test_a_member_whose_addition_or_removal_is_not_known_to_be_committed_is_a_host(self, shorter) -> None:
        node = FakeFleet.broken(3, wiped=2).survey().node("n1")
        two = replace(node.log.configuration, members=node.log.configuration.members[:2])
        draft = draft_from_node(replace(node, log=replace(node.log, **{shorter: two})), "etcd")
        assert len(draft.rows) == 3
        assert draft.notes[0].endswith("from the WAL")

    def test_the_given_host_is_taken_although_it_is_no_member(self) -> None:
        members = tuple(LiveMember(n, f"node{n}", (f"https://10.0.0.{n}:2380",), (), False) for n in (1, 2))
        draft = draft_from_node(NodeFacts(Host("node", "10.0.0.3"), True, hostname="node3", members=members), "etcd")
        assert [row.address for row in draft.rows] == ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
        assert draft.notes[0] == "node1 (10.0.0.1), node2 (10.0.0.2): read on 10.0.0.3 from etcd's member list"
        assert draft.notes[-1].startswith("node3 (10.0.0.3): given with --from")

    def test_a_node_without_etcd_members_is_an_input_error(self) -> None:
        with pytest.raises(InputError, match="found no etcd members"):
            draft_from_node(NodeFacts(Host("node", "10.0.0.1"), True), "etcd")

    def test_host_names_are_sanitised_and_stay_unique(self) -> None:
        node = NodeFacts(
            Host("node", "10.0.0.1"),
            True,
            members=tuple(LiveMember(n, "a b", (f"https://10.0.0.{n}:2380",), (), False) for n in (1, 2)),
        )
        assert [row.name for row in draft_from_node(node, "etcd").rows] == ["a-b", "a-b-2"]


def test_strings_cannot_break_out_of_the_file(tmp_path: Path) -> None:
    draft = Draft("prod", (HostRow("a", "10.0.0.1", key='x"\nport = 1 #\x7f'),))
    with pytest.raises(InputError, match="control character"):
        render_inventory_toml(draft, tmp_path / "hosts.toml")


def test_init_writes_a_private_inventory_file(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    source, target = tmp_path / "cluster.yml", tmp_path / "hosts.toml"
    source.write_text(RKE)
    assert root.run_command_line(["init", "--from", str(source), "-o", str(target)]) == 0
    assert target.stat().st_mode & 0o777 == 0o600
    before = target.read_text()
    assert "db-two (203.0.113.2), and wrote" in capsys.readouterr().err
    assert root.run_command_line(["init", "--from", str(source), "-o", str(target)]) == 3
    assert target.read_text() == before
    assert root.run_command_line(["init", "--from", str(source), "-o", "-"]) == 0
    assert capsys.readouterr().out == before
    assert root.run_command_line(["init", "--from", "a b"]) == 3
    assert "not a host" in capsys.readouterr().err


@pytest.mark.sampled(first=9)
@pytest.mark.parametrize(
    ("word", "said"),
    [
        ("10.0.0.1:99999", "99999 is not a port"),
        ("[::1]:0", "0 is not a port"),
        ("h:22:22", "not a host"),
        ("root@", "not a host"),
        ("user@h@x", "not a host"),
        ("root@[2001:db8::1", "not a host"),
        ("", "not a host"),
        ("-oProxyCommand=x", "not a host"),
        ("ssh://root@h:x/", "not a host"),
        ("ssh://root@h/path", "not a host"),
        ("2001:db8::1", "--from '[2001:db8::1]'"),
        ("root@fe80::1%eth0", "--from 'root@[fe80::1%eth0]'"),
        ("clusters/prod.yml", "there is no such file"),
    ],
)
def test_init_rejects_a_source_that_is_no_valid_host(word: str, said: str, capsys: pytest.CaptureFixture[str]) -> None:
    settings._consoles.clear()
    assert root.run_command_line(["init", f"--from={word}", "-o", "-"]) == 3
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    ("word", "host"),
    [
        ("ssh://ops@[2001:db8::1]:2222/", Host("node", "2001:db8::1", user="ops", port=2222)),
        ("ssh://etcd1.example", Host("node", "etcd1.example")),
        ("etcd1.example:22", Host("node", "etcd1.example", port=22)),
        ("root@n-1", Host("node", "n-1", user="root")),
    ],
)
def test_init_connects_to_a_source_that_is_a_host(word: str, host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[Host] = []

    def connected(fleet: Fleet, _: object) -> None:
        asked.extend(fleet.hosts)
        raise InputError("asked")

    monkeypatch.setattr(discovery, "connect_to_hosts", connected)
    assert root.run_command_line(["init", "--from", word, "-o", "-"]) == 3
    assert asked == [host]


@pytest.mark.parametrize(
    ("variables", "etcd"),
    [
        ("etcd_deployment_type=kubeadm", {"runtime": "static-pod", "snapshots": "/var/backups/etcd"}),
        ("etcd_kubeadm_enabled=true", {"runtime": "static-pod", "snapshots": "/var/backups/etcd"}),
        ("etcd_deployment_type=host", {"runtime": "systemd"}),
        ("[kube_control_plane]", None),
        ("etcd_deployment_type=docker\n[kube_control_plane]", None),
        ("", None),
    ],
)
def test_the_runtime_comes_from_kubespray(tmp_path: Path, variables: str, etcd: dict[str, str] | None) -> None:
    path = tmp_path / "inventory.ini"
    path.write_text(f"[etcd]\nn1\nn2\n[all:vars]\n{variables}\n")
    written = tomllib.loads(render_inventory_toml(hoist_shared_settings(from_file(path, None)), path))
    assert written.get("etcd") == etcd
    assert not any("runtime" in host for host in written["hosts"])
