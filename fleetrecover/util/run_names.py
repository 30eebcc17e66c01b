"""Find the run that an abbreviated id means, and abbreviate one."""

import difflib
from collections.abc import Collection
from datetime import UTC, datetime

from fleetrecover.errors import InputError
from fleetrecover.language import _


def short_run_id(run: str) -> str:
    """Return the end of a run's id, which every command accepts in its place.

    >>> short_run_id("r20260102T120000Z-ab12")
    'ab12'
    """
    end = run.rpartition("-")[2]
    return end if len(end) >= MIN_SUFFIX else run


def parse_run_start_time(run: str) -> datetime | None:
    """Return the time in a run's id; None if it has none.

    >>> parse_run_start_time("r20260102T120000Z-ab12").isoformat(), parse_run_start_time("r1")
    ('2026-01-02T12:00:00+00:00', None)
    """
    try:
        return datetime.strptime(run.partition("-")[0], "r%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    except ValueError:
        return None


LAST = "--last"
"""The run name that selects the latest eligible run."""
MIN_SUFFIX = 4
"""The minimum length of a suffix that names a run."""
NEAREST = 5


def match_run_id(wanted: str, runs: Collection[str], *, where: str) -> str:
    """Return the id in `runs` that `wanted` names: exactly, else as a prefix, else as a suffix of at least four
    characters.

    Raises InputError if none or several match. `where` says in that error where the runs were found.
    """
    known = sorted(runs)
    if not known and wanted == LAST:
        raise InputError(
            _("--last: there is no run {location}", location=where),
            hint=_("`{runs}` lists the runs that this workstation has seen"),
        )
    if not known:
        raise InputError(
            _("run {run} is not known: there is no run {location}", run=wanted, location=where),
            hint=_("`{runs}` lists them"),
        )
    if wanted == LAST:
        return known[-1]
    found = [run for run in known if run == wanted]
    found = found or [run for run in known if run.startswith(wanted)]
    if len(wanted) >= MIN_SUFFIX:
        found = found or [run for run in known if run.endswith(wanted)]
    if len(found) == 1:
        return found[0]
    if found:
        shown = ", ".join(found[-NEAREST:])
        raise InputError(
            _(
                "run {run} is ambiguous: it matches {count} runs {location}",
                run=wanted,
                count=len(found),
                location=where,
            ),
            hint=_("among them: {runs}", runs=shown),
        )
    near = ", ".join(find_similar_run_ids(wanted, known))
    raise InputError(
        _("run {run} is not known {location}", run=wanted, location=where),
        hint=_("closest matches: {suggestion}; `{runs}` lists them all", suggestion=near),
    )


def find_similar_run_ids(wanted: str, runs: Collection[str]) -> tuple[str, ...]:
    """Return the five most similar run ids, best first. The later run wins a tie."""

    def similarity(run: str) -> float:
        return max(difflib.SequenceMatcher(None, wanted, part).ratio() for part in (run, run[-len(wanted) :] or run))

    return tuple(sorted(sorted(runs, reverse=True), key=similarity, reverse=True)[:NEAREST])
