"""Helpers for hand-written scenarios on mock hosts: interrupted runs and manual restores."""

from collections.abc import Callable
from dataclasses import replace

from tests.worlds.builders import say, serving, wiped
from tests.worlds.disks import ADD, EMPTY, WRITE, Disk, Entry
from tests.worlds.harness import Answer, stopping_at_failures
from tests.worlds.history import CLUSTER
from tests.worlds.hosts import own_container
from tests.worlds.world import Hazard, World


def disturbed(made: World, kind: str, name: str, where: Callable[[World, str], bool]) -> tuple[World, str]:
    """`recover` in which that happens to a host at the first moment that leaves such a state; the world then, and the
    run's id.
    """
    for effects in range(1, 80):
        tried = made.copy()
        tried.hazard = Hazard(effects, kind, name)
        with stopping_at_failures():
            answer = say(tried, "recover")
        if tried.hazard is None and answer.code in (21, 130) and where(tried, run := answer.plans[-1].run):
            return tried, run
    raise AssertionError("it never comes to that")


def hint(answer: Answer) -> str:
    """The first one; empty where there is none."""
    return next((text for text, _, _ in answer.hints), "")


def ready_on(name: str) -> Callable[[World, str], bool]:
    """Whether a reseed has made that host's data whole, and put nothing in place yet."""
    return lambda made, run: "work" in made.host(name).kept[run].parts and all(each.disk is None for each in made.hosts)


def restored_by_hand(made: World, writes: int) -> None:
    """All hosts get a snapshot with so many writes, as a new cluster."""
    ids = [0xE00 + host.number for host in made.hosts]
    begun = [*(Entry(1, ADD, member, number) for number, member in enumerate(ids, 1)), Entry(2, EMPTY)]
    entries = (*begun, *(Entry(2, WRITE, number) for number in range(1, writes + 1)))
    for host in made.hosts:
        for container in host.containers:
            made.stop(host, container.id)
        host.disk = Disk(0xEE, 0xE00 + host.number, entries, 2, 0, len(entries), applied=len(entries))
    for host in made.hosts:
        for container in host.containers:
            host.change(container.id, restart_policy="always")
            made.start(host, container.id)
    made.settle()


def begun_beside_the_run(writes: int) -> tuple[World, str]:
    """n2 and n3 were wiped; `recover` was interrupted while n1's data lay aside. Whatever looks after etcd (`rke up`,
    Rancher's agent) finds no container called etcd, and makes one on each host, as it always does; then clients write.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    for effects in range(1, 40):
        tried = made.copy()
        tried.hazard = Hazard(effects, "interrupt")
        run = say(tried, "recover").plans[-1].run
        aside = run in tried.host("n1").kept and "original" in tried.host("n1").kept[run].parts
        if aside and all(host.disk is None for host in tried.hosts):
            break
    else:
        raise AssertionError("it never comes to that")
    assert not any(host.named("etcd") for host in tried.hosts)
    for host in tried.hosts:
        made_anew = replace(own_container(host.number, 3, tried.version), id=f"rke{host.number}")
        host.containers.append(made_anew)
        tried.start(host, made_anew.id)
    tried.settle()
    assert tried.leader() is not None
    tried.client_writes(writes)
    return tried, run


def restored_by_rke(made: World, writes: int) -> None:
    """`rke etcd snapshot-restore`, or Rancher's: all get a snapshot with the first so many writes.

    Cluster and member ids are what they were: they are made of the peer URLs and of the token, which is `etcd-cluster-1` each
    time (tried on real etcd 3.4.23 and 3.5.16).
    """
    members = [Entry(1, ADD, host.number, host.number) for host in made.hosts]
    had = [Entry(2, WRITE, number) for number in sorted(made.acknowledged)[:writes]]
    entries = (*members, Entry(2, EMPTY), *had)
    for host in made.hosts:
        for container in host.containers:
            made.stop(host, container.id)
        host.disk = Disk(CLUSTER, host.number, entries, 2, 0, len(entries), applied=len(entries))
    for host in made.hosts:
        for container in host.containers:
            made.start(host, container.id)
    made.settle()
    assert made.leader() is not None


def recovered_and_restored(since: int) -> tuple[World, str]:
    """A recovery, whose run keeps 60 writes; then RKE restores a snapshot with 5 of them, and clients write."""
    made = serving(3, writes=60)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    restored_by_rke(made, 5)
    made.client_writes(since)
    return made, run


def interrupted(
    made: World, *dead: str, kind: str, name: str, where: Callable[[World, str], bool]
) -> tuple[World, str]:
    """`recover` in which that happens at the first moment that leaves such a state; the world then, and the run's id."""
    for effects in range(1, 80):
        tried = made.copy()
        tried.hazard = Hazard(effects, kind, name)
        with stopping_at_failures():
            answer = say(tried, "recover", *dead)
        if tried.hazard is None and where(tried, run := answer.plans[-1].run):
            return tried, run
    raise AssertionError("it never comes to that")
