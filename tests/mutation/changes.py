"""Find the lines that have changed since a commit, whether or not the change is committed."""

import re
import subprocess
from collections.abc import Iterable
from pathlib import Path

_HUNK = re.compile(r"@@ -\S+ \+(?P<first>\d+)(?:,(?P<count>\d+))? @@")


def _git(*words: str) -> list[str]:
    done = subprocess.run(["git", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(done.stderr.strip())
    return done.stdout.splitlines()


def changed_lines(commit: str, files: Iterable[Path]) -> dict[Path, set[int]]:
    """Return the numbers of each file's new and changed lines. All lines of an untracked file are new."""
    changed: dict[Path, set[int]] = {file: set() for file in files}
    lines: set[int] = set()
    for line in _git("diff", "--unified=0", "--no-color", "--no-ext-diff", "--no-prefix", "--relative", commit, "--"):
        if line.startswith("+++ "):
            lines = changed.get(Path(line.removeprefix("+++ ")), set())
        elif hunk := _HUNK.match(line):
            first = int(hunk["first"])
            lines.update(range(first, first + int(hunk["count"] or 1)))
    for file in changed.keys() & map(Path, _git("ls-files", "--others", "--exclude-standard")):
        changed[file].update(range(1, len(file.read_text().splitlines()) + 1))
    return changed
