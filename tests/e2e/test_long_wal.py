"""A cluster with a long WAL is diagnosed and recovered without sending that WAL, and with one isolated boot."""

from contextlib import closing
from dataclasses import replace

import pytest

from benchmarks.recovery import linked, lose_most
from fleetrecover import limits
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.diagnosis.verification import expect_all_hosts_as_members
from fleetrecover.etcd.wal import Bookmark
from fleetrecover.flows.verification import verify_cluster
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.remote import carrier, open_transport
from fleetrecover.shell.probes import parse_proof

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.parametrize("version", ["3.3.25", "3.5.16"])
def test_the_wal_stays_on_its_host_and_is_replayed_once(fleet, version):
    lab, tool = fleet(3, version)
    lab.client().fill("/bulk/", 4000, 10_000)
    lab.client().compact()
    with linked(lab, 0, 0) as (path, moved):
        tool = replace(tool, inventory=path / "hosts.toml")
        assert tool.run("diagnose").code == 0
        assert moved() < 1_000_000
        acknowledged, survivor = lose_most(lab)
        ran = tool.recover(lab.name, "--method", "reset")
        assert moved() < 4_000_000
    assert not lab.client().verify(acknowledged, survivor).missing
    run = ran.document["run"]
    events = lab.shell(survivor, "docker events --since 1 --until 0s --filter event=start")
    assert events.count(f"name=etcd-quarantine-{run}") == 1

    # The keys are compared with those of the isolated boot, also after clients have changed them.
    lab.client().put("/bulk/later", "x")
    proof = parse_proof(lab.shell(survivor, f"cat /var/lib/etcd.fleetrecover/{run}/proof.json"))
    inventory = load_fleet(lab.inventory)

    def compared(proof):
        with closing(open_transport(inventory, inventory.hosts)) as transport:
            _, found = verify_cluster(
                inventory, transport, lambda survey: replace(expect_all_hosts_as_members(survey), proof=proof)
            )
        return next(check for check in found.checks if check.name == "revision")

    assert proof.bump and "matches the survivor's" in compared(proof).detail
    assert not compared(replace(proof, hash=proof.hash + 1)).ok


def test_recover_from_connects_to_the_peers_before_it_reads_the_wal_and_reads_that_once(fleet, tmp_path, monkeypatch):
    lab, _ = fleet(3, "3.4.23")
    lab.client().fill("/bulk/", 4000, 10_000)
    _, survivor = lose_most(lab)
    events, connect, finish = [], carrier.connect_to, Bookmark._fetch_and_read_log

    def read(bookmark, reader, needed, fetch):
        events.append("rest of the WAL" if reader.names else "whole WAL")
        return finish(bookmark, reader, needed, fetch)

    monkeypatch.setattr(carrier, "connect_to", lambda target: events.append("connect") or connect(target))
    monkeypatch.setattr(Bookmark, "_fetch_and_read_log", read)
    monkeypatch.setattr(limits, "FRESH", 600)
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    with linked(lab, 0, 0) as (path, _):
        monkeypatch.setenv("FLEETRECOVER_SSH_CONFIG", str(path / "ssh_config"))
        assert root.run_command_line(["recover", "--from", lab.host(survivor).address, "--dry-run"]) == 0
    assert events == [*["connect"] * 3, "whole WAL", "rest of the WAL"]


def test_the_tasks_of_one_fab_command_read_the_wal_once(fleet, tmp_path, monkeypatch):
    lab, _ = fleet(3, "3.4.23")
    lab.client().fill("/bulk/", 4000, 10_000)
    acknowledged, survivor = lose_most(lab)
    whole, finish = [], Bookmark._fetch_and_read_log

    def read(bookmark, reader, needed, fetch):
        if not reader.names:
            whole.append(needed)
        return finish(bookmark, reader, needed, fetch)

    monkeypatch.setattr(Bookmark, "_fetch_and_read_log", read)
    monkeypatch.setattr(settings, "bookmarks", {})
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    for task in ("fence", "keep-data", "reset", "start"):
        assert root.run_command_line(["--inventory", str(lab.inventory), "step", task, "--yes", lab.name]) == 0
    assert len(whole) == 1
    assert not lab.client().verify(acknowledged, survivor).missing
