"""The finding for a disk that was mounted over the files of a running etcd."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_
from fleetrecover.runtime import manual

HIDDEN_BY_MOUNT = FindingType(
    "hidden-by-mount",
    Severity.ERROR,
    N_("{path} on {node} was mounted after etcd had started. etcd uses files below that mount, which cannot be read"),
    N_(
        "do not restart etcd, which would switch to the files on that disk. Run `{unmount}`, then `fleetrecover diagnose`"
    ),
    headline=True,
    waits=True,
)


def data_hidden_by_mount_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a mount over the files of a running etcd. A run would back up and recover the wrong ones."""
    if node.data is not None and node.data.hiding_mount:
        unmount = OnHost(survey.fleet, node.host, manual.unmount(node.data.hiding_mount))
        yield HIDDEN_BY_MOUNT.build_finding(node.name, path=node.data.hiding_mount, unmount=unmount)
