"""PURE: a host whose etcd container is gone, or is called otherwise: what to do about it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from fleetrecover.cluster.instances import own_container, own_name, wanted_name
from fleetrecover.cluster.members import host_of_url
from fleetrecover.cluster.runs import moved_by
from fleetrecover.cluster.supervisors import makers_of, own_units
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.commands.shell import join, quote
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import Refused
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import DataDir, NodeFacts, Supervisor, Survey
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime import kind_of, named_by_unit, runtime_of


def no_container(survey: Survey, node: NodeFacts, *, needed: bool = True) -> str:
    """What to do where a node's etcd container was removed. `needed`: nothing goes on before there is one."""
    name = wanted_name(survey.fleet, node)
    key = "unit" if named_by_unit(survey.fleet, node.host) else "container"
    advice = f"if it has another name there, say so in the inventory: [etcd] {key} (now {name!r})"
    unit = next(makers_of(node, name), None)
    if unit is not None:  # a quadlet's is there only while it runs
        start = f"systemctl start {quote(unit.name)}"
        return f"the unit {unit.name} makes it: `{on_host(survey.fleet, node.host, start)}`"
    model = model_for(survey, node)
    if model is not None and not needed:
        return f"{advice}; if it was removed, `fleetrecover recover` makes one like {model.name}'s"
    if model is None:
        return (
            advice
            + f"; if it was removed, create it again as whatever made it does (RKE: `rke up`); {node.name}'s data stays"
        )
    prints, own = f"fleetrecover run-config {quote(node.name)}", own_container(survey, model)
    like = f"one like {model.name}'s, with {node.name}'s own name and addresses"
    rt = runtime_of(survey.fleet, node.host)
    if own is None or own.spec is None or runtime_of(survey.fleet, model.host) != rt or rt.created(own.spec) is None:
        return f"{advice}; if it was removed, create {like}: `{prints}` prints the command"
    return f"{advice}; if it was removed, `{prints} | {on_host(survey.fleet, node.host, 'sh')}` creates {like}"


def model_for(survey: Survey, node: NodeFacts) -> NodeFacts | None:
    """The host after whose etcd that of a host without one can be made: rather one of its runtime, then one with data."""
    able = [other for other in survey.nodes if other is not node and own_container(survey, other) is not None]
    alike = [other for other in able if kind_of(survey.fleet, other.host) == kind_of(survey.fleet, node.host)]
    return min(alike or able, key=lambda other: other.data is not None and not other.data.has_member, default=None)


# What to do about etcd's alarms.


_LONG = "--command-timeout=10m"
"""etcdctl itself gives up after 5 s; a large database takes longer to be written anew."""


def alarm_advice(survey: Survey, node: NodeFacts, kinds: Iterable[str]) -> str:
    """What to type against alarms of these kinds ("NOSPACE", "CORRUPT"), by way of a node whose etcd runs."""
    return "; ".join(_against(survey, node, kind) for kind in dict.fromkeys(kinds))


def _against(survey: Survey, node: NodeFacts, kind: str) -> str:
    if kind == "NOSPACE" and node.status is not None:
        compact = f"compact {node.status.revision}"
        line = by_etcdctl(survey, node, compact, f"{_LONG} defrag --cluster", "alarm disarm")
        return f"`{line}` makes room; if it comes again, raise --quota-backend-bytes; until then etcd takes no writes"
    if kind == "CORRUPT":
        disarm = by_etcdctl(survey, node, "alarm disarm")
        return f"`fleetrecover verify` says which member differs, and how it is made anew; then `{disarm}`"
    return f"`{by_etcdctl(survey, node, 'alarm list')}`"


# What an operator is told to type, on the bastion: to set data aside by hand, and to run anything on a host.


def on_host(fleet: Fleet, host: Host, command: str) -> str:
    """Return the `ssh` line that runs a command as root on a host. See `OnHost`."""
    return str(OnHost(fleet, host, command))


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


# What the login user may not read or write on a node: said before anything else, with what to add.
#
# "Not allowed to look" is neither "not there" nor "broken". What runs have kept cannot be seen either, so that nothing is
# undone, removed, restored or saved, and nothing is called missing, by a login that may not look.


ROOT = "(uid 0)"


def what_to_add(who: str, name: str = "", engine: str = "") -> str:
    """What gives a login, as `who` names it ("op (uid 1000)"), the rights.

    `name` is the node's; `engine`: what keeps the login from being root through the container engine, where that was tried.
    """
    user = who.partition(" ")[0] or "USER"
    there = f" on {name}" if name else " on the node"
    add = (
        'log in as root (`user = "root"` under [ssh] in hosts.toml), or add `sudo = true` there and, for sudo without a '
        f"password, the line `{user} ALL=(root) NOPASSWD: ALL` in /etc/sudoers.d/fleetrecover{there}"
    )
    return f"{add}; {engine}" if engine else add


def to_add(node: NodeFacts) -> str:
    """What gives the login of a node the rights there."""
    data = node.data
    return what_to_add(data.who, node.name, data.no_engine) if data is not None else what_to_add("", node.name)


def lacking(data: DataDir | None, *, write: bool = True) -> str:
    """What a login that is not root may not do with a node's data or what runs keep there; empty where it may do all."""
    if data is None or not data.who or data.who.endswith(ROOT):
        return ""
    if data.forbidden:
        return f"the login user {data.who} may not read {data.forbidden}"
    if data.foreign:
        return f"the login user {data.who} may not look into {data.foreign}, which is another user's"
    return f"the login user {data.who} may not write in {data.unwritable}" if write and data.unwritable else ""


def refuse_without_rights(
    nodes: Iterable[NodeFacts], undone: str = "nothing was changed", *, write: bool = True
) -> None:
    """Raise Refused where a login may not look (or `write`), naming every such node, its user and its directory."""
    told = {
        node.name: (node.data.who, why, node.data.no_engine)
        for node in nodes
        if node.reachable and node.data is not None and (why := lacking(node.data, write=write))
    }
    refuse(told, undone)


def refuse(told: Mapping[str, tuple[str, str, str]], undone: str = "nothing was changed") -> None:
    """Raise Refused where any node is named; `told`: by the node's name who logs in there, what he may not do, and what
    keeps him from being root through the container engine.
    """
    if told:
        who, _, engine = next(iter(told.values()))
        message = "; ".join(f"{name}: {why}" for name, (_, why, _) in told.items())
        raise Refused(f"{message}; {undone}", hint=what_to_add(who, ", ".join(told), engine))


def engine_advice(survey: Survey, node: NodeFacts) -> str:
    """What to do where the host lets us in and its container engine does not answer."""
    unit = next((each for each in own_units(node) if each.active), None)
    if unit is not None and kind_of(survey.fleet, node.host) != "systemd":
        return f"{node.name}: its etcd is no container but the unit {unit.name}: {by_unit(node, unit)}"
    said = (node.cli_problem.message if node.cli_problem else "").lower()
    hand = runtime_of(survey.fleet, node.host).hand
    return f"{node.name}: {hand.when_mute(said, lambda command: on_host(survey.fleet, node.host, command))}"


def by_unit(node: NodeFacts, starter: Supervisor) -> str:
    """What to write in the inventory for a host whose etcd a unit runs."""
    return f'runtime = "systemd", unit = "{starter.name}" in the [[hosts]] table of {node.name} in hosts.toml'
