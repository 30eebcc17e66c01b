"""From a bucket back to a cluster on new hosts, with a real S3 server on loopback."""

import re
import zipfile

import pytest

from fleetrecover.lab import rke
from tests.e2e.snapshots import DIRECTORY, content, empty_hosts, restored, saved
from tests.e2e.tool import Tool
from tests.schemas import check
from tests.snapshots.files import rke_state, zip_of
from tests.snapshots.s3 import serving

pytestmark = [pytest.mark.lab, pytest.mark.slow]

VERSION = "3.5.16"


@pytest.fixture
def server(tmp_path, monkeypatch):
    with serving(tmp_path, monkeypatch, tls=True) as running:
        yield running


def with_bucket(lab, server, tmp_path):
    inventory = tmp_path / f"{lab.name}.toml"
    inventory.write_text(lab.inventory.read_text() + server.table)
    return Tool(inventory, tmp_path / "state")


def test_every_key_comes_back_on_hosts_with_other_addresses(fleet, labs, server, tmp_path):
    """First from our own upload, then from a zip in RKE's layout that holds RKE's state file."""
    old, _ = fleet(2, VERSION)
    old.client().fill("/k/", 300, 100)
    keys, nodes = content(old, "etcd1"), {spec.address: spec.hostname for spec in old.state.hosts}
    taken = saved(with_bucket(old, server, tmp_path), "nightly")
    check("snapshot-save", taken)
    assert taken["uploaded"] == "s3://backups/prod/nightly.zip"
    old.shell("etcd1", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/by-rke")
    database, name = old.host("etcd1").path("/var/lib/etcd/by-rke").read_bytes(), "2020-01-01T00:00:00Z_etcd"
    state = rke_state(rke.rke_etcd_image_name(VERSION), nodes)
    (server.folder / f"{name}.zip").write_bytes(
        zip_of((f"/backup/{name}", database), (f"/etc/kubernetes/{name}.rkestate", state))
    )
    labs.pop("t2").down()

    new, _ = fleet(3, VERSION)
    assert not nodes.keys() & {spec.address for spec in new.state.hosts}
    tool = with_bucket(new, server, tmp_path)
    for wanted in ("nightly", f"s3://backups/prod/{name}.zip"):
        empty_hosts(new)
        restored(tool, new, wanted)
        assert [content(new, host.name) for host in new.hosts] == [keys] * 3
        assert tool.run("verify").code == 0
        assert not [address for address in nodes if address in new.shell("etcd3", "docker inspect etcd")]
    with zipfile.ZipFile(server.folder / "nightly.zip") as ours:
        assert b"PRIVATE" not in ours.comment


def test_list_check_and_prune_see_the_bucket_and_report_a_wrong_key(fleet, server, tmp_path, monkeypatch):
    lab, _ = fleet(3, VERSION)
    tool = with_bucket(lab, server, tmp_path)
    for name in ("night-1", "night-2"):
        lab.client().put(f"/{name}", "x")
        saved(tool, name)
    (server.folder / "theirs.zip").write_bytes((server.folder / "night-1.zip").read_bytes())
    listed = tool.run("snapshot", "list", "--json").document
    check("snapshot-list", listed)
    assert [row["nodes"] for row in listed["snapshots"]] == [["etcd1", "etcd2", "etcd3", "s3://backups"]] * 2
    assert tool.run("snapshot", "prune", "--keep", "1", "--by-hand", "--yes", lab.name).code == 0
    assert sorted(path.name for path in server.folder.iterdir()) == ["night-2.zip", "theirs.zip"]
    for host in lab.hosts:
        lab.shell(host.name, "rm /opt/rke/etcd-snapshots/*")
    checks = {each["name"]: each for each in tool.run("check", "--json").document["checks"]}
    assert checks["snapshots"]["ok"]
    assert [each for each in checks["snapshots"]["findings"] if each["severity"] != "info"] == []

    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "mistyped")
    failed = tool.run("snapshot", "save", "third", "--json")
    assert failed.code == 21
    assert "AWS_SECRET_ACCESS_KEY" in failed.out
    assert lab.shell("etcd1", "ls /opt/rke/etcd-snapshots").split() == ["third.zip"]
    assert tool.run("snapshot", "list").code == 3
    assert "the secret key is wrong" in tool.run("check", "--json").out

    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", server.secret)
    lab.client().put("/later", "x")
    assert tool.run("snapshot", "save", "third").code == 20, "the old file must not pass for a new snapshot"
    [advice] = re.findall(r"fleetrecover (snapshot save[^`\n]*)", failed.err)
    again = tool.run(*advice.split(), "--json")
    assert (again.code, again.document["revision"]) == (0, failed.document["revision"] + 1)
    name = f"{again.document['name']}.zip"
    assert (server.folder / name).read_bytes() == lab.host("etcd2").path(f"{DIRECTORY}/{name}").read_bytes()
