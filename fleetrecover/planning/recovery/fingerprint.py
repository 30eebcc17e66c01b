"""Fingerprint a plan, to tell whether it is still the one that the operator confirmed.

The basis of a plan covers the remedy, method, survivor and dead hosts; each node's reachability, containers and open
runs, and the end of its log if that matters; and the steps. It leaves out what changes by itself while there is quorum:
the leader, momentary health, log progress, process states, clocks and sizes.

Saved plans store the fingerprint, so the keys and values of the basis must never be reworded.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import replace

from fleetrecover import steps as s
from fleetrecover.cluster.bumps import calculate_revision_bump
from fleetrecover.cluster.instances import own_instance_name
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import loss_of_replacing
from fleetrecover.cluster.supervisors import is_recreated_by_unit, units_recreating_container
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, format_text, join_text
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.start import RESTART
from fleetrecover.steps.labels import step_display_name

Basis = Mapping[tuple[str, str], object]
"""Values by (node name, subject). The node name is empty for the cluster as a whole."""


def fingerprint(survey: Survey, plan: Plan, *, marks_empty: bool = True) -> str:
    """Return a short hash of the basis. With `marks_empty`, the first write to a side that is given up changes it."""
    basis = dict(build_fingerprint_basis(survey, plan))
    if marks_empty and plan.given_up and loss_of_replacing(map(survey.node, plan.given_up)).is_none:
        basis["", "writes given up"] = "none"
    return hashlib.sha256(repr(sorted(basis.items())).encode()).hexdigest()[:16]


def first_format_fingerprint(survey: Survey, plan: Plan) -> str:
    """Return the fingerprint of a plan saved in the first format. Saved files depend on every detail of this calculation."""
    found: list[object] = [plan.cluster, plan.remedy.value, plan.survivor]
    for node in survey.nodes:
        found.append((node.name, node.is_accessible, [(c.id, c.name) for c in node.containers]))
        if node.log is not None and not node.is_healthy:
            end = (node.log.last.term, node.log.last.index) if plan.remedy in (Remedy.RESET, Remedy.START) else ()
            found.append((node.log.node_id, *end))
        found.append([(k.run, k.original, k.work, k.booted, k.reset) for k in node.open_run_dirs()])
    found += [
        (step.code, step.member_id if isinstance(step, s.RemoveMember) else step.node)
        for step in _steps_in_first_format_order(plan)
    ]
    return hashlib.sha256(repr(found).encode()).hexdigest()[:16]


def _steps_in_first_format_order(plan: Plan) -> list[s.Step]:
    """Return the steps as the first format listed them.

    A learner got its own container back after all members had joined, not before its promotion. Reopen did not exist; it only
    restarts a member that the same plan has added.
    """
    steps = [step for step in plan.steps if not isinstance(step, s.OpenRun | s.Reopen)]
    learners = [step.node for step in steps if isinstance(step, s.Promote)]

    def sort_key(step: s.Step) -> int:
        if isinstance(step, s.StartOriginal | s.RestorePolicy) and step.node in learners:
            return learners.index(step.node)
        return len(learners) if isinstance(step, s.FinishRun) else -1

    return sorted(steps, key=sort_key) if learners else steps


def build_fingerprint_basis(survey: Survey, plan: Plan, *, by_host: bool = False) -> Basis:
    """Return the facts and steps that a confirmation of this plan covers.

    The English keys are hashed into saved plans, so they must never be reworded. `by_host` leaves out what depends on
    whether a crash-looping etcd happens to run: which host is fenced first, and the steps for a joiner's old container.
    """
    found: dict[tuple[str, str], object] = {
        ("", _("the cluster")): plan.cluster,
        ("", _("the way")): _remedy_key(plan.remedy),
        ("", _("the survivor")): plan.survivor or "none",
        ("", _("the method")): plan.method.name if plan.method is not None else "none",
        ("", _("declared dead")): ", ".join(sorted(plan.dead)) or "none",
    }
    if plan.revision is not None and plan.revision.requested:
        found["", "--bump-revision"] = plan.revision.bump
    for node in survey.nodes:
        found |= {(node.name, what): value for what, value in _node_basis(node, plan).items()}
    steps = [step for step in plan.steps if not _needs_no_confirmation(survey, step)]
    if by_host:
        steps = sorted((step for step in steps if not _is_transient_joiner_step(survey, plan, step)), key=_changed_host)
    for position, step in enumerate(steps):
        found["", f"step {position + 1:3}"] = _describe_step_for_basis(survey, step)
    return found


def _changed_host(step: s.Step) -> str:
    """Return the host that a step changes; "" if it concerns the cluster, and only goes through the member that leads."""
    return "" if isinstance(step, s.RemoveMember | s.UpdateMember | s.AwaitQuorum) else step.node


def _remedy_key(remedy: Remedy) -> str:
    """Treat FINISH as REPAIR: a member's momentary health can turn one into the other, and the steps tell them apart."""
    return Remedy.REPAIR.value if remedy is Remedy.FINISH else remedy.value


def _node_basis(node: NodeFacts, plan: Plan) -> dict[str, str]:
    # A container that a unit keeps recreating has a different id, or none, in every survey.
    lasting = (c for c in node.containers if not is_recreated_by_unit(node, c))
    containers = ", ".join(f"{c.name} ({c.id[:12]})" for c in sorted(lasting, key=lambda c: c.name))
    kept = [
        " ".join((k.run, *(part for part in ("original", "work", "booted", "reset") if getattr(k, part))))
        for k in node.open_run_dirs()
    ]
    found = {
        "access": "given" if node.is_accessible else _("not given"),
        "containers": containers or "none",
        "runs under way": ", ".join(kept) or "none",
    }
    if node.name in plan.given_up:
        found["its log"] = _("given up")  # clients may still write to it, so the end of its log keeps moving
    elif node.log is not None and not node.is_healthy and plan.remedy not in (Remedy.REPAIR, Remedy.FINISH):
        end = node.log.last
        found["its log"] = _(
            "of member {node_id:x}, to term {term}, index {index}",
            node_id=node.log.node_id,
            term=end.term,
            index=end.index,
        )
    return found


def _needs_no_confirmation(survey: Survey, step: s.Step) -> bool:
    """Return whether a step needs no confirmation: it writes a record, or starts an instance that is configured
    correctly.

    A crash-looping instance or unit makes such steps come and go. On a wiped disk it also creates a directory without a
    WAL, whose backup is equally irrelevant.
    """
    if isinstance(step, s.OpenRun | s.StopUnit):
        return True
    if isinstance(step, s.BackUpData):
        return survey.node(step.node).log is None
    if not isinstance(step, s.StartOriginal):
        return False
    there = survey.node(step.node).find_container(step.name)
    return there is not None and (there.id, there.restart_policy) == (step.container_id, step.restart_policy)


def _is_transient_joiner_step(survey: Survey, plan: Plan, step: s.Step) -> bool:
    """Return whether a step depends on a joiner's container, which its unit removes and creates at every start."""
    if step.node not in plan.joins or not isinstance(step, s.Fence | s.StartOriginal | s.Reopen | s.RestorePolicy):
        return False
    node = survey.node(step.node)
    return any(units_recreating_container(node, own_instance_name(survey, node)))


def _describe_step_for_basis(survey: Survey, step: s.Step) -> str:
    """Describe a step without the member that it contacts and without measured values."""
    name = step.code
    match step:
        case s.RemoveMember():
            return f"{name} {step.member_id:x} ({step.member_name})"
        case s.UpdateMember():
            return f"{name} {step.member_id:x} ({step.member_name}) to {', '.join(step.peer_urls)}"
        case s.AddMember():
            kind = "learner" if step.learner else "voter"
            return f"{name} of {step.node} as a {kind} at {', '.join(step.peer_urls)}"
        case s.HoldUnit() | s.ReleaseUnit():
            return f"{name} {step.unit} on {step.node}"
        case s.KeepElsewhere():
            return f"{name} on {step.node} in {step.work}"
        case s.StartOriginal() | s.StartRebuilt() | s.RestorePolicy():
            return f"{name} on {step.node}, restart policy {step.restart_policy}"
        case s.GiveNameBack():
            return f"{name} on {step.node}: {step.name} to {step.was}"
        case s.AwaitQuorum():
            return f"{name} of {', '.join(step.nodes)}"
        case s.SeedData() | s.BootSeed():
            gone = ", ".join(f"{member:x}" for member in step.seed.removed) or "nobody"
            # The new term is left out, because members without a leader keep raising theirs.
            return f"{name} on {step.node} as {step.seed.node_id:x}, without {gone}"
        case s.BumpSeed() | s.BumpBooted() | s.ResetInIsolation() if step.bump:
            # The real amount follows from the run's id. Without it, a plan from a saved survey matches the operator's.
            db = survey.node(step.node).db
            return (
                f"{name} on {step.node}, revision raised by {calculate_revision_bump(survey, db.revision if db else 0)}"
            )
        case s.AssemblePair():
            return f"{name} on {step.node} from {step.pair.base.label}"
        case s.InstallSeed():
            return f"{name} on {step.node} as {step.member_id:x}"
        case s.RaiseCommit() if not survey.node(step.node).is_healthy:
            return f"{name} on {step.node} to term {step.term}, index {step.last}"
    return f"{name} on {step.node}"


def describe_plan_changes(survey: Survey, plan: Plan, new_survey: Survey, new_plan: Plan) -> tuple[str, ...]:
    """Describe why a new plan is not the confirmed one; empty if it is. A host that is now in or out explains the steps."""
    # A kubelet may restart the control plane by itself at any moment, and the run then only does less.
    remaining = {stage.name for stage in new_plan.stages}
    stages = (stage for stage in plan.stages if stage.name in remaining or not stage.name.startswith(RESTART))
    plan = replace(plan, stages=tuple(stages))
    changes = describe_basis_changes(
        build_fingerprint_basis(survey, plan, by_host=True), build_fingerprint_basis(new_survey, new_plan, by_host=True)
    )
    added = [_("{host} can now be added", host=name) for name in plan.left_out if name not in new_plan.left_out]
    dropped = [_("{host} can no longer be added", host=name) for name in new_plan.left_out if name not in plan.left_out]
    is_same_way = (plan.remedy, plan.survivor) == (new_plan.remedy, new_plan.survivor)
    if changes and is_same_way and (added or dropped):
        return (*added, *dropped)
    return changes


def describe_basis_changes(before: Basis, after: Basis) -> tuple[str, ...]:
    """Describe each difference between two bases, including the steps that were added or dropped."""
    found = []
    for key in dict.fromkeys([*before, *after]):
        whose, what = key
        was, now = before.get(key), after.get(key)
        if was != now and not what.startswith("step "):
            found.append(
                _(
                    "{whose}{subject}: was {before}, is {now}",
                    whose=whose + ": " if whose else "",
                    subject=what,
                    before=_format_basis_value(was),
                    now=_format_basis_value(now),
                )
            )
    steps = [[value for (__, what), value in side.items() if what.startswith("step ")] for side in (before, after)]
    gone = [_step_in_words(str(step)) for step in steps[0] if step not in steps[1]]
    come = [_step_in_words(str(step)) for step in steps[1] if step not in steps[0]]
    found += [_("steps no longer needed: {gone}", gone=join_text(", ", gone))] if gone else []
    found += [_("additional steps: {sources}", sources=join_text(", ", come))] if come else []
    if not found and steps[0] != steps[1]:
        found.append(_("the steps are in another order"))
    return tuple(found)


def _step_in_words(described: str) -> str:
    """Return a step of a basis with its display name in place of its code."""
    code, __, details = described.partition(" ")
    return format_text("{} ({})", step_display_name(code), details)


def _format_basis_value(value: object) -> str:
    return "nothing" if value is None else str(value)
