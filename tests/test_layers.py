"""The arrows of the layers: a pure core, a thin shell, and one place for each library."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[1] / "fleetrecover"
PURE = (
    "checks",
    "decide",
    "steps",
    "etcd",
    "docker",
    "systemd",
    "commands",
    "runtime",
    "model",
    "errors",
    "facts",
    "plain",
    "answers",
    "codec",
    "documents",
    "frozen",
    "bounds",
    "limits",
)
# what a pure module may import of ours
ALLOWED = {*PURE, ""}
IMPURE_STDLIB = {"subprocess", "socket", "threading", "time", "urllib.request", "http.client"}


def modules(*parts: str) -> Iterator[Path]:
    """Files of these parts of the package."""
    for part in parts:
        single = PACKAGE / f"{part}.py"
        yield from [single] if single.exists() else sorted((PACKAGE / part).rglob("*.py"))


@cache
def parsed(path: Path) -> ast.Module:
    """A file's tree; most tests here look at all of them."""
    return ast.parse(path.read_text())


def imported(path: Path) -> set[str]:
    """Every module that a file imports, anywhere in it, but for type checking."""
    found: set[str] = set()
    for node in ast.walk(parsed(path)):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module:
            found.add(node.module)
            found |= {f"{node.module}.{alias.name}" for alias in node.names if node.module == "fleetrecover"}
    return found


@pytest.mark.parametrize("path", sorted(modules(*PURE)), ids=lambda path: str(path.relative_to(PACKAGE)))
def test_the_core_is_pure(path: Path) -> None:
    """It imports nothing that looks at a node, a clock or the network, and nothing of the shell around it."""
    names = imported(path)
    if path.name != "local.py":  # reads the files that `inspect` is given
        assert not names & IMPURE_STDLIB
    ours = {name.split(".")[1] for name in names if name.startswith("fleetrecover.")}
    assert ours - {"__version__"} <= ALLOWED, f"{path.name} imports {ours - ALLOWED}"


def test_only_remote_imports_fabric_paramiko_and_tenacity() -> None:
    """One place for each of them."""
    for path in sorted(PACKAGE.rglob("*.py")):
        if "remote" in path.relative_to(PACKAGE).parts:
            continue
        tops = {name.split(".")[0] for name in imported(path)}
        assert not tops & {"fabric", "paramiko", "tenacity", "invoke"}, path


def test_nothing_is_swallowed() -> None:
    """No `except …: pass` anywhere."""
    for path in sorted(PACKAGE.rglob("*.py")):
        for node in ast.walk(parsed(path)):
            if isinstance(node, ast.ExceptHandler):
                assert not (len(node.body) == 1 and isinstance(node.body[0], ast.Pass)), f"{path}:{node.lineno}"


def test_remote_commands_are_spelled_in_one_place() -> None:
    """`etcdctl`'s changes of membership and docker's changes of containers are written in commands/ alone."""
    words = ("member add", "member remove", "member promote", "rename {", "update --restart")
    for path in sorted(PACKAGE.rglob("*.py")):
        parts = path.relative_to(PACKAGE).parts
        if "commands" in parts or "lab" in parts:
            continue
        for node in ast.walk(parsed(path)):
            # text for a person may name a command; what is run never stands outside
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("Command", "Action"):
                text = ast.unparse(node)
                assert not any(word in text for word in words), f"{path}:{node.lineno}"


def test_nobody_above_the_seam_knows_containers() -> None:
    """What is docker's or podman's own is imported by `runtime/` alone; a definition's type stands in `facts`, opaque."""
    for path in sorted(PACKAGE.rglob("*.py")):
        if home(path) in ("docker", "systemd", "runtime", "lab") or path.name == "facts.py":
            continue
        theirs = (
            "fleetrecover.docker",
            "fleetrecover.systemd",
            *(f"fleetrecover.commands.{each}" for each in ("containers", "managers", "pods", "services", "programs")),
            "fleetrecover.runtime.",
        )
        named = {name for name in imported(path) if name.startswith(theirs)}
        assert not named, f"{path.relative_to(PACKAGE)} imports {named}"


SEAM = ("docker", "systemd", "runtime", "commands")
"""What knows a runtime: its formats, its verbs, and the scripts that they send."""
NAMES_DOCKER = {
    "inventory": "the words of hosts.toml, and what they stand for where they are left out",
    "model": "the same",
    "drafts": "a first hosts.toml is drawn from inventories in which docker stands",
    "facts": "the type of a definition, which is opaque to all others",
    "etcd": "`docker-init`, one of the programs that start another",
    "lab": "hosts with a real engine",
    "drill": "the same, chosen by name",
    "redact": "the words by which nobody is known",
    "cli": "the kinds of hosts that a drill can have",
    "tasks": "the help of `fab run-config`, which is written before any inventory is read",
    "cli_snapshot": "the help of --like, which is written before any inventory is read",
}
"""Who says docker above the seam all the same, and why."""


def test_nobody_above_the_seam_says_docker() -> None:
    """Not in an import, nor in any text: advice is spelled by the runtime (`hand`). A word of the seam may be podman's, too."""
    said = set()
    for path in sorted(PACKAGE.rglob("*.py")):
        for node in ast.walk(parsed(path)) if home(path) not in SEAM else ():
            text = node.value if isinstance(node, ast.Constant) else ast.unparse(node) if is_import(node) else None
            if isinstance(text, str) and re.search("docker|podman", text, re.IGNORECASE):
                said.add((home(path), path.name, getattr(node, "lineno", 0)))
    assert {where for where in said if where[0] not in NAMES_DOCKER} == set()
    assert {who for who, *_ in said} == set(NAMES_DOCKER)


def is_import(node: ast.AST) -> bool:
    return isinstance(node, (ast.Import, ast.ImportFrom))


def test_only_the_seam_asks_for_the_command_line_tool() -> None:
    """`[etcd] cli` is the containers' own: advice and commands are spelled by the runtime."""
    for path in sorted(PACKAGE.rglob("*.py")):
        if home(path) not in ("docker", "runtime", "lab", "model", "inventory", "drafts"):
            assert ".etcd.cli" not in path.read_text(), path


# --- floors ---

CLI = ("cli", "cli_check", "cli_hosts", "cli_init", "cli_manual", "cli_runs", "cli_snapshot", "cli_support")
FLOORS: tuple[tuple[str, ...], ...] = (
    ("frozen",),
    ("bounds", "limits", "errors", "ending"),
    ("plain", "answers", "codec", "documents", "input_files", "cli_group", "language"),
    ("model",),
    ("etcd",),
    ("docker",),
    ("systemd",),
    ("facts",),
    ("commands",),
    ("runtime",),
    ("steps",),
    ("decide",),
    ("checks",),
    ("inventory", "journal", "outcome", "remote"),
    ("reading",),
    ("drafts", "survey", "reach"),
    ("hold", "kept", "verify", "lab"),
    ("seeding",),
    ("apply",),
    ("session",),
    ("trial", "snapshots", "run_config"),
    ("recover", "redact"),
    ("single", "undo", "checking", "saved", "inspecting", "drill"),
    ("practice",),
    ("report",),
    ("interrupt", "support"),
    (*CLI, "manual", "offline"),
    ("start", "tasks"),
    ("__main__",),
)
"""From the ground up: a module or package imports what stands on a lower floor, and nothing beside it or above."""
UP = {("recover", "report"), ("single", "report"), ("seeding", "apply")}
"""What runs up all the same: the journal has the documents that `--json` prints; a type."""
LATE = (*CLI, "manual", "offline", "start")
"""Where an import may stand in a function: a command loads what it needs, so that help and version load nothing."""
LATE_TOO = {("report", "journal"), ("survey", "decide")}
"""The lines of `--log`, which every command has at hand and few write, load the journal with the first. A survey asks the nodes
before what judges their answers is loaded."""


def home(path: Path) -> str:
    """The package or module of ours that a file belongs to."""
    parts = path.relative_to(PACKAGE).parts
    return parts[0] if len(parts) > 1 else path.stem


def edges() -> Iterator[tuple[str, str, bool]]:
    """(who imports, what, whether in a function) for every import of ours."""
    homes = {home(path) for path in PACKAGE.rglob("*.py")}
    for path in sorted(PACKAGE.rglob("*.py")):
        tree = parsed(path)
        within = {id(n) for f in ast.walk(tree) if isinstance(f, ast.FunctionDef) for n in ast.walk(f)}
        for node in ast.walk(tree):
            if not isinstance(node, ast.ImportFrom) or not (node.module or "").startswith("fleetrecover"):
                continue
            parts = str(node.module).split(".")
            for name in parts[1:2] or [alias.name for alias in node.names if alias.name in homes]:
                if name != home(path):
                    yield home(path), name, id(node) in within


def test_no_import_runs_up() -> None:
    floor = {name: number for number, names in enumerate(FLOORS) for name in names}
    assert {home(path) for path in PACKAGE.rglob("*.py")} - floor.keys() == {"__init__"}
    together = {*CLI, "manual", "offline"}
    up = {(who, what) for who, what, _ in edges() if floor[what] >= floor[who] and not {who, what} <= together}
    assert up == UP


def test_no_import_hides_in_a_function() -> None:
    assert {(who, what) for who, what, late in edges() if late and who not in LATE} == LATE_TOO


# --- sizes ---

HOT_LOOPS = {("etcd/wal.py", "segment"), ("etcd/wal.py", "finish")}
"""Functions above 50 lines: they run once for each record of a log, and a call there would cost more than it tells."""


def test_no_function_is_longer_than_50_lines() -> None:
    functions = {
        (str(path.relative_to(PACKAGE)), node.name)
        for path in PACKAGE.rglob("*.py")
        for node in ast.walk(parsed(path))
        if isinstance(node, ast.FunctionDef) and node.end_lineno - node.lineno + 1 > 50
    }
    assert functions == HOT_LOOPS
