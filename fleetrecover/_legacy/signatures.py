"""The first release's signatures of names that still exist. Each adapter passes its arguments on to `call`, the present one.

See `_compat.old_arguments`. The parameter names and their order are the interface; the types are those of the present signature.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from fleetrecover.limits import Tries
from fleetrecover.model import Fleet

_Call = Callable[..., Any]


def policy(
    call: _Call,
    retry_on: Any,
    attempts: int | None = None,
    total: float | None = None,
    first_wait: float | None = None,
    longest_wait: float | None = None,
    sleep: Any = time.sleep,
    clock: Any = time.monotonic,
    *,
    tries: Tries | None = None,
) -> None:
    """Construct a `Policy`. `dataclasses.replace(policy, attempts=2)` passes both `tries` and the changed limit."""
    given = {"attempts": attempts, "total": total, "first": first_wait, "longest": longest_wait}
    merged = (asdict(tries) if tries else {}) | {name: value for name, value in given.items() if value is not None}
    call(retry_on, Tries(**merged), sleep, clock)


def probe(call: _Call, command: Any, parse: Any) -> None:
    """Construct a `Probe`."""
    call(command, parse)


def host_status(
    call: _Call, name: str, hostname: str, address: str, pid: Any, cable: str, dockerd: bool, etcd: str, healthy: bool
) -> None:
    """Construct a `HostStatus`. Every host of the first release's lab had the default runtime."""
    call(name, hostname, address, pid, cable, Fleet("", ()).etcd.runtime, dockerd, etcd, healthy)


def of_spec(call: _Call, spec: Any) -> Any:
    """Call `EtcdConfig.of` or `EtcdCommand.of`."""
    return call(spec)


def check_plan(call: _Call, plan: Any) -> None:
    """Check a plan for the default runtime: the first release ran etcd only in containers."""
    call(Fleet(plan.cluster, ()), plan)


def log(
    call: _Call,
    node_id: int,
    cluster_id: int,
    hard_state: Any,
    last: Any,
    snapshot: Any,
    snap_name: str,
    entries: Any,
    segments: Any,
    tail: Any,
    torn: Any,
    configuration: Any,
    configuration_at_end: Any,
    conf_changes_above_commit: Any,
    above_commit: Any,
    snapshot_records: Any,
    unusable_snaps: Any = (),
    complete: bool = True,
    voters_before: frozenset[int] | None = None,
) -> None:
    """Construct a `Log` with `voters_before` in the position that `writes` has now."""
    wal = (node_id, cluster_id, hard_state, last, snapshot, snap_name, entries, segments, tail, torn)
    rest = (configuration, configuration_at_end, conf_changes_above_commit, above_commit, snapshot_records)
    call(*wal, *rest, unusable_snaps, complete, voters_before=voters_before)


def applier(
    call: _Call,
    survey: Any,
    transport: Any,
    token: str,
    journal: Any,
    events: Any,
    sleep: Any = time.sleep,
    clock: Any = time.monotonic,
    outcomes: Any = None,
    moments: Any = None,
    _ctl: Any = None,
    _lock: Any = None,
) -> None:
    """Construct an `Applier` with `_ctl` in the position that `heritage` has now."""
    given = {"outcomes": outcomes, "moments": moments, "_ctl": _ctl, "_lock": _lock}
    optional = {name: value for name, value in given.items() if value is not None}
    call(survey, transport, token, journal, events, sleep, clock, **optional)
