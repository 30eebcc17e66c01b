"""Decide how long a run waits for a host that it has lost, and tell the operator meanwhile."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from fleetrecover import limits
from fleetrecover.errors import RemoteError, Unreachable
from fleetrecover.language import _, joined


@dataclass
class LostHosts:
    """One wait for hosts that do not respond. It lasts `patience` seconds, which is enough for a reboot.

    `takes_writes` says whether the cluster does so without a host, or None if that is unknown. `is_expendable` says
    whether the run could continue without it and the other hosts that were then found lost. It is None
    in a command that never does.
    """

    patience: float
    clock: Callable[[], float]
    note: Callable[[str], None]
    takes_writes: Callable[[str], bool | None]
    is_expendable: Callable[[str], bool] | None
    _since: dict[str, float] = field(default_factory=dict)
    _looked: dict[str, float] = field(default_factory=dict)

    def found(self, host: str) -> None:
        """Note that the host responds."""
        self._since.pop(host, None)
        self._looked.pop(host, None)

    def keeps_waiting(self, error: RemoteError) -> bool:
        """Return whether to try the host again after this error. An outage is not prolonged for an expendable host."""
        host, now = error.host, self.clock()
        waited = now - self._since.setdefault(host, now)
        if waited >= self.patience:
            return False
        if not waited and not isinstance(error, Unreachable):
            return True  # only a connection has dropped so far
        is_due = now - self._looked.get(host, now - limits.TELL_AGAIN) >= limits.TELL_AGAIN
        may_be_over = self.is_expendable is not None and waited >= limits.LOST_HOST
        if not is_due and not (may_be_over and self._looked[host] - self._since[host] < limits.LOST_HOST):
            return True
        self._looked[host] = now
        serving = self.takes_writes(host)
        expendable = self.is_expendable is not None and self.is_expendable(host)
        if may_be_over and expendable and not serving:
            return False
        limit = limits.LOST_HOST if expendable and not serving else self.patience
        self.note(_status(error, serving=serving, left=limit - waited, expendable=expendable))
        return True


def _status(error: RemoteError, *, serving: bool | None, left: float, expendable: bool) -> str:
    lost = _("{host} does not respond ({reason}).", host=error.host, reason=error.reason)
    if serving is None:
        cluster = _("It is unknown whether the cluster takes writes.")
    else:
        cluster = _("The cluster takes writes.") if serving else _("The cluster takes no writes.")
    if expendable:
        waiting = _("Waiting up to {seconds:.0f} s, then continuing without {host}.", seconds=left, host=error.host)
        way_out = _("Ctrl-C stops the run, and the same command with `--dead {host}` resumes it.", host=error.host)
    else:
        waiting = _("Waiting up to {seconds:.0f} s.", seconds=left)
        way_out = _("Ctrl-C stops the run, and the same command resumes it once {host} is back.", host=error.host)
    return joined(" ", (lost, cluster, waiting, way_out))
