"""The error with which a recovery ends before it begins. It has all that the operator must do before the next try."""

from __future__ import annotations

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.hosts import obstacles
from fleetrecover.diagnosis.rules.reachability import NO_SURVIVOR
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.language import _, joined
from fleetrecover.language.message import listed
from fleetrecover.snapshots.catalogue import RESTORE_INSTEAD


def refusal_of(diagnosis: Diagnosis, survey: Survey | None) -> Refused | Undetermined | None:
    """Return the error if the diagnosis allows no safe action."""
    if (forbids := diagnosis.refusal) is not None:
        return Refused.unchanged(forbids.message, hint=forbids.advice or None)
    if diagnosis.remedy is not Remedy.BLOCKED:
        return None
    kind = Undetermined if diagnosis.verdict is Verdict.UNDETERMINED else Refused
    cause = diagnosis.cause
    if cause is None:
        return kind.unchanged(diagnosis.why)
    if (restore := _restore_instead(diagnosis, cause, survey)) is not None:
        return kind.unchanged(restore.message, hint=restore.advice)
    if others := _also_lacking(cause, survey):
        advice = dict.fromkeys(each.advice for each in (cause, *others) if each.advice)
        also = listed([each.message for each in others], _("nothing was changed"))
        error = kind(_("{problem}. Also: {others}", problem=diagnosis.why, others=also), hint=joined(". ", advice))
        error.problem = diagnosis.why
        return error
    return kind.unchanged(diagnosis.why, hint=cause.advice)


def _restore_instead(diagnosis: Diagnosis, cause: Finding, survey: Survey | None) -> Finding | None:
    """Return the finding that names the restore, if no host has any data that could be newer than the snapshot."""
    if cause.code != NO_SURVIVOR.code or survey is None or any(node.has_member for node in survey.nodes):
        return None
    return next((each for each in diagnosis.findings if each.code == RESTORE_INSTEAD.code and each.advice), None)


def _also_lacking(cause: Finding, survey: Survey | None) -> list[Finding]:
    """Return every other obstacle on any host, if the cause is one."""
    if survey is None:
        return []
    found = [each for node in survey.nodes if node.accessible for each in obstacles(survey, node)]
    if cause.code not in {each.code for each in found}:
        return []
    return [each for each in dict.fromkeys(found) if each.message not in cause.message]
