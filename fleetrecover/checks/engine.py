"""Check that each host's runtime responds and has an etcd instance that we could recreate exactly."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.cluster.instances import describe_instance, instance_noun_for, own_container
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.language import N_, _

NOT_REPRODUCIBLE = FindingType(
    "container-unread",
    Severity.WARNING,
    N_("{node}: {instance} has a setting that could not be reproduced: {problem}"),
    N_("recreate the {noun} without that setting; until then, a recovery that has to recreate it leaves the node out"),
    check="engine",
)

_UNKNOWN_SETTING = NOT_REPRODUCIBLE.with_wording(
    NOT_REPRODUCIBLE.message,
    N_("recoveries keep this container. It cannot be re-created, and a copy for another host lacks that setting"),
    severity=Severity.INFO,
)

CODES = finding_codes_of_check("engine")


def runtime_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about the runtime, and instance settings that a recovery could not reproduce."""
    yield from diagnosis_findings(observed, CODES, min_severity=Severity.WARNING)
    survey = observed.survey
    for node in survey.nodes:
        own = own_container(survey, node) if node.is_accessible else None
        if own is not None and (own.spec is None or own.spec.unknown):
            yield (NOT_REPRODUCIBLE if own.spec is None else _UNKNOWN_SETTING).build_finding(
                node.name,
                instance=describe_instance(survey, node, own),
                problem=own.spec_problem,
                noun=instance_noun_for(survey, node),
            )


CHECK = Check("engine", _("container runtime and container"), runtime_findings, CODES)
