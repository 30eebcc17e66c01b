"""Make a member that has just started campaign immediately, without waiting for its election timer.

After a start, etcd waits up to ten heartbeats longer than it needs to hear from a leader: 1 to 5 s with RKE's timeouts,
and up to 10 s with only two members. That time is wasted if there is known to be no leader. This is only an
optimization: a member that misses the message, or gets it too early, campaigns by itself.
"""

from dataclasses import dataclass
from urllib.parse import urlsplit

from fleetrecover import limits
from fleetrecover.etcd.messages import ANY_TERM, encode_timeout_now
from fleetrecover.language import _
from fleetrecover.shell.base import Action
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.syntax import printf, sh, sh_lines

TRIES = 60
"""How often the member's peer connections are checked, 50 ms apart."""
BYTES_A_TRY = 5_000_000
"""A member loads its database before it connects, so there is one more try for each so many bytes of it."""
CALLED = "called"
"""The script's output if the message was sent."""


@dataclass(frozen=True)
class ElectionCandidate:
    """A member that should campaign. `url` is its peer URL, and its peers listen on `ports`.

    It needs `votes` votes besides its own. If that is 0, it only has to listen on one of the `ports` itself. `sender`
    is the id of a member that was not removed. `files` are the member's peer TLS files, and `size` the bytes of its
    database.
    """

    url: str
    member_id: int
    sender: int
    cluster_id: int
    term: int
    votes: int
    ports: tuple[int, ...]
    files: CertificateFiles
    size: int = 0


def build_timeout_now_request(candidate: ElectionCandidate) -> bytes:
    """Return the HTTP request for the member's peer port (etcd's server/etcdserver/api/rafthttp/http.go)."""
    body = encode_timeout_now(candidate.member_id, candidate.sender, candidate.term)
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


def trigger_election(candidate: ElectionCandidate) -> Action:
    """Wait until the member is connected to enough peers, then make it campaign."""
    ports = sh(*(t"{port:04X}" for port in sorted(candidate.ports)), sep="|")
    # One line per socket: local address in column 2, remote in column 3, then 01 for established or 0A for listening.
    state, end = ("01", t"$3") if candidate.votes else ("0A", t"$2")
    count = t"awk '$4 == \"{state}\" && {end} ~ /:({ports})$/ && !seen[$3]++ {{ n++ }} END {{ print n + 0 }}'"
    late = t"it does not hear the others yet" if candidate.votes else t"it does not listen yet"
    connected = t"cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | {count}"
    shows = candidate.files
    files = t"-cert {shows.cert} -key {shows.key} -CAfile {shows.ca} -verify_return_error"
    # Exit at the end of the input. Otherwise openssl may wait seconds for the server to close.
    sent = t"openssl s_client -quiet -no_ign_eof -connect {urlsplit(candidate.url).netloc} {files} 2>/dev/null"
    tries = TRIES + candidate.size // BYTES_A_TRY
    lines = sh_lines(
        t'command -v openssl >/dev/null || {{ echo "there is no openssl"; exit 0; }}',
        t"tries=0",
        t'until [ "$({connected})" -ge {candidate.votes or 1} ]; do',
        t'  tries=$((tries + 1)); [ "$tries" -lt {tries} ] || {{ echo "{late}"; exit 0; }}',
        t"  sleep 0.05 2>/dev/null || sleep 1",
        t"done",
        t"said=$({{ {printf(build_timeout_now_request(candidate))}; sleep 0.1 2>/dev/null || sleep 1; }} | {sent}) ||",
        t'  {{ echo "it takes no message"; exit 0; }}',
        # On a busy host the response comes too late, but etcd has still read the message.
        t'case $said in "" | "HTTP/1.1 204 "*) echo {CALLED} ;; *) printf "%s\\n" "$said" | head -n 1 ;; esac',
    )
    shown = f"a member's message to {candidate.url}: start an election now"
    if candidate.term != ANY_TERM:
        shown += f", in term {candidate.term}"
    timeout = limits.CALLED * tries / TRIES
    action = Action.from_lines(
        "call-election", *lines, timeout=timeout, shown=shown, undo=_("an election changes no data")
    )
    return action.with_outline()
