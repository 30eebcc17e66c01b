"""Plays the outages of the guides on the lab, and records each command on a terminal of 80 x 24."""

import fcntl
import os
import pty
import re
import struct
import subprocess
import termios
import time
from base64 import b64encode
from contextlib import closing, suppress
from pathlib import Path

from fleetrecover.lab import Lab
from tests.e2e.tool import Tool
from tests.etcd.writers import lease

COLUMNS, ROWS = 80, 24
COMMANDS = {
    "check": "check",
    "diagnose": "diagnose",
    "recover": "recover",
    "undo": "undo --last",
    "machines-off": "recover --from ops@10.0.0.11",
    "second-member": "recover --dead node3",
    "third-member": "recover",
    "snapshot-list": "snapshot list",
    "snapshot-restore": "snapshot restore before-upgrade --replace-living",
}
"""What is typed for each screen."""
OWN = ("NO_COLOR", "FORCE_COLOR", "COLUMNS", "LINES", "TTY_COMPATIBLE")
"""Variables by which the recording machine would show in a screen."""
WAITING = re.compile(r"^   … .*\n(?:    .*\n)*", re.MULTILINE)
"""The lines that replace the live view in CI. The live view itself leaves nothing on the screen."""
QUESTION = re.compile(r'(?:["“](?P<cluster>\S+)["”].*|dead|失效)[:：] ?$')
"""The confirmation, which quotes its answer, or the question for the dead hosts."""


def on_a_terminal(tool: Tool, words: list[str], **settings: str) -> str:
    """Return what a command prints, with its colours. Its questions are answered."""
    environment = {name: value for name, value in tool.environment.items() if name not in OWN}
    environment |= {"TERM": "xterm-256color", "CI": "true", **settings}
    ours, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
    process = subprocess.Popen(tool.argv(*words), env=environment, cwd=tool.inventory.parent, **streams)
    os.close(terminal)
    seen = b""
    with suppress(OSError):  # Linux reports the closed terminal as EIO
        while piece := os.read(ours, 65536):
            seen += piece
            if asked := QUESTION.search(seen.rpartition(b"\n")[2].decode(errors="replace")):
                os.write(ours, f"{asked['cluster'] or 'node2 node3'}\n".encode())
    os.close(ours)
    process.wait()
    return WAITING.sub("", seen.decode().replace("\r\n", "\n"))


def renew_leases(lab: Lab) -> None:
    """Write the heartbeats of three kubelets, from which the loss window takes its start."""
    client = lab.client()
    with closing(client.connect("etcd1")) as connection:
        for host in 3 * lab.hosts:
            key = f"/registry/leases/kube-node-lease/{host.name}".encode()
            body = {"key": b64encode(key).decode(), "value": b64encode(lease(int(time.time()))).decode()}
            connection.request("POST", f"{client.api}/kv/put", body)


def record(lab: Lab, tool: Tool, language: str, survey: Path | None = None) -> dict[str, str]:
    """etcd1 stops first. The others run for two more seconds, and then lose their disks. `survey` gets that state."""

    def screen(name: str) -> str:
        return on_a_terminal(tool, ["--lang", language, *COMMANDS[name].split()])

    lab.client().fill("/registry/configmaps/shop/", 2000)
    screens = {"check": screen("check")}
    renew_leases(lab)
    lab.shell("etcd1", "docker stop etcd")
    time.sleep(2)
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop -t 0 etcd")
        lab.wipe(name)
    if survey is not None:
        assert tool.run_anew("survey", "--save", str(survey)).code == 0
        survey.chmod(0o644)
    return screens | {name: screen(name) for name in ("diagnose", "recover", "undo")}


def record_machines_off(lab: Lab, home: Path, language: str) -> dict[str, str]:
    """Two machines lose power, and come back one by one. There is no inventory, and the login is not root."""
    tool, subnet = Tool(home / "hosts.toml", home / "state"), lab.hosts[0].address.rpartition(".")[0]
    config = home / "ssh_config"
    config.write_text(f"IdentityFile {lab.directory}/id_ed25519\nUserKnownHostsFile {lab.directory}/known_hosts\n")

    def shown(line: str) -> str:
        words = ["--lang", language, *line.replace("10.0.0", subnet).split()]
        text = on_a_terminal(tool, words, FLEETRECOVER_SSH_CONFIG=str(config), FLEETRECOVER_INVENTORY="")
        return text.replace(subnet, "10.0.0").replace(subnet.replace(".", "-"), "10-0-0")

    lab.client().fill("/registry/configmaps/shop/", 2000)
    renew_leases(lab)
    lab.power_off("etcd2", "etcd3")
    screens = {"machines-off": shown(COMMANDS["machines-off"])}
    for host, name in {"etcd2": "second-member", "etcd3": "third-member"}.items():
        lab.power_on(host)
        screens[name] = shown(COMMANDS[name])
    shown("snapshot save before-upgrade")
    time.sleep(4)  # the list rounds to tenths of a minute, and shows no age if the last write follows sooner
    renew_leases(lab)
    return screens | {name: shown(COMMANDS[name]) for name in ("snapshot-list", "snapshot-restore")}
