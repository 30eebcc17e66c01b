"""A snapshot alone brings a cluster back on real hosts that have no etcd."""

import json
import shutil
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.lab import rke
from tests.e2e.advice import with_rke_login
from tests.e2e.snapshots import DIRECTORY, content, empty_hosts, restored, saved, wait
from tests.e2e.tool import original_containers
from tests.snapshots.files import rke_state, zip_of

pytestmark = [pytest.mark.lab, pytest.mark.slow]

STORED = Path(__file__).parents[1] / "compat" / "stored"


def test_a_scheduled_snapshot_recreates_the_same_containers(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/k/", 30, 30)
    keys, before = content(lab, "etcd1"), original_containers(lab)
    assert tool.run("snapshot", "schedule", "--every", "1h").code == 0
    wait(lambda: "saved" in lab.shell("etcd2", "cat /opt/rke/fleetrecover/state || true"), 90)
    assert tool.run("snapshot", "unschedule").code == 0
    copies = shutil.copytree(lab.host("etcd2").path(DIRECTORY), tmp_path / "copies")
    [file] = copies.glob("fleetrecover-r_*")
    empty_hosts(lab)
    key = f"/etc/kubernetes/ssl/{lab.state.hosts[2].certificate}-key.pem"
    for host in lab.hosts:
        lab.shell(host.name, "mv /etc/kubernetes/ssl /root/ssl")
    refused = tool.run("snapshot", "restore", str(file), "--yes", lab.name, "--json")
    assert refused.code == 20, refused.err
    assert "etcd3 lacks" in refused.out, refused.err
    assert key in refused.out, refused.err
    assert lab.shell("etcd1", "ls -d /var/lib/etcd* 2>/dev/null || true") == ""
    for host in lab.hosts:
        lab.shell(host.name, "mv /root/ssl /etc/kubernetes/ssl")
    restored(tool, lab, str(file))
    assert [content(lab, host.name) for host in lab.hosts] == [keys] * 3
    assert original_containers(lab) == before


def test_rkes_prefix_path_decides_where_the_data_goes(fleet, tmp_path):
    lab, tool = with_rke_login(*fleet(3, "3.5.16"))
    with zipfile.ZipFile(STORED / "8c61c399" / "snapshot.zip") as packed:
        database = packed.read(packed.namelist()[0])
    state = rke_state(rke.rke_etcd_image_name("3.5.16"), {}, prefix="/opt/rke")
    (tmp_path / "s.zip").write_bytes(zip_of(("/backup/s", database), ("/etc/kubernetes/s.rkestate", state)))
    empty_hosts(lab)
    for host in lab.hosts:
        lab.shell(host.name, "mkdir -p /opt/rke/etc && cp -a /etc/kubernetes /opt/rke/etc/")
    try:
        assert restored(tool, lab, str(tmp_path / "s.zip"))["snapshot"]["revision"] == 21
        assert lab.shell("etcd2", "ls -d /opt/rke/var/lib/etcd/member /var/lib/etcd* || true").split() == [
            "/opt/rke/var/lib/etcd/member"
        ]
        # Once the containers are removed, only the snapshot says where the data is.
        lab.client().fill("/since/", 20)
        [keys, *__] = [content(lab, host.name) for host in lab.hosts]
        lab.shell("etcd1", f"mkdir -p {DIRECTORY}")
        lab.write("etcd1", f"{DIRECTORY}/s.zip", (tmp_path / "s.zip").read_bytes())
        for host in lab.hosts:
            lab.remove_etcd(host.name)
        assert tool.run("diagnose", "--json").document["survivor"]["proof"] == "provably-complete"
        assert tool.recover(lab.name).code == 0
        assert [content(lab, host.name) for host in lab.hosts] == [keys] * 3
    finally:
        empty_hosts(lab)


@pytest.mark.parametrize("release", ["2ededf37", "8c61c399"])
def test_a_snapshot_of_an_earlier_release_lists_and_restores(fleet, tmp_path, release):
    lab, tool = fleet(3, "3.4.23")
    shutil.copy(STORED / release / "snapshot.zip", tmp_path)
    empty_hosts(lab)
    [row] = tool.run("snapshot", "list", "--local", str(tmp_path), "--json").document["snapshots"]
    assert (row["state"], row["revision"]) == ("whole", 21)
    done = restored(tool, lab, "snapshot", "--local", str(tmp_path), "--image", rke.rke_etcd_image_name("3.4.23"))
    assert (len(done["members"]), len(content(lab, "etcd3"))) == (3, row["keys"])
    members = json.loads(lab.etcdctl("etcd1", "member", "list", "-w", "json").stdout)["members"]
    assert sorted(member["name"] for member in members) == ["etcd-etcd1", "etcd-etcd2", "etcd-etcd3"]


def test_a_retired_machine_tests_a_snapshot_while_the_cluster_serves(fleet, tmp_path):
    """The manual's steps in "Retire a machine", and then those in "Test a snapshot"."""
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/k/", 30, 30)
    keys = content(lab, "etcd1")
    settings, *staying, retired = lab.inventory.read_text().split("[[hosts]]")
    production, spare = replace(tool, inventory=tmp_path / "hosts.toml"), tmp_path / "spare.toml"
    production.inventory.write_text("[[hosts]]".join([settings, *staying]))
    spare.write_text(settings.replace(f'"{lab.name}"', '"spare"') + "[[hosts]]" + retired)

    lab.power_off("etcd3")
    assert tool.recover(lab.name, "--dead", "etcd3").code == 10
    verified = production.run("verify")
    assert verified.code == 0, verified.out + verified.err
    cleaned = production.run("clean", "--finished", "--yes", lab.name)
    assert cleaned.code == 0, cleaned.out + cleaned.err

    saved(production, "nightly")
    file = shutil.copy(lab.host("etcd1").path(f"{DIRECTORY}/nightly.zip"), tmp_path)
    lab.power_on("etcd3")
    empty_hosts(lab, "etcd3")
    with lab.client().writer(threads=1, hosts=("etcd1", "etcd2")) as writer:
        writer.wait_for(1)
        restores = [
            production.run("snapshot", "restore", file, "--inventory", str(spare), *options)
            for options in (["--dry-run"], ["--yes", "spare"])
        ]

    assert [ran.code for ran in restores] == [0, 0], restores
    assert content(lab, "etcd3") == keys
    old, new = (json.loads(lab.etcdctl(host, "member", "list", "-w", "json").stdout) for host in ("etcd1", "etcd3"))
    assert (len(old["members"]), len(new["members"])) == (2, 1)
    assert old["header"]["cluster_id"] != new["header"]["cluster_id"]
    assert lab.client().verify(writer.acknowledged, "etcd1").is_intact
    assert production.run("verify").code == 0
