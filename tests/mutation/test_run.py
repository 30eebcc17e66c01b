"""The tool itself: mutants of what is tested are killed, and where no test looks it says so."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.mutation.__main__ import PLACES
from tests.mutation.operators import mutants
from tests.mutation.typed import refused, written

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]


def told(tmp_path: Path, *words: str) -> tuple[int, str]:
    """One run over a file of the program, by few tests."""
    command = [sys.executable, "-m", "tests.mutation", *words, "--out", str(tmp_path / "lived"), "--seed", "1"]
    done = subprocess.run(command, cwd=ROOT, env=os.environ, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.slow  # the type checker is started for those that live
def test_mutants_are_killed(tmp_path: Path) -> None:
    code, said = told(tmp_path, "fleetrecover/util/text.py", "--sample", "20", "--tests", "tests/util/test_text.py")
    found = re.search(r"(\d+) of 20 mutants killed", said)
    assert found and code == int(found[1] != "20"), said
    assert int(found[1]) > 0, said


@pytest.mark.slow
def test_a_method_is_not_mistaken_for_its_annotations_or_type_parameters(tmp_path: Path) -> None:
    few = ("--sample", "3", "--no-types", "--tests", "tests/util/test_text.py")
    _, said = told(tmp_path, "fleetrecover/remote/carrier.py", "fleetrecover/util/text.py", *few)
    assert "of 3 mutants killed" in said, said


@pytest.mark.slow
def test_files_that_no_test_covers_are_reported(tmp_path: Path) -> None:
    code, said = told(tmp_path, "fleetrecover/planning/space.py", "--sample", "3", "--tests", "tests/util/test_text.py")
    assert code != 0
    assert "no test enters any function of these files" in said


@pytest.mark.slow
def test_mutants_that_the_type_checker_rejects_do_not_survive() -> None:
    """`make check` has both; the comments of the mutant's function are lost, and nothing else of the file."""
    path = Path("fleetrecover/util/text.py")
    source = path.read_text()
    of = mutants(path, source)
    nothing = next(mutant for mutant in of if mutant.after == "return None" and mutant.before != "return None")
    text = written(nothing, source)
    assert "return None" in text
    assert text.splitlines()[: nothing.first_line - 1] == source.splitlines()[: nothing.first_line - 1]
    assert list(refused([nothing, of[0]])) in ([nothing], [nothing, of[0]])


ONCE = """
from fleetrecover.util.text import escape_control_chars
ran = []
def test_it():
    ran.append(escape_control_chars("a"))
    assert len(ran) == 1
"""


@pytest.mark.slow
def test_a_test_that_cannot_be_run_twice_kills_nothing(tmp_path: Path) -> None:
    (tmp_path / "test_once.py").write_text(ONCE)
    code, said = told(
        tmp_path, "fleetrecover/util/text.py", "--all", "--no-types", "--tests", f"{tmp_path}/test_once.py"
    )
    assert "fails without any mutant, so it judges none" in said
    assert code == 1 and re.search(r"^0 of \d+ mutants killed", said, re.MULTILINE), said


def test_every_default_package_exists() -> None:
    assert [place for place in PLACES if not (ROOT / "fleetrecover" / place).is_dir()] == []
