"""A host that fails during a run is left out, and the rest serve: on real hosts, judged by the witness."""

import re
import signal
from contextlib import closing

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from fleetrecover.remote import open_transport
from fleetrecover.shell.pod_scripts import MANIFESTS
from fleetrecover.steps import ROLLING
from tests.e2e.builders import await_event
from tests.e2e.conditions import etcd_exits
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import saved
from tests.e2e.tool import Ran, Tool
from tests.e2e.witness import Witness
from tests.fakes.local import Quiet

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OLD, NEW = "3.2.21", "3.5.16"


def lose_disks(lab: Lab, witness: Witness, *hosts: str) -> None:
    """The hosts' etcd is stopped, and its data is gone."""
    for host in hosts:
        lab.shell(host, "systemctl stop etcd 2>/dev/null; docker stop -t 1 etcd 2>/dev/null; true")
    witness.loses_disks(*hosts)
    for host in hosts:
        lab.shell(host, "rm -rf /var/lib/etcd/member")


def stopped_containers(lab: Lab, host: str) -> list[str]:
    return lab.shell(host, "docker ps --filter status=exited --format '{{.Names}}'").split()


def assert_left_out(witness: Witness, ran: Ran, failed: tuple[str, ...], cause: str, keys: set[str]) -> None:
    """The others take writes and have the keys, and the ending quotes the error of each failed host."""
    assert ran.code == 10
    ending = " ".join(ran.out.split()).partition("Left out:")[2]
    assert all(re.search(rf"{host}(?:, \w+)*: (?:(?!; etcd\d).)*{re.escape(cause)}", ending) for host in failed), ending
    members = witness.members()
    assert members.keys() == set(witness.hosts) - set(failed)
    assert all(keys - witness.given_up <= has for has in members.values())


def assert_all_come_back(lab: Lab, tool: Tool, witness: Witness) -> None:
    """With the cause removed, the advised command adds the hosts again."""
    assert witness.run(tool, "recover", "--yes", lab.name).code == 0
    assert witness.members().keys() == set(witness.hosts)


@pytest.mark.parametrize(
    ("kind", "etcd"),
    [
        ("reseed", NEW),
        ("reset", OLD),
        ("reset", NEW),
        ("repair", OLD),
        ("repair", NEW),
        ("restore", OLD),
        ("restore", NEW),
    ],
)
def test_the_rest_serve_without_a_host_whose_etcd_exits_at_once(fleet: Fleet, kind: str, etcd: str) -> None:
    lab, tool = fleet(3, etcd)
    with Witness(lab) as witness:
        witness.wait_for_members("etcd1")
        keys = witness.acknowledged
        if kind == "restore":
            saved(tool, "past")
            words = ["snapshot", "restore", "past", "--replace-living"]
        elif kind == "repair":
            lose_disks(lab, witness, "etcd2")
            words = ["recover"]
        else:
            lose_disks(lab, witness, "etcd2", "etcd3")
            words = ["recover", "--method", kind]
        with etcd_exits(lab, "etcd2"):
            ran = witness.run(tool, *words, "--yes", lab.name)
            keys = keys if kind == "restore" else witness.acknowledged
            assert_left_out(witness, ran, ("etcd2",), "address already in use", keys)
        assert_all_come_back(lab, tool, witness)


@pytest.mark.parametrize(
    ("kind", "runtime"), [("reseed", "docker"), ("restore", "docker"), ("reset", "docker-systemd")]
)
def test_the_survivor_serves_alone_if_all_others_fail(fleet: Fleet, kind: str, runtime: str) -> None:
    lab, tool = fleet(3, OLD, runtime=runtime)
    with Witness(lab) as witness:
        witness.wait_for_members("etcd1")
        keys = witness.acknowledged
        if kind == "restore":
            saved(tool, "past")
            words = ["snapshot", "restore", "past", "--replace-living"]
        else:
            lose_disks(lab, witness, "etcd2", "etcd3")
            words = ["recover", "--method", kind]
        with etcd_exits(lab, "etcd2", "etcd3"):
            ran = witness.run(tool, *words, "--yes", lab.name)
            keys = keys if kind == "restore" else witness.acknowledged
            assert_left_out(witness, ran, ("etcd2", "etcd3"), "address already in use", keys)
        assert ROLLING not in stopped_containers(lab, "etcd1")
        assert_all_come_back(lab, tool, witness)


@pytest.mark.parametrize(
    ("target", "cause"),
    [
        pytest.param("REJECT --reject-with tcp-reset", "cannot connect to its peer port {address}:2380", id="rejected"),
        pytest.param("DROP", "cannot connect to {address}:2380", id="dropped"),
    ],
)
def test_a_host_whose_peer_port_is_blocked_is_not_added(fleet: Fleet, target: str, cause: str) -> None:
    """The plan finds a dropped connection. A rejected one looks like a stopped etcd, so it is found before the join.

    A plain REJECT acts as either by chance: Linux sends a peer one ICMP error a second, and etcd's own attempts use them up.
    """
    lab, tool = fleet(3, OLD)
    rule = f"INPUT ! -i lo -p tcp --dport 2380 -j {target}"
    cause = cause.format(address=lab.host("etcd2").address)
    with Witness(lab) as witness:
        lose_disks(lab, witness, "etcd2", "etcd3")
        lab.shell("etcd2", f"iptables -I {rule}")
        try:
            ran = witness.run(tool, "recover", "--method", "reset", "--yes", lab.name)
        finally:
            lab.shell("etcd2", f"iptables -D {rule}")
        assert_left_out(witness, ran, ("etcd2",), cause, witness.acknowledged)
        assert "restored the quorum after the failure" not in ran.out, "it was never lost"


def test_the_survivor_is_not_started_if_a_dead_host_has_come_back(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    running = tool.start("recover", "--dead", "etcd2,etcd3", "--yes", lab.name)
    await_event(tool, "intent", step="KeepData")
    running.send_signal(signal.SIGSTOP)
    lab.power_on("etcd2")
    running.send_signal(signal.SIGCONT)
    said = " ".join(running.communicate(timeout=600)[1].split())
    assert running.returncode == 21, said
    assert "etcd2: it was declared dead, but responds now" in said and "leave --dead etcd2 out" in said
    assert "etcd" not in lab.shell("etcd1", "docker ps --format '{{.Names}}'").split()
    assert tool.recover(lab.name, "--dead", "etcd3").document["missing"] == ["etcd3"]


@pytest.mark.parametrize("kind", ["reseed", "reset", "restore"])
def test_one_undo_rolls_back_a_run_that_was_rebuilt_after_a_failure(fleet: Fleet, kind: str) -> None:
    lab, tool = fleet(3, OLD)
    written = lab.client().fill("/before/", 20)
    assert lab.client().verify(written, "etcd1").is_intact
    if kind == "restore":
        saved(tool, "past")
        words = ["snapshot", "restore", "past", "--replace-living"]
    else:
        # Its database has then applied its whole WAL, so its revision is compared with those of the undone runs.
        lab.shell("etcd1", "sleep 1; docker kill etcd")
        for host in ("etcd2", "etcd3"):
            lab.shell(host, "docker stop -t 1 etcd; rm -rf /var/lib/etcd/member")
        words = ["recover", "--method", kind]
    with etcd_exits(lab, "etcd2", "etcd3"):
        assert tool.run(*words, "--yes", lab.name).code == 10
    assert ROLLING not in stopped_containers(lab, "etcd1")
    first, *later = (each["run"] for each in tool.run("runs", "--json").document["runs"])
    assert later and first in tool.run("report", "--last", "--json").out
    undone = tool.run("undo", *(["--last", "--keep-revision"] if kind == "restore" else [first]), "--yes", lab.name)
    assert undone.code == 0 and first in undone.out and undone.err.count("Downtime:") == 1, undone.err
    assert ("will lose quorum" in " ".join(undone.err.split())) == (kind != "restore")
    assert {each["outcome"] for each in tool.run("runs", "--json").document["runs"]} == {"undone"}
    assert tool.recover(lab.name).code == 0
    assert lab.client().verify(written, "etcd3").is_intact


def test_clean_accepts_the_backups_of_a_reseed_that_fell_back(fleet: Fleet) -> None:
    lab, tool = fleet(3, NEW)
    with Witness(lab) as witness:
        lose_disks(lab, witness, "etcd2", "etcd3")
        with etcd_exits(lab, "etcd2", "etcd3"):
            assert witness.run(tool, "recover", "--method", "reseed", "--yes", lab.name).code == 10
        assert_all_come_back(lab, tool, witness)
        assert witness.run(tool, "clean", "--finished", "--yes", lab.name).code == 0


def test_a_voter_that_dies_while_the_next_member_is_added_is_named_and_left_out(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    with Witness(lab) as witness:
        lose_disks(lab, witness, "etcd2", "etcd3")
        scene = witness.before(("recover",))
        running = tool.start("recover", "--method", "reset", "--yes", lab.name)
        await_event(tool, "intent", step="AddMember", node="etcd3")
        running.send_signal(signal.SIGSTOP)
        lab.power_off("etcd2")
        running.send_signal(signal.SIGCONT)
        out, err = running.communicate(timeout=600)
        witness.judge(scene, Ran(running.returncode, out, err))
        assert (running.returncode, list(witness.members())) == (10, ["etcd1", "etcd3"])
        assert "etcd2 does not respond" in err


def start_fenced_pod(lab: Lab, host: str) -> None:
    """The pod runs without a manifest, as if a slow kubelet had read that before the fence."""
    lab.shell(host, f"cp {MANIFESTS}.fleetrecover/*.yaml {MANIFESTS}/etcd.yaml; systemctl start kubelet")
    wait_until(lambda: "member/snap/db" in lab.shell(host, "ls -l /proc/[0-9]*/fd 2>/dev/null; true"), "etcd", 120)
    lab.shell(host, f"systemctl stop kubelet; rm {MANIFESTS}/etcd.yaml")


@pytest.mark.parametrize("runtime", ["docker", "static-pod"])
def test_a_host_whose_etcd_starts_after_the_fence_is_fenced_again(fleet: Fleet, runtime: str, monkeypatch) -> None:
    lab, tool = fleet(3, NEW, runtime=runtime)
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd2", "docker stop etcd" if runtime == "docker" else "systemctl stop kubelet")
    lab.shell("etcd3", "docker stop etcd" if runtime == "docker" else "systemctl stop kubelet")
    for name in ("etcd2", "etcd3") if runtime != "docker" else ():
        lab.kill_etcd(name)
    replan, pending = RecoveryRun.replan_after_fence, ["etcd3"]

    def replan_and_start_etcd(*arguments):
        planned = replan(*arguments)
        if pending and runtime == "docker":
            lab.shell(pending.pop(), "docker start $(docker ps -aq --filter name=^etcd.fleetrecover)")
        elif pending:
            start_fenced_pod(lab, pending.pop())
        return planned

    monkeypatch.setattr(RecoveryRun, "replan_after_fence", replan_and_start_etcd)
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tool.state))
    hosts = load_fleet(lab.inventory)
    with closing(open_transport(hosts)) as transport:
        report = recover(
            RecoverEnvironment(hosts, transport, Quiet(), lambda *_: None), RecoverOptions(survivor="etcd1")
        )
    assert [(each.step, each.node) for each in report.outcomes if not each.ok] == [("KeepData", "etcd3")]
    assert (report.outcome, report.missing) == ("recovered", ())
    assert_whole(lab, tool, written)
