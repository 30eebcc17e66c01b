"""An RKE cluster comes back at new addresses by the printed steps, which end with RKE's own restore."""

import json
import shlex
import zipfile
from types import SimpleNamespace

import pytest

from fleetrecover.lab import pki, rke
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, type_line, types, with_sudo_password
from tests.e2e.conftest import ELECTION
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.test_common_outages import assert_served, certify, move_all_hosts, moved, trust, with_a_past
from tests.e2e.test_sources import SNAPSHOTS, full_state, in_the_database
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def run_rke_restore(lab, directory, line, authority):
    """Imitate `rke etcd snapshot-restore` with every host at its new address. It fails where the real one does."""
    name, listed = shlex.split(line)[-1], [moved(spec) for spec in lab.state.hosts]
    places = [host.path(f"{SNAPSHOTS}/{name}.zip") for host in lab.hosts]
    with zipfile.ZipFile(next(path for path in places if path.exists())) as archive:
        database, entry = archive.read(f"/backup/{name}"), f"/etc/kubernetes/{name}.rkestate"
        state = archive.read(entry) if entry in archive.namelist() else (directory / "cluster.rkestate").read_bytes()
    stored = json.loads(state)["desiredState"]["certificatesBundle"]["kube-ca"]["certificatePEM"]
    assert stored.encode().strip() == authority.certificate.strip()
    for spec in listed:
        run = rke.build_etcd_run_argv(spec, listed, lab.version, election=ELECTION)
        own = [each for each in run if each.startswith("--initial-") and "-state" not in each]
        lab.shell(spec.name, f"docker rm -f etcd; rm -rf /var/lib/etcd {rke.SSL}; mkdir -p {rke.SSL} {SNAPSHOTS}")
        certify(lab, spec, authority)
        lab.write(spec.name, f"{SNAPSHOTS}/{name}", database, "600")
        restore = ["docker", "run", "--rm", "--network=host", "-v", "/opt/rke:/opt/rke"]
        restore += [rke.rke_etcd_image_name(lab.version), "/usr/local/bin/etcdctl", "snapshot", "restore"]
        restore += [f"{SNAPSHOTS}/{name}", "--data-dir=/opt/rke/restored", f"--name={spec.member}", *own]
        lab.shell(spec.name, f"{shlex.join(restore)} && mv /opt/rke/restored /var/lib/etcd && {shlex.join(run)}")


@pytest.fixture
def cluster(newcomer, tmp_path, monkeypatch):
    """Three members with a past, under a CA whose key the imitation of RKE has. Commands are typed in `desk`."""
    lab, __ = newcomer(3, "3.5.16")
    authority, desk = pki.Authority(), tmp_path / "desk"
    trust(lab, authority)
    for spec in lab.state.hosts:
        certify(lab, spec, authority)
        lab.shell(spec.name, "docker restart -t 1 etcd")
    lab.wait_healthy()
    desk.mkdir()
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    return SimpleNamespace(lab=lab, tool=tool, authority=authority, desk=desk, keys=with_a_past(lab))


def finish_with_rke(cluster, advice, client):
    *__, restore, verify = quoted(advice)
    run_rke_restore(cluster.lab, cluster.desk, restore, cluster.authority)
    for host in cluster.lab.hosts:
        healthy = "docker exec etcd etcdctl endpoint health"
        cluster.lab.shell(host.name, f"for n in $(seq 60); do {healthy} && exit; sleep 1; done; exit 1")
    assert_served(cluster.lab, cluster.keys, client)
    assert cluster.tool.run(*shlex.split(verify)[1:]).code == 0


@types(manual.receive_private_file, "{} <{}", manual.place_rke_snapshot)
def test_new_machines_get_the_state_and_a_repacked_database(cluster):
    lab, tool, desk = cluster.lab, cluster.tool, cluster.desk
    bare = desk / "db"
    bare.write_bytes(in_the_database(lab)["nightly"][:-32])
    client = move_all_hosts(lab, tool)
    for host in lab.hosts:
        lab.shell(host.name, "docker rm -f etcd; rm -r /var/lib/etcd/* /etc/kubernetes/*")
    refused = tool.run("snapshot", "restore", str(bare), "--yes", lab.name, "--json", cwd=desk)
    assert refused.code == 20 and "--like" not in refused.document["hint"]
    assert [path for host in lab.hosts for path in host.path("/var/lib").glob("etcd*/*")] == []
    assert [type_line(line).code for line in quoted(refused.document["hint"]) if line.startswith("ssh ")] == [0, 0]
    finish_with_rke(cluster, refused.document["hint"], client)


def test_hosts_that_have_moved_with_their_data_lose_no_write(cluster):
    lab, tool, desk = cluster.lab, cluster.tool, cluster.desk
    (desk / "cluster.rkestate").write_bytes(full_state(lab))
    client = move_all_hosts(lab, tool)
    findings = tool.run("diagnose", "--json").document["findings"]
    advice = next(each["advice"] for each in findings if "old address" in (each["advice"] or ""))
    recover, save = (shlex.split(line)[1:] for line in quoted(advice)[:2])
    assert tool.run(*recover, "--yes", lab.name).code == 10
    assert tool.run(*save, cwd=desk).code == 0
    finish_with_rke(cluster, advice, client)
