"""The Chinese catalogue has exactly the messages of the sources, and each translation fits its template.

`python -m tests.language --write` updates the catalogue and compiles it.
"""

import ast
import re
from collections.abc import Iterable, Iterator

import pytest
from babel.messages import Catalog

from fleetrecover import errors
from fleetrecover.language.commands import COMMON_COMMANDS
from fleetrecover.language.message import Placeholder, parse_template
from tests.language.builders import english_in
from tests.language.catalogue import KEYWORDS, MO, PACKAGE, compiled, extracted, forms, translations, untranslated
from tests.sources import all_nodes

pytestmark = pytest.mark.long

COMMAND = re.compile(r"`[^`]*`")
WHOLE_COMMAND = re.compile(r"(fleetrecover|fab|rke|kubectl) |(ssh|systemctl) \S+ |[a-z]\S*( \S+){3}")
"""What begins a command that can be typed. Fewer words of another program only name something."""
PASS_TEMPLATES_ON = ("language/message.py", "diagnosis/finding.py")
"""The modules whose calls are given a template that is marked somewhere else."""


@pytest.fixture(scope="module")
def catalogue() -> Catalog:
    return translations()


@pytest.fixture(scope="module")
def in_sources() -> set[tuple[str, ...]]:
    return {forms(message.id) for message in extracted() if message.id}


@pytest.fixture(scope="module")
def modules() -> dict[str, list[ast.AST]]:
    """The nodes of each module, from the parse that the tests of the layers share."""
    return {str(path.relative_to(PACKAGE)): all_nodes(path) for path in PACKAGE.rglob("*.py")}


def pairs(catalogue: Catalog) -> Iterator[tuple[str, str]]:
    """Yield each template with its translation. Chinese has one plural form, which translates the English plural."""
    return ((forms(message.id)[-1], forms(message.string)[0]) for message in catalogue if message.id)


def placeholders(template: str) -> set[Placeholder]:
    return {part for part in parse_template(template) if isinstance(part, Placeholder)}


def calls(nodes: Iterable[ast.AST], *names: str) -> list[ast.Call]:
    return [each for each in nodes if isinstance(each, ast.Call) and getattr(each.func, "id", "") in names]


def test_nothing_is_missing_or_obsolete(catalogue: Catalog, in_sources: set[tuple[str, ...]]) -> None:
    assert {forms(message.id) for message in catalogue if message.id} == in_sources
    assert not untranslated(catalogue)
    assert not catalogue.obsolete


def test_the_compiled_catalogue_is_current(catalogue: Catalog) -> None:
    assert MO.read_bytes() == compiled(catalogue)


def test_babel_finds_no_error(catalogue: Catalog) -> None:
    assert not list(catalogue.check())


def test_a_translation_has_the_fields_and_commands_of_its_template(catalogue: Catalog) -> None:
    wrong = [
        (template, translation)
        for template, translation in pairs(catalogue)
        if placeholders(template) != placeholders(translation)
        or sorted(COMMAND.findall(template)) != sorted(COMMAND.findall(translation))
    ]
    assert not wrong


def test_every_gettext_call_has_a_literal_template_that_babel_finds(
    modules: dict[str, list[ast.AST]], in_sources: set[tuple[str, ...]]
) -> None:
    """An f-string or a variable would never be found in the catalogue."""
    known = {text for ids in in_sources for text in ids}
    missed = [
        f"{name}:{call.lineno}"
        for name, module in modules.items()
        for call in calls(module, *KEYWORDS)
        if getattr(call.args[0], "value", None) not in known and name not in PASS_TEMPLATES_ON
    ]
    assert not missed


def test_every_message_is_given_its_fields(modules: dict[str, list[ast.AST]]) -> None:
    """A missing field raises KeyError, perhaps only on a rare error path. A common command must not stand in for it."""
    wrong = []
    for name, module in modules.items():
        for call in calls(module, "_", "ngettext"):
            templates = literal_templates(call)
            named = {each.name for template in templates for each in placeholders(template)}
            common = {each for each in COMMON_COMMANDS if any(f"`{{{each}}}`" in template for template in templates)}
            given = {keyword.arg for keyword in call.keywords}
            if templates and named != given | common:
                wrong.append(f"{name}:{call.lineno}")
    assert not wrong


def literal_templates(call: ast.Call) -> list[str]:
    return [each.value for each in call.args[:2] if isinstance(each, ast.Constant)]


def test_no_template_has_a_whole_command_in_backquotes(modules: dict[str, list[ast.AST]]) -> None:
    """It would get no line of its own, no `--inventory` and no `argv`. The help of an option is no advice."""
    spelled = []
    for name, module in modules.items():
        helps = [each.value for each in module if isinstance(each, ast.keyword) and each.arg == "help"]
        helps += [each.value for each in module if isinstance(each, ast.Assign) and is_named_help(each.targets[0])]
        for call in calls(module, *KEYWORDS, "format_text"):
            if call not in helps and any(map(spells_a_command, literal_templates(call))):
                spelled.append(f"{name}:{call.lineno}")
    assert not spelled


def is_named_help(target: ast.expr) -> bool:
    return getattr(target, "id", "").endswith("HELP")


def spells_a_command(template: str) -> bool:
    return any(WHOLE_COMMAND.match(span.strip("`")) for span in COMMAND.findall(template))


@pytest.mark.parametrize("span", ["fleetrecover undo {run}", "fab plan", "ssh -v {route}", "nc -vz {address} {port}"])
def test_a_spelled_command_is_noticed(span: str) -> None:
    assert spells_a_command(f"run `{span}`")


def test_errors_findings_and_layouts_have_no_unmarked_sentence(modules: dict[str, list[ast.AST]]) -> None:
    takers = [name for name, value in vars(errors).items() if isinstance(value, type)]
    unmarked = [
        f"{name}:{call.lineno}"
        for name, module in modules.items()
        for call in calls(module, *takers, "FindingType", "print_wrapped", "format_text")
        for argument in (*call.args, *(keyword.value for keyword in call.keywords if keyword.arg != "source"))
        if isinstance(argument, ast.Constant | ast.JoinedStr) and _is_sentence(argument)
    ]
    assert not unmarked


def _is_sentence(literal: ast.Constant | ast.JoinedStr) -> bool:
    """Return whether a literal has three English words in a row, and is not a command to type."""
    text = "{}".join(
        str(part.value) for part in getattr(literal, "values", [literal]) if isinstance(part, ast.Constant)
    )
    return bool(english_in(text)) and not text.startswith(("fleetrecover ", "apt ", "apt-get "))


def test_no_variable_shadows_the_gettext_function(modules: dict[str, list[ast.AST]]) -> None:
    """A function that calls `_` names its unused variables `__`."""
    hidden = [
        f"{name}:{function.lineno}"
        for name, module in modules.items()
        if any(map(_binds_mark, module))
        for function in module
        if isinstance(function, ast.FunctionDef | ast.Lambda)
        and calls(ast.walk(function), "_")
        and any(map(_binds_mark, ast.walk(function)))
    ]
    assert not hidden


def _binds_mark(node: ast.AST) -> bool:
    if isinstance(node, ast.Name):
        return node.id == "_" and isinstance(node.ctx, ast.Store)
    return isinstance(node, ast.arg) and node.arg == "_"
