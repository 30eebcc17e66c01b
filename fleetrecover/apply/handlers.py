"""Which function runs which step. A step that only sends commands needs no entry: it is an `ActionStep`."""

from fleetrecover import steps as s
from fleetrecover.apply import bump, distributions, kubelets, membership, reseed, restore, start, undo
from fleetrecover.apply.actions import ensure_image, install_certificates, require_etcd_files, run_action_step
from fleetrecover.apply.driver import Handlers
from fleetrecover.apply.reset import advance_commit_index, reset_in_isolation
from fleetrecover.apply.start import restart_hung_member
from fleetrecover.steps.containers import RestartHung

RECOVER: Handlers = {
    s.ActionStep: run_action_step,
    s.ReleaseUnit: start.unblock_systemd_unit,
    s.RaiseCommit: advance_commit_index,
    s.ResetInIsolation: reset_in_isolation,
    s.StartOriginal: start.start_original_etcd,
    s.StartRebuilt: start.start_rebuilt_etcd,
    s.StartNew: start.start_new_etcd,
    RestartHung: restart_hung_member,
    s.Reopen: start.restart_if_client_port_closed,
    s.AwaitQuorum: start.await_quorum,
    s.AwaitApiServer: start.await_api_server,
    s.AwaitPod: kubelets.await_etcd_pod,
    s.StartDelayed: kubelets.end_restart_delay,
    s.EnsureImage: ensure_image,
    s.CheckFiles: require_etcd_files,
    s.InstallCertificates: install_certificates,
    s.StartDependents: start.start_and_check_dependents,
    s.CancelUndo: undo.cancel_idle_undo,
    s.RemoveMember: membership.remove_member,
    s.UpdateMember: membership.update_member_peer_urls,
    s.DisarmAlarm: membership.disarm_alarm,
    s.FreeSpace: membership.free_database_space,
    s.Defragment: membership.defragment_member,
    s.AddMember: membership.add_member,
    s.Join: membership.start_joiner,
    s.Promote: membership.promote_learner,
    s.Rejoin: distributions.rejoin_server,
    s.SeedData: reseed.stage_seed_data,
    s.BootSeed: reseed.boot_seed_in_isolation,
    s.ProveSeed: reseed.record_seed_revision_and_hash,
    s.InstallSeed: reseed.install_staged_seed,
    s.BumpSeed: bump.stage_bumped_seed,
    s.BumpBooted: bump.bump_booted_data,
}

SINGLE_STEP: Handlers = {**RECOVER, s.Join: membership.start_joiner_and_await_name}
"""The next task plans from a new survey, which has to show that this task is done."""

RESTORE: Handlers = {**RECOVER, s.TrialBoot: restore.trial_boot_snapshot, s.RestoreAndBump: bump.restore_and_bump}
"""The flow adds `restore.send_snapshot`, because only it knows the file."""

UNDO: Handlers = {
    **RECOVER,
    s.PutContainerBack: undo.restore_original_container,
    s.ReleaseUnit: undo.unblock_restored_unit,
    s.StartStopped: undo.start_stopped_dependents,
}
