"""The other half of `make check`: a mutant that the type checker refuses could not be committed either.

Many that no test can kill drop an `is not None` which nothing but the checker asks for. The program is copied to a place of its
own, and each mutant is written there into its file and looked at by mypy's daemon, one of each file at a time: a change in a
function's body is refused in that file.
"""

import ast
import re
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import zip_longest
from pathlib import Path

from tests.mutation.operators import Mutant, mutated_function

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = "fleetrecover"


def refused(mutants: Iterable[Mutant]) -> Iterator[Mutant]:
    """Those that mypy refuses. Raises RuntimeError where it refuses the program as it is."""
    by_file: dict[str, list[Mutant]] = defaultdict(list)
    for mutant in mutants:
        if not _is_excused(mutant):
            by_file[mutant.path.resolve().relative_to(ROOT).as_posix()].append(mutant)
    if not by_file:
        return
    with _copy() as root:
        if _refused_files(root):
            raise RuntimeError("mypy refuses the program without any mutant")
        sources = {file: (root / file).read_text() for file in by_file}
        for together in zip_longest(*by_file.values()):
            placed = dict(zip(by_file, together, strict=True))
            for file, each in placed.items():
                (root / file).write_text(written(each, sources[file]) if each else sources[file])
            wrong = _refused_files(root)
            yield from (each for file, each in placed.items() if each and file in wrong)


def _is_excused(mutant: Mutant) -> bool:
    """Whether its function has a comment for the checker: written without it, it would be refused whatever is changed."""
    source = mutant.path.read_text()
    _, first, last = mutated_function(mutant, source)
    return any("type: ignore" in line for line in source.splitlines()[first - 1 : last])


def written(mutant: Mutant, source: str) -> str:
    """The module's source with the mutant in it; of its function the comments are lost."""
    function, first, last = mutated_function(mutant, source)
    lines = source.splitlines(keepends=True)
    margin = lines[first - 1][: len(lines[first - 1]) - len(lines[first - 1].lstrip())]
    text = "".join(f"{margin}{line}\n" if line else "\n" for line in ast.unparse(function).splitlines())
    return "".join([*lines[: first - 1], text, *lines[last:]])


def _refused_files(root: Path) -> set[str]:
    command = [str(Path(sys.executable).with_name("dmypy")), "--status-file", "dmypy.json", "run", "--", PROGRAM]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):
        raise RuntimeError(f"mypy's daemon: {done.stdout}{done.stderr}")
    return set(re.findall(r"^(\S+\.py):\d+: error:", done.stdout, re.MULTILINE))


@contextmanager
def _copy() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as place:
        root = Path(place)
        shutil.copytree(ROOT / PROGRAM, root / PROGRAM, ignore=shutil.ignore_patterns("__pycache__"))
        shutil.copy(ROOT / "pyproject.toml", root)
        try:
            yield root
        finally:
            stop = [str(Path(sys.executable).with_name("dmypy")), "--status-file", "dmypy.json", "stop"]
            subprocess.run(stop, cwd=root, capture_output=True, check=False)
