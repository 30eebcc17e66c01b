"""Probe the dead members once more before a rebuilt cluster starts. They could be serving their own data by now."""

from __future__ import annotations

from collections.abc import Collection

from fleetrecover.cluster._liveness import Contact, classify_ssh_contact, find_host_sighting, is_member_alive
from fleetrecover.commands.evidence import read_local_addresses
from fleetrecover.errors import RemoteError
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.survey._second_opinion import start_reprobing_silent


class DeadMemberResponds(RemoteError):
    """A member that was declared dead is alive. `host` is its host's name, or its address if the inventory lacks it."""

    def __init__(self, host: str) -> None:
        super().__init__(host, _("it was declared dead, but responds now, so no member was started"))


def require_hosts_still_dead(survey: Survey, transport: Transport, dead: Collection[str]) -> None:
    """Raise DeadMemberResponds unless the `dead` hosts, and the voters outside the inventory, are still dead."""
    hosts = [host for host in survey.fleet.hosts if host.name in dead]
    outsiders = [each for each in survey.sightings if not each.host and not each.has_open_etcd_port]
    from_nodes = start_reprobing_silent(
        survey, transport, [*(each for each in survey.sightings if each.host in dead), *outsiders]
    )
    from_here = probe_hosts(hosts, lambda host: transport.batch(host, [read_local_addresses().command]))
    answering = from_nodes()
    for name, answer in from_here.items():
        contact = classify_ssh_contact(answer.kind) if isinstance(answer, RemoteError) else Contact.ANSWER
        if is_member_alive(
            contact, next((each for each in answering if each.host == name), find_host_sighting(survey, name))
        ):
            raise DeadMemberResponds(name)
    for each in answering:
        if not each.host and is_member_alive(Contact.NOT_LISTED, each):
            raise DeadMemberResponds(each.address)
