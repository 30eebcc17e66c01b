"""`diagnose --trial`: boot a copy of each candidate in isolation, to show what it would give as the survivor.

The data is only read. The copy has its commit index advanced as in `recover`, and runs in a container without a
network. Its state is reported, and then the copy and the container are removed. The next trial removes whatever an
interrupted one left.
"""

from __future__ import annotations

import posixpath
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass

from fleetrecover import steps as s
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.isolated_access import isolated_ctl, launch_isolated
from fleetrecover.apply.isolation import await_proof
from fleetrecover.cluster.instances import own_name, own_of
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.commands import actions, probes
from fleetrecover.commands.paths import DEFAULT_DATA, RunPaths
from fleetrecover.commands.trial import TRIAL_PREFIX, copy_for_trial
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.errors import FleetRecoverError, Refused, RemoteError
from fleetrecover.etcd.wal import raise_commit
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.session import hold_nodes, recorded
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import fan_out
from fleetrecover.survey.wal import read_remote_log


@dataclass(frozen=True)
class Trial:
    """The result or error of one candidate's trial. Hashes are comparable only at the same `compact_revision`."""

    node: str
    seconds: float
    revision: int | None = None
    keys: int | None = None
    hash: int | None = None
    compact_revision: int | None = None
    error: str | None = None


@dataclass(frozen=True)
class _Means:
    """The dependencies of `hold_nodes`."""

    fleet: Fleet
    transport: Transport
    events: Events
    sleep: Callable[[float], None]


def candidates(survey: Survey, diagnosis: Diagnosis) -> list[NodeFacts]:
    """Return the nodes that could be the survivor: those with a voter's intact WAL and a known etcd definition."""
    voters = {member.id for member in diagnosis.voters}
    out = {aside.host for aside in diagnosis.choice.aside} if diagnosis.choice else set()
    return [
        node
        for node in survey.nodes
        if node.accessible
        and node.log is not None
        and node.log.node_id in voters
        and node.name not in out
        and (own := own_of(survey.fleet, node)) is not None
        and own.spec is not None
        and (own.config is None or not own.config.opaque)
    ]


def try_all(
    survey: Survey,
    diagnosis: Diagnosis,
    transport: Transport,
    events: Events,
    *,
    sleep: Callable[[float], None] = time.sleep,
) -> list[Trial]:
    """Try all candidates in parallel. Raises Refused if the cluster has quorum, and Held if another run is active."""
    if diagnosis.verdict in (Verdict.HEALTHY, Verdict.DEGRADED):
        raise Refused(_("the cluster has quorum, so there is no survivor to choose and nothing to test"))
    chosen = candidates(survey, diagnosis)
    if not chosen:
        raise Refused(_("nothing to test: no node has both a voter's intact WAL and a container"))
    provide_binaries(survey, transport, events, chosen)
    run, cluster = TRIAL_PREFIX + secrets.token_hex(4), survey.fleet.cluster
    begun = {"candidates": [node.name for node in chosen]}
    with (
        hold_nodes(_Means(survey.fleet, transport, events, sleep), chosen, run) as held,
        recorded(cluster, run, "diagnose --trial", begun) as journal,
    ):
        driver = Driver(survey, transport, held.token, journal, events, sleep, handlers=RECOVER)

        def one(host: Host) -> Trial:
            node = survey.node(host.name)
            return _try(driver, node, run_paths(node, run))

        found = fan_out([node.host for node in chosen], one)
        journal.write("end", outcome="tried")
    return [t if isinstance(t, Trial) else Trial(name, 0.0, error=t.message) for name, t in found.items()]


def _try(driver: Driver, node: NodeFacts, paths: RunPaths) -> Trial:
    begun = time.monotonic()
    data = node.data.real if node.data else DEFAULT_DATA
    step = s.Step(node.name, paths, data)
    cleanup = driver.rt(node.name).remove_trials(paths.keep_root)
    try:
        driver.act(step, cleanup)
        try:
            answered = _boot(driver, node, step)
        finally:
            driver.act(step, cleanup)
    except (FleetRecoverError, RemoteError) as error:
        return Trial(node.name, round(time.monotonic() - begun, 1), error=error.message)
    return Trial(node.name, round(time.monotonic() - begun, 1), *answered)


def _boot(driver: Driver, node: NodeFacts, step: s.Step) -> tuple[int, int, int, int]:
    """Copy the data, advance its commit index, boot it, and return (revision, keys, hash, compact revision)."""
    own = own_of(driver.survey.fleet, node)
    if own is None or own.spec is None or node.log is None or node.data is None:
        raise Refused(_("{node}: cannot work out how its etcd is started", node=node.name))
    member = node.log_path or posixpath.join(node.data.real, "member")
    size = max([node.data.size, *(run_dir.bytes for run_dir in node.keeps)])
    driver.act(step, copy_for_trial(step.paths, member, step.data, need=size, wal=node.log_wal))
    listing = driver.read(node.name, probes.member_files(step.paths.at("partial") + "/member"))
    log = read_remote_log(driver.reader(node.name), listing)
    append = raise_commit(log)
    if append is not None:
        driver.act(step, actions.append_to_wal(step.paths, append))
    name = step.paths.quarantine_name(own_name(driver.survey, node))
    rt, copy = driver.rt(node.name), step.paths.at("partial")
    wal = posixpath.join(copy, "member", "wal") if step.paths.wal else None
    spec = rt.quarantined(own.spec, name=name, data=copy, wal=wal, run=step.paths.run)
    rt.check_quarantine(spec)
    launch_isolated(driver, step, name, spec)
    revision = node.db.revision if node.db is not None else 0
    isolated = s.Quarantine(step.node, step.paths, step.data, spec, name, log.node_id, revision)
    proof = await_proof(driver, isolated)
    keys = driver.read(node.name, isolated_ctl(driver, node.name, name).key_count())
    return proof.revision, keys, proof.hash, proof.compact_revision
