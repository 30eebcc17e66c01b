"""On a terminal and on real hosts, one `recover` goes on to the command that it would have printed."""

import json
from contextlib import ExitStack
from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover.cli.root import run_command_line
from fleetrecover.flows.recovery.run import RecoveryRun
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import destroy, saved
from tests.e2e.tool import ROOT, query_leader, tree_hash
from tests.e2e.witness import Witness
from tests.terminal import commands_in, on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]

CONFIRM, DEAD = "to continue: ", "declare them dead: "
OTHERS = ["etcd2", "etcd3"]


def recover(lab, tool, dead=""):
    answers = {CONFIRM: f"{lab.name}\n", DEAD: f"{dead}\n"}
    return on_terminal(tool.argv("recover"), answers, env=tool.environment, cwd=ROOT)


def test_with_only_a_snapshot_left_it_is_restored(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    saved(tool, "nightly")
    destroy(lab)
    done = recover(lab, tool)
    assert (done.code, done.asked) == (0, (CONFIRM,))
    assert_whole(lab, tool, written)


def test_a_silent_member_of_an_available_cluster_is_removed_once_it_is_named(fleet):
    lab, tool = fleet(3)
    silent = next(name for name in OTHERS if name != query_leader(lab))
    lab.power_off(silent)
    done = recover(lab, tool, dead=silent)
    assert (done.code, done.asked) == (10, (DEAD, CONFIRM))
    assert lab.etcdctl("etcd1", "member", "list").stdout.count("started") == 2
    assert recover(lab, tool).asked == ()


def test_a_lost_voter_without_a_host_is_named_by_its_address_before_its_replacement_is_added(fleet, tmp_path):
    lab, tool = fleet(3)
    written, lost = lab.client().fill("/before/", 50), f"{lab.hosts[0].address.rpartition('.')[0]}.50"
    destroy(lab, "etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    members = json.loads(lab.etcdctl("etcd1", "member", "list", "-w", "json").stdout)["members"]
    [third] = [each["ID"] for each in members if lab.host("etcd3").address in each["peerURLs"][0]]
    assert lab.etcdctl("etcd1", "member", "update", f"{third:x}", f"--peer-urls=https://{lost}:2380").returncode == 0
    lab.remove_etcd("etcd3")
    lab.shell("etcd3", "hostname replacement")
    tool = replace(tool, inventory=tmp_path / "hosts.toml")
    tool.inventory.write_text(lab.inventory.read_text().replace('"etcd3"', '"replacement"'))
    try:
        unattended = tool.run("recover", "--yes", lab.name)
        assert unattended.code == 10, unattended.err
        assert "Plan " not in unattended.err, unattended.err
        assert lost in unattended.err, unattended.err
        assert commands_in(unattended.err)[-1].startswith("fleetrecover recover --dead ")
        done = recover(lab, tool, dead=lost)
    finally:
        lab.shell("etcd3", f"hostname {lab.state.hosts[2].hostname}")
    assert (done.code, done.asked) == (0, (DEAD, CONFIRM)), done.text
    assert lab.client().verify(written, "etcd3").is_intact


def bootstrap_empty_side(lab, written):
    """etcd1 is stopped with these keys. The others are wiped, and serve as an empty cluster."""
    assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)
    for host in lab.hosts:
        lab.shell(host.name, "docker stop -t 3 etcd")
    for name in OTHERS:
        lab.shell(name, "rm -r /var/lib/etcd/member; docker start etcd")
    lab.wait_healthy(OTHERS)


def test_a_side_is_given_up_only_while_it_has_no_write(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    bootstrap_empty_side(lab, written)
    done = recover(lab, tool)
    assert (done.code, done.asked) == (0, (CONFIRM,))
    assert_whole(lab, tool, written)

    bootstrap_empty_side(lab, written)
    witness = Witness(lab)
    with ExitStack() as clients:

        def write_and_confirm():
            clients.enter_context(witness)
            return f"{lab.name}\n"

        late = on_terminal(tool.argv("recover"), {CONFIRM: write_and_confirm}, env=tool.environment, cwd=ROOT)
        assert late.code == 20
        assert "changed while you reviewed" in late.text
        assert witness.acknowledged <= witness.members()["etcd2"]
        refused = witness.attend(tool, "recover")
        assert (refused.code, refused.asked) == (12, ())
        assert witness.attend(tool, "recover", "--survivor", "etcd1").code == 0
    assert_whole(lab, tool, written)


def test_a_write_just_before_the_fence_of_an_empty_side_stops_the_run(fleet):
    lab, tool = fleet(3)
    bootstrap_empty_side(lab, lab.client().fill("/before/", 50))
    fence = RecoveryRun.fence_all_members

    def write_and_fence(*arguments):
        lab.client().put("/last", "moment", "etcd2")
        fence(*arguments)

    def command():
        with mock.patch.object(RecoveryRun, "fence_all_members", write_and_fence):
            return run_command_line(["recover"])

    stopped = on_terminal(command, {CONFIRM: f"{lab.name}\n"}, env=tool.environment, cwd=ROOT)
    assert stopped.code == 21
    assert "a client wrote to" in stopped.text
    assert "fleetrecover recover --survivor etcd2" in commands_in(tool.run("diagnose").out)
    assert tool.recover(lab.name, "--survivor", "etcd2").code == 0
    assert lab.client().get("/last", "etcd2") == "moment"


def lose_writes(lab, tool):
    """etcd2 and etcd3 commit three keys without etcd1, stop, and are left out of a recovery."""
    lab.shell("etcd1", "docker stop -t 3 etcd")
    lab.wait_healthy(OTHERS)
    for number in range(3):
        lab.client().put(f"/orders/{number}", "lost", "etcd2")
    lab.client().get("/orders/2", "etcd3")
    for name in OTHERS:
        lab.shell(name, "docker stop -t 3 etcd")
        lab.cut(name)
    tool.recover(lab.name, "--dead", ",".join(OTHERS))


def test_returned_writes_are_backed_up_and_the_counted_keys_come_back(fleet):
    lab, tool = fleet(3)
    lab.client().fill("/before/", 10)
    lose_writes(lab, tool)
    lab.client().put("/orders/0", "again", "etcd1")
    lab.client().delete("/orders/0", "etcd1")
    for name in OTHERS:
        lab.reconnect(name)
    done = recover(lab, tool)
    assert (done.code, done.asked) == (0, (CONFIRM, CONFIRM))
    assert "Comes back: 2 keys under /orders/" in done.text.partition(CONFIRM)[0]
    assert lab.client().read("/orders/") == {"/orders/1": "lost", "/orders/2": "lost"}


def partition(lab, verb):
    """With -I, etcd2 and etcd3 are cut off from etcd1 and from SSH, and their clients still reach them. -D ends that."""
    for name in OTHERS:
        lab.shell(name, f"iptables {verb} INPUT -s {lab.host('etcd1').address} -j DROP")
        lab.shell(name, f"iptables {verb} INPUT -p tcp --dport 22 -j DROP")
        lab.shell("etcd1", f"iptables {verb} INPUT -s {lab.host(name).address} -j DROP")


def test_returned_updates_and_deletions_are_given_up_only_by_the_operator(fleet):
    lab, tool = fleet(3)
    with Witness(lab) as witness:
        witness.wait_for_members("etcd1")
        partition(lab, "-I")
        try:
            witness.wait_for_members(*OTHERS)
            tool.recover(lab.name, "--dead", ",".join(OTHERS))
            witness.wait_for_members("etcd1", *OTHERS)
            for name in OTHERS:
                lab.shell(name, "docker stop -t 3 etcd")
        finally:
            partition(lab, "-D")
        before = tree_hash(lab, "etcd2", "/var/lib/etcd")
        refused = witness.attend(tool, "recover")
        assert (refused.code, refused.asked, tree_hash(lab, "etcd2", "/var/lib/etcd")) == (12, (), before)

        chosen = witness.attend(tool, *commands_in(refused.text)[-1].split()[1:])
        assert chosen.code == 0
        assert "Data loss:  yes" in chosen.text
        # The cluster served before that run, and the old members' data would stop it.
        assert witness.attend(tool, "undo", "--last").code == 20
        witness.wait_for_members("etcd1", *OTHERS)
