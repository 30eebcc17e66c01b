"""Wait for an etcd to become healthy, and stop waiting when it has crashed."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log, format_ssh_command, read_last_log_records
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.output import LogLevel, LogRecord, extract_log_message
from fleetrecover.language import _, format_text
from fleetrecover.remote import RECONNECT_POLICY, WaitTimeout, probe_hosts, wait_until
from fleetrecover.runtime import InstanceState
from fleetrecover.shell import activity, election
from fleetrecover.shell.election import ElectionCandidate
from fleetrecover.util.signals import raise_if_impatient


def answers_linearizable_read(driver: Driver, node: str, *, timeout: int = limits.STATUS) -> bool:
    """Return whether the node's etcd answers a linearizable read. Without a leader, skip the read: it would take 8 s."""
    reader, ctl = driver.reader(node, waits=False), driver.etcdctl_for(node)
    status = ctl.query_status(timeout, insist=True)
    try:
        reader.prefetch([status, ctl.query_health().only_after_success()])
        return reader.read(status).leader != 0 and reader.read(ctl.query_health())
    except FormatError, RemoteError:
        return False


def poll_with_progress[T](
    driver: Driver, probe: Callable[[], T | None], *, what: str, timeout: float, host: str, **poll_options: Any
) -> T:
    """Poll until `probe` returns a value, and report progress during a long wait.

    etcd reads its whole database at every start, so the wait outlasts `timeout` while the etcd on `host` is working. An etcd that
    is busy turning clients away is working too, so the size of the database still limits the wait. It also outlasts a reboot
    of `host`.
    """
    begun, reported_at = driver.clock(), driver.clock()
    timeout *= driver.survey.fleet.ssh.timeout_factor
    size = max((node.db.size for node in driver.survey.nodes if node.db is not None), default=0)

    def is_making_progress() -> bool:
        elapsed = driver.clock() - begun
        try:
            is_working = driver.reader(host, waits=False).read(activity.probe_etcd_activity())
        except RemoteError as error:
            return RECONNECT_POLICY.retry_on(error) and elapsed < driver.reconnect_policy.tries.total
        return is_working and elapsed < limits.disk_io_timeout(size, 0)

    def report_wait(seen: str) -> None:
        nonlocal reported_at
        raise_if_impatient()
        if seen and driver.clock() - reported_at >= limits.TELL_AGAIN:  # the wait itself is reported with its step
            reported_at = driver.clock()
            lost = format_text("; {}", seen)
            driver.events.note(
                _(
                    "waiting for {subject} ({details:.0f} s elapsed, timeout {timeout:g} s){lost}",
                    subject=what,
                    details=reported_at - begun,
                    timeout=timeout,
                    lost=lost,
                )
            )

    logs = format_ssh_command(
        driver, host, driver.runtime_for(host).manual_commands.logs(driver.etcd_container_name(host))
    )
    return wait_until(
        probe,
        what=what,
        timeout=timeout,
        host=host,
        on_poll=report_wait,
        logs=logs,
        progressing=is_making_progress,
        sleep=driver.sleep,
        clock=driver.clock,
        **poll_options,
    )


def build_first_healthy_poll(driver: Driver, nodes: Sequence[str], likely: str = "") -> Callable[[], str | None]:
    """Return a poll function that gives the first of these newly started nodes to answer a linearizable read.

    Its first call queries only `likely`, if that is given.
    """
    begun, asked = driver.clock(), [likely] if likely else nodes

    def find_healthy_node() -> str | None:
        nonlocal asked
        timeout = limits.STATUS_SOON if driver.clock() - begun < limits.SOON else limits.STATUS
        found = probe_hosts(
            map(driver.host, asked), lambda host: answers_linearizable_read(driver, host.name, timeout=timeout)
        )
        asked = nodes
        return next((name for name, healthy in found.items() if healthy is True), None)

    return find_healthy_node


def try_trigger_election(driver: Driver, step: s.Step, candidate: ElectionCandidate) -> bool:
    """Make a newly started member start an election, and return whether that worked. If not, its election timer will."""
    try:
        output = driver.run_action(step, election.trigger_election(candidate)).text.strip()
    except RemoteError as error:
        output = error.message
    if output == election.CALLED:
        return True
    driver.events.note(
        _(
            "{node}: could not trigger an election ({details}); waiting for the election timeout",
            node=step.node,
            details=output or _("no answer"),
        )
    )
    return False


def wait_healthy(driver: Driver, node: str, container: str) -> None:
    """Wait until the node's etcd has quorum. If it crashes or times out, the error gives its last known state."""
    watch = StartWatch(driver, node, container)
    await_starting_servers(driver, {node: watch})
    serves = build_first_healthy_poll(driver, [node])

    def is_healthy() -> bool:
        if serves():
            return True
        watch.raise_if_failed()
        return False

    poll_with_progress(
        driver,
        is_healthy,
        what=_("etcd on {node} to answer a linearizable read", node=node),
        timeout=limits.HEALTHY,
        host=node,
        interval=limits.POLL_HEALTH,
        longest=limits.POLL_HEALTH,
        describe=lambda: describe_instance_and_log(driver, node, container),
    )


def await_starting_servers(driver: Driver, watches: Mapping[str, StartWatch]) -> None:
    """Wait up to SERVER until each k3s or RKE2 server has failed, or its etcd listens. Only then may HEALTHY begin.

    RKE2 imports its image archives before it starts etcd, which can take minutes. k3s hangs so on a damaged database.
    """
    deadline = driver.clock() + limits.SERVER * driver.survey.fleet.ssh.timeout_factor
    pending = [watch for watch in watches.values() if watch.is_starting]
    while pending and driver.clock() < deadline:
        raise_if_impatient()
        pending = [watch for watch in pending if watch.poll_for_failure() is None and watch.is_starting]
        if pending:
            driver.sleep(limits.POLL)


class StartWatch:
    """Watches a newly started etcd, so that a wait for it ends as soon as it has failed.

    One probe is not enough: a unit or kubelet starts etcd with a delay, and until then the state and log are the old ones.
    """

    def __init__(self, driver: Driver, node: str, container: str) -> None:
        self._driver, self._node, self._container = driver, node, container
        self._lost = driver.new_lost_host_wait()
        self._crashes: set[tuple[LogRecord, ...]] = set()
        self._fatal = ""
        self._exited_at: float | None = None
        self._awaits_listener = k3s_or_rke2_server_of(driver.survey, driver.survey.node(node)) is not None
        self._restarts, self._was_restarting = 0, False
        self._tell_at: float | None = driver.clock() + limits.JUST_STARTED

    @property
    def is_starting(self) -> bool:
        """Whether it is a k3s or RKE2 server whose etcd has not listened yet, and whose service does not keep exiting."""
        return self._awaits_listener and self._restarts < limits.CRASHES

    def raise_if_failed(self) -> None:
        """Poll once, and raise the error of `poll_for_failure`."""
        if (failure := self.poll_for_failure()) is not None:
            raise failure

    def poll_for_failure(self) -> WaitTimeout | None:
        """Poll once. Return the error if etcd has exited for good or is crash-looping, or if its host is given up."""
        driver, node = self._driver, self._node
        try:
            state = driver.reader(node, waits=False).read(driver.runtime_for(node).state(self._container))
        except (FormatError, RemoteError) as error:
            self._exited_at = None
            if (
                isinstance(error, RemoteError)
                and RECONNECT_POLICY.retry_on(error)
                and not self._lost.should_wait_longer(error)
            ):
                return WaitTimeout(node, error.reason, hint=error.hint)
            return None
        self._lost.mark_responding(node)
        if state is not None and self.is_starting:
            self._follow_server_start(state)
        cause = driver.kubelets.failed.get(node)
        if cause is not None and (state is None or state.status != "running"):
            return WaitTimeout(node, cause.reason, hint=cause.hint)
        return self._build_exit_error() if self._has_exited(state) else None

    def build_slow_start_error(self) -> WaitTimeout:
        instance = describe_instance_and_log(self._driver, self._node, self._container)
        return WaitTimeout(self._node, _("its etcd has never listened: {instance}", instance=instance))

    def _follow_server_start(self, state: InstanceState) -> None:
        is_restarting = state.status == "restarting"
        if is_restarting and not self._was_restarting:
            self._restarts += 1
        self._was_restarting = is_restarting
        if not state.is_running:
            return
        self._awaits_listener = state.lacks_listener
        if state.lacks_listener and self._tell_at is not None and self._driver.clock() >= self._tell_at:
            self._tell_at = None
            self._driver.events.note(
                _(
                    "{node}: {service} is still starting, and has not started etcd yet. Waiting up to {seconds:g} s",
                    node=self._node,
                    service=self._container,
                    seconds=limits.SERVER * self._driver.survey.fleet.ssh.timeout_factor,
                )
            )

    def _has_exited(self, state: InstanceState | None) -> bool:
        if state is None or not (state.has_exited or state.status == "restarting"):
            self._exited_at = None
            return False
        records = read_last_log_records(self._driver, self._node, self._container)
        fatal = [record for record in records if record.level is LogLevel.FATAL]
        if fatal:
            self._crashes.add(tuple(records))
            self._fatal = extract_log_message(fatal[-1].text)
        if not state.has_exited:
            self._exited_at = None
        elif self._exited_at is None:
            self._exited_at = self._driver.clock()
        grace = limits.CRASHED if fatal else limits.SOON
        stays_down = self._exited_at is not None and self._driver.clock() - self._exited_at >= grace
        return len(self._crashes) >= limits.CRASHES or stays_down

    def _build_exit_error(self) -> WaitTimeout:
        driver, node = self._driver, self._node
        instance = describe_instance_and_log(driver, node, self._container)
        if self._fatal not in instance:  # it has been restarted since, and logged other lines
            instance = self._fatal
        logs = format_ssh_command(driver, node, driver.runtime_for(node).manual_commands.logs(self._container))
        return WaitTimeout(
            node,
            _("etcd keeps exiting: {instance}", instance=instance),
            hint=_("fix the cause (`{logs}` shows the log), then run the same command again", logs=logs),
        )
