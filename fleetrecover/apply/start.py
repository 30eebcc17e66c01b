"""Handlers for the steps that start or restart etcd, its unit and the containers that depend on it."""

from collections.abc import Mapping, Sequence

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import (
    describe_instance_and_log,
    describe_member_and_log,
    format_ssh_command,
    is_created_by_this_run,
    launch_instance,
    link_wal_dir,
    remove_run_instance,
)
from fleetrecover.apply.kubelets import hand_to_kubelet, start_dependents, take_turn
from fleetrecover.apply.waiting import (
    StartWatch,
    await_starting_servers,
    build_first_healthy_poll,
    poll_with_progress,
    try_trigger_election,
    wait_healthy,
)
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.cluster.members import quorum
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.language import _, format_text, join_text
from fleetrecover.remote import WaitTimeout, wait_until
from fleetrecover.runtime import runtime_name_of
from fleetrecover.shell import activity, units
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.shell.distributions import await_corruption_check
from fleetrecover.shell.evidence import probe_tcp_ports
from fleetrecover.shell.kubernetes import ApiServer, query_api_server
from fleetrecover.shell.restore import read_restore_progress
from fleetrecover.shell.snapshots import glance_at_snapshot_dir
from fleetrecover.steps.containers import RestartHung


def unblock_systemd_unit(driver: Driver, step: s.ReleaseUnit) -> str:
    """Let a systemd unit start again."""
    started = units.STARTED in driver.run_action(step, step.unblock_action(driver.runtime_for(step.node))).text.split()
    if step.waits:
        wait_healthy(driver, step.node, step.name)
    return _("{unit}, started", unit=step.unit) if started else step.unit


def start_original_etcd(driver: Driver, step: s.StartOriginal) -> str:
    """Start a member's own etcd."""
    if step.replaces is not None:
        state = driver.run_probe(step.node, driver.runtime_for(step.node).state(step.replaces))
        if state is not None and state.id != step.container_id:
            remove_run_instance(driver, step, step.replaces)
    link_wal_dir(driver, step)
    if step.ends_api_servers_on or step.waits_for == "nothing":
        hand_to_kubelet(driver, step)
    start = step.start_action(driver.runtime_for(step.node))
    if step.waits_for == "nothing" and k3s_or_rke2_server_of(driver.survey, driver.survey.node(step.node)):
        # Every such server has the initial corruption check, so they take turns as in `hand_to_kubelet`.
        with take_turn(driver.start_turn):
            driver.run_action_with_retries(step, start)
            driver.try_run_probe(step.node, await_corruption_check())
    else:
        driver.run_action_with_retries(step, start)
    driver.clients.pop(step.node, None)
    if step.candidate is not None:
        try_trigger_election(driver, step, step.candidate)
    if step.waits_for == "health":
        wait_healthy(driver, step.node, step.name)
        driver.moments.setdefault("writable", driver.clock())
    return _("{instance}, restart policy {restart_policy}", instance=step.name, restart_policy=step.restart_policy)


def start_rebuilt_etcd(driver: Driver, step: s.StartRebuilt) -> str:
    """Start an etcd whose definition had to be rebuilt."""
    # With --force-new-cluster, every restart of this etcd would drop the other members.
    driver.runtime_for(step.node).check_no_force(step.spec)
    link_wal_dir(driver, step)
    if not is_created_by_this_run(driver, step, step.name):
        launch_instance(
            driver, step, step.name, driver.runtime_for(step.node).autostarting(step.spec, step.restart_policy)
        )
    else:
        driver.run_action(step, driver.runtime_for(step.node).start(step.name))
    wait_healthy(driver, step.node, step.name)
    driver.moments.setdefault("writable", driver.clock())
    return _("{instance}, rebuilt: {reason}", instance=step.name, reason=step.reason)


def start_new_etcd(driver: Driver, step: s.StartNew) -> str:
    """Start an etcd whose definition was derived from another member's."""
    rt = driver.runtime_for(step.node)
    rt.check_no_force(step.spec)
    link_wal_dir(driver, step)
    if not is_created_by_this_run(driver, step, step.name):
        launch_instance(driver, step, step.name, rt.autostarting(step.spec, step.restart_policy))
    else:
        driver.run_action(step, rt.start(step.name))
    driver.clients[step.node] = rt.ctl_of(step.spec, step.name)
    if step.waits_for == "health":
        wait_healthy(driver, step.node, step.name)
    return format_text("{}: {}", step.name, step.reason)


def restart_if_client_port_closed(driver: Driver, step: s.Reopen) -> str:
    """Restart a joined member whose client port is still closed."""
    driver.clients[step.node] = driver.runtime_for(step.node).ctl_of(step.spec, step.name)
    if driver.try_run_probe(step.node, driver.etcdctl_for(step.node).query_status()) is not None:
        return _("accepts clients")
    driver.run_action(step, step.restart_action(driver.runtime_for(step.node)))
    wait_healthy(driver, step.node, step.name)
    return _("{instance}, restarted", instance=step.name)


def restart_hung_member(driver: Driver, step: RestartHung) -> str:
    """Restart a member that neither answers nor works. A restart would begin the loading of its data again."""
    if _may_be_loading_data(driver, step):
        return _("not restarted, because it may be loading data")
    if driver.try_run_probe(step.node, driver.etcdctl_for(step.node).query_status()) is not None:
        return _("not restarted, because it answers now")
    driver.run_action(step, driver.runtime_for(step.node).restart(step.name))
    return _("{instance}, restarted", instance=step.name)


def _may_be_loading_data(driver: Driver, step: RestartHung) -> bool:
    """Return whether etcd computes, reads its database or receives a snapshot. What could not be observed may be so."""
    received = activity.read_disk_usage(f"{step.data}/member/snap")
    before = driver.try_run_probe(step.node, received)
    is_working = driver.try_run_probe(step.node, activity.probe_etcd_activity())
    after = driver.try_run_probe(step.node, received)
    return is_working is not False or before is None or before != after


def await_quorum(driver: Driver, step: s.AwaitQuorum) -> str:
    """Wait until the started members have elected a leader."""
    watches = {node: StartWatch(driver, node, driver.etcd_container_name(node)) for node in step.nodes}
    # Even with a quorum, the final check would fail a server that is still starting, and the run would replace it.
    await_starting_servers(driver, watches)
    called = step.candidate is not None and try_trigger_election(driver, step, step.candidate)
    serves = build_first_healthy_poll(driver, step.nodes, likely=step.node if called else "")
    failures: dict[str, WaitTimeout] = {}

    def describe_members() -> str:
        return _("status of each member:\n") + join_text(
            "\n", (describe_member_and_log(driver, node) for node in step.nodes)
        )

    def has_quorum() -> bool:
        if serves():
            return True
        failures.clear()
        failures.update(
            {node: error for node, watch in watches.items() if (error := watch.poll_for_failure()) is not None}
        )
        if len(watches) - len(failures) < quorum(len(watches)):
            raise WaitTimeout(
                step.node,
                _(
                    "too few of {nodes} stay up for a quorum; {state}",
                    nodes=", ".join(step.nodes),
                    state=describe_members(),
                ),
            )
        return False

    try:
        poll_with_progress(
            driver,
            has_quorum,
            what=_("a leader among {nodes}", nodes=", ".join(step.nodes)),
            timeout=limits.HEALTHY,
            host=step.node,
            interval=limits.POLL_HEALTH,
            longest=limits.POLL_HEALTH,
            describe=describe_members,
        )
    except WaitTimeout as error:
        causes = failures or {
            node: watch.build_slow_start_error() for node, watch in watches.items() if watch.is_starting
        }
        raise _build_no_leader_error(driver, step, error, causes) from error
    driver.moments.setdefault("writable", driver.clock())
    return _("leader elected (election triggered)") if called else _("leader elected")


def _build_no_leader_error(
    driver: Driver, step: s.AwaitQuorum, timeout: WaitTimeout, failures: Mapping[str, WaitTimeout]
) -> WaitTimeout:
    """Return the error of a wait for a leader. Its `failures` and its advice are about the members that have failed."""
    for name, failure in failures.items():
        if name in driver.kubelets.failed:  # etcd has not run there, so its log says nothing
            return WaitTimeout(name, failure.reason, hint=failure.hint).record_failures(failures)
    host = next(iter(failures), step.node)
    logs = format_ssh_command(
        driver, host, driver.runtime_for(host).manual_commands.logs(driver.etcd_container_name(host))
    )
    hint = _(
        "fix the errors that the members report (`{logs}` shows a log), then run the same command again", logs=logs
    )
    if step.else_reset:
        hint += _("; or reset one of them: --survivor NAME")
    if silent := _probe_silent_peer_ports(driver, step.nodes):
        hint = _(
            "the members cannot connect to each other at {addresses}. Allow these in the firewalls between the "
            "hosts, then run the same command again",
            addresses=", ".join(silent),
        )
    if step.nodes == (host,):
        return WaitTimeout(host, failures.get(host, timeout).reason, hint=hint)
    # Members that all run and elect nobody cannot talk to each other. Only the one that has the data is needed.
    causes = failures or {
        node: _leaderless_member_error(driver, node, silent) for node in step.nodes if node != step.node
    }
    return WaitTimeout(host, timeout.reason, hint=hint).record_failures(causes)


def _leaderless_member_error(driver: Driver, node: str, silent: Sequence[str]) -> WaitTimeout:
    if silent:
        return WaitTimeout(node, _("no leader, and no connection to {addresses}", addresses=", ".join(silent)))
    return WaitTimeout(
        node,
        _("no leader: {instance}", instance=describe_instance_and_log(driver, node, driver.etcd_container_name(node))),
    )


def _probe_silent_peer_ports(driver: Driver, names: Sequence[str]) -> list[str]:
    """Return the members' peer ports that were silent before the start, which proved nothing, and still are."""
    silent: set[str] = set()
    for name in names:
        before = [each for each in driver.survey.node(name).ports if each.answer == "silent" and each.name in names]
        again = probe_tcp_ports([(each.name, each.address, each.port) for each in before])
        now = driver.try_run_probe(name, again) if before else ()
        silent.update(f"{each.address}:{each.port}" for each in now or () if each.answer == "silent")
    return sorted(silent)


def start_and_check_dependents(driver: Driver, step: s.StartDependents) -> str:
    """Start the containers that the run stopped, and check that they stay up."""
    reader, directory = driver.reader(step.node), driver.survey.fleet.etcd.snapshots
    progress, listing = read_restore_progress(step.paths), glance_at_snapshot_dir(directory)
    if step.names == (s.ROLLING,):  # the usual case of a recovery, which saves a round trip
        reader.prefetch([progress, listing])
    stopped = reader.read(progress).stopped
    names = [name for name in step.names if name in stopped]
    if not names:
        return _("none was running")
    if s.ROLLING in names and reader.run_batch([listing])[0].exit_code == TIMED_OUT:
        # The runtime would wait for that mount without end. `check` reports the stopped container.
        names.remove(s.ROLLING)
        driver.events.note(
            _(
                "{node}: {container} stays stopped, because {directory} does not respond",
                node=step.node,
                container=s.ROLLING,
                directory=directory,
            )
        )
        if not names:
            return _("none was started")
    # Start the snapshot container last, after everything else is up.
    names.sort(key=lambda name: name == s.ROLLING)
    start_dependents(driver, step, names)
    if runtime_name_of(driver.survey.fleet, driver.host(step.node)) == "static-pod":
        return _("{instance}, restarted", instance=", ".join(names))  # the run's last check looks at them
    probe = driver.runtime_for(step.node).dependents(names)
    before = {each.name: each for each in driver.run_probe(step.node, probe)}
    driver.sleep(limits.SETTLE)
    after = {each.name: each for each in driver.run_probe(step.node, probe)}
    unhealthy = [n for n in names if n not in after or not after[n].has_stayed_up_since(before.get(n))]
    if unhealthy:
        description = describe_instance_and_log(driver, step.node, unhealthy[0])
        raise CommandFailed(
            step.node,
            _("{unhealthy} did not stay up: {details}", unhealthy=", ".join(unhealthy), details=description),
            exit_code=1,
        )
    return _("{names} running", names=", ".join(names))


def await_api_server(driver: Driver, step: s.AwaitApiServer) -> str:
    """Wait until the host's API server is ready, or is found to be one that cannot be queried."""
    last_down = driver.clock()

    def poll_api_server() -> ApiServer | None:
        nonlocal last_down
        server = driver.run_probe(step.node, query_api_server())
        if server.ready is False and not server.starting and not server.delayed.names:
            raise CommandFailed(step.node, _("the kubelet does not run, so the API server cannot start"), exit_code=1)
        if server.ready is False:
            last_down = driver.clock()
        # A starting API server also turns queries away for a moment, which looks like one that cannot be queried.
        return server if server.ready or driver.clock() - last_down >= limits.SOON else None

    back_off = limits.KUBELET_BACK_OFF if step.node in driver.kubelets.spared else 0
    server = wait_until(
        poll_api_server,
        what=_("the API server to be ready"),
        timeout=back_off + limits.SERVER * driver.survey.fleet.ssh.timeout_factor,
        host=step.node,
        logs=format_ssh_command(driver, step.node, "tail -n 20 /var/log/pods/kube-system_kube-apiserver*/*/*.log"),
        sleep=driver.sleep,
        clock=driver.clock,
    )
    return server.reason or _("API server ready")


def failed_on_recreated_containers(failures: Mapping[str, FleetRecoverError]) -> bool:
    """Return whether steps have failed, and only because units had made containers that the plan does not know.

    A unit of Type=simple counts as started before its container exists. It is stopped by now, so a new plan will hold.
    """
    codes = {each.exit_code if isinstance(each, CommandFailed) else None for each in failures.values()}
    return codes == {units.MADE_ANEW}


def unblock_held_units(driver: Driver, hold_stage: s.Stage) -> None:
    """Unblock the units of a stage that ended before anything was stopped. Failures are reported, not raised."""
    for step in hold_stage.steps:
        if isinstance(step, s.HoldUnit):
            where = (step.node, step.paths, step.data)
            driver.run_step(s.ReleaseUnit(*where, unit=step.unit, name="", starts=False, remakes=False, waits=False))
