"""The lines that move a kubeadm control plane, typed on plain files, and the states that get none."""

import re
import subprocess
from dataclasses import replace

import pytest

from fleetrecover.diagnosis.kubernetes import check_api_servers
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import Certificate, MovedControlPlane
from fleetrecover.language import Typed
from fleetrecover.language.message import iter_field_values
from fleetrecover.model import Result
from fleetrecover.shell.causes import read_moved_control_plane
from fleetrecover.shell.kubernetes import ApiServer, ControlPlane
from fleetrecover.survey.lost_addresses import confirm_moved_control_plane
from fleetrecover.survey.reader import NodeReader
from tests.fakes.surveys import members, node, status, survey
from tests.fakes.transport import FakeTransport
from tests.shell.shells import EACH_SHELL, program
from tests.terminal import NESTED_QUOTE

OLD, NEW, BALANCER = "192.0.2.1", "10.0.0.1", "192.0.2.100"
HOME, PKI = "/etc/kubernetes", "/etc/kubernetes/pki"
FILES = {
    f"{HOME}/admin.conf": f"    server: https://{BALANCER}:6443\n    client-key-data: c2VjcmV0\n",
    f"{HOME}/kubelet.conf": "    server: https://ADDRESS:6443\n",
    f"{HOME}/manifests/etcd.yaml": f"    - --initial-cluster=a=https://ADDRESS:2380,b=https://{OLD}1:2380\n",
    f"{HOME}/manifests/kube-scheduler.yaml": (
        f"    - --bind-address=ADDRESS\n    - --name={OLD}\n    image: {OLD}:5000/a\n      path: /data/etcd-{OLD}\n"
        f'      value: localhost,ADDRESS,.svc\n    bindAddress: "ADDRESS"\n    - --cluster=a=b,{OLD}=https://ADDRESS:2380\n'
    ),
    f"{HOME}/manifests/kube-apiserver.yaml": (
        "    - --advertise-address=ADDRESS\n    - --secure-port=8443\n    - --event-ttl=2h\n"
        f"    - --service-account-issuer=https://{OLD}:6443\n    - --api-audiences=https://{OLD}:6443\n"
        "        host: ADDRESS\n"
    ),
    f"{HOME}/manifests/kube-vip.yaml": f"    - name: address\n      value: {OLD}\n",
    "/var/lib/kubelet/kubeadm-flags.env": f'KUBELET_KUBEADM_ARGS="--node-ip=ADDRESS --hostname-override={OLD}"\n',
    f"{PKI}/ca.key": "key",
    f"{PKI}/etcd/ca.key": "key",
}
EDITED = [path for path, text in FILES.items() if "ADDRESS" in text]


class Disk:
    """A directory that stands for a host's root. Its programs, but for the shell's ordinary ones, are fakes."""

    def __init__(self, root):
        self.root, self.programs = root, root / "bin"
        self.programs.mkdir()
        program(self.programs, "systemctl", f'echo "$*" >>{root}/systemctl')
        program(self.programs, "sudo", 'exec "$@"')
        program(self.programs, "ssh", 'for last; do :; done; exec sh -c "$last"')
        (root / "root").mkdir()
        for path, text in FILES.items():
            self.path(path).parent.mkdir(parents=True, exist_ok=True)
            self.path(path).write_text(text.replace("ADDRESS", OLD))

    def path(self, path):
        return self.root / path.lstrip("/")

    def backup(self, path):
        return self.path(f"/root/before-{OLD}/{self.path(path).name}")

    def type(self, line, shell=("sh",)):
        line = re.sub(r"(?<![\w/])/(?=etc/|var/|root/|run/)", f"{self.root}/", str(line))
        env = {"PATH": f"{self.programs}:/usr/bin:/bin"}
        printed = subprocess.check_output([*shell, "-c", line], env=env, text=True)
        return printed.replace(str(self.root), "")

    def probe(self, shell=("sh",)):
        probe = read_moved_control_plane()
        printed = self.type(probe.command.script, shell)
        assert "c2VjcmV0" not in printed
        return probe.parse(Result(probe.command, 0, printed.encode(), b""))


@pytest.fixture
def disk(tmp_path):
    return Disk(tmp_path)


def plane_at(old, **more):
    values = {
        "is_probed": True,
        "endpoint": old,
        "files": tuple((path, old) for path in EDITED),
        "names": ("cp", "10.96.0.1", old),
    }
    return MovedControlPlane(old, 6443, **(values | more))


def moved(*planes, user="ops"):
    """Return the survey of hosts at 10.0.0.N, whose etcd cannot start."""
    nodes = []
    for number, plane in enumerate(planes, 1):
        peer = Certificate(f"{PKI}/etcd/peer.crt", "cp", "", "", False, (plane.address,), True, True)
        facts = node(number, lost_addresses=(plane.address,), addresses=(f"10.0.0.{number}",), certificates=(peer,))
        nodes.append(replace(facts, moved_control_plane=plane, host=replace(facts.host, user=user)))
    seen = survey(*nodes)
    return replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime="static-pod")))


def lines_with(word, advice):
    return [each for each in iter_field_values(advice) if isinstance(each, OnHost) and word in each.command]


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_the_probe_reads_the_lost_address_and_its_files(disk, shell):
    plane = disk.probe(shell)
    assert (plane.address, plane.port, plane.endpoint, plane.missing_keys) == (OLD, 8443, BALANCER, ())
    assert plane.is_probed
    assert {path for path, address in plane.files if address == OLD} == set(EDITED)
    disk.path(f"{PKI}/ca.key").unlink()
    assert disk.probe(shell).missing_keys == (f"{PKI}/ca.key",)


@pytest.mark.parametrize("manifest", ["- --advertise-address=127.0.0.1\n", f"# --advertise-address={OLD}\n", ""])
def test_a_host_that_has_its_address_has_not_moved_whatever_its_endpoint(disk, manifest):
    disk.path(f"{HOME}/manifests/kube-apiserver.yaml").write_text(manifest)
    assert disk.probe() is None


@pytest.mark.parametrize("user", ["root", "ops"])
def test_the_edit_replaces_only_the_whole_address_and_no_repetition_loses_the_backup(disk, user):
    [line] = lines_with("restart kubelet", new_address_advice(moved(replace(disk.probe(), names=(OLD,)), user=user)))
    for __ in range(2):
        disk.type(line)
        assert {path: disk.path(path).read_text() for path in FILES} == {
            path: text.replace("ADDRESS", NEW) for path, text in FILES.items()
        }
    for path in EDITED:
        assert disk.backup(f"{path}.~1~").read_text() == FILES[path].replace("ADDRESS", OLD)
    assert len(list(disk.path(f"{HOME}/manifests").iterdir())) == 4
    assert disk.path(f"/root/before-{OLD}").stat().st_mode & 0o077 == 0
    assert disk.path("systemctl").read_text() == "restart kubelet\n" * 2


def test_the_template_edits_the_kubeconfig_of_a_worker(disk):
    [line] = [each for each in iter_field_values(new_address_advice(moved(plane_at(OLD)))) if isinstance(each, Typed)]
    disk.type(line)
    assert NEW in disk.path(f"{HOME}/kubelet.conf").read_text()
    assert OLD in disk.backup(f"{HOME}/kubelet.conf").read_text()


def test_the_config_maps_keep_the_issuer_on_the_line_after_its_name(disk):
    stored = f"- name: service-account-issuer\n  value: https://{OLD}:6443\ncontrolPlaneEndpoint: ADDRESS:6443\n"
    disk.path("stored").write_text(stored.replace("ADDRESS", OLD))
    cases = f'*" get "*) cat {disk.path("stored")} ;; *" replace "*) for last; do :; done; cat "$last" ;;'
    program(disk.programs, "kubectl", f'case "$*" in {cases} esac')
    [line] = lines_with("kubectl", new_address_advice(moved(plane_at(OLD))))
    assert disk.type(line) == "---\n".join([stored.replace("ADDRESS", NEW)] * 2)
    assert NEW not in disk.backup("/root/config-maps.yaml").read_text()


def test_the_new_certificate_keeps_every_other_name():
    names = ("cp", "*.example.org", "fd00::1", f"{OLD}0", f"api.{OLD}.example.org", OLD)
    advice = new_address_advice(moved(plane_at(OLD, names=names)))
    [line] = lines_with("certs apiserver", advice)
    assert f'"cp,*.example.org,fd00::1,{OLD}0,api.{OLD}.example.org,{NEW}"' in line.command
    assert advice.startswith("give each host its old address back") and NESTED_QUOTE not in advice
    assert not lines_with("certs apiserver", new_address_advice(moved(plane_at(OLD, names=("cp", NEW)))))


def test_every_host_gets_every_address_and_the_endpoints_host_is_edited_last():
    advice = new_address_advice(moved(*(plane_at(f"192.0.2.{n}", endpoint=OLD) for n in (1, 2, 3))))
    edits = lines_with("restart kubelet", advice)
    assert [each.host.name for each in edits] == ["etcd2", "etcd3", "etcd1"]
    assert all(f"110.0.0.{n}\\3@g" in each.command for n in (1, 2, 3) for each in edits)
    assert advice.rindex("certs apiserver") < advice.index("restart kubelet") and "DNS" not in advice


@pytest.mark.parametrize("endpoint", [BALANCER, "api.example.org"])
def test_another_endpoint_is_named_and_never_replaced(endpoint):
    plane = plane_at(OLD, endpoint=endpoint)
    advice = new_address_advice(moved(replace(plane, files=(*plane.files, (f"{HOME}/admin.conf", endpoint)))))
    [edit] = lines_with("restart kubelet", advice)
    assert f"if {endpoint} leads to an old address" in advice and "admin.conf" not in edit.command


@pytest.mark.parametrize(
    ("planes", "reason"),
    [
        ([plane_at("10.0.0.2"), plane_at("10.0.0.1")], "one host's new address and another's old one"),
        ([plane_at(OLD), plane_at("10.0.0.1")], "one host's new address and another's old one"),
        ([plane_at(OLD, missing_keys=(f"{PKI}/ca.key",))], f"etcd1 has no {PKI}/ca.key"),
        ([plane_at(OLD, names=())], "could not be read"),
        ([plane_at(OLD, names=("$(reboot)",))], "could not be read"),
    ],
)
def test_where_the_lines_would_be_wrong_only_etcd_is_moved_and_the_reason_is_given(planes, reason):
    advice = new_address_advice(moved(*planes))
    assert reason in advice and "move only etcd" in advice and f"{HOME}/kubelet.conf" in advice
    assert not any(word in advice for word in ("certs apiserver", "sed -E", "kubectl"))


def test_kubeadm_is_not_asked_for_etcds_certificates_without_their_key():
    advice = new_address_advice(moved(plane_at(OLD, missing_keys=(f"{PKI}/etcd/ca.key",))))
    assert "have your CA issue" in advice and "kubeadm init" not in advice


def test_etcd_gets_its_lines_if_the_api_server_has_lost_another_address():
    seen = moved(plane_at(BALANCER))
    advice = new_address_advice(replace(seen, nodes=(replace(seen.nodes[0], lost_addresses=(OLD,)),)))
    assert lines_with(f"//{NEW}:", advice) and "kube-apiserver" not in advice


def test_the_api_server_is_not_moved_onto_etcds_own_network():
    seen = moved(plane_at(OLD))
    [facts] = seen.nodes
    host = replace(facts.host, etcd_address="172.16.9.9")
    facts = replace(facts, host=host, lost_addresses=(), addresses=("172.16.9.9", NEW), containers=())
    assert new_address_advice(replace(seen, nodes=(facts,))) is None
    assert new_address_advice(replace(seen, nodes=(replace(facts, host=replace(host, etcd_address=None)),)))


def verified(*planes, ready=False):
    """Judge the API servers of a cluster whose etcd has already moved."""
    listed = tuple(replace(each, client_urls=(f"https://10.0.0.{each.id}:2379",)) for each in members(1, 2))
    healthy = {"lost_addresses": (), "status": status(1, healthy=True, leader=1), "members": listed}
    seen = moved(*planes)
    seen = replace(seen, nodes=tuple(replace(each, **healthy) for each in seen.nodes))
    servers = {each.name: ApiServer(("https://127.0.0.1:2379",), ready) for each in seen.nodes}
    return check_api_servers(seen, ControlPlane(servers, 10))


@pytest.mark.parametrize("ready", [False, None])
def test_verify_names_each_file_with_the_lost_address_and_no_other(ready):
    plane = plane_at(OLD)
    health = verified(replace(plane, files=(*plane.files, (f"{HOME}/admin.conf", BALANCER))), ready=ready)
    row = health.checks[0]
    assert not row.ok and set(re.findall(r"/[\w./-]+", row.detail)) == {*EDITED, f"{PKI}/apiserver.crt"}
    assert lines_with("restart kubelet", row.hint) and "certs etcd" not in row.hint


def test_verify_names_no_file_of_a_ready_api_server_or_for_a_virtual_address():
    assert verified(plane_at(OLD), ready=True).findings == ()
    assert HOME not in verified(plane_at(BALANCER), plane_at(BALANCER)).checks[0].detail


@pytest.mark.parametrize(
    ("address", "lost_by_etcd", "answer", "is_lost", "probes"),
    [
        (OLD, (), "nowhere", True, 1),
        pytest.param(OLD, (), "", False, 1, id="a-nat-answers"),
        pytest.param(OLD, (OLD,), "", True, 0, id="etcd-cannot-bind-it"),
        pytest.param("0.0.0.0", (), "nowhere", False, 0, id="every-address"),
        pytest.param("2001", (), "nowhere", False, 0, id="ipv6"),
    ],
)
def test_an_address_that_the_host_only_lacks_is_not_lost(address, lost_by_etcd, answer, is_lost, probes):
    facts = node(1, moved_control_plane=plane_at(address), lost_addresses=lost_by_etcd)
    transport = FakeTransport({"etcd1": {"own-address": answer}})
    facts = confirm_moved_control_plane(NodeReader(facts.host, transport), facts, lambda: frozenset([NEW]))
    assert bool(facts.moved_control_plane) == is_lost
    assert len(transport.asked) == probes


def test_a_virtual_address_that_is_down_is_not_lost(disk):
    """The kubelet probes the API server at the host's own address."""
    manifest = f"    - --advertise-address={BALANCER}\n        host: {NEW}\n"
    disk.path(f"{HOME}/manifests/kube-apiserver.yaml").write_text(manifest)
    facts = node(1, moved_control_plane=disk.probe())
    reader = NodeReader(facts.host, FakeTransport({"etcd1": {"own-address": "nowhere"}}))
    assert facts.moved_control_plane.address == BALANCER
    assert confirm_moved_control_plane(reader, facts, lambda: frozenset([NEW])).moved_control_plane is None
