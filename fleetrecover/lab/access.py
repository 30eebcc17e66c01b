"""What a kind of host may do on the lab's hosts. `hosts.Hosts` implements it."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from fleetrecover.lab.client import Client
from fleetrecover.lab.layout import LabState


class HostFiles(Protocol):
    """A host's files, as this machine sees them."""

    def path(self, inside: str) -> Path:
        """Return where a path of the host is stored on this machine."""


class HostAccess(Protocol):
    """Access to the hosts through their namespaces, without SSH."""

    @property
    def state(self) -> LabState:
        """The lab's names, addresses and paths."""

    def host(self, name: str) -> HostFiles:
        """Return one host."""

    def client(self, timeout: float = 10.0) -> Client:
        """Return an etcd client that runs on this machine."""

    def pid(self, name: str) -> int:
        """Return the id of the host's first process."""

    def exec(
        self, name: str, argv: Sequence[str], input: bytes | None = None, timeout: float = 120.0
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a program on a host as root."""

    def shell(self, name: str, script: str, timeout: float = 120.0) -> str:
        """Run a shell script on a host and return its output."""

    def write(self, name: str, path: str, content: bytes, mode: str = "644") -> None:
        """Write a file on a host."""

    def import_image(
        self, name: str, reference: str, tar: Path, changes: Sequence[str], engine: str = "docker"
    ) -> None:
        """Import an image into a host's container runtime."""
