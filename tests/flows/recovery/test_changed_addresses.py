"""Recovery when hosts have new addresses."""

from fleetrecover.model import Fleet
from tests.worlds.builders import (
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
)
from tests.worlds.hosts import host_address, own_container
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


def test_a_cluster_whose_hosts_all_have_new_addresses_is_recovered() -> None:
    """`recover` either succeeds or suggests `--survivor`, although no member reaches another at its old peer URL."""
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


def test_a_member_whose_host_has_a_new_address_gets_a_new_peer_url() -> None:
    """Two of three hosts have moved and one of them leads, so quorum holds and `member update` is enough."""
    made = readdressed(2)
    while (leader := made.leader()) is None or leader.name == "n1":
        for trouble in ("off", ""):
            for host in made.hosts:
                made.power(host, trouble)
    codes = [say(made, "recover").code for _ in range(3)]
    assert codes[-1] == 0, codes
