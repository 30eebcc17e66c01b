"""`init`: write an inventory by querying one node, or from another tool's file."""

from __future__ import annotations

import os
import re
import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from fleetrecover.cli._written import WrittenInventory
from fleetrecover.cli.context import connected, print_json, say, say_wait, settings
from fleetrecover.errors import InputError, Undetermined, without_host
from fleetrecover.language import _, counted, formatted, joined

if TYPE_CHECKING:
    from fleetrecover.facts import NodeFacts, Problem, Server, Survey
    from fleetrecover.inventory.draft import Draft
    from fleetrecover.model import Fleet, Host, Transport
    from fleetrecover.survey.reader import ReadCache
    from fleetrecover.survey.search import SearchResult

app = typer.Typer()

_INSPECTED_SNAPSHOTS = 3
_SCHEME = "ssh://"
_GIVEN = "node"
"""The name of the host of `--from` until the inventory names it."""
FILE_ENDS = (".yml", ".yaml", ".json", ".rkestate", ".ini", ".cfg", ".toml")
TARGET = re.compile(
    r"(?:(?P<user>[^\s@:]+)@)?(?:\[(?P<six>[^\]\s]+)\]|(?P<host>[^\s@:\[\]/-][^\s@:\[\]/]*))(?::(?P<port>\d{1,5}))?"
)
Origin = Annotated[
    str,
    typer.Option(
        "--from",
        metavar="HOST",
        help=_(
            "An etcd node ([user@]host[:port]), RKE's cluster.yml or .rkestate, an Ansible or kubeasz inventory (file, "
            "directory), or the cluster file of KubeKey or sealos."
        ),
    ),
]


@dataclass(frozen=True)
class _Login:
    """The options that say how to log in. They go into the inventory, and override a file's settings."""

    sudo: bool
    gateway: str | None
    key: Path | None

    @property
    def table(self) -> dict[str, str | bool]:
        """Those that were given, as keys of `[ssh]`."""
        values: dict[str, str | bool] = {"sudo": self.sudo, "gateway": self.gateway or "", "key": str(self.key or "")}
        return {name: value for name, value in values.items() if value}


@app.command()
def init(
    origin: Origin,
    output: Annotated[
        Path, typer.Option("-o", "--output", metavar="FILE", help=_("Where to write it; - for stdout."))
    ] = Path("hosts.toml"),
    cluster: Annotated[str | None, typer.Option("--cluster", metavar="NAME", help=_("The cluster's name."))] = None,
    sudo: Annotated[bool, typer.Option("--sudo", help=_("Run remote commands through sudo."))] = False,
    gateway: Annotated[str | None, typer.Option("--gateway", metavar="HOST", help=_("A jump host."))] = None,
    group: Annotated[
        str | None,
        typer.Option("--group", metavar="NAME", help=_("The Ansible group of the etcd hosts (default: etcd).")),
    ] = None,
    key: Annotated[
        Path | None, typer.Option("-i", "--key", metavar="FILE", help=_("The private key to log in with."))
    ] = None,
) -> None:
    """Write an inventory from one node, or from the file of the tool that installed the cluster. Changes no node."""
    from fleetrecover.inventory.draft import render
    from fleetrecover.remote._handover import handing_over
    from fleetrecover.util.files import write_private

    to_stdout = str(output) == "-"
    if not to_stdout and output.exists():
        raise InputError(
            _("{output} already exists; it was not changed", output=output),
            hint=_("name another file with -o, or - for stdout"),
        )
    login = _Login(sudo=sudo, gateway=gateway, key=_key_file(key))
    with handing_over():
        draft = _draft(origin, cluster, login, group)
    text = render(draft, output)
    if settings.json:
        rows = [{"name": row.name, "address": row.address, "etcd_address": row.etcd_address} for row in draft.rows]
        print_json({"schema": 1, "cluster": draft.cluster, "hosts": rows, "file": None if to_stdout else str(output)})
    if to_stdout and not settings.json:
        sys.stdout.write(text)
    elif not to_stdout:
        write_private(output, text)
    _tell(draft, "" if to_stdout else f" → {output}")
    _tell_next(draft)


def _draft(
    origin: str, cluster: str | None, login: _Login, group: str | None = None, memory: ReadCache | None = None
) -> Draft:
    """Draft an inventory from a host or a file. `memory` is the cache for the host's first survey."""
    from fleetrecover.inventory.ansible.convert import GROUP
    from fleetrecover.inventory.detect import check_values, from_path
    from fleetrecover.inventory.draft import shared

    if not _is_file(origin):
        return shared(_ask(_without_scheme(origin), cluster, login, memory))
    draft = _with_options(from_path(Path(origin), cluster, group=group or GROUP), login)
    check_values(draft, Path(origin))
    return shared(draft)


def _is_file(origin: str) -> bool:
    if not origin or origin.startswith(_SCHEME):
        return False
    return Path(origin).exists() or "/" in origin or origin.lower().endswith(FILE_ENDS)


@contextmanager
def _inventory_from(origin: str, key: Path | None) -> Iterator[WrittenInventory | None]:
    """Make the inventory for `recover --from` that of the block: one that lists the host, or else a new one.

    The block goes on over the connections that were opened for it. Yields the inventory if it was written from a host.
    Raises InputError rather than overwrite a file.
    """
    from fleetrecover.inventory.loader import DEFAULT, ENVIRONMENT, places
    from fleetrecover.remote._handover import handing_over

    login = _Login(sudo=False, gateway=None, key=_key_file(key))
    named = settings.inventory or os.environ.get(ENVIRONMENT)
    output = Path(os.path.expanduser(named or DEFAULT))  # noqa: PTH111  # raises nothing for a home of nobody
    existing = next((path for path in ([output] if named else places()) if os.path.lexists(path)), None)
    written = None
    with handing_over() as handover:
        if existing is not None and _lists(existing, origin, login):
            say(_("Using {inventory}, which lists {origin}.", inventory=existing, origin=origin))
        elif existing == output:
            raise InputError(
                _(
                    "{output} already exists and does not list {origin}; it was not changed",
                    output=output,
                    origin=origin,
                ),
                hint=_(
                    "name a new file with --inventory FILE, or leave out --from to recover the cluster that it lists"
                ),
            )
        else:
            written = _write_for_recovery(origin, login, output, handover.connect_early)
        handover.collects = False
        yield written


def _write_for_recovery(
    origin: str, login: _Login, output: Path, connect_early: Callable[[Host], None]
) -> WrittenInventory | None:
    """Write the inventory, and return it with the cache for the recovery's survey.

    The wait for dead hosts is the longest part of that survey, so it begins while the given host's WAL is still read.
    """
    from fleetrecover.inventory.draft import render
    from fleetrecover.inventory.from_node import _configured_peers
    from fleetrecover.survey.reader import ReadCache
    from fleetrecover.util.files import write_private

    def connect_to_peers(node: NodeFacts) -> None:
        for address in _configured_peers(node):
            connect_early(replace(node.host, name=address, address=address))

    memory = ReadCache(on_instances=connect_to_peers)
    draft = _draft(origin, None, login, memory=memory)
    write_private(output, render(draft, output))
    _tell(draft, f" → {output}")
    given = None if _is_file(origin) else _host_of(_without_scheme(origin)).address
    name = next((row.name for row in draft.rows if row.address == given), None)
    return None if name is None else WrittenInventory(output, draft, name, memory._with_bookmark_only(_GIVEN, name))


def _lists(inventory: Path, origin: str, login: _Login) -> bool:
    """Return whether an inventory has the host of `--from`, or one of the hosts in its file."""
    from fleetrecover.inventory.loader import load_fleet

    fleet = load_fleet(inventory)
    wanted = _draft(origin, None, login).rows if _is_file(origin) else [_host_of(_without_scheme(origin))]
    return any(
        each.address in (host.address, host.etcd_address) and each.port in (None, host.port or fleet.ssh.port or 22)
        for each in wanted
        for host in fleet.hosts
    )


def _tell(draft: Draft, where: str) -> None:
    """Print the hosts that were found, and the notes to review."""
    say(formatted("{}: {}{}", counted(len(draft.rows), "host"), _hosts(draft), where))
    for note in draft.notes:
        say(formatted("  {}", note))


def _tell_next(draft: Draft) -> None:
    say(_("Next: review it, then run `fleetrecover diagnose`."))
    if draft.snapshot:
        restore = shlex.join(("fleetrecover", "snapshot", "restore", draft.snapshot))
        say(_("If no other host has the cluster's data, `{restore}` restores the snapshot.", restore=restore))


def _hosts(draft: Draft) -> str:
    return ", ".join(f"{row.name} ({row.address})" for row in draft.rows)


def _without_scheme(origin: str) -> str:
    """Strip `ssh://` and a trailing slash, as ssh(1) and RKE write them."""
    return origin.removeprefix(_SCHEME).rstrip("/")


def not_reached(origin: str, node: NodeFacts) -> Undetermined:
    """Return the error for a node that could not be surveyed, with the same message and hint as in `diagnose`."""
    problem = node.problem
    reason = without_host(node.name, problem.message) if problem else _("it could not be queried")
    return Undetermined(
        formatted("{}: {}", origin, reason),
        hint=(problem.hint if problem else None) or _("check that `ssh` can reach it"),
    )


def _key_file(key: Path | None) -> Path | None:
    """Return the absolute path of `--key`, since the inventory may be used from another directory. Raises InputError."""
    if key is None:
        return None
    key = Path(os.path.expanduser(key)).absolute()  # noqa: PTH111  # raises nothing for a home of nobody
    if not key.is_file():
        raise InputError(_("--key {key}: there is no such file", key=key), hint=_("name the private key's file"))
    return key


def _with_options(draft: Draft, login: _Login) -> Draft:
    """Apply the command-line options, which override the file's settings."""
    rows, ssh = draft.rows, dict(draft.ssh)
    if login.gateway:
        rows = tuple(replace(row, gateway=None, gateway_key=None) for row in rows)
        ssh.pop("gateway_key", None)
    if login.key:
        rows = tuple(replace(row, key=None) for row in rows)
    return replace(draft, ssh=ssh | login.table, rows=rows)


def _host_of(origin: str) -> Host:
    """Parse `[user@]host[:port]`. Raises InputError."""
    from fleetrecover.model import Host

    found = TARGET.fullmatch(origin)
    if found is None:
        user, __, address = origin.rpartition("@")
        if re.fullmatch(r"[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*(%\w+)?", address):
            written = (f"{user}@" if user else "") + f"[{address}]"
            raise InputError(
                _("--from {origin}: put an IPv6 address in brackets", origin=origin),
                hint=f"fleetrecover {settings.command or 'init'} --from '{written}'",
            )
        raise InputError(
            _("--from {origin}: not a host", origin=origin), hint=_("write it as [user@]host[:port], or name a file")
        )
    port = int(found["port"]) if found["port"] else None
    if port is not None and not 1 <= port <= 65535:
        raise InputError(
            _("--from {origin}: {port} is not a port", origin=origin, port=port), hint=_("the default SSH port is 22")
        )
    return Host(_GIVEN, found["six"] or found["host"], user=found["user"], port=port)


def _search(fleet: Fleet, memory: ReadCache | None) -> tuple[SearchResult, Draft | None, Problem | None]:
    """Search the fleet's only host for etcd, with sudo if the login needs it. The survey's fleet has the settings that worked.

    Also return the draft from a snapshot there, if the host has no data, and the reason if sudo was tried in vain.
    """
    from fleetrecover.survey.collect import take_survey
    from fleetrecover.survey.search import find_etcd

    with connected(fleet, [_GIVEN]) as transport:
        first = take_survey(fleet, transport, memory=memory)
        if fleet.ssh.sudo or not _lacks_rights(first.nodes[0]):
            search = find_etcd(fleet, transport, first=first)
            return search, _snapshot_draft(search.survey, transport), None
    search, of_snapshot, __ = _search(replace(fleet, ssh=replace(fleet.ssh, sudo=True)), memory)
    refusal = search.survey.nodes[0].problem
    if refusal is None:
        return search, of_snapshot, None
    with connected(fleet, [_GIVEN]) as transport:  # the account may still see the members
        search = find_etcd(fleet, transport, first=first)
        return search, _snapshot_draft(search.survey, transport), refusal


def _lacks_rights(node: NodeFacts) -> bool:
    """Return whether a login that is not root's may not read the data, or finds no container to look into."""
    from fleetrecover.cluster.obstacles import ROOT

    data = node.data
    if data is None or not data.who or data.who.endswith(ROOT):
        return False
    return bool(data.forbidden) or not node.containers


def _ask(origin: str, cluster: str | None, login: _Login, memory: ReadCache | None) -> Draft:
    """Log in to one node, checking its host key as always, and draft an inventory from its member list."""
    from fleetrecover.diagnosis.rules.instances import unsupported_findings
    from fleetrecover.inventory.from_node import from_node
    from fleetrecover.model import Fleet, SshSettings

    host = _host_of(origin)
    fleet = Fleet(cluster or "etcd", (host,), SshSettings(sudo=login.sudo, gateway=login.gateway, key=login.key))
    say_wait(_("querying {origin} …", origin=origin))
    search, of_snapshot, sudo_refusal = _search(fleet, memory)
    survey, node = search.survey, search.survey.nodes[0]
    if node.problem is not None:
        raise not_reached(origin, node)
    by_address = replace(survey, nodes=(replace(node, host=replace(host, name=host.address)),))
    unsupported = [each.message for each in unsupported_findings(by_address)]
    try:
        draft = from_node(node, cluster or _default_name(node))
    except InputError as error:
        if unsupported:
            raise InputError(unsupported[0]) from error
        if of_snapshot is None:
            hint = error.hint
            if sudo_refusal is not None:
                hint = _(
                    "the login user is not root, and sudo failed ({reason}): {advice}",
                    reason=without_host(node.name, sudo_refusal.message),
                    advice=sudo_refusal.hint or _("log in as root"),
                )
            raise InputError(
                _found_nothing(survey, search.places) if search.places else error.message, hint=hint
            ) from error
        draft = of_snapshot
    if answering := _answering_candidates(draft, survey):
        draft = from_node(node, draft.cluster, answering=answering)
    if of_snapshot is not None:
        draft = replace(draft, etcd=of_snapshot.etcd, snapshot=of_snapshot.snapshot)
    if search.unmanaged:
        # With any inventory, `diagnose` would look at another directory and call this member empty.
        raise InputError(
            _(
                "found etcd with the members {members}, but no container, unit or manifest of its own: {process}",
                members=_hosts(draft),
                process=search.unmanaged,
            ),
            hint=_(
                "fleetrecover cannot manage it. Start etcd directly from a systemd unit, then run the same command again"
            ),
        )
    draft = replace(draft, notes=(*unsupported, *search.notes, *draft.notes))
    if cluster is None:
        named_by = _("the cluster is called {cluster}. You type that name to confirm a change", cluster=draft.cluster)
        draft = replace(draft, notes=(*draft.notes, named_by))
    if survey.fleet.ssh.sudo and not login.sudo:
        login = replace(login, sudo=True)
        draft = replace(draft, notes=(*draft.notes, _("the account needs sudo there, so sudo = true is set")))
    return _with_runtime(replace(draft, ssh={**draft.ssh, **login.table}), survey)


def _answering_candidates(draft: Draft, survey: Survey) -> set[str]:
    """Return the comments' addresses at which this cluster's etcd answers. The node may be the small side of a split."""
    from fleetrecover import limits
    from fleetrecover.cluster._liveness import Contact, is_alive
    from fleetrecover.cluster.members import PEER_PORT, peer_addresses
    from fleetrecover.facts import Sighting
    from fleetrecover.survey._second_opinion import ask_nodes

    [node] = survey.nodes
    __, port = peer_addresses([node]).get(node.name, ("", PEER_PORT))
    rows = [row for row in draft.candidates if row.address != node.host.address]
    if node.log is None or not rows:
        return set()
    with connected(survey.fleet, [_GIVEN]) as transport:
        found = ask_nodes(
            survey, transport, [Sighting(address=row.address, peer_port=port) for row in rows], limits.PORT
        )
    return {each.address for each in found if is_alive(Contact.NOT_LISTED, each)}


def _snapshot_draft(survey: Survey, transport: Transport) -> Draft | None:
    """Draft from the latest snapshot in a usual directory; None if the host has none, or may have data."""
    from fleetrecover.cluster.instances import own_container
    from fleetrecover.inventory.draft import KUBEADM_SNAPSHOTS
    from fleetrecover.inventory.from_node import from_snapshot
    from fleetrecover.snapshots.catalogue import SnapshotState
    from fleetrecover.snapshots.listing import list_snapshots

    fleet, node = survey.fleet, survey.nodes[0]
    if node.data is None or node.data.forbidden or node.has_member or node.members:
        return None
    own = own_container(survey, node)
    directories = [own.server.snapshots] if own and own.server else [fleet.etcd.snapshots, KUBEADM_SNAPSHOTS]
    for directory in directories:
        there = replace(fleet, etcd=replace(fleet.etcd, snapshots=directory))
        for row in list_snapshots(there, transport, newest=_INSPECTED_SNAPSHOTS).rows:
            if row.state in (SnapshotState.WHOLE, SnapshotState.UNCHECKED):
                draft = from_snapshot(node, fleet.cluster, row.first.name, row.first.members)
                return replace(draft, etcd={"snapshots": directory})
    return None


def _found_nothing(survey: Survey, places: tuple[str, ...]) -> str:
    """Return the message for a host whose etcd was not found, with one line for each place that was searched."""
    lines = (formatted("\n  {}", place) for place in places)
    return _("found no etcd members on {address}. Looked at:", address=survey.nodes[0].host.address) + joined("", lines)


def _with_runtime(draft: Draft, survey: Survey) -> Draft:
    """Add the settings under `[etcd]` with which the survey found etcd, except the defaults."""
    from fleetrecover.cluster.instances import own_container
    from fleetrecover.model import EtcdSettings

    found, default = survey.fleet.etcd, EtcdSettings()
    own = own_container(survey, survey.nodes[0])
    etcd = dict(draft.etcd)
    if found.runtime != default.runtime:
        etcd["runtime"] = found.runtime
    if found.container != default.container:
        etcd["container"] = found.container
    if own is not None and found.runtime == "systemd" and own.name != "etcd":
        etcd["unit"] = own.name
    draft = replace(draft, etcd=etcd)
    return draft if own is None or own.server is None else _for_server(draft, own.server)


def _default_name(node: NodeFacts) -> str:
    """Return a name that tells clusters apart: the first digits of the cluster id."""
    cluster_id = node.status.cluster_id if node.status else node.log.cluster_id if node.log else None
    return "etcd" if cluster_id is None else f"etcd-{cluster_id:x}"[:11]


def _for_server(draft: Draft, server: Server) -> Draft:
    """Adapt a draft to k3s or RKE2, which name a member after its host and a suffix that changes at every join."""
    from fleetrecover.inventory.draft import unique_name

    names: set[str] = set()
    rows = tuple(replace(row, name=unique_name(re.sub(r"-[0-9a-f]{8}$", "", row.name), names)) for row in draft.rows)
    note = _(
        '{program} has no etcd programs of its own. To recover lost quorum, set binaries = "DIR" under [etcd]',
        program=server.program,
    )
    return replace(draft, rows=rows, etcd={**draft.etcd, "snapshots": server.snapshots}, notes=(*draft.notes, note))
