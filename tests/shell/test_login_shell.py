"""Root's shell through the container engine: its command line with a stand-in for the engine, and what a host offers for it."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.model import Command, Result
from fleetrecover.shell import containers
from fleetrecover.shell.environment import HELPER_LABEL, LOGIN, NO_ENGINE, THROUGH, WHO
from fleetrecover.shell.login_shell import (
    PLAIN,
    SUDO,
    RootAccess,
    describe_engine_root_failure,
    probe_root_access,
    probe_root_via_engine,
    root_shell_via_engine,
    unprivileged_shell,
)
from tests.shell.shells import EACH_SHELL, program, run

IMAGE = "sha256:" + "5" * 64
LOGIN_SHELLS = [
    pytest.param(name, marks=() if name == "dash" else pytest.mark.long)
    for name in ("dash", "bash", "fish", "tcsh", "zsh", "ksh")
    if shutil.which(name)
]

ENGINE = """
printf '%s\\n' "$@" >"{seen}"
while [ "$1" != -- ]; do shift; done; shift
{more}
"$@" </dev/null >"{lost}" 2>&1 &
wait $!
exit $?
"""


def engine(directory: Path, more: str = "") -> Path:
    """An engine that runs what a container would run after `nsenter`; its own streams lead elsewhere."""
    body = ENGINE.format(seen=directory / "seen", lost=directory / "lost", more=more)
    return program(directory / "bin", "docker", body) / "docker"


def fed(login: str, cli: Path, script: str, source: Path | None = None) -> subprocess.CompletedProcess[bytes]:
    """What a session of that login's shell answers to a script on its standard input, a pipe unless it is a file."""
    shell = root_shell_via_engine(str(cli), RootAccess(image=IMAGE, nsenter="/usr/bin/nsenter"))
    argv = [login, "-c", " ".join(shell.words)]
    if source is None:
        return subprocess.run(argv, input=script.encode(), capture_output=True, check=False)
    source.write_text(script)
    with source.open("rb") as stdin:
        return subprocess.run(argv, stdin=stdin, capture_output=True, check=False)


@pytest.mark.parametrize("login", LOGIN_SHELLS)
def test_a_script_and_its_streams_bypass_the_docker_daemon(login: str, tmp_path: Path) -> None:
    """Whatever shell the login has: the session's own pipes are the script's, and no argument says what is in it."""
    script = f"echo word ${THROUGH}; echo oops >&2; readlink /proc/${LOGIN}/fd/1 /proc/$$/fd/1; exit 7\n"
    cli = engine(tmp_path)
    told = fed(login, cli, script)
    out = told.stdout.decode().splitlines()
    assert (told.returncode, out[0], told.stderr) == (7, f"word {cli}", b"oops\n")
    assert out[1] == out[2]
    assert (tmp_path / "lost").read_bytes() == b""
    seen = (tmp_path / "seen").read_text()
    assert "oops" not in seen and "word" not in seen


def test_the_root_helper_container_gets_the_expected_docker_arguments(tmp_path: Path) -> None:
    """An image that is there, by its id; nothing of the host below a writable mount; no log, and a label of ours."""
    fed("sh", engine(tmp_path), "exit 0")
    words = (tmp_path / "seen").read_text().splitlines()
    assert words[:2] == ["run", "--rm"]
    assert words[words.index("--label") + 1] == f"{HELPER_LABEL}=root"
    assert words[words.index("--log-driver") + 1] == "none"
    assert words[words.index("--entrypoint") + 1 :][:2] == ["/usr/bin/nsenter", IMAGE]
    mounts = [words[at + 1] for at, word in enumerate(words) if word == "-v"]
    assert "/usr:/usr:ro" in mounts
    assert all(each.endswith(":ro") and Path(each.split(":")[0]).is_dir() for each in mounts)
    assert "--privileged" not in words and "-i" not in words and "-t" not in words[: words.index(IMAGE)]


def test_the_root_shell_does_not_inherit_the_images_environment(tmp_path: Path) -> None:
    cli = engine(tmp_path, "export ETCDCTL_API=2 DOCKER_HOST=tcp://elsewhere")
    told = fed("sh", cli, "env")
    assert b"ETCDCTL_API" not in told.stdout and b"DOCKER_HOST" not in told.stdout
    assert b"HOME=/root\n" in told.stdout


def test_a_docker_daemon_on_another_machine_is_refused(tmp_path: Path) -> None:
    """There the process of that number is another one, or none."""
    told = fed("sh", engine(tmp_path, 'set -- "$1" "$2" "$3" "$4" 1 "$6" "$7"'), "echo never")
    assert (told.returncode, told.stdout) == (96, b"")
    assert "on another machine" in (tmp_path / "lost").read_text()


def test_a_session_without_pipes_is_reported(tmp_path: Path) -> None:
    told = fed("sh", engine(tmp_path), "echo never", tmp_path / "script")
    assert (told.returncode, told.stdout) == (95, b"")
    assert b"gives commands no pipes" in told.stderr
    assert not (tmp_path / "seen").exists()


# --- what a host offers

OFFERS = {
    "root": ("echo 0", "exit 9", RootAccess(root=True)),
    "in use": (
        "echo 1901",
        f"case $1 in version) echo 20.10;; ps) echo c1;; images) exit 1;; inspect) echo {IMAGE};; esac",
        RootAccess(image=IMAGE, nsenter="/usr/bin/nsenter"),
    ),
    "another image": (
        "echo 1901",
        f"case $* in version*) echo 20.10;; ps*) echo gone;; images*) echo {IMAGE};; *gone*) exit 1;;"
        f" inspect*) echo {IMAGE};; esac",
        RootAccess(image=IMAGE, nsenter="/usr/bin/nsenter"),
    ),
    "no image": ("echo 1901", "case $1 in version) echo 20.10;; esac", "`docker` has no image"),
    "denied": ("echo 1901", "echo 'permission denied while trying to connect' >&2; exit 1", "log in again"),
    "stopped": ("echo 1901", "echo 'Cannot connect to the Docker daemon' >&2; exit 1", "is not responding"),
}


# busybox has an `id` of its own, which a stand-in does not replace
@pytest.mark.parametrize("shell", [shell for shell in EACH_SHELL if shell.id != "busybox"])
@pytest.mark.parametrize("case", OFFERS)
def test_the_probe_reports_how_a_host_can_provide_root(case: str, shell: list[str], tmp_path: Path) -> None:
    uid, docker, wanted = OFFERS[case]
    path = program(program(tmp_path, "id", uid), "docker", docker)
    program(path, "nsenter", "exit 1")
    probe = probe_root_via_engine("docker")
    done = run(shell, probe.command, path)
    assert done.returncode == 0, done.stderr
    text = done.stdout.replace(str(path / "nsenter").encode(), b"/usr/bin/nsenter")
    offer = probe.parse(Result(probe.command, 0, text, b""))
    if isinstance(wanted, RootAccess):
        assert offer == wanted
    else:
        assert str(wanted) in offer.problem
        assert offer.passing == (case == "stopped")


@pytest.mark.parametrize(
    "text",
    [
        "",
        "image=--privileged\nnsenter=/usr/bin/nsenter\n",
        f"image={IMAGE}\nnsenter=/tmp/nsenter\n",
        "problem=of yours\n",
    ],
)
def test_a_malformed_root_access_response_is_a_format_error(text: str) -> None:
    probe = probe_root_via_engine("docker")
    with pytest.raises(FormatError):
        probe.parse(Result(probe.command, 0, text.encode(), b""))


def test_the_root_probe_distinguishes_root_from_other_users() -> None:
    probe = probe_root_access()
    assert probe.parse(Result(probe.command, 0, b"root=1\n", b""))
    assert not probe.parse(Result(probe.command, 1, b"", b""))


@pytest.mark.parametrize("login", LOGIN_SHELLS)
def test_the_reason_for_lacking_root_is_passed_in_the_shells_environment(login: str) -> None:
    """It goes into the environment of what runs there, so that whoever finds something forbidden can say it."""
    shell = unprivileged_shell(describe_engine_root_failure("docker", "it's `denied`!\nby $(policy)"))
    told = subprocess.run([login, "-c", " ".join(shell.words)], input=WHO.encode(), capture_output=True, check=True)
    assert (
        "no-engine=being in the group of docker is not enough there: it s denied by (policy)\n" in told.stdout.decode()
    )
    assert NO_ENGINE in shell.words[1]
    plain = subprocess.run(["sh"], input=WHO.encode(), capture_output=True, check=True)
    assert plain.stdout.endswith(b"no-engine=\n")


def test_the_plain_and_sudo_shells_use_no_container_runtime() -> None:
    assert (" ".join(PLAIN.words), PLAIN.uses_sudo, PLAIN.engine_cli) == ("sh", False, "")
    assert (" ".join(SUDO.words), SUDO.uses_sudo, SUDO.engine_cli) == ("env LC_ALL=C sudo -n sh", True, "")


def test_the_root_helper_container_is_never_listed_as_etcd() -> None:
    """It may have etcd's own image."""
    helper = {"Name": "/fleetrecover-1", "Config": {"Image": "etcd", "Labels": {HELPER_LABEL: "root"}}}
    etcd = {"Name": "/etcd", "Config": {"Image": "etcd", "Labels": None}}
    probe = containers.inspect_etcd_containers("docker", "etcd")
    assert probe.parse(Result(Command("x", ""), 0, json.dumps([helper, etcd]).encode(), b"")) == (etcd,)


def test_a_container_with_a_live_process_is_running_whatever_docker_reports() -> None:
    """Else a cluster that serves is called lost, and reset."""

    def told(status: str, runs: str) -> object:
        text = json.dumps([{"Id": "a", "State": {"Status": status, "ExitCode": 128}}]) + f"\nruns: {runs}\n"
        [doc] = containers.inspect_etcd_containers("docker", "etcd").parse(
            Result(Command("x", ""), 0, text.encode(), b"")
        )
        return doc["State"]

    assert told("exited", "b a ") == {"Status": "running", "Running": True, "Unseen": True, "ExitCode": 128}
    assert told("exited", "b ") == told("exited", "") == {"Status": "exited", "ExitCode": 128}
    assert told("restarting", "a ") == {"Status": "restarting", "ExitCode": 128}


def test_a_long_reason_for_lacking_root_is_truncated() -> None:
    assert unprivileged_shell("x" * 5000) == unprivileged_shell("x" * 300) != unprivileged_shell("x" * 299)
