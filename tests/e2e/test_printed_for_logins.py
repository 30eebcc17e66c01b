"""The commands that are printed when a login or an inventory fails work as printed, with the inventory's own files."""

import json
import os
import re
import secrets
import shlex
import subprocess
import sys
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from fleetrecover.errors import RemoteError
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import Lab
from fleetrecover.remote import open_transport
from fleetrecover.shell.environment import HELPER_LABEL
from fleetrecover.shell.login_shell import probe_root_access
from fleetrecover.survey.reader import NodeReader
from tests.e2e.advice import ACCOUNT, PASSWORD, type_line, type_on, types, with_sudo_password
from tests.e2e.builders import FAILLOCK, changed
from tests.e2e.tool import Tool
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]

SECOND_SSHD = "/usr/sbin/sshd -p 2222 -o PidFile=/run/second.pid"
SUDOERS = f"/etc/sudoers.d/{ACCOUNT}"


@dataclass(frozen=True)
class Workstation:
    """An operator's own inventory, known_hosts and ssh configuration, for one host."""

    lab: Lab
    tool: Tool
    known_hosts: Path
    config: Path

    def set(self, **settings):
        """Change or add settings under [ssh]."""
        for key, value in settings.items():
            others = re.sub(rf"(?m)^{key} = .*\n", "", self.tool.inventory.read_text())
            self.tool.inventory.write_text(others.replace("[ssh]", f"[ssh]\n{key} = {json.dumps(value)}"))

    def advised(self, *starts):
        """Return, for each beginning, the command on the screen of `diagnose` that has it."""
        ran = self.tool.run("diagnose", "-v")
        return [command_with(start, ran.out + ran.err) for start in starts]

    def gets_in(self):
        return self.tool.run("diagnose").code == 0


def command_with(start, screen):
    found = [line for line in commands_in(screen) if line.startswith(start)]
    assert found, screen
    return found[0]


@pytest.fixture
def workstation(fleet, tmp_path, monkeypatch):
    lab, tool = with_sudo_password(*fleet(1))
    made = Workstation(lab, tool, tmp_path / "known hosts", tmp_path / "config")
    made.known_hosts.write_text((lab.directory / "known_hosts").read_text())
    made.set(known_hosts=str(made.known_hosts))
    made.config.touch()
    monkeypatch.setenv("FLEETRECOVER_SSH_CONFIG", str(made.config))
    return made


def new_key(path, kind):
    subprocess.run(["ssh-keygen", "-q", "-t", kind, "-N", "", "-f", path], check=True)
    return Path(f"{path}.pub").read_text()


NO_QUESTION = {r"\(yes/no.*\? ": "no\n"}
"""A command that has the inventory's known_hosts is not asked about the host's key."""


@types("ssh {} true", "ssh -v {}")
def test_a_failed_connection_is_reproduced_and_works_once_its_cause_is_gone(workstation):
    lab, address = workstation.lab, workstation.lab.hosts[0].address
    workstation.set(port=2222)
    [connect] = workstation.advised("ssh ")
    assert "Connection refused" in type_line(connect).text
    workstation.config.write_text("ProxyCommand busybox nc %h %p\n")
    assert workstation.advised("ssh ") == [connect]
    assert "busybox nc" in workstation.tool.run("hosts").out
    workstation.config.write_text("")
    with changed(lab, SECOND_SSHD, "kill $(cat /run/second.pid)"):
        assert type_line(connect, NO_QUESTION).code == 0
    workstation.set(port=22, user="nobody")
    [verbose] = workstation.advised("ssh -v ")
    shown = type_line(verbose, NO_QUESTION).text
    assert f"Offering public key: {lab.directory}/id_ed25519" in shown
    assert f"nobody@{address}: Permission denied" in shown


@types("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub", "ssh-keygen -R {} -f {}", "printf '%s")
@types("ssh-keygen -lf /etc/ssh/ssh_host_{}_key.pub", "ssh-keyscan -t {} -p {} {} >>{}")
def test_a_changed_host_key_and_one_of_another_type_are_compared_and_recorded(workstation, tmp_path):
    lab = workstation.lab
    lab.shell("etcd1", "cd /etc/ssh; ssh-keygen -yf ssh_host_ed25519_key >ssh_host_ed25519_key.pub")
    for kind, steps in (("ed25519", ["ssh-keygen -R", "printf "]), ("ecdsa", ["ssh-keyscan "])):
        workstation.known_hosts.write_text(f"{lab.hosts[0].address} {new_key(tmp_path / kind, kind)}")
        screen = workstation.tool.run("diagnose", "-v").out
        on_console = type_on(lab, "etcd1", command_with("ssh-keygen -lf", screen)).text
        assert re.findall(r"SHA256:\S+", on_console)[0] in screen
        for step in steps:
            assert type_line(*workstation.advised(step)).code == 0
        assert workstation.gets_in()


@types("ssh -o UserKnownHostsFile={} {}", "ssh-keyscan -p {} {}")
def test_an_unknown_host_key_that_cannot_be_scanned_is_recorded_by_one_login(workstation, tmp_path):
    key = workstation.known_hosts.read_text().split()[2]
    workstation.known_hosts.write_text("")
    workstation.config.write_text(f"ProxyCommand sh -c 'mkdir {tmp_path}/only-once && exec busybox nc %h %p'\n")
    workstation.set(client="paramiko")
    login, scan = workstation.advised("ssh -", "ssh-keyscan ")
    workstation.config.write_text("")
    assert key in type_line(scan).text
    assert type_line(login, {r"\(yes/no.*\? ": "yes\n", r"\$ ": "exit\n"}).code == 0
    assert workstation.gets_in()


@types("ssh-add {}")
def test_a_key_with_a_passphrase_works_once_the_agent_has_it(workstation, tmp_path, monkeypatch):
    key, socket = tmp_path / "my key", workstation.lab.directory / "agent"
    key.touch(mode=0o600)
    key.write_bytes((workstation.lab.directory / "id_ed25519").read_bytes())
    assert type_line(f"ssh-keygen -p -f '{key}'", {"passphrase.*: ": f"{PASSWORD}\n"}).code == 0
    workstation.set(key=str(key))
    monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
    with subprocess.Popen(["ssh-agent", "-D", "-a", socket], stdout=subprocess.PIPE) as agent:
        try:
            agent.stdout.readline()
            [add] = workstation.advised("ssh-add ")
            assert type_line(f"SSH_AUTH_SOCK={socket} {add}", {"passphrase.*: ": f"{PASSWORD}\n"}).code == 0
            assert workstation.gets_in()
        finally:
            agent.terminate()


@types("ssh {}")
def test_an_expired_password_is_changed_by_logging_in(workstation, monkeypatch):
    lab = workstation.lab
    workstation.set(port=2222)
    workstation.known_hosts.write_text(re.sub(r"^\S+", r"[\g<0>]:2222", workstation.known_hosts.read_text()))
    monkeypatch.setenv("FLEETRECOVER_SSH_PASSWORD", PASSWORD)
    asking = f"{SECOND_SSHD} -o PubkeyAuthentication=no -o KbdInteractiveAuthentication=yes"
    with changed(lab, f"chage -d 0 {ACCOUNT}; {asking}", "kill $(cat /run/second.pid)"):
        [login] = workstation.advised("ssh ")
        keys = {"[Nn]ew password: ": f"{secrets.token_hex(12)}\n", "[Pp]assword: ": f"{PASSWORD}\n", r"\$ ": "exit\n"}
        assert type_line(login, keys | NO_QUESTION).code == 0
    assert "must be changed" not in lab.shell("etcd1", f"chage -l {ACCOUNT}")


@types("faillock --user {} --reset")
def test_root_unlocks_an_account_after_three_typos(workstation):
    lab, rules = workstation.lab, "/etc/pam.d/common-auth"
    with changed(lab, f"cp {rules} /root/rules; mkdir -p /run/faillock", f"mv /root/rules {rules}"):
        lab.write("etcd1", rules, FAILLOCK)
        assert type_on(lab, "etcd1", "yes typo | sudo -S -p '' true").code == 1
        assert type_on(lab, "etcd1", *workstation.advised("faillock "), "root").code == 0
        assert workstation.gets_in()


@types("nc -vz {} {}")
def test_a_port_that_the_gateway_cannot_reach_is_tried_from_there(workstation, tmp_path):
    lab = workstation.lab
    subprocess.run("apt-get download netcat-openbsd && dpkg -x *.deb .", shell=True, cwd=tmp_path, check=True)
    lab.write("etcd1", "/root/nc", next(tmp_path.rglob("bin/nc.openbsd")).read_bytes(), "755")
    workstation.set(
        port=2222, gateway=f"{ACCOUNT}@{lab.hosts[0].address}:22", gateway_key=f"{lab.directory}/id_ed25519"
    )
    with changed(lab, "mv /root/nc /usr/local/bin/", "rm /usr/local/bin/nc"):
        assert "Connection refused" in type_on(lab, "etcd1", *workstation.advised("nc ")).text


@types("visudo -f /etc/sudoers.d/fleetrecover")
def test_root_allows_sudo_with_the_printed_line(workstation):
    lab = workstation.lab
    with changed(lab, f"echo '{ACCOUNT} ALL=(root) /bin/ls' >{SUDOERS}", "rm -f /etc/sudoers.d/fleetrecover"):
        visudo, rule = workstation.advised("visudo ", f"{ACCOUNT} ALL=")
        assert type_on(lab, "etcd1", f"echo {shlex.quote(rule)} | EDITOR=tee {visudo}", "root").code == 0
        assert workstation.gets_in()


@types("time sudo true")
def test_a_sudo_that_hangs_is_timed(workstation):
    lab = workstation.lab
    workstation.set(connect_timeout=3)
    hang = "sed -i '1i account optional pam_exec.so /usr/bin/flock /run/hang true' /etc/pam.d/sudo"
    with changed(lab, hang, "sed -i 1d /etc/pam.d/sudo"):
        hold = "setsid sh -c 'exec 9>/run/hang; flock 9; exec sleep 900' >/dev/null 2>&1 & echo $! >/run/hang.pid"
        with changed(lab, hold, "kill $(cat /run/hang.pid)"):
            [timed] = workstation.advised("time sudo ")
        done = type_on(lab, "etcd1", timed)
    assert done.code == 0
    assert "real" in done.text


@types("ssh {}-G {}")
def test_a_fault_of_the_ssh_configuration_is_reproduced(workstation, tmp_path):
    workstation.config.write_text("NoSuchKeyword yes\n")
    assert "nosuchkeyword" in type_line(*workstation.advised("ssh -F")).text
    hook = tmp_path / "hook"
    hook.write_text("exec sleep 900")
    workstation.config.write_text(f'Match exec "sh {hook}"\n')
    ran = workstation.tool.run("diagnose")
    hook.write_text("echo the hook runs >&2")
    assert "the hook runs" in type_line(command_with("ssh -F", ran.err)).text


@types("export FLEETRECOVER_SSH_CONFIG=none", "command -v ssh")
def test_a_workstation_without_a_working_ssh_is_told_what_to_look_at(workstation, tmp_path, monkeypatch):
    client = tmp_path / "ssh"
    workstation.config.write_text("ServerAliveInterval 30\n")
    with monkeypatch.context() as without_ssh:
        without_ssh.setenv("PATH", str(tmp_path))
        [export] = workstation.advised("export ")
    line = f"{export}; PATH={tmp_path} {shlex.join(workstation.tool.argv('diagnose'))}"
    assert subprocess.run(line, shell=True, env=workstation.tool.environment, check=False).returncode == 0
    client.touch(mode=0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert str(client) in type_line(*workstation.advised("command ")).text


@types("getent hosts {}")
def test_a_name_that_does_not_resolve_is_looked_up(workstation):
    """Both commands run without a network, so that no name server is asked."""
    tool = workstation.tool
    tool.inventory.write_text(tool.inventory.read_text().replace(workstation.lab.hosts[0].address, "etcd1.invalid"))
    argv = ["unshare", "--net", *tool.argv("diagnose", "-v")]
    screen = subprocess.run(argv, env=tool.environment, capture_output=True, text=True, check=False).stdout
    not_found = 2
    assert type_line(f"unshare --net {command_with('getent ', screen)}").code == not_found


@types("docker ps -a")
def test_an_invalid_container_name_gets_the_list_of_names(workstation):
    tool = workstation.tool
    tool.inventory.write_text(f'{tool.inventory.read_text()}container = "my etcd"\n')
    refusal = tool.run("diagnose").err
    assert "as root on the node" in refusal
    assert "etcd" in type_on(workstation.lab, "etcd1", f"sudo {command_with('docker ', refusal)}").text


@types("{} --list > inventory.json", "ansible-inventory -i {} --list > inventory.json")
@types("export FLEETRECOVER_SSH_CONFIG={}")
@pytest.mark.parametrize("name", ["dynamic.sh", "my hosts.toml"])
def test_an_inventory_that_only_ansible_reads_is_converted(workstation, tmp_path, name, monkeypatch):
    lab, source = workstation.lab, tmp_path / name
    workstation.config.write_text(
        f'IdentityFile {lab.directory}/id_ed25519\nUserKnownHostsFile "{workstation.known_hosts}"\n'
    )
    host = {
        "ansible_host": lab.hosts[0].address,
        "ansible_user": "root",
        "ansible_ssh_common_args": f"-F {workstation.config}",
    }
    if source.suffix == ".toml":
        source.write_text("[etcd.hosts.etcd1]\n" + "".join(f'{key} = "{value}"\n' for key, value in host.items()))
    else:
        listing = {"etcd": {"hosts": ["etcd1"]}, "_meta": {"hostvars": {"etcd1": host}}}
        source.write_text(f"#!/bin/sh\necho '{json.dumps(listing)}'\n")
        source.chmod(0o755)
    init = ("init", "--cluster", "prod", "-o", f"{tmp_path}/hosts.toml", "--from")
    with monkeypatch.context() as without_ansible:
        without_ansible.setenv("PATH", str(tmp_path))
        [convert] = commands_in(workstation.tool.run(*init, str(source)).err)
    here = f"cd {tmp_path}; export HOME=$PWD LC_ALL=C.UTF-8 PATH={Path(sys.executable).parent}:$PATH;"
    assert type_line(f"{here} {convert}").code == 0
    written = type_line(f"{here} fleetrecover {shlex.join(init)} inventory.json", NO_QUESTION)
    export = command_with("export ", written.text)
    assert type_line(f"{here} {export}; fleetrecover diagnose", NO_QUESTION).code == 0


@types("time {} version", "docker ps")
def test_a_login_that_relies_on_the_docker_group_checks_and_times_docker(workstation, tmp_path):
    lab = workstation.lab
    node = {"address": lab.hosts[0].address, "user": ACCOUNT, "role": ["etcd"], "docker_socket": "/run/docker.sock"}
    node["ssh_key_path"] = f"{lab.directory}/id_ed25519"
    (tmp_path / "cluster.yml").write_text(yaml.safe_dump({"nodes": [node]}))
    workstation.config.write_text(f'UserKnownHostsFile "{workstation.known_hosts}"\n')
    workstation.set(sudo=False, client="openssh", connect_timeout=3)
    hanging = '#!/bin/sh\n[ "$1" != run ] || { cat >/dev/null; exit; }\nexec /usr/bin/docker "$@"\n'
    with changed(lab, f"chgrp {ACCOUNT} /run/docker.sock", "chgrp root /run/docker.sock; rm -f /usr/local/bin/docker"):
        written = workstation.tool.run("init", "--from", f"{tmp_path}/cluster.yml", "-o", f"{tmp_path}/new.toml")
        assert "etcd" in type_on(lab, "etcd1", command_with("docker ", written.out + written.err)).text
        inventory = load_fleet(workstation.tool.inventory)
        # The advice is for a Docker that has given a root shell, and hangs when the next one is needed.
        with closing(open_transport(inventory)) as transport:
            reader = NodeReader(inventory.hosts[0], transport)
            assert reader.read(probe_root_access())
            lab.write("etcd1", "/usr/local/bin/docker", hanging.encode(), "755")
            lab.shell("etcd1", f"docker ps -q --filter label={HELPER_LABEL}=root | xargs -r docker rm -f")
            with pytest.raises(RemoteError) as hung:
                reader.read(probe_root_access())
        timed = command_with("time docker ", hung.value.hint)
        assert "Server" in type_on(lab, "etcd1", timed).text
