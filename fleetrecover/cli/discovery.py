"""Draft an inventory by asking hosts: which members there are, whether the login needs sudo, and what runs etcd."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from fleetrecover.cli.context import connect_to_hosts, print_message, print_wait_message
from fleetrecover.cli.source import GIVEN, ClusterSource
from fleetrecover.errors import InputError, LoginFailed, Undetermined, strip_host_prefix
from fleetrecover.language import _, format_text, join_text, pluralize
lazy from fleetrecover import limits
lazy from fleetrecover.cluster.instances import describe_instance, own_container
lazy from fleetrecover.cluster.members import PEER_PORT, peer_addresses
lazy from fleetrecover.cluster.obstacles import ROOT
lazy from fleetrecover.diagnosis.rules.instances import unsupported_setup_findings
lazy from fleetrecover.diagnosis.suggestions import OnHost
lazy from fleetrecover.facts import NodeFacts, Server, Sighting, Survey
lazy from fleetrecover.inventory.draft import (
    KUBEADM_SNAPSHOTS,
    Draft,
    HostRow,
    hoist_shared_settings,
    render_inventory_toml,
    reserve_unique_name,
)
lazy from fleetrecover.inventory.from_node import (
    draft_from_node,
    draft_from_snapshot,
    find_colocated_members,
    may_be_serving,
)
lazy from fleetrecover.inventory.loader import parse_fleet
lazy from fleetrecover.model import EtcdSettings, Fleet, SshSettings, Transport
lazy from fleetrecover.runtime import runtime_of, uses_container_cli, uses_systemd_unit
lazy from fleetrecover.snapshots import listing
lazy from fleetrecover.snapshots.copies import SnapshotState
lazy from fleetrecover.survey import collect, second_opinion
lazy from fleetrecover.survey.cache import ReadCache
lazy from fleetrecover.survey.search import find_etcd
lazy from fleetrecover.survey.without_etcd import NoEtcd

if TYPE_CHECKING:  # a dataclass would load the lazy imports that its fields name
    from fleetrecover.facts import Problem
    from fleetrecover.snapshots.copies import SnapshotCopy
    from fleetrecover.survey.search import SearchResult


_INSPECTED_SNAPSHOTS = 3


@dataclass(frozen=True)
class _HostSearch:
    """What a host has shown. The fleet of the search's survey has the settings that worked.

    `snapshot` is its latest, if it has no data. `sudo_refusal` is set if sudo was tried in vain.
    """

    search: SearchResult
    snapshot: SnapshotCopy | None = None
    sudo_refusal: Problem | None = None


def draft_inventory_from_host(
    source: ClusterSource, cache: ReadCache | None = None, *, asks_others: bool = False
) -> Draft:
    """Log in to one node, checking its host key as always, and draft an inventory from its member list. Raises InputError.

    `cache` is the cache for the first survey. With `asks_others`, the hosts that only a snapshot names are surveyed too.
    """
    ssh = SshSettings(sudo=source.sudo, gateway=source.gateway, key=source.key)
    fleet = Fleet(source.cluster or "etcd", (source.parse_host(),), ssh)
    print_wait_message(_("querying {origin} …", origin=source.bare_origin))
    found = _search_host_for_etcd(fleet, source.instance, cache)
    survey = found.search.survey
    if survey.nodes[0].problem is not None:
        raise build_unreachable_node_error(source.bare_origin, survey.nodes[0])
    draft = replace(_draft_from_search(found, source), has_read_data=survey.nodes[0].log is not None)
    if asks_others and found.snapshot is not None and draft.candidates:
        return _survey_and_add_snapshot_hosts(draft, found, source)
    return draft


def _survey_and_add_snapshot_hosts(draft: Draft, found: _HostSearch, source: ClusterSource) -> Draft:
    """Survey the hosts that only the snapshot names, and draft again with them, unless their cluster may be alive."""
    assert found.snapshot is not None
    fleet = _fleet_from_draft(replace(draft, rows=draft.candidates), source)
    with connect_to_hosts(fleet, [host.name for host in fleet.hosts]) as transport:
        others = collect.take_survey(fleet, transport)
        # An open port also shows an etcd that another runtime runs, or whose host does not let us log in.
        sightings = second_opinion.probe_targets_from_nodes(
            others, transport, second_opinion.probe_targets_of_members(found.snapshot.members), limits.PORT
        )
    listening = {each.address for each in sightings if each.has_open_etcd_port}
    serving = [node for node in others.nodes if may_be_serving(node, is_listening=node.host.address in listening)]
    if not serving:
        return _draft_from_search(found, source, others.nodes)
    hosts = ", ".join(node.host.address for node in serving)
    state = (
        _("the snapshot's cluster is alive on {hosts}", hosts=hosts)
        if all(node.is_healthy for node in serving)
        else _("the snapshot's cluster may be alive on {hosts}", hosts=hosts)
    )
    note = _(
        "{state}, so none of its hosts is listed. To work on that cluster: `{command}`",
        state=state,
        command=source.recover_command_for_host(max(serving, key=lambda node: node.reachable).host.address),
    )
    return replace(draft, notes=(*draft.notes, note))


def draft_inventory_from_file(source: ClusterSource) -> Draft:
    """Draft an inventory from a file, with the sudo and the runtime of the first of its hosts that shows an etcd.

    Raises Undetermined if the hosts refuse the login.
    """
    draft = source.read_inventory_draft()
    print_wait_message(_("querying the hosts of {origin} …", origin=source.origin))
    fleet, searches = _fleet_from_draft(draft, source), []
    with connect_to_hosts(fleet, [host.name for host in fleet.hosts]) as transport:
        survey = collect.take_survey(fleet, transport, logs=False)
    _refuse_if_no_login_works(survey, source)
    for host in (node.host for node in survey.nodes if node.reachable):
        try:
            search = _search_host_for_etcd(replace(survey.fleet, hosts=(host,)), source.instance, None).search
        except NoEtcd as error:
            draft = replace(draft, notes=(*draft.notes, error.message))
            continue
        if own_container(search.survey, search.survey.nodes[0]) is not None:
            return _with_discovered_settings(draft, search, source)
        searches.append(search)
    return _with_discovered_settings(draft, searches[0], source) if searches else draft


def _refuse_if_no_login_works(survey: Survey, source: ClusterSource) -> None:
    """An inventory that was written now would lack sudo and the runtime, and no later run would look for them."""
    refusing = [node for node in survey.nodes if node.problem is not None and node.problem.kind == LoginFailed.kind]
    if not refusing or any(node.reachable for node in survey.nodes):
        return
    error = build_unreachable_node_error(refusing[0].name, refusing[0])
    error.hint = _(
        "set the login's user in {origin} (Ansible's variable is ansible_user) or in ~/.ssh/config, or add --key FILE. "
        "Then run the same command again",
        origin=source.origin,
    )
    raise error


def print_draft_hosts_and_notes(draft: Draft, where: str) -> None:
    """Print the hosts that were found, and the notes to review."""
    print_message(format_text("{}: {}{}", pluralize(len(draft.rows), "host"), _format_draft_hosts(draft), where))
    for note in draft.notes:
        print_message(format_text("  {}", note))


def print_draft_summary(draft: Draft, output: Path) -> None:
    """Print the hosts that were found, and only the notes that call for action. The file has them all."""
    found = _("Found {hosts}, and wrote {output}.", hosts=_format_draft_hosts(draft), output=output)
    print_message(format_text("{} {}", found, _("Commands will use sudo.")) if draft.ssh.get("sudo") else found)
    for note in draft.notes:
        if note not in draft.routine:
            print_message(format_text("  {}", note))


def build_unreachable_node_error(origin: str, node: NodeFacts) -> Undetermined:
    """Return the error for a node that could not be surveyed, with the same message and hint as in `diagnose`."""
    problem = node.problem
    reason = strip_host_prefix(node.name, problem.message) if problem else _("it could not be queried")
    return Undetermined(
        format_text("{}: {}", origin, reason),
        hint=(problem.hint if problem else None) or _("check that `ssh` can reach it"),
    )


def _format_draft_hosts(draft: Draft) -> str:
    return ", ".join(f"{row.name} ({row.address})" for row in draft.rows)


def _fleet_from_draft(draft: Draft, source: ClusterSource) -> Fleet:
    path = Path(source.origin)
    return parse_fleet(render_inventory_toml(hoist_shared_settings(draft), path), path)


def _draft_from_search(found: _HostSearch, source: ClusterSource, others: Sequence[NodeFacts] = ()) -> Draft:
    draft = _draft_member_hosts(found, source.cluster, others)
    if source.cluster is None:
        named_by = _("the cluster is called {cluster}. You type that name to confirm a change", cluster=draft.cluster)
        draft = draft.with_routine_note(named_by)
    return _with_discovered_settings(replace(draft, ssh={**draft.ssh, **source.ssh_settings}), found.search, source)


# --- searching one host ---


def _search_host_for_etcd(fleet: Fleet, instance: str | None, cache: ReadCache | None) -> _HostSearch:
    """Search the fleet's only host for etcd, with sudo if the login needs it."""
    asked = [fleet.hosts[0].name]
    with connect_to_hosts(fleet, asked) as transport:
        first = collect.take_survey(fleet, transport, cache=cache)
        node, search = first.nodes[0], None
        if node.unidentified:  # its data is read only once the search has found its name
            search = find_etcd(fleet, transport, first=first, instance=instance)
            node = search.survey.nodes[0]
        if fleet.ssh.sudo or not _lacks_permissions(node):
            search = search or find_etcd(fleet, transport, first=first, instance=instance)
            return _HostSearch(search, _find_latest_snapshot(search.survey, transport))
    with_sudo = _search_host_for_etcd(replace(fleet, ssh=replace(fleet.ssh, sudo=True)), instance, cache)
    refusal = with_sudo.search.survey.nodes[0].problem
    if refusal is None:
        return with_sudo
    with connect_to_hosts(fleet, asked) as transport:  # the account may still see the members
        search = find_etcd(fleet, transport, first=first, instance=instance)
        return _HostSearch(search, _find_latest_snapshot(search.survey, transport), refusal)


def _lacks_permissions(node: NodeFacts) -> bool:
    """Return whether a login that is not root's may not read the data, or finds no container to look into."""
    data = node.data
    if data is None or not data.who or data.who.endswith(ROOT):
        return False
    return bool(data.forbidden) or not node.containers


def _find_latest_snapshot(survey: Survey, transport: Transport) -> SnapshotCopy | None:
    """Return the latest snapshot in a usual directory; None if the host has none, or may have data."""
    fleet, node = survey.fleet, survey.nodes[0]
    if node.data is None or node.data.forbidden or node.has_member_data or node.members:
        return None
    own = own_container(survey, node)
    directories = [own.server.snapshots] if own and own.server else [fleet.etcd.snapshots, KUBEADM_SNAPSHOTS]
    for directory in directories:
        there = replace(fleet, etcd=replace(fleet.etcd, snapshots=directory), s3=None)
        for row in listing.list_snapshots(there, transport, newest=_INSPECTED_SNAPSHOTS).rows:
            if row.state in (SnapshotState.WHOLE, SnapshotState.UNCHECKED):
                return row.first_copy
    return None


# --- the members ---


def _draft_member_hosts(found: _HostSearch, cluster: str | None, others: Sequence[NodeFacts]) -> Draft:
    """Draft the hosts from what one host knows of its cluster. Raises InputError if that gives no usable inventory."""
    survey, node = found.search.survey, found.search.survey.nodes[0]
    by_address = replace(survey, nodes=(replace(node, host=replace(node.host, name=node.host.address)),))
    unsupported = [each.message for each in unsupported_setup_findings(by_address)]
    _refuse_several_members(found.search)
    try:
        draft = draft_from_node(node, cluster or _default_cluster_name(node))
    except InputError as error:
        if unsupported:
            raise InputError(unsupported[0]) from error
        if found.snapshot is None:
            raise _build_no_etcd_found_error(found, error) from error
        draft = draft_from_snapshot(
            node, survey.fleet.cluster, found.snapshot.name, found.snapshot.members, others=others
        )
    if answering := _probe_candidate_addresses(draft, survey):
        draft = draft_from_node(node, draft.cluster, answering=answering)
    if found.snapshot is not None:
        directory = posixpath.dirname(found.snapshot.path)
        draft = replace(draft, etcd={"snapshots": directory}, snapshot=found.snapshot.name)
    if found.search.unmanaged:
        # With any inventory, `diagnose` would look at another directory and call this member empty.
        raise InputError(
            _(
                "found etcd with the members {members}, but no container, unit or manifest of its own: {process}",
                members=_format_draft_hosts(draft),
                process=found.search.unmanaged,
            ),
            hint=_(
                "fleetrecover cannot manage it. Start etcd directly from a systemd unit, then run the same command again"
            ),
        )
    return replace(draft, notes=(*unsupported, *draft.notes))


def _refuse_several_members(search: SearchResult) -> None:
    """Raise InputError if the host has more than one member of a cluster, as in Compose's usual file."""
    survey = search.survey
    node = replace(survey.nodes[0], containers=(*survey.nodes[0].containers, *search.peers))
    members, manual_commands = find_colocated_members(node), runtime_of(survey.fleet).manual_commands
    if len(members) < 2:
        return
    stopped = [each.name for each in members if not each.is_running]
    logs = OnHost(survey.fleet, node.host, manual_commands.logs(stopped[0] if stopped else members[0].name))
    hint = _("`{logs}` shows a member's log", logs=logs)
    if stopped:
        start = OnHost(survey.fleet, node.host, " && ".join(map(manual_commands.start, stopped)))
        hint = _("start them with `{start}`. If one exits again, {logs}", start=start, logs=hint)
    raise InputError.with_nothing_changed(
        _(
            "{address} has several members of one cluster: {members}. fleetrecover manages one member on each host",
            address=node.host.address,
            members=join_text(", ", (describe_instance(survey, node, each) for each in members)),
        ),
        hint=hint,
    )


def _build_no_etcd_found_error(found: _HostSearch, error: InputError) -> InputError:
    """Return the error for a host whose etcd was not found, with one line for each place that was searched."""
    node, message, hint = found.search.survey.nodes[0], error.message, error.hint
    if found.search.places:
        lines = join_text("", (format_text("\n  {}", place) for place in found.search.places))
        message = _("found no etcd members on {address}. Looked at:", address=node.host.address) + lines
    if found.sudo_refusal is not None:
        reason = strip_host_prefix(node.name, found.sudo_refusal.message)
        cause = _("the login user is not root, and sudo failed ({reason})", reason=reason)
        message, hint = format_text("{}; {}", cause, message), found.sudo_refusal.hint or _("log in as root")
    return InputError(message, hint=hint)


def _probe_candidate_addresses(draft: Draft, survey: Survey) -> set[str]:
    """Return the comments' addresses at which this cluster's etcd answers. The node may be the small side of a split."""
    [node] = survey.nodes
    __, port = peer_addresses([node]).get(node.name, ("", PEER_PORT))
    rows = [row for row in draft.candidates if row.address != node.host.address]
    if node.log is None or not rows:
        return set()
    with connect_to_hosts(survey.fleet, [GIVEN]) as transport:
        found = second_opinion.probe_targets_from_nodes(
            survey, transport, [Sighting(address=row.address, peer_port=port) for row in rows], limits.PORT
        )
    return {each.address for each in found if each.is_this_cluster}


def _default_cluster_name(node: NodeFacts) -> str:
    """Return a name that tells clusters apart: the first digits of the cluster id."""
    cluster_id = node.status.cluster_id if node.status else node.log.cluster_id if node.log else None
    return "etcd" if cluster_id is None else f"etcd-{cluster_id:x}"[:11]


# --- the settings ---


def _with_discovered_settings(draft: Draft, search: SearchResult, source: ClusterSource) -> Draft:
    """Add the settings with which the search found etcd, except the defaults, and name the other etcds that it met."""
    fleet, default = search.survey.fleet, EtcdSettings()
    ways = [
        _("`{command}` recovers that one", command=source.recover_command_for_instance(each)) for each in search.others
    ]
    draft = replace(draft, notes=(*search.notes, *ways, *draft.notes))
    if fleet.ssh.sudo and not draft.ssh.get("sudo"):
        note = _("the account needs sudo there, so sudo = true is set")
        draft = replace(draft, ssh={**draft.ssh, "sudo": True}).with_routine_note(note)
    own = own_container(search.survey, search.survey.nodes[0])
    etcd = dict(draft.etcd)
    if own is not None and fleet.hosts[0].runtime is None:  # what runs there outweighs what a file says
        etcd.pop("runtime", None)
        draft = replace(draft, rows=tuple(replace(row, runtime=None) for row in draft.rows))
    if fleet.etcd.runtime != default.runtime:
        etcd["runtime"] = fleet.etcd.runtime
    if fleet.etcd.container != default.container:
        etcd["container"] = fleet.etcd.container
    if own is not None and fleet.etcd.runtime == "systemd" and own.name != "etcd":
        etcd["unit"] = own.name
    draft = replace(draft, etcd=etcd)
    if own is not None and own.name == default.container:
        draft = _with_default_name_in_host_tables(draft, fleet, own.name)
    return draft if own is None or own.server is None else _adapt_draft_to_k3s_rke2(draft, own.server)


def _with_default_name_in_host_tables(draft: Draft, fleet: Fleet, name: str) -> Draft:
    """Write the name although it is the default. Without it, an `etcd2` of another cluster could later be taken for ours."""

    def with_name(row: HostRow) -> HostRow:
        if uses_systemd_unit(fleet, fleet.hosts[0]):
            return replace(row, unit=name)
        return replace(row, container=row.container or name) if uses_container_cli(fleet, fleet.hosts[0]) else row

    return replace(draft, rows=tuple(map(with_name, draft.rows)), candidates=tuple(map(with_name, draft.candidates)))


def _adapt_draft_to_k3s_rke2(draft: Draft, server: Server) -> Draft:
    """Adapt a draft to k3s or RKE2, which name a member after its host and a suffix that changes at every join."""
    names: set[str] = set()
    rows = tuple(
        replace(row, name=reserve_unique_name(re.sub(r"-[0-9a-f]{8}$", "", row.name), names)) for row in draft.rows
    )
    note = _(
        '{program} has no etcd programs of its own. To recover lost quorum, set binaries = "DIR" under [etcd]',
        program=server.program,
    )
    return replace(draft, rows=rows, etcd={**draft.etcd, "snapshots": server.snapshots}, notes=(*draft.notes, note))
