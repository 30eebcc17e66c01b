from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.remote.sshd import Sshd


@pytest.fixture(scope="session")
def sshd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sshd]:
    """One server for all tests that do not break it."""
    server = Sshd(tmp_path_factory.mktemp("sshd")).start()
    yield server
    server.stop()


@pytest.fixture
def make_sshd(tmp_path: Path) -> Iterator[Callable[..., Sshd]]:
    """Start servers of one's own, with further lines of sshd_config."""
    servers: list[Sshd] = []

    def start(*extra: str, **more: Any) -> Sshd:
        servers.append(Sshd(tmp_path / f"sshd{len(servers)}", extra=extra, **more).start())
        return servers[-1]

    yield start
    for server in servers:
        server.stop()
