"""Restart a kubelet only if it should come back, and kill an API server only if it has no etcd.

A kubelet that has run for months may fail at its next start, and then nothing starts etcd on its host. Apart from the fence,
which may have no other way to stop etcd, every restart takes a `_restart_turn`.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import format_ssh_command
from fleetrecover.apply.waiting import answers_linearizable_read
from fleetrecover.cluster.instances import own_container
from fleetrecover.diagnosis.kubernetes import KUBELET
from fleetrecover.errors import CommandFailed, RemoteError
from fleetrecover.language import _
from fleetrecover.remote import WaitTimeout, probe_hosts, wait_until
from fleetrecover.runtime import manual, runtime_name_of
from fleetrecover.shell import kubelet
from fleetrecover.shell.base import WAITING
from fleetrecover.shell.causes import read_launcher_state
from fleetrecover.shell.codes import KUBELET_LOST
from fleetrecover.shell.kubernetes import read_delayed_components, restart_delayed_containers
from fleetrecover.util.background import start_in_background

Start = s.StartOriginal | s.PutContainerBack


@contextmanager
def restart_kubelets_meanwhile(driver: Driver, starts: Sequence[s.Step]) -> Iterator[Callable[[], None]]:
    """While the block runs, restart the kubelets that these starts would wait for, and kill their API servers.

    Yields a function that waits until every host has had its turn. No turn begins after the block has ended.
    """
    has_ended = threading.Event()

    def restart_in_turn() -> None:
        for step in starts:
            if has_ended.is_set():
                return
            try:
                _restart_kubelet_if_it_will_wait(driver, step)
            except RemoteError as error:  # the member's start meets the same fault, and decides what follows
                driver.events.note(error.message)

    try:
        yield start_in_background(restart_in_turn)
    finally:
        has_ended.set()


def _restart_kubelet_if_it_will_wait(driver: Driver, step: s.Step) -> None:
    if not driver.try_run_probe(step.node, kubelet.will_kubelet_wait()) or _has_quorum(driver):
        return
    with _restart_turn(driver, step.node) as may_restart:
        if may_restart:
            restart = kubelet.restart_kubelet_for_etcd(kills_api_server=True)
            driver.run_action(step, replace(restart, touches_no_data=True))


def hand_to_kubelet(driver: Driver, step: Start) -> None:
    """Give etcd's manifest to the kubelet, if there is one. Members with the initial corruption check take turns.

    Such a member listens at once, but answers its peers only after it has asked each for a hash. Two that start together
    wait for each other, for 5 s and two election timeouts a peer (etcd's server/embed/etcd.go, and etcdserver/corrupt.go).
    """
    own = own_container(driver.survey, driver.survey.node(step.node))
    if own is not None and own.config is not None and own.config.has_initial_corruption_check:
        if step.ends_api_servers_on and step.node not in step.ends_api_servers_on:
            driver.sleep(limits.YIELD_TURN)
        # A host that is lost during its turn must not keep the others down. test_a_turn_that_never_ends_stops_no_other_member
        with take_turn(driver.start_turn):
            _start_pod_despite_api_servers(driver, step)
    elif step.ends_api_servers_on:
        _start_pod_despite_api_servers(driver, step)


def _start_pod_despite_api_servers(driver: Driver, step: Start) -> None:
    """Unless the kubelet starts the pod at once, restart it and kill the API servers that it may wait for."""

    def is_kubelet_waiting(timeout: int = limits.PROMPT_KUBELET) -> bool:
        offer = driver.runtime_for(step.node).offer(step.container_id, step.name, timeout)
        return offer is not None and WAITING in driver.run_action_with_retries(step, offer).text.split()

    timeout = limits.NEXT_KUBELET if driver.kubelets.has_waited else limits.PROMPT_KUBELET
    if not is_kubelet_waiting(timeout) or not step.ends_api_servers_on:
        return
    if step.node in driver.kubelets.failed:
        raise driver.kubelets.failed[step.node]
    with _restart_turn(driver, step.node) as may_restart:
        if not may_restart:
            return
        kills = step.node in step.ends_api_servers_on and not _has_quorum(driver)
        # A host without an API server needs the restart too, because one that is starting keeps an old kubelet waiting.
        driver.run_action(step, kubelet.restart_kubelet_for_etcd(kills_api_server=kills))
    driver.kubelets.has_waited = True
    # Through a load balancer, a kubelet may wait for another host's API server. Beside a restarted kubelet, that is a new one.
    others = [host for host in step.ends_api_servers_on if host not in driver.kubelets.restarted]
    if not is_kubelet_waiting() or not others:
        return
    for host in others:
        there = replace(step, node=host, paths=driver.run_paths_on(step, host))
        try:
            # Only a restart would end the back-off that follows the kill.
            if not _find_reason_against_restart(driver, host) and not _has_quorum(driver):
                driver.run_action(there, kubelet.kill_api_server())
        except RemoteError as error:  # another host's fault must not keep this member down
            driver.events.note(error.message)
    is_kubelet_waiting()  # the turn lasts until this member answers its peers


def _has_quorum(driver: Driver) -> bool:
    """Return whether any member serves at this moment. Members start in turn, so a quorum can return within a stage."""
    hosts = [node.host for node in driver.survey.nodes if node.is_accessible and driver.can_query_etcd(node.name)]
    return any(answer is True for answer in probe_hosts(hosts, lambda host: _serves(driver, host.name)).values())


def _serves(driver: Driver, node: str) -> bool:
    # The read waits for an election, which only an etcd that runs can finish.
    status = driver.try_run_probe(node, driver.etcdctl_for(node).query_status(limits.STATUS_SOON))
    return status is not None and answers_linearizable_read(driver, node, timeout=limits.STATUS_SOON)


def await_etcd_pod(driver: Driver, step: s.AwaitPod) -> None:
    """Wait for a kubelet that delays etcd's pod. Only a restart ends its back-off, which is otherwise waited out."""
    containers = kubelet.list_pod_containers("etcd")
    earlier = driver.run_probe(step.node, containers)
    with _restart_turn(driver, step.node) as may_restart:
        if may_restart:
            driver.run_action(step, kubelet.restart_kubelet_for_etcd(kills_api_server=False))

    def has_started() -> bool:
        if driver.reader(step.node, waits=False).read(containers).has_started_since(earlier):
            return True
        if (failure := _query_kubelet_failure(driver, step.node)) is not None:
            driver.kubelets.failed[step.node] = failure
            raise failure
        return False

    def describe_kubelet() -> str:
        launcher = driver.try_run_probe(step.node, read_launcher_state([KUBELET]))
        return launcher.error if launcher is not None else ""

    try:
        wait_until(
            has_started,
            what=_("the kubelet to start etcd"),
            timeout=limits.SLOW_POD + (0 if may_restart else limits.KUBELET_BACK_OFF),
            host=step.node,
            describe=describe_kubelet,
            sleep=driver.sleep,
            clock=driver.clock,
        )
    except WaitTimeout as error:  # its advice is about etcd's log, and no etcd has run
        raise WaitTimeout(step.node, error.reason, hint=driver.kubelets.spared.get(step.node)) from error
    if may_restart:
        driver.events.note(_("{node}: the kubelet started etcd only after it was restarted", node=step.node))


def start_dependents(driver: Driver, step: s.Step, names: Sequence[str]) -> None:
    """Start etcd's dependents. Static pods are ended instead, and a new kubelet starts them without a back-off."""
    driver.run_action(step, driver.runtime_for(step.node).start_dependents(names))
    if runtime_name_of(driver.survey.fleet, driver.host(step.node)) != "static-pod":
        return
    try:
        _restart_running_kubelet(driver, step)
    except (
        CommandFailed
    ) as error:  # etcd serves whether or not the kubelet returns, so that is left to the run's last check
        driver.events.note(error.message)


def end_restart_delay(driver: Driver, step: s.StartDelayed) -> str:
    """Start the control plane components that wait for their next start."""
    delayed = driver.run_probe(step.node, read_delayed_components(step.names))
    if delayed.by_docker:
        driver.run_action(step, restart_delayed_containers(delayed.by_docker))
    # No process has the component's name, but it may run under another, such as hyperkube.
    pods = (driver.try_run_probe(step.node, kubelet.list_pod_containers(name)) for name in delayed.by_kubelet)
    is_delayed = any(pod is None or not pod.is_running for pod in pods)
    if is_delayed and not _restart_running_kubelet(driver, step):
        return _("the kubelet was not restarted")
    return ", ".join(step.names)


def _restart_running_kubelet(driver: Driver, step: s.Step) -> bool:
    with _restart_turn(driver, step.node) as may_restart:
        if may_restart:
            driver.run_action(step, kubelet.restart_running_kubelet())
    return may_restart


@contextmanager
def _restart_turn(driver: Driver, node: str) -> Iterator[bool]:
    """Yield whether the block may restart the node's kubelet, and record the result.

    Hosts often share what makes a kubelet fail, so each restart waits for the result of the one before.
    """
    kubelets = driver.kubelets
    with take_turn(kubelets.turn):
        if reason := _find_reason_against_restart(driver, node):
            _spare_kubelet(driver, node, reason)
            yield False
            return
        try:
            yield True
        except CommandFailed as error:
            if error.exit_code != KUBELET_LOST:
                raise
            kubelets.failed[node] = _build_kubelet_error(driver, node, error.stderr)
            raise kubelets.failed[node] from error
        kubelets.spared.pop(node, None)
        kubelets.restarted.append(node)


@contextmanager
def take_turn(lock: threading.Lock) -> Iterator[None]:
    """Run the block after those of the other hosts, or after START_TURN."""
    has_turn = lock.acquire(timeout=limits.START_TURN)
    try:
        yield
    finally:
        if has_turn:
            lock.release()


def _find_reason_against_restart(driver: Driver, node: str) -> str:
    """Return why the node's kubelet may not come back from a restart; empty if it should."""
    kubelets = driver.kubelets
    # A restart is watched for a moment only, and the kubelet may have failed since.
    watched = map(driver.host, dict.fromkeys(kubelets.restarted))
    for name, failure in probe_hosts(watched, lambda host: _query_kubelet_failure(driver, host.name)).items():
        if failure is not None:
            kubelets.failed.setdefault(name, failure)
    if kubelets.failed:
        return _("the kubelet on {node} has failed after its restart", node=next(iter(kubelets.failed)))
    return driver.run_probe(node, kubelet.read_kubelet_change())


def _query_kubelet_failure(driver: Driver, node: str) -> CommandFailed | None:
    launcher = driver.try_run_probe(node, read_launcher_state([KUBELET]))
    if launcher is None or launcher.state != "failing":
        return None
    return _build_kubelet_error(driver, node, _("the kubelet has failed: {error}", error=launcher.error))


def _build_kubelet_error(driver: Driver, node: str, reason: str) -> CommandFailed:
    start = format_ssh_command(driver, node, manual.start_unit(KUBELET))
    hint = _("fix the kubelet's error and start it with `{start}`, then run the same command again", start=start)
    return CommandFailed(node, reason, exit_code=KUBELET_LOST, hint=hint)


def _spare_kubelet(driver: Driver, node: str, reason: str) -> None:
    """Record for the run's ending that a kubelet is not restarted, and say so once."""
    if node in driver.kubelets.spared or node in driver.kubelets.failed:
        return
    advice = _(
        "The kubelet on {node} was not restarted, because it might not start again: {reason}", node=node, reason=reason
    )
    if not driver.kubelets.failed:  # otherwise the failed one comes first, and this one may share its fault
        advice += _(
            ". It can delay a pod by up to {minutes} minutes. Check its settings, then restart it with `{restart}`",
            minutes=limits.KUBELET_BACK_OFF // 60,
            restart=format_ssh_command(driver, node, manual.restart_unit(KUBELET)),
        )
    driver.kubelets.spared[node] = advice
    driver.events.note(advice)
