"""Handlers for the steps that only a restore has."""

from collections.abc import Callable
from dataclasses import asdict, replace
from pathlib import Path

from fleetrecover import limits, steps as s
from fleetrecover.apply.bump import bump_and_reboot_copy
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log, is_created_by_this_run, remove_run_instance
from fleetrecover.apply.isolated_access import etcdctl_for_isolated, prepare_root_certificate
from fleetrecover.apply.isolation import build_isolated_health_poll, query_revision_and_hash
from fleetrecover.apply.placement import place_snapshot
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.etcd.config import flag_to_env_variable
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.remote import wait_until
from fleetrecover.runtime import uses_systemd_unit
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.restore import TRIAL_MOUNT, remove_run_subdirs, write_run_json_file


def send_snapshot(
    driver: Driver, step: s.SendSnapshot, *, file: Path | None, progress: Callable[[str, int, int], None]
) -> str:
    """Put the snapshot on the node, unless it already has a copy with the same SHA-256."""
    if file is None:
        raise FleetRecoverError(_("the snapshot to upload is not available on this machine"))
    there = driver.try_run_probe(
        step.node, commands.hash_snapshot_file(step.paths.path_of("snapshot.db"), step.size, checksum=False)
    )
    if there is not None and there.body == step.sha256:
        return _("already there, SHA-256 verified")
    place_snapshot(driver, step, step.placement, file, progress)
    return _("{size:,.1f} MB, SHA-256 verified", size=step.size / 1e6)


def trial_boot_snapshot(
    driver: Driver, step: s.TrialBoot, *, auth: bool = False, while_running: Callable[[], None] = lambda: None
) -> str:
    """Restore into a scratch directory, boot it without a network, and record its revision and hash in trial.json."""
    remove_run_instance(driver, step, step.container)
    # Data that was staged here while another host had the trial is made again afterwards, so that the trial has its room.
    driver.run_action(step, remove_run_subdirs(step.paths, "trial", "trial.partial", "restored"))
    driver.run_action(step, step.restore_action(driver.runtime_for(step.node)))

    def boot() -> None:
        action = (_install_root_certificate(driver, step) if auth else step).boot_action(driver.runtime_for(step.node))
        driver.run_action(step, action, took_effect=lambda: is_created_by_this_run(driver, step, step.container))

    boot()
    proof = await_trial_revision_and_hash(driver, step)
    while_running()
    if step.bump:
        bump_and_reboot_copy(driver, step, step.container, "trial", step.bump, boot)
        proof = replace(proof, bump=step.bump)
    remove_run_instance(driver, step, step.container)
    driver.run_action(step, remove_run_subdirs(step.paths, "trial"))
    # Stop before any data is replaced if the snapshot does not boot to the revision that it records.
    if proof.revision != step.revision:
        raise CommandFailed(
            step.node,
            _(
                "etcd reports revision {proof_revision} for the snapshot, but its database records {step_revision}",
                proof_revision=proof.revision,
                step_revision=step.revision,
            ),
            exit_code=0,
        )
    driver.run_action(step, write_run_json_file(step.paths, "trial.json", asdict(proof)))
    return _(
        "revision {revision}, hash {hash}, etcd {version}",
        revision=proof.revision,
        hash=proof.hash,
        version=proof.version,
    )


def _install_root_certificate(driver: Driver, step: s.TrialBoot) -> s.TrialBoot:
    """Prepare the trial of a snapshot that has authentication enabled."""
    on_host = step.paths.path_of("trial")
    inside = on_host if uses_systemd_unit(driver.survey.fleet, driver.survey.node(step.node).host) else TRIAL_MOUNT
    install, flags = prepare_root_certificate(driver, step.node, step.container, inside, on_host)
    driver.run_action(step, install)
    return replace(
        step,
        environment=(*step.environment, *(f"{flag_to_env_variable(flag)}={value}" for flag, value in flags.items())),
    )


def await_trial_revision_and_hash(driver: Driver, step: s.TrialBoot) -> Proof:
    """Wait until the trial etcd responds and return its proof. If it exits, the error has its last log lines."""
    ctl = etcdctl_for_isolated(driver, step.node, step.container)

    wait_until(
        build_isolated_health_poll(driver, step.node, step.container, ctl, _("etcd fails to run on this snapshot")),
        what=_("the snapshot's test etcd to respond"),
        timeout=limits.TRIAL * driver.survey.fleet.ssh.timeout_factor,
        host=step.node,
        interval=limits.POLL_ISOLATED,
        describe=lambda: describe_instance_and_log(driver, step.node, step.container),
        sleep=driver.sleep,
    )
    status = driver.run_probe(step.node, ctl.query_status())
    return query_revision_and_hash(driver.reader(step.node), ctl, status, status.header.revision)
