"""The screens and JSON documents of `history` and `undelete`. They name keys and never show a value."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Any

from rich.cells import cell_len
from rich.console import Console

from fleetrecover.cluster._changes import Overwrite
from fleetrecover.cluster._content import OPAQUE
from fleetrecover.cluster._erased import erased_volume
from fleetrecover.cluster.deletions import Deletion, Scope
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.object_lookup import ObjectVersion
from fleetrecover.cluster.objects import DERIVED, NAMESPACES, WORKLOADS, kind_of
from fleetrecover.commands.shell import quote
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.diagnosis.terminating import Terminating
from fleetrecover.language import _, counted, formatted, joined
from fleetrecover.planning._cautions import MAYBE_TOKEN, erased_caution
from fleetrecover.planning.history_listing import Listing, list_deletions
from fleetrecover.planning.undelete import Conflict, UndeletePlan, key_name
from fleetrecover.records.documents import SCHEMA, losses_document
from fleetrecover.report._deletion_rows import short_name, wordings
from fleetrecover.report.losses import object_rows
from fleetrecover.report.overview import LABEL, print_labelled
from fleetrecover.report.tables import INDENT, prose, terminal_lines
from fleetrecover.util.moments import zoned

if TYPE_CHECKING:
    from fleetrecover.flows.history import OpenHistory
    from fleetrecover.flows.undelete import UndeleteReport

_SERIES, _GROUPS, _NAMES = 5, 12, 3
"""How many series of recurring deletions, kinds and names are shown without `-v`."""
_MISSING = 100
"""How many objects that stay missing for one reason are named without `-v`."""
_EVERYTHING = Scope()
_FIRST = (*WORKLOADS, "persistentvolumeclaims", "secrets", "namespaces")
"""The kinds that a plan names first."""
_OVERWRITES = 20
"""How many changed objects are shown without `-v`."""
_ROW_LINES, _ROW_COLUMNS = 2, 80
_ROLLING = ("deployments", "statefulsets", "daemonsets")
_CHANGES = {
    "created": _("created"),
    "changed": _("changed"),
    "status": _("status updated"),
    "terminating": _("terminating"),
    "deleted": _("deleted"),
}
_STATES = {"made-again": _("made again"), "overwritten": _("overwritten")}


def _print_reach(out: Console, cluster: str, history: OpenHistory) -> None:
    prose(out, _("Cluster {cluster}: history from {source}", cluster=cluster, source=history.source), style="bold")
    print_labelled(out, _("From"), [history.dated(history.keys.first)])
    print_labelled(out, _("To"), [history.dated(history.keys.last)])
    if history.unpaired:
        names = _some([_with_time(history, name) for name in reversed(list(history.unpaired))], whole=False)
        name, reason = list(history.unpaired.items())[-1]
        earlier = _("only in single snapshots, with `undelete --from`: {names}", names=names)
        why = _("{name} does not pair with the WAL: {reason}", name=name, reason=reason)
        print_labelled(out, _("Earlier"), [earlier, why])
    for warning in filter(None, (history.failure, history.clock_warning)):
        print_labelled(out, _("Check"), [warning])
    out.print()


def _with_time(history: OpenHistory, snapshot: str) -> str:
    taken = history.taken.get(snapshot)
    return snapshot if taken is None else formatted("{} ({})", snapshot, zoned(taken.astimezone()))


def print_history(
    out: Console,
    cluster: str,
    history: OpenHistory,
    found: Sequence[Deletion],
    *,
    whole: bool,
    begun: Sequence[Terminating] = (),
    scope: Scope = _EVERYTHING,
    overwrites: Sequence[Overwrite] | None = None,
) -> None:
    """Print the reach of the history, its deletions, and the command that brings them back if they are one accident.

    `overwrites` is None if they were not searched for.
    """
    _print_reach(out, cluster, history)
    if overwrites is not None:
        _print_overwrites(out, history, overwrites, whole=whole)
        prose(out, _("Objects that were created in that time are not listed, and `undelete` leaves them in place."))
        out.print()
    if begun:
        _print_terminating(out, history, begun, whole=whole)
    if found:
        listing = list_deletions(history.keys, found, begun, scope)
        _print_deletions(out, history, found, listing, whole=whole)
        _print_offer(out, history, listing, scope)
    elif not begun:
        _print_no_deletions(out, history, scope)
        if overwrites is None:
            prose(out, _("With --since TIME, `history` also lists the objects that were overwritten."))


def _print_no_deletions(out: Console, history: OpenHistory, scope: Scope) -> None:
    first, last = history.dated(max(history.keys.first, scope.since)), history.dated(history.keys.last)
    if scope.since < history.keys.first and history.keys.first > 1:
        prose(out, joined(" ", (_("The history only begins at {first}.", first=first), _why_no_earlier(history))))
    none = _(
        "No deletions from {first} to {last}, apart from objects that expired or were replaced.", first=first, last=last
    )
    if scope.namespaces or scope.prefix:
        none = _("No deletions from {first} to {last} match the filter.", first=first, last=last)
    prose(out, none)


def _why_no_earlier(history: OpenHistory) -> str:
    if history.unpaired:
        return _("Earlier deletions are unknown. `undelete` searches the earlier snapshots for a namespace or object.")
    if history.replayed:
        return _("Earlier deletions are unknown, because there is no earlier snapshot.")
    return _("Earlier deletions are unknown, because no snapshot pairs with the WAL.")


def _print_overwrites(out: Console, history: OpenHistory, found: Sequence[Overwrite], *, whole: bool) -> None:
    if not found:
        prose(out, _("No object was overwritten in that time, as far as the history reaches."))
        return
    prose(out, _with_zone(history, _("Changes, newest first, each with the last moment before it")), style="bold")
    shown = found if whole else found[:_OVERWRITES]
    for each in shown:
        text = formatted("{}: {}", short_name(each.key), _part_names(each.key, each.parts))
        if each.count > 1:
            text += _(" ({count:,} changes)", count=each.count)
        _print_row(out, history, each.before, text)
    if len(shown) < len(found):
        prose(out, _("{count:,} more changed objects are hidden; -v shows them.", count=len(found) - len(shown)))
    prose(out, _("To put a version back, give its revision to `undelete --object NAME --replace --at`."))


def _part_names(key: bytes, parts: Sequence[str]) -> str:
    return _("encrypted content") if kind_of(key) and list(parts) == [OPAQUE] else ", ".join(parts)


def _with_zone(history: OpenHistory, title: str) -> str:
    return formatted("{} ({})", title, datetime.now().astimezone().tzname()) if history.clock else title


def _print_terminating(out: Console, history: OpenHistory, begun: Sequence[Terminating], *, whole: bool) -> None:
    prose(out, _("Still terminating"), style="bold")
    for each in begun:
        text = _("{name} waits for {others}", name=key_name(each.key), others=_some(each.waits_for, whole=whole))
        _print_row(out, history, each.before, text)
        if each.caution:
            prose(out, each.caution, first=INDENT, then=INDENT)
        _print_steps(out, each.steps)
    if not any(each.caution for each in begun):
        prose(out, _("Once such an object is gone, `fleetrecover history` prints the command that brings it back."))
    out.print()


def _print_deletions(
    out: Console, history: OpenHistory, found: Sequence[Deletion], listing: Listing, *, whole: bool
) -> None:
    prose(out, _with_zone(history, _("Deletions, newest first, each with the last moment before it")), style="bold")
    for each in found if whole else listing.rows:
        prose(out, _deletion_row(history, each, listing.needs.get(each.before, ())))
        if whole:
            _print_objects(out, each.objects, whole=True)
    if whole:
        return
    series = list(listing.series.items())
    for pattern, rows in series[:_SERIES]:
        text = _("{pattern}: recurring, the latest of {count:,} (-v lists them)", pattern=pattern, count=len(rows))
        _print_row(out, history, rows[0].before, text)
    if hidden := listing.hidden + sum(len(rows) for __, rows in series[_SERIES:]):
        prose(out, _("{count:,} more deletions are hidden; -v shows them.", count=hidden))
    elif any(len(each.keys) > 1 for each in listing.rows):
        prose(out, _("-v lists every object of a row."))


def _deletion_row(history: OpenHistory, deletion: Deletion, needs: Sequence[int]) -> str:
    """Return the fullest wording that fits the lines of a row, or else the shortest."""
    for text in wordings(deletion, needs):
        row = _row(history, deletion.before, text)
        lines = terminal_lines(row, _ROW_COLUMNS, "", INDENT)
        if len(lines) <= _ROW_LINES and all(cell_len(line) <= _ROW_COLUMNS for line in lines):
            break
    return row


def _print_offer(out: Console, history: OpenHistory, listing: Listing, scope: Scope) -> None:
    if listing.command is None and not listing.undecided:
        return
    out.print()
    if listing.command is not None:
        print_labelled(out, _("Next"), [formatted("`{}`", listing.command)])
    else:
        keys = [key for rows in (listing.rows, *listing.series.values()) for row in rows for key in row.keys]
        template = Rerun(("undelete", "--deletion", "REVISION", *scope.options(keys)))
        how = _(
            "Give the revision of your row to `{undelete}`. Repeat --deletion for several rows, or add --namespace or "
            "--object for a part of one.",
            undelete=template,
        )
        print_labelled(out, _("Choose"), [listing.undecided + ".", how])
    if history.snapshot:
        restore = _(
            "`snapshot restore {name} --at REVISION` takes the whole cluster back to a row.",
            name=quote(history.snapshot),
        )
    else:
        restore = _(
            "`snapshot restore NAME --at REVISION` takes the whole cluster back to a row, from any snapshot before it."
        )
    if history.replayed:
        print_labelled(out, _("Or"), [restore])


def print_versions(
    out: Console, cluster: str, history: OpenHistory, versions: Mapping[bytes, Sequence[ObjectVersion]], *, whole: bool
) -> None:
    """Print the versions of objects. Updates of the status alone need `-v`."""
    _print_reach(out, cluster, history)
    for key, found in versions.items():
        prose(out, _("Versions of {name}", name=key_name(key)), style="bold")
        shown = [each for each in found if whole or each.change != "status"]
        for each in shown:
            parts: list[str] = [_CHANGES[each.change]]
            if each.parts:
                parts[0] = formatted("{} ({})", parts[0], _part_names(key, each.parts))
            if each.size:
                parts.append(_("{size:,} bytes", size=each.size))
            if each.uid:
                parts.append(f"UID {each.uid[:8]}")
            # A version from before the history's start can be had at that start.
            _print_row(out, history, max(each.revision, history.keys.first), joined(", ", parts))
        if len(shown) < len(found):
            prose(out, _("{count:,} status updates are hidden; -v shows them.", count=len(found) - len(shown)))
        for caution in _erased_cautions(history, key):
            print_labelled(out, _("Check"), [caution])
        out.print()
    prose(out, _("To put a version back, give its revision to `undelete --object NAME --replace --at`."))


def _erased_cautions(history: OpenHistory, key: bytes) -> list[str]:
    volumes = {erased_volume(history.keys, write) for write in history.keys.versions(key)} - {b""}
    return [erased_caution(volume) for volume in sorted(volumes)]


def _row(history: OpenHistory, revision: int, text: str) -> str:
    """Return a line whose time and revision `--at` takes as they stand."""
    parts = [_("revision {revision}", revision=revision), text]
    if (second := history.clock.second_for(revision)) is not None:
        local = datetime.fromtimestamp(second)
        parts.insert(0, f"{local:%H:%M:%S}" if local.date() == datetime.now().date() else local.isoformat())
    return joined("  ", parts)


def _print_row(out: Console, history: OpenHistory, revision: int, text: str) -> None:
    prose(out, _row(history, revision, text))


def _print_list(out: Console, label: str, lines: Sequence[str]) -> None:
    """Print a label once, and each item on a line of its own."""
    if lines:
        print_labelled(out, label, lines[:1])
    for line in lines[1:]:
        prose(out, line, first=" " * LABEL, then=" " * LABEL)


def _print_steps(out: Console, steps: Sequence[str]) -> None:
    for number, step in enumerate(steps, 1):
        prose(out, step, first=f"  {number}. ", then=" " * 5)


def _some(names: Sequence[str], *, whole: bool, most: int = _NAMES) -> str:
    if whole or len(names) <= most + 1:  # one more name is no longer than its count
        return joined(", ", names)
    return joined(", ", [*names[:most], _("{more:,} not named", more=len(names) - most)])


def _print_objects(out: Console, objects: Losses, *, whole: bool) -> None:
    everything = losses_document(objects)["groups"]
    everything.sort(key=lambda each: (each["kind"] not in _FIRST, each["kind"] in DERIVED))
    groups = everything
    if not whole:
        groups = groups[:_GROUPS]
        for each in groups:
            if each["count"] > _NAMES + 1:
                each["names"] = each["names"][:_NAMES]
    for __, kind, place, names in object_rows({"groups": groups}):
        where = _(" in {place}", place=place) if place else ""
        prose(out, formatted("{}{}: {}", kind, where, names), first="  ", then=" " * 6)
    if hidden := sum(each["count"] for each in everything[len(groups) :]):
        prose(out, _("{objects} of other kinds; -v lists all", objects=counted(hidden, "object")), first="  ")


def _iso(moment: float | None) -> str | None:
    return None if moment is None else f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _groups(objects: Losses) -> list[dict[str, Any]]:
    return [{key: each[key] for key in each if key != "effect"} for each in losses_document(objects)["groups"]]


def _moment(history: OpenHistory, revision: int) -> dict[str, Any]:
    return {"revision": revision, "approximate_time": _iso(history.clock.second_for(revision))}


def versions_document(
    cluster: str, history: OpenHistory, versions: Mapping[bytes, Sequence[ObjectVersion]]
) -> dict[str, Any]:
    """Return the document of `history --object --json`."""
    rows = []
    for key, found in versions.items():
        for each in found:
            facts = {"name": key_name(key), "change": each.change, "uid": each.uid or None, "size": each.size}
            rows.append(_moment(history, max(each.revision, history.keys.first)) | facts | {"parts": list(each.parts)})
    document = history_document(cluster, history, ())
    document["cautions"] += [caution for key in versions for caution in _erased_cautions(history, key)]
    return document | {"versions": rows}


def history_document(
    cluster: str,
    history: OpenHistory,
    found: Sequence[Deletion],
    begun: Sequence[Terminating] = (),
    *,
    scope: Scope = _EVERYTHING,
    overwrites: Sequence[Overwrite] | None = None,
) -> dict[str, Any]:
    """Return the document of `history --json`."""
    moment = partial(_moment, history)
    listing = list_deletions(history.keys, found, begun, scope)
    document: dict[str, Any] = {
        "schema": SCHEMA,
        "cluster": cluster,
        "snapshot": history.snapshot or None,
        "member": history.member or None,
        "first": moment(history.keys.first),
        "last": moment(history.keys.last),
        "unpaired": [{"snapshot": name, "reason": reason} for name, reason in history.unpaired.items()],
        "deletions": [
            {
                **moment(each.before),
                "last_revision": each.ended,
                "namespace": each.namespace or None,
                "whole_namespace": each.whole,
                "exists_again": each.exists,
                "made_again": each.made_again,
                "erased": [key_name(key) for key in sorted(each.erased)],
                "follows": each.follows or None,
                "recurring": each.series or None,
                "needs": list(listing.needs.get(each.before, ())),
                "objects": _groups(each.objects),
                "command": str(Rerun(("undelete", *each.undelete))) if each.undelete else None,
            }
            for each in found
        ],
        "terminating": [
            {
                **moment(each.before),
                "name": key_name(each.key),
                "waits_for": list(each.waits_for),
                "steps": list(each.steps),
            }
            for each in begun
        ],
        "cautions": list(filter(None, (history.failure, history.clock_warning, *(each.caution for each in begun)))),
        "next": str(listing.command) if listing.command else None,
    }
    if overwrites is not None:
        document["changes"] = [
            {
                **moment(each.before),
                "last_revision": each.last,
                "name": key_name(each.key),
                "count": each.count,
                "parts": list(each.parts),
            }
            for each in overwrites
        ]
    return document


def print_undelete_plan(out: Console, cluster: str, report: UndeleteReport, *, whole: bool) -> None:
    """Print the objects that come back, those that do not, and the warnings."""
    plan = report.plan
    keys = counted(len(plan.writes), "key")
    prose(out, _("Cluster {cluster}: bring back {keys}", cluster=cluster, keys=keys), style="bold")
    _print_objects(out, plan.objects, whole=whole)
    print_labelled(out, _("As of"), [report.moment])
    print_labelled(out, _("Source"), [report.source])
    if unchanged := _unchanged(report):
        print_labelled(out, _("Unchanged"), [_("{keys} that the cluster has", keys=counted(unchanged, "key"))])
    _print_list(out, _("Replaces"), [_named(each) for each in plan.replaces.values()])
    if any(map(kind_of, plan.replaces)):
        unchecked = _("the API server checks none of these writes: no validation, admission policy or webhook runs")
        print_labelled(out, _("Check"), [unchecked])
    _print_grants(out, plan.grants)
    _print_remarks(out, report, whole=whole)
    if report.pauses:
        pause = _(
            "kube-controller-manager on {hosts}, until the keys are written and one is elected again. "
            "The API servers, etcd, pods and operators keep running. A host that loses contact ends its pause by itself.",
            hosts=", ".join(report.pauses),
        )
        print_labelled(out, _("Pauses"), [pause])
    if report.unpaused:
        race = _(
            "the controllers cannot be paused: {reason}. The garbage collector may delete owned objects again, "
            "and a workload may get a new, empty claim. The final check names both.",
            reason=report.unpaused,
        )
        print_labelled(out, _("Can race"), [race])
        _print_steps(out, report.pause_steps)
    downtime = _("none (the cluster stays available)")
    if rolling := [key for key, each in plan.replaces.items() if kind_of(key) in _ROLLING and "spec" in each.parts]:
        downtime = _(
            "the pods of {names} roll to the earlier spec, as after kubectl apply. The cluster stays available.",
            names=_some([key_name(key) for key in rolling], whole=whole, most=_MISSING),
        )
    print_labelled(out, _("Downtime"), [downtime])
    rollback = _("delete the objects again (`undo` does not cover this run)")
    if plan.replaces:
        rollback = _("the result gives each replaced version's revision, for --at (`undo` does not cover this run)")
    print_labelled(out, _("Rollback"), [rollback])


def _print_grants(out: Console, grants: Mapping[bytes, str]) -> None:
    """Name each one, however many there are. Encrypted Secrets come last and together, so that they hide no binding."""
    encrypted = [key_name(key) for key, detail in grants.items() if detail is MAYBE_TOKEN]
    for key, detail in grants.items():
        if detail is not MAYBE_TOKEN:
            print_labelled(out, _("Access"), [formatted("{} ({})", key_name(key), detail) if detail else key_name(key)])
    if encrypted:
        print_labelled(out, _("Access"), [_("encrypted, so they may be tokens: {names}", names=", ".join(encrypted))])


def _unchanged(report: UndeleteReport) -> int:
    return report.plan.existing - len(report.plan.conflicts) - len(report.plan.replaces)


def _named(conflict: Conflict) -> str:
    key = conflict.earlier.key
    named = formatted("{} ({})", key_name(key), _STATES[conflict.state])
    if not conflict.parts or not kind_of(key):
        return named
    if conflict.parts == (OPAQUE,):
        return _("{name} is encrypted, and may differ", name=named)
    return _("{name} differs in {parts}", name=named, parts=", ".join(conflict.parts))


def _print_remarks(out: Console, report: UndeleteReport, *, whole: bool) -> None:
    plan = report.plan
    for obstacle, keys in plan.left_out.items():
        most = _MISSING if obstacle in plan.missing else _NAMES
        names = _some([key_name(key) for key in keys], whole=whole, most=most)
        print_labelled(out, _("Left out"), [formatted("{}: {}", names, obstacle.reason)])
    for conflict in plan.conflicts:
        if conflict.protected:
            print_labelled(out, _("Not back"), [formatted("{}: {}", _named(conflict), conflict.protected)])
            _print_steps(out, conflict.steps)
    # Last, because that command covers none of the objects above, and its exit code says nothing about them.
    if replaceable := [_named(each) for each in plan.conflicts if not each.protected]:
        _print_list(out, _("Not back"), [*replaceable, *_replace_advice(plan)])
    if plan.kept:
        kept = [formatted("{} ({})", key_name(key), joined(", ", details)) for key, details in plan.kept.items()]
        line = _("the live values of {names}", names=_some(kept, whole=whole, most=_MISSING))
        print_labelled(out, _("Kept"), [line])
    if plan.retained:
        names = _some([key_name(key) for key in sorted(plan.retained)], whole=whole)
        retained = _("{names}: written with the reclaim policy Retain, so that Kubernetes erases nothing.", names=names)
        print_labelled(out, _("Retain"), [retained])
    for caution in plan.cautions:
        print_labelled(out, _("Check"), [caution])


def _replace_advice(plan: UndeletePlan) -> list[str]:
    if not any(kind_of(each.earlier.key) for each in plan.conflicts):  # --object names only Kubernetes' keys
        return [_("The same command with --replace puts the earlier versions back.")]
    advice: list[str] = [
        _("`{undelete}` puts the earlier versions back. Leave out each object that is right as it is.", undelete=each)
        for each in plan.next_commands
    ]
    if any(each.earlier.key.startswith(NAMESPACES) and not each.protected for each in plan.conflicts):
        advice.append(_("Change a Namespace with kubectl, because --object would mean all that is in it."))
    return advice


def print_undeleted(out: Console, report: UndeleteReport, *, whole: bool) -> None:
    """Print the result, and repeat the warnings."""
    if report.run and (report.created or report.replaced or not report.plan.is_partial):
        keys = counted(report.created + len(report.replaced), "key")
        prose(out, _("Brought back {keys} as of {moment}.", keys=keys, moment=report.moment), style="bold")
    elif report.plan.is_partial:
        prose(out, _("Nothing was brought back as of {moment}.", moment=report.moment))
    else:
        keys = counted(_unchanged(report), "key")
        prose(out, _("Nothing to create: the cluster has {keys} of {moment}.", keys=keys, moment=report.moment))
    if report.overtaken:
        prose(out, _("Another client was first with {keys}.", keys=counted(report.overtaken, "key")))
    if report.pause_seconds is not None:
        prose(
            out,
            _(
                "The controllers run again after {seconds:.0f} s, and have kept the objects.",
                seconds=report.pause_seconds,
            ),
        )
    replaced = [
        _("the replaced {name} is at revision {revision}", name=key_name(key), revision=revision)
        for key, revision in report.replaced.items()
    ]
    _print_list(out, _("Rollback"), replaced)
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
        "created": report.created,
        "existing": plan.existing + report.overtaken,
        "left_out": [
            {"code": obstacle.code, "reason": obstacle.reason, "names": [key_name(key) for key in keys]}
            for obstacle, keys in plan.left_out.items()
        ],
        "cautions": list(plan.cautions),
        "not_back": [
            {
                "name": key_name(each.earlier.key),
                "state": each.state,
                "parts": list(each.parts),
                "reason": each.protected or None,
                "replaceable": not each.protected,
                "steps": list(each.steps),
            }
            for each in plan.conflicts
        ],
        "replaced": [{"name": key_name(key), "revision": report.replaced.get(key)} for key in plan.replaces],
        "replace_with": [str(each) for each in plan.next_commands],
        "kept": [{"name": key_name(key), "details": list(details)} for key, details in plan.kept.items()],
        "retained": [key_name(key) for key in sorted(plan.retained)],
        "access": [key_name(key) for key in plan.grants],
        "pause": {
            "hosts": list(report.pauses),
            "seconds": report.pause_seconds,
            "impossible": report.unpaused or None,
            "steps": list(report.pause_steps),
        },
    }
