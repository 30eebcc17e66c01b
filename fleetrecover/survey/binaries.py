"""Examine the directory of etcd's programs on the workstation."""

import re
import subprocess
from pathlib import Path

from fleetrecover import limits
from fleetrecover.facts import Binaries
from fleetrecover.language import _, format_text
from fleetrecover.shell.distributions import PROGRAMS

_MACHINES = {62: "x86_64", 183: "aarch64", 40: "arm", 22: "s390x", 21: "ppc64le", 243: "riscv64"}
"""ELF's `e_machine`, as `uname -m` begins."""


def read_binaries(directory: Path | None) -> Binaries | None:
    """Return the version and architecture of the programs in `[etcd] binaries`; None if that is not set."""
    if directory is None:
        return None
    names = tuple(name for name in PROGRAMS if name != "etcdutl" or (directory / name).exists())
    try:
        machines = {_read_elf_architecture(directory / name) for name in names}
    except OSError as error:
        return Binaries(problem=format_text("{}: {}", error.filename, error.strerror))
    if len(machines) > 1 or "" in machines:
        return Binaries(problem=_("{directory} does not hold Linux programs of one architecture", directory=directory))
    return Binaries(names, _query_binary_version(directory / "etcd"), machines.pop())


def _read_elf_architecture(path: Path) -> str:
    with path.open("rb") as file:
        head = file.read(20)
    number = int.from_bytes(head[18:], "big" if head[5:6] == b"\x02" else "little")
    return _MACHINES.get(number, "") if head.startswith(b"\x7fELF") else ""


def _query_binary_version(path: Path) -> str:
    """Return the version that the program reports; empty if it cannot run on this machine. Each host checks it again."""
    try:
        done = subprocess.run(
            [path.absolute(), "--version"], env={}, capture_output=True, timeout=limits.PEEK, check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return ""
    found = re.search(rb"^etcd Version: ([0-9.]+)", done.stdout, re.MULTILINE)
    return found[1].decode() if found else ""
