"""Build the JSON documents of docs/schema. `schema` is 1, and keys are only ever added."""

import re
from collections.abc import Sequence
from typing import Any

from fleetrecover.cluster.instances import container_with_proper_name, own_container
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.supervisors import first_supervisor_of
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.conclusion import Diagnosed, Excluded, explain_excluded_hosts
from fleetrecover.errors import FleetRecoverError, RemoteError
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Certificate, Container, DataDir, NodeFacts, Survey
from fleetrecover.kubernetes.losses import Effect, Losses
from fleetrecover.planning.plan import Plan, RevisionChange
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import StageName
from fleetrecover.steps.base import Stage
from fleetrecover.survivor.choice import Choice
from fleetrecover.survivor.loss import LossWindow

SCHEMA = 1


def survey_document(survey: Survey) -> dict[str, Any]:
    return {
        "schema": SCHEMA,
        "cluster": survey.fleet.cluster,
        "taken_at": survey.taken_at,
        "nodes": [node_document(survey, node) for node in survey.nodes],
    }


def diagnosis_document(survey: Survey, diagnosis: Diagnosis) -> dict[str, Any]:
    return {
        "schema": SCHEMA,
        "cluster": survey.fleet.cluster,
        "verdict": diagnosis.verdict.value,
        "remedy": diagnosis.remedy.value,
        "method": diagnosis.method or None,
        "why": diagnosis.why,
        "voters": len(diagnosis.voters),
        "quorum": diagnosis.quorum,
        "members": [
            {
                "id": hex_id(member.id),
                "name": member.name,
                "host": member.host,
                "learner": member.learner,
                "peer_urls": list(member.peer_urls),
            }
            for member in diagnosis.members
        ],
        "nodes": [node_document(survey, node) for node in survey.nodes],
        "survivor": survivor_choice_document(diagnosis.choice),
        "run": diagnosis.open_run.run if diagnosis.open_run else None,
        "findings": [finding_document(finding) for finding in diagnosis.findings],
        **_loss_window_field(diagnosis.loss_window(survey)),
    }


def _loss_window_field(window: LossWindow | None) -> dict[str, Any]:
    """Return the key `loss_window` with Unix times, or nothing if no write is at risk."""
    return {} if window is None else {"loss_window": dict(zip(("start", "end"), window.bounds, strict=True))}


def wal_document(node: NodeFacts) -> dict[str, Any] | None:
    """Return a node's log as JSON; None if it has none or it was not read.

    `sound` means that the log was read and the database is not ahead of it. A log with a torn final record is still
    intact: etcd repairs that, and the record was never acknowledged.
    """
    log = node.log
    if log is None:
        damaged = node.log_problem is not None and node.log_problem.kind == "corrupt"
        return {"term": None, "index": None, "commit": None, "sound": False, "torn": False} if damaged else None
    ahead = Replica.from_node_disk(node).is_db_ahead_of_log
    return {
        "term": log.last.term,
        "index": log.last.index,
        "commit": log.commit,
        "sound": not ahead,
        "torn": log.torn is not None,
        "path": node.log_path,
    }


def _certificate_document(certificate: Certificate) -> dict[str, Any]:
    return {
        "path": certificate.path,
        "subject": certificate.subject,
        "not_after": certificate.not_after or None,
        "expired": certificate.expired,
        "names": list(certificate.names),
        "key_matches": certificate.key_matches,
        "ca_matches": certificate.ca_matches,
        "problem": certificate.problem,
        "faults": [{"path": fault.path, "problem": fault.what} for fault in certificate.faults],
    }


def _data_dir_document(data: DataDir) -> dict[str, Any]:
    """Return a data directory as JSON, with its separate WAL directory if it has one."""
    return {
        "path": data.real,
        "present": data.has_member,
        "size": data.size,
        "free": data.free,
        "mount_point": data.mount_point,
        "wal": {"path": data.wal, "size": data.wal_size, "free": data.wal_free} if data.wal else None,
    }


def node_document(survey: Survey, node: NodeFacts) -> dict[str, Any]:
    """Return one node of a survey as JSON. Facts that could not be collected are null."""
    container = container_with_proper_name(survey, node) or own_container(survey, node)
    status = node.status
    return {
        "name": node.name,
        "address": node.host.address,
        "reachable": node.reachable,
        "error": node.problem.message if node.problem else node.cli_problem.message if node.cli_problem else None,
        "hostname": node.hostname or None,
        "clock_offset": node.clock_offset,
        "engine": node.cli_version,
        "root_through": node.through or None,
        "container": container_document(container),
        "containers": [container_document(each) for each in node.containers],
        "managers": [
            {"container": each.name, "kind": manager.code, "name": manager.name, "harmless": manager.harmless}
            for each in node.containers
            if each.created_for_role is None and (manager := first_supervisor_of(node, each)) is not None
        ],
        "etcd": {
            "version": status.version if status else None,
            "member_id": hex_id(status.member_id) if status else hex_id(node.log.node_id) if node.log else None,
            "cluster_id": hex_id(status.cluster_id) if status else hex_id(node.log.cluster_id) if node.log else None,
            "leader": status.is_leader if status else False,
            "learner": status.is_learner if status else None,
            "healthy": node.is_healthy,
            "problem": status.problem if status else node.status_problem.message if node.status_problem else None,
        },
        "log": wal_document(node),
        "log_error": node.log_problem.message if node.log_problem else None,
        "certificates": [_certificate_document(found) for found in node.certificates],
        "peer_ports": [
            {"name": port.name, "address": port.address, "port": port.port, "answer": port.answer}
            for port in node.ports
        ],
        "alarms": list(node.alarms) if node.alarms is not None else None,
        "revision": status.revision if status else node.db.revision if node.db else None,
        "data": _data_dir_document(node.data) if node.data is not None else None,
        "kept": [
            {
                "run": run_dir.run,
                "path": run_dir.path,
                "finished": run_dir.finished,
                "undone": run_dir.undone,
                "size": run_dir.bytes,
            }
            for run_dir in node.run_dirs
        ],
    }


def container_document(container: Container | None) -> dict[str, Any] | None:
    if container is None:
        return None
    return {
        "name": container.name,
        "id": container.id,
        "state": container.state,
        "image": container.image,
        "restart_policy": container.restart_policy,
        "role": container.role.value if container.role else None,
        "run": container.run,
        "force_new_cluster": container.forced,
        "problem": container.spec_problem,
        "data": container.data_path,
        "wal": container.wal_path,
        "inside": container.inside or None,
    }


def survivor_choice_document(choice: Choice | None) -> dict[str, Any] | None:
    if choice is None:
        return None
    return {
        "name": choice.survivor,
        "why": choice.why,
        "proof": choice.proof.value,
        "logs_needed": choice.logs_needed,
        "logs_read": choice.logs_read,
        "missing": list(choice.missing),
        "ranking": list(choice.ranking),
        "entries_above_commit_possibly_acknowledged": choice.uncertain,
        "entries_certainly_not_acknowledged": choice.unacknowledged,
        "overridden": choice.overridden,
        "loses": choice.loses or None,
        "doubts": list(choice.doubts),
        "may_miss": list(choice.may_miss),
        "no_evidence": [{"name": aside.host, "code": aside.code, "reason": aside.reason} for aside in choice.aside],
    }


def finding_document(finding: Finding) -> dict[str, Any]:
    return {
        "severity": finding.severity.value,
        "node": finding.node,
        "code": finding.code,
        "message": finding.message,
        "advice": finding.advice or None,
    }


def plan_document(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> dict[str, Any]:
    """Return the document of `plan --json`, which `plan -o` also writes."""
    return {
        "schema": SCHEMA,
        "cluster": plan.cluster,
        "run": plan.run,
        "remedy": plan.remedy.value,
        "survivor": survivor_choice_document(diagnosis.choice),
        "fingerprint": fingerprint(survey, plan),
        "resumes": plan.resumed,
        "method": plan.method.name if plan.method else None,
        "method_why": plan.method.why if plan.method else None,
        "writable_first": plan.find_stage(StageName.FOLLOW) is not None,
        "revision": revision_change_document(plan.revision),
        "excluded": [excluded_host_document(each) for each in explain_excluded_hosts(survey, diagnosis, plan)],
        "left_out": dict(plan.left_out),
        "notes": list(plan.notes),
        **stages_document(survey, plan.shown_stages),
    }


def revision_change_document(change: RevisionChange | None) -> dict[str, Any] | None:
    """Return, as JSON, what a recovery does about the revision."""
    return None if change is None else {"action": change.action.value, "bump": change.bump}


def excluded_host_document(exclusion: Excluded) -> dict[str, Any]:
    """Return, as JSON, why a host was not chosen or is left out."""
    return {"host": exclusion.host, "code": exclusion.code, "reason": exclusion.reason}


def verification_document(verification: Verification) -> dict[str, Any]:
    """Return the document of `verify --json`, without the findings."""
    return {
        "schema": SCHEMA,
        "whole": verification.ok,
        "members": list(verification.members),
        "revision": verification.revision,
        "hash_equal": verification.hash_equal,
        "checks": checks_document(verification),
    }


def checks_document(verification: Verification) -> list[dict[str, Any]]:
    """Return the checks as JSON. `ok` means that a check does not fail the command; `status` also shows whether it ran."""
    return [{"name": c.name, "ok": c.ok, "status": c.status, "detail": c.detail} for c in verification.checks]


def report_document(report: RecoveryReport) -> dict[str, Any]:
    verification = report.verification
    return {
        "schema": SCHEMA,
        "run": report.run or None,
        "outcome": report.outcome,
        "remedy": report.remedy.value,
        "method": report.method,
        "survivor": survivor_choice_document(report.survivor),
        "excluded": [excluded_host_document(each) for each in report.excluded],
        "revision_before": report.revision_before,
        "revision_after": report.revision_after,
        "revision": revision_change_document(report.revision),
        "hash_equal": verification.hash_equal if verification else None,
        "members": list(verification.members) if verification else [],
        "checks": checks_document(verification) if verification else [],
        "seconds_to_writable": report.seconds_to_writable,
        "seconds_to_whole": report.seconds_to_whole,
        "left_out": dict(report.left_out),
        "missing": list(report.missing),
        "next": report.next or None,
        "steps": [step_result_document(outcome) for outcome in report.outcomes],
        **losses_field(report.losses),
        **_loss_window_field(report.loss_window),
    }


def losses_field(losses: Losses | None) -> dict[str, Any]:
    """Return the key `losses` of a document, or nothing if no data is given up."""
    return {} if losses is None else {"losses": losses_document(losses)}


def losses_document(losses: Losses) -> dict[str, Any]:
    """Return the objects that a run gives up, by effect, namespace and kind."""
    return {
        "source": losses.source,
        "target": losses.target,
        "totals": {
            effect.value: sum(count for group, count in losses.counts.items() if group.effect is effect)
            for effect in Effect
        },
        "groups": [
            {
                "effect": group.effect.value,
                "kind": group.kind,
                "namespace": group.namespace or None,
                "prefix": group.prefix or None,
                "count": count,
                "names": list(losses.names.get(group, ())),
            }
            for group, count in losses.counts.items()
        ],
        "heartbeats": losses.heartbeats,
        "notes": list(losses.notes),
        "problem": losses.problem or None,
    }


def step_result_document(outcome: StepResult) -> dict[str, Any]:
    return {
        "step": outcome.step,
        "node": outcome.node,
        "seconds": outcome.seconds,
        "detail": outcome.detail,
        "error": outcome.error.message if outcome.error else None,
    }


def error_document(error: FleetRecoverError) -> dict[str, Any]:
    """Return the document that `--json` prints when a command fails."""
    report = error.ending.report
    base = report_document(report) if isinstance(report, RecoveryReport) else {"schema": SCHEMA, "outcome": "error"}
    diagnosis = error.ending.diagnosed.diagnosis if isinstance(error.ending.diagnosed, Diagnosed) else None
    cause = diagnosis and (diagnosis.cause or diagnosis.forbidding_finding)
    return base | {
        "error": error.message,
        "code": cause.code if cause else _code_of_error_class(error),
        "findings": [finding_document(each) for each in diagnosis.findings] if diagnosis else [],
        "hint": error.hint,
        "exit_code": error.code,
    }


def _code_of_error_class(error: FleetRecoverError) -> str:
    """Return the code of an error that no finding has caused.

    >>> from fleetrecover.errors import NotConfirmed
    >>> _code_of_error_class(NotConfirmed("no"))
    'not-confirmed'
    """
    if isinstance(error, RemoteError):
        return error.kind  # the code of the finding for the same failure
    known = next(each for each in type(error).__mro__ if each.__module__ == FleetRecoverError.__module__)
    return re.sub("(?<!^)(?=[A-Z])", "-", known.__name__).lower()


def stages_document(survey: Survey, stages: Sequence[Stage]) -> dict[str, Any]:
    """Return a plan's steps as JSON, for `--json`, saved plans and the journal: node, commands, checks and undo."""
    return {
        "stages": [
            {
                "name": part.name,
                "title": part.title,
                "steps": [
                    {
                        "step": step.code,
                        "node": step.node,
                        "title": explained.title,
                        "commands": list(explained.commands),
                        "before": explained.before,
                        "after": explained.after,
                        "undo": explained.undo,
                    }
                    for step in part.steps
                    for explained in [step.explain(runtime_of(survey.fleet, step.node))]
                ],
            }
            for part in stages
        ]
    }
