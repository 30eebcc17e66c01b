"""Handlers for the steps that start etcd, its unit and the containers that depend on it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from fleetrecover import limits, steps as s
from fleetrecover.apply._start_watch import StartWatch
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import (
    describe_instance,
    describe_member,
    is_ours,
    launch,
    link_wal_dir,
    remove_ours,
    ssh_command,
)
from fleetrecover.apply.waiting import call_election, first_healthy, wait, wait_healthy
from fleetrecover.cluster.members import quorum
from fleetrecover.commands import units
from fleetrecover.commands.evidence import ports
from fleetrecover.commands.kubernetes import ApiServer, api_server
from fleetrecover.commands.restore import restore_state
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.language import _, formatted, joined
from fleetrecover.remote import WaitTimeout, wait_until


def release_unit(driver: Driver, step: s.ReleaseUnit) -> str:
    """Let a systemd unit start again."""
    started = units.STARTED in driver.act(step, step.release(driver.rt(step.node))).text.split()
    if step.waits:
        wait_healthy(driver, step.node, step.name)
    return _("{unit}, started", unit=step.unit) if started else step.unit


def start_original(driver: Driver, step: s.StartOriginal) -> str:
    """Start a member's own etcd."""
    if step.replaces is not None:
        state = driver.read(step.node, driver.rt(step.node).state(step.replaces))
        if state is not None and state.id != step.container_id:
            remove_ours(driver, step, step.replaces)
    link_wal_dir(driver, step)
    driver.update(step, step.start(driver.rt(step.node)))
    driver.clients.pop(step.node, None)
    if step.candidate is not None:
        call_election(driver, step, step.candidate)
    if step.waits_for == "health":
        wait_healthy(driver, step.node, step.name)
        driver.moments.setdefault("writable", driver.clock())
    return _("{instance}, restart policy {restart_policy}", instance=step.name, restart_policy=step.restart_policy)


def start_rebuilt(driver: Driver, step: s.StartRebuilt) -> str:
    """Start an etcd whose definition had to be rebuilt."""
    # With --force-new-cluster, every restart of this etcd would drop the other members.
    driver.rt(step.node).check_no_force(step.spec)
    link_wal_dir(driver, step)
    if not is_ours(driver, step, step.name):
        launch(driver, step, step.name, driver.rt(step.node).autostarting(step.spec, step.restart_policy))
    else:
        driver.act(step, driver.rt(step.node).start(step.name))
    wait_healthy(driver, step.node, step.name)
    driver.moments.setdefault("writable", driver.clock())
    return _("{instance}, rebuilt: {reason}", instance=step.name, reason=step.reason)


def start_new(driver: Driver, step: s.StartNew) -> str:
    """Start an etcd whose definition was derived from another member's."""
    rt = driver.rt(step.node)
    rt.check_no_force(step.spec)
    link_wal_dir(driver, step)
    if not is_ours(driver, step, step.name):
        launch(driver, step, step.name, rt.autostarting(step.spec, step.restart_policy))
    else:
        driver.act(step, rt.start(step.name))
    driver.clients[step.node] = rt.ctl_of(step.spec, step.name)
    if step.waits_for == "health":
        wait_healthy(driver, step.node, step.name)
    return formatted("{}: {}", step.name, step.reason)


def reopen(driver: Driver, step: s.Reopen) -> str:
    """Restart a joined member whose client port is still closed."""
    driver.clients[step.node] = driver.rt(step.node).ctl_of(step.spec, step.name)
    if driver.try_read(step.node, driver.ctl(step.node).status()) is not None:
        return _("accepts clients")
    driver.act(step, step.restart(driver.rt(step.node)))
    wait_healthy(driver, step.node, step.name)
    return _("{instance}, restarted", instance=step.name)


def await_quorum(driver: Driver, step: s.AwaitQuorum) -> str:
    """Wait until the started members have elected a leader."""
    called = step.candidate is not None and call_election(driver, step, step.candidate)
    serves = first_healthy(driver, step.nodes, likely=step.node if called else "")
    watches = {node: StartWatch(driver, node, driver.container(node)) for node in step.nodes}
    failures: dict[str, WaitTimeout] = {}

    def describe() -> str:
        return _("status of each member:\n") + joined("\n", (describe_member(driver, node) for node in step.nodes))

    def has_quorum() -> bool:
        if serves():
            return True
        failures.clear()
        failures.update({node: error for node, watch in watches.items() if (error := watch.failure()) is not None})
        if len(watches) - len(failures) < quorum(len(watches)):
            raise WaitTimeout(
                step.node,
                _("too few of {nodes} stay up for a quorum; {state}", nodes=", ".join(step.nodes), state=describe()),
            )
        return False

    try:
        wait(
            driver,
            has_quorum,
            what=_("a leader among {nodes}", nodes=", ".join(step.nodes)),
            timeout=limits.HEALTHY,
            host=step.node,
            interval=limits.POLL_HEALTH,
            longest=limits.POLL_HEALTH,
            describe=describe,
        )
    except WaitTimeout as error:
        raise _no_leader(driver, step, error, failures) from error
    driver.moments.setdefault("writable", driver.clock())
    return _("leader elected (election triggered)") if called else _("leader elected")


def _no_leader(
    driver: Driver, step: s.AwaitQuorum, timeout: WaitTimeout, failures: Mapping[str, WaitTimeout]
) -> WaitTimeout:
    """Return the error of a wait for a leader. Its `failures` and its advice are about the members that have failed."""
    host = next(iter(failures), step.node)
    logs = ssh_command(driver, host, driver.rt(host).hand.logs(driver.container(host)))
    hint = _(
        "fix the errors that the members report (`{logs}` shows a log), then run the same command again", logs=logs
    )
    if step.else_reset:
        hint += _("; or reset one of them: --survivor NAME")
    if silent := _silent_peer_ports(driver, step.nodes):
        hint = _(
            "the members cannot connect to each other at {addresses}. Allow these in the firewalls between the "
            "hosts, then run the same command again",
            addresses=", ".join(silent),
        )
    if step.nodes == (host,):
        return WaitTimeout(host, failures.get(host, timeout).reason, hint=hint)
    # Members that all run and elect nobody cannot talk to each other. Only the one that has the data is needed.
    causes = failures or {node: _without_leader(driver, node, silent) for node in step.nodes if node != step.node}
    return WaitTimeout(host, timeout.reason, hint=hint).after(causes)


def _without_leader(driver: Driver, node: str, silent: Sequence[str]) -> WaitTimeout:
    if silent:
        return WaitTimeout(node, _("no leader, and no connection to {addresses}", addresses=", ".join(silent)))
    return WaitTimeout(
        node, _("no leader: {instance}", instance=describe_instance(driver, node, driver.container(node)))
    )


def _silent_peer_ports(driver: Driver, names: Sequence[str]) -> list[str]:
    """Return the members' peer ports that were silent before the start, which proved nothing, and still are."""
    silent: set[str] = set()
    for name in names:
        before = [each for each in driver.survey.node(name).ports if each.answer == "silent" and each.name in names]
        again = ports([(each.name, each.address, each.port) for each in before])
        now = driver.try_read(name, again) if before else ()
        silent.update(f"{each.address}:{each.port}" for each in now or () if each.answer == "silent")
    return sorted(silent)


def start_dependents(driver: Driver, step: s.StartNeighbours) -> str:
    """Start the containers that the run stopped, and check that they stay up."""
    stopped = driver.read(step.node, restore_state(step.paths)).stopped
    names = [name for name in step.names if name in stopped]
    if not names:
        return _("none was running")
    # Start the snapshot container last, after everything else is up.
    names.sort(key=lambda name: name == s.ROLLING)
    driver.act(step, driver.rt(step.node).start_neighbours(names))
    probe = driver.rt(step.node).neighbours(names)
    before = {each.name: each for each in driver.read(step.node, probe)}
    driver.sleep(limits.SETTLE)
    after = {each.name: each for each in driver.read(step.node, probe)}
    unhealthy = [n for n in names if n not in after or not after[n].stayed_since(before.get(n))]
    if unhealthy:
        description = describe_instance(driver, step.node, unhealthy[0])
        raise CommandFailed(
            step.node,
            _("{unhealthy} did not stay up: {details}", unhealthy=", ".join(unhealthy), details=description),
            exit_code=1,
        )
    return _("{names} running", names=", ".join(names))


def await_api_server(driver: Driver, step: s.AwaitApiServer) -> str:
    """Wait until the host's API server is ready, or is found to be one that cannot be queried."""
    last_down = driver.clock()

    def responding() -> ApiServer | None:
        nonlocal last_down
        server = driver.read(step.node, api_server())
        if server.ready is False:
            last_down = driver.clock()
        # A starting API server also turns queries away for a moment, which looks like one that cannot be queried.
        return server if server.ready or driver.clock() - last_down >= limits.SOON else None

    server = wait_until(
        responding,
        what=_("the API server to be ready"),
        timeout=limits.SERVER * driver.survey.fleet.ssh.stretch,
        host=step.node,
        logs=ssh_command(driver, step.node, "tail -n 20 /var/log/pods/kube-system_kube-apiserver*/*/*.log"),
        sleep=driver.sleep,
        clock=driver.clock,
    )
    return server.reason or _("API server ready")


def is_remade(failures: Mapping[str, FleetRecoverError]) -> bool:
    """Return whether steps have failed, and only because units had made containers that the plan does not know.

    A unit of Type=simple counts as started before its container exists. It is stopped by now, so a new plan will hold.
    """
    codes = {each.exit_code if isinstance(each, CommandFailed) else None for each in failures.values()}
    return codes == {units.MADE_ANEW}


def let_go(applier: Driver, held: s.Stage) -> None:
    """Unblock the units of a stage that ended before anything was stopped. Failures are reported, not raised."""
    for step in held.steps:
        if isinstance(step, s.HoldUnit):
            where = (step.node, step.paths, step.data, step.unit)
            applier.step(s.ReleaseUnit(*where, "", starts=False, remakes=False, waits=False))
