"""Check that each host lets us log in and do what a recovery does: SSH, host key, sudo, reading and writing the data."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.diagnosis.advice import describe_missing_permission, node_permission_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.diagnosis.rules.instances import DATA_UNWRITABLE
from fleetrecover.language import N_, _

LACKS_PERMISSION = DATA_UNWRITABLE.with_wording("{node}: {problem}", severity=Severity.WARNING)

ROOT_THROUGH_RUNTIME = FindingType(
    "through-engine",
    Severity.INFO,
    N_(
        "{node}: the login user becomes root through `{cli} run`, which works only while the container runtime responds"
    ),
    check="login",
)

CODES = finding_codes_of_check("login")


def login_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about access, and the hosts where the login user could not write what a recovery does."""
    found = list(diagnosis_findings(observed, CODES, min_severity=Severity.WARNING))
    yield from found
    known = {each.node for each in found}
    for node in observed.survey.nodes:
        problem = describe_missing_permission(node.data) if node.reachable else ""
        if problem and node.name not in known:
            yield LACKS_PERMISSION.build_finding(node.name, problem=problem, advice=node_permission_advice(node))
    for node in observed.survey.nodes:
        if node.through:
            yield ROOT_THROUGH_RUNTIME.build_finding(node.name, cli=node.through)


CHECK = Check("login", _("login, sudo and permissions"), login_findings, CODES)
