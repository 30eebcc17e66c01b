"""Findings about etcd's programs on k3s and RKE2 servers. Diagnosing and replacing a member work without them."""

from collections.abc import Iterator

from fleetrecover.cluster.distributions import (
    datastore_without_etcd,
    describe_missing_etcd,
    embedded_etcd_version,
    k3s_or_rke2_server_of,
    lacks_etcd_binaries,
)
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.versions import image_version
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.errors import Refused
from fleetrecover.facts import Datastore, NodeFacts, Survey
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


_NO_ETCD = FindingType(
    "server-without-etcd",
    Severity.INFO,
    "{fact}",
    degrades=False,
    always_shown=True,
    meaning=N_("a k3s or RKE2 server does not run etcd"),
)
_MEMBER_ON_SQLITE = _NO_ETCD.with_wording(
    N_("{node} has started on SQLite, but may have had etcd. Objects written to SQLite are not carried back to etcd"),
    severity=Severity.WARNING,
)
_MEMBER_WITHOUT_ETCD = _NO_ETCD.with_wording(
    N_("{node} has a member, but its setting {setting} keeps etcd from starting"),
    then_recover(N_("if {node} is to run etcd, remove that setting")),
    severity=Severity.ERROR,
)


def disabled_etcd_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a member whose server would start no etcd on recovered data. One on SQLite prefers etcd's data."""
    datastore = datastore_without_etcd(survey, node)
    if datastore is not None and datastore is not Datastore.SQLITE:
        yield _MEMBER_WITHOUT_ETCD.build_finding(node.name, setting=datastore.value)


def _other_datastore_findings(survey: Survey) -> Iterator[Finding]:
    for name, datastore in survey.without_etcd.items():
        yield _NO_ETCD.build_finding(None, fact=describe_missing_etcd(name, datastore))
    for node in survey.nodes:
        if datastore_without_etcd(survey, node) is Datastore.SQLITE:
            yield _MEMBER_ON_SQLITE.build_finding(node.name)


RULES: tuple[Rule, ...] = (etcd_binaries_findings, _other_datastore_findings)
