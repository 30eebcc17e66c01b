"""Every wait has one home and a reason."""

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

import pytest

from fleetrecover import bounds, limits
from fleetrecover.shell import seed, snapshots
from fleetrecover.shell.paths import RunPaths

ROOT = Path(__file__).parents[1]
WAITS = {"timeout", "interval", "start_limit", "pause"}
SLEEPS = {"sleep", "wait", "join", "settimeout"}


@dataclass(frozen=True)
class Row:
    """One limit: its name and its reason."""

    name: str
    reason: str


def rows(module: ModuleType) -> Iterator[Row]:
    """The limits of a module, which begin at its first comment `# --- title ---`."""
    source = Path(str(module.__file__)).read_text()
    body = ast.parse(source[source.index("\n# --- ") :]).body
    for node, following in zip(body, [*body[1:], None], strict=True):
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            yield Row(node.targets[0].id, docstring(following))


def docstring(node: ast.stmt | None) -> str:
    """The text right below a constant, on one line."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return " ".join(str(node.value.value).split())
    return ""


def numbers(path: Path) -> Iterator[str]:
    """Where a file waits for a number that stands there, or for a constant of its own, and not for one of `limits`."""
    tree = ast.parse(path.read_text())
    own = {
        target.id
        for node in tree.body
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant)
        for target in node.targets
        if isinstance(target, ast.Name) and isinstance(node.value.value, int | float)
    }
    for node in ast.walk(tree):
        if not isinstance(node, ast.Call):
            continue
        called = node.func.attr if isinstance(node.func, ast.Attribute) else getattr(node.func, "id", "")
        given = [word.value for word in node.keywords if word.arg in WAITS]
        given += node.args[:1] if called.lstrip("_") in SLEEPS else []
        for value in given:
            for part in (value.left, value.right) if isinstance(value, ast.BinOp) else (value,):
                number = isinstance(part, ast.Constant) and isinstance(part.value, int | float) and part is value
                if number or (isinstance(part, ast.Name) and part.id in own):
                    yield f"{path.relative_to(ROOT)}:{node.lineno}: {ast.unparse(part)}"


@pytest.mark.parametrize("module", [limits, bounds], ids=lambda module: str(module.__name__))
def test_every_limit_has_a_reason(module: ModuleType) -> None:
    assert [row.name for row in rows(module) if not row.reason] == []


@pytest.mark.long
def test_no_timeout_is_defined_outside_the_limits_module() -> None:
    """The lab, which only builds what we practise on, has its own."""
    files = [path for path in (ROOT / "fleetrecover").rglob("*.py") if "lab" not in path.parts]
    assert [each for path in sorted(files) for each in numbers(path)] == []


def test_transfer_timeouts_allow_for_10_mbit_per_second() -> None:
    """400 MB at 10 Mbit/s were ended after 140 s, with every etcd stopped, and so they were at each rerun."""
    size = 400_000_000
    commands = [
        seed.send_ranges("/from", [("db", 0, size)]),
        seed.receive_bundle(RunPaths("/keep", "r1"), "partial", size).command,
        snapshots.stream_file("/from", size),
        snapshots.receive_snapshot("/to", size, "ab" * 32).command,
    ]
    assert [each.name for each in commands if each.timeout < size * 8 / 10e6] == []
