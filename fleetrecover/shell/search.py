"""Find the etcds of a host that no inventory describes yet."""

from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Probe
from fleetrecover.shell.supervisors import PLACES
from fleetrecover.shell.syntax import load_node_script

_MOST = 8
"""The most processes, and the most units, that are reported."""


@dataclass(frozen=True, kw_only=True)
class WalHolder:
    """A process that has an etcd WAL open. Its directories are as it sees them, and the host's own if `on_host`.

    `wal` is empty unless it is outside `data`. `runtime` and `container` are empty unless Docker or Podman runs it.
    """

    pid: int
    program: str
    parent: str
    data: str
    wal: str
    on_host: bool
    runtime: str
    container: str


@dataclass(frozen=True, kw_only=True)
class EtcdTraces:
    """The processes and units that may be an etcd. Only root sees the open files of other users' processes."""

    processes: tuple[WalHolder, ...]
    units: tuple[str, ...]
    as_root: bool


def find_etcd_processes_and_units() -> Probe[EtcdTraces]:
    """Find each process with an open WAL, and each unit that starts etcd, k3s or RKE2."""
    script = load_node_script("etcd-search.sh", FR_PLACES=PLACES, FR_MOST=_MOST)
    return Probe(Command("etcd-search", script, timeout=limits.LISTING), _parse_etcd_traces)


def _parse_etcd_traces(result: Result) -> EtcdTraces:
    lines = result.text.splitlines()
    units = [line.removeprefix("unit ") for line in lines if line.startswith("unit ")]
    processes = [_parse_wal_holder(part) for part in result.text.split("\nprocess ")[1:]]
    return EtcdTraces(processes=tuple(processes[:_MOST]), units=tuple(units[:_MOST]), as_root="uid 0" in lines)


def _parse_wal_holder(text: str) -> WalHolder:
    pid, *lines = text.splitlines()
    fields = dict(line.partition(" ")[::2] for line in lines)
    return WalHolder(
        pid=int(pid),
        program=fields["program"],
        parent=fields["parent"],
        data=fields["data"],
        wal="" if fields["wal"] == f"{fields['data']}/member/wal" else fields["wal"],
        on_host="on-host" in fields,
        runtime=fields.get("runtime", ""),
        container=fields.get("container", ""),
    )
