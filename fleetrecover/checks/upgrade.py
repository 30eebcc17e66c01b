"""Check that the next minor version of etcd would start with today's data and flags."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.versions import flags_rejected_by_version, oldest_running_version
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.language import N_, NN_, _
from fleetrecover.util.text import format_version

FLAGS_REMOVED = FindingType(
    "flags-go",
    Severity.INFO,
    NN_("etcd {following} rejects {flags}, which {hosts} uses", "etcd {following} rejects {flags}, which {hosts} use"),
    N_("before the upgrade, remove those flags (--experimental-X became --X or --feature-gates=X=true)"),
    check="upgrade",
)

CODES = finding_codes_of_check("upgrade")


def upgrade_readiness_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about the data, and a note on flags that the next version rejects."""
    yield from diagnosis_findings(observed, CODES)
    survey = observed.survey
    version = oldest_running_version(survey)[:2]
    if len(version) < 2:
        return
    following = (version[0], version[1] + 1)
    hosts: dict[tuple[str, ...], list[str]] = {}
    for node in survey.nodes:
        own = own_container(survey, node)
        known = frozenset(flags_rejected_by_version(own, version)) if own is not None else frozenset()
        gone = (
            [flag for flag in flags_rejected_by_version(own, following) if flag not in known] if own is not None else []
        )
        if gone:
            hosts.setdefault(tuple(gone), []).append(node.name)
    for flags, names in hosts.items():
        yield FLAGS_REMOVED.build_finding(
            None,
            len(names),
            following=format_version(following),
            flags=", ".join(f"--{flag}" for flag in flags),
            hosts=", ".join(names),
        )


CHECK = Check("upgrade", _("ready for the next version of etcd"), upgrade_readiness_findings, CODES)
