"""On a terminal and on real hosts, one `recover` goes on to the command that it would have printed."""

import pytest

from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import destroy, saved
from tests.e2e.tool import ROOT, query_leader, tree_hash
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


def test_a_side_is_given_up_only_while_it_has_no_write(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)

    def begin_anew():
        assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)
        for host in lab.hosts:
            lab.shell(host.name, "docker stop -t 3 etcd")
        for name in OTHERS:
            lab.shell(name, "rm -r /var/lib/etcd/member; docker start etcd")
        lab.wait_healthy(OTHERS)

    begin_anew()
    done = recover(lab, tool)
    assert (done.code, done.asked) == (0, (CONFIRM,))
    assert_whole(lab, tool, written)

    begin_anew()
    lab.client().put("/new", "write", "etcd2")
    refused = recover(lab, tool)
    assert (refused.code, refused.asked) == (12, ())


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


def test_returned_members_that_have_served_since_are_refused(fleet):
    lab, tool = fleet(3)
    lab.client().fill("/before/", 10)
    lose_writes(lab, tool)
    for chain in ("INPUT", "OUTPUT"):
        lab.shell("etcd1", f"iptables -I {chain} -p tcp -m multiport --ports 2380 -j DROP")
    for name in OTHERS:
        lab.reconnect(name)
        lab.shell(name, "docker start etcd")
    lab.wait_healthy(OTHERS)
    lab.client().put("/orders/later", "served", "etcd2")
    for name in OTHERS:
        lab.shell(name, "docker stop -t 3 etcd")
    lab.shell("etcd1", "iptables -D INPUT 1; iptables -D OUTPUT 1")
    before = tree_hash(lab, "etcd2", "/var/lib/etcd")
    refused = recover(lab, tool)
    assert (refused.code, refused.asked) == (12, ())
    assert "/orders/later" in refused.text and "fleetrecover recover --survivor etcd1" in commands_in(refused.text)
    assert tree_hash(lab, "etcd2", "/var/lib/etcd") == before
