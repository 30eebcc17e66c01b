"""A real sshd on a high port of 127.0.0.1, started by a test, and gone after it."""

import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from fleetrecover.lab.system import list_all_pids
from fleetrecover.model import Fleet, Host, SshSettings

SSHD = "/usr/sbin/sshd"
PLAIN_USER, SUDO_USER, NO_SHELL_USER = "frplain", "frsudo", "frnoshell"
PASSWORD_USER = "frpass"
"""Accounts that exist only in the server's mount namespace."""
_PASSWD = f"""{PLAIN_USER}:*:64001:64001::/:/bin/sh
{SUDO_USER}:*:64002:64002::/:/bin/sh
{NO_SHELL_USER}:*:64003:64003::/:/usr/sbin/nologin
{PASSWORD_USER}:x:64004:64004::/:/bin/sh
"""


PAM = """auth required pam_unix.so nodelay
account required pam_unix.so
password required pam_unix.so
session required pam_permit.so
"""


def shadow(passwords: dict[str, str], changed: int = 19000) -> str:
    """Return a shadow file with these passwords. `changed` is the day of their last change; 0 demands a new one."""
    lines = ["root:*:19000::::::"]
    for user, password in passwords.items():
        made = subprocess.run(
            ["openssl", "passwd", "-6", "-stdin"], input=password, capture_output=True, text=True, check=True
        )
        lines.append(f"{user}:{made.stdout.strip()}:{changed}::::::")
    return "\n".join([*lines, ""])


def free_port() -> int:
    """Return a port that nobody listens on."""
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        return int(sock.getsockname()[1])


def make_key(path: Path, *, passphrase: str = "", kind: str = "ed25519") -> Path:
    """Make a key pair; return the path of the private half."""
    size = ["-b", "2048"] if kind == "rsa" else []  # the default takes seconds
    subprocess.run(["ssh-keygen", "-q", "-t", kind, *size, "-N", passphrase, "-C", "test", "-f", str(path)], check=True)
    return path


def public(path: Path) -> str:
    """Return `kind blob` of a key pair's public half."""
    return " ".join(path.with_name(path.name + ".pub").read_text().split()[:2])


@dataclass
class Sshd:
    """One sshd, on loopback unless told otherwise. `extra` are further lines of sshd_config.

    `password` is that of PASSWORD_USER, who needs it for sudo too.
    """

    directory: Path
    extra: tuple[str, ...] = ()
    listen: str = "127.0.0.1"
    port: int = field(default_factory=free_port)
    process: subprocess.Popen[bytes] | None = None
    password: str = ""
    sudoers: str = f"{PASSWORD_USER} ALL=(root) ALL"
    mounts: dict[str, str] = field(default_factory=dict)

    def start(self) -> Sshd:
        """Make the keys, once, and start; returns when it listens."""
        self.directory.mkdir(exist_ok=True, parents=True)
        for key in (self.host_key, self.login_key):
            if not key.exists():
                make_key(key)
        self.authorize(self.login_key)
        config = self.directory / "sshd_config"
        config.write_text("\n".join([*self.extra, *self._settings(), ""]))
        Path("/run/sshd").mkdir(exist_ok=True)
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(
                [*self._with_own_accounts(), SSHD, "-D", "-e", "-f", str(config)], stderr=log, start_new_session=True
            )
        for _ in range(500):
            with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), 1):
                return self
            time.sleep(0.01)
        raise RuntimeError((self.directory / "log").read_text())

    def _with_own_accounts(self) -> list[str]:
        """Return the start of a command that sees the test accounts and their sudo rule. This machine's stay unchanged."""
        (self.directory / "passwd").write_text(Path("/etc/passwd").read_text() + _PASSWD)
        (self.directory / "sudoers").write_text(f"root, {SUDO_USER} ALL=(root) NOPASSWD: ALL\n{self.sudoers}\n")
        script = 'mount --bind "$0/passwd" /etc/passwd; mount --bind "$0/sudoers" /etc/sudoers; '
        mounts = dict(self.mounts)
        if self.password:
            mounts.setdefault("/etc/shadow", shadow({PASSWORD_USER: self.password}))
            mounts.setdefault("/etc/pam.d/sshd", PAM)
            mounts.setdefault("/etc/pam.d/sudo", PAM)
        for number, (path, text) in enumerate(mounts.items()):
            (self.directory / f"mount{number}").write_text(text)
            script += f'mount --bind "$0/mount{number}" {path}; '
        script += 'exec "$@"'
        return ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", script, str(self.directory)]

    def _settings(self) -> list[str]:
        return [
            f"Port {self.port}",
            f"ListenAddress {self.listen}",
            f"HostKey {self.host_key}",
            f"AuthorizedKeysFile {self.open_directory / 'authorized'}",
            f"PidFile {self.directory / 'pid'}",
            "PermitRootLogin prohibit-password",
            "StrictModes no",
            "UsePAM no",
            "PasswordAuthentication no",
            "MaxStartups 1000",
            f"SetEnv HOME={self.directory}",  # this machine's ~/.bashrc is not what is tested
            "LogLevel VERBOSE",
            # a third of a second of the processor for each login, on either side
            "KexAlgorithms -sntrup761*",
        ]

    @property
    def host_key(self) -> Path:
        return self.directory / "host_key"

    @property
    def login_key(self) -> Path:
        return self.directory / "login_key"

    @cached_property
    def open_directory(self) -> Path:
        """sshd reads authorized keys as the user who logs in, and pytest's directories are for their owner only."""
        path = Path(tempfile.mkdtemp(prefix="fleetrecover-sshd-"))
        path.chmod(0o755)
        return path

    def authorize(self, key: Path) -> None:
        """Let this key in, and no other."""
        path = self.open_directory / "authorized"
        path.write_text(public(key) + "\n")
        path.chmod(0o644)

    def known_line(self, name: str | None = None) -> str:
        """Return the line of known_hosts that is right for this server."""
        return f"{name or f'[127.0.0.1]:{self.port}'} {public(self.host_key)}\n"

    def fleet(self, *, known: str | None = None, names: tuple[str, ...] = ("etcd1",), **ssh: object) -> Fleet:
        """Return a fleet all of whose hosts are this server; `known` replaces what stands in known_hosts."""
        path = self.directory / "known_hosts"
        path.write_text(self.known_line() if known is None else known)
        settings: dict[str, object] = {
            "user": "root",
            "port": self.port,
            "key": self.login_key,
            "known_hosts": path,
            "connect_timeout": 10.0,
            **ssh,
        }
        return Fleet(
            cluster="test",
            hosts=tuple(Host(name=name, address="127.0.0.1") for name in names),
            ssh=SshSettings(**settings),  # type: ignore[arg-type]
        )

    def sessions(self) -> list[int]:
        """Return the process numbers of the children that serve connections."""
        assert self.process is not None
        found = []
        for pid in list_all_pids():
            with suppress(OSError):
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                if int(fields[1]) == self.process.pid:
                    found.append(pid)
        return found

    def cut(self) -> None:
        """Kill the children that serve connections, as if the network had gone."""
        for pid in self.sessions():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def stop(self) -> None:
        """End it, and what it serves."""
        if self.process is not None:
            self.cut()
            self.process.terminate()
            self.process.wait(10)
            self.process = None
        shutil.rmtree(self.open_directory, ignore_errors=True)
