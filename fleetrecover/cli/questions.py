"""The questions that a command asks before it changes anything. A slip in an answer costs one line."""

import re
import select
import sys
from collections.abc import Callable, Sequence

from fleetrecover.language import _, translate
from fleetrecover.util.text import escape_control_chars
lazy from fleetrecover.model import Host

_TRIES = 3
_CANCELS = ("", "n", "no")
_POLL = 0.5


def ask_until_valid_answer(question: str, objection: Callable[[str], str], say: Callable[[str], None]) -> bool:
    """Ask until an answer is right, three times at most. `objection` returns what is wrong with an answer, or ""."""
    for attempt in range(1, _TRIES + 1):
        answer = _prompt_for_line(question)
        wrong = objection(answer)
        if not wrong:
            return True
        if answer.lower() in _CANCELS:
            break
        say(_("{problem} Press Enter to cancel.", problem=wrong) if attempt < _TRIES else wrong)
    return False


def describe_wrong_cluster_name(cluster: str, answer: str) -> str:
    """Return what is wrong with an answer that must be the cluster's name."""
    return (
        ""
        if answer == cluster
        else _('"{answer}" is not the name of the cluster.', answer=escape_control_chars(answer))
    )


def describe_wrong_host_list(hosts: Sequence[Host], answer: str) -> str:
    """Return what is wrong with an answer that must name each of these hosts, or give its address."""
    unnamed = list(hosts)
    for word in re.findall(r"[^\s,，、]+", answer):
        meant = [host for host in hosts if word == host.name] or [
            host for host in hosts if _matches_name_or_address(host, word)
        ]
        if not meant:
            return _("{word} is not one of them.", word=escape_control_chars(word))
        unnamed = [host for host in unnamed if host is not meant[0]]
    return _("That leaves out {hosts}.", hosts=", ".join(host.name for host in unnamed)) if unnamed else ""


def _matches_name_or_address(host: Host, word: str) -> bool:
    return word.lower() in (each.lower() for each in (host.name, host.address, host.etcd_address) if each)


def _prompt_for_line(question: str) -> str:
    """Return the line that the operator types, or "" at the end of input. An Enter from before the question is ignored."""
    answer: str | None = ""
    while answer == "" and _has_input(0):
        answer = _read_input_line()
    # Bypass the console: after an interruption it would print its buffered text again.
    print(translate(question), end="", file=sys.stderr, flush=True)
    if answer == "":
        while not _has_input(_POLL):
            continue  # poll, because a Ctrl-C just before a blocking read would be missed
        answer = _read_input_line()
    if answer is None:
        print(file=sys.stderr)
    return answer or ""


def _has_input(seconds: float) -> bool:
    return bool(select.select([sys.stdin], [], [], seconds)[0])


def _read_input_line() -> str | None:
    try:
        return input().strip()
    except EOFError, OSError:  # the terminal may have been hung up
        return None
