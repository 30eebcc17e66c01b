"""Type what the program prints, as the operator would: on a terminal, with an account whose sudo asks for a password."""

import os
import re
import secrets
import shlex
import tomllib
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import yaml

from fleetrecover.lab import Lab
from tests.e2e.tool import Ran, Tool
from tests.terminal import NESTED_QUOTE, Session, commands_in, on_terminal

ACCOUNT = "oncall"
PASSWORD = secrets.token_hex(12)
SUDO_PROMPT = r"\[sudo\] password for \S+: "
_PAGER = r"(?:\(END\)|lines \d+-\d+).*"
RKE_ACCOUNT = "rke"

_ADD_ACCOUNT = """set -e
id {name} || useradd --create-home --shell /bin/bash {name}
chpasswd -c SHA512
install -d -m 700 -o {name} ~{name}/.ssh
install -m 600 -o {name} /root/.ssh/authorized_keys ~{name}/.ssh/
echo '{name} ALL=(ALL:ALL) ALL' >/etc/sudoers.d/{name}
sync -f /etc/sudoers.d
"""
_JOIN_DOCKER_GROUP = f"""set -e
getent group docker || groupadd docker
usermod -aG docker {RKE_ACCOUNT}
chgrp docker /run/docker.sock
chmod 660 /run/docker.sock
sync -f /etc/group
"""


def add_account(lab: Lab, name: str = ACCOUNT) -> None:
    """Give each running host the account. It has the lab's key, and belongs to no group that could spare it sudo."""
    for host in lab.hosts:
        if host.is_running:
            added = lab.exec(
                host.name, ["sh", "-c", _ADD_ACCOUNT.format(name=name)], input=f"{name}:{PASSWORD}\n".encode()
            )
            assert added.returncode == 0, added.stderr


def add_rke_account(lab: Lab) -> None:
    """Give each running host RKE's usual account, in the group `docker`. Only the operator knows its password for sudo."""
    add_account(lab, RKE_ACCOUNT)
    for host in lab.hosts:
        if host.is_running:
            lab.shell(host.name, _JOIN_DOCKER_GROUP)


def rke_nodes(lab: Lab) -> list[dict[str, Any]]:
    """Return the nodes of the lab's cluster.yml. The last is only a worker, at an address that no host of the lab has."""
    nodes = [{"address": host.address, "role": ["controlplane", "etcd"]} for host in lab.hosts]
    return [*nodes, {"address": f"{lab.hosts[0].address.rpartition('.')[0]}.50", "role": ["worker"]}]


def with_rke_login(lab: Lab, tool: Tool) -> tuple[Lab, Tool]:
    """Make the program use the inventory that `init` writes from RKE's cluster.yml: `with_rke_login(*fleet(3))`."""
    add_rke_account(lab)
    names = [*(host.name for host in lab.hosts), "worker1"]
    nodes = [
        node | {"hostname_override": name, "user": RKE_ACCOUNT}
        for name, node in zip(names, rke_nodes(lab), strict=True)
    ]
    source, inventory = tool.state.with_name("cluster.yml"), tool.state.with_name(f"{RKE_ACCOUNT}.toml")
    source.write_text(yaml.safe_dump({"nodes": nodes, "ssh_key_path": f"{lab.directory}/id_ed25519"}))
    written = tool.run("init", "--from", str(source), "--cluster", lab.name, "-o", "-")
    assert written.code == 0 and "sudo" not in tomllib.loads(written.out)["ssh"], written
    inventory.write_text(written.out.replace("[ssh]\n", f'[ssh]\nknown_hosts = "{lab.directory}/known_hosts"\n'))
    return lab, replace(tool, inventory=inventory)


class _ToolWithPassword(Tool):
    @property
    def environment(self) -> dict[str, str]:
        return super().environment | {"FLEETRECOVER_SUDO_PASSWORD": PASSWORD}


def with_sudo_password(lab: Lab, tool: Tool) -> tuple[Lab, Tool]:
    """Make the program log in with the account, so that its advice does too: `with_sudo_password(*fleet(3))`."""
    add_account(lab)
    as_root = tool.inventory.read_text()
    assert as_root.count('user = "root"') == 1
    inventory = tool.state.with_name(f"{ACCOUNT}.toml")
    inventory.write_text(as_root.replace('user = "root"', f'user = "{ACCOUNT}"\nsudo = true'))
    return lab, _ToolWithPassword(inventory, tool.state)


def types[T](*_commands: Callable[..., object] | str) -> Callable[[T], T]:
    """Declare the commands that a lab test types, as `tests/advised.py` lists them: by function, or by their text."""
    return lambda test: test


def _findings(tool: Tool, command: str) -> list[dict[str, Any]]:
    document = tool.run(command, "--json").document
    parts = document["checks"] if command == "check" else [document]
    return [each for part in parts for each in part["findings"]]


def finding(tool: Tool, code: str, command: str = "diagnose") -> dict[str, Any] | None:
    """Return the first finding with that code."""
    return next((each for each in _findings(tool, command) if each["code"] == code), None)


def advice_for(tool: Tool, code: str, command: str = "diagnose") -> str:
    """Wait until the finding with that code has advice, and return it. A runtime takes a moment to show a change."""
    for _ in range(8):
        findings = _findings(tool, command)
        for each in findings:
            if each["code"] == code and each["advice"]:
                return each["advice"]
    raise AssertionError(f"no advice for {code}: {findings}")


def quoted(text: str) -> list[str]:
    """Return the commands of a message or a screen, and whatever else it has in backquotes."""
    return commands_in(text)


def type_line(line: str, answers: Mapping[str, str] | None = None) -> Session:
    """Type a line on a terminal of this machine, and answer sudo. A loop ends at the first host on which it fails."""
    print(f"$ {line}")
    env = {"PATH": os.environ["PATH"], "TERM": "xterm"}
    keys = {SUDO_PROMPT: f"{PASSWORD}\n", _PAGER: "q", **(answers or {})}
    return on_terminal(["bash", "-e", "-o", "pipefail", "-c", line], keys, env=env, cwd="/")


def type_on(lab: Lab, host: str, line: str, user: str = ACCOUNT) -> Session:
    """Log in to a host and type a line there, for advice that says to."""
    login = f"-i {lab.directory}/id_ed25519 -o UserKnownHostsFile={lab.directory}/known_hosts"
    return type_line(f"ssh -t {login} {user}@{lab.host(host).address} {shlex.quote(line)}")


def type_lines(text: str, **placeholders: str) -> str:
    """Type every `ssh` line of a text in order, and return what they print. Each must succeed."""
    lines = [line for line in commands_in(text) if line.startswith(("ssh ", "for host in ")) and "@" in line]
    assert lines, text
    printed = ""
    for line in lines:
        assert NESTED_QUOTE not in line
        typed = re.sub(r"\b[A-Z]{3,}\b", lambda word: placeholders.get(word[0], word[0]), line)
        done = type_line(typed)
        assert done.code == 0, f"{typed}\n{done.text}"
        assert ACCOUNT not in typed or SUDO_PROMPT in done.asked, f"sudo did not ask: {typed}"
        printed += done.text
    return printed


def follow(tool: Tool, code: str, **placeholders: str) -> None:
    """Type the lines of the finding with that code, which must be gone afterwards."""
    found = finding(tool, code)
    assert found is not None, tool.run("diagnose", "-v").out
    type_lines(found["advice"], **placeholders)
    assert finding(tool, code) is None


def run_first(tool: Tool, text: str, *more: str) -> Ran:
    """Run the first fleetrecover command of a text."""
    line = next(line for line in quoted(text) if line.startswith("fleetrecover "))
    return tool.run(*shlex.split(line)[1:], *more)
