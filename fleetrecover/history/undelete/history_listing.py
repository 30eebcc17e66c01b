"""Which deletions `history` shows, and whether they are one accident for which it may print a command.

etcd does not record who deleted a key or why. Where several deletions match, only the operator knows which was the accident.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history.deletions import Deletion, Scope
from fleetrecover.history.dependencies import find_object_dependencies
from fleetrecover.history.recurrence import ROUNDS
from fleetrecover.history.terminating import Terminating
from fleetrecover.kubernetes import objects
from fleetrecover.language import Rerun, _

_ROWS = 10


@dataclass(frozen=True)
class Listing:
    """The `rows` that fit on a screen, newest first, the count of `hidden` ones, and the recurring ones by pattern.

    `needs` maps a row's revision to those of the rows that have its dependencies. `command` brings the one accident back.
    Without a command, `undecided` says why the operator has to choose; it is empty if nothing is left to bring back.
    """

    rows: Sequence[Deletion]
    hidden: int
    series: Mapping[str, Sequence[Deletion]]
    needs: Mapping[int, Sequence[int]]
    command: Rerun | None
    undecided: str


def build_deletion_listing(
    history: KeyHistory, deletions: Sequence[Deletion], terminating: Sequence[Terminating], scope: Scope
) -> Listing:
    """Arrange the deletions that match a scope, given newest first, and decide what to offer."""
    series = _group_recurring_deletions(deletions, scope)
    single = [each for each in deletions if each.series not in series]
    rows = _choose_rows_to_show(single)
    candidates = [each for each in single if _has_keys_to_undelete(each)]
    needs = _map_row_dependencies(history, [each for each in rows if _has_keys_to_undelete(each)])
    unfinished = [
        each
        for each in terminating
        if scope.matches_key(each.key) and each.before >= max(history.first, scope.since - 1)
    ]

    command, undecided = None, ""
    if not candidates:
        if any(_has_keys_to_undelete(each) for each in deletions):
            undecided = _("only recurring deletions match")
    elif unfinished or any(each.blocked for each in candidates):
        undecided = _("a deletion has not finished")
    elif len(candidates) > _ROWS or len(_row_with_dependencies(candidates[0].revision_before, needs)) < len(candidates):
        undecided = _("{count:,} deletions match, and etcd does not record which was a mistake", count=len(candidates))
    elif any(_has_unrelated_access_grant(history, each) for each in candidates):
        undecided = _("a role, binding or token was deleted at about the same time, perhaps on purpose")
    else:
        command = _build_undelete_command(history, candidates, scope)
    return Listing(rows, len(single) - len(rows), series, needs, command, undecided)


def _has_keys_to_undelete(row: Deletion) -> bool:
    """Return whether `undelete` has something to bring back from a row."""
    return bool(row.undelete) and (row.made_again or not (row.exists or row.deleted_again))


def _group_recurring_deletions(deletions: Sequence[Deletion], scope: Scope) -> dict[str, list[Deletion]]:
    series: dict[str, list[Deletion]] = {}
    for row in deletions:
        if row.series:
            series.setdefault(row.series, []).append(row)
    if scope.namespaces or scope.prefix:  # a filter can pick one deletion out of its series
        return {pattern: rows for pattern, rows in series.items() if len(rows) >= ROUNDS}
    return series


def _choose_rows_to_show(deletions: Sequence[Deletion]) -> list[Deletion]:
    """Return the rows for one screen. Open ones go first, and many of one sort do not crowd out another sort."""
    seen = Counter[frozenset[bytes]]()
    ranks = {}
    for row in deletions:
        sort = frozenset(key.rpartition(b"/")[0] for key in row.roots)  # kinds and namespaces
        seen[sort] += 1
        ranks[row.began] = (not _has_keys_to_undelete(row), seen[sort], -row.began)
    shown = set(sorted(ranks, key=ranks.__getitem__)[:_ROWS])
    return [row for row in deletions if row.began in shown]


def _missing_dependencies(history: KeyHistory, versions: Sequence[tuple[KeyWrite, int]]) -> set[KeyWrite]:
    return {each.needed for each in find_object_dependencies(history, versions) if not history.get(each.needed.key)}


def _deleted_versions(history: KeyHistory, rows: Sequence[Deletion]) -> list[tuple[KeyWrite, int]]:
    versions = []
    for row in rows:
        for key in sorted(row.keys):
            write, now = history.get(key, row.revision_before), history.get(key)
            if write is None:
                continue
            # An object that was made again is still lost. For a claim, its old volume has the data.
            if (
                now is None
                or objects.classify_content_change(key, history.read_value(write), history.read_value(now))
                == "made-again"
            ):
                versions.append((write, row.revision_before))
    return versions


def _map_row_dependencies(history: KeyHistory, rows: Sequence[Deletion]) -> dict[int, list[int]]:
    needs: dict[int, list[int]] = {}
    if len(rows) < 2:
        return needs
    for row in rows:
        needed = _missing_dependencies(history, _deleted_versions(history, [row]))
        for other in rows:
            if other is not row and any(other.has_deleted_version(history, write) for write in needed):
                needs.setdefault(row.revision_before, []).append(other.revision_before)
    return needs


def _row_with_dependencies(revision: int, needs: Mapping[int, Sequence[int]]) -> list[int]:
    """Return a row's revision, and those of all rows that it needs directly or through others."""
    found = [revision]
    for each in found:
        found += [other for other in needs.get(each, ()) if other not in found]
    return found


def _has_unrelated_access_grant(history: KeyHistory, row: Deletion) -> bool:
    """Return whether only its time ties a role, binding or token to the rest of a row."""
    if len(row.roots) < 2:
        return False
    return any(objects.grants_access(key, history.value_at(key, row.revision_before)) for key in row.roots)


def _build_undelete_command(history: KeyHistory, rows: Sequence[Deletion], scope: Scope) -> Rerun:
    keys = {key for row in rows for key in row.keys}
    words = list(rows[0].undelete)
    if len(rows) > 1:
        words = [word for row in reversed(rows) for word in ("--deletion", str(row.revision_before))]
        words += scope.to_undelete_options(keys)
    for name in list_dependencies_to_include(history, _deleted_versions(history, rows), keys):
        words += ["--include", str(name)]
    return Rerun(("undelete", *words))


def list_dependencies_to_include(
    history: KeyHistory, versions: list[tuple[KeyWrite, int]], selected: set[bytes]
) -> list[objects.ObjectName]:
    """Return what these versions need beside the `selected` keys. A filter can hide it, such as a namespace's volumes."""
    names = []
    seen = set(selected)
    while versions:
        needed = {write.key: write for write in _missing_dependencies(history, versions) if write.key not in seen}
        seen.update(needed)
        versions = []
        for key, write in sorted(needed.items()):
            name = objects.object_name_of(key)
            if name and not objects.grants_access(key, history.read_value(write)):  # `undelete` then asks for it
                names.append(name)
                versions.append((write, write.revision))
    return names
