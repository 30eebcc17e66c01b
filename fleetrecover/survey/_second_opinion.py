"""Ask a reachable node about the hosts that did not greet us as SSH.

The workstation's own view can be wrong both ways. A tunnel accepts a connection for a host that is gone, and a firewall can
hide a host whose etcd still serves.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_address

from fleetrecover import limits
from fleetrecover.commands.evidence import ports
from fleetrecover.errors import RemoteError, Unreachable
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.remote.reach import NotReady, _NoGreeting
from fleetrecover.survey.reader import NodeReader, ReadCache

_SSH_PORT = 22
_ETCD_PORTS = (2379, 2380)

Answers = dict[str, dict[int, str]]
"""By host and port: open, refused, silent or unknown."""


def ask_a_node(survey: Survey, transport: Transport, memory: ReadCache, *, only_doubtful: bool) -> Answers:
    """Return what a reachable node gets from the ports of the hosts that have not greeted us, or not yet.

    A host that was silent from there is not asked about again. With `only_doubtful`, neither is one that is silent from here.
    """
    kinds = (_NoGreeting.kind,) if only_doubtful else (_NoGreeting.kind, Unreachable.kind, None)
    unseen = [node.host for node in survey.nodes if not node.reachable and _kind(node) in kinds]
    answers = {host.name: memory.silent[host.name] for host in unseen if host.name in memory.silent}
    targets = [each for host in unseen if host.name not in answers for each in _targets(survey, host)]
    witness = next((node for node in survey.nodes if node.reachable), None)
    if witness is None or not targets:
        return answers
    try:
        found = NodeReader(witness.host, transport).read(
            ports(targets, seconds=limits.LEAST_SILENCE, no_route="silent")
        )
    except RemoteError:
        return answers  # what was not seen changes nothing
    for port in found:
        answers.setdefault(port.name, {})[port.port] = port.answer
    memory.silent |= {name: each for name, each in answers.items() if _is_silent(each)}
    return answers


def _kind(node: NodeFacts) -> str | None:
    return node.problem.kind if node.problem is not None else None


def _targets(survey: Survey, host: Host) -> Sequence[tuple[str, str, int]]:
    """Return the ports to try, or none if the address would lead a node to another machine than the workstation means."""
    address = host.etcd_address or host.address
    uses = Counter(each.etcd_address or each.address for each in survey.fleet.hosts)
    if uses[address] > 1 or _is_loopback(address):
        return ()
    ssh_port = (host.port or survey.fleet.ssh.port or _SSH_PORT) if address == host.address else _SSH_PORT
    return [(host.name, address, port) for port in (ssh_port, *_ETCD_PORTS)]


def _is_loopback(address: str) -> bool:
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return address.lower() == "localhost"


def _is_silent(answers: dict[int, str]) -> bool:
    return len(answers) > len(_ETCD_PORTS) and set(answers.values()) == {"silent"}


def with_second_opinion(survey: Survey, answers: Answers) -> Survey:
    """Return the survey in which each host that has not greeted us is either unreachable, or alive and not ready."""
    return replace(survey, nodes=tuple(_judged(node, answers.get(node.name, {})) for node in survey.nodes))


def _judged(node: NodeFacts, answers: dict[int, str]) -> NodeFacts:
    problem = node.problem
    if problem is None or problem.kind not in (_NoGreeting.kind, Unreachable.kind):
        return node
    if any(answers.get(port) == "open" for port in _ETCD_PORTS):
        message = _("{problem}, but its etcd answers the other nodes", problem=problem.message)
        return replace(node, problem=Problem(NotReady.kind, message, problem.hint))
    if problem.kind == Unreachable.kind:
        return node
    if _is_silent(answers):
        message = _("{problem}, and its address is silent for the other nodes", problem=problem.message)
        return replace(node, problem=Problem(Unreachable.kind, message))
    return replace(node, problem=replace(problem, kind=NotReady.kind))
