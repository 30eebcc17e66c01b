"""The first sentences of a report: what the run did, what had broken, and what came after it."""

from collections.abc import Iterator, Mapping
from typing import Any

from fleetrecover.language import _, ngettext
from fleetrecover.report.outcomes import format_outcome
from fleetrecover.report.summary import find_hosts_without_data, join_sentences
from fleetrecover.report.timeline import Timeline


def build_headline(story: Timeline) -> str:
    return join_sentences([_describe_result(story), *_describe_faults(story), *_describe_sequel(story)])


def _describe_result(story: Timeline) -> str:
    outcome, method = format_outcome(story.result) + story.member_shortfall_text, _describe_method(story)
    if not method:
        return _("Outcome: {outcome}", outcome=outcome)
    if story.result in ("recovered", "restored"):
        return _("Recovered by {method}{shortfall}", method=method, shortfall=story.member_shortfall_text)
    return _("Outcome of {method}: {outcome}", method=method, outcome=outcome)


def _describe_method(story: Timeline) -> str:
    """Name what the run did to the cluster; empty if it is no recovery, or the journal does not say."""
    survivor = next((each.survivor for each in story.sessions if each.survivor), _("the survivor"))
    snapshot = next((each.restore["snapshot"] for each in story.sessions if each.restore), "")
    return {
        "reseed": _("a reseed from {survivor}", survivor=survivor),
        "reset": _("a reset of {survivor}", survivor=survivor),
        "restore": _("a restore of snapshot {snapshot}", snapshot=snapshot),
        "start": _("a start of the members"),
        "repair": _("a repair"),
    }.get(story.method or "", "")


def _describe_faults(story: Timeline) -> list[str]:
    """Say what the run found on the hosts that were down, or else give the reason for its verdict."""
    diagnosis = next((each.diagnosis for each in story.sessions if each.diagnosis), None)
    if diagnosis is None or diagnosis.get("verdict") == "healthy":
        return []
    declared = {name for each in story.sessions for name in each.dead}
    return list(_describe_hosts(diagnosis, declared)) or [_("Cause: {reason}", reason=diagnosis.get("why"))]


def _describe_hosts(diagnosis: Mapping[str, Any], declared: set[str]) -> Iterator[str]:
    members = {each.get("host") for each in diagnosis.get("members") or ()}
    without_data = find_hosts_without_data(diagnosis)
    wiped, down, unreachable, outside = [], [], [], []
    for node in diagnosis.get("nodes") or ():
        name = str(node.get("name"))
        if name in declared:
            continue
        if not node.get("reachable"):
            unreachable.append(name)
        elif members and name not in members:
            outside.append(name)
        elif name in without_data:
            wiped.append(name)
        elif not node.get("error") and not (node.get("etcd") or {}).get("version"):
            down.append(name)
    if wiped:
        yield ngettext("{hosts} had lost its data", "{hosts} had lost their data", len(wiped), hosts=", ".join(wiped))
    if down:
        yield _("etcd was down on {hosts}", hosts=", ".join(down))
    if outside:
        yield ngettext("{hosts} was not a member", "{hosts} were not members", len(outside), hosts=", ".join(outside))
    if unreachable:
        yield _("{hosts} could not be reached", hosts=", ".join(unreachable))
    if dead := sorted(declared):
        yield ngettext("{hosts} was declared dead", "{hosts} were declared dead", len(dead), hosts=", ".join(dead))


def _describe_sequel(story: Timeline) -> Iterator[str]:
    for host, run in story.rejoined.items():
        yield _("{host} was a member again after run {run}", host=host, run=run)
    if story.cleaned:
        yield _("Backups deleted on {date}", date=story.cleaned[:10])
