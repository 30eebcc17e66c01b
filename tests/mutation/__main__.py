"""`make mutants`: change one line at a time and see whether the unit tests notice.

python -m tests.mutation --sample 400 --seed 1                  # of all that decides something
python -m tests.mutation fleetrecover/survivor/choice.py --all  # every mutant of a file
python -m tests.mutation --since COMMIT                         # every mutant of the source lines that have changed since
python -m tests.mutation --again out/mutants.jsonl              # those that have lived, after a test was written for them
"""

import argparse
import json
import random
import signal
import sys
from pathlib import Path

import pytest

from tests.mutation.changes import changed_lines
from tests.mutation.operators import name_of
from tests.mutation.plugin import Runner

PLACES = ("planning", "diagnosis", "survivor", "cluster", "etcd", "docker", "shell", "apply")


def main() -> int:
    """Run, and say how many were killed; the exit code is 1 where a test fails without any, or a mutant lives."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("paths", nargs="*", type=Path, help="files or directories; all that decides something, if none")
    parser.add_argument("--sample", type=int, default=400, help="how many mutants (default: 400)")
    parser.add_argument("--all", action="store_true", help="all of them")
    parser.add_argument(
        "--since", metavar="COMMIT", help="all on the lines that differ from that commit, in any package"
    )
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--out", type=Path, default=Path("out/mutants.jsonl"), help="those that lived, one a line")
    parser.add_argument("--again", type=Path, help="a file that --out has written: just these")
    parser.add_argument("--tests", nargs="+", default=["tests"], help="the tests that are to notice")
    parser.add_argument(
        "--patience", type=float, default=60, help="seconds of tests for one mutant, the quickest first"
    )
    parser.add_argument("--no-types", action="store_true", help="do not ask the type checker, whose start takes long")
    asked = parser.parse_args()
    paths = asked.paths or [Path("fleetrecover") / place for place in (("",) if asked.since else PLACES)]
    files = [each for path in paths for each in ([path] if path.is_file() else sorted(path.rglob("*.py")))]
    changed = changed_lines(asked.since, files) if asked.since else None
    if changed is not None:
        files = [file for file in files if changed.get(file)]
        if not files:
            parser.error(f"no line of these files has changed since {asked.since}")
    again = [name_of(json.loads(line)["lived"]) for line in asked.again.read_text().splitlines()] if asked.again else []
    if asked.again:
        files = [file for file in files if any(name.startswith(f"{file} ") for name in again)]
    asked.out.parent.mkdir(parents=True, exist_ok=True)
    for each in (signal.SIGINT, signal.SIGHUP):  # a shell's background ignores them, and so would what the tests start
        signal.signal(each, signal.default_int_handler)
    sample = 0 if asked.all or again or asked.since else asked.sample
    runner = Runner(
        tuple(files),
        sample,
        asked.seed,
        asked.jobs,
        asked.out,
        asked.patience,
        frozenset(again),
        not asked.no_types,
        changed,
    )
    arguments = [
        "-m",
        "not lab and not long and not slow",
        "-q",
        "-s",
        "--tb=native",  # to explain a failure takes longer than most tests do
        "--assert=plain",
        "-p",
        "no:cacheprovider",
        "-p",
        "no:xdist",
        "-p",
        "no:timeout",
    ]
    code = pytest.main(
        [*arguments, "-c", "pyproject.toml", "-o", "addopts=--strict-markers", *asked.tests], plugins=[runner]
    )
    return code or int(bool(runner.lived))


if __name__ == "__main__":
    sys.exit(main())
