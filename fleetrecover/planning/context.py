"""The inputs of one plan, and what the planners collect while they build it."""

from dataclasses import dataclass, field

from fleetrecover.cluster.instances import own_instance_name
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.obstacles import must_skip_idle_unwritable_host
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import RESEED, NodeFacts, RunDir, Survey, WorkDir
from fleetrecover.language import _
from fleetrecover.planning.plan import LeftOutReason, Method, RevisionChange
from fleetrecover.planning.recovery.methods.estimates import Link
from fleetrecover.runtime import Runtime, runtime_of
from fleetrecover.shell.paths import DEFAULT_DATA, RunPaths
from fleetrecover.survivor.loss import LossWindow


@dataclass(kw_only=True)
class PlanContext:
    """The first argument of every planner function. A context is used for one plan only."""

    survey: Survey
    run: str
    started: str  # ISO 8601
    tool: str  # the version of fleetrecover, for the run manifest
    options: RecoverOptions = field(default_factory=RecoverOptions)
    members: tuple[ClusterMember, ...] = ()
    remedy: Remedy = Remedy.NONE  # NONE in a restore
    open_run: ActiveRun | None = None  # the run that this plan resumes
    work_dir: WorkDir | None = None  # --work-dir as found on the survivor's host
    link: Link = field(default_factory=Link)
    loss_window: LossWindow | None = None
    was_available: bool = False  # a member serves, although `survey` may show it as fenced

    # Decided or collected during planning.
    survivor: str | None = None
    method: Method | None = None
    revision: RevisionChange | None = None
    names_only: bool = False  # the plan only gives instances their names back
    notes: list[str] = field(default_factory=list)
    switched_over: set[str] = field(default_factory=set)  # hosts whose own instance takes over before promotion
    left_out: dict[str, str] = field(default_factory=dict)
    left_out_reasons: dict[str, LeftOutReason] = field(default_factory=dict)

    @classmethod
    def from_diagnosis(
        cls,
        survey: Survey,
        diagnosis: Diagnosis,
        options: RecoverOptions,
        *,
        run: str,
        started: str,
        tool: str,
        work_dir: WorkDir | None = None,
        link: Link | None = None,
    ) -> PlanContext:
        """Return the context for recovering a diagnosed cluster."""
        active = diagnosis.open_run
        return cls(
            survey=survey,
            run=run,
            started=started,
            tool=tool,
            options=options,
            members=diagnosis.members,
            remedy=diagnosis.remedy,
            open_run=active if active is not None and active.run == run else None,
            work_dir=work_dir,
            link=link or Link(),
            loss_window=diagnosis.loss_window(survey),
        )

    @property
    def reachable_nodes(self) -> list[NodeFacts]:
        """The nodes on which steps can run."""
        return [
            node
            for node in self.survey.nodes
            if node.is_accessible and not must_skip_idle_unwritable_host(node, self.run)
        ]

    @property
    def rebuilds_cluster(self) -> bool:
        """Whether the cluster is rebuilt from one member's data, by any method."""
        return self.remedy is Remedy.RESET

    @property
    def reseeds_cluster(self) -> bool:
        return self.method is not None and self.method.name == RESEED

    @property
    def stays_available(self) -> bool:
        """Whether the cluster stays available during the run."""
        return self.remedy in (Remedy.REPAIR, Remedy.FINISH)

    @property
    def revision_bump(self) -> int:
        """By how much the survivor's revision is raised; 0 if it is not."""
        return self.revision.bump if self.revision is not None else 0

    @property
    def survivor_node(self) -> NodeFacts:
        """The node whose data the cluster is rebuilt from. A recovery method always has one."""
        assert self.survivor is not None
        return self.survey.node(self.survivor)

    def instance_name(self, node: NodeFacts) -> str:
        """Return the name of the node's own etcd container or unit."""
        return own_instance_name(self.survey, node)

    def data_dir(self, node: NodeFacts) -> str:
        """Return the node's data directory, with links resolved."""
        return node.data.real if node.data else DEFAULT_DATA

    def run_paths(self, node: NodeFacts) -> RunPaths:
        return RunPaths.from_data_dir(node.data, self.run)

    def step_location(self, node: NodeFacts) -> tuple[str, RunPaths, str]:
        """Return the first three arguments of every step: host, run paths and data directory."""
        return node.name, self.run_paths(node), self.data_dir(node)

    def runtime(self, node: NodeFacts) -> Runtime:
        return runtime_of(self.survey.fleet, node.host)

    def run_dir(self, node: NodeFacts) -> RunDir | None:
        """Return this run's directory on the node, if it exists."""
        return node.run_dir(self.run)

    def is_dead(self, node: NodeFacts) -> bool:
        return node.name in self.options.dead

    def has_installed_data(self, node: NodeFacts) -> bool:
        """Return whether this run has already put the verified data in place on the survivor."""
        return is_reset_copy_installed(node, self.run)

    def leave_out(self, node: NodeFacts, reason: LeftOutReason, message: str) -> None:
        """Record that the plan does not make the host a member."""
        self.left_out[node.name] = message
        self.left_out_reasons[node.name] = reason

    def leave_out_if_absent(self, node: NodeFacts) -> bool:
        """Leave the host out if it is declared dead or unreachable, and return whether it was."""
        if self.is_dead(node):
            self.leave_out(node, LeftOutReason.DECLARED_DEAD, _("declared dead"))
        elif not node.is_accessible:
            self.leave_out(
                node, LeftOutReason.UNREACHABLE, node.problem.message if node.problem else _("not reachable")
            )
        else:
            return False
        return True
