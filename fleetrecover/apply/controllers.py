"""Pause Kubernetes' controller managers, so that none acts on a part of the objects that come back.

They are stopped, not frozen: the garbage collector remembers deleted owners, and would delete their dependents again.
Each host ends its pause by itself when it loses contact or reboots, so the writes go on only while every host confirms it.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.cluster.runs import run_paths
from fleetrecover.errors import RemoteError, StoppedPartWay
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.language import Rerun, _, join_text
from fleetrecover.model import Result
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.shell import kubernetes as commands
from fleetrecover.shell.base import Action
from fleetrecover.shell.kubernetes import MANAGER, ControllerManager
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader

LEADER_LEASE = b"/registry/leases/kube-system/kube-controller-manager"
_API_SERVERS = b"/registry/masterleases/"
"""Each running API server keeps one key here, so they count the control planes."""


@dataclass(frozen=True)
class Controllers:
    """A cluster's controller managers: the `hosts` on which to pause them, or else the `obstacle`. Neither if none runs.

    `left_paused` are the hosts on which an earlier run did not end its pause. `steps` say how to pause them manually.
    """

    hosts: tuple[str, ...] = ()
    obstacle: str = ""
    left_paused: tuple[str, ...] = ()
    _: KW_ONLY
    steps: tuple[str, ...] = ()

    @property
    def are_running(self) -> bool:
        """Whether Kubernetes acts on the keys."""
        return bool(self.hosts or self.obstacle)


def find_controller_managers(
    member: RunningMember, *, history: KeyHistory | None = None, moment: int = 0
) -> Controllers:
    """Query the hosts for their controller managers, and the member for the number of control planes.

    The accident may have deleted the control planes' keys too. Those that the `history` has at `moment` then count.
    """
    survey = member.survey
    hosts = [node.host for node in survey.nodes if node.is_accessible]
    found = probe_hosts(
        hosts, lambda host: NodeReader(host, member.transport).read(commands.read_controller_manager_state())
    )
    managers = {name: each for name, each in found.items() if isinstance(each, ControllerManager)}
    pausable = tuple(name for name, each in managers.items() if each.pausable)
    left_paused = tuple(name for name, each in managers.items() if each.paused)
    unknown = [name for name, each in managers.items() if each.running and not each.pausable]
    servers = list(member.keys_under(_API_SERVERS))
    if not servers and history is not None:
        servers = [write.key for write in history.keys_with_prefix(_API_SERVERS, moment)]
    addresses = [key.removeprefix(_API_SERVERS).decode(errors="replace") for key in servers]
    control_planes = len(addresses)
    reached = [name for name in managers if name in pausable or survey.node(name).api_server]

    if survey.fleet.etcd.distribution:
        obstacle = _("k3s and RKE2 run them together with the API server")
    elif not control_planes and not member.existing([LEADER_LEASE]):
        return Controllers(left_paused=left_paused)  # any on these hosts belongs to another etcd
    elif control_planes > len(reached):  # that one would take over
        obstacle = _("a control plane is unreachable or outside the inventory")
    elif unknown:
        obstacle = _("fleetrecover cannot stop kube-controller-manager on {hosts}", hosts=", ".join(unknown))
    elif pausable and MANAGER not in survey.fleet.kubernetes.restart:
        obstacle = _("[kubernetes] restart does not list kube-controller-manager")
    else:
        return Controllers(pausable, "", left_paused)
    steps = _manual_pause_instructions(addresses, bundled=bool(survey.fleet.etcd.distribution))
    return Controllers((), obstacle, left_paused, steps=steps)


def _manual_pause_instructions(addresses: list[str], *, bundled: bool) -> tuple[str, ...]:
    where = _("To pause them by hand, stop kube-controller-manager on every control plane host before you confirm.")
    if addresses:
        where += _(" The API servers are on {addresses}.", addresses=", ".join(sorted(addresses)))
    if bundled:
        how = _("Set disable-controller-manager: true in each server's config.yaml, and restart one server at a time.")
    else:
        how = _(
            "On RKE1, stop the container of that name. On kubeadm, move its manifest out of /etc/kubernetes/manifests."
        )
    return where, how, _('Reverse that as soon as this command prints "checking what the controllers do".')


@dataclass
class _Pause:
    """The pause of one run. `confirmed_at` is when the last renewal that every host answered was sent."""

    driver: Driver
    run: str
    hosts: tuple[str, ...]
    command: Rerun
    confirmed_at: float = 0.0

    def run_on_host(self, name: str, action: Action) -> Result:
        return self.driver.run_action(s.Step(name, run_paths(self.driver.survey.node(name), self.run), ""), action)

    def run_on_all_hosts(self, action: Action) -> dict[str, Result | RemoteError]:
        return fan_out(list(map(self.driver.host, self.hosts)), lambda host: self.run_on_host(host.name, action))

    def stop_controllers(self) -> None:
        self.driver.events.note(_("pausing kube-controller-manager on {hosts}", hosts=", ".join(self.hosts)))
        # In this thread: after Ctrl-C, another could still stop one that was just started again.
        for name in self.hosts:
            hold = run_paths(self.driver.survey.node(name), self.run).lock_dir
            self.run_on_host(
                name, commands.pause_controllers(str(self.command), token=self.driver.token, lock_dir=hold)
            )

    def require_still_paused(self) -> None:
        """Raise StoppedPartWay unless the pause will outlast the next write on every host."""
        # The wall clock, because the monotonic one stands still while a laptop sleeps.
        if abs(time.time() - self.confirmed_at) < limits.PAUSE_RENEW:
            return
        self.renew_on_all_hosts()
        # One host took long, and another's timer ran meanwhile.
        if time.time() - self.confirmed_at > limits.PAUSE_RENEW:
            self.renew_on_all_hosts()

    def renew_on_all_hosts(self) -> None:
        sent = time.time()
        for name, result in self.run_on_all_hosts(commands.renew_pause(self.driver.token)).items():
            if isinstance(result, RemoteError):
                problem = _(
                    "the pause cannot be confirmed, so the writes were stopped: {reason}", reason=result.message
                )
            elif "paused" not in result.text:
                problem = _("{node} lost contact and ended its pause, so the writes were stopped", node=name)
            else:
                continue
            raise StoppedPartWay(problem, hint=_("`{undelete}` writes the rest", undelete=self.command))
        self.confirmed_at = sent

    def resume_controllers(self) -> None:
        results = self.run_on_all_hosts(commands.resume_controllers())
        if failures := [each.message for each in results.values() if isinstance(each, RemoteError)]:
            raise StoppedPartWay(
                _("kube-controller-manager may still be paused: {reasons}", reasons=join_text("; ", failures)),
                hint=_(
                    "a host starts it by itself within two minutes of losing contact, or at its next boot. "
                    "`{undelete}` finishes the run",
                    undelete=self.command,
                ),
            )


@contextmanager
def pause_controller_managers(
    driver: Driver, run: str, hosts: tuple[str, ...], command: Rerun
) -> Iterator[Callable[[], None]]:
    """Stop the controller managers on these hosts, and start them however the block ends. Raises StoppedPartWay.

    It yields the check to call before each write. `command` is what `diagnose` advises if this process is killed.
    """
    if not hosts:
        yield lambda: None
        return
    pause = _Pause(driver, run, hosts, command)
    try:
        pause.stop_controllers()
        yield pause.require_still_paused
    finally:
        pause.resume_controllers()
