"""Typer command groups with untruncated help, lazy imports and their own handling of Ctrl-C."""

import re
from functools import cached_property, partial
from importlib import import_module
from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

from fleetrecover.cli.usage import describe_unknown_command
from fleetrecover.errors import Interrupted
from fleetrecover.language import N_, translate

_RANGE = r"(?:\d+<=)?x[<>]=\d+"
_RANGE_NOTE = re.compile(rf"; {_RANGE}(?=\])|\s*\[{_RANGE}\]")


class CommandGroup(TyperGroup):
    """A group that lists its commands with full sentences, and turns Ctrl-C into Interrupted.

    Typer would turn KeyboardInterrupt into an exit code without any message, so it is caught here first.
    """

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the group's own options."""
        return [skip_conversion_when_omitted(option) for option in super().get_params(ctx)]

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return the command of that name, or None."""
        command = super().get_command(ctx, cmd_name)
        if command is not None:
            command.epilog = format_help_examples(f"{ctx.command_path} {cmd_name}") or command.epilog
            options = command.get_params
            setattr(  # noqa: B010
                command,
                "get_params",
                lambda within: [_hide_range_in_help(skip_conversion_when_omitted(each)) for each in options(within)],
            )
        return command

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Return the command that the arguments name. An unknown one is a usage error."""
        name = args[0]
        if name == "help" and len(args) > 1:
            return self.resolve_command(ctx, [*args[1:], "--help"])
        if name == "help" or (name == "version" and ctx.parent is None):
            self.parse_args(ctx, [f"--{name}"])  # prints it, and exits
        if not ctx.resilient_parsing and not name.startswith("-") and self.get_command(ctx, name) is None:
            ctx.fail(describe_unknown_command(name, self.list_commands(ctx)))
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        """Run the command. Raises Interrupted if the operator interrupts it."""
        try:
            return super().invoke(ctx)
        except (KeyboardInterrupt, typer.Abort) as error:
            raise Interrupted("interrupted") from error

    def list_commands(self, ctx: Any) -> list[str]:
        """Return the names of the commands, in the order of the help."""
        return [
            name for names in self._group_commands_by_task(ctx, super().list_commands(ctx)).values() for name in names
        ]

    def _group_commands_by_task(self, ctx: Any, names: list[str]) -> dict[str, list[str]]:
        """Group the program's own commands by task. A subcommand's group has one section."""
        tasks = _TASKS if ctx.parent is None else {}
        found = {title: [name for name in wanted.split() if name in names] for title, wanted in tasks.items()}
        return found | {"Commands": [name for name in names if not any(name in each for each in found.values())]}

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """Write the commands by task, each with its whole first sentence."""
        for title, names in self._group_commands_by_task(ctx, self.list_commands(ctx)).items():
            commands = ((name, self.get_command(ctx, name)) for name in names)
            rows = [
                (name, first_sentence(translate(first_paragraph(command.help or ""))))
                for name, command in commands
                if command is not None and not command.hidden
            ]
            if rows:
                with formatter.section(title):
                    formatter.write_dl(rows)


_TASKS = {
    N_("Recover a cluster"): "init diagnose recover plan step verify undo clean",
    N_("Bring data back"): "history undelete snapshot",
    N_("Be prepared"): "check drill lab",
    N_("Look closer"): "survey hosts run-config inspect runs report support",
    N_("Set up the shell"): "completion manual",
}

_RECOVER_OPTIONS = {
    N_("Options"): "--from --dead --dry-run --yes",
    N_("With --from"): "--key --sudo --gateway --cluster --group --instance",
    N_("Choose the data"): "--survivor --base --accept-damage",
    N_("Choose the method"): "--method --writable-first --work-dir --keep-revision --bump-revision",
    N_("Create a missing etcd"): "--like --image",
}


class RecoverCommand(TyperCommand):
    """`recover`, which has too many options for one list."""

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the main options first, and the others by purpose."""
        left: dict[str, Any] = {max(each.opts, key=len): each.get_help_record(ctx) for each in self.get_params(ctx)}
        sections = {title: [left.pop(name) for name in names.split()] for title, names in _RECOVER_OPTIONS.items()}
        for title, rows in (sections | {N_("Other options"): list(left.values())}).items():
            with formatter.section(title):
                formatter.write_dl(rows)


EXAMPLES: dict[str, tuple[str, ...]] = {
    "survey": ("survey", "survey --save now.json --redact"),
    "diagnose": ("diagnose", "diagnose --dead etcd2 --dead etcd3", "diagnose --from now.json"),
    "plan": ("plan --dead etcd3", "plan -o plan.json", "plan --from now.json"),
    "recover": ("recover --from ops@10.0.0.11", "recover --dead etcd3 --yes prod", "recover --plan plan.json"),
    "history": ("history", "history --namespace shop --since 14:00 -v"),
    "undelete": ("undelete --namespace shop", "undelete --object secret/shop/db", "undelete --prefix /app/ --at 8812"),
    "runs": ("runs --json",),
    "report": ("report 0f3a --html report.html",),
    "support": ("support 0f3a",),
    "undo": ("undo --last",),
    "init": ("init --from root@10.0.0.11", "init --from cluster.yml"),
    "snapshot save": ("snapshot save before-upgrade --fetch .",),
    "snapshot restore": ("snapshot restore before-upgrade", "snapshot restore nightly --at 14:02"),
    "completion": ("completion bash > /etc/bash_completion.d/fleetrecover",),
    "manual": ("manual > /usr/local/share/man/man1/fleetrecover.1",),
}
"""Example command lines for the help and the manual."""


def format_help_examples(path: str) -> str:
    """Return the examples that end a command's help. `path` is the program's name followed by the command's."""
    examples = EXAMPLES.get(path.partition(" ")[2], ())
    return "\b\nExamples:\n" + "\n".join(f"  fleetrecover {each}" for each in examples) if examples else ""


def skip_conversion_when_omitted(option: Any) -> Any:
    """Make an omitted option skip value conversion, for which Typer would import Pydantic."""
    work, callback = option.process_value, option.callback
    if not option.required and option.default is None and (callback is None or option.name == "help"):
        option.process_value = lambda ctx, value: None if value is None else work(ctx, value)
    return option


def _hide_range_in_help(option: Any) -> Any:
    """Keep the parser's notes, such as `1<=x<=9007199254740992`, out of an option's help. Its error names the limits."""
    record = partial(type(option).get_help_record, option)

    def help_record_without_range(ctx: Any) -> tuple[str, str] | None:
        found = record(ctx)
        return found and (found[0], _RANGE_NOTE.sub("", found[1]))

    option.get_help_record = help_record_without_range
    return option


def build_lazy_command_group(module: str, help_text: str) -> typer.Typer:
    """Return a command group that imports its module's `app` only when one of its commands is needed.

    The lab alone takes longer to import than everything else that `--help` needs.
    """

    class Part(CommandGroup):
        @cached_property
        def loaded_group(self) -> Any:
            return typer.main.get_group(import_module(module).app)

        def list_commands(self, ctx: Any) -> list[str]:
            names: list[str] = self.loaded_group.list_commands(ctx)
            return names

        def get_command(self, ctx: Any, cmd_name: str) -> Any:
            return self.loaded_group.get_command(ctx, cmd_name)

    return typer.Typer(
        help=help_text,
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        add_completion=False,
        no_args_is_help=True,
        cls=Part,
    )


def first_sentence(text: str) -> str:
    """Return the first sentence of a command's help, on one line.

    >>> first_sentence("The main job: bring the\\ncluster back. The same command again resumes.")
    'The main job: bring the cluster back.'
    """
    return re.split(r"(?<=\.) |(?<=。)", first_paragraph(text))[0]


def first_paragraph(text: str) -> str:
    """Return the first paragraph of a command's help, on one line."""
    return " ".join(text.partition("\n\n")[0].split())
