"""The parts of Fabric and Invoke that `fleetrecover.tasks` needs: making a task, reading fab's options, ordering `fab --list`."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from fabric import task
from fabric.main import program
from invoke.program import Program

from fleetrecover.remote.credentials import SecretKind


def make_fabric_task(body: Callable[..., None], name: str, options: Mapping[str, str]) -> Any:
    """Return `body` as a Fabric task. `options` has the help text of each parameter."""
    return task(name=name, help=dict(options))(body)


def read_fab_options() -> dict[str, Any]:
    """Return the options of Fabric itself that are on the command line, by their long names."""
    if not hasattr(program, "core"):  # the task was called from Python, not by `fab`
        return {}
    return {max(option.names, key=len): option.value for option in program.args.values() if option.got_value}


def read_prompted_secrets(context: Any) -> dict[str, tuple[SecretKind, str]]:
    """Return what Fabric has asked for, by the name of each `--prompt-for-*` option that was given."""
    places = {
        "prompt-for-login-password": (SecretKind.LOGIN, "connect_kwargs", "password"),
        "prompt-for-passphrase": (SecretKind.PASSPHRASE, "connect_kwargs", "passphrase"),
        "prompt-for-sudo-password": (SecretKind.SUDO, "sudo", "password"),
    }
    given = read_fab_options()
    return {name: (kind, context.config[table][key]) for name, (kind, table, key) in places.items() if name in given}


def is_dry_run(context: Any) -> bool:
    """Return whether a task must change nothing. Fabric's files and environment can ask for that, like `--dry`."""
    return context is not None and bool(context.config.run.dry)


def set_task_list_order(names: Sequence[str]) -> None:
    """Make `fab --list` show these tasks first, in this order. Invoke sorts by name and has no setting for that.

    With an Invoke that lacks the private method, the tasks stay sorted by name.
    """
    places = {name: place for place, name in enumerate(names)}
    sorted_by_name = getattr(Program, "_make_pairs", None)
    if sorted_by_name is None or getattr(sorted_by_name, "in_order", False):
        return

    def make_ordered_pairs(self: Any, *args: Any, **how: Any) -> list[tuple[str, str]]:
        return sorted(sorted_by_name(self, *args, **how), key=lambda pair: places.get(pair[0], len(places)))

    make_ordered_pairs.in_order = True  # type: ignore[attr-defined]
    setattr(Program, "_make_pairs", make_ordered_pairs)  # noqa: B010
