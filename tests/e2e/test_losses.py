"""The objects that a restore, an undo and `--survivor` give up, read from real etcd databases."""

import tarfile

import pytest

from fleetrecover.lab.client import encode_base64
from fleetrecover.shell.etcdctl import KEY_PAGE
from tests import schemas

pytestmark = pytest.mark.lab

VALUE = "value-never-shown"
EXPECTED = {
    ("removed", "deployments", "shop"): ["cart", "web"],
    ("removed", "secrets", "shop"): ["payment-key"],
    ("reverted", "configmaps", "shop"): ["settings"],
    ("restored", "namespaces", None): ["retired"],
}


def write_before(lab):
    for key in ("configmaps/shop/settings", "configmaps/shop/untouched", "namespaces/retired"):
        lab.client().put(f"/registry/{key}", "old", "etcd1")


def write_later(lab):
    client = lab.client()
    for key in ("deployments/shop/web", "deployments/shop/cart", "secrets/shop/payment-key"):
        client.put(f"/registry/{key}", VALUE, "etcd1")
    for key in ("configmaps/shop/settings", "leases/kube-system/kube-scheduler"):
        client.put(f"/registry/{key}", VALUE, "etcd1")
    assert lab.etcdctl("etcd1", "del", "/registry/namespaces/retired").returncode == 0
    key = encode_base64("/registry/configmaps/shop/untouched")
    refused = {
        "compare": [{"key": key, "target": "MOD", "mod_revision": 999_999}],
        "success": [{"request_put": {"key": key, "value": encode_base64(VALUE)}}],
    }
    connection = client.connect("etcd1")
    assert not connection.request("POST", f"{client.api}/kv/txn", refused).get("succeeded")
    connection.close()


def objects(document):
    groups = document["losses"]["groups"]
    return {(g["effect"], g["kind"], g["namespace"]): g["names"] for g in groups if g["kind"] != "keys"}


@pytest.mark.slow
def test_a_restore_and_its_undo_name_the_objects_and_support_drops_them(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.16")
    write_before(lab)
    assert tool.run("snapshot", "save", "before").code == 0
    write_later(lab)
    lab.client().fill("/bulk/", KEY_PAGE + 1, size=10)

    ran = tool.run("snapshot", "restore", "before", "--replace-living", "--json", "--yes", lab.name)
    assert ran.code == 0, ran.err
    schemas.check("snapshot-restore", ran.document)
    assert objects(ran.document) == EXPECTED
    assert ran.document["losses"]["heartbeats"] == 1
    assert "1 secret, 2 deployments in shop; 5,001 keys under /bulk/" in " ".join(ran.err.split())
    assert "payment-key" not in ran.err and VALUE not in ran.err + ran.out

    run, html, ticket, archive = ran.document["run"], tmp_path / "r.html", tmp_path / "r.md", tmp_path / "s.tar.gz"
    report = tool.run("report", run, "--json", "--html", str(html), "--markdown", str(ticket))
    schemas.check("report", report.document)
    for text in (report.out, html.read_text(), ticket.read_text(), tool.run("report", run).out):
        assert "payment-key" in text and VALUE not in text
    assert tool.run("support", run, "-o", str(archive)).code == 0
    with tarfile.open(archive) as files:
        shared = b"".join(files.extractfile(each).read() for each in files).decode()
    assert "5,004 objects" in shared
    assert [word for word in ("payment-key", "shop", "/bulk/") if word in shared] == []

    lab.client().put("/registry/lab.test/widgets/shop/new", VALUE)
    undone = tool.run("undo", run, "-v", "--json", "--yes", lab.name)
    assert undone.code == 0, undone.err
    schemas.check("undo", undone.document)
    assert objects(undone.document)["removed", "widgets.lab.test", "shop"] == ["new"]
    assert objects(undone.document)["restored", "deployments", "shop"] == ["cart", "web"]
    assert "removed widgets.lab.test in shop: new" in undone.err


@pytest.mark.slow
def test_a_survivor_that_is_behind_names_what_only_a_stopped_member_has(fleet):
    lab, tool = fleet(3, "3.4.23")
    write_before(lab)
    assert lab.client().get("/registry/namespaces/retired", "etcd3") == "old"
    lab.shell("etcd3", "docker stop etcd")
    lab.wait_healthy(["etcd1", "etcd2"])
    write_later(lab)
    for name in ("etcd1", "etcd2"):
        lab.shell(name, "docker stop etcd")
    lab.wipe("etcd2")

    assert "losses" not in tool.run("plan", "--json", "--survivor", "etcd1").document
    plan = tool.run("plan", "--json", "--survivor", "etcd3").document
    schemas.check("plan", plan)
    assert (plan["losses"]["source"], plan["losses"]["target"], objects(plan)) == ("etcd1", "etcd3", EXPECTED)
    ran = tool.recover(lab.name, "--survivor", "etcd3")
    schemas.check("recover", ran.document)
    assert objects(ran.document) == EXPECTED
    assert "1 secret, 2 deployments in shop" in " ".join(ran.err.split())
