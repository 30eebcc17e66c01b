"""Diagnose a survey: one verdict, the findings behind it, and the remedy that is safe.

`RULES` only add findings. The checks that block a recovery are ordered code, here and in `quorum_held` and
`quorum_lost`, because their order is the safety argument. Each inventory entry must be a separate machine before
anything is counted. Next comes whether running members have a quorum, and whether they have the newest data. No
survivor is considered before we know that no member reports a leader and that every voter is accounted for. A run that
has already moved data fixes the survivor.
"""

from collections.abc import Iterator
from dataclasses import replace

from fleetrecover.cluster.declared_dead import resolve_dead_arguments, ssh_responds
from fleetrecover.cluster.distributions import server_directory_with_foreign_ca
from fleetrecover.cluster.histories import (
    can_discard_other_side,
    hide_data_of_hosts,
    histories_of_host_groups,
    hosts_discarded_for_survivor,
)
from fleetrecover.cluster.options import AUTO, RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica, find_rebootstrapped_hosts
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import can_undo, find_open_run
from fleetrecover.diagnosis.data_advice import find_run_for_other_side
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity, sort_by_severity
from fleetrecover.diagnosis.quorum_held import diagnose_with_quorum, turn_repair_into_rebuild
from fleetrecover.diagnosis.quorum_lost import diagnose_without_quorum
from fleetrecover.diagnosis.result import Diagnosis, Verdict, build_blocked_diagnosis
from fleetrecover.diagnosis.rules import damage, distributions, hosts, instances, runs, symptoms, unknown, versions
from fleetrecover.diagnosis.rules.disks import data_hidden_by_mount_findings
from fleetrecover.diagnosis.rules.histories import duplicate_host_findings, several_clusters_finding
from fleetrecover.diagnosis.rules.instances import (
    ambiguous_instance_findings,
    auto_remove_findings,
    connection_and_runtime_findings,
    data_permission_findings,
)
from fleetrecover.diagnosis.rules.members import authentication_findings
from fleetrecover.diagnosis.rules.rancher_container import damaged_rancher_finding
from fleetrecover.diagnosis.rules.reachability import UNACCOUNTED
from fleetrecover.diagnosis.rules.runs import RunNamed, block_if_restore_is_open, interrupted_undo_finding
from fleetrecover.diagnosis.rules.versions import blocking_version_findings
from fleetrecover.diagnosis.suggestions import add_dead_to_commands, recover_command_with_survivor
from fleetrecover.etcd.log import compare_logs
from fleetrecover.facts import RESEED, Survey
from fleetrecover.language import N_, RECOVER, Ours, Rerun, _
from fleetrecover.language.message import map_fields
from fleetrecover.survivor.choice import ProofKind


def diagnose(survey: Survey, options: RecoverOptions) -> Diagnosis:
    """Diagnose the survey. Raises InputError if the options name an unknown host or member."""
    options = resolve_dead_arguments(survey, options)
    given_up = _hosts_given_up_by_run(survey, options)
    found = _run_rules_and_diagnose(hide_data_of_hosts(survey, given_up), options)
    found = _record_given_up_hosts(survey, found, given_up) if given_up else found
    # `--survivor` answers the conflict that the operator was shown, which is the one without that option.
    shown = (
        _run_rules_and_diagnose(survey, replace(options, survivor=None))
        if options.survivor and found.cause and found.cause.sides
        else found
    )
    while more := _hosts_given_up_for_survivor(hide_data_of_hosts(survey, given_up), shown, options.survivor):
        given_up += more
        shown = found = _record_given_up_hosts(
            survey, _run_rules_and_diagnose(hide_data_of_hosts(survey, given_up), options), given_up
        )
    if options.survivor and not options.keep_revision and _would_strand_clients(survey, found, options.survivor):
        found = _record_given_up_hosts(survey, turn_repair_into_rebuild(survey, options, found), given_up)
    if options.survivor is None:
        found = _prioritize_absent_disk(survey, found)
        found = _suggest_dead_for_silent_voters(survey, options, found)
    findings = tuple(_repeat_options_in_advice(each, options) for each in found.findings)
    cause = _repeat_options_in_advice(found.cause, options) if found.cause is not None else None
    return replace(found, findings=findings, cause=cause, command=_build_recover_command(options))


def _prioritize_absent_disk(survey: Survey, found: Diagnosis) -> Diagnosis:
    """Put an absent disk before a choice of sides. One side may be only what etcd has made for lack of that disk."""
    conflict, absent = found.cause, next(unknown.absent_disk_findings(survey), None)
    if conflict is None or not conflict.sides or absent is None:
        return found
    advice = _("{mount}. Only if that disk is given up: {choose}", mount=absent.advice, choose=conflict.advice)
    cause = replace(absent, sides=conflict.sides).with_advice(advice)
    others = [each for each in found.findings if each not in (absent, conflict)]
    findings = sort_by_severity([cause, conflict.with_advice(), *others])
    return replace(found, cause=cause, why=cause.message, findings=findings)


def _would_strand_clients(survey: Survey, found: Diagnosis, survivor: str) -> bool:
    """Return whether a repair would give up a side whose clients watch revisions of another history."""
    # A run that has moved data must be finished as it began.
    if found.remedy is not Remedy.REPAIR or (found.open_run is not None and found.open_run.has_moved_data):
        return False
    serving = [
        node for node in survey.healthy_nodes if node.name in found.given_up and Replica.from_node(node).has_revisions
    ]
    # A k3s server that founded another cluster has its own CA, so none of its clients can resume on the kept one.
    return any(not server_directory_with_foreign_ca(survey, node, survey.node(survivor)) for node in serving)


def _hosts_given_up_by_run(survey: Survey, options: RecoverOptions) -> tuple[str, ...]:
    """Return the fenced hosts that the open run gives up, if it has moved data or `--survivor` names its survivor again.

    Their WAL has removed the survivor, or has diverged from that of a reseed's survivor. After the fence, the diagnosis no
    longer reports the conflict that `--survivor` decided.
    """
    run = find_open_run(survey)
    if run is None or run.kind != Remedy.RESET or survey.healthy_nodes:
        return ()
    if options.survivor != run.survivor and not (run.has_moved_data and options.survivor is None):
        return ()
    source = survey.accessible_node(run.survivor)
    if source is None or (kept := source.log) is None:
        return ()
    if run.has_moved_data and (run.method != RESEED or is_reset_copy_installed(source, run.run)):
        return ()
    return tuple(
        node.name
        for node in survey.nodes
        if node is not source and node.log is not None and node.log.cluster_id == kept.cluster_id
        if node.run_dir(run.run) is not None and not node.running_containers
        if kept.node_id in node.log.configuration.removed or (run.has_moved_data and compare_logs(node.log, kept).fork)
    )


def _hosts_given_up_for_survivor(survey: Survey, found: Diagnosis, survivor: str | None) -> tuple[str, ...]:
    """Return the hosts of the other sides, if a conflict blocks the recovery and `--survivor` decides it."""
    sides = histories_of_host_groups(survey, found.cause.sides if found.cause is not None else ())
    kept = next(
        (side for side in sides if any(node.name == survivor and (node.log or node.is_healthy) for node in side.nodes)),
        None,
    )
    others = [side for side in sides if side is not kept]
    if (
        kept is None
        or not all(can_discard_other_side(survey, kept, side) for side in others)
        or find_run_for_other_side(kept, others)
    ):
        return ()
    return tuple(node.name for side in others for node in side.nodes if node.log or node.db or node.status)


SIDE_GIVEN_UP = FindingType(
    "given-up", Severity.WARNING, N_("--survivor gives up {side}. That data is backed up and replaced")
)


def _record_given_up_hosts(survey: Survey, found: Diagnosis, hosts: tuple[str, ...]) -> Diagnosis:
    """Add what is given up. Its clients may have seen revisions that the survivor lacks, so the choice is never complete."""
    [side] = histories_of_host_groups(survey, [hosts])
    choice = found.choice
    if choice is not None:
        loses = "" if side.is_empty else _("the data of {hosts}", hosts=side.host_names)
        choice = replace(choice, proof=ProofKind.BEST, loses=loses or choice.loses, forked=not side.is_empty)
    findings = sort_by_severity([SIDE_GIVEN_UP.build_finding(None, side=side.describe()), *found.findings])
    return replace(found, choice=choice, findings=findings, given_up=hosts)


def _dead_arguments(options: RecoverOptions) -> tuple[str, ...]:
    """Return the arguments of `--dead` as the operator spelled them, one for each host."""
    spelling = {name: word for word, name in sorted(options.spelt, reverse=True)}
    return tuple(sorted(spelling.get(name, name) for name in options.dead))


def _build_recover_command(options: RecoverOptions) -> Rerun:
    """Return the command that acts on this diagnosis."""
    survivor = ("--survivor", options.survivor) if options.survivor else ()
    return replace(RECOVER, dead=_dead_arguments(options), typed=(*survivor, *_other_recover_arguments(options)))


def _repeat_options_in_advice(finding: Finding, options: RecoverOptions) -> Finding:
    """Repeat the operator's options in each suggested command, so that none is asked for a second time."""
    typed = _other_recover_arguments(options)

    def add_operator_options(command: object) -> object:
        if not isinstance(command, Rerun) or command.arguments[0] != "recover":
            return command
        # A plain `recover` may be the advice against that survivor. One that declares hosts dead is the same attempt.
        if options.survivor and command.dead and command.arguments == RECOVER.arguments:
            command = replace(command, arguments=recover_command_with_survivor(options.survivor).arguments)
        return replace(command, typed=typed) if len(command.arguments) == 1 or command.survivor else command

    advice = finding.next_steps.map_fields(add_operator_options) if typed or options.survivor else finding.next_steps
    return finding.with_advice(add_dead_to_commands(advice, _dead_arguments(options)))


def _other_recover_arguments(options: RecoverOptions) -> tuple[str, ...]:
    """Return the arguments of `recover` that were given, without `--dead` and `--survivor`."""
    values = {
        "--method": options.method if options.method != AUTO else "",
        "--work-dir": options.work_dir,
        "--base": options.base,
        "--like": options.like,
        "--image": options.image,
        "--bump-revision": options.bump,
    }
    flags = {
        "--writable-first": options.writable_first,
        "--keep-revision": options.keep_revision,
        "--accept-damage": options.accept_damage,
    }
    words = [word for option, value in values.items() if value for word in (option, str(value))]
    return (*words, *(flag for flag, given in flags.items() if given))


def _suggest_dead_for_silent_voters(survey: Survey, options: RecoverOptions, found: Diagnosis) -> Diagnosis:
    """Add `--dead` to each choice of a side that silent voters would block next, and say when that is right."""
    conflict = found.cause
    silent = tuple(node.name for node in survey.nodes if not ssh_responds(node) and node.name not in options.dead)
    if conflict is None or not conflict.sides or not silent:
        return found
    dead = (*_dead_arguments(options), *silent)

    def add_dead_arguments(command: object) -> object:
        if not isinstance(command, Rerun) or (survivor := command.survivor) is None:
            return command
        then = diagnose(survey, replace(options, survivor=survivor)).cause
        return replace(command, dead=dead) if then is not None and then.code == UNACCOUNTED.code else command

    choose = map_fields(conflict.advice, add_dead_arguments)
    if choose == conflict.advice:
        return found
    advice = _("make {hosts} reachable; or, if powered off, {choose}", hosts=", ".join(silent), choose=choose)
    cause = replace(conflict, hosts=silent).with_advice(advice)
    return replace(found, cause=cause, findings=tuple(cause if each == conflict else each for each in found.findings))


def _run_rules_and_diagnose(survey: Survey, options: RecoverOptions) -> Diagnosis:
    run = find_open_run(survey)
    found = [
        *connection_and_runtime_findings(survey, options),
        *(finding for rule in RULES for finding in rule(survey)),
    ]
    unsupported = next(instances.unsupported_setup_findings(survey), None)
    if unsupported is not None and not survey.healthy_nodes:
        # The advice for a missing runtime or instance would create a second etcd beside the kubelet's.
        void = (instances.RUNTIME_DOWN.code, instances.NO_INSTANCE.code, instances.CRASH_LOOP.code)
        return build_blocked_diagnosis(unsupported, (), None, [each for each in found if each.code not in void], run)
    # A machine that is listed twice would be counted twice towards every quorum below.
    twice = duplicate_host_findings(survey)
    if twice:
        return build_blocked_diagnosis(twice[0], (), None, [*found, *twice], run)
    # In the middle of an undo, the data in place is partly old and partly new.
    half = interrupted_undo_finding(survey)
    if half is not None:
        verdict = Verdict.DEGRADED if survey.healthy_nodes else Verdict.QUORUM_LOST
        return replace(build_blocked_diagnosis(half, (), None, found, run), verdict=verdict)
    # A WAL that we could not read must not be mistaken for a lost one.
    unseen = _inaccessible_data_finding(survey, options)
    if unseen is not None:
        return build_blocked_diagnosis(unseen, (), None, found, run)
    # The logs of different clusters cannot be compared.
    clusters = group_hosts_by_cluster_id(survey, options)
    if len(clusters) > 1:
        # An interrupted restore leaves the old cluster ID on some nodes and the new one on others.
        mixed = several_clusters_finding(survey, histories_of_host_groups(survey, clusters.values()))
        return block_if_restore_is_open(run, (), found) or build_blocked_diagnosis(mixed, (), None, found, run)
    if survey.healthy_nodes:
        return diagnose_with_quorum(survey, options, survey.healthy_nodes, found, run)
    damaged = damaged_rancher_finding(survey)
    if damaged is not None:
        others = [each for each in found if each.message != damaged.message]
        return replace(build_blocked_diagnosis(damaged, (), None, others, run), verdict=Verdict.QUORUM_LOST)
    return diagnose_without_quorum(survey, options, found, run)


def _inaccessible_data_finding(survey: Survey, options: RecoverOptions) -> Finding | None:
    """Return the first finding about data that we may not read or cannot locate, unless a member is healthy."""
    if survey.healthy_nodes:
        return None
    there = [node for node in survey.nodes if node.reachable and node.name not in options.dead]
    rules = (data_permission_findings, ambiguous_instance_findings, data_hidden_by_mount_findings)
    found = [each for node in there for rule in rules for each in rule(survey, node)]
    return next(iter(found), None) or unknown.survey_program_missing_finding(survey)


def group_hosts_by_cluster_id(survey: Survey, options: RecoverOptions) -> dict[int, tuple[str, ...]]:
    """Return the nodes of each cluster ID that a running etcd or a disk reports.

    Dead hosts and empty, rebootstrapped clusters do not count. Nor does stopped data beside an available cluster that
    was named with `--survivor`.
    """
    found: dict[int, list[str]] = {}
    out = {*find_rebootstrapped_hosts(survey), *hosts_discarded_for_survivor(survey, options.survivor)}
    dead = resolve_dead_arguments(survey, options).dead
    for node in survey.nodes:
        if node.name in dead or node.name in out:
            continue
        own = Replica.from_node(node).cluster_id
        if own is not None:
            found.setdefault(own, []).append(node.name)
    return {cluster: tuple(names) for cluster, names in found.items()}


def remedy_blocking_findings(survey: Survey, run: RunNamed | None) -> Iterator[Finding]:
    """Yield the findings that forbid a remedy, without changing the verdict."""
    if run is not None and run.cluster and run.cluster != survey.fleet.cluster:
        yield _other_cluster_name_finding(survey, run)
    yield from authentication_findings(survey)
    yield from blocking_version_findings(survey)
    for node in survey.nodes:
        yield from auto_remove_findings(survey, node)


OTHER_CLUSTER_NAME = FindingType(
    "other-name",
    Severity.ERROR,
    N_("run {run} is still open on these nodes for the cluster {theirs}, but this inventory calls the cluster {ours}"),
    N_(
        'if it is the same cluster, set cluster = "{cluster}" in hosts.toml and run the same command again to '
        "finish the run{or_undo}"
    ),
    degrades=False,
    forbids=("reset", "repair", "start", "finish"),
)


def _other_cluster_name_finding(survey: Survey, run: RunNamed) -> Finding:
    or_undo = _("; or `{undo}` rolls it back", undo=Ours(("undo", run.run))) if can_undo(survey, run.run) else ""
    return OTHER_CLUSTER_NAME.build_finding(
        None,
        run=run.run,
        theirs=repr(run.cluster),
        ours=repr(survey.fleet.cluster),
        cluster=run.cluster,
        or_undo=or_undo,
    )


def _remedy_blocking_rule(survey: Survey) -> Iterator[Finding]:
    return remedy_blocking_findings(survey, find_open_run(survey))


RULES: tuple[Rule, ...] = (
    *damage.RULES,
    *unknown.RULES,
    *symptoms.RULES,
    *hosts.RULES,
    *runs.RULES,
    _remedy_blocking_rule,
    *instances.RULES,
    *versions.RULES,
    *distributions.RULES,
)
"""Every rule that runs on each survey. Findings of equal severity are shown in this order."""
