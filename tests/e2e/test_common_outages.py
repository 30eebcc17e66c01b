"""Outages whose cause is outside etcd's data: from `init`, by the printed commands alone, to every key served."""

import base64
import re
import shlex
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from fleetrecover.lab import control_plane, kubeadm, pki, pods, rke, systemd, workload
from fleetrecover.lab.client import Client
from fleetrecover.lab.packages import fetch_kubernetes_programs
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, type_lines, types, with_sudo_password
from tests.e2e.conftest import ELECTION
from tests.e2e.newcomer import (
    Newcomer,
    newcomer_fixture,  # noqa: F401 - pytest finds the fixture by its name
)
from tests.e2e.past import (
    KUBEADM,
    assert_served,
    certify,
    change_address,
    follow_until_etcd_is_back,
    gateway_answers,
    move_all_hosts,
    moved,
    trust,
    with_a_past,
)
from tests.e2e.tool import ROOT, Tool
from tests.terminal import commands_in, on_terminal

pytestmark = pytest.mark.lab


def assert_cause(screen, *parts):
    for part in parts:
        assert part in screen.headline
    assert not re.search(r"simply be started|--survivor|will rese|docker stop", screen.text)


def everywhere(lab, script):
    for host in lab.hosts:
        lab.shell(host.name, script)


def await_log(lab, command, text):
    wait_until(lambda: text in lab.shell("etcd1", f"{command} 2>&1 || true"), f"{text!r} in the log", 180, 0.5)


@pytest.mark.slow
@pytest.mark.parametrize("target", ["REJECT", "DROP"])
def test_a_firewall_between_peers_is_named_as_the_cause(fleet, tmp_path, target):
    lab, _ = fleet(3)
    operator, keys = Newcomer(lab, tmp_path).with_rke_login(), with_a_past(lab)
    try:
        with lab.client().writer(prefix="/k/load/", threads=2) as writer:
            writer.wait_for(50)
            everywhere(lab, f"iptables -A INPUT -p tcp --dport 2380 -j {target}")
        keys |= writer.stop()
        screen = operator.begin()
        assert_cause(screen, "cannot connect to each other", *(f"{host.address}:2380" for host in lab.hosts))
    finally:
        everywhere(lab, "iptables -F INPUT")
    operator.follow(screen)
    assert_served(lab, keys)


@pytest.mark.slow
@types(manual.start_unit)
def test_a_kubelet_that_fails(newcomer):
    lab, operator = newcomer(1, "3.5.16", **KUBEADM)
    operator = operator.with_sudo_password()
    keys = with_a_past(lab)
    lab.shell("etcd1", "mv /var/lib/kubelet/config.yaml /root/; systemctl restart kubelet")
    lab.kill_etcd("etcd1")
    screen = operator.begin()
    assert_cause(screen, "kubelet does not start", "/var/lib/kubelet/config.yaml")
    assert operator.type("fleetrecover recover").code == 20
    lab.shell("etcd1", "mv /root/config.yaml /var/lib/kubelet/")
    follow_until_etcd_is_back(operator, screen)
    assert_served(lab, keys)


@pytest.mark.slow
@types(manual.start_unit)
def test_a_kubelet_that_is_masked_or_stopped(newcomer):
    lab, operator = newcomer(1, "3.5.16", **KUBEADM)
    operator = operator.with_sudo_password()
    keys = with_a_past(lab)
    operator.begin()
    lab.shell("etcd1", f"mv {systemd.SETTINGS}/kubelet.service /run/systemd/system/; systemctl daemon-reload")
    for verb, cause in (("mask --now", "kubelet is masked"), ("stop", "the kubelet is stopped on")):
        lab.shell("etcd1", f"systemctl {verb} kubelet")
        lab.kill_etcd("etcd1")
        screen = operator.type("fleetrecover diagnose")
        assert_cause(screen, cause)
        follow_until_etcd_is_back(operator, screen)
        assert_served(lab, keys)


@pytest.mark.slow
@types(manual.enable_unit)
@pytest.mark.parametrize(("runtime", "unit"), [("systemd", "etcd"), ("static-pod", "kubelet")])
def test_a_plan_that_starts_a_disabled_unit_says_so_and_its_line_enables_it(newcomer, runtime, unit):
    lab, operator = newcomer(1, "3.5.16", **(KUBEADM if unit == "kubelet" else {"runtime": runtime}))
    operator, keys = operator.with_sudo_password(), with_a_past(lab)
    operator.begin()
    lab.shell("etcd1", f"systemctl disable --now {unit}")
    if unit == "kubelet":
        lab.kill_etcd("etcd1")
    screen = " ".join(operator.type("fleetrecover recover").text.split())
    assert "etcd is down on " in screen and f"the unit {unit} is disabled on " in screen
    assert operator.type(next(line for line in quoted(screen) if "systemctl enable" in line)).code == 0
    assert lab.shell("etcd1", f"systemctl is-enabled {unit}").strip() == "enabled"
    assert_served(lab, keys)


@pytest.mark.slow
def test_a_containerd_that_does_not_start_is_named_as_the_cause(newcomer):
    lab, operator = newcomer(1, "3.5.16", runtime="static-pod")
    keys = with_a_past(lab)
    lab.shell("etcd1", "echo '[broken' >>/etc/containerd/config.toml")
    lab.power_off("etcd1")
    lab.power_on("etcd1")
    screen = operator.begin()
    assert_cause(screen, "containerd does not start", "toml")
    lab.shell("etcd1", "sed -i '$d' /etc/containerd/config.toml")
    operator.follow(screen)
    assert_served(lab, keys)


@pytest.mark.slow
def test_a_full_disk_is_no_longer_quoted_once_it_has_room(newcomer):
    lab, operator = newcomer(1, "3.5.16")
    keys = with_a_past(lab)
    lab.shell(
        "etcd1",
        "docker update --restart=no etcd; docker stop etcd; cd /var/lib; mv etcd/member .;"
        "mount -t tmpfs -o size=400m,mode=700 data etcd; mv member etcd/; docker start etcd",
    )
    lab.wait_healthy()
    lab.shell("etcd1", "cat /dev/zero >/var/lib/etcd/filler || true")
    with lab.client().writer(prefix="/k/load/", threads=1, size=50_000) as writer:
        lab.shell("etcd1", "docker wait etcd")
    keys |= writer.stop()
    await_log(lab, "docker logs etcd", "no space left on device")
    assert_cause(operator.begin(), "no space is left")
    lab.shell("etcd1", "rm /var/lib/etcd/filler")
    screen = operator.type("fleetrecover diagnose")
    assert "no space" not in screen.text
    operator.follow(screen)
    assert_served(lab, keys)


@pytest.mark.slow
def test_members_that_trust_different_cas_are_diagnosed(newcomer):
    lab, operator = newcomer(3, "3.5.16")
    keys, authority = with_a_past(lab), pki.Authority()
    for spec, its_own in zip(lab.state.hosts[1:], (authority, pki.Authority()), strict=True):
        certify(lab, spec, its_own)
        lab.shell(spec.name, "docker restart etcd")
    screen = operator.begin()
    assert_cause(screen, "trust different CAs")
    for spec in lab.state.hosts[::2]:
        certify(lab, spec, authority)
    trust(lab, authority)
    operator.follow(screen)
    assert_served(lab, keys)


@pytest.mark.slow
@pytest.mark.parametrize(("runtime", "restarted"), [("docker", 2), ("static-pod", 0)])
def test_members_that_run_with_the_old_ca_are_restarted(newcomer, runtime, restarted):
    lab, operator = newcomer(3, "3.5.16", runtime=runtime)
    keys, authority = with_a_past(lab), pki.Authority()
    old = "[ $(ps -o etimes= -C etcd) -ge 3 ]"  # the times of files and processes are compared in whole seconds
    everywhere(lab, f"until {old}; do sleep 0.5; done")
    for spec in lab.state.hosts:
        certify(lab, spec, authority)
    trust(lab, authority)
    for spec in lab.state.hosts[:restarted]:
        lab.shell(spec.name, "docker restart etcd")
    screen = operator.begin()
    assert_cause(screen, "replaced")
    operator.follow(screen)
    assert_served(lab, keys)


@pytest.mark.slow
def test_a_changed_address_of_a_kubeadm_host_is_named_as_the_cause(newcomer):
    lab, operator = newcomer(1, "3.5.16", runtime="static-pod")
    keys, old = with_a_past(lab), lab.state.hosts[0]
    new, authority = moved(old), pki.Authority()
    change_address(lab, "etcd1", old.address, new.address)
    lab.kill_etcd("etcd1")
    await_log(lab, "cat /var/log/pods/*/etcd/*.log", "cannot assign requested address")
    screen = operator.begin(new.address)
    assert_cause(screen, old.address, "no longer has")
    certify(lab, new, authority)
    trust(lab, authority)
    issue, edit, recover = screen.commands
    assert operator.type(issue).code != 0, "the host has no kubeadm, so that line must leave its certificates alone"
    assert operator.type(edit).code == 0
    assert operator.type(recover).code == 0
    assert_served(lab, keys, Client({"etcd1": new.address}, lab.tls))


@pytest.mark.slow
@types(manual.change_address_in_manifest, manual.kubeadm_reissue_etcd_certs)
def test_three_static_pods_come_back_at_new_addresses_by_the_printed_lines(newcomer, tmp_path):
    lab, __ = newcomer(3, "3.5.30", runtime="static-pod")
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    keys, authority = with_a_past(lab), pki.Authority()
    program = fetch_kubernetes_programs(KUBEADM["kubernetes_version"]) / "kubeadm"
    for spec in lab.state.hosts:
        certify(lab, spec, authority)
        lab.write(spec.name, f"{pods.PKI}/ca.key", authority.key, "600")
        lab.write(spec.name, "/usr/local/bin/kubeadm", program.read_bytes(), "755")
    trust(lab, authority)
    manifest = lab.shell("etcd2", f"cat {pods.MANIFEST}")
    client = move_all_hosts(lab, tool)
    await_log(lab, "cat /var/log/pods/*/etcd/*.log", "cannot assign requested address")

    refused = on_terminal(tool.argv("recover"), {}, env=tool.environment, cwd=ROOT)
    assert refused.code == 20 and "old address back" in refused.text.partition("ssh ")[0]
    type_lines(refused.text)
    assert lab.shell("etcd2", "cat /etc/kubernetes/etcd.yaml.*") == manifest
    assert lab.shell("etcd2", "ls -A /etc/kubernetes/manifests").split() == ["etcd.yaml"]
    assert commands_in(refused.text)[-1] == "fleetrecover recover"
    assert tool.recover(lab.name).code == 0
    assert_served(lab, keys, client)


@pytest.mark.slow
@types(manual.change_address_in_settings)
def test_a_service_comes_back_at_a_new_address_by_the_printed_line(newcomer, tmp_path):
    lab, __ = newcomer(1, runtime="debian")
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    keys = with_a_past(lab)
    # Without TLS, no certificate has to name the new address.
    lab.shell("etcd1", "sed -i -E '/CERT|KEY|_CA/d; s/https:/http:/g' /etc/default/etcd")
    move_all_hosts(lab, tool)
    type_lines(tool.run("recover", "--yes", lab.name).err)
    assert tool.recover(lab.name).code == 0
    assert set(lab.shell("etcd1", "etcdctl get --prefix --keys-only /k/").split()) == set(keys)


@pytest.mark.slow
def test_a_cluster_recreated_on_new_addresses_is_recovered(newcomer):
    lab, operator = newcomer(3, "3.5.30")
    keys, authority = with_a_past(lab), pki.Authority()
    hosts = [moved(spec) for spec in lab.state.hosts]
    everywhere(lab, "docker rm -f etcd")
    for old, new in zip(lab.state.hosts, hosts, strict=True):
        change_address(lab, old.name, old.address, new.address)
        certify(lab, new, authority)
        lab.shell(new.name, shlex.join(rke.build_etcd_run_argv(new, hosts, lab.version, election=ELECTION)))
    trust(lab, authority)
    screen = operator.begin(hosts[0].address)
    assert "address" in screen.headline
    operator.follow(screen)
    assert_served(lab, keys, Client({spec.name: spec.address for spec in hosts}, lab.tls))


ISSUERS = {
    **dict.fromkeys(("pki/etcd/server.crt", "pki/etcd/peer.crt", "pki/etcd/healthcheck-client.crt"), "etcd/ca"),
    "pki/apiserver-etcd-client.crt": "etcd/ca",
    "pki/front-proxy-client.crt": "front-proxy-ca",
    **dict.fromkeys(("pki/apiserver.crt", "pki/apiserver-kubelet-client.crt"), "ca"),
    **dict.fromkeys(("controller-manager.conf", "scheduler.conf", "admin.conf", "super-admin.conf"), "ca"),
    "kubelet.conf": "ca",
}


def ending_at(end, pem, key):
    """Return the same certificate, with another end."""
    old = x509.load_pem_x509_certificate(pem)
    builder = x509.CertificateBuilder(
        old.issuer, old.subject, old.public_key(), old.serial_number, end - timedelta(365), end, list(old.extensions)
    )
    signed = builder.sign(serialization.load_pem_private_key(key, None), hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM)


def issue_by_kubeadm(lab, seconds):
    """Have kubeadm issue all certificates, and move their end to so many seconds from now. Return that time."""
    authority = pki.Authority("etcd-ca")
    trust(lab, authority)
    lab.shell("etcd1", "cd /etc/kubernetes; rm -r ssl pki/etcd/* pki/apiserver* pki/front-proxy* *.conf")
    lab.write("etcd1", f"{pods.PKI}/ca.crt", authority.certificate)
    lab.write("etcd1", f"{pods.PKI}/ca.key", authority.key, "600")
    for phase in ("certs all", "kubeconfig all"):
        lab.shell("etcd1", f"kubeadm init phase {phase} --config {kubeadm.CONFIG}")
    root, end = lab.host("etcd1").path("/etc/kubernetes"), datetime.now(UTC) + timedelta(seconds=seconds)
    for name, issuer in ISSUERS.items():
        file, key = root / name, (root / f"pki/{issuer}.key").read_bytes()
        if name.endswith(".crt"):
            file.write_bytes(ending_at(end, file.read_bytes(), key))
            continue
        old = yaml.safe_load(file.read_text())["users"][0]["user"]["client-certificate-data"]
        new = base64.b64encode(ending_at(end, base64.b64decode(old), key)).decode()
        file.write_text(file.read_text().replace(old, new))
    return end


@pytest.mark.slow
@types(manual.kubeadm_renew_certificates, manual.kubeadm_renew_kubelet)
@pytest.mark.parametrize("seconds", [pytest.param(45, id="while-running"), pytest.param(-3600, id="while-powered-off")])
def test_expired_kubeadm_certificates_are_diagnosed(newcomer, seconds):
    lab, operator = newcomer(1, "3.5.16", **KUBEADM)
    operator = operator.with_sudo_password()
    keys = with_a_past(lab)
    workload.deploy_workload(lab, "before")
    end = issue_by_kubeadm(lab, seconds)
    lab.flush()
    lab.power_off("etcd1")
    lab.power_on("etcd1")
    await_log(lab, "ps -e", "kube-controller")
    wait_until(lambda: datetime.now(UTC) > end, "the certificates to expire", 120, 1)
    screen = operator.begin()
    assert_cause(screen, "expired", *ISSUERS)
    assert "rke" not in screen.text.lower()
    assert "not ready" not in operator.follow(screen).text
    assert control_plane.create_api_client(lab.state).is_ready()
    wait_until(lambda: gateway_answers(lab), "etcd's HTTP gateway", 180, 1)
    assert_served(lab, keys)
    workload.deploy_workload(lab, "after")  # it gets its pods only from a controller manager with the new certificate
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "after"}
    assert operator.type("fleetrecover diagnose").code == 0


@pytest.mark.slow
def test_a_non_root_login_needs_no_option(newcomer):
    lab, operator = newcomer(1, "3.5.16")
    written = operator.type(f"fleetrecover init --from ops@{lab.hosts[0].address} --cluster prod")
    assert written.code == 0
    assert "Commands will use sudo" in written.text
    assert "Cluster prod: healthy" in operator.follow(written).headline


@pytest.mark.slow
def test_an_unknown_host_key_and_its_advice_are_printed_once(newcomer):
    lab, operator = newcomer(3, "3.5.16")
    known = lab.directory / "known_hosts"
    known.write_text("".join(known.read_text().splitlines(keepends=True)[:2]))
    screen = operator.begin()
    assert (screen.text.count("SHA256:"), screen.text.count("record the keys")) == (1, 1)


@pytest.mark.slow
def test_init_and_diagnose_report_unsupported_setups(newcomer):
    """The lab has no scheduler, so the labels and directories of the pod are made by hand."""
    lab, operator = newcomer(1, "3.5.16")
    spec = lab.state.hosts[0]
    docker, run, *options = rke.build_etcd_run_argv(spec, [spec], lab.version, election=ELECTION)

    def run_pod(namespace, name, uid):
        labels = {"namespace": namespace, "name": name, "uid": uid}
        given = [f"--label=io.kubernetes.pod.{key}={value}" for key, value in labels.items()]
        line = shlex.join([docker, run, *given, *options]).replace("--name=etcd ", f"--name=k8s_etcd_{name} ")
        line = line.replace("=/var/lib/etcd:", f"=/var/lib/{name}:")
        lab.shell("etcd1", f"docker rm -f $(docker ps -aq); rm -rf /var/lib/etcd; {line}")
        lab.shell("etcd1", f"mkdir -p /var/log/pods/{namespace}_{name}_{uid}/etcd")
        lab.wait_healthy()

    init = f"fleetrecover init --from root@{spec.address} -o -"
    operator.begin()
    run_pod("shop", "etcd-0", "0b7e3c1a-9d2f-4c55-8a10-3e6f5d4c2b1a")
    refused = operator.type(init)
    assert refused.code == 3 and "StatefulSet" in refused.text
    assert_cause(operator.type("fleetrecover diagnose"), "StatefulSet")
