"""Series of outages with manual changes in between.

This module adds these events to `outage_series.py`:

- A snapshot is restored, either by RKE under the same cluster and member IDs (as real etcd does with the same token), or
  as a new cluster.
- The inventory renames hosts, or swaps their names.
- The operator passes `--survivor`.
- An agent recreates every container.
- A bastion's clock is ahead.
- A member is removed or added by hand.
- A host is partitioned but keeps running.
- A partitioned leader accepts writes that no other member receives.

It also adds these invariants:

- L6: a recovery without `--dead` and `--survivor` serves at least as many acknowledged writes as the best reachable disk
  of the same history.
- L7: an undo that takes acknowledged writes out of service reports that.
- L8: once `recover` and `verify` have exited 0, everything restarts by itself after a power cut.
"""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import fleetrecover.flows.undo.flow
from fleetrecover.model import Fleet, Host as Address
from tests.fakes.nodes import address
from tests.worlds import hosts as hosts_of, outage_series, world as world_of
from tests.worlds.disks import ADD, EMPTY, REMOVE, WRITE, Disk, Entry
from tests.worlds.harness import Answer, Clock, Command
from tests.worlds.history import CLUSTER
from tests.worlds.hosts import Host, own_container
from tests.worlds.world import Hazard, World

NAMES: dict[int, str] = {}
"""What the inventory calls the hosts now, by number."""
DONE: list[fleetrecover.flows.undo.flow.UndoReport] = []
"""What the last undo said."""


def called(number: int) -> Address:
    """The host as the inventory has it now."""
    return Address(NAMES.get(number, f"n{number}"), address(number))


@contextmanager
def renaming() -> Iterator[None]:
    """While this lasts hosts are called as NAMES says, and undo's results are remembered."""
    name, at, undo = Host.name, hosts_of.host_address, fleetrecover.flows.undo.flow.undo_run

    def undone(*words: object, **options: bool) -> fleetrecover.flows.undo.flow.UndoReport:
        DONE[:] = [undo(*words, **options)]  # type: ignore[arg-type]
        return DONE[0]

    Host.name = property(lambda host: NAMES.get(host.number, f"n{host.number}"))  # type: ignore[assignment,method-assign]
    for module in (hosts_of, world_of):
        setattr(module, "host_address", called)  # noqa: B010 - a type checker would see two functions there
    fleetrecover.flows.undo.flow.undo_run = undone  # type: ignore[assignment]
    try:
        yield
    finally:
        Host.name = name  # type: ignore[method-assign]
        for module in (hosts_of, world_of):
            setattr(module, "host_address", at)  # noqa: B010 - the same
        fleetrecover.flows.undo.flow.undo_run = undo
        NAMES.clear()


def remade(world: World, host: Host) -> None:
    """`rke up`, or Rancher's agent: the container called etcd is removed, and one made anew."""
    for container in [each for each in host.containers if each.name == "etcd"]:
        world.stop(host, container.id)
        host.containers = [each for each in host.containers if each.id != container.id]
    world.made += 1
    # RKE knows all hosts, and says `existing` where any has data
    state = "existing" if any(each.disk for each in world.hosts) else "new"
    made = own_container(host.number, world.founding, world.version, state)
    created = f"2026-02-01T{world.made // 3600:02d}:{world.made // 60 % 60:02d}:{world.made % 60:02d}Z"
    host.containers.append(replace(made, id=f"rke{host.number}-{world.made}", created=created))
    world.start(host, f"rke{host.number}-{world.made}")
    world.settle()


def restored(world: World, writes: frozenset[int], *, same: bool) -> None:
    """Everybody gets a snapshot with these writes. RKE's has the same ids each time."""
    there = [host for host in world.hosts if not host.trouble]
    ids = [host.number if same else 0xE00 + host.number for host in there]
    entries = (*(Entry(1, ADD, member, host.number) for member, host in zip(ids, there, strict=True)), Entry(2, EMPTY))
    entries += tuple(Entry(2, WRITE, number) for number in sorted(writes))
    for host in there:
        for container in host.containers:
            world.stop(host, container.id)
    for member, host in zip(ids, there, strict=True):
        cluster = CLUSTER if same and len(there) == world.founding else 0xEE
        host.disk = Disk(cluster, member, entries, 2, 0, len(entries), applied=len(entries))
    for host in there:
        own = host.named("etcd")
        if own is not None:
            host.change(own.id, restart_policy="always")
            world.start(host, own.id)
    world.settle()


class Life(outage_series.Life):
    """One fleet, and people who do things by hand."""

    saved: frozenset[int] | None = None

    def __init__(self, world: World, dice: random.Random) -> None:
        super().__init__(world, dice)
        self.tails: dict[str, frozenset[int]] = {}
        """What was on disks before each run, and acknowledged to nobody: its undo takes that back, too."""

    def chapter(self) -> None:
        for deed in (self.clock, self.rename, self.save):
            if self.dice.random() < 0.25:
                deed()
        if self.dice.random() < 0.25:
            self.isolate()
        super().chapter()
        deeds = (self.remake, self.restore, self.rename, self.by_hand, self.cut, self.named)
        for deed in self.dice.sample(deeds, 2):
            if self.dice.random() < 0.5:
                deed()
                self.write(0.6, 12)

    def clock(self) -> None:
        """Another bastion's clock is ahead, or this one's was."""
        Clock.count = self.dice.choice((0, 200, 500)) + self.dice.randint(0, 9)
        self.tell("from now on a bastion with another clock is used")

    def rename(self) -> None:
        numbers = [host.number for host in self.world.hosts]
        if self.dice.random() < 0.5:
            NAMES.update({number: f"{self.dice.choice('ab')}{number}" for number in numbers})
        else:
            names = [host.name for host in self.world.hosts]
            self.dice.shuffle(names)
            NAMES.update(zip(numbers, names, strict=True))
        self.world.fleet = Fleet("world", tuple(called(number) for number in numbers))
        self.tell(f"the inventory calls the hosts {[host.name for host in self.world.hosts]}")

    def save(self) -> None:
        leader = self.world.leader()
        if leader is not None and leader.disk is not None:
            self.saved = leader.disk.writes
            self.tell("a snapshot is taken")

    def restore(self) -> None:
        if self.saved is not None and self.dice.random() < 0.6:
            same = self.dice.random() < 0.7
            restored(self.world, self.saved, same=same)
            self.tell(
                f"a snapshot with {len(self.saved)} writes is restored by hand{' under the same ids' if same else ''}"
            )

    def remake(self) -> None:
        for host in self.world.hosts:
            if not host.trouble and (host.named("etcd") is None or self.dice.random() < 0.5):
                remade(self.world, host)
        self.tell("an agent has made containers anew")

    def by_hand(self) -> None:
        """`etcdctl member remove`, and `add` without more."""
        leader = self.world.leader()
        if leader is None or leader.disk is None or leader.process is None:
            return
        seen = leader.disk.roster(leader.process.known)
        others = [member for member in sorted(seen.hosts) if member != leader.disk.member]
        if others and self.dice.random() < 0.7:
            member = self.dice.choice(others)
            self.world.propose(leader, Entry(leader.disk.term, REMOVE, member))
            self.tell(f"member {member:x} is removed by hand")
        else:
            free = [host.number for host in self.world.hosts if host.number not in seen.hosts.values()]
            if free:
                self.world.propose(leader, Entry(leader.disk.term, ADD, self.world.next_id, free[0]))
                self.world.next_id += 1
                self.tell(f"a member on host {free[0]} is added by hand")
        self.world.settle()

    def cut(self) -> None:
        there = [host for host in self.world.hosts if not host.trouble]
        if there:
            host = self.dice.choice(there)
            self.world.power(host, self.dice.choice(("cut", "engine")))
            self.tell(f"{host.name}: {host.trouble}")
            self.write(0.6, 6)

    def isolate(self) -> None:
        """The leader takes writes that nobody else gets, and is off; the others go on."""
        leader = self.world.leader()
        if leader is None or leader.disk is None or any(host.trouble for host in self.world.hosts):
            return
        others = [host for host in self.world.hosts if host is not leader]
        for host in others:
            self.world.power(host, "cut")
        assert leader.disk is not None
        tail = [
            Entry(leader.disk.term, WRITE, 900_000 + self.dice.randrange(10**6)) for _ in range(self.dice.randint(1, 9))
        ]
        leader.disk = replace(leader.disk, entries=(*leader.disk.entries, *tail))
        self.world.power(leader, "off")
        for host in others:
            self.world.power(host, "")
        self.tell(f"{leader.name} led, was cut off with {len(tail)} writes of its own, and is off")
        self.write(0.8, 9)

    def named(self) -> None:
        """Somebody insists on a survivor."""
        away = frozenset(host.name for host in self.world.hosts if host.trouble == "off")
        self.type_in(Command("recover", away, self.dice.choice(self.world.hosts).name))

    # --- judging ---

    def type_in(self, command: Command, hazard: Hazard | None = None) -> Answer:
        world = self.world
        serving = world.leader()
        tails = (
            frozenset().union(*(disk.writes for host in world.hosts for _, disk in host.disks())) - world.acknowledged
        )
        was = (
            serving.disk.writes & world.acknowledged
            if serving is not None and serving.disk is not None
            else frozenset()
        )
        best = self.best() if serving is None else frozenset()
        DONE.clear()
        answer = super().type_in(command, hazard)
        if hazard is not None:
            return answer
        if command.verb == "recover" and answer.plans and answer.plans[-1] is not None:
            self.tails.setdefault(answer.plans[-1].run, tails)
        if command.verb == "undo" and answer.code in (0, 21):
            world.acknowledged -= self.tails.get(command.run or "", frozenset())
        now = world.leader()
        has = now.disk.writes & world.acknowledged if now is not None and now.disk is not None else frozenset()
        plain = command.verb == "recover" and not command.dead and command.survivor is None
        if plain and answer.code in (0, 10) and now is not None and len(has) < len(best):
            told = f"{len(has)} of {len(best)}"
            self.wrong("L6", "recover serves fewer writes than a disk at hand has", answer, told)
        if command.verb == "undo" and answer.code == 0 and DONE and DONE[0].written_since == 0 and not command.whatever:
            left = frozenset().union(*(host.disk.writes for host in world.hosts if host.disk is not None))
            if was - left:
                self.wrong(
                    "L7", "an undo takes writes out of service, and says of none", answer, f"{len(was - left)} writes"
                )
        return answer

    def best(self) -> frozenset[int]:
        """The most acknowledged writes that any disk in place has that can be read."""
        disks = [
            host.disk for host in self.world.hosts if host.accessible and host.disk is not None and host.disk.sound
        ]
        return max((disk.writes & self.world.acknowledged for disk in disks), key=len, default=frozenset())

    def mend(self, chance: float) -> None:
        for host in self.world.hosts:
            if host.trouble in ("cut", "engine") and self.dice.random() < max(chance, 0.7):
                self.world.power(host, "")
                self.tell(f"{host.name} is back")
        super().mend(chance)

    def is_well(self, answer: Answer) -> None:
        again = self.world.copy()
        for trouble in ("off", ""):
            for host in again.hosts:
                again.power(host, trouble)
        if again.leader() is None:
            self.wrong("L8", "well, and nothing starts after a power cut", answer)

    def in_order(self, runs: list[str]) -> list[str]:
        return super().in_order(runs) if self.dice.random() < 0.5 else runs


def live_with_people(seed: int | str) -> outage_series.Life:
    """The life of that seed. Only within `exchanged` and `renaming`."""
    NAMES.clear()
    return outage_series.live(seed, Life, "by hand")
