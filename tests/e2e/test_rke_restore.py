"""An RKE cluster comes back at new addresses by the printed steps, which end with RKE's own restore."""

import json
import re
import shlex
import zipfile
from dataclasses import fields, replace
from types import SimpleNamespace

import pytest

from fleetrecover.flows.offline import read_saved_survey
from fleetrecover.lab import pki, rke
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, run_first, type_line, types, with_rke_login
from tests.e2e.builders import SNAPSHOTS, full_state, in_the_database, run_etcd
from tests.e2e.conftest import ELECTION
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.past import assert_served, certify, move_all_hosts, moved, trust, with_a_past
from tests.e2e.tool import Tool
from tests.terminal import commands_in, next_of, on_terminal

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
    lab, tool = with_rke_login(lab, Tool(lab.inventory, tmp_path / "state"))
    return SimpleNamespace(lab=lab, tool=tool, authority=authority, desk=desk, keys=with_a_past(lab))


def finish_with_rke(cluster, advice, client):
    *__, restore, verify = quoted(advice)
    for line in quoted(advice):
        if line.startswith(("mv ", "unzip ")):
            type_line(f"cd {cluster.desk}; {line}")
    run_rke_restore(cluster.lab, cluster.desk, restore, cluster.authority)
    for host in cluster.lab.hosts:
        healthy = "docker exec etcd etcdctl endpoint health"
        cluster.lab.shell(host.name, f"for n in $(seq 60); do {healthy} && exit; sleep 1; done; exit 1")
    assert_served(cluster.lab, cluster.keys, client)
    assert cluster.tool.run(*shlex.split(verify)[1:]).code == 0


@types(manual.receive_private_file, "{} <{}", manual.place_rke_snapshot, manual.rename_rke_state)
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
    assert "keep the workers" in refused.document["hint"]
    assert list(desk.iterdir()) == [bare]
    (desk / "cluster.rkestate").write_text(
        '{"desiredState": {}, "currentState": {}}'
    )  # as RKE's failed restore leaves it
    assert [type_line(line).code for line in quoted(refused.document["hint"]) if line.startswith("ssh ")] == [0, 0]
    finish_with_rke(cluster, refused.document["hint"], client)


def test_new_machines_with_certificates_are_handed_over_before_or_after_our_own_restore(cluster):
    lab, tool, desk = cluster.lab, cluster.tool, cluster.desk
    snapshot = in_the_database(lab)["nightly"]
    client = move_all_hosts(lab, tool)
    for spec in lab.state.hosts:
        lab.shell(spec.name, f"docker rm -f etcd; rm -r /var/lib/etcd/* {rke.SSL}/*; mkdir -p {SNAPSHOTS}")
        certify(lab, moved(spec), cluster.authority)
    lab.write("etcd1", f"{SNAPSHOTS}/nightly", snapshot, "600")
    # A snapshot of other addresses is restored only if a host has it.
    handed_over = on_terminal(tool.argv("recover"), {}, env=tool.environment, cwd=desk)
    assert handed_over.code == 20, handed_over.text
    assert "rke etcd snapshot-restore" in handed_over.text, handed_over.text
    assert [path for host in lab.hosts for path in host.path("/var/lib").glob("etcd*/*")] == []

    restored = tool.run(*shlex.split(commands_in(handed_over.text)[-1])[1:], "--yes", lab.name, cwd=desk)
    assert restored.code == 0 and "must restore the snapshot again" in " ".join(restored.err.split()), restored
    assert client.verify(cluster.keys, "etcd3").is_intact
    ending = restored.out.partition("Kubernetes is not running")[2]
    assert "rke up" not in restored.out and "keep the workers" in ending, restored.out
    assert [type_line(line).code for line in quoted(ending) if line.startswith("ssh ")] == [0, 0]
    finish_with_rke(cluster, ending, client)


@pytest.mark.parametrize("internal", [False, True], ids=["etcd listens everywhere", "internal_address"])
def test_hosts_that_have_moved_with_their_data_lose_no_write(cluster, internal):
    """Each step is taken from the last screen of the one before it."""
    lab, tool, desk = cluster.lab, cluster.tool, cluster.desk
    (desk / "cluster.rkestate").write_bytes(full_state(lab))
    for spec in lab.state.hosts if internal else ():
        lab.remove_etcd(spec.name)
        run_etcd(lab, spec.name, ("0.0.0.0", spec.address), ("127.0.0.1", spec.address))
        lab.wait_healthy()
    client = move_all_hosts(lab, tool)
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20 and "firewall" not in refused.err, refused.err
    added = re.findall(r"add (\S+) to any interface of (\w+)", refused.error)
    assert bool(added) is internal
    for address, host in added[:1]:
        lab.shell(host, f"ip addr add {address}/32 dev lo")

    recovered = run_first(tool, refused.error, "--yes", lab.name)
    ending = next_of(recovered.out)
    assert recovered.code == 10 and "firewall" not in recovered.out + recovered.err, recovered
    steps, announced = (quoted(re.sub(r"-\d{8}-\d{6}", "-TIME", text)) for text in (ending, refused.error))
    assert steps == announced[1:5], ending
    saved = tool.run(*shlex.split(quoted(ending)[0])[1:], cwd=desk)
    assert saved.code == 0 and quoted(saved.out + saved.err) == [], saved
    finish_with_rke(cluster, ending, client)


def test_rkes_login_is_shown_what_root_is_shown(fleet, tmp_path):
    """One member has lost its data, and one its certificate. A probe that gives up under this login changes a fact."""
    lab, as_root = fleet(3, "3.5.16")
    __, as_rke = with_rke_login(lab, as_root)
    lab.shell("etcd2", "docker stop -t 1 etcd; rm -r /var/lib/etcd/member")
    lab.shell("etcd3", f"docker stop -t 1 etcd; mv {rke.SSL} /root/ssl")
    try:
        lab.shell("etcd1", "docker stop -t 1 etcd")
        surveys = []
        for tool in (as_root, as_rke):
            assert tool.run("survey", "--save", str(tmp_path / tool.inventory.stem)).code == 0
            surveys.append(read_saved_survey(tmp_path / tool.inventory.stem).survey)
    finally:
        lab.shell("etcd3", f"mv /root/ssl {rke.SSL}")
    for by_root, by_rke in zip(*(survey.nodes for survey in surveys), strict=True):
        differing = {each.name for each in fields(by_root) if getattr(by_root, each.name) != getattr(by_rke, each.name)}
        assert differing - {"clock_offset", "data", "symptoms"} == {"host", "through"}
        assert replace(by_rke.symptoms, elected_ago=0) == replace(by_root.symptoms, elected_ago=0)
        assert replace(by_rke.data, free=0) == replace(by_root.data, free=0)
