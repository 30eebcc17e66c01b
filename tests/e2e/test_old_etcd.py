"""The etcd of RKE1's years on real hosts: 3.2 has no `hashkv` and no learners, and 3.4.3 cannot promote the first learner."""

from pathlib import Path

import pytest

from fleetrecover.lab import conda, packages
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, lose_most
from tests.e2e.snapshots import saved
from tests.e2e.tool import original_containers
from tests.etcd.damage import freelist_zeroed
from tests.harness.fault_matrix import picture

pytestmark = pytest.mark.lab


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "method"), [("3.2.21", "reseed"), ("3.2.21", "reset"), ("3.3.10", "reseed"), ("3.4.3", "reset")]
)
def test_old_etcd_recovers_from_two_disks_lost_under_load_and_is_undone(
    fleet: Fleet, version: str, method: str
) -> None:
    lab, tool = fleet(3, version)
    before = original_containers(lab)
    acknowledged, leader, _ = lose_most(lab)
    was = {host.name: picture(lab, host.name) for host in lab.hosts}
    done = tool.recover(lab.name, "--method", method).document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
    assert "Promote" not in {step["step"] for step in done["steps"]}
    assert_whole(lab, tool, acknowledged)
    assert original_containers(lab) == before
    undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert {host.name: picture(lab, host.name) for host in lab.hosts} == was


@pytest.mark.slow
def test_repair_and_restore_on_3_2(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.2.21")
    keys = lab.client().fill("/before/", 1200)
    lab.shell("etcd3", "docker stop etcd && rm -rf /var/lib/etcd/member")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, keys)
    saved(tool, "before")
    assert lab.etcdctl("etcd1", "del", "/before/", "--prefix").returncode == 0
    restored = tool.run("snapshot", "restore", "before", "--replace-living", "--yes", lab.name)
    assert restored.code == 0, restored.err
    assert_whole(lab, tool, keys)


@pytest.mark.slow
@pytest.mark.parametrize(("members", "remedy"), [(3, "repair"), (1, "reset")])
def test_one_run_recovers_a_member_with_a_damaged_list_of_free_pages(fleet: Fleet, members: int, remedy: str) -> None:
    lab, tool = fleet(members, "3.2.21")
    keys = lab.client().fill("/before/", 300)
    lab.shell("etcd1", "docker stop etcd")
    freelist_zeroed(lab.host("etcd1").path("/var/lib/etcd/member"), None)
    lab.shell("etcd1", "docker start etcd")
    if members > 1:
        lab.wait_healthy(["etcd2", "etcd3"])
    done = tool.run("recover", "--json", "--yes", lab.name)
    assert (done.code, done.document["remedy"]) == (0, remedy), done.err
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_3_1_is_refused_with_nothing_changed(fleet: Fleet, tmp_path: Path) -> None:
    conda.install_conda_packages(["etcd==3.1.16"], tmp_path / "etcd")
    lab, tool = fleet(3, packages.cache_custom_etcd_build(tmp_path / "etcd/bin"))
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd && rm -rf /var/lib/etcd/member")
    started = lab.shell("etcd1", "docker inspect -f '{{.State.Status}} {{.State.StartedAt}}' etcd")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "supports etcd 3.2 to 3.7" in " ".join(refused.err.split())
    assert lab.shell("etcd1", "docker inspect -f '{{.State.Status}} {{.State.StartedAt}}' etcd") == started
