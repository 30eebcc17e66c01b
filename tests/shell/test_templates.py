"""Scripts are built from template strings, and nothing else passes for one."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.model import Command, Script
from fleetrecover.shell import programs, services
from fleetrecover.shell.syntax import double_quote, quote, sh
from tests.shell.shells import run

ROOT = Path(__file__).parents[2]
VALUES = ["", "plain", "a b", "it's", '"$HOME"', "$(echo x)`echo y`", "a\\", "*", "a\nb", "{c}", "数据"]


def printed(script: Script) -> str:
    return run(["sh"], Command("x", script)).stdout.decode()


@pytest.mark.parametrize("value", VALUES)
def test_a_string_arrives_as_one_word(value: str) -> None:
    assert printed(sh(t"printf '<%s>' {value}")) == f"<{value}>"
    assert printed(sh(t"printf '<%s>' {double_quote(value)}")) == f"<{value}>"


@pytest.mark.parametrize("value", VALUES)
def test_a_nested_script_is_quoted_only_on_request(value: str) -> None:
    inner = t"printf %s {value}"
    assert printed(sh(t"{inner}; {sh(inner)}; eval {quote(sh(inner))}")) == 3 * value


def test_numbers_are_formatted_and_parts_are_joined() -> None:
    assert sh(t"chmod {0o600:04o} f", t"sleep {0.5:g}") == "chmod 0600 f\nsleep 0.5"
    assert sh(t"a", t"b", sep=" && ") == "a && b"


def test_a_script_joined_with_a_string_is_only_a_string() -> None:
    assert sh(t"{(sh(t' a ') + sh(t'b ')).strip()}") == "a b"
    assert sh(t"{sh(t'a ') + 'b'}") == "'a b'"


@pytest.mark.parametrize("template", [t"{None}", t"{['a']}", t"{b'a'}", t"{'a'!r}", t"{Path('a')}"])
def test_a_field_that_is_no_word_is_refused(template) -> None:
    with pytest.raises(TypeError, match="not a word of sh"):
        sh(template)


def test_a_nul_byte_is_refused() -> None:
    with pytest.raises(InputError, match="NUL"):
        sh(t"echo {chr(0)}")


def test_a_name_in_a_refusal_is_not_expanded(tmp_path: Path) -> None:
    binary = tmp_path / '$HOME "etcd'
    binary.touch()
    done = run(["sh"], programs.import_etcd_binaries(f"{binary}:v3.5.30").command)
    assert done.stderr.decode() == f"{binary} is there in another version\n"
    assert 'echo "there is no service \\$HOME" >&2' in services.control_service("stop", "$HOME").command.script


MISUSE = """\
from fleetrecover.model import Command
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.syntax import sh

path = input()
Command("x", sh(t"ls {path}") + sh(t"; ls"))
Action.from_lines("x", t"rm {path}", sh(t"ls"))
Command("x", "ls")  # rejected
Command("x", f"ls {path}")  # rejected
Command("x", sh(t"ls ") + path)  # rejected
Probe(Command("x", f"ls {path}"), str)  # rejected
Action.from_lines("x", t"ls", f"rm {path}")  # rejected
sh(f"ls {path}")  # rejected
"""


@pytest.mark.long
def test_mypy_rejects_a_plain_string_and_an_f_string(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "mypy", "--config-file=", f"--cache-dir={tmp_path}", "-c", MISUSE]
    output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout
    rejected = [int(number) for number in re.findall(r"^<string>:(\d+): error: .*\[arg-type\]$", output, re.MULTILINE)]
    assert rejected == [number for number, line in enumerate(MISUSE.splitlines(), 1) if "# rejected" in line], output


OWNERS = ("model.py", "shell/syntax.py")
UNCHECKED = {
    "busy.py": ["re.sub('[^\\\\w.-]', '-', name)[:60] or 'command'"],
    "containers.py": ["create_action.command.script.replace('set -eu\\n', sh(t'set -eu\\n{there}'), 1)"],
    "data_users.py": ["repr(data)"],
}


@pytest.mark.long
def test_only_literal_text_is_declared_a_script() -> None:
    """mypy takes LiteralString for str, so it cannot tell."""
    found: dict[str, list[str]] = {}
    for path in set((ROOT / "fleetrecover").rglob("*.py")) - {ROOT / "fleetrecover" / own for own in OWNERS}:
        source = path.read_text()
        for node in ast.walk(ast.parse(source)) if "Script(" in source else ():
            match node:
                case ast.Call(ast.Name("Script"), [text]) if not isinstance(text, ast.Constant):
                    found.setdefault(path.name, []).append(ast.unparse(text))
    assert found == UNCHECKED
