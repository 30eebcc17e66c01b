"""Handlers for the steps that only a restore has."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict, replace
from pathlib import Path

from fleetrecover import limits, steps as s
from fleetrecover.apply.bump import bump_running
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance, is_ours, remove_ours
from fleetrecover.apply.isolated_access import grant_root, isolated_ctl
from fleetrecover.apply.isolation import isolated_answer, read_proof
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.restore import TRIAL_MOUNT, remove_part, write_note
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.etcd.config import variable
from fleetrecover.facts import Proof
from fleetrecover.language import _
from fleetrecover.remote import wait_until
from fleetrecover.runtime import named_by_unit


def send_snapshot(
    driver: Driver, step: s.SendSnapshot, *, file: Path | None, progress: Callable[[str, int, int], None]
) -> str:
    """Upload the snapshot, unless the node already has a copy with the same SHA-256."""
    if file is None:
        raise FleetRecoverError(_("the snapshot to upload is not available on this machine"))
    there = driver.try_read(step.node, commands.digest(step.paths.at("snapshot.db"), step.size, checksum=False))
    if there is not None and there.body == step.sha256:
        return _("already uploaded, SHA-256 verified")
    action = commands.receive(step.paths.at("snapshot.db"), step.size, step.sha256)
    driver.push(
        step, action, lambda: file.open("rb"), lambda done: progress(_("to {node}", node=step.node), done, step.size)
    )
    return _("{size:,.1f} MB, SHA-256 verified", size=step.size / 1e6)


def trial_boot(driver: Driver, step: s.TrialBoot, *, auth: bool = False) -> str:
    """Restore into a scratch directory, boot it without a network, and record its revision and hash in trial.json."""
    remove_ours(driver, step, step.container)
    driver.act(step, remove_part(step.paths, "trial", "trial.partial"))
    driver.act(step, step.make(driver.rt(step.node)))

    def boot() -> None:
        action = (_with_root_access(driver, step) if auth else step).boot(driver.rt(step.node))
        driver.act(step, action, look=lambda: is_ours(driver, step, step.container))

    boot()
    proof = ask_trial(driver, step)
    if step.bump:
        bump_running(driver, step, step.container, "trial", step.bump, boot)
        proof = replace(proof, bump=step.bump)
    remove_ours(driver, step, step.container)
    driver.act(step, remove_part(step.paths, "trial"))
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
    driver.act(step, write_note(step.paths, "trial.json", asdict(proof)))
    return _(
        "revision {revision}, hash {hash}, etcd {version}",
        revision=proof.revision,
        hash=proof.hash,
        version=proof.version,
    )


def _with_root_access(driver: Driver, step: s.TrialBoot) -> s.TrialBoot:
    """Prepare the trial of a snapshot that has authentication enabled."""
    on_host = step.paths.at("trial")
    inside = on_host if named_by_unit(driver.survey.fleet, driver.survey.node(step.node).host) else TRIAL_MOUNT
    install, flags = grant_root(driver, step.node, step.container, inside, on_host)
    driver.act(step, install)
    return replace(
        step, environment=(*step.environment, *(f"{variable(flag)}={value}" for flag, value in flags.items()))
    )


def ask_trial(driver: Driver, step: s.TrialBoot) -> Proof:
    """Wait until the trial etcd responds and return its proof. If it exits, the error has its last log lines."""
    ctl = isolated_ctl(driver, step.node, step.container)

    wait_until(
        isolated_answer(driver, step.node, step.container, ctl, _("etcd fails to run on this snapshot")),
        what=_("the snapshot's test etcd to respond"),
        timeout=limits.TRIAL * driver.survey.fleet.ssh.stretch,
        host=step.node,
        interval=limits.POLL_QUARANTINE,
        describe=lambda: describe_instance(driver, step.node, step.container),
        sleep=driver.sleep,
    )
    status = driver.read(step.node, ctl.status())
    return read_proof(driver, driver.reader(step.node), ctl, status, status.header.revision)
