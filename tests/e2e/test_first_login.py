"""From a workstation that has never seen the nodes, with an account that has only a password."""

import os
import secrets
import shlex
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from fleetrecover.lab import systemd
from tests.e2e.newcomer import Screen, newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.scenes import lose_two
from tests.terminal import on_terminal

pytestmark = pytest.mark.lab

HOST_KEYS, LOGIN, SUDO = r"\(yes/no\)\? ", r"SSH password for \S+: ", r"\[sudo\] password for \S+: "
CONFIRM = r'Type "prod" to continue: '


FAILLOCK = b"""auth requisite pam_faillock.so preauth deny=3
auth sufficient pam_unix.so nodelay
auth [default=die] pam_faillock.so authfail deny=3
"""
"""A success does not clear the failures, so that they can be counted at the end."""


def failures(lab):
    return [lab.shell(host.name, "faillock --user ops").count(" V\n") for host in lab.hosts]


def reboot(lab):
    """Shut Docker down as systemd would, and boot every host again."""
    names = [host.name for host in lab.hosts]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: lab.shell(name, "systemctl stop docker.socket docker containerd"), names))
    lab.power_off(*names)
    lab.power_on(*names)
    lab.wait_healthy()


def only_passwords(lab, password):
    """`ops` has no key any more, sudo asks every time, and three failures lock the account."""
    for host in lab.hosts:
        lab.write(host.name, "/etc/pam.d/common-auth", FAILLOCK)
        assert lab.exec(host.name, ["chpasswd", "-c", "SHA512"], input=f"ops:{password}\n".encode()).returncode == 0
        lab.shell(
            host.name,
            "printf 'Defaults timestamp_timeout=0\\nops ALL=(ALL) ALL\\n' >/etc/sudoers.d/fleetrecover-lab;"
            " rm ~ops/.ssh/authorized_keys; mkdir -p /run/faillock;"
            " sed -i 's/^PasswordAuthentication.*/PasswordAuthentication yes/' /etc/ssh/sshd_config;"
            " kill -HUP $(cat /run/sshd.pid)",
        )


class Workstation:
    """ssh takes the home directory from the password database, so the program gets its own copy of that."""

    def __init__(self, home, password, lab, typos=()):
        self.home, self.password, self.leaks, self.seen = home, password, set(), set()
        self.typos = iter(typos)
        self.hosts = {Path(f"/proc/{host.pid}/ns/pid").readlink() for host in lab.hosts}
        (home / ".ssh").mkdir(parents=True)
        (home / "passwd").write_text(f"root:x:0:0::{home}:/bin/sh\n")

    def type(self, line, answers=None):
        program, *words = shlex.split(line)
        module = {"fleetrecover": "fleetrecover", "fab": "fabric"}[program]
        own_passwd = ["unshare", "--mount", "sh", "-c", 'mount --bind passwd /etc/passwd && exec "$@"', "sh"]
        answers = answers or {
            HOST_KEYS: "yes\n",
            LOGIN: lambda: f"{next(self.typos, self.password)}\n",
            CONFIRM: "prod\n",
        }
        env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "TERM": "xterm", "TMPDIR": str(self.home)}
        print(f"$ {line}")
        argv = [*own_passwd, sys.executable, "-m", module, *words]
        done = on_terminal(argv, answers, env=env, cwd=self.home, meanwhile=self.look_at_processes)
        assert self.password not in done.text
        assert done.echoes
        return done

    def look_at_processes(self):
        """Read the command line and environment of the processes of this workstation and of the lab's hosts."""
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (process / "ns/pid").readlink() in self.hosts:
                    self.seen.add("host")
                elif (process / "cwd").readlink() == self.home:
                    self.seen.add("workstation")
                else:
                    continue
                for path in (process / "cmdline", process / "environ"):
                    if self.password.encode() in path.read_bytes():
                        self.leaks.add(path)


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_with_a_password_and_one_typo_the_printed_commands_bring_every_key_back_for_good(newcomer, tmp_path):
    lab, _ = newcomer(3, runtime="docker-systemd")
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    written = lose_two(lab)
    workstation = Workstation(tmp_path / "home", password, lab, typos=["mistyped"])

    line, asked = f"fleetrecover init --from ops@{lab.hosts[0].address} --cluster prod", []
    for _ in range(4):  # init, init --sudo, diagnose, recover
        done = workstation.type(line)
        asked.append(sorted(done.asked))
        if line.startswith("fleetrecover recover"):
            break
        [line] = Screen(done.code, done.text).commands
    assert done.code == 0
    assert asked == [[LOGIN, LOGIN, HOST_KEYS], [LOGIN], [LOGIN, HOST_KEYS], [LOGIN, CONFIRM]]
    assert failures(lab) == [1, 0, 0]

    for host in lab.hosts:
        search = "grep -rlF -D skip -f - /etc /home /root /run /tmp /var/log /var/lib/etcd* 2>/dev/null || true"
        assert lab.exec(host.name, ["sh", "-c", search], input=f"{password}\n".encode()).stdout == b""
    assert (workstation.seen, workstation.leaks) == ({"host", "workstation"}, set())
    assert [
        path for path in workstation.home.rglob("*") if path.is_file() and password.encode() in path.read_bytes()
    ] == []

    reboot(lab)
    assert lab.etcdctl("etcd1", "member", "list").stdout.count("started") == 3
    for host in lab.hosts:
        assert lab.client().verify(written, host.name, serializable=True).whole


@pytest.mark.slow
def test_ctrl_c_at_a_prompt_restores_the_echo_and_fabrics_prompts_are_used(newcomer, tmp_path):
    lab, _ = newcomer(1)
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    workstation = Workstation(tmp_path / "home", password, lab)
    init = f"fleetrecover init --from ops@{lab.hosts[0].address} --sudo"
    assert workstation.type(init, {HOST_KEYS: "yes\n", LOGIN: "half a pass\x03"}).code == 130
    assert workstation.type(init).code == 0

    (workstation.home / "fabfile.py").write_text("from fleetrecover.tasks import *\n")
    fabrics = {"with SSH auth: ": f"{password}\n", "config value: ": f"{password}\n", LOGIN: "\n", SUDO: "\n"}
    done = workstation.type("fab --prompt-for-login-password --prompt-for-sudo-password survey verify", fabrics)
    assert (done.code, sorted(done.asked)) == (0, ["config value: ", "with SSH auth: "])
