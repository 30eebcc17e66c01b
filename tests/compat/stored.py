#!/usr/bin/env python3
"""Open what each release has stored (stored/RELEASE/) with a fleetrecover, through its command line, and check the values.

    stored.py --fleetrecover CMD [RELEASE…]

stored/RELEASE/expected.json lists command lines, each with the exit code and a part of the JSON that this release itself gave:
numbers, names and codes, no prose. The last line is the number of those that fail; the exit code is 1 if any does.
No host is connected to: the one `recover` is given an inventory that is not there.
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

STORED = Path(__file__).with_name("stored")


def differences(wanted: Any, found: Any, place: str = "") -> Iterator[str]:
    """Where `found` does not hold `wanted`; an object may have more keys."""
    if isinstance(wanted, dict) and isinstance(found, dict):
        for key, value in wanted.items():
            yield from (
                differences(value, found[key], f"{place}.{key}") if key in found else [f"{place}.{key} is missing"]
            )
    elif isinstance(wanted, list) and isinstance(found, list):
        if len(wanted) != len(found):
            yield f"{place} has {len(found)} items, not {len(wanted)}"
            return
        for number, pair in enumerate(zip(wanted, found, strict=True)):
            yield from differences(*pair, f"{place}[{number}]")
    elif wanted != found:
        yield f"{place} is {json.dumps(found)[:80]}, not {json.dumps(wanted)[:80]}"


def problems(program: list[str], case: dict[str, Any], home: Path, run: Any = subprocess.run) -> Iterator[str]:
    """What is wrong with one case. `names`: a word that the error has, and so tells how far the program came."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "FLEETRECOVER_STATE": str(home / "state"),
        "FLEETRECOVER_SSH_CONFIG": os.devnull,
    }
    how: Any = {"env": environment, "cwd": home, "stdin": subprocess.DEVNULL, "timeout": 300}
    done = run([*program, *shlex.split(case["run"]), "--json"], capture_output=True, text=True, check=False, **how)
    said = " ".join(done.stderr.split())
    if done.returncode != case["exit"]:
        yield f"exit code {done.returncode}, not {case['exit']}: {said[:300]}"
        return
    if case.get("names", "") not in said:
        yield f"{case['names']} is not named: {said[:300]}"
    try:
        yield from differences(case.get("has", {}), json.loads(done.stdout))
    except ValueError as error:
        yield f"no JSON on stdout: {error}"


def main() -> int:
    known = sorted(path.parent.name for path in STORED.glob("*/expected.json"))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--fleetrecover", default="fleetrecover", metavar="CMD", help="the program; may be several words"
    )
    parser.add_argument("releases", nargs="*", metavar="RELEASE", help=f"of {', '.join(known)}; else all")
    args = parser.parse_args()
    name, *words = shlex.split(args.fleetrecover)
    if (found := shutil.which(name)) is None:
        parser.error(f"there is no program {name}")
    if not known or set(args.releases) - set(known):
        parser.error(f"the releases in {STORED} are: {', '.join(known) or 'none'}")
    program, failed, tried = [str(Path(found).absolute()), *words], 0, 0
    for release in args.releases or known:
        with tempfile.TemporaryDirectory() as scratch:
            home = shutil.copytree(STORED / release, Path(scratch, release))
            for case in json.loads((home / "expected.json").read_text()):
                wrong = list(problems(program, case, home))
                told = f": {'; '.join(wrong[:3])}" if wrong else ""
                print(f"{'FAIL' if wrong else 'PASS'} {release} {case['what']}{told}", flush=True)
                failed, tried = failed + bool(wrong), tried + 1
    print(f"{tried - failed} of {tried} hold; failed:")
    print(failed)
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
