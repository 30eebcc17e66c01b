"""The inventory of `recover --from`: one that fits the source, or a new one, which the first survey may still correct."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from fleetrecover.cli.context import open_fleet, print_message, settings
from fleetrecover.cli.discovery import draft_inventory_from_file, draft_inventory_from_host, print_draft_summary
from fleetrecover.cli.source import GIVEN, ClusterSource
from fleetrecover.errors import InputError
from fleetrecover.language import _
lazy from fleetrecover.facts import NodeFacts
lazy from fleetrecover.inventory import loader
lazy from fleetrecover.inventory.draft import hoist_shared_settings, render_inventory_toml
lazy from fleetrecover.inventory.from_node import configured_peer_addresses
lazy from fleetrecover.inventory.loader import DEFAULT, ENVIRONMENT, default_inventory_paths
lazy from fleetrecover.model import Fleet, Host, Transport
lazy from fleetrecover.remote.config.settings import TargetResolver
lazy from fleetrecover.remote.handover import share_connections
lazy from fleetrecover.survey import cache as survey_cache, collect
lazy from fleetrecover.survey.search import format_instance_selector
lazy from fleetrecover.survey.second_opinion import format_gateway_setting
lazy from fleetrecover.util.files import write_private

if TYPE_CHECKING:  # a dataclass would load the lazy imports that its fields name
    from fleetrecover.inventory.draft import Draft
    from fleetrecover.survey.cache import ReadCache


@dataclass(frozen=True)
class WrittenInventory:
    """`draft` is what `path` holds, `given` the name of the host of `--from`, and `cache` what was read there."""

    path: Path
    draft: Draft
    given: str
    cache: ReadCache


@contextmanager
def reuse_or_write_inventory(source: ClusterSource) -> Iterator[WrittenInventory | None]:
    """Provide the inventory for `recover --from`: an existing one that lists the host, or else a new one.

    The block reuses the connections that were opened for it. Yields the inventory if it was written from a host.
    Raises InputError rather than overwrite a file, or ignore an option.
    """
    named = settings.inventory or os.environ.get(ENVIRONMENT)
    output = Path(os.path.expanduser(named or DEFAULT))  # noqa: PTH111  # raises nothing for a home of nobody
    existing = next(
        (path for path in ([output] if named else default_inventory_paths()) if os.path.lexists(path)), None
    )
    written = None
    with share_connections() as handover:
        if existing is not None and _inventory_lists_source(existing, source):
            print_message(_("Using {inventory}, which lists {origin}.", inventory=existing, origin=source.origin))
        elif existing == output:
            problem = _("{output} already exists and does not list {origin}", output=output, origin=source.origin)
            raise _build_unusable_inventory_error(problem)
        else:
            written = _discover_and_write_inventory(source, output, handover.connect_early)
        handover.collects = False
        yield written


def _inventory_lists_source(inventory: Path, source: ClusterSource) -> bool:
    """Return whether an inventory has a host of the source. Raises InputError if it contradicts what was typed."""
    fleet = loader.load_fleet(inventory)
    wanted = source.read_inventory_draft().rows if source.is_file else [source.parse_host()]
    listed = [
        host
        for each in wanted
        for host in fleet.hosts
        if each.address in (host.address, host.etcd_address) and each.port in (None, host.port or fleet.ssh.port or 22)
    ]
    for setting, has, typed in _pair_inventory_and_cli_settings(fleet, listed[0], source) if listed else ():
        if typed and typed != has:
            raise _build_unusable_inventory_error(
                _(
                    "the {setting} for {address} in {inventory} is {has}, not {typed}",
                    setting=setting,
                    address=listed[0].address,
                    inventory=inventory,
                    has=has or _("unset"),
                    typed=typed,
                )
            )
    return bool(listed)


def _pair_inventory_and_cli_settings(
    fleet: Fleet, host: Host, source: ClusterSource
) -> Iterator[tuple[str, object, object]]:
    """Yield each setting that the command line can give, with the inventory's value and the typed one."""
    if user := None if source.is_file else source.parse_host().user:
        yield "user", host.user or fleet.ssh.user or TargetResolver(fleet).resolve_target(host).user, user
    yield "key", host.key or fleet.ssh.key, source.key
    yield "gateway", host.gateway or fleet.ssh.gateway, source.gateway
    yield "sudo", str(fleet.ssh.sudo).lower(), "true" if source.sudo else None
    yield "cluster", fleet.cluster, source.cluster
    yield "etcd", format_instance_selector(fleet, host), source.instance


def _build_unusable_inventory_error(problem: str) -> InputError:
    return InputError(
        _("{problem}; it was not changed", problem=problem),
        hint=_("name a new file with --inventory FILE, or leave out --from to recover the cluster that it lists"),
    )


def _discover_and_write_inventory(
    source: ClusterSource, output: Path, connect_early: Callable[[Host], None]
) -> WrittenInventory | None:
    """Write the inventory, and return it with the cache for the recovery's survey.

    The wait for dead hosts is the longest part of that survey, so it begins while the given host's WAL is still read.
    """

    def connect_to_peers(node: NodeFacts) -> None:
        for address in configured_peer_addresses(node):
            connect_early(replace(node.host, name=address, address=address))

    cache = survey_cache.ReadCache(hooks=survey_cache.SurveyHooks(on_instances=connect_to_peers))
    draft = hoist_shared_settings(
        draft_inventory_from_file(source)
        if source.is_file
        else draft_inventory_from_host(source, cache, asks_others=True)
    )
    write_private(output, render_inventory_toml(draft, output))
    print_draft_summary(draft, output)
    given = None if source.is_file else source.parse_host().address
    name = next((row.name for row in draft.rows if row.address == given), None)
    return None if name is None else WrittenInventory(output, draft, name, cache.with_bookmark_only(GIVEN, name))


@contextmanager
def open_fleet_with_cache(written: WrittenInventory | None) -> Iterator[tuple[Fleet, Transport, ReadCache | None]]:
    """Open the fleet, and yield the cache for its first survey too, if there is one."""
    with open_fleet() as (fleet, transport):
        if written is None or not _record_jump_host_if_needed(written, fleet, transport):
            yield fleet, transport, written.cache if written is not None else None
            return
    with open_fleet() as (fleet, transport):
        yield fleet, transport, None


def _record_jump_host_if_needed(written: WrittenInventory, fleet: Fleet, transport: Transport) -> bool:
    """Survey the hosts, and make the given one the jump host of those that only a node reaches. Return whether there are any.

    Peer addresses are often private. The survey is kept for the recovery.
    """
    survey = collect.take_survey(fleet, transport, cache=written.cache)
    hidden = [each.host for each in survey.sightings if each.ssh == "open"]
    if not hidden:
        written.cache.of_new_inventory = survey
        return False
    gateway, draft = format_gateway_setting(fleet, fleet.host(written.given)), written.draft
    rows = tuple(replace(row, gateway=gateway) if row.name in hidden else row for row in draft.rows)
    note = _(
        "{hosts}: reachable only from a node, so {node} is the jump host", hosts=", ".join(hidden), node=written.given
    )
    write_private(
        written.path, render_inventory_toml(replace(draft, rows=rows, notes=(*draft.notes, note)), written.path)
    )
    print_message(_("{note} in {inventory}.", note=note, inventory=written.path))
    return True
