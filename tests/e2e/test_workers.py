"""Hosts that run other things: what uses etcd's data is named before the question, and nothing else holds up a run."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from fleetrecover.lab import Lab, rke
from fleetrecover.lab.system import wait_until
from fleetrecover.lab.worker import DEAD_MOUNT, make_worker
from fleetrecover.model import Result
from fleetrecover.runtime import manual
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell.data_users import find_data_users
from tests.e2e.advice import quoted, type_line, type_lines, types, with_sudo_password
from tests.e2e.conftest import ELECTION
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool, state_of
from tests.e2e.witness import Witness

pytestmark = pytest.mark.lab

DATA = "/var/lib/etcd"
SLEEP = "exec sleep 9999"


def run_container(lab: Lab, name: str, options: str, script: str = SLEEP, host: str = "etcd1") -> None:
    common = f"--detach --name={name} --network=none --stop-signal=KILL --entrypoint=/bin/sh"
    lab.shell(host, f"docker run {common} {options} {rke.TOOLS} -c '{script}'")


def users_of_data(lab: Lab) -> dict[str, tuple[str, bool]]:
    """Run the guard on etcd1, and return the mount of each container that it names, and whether that runs etcd."""
    probe = find_data_users(Containers("docker").in_use_guard(DATA, ""))
    done = lab.exec("etcd1", ["sh"], input=probe.command.script.encode(), timeout=60)
    users = probe.parse(Result(probe.command, done.returncode, done.stdout, done.stderr))
    assert (done.returncode, done.stderr) == (71 if users else 0, b"")
    return {user.name: (user.path, user.is_etcd) for user in users}


@contextmanager
def link_to_data(lab: Lab, host: str = "etcd1") -> Iterator[str]:
    lab.shell(host, f"ln -sfn {DATA} /opt/current")
    try:
        yield "/opt/current"
    finally:
        lab.shell(host, "rm /opt/current")


def test_only_containers_that_reach_the_data_count_as_its_users(fleet):
    """The host's own pods, with / and with a dead volume, are there too."""
    lab, _ = fleet(3)
    with link_to_data(lab) as link:
        run_container(lab, "linked", f"-v {link}:/data:ro")
    run_container(lab, "reader", "-v /var/lib:/lib2", f"{SLEEP} </lib2/etcd/member/snap/db")
    run_container(lab, "etcd-agent", "-v /var/lib:/lib2")
    wait_until(lambda: "reader" in users_of_data(lab), "the reader to open the database")
    assert users_of_data(lab) == {
        "etcd": ("/var/lib/rancher/etcd", True),
        "linked": ("/data", False),
        "reader": ("/lib2", False),
    }


@pytest.mark.slow
def test_an_etcd_above_the_data_counts_unless_it_has_a_database_of_its_own(fleet):
    lab, _ = fleet(1)
    image = rke.rke_etcd_image_name(lab.version)
    for name, directory in (("second", "etcd"), ("neighbour", "etcd-other")):
        options = f"--detach --name={name} --network=none -v /var/lib:/host"
        lab.shell("etcd1", f"docker run {options} {image} /usr/local/bin/etcd --data-dir=/host/{directory}")
    wait_until(lambda: set(users_of_data(lab)) == {"etcd", "second"}, "the neighbour to open its own database")
    assert users_of_data(lab)["second"] == ("/host", True)


@pytest.mark.slow
def test_the_disk_of_the_data_is_not_used_by_a_pod_that_only_mounts_the_root(fleet):
    """A recursive mount of / has a copy of each mount of the host."""
    lab, _ = fleet(1)
    lab.shell("etcd1", f"mount --bind {DATA} {DATA}")
    try:
        run_container(lab, "debugger", "-v /:/host")
        run_container(lab, "bound", f"-v {DATA}:/data")
        assert set(users_of_data(lab)) == {"etcd", "bound"}
    finally:
        lab.shell("etcd1", f"umount {DATA}")


def refused_without_a_change(lab: Lab, tool: Tool, *words: str) -> str:
    """Run a command that must refuse, and return its error."""
    before = [state_of(lab, host.name) for host in lab.hosts]
    ran = tool.run(*words, "--yes", lab.name)
    assert ran.code == 20, ran.err
    assert [state_of(lab, host.name) for host in lab.hosts] == before
    return ran.error


@pytest.mark.slow
def test_restore_undo_and_recover_name_a_user_of_the_data_before_they_stop_anything(fleet):
    lab, tool = with_sudo_password(*fleet(2))
    with Witness(lab) as witness, link_to_data(lab) as link:
        saved(tool, "one")
        restore = ("snapshot", "restore", "one", "--replace-living")
        for words in (restore, ("undo", "--last")):
            run_container(lab, "backup", f"--rm -v {link}:/data")
            error = refused_without_a_change(lab, tool, *words)
            assert "etcd1: container backup uses etcd's data through its mount /data" in " ".join(error.split())
            witness.wait_for_members("etcd1", "etcd2")
            type_lines(error)
            wait_until(lambda: lab.exec("etcd1", ["docker", "inspect", "backup"]).returncode != 0, "its removal")
            accepted = ("--accept-loss", "100000") if words == ("undo", "--last") else ()
            assert tool.run(*words, *accepted, "--yes", lab.name).code == 0

    with Witness(lab) as witness:
        run_container(lab, "backup", f"-v {DATA}:/data")
        lab.power_off("etcd2")
        witness.loses_disks("etcd2")
        lab.wipe("etcd2")
        lab.power_on("etcd2")
        refused = witness.run(tool, "recover", "--yes", lab.name)
        assert refused.code == 20
        assert lab.shell("etcd1", "docker inspect -f '{{.State.Status}}' etcd") == "running\n"
        type_lines(refused.error)
        assert witness.run(tool, "recover", "--yes", lab.name).code == 0


@pytest.mark.slow
@types(manual.end_process)
def test_a_process_with_a_file_of_a_services_data_open_is_named_before_the_restore(fleet):
    lab, tool = with_sudo_password(*fleet(1, runtime="systemd"))
    saved(tool, "one")
    lab.shell("etcd1", f"setsid -f sleep 9999 <{DATA}/member/snap/db >/dev/null 2>&1")
    restore = ("snapshot", "restore", "one", "--replace-living")
    error = refused_without_a_change(lab, tool, *restore)
    assert "process sleep" in error
    type_lines(error)
    assert tool.run(*restore, "--yes", lab.name).code == 0


@pytest.mark.slow
def test_a_hung_etcd_outside_its_service_is_ended_by_the_printed_lines(fleet):
    lab, tool = with_sudo_password(*fleet(1, runtime="systemd"))
    written = lab.client().fill("/before/", 20)
    by_hand = "systemctl stop etcd; set -a; . /etc/etcd.env; setsid etcd </dev/null >/dev/null 2>&1 & echo $!"
    pid = lab.shell("etcd1", by_hand).strip()
    lab.wait_healthy()
    lab.shell("etcd1", f"kill -STOP {pid}")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20, refused.err
    type_lines(refused.err)
    assert tool.run("recover", "--yes", lab.name).code == 0
    assert lab.client().verify(written, "etcd1").is_intact


@pytest.mark.slow
def test_an_etcd_outside_docker_stops_a_restore_only_if_it_has_the_members_database_open(fleet):
    """The second etcd waits for the database's lock, which it would get at the fence."""
    lab, tool = with_sudo_password(*fleet(1))
    saved(tool, "one")
    lab.shell("etcd1", "docker cp etcd:/usr/local/bin/etcd /tmp/etcd")

    def start_by_hand(directory, port):
        urls = f"--listen-peer-urls=http://127.0.0.1:{port} --listen-client-urls=http://127.0.0.1:{port + 1}"
        etcd = f"/tmp/etcd --data-dir={directory} {urls} --advertise-client-urls=http://127.0.0.1:{port + 1}"
        pid = lab.shell("etcd1", f"setsid {etcd} </dev/null >/dev/null 2>&1 & echo $!").strip()
        wait_until(lambda: "/snap/db" in lab.shell("etcd1", f"ls -l /proc/{pid}/fd"), "etcd to open its database")
        return pid

    other_cluster, second = start_by_hand("/tmp/other", 12379), start_by_hand(DATA, 22379)
    backup_job = lab.shell("etcd1", f"setsid sleep 9999 <{DATA}/member/snap/db >/dev/null 2>&1 & echo $!").strip()
    restore = ("snapshot", "restore", "one", "--replace-living")
    try:
        error = refused_without_a_change(lab, tool, *restore)
        assert f"process etcd (PID {second})" in " ".join(error.split())
        type_line(quoted(error)[0])
        assert tool.run(*restore, "--yes", lab.name).code == 0
        assert lab.exec("etcd1", ["kill", "-0", other_cluster, backup_job]).returncode == 0
    finally:
        lab.shell("etcd1", f"kill -9 {other_cluster} {second} {backup_job}; rm -r /tmp/etcd /tmp/other")


@pytest.mark.slow
@pytest.mark.parametrize("runtime", ["docker", "systemd", "static-pod"])
def test_no_probe_or_step_waits_for_a_dead_mount_beside_the_data(runtime, tmp_path):
    """The share has a name like the data directory's, in fstab and as a link beside it."""
    lab = Lab.up(f"worker-{runtime}-{os.getpid()}", nodes=2, election=ELECTION, runtime=runtime)
    try:
        for spec in lab.state.hosts:
            make_worker(lab, spec)
            lab.shell(spec.name, f"ln -s {DEAD_MOUNT}/etcd /var/lib/etcd-backups")
            if runtime == "docker":  # systemd itself waits for such a line whenever it reloads its units
                lab.shell(spec.name, f"echo 'filer:/etcd {DEAD_MOUNT}/etcd nfs defaults 0 0' >>/etc/fstab")
        tool = Tool(lab.inventory, tmp_path / "state")
        written = lab.client().fill("/before/", 20)
        lab.remove_etcd("etcd2")  # restarted on an empty disk, it can rejoin and restore the quorum by itself
        lab.wipe("etcd2")
        ran = tool.run("recover", "--yes", lab.name, "-v")
        assert ran.code == 0, ran.err
        assert "timed out" not in ran.err + ran.out
        assert lab.client().verify(written, "etcd2").is_intact
    finally:
        lab.down()
