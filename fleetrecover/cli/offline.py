"""`survey --save`, `diagnose --from` and `plan --from`: review a survey on another machine."""

import re
from collections.abc import Mapping
from pathlib import Path

from fleetrecover.cli.context import print_json, print_message, settings
from fleetrecover.errors import InputError, UsageError
from fleetrecover.flows import offline
from fleetrecover.flows.session import generate_run_id
from fleetrecover.language import Ours, _
from fleetrecover.util.clock import utc_now_iso
lazy from fleetrecover.cluster.options import RecoverOptions
lazy from fleetrecover.diagnosis.result import Diagnosis
lazy from fleetrecover.endings.next import decide_next_steps, describe_next
lazy from fleetrecover.facts import Survey
lazy from fleetrecover.model import Fleet, Transport
lazy from fleetrecover.planning.plan import Plan
lazy from fleetrecover.records.documents import diagnosis_document
lazy from fleetrecover.report.diagnosis import print_diagnosis
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.util.files import write_private


def take_and_save_survey(fleet: Fleet, transport: Transport, target: Path, *, redact: bool) -> Survey:
    """Take a survey and write it to a file with mode 0600. Return the survey as it was saved."""
    found = offline.collect_survey_to_save(fleet, transport)
    called: Mapping[str, str] = {}
    if redact:
        found, called = offline.redact_saved_survey(found)
    write_private(target, offline.serialize_saved_survey(found, redacted=redact))
    for name, other in called.items():
        print_wrapped(settings.err, _("in the file, {name} is named {other}", name=name, other=other))
    print_wrapped(
        settings.err,
        _(
            "saved to {target}. On another machine, run `{command}`",
            target=target,
            command=Ours(("diagnose", "--from", target.name)),
        ),
    )
    return found.survey


def print_saved_survey_diagnosis(origin: Path, options: RecoverOptions) -> int:
    """Print the diagnosis of a saved survey, and return the exit code."""
    _refuse_salvage_options(options)
    found, conclusion = offline.conclude_saved_survey(_read_survey_argument(origin), options)
    if settings.json:
        advice = decide_next_steps(found, conclusion.diagnosis)
        print_json(
            diagnosis_document(found, conclusion.diagnosis) | {"next": describe_next(conclusion.diagnosis, advice)},
            advice,
        )
    else:
        print_message(_("state at {taken_at}, from {origin}", taken_at=found.taken_at, origin=origin))
        print_diagnosis(settings.out, found, conclusion.diagnosis, verbose=settings.verbose)
    return conclusion.exit_code


def plan_from_survey_file(origin: Path, options: RecoverOptions) -> tuple[Survey, Diagnosis, Plan | None]:
    """Return the plan for a saved survey. Raises UsageError for `--work-dir`, which needs access to the node."""
    if options.work_dir is not None:
        raise UsageError(
            _("--work-dir must be checked on its node, but --from connects to no node"), hint=_("leave one of them out")
        )
    _refuse_salvage_options(options)
    return offline.plan_from_saved_survey(
        _read_survey_argument(origin), options, run=generate_run_id(), started=utc_now_iso()
    )


def _read_survey_argument(origin: Path) -> offline.SavedSurvey:
    """Read a saved survey. Raises InputError, which says so if `origin` looks like a host, as `recover` takes it."""
    if not origin.exists() and re.fullmatch(r"[^/]+@[^/]+|[0-9.]+(:[0-9]+)?", str(origin)):
        raise InputError(
            _("--from {origin}: this command takes a saved survey, not a host", origin=origin),
            hint=_(
                "`{init}` writes the inventory. Then leave --from out",
                init=Ours(("init", "--from", str(origin))),
            ),
        )
    return offline.read_saved_survey(origin)


def _refuse_salvage_options(options: RecoverOptions) -> None:
    if options.base is not None or options.accept_damage:
        raise UsageError(
            _("--base and --accept-damage need the members' files, which a saved survey lacks"),
            hint=_("leave --from out"),
        )
