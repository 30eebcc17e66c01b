"""Generate the manual page and the shell completion scripts from the commands' own help and the findings' declarations."""

from collections.abc import Iterator
from dataclasses import dataclass
from importlib import import_module
from typing import Any

from fleetrecover import __version__
from fleetrecover.cli.group import EXAMPLES, first_sentence
from fleetrecover.language.message import parse_template
lazy from fleetrecover.diagnosis.finding import list_finding_types

SHELLS = ("bash", "zsh", "fish")
_DECLARE_FINDINGS = ("fleetrecover.checks.table", "fleetrecover.snapshots.findings")
"""Importing these modules declares every finding code."""


@dataclass(frozen=True)
class ManualEntry:
    """One command's help. `path` is its words ("snapshot restore"; empty for the program), `parts` its subcommands.

    `with_value` are the flags that take a value.
    """

    path: str
    usage: str
    help: str
    options: tuple[tuple[str, str], ...]
    flags: tuple[str, ...]
    parts: tuple[str, ...]
    with_value: tuple[str, ...] = ()


def walk_command_entries(command: Any, ctx: Any) -> Iterator[ManualEntry]:
    """Yield the entry of a command, then those of its visible subcommands."""
    records = [(param, param.get_help_record(ctx)) for param in command.get_params(ctx)]
    names = command.list_commands(ctx) if hasattr(command, "list_commands") else []
    inner = {name: command.get_command(ctx, name) for name in names}
    shown = {name: each for name, each in inner.items() if not each.hidden}
    yield ManualEntry(
        path=ctx.command_path.partition(" ")[2],
        usage=" ".join(command.collect_usage_pieces(ctx)),
        help=command.help or "",
        options=tuple(record for _, record in records if record),
        flags=tuple(opt for param, record in records if record for opt in param.opts if opt.startswith("-")),
        parts=tuple(shown),
        with_value=tuple(opt for param, _ in records if not getattr(param, "is_flag", True) for opt in param.opts),
    )
    for name, each in shown.items():
        yield from walk_command_entries(each, type(ctx)(each, info_name=name, parent=ctx))


def list_manual_entries(command: Any) -> list[ManualEntry]:
    """Return the entries of the program `command` (a Click group), in the order of its help."""
    with command.make_context("fleetrecover", ["runs"]) as ctx:
        return list(walk_command_entries(command, ctx))


# --- the page ---


def render_man_page(command: Any) -> str:
    """Return the manual page in roff's man macros."""
    program, *commands = list_manual_entries(command)
    lines = [f'.TH FLEETRECOVER 1 "" "fleetrecover {__version__}" "User Commands"', ".SH NAME"]
    lines += [
        f"fleetrecover \\- {_escape_roff(first_sentence(program.help)).rstrip('.')}",
        ".SH SYNOPSIS",
        ".B fleetrecover",
    ]
    lines += [
        _escape_roff(program.usage),
        ".SH DESCRIPTION",
        _format_roff_paragraphs(program.help),
        ".SH OPTIONS",
        *_format_roff_options(program),
    ]
    lines.append(".SH COMMANDS")
    for each in commands:
        lines += [
            f".SS fleetrecover {_escape_roff(each.path)} {_escape_roff(each.usage)}",
            _format_roff_paragraphs(each.help),
            *_format_roff_options(each),
        ]
        for example in EXAMPLES.get(each.path, ()):
            lines += [".PP", "Example:", f".B fleetrecover {_escape_roff(example)}"]
    return "\n".join([*lines, *_format_roff_findings()]) + "\n"


def _format_roff_findings() -> Iterator[str]:
    for module in _DECLARE_FINDINGS:
        import_module(module)
    yield ".SH FINDINGS"
    yield "Each code is shown with its meaning, or with one of its messages. <name> stands for a value."
    for declared in list_finding_types():
        parts = parse_template(declared.meaning or declared.message)
        sentence = "".join(part if isinstance(part, str) else f"<{part.name}>" for part in parts)
        yield from (".TP", f".B {_escape_roff(declared.code)}", _escape_roff(sentence))


def _format_roff_options(entry: ManualEntry) -> list[str]:
    return [
        line
        for written, help_text in entry.options
        for line in (".TP", f".B {_escape_roff(written)}", _escape_roff(help_text) or "\\&")
    ]


def _format_roff_paragraphs(text: str) -> str:
    return "\n.PP\n".join(_escape_roff(" ".join(part.split())) for part in text.split("\n\n"))


def _escape_roff(text: str) -> str:
    """Escape text so that roff reads no request or escape in it."""
    safe = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + safe if safe[:1] in (".", "'") else safe


# --- completion ---


def render_completion_script(command: Any, shell: str) -> str:
    """Return the shell's completion script. It never runs the program: it has every word, and reads hosts and runs from files."""
    return {"bash": _render_bash_completion, "zsh": _render_zsh_completion, "fish": _render_fish_completion}[shell](
        list_manual_entries(command)
    )


def _format_bash_case_arms(manual_entries: list[ManualEntry]) -> str:
    program, *_ = manual_entries
    common = " ".join(program.flags)
    rows = []
    for each in manual_entries:
        words = " ".join([*each.parts, *each.flags, *([common] if each.path else [])])
        rows.append(f"    '{each.path}') words='{words}' ;;")
    return "\n".join(rows)


_METHODS = "auto reset reseed"
_HOSTS = r"""sed -n 's/^ *name *= *"\([A-Za-z0-9._-]*\)".*/\1/p'"""
"""Prints the names of an inventory's hosts."""
_STATE = "${FLEETRECOVER_STATE:-${XDG_STATE_HOME:-$HOME/.local/state}/fleetrecover}"
_RUNS = f"""sh -c 'ls "{_STATE}"/*/ 2>/dev/null' | sed -n 's/[.]jsonl$//p'"""
"""Prints the ids of this workstation's runs."""
_TAKE_HOSTS = ("--dead", "--survivor", "--without", "--host")
_TAKE_RUNS = ("undo", "clean", "report", "support")


def _render_bash_completion(manual_entries: list[ManualEntry]) -> str:
    """Where no word is offered, bash completes a file's name."""
    groups = "|".join(each.path for each in manual_entries if each.path and each.parts)
    with_value = "|".join(sorted({flag for each in manual_entries for flag in each.with_value}))
    return f"""_fleetrecover() {{
  local cur="${{COMP_WORDS[COMP_CWORD]}}" command='' word words='' option='' due
  local inventory="${{FLEETRECOVER_INVENTORY:-hosts.toml}}"
  for word in "${{COMP_WORDS[@]:1:COMP_CWORD-1}}"; do
    if [ "$option" = --inventory ]; then inventory="$word"; fi
    if [ -n "$option" ]; then option=''; continue; fi
    case "$word" in
      {with_value}) option="$word" ;;
      -*) ;;
      *) case "$command" in '') command="$word" ;; {groups}) command="$command $word" ;; esac ;;
    esac
  done
  case "$command" in
{_format_bash_case_arms(manual_entries)}
  esac
  case "$option:$cur" in :-*) due=flag ;; :*) due="$command" ;; *) due="$option" ;; esac
  case "$due" in
    flag|''|{groups}) ;;
    {"|".join(_TAKE_HOSTS)}|run-config) words=$({_HOSTS} "$inventory" 2>/dev/null) ;;
    {"|".join(_TAKE_RUNS)}) words=$({_RUNS}) ;;
    --method) words='{_METHODS}' ;;
    'snapshot restore') words=latest ;;
    *) words='' ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$cur"))
}}
complete -o default -F _fleetrecover fleetrecover
"""


def _render_zsh_completion(manual_entries: list[ManualEntry]) -> str:
    return (
        f"#compdef fleetrecover\nautoload -U +X bashcompinit && bashcompinit\n{_render_bash_completion(manual_entries)}"
    )


def _render_fish_completion(manual_entries: list[ManualEntry]) -> str:
    inventory = """(sh -c 'echo "${FLEETRECOVER_INVENTORY:-hosts.toml}"')"""
    lines = [
        f"function __fleetrecover_hosts; {_HOSTS} {inventory} 2>/dev/null; end",
        f"function __fleetrecover_runs; {_RUNS}; end",
        "complete -c fleetrecover -f",
    ]
    for each in manual_entries:
        seen = " ".join(each.path.split())
        first = each.path.split()
        if not first:
            asked = "__fish_use_subcommand"
        else:
            asked = " && ".join(f"__fish_seen_subcommand_from {word}" for word in seen.split())
        lines += [f"complete -c fleetrecover -n '{asked}' -a '{part}'" for part in each.parts]
        for flag in each.flags:
            kind = f"-l {flag[2:]}" if flag.startswith("--") else f"-s {flag[1:]}"
            value = _fish_flag_value_options(flag) if flag in each.with_value else ""
            lines.append(f"complete -c fleetrecover -n '{asked if first else 'true'}' {kind}{value}")
        if each.path in _TAKE_RUNS:
            lines.append(f"complete -c fleetrecover -n '{asked}' -a '(__fleetrecover_runs)'")
    return "\n".join(lines) + "\n"


def _fish_flag_value_options(flag: str) -> str:
    if flag in _TAKE_HOSTS:
        return " -x -a '(__fleetrecover_hosts)'"
    return f" -x -a '{_METHODS}'" if flag == "--method" else " -r -F"
