"""The words for members that are alive on hosts which the inventory lacks."""

from __future__ import annotations

import re
from collections.abc import Sequence

from fleetrecover.cluster._liveness import live_members_outside_inventory
from fleetrecover.cluster.members import ClusterMember, live_members, members_of_configuration
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import Sighting, Survey
from fleetrecover.language import _, format_text, join_text, ngettext
from fleetrecover.runtime import manual

_HOST_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")


def members_outside_inventory(survey: Survey) -> list[ClusterMember]:
    """Return the members without a host, of the serving cluster and of every readable WAL."""
    members = list(live_members(survey, survey.healthy_nodes))
    for log in (node.log for node in survey.nodes if node.log is not None):
        members += [
            *members_of_configuration(survey, log.configuration_at_end),
            *members_of_configuration(survey, log.configuration),
        ]
    return list({member.id: member for member in members if member.host is None}.values())


def describe_live_outside_members(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Say where these members are alive, or may be."""
    sightings = live_members_outside_inventory(survey)
    names = ", ".join(f"{member.label} ({sightings[member.id].address})" for member in members)
    unidentified = _unidentified_sightings(survey, members)
    if not unidentified:
        witness = sightings[members[0].id].witness
        return _("the inventory lacks {members}, whose etcd answers {node}", members=names, node=witness)
    return _(
        "the inventory lacks {members}. A program that could not be identified answers {node} on etcd's port at {addresses}",
        members=names,
        node=unidentified[0].witness,
        addresses=", ".join(each.address for each in unidentified),
    )


def add_to_inventory_advice(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Return the entries that add these members' hosts to the inventory, and the way past a stranger at an address."""
    sightings, taken = live_members_outside_inventory(survey), {node.name for node in survey.nodes}
    entries = ""
    for member in members:
        is_usable = _HOST_NAME.fullmatch(member.name) and member.name not in taken
        name = member.name if is_usable else f"member-{member.id:x}"
        taken.add(name)
        entries += f'\n[[hosts]]\nname = "{name}"\naddress = "{sightings[member.id].address}"'
    # More advice may follow, so the text must not end in a line that is to be copied.
    advice = ngettext(
        "add this entry to hosts.toml, in place of a host that it has replaced:{entries}\nThen run `fleetrecover diagnose`",
        "add these entries to hosts.toml, in place of hosts that they have replaced:{entries}\nThen run `fleetrecover "
        "diagnose`",
        len(members),
        entries=entries,
    )
    if unidentified := _unidentified_sightings(survey, members):
        # Every reachable node is asked, so each needs the rule.
        rule = manual.drop_packets_to([each.address for each in unidentified])
        commands = [
            format_text("`{}`", OnHost(survey.fleet, node.host, rule)) for node in survey.nodes if node.reachable
        ]
        advice = _(
            "if you are sure that another machine has that address now, hide it with {commands}, then run the same "
            "command again. The same rule with -D in place of -I removes it. Otherwise {advice}",
            commands=join_text(_(" and "), commands),
            advice=advice,
        )
    return advice


def _unidentified_sightings(survey: Survey, members: Sequence[ClusterMember]) -> list[Sighting]:
    sightings = live_members_outside_inventory(survey)
    return [sightings[member.id] for member in members if not sightings[member.id].is_this_cluster]
