"""The released driver classes. Their methods call the functions that replaced them.

Steps call those functions directly, so overriding a helper method does not change how a step runs. Overriding `do` does.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from fleetrecover import limits, steps as s
from fleetrecover._compat import old_arguments
from fleetrecover.apply import driver, instances, isolation, membership, restore, start, waiting
from fleetrecover.apply.driver import Driver, Handlers
from fleetrecover.apply.handlers import RECOVER, RESTORE, UNDO
from fleetrecover.apply.seed_source import BootResult
from fleetrecover.commands import snapshots
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.election import ElectionCandidate
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.errors import FleetRecoverError
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Definition, Proof
from fleetrecover.language import _
from fleetrecover.remote import Policy
from fleetrecover.runtime import InstanceState, runtime_of
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.reader import NodeReader

_T = TypeVar("_T")


@old_arguments("applier", clash=(10, dict))
@dataclass
class Applier(Driver):
    """A driver for the steps of `recover`."""

    handlers: Handlers = field(default_factory=lambda: RECOVER, kw_only=True)

    @property
    def cli(self) -> str:
        """The container CLI."""
        return runtime_of(self.survey.fleet).cli

    def scrub(self, said: str) -> str:
        """Mask every container's secrets in a node's output."""
        return driver.mask_secrets_in_output(self.survey, said)

    def stopped(self, stage: s.Stage, error: FleetRecoverError) -> FleetRecoverError:
        """Return the error that ends the run after an essential node failed."""
        return driver.build_stage_failure_error(stage, error, undoable=self.undoable)

    # --- instances ---

    def state(self, node: str, name: str) -> InstanceState | None:
        """Return an instance's current state."""
        return instances.query_instance_state(self, node, name)

    def typed(self, node: str, command: str) -> str:
        """Return the command line that runs `command` on a node."""
        return instances.format_ssh_command(self, node, command)

    def describe(self, node: str, container: str) -> str:
        """Describe a container for an error message."""
        return instances.describe_instance_and_log(self, node, container)

    def says(self, node: str) -> str:
        """Describe a started member."""
        return instances.describe_member_and_log(self, node)

    def launch(self, step: s.Step, name: str, definition: Definition, before: Sequence[Action] = ()) -> None:
        """Create and start an instance."""
        instances.launch_instance(self, step, name, definition, before)

    def run_container(self, step: s.Step, name: str, spec: Definition) -> None:
        """Create and start a container."""
        instances.launch_instance(self, step, name, spec)

    def is_ours(self, step: s.Step, name: str) -> bool:
        """Return whether this run created the instance of that name."""
        return instances.is_created_by_this_run(self, step, name)

    def remove_ours(self, step: s.Step, name: str) -> None:
        """Stop and remove an instance of this run."""
        instances.remove_run_instance(self, step, name)

    def together(self, step: s.Step) -> None:
        """Reunite a separate WAL directory with its data."""
        instances.link_wal_dir(self, step)

    # --- waiting ---

    def healthy(self, node: str, *, timeout: int = limits.STATUS) -> bool:
        """Return whether the node's etcd answers a linearizable read."""
        return waiting.answers_linearizable_read(self, node, timeout=timeout)

    def wait(self, probe: Callable[[], _T | None], *, what: str, timeout: float, host: str, **how: Any) -> _T:
        """Poll until `probe` returns a value."""
        return waiting.poll_with_progress(self, probe, what=what, timeout=timeout, host=host, **how)

    def coming(self, nodes: Sequence[str], likely: str = "") -> Callable[[], str | None]:
        """Return a poll function that gives the first healthy node."""
        return waiting.build_first_healthy_poll(self, nodes, likely)

    def wait_healthy(self, node: str, container: str, timeout: float = limits.HEALTHY) -> None:
        """Wait until the node's etcd has quorum."""
        self.wait(
            self.coming([node]),
            what=_("etcd on {node} to answer a linearizable read", node=node),
            timeout=timeout,
            host=node,
            describe=lambda: self.describe(node, container),
        )

    def call_election(self, step: s.Step, candidate: ElectionCandidate) -> bool:
        """Make a member start an election, and return whether that worked."""
        return waiting.try_trigger_election(self, step, candidate)

    # --- isolated copies ---

    def answers_alone(
        self, node: str, name: str, ctl: Etcdctl, ended: str, more: Sequence[Probe[Any]] = ()
    ) -> Callable[[], NodeReader | None]:
        """Return a poll function for an isolated etcd."""
        return isolation.build_isolated_health_poll(self, node, name, ctl, ended, more)

    def proof(self, reader: NodeReader, ctl: Etcdctl, status: EndpointStatus, revision: int) -> Proof:
        """Return the proof of an isolated etcd, with its hash at `revision`."""
        return isolation.query_revision_and_hash(self, reader, ctl, status, revision)

    def interrogate(self, step: s.Quarantine | s.ProveSeed, copy: BootResult | None = None) -> Proof:
        """Wait for an isolated etcd, check it, and return its proof."""
        return isolation.await_revision_and_hash(self, step, copy)

    # --- membership ---

    def insist(self, policy: Policy, work: Callable[[], Any], done: Callable[[], bool]) -> None:
        """Retry a membership change while etcd refuses it transiently."""
        membership.retry_membership_change(self, policy, work, done)

    def refuse_other(self, step: s.AddMember, there: Member) -> None:
        """Raise CommandFailed if the member with this peer URL runs on another host."""
        membership.refuse_peer_url_of_other_host(self, step, there)

    def named(self, listed: Sequence[Member], me: Member | None, step: s.Join) -> list[Member]:
        """Return the members, with the joiner under its future name."""
        return [replace(each, name=step.member_name) if me and each.id == me.id else each for each in listed]

    def joining(self, step: s.Join) -> bool:
        """Return whether this run's joining container is running."""
        return membership.is_joiner_running(self, step)

    def has_own_log(self, step: s.Join, me: Member | None) -> bool:
        """Return whether the joiner's WAL lists the member."""
        return me is not None and membership.is_member_in_own_wal(self, step, me)

    def await_joined(self, step: s.Join, me: Member | None = None) -> None:
        """Wait until the joiner has started. Without `me`, look the member up by its peer URLs."""
        me = me or self.wait(
            lambda: self.find_member_by_peer_urls(step.leader, step.peer_urls),
            what=_("{member_name} to start", member_name=step.member_name),
            timeout=limits.JOINED,
            host=step.node,
        )
        membership.await_joined(self, step, me)

    def await_voter(self, step: s.Promote) -> None:
        """Wait until the new voter is healthy."""
        membership.await_voter_healthy(self, step)

    def take_back_join(self, stage: s.Stage) -> None:
        """Remove the learner of a failed join."""
        membership.remove_failed_learner(self, stage)


@old_arguments("applier", clash=(10, dict))
@dataclass
class RestoreApplier(Applier):
    """A driver for the steps of `snapshot restore`. It uploads the snapshot at `looker.file.path`."""

    handlers: Handlers = field(default_factory=lambda: RESTORE, kw_only=True)
    refusals: Mapping[int, str] = field(default_factory=lambda: {**driver.REFUSALS, **snapshots.REFUSALS}, kw_only=True)
    looker: Any = field(default=None, init=False)
    progress: Callable[[str, int, int], None] = field(default=staticmethod(ignore_progress), init=False)

    def do(self, step: s.Step) -> str | None:
        """Run a step."""
        return self.send(step) if isinstance(step, s.SendSnapshot) else super().call_step_handler(step)

    def send(self, step: s.SendSnapshot) -> str:
        """Upload the snapshot."""
        file = self.looker and self.looker.file
        return restore.send_snapshot(self, step, file=file.path if file else None, progress=self.progress)

    def told(self, step: s.SendSnapshot) -> Callable[[int], None]:
        """Return the progress callback of an upload."""
        return lambda done: self.progress(_("to {node}", node=step.node), done, step.size)

    def restore_data(self, step: s.RestoreData) -> str | None:
        """Restore next to the old data."""
        return super().call_step_handler(step)

    def trial(self, step: s.TrialBoot) -> str:
        """Test the snapshot in isolation."""
        return restore.trial_boot_snapshot(self, step)

    def ask_trial(self, step: s.TrialBoot) -> Proof:
        """Wait for the isolated etcd, and return its proof."""
        return restore.await_trial_revision_and_hash(self, step)

    def start_new(self, step: s.StartNew) -> str:
        """Start an etcd whose definition was derived from another member's."""
        return start.start_new_etcd(self, step)

    def know(self, step: s.StartNew) -> None:
        """Query the node's etcd in the new container from now on."""
        self.clients[step.node] = self.runtime_for(step.node).ctl_of(step.spec, step.name)


@dataclass
class Undoer(Applier):
    """A driver for the steps of `undo`."""

    failed: dict[str, FleetRecoverError] = field(default_factory=dict)
    handlers: Handlers = field(default_factory=lambda: UNDO, kw_only=True)
