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
from fleetrecover.survivor.loss import last_entry
from fleetrecover.util.run_names import started_at


def with_removals(survey: Survey) -> Survey:
    """Set `removed_by` on the nodes that have a removed member's data. A cluster that serves knows its members itself."""
    if survey.healthy:
        return survey
    # The nodes themselves show what an open or undone run has done.
    void = {each.run for node in survey.nodes for each in node.keeps if each.undone or not each.closed}
    runs = _removed_members(survey.fleet.cluster, void)
    if not runs:
        return survey
    return replace(survey, nodes=tuple(_with_removal(node, runs) for node in survey.nodes))


def _with_removal(node: NodeFacts, runs: Mapping[str, str]) -> NodeFacts:
    run = runs.get(hex_id(node.log.node_id)) if node.log is not None else None
    return node if run is None or _is_newer_than(node, run) else replace(node, removed_by=run)


def _is_newer_than(node: NodeFacts, run: str) -> bool:
    """Return whether the WAL was created and written after a run began. A cluster that is set up again has the same IDs."""
    began, written = started_at(run), last_entry(node)
    if began is None or written is None or node.made is None:
        return False
    return min(node.made - (node.clock_offset or 0.0), written) > began.timestamp() + 1


def _removed_members(cluster: str, void: Collection[str]) -> dict[str, str]:
    """Return the run that removed each member, by member ID, unless a later run has counted it as a member again."""
    removed: dict[str, str] = {}
    for path in sorted((state_directory() / cluster).glob("*.jsonl")):
        if path.stem in void:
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
            for member, is_dropped in _members_of(event).items():
                if is_dropped:
                    removed[member] = path.stem
                else:
                    removed.pop(member, None)
    return removed


def _members_of(begin: Mapping[str, Any]) -> dict[str, bool]:
    """Return the members that a recovery began with, by ID, and whether it rebuilt the cluster without each."""
    try:
        left_out, rebuilds = begin["plan"]["left_out"], begin["remedy"] == Remedy.RESET
        members = begin["diagnosis"]["members"]
        return {each["id"]: rebuilds and (each["host"] is None or each["host"] in left_out) for each in members}
    except (KeyError, TypeError):
        return {}  # another command wrote this event
