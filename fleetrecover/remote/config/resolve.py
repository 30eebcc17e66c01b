"""Resolve one host's ssh configuration with `ssh -G`.

    hostname 10.0.0.11
    user core
    identityfile ~/.ssh/id_etcd        once for each; as written in the file
    userknownhostsfile /root/.ssh/known_hosts /root/.ssh/known_hosts2
    proxyjump ops@bastion:2222

So Match, Include, comments, quotes and CanonicalizeHostname mean what they mean to ssh. Nothing is connected to.
A workstation without ssh(1) gets OpenSSH's defaults, provided that it has no configuration.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from fleetrecover import bounds, limits
from fleetrecover.errors import InputError
from fleetrecover.language import Local, _, join_text
from fleetrecover.remote.config import tokens
from fleetrecover.util.files import read_bytes, unreadable_file_error
from fleetrecover.util.text import is_ip_address

ENVIRONMENT = "FLEETRECOVER_SSH_CONFIG"
"""Names the user's ssh configuration, which is then read alone, as with `ssh -F`."""

LISTS = ("userknownhostsfile", "globalknownhostsfile")
"""Keywords with several paths on one line of `ssh -G`."""

SYSTEM_CONFIG = Path("/etc/ssh/ssh_config")

_DEFAULT_KEYS = tuple(
    f"~/.ssh/id_{kind}" for kind in ("rsa", "ecdsa", "ecdsa_sk", "ed25519", "ed25519_sk", "xmss", "dsa")
)
_NOISE = ("Pseudo-terminal will not be allocated",)
_NO_DUMP = re.compile(r"(unknown|illegal|invalid) option -- '?G", re.IGNORECASE)


class JumpLoop(InputError):
    """A jump host is configured to be reached through itself, which ssh(1) refuses."""


class NoDump(Exception):
    """The client is too old for `ssh -G` (before 6.8)."""


def find_ssh_client() -> str:
    """Return the path of `ssh`, or "" if there is none."""
    return shutil.which("ssh") or ""


def find_configured_ssh_config() -> str | None:
    """Return what $FLEETRECOVER_SSH_CONFIG names, None where it is not set: the user's and the system's files."""
    named = os.environ.get(ENVIRONMENT)
    return os.path.expanduser(named) if named else None  # noqa: PTH111  # raises nothing for a home of nobody


@dataclass(frozen=True)
class Query:
    """One destination as on ssh's command line. None means that the configuration decides.

    `jump` is what goes after -J; "none": neither a jump host nor a ProxyCommand (which ssh itself would still take).
    """

    host: str
    user: str | None = None
    port: int | None = None
    jump: str | None = None

    def to_ssh_arguments(self) -> list[str]:
        """Return the words after `ssh`, the host last."""
        user = ["-l", self.user] if self.user is not None else []
        port = ["-p", str(self.port)] if self.port is not None else []
        jump = ["-o", f"ProxyJump={self.jump}"] if self.jump is not None else []
        direct = ["-o", "ProxyCommand=none"] if self.jump == "none" else []
        return [*user, *port, *jump, *direct, "--", self.host]


@dataclass(frozen=True)
class Resolved:
    """Keyword (lower case) → its values, in order. `defaults` are the keys that ssh tries where none is configured."""

    values: Mapping[str, tuple[str, ...]]
    defaults: tuple[str, ...] = field(default=())

    def first_value(self, keyword: str) -> str | None:
        """Return a keyword's value; None where it has none, or says none."""
        value = next(iter(self.values.get(keyword, ())), None)
        return None if value is None or value.lower() == "none" else value

    def all_values(self, keyword: str) -> tuple[str, ...]:
        """Return all values but `none`."""
        return tuple(value for value in self.values.get(keyword, ()) if value.lower() != "none")

    def is_enabled(self, keyword: str) -> bool:
        return (self.first_value(keyword) or "no").lower() in ("yes", "true")


def query_ssh_config(client: str, config: str | None, query: Query) -> Resolved:
    """Ask `ssh -G`. InputError, with the file and line as ssh says them, where the configuration is wrong."""
    # %C is the one token that only ssh can compute: what goes into it depends on its version.
    argv = [
        client,
        *(["-F", config] if config is not None else []),
        "-T",
        "-G",
        "-o",
        "ControlPath=%C",
        *query.to_ssh_arguments(),
    ]
    code, out, err = _run_ssh_config_dump(argv, query.host)
    if code != 0 or not out:
        raise _rejected_config_error(query.host, config, err, code)
    return Resolved(parse_ssh_config_dump(out))


def query_default_identities(client: str) -> tuple[str, ...]:
    """Return the keys that this client tries where none is configured, as it writes them."""
    code, out, _ = _run_ssh_config_dump([client, "-F", "none", "-T", "-G", "--", "default"], "default")
    if code != 0 or not out:  # before 7.9, -F none was a file's name
        _, out, _ = _run_ssh_config_dump([client, "-F", "/dev/null", "-T", "-G", "--", "default"], "default")
    return parse_ssh_config_dump(out).get("identityfile", ())


def resolve_without_client(config: str | None, query: Query) -> Resolved:
    """Return OpenSSH's defaults, as `ssh -G` prints them. Raises InputError if there is a configuration to apply."""
    for path in _list_config_files(config):
        # To ignore a HostName or a ProxyJump could lead to another machine than the operator means.
        if _has_settings(path):
            raise InputError(
                _("{path} can only be read with `ssh` of OpenSSH 6.8 or later, which is not installed", path=path),
                hint=_(
                    "install the package openssh-client (openssh-clients on RHEL and SUSE). To connect without this "
                    "file, run `export FLEETRECOVER_SSH_CONFIG=none`"
                ),
            )
    values = {
        "hostname": (query.host if is_ip_address(query.host) else query.host.lower(),),
        "user": (query.user or tokens.find_login_name(),),
        "port": (str(query.port or 22),),
        "proxyjump": (query.jump or "none",),
        "identityfile": _DEFAULT_KEYS,
        "userknownhostsfile": ("~/.ssh/known_hosts", "~/.ssh/known_hosts2"),
        "globalknownhostsfile": ("/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"),
    }
    return Resolved(values, defaults=_DEFAULT_KEYS)


def _list_config_files(config: str | None) -> list[Path]:
    """Return the files that ssh(1) would read. It skips a default file that it cannot open."""
    if config is None:
        defaults = (tokens.find_home_directory() / ".ssh" / "config", SYSTEM_CONFIG)
        return [path for path in defaults if os.access(path, os.R_OK)]
    return [] if config.lower() == "none" else [Path(config)]


def _has_settings(path: Path) -> bool:
    """Return whether a file has anything but blank lines and comments."""
    try:
        lines = read_bytes(path, bounds.SOURCE_FILE).splitlines()
    except OSError as error:
        raise unreadable_file_error(path, error, _("it is part of the ssh configuration")) from error
    return any(line.strip() and not line.lstrip().startswith(b"#") for line in lines)


def parse_ssh_config_dump(text: str) -> dict[str, tuple[str, ...]]:
    """Turn what `ssh -G` prints into keyword → values; the lists of paths are taken apart."""
    found: dict[str, list[str]] = {}
    for line in text.splitlines():
        keyword, _, value = line.partition(" ")
        if keyword:
            found.setdefault(keyword.lower(), []).append(value)
    return {
        key: tuple(split_paths(values[0])) if key in LISTS and values else tuple(values)
        for key, values in found.items()
    }


def split_paths(text: str) -> list[str]:
    """Split a list of paths. `ssh -G` does not quote blanks, so a word that begins no path continues the previous one.

    >>> split_paths("/k h /root/.ssh/known_hosts ~/more")
    ['/k h', '/root/.ssh/known_hosts', '~/more']
    """
    paths: list[str] = []
    for word in text.split(" "):
        begins = word.startswith(("/", "~")) or word.lower() == "none"
        if paths and not begins and (not word or not Path(word).exists()):
            paths[-1] += " " + word
        else:
            paths.append(word)
    return [path for path in paths if path]


def _run_ssh_config_dump(argv: Sequence[str], host: str) -> tuple[int, str, str]:
    try:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C is ours to handle; and what `Match exec` has started ends with it
        )
    except OSError as error:
        raise InputError(
            _("{argv} cannot be run: {reason}", argv=argv[0], reason=error.strerror), hint=_("see `command -v ssh`")
        ) from error
    try:
        out, err = process.communicate(timeout=limits.SSH_CONFIG)
    except subprocess.TimeoutExpired:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
        config = find_configured_ssh_config()
        where = f"-F {shlex.quote(config)} " if config else ""
        raise InputError(
            _("{host}: `ssh -G` timed out after {ssh_config:g} s", host=host, ssh_config=limits.SSH_CONFIG),
            hint=_(
                "try `{ssh}`. A `Match exec` command or a DNS lookup may be hanging", ssh=Local(f"ssh {where}-G {host}")
            ),
        ) from None
    return process.returncode, out.decode("utf-8", "surrogateescape"), err.decode("utf-8", "replace")


def _rejected_config_error(host: str, config: str | None, reason: str, code: int) -> Exception:
    lines = [line.strip() for line in reason.splitlines() if line.strip() and not line.startswith(_NOISE)]
    if any(_NO_DUMP.search(line) for line in lines):
        return NoDump()
    shown = join_text("; ", lines[:6]) or _("exit code {code}, no error output", code=code)
    where = f"-F {shlex.quote(config)} " if config else ""
    kind = JumpLoop if any("jumphost loop" in line for line in lines) else InputError
    return kind(
        _("{host}: ssh rejects its configuration: {shown}", host=host, shown=shown),
        hint=_("`{ssh}` reports the same error. Fix the line that it names", ssh=Local(f"ssh {where}-G {host}")),
    )
