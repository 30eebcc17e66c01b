"""List a database's leased keys on its host, so that the file need not be copied during an outage."""

from __future__ import annotations

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.commands.shell import join, load_node_script
from fleetrecover.etcd._leases import LeasedKeys
from fleetrecover.etcd.bbolt import MAX_DEPTH, MAX_NODE
from fleetrecover.model import Command, Result


def list_leased_keys(path: str, page_size: int, size: int) -> Probe[LeasedKeys | None]:
    """Read the leased keys of a database of `size` bytes. None if the host has no 64-bit perl, or a page is damaged."""
    numbers = map(str, (page_size, MAX_DEPTH, MAX_NODE))
    script = f"LC_ALL=C {join(['perl', '-e', load_node_script('leased-keys.pl'), '--', path, *numbers])} 2>/dev/null || true\n"

    def parse(result: Result) -> LeasedKeys | None:
        *rows, last = result.text.splitlines() or [""]
        if last != "end":
            return None
        ttls = {bytes.fromhex(key): int(ttl) for key, ttl in (row.split(" ") for row in rows)}
        return LeasedKeys(frozenset(ttls), max(ttls.values(), default=0))

    timeout = limits.disk_io_timeout(2 * size, limits.PAGES)
    return Probe(
        Command("leased-keys", script, timeout=timeout, shown=f"list the leased keys of {path} with perl"), parse
    )
