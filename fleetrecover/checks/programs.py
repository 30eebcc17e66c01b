"""Check that each host has the programs that a recovery runs there."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.diagnosis.finding import Finding, finding_codes_of_check
from fleetrecover.diagnosis.rules.unknown import missing_host_program_findings
from fleetrecover.language import _
from fleetrecover.shell.node_programs import Need

_CODES = finding_codes_of_check("programs")


def _host_program_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's findings about required programs, and a note for each optional one that is missing."""
    yield from diagnosis_findings(observed, _CODES)
    yield from missing_host_program_findings(observed.survey, Need.OPTIONAL)


CHECK = Check("programs", _("programs on the hosts"), _host_program_findings, _CODES)
