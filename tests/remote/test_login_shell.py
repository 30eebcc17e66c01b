"""Which shell a host's scripts are fed to: who is asked, how often, and what an answer makes of it."""

from collections.abc import Callable

import pytest

from fleetrecover.errors import LoginFailed, OddAnswer, Unreachable
from fleetrecover.model import Command, EtcdSettings, Fleet, Host, Result, SshSettings
from fleetrecover.remote.login_shell import LoginShells
from fleetrecover.shell.login_shell import PLAIN, SUDO, LoginShell

OFFER = b"nsenter=/usr/bin/nsenter\nimage=sha256:" + b"7" * 64 + b"\n"
HOST = Host("etcd1", "10.0.0.1")
Answer = bytes | Exception


class Node:
    """Answers the two questions; `asked` has the name of each."""

    def __init__(self, offer: Answer = OFFER, root: Answer = b"root=1\n") -> None:
        self.answers = {"engine-offer": offer, "is-root": root}
        self.asked: list[str] = []

    def __call__(self, host: Host, command: Command, shell: LoginShell) -> Result:
        assert bool(shell.engine_cli) == (command.name == "is-root")
        self.asked.append(command.name)
        answer = self.answers[command.name]
        if isinstance(answer, Exception):
            raise answer
        return Result(command, 0, answer, b"")


def shells(node: Node, user: str = "op", *, sudo: bool = False, **etcd: str) -> Callable[[], LoginShell]:
    fleet = Fleet("prod", (HOST,), SshSettings(sudo=sudo), EtcdSettings(**etcd))
    found = LoginShells(fleet, lambda _: user, node)
    return lambda: found.choose_shell(HOST)


def test_a_docker_group_login_becomes_root_through_docker_and_is_probed_once() -> None:
    node = Node()
    shell = shells(node)
    assert shell().engine_cli == "docker"
    assert shell() is shell()
    assert node.asked == ["engine-offer", "is-root"]


@pytest.mark.parametrize(
    ("more", "wanted"),
    [
        ({"sudo": True}, SUDO),
        ({"user": "root"}, PLAIN),
        ({"runtime": "podman"}, PLAIN),
        ({"runtime": "systemd"}, PLAIN),
        ({"cli": "/usr/bin/podman"}, PLAIN),
    ],
)
def test_root_access_is_not_probed_if_the_settings_decide_the_shell(more: dict[str, str], wanted: LoginShell) -> None:
    node = Node()
    assert shells(node, **more)() == wanted  # type: ignore[arg-type]
    assert node.asked == []


def test_a_root_user_with_another_name_gets_a_plain_shell() -> None:
    node = Node(b"root=1\n")
    shell = shells(node, "toor")
    assert shell() == shell() == PLAIN
    assert node.asked == ["engine-offer"]


def test_a_missing_nsenter_is_recorded_in_the_shell_and_probed_once() -> None:
    node = Node(b"problem=nsenter\n")
    shell = shells(node)
    assert "no nsenter" in shell().words[1]
    assert (shell().by, node.asked) == ("", ["engine-offer"])


def test_a_stopped_docker_is_probed_again() -> None:
    node = Node(b"problem=engine\n")
    shell = shells(node)
    assert shell().engine_cli == ""
    node.answers["engine-offer"] = OFFER
    assert shell().engine_cli == "docker"


@pytest.mark.parametrize("root", [b"", LoginFailed("etcd1", "authorization denied by plugin"), b"root=0\n"])
def test_a_docker_that_grants_no_root_leaves_a_plain_shell_with_the_reason(root: Answer) -> None:
    """Rootless, or with a plugin that refuses: the login stays as it is, and why is said with what is forbidden to it."""
    shell = shells(Node(root=root))()
    assert shell.by == ""
    assert ("denied by plugin" if isinstance(root, Exception) else "is not root on the host") in shell.words[1]


def test_a_node_lost_during_the_root_probe_is_unreachable() -> None:
    with pytest.raises(Unreachable):
        shells(Node(root=Unreachable("etcd1", "gone")))()


def test_a_malformed_root_probe_response_names_the_node() -> None:
    with pytest.raises(OddAnswer, match="etcd1"):
        shells(Node(b"image=;rm\n"))()
