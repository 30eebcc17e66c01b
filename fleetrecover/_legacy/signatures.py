"""The released signatures of names that still exist. Each adapter passes its arguments on to `call`, the present one.

See `_compat.old_arguments`. The parameter names and their order are the interface; the types are those of the present signature.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict, replace
from typing import Any

from fleetrecover.limits import Tries
from fleetrecover.model import Fleet
from fleetrecover.survey.cache import HostHints, SurveyHooks
from fleetrecover.survey.prefetch import Prefetcher

_Call = Callable[..., Any]
_UNSET: Any = object()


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


def read_cache(
    call: _Call,
    begun: Any = _UNSET,
    along: Any = _UNSET,
    _by_the_way: Any = _UNSET,
    _steady: Any = _UNSET,
    _given: Any = _UNSET,
    _lasting: Any = _UNSET,
    _asked: Any = _UNSET,
    _data: Any = _UNSET,
    _images: Any = _UNSET,
    _lock: Any = _UNSET,
    places: Any = _UNSET,
    *,
    responded: Any = _UNSET,
    awaited: Any = _UNSET,
    on_instances: Any = _UNSET,
    meanwhile: Any = _UNSET,
    **present: Any,
) -> None:
    """Construct a `ReadCache` from arguments that are now in its parts. `dataclasses.replace` also passes the parts."""
    prefetching = _given_only(
        background_survey=begun,
        extra_probes=along,
        _extra_results=_by_the_way,
        _steady=_steady,
        _prefetched=_given,
        _reusable=_lasting,
        _commands=_asked,
    )
    hooks = _given_only(on_instances=on_instances, while_waiting=meanwhile)
    hints = _given_only(data_dirs=places, awaited=awaited, responded=responded)
    present["prefetcher"] = replace(present.get("prefetcher", Prefetcher()), **prefetching)
    present["hooks"] = replace(present.get("hooks", SurveyHooks()), **hooks)
    present["hints"] = replace(present.get("hints", HostHints()), **hints)
    call(**present, **_given_only(_data=_data, _images=_images, _lock=_lock))


def _given_only(**arguments: Any) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if value is not _UNSET}
