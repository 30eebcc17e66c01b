"""Inputs from public reports, each with what is right, through the command line; `try` beside this file is the runner.

Nodes are real sshds in namespaces of their own, with stand-ins for docker and systemctl, so all of them are the lab's.
"""

import subprocess
import sys
from pathlib import Path

import pytest

from tests import forked

HERE = Path(__file__).parent
KINDS = sorted({path.parent.name.partition("-")[0] for path in HERE.glob("*/case.json")} - {"own"})  # test_own.py
COSTLY = ("dk", "et", "known", "sn", "ssh", "sv")
"""The kinds whose cases take longest. Only `make test-all` runs them."""


@pytest.fixture(scope="module")
def command(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """`fleetrecover` of this working tree."""
    return forked.command(tmp_path_factory.mktemp("bin") / "fleetrecover")


def tenths():
    """`make test ALL=1` runs the first tenth of the cheap kinds: each command is a process of its own, each node an sshd."""
    for kind in KINDS:
        names = sorted(path.parent.name for path in HERE.glob(f"{kind}-*/case.json"))
        for part in range(min(10, len(names))):
            marks = [pytest.mark.slow] if part or kind in COSTLY else []
            yield pytest.param(names[part::10], id=f"{part}-{kind}", marks=marks)


@pytest.mark.lab
@pytest.mark.parametrize("names", list(tenths()))
def test_every_sample_case_gives_its_expected_result(command: Path, names: list[str]) -> None:
    done = subprocess.run(
        [sys.executable, str(HERE / "try"), "--fleetrecover", str(command), *names],
        capture_output=True,
        text=True,
        check=False,
    )
    wrong = [line for line in done.stdout.splitlines() if not line.startswith("PASS ")]
    assert wrong == [f"{len(names)} of {len(names)}"], "\n".join(wrong) + done.stderr[-2000:]
