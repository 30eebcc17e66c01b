"""The closing message of every command that changes etcd: how many members take writes, and what to do next.

They are made from the last survey and from each failure's own advice, never from what the plan meant to achieve. The
same command is named again only if it can now get further, or after the step that lets it.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.distributions import is_stacked_control_plane, needs_kubeadm_join
from fleetrecover.cluster.leaders import reported_leader_ids
from fleetrecover.cluster.members import ClusterMember, quorum
from fleetrecover.cluster.runs import can_undo
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.cluster.symptoms import has_lost_address, raised_alarm_kinds
from fleetrecover.diagnosis.advice import is_rke, runtime_down_advice
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.installers import (
    REINSTALLED,
    etcd_only_advice,
    kubeadm_join_advice,
    rke_rebuild_advice,
    unfinished_restore_advice,
)
from fleetrecover.diagnosis.merging import label_with_hosts, merge_steps
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.diagnosis.rules.disks import given_up_disk_findings
from fleetrecover.diagnosis.rules.hosts import host_obstacle_findings, reset_host_findings
from fleetrecover.diagnosis.rules.rancher_container import temporary_rancher_etcd_findings
from fleetrecover.diagnosis.rules.reachability import Again, regain_access_advice
from fleetrecover.diagnosis.rules.symptoms import INCURABLE, WRONG_OWNER
from fleetrecover.diagnosis.suggestions import OnHost, add_dead_to_commands, then_recover
from fleetrecover.diagnosis.verification import CheckResult
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    HostKeyProblem,
    LoginFailed,
    OutcomeUnknown,
    Refused,
    RemoteError,
    ScriptTimedOut,
    SudoFailed,
    Undetermined,
    Unreachable,
)
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import RECOVER, Ours, Rerun, Typed, _, code_to_message, format_text, join_text, ngettext
from fleetrecover.language.message import format_numbered_steps, join_paragraphs
from fleetrecover.next_steps import NO_ADVICE, Advice, NextStep, as_advice
from fleetrecover.planning.failed_hosts import writable_members
from fleetrecover.planning.left_out import return_hosts_advice
from fleetrecover.runtime import manual, uses_systemd_unit
from fleetrecover.shell.paths import RUN_DROP_IN
from fleetrecover.util.run_names import short_run_id
from fleetrecover.util.text import join_host_messages

# --- a run that has stopped ---


@dataclass(frozen=True, kw_only=True)
class FinalState:
    """What a command sees after its run has stopped."""

    survey: Survey
    refusal: FleetRecoverError | None = None  # what the same command would now be refused with
    findings: tuple[Finding, ...] = ()
    if_gone: str = ""  # the clause that offers `--dead` for the silent hosts


def describe_stopped_run(error: FleetRecoverError, final_state: FinalState, run: str) -> tuple[str, Advice]:
    message = join_paragraphs(
        [_("{sentence}.", sentence=error.message), error.ending.guard, _describe_availability(final_state.survey)]
    )
    advice = _advice_after_failure(error, final_state, run)
    is_recorded = any(node.run_dir(run) is not None for node in final_state.survey.nodes)
    if error.ending.undoable and is_recorded and can_undo(final_state.survey, run):
        advice += Advice(later=(roll_back_step(run),))
    return message, advice + Advice(later=error.ending.advice.later)


def roll_back_step(run: str) -> NextStep:
    """Return the alternative to finishing a run."""
    sentence = _("Or roll back: `{undo}` (the original data is preserved)", undo=Ours(("undo", run)))
    return NextStep(sentence, is_alternative=True)


def restart_clients_advice() -> str:
    """Return what to restart after the revision has gone down. A kubelet would list from an old API server's cache."""
    return format_numbered_steps(
        _("The revision has gone down, so clients that watch miss writes without any error. In this order:"),
        [
            _("restart every kube-apiserver, and wait until it is ready"),
            _("restart the kubelet on every node, workers included, and every other client that watches"),
        ],
    )


def _describe_availability(survey: Survey) -> str:
    """Describe how many members take writes. One that commits nothing, or has an alarm, still passes for healthy."""
    alarms = raised_alarm_kinds(survey.healthy_nodes)
    if alarms:
        return _("No member takes writes, because of the alarm {alarms}.", alarms=", ".join(sorted(alarms)))
    writable = len(writable_members(survey))
    if writable:
        return ngettext(
            "The cluster is available: {writable} member takes writes.",
            "The cluster is available: {writable} members take writes.",
            writable,
            writable=writable,
        )
    if survey.healthy_nodes:
        return _("No member is known to take writes: reads succeed, but no request was committed.")
    unseen = [node.name for node in survey.nodes if not node.is_accessible]
    if unseen:
        return _("No member is known to take writes ({hosts} could not be checked).", hosts=", ".join(unseen))
    return _("No member takes writes.")


def _advice_after_failure(error: FleetRecoverError, final_state: FinalState, run: str) -> Advice:
    """Return the advice after a failed run, with at least one step for the operator."""
    # A step can fail because of another host than its own, such as the source of a copy.
    failures = [
        (each.host if isinstance(each, RemoteError) else name, each) for name, each in error.ending.failures.items()
    ]
    away = {node.name: node for node in final_state.survey.nodes if not node.is_accessible}
    parts: list[Advice | str] = []
    for host, failure in failures:
        if host in away:
            continue
        hints = _hints_for_failure(host, failure, final_state)
        parts += hints
        if final_state.refusal is not None:
            continue
        if isinstance(failure, (*_NO_ACCESS, OutcomeUnknown)) and not isinstance(failure, ScriptTimedOut):
            parts.append(_("{host} responds again: run the same command again to resume", host=host))
        elif not hints:
            parts.append(_find_cause_advice(host, run))
    lost = [node for name, node in away.items() if name in dict(failures)]
    if (refusal := final_state.refusal) is not None:
        if isinstance(error.__cause__, Refused | Undetermined):  # the message has named the problem
            parts.append(refusal.ending.advice or _SEE_DIAGNOSIS)
        else:
            advice = refusal.hint or _SEE_DIAGNOSIS
            parts.append(
                _("the run is blocked, because {problem}; {advice}", problem=refusal.ending.problem, advice=advice)
            )
    elif lost:
        parts.append(reconnect_advice(final_state.survey, lost) + final_state.if_gone)
    return as_advice(*dict.fromkeys(parts)) or replace(error.ending.advice, later=()) or as_advice(_SEE_DIAGNOSIS)


_NO_ACCESS = (Unreachable, HostKeyProblem, LoginFailed, SudoFailed)
_SEE_DIAGNOSIS = _("`{diagnose}` shows the cause and the next step")


def _hints_for_failure(host: str, failure: FleetRecoverError, final_state: FinalState) -> list[Advice]:
    """Return the advice for the causes that the last survey shows on an accessible host, and the failure's own."""
    causes = [
        each for each in final_state.findings if each.node == host and each.code in (*INCURABLE, WRONG_OWNER.code)
    ]
    hints = [as_advice(format_text("{}; {}", each.message, each.advice)) for each in causes]
    if isinstance(failure, CommandFailed) and _is_refused_for_host(final_state, host):
        return hints  # the survey has measured what the script could only report
    # The advice for a lost connection is outdated, because the host has answered the last survey.
    if failure.hint and not isinstance(failure, _NO_ACCESS):
        hints.append(failure.ending.advice)
    return hints


def _is_refused_for_host(final_state: FinalState, host: str) -> bool:
    """Return whether the refusal of the same command has the cure of a finding about this host."""
    refused = final_state.refusal.ending.advice.steps if final_state.refusal is not None else ()
    cures = (step for each in final_state.findings if each.node == host for step in each.next_steps.steps)
    return any(step.then and step in refused for step in cures)


def _find_cause_advice(host: str, run: str) -> str:
    return _(
        "look for the cause on {host}: `{diagnose}` checks the host, and `{report}` lists the commands that ran there. "
        "Once the cause is removed, run the same command again",
        host=host,
        report=Ours(("report", short_run_id(run), "--html", "report.html")),
    )


def failed_results_advice(results: Iterable[object]) -> str:
    """Return the advice for the failures among the hosts' results, for a command that changes files but not etcd."""
    hints = dict.fromkeys(each.hint for each in results if isinstance(each, FleetRecoverError) and each.hint)
    steps = join_text("; ", hints) or _("see what `{check}` reports there and follow its advice")
    return _("{steps}, then run the same command again", steps=steps)


def reconnect_advice(survey: Survey, nodes: Sequence[NodeFacts]) -> str:
    """Return the advice for hosts that a run needs, and that are not accessible."""
    # The advice for one silent host shows how to try the others too.
    silent = [node for node in nodes if not ssh_responds(node)]
    ways = []
    for node in nodes:
        if node.reachable:
            ways.append(runtime_down_advice(survey, node))
        elif node.problem is not None and node.problem.hint and node not in silent[1:]:
            ways.append(node.problem.hint)
    how = format_text(" ({})", join_text("; ", dict.fromkeys(ways))) if ways else ""
    hosts = ", ".join(node.name for node in nodes)
    return _("make {hosts} reachable{how}, then run the same command again", hosts=hosts, how=how)


def declare_dead_advice(survey: Survey, members: Sequence[ClusterMember], dead: frozenset[str]) -> str:
    """Return the clause that offers `--dead` for the silent hosts that are not in `dead` yet, or "".

    If no member is healthy it suggests `diagnose`, since the remaining hosts may have no usable data.
    """
    if not any(map(ssh_responds, survey.nodes)):
        return ""  # no host would remain if all were declared dead
    # The leader is never offered for --dead: it can lead from another host, on a copy of its disk.
    leaders = reported_leader_ids(survey)
    not_offered = dead | {member.host for member in members if member.id in leaders}
    silent = [node.name for node in survey.nodes if not ssh_responds(node) and node.name not in not_offered]
    return Again("recover" if survey.healthy_nodes else "diagnose", dead).format_if_gone_clause(silent)


def failed_checks_detail_and_advice(checks: Sequence[CheckResult]) -> tuple[str, str]:
    """Return what the failed ones of these checks found, and the advice for them."""
    failed = [check for check in checks if not check.ok]
    details = join_text("; ", (format_text("{}: {}", code_to_message(check.name), check.detail) for check in failed))
    return details, next((check.hint for check in failed if check.hint), _SEE_DIAGNOSIS)


# --- a run that has finished ---

CLEAN_FINISHED = Ours(("clean", "--finished"))


def finding_as_advice(finding: Finding) -> Advice:
    """Return a finding as part of a run's advice: the fact, and what to do about it."""
    return Advice(facts=(_("{sentence}.", sentence=finding.message),)) + finding.next_steps


def installer_follow_up_advice(first_survey: Survey, last_survey: Survey, saved_state: Path | None = None) -> Advice:
    """Return what the installer still has to do, or may do, after a recovery or restore."""
    return as_advice(
        etcd_only_advice(first_survey, last_survey, saved_state),
        unfinished_restore_advice(last_survey),
        *map(finding_as_advice, temporary_rancher_etcd_findings(last_survey)),
        drop_in_advice(last_survey),
        *stopped_units_advice(first_survey, last_survey),
    ).postponed()


def stopped_units_advice(first_survey: Survey, last_survey: Survey) -> Iterator[str]:
    """Yield the start of each unit that a run has left stopped, as it was, while its container serves without it."""
    for node in last_survey.healthy_nodes:
        units = [unit for unit, __ in units_starting_etcd(first_survey, first_survey.node(node.name)).values()]
        if any(unit.was_active_before_run for unit in units):
            continue
        for unit in units:
            # A disabled unit may be retired, and a oneshot is inactive once it has run.
            if unit.enabled and unit.service != "oneshot":
                yield _(
                    "{node}: etcd runs without its unit {unit}, which is still stopped. Starting the unit may restart "
                    "etcd, so wait until every member is healthy, then run `{start}`",
                    node=node.name,
                    unit=unit.name,
                    start=OnHost(last_survey.fleet, node.host, manual.start_unit(unit.name)),
                )


def drop_in_advice(survey: Survey) -> str:
    """Return what is left to do where a run's drop-in starts etcd for good, in place of the unit's own settings; or ""."""
    hosts_by_unit: dict[str, list[str]] = {}
    for node in survey.healthy_nodes:
        for instance in node.running_containers:
            if instance.created_by_run is not None and uses_systemd_unit(survey.fleet, node.host):
                hosts_by_unit.setdefault(instance.name, []).append(node.name)
    return join_paragraphs(
        _(
            "On {hosts}, etcd ignores its settings file, because the drop-in {drop_in} overrides it. Move "
            "the settings that the drop-in names into that file, delete the drop-in, and run `{restart}` there.",
            hosts=", ".join(hosts),
            drop_in=f"{unit}.service.d/{RUN_DROP_IN}",
            restart=Typed(manual.restart_unit(unit)),
        )
        for unit, hosts in hosts_by_unit.items()
    )


# --- a run that has finished without some hosts ---


def missing_hosts_advice(
    first_survey: Survey,
    last_survey: Survey,
    *,
    missing: Sequence[str],
    unable: Mapping[str, str],
    second_cluster: Sequence[str],
    recover: Rerun = RECOVER,
    failed: Mapping[str, FleetRecoverError] | None = None,
    saved_state: Path | None = None,
    lossless_hosts: Collection[str] = (),
) -> Advice:
    """Return the state of a cluster that a run has left without some hosts, and the steps that bring them in.

    `missing` are the hosts, and the former members without a host, that are not members. `unable` has the obstacle of each
    host that has one. It is read from `first_survey`, since `last_survey` may have read only etcd's state. `recover` is
    the command that adds a host which returns with its old data. `failed` has the error of each host that the run has left out.
    """
    failed = failed or {}
    reasons = {**unable, **{name: error.message for name, error in failed.items()}}
    left_out = (_("Left out: {reasons}.", reasons=join_host_messages(reasons)),) if reasons else ()
    state = Advice(facts=(_describe_availability(last_survey), *left_out))
    # "Left out" shows the cause. A host that does not respond has to be started instead.
    broken = [
        name for name in failed if not isinstance(failed[name], Unreachable) or ssh_responds(last_survey.node(name))
    ]
    cures = [replace(step, hosts=(name,)) for name in broken for step in failed[name].ending.advice.steps if step.then]
    if without_cure := [name for name in broken if not any(name in step.hosts for step in cures)]:
        cures.append(then_recover(_("remove the cause on {hosts}", hosts=", ".join(without_cure))))
    # A host that the run has lost may still have its old data.
    has_old_data = any(isinstance(failed[name], Unreachable) for name in broken)
    # These hosts have become accessible since the plan was made.
    ready = [name for name in missing if last_survey.accessible_node(name) and name not in reasons]
    if ready:
        cures.append(then_recover(_("make sure that {hosts} stays reachable", hosts=", ".join(ready))))
    way_back = way_back_advice(
        first_survey,
        last_survey,
        missing=missing,
        unable=unable,
        second_cluster=second_cluster,
        cures=cures,
        broken=broken,
        retry=recover if has_old_data else RECOVER,
        recover=recover,
        lossless_hosts=lossless_hosts,
    )
    return state + way_back + installer_follow_up_advice(first_survey, last_survey, saved_state)


def way_back_advice(
    first_survey: Survey,
    last_survey: Survey,
    *,
    missing: Sequence[str],
    unable: Collection[str],
    second_cluster: Sequence[str],
    cures: Sequence[NextStep],
    broken: Collection[str] = (),
    retry: Rerun = RECOVER,
    recover: Rerun = RECOVER,
    lossless_hosts: Collection[str] = (),
) -> Advice:
    """Return the steps that bring in the `missing` hosts: first those that respond, and then those that are off.

    `cures` are further steps that the command `retry` waits for, such as that for the `broken` hosts.
    """
    unexplained = [node for node in last_survey.nodes if node.name in missing and node.name not in {*unable, *broken}]
    absent = tuple(node.name for node in unexplained if not ssh_responds(node))
    if unable and not absent and _needs_rke_restore_for_moved_hosts(first_survey, last_survey):
        return as_advice(new_address_advice(last_survey))  # it brings back every host
    unread = [node for node in unexplained if ssh_responds(node) and not node.is_accessible]
    steps = [step for each in given_up_disk_findings(first_survey) for step in each.next_steps.steps]
    steps += _obstacle_removal_steps(first_survey, last_survey, unable)
    steps += [*regain_access_advice(last_survey, unread).steps, *cures]
    responding = add_dead_to_commands(as_advice(*cures_then_command(steps, retry)), absent)
    off = return_hosts_advice(absent, second_cluster=second_cluster, recover=recover, lossless_hosts=lossless_hosts)
    reset = (each for name in unable for each in reset_host_findings(first_survey, first_survey.node(name)))
    or_not = Advice(later=tuple(as_alternative(each.advice) for each in reset))
    return responding + off + _installer_rejoin_advice(first_survey, last_survey, missing, unable, absent) + or_not


def list_cures(cures: Sequence[NextStep]) -> list[NextStep]:
    """Return each cure once, with its hosts, and without the command that follows it."""
    return [label_with_hosts(replace(step, then="")) for step in merge_steps(cures)]


def cures_then_command(cures: Sequence[NextStep], command: Rerun) -> list[NextStep]:
    """Return the cures, and then the command that they make possible, once."""
    steps = list_cures(cures)
    if not any(step.then for step in cures):
        return steps
    if len(steps) == 1 and not set(steps[0].sentence) & set(".`"):  # a short clause shares its line with the command
        return [replace(steps[0], then=format_text("`{}`", command))]
    return [*steps, NextStep(_("run `{command}`", command=command))]


def as_alternative(advice: str) -> NextStep:
    return NextStep(_("Or, {advice}.", advice=advice), is_alternative=True)


def _needs_rke_restore_for_moved_hosts(first_survey: Survey, last_survey: Survey) -> bool:
    """Return whether hosts have lost their addresses, and too few members serve for `rke up` to replace them."""
    is_minority = bool(last_survey.healthy_nodes) and _is_healthy_minority(last_survey)
    return is_minority and is_rke(last_survey) and any(map(has_lost_address, first_survey.nodes))


def _installer_rejoin_advice(
    first_survey: Survey, last_survey: Survey, missing: Sequence[str], unable: Collection[str], absent: Sequence[str]
) -> Advice:
    """Return how the installer brings hosts back, if `recover` cannot."""
    if is_stacked_control_plane(first_survey):
        return Advice(later=(NextStep(REINSTALLED),)) if absent else NO_ADVICE
    needs_rke = {name for name in unable if _only_rke_can_add(last_survey, first_survey.node(name))}
    # Beside a majority, such a host may be new to RKE, and its own step says how to add it.
    has_own_way = set() if _is_healthy_minority(last_survey) else needs_rke
    through_rke = [name for name in missing if name not in has_own_way]
    recover_can_add = {node.name for node in last_survey.nodes} - needs_rke
    if not is_rke(last_survey) or recover_can_add.issuperset(through_rke):
        return NO_ADVICE
    return as_advice(rke_rebuild_advice(last_survey, through_rke)).postponed()


def _is_healthy_minority(survey: Survey) -> bool:
    return len(survey.healthy_nodes) < quorum(len(survey.nodes))


def _only_rke_can_add(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a host lacks certificates that RKE has to issue."""
    return is_rke(survey) and bool(list_tls_file_faults(node)) and not node.containers


def _obstacle_removal_steps(first_survey: Survey, last_survey: Survey, unable: Collection[str]) -> list[NextStep]:
    peer = first_survey.node(last_survey.healthy_nodes[0].name) if last_survey.healthy_nodes else None
    steps = []
    for node in map(first_survey.node, unable):
        if _is_healthy_minority(last_survey) and _only_rke_can_add(last_survey, node):
            continue
        found = host_obstacle_findings(last_survey, node, peer)
        own = [step for each in found for step in each.next_steps.steps]
        if needs_kubeadm_join(first_survey, node):
            own = [NextStep(kubeadm_join_advice(first_survey, node, last_survey))]
        elif not own:
            own = [then_recover(_("change the host until `{plan}` no longer leaves it out", plan=Ours(("plan",))))]
        steps += [replace(step, hosts=(node.name,)) for step in own]
    return steps
