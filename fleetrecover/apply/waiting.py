"""Wait for an etcd to become healthy, and stop waiting when it has crashed."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from fleetrecover import limits, steps as s
from fleetrecover.apply._start_watch import StartWatch
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance, ssh_command
from fleetrecover.commands import activity, election
from fleetrecover.commands.election import ElectionCandidate
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.language import _, formatted
from fleetrecover.remote import RECONNECT_POLICY, look_at, wait_until

T = TypeVar("T")


def is_healthy(driver: Driver, node: str, *, timeout: int = limits.STATUS) -> bool:
    """Return whether the node's etcd answers a linearizable read. Without a leader, skip the read: it would take 8 s."""
    reader, ctl = driver.reader(node, waits=False), driver.ctl(node)
    status = ctl.status(timeout, insist=True)
    try:
        reader.foresee([status, ctl.health().after_good()])
        return reader.read(status).leader != 0 and reader.read(ctl.health())
    except (FormatError, RemoteError):
        return False


def wait(driver: Driver, probe: Callable[[], T | None], *, what: str, timeout: float, host: str, **how: Any) -> T:
    """Poll until `probe` returns a value, and report progress during a long wait.

    etcd reads its whole database at every start, so the wait outlasts `timeout` while the etcd on `host` is working. An etcd that
    is busy turning clients away is working too, so the size of the database still limits the wait. It also outlasts a reboot
    of `host`.
    """
    begun, reported_at = driver.clock(), driver.clock()
    timeout *= driver.survey.fleet.ssh.stretch
    size = max((node.db.size for node in driver.survey.nodes if node.db is not None), default=0)

    def progressing() -> bool:
        elapsed = driver.clock() - begun
        try:
            is_working = driver.reader(host, waits=False).read(activity.etcd_is_working())
        except RemoteError as error:
            return RECONNECT_POLICY.retry_on(error) and elapsed < driver.reconnect.tries.total
        return is_working and elapsed < limits.for_bytes(size, 0)

    def tell(seen: str) -> None:
        nonlocal reported_at
        if seen and driver.clock() - reported_at >= limits.TELL_AGAIN:  # the wait itself is reported with its step
            reported_at = driver.clock()
            lost = formatted("; {}", seen)
            driver.events.note(
                _(
                    "waiting for {subject} ({details:.0f} s elapsed, timeout {timeout:g} s){lost}",
                    subject=what,
                    details=reported_at - begun,
                    timeout=timeout,
                    lost=lost,
                )
            )

    logs = ssh_command(driver, host, driver.rt(host).hand.logs(driver.container(host)))
    return wait_until(
        probe,
        what=what,
        timeout=timeout,
        host=host,
        on_poll=tell,
        logs=logs,
        progressing=progressing,
        sleep=driver.sleep,
        clock=driver.clock,
        **how,
    )


def first_healthy(driver: Driver, nodes: Sequence[str], likely: str = "") -> Callable[[], str | None]:
    """Return a poll function that gives the first of these newly started nodes to answer a linearizable read.

    Its first call queries only `likely`, if that is given.
    """
    begun, asked = driver.clock(), [likely] if likely else nodes

    def first() -> str | None:
        nonlocal asked
        timeout = limits.STATUS_SOON if driver.clock() - begun < limits.SOON else limits.STATUS
        found = look_at(map(driver.host, asked), lambda host: is_healthy(driver, host.name, timeout=timeout))
        asked = nodes
        return next((name for name, healthy in found.items() if healthy is True), None)

    return first


def call_election(driver: Driver, step: s.Step, candidate: ElectionCandidate) -> bool:
    """Make a newly started member start an election, and return whether that worked. If not, its election timer will."""
    try:
        output = driver.act(step, election.call(candidate)).text.strip()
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
    serves, check = first_healthy(driver, [node]), failure_check(driver, node, container)
    wait(
        driver,
        lambda: serves() or check(),
        what=_("etcd on {node} to answer a linearizable read", node=node),
        timeout=limits.HEALTHY,
        host=node,
        interval=limits.POLL_HEALTH,
        longest=limits.POLL_HEALTH,
        describe=lambda: describe_instance(driver, node, container),
    )


def has_failed(driver: Driver, node: str, container: str) -> Callable[[], bool]:
    """Return a poll function that says whether a newly started etcd has exited for good, is crash-looping or is lost."""
    watch = StartWatch(driver, node, container)
    return lambda: watch.failure() is not None


def failure_check(driver: Driver, node: str, container: str) -> Callable[[], None]:
    """Return a check for each round of a wait. It raises WaitTimeout once that etcd `has_failed`."""
    watch = StartWatch(driver, node, container)

    def check() -> None:
        if (failure := watch.failure()) is not None:
            raise failure

    return check
