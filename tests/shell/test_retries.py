"""What is tried again on the node itself, in a real `sh`."""

import subprocess
from pathlib import Path

import pytest

from fleetrecover import limits
from fleetrecover.model import Command
from fleetrecover.shell.etcdctl import ALARMED, REFUSED, with_retries_on_node

COUNT = "echo x >>tries; n=$(wc -l <tries)\n"


def run(directory: Path, script: str, **how: object) -> tuple[int, str, str, int]:
    """Exit code, output, errors, and how often it was tried."""
    command = with_retries_on_node(Command("x", COUNT + script, 10), **how)  # type: ignore[arg-type]
    done = subprocess.run(["sh"], input=command.script, cwd=directory, capture_output=True, text=True, check=False)
    assert command.timeout == 10 + limits.INSIST
    return done.returncode, done.stdout, done.stderr, len((directory / "tries").read_text().splitlines())


@pytest.mark.long
def test_only_the_output_of_the_successful_attempt_is_printed(tmp_path: Path) -> None:
    script = 'echo "said $n"; echo "why $n" >&2; [ "$n" = 3 ]'
    assert run(tmp_path, script) == (0, "said 3\n", "why 3\n", 3)


@pytest.mark.long
def test_exhausted_retries_return_the_last_error_and_exit_code(tmp_path: Path) -> None:
    code, out, said, tries = run(tmp_path, 'echo out; echo "why $n" >&2; exit 4')
    assert (code, out, said) == (4, "", f"why {tries}\n")
    assert tries > 1


def test_only_transient_errors_are_retried(tmp_path: Path) -> None:
    script = f'[ "$n" = 2 ] || {{ echo "Error: {REFUSED[0]}" >&2; exit 1; }}; echo "Error: no such member" >&2; exit 1'
    assert run(tmp_path, script, transient_errors=REFUSED) == (1, "", "Error: no such member\n", 2)


def test_an_alarm_is_not_retried(tmp_path: Path) -> None:
    assert run(tmp_path, f"echo 'unhealthy: {ALARMED}: NOSPACE' >&2; exit 1", final_error=ALARMED)[3] == 1
