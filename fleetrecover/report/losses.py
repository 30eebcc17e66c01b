"""What a run gives up, as text: objects in the terms of Kubernetes, and locks that may go back to their earlier holders.

The text about objects is made from the JSON document, which the journal has too.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Console

from fleetrecover import bounds
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.kubernetes.losses import OTHER, Losses
from fleetrecover.language import _, code_to_message, format_text, join_text, ngettext, pluralize
from fleetrecover.records.documents import losses_document
from fleetrecover.report.tables import print_wrapped

TITLES = {"removed": _("Removed"), "reverted": _("Reverted"), "restored": _("Comes back")}
_IN_BACKUP = {"removed": _("can come back:"), "reverted": _("another version:")}
"""What each effect means for an object that only a backup has in this version."""
SHOWN = 4
"""The number of groups that a summary line names."""
_DERIVED = ("pods", "replicasets", "endpoints", "endpointslices", "controllerrevisions")
"""Kinds that controllers recreate. A summary names the others first."""
_PRECIOUS = ("secrets", "namespaces", "persistentvolumes", "persistentvolumeclaims")
"""Kinds that are hardest to make again. A summary names them first."""

COLUMNS = (_("effect"), _("kind"), _("namespace or prefix"), _("names"))

Document = Mapping[str, Any]

_NAMED = 4
"""The number of leased keys that the summary names."""


def loss_summary_rows(losses: Document) -> list[tuple[str, str]]:
    """Return a title and a line for each effect, such as ("Removed", "3 deployments, 1 secret in shop")."""
    rows = []
    if losses["problem"]:
        rows.append((_("Objects"), _("unknown: {problem}", problem=losses["problem"])))
    for effect, title in TITLES.items():
        total = losses["totals"][effect]
        if not total:
            continue
        groups = [group for group in losses["groups"] if group["effect"] == effect]
        amount = summarize_object_groups(groups) or pluralize(total, "object")  # a support archive has only the totals
        if losses["problem"]:
            amount = _("at least {amount}", amount=amount)
        rows.append((title, amount))
    rows = rows or [(_("Objects"), _("none lost, apart from heartbeats") if losses["heartbeats"] else _("none lost"))]
    return rows + [(_("Note"), note) for note in losses["notes"]]


def lost_object_rows(losses: Document) -> list[tuple[str, str, str, str]]:
    """Return effect, kind, namespace or prefix, and names for each group."""
    rows = []
    for group in losses["groups"]:
        more = group["count"] - len(group["names"])
        names = join_text(", ", [*group["names"], *([_("{more:,} not named", more=more)] if more else [])])
        rows.append(
            (code_to_message(group["effect"]), group["kind"], group["namespace"] or group["prefix"] or "", names)
        )
    return rows


def loss_rows_for_prompt(losses: Losses | None) -> list[tuple[str, str]]:
    """Return the summary for a prompt, which is empty if no data is given up."""
    if losses is None:
        return []
    document = losses_document(losses)
    return _backed_up_loss_rows(document) if losses.backed_up else loss_summary_rows(document)


def _backed_up_loss_rows(losses: Document) -> list[tuple[str, str]]:
    """Return the summary of lost writes that a repair backs up. The running cluster never had them."""
    missing, different = (
        summarize_object_groups([group for group in losses["groups"] if group["effect"] == effect])
        for effect in _IN_BACKUP
    )
    rows = []
    if missing:
        rows.append((_("Comes back"), _("{objects}, with `undelete` after this repair", objects=missing)))
    if different:
        rows.append((_("In backup"), _("another version of {objects}, which `undelete` lists", objects=different)))
    return rows + [(_("Note"), note) for note in losses["notes"]]


def print_lost_objects(out: Console, losses: Document | None) -> None:
    if losses and losses["groups"]:
        _print_object_rows(out, format_losses_heading(losses), lost_object_rows(losses))


def _print_object_rows(out: Console, title: str, rows: Sequence[tuple[str, str, str, str]]) -> None:
    out.print()
    print_wrapped(out, title, style="bold")
    for effect, kind, place, names in rows:
        print_wrapped(
            out,
            format_text("{} {}{}: {}", effect, kind, _(" in {place}", place=place) if place else "", names),
            first="  ",
            then=" " * 6,
        )


def print_plan_losses(out: Console, losses: Losses | None) -> None:
    """Print every object that a plan gives up."""
    if losses is None:
        return
    document = losses_document(losses)
    if losses.backed_up and losses.counts:
        rows = [(_IN_BACKUP[effect], kind, place, names) for effect, kind, place, names in lost_object_rows(document)]
        _print_object_rows(
            out, _("Lost writes that `undelete` finds in the backup of {host}", host=losses.source), rows
        )
    else:
        print_lost_objects(out, document)


def format_losses_heading(losses: Document) -> str:
    """Return the title of the full list."""
    if not losses["source"]:
        return _("Objects that come back as of {target}", target=losses["target"])
    return _(
        "Objects that change when the data of {target} replaces that of {source}",
        target=losses["target"],
        source=losses["source"],
    )


def summarize_object_groups(groups: Sequence[Document]) -> str:
    """Count the objects of the most telling groups, such as "3 deployments, 1 secret in shop"."""
    shown = sorted(
        groups, key=lambda group: (group["kind"] in _DERIVED, group["kind"] not in _PRECIOUS, -group["count"])
    )[:SHOWN]
    places: dict[str, list[str]] = {}
    for group in shown:
        place = (
            _(" in {place}", place=group["namespace"])
            if group["namespace"]
            else _(" under {prefix}", prefix=group["prefix"])
            if group["prefix"]
            else ""
        )
        places.setdefault(place, []).append(_format_kind_count(group["count"], group["kind"]))
    parts = [", ".join(amounts) + place for place, amounts in places.items()]
    if more := sum(group["count"] for group in groups) - sum(group["count"] for group in shown):
        parts.append(
            ngettext("{more:,} more object (-v lists it)", "{more:,} more objects (-v lists them)", more, more=more)
            if parts
            else pluralize(more, "object")
        )
    return join_text("; ", parts)


def _format_kind_count(count: int, kind: str) -> str:
    """Count objects by the plural name of their kind.

    >>> _format_kind_count(1, "networkpolicies")
    '1 networkpolicy'
    >>> _format_kind_count(1, "ingresses")
    '1 ingress'
    >>> _format_kind_count(1, "widgets.lab.test")
    '1 widget.lab.test'
    >>> _format_kind_count(2, "secrets")
    '2 secrets'
    """
    plural, dot, group = kind.partition(".")
    if count != 1 or kind in ("endpoints", OTHER):
        return f"{count:,} {kind}"
    singular = (
        f"{plural[:-3]}y"
        if plural.endswith("ies")
        else plural[:-2]
        if plural.endswith("sses")
        else plural.removesuffix("s")
    )
    return f"1 {singular}{dot}{group}"


def leased_key_warning_rows(leased: LeasedKeys | None) -> list[tuple[str, str]]:
    """Return the labelled lines for a prompt; none if the data is known to have no leased key."""
    if leased is None or not (leased.keys or leased.problem):
        return []
    names = _list_leased_key_names(leased)
    shown = ", ".join(names[:_NAMED])
    if len(names) > _NAMED:
        shown = _("{keys} and {more:,} more (-v lists them)", keys=shown, more=len(names) - _NAMED)
    sentences = []
    if names:
        sentences.append(
            ngettext("The lease of {keys} starts again.", "The leases of {keys} start again.", len(names), keys=shown)
        )
    if leased.problem:
        sentences.append(_("Not every leased key could be listed: {problem}.", problem=leased.problem))
    sentences.append(
        _("An earlier holder gets its lock back, so stop that client first, and keep it stopped until its lease ends.")
    )
    if leased.ttl and not leased.problem:
        sentences.append(_("The longest TTL is {seconds:,} s.", seconds=leased.ttl))
    rows = [(_("Locks"), join_text(" ", sentences))]
    for primary in sorted(leased.primaries):
        warning = _(
            "{key} makes {name} the primary again. If Patroni has failed over since, PostgreSQL loses the later rows.",
            key=format_stored_name(primary.key),
            name=format_stored_name(primary.name),
        )
        rows.append(("Patroni", warning))
    return rows


def print_leased_keys(out: Console, leased: LeasedKeys | None) -> None:
    if leased is not None and leased.keys:
        print_wrapped(
            out,
            _("Leased keys: {keys}", keys=", ".join(_list_leased_key_names(leased)[: bounds.LOSS_NAMES])),
            then="  ",
        )


def _list_leased_key_names(leased: LeasedKeys) -> list[str]:
    """Return printable names, the shallowest first: a leader's key tends to lie above the many keys of its members."""
    keys = sorted(leased.keys, key=lambda key: (key.count(b"/"), key))
    return [format_stored_name(key) for key in keys]


def format_stored_name(name: bytes) -> str:
    """Return a key or a short value as bounded, printable text."""
    text = name[: bounds.KEY_NAME].decode("utf-8", "backslashreplace")
    return text if text.isprintable() else repr(text)
