"""Say that a snapshot lacks the keys of etcd's v2 store, if clients have any."""

from __future__ import annotations

from fleetrecover.apply.events import Events
from fleetrecover.checks.snapshots import V2_KEYS_UNSAVED
from fleetrecover.cluster.instances import own_container
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.config import parse_bool_flag
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.snapshots.reach import query_member_files
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util.text import parse_version_numbers


def warn_of_unsaved_v2_keys(survey: Survey, transport: Transport, events: Events, node: NodeFacts) -> None:
    """Read a running member's WAL, and report its clients' v2 keys. A failure stops no snapshot."""
    if node.status is None or parse_version_numbers(node.status.version, 2) >= (3, 6):  # it does not start with any
        return
    try:
        if node.data is None or not node.has_member_data:
            raise FormatError(_("its data directory cannot be read"))
        log = read_remote_log(NodeReader(node.host, transport), query_member_files(node, transport))
    except (FormatError, RemoteError) as error:
        if _is_v2_api_enabled(survey, node):
            unknown = _(
                "{node} serves the v2 API, whose keys are in no snapshot. Whether it has any is unknown: {reason}",
                node=node.name,
                reason=error.reason,
            )
            events.note(unknown)
        return
    if log.has_v2_keys:
        events.note(V2_KEYS_UNSAVED.build_finding(None).message)


def _is_v2_api_enabled(survey: Survey, node: NodeFacts) -> bool:
    """The API is on by default up to 3.3."""
    own = own_container(survey, node)
    if own is not None and own.config is not None and "enable-v2" in own.config.given:
        return parse_bool_flag(own.config.given["enable-v2"])
    return node.status is not None and parse_version_numbers(node.status.version, 2) < (3, 4)
