"""The `sh` that runs scripts: the login user's, sudo's, or root's through the container runtime.

Access to Docker's socket is equivalent to root, because it allows mounting the host's filesystem. A user in the docker
group without sudo therefore becomes root through one short-lived container per conversation:

- Any local image works, and nothing is pulled. The host's /usr, /lib and so on are mounted read-only over it, so the
  host's `nsenter` runs even in etcd's image, which has no shell.
- `nsenter -t 1 -m` enters the host's mount namespace, and `--pid host` and similar flags share the others, so a script
  behaves as under sudo. A bind mount of / would hide later mounts.
- Capabilities are named instead of using `--privileged`, because no devices are needed.
- stdin, stdout and stderr are the SSH session's pipes, reopened through /proc/PID/fd of the runtime's client. No script
  or output passes through the runtime or its logs, and a dropped session is noticed as usual: the next separator cannot
  be written. That the pipes are the same proves that the runtime is on this host.
- The container has the helper label and a unique name, and is removed when the script exits (`--rm`). Stopping the
  runtime kills the script, like a dropped connection.
"""

import re
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.errors import FormatError
from fleetrecover.language import N_, _
from fleetrecover.language.message import Message
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Probe
from fleetrecover.shell.environment import HELPER_LABEL, LOGIN, NO_ENGINE, THROUGH
from fleetrecover.shell.syntax import load_node_script, quote, sh

_DIRECTORIES = "/bin /sbin /usr /lib /lib32 /lib64 /libx32"
_CAPABILITIES = ("SYS_ADMIN", "SYS_PTRACE", "DAC_READ_SEARCH", "LINUX_IMMUTABLE", "SYS_NICE")
"""Added to the runtime's defaults (CHOWN, DAC_OVERRIDE, FOWNER, KILL, SYS_CHROOT …) to enter the host's mounts, see all
processes, read all files, preserve file attributes and set priorities.
"""


@dataclass(frozen=True)
class LoginShell:
    """How to start a shell. `words` are already quoted for the login shell. `by` is "", "sudo" or the runtime's CLI.

    `timeout` is how many seconds longer than a plain `sh` it may take to start.
    """

    words: tuple[str, ...]
    by: str = ""
    timeout: float = 0.0

    @property
    def uses_sudo(self) -> bool:
        return self.by == SUDO.by

    @property
    def engine_cli(self) -> str:
        """The CLI of the container runtime that provides the shell, or empty."""
        return "" if self.uses_sudo else self.by


PLAIN = LoginShell(("sh",))
SUDO = LoginShell(("env", "LC_ALL=C", "sudo", "-n", "sh"), "sudo")

# No marker appears as such in the command line, which a login shell may echo.
SUDO_PROMPT = b"fleetrecover%password"
SUDO_READY = b"fleetrecover ready\n"
SUDO_PID = re.compile(rb"fleetrecover pid ([1-9][0-9]{1,8})\n")
SUDO_WITH_PASSWORD = LoginShell(
    (
        *("sh", "-c", quote('echo fleetrecover pid $$; exec "$@"'), "sh"),
        *("env", "LC_ALL=C", "sudo", "-S", "-p", "fleetrecover%%password"),
        *("sh", "-c", quote("echo fleetrecover ready; exec sh")),
    ),
    "sudo",
)
"""Prints SUDO_PID, then SUDO_PROMPT to standard error for each password that it reads, and SUDO_READY once the shell runs."""


@dataclass(frozen=True)
class RootAccess:
    """What a host offers for becoming root through its container runtime. `problem` says what is missing, if anything."""

    root: bool = False
    image: str = ""
    nsenter: str = ""
    problem: str = ""
    passing: bool = False  # the runtime is not responding, but may later


# One line without single quotes, `!` and backslashes: the login's shell may be of any kind.
_OUTER = (
    "f=/proc/$$/fd; "
    '[ -p $f/0 ] && [ -p $f/1 ] && [ -p $f/2 ] || { echo "sshd there gives commands no pipes" >&2; exit 95; }; '
    "PATH=${PATH:-/usr/bin:/bin}:/usr/local/bin:/usr/bin:/bin; m=; "
    f'for d in {_DIRECTORIES}; do if [ -d $d ]; then m="$m -v $d:$d:ro"; fi; done; '
    f'exec "$1" run --rm --name fleetrecover-$$-$(date +%s) --label {HELPER_LABEL}=root --log-driver none --no-healthcheck '
    "--pid host --network host --ipc host --uts host --userns host --user 0:0 --workdir / "
    + " ".join(f"--cap-add {name}" for name in _CAPABILITIES)
    + " --security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt label=disable "
    "-e LD_PRELOAD= -e LD_LIBRARY_PATH= $m "
    '--entrypoint "$2" "$3" -t 1 -m -- /bin/sh -c "$4" sh $$ "$(readlink $f/0)" "$1"'
)
_INNER = (
    'f=/proc/$1/fd; [ "$(readlink $f/0)" = "$2" ] || { echo "$3 there starts containers on another machine" >&2; exit 96; }; '
    "exec env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "
    f'{LOGIN}=$1 {THROUGH}="$3" sh <$f/0 >$f/1 2>$f/2'
)


def root_shell_via_engine(cli: str, offer: RootAccess) -> LoginShell:
    """Return a root shell in a container of the runtime `cli`, using the offered image and nsenter."""
    words = ("sh", "-c", quote(_OUTER), "sh", *map(quote, (cli, offer.nsenter, offer.image, _INNER)))
    return LoginShell(words, cli, limits.ENGINE_SHELL)


def describe_engine_root_failure(cli: str, reason: str) -> str:
    """Return the message for a helper container that did not provide root."""
    return _("being in the group of `{cli}` is not enough there: {reason}", cli=cli, reason=reason)


def unprivileged_shell(reason: str) -> LoginShell:
    """Return the login user's shell, with the reason why the runtime cannot provide root in its environment."""
    word = " ".join(re.sub(r"[^A-Za-z0-9.,:;/()=_-]+", " ", reason).split())[:300]
    return LoginShell(("env", quote(f"{NO_ENGINE}={word}"), "sh"))


def probe_root_access() -> Probe[bool]:
    """Check for real root access by reading the mount namespace of the host's PID 1."""
    script = sh(t'[ "$(id -u)" = 0 ] && readlink /proc/1/ns/mnt >/dev/null && echo root=1\n')
    command = Command("is-root", script, timeout=limits.PEEK, ok_codes=(0, 1))
    return Probe(command, lambda result: result.text == "root=1\n")


_PROBLEMS = {
    "engine": N_("access to `{cli}` would be enough, but it is not responding there"),
    "denied": N_("access to `{cli}` would be enough (join the docker group and log in again)"),
    "nsenter": N_("being in the group of `{cli}` is not enough there: the host has no `nsenter`"),
    "image": N_("being in the group of `{cli}` is not enough there: `{cli}` has no image"),
}


def probe_root_via_engine(cli: str) -> Probe[RootAccess]:
    """Check whether the login is root, or else what is available for becoming root through the container runtime.

    Also removes helper containers older than an hour that never started because their client was killed.
    """
    script = load_node_script("engine-offer.sh", cli=cli, FR_LABEL=HELPER_LABEL)

    def parse(result: Result) -> RootAccess:
        values = dict(line.split("=", 1) for line in result.text.splitlines() if "=" in line)
        if values.get("root") == "1":
            return RootAccess(root=True)
        problem = values.get("problem", "")
        if problem in _PROBLEMS:
            return RootAccess(problem=Message(_PROBLEMS[problem], cli=cli), passing=problem == "engine")
        image, nsenter = values.get("image", ""), values.get("nsenter", "")
        if not re.fullmatch(r"(sha256:)?[0-9a-f]{12,64}", image):
            raise FormatError(_("{image!r} is not the id of an image", image=image[:80]), source="engine-offer")
        if not re.fullmatch(r"/(usr|bin|sbin)/[A-Za-z0-9._/-]+", nsenter):
            raise FormatError(_("{nsenter!r} is not where nsenter is", nsenter=nsenter[:80]), source="engine-offer")
        return RootAccess(image=image, nsenter=nsenter)

    return Probe(Command("engine-offer", script, timeout=limits.ENGINE), parse)
