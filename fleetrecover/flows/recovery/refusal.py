"""The error with which a recovery ends before it begins."""

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import loss_of_replacing
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.unknown import absent_disk_findings
from fleetrecover.diagnosis.suggestions import suggested_commands
from fleetrecover.endings.next import find_blocker
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.language import Rerun
from fleetrecover.next_steps import Advice


def build_refusal_error(diagnosis: Diagnosis, survey: Survey | None) -> Refused | Undetermined | None:
    """Return the error if the diagnosis allows no safe action."""
    if (forbids := diagnosis.forbidding_finding) is not None:
        return Refused.with_nothing_changed(forbids.message, hint=forbids.next_steps)
    if diagnosis.remedy is not Remedy.BLOCKED:
        return None
    kind = Undetermined if diagnosis.verdict is Verdict.UNDETERMINED else Refused
    cause = diagnosis.cause
    if cause is None:
        return kind.with_nothing_changed(diagnosis.why)
    if survey is not None and (restore := find_blocker(survey, diagnosis)) is not None and restore != cause:
        return kind.with_nothing_changed(restore.message, hint=restore.next_steps)
    return kind.with_nothing_changed(diagnosis.why, hint=cause.next_steps)


def find_harmless_next_command(
    survey: Survey, options: RecoverOptions, diagnosis: Diagnosis, advice: str
) -> Rerun | None:
    """Return the command of a refusal's advice, if there is only one and it overwrites no client's write."""
    cause, commands = diagnosis.cause, suggested_commands(advice)
    if cause is None or len(commands) != 1:
        return None
    [command] = commands
    if find_blocker(survey, diagnosis) != cause:
        # A host that was not read may have data. test_a_restore_is_not_begun_while_a_host_may_have_data
        return command if all(node.is_accessible or node.name in options.dead for node in survey.nodes) else None
    # The operator has chosen a side, or must first mount a disk that may have the real data.
    if command.survivor is None or options.survivor is not None or any(absent_disk_findings(survey)):
        return None
    given_up = [survey.node(name) for side in cause.sides if command.survivor not in side for name in side]
    # Only the operator may choose between two sides with writes. test_two_sides_with_writes_are_refused
    return command if given_up and loss_of_replacing(given_up, diagnosis.lost_writes).is_none else None


def with_restore_options(advice: Advice, options: RecoverOptions) -> Advice:
    """Repeat those of the operator's options in a suggested restore that it takes too."""
    values = {"--like": options.like, "--image": options.image, "--bump-revision": options.bump}
    typed = tuple(word for option, value in values.items() if value for word in (option, str(value)))

    def add_options_to_restore(command: object) -> object:
        if not isinstance(command, Rerun) or not command.is_restore:
            return command
        return replace(command, dead=command.dead or tuple(sorted(options.dead)), typed=typed)

    return advice.map_fields(add_options_to_restore)


def repeat_options_in_restores(diagnosis: Diagnosis, options: RecoverOptions) -> Diagnosis:
    """Return the diagnosis with `with_restore_options` applied to all its advice."""

    def repeat_options(finding: Finding) -> Finding:
        return finding.with_advice(with_restore_options(finding.next_steps, options))

    cause = None if diagnosis.cause is None else repeat_options(diagnosis.cause)
    return replace(diagnosis, findings=tuple(map(repeat_options, diagnosis.findings)), cause=cause)
