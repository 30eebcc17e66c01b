"""Say which locks a run may hand back to their earlier holders."""

from __future__ import annotations

from rich.console import Console

from fleetrecover import bounds
from fleetrecover.etcd._leases import LeasedKeys
from fleetrecover.language import _, join_text, ngettext
from fleetrecover.report.tables import print_wrapped

_NAMED = 4
"""The number of keys that the summary names."""


def leased_key_warning_rows(leased: LeasedKeys | None) -> list[tuple[str, str]]:
    """Return the labelled line for a prompt; none if the data is known to have no leased key."""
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
    return [(_("Locks"), join_text(" ", sentences))]


def print_leased_keys(out: Console, leased: LeasedKeys | None) -> None:
    """Print the leased keys by name."""
    if leased is not None and leased.keys:
        print_wrapped(
            out,
            _("Leased keys: {keys}", keys=", ".join(_list_leased_key_names(leased)[: bounds.LOSS_NAMES])),
            then="  ",
        )


def _list_leased_key_names(leased: LeasedKeys) -> list[str]:
    """Return printable names, the shallowest first: a leader's key tends to lie above the many keys of its members."""
    keys = sorted(leased.keys, key=lambda key: (key.count(b"/"), key))
    texts = (key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace") for key in keys)
    return [text if text.isprintable() else repr(text) for text in texts]
