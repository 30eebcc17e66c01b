"""The exact space that a copy or new data needs, given what a run already has on the disk."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Proof, RunDir, WorkDir
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.data_layout import require_movable_data
from fleetrecover.planning.space import (
    JOIN_MARGIN,
    SPACE_MARGIN,
    extra_bytes_for_wal_copy,
    needs_work_dir_backup,
    plan_reflink_probe,
    size_working_copy,
    why_no_space_to_join,
    work_dir_backup_step,
)
from tests.fakes.logs import log
from tests.fakes.recovery import RUN
from tests.fakes.surveys import database, node, survey

SIZE, LOG, M = 10**9, 10**8, SPACE_MARGIN
WORK = WorkDir("/spare", "/spare", 10**10)
PROOF = Proof(30, 7, 0, 1, 9, "3.4.23")


def room(*nodes: NodeFacts, work: WorkDir | None = None) -> PlanContext:
    seen, wish = survey(*nodes), RecoverOptions()
    return PlanContext.from_diagnosis(
        survey=seen, run=RUN, started="t", tool="", diagnosis=diagnose(seen, wish), options=wish, work_dir=work
    )


def disk(space: int, keep: RunDir | None = None, **data: Any) -> NodeFacts:
    """Return a host with `SIZE` bytes of data and `space` bytes free."""
    found = node(1, log(1, [(2, 20)]), run_dirs=(keep,) if keep else ())
    assert found.data is not None
    return replace(found, data=replace(found.data, **({"size": SIZE, "free": space} | data)))


def its(**parts: Any) -> RunDir:
    return RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", None, containers=True, **parts)


SHARED: dict[str, Any] = {"wal": "/w", "wal_size": LOG, "wal_shared": True}
APART: dict[str, Any] = {"wal": "/w", "wal_size": LOG, "wal_free": 10**10}


@pytest.mark.parametrize(
    ("least", "keep", "data", "size"),
    [
        (SIZE + M, None, {}, SIZE),
        (SIZE + M, its(), {}, SIZE),
        (2 * SIZE + M, its(original=True, bytes=2 * SIZE), {}, 2 * SIZE),
        (SIZE + M, its(original=True, bytes=2 * SIZE, elsewhere_bytes=9), {}, SIZE),
        (SIZE + M, its(bytes=2 * SIZE), {}, SIZE),
        (SIZE - 700 + M, its(partial=True, bytes=700), {}, SIZE),
        (SIZE - 700 + M, its(work=True, bytes=700), {}, SIZE),
        (SIZE - 700 + M, its(booted=True, bytes=800, wal_bytes=100), {}, SIZE),
        (SIZE + M, its(reset=True, bytes=700), {}, SIZE),
        (SIZE + LOG + M, None, SHARED, SIZE),
        (SIZE + M, None, APART, SIZE),
    ],
    ids=[
        "nothing of a run",
        "only a record",
        "what is kept is more",
        "kept elsewhere",
        "kept, and not the original",
        "a copy is begun",
        "a copy is there",
        "a copy was started",
        "it is reset already",
        "a log on the same disk",
        "a log on another disk",
    ],
)
def test_a_copy_needs_its_size_plus_a_wal_segment_minus_any_earlier_copy(
    least: int, keep: RunDir | None, data: dict[str, Any], size: int
) -> None:
    enough, short = disk(least, keep, **data), disk(least - 1, keep, **data)
    assert size_working_copy(room(enough), enough) == (size, False)
    with pytest.raises(Refused, match="the copy of its data needs") as caught:
        size_working_copy(room(short), short)
    assert ("`fleetrecover undo` first" in (caught.value.hint or "")) is (keep is not None and keep.original)


def test_the_refusal_states_the_space_needed_and_the_space_free() -> None:
    for data, need in (({}, "1,067"), (SHARED, "1,167")):
        there = disk(10**8, **data)
        with pytest.raises(Refused, match=f"needs {need} MB, only 100 MB are free") as caught:
            size_working_copy(room(there), there)
        assert f"with {need} MB free: --work-dir" in (caught.value.hint or "")


def test_an_installed_wal_needs_no_more_space() -> None:
    full = APART | {"wal_free": 0}
    done, begun = disk(0, its(original=True, proof=PROOF), **full), disk(0, its(original=True), **full)
    assert extra_bytes_for_wal_copy(room(done), done) == 0
    with pytest.raises(Refused, match="the copy of its WAL needs 167 MB"):
        extra_bytes_for_wal_copy(room(begun), begun)


@pytest.mark.parametrize(
    ("data", "keep", "why"),
    [
        ({}, None, ""),
        ({"inner": ("member/wal is a link",)}, None, "member/wal is a link, so a move or copy would be incomplete"),
        ({"inner": ("member/wal is a link",)}, its(), "member/wal is a link"),
        ({"inner": ("member/wal is a link",)}, its(original=True), ""),
        (APART | {"wal_mount": True}, None, "its WAL directory /w is a mount point"),
        (APART | {"wal_mount": True}, its(original=True), ""),
    ],
)
def test_data_with_links_or_mount_points_is_refused_unless_it_is_already_backed_up(
    data: dict[str, Any], keep: RunDir | None, why: str
) -> None:
    there = disk(0, keep, **data)
    if not why:
        require_movable_data(room(there), there)
        return
    with pytest.raises(Refused, match=why) as caught:
        require_movable_data(room(there), there)
    assert ("without links" in (caught.value.hint or "")) is ("inner" in data)


@pytest.mark.parametrize(
    ("least", "keep", "data"),
    [
        (2 * M, None, {}),
        (2 * M - 700, its(partial=True, bytes=700), {}),
        (2 * LOG + 2 * M, None, SHARED),
        (LOG + 2 * M, None, APART),
        (SIZE + M, its(partial=True, elsewhere="/spare/r1/original"), {}),
    ],
    ids=[
        "log and data together",
        "a copy is begun",
        "a log on the same disk",
        "a log on another disk",
        "from elsewhere",
    ],
)
def test_a_reflink_copy_needs_two_segments_plus_the_parts_that_cannot_be_reflinked(
    least: int, keep: RunDir | None, data: dict[str, Any]
) -> None:
    """Data on another filesystem cannot be reflinked."""
    enough, short = disk(least, keep, filesystem="xfs", **data), disk(least - 1, keep, filesystem="xfs", **data)
    shares = keep is None or keep.elsewhere is None
    assert size_working_copy(room(enough), enough) == (SIZE, shares)
    assert [step.code for step in plan_reflink_probe(room(enough), enough)] == ["ProbeReflink"] * shares
    with pytest.raises(Refused):
        size_working_copy(room(short), short)


@pytest.mark.parametrize(
    ("keep", "asks"),
    [
        (None, True),
        (its(), True),
        (its(partial=True), True),
        (its(original=True), False),
        (its(reset=True), False),
        (its(work=True), False),
        (its(original=True, proof=PROOF), False),
    ],
    ids=["nothing", "a record", "a part of a copy", "moved", "reset", "copied", "in place"],
)
def test_reflink_support_is_probed_only_while_space_is_short_and_the_copy_is_pending(
    keep: RunDir | None, asks: bool
) -> None:
    short = disk(2 * M, keep, filesystem="btrfs")
    assert bool(plan_reflink_probe(room(short), short)) is asks
    assert plan_reflink_probe(room(short, work=WORK), short) == [], "nothing is copied there"
    enough = disk(SIZE + M, keep, filesystem="btrfs")
    assert plan_reflink_probe(room(enough), enough) == []


@pytest.mark.parametrize(
    ("keep", "without", "named"),
    [
        (None, False, True),
        (its(), False, True),
        (its(original=True), False, False),
        (its(elsewhere="/spare/x"), True, True),
        (its(elsewhere="/spare/x", original=True), True, True),
        (its(elsewhere="/spare/x", partial=True), False, False),
        (its(elsewhere="/spare/x", work=True), False, False),
        (its(elsewhere="/spare/x", booted=True), False, False),
        (its(elsewhere="/spare/x", reset=True), False, False),
        (its(elsewhere="/spare/x", proof=PROOF), False, False),
    ],
)
def test_the_work_directory_is_used_until_the_copy_exists(keep: RunDir | None, without: bool, named: bool) -> None:
    """A run that began with --work-dir keeps using it, and an existing backup is not moved."""
    there, bare = disk(0, keep), disk(0, keep, has_member=False)
    assert (
        needs_work_dir_backup(room(there), there, keep),
        needs_work_dir_backup(room(there, work=WORK), there, keep),
    ) == (
        without,
        named,
    )
    assert not needs_work_dir_backup(room(bare, work=WORK), bare, keep)


@pytest.mark.parametrize(
    ("least", "at", "data"),
    [
        (SIZE + JOIN_MARGIN, "free", {}),
        (SIZE + JOIN_MARGIN, "free", SHARED),
        (SIZE, "free", APART),
        (JOIN_MARGIN, "wal_free", APART | {"free": SIZE}),
    ],
    ids=["together", "a log on the same disk", "a log on another disk", "that other disk"],
)
def test_new_data_must_fit_beside_the_old(least: int, at: str, data: dict[str, Any]) -> None:
    chief = node(2, log(2, [(2, 20)]), db=replace(database(9), size=SIZE))
    enough, short = disk(0, None, **(data | {at: least})), disk(0, None, **(data | {at: least - 1}))
    site = room(enough, chief)
    assert why_no_space_to_join(site, enough, chief) is None
    assert "the new data needs" in (why_no_space_to_join(site, short, chief) or "")
    assert why_no_space_to_join(site, short, replace(chief, db=None)) is None, "nobody knows how much it is"
    assert why_no_space_to_join(site, disk(0, None, has_member=False, **(data | {at: least - 1})), chief), (
        "an empty host too"
    )


@pytest.mark.parametrize(
    ("free", "wal", "work", "why"),
    [
        (M + LOG - 1, APART, WORK, "even with --work-dir, the data directory needs 167 MB free"),
        (M + 2 * LOG - 1, SHARED, WORK, "even with --work-dir, the data directory needs 267 MB free"),
        (M + 2 * LOG, SHARED, WORK, ""),
        (M + LOG, APART, replace(WORK, free=SIZE + M - 1), "1,067 MB are needed, only 1,067 MB are free there"),
        (M + LOG, APART, replace(WORK, free=SIZE + M, real="/var/lib/etcd"), "inside the data directory"),
        (M + LOG, APART, replace(WORK, free=SIZE + M, real="/var/lib/etcd-spare"), ""),
    ],
)
def test_a_work_directory_must_fit_the_data_and_the_data_disk_still_needs_a_free_segment(
    free: int, wal: dict[str, Any], work: WorkDir, why: str
) -> None:
    there = disk(free, **wal)
    site = room(there, work=work)
    if why:
        with pytest.raises(Refused, match=why):
            work_dir_backup_step(site, there, None, site.run_paths(there), "/var/lib/etcd")
        return
    step = work_dir_backup_step(site, there, None, site.run_paths(there), "/var/lib/etcd")
    assert (step.work, step.need) == (work.real, SIZE)
    begun = work_dir_backup_step(
        site, there, its(elsewhere=f"/other/{RUN}/original"), site.run_paths(there), "/var/lib/etcd"
    )
    assert begun.work == "/other", "the run has chosen its place"


def test_an_empty_wal_directory_takes_no_space() -> None:
    one = disk(SIZE + M, wal="/w", wal_shared=True)
    assert size_working_copy(room(one), one) == (SIZE, False)
