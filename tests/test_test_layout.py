"""Tests share code through a helper module beside them, such as `builders.py`, and a failed assertion shows its values."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]


def imported_names(node, path):
    """Return the full dotted name of everything that a statement of this file imports."""
    package = path.relative_to(ROOT).parent.parts
    if isinstance(node, ast.Import):
        return [alias.name for alias in node.names]
    if isinstance(node, ast.ImportFrom):
        parent = package[: len(package) + 1 - node.level] if node.level else ()
        return [".".join(filter(None, (*parent, node.module, alias.name))) for alias in node.names]
    return []


def hides_comparison(node):
    match node:
        case ast.Assert(test=ast.Compare(left=ast.Tuple(elts=values))):
            return any(isinstance(value, ast.Compare) for value in values)
    return False


@pytest.mark.long
def test_no_test_module_is_imported_and_no_tuple_hides_a_comparison():
    found = []
    for path in (path for folder in ("tests", "benchmarks", "scripts") for path in (ROOT / folder).rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            tests = [name for name in imported_names(node, path) if name.startswith("tests.") and ".test_" in name]
            if tests or hides_comparison(node):
                found.append(f"{path.relative_to(ROOT)}:{node.lineno}")
    assert found == []
