"""What is said and would be done in every scene is what is kept. On purpose: `python -m tests.golden --write`, and read it."""

import annotationlib
import difflib
import importlib
import inspect
import pkgutil
import sys

import pytest
from rich.cells import cell_len

from fleetrecover import shell
from fleetrecover.cli.manpage import list_manual_entries
from fleetrecover.cli.root import build_click_group
from tests.golden.answers import answers_text
from tests.golden.builders import same
from tests.golden.commands import MADE, module_text
from tests.golden.scenes import names, scene
from tests.golden.stage import say
from tests.golden.terminals import ESCAPES, NO_SHOTS, SHOTS, seen_on, shot_text
from tests.golden.texts import ANSWERS, SCRIPTS, TEXTS, read_scripts, scene_text

PASTED = ("plan", "run-config")
"""What is said there are scripts: a line of theirs stays one."""


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("name", names())
def test_each_scenario_matches_its_golden_text(name: str) -> None:
    scripts: dict[str, list[str]] = {}
    text = scene_text(name, scene(name), scripts)
    kept = read_scripts(SCRIPTS.read_text())
    for script, variants in scripts.items():
        for now in (each for each in variants if each not in kept.get(script, ())):
            same("".join(difflib.get_close_matches(now, kept.get(script, ()), 1)), now, f"script {script}")
    same((TEXTS / f"{name}.txt").read_text(), text, name)


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("name", SHOTS)
def test_terminal_output_matches_its_golden_text(name: str) -> None:
    text = shot_text(SHOTS[name])
    if name not in PASTED:
        for part in text.split("$ fleetrecover ")[1:]:
            head, _, seen = part.partition("\n")
            width = int(head.split("# ")[1].split()[0])
            # what is answered to a question is not seen, so the next line stands behind it
            lines = [
                line.split("to continue: ")[-1] for line in ESCAPES.sub("", seen.replace("␛", "\x1b")).splitlines()
            ]
            assert not [line for line in lines if cell_len(line) > width and len(line.split()) > 1], (
                "the terminal breaks a word"
            )
    same((TEXTS / f"{name}.term").read_text(), text, name)


def test_every_command_has_a_golden_terminal_text_or_is_exempt() -> None:
    typed = {" ".join(shot.words[:count]) for shot in SHOTS.values() for count in (1, 2)}
    commands = {entry.path for entry in list_manual_entries(build_click_group()) if not entry.parts}
    assert len(commands) > 25
    assert commands - typed == set(NO_SHOTS)


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("name", SHOTS)
def test_output_has_the_same_text_with_and_without_colours(name: str) -> None:
    plain, coloured = (seen_on(SHOTS[name], 80, colours=colours) for colours in (False, True))
    assert "\x1b" not in plain[0]
    assert (ESCAPES.sub("", coloured[0]), coloured[1]) == plain


@pytest.mark.parametrize("module", MADE)
def test_each_modules_scripts_match_their_golden_text(module: str) -> None:
    same((TEXTS / f"{module}.sh").read_text(), module_text(module), f"shell/{module}.py")


def test_parsed_responses_match_their_golden_text() -> None:
    same(ANSWERS.read_text(), answers_text(), "answers")


def test_every_function_that_makes_a_command_is_in_the_golden_texts() -> None:
    called = set()
    sys.setprofile(lambda frame, event, _: called.add(frame.f_code))
    try:
        for made in MADE.values():
            list(made())
    finally:
        sys.setprofile(None)
    missing = []
    for found in pkgutil.iter_modules(shell.__path__):
        module = importlib.import_module(f"{shell.__name__}.{found.name}")
        classes = [each for each in vars(module).values() if inspect.isclass(each)]
        missing += [
            f"{found.name}.{each.__qualname__}"
            for owner in (module, *classes)
            for name, each in vars(owner).items()
            if inspect.isfunction(each) and each.__module__ == module.__name__ and not name.startswith("_")
            if _makes(each) and each.__code__ not in called
        ]
    assert not missing, f"add to tests/golden/commands.py: {missing}"


def _makes(function: object) -> bool:
    """Whether it makes a command that is sent."""
    made = str(inspect.signature(function, annotation_format=annotationlib.Format.STRING).return_annotation)
    return made == "Command" or made.startswith(("Action", "Probe"))


def test_every_golden_text_belongs_to_a_scene() -> None:
    wanted = {f"{name}.txt" for name in names()} | {f"{name}.term" for name in SHOTS} | {SCRIPTS.name}
    wanted |= {ANSWERS.name} | {f"{module}.sh" for module in MADE}
    assert {path.name for path in TEXTS.iterdir()} == wanted
    text = "".join((TEXTS / f"{name}.txt").read_text() for name in names())
    assert set(read_scripts(SCRIPTS.read_text())) <= set(text.split())


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize(
    ("name", "width", "height"),
    [
        ("healthy", 80, 24),
        ("one-wiped", 80, 24),
        ("lost", 80, 24),
        ("lost-five", 100, 40),
        ("one-wiped-of-five", 100, 40),
    ],
)
def test_survey_diagnose_and_verify_fit_on_a_terminal(name: str, width: int, height: int) -> None:
    for command in ("survey", "diagnose", "verify"):
        seen = say(scene(name).situation(), [command], width).text.splitlines()
        assert len(seen) < height, (command, len(seen))
        assert all(cell_len(line) <= width for line in seen)
