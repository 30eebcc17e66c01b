"""Check what else starts etcd: a unit, the kubelet, Swarm. It is harmless while etcd is healthy, but stops a recovery."""

from collections.abc import Iterator
from dataclasses import replace

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.cluster.supervisors import describe_why_unit_unblockable, find_supervised_instances
from fleetrecover.diagnosis.finding import Finding, Severity, finding_codes_of_check
from fleetrecover.diagnosis.rules.instances import SUPERVISORS_UNKNOWN
from fleetrecover.diagnosis.rules.supervisors import MANAGED_BY
from fleetrecover.language import _

CODES = finding_codes_of_check("managers")


def supervisor_check_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about supervisors. One that we could not keep from starting etcd becomes a warning."""
    stuck = {
        (node.name, MANAGED_BY[manager.code].code)
        for node in observed.survey.nodes
        for _, manager in find_supervised_instances(node)
        if manager.starter is None or describe_why_unit_unblockable(node, manager.starter)
    }
    for found in diagnosis_findings(observed, CODES):
        stops = found.code == SUPERVISORS_UNKNOWN.code or (found.node, found.code) in stuck
        stops = stops and found.severity is Severity.INFO
        yield replace(found, severity=Severity.WARNING) if stops else found


CHECK = Check("managers", _("supervisors that start etcd"), supervisor_check_findings, CODES)
