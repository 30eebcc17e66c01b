"""Handlers for the steps that only a reset has."""

from dataclasses import asdict, replace
from functools import partial

from fleetrecover import steps as s
from fleetrecover.apply.bump import bump_and_reboot_copy, hash_keys_and_bump, split_bump_from_proof
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.isolated_access import etcdctl_for_isolated, launch_isolated
from fleetrecover.apply.isolation import await_isolated_survivor, await_revision_and_hash
from fleetrecover.apply.membership import compact_and_defragment
from fleetrecover.errors import CommandFailed
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.shell import actions, probes
from fleetrecover.survey.wal import read_remote_log


def advance_commit_index(driver: Driver, step: s.RaiseCommit) -> str:
    """Advance the commit index in the copy's WAL, so that the reset keeps every acknowledged write."""
    reader, listing = driver.reader(step.node), probes.list_member_files(step.paths.path_of("partial") + "/member")
    if step.append is not None:
        reader = driver.run_actions(
            step, [actions.append_to_wal(step.paths, step.append)], [listing], retry_transient=False
        )
    log = read_remote_log(reader, reader.read(listing), driver.cache.bookmark(step.node))
    # --force-new-cluster discards entries above the commit index, so read the copy back before it is booted.
    if (log.last.term, log.last.index, log.commit) != (step.term, step.last, step.last):
        raise CommandFailed(
            step.node,
            _(
                "the copy's WAL ends at term {last_term}, index {index}, commit {commit}; expected term {step_term}, "
                "index and commit {last}",
                last_term=log.last.term,
                index=log.last.index,
                commit=log.commit,
                step_term=step.term,
                last=step.last,
            ),
            exit_code=0,
        )
    driver.run_action(step, actions.rename_run_subdir(step.paths, "partial", "work"))
    return _("commit {last}", last=step.last)


def reset_in_isolation(driver: Driver, step: s.ResetInIsolation) -> str:
    """Run `--force-new-cluster` on the copy in an isolated container, and record what it answers."""
    driver.runtime_for(step.node).check_isolation(step.spec)
    rt = driver.runtime_for(step.node)
    remove = rt.remove(step.container, step.paths.run)
    before = [remove, actions.rename_run_subdir(step.paths, "work", "booted")]
    launch_isolated(driver, step, step.container, step.spec, before)
    if step.shrinks:
        await_isolated_survivor(driver, step)
        compact_and_defragment(driver, step, etcdctl_for_isolated(driver, step.node, step.container))
    proof = _bump_isolated_copy(driver, step) if step.bump else await_revision_and_hash(driver, step)
    proof = replace(proof, term=step.term, ended=step.ended, last=step.last)
    driver.start_dead_host_probe()
    end = [rt.stop(step.container), actions.write_proof(step.paths, asdict(proof))]
    driver.run_actions(step, [*end, actions.rename_run_subdir(step.paths, "booted", "reset"), remove])
    return _(
        "revision {revision}, hash {hash}, etcd {version}",
        revision=proof.served_revision,
        hash=proof.hash,
        version=proof.version,
    )


def _bump_isolated_copy(driver: Driver, step: s.ResetInIsolation) -> Proof:
    """Raise the revision of the copy that is running in isolation, and return its proof."""
    boot = partial(launch_isolated, driver, step, step.container, step.spec)
    if step.boots_once and (proof := hash_keys_and_bump(driver, step, boot)) is not None:
        return proof
    await_isolated_survivor(driver, step)
    bumped = bump_and_reboot_copy(driver, step, step.container, "booted", step.bump, boot)
    return split_bump_from_proof(step, await_revision_and_hash(driver, step), bumped)
