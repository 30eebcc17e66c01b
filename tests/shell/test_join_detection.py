"""An etcd without quorum listens and takes no client: the kernel knows who waits to be let in."""

import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from fleetrecover import limits
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell.etcdctl import NOT_ACCEPTING, Etcdctl, _test_port_accepts_clients
from tests.shell.shells import program, run


def succeeds(command: str, shell: str) -> bool:
    words = ["busybox", "sh"] if shell == "busybox" else [shell]
    return subprocess.run([*words, "-c", command], check=False).returncode == 0


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
@pytest.mark.parametrize("shell", ["sh", *(pytest.param(name, marks=pytest.mark.long) for name in ("bash", "busybox"))])
def test_a_connection_in_the_listen_queue_is_detected(address: str, shell: str) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"no {shell} is here")
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family) as server:
        try:
            server.bind((address, 0))
        except OSError:
            pytest.skip(f"this machine has no {address}")
        server.listen()
        asked = _test_port_accepts_clients(f"https://127.0.0.1:{server.getsockname()[1]}")
        assert succeeds(asked, shell), "nobody has called"
        with socket.create_connection(server.getsockname()[:2]):
            assert not succeeds(asked, shell)
            server.accept()[0].close()
            assert succeeds(asked, shell), "whoever called was let in"
            called = socket.create_connection(server.getsockname()[:2])
            with called, server.accept()[0], socket.create_connection(server.getsockname()[:2]):
                assert succeeds(asked, shell), "one waits, but another was let in"


def test_a_slow_member_is_queried_again_with_a_longer_timeout(tmp_path: Path) -> None:
    """Where nobody waits in the queue; one whose start is waited for is given its time at once."""
    tools = program(tmp_path / "bin", "docker", f'[ "$1" != exec ] || echo "$@" >>{tmp_path}/asked; exit 1')

    def asked(*, insist: bool, code: int = 1) -> list[float]:
        (tmp_path / "asked").write_text("")
        assert run(["sh"], ctl.query_status(insist=insist).command, tools).returncode == code
        lines = (tmp_path / "asked").read_text().splitlines()
        return [float(line.partition("--command-timeout=")[2].partition("s")[0]) for line in lines]

    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        ctl = Etcdctl(Containers(), "etcd", f"https://127.0.0.1:{server.getsockname()[1]}")
        assert asked(insist=False) == [limits.LET_IN, limits.STATUS]
        assert set(asked(insist=True)) == {limits.STATUS}
        server.listen()
        with socket.create_connection(server.getsockname()):
            assert asked(insist=False, code=NOT_ACCEPTING) == [limits.LET_IN], "it has let nobody in since it started"
            with server.accept()[0], socket.create_connection(server.getsockname()):
                assert asked(insist=False) == [limits.LET_IN, limits.STATUS], "it has let somebody in"
