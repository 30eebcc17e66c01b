"""Start and remove the etcd instances that a run creates, and explain why one has exited."""

import re
from collections.abc import Sequence

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver, mask_secrets_in_output
from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.errors import FormatError, RemoteError, Unsupported, strip_host_prefix
from fleetrecover.etcd.output import FATAL, STACK_LINES, LogRecord, extract_log_message, parse_last_records
from fleetrecover.facts import Definition
from fleetrecover.language import _, format_text, join_text
from fleetrecover.runtime import InstanceState
from fleetrecover.shell.base import Action

LOG_TAIL_LINES = 20
"""The number of final log lines searched for the cause of a failure, not counting stack traces."""
_GRAVE = re.compile(FATAL.pattern + r'|"level":"error"|(?:^|\s)E \||no such file|permission denied|refused to start')
"""Fatal errors, and errors that etcd may survive."""


def query_instance_state(driver: Driver, node: str, name: str) -> InstanceState | None:
    """Return an instance's current state; None if it does not exist or cannot be queried."""
    return driver.try_run_probe(node, driver.runtime_for(node).state(name))


def _describe_instance_status(driver: Driver, node: str, name: str) -> str:
    """Return an instance's state for a message. One that could not be queried is not gone."""
    try:
        state = driver.reader(node, waits=False).read(driver.runtime_for(node).state(name))
    except (FormatError, RemoteError) as error:
        return _("in an unknown state ({reason})", reason=strip_host_prefix(node, error.message))
    return state.status if state else "gone"


def format_ssh_command(driver: Driver, node: str, command: str) -> str:
    """Return the command line with which the operator can run `command` on a node."""
    return format_ssh_line(driver.survey.fleet, driver.survey.node(node).host, command)


def read_last_log_records(driver: Driver, node: str, container: str) -> list[LogRecord]:
    """Return the last records of a container's log, without secrets."""
    log = driver.try_run_probe(node, driver.runtime_for(node).logs(container, LOG_TAIL_LINES + STACK_LINES)) or ""
    return parse_last_records(mask_secrets_in_output(driver.survey, log), LOG_TAIL_LINES)


def read_instance_log_tail(driver: Driver, node: str, container: str) -> list[str]:
    """Return the last lines of a container's log, without stack traces and secrets."""
    return [record.text for record in read_last_log_records(driver, node, container)]


def describe_instance_and_log(driver: Driver, node: str, container: str) -> str:
    """Describe a container for an error message: its state, and its fatal log line or else its last five lines."""
    status, lines = _describe_instance_status(driver, node, container), read_instance_log_tail(driver, node, container)
    fatal = [line for line in lines if FATAL.search(line)]
    log_excerpt = extract_log_message(fatal[-1]) if fatal else "\n".join(lines[-5:]).strip()[-600:]
    return _(
        "{noun} {container} is {status}; last log output: {details}",
        noun=driver.runtime_for(node).manual_commands.noun,
        container=container,
        status=status,
        details=log_excerpt,
    )


def describe_member_and_log(driver: Driver, node: str) -> str:
    """Describe a started member: its state, the likely cause and its last log lines, each prefixed with the node name."""
    container = driver.etcd_container_name(node)
    status, lines = _describe_instance_status(driver, node, container), read_instance_log_tail(driver, node, container)
    reason, rest = extract_error_line(lines)
    parts = [
        _(
            "{noun} {container} is {status}",
            noun=driver.runtime_for(node).manual_commands.noun,
            container=container,
            status=status,
        )
        + (format_text(": {}", extract_log_message(reason)) if reason else ""),
        *rest[-2:],
    ]
    return join_text("\n", (format_text("  {}: {}", node, line.strip()[:300]) for line in parts))


def launch_instance(
    driver: Driver, step: s.Step, name: str, definition: Definition, first_actions: Sequence[Action] = ()
) -> None:
    """Create and start an instance, in one batch with `first_actions`. Its environment stays off the command line."""
    try:
        action = driver.runtime_for(step.node).launch(definition, name)
    except Unsupported as error:
        raise Unsupported(format_text("{}: {}", step.node, error.message), hint=error.hint) from error
    if first_actions and driver.try_action_batch(step, [*first_actions, action]) > len(first_actions):
        return
    for each in first_actions:
        driver.run_action_with_retries(step, each)
    if not first_actions or not is_created_by_this_run(driver, step, name):
        driver.run_action(step, action, took_effect=lambda: is_created_by_this_run(driver, step, name))


def is_created_by_this_run(driver: Driver, step: s.Step, name: str) -> bool:
    """Return whether an instance of that name exists and was created by this run."""
    state = driver.run_probe(step.node, driver.runtime_for(step.node).state(name))
    return state is not None and state.made_by == step.paths.run


def remove_run_instance(driver: Driver, step: s.Step, name: str) -> None:
    """Stop and remove an instance of this run, if it exists."""
    driver.run_action_with_retries(step, driver.runtime_for(step.node).remove(name, step.paths.run))


def link_wal_dir(driver: Driver, step: s.Step) -> None:
    """Reunite a separate WAL directory with its data. Call this before starting etcd or closing a run."""
    for action in s.reunite_wal_actions(step, driver.runtime_for(step.node)):
        driver.run_action(step, action)


def extract_error_line(lines: Sequence[str]) -> tuple[str, list[str]]:
    """Return the last fatal line of a log, or else its last error line, and the remaining lines.

    >>> extract_error_line(["I | starting", "C | etcdmain: open /ca.pem: no such file or directory", "I | bye"])
    ('C | etcdmain: open /ca.pem: no such file or directory', ['I | starting', 'I | bye'])
    """
    grave = [line for line in lines if _GRAVE.search(line)]
    fatal = [line for line in grave if '"level":"error"' not in line and " E | " not in f" {line}"]
    reason = next(reversed(fatal or grave), "")
    return reason, [line for line in lines if line != reason]
