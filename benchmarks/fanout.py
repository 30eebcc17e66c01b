"""Connect to N hosts and run five commands on each, beside what else does that.

    python -m benchmarks.fanout [--hosts 3 10 50 200] [--rounds 5] [--script] [--only fleetrecover ssh …] [--peers DIR]

| | |
|-|-|
| fleetrecover | our transport |
| ssh | OpenSSH, 64 at once, one kept connection to each host |
| asyncssh, parallel-ssh | as their documentation shows, all hosts at once |
| fabric | a ThreadingGroup |
| pyinfra | operations of `server.shell` |
| ansible | tasks of the module `raw`, which needs no Python there, with a fork and a kept connection for each host |

Each tool runs the commands one after another, and knows what came of each; with `--script` they are one script for all tools.

The peers live in an environment of their own: `python3 -m venv DIR && DIR/bin/pip install fabric asyncssh parallel-ssh pyinfra
ansible-core`; who is not there is left out. One real sshd on loopback stands for all hosts (needs root), so the nodes' own work
is done by these cores too; names in known_hosts are hashed, as Debian's ssh writes them, where a peer can read that. Each
contender is a process of its own, so start-up counts; they take turns, and the medians are shown. There is no pass or fail: read
the ratios on your machine.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

COMMANDS = ("hostname", "uname -r", "cat /proc/loadavg", "ls /", "id -u")
SCRIPT = " && ".join(COMMANDS)
PEERS = Path(__file__).with_name("fanout_peers.py")
OWN = ("fleetrecover", "ssh")
OTHERS = {
    "asyncssh": "asyncssh",
    "parallel-ssh": "pssh",
    "fabric": "fabric",
    "pyinfra": "pyinfra",
    "ansible": "ansible",
}
"""What is run by the peers' own Python, and the package by which it is seen whether they are there."""


def address(number: int) -> str:
    """All of 127.0.0.0/8 is this machine."""
    return f"127.1.{number // 250}.{number % 250 + 1}"


def command(name: str, hosts: int, port: int, directory: Path, scripts: Sequence[str], peers: Path) -> list[str]:
    """What runs a contender."""
    given = [name, str(port), str(directory), json.dumps(scripts), *map(address, range(hosts))]
    return [sys.executable if name in OWN else str(peers / "bin/python"), str(PEERS), *given]


def measure(argv: Sequence[str], name: str, hosts: int) -> tuple[float, float]:
    """Return the seconds it took, and the seconds of CPU that this side of it took. Raises SystemExit where it failed."""
    started, before = time.perf_counter(), os.times()
    compiled = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPATH": str(PEERS.parents[1])}  # as if installed
    done = subprocess.run(argv, env=compiled, check=False, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    taken, after = time.perf_counter() - started, os.times()
    if done.returncode:
        raise SystemExit(
            f"{name} with {hosts} hosts ended with {done.returncode}:\n{(done.stdout + done.stderr)[-2000:]}"
        )
    return taken, after.children_user + after.children_system - before.children_user - before.children_system


def end_masters(directory: Path) -> None:
    """End the connections that ssh has kept, so that each round logs in anew."""
    for socket in (directory / "masters").iterdir():
        subprocess.run(["ssh", "-F", "/dev/null", "-S", socket, "-O", "exit", "any"], check=False, capture_output=True)


def race(fleets: Sequence[int], rounds: int, names: Sequence[str], scripts: Sequence[str], peers: Path) -> None:
    """Let them take turns, and print a table."""
    from tests.remote.sshd import Sshd

    directory = Path(tempfile.mkdtemp(prefix="fleetrecover-bench-"))
    (directory / "masters").mkdir()
    server = Sshd(directory, listen="0.0.0.0").start()
    try:
        lines = [server.known_line(f"[{address(n)}]:{server.port}") for n in range(max(fleets))]
        (directory / "known_hosts").write_text("".join(lines))
        subprocess.run(["ssh-keygen", "-q", "-H", "-f", directory / "known_hosts"], check=True, capture_output=True)
        (directory / "known_hosts.plain").write_text("".join(lines))
        what = "five commands, one after another," if len(scripts) > 1 else "five commands as one script"
        print(f"Seconds for {what} on each host, with start-up (times ours; seconds of CPU on this side),")
        print(f"medians of {rounds}, on {os.cpu_count()} cores:\n")
        print("| hosts | " + " | ".join(names) + " |\n|-|" + "-|" * len(names))
        for hosts in fleets:
            taken: dict[str, list[tuple[float, float]]] = {name: [] for name in names}
            for _ in range(rounds):
                for name in names:
                    argv = command(name, hosts, server.port, directory, scripts, peers)
                    taken[name].append(measure(argv, name, hosts))
                    end_masters(directory)
                    while server.sessions():  # their end is not the next one's work
                        time.sleep(0.05)
            print(f"| {hosts} | " + " | ".join(cell(taken[name], taken[names[0]]) for name in names) + " |", flush=True)
    finally:
        server.stop()
        shutil.rmtree(directory)


def cell(taken: Sequence[tuple[float, float]], first: Sequence[tuple[float, float]]) -> str:
    """The median seconds, as a ratio to the first contender's, and those of the processors."""
    wall, cpu = (statistics.median(values) for values in zip(*taken, strict=True))
    return f"{wall:.2f} ({wall / statistics.median(seconds for seconds, _ in first):.2f} ×; {cpu:.2f})"


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--hosts", type=int, nargs="+", default=[3, 10, 50, 200])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--script", action="store_true", help="the commands as one script")
    parser.add_argument("--only", nargs="+", choices=[*OWN, *OTHERS], default=[*OWN, *OTHERS])
    parser.add_argument(
        "--peers", type=Path, default=Path("peers"), metavar="DIR", help="the environment that has them"
    )
    given = parser.parse_args()
    there = [
        name
        for name in given.only
        if name in OWN or list(given.peers.glob(f"lib/python*/site-packages/{OTHERS[name]}"))
    ]
    if missing := [name for name in given.only if name not in there]:
        print(f"not in {given.peers}, and left out: {', '.join(missing)}", file=sys.stderr)
    race(given.hosts, given.rounds, there, (SCRIPT,) if given.script else COMMANDS, given.peers.absolute())


if __name__ == "__main__":
    main()
