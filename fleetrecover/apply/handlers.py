"""Which function runs which step. A step that only sends commands needs no entry: it is an `ActionStep`."""

from __future__ import annotations

from fleetrecover import steps as s
from fleetrecover.apply import bump, distributions, membership, reseed, restore, start, undo
from fleetrecover.apply._hung import restart_hung
from fleetrecover.apply.actions import check_files, ensure_image, install_certificates, run_actions
from fleetrecover.apply.driver import Handlers
from fleetrecover.apply.reset import raise_commit, reset_in_isolation
from fleetrecover.steps._hung import RestartHung

RECOVER: Handlers = {
    s.ActionStep: run_actions,
    s.ReleaseUnit: start.release_unit,
    s.RaiseCommit: raise_commit,
    s.Quarantine: reset_in_isolation,
    s.StartOriginal: start.start_original,
    s.StartRebuilt: start.start_rebuilt,
    s.StartNew: start.start_new,
    RestartHung: restart_hung,
    s.Reopen: start.reopen,
    s.AwaitQuorum: start.await_quorum,
    s.AwaitApiServer: start.await_api_server,
    s.EnsureImage: ensure_image,
    s.CheckFiles: check_files,
    s.InstallCertificates: install_certificates,
    s.StartNeighbours: start.start_dependents,
    s.RemoveMember: membership.remove_member,
    s.UpdateMember: membership.update_member,
    s.DisarmAlarm: membership.disarm_alarm,
    s.FreeSpace: membership.free_space,
    s.AddMember: membership.add_member,
    s.Join: membership.start_joiner,
    s.Promote: membership.promote,
    s.Rejoin: distributions.rejoin,
    s.SeedData: reseed.make,
    s.BootSeed: reseed.boot,
    s.ProveSeed: reseed.prove,
    s.AdoptSeed: reseed.adopt,
    s.BumpSeed: bump.bump_seed,
    s.BumpBooted: bump.bump_booted,
}

RESTORE: Handlers = {**RECOVER, s.TrialBoot: restore.trial_boot, s.RestoreAndBump: bump.restore_and_bump}
"""The flow adds `restore.send_snapshot`, because only it knows the file."""

UNDO: Handlers = {
    **RECOVER,
    s.PutContainerBack: undo.put_container_back,
    s.ReleaseUnit: undo.release_restored_unit,
    s.StartStopped: undo.restart_dependents,
}
