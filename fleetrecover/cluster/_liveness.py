"""Decide whether a member that we cannot log in to is alive. Only one that is not may be declared dead.

The workstation's view can be wrong both ways: a tunnel accepts a connection for a host that is gone, and a firewall hides a
host whose etcd still serves. So the reachable nodes try the member's address too. docs/ssh.md has the table.
"""

from __future__ import annotations

from enum import Enum, auto

from fleetrecover.cluster.declared_dead import SSH_RESPONDED
from fleetrecover.facts import Sighting, Survey

NO_GREETING = "no-greeting"
"""The kind of a problem: something on the way to the host accepted the connection or sent data, but no SSH server greeted."""


class Contact(Enum):
    """What the workstation has got from a member's host."""

    ANSWER = auto()  # an SSH greeting, or a refusal from the host's own address
    NO_GREETING = auto()
    SILENCE = auto()
    NOT_LISTED = auto()  # the inventory lacks the host, so another machine may have its address by now


def classify_ssh_contact(problem_kind: str) -> Contact:
    """Return what a connection that failed with this kind of problem has shown."""
    if problem_kind in SSH_RESPONDED:
        return Contact.ANSWER
    return Contact.NO_GREETING if problem_kind == NO_GREETING else Contact.SILENCE


def is_member_alive(contact: Contact, sighting: Sighting | None) -> bool:
    """Return whether the member counts as alive. `sighting` is None if no node could be asked."""
    # A node that is cut off finds every address silent, so it cannot overrule an answer.
    if contact is Contact.ANSWER:
        return True
    if sighting is None:
        return contact is Contact.NO_GREETING
    if contact is Contact.NOT_LISTED:
        return sighting.has_open_etcd_port and not sighting.is_other_cluster
    # A firewall between the nodes may refuse SSH for a dead host too, but it has to pass the peer port.
    if sighting.has_open_etcd_port or sighting.ssh == "open" or sighting.peer == "refused":
        return True
    return contact is Contact.NO_GREETING and not sighting.is_silent


def find_host_sighting(survey: Survey, host: str) -> Sighting | None:
    """Return what a node got from an inventory host; None if none was asked."""
    return next((each for each in survey.sightings if each.host == host), None)


def live_members_outside_inventory(survey: Survey) -> dict[int, Sighting]:
    """Return the members that are or may be alive on hosts which the inventory lacks, by their IDs."""
    return {
        each.member_id: each for each in survey.sightings if not each.host and is_member_alive(Contact.NOT_LISTED, each)
    }
