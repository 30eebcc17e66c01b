"""Where the released functions, classes and constants are now. `_compat.py` serves them from their old modules.

Add an entry when you move a released name. `tests/compat` names every one that is missing.
"""

# {old module: {present module: "name old_name=new_name ..."}}
MOVED: dict[str, dict[str, str]] = {
    "": {"": "of_locale=language_of_locale"},
    "answers": {
        "util.parsing": (
            "LARGEST LAST_MOMENT LOG T json_object=parse_json_object load_json moment=clamp_timestamp "
            "understood=parse_or_raise_format_error unzipped=gunzip_bounded whole=parse_bounded_int"
        )
    },
    "apply": {
        "_legacy.appliers": "Applier",
        "apply.driver": "member_with=find_member_with_peer_url",
        "apply.events": "Events",
        "apply.instances": "reason_of=extract_error_line",
        "apply.start": "let_go=unblock_held_units",
        "apply.waiting": "T",
        "limits": (
            "HEALTH_TIMEOUT=HEALTHY JOIN_TIMEOUT=JOINED PATIENCE=TELL_AGAIN QUARANTINE_TIMEOUT=ISOLATED_BOOT "
            "SETTLE_SECONDS=SETTLE"
        ),
    },
    "apply.actions": {
        "apply.actions": (
            "check_files=require_etcd_files read_bundle=read_like_certificates read_like=read_like_file "
            "run_actions=run_action_step"
        )
    },
    "apply.applier": {"_legacy.appliers": "Applier", "apply.start": "let_go=unblock_held_units"},
    "apply.asking": {
        "_legacy.appliers": "Asking=Applier",
        "apply.driver": "member_with=find_member_with_peer_url",
        "apply.instances": "SAID_LINES=LOG_TAIL_LINES reason_of=extract_error_line",
        "apply.waiting": "T",
    },
    "apply.bump": {
        "apply.bump": (
            "WITHOUT=RECOVER_WITHOUT_BUMP_HINT bump_booted=bump_booted_data bump_hashed=hash_keys_and_bump "
            "bump_running=bump_and_reboot_copy bump_seed=stage_bumped_seed bumped_proof=split_bump_from_proof "
            "check_content=require_keys_unchanged read_content=read_key_digest"
        )
    },
    "apply.controllers": {
        "apply.controllers": "find_controllers=find_controller_managers paused=pause_controller_managers"
    },
    "apply.distributions": {
        "apply.distributions": (
            "provide_binaries=upload_missing_binaries provided_tools=predict_restore_tools rejoin=rejoin_server"
        )
    },
    "apply.driver": {
        "apply.driver": (
            "finish=run_remaining_actions in_one_go=find_batch member_with=find_member_with_peer_url "
            "scrubbed=mask_secrets_in_output stopped=build_stage_failure_error together=run_batch walk=run_lane"
        ),
        "apply.events": "Events",
    },
    "apply.instances": {
        "apply.instances": (
            "SAID_LINES=LOG_TAIL_LINES describe_instance=describe_instance_and_log "
            "describe_member=describe_member_and_log instance_state=query_instance_state "
            "is_ours=is_created_by_this_run last_lines=read_instance_log_tail "
            "last_log_records=read_last_log_records launch=launch_instance reason_of=extract_error_line "
            "remove_ours=remove_run_instance ssh_command=format_ssh_command"
        )
    },
    "apply.isolated_access": {
        "apply.isolated_access": "grant_root=prepare_root_certificate isolated_ctl=etcdctl_for_isolated"
    },
    "apply.isolation": {
        "apply.isolation": (
            "await_proof=await_revision_and_hash await_survivor=await_isolated_survivor "
            "isolated_answer=build_isolated_health_poll read_proof=query_revision_and_hash"
        )
    },
    "apply.lane": {
        "apply.driver": "NOT_BEGUN finish=run_remaining_actions in_one_go=find_batch together=run_batch walk=run_lane"
    },
    "apply.lease": {
        "apply.lease": (
            "born=read_process_start_time make_holder=build_lock_holder not_taken=build_lock_failure_error "
            "surely_dead=has_local_holder_exited this_machine=read_local_host_and_boot_id"
        )
    },
    "apply.membership": {
        "_legacy.appliers": "Membership=Applier",
        "apply.membership": (
            "await_voter=await_voter_healthy disarm=disarm_all_alarms free_space=free_database_space "
            "has_own_log=is_member_in_own_wal is_joining=is_joiner_running labelled=build_joiner_initial_cluster "
            "next_voter=find_next_live_voter promote=promote_learner refuse_other=refuse_peer_url_of_other_host "
            "retry_change=retry_membership_change shrink=compact_and_defragment "
            "update_member=update_member_peer_urls"
        ),
    },
    "apply.peer_copy": {"apply.peer_copy": "copy_directly=copy_data_host_to_host"},
    "apply.reseed": {
        "apply.reseed": (
            "adopt=install_staged_seed boot=boot_seed_in_isolation make=stage_seed_data "
            "prove=record_seed_revision_and_hash"
        )
    },
    "apply.reset": {"apply.reset": "raise_commit=advance_commit_index"},
    "apply.restore": {"apply.restore": "ask_trial=await_trial_revision_and_hash trial_boot=trial_boot_snapshot"},
    "apply.seed_source": {"apply.seed_source": "first_of=wal_prefetch_probes local_copy=local_copy_actions"},
    "apply.start": {
        "apply.start": (
            "is_remade=failed_on_recreated_containers let_go=unblock_held_units release_unit=unblock_systemd_unit "
            "reopen=restart_if_client_port_closed start_dependents=start_and_check_dependents "
            "start_new=start_new_etcd start_original=start_original_etcd start_rebuilt=start_rebuilt_etcd"
        )
    },
    "apply.undelete": {
        "apply.undelete": (
            "holds_soon=poll_until_true read_back=find_vanished_and_changed_keys "
            "unbound_claims=await_claims_and_list_unbound"
        )
    },
    "apply.undo": {
        "apply.undo": (
            "give_head_start=await_first_member_start put_container_back=restore_original_container "
            "release_restored_unit=unblock_restored_unit restart_dependents=start_stopped_dependents"
        )
    },
    "apply.waiting": {
        "apply.waiting": (
            "call_election=try_trigger_election failure_check=build_start_failure_check "
            "first_healthy=build_first_healthy_poll has_failed=build_start_failure_poll "
            "is_healthy=answers_linearizable_read wait=poll_with_progress"
        )
    },
    "bounds": {"bounds": "LOOK=NODE_SURVEY"},
    "checking": {
        "flows.check": (
            "AT_ONCE Cluster=ClusterRow NEWEST check=check_cluster check_many=check_clusters_in_directory "
            "observe=collect_check_inputs row_of=summarize_report_as_row worst=worst_exit_code"
        )
    },
    "checks.alarms": {"checks.table": "CHECK=ALARMS"},
    "checks.autostart": {"checks.table": "CHECK=AUTOSTART"},
    "checks.base": {"checks.base": "of_codes=build_check_from_codes told=diagnosis_findings"},
    "checks.certificates": {"checks.table": "CHECK=CERTIFICATES"},
    "checks.clock": {"checks.table": "CHECK=CLOCK"},
    "checks.cluster": {"checks.cluster": "rest=build_catch_all_check"},
    "checks.engine": {"checks.engine": "find=runtime_findings"},
    "checks.image": {"checks.image": "find=image_findings wanted_images=list_etcd_images"},
    "checks.kubernetes": {"checks.kubernetes": "is_applicable=has_api_server with_kubernetes=with_kubernetes_health"},
    "checks.login": {"checks.login": "find=login_findings"},
    "checks.managers": {"checks.supervisors": "BY CHECK CODES find=supervisor_check_findings"},
    "checks.ports": {"checks.table": "CHECK=PORTS"},
    "checks.snapshots": {"checks.snapshots": "find=snapshot_findings"},
    "checks.space": {"checks.table": "CHECK=SPACE"},
    "checks.supervisors": {"checks.supervisors": "find=supervisor_check_findings"},
    "checks.table": {"checks.table": "check_all=run_all_checks"},
    "checks.upgrade": {"checks.upgrade": "find=upgrade_readiness_findings"},
    "checks.versions": {"checks.versions": "find=mixed_version_findings"},
    "checks.without": {"checks.without": "without=assess_host_takedown"},
    "cli": {
        "cli.context": (
            "Settings=GlobalOptions ask=require_confirmation confirmer=build_plan_confirmer "
            "connected=connect_to_hosts means=build_recover_environment planned=register_plan_with_live_view "
            "print_json reached=open_fleet say=print_message say_wait=print_wait_message settings "
            "show_odd_answers=enable_parse_error_tracebacks"
        ),
        "cli.params": (
            "Binaries Dead From Interactive Method Seed Survivor WorkDir WritableFirst Yes "
            "wish_of=build_recover_options"
        ),
        "cli.root": (
            "USAGE_ERROR app command_of=find_command_name fail=report_error hoist=hoist_global_options main options "
            "run=run_command_line"
        ),
        "cli.subcommands.drill": "drill practise=run_drill_and_print_score",
        "cli.subcommands.recovery": "diagnose plan recover step survey tried=run_trial_boots verify",
        "cli.subcommands.runs": "runs",
        "cli.subcommands.tools": "inspect run_config",
    },
    "cli.context": {
        "cli.context": (
            "ask=require_confirmation confirmed=confirm_on_terminal confirmer=build_plan_confirmer "
            "connected=connect_to_hosts environment=build_recover_environment moment_of=parse_moment_option "
            "planned=register_plan_with_live_view say=print_message say_wait=print_wait_message "
            "show_odd_answers=enable_parse_error_tracebacks transport_to=open_fleet_transport"
        )
    },
    "cli.entry": {"cli.entry": "collect_seldom=tune_garbage_collector greet=print_startup_line"},
    "cli.group": {
        "cli.group": "epilog=format_help_examples part=build_lazy_command_group spared=skip_conversion_when_omitted"
    },
    "cli.help": {"cli.help": "KEEP=NO_REWRAP option_help=build_option_help_message"},
    "cli.interrupt": {"cli.interrupt": "listening=handle_ctrl_c told=build_interrupted_error"},
    "cli.manpage": {
        "cli.manpage": (
            "all_entries=list_manual_entries completion=render_completion_script entries=walk_command_entries "
            "page=render_man_page"
        )
    },
    "cli.offline": {
        "cli.offline": (
            "diagnose_file=print_saved_survey_diagnosis plan_file=plan_from_survey_file save=take_and_save_survey"
        )
    },
    "cli.params": {"cli.params": "recover_options=build_recover_options"},
    "cli.prompt": {"cli.prompt": "terminal_prompt=open_terminal_prompt"},
    "cli.root": {
        "cli.root": (
            "command_of=find_command_name fail=report_error hoist=hoist_global_options program=build_click_group "
            "run=run_command_line"
        )
    },
    "cli.subcommands.drill": {"cli.subcommands.drill": "practise=run_drill_and_print_score"},
    "cli.subcommands.init": {"cli.subcommands.init": "not_reached=build_unreachable_node_error"},
    "cli.subcommands.lab": {"cli.subcommands.lab": "render=format_status_table status_document=lab_status_document"},
    "cli.subcommands.recovery": {"cli.subcommands.recovery": "tried=run_trial_boots"},
    "cli.subcommands.snapshot": {
        "cli.subcommands.snapshot": (
            "named_too=confirm_pruning_named_snapshots progress=report_transfer_progress seconds=parse_duration_seconds"
        )
    },
    "cli.usage": {"cli.usage": "unknown_command=describe_unknown_command usage_message=format_usage_error"},
    "cli_check": {"cli.subcommands.check": "AllIn READABLE Textfile WithoutHost app check"},
    "cli_group": {
        "cli.group": (
            "EXAMPLES Group=CommandGroup epilog=format_help_examples first_sentence part=build_lazy_command_group "
            "spared=skip_conversion_when_omitted"
        )
    },
    "cli_hosts": {"cli.subcommands.hosts": "app hosts"},
    "cli_init": {"cli.subcommands.init": "FILE_ENDS TARGET app init not_reached=build_unreachable_node_error"},
    "cli_manual": {"_legacy.cli": "completion=print_completion manual_=print_manual", "cli.subcommands.manual": "app"},
    "cli_runs": {"cli.subcommands.runs": "AcceptLoss MaybeRun Run app clean report undo"},
    "cli_snapshot": {
        "cli.subcommands.snapshot": (
            "Local app list_ named_too=confirm_pruning_named_snapshots progress=report_transfer_progress prune "
            "restore save schedule seconds=parse_duration_seconds status unschedule"
        )
    },
    "cli_support": {"cli.subcommands.support": "app support"},
    "cluster.alarms": {"cluster.symptoms": "CORRUPT DEFAULT_QUOTA NOSPACE alarms_of=raised_alarm_kinds"},
    "cluster.authentication": {"cluster.authentication": "missing_rights=describe_missing_root_role"},
    "cluster.bumps": {
        "cluster.bumps": (
            "bump_for=calculate_revision_bump highest_served=highest_served_revision "
            "rewound=revision_without_missed_bumps skipped=count_skipped_revisions "
            "standing_bumps=bump_proofs_in_effect without_bumps=subtract_guessed_bumps"
        )
    },
    "cluster.certificates": {
        "cluster.certificates": "files_missing=list_tls_file_faults read_certificate=parse_and_check_certificate"
    },
    "cluster.declared_dead": {
        "cluster.declared_dead": "dead_but_responding=find_responding_dead_hosts resolved=resolve_dead_arguments"
    },
    "cluster.deletions": {
        "kubernetes.deletions": (
            "Deletion Scope deletion_began=deletion_start_revision deletions=list_deletions "
            "deletions_in=list_deletions_in_scope"
        )
    },
    "cluster.dependencies": {
        "kubernetes.dependencies": (
            "Dependency dependencies=find_object_dependencies last_version=last_non_terminating_version "
            "owner_keys=find_owner_keys surviving_volume=last_volume_version_if_retained"
        )
    },
    "cluster.distributions": {
        "cluster.distributions": (
            "embedded_version=embedded_etcd_version foreign_bootstrap=server_directory_with_foreign_ca "
            "lacks_binaries=lacks_etcd_binaries missing_token=missing_token_advice server_of=k3s_or_rke2_server_of"
        )
    },
    "cluster.helm": {
        "kubernetes.helm": (
            "is_pending=is_pending_record is_record=is_release_record kept_uninstalls=find_uninstalls_with_history "
            "newest_record=newest_release_record uninstall_began=uninstall_start_revision "
            "was_pruned=was_record_pruned"
        )
    },
    "cluster.histories": {
        "cluster.histories": (
            "ahead_of_cluster=find_nodes_ahead_of_cluster best_disk=best_node_ahead_of_cluster "
            "by_cluster=histories_of_host_groups can_give_up=can_discard_other_side "
            "discarded_by_run=hosts_discarded_by_run discarded_for_survivor=hosts_discarded_for_survivor "
            "histories=group_nodes_by_history is_best_of=has_all_data_of_side is_given_up=is_data_given_up "
            "possibly_ahead=positions_of_nodes_maybe_ahead recoveries_that_lost=find_recoveries_that_lost_writes "
            "survivor_in=choose_survivor_of_side without_data_of=hide_data_of_hosts"
        )
    },
    "cluster.host_names": {"cluster.host_names": "naming_of=inventory_fingerprint"},
    "cluster.instances": {
        "cluster.instances": (
            "ambiguous_instances=find_ambiguous_instances called=describe_instance derived=derive_member_definition "
            "derived_instance=derive_instance_from_peer files_on_host=certificate_paths_on_host "
            "future_instance=build_planned_instance in_place=find_current_instance "
            "leftovers=find_leftover_containers model_for=choose_template_node "
            "named_container=container_with_proper_name noun_for=instance_noun_for own_name=own_instance_name "
            "own_of=own_container_in_fleet renamed=find_renamed_instance wanted_name=configured_instance_name"
        )
    },
    "cluster.interrupted": {
        "cluster.interrupted": (
            "close_stale=mark_stale_runs_finished seeds_outlive_survivor=is_seeded_and_survivor_gone "
            "superseded=mark_run_superseded survivor_lost_after_undo=was_survivor_lost_after_undo "
            "survivor_replaced=was_survivor_disk_replaced"
        )
    },
    "cluster.leaders": {
        "cluster.leaders": (
            "election_timeout=longest_election_timeout followers=unhealthy_nodes_with_leader "
            "leader_just_stopped=is_reported_leader_stopped leading=reported_leader_ids "
            "leads_without_wal=is_leader_on_restarted_wal"
        )
    },
    "cluster.lineage": {
        "cluster.lineage": (
            "ahead_of_serving=compare_backups_with_cluster backups_of=list_run_backups fork_points=list_fork_points "
            "fork_that_lost=find_fork_that_lost_writes is_original=is_original_data "
            "rebootstrapped_since=find_run_before_rebootstrap reset_kept_all_writes=did_reset_retain_all_writes "
            "reset_that_lost_writes=find_reset_that_lost_writes restore_records=list_restore_records "
            "revision_bump=revision_bump_of_restore undo_change=estimate_undo_loss_and_gain "
            "unrecorded_resets=resets_without_fork_point"
        )
    },
    "cluster.logs": {"cluster.logs": "has_extra_writes=has_extra_uncommitted_writes"},
    "cluster.losses": {
        "kubernetes.losses": (
            "Effect Losses OTHER ObjectGroup REGISTRY classify=classify_key summarize=summarize_losses"
        )
    },
    "cluster.members": {
        "cluster.members": (
            "is_following_learner=is_learner_with_leader live_seats=live_members "
            "locate_members=map_members_to_hosts logs_needed=logs_needed_for_all_writes "
            "member_name=choose_member_name members_of=members_of_configuration "
            "members_of_list=members_of_live_list own_id=member_id_of peer_address=choose_peer_address "
            "voter_hosts=possible_voter_hosts voting=voting_members"
        )
    },
    "cluster.object_lookup": {
        "kubernetes.object_lookup": "ObjectVersion find_object=find_object_key versions_of=list_object_versions"
    },
    "cluster.objects": {
        "kubernetes.objects": (
            "CLAIMS COMMON_KINDS CONFIG_MAPS DEFINITIONS DERIVED ENDPOINTS JOBS NAMESPACES NODE_PORTS "
            "ObjectMetadata ObjectName PODS SECRETS SERVICES VOLUMES WORKLOADS claim_key=bound_claim_key "
            "claim_templates=claim_template_names claim_uid=bound_claim_uid claims_of=mounted_claim_names "
            "cluster_ips containers_of=namespace_and_crd_keys content_digest definition_of=crd_key_of "
            "deletes_claims_when_scaled difference=classify_content_change grants_access "
            "has_finished=has_pod_or_job_finished has_ttl is_automanaged=is_managed_by_api_server "
            "is_derived=is_derived_by_controller is_encrypted is_load_balancer "
            "is_made_only_at_start=is_built_in_api_service is_readable=has_readable_spec "
            "is_replaceable=is_replaced_by_controller is_terminating kind_of=object_kind_of labels_and_annotations "
            "lacking_parts=parts_missing_from_live_object loses_its_data=is_erased_with_claim "
            "metadata=parse_object_metadata metadata_or_empty=parse_metadata_or_empty name_of=object_name_of "
            "namespace_of node_ports ordinals=pod_ordinals other_names=crd_alternative_names phase=status_phase_of "
            "references=keys_referenced_by_workload role_and_subjects volume_of=bound_volume_name "
            "with_ports_reserved with_retain=with_retain_policy"
        )
    },
    "cluster.obstacles": {
        "cluster.obstacles": (
            "cannot_run=cannot_run_etcd cannot_write=cannot_write_run_files current_error=unresolved_exit_error "
            "is_bystander=must_skip_idle_unwritable_host is_full=is_blocked_by_full_disk "
            "is_read_only=is_data_dir_read_only is_removed_cause=is_error_cause_fixed "
            "misnamed_certificate=has_misnamed_peer_certificate not_supplied=exclude_supplied_paths "
            "programs_lacking=list_missing_required_programs runs_without_mount=has_run_without_mount"
        )
    },
    "cluster.placement": {
        "cluster.placement": (
            "can_elect=can_elect_leader changes=plan_peer_url_changes displaced=find_displaced_members "
            "misplaced=find_misplaced_members temporary_url=temporary_peer_url wanted_urls=advertised_peer_urls"
        )
    },
    "cluster.recurrence": {"kubernetes.recurrence": "ROUNDS recurring=find_recurring_removals"},
    "cluster.removals": {
        "kubernetes.removals": (
            "HOLDERS Removal first_marked=terminating_since_revision has_expired=was_obsolete_when_deleted "
            "removals=list_non_routine_removals still_terminating=list_unfinished_removals"
        )
    },
    "cluster.replica": {
        "cluster.replica": (
            "compare=compare_replicas rebootstrapped=find_rebootstrapped_hosts "
            "uninstalled_snapshot=uninstalled_snapshot_index without_database=describe_database_fault"
        )
    },
    "cluster.returned": {
        "cluster.removed_members": (
            "ReturnedMember may_start=runs_or_autostarts_etcd old_quorum=hosts_able_to_form_old_quorum "
            "returned_members=find_returned_members split_brain=find_split_brain_sides"
        )
    },
    "cluster.run_data": {
        "cluster.run_data": (
            "adopted=is_reset_copy_installed backup_is_evidence=should_read_from_backup "
            "evidence_backup=find_backup_to_read moves=has_data_for_undo_to_move pins_survivor=has_fixed_survivor "
            "read_from_backup=was_read_from_backup run_using_data=find_run_using_node_data"
        )
    },
    "cluster.run_ids": {"cluster.runs": "run_paths"},
    "cluster.runs": {
        "cluster.runs": (
            "closed_runs=closed_run_ids find_run=find_run_id_on_nodes kind_of=run_kind_of "
            "last_recovery=last_recovery_run_dir later_runs=later_runs_not_undone run_of=run_by_id "
            "runs_of=list_runs"
        )
    },
    "cluster.supervisors": {
        "cluster.supervisors": (
            "cannot_hold=describe_why_unit_unblockable made_by_unit=is_recreated_by_unit "
            "manager_of=first_supervisor_of names_of=instance_names_of own_units=units_running_etcd_directly "
            "recreated_by_unit=is_recreated_by_blockable_unit recreating_units=units_recreating_container "
            "supervised_elsewhere=find_supervised_instances units_of=units_starting_etcd"
        )
    },
    "cluster.symptoms": {
        "cluster.symptoms": (
            "has_lasting_cause=has_fault_outlasting_recovery keeps_being_stopped=was_stopped_repeatedly "
            "suffers_from_its_disk=is_impaired_by_slow_disk"
        )
    },
    "cluster.versions": {
        "cluster.versions": (
            "data_version=newest_data_version hashes_compacted=can_hash_at_compact_revision "
            "running_version=oldest_running_version survivor_version=data_version_of_node "
            "unknown_flags=flags_rejected_by_version version_of=etcd_version_of "
            "wrong_tags=images_with_misleading_tags"
        )
    },
    "cluster.wiped": {
        "cluster.histories": (
            "is_fuller=is_database_ahead_of_cluster may_be_wiped=may_have_started_empty "
            "was_chosen=is_cluster_result_of_run"
        )
    },
    "codec": {
        "util.codec": (
            "DEPTH Malformed TYPE VALUES decode=decode_json_value encode=encode_json_value hints_of=field_type_hints"
        )
    },
    "commands.actions": {
        "commands.actions": (
            "adopt=install_verified_copy as_data=copy_data_dir_access beat=write_lock_heartbeat "
            "break_hold=break_lock bring_record=move_run_dir_to_data_disk copy_original=make_working_copy "
            "enough=require_free_space install_received=install_received_database "
            "keep_elsewhere=back_up_to_work_dir mark=mark_run_state move_aside=move_data_to_backup "
            "open_run=create_run_dir put_data_back=restore_original_data release_hold=release_lock "
            "rename_part=rename_run_subdir reunite=restore_separated_wal still_held=check_lock_held "
            "take_hold=acquire_lock"
        ),
        "commands.containers": (
            "fence=fence_container load_image put_container_back=restore_container record_containers "
            "remove_container remove_kept_container=remove_backup_container save_image set_restart_policy "
            "start_existing=start_container start_original=start_original_container stop_container"
        ),
    },
    "commands.activity": {"commands.activity": "etcd_is_working=probe_etcd_activity written=read_disk_usage"},
    "commands.base": {"commands.base": "busy_with=parse_blocking_action snapshot_action=action_with_default_umask"},
    "commands.bump": {
        "commands.bump": (
            "content=hash_unleased_keys patch_shown=describe_database_patch read_record=read_bump_record "
            "snapshot_index=read_latest_snap_index write_record=write_bump_record"
        )
    },
    "commands.busy": {
        "commands.busy": (
            "claim=claim_busy_marker clear_stale=clear_stale_marker mark_of=busy_marker_path "
            "old_mark_of=legacy_busy_marker_path"
        )
    },
    "commands.causes": {
        "commands.causes": (
            "changed_since_start=probe_changed_since_start kubeadm_certificates=read_kubeadm_certificates "
            "kubelet_error=read_rke2_kubelet_error launcher=read_launcher_state pod_setup=read_pod_setup"
        )
    },
    "commands.containers": {
        "commands.containers": (
            "LOOKED=INSPECT_EXIT_CODES ask_inside=exec_via_nsenter cli_version=read_runtime_version "
            "container_logs=read_container_logs container_state=inspect_container "
            "containers=inspect_etcd_containers engine_info=read_engine_info etcd_process=read_etcd_process "
            "fence=fence_container give_name_back=restore_container_name has_image=read_image_id "
            "images=inspect_images make_container=create_container_from_argv put_container_back=restore_container "
            "refuse_running=refuse_data_in_use remove_kept_container=remove_backup_container "
            "start_existing=start_container start_original=start_original_container "
            "unless_there=skip_if_container_exists"
        )
    },
    "commands.distributions": {
        "commands.distributions": (
            "begin_join=write_join_config configuration=read_server_config end_join=remove_join_config "
            "install=install_etcd_binaries keep_bootstrap=back_up_bootstrap_files readiness=probe_server_readiness "
            "restore_bootstrap=restore_bootstrap_files send_token=stream_server_token "
            "server_files=probe_server_files"
        )
    },
    "commands.election": {
        "commands.election": "Candidate=ElectionCandidate call=trigger_election request=build_timeout_now_request"
    },
    "commands.etcdctl": {"commands.etcdctl": "insisting=with_retries_on_node settings=format_etcdctl_variables"},
    "commands.evidence": {
        "commands.evidence": (
            "certificates=read_certificate_files host_addresses=read_host_addresses kept_files=list_backup_files "
            "local_addresses=read_local_addresses made=read_wal_creation_time other_databases=find_other_databases "
            "ports=probe_tcp_ports signs=read_last_write_times"
        ),
        "limits": "PORT_TIMEOUT=PORT",
    },
    "commands.history": {
        "commands.history": (
            "batches=split_into_txn_batches creates=build_create_txn file_times=read_file_times "
            "parse_transaction=parse_txn_response reads=build_read_txn replaces=build_replace_txn "
            "root_pages=read_meta_and_root_pages transaction=build_txn_command"
        )
    },
    "commands.inspect": {
        "commands.inspect": "inspected=parse_inspect_output restart_policy=restart_policy_from_inspect"
    },
    "commands.kubernetes": {
        "commands.kubernetes": (
            "api_server=query_api_server controller_manager=read_controller_manager_state "
            "encryption_keys=read_encryption_key_names"
        )
    },
    "commands.login_shell": {
        "commands.login_shell": (
            "Offer=RootAccess engine_offer=probe_root_via_engine is_root=probe_root_access "
            "not_enough=describe_engine_root_failure sudo_asks=probe_sudo_needs_password "
            "through_engine=root_shell_via_engine without_root=unprivileged_shell"
        )
    },
    "commands.managers": {
        "commands.supervisors": "ENGINES MARK MOST_LINES MOST_UNITS PLACES PROPERTIES starters=find_supervisors"
    },
    "commands.node_programs": {
        "commands.node_programs": (
            "missing_programs=find_missing_programs programs_in=find_programs_in_script "
            "required=filter_required_programs"
        )
    },
    "commands.ownership": {
        "commands.ownership": (
            "admit=chown_data_dir_like_member copy_access=copy_owner_and_mode give=chown_and_verify "
            "give_data=chown_data_dir owner_is=set_owner_var owner_like=set_owner_var_from_path"
        )
    },
    "commands.paths": {"commands.paths": "spare_root=runs_root_for_absent_disk"},
    "commands.peer_copy": {
        "commands.peer_copy": "has_openssl=probe_openssl receive=receive_from_peer send=send_to_peer"
    },
    "commands.pods": {
        "commands.pods": (
            "fence=fence_pod file_of=manifest_file_name has_image=read_image_digest inside=build_pod_exec_argv "
            "let_start=transfer_to_kubelet listing=list_manifests log_from_files=read_pod_log_files "
            "logs=read_pod_logs name_of=manifest_name_of_file note_dependents=record_running_dependents "
            "place=activate_manifest placed=list_active_static_pods quiet=refuse_etcd_using_data "
            "record=record_manifests remove=remove_run_pod remove_kept=remove_backup_manifest restart=restart_pod "
            "run=run_temporary_container run_once=run_image_program_once set_aside=deactivate_manifest "
            "start=start_pod stop=stop_temporary_container version=read_pod_runtime_version"
        )
    },
    "commands.probes": {
        "commands.containers": (
            "cli_version=read_runtime_version container_logs=read_container_logs container_state=inspect_container "
            "containers=inspect_etcd_containers engine_info=read_engine_info has_image=read_image_id "
            "images=inspect_images"
        ),
        "commands.probes": (
            "KEEP_SUFFIX=BACKUP_SUFFIX data_listing=list_data_dir database_pages=read_database_pages "
            "file_bytes=read_file_head files_of_member=list_member_files_script machine=read_machine_identity "
            "member_files=list_member_files missing_files=find_missing_files parse_listing=parse_data_listing "
            "parse_pin=parse_run_manifest ranges=read_byte_ranges restart_policy=restart_policy_from_inspect "
            "stamps=read_file_stamps wal_file=read_wal_file wal_outline=read_wal_outline "
            "wal_outlines=read_two_wal_outlines work_dir=probe_work_dir"
        ),
        "etcd.local": "MAX_SEGMENT",
    },
    "commands.programs": {
        "commands.programs": "has=probe_etcd_binary load=import_etcd_binaries save=export_etcd_binaries"
    },
    "commands.rancher": {
        "commands.rancher": "etcd_on=read_rancher_etcd_process has_member_data=probe_default_member_data"
    },
    "commands.restore": {
        "commands.restore": (
            "adopt_restored=install_restored_data boot_proof=boot_restored_trial neighbours=inspect_dependents "
            "operating_system=read_operating_system remove_part=remove_run_subdirs "
            "restore_into=restore_snapshot_into restore_state=read_restore_progress "
            "restore_tool=detect_restore_tool start_neighbours=start_dependent_containers "
            "stop_neighbours=stop_dependent_containers trial_flags=trial_etcd_flags write_note=write_run_json_file"
        )
    },
    "commands.salvage": {
        "commands.salvage": (
            "assemble=assemble_salvaged_data begin=create_salvage_dirs copy_base=copy_base_database "
            "file_part=read_file_part intact_rows=verify_tree_and_read_rows receive_base=receive_base_database"
        )
    },
    "commands.schedule": {
        "commands.schedule": (
            "schedule_script=build_schedule_script schedule_status=read_schedule_status scheduler=detect_scheduler "
            "systemd_units=build_timer_unit_files"
        )
    },
    "commands.search": {"commands.search": "traces=find_etcd_processes_and_units"},
    "commands.seed": {
        "commands.seed": (
            "begin=create_staging_dirs bundle=bundle_path common=ranges_for_every_host "
            "contents=read_and_hash_ranges fetch=fetch_ranges has_gzip=probe_gzip noise=download_random_sample "
            "receive=receive_bundle sample=measure_sample_size send=send_ranges settle=build_staged_files "
            "throw_away=remove_temporary_copy"
        )
    },
    "commands.services": {
        "commands.services": (
            "autostart=set_service_autostart by_name=control_service described=decode_service_description "
            "fence=fence_service launch=launch_service listing=list_etcd_services logs=read_service_logs "
            "neighbours=read_dependent_services quiet=refuse_open_data_files record=record_services "
            "remove=remove_run_service remove_kept=remove_backup_service rename=restore_service_name "
            "start_neighbours=start_dependent_services start_own=restore_and_start_service state=read_service_state "
            "stop_neighbours=stop_dependent_services version=read_systemd_version"
        )
    },
    "commands.shell": {
        "commands.shell": (
            "command_words=find_command_names copied=copy_preferring_reflink function=define_shell_function "
            "node_script=load_node_script octal=encode_octal_escapes synced=flush_path"
        )
    },
    "commands.snapshots": {
        "_legacy.values": "SYNC",
        "commands.restore": (
            "Identity=RestoredIdentity Neighbour=Dependent ON_HOST RestoreState Tool=RestoreTool "
            "adopt_restored=install_restored_data boot_proof=boot_restored_trial neighbours=inspect_dependents "
            "remove_part=remove_run_subdirs restore_into=restore_snapshot_into restore_state=read_restore_progress "
            "restore_tool=detect_restore_tool start_neighbours=start_dependent_containers "
            "stop_neighbours=stop_dependent_containers trial_flags=trial_etcd_flags write_note=write_run_json_file"
        ),
        "commands.schedule": (
            "CRON LOOP PREFIX SYSTEMD Schedule SchedulePaths ScheduleStatus UNIT install_schedule remove_schedule "
            "schedule_script=build_schedule_script schedule_status=read_schedule_status scheduler=detect_scheduler "
            "systemd_units=build_timer_unit_files"
        ),
        "commands.snapshots": (
            "digest=hash_snapshot_file fetch=stream_file file_size=read_file_size last_written=read_last_write_time "
            "listing=list_snapshot_dir parse_listing=parse_snapshot_listing receive=receive_snapshot "
            "save_by_copy=save_snapshot_via_cp save_in_data_dir=save_snapshot_via_data_dir"
        ),
    },
    "commands.space": {
        "commands.space": (
            "free_kib=read_free_kib kib_for=kib_with_margin require_room=require_space_to_defragment "
            "unless_free=check_free_kib"
        )
    },
    "commands.supervisors": {"commands.supervisors": "starters=find_supervisors"},
    "commands.symptoms": {
        "commands.symptoms": (
            "flush_times=query_flush_times foreign_files=find_files_not_owned_by "
            "notable_lines=read_notable_log_lines stoppers=find_what_stops_etcd "
            "with_last_cleaned_run=read_log_and_last_clean_time with_log_file=read_log_and_file"
        )
    },
    "commands.units": {
        "commands.units": "can_be_named=is_safe_in_unit_file drop_in=blocking_drop_in_path hold_unit=block_unit_start"
    },
    "commands.wal_dir": {
        "commands.wal_dir": (
            "back=restore_wal_from_backup data_there=data_exists_condition empty=create_empty_wal_dir "
            "filled=dir_not_empty_condition into_copy=copy_backup_wal_into into_copy_from=copy_wal_dir_into "
            "out=move_wal_to_backup out_to_fresh=move_wal_to_new_backup put=install_wal_of_copy "
            "removed=remove_wal_backups reunite=move_separated_wal_back same_place=refuse_changed_wal_dir "
            "withdraw=move_installed_wal_out"
        )
    },
    "decide": {},
    "decide.absent": {"diagnosis.advice": "model_for=choose_template_node no_container=missing_instance_advice"},
    "decide.accounted": {
        "diagnosis.rules.reachability": "mute_finding=unresponsive_finding",
        "survivor.accounting": (
            "accountable=members_to_account_for running=running_voter_hosts unaccounted=find_unaccounted_voters "
            "unasked=find_unqueried_quorum"
        ),
    },
    "decide.agreement": {"planning.recovery.agreement": "check_agreement=require_plan_still_holds"},
    "decide.alarms": {"diagnosis.advice": "alarm_advice"},
    "decide.aside": {"planning.units": "aside_targets=build_fence_targets"},
    "decide.away": {
        "diagnosis.rules.reachability": (
            "Again away_finding=unaccounted_voters_finding cause=describe_why_inaccessible "
            "keeps_others_out=disconnected_voter_advice missed=unreachable_member_finding "
            "outside=unreachable_host_finding silent_survivor=unreachable_survivor_finding"
        )
    },
    "decide.barriers": {
        "_legacy.findings": "AUTH AUTO_REMOVE HALF_UNDONE OTHER_NAME",
        "diagnosis.diagnose": "barriers=remedy_blocking_findings",
        "diagnosis.finding": "forbidding=find_error_forbidding_remedy",
        "diagnosis.rules.instances": "auto_remove=auto_remove_findings",
        "diagnosis.rules.runs": "RunNamed half_undone=interrupted_undo_finding",
    },
    "decide.basis": {
        "planning.recovery.fingerprint": (
            "Basis basis=build_fingerprint_basis differences=describe_basis_changes fingerprint"
        )
    },
    "decide.by_hand": {
        "diagnosis.advice": (
            "by_etcdctl=format_etcdctl_line on_host=format_ssh_line on_hosts=format_ssh_lines "
            "put_back=undo_first_advice set_aside=format_rename_data_command to_give_url=peer_url_update_advice "
            "to_restore=restore_own_database_advice to_stop=format_stop_etcd_line"
        )
    },
    "decide.candidates": {
        "cluster.logs": "blank=has_no_writes newborn=is_bootstrap_only writes_beyond=has_extra_uncommitted_writes",
        "survivor.candidates": (
            "Aside=Disqualified Candidate FORGETFUL=LAST_RESORT_CODES LOG_LOST "
            "forgetful=disqualify_voters_with_data_loss is_voter lived_on=removed_hosts_with_writes "
            "rank=rank_candidates set_aside=disqualify_ineligible_logs"
        ),
    },
    "decide.certificates": {
        "cluster.certificates": "files_missing=list_tls_file_faults read_certificate=parse_and_check_certificate",
        "diagnosis.rules.certificates": (
            "EXPIRED RENEW file_findings=tls_file_findings nobody_let_in=expired_quorum_finding "
            "start_blocked_by_files=first_tls_file_finding validity=certificate_validity_findings"
        ),
    },
    "decide.chosen": {
        "diagnosis.rules.replicas": "SKIPPING choice_findings=survivor_choice_findings",
        "survivor.evidence": "beside_a_reset=weaken_proof_for_earlier_runs choose=choose_survivor_and_assess_loss",
    },
    "decide.conclusion": {
        "planning.conclusion": (
            "CONTENT Conclusion absent=non_voter_hosts by_hand=standalone_next_advice "
            "combine=conclude_from_diagnosis conclude=diagnose_and_verify fewer=reduced_cluster_advice "
            "what_next=next_step_advice"
        )
    },
    "decide.dead": {
        "cluster.declared_dead": (
            "ANSWERED=SSH_RESPONDED answers=ssh_responds living_dead=find_responding_dead_hosts "
            "resolved=resolve_dead_arguments word_for=dead_argument_for"
        ),
        "diagnosis.rules.reachability": (
            "check_wish=validate_dead_and_survivor entries=format_entry_count "
            "refuse_living_dead=refuse_dead_hosts_that_respond"
        ),
    },
    "decide.diagnosis": {
        "cluster.histories": "MOVING=FOLLOWER_SLACK",
        "cluster.interrupted": "close_stale=mark_stale_runs_finished",
        "cluster.members": "live_seats=live_members",
        "cluster.options": "Remedy Wish=RecoverOptions",
        "cluster.runs": "OpenRun=ActiveRun find_open_run",
        "diagnosis.diagnose": "cluster_ids=group_hosts_by_cluster_id diagnose",
        "diagnosis.finding": "Finding Severity ranked=sort_by_severity",
        "diagnosis.result": "Diagnosis Verdict",
        "diagnosis.rules.reachability": "check_wish=validate_dead_and_survivor",
        "survivor.accounting": "unaccounted=find_unaccounted_voters unasked=find_unqueried_quorum",
        "survivor.evidence": "candidates_of=build_survivor_candidates may_be_electing",
        "survivor.startable": "startable=find_startable_hosts",
    },
    "decide.election": {
        "planning.recovery.election": (
            "SHARED=HOST_NETWORKS alone=build_sole_voter_candidate candidate=build_election_candidate "
            "electable=find_most_up_to_date_node"
        )
    },
    "decide.electorates": {
        "cluster.logs": "lacks=lacks_entry",
        "survivor.electorates": (
            "Decided=Committed Electorates MOST_CHANGES=MAX_CHANGES YOUNG=MAX_UNAPPLIED "
            "before_last_change=voters_before_last_change decided=combine_commit_knowledge "
            "electorates=possible_voter_sets last_certain=last_certain_change_index"
        ),
    },
    "decide.emptied": {"diagnosis.rules.histories": "EMPTY LESS emptied=wiped_cluster_finding"},
    "decide.evidence": {
        "survivor.evidence": "candidates_of=build_survivor_candidates known_seats=best_known_members may_be_electing"
    },
    "decide.excluded": {"planning.conclusion": "Excluded excluded=explain_excluded_hosts"},
    "decide.explain": {"steps.base": "Explained"},
    "decide.feasible": {
        "planning.conclusion": (
            "LEFT_OUT REFUSED feasible=check_remedy_by_planning left_out=update_diagnosis_from_plan "
            "refused=mark_diagnosis_blocked sober=drop_recover_promises"
        )
    },
    "decide.finding": {
        "_legacy.findings": "said_again",
        "diagnosis.finding": "Finding Severity ranked=sort_by_severity",
    },
    "decide.host_names": {"cluster.host_names": "as_called_here=with_local_host_names naming_of=inventory_fingerprint"},
    "decide.in_place": {
        "cluster.run_data": (
            "adopted=is_reset_copy_installed evidence_moved=should_read_from_backup moved_by=find_backup_to_read"
        )
    },
    "decide.joining": {
        "_legacy.planners": "Joining",
        "planning.recovery.join": "LEARNERS=LEARNERS_SINCE chief_image=image_id_of",
    },
    "decide.kept": {
        "cluster.lineage": (
            "Ahead=BackupLead ahead_of_serving=compare_backups_with_cluster is_original=is_original_data "
            "kept_parts=list_run_backups"
        ),
        "diagnosis.data_advice": "left_by_runs=restore_latest_backup_advice",
        "planning.undo.clean": "Loss=AcceptedLoss check_kept=refuse_unaccepted_loss",
    },
    "decide.last_look": {"survey.verify": "reads_all=needs_full_final_survey"},
    "decide.leaders": {
        "cluster.leaders": (
            "DEFAULT_ELECTION LONGEST_ELECTION election_timeout=longest_election_timeout "
            "followers=unhealthy_nodes_with_leader has_just_gone=is_reported_leader_stopped "
            "leading=reported_leader_ids"
        ),
        "diagnosis.rules.members": "led_finding=leader_without_reads_finding other_quorum=second_quorum_finding",
    },
    "decide.leftovers": {"cluster.instances": "TRIAL leftovers=find_leftover_containers"},
    "decide.loss": {
        "survivor.loss": (
            "MIN_SPAN entries_per_second last_entry=last_entry_time last_sign=find_last_seen_alive "
            "may_miss=possible_loss_sentences"
        ),
        "util.timestamps": "iso=format_utc_timestamp seconds=parse_iso_timestamp",
    },
    "decide.managers": {
        "cluster.supervisors": (
            "cannot_hold=describe_why_unit_unblockable held_by_others=find_supervised_instances "
            "made_anew=is_recreated_by_blockable_unit makers_of=units_recreating_container "
            "manager_of=first_supervisor_of own_units=units_running_etcd_directly"
        ),
        "diagnosis.advice": "by_unit=systemd_inventory_advice",
        "diagnosis.rules.supervisors": (
            "UNIT_HELD manager_finding=stop_supervisor_finding manager_findings=supervisor_findings "
            "unit_findings=other_etcd_unit_findings"
        ),
    },
    "decide.membership": {
        "cluster.members": (
            "PEER_PORT Seat=ClusterMember addresses_of following=is_learner_with_leader "
            "homes_of=possible_voter_hosts host_of_url logs_needed=logs_needed_for_all_writes "
            "member_name=choose_member_name own_id=member_id_of peer_addresses port_of_url quorum "
            "seats=map_members_to_hosts seats_of=members_of_configuration seats_of_list=members_of_live_list "
            "voting=voting_members"
        )
    },
    "decide.method": {
        "planning.plan": "Method",
        "planning.recovery.methods.estimates": "SMALL",
        "planning.recovery.methods.registry": "METHODS",
        "planning.recovery.methods.reseed_preflight": "told=join_refusal_reasons",
        "planning.recovery.methods.selection": "method_of=choose_reseed_or_reset",
    },
    "decide.moments": {"util.timestamps": "iso=format_utc_timestamp seconds=parse_iso_timestamp"},
    "decide.node_findings": {
        "diagnosis.rules.instances": (
            "leftover_findings=leftover_container_findings node_findings=connection_and_runtime_findings"
        )
    },
    "decide.open_run": {
        "cluster.interrupted": "close_stale=mark_stale_runs_finished superseded=mark_run_superseded",
        "cluster.runs": "find_open_run",
        "diagnosis.rules.runs": (
            "restore_open=block_if_restore_is_open run_finding=open_run_finding stale_findings=stale_run_findings"
        ),
    },
    "decide.own": {
        "cluster.instances": (
            "called=describe_instance files_on_host=certificate_paths_on_host noun_for=instance_noun_for "
            "own_container own_name=own_instance_name own_of=own_container_in_fleet "
            "standing_container=container_with_proper_name unclear=find_ambiguous_instances "
            "wanted_name=configured_instance_name"
        )
    },
    "decide.partings": {
        "_legacy.replicas": "is_reset",
        "cluster.lineage": (
            "Parting=ForkPoint begun_anew_since=find_run_before_rebootstrap forgotten=resets_without_fork_point "
            "had_more=find_reset_that_lost_writes had_no_more=did_reset_retain_all_writes last_written_term "
            "partings=list_fork_points"
        ),
    },
    "decide.placement": {
        "cluster.placement": (
            "Change=PeerUrlChange Misplaced=MisplacedMember can_elect=can_elect_leader "
            "changes=plan_peer_url_changes detour=temporary_peer_url displaced=find_displaced_members "
            "misplaced=find_misplaced_members on_a_detour=are_temporary_urls wanted_urls=advertised_peer_urls"
        ),
        "diagnosis.rules.members": "misplaced_finding=misplaced_member_finding",
    },
    "decide.plan": {
        "_legacy.planners": "Maker check_plan",
        "cluster.instances": "true_policy=original_restart_policy",
        "commands.paths": "DEFAULT_DATA",
        "planning.plan": "Plan",
        "planning.recovery.fingerprint": "fingerprint",
        "planning.recovery.planner": "made_like=derive_definition_from_node make_plan",
        "planning.space": "JOIN_MARGIN SPACE_MARGIN",
    },
    "decide.policies": {
        "cluster.instances": "policy_to_give=replacement_restart_policy true_policy=original_restart_policy",
        "diagnosis.verification": "expectation=expect_hosts_as_members whole_fleet=expect_all_hosts_as_members",
    },
    "decide.quorum_lost": {"diagnosis.quorum_lost": "without_quorum=diagnose_without_quorum"},
    "decide.quorum_stands": {
        "cluster.members": "live_seats=live_members",
        "diagnosis.quorum_held": "with_quorum=diagnose_with_quorum",
    },
    "decide.recovering": {"_legacy.planners": "Recovering"},
    "decide.regrown": {
        "cluster.interrupted": (
            "Regrown=PostResetMembership heirs=seeded_nodes inherited=is_seeded_and_survivor_gone "
            "regrown=post_reset_membership replaced=was_survivor_disk_replaced "
            "undone_and_lost=was_survivor_lost_after_undo"
        ),
        "cluster.run_data": "adopted=is_reset_copy_installed",
        "diagnosis.data_advice": "undo_without=undo_without_survivor_advice without_survivor=lost_survivor_advice",
    },
    "decide.renamed": {"cluster.instances": "in_place=find_current_instance renamed=find_renamed_instance"},
    "decide.repairing": {"_legacy.planners": "Repairing"},
    "decide.reseed": {
        "cluster.versions": "version_of=etcd_version_of",
        "planning.recovery.methods.reseed_preflight": (
            "FROM_DATABASE GROWTH=DB_GROWTH HIGHEST_TERM Heir=SeedTarget Refusal Reseeding=ReseedSpec "
            "SPARE=WAL_SEGMENT TRIED=TESTED_VERSIONS need=max_seed_bytes new_term=choose_new_term "
            "reseeding=build_reseed_spec size_of=wal_bytes_used"
        ),
    },
    "decide.reseed_plan": {
        "_legacy.planners": "ReseedStages",
        "planning.recovery.methods.reseed": "COMMON=BUILTIN_NETWORKS FIRST FOLLOW REST refuse=cannot_reseed_error",
        "planning.recovery.methods.reseed_invariants": "check_reseed=check_reseed_invariants",
    },
    "decide.resetting": {"_legacy.planners": "Resetting"},
    "decide.restore": {
        "_legacy.planners": "RestoreMaker",
        "cluster.bumps": "BUMP",
        "diagnosis.rules.runs": "restore_under_way=describe_open_restore",
        "planning.restore.inputs": (
            "Chosen=ChosenSnapshot KIND RestorePlan Situation=RestoreInputs is_of_another=is_from_other_cluster"
        ),
        "planning.restore.planner": (
            "check_restore=check_restore_invariants fingerprint=fingerprint_restore_plan make_restore_plan "
            "under_way=has_restore_moved_data"
        ),
        "planning.restore.preflight": (
            "check_accounted=require_old_cluster_down check_matches=require_compatible_snapshot"
        ),
        "steps": "AdoptRestored NoteRestore RestoreData SendSnapshot StartNew TrialBoot",
        "steps.snapshots": "trial_identity=trial_boot_identity",
    },
    "decide.restored_members": {"_legacy.planners": "RestoredMembers"},
    "decide.restores": {
        "_legacy.replicas": "beyond_served",
        "cluster.lineage": "Reach=Position raised=revision_bump_of_restore restores=list_restore_records",
    },
    "decide.resume": {"diagnosis.quorum_lost": "resume=diagnose_run_to_resume"},
    "decide.returned": {
        "cluster.removed_members": (
            "Returned=ReturnedMember armed=runs_or_autostarts_etcd old_quorum=hosts_able_to_form_old_quorum "
            "returned_members=find_returned_members split=find_split_brain_sides"
        )
    },
    "decide.richer": {
        "diagnosis.data_advice": "restored=restore_database_advice",
        "diagnosis.rules.replicas": (
            "CODE=MORE_DATA best_database=node_with_newest_database beyond_choice=ahead_of_survivor_finding "
            "beyond_pinned=ahead_of_run_finding"
        ),
    },
    "decide.rights": {
        "diagnosis.advice": (
            "ROOT engine_advice=runtime_down_advice lacking=describe_missing_permission refuse=refuse_denied_logins "
            "refuse_without_rights=refuse_missing_permissions to_add=node_permission_advice "
            "what_to_add=permission_advice"
        )
    },
    "decide.room": {"_legacy.planners": "Room", "planning.space": "JOIN_MARGIN SPACE_MARGIN"},
    "decide.run_names": {
        "util.run_names": "ENOUGH=MIN_SUFFIX LAST NEAREST match_run=match_run_id nearest=find_similar_run_ids"
    },
    "decide.same_machine": {"diagnosis.rules.histories": "Sign same_machine=duplicate_host_findings"},
    "decide.seen": {
        "cluster.histories": "Seen=SeenRevision best_at_rest=highest_stopped_revision given_up=hosts_discarded_by_run",
        "diagnosis.verification": "best_seen=highest_retained_revision",
    },
    "decide.sides": {
        "_legacy.replicas": (
            "cluster_of contradict exclude=diverged never_written=is_empty revision_of revisions_fall surely_empty"
        ),
        "cluster.histories": (
            "MOVING=FOLLOWER_SLACK Side=History ahead=positions_of_nodes_maybe_ahead as_they_serve=serving_nodes "
            "best_side=best_history beyond=find_nodes_ahead_of_cluster by_cluster=histories_of_host_groups "
            "empty_and_apart=is_empty_but_diverged given_up_for=hosts_discarded_for_survivor "
            "histories=group_nodes_by_history"
        ),
        "cluster.replica": "begun_anew=find_rebootstrapped_hosts",
        "cluster.run_data": "lies_aside=was_read_from_backup",
        "diagnosis.data_advice": (
            "go_on_from=choose_side_advice move_away=format_stop_and_move_command way_out=conflict_advice"
        ),
        "diagnosis.rules.histories": (
            "beyond_finding=ahead_of_cluster_finding histories_told=describe_histories "
            "two_clusters=several_clusters_finding two_histories=diverged_histories_finding"
        ),
    },
    "decide.site": {"_legacy.planners": "Site"},
    "decide.situation": {
        "cluster.bumps": "BUMP",
        "planning.restore.inputs": (
            "Chosen=ChosenSnapshot KIND RestorePlan Situation=RestoreInputs is_of_another=is_from_other_cluster"
        ),
    },
    "decide.startable": {
        "diagnosis.quorum_lost": (
            "blocked_by_files=block_if_etcd_cannot_run waits_for_files=block_if_start_is_obstructed"
        ),
        "survivor.startable": "startable=find_startable_hosts",
    },
    "decide.steps": {
        "facts": "RESTORE",
        "steps": (
            "AddMember Adopt AwaitQuorum CheckFiles CloseEarlier CopyData EnsureImage Fence FenceTarget FinishRun "
            "Join KeepData KeepElsewhere OpenRun ProbeReflink Promote Quarantine ROLLING RaiseCommit RemoveMember "
            "RestorePolicy Stage StartNeighbours StartOriginal StartRebuilt Step StopNeighbours stage=build_stage"
        ),
    },
    "decide.surroundings": {
        "diagnosis.rules.certificates": "SOON",
        "diagnosis.rules.hosts": "CLOCK_ERROR CLOCK_WARNING SPACE_MARGIN surroundings=host_findings",
        "etcd.bbolt": "ALARMS",
    },
    "decide.survivor": {
        "cluster.logs": "newborn=is_bootstrap_only",
        "survivor.candidates": "Aside=Disqualified Candidate is_voter rank=rank_candidates",
        "survivor.choice": (
            "CONDITION Choice NoChoice ProofKind certainly_unacknowledged=count_unacknowledged_entries choose_survivor"
        ),
        "survivor.electorates": "Electorates electorates=possible_voter_sets",
    },
    "decide.taken_back": {
        "cluster.lineage": "Change=UndoChange change_by=estimate_undo_loss_and_gain",
        "cluster.run_data": "moves=has_data_for_undo_to_move",
        "planning.undo.start_order": "Starting=StartOrder who_starts=decide_start_order",
    },
    "decide.times": {
        "planning.recovery.methods.estimates": (
            "DISK JOINED=JOIN_SECONDS NETWORK RESEEDED=RESEED_SECONDS RESET=RESET_SECONDS Times=TimeEstimate "
            "Ways=TimeEstimates"
        )
    },
    "decide.undo": {
        "_legacy.replicas": "only_names",
        "cluster.runs": "NODES closed_runs=closed_run_ids find_run=find_run_id_on_nodes kind_of=run_kind_of",
        "commands.paths": "DEFAULT_DATA",
        "planning.undo.clean": "CleanPlan make_clean=make_clean_plan",
        "planning.undo.planner": (
            "UndoPlan make_undo=make_undo_plan remains=describe_undo_leftovers started=is_started_since_run"
        ),
        "steps": "MarkUndone PutContainerBack PutDataBack RemoveKept RemoveOurs RemoveRun StartStopped",
    },
    "decide.units": {
        "cluster.supervisors": (
            "made_by_unit=is_recreated_by_unit names_of=instance_names_of units_of=units_starting_etcd"
        ),
        "planning.units": "HOLD RELEASE TOUCHING Units Where unheld=find_unblocked_units",
    },
    "decide.unlogged": {
        "_legacy.replicas": "behind_its_database unlogged",
        "diagnosis.data_advice": "KEEP=SNAPSHOT_NAME everybody_from_it=save_and_restore_advice",
        "diagnosis.rules.replicas": (
            "applies_nothing=restarted_wal_finding unlogged_finding=writes_missing_from_wal_finding"
        ),
    },
    "decide.unread": {
        "cluster.replica": "without_database=describe_database_fault",
        "diagnosis.data_advice": "made_anew=rebuild_database_advice",
        "diagnosis.rules.replicas": "CODE LOOKED_AT=EXPLAINED_PROBLEMS unread_finding=unreadable_data_finding",
    },
    "decide.untouchable": {
        "diagnosis.rules.instances": (
            "OTHER_RUNTIME UNWRITABLE WAL_APART WHICH WRAPPED forbidden=data_permission_findings "
            "node_kinds=unmanageable_findings unclear_finding=ambiguous_instance_findings"
        ),
        "planning.guards": "refusal=blocking_finding",
    },
    "decide.upgrade": {
        "cluster.versions": "running_version=oldest_running_version",
        "diagnosis.rules.versions": (
            "CURES=FIXES_MEMBERSHIP FIRST GHOST KINDS LEARNER MISSING MOVED PROMOTES READS V2_ENTRIES V2_KEYS "
            "upgrade_findings"
        ),
    },
    "decide.verdict": {
        "diagnosis.verification": (
            "Check=CheckResult Expectation Hashes Judgement=Verification judge=run_verification_checks"
        )
    },
    "decide.versions": {
        "_legacy.findings": "DOWNGRADE FLAG IMAGE JOINER",
        "cluster.versions": (
            "GATES GATES_SINCE OLDEST data_version=newest_data_version image_version "
            "survivor_version=data_version_of_node unknown_flags=flags_rejected_by_version "
            "wrong_tags=images_with_misleading_tags"
        ),
        "diagnosis.rules.versions": (
            "begun_from=recheck_images_for_survivor version_barriers=blocking_version_findings"
        ),
    },
    "decide.words": {
        "cluster.options": "AUTO Remedy Wish=RecoverOptions",
        "cluster.runs": "OpenRun=ActiveRun",
        "diagnosis.result": "Diagnosis Verdict blocked=build_blocked_diagnosis",
        "diagnosis.rules.runs": "restore_under_way=describe_open_restore",
    },
    "diagnosis.advice": {
        "diagnosis.advice": (
            "by_etcdctl=format_etcdctl_line by_unit=systemd_inventory_advice engine_advice=runtime_down_advice "
            "is_content_chosen=is_content_chosen_by_operator missing_permission=describe_missing_permission "
            "model_for=choose_template_node no_container=missing_instance_advice on_host=format_ssh_line "
            "on_hosts=format_ssh_lines permission_advice_for=node_permission_advice "
            "recover_keeping_content=recover_command_for_content refuse=refuse_denied_logins "
            "refuse_without_rights=refuse_missing_permissions rke_advice=rke_alternative_advice "
            "set_aside=format_rename_data_command to_copy_out=format_copy_data_out_line "
            "to_get_image=pull_image_advice to_give_url=peer_url_update_advice "
            "to_restore=restore_own_database_advice to_stop=format_stop_etcd_line "
            "to_update_urls=format_peer_url_update_line"
        )
    },
    "diagnosis.data_advice": {
        "diagnosis.data_advice": (
            "KEEP=SNAPSHOT_NAME backup_advice=restore_latest_backup_advice continue_from_advice=choose_side_advice "
            "from_database=restore_side_database_advice keep_or_switch_advice=stay_or_switch_side_advice "
            "move_away=format_stop_and_move_command run_against=find_run_for_other_side "
            "undo_without=undo_without_survivor_advice way_back=restore_newer_backup_advice "
            "without_survivor=lost_survivor_advice"
        )
    },
    "diagnosis.diagnose": {
        "diagnosis.diagnose": "barriers=remedy_blocking_findings cluster_ids=group_hosts_by_cluster_id"
    },
    "diagnosis.finding": {
        "diagnosis.finding": (
            "codes_of=finding_codes_of_check forbidding=find_error_forbidding_remedy ranked=sort_by_severity "
            "type_of=finding_type_of"
        )
    },
    "diagnosis.kubernetes": {"diagnosis.kubernetes": "judge_kubernetes=check_api_servers"},
    "diagnosis.quorum_held": {
        "diagnosis.quorum_held": (
            "frees_space=would_clear_nospace_alarm rebuilt_for_clients=turn_repair_into_rebuild "
            "with_quorum=diagnose_with_quorum"
        )
    },
    "diagnosis.quorum_lost": {
        "diagnosis.quorum_lost": (
            "blocked_by_files=block_if_etcd_cannot_run resume=diagnose_run_to_resume "
            "waits_for_files=block_if_start_is_obstructed without_quorum=diagnose_without_quorum"
        )
    },
    "diagnosis.result": {"diagnosis.result": "blocked=build_blocked_diagnosis"},
    "diagnosis.rules.certificates": {
        "diagnosis.rules.certificates": (
            "file_findings=tls_file_findings start_blocked_by_files=first_tls_file_finding "
            "validity_findings=certificate_validity_findings"
        )
    },
    "diagnosis.rules.damage": {
        "diagnosis.rules.damage": (
            "damaged_members=damaged_member_findings explained_by_damage=explain_no_survivor_by_damage "
            "undecided_content=undecided_content_finding with_contents_compared=apply_hash_comparison "
            "with_outliers=mark_hash_outliers"
        )
    },
    "diagnosis.rules.distributions": {
        "diagnosis.rules.distributions": (
            "binaries_findings=etcd_binaries_findings require_binaries=require_etcd_binaries"
        )
    },
    "diagnosis.rules.elections": {
        "diagnosis.rules.elections": (
            "separation_finding=peers_cannot_connect_finding why_not_started=describe_why_no_leader"
        )
    },
    "diagnosis.rules.histories": {
        "diagnosis.rules.histories": (
            "between=with_conflict_sides same_machine=duplicate_host_findings two_clusters=several_clusters_finding "
            "two_histories=diverged_histories_finding"
        )
    },
    "diagnosis.rules.hosts": {
        "diagnosis.rules.hosts": (
            "obstacle=first_host_obstacle_finding obstacles=host_obstacle_findings "
            "survivor_obstacle=survivor_obstacle_finding"
        )
    },
    "diagnosis.rules.instances": {
        "diagnosis.rules.instances": (
            "auto_remove=auto_remove_findings forbidden=data_permission_findings "
            "in_container=data_inside_container_findings launcher_findings=broken_launcher_findings "
            "leftover_findings=leftover_container_findings node_findings=connection_and_runtime_findings "
            "other_runtime=wrong_runtime_findings runtime_finding=runtime_down_finding "
            "unsupported_findings=unsupported_setup_findings wrapped=wrapper_script_findings"
        )
    },
    "diagnosis.rules.members": {
        "diagnosis.rules.members": (
            "authentication=authentication_findings leader_finding=leader_without_reads_finding "
            "misplaced_finding=misplaced_member_finding other_quorum=second_quorum_finding "
            "returned_findings=returned_member_findings"
        )
    },
    "diagnosis.rules.prerequisites": {
        "diagnosis.rules.prerequisites": (
            "installation_findings=incomplete_installation_findings tool_findings=missing_tool_findings "
            "trust_findings=peer_trust_findings"
        )
    },
    "diagnosis.rules.rancher_container": {
        "diagnosis.rules.rancher_container": "stand_in_findings=temporary_rancher_etcd_findings"
    },
    "diagnosis.rules.reachability": {
        "diagnosis.rules.reachability": (
            "cause=describe_why_inaccessible entries=format_entry_count may_hold_member=host_may_hold_member_advice "
            "refuse_living_dead=refuse_dead_hosts_that_respond unaccounted_finding=unaccounted_voters_finding "
            "validate_options=validate_dead_and_survivor"
        )
    },
    "diagnosis.rules.replicas": {
        "diagnosis.rules.replicas": (
            "LOOKED_AT=EXPLAINED_PROBLEMS best_database=node_with_newest_database "
            "choice_findings=survivor_choice_findings discarding_databases=record_discarded_databases "
            "unlogged_finding=writes_missing_from_wal_finding unread_finding=unreadable_data_finding"
        )
    },
    "diagnosis.rules.runs": {
        "diagnosis.rules.runs": (
            "backup_findings=remaining_backup_findings restore_open=block_if_restore_is_open "
            "restore_under_way=describe_open_restore run_finding=open_run_finding stale_findings=stale_run_findings"
        )
    },
    "diagnosis.rules.supervisors": {
        "diagnosis.rules.supervisors": (
            "manager_finding=stop_supervisor_finding manager_findings=supervisor_findings "
            "unit_findings=other_etcd_unit_findings"
        )
    },
    "diagnosis.rules.symptoms": {"diagnosis.rules.symptoms": "owner_findings=wrong_file_owner_findings"},
    "diagnosis.rules.unknown": {
        "diagnosis.rules.unknown": (
            "blind_host_finding=survey_program_missing_finding program_findings=missing_host_program_findings"
        )
    },
    "diagnosis.rules.versions": {
        "diagnosis.rules.versions": (
            "BY_HAND=MANUAL_RECOVERY CURES=FIXES_MEMBERSHIP recheck_for_survivor=recheck_images_for_survivor "
            "version_barriers=blocking_version_findings"
        )
    },
    "diagnosis.suggestions": {
        "diagnosis.suggestions": (
            "for_hosts=widen_advice_to_hosts recover_from=recover_command_with_survivor suggest=render_advice "
            "with_dead=add_dead_to_commands"
        )
    },
    "diagnosis.terminating": {
        "diagnosis.terminating": (
            "kubectl=format_kubectl_command retain_advice=retain_volumes_advice "
            "retain_command=format_retain_volumes_command terminating=list_terminating_objects"
        )
    },
    "diagnosis.verification": {
        "diagnosis.verification": (
            "best_seen=highest_retained_revision expectation=expect_hosts_as_members "
            "find_outliers=find_hash_outliers judge=run_verification_checks own_writes=describe_unique_writes "
            "split_by_quorum=split_hosts_by_quorum_hash whole_fleet=expect_all_hosts_as_members"
        )
    },
    "docker.argv": {
        "docker.argv": (
            "env_inherited=env_passed_by_name from_argv=parse_docker_run_argv masked=mask_spec_secrets "
            "needs_api=options_needing_newer_api render=format_docker_run secrets_of=list_spec_secrets "
            "to_argv=build_docker_run_argv to_json=container_spec_to_json"
        )
    },
    "docker.etcd_config": {
        "_legacy.values": "etcdctl_tls settings",
        "docker.etcd_config": "change=set_etcd_flags is_etcd=is_etcd_container variable=flag_to_env_variable",
        "docker.spec": "host_path=container_to_host_path",
        "etcd.config": (
            "EtcdCommand EtcdConfig Flag TlsFiles client_endpoint=local_client_url is_true=parse_bool_flag "
            "parse_cluster=parse_initial_cluster show_cluster=format_initial_cluster"
        ),
    },
    "docker.inspect": {"docker.inspect": "as_far_as_known=parse_inspect_leniently from_inspect=parse_inspect"},
    "docker.options": {
        "docker.options": (
            "Kind=FieldKind read_device=parse_inspect_device read_mount=parse_inspect_mount "
            "without_unknown_options=drop_unknown_mount_options"
        )
    },
    "docker.parts": {
        "docker.parts": "parse_exposed=parse_exposed_ports parse_pair=parse_key_value show_pair=format_key_value"
    },
    "docker.podman": {
        "docker.podman": (
            "cannot_fence=why_cannot_fence from_podman=parse_podman_inspect is_podman=is_podman_inspect "
            "refuse_supervised=refuse_systemd_managed"
        )
    },
    "docker.rewrite": {
        "docker.rewrite": (
            "assert_isolated=require_isolated_container assert_no_force=refuse_force_new_cluster "
            "check_quarantine=require_isolated_if_forced exchange_identity=replace_member_identity "
            "files_named=list_required_host_paths has_force=has_force_new_cluster "
            "identity_of=extract_member_identity joiner=derive_joining_container "
            "keep_volumes=preserve_anonymous_volumes plain=derive_normal_container "
            "quarantine=derive_isolated_container"
        )
    },
    "docker.rke": {"docker.rke": "rke_container=build_rke_etcd_container"},
    "docker.spec": {
        "docker.inspect": "from_inspect=parse_inspect",
        "docker.spec": (
            "check_mounts=require_consistent_mounts container_spec=require_container_spec "
            "from_docker=parse_docker_inspect host_path=container_to_host_path is_empty=is_empty_json "
            "mounted_at=find_mount_for_path normal_reference=normalize_image_reference "
            "pinned=choose_image_reference read_image=parse_image_inspect read_mount_points=parse_mount_points "
            "unknown_setting=unreproducible_setting without_unknown=drop_unknown_fields"
        ),
    },
    "docker.values": {
        "docker.values": (
            "parse_csv=parse_csv_line parse_duration=parse_duration_ns parse_size=parse_docker_size "
            "show_cpus=format_cpus show_csv=format_csv_line show_duration=format_go_duration "
            "show_size=format_docker_size"
        ),
        "util.text": "clean_path inside=is_path_inside words=split_words",
    },
    "drafts": {},
    "drafts.ansible": {
        "inventory.ansible.convert": (
            "ANSIBLES_OWN BASTION GROUP MATTERS MOST_TURNS NO_SSH PASSWORDS SSH_ARGUMENTS SUDO_PASSWORDS YES "
            "from_groups=draft_from_ansible"
        )
    },
    "drafts.ansible_files": {
        "inventory.ansible.files": (
            "IGNORED MAX_BYTES MOST_FILES VAULT YAML_ENDS read_inventory=read_ansible_inventory "
            "read_text=read_inventory_text secret=is_vault_encrypted"
        )
    },
    "drafts.ansible_groups": {
        "inventory.ansible.groups": "Group Groups MOST_HOSTS Variables host_pattern=expand_host_pattern"
    },
    "drafts.ansible_ini": {"inventory.ansible.ini": "read_ini=parse_ini_inventory value_of=parse_ini_value"},
    "drafts.ansible_tool": {
        "inventory.ansible.program": (
            "FAILED MOST_BYTES TOOL ask=query_ansible_inventory installed=find_ansible_inventory"
        )
    },
    "drafts.ansible_yaml": {
        "inventory.ansible.yaml": (
            "Loader MOST_DEPTH SECTIONS Vaulted load=parse_ansible_yaml read_list=add_json_inventory "
            "read_yaml=add_yaml_inventory"
        )
    },
    "drafts.draft": {
        "inventory.draft": (
            "Draft Row=HostRow gateway_of=format_gateway port_of=parse_ssh_port render=render_inventory_toml "
            "safe_name=sanitize_name shared=hoist_shared_settings text_of=text_or_none "
            "unique_name=reserve_unique_name"
        )
    },
    "drafts.files": {"inventory.detect": "DOCUMENTS NODES NO_WORD from_path=draft_from_path"},
    "drafts.misspelt": {
        "inventory.spelling": (
            "NEAR VERY_NEAR near_words=likely_typo_notes nearest=find_closest_word passed_over=ignored_key_note "
            "unknown_words=unknown_key_notes"
        )
    },
    "drafts.node": {"inventory.from_node": "from_node=draft_from_node"},
    "drafts.rke": {
        "inventory.from_rke": (
            "BASTION CAMEL NODE RKE_CONFIG ROLES SOCKET TOP TOP_OTHERS Table WORDS config_of=find_rke_config "
            "from_rke=draft_from_rke get=get_snake_or_camel refuse_rancher=refuse_rancher_without_nodes"
        )
    },
    "drafts.ssh_words": {
        "inventory.ansible.ssh_options": (
            "HARMLESS NO_CHECK QUIET SshWords=SshOptions WITH_VALUE jump_of_command=parse_proxy_jump_host "
            "read_words=parse_ssh_options"
        )
    },
    "drill": {
        "lab.drill": "Proof=DrillResult Recover Say check_root=require_root drill=run_drill leader_of=query_leader"
    },
    "ending": {
        "util.signals": (
            "HEEDED PREFIX Terminated heed_signals=install_signal_handlers scratch=scratch_directory "
            "sweep=remove_stale_scratch_dirs"
        )
    },
    "errors": {"errors": "changing=report_as_stopped_part_way without_host=strip_host_prefix"},
    "etcd.bbolt": {
        "etcd.bbolt": (
            "buckets_plan=plan_buckets_read drive=run_read_plan facts_plan=plan_db_facts_read "
            "key_revisions=iter_key_revisions read_facts=read_db_facts together=merge_read_plans "
            "writes_plan=plan_write_digests_read"
        )
    },
    "etcd.bump": {"etcd.bump": "bump_plan=plan_revision_bump"},
    "etcd.clock": {
        "etcd.clock": (
            "disagreement=find_worst_clock_skew last_certain_time=safe_last_renewal_time "
            "read_renewal=parse_lease_renewal renew_time=parse_lease_renew_time "
            "without_fast_clocks=drop_fast_clock_renewals"
        )
    },
    "etcd.commits": {"etcd.commits": "cached=caching_page_reader last_commit=diff_last_transaction"},
    "etcd.config": {
        "etcd.config": (
            "binary_at=find_etcd_binary_index client_endpoint=local_client_url config_file=find_config_file_path "
            "etcdctl_tls=etcdctl_tls_files is_true=parse_bool_flag parse_cluster=parse_initial_cluster "
            "settings=parse_flags_and_env show_cluster=format_initial_cluster variable=flag_to_env_variable"
        )
    },
    "etcd.config_file": {"etcd.config_file": "flags_of=parse_config_file_flags"},
    "etcd.crc": {"etcd.crc": "rolling=load_crc32c_function"},
    "etcd.describe": {"etcd.describe": "describe=describe_inspection to_json=inspection_to_json"},
    "etcd.entries": {
        "etcd.entries": (
            "kind_name=entry_kind_name kind_of=entry_kind_from_tag publication=parse_name_or_version_entry "
            "read_kind=classify_read_only_entry renewal=parse_entry_renew_time renewal_in=parse_entry_lease_renewal"
        )
    },
    "etcd.etcdctl": {"etcd.etcdctl": "parse_count=parse_key_count tells_alarms=status_reports_alarms"},
    "etcd.frames": {
        "etcd.frames": (
            "check_end=check_segment_tail frame_record=encode_wal_frame judge=classify_torn_or_corrupt "
            "parse_head=parse_record_head span_of=record_span with_last=mark_last_segment"
        )
    },
    "etcd.history": {
        "etcd.history": (
            "encode_row=encode_key_value_row prefix_end=prefix_range_end revision_key=encode_revision_key "
            "signed=to_signed_int64"
        )
    },
    "etcd.integrity": {
        "etcd.integrity": (
            "content_at=hash_keys_at_revision extension=file_extension_patch gapless_above=compaction_floor "
            "intact_tree=build_intact_tree patched=patched_page_reader "
            "previous_transaction=previous_transaction_patches scanned_roots=scan_for_root_pages "
            "walk=verify_page_tree with_buckets=bucket_replacement_patches"
        )
    },
    "etcd.local": {"etcd.local": "inspect=inspect_path"},
    "etcd.membership": {
        "etcd.membership": (
            "changes_behind=voter_changes_in_snapshot cluster_id=compute_cluster_id conf_change=parse_conf_change "
            "conf_state=parse_conf_state configurations=replay_membership_changes member_id=compute_member_id "
            "members_from_v2store=parse_v2_store_members parse_json=parse_bounded_json "
            "removals_behind=removal_indexes_in_snapshot"
        )
    },
    "etcd.messages": {"etcd.messages": "timeout_now=encode_timeout_now"},
    "etcd.outline": {"etcd.outline": "read_outline=assemble_segment"},
    "etcd.output": {
        "etcd.output": (
            "fatal_error=find_fatal_error is_wrappers_error=is_fatal_only_in_wrapper "
            "last_records=parse_last_records plain_line=extract_log_message read_logs=parse_log_records "
            "refuses_newer_data=is_downgrade_error rejects_certificates=has_tls_trust_error "
            "without_stacks=strip_stack_traces"
        )
    },
    "etcd.protobuf": {
        "etcd.protobuf": (
            "bytes_field=encode_bytes_field content=bytes_in_field fields=iter_fields message=parse_message "
            "number=number_in_field number_field=encode_number_field packed_or_single=parse_repeated_numbers "
            "text=decode_utf8 write_varint=encode_varint"
        )
    },
    "etcd.replay": {"etcd.replay": "check_reach=require_wal_covers_index replay=replay_wal"},
    "etcd.requests": {
        "etcd.requests": (
            "entries_in=scan_wal_entries first_members=parse_initial_members lost_keys=find_lost_keys "
            "lost_lease=find_lost_lease read_grants=read_leases_and_permissions "
            "requests_behind=parse_requests_after_damage requests_in=iter_requests_backwards "
            "since_last_write=requests_since_last_row skipped_write=find_unapplied_write "
            "unrequested=find_unrequested_puts"
        )
    },
    "etcd.rewind": {"etcd.rewind": "write_snapshot=write_snapshot_at_revision"},
    "etcd.salvage": {
        "etcd.salvage": (
            "best_pair=choose_database_for_wal check_tree=check_tree_against_wal "
            "database_damage=find_database_damage same_content=have_same_content unbroken_log=read_unbroken_log "
            "visible_damage=describe_obvious_damage"
        )
    },
    "etcd.seed": {
        "etcd.seed": (
            "appended=encode_appended_records empty_entry=encode_empty_entry hard_state=encode_hard_state "
            "leases_ended=count_expired_leases metadata=encode_wal_metadata reaching=forge_crc_bytes "
            "removal=encode_remove_conf_change removal_entry=encode_removal_entry segments=plan_seeded_segments"
        )
    },
    "etcd.snap": {"etcd.snap": "parse_name=parse_snap_name read_snap=parse_snap_file"},
    "etcd.snapshot": {
        "etcd.snapshot": (
            "has_trailer=has_checksum_trailer reader=file_range_reader seal=append_snapshot_checksum "
            "status=compute_snapshot_status verify=verify_snapshot_checksum"
        )
    },
    "etcd.stores": {"etcd.stores": "differences=diff_wal_and_db_members named=complete_members_from_db"},
    "etcd.symptoms": {
        "etcd.symptoms": (
            "ends_before=log_predates_start read_flush_times=parse_wal_fsync_metrics read_symptoms=parse_log_symptoms"
        )
    },
    "etcd.wal": {
        "etcd.wal": (
            "first_index=oldest_segment_index needed_files=choose_files_to_read parse_name=parse_segment_name "
            "raise_commit=build_commit_advance_record"
        )
    },
    "etcd.wrappers": {"etcd.wrappers": "script_defaults=image_script_defaults unwrap=unwrap_etcd_command"},
    "facts": {
        "facts": (
            "Hold=Lease Keep=RunDir Pin=RunManifest Sign=LastWrite Starter=Supervisor StarterKind=SupervisorKind "
            "set_aside_by=run_id_of_backup_name settle=mark_permanent_containers"
        )
    },
    "flows.check": {
        "flows.check": (
            "check=check_cluster check_many=check_clusters_in_directory observe=collect_check_inputs "
            "row_of=summarize_report_as_row worst=worst_exit_code"
        )
    },
    "flows.history": {"flows.history": "history_reader=open_history_reader"},
    "flows.hosts": {
        "flows.hosts": "document=ssh_settings_document lines=format_ssh_settings targets=resolve_ssh_targets"
    },
    "flows.inspect": {"flows.inspect": "inspect=inspect_local_path"},
    "flows.last_checks": {
        "_legacy.endings": "compare_backups_for_clean",
    },
    "flows.losses": {
        "flows.losses": (
            "losses_of_choice=compute_survivor_choice_losses losses_of_restore=compute_restore_losses "
            "losses_of_undo=compute_undo_losses"
        )
    },
    "flows.new_hosts": {
        "flows.new_hosts": (
            "check_ready=require_files_and_images places_like=data_dirs_from_like_file "
            "survivor_definition=find_survivor_definition with_definitions=collect_definition_needs "
            "with_like_certificates=collect_missing_certificates "
            "with_survivor_definition=collect_survivor_definition_needs"
        )
    },
    "flows.observe": {
        "flows.recovery.observe": (
            "Confirm RecoverEnvironment concluded=check_and_conclude effective=merge_dead_hosts "
            "link_for=measure_link_if_data_is_large look=survey_and_plan look_after_stop=diagnose_after_stop "
            "look_at_work_dir=read_survivor_work_dir planned=plan_from_diagnosis refuse=refuse_blocked_diagnosis "
            "settled_survey=survey_until_settled survey_for=survey_for_recovery "
            "with_runs=reconcile_with_earlier_runs with_snapshots=collect_snapshot_advice"
        ),
        "planning.ending": "LastLook=FinalState",
    },
    "flows.offline": {
        "flows.offline": (
            "catalogue_of=require_snapshot_catalogue concluded=conclude_saved_survey digest=checksum_of_body "
            "hidden=mask_survey_secrets judged=diagnose_saved_survey outline=outline_diagnosis_and_plan "
            "parse=parse_saved_survey plan_of=plan_from_saved_survey read=read_saved_survey "
            "redacted=redact_saved_survey take=collect_survey_to_save text_of=serialize_saved_survey"
        )
    },
    "flows.recover": {
        "_legacy.endings": "go_on_or_back once_more rest_to_do",
        "flows.recovery.flow": (
            "Planned SAVED_WITHOUT_BUMP drop_dead_holds=remove_stale_locks judged=raise_unless_recovered "
            "nothing_to_do=build_report_if_healthy recover refuse_behind=refuse_if_cluster_went_back "
            "refuse_changed=refuse_if_plan_changed refuse_other=require_same_as_saved_plan "
            "worth=_describe_recovered_data"
        ),
        "flows.recovery.run": (
            "as_closed=with_run_marked_closed as_diagnosed=predict_final_conclusion "
            "noting=_closing_stage_with_proof proof_of=find_reset_proof since=_exit_code_from_conclusion"
        ),
    },
    "flows.recover_run": {
        "flows.recovery.run": (
            "RecoveryRun as_closed=with_run_marked_closed as_diagnosed=predict_final_conclusion "
            "proof_of=find_reset_proof"
        )
    },
    "flows.restore": {
        "flows.restore.flow": (
            "RestoreEnvironment RestoreOptions RestoreReport preview=preview_restore restore=restore_snapshot"
        )
    },
    "flows.restore_planner": {"flows.restore.observe": "RestoreEnvironment RestoreOptions RestorePlanner"},
    "flows.restore_run": {"flows.restore.run": "RestoreReport RestoreRun"},
    "flows.run_config": {"flows.run_config": "read_config=read_run_config"},
    "flows.salvage": {
        "flows.salvage": (
            "assemble=assemble_database_and_wal check_ahead=precheck_databases "
            "examined=check_files_and_compare_hashes more_than_a_restore=describe_writes_after_snapshot "
            "with_crash_loops=check_unresponsive_for_damage with_files_checked=check_data_files_for_damage"
        )
    },
    "flows.session": {
        "flows.session": (
            "carry_out=run_flow hold_nodes=lock_nodes new_run=generate_run_id recorded=open_run_journal "
            "unless_held=raise_held_if_run_is_active"
        )
    },
    "flows.single_step": {
        "flows.recovery.single_step": (
            "TASKS as_fab_task=rewrite_advice_for_fab by_hand=describe_command_for_step do_next=run_task_steps "
            "named=list_step_nodes ready=find_ready_task_steps stopped=build_task_failure_error "
            "unhindered=find_ready_steps what_next=describe_next_command"
        )
    },
    "flows.trial": {"flows.recovery.trial": "Trial candidates=list_trial_candidates try_all=trial_boot_candidates"},
    "flows.undelete": {
        "flows.undelete.flow": "UndeleteEnvironment UndeleteOptions UndeleteReport undelete=undelete_keys"
    },
    "flows.undelete_selection": {
        "flows.undelete.selection": (
            "FROM_A_SNAPSHOT Selection UndeleteOptions has_lost_keys=has_keys_missing_from_cluster "
            "revision_in_snapshot select=resolve_selection with_keys_left=with_unrestored_key_cautions "
            "with_rest_of_rows=note_unselected_deletions"
        )
    },
    "flows.undo": {
        "flows.undo.cleanup": "clean=delete_run_backups",
        "flows.undo.flow": "SLACK UndoEnvironment UndoReport preview=build_dry_run_report undo=undo_run",
    },
    "frozen": {"_legacy.values": "frozen"},
    "hold": {
        "apply.lease": (
            "Holder=LeaseHolder NodeHold=NodeLease born=read_process_start_time make_holder=build_lock_holder "
            "not_taken=build_lock_failure_error surely_dead=has_local_holder_exited "
            "this_machine=read_local_host_and_boot_id"
        ),
        "limits": "BEAT_SECONDS=HEARTBEAT WATCH_SECONDS=WATCH",
    },
    "inspecting": {"flows.inspect": "SPARE inspect=inspect_local_path"},
    "interrupt": {"cli.interrupt": "ASKS Interruption READS listening=handle_ctrl_c told=build_interrupted_error"},
    "inventory": {
        "inventory.loader": (
            "CHOICES DEFAULT ENVIRONMENT SECTIONS SYSTEM find=find_inventory_file load_fleet parse_fleet "
            "places=default_inventory_paths"
        )
    },
    "inventory.ansible.convert": {"inventory.ansible.convert": "from_groups=draft_from_ansible"},
    "inventory.ansible.files": {
        "inventory.ansible.files": (
            "check_limits=check_inventory_limits files_of=list_inventory_files "
            "read_inventory=read_ansible_inventory read_text=read_inventory_text secret=is_vault_encrypted"
        )
    },
    "inventory.ansible.groups": {"inventory.ansible.groups": "host_pattern=expand_host_pattern"},
    "inventory.ansible.ini": {"inventory.ansible.ini": "read_ini=parse_ini_inventory value_of=parse_ini_value"},
    "inventory.ansible.program": {
        "inventory.ansible.program": "ask=query_ansible_inventory installed=find_ansible_inventory"
    },
    "inventory.ansible.ssh_options": {
        "inventory.ansible.ssh_options": "jump_of_command=parse_proxy_jump_host read_words=parse_ssh_options"
    },
    "inventory.ansible.yaml": {
        "inventory.ansible.yaml": "load=parse_ansible_yaml read_list=add_json_inventory read_yaml=add_yaml_inventory"
    },
    "inventory.detect": {"inventory.detect": "check_values=validate_draft_values from_path=draft_from_path"},
    "inventory.draft": {
        "inventory.draft": (
            "cluster_name=sanitize_cluster_name gateway_of=format_gateway password_note=uncopied_password_note "
            "port_of=parse_ssh_port renamed=renamed_host_notes render=render_inventory_toml safe_name=sanitize_name "
            "shared=hoist_shared_settings text_of=text_or_none unique_name=reserve_unique_name"
        )
    },
    "inventory.from_installers": {
        "inventory.from_installers": "ask_a_node=error_suggesting_from_host from_installer=draft_from_installer"
    },
    "inventory.from_node": {
        "inventory.from_node": (
            "configured_peers=configured_peer_addresses from_node=draft_from_node from_snapshot=draft_from_snapshot "
            "members_on_host=find_colocated_members"
        )
    },
    "inventory.from_rke": {
        "inventory.from_rke": (
            "config_of=find_rke_config from_rke=draft_from_rke get=get_snake_or_camel "
            "refuse_rancher=refuse_rancher_without_nodes"
        )
    },
    "inventory.loader": {
        "inventory.loader": (
            "check_value=validate_inventory_value find=find_inventory_file places=default_inventory_paths"
        )
    },
    "inventory.rke_state": {
        "inventory.rke_state": "etcd_certificates=extract_etcd_certificates etcd_settings=extract_etcd_settings"
    },
    "inventory.spelling": {
        "inventory.spelling": (
            "near_words=likely_typo_notes nearest=find_closest_word passed_over=ignored_key_note "
            "unknown_words=unknown_key_notes"
        )
    },
    "journal": {
        "records.journal": (
            "Journal PastRun find_run=find_journal_path past_runs=read_past_runs read_events runs_document "
            "state_directory summary=summarize_journal"
        ),
        "util.clock": "now=utc_now_iso",
    },
    "kept": {"survey.kept_data": "Writes look_at_kept=probe_run_backups"},
    "lab": {"lab.client": "Verdict=WriteAudit"},
    "lab.api_client": {"lab.api_client": "path_of=build_resource_path"},
    "lab.apt": {
        "lab.apt": (
            "architecture=query_dpkg_architecture configured_sources=read_apt_sources fetch=download_url "
            "mirrors=list_mirror_urls parse_one_line=parse_sources_list read_index=download_package_index "
            "signed_text=verify_release_signature suites=list_base_suites verified=require_checksum"
        )
    },
    "lab.breaks": {
        "lab.breaks": (
            "authority=ca_certificate_path cert=delete_ca_certificate cert_back=restore_ca_certificate "
            "delete=delete_shop_and_compact exchange=swap_data_directories manager=add_etcd_cron_job "
            "manager_gone=remove_etcd_cron_job older=save_data_copy put_back=restore_data_copy stale=roll_back_data "
            "swap=swap_data_with_next_host torn=make_torn_write_fault"
        )
    },
    "lab.cli": {
        "cli.subcommands.lab": "Binaries Name app break_ down render=format_status_table ssh status up",
        "lab.breaks": "BREAKAGES",
    },
    "lab.client": {
        "lab.client": "Verdict=WriteAudit decode=decode_base64 encode=encode_base64 value_of=make_test_value"
    },
    "lab.conda": {"lab.conda": "install=install_conda_packages"},
    "lab.control_plane": {
        "lab.control_plane": (
            "client=create_api_client fetch=fetch_control_plane spread=start_on_other_hosts start=start_control_plane"
        )
    },
    "lab.crio": {"lab.crio": "missing=describe_missing_programs programs=find_crio_programs"},
    "lab.debian": {"lab.debian": "shipped=read_packaged_unit_files"},
    "lab.drill": {"lab.drill": "check_root=require_root drill=run_drill leader_of=query_leader"},
    "lab.files": {
        "lab.files": (
            "boot_script=render_boot_script dockerd_argv=build_dockerd_argv dockerd_script=render_dockerd_script "
            "hosts_file=render_etc_hosts inventory=render_lab_inventory sshd_config=render_sshd_config"
        )
    },
    "lab.fleet": {"lab.fleet": "clear=remove_lab silent=discard_progress", "lab.hosts": "Progress T"},
    "lab.gobuild": {"lab.gobuild": "build=build_etcd go_directive=parse_go_directive pinned=list_buildable_versions"},
    "lab.host": {
        "lab.host": (
            "Identity=HostIdentity boot=boot_host clear_state=delete_etcd_state enter_argv=build_nsenter_argv "
            "etcd_pids=find_etcd_pids greets=answers_with_ssh_banner init_pid=read_init_pid "
            "last_lines=read_last_log_lines look=probe_lab_host plug_in=connect_to_bridge "
            "sshd_extras=probe_sshd_penalty_options write_files=write_host_files write_private=write_private_file"
        )
    },
    "lab.hosts": {"lab.hosts": "silent=discard_progress"},
    "lab.image": {
        "lab.image": (
            "busybox_image=build_busybox_image etcd_image=build_etcd_image linked_paths=parse_ldd_paths "
            "program_image=build_program_image"
        )
    },
    "lab.install": {
        "lab.install": "install=install_tools packages_for=choose_packages services_stay_down=block_service_starts"
    },
    "lab.kinds": {
        "lab.kinds": "Kind=HostKind fetch=fetch_etcd_for_hosts kind_of=host_kind_of runtimes=parse_host_runtimes"
    },
    "lab.kubelet": {
        "lab.kubelet": (
            "LOOK=SYNC_INTERVAL ctr=run_ctr end=stop_and_remove_container found_again=find_existing_containers "
            "remove=delete_exited_container running=list_running_containers start=start_pod_container "
            "wanted=read_pod_manifests"
        )
    },
    "lab.kubelets": {
        "lab.kubelets": (
            "alone=restart_without_apiserver install=install_kubelet python=find_system_python real=find_real_kubelet"
        )
    },
    "lab.kubespray": {
        "lab.kubespray": (
            "certificates=build_certificate_script environment=render_etcd_env files=render_service_files "
            "programs=fetch_etcd_binaries"
        )
    },
    "lab.layout": {
        "lab.layout": (
            "check_name=validate_lab_name loads=parse_lab_state make_hosts=build_host_specs "
            "tag_of=hash_lab_directory taken_networks=parse_route_networks token_of=cluster_token_of"
        )
    },
    "lab.lock": {"lab.lock": "held=hold_lock"},
    "lab.packages": {
        "lab.packages": (
            "PINNED=KNOWN_PACKAGES adopt=cache_custom_etcd_build default_version=find_default_etcd_version "
            "etcd_programs=fetch_etcd_programs kubernetes_programs=fetch_kubernetes_programs "
            "needed_glibc=parse_required_glibc renamed_into=create_directory_atomically "
            "version_of=choose_etcd_version"
        )
    },
    "lab.pki": {"lab.pki": "ssh_key=generate_ssh_key"},
    "lab.pods": {
        "lab.pods": (
            "archive=build_etcd_image_archive certificates=build_certificate_script flags=build_kubeadm_etcd_flags "
            "manifest=render_etcd_manifest reference=kubeadm_etcd_image_name"
        )
    },
    "lab.practice": {
        "lab.practice": (
            "broken=write_keys_and_break drawn=choose_random_scenario hand_over=run_operator_shell "
            "practise=run_practice_drill prepare=write_shell_wrappers typed_in=parse_command_log"
        )
    },
    "lab.rke": {
        "lab.rke": (
            "etcd_flags=build_rke_etcd_flags etcd_run=build_etcd_run_argv image_name=rke_etcd_image_name "
            "kubernetes_run=build_mock_component_argv version_tuple=parse_version_tuple"
        )
    },
    "lab.services": {"lab.services": "Systemd=SystemdHost"},
    "lab.system": {
        "lab.system": (
            "all_pids=list_all_pids cgroup_directories=find_cgroup_directories "
            "links_with_prefix=list_links_with_prefix loop_devices=list_loop_devices "
            "marked_processes=find_processes_by_env missing_tools=list_missing_tools mounts_below=list_mounts_below "
            "network_namespace=read_network_namespace obstacle=explain_unsupported_machine "
            "process_name=read_process_name require_machine=require_supported_machine run=run_program "
            "wait_for_loops=wait_for_loop_detach"
        )
    },
    "lab.systemd": {
        "lab.systemd": (
            "boot=boot_systemd first=build_init_script install=install_systemd_files is_up=has_finished_booting "
            "remove=remove_systemd_files"
        )
    },
    "lab.workload": {
        "lab.workload": (
            "PATIENCE=PROOF_TIMEOUT deploy=deploy_workload prove=verify_kubernetes stored=list_objects_in_etcd"
        )
    },
    "language": {
        "language": (
            "Told=Translated counted=pluralize formatted=format_text joined=join_text of_words=detect_language "
            "padded=pad_text speak=set_language spoken=current_translator term=code_to_message told=translate"
        )
    },
    "language.catalogue": {"_legacy.language": "Entry=Translation HERE KEYWORDS catalogue read"},
    "language.help": {"cli.help": "CONTEXT KEEP=NO_REWRAP MOST help_is_told=install_help_formatter"},
    "language.layout": {
        "_legacy.language": "LEAST labelled",
        "language.layout": "tabled=translate_table wide=has_wide_chars wide_lines=wrap_wide_text",
    },
    "language.message": {
        "language.message": (
            "counted=pluralize field_values=iter_field_values formatted=format_text joined=join_text "
            "listed=format_bullet_list numbered=format_numbered_steps padded=pad_text paragraphs=join_paragraphs "
            "parse=parse_template term=code_to_message with_line_breaks=expand_line_breaks"
        )
    },
    "language.pages": {"language.pages": "told_page=translate_page"},
    "language.reader": {"language.translator": "HAN Reader=Translator WIDE chinese=load_chinese_translator"},
    "language.stored": {"language.stored": "templates_of=extract_templates with_templates=restore_messages"},
    "language.translator": {"language.translator": "chinese=load_chinese_translator"},
    "limits": {
        "limits": (
            "LOOK=SURVEY NEIGHBOUR=DEPENDENT POLL_QUARANTINE=POLL_ISOLATED PRACTICE_LOOK=PRACTICE_POLL "
            "QUARANTINE=ISOLATED_BOOT VERIFY_LOOKS=VERIFY_ATTEMPTS for_bytes=disk_io_timeout "
            "for_line=download_timeout stretch_for=timeout_factor_for"
        )
    },
    "manual": {
        "_legacy.cli": "all_entries completion page",
        "cli.manpage": "Entry=ManualEntry SHELLS entries=walk_command_entries",
    },
    "model": {"model": "Telling=ReportingTransport"},
    "new_inventory": {
        "inventory.ansible.convert": "GROUP",
        "inventory.ansible.files": "MAX_BYTES",
        "inventory.draft": "Draft Row=HostRow render=render_inventory_toml",
        "inventory.from_node": "from_node=draft_from_node",
    },
    "offline": {
        "cli.offline": (
            "diagnose_file=print_saved_survey_diagnosis plan_file=plan_from_survey_file save=take_and_save_survey"
        )
    },
    "outcome": {"records.results": "Outcome=StepResult Report=RecoveryReport"},
    "plain": {
        "util.text": (
            "by_host=join_host_messages clean_path counted=pluralize dumps=dump_safe_json harmful=has_control_chars "
            "inside=is_path_inside is_address=is_ip_address version_numbers=parse_version_numbers "
            "version_text=format_version visible=escape_control_chars words=split_words"
        )
    },
    "planning.agreement": {
        "planning.recovery.agreement": (
            "check_agreement=require_plan_still_holds check_caught_up=require_survivor_caught_up"
        )
    },
    "planning.alarms": {
        "planning.recovery.alarms": "SPACE stale_clients_warning with_space_freed=with_free_space_stage"
    },
    "planning.certificates": {"planning.certificates": "with_certificates=with_certificates_stage"},
    "planning.clean": {
        "planning.undo.clean": (
            "AcceptedLoss CleanPlan check_all_kept=refuse_any_unaccepted_loss check_kept=refuse_unaccepted_loss "
            "make_clean=make_clean_plan to_remove=plan_backup_removal"
        )
    },
    "planning.conclusion": {
        "planning.conclusion": (
            "awaited=operator_action_findings blocked_by=describe_blocking_cause blocking_cause=find_blocking_cause "
            "by_hand=standalone_next_advice combine=conclude_from_diagnosis conclude=diagnose_and_verify "
            "excluded=explain_excluded_hosts feasible=check_remedy_by_planning left_out=update_diagnosis_from_plan "
            "non_voters=non_voter_hosts refused=mark_diagnosis_blocked what_next=next_step_advice "
            "without_promises=drop_recover_promises"
        )
    },
    "planning.data_layout": {
        "planning.data_layout": "spans_filesystems=why_data_is_unmovable wal_is_mount_point=why_wal_cannot_be_created"
    },
    "planning.election": {
        "planning.recovery.election": (
            "HOST_NETWORKS election_candidate=build_election_candidate most_up_to_date=find_most_up_to_date_node "
            "peer_endpoint=peer_url_and_tls_files sole_candidate=build_sole_voter_candidate"
        )
    },
    "planning.ending": {
        "_legacy.endings": "clean_backups_advice",
        "planning.ending": (
            "LastLook=FinalState advice_of=failed_results_advice describe_failed=failed_checks_detail_and_advice "
            "ending=describe_stopped_run offer_dead=declare_dead_advice remaining_work=missing_hosts_advice"
        ),
    },
    "planning.fencing": {
        "planning.fencing": (
            "existing_quarantines=existing_isolated_containers fence=plan_fence "
            "fencing_order=nodes_in_fencing_order quarantine_names=isolated_container_names "
            "remove_leftovers=plan_leftover_removal resume_rolling_snapshots=plan_resume_rolling_snapshots "
            "stop_rolling_snapshots=plan_stop_rolling_snapshots"
        )
    },
    "planning.fingerprint": {
        "planning.recovery.fingerprint": (
            "Basis basis=build_fingerprint_basis differences=describe_basis_changes fingerprint "
            "first_fingerprint=first_format_fingerprint"
        )
    },
    "planning.guards": {"planning.guards": "check_plan=check_plan_invariants"},
    "planning.history_listing": {
        "planning.undelete.history_listing": (
            "Listing list_deletions=build_deletion_listing to_include=list_dependencies_to_include"
        )
    },
    "planning.instances": {
        "planning.instances": (
            "creating_instance=with_create_instance_steps reproducible_definition=require_reproducible_definition "
            "require_definition=require_rewritable_definition start_own_instance=plan_start_own_instance "
            "temporary_instance=temporary_instance_name"
        )
    },
    "planning.join": {
        "planning.recovery.join": (
            "FORGETS_PROMOTIONS LEARNERS_SINCE PROMOTION_SINCE cannot_add=why_cannot_be_added "
            "cannot_join=why_cannot_join created_paths=paths_created_on_start "
            "ensure_requirements=ensure_image_and_files_steps hand_over_learner=plan_learner_container_switch "
            "hand_over_stage=switch_to_own_instances_stage image_id_of join_stage joiner_definition "
            "joins_as_learner member_identity=member_name_and_peer_urls prepare_joiner=plan_joiner_preparation "
            "select_joiners update_peer_urls=update_peer_urls_step"
        )
    },
    "planning.left_out": {
        "planning.left_out": "back_up_left_out=plan_left_out_backups note_second_cluster=note_second_cluster_risk"
    },
    "planning.methods": {},
    "planning.methods.estimates": {
        "planning.recovery.methods.estimates": (
            "BULK DISK JOIN_SECONDS JOIN_STALL Link NETWORK REPLAY RESEED_SECONDS RESET_SECONDS SMALL TimeEstimate "
            "TimeEstimates speed_text=format_link_speed"
        )
    },
    "planning.methods.registry": {"planning.recovery.methods.registry": "METHODS REGISTRY RecoveryMethod"},
    "planning.methods.reseed": {
        "planning.recovery.methods.reseed": (
            "BUILTIN_NETWORKS CAMPAIGNS FIRST FOLLOW REST check has_seeded_data refusals "
            "reseed_error=cannot_reseed_error resume_stages=resume_reseed_stages stages"
        )
    },
    "planning.methods.reseed_invariants": {
        "planning.recovery.methods.reseed_invariants": "STARTS check_reseed=check_reseed_invariants"
    },
    "planning.methods.reseed_preflight": {
        "planning.recovery.methods.reseed_preflight": (
            "DB_GROWTH FROM_DATABASE HIGHEST_TERM Refusal ReseedSpec SeedTarget TESTED_VERSIONS WAL_SEGMENT "
            "derive_definition=derive_reseed_definition join_reasons=join_refusal_reasons new_term=choose_new_term "
            "reseed_of=reseed_spec_for_usable_hosts seed_size=max_seed_bytes specify_reseed=build_reseed_spec "
            "wal_bytes_used"
        )
    },
    "planning.methods.reset": {
        "planning.recovery.methods.reset": (
            "check correct_survivor_url=update_survivor_url_stage holds_voter_data refusals reset_steps stages"
        )
    },
    "planning.methods.routes": {
        "planning.recovery.methods.routes": "data_size=database_and_wal_bytes peer_route=find_direct_copy_route"
    },
    "planning.methods.salvage": {
        "planning.recovery.methods.salvage": (
            "assemble_stage=rebuild_damaged_data_stage salvage_method=choose_salvage_method"
        )
    },
    "planning.methods.selection": {
        "planning.recovery.methods.selection": "BASE_TRAFFIC choose_method method_of=choose_reseed_or_reset"
    },
    "planning.new_hosts": {
        "planning.restore.new_hosts": (
            "Made OldMember data_places=data_and_wal_dirs_by_host from_rke_settings=definitions_from_rke_settings "
            "from_templates=definitions_from_templates"
        )
    },
    "planning.ownership": {"planning.ownership": "data_owner=choose_data_owner"},
    "planning.planner": {
        "planning.recovery.planner": (
            "Plan build_plan check_plan=check_plan_invariants definition_like=derive_definition_from_node "
            "fingerprint make_plan original_restart_policy"
        )
    },
    "planning.repair": {
        "planning.recovery.repair": (
            "has_forgotten_entries=has_panicked_on_lost_entries needed_for_quorum=why_needed_for_quorum "
            "promotion_stage remove_dead=remove_dead_member_step repair_stages"
        )
    },
    "planning.restore": {
        "planning.restore.planner": (
            "BUMP ChosenSnapshot KIND RestoreInputs RestorePlan check_restore=check_restore_invariants "
            "fingerprint=fingerprint_restore_plan is_from_other_cluster make_restore_plan "
            "under_way=has_restore_moved_data"
        )
    },
    "planning.restore_inputs": {
        "planning.restore.inputs": (
            "ChosenSnapshot KIND RestoreInputs RestoreJob RestorePlan are_strangers=are_members_unknown "
            "is_from_other_cluster under_way=has_restore_moved_data"
        )
    },
    "planning.restore_members": {
        "planning.restore.members": (
            "add_notes=add_operator_notes initial_cluster=restored_initial_cluster member_definition "
            "new_note=build_restore_record restored_cluster=build_restored_cluster_record "
            "revision_bump=choose_restore_bump select_targets=select_restore_targets "
            "stopped_only=nodes_stopped_not_restored"
        )
    },
    "planning.restore_preflight": {
        "planning.restore.preflight": (
            "check_accounted=require_old_cluster_down check_encryption=check_encryption_keys "
            "check_matches=require_compatible_snapshot"
        )
    },
    "planning.restore_stages": {"planning.restore.stages": "build_restore_plan"},
    "planning.revision": {
        "planning.revision": (
            "choose_bump=choose_bump_with_notes decide_revision=decide_revision_change "
            "note_unused_amount=note_unused_bump_option restart_clients=plan_client_restarts"
        )
    },
    "planning.run_record": {
        "planning.run_record": (
            "base_manifest=build_base_manifest close_stale_runs=plan_close_stale_runs "
            "discard_name=unused_discard_dir_name needs_closing=needs_run_closed open_run=plan_open_run "
            "recovery_manifest=build_recovery_manifest"
        )
    },
    "planning.space": {
        "planning.space": (
            "back_up_to_work_dir=work_dir_backup_step copy_size=size_working_copy "
            "extra_wal_space=extra_bytes_for_wal_copy lacks_space=why_no_space_to_join "
            "probe_reflink=plan_reflink_probe uses_work_dir=needs_work_dir_backup wal_size=separate_wal_bytes"
        )
    },
    "planning.start": {
        "planning.recovery.start": (
            "start_stages=start_intact_members_stages with_dependents_restarted=with_dependent_restart_stages"
        )
    },
    "planning.undelete": {
        "planning.undelete.planner": (
            "Conflict Obstacle RunningCluster UndeletePlan Wanted fingerprint=fingerprint_object "
            "key_name=format_key_name last_deletion=find_last_deletion_revision plan_undelete refuse_terminating"
        )
    },
    "planning.undelete_cautions": {
        "planning.undelete.cautions": (
            "replacement_cautions=replacement_warnings service_cautions=service_address_warnings "
            "volume_cautions=lost_volume_data_warnings"
        )
    },
    "planning.undelete_order": {
        "planning.undelete.order": (
            "concerns_controllers=may_trigger_controllers ordered=order_writes_safely owner_chain "
            "transactions=split_into_transactions"
        )
    },
    "planning.undelete_rules": {
        "planning.undelete.rules": (
            "Obstacle RunningCluster grants=describe_access_grants harmful=find_harmful_writes "
            "unreadable_resources=find_unreadable_custom_resources volumes_to_retain"
        )
    },
    "planning.undelete.lost_writes": {"_legacy.replicas": "has_served_since_recovery"},
    "planning.undo": {
        "planning.undo.planner": (
            "UndoPlan make_undo=make_undo_plan remains=describe_undo_leftovers silent_hosts=unresponsive_hosts "
            "started=is_started_since_run where=run_paths_and_data_dir why_unreachable"
        )
    },
    "planning.undo_safety": {
        "planning.undo.safety": (
            "left_behind=describe_last_copy_risk refuse_beside=refuse_partial_undo "
            "refuse_fleeting=refuse_auto_remove_container refuse_repair=refuse_undoing_repair "
            "refuse_younger=refuse_if_later_run_exists restored_change=measure_restore_undo"
        )
    },
    "planning.undo_start_order": {"planning.undo.start_order": "StartOrder who_starts=decide_start_order"},
    "planning.units": {
        "planning.units": (
            "aside_targets=build_fence_targets unheld=find_unblocked_units units_of_plan=unit_planner_for"
        )
    },
    "practice": {
        "lab.practice": (
            "CHANGES Cast KNOWS LOGIN NOTED SCENES Say Scene Score Watch broken=write_keys_and_break "
            "drawn=choose_random_scenario hand_over=run_operator_shell practise=run_practice_drill "
            "prepare=write_shell_wrappers typed_in=parse_command_log"
        )
    },
    "reach": {"flows.hosts": "document=ssh_settings_document lines=format_ssh_settings targets=resolve_ssh_targets"},
    "reading": {
        "survey.cache": "Memory=ReadCache",
        "survey.prefetch": "AROUND CONTENTS",
        "survey.reader": (
            "BESIDE DATA HEAD IMAGES METAS Reader=NodeReader STEADY T VERSION "
            "database_head=database_head_probe never_written=is_database_empty read_last_writes read_remote_db "
            "run=map_results_to_commands stamped=file_time_probes"
        ),
    },
    "records.documents": {
        "records.documents": (
            "choice_document=survivor_choice_document excluded_document=excluded_host_document "
            "judgement_document=verification_document log_document=wal_document "
            "outcome_document=step_result_document revision_document=revision_change_document"
        )
    },
    "records.journal": {
        "records.journal": (
            "find_run=find_journal_path journaled_revision=read_highest_journaled_revision past_runs=read_past_runs "
            "summary=summarize_journal"
        )
    },
    "records.redact": {"records.redact": "changed=map_strings redacted=redact_survey texts=iter_strings"},
    "records.saved_plan": {"records.saved_plan": "digest=plan_digest plan_text=format_plan_file"},
    "recover": {
        "_legacy.endings": "go_on_or_back once_more rest_to_do",
        "cluster.runs": "run_paths",
        "flows.recovery.flow": (
            "Planned drop_dead_holds=remove_stale_locks judged=raise_unless_recovered "
            "nothing_to_do=build_report_if_healthy recover refuse_behind=refuse_if_cluster_went_back "
            "refuse_changed=refuse_if_plan_changed refuse_other=require_same_as_saved_plan "
            "worth=_describe_recovered_data"
        ),
        "flows.recovery.observe": (
            "Confirm Recovery=RecoverEnvironment concluded=check_and_conclude effective=merge_dead_hosts "
            "look=survey_and_plan look_at_work_dir=read_survivor_work_dir planned=plan_from_diagnosis "
            "refuse=refuse_blocked_diagnosis settled_survey=survey_until_settled survey_for=survey_for_recovery "
            "with_runs=reconcile_with_earlier_runs with_snapshots=collect_snapshot_advice"
        ),
        "flows.recovery.run": (
            "as_closed=with_run_marked_closed as_diagnosed=predict_final_conclusion "
            "noting=_closing_stage_with_proof proof_of=find_reset_proof since=_exit_code_from_conclusion"
        ),
        "flows.session": "new_run=generate_run_id",
    },
    "redact": {
        "records.redact": "COMMON PUBLIC Redactor changed=map_strings redacted=redact_survey texts=iter_strings"
    },
    "remote": {
        "remote.fanout": "look_at=probe_hosts",
        "remote.retry": "LOOK_POLICY=PROBE_POLICY refusal=build_refusal_predicate",
    },
    "remote.askpass": {"remote.askpass": "answering=serve_askpass"},
    "remote.bulk": {
        "remote.bulk": (
            "agent_option=build_agent_options client_argv=build_ssh_argv keepalive_option=format_keepalive_option"
        ),
        "remote.config.resolve": "find_client=find_ssh_client",
    },
    "remote.config.parser": {"remote.config.parser": "alike=is_same_for_all_hosts read=resolve_from_files"},
    "remote.config.resolve": {
        "remote.config.resolve": (
            "ask_client=query_ssh_config ask_defaults=query_default_identities "
            "configured=find_configured_ssh_config find_client=find_ssh_client parse_dump=parse_ssh_config_dump"
        )
    },
    "remote.config.tokens": {
        "remote.config.tokens": "home=find_home_directory login=find_login_name without_tilde=expand_tilde_path"
    },
    "remote.config_reader": {
        "remote.config.parser": "DEFAULTS SYSTEM alike=is_same_for_all_hosts read=resolve_from_files"
    },
    "remote.conversation": {
        "flows.undo.flow": "SLACK",
        "limits": "DEAD_AFTER=NO_SIGN",
        "remote.conversation": (
            "engine_failed=container_root_shell_error no_shell=no_shell_error no_start=shell_start_error "
            "slow_start=root_shell_timeout_error sudo_failed=sudo_failed_error unknown=outcome_unknown_error"
        ),
    },
    "remote.credentials": {"remote.credentials": "is_booting=is_boot_message"},
    "remote.fab": {
        "remote.fab": (
            "as_task=make_fabric_task given_options=read_fab_options is_dry=is_dry_run "
            "list_tasks_in_order=set_task_list_order prompted_secrets=read_prompted_secrets"
        )
    },
    "remote.failures": {
        "remote.failures": (
            "after_timeout=connect_timeout_advice expired_password=expired_password_error "
            "failed=command_failed_error incompatible=no_common_algorithm_error is_expired=is_password_expired "
            "login_failed=login_failed_error maybe_locked=locked_account_advice no_command=session_refused_error "
            "no_password=no_password_error no_proxy_password=no_proxy_password_error no_session=no_session_error "
            "no_sudo_password=no_sudo_password_error old_for_certificate=rsa_certificate_error "
            "old_server=old_server_advice refuse_beyond_us=refuse_openssh_only_settings route=format_ssh_arguments "
            "signs_with_sha1_only=describe_sha1_only_server silent=no_banner_error slow_login=login_timeout_error "
            "slow_session=session_timeout_error sudo_needs_password=sudo_needs_password_error try_it=try_ssh_advice "
            "unknown_key=untrusted_host_key_error unreachable=unreachable_error unreadable_key=unusable_key_error "
            "unreadable_known_hosts=unreadable_known_hosts_error with_ssh_add=prepend_ssh_add_advice"
        )
    },
    "remote.fanout": {"remote.fanout": "look_at=probe_hosts"},
    "remote.known_hosts": {"remote.known_hosts": "lookup_name=format_known_hosts_name"},
    "remote.login": {"remote.login": "Offer=OfferedKey"},
    "remote.openssh": {
        "remote.openssh": (
            "master_argv=build_master_argv session_argv=build_session_argv socket_directory=make_socket_directory"
        )
    },
    "remote.openssh_errors": {
        "remote.openssh_errors": (
            "banner_of=parse_server_banner explain=parse_ssh_error is_cut_off=has_too_many_auth_failures "
            "is_host_key=is_host_key_failure reach_of=parse_connection_stage shown_key=parse_server_host_key "
            "without_commands=redact_commands without_debug=strip_debug_lines"
        )
    },
    "remote.put_off": {},
    "remote.reach": {
        "remote.reach": "attempt=track_connection_attempt is_alive=proves_host_is_up reached=record_connection_stage"
    },
    "remote.resolved": {
        "remote.config.resolve": (
            "ENVIRONMENT JumpLoop LISTS NoDump Query Resolved ask_client=query_ssh_config "
            "ask_defaults=query_default_identities configured=find_configured_ssh_config "
            "find_client=find_ssh_client parse_dump=parse_ssh_config_dump split_paths"
        )
    },
    "remote.retry": {"remote.retry": "LOOK_POLICY=PROBE_POLICY refusal=build_refusal_predicate"},
    "remote.script": {
        "limits": "KILL_GRACE",
        "remote.script": "batch_script=build_batch_script seconds=round_up_timeout",
    },
    "remote.settings": {"remote.config.settings": "AGENT DEFAULT_PORT K Once Settings=TargetResolver Target V"},
    "remote.sockets": {"_legacy.values": "DEAD_PEER_MS", "remote.sockets": "connect=connect_tcp"},
    "remote.ssh_says": {
        "remote.openssh_errors": (
            "explain=parse_ssh_error is_host_key=is_host_key_failure is_refused_session shown_key=parse_server_host_key"
        )
    },
    "remote.sudo": {"remote.sudo": "start_process=start_ssh_shell start_with_password=start_sudo_with_password"},
    "remote.tokens": {
        "remote.config.tokens": (
            "Tokens home=find_home_directory login=find_login_name without_tilde=expand_tilde_path"
        )
    },
    "report.advice": {
        "report.advice": "LOOK=DIAGNOSE_ADVICE advice_for=failed_check_advice without_recover=advice_without_recover"
    },
    "report.bars": {},
    "report.checks": {
        "report.checks": (
            "print_check=print_check_report print_clusters=print_cluster_table summary=summarize_check_report"
        )
    },
    "report.confirmation": {
        "report.confirmation": (
            "consequences=build_consequence_rows downtime=describe_downtime left_out_rows=list_left_out_hosts "
            "restore_word=build_restore_summary"
        )
    },
    "report.console": {
        "_legacy.screens": (
            "print_follow_up print_labelled_rows print_last_word print_lines=print_labelled_rows "
            "print_next=print_next_step print_next_step print_outline print_verified=print_verify_result "
            "print_verify_result"
        ),
        "planning.conclusion": (
            "describe_blocking_cause find_blocking_cause next_step_for_survey what_next=next_step_advice"
        ),
        "report.console": (
            "print_facts=print_name_value_pairs print_judgement=print_verification_checks "
            "print_report=print_recovery_report print_story=print_run_timeline print_times=print_run_durations"
        ),
        "report.diagnosis": "print_diagnosis",
        "language.message": "expand_line_breaks",
        "planning.ending": "CLEAN_FINISHED",
        "report.fit": "print_to_fit_screen",
        "report.overview": "print_labelled reason_for_verdict",
    },
    "report.data_loss": {
        "report.data_loss": (
            "after_recovery=describe_loss_after_recovery data_loss=describe_data_loss "
            "rests_on_survivor=is_rebuilt_from_survivor"
        )
    },
    "report.diagnosis": {
        "_legacy.screens": "print_findings_above_ending",
        "diagnosis.merging": "merge_similar_findings merged=merge_similar_findings",
        "report.diagnosis": (
            "choice_lines=describe_survivor_choice print_judged=print_full_diagnosis "
            "print_question=print_plan_for_confirmation"
        ),
        "report.ending": "print_finding",
    },
    "report.document": {
        "records.documents": (
            "SCHEMA choice_document=survivor_choice_document container_document diagnosis_document error_document "
            "excluded_document=excluded_host_document finding_document judgement_document=verification_document "
            "log_document=wal_document node_document outcome_document=step_result_document plan_document "
            "report_document survey_document"
        )
    },
    "report.files": {
        "records.saved_plan": "Saved=SavedPlan digest=plan_digest plan_text=format_plan_file read_plan",
        "util.files": "write_private write_private_bytes",
    },
    "report.fit": {
        "report.fit": "fitting=print_to_fit_screen left_out=format_severity_counts of_findings=list_finding_cuts"
    },
    "report.fitting": {
        "report.fit": (
            "BESIDES Cut WHOLE fitting=print_to_fit_screen left_out=format_severity_counts "
            "of_findings=list_finding_cuts"
        )
    },
    "report.history": {"report.history": "print_undeleted=print_undelete_result"},
    "report.html": {"report.html": "render=render_html"},
    "report.judged": {
        "diagnosis.merging": "joined=merge_similar_findings",
        "report.diagnosis": (
            "choice_lines=describe_survivor_choice print_diagnosis print_judged=print_full_diagnosis "
            "print_question=print_plan_for_confirmation"
        ),
        "report.ending": "print_finding",
    },
    "report.last_word": {
        "_legacy.screens": "last_word",
        "report.confirmation": "NAMED restore_word=build_restore_summary",
    },
    "report.lines": {"report.events": "LinedEvents Lines SCHEMA"},
    "report.live": {"report.live": "View=LiveView frame=render_frame shown=show_live_view wanted=supports_live_view"},
    "report.losses": {
        "report.losses": (
            "group_summary=summarize_object_groups heading=format_losses_heading object_rows=lost_object_rows "
            "print_all=print_plan_losses print_objects=print_lost_objects prompt_rows=loss_rows_for_prompt "
            "summary_rows=loss_summary_rows"
        )
    },
    "report.markdown": {"report.markdown": "plain=escape_markdown render=render_markdown"},
    "report.outcomes": {
        "report.outcomes": (
            "check_mark=format_check_status outcome_name=format_outcome shortfall=format_member_shortfall"
        )
    },
    "report.overview": {
        "_legacy.screens": "find_overlong_reason long_reason=find_overlong_reason",
        "report.overview": (
            "print_choice=print_survivor_and_loss shows_choice=should_show_survivor survivor_of=describe_survivor"
        ),
    },
    "report.picture": {
        "report.svg": (
            "BAR BESIDE GAP LANE LETTER NAME Placed SHRINKS STEPS THINNEST TICKS "
            "before_and_after=draw_members_before_after placed=lay_out_step_bars timeline=draw_timeline"
        )
    },
    "report.plan": {"report.plan": "print_outline=print_plan_outline"},
    "report.progress": {"report.progress": "place_of=find_stage_position"},
    "report.revision": {
        "report.revision": (
            "revision_details=explain_revision_change revision_summary=summarize_revision_change "
            "revision_warning=format_revision_warning"
        )
    },
    "report.runs": {"report.runs": "moment=format_journal_time outcome_words=format_run_outcome"},
    "report.snapshots": {
        "report.snapshots": (
            "duration=format_interval file_document=snapshot_file_document loss_text=describe_restore_loss "
            "preview_document=restore_dry_run_document print_pruned=print_prune_result "
            "print_pruning=print_snapshots_to_prune print_restored=print_restore_result "
            "print_saved=print_save_result pruned_document=prune_result_document "
            "restored_document=restore_result_document row_document=snapshot_row_document "
            "saved_document=save_result_document size_text=format_snapshot_size"
        )
    },
    "report.story": {
        "report.timeline": "Act=StepRecord Session Story=Timeline document=timeline_document tell=build_timeline"
    },
    "report.summary": {
        "report.summary": (
            "kept=list_remaining_backups members=list_members_before_after moment=parse_event_time "
            "sentences=join_sentences summary=build_run_summary"
        )
    },
    "report.support": {"report.support": "files_of=build_support_files packed=pack_support_archive"},
    "report.svg": {
        "report.svg": "before_and_after=draw_members_before_after placed=lay_out_step_bars timeline=draw_timeline"
    },
    "report.tables": {
        "report.tables": (
            "arrange=choose_columns_to_fit prose=print_wrapped terminal_lines=wrap_for_terminal wrapped=wrap_words"
        )
    },
    "report.terminal": {"report.terminal": "escaped=translate_and_escape paged=print_with_pager"},
    "report.timeline": {
        "report.timeline": "document=timeline_document restore_rows=build_restore_rows tell=build_timeline"
    },
    "report.waits": {"report.waits": "seconds_left=estimate_seconds_left"},
    "run_config": {"flows.run_config": "Found=RunConfig read_config=read_run_config"},
    "runtime": {
        "runtime": (
            "across_hosts=select_own_instances_by_host hand_of=manual_commands_of kind_of=runtime_name_of "
            "lines_about=find_commands_for_container managers_of=find_container_managers "
            "named_by_unit=uses_systemd_unit on_again=reenable_cron_lines_command remakes=recreates_container "
            "rke_container=build_rke_etcd_container starters=find_supervisors "
            "starts_a_program=runs_etcd_without_container wanted_name=configured_instance_name"
        ),
        "runtime.base": "State=InstanceState",
    },
    "runtime.base": {"runtime.base": "Beside=Dependents ByHand=ManualCommands State=InstanceState"},
    "runtime.choose": {
        "runtime.registry": (
            "FENCES_FROM KINDS kind_of=runtime_name_of named_by_unit=uses_systemd_unit runtime_of "
            "wanted_name=configured_instance_name"
        )
    },
    "runtime.container_facts": {
        "runtime.container_facts": (
            "container_facts=parse_container_facts containers_in=read_etcd_containers "
            "defined_by=with_facts_from_spec helpers_in=find_rke_helpers tls_files=container_etcdctl_tls_files"
        )
    },
    "runtime.containers": {"runtime.containers": "TypedByHand=ContainerManualCommands"},
    "runtime.definitions": {"runtime.container_definitions": "ContainerDefinitions"},
    "runtime.distributions": {"runtime.distributions": "server_of=read_distribution_server"},
    "runtime.inspected": {
        "runtime.container_facts": (
            "HELPER_NAMES container_facts=parse_container_facts containers_in=read_etcd_containers "
            "defined_by=with_facts_from_spec helpers_in=find_rke_helpers tls_files=container_etcdctl_tls_files"
        )
    },
    "runtime.managers": {
        "runtime.supervisors": (
            "BACK MANAGERS Manager OFF lines_about=find_commands_for_container managers_of=find_container_managers "
            "on_again=reenable_cron_lines_command remakes=recreates_container "
            "starts_a_program=runs_etcd_without_container"
        )
    },
    "runtime.manifest": {
        "runtime.pod_manifest": (
            "ENGINE NAME NAMESPACE REST definition=spec_from_manifest etcd_in=find_etcd_container parse "
            "without_role=without_run_labels written=render_manifest"
        )
    },
    "runtime.manual": {
        "_legacy.endings": "copy_files",
        "runtime.manual": (
            "back_to_rancher=switch_back_to_rancher kubeadm_peer_certificate=kubeadm_reissue_peer_cert "
            "move_data=rename_data_dir_command release_unit=unblock_unit_command remove=remove_instance_command "
            "rename=rename_instances_command retire=stop_and_rename_command "
            "stand_in_for_rancher=swap_rancher_for_plain_etcd start=start_instance_command "
            "stop=stop_instance_command switch_cron=toggle_cron_lines update_peer_urls=update_peer_urls_command"
        ),
    },
    "runtime.one_cluster": {
        "runtime.identity": "LOOPBACK",
        "runtime.one_cluster": (
            "across_hosts=select_own_instances_by_host of_one_cluster=drop_other_clusters_instances"
        ),
    },
    "runtime.pod_manifest": {
        "runtime.pod_manifest": (
            "definition=spec_from_manifest etcd_in=find_etcd_container without_role=without_run_labels "
            "written=render_manifest"
        )
    },
    "runtime.rancher_container": {
        "runtime.rancher_container": (
            "outline=parse_minimal_rancher_spec unless_beside_a_member=drop_rancher_beside_member "
            "without_idle=drop_superseded_ranchers"
        )
    },
    "runtime.registry": {
        "runtime.registry": (
            "hand_of=manual_commands_of kind_of=runtime_name_of named_by_unit=uses_systemd_unit "
            "wanted_name=configured_instance_name"
        )
    },
    "runtime.served": {
        "runtime.one_cluster": "of_one_cluster=drop_other_clusters_instances",
        "runtime.systemd_facts": (
            "Row=ServiceRow definition_of=unit_spec_from_row exec_line=format_exec_start "
            "files_for=build_instance_record_files flattened=inline_config_file inner=as_embedded_etcd "
            "instance=read_service_instance is_etcd=is_etcd_service moment=systemd_time_to_iso "
            "pasted=format_unit_install_command quoted_value=quote_env_file_value row_of=parse_service_row "
            "tls_files=service_etcdctl_tls_files unit_text=render_unit_file unsettled=infer_embedded_etcd_spec"
        ),
    },
    "runtime.service_definitions": {"runtime.systemd_definitions": "ServiceDefinitions"},
    "runtime.static_pod": {"runtime.static_pod": "TypedByHand=PodManualCommands"},
    "runtime.supervisors": {
        "runtime.supervisors": (
            "lines_about=find_commands_for_container managers_of=find_container_managers "
            "on_again=reenable_cron_lines_command remakes=recreates_container "
            "starts_a_program=runs_etcd_without_container"
        )
    },
    "runtime.systemd": {"runtime.systemd": "TypedByHand=ServiceManualCommands"},
    "runtime.systemd_facts": {
        "runtime.systemd_facts": (
            "closed_directories=private_dirs_to_traverse definition_of=unit_spec_from_row "
            "exec_line=format_exec_start files_for=build_instance_record_files flattened=inline_config_file "
            "inner=as_embedded_etcd instance=read_service_instance is_etcd=is_etcd_service "
            "moment=systemd_time_to_iso pasted=format_unit_install_command quoted_value=quote_env_file_value "
            "row_of=parse_service_row tls_files=service_etcdctl_tls_files unit_text=render_unit_file "
            "unsettled=infer_embedded_etcd_spec"
        )
    },
    "saved": {
        "flows.offline": (
            "AGAIN KIND MOST SCHEMA SavedSurvey catalogue_of=require_snapshot_catalogue "
            "concluded=conclude_saved_survey digest=checksum_of_body hidden=mask_survey_secrets "
            "judged=diagnose_saved_survey outline=outline_diagnosis_and_plan parse=parse_saved_survey "
            "plan_of=plan_from_saved_survey read=read_saved_survey redacted=redact_saved_survey "
            "take=collect_survey_to_save text_of=serialize_saved_survey"
        )
    },
    "seeding": {
        "apply.reseed": (
            "adopt=install_staged_seed boot=boot_seed_in_isolation make=stage_seed_data "
            "prove=record_seed_revision_and_hash"
        ),
        "apply.seed_source": (
            "AHEAD Booted=BootResult Heritage=SeedSource LITTLE Legacy=SeedPayload SAVING TORN WORTH_TRYING WRITTEN "
            "first_of=wal_prefetch_probes"
        ),
    },
    "session": {
        "cluster.runs": "run_paths",
        "flows.session": (
            "CHANGED Flow Grip=RunHandle Look=Observation Means=Environment P R Settled=NothingToDo "
            "carry_out=run_flow hold_nodes=lock_nodes new_run=generate_run_id recorded=open_run_journal "
            "unless_held=raise_held_if_run_is_active"
        ),
    },
    "single": {
        "flows.recovery.single_step": (
            "TASKS by_hand=describe_command_for_step do_next=run_task_steps named=list_step_nodes "
            "ready=find_ready_task_steps stopped=build_task_failure_error unhindered=find_ready_steps "
            "what_next=describe_next_command"
        )
    },
    "snapshots.advice": {
        "snapshots.advice": (
            "advised=check_snapshots_for_diagnosis advised_by=add_snapshot_finding "
            "reachable=without_unreachable_hosts youngest=list_latest_snapshots"
        )
    },
    "snapshots.archive": {
        "snapshots.archive": (
            "Kind=ArchiveKind attachments=read_zip_attachments base_name=strip_archive_suffix "
            "check_name=validate_snapshot_name choose_entry=choose_snapshot_zip_entry is_database=has_bbolt_magic "
            "pack=write_snapshot_zip recognise=identify_archive_kind unpack=extract_database"
        )
    },
    "snapshots.bucket": {
        "snapshots.bucket": (
            "object_at=resolve_s3_url obtain_url=fetch_snapshot_from_s3 upload_metadata=build_upload_metadata"
        )
    },
    "snapshots.catalogue": {
        "snapshots.catalogue": (
            "Best=LatestData Found=SnapshotCopy Loss=RestoreLoss Row=SnapshotRow State=SnapshotState "
            "by_age=age_sort_key loss=estimate_restore_loss named_time=parse_time_in_name select=select_snapshot"
        )
    },
    "snapshots.definitions": {
        "snapshots.definitions": "parse=parse_member_definitions record=build_definitions_document"
    },
    "snapshots.from_member": {"snapshots.from_member": "named_member=parse_member_db_location"},
    "snapshots.fuller": {"snapshots.fuller": "with_fuller_snapshots=probe_snapshots_ahead"},
    "snapshots.kubernetes": {
        "snapshots.kubernetes": "encryption_key=parse_encryption_key_name read_content=read_kubernetes_content"
    },
    "snapshots.listing": {
        "snapshots.listing": (
            "best_of=find_most_recent_data bucket_problem=bucket_listing_error list_local=list_local_snapshots "
            "list_path=list_snapshots_at_path local_file=resolve_local_file named_by_path=snapshot_name_from_path "
            "readable_log=has_readable_wal time_there=furthest_ahead_clock_time"
        ),
        "snapshots.store": "COUNTED OLD_PART",
    },
    "snapshots.of_member": {
        "snapshots.from_member": "END OfMembers=MemberFetcher named_member=parse_member_db_location"
    },
    "snapshots.permissions": {
        "snapshots.permissions": (
            "may_not_read=describe_read_denial refuse_without_snapshots=require_snapshot_dir_access"
        )
    },
    "snapshots.prune": {
        "snapshots.prune": (
            "apply=delete_pruned_snapshots automatic=has_generated_name plan=plan_pruning "
            "points_in_time=group_by_point_in_time superfluous=select_expired_snapshots "
            "superfluous_in_bucket=select_expired_uploads"
        )
    },
    "snapshots.reach": {
        "snapshots.reach": (
            "history_reach=probe_history_reach snapshots_by_name=list_snapshots_unopened wal_files=query_member_files"
        )
    },
    "snapshots.restore": {
        "_legacy.appliers": "RestoreApplier",
        "flows.restore.flow": (
            "Means=RestoreEnvironment Report=RestoreReport Wanted=RestoreOptions restore=restore_snapshot"
        ),
        "limits": "TRIAL_TIMEOUT=TRIAL",
    },
    "snapshots.rights": {
        "snapshots.permissions": (
            "may_not_read=describe_read_denial refuse_without_snapshots=require_snapshot_dir_access"
        )
    },
    "snapshots.save": {
        "snapshots.save": (
            "Saved=SavedSnapshot check_packed=verify_snapshot_zip default_name=default_snapshot_name "
            "place=upload_to_nodes recorded_members=serialize_member_definitions save=save_snapshot "
            "source_of=choose_source_member take=take_and_download_snapshot upload=upload_to_bucket"
        )
    },
    "snapshots.schedule": {
        "snapshots.schedule": (
            "Row=ScheduleRow install=install_node_schedule problem_of=describe_schedule_problem "
            "schedule=install_schedules status=query_schedule_statuses unschedule=remove_schedules"
        )
    },
    "snapshots.store": {
        "snapshots.store": (
            "inspected=fetch_and_inspect list_local=list_local_snapshots obtain=fetch_first_readable_copy "
            "obtain_copy=fetch_and_unpack_copy obtain_local=unpack_local_snapshot"
        )
    },
    "snapshots.transfer": {
        "snapshots.store": "obtain=fetch_first_readable_copy obtain_local=unpack_local_snapshot",
        "snapshots.transfer": (
            "accepted=require_restorable fetch=download_from_node look_inside=extract_and_inspect_db "
            "push=upload_to_node scratch=scratch_directory silent=ignore_progress"
        ),
    },
    "start": {"cli.entry": "GARBAGE GREETINGS collect_seldom=tune_garbage_collector greet=print_startup_line main"},
    "steps": {
        "steps": (
            "quarantine_removed=remove_isolated_actions stage=build_stage together=reunite_wal_actions "
            "trial_identity=trial_boot_identity"
        ),
        "steps.base": "Deeds=ActionStep",
    },
    "steps.base": {
        "steps.base": (
            "Deeds=ActionStep derived_with=derived_definition_note outline_of=outline_commands "
            "said=build_explanation stage=build_stage together=reunite_wal_actions"
        )
    },
    "steps.data": {"steps.data": "bump_in_place=format_bump_commands quarantine_removed=remove_isolated_actions"},
    "steps.document": {"records.documents": "stages_document"},
    "steps.labels": {
        "steps.labels": (
            "headline=headline_and_explanation kind_called=find_step_class kinds=list_step_classes "
            "limit_of=step_time_limit limit_text=format_time_limit name_of=step_display_name waits=is_waiting_step"
        )
    },
    "steps.members": {"steps.members": "asked=format_etcdctl_on_leader"},
    "steps.neighbours": {"steps.dependents": "ROLLING StartNeighbours StartStopped StopNeighbours"},
    "steps.reseed": {"steps.reseed": "removals=describe_removed_members"},
    "steps.snapshots": {"steps.snapshots": "trial_identity=trial_boot_identity"},
    "steps.words": {
        "steps.labels": (
            "headline=headline_and_explanation kind_called=find_step_class kinds=list_step_classes "
            "limit_of=step_time_limit limit_text=format_time_limit name_of=step_display_name waits=is_waiting_step"
        )
    },
    "support": {"report.support": "ABOUT files_of=build_support_files packed=pack_support_archive"},
    "survey": {
        "commands.paths": "DEFAULT_DATA",
        "limits": "ELECTION_TIMEOUTS=ELECTIONS LONGEST_WAIT=LONGEST_ELECTIONS",
        "runtime.container_facts": (
            "HELPER_NAMES container_facts=parse_container_facts tls_files=container_etcdctl_tls_files"
        ),
        "survey.collect": (
            "REREADS begin_survey=start_background_survey certificate_files just_started=find_just_started_nodes "
            "read_again=reread_lagging_nodes read_early=find_nodes_read_too_early take_survey"
        ),
        "survey.cache": "Memory=ReadCache",
        "survey.reader": "Reader=NodeReader T read_remote_db",
        "survey.status": (
            "live_members=to_live_members running_container=find_running_etcd when_it_serves=probes_after_restart"
        ),
        "survey.wal": (
            "check_log_size first_files=wal_probes_to_prefetch read_remote_log received=received_snapshot_indexes"
        ),
    },
    "survey.addresses": {"survey.addresses": "with_etcd_addresses=discover_etcd_addresses"},
    "survey.causes": {"survey.causes": "likely_probes=cause_probes_to_prefetch with_causes=collect_failure_causes"},
    "survey.collect": {
        "survey.collect": (
            "begin_survey=start_background_survey just_started=find_just_started_nodes "
            "read_again=reread_lagging_nodes read_early=find_nodes_read_too_early "
            "running_container=find_running_etcd when_it_serves=probes_after_restart"
        ),
        "survey.prerequisites": "certificate_files=instance_certificate_files",
        "survey.status": "live_members=to_live_members",
    },
    "survey.contents": {"survey.contents": "differences=find_differing_keys"},
    "survey.data_files": {"survey.data_files": "read_data=read_wal_and_database"},
    "survey.etcd_users": {
        "survey.etcd_users": (
            "etcd_users=read_etcd_users own_definitions=etcd_definitions_by_node with_etcd_users=collect_etcd_users"
        )
    },
    "survey.kept_data": {"survey.kept_data": "backup_files=read_backup_file_list look_at_kept=probe_run_backups"},
    "survey.kubernetes": {"survey.kubernetes": "await_servers=wait_for_servers_ready"},
    "survey.live_file": {"survey.live_file": "unless_written=read_if_db_unchanged"},
    "survey.node": {
        "survey.node": "surroundings_probes=cert_port_supervisor_probes with_surroundings=collect_host_environment"
    },
    "survey.prerequisites": {
        "survey.prerequisites": (
            "certificate_files=instance_certificate_files read_certificates=parse_node_certificates "
            "with_donors=find_certificate_donors with_instances=probe_instance_prerequisites "
            "with_prerequisites=collect_prerequisites"
        )
    },
    "survey.reader": {
        "survey.cache": "ReadCache",
        "survey.prefetch": "AROUND CONTENTS",
        "survey.reader": (
            "database_head=database_head_probe failure_of=probe_failure_entries first_pages=first_database_probe "
            "never_written=is_database_empty remote_pages=make_remote_page_reader run=map_results_to_commands "
            "stamped=file_time_probes"
        ),
    },
    "survey.search": {"survey.search": "instance_of=format_instance_selector"},
    "survey.status": {
        "survey.status": (
            "live_members=to_live_members probes_with_leader=probes_needing_leader "
            "running_container=find_running_etcd when_it_serves=probes_after_restart "
            "with_status=collect_etcd_status"
        )
    },
    "survey.symptoms": {
        "survey.symptoms": (
            "flush_probe=flush_times_probe log_probe=notable_log_lines_probe member_log=member_log_probe "
            "with_symptoms=collect_symptoms"
        )
    },
    "survey.verify": {
        "survey.verify": (
            "expectation=expect_hosts_as_members foretell=prepare_verification_batch "
            "reads_all=needs_full_final_survey take_hashes=collect_member_hashes verify=verify_cluster "
            "whole_fleet=expect_all_hosts_as_members"
        )
    },
    "survey.wal": {
        "survey.wal": (
            "first_files=wal_probes_to_prefetch first_probes=wal_probes_for_paths "
            "received=received_snapshot_indexes received_name=received_snapshot_file_name"
        )
    },
    "survivor.accounting": {
        "survivor.accounting": (
            "accountable=members_to_account_for running_voters=running_voter_hosts "
            "unaccounted=find_unaccounted_voters unqueried_quorum=find_unqueried_quorum"
        )
    },
    "survivor.candidates": {
        "survivor.candidates": (
            "disqualify=disqualify_ineligible_logs rank=rank_candidates "
            "removed_with_writes=removed_hosts_with_writes voters_with_data_loss=disqualify_voters_with_data_loss"
        )
    },
    "survivor.choice": {
        "survivor.choice": (
            "certainly_unacknowledged=count_unacknowledged_entries electorates=possible_voter_sets rank=rank_candidates"
        )
    },
    "survivor.electorates": {
        "survivor.electorates": (
            "before_last_change=voters_before_last_change combined_commit=combine_commit_knowledge "
            "electorates=possible_voter_sets last_certain=last_certain_change_index"
        )
    },
    "survivor.evidence": {
        "survivor.evidence": (
            "candidates_of=build_survivor_candidates choose=choose_survivor_and_assess_loss "
            "discount_earlier_runs=weaken_proof_for_earlier_runs known_members=best_known_members"
        )
    },
    "survivor.loss": {
        "survivor.loss": (
            "last_entry=last_entry_time last_seen=find_last_seen_alive loss_window=find_loss_window "
            "may_miss=possible_loss_sentences"
        )
    },
    "survivor.startable": {"survivor.startable": "startable=find_startable_hosts"},
    "systemd.rewrite": {
        "systemd.rewrite": (
            "as_container=unit_to_container_spec as_member=derive_unit_for_member "
            "check_isolated=require_isolated_unit files=list_required_unit_files joiner=derive_joining_unit "
            "masked=mask_unit_secrets plain=derive_normal_unit quarantined=derive_isolated_unit "
            "secrets=list_unit_secrets unit_spec=require_unit_spec with_words=with_argv_and_env"
        )
    },
    "systemd.settings": {
        "systemd.settings": (
            "assignments=parse_environment_property environment_file=parse_environment_file "
            "environment_paths=parse_environment_file_paths own_variables=filter_service_variables "
            "seen_through=unwrap_shell_command started_words=parse_exec_start"
        )
    },
    "tasks": {
        "tasks": (
            "again=format_repeated_options list_in_order=order_task_listing named=dead_and_survivor_arguments "
            "program=run_fleetrecover step=run_step_command"
        )
    },
    "trial": {"flows.recovery.trial": "Trial candidates=list_trial_candidates try_all=trial_boot_candidates"},
    "undo": {
        "_legacy.appliers": "Undoer",
        "flows.undo.cleanup": "clean=delete_run_backups",
        "flows.undo.flow": "Means=UndoEnvironment SLACK Undone=UndoReport undo=undo_run",
    },
    "util.clock": {"util.clock": "now=utc_now_iso"},
    "util.codec": {"util.codec": "decode=decode_json_value encode=encode_json_value hints_of=field_type_hints"},
    "util.documents": {"util.documents": "check_yaml=check_yaml_limits"},
    "util.files": {"util.files": "unreadable=unreadable_file_error"},
    "util.moments": {"util.moments": "parse_moment=parse_revision_or_time zoned=format_time_with_zone"},
    "util.parsing": {
        "util.parsing": (
            "internal_error=wrap_internal_error json_object=parse_json_object moment=clamp_timestamp "
            "understood=parse_or_raise_format_error unzipped=gunzip_bounded whole=parse_bounded_int"
        )
    },
    "util.run_names": {
        "util.run_names": (
            "match_run=match_run_id nearest=find_similar_run_ids short_id=short_run_id started_at=parse_run_start_time"
        )
    },
    "util.signals": {
        "util.signals": (
            "heed_signals=install_signal_handlers scratch=scratch_directory sweep=remove_stale_scratch_dirs"
        )
    },
    "util.text": {
        "util.text": (
            "by_host=join_host_messages counted=pluralize dumps=dump_safe_json harmful=has_control_chars "
            "inside=is_path_inside invisible=name_invisible_char is_address=is_ip_address "
            "version_numbers=parse_version_numbers version_text=format_version visible=escape_control_chars "
            "words=split_words"
        )
    },
    "util.timestamps": {"util.timestamps": "iso=format_utc_timestamp seconds=parse_iso_timestamp"},
    "verify": {
        "diagnosis.verification": "expectation=expect_hosts_as_members whole_fleet=expect_all_hosts_as_members",
        "survey.verify": (
            "COMPACTED FUTURE foretell=prepare_verification_batch take_hashes=collect_member_hashes "
            "verify=verify_cluster"
        ),
    },
}
