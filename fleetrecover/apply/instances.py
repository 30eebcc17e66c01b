"""Start and remove the etcd instances that a run creates, and explain why one has exited."""

from __future__ import annotations

import re
from collections.abc import Sequence

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver, scrubbed
from fleetrecover.commands.base import Action
from fleetrecover.diagnosis.advice import on_host
from fleetrecover.errors import Unsupported
from fleetrecover.facts import Definition
from fleetrecover.runtime import InstanceState

SAID_LINES = 20
"""How many of a container's last lines are looked at for the reason, not counting those of a stack trace."""
STACK_LINES = 1000
"""How many more are fetched, so that the line before a stack trace is among them."""


FATAL = re.compile(r'"level":"(?:fatal|panic)"|(?:^|\s)C \||\bpanic:|\bfatal error:')
"""How etcd marks what it dies of: JSON logs (3.4 and later), capnslog before, and Go itself."""
_GRAVE = re.compile(FATAL.pattern + r'|"level":"error"|(?:^|\s)E \||no such file|permission denied|refused to start')
"""Those, and the errors that it may go on after."""
_STACK = re.compile(
    r"(?:\S+ std(?:out|err) [FP](?: |$))?"  # a pod's log file has this before each line
    r"(?:|goroutine \d+ .*:|created by .*|\[signal .*|[\w./*()%@\[\]-]+\([^()]*\)|\s*\S+\.(?:go|s):\d+(?: .*0x\w+)?)"
)
"""A line of a Go stack trace."""


def instance_state(driver: Driver, node: str, name: str) -> InstanceState | None:
    """An instance as it is now; None where there is none of that name, or it cannot be told now."""
    return driver.try_read(node, driver.rt(node).state(name))


def ssh_command(driver: Driver, node: str, command: str) -> str:
    """How a person has that run on a node."""
    return on_host(driver.survey.fleet, driver.survey.node(node).host, command)


def last_lines(driver: Driver, node: str, container: str) -> list[str]:
    """The end of a container's log, without stack traces and secrets."""
    log = driver.try_read(node, driver.rt(node).logs(container, SAID_LINES + STACK_LINES)) or ""
    return [line for line in scrubbed(driver.survey, log).splitlines() if not _STACK.fullmatch(line)][-SAID_LINES:]


def describe_instance(driver: Driver, node: str, container: str) -> str:
    """The state of a container and its panic or fatal line, else its last five lines, for an error."""
    state, lines = instance_state(driver, node, container), last_lines(driver, node, container)
    fatal = [line for line in lines if FATAL.search(line)]
    said = fatal[-1].strip()[:600] if fatal else "\n".join(lines[-5:]).strip()[-600:]
    status = state.status if state else "gone"
    return f"{driver.rt(node).hand.noun} {container} is {status}; it last said: {said}"


def describe_member(driver: Driver, node: str) -> str:
    """What a started member says of itself: its state, the reason first, then its last words, each with the node's name."""
    container = driver.container(node)
    state, lines = instance_state(driver, node, container), last_lines(driver, node, container)
    status = state.status if state else "gone"
    reason, rest = reason_of(lines)
    told = [f"{driver.rt(node).hand.noun} {container} is {status}" + (f": {reason}" if reason else ""), *rest[-2:]]
    return "\n".join(f"  {node}: {line.strip()[:300]}" for line in told)


def launch(driver: Driver, step: s.Step, name: str, definition: Definition, before: Sequence[Action] = ()) -> None:
    """Make and start an instance, in one go with what comes `before`; its environment stays off the command line."""
    try:
        action = driver.rt(step.node).launch(definition, name)
    except Unsupported as error:
        raise Unsupported(f"{step.node}: {error.message}", hint=error.hint) from error
    if before and driver.tried_all(step, [*before, action]) > len(before):
        return
    for each in before:
        driver.update(step, each)
    if not before or not is_ours(driver, step, name):
        driver.act(step, action, look=lambda: is_ours(driver, step, name))


def is_ours(driver: Driver, step: s.Step, name: str) -> bool:
    """Whether an instance of that name stands and carries this run's mark."""
    state = driver.read(step.node, driver.rt(step.node).state(name))
    return state is not None and state.made_by == step.paths.run


def remove_ours(driver: Driver, step: s.Step, name: str) -> None:
    """Stop and remove an instance of this run, if it stands."""
    driver.update(step, driver.rt(step.node).remove(name, step.paths.run))


def link_wal_dir(driver: Driver, step: s.Step) -> None:
    """Before an etcd is started, or a run is closed: see that a WAL directory of its own lies with its data."""
    for action in s.together(step, driver.rt(step.node)):
        driver.act(step, action)


def reason_of(lines: Sequence[str]) -> tuple[str, list[str]]:
    """The last line of a log that tells why etcd ended or cannot go on, the most fatal first; and the other lines.

    >>> reason_of(["I | starting", "C | etcdmain: open /ca.pem: no such file or directory", "I | bye"])
    ('C | etcdmain: open /ca.pem: no such file or directory', ['I | starting', 'I | bye'])
    """
    grave = [line for line in lines if _GRAVE.search(line)]
    fatal = [line for line in grave if '"level":"error"' not in line and " E | " not in line]
    reason = next(reversed(fatal or grave), "")
    return reason, [line for line in lines if line != reason]
