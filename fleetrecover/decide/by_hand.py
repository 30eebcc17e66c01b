"""PURE: what an operator is told to type, on the bastion: to set data aside by hand, and to run anything on a host."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace

from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.commands.shell import join, quote
from fleetrecover.decide.in_place import moved_by
from fleetrecover.decide.membership import host_of_url
from fleetrecover.decide.own import own_container, own_name
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import DataDir, NodeFacts, Survey
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime import runtime_of

_FOUND_BY_ITSELF = re.compile(r"/\.ssh/(?:id_(?:rsa|ecdsa|ed25519)|known_hosts)$")
"""Keys that ssh tries, and host keys that it knows, without being told."""


def on_host(fleet: Fleet, host: Host, command: str) -> str:
    """A command as it is typed on the bastion, to be run on that host as root, by the inventory's login.

    Parts of `command` may be joined by `&&`.

    >>> on_host(Fleet("prod", ()), Host("etcd1", "10.0.0.1", user="ops"), "systemctl stop etcd && mv /a /b")
    'ssh ops@10.0.0.1 "sudo systemctl stop etcd && sudo mv /a /b"'
    """
    ssh = fleet.ssh
    user, port = host.user or ssh.user, host.port or ssh.port
    key, gateway = host.key or ssh.key, host.gateway or ssh.gateway
    key, known = (
        None if path is None or _FOUND_BY_ITSELF.search(str(path)) else path for path in (key, ssh.known_hosts)
    )
    words = ["ssh"]
    words += ["-p", str(port)] if port not in (None, 22) else []
    words += ["-i", str(key)] if key is not None else []
    words += ["-o", f"UserKnownHostsFile={known}"] if known is not None else []
    words += ["-J", gateway] if gateway not in (None, "none") else []
    words.append(f"{user}@{host.address}" if user else host.address)
    if ssh.sudo or user not in (None, "root"):
        command = " && ".join(f"sudo {part}" for part in command.replace("$(", "$(sudo ").split(" && "))
    return f"{join(words)} " + (quote(command) if set(command) & set('"$`\\!') else f'"{command}"')


_ANY = "0.0.0.0"
"""Stands for any host's address in a line."""


def on_hosts(fleet: Fleet, commands: Iterable[tuple[Host, str]]) -> list[str]:
    """Commands as they are typed on the bastion: one line for all hosts that are told the same in the same way.

    >>> stop = [(Host(f"etcd{n}", f"10.0.0.{n}"), "systemctl stop etcd") for n in (1, 2)]
    >>> on_hosts(Fleet("prod", ()), stop)
    ['for host in 10.0.0.1 10.0.0.2; do ssh $host "systemctl stop etcd"; done']
    """
    alike: dict[str, list[tuple[Host, str]]] = {}
    for host, command in commands:
        alike.setdefault(on_host(fleet, replace(host, address=_ANY), command), []).append((host, command))
    lines = []
    for line, told in alike.items():
        hosts = " ".join(host.address for host, _ in told)
        loop = f"for host in {hosts}; do {line.replace(_ANY, '$host')}; done"
        lines.append(loop if len(told) > 1 else on_host(fleet, *told[0]))
    return lines


def by_etcdctl(survey: Survey, node: NodeFacts, *told: str) -> str:
    """The line that has the etcd of a node do one thing after another by its etcdctl. Without the line, where none is there."""
    own = own_container(survey, node)
    if own is None:
        return " && ".join(f"etcdctl {words}" for words in told)
    hand = runtime_of(survey.fleet, node.host).hand
    return on_host(survey.fleet, node.host, " && ".join(hand.etcdctl(own, words) for words in told))


def to_give_url(survey: Survey, node: NodeFacts, member: int, urls: Iterable[str], of: Host) -> str:
    """What gives a member the peer URLs of a host, made of others of that cluster; typed by way of `node`."""
    given = ",".join(url.replace(host_of_url(url), of.address) for url in urls)
    line = by_etcdctl(survey, node, f"member update {hex_id(member)} --peer-urls={given}")
    return f"`{line}`, if that is where the others reach it"


def to_stop(survey: Survey, node: NodeFacts, *, for_good: bool = False) -> str:
    """The line that stops the etcd of a node; `for_good`: what runs it is not to start it again after a reboot either."""
    hand = runtime_of(survey.fleet, node.host).hand
    running = next((c.name for c in node.up), None)
    name = running or own_name(survey, node)
    lines = [hand.no_autostart(name)] if for_good else []
    return on_host(survey.fleet, node.host, " && ".join(dict.fromkeys([*lines, hand.stop(name)])))


def to_restore(survey: Survey, node: NodeFacts, *options: str, where: str = "") -> str:
    """What restores a member's own database, with these options of `snapshot restore` where that does it.

    `where`: the directory of its `member`, if that is not where its etcd looks for it.
    """
    first = "" if where else put_back(node)
    path = f"{where or (node.data.real if node.data is not None else DEFAULT_DATA)}/member/snap/db"
    own = own_container(survey, node)
    other = runtime_of(survey.fleet, node.host).restored_by_hand(own.spec if own is not None else None, path)
    line = other or f"`{join(('fleetrecover', 'snapshot', 'restore', *options, f'{node.name}:{path}'))}`"
    return f"{first}{line}"


def put_back(node: NodeFacts) -> str:
    """What comes first where an open run has set a node's data aside: nothing but that run goes on until it is closed."""
    keep = moved_by(node)
    return f"`fleetrecover undo {keep.run}`, which has set it aside; then " if keep is not None else ""


def set_aside(data: DataDir | None, suffix: str) -> str:
    """The command that gives a member's data another name; its WAL, too, where that has a directory of its own.

    >>> set_aside(None, "copy")
    'mv /var/lib/etcd/member /var/lib/etcd/member.copy'
    """
    real = data.real if data is not None else DEFAULT_DATA
    moves = [join(("mv", f"{real}/member", f"{real}/member.{suffix}"))]
    if data is not None and data.wal:
        moves.append(join(("mv", data.wal, f"{data.wal}.{suffix}")))
    return " && ".join(moves)
