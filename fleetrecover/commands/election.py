"""PURE: how a member that has just started is told to stand for election now, and not when its timer says so.

After a start etcd waits for up to ten heartbeats more than it needs to hear of a leader: with RKE's timeouts 1 to 5 s, and up to
10 s where there are but two members. Where it is known that there is none that is time lost. Nothing depends on it: whoever
does not hear this, or hears it too early, stands for election by itself. See docs/how-it-works.md.
"""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlsplit

from fleetrecover import limits
from fleetrecover._compat import keep_old_names
from fleetrecover.commands.base import Action
from fleetrecover.commands.evidence import CertificateFiles
from fleetrecover.commands.shell import printf, quote
from fleetrecover.etcd.messages import ANY_TERM, timeout_now

TRIES = 60
"""So many looks, 50 ms apart, are taken for its connections to the others."""
CALLED = "called"
"""What the script says where the member was told."""


@dataclass(frozen=True)
class ElectionCandidate:
    """A member that is to stand for election. `url` is where it hears the others, who listen on `ports`.

    It needs so many `votes` beside its own; where it needs none, it is enough that it listens on one of the `ports` itself.
    `sender` is the id of a member that was not removed. The files are the member's own for its peers.
    """

    url: str
    member_id: int
    sender: int
    cluster_id: int
    term: int
    votes: int
    ports: tuple[int, ...]
    files: CertificateFiles


def request(candidate: ElectionCandidate) -> bytes:
    """What is sent to the member's own peer port (etcd's server/etcdserver/api/rafthttp/http.go)."""
    body = timeout_now(candidate.member_id, candidate.sender, candidate.term)
    lines = [
        "POST /raft HTTP/1.1",
        f"Host: {urlsplit(candidate.url).netloc}",
        "Content-Type: application/protobuf",
        f"Content-Length: {len(body)}",
        f"X-Etcd-Cluster-ID: {candidate.cluster_id:x}",
        f"X-Server-From: {candidate.sender:x}",
        "X-Server-Version: 3.0.0",
        "X-Min-Cluster-Version: 3.0.0",
        "Connection: close",
    ]
    return "\r\n".join([*lines, "", ""]).encode() + body


def call(candidate: ElectionCandidate) -> Action:
    """Wait until the member is connected to as many others as it needs, and have it stand for election."""
    ports = "|".join(f"{port:04X}" for port in sorted(candidate.ports))
    # a line for each socket: its own end in the second column, the other in the third, then 01 for established, 0A for listening
    state, end = ("01", "$3") if candidate.votes else ("0A", "$2")
    count = f"awk '$4 == \"{state}\" && {end} ~ /:({ports})$/ && !seen[$3]++ {{ n++ }} END {{ print n + 0 }}'"
    late = "it does not hear the others yet" if candidate.votes else "it does not listen yet"
    connected = f"cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | {count}"
    shows = candidate.files
    files = f"-cert {quote(shows.cert)} -key {quote(shows.key)} -CAfile {quote(shows.ca)} -verify_return_error"
    # it ends with its input, and may else wait for seconds until the server closes
    sent = f"openssl s_client -quiet -no_ign_eof -connect {quote(urlsplit(candidate.url).netloc)} {files} 2>/dev/null"
    lines = [
        'command -v openssl >/dev/null || { echo "there is no openssl"; exit 0; }',
        "tries=0",
        f'until [ "$({connected})" -ge {candidate.votes or 1} ]; do',
        f'  tries=$((tries + 1)); [ "$tries" -lt {TRIES} ] || {{ echo "{late}"; exit 0; }}',
        "  sleep 0.05 2>/dev/null || sleep 1",
        "done",
        f"said=$({{ {printf(request(candidate))}; sleep 0.1 2>/dev/null || sleep 1; }} | {sent}) ||",
        '  { echo "it takes no message"; exit 0; }',
        # on a busy host the answer comes after that moment, and etcd has read the message all the same
        f'case $said in "" | "HTTP/1.1 204 "*) echo {CALLED} ;; *) printf "%s\\n" "$said" | head -n 1 ;; esac',
    ]
    shown = f"a member's message to {candidate.url}: stand for election now"
    if candidate.term != ANY_TERM:
        shown += f", in term {candidate.term}"
    return Action.of("call-election", lines, timeout=limits.CALLED, shown=shown, undo="an election changes no data")


keep_old_names(__name__)
