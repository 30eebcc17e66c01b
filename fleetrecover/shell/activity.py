"""Reads that show whether a long operation on a node is making progress."""

from fleetrecover import limits
from fleetrecover.model import Command, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.syntax import sh
from fleetrecover.util.parsing import parse_bounded_int

BUSY_TICKS = 10
"""The CPU time a second, in hundredths, from which an etcd counts as working. An idle one uses one or two."""

# proc(5): fields 12, 14 and 15 of `stat` are major faults, user time and system time. etcd maps its database, so reading it
# from a slow disk shows as major faults. k3s has etcd built in.
_USED = Script(r"""used() { cat /proc/[0-9]*/stat 2>/dev/null |
  awk '$2 ~ /^\((etcd|k3s.*)\)$/ { sum += $12 + $14 + $15 } END { printf "%.0f\n", sum }'; }
""")


def probe_etcd_activity() -> Probe[bool]:
    """Observe the node's etcd processes for a moment, and tell whether they are computing or reading from disk."""
    script = sh(t"{_USED}before=$(used); sleep {limits.AT_WORK}; echo $(($(used) - before))\n")
    command = Command("etcd-activity", script, timeout=limits.PEEK)
    return Probe(command, lambda result: int(result.text) >= BUSY_TICKS * limits.AT_WORK)


def read_disk_usage(path: str) -> Probe[int]:
    """Read how many bytes a file or directory takes on disk."""
    command = Command("written", sh(t"du -sk {path}\n"), timeout=limits.PEEK)
    return Probe(command, lambda result: 1024 * parse_bounded_int(result.text.partition("\t")[0]))
