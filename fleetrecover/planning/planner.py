"""PURE: from the survey and the wish to the ordered steps that remain.

The plan is always made from what the nodes show, never from a saved position: where a run was interrupted, only what is
missing comes out. Its invariants, checked by `check_plan` after each making:

- the force flag is only on a container without network and without a restart policy;
- a node's data is moved aside before anything is written in its place, and the survivor's copy is made from what was
  moved aside; or, with --work-dir, the data is kept by a copy that was compared, and then serves as the working copy;
- nobody is added before the survivor has been started, and members are added one at a time, in the inventory's order;
- a reset never comes with a node that is neither fenced nor declared dead.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.instances import own_container, true_policy
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import superseded
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.facts import RESEED, Definition, NodeFacts, Survey, WorkDir
from fleetrecover.planning.election import candidate, electable
from fleetrecover.planning.fingerprint import fingerprint
from fleetrecover.planning.guards import check_plan, refusal
from fleetrecover.planning.methods.registry import TimeEstimates, method_of
from fleetrecover.planning.methods.reseed import ReseedStages
from fleetrecover.planning.methods.reseed_preflight import ReseedSpec, reseeding, size_of
from fleetrecover.planning.methods.reset import Resetting
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.repair import Repairing
from fleetrecover.runtime import FENCES_FROM, runtime_of
from fleetrecover.steps import AwaitQuorum, FinishRun, Stage, Step, stage


def make_plan(
    survey: Survey,
    diagnosis: Diagnosis,
    wish: RecoverOptions,
    *,
    run: str,
    started: str,
    tool: str = "",
    work: WorkDir | None = None,
) -> Plan:
    """Order the steps that remain. `run` is used unless the nodes show an open run; `started` in ISO 8601.

    `work` is the wish's work directory as it is on the survivor's node.

    Raises Refused where nothing safe can be done, Unsupported where a container cannot be reproduced.
    """
    if diagnosis.remedy is Remedy.BLOCKED:
        raise Refused(diagnosis.why)
    wish = resolved(survey, wish)
    for node in survey.nodes:
        rt = runtime_of(survey.fleet, node.host)
        why = rt.cannot_fence(node.cli_version) if node.cli_version is not None else ""
        if why:
            raise Unsupported(
                f"{node.name}: {why}; nothing was changed",
                hint=f"these can: {FENCES_FROM}",
            )
    known = diagnosis.open_run
    if known is not None and diagnosis.remedy is Remedy.RESET and known.kind == Remedy.REPAIR and known.run != run:
        # a run that only changed a living membership and one that resets are taken back differently: they get two ids
        survey, diagnosis, known = superseded(survey, known.run), replace(diagnosis, open_run=None), None
    maker = Maker(
        survey=survey,
        diagnosis=diagnosis,
        wish=wish,
        run=known.run if known else run,
        started=known.started if known else started,
        tool=tool,
        work=work,
    )
    plan = maker.plan()
    check_plan(survey.fleet, plan)
    forbids = refusal(survey, plan.steps)
    if forbids is not None:
        raise Refused(f"{forbids.message}; nothing was changed", hint=forbids.advice or None)
    return plan


def made_like(survey: Survey, node: NodeFacts, model: NodeFacts) -> Definition:
    """A definition for a host that has no etcd, after another's. Raises Unsupported for one that cannot be reproduced."""
    maker = Maker(
        survey=survey, run="", started="", tool="", diagnosis=diagnose(survey, RecoverOptions()), wish=RecoverOptions()
    )
    return maker.join_spec(node, model)[0]


@dataclass(kw_only=True)
class Maker(Resetting, Repairing):
    """Makes one plan; `reseed_plan` uses it, too."""

    def within(self, survivor: str) -> str:
        """The program of which the survivor's etcd is a part, as k3s; empty where it is on its own."""
        node = self.survey.node(survivor)
        own = own_container(self.survey, node)
        return self.rt(node).within(own.spec) if own is not None and own.spec is not None else ""

    def plan(self) -> Plan:
        remedy = self.diagnosis.remedy
        choice = self.diagnosis.choice
        survivor: str | None = None
        stages: list[Stage | None] = []
        joins: list[str] = []
        open_run = self.open_run
        if remedy is Remedy.RESET and choice is not None:
            pinned = open_run is not None and open_run.pinned and open_run.kind == Remedy.RESET
            survivor = open_run.survivor if open_run is not None and pinned else choice.survivor
            found = reseeding(self.survey, self.wish, survivor)
            chief = self.survey.node(survivor)
            heirs = len(found.heirs) if isinstance(found, ReseedSpec) else 1
            ways = TimeEstimates(
                chief.db.size if chief.db is not None else 0, heirs, size_of(chief.log) if chief.log else 0
            )
            self.method = method_of(self.wish, open_run, found, ways, self.within(survivor))
            if ways.large and not pinned:
                self.notes.append(ways.told())
            if self.method.name == RESEED:
                self.refuse_work_dir()
                stages, joins = ReseedStages(self, survivor).stages(found)
            else:
                stages, joins = self.reset(survivor)
        elif remedy is Remedy.START:
            stages = self.start()
        elif remedy in (Remedy.REPAIR, Remedy.FINISH):
            # a run that only repairs has none, and that of another inventory may be none of these hosts
            if open_run and any(node.name == open_run.survivor for node in self.survey.nodes):
                survivor = open_run.survivor
            stages, joins = self.repair(survivor)
        closing = None
        if remedy is not Remedy.NONE:
            stages = self.around_units(stages)
            closed = [node for node in self.nodes() if self.to_close(node, stages)]
            lanes = [[*self.rolling_again(n), FinishRun(n.name, self.paths(n), self.data(n))] for n in closed]
            closing = stage("finish", "Close the run", lanes)
        return Plan(
            run=self.run,
            cluster=self.survey.fleet.cluster,
            remedy=remedy,
            survivor=survivor,
            stages=tuple(part for part in stages if part is not None),
            closing=closing,
            notes=tuple(self.notes),
            joins=tuple(joins),
            left_out=dict(self.left_out),
            resumed=self.open_run is not None,
            dead=tuple(sorted(self.wish.dead)),
            method=self.method,
            undoable=self.pin(survivor).kind == Remedy.RESET or self.names_only,
        )

    def start(self) -> list[Stage | None]:
        """Enough members have all their data: start them as they are and let Raft elect."""
        lanes: list[list[Step]] = []
        for name in self.diagnosis.startable:
            node = self.survey.node(name)
            lanes.append([*self.open(node, None), *self.start_own(node, waits_for="nothing")])
        names = self.diagnosis.startable
        first = electable(self.survey, names)
        term = first.log.hard_state.term if first.log is not None else 0
        votes = candidate(self.survey, first, term, names)
        wait = AwaitQuorum(first.name, self.paths(first), self.data(first), names, candidate=votes)
        others = [n for n in self.survey.nodes if n.name not in names and n.accessible and not self.dead(n)]
        # one without what it has acknowledged would vote for whoever starts first, and not for the one that has the data
        amiss, rest = [node for node in others if node.living], [node.name for node in others]
        stopping, called = [[*self.open(node, None), *self.fence(node)] for node in amiss], [n.name for n in amiss]
        they = "it" if len(called) == 1 else "they"
        if rest:
            are = "is" if len(rest) == 1 else "are"
            self.notes.append(
                f"when quorum stands, {', '.join(rest)} {are} looked at again and repaired member by member"
            )
        return [
            stage("still", f"Stop {', '.join(called)} first: {they} could vote without the data", stopping, called),
            stage("start", "Start the members that have their data", lanes, essential=names),
            stage("quorum", "Wait for a leader", [[wait]], essential=names),
        ]


__all__ = ["Plan", "check_plan", "fingerprint", "make_plan", "true_policy"]
