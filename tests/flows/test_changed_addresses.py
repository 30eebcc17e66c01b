"""Recovery when hosts have new addresses."""

from __future__ import annotations

from fleetrecover.model import Fleet
from tests.worlds.hosts import host_address, own_container
from tests.worlds.typed import (
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
)
from tests.worlds.world import World


def readdressed(moved: int) -> World:
    """The last hosts of three have got new addresses, and so have their etcds' commands and the inventory; nothing is lost."""
    made = serving(3)
    for host in made.hosts:
        made.power(host, "off")
    for host in made.hosts[3 - moved :]:
        host.number += 3
        host.containers = [own_container(host.number, host.number, made.version)]
    made.fleet = Fleet("world", tuple(host_address(host.number) for host in made.hosts))
    for host in made.hosts:
        made.power(host, "")
    return made


def test_a_cluster_whose_hosts_have_all_got_new_addresses_is_brought_back() -> None:
    """GRAVE. No member finds another at the peer URLs that they know. "etcd runs, but could not be asked": "stop it, then run
    the same command again"; then "they can simply be started": "did not answer a linearizable read within 90 s": "run the
    same command again"; and from the beginning. `--survivor` does it in one go, and nobody says so.
    """
    made = readdressed(3)
    possible = made.copy()
    stopped(possible)
    assert say(possible, "recover", survivor="n5").code == 0
    answers = []
    for _ in range(3):
        stopped(made)  # as the hint says
        answers.append(say(made, "recover"))
    last = answers[-1]
    assert last.code == 0 or "--survivor" in last.hints[0][0], f"{last.code} {last.message} -> {last.hints[:1]}"


def test_a_member_whose_host_has_a_new_address_is_given_its_peer_url() -> None:
    """The same with two of three: where one of the two leads, it and the other never find each other (so on real etcd 3.4.23 and
    3.5.16). `recover` waits 90 s for the other and ends with 21, "run the same command again", each time. `member update` is
    all that is wanted, and quorum stands.
    """
    made = readdressed(2)
    while (leader := made.leader()) is None or leader.name == "n1":
        for trouble in ("off", ""):
            for host in made.hosts:
                made.power(host, trouble)
    codes = [say(made, "recover").code for _ in range(3)]
    assert codes[-1] == 0, codes
