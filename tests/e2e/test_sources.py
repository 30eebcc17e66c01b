"""`recover --from` works from any start: a file, a host with several etcds, or hosts that have only a snapshot."""

import io
import json
import tarfile
import tomllib
import zipfile

import pytest

from fleetrecover.lab import kubeadm, pki, pods, rke
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import ACCOUNT, quoted, type_line, types
from tests.e2e.builders import SNAPSHOTS, await_wal, full_state, in_the_database, needs_systemd, snapshot_of
from tests.e2e.certificates import NAME
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.past import KUBEADM, assert_served, follow_until_etcd_is_back, gateway_answers, trust, with_a_past
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def first_command(operator, *more):
    return operator.type(
        f"fleetrecover recover --from {operator.user}@{operator.lab.hosts[0].address} --cluster prod {' '.join(more)}"
    )


@needs_systemd
def test_a_file_gives_the_hosts_and_they_tell_the_sudo_and_the_runtime(newcomer):
    lab, operator = newcomer(3, runtime="systemd")
    operator, keys = operator.with_sudo_password(), with_a_past(lab)
    assert all(lab.client().verify(keys, host.name).is_intact for host in lab.hosts)
    lab.power_off("etcd1", "etcd2")
    hosts = "".join(f"{host.name} ansible_host={host.address}\n" for host in lab.hosts)
    file = operator.home / "inventory"
    file.write_text(f"[etcd_cluster]\n{hosts}[all:vars]\nansible_user=nobody\n")
    line = "fleetrecover recover --from inventory --cluster prod --dead etcd1,etcd2"
    refused = operator.type(line)
    assert refused.code == 3
    assert "--group" in refused.text
    refused = operator.type(f"{line} --group etcd_cluster")
    assert refused.code == 12
    assert "ansible_user" in refused.text
    file.write_text(file.read_text().replace("nobody", ACCOUNT))
    assert operator.type(f"{line} --group etcd_cluster").code == 10
    written = tomllib.loads((operator.home / "hosts.toml").read_text())
    assert (written["ssh"]["sudo"], written["etcd"]["runtime"]) == (True, "systemd")
    assert lab.client().verify(keys, "etcd3").is_intact


def test_another_etcd_beside_a_healthy_one_is_named_and_its_command_starts_it(newcomer):
    lab, operator = newcomer(1)
    image = rke.rke_etcd_image_name(lab.state.etcd)
    lab.shell("etcd1", f"docker run -d --name shop -v /srv/shop:/data --entrypoint etcd {image} --data-dir=/data")
    await_wal(lab, "/srv/shop")
    lab.shell("etcd1", "docker stop shop")
    screen = first_command(operator)
    assert screen.code == 0
    assert "container shop (exited)" in screen.text
    [line] = [each for each in commands_in(screen.text) if "--instance" in each]
    assert operator.type(f"{line} --cluster prod").code == 0
    assert lab.shell("etcd1", "docker inspect -f '{{.State.Status}}' shop etcd").split() == ["running", "running"]
    assert lab.shell("etcd1", "find /srv /var/lib -maxdepth 1 -name '*.fleetrecover'").split() == [
        "/srv/shop.fleetrecover"
    ]


def test_an_etcd_whose_settings_are_lost_is_not_judged_by_the_files_of_its_neighbour(newcomer):
    lab, operator = newcomer(1)
    keys, image = with_a_past(lab), rke.rke_etcd_image_name(lab.state.etcd)
    lab.shell("etcd1", "mkdir -p /srv/settings; echo 'data-dir: /data' > /srv/settings/etcd.yml")
    mounts = "-v /srv/shop:/data -v /srv/settings:/settings:ro"
    lab.shell("etcd1", f"docker run -d --name shop {mounts} --entrypoint etcd {image} --config-file=/settings/etcd.yml")
    await_wal(lab, "/srv/shop")
    assert first_command(operator, "--instance docker:shop").code == 0
    lab.shell("etcd1", "docker stop shop; mv /srv/settings/etcd.yml /srv/")
    without_inventory = first_command(operator, "--instance docker:shop --inventory new.toml")
    assert without_inventory.code == 3 and "--config-file=/settings/etcd.yml" in without_inventory.text
    refused = operator.type("fleetrecover recover")
    assert refused.code == 20 and "the data directory of container shop is unknown" in " ".join(refused.text.split())
    lab.shell("etcd1", "mv /srv/etcd.yml /srv/settings/")
    assert operator.type("fleetrecover recover").code == 0
    assert lab.shell("etcd1", "find /srv /var/lib -maxdepth 1 -name '*.fleetrecover'").split() == [
        "/srv/shop.fleetrecover"
    ]
    assert lab.client().verify(keys, "etcd1").is_intact


def test_several_members_on_one_host_are_refused_and_the_printed_command_starts_them(newcomer):
    lab, operator = newcomer(1)
    names, image = ["store-a", "store-b"], rke.rke_etcd_image_name(lab.state.etcd)
    peers = ",".join(f"{name}=http://127.0.0.1:{port}" for port, name in enumerate(names, 3380))
    lab.remove_etcd("etcd1")
    lab.wipe("etcd1")
    for port, name in enumerate(names, 3380):
        flags = f"--name {name} --data-dir /data --initial-cluster {peers}"
        flags += f" --listen-peer-urls http://127.0.0.1:{port} --initial-advertise-peer-urls http://127.0.0.1:{port}"
        flags += (
            f" --listen-client-urls http://127.0.0.1:{port + 10} --advertise-client-urls http://127.0.0.1:{port + 10}"
        )
        lab.shell(
            "etcd1",
            f"docker run -d --name {name} --network host -v /srv/{name}:/data --entrypoint etcd {image} {flags}",
        )
        await_wal(lab, f"/srv/{name}")
    lab.shell("etcd1", "docker stop -t 1 store-a store-b")
    screen = first_command(operator)
    assert screen.code == 3
    assert "container store-a, container store-b" in screen.text
    assert not (operator.home / "hosts.toml").exists()
    operator.follow(screen)
    assert lab.shell("etcd1", "docker inspect -f '{{.State.Status}}' store-a store-b").split() == ["running", "running"]


def test_a_refusal_names_the_wrong_certificates_of_every_host(newcomer):
    lab, operator = newcomer(3, "3.5.16")
    authority = pki.Authority()
    for spec in lab.state.hosts:
        pair = authority.issue(spec.certificate, ["127.0.0.1"], ["localhost"])
        files = {
            "kube-ca": authority.certificate,
            spec.certificate: pair.certificate,
            f"{spec.certificate}-key": pair.key,
        }
        for name, content in files.items():
            lab.write(spec.name, f"{rke.SSL}/{name}.pem", content, "600")
        lab.shell(spec.name, "docker stop -t 1 etcd")
    screen = first_command(operator)
    refusal = screen.text.rpartition("fleetrecover: ")[2]
    assert screen.code in (12, 20) and refusal.count("rke cert rotate") == 1
    rejections = "\n".join(line for line in screen.text.splitlines() if "the other members would reject" in line)
    assert all(f"not for {host.address}" in rejections for host in lab.hosts)


@types(manual.kubeadm_reissue_peer_cert)
def test_kubeadm_issues_the_peer_certificates_of_every_host_by_the_printed_commands(newcomer):
    lab, operator = newcomer(3, "3.5.16", **KUBEADM)
    keys, authority = with_a_past(lab), pki.Authority("etcd-ca")
    trust(lab, authority)
    for host in lab.hosts:
        wrong = authority.issue("peer", ["10.9.9.9"], ["localhost"])
        lab.shell(host.name, "cd /etc/kubernetes/pki; rm -f etcd/* apiserver-etcd-client.*")
        for name, content in {"ca.crt": authority.certificate, "ca.key": authority.key}.items():
            lab.write(host.name, f"{pods.PKI}/{name}", content, "600")
        for phase in ("etcd-server", "etcd-healthcheck-client", "apiserver-etcd-client"):
            lab.shell(host.name, f"kubeadm init phase certs {phase} --config {kubeadm.CONFIG}")
        for name, content in {"peer.crt": wrong.certificate, "peer.key": wrong.key}.items():
            lab.write(host.name, f"{pods.PKI}/{name}", content, "600")
    lab.flush()
    lab.power_off(*(host.name for host in lab.hosts))
    lab.power_on(*(host.name for host in lab.hosts))
    screen = first_command(operator)
    assert len([line for line in screen.commands if "etcd-peer" in line]) == 3
    follow_until_etcd_is_back(operator, screen)
    wait_until(lambda: gateway_answers(lab), "etcd's HTTP gateway", 180, 1)
    assert_served(lab, keys)


# --- only a snapshot is left ---


def in_the_zip(lab):
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
        archive.writestr("/backup/nightly", snapshot_of(lab))
        archive.writestr("/etc/kubernetes/nightly.rkestate", full_state(lab))
    return {"nightly.zip": packed.getvalue()}


def in_a_bundle(lab):
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w:gz") as archive:
        archive.add(lab.host("etcd1").path(rke.SSL), "etc/kubernetes/.tmp")
    return {"nightly": snapshot_of(lab), "pki.bundle.tar.gz": packed.getvalue()}


@pytest.mark.parametrize(
    ("files_with_state", "source"),
    [
        (in_the_database, f"{NAME} in the snapshot"),
        (in_the_zip, "state file in the snapshot"),
        (in_a_bundle, "pki.bundle"),
    ],
)
@types(manual.extract_rke_state)
def test_a_snapshot_alone_is_enough(newcomer, files_with_state, source):
    """`rke remove` has run on every host. The bundle of RKE 0.1 names no image, so the restore asks for one."""
    lab, operator = newcomer(3, "3.5.16")
    operator, keys = operator.with_rke_login(), with_a_past(lab)
    lab.write("etcd1", f"{rke.SSL}/kube-ca-key.pem", pki.Authority().key, "600")
    files = files_with_state(lab)
    for host in lab.hosts:
        lab.shell(host.name, f"docker rm -f etcd; rm -r /var/lib/etcd/* /etc/kubernetes/*; mkdir -p {SNAPSHOTS}")
        for name, content in files.items():
            lab.write(host.name, f"{SNAPSHOTS}/{name}", content, "600")
    [line] = first_command(operator).commands
    restored = operator.type(f"{line} --yes prod")
    if files_with_state is in_a_bundle:
        assert restored.code == 20
        assert "--image IMAGE" in restored.text
        restored = operator.type(f"{line} --yes prod --image {rke.rke_etcd_image_name(lab.state.etcd)}")
    assert restored.code == 0
    assert source in " ".join(restored.text.split())
    assert_served(lab, keys)
    assert all("kube-ca-key" not in lab.shell(host.name, f"ls {rke.SSL}") for host in lab.hosts)
    assert "Kubernetes is not running" in restored.text and "rke up" in quoted(restored.text)
    extracting = [line for line in quoted(restored.text) if line.startswith("unzip ")]
    assert len(extracting) == (files_with_state is not in_a_bundle)
    for line in extracting:
        assert_writes_the_state_file_once(lab, line, operator.home)


def assert_writes_the_state_file_once(lab, line, directory):
    file = directory / "cluster.rkestate"
    assert type_line(f"cd {directory}; {line}").code == 0
    bundle = json.loads(file.read_text())["desiredState"]["certificatesBundle"]
    assert bundle["kube-ca"]["certificatePEM"].strip() == lab.shell("etcd1", f"cat {rke.SSL}/kube-ca.pem").strip()
    assert file.stat().st_mode & 0o777 == 0o600
    file.write_text("mine")
    assert (type_line(f"cd {directory}; {line}").code, file.read_text()) == (0, "mine")


def test_a_host_of_the_snapshot_that_is_silent_or_has_other_data_is_left_out(newcomer):
    lab, operator = newcomer(3, "3.5.16")
    operator = operator.with_rke_login()
    files, image = in_the_database(lab), rke.rke_etcd_image_name(lab.state.etcd)
    lab.power_off("etcd3")
    for name in ("etcd1", "etcd2"):
        lab.shell(name, f"docker rm -f etcd; rm -r /var/lib/etcd/*; mkdir -p {SNAPSHOTS}")
    lab.write("etcd1", f"{SNAPSHOTS}/nightly", files["nightly"], "600")
    lab.shell("etcd2", f"docker run -d --name etcd -v /var/lib/etcd:/data --entrypoint etcd {image} --data-dir=/data")
    screen = first_command(operator)
    hosts = tomllib.loads((operator.home / "hosts.toml").read_text())["hosts"]
    assert [host["address"] for host in hosts] == [lab.hosts[0].address]
    assert screen.commands == ["fleetrecover snapshot restore nightly"]
    assert " ".join(screen.text.split()).count("WAL is readable") == 1
