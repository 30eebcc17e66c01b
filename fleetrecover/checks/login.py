"""Check that each host lets us log in and do what a recovery does: SSH, host key, sudo, reading and writing the data."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, told
from fleetrecover.diagnosis.advice import missing_permission, permission_advice_for
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, codes_of
from fleetrecover.diagnosis.rules.instances import DATA_UNWRITABLE
from fleetrecover.language import N_, _

LACKS_PERMISSION = DATA_UNWRITABLE.variant("{node}: {problem}", severity=Severity.WARNING)

ROOT_THROUGH_RUNTIME = FindingType(
    "through-engine",
    Severity.INFO,
    N_(
        "{node}: the login user becomes root through `{cli} run`, which works only while the container runtime responds"
    ),
    check="login",
)

CODES = codes_of("login")


def find(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about access, and the hosts where the login user could not write what a recovery does."""
    found = list(told(observed, CODES, least=Severity.WARNING))
    yield from found
    known = {each.node for each in found}
    for node in observed.survey.nodes:
        problem = missing_permission(node.data) if node.reachable else ""
        if problem and node.name not in known:
            yield LACKS_PERMISSION.on(node.name, problem=problem, advice=permission_advice_for(node))
    for node in observed.survey.nodes:
        if node.through:
            yield ROOT_THROUGH_RUNTIME.on(node.name, cli=node.through)


CHECK = Check("login", _("login, sudo and permissions"), find, CODES)
