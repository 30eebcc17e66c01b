"""`diagnose --trial`: boot a copy of each candidate in isolation, to show what it would give as the survivor.

The data is only read. The copy has its commit index advanced as in `recover`, and runs in a container without a
network. Its state is reported, and then the copy and the container are removed. The next trial removes whatever an
interrupted one left.
"""

import posixpath
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass

from fleetrecover import steps as s
from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.isolated_access import etcdctl_for_isolated, launch_isolated
from fleetrecover.apply.isolation import await_revision_and_hash
from fleetrecover.cluster.instances import own_container_in_fleet, own_instance_name
from fleetrecover.cluster.runs import run_paths
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.errors import FleetRecoverError, Refused, RemoteError
from fleetrecover.etcd.wal import build_commit_advance_record
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.session import Environment, RunHandle, lock_nodes, open_run_journal
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.remote import fan_out
from fleetrecover.shell import actions, probes
from fleetrecover.shell.paths import DEFAULT_DATA, RunPaths
from fleetrecover.shell.trial import TRIAL_PREFIX, copy_for_trial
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


def list_trial_candidates(survey: Survey, diagnosis: Diagnosis) -> list[NodeFacts]:
    """Return the nodes that could be the survivor: those with a voter's intact WAL and a known etcd definition."""
    voters = {member.id for member in diagnosis.voters}
    out = {aside.host for aside in diagnosis.choice.aside} if diagnosis.choice else set()
    return [
        node
        for node in survey.nodes
        if node.is_accessible
        and node.log is not None
        and node.log.node_id in voters
        and node.name not in out
        and (own := own_container_in_fleet(survey.fleet, node)) is not None
        and own.spec is not None
        and (own.config is None or not own.config.opaque)
    ]


def trial_boot_candidates(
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
    chosen = list_trial_candidates(survey, diagnosis)
    if not chosen:
        raise Refused(_("nothing to test: no node has both a voter's intact WAL and a container"))
    upload_missing_binaries(survey, transport, events, chosen)
    run, cluster = TRIAL_PREFIX + secrets.token_hex(4), survey.fleet.cluster
    begun = {"candidates": [node.name for node in chosen]}
    env = Environment(survey.fleet, transport, events, sleep=sleep)
    with (
        lock_nodes(env, chosen, run) as held,
        open_run_journal(cluster, run, "diagnose --trial", begun) as journal,
    ):
        driver = RunHandle(journal, held.token).build_driver(env, survey, RECOVER)

        def try_host(host: Host) -> Trial:
            node = survey.node(host.name)
            return _trial_boot_and_clean_up(driver, node, run_paths(node, run))

        found = fan_out([node.host for node in chosen], try_host)
        journal.write("end", outcome="tried")
    return [t if isinstance(t, Trial) else Trial(name, 0.0, error=t.message) for name, t in found.items()]


def _trial_boot_and_clean_up(driver: Driver, node: NodeFacts, paths: RunPaths) -> Trial:
    begun = time.monotonic()
    data = node.data.real if node.data else DEFAULT_DATA
    step = s.Step(node.name, paths, data)
    cleanup = driver.runtime_for(node.name).remove_trials(paths.backup_root)
    try:
        driver.run_action(step, cleanup)
        try:
            answered = _boot_copy_and_query(driver, node, step)
        finally:
            driver.run_action(step, cleanup)
    except (FleetRecoverError, RemoteError) as error:
        return Trial(node.name, round(time.monotonic() - begun, 1), error=error.message)
    return Trial(node.name, round(time.monotonic() - begun, 1), *answered)


def _boot_copy_and_query(driver: Driver, node: NodeFacts, step: s.Step) -> tuple[int, int, int, int]:
    """Copy the data, advance its commit index, boot it, and return (revision, keys, hash, compact revision)."""
    own = own_container_in_fleet(driver.survey.fleet, node)
    if own is None or own.spec is None or node.log is None or node.data is None:
        raise Refused(_("{node}: cannot work out how its etcd is started", node=node.name))
    member = node.log_path or posixpath.join(node.data.real, "member")
    size = max([node.data.size, *(run_dir.bytes for run_dir in node.run_dirs)])
    driver.run_action(step, copy_for_trial(step.paths, member, step.data, need=size, wal=node.log_wal))
    listing = driver.run_probe(node.name, probes.list_member_files(step.paths.path_of("partial") + "/member"))
    log = read_remote_log(driver.reader(node.name), listing)
    append = build_commit_advance_record(log)
    if append is not None:
        driver.run_action(step, actions.append_to_wal(step.paths, append))
    name = step.paths.isolated_container_name(own_instance_name(driver.survey, node))
    rt, copy = driver.runtime_for(node.name), step.paths.path_of("partial")
    wal = posixpath.join(copy, "member", "wal") if step.paths.wal else None
    spec = rt.isolated(own.spec, name=name, data=copy, wal=wal, run=step.paths.run)
    rt.check_isolation(spec)
    launch_isolated(driver, step, name, spec)
    revision = node.db.revision if node.db is not None else 0
    isolated = s.ResetInIsolation(
        step.node, step.paths, step.data, spec=spec, container=name, member_id=log.node_id, min_revision=revision
    )
    proof = await_revision_and_hash(driver, isolated)
    keys = driver.run_probe(node.name, etcdctl_for_isolated(driver, node.name, name).count_keys())
    return proof.revision, keys, proof.hash, proof.compact_revision
