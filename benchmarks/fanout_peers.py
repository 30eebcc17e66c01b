"""Our transport, and other tools that run commands on many hosts at once, each as its documentation shows; for `fanout.py`.

    PEERS/bin/python benchmarks/fanout_peers.py NAME PORT DIRECTORY '["COMMAND", …]' ADDRESS…

The others have an environment of their own. All check host keys, as far as they can: by known_hosts in the directory.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

AT_ONCE = 64


def fleetrecover(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    """One batch of reads for each host, in a process that begins as the program's does."""
    from fleetrecover.cli.entry import collect_seldom

    collect_seldom()
    from fleetrecover.model import Command, Fleet, Host, SshSettings
    from fleetrecover.remote import SshTransport, fan_out

    ssh = SshSettings(user="root", port=port, key=directory / "login_key", known_hosts=directory / "known_hosts")
    fleet = Fleet("bench", tuple(Host(host, host) for host in hosts), ssh=ssh)
    commands = [Command(text, text, in_place=True) for text in scripts]
    with SshTransport(fleet) as transport:
        outcome = fan_out(fleet.hosts, lambda host: transport.batch(host, commands))
    assert all(isinstance(results, list) and all(result.ok for result in results) for results in outcome.values())


def openssh(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    from concurrent.futures import ThreadPoolExecutor

    options = ["StrictHostKeyChecking=yes", f"UserKnownHostsFile={directory}/known_hosts"]
    options += ["ControlMaster=auto", "ControlPersist=60", f"ControlPath={directory}/masters/%h"]
    login = ("-i", str(directory / "login_key"), "-p", str(port), "-l", "root")
    base = ["ssh", "-F", "/dev/null", *(f"-o{option}" for option in options), *login]

    def one(host: str) -> None:
        for script in scripts:
            subprocess.run([*base, host, script], check=True, capture_output=True)

    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(one, hosts))


def asyncssh(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    import asyncio

    import asyncssh as ssh

    async def one(host: str) -> None:
        known, key = str(directory / "known_hosts"), str(directory / "login_key")
        async with ssh.connect(host, port, username="root", known_hosts=known, client_keys=[key], config=None) as there:
            for script in scripts:
                await there.run(script, check=True)

    async def every() -> None:
        await asyncio.gather(*map(one, hosts))

    asyncio.run(every())


def parallel_ssh(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    from pssh.clients import ParallelSSHClient

    # its native client compares no host keys
    client = ParallelSSHClient(hosts, user="root", port=port, pkey=str(directory / "login_key"), pool_size=len(hosts))
    for script in scripts:
        output = client.run_command(script)
        client.join(output)
        assert all(list(each.stdout) and each.exit_code == 0 for each in output)


def fabric(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    from fabric import ThreadingGroup
    from paramiko import RejectPolicy

    group = ThreadingGroup(
        *[f"root@{host}:{port}" for host in hosts], connect_kwargs={"key_filename": str(directory / "login_key")}
    )
    for connection in group:
        connection.client.load_host_keys(str(directory / "known_hosts"))
        connection.client.set_missing_host_key_policy(RejectPolicy())
    for script in scripts:
        group.run(script, hide=True, in_stream=False)
    group.close()


def pyinfra(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    data = {"ssh_port": port, "ssh_user": "root", "ssh_key": str(directory / "login_key")}
    data |= {"ssh_known_hosts_file": str(directory / "known_hosts.plain"), "ssh_strict_host_key_checking": "yes"}
    inventory = directory / "inventory.py"
    inventory.write_text(f"hosts = [(host, {data!r}) for host in {hosts!r}]\n")
    deploy = directory / "deploy.py"
    operations = "".join(f"server.shell(name={script!r}, commands=[{script!r}])\n" for script in scripts)
    deploy.write_text(f"from pyinfra.operations import server\n{operations}")
    run("pyinfra", "-y", "--parallel", str(len(hosts)), str(inventory), str(deploy))


def ansible(port: int, directory: Path, scripts: list[str], hosts: list[str]) -> None:
    inventory = directory / "hosts.ini"
    inventory.write_text("".join(f"{host}\n" for host in hosts))
    arguments = f"-F /dev/null -o UserKnownHostsFile={directory}/known_hosts -o StrictHostKeyChecking=yes"
    # ANSIBLE_SSH_ARGS stays as it is: its default keeps one connection to each host
    settings = {"ANSIBLE_SSH_COMMON_ARGS": arguments, "ANSIBLE_SSH_CONTROL_PATH_DIR": str(directory / "masters")}
    settings |= {"ANSIBLE_NOCOWS": "1", "ANSIBLE_PIPELINING": "1"}
    login = ("-u", "root", "--private-key", str(directory / "login_key"), "-e", f"ansible_port={port}")
    tasks = [{"ansible.builtin.raw": script} for script in scripts]
    playbook = directory / "playbook.json"
    playbook.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    run("ansible-playbook", "-i", str(inventory), "-f", str(len(hosts)), *login, str(playbook), **settings)


def run(program: str, *arguments: str, **environment: str) -> None:
    beside = Path(sys.executable).parent
    path = f"{beside}:{os.environ['PATH']}"
    subprocess.run([str(beside / program), *arguments], env={**os.environ, "PATH": path, **environment}, check=True)


WORK = {
    "fleetrecover": fleetrecover,
    "ssh": openssh,
    "asyncssh": asyncssh,
    "parallel-ssh": parallel_ssh,
    "fabric": fabric,
    "pyinfra": pyinfra,
    "ansible": ansible,
}

if __name__ == "__main__":
    name, port, directory, scripts, *hosts = sys.argv[1:]
    WORK[name](int(port), Path(directory), json.loads(scripts), hosts)
