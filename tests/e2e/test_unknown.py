"""What could not be seen on a real host stays unknown, and a cause is named only on its own evidence."""

import shutil
from contextlib import ExitStack, contextmanager

import pytest

from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from fleetrecover.shell.node_programs import PROGRAMS, Need
from fleetrecover.steps import ROLLING
from tests.e2e.advice import finding, type_lines, types, with_sudo_password
from tests.e2e.builders import broken
from tests.e2e.outages import assert_whole
from tests.e2e.scenes import image_on
from tests.e2e.tool import restart_policy

pytestmark = pytest.mark.lab

DATA = "/var/lib/etcd"
EVERY = (*(each.name for each in PROGRAMS if each.need is not Need.RUNTIME and each.name != "sh"), "docker")
"""Without `sh` there is no login, which has its own tests."""
GROUPS = 4
"""Each program takes four diagnoses. On a busy machine, all of them in one test would exceed a test's time limit."""


def gains(before, after, name):
    """What a diagnosis without a program says beyond the one with it, or loses without naming the program."""
    known = {(each["code"], each["node"]) for each in before["findings"]}
    new = [each for each in after["findings"] if (each["code"], each["node"]) not in known]
    found = [each["message"] for each in new if f"`{name}`" not in each["message"]]
    chosen = [each["survivor"] and (each["survivor"]["name"], each["survivor"]["proof"]) for each in (before, after)]
    if chosen[1] not in (None, chosen[0], chosen[0] and (chosen[0][0], "best-available")):
        found.append(f"the survivor is {chosen[1]}")
    logs = [[(node["log"] or {}).get("sound") for node in each["nodes"]] for each in (before, after)]
    if (after["verdict"], chosen[1], logs[1]) != (before["verdict"], chosen[0], logs[0]) and not new:
        found.append("knowledge is lost, and no finding says why")
    return found


def faults_without(lab, tool, names):
    before, faults = tool.run("diagnose", "--json").document, {}
    for name in names:
        for fails in (False, True):
            with broken(lab, "etcd1", name, fails=fails):
                after = tool.run("diagnose", "--json").document
            if found := gains(before, after, name) if "findings" in after else [after]:
                faults[before["verdict"], name, "fails" if fails else "missing"] = found
    return faults


def lose_quorum_with_a_lagging_member(lab):
    """etcd1 runs alone and has every write, etcd2 is stopped and lacks the last ones, and etcd3 is wiped."""
    restart_policy(lab, "no")
    lab.shell("etcd2", "docker stop etcd")
    lab.wait_healthy(["etcd1", "etcd3"])
    written = lab.client().fill("/late/", 50, host="etcd1")
    lab.wipe("etcd3")
    lab.shell("etcd1", "docker restart etcd")
    return written


@pytest.mark.slow
@pytest.mark.parametrize("group", range(GROUPS))
def test_a_missing_program_adds_no_false_finding_and_is_named(fleet, request, group):
    lab, tool = fleet(3)
    programs = EVERY[group::GROUPS]
    lab.shell("etcd1", "sed -i /^root:/s,/bin/bash,/bin/sh, /etc/passwd")  # without its login shell there is no login
    request.addfinalizer(lambda: lab.shell("etcd1", "sed -i /^root:/s,/bin/sh,/bin/bash, /etc/passwd"))
    lab.client().fill("/before/", 300, size=4000)  # a database and a WAL that are read in parts
    faults = faults_without(lab, tool, programs)
    lose_quorum_with_a_lagging_member(lab)
    faults |= faults_without(lab, tool, programs)
    assert not faults, "\n".join(map(str, faults.items()))


@pytest.mark.slow
def test_a_host_without_any_optional_program_is_recovered_on_etcd_3_2(fleet):
    lab, tool = fleet(3, "3.2.21")
    written = lab.client().fill("/before/", 1200)
    with ExitStack() as stack:
        for each in PROGRAMS:
            for host in lab.hosts if each.need is Need.OPTIONAL and each.name != "bash" else ():
                stack.enter_context(broken(lab, host.name, each.name, fails=False))
        assert tool.run("snapshot", "save", "one").code == 0
        restart_policy(lab, "no")
        lab.wipe("etcd2")
        lab.wipe("etcd3")
        assert tool.recover(lab.name).document["hash_equal"]
    assert_whole(lab, tool, written)


@pytest.mark.slow
def test_a_healthy_cluster_at_work_has_no_finding_in_twenty_runs(at_work):
    __, tool, __ = at_work(once_restored=False)
    assert [tool.run("diagnose", "--json").document["findings"] for __ in range(20)] == [[]] * 20


@contextmanager
def on_a_disk_of_fstab(lab, name):
    with image_on(lab, name, "data.img", DATA):
        lab.shell(
            name,
            f"docker stop etcd; mv {DATA}/member /opt/; cp /etc/fstab /opt/fstab || : >/opt/fstab;"
            f" echo '/opt/data.img {DATA} ext4 loop,nofail 0 0' >>/etc/fstab; mount {DATA}; mv /opt/member {DATA}/;"
            " docker start etcd",
        )
        try:
            lab.wait_healthy()
            yield
        finally:
            lab.shell(name, "mv /opt/fstab /etc/fstab")


@pytest.mark.slow
@types(manual.mount)
@pytest.mark.parametrize("given_up", [False, True])
def test_unmounted_disks_block_until_they_are_mounted_or_given_up(fleet, given_up):
    lab, tool = with_sudo_password(*fleet(3))
    with on_a_disk_of_fstab(lab, "etcd2"), on_a_disk_of_fstab(lab, "etcd3"):
        early = lab.client().fill("/early/", 50)
        lab.shell("etcd1", "docker stop etcd")
        lab.wait_healthy(["etcd2", "etcd3"])
        late = lab.client().fill("/late/", 50, host="etcd2")
        for name in ("etcd2", "etcd3"):
            lab.shell(name, f"docker stop etcd; umount {DATA}")
        assert tool.run("recover", "--yes", lab.name).code == 12
        if given_up:
            assert tool.recover(lab.name, "--survivor", "etcd1").code == 10
            assert lab.client().verify(early, "etcd1").is_intact
        assert [lab.shell(name, f"ls -A {DATA}") for name in ("etcd2", "etcd3")] == ["", ""]
        if not given_up:
            type_lines(finding(tool, "unmounted")["advice"])
            tool.recover(lab.name)
            assert_whole(lab, tool, early | late)


@pytest.mark.slow
@types(manual.unmount)
@pytest.mark.parametrize("has_old_files", [True, False])
def test_a_disk_that_is_mounted_over_a_running_etcd_blocks_until_it_is_unmounted(fleet, has_old_files):
    lab, tool = with_sudo_password(*fleet(3))
    with image_on(lab, "etcd1", "data.img", DATA):
        if has_old_files:
            lab.shell("etcd1", f"mount -o loop /opt/data.img /mnt; cp -a {DATA}/member /mnt/; umount /mnt")
        lab.shell("etcd1", f"mount -o loop /opt/data.img {DATA}")
        written = lab.client().fill("/late/", 50, host="etcd1")
        assert tool.run("diagnose").code == 10
        for name in ("etcd2", "etcd3"):
            lab.shell(name, f"docker stop -t 1 etcd; rm -r {DATA}/member")
        assert tool.run("recover", "--yes", lab.name).code == 12
        type_lines(finding(tool, "hidden-by-mount")["advice"])
        tool.recover(lab.name)
        assert_whole(lab, tool, written)


@contextmanager
def with_line_in_fstab(lab, options):
    try:
        for host in lab.hosts:
            lab.shell(host.name, f"echo '/dev/gone {DATA} ext4 {options} 0 0' >>/etc/fstab")
        yield
    finally:
        for host in lab.hosts:
            lab.shell(host.name, "sed -i '/^.dev.gone /d' /etc/fstab")


def stop_all(lab):
    for host in lab.hosts:
        lab.shell(host.name, "docker stop -t 2 etcd")


@pytest.mark.slow
def test_a_noauto_line_blocks_neither_a_start_nor_a_reseed(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    with with_line_in_fstab(lab, "noauto"):
        serving = tool.run("diagnose")
        assert serving.code == 0
        assert "last written at" in " ".join(serving.out.split())
        assert "docker stop" not in serving.out
        stop_all(lab)
        assert tool.recover(lab.name).code == 0
        stop_all(lab)
        lab.wipe("etcd2")
        lab.wipe("etcd3")
        assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, written)


@pytest.mark.slow
def test_a_disk_that_should_come_at_boot_blocks_a_start_until_it_is_given_up(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    with with_line_in_fstab(lab, "nofail"):
        assert tool.run("diagnose").code == 10
        assert "device is missing on etcd1, etcd2, etcd3" in finding(tool, "unmounted")["message"]
        stop_all(lab)
        assert tool.run("recover", "--yes", lab.name).code == 12
        assert [lab.shell(host.name, "docker ps --format {{.Names}} | grep -v ^k8s_") for host in lab.hosts] == [
            f"{ROLLING}\n"
        ] * 3
        ran = tool.run("recover", "--json", "--yes", lab.name, "--survivor", "etcd1")
        assert (ran.code, ran.document["survivor"]["proof"]) == (10, "best-available")
        assert f"remove {DATA} from /etc/fstab on etcd1, etcd2, etcd3" in ran.document["next"]
    assert_whole(lab, tool, written)


@pytest.mark.slow
@types(manual.mount)
def test_members_that_serve_old_files_below_a_mount_get_their_disks_back_by_the_printed_commands(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/early/", 50)
    # The copies must be of one moment. Otherwise the two older ones can elect a leader that lacks committed entries
    # of the third, which then never serves.
    stop_all(lab)
    for host in lab.hosts:
        lab.shell(host.name, f"cp -a {DATA}/member /opt/old; docker start etcd")
    lab.wait_healthy()
    with ExitStack() as stack:
        for host in lab.hosts:
            stack.enter_context(on_a_disk_of_fstab(lab, host.name))
        written |= lab.client().fill("/late/", 50)
        stop_all(lab)
        for host in lab.hosts:
            lab.shell(host.name, ": >$(docker inspect -f '{{.LogPath}}' etcd)")  # the stops so far are the test's own
            lab.shell(host.name, f"umount {DATA}; mv /opt/old {DATA}/member; docker start etcd")
        lab.wait_healthy()
        type_lines(finding(tool, "unmounted")["advice"])
        tool.recover(lab.name)
        assert_whole(lab, tool, written)


@pytest.mark.slow
@types(manual.make_directory)
def test_data_behind_a_dangling_link_is_given_up_by_the_printed_command(fleet):
    lab, tool = with_sudo_password(*fleet(3))
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd3", f"docker stop etcd; rm -rf {DATA}; ln -s /opt/gone/etcd {DATA}")
    try:
        assert tool.run("recover", "--yes", lab.name).code in (10, 20)
        assert lab.shell("etcd3", "ls /opt").split().count("gone") == 0
        type_lines(finding(tool, "unmounted")["advice"])
        tool.recover(lab.name)
        assert_whole(lab, tool, written)
    finally:
        lab.shell("etcd3", f"docker rm -f $(docker ps -aq); rm -rf {DATA} /opt/gone; mkdir -m 700 {DATA}")


@pytest.mark.slow
def test_a_changed_mode_of_the_ca_file_restarts_no_member(fleet):
    lab, tool = fleet(3)
    started = "docker inspect -f '{{.State.StartedAt}}' etcd"
    before = lab.shell("etcd1", f"sleep 2; chmod 644 /etc/kubernetes/ssl/kube-ca.pem; {started}")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd")
    assert finding(tool, "certificate-not-loaded") is None
    tool.recover(lab.name)
    assert lab.shell("etcd1", started) == before


@pytest.mark.slow
def test_a_firewall_is_named_after_the_started_members_elect_no_leader(fleet):
    lab, tool = fleet(3)
    rule = "INPUT -p tcp --dport 2380 -j DROP"
    for host in lab.hosts:
        lab.shell(host.name, f"docker stop etcd; iptables -A {rule}")
    try:
        stopped = tool.run("recover", "--yes", lab.name)
    finally:
        for host in lab.hosts:
            lab.shell(host.name, f"iptables -D {rule}")
    assert stopped.code == 21
    assert "cannot connect to each other" in " ".join(stopped.err.split())
    assert "--survivor" not in stopped.err
    lab.wait_healthy()  # a member that rejoins between the two surveys would change the plan
    tool.recover(lab.name)


def with_snapshots_every(lab, entries):
    """Let every member write a .snap file after so many entries."""
    for host in lab.hosts:
        line = lab.shell(host.name, "docker inspect -f '{{.Config.Image}} {{join .Config.Cmd \" \"}}' etcd").strip()
        options = lab.shell(
            host.name,
            "docker inspect -f '{{range .HostConfig.Binds}}-v {{.}} {{end}}{{range .Config.Env}}-e {{.}} {{end}}' etcd",
        ).strip()
        run = f"docker run -d --name etcd --network host {options} {line} --snapshot-count={entries}"
        lab.shell(host.name, f"docker stop etcd; docker rm etcd; {run}")
        lab.wait_healthy()


@pytest.mark.slow
def test_the_survivor_recovers_from_the_leaders_database_that_it_had_not_installed(fleet):
    lab, tool = fleet(3, "3.5.16")
    with_snapshots_every(lab, 50)
    snap = lab.host("etcd1").path(f"{DATA}/member/snap")
    written = lab.client().fill("/before/", 100)
    for number in range(60):  # `fill` writes many keys in one entry
        lab.client().put("/entry", str(number))
    wait_until(lambda: any(snap.glob("*.snap")), "a .snap file")
    lab.kill_all_at_once(power=False)
    index = max(snap.glob("*.snap")).stem.partition("-")[2]
    shutil.copy(snap / "db", snap / f"{index}.snap.db")
    (snap / "db").write_bytes((snap / "db").read_bytes().replace(b"xxxxxxxx", b"yyyyyyyy"))
    lab.wipe("etcd2")
    lab.wipe("etcd3")
    tool.recover(lab.name)
    assert_whole(lab, tool, written)


def drop_last_snapshot_record(segment):
    """Zero a WAL segment from its last snapshot record on. A frame is its length, and then a record that begins with its type."""
    data, at, last = segment.read_bytes(), 0, 0
    while length := int.from_bytes(data[at : at + 7], "little"):
        last = at if data[at + 8 : at + 10] == b"\x08\x05" else last
        at += 8 + length + -length % 8
    segment.write_bytes(data[:last].ljust(len(data), b"\0"))


@pytest.mark.slow
@pytest.mark.parametrize("others_wiped", [True, False])
def test_etcd_3_2_is_recovered_although_its_wal_lacks_the_record_of_the_newest_snap_file(fleet, others_wiped):
    """Later versions fall back to an older .snap file. 3.2 exits."""
    lab, tool = fleet(3, "3.2.21")
    with_snapshots_every(lab, 100)
    written = lab.client().fill("/before/", 150)
    members = [host.path(f"{DATA}/member") for host in lab.hosts]
    snap_files = len(list(members[0].glob("snap/*.snap")))
    while len(list(members[0].glob("snap/*.snap"))) == snap_files:
        written |= lab.client().fill(f"/key/{len(written)}/", 1, host="etcd1")
        lab.shell("etcd1", "sleep 0.2")
    for host in lab.hosts:
        lab.shell(host.name, "docker kill etcd")
    drop_last_snapshot_record(max(members[0].glob("wal/*.wal")))
    for name in ("etcd2", "etcd3") if others_wiped else ():
        lab.wipe(name)
    tool.recover(lab.name)
    assert_whole(lab, tool, written)
