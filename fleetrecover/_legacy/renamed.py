"""The released names of methods, attributes and parameters. `_compat.py` adds them when their module is imported.

Modules, classes and functions are listed under their present names. A class stands for its constructor.
"""

# {module: {class: "old_name=new_name ..."}}. The new name `field.name` is in the object that a dataclass has in that field.
ATTRIBUTES: dict[str, dict[str, str]] = {
    "apply.controllers": {"Controllers": "exist=are_running"},
    "apply.driver": {
        "Driver": (
            "act=run_action act_all=run_actions begin=report_step_start can_ask=can_query_etcd "
            "close=run_closing_stage conclude=run_and_record_step container=etcd_container_name ctl=etcdctl_for "
            "do=call_step_handler ends=report_step_end heritage=seed_source judge=require_command_success "
            "known_members=read_members_live_or_from_wal look_at_dead=start_dead_host_probe "
            "lost_hosts=new_lost_host_wait member_at=find_member_by_peer_urls members=query_members memory=cache "
            "paths_on=run_paths_on push=run_action_with_upload read=run_probe reconnect=reconnect_policy "
            "relay=pipe_between_hosts retry=retry_until_reachable rt=runtime_for "
            "run_past_failures=run_stages_despite_failures sends=journal_command stage=run_stage step=run_step "
            "taken_over=detect_lock_takeover tried_all=try_action_batch try_read=try_run_probe "
            "unhindered=retry_while_node_busy unsure=report_unknown_outcome update=run_action_with_retries"
        )
    },
    "apply.lease": {"NodeLease": "at_once=is_uncontended refuse_living=refuse_if_another_run_is_live"},
    "apply.seed_source": {
        "BootResult": "revision=read_revision_before_expiries",
        "Bumped": "served=raised_revision",
        "SeedPayload": "pieces=wal_and_snap_files sent=database_bytes_sent",
        "SeedSource": (
            "found=hashed_payloads layout=read_payload_layout of=read_hashed_payload packs=is_gzip_worthwhile "
            "whole=verified_seeds"
        ),
    },
    "apply.undelete": {"KeyWriter": "watch=watch_and_revert_deletions write=write_planned_keys"},
    "checks.table": {"Checked": "bad=has_problems"},
    "checks.without": {"Without": "provable=is_provably_complete recoverable=is_recoverable sentence=answer_text"},
    "cli.context": {"GlobalOptions": "by_hand=fab_options events=build_progress_reporter view=open_live_view"},
    "cli.interrupt": {"Interruption": "error=build_exit_error"},
    "cluster.histories": {
        "History": (
            "cluster=cluster_id commit=commit_index empty=is_empty exact=is_revision_exact index=last_log_index "
            "made=wal_created_at names=host_names replica=furthest_replica revision=highest_revision "
            "richest=highest_revision_node serves=has_quorum told=describe writes=client_write_count"
        )
    },
    "cluster.interrupted": {"PostResetMembership": "enough=can_form_quorum lost=is_quorum_lost_for_good"},
    "cluster.lineage": {
        "BackupLead": "told=count_with_unit",
        "ForkPoint": (
            "compare=compare_node_data ends_before=ends_before_entry lacks=lacks_writes_of_term "
            "repeats=has_same_log_as shared_index=last_shared_index"
        ),
    },
    "cluster.members": {"ClusterMember": "among=is_named_in by_id=id_label called=label_with_noun"},
    "cluster.replica": {
        "Comparison": "ahead=is_ahead contained=is_same_or_behind diverged=has_diverged",
        "Replica": (
            "applied_past_log=has_applied_past_log at=from_position db_ahead_of_log=is_db_ahead_of_log "
            "kept=from_backup lost_wal_entries=has_lost_wal_entries of=from_node on_disk=from_node_disk "
            "revision_is_exact=is_revision_exact skips_writes=is_skipping_writes"
        ),
    },
    "cluster.runs": {
        "Run": (
            "active=active_run backups=removable_backups closed_anywhere=is_closed_anywhere dir_on=run_dir_on_host "
            "names_only=only_restores_names planned_reset=was_reset_planned undoing_on=hosts_with_open_undo "
            "undone_anywhere=is_undone_anywhere"
        )
    },
    "commands.base": {
        "Action": "guarded=guard_with_lock of=from_lines outlined=with_outline writing=with_progress_path",
        "Probe": "after_good=only_after_success",
    },
    "commands.bump": {"KeyDigest": "short=truncated_hash"},
    "commands.etcdctl": {
        "Etcdctl": (
            "add=add_member alarms=list_alarms change=build_change_command disarm=disarm_alarms health=query_health "
            "key_count=count_keys keys_from=list_keys_from line=format_command_line members=list_members "
            "promote=promote_learner question=build_query remove=remove_member revision=query_revision "
            "status=query_status update=update_peer_urls values_from=read_values_from words=build_exec_argv"
        )
    },
    "commands.login_shell": {"LoginShell": "engine=engine_cli sudo=uses_sudo"},
    "commands.paths": {
        "RunPaths": (
            "at=path_of containers=containers_file hold=lock_dir kept_name=backup_container_name "
            "no_data=no_data_marker of=from_data_dir pin=manifest_file proof=proof_file "
            "quarantine_name=isolated_container_name token=lock_token_file wal_at=wal_backup_path "
            "wal_keep_root=wal_backup_root"
        )
    },
    "commands.restore": {
        "Dependent": "running=is_running stayed_since=has_stayed_up_since",
        "RestoreState": "adopted=is_installed restored=is_staged",
        "RestoredIdentity": "options=restore_flags",
    },
    "commands.schedule": {"SchedulePaths": "login=login_file members=members_file pid=pid_file state=state_file"},
    "commands.snapshots": {"Digest": "sound=has_valid_checksum"},
    "diagnosis.finding": {"FindingType": "on=build_finding variant=with_wording"},
    "diagnosis.result": {"Diagnosis": "refusal=forbidding_finding unchecked=unchecked_hosts"},
    "diagnosis.rules.reachability": {"Again": "if_gone=format_if_gone_clause with_dead=format_with_dead"},
    "diagnosis.suggestions": {"Rerun": "words=all_arguments"},
    "docker.parts": {
        "Bind": "is_path=has_host_path",
        "Endpoint": "long_form=format_network_option parse_long=parse_network_option",
        "Healthcheck": "writable=is_expressible_in_cli",
        "Port": "exposed=exposed_port_key",
    },
    "docker.rewrite": {"Identity": "dashes=dashed_addresses"},
    "errors": {
        "FleetRecoverError": "after=record_failures unchanged=with_nothing_changed",
        "OddAnswer": "of=from_format_error",
    },
    "etcd.clock": {
        "RevisionClock": "before=last_revision_before second_for=whole_second_for_revision time_of=time_of_revision"
    },
    "etcd.commits": {"LastCommit": "changed_revision=find_damaged_revision keys=changed_keys"},
    "etcd.config": {
        "EtcdCommand": "get=flag_value of=from_spec",
        "EtcdConfig": "files=tls_files of=from_spec read=parse_for_reading wal_apart=separate_wal_dir",
    },
    "etcd.etcdctl": {"EndpointStatus": "calm=is_alarm_free"},
    "etcd.history": {
        "KeyHistory": (
            "attached=keys_with_lease between=keys_in_range deletions=iter_deletions "
            "first_difference=first_differing_revision has_keys=has_exactly_keys has_rows_of=matches_database "
            "keys_ever=keys_ever_written row=read_row under=keys_with_prefix value=read_value "
            "versions=iter_key_versions writes=iter_writes"
        ),
        "KeyWrite": "deleted=is_deletion",
    },
    "etcd.local": {"Inspection": "contradiction=wal_db_inconsistency sound=is_intact"},
    "etcd.log": {
        "Log": (
            "changes_between=voter_changes_between changes_known_from=first_index_of_voter_history "
            "expelled=force_removed_voters first_known=first_known_position from_the_beginning=has_full_history "
            "restored_at=restore_index stops=v2_data_blocks_start"
        )
    },
    "etcd.membership": {"Configuration": "member=member_by_id", "Roster": "apply=apply_change frozen=to_configuration"},
    "etcd.outline": {"RecordRun": "unroll=compute_entry_digests"},
    "etcd.pair": {"DataPair": "doubts=data_loss_risks"},
    "etcd.requests": {
        "Grants": "permit=permits_request",
        "Request": (
            "changes=would_change_keys keys=involved_keys made=could_have_written may_delete=keys_it_may_delete "
            "revokes=revoked_lease writes=last_write_by_key"
        ),
    },
    "etcd.seed": {"Piece": "filled=size_without_padding", "Seed": "end=new_last_index of=from_log"},
    "etcd.snap": {"Snap": "roster=to_roster"},
    "etcd.wal": {"Bookmark": "unread=unread_files"},
    "facts": {
        "Container": (
            "armed=runs_or_autostarts given_name=original_name isolated=is_isolated kept_name=name_before_backup "
            "lies_aside=is_inactive_backup made_by=created_by_run made_for=created_for_role running=is_running "
            "vanishes=is_removed_on_stop"
        ),
        "EtcdStatus": "leader=is_leader",
        "Hashes": "equal=are_equal",
        "KeptData": "known=has_known_position",
        "LiveMember": "started=has_started",
        "NodeFacts": (
            "accessible=is_accessible has_member=has_member_data healthy=is_healthy keep=run_dir "
            "living=active_containers named=find_container open_keeps=open_run_dirs original=original_container "
            "serves=status_if_healthy theirs=own_containers up=running_containers"
        ),
        "Proof": "served=served_revision",
        "RunDir": "closed=is_closed copying=has_pending_copy moved=has_moved_data reset_at=reset_proof",
        "RunManifest": "chose=is_on_survivor",
        "Sighting": "etcd_answers=has_open_etcd_port place=probe_key",
        "Supervisor": "to_run=was_active_before_run",
        "Survey": "answers=derived_cache at_hand=accessible_node healthy=healthy_nodes serving=healthy_statuses",
    },
    "flows.history": {
        "HistoryReader": (
            "alone=open_snapshot_only complete=open_longest_or_live_history load=load_key_history "
            "rewind=rebuild_snapshot_at_moment widest=open_longest_history"
        ),
        "OpenHistory": (
            "dated=format_revision_with_time reach=range_description refusal=build_out_of_range_error "
            "since=first_revision_since source=source_description"
        ),
    },
    "flows.new_hosts": {"DefinitionFinder": "definitions=build_definitions"},
    "flows.recovery.observe": {"RecoverEnvironment": "memory=cache"},
    "flows.recovery.run": {
        "RecoveryRun": (
            "after_fence=replan_after_fence after_hold=block_units_and_replan apply=run_stages "
            "driver_for=build_driver_for_plan fence=fence_all_members finish=verify_close_and_report "
            "leaves_repair=needs_repair_afterwards lost_revisions=has_lost_revisions outcome=classify_outcome "
            "prepare=prepare_warning_and_binaries repair=replan_and_repair repair_again=retry_after_failures "
            "verify=verify_with_retries what_remains=describe_remaining_work "
            "without_failed_hosts=stage_without_failed_hosts"
        )
    },
    "flows.restore.observe": {
        "RestorePlanner": (
            "at_moment=rebuild_snapshot_at_moment attachments=read_attachments_once "
            "check_rights=require_etcd_auth_access choose=fetch_and_check_snapshot "
            "from_stores=fetch_stored_snapshot image=etcd_image_for inputs=collect_inputs known=tools_by_image_id "
            "look=survey_and_plan means=env neighbours=query_dependent_containers "
            "new_definitions=build_definitions_if_no_etcd plan=check_and_make_plan "
            "remembered=dead_hosts_of_open_run states=read_restore_states "
            "tools_in_images=probe_restore_tools_in_images wanted=options with_keys=collect_encryption_keys "
            "with_tools=collect_restore_tools"
        )
    },
    "flows.restore.run": {
        "RestoreRun": (
            "after_hold=block_units_and_replan apply=run_stages driver_for=build_driver grip=handle means=env "
            "trial=read_trial_boot_proof verify=verify_with_retries work=execute"
        )
    },
    "flows.session": {
        "Flow": (
            "begun=build_begin_record compare=refuse_changed_plan ended=build_end_record "
            "judged=raise_unless_succeeded last_look=survey_after_stop look=survey_and_plan memory=cache "
            "work=apply_plan"
        )
    },
    "flows.undelete.flow": {"UndeleteReport": "created=created_count"},
    "flows.undelete.selection": {"UndeleteOptions": "command=build_rerun_command deletions=deletion_revisions"},
    "inventory.ansible.groups": {
        "Groups": (
            "group=get_or_create_group hosts_below=hosts_in_group loop=find_group_cycle "
            "variables_of=merge_host_variables"
        )
    },
    "kubernetes.deletions": {
        "Deletion": "before=revision_before took=has_deleted_version touches=affects_namespace",
        "Scope": "has=matches_key options=to_undelete_options",
    },
    "kubernetes.objects": {"ObjectName": "is_meant_by=matches_kubectl_name"},
    "kubernetes.removals": {"Removal": "root=root_cause"},
    "lab.api_client": {"ApiClient": "cached=list_from_cache lines=stream_response_lines"},
    "lab.client": {"WriteAudit": "whole=is_intact"},
    "lab.files": {"Accounts": "extend=with_lab_users"},
    "lab.host": {"LabHost": "running=is_running"},
    "lab.kubelet": {"Kubelet": "alive=list_running_cached bring_up=start_unless_backing_off look=reconcile_pods"},
    "lab.pods": {"StaticPod": "begin=bootstrap_cluster"},
    "lab.practice": {"Watch": "look=poll_health"},
    "lab.rancher": {"Distribution": "filled=fill_template script=render_mock_script"},
    "language.message": {"Message": "of=from_rendered"},
    "language.translator": {"Translator": "told=translate"},
    "limits": {"Tries": "stretched=scale"},
    "model": {
        "Command": "display=display_text",
        "Fleet": "root_engine=root_granting_cli",
        "SshSettings": "stretch=timeout_factor",
    },
    "planning.context": {
        "PlanContext": (
            "bump=revision_bump handed_over=switched_over is_adopted=has_installed_data "
            "keeps_serving=stays_available of=from_diagnosis paths=run_paths reachable=reachable_nodes "
            "resets=rebuilds_cluster where=step_location"
        )
    },
    "planning.plan": {"Plan": "empty=is_empty postponed=postponed_hosts stage=find_stage unable=hosts_unable_to_join"},
    "planning.recovery.methods.estimates": {
        "TimeEstimates": (
            "large=is_too_large_to_reseed quorum_first=quorum_first_estimate relayed=relayed_bytes "
            "reseed=reseed_estimate reset=reset_estimate told=describe_slow_reseed"
        )
    },
    "planning.recovery.methods.reseed_preflight": {
        "ReseedSpec": "alone=single_member_seed last=last_index seed=seed_for"
    },
    "planning.restore.inputs": {
        "ChosenSnapshot": "called=display_name",
        "RestoreJob": "state=restore_state_of",
        "RestorePlan": "needs_snapshot=needs_snapshot_upload stage=find_stage",
    },
    "planning.undelete.planner": {
        "UndeletePlan": (
            "accounted_for=keys_accounted_for leaving_out=with_keys_left_out missing=unrecovered_keys "
            "objects=restored_objects value=value_to_write"
        ),
        "Wanted": "options=cli_option",
    },
    "planning.undo.clean": {"AcceptedLoss": "argument=cli_argument", "CleanPlan": "bytes=freed_bytes"},
    "planning.undo.planner": {"UndoPlan": "blind=discards_unknown_writes losses=lost_container_warnings"},
    "planning.units": {
        "Units": (
            "around=add_unit_steps aside=fence_targets_on hold=plan_block keeps_serving=stays_available "
            "release=plan_unblock stop=plan_stop"
        )
    },
    "records.journal": {"PastRun": "told=outcome_text"},
    "records.redact": {"Redactor": "of=from_survey of_documents=from_documents"},
    "records.results": {"RecoveryReport": "keeps=leaves_backups"},
    "remote.bulk": {"ProcessWire": "greet=await_shell", "RelayPipe": "end=close_writer leave=close_reader"},
    "remote.config.resolve": {
        "Query": "words=to_ssh_arguments",
        "Resolved": "all=all_values one=first_value yes=is_enabled",
    },
    "remote.config.settings": {
        "Once": "get=get_or_compute",
        "Target": "known_port=known_hosts_port place=ssh_destination stretch=timeout_factor",
        "TargetResolver": "target=resolve_target",
    },
    "remote.config.tokens": {"Tokens": "command=expand_proxy_command"},
    "remote.connection": {"SshTransport": "begin=connect_in_background"},
    "remote.credentials": {
        "Account": "question=password_prompt",
        "Credentials": "dialogue=open_dialogue give=set_secret take_from=take_from_environment",
        "Dialogue": (
            "accepted=mark_accepted answer=answer_question available=has_secret_source "
            "confirmation=ask_confirmation elapsed=elapsed_seconds pending=pending_account refused=mark_refused "
            "relay=ask_operator secret=obtain_secret withdrawn=mark_unsent"
        ),
    },
    "remote.etcd_login": {"LoginTransport": "log_in=set_login"},
    "remote.fanout": {
        "Lookout": "await_late=await_late_hosts has_late=has_late_hosts look_at=probe_without_late_hosts"
    },
    "remote.host_keys": {
        "HostKeys": "accepted_line=format_accepted_key_line confirm=confirm_unknown_key trust=find_host_keys"
    },
    "remote.known_hosts": {
        "KnownHosts": "add=add_lines trust=find_host_keys",
        "Trust": "kinds=key_types revocation=find_revocation revoked_as=find_revoked_fingerprint",
    },
    "remote.login": {
        "Keys": "offers=list_keys_to_offer passed_over=describe_unusable_keys",
        "Login": "passed_over=describe_unusable_keys",
    },
    "remote.login_shell": {"LoginShells": "first=default_shell of=choose_shell use_sudo_password=needs_sudo_password"},
    "remote.retry": {"Policy": "stretched=with_scaled_timeouts"},
    "remote.script": {"Cutter": "rest=unfinished_output size=current_output_size"},
    "remote.silence": {"SilentHosts": "only_accepts=accepts_without_banner request=guard_request"},
    "remote.sockets": {"ProxySocket": "said=read_stderr", "QuickSocket": "tune=set_tcp_options"},
    "report.events": {"Lines": "heard=has_destination to_descriptor=add_descriptor to_file=add_file"},
    "report.metrics": {"Metrics": "add=add_report text=render"},
    "report.progress": {"StageProgress": "line=format_line record=record_step_result"},
    "report.terminal": {"SafeConsole": "on=for_stream"},
    "report.timeline": {
        "Session": "told=outcome_text",
        "StepRecord": "ended=has_result result=result_text",
        "Timeline": "shortfall=member_shortfall_text",
    },
    "report.waits": {
        "Wait": "count=record_bytes has_speed=can_estimate_speed moving=is_transferring told=was_reported",
        "Waits": (
            "asking=suspend_for_prompt connection_waits=record_connection_wait moved=record_bytes "
            "picture=copy_state seen=has_live_view steps=list_running_steps tick=report_slow_waits "
            "watch=start_reporter_thread"
        ),
    },
    "runtime.base": {"InstanceState": "ended=has_exited running=is_running"},
    "runtime.systemd_facts": {"ServiceRow": "packed=decode_property"},
    "snapshots.archive": {"ArchiveKind": "packed=needs_extraction"},
    "snapshots.bucket": {
        "BucketStore": (
            "latest_of=inspect_latest_of_cluster named=find_object_by_name written_for=list_cluster_uploads"
        )
    },
    "snapshots.catalogue": {
        "Catalogue": "newest=newest_intact",
        "SnapshotCopy": "in_bucket=is_in_bucket where=location",
        "SnapshotRow": "first=first_copy foreign=is_from_other_cluster",
    },
    "snapshots.finder": {"SnapshotFinder": "fetch=find_and_fetch"},
    "snapshots.from_member": {"MemberFetcher": "database=fetch_member_database sent=fetch_uploaded_snapshot"},
    "snapshots.prune": {"Pruning": "with_named=delete_manually_named_too without_named=retain_manually_named"},
    "snapshots.store": {"ContentCache": "get=get_or_read kept_in=persist_in_file", "HostStore": "memory=cache"},
    "snapshots.wal_copy": {
        "MemberKeys": "match=matches_history",
        "WalCopier": "best=copy_best_wal stopped=copy_stopped_member",
        "WalCopy": "end=last_committed_index first=first_index",
    },
    "steps.base": {"ActionStep": "said=explain_actions told=describe_result", "Stage": "without=without_nodes"},
    "steps.bump": {
        "BumpSeed": "begin=create_dirs_action finish=finish_copy_actions remove=remove_containers_actions",
        "RestoreAndBump": "finish=rename_restored_action restore=restore_actions",
    },
    "steps.containers": {
        "Fence": "told=describe_result",
        "GiveNameBack": "told=describe_result",
        "Preserve": "told=describe_result",
        "PutContainerBack": "told=describe_result",
        "RemoveKept": "told=describe_result",
        "RemoveLeftover": "told=describe_result",
        "RemoveOurs": "told=describe_result",
        "Reopen": "restart=restart_action",
        "RestorePolicy": "told=describe_result",
        "StartOriginal": "start=start_action",
    },
    "steps.data": {
        "Adopt": "told=describe_result",
        "CopyData": "told=describe_result",
        "KeepData": "told=describe_result",
        "KeepElsewhere": "told=describe_result",
        "ProbeReflink": "told=describe_result",
        "PutDataBack": "told=describe_result",
    },
    "steps.dependents": {"StopNeighbours": "told=describe_result"},
    "steps.distributions": {"KeepServerFiles": "told=describe_result", "Rejoin": "told=describe_result"},
    "steps.members": {"Join": "completion=resume_join_actions"},
    "steps.reseed": {
        "AdoptSeed": "adopt=install_action server_files=back_up_certificates_actions",
        "BootSeed": "boot=prepare_boot_actions",
        "ProveSeed": "afterwards=retain_or_delete_action",
        "SeedData": "begin=create_dirs_action",
    },
    "steps.runs": {
        "BeginUndo": "told=describe_result",
        "CloseEarlier": "told=describe_result",
        "FinishRun": "told=describe_result",
        "MarkUndone": "told=describe_result",
        "OpenRun": "told=describe_result",
        "RemoveRun": "told=describe_result",
    },
    "steps.snapshots": {
        "AdoptRestored": "told=describe_result",
        "NoteRestore": "told=describe_result",
        "RestoreData": "told=describe_result",
        "TrialBoot": "boot=boot_action make=restore_action",
    },
    "steps.units": {
        "HoldUnit": "told=describe_result",
        "ReleaseUnit": "release=unblock_action",
        "StopUnit": "told=describe_result",
    },
    "survey.cache": {
        "ReadCache": (
            "along=prefetcher.extra_probes awaited=hints.awaited begun=prefetcher.background_survey "
            "by_the_way=prefetcher.pop_extra_results changing=prefetcher.commands_to_refresh "
            "foretell=prefetcher.set_next_survey_commands give=prefetcher.store_prefetched keep=store_data_facts "
            "likely=prefetcher.expected_commands meanwhile=hooks.while_waiting note=prefetcher.record_sent_commands "
            "of=cached_facts_if_unchanged on_instances=hooks.on_instances outdate=mark_outdated "
            "places=hints.data_dirs probes=change_detection_probes read=read_caching_images reader=make_reader "
            "responded=hints.responded stopped=prefetcher.note_etcd_stopped"
        ),
    },
    "survey.live": {"RunningMember": "contents=read_all_keys key_revisions=list_key_revisions stored=read_keys"},
    "survey.reader": {
        "NodeReader": (
            "attempt=try_parse batch=run_batch expect=prefetch_commands foresee=prefetch tried=catch_parse_problem"
        ),
    },
    "survivor.candidates": {
        "Candidate": "blank=has_no_client_writes end=last_term_and_index evidence=counts_as_evidence rank=rank_key"
    },
    "survivor.electorates": {"Committed": "held_by=is_held_by"},
    "survivor.loss": {"LossWindow": "between=from_times"},
}

# {module: {function: "old_keyword=new_keyword ..."}}
KEYWORDS: dict[str, dict[str, str]] = {
    "_legacy.appliers": {
        "Applier": "heritage=seed_source memory=cache",
        "RestoreApplier": "heritage=seed_source memory=cache",
        "Undoer": "heritage=seed_source memory=cache",
    },
    "_legacy.endings": {"compare_backups_for_clean": "first=first_survey last=last_survey"},
    "_legacy.screens": {"print_verify_result": "told=conclusion whole=verbose"},
    "apply.driver": {
        "Driver": "heritage=seed_source memory=cache",
        "Driver.pipe_between_hosts": "again=retry what=description",
        "Driver.run_action": "look=took_effect",
        "Driver.run_action_with_upload": "open_it=open_content told=on_progress",
        "Driver.run_actions": "acts=action_list passing=retry_transient then=then_probes",
        "Driver.try_action_batch": "acts=action_list of=action_steps then=then_probes",
        "mask_secrets_in_output": "said=output",
        "run_batch": "several=batch",
    },
    "apply.instances": {"launch_instance": "before=first_actions"},
    "apply.isolated_access": {
        "launch_isolated": "before=first_actions",
        "prepare_root_certificate": "inside=dir_in_container on_host=dir_on_host",
    },
    "apply.isolation": {
        "await_isolated_survivor": "more=extra_probes",
        "build_isolated_health_poll": "ended=exit_message more=extra_probes",
    },
    "apply.lease": {"NodeLease": "memory=cache", "build_lock_failure_error": "keep_root=backup_root"},
    "apply.membership": {
        "await_joined": "me=joining_member",
        "build_joiner_initial_cluster": "listed=members me=joining_member",
        "change_membership": "done=is_done",
        "is_member_in_own_wal": "me=joining_member",
        "refuse_peer_url_of_other_host": "there=existing_member",
        "retry_membership_change": "done=is_done",
    },
    "apply.reseed": {
        "boot_seed_in_isolation": "applier=driver",
        "install_staged_seed": "applier=driver",
        "record_seed_revision_and_hash": "applier=driver",
        "stage_seed_data": "applier=driver",
    },
    "apply.seed_source": {
        "SeedSource": "found=hashed_payloads whole=verified_seeds",
        "SeedSource.is_gzip_worthwhile": "applier=driver",
        "SeedSource.read_hashed_payload": "applier=driver",
        "SeedSource.read_payload_layout": "applier=driver",
        "wal_prefetch_probes": "member=member_dir",
    },
    "apply.start": {"unblock_held_units": "applier=driver held=hold_stage"},
    "checks.base": {"build_check_from_codes": "least=min_severity", "diagnosis_findings": "least=min_severity"},
    "checks.cluster": {"build_catch_all_check": "others=other_checks"},
    "cli.context": {
        "GlobalOptions": "by_hand=fab_options",
        "build_recover_environment": "memory=cache",
        "connect_to_hosts": "asked=host_names",
        "open_fleet_transport": "asked=host_names",
    },
    "cli.group": {"build_lazy_command_group": "told=help_text"},
    "cli.interrupt": {"build_interrupted_error": "ended=finished_count steps=running_steps"},
    "cli.offline": {"plan_from_survey_file": "wish=options", "print_saved_survey_diagnosis": "wish=options"},
    "cli.subcommands.drill": {"run_drill_and_print_score": "keep=retain_lab"},
    "cli.subcommands.lab": {"format_status_table": "now=lab_status", "lab_status_document": "now=lab_status"},
    "cli.subcommands.recovery": {"run_trial_boots": "found=surveyed"},
    "cli.subcommands.snapshot": {"report_transfer_progress": "whole=total"},
    "cluster.declared_dead": {
        "dead_argument_for": "seat=cluster_member",
        "find_responding_dead_hosts": "wish=options",
        "resolve_dead_arguments": "wish=options",
    },
    "cluster.histories": {
        "find_nodes_ahead_of_cluster": "spare=discarded_hosts",
        "histories_of_host_groups": "clusters=host_groups",
    },
    "cluster.instances": {"derive_member_definition": "seats=members"},
    "cluster.interrupted": {"mark_stale_runs_finished": "wish=options"},
    "cluster.lineage": {"find_reset_that_lost_writes": "seated=member_ids"},
    "cluster.members": {
        "choose_member_name": "seats=members",
        "choose_peer_address": "seats=members",
        "is_learner_with_leader": "seat=member",
        "voting_members": "seats=members",
    },
    "cluster.placement": {
        "can_elect_leader": "ready=ready_hosts seats=members",
        "find_displaced_members": "seats=members",
        "find_misplaced_members": "seats=members sole=sole_member_hosts",
        "plan_peer_url_changes": "seats=members wrong=misplaced_members",
    },
    "cluster.run_data": {
        "has_data_for_undo_to_move": "keep=run_dir",
        "has_fixed_survivor": "keep=run_dir",
        "should_read_from_backup": "keep=run_dir",
    },
    "cluster.runs": {"run_kind_of": "keeps=run_dirs"},
    "cluster.versions": {"data_version_of_node": "chief=node"},
    "commands.actions": {
        "back_up_to_work_dir": "quiet=in_use_guard work=work_dir",
        "create_run_dir": "pin=manifest",
        "mark_run_state": "word=state",
        "move_data_to_backup": "quiet=in_use_guard",
        "restore_original_data": "quiet=in_use_guard",
        "restore_separated_wal": "quiet=in_use_guard",
    },
    "commands.base": {"Action.guard_with_lock": "hold=lock_dir"},
    "commands.busy": {
        "busy_marker_path": "hold=lock_dir",
        "claim_busy_marker": "hold=lock_dir refused=refusal_code",
        "clear_stale_marker": "hold=lock_dir keep_root=backup_root",
        "legacy_busy_marker_path": "hold=lock_dir",
    },
    "commands.containers": {
        "exec_via_nsenter": "by_engine=fallback_command",
        "fence_container": "kept_name=backup_name",
        "remove_backup_container": "kept_name=backup_name",
        "restore_container_name": "was=current_name",
        "skip_if_container_exists": "making=create_action",
    },
    "commands.distributions": {
        "install_etcd_binaries": "home=directory minor=minor_version",
        "restore_bootstrap_files": "quiet=in_use_guard",
    },
    "commands.etcdctl": {
        "Etcdctl.format_command_line": "under=wrapper",
        "with_retries_on_node": "passing=transient_errors unless=final_error",
    },
    "commands.evidence": {
        "list_backup_files": "member=member_dir",
        "read_last_write_times": "member=member_dir",
        "read_wal_creation_time": "member=member_dir",
    },
    "commands.kubernetes": {"pause_controllers": "hold=lock_dir"},
    "commands.login_shell": {"describe_engine_root_failure": "why=reason", "unprivileged_shell": "why=reason"},
    "commands.ownership": {"chown_data_dir": "otherwise=fallback_path", "set_owner_var": "otherwise=fallback_path"},
    "commands.pods": {
        "activate_manifest": "identity=manifest_id",
        "deactivate_manifest": "identity=manifest_id",
        "fence_pod": "identity=manifest_id keep_as=backup_name",
        "remove_backup_manifest": "identity=manifest_id",
        "remove_trials": "keep_root=backup_root",
        "run_temporary_container": "text=manifest_text",
    },
    "commands.probes": {"list_member_files": "member=member_dir", "read_file_stamps": "member=member_dir"},
    "commands.schedule": {"build_schedule_script": "wanted=schedule", "install_schedule": "means=scheduler_name"},
    "commands.seed": {"create_staging_dirs": "gone=stale_parts"},
    "commands.services": {
        "fence_service": "identity=instance_id keep_as=backup_name",
        "launch_service": "alone=isolated",
        "remove_backup_service": "identity=instance_id",
        "remove_trials": "keep_root=backup_root",
        "restore_and_start_service": "held=block_autostart identity=instance_id",
        "restore_service_name": "identity=instance_id was=current_name",
    },
    "commands.space": {"check_free_kib": "otherwise=on_shortage"},
    "commands.trial": {"remove_trials": "keep_root=backup_root"},
    "commands.wal_dir": {"move_separated_wal_back": "quiet=in_use_guard"},
    "diagnosis.advice": {
        "peer_url_update_advice": "of=target_host",
        "refuse_denied_logins": "told=denials undone=assurance",
        "refuse_missing_permissions": "undone=assurance",
    },
    "diagnosis.data_advice": {
        "choose_side_advice": "able=offered_sides by_hand=move_manually",
        "restore_newer_backup_advice": "found=lead",
    },
    "diagnosis.diagnose": {"diagnose": "wish=options", "group_hosts_by_cluster_id": "wish=options"},
    "diagnosis.quorum_held": {"diagnose_with_quorum": "wish=options", "turn_repair_into_rebuild": "wish=options"},
    "diagnosis.quorum_lost": {
        "block_if_start_is_obstructed": "wish=options",
        "diagnose_run_to_resume": "wish=options",
        "diagnose_without_quorum": "wish=options",
    },
    "diagnosis.rules.histories": {"ahead_of_cluster_finding": "better=nodes_ahead"},
    "diagnosis.rules.instances": {"connection_and_runtime_findings": "wish=options"},
    "diagnosis.rules.members": {"membership_findings": "wish=options", "returned_member_findings": "wish=options"},
    "diagnosis.rules.reachability": {
        "refuse_dead_hosts_that_respond": "wish=options",
        "unaccounted_voters_finding": "so=summary",
        "unreachable_member_finding": "seat=member",
        "validate_dead_and_survivor": "wish=options",
    },
    "diagnosis.rules.replicas": {
        "ahead_of_run_finding": "wish=options",
        "ahead_of_survivor_finding": "wish=options",
        "node_with_newest_database": "wish=options",
        "record_discarded_databases": "wish=options",
        "unreadable_data_finding": "wish=options",
    },
    "diagnosis.rules.runs": {"open_run_finding": "able=can_finish"},
    "diagnosis.verification": {
        "describe_unique_writes": "named=with_key_names",
        "highest_retained_revision": "wish=options",
    },
    "errors": {"OddAnswer.from_format_error": "asked=query"},
    "etcd.integrity": {"build_intact_tree": "found=key_rows", "verify_page_tree": "wanted=wanted_keys"},
    "etcd.replay": {"replay_wal": "applied=on_applied"},
    "etcd.salvage": {"choose_database_for_wal": "rejected=on_rejected"},
    "etcd.seed": {"forge_crc_bytes": "wanted=target_crc", "plan_seeded_segments": "begins=heads"},
    "etcd.stores": {"diff_wal_and_db_members": "forgets=promotions_unsaved"},
    "etcd.symptoms": {"log_predates_start": "started=start_time"},
    "facts": {"mark_permanent_containers": "keeps=run_dirs"},
    "flows.check": {"check_clusters_in_directory": "keep=on_report reach=connect"},
    "flows.hosts": {"format_ssh_settings": "reached=host_targets", "ssh_settings_document": "reached=host_targets"},
    "flows.last_checks": {"await_and_check_kubernetes": "last=last_survey"},
    "flows.new_hosts": {
        "DefinitionFinder.build_definitions": "seats=members",
        "collect_definition_needs": "made=host_definitions",
        "require_files_and_images": "made=host_definitions",
    },
    "flows.offline": {
        "conclude_saved_survey": "wish=options",
        "diagnose_saved_survey": "wish=options",
        "plan_from_saved_survey": "wish=options",
    },
    "flows.recovery.flow": {
        "build_report_if_healthy": "means=env",
        "recover": "means=env wish=options",
        "refuse_if_cluster_went_back": "again=later_survey",
        "refuse_if_plan_changed": "again=fresh_survey fresh=fresh_plan",
        "remove_stale_locks": "means=env",
        "require_same_as_saved_plan": "agreed=saved_plan",
    },
    "flows.recovery.observe": {
        "RecoverEnvironment": "memory=cache",
        "check_and_conclude": "wish=options",
        "collect_snapshot_advice": "means=env",
        "measure_link_if_data_is_large": "means=env",
        "merge_dead_hosts": "wish=options",
        "plan_from_diagnosis": "wish=options",
        "read_survivor_work_dir": "means=env wish=options",
        "reconcile_with_earlier_runs": "wish=options",
        "survey_and_plan": "means=env wish=options",
        "survey_for_recovery": "memory=cache wish=options",
        "survey_until_settled": "memory=cache",
    },
    "flows.recovery.run": {
        "RecoveryRun.classify_outcome": "judgement=verification",
        "RecoveryRun.describe_remaining_work": "seen=latest_survey told=conclusion",
        "RecoveryRun.verify_members": "away=absent_hosts",
        "RecoveryRun.verify_with_retries": "wanted=build_expectation",
        "_exit_code_from_conclusion": "told=conclusion",
        "find_reset_proof": "seen=latest_survey",
    },
    "flows.recovery.single_step": {
        "describe_next_command": "done=finished_steps",
        "find_ready_steps": "wanted=is_wanted",
        "list_step_nodes": "done=steps",
        "run_task_steps": "means=env wish=options",
    },
    "flows.restore.flow": {
        "preview_restore": "means=env wanted=options",
        "restore_snapshot": "means=env wanted=options",
    },
    "flows.restore.observe": {
        "RestorePlanner": "known=tools_by_image_id means=env wanted=options",
        "RestorePlanner.build_definitions_if_no_etcd": "seats=members",
        "RestorePlanner.check_and_make_plan": "situation=inputs",
        "RestorePlanner.collect_encryption_keys": "situation=inputs",
        "RestorePlanner.collect_restore_tools": "situation=inputs",
        "RestorePlanner.dead_hosts_of_open_run": "told=declared_dead",
        "RestorePlanner.etcd_image_for": "situation=inputs",
        "RestorePlanner.probe_restore_tools_in_images": "asked=image_by_target there=image_ids_by_host",
        "RestorePlanner.require_etcd_auth_access": "situation=inputs",
    },
    "flows.restore.run": {
        "RestoreRun": "grip=handle means=env",
        "RestoreRun.block_units_and_replan": "held=hold_stage",
        "RestoreRun.run_stages": "held=hold_stage",
    },
    "flows.salvage": {
        "check_data_files_for_damage": "memory=cache wish=options",
        "check_files_and_compare_hashes": "memory=cache wish=options",
        "precheck_databases": "memory=cache",
    },
    "flows.session": {
        "Flow.apply_plan": "grip=handle",
        "lock_nodes": "means=env memory=cache",
        "open_run_journal": "begun=begin_fields stopped=outcome_on_error",
        "raise_held_if_run_is_active": "means=env",
        "run_flow": "means=env",
    },
    "flows.undelete.flow": {"undelete_keys": "means=env"},
    "flows.undo.cleanup": {"delete_run_backups": "accepted=accepted_loss means=env wanted=run_name"},
    "flows.undo.flow": {"undo_run": "accepted=accepted_loss means=env wanted=run_name"},
    "inventory.draft": {
        "renamed_host_notes": "given=original_name",
        "sanitize_cluster_name": "given=original_name",
        "sanitize_name": "otherwise=fallback",
    },
    "inventory.spelling": {
        "find_closest_word": "meant=candidates",
        "ignored_key_note": "meant=candidates",
        "likely_typo_notes": "matters=relevant_keys",
    },
    "kubernetes.object_lookup": {"find_object_key": "typed=requested_name"},
    "kubernetes.objects": {"ObjectName.matches_kubectl_name": "typed=requested_name"},
    "lab.drill": {"run_drill": "keep=leave_running"},
    "lab.kubelet": {
        "delete_exited_container": "identity=container_id",
        "stop_and_remove_container": "identity=container_id",
    },
    "lab.practice": {"run_practice_drill": "give=run_shell judge=list_problems keep=leave_running"},
    "lab.system": {"find_processes_by_env": "start=prefix", "wait_for_loop_detach": "patience=timeout"},
    "lab.workload": {"verify_kubernetes": "patience=timeout"},
    "language": {"detect_language": "words=argv"},
    "language.layout": {"wrap_wide_text": "first=first_indent then=next_indent"},
    "planning.conclusion": {
        "check_remedy_by_planning": "wish=options",
        "conclude_from_diagnosis": "wish=options",
        "diagnose_and_verify": "wish=options",
        "standalone_next_advice": "found=conclusion",
    },
    "planning.context": {"PlanContext": "handed_over=switched_over"},
    "planning.ending": {
        "describe_stopped_run": "last=final_state",
        "installer_follow_up_advice": "first=first_survey last=last_survey",
        "missing_hosts_advice": "first=first_survey last=last_survey",
    },
    "planning.guards": {"blocking_finding": "touched=steps"},
    "planning.instances": {"plan_start_own_instance": "afresh=restart called=candidate"},
    "planning.recovery.agreement": {
        "require_plan_still_holds": "agreed=confirmed_plan fresh=new_plan judged=new_choice"
    },
    "planning.recovery.join": {
        "image_id_of": "chief=node",
        "plan_joiner_preparation": "keeps_data=retains_data",
        "switch_to_own_instances_stage": "joined=hosts",
    },
    "planning.recovery.methods.reseed_preflight": {
        "ReseedSpec.seed_for": "heir=target",
        "build_reseed_spec": "wish=options without=excluded_hosts",
        "max_seed_bytes": "chief=survivor",
    },
    "planning.recovery.methods.selection": {
        "choose_reseed_or_reset": "reseeding=reseed ways=estimates wish=options within=distribution"
    },
    "planning.recovery.planner": {"build_plan": "seen=full_survey", "make_plan": "wish=options"},
    "planning.restore.inputs": {
        "are_members_unknown": "seats=cluster_members",
        "has_restore_moved_data": "situation=inputs",
        "is_from_other_cluster": "situation=inputs",
    },
    "planning.restore.new_hosts": {
        "data_and_wal_dirs_by_host": "made=definitions",
        "definitions_from_rke_settings": "seats=members",
        "definitions_from_templates": "seats=members",
    },
    "planning.restore.planner": {"make_restore_plan": "situation=inputs"},
    "planning.restore.preflight": {
        "check_encryption_keys": "situation=inputs",
        "require_compatible_snapshot": "situation=inputs",
        "require_old_cluster_down": "situation=inputs",
    },
    "planning.undelete.history_listing": {"build_deletion_listing": "begun=terminating found=deletions"},
    "planning.undelete.planner": {"UndeletePlan.value_to_write": "now=live_value"},
    "planning.undo.clean": {
        "refuse_any_unaccepted_loss": "accepted=accepted_loss",
        "refuse_unaccepted_loss": "accepted=accepted_loss",
    },
    "planning.undo.planner": {"is_started_since_run": "keep=run_dir", "make_undo_plan": "later=later_runs"},
    "planning.undo.safety": {
        "measure_restore_undo": "kept=run_dirs",
        "refuse_auto_remove_container": "keep=run_dir",
        "refuse_partial_undo": "todo=nodes_to_undo",
    },
    "planning.undo.start_order": {"decide_start_order": "todo=nodes_to_undo"},
    "planning.units": {
        "Units": "keeps_serving=stays_available",
        "build_fence_targets": "keeps_serving=stays_available",
    },
    "records.documents": {
        "checks_document": "judgement=verification",
        "excluded_host_document": "found=exclusion",
        "verification_document": "judgement=verification",
    },
    "remote.conversation": {
        "container_root_shell_error": "said=output",
        "no_shell_error": "said=output",
        "shell_start_error": "said=output",
        "sudo_failed_error": "said=output",
    },
    "remote.credentials": {"is_boot_message": "said=message"},
    "remote.failures": {
        "expired_password_error": "said=output",
        "is_password_expired": "said=output",
        "no_banner_error": "said=proxy_output",
        "unreachable_error": "said=proxy_output",
    },
    "remote.known_hosts": {"Trust.find_revoked_fingerprint": "shown=key_fingerprint"},
    "remote.openssh_errors": {
        "has_too_many_auth_failures": "said=stderr",
        "is_host_key_failure": "said=stderr",
        "is_refused_session": "said=stderr",
        "offers_password": "said=stderr",
        "parse_server_host_key": "said=stderr",
        "parse_ssh_error": "said=stderr",
    },
    "report.checks": {"print_check_report": "whole=verbose"},
    "report.confirmation": {
        "build_consequence_rows": "whole=verbose",
        "build_restore_summary": "whole=verbose",
        "print_summary": "whole=verbose",
    },
    "report.console": {
        "print_recovery_report": "whole=verbose",
        "print_stage": "part=stage",
        "print_stage_title": "part=stage",
        "print_verification": "whole=verbose",
        "print_verification_checks": "judgement=verification",
    },
    "report.diagnosis": {"print_diagnosis": "whole=verbose", "print_plan_for_confirmation": "whole=verbose"},
    "report.history": {
        "print_history": "whole=verbose",
        "print_undelete_plan": "whole=verbose",
        "print_undelete_result": "whole=verbose",
        "print_versions": "whole=verbose",
    },
    "report.revision": {"summarize_revision_change": "whole=verbose"},
    "report.snapshots": {"print_catalogue": "whole=verbose", "print_restore_result": "whole=verbose"},
    "report.waits": {"Wait": "told=was_reported"},
    "runtime.base": {
        "Instances.fence": "keep_as=backup_name",
        "Instances.remove_trials": "keep_root=backup_root",
        "ManualCommands.when_mute": "said=error_output",
    },
    "runtime.containers": {
        "ContainerManualCommands.when_mute": "said=error_output",
        "Containers.fence": "keep_as=backup_name",
        "Containers.remove_trials": "keep_root=backup_root",
    },
    "runtime.distributions": {"read_distribution_server": "own=distribution running=running_server_dir"},
    "runtime.manual": {
        "cancel_downgrade": "hand=manual_commands",
        "copy_out": "hand=manual_commands",
        "delete_prefix": "hand=manual_commands",
        "pull_image": "hand=manual_commands",
        "remove_instance_command": "armed=has_autostart hand=manual_commands",
        "rename_instances_command": "hand=manual_commands",
        "set_autostart": "hand=manual_commands",
        "start_instance_command": "hand=manual_commands",
        "stop_and_rename_command": "hand=manual_commands",
        "stop_instance_command": "for_good=disable_autostart hand=manual_commands",
        "swap_rancher_for_plain_etcd": "hand=manual_commands",
        "switch_back_to_rancher": "hand=manual_commands",
        "toggle_cron_lines": "off=disable_pattern",
        "update_peer_urls_command": "hand=manual_commands",
    },
    "runtime.one_cluster": {"identify_cluster": "pinned=hosts_with_own_name"},
    "runtime.static_pod": {
        "PodManualCommands.when_mute": "said=error_output",
        "StaticPods.fence": "keep_as=backup_name",
        "StaticPods.remove_trials": "keep_root=backup_root",
    },
    "runtime.systemd": {
        "ServiceManualCommands.when_mute": "said=error_output",
        "Systemd.fence": "keep_as=backup_name",
        "Systemd.remove_trials": "keep_root=backup_root",
    },
    "snapshots.advice": {
        "add_snapshot_finding": "look=load_catalogue",
        "check_snapshots_for_diagnosis": "memory=cache",
        "list_latest_snapshots": "memory=cache",
    },
    "snapshots.fuller": {"probe_snapshots_ahead": "memory=cache"},
    "snapshots.listing": {
        "list_snapshots": "memory=cache",
        "list_snapshots_at_path": "wanted=name_or_path",
        "resolve_local_file": "wanted=name_or_path",
        "snapshot_name_from_path": "wanted=name_or_path",
    },
    "snapshots.prune": {
        "plan_pruning": "keep=retain_count keep_for=retain_seconds",
        "select_expired_snapshots": "keep=retain_count keep_for=retain_seconds",
        "select_expired_uploads": "keep=retain_count keep_for=retain_seconds",
    },
    "snapshots.save": {
        "choose_source_member": "named=member_name",
        "upload_to_bucket": "packed=zip_path",
        "upload_to_nodes": "packed=zip_path",
        "verify_snapshot_zip": "packed=zip_path",
    },
    "snapshots.schedule": {"install_node_schedule": "wanted=settings", "install_schedules": "wanted=settings"},
    "snapshots.store": {"HostStore": "memory=cache"},
    "snapshots.transfer": {
        "extract_and_inspect_db": "plain=db_path",
        "require_restorable": "found=obtained",
        "with_content": "found=copy",
    },
    "steps.base": {"build_explanation": "did=sent_actions"},
    "steps.labels": {"list_step_classes": "of=base"},
    "survey.cache": {"ReadCache.cached_facts_if_unchanged": "apart=wal_dir"},
    "survey.collect": {"start_background_survey": "memory=cache", "take_survey": "memory=cache"},
    "survey.data_files": {"first_data_probes": "memory=cache", "read_wal_and_database": "memory=cache"},
    "survey.node": {
        "probes_to_prefetch": "places=data_and_wal_dirs",
        "read_instances": "memory=cache",
        "read_member": "memory=cache places=data_and_wal_dirs",
    },
    "survey.reader": {
        "NodeReader.catch_parse_problem": "asked=query_name named=prefix_name",
        "file_time_probes": "apart=wal_dir",
    },
    "survey.status": {"collect_etcd_status": "asked=probe"},
    "survey.verify": {
        "collect_member_hashes": "memory=cache",
        "prepare_verification_batch": "memory=cache",
        "verify_cluster": "memory=cache seen=fresh_survey",
    },
    "survivor.accounting": {
        "find_unaccounted_voters": "known=members wish=options",
        "find_unqueried_quorum": "known=members",
        "members_to_account_for": "known=members wish=options",
        "running_voter_hosts": "known=members",
    },
    "survivor.candidates": {
        "disqualify_ineligible_logs": "possible=electorates ranked=candidates",
        "disqualify_voters_with_data_loss": "everybody=all_logs known=committed voting=voter_logs",
        "removed_hosts_with_writes": "everybody=all_logs possible=electorates",
    },
    "survivor.evidence": {
        "build_survivor_candidates": "wish=options",
        "choose_survivor_and_assess_loss": "anew=rebootstrapped known=members wish=options",
    },
    "survivor.loss": {"possible_loss_sentences": "known=members"},
    "survivor.startable": {"find_startable_hosts": "aside=excluded_hosts known=members wish=options"},
    "systemd.rewrite": {"with_argv_and_env": "made=container"},
    "tasks": {"run_fleetrecover": "then=next_task"},
    "util.text": {"join_host_messages": "said=messages"},
}

# {module: {function: the arguments of `_compat.old_arguments`}}
ADAPTED: dict[str, dict[str, tuple[str, tuple[int, type] | None]]] = {
    "commands.base": {"Probe": ("probe", None)},
    "etcd.config": {"EtcdCommand.from_spec": ("of_spec", None), "EtcdConfig.from_spec": ("of_spec", None)},
    "etcd.log": {"Log": ("log", (18, frozenset))},
    "lab.fleet": {"HostStatus": ("host_status", None)},
    "remote.retry": {"Policy": ("policy", None)},
    "survey.cache": {"ReadCache": ("read_cache", None)},
}
