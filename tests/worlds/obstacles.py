"""Outages with the obstacles of real hosts, alone and in pairs, and an operator who types `Next` in its order.

python -m tests.worlds.obstacles    # the share that ends well, and what went wrong in the rest
"""

import itertools
import random
import re
import shlex
from collections import Counter
from dataclasses import dataclass, field, replace

from fleetrecover.etcd.symptoms import Symptoms
from fleetrecover.facts import Certificate, NodeFacts, Problem
from fleetrecover.language import Local, _
from fleetrecover.next_steps import CommandForHost
from fleetrecover.report.ending import print_next_steps
from fleetrecover.report.next_steps import next_steps_document
from tests.report.builders import Screen
from tests.worlds import oracle
from tests.worlds.builders import off, stopped, wiped
from tests.worlds.harness import Answer, Clock, Command, exchanged, type_in
from tests.worlds.hosts import Host, host_address
from tests.worlds.outage_series import serving
from tests.worlds.world import World

HOST_KEY, LOGIN, FULL, EXPIRED, SLOW, IMAGE = "host key", "login", "full disk", "expired", "slow disk", "no image"
CURES = {
    HOST_KEY: r"ssh-keygen -R",
    LOGIN: r"user and key",
    FULL: r"free [\d,]+ MB",
    EXPIRED: r"renew it",
    SLOW: r"faster disk",
    IMAGE: r"docker pull",
}
"""The words by which the operator knows that a step cures an obstacle."""
OUTAGES = ("all stopped", "one wiped", "majority wiped", "majority gone", "one wiped, the rest stopped")
MOST_SCREENS = 5

Obstacle = tuple[str, str]
"""Its kind, and its host."""


@dataclass(frozen=True)
class Case:
    outage: str
    size: int
    obstacles: tuple[Obstacle, ...]


def draw_cases(rounds: int, seed: int = 1) -> list[Case]:
    """Return each obstacle and each pair of them in each outage, `rounds` times, on hosts that are drawn."""
    dice = random.Random(f"obstacles {seed}")
    kinds = [*((kind,) for kind in CURES), *itertools.combinations_with_replacement(CURES, 2)]
    cases = []
    for outage, chosen, __ in itertools.product(OUTAGES, kinds, range(rounds)):
        size = dice.choice((3, 3, 5))
        there = range(1, size // 2 + 1 if outage == "majority gone" else size + 1)
        obstacles = dict.fromkeys((kind, f"n{dice.choice(there)}") for kind in chosen)
        cases.append(Case(outage, size, tuple(obstacles)))
    return cases


class Site:
    """A world whose hosts have obstacles."""

    def __init__(self, case: Case) -> None:
        Clock.count = 0
        self.world = world = serving(case.size, random.Random("obstacles"), 5)
        self.obstacles = set(case.obstacles)
        majority = [host.name for host in world.hosts[case.size // 2 :]]
        if case.outage == "majority gone":
            off(world, *majority)
        if case.outage.endswith("stopped"):
            stopped(world)
        wiped(world, *(majority if case.outage == "majority wiped" else majority[-1:] * ("one wiped" in case.outage)))
        self._apply()
        survey = world.survey
        world.survey = lambda logs=True: self._with_obstacles(survey(logs))

    def has(self, host: str, *kinds: str) -> bool:
        return any((kind, host) in self.obstacles for kind in kinds)

    def hides_a_fault(self) -> bool:
        """Return whether a host that cannot be read has a further obstacle, or has lost its data."""
        unread = [host for host in self.world.hosts if host.trouble == "login"]
        return any(host.disk is None or sum(on == host.name for __, on in self.obstacles) > 1 for host in unread)

    def obstacles_of_a_start_in_doubt(self) -> set[Obstacle]:
        """Return the expired certificates that a start would need, had an unread host not lost its data."""
        unread = [host for host in self.world.hosts if host.trouble == "login"]
        ready = [host for host in self.world.hosts if host.disk is not None and not (host.trouble or host.is_broken)]
        if all(host.disk is not None for host in unread) or len(unread) + len(ready) > len(self.world.hosts) // 2:
            return set()
        return {each for each in self.obstacles if each[0] == EXPIRED and self.world.host(each[1]).disk is not None}

    def cure(self, obstacles: set[Obstacle]) -> None:
        self.obstacles -= obstacles
        self._apply()

    def _apply(self) -> None:
        for host in self.world.hosts:
            if host.trouble != "off":
                host.trouble = "login" if self.has(host.name, HOST_KEY, LOGIN) else ""
            host.is_broken = self.has(host.name, FULL, EXPIRED)
            for container in host.containers if host.is_broken else ():
                self.world.stop(host, container.id)
        self.world.settle()

    def _with_obstacles(self, survey):
        return replace(survey, nodes=tuple(map(self._facts, survey.nodes)))

    def _facts(self, node: NodeFacts) -> NodeFacts:
        name = node.name
        if self.has(name, HOST_KEY):
            forget = CommandForHost(f"ssh-keygen -R {node.host.address} -f known_hosts")
            hint = _("compare the fingerprint, and only then remove the old one: `{command}`", command=forget)
            return replace(node, problem=Problem("host-key", f"{name}: its host key has changed", hint))
        if not node.reachable:
            return node
        if self.has(name, FULL):
            node = replace(node, data=replace(node.data, free=0), last_error="no space left on device")
        if self.has(name, EXPIRED):
            expired = Certificate(
                "/ssl/etcd.pem", name, "2024-01-01T00:00:00Z", "2025-01-01T00:00:00Z", True, (), True, True
            )
            node = replace(node, certificates=(expired,))
        if self.has(name, SLOW) and node.running_containers:
            node = replace(node, symptoms=Symptoms(stalls=(4.0, 5.0, 6.0)))
        return replace(node, lacks_image=True) if self.has(name, IMAGE) else node


@dataclass
class Shift:
    """What the operator did. `cures` are those before the first write, one set for each step."""

    faults: list[str] = field(default_factory=list)
    cures: list[set[Obstacle]] = field(default_factory=list)
    screens: list[str] = field(default_factory=list)
    first_write: Command | None = None  # the command that has brought it


def show_next(answer: Answer) -> str:
    screen = Screen(10_000)
    print_next_steps(screen.out, answer.next_steps)
    return screen.text


def commands_of(screen: str) -> list[str]:
    return re.findall(r"(?m)^ {4,}((?:fleetrecover|ssh|ssh-keygen|for host in|rke) .*)$", screen)


def work(case: Case) -> Shift:
    """Type `diagnose`, and follow its steps. A later screen is read only if a command refuses, or the steps have run out."""
    site, shift = Site(case), Shift()
    excused = site.obstacles_of_a_start_in_doubt()
    answer = type_in(site.world, Command("diagnose"))
    for __ in range(MOST_SCREENS):
        shift.screens.append(screen := show_next(answer))
        listed = [each["argv"] for each in next_steps_document(answer.next_steps) if each["argv"]]
        if listed != [Local(line).argv for line in commands_of(screen)]:
            shift.faults.append("the screen and the JSON differ")
        if "-v" in screen.split() or "→" in screen:
            shift.faults.append("it points to another screen")
        answer = _follow(site, shift, answer, screen, may_refuse=site.hides_a_fault())
        if _is_whole(site.world):
            break
    if not _is_whole(site.world):
        shift.faults.append("a host that is there is no member" if oracle.serving(site.world) else "nobody serves")
    needless = [cure for cure in shift.cures if not cure <= excused and _is_needless(case, shift, cure)]
    shift.faults += [f"needless before the first write: {cure}" for cure in needless]
    return shift


def _named(site: Site, screen: str) -> set[Obstacle]:
    return {each for each in site.obstacles if re.search(CURES[each[0]], screen)}


def _follow(site: Site, shift: Shift, answer: Answer, screen: str, *, may_refuse: bool) -> Answer:
    """Do the steps of one screen. Return the last answer."""
    for step in re.split(r"(?m)^  \d+\. ", screen):
        for words in re.split(r"(?m)^ {4,}(?=fleetrecover )(.*)$", step):
            if words.startswith("fleetrecover recover"):
                arguments = shlex.split(words)
                command = Command("recover", frozenset(b for a, b in itertools.pairwise(arguments) if a == "--dead"))
            else:
                _cure(site, shift, answer, words)
                if "same command again" not in words:
                    continue
                command = Command("recover", answer.command.dead)
            was_serving = bool(oracle.serving(site.world))
            answer = type_in(site.world, command)
            site.world.settle()
            if not was_serving and oracle.serving(site.world):
                shift.first_write = shift.first_write or command
            # A run that has brought the quorum back ends with 21 if it cannot add a member yet.
            if answer.code not in (0, 10) and not (answer.code == 21 and oracle.serving(site.world)):
                if not may_refuse or answer.code not in (12, 20):  # no screen can name what is behind a refused login
                    shift.faults.append(f"a printed command ends with {answer.code}")
                return answer
            if _is_whole(site.world):
                return answer
    return answer


def _cure(site: Site, shift: Shift, answer: Answer, words: str) -> None:
    """Cure what a step says, on the hosts that it names, or else on those of the screen's cause."""
    cured = _named(site, words)
    on_hosts = {each for each in cured if _names(words, site.world.host(each[1]))}
    cured = on_hosts or {each for each in cured if each[0] == SLOW or _names(answer.message, site.world.host(each[1]))}
    if cured and not oracle.serving(site.world):
        shift.cures.append(cured)
    site.cure(cured)


def _names(text: str, host: Host) -> bool:
    return re.search(rf"\b({host.name}|{re.escape(host_address(host.number).address)})\b", text) is not None


def _is_whole(world: World) -> bool:
    """Return whether every host that is on serves, and can be read."""
    return {host.name for host in oracle.serving(world) if host.reachable} == {
        host.name for host in world.hosts if host.trouble != "off"
    }


def _is_needless(case: Case, shift: Shift, cure: set[Obstacle]) -> bool:
    """Return whether the same command would have brought the first write without this cure."""
    if shift.first_write is None:
        return False
    site = Site(case)
    site.cure(set().union(*shift.cures) - cure)
    type_in(site.world, shift.first_write)
    site.world.settle()
    return bool(oracle.serving(site.world))


def main() -> None:
    with exchanged():
        shifts = {case: work(case) for case in draw_cases(4)}
    for number in (1, 2):
        alike = [shift for case, shift in shifts.items() if len(case.obstacles) == number]
        print(f"{number} obstacles: {sum(not shift.faults for shift in alike)} of {len(alike)} end well")
    print(Counter(fault.partition(":")[0] for shift in shifts.values() for fault in shift.faults))


if __name__ == "__main__":
    main()
