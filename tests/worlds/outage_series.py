"""Series of outages on one cluster, with arbitrary commands in any order between them.

A scenario of `operator.py` ends when the cluster is healthy. A series continues: hosts return, are destroyed or are
replaced, clients write, and old runs are undone or cleaned. Hints are not followed. No command may remove the last copy
of an acknowledged write.
"""

import random
from dataclasses import dataclass, field, replace

from tests.worlds.harness import Answer, Clock, Command, type_in
from tests.worlds.history import History
from tests.worlds.hosts import Host, own_container
from tests.worlds.invariants import REFUSALS, Failure, gist
from tests.worlds.oracle import served, serving as serving_now
from tests.worlds.outages import lay_disks
from tests.worlds.world import Hazard, World

SIZES = (2, 3, 3, 3, 4, 5)
HAZARDS = ("interrupt", "burn", "power")


def serving(size: int, dice: random.Random, writes: int = 10, version: str = "3.4.23") -> World:
    """So many hosts that serve, with so many writes acknowledged by all."""
    history = History(size, dice, learners=True)
    history.round(list(history.members))
    hosts = [Host(number, None, [], trouble="off") for number in range(1, size + 1)]
    lay_disks(history, hosts)
    made = World(hosts, dice, history.acknowledged, version)
    made.founding = size
    for host in hosts:
        host.containers = [own_container(host.number, size, made.version)]
        made.power(host, "")
    made.settle()
    made.client_writes(writes)
    return made


def wiped(world: World, host: Host) -> None:
    """The data directory alone: what runs keep lies beside it."""
    for container in host.containers:
        world.stop(host, container.id)
    host.disk = None
    world.settle()


def new_machine(world: World, host: Host) -> None:
    """It has burned down, and another one stands there under its name and address, with a container and nothing else."""
    world.power(host, "off")
    host.disk, host.kept, host.given_up, host.containers, host.gone = None, {}, {}, [], False
    world.power(host, "")
    host.containers = [replace(own_container(host.number, world.founding, world.version), state="created")]


def compacted(host: Host) -> None:
    """Some hours later: its log begins behind a snapshot."""
    disk = host.disk
    if disk is not None and disk.sound and disk.commit - 5 > disk.snapshot:
        host.disk = replace(disk, snapshot=disk.commit - 5, first=disk.commit - 4)


def on_disks(world: World) -> frozenset[int]:
    """Every acknowledged write that any host has which is not gone for good, wherever it lies."""
    found = frozenset[int]().union(*(disk.writes for host in world.hosts if not host.gone for _, disk in host.disks()))
    return found & world.acknowledged


def _in_place(world: World) -> dict[str, frozenset[int]]:
    """What each host's data directory has."""
    return {host.name: host.disk.writes if host.disk is not None else frozenset() for host in world.hosts}


@dataclass
class Life:
    """One fleet: what has happened, and what was wrong. `end`: how the last recovery ended."""

    world: World
    dice: random.Random
    story: list[str] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)
    end: str = ""
    typed: list[tuple[World, Answer]] = field(default_factory=list)  # each command, with a copy of the world before it

    def tell(self, text: str) -> None:
        self.story.append(text)

    def type_in(self, command: Command, hazard: Hazard | None = None) -> Answer:
        """Type a command, and judge what has come of it."""
        world = self.world
        before, picture, was_served, in_place = on_disks(world), world.picture(), served(world), _in_place(world)
        copy, world.hazard = world.copy(), hazard
        answer = type_in(world, command)
        self.typed.append((copy, answer))
        disturbed, world.hazard = hazard is not None and world.hazard is None, None
        world.settle()
        struck = f", {hazard.kind} of {hazard.host} meanwhile" if hazard is not None and disturbed else ""
        self.tell(f"$ {command} -> {answer.code} {answer.message}{struck}")
        if answer.crash:
            self.wrong("L1", f"{command.verb} crashes: {answer.crash}", answer)
        if not disturbed:
            changed = picture != world.picture()
            if lost := before - on_disks(world):
                self.wrong(
                    "L2", f"{command.verb}: acknowledged writes are on no disk any more", answer, f"{len(lost)} of them"
                )
            if answer.code in REFUSALS and changed:
                self.wrong("L3", f"{command.verb} {answer.code} after a change", answer)
            older = [n for n, writes in _in_place(world).items() if writes and in_place.get(n, writes) - writes]
            beside = {host.name for host in serving_now(world)} - {*older}
            if command.verb == "undo" and older and beside and was_served is not None:
                self.wrong("L4", "an undo puts old data beside what serves on", answer, ", ".join(older))
            if command.verb == "recover":
                self.agree(answer)
        return answer

    def wrong(self, invariant: str, kind: str, answer: Answer, more: str = "") -> None:
        self.failures.append(Failure(invariant, kind, f"{more} {answer.command}: {answer.message}"))

    def agree(self, answer: Answer) -> None:
        """Diagnose, verify and the recovery before them say the same."""
        looked, checked = (type_in(self.world.copy(), Command(verb)) for verb in ("diagnose", "verify"))
        if looked.code != checked.code:
            self.wrong("L5", f"diagnose {looked.code}, verify {checked.code}", looked)
        elif answer.code in (0, 10) and looked.code != answer.code:
            self.wrong("L5", f"recover {answer.code}, diagnose {looked.code}", looked)

    # --- what happens ---

    def outage(self) -> None:
        """Half of them or more, but for one, are lost."""
        world, dice = self.world, self.dice
        size = len(world.hosts)
        for host in dice.sample(world.hosts, dice.randint(size // 2, size - 1)):
            if host.trouble:
                continue
            way = dice.random()
            if way < 0.5:
                host.gone = way < 0.2
                world.power(host, "off")
                self.tell(f"{host.name} {'burns down' if host.gone else 'is off'}")
            else:
                wiped(world, host)
                self.tell(f"{host.name} loses its data")
            self.write(0.3, 2)

    def write(self, chance: float, most: int) -> None:
        if self.dice.random() < chance:
            self.world.client_writes(self.dice.randint(1, most))
            self.tell("clients write, where anybody serves")

    def mend(self, chance: float) -> None:
        """Who is off comes back, or is replaced."""
        for host in self.world.hosts:
            if not host.trouble or self.dice.random() >= chance:
                continue
            if host.gone:
                new_machine(self.world, host)
                self.tell(f"{host.name} is a new machine")
            else:
                self.world.power(host, "")
                self.tell(f"{host.name} is back")

    def recover(self, hazard: Hazard | None = None) -> Answer:
        away = frozenset(host.name for host in self.world.hosts if host.trouble == "off")
        return self.type_in(Command("recover", away), hazard)

    def drawn_hazard(self) -> Hazard | None:
        if self.dice.random() >= 0.4:
            return None
        return Hazard(self.dice.randint(1, 30), self.dice.choice(HAZARDS), self.dice.choice(self.world.hosts).name)

    def chapter(self) -> None:
        """An outage, what is done about it, and what comes after."""
        self.outage()
        answer = self.recover(self.drawn_hazard())
        self.write(0.7, 6)
        if answer.plans and answer.plans[-1] is not None and self.dice.random() < 0.4:
            self.type_in(Command("undo", run=answer.plans[-1].run, whatever=self.dice.random() < 0.3))
        if self.dice.random() < 0.5:
            self.mend(0.6)
        if self.dice.random() < 0.5:
            self.recover()
        if self.dice.random() < 0.3:
            for host in self.world.hosts:
                compacted(host)
            self.tell("the logs are compacted")
        self.write(0.5, 6)

    def close(self) -> None:
        """All are there again: it is recovered, and what runs have kept is cleaned away, or taken back."""
        self.mend(1.0)
        answers = [self.recover() for _ in range(3)]
        self.end = "well" if answers[-1].code == 0 else f"recover {answers[-1].code}: {gist(answers[-1].message)}"
        if self.end != "well":
            return
        self.is_well(answers[-1])
        self.write(1.0, 12)
        for run in self.in_order(sorted({run for host in self.world.hosts for run in host.kept})):
            self.type_in(Command("undo" if self.dice.random() < 0.15 else "clean", run=run))

    def is_well(self, answer: Answer) -> None:
        """What else must hold then."""

    def in_order(self, runs: list[str]) -> list[str]:
        """The order in which they are cleaned away, or taken back."""
        self.dice.shuffle(runs)
        return runs


def live(seed: int | str, kind: type[Life] = Life, salt: str = "life") -> Life:
    """The life of that seed. Only within `seams.exchanged`."""
    Clock.count = 0
    dice = random.Random(f"{salt} {seed}")
    life = kind(serving(dice.choice(SIZES), dice, dice.randint(1, 9)), dice)
    life.tell(f"{len(life.world.hosts)} hosts")
    for _ in range(dice.randint(1, 3)):
        life.chapter()
    life.close()
    return life
