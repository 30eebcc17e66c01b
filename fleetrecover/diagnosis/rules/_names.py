"""The finding for members that have the same name."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from fleetrecover.cluster.members import ClusterMember
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.etcd.membership import hex_id
from fleetrecover.language import N_

_SAME_NAME = FindingType(
    "same-name",
    Severity.WARNING,
    N_("the members on {hosts} have the same name, {name}"),
    N_('give each etcd its own --name and restart it. Until then a new member can fail with "member count is unequal"'),
    degrades=False,
)


def duplicate_member_name_findings(known: Sequence[ClusterMember]) -> Iterator[Finding]:
    """Report members that share a name. --initial-cluster takes them for one member with two URLs."""
    for name, count in Counter(member.name for member in known if member.name).items():
        if count > 1:
            hosts = [member.host or hex_id(member.id) for member in known if member.name == name]
            yield _SAME_NAME.build_finding(None, hosts=", ".join(hosts), name=name)
