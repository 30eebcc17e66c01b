"""Damaged files on real hosts: named, salvaged on copies, resumed after a kill, and undone."""

import pytest

from fleetrecover.cluster.bumps import BUMP
from fleetrecover.lab.breaks import BREAKAGES
from fleetrecover.lab.damage import tear_database, tear_wal
from fleetrecover.lab.system import wait_until
from tests.e2e.builders import MEMBER
from tests.e2e.faults import killed
from tests.e2e.outages import assert_whole
from tests.e2e.tool import tree_hash
from tests.etcd.damage import last_leaf_short
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]


def damage_of(tool, *options):
    return {
        each["node"]
        for each in tool.run("diagnose", "--json", *options).document["findings"]
        if each["code"] == "data-damaged"
    }


def assembled(report):
    return [step["detail"] for step in report["steps"] if step["step"] == "AssemblePair"]


@pytest.mark.parametrize("runtime", ["systemd", pytest.param("static-pod", marks=pytest.mark.slow)])
def test_a_sole_members_torn_database_is_rebuilt_from_its_wal(fleet, runtime):
    lab, tool = fleet(1, "3.5.16", runtime=runtime)
    acknowledged = lab.client().fill("/torn/", 300)
    BREAKAGES["tear-db"](lab, "etcd1")
    assert damage_of(tool) == {"etcd1"}
    database = lab.host("etcd1").path(f"{MEMBER}/snap/db").read_bytes()
    killed(lab, Point("AssemblePair", "etcd1", "salvage-assemble"), "recover")
    done = tool.recover(lab.name).document
    assert (done["outcome"], assembled(done)) == ("recovered", ["an empty database"])
    assert_whole(lab, tool, acknowledged)
    original = f"/var/lib/etcd.fleetrecover/{done['run']}/original/member"
    assert lab.host("etcd1").path(f"{original}/snap/db").read_bytes() == database
    kept = tree_hash(lab, "etcd1", original)
    undone = tool.run("undo", done["run"], "--yes", lab.name, "--accept-loss", "unknown")
    assert tree_hash(lab, "etcd1", MEMBER) == kept, undone.err


@pytest.mark.slow
def test_one_members_wal_is_combined_with_anothers_database(fleet, tmp_path):
    lab, tool = fleet(3, "3.4.23")
    acknowledged = lab.client().fill("/early/", 300, host="etcd2")
    assert lab.etcdctl("etcd2", "defrag").returncode == 0  # commits the batch that still holds those writes
    lab.flush()
    lab.power_off("etcd2")
    lab.wait_healthy(["etcd1", "etcd3"])
    acknowledged |= lab.client().fill("/late/", 300, host="etcd1")
    lab.power_off("etcd1", "etcd3")
    tear_database(lab.host("etcd1").path(MEMBER))
    lab.wipe("etcd3")
    tear_wal(lab.host("etcd2").path(MEMBER))
    lab.power_on("etcd1", "etcd2", "etcd3")
    saved = str(tmp_path / "survey.json")
    assert tool.run("survey", "--save", saved).code == 0
    assert damage_of(tool) == damage_of(tool, "--from", saved) == {"etcd1", "etcd2"}
    assert len({tool.run("plan", "--json", *more).document["fingerprint"] for more in ((), ("--from", saved))}) == 1
    done = tool.recover(lab.name).document
    assert (done["survivor"]["name"], assembled(done)) == ("etcd1", ["the database of etcd2"])
    assert_whole(lab, tool, acknowledged)
    assert tool.run("clean", done["run"], "--yes", lab.name).code == 0


@pytest.mark.slow
@pytest.mark.parametrize("second_base", [True, False])
def test_a_database_that_passes_is_not_trusted_beside_damaged_ones(fleet, second_base):
    """A restored cluster has no empty base."""
    lab, tool = fleet(3, "3.5.16")
    acknowledged = lab.client().fill("/early/", 300)
    if not second_base:
        assert tool.run("snapshot", "save", "once").code == 0
        assert tool.run("snapshot", "restore", "once", "--replace-living", "--yes", lab.name).code == 0
        assert tool.run("clean", "--finished", "--accept-loss", "unknown", "--yes", lab.name).code == 0
        for host in lab.hosts:
            lab.shell(host.name, "rm -f /opt/rke/etcd-snapshots/*")
    acknowledged |= lab.client().fill("/late/", 100)
    lab.power_off("etcd1", "etcd2", "etcd3")
    for name in ("etcd2", "etcd3"):
        (lab.host(name).path(MEMBER) / "snap/db").write_bytes(bytes(1 << 20))
    lab.power_on("etcd1", "etcd2", "etcd3")
    done = tool.recover(lab.name).document
    assert_whole(lab, tool, acknowledged)
    assert assembled(done) == (["an empty database"] if second_base else [])
    assert (lab.client().put("/after", "x") > BUMP) is not second_base
    refused = tool.run("clean", done["run"], "--yes", lab.name)
    assert ("could not be verified" in " ".join(refused.err.split())) is not second_base, refused.err
    if not second_base:
        assert tool.run("clean", done["run"], "--yes", lab.name, "--accept-loss", "unknown").code == 0


@pytest.mark.slow
def test_a_damaged_member_beside_a_quorum_is_replaced_by_the_first_run(fleet):
    lab, tool = fleet(3, "3.4.23")
    acknowledged = lab.client().fill("/torn/", 300)
    BREAKAGES["tear-wal"](lab, "etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    assert damage_of(tool) == {"etcd3"}
    done = tool.run("recover", "--json", "--yes", lab.name)
    assert (done.code, done.document["remedy"]) == (0, "repair"), done.err
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_restore_says_when_recover_keeps_more(fleet):
    lab, tool = fleet(1, "3.5.16")
    acknowledged = lab.client().fill("/early/", 100)
    assert tool.run("snapshot", "save", "nightly").code == 0
    acknowledged |= lab.client().fill("/late/", 100)
    BREAKAGES["tear-db"](lab, "etcd1")
    unconfirmed = tool.run("snapshot", "restore", "nightly")
    assert "etcd1's WAL has later writes" in " ".join((unconfirmed.out + unconfirmed.err).split())
    [base] = assembled(tool.recover(lab.name).document)
    assert base.startswith("the snapshot etcd1:")
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_hosts_join_a_member_whose_peer_url_is_localhost(fleet):
    """That is what `etcdctl snapshot restore` without flags leaves."""
    lab, tool = fleet(3, "3.4.23")
    acknowledged = lab.client().fill("/restored/", 100)
    lab.shell("etcd1", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/saved.db")
    lab.shell(
        "etcd1",
        "docker exec etcd etcdctl snapshot restore /var/lib/rancher/etcd/saved.db --data-dir=/var/lib/rancher/etcd/new",
    )
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd && rm -rf /var/lib/etcd/member")
    lab.shell("etcd1", "cd /var/lib/etcd && docker stop etcd && rm -r member && mv new/member . && docker start etcd")
    lab.wait_healthy(["etcd1"])
    assert "localhost" in lab.etcdctl("etcd1", "member", "list").stdout
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_wal_that_is_deleted_under_etcd_is_named_and_its_database_restored(fleet):
    lab, tool = fleet(1, "3.5.16")
    acknowledged = lab.client().fill("/kept/", 20_000)
    lab.shell("etcd1", f"docker restart etcd && sleep 1 && rm -r {MEMBER}/wal")  # etcd notices after 30 s
    found = tool.run("diagnose", "--json")
    assert found.code and {"wal-deleted", "data-damaged"} & {each["code"] for each in found.document["findings"]}
    lab.shell("etcd1", "docker restart etcd")
    wait_until(lambda: "wal/ was deleted" in " ".join(tool.run("diagnose").out.split()), "the diagnosis", timeout=120)
    said = tool.run("diagnose")
    assert said.code == 11, said.out
    restored = tool.run("snapshot", "restore", f"etcd1:{MEMBER}/snap/db", "--yes", lab.name)
    assert restored.code == 0, said.out + restored.err
    assert_whole(lab, tool, acknowledged)


def give_raft_snapshot(lab, tool):
    """A restore writes one. A new member then gets the leader's database, and not its WAL."""
    assert tool.run("snapshot", "save", "first").code == 0
    assert tool.run("snapshot", "restore", "first", "--replace-living", "--yes", lab.name).code == 0


def raise_the_alarm(lab):
    lab.wait_healthy()
    link = lab.client().connect("etcd2")
    link.request("POST", "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": 1})
    link.close()


@pytest.mark.slow
def test_under_the_alarm_a_survivor_that_lacks_a_write_is_named_as_lowering_the_revision(fleet):
    lab, tool = fleet(3, "3.4.23")
    give_raft_snapshot(lab, tool)
    lab.client().fill("/same/", 100)
    lab.client().put("/last", "write")
    lab.shell("etcd2", "docker stop etcd")
    last_leaf_short(lab.host("etcd2").path(MEMBER), None)
    lab.shell("etcd2", "docker start etcd")
    raise_the_alarm(lab)
    assert "The revision goes down" in " ".join(tool.run("recover", "--survivor", "etcd2").err.split())


@pytest.mark.slow
def test_under_the_alarm_three_contents_are_settled_by_the_survivor(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.30")
    give_raft_snapshot(lab, tool)
    acknowledged = lab.client().fill("/same/", 100)
    lab.client().put("/odd", "as-it-was-written")
    for name in ("etcd1", "etcd3"):
        lab.wait_healthy()
        lab.shell(name, "docker stop etcd")
        database = lab.host(name).path(f"{MEMBER}/snap/db")
        database.write_bytes(database.read_bytes().replace(b"as-it-was-written", f"changed-on-{name}!".encode()))
        lab.shell(name, "docker start etcd")
    raise_the_alarm(lab)
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20 and " ".join(refused.err.split()).count("has hash") == 3, refused.err
    assert tool.run("survey", "--save", str(tmp_path / "survey.json")).code == 0
    offline = tool.run("plan", "--from", str(tmp_path / "survey.json"), "--survivor", "etcd2", "--json").document
    assert offline["fingerprint"] == tool.run("plan", "--survivor", "etcd2", "--json").document["fingerprint"]
    killed(lab, Point("RemoveMember", "etcd2", "member-remove"), "recover", "--survivor", "etcd2")
    assert tool.recover(lab.name, "--survivor", "etcd2").document["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged | {"/odd": "as-it-was-written"})
