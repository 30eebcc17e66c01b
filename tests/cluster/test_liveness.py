"""Whether a member counts as alive, by what the workstation and the nodes observe."""

import pytest

from fleetrecover.cluster.declared_dead import Contact, is_member_alive
from fleetrecover.facts import Sighting


def seen(ssh="silent", client="silent", peer="silent", **more):
    return Sighting(address="10.0.0.2", ssh_port=22, ssh=ssh, client=client, peer=peer, **more)


@pytest.mark.parametrize(
    ("contact", "sighting", "alive"),
    [
        (Contact.ANSWER, seen(), True),
        (Contact.ANSWER, None, True),
        (Contact.SILENCE, seen(ssh="open"), True),
        (Contact.SILENCE, seen(client="open"), True),
        (Contact.SILENCE, seen(peer="open", is_other_cluster=True), True),
        (Contact.SILENCE, seen(peer="refused"), True),
        (Contact.SILENCE, seen(ssh="refused"), False),
        (Contact.SILENCE, seen(), False),
        (Contact.SILENCE, None, False),
        (Contact.NO_GREETING, seen(), False),
        (Contact.NO_GREETING, seen(ssh="refused"), True),
        (Contact.NO_GREETING, None, True),
        (Contact.NOT_LISTED, seen(peer="open"), True),
        (Contact.NOT_LISTED, seen(peer="open", is_other_cluster=True), False),
        (Contact.NOT_LISTED, seen(ssh="open", client="refused", peer="refused"), False),
        (Contact.NOT_LISTED, None, False),
    ],
)
def test_whether_a_member_is_alive(contact, sighting, alive):
    assert is_member_alive(contact, sighting) is alive
