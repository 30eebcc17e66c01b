"""`clean` on real hosts, where the backups are compared with a cluster whose clients have gone on writing."""

import re

import pytest

from tests.e2e.advice import quoted, run_first
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import saved

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.parametrize("extra", [0, 20], ids=["nothing of its own", "keys of its own"])
def test_a_returned_members_backup_is_judged_by_its_keys_once_the_reset_is_cleaned(fleet: Fleet, extra: int) -> None:
    lab, tool = fleet(3, "3.4.23")
    yes = ("--yes", lab.name)
    lab.client().fill("/shared/", 30)
    lab.shell("etcd1", "docker stop etcd")
    lab.wait_healthy(["etcd2", "etcd3"])
    for number in range(extra):
        lab.client().put(f"/own/{number}", "x", "etcd2")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop -t 3 etcd")
    lab.power_off("etcd2", "etcd3")
    reset = tool.run("recover", "--dead", "etcd2,etcd3", "--method", "reset", *yes, "--json")
    assert reset.code == 10, reset.err
    # As an earlier release recorded it, without the survivor's last index.
    lab.shell("etcd1", 'cd /var/lib/etcd.fleetrecover/r* && sed -i \'s/"last"/"other"/\' proof.json finished')
    lab.client().fill("/later/", 30, host="etcd1")
    lab.power_on("etcd2", "etcd3")
    repair = tool.run("recover", *(["--survivor", "etcd1"] if extra else []), *yes, "--json")
    assert repair.code == 0, repair.err
    if extra:
        assert repair.document["losses"]["totals"] == {"removed": extra, "reverted": 0, "restored": 0}
    if extra:
        both = tool.run("clean", "--finished", *yes)
        assert both.code == 20 and "is 20 revisions ahead" in " ".join(both.err.split()), both.err
    first = tool.run("clean", reset.document["run"], *yes)
    assert first.code == 0, first.err
    second = tool.run("clean", repair.document["run"], *yes)
    assert second.code == (20 if extra else 0), second.err
    if extra:
        assert "at least 20 keys" in " ".join(second.err.split())
        assert "original" in lab.shell("etcd2", "ls /var/lib/etcd.fleetrecover/*")
        [accepted] = re.findall(r"--accept-loss ([\d,]*unknown)", " ".join(second.err.split()))
        assert tool.run("clean", repair.document["run"], "--accept-loss", accepted, *yes).code == 0


@pytest.mark.parametrize("method", ["reset", "reseed"])
def test_writes_that_are_only_in_a_backups_wal_need_no_option_if_the_survivor_had_them(fleet, method):
    lab, tool = fleet(3, "3.5.16")
    yes, dead = ("--yes", lab.name), ("etcd2", "etcd3")
    database = "/var/lib/etcd/member/snap/db"
    lab.shell("etcd2", f"cp {database} /root/db")
    lab.client().fill("/shared/", 30, host="etcd2")
    lab.client().count("/shared/", "etcd1")
    lab.kill_etcd("etcd1", *dead)
    lab.shell("etcd2", f"docker stop -t 1 etcd; cp /root/db {database}")
    for name in dead:
        lab.shell(name, "docker stop -t 1 etcd")
        lab.cut(name)
    recovered = tool.run("recover", "--dead", ",".join(dead), "--method", method, *yes)
    assert recovered.code == 10, recovered.err
    lab.client().delete("/shared/", "etcd1")
    for name in dead:
        lab.reconnect(name)
    repaired = tool.run("recover", *yes)
    assert repaired.code == 0 and "undelete" not in repaired.out, repaired.err
    cleaned = tool.run("clean", "--finished", *yes)
    assert cleaned.code == 0, cleaned.err


@pytest.mark.parametrize("command", ["reset", "reseed", "repair", "restore"])
def test_clean_needs_no_option_after_clients_have_deleted_the_backups_keys(fleet: Fleet, command: str) -> None:
    lab, tool = fleet(3, "3.4.23")
    yes = ("--yes", lab.name)
    lab.client().fill("/old/", 30)
    if command == "restore":
        saved = tool.run("snapshot", "save", "before")
        assert saved.code == 0, saved.err
        ran = tool.run("snapshot", "restore", "before", "--replace-living", *yes)
    elif command == "repair":
        lab.shell("etcd3", "docker stop etcd; rm /var/lib/etcd/member/wal/*.wal")
        ran = tool.run("recover", *yes)
    else:
        for name in ("etcd2", "etcd3"):
            lab.shell(name, "docker stop -t 1 etcd")  # if Docker restarts it empty, it can bootstrap and rejoin
            lab.wipe(name)
        ran = tool.run("recover", "--method", command, *yes)
    assert ran.code == 0, ran.err
    lab.client().delete("/old/")
    lab.client().put("/new", "x")
    lab.client().compact()
    cleaned = tool.run("clean", "--finished", *yes)
    assert cleaned.code == 0 and "Deleted the backups" in cleaned.out, cleaned.err


def test_the_clean_that_a_restore_prints_names_the_option_that_it_needs(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    name = saved(tool, "before")["name"]
    lab.client().fill("/later/", 7)
    restored = tool.run("snapshot", "restore", name, "--replace-living", "--yes", lab.name)
    assert "--accept-loss" not in restored.out
    refused = run_first(tool, restored.out.partition("Delete backups:")[2], "--yes", lab.name)
    assert refused.code == 20
    offer = next(f"`{each}`" for each in quoted(refused.error) if "--accept-loss" in each)
    assert run_first(tool, offer, "--yes", lab.name).code == 0
