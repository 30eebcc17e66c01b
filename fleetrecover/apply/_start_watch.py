"""Watch a newly started etcd, so that a wait for it ends as soon as it has failed."""

from __future__ import annotations

from fleetrecover import limits
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log, format_ssh_command, read_last_log_records
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.output import LogLevel, LogRecord, extract_log_message
from fleetrecover.language import _
from fleetrecover.remote import RECONNECT_POLICY, WaitTimeout
from fleetrecover.runtime import InstanceState


class StartWatch:
    """Polls one instance.

    One probe is not enough: a unit or kubelet starts etcd with a delay, and until then the state and log are the old ones.
    """

    def __init__(self, driver: Driver, node: str, container: str) -> None:
        self._driver, self._node, self._container = driver, node, container
        self._lost = driver.new_lost_host_wait()
        self._crashes: set[tuple[LogRecord, ...]] = set()
        self._fatal = ""
        self._exited_at: float | None = None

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
        return self._build_exit_error() if self._has_exited(state) else None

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
        logs = format_ssh_command(driver, node, driver.runtime_for(node).hand.logs(self._container))
        return WaitTimeout(
            node,
            _("etcd keeps exiting: {instance}", instance=instance),
            hint=_("fix the cause (`{logs}` shows the log), then run the same command again", logs=logs),
        )
