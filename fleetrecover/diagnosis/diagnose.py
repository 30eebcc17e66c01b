"""Diagnose a survey: one verdict, the findings behind it, and the remedy that is safe.

`RULES` only add findings. The checks that block a recovery are ordered code, here and in `quorum_held` and
`quorum_lost`, because their order is the safety argument. Each inventory entry must be a separate machine before
anything is counted. Next comes whether running members have a quorum, and whether they have the newest data. No
survivor is considered before we know that no member reports a leader and that every voter is accounted for. A run that
has already moved data fixes the survivor.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from shlex import quote

from fleetrecover.cluster.declared_dead import resolved, ssh_responds
from fleetrecover.cluster.distributions import foreign_bootstrap
from fleetrecover.cluster.histories import by_cluster, can_give_up, discarded_for_survivor, without_data_of
from fleetrecover.cluster.options import AUTO, RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica, rebootstrapped
from fleetrecover.cluster.run_data import adopted
from fleetrecover.cluster.runs import can_undo, find_open_run
from fleetrecover.diagnosis.data_advice import run_against
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity, ranked
from fleetrecover.diagnosis.quorum_held import rebuilt_for_clients, with_quorum
from fleetrecover.diagnosis.quorum_lost import without_quorum
from fleetrecover.diagnosis.result import Diagnosis, Verdict, blocked
from fleetrecover.diagnosis.rules import damage, distributions, hosts, instances, runs, symptoms, unknown, versions
from fleetrecover.diagnosis.rules._mounts import hidden_data_findings
from fleetrecover.diagnosis.rules.histories import same_machine, two_clusters
from fleetrecover.diagnosis.rules.instances import ambiguous_instance_findings, auto_remove, forbidden, node_findings
from fleetrecover.diagnosis.rules.members import authentication
from fleetrecover.diagnosis.rules.rancher_container import damaged_rancher_finding
from fleetrecover.diagnosis.rules.reachability import UNACCOUNTED
from fleetrecover.diagnosis.rules.runs import RunNamed, interrupted_undo_finding, restore_open
from fleetrecover.diagnosis.rules.versions import version_barriers
from fleetrecover.diagnosis.suggestions import RECOVER, Rerun, recover_from, suggest, with_dead
from fleetrecover.etcd.log import compare_logs
from fleetrecover.facts import RESEED, Survey
from fleetrecover.language import N_, _
from fleetrecover.language.message import map_fields
from fleetrecover.survivor.choice import ProofKind


def diagnose(survey: Survey, wish: RecoverOptions) -> Diagnosis:
    """Diagnose the survey. Raises InputError if the options name an unknown host or member."""
    wish = resolved(survey, wish)
    given_up = _given_up_by_run(survey, wish)
    found = _judge(without_data_of(survey, given_up), wish)
    found = _giving_up(survey, found, given_up) if given_up else found
    # `--survivor` answers the conflict that the operator was shown, which is the one without that option.
    shown = (
        _judge(survey, replace(wish, survivor=None)) if wish.survivor and found.cause and found.cause.sides else found
    )
    while more := _given_up(without_data_of(survey, given_up), shown, wish.survivor):
        given_up += more
        shown = found = _giving_up(survey, _judge(without_data_of(survey, given_up), wish), given_up)
    if wish.survivor and not wish.keep_revision and _strands_clients(survey, found, wish.survivor):
        found = _giving_up(survey, rebuilt_for_clients(survey, wish, found), given_up)
    if wish.survivor is None:
        found = _mounting_first(survey, found)
        found = _with_silent_voters(survey, wish, found)
    findings = tuple(_as_typed(each, wish) for each in found.findings)
    cause = _as_typed(found.cause, wish) if found.cause is not None else None
    return replace(found, findings=findings, cause=cause, options=_options(wish))


def _mounting_first(survey: Survey, found: Diagnosis) -> Diagnosis:
    """Put an absent disk before a choice of sides. One side may be only what etcd has made for lack of that disk."""
    conflict, absent = found.cause, next(unknown.absent_disk_findings(survey), None)
    if conflict is None or not conflict.sides or absent is None:
        return found
    advice = suggest("{mount}. Only if that disk is given up: {choose}", mount=absent.advice, choose=conflict.advice)
    cause = replace(absent, advice=advice, sides=conflict.sides)
    others = [each for each in found.findings if each not in (absent, conflict)]
    findings = ranked([cause, replace(conflict, advice=""), *others])
    return replace(found, cause=cause, why=cause.message, findings=findings)


def _strands_clients(survey: Survey, found: Diagnosis, survivor: str) -> bool:
    """Return whether a repair would give up a side whose clients watch revisions of another history."""
    # A run that has moved data must be finished as it began.
    if found.remedy is not Remedy.REPAIR or (found.open_run is not None and found.open_run.pinned):
        return False
    serving = [node for node in survey.healthy if node.name in found.given_up and Replica.of(node).has_revisions]
    # A k3s server that founded another cluster has its own CA, so none of its clients can resume on the kept one.
    return any(not foreign_bootstrap(survey, node, survey.node(survivor)) for node in serving)


def _given_up_by_run(survey: Survey, options: RecoverOptions) -> tuple[str, ...]:
    """Return the fenced hosts that the open run gives up, if it has moved data or `--survivor` names its survivor again.

    Their WAL has removed the survivor, or has diverged from that of a reseed's survivor. After the fence, the diagnosis no
    longer reports the conflict that `--survivor` decided.
    """
    run = find_open_run(survey)
    if run is None or run.kind != Remedy.RESET or survey.healthy:
        return ()
    if options.survivor != run.survivor and not (run.pinned and options.survivor is None):
        return ()
    source = survey.at_hand(run.survivor)
    if source is None or (kept := source.log) is None:
        return ()
    if run.pinned and (run.method != RESEED or adopted(source, run.run)):
        return ()
    return tuple(
        node.name
        for node in survey.nodes
        if node is not source and node.log is not None and node.log.cluster_id == kept.cluster_id
        if node.keep(run.run) is not None and not node.up
        if kept.node_id in node.log.configuration.removed or (run.pinned and compare_logs(node.log, kept).fork)
    )


def _given_up(survey: Survey, found: Diagnosis, survivor: str | None) -> tuple[str, ...]:
    """Return the hosts of the other sides, if a conflict blocks the recovery and `--survivor` decides it."""
    sides = by_cluster(survey, found.cause.sides if found.cause is not None else ())
    kept = next(
        (side for side in sides if any(node.name == survivor and (node.log or node.healthy) for node in side.nodes)),
        None,
    )
    others = [side for side in sides if side is not kept]
    if kept is None or not all(can_give_up(survey, kept, side) for side in others) or run_against(kept, others):
        return ()
    return tuple(node.name for side in others for node in side.nodes if node.log or node.db or node.status)


SIDE_GIVEN_UP = FindingType(
    "given-up", Severity.WARNING, N_("--survivor gives up {side}. That data is backed up and replaced")
)


def _giving_up(survey: Survey, found: Diagnosis, hosts: tuple[str, ...]) -> Diagnosis:
    """Add what is given up. Its clients may have seen revisions that the survivor lacks, so the choice is never complete."""
    [side] = by_cluster(survey, [hosts])
    choice = found.choice
    if choice is not None:
        loses = "" if side.empty else _("the data of {hosts}", hosts=side.names)
        choice = replace(choice, proof=ProofKind.BEST, loses=loses or choice.loses, forked=not side.empty)
    findings = ranked([SIDE_GIVEN_UP.on(None, side=side.told()), *found.findings])
    return replace(found, choice=choice, findings=findings, given_up=hosts)


def _dead_arguments(options: RecoverOptions) -> tuple[str, ...]:
    """Return the arguments of `--dead` as the operator spelled them, one for each host."""
    spelling = {name: word for word, name in sorted(options.spelt, reverse=True)}
    return tuple(sorted(spelling.get(name, name) for name in options.dead))


def _options(options: RecoverOptions) -> str:
    """Return the options that a command needs to act on this diagnosis."""
    dead = "".join(f" --dead {quote(word)}" for word in _dead_arguments(options))
    salvage = (f" --base {quote(options.base)}" if options.base else "") + (
        " --accept-damage" if options.accept_damage else ""
    )
    survivor = f" --survivor {quote(options.survivor)}" if options.survivor else ""
    bump = f" --bump-revision {options.bump}" if options.bump else ""
    return dead + salvage + survivor + bump


def _as_typed(finding: Finding, options: RecoverOptions) -> Finding:
    """Repeat the operator's options in each suggested command, so that none is asked for a second time."""
    typed = _other_arguments(options)

    def complete(command: object) -> object:
        if not isinstance(command, Rerun) or command.arguments[0] != "recover":
            return command
        # A plain `recover` may be the advice against that survivor. One that declares hosts dead is the same attempt.
        if options.survivor and command.dead and command.arguments == RECOVER.arguments:
            command = replace(command, arguments=recover_from(options.survivor).arguments)
        return replace(command, typed=typed) if len(command.arguments) == 1 or command.survivor else command

    advice = map_fields(finding.advice, complete) if typed or options.survivor else finding.advice
    return replace(finding, advice=with_dead(advice, _dead_arguments(options)))


def _other_arguments(options: RecoverOptions) -> tuple[str, ...]:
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


def _with_silent_voters(survey: Survey, options: RecoverOptions, found: Diagnosis) -> Diagnosis:
    """Add `--dead` to each choice of a side that silent voters would block next, and say when that is right."""
    conflict = found.cause
    silent = tuple(node.name for node in survey.nodes if not ssh_responds(node) and node.name not in options.dead)
    if conflict is None or not conflict.sides or not silent:
        return found
    dead = (*_dead_arguments(options), *silent)

    def complete(command: object) -> object:
        if not isinstance(command, Rerun) or (survivor := command.survivor) is None:
            return command
        then = diagnose(survey, replace(options, survivor=survivor)).cause
        return replace(command, dead=dead) if then is not None and then.code == UNACCOUNTED.code else command

    choose = map_fields(conflict.advice, complete)
    if choose == conflict.advice:
        return found
    advice = suggest(
        "make {hosts} reachable; or, if gone for good and powered off, {choose}", hosts=", ".join(silent), choose=choose
    )
    cause = replace(conflict, advice=advice)
    return replace(found, cause=cause, findings=tuple(cause if each == conflict else each for each in found.findings))


def _judge(survey: Survey, options: RecoverOptions) -> Diagnosis:
    run = find_open_run(survey)
    found = [*node_findings(survey, options), *(finding for rule in RULES for finding in rule(survey))]
    unsupported = next(instances.unsupported_findings(survey), None)
    if unsupported is not None and not survey.healthy:
        # The advice for a missing runtime or instance would create a second etcd beside the kubelet's.
        void = (instances.RUNTIME_DOWN.code, instances.NO_INSTANCE.code, instances.CRASH_LOOP.code)
        return blocked(unsupported, (), None, [each for each in found if each.code not in void], run)
    # A machine that is listed twice would be counted twice towards every quorum below.
    twice = same_machine(survey)
    if twice:
        return blocked(twice[0], (), None, [*found, *twice], run)
    # In the middle of an undo, the data in place is partly old and partly new.
    half = interrupted_undo_finding(survey)
    if half is not None and not survey.healthy:
        return replace(blocked(half, (), None, found, run), verdict=Verdict.QUORUM_LOST)
    # A WAL that we could not read must not be mistaken for a lost one.
    unseen = _not_seen(survey, options)
    if unseen is not None:
        return blocked(unseen, (), None, found, run)
    # The logs of different clusters cannot be compared.
    clusters = cluster_ids(survey, options)
    if len(clusters) > 1:
        # An interrupted restore leaves the old cluster ID on some nodes and the new one on others.
        mixed = two_clusters(survey, by_cluster(survey, clusters.values()))
        return restore_open(run, (), found) or blocked(mixed, (), None, found, run)
    if survey.healthy:
        return with_quorum(survey, options, survey.healthy, found, run)
    damaged = damaged_rancher_finding(survey)
    if damaged is not None:
        others = [each for each in found if each.message != damaged.message]
        return replace(blocked(damaged, (), None, others, run), verdict=Verdict.QUORUM_LOST)
    return without_quorum(survey, options, found, run)


def _not_seen(survey: Survey, options: RecoverOptions) -> Finding | None:
    """Return the first finding about data that we may not read or cannot locate, unless a member is healthy."""
    if survey.healthy:
        return None
    there = [node for node in survey.nodes if node.reachable and node.name not in options.dead]
    rules = (forbidden, ambiguous_instance_findings, hidden_data_findings)
    found = [each for node in there for rule in rules for each in rule(survey, node)]
    return next(iter(found), None) or unknown.blind_host_finding(survey)


def cluster_ids(survey: Survey, wish: RecoverOptions) -> dict[int, tuple[str, ...]]:
    """Return the nodes of each cluster ID that a running etcd or a disk reports.

    Dead hosts and empty, rebootstrapped clusters do not count. Nor does stopped data beside an available cluster that
    was named with `--survivor`.
    """
    found: dict[int, list[str]] = {}
    out = {*rebootstrapped(survey), *discarded_for_survivor(survey, wish.survivor)}
    dead = resolved(survey, wish).dead
    for node in survey.nodes:
        if node.name in dead or node.name in out:
            continue
        own = Replica.of(node).cluster_id
        if own is not None:
            found.setdefault(own, []).append(node.name)
    return {cluster: tuple(names) for cluster, names in found.items()}


def barriers(survey: Survey, run: RunNamed | None) -> Iterator[Finding]:
    """Yield the findings that forbid a remedy, without changing the verdict."""
    if run is not None and run.cluster and run.cluster != survey.fleet.cluster:
        yield _other_name(survey, run)
    yield from authentication(survey)
    yield from version_barriers(survey)
    for node in survey.nodes:
        yield from auto_remove(survey, node)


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


def _other_name(survey: Survey, run: RunNamed) -> Finding:
    or_undo = _("; or `fleetrecover undo {run}` rolls it back", run=run.run) if can_undo(survey, run.run) else ""
    return OTHER_CLUSTER_NAME.on(
        None,
        run=run.run,
        theirs=repr(run.cluster),
        ours=repr(survey.fleet.cluster),
        cluster=run.cluster,
        or_undo=or_undo,
    )


def _barriers(survey: Survey) -> Iterator[Finding]:
    return barriers(survey, find_open_run(survey))


RULES: tuple[Rule, ...] = (
    *damage.RULES,
    *unknown.RULES,
    *symptoms.RULES,
    *hosts.RULES,
    *runs.RULES,
    _barriers,
    *instances.RULES,
    *versions.RULES,
    *distributions.RULES,
)
"""Every rule that runs on each survey. Findings of equal severity are shown in this order."""
