"""The table of programs is complete, a command that lacks one is not run, and each substitute does what its program does."""

import base64
import random
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from fleetrecover.model import Command, Result
from fleetrecover.remote.script import OPENING, Cutter, build_batch_script
from fleetrecover.shell import node_programs
from fleetrecover.shell.base import NO_PROGRAM, NOT_RUN
from fleetrecover.shell.node_programs import PROGRAMS, Need
from fleetrecover.shell.syntax import find_command_names
from tests.golden.builders import scripts
from tests.shell.shells import EACH_SHELL, program

NAMES = {each.name for each in PROGRAMS}
SHELL_WORDS = [
    "break",
    "case",
    "cd",
    "continue",
    "done",
    "echo",
    "esac",
    "eval",
    "exit",
    "export",
    "false",
    "fi",
    "for",
    "kill",
    "printf",
    "read",
    "return",
    "set",
    "shift",
    "trap",
    "true",
    "ulimit",
    "umask",
    "unset",
    "wait",
]


def programs_run_by(script):
    """The names that a script runs, less its own functions, the patterns of `case`, and the variables in its arithmetic."""
    own = re.findall(r"(\w+)\(\)", OPENING + script)
    patterns = re.findall(r"(?:\bin|;;|\n)\s*\(?([\w *'|-]+)\)\s", script)
    sums = re.findall(r"\$\(\(((?:[^$\n]|\$\w)*)\)\)", script)
    others = {*own, *SHELL_WORDS, *re.findall(r"[\w-]+", " ".join([*patterns, *sums]))}
    return {word for word in find_command_names(script) if re.fullmatch(r"[a-z][a-z0-9-]*", word)} - others


def test_every_program_that_a_script_runs_is_in_the_table():
    unlisted = {name: label for label, script in scripts() for name in programs_run_by(script) - NAMES}
    assert unlisted == {}


def test_a_program_is_found_wherever_a_script_can_run_it():
    script = (
        """f() { xxd "$(lsof -t)"; }; x=$((1 + $(bc))) # strace\ncase $x in a) jq . | yq ;; esac; echo 'ncat' "gdb\""""
    )
    assert programs_run_by(script) == {"xxd", "lsof", "bc", "jq", "yq"}


def test_the_manual_lists_the_required_programs():
    names = ", ".join(f"`{each.name}`" for each in PROGRAMS if each.need == "required")
    assert names in (Path(__file__).parents[2] / "docs/reference.md").read_text().replace("\n", " "), names


def on_a_node(shell, path, *commands):
    """Run one batch in a node's shell, with the programs in `path` before the machine's."""
    script = build_batch_script(commands)
    environment = {"PATH": f"{path}:/usr/bin:/bin"}
    done = subprocess.run(shell, input=OPENING.encode() + script.text, capture_output=True, env=environment, check=True)
    out, err = Cutter(script.nonce), Cutter(script.nonce)
    out.feed(done.stdout)
    err.feed(done.stderr)
    return [Result(*row) for row in zip(commands, out.codes, out.pieces, err.pieces, strict=True)]


EXTERNAL = [each for each in EACH_SHELL if each.id != "busybox"]
"""The shells that look in PATH. Debian's busybox runs its own applets first."""


@pytest.mark.parametrize("shell", EXTERNAL)
@pytest.mark.parametrize("in_place", [False, True])
def test_a_command_whose_required_program_fails_is_not_run(shell, in_place, tmp_path):
    hidden = Command("list", f"touch {tmp_path}/ran; stat -c %s / 2>/dev/null | cat", in_place=in_place)
    after, other = Command("after", "echo no", after_good=True), Command("other", "echo yes")
    results = on_a_node(shell, program(tmp_path / "bin", "stat", "exit 1"), hidden, after, other)
    assert [each.exit_code for each in results] == [NO_PROGRAM, NOT_RUN, 0]
    assert results[0].error_text.endswith(": stat")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("shell", EXTERNAL)
@pytest.mark.parametrize("in_place", [False, True])
def test_an_optional_program_that_fails_counts_as_missing(shell, in_place, tmp_path):
    asks = Command("asks", "command -v gzip || echo none; command -v sed", in_place=in_place)
    [result] = on_a_node(shell, program(tmp_path, "gzip", "exit 1"), asks)
    assert result.text.split() == ["none", shutil.which("sed", path="/usr/bin:/bin")]


@pytest.mark.parametrize("shell", EXTERNAL)
def test_the_probe_names_the_programs_that_fail_although_they_have_a_substitute(shell, tmp_path):
    probe = node_programs.find_missing_programs()
    before = probe.parse(*on_a_node(shell, tmp_path, probe.command))
    assert node_programs.filter_required_programs(before) == ()
    for name in ("awk", "base64", "diff"):
        program(tmp_path, name, "exit 0" if name == "awk" else "exit 1")
    __, result = on_a_node(shell, tmp_path, Command("uses", "base64 </dev/null"), probe.command)
    assert set(probe.parse(result)) - set(before) == {"awk", "base64", "diff"}


@pytest.fixture
def without_substituted(tmp_path):
    for each in PROGRAMS:
        if each.substitute:
            assert each.need is Need.OPTIONAL
            program(tmp_path / "bin", each.name, "exit 1")
    return tmp_path / "bin"


@pytest.mark.parametrize("shell", EXTERNAL)
@pytest.mark.parametrize("size", [0, 1, 2, 3, 56, 57, 58, 5000])
def test_the_substitute_for_base64_keeps_every_byte(shell, size, without_substituted, tmp_path):
    data = (b"\0%\\\n\xff" + random.Random(size).randbytes(size))[:size]
    (tmp_path / "file").write_bytes(data)
    lines = f"base64 {tmp_path}/file", f"base64 <{tmp_path}/file | base64 -d"
    packed, unpacked = on_a_node(shell, without_substituted, *(Command("base64", line) for line in lines))
    assert (packed.stdout, unpacked.stdout) == (base64.encodebytes(data), data)


@pytest.mark.long
@pytest.mark.parametrize("shell", EXTERNAL)
def test_the_substitutes_for_timeout_and_pgrep_keep_their_exit_codes(shell, without_substituted, tmp_path):
    shutil.copy(shutil.which("sleep"), tmp_path / "fr-sleeper")
    finds = f"{tmp_path}/fr-sleeper 60 & until pgrep -x fr-sleeper | grep -qx $!; do sleep 0.1; done; kill $!"
    lines = "timeout 1 sleep 60", "A=b timeout -k 5 60 sh -c 'echo $A; exit 3'", "pgrep -x fr-nobody", finds
    results = on_a_node(shell, without_substituted, *(Command("test", line) for line in lines))
    assert [(each.exit_code, each.text) for each in results] == [(124, ""), (3, "b\n"), (1, ""), (0, "")]
