"""Steps for the containers that depend on etcd: the Kubernetes control plane and RKE's snapshot container."""

from dataclasses import dataclass, replace
from typing import ClassVar

from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell.base import Action
from fleetrecover.shell.kubelet import restart_running_kubelet
from fleetrecover.shell.kubernetes import restart_delayed_containers
from fleetrecover.steps.base import ActionStep, Explained, Step, build_explanation

ROLLING = "etcd-rolling-snapshots"
"""RKE's snapshot container. Before rke-tools v0.1.80, it keeps deleting old snapshots while it can take no new ones."""


@dataclass(frozen=True)
class StopDependents(ActionStep):
    """Stop the containers that depend on etcd, and record which of them were running."""

    code: ClassVar[str] = "StopNeighbours"
    words: ClassVar[str] = _("stop etcd's dependents")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    names: tuple[str, ...]

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (rt.stop_dependents(self.paths, self.names),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("stop {names}, if running", names=", ".join(self.names)), _("the running ones are recorded"), rt=rt
        )

    def describe_result(self) -> str:
        return ", ".join(self.names)


@dataclass(frozen=True)
class StartDependents(Step):
    """Start the containers that the run stopped, in order, and check that they stay up."""

    code: ClassVar[str] = "StartNeighbours"
    words: ClassVar[str] = _("start etcd's dependents")

    names: tuple[str, ...]

    def explain(self, rt: Runtime) -> Explained:
        did = [rt.start_dependents(self.names)]
        return build_explanation(_("start etcd's dependents that the run stopped"), did, "", _("they stay up"))


@dataclass(frozen=True)
class StartStopped(Step):
    """Start the dependent containers that the run stopped, without checking that they stay up."""

    words: ClassVar[str] = _("start the stopped dependents")

    names: tuple[str, ...]

    def explain(self, rt: Runtime) -> Explained:
        command = rt.manual_commands.start(f"<those of {', '.join(self.names)} that the run had stopped>")
        return Explained(self.words, (command,), _("the run recorded which were running"), "", "", outline=(command,))


@dataclass(frozen=True)
class StartDelayed(Step):
    """Start the control plane components that have exited during the outage, and wait for their next start."""

    words: ClassVar[str] = _("end the control plane's restart delay")

    names: tuple[str, ...]

    def explain(self, rt: Runtime) -> Explained:
        title = _(
            "as soon as etcd serves, start any of {names} that waits for its next start", names=", ".join(self.names)
        )
        sent = [restart_running_kubelet(), restart_delayed_containers(self.names)]
        explained = build_explanation(title, sent, _("it has exited, and was not stopped on purpose"), "")
        on_rke = restart_delayed_containers(["NAME"]).command.display_text
        commands = (f"{explained.commands[0]}   (on RKE: {on_rke})",)
        return replace(explained, commands=commands, outline=commands)


@dataclass(frozen=True)
class AwaitPod(Step):
    """Wait for a kubelet that delays etcd's pod. No plan has this step: it follows an action that `awaits_kubelet`."""

    words: ClassVar[str] = _("wait for the kubelet")

    def explain(self, rt: Runtime) -> Explained:
        return build_explanation(self.words, [restart_running_kubelet()], "", _("etcd is running"))
