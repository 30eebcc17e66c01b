"""The scripts of an outside audit, each of which exits with 1 while its defect is there.

They lie beside the project, in `../shared/audit`, and are run as they were written but for what ADAPTED says. Each finding has a
test of our own, too, so nothing goes unheld where they are not at hand.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.etcd.binaries import find

ROOT = Path(__file__).parents[1]
AUDIT = ROOT.parent / "shared/audit"

REMEDY = {
    "diagnosis import Remedy, Wish, diagnose": "words import Remedy, Wish\nfrom fleetrecover.decide.diagnosis import diagnose"
}
DOCKER = {
    "from fleetrecover.commands": "from fleetrecover.runtime.containers import Containers\nfrom fleetrecover.commands"
}
SESSION = {"from fleetrecover import ": "from fleetrecover import errors, session, "}
ADAPTED: dict[str, dict[str, str]] = {
    "a_leader_is_ignored": REMEDY,
    "one_machine_twice": REMEDY,
    "dead_by_member_name": {
        "Wish, candidates_of, diagnose": "Wish, diagnose\nfrom fleetrecover.decide.evidence import candidates_of"
    },
    "one_node_ends_the_survey": {"fleetrecover.survey": "fleetrecover.runtime.inspected"},
    "rm_container_is_destroyed": {"import actions": "import containers as actions"},
    "running_container_not_seen": {**DOCKER, "move_aside(str(stub)": "move_aside(Containers(str(stub)).quiet"},
    "schedule_clock_jump": {**DOCKER, "(Etcdctl(str(stub)": "(str(stub), Etcdctl(Containers(str(stub))"},
    "schedule_template_injection": {
        **DOCKER,
        'Etcdctl("docker"': 'Etcdctl(Containers("docker")',
        "(ctl,": '("docker", ctl,',
    },
    # these two do not expect the refusal that is the mend
    "clean_does_not_look_again": {
        **SESSION,
        "undo._hold": "undo.look_at_kept = lambda survey, *_: survey\nundo.check_kept = lambda *_: None\nsession.hold_nodes",
        "undo.clean(": "with contextlib.suppress(errors.Refused): undo.clean(",
        "events=None": "events=SimpleNamespace(note=print)",
        "raise SystemExit": 'assert events[-1] == "verify: NOT whole"\nraise SystemExit',
    },
    "fab_task_does_not_look_again": {
        **SESSION,
        "single.hold": "session.hold_nodes",
        "single.do_next(": "with contextlib.suppress(errors.Refused): single.do_next(",
        "events=None": "events=SimpleNamespace(note=print)",
        "raise SystemExit": "assert len(looks) == 3\nraise SystemExit",
    },
    # no test goes by the clock: lines are counted
    "quadratic_membership": {
        "import time\n": "import itertools\nlines = itertools.count()\n",
        "times = []": "times = []\nsys.settrace(trace := lambda *_: (next(lines), trace)[1])",
        "begun = time.monotonic()": "begun = next(lines)",
        "time.monotonic() - begun": "next(lines) - begun",
    },
}
"""By script: what it says, and how that is said today."""


@pytest.mark.long
@pytest.mark.parametrize("name", sorted(path.stem for path in AUDIT.glob("*.py")))
def test_its_defect_is_gone(name: str, tmp_path: Path) -> None:
    text = (AUDIT / f"{name}.py").read_text()
    for before, today in ADAPTED.get(name, {}).items():
        assert before in text
        text = text.replace(before, today, 1)
    script = tmp_path / f"{name}.py"
    script.write_text(text)
    words = [sys.executable, str(script), "--project", str(ROOT)]
    if name.endswith("_real"):
        words += ["--etcd", str(find("3.4.23", "etcd").parent)]
    environment = os.environ | {"FLEETRECOVER_STATE": str(tmp_path)}
    done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
