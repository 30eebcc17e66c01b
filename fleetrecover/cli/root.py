"""The root command: mount the subcommands, parse the global options and turn errors into exit codes.

Slow imports (Fabric, Paramiko, Rich's tables) are left to the command that needs them.
"""

import errno
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import typer

from fleetrecover import __version__
from fleetrecover.cli.context import enable_parse_error_tracebacks, print_json, settings
from fleetrecover.cli.group import CommandGroup, build_lazy_command_group
from fleetrecover.cli.interrupt import Interruption, handle_ctrl_c
from fleetrecover.cli.subcommands import check, drill, history, hosts, init, manual, recovery, runs, support, tools
from fleetrecover.cli.usage import format_usage_error, usage_hint
from fleetrecover.errors import FleetRecoverError, InputError, Interrupted, UsageError
from fleetrecover.language import LANGUAGES, _, current_translator, detect_language, format_text, set_language
from fleetrecover.util.signals import Terminated, guard_output, install_signal_handlers
from fleetrecover.util.streams import use_locale_encoding
lazy from fleetrecover.cli.help import install_help_formatter
lazy from fleetrecover.records.documents import error_document
lazy from fleetrecover.report.ending import print_ending
lazy from fleetrecover.report.refusal import end_with_error
lazy from fleetrecover.report.trace import trace_ssh_client

app = typer.Typer(
    name="fleetrecover",
    cls=CommandGroup,
    help=_("Recover an etcd cluster from permanent quorum loss, and report which writes are at risk."),
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version_and_exit(wanted: bool) -> None:
    if wanted:
        print(f"fleetrecover {__version__}")
        raise typer.Exit(0)


InventoryFile = Annotated[
    Path | None,
    typer.Option(
        "--inventory",
        metavar="FILE",
        help=_("Default: $FLEETRECOVER_INVENTORY, or hosts.toml in ./, ~/.config/fleetrecover or /etc/fleetrecover."),
    ),
]
EventsDescriptor = Annotated[
    int | None,
    typer.Option(
        "--events",
        metavar="FD",
        help=_("Stream the same events to an open file descriptor, such as 3 with `3>FILE`."),
    ),
]


@app.callback()
def options(
    inventory: InventoryFile = None,
    as_json: Annotated[
        bool, typer.Option("--json", help=_("Print one JSON document on stdout, and nothing else."))
    ] = False,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help=_("Show every step, finding, path and id."))] = False,
    no_color: Annotated[
        bool, typer.Option("--no-color", help=_("Disable colours. Setting $NO_COLOR does the same."))
    ] = False,
    log: Annotated[
        Path | None, typer.Option("--log", metavar="FILE", help=_("Append events to FILE, as JSON lines."))
    ] = None,
    events: EventsDescriptor = None,
    lang: Annotated[
        str | None,
        typer.Option("--lang", metavar="en|zh", help=_("Language of the messages. Default: from the locale.")),
    ] = None,
    version: Annotated[
        bool,
        typer.Option(
            "--version", "-V", help=_("Show the version and exit."), is_eager=True, callback=_print_version_and_exit
        ),
    ] = False,
    trace: Annotated[
        Path | None,
        typer.Option("--trace", metavar="FILE", help=_("Append each request to a node and its answer to FILE.")),
    ] = None,
) -> None:
    """Recover an etcd cluster from permanent quorum loss, and report which writes are at risk.

    These options can go before or after any command. Results go to stdout, progress to stderr.
    """
    if settings.connection is not None:  # a command that another has invoked keeps that one's options
        return
    settings.inventory, settings.json, settings.verbose, settings.no_color = inventory, as_json, verbose, no_color
    if lang not in (None, *LANGUAGES):
        raise UsageError(
            _("--lang {lang}: unsupported language", lang=lang),
            hint=_("one of: {choices}", choices=", ".join(LANGUAGES)),
        )
    if log is not None:
        settings.lines.add_file(log)
    if events is not None:
        settings.lines.add_descriptor(events)
    settings.lines.write("begin", command=settings.command, tool=f"fleetrecover {__version__}")
    settings.trace_file = trace
    if trace is not None and settings.command != "support":  # which reads the file
        settings.trace.add_file(trace, option="--trace", private=True)
        settings.trace.write("begin", command=settings.command, tool=f"fleetrecover {__version__}")
        trace_ssh_client(settings.trace)
    if verbose:
        enable_parse_error_tracebacks()


# --- the entry point ---

_FLAGS = {"--json", "-v", "--verbose", "--no-color", "-V", "--version"}

_VALUED = {"--inventory", "--log", "--events", "--lang", "--trace"}
"""The global options that take a value."""

# Typer does not export Click's class.
USAGE_ERROR: Any = typer.BadParameter.__mro__[2]


def hoist_global_options(argv: Sequence[str]) -> list[str]:
    """Move the global options to the front, stopping at `--`.

    >>> hoist_global_options(["diagnose", "--dead", "a", "--json", "--inventory", "h.toml"])
    ['--json', '--inventory', 'h.toml', 'diagnose', '--dead', 'a']
    """
    front: list[str] = []
    rest: list[str] = []
    words = list(argv)
    while words:
        word = words.pop(0)
        if word == "--" or (word == "lab" and not rest):  # `lab` has its own options, and passes arguments on to ssh
            at = words.index("--lang") if word == "lab" and "--lang" in words and words[0] != "ssh" else len(words)
            front += words[at : at + 2]
            rest += [word, *words[:at], *words[at + 2 :]]
            break
        if word in _FLAGS or word.partition("=")[0] in _VALUED - {word}:
            front.append(word)
        elif word in _VALUED and words:
            front += [word, words.pop(0)]
        else:
            rest.append(word)
    return front + rest


for _commands in (
    recovery.app,
    history.app,
    runs.listing,
    tools.app,
    drill.app,
    hosts.app,
    check.app,
    runs.app,
    support.app,
    manual.app,
    init.app,
):
    app.add_typer(_commands)
app.add_typer(
    build_lazy_command_group("fleetrecover.cli.subcommands.snapshot", _("List, save, restore and schedule snapshots.")),
    name="snapshot",
)
app.add_typer(
    build_lazy_command_group("fleetrecover.cli.subcommands.lab", _("Manage a local practice cluster.")), name="lab"
)


def build_click_group() -> Any:
    """Return the whole command line as a Click group."""
    return typer.main.get_command(app)


def run_command_line(argv: Sequence[str]) -> int:
    """Run one command line, and return the exit code."""
    install_signal_handlers()
    words = hoist_global_options(argv)
    language = detect_language(words, os.environ)
    use_locale_encoding(language)
    set_language(language)
    if current_translator() is not None:
        install_help_formatter()
    settings.invoke = _invoke_typer_app
    settings.typed_words = argv
    with guard_output():
        with handle_ctrl_c(settings.waits) as interruption:
            code = _invoke_and_report_errors(words, interruption)
        for lines in (settings.lines, settings.trace):
            lines.write("end", exit_code=code)
            lines.close()
    return code


def _invoke_typer_app(words: Sequence[str]) -> int:
    settings.words, settings.command = words, find_command_name(words)
    code = app(list(words), standalone_mode=False, prog_name="fleetrecover")
    return code if isinstance(code, int) else 0


def _invoke_and_report_errors(words: Sequence[str], sigint_handler: Interruption) -> int:
    try:
        return _invoke_typer_app(words)
    except Interrupted:
        return report_error(sigint_handler.build_exit_error(settings.command))
    except KeyboardInterrupt, typer.Abort:  # before any command started
        return report_error(sigint_handler.build_exit_error(settings.command))
    except FleetRecoverError as error:
        return report_error(error)
    except OSError as error:
        # Any path that the operator gives can raise these.
        if error.filename is None or error.errno not in (errno.EACCES, errno.ENAMETOOLONG, errno.ELOOP):
            raise
        return report_error(InputError(f"{error.filename}: {error.strerror}"))
    except Terminated as ended:
        with suppress(OSError):  # the terminal may have been hung up
            interruption = sigint_handler.build_exit_error(settings.command)
            interruption.message = format_text("{}: {}", ended, interruption.message)
            interruption.code = ended.code
            report_error(interruption)
        return ended.code
    except typer.Exit as error:
        return int(error.exit_code)
    except USAGE_ERROR as error:
        if type(error).__name__ == "NoArgsIsHelpError":  # print the help as it is, not as an error
            print(error.format_message(), file=sys.stderr)
            return UsageError.code
        return report_error(UsageError(format_usage_error(error), hint=usage_hint(error)))


def find_command_name(words: Sequence[str]) -> str:
    """Return the command's name from a hoisted command line. For `snapshot` and `lab`, return the subcommand.

    >>> find_command_name(["--json", "--inventory", "h.toml", "snapshot", "restore", "x"])
    'restore'
    """
    left = [word for word, before in zip(words, ["", *words], strict=False) if before not in _VALUED]
    names = [word for word in left if not word.startswith("-")]
    return next(iter(names[1:] if names[:1] in (["snapshot"], ["lab"]) else names), "")


def report_error(error: FleetRecoverError) -> int:
    """Print an error to stderr, and with `--json` also to stdout. Return its exit code."""
    settings.lines.write("error", message=error.message, hint=error.hint, exit_code=error.code)
    # The findings' advice would lead away from `fab`.
    ending = end_with_error(error, verbose=settings.verbose, with_findings=settings.fab_options is None)
    if settings.json:
        print_json(error_document(error), ending.advice)
    print_ending(settings.err, ending)
    return error.code


def main(*, greeted: bool = False) -> None:
    """Run the program and exit. `greeted` means that a start-up line is on the terminal and must be cleared."""
    settings.greeted = greeted
    code = run_command_line(sys.argv[1:])
    settings.clear_greeting()
    raise SystemExit(code)
