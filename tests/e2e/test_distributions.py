"""k3s and RKE2, whose etcd is their own, as stand-ins around a real one (`fleetrecover/lab/rancher.py`)."""

import json
import os
import re
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import limits
from fleetrecover.etcd.pages import META_FIELDS, PAGE_HEADER, fnv64a
from fleetrecover.lab import Lab, systemd
from fleetrecover.lab.breaks import BREAKAGES
from fleetrecover.lab.layout import UNITS
from fleetrecover.lab.rancher import INNER, TOKEN
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import type_line
from tests.e2e.builders import as_installed, data, init, release, with_binaries
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.outages import assert_whole, lose_two_at_rest, power_cut
from tests.e2e.tool import Tool, query_leader, tree_hash
from tests.harness.faulty import Point
from tests.terminal import commands_in

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
]


def definitions(lab: Lab, own: str) -> dict[str, str]:
    """Its unit byte for byte, and all of ours that lies beside it."""
    script = f"""
sha256sum /etc/systemd/system/{UNITS[own]}.service
find /etc/systemd/system /run/systemd/system -name '*fleetrecover*' | sort
find /var/lib/fleetrecover -mindepth 2 2>/dev/null | sort
systemctl is-enabled {UNITS[own]}
"""
    return {host.name: lab.shell(host.name, script) for host in lab.hosts}


def lose_two(lab: Lab, own: str, *, start: bool) -> tuple[dict[str, str], str, list[str]]:
    """All lose power under load, and two their disks; with `start` the services run then, and wait for each other."""
    then = f"systemctl start --no-block {UNITS[own]}" if start else "true"
    enable = f"systemctl enable {UNITS[own]} 2>/dev/null; {then}"
    return lose_two_at_rest(lab, f"systemctl disable {UNITS[own]} 2>/dev/null", enable)


SERVER, CONFIG = "/var/lib/etcd/k3s/server", "/etc/rancher/k3s/config.yaml"
ETCDCTL = (
    f"{INNER}/etcdctl --endpoints=https://127.0.0.1:2379 --cacert={SERVER}/tls/etcd/server-ca.crt"
    f" --cert={SERVER}/tls/etcd/server-client.crt --key={SERVER}/tls/etcd/server-client.key"
)


def await_hang(lab: Lab, name: str) -> None:
    main = "cat /proc/$(systemctl show -p MainPID --value k3s)/comm || true"
    wait_until(lambda: lab.shell(name, main) == "sleep\n", "k3s to hang")


def assert_ready(lab: Lab, tool: Tool, written: dict[str, str]) -> None:
    """Every service is active at once, has the data, and has nothing of a run in its configuration."""
    for host in lab.hosts:
        assert lab.shell(host.name, "systemctl is-active k3s; find /etc/rancher -name '*fleetrecover*'") == "active\n"
    assert_whole(lab, tool, written)


@pytest.mark.slow
def test_one_command_repairs_a_server_with_an_empty_disk(fleet: Fleet) -> None:
    lab, tool, written = as_installed(fleet)
    healthy = tool.run("diagnose", "--json")
    assert healthy.code == 0, healthy.out
    assert [each["code"] for each in healthy.document["findings"] if each["severity"] != "info"] == ["etcd-binaries"]
    lab.wipe("etcd3")
    refused = "systemctl show -p ExecMainStatus --value k3s"
    wait_until(lambda: lab.shell("etcd3", refused) == "1\n", "k3s to exit, because its old member remains")
    # its unit names a server that does not answer, in the installer's style
    flag = f"    '--server' \\\n    'https://{lab.host('etcd3').address}:6443' \\\n    --data-dir"
    unit = "/etc/systemd/system/k3s.service"
    lab.write("etcd3", unit, lab.shell("etcd3", f"cat {unit}").replace("    --data-dir", flag).encode())
    lab.shell("etcd3", "systemctl daemon-reload")
    before = definitions(lab, "k3s")
    done = tool.recover(lab.name).document
    assert (done["outcome"], done["remedy"], done["hash_equal"]) == ("recovered", "repair", True)
    assert definitions(lab, "k3s") == before
    assert_ready(lab, tool, written)


@pytest.mark.slow
def test_one_command_repairs_a_server_that_hangs_on_a_torn_database(fleet: Fleet) -> None:
    lab, tool, written = as_installed(fleet)
    BREAKAGES["tear-db"](lab, "etcd2")
    await_hang(lab, "etcd2")
    done = tool.recover(lab.name).document
    assert (done["outcome"], done["hash_equal"]) == ("recovered", True)
    assert lab.shell("etcd2", f"ls {SERVER}/db/etcd.fleetrecover/{done['run']}/original/member/snap") == "db\n"
    assert_ready(lab, tool, written)


@pytest.mark.slow
@pytest.mark.parametrize("point", [Point("RemoveMember", "etcd2", "member-remove"), Point("Rejoin", "etcd1", "start")])
def test_a_first_server_without_server_and_token_joins_in_a_resumed_run(fleet: Fleet, point: Point) -> None:
    lab, tool, written = as_installed(fleet)
    lab.shell("etcd1", f"systemctl stop k3s; echo 'cluster-init: true' >{CONFIG}")
    lab.wipe("etcd1")
    wait_until(lambda: lab.client().healthy("etcd2"), "a leader")
    killed(lab, replace(point, node=query_leader(lab)) if point.step == "RemoveMember" else point, "recover")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert lab.shell("etcd1", f"cat {CONFIG}") == "cluster-init: true\n"
    power_cut(lab)
    for host in lab.hosts:
        lab.shell(host.name, "systemctl start k3s")
    assert_ready(lab, tool, written)
    assert not [path for path in tool.state.rglob("*") if path.is_file() and TOKEN.encode() in path.read_bytes()]


@pytest.mark.slow
def test_a_first_server_that_founded_another_cluster_rejoins_the_survivors(fleet: Fleet) -> None:
    """Its new cluster has the old one's id, and another CA."""
    lab, tool, written = as_installed(fleet)
    lab.shell("etcd1", f"systemctl stop k3s; echo 'cluster-init: true' >{CONFIG}")
    lab.wipe("etcd1")
    lab.shell("etcd1", "systemctl start k3s")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 12, refused.err
    assert "no side is ahead" not in refused.err, refused.err
    done = tool.recover(lab.name, "--survivor", "etcd2").document
    assert lab.shell("etcd1", f"cat {SERVER}/db/etcd.fleetrecover/{done['run']}/server-files/token") == "refounded\n"
    assert_ready(lab, tool, written)


@pytest.mark.slow
def test_a_single_server_that_hangs_is_fenced_and_gets_the_bastions_programs(fleet: Fleet) -> None:
    lab, tool, written = as_installed(fleet, 1, "3.6.14")
    BREAKAGES["tear-db"](lab, "etcd1")
    await_hang(lab, "etcd1")
    for wrong, said in ((tool, "are missing on etcd1"), (with_binaries(tool, release("3.7.1")), "etcd 3.7.1, not 3.6")):
        refused = wrong.run("recover", "--yes", lab.name)
        assert refused.code == 20, refused.err
        assert said in refused.err, refused.err
    tool = with_binaries(tool, release("3.6.14"))
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_ready(lab, tool, written)


@pytest.mark.slow
def test_snapshots_go_both_ways_with_the_inventory_that_init_writes(fleet: Fleet, tmp_path: Path) -> None:
    lab, tool, written = as_installed(fleet, 1, "3.6.14")
    lab.shell("etcd1", "k3s etcd-snapshot save --etcd-snapshot-compress")
    drafted = init(lab, tmp_path, "init", "--from", f"root@{lab.host('etcd1').address}", "-o", "-")
    assert 'name = "node1"' in drafted.stdout and f'snapshots = "{SERVER}/db/snapshots"' in drafted.stdout, (
        drafted.stderr
    )
    [theirs] = tool.run("snapshot", "list", "--json").document["snapshots"]
    assert theirs["notes"] == []
    assert tool.run("check").code == 10
    tool = with_binaries(tool, release("3.6.14"))
    checked = tool.run("check")
    assert checked.code == 0, checked.out
    lab.client().put("/later", "lost")
    restored = tool.run("snapshot", "restore", theirs["names"][0], "--replace-living", "--yes", lab.name)
    assert restored.code == 0, restored.err
    assert_ready(lab, tool, written)
    assert lab.client().get("/later") is None
    lab.shell("etcd1", "rm /usr/local/bin/etcd*")
    assert tool.run("snapshot", "save", "ours").code == 0
    lab.client().put("/later", "lost")
    reset = f"k3s server --cluster-reset --cluster-reset-restore-path={SERVER}/db/snapshots/ours.zip"
    lab.shell("etcd1", f"set -e; cd /root; systemctl stop k3s; {reset}; systemctl start k3s")
    assert (lab.client().get("/after"), lab.client().get("/later")) == ("recovery", None)


@pytest.mark.slow
@pytest.mark.parametrize(("own", "start"), [("k3s", False), ("rke2", True)])
def test_two_lost_disks_of_three_are_recovered_and_undone(fleet: Fleet, own: str, start: bool) -> None:
    """Whole by its own service, nothing lost, whole again after a power cut, and taken back, byte for byte where none ran."""
    lab, tool = fleet(3, "3.5.30", runtime=own)
    before = definitions(lab, own)
    acknowledged, leader, _ = lose_two(lab, own, start=start)
    kept = tree_hash(lab, leader, data(own))
    done = tool.recover(lab.name, "--method", "reseed").document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
    assert definitions(lab, own) == before
    assert_whole(lab, tool, acknowledged)
    power_cut(lab)
    for host in lab.hosts:  # etcd serves before its service is active, and `start` waits for that
        lab.shell(host.name, f"systemctl start {UNITS[own]}")
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert start or kept == tree_hash(lab, leader, data(own))


@pytest.mark.slow
@pytest.mark.parametrize(("own", "etcd"), [("k3s", "3.5.30"), ("rke2", "3.6.14"), ("k3s", "3.7.1"), ("rke2", "3.7.1")])
def test_each_release_is_recovered_salvaged_and_restored(fleet: Fleet, own: str, etcd: str) -> None:
    """Its file also has a key that no release has yet."""
    lab, tool = fleet(3, etcd, runtime=own)
    program = f"/usr/local/bin/{own}"
    for host in lab.hosts:
        lab.shell(host.name, f"sed -i '/^logger: zap$/a key-of-a-later-release: true' {program}; sync {program}")
    acknowledged, _, _ = lose_two(lab, own, start=True)
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)

    assert tool.run("snapshot", "save", "nightly").code == 0
    later, leader, _ = lose_two(lab, own, start=False)
    lab.shell(leader, f"truncate -s 8192 {data(own)}/snap/db")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, later)

    lab.client().put("/later", "lost")
    restored = tool.run("snapshot", "restore", "nightly", "--replace-living", "--yes", lab.name, timeout=600)
    assert restored.code == 0, restored.err
    assert_whole(lab, tool, acknowledged)
    assert lab.client().get("/later") is None


@pytest.mark.slow
def test_a_copy_gets_the_quota_of_etcds_file_and_not_its_unknown_key(fleet: Fleet) -> None:
    """etcd ignores an unknown key in its file, and exits on an unknown flag."""
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    quota = 8 * 2**30
    settings = rf"key-of-a-later-release: true\nquota-backend-bytes: {quota}"
    for host in lab.hosts:
        lab.shell(host.name, f"sed -i '/^logger: zap$/a {settings}' /usr/local/bin/k3s; sync /usr/local/bin/k3s")
    acknowledged, leader, _ = lose_two(lab, "k3s", start=True)
    config = f"cat {SERVER}/db/etcd/config"
    wait_until(lambda: "key-of-a-later-release" in lab.shell(leader, config), "k3s to write etcd's file")

    done = tool.recover(lab.name).document

    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
    starts = lab.shell(leader, "journalctl --sync; journalctl --all --output=cat | grep 'starting an etcd server'")
    records = [json.loads(line) for line in starts.splitlines()]
    copies = [record for record in records if done["run"] in record["data-dir"]]
    assert {record["quota-backend-bytes"] for record in copies} == {quota}
    assert_whole(lab, tool, acknowledged)


def add_free_pages(database: Path, size: int) -> None:
    """Grow a database to `size` bytes with a hole. etcd counts free pages against its quota, like deleted keys."""
    with database.open("r+b") as file:
        for offset in (PAGE_HEADER.size, 4096 + PAGE_HEADER.size):
            *fields, _, txid, _ = META_FIELDS.unpack(os.pread(file.fileno(), META_FIELDS.size, offset))
            body = META_FIELDS.pack(*fields, size // 4096, txid, 0)[:-8]
            os.pwrite(file.fileno(), body + fnv64a(body).to_bytes(8, "little"), offset)
        file.truncate(size)


@pytest.mark.slow
def test_a_copy_replays_a_log_beyond_the_default_quota(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    database = f"{data('k3s')}/snap/db"
    lab.shell("etcd1", f"sed -i '/^logger: zap$/a quota-backend-bytes: {8 * 2**30}' /usr/local/bin/k3s")
    lab.shell("etcd1", "systemctl stop k3s")
    add_free_pages(lab.host("etcd1").path(database), 2 * 2**30 + 2**20)
    lab.shell("etcd1", f"cp {database} /root/db; systemctl start k3s")
    lab.wait_healthy()
    written = lab.client().fill("/beyond/", 50, host="etcd1")
    lab.power_off("etcd2", "etcd3")
    lab.shell("etcd1", f"systemctl stop k3s; cp /root/db {database}")  # the writes are now only in the WAL

    done = tool.recover(lab.name, "--dead", "etcd2,etcd3").document

    assert done["outcome"] == "recovered"
    assert lab.client().verify(written, "etcd1").is_intact
    assert lab.shell("etcd1", f"{ETCDCTL} alarm list") == ""
    assert lab.shell("etcd1", f"{ETCDCTL} put /after 1") == "OK\n"


@pytest.mark.slow
@pytest.mark.parametrize("has_token", [True, False])
def test_a_first_server_that_bootstrapped_a_new_cluster_is_recovered_and_undone(
    fleet: Fleet, tmp_path: Path, has_token: bool
) -> None:
    """Its data directory is named in a drop-in only, and it has another cluster's certificates. Without a token, it rejoins."""
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    server, config = "/var/lib/etcd/k3s/server", "/etc/rancher/k3s/config.yaml"
    acknowledged, leader, (first, _) = lose_two(lab, "k3s", start=False)
    for host in lab.hosts:
        lab.write(host.name, f"{config}.d/50-rancher.yaml", b'{"data-dir": "/var/lib/etcd/k3s"}')
        lab.shell(
            host.name, "sed -i 's/--data-dir.*/--debug/' /etc/systemd/system/k3s.service; systemctl daemon-reload"
        )
    lab.shell(leader, f"touch {server}/db/etcd/tombstone")
    files = [f"{server}/{name}" for name in ("tls/etcd/server-ca.crt", "cred/passwd", "token")]
    for path in files:
        lab.write(first, path, b"foreign\n")
    if not has_token:
        lab.shell(first, f"rm {config}")
    assert tool.run("survey", "--save", str(tmp_path / "survey.json")).code != 2
    done = tool.recover(lab.name).document
    assert done["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)
    assert tool.run("undo", done["run"], "--yes", lab.name).code == 0
    assert lab.shell(first, f"cat {' '.join(files)}").split() == ["foreign"] * 3
    written = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert tmp_path / "survey.json" in written
    assert [path for path in written if TOKEN.encode() in path.read_bytes()] == []


@pytest.mark.slow
def test_an_etcd_left_running_by_a_stopped_rke2_service_is_detected_and_recovered(fleet: Fleet) -> None:
    """`systemctl stop rke2-server` ends no etcd: it is seen to run, and is ended gently before its data are moved."""
    lab, tool = fleet(3, "3.5.30", runtime="rke2")
    for host in lab.hosts:
        lab.shell(host.name, "systemctl stop rke2-server")
    assert tool.run("diagnose").code == 0, "all three serve on"
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "pkill -KILL -x etcd")
        lab.wipe(name)
    said = tool.run("diagnose")
    assert said.code == 11, said.out
    assert tool.recover(lab.name, "--method", "reseed").document["outcome"] == "recovered"


@pytest.mark.slow
def test_a_hung_etcd_of_rke2_is_ended_by_the_printed_command(newcomer) -> None:
    lab, operator = newcomer(1, "3.5.30", runtime="rke2")
    written = lab.client().fill("/before/", 20)
    lab.shell("etcd1", "pkill -STOP -x etcd; systemctl restart --no-block rke2-server")
    operator.type(operator.begin().commands[-1])
    assert operator.type("fleetrecover recover").code == 0
    assert lab.client().verify(written, "etcd1").is_intact


@pytest.mark.slow
def test_a_kubelet_that_exits_under_rke2_is_quoted_from_its_log(newcomer) -> None:
    lab, operator = newcomer(1, "3.5.30", runtime="rke2")
    logs = "/var/lib/etcd/rke2/agent/logs"
    lab.write("etcd1", "/root/said", b'time="2026-01-01T00:00:00Z" level=error msg="Kubelet exited: exit status 1"\n')
    lab.write(
        "etcd1", f"{logs}/kubelet.log", b'E0101 00:00:00.0 7 run.go:74] "command failed" err="unknown field maxPod"\n'
    )
    lab.shell(
        "etcd1",
        "systemctl stop rke2-server; pkill -KILL -x etcd;"
        " sed -i 's,^while :; do,cat /root/said; sleep infinity; &,' /usr/local/bin/rke2;"
        " systemctl start --no-block rke2-server",
    )
    assert "kubelet cannot start etcd: unknown field maxPod" in operator.begin().headline


@pytest.mark.slow
def test_a_server_that_imports_images_for_minutes_is_waited_for(fleet: Fleet) -> None:
    """The other two have a quorum long before. Ctrl-C ends the wait, and the same command resumes it."""
    lab, tool = fleet(3, "3.5.30", runtime="rke2")
    acknowledged, _, (slow, _) = lose_two(lab, "rke2", start=False)
    lab.shell(slow, "sed -i 's/^# as the kubelet does/sleep 130\\n&/' /usr/local/bin/rke2")
    running = tool.start("recover", "--yes", lab.name)
    assert running.stderr is not None
    assert any(f"{slow}: rke2-server is still starting" in line for line in running.stderr)
    main = "systemctl show -p MainPID rke2-server"
    started = lab.shell(slow, main)
    running.send_signal(signal.SIGINT)
    running.communicate(timeout=limits.HEALTHY)
    assert lab.shell(slow, "pgrep -x etcd || true") == ""

    done = tool.recover(lab.name, timeout=600).document

    assert done["outcome"] == "recovered"
    assert lab.shell(slow, main) == started
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_replaced_server_joins_by_the_printed_steps(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    written = lab.client().fill("/before/", 50)
    unit = "/etc/systemd/system/k3s.service"
    lab.shell(
        "etcd3", f"systemctl disable --now k3s; mv {unit} /root/; systemctl daemon-reload; rm -r {SERVER} {CONFIG}"
    )
    for words in (("diagnose",), ("recover", "--yes", lab.name)):
        done = tool.run(*words)
        screen = " ".join((done.out + done.err).split())
        print(done.out, done.err)
        assert done.code == 10
        assert "fixes this too" not in screen
        assert TOKEN not in screen
        steps = re.search(r'put "(server: \S+)" and "token: TOKEN" into (\S+)\. TOKEN is in (\S+) on (\w+)', screen)
        assert steps is not None
    line, config, token_file, contact = steps.groups()
    lab.write("etcd3", config, f"{line}\ntoken: {lab.shell(contact, f'cat {token_file}')}".encode())
    lab.shell("etcd3", f"mv /root/k3s.service {unit}; systemctl daemon-reload; systemctl enable --now --no-block k3s")

    assert tool.recover(lab.name).document["outcome"] == "recovered"

    assert_ready(lab, tool, written)


def server_files(lab: Lab) -> str:
    return lab.shell("etcd1", f"cd {SERVER}; sha256sum token cred/passwd tls/etcd/server-ca.crt")


def refound(lab: Lab, config: str) -> None:
    """Give the only server a new disk and these settings. It founds an empty cluster."""
    lab.shell("etcd1", f"systemctl stop k3s; rm -r {SERVER}; echo '{config}' >{CONFIG}; systemctl start k3s")


@pytest.mark.slow
def test_a_restore_replaces_the_files_of_a_refounded_server_and_its_undo_puts_them_back(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.30", runtime="k3s")
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd1", f"{ETCDCTL} snapshot save /root/nightly.db")
    restore = ("snapshot", "restore", "etcd1:/root/nightly.db", "--replace-living")
    refound(lab, "cluster-init: true")
    foreign = server_files(lab)
    refused = tool.run(*restore, "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "does not have this cluster's token" in " ".join(refused.err.split())
    assert lab.shell("etcd1", f"ls {SERVER}/db") == "etcd\n"
    lab.write("etcd1", CONFIG, f"token: {TOKEN}\n".encode())
    killed(lab, Point("KeepServerFiles", "etcd1", "keep-server-files"), *restore)

    restored = tool.run(*restore, "--yes", lab.name, "--json")

    assert restored.code == 0, restored.err
    assert_ready(lab, tool, written)
    undo = ("undo", restored.document["run"], "--yes", lab.name)
    [line] = commands_in(tool.run(*undo).err)
    assert line.endswith("--keep-revision")
    undone = tool.run(*undo, "--keep-revision")
    assert undone.code == 0, undone.err
    assert server_files(lab) == foreign
    assert lab.shell("etcd1", f"{ETCDCTL} get --print-value-only /bootstrap/refounded") == "certificates\n"


@pytest.mark.slow
def test_a_restore_moves_no_file_of_a_server_that_is_not_shown_to_be_refounded(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.30", runtime="k3s")
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd1", f"{ETCDCTL} snapshot save /root/nightly.db; : >{CONFIG}")
    restore = ("snapshot", "restore", "etcd1:/root/nightly.db", "--replace-living", "--yes", lab.name)
    unchanged = tool.run(*restore)
    assert unchanged.code == 0, unchanged.err
    assert lab.shell("etcd1", f"find {SERVER}/db -name 'server-files*'") == ""
    assert_ready(lab, tool, written)
    refound(lab, f"token: {TOKEN}")
    lab.shell("etcd1", "touch /root/nightly.db")  # as a copy does
    foreign = server_files(lab)

    refused = tool.run(*restore)

    assert refused.code == 20, refused.err
    assert server_files(lab) == foreign
    [line] = [each for each in commands_in(refused.err) if "--cluster-reset-restore-path=/root/nightly.db" in each]
    assert type_line(line).code == 0
    assert lab.client().verify(written, "etcd1").is_intact


def replace_server(lab: Lab, name: str, config: str, program: str) -> None:
    """Make a host a server without etcd data that has these settings, and runs these lines of shell."""
    lab.shell(name, f"systemctl stop k3s; rm -rf {SERVER}/db; cat /usr/local/bin/k3s >/root/k3s")
    lab.write(name, CONFIG, f"token: {TOKEN}\n{config}\n".encode())
    lab.write(name, "/usr/local/bin/k3s", f"#!/bin/sh\nsystemd-notify --ready\n{program}\n".encode(), "755")
    lab.shell(name, "systemctl start --no-block k3s")


@pytest.mark.slow
def test_a_server_with_only_the_control_plane_is_left_alone_by_a_recovery(fleet: Fleet) -> None:
    """It forwards port 2379 to a member. Until its own member is removed, it counts."""
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    written = lab.client().fill("/before/", 50)
    first = lab.host("etcd1").address
    replace_server(lab, "etcd3", "disable-etcd: true", f"exec busybox nc -ll -p 2379 -e busybox nc {first} 2379")
    named = tool.run("diagnose")
    assert "its setting disable-etcd" in " ".join(named.out.split()), named.out
    [old] = [line for line in lab.shell("etcd1", f"{ETCDCTL} member list").splitlines() if "node3-" in line]
    lab.shell("etcd1", f"{ETCDCTL} member remove {old.partition(',')[0]}")
    healthy = tool.run("diagnose")
    assert healthy.code == 0, healthy.out
    assert "etcd3 does not use etcd of its own" in healthy.out
    assert tool.run("snapshot", "save", "nightly").code == 0
    checked = tool.run("check")
    assert checked.code == 0, checked.out
    main = "systemctl show -p MainPID k3s"
    before = lab.shell("etcd3", main)
    lab.shell("etcd2", f"systemctl stop k3s; rm -rf {SERVER}/db")

    assert tool.recover(lab.name).document["outcome"] == "recovered"

    assert lab.client().verify(written, "etcd2").is_intact
    assert lab.shell("etcd3", f"{main}; ls {SERVER}/db 2>/dev/null || true") == before


@pytest.mark.slow
def test_a_server_on_sqlite_is_advised_a_restore_only_if_it_has_snapshots(fleet: Fleet, tmp_path: Path) -> None:
    lab, tool = fleet(1, "3.5.30", runtime="k3s")
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd1", f"k3s etcd-snapshot save; mv {SERVER}/db/snapshots /root/")
    replace_server(lab, "etcd1", "", f"mkdir -p {SERVER}/db; echo SQLite >{SERVER}/db/state.db; exec sleep infinity")
    wait_until(lab.host("etcd1").path(f"{SERVER}/db/state.db").exists, "k3s to start on SQLite")
    drafted = init(lab, tmp_path, "init", "--from", f"root@{lab.host('etcd1').address}", "-o", "-")
    assert "it stores its data in SQLite" in drafted.stderr
    refused = tool.run("diagnose")
    assert refused.code == 3, refused.out
    assert "restore" not in refused.err

    lab.shell("etcd1", f"mv /root/snapshots {SERVER}/db/; cat /root/k3s >/usr/local/bin/k3s")
    lost = tool.run("diagnose")

    assert lost.code == 11, lost.out
    assert "has started on SQLite" in lost.out
    assert "snapshot restore" in lost.out
    lab.shell("etcd1", f"mv {SERVER}/db/snapshots /root/")  # as if the only copy came from another machine
    snapshot = lab.shell("etcd1", "ls /root/snapshots/*").strip()
    restored = tool.run("snapshot", "restore", f"etcd1:{snapshot}", "--yes", lab.name)
    assert restored.code == 0, restored.err
    assert_ready(lab, tool, written)
