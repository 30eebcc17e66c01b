"""Handlers that change the member list and start joining members. A change is checked before it is retried."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver, find_member_with_peer_url
from fleetrecover.apply.instances import describe_instance_and_log, launch_instance, query_instance_state
from fleetrecover.apply.peer_port import require_peer_port_reachable
from fleetrecover.apply.waiting import StartWatch, poll_with_progress, wait_healthy
from fleetrecover.cluster.members import map_members_to_hosts, member_id_of
from fleetrecover.diagnosis.advice import peer_url_update_advice
from fleetrecover.diagnosis.quota import KeyUsage, quota_advice
from fleetrecover.diagnosis.rules.reachability import disconnected_voter_advice
from fleetrecover.errors import CommandFailed, FormatError, RemoteError
from fleetrecover.etcd.etcdctl import parse_member_add
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.language import _
from fleetrecover.next_steps import Advice
from fleetrecover.remote import MEMBER_ADD_POLICY, PROMOTE_POLICY, Policy
from fleetrecover.runtime import runtime_name_of
from fleetrecover.shell import actions, probes, space
from fleetrecover.shell.base import Action
from fleetrecover.shell.etcdctl import REFUSED, UNHEALTHY, Etcdctl
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.wal import read_remote_log

STILL_FULL = 0
"""The exit code in the error for a database that stays above its quota. The commands that shrank it have succeeded."""


def remove_member(driver: Driver, step: s.RemoveMember) -> str:
    """Remove a member, unless it is already gone."""
    if not driver.is_member(step.leader, step.member_id):
        return _("already removed")

    def is_removed() -> bool:
        return not driver.is_member(step.leader, step.member_id)

    change_membership(driver, step, lambda ctl: ctl.remove_member(step.member_id), is_removed)
    return f"{step.member_name} ({step.member_id:x})"


def change_membership(
    driver: Driver, step: s.AddMember | s.RemoveMember, action: Callable[[Etcdctl], Action], is_done: Callable[[], bool]
) -> str:
    """Add or remove a member through `step.leader`, or the next voter if it keeps refusing. Return etcdctl's output.

    "unhealthy cluster" is only the view of the member that gets the request. It can consider a peer inactive long after
    one failed request, while another voter accepts the same change.
    """
    voter, since, output = step.leader, driver.clock(), ""
    begun, check_voters = since, _build_voter_failure_check(driver, step)

    def request_change() -> None:
        nonlocal voter, since, output
        step_on_voter = replace(step, node=voter, paths=driver.run_paths_on(step, voter))
        try:
            output = driver.run_action(step_on_voter, action(driver.etcdctl_for(voter)), took_effect=is_done).text
        except CommandFailed as error:
            if isinstance(step, s.AddMember) and driver.clock() - begun >= limits.NEXT_VOTER:
                check_voters()
            if UNHEALTHY in f"{error.stderr} {error}" and driver.clock() - since >= limits.NEXT_VOTER:
                voter, since = find_next_live_voter(driver, step, voter), driver.clock()
            raise

    retry_membership_change(driver, MEMBER_ADD_POLICY, request_change, is_done)
    if voter != step.leader:  # the following steps read the member list there
        poll_with_progress(
            driver,
            is_done,
            what=_("{leader} to apply the change", leader=step.leader),
            timeout=limits.HEALTHY,
            host=step.leader,
        )
    return output


def _build_voter_failure_check(driver: Driver, step: s.AddMember | s.RemoveMember) -> Callable[[], None]:
    """Return a check that names a voter which is lost or keeps exiting. etcd only says that the cluster is unhealthy."""
    checks: dict[str, Callable[[], None]] = {}

    def raise_if_a_voter_failed() -> None:
        if not checks:
            voters = tuple(member for member in driver.read_members_live_or_from_wal(step.leader) if not member.learner)
            for host in {member.host for member in map_members_to_hosts(driver.survey, voters, frozenset())} - {
                step.node
            }:
                if host is not None and driver.survey.node(host).is_accessible:
                    checks[host] = StartWatch(driver, host, driver.etcd_container_name(host)).raise_if_failed
        for each in checks.values():
            each()

    return raise_if_a_voter_failed


def find_next_live_voter(driver: Driver, step: s.AddMember | s.RemoveMember, current: str) -> str:
    """Return the next host in the inventory that is a live voter of the same cluster; `current` if there is none."""
    listed = driver.try_run_probe(step.leader, driver.etcdctl_for(step.leader).list_members()) or ()
    voters = {member.id for member in listed if not member.learner}
    if isinstance(step, s.RemoveMember):
        voters.discard(step.member_id)
    home = driver.try_run_probe(step.leader, driver.etcdctl_for(step.leader).query_status())
    at = [node.name for node in driver.survey.nodes].index(current)
    for node in (*driver.survey.nodes[at + 1 :], *driver.survey.nodes[:at]):
        if home is None or not node.is_accessible or not driver.can_query_etcd(node.name):
            continue
        status = driver.try_run_probe(node.name, driver.etcdctl_for(node.name).query_status())
        if status is None or not status.leader or status.header.cluster_id != home.header.cluster_id:
            continue
        if status.header.member_id in voters:
            driver.events.note(
                _(
                    '{current} keeps answering "{unhealthy}"; asking {node} instead',
                    current=current,
                    unhealthy=UNHEALTHY,
                    node=node.name,
                )
            )
            return node.name
    return current


def update_member_peer_urls(driver: Driver, step: s.UpdateMember) -> str:
    """Change a member's peer URLs."""

    def has_new_urls() -> bool:
        listed = driver.try_run_probe(step.leader, driver.etcdctl_for(step.leader).list_members()) or ()
        return any(m.id == step.member_id and set(m.peer_urls) == set(step.peer_urls) for m in listed)

    detail = _(
        "{member_name} ({member_id:x}) at {peer_urls}",
        member_name=step.member_name,
        member_id=step.member_id,
        peer_urls=", ".join(step.peer_urls),
    )
    if has_new_urls():
        return _("{details} already", details=detail)
    step_on_voter = replace(step, node=step.leader, paths=driver.run_paths_on(step, step.leader))
    update = driver.etcdctl_for(step.leader).update_peer_urls(step.member_id, step.peer_urls)
    retry_membership_change(
        driver,
        MEMBER_ADD_POLICY,
        lambda: driver.run_action(step_on_voter, update, took_effect=has_new_urls),
        has_new_urls,
    )
    return detail


def disarm_alarm(driver: Driver, step: s.DisarmAlarm) -> str:
    """Disarm the alarms. The request may time out while the members elect a leader, so it is repeated."""
    disarm_all_alarms(driver, step, driver.etcdctl_for(step.node))
    return "CORRUPT"


def disarm_all_alarms(driver: Driver, step: s.Step, ctl: Etcdctl) -> None:

    def has_no_alarms() -> bool:
        return driver.try_run_probe(step.node, ctl.list_alarms()) == ()

    retry_membership_change(
        driver,
        MEMBER_ADD_POLICY,
        lambda: driver.run_action(step, ctl.disarm_alarms(), took_effect=has_no_alarms),
        has_no_alarms,
    )


def compact_and_defragment(driver: Driver, step: s.Step, ctl: Etcdctl) -> int:
    """Compact and defragment the database behind `ctl`, and return its new size in bytes."""
    revision = driver.run_probe(step.node, ctl.query_status(insist=True)).header.revision
    driver.run_action(step, space.compact(ctl, revision))
    return _defragment(driver, step, ctl)


def _defragment(driver: Driver, step: s.Step, ctl: Etcdctl) -> int:
    compacted = driver.run_probe(step.node, ctl.query_status(insist=True))
    driver.run_action(step, space.require_space_to_defragment(step.data, compacted.db_size_in_use or compacted.db_size))
    driver.run_action(step, space.defragment(ctl))
    return driver.run_probe(step.node, ctl.query_status(insist=True)).db_size


def free_database_space(driver: Driver, step: s.FreeSpace) -> str:
    """Shrink a member's database, and disarm the alarm NOSPACE after the last one."""
    wait_healthy(driver, step.node, driver.etcd_container_name(step.node))
    ctl = driver.etcdctl_for(step.node)
    size = compact_and_defragment(driver, step, ctl)
    if size >= step.quota > 0:
        raise _build_full_database_error(step, size, _full_quota_advice(driver, step.node, size))
    if step.last:
        disarm_all_alarms(driver, step, ctl)
    return _("{size:,.0f} MB", size=size / 1e6)


def defragment_member(driver: Driver, step: s.Defragment) -> str:
    """Shrink a member's database without discarding history, and disarm the step's alarms."""
    ctl = driver.etcdctl_for(step.node)
    # The compaction that it has replayed may still be deleting keys. One at revision 1 discards nothing, and waits for that.
    # At revision 0, etcd would cache the hash that its corruption check asks for, and raise a false CORRUPT later.
    driver.run_action(step, space.compact(ctl, 1))
    size = _defragment(driver, step, ctl)
    if size >= step.quota > 0:
        hint = _("under the alarm NOSPACE, which any write raises, `{recover}` compacts the history")
        raise _build_full_database_error(step, size, hint)

    def has_nothing_to_disarm() -> bool:
        raised = set(driver.run_probe(step.node, ctl.list_alarms()))
        return not raised or not raised.issubset(step.disarms)  # etcdctl can only disarm all alarms at once

    def disarm() -> None:
        if not has_nothing_to_disarm():
            driver.run_action(step, ctl.disarm_alarms(), took_effect=has_nothing_to_disarm)

    if step.disarms:
        retry_membership_change(driver, MEMBER_ADD_POLICY, disarm, has_nothing_to_disarm)
    return _("{size:,.0f} MB", size=size / 1e6)


def _build_full_database_error(step: s.FreeSpace | s.Defragment, size: int, hint: Advice | str) -> CommandFailed:
    message = _(
        "the database still has {size:,.0f} MB, and its quota is {quota:,.0f} MB",
        size=size / 1e6,
        quota=step.quota / 1e6,
    )
    return CommandFailed(step.node, message, exit_code=STILL_FULL, hint=hint)


def _full_quota_advice(driver: Driver, name: str, size: int) -> Advice:
    driver.events.note(_("{node}: reading the keys to see what fills the quota", node=name))
    survey = take_survey(driver.survey.fleet, driver.transport, logs=False)  # this run may have started the members
    node = survey.node(name)
    return quota_advice(survey, node, size, _measure_key_usage(RunningMember(survey, driver.transport, node)))


def _measure_key_usage(member: RunningMember) -> KeyUsage:
    """Measure a member's keys, for a limited time: writes fail until the operator has seen the advice."""
    if member.node.status is None:
        return KeyUsage(problem=_("etcd is not responding"))
    usage, last = KeyUsage(), b""
    deadline = time.monotonic() + limits.LISTING
    try:
        for key, stored in member.read_all_keys():
            if key > last:  # the pages overlap
                usage.add(key, stored.value)
                last = key
            if time.monotonic() > deadline:
                usage.problem = _("reading was stopped after {seconds:.0f} s", seconds=limits.LISTING)
                break
    except (FormatError, RemoteError) as error:
        usage.problem = error.message
    return usage


def add_member(driver: Driver, step: s.AddMember) -> str:
    """Add a member, unless its peer URL is already in the member list."""
    existing_member = driver.find_member_by_peer_urls(step.leader, step.peer_urls)
    if existing_member is not None:
        refuse_peer_url_of_other_host(driver, step, existing_member)
        return _("already a member ({existing_id:x})", existing_id=existing_member.id)

    require_peer_port_reachable(driver, step)

    def is_in_member_list() -> bool:
        return driver.find_member_by_peer_urls(step.leader, step.peer_urls) is not None

    try:
        output = change_membership(
            driver,
            step,
            lambda ctl: ctl.add_member(step.member_name, step.peer_urls, learner=step.learner),
            is_in_member_list,
        )
    except CommandFailed as error:
        if UNHEALTHY in f"{error.stderr} {error}":
            error.hint = (
                disconnected_voter_advice(driver.survey, driver.read_members_live_or_from_wal(step.leader))
                or error.hint
            )
        raise
    try:
        added: Member | None = parse_member_add(output).member
    except FormatError:  # the connection was lost before its answer came
        added = driver.find_member_by_peer_urls(step.leader, step.peer_urls)
    return (
        (_("learner {added_id:x}", added_id=added.id) if step.learner else _("voter {id:x}", id=added.id))
        if added
        else "added"
    )


def refuse_peer_url_of_other_host(driver: Driver, step: s.AddMember, existing_member: Member) -> None:
    """Raise CommandFailed if the member with this peer URL runs on another host, since this host could never join as it."""
    joining_node = driver.survey.node(step.node)
    other = next(
        (n.name for n in driver.survey.nodes if n is not joining_node and member_id_of(n) == existing_member.id), None
    )
    if other is not None:
        leader_node, home = driver.survey.node(step.leader), driver.survey.node(other).host
        update_command = peer_url_update_advice(driver.survey, leader_node, existing_member.id, step.peer_urls, home)
        raise CommandFailed(
            step.node,
            _(
                "its peer URL {peer_urls} belongs to member {existing_id:x}, which runs on {other}",
                peer_urls=", ".join(step.peer_urls),
                existing_id=existing_member.id,
                other=other,
            ),
            exit_code=1,
            hint=_("set that member's peer URL to that of {other}: {given}", other=other, given=update_command),
        )


def start_joiner(driver: Driver, step: s.Join) -> str:
    """Start the etcd of a member that was just added, and wait until it has written its WAL."""
    listed = driver.read_members_live_or_from_wal(step.leader)
    joining_member = find_member_with_peer_url(listed, step.peer_urls)
    if joining_member is None:
        raise CommandFailed(
            step.node, _("{member_name} is not in the member list", member_name=step.member_name), exit_code=0
        )
    if not is_joiner_running(driver, step):
        cluster = build_joiner_initial_cluster(listed, joining_member, step.member_name)
        definition = driver.runtime_for(step.node).joiner(step.spec, name=step.name, initial_cluster=cluster)
        driver.runtime_for(step.node).check_no_force(definition)
        made = actions.ensure_data_dir(step.data, step.owner or None, step.mode or None, step.label, step.paths)
        gone = driver.runtime_for(step.node).remove(step.name, step.paths.run)
        before = [*s.reunite_wal_actions(step, driver.runtime_for(step.node)), made, gone, *step.resume_join_actions]
        launch_instance(driver, step, step.name, definition, first_actions=before)
    driver.clients[step.node] = driver.runtime_for(step.node).ctl_of(step.spec, step.name)
    await_joined(driver, step, joining_member)
    return _("started as {member_name}", member_name=step.member_name)


def start_joiner_and_await_name(driver: Driver, step: s.Join) -> str:
    """Start a joiner, and also wait for its name in the member list, by which a later plan sees that it has joined.

    The member publishes its name through Raft, which can take longer than writing its WAL.
    """
    result = start_joiner(driver, step)
    check = StartWatch(driver, step.node, step.name).raise_if_failed

    def has_name() -> bool | None:
        member = driver.find_member_by_peer_urls(step.leader, step.peer_urls)
        if member is not None and member.name:
            return True
        check()
        return None

    poll_with_progress(
        driver,
        has_name,
        what=_("{member_name} to start", member_name=step.member_name),
        timeout=limits.JOINED,
        host=step.node,
        describe=lambda: describe_instance_and_log(driver, step.node, step.name),
    )
    return result


def is_joiner_running(driver: Driver, step: s.Join) -> bool:
    """Return whether this run's joining container exists and is running."""
    state = driver.run_probe(step.node, driver.runtime_for(step.node).state(step.name))
    return state is not None and state.is_running and state.made_by == step.paths.run


def await_joined(driver: Driver, step: s.Join, joining_member: Member) -> None:
    """Wait until the joiner has written a WAL in which it is a member."""
    check = StartWatch(driver, step.node, step.name).raise_if_failed

    def has_joined() -> bool | None:
        state = query_instance_state(driver, step.node, step.name)
        if state is not None and state.has_exited:
            raise CommandFailed(
                step.node,
                _(
                    "the joining etcd exited: {instance}",
                    instance=describe_instance_and_log(driver, step.node, step.name),
                ),
                exit_code=1,
            )
        if state is None or not state.is_running:
            check()  # its host may be lost, or its supervisor may keep restarting it
            return None
        return is_member_in_own_wal(driver, step, joining_member) or None

    poll_with_progress(
        driver,
        has_joined,
        what=_("{member_name} to start", member_name=step.member_name),
        timeout=limits.JOINED,
        host=step.node,
        interval=limits.POLL_JOIN,
        longest=limits.POLL_JOIN,
        describe=lambda: describe_instance_and_log(driver, step.node, step.name),
    )


def is_member_in_own_wal(driver: Driver, step: s.Join, joining_member: Member) -> bool:
    """Return whether the joiner's WAL is on disk and lists the member, so that any etcd started on it resumes as that
    member.

    etcd itself reports this much later, only after the member has published its name.
    """
    reader, member = driver.reader(step.node, waits=False), f"{step.data}/member"
    try:
        log = read_remote_log(reader, reader.read(probes.list_member_files(member, step.paths.wal)))
    except FormatError, RemoteError:
        return False
    return log.node_id == joining_member.id and joining_member.id in {
        each.id for each in log.configuration_at_end.members
    }


def promote_learner(driver: Driver, step: s.Promote) -> str:
    """Promote a learner once it has caught up."""
    joining_member = find_member_with_peer_url(driver.read_members_live_or_from_wal(step.leader), step.peer_urls)
    if joining_member is None:
        raise CommandFailed(step.node, _("it is no longer in the member list"), exit_code=0)
    if not joining_member.learner:
        await_voter_healthy(driver, step)
        return _("already a voter ({id:x})", id=joining_member.id)
    step_on_voter = replace(step, node=step.leader, paths=driver.run_paths_on(step, step.leader))

    def is_voter() -> bool:
        current = driver.find_member_by_peer_urls(step.leader, step.peer_urls)
        return current is not None and not current.learner

    promote = driver.etcdctl_for(step.leader).promote_learner(joining_member.id)
    check = StartWatch(driver, step.node, step.waits or driver.etcd_container_name(step.node)).raise_if_failed

    def request_promotion() -> None:
        try:
            driver.run_action(step_on_voter, promote, took_effect=is_voter)
        except CommandFailed:
            check()  # a learner that has crashed never catches up
            raise

    if step.waits:
        _await_learner_start(driver, step, check)
        _await_database_load(driver, step.node)
    retry_membership_change(driver, PROMOTE_POLICY, request_promotion, is_voter)
    await_voter_healthy(driver, step)
    return _("voter {id:x}", id=joining_member.id)


def _await_learner_start(driver: Driver, step: s.Promote, check: Callable[[], None]) -> None:
    """Wait until the kubelet or the unit runs the learner. The leader may remember its temporary instance as caught up."""
    if runtime_name_of(driver.survey.fleet, driver.host(step.node)) not in ("static-pod", "systemd"):
        return  # a container engine answers only once the process runs

    def has_started() -> bool | None:
        state = query_instance_state(driver, step.node, step.waits)
        if state is not None and state.is_running:
            return True
        check()
        return None

    poll_with_progress(
        driver,
        has_started,
        what=_("{member_name} to start", member_name=step.node),
        timeout=limits.JOINED,
        host=step.node,
        interval=limits.POLL_JOIN,
        longest=limits.POLL_JOIN,
        describe=lambda: describe_instance_and_log(driver, step.node, step.waits),
    )


def _await_database_load(driver: Driver, node: str) -> None:
    """Give a restarted learner time to load a large database.

    The leader remembers it as caught up and would promote it at once. As the second voter it would then block every write.
    """
    size = max((each.db.size for each in driver.survey.nodes if each.db is not None), default=0)
    if seconds := size // limits.LOADED_A_SECOND:
        driver.try_run_probe(node, driver.etcdctl_for(node).query_status(limits.STATUS + seconds, insist=True))


def await_voter_healthy(driver: Driver, step: s.Promote) -> None:
    """Wait until the new voter is healthy, so that it counts towards quorum when the next learner is promoted."""
    if step.waits:
        wait_healthy(driver, step.node, step.waits)


def remove_failed_learner(driver: Driver, stage: s.Stage) -> None:
    """Remove the learner of a failed join, because it would block the next learner from being added."""
    join = next((step for step in stage.steps if isinstance(step, s.Join)), None)
    add = next((step for step in stage.steps if isinstance(step, s.AddMember)), None)
    if join is None or add is None or not add.learner:
        return
    joining_member = driver.find_member_by_peer_urls(join.leader, join.peer_urls)
    if joining_member is None or not joining_member.learner:
        return
    driver.events.note(_("{node} failed to join; removing its learner so that the others can join", node=join.node))
    remove = s.RemoveMember(
        join.leader,
        driver.run_paths_on(join, join.leader),
        join.data,
        leader=join.leader,
        member_id=joining_member.id,
        member_name=join.member_name,
        why=_("did not join"),
    )
    driver.run_step(remove)


def build_joiner_initial_cluster(members: Sequence[Member], joining_member: Member, name: str) -> dict[str, str]:
    """Return a joiner's `--initial-cluster` as name → comma-separated peer URLs, with `joining_member` called `name`.

    etcd compares only the URLs, and needs the names only to be distinct. A member whose name is empty, contains `,` or
    `=`, or is a duplicate (a cloned disk keeps its name) is called by its id.
    """
    names = Counter([name, *(member.name for member in members if member.id != joining_member.id)])

    def unique_member_name(member: Member) -> str:
        if member.id == joining_member.id:
            return name
        plain = member.name and names[member.name] == 1 and not set(member.name) & set(",=")
        return member.name if plain else hex_id(member.id)

    return {unique_member_name(member): ",".join(member.peer_urls) for member in members}


def retry_membership_change(
    driver: Driver, policy: Policy, work: Callable[[], Any], is_done: Callable[[], bool]
) -> None:
    """Retry a membership change while etcd refuses it transiently. If an attempt may have been applied, call `is_done`
    first.

    etcd's strict reconfiguration check requires all voters to have been connected for 5 s, so a new leader refuses at
    first.
    """

    policy = policy.with_scaled_timeouts(driver.survey.fleet.ssh.timeout_factor)
    begun, reported_at, refused = driver.clock(), driver.clock(), True

    def try_unless_done() -> None:
        nonlocal refused
        if refused or not is_done():
            refused = False
            try:
                work()
            except CommandFailed as error:
                refused = any(text in f"{error.stderr} {error}" for text in REFUSED)
                raise

    def report_retry(error: BaseException, _wait: float) -> None:
        nonlocal reported_at
        if driver.clock() - reported_at >= limits.TELL_AGAIN:
            reported_at = driver.clock()
            driver.events.note(
                _(
                    "retrying ({details:.0f} s elapsed, timeout {total:.0f} s): {error}",
                    details=reported_at - begun,
                    total=policy.tries.total,
                    error=error,
                )
            )

    policy.with_sleep(driver.sleep, driver.clock).run(try_unless_done, before_retry=report_retry)
