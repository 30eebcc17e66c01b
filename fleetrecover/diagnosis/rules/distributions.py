"""Findings about etcd's programs on k3s and RKE2 servers. Diagnosing and replacing a member work without them."""

from collections.abc import Iterator

from fleetrecover.cluster.distributions import embedded_etcd_version, k3s_or_rke2_server_of, lacks_etcd_binaries
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.versions import image_version
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, _
from fleetrecover.util.text import format_version, parse_version_numbers

NO_BINARIES = FindingType(
    "etcd-binaries",
    Severity.ERROR,
    N_(
        "etcd's programs are missing on {hosts}. They are needed to recover lost quorum, to clear an alarm, "
        "and to save or restore a snapshot"
    ),
    N_('unpack a release of etcd {wanted} on this machine, and set binaries = "DIR" under [etcd] in hosts.toml'),
    check="image",
    degrades=False,
    forbids=("reset",),
)
UNUSABLE_BINARIES = NO_BINARIES.with_wording(N_("[etcd] binaries cannot be copied to {hosts}: {reason}"))
OTHER_BINARIES = NO_BINARIES.with_wording(
    N_("{node}: {path} is etcd {found}, but {program} embeds etcd {wanted}"),
    N_(
        "replace it and its tools with those of etcd {wanted}, or delete them and set binaries under [etcd] in hosts.toml"
    ),
)


def etcd_binaries_findings(survey: Survey) -> Iterator[Finding]:
    """Report servers that have no usable programs and cannot get them. With quorum that is only a warning."""
    wanted, severity = embedded_etcd_version(survey), Severity.WARNING if survey.healthy_nodes else Severity.ERROR
    shown = format_version(wanted) if wanted else "3"
    lacking: dict[str | None, list[str]] = {}
    for node in survey.nodes:
        own = own_container(survey, node)
        if own is None or own.server is None:
            continue
        if wanted and (found := image_version(own)) and found != wanted:
            fields = {
                "path": own.image.rpartition(":")[0],
                "found": format_version(found),
                "program": own.server.program,
            }
            yield OTHER_BINARIES.build_finding(node.name, severity=severity, advice=None, wanted=shown, **fields)
        elif lacks_etcd_binaries(survey, node):
            lacking.setdefault(_describe_why_binaries_unusable(survey, node, wanted), []).append(node.name)
    for reason, hosts in lacking.items():
        if reason != "":
            kind = NO_BINARIES if reason is None else UNUSABLE_BINARIES
            yield kind.build_finding(None, severity=severity, hosts=", ".join(hosts), reason=reason, wanted=shown)


def require_etcd_binaries(survey: Survey) -> None:
    """Raise Refused if a server has no usable programs and cannot get them."""
    for finding in etcd_binaries_findings(survey):
        raise Refused.with_nothing_changed(finding.message, hint=finding.next_steps)


def _describe_why_binaries_unusable(survey: Survey, node: NodeFacts, wanted: tuple[int, ...]) -> str | None:
    """Return why the workstation's programs do not suit the node; empty if they do, and None if there are none."""
    local, server = survey.binaries, k3s_or_rke2_server_of(survey, node)
    if local is None or server is None:
        return None
    if local.problem:
        return local.problem
    # A 32-bit ARM kernel names its revision, as in armv7l.
    if not server.architecture.startswith(local.architecture):
        return _(
            "they are built for {architecture}, not {needed}",
            architecture=local.architecture,
            needed=server.architecture,
        )
    if local.version and wanted and parse_version_numbers(local.version, 2) != wanted:
        return _("they are etcd {found}, not {wanted}", found=local.version, wanted=format_version(wanted))
    return ""


RULES: tuple[Rule, ...] = (etcd_binaries_findings,)
