"""Fabric tasks for the single steps of a recovery. They use the same inventory and code as `fleetrecover`.

`fab --list` shows them in runbook order. Examples: `fab diagnose --dead etcd3`, `fab fence --yes prod`, `fab join
--host etcd2 --yes prod`. Each task surveys the nodes first, runs only if everything before it is done, and prints the
next task. A `fabfile.py` needs one line: `from fleetrecover.tasks import *`.
"""

import functools
import inspect
import os
from collections.abc import Callable
from typing import Any

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.errors import Degraded, InputError, QuorumLost, UsageError
from fleetrecover.language import FabTask, _, detect_language, format_commands, set_language, translate
from fleetrecover.next_steps import as_advice
from fleetrecover.remote.fab import (
    is_dry_run,
    make_fabric_task,
    read_fab_options,
    read_prompted_secrets,
    set_task_list_order,
)
from fleetrecover.report.ending import print_next_steps
lazy from fleetrecover.flows.recovery.single_step import list_fab_options

Text = str | None


def run_fleetrecover(inventory: Text, *words: str, next_task: str = "") -> None:
    """Run fleetrecover, and exit with its code if that is not 0. `next_task` is the next task, printed for codes 0, 10 and 11."""
    front = ["--inventory", inventory] if inventory else []
    if settings.dry_run or "echo" in read_fab_options():
        front.append("--verbose")  # prints each step's commands
    code = root.run_command_line([*front, *words])
    if next_task and code in (0, Degraded.code, QuorumLost.code):
        print_next_steps(settings.err, as_advice(format_commands(FabTask((next_task,)))))
    if code:
        raise SystemExit(code)


def dead_and_survivor_arguments(dead: Text, survivor: Text) -> list[str]:
    """Return fleetrecover's arguments for the comma-separated dead hosts and the survivor."""
    words = [word for name in (dead or "").split(",") if name for word in ("--dead", name)]
    return [*words, "--survivor", survivor] if survivor else words


def run_step_command(name: str, inventory: Text, host: Text, dead: Text, survivor: Text, yes: Text, *more: str) -> None:
    """Run one task through `fleetrecover step`."""
    settings.fab_options = list_fab_options(dead, survivor)
    words = ["step", name, *(["--host", host] if host else []), *dead_and_survivor_arguments(dead, survivor)]
    run_fleetrecover(inventory, *words, *more, *(["--yes", yes] if yes else []))


HELP = {
    "inventory": _("The hosts.toml. Default: as for fleetrecover."),
    "host": _("Only on this host."),
    "dead": _("Hosts that are off, and stay off until the recovery ends, separated by commas."),
    "survivor": _("Recover from this host's data, even if another has more."),
    "yes": _("Confirm with the cluster's name instead of a prompt."),
    "patroni_primary": _("Confirm that this member was the last primary, or that its Patroni is stopped."),
    "container": _("Use this container instead of etcd's. It may be stopped."),
    "run": _("The run's id, or its last four characters."),
}
set_language(detect_language([], os.environ))


_HONOURED = {"dry", "echo", "ssh-config", "collection", "search-root", "debug", "no-dedupe", "write-pyc"}
"""Fabric's options that the tasks or Fabric itself apply. Any other is refused, also one that a later Fabric adds."""

_INSTEAD = {
    "hosts": _("the hosts come from hosts.toml. To run a step on one of them, put --host NAME after the task"),
    "identity": _("set {key} under [ssh] in hosts.toml", key="key"),
    "connect-timeout": _("set {key} under [ssh] in hosts.toml", key="connect_timeout"),
}


def _apply_fabric_options(context: Any) -> None:
    """Honour Fabric's own options, or exit with a usage error that names the first one that would be ignored."""
    given, secrets = read_fab_options(), read_prompted_secrets(context)
    for name in given:
        if name not in _HONOURED and name not in secrets:
            message = _("these tasks do not support Fabric's --{option}; nothing was changed", option=name)
            hint = _INSTEAD.get(name, _("run the same command without it"))
            raise SystemExit(root.report_error(UsageError(message, hint=hint)))
    if "ssh-config" in given:
        os.environ["FLEETRECOVER_SSH_CONFIG"] = given["ssh-config"]
    try:
        for name, (kind, value) in secrets.items():
            settings.credentials.set_secret(kind, value, source=f"--{name}")
    except InputError as error:
        raise SystemExit(root.report_error(error)) from error
    settings.dry_run = is_dry_run(context)


def runbook_task(body: Callable[..., None]) -> Any:
    """Make a Fabric task that checks Fabric's options first, and whose help is in the current language."""
    body.__doc__ = translate(body.__doc__ or "")
    taken = inspect.signature(body).parameters
    helped = {name: translate(help_text) for name, help_text in HELP.items() if name in taken}

    @functools.wraps(body)
    def run_with_fabric_options(context: Any, *arguments: Any, **options: Any) -> None:
        _apply_fabric_options(context)
        try:
            body(context, *arguments, **options)
        finally:
            settings.dry_run = False

    return make_fabric_task(run_with_fabric_options, body.__name__.replace("_", "-"), helped)


@runbook_task
def survey(_: Any, inventory: Text = None) -> None:
    """1. Show the state of every node (read only)."""
    run_fleetrecover(inventory, "survey", next_task="diagnose")


@runbook_task
def diagnose(_: Any, inventory: Text = None, dead: Text = None, survivor: Text = None) -> None:
    """2. Show the verdict, the survivor and the possible data loss (read only)."""
    settings.fab_options = list_fab_options(dead, survivor)
    run_fleetrecover(inventory, "diagnose", *dead_and_survivor_arguments(dead, survivor))


@runbook_task
def plan(_: Any, inventory: Text = None, dead: Text = None, survivor: Text = None) -> None:
    """3. Show every step of the recovery with its exact commands (read only)."""
    settings.fab_options = list_fab_options(dead, survivor)
    # A reseed cannot be run step by step.
    run_fleetrecover(inventory, "plan", "--method", "reset", *dead_and_survivor_arguments(dead, survivor))


@runbook_task
def run_config(_: Any, host: str, container: Text = None, inventory: Text = None) -> None:
    """4. Print the docker run command that recreates a host's container (read only)."""
    run_fleetrecover(inventory, "run-config", host, *(["--container", container] if container else []))


@runbook_task
def fence(
    _: Any,
    inventory: Text = None,
    host: Text = None,
    dead: Text = None,
    survivor: Text = None,
    yes: Text = None,
    patroni_primary: Text = None,
) -> None:
    """5. Stop every etcd, remove its restart policy and rename it."""
    primaries = ["--patroni-primary", patroni_primary] if patroni_primary else []
    run_step_command("fence", inventory, host, dead, survivor, yes, *primaries)


@runbook_task
def keep_data(
    _: Any, inventory: Text = None, host: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None
) -> None:
    """6. Back up each node's data directory."""
    run_step_command("keep-data", inventory, host, dead, survivor, yes)


@runbook_task
def reset(_: Any, inventory: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None) -> None:
    """7. Reset a copy of the survivor's data in isolation, and install it."""
    run_step_command("reset", inventory, None, dead, survivor, yes)


@runbook_task
def start(
    _: Any, inventory: Text = None, host: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None
) -> None:
    """8. Start the survivor's container."""
    run_step_command("start", inventory, host, dead, survivor, yes)


@runbook_task
def member_add(
    _: Any, inventory: Text = None, host: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None
) -> None:
    """9. Check that the next member can start, then add it."""
    run_step_command("member-add", inventory, host, dead, survivor, yes)


@runbook_task
def join(
    _: Any, inventory: Text = None, host: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None
) -> None:
    """10. Start the member that was added."""
    run_step_command("join", inventory, host, dead, survivor, yes)


@runbook_task
def promote(
    _: Any, inventory: Text = None, host: Text = None, dead: Text = None, survivor: Text = None, yes: Text = None
) -> None:
    """11. Restart and promote the new member. Repeat from 9; the last one finishes the run."""
    run_step_command("promote", inventory, host, dead, survivor, yes)


@runbook_task
def verify(_: Any, inventory: Text = None) -> None:
    """12. Check that the cluster is healthy and has no harmful leftovers (read only)."""
    run_fleetrecover(inventory, "verify")


@runbook_task
def undo(_: Any, run: str, inventory: Text = None, yes: Text = None) -> None:
    """13. Roll back a run, named by its id or the last four characters."""
    run_fleetrecover(inventory, "undo", run, *(["--yes", yes] if yes else []))


RUNBOOK = (survey, diagnose, plan, run_config, fence, keep_data, reset, start, member_add, join, promote, verify, undo)


def order_task_listing() -> None:
    """Make `fab --list` show the tasks in the order of the runbook."""
    set_task_list_order([each.name.replace("_", "-") for each in RUNBOOK])


order_task_listing()
