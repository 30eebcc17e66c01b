"""Random cells of the fault matrix (tests/harness/fault_matrix.py) as tests.

The seed is in the header of the run; $FLEETRECOVER_SEED gives it again, $FLEETRECOVER_CELLS how many cells each test runs.
"""

import os
import random
import subprocess
import tempfile
from pathlib import Path

import pytest

from fleetrecover.lab import Lab
from tests.conftest import SEED
from tests.harness import fault_matrix as matrix
from tests.harness.faulty import Fault, Point

VERSIONS = ("3.4.23", "3.5.30")


def killed(lab: Lab, point: Point, *words: str) -> None:
    """The program with these words, killed right after one command of a step on a node."""
    fault = Fault(lab.name, point=point, kind="kill", moment="after")
    code, said = matrix.run(lab, fault, *words, "--yes", lab.name)
    assert code == -9, said


def killed_in_release(lab, point, *words, commit="253c7560"):
    """The same with a release that is taken from the repository, by default 0.12.0."""
    archive = ["git", "-C", matrix.ROOT, "archive", commit, "fleetrecover", "tests"]
    released = subprocess.run(archive, capture_output=True, check=False)
    if released.returncode:
        pytest.skip(f"this checkout lacks the commit {commit}")
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as patch:
        subprocess.run(["tar", "-x", "-C", directory], input=released.stdout, check=True)
        # Its harness would open the lab, whose state file is of this version.
        harness = Path(directory, "tests/harness/faulty.py")
        harness.write_text(harness.read_text().replace("note_survivor(self.fault)", "pass"))
        patch.setattr(matrix, "ROOT", directory)
        killed(lab, point, *words)


def some_version(of: str) -> str:
    """One of etcd's versions, by the seed."""
    return random.Random(f"{os.environ[SEED]} {of}").choice(VERSIONS)


def some_cells(version: str, *, undo: bool = False, job: str = "recover", only: str = "") -> None:
    """Run random cells: converged, nothing acknowledged lost, the original as it was, nothing left over."""
    seed = int(os.environ[SEED])
    cells = int(os.environ.get("FLEETRECOVER_CELLS", "1"))
    found = matrix.run_cells(f"tf-{os.getpid()}", version, cells, seed, None, undo=undo, job=job, only=only)
    assert len(found) == cells
    assert [finding for finding in found if not finding.good] == [], f"{SEED}={seed}"
