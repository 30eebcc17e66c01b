"""Snapshots that are taken regularly, and those that are removed: never the last good one, never without quorum."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import DIRECTORY, destroy, restored, saved, wait
from tests.machine import unavailable

pytestmark = pytest.mark.lab


def test_schedule_unschedule_and_prune_on_one_member(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    directory = lab.host("etcd1").path(DIRECTORY)
    assert tool.run("snapshot", "schedule", "--every", "3s", "--keep", "3").code == 0
    assert any(directory.glob("fleetrecover-r_*"))
    assert tool.run("snapshot", "unschedule").code == 0
    assert not lab.host("etcd1").path("/opt/rke/fleetrecover/snapshot.sh").exists()
    for name in ("night-1", "night-2"):
        lab.client().put(f"/{name}", "1")
        saved(tool, name)
    # An idle cluster gives several files of one content, which count as one snapshot.
    scheduled_files = sorted(directory.glob("fleetrecover-r_*"))
    last_scheduled = [path.name for path in scheduled_files if path.read_bytes() == scheduled_files[-1].read_bytes()]
    pruned = tool.run("snapshot", "prune", "--keep", "1", "--by-hand", "--yes", lab.name)
    assert pruned.code == 0, pruned.err
    assert sorted(path.name for path in directory.glob("[!.]*")) == [*last_scheduled, "night-2.zip"]


@pytest.mark.slow
def test_prune_removes_only_old_intact_snapshots_and_needs_quorum(fleet: Fleet) -> None:
    """Only whole ones beyond the newest go, on every node; damaged and foreign files stay; without quorum nothing goes."""
    lab, tool = fleet(3)
    for number in range(3):
        lab.client().fill(f"/{number}/", 10, 100)
        saved(tool, f"s{number}")
    lab.host("etcd2").path(f"{DIRECTORY}/damaged.zip").write_bytes(b"PK\x03\x04")
    lab.host("etcd3").path(f"{DIRECTORY}/notes.txt").write_bytes(b"somebody else's")

    def names() -> list[set[str]]:
        return [{path.name for path in lab.host(host.name).path(DIRECTORY).iterdir()} for host in lab.hosts]

    refused = tool.run("snapshot", "prune", "--keep", "2", "--by-hand", "--json")
    assert refused.code == 20, "nobody said yes"
    whole = {f"s{number}.zip" for number in range(3)}
    assert names() == [whole, whole | {"damaged.zip"}, whole | {"notes.txt"}]
    young = tool.run("snapshot", "prune", "--keep", "1", "--for", "1d", "--yes", lab.name, "--json")
    assert (young.code, young.document["removed"]) == (0, [])
    named = tool.run("snapshot", "prune", "--keep", "2", "--yes", lab.name, "--json")
    assert (named.code, named.document["removed"]) == (0, []), "somebody has given it a name"
    ran = tool.run("snapshot", "prune", "--keep", "2", "--by-hand", "--yes", lab.name, "--json")
    assert ran.code == 0, ran.err
    assert [name for row in ran.document["removed"] for name in row["names"]] == ["s0.zip"]
    whole -= {"s0.zip"}
    assert names() == [whole, whole | {"damaged.zip"}, whole | {"notes.txt"}]
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker kill etcd >/dev/null")
    lost = tool.run("snapshot", "prune", "--keep", "1", "--yes", lab.name, "--json")
    assert lost.code == 20, lost.err
    assert "quorum" in lost.err
    assert names() == [whole, whole | {"damaged.zip"}, whole | {"notes.txt"}]


@pytest.mark.slow
def test_the_schedule_prunes_nothing_without_quorum_and_resumes_afterwards(fleet: Fleet) -> None:
    """Every 3 s, keep 3: three are kept; without quorum nothing is removed; after it, it goes on by itself."""
    lab, tool = fleet(3)
    lab.client().fill("/k/", 20, 20)
    for host in lab.hosts:
        lab.host(host.name).path(f"{DIRECTORY}/c-abcde-rl-xyz").write_bytes(b"somebody else's")
    ran = tool.run("snapshot", "schedule", "--every", "3s", "--keep", "3")
    assert ran.code == 0, ran.err

    def ours(name: str) -> list[str]:
        return lab.shell(name, f"ls {DIRECTORY} | grep fleetrecover-r_ || true").split()

    def failures() -> int:
        state = lab.shell("etcd1", "cat /opt/rke/fleetrecover/state")
        return int(dict(line.split("=", 1) for line in state.splitlines())["failures"])

    wait(lambda: all(len(ours(host.name)) == 3 for host in lab.hosts) and bool(ours("etcd1")), 90)
    first = ours("etcd1")
    wait(lambda: not set(first) & set(ours("etcd1")), 90)
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop -t 5 etcd >/dev/null")
    wait(lambda: "failed" in lab.shell("etcd1", "cat /opt/rke/fleetrecover/state"), 60)
    kept, tried = ours("etcd1"), failures()
    wait(lambda: failures() >= tried + 1, 90)
    assert ours("etcd1") == kept and len(kept) == 3
    ran = tool.run("snapshot", "status", "--json")
    assert ran.code == 10
    assert "quorum" in next(n["problem"] for n in ran.document["nodes"] if n["node"] == "etcd1")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker start etcd >/dev/null")
    lab.wait_healthy([host.name for host in lab.hosts])
    wait(lambda: not set(kept) & set(ours("etcd1")) and len(ours("etcd1")) == 3, 90)
    ran = tool.run("snapshot", "unschedule", "--json")
    assert ran.code == 0
    assert not any(node["installed"] for node in ran.document["nodes"])
    for host in lab.hosts:
        wait(lambda host=host: not lab.shell(host.name, "pgrep -f '[s]napshot.sh' || true"), 30)  # type: ignore[misc]
        assert not lab.host(host.name).path("/opt/rke/fleetrecover/snapshot.sh").exists()
        assert len(ours(host.name)) >= 3, "what was taken stays"
    for host in lab.hosts:
        assert lab.host(host.name).path(f"{DIRECTORY}/c-abcde-rl-xyz").exists()
    rows = tool.run("snapshot", "list", "--json").document["snapshots"]
    assert all(row["state"] == "whole" for row in rows if row["names"][0].startswith("fleetrecover-r_"))


def scheduled(lab, host="etcd1"):
    return {path.name for path in lab.host(host).path(DIRECTORY).glob("fleetrecover-r_*")}


def take_next(lab, host="etcd1"):
    lab.shell(host, "sh /opt/rke/fleetrecover/snapshot.sh")


def assert_snapshot_after_power_cut(lab, tool, means):
    ran = tool.run("snapshot", "schedule", "--every", "20s", "--json")
    assert (ran.code, ran.document["nodes"][0]["means"]) == (0, means), ran.err
    lab.power_off("etcd1")
    before = scheduled(lab)
    lab.power_on("etcd1")
    wait(lambda: bool(scheduled(lab) - before), 400)
    assert before
    assert tool.run("snapshot", "unschedule").code == 0


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_systemd_timer_takes_the_next_snapshot_after_a_reboot(fleet: Fleet) -> None:
    lab, tool = fleet(1, runtime="systemd")
    lab.flush()
    assert_snapshot_after_power_cut(lab, tool, "systemd")


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_cron_takes_the_next_snapshot_after_a_reboot_and_runs_the_documented_check(fleet: Fleet) -> None:
    """The check is a script in pipx's place that records its arguments. test_pages.py runs the real command."""
    if shutil.which("cron") is None:
        unavailable("needs cron")
    lab, tool = fleet(1)
    page = (Path(__file__).parents[2] / "docs/check.md").read_text()
    [entry] = re.findall(r"```text\n([^`]*\*/15 [^`]*)```", page)
    # The host's root is an overlay of this machine's, whose jobs must not run there.
    lab.shell("etcd1", "rm -f /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/*; mkdir -p /root/.local/bin")
    lab.write("etcd1", "/root/.local/bin/fleetrecover", b'#!/bin/sh\necho "$*" >>/root/checked\n', "755")
    lab.write("etcd1", "/etc/cron.d/fleetrecover", entry.replace("*/15", "*").encode())
    lab.write("etcd1", "/etc/lab.local", b"/usr/sbin/cron\n")
    try:
        lab.shell("etcd1", "sh /etc/lab.local")
        lab.flush()
        assert_snapshot_after_power_cut(lab, tool, "cron")
        assert "check --inventory" in lab.shell("etcd1", "cat /root/checked")
    finally:
        lab.shell(
            "etcd1", 'rm -rf /etc/lab.local /etc/cron.d/* /root/.local /root/checked; kill "$(cat /run/crond.pid)"'
        )


@pytest.mark.slow
def test_a_snapshot_ahead_of_a_restore_stays_until_the_advice_is_typed(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    lab.client().put("/kept", "1")
    assert tool.run("snapshot", "schedule", "--keep", "2").code == 0
    [first] = scheduled(lab)
    lab.client().put("/lost", "1")
    take_next(lab)
    [ahead] = scheduled(lab) - {first}
    restored(tool, lab, first, "--replace-living")
    lab.client().fill("/new/", 10)
    for _ in range(2):
        take_next(lab)
    assert scheduled(lab) & {first, ahead} == {ahead}
    assert tool.run("snapshot", "schedule", "--keep", "2").code == 0
    take_next(lab)
    assert ahead in scheduled(lab)
    advice = tool.run("snapshot", "status").out.split("`")[1]
    subprocess.run(advice, shell=True, stdin=subprocess.DEVNULL, check=True)
    assert ahead not in scheduled(lab)
    assert tool.run("snapshot", "status").code == 0
    assert tool.run("snapshot", "unschedule").code == 0


@pytest.mark.slow
def test_a_wipe_marks_the_snapshots_and_a_restart_defragmentation_or_reseed_does_not(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.16")
    hosts = [host.name for host in lab.hosts]
    lab.client().fill("/k/", 10)
    assert tool.run("snapshot", "schedule", "--keep", "1").code == 0
    assert lab.etcdctl("etcd1", "defrag").returncode == 0
    lab.shell("etcd1", "docker restart etcd")
    lab.wait_healthy(hosts)
    take_next(lab)
    destroy(lab, "etcd2", "etcd3")
    assert tool.run("recover", "--yes", lab.name).code == 0
    assert tool.run("clean", "--finished", "--yes", lab.name).code == 0
    for host in hosts:
        take_next(lab, host)
    assert tool.run("snapshot", "status").code == 0

    before = scheduled(lab)
    destroy(lab)
    for host in hosts:
        lab.shell(host, "docker start etcd")
    lab.wait_healthy(hosts)
    # No test can write past a raised revision, and the birth time alone must show the wipe.
    lab.shell("etcd1", "sed -i 's/^most=.*/most=1/; s/^term=.*/term=1/' /opt/rke/fleetrecover/state")
    take_next(lab)
    assert before < scheduled(lab)
    assert tool.run("snapshot", "unschedule").code == 0


@pytest.mark.slow
def test_a_recovery_keeps_a_snapshot_of_lost_writes_and_advises_a_schedule_for_a_replaced_host(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    lab.client().fill("/k/", 10)
    assert tool.run("snapshot", "schedule", "--every", "1h", "--keep", "1").code == 0
    behind = scheduled(lab)
    lab.shell("etcd1", "docker stop etcd")
    lab.wait_healthy(["etcd2", "etcd3"])
    assert lab.etcdctl("etcd2", "put", "/lost", "1").returncode == 0
    take_next(lab, "etcd2")
    ahead = scheduled(lab, "etcd2")
    for host in ("etcd2", "etcd3"):
        lab.remove_etcd(host)
        lab.wipe(host)
    lab.shell("etcd3", 'kill "$(cut -d- -f1 /opt/rke/fleetrecover/loop.pid)"; rm -rf /opt/rke/*')
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 0 and "missing on etcd3" in " ".join(ran.out.split()), ran.err + ran.out
    [advice] = re.findall(r"fleetrecover (snapshot schedule[^`\n]*)", ran.out)
    nodes = tool.run(*advice.split(), "--json").document["nodes"]
    assert [(node["every"], node["keep"], node["outcome"]) for node in nodes] == [(3600, 1, "saved")] * 3
    for host in ("etcd1", "etcd2"):
        take_next(lab, host)
    assert ahead < scheduled(lab, "etcd2") and not behind & scheduled(lab)
    assert tool.run("snapshot", "unschedule").code == 0


@pytest.mark.slow
def test_a_snapshot_is_unpacked_once_and_later_damage_still_stops_its_pruning(fleet: Fleet, tmp_path) -> None:
    lab, tool = fleet(1)
    for number in range(4):
        lab.client().fill(f"/{number}/", 10, 100)
        saved(tool, f"s{number}")

    def unpacks(*words: str) -> bool:
        trace = tmp_path / f"{len(list(tmp_path.glob('*.trace')))}.trace"
        assert tool.run(*words, "--trace", str(trace)).code in (0, 10)
        return "snapshot-facts" in trace.read_text()

    assert unpacks("snapshot", "list")
    assert not any([unpacks("check"), unpacks("diagnose"), unpacks("snapshot", "list")])
    assert not unpacks("snapshot", "prune", "--keep", "4", "--by-hand", "--yes", lab.name)
    directory = lab.host("etcd1").path(DIRECTORY)
    newest = f"{DIRECTORY}/s3.zip"
    lab.shell("etcd1", f"cp -p {newest} /root/was; dd if=/dev/zero of={newest} bs=1 seek=200 count=50 conv=notrunc")
    lab.shell("etcd1", f"touch -r /root/was {newest}; rm /root/was")
    assert tool.run("snapshot", "prune", "--keep", "1", "--by-hand", "--yes", lab.name).code == 0
    assert sorted(path.name for path in directory.glob("[!.]*")) == ["s2.zip", "s3.zip"]


@pytest.mark.slow
def test_hosts_without_a_scheduler_share_one_note(fleet: Fleet) -> None:
    _, tool = fleet(3)
    ran = tool.run("snapshot", "schedule")
    assert tool.run("snapshot", "unschedule").code == ran.code == 0
    assert ran.err.count("neither systemd nor cron") == ran.err.count("etcd1, etcd2, etcd3 have neither") == 1
