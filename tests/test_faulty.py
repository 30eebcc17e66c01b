"""The program with a fault in it is the program: each kind of fault finds what it puts another in the place of."""

import subprocess
import sys
from pathlib import Path

import pytest

from fleetrecover.flows.session import generate_run_id
from tests.harness.faulty import RUN_ID, Fault, Point

KINDS = ("kill", "power", "cut", "dockerd", "dockerd-crash", "none")


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("mend_after", [None, 3.0])
@pytest.mark.parametrize("elsewhere", [False, True])
def test_each_kind_of_fault_can_be_injected(tmp_path: Path, mend_after: float | None, elsewhere: bool) -> None:
    words = []
    for kind in KINDS:
        fault = Fault("no-lab", Point("Join", "etcd2", "run etcd"), kind, "etcd2", "during", 0.1, mend_after, elsewhere)
        words.append(str(tmp_path / f"{kind}.json"))
        Path(words[-1]).write_text(fault.dumps())
    code = (
        "import sys; from pathlib import Path; from tests.harness.faulty import Fault, wrap\n"
        "for word in sys.argv[1:]: wrap(Fault.load(Path(word)))"
    )
    done = subprocess.run([sys.executable, "-c", code, *words], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_a_fault_point_has_the_same_name_in_every_run() -> None:
    """Else a fault at a command that is named by its run would never strike, and its cell would prove nothing."""
    first, second = (RUN_ID.sub("", f"run etcd-quarantine-{run}") for run in (generate_run_id(), generate_run_id()))
    assert first == second == "run etcd-quarantine"
