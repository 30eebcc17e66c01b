"""The read-only half of a recovery: survey the hosts, diagnose the cluster and make the plan."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from fleetrecover import __version__
from fleetrecover.apply.events import Events
from fleetrecover.checks.kubernetes import with_kubernetes
from fleetrecover.cluster._disks import with_disks_given_up
from fleetrecover.cluster.authentication import has_denied_access
from fleetrecover.cluster.certificates import files_missing
from fleetrecover.cluster.declared_dead import resolved, ssh_responds
from fleetrecover.cluster.histories import possibly_ahead
from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.leaders import election_timeout, followers, leader_just_stopped, leading
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.commands import probes
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.kubernetes import judge_kubernetes
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.members import needs_etcd_user
from fleetrecover.diagnosis.rules.reachability import UNACCOUNTED, refuse_living_dead
from fleetrecover.diagnosis.suggestions import RECOVER, Rerun
from fleetrecover.errors import Degraded, InputError, Refused, Undetermined
from fleetrecover.facts import NodeFacts, Survey, WorkDir
from fleetrecover.flows._journaled import with_removals
from fleetrecover.flows._lost_writes import with_lost_keys
from fleetrecover.flows._refusal import harmless_command, refusal_of, with_restore_options
from fleetrecover.flows._rke_sources import latest_attachments
from fleetrecover.flows.new_hosts import (
    DefinitionFinder,
    places_like,
    survivor_definition,
    with_like_certificates,
    with_survivor_definition,
)
from fleetrecover.flows.salvage import examined
from fleetrecover.flows.session import new_run, unless_held
from fleetrecover.model import Fleet, Transport
from fleetrecover.planning.conclusion import Conclusion, combine, left_out, refused
from fleetrecover.planning.ending import LastLook, offer_dead
from fleetrecover.planning.methods.estimates import BULK, Link
from fleetrecover.planning.methods.routes import data_size
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.planner import make_plan
from fleetrecover.records.journal import journaled_revision
from fleetrecover.snapshots import advice
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.snapshots.fuller import with_fuller_snapshots
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kubernetes import query_control_plane
from fleetrecover.survey.link import measure_link
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.survey.verify import take_hashes
from fleetrecover.util.clock import now

Confirm = Callable[[Survey, Diagnosis, Plan], None]


@dataclass(frozen=True)
class RecoverEnvironment:
    """The dependencies of a recovery.

    `confirm` raises unless the operator agrees, and `unasked` means that it does not prompt. `memory` caches reads
    between surveys. `ask_etcd_password` is called if etcd needs a user, and raises to start over as that user.
    """

    fleet: Fleet
    transport: Transport
    events: Events
    confirm: Confirm
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic
    command: str = "recover"
    memory: ReadCache = field(default_factory=ReadCache)
    unasked: bool = False
    links: dict[str, Link] = field(default_factory=dict)  # by survivor; measured once, so that the plan stays the same
    ask_etcd_password: Callable[[], None] = field(default=lambda: None, kw_only=True)


def look(
    means: RecoverEnvironment, wish: RecoverOptions, run: str | None = None
) -> tuple[Survey, Diagnosis, Plan | None]:
    """Survey, diagnose and plan. The plan is None if there is nothing to do. Raises Undetermined, Refused."""
    survey, wish = survey_for(means.fleet, means.transport, wish, means.sleep, means.memory)
    with unless_held(means, survey):
        diagnosis = diagnose(survey, wish)
        if needs_etcd_user(diagnosis.findings):
            means.ask_etcd_password()
        if run is None:
            diagnosis = with_lost_keys(survey, means.transport, with_snapshots(means, survey, diagnosis))
        with offering_next_command(survey, wish, diagnosis):
            refuse(diagnosis, survey=survey)
        finder = _finder(means.fleet, means.transport, wish, means.events if run is None else None)
        diagnosis = replace(diagnosis, definition=survivor_definition(survey, diagnosis, finder))
        attached = partial(_attachments, survey, means.transport, means.memory)
        survey = with_survivor_definition(survey, diagnosis, finder, attached=attached)
        work = look_at_work_dir(means, wish, survey, diagnosis)
        if diagnosis.remedy is Remedy.RESET:
            current = diagnosis.open_run.run if diagnosis.open_run else run
            wish = replace(wish, journaled_revision=journaled_revision(means.fleet.cluster, current))
        return planned(
            survey, diagnosis, wish, run or new_run(survey), work=work, link=link_for(means, survey, diagnosis)
        )


@contextmanager
def offering_next_command(survey: Survey, options: RecoverOptions, diagnosis: Diagnosis) -> Iterator[None]:
    """Give a refusal the command that `recover` may run next on a terminal. `options` are those of `survey_for`."""
    try:
        yield
    except (Degraded, Refused, Undetermined) as refusal:
        refusal.hint = refusal.hint and with_restore_options(refusal.hint, options)
        silent = [node for node in survey.nodes if not ssh_responds(node) and node.name not in options.dead]
        command = _declaring_dead(survey, options, diagnosis, [node.name for node in silent])
        command = command or harmless_command(survey, options, diagnosis, refusal.hint or "")
        if command is not None:
            declared = [node for node in silent if node.name in command.dead]
            refusal.next_command = command
            refusal.silent = tuple(node.name for node in declared)
            refusal.reasons = tuple(node.problem.message for node in declared if node.problem)
        raise


def _declaring_dead(survey: Survey, options: RecoverOptions, diagnosis: Diagnosis, silent: list[str]) -> Rerun | None:
    """Return the `recover` that declares the silent hosts dead, if they are all that it waits for."""
    if diagnosis.verdict is Verdict.DEGRADED and diagnosis.remedy is Remedy.NONE:
        # A host that is no member holds nothing up, and the leader is alive.
        removable = {member.host for member in diagnosis.seats if member.id not in leading(survey)}
        silent = [name for name in silent if name in removable]
    elif diagnosis.cause is None or diagnosis.cause.code != UNACCOUNTED.code:
        return None
    if not silent or options.survivor in silent or not any(map(ssh_responds, survey.nodes)):
        return None
    with_them = diagnose(*with_runs(survey, replace(options, dead=options.dead | set(silent))))
    if with_them.remedy in (Remedy.BLOCKED, Remedy.NONE) or with_them.refusal is not None:
        return None
    return replace(RECOVER, dead=tuple(silent))


def look_after_stop(env: RecoverEnvironment, options: RecoverOptions) -> LastLook:
    """Survey and diagnose as the same command would, to find out whether it could resume a run that has stopped."""
    try:
        survey, options = survey_for(env.fleet, env.transport, options, env.sleep, env.memory)
        diagnosis = concluded(survey, diagnose(survey, options), env.transport, options).diagnosis
    except (Refused, InputError) as refusal:  # the options no longer fit, as when a dead host has come back
        return LastLook(survey=take_survey(env.fleet, env.transport, logs=False), refusal=refusal)
    last = LastLook(
        survey=survey, findings=diagnosis.findings, if_gone=offer_dead(survey, diagnosis.seats, options.dead)
    )
    try:
        refuse(diagnosis, survey=survey)
    except (Refused, Undetermined) as refusal:
        return replace(last, refusal=refusal)
    return last


def planned(
    survey: Survey,
    diagnosis: Diagnosis,
    wish: RecoverOptions,
    run: str,
    *,
    started: str = "",
    work: WorkDir | None = None,
    link: Link | None = None,
) -> tuple[Survey, Diagnosis, Plan | None]:
    """Make the plan for a diagnosis without querying any node; None if there is nothing to do. Raises Undetermined,
    Refused.
    """
    refuse(diagnosis, survey=survey)
    if diagnosis.remedy is Remedy.NONE:
        return survey, diagnosis, None
    tool = f"fleetrecover {__version__}"
    plan = make_plan(survey, diagnosis, wish, run=run, started=started or now(), tool=tool, work=work, link=link)
    return survey, left_out(diagnosis, plan), None if plan.empty else plan


def survey_for(
    fleet: Fleet,
    transport: Transport,
    wish: RecoverOptions,
    sleep: Callable[[float], None] = time.sleep,
    memory: ReadCache | None = None,
) -> tuple[Survey, RecoverOptions]:
    """Take a survey, and return it and the options as `with_runs` adjusts them.

    In the returned options, `dead` holds only host names and member ids. Raises Refused if a host that was declared
    dead responds.
    """
    memory = memory or ReadCache()
    survey = settled_survey(fleet, transport, sleep, memory)
    places = places_like(survey, _finder(fleet, transport, wish))
    if any(node.data is None or places[node.name][0] != node.data.path for node in map(survey.node, places)):
        memory.places = places
        survey = settled_survey(fleet, transport, sleep, memory)
    attached = partial(_attachments, survey, transport, memory)
    survey = with_like_certificates(survey, transport, Path(wish.like) if wish.like else None, attached=attached)
    survey = with_fuller_snapshots(survey, transport, memory)
    return with_runs(examined(survey, transport, effective(wish, survey), memory), wish)


def _attachments(survey: Survey, transport: Transport, memory: ReadCache) -> Attachments:
    """Return what is stored with the latest snapshot. Its download may delay a recovery only for a host that has data."""
    if memory.attached is None and any(node.has_member and _lacks_certificates(node) for node in survey.nodes):
        memory.attached = latest_attachments(survey, transport)
    return memory.attached or Attachments()


def _lacks_certificates(node: NodeFacts) -> bool:
    return not node.containers or bool(files_missing(node))


def _finder(
    fleet: Fleet, transport: Transport, options: RecoverOptions, events: Events | None = None
) -> DefinitionFinder:
    return DefinitionFinder(fleet, transport, events, Path(options.like) if options.like else None, options.image)


def with_runs(survey: Survey, wish: RecoverOptions) -> tuple[Survey, RecoverOptions]:
    """Return the survey as the options and the runs decide it, and the options merged with the open run's. Raises Refused."""
    refuse_living_dead(survey, wish)
    if wish.survivor is not None:
        survey = with_disks_given_up(survey)
    survey = close_stale(survey, effective(wish, survey))
    return survey, effective(wish, survey)


def settled_survey(
    fleet: Fleet, transport: Transport, sleep: Callable[[float], None] = time.sleep, memory: ReadCache | None = None
) -> Survey:
    """Take a survey, and repeat it up to twice after an election timeout if the cluster's state may be changing.

    A member can name a leader although nothing commits: a follower drops a silent leader only after one to two election
    timeouts, and a leader steps down after one. Likewise, an unhealthy member that is ahead of the live cluster may
    just have advanced during the survey.
    """
    survey = take_survey(fleet, transport, memory=memory)
    timeout = election_timeout(survey)
    for pause in (timeout, timeout + 1.0):
        before = possibly_ahead(survey)
        # A member that denies the read gives the same answer after any wait.
        may_lose_leader = any(not has_denied_access(node) for node in followers(survey))
        if not may_lose_leader and not before and not leader_just_stopped(survey):
            break
        sleep(pause)
        survey = replace(take_survey(fleet, transport, memory=memory), decided=before)
    return with_removals(survey)


def look_at_work_dir(
    means: RecoverEnvironment, wish: RecoverOptions, survey: Survey, diagnosis: Diagnosis
) -> WorkDir | None:
    """Read `--work-dir` on the survivor's node; None if the option is not given or the remedy is not a reset."""
    if wish.work_dir is None or diagnosis.remedy is not Remedy.RESET or diagnosis.choice is None:
        return None
    run = diagnosis.open_run
    chosen = run is not None and run.pinned and run.kind == Remedy.RESET
    survivor = run.survivor if run is not None and chosen else diagnosis.choice.survivor
    reader = NodeReader(survey.node(survivor).host, means.transport)
    return reader.read(probes.work_dir(wish.work_dir))


def link_for(means: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> Link | None:
    """Measure the network if the survivor has enough data for that to matter."""
    if diagnosis.remedy is not Remedy.RESET or diagnosis.choice is None:
        return None
    source = diagnosis.choice.survivor
    if source not in means.links and data_size(survey.node(source)) >= BULK:
        means.links[source] = measure_link(survey, means.transport, source, means.clock)
    return means.links.get(source)


def with_snapshots(means: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Add advice on snapshots to the diagnosis. A snapshot is never restored automatically."""
    return advice.advised(means.fleet, means.transport, survey, diagnosis, means.memory)


def effective(wish: RecoverOptions, survey: Survey) -> RecoverOptions:
    """Return the options with the hosts added that the open run declared dead and that still do not respond."""
    wish, run = resolved(survey, wish), find_open_run(survey)
    if run is None or not run.pinned:
        return wish
    declared = resolved(survey, RecoverOptions(frozenset(run.dead))).dead
    remembered = declared & {node.name for node in survey.nodes if not ssh_responds(node)}
    return replace(wish, dead=wish.dead | remembered)


def refuse(diagnosis: Diagnosis, *, survey: Survey | None = None) -> None:
    """Raise Refused or Undetermined if the diagnosis allows no safe action. With `survey`, name all that the hosts lack."""
    if (refusal := refusal_of(diagnosis, survey)) is not None:
        raise refusal


def concluded(
    survey: Survey, diagnosis: Diagnosis, transport: Transport, wish: RecoverOptions | None = None
) -> Conclusion:
    """Return the conclusion of a diagnosis. It has a check of the hashes if the cluster looks healthy or members differ.

    With `wish`, also check that `recover` would do what the diagnosis promises.
    """
    if wish is not None and diagnosis.refusal is None:
        try:
            definition = survivor_definition(survey, diagnosis, _finder(survey.fleet, transport, wish))
            diagnosis = replace(diagnosis, definition=definition)
        except Refused as error:
            diagnosis = refused(diagnosis, error)
    hashes = None
    if diagnosis.verdict is Verdict.HEALTHY or survey.same_content:
        hashes = survey.hashes or take_hashes(survey, transport)
    health = judge_kubernetes(survey, query_control_plane(survey, transport))
    return with_kubernetes(combine(survey, diagnosis, hashes, wish), health)
