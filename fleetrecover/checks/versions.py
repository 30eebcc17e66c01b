"""Check that all members run the same version of etcd, to catch an unfinished rolling upgrade."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.language import N_, _, join_text

VERSIONS_DIFFER = FindingType(
    "versions-differ",
    Severity.WARNING,
    N_("the members run different versions of etcd: {versions}"),
    N_("finish the upgrade: an older etcd may reject data that a newer one has written"),
    check="versions",
)

CODES = finding_codes_of_check("versions")


def mixed_version_findings(observed: Observed) -> Iterator[Finding]:
    """Yield a warning that lists the hosts of each version, if there is more than one."""
    hosts: dict[str, list[str]] = {}
    for node in observed.survey.nodes:
        if node.status is not None and node.status.version:
            hosts.setdefault(node.status.version, []).append(node.name)
    if len(hosts) > 1:
        versions = join_text(
            "; ",
            (
                _("{subject} on {hosts}", subject=version, hosts=", ".join(names))
                for version, names in sorted(hosts.items())
            ),
        )
        yield VERSIONS_DIFFER.build_finding(None, versions=versions)


CHECK = Check("versions", _("one version of etcd"), mixed_version_findings, CODES)
