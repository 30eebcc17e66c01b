"""The read-only half of a recovery: survey the hosts, diagnose the cluster and make the plan.

The survey is completed with what only this workstation's journals know about earlier runs.
"""

import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from fleetrecover import __version__
from fleetrecover.apply.events import Events
from fleetrecover.checks.kubernetes import with_kubernetes_health
from fleetrecover.cluster.authentication import has_etcd_denied_access
from fleetrecover.cluster.bumps import find_run_awaiting_raise
from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.declared_dead import (
    dead_argument_for,
    disconnected_members_outside_inventory,
    resolve_dead_arguments,
    ssh_responds,
)
from fleetrecover.cluster.histories import has_cluster_caught_up, positions_of_nodes_maybe_ahead
from fleetrecover.cluster.interrupted import mark_stale_runs_finished, resolve_open_undos
from fleetrecover.cluster.leaders import (
    is_reported_leader_stopped,
    longest_election_timeout,
    reported_leader_ids,
    unhealthy_nodes_with_leader,
)
from fleetrecover.cluster.obstacles import give_up_absent_disks
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.kubernetes import check_api_servers
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.contents import keep_revision_step
from fleetrecover.diagnosis.rules.members import needs_etcd_user
from fleetrecover.diagnosis.rules.reachability import UNACCOUNTED, refuse_dead_hosts_that_respond
from fleetrecover.endings.conclusion import (
    LEFT_OUT,
    Conclusion,
    Diagnosed,
    conclude_from_diagnosis,
    mark_diagnosis_blocked,
    update_diagnosis_from_plan,
)
from fleetrecover.endings.run_advice import FinalState, declare_dead_advice
from fleetrecover.errors import Continuation, Degraded, InputError, Refused, Undetermined
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey, WorkDir
from fleetrecover.flows.lost_writes import collect_lost_keys_for_diagnosis
from fleetrecover.flows.new_hosts import (
    DefinitionFinder,
    collect_missing_certificates,
    collect_survivor_definition_needs,
    data_dirs_from_like_file,
    find_removed_definitions,
    find_survivor_definition,
)
from fleetrecover.flows.recovery.link import measure_link
from fleetrecover.flows.recovery.refusal import (
    build_refusal_error,
    find_harmless_next_command,
    repeat_options_in_restores,
    with_restore_options,
)
from fleetrecover.flows.rke_sources import download_latest_attachments
from fleetrecover.flows.salvage import check_files_and_compare_hashes
from fleetrecover.flows.session import Environment, generate_run_id, raise_held_if_run_is_active
from fleetrecover.language import RECOVER, Rerun, _
from fleetrecover.model import Fleet, Transport
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.methods.estimates import BULK, Link
from fleetrecover.planning.recovery.methods.routes import database_and_wal_bytes
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.restore.new_hosts import data_and_wal_dirs_by_host
from fleetrecover.records.journal import read_events, read_highest_journaled_revision, state_directory
from fleetrecover.shell import probes
from fleetrecover.snapshots import advice
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.snapshots.fuller import probe_snapshots_ahead
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.hashes import collect_member_hashes
from fleetrecover.survey.kubernetes import query_control_plane
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survivor.loss import last_entry_time
from fleetrecover.util.clock import utc_now_iso
from fleetrecover.util.run_names import parse_run_start_time

Confirm = Callable[[Survey, Diagnosis, Plan], None]


@dataclass(frozen=True)
class RecoverEnvironment(Environment):
    """The dependencies of a recovery.

    `unasked` means that `confirm` does not prompt. `cache` caches reads between surveys. `ask_etcd_password` is called if
    etcd needs a user, and raises to start over as that user.
    """

    confirm: Confirm
    _: KW_ONLY
    command: str = "recover"
    cache: ReadCache = field(default_factory=ReadCache)
    unasked: bool = False
    links: dict[str, Link] = field(default_factory=dict)  # by survivor; measured once, so that the plan stays the same
    ask_etcd_password: Callable[[], None] = lambda: None


def survey_and_plan(
    env: RecoverEnvironment, options: RecoverOptions, run: str | None = None
) -> tuple[Survey, Diagnosis, Plan | None]:
    """Survey, diagnose and plan. The plan is None if there is nothing to do. Raises Undetermined, Refused."""
    survey, options = survey_for_recovery(env.fleet, env.transport, options, env.sleep, env.cache)
    with raise_held_if_run_is_active(env, survey), _offer_start_without_raise(survey, options):
        diagnosis = diagnose(survey, options)
        if needs_etcd_user(diagnosis.findings):
            env.ask_etcd_password()
        if run is None:
            diagnosis = collect_lost_keys_for_diagnosis(
                survey, env.transport, collect_snapshot_advice(env, survey, diagnosis)
            )
        with attach_next_command_to_refusal(survey, options, diagnosis):
            refuse_blocked_diagnosis(diagnosis, survey=survey)
        try:
            return _collect_inputs_and_plan(env, options, survey, diagnosis, run)
        except Refused as refusal:
            refusal.ending.diagnosed = Diagnosed(survey, mark_diagnosis_blocked(diagnosis, refusal))
            raise


@contextmanager
def _offer_start_without_raise(survey: Survey, options: RecoverOptions) -> Iterator[None]:
    """Offer `--keep-revision` in a refusal, if only the raise after an undo keeps the members from simply being started."""
    try:
        yield
    except (Refused, Undetermined) as refusal:
        offer = keep_revision_step(options)
        if options.keep_revision or offer in refusal.ending.advice.steps or find_run_awaiting_raise(survey) is None:
            raise
        if diagnose(survey, replace(options, keep_revision=True)).remedy is Remedy.START:
            refusal.ending.advice += as_advice(offer)
        raise


def _collect_inputs_and_plan(
    env: RecoverEnvironment, options: RecoverOptions, survey: Survey, diagnosis: Diagnosis, run: str | None
) -> tuple[Survey, Diagnosis, Plan | None]:
    finder = _build_definition_finder(env.fleet, env.transport, options, env.cache, env.events if run is None else None)
    diagnosis = replace(diagnosis, definition=find_survivor_definition(survey, diagnosis, finder))
    attached = partial(_download_attachments_if_needed, survey, env.transport, env.cache)
    survey = collect_survivor_definition_needs(survey, diagnosis, finder, attached=attached)
    work = read_survivor_work_dir(env, options, survey, diagnosis)
    if diagnosis.remedy is Remedy.RESET:
        current = diagnosis.open_run.run if diagnosis.open_run else run
        options = replace(options, journaled_revision=read_highest_journaled_revision(env.fleet.cluster, current))
    return plan_from_diagnosis(
        survey,
        diagnosis,
        options,
        run or generate_run_id(survey),
        work=work,
        link=measure_link_if_data_is_large(env, survey, diagnosis),
    )


@contextmanager
def attach_next_command_to_refusal(survey: Survey, options: RecoverOptions, diagnosis: Diagnosis) -> Iterator[None]:
    """Give a refusal the command that `recover` may run next on a terminal. `options` are those of `survey_for_recovery`."""
    try:
        yield
    except (Degraded, Refused, Undetermined) as refusal:
        refusal.ending.advice = with_restore_options(refusal.ending.advice, options)
        if isinstance(refusal.ending.diagnosed, Diagnosed):
            refusal.ending.diagnosed = Diagnosed(
                survey, repeat_options_in_restores(refusal.ending.diagnosed.diagnosis, options)
            )
        silent = [node for node in survey.nodes if not ssh_responds(node) and node.name not in options.dead]
        outside = _find_voters_that_block_additions(survey, diagnosis)
        command = _suggest_recover_with_dead(survey, options, diagnosis, [node.name for node in silent], list(outside))
        command = command or find_harmless_next_command(survey, options, diagnosis, refusal.hint or "")
        if command is not None:
            declared = [node for node in silent if node.name in command.dead]
            addresses = [address for word, address in outside.items() if word in command.dead]
            blocks = (
                _("etcd accepts no new member while the voter at {address} is disconnected", address=each)
                for each in addresses
            )
            refusal.ending.continuation = Continuation(
                command,
                silent=(*(node.name for node in declared), *addresses),
                reasons=(*(node.problem.message for node in declared if node.problem), *blocks),
            )
        raise


def _find_voters_that_block_additions(survey: Survey, diagnosis: Diagnosis) -> dict[str, str]:
    """Return the address of each disconnected voter without a host, by its `--dead` argument, if a host waits to be added."""
    if not any(each.code == LEFT_OUT and survey.accessible_node(each.node or "") for each in diagnosis.findings):
        return {}
    sightings, leaders = disconnected_members_outside_inventory(survey), reported_leader_ids(survey)
    voters = [each for each in diagnosis.voters if each.host is None and each.id in sightings.keys() - leaders]
    return {dead_argument_for(survey, each): sightings[each.id].address for each in voters}


def _suggest_recover_with_dead(
    survey: Survey, options: RecoverOptions, diagnosis: Diagnosis, silent: list[str], outside: list[str]
) -> Rerun | None:
    """Return the `recover` that declares the `silent` hosts and the voters `outside` dead, if it waits for nothing else."""
    if diagnosis.verdict is Verdict.DEGRADED and diagnosis.remedy is Remedy.NONE:
        # A host that is no member holds nothing up, and the leader is alive.
        removable = {member.host for member in diagnosis.members if member.id not in reported_leader_ids(survey)}
        silent = [*(name for name in silent if name in removable), *outside]
    elif diagnosis.cause is None or diagnosis.cause.code != UNACCOUNTED.code:
        return None
    if not silent or options.survivor in silent or not any(map(ssh_responds, survey.nodes)):
        return None
    with_them = diagnose(*reconcile_with_earlier_runs(survey, replace(options, dead=options.dead | set(silent))))
    if with_them.remedy in (Remedy.BLOCKED, Remedy.NONE) or with_them.forbidding_finding is not None:
        return None
    return replace(RECOVER, dead=tuple(silent))


def diagnose_after_stop(env: RecoverEnvironment, options: RecoverOptions) -> FinalState:
    """Survey and diagnose as the same command would, to find out whether it could resume a run that has stopped."""
    try:
        survey, options = survey_for_recovery(env.fleet, env.transport, options, env.sleep, env.cache)
        diagnosis = check_and_conclude(
            survey, diagnose(survey, options), env.transport, options, cache=env.cache
        ).diagnosis
    except (Refused, InputError) as refusal:  # the options no longer fit, as when a dead host has come back
        return FinalState(survey=take_survey(env.fleet, env.transport, logs=False), refusal=refusal)
    last = FinalState(
        survey=survey, findings=diagnosis.findings, if_gone=declare_dead_advice(survey, diagnosis.members, options.dead)
    )
    try:
        refuse_blocked_diagnosis(diagnosis, survey=survey)
    except (Refused, Undetermined) as refusal:
        return replace(last, refusal=refusal)
    return last


def plan_from_diagnosis(
    survey: Survey,
    diagnosis: Diagnosis,
    options: RecoverOptions,
    run: str,
    *,
    started: str = "",
    work: WorkDir | None = None,
    link: Link | None = None,
) -> tuple[Survey, Diagnosis, Plan | None]:
    """Make the plan for a diagnosis without querying any node; None if there is nothing to do. Raises Undetermined,
    Refused.
    """
    refuse_blocked_diagnosis(diagnosis, survey=survey)
    if diagnosis.remedy is Remedy.NONE:
        return survey, diagnosis, None
    tool = f"fleetrecover {__version__}"
    plan = make_plan(
        survey, diagnosis, options, run=run, started=started or utc_now_iso(), tool=tool, work=work, link=link
    )
    return survey, update_diagnosis_from_plan(diagnosis, plan), None if plan.is_empty else plan


def survey_for_recovery(
    fleet: Fleet,
    transport: Transport,
    options: RecoverOptions,
    sleep: Callable[[float], None] = time.sleep,
    cache: ReadCache | None = None,
) -> tuple[Survey, RecoverOptions]:
    """Take a survey, and return it and the options as `reconcile_with_earlier_runs` adjusts them.

    In the returned options, `dead` holds only host names and member ids. Raises Refused if a host that was declared
    dead responds.
    """
    cache = cache or ReadCache()
    survey = survey_until_settled(fleet, transport, sleep, cache)
    finder = _build_definition_finder(fleet, transport, options, cache)
    removed = {} if options.like else find_removed_definitions(survey, finder)
    places = data_dirs_from_like_file(survey, finder) or data_and_wal_dirs_by_host(survey, removed)
    if any(node.data is None or places[node.name][0] != node.data.path for node in map(survey.node, places)):
        cache.hints.data_dirs = places
        cache.hints.definitions = {name: definition for name, (definition, __) in removed.items()}
        survey = survey_until_settled(fleet, transport, sleep, cache)
    attached = partial(_download_attachments_if_needed, survey, transport, cache)
    survey = collect_missing_certificates(
        survey, transport, finder.like, attached=attached, stored=cache.hints.definitions
    )
    survey = probe_snapshots_ahead(survey, transport, cache)
    return reconcile_with_earlier_runs(
        check_files_and_compare_hashes(survey, transport, merge_dead_hosts(options, survey), cache), options
    )


def _download_attachments_if_needed(survey: Survey, transport: Transport, cache: ReadCache) -> Attachments:
    """Return what is stored with the latest snapshot. Its download may delay a recovery only for a host that has data."""
    if cache.attached is None and any(node.has_member_data and _lacks_certificates(node) for node in survey.nodes):
        cache.attached = download_latest_attachments(survey, transport, cache)
    return cache.attached or Attachments()


def _lacks_certificates(node: NodeFacts) -> bool:
    return not node.containers or bool(list_tls_file_faults(node))


def _build_definition_finder(
    fleet: Fleet, transport: Transport, options: RecoverOptions, cache: ReadCache, events: Events | None = None
) -> DefinitionFinder:
    like = Path(options.like) if options.like else None
    return DefinitionFinder(fleet, transport, events, like, options.image, cache=cache)


def reconcile_with_earlier_runs(survey: Survey, options: RecoverOptions) -> tuple[Survey, RecoverOptions]:
    """Return the survey as the options and the runs decide it, and the options merged with the open run's. Raises Refused."""
    refuse_dead_hosts_that_respond(survey, options)
    if options.survivor is not None:
        survey = give_up_absent_disks(survey)
    survey = resolve_open_undos(survey, resolve_dead_arguments(survey, options).dead)
    survey = mark_stale_runs_finished(survey, merge_dead_hosts(options, survey))
    return survey, merge_dead_hosts(options, survey)


def survey_until_settled(
    fleet: Fleet, transport: Transport, sleep: Callable[[float], None] = time.sleep, cache: ReadCache | None = None
) -> Survey:
    """Take a survey, and repeat it up to twice if the cluster's state may be changing.

    A member can name a leader although nothing commits: a follower drops a silent leader only after one to two election
    timeouts, and a leader steps down after one. Likewise, an unhealthy member that is ahead of the live cluster may
    just have advanced during the survey, which the next one shows without a wait.
    """
    cache = cache or ReadCache()
    # Another survey would wait for the dead hosts once more.
    survey = cache.of_new_inventory or take_survey(fleet, transport, cache=cache)
    cache.of_new_inventory = None
    timeout = longest_election_timeout(survey)
    for pause in (timeout, timeout + 1.0):
        before = positions_of_nodes_maybe_ahead(survey)
        # While clients write, a follower seems ahead in every survey.
        may_be_ahead = not all(has_cluster_caught_up(survey, name) for name in before)
        # A member that denies the read gives the same answer after any wait.
        may_lose_leader = any(not has_etcd_denied_access(node) for node in unhealthy_nodes_with_leader(survey))
        awaits_election = may_lose_leader or is_reported_leader_stopped(survey)
        if not awaits_election and not may_be_ahead:
            break
        if awaits_election or survey.decided:
            sleep(pause)
        survey = replace(take_survey(fleet, transport, cache=cache), decided=before)
    return read_removals_from_journals(survey)


def read_survivor_work_dir(
    env: RecoverEnvironment, options: RecoverOptions, survey: Survey, diagnosis: Diagnosis
) -> WorkDir | None:
    """Read `--work-dir` on the survivor's node; None if the option is not given or the remedy is not a reset."""
    if options.work_dir is None or diagnosis.remedy is not Remedy.RESET or diagnosis.choice is None:
        return None
    run = diagnosis.open_run
    chosen = run is not None and run.has_moved_data and run.kind == Remedy.RESET
    survivor = run.survivor if run is not None and chosen else diagnosis.choice.survivor
    reader = NodeReader(survey.node(survivor).host, env.transport)
    return reader.read(probes.probe_work_dir(options.work_dir))


def measure_link_if_data_is_large(env: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> Link | None:
    """Measure the network if the survivor has enough data for that to matter."""
    if diagnosis.remedy is not Remedy.RESET or diagnosis.choice is None:
        return None
    source = diagnosis.choice.survivor
    if source not in env.links and database_and_wal_bytes(survey.node(source)) >= BULK:
        env.links[source] = measure_link(survey, env.transport, source, env.clock)
    return env.links.get(source)


def collect_snapshot_advice(env: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Add advice on snapshots to the diagnosis. A snapshot is never restored automatically."""
    return advice.check_snapshots_for_diagnosis(env.fleet, env.transport, survey, diagnosis, env.cache)


def merge_dead_hosts(options: RecoverOptions, survey: Survey) -> RecoverOptions:
    """Return the options with the hosts added that the open run declared dead and that still do not respond."""
    options, run = resolve_dead_arguments(survey, options), find_open_run(survey)
    if run is None or not run.has_moved_data:
        return options
    declared = resolve_dead_arguments(survey, RecoverOptions(frozenset(run.dead))).dead
    remembered = declared & {node.name for node in survey.nodes if not ssh_responds(node)}
    return replace(options, dead=options.dead | remembered)


def refuse_blocked_diagnosis(diagnosis: Diagnosis, *, survey: Survey | None = None) -> None:
    """Raise Refused or Undetermined if the diagnosis allows no safe action. With `survey`, it carries the findings."""
    if (refusal := build_refusal_error(diagnosis, survey)) is not None:
        if survey is not None:
            refusal.ending.diagnosed = Diagnosed(survey, diagnosis)
        raise refusal


def check_and_conclude(
    survey: Survey,
    diagnosis: Diagnosis,
    transport: Transport,
    options: RecoverOptions | None = None,
    *,
    cache: ReadCache | None = None,
) -> Conclusion:
    """Return the conclusion of a diagnosis. It has a check of the hashes if the cluster looks healthy or members differ.

    With `options`, also check that `recover` would do what the diagnosis promises. `cache` is the survey's.
    """
    if options is not None and diagnosis.forbidding_finding is None:
        try:
            definition = find_survivor_definition(
                survey, diagnosis, _build_definition_finder(survey.fleet, transport, options, cache or ReadCache())
            )
            diagnosis = replace(diagnosis, definition=definition)
        except Refused as error:
            diagnosis = mark_diagnosis_blocked(diagnosis, error)
    hashes = None
    if diagnosis.verdict is Verdict.HEALTHY or survey.same_content:
        hashes = survey.hashes or collect_member_hashes(survey, transport)
    health = check_api_servers(survey, query_control_plane(survey, transport))
    return with_kubernetes_health(conclude_from_diagnosis(survey, diagnosis, hashes, options), health)


def read_removals_from_journals(survey: Survey) -> Survey:
    """Set `removed_by` on the nodes that have a removed member's data.

    Only this workstation's journals show that a recovery removed a member in its absence. A cluster that serves knows its
    members itself.
    """
    if survey.healthy_nodes:
        return survey
    # The nodes themselves show what an open or undone run has done.
    ignored_runs = {each.run for node in survey.nodes for each in node.run_dirs if each.undone or not each.is_closed}
    runs = _read_removed_members(survey.fleet.cluster, ignored_runs)
    if not runs:
        return survey
    return replace(survey, nodes=tuple(_mark_if_removed(node, runs) for node in survey.nodes))


def _mark_if_removed(node: NodeFacts, runs: Mapping[str, str]) -> NodeFacts:
    run = runs.get(hex_id(node.log.node_id)) if node.log is not None else None
    return node if run is None or _is_wal_newer_than_run(node, run) else replace(node, removed_by=run)


def _is_wal_newer_than_run(node: NodeFacts, run: str) -> bool:
    """Return whether the WAL was created and written after a run began. A cluster that is set up again has the same IDs."""
    began, written = parse_run_start_time(run), last_entry_time(node)
    if began is None or written is None or node.made is None:
        return False
    return min(node.made - (node.clock_offset or 0.0), written) > began.timestamp() + 1


def _read_removed_members(cluster: str, ignored_runs: Collection[str]) -> dict[str, str]:
    """Return the run that removed each member, by member ID, unless a later run has counted it as a member again."""
    removed: dict[str, str] = {}
    for path in sorted((state_directory() / cluster).glob("*.jsonl")):
        if path.stem in ignored_runs:
            continue
        try:
            events = read_events(path)
        except InputError:
            continue  # a damaged journal must not block a recovery; `runs` reports it
        if any(event.get("event") == "end" and event.get("outcome") == "undone" for event in events):
            continue
        for event in events:
            if event.get("event") != "begin":
                continue
            for member, is_dropped in _parse_dropped_members(event).items():
                if is_dropped:
                    removed[member] = path.stem
                else:
                    removed.pop(member, None)
    return removed


def _parse_dropped_members(begin_event: Mapping[str, Any]) -> dict[str, bool]:
    """Return the members that a recovery began with, by ID, and whether it rebuilt the cluster without each."""
    try:
        left_out, rebuilds = begin_event["plan"]["left_out"], begin_event["remedy"] == Remedy.RESET
        members = begin_event["diagnosis"]["members"]
        return {each["id"]: rebuilds and (each["host"] is None or each["host"] in left_out) for each in members}
    except KeyError, TypeError:
        return {}  # another command wrote this event
