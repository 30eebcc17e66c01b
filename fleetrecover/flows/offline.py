"""Save a survey to a file, with every input of `diagnose` and `plan`, so that it can be reviewed elsewhere.

The file also has the two things that a diagnosis may fetch later: the content hashes of healthy members, and the
snapshots. docs/formats.md describes the format. `schema` is incremented whenever an older reader would misread the
file.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from fleetrecover import __version__, bounds
from fleetrecover.cluster.options import AUTO, RecoverOptions
from fleetrecover.cluster.versions import oldest_running_version
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.contents import apply_content_comparisons
from fleetrecover.diagnosis.rules.damage import apply_hash_comparison, can_compare_contents
from fleetrecover.endings.conclusion import Conclusion, conclude_from_diagnosis
from fleetrecover.errors import FleetRecoverError, InputError, Refused
from fleetrecover.facts import RESET, Container, Hashes, NodeFacts, Survey
from fleetrecover.flows.recovery.observe import (
    merge_dead_hosts,
    plan_from_diagnosis,
    reconcile_with_earlier_runs,
    survey_until_settled,
)
from fleetrecover.flows.salvage import check_data_files_for_damage, compare_contents_if_in_doubt
from fleetrecover.language import Ours, _, format_text
from fleetrecover.model import Fleet, Transport
from fleetrecover.planning.plan import Plan, RevisionAction
from fleetrecover.records.redact import Redactor, map_strings, redact_survey
from fleetrecover.runtime import Runtime, runtime_of
from fleetrecover.snapshots.advice import add_snapshot_finding, list_latest_snapshots
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.steps import AddMember, StartNew
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.hashes import collect_member_hashes
from fleetrecover.util.codec import decode_json_value, encode_json_value
from fleetrecover.util.documents import parse_json
from fleetrecover.util.files import read_bytes
from fleetrecover.util.secrets import redact_secrets
from fleetrecover.util.text import dump_safe_json

KIND = "fleetrecover-survey"
SCHEMA = 15
"""Version 2 added facts that version 1 readers reject, and is planned with today's defaults (see `plan_from_saved_survey`).
Version 3 has the result of the check for damage, which earlier files lack. Versions 4 to 15 added facts that earlier readers
reject.
"""
AGAIN = _("save one: {command}", command=Ours(("survey", "--save", "FILE")))
EARLIER_RELEASE = _(
    "An earlier release saved this survey, so this is that release's plan. For today's plan, save a new survey."
)


@dataclass(frozen=True)
class SavedSurvey:
    """The file's contents. `snapshots` has each node's latest; if they could not be listed, `no_snapshots` says why."""

    survey: Survey
    hashes: Hashes | None = None
    snapshots: Catalogue | None = None
    no_snapshots: str = ""
    version: int = SCHEMA  # of the file's format; it is stored in the file's head


def collect_survey_to_save(fleet: Fleet, transport: Transport) -> SavedSurvey:
    """Collect everything that a diagnosis of this survey may need."""
    survey = survey_until_settled(fleet, transport)
    cache = ReadCache()
    survey = check_data_files_for_damage(survey, transport, merge_dead_hosts(RecoverOptions(), survey), cache)
    survey = compare_contents_if_in_doubt(survey, transport, cache, RecoverOptions())
    hashes = collect_member_hashes(survey, transport)
    try:
        found = list_latest_snapshots(fleet, transport, survey)
    except FleetRecoverError as error:
        return SavedSurvey(survey, hashes, None, error.message)
    return SavedSurvey(survey, hashes, found)


def diagnose_saved_survey(saved: SavedSurvey, options: RecoverOptions) -> tuple[Survey, RecoverOptions, Diagnosis]:
    """Return the survey, the options and the diagnosis, exactly as a live `diagnose` would derive them."""
    survey = saved.survey
    if can_compare_contents(survey):
        survey = apply_hash_comparison(survey, saved.hashes, options.survivor)
    survey, options = reconcile_with_earlier_runs(apply_content_comparisons(survey, options.survivor), options)
    return survey, options, diagnose(survey, options)


def conclude_saved_survey(saved: SavedSurvey, options: RecoverOptions) -> tuple[Survey, Conclusion]:
    """Return the survey and the conclusion that `diagnose` prints for it."""
    survey, options, diagnosis = diagnose_saved_survey(saved, options)
    hashes = saved.hashes if diagnosis.verdict is Verdict.HEALTHY else None
    conclusion = conclude_from_diagnosis(survey, diagnosis, hashes, options)
    return survey, replace(
        conclusion,
        diagnosis=add_snapshot_finding(lambda: require_snapshot_catalogue(saved), survey, conclusion.diagnosis),
    )


def require_snapshot_catalogue(saved: SavedSurvey) -> Catalogue:
    """Return the saved snapshot catalogue. Raises InputError if there is none."""
    if saved.snapshots is None:
        raise InputError(saved.no_snapshots or _("the snapshot list was not saved"))
    return saved.snapshots


# --- the file ---


def serialize_saved_survey(saved: SavedSurvey, *, redacted: bool = False) -> str:
    """Return the file's text, with possible secrets in container definitions masked."""
    # A default is left out.
    body = redact_secrets(encode_json_value(replace(mask_survey_secrets(saved), version=SCHEMA)))
    head = {"schema": saved.version, "kind": KIND, "tool": f"fleetrecover {__version__}", "redacted": redacted}
    return dump_safe_json({**head, "digest": checksum_of_body(body), "saved": body}) + "\n"


def checksum_of_body(body: Any) -> str:
    """Return a checksum of the saved data, which detects a truncated or edited file."""
    return hashlib.sha256(json.dumps(body, sort_keys=True).encode()).hexdigest()


def read_saved_survey(path: Path) -> SavedSurvey:
    """Read a saved survey. Raises InputError with the location of the problem."""
    try:
        data = read_bytes(path, bounds.SAVED_FILE)
    except OSError as error:
        raise InputError(format_text("{}: {}", path, error.strerror), hint=AGAIN) from error
    return parse_saved_survey(data, str(path))


def parse_saved_survey(data: bytes, source: str) -> SavedSurvey:
    """Parse a saved survey from its bytes. Raises InputError."""
    try:
        document = parse_json(data.decode("utf-8-sig"), parse_constant=_reject_json_constant)
    except json.JSONDecodeError as error:
        where = _("line {lineno}, column {colno}", lineno=error.lineno, colno=error.colno)
        raise InputError(
            _("{source}, {location}: not a saved survey: {reason}", source=source, location=where, reason=error.msg),
            hint=AGAIN,
        ) from error
    except ValueError as error:
        raise InputError(_("{source}: not a saved survey: {error}", source=source, error=error), hint=AGAIN) from error
    body = _validate_and_extract_body(document, source)
    try:
        found: SavedSurvey = decode_json_value(body, SavedSurvey, "saved")
    except InputError as error:
        raise InputError(format_text("{}: {}", source, error.message), hint=AGAIN) from error
    names = [host.name for host in found.survey.fleet.hosts]
    with_etcd = [name for name in names if name not in found.survey.without_etcd]
    if with_etcd != [node.name for node in found.survey.nodes] or len(set(names)) != len(names):
        raise InputError(
            _("{source}: saved.survey.nodes: expected one node for each host in the inventory", source=source),
            hint=AGAIN,
        )
    return replace(found, version=document["schema"])


def _validate_and_extract_body(document: Any, source: str) -> Any:
    if not isinstance(document, dict) or document.get("kind") != KIND:
        raise InputError(_("{source}: not a saved survey: kind is not {kind!r}", source=source, kind=KIND), hint=AGAIN)
    schema, tool = document.get("schema"), str(document.get("tool", _("another program")))[:60]
    if not isinstance(schema, int) or isinstance(schema, bool) or schema < 1:
        raise InputError(
            _("{source}: schema: {schema!r} is not a valid version", source=source, schema=str(schema)[:40]), hint=AGAIN
        )
    if schema > SCHEMA:
        raise InputError(
            _(
                "{source}: schema: version {schema}, written by {tool}, is too new. fleetrecover {version} supports "
                "up to {other_schema}",
                source=source,
                schema=schema,
                tool=tool,
                version=__version__,
                other_schema=SCHEMA,
            ),
            hint=_("read it with a fleetrecover at least as new as the one that wrote it"),
        )
    if document.get("digest") != checksum_of_body(document.get("saved")):
        raise InputError(
            _("{source}: digest: does not match the contents, so the file was changed or truncated", source=source),
            hint=AGAIN,
        )
    return document["saved"]


def _reject_json_constant(text: str) -> Any:
    raise ValueError(_("{text} is not a number", text=text))


# --- secrets and redaction ---


def mask_survey_secrets(saved: SavedSurvey) -> SavedSurvey:
    """Return the saved survey with secrets masked, both in the definitions and in any message that quotes one."""
    nodes = saved.survey.nodes
    defined = [(node.host, c.spec) for node in nodes for c in node.containers if c.spec is not None]
    fleet = saved.survey.fleet
    secrets = {text for host, definition in defined for text in runtime_of(fleet, host).secrets(definition)}
    longest = sorted(secrets, key=len, reverse=True)

    def mask_text(text: str) -> str:
        for secret in longest:
            text = text.replace(secret, "***")
        return text

    masking = tuple(_mask_node_containers(runtime_of(fleet, node.host), node) for node in nodes)
    held = replace(saved, survey=replace(saved.survey, nodes=masking))
    if saved.hashes is not None:  # the file never names a key
        unnamed = {host: replace(keys, names=()) for host, keys in saved.hashes.keys.items()}
        held = replace(held, hashes=replace(saved.hashes, keys=unnamed))
    return held if not longest else map_strings(held, mask_text)


def _mask_node_containers(rt: Runtime, node: NodeFacts) -> NodeFacts:
    def mask_container(container: Container) -> Container:
        return container if container.spec is None else replace(container, spec=rt.masked(container.spec))

    return replace(node, containers=tuple(mask_container(container) for container in node.containers))


def redact_saved_survey(saved: SavedSurvey) -> tuple[SavedSurvey, Mapping[str, str]]:
    """Return the redacted survey, and the placeholder of each host name.

    Raises Refused if redaction would change the diagnosis, which happens when a name has a meaning to this program.
    """
    redactor = Redactor.from_survey(saved.survey, (saved.snapshots, saved.no_snapshots))
    beside = map_strings(replace(saved, survey=replace(saved.survey, nodes=())), redactor)
    made: SavedSurvey = replace(beside, survey=redact_survey(saved.survey, redactor))
    if outline_diagnosis_and_plan(made) != map_strings(outline_diagnosis_and_plan(saved), redactor):
        raise Refused(
            _("redacting this survey would change its diagnosis; nothing was written"),
            hint=_("save it without --redact, and share it only with people you trust"),
        )
    return made, {host.name: redactor(host.name) for host in saved.survey.fleet.hosts}


def outline_diagnosis_and_plan(saved: SavedSurvey) -> tuple[Any, ...]:
    """Return what redaction must preserve: the verdict, remedy, survivor, findings and plan steps."""
    options = RecoverOptions()
    try:
        survey, conclusion = conclude_saved_survey(saved, options)
        found = tuple((each.severity.value, each.node, each.code) for each in conclusion.diagnosis.findings)
        choice = conclusion.diagnosis.choice
        head = (conclusion.verdict.value, conclusion.diagnosis.remedy.value, choice.survivor if choice else None, found)
        plan = plan_from_saved_survey(saved, options, run="r0", started=survey.taken_at)[2]
    except FleetRecoverError as error:
        return (type(error).__name__,)
    return (*head, tuple((step.code, step.node) for step in plan.steps) if plan else ())


def plan_from_saved_survey(
    saved: SavedSurvey, options: RecoverOptions, *, run: str, started: str
) -> tuple[Survey, Diagnosis, Plan | None]:
    """Return what `plan` says of a saved survey; the plan is None if there is nothing to do. Raises Undetermined, Refused.

    A survey is saved so that a second person can review the plan that the operator has. A version 1 survey comes from a
    release with other defaults, so it is planned with those, and its fingerprint matches the operator's.
    """
    survey, options, diagnosis = diagnose_saved_survey(saved, options)
    diagnosis = add_snapshot_finding(lambda: require_snapshot_catalogue(saved), survey, diagnosis)
    made = plan_from_diagnosis(survey, diagnosis, options, run, started=started)
    earlier = _options_of_version_1(survey, options, made[2]) if saved.version == 1 else options
    if earlier == options:
        return made
    survey, diagnosis, plan = plan_from_diagnosis(survey, diagnosis, earlier, run, started=started)
    return survey, diagnosis, plan and replace(plan, notes=(*plan.notes, EARLIER_RELEASE))


def _options_of_version_1(survey: Survey, options: RecoverOptions, plan: Plan | None) -> RecoverOptions:
    """Return the options that give the earlier releases' plan.

    They never raise the revision, they add every member of etcd 3.5 as a learner, and they reset where a
    reseed has to build a definition.
    """
    if (
        plan is not None
        and plan.revision is not None
        and plan.revision.action in (RevisionAction.RAISE, RevisionAction.RESTART)
    ):
        options = replace(options, keep_revision=True)
    if plan is not None and any(isinstance(step, AddMember) and not step.learner for step in plan.steps):
        options = replace(options, always_learners=oldest_running_version(survey) >= (3, 5))
    builds = plan is not None and plan.method is not None and any(isinstance(step, StartNew) for step in plan.steps)
    return replace(options, method=RESET) if builds and options.method == AUTO else options
