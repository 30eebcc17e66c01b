"""From a workstation that has never seen the nodes, with an account that has only a password."""

import os
import re
import secrets
import shlex
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from fleetrecover.lab import systemd
from tests.e2e.builders import FAILLOCK
from tests.e2e.conditions import give_lead, watching
from tests.e2e.newcomer import Screen, newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.rolling_snapshots import save_rolling_snapshots
from tests.e2e.scenes import lose_two
from tests.e2e.tool import ROOT, Tool, inventory, state_of
from tests.terminal import commands_in, on_terminal

pytestmark = pytest.mark.lab

HOST_KEYS, LOGIN, SUDO = r"\(yes/no\)\? ", r"SSH password for \S+: ", r"\[sudo\] password for \S+: "
CONFIRM, DEAD = r'Type "\S+" to continue: ', "Type their names to declare them dead: "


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
        self.typos, self.dead = iter(typos), ""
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
            CONFIRM: lambda: tomllib.loads((self.home / "hosts.toml").read_text())["cluster"] + "\n",
            DEAD: lambda: f"{self.dead}\n",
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


NEEDS_SYSTEMD = pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")


def logins(lab, host):
    return lab.shell(host, "cat /var/log/sshd.log").count("Accepted password for ops")


@NEEDS_SYSTEMD
@pytest.mark.essential
def test_the_readmes_command_is_the_whole_job_with_two_machines_off(newcomer, tmp_path):
    """Only the address is replaced. The password is typed twice, because the first has a typo.

    The survivor was the leader and has a client, so its etcd hangs in its shutdown.
    """
    lab, _ = newcomer(3, "3.2.21", runtime="docker-systemd")
    give_lead(lab, ["etcd1"])
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    save_rolling_snapshots(lab)
    written = lab.client().fill("/before/", 100)
    assert lab.client().verify(written, "etcd1").is_intact
    workstation = Workstation(tmp_path / "home", password, lab, typos=["mistyped"])
    [line] = re.findall(r"(?m)^fleetrecover recover --from \S+", (ROOT / "README.md").read_text())
    workstation.dead = "node2, node3"

    with watching(lab, "etcd1"):
        lab.power_off("etcd2", "etcd3")
        done = workstation.type(line.replace("10.0.0.11", lab.hosts[0].address))
    assert (done.code, done.asked) == (10, (HOST_KEYS, LOGIN, LOGIN, DEAD, CONFIRM))
    assert lab.client().verify(written, "etcd1").is_intact
    assert "fleetrecover recover --dead node3" in commands_in(done.text)
    lines = done.screen[next(at for at, line in enumerate(done.screen) if line.startswith("Found ")) - 1 :]
    assert len(lines) <= 42, "without the prompts for the host key and the password"
    before, __, after = "\n".join(lines).partition(" to continue: ")
    assert [" ".join(part.split()).count("second cluster") for part in (before, after)] == [1, 1]
    assert tomllib.loads((workstation.home / "hosts.toml").read_text())["ssh"] == {"user": "ops", "sudo": True}
    assert (logins(lab, "etcd1"), lab.shell("etcd1", "faillock --user ops").count(" V\n")) == (1, 1)
    assert (workstation.seen, workstation.leaks) == ({"host", "workstation"}, set())


@NEEDS_SYSTEMD
@pytest.mark.slow
def test_only_the_names_of_all_silent_hosts_declare_them_dead_and_the_inventory_is_kept(newcomer, tmp_path):
    lab, _ = newcomer(3, runtime="docker-systemd")
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    workstation = Workstation(tmp_path / "home", password, lab)
    lab.power_off("etcd2", "etcd3")
    before, line = state_of(lab, "etcd1"), f"fleetrecover recover --from ops@{lab.hosts[0].address}"

    workstation.dead = "node2"
    refused = workstation.type(line)
    assert (refused.code, refused.asked) == (12, (HOST_KEYS, LOGIN, DEAD, DEAD, DEAD))
    inventory = (workstation.home / "hosts.toml").read_text()
    for option in ("--json", "--yes any"):
        unasked = workstation.type(f"{line} {option}")
        assert (unasked.code, unasked.asked) == (12, (LOGIN,))
    other = workstation.type("fleetrecover recover --from ops@127.0.0.1")
    assert (other.code, other.asked) == (3, ())
    assert "hosts.toml already exists" in other.text
    assert state_of(lab, "etcd1") == before

    workstation.dead = "node3 node2"
    assert workstation.type(line).code == 10
    assert (workstation.home / "hosts.toml").read_text() == inventory


@NEEDS_SYSTEMD
@pytest.mark.slow
def test_with_a_password_and_one_typo_the_printed_commands_bring_every_key_back_for_good(newcomer, tmp_path):
    lab, _ = newcomer(3, runtime="docker-systemd")
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    written = lose_two(lab)
    workstation = Workstation(tmp_path / "home", password, lab, typos=["mistyped"])

    init = workstation.type(f"fleetrecover init --from ops@{lab.hosts[0].address} --cluster prod")
    [line] = Screen(init.code, init.text).commands
    diagnose = workstation.type(line)
    [line] = Screen(diagnose.code, diagnose.text).commands
    recover = workstation.type(line)
    assert [(done.code, sorted(done.asked)) for done in (init, diagnose, recover)] == [
        (0, [LOGIN, LOGIN, HOST_KEYS]),
        (11, [LOGIN, HOST_KEYS]),
        (0, [LOGIN, CONFIRM]),
    ]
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
        assert lab.client().verify(written, host.name, serializable=True).is_intact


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


@pytest.mark.slow
def test_an_account_that_sudo_refuses_is_told_what_it_may_not_use(newcomer):
    lab, operator = newcomer(1)
    refused = operator.type(f"fleetrecover init --from nosudo@{lab.hosts[0].address}")
    said = " ".join(refused.text.split())
    assert refused.code == 3
    assert "may not use `docker`" in said
    assert "sudo failed" in said
    assert not (operator.home / "hosts.toml").exists()


@pytest.mark.slow
def test_advised_commands_keep_a_typed_inventory_beside_that_of_another_cluster(newcomer, tmp_path):
    lab, _ = newcomer(3)
    password = secrets.token_hex(12)
    only_passwords(lab, password)
    written = lab.client().fill("/before/", 10)
    workstation = Workstation(tmp_path / "home", password, lab)
    assert workstation.type(f"fleetrecover init --from ops@{lab.hosts[0].address} -o 'my prod.toml'").code == 0
    # The same name lets the workstation confirm. The host does not exist.
    cluster = tomllib.loads((workstation.home / "my prod.toml").read_text())["cluster"]
    other = f'cluster = "{cluster}"\n[[hosts]]\nname = "other"\naddress = "127.0.0.1"\nport = 1\n'
    (workstation.home / "hosts.toml").write_text(other)
    assert lab.client().verify(written, "etcd1").is_intact
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker kill etcd")
        lab.wipe(name)
    lab.shell("etcd1", "docker kill etcd")

    def follow(screen, start):
        return workstation.type(next(line for line in commands_in(screen.text) if line.startswith(start)))

    diagnosed = workstation.type("fleetrecover diagnose --inventory 'my prod.toml'")
    recovered = follow(diagnosed, "fleetrecover recover")
    assert recovered.code == 0, recovered.text
    assert follow(recovered, "fleetrecover report").code == 0
    assert follow(recovered, "fleetrecover clean").code == 0
    assert lab.client().verify(written, "etcd3").is_intact


@pytest.mark.slow
def test_nothing_is_printed_into_the_question_for_a_host_key_while_another_host_is_off(newcomer, tmp_path):
    """The answer comes only after the connection to the third host has timed out."""
    lab, _ = newcomer(3)
    tool = Tool(inventory(lab, tmp_path, {"connect_timeout": 3}), tmp_path / "state")
    known = tmp_path / "known_hosts"
    known.write_text(re.sub(rf"(?m)^{re.escape(lab.host('etcd2').address)} .*\n", "", known.read_text()))
    lab.power_off("etcd3")

    def hesitate():
        time.sleep(8)
        return "yes\n"

    done = on_terminal(
        tool.argv("diagnose"), {HOST_KEYS: hesitate}, env=tool.environment | {"TERM": "xterm"}, cwd=tmp_path
    )
    assert (done.code, done.asked) == (10, (HOST_KEYS,))
    assert done.text.partition("(yes/no)? ")[2].startswith("yes\n")
    assert "degraded (etcd3: " in done.text
