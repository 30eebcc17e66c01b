"""The row for the verdict itself, and for every finding that no other row shows."""

from collections.abc import Collection, Iterable

from fleetrecover.checks.base import Check, Observed
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.language import N_, _

CODE = "verdict"
NOT_HEALTHY = FindingType(CODE, Severity.ERROR, "{verdict}: {why}", meaning=N_("the cluster is not healthy"))


def build_catch_all_check(other_checks: Collection[Check]) -> Check:
    """Return the check that shows what `other_checks` do not."""
    claimed = frozenset(code for check in other_checks for code in check.codes)

    def unclaimed_findings(observed: Observed) -> Iterable[Finding]:
        diagnosis = observed.conclusion.diagnosis
        found = [each for each in observed.findings if each.code not in claimed]
        bad = any(each.severity is not Severity.INFO for each in observed.findings)
        if diagnosis.verdict is not Verdict.HEALTHY and not bad:
            found.append(NOT_HEALTHY.build_finding(None, verdict=diagnosis.verdict_word, why=diagnosis.why))
        return found

    return Check("cluster", _("cluster health"), unclaimed_findings)
