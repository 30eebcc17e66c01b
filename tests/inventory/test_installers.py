"""`init --from` with the files of KubeKey, sealos and kubeasz, and with files that are no inventory."""

import tomllib

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.inventory.ansible import program

SECRET = "Zq7secret"
KUBEKEY = f"""apiVersion: kubekey.kubesphere.io/v1alpha2
kind: Cluster
metadata:
  name: shop
spec:
  hosts:
  - {{name: cp1, address: 10.0.0.1, internalAddress: "192.168.0.1,fd00::1", port: 8022, user: ops, password: {SECRET}}}
  - {{name: cp2, internalAddress: 192.168.0.2, privateKeyPath: "~/.ssh/kk"}}
  - {{name: cp3, address: 10.0.0.3, privateKey: {SECRET}}}
  - {{name: worker, address: 10.0.0.9, password: {SECRET}}}
  roleGroups:
    etcd:
    - cp[1:3]
    control-plane:
    - cp2
    worker:
    - worker
  etcd:
    type: kubekey
---
apiVersion: installer.kubesphere.io/v1alpha1
kind: ClusterConfiguration
"""
KUBEKEY_4 = f"""apiVersion: kubekey.kubesphere.io/v1
kind: Inventory
metadata:
  name: shop
spec:
  vars:
    connector: {{user: ops, port: 2222, password: {SECRET}}}
  hosts:
    localhost:
      internal_ipv4: 10.0.0.1
    cp2:
      connector: {{host: 10.0.0.2, port: 22}}
      internal_ipv4: 192.168.0.2
  groups:
    kube_control_plane:
      hosts: [localhost, cp2]
      vars:
        connector: {{private_key: /keys/kk}}
    etcd:
      groups: [kube_control_plane, etcd]
"""
SEALOS = f"""apiVersion: kubeadm.k8s.io/v1beta3
kind: ClusterConfiguration
etcd:
  local:
    dataDir: /var/lib/etcd
---
apiVersion: apps.sealos.io/v1beta1
kind: Cluster
metadata:
  name: shop
spec:
  hosts:
  - ips: [10.0.0.1:22, 10.0.0.2]
    roles: [master, amd64]
  - ips: ["[fd00::3]:2200"]
    roles: [master, arm64]
    ssh: {{user: ops}}
  - ips: [10.0.0.9:22]
    roles: [node, amd64]
  image:
  - labring/kubernetes:v1.27.7
  ssh:
    passwd: {SECRET}
    pk: /nonexistent/.ssh/id_rsa
    port: 2222
"""
SEALOS_3 = f"""masters:
- 10.0.0.1:2222
nodes:
- 10.0.0.9:22
user: root
passwd: ""
privatekey: /root/.ssh/id_rsa
pkpassword: {SECRET}
pkgurl: /root/kube1.19.16.tar.gz
"""
KUBEASZ = f"""# an odd number of members
[etcd]
10.0.0.1
10.0.0.2 ansible_ssh_port=2222 ansible_ssh_pass={SECRET}

[kube_master]
10.0.0.1 k8s_nodename='master-01'

[all:vars]
CONTAINER_RUNTIME="containerd"
bin_dir="/opt/kube/bin"
cluster_dir="{{{{ base_dir }}}}/clusters/shop"
ca_dir="/etc/kubernetes/ssl"
"""


@pytest.fixture
def init(tmp_path, capsys, monkeypatch):
    """Run `init` on a file with this text. Return the inventory, or None if it is refused, and the other output."""
    monkeypatch.setattr(program, "find_ansible_inventory", lambda: None)

    def run(name, text, *options):
        settings._consoles.clear()
        (tmp_path / name).write_text(text)
        code = root.run_command_line(["init", "--from", str(tmp_path / name), "-o", "-", *options])
        out, err = capsys.readouterr()
        assert SECRET not in out + err
        assert code == (0 if out else 3), err
        return tomllib.loads(out) if out else None, err

    return run


def test_kubekeys_etcd_group_becomes_systemd_hosts_with_their_logins(init):
    made, said = init("config-sample.yaml", KUBEKEY)
    assert made == {
        "cluster": "shop",
        "ssh": {"sudo": True},
        "etcd": {"runtime": "systemd"},
        "hosts": [
            {"name": "cp1", "address": "10.0.0.1", "etcd_address": "192.168.0.1", "user": "ops", "port": 8022},
            {"name": "cp2", "address": "192.168.0.2", "user": "root", "key": "~/.ssh/kk"},
            {"name": "cp3", "address": "10.0.0.3", "user": "root"},
        ],
    }
    assert "password was not copied" in said and "privateKey was not copied" in said


def test_kubekey_with_kubeadms_etcd_takes_the_control_plane(init):
    made, _ = init("config.yaml", KUBEKEY.replace("type: kubekey", "type: kubeadm"))
    assert ([host["name"] for host in made["hosts"]], made["etcd"]["runtime"]) == (["cp2"], "static-pod")


def test_kubekey_1_does_not_tell_the_runtime(init):
    made, said = init("config.yaml", KUBEKEY.replace("v1alpha2", "v1alpha1"))
    assert "etcd" not in made and 'runtime = "systemd"' in said


def test_kubekey_4_merges_the_connector_of_inventory_group_and_host(init):
    made, _ = init("inventory.yaml", KUBEKEY_4, "--cluster", "prod")
    assert (made["cluster"], made["etcd"]) == ("prod", {"runtime": "systemd"})
    assert made["hosts"] == [
        {"name": "localhost", "address": "10.0.0.1", "user": "ops", "port": 2222, "key": "/keys/kk"},
        {"name": "cp2", "address": "10.0.0.2", "etcd_address": "192.168.0.2", "user": "ops", "key": "/keys/kk"},
    ]


@pytest.mark.parametrize("text", [SEALOS, "\ufeff" + SEALOS.replace("\n", "\r\n")])
def test_sealos_masters_become_static_pods_without_the_unused_default_key(init, text):
    made, said = init("Clusterfile", text)
    assert (made["cluster"], made["ssh"], made["etcd"]["runtime"]) == ("shop", {"sudo": True}, "static-pod")
    assert made["hosts"] == [
        {"name": "10.0.0.1", "address": "10.0.0.1", "user": "root"},
        {"name": "10.0.0.2", "address": "10.0.0.2", "user": "root", "port": 2222},
        {"name": "fd00-3", "address": "fd00::3", "user": "ops", "port": 2200},
    ]
    assert "passwd was not copied" in said


def test_sealos_3_is_read_from_its_flat_file(init):
    made, _ = init("config.yaml", SEALOS_3)
    assert made["hosts"] == [
        {"name": "10.0.0.1", "address": "10.0.0.1", "user": "root", "port": 2222, "key": "/root/.ssh/id_rsa"}
    ]


def test_kubeasz_hosts_get_the_systemd_runtime(init):
    made, _ = init("hosts", KUBEASZ)
    assert made["etcd"] == {"runtime": "systemd"}
    assert [(host["address"], host.get("port")) for host in made["hosts"]] == [("10.0.0.1", None), ("10.0.0.2", 2222)]


@pytest.mark.parametrize(
    ("text", "old", "new", "cause"),
    [
        (KUBEKEY, "type: kubekey", "type: external", "external etcd"),
        (KUBEKEY, "cp[1:3]", "cp[1:999999999]", "cp4 is in a group, but not in spec.hosts"),
        (KUBEKEY, "    - cp[1:3]\n", "", "names no etcd host"),
        (KUBEKEY, "    - cp[1:3]\n", "      cp1\n", "spec.roleGroups.etcd must be a list"),
        (KUBEKEY, "address: 10.0.0.3, ", "", "cp3 has no address"),
        (KUBEKEY, "user: ops", f"user: [{SECRET}]", "spec.hosts[0].user must be a single value"),
        (KUBEKEY, "8022", "80222", "80222 is not a port"),
        (KUBEKEY, "10.0.0.3", "-oProxyCommand=x", "line 9"),
        (SEALOS, SECRET, f"*{SECRET}", "line 23: not valid YAML"),
        (SEALOS, SECRET, f"!{SECRET}", "line 23: not valid YAML"),
        (SEALOS, "local:", "external:", "external etcd"),
        (SEALOS, "labring/kubernetes", "labring/k3s", "runs k3s"),
    ],
    ids=lambda value: value[:24],
)
def test_a_file_that_cannot_be_used_names_the_cause_and_no_password(init, text, old, new, cause):
    made, said = init("cluster.yaml", text.replace(old, new))
    assert made is None and cause in said


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("k0sctl.yaml", "apiVersion: k0sctl.k0sproject.io/v1beta1\nkind: Cluster\nspec:\n  hosts:\n  - role: worker\n"),
        ("kubeadm.yaml", "apiVersion: kubeadm.k8s.io/v1beta3\nkind: InitConfiguration\n---\nkind: Other\n"),
        ("config", "apiVersion: v1\nclusters:\n- cluster:\n    server: https://10.0.0.1:6443\n"),
        ("config.yaml", "apiVersion: kubekey.kubesphere.io/v1\nkind: Config\n"),
        ("config.yml", f"token: {SECRET}\ntls-san: [a]\n"),
        ("compose.yml", "services:\n  etcd:\n    image: etcd\n    extra_hosts: [a]\n"),
        ("hosts", "127.0.0.1 localhost\n10.0.0.1 cp1\n"),
        ("etcd.service", "[Unit]\nDescription=etcd store\n\n[Service]\nExecStart=/usr/bin/etcd\n"),
        ("etcd.conf", f'#[Member]\nETCD_NAME="a"\nETCD_TOKEN={SECRET}\n'),
        ("old.toml", 'cluster = "a"\n[etcd]\nruntime = "systemd"\n[[hosts]]\nname = "a"\n'),
        ("snapshot.db", "\0" * 16 + "bolt"),
        ("empty", ""),
    ],
)
def test_any_other_file_gets_one_sentence_and_is_not_given_to_ansible(init, monkeypatch, name, text):
    monkeypatch.setattr(program, "find_ansible_inventory", lambda: "/bin/false")
    made, said = init(name, text)
    sentence, __, hint = said.partition("\n\nNext:")
    assert made is None
    assert sentence.endswith(f"{name}: neither an RKE cluster.yml nor a file of Ansible, kubeasz, KubeKey or sealos")
    assert "--from HOST" in hint


def test_a_plain_list_of_hosts_is_ansibles_if_a_group_is_named(init):
    made, _ = init("nodes", "10.0.0.1\n", "--group", "all")
    assert made["hosts"] == [{"name": "10.0.0.1", "address": "10.0.0.1"}]
