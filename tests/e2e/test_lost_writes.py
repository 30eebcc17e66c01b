"""A member returns with writes that the recovery went on without. The printed commands alone bring those back."""

import shlex
from contextlib import suppress

import pytest

from fleetrecover.lab.api_client import ApiFailed
from fleetrecover.lab.client import EtcdFailed, encode_base64
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import quoted
from tests.e2e.kube import Kube

pytestmark = pytest.mark.lab

DATABASE = "/var/lib/etcd/member/snap/db"


def said(ran):
    return " ".join((ran.err + ran.out).split())


def follow(lab, tool, ran, *words):
    """Type the only command of that screen which has all these words."""
    [command] = {each for each in quoted(ran.err + ran.out) if {"fleetrecover", *words} <= set(each.split())}
    return tool.run(*shlex.split(command)[1:], "--yes", lab.name)


def leader_of(lab):
    for host in lab.hosts:
        status = lab.client()._post_request(host.name, "/maintenance/status", {})
        if status["leader"] == status["header"]["member_id"]:
            return host.name
    raise AssertionError("no leader")


def recover_without(lab, tool, dead, method):
    recovered = tool.run("recover", "--dead", ",".join(dead), "--method", method, "--yes", lab.name, "--json")
    assert recovered.code == 10, recovered.err
    return recovered.document["run"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("etcd", "method", "was_leader", "only_in_wal"),
    [
        ("3.4.23", "reset", True, True),
        ("3.5.16", "reseed", False, True),
        ("3.5.16", "reseed", True, False),
        ("3.2.21", "reset", False, False),
    ],
)
def test_the_printed_commands_bring_back_what_only_the_lost_writes_created(
    fleet, etcd, method, was_leader, only_in_wal
):
    lab, tool = fleet(3, etcd)
    client, leader = lab.client(), leader_of(lab)
    names = [host.name for host in lab.hosts]
    survivor = leader if was_leader else next(name for name in names if name != leader)
    dead = [name for name in names if name != survivor]
    for name in ("changed", "deleted", "changed-then-gone", "gone"):
        client.put(f"/old/{name}", "old")
    client.get("/old/gone", survivor)
    for name in dead:
        # Hashing commits the database. Before its first commit it has no applied index, and `clean` cannot place it.
        client.get("/old/gone", name)
        client._post_request(name, "/maintenance/hash", {})
        lab.shell(name, f"cp {DATABASE} /root/db")

    lab.shell(survivor, "iptables -I INPUT -p tcp -m multiport --ports 2380 -j DROP")
    lab.shell(survivor, "iptables -I OUTPUT -p tcp -m multiport --ports 2380 -j DROP")
    if was_leader:  # its log gets a write that no other member has, at the revision of the first lost one
        with suppress(EtcdFailed):
            client.connect(survivor, 0.5).request(
                "POST", "/v3/kv/put", {"key": encode_base64("/unanswered"), "value": ""}
            )
    lab.wait_healthy(dead)
    for key in ("/orders/1", "/orders/2", "/orders/cancelled", "/old/changed", "/old/changed-then-gone"):
        client.put(key, "lost", dead[0])
    client.delete("/old/deleted", dead[0])
    lab.kill_etcd(*dead)
    for name in dead:
        lab.shell(name, "docker stop -t 1 etcd" + f"; cp /root/db {DATABASE}" * only_in_wal)
        lab.cut(name)
    lab.shell(survivor, "iptables -D INPUT 1; iptables -D OUTPUT 1")
    term = int(client._post_request(survivor, "/maintenance/status", {})["raftTerm"])
    recovery = recover_without(lab, tool, dead, method)
    assert int(client._post_request(survivor, "/maintenance/status", {})["raftTerm"]) > term + 1000

    client.put("/orders/cancelled", "again", survivor)
    for key in ("/orders/cancelled", "/old/gone", "/old/changed-then-gone"):
        client.delete(key, survivor)
    client.compact(survivor)
    before = client.read("/", survivor)
    for name in dead:
        lab.reconnect(name)

    diagnosed, refused = tool.run("diagnose"), tool.run("recover", "--yes", lab.name)
    for ran in (diagnosed, refused):
        print(ran.err, ran.out)
        assert ran.code == 12, said(ran)
        assert f"that run {recovery[-4:]} could not recover" in said(ran) and "/orders/1, /orders/2" in said(ran)
        assert "split brain" not in said(ran) and "wiped" not in said(ran)
    repaired = follow(lab, tool, refused, "recover")
    print(repaired.err, repaired.out)
    assert repaired.code == 0, said(repaired)
    assert tool.run("clean", recovery, "--yes", lab.name).code == 0  # the repair has what it needs of that record
    kept = tool.run("clean", "--finished", "--yes", lab.name)
    print(kept.err, kept.out)
    assert kept.code == 20 and "/orders/1" in said(kept) and "unknown" not in said(kept), said(kept)
    assert "fleetrecover undelete --from" in said(kept)

    back = follow(lab, tool, repaired, "undelete")
    print(back.err, back.out)
    assert back.code == 0, said(back)
    assert client.read("/") == before | {"/orders/1": "lost", "/orders/2": "lost"}
    assert "stay as they are: /old/changed." in said(back) and "until you delete them: /old/deleted" in said(back)
    replaced = follow(lab, tool, back, "undelete", "--replace")
    assert replaced.code == 0, said(replaced)
    assert client.read("/old/") == {"/old/changed": "lost", "/old/deleted": "old"}

    client.delete("/orders/1")
    again = follow(lab, tool, repaired, "undelete")
    print(again.err, again.out)
    assert again.code == 0 and client.keys("/orders/") == ["/orders/2"], said(again)
    assert follow(lab, tool, kept, "clean", "--accept-loss").code == 0


def has_given_up_dead_members(kube):
    """The API server sends writes over each of its connections in turn, until gRPC's keepalive ends those to the dead."""
    try:
        for number in range(6):
            for name in ("configmaps/shop/retired", "namespaces/shop"):
                kube.patch(name, metadata={"labels": {"probe": str(number)}})
    except ApiFailed:
        return False
    return True


@pytest.mark.slow
@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_an_object_that_only_the_dead_members_had_comes_back_under_an_api_server(fleet, method):
    lab, tool = fleet(3, "3.5.16", kubernetes_version="1.34.3")
    kube, dead = Kube(lab), ["etcd2", "etcd3"]
    kube.make("namespaces/shop")
    kube.make("configmaps/shop/retired", data={"a": "b"})
    lab.shell("etcd1", "docker stop -t 3 etcd")
    lab.wait_healthy(dead)
    wait_until(kube.api.is_ready, "the API server", 120)
    kube.make("namespaces/late")
    made = {name: kube.make(name, data={"a": "YQ=="}) for name in ("secrets/shop/key", "configmaps/late/settings")}
    kube.make("configmaps/shop/twice", data={"a": "b"})
    lab.power_off(*dead)
    recover_without(lab, tool, dead, method)

    wait_until(lambda: has_given_up_dead_members(kube), "the API server to give up the dead members", 240)
    assert not any(map(kube.get, made))
    kube.make("configmaps/shop/twice", data={"a": "c"})
    kube.delete("configmaps/shop/retired", "configmaps/shop/twice")
    lab.power_on(*dead)
    refused = tool.run("recover", "--yes", lab.name)
    print(refused.err, refused.out)
    assert refused.code == 12 and "namespaces/late" in said(refused), said(refused)
    repaired = follow(lab, tool, refused, "recover")
    print(repaired.err, repaired.out)
    assert repaired.code == 0, said(repaired)
    back = follow(lab, tool, repaired, "undelete")
    print(back.err, back.out)
    assert back.code == 0, said(back)
    for name, old in made.items():
        assert (kube.get(name)["metadata"]["uid"], kube.get(name)["data"]) == (old["metadata"]["uid"], old["data"])
    assert kube.get("configmaps/shop/retired") is None and kube.get("configmaps/shop/twice") is None
