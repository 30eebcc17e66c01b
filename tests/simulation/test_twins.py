"""Why *provably complete* has a condition: two pasts that leave the same bytes, of which one has lost a write.

In the one nobody has touched a disk, and it must be said. So whatever rule reads disks says it in the other, too.
"""

import random
from collections.abc import Callable, Sequence

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.report.diagnosis import describe_survivor_choice
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, ProofKind, choose_survivor
from tests.simulation.disks import written
from tests.simulation.raft import WRITE, Cluster, Entry, log_of, writes_on

ALL, LOST = (1, 2, 3), 99


def serve(cluster: Cluster, members: Sequence[int], write: int) -> None:
    """Start these, let the first be elected and acknowledge a write, and stop them."""
    cluster.dice.seed(write)
    leader, *_ = nodes = [cluster.nodes[member] for member in members]

    def settle() -> None:
        for _ in range(20):
            for node in nodes:
                cluster.sync(node)
            while cluster.wire:
                cluster.deliver()
            for peer in cluster.peers(leader) if leader.role == "leader" else ():
                cluster.send_entries(leader, peer)

    for node in nodes:
        node.boot()
    while leader.role != "leader":
        cluster.campaign(leader)
        settle()
    cluster.append(leader, Entry(leader.term, WRITE, write))
    settle()
    assert write in cluster.acknowledged
    cluster.wire.clear()
    for node in nodes:
        cluster.stop(node)


def reset(cluster: Cluster, tampered: bool) -> Sequence[int]:
    """The third was reset by hand, has served alone, and has burnt."""
    serve(cluster, ALL, 1)
    if tampered:
        cluster.reset(cluster.nodes[3])
        serve(cluster, (3,), LOST)
    return 1, 2


def rolled_back(cluster: Cluster, tampered: bool) -> Sequence[int]:
    """The second has acknowledged with the third, which has burnt, and was put back from an image."""
    serve(cluster, ALL, 1)
    if tampered:
        cluster.nodes[2].image = cluster.nodes[2].disk.image(), 0
        serve(cluster, (3, 2), LOST)
        cluster.roll_back(cluster.nodes[2])
    return 1, 2


def refilled(cluster: Cluster, tampered: bool) -> Sequence[int]:
    """The second has acknowledged with the third, which has burnt; it was emptied, and the first has filled it."""
    serve(cluster, ALL, 1)
    if tampered:
        serve(cluster, (3, 2), LOST)
        cluster.wipe_existing(cluster.nodes[2])
    serve(cluster, (1, 2), 2)
    return 1, 2


def begun_anew(cluster: Cluster, tampered: bool) -> Sequence[int]:
    """All were emptied, and have served again: it does not help to read every disk."""
    if tampered:
        serve(cluster, ALL, LOST)
        for node in cluster.nodes.values():
            cluster.wipe_new(node)
    serve(cluster, ALL, 1)
    return ALL


@pytest.mark.parametrize(
    ("past", "condition"),
    [
        (reset, "reset by force"),
        (rolled_back, "an older copy"),
        (refilled, "refilled after a wipe"),
        (begun_anew, "refilled after a wipe"),
    ],
)
def test_a_loss_that_no_disk_can_show_is_stated_as_a_condition_of_the_proof(
    past: Callable[[Cluster, bool], Sequence[int]], condition: str
) -> None:
    sound, twin = Cluster(3, random.Random()), Cluster(3, random.Random(), tampered=[past.__name__])
    read = past(sound, False)
    past(twin, True)
    for member in read:
        assert written(sound.nodes[member]) == written(twin.nodes[member])
        assert writes_on(sound.nodes[member]) == sound.acknowledged
        assert twin.acknowledged - writes_on(twin.nodes[member]) == {LOST}
    choice = choose_survivor([Candidate(f"etcd{member}", log_of(twin.nodes[member])) for member in read], {})
    assert isinstance(choice, Choice) and choice.proof is ProofKind.COMPLETE
    assert condition in " ".join(describe_survivor_choice(choice, Remedy.RESET))
