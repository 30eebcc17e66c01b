"""Add to a survey what only this workstation's journals know: the members that a recovery removed in their absence."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.options import Remedy
from fleetrecover.errors import InputError
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.records.journal import read_events, state_directory
from fleetrecover.survivor.loss import last_entry_time
from fleetrecover.util.run_names import parse_run_start_time


def read_removals_from_journals(survey: Survey) -> Survey:
    """Set `removed_by` on the nodes that have a removed member's data. A cluster that serves knows its members itself."""
    if survey.healthy_nodes:
        return survey
    # The nodes themselves show what an open or undone run has done.
    ignored_runs = {each.run for node in survey.nodes for each in node.run_dirs if each.undone or not each.is_closed}
    runs = _read_removed_members(survey.fleet.cluster, ignored_runs)
    if not runs:
        return survey
    return replace(survey, nodes=tuple(_mark_if_removed(node, runs) for node in survey.nodes))


def _mark_if_removed(node: NodeFacts, runs: Mapping[str, str]) -> NodeFacts:
    run = runs.get(hex_id(node.log.node_id)) if node.log is not None else None
    return node if run is None or _is_wal_newer_than_run(node, run) else replace(node, removed_by=run)


def _is_wal_newer_than_run(node: NodeFacts, run: str) -> bool:
    """Return whether the WAL was created and written after a run began. A cluster that is set up again has the same IDs."""
    began, written = parse_run_start_time(run), last_entry_time(node)
    if began is None or written is None or node.made is None:
        return False
    return min(node.made - (node.clock_offset or 0.0), written) > began.timestamp() + 1


def _read_removed_members(cluster: str, ignored_runs: Collection[str]) -> dict[str, str]:
    """Return the run that removed each member, by member ID, unless a later run has counted it as a member again."""
    removed: dict[str, str] = {}
    for path in sorted((state_directory() / cluster).glob("*.jsonl")):
        if path.stem in ignored_runs:
            continue
        try:
            events = read_events(path)
        except InputError:
            continue  # a damaged journal must not block a recovery; `runs` reports it
        if any(event.get("event") == "end" and event.get("outcome") == "undone" for event in events):
            continue
        for event in events:
            if event.get("event") != "begin":
                continue
            for member, is_dropped in _parse_dropped_members(event).items():
                if is_dropped:
                    removed[member] = path.stem
                else:
                    removed.pop(member, None)
    return removed


def _parse_dropped_members(begin_event: Mapping[str, Any]) -> dict[str, bool]:
    """Return the members that a recovery began with, by ID, and whether it rebuilt the cluster without each."""
    try:
        left_out, rebuilds = begin_event["plan"]["left_out"], begin_event["remedy"] == Remedy.RESET
        members = begin_event["diagnosis"]["members"]
        return {each["id"]: rebuilds and (each["host"] is None or each["host"] in left_out) for each in members}
    except (KeyError, TypeError):
        return {}  # another command wrote this event
