"""The words for members that are alive on hosts which the inventory lacks."""

from __future__ import annotations

import re
from collections.abc import Sequence

from fleetrecover.cluster._liveness import living_outsiders
from fleetrecover.cluster.members import ClusterMember, live_seats, members_of
from fleetrecover.facts import Survey
from fleetrecover.language import _, formatted, ngettext

_HOST_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")


def outsiders(survey: Survey) -> list[ClusterMember]:
    """Return the members without a host, of the serving cluster and of every readable WAL."""
    members = list(live_seats(survey, survey.healthy))
    for log in (node.log for node in survey.nodes if node.log is not None):
        members += [*members_of(survey, log.configuration_at_end), *members_of(survey, log.configuration)]
    return list({member.id: member for member in members if member.host is None}.values())


def describe_outsiders(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Say where these members are alive."""
    sightings = living_outsiders(survey)
    return _(
        "the inventory lacks {members}, whose etcd answers {node}",
        members=", ".join(f"{member.label} ({sightings[member.id].address})" for member in members),
        node=sightings[members[0].id].witness,
    )


def inventory_advice(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Return the entries that add these members' hosts to the inventory."""
    sightings, taken = living_outsiders(survey), {node.name for node in survey.nodes}
    entries = ""
    for member in members:
        is_usable = _HOST_NAME.fullmatch(member.name) and member.name not in taken
        name = member.name if is_usable else f"member-{member.id:x}"
        taken.add(name)
        entries += f'\n[[hosts]]\nname = "{name}"\naddress = "{sightings[member.id].address}"'
    advice = ngettext(
        "add this entry to hosts.toml, in place of a host that it has replaced. Then run `fleetrecover diagnose`",
        "add these entries to hosts.toml, in place of hosts that they have replaced. Then run `fleetrecover diagnose`",
        len(members),
    )
    return formatted("{}{}", advice, entries)
