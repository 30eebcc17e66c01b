"""Extract the messages from the sources with Babel, and update and compile the Chinese catalogue."""

import ast
import io
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from babel.messages import Catalog
from babel.messages.extract import extract
from babel.messages.mofile import write_mo
from babel.messages.pofile import read_po, write_po

from fleetrecover.language import pluralize

PACKAGE = Path(__file__).parents[2] / "fleetrecover"
PO = PACKAGE / "language" / "zh.po"
MO = PO.with_suffix(".mo")
KEYWORDS = {"_": None, "N_": None, "ngettext": (1, 2), "NN_": (1, 2)}


def extract_implicit(
    source: IO[bytes], *_: object, **__: object
) -> Iterator[tuple[int, str, str | tuple[str, str], list[str]]]:
    """A Babel extractor for messages without a mark: the docstrings that are help, and the nouns of `pluralize`."""
    for node in ast.walk(ast.parse(source.read())):
        if isinstance(node, ast.FunctionDef) and _is_command(node):
            for paragraph in (ast.get_docstring(node) or "").split("\n\n"):
                yield node.lineno, "_", " ".join(paragraph.split()), []
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "pluralize":
            nouns = [each.value for each in node.args[1:] if isinstance(each, ast.Constant)]
            if nouns:
                message = pluralize(2, *nouns)
                yield node.lineno, "ngettext", (message.template, message.plural), []


def _is_command(function: ast.FunctionDef) -> bool:
    decorators = " ".join(ast.unparse(each) for each in function.decorator_list)
    return any(name in decorators for name in (".command(", ".callback(", "runbook_task"))


def extracted() -> Catalog:
    """Return every message of the package, without translations."""
    found = Catalog()
    for path in sorted(PACKAGE.rglob("*.py")):
        location = (str(path.relative_to(PACKAGE)), None)
        for method in ("python", extract_implicit):
            for _, message, _, _ in extract(method, io.BytesIO(path.read_bytes()), KEYWORDS):
                found.add(message, locations=[location])
    return found


def translations() -> Catalog:
    """Return the Chinese catalogue."""
    with PO.open("rb") as file:
        return _without_percent_formats(read_po(file, abort_invalid=True))


def _without_percent_formats(catalogue: Catalog) -> Catalog:
    for message in catalogue:
        message.flags.discard("python-format")  # Babel takes the "% o" in "90% of" for a placeholder
    return catalogue


def compiled(catalogue: Catalog) -> bytes:
    """Return the content of the `.mo` file."""
    file = io.BytesIO()
    write_mo(file, catalogue)
    return file.getvalue()


def updated() -> Catalog:
    """Return the Chinese catalogue with the new messages added and the obsolete ones removed."""
    catalogue = translations()
    catalogue.update(extracted(), no_fuzzy_matching=True, update_creation_date=False)
    return _without_percent_formats(catalogue)


def save(catalogue: Catalog) -> None:
    """Write the `.po` and the `.mo` file."""
    with PO.open("wb") as file:
        write_po(file, catalogue, width=0, include_lineno=False, ignore_obsolete=True)
    MO.write_bytes(compiled(translations()))


def untranslated(catalogue: Catalog) -> list[str]:
    """Return the ids of the messages that have no translation."""
    return [forms(each.id)[0] for each in catalogue if each.id and (each.fuzzy or not all(forms(each.string)))]


def forms(text: str | tuple[str, ...] | list[str] | None) -> tuple[str, ...]:
    """Return the singular and plural forms of a message id or translation."""
    return tuple(text) if isinstance(text, tuple | list) else (text or "",)
