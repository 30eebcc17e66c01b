"""Decide which members may start after an undo, and which starts first."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from fleetrecover.cluster.instances import noun_for
from fleetrecover.cluster.lineage import is_original
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.replica import EMPTY_REVISION, By, Replica, compare
from fleetrecover.cluster.run_data import moves
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.language import _


@dataclass(frozen=True)
class StartOrder:
    """The host to start first, if the order matters, and why the hosts in `not_these` are not started."""

    first: str | None = None
    not_these: Mapping[str, str] = field(default_factory=dict)


def who_starts(survey: Survey, run: str, todo: Sequence[NodeFacts]) -> StartOrder:
    """Decide which members start after an undo, so that no quorum can form without the committed data.

    A member without data would bootstrap a new cluster, or vote without the entries that it acknowledged. Members
    behind the best commit index are normal while they are a minority; if they could form a quorum, one of them has lost
    data. An instance with --force-new-cluster would drop every other member at each start.
    """
    disks = {node.name: _after(node, run) for node in survey.nodes if node.accessible}
    known = {name: disk for name, disk in disks.items() if disk is not None and disk.commit is not None}
    best = max(
        known,
        key=lambda name: (Replica.kept(known[name]).has_revisions, known[name].commit or 0, known[name].revision or 0),
        default=None,
    )
    held = _never_started(survey, run, todo, disks)
    if best is None:
        return StartOrder(None, held)
    leader, voters = Replica.kept(known[best]), known[best].voters
    wiped = _begun_anew(known)
    behind = [
        name
        for name, disk in known.items()
        if name not in wiped and not compare(leader, Replica.kept(disk), by=By.COMMIT).contained
    ]
    stay = [n for n in survey.healthy if ((run_dir := n.keep(run)) is None or not moves(n, run_dir))]
    without = [node.name for node in stay if node.name in (*behind, *wiped)]
    if without:
        beside = _(
            "{without} would keep serving without the writes of {best}, and it would follow them. Its restart policy "
            "is disabled. `fleetrecover diagnose` shows both sides",
            without=", ".join(without),
            best=best,
        )
        return StartOrder(None, {**{node.name: beside for node in todo}, **held})
    bare = _(
        "it has no writes, unlike {best}, and would vote for any other member. Its restart policy is disabled. ",
        best=best,
    )
    held |= {
        node.name: _("{bare}`fleetrecover recover` adds it back", bare=bare) for node in todo if node.name in wiped
    }
    forked = _(
        "its data has diverged from that of {best}, which would overwrite it. Its restart policy is disabled. "
        "`fleetrecover diagnose` shows both sides",
        best=best,
    )
    held |= {node.name: forked for node in todo if _would_be_overwritten(known.get(node.name), known[best])}
    forgetful = [name for name in disks if disks[name] is None or name in wiped]
    if voters and len(behind) + len(forgetful) >= quorum(len(voters)):
        lag = _(
            "its WAL ends before the commit index of {best}, and it could form a quorum without those entries. Its "
            "restart policy is disabled. `fleetrecover diagnose` shows both sides",
            best=best,
        )
        held |= {node.name: lag for node in todo if node.name in behind}
    return StartOrder(best, held)


def _never_started(
    survey: Survey, run: str, todo: Sequence[NodeFacts], disks: Mapping[str, KeptData | None]
) -> dict[str, str]:
    """Return why a host must stay stopped whatever the others have: it has no data, or has --force-new-cluster."""
    held = {
        node.name: _(
            "it had no data before the run, and would bootstrap an empty cluster. Its restart policy is disabled. "
            "`fleetrecover recover` adds it back"
        )
        for node in todo
        if disks.get(node.name) is None
    }
    held |= {
        node.name: _(
            "its {noun} has --force-new-cluster, so starting it would remove every other member. Its restart policy "
            "is disabled. `fleetrecover recover` adds it back",
            noun=noun_for(survey, node),
        )
        for node in todo
        if node.name not in held and _expels(node, run, disks.get(node.name))
    }
    return held


def _begun_anew(known: Mapping[str, KeptData]) -> frozenset[str]:
    """Return the hosts whose data has no write although another's has. Elections alone may have made their logs as long."""
    written = any(Replica.kept(disk).has_revisions for disk in known.values())
    return frozenset(name for name, disk in known.items() if written and disk.revision == EMPTY_REVISION)


def _would_be_overwritten(disk: KeptData | None, best: KeptData) -> bool:
    """Return whether the data has writes of another history, and its member would follow the cluster of `best`."""
    if disk is None or disk.differs is None or best.differs is not None or disk.cluster_id != best.cluster_id:
        return False
    return disk.voters & best.voters > {disk.member_id}  # a member that was reset alone accepts no other


def _expels(node: NodeFacts, run: str, disk: KeptData | None) -> bool:
    """Return whether an instance that ran before has --force-new-cluster, on data that may list other members."""
    run_dir = node.keep(run)
    forced = run_dir is not None and any(c.forced and c.id in run_dir.ran for c in node.containers)
    return forced and (disk is None or disk.member_id is None or disk.voters != {disk.member_id})


def _after(node: NodeFacts, run: str) -> KeptData | None:
    """Return the data that a node will have after the undo, or None. Unreadable data counts as present, with unknown
    values.
    """
    run_dir = node.keep(run)
    if run_dir is not None and run_dir.original:
        return next((data for data in run_dir.kept or () if is_original(data)), KeptData(run_dir.path))
    if run_dir is not None and run_dir.no_data:
        return None
    if node.data is None:
        return KeptData(_("its data directory, which could not be inspected"))
    if not node.data.has_member:
        return None
    log = node.log
    if log is None:
        return KeptData(node.data.path, node.db.revision if node.db else None)
    voters = log.configuration_at_end.voters
    revision = node.db.revision if node.db else None
    return KeptData(node.data.path, revision, log.last.index, log.commit, log.cluster_id, log.node_id, voters)
