"""Tests share code through a `builders.py` beside them, not by importing each other."""

import ast
from pathlib import Path

ROOT = Path(__file__).parents[1]
FOLDERS = ("tests.planning.", "tests.flows.", "tests.cluster.", "tests.kubernetes.", "tests.history.", "tests.endings.")


def imported_names(path):
    """Yield the full dotted name of everything that the file imports."""
    package = path.relative_to(ROOT).parent.parts
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parent = package[: len(package) + 1 - node.level] if node.level else ()
            yield from (".".join(filter(None, (*parent, node.module, alias.name))) for alias in node.names)


def test_no_test_module_is_imported_into_or_out_of_the_regrouped_folders():
    found = []
    for folder in ("tests", "benchmarks", "scripts"):
        for path in (ROOT / folder).rglob("*.py"):
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
            for name in imported_names(path):
                is_from_test_module = name.startswith("tests.") and ".test_" in name
                if is_from_test_module and (module.startswith(FOLDERS) or name.startswith(FOLDERS)):
                    found.append(f"{module} imports {name}")
    assert found == []
