"""The row of `check` for Kubernetes, and what the API servers mean for the verdict."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.checks.base import of_codes
from fleetrecover.diagnosis import kubernetes
from fleetrecover.diagnosis.finding import codes_of, ranked
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.language import _
from fleetrecover.planning.conclusion import Conclusion

CHECK = of_codes(kubernetes.CHECK, _("Kubernetes API servers"), *codes_of(kubernetes.CHECK))


def with_kubernetes(conclusion: Conclusion, health: kubernetes.KubernetesHealth) -> Conclusion:
    """Add the checks and findings of the API servers. A healthy etcd that Kubernetes cannot rely on is `degraded`."""
    if not health.checks:
        return conclusion
    verification = replace(conclusion.judgement, checks=(*conclusion.judgement.checks, *health.checks))
    diagnosis = replace(conclusion.diagnosis, findings=ranked((*conclusion.diagnosis.findings, *health.findings)))
    failed = [check for check in health.checks if not check.ok]
    if not failed or diagnosis.verdict is not Verdict.HEALTHY:
        return replace(conclusion, diagnosis=diagnosis, judgement=verification)
    why = _(
        "etcd is healthy, but Kubernetes needs attention ({check})", check=", ".join(check.name for check in failed)
    )
    diagnosis = replace(diagnosis, verdict=Verdict.DEGRADED, why=why)
    return replace(
        conclusion, diagnosis=diagnosis, judgement=verification, next=_("Next: {advice}.", advice=failed[0].cure)
    )


def is_applicable(conclusion: Conclusion) -> bool:
    """Whether an API server that uses this cluster was found."""
    return any(check.name == kubernetes.READY for check in conclusion.judgement.checks)
