import shutil
import subprocess
from pathlib import Path

import pytest
from hypothesis import given, settings, strategies as st

from fleetrecover.errors import InputError
from fleetrecover.model import Command
from fleetrecover.shell import syntax
from tests.shell import shells

WORDS = st.text(st.characters(exclude_characters="\0", categories=["L", "M", "N", "P", "S", "Z", "Cc"]), max_size=40)


def sh(script: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["sh"], input=script.encode(), capture_output=True, check=False)


@pytest.mark.long
@settings(deadline=None)
@given(st.lists(WORDS, min_size=1, max_size=4))
def test_quoted_words_arrive_as_they_were(words: list[str]) -> None:
    script = f"for w in {syntax.join(words)}; do printf '%s\\001' \"$w\"; done"
    assert sh(script).stdout == "".join(f"{word}\1" for word in words).encode()


@pytest.mark.long
@settings(deadline=None)
@given(st.binary(max_size=300))
def test_printf_prints_exactly_these_bytes(data: bytes) -> None:
    assert sh(syntax.printf(data)).stdout == data


def test_large_payloads_and_every_byte() -> None:
    data = bytes(range(256)) * 40
    assert sh(syntax.printf(data)).stdout == data
    assert set(syntax.encode_octal_escapes(data)) <= set("\\01234567")


@pytest.mark.parametrize(
    "call", [lambda: syntax.quote("a\0b"), lambda: syntax.join(["a", "\0"]), lambda: syntax.write_file("\0", b"")]
)
def test_a_nul_byte_is_refused(call: object) -> None:
    with pytest.raises(InputError, match="NUL"):
        call()  # type: ignore[operator]


def test_half_of_a_surrogate_pair_is_refused() -> None:
    """JSON of a node can hold one; it can be sent nowhere."""
    with pytest.raises(InputError, match="surrogate"):
        syntax.quote("a\ud800")


@pytest.mark.sampled(first=14)
@pytest.mark.parametrize("name", ["plain", "with space", "quote'd", "-dash", "täst"])
@pytest.mark.parametrize("data", [b"", b"text\n", bytes(range(256)) * 30])
def test_write_file_stores_the_content(tmp_path: Path, name: str, data: bytes) -> None:
    target = tmp_path / name
    target.write_bytes(b"old")
    result = sh(syntax.write_file(str(target), data, 0o640))
    assert result.returncode == 0, result.stderr
    assert target.read_bytes() == data
    assert target.stat().st_mode & 0o7777 == 0o640
    assert [p.name for p in tmp_path.iterdir()] == [name]


def test_write_file_with_a_relative_path_that_looks_like_an_option(tmp_path: Path) -> None:
    result = sh(f"cd {syntax.quote(str(tmp_path))}; {syntax.write_file('-rf', b'x')}")
    assert result.returncode == 0, result.stderr
    assert (tmp_path / "-rf").read_bytes() == b"x"


def test_a_failed_write_file_keeps_the_previous_content(tmp_path: Path) -> None:
    target = tmp_path / "dir" / "file"
    assert sh(syntax.write_file(str(target), b"x")).returncode != 0
    (tmp_path / "file").write_bytes(b"old")
    full = syntax.write_file(str(tmp_path / "file"), b"x" * 100_000)
    assert sh(f"trap '' XFSZ; ulimit -f 1; {full}").returncode != 0
    assert (tmp_path / "file").read_bytes() == b"old"
    assert [p.name for p in tmp_path.iterdir()] == ["file"]


def test_write_file_rejects_an_invalid_mode() -> None:
    with pytest.raises(InputError, match="mode"):
        syntax.write_file("/tmp/x", b"", 0o77777)


def test_a_mode_has_twelve_bits() -> None:
    assert "chmod 7777 " in syntax.write_file("/f", b"", 0o7777)
    with pytest.raises(InputError, match="10000 is not a file mode"):
        syntax.write_file("/f", b"", 0o10000)


def test_a_bare_file_name_is_flushed_with_the_current_directory(tmp_path: Path) -> None:
    script = f"cd {syntax.quote(str(tmp_path))} && {syntax.write_file('f', b'x')}"
    tools = shells.program(tmp_path / "bin", "sync", 'echo "$@"')
    assert shells.run(["sh"], Command("x", script), tools).stdout == b"-d f.new\n-d .\n"


@pytest.fixture
def old_sync(tmp_path: Path) -> Path:
    """CentOS 7's `sync`, which refuses options and ignores files, and a `dd` that records what it flushes."""
    shells.program(tmp_path / "bin", "sync", f"case $1 in -*) exit 1 ;; esac; echo everything >>{tmp_path}/flushed")
    record = f'file=$(readlink /proc/$$/fd/1); {shutil.which("dd")} "$@" && echo "$file" >>{tmp_path}/flushed'
    return shells.program(tmp_path / "bin", "dd", record)


def flushed_by(script: str, tools: Path, sh: str = "sh") -> list[str]:
    done = shells.run([sh], Command("x", f"set -eu; cd {tools.parent}; {script}"), tools)
    assert (done.returncode, done.stderr) == (0, b"")
    lines = (tools.parent / "flushed").read_text().splitlines()
    return sorted(line.removeprefix(str(tools.parent)) for line in lines)


@pytest.mark.parametrize("sh", ["dash", "bash"])
def test_an_old_sync_is_replaced_by_a_flush_of_each_file_and_directory(tmp_path: Path, old_sync: Path, sh: str) -> None:
    (tmp_path / "run/a b").mkdir(parents=True)
    (tmp_path / "run/a b/db").write_text("data")
    assert flushed_by(syntax.flush_path("run"), old_sync, sh) == ["", "/run", "/run/a b", "/run/a b/db"]
    assert (tmp_path / "run/a b/db").read_text() == "data"


def test_with_an_old_sync_a_written_file_is_flushed_with_its_directory(old_sync: Path) -> None:
    assert flushed_by(syntax.write_file("f", b"x"), old_sync) == ["", "/f.new"]


def test_with_an_old_sync_a_missing_path_flushes_only_its_directory(old_sync: Path) -> None:
    assert flushed_by(syntax.flush_path("gone"), old_sync) == [""]


def test_everything_is_flushed_if_dd_cannot_flush_either(old_sync: Path) -> None:
    shells.program(old_sync, "dd", "exit 1")
    assert flushed_by(syntax.flush_file("."), old_sync) == ["everything"]
