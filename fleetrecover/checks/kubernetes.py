"""The row of `check` for Kubernetes, and what the API servers mean for the verdict."""

from dataclasses import replace

from fleetrecover.checks.base import build_check_from_codes
from fleetrecover.diagnosis import kubernetes
from fleetrecover.diagnosis.finding import finding_codes_of_check, sort_by_severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.language import _

CHECK = build_check_from_codes(kubernetes.CHECK, _("Kubernetes API servers"), *finding_codes_of_check(kubernetes.CHECK))


def with_kubernetes_health(conclusion: Conclusion, health: kubernetes.KubernetesHealth) -> Conclusion:
    """Add the checks and findings of the API servers. A healthy etcd that Kubernetes cannot rely on is `degraded`."""
    if not health.checks:
        return conclusion
    verification = replace(conclusion.verification, checks=(*conclusion.verification.checks, *health.checks))
    diagnosis = replace(
        conclusion.diagnosis, findings=sort_by_severity((*conclusion.diagnosis.findings, *health.findings))
    )
    failed = [check for check in health.checks if not check.ok]
    if not failed or diagnosis.verdict is not Verdict.HEALTHY:
        return replace(conclusion, diagnosis=diagnosis, verification=verification)
    why = _(
        "etcd is healthy, but Kubernetes needs attention ({check})", check=", ".join(check.name for check in failed)
    )
    diagnosis = replace(diagnosis, verdict=Verdict.DEGRADED, why=why)
    return replace(conclusion, diagnosis=diagnosis, verification=verification)


def has_api_server(conclusion: Conclusion) -> bool:
    """Whether an API server that uses this cluster was found, or a kubelet that has failed."""
    return any(check.name in (kubernetes.READY, kubernetes.KUBELET) for check in conclusion.verification.checks)
