"""The hosts that an inventory has only as a comment, as `init` writes those that may belong to the cluster."""

import re

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import ngettext
from fleetrecover.model import Fleet
from fleetrecover.util.files import read_text

_COMMENTED_HOST = re.compile(r'^# \[\[hosts\]\]\n# name = "([^"\n]+)"\n# address = "([^"\n]+)"$', re.MULTILINE)


def describe_commented_hosts(fleet: Fleet) -> str:
    """Read the inventory's file, and return the lines that name those hosts and say how to add them; else ""."""
    if fleet.source is None or not fleet.source.is_file():  # a pipe cannot be read a second time
        return ""
    try:
        text = read_text(fleet.source, bounds.INVENTORY_FILE)
    except InputError as error:
        return error.message
    listed = {address for host in fleet.hosts for address in (host.address, host.etcd_address)}
    hosts = [f"{name} ({address})" for name, address in _COMMENTED_HOST.findall(text) if address not in listed]
    if not hosts:
        return ""
    return ngettext(
        "Not checked: {hosts}, which is only a comment in {inventory}. To add it, uncomment it and run "
        "`{plain_recover}`.",
        "Not checked: {hosts}, which are only comments in {inventory}. To add one, uncomment it and run "
        "`{plain_recover}`.",
        len(hosts),
        hosts=", ".join(hosts),
        inventory=fleet.source,
    )
