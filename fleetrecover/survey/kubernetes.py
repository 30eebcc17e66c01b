"""Query the API servers that a survey found. Without one, no host is contacted."""

from __future__ import annotations

from fleetrecover.commands.kubernetes import ApiServer, api_server
from fleetrecover.diagnosis.kubernetes import ControlPlane
from fleetrecover.errors import RemoteError
from fleetrecover.facts import Survey
from fleetrecover.model import Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.survey.collect import running_container
from fleetrecover.survey.reader import NodeReader


def query_control_plane(survey: Survey, transport: Transport) -> ControlPlane:
    """Query every API server of an available cluster. A host that fails yields an API server in an unknown state."""
    hosts = [node.host for node in survey.nodes if node.api_server]
    if not hosts or not survey.healthy:
        return ControlPlane()
    found = look_at(hosts, lambda host: NodeReader(host, transport).read(api_server()))
    servers = {
        name: ApiServer(reason=each.message) if isinstance(each, RemoteError) else each for name, each in found.items()
    }
    revision = max(status.revision for status in survey.serving)
    if all((server.list_version or 0) <= revision for server in servers.values()):
        return ControlPlane(servers, revision)
    # Writes since the survey put the lists ahead of it. Only a linearizable read after them can be compared.
    return ControlPlane(servers, _current_revision(survey, transport))


def _current_revision(survey: Survey, transport: Transport) -> int | None:
    def read(host: Host) -> int:
        container = running_container(survey.fleet, survey.node(host.name))
        assert container is not None  # the member is healthy
        return NodeReader(host, transport).read(runtime_of(survey.fleet, host).ctl(container).revision())

    found = look_at([node.host for node in survey.healthy], read)
    return max((revision for revision in found.values() if isinstance(revision, int)), default=None)
