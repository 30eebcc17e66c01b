"""The Chinese catalogue has exactly the messages of the sources, and each translation fits its template.

`python -m tests.language --write` updates the catalogue and compiles it.
"""

import ast
import re
from collections.abc import Iterable, Iterator

import pytest
from babel.messages import Catalog

from fleetrecover import errors
from fleetrecover.language.message import Placeholder, parse_template
from tests.language.builders import english_in
from tests.language.catalogue import KEYWORDS, MO, PACKAGE, compiled, extracted, forms, translations, untranslated
from tests.sources import all_nodes

pytestmark = pytest.mark.long

COMMAND = re.compile(r"`[^`]*`")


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
        if getattr(call.args[0], "value", None) not in known and not _passes_a_template_on(name, call)
    ]
    assert not missed


def _passes_a_template_on(module: str, call: ast.Call) -> bool:
    """Return whether the call is given a template that is marked somewhere else."""
    if call.func.id == "render_advice":
        return not isinstance(call.args[0], ast.Constant | ast.JoinedStr)
    return module in ("language/message.py", "diagnosis/finding.py")


def test_every_message_is_given_its_fields(modules: dict[str, list[ast.AST]]) -> None:
    """A missing field raises KeyError, perhaps only on a rare error path."""
    wrong = [
        f"{name}:{call.lineno}"
        for name, module in modules.items()
        for call in calls(module, "_", "ngettext")
        if isinstance(call.args[0], ast.Constant)
        and {each.name for template in call.args[:2] for each in placeholders(template.value)}
        != {keyword.arg for keyword in call.keywords}
    ]
    assert not wrong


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
