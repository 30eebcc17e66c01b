"""The message that has a member stand for election, and when it is sent."""

import socket
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.etcd.messages import encode_timeout_now
from fleetrecover.etcd.protobuf import iter_fields as read
from fleetrecover.shell import election
from fleetrecover.shell.election import ElectionCandidate, build_timeout_now_request, trigger_election
from tests.shell.builders import MEMBER


def test_the_election_trigger_is_a_raft_timeout_now_message() -> None:
    found = {field.number: field.value for field in read(encode_timeout_now(0xA1, 1 << 63, 7))}
    assert found == {1: 14, 2: 0xA1, 3: 1 << 63, 4: 7}


def test_the_request_names_cluster_and_sender() -> None:
    head, _, body = build_timeout_now_request(MEMBER).partition(b"\r\n\r\n")
    assert body == encode_timeout_now(0xA1, 0xB2, 1_000_000_007)
    lines = head.decode().split("\r\n")
    assert lines[0] == "POST /raft HTTP/1.1"
    assert {f"Content-Length: {len(body)}", "X-Etcd-Cluster-ID: c3", "X-Server-From: b2"} <= set(lines)


HEARD = "echo 'HTTP/1.1 204 No Content'"


def run(tmp_path: Path, candidate: ElectionCandidate, openssl: str = HEARD) -> str:
    """What the script says, where `openssl` keeps what it is given, and how it was called, and then does that."""
    tools = tmp_path / "bin"
    tools.mkdir()
    for tool in ("cat", "awk", "sleep", "head"):
        (tools / tool).symlink_to(f"/usr/bin/{tool}")
    if openssl:
        fake = tools / "openssl"
        fake.write_text(f'#!/bin/sh\nprintf "%s\\n" "$@" >{tmp_path}/argv\ncat >{tmp_path}/sent\n{openssl}\n')
        fake.chmod(0o755)
    script = trigger_election(candidate).command.script
    ran = subprocess.run(
        ["/bin/sh"], input=script, env={"PATH": str(tools)}, text=True, capture_output=True, check=True
    )
    assert ran.stderr == ""
    return ran.stdout.strip()


@pytest.mark.parametrize(
    ("answers", "told"),
    [
        (HEARD, election.CALLED),
        (":", election.CALLED),  # it has read the message, and is slow to answer
        ("exit 1", "it takes no message"),
        ("echo 'HTTP/1.1 412 Precondition Failed'; echo x", "HTTP/1.1 412 Precondition Failed"),
    ],
)
def test_the_election_trigger_is_sent_once_the_peers_are_connected(tmp_path: Path, answers: str, told: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)):
            assert run(tmp_path, replace(MEMBER, ports=(port,)), answers) == told
    assert (tmp_path / "sent").read_bytes() == build_timeout_now_request(MEMBER)
    argv = (tmp_path / "argv").read_text().splitlines()
    assert argv[argv.index("-connect") + 1] == "10.0.0.1:2380"
    assert argv[argv.index("-key") + 1] == "/k/p key.pem"
    assert "-verify_return_error" in argv


def test_the_election_trigger_is_not_sent_without_connected_peers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A candidate that nobody hears waits for a whole timeout before it stands again."""
    monkeypatch.setattr(election, "TRIES", 2)
    with socket.create_server(("127.0.0.1", 0)) as server:
        told = run(tmp_path, replace(MEMBER, ports=(server.getsockname()[1],)))
    assert told == "it does not hear the others yet"
    assert not (tmp_path / "sent").exists()


def test_no_election_is_triggered_without_openssl(tmp_path: Path) -> None:
    assert run(tmp_path, MEMBER, "") == "there is no openssl"


@pytest.mark.parametrize(("listens", "told"), [(True, election.CALLED), (False, "it does not listen yet")])
def test_a_sole_voter_gets_the_election_trigger_once_it_listens(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, listens: bool, told: str
) -> None:
    monkeypatch.setattr(election, "TRIES", 2)
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        assert run(tmp_path, replace(MEMBER, votes=0, ports=(server.getsockname()[1],))) == told


def test_the_displayed_command_names_the_term_if_one_is_set() -> None:
    assert trigger_election(MEMBER).command.display_text.endswith("start an election now, in term 1000000007")
    assert trigger_election(replace(MEMBER, term=0)).command.display_text.endswith("start an election now")
