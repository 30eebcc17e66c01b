"""Generated scenarios on the lab, with real etcd, dockerd, sshd and disks, and the same faults where the lab supports them.

The oracle queries etcd itself, through etcdctl and its files. The operator reads the program's output and runs the shell
commands in its hints on the hosts exactly as printed.
"""

import random
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from fleetrecover.lab import Lab
from tests.e2e.tool import Ran, Tool, state_of
from tests.worlds import hints
from tests.worlds.outages import pick

DATA = "/var/lib/etcd"
MEMBER = f"{DATA}/member"
MOST_COMMANDS = 12
FEW_COMMANDS = 5
"""So many, and no more, may a night take: what is typed for the program and on hosts."""
PREFIX = "/w/"
DISKS = {"sound": 55, "wiped": 25, "swapped": 7, "rolled back": 6, "cloned": 4, "half": 3}
CONTAINERS = {"plain": 66, "stopped": 10, "policy no": 8, "renamed": 8, "removed": 8}
BREAKS = {
    "docker": {
        "stopped": "docker update --restart=unless-stopped etcd && docker stop etcd",
        "policy no": "docker update --restart=no etcd",
        "renamed": "docker rename etcd etcd-old",
        "removed": "docker rm --force etcd",
    },
    "systemd": {
        "stopped": "systemctl stop etcd",
        "policy no": "systemctl disable etcd 2>&1",
        "removed": "systemctl disable --now etcd 2>&1; rm /etc/systemd/system/etcd.service; systemctl daemon-reload",
    },
}
"""What becomes of a container, or of a service; one that is not there is left as it is."""
HOSTS = {"up": 74, "off": 10, "gone": 6, "cut": 5, "engine": 5}
WORDS = {"none": 65, "right": 20, "dead of the living": 15}


@dataclass(frozen=True)
class Drawn:
    """What is drawn for a lab: by host what becomes of its disk, its container and itself; the order of starts; the words."""

    disks: dict[str, str]
    containers: dict[str, str]
    hosts: dict[str, str]
    others: dict[str, str]
    order: tuple[str, ...]
    pauses: tuple[float, ...]
    replaced: str | None
    words: str

    def __str__(self) -> str:
        told = [f"{self.replaced} was replaced before"] if self.replaced else []
        told += [f"{name}: disk {kind}" for name, kind in self.disks.items() if kind != "sound"]
        told += [f"{name}: container {kind}" for name, kind in self.containers.items() if kind != "plain"]
        told += [f"{name}: {kind}" for name, kind in self.hosts.items() if kind != "up"]
        return "; ".join([*told, f"starts {', '.join(self.order)}", f"words: {self.words}"])


def draw(seed: str, names: list[str]) -> Drawn:
    """The world of that seed on hosts of these names."""
    dice = random.Random(f"lab {seed}")
    order = list(names)
    dice.shuffle(order)
    return Drawn(
        disks={name: pick(dice, DISKS) for name in names},
        containers={name: pick(dice, CONTAINERS) for name in names},
        hosts={name: pick(dice, HOSTS) for name in names},
        others={name: dice.choice([other for other in names if other != name]) for name in names},
        order=tuple(order),
        pauses=tuple(dice.choice((0.0, 0.0, 6.0)) for _ in names),
        replaced=dice.choice(names) if dice.random() < 0.25 else None,
        words=pick(dice, WORDS),
    )


def host_called(member: str) -> str:
    """The host of a member that has the name which the lab gives it."""
    return member.replace("etcd-node", "etcd")


@dataclass
class LabWorld:
    """A lab while a world plays on it.

    `worth`: how many acknowledged keys each disk has, as far as it is readable; `holds`: whose member's it was; `ids`: the host
    of each member, by its id in hexadecimal.
    """

    lab: Lab
    tool: Tool
    drawn: Drawn
    keys: dict[str, str] = field(default_factory=dict)
    worth: dict[str, int] = field(default_factory=dict)
    holds: dict[str, str] = field(default_factory=dict)
    ids: dict[str, str] = field(default_factory=dict)
    away: dict[str, str] = field(default_factory=dict)
    log: list[str] = field(default_factory=list)
    originals: dict[str, str] = field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        return [host.name for host in self.lab.hosts]

    @property
    def runtime(self) -> str:
        """What runs the etcds: "docker" or "systemd"."""
        return self.lab.state.hosts[0].runtime

    @property
    def tool_there(self) -> str:
        """What starts and stops them on a host."""
        return {"docker": "docker", "systemd": "systemctl"}[self.runtime]

    def tell(self, text: str) -> None:
        self.log.append(text)

    # --- making it ---

    def play(self) -> None:
        """A history, a power cut, what is drawn for the disks, and the starts."""
        if self.drawn.replaced is not None:
            self.lab.shell(self.drawn.replaced, f"{self.tool_there} stop etcd")
            self.lab.wipe(self.drawn.replaced)
            ran = self.tool.run("recover", "--yes", self.lab.name)
            assert ran.code == 0, ran.err
        self.write("a", 30)
        for name in self.names:
            if self.drawn.disks[name] == "rolled back":
                there = self.tool_there
                self.lab.shell(name, f"{there} stop etcd && cp -a {MEMBER} {DATA}/older && {there} start etcd")
        self.lab.wait_healthy()
        self.write("b", 30)
        listed = self.lab.etcdctl(self.names[0], "member", "list").stdout.splitlines()
        self.ids = {row[0]: host_called(row[2]) for row in (line.split(", ") for line in listed)}
        time.sleep(0.5)
        self.break_containers()
        self.lab.kill_all_at_once()
        self.break_disks()
        self.start()

    def write(self, part: str, count: int) -> None:
        self.keys |= self.lab.client().fill(f"{PREFIX}{part}/", count)

    def break_containers(self) -> None:
        for name, kind in self.drawn.containers.items():
            if kind in BREAKS[self.runtime]:
                self.lab.shell(name, BREAKS[self.runtime][kind])

    def break_disks(self) -> None:
        """On this machine's view of the disks, while every host is off."""
        self.worth = dict.fromkeys(self.names, len(self.keys))
        self.holds = {name: name for name in self.names}
        for name, kind in self.drawn.disks.items():
            member, other = self.path(name), self.drawn.others[name]
            if kind == "wiped":
                self.remove(name)
            elif kind == "rolled back":
                self.remove(name)
                member.with_name("older").rename(member)
                self.worth[name], self.holds[name] = 30, name
            elif kind == "swapped" and member.exists() and self.path(other).exists():
                spare = member.with_name("spare")
                member.rename(spare)
                shutil.move(self.path(other), member)
                shutil.move(spare, self.path(other))
                self.worth[name], self.worth[other] = self.worth[other], self.worth[name]
                self.holds[name], self.holds[other] = self.holds[other], self.holds[name]
            elif kind == "cloned" and self.path(other).exists():
                self.remove(name)
                subprocess.run(["cp", "-a", str(self.path(other)), str(member)], check=True)
                self.worth[name], self.holds[name] = self.worth[other], self.holds[other]
            elif kind == "half" and member.exists():
                for segment in (member / "wal").glob("*.wal"):
                    damage(segment)
                self.worth[name], self.holds[name] = 0, ""  # nobody can tell whose it was

    def path(self, name: str) -> Path:
        """Where a host's data lies on this machine."""
        return self.lab.host(name).path(MEMBER)

    def remove(self, name: str) -> None:
        shutil.rmtree(self.path(name), ignore_errors=True)
        self.worth[name], self.holds[name] = 0, ""

    def start(self) -> None:
        for name, pause in zip(self.drawn.order, self.drawn.pauses, strict=True):
            kind = self.drawn.hosts[name]
            if kind in ("off", "gone"):
                self.away[name] = kind
                continue
            self.lab.power_on(name)
            if kind == "cut":
                self.lab.cut(name)
            elif kind == "engine" and self.runtime == "docker":
                self.lab.stop_dockerd(name)
            if kind != "up" and (kind != "engine" or self.runtime == "docker"):
                self.away[name] = kind
            time.sleep(pause)
        time.sleep(8.0)

    # --- mending it ---

    def mend(self, name: str) -> bool:
        """What a person does at the machine; False where nothing can be done."""
        kind = self.away.get(name)
        if kind in (None, "gone"):
            return False
        self.tell(f"# mend {name}: {kind}")
        if kind == "off":
            self.lab.power_on(name)
        elif kind == "cut":
            self.lab.reconnect(name)
        else:
            self.lab.start_dockerd(name)
        del self.away[name]
        time.sleep(8.0)
        return True

    def truly_dead(self, word: str) -> bool:
        """Whether a host is off, or a member, by name or id, runs nowhere: its disk is another's, and no other its copy."""
        host = self.ids.get(word) or host_called(word)
        if word == host:
            return self.away.get(host) in ("gone", "off")
        return not any(of == host and self.away.get(name) != "gone" for name, of in self.holds.items())

    # --- the oracle ---

    def best_at_hand(self) -> int:
        """How many acknowledged keys the best disk has that the operator can read."""
        return max((self.worth[name] for name in self.names if self.away.get(name) in (None, "engine")), default=0)

    def served(self) -> int | None:
        """How many acknowledged keys the cluster serves, by etcdctl on every host that answers; None where none does."""
        counts = []
        for name in self.names:
            if self.away.get(name) is not None:
                continue
            done = self.lab.etcdctl(name, "get", "--prefix", PREFIX, "--keys-only", timeout=20)
            if done.returncode == 0:
                counts.append(len(set(done.stdout.split()) & set(self.keys)))
        return min(counts, default=None)

    def state(self) -> dict[str, str]:
        """All that a refusal must leave as it was."""
        return {name: state_of(self.lab, name) for name in self.names if self.away.get(name) is None}


def damage(segment: Path) -> None:
    """Flip a byte in the first records of a WAL segment."""
    with segment.open("r+b") as opened:
        opened.seek(100)
        byte = opened.read(1)
        opened.seek(100)
        opened.write(bytes([byte[0] ^ 0xFF]))


# --- the operator -----------------------------------------------------------------------------------------------------


@dataclass
class LabNight:
    """What came of it."""

    world: LabWorld
    survivor: str = ""
    end: str = ""
    wrongs: list[str] = field(default_factory=list)

    @property
    def commands(self) -> list[str]:
        """All that was typed, and what was done at a machine."""
        lines = [line.splitlines()[0] for line in self.world.log]
        return [line.partition(" -> ")[0].strip("$# ") for line in lines]

    def row(self, seed: str) -> str:
        """For a table of nights."""
        typed = "<br>".join(f"`{command}`" for command in self.commands)
        return f"| {seed} | {self.world.drawn} | {typed} | {self.end} |"


_FINDING = re.compile(r"^\s*→ (.*)$", re.M)


def said(ran: Ran) -> list[str]:
    """The hints that the program prints, in order: what stands after an arrow, its next line too, and its last sentence."""
    text = re.sub(r"\n {11,}(?=\S)", " ", ran.err + "\n" + ran.out)
    return [
        *_FINDING.findall(text),
        *re.findall(r"^(?:Next: |The cluster is available(?:, but| on only)).*$", text, re.M),
    ]


def work(world: LabWorld) -> LabNight:
    """Follow the hints that are printed until the cluster is well or nothing leads on; judge on the way."""
    night = LabNight(world)
    dead = first_words(world)
    verb, told = "recover", [""]
    for _ in range(MOST_COMMANDS):
        ran = type_in(night, verb, dead)
        if ran.code == 0 and verb == "recover":
            night.end = "done"
            break
        if as_far_as_it_goes(world, ran, dead):
            night.end = "as far as it goes"
            break
        told.append(f"{verb} {sorted(dead)} {ran.code} {ran.err[-300:]}")
        acted, dead, again = follow(night, ran, dead)
        if acted:
            del told[:-1]  # after a change, an earlier answer may come again and lead further
        elif told.count(told[-1]) > 1:
            night.end = "ring" if again else "escalated"
            break
        verb = "recover" if acted or again or verb == "diagnose" else "diagnose"
        if verb == "recover" and told[-1].startswith("diagnose") and not acted and not again:
            night.end = "escalated"
            break
    judge_end(night, ran)
    return night


def as_far_as_it_goes(world: LabWorld, ran: Ran, dead: frozenset[str]) -> bool:
    """The rest serves, and all that is missing are hosts that never come back, which were declared dead."""
    gone = {name for name, kind in world.away.items() if kind == "gone"}
    return ran.code == 10 and bool(gone) and gone == set(world.away) and gone <= dead


def first_words(world: LabWorld) -> frozenset[str]:
    off = frozenset(name for name, kind in world.away.items() if kind in ("off", "gone"))
    living = [name for name in world.names if name not in world.away]
    if world.drawn.words == "right":
        return off
    if world.drawn.words == "dead of the living" and living:
        return off | {living[0]}
    return frozenset()


def type_in(night: LabNight, verb: str, dead: frozenset[str]) -> Ran:
    world = night.world
    words = [word for name in sorted(dead) for word in ("--dead", name)]
    words += ["--survivor", night.survivor] if night.survivor and verb == "recover" else []
    night.survivor = ""
    before, best = world.state(), world.best_at_hand()
    ran = world.tool.run(verb, *words, *(["--yes", world.lab.name] if verb == "recover" else []))
    world.tell(f"$ {verb} {' '.join(words)} -> {ran.code}\n{ran.err.strip()[-700:]}")
    if ran.code in (2, 3, 12, 20, 23) and world.state() != before:
        night.wrongs.append(f"I6: {verb} {ran.code} after a change: {ran.err.strip()[-300:]}")
    if ran.code in (0, 10) and verb == "recover":
        left = world.served()
        if ran.code == 0 and (left is None or left < best):
            night.wrongs.append(f"I1: recover 0 with {left} of {best} acknowledged keys")
    if "Traceback" in ran.err:
        night.wrongs.append(f"I2: a traceback: {ran.err[-400:]}")
    return ran


def follow(night: LabNight, ran: Ran, dead: frozenset[str]) -> tuple[bool, frozenset[str], bool]:
    """Do what the hints say: whether anything was done at a machine, the words from now on, whether they say to go on."""
    world, again = night.world, False
    for text in said(ran):
        if hints.leave_out(text):
            return False, dead - set(re.findall(r"etcd\d+", text)), True
        if hints.asks_to_mend(text):
            named = [name for name in re.findall(r"etcd\d+", text + ran.err) if name in world.away]
            mended = [world.mend(name) for name in dict.fromkeys(named)]  # all of them, before anything else is typed
            if any(mended):
                return True, dead & world.away.keys(), True  # whom one has just brought back one does not call dead
        gone = {word for word in hints.dead_words(text) if world.truly_dead(word)}
        if gone - dead:
            return False, dead | gone, True
        if restored(world, text):
            return True, dead, True
        chosen = re.search(r"`fleetrecover recover --survivor (\w+)", hints.first_way(text))
        if "to recover from" in text and chosen is not None:
            night.survivor = chosen[1]
            return False, dead, True
        way = hints.first_way(text)
        acted = list(typed(world, way))
        if made_anew(world, way) or acted:
            return True, dead, True
        again |= hints.says_again(text) or "fleetrecover recover" in text
    return False, dead, again


def made_anew(world: LabWorld, text: str) -> bool:
    """The line that gives a host another etcd, typed as it stands."""
    found = re.search(r"`fleetrecover (run-config \S+) \| (ssh [^`]+)`", text)
    if found is None:
        return False
    world.tell(f"# {found[0].strip('`')}")
    printed = world.tool.run(*found[1].split()).out
    return (
        subprocess.run(["sh", "-c", found[2]], check=False, capture_output=True, input=printed.encode()).returncode == 0
    )


def restored(world: LabWorld, text: str) -> bool:
    """The line that restores a member's database, typed as it stands."""
    found = re.search(r"`fleetrecover (snapshot restore [^`]+/member/snap/db[^`]*)`", text)
    if found is None:
        return False
    ran = world.tool.run(*shlex.split(found[1]), "--yes", world.lab.name)
    world.tell(f"$ {found[1]} -> {ran.code}\n{ran.err.strip()[-700:]}")
    return True


def typed(world: LabWorld, text: str) -> Iterator[bool]:
    """The shell commands of a hint, typed as they stand."""
    names = {host.address: host.name for host in world.lab.hosts}
    for line, address in {line: address for line, address, _ in hints.on_hosts(text)}.items():
        if world.away.get(names[address]) in (None, "engine"):
            world.tell(f"# {line}")
            subprocess.run(["sh", "-c", line], check=False, capture_output=True, stdin=subprocess.DEVNULL)
            yield True


def judge_end(night: LabNight, ran: Ran) -> None:
    """Agreement at the end, and no end without a word."""
    world = night.world
    looked, checked = world.tool.run("diagnose", "--json"), world.tool.run("verify", "--json")
    if looked.code != checked.code:
        night.wrongs.append(f"I3: diagnose {looked.code}, verify {checked.code}: {checked.out}")
    if night.end == "done" and looked.code != 0:
        night.wrongs.append(f"I3: recover 0, diagnose {looked.code}: {looked.document['why']}")
    if night.end == "ring":
        night.wrongs.append(f"I2: a ring: {ran.err.strip()[-300:]}")
    if not night.end:
        night.wrongs.append(f"I2: {MOST_COMMANDS} commands and no end: {ran.err.strip()[-300:]}")
    typed_in = [
        command for command in night.commands if not command.startswith("mend ")
    ]  # what is done at a machine is none
    mistakes = world.drawn.words == "dead of the living"  # the operator's own first command is wrong
    if night.end == "done" and len(typed_in) - mistakes > FEW_COMMANDS:
        night.wrongs.append(f"I7: {len(typed_in)} commands for one night: {night.commands}")
    if night.end == "escalated" and not said(ran):
        night.wrongs.append(f"I2: an end without a hint: {ran.err.strip()[-300:]}")
