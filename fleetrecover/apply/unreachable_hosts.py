"""Hosts that a run cannot reach: wait for one that it has lost, and check that those declared dead still are."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from fleetrecover import limits
from fleetrecover.cluster.declared_dead import Contact, classify_ssh_contact, find_host_sighting, is_member_alive
from fleetrecover.errors import RemoteError, ScriptTimedOut, Unreachable
from fleetrecover.facts import Survey
from fleetrecover.language import _, join_text
from fleetrecover.model import Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.evidence import read_local_addresses
from fleetrecover.survey.second_opinion import start_reprobing_silent


class DeadMemberResponds(RemoteError):
    """A member that was declared dead is alive. `host` is its host's name, or its address if the inventory lacks it."""

    def __init__(self, host: str) -> None:
        super().__init__(host, _("it was declared dead, but responds now, so no member was started"))


@dataclass
class LostHosts:
    """One wait for hosts that do not respond. It lasts `timeout` seconds, which is enough for a reboot.

    `takes_writes` says whether the cluster does so without a host, or None if that is unknown. `is_expendable` says
    whether the run could continue without it and the other hosts that were then found lost. It is None
    in a command that never does.
    """

    timeout: float
    clock: Callable[[], float]
    note: Callable[[str], None]
    takes_writes: Callable[[str], bool | None]
    is_expendable: Callable[[str], bool] | None
    _lost_since: dict[str, float] = field(default_factory=dict)
    _last_probed: dict[str, float] = field(default_factory=dict)

    def mark_responding(self, host: str) -> None:
        self._lost_since.pop(host, None)
        self._last_probed.pop(host, None)

    def should_wait_longer(self, error: RemoteError) -> bool:
        """Return whether to try the host again after this error. An outage is not prolonged for an expendable host."""
        host, now = error.host, self.clock()
        waited = now - self._lost_since.setdefault(host, now)
        if waited >= self.timeout:
            return False
        if not waited and not isinstance(error, Unreachable):
            return True  # only a connection has dropped so far
        is_due = now - self._last_probed.get(host, now - limits.TELL_AGAIN) >= limits.TELL_AGAIN
        may_be_over = self.is_expendable is not None and waited >= limits.LOST_HOST
        if not is_due and not (may_be_over and self._last_probed[host] - self._lost_since[host] < limits.LOST_HOST):
            return True
        self._last_probed[host] = now
        serving = self.takes_writes(host)
        expendable = self.is_expendable is not None and self.is_expendable(host)
        if may_be_over and expendable and not serving:
            return False
        limit = limits.LOST_HOST if expendable and not serving else self.timeout
        self.note(_describe_lost_host(error, serving=serving, seconds_left=limit - waited, expendable=expendable))
        return True


def _describe_lost_host(error: RemoteError, *, serving: bool | None, seconds_left: float, expendable: bool) -> str:
    if serving is None:
        cluster = _("It is unknown whether the cluster takes writes.")
    else:
        cluster = _("The cluster takes writes.") if serving else _("The cluster takes no writes.")
    if isinstance(error, ScriptTimedOut):  # `--dead` is refused for a host that responds
        slow = _("{host} responds, but {reason}.", host=error.host, reason=error.reason)
        return join_text(" ", (slow, cluster, _("Trying again for up to {seconds:.0f} s.", seconds=seconds_left)))
    lost = _("{host} does not respond ({reason}).", host=error.host, reason=error.reason)
    if expendable:
        waiting = _(
            "Waiting up to {seconds:.0f} s, then continuing without {host}.", seconds=seconds_left, host=error.host
        )
        way_out = _("Ctrl-C stops the run, and the same command with `--dead {host}` resumes it.", host=error.host)
    else:
        waiting = _("Waiting up to {seconds:.0f} s.", seconds=seconds_left)
        way_out = _("Ctrl-C stops the run, and the same command resumes it once {host} is back.", host=error.host)
    return join_text(" ", (lost, cluster, waiting, way_out))


def require_hosts_still_dead(survey: Survey, transport: Transport, dead: Collection[str]) -> None:
    """Raise DeadMemberResponds unless the `dead` hosts, and the voters outside the inventory, are still dead.

    They are probed once more before a rebuilt cluster starts, because they could be serving their own data by now.
    """
    hosts = [host for host in survey.fleet.hosts if host.name in dead]
    outsiders = [each for each in survey.sightings if not each.host and not each.has_open_etcd_port]
    from_nodes = start_reprobing_silent(
        survey, transport, [*(each for each in survey.sightings if each.host in dead), *outsiders]
    )
    from_here = probe_hosts(hosts, lambda host: transport.batch(host, [read_local_addresses().command]))
    answering = from_nodes()
    for name, answer in from_here.items():
        contact = classify_ssh_contact(answer.kind) if isinstance(answer, RemoteError) else Contact.ANSWER
        if is_member_alive(
            contact, next((each for each in answering if each.host == name), find_host_sighting(survey, name))
        ):
            raise DeadMemberResponds(name)
    for each in answering:
        if not each.host and is_member_alive(Contact.NOT_LISTED, each):
            raise DeadMemberResponds(each.address)
