"""The text of a row of `history`: where it happened, what went, and what became of it."""

from collections import Counter
from collections.abc import Iterator, Sequence

from fleetrecover.history.deletions import Deletion
from fleetrecover.history.undelete.planner import format_key_name
from fleetrecover.kubernetes.objects import (
    DEFINITIONS,
    DERIVED,
    NAMESPACES,
    WORKLOADS,
    kubectl_short_name,
    namespace_of,
    object_kind_of,
    object_name_of,
)
from fleetrecover.language import _, format_text, join_text, ngettext, pluralize

_MOST = 4
"""How many namespaces and objects a row names, if they fit."""
_IMPORTANT = (
    "clusterrolebindings",
    "rolebindings",
    *WORKLOADS,
    "persistentvolumeclaims",
    "persistentvolumes",
    "secrets",
    "services",
)
"""The kinds that a row names first, after definitions."""


def format_short_object_name(key: bytes, *, with_namespace: bool = True) -> str:
    """Return an object's name with its short kind, or else the key."""
    name = object_name_of(key)
    if name is None:
        return format_key_name(key)
    return "/".join(filter(None, (kubectl_short_name(name.kind), name.namespace if with_namespace else "", name.name)))


def list_deletion_row_texts(deletion: Deletion, needs: Sequence[int]) -> Iterator[str]:
    """Yield ever shorter texts for a row. Each begins with its namespaces, and has all remarks."""
    whole = {namespace_of(key) for key in deletion.keys if key.startswith(NAMESPACES)}
    keys = {key for key in deletion.keys if not key.startswith(NAMESPACES)}
    counts = Counter(dict.fromkeys(sorted(whole), 0))
    counts.update(filter(None, map(namespace_of, sorted(keys))))
    important = _sort_keys_by_importance(keys, deletion.roots)
    remarks = _format_deletion_remarks(deletion, needs)

    def format_row(places: int, contents: str) -> str:
        return join_text(": ", filter(None, (_format_namespaces(counts, whole, places), contents))) + remarks

    for most in range(_MOST, 0, -1):
        names = [format_short_object_name(key, with_namespace=len(counts) > 1) for key in important[:most]]
        yield format_row(_MOST, _format_names_and_more(names, len(keys)) if keys else _("empty"))
    kinds = Counter(kubectl_short_name(object_kind_of(key)) or "keys" for key in important)
    for most in range(_MOST, 0, -1):
        first = list(kinds.items())[:most]
        rest = len(keys) - sum(count for __, count in first)
        yield format_row(
            most, _format_names_and_more([f"{count:,} {kind}" for kind, count in first], len(first) + rest)
        )
    yield format_row(1, pluralize(len(keys), "object"))
    yield format_row(0, pluralize(len(keys), "object"))


def _format_names_and_more(names: Sequence[str], total: int) -> str:
    listing = join_text(", ", names)
    return _("{names} and {more:,} more", names=listing, more=total - len(names)) if total > len(names) else listing


def _format_namespaces(counts: Counter[str], whole: set[str], most: int) -> str:
    """Name the namespaces that went themselves, then those that lost objects. Several get a count of objects each."""
    texts = []
    for is_whole in (True, False):
        names = [name for name, __ in counts.most_common() if (name in whole) == is_whole]
        if not names:
            continue
        shown = [f"{name} ({counts[name]:,})" if len(counts) > 1 else name for name in names[:most]]
        count = len(names)
        if not most and is_whole:
            texts.append(ngettext("{count:,} namespace", "{count:,} namespaces", count, count=count))
        elif not most:
            texts.append(ngettext("in {count:,} namespace", "in {count:,} namespaces", count, count=count))
        elif is_whole:
            texts.append(
                ngettext("namespace {names}", "namespaces {names}", count, names=_format_names_and_more(shown, count))
            )
        else:
            texts.append(_format_names_and_more(shown, count))
    return join_text("; ", texts)


def _format_deletion_remarks(deletion: Deletion, needs: Sequence[int]) -> str:
    states = []
    if deletion.deleted_again:
        states.append(_("came back, and was deleted again"))
    elif deletion.missing:
        states.append(_("{count:,} still missing", count=deletion.missing))
    if deletion.made_again:
        states.append(_("made again") if len(deletion.keys) == 1 else _("some were made again"))
    elif deletion.exists:
        states.append(_("exists again"))
    if count := len(deletion.erased):
        states.append(ngettext("{count:,} volume erased", "{count:,} volumes erased", count, count=count))
    remarks = [format_text(" ({})", join_text(", ", states))] if states else []
    if deletion.outside:
        remarks.append(_("; {count:,} outside the filter", count=deletion.outside))
    if needs:
        revisions = _format_names_and_more([str(each) for each in needs[:2]], len(needs))
        remarks.append(_("; needs the row of revision {revisions}", revisions=revisions))
    elif deletion.follows:
        remarks.append(_("; right after revision {revision}", revision=deletion.follows))
    return join_text("", remarks)


def _sort_keys_by_importance(keys: set[bytes], roots: frozenset[bytes]) -> list[bytes]:
    """Sort keys: what was asked to go, then what went with it. Each kind has one before any has two."""
    seen = Counter[str]()
    ranks = {}
    for key in sorted(keys, key=lambda key: (key not in roots, key)):
        kind = object_kind_of(key)
        seen[kind] += 1
        rank = _IMPORTANT.index(kind) if kind in _IMPORTANT else len(_IMPORTANT)
        if key.startswith(DEFINITIONS):
            ranks[key] = (False, False, 0, -1)
        else:
            is_minor = kind in DERIVED and key not in roots
            ranks[key] = (is_minor, key not in roots or seen[kind] > 1, seen[kind], rank)
    return sorted(ranks, key=ranks.__getitem__)
