"""The batch script, on every sh that this machine has: what is fed to sshd's sh is fed to a local one here."""

import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from fleetrecover import limits
from fleetrecover.model import Command
from fleetrecover.remote.script import OPENING, BatchScript, Cutter, build_batch_script, round_up_timeout
from fleetrecover.shell.base import TIMED_OUT
from tests.remote.builders import Shell, left, running

SHELLS = {name: path for name in ("dash", "bash", "busybox") if (path := shutil.which(name)) is not None}


WAYS = {f"{name}{'-in place' * in_place}": (name, in_place) for name in sorted(SHELLS) for in_place in (False, True)}


@pytest.fixture(params=[pytest.param(way, marks=() if way.startswith("dash") else pytest.mark.long) for way in WAYS])
def shell(request: pytest.FixtureRequest, tmp_path: Path) -> Shell:
    name, in_place = WAYS[request.param]
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "sh").symlink_to(SHELLS[name])
    return Shell(name, tmp_path / "bin", in_place)


def opened(script: BatchScript) -> BatchScript:
    """The batch as the first one that a shell is fed."""
    return BatchScript(OPENING.encode() + script.text, script.nonce)


def run(
    shell: Shell, *commands: Command | str, stdin: bytes | None = None
) -> tuple[list[int], list[bytes], list[bytes]]:
    """Run a batch as sshd would; return exit codes, outputs and errors."""
    script = opened(build_batch_script(shell.named(commands), stdin=stdin is not None))
    process = shell.start()
    out, err = Cutter(script.nonce), Cutter(script.nonce)
    if stdin is None:
        stdout, stderr = process.communicate(script.text)
    else:
        stdout, stderr = _feed(process, script, stdin)
    out.feed(stdout)
    err.feed(stderr)
    assert process.returncode == 0
    assert out.codes == err.codes
    assert out.noise == err.noise == out.unfinished_output() == err.unfinished_output() == b""
    return out.codes, out.pieces, err.pieces


def _feed(process: subprocess.Popen[bytes], script: BatchScript, stdin: bytes) -> tuple[bytes, bytes]:
    """Feed the payload only after the first separator has come, as the conversation does."""
    assert process.stdin and process.stdout
    process.stdin.write(script.text)
    process.stdin.flush()
    first = process.stdout.readline()
    stdout, stderr = process.communicate(stdin)
    return first + stdout, stderr


def appears(mark: str, shell: Shell | None = None) -> list[str]:
    """The command lines that hold `mark`, once there are any."""
    for _ in range(300):
        found = running(mark, shell)
        if found:
            break
        time.sleep(0.1)
    return found


def test_each_command_has_its_own_code_and_output(shell: Shell) -> None:
    codes, out, err = run(shell, "echo one; exit 3", "echo two >&2", "false", "sh -c 'kill -9 $PPID'; echo no", "true")
    assert codes == [3, 0, 1, 137, 0]
    assert out == [b"one\n", b"", b"", b"", b""]
    assert err == [b"", b"two\n", b"", b"", b""]


@pytest.mark.long
def test_a_timeout_spares_processes_started_by_the_login(shell: Shell) -> None:
    """A recorder of the session, say: it is in the shell's process group, and none of ours."""
    kept = Kept(shell, f"sleep 4709 >/dev/null 2>&1 &\nrecorder=$!\n{OPENING}")
    assert kept.run(Command("slow", "(sleep 4710 &); sleep 4710 8<&-", timeout=1))[0][0] == TIMED_OUT
    assert left("sleep 4710", shell) == []
    assert len(running("sleep 4709", shell)) == 1
    kept.write(b"kill $recorder\n")
    kept.end()


def test_only_read_commands_share_the_shells_pid(shell: Shell) -> None:
    script = opened(build_batch_script(shell.named(["echo $$"] * 2)))
    cutter = Cutter(script.nonce)
    cutter.feed(shell.start().communicate(script.text)[0])
    assert len({*cutter.pieces}) == (1 if shell.in_place else 2)


def test_shell_state_does_not_leak_into_the_next_command(shell: Shell) -> None:
    _, out, _ = run(
        shell, "cd /; x=1; set -f; exec >/dev/null", "echo ${x:-unset} *s*tem-nothing", "set -e; false; echo no"
    )
    assert out[1:] == [b"unset *s*tem-nothing\n", b""]


def test_standard_input_is_empty(shell: Shell) -> None:
    codes, out, _ = run(shell, "cat", "echo after")
    assert codes == [0, 0]
    assert out == [b"", b"after\n"]


def test_output_may_hold_any_byte(shell: Shell, tmp_path: Path) -> None:
    payload = bytes(range(256)) * 5000
    (tmp_path / "payload").write_bytes(payload)
    _, out, err = run(shell, f"cat {tmp_path}/payload", f"cat {tmp_path}/payload >&2; printf 'no newline'")
    assert out == [payload, b"no newline"]
    assert err == [b"", payload]


@pytest.mark.parametrize("script", ["echo 'open", "{ echo", "if true; then"])
def test_a_script_with_a_syntax_error_hurts_only_itself(shell: Shell, script: str) -> None:
    codes, out, err = run(shell, script, "echo after")
    assert codes[0] != 0
    assert codes[1] == 0
    assert err[0]
    assert out == [b"", b"after\n"]


@pytest.mark.parametrize(
    ("script", "wanted"),
    [
        ("# only a comment", b""),
        ("", b""),
        ("cat <<E\nit's $((1+1))\nE", b"it's 2\n"),
        ("echo 'ä\n%s\\n'", "ä\n%s\\n\n".encode()),
    ],
)
def test_scripts_are_passed_on_unchanged(shell: Shell, script: str, wanted: bytes) -> None:
    if "\\n" in script:
        script = script.replace("echo", "printf '%s\\n'")
    assert run(shell, script)[:2] == ([0], [wanted])


def test_a_script_larger_than_the_pipe_buffer_runs(shell: Shell) -> None:
    assert run(shell, f": {'x' * 300_000}\necho done")[1] == [b"done\n"]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(
    "script",
    [
        "sleep 4711",
        "echo before; sleep 4711; echo never",
        "(sleep 4711 & sleep 4711); wait",
        "sh -c 'sleep 4711; true'; true",
    ],
)
def test_a_timeout_kills_the_process_group(shell: Shell, script: str) -> None:
    codes, out, _ = run(shell, Command("slow", script, timeout=1), "echo after")
    assert codes == [TIMED_OUT, 0]
    assert out[1] == b"after\n"
    assert b"never" not in out[0]
    assert left("sleep 4711", shell) == []


@pytest.mark.sampled(first=0)
def test_a_command_that_ignores_sigterm_is_killed(shell: Shell) -> None:
    codes, _, _ = run(shell, Command("stubborn", 'trap "" TERM; sleep 4712; sleep 4712', timeout=1))
    assert codes == [TIMED_OUT]
    assert left("sleep 4712", shell) == []


@pytest.mark.sampled(first=0)
def test_children_that_ignore_sigterm_are_killed(shell: Shell) -> None:
    codes, _, _ = run(shell, Command("stubborn child", '(trap "" TERM; sleep 4713) & wait', timeout=1))
    assert codes == [TIMED_OUT]
    assert left("sleep 4713", shell) == []


def test_no_timer_process_is_left_behind(shell: Shell) -> None:
    run(shell, *[Command("quick", "true", timeout=4714)] * 20)
    assert left("4714", shell) == []


def test_a_commands_own_exit_code_124_does_not_stop_the_batch(shell: Shell) -> None:
    assert run(shell, "exit 124", "echo after")[1] == [b"", b"after\n"]


def test_secrets_are_on_no_command_line(shell: Shell, tmp_path: Path) -> None:
    go = tmp_path / "go"
    script = f"password=hunter2-of-the-test; while [ ! -e {go} ]; do sleep 0.05; done; echo $password"
    seen: list[str] = []

    def look() -> None:
        for _ in range(20):
            seen.extend(running("hunter2-of-the-test", shell))
        go.touch()

    thread = threading.Thread(target=look)
    thread.start()
    assert run(shell, script)[1] == [b"hunter2-of-the-test\n"]
    thread.join()
    assert seen == []


def test_input_after_the_script_goes_to_the_command(shell: Shell) -> None:
    payload = bytes(range(256)) * 4000
    codes, out, _ = run(shell, "cat; exit 5", stdin=payload)
    assert (codes, out) == ([5], [payload])


def test_a_command_may_leave_input_unread(shell: Shell) -> None:
    assert run(shell, "head -c 3", stdin=b"abcdef")[1] == [b"abc"]


def test_the_locale_is_plain_and_sbin_is_found(shell: Shell) -> None:
    assert run(shell, 'echo $LC_ALL; case ":$PATH:" in *:/usr/sbin:*) echo sbin;; esac')[1] == [b"C\nsbin\n"]


def test_a_login_shells_noise_is_thrown_away() -> None:
    cutter = Cutter(b"NONCE")
    cutter.feed(b"Welcome to etcd1!\nNONCE 0 0\nfirstNONCE 1 7\nNON")
    cutter.feed(b"CE 2 0\nrest")
    assert cutter.noise == b"Welcome to etcd1!\n"
    assert (cutter.pieces, cutter.codes, cutter.unfinished_output()) == ([b"first", b""], [7, 0], b"rest")


@given(
    pieces=st.lists(st.binary(max_size=200), min_size=1, max_size=4),
    sizes=st.lists(st.integers(1, 60), min_size=1, max_size=50),
)
def test_output_is_parsed_however_the_stream_is_chunked(pieces: list[bytes], sizes: list[int]) -> None:
    nonce = b"0123456789abcdef0123456789abcdef"
    stream = nonce + b" 0 0\n" + b"".join(p + nonce + b" %d %d\n" % (i, i + 2) for i, p in enumerate(pieces, 1))
    cutter = Cutter(nonce)
    at = turn = 0
    while at < len(stream):
        size = sizes[turn % len(sizes)]
        cutter.feed(stream[at : at + size])
        at, turn = at + size, turn + 1
    assert cutter.pieces == pieces
    assert cutter.codes == [i + 3 for i in range(len(pieces))]


def test_a_sink_gets_the_output_and_not_the_noise() -> None:
    got: list[bytes] = []
    cutter = Cutter(b"NONCE", got.append)
    for byte in b"noise NONCE 0 0\npayload NONCX NONCE 1 0\n":
        cutter.feed(bytes([byte]))
    assert b"".join(got) == b"payload NONCX "
    assert cutter.codes == [0]


@pytest.mark.parametrize(("timeout", "wanted"), [(0.1, 1), (1, 1), (1.2, 2), (30.0, 30)])
def test_timeouts_become_whole_seconds(timeout: float, wanted: int) -> None:
    assert round_up_timeout(timeout) == wanted


def test_every_batch_has_a_nonce_of_its_own() -> None:
    first, second = (build_batch_script([Command("a", "true")]) for _ in range(2))
    assert first.nonce != second.nonce
    assert len(first.nonce) == 32


def test_nothing_runs_before_the_whole_script_has_come(shell: Shell, tmp_path: Path) -> None:
    script = opened(build_batch_script([Command("write", f"touch {tmp_path}/done")]))
    for cut in (len(script.text) - 3, len(script.text) // 2):
        subprocess.run([shell.directory / "sh"], input=script.text[:cut], capture_output=True, check=False)
    assert not (tmp_path / "done").exists()


# --- one shell for many batches


class Kept:
    """A shell that goes on after a batch."""

    def __init__(self, shell: Shell, opening: str = OPENING) -> None:
        self.process = shell.start()
        self.shell = shell
        self.write(opening.encode())

    def write(self, data: bytes) -> None:
        assert self.process.stdin
        self.process.stdin.write(data)
        self.process.stdin.flush()

    def run(self, *commands: Command | str) -> list[tuple[int, bytes, bytes]]:
        """Feed it one more batch, and read both streams up to its last separator."""
        named = self.shell.named(commands)
        script = build_batch_script(named)
        self.write(script.text)
        cutters = Cutter(script.nonce), Cutter(script.nonce)
        for stream, cutter in zip((self.process.stdout, self.process.stderr), cutters, strict=True):
            assert stream
            while cutter.done <= len(named):
                cutter.feed(stream.readline())
            assert cutter.noise == cutter.unfinished_output() == b""
        assert cutters[0].codes == cutters[1].codes
        return list(zip(cutters[0].codes, cutters[0].pieces, cutters[1].pieces, strict=True))

    def end(self) -> int:
        """End its input; nothing more is said."""
        assert self.process.communicate(timeout=60) == (b"", b"")
        return self.process.returncode


@pytest.mark.sampled(first=0)
def test_a_shell_is_fed_one_batch_after_another(shell: Shell) -> None:
    kept = Kept(shell)
    assert kept.run("echo one\n", "echo two >&2; exit 3") == [(0, b"one\n", b""), (3, b"", b"two\n")]
    assert kept.run("sh -c 'kill -9 $PPID'; echo no\n", "cat; x=1; cd /") == [(137, b"", b""), (0, b"", b"")]
    assert kept.run(Command("slow", "sleep 4715", timeout=1), "echo ${x:-unset}\n") == [
        (TIMED_OUT, b"", b""),
        (0, b"unset\n", b""),
    ]
    assert kept.run("echo 'open\n", "printf %s last\n")[1] == (0, b"last", b"")
    assert kept.end() == 0
    assert left("sleep 4715", shell) == []


def test_quick_commands_share_a_timer_that_exits_with_the_shell(shell: Shell) -> None:
    kept = Kept(shell)
    kept.run(*[Command("quick", "true", timeout=4716)] * 5)
    [clock] = appears("sleep 4716", shell)
    kept.run(*[Command("quick", "true", timeout=4717)] * 5)
    assert (running("sleep 4716", shell), running("sleep 4717", shell)) == ([clock], [])
    kept.run(Command("a longer one", "true", timeout=47160))
    assert (running("sleep 4716", shell), running("sleep 47160", shell)) == ([clock], []), (
        "it would be wound again if that took so long"
    )
    kept.run(Command("a shorter one", "true", timeout=4700))
    assert left("sleep 4716", shell) == []
    assert len(appears("sleep 4700", shell)) == 1
    kept.end()
    assert left("sleep 4700", shell) == []


@pytest.mark.sampled(first=0)
def test_an_earlier_commands_timer_does_not_kill_the_current_one(shell: Shell) -> None:
    """It was wound for a command before: the one that runs has its own time, and its own exit code."""
    kept = Kept(shell)
    kept.run(Command("quick", "true", timeout=4))
    assert kept.run(Command("longer", "sleep 4.5; echo done; exit 5", timeout=5)) == [(5, b"done\n", b"")]
    kept.run(Command("quick", "true", timeout=2))
    begun = time.monotonic()
    assert kept.run(Command("too long", "sleep 4718", timeout=2)) == [(TIMED_OUT, b"", b"")]
    assert time.monotonic() - begun >= 2
    assert kept.run("echo after\n") == [(0, b"after\n", b"")]
    kept.end()


def test_a_shell_whose_reader_has_gone_leaves_nothing_behind(shell: Shell) -> None:
    kept = Kept(shell)
    kept.run(Command("quick", "true", timeout=4719))
    for stream in (kept.process.stdout, kept.process.stderr):
        assert stream
        stream.close()
    kept.write(build_batch_script([Command("never", "sleep 4720")]).text)
    kept.process.wait(60)
    assert left("sleep 4719", shell) == left("sleep 4720", shell) == []


@pytest.mark.sampled(first=0)
def test_an_idle_shell_exits_by_itself(shell: Shell) -> None:
    """Whoever was cut off for good cannot say so: its shell would wait for hours, as root."""
    idle = f"sleep {limits.IDLE_SHELL}"
    assert idle in OPENING
    kept = Kept(shell, OPENING.replace(idle, "sleep 1").replace("-lt 20", "-lt 2"))
    kept.run(Command("quick", "true", timeout=1))
    assert kept.process.wait(60) == -signal.SIGTERM


# --- separators, and what only looks like one


NOISE = b"0123456789abcdef" * 2


def cut(*chunks: bytes) -> Cutter:
    """A cutter that was fed these."""
    cutter = Cutter(NOISE)
    for chunk in chunks:
        cutter.feed(chunk)
    return cutter


@pytest.mark.parametrize(
    "odd",
    [
        b"+ _nonce=%s\n+ exec\n" % NOISE,  # SHELLOPTS=xtrace
        b"_nonce=%s\n" % NOISE,  # verbose
        b"%s\n" % NOISE,
        b"%s 0\n" % NOISE,
        b"%s x y\n" % NOISE,
        b"%s 7 0\n" % NOISE,  # not its turn
        b"%s 0 0 0\n" % NOISE,
        b"%s  0 0\n" % NOISE,
        b"%s 0 12345\n" % NOISE,
        b"%s 00 0\n" % NOISE,
        b"%s -1 0\n" % NOISE,
        b"%s \xd9\xa0 0\n" % NOISE,
        NOISE * 3 + b"\n",
        NOISE[:-1] + b"\n",
    ],
)
@pytest.mark.parametrize("size", [1, 7, 4096])
def test_text_that_resembles_a_separator_stays_in_the_output(odd: bytes, size: int) -> None:
    stream = odd + b"%s 0 0\n" % NOISE + b"out" + odd + b"put%s 1 3\n" % NOISE + b"rest"
    found = cut(*(stream[at : at + size] for at in range(0, len(stream), size)))
    assert (found.done, found.codes, found.pieces, found.noise) == (2, [3], [b"out" + odd + b"put"], odd)
    assert found.unfinished_output() == b"rest"


def test_an_unterminated_separator_is_not_buffered_forever() -> None:
    found = cut(b"%s 0 0\n" % NOISE, NOISE + b" 1 1" + b"x" * 100)
    assert found.done == 1
    assert len(found.unfinished_output()) == len(NOISE) + 104


@pytest.mark.parametrize("option", ["xtrace", "verbose", "errexit", "noclobber", "xtrace:verbose:errexit:nounset"])
def test_exported_shellopts_do_not_corrupt_the_output(option: str) -> None:
    """An honest node: bash takes options from its environment, and shows the script on standard error."""
    script = opened(
        build_batch_script(
            [Command("hello", "echo hello; false; echo $unset; echo on > /dev/null"), Command("x", "echo x")]
        )
    )
    done = subprocess.run(
        ["bash", "--posix"],
        input=script.text,
        capture_output=True,
        check=False,
        timeout=60,
        env={"PATH": "/usr/bin:/bin", "SHELLOPTS": option},
    )
    out, err = Cutter(script.nonce), Cutter(script.nonce)
    out.feed(done.stdout)
    err.feed(done.stderr)
    assert out.codes == err.codes == [0, 0]
    assert out.pieces == [b"hello\n\n", b"x\n"]
    assert err.pieces == [b"", b""], "and what comes after is as quiet as ever"
