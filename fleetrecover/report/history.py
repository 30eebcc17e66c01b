"""The screens and JSON documents of `history` and `undelete`. They name keys and never show a value."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any

from rich.cells import cell_len
from rich.console import Console

from fleetrecover.history.deletions import Deletion, Scope
from fleetrecover.history.object_lookup import ObjectVersion
from fleetrecover.history.overwrites import Overwrite
from fleetrecover.history.removals import find_erased_volume_key
from fleetrecover.history.terminating import Terminating
from fleetrecover.history.undelete.cautions import MAYBE_TOKEN, erased_volume_warning
from fleetrecover.history.undelete.conflicts import Conflict
from fleetrecover.history.undelete.history_listing import Listing, build_deletion_listing
from fleetrecover.history.undelete.lost_writes import KeyNames
from fleetrecover.history.undelete.planner import UndeletePlan, format_key_name
from fleetrecover.kubernetes.content import OPAQUE
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.kubernetes.objects import DERIVED, NAMESPACES, WORKLOADS, object_kind_of
from fleetrecover.language import Rerun, Typed, _, format_text, join_text, pluralize
from fleetrecover.language.message import join_paragraphs, map_fields
from fleetrecover.next_steps import NO_ADVICE, Advice, NextStep, as_advice
from fleetrecover.records.documents import SCHEMA, losses_document
from fleetrecover.report.deletion_rows import format_short_object_name, list_deletion_row_texts
from fleetrecover.report.ending import print_next_steps
from fleetrecover.report.losses import lost_object_rows
from fleetrecover.report.overview import LABEL, print_labelled
from fleetrecover.report.tables import INDENT, print_wrapped, wrap_for_terminal
from fleetrecover.shell.syntax import quote
from fleetrecover.util.moments import format_time_with_zone
lazy from fleetrecover.flows.history import OpenHistory
lazy from fleetrecover.flows.undelete.flow import UndeleteReport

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


def _print_history_range(out: Console, cluster: str, history: OpenHistory) -> None:
    print_wrapped(
        out,
        _("Cluster {cluster}: history from {source}", cluster=cluster, source=history.source_description),
        style="bold",
    )
    print_labelled(out, _("From"), [history.format_revision_with_time(history.keys.first)])
    print_labelled(out, _("To"), [history.format_revision_with_time(history.keys.last)])
    if history.unpaired:
        names = _format_first_names(
            [_format_snapshot_with_time(history, name) for name in reversed(list(history.unpaired))], verbose=False
        )
        name, reason = list(history.unpaired.items())[-1]
        earlier = _("only in single snapshots, with `undelete --from`: {names}", names=names)
        why = _("{name} does not pair with the WAL: {reason}", name=name, reason=reason)
        print_labelled(out, _("Earlier"), [earlier, why])
    for warning in filter(None, (history.failure, history.clock_warning)):
        print_labelled(out, _("Check"), [warning])
    out.print()


def _format_snapshot_with_time(history: OpenHistory, snapshot: str) -> str:
    taken = history.taken.get(snapshot)
    return snapshot if taken is None else format_text("{} ({})", snapshot, format_time_with_zone(taken.astimezone()))


def print_history(
    out: Console,
    cluster: str,
    history: OpenHistory,
    found: Sequence[Deletion],
    *,
    verbose: bool,
    begun: Sequence[Terminating] = (),
    scope: Scope = _EVERYTHING,
    overwrites: Sequence[Overwrite] | None = None,
) -> None:
    """Print the reach of the history, its deletions, and the command that brings them back if they are one accident.

    `overwrites` is None if they were not searched for.
    """
    _print_history_range(out, cluster, history)
    if overwrites is not None:
        _print_overwrites(out, history, overwrites, verbose=verbose)
        print_wrapped(
            out, _("Objects that were created in that time are not listed, and `undelete` leaves them in place.")
        )
        out.print()
    if begun:
        _print_terminating(out, history, begun, verbose=verbose)
    if found:
        listing = build_deletion_listing(history.keys, found, begun, scope)
        _print_deletions(out, history, found, listing, verbose=verbose)
        print_next_steps(out, history_advice(history, listing, scope))
    elif not begun:
        _print_no_deletions(out, history, scope)
        if overwrites is None:
            print_wrapped(out, _("With --since TIME, `history` also lists the objects that were overwritten."))


def _print_no_deletions(out: Console, history: OpenHistory, scope: Scope) -> None:
    first, last = (
        history.format_revision_with_time(max(history.keys.first, scope.since)),
        history.format_revision_with_time(history.keys.last),
    )
    if scope.since < history.keys.first and history.keys.first > 1:
        print_wrapped(
            out,
            join_text(" ", (_("The history only begins at {first}.", first=first), _explain_history_start(history))),
        )
    none = _(
        "No deletions from {first} to {last}, apart from objects that expired or were replaced.", first=first, last=last
    )
    if scope.namespaces or scope.prefix:
        none = _("No deletions from {first} to {last} match the filter.", first=first, last=last)
    print_wrapped(out, none)


def _explain_history_start(history: OpenHistory) -> str:
    if history.unpaired:
        return _("Earlier deletions are unknown. `undelete` searches the earlier snapshots for a namespace or object.")
    if history.replayed:
        return _("Earlier deletions are unknown, because there is no earlier snapshot.")
    return _("Earlier deletions are unknown, because no snapshot pairs with the WAL.")


def _print_overwrites(out: Console, history: OpenHistory, found: Sequence[Overwrite], *, verbose: bool) -> None:
    if not found:
        print_wrapped(out, _("No object was overwritten in that time, as far as the history reaches."))
        return
    print_wrapped(
        out, _append_time_zone(history, _("Changes, newest first, each with the last moment before it")), style="bold"
    )
    shown = found if verbose else found[:_OVERWRITES]
    for each in shown:
        text = format_text("{}: {}", format_short_object_name(each.key), _format_changed_parts(each.key, each.parts))
        if each.count > 1:
            text += _(" ({count:,} changes)", count=each.count)
        _print_revision_row(out, history, each.before, text)
    if len(shown) < len(found):
        print_wrapped(
            out, _("{count:,} more changed objects are hidden; -v shows them.", count=len(found) - len(shown))
        )
    print_wrapped(
        out,
        _(
            "To put a version back, give its revision to `{undelete}`.",
            undelete=Typed("undelete --object NAME --replace --at"),
        ),
    )


def _format_changed_parts(key: bytes, parts: Sequence[str]) -> str:
    return _("encrypted content") if object_kind_of(key) and list(parts) == [OPAQUE] else ", ".join(parts)


def _append_time_zone(history: OpenHistory, title: str) -> str:
    return format_text("{} ({})", title, datetime.now().astimezone().tzname()) if history.clock else title


def _print_terminating(out: Console, history: OpenHistory, begun: Sequence[Terminating], *, verbose: bool) -> None:
    print_wrapped(out, _("Still terminating"), style="bold")
    for each in begun:
        text = _(
            "{name} waits for {others}",
            name=format_key_name(each.key),
            others=_format_first_names(each.waits_for, verbose=verbose),
        )
        _print_revision_row(out, history, each.before, text)
        if each.caution:
            print_wrapped(out, each.caution, first=INDENT, then=INDENT)
        _print_numbered_steps(out, each.steps)
    if not any(each.caution for each in begun):
        print_wrapped(out, _("Once such an object is gone, `{history}` prints the command that brings it back."))
    out.print()


def _print_deletions(
    out: Console, history: OpenHistory, found: Sequence[Deletion], listing: Listing, *, verbose: bool
) -> None:
    print_wrapped(
        out, _append_time_zone(history, _("Deletions, newest first, each with the last moment before it")), style="bold"
    )
    for each in found if verbose else listing.rows:
        print_wrapped(out, _format_deletion_row(history, each, listing.needs.get(each.revision_before, ())))
        if verbose:
            _print_object_groups(out, each.objects, verbose=True)
    if verbose:
        return
    series = list(listing.series.items())
    for pattern, rows in series[:_SERIES]:
        text = _("{pattern}: recurring, the latest of {count:,} (-v lists them)", pattern=pattern, count=len(rows))
        _print_revision_row(out, history, rows[0].revision_before, text)
    if hidden := listing.hidden + sum(len(rows) for __, rows in series[_SERIES:]):
        print_wrapped(out, _("{count:,} more deletions are hidden; -v shows them.", count=hidden))
    elif any(len(each.keys) > 1 for each in listing.rows):
        print_wrapped(out, _("-v lists every object of a row."))


def _format_deletion_row(history: OpenHistory, deletion: Deletion, needs: Sequence[int]) -> str:
    """Return the fullest wording that fits the lines of a row, or else the shortest."""
    for text in list_deletion_row_texts(deletion, needs):
        row = _format_revision_row(history, deletion.revision_before, text)
        lines = wrap_for_terminal(row, _ROW_COLUMNS, "", INDENT)
        if len(lines) <= _ROW_LINES and all(cell_len(line) <= _ROW_COLUMNS for line in lines):
            break
    return row


def history_advice(history: OpenHistory, listing: Listing, scope: Scope) -> Advice:
    """Return how to bring back what the listing shows."""
    if listing.command is None and not listing.undecided:
        return NO_ADVICE
    if listing.command is not None:
        advice = as_advice(_("bring back what was deleted: `{undelete}`", undelete=listing.command))
    else:
        keys = [key for rows in (listing.rows, *listing.series.values()) for row in rows for key in row.keys]
        template = Rerun(("undelete", "--deletion", "REVISION", *scope.to_undelete_options(keys)))
        how = _(
            "Give the revision of your row to `{undelete}`. Repeat --deletion for several rows, or add --namespace or "
            "--object for a part of one.",
            undelete=template,
        )
        advice = as_advice(join_paragraphs([listing.undecided + ".", how]))
    if not history.replayed:
        return advice
    restore = _(
        "Or take the whole cluster back to a row, from any snapshot before it: `{restore}`",
        restore=Typed("snapshot restore NAME --at REVISION"),
    )
    if history.snapshot:
        restore = _(
            "Or take the whole cluster back to a row: `{restore}`",
            restore=Typed(f"snapshot restore {quote(history.snapshot)} --at REVISION"),
        )
    return as_advice(advice, NextStep(restore, is_alternative=True))


def print_versions(
    out: Console,
    cluster: str,
    history: OpenHistory,
    versions: Mapping[bytes, Sequence[ObjectVersion]],
    *,
    verbose: bool,
) -> None:
    """Print the versions of objects. Updates of the status alone need `-v`."""
    _print_history_range(out, cluster, history)
    for key, found in versions.items():
        print_wrapped(out, _("Versions of {name}", name=format_key_name(key)), style="bold")
        shown = [each for each in found if verbose or each.change != "status"]
        for each in shown:
            parts: list[str] = [_CHANGES[each.change]]
            if each.parts:
                parts[0] = format_text("{} ({})", parts[0], _format_changed_parts(key, each.parts))
            if each.size:
                parts.append(_("{size:,} bytes", size=each.size))
            if each.uid:
                parts.append(f"UID {each.uid[:8]}")
            # A version from before the history's start can be had at that start.
            _print_revision_row(out, history, max(each.revision, history.keys.first), join_text(", ", parts))
        if len(shown) < len(found):
            print_wrapped(out, _("{count:,} status updates are hidden; -v shows them.", count=len(found) - len(shown)))
        for caution in _list_erased_volume_warnings(history, key):
            print_labelled(out, _("Check"), [caution])
        out.print()
    print_wrapped(
        out,
        _(
            "To put a version back, give its revision to `{undelete}`.",
            undelete=Typed("undelete --object NAME --replace --at"),
        ),
    )


def _list_erased_volume_warnings(history: OpenHistory, key: bytes) -> list[str]:
    volumes = {find_erased_volume_key(history.keys, write) for write in history.keys.iter_key_versions(key)} - {b""}
    return [erased_volume_warning(volume) for volume in sorted(volumes)]


def _format_revision_row(history: OpenHistory, revision: int, text: str) -> str:
    """Return a line whose time and revision `--at` takes as they stand."""
    parts = [_("revision {revision}", revision=revision), text]
    if (second := history.clock.whole_second_for_revision(revision)) is not None:
        local = datetime.fromtimestamp(second)
        parts.insert(0, f"{local:%H:%M:%S}" if local.date() == datetime.now().date() else local.isoformat())
    return join_text("  ", parts)


def _print_revision_row(out: Console, history: OpenHistory, revision: int, text: str) -> None:
    print_wrapped(out, _format_revision_row(history, revision, text))


def _print_labelled_list(out: Console, label: str, lines: Sequence[str]) -> None:
    """Print a label once, and each item on a line of its own."""
    if lines:
        print_labelled(out, label, lines[:1])
    for line in lines[1:]:
        print_wrapped(out, line, first=" " * LABEL, then=" " * LABEL)


def _print_numbered_steps(out: Console, steps: Sequence[str]) -> None:
    for number, step in enumerate(steps, 1):
        print_wrapped(out, step, first=f"  {number}. ", then=" " * 5)


def _format_first_names(names: Sequence[str], *, verbose: bool, most: int = _NAMES) -> str:
    if verbose or len(names) <= most + 1:  # one more name is no longer than its count
        return join_text(", ", names)
    return join_text(", ", [*names[:most], _("{more:,} not named", more=len(names) - most)])


def _print_object_groups(out: Console, objects: Losses, *, verbose: bool) -> None:
    everything = losses_document(objects)["groups"]
    everything.sort(key=lambda each: (each["kind"] not in _FIRST, each["kind"] in DERIVED))
    groups = everything
    if not verbose:
        groups = groups[:_GROUPS]
        for each in groups:
            if each["count"] > _NAMES + 1:
                each["names"] = each["names"][:_NAMES]
    for __, kind, place, names in lost_object_rows({"groups": groups}):
        where = _(" in {place}", place=place) if place else ""
        print_wrapped(out, format_text("{}{}: {}", kind, where, names), first="  ", then=" " * 6)
    if hidden := sum(each["count"] for each in everything[len(groups) :]):
        print_wrapped(out, _("{objects} of other kinds; -v lists all", objects=pluralize(hidden, "object")), first="  ")


def _format_optional_utc_time(moment: float | None) -> str | None:
    return None if moment is None else f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _object_groups_document(objects: Losses) -> list[dict[str, Any]]:
    return [{key: each[key] for key in each if key != "effect"} for each in losses_document(objects)["groups"]]


def _revision_time_document(history: OpenHistory, revision: int) -> dict[str, Any]:
    return {
        "revision": revision,
        "approximate_time": _format_optional_utc_time(history.clock.whole_second_for_revision(revision)),
    }


def versions_document(
    cluster: str, history: OpenHistory, versions: Mapping[bytes, Sequence[ObjectVersion]]
) -> dict[str, Any]:
    rows = []
    for key, found in versions.items():
        for each in found:
            facts = {"name": format_key_name(key), "change": each.change, "uid": each.uid or None, "size": each.size}
            rows.append(
                _revision_time_document(history, max(each.revision, history.keys.first))
                | facts
                | {"parts": list(each.parts)}
            )
    document = history_document(cluster, history, ())
    document["cautions"] += [caution for key in versions for caution in _list_erased_volume_warnings(history, key)]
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
    moment = partial(_revision_time_document, history)
    listing = build_deletion_listing(history.keys, found, begun, scope)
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
                **moment(each.revision_before),
                "last_revision": each.ended,
                "namespace": each.namespace or None,
                "whole_namespace": each.whole,
                "exists_again": each.exists,
                "made_again": each.made_again,
                "erased": [format_key_name(key) for key in sorted(each.erased)],
                "follows": each.follows or None,
                "recurring": each.series or None,
                "needs": list(listing.needs.get(each.revision_before, ())),
                "objects": _object_groups_document(each.objects),
                "command": str(Rerun(("undelete", *each.undelete))) if each.undelete else None,
            }
            for each in found
        ],
        "terminating": [
            {
                **moment(each.before),
                "name": format_key_name(each.key),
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
                "name": format_key_name(each.key),
                "count": each.count,
                "parts": list(each.parts),
            }
            for each in overwrites
        ]
    return document


def print_undelete_plan(out: Console, cluster: str, report: UndeleteReport, *, verbose: bool) -> None:
    """Print the objects that come back, those that do not, and the warnings."""
    plan = report.plan
    keys = pluralize(len(plan.writes), "key")
    print_wrapped(out, _("Cluster {cluster}: bring back {keys}", cluster=cluster, keys=keys), style="bold")
    _print_object_groups(out, plan.restored_objects, verbose=verbose)
    print_labelled(out, _("As of"), [report.moment])
    print_labelled(out, _("Source"), [report.source])
    if unchanged := _count_unchanged_keys(report):
        print_labelled(out, _("Unchanged"), [_("{keys} that the cluster has", keys=pluralize(unchanged, "key"))])
    _print_labelled_list(out, _("Replaces"), [_describe_conflict(each) for each in plan.replaces.values()])
    if any(map(object_kind_of, plan.replaces)):
        unchecked = _("the API server checks none of these writes: no validation, admission policy or webhook runs")
        print_labelled(out, _("Check"), [unchecked])
    _print_access_grants(out, plan.grants)
    _print_undelete_caveats(out, report, verbose=verbose)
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
        _print_numbered_steps(out, report.pause_steps)
    downtime = _("none (the cluster stays available)")
    if rolling := [
        key for key, each in plan.replaces.items() if object_kind_of(key) in _ROLLING and "spec" in each.parts
    ]:
        downtime = _(
            "the pods of {names} roll to the earlier spec, as after kubectl apply. The cluster stays available.",
            names=_format_first_names([format_key_name(key) for key in rolling], verbose=verbose, most=_MISSING),
        )
    print_labelled(out, _("Downtime"), [downtime])
    rollback = _("delete the objects again (`undo` does not cover this run)")
    if plan.replaces:
        rollback = _("the result gives each replaced version's revision, for --at (`undo` does not cover this run)")
    print_labelled(out, _("Rollback"), [rollback])


def _print_access_grants(out: Console, grants: Mapping[bytes, str]) -> None:
    """Name each one, however many there are. Encrypted Secrets come last and together, so that they hide no binding."""
    encrypted = [format_key_name(key) for key, detail in grants.items() if detail is MAYBE_TOKEN]
    for key, detail in grants.items():
        if detail is not MAYBE_TOKEN:
            print_labelled(
                out,
                _("Access"),
                [format_text("{} ({})", format_key_name(key), detail) if detail else format_key_name(key)],
            )
    if encrypted:
        print_labelled(out, _("Access"), [_("encrypted, so they may be tokens: {names}", names=", ".join(encrypted))])


def _count_unchanged_keys(report: UndeleteReport) -> int:
    return report.plan.existing - len(report.plan.conflicts) - len(report.plan.replaces)


def _describe_conflict(conflict: Conflict) -> str:
    key = conflict.earlier.key
    named = format_text("{} ({})", format_key_name(key), _STATES[conflict.state])
    if not conflict.parts or not object_kind_of(key):
        return named
    if conflict.parts == (OPAQUE,):
        return _("{name} is encrypted, and may differ", name=named)
    return _("{name} differs in {parts}", name=named, parts=", ".join(conflict.parts))


def _print_undelete_caveats(out: Console, report: UndeleteReport, *, verbose: bool) -> None:
    plan = report.plan
    for obstacle, keys in plan.left_out.items():
        most = _MISSING if obstacle in plan.unrecovered_keys else _NAMES
        names = _format_first_names([format_key_name(key) for key in keys], verbose=verbose, most=most)
        print_labelled(out, _("Left out"), [format_text("{}: {}", names, obstacle.reason)])
    for conflict in plan.conflicts:
        if conflict.protected:
            print_labelled(
                out, _("Not back"), [format_text("{}: {}", _describe_conflict(conflict), conflict.protected)]
            )
            _print_numbered_steps(out, conflict.steps)
    # Last, because that command covers none of the objects above, and its exit code says nothing about them.
    if replaceable := [_describe_conflict(each) for each in plan.conflicts if not each.protected]:
        _print_labelled_list(out, _("Not back"), [*replaceable, *replace_advice(plan)])
    if plan.kept:
        kept = [
            format_text("{} ({})", format_key_name(key), join_text(", ", details)) for key, details in plan.kept.items()
        ]
        line = _("the live values of {names}", names=_format_first_names(kept, verbose=verbose, most=_MISSING))
        print_labelled(out, _("Kept"), [line])
    if plan.retained:
        names = _format_first_names([format_key_name(key) for key in sorted(plan.retained)], verbose=verbose)
        retained = _("{names}: written with the reclaim policy Retain, so that Kubernetes erases nothing.", names=names)
        print_labelled(out, _("Retain"), [retained])

    def name_keys(value: object) -> object:
        return value.describe(in_full=verbose) if isinstance(value, KeyNames) else value

    for caution in plan.cautions:
        print_labelled(out, _("Check"), [map_fields(caution, name_keys)])


def replace_advice(plan: UndeletePlan) -> list[str]:
    if not any(object_kind_of(each.earlier.key) for each in plan.conflicts):  # --object names only Kubernetes' keys
        return [_("The same command with --replace puts the earlier versions back.")]
    advice: list[str] = [
        _("`{undelete}` puts the earlier versions back. Leave out each object that is right as it is.", undelete=each)
        for each in plan.next_commands
    ]
    if any(each.earlier.key.startswith(NAMESPACES) and not each.protected for each in plan.conflicts):
        advice.append(_("Change a Namespace with kubectl, because --object would mean all that is in it."))
    return advice


def print_undelete_result(out: Console, report: UndeleteReport, *, verbose: bool) -> None:
    if report.run and (report.created_count or report.replaced or not report.plan.is_partial):
        keys = pluralize(report.created_count + len(report.replaced), "key")
        print_wrapped(out, _("Brought back {keys} as of {moment}.", keys=keys, moment=report.moment), style="bold")
    elif report.plan.is_partial:
        print_wrapped(out, _("Nothing was brought back as of {moment}.", moment=report.moment))
    else:
        keys = pluralize(_count_unchanged_keys(report), "key")
        print_wrapped(out, _("Nothing to create: the cluster has {keys} of {moment}.", keys=keys, moment=report.moment))
    if report.overtaken:
        print_wrapped(out, _("Another client was first with {keys}.", keys=pluralize(report.overtaken, "key")))
    if report.pause_seconds is not None:
        print_wrapped(
            out,
            _(
                "The controllers run again after {seconds:.0f} s, and have kept the objects.",
                seconds=report.pause_seconds,
            ),
        )
    replaced = [
        _("the replaced {name} is at revision {revision}", name=format_key_name(key), revision=revision)
        for key, revision in report.replaced.items()
    ]
    _print_labelled_list(out, _("Rollback"), replaced)
    _print_undelete_caveats(out, report, verbose=verbose)


def undelete_document(cluster: str, report: UndeleteReport) -> dict[str, Any]:
    plan = report.plan
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "run": report.run or None,
        "outcome": report.outcome,
        "revision": plan.revision,
        "source": report.source,
        "objects": _object_groups_document(plan.restored_objects),
        "created": report.created_count,
        "existing": plan.existing + report.overtaken,
        "left_out": [
            {"code": obstacle.code, "reason": obstacle.reason, "names": [format_key_name(key) for key in keys]}
            for obstacle, keys in plan.left_out.items()
        ],
        "cautions": list(plan.cautions),
        "not_back": [
            {
                "name": format_key_name(each.earlier.key),
                "state": each.state,
                "parts": list(each.parts),
                "reason": each.protected or None,
                "replaceable": not each.protected,
                "steps": list(each.steps),
            }
            for each in plan.conflicts
        ],
        "replaced": [{"name": format_key_name(key), "revision": report.replaced.get(key)} for key in plan.replaces],
        "replace_with": [str(each) for each in plan.next_commands],
        "kept": [{"name": format_key_name(key), "details": list(details)} for key, details in plan.kept.items()],
        "retained": [format_key_name(key) for key in sorted(plan.retained)],
        "access": [format_key_name(key) for key in plan.grants],
        "pause": {
            "hosts": list(report.pauses),
            "seconds": report.pause_seconds,
            "impossible": report.unpaused or None,
            "steps": list(report.pause_steps),
        },
    }
