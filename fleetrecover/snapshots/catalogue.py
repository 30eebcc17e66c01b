"""Group snapshot files into one row for each distinct content, with its locations and what restoring it would lose."""

import difflib
from collections.abc import Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import datetime

from fleetrecover.cluster.bumps import count_revisions_since
from fleetrecover.errors import InputError, Refused
from fleetrecover.language import _, format_text, join_text
from fleetrecover.shell.snapshots import MAX_FILES
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.copies import AHEAD, RestoreLoss, SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.latest import END_OF_TIME, find_latest


@dataclass(frozen=True)
class LatestData:
    """The revision and last write time of the best survivor or the available cluster; None where unknown.

    `raised` is the amount by which a restore has bumped its revision. A stopped member's WAL has the entries after
    the first index of `unapplied`, up to the second, which its database lacks.
    """

    node: str
    revision: int | None
    written: datetime | None
    raised: int = 0
    _: KW_ONLY
    unapplied: tuple[int, int] = (0, 0)
    index: int = 0  # the log index at `revision`


@dataclass(frozen=True)
class Catalogue:
    """All rows, the youngest first. `problems` are the nodes that could not be listed, each with the reason."""

    rows: tuple[SnapshotRow, ...]
    best: LatestData | None
    problems: tuple[tuple[str, str], ...] = ()
    _: KW_ONLY
    cut: tuple[str, ...] = ()  # the nodes of which only the newest files are listed

    @property
    def youngest_intact(self) -> SnapshotRow | None:
        """The intact row with the lowest age. To choose one for a restore, use `find_latest`."""
        return next((row for row in self.rows if row.is_intact), None)


def describe_cut_listing(nodes: Sequence[str]) -> str:
    """Return the note for the nodes in `Catalogue.cut`."""
    return _(
        "{hosts}: only the newest {count:,} files of the snapshot directory are listed",
        hosts=", ".join(nodes),
        count=MAX_FILES,
    )


def describe_listing_problems(problems: Sequence[tuple[str, str]]) -> str:
    """Return the `Catalogue.problems` as one text that names each place."""
    return join_text(
        "; ", (why if why.startswith(place) else format_text("{}: {}", place, why) for place, why in problems)
    )


def make_catalogue(
    files: Iterable[SnapshotCopy],
    best: LatestData | None = None,
    problems: Sequence[tuple[str, str]] = (),
    now: datetime | None = None,
) -> Catalogue:
    """Group files by content, sort by time and work out each row's loss. Without `now`, future times are accepted."""
    groups: dict[object, list[SnapshotCopy]] = {}
    for number, file in enumerate(files):
        key = (file.identity, file.state) if file.identity else number
        groups.setdefault(key, []).append(file)
    rows = [SnapshotRow(tuple(group)) for group in groups.values()]
    rows = [replace(row, is_from_future=row.time > (now or END_OF_TIME) + AHEAD) for row in rows]
    rows.sort(key=lambda row: (not row.is_from_future, row.time, row.revision, row.written, row.names[0]), reverse=True)
    latest = find_latest(rows)
    newest = latest.row if latest is not None and not latest.rivals else None
    done = tuple(replace(row, newest=row is newest, loss=estimate_restore_loss(row, best)) for row in rows)
    return Catalogue(done, best, tuple(problems))


def estimate_restore_loss(row: SnapshotRow, best: LatestData | None) -> RestoreLoss | None:
    """Return what restoring a row would lose compared with the best survivor. It is negative if the snapshot is ahead."""
    if best is None or row.is_from_other_cluster or row.state not in (SnapshotState.WHOLE, SnapshotState.UNCHECKED):
        return None
    revision = row.first_copy.revision
    revisions = None if revision is None or best.revision is None else best.revision - revision
    if revision is not None and revisions is not None and revision < best.raised <= revisions:
        revisions -= best.raised  # the snapshot predates the restore that bumped the revision
    minutes = None if best.written is None else round((best.written - row.time).total_seconds() / 60, 1)
    if revision is None or revisions is None:
        return RestoreLoss(None, minutes)
    return RestoreLoss(
        count_revisions_since(revision, revision + revisions, best.index - row.first_copy.index), minutes
    )


def list_files_called(catalogue: Catalogue, wanted: str) -> list[SnapshotCopy]:
    """Return the files that `NAME` or `NAME@NODE` stands for."""
    files = [file for row in catalogue.rows for file in row.files]
    name, at, node = wanted.rpartition("@")
    if at and node in {file.location for file in files}:
        files = [file for file in files if file.location == node]
    else:
        name = wanted
    called = [file for file in files if name in (file.name, strip_archive_suffix(file.name))]
    # A kept file answers to its old name only until a new file on its host takes that name.
    taken = {file.location for file in called}
    others = [file for file in files if file.location not in taken]
    return called + [file for file in others if name in (file.original_name, strip_archive_suffix(file.original_name))]


def select_snapshot(catalogue: Catalogue, wanted: str) -> SnapshotRow:
    """Return the row for a name or a hash. Raises InputError for none, and Refused if it is damaged.

    RKE takes a snapshot on every node, with one name and different contents. The name alone selects the one with the
    most data, which `SnapshotRow.first_copy` shows. `NAME@NODE` selects that node's.
    """
    called = set(list_files_called(catalogue, wanted))
    matching = [
        row
        for row in catalogue.rows
        if not called.isdisjoint(row.files) or (len(wanted) >= 8 and row.first_copy.identity.startswith(wanted))
    ]
    if not matching:
        raise InputError(
            _("there is no snapshot called {name}", name=wanted), hint=_suggest_similar_names(catalogue, wanted)
        )
    usable = (SnapshotState.WHOLE, SnapshotState.NOT_READ, SnapshotState.UNCHECKED)  # the last two are checked later
    whole = next((rows for state in usable if (rows := [row for row in matching if row.state is state])), None)
    if not whole:
        row = matching[0]
        raise Refused(
            _(
                "{name} is {state}: {reason}; nothing was changed",
                name=wanted,
                state=row.state.value,
                reason=row.first_copy.reason or row.first_copy.location,
            ),
            hint=_("`{snapshot_list}` shows which snapshots are intact"),
        )
    return max(whole, key=lambda row: (not row.is_from_other_cluster, row.revision, row.time))


def _suggest_similar_names(catalogue: Catalogue, name: str) -> str:
    if catalogue.cut:
        return _("{cut}. Give an older file as NODE:PATH", cut=describe_cut_listing(catalogue.cut))
    known = list(dict.fromkeys(known for row in catalogue.rows for known in row.names))
    near = difflib.get_close_matches(name, [*known, *(strip_archive_suffix(each) for each in known)], n=3)
    if near:
        return _("did you mean {suggestion}?", suggestion=join_text(_(" or "), dict.fromkeys(near)))
    return _("`{snapshot_list}` shows the available snapshots")
