"""End the restart delay of the control plane, once etcd serves. A failure here never fails the recovery."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from fleetrecover.apply.driver import Driver
from fleetrecover.facts import Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.kubernetes import Delayed, read_delayed_components
from fleetrecover.steps import Stage, StartDelayed


@dataclass
class ControlPlaneStarter:
    """Runs the `control_plane` stage of a run's plans, on the hosts where a component waits.

    Each host gets one attempt. A component that exits again has a fault that another start does not cure.
    """

    build_driver: Callable[[Survey], Driver]
    failed: dict[str, Delayed] = field(default_factory=dict)  # what was waiting on the hosts where the attempt failed
    _steps: dict[str, StartDelayed] = field(default_factory=dict)
    _attempted: set[str] = field(default_factory=set)
    _latest: tuple[Survey, Stage] | None = None

    def add_plan(self, survey: Survey, plan: Plan) -> None:
        """Allow what a plan names, in addition to what the run's earlier plans have named."""
        if plan.control_plane is not None:
            self._steps |= {step.node: step for step in plan.control_plane.steps if isinstance(step, StartDelayed)}
            self._latest = survey, plan.control_plane

    @property
    def remaining_hosts(self) -> frozenset[str]:
        """The hosts that a plan names, and that have not had their attempt."""
        return frozenset(self._steps.keys() - self._attempted)

    def start_delayed(self, hosts: Collection[str]) -> None:
        """Start the components that wait on these hosts, whose members must serve."""
        names = sorted(self.remaining_hosts.intersection(hosts))
        if not names or self._latest is None:
            return
        survey, stage = self._latest
        driver = self.build_driver(survey)
        found = probe_hosts(
            map(driver.host, names),
            lambda host: driver.try_run_probe(host.name, read_delayed_components(self._steps[host.name].names)),
        )
        waiting = {name: each for name, each in found.items() if isinstance(each, Delayed) and each.names}
        if not waiting:
            return
        self._attempted.update(waiting)
        failures = driver.run_stage(replace(stage, lanes=tuple((self._steps[name],) for name in waiting)))
        self.failed |= {name: waiting[name] for name in failures}
