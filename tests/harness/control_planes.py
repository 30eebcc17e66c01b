"""More control planes than the one that the lab starts."""

from fleetrecover.lab.control_plane import STARTUP, create_api_client, start_containers
from fleetrecover.lab.rke import SSL
from fleetrecover.lab.system import wait_until


def start_on_other_hosts(lab):
    """Start a control plane on each further host too, with the first one's certificates. Only on Docker."""
    first, *others = lab.state.hosts
    names = lab.shell(first.name, f"ls {SSL}/control-plane").split()
    files = {name: lab.shell(first.name, f"cat {SSL}/control-plane/{name}").encode() for name in names}
    for spec in others:
        start_containers(lab, spec, files)
    for spec in others:
        wait_until(create_api_client(lab.state, spec).is_ready, "the API server", timeout=STARTUP, interval=0.5)
