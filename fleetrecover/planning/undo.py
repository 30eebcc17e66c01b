"""PURE: from the survey to the steps that put everything back as it was before a run; and what a run's `clean` removes.

From any intermediate state, and from its own: what is back already needs no step. The order is what makes it safe: first
every etcd that the run had touched is stopped, on all nodes; then data is put back; only then are containers started. So
old data never runs beside the recovered cluster, with which it shares a cluster id. The member with the most data is started
first; who has no data, or has forgotten some so that several of them could begin a quorum of their own, is not started.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from fleetrecover.cluster.declared_dead import answers
from fleetrecover.cluster.distributions import server_directory
from fleetrecover.cluster.instances import called, noun_for
from fleetrecover.cluster.lineage import change_by
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import kind_of, moves, only_names
from fleetrecover.cluster.supervisors import cannot_hold, made_by_unit, units_of
from fleetrecover.commands.paths import DEFAULT_DATA, RunPaths
from fleetrecover.commands.restore import RestoreState
from fleetrecover.facts import RESTORE, Container, NodeFacts, RunDir, Survey, set_aside_by
from fleetrecover.planning.undo_safety import (
    StartOrder,
    left_behind,
    refuse_beside,
    refuse_fleeting,
    refuse_repair,
    refuse_younger,
    restored_change,
    who_starts,
)
from fleetrecover.planning.units import RELEASE, Units, aside_targets
from fleetrecover.runtime import remakes
from fleetrecover.steps import (
    ROLLING,
    BeginUndo,
    Fence,
    FenceTarget,
    MarkUndone,
    PutContainerBack,
    PutDataBack,
    RemoveOurs,
    Stage,
    StartStopped,
    Step,
    StopNeighbours,
    stage,
)


@dataclass(frozen=True)
class UndoPlan:
    """What `undo` would do.

    `written_since`: revisions that clients have made since the run's reset or restore, which the cluster loses by it; None
    where that cannot be known. `entries_since`: by how much the log has grown, in which leases, users and roles are that
    have no revision; None where that cannot be known. `gains`: by how many revisions what is put back is ahead of what serves.
    `agreed`: the undo was begun before, and the loss agreed to. `away` says why nodes of the run cannot be dealt with now;
    `gone` names containers that are no more; `held_back` those that are not started, as (node, container): why.
    `hides`: what it would leave behind, and `instead` what to do; both empty where nothing is.
    `serves_on`: only names are put back, and no etcd is stopped for it. `serving`: a member serves now. `silent`: the hosts
    that do not answer at all, where another one has a log to go on from without them.
    """

    run: str
    cluster: str
    survivor: str
    stages: tuple[Stage, ...]
    finished: bool
    written_since: int | None
    away: Mapping[str, str]
    gone: tuple[str, ...]
    kind: str = ""
    entries_since: int | None = None
    gains: int = 0
    agreed: bool = False
    held_back: Mapping[tuple[str, str], str] = field(default_factory=dict)
    serves_on: bool = False
    serving: bool = True
    silent: tuple[str, ...] = ()
    hides: str = ""
    instead: str = ""

    @property
    def blind(self) -> bool:
        """Whether it takes data out of which nobody knows what clients have written to it, and nobody has agreed to that."""
        return self.written_since is None and bool(self.stages) and not self.agreed

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes that it acts on."""
        return tuple(dict.fromkeys(step.node for part in self.stages for step in part.steps))

    @property
    def warnings(self) -> tuple[str, ...]:
        """What the operator must know before saying yes."""
        told = []
        what = "the restore" if self.kind == RESTORE else "the recovery"
        if self.written_since:
            told.append(
                f"{_revisions(self.written_since)} {'was' if self.written_since == 1 else 'were'} written since {what}: the "
                "cluster LOSES them by this; they stay on the disks of the nodes, in the run's directory, below withdrawn/"
            )
        elif self.written_since is None and self.stages:
            told.append(
                "it cannot be told what clients have written since: whatever it is, the cluster loses it by this"
            )
        if self.entries_since and self.stages:
            told.append(
                f"the log has grown by {self.entries_since} {'entry' if self.entries_since == 1 else 'entries'} since "
                f"{what}: leases, users and roles among them, which have no revision, are lost by this, too"
            )
        if self.gains and self.stages:
            told.append(
                f"what is put back is {_revisions(self.gains)} ahead of what serves: by this "
                + ("it comes back" if self.gains == 1 else "they come back")
            )
        works = self.finished and self.serving
        if works and self.kind == RESTORE:
            told.append(
                "the cluster works now; after this it is what it was before the restore, without quorum if it was so"
            )
        elif works and not self.serves_on:
            told.append("the cluster works now, and will be without quorum again after this")
        told += [f"{name} is left out: {why}" for name, why in self.away.items()]
        told += [f"{node}: {name} is not started: {why}" for (node, name), why in self.held_back.items()]
        return (*told, *self.losses)

    @property
    def losses(self) -> tuple[str, ...]:
        """The containers that cannot be put back, in words."""
        return tuple(
            f"{text} is gone and cannot be put back; its inspect is in the run's containers.json" for text in self.gone
        )


def _stages(survey: Survey, run: str, kind: str, todo: Sequence[NodeFacts], starting: StartOrder) -> list[Stage | None]:
    """What is done on the nodes `todo`, in order; None for a part in which there is nothing to do."""
    first, rest = _containers(survey, todo, run, starting)
    return [
        stage(
            "stop",
            "Stop what the run has started, and remove it",
            [
                [
                    BeginUndo(n.name, *where(n, run)),
                    *_hold(survey, n, run, starting),
                    *_quiet(survey, n, run, todo, kind),
                    *_stop(survey, n, run, starting),
                ]
                for n in todo
            ],
        ),
        stage("data", "Put the data back", [_data(survey, n, run) for n in todo]),
        stage("containers", "Put every etcd back", first),
        stage("containers-rest", "Start the others", rest),
        *_release(survey, run, todo, starting),
        stage("neighbours", "Start what had been stopped beside etcd", [_neighbours(survey, n, run) for n in todo]),
        stage("undone", "Mark the run as undone", [[MarkUndone(n.name, *where(n, run))] for n in todo]),
    ]


def make_undo(survey: Survey, run: str, states: Mapping[str, RestoreState] | None = None) -> UndoPlan:
    """Order the steps. `states` is what a restore has left on each node. Raises Refused where putting it back would do harm."""
    kept = {node.name: keep for node in survey.nodes if (keep := node.keep(run)) is not None}
    kind = kind_of(kept.values())
    refuse_younger(survey, run)
    refuse_repair(survey, run, kind)
    todo = [node for node in survey.nodes if node.name in kept and node.accessible and not kept[node.name].undone]
    if kind == Remedy.RESET:
        refuse_beside(survey, run, todo)
    for node in todo:
        refuse_fleeting(survey, node, kept[node.name])
    away = {node.name: why_away(node) for node in survey.nodes if not node.accessible}
    pinned = [keep.pin for keep in kept.values() if keep.pin]
    survivor = next((pin.survivor for pin in pinned if pin.kind == kind), "")
    gone = [
        f"{node.name}: {noun_for(survey, node)} {name}"
        for node in todo
        for name in _gone(survey, node, kept[node.name])
    ]
    # who runs on meanwhile is neither stopped nor started
    names = only_names(survey, run)
    starting = StartOrder() if names else who_starts(survey, run, todo)
    stages = _stages(survey, run, kind, todo, starting)
    change = restored_change(survey, kept, states or {}) if kind == RESTORE else change_by(survey, run, kind, todo)
    return UndoPlan(
        run=run,
        cluster=survey.fleet.cluster,
        survivor=survivor,
        stages=tuple(part for part in stages if part is not None),
        finished=any(keep.finished for keep in kept.values()),
        written_since=change.revisions,
        away=away,
        gone=tuple(gone),
        kind=kind,
        entries_since=change.entries,
        gains=change.gains,
        agreed=any(keep.undoing or keep.undone for keep in kept.values()),
        held_back={(node.name, name): why for node in todo for name, why in _held_back(node, run, starting).items()},
        serves_on=names,
        serving=bool(survey.healthy),
        silent=tuple(node.name for node in survey.nodes if not answers(node) and any(n.log for n in survey.nodes)),
        **left_behind(survey, run),
    )


def where(node: NodeFacts, run: str) -> tuple[RunPaths, str]:
    return RunPaths.of(node.data, run), node.data.real if node.data else DEFAULT_DATA


def why_away(node: NodeFacts) -> str:
    problem = node.cli_problem if node.reachable else node.problem
    return problem.message if problem else "it cannot be reached"


def _revisions(count: int) -> str:
    return f"{count} revision" if count == 1 else f"{count} revisions"


def _gone(survey: Survey, node: NodeFacts, keep: RunDir) -> list[str]:
    """The containers that are no more; one that a unit makes anew is not lost."""
    there = {container.id for container in node.containers}
    made = {about for unit, about in units_of(survey, node).values() if unit.to_run and remakes(unit, about)}
    return [name for cid, name in keep.names.items() if cid not in there and name not in made]


def _units(survey: Survey, run: str) -> Units:
    return Units(survey, run, lambda node: where(node, run))


def _hold(survey: Survey, node: NodeFacts, run: str, starting: StartOrder) -> list[Step]:
    """Before data is moved, the units that would start etcd on it are held, where the run does not hold them still."""
    return [*_units(survey, run).hold(node)] if _ends_units(node, run, starting) else []


def _ends_units(node: NodeFacts, run: str, starting: StartOrder) -> bool:
    """Whether the node's units are stopped: data is moved, or what runs there is not to, and they would start it again."""
    keep, held = node.keep(run), _held_back(node, run, starting)
    assert keep is not None
    left = any(c.running and keep.names.get(c.id, c.given_name) in held for c in node.containers)
    return moves(node, keep) or left


def _release(survey: Survey, run: str, todo: Sequence[NodeFacts], starting: StartOrder) -> list[Stage | None]:
    """Give the units back, that of the member with the most data first; who is not to be started stays held.

    One that runs all the while, since nothing was moved or held back there, is only let go.
    """
    units, stages = _units(survey, run), []
    for node in sorted(todo, key=lambda node: node.name != starting.first):
        keep = node.keep(run)
        moved = keep is not None and moves(node, keep)
        ended = moved or bool(_held_back(node, run, starting))
        runs = not ended and any(unit.active for unit, _ in units_of(survey, node).values())
        if runs or node.name not in starting.not_these:
            held = frozenset({node.name} if moved else ())
            lane = units.release(node, waits=node.name == starting.first, held=held)
            stages.append(stage(f"{RELEASE}-{node.name}", f"Give the units of {node.name} back", [lane]))
    return stages


def _ours(node: NodeFacts, run: str) -> list[Container]:
    return [c for c in node.containers if c.made_for is not None and c.made_by == run]


def _back(node: NodeFacts, container: Container, policy: str, *, runs: bool) -> bool:
    """Whether a container is as it is to be, and may stay so while the data is moved."""
    keep_name = next(keep.names[container.id] for keep in node.keeps if container.id in keep.names)
    return (container.name, container.restart_policy, container.running) == (keep_name, policy, runs)


def _quiet(survey: Survey, node: NodeFacts, run: str, todo: Sequence[NodeFacts], kind: str) -> list[Step]:
    """Before the data of a restore goes back, what lives by etcd is stopped: its watches must not see revisions go back."""
    kept = [(each, keep) for each in todo if (keep := each.keep(run)) is not None]
    if kind != RESTORE or not any(moves(*each) for each in kept):
        return []
    return [StopNeighbours(node.name, *where(node, run), (ROLLING, *survey.fleet.kubernetes.restart))]


def _stop(survey: Survey, node: NodeFacts, run: str, starting: StartOrder) -> list[Step]:
    """Stop what runs on data that is moved, what did not run before, and what is not to run afterwards."""
    keep, held = node.keep(run), _held_back(node, run, starting)
    assert keep is not None
    paths, data = where(node, run)
    steps: list[Step] = []
    ours = _ours(node, run)
    if ours:
        steps.append(RemoveOurs(node.name, paths, data, tuple(c.name for c in ours)))
    if _ends_units(node, run, starting):
        units = _units(survey, run)
        steps += units.stop(node, units.aside(node))
    targets = [
        FenceTarget(c.id, c.name, _aside(keep, paths, c), c.state == "paused")
        for c in node.containers
        if c.id in keep.names
        and not c.vanishes  # its unit ends it
        and (started(survey, node, keep, c) or (c.armed and (keep.names[c.id] in held or moves(node, keep))))
    ]
    targets += aside_targets(paths, node, _made_meanwhile(node, keep))
    if targets:
        steps.append(Fence(node.name, paths, data, tuple(targets)))
    return steps


def _newcomers(node: NodeFacts, keep: RunDir) -> list[Container]:
    """What somebody else has made since the run began, and that stays when it is stopped.

    What a unit makes anew at each start is none: it stands for the one that the run has seen, and ends with its unit.
    """
    return [
        c
        for c in node.containers
        if c.id not in keep.names and c.made_by != keep.run and not c.vanishes and not made_by_unit(node, c)
    ]


def _made_meanwhile(node: NodeFacts, keep: RunDir) -> list[Container]:
    """The newcomers that stand where the node's own containers go, or run on the data."""
    return [c for c in _newcomers(node, keep) if c.name in keep.names.values() or (c.armed and moves(node, keep))]


def _stand_ins(node: NodeFacts, keep: RunDir) -> dict[str, Container]:
    """What was made anew in the place of a container that is gone, by the id of that one: it is the node's own now.

    It resets nothing, and has the name; or else it is the youngest that had it until this run, or its undo, set it aside.
    """
    new = sorted((c for c in _newcomers(node, keep) if not c.forced), key=lambda c: c.created)
    named = {c.given_name: c for c in new if set_aside_by(c.name) == keep.run}
    named |= {c.name: c for c in new}
    there, was = {c.id for c in node.containers}, {name: cid for cid, name in keep.names.items()}
    return {cid: named[name] for name, cid in was.items() if cid not in there and name in named}


def started(survey: Survey, node: NodeFacts, keep: RunDir, container: Container) -> bool:
    """Whether it runs now and did not when the run began, and no unit that ran then has started it since."""
    names = (container.name, container.kept_name)
    by_unit = any(unit.to_run and about in names for unit, about in units_of(survey, node).values())
    return container.running and container.id not in keep.ran and not by_unit


def _aside(keep: RunDir, paths: RunPaths, container: Container) -> str:
    """A name under which nothing finds it while its data is moved."""
    return container.name if container.kept_name else paths.kept_name(keep.names[container.id])


def _data(survey: Survey, node: NodeFacts, run: str) -> list[Step]:
    keep = node.keep(run)
    assert keep is not None
    return [PutDataBack(node.name, *where(node, run), server_directory(survey, node))] if moves(node, keep) else []


def _containers(
    survey: Survey, todo: Sequence[NodeFacts], run: str, starting: StartOrder
) -> tuple[list[list[Step]], list[list[Step]]]:
    """The lanes of the containers: first who is not started, and the member with the most data; then the others."""
    first: list[list[Step]] = []
    rest: list[list[Step]] = []
    for node in todo:
        steps = _put_back(survey, node, run, starting)
        waits = starting.first not in (None, node.name) and any(step.start for step in steps)
        (rest if waits else first).append(list(steps))
    return first, rest


def _put_back(survey: Survey, node: NodeFacts, run: str, starting: StartOrder) -> list[PutContainerBack]:
    keep = node.keep(run)
    assert keep is not None
    paths, data = where(node, run)
    moved, held = moves(node, keep), _held_back(node, run, starting)
    # what a unit starts, or makes anew, is left to it: `_release` starts the unit
    by_unit = {about for unit, about in units_of(survey, node).values() if unit.to_run and not cannot_hold(node, unit)}
    by_unit -= held.keys()
    steps = []
    for c in node.containers:
        if c.id not in keep.names:
            continue
        name = keep.names[c.id]
        ran = c.id in keep.ran and name not in held and name not in by_unit
        policy = "no" if name in held else keep.policies.get(c.id, "no")
        if moved or not _back(node, c, policy, runs=c.running if name in by_unit else ran):
            wait = ran and node.name == starting.first
            steps.append(PutContainerBack(node.name, paths, data, c.id, name, policy, ran, wait))
    for old, c in _stand_ins(node, keep).items():
        name = keep.names[old]
        ran = old in keep.ran and name not in held
        policy = "no" if name in held else keep.policies.get(old, "no")
        wait = ran and node.name == starting.first
        steps.append(PutContainerBack(node.name, paths, data, c.id, name, policy, ran, wait))
    return steps


def _held_back(node: NodeFacts, run: str, starting: StartOrder) -> dict[str, str]:
    """The containers of the node that ran before the run and are not started, by the name they had, and why."""
    keep, why = node.keep(run), starting.not_these.get(node.name)
    if why is None:
        return {}
    assert keep is not None
    # one that was made anew under its name stands for one that is gone
    there = {keep.names.get(c.id) for c in node.containers} | {keep.names[old] for old in _stand_ins(node, keep)}
    return {name: why for cid, name in keep.names.items() if cid in keep.ran and name in there}


def _neighbours(survey: Survey, node: NodeFacts, run: str) -> list[Step]:
    return [StartStopped(node.name, *where(node, run), (*survey.fleet.kubernetes.restart, ROLLING))]


def remains(survey: Survey, run: str, held_back: Collection[tuple[str, str]] = ()) -> list[str]:
    """What is not as it was before the run, by a fresh survey; empty when `undo` is complete on every node it can see.

    The containers `held_back` have no restart policy, so that nothing starts them.
    """
    wrong: list[str] = []
    for node in survey.nodes:
        keep = node.keep(run)
        if keep is None or not node.accessible:
            continue
        wrong += [f"{node.name}: {called(survey, node, c)} of the run is still there" for c in _ours(node, run)]
        own = {c.id: c for c in node.containers if c.id in keep.names} | _stand_ins(node, keep)
        for old, container in own.items():
            name = keep.names[old]
            was = (name, "no" if (node.name, name) in held_back else keep.policies.get(old, "no"))
            now = (container.name, container.restart_policy)
            if was != now:
                wrong.append(
                    f"{node.name}: {called(survey, node, container)}, restart {now[1]}, was {was[0]}, restart {was[1]}"
                )
            elif started(survey, node, keep, replace(container, id=old)):
                wrong.append(f"{node.name}: {noun_for(survey, node)} {name} runs, and did not before the run")
        if keep.original:
            wrong.append(f"{node.name}: its original data still lies in {keep.path}")
        if keep.parted:
            wrong.append(f"{node.name}: the WAL of its data still lies aside, of run {run}")
        if keep.no_data and node.has_member and not keep.ran:
            wrong.append(f"{node.name}: it had no data, and has some now")
    return wrong
