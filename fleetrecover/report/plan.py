"""The plan as a runbook: each step's hosts, one sentence, and the commands that an operator would type."""

import re
import shlex
import textwrap
from collections.abc import Sequence

from rich.cells import cell_len
from rich.console import Console
from rich.markup import escape

from fleetrecover.cluster.instances import own_container
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Definition, Survey
from fleetrecover.language import Translated, _, format_text, translate
from fleetrecover.planning.plan import Plan
from fleetrecover.report.confirmation import print_risks
from fleetrecover.report.console import print_plan_heading, print_plan_notes
from fleetrecover.report.tables import print_wrapped
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import Stage, Step
from fleetrecover.steps.base import Launch

_STEP, _COMMAND, _CONTINUED = " " * 2, " " * 4, " " * 6
_CONTAINER_ID = re.compile(r"(?<= )([0-9a-f]{12})[0-9a-f]{52}\b")
_OUR_LABEL = "--label=fleetrecover."


def print_plan_outline(out: Console, survey: Survey, plan: Plan, *, diagnosis: Diagnosis | None = None) -> None:
    """Print the plan for review. `print_plan` has the exact scripts, with their guards and checks."""
    print_plan_heading(out, plan)
    if diagnosis is not None:
        print_risks(out, survey, diagnosis, plan)
    stages = plan.shown_stages
    roots = sorted({step.paths.backup_root for stage in stages for step in stage.steps})
    legend = _(
        "$RUN is the plan's id, and $DIR is {directories}.",
        directories=" | ".join(f"{root}/$RUN" for root in roots),
    )
    print_wrapped(out, legend)
    print_wrapped(out, _("A copy in $DIR gets a new name after each step that it has passed."))
    print_wrapped(out, _('"…" stands for unchanged flags. -v shows the exact scripts and their checks.'))
    out.print()
    for number, stage in enumerate(stages, 1):
        print_wrapped(out, stage.title, first=f"{number}. ", style="bold")
        _print_stage_outline(out, survey, stage)
    print_plan_notes(out, plan)


def _print_stage_outline(out: Console, survey: Survey, stage: Stage) -> None:
    """Print a stage's steps. Lanes that differ only in their host are printed once."""
    alike: dict[object, list[Sequence[Step]]] = {}
    for lane in stage.lanes:
        alike.setdefault(tuple(_outline_step(survey, step) for step in lane), []).append(lane)
    for lanes in alike.values():
        for steps in zip(*lanes, strict=True):
            hosts = ", ".join(step.node for step in steps)
            title, commands = _outline_step(survey, steps[0])
            sentence = format_text("{}: {}", hosts, title)
            if cell_len(_STEP + translate(sentence)) > out.width:
                sentence = format_text("{}: {}", hosts, steps[0].words)
            print_wrapped(out, sentence, first=_STEP, then=_CONTINUED)
            for line in _lay_out_commands(commands, out.width):
                out.print(Translated(f"[cyan]{escape(line)}[/]"), soft_wrap=True)


def _outline_step(survey: Survey, step: Step) -> tuple[str, tuple[str, ...]]:
    """Return a step's sentence and commands in the reader's language."""
    explained = step.explain(runtime_of(survey.fleet, step.node))
    commands = []
    for command in explained.outline:
        text = _format_changed_flags(survey, step.node, command) if isinstance(command, Launch) else command
        commands += _abbreviate_paths_and_ids(step, text).splitlines()
    return _abbreviate_paths_and_ids(step, explained.title), tuple(commands)


def _abbreviate_paths_and_ids(step: Step, text: str) -> str:
    short = translate(text).replace(step.paths.root, "$DIR").replace(step.paths.run, "$RUN")
    return Translated(_CONTAINER_ID.sub(r"\1", short))


def _format_changed_flags(survey: Survey, host: str, launch: Launch) -> str:
    """Return the command that starts an instance, without the words that its source has too."""
    runtime = runtime_of(survey.fleet, host)
    source = launch.source or _find_etcd_definition(survey, host)
    if source is None:
        return runtime.shown(launch.definition)
    old, new = shlex.split(runtime.shown(source)), shlex.split(runtime.shown(launch.definition))
    program, arguments = new[:2], new[2:]
    changed = [word for word in arguments if word not in old or word == launch.definition.image]
    command = " ".join([*program, *(word for word in changed if not word.startswith(_OUR_LABEL)), "…"])
    removed = sorted(_extract_flag_names(old) - _extract_flag_names(new))
    if removed:
        return f"{command}\n" + _("# without {flags}", flags=", ".join(removed))
    return command


def _find_etcd_definition(survey: Survey, host: str) -> Definition | None:
    own = own_container(survey, survey.node(host))
    return own.spec if own is not None else None


def _extract_flag_names(words: Sequence[str]) -> set[str]:
    return {word.partition("=")[0] for word in words if word.startswith("--")}


def _lay_out_commands(commands: Sequence[str], width: int) -> list[str]:
    """Lay out a step's commands. Short ones share a line, and a long one is broken between its words."""
    wrapper = textwrap.TextWrapper(width, _COMMAND, _CONTINUED, break_long_words=False, break_on_hyphens=False)
    lines: list[str] = []
    for command in commands:
        follows_short_command = bool(lines) and not lines[-1].startswith((_CONTINUED, f"{_COMMAND}#"))
        if follows_short_command and not command.startswith("#") and cell_len(f"{lines[-1]}; {command}") <= width:
            lines[-1] += f"; {command}"
        else:
            lines += wrapper.wrap(command)
    return lines
