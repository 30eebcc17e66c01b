"""Start and remove the etcd instances that a run creates, and explain why one has exited."""

from __future__ import annotations

import re
from collections.abc import Sequence

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver, scrubbed
from fleetrecover.commands.base import Action
from fleetrecover.diagnosis.advice import on_host
from fleetrecover.errors import FormatError, RemoteError, Unsupported, without_host
from fleetrecover.etcd.output import FATAL, STACK_LINES, LogRecord, last_records, plain_line
from fleetrecover.facts import Definition
from fleetrecover.language import _, formatted, joined
from fleetrecover.runtime import InstanceState

SAID_LINES = 20
"""The number of final log lines searched for the cause of a failure, not counting stack traces."""
_GRAVE = re.compile(FATAL.pattern + r'|"level":"error"|(?:^|\s)E \||no such file|permission denied|refused to start')
"""Fatal errors, and errors that etcd may survive."""


def instance_state(driver: Driver, node: str, name: str) -> InstanceState | None:
    """Return an instance's current state; None if it does not exist or cannot be queried."""
    return driver.try_read(node, driver.rt(node).state(name))


def _status(driver: Driver, node: str, name: str) -> str:
    """Return an instance's state for a message. One that could not be queried is not gone."""
    try:
        state = driver.reader(node, waits=False).read(driver.rt(node).state(name))
    except (FormatError, RemoteError) as error:
        return _("in an unknown state ({reason})", reason=without_host(node, error.message))
    return state.status if state else "gone"


def ssh_command(driver: Driver, node: str, command: str) -> str:
    """Return the command line with which the operator can run `command` on a node."""
    return on_host(driver.survey.fleet, driver.survey.node(node).host, command)


def last_log_records(driver: Driver, node: str, container: str) -> list[LogRecord]:
    """Return the last records of a container's log, without secrets."""
    log = driver.try_read(node, driver.rt(node).logs(container, SAID_LINES + STACK_LINES)) or ""
    return last_records(scrubbed(driver.survey, log), SAID_LINES)


def last_lines(driver: Driver, node: str, container: str) -> list[str]:
    """Return the last lines of a container's log, without stack traces and secrets."""
    return [record.text for record in last_log_records(driver, node, container)]


def describe_instance(driver: Driver, node: str, container: str) -> str:
    """Describe a container for an error message: its state, and its fatal log line or else its last five lines."""
    status, lines = _status(driver, node, container), last_lines(driver, node, container)
    fatal = [line for line in lines if FATAL.search(line)]
    log_excerpt = plain_line(fatal[-1]) if fatal else "\n".join(lines[-5:]).strip()[-600:]
    return _(
        "{noun} {container} is {status}; last log output: {details}",
        noun=driver.rt(node).hand.noun,
        container=container,
        status=status,
        details=log_excerpt,
    )


def describe_member(driver: Driver, node: str) -> str:
    """Describe a started member: its state, the likely cause and its last log lines, each prefixed with the node name."""
    container = driver.container(node)
    status, lines = _status(driver, node, container), last_lines(driver, node, container)
    reason, rest = reason_of(lines)
    parts = [
        _("{noun} {container} is {status}", noun=driver.rt(node).hand.noun, container=container, status=status)
        + (formatted(": {}", plain_line(reason)) if reason else ""),
        *rest[-2:],
    ]
    return joined("\n", (formatted("  {}: {}", node, line.strip()[:300]) for line in parts))


def launch(driver: Driver, step: s.Step, name: str, definition: Definition, before: Sequence[Action] = ()) -> None:
    """Create and start an instance, in one batch with `before`. Its environment stays off the command line."""
    try:
        action = driver.rt(step.node).launch(definition, name)
    except Unsupported as error:
        raise Unsupported(formatted("{}: {}", step.node, error.message), hint=error.hint) from error
    if before and driver.tried_all(step, [*before, action]) > len(before):
        return
    for each in before:
        driver.update(step, each)
    if not before or not is_ours(driver, step, name):
        driver.act(step, action, look=lambda: is_ours(driver, step, name))


def is_ours(driver: Driver, step: s.Step, name: str) -> bool:
    """Return whether an instance of that name exists and was created by this run."""
    state = driver.read(step.node, driver.rt(step.node).state(name))
    return state is not None and state.made_by == step.paths.run


def remove_ours(driver: Driver, step: s.Step, name: str) -> None:
    """Stop and remove an instance of this run, if it exists."""
    driver.update(step, driver.rt(step.node).remove(name, step.paths.run))


def link_wal_dir(driver: Driver, step: s.Step) -> None:
    """Reunite a separate WAL directory with its data. Call this before starting etcd or closing a run."""
    for action in s.together(step, driver.rt(step.node)):
        driver.act(step, action)


def reason_of(lines: Sequence[str]) -> tuple[str, list[str]]:
    """Return the last fatal line of a log, or else its last error line, and the remaining lines.

    >>> reason_of(["I | starting", "C | etcdmain: open /ca.pem: no such file or directory", "I | bye"])
    ('C | etcdmain: open /ca.pem: no such file or directory', ['I | starting', 'I | bye'])
    """
    grave = [line for line in lines if _GRAVE.search(line)]
    fatal = [line for line in grave if '"level":"error"' not in line and " E | " not in f" {line}"]
    reason = next(reversed(fatal or grave), "")
    return reason, [line for line in lines if line != reason]
