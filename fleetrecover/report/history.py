"""The screens and JSON documents of `history` and `undelete`. They name keys and never show a value."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from rich.console import Console

from fleetrecover.cluster.deletions import Deletion
from fleetrecover.cluster.losses import Losses
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.language import _, counted, formatted, joined
from fleetrecover.planning.undelete import key_name
from fleetrecover.records.documents import SCHEMA, losses_document
from fleetrecover.report.losses import group_summary, object_rows
from fleetrecover.report.overview import print_labelled
from fleetrecover.report.tables import prose

if TYPE_CHECKING:
    from fleetrecover.flows.history import OpenHistory
    from fleetrecover.flows.undelete import UndeleteReport

_DELETIONS, _GROUPS, _NAMES = 10, 12, 3
"""How many deletions, kinds and names are shown without `-v`."""


def print_history(out: Console, cluster: str, history: OpenHistory, found: Sequence[Deletion], *, whole: bool) -> None:
    """Print the reach of the history, its deletions, and the command that brings the latest back."""
    prose(out, _("Cluster {cluster}: history from {source}", cluster=cluster, source=history.source), style="bold")
    print_labelled(out, _("From"), [history.dated(history.keys.first)])
    print_labelled(out, _("To"), [history.dated(history.keys.last)])
    for name, reason in list(history.unpaired.items())[-1:]:
        earlier = _("only snapshot {name} by itself, with `undelete --from`", name=name)
        print_labelled(out, _("Earlier"), [earlier, reason])
    for warning in filter(None, (history.failure, history.clock_warning)):
        print_labelled(out, _("Check"), [warning])
    out.print()
    if not found:
        if history.replayed:
            prose(out, _("No deletions, apart from leases, events and objects that a controller replaces."))
        else:
            prose(
                out,
                _(
                    "Deletions before revision {first} are unknown, because no snapshot pairs with the WAL. "
                    "There is none after it.",
                    first=history.keys.first,
                ),
            )
        return
    zone = datetime.now().astimezone().tzname()
    prose(
        out,
        _("Deletions (times are approximate, {zone})", zone=zone) if history.clock else _("Deletions"),
        style="bold",
    )
    for each in found if whole else found[:_DELETIONS]:
        when = _clock(history.clock.time_of(each.began))
        prose(out, joined("  ", filter(None, (when, _("revision {revision}", revision=each.began), _told(each)))))
        if whole:
            _print_objects(out, each.objects, whole=True)
    if len(found) > _DELETIONS and not whole:
        prose(out, _("{count:,} earlier deletions are hidden; -v shows them.", count=len(found) - _DELETIONS))
    if (command := _next(found)) is not None:
        out.print()
        print_labelled(out, _("Next"), [formatted("`{}`", command)])


def _clock(moment: float | None) -> str:
    if moment is None:
        return ""
    local = datetime.fromtimestamp(moment)
    return f"{local:%H:%M:%S}" if local.date() == datetime.now().date() else f"{local:%Y-%m-%d %H:%M:%S}"


def _told(deletion: Deletion) -> str:
    groups = losses_document(deletion.objects)["groups"]
    if deletion.whole:
        inside = [{**each, "namespace": None} for each in groups if each["kind"] != "namespaces"]
        told = _("namespace {name}: {objects}", name=deletion.namespace, objects=group_summary(inside) or _("empty"))
    elif deletion.undelete[:1] == ("--object",):
        told = deletion.undelete[1]
    else:
        told = group_summary(groups)
    return told + _(" (exists again)") if deletion.exists else told


def _next(found: Sequence[Deletion]) -> Rerun | None:
    return next((Rerun(("undelete", *each.undelete)) for each in found if each.undelete and not each.exists), None)


def _print_objects(out: Console, objects: Losses, *, whole: bool) -> None:
    document = losses_document(objects)
    groups = document["groups"]
    if not whole:
        groups = [{**each, "names": each["names"][:_NAMES]} for each in groups[:_GROUPS]]
    for __, kind, place, names in object_rows({"groups": groups}):
        where = _(" in {place}", place=place) if place else ""
        prose(out, formatted("{}{}: {}", kind, where, names), first="  ", then=" " * 6)
    if hidden := sum(each["count"] for each in document["groups"][len(groups) :]):
        prose(out, _("{objects} of other kinds; -v lists all", objects=counted(hidden, "object")), first="  ")


def _iso(moment: float | None) -> str | None:
    return None if moment is None else f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _groups(objects: Losses) -> list[dict[str, Any]]:
    return [{key: each[key] for key in each if key != "effect"} for each in losses_document(objects)["groups"]]


def history_document(cluster: str, history: OpenHistory, found: Sequence[Deletion]) -> dict[str, Any]:
    """Return the document of `history --json`."""

    def moment(revision: int) -> dict[str, Any]:
        return {"revision": revision, "approximate_time": _iso(history.clock.time_of(revision))}

    command = _next(found)
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "snapshot": history.snapshot or None,
        "member": history.member or None,
        "first": moment(history.keys.first),
        "last": moment(history.keys.last),
        "unpaired": [{"snapshot": name, "reason": reason} for name, reason in history.unpaired.items()],
        "deletions": [
            {
                **moment(each.began),
                "last_revision": each.ended,
                "namespace": each.namespace or None,
                "whole_namespace": each.whole,
                "exists_again": each.exists,
                "objects": _groups(each.objects),
                "command": str(Rerun(("undelete", *each.undelete))) if each.undelete else None,
            }
            for each in found
        ],
        "next": str(command) if command else None,
    }


def print_undelete_plan(out: Console, cluster: str, report: UndeleteReport, *, whole: bool) -> None:
    """Print the objects that come back, those that do not, and what to look at."""
    plan = report.plan
    keys = counted(len(plan.writes), "key")
    prose(out, _("Cluster {cluster}: create {keys} again", cluster=cluster, keys=keys), style="bold")
    _print_objects(out, plan.objects, whole=whole)
    print_labelled(out, _("As of"), [report.moment])
    print_labelled(out, _("Source"), [report.source])
    if plan.existing:
        print_labelled(out, _("Unchanged"), [_("{keys} that the cluster has", keys=counted(plan.existing, "key"))])
    _print_remarks(out, report, whole=whole)
    print_labelled(out, _("Downtime"), [_("none (the cluster stays available)")])
    print_labelled(out, _("Rollback"), [_("delete the objects again (`undo` does not cover this run)")])


def _print_remarks(out: Console, report: UndeleteReport, *, whole: bool) -> None:
    for obstacle, keys in report.plan.left_out.items():
        shown = [key_name(key) for key in (keys if whole else keys[:_NAMES])]
        more = [_("{more:,} not named", more=len(keys) - len(shown))] if len(keys) > len(shown) else []
        print_labelled(out, _("Left out"), [formatted("{}: {}", joined(", ", [*shown, *more]), obstacle.reason)])
    for caution in report.plan.cautions:
        print_labelled(out, _("Check"), [caution])


def print_undeleted(out: Console, report: UndeleteReport, *, whole: bool) -> None:
    """Print the result, and again what is left to look at."""
    plan = report.plan
    if report.run:
        keys = counted(len(plan.writes) - report.overtaken, "key")
        prose(out, _("Created {keys} as of {moment}.", keys=keys, moment=report.moment), style="bold")
        if report.overtaken:
            prose(out, _("Another client was first with {keys}.", keys=counted(report.overtaken, "key")))
    else:
        keys = counted(plan.existing, "key")
        prose(out, _("Nothing to create: the cluster has {keys} of {moment}.", keys=keys, moment=report.moment))
    _print_remarks(out, report, whole=whole)


def undelete_document(cluster: str, report: UndeleteReport) -> dict[str, Any]:
    """Return the document of `undelete --json`."""
    plan = report.plan
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "run": report.run or None,
        "outcome": report.outcome,
        "revision": plan.revision,
        "source": report.source,
        "objects": _groups(plan.objects),
        "created": len(plan.writes) - report.overtaken if report.run else 0,
        "existing": plan.existing + report.overtaken,
        "left_out": [
            {"code": obstacle.code, "reason": obstacle.reason, "names": [key_name(key) for key in keys]}
            for obstacle, keys in plan.left_out.items()
        ],
        "cautions": list(plan.cautions),
    }
