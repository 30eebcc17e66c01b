"""Where the released functions, classes and constants are now. `_compat.py` serves them from their old modules.

Add an entry when you move or rename a released name. `tests/compat` names every one that is missing.
"""

# {old module: {present module: "name old_name=new_name ..."}}
MOVED: dict[str, dict[str, str]] = {
    "answers": {"util.parsing": "LARGEST LAST_MOMENT LOG T json_object load_json moment understood unzipped whole"},
    "apply": {
        "_legacy.appliers": "Applier",
        "apply.driver": "member_with",
        "apply.events": "Events",
        "apply.instances": "reason_of",
        "apply.start": "let_go",
        "apply.waiting": "T",
        "limits": (
            "HEALTH_TIMEOUT=HEALTHY JOIN_TIMEOUT=JOINED PATIENCE=TELL_AGAIN QUARANTINE_TIMEOUT=QUARANTINE "
            "SETTLE_SECONDS=SETTLE"
        ),
    },
    "apply.applier": {"_legacy.appliers": "Applier", "apply.start": "let_go"},
    "apply.asking": {
        "_legacy.appliers": "Asking=Applier",
        "apply.driver": "member_with",
        "apply.instances": "SAID_LINES reason_of",
        "apply.waiting": "T",
    },
    "apply.driver": {"apply.events": "Events"},
    "apply.lane": {"apply.driver": "NOT_BEGUN finish in_one_go together walk"},
    "apply.membership": {"_legacy.appliers": "Membership=Applier"},
    "checking": {"flows.check": "AT_ONCE Cluster=ClusterRow NEWEST check check_many observe row_of worst"},
    "checks.alarms": {"checks.table": "CHECK=ALARMS"},
    "checks.autostart": {"checks.table": "CHECK=AUTOSTART"},
    "checks.certificates": {"checks.table": "CHECK=CERTIFICATES"},
    "checks.clock": {"checks.table": "CHECK=CLOCK"},
    "checks.managers": {"checks.supervisors": "BY CHECK CODES find"},
    "checks.ports": {"checks.table": "CHECK=PORTS"},
    "checks.space": {"checks.table": "CHECK=SPACE"},
    "cli": {
        "cli.context": (
            "Settings=GlobalOptions ask confirmer connected means=environment planned print_json reached=open_fleet "
            "say say_wait settings show_odd_answers"
        ),
        "cli.params": (
            "Binaries Dead From Interactive Method Seed Survivor WorkDir WritableFirst Yes wish_of=recover_options"
        ),
        "cli.root": "USAGE_ERROR app command_of fail hoist main options run",
        "cli.subcommands.drill": "drill practise",
        "cli.subcommands.recovery": "diagnose plan recover step survey tried verify",
        "cli.subcommands.runs": "runs",
        "cli.subcommands.tools": "inspect run_config",
    },
    "cli_check": {"cli.subcommands.check": "AllIn READABLE Textfile WithoutHost app check"},
    "cli_group": {"cli.group": "EXAMPLES Group=CommandGroup epilog first_sentence part spared"},
    "cli_hosts": {"cli.subcommands.hosts": "app hosts"},
    "cli_init": {"cli.subcommands.init": "FILE_ENDS TARGET app init not_reached"},
    "cli_manual": {"_legacy.cli": "completion=print_completion manual_=print_manual", "cli.subcommands.manual": "app"},
    "cli_runs": {"cli.subcommands.runs": "AcceptLoss MaybeRun Run app clean report undo"},
    "cli_snapshot": {
        "cli.subcommands.snapshot": (
            "Local app list_ named_too progress prune restore save schedule seconds status unschedule"
        )
    },
    "cli_support": {"cli.subcommands.support": "app support"},
    "codec": {"util.codec": "DEPTH Malformed TYPE VALUES decode encode hints_of"},
    "commands.actions": {
        "commands.containers": (
            "fence load_image put_container_back record_containers remove_container remove_kept_container "
            "save_image set_restart_policy start_existing start_original stop_container"
        )
    },
    "commands.election": {"commands.election": "Candidate=ElectionCandidate"},
    "commands.evidence": {"limits": "PORT_TIMEOUT=PORT"},
    "commands.login_shell": {"commands.login_shell": "Offer=RootAccess"},
    "commands.managers": {"commands.supervisors": "ENGINES MARK MOST_LINES MOST_UNITS PLACES PROPERTIES starters"},
    "commands.probes": {
        "commands.containers": "cli_version container_logs container_state containers engine_info has_image images",
        "commands.inspect": "restart_policy",
        "etcd.local": "MAX_SEGMENT",
    },
    "commands.snapshots": {
        "_legacy.values": "SYNC",
        "commands.restore": (
            "Identity=RestoredIdentity Neighbour=Dependent ON_HOST RestoreState Tool=RestoreTool adopt_restored "
            "boot_proof neighbours remove_part restore_into restore_state restore_tool start_neighbours "
            "stop_neighbours trial_flags write_note"
        ),
        "commands.schedule": (
            "CRON LOOP PREFIX SYSTEMD Schedule SchedulePaths ScheduleStatus UNIT install_schedule remove_schedule "
            "schedule_script schedule_status scheduler systemd_units"
        ),
    },
    "decide": {},
    "decide.absent": {"diagnosis.advice": "model_for no_container"},
    "decide.accounted": {
        "diagnosis.rules.reachability": "mute_finding=unresponsive_finding",
        "survivor.accounting": "accountable running=running_voters unaccounted unasked=unqueried_quorum",
    },
    "decide.agreement": {"planning.agreement": "check_agreement"},
    "decide.alarms": {"diagnosis.advice": "alarm_advice"},
    "decide.aside": {"planning.units": "aside_targets"},
    "decide.away": {
        "diagnosis.rules.reachability": (
            "Again away_finding=unaccounted_finding cause keeps_others_out=disconnected_voter_advice "
            "missed=unreachable_member_finding outside=unreachable_host_finding "
            "silent_survivor=unreachable_survivor_finding"
        )
    },
    "decide.barriers": {
        "_legacy.findings": "AUTH AUTO_REMOVE HALF_UNDONE OTHER_NAME",
        "diagnosis.diagnose": "barriers",
        "diagnosis.finding": "forbidding",
        "diagnosis.rules.instances": "auto_remove",
        "diagnosis.rules.runs": "RunNamed half_undone=interrupted_undo_finding",
    },
    "decide.basis": {"planning.fingerprint": "Basis basis differences fingerprint"},
    "decide.by_hand": {
        "diagnosis.advice": (
            "by_etcdctl on_host on_hosts put_back=undo_first_advice set_aside to_give_url to_restore to_stop"
        )
    },
    "decide.candidates": {
        "cluster.logs": "blank=has_no_writes newborn=is_bootstrap_only writes_beyond=has_extra_writes",
        "survivor.candidates": (
            "Aside=Disqualified Candidate FORGETFUL=LAST_RESORT_CODES LOG_LOST forgetful=voters_with_data_loss "
            "is_voter lived_on=removed_with_writes rank set_aside=disqualify"
        ),
    },
    "decide.certificates": {
        "cluster.certificates": "files_missing read_certificate",
        "diagnosis.rules.certificates": (
            "EXPIRED RENEW file_findings nobody_let_in=expired_quorum_finding start_blocked_by_files "
            "validity=validity_findings"
        ),
    },
    "decide.chosen": {
        "diagnosis.rules.replicas": "SKIPPING choice_findings",
        "survivor.evidence": "beside_a_reset=discount_earlier_runs choose",
    },
    "decide.conclusion": {
        "planning.conclusion": (
            "CONTENT Conclusion absent=non_voters by_hand combine conclude fewer=reduced_cluster_advice what_next"
        )
    },
    "decide.dead": {
        "cluster.declared_dead": (
            "ANSWERED=SSH_RESPONDED answers=ssh_responds living_dead=dead_but_responding resolved "
            "word_for=dead_argument_for"
        ),
        "diagnosis.rules.reachability": "check_wish=validate_options entries refuse_living_dead",
    },
    "decide.diagnosis": {
        "cluster.histories": "MOVING=FOLLOWER_SLACK",
        "cluster.interrupted": "close_stale",
        "cluster.members": "live_seats",
        "cluster.options": "Remedy Wish=RecoverOptions",
        "cluster.runs": "OpenRun=ActiveRun find_open_run",
        "diagnosis.diagnose": "cluster_ids diagnose",
        "diagnosis.finding": "Finding Severity ranked",
        "diagnosis.result": "Diagnosis Verdict",
        "diagnosis.rules.reachability": "check_wish=validate_options",
        "survivor.accounting": "unaccounted unasked=unqueried_quorum",
        "survivor.evidence": "candidates_of may_be_electing",
        "survivor.startable": "startable",
    },
    "decide.election": {
        "planning.election": (
            "SHARED=HOST_NETWORKS alone=sole_candidate candidate=election_candidate electable=most_up_to_date"
        )
    },
    "decide.electorates": {
        "cluster.logs": "lacks=lacks_entry",
        "survivor.electorates": (
            "Decided=Committed Electorates MOST_CHANGES=MAX_CHANGES YOUNG=MAX_UNAPPLIED before_last_change "
            "decided=combined_commit electorates last_certain"
        ),
    },
    "decide.emptied": {"diagnosis.rules.histories": "EMPTY LESS emptied=wiped_cluster_finding"},
    "decide.evidence": {"survivor.evidence": "candidates_of known_seats=known_members may_be_electing"},
    "decide.excluded": {"planning.conclusion": "Excluded excluded"},
    "decide.explain": {"steps.base": "Explained"},
    "decide.feasible": {"planning.conclusion": "LEFT_OUT REFUSED feasible left_out refused sober=without_promises"},
    "decide.finding": {"_legacy.findings": "said_again", "diagnosis.finding": "Finding Severity ranked"},
    "decide.host_names": {"cluster.host_names": "as_called_here=with_local_host_names naming_of"},
    "decide.in_place": {"cluster.run_data": "adopted evidence_moved=backup_is_evidence moved_by=evidence_backup"},
    "decide.joining": {
        "_legacy.planners": "Joining",
        "planning.join": "LEARNERS=LEARNERS_SINCE chief_image=image_id_of",
    },
    "decide.kept": {
        "cluster.lineage": "Ahead=BackupLead ahead_of_serving is_original kept_parts=backups_of",
        "diagnosis.data_advice": "left_by_runs=backup_advice",
        "planning.clean": "Loss=AcceptedLoss check_kept",
    },
    "decide.last_look": {"survey.verify": "reads_all"},
    "decide.leaders": {
        "cluster.leaders": (
            "DEFAULT_ELECTION LONGEST_ELECTION election_timeout followers has_just_gone=leader_just_stopped leading"
        ),
        "diagnosis.rules.members": "led_finding=leader_finding other_quorum",
    },
    "decide.leftovers": {"cluster.instances": "TRIAL leftovers"},
    "decide.loss": {
        "survivor.loss": "MIN_SPAN entries_per_second last_entry last_sign=last_seen may_miss",
        "util.timestamps": "iso seconds",
    },
    "decide.managers": {
        "cluster.supervisors": (
            "cannot_hold held_by_others=supervised_elsewhere made_anew=recreated_by_unit makers_of=recreating_units "
            "manager_of own_units"
        ),
        "diagnosis.advice": "by_unit",
        "diagnosis.rules.supervisors": "UNIT_HELD manager_finding manager_findings unit_findings",
    },
    "decide.membership": {
        "cluster.members": (
            "PEER_PORT Seat=ClusterMember addresses_of following=is_following_learner homes_of=voter_hosts "
            "host_of_url logs_needed member_name own_id peer_addresses port_of_url quorum seats=locate_members "
            "seats_of=members_of seats_of_list=members_of_list voting"
        )
    },
    "decide.method": {
        "planning.methods.estimates": "SMALL",
        "planning.methods.registry": "METHODS",
        "planning.methods.reseed_preflight": "told=join_reasons",
        "planning.methods.selection": "method_of",
        "planning.plan": "Method",
    },
    "decide.moments": {"util.timestamps": "iso seconds"},
    "decide.node_findings": {"diagnosis.rules.instances": "leftover_findings node_findings"},
    "decide.open_run": {
        "cluster.interrupted": "close_stale superseded",
        "cluster.runs": "find_open_run",
        "diagnosis.rules.runs": "restore_open run_finding stale_findings",
    },
    "decide.own": {
        "cluster.instances": (
            "called files_on_host noun_for own_container own_name own_of standing_container=named_container "
            "unclear=ambiguous_instances wanted_name"
        )
    },
    "decide.partings": {
        "_legacy.replicas": "is_reset",
        "cluster.lineage": (
            "Parting=ForkPoint begun_anew_since=rebootstrapped_since forgotten=unrecorded_resets "
            "had_more=reset_that_lost_writes had_no_more=reset_kept_all_writes last_written_term "
            "partings=fork_points"
        ),
    },
    "decide.placement": {
        "cluster.placement": (
            "Change=PeerUrlChange Misplaced=MisplacedMember can_elect changes detour=temporary_url displaced "
            "misplaced on_a_detour=are_temporary_urls wanted_urls"
        ),
        "diagnosis.rules.members": "misplaced_finding",
    },
    "decide.plan": {
        "_legacy.planners": "Maker check_plan",
        "cluster.instances": "true_policy=original_restart_policy",
        "commands.paths": "DEFAULT_DATA",
        "planning.fingerprint": "fingerprint",
        "planning.plan": "Plan",
        "planning.planner": "made_like=definition_like make_plan",
        "planning.space": "JOIN_MARGIN SPACE_MARGIN",
    },
    "decide.policies": {
        "cluster.instances": "policy_to_give=replacement_restart_policy true_policy=original_restart_policy",
        "diagnosis.verification": "expectation whole_fleet",
    },
    "decide.quorum_lost": {"diagnosis.quorum_lost": "without_quorum"},
    "decide.quorum_stands": {"cluster.members": "live_seats", "diagnosis.quorum_held": "with_quorum"},
    "decide.recovering": {"_legacy.planners": "Recovering"},
    "decide.regrown": {
        "cluster.interrupted": (
            "Regrown=PostResetMembership heirs=seeded_nodes inherited=seeds_outlive_survivor "
            "regrown=post_reset_membership replaced=survivor_replaced undone_and_lost=survivor_lost_after_undo"
        ),
        "cluster.run_data": "adopted",
        "diagnosis.data_advice": "undo_without without_survivor",
    },
    "decide.renamed": {"cluster.instances": "in_place renamed"},
    "decide.repairing": {"_legacy.planners": "Repairing"},
    "decide.reseed": {
        "cluster.versions": "version_of",
        "planning.methods.reseed_preflight": (
            "FROM_DATABASE GROWTH=DB_GROWTH HIGHEST_TERM Heir=SeedTarget Refusal Reseeding=ReseedSpec "
            "SPARE=WAL_SEGMENT TRIED=TESTED_VERSIONS need=seed_size new_term reseeding=specify_reseed "
            "size_of=wal_bytes_used"
        ),
    },
    "decide.reseed_plan": {
        "_legacy.planners": "ReseedStages",
        "planning.methods.reseed": "COMMON=BUILTIN_NETWORKS FIRST FOLLOW REST refuse=reseed_error",
        "planning.methods.reseed_invariants": "check_reseed",
    },
    "decide.resetting": {"_legacy.planners": "Resetting"},
    "decide.restore": {
        "_legacy.planners": "RestoreMaker",
        "cluster.bumps": "BUMP",
        "diagnosis.rules.runs": "restore_under_way",
        "planning.restore": "check_restore fingerprint make_restore_plan under_way",
        "planning.restore_inputs": (
            "Chosen=ChosenSnapshot KIND RestorePlan Situation=RestoreInputs is_of_another=is_from_other_cluster"
        ),
        "planning.restore_preflight": "check_accounted check_matches",
        "steps": "AdoptRestored NoteRestore RestoreData SendSnapshot StartNew TrialBoot",
        "steps.snapshots": "trial_identity",
    },
    "decide.restored_members": {"_legacy.planners": "RestoredMembers"},
    "decide.restores": {
        "_legacy.replicas": "beyond_served",
        "cluster.lineage": "Reach=Position raised=revision_bump restores=restore_records",
    },
    "decide.resume": {"diagnosis.quorum_lost": "resume"},
    "decide.returned": {
        "cluster.returned": "Returned=ReturnedMember armed=may_start old_quorum returned_members split=split_brain"
    },
    "decide.richer": {
        "diagnosis.data_advice": "restored=restore_database_advice",
        "diagnosis.rules.replicas": (
            "CODE=MORE_DATA best_database beyond_choice=ahead_of_survivor_finding beyond_pinned=ahead_of_run_finding"
        ),
    },
    "decide.rights": {
        "diagnosis.advice": (
            "ROOT engine_advice lacking=missing_permission refuse refuse_without_rights "
            "to_add=permission_advice_for what_to_add=permission_advice"
        )
    },
    "decide.room": {"_legacy.planners": "Room", "planning.space": "JOIN_MARGIN SPACE_MARGIN"},
    "decide.run_names": {"util.run_names": "ENOUGH=MIN_SUFFIX LAST NEAREST match_run nearest"},
    "decide.same_machine": {"diagnosis.rules.histories": "Sign same_machine"},
    "decide.seen": {
        "cluster.histories": "Seen=SeenRevision best_at_rest=highest_stopped_revision given_up=discarded_by_run",
        "diagnosis.verification": "best_seen",
    },
    "decide.sides": {
        "_legacy.replicas": (
            "cluster_of contradict exclude=diverged never_written=is_empty revision_of revisions_fall surely_empty"
        ),
        "cluster.histories": (
            "MOVING=FOLLOWER_SLACK Side=History ahead=possibly_ahead as_they_serve=serving_nodes "
            "best_side=best_history beyond=ahead_of_cluster by_cluster empty_and_apart=is_empty_but_diverged "
            "given_up_for=discarded_for_survivor histories"
        ),
        "cluster.replica": "begun_anew=rebootstrapped",
        "cluster.run_data": "lies_aside=read_from_backup",
        "diagnosis.data_advice": "go_on_from=continue_from_advice move_away way_out=conflict_advice",
        "diagnosis.rules.histories": (
            "beyond_finding=ahead_of_cluster_finding histories_told=describe_histories two_clusters two_histories"
        ),
    },
    "decide.site": {"_legacy.planners": "Site"},
    "decide.situation": {
        "cluster.bumps": "BUMP",
        "planning.restore_inputs": (
            "Chosen=ChosenSnapshot KIND RestorePlan Situation=RestoreInputs is_of_another=is_from_other_cluster"
        ),
    },
    "decide.startable": {
        "diagnosis.quorum_lost": "blocked_by_files waits_for_files",
        "survivor.startable": "startable",
    },
    "decide.steps": {
        "facts": "RESTORE",
        "steps": (
            "AddMember Adopt AwaitQuorum CheckFiles CloseEarlier CopyData EnsureImage Fence FenceTarget FinishRun "
            "Join KeepData KeepElsewhere OpenRun ProbeReflink Promote Quarantine ROLLING RaiseCommit RemoveMember "
            "RestorePolicy Stage StartNeighbours StartOriginal StartRebuilt Step StopNeighbours stage"
        ),
    },
    "decide.surroundings": {
        "diagnosis.rules.certificates": "SOON",
        "diagnosis.rules.hosts": "CLOCK_ERROR CLOCK_WARNING SPACE_MARGIN surroundings=host_findings",
        "etcd.bbolt": "ALARMS",
    },
    "decide.survivor": {
        "cluster.logs": "newborn=is_bootstrap_only",
        "survivor.candidates": "Aside=Disqualified Candidate is_voter rank",
        "survivor.choice": "CONDITION Choice NoChoice ProofKind certainly_unacknowledged choose_survivor",
        "survivor.electorates": "Electorates electorates",
    },
    "decide.taken_back": {
        "cluster.lineage": "Change=UndoChange change_by=undo_change",
        "cluster.run_data": "moves",
        "planning.undo_start_order": "Starting=StartOrder who_starts",
    },
    "decide.times": {
        "planning.methods.estimates": (
            "DISK JOINED=JOIN_SECONDS NETWORK RESEEDED=RESEED_SECONDS RESET=RESET_SECONDS Times=TimeEstimate "
            "Ways=TimeEstimates"
        )
    },
    "decide.undo": {
        "_legacy.replicas": "only_names",
        "cluster.runs": "NODES closed_runs find_run kind_of",
        "commands.paths": "DEFAULT_DATA",
        "planning.clean": "CleanPlan make_clean",
        "planning.undo": "UndoPlan make_undo remains started",
        "steps": "MarkUndone PutContainerBack PutDataBack RemoveKept RemoveOurs RemoveRun StartStopped",
    },
    "decide.units": {
        "cluster.supervisors": "made_by_unit names_of units_of",
        "planning.units": "HOLD RELEASE TOUCHING Units Where unheld",
    },
    "decide.unlogged": {
        "_legacy.replicas": "behind_its_database unlogged",
        "diagnosis.data_advice": "KEEP everybody_from_it=save_and_restore_advice",
        "diagnosis.rules.replicas": "applies_nothing=restarted_wal_finding unlogged_finding",
    },
    "decide.unread": {
        "cluster.replica": "without_database",
        "diagnosis.data_advice": "made_anew=rebuild_database_advice",
        "diagnosis.rules.replicas": "CODE LOOKED_AT unread_finding",
    },
    "decide.untouchable": {
        "diagnosis.rules.instances": (
            "OTHER_RUNTIME UNWRITABLE WAL_APART WHICH WRAPPED forbidden node_kinds=unmanageable_findings "
            "unclear_finding=ambiguous_instance_findings"
        ),
        "planning.guards": "refusal=blocking_finding",
    },
    "decide.upgrade": {
        "cluster.versions": "running_version",
        "diagnosis.rules.versions": (
            "CURES FIRST GHOST KINDS LEARNER MISSING MOVED PROMOTES READS V2_ENTRIES V2_KEYS upgrade_findings"
        ),
    },
    "decide.verdict": {"diagnosis.verification": "Check=CheckResult Expectation Hashes Judgement=Verification judge"},
    "decide.versions": {
        "_legacy.findings": "DOWNGRADE FLAG IMAGE JOINER",
        "cluster.versions": (
            "GATES GATES_SINCE OLDEST data_version image_version survivor_version unknown_flags wrong_tags"
        ),
        "diagnosis.rules.versions": "begun_from=recheck_for_survivor version_barriers",
    },
    "decide.words": {
        "cluster.options": "AUTO Remedy Wish=RecoverOptions",
        "cluster.runs": "OpenRun=ActiveRun",
        "diagnosis.result": "Diagnosis Verdict blocked",
        "diagnosis.rules.runs": "restore_under_way",
    },
    "docker.etcd_config": {
        "_legacy.values": "etcdctl_tls settings",
        "docker.spec": "host_path",
        "etcd.config": (
            "EtcdCommand EtcdConfig Flag TlsFiles client_endpoint is_true parse_cluster show_cluster variable"
        ),
    },
    "docker.options": {"docker.options": "Kind=FieldKind"},
    "docker.spec": {"docker.inspect": "from_inspect"},
    "docker.values": {"util.text": "clean_path inside words"},
    "drafts": {},
    "drafts.ansible": {
        "inventory.ansible.convert": (
            "ANSIBLES_OWN BASTION GROUP MATTERS MOST_TURNS NO_SSH PASSWORDS SSH_ARGUMENTS SUDO_PASSWORDS YES "
            "from_groups"
        )
    },
    "drafts.ansible_files": {
        "inventory.ansible.files": "IGNORED MAX_BYTES MOST_FILES VAULT YAML_ENDS read_inventory read_text secret"
    },
    "drafts.ansible_groups": {"inventory.ansible.groups": "Group Groups MOST_HOSTS Variables host_pattern"},
    "drafts.ansible_ini": {"inventory.ansible.ini": "read_ini value_of"},
    "drafts.ansible_tool": {"inventory.ansible.program": "FAILED MOST_BYTES TOOL ask installed"},
    "drafts.ansible_yaml": {"inventory.ansible.yaml": "Loader MOST_DEPTH SECTIONS Vaulted load read_list read_yaml"},
    "drafts.draft": {
        "inventory.draft": "Draft Row=HostRow gateway_of port_of render safe_name shared text_of unique_name"
    },
    "drafts.files": {"inventory.detect": "DOCUMENTS NODES NO_WORD from_path"},
    "drafts.misspelt": {"inventory.spelling": "NEAR VERY_NEAR near_words nearest passed_over unknown_words"},
    "drafts.node": {"inventory.from_node": "from_node"},
    "drafts.rke": {
        "inventory.from_rke": (
            "BASTION CAMEL NODE RKE_CONFIG ROLES SOCKET TOP TOP_OTHERS Table WORDS config_of from_rke get "
            "refuse_rancher"
        )
    },
    "drafts.ssh_words": {
        "inventory.ansible.ssh_options": (
            "HARMLESS NO_CHECK QUIET SshWords=SshOptions WITH_VALUE jump_of_command read_words"
        )
    },
    "drill": {"lab.drill": "Proof=DrillResult Recover Say check_root drill leader_of"},
    "ending": {"util.signals": "HEEDED PREFIX Terminated heed_signals scratch sweep"},
    "facts": {
        "facts": "Hold=Lease Keep=RunDir Pin=RunManifest Sign=LastWrite Starter=Supervisor StarterKind=SupervisorKind"
    },
    "flows.recover": {
        "_legacy.endings": "go_on_or_back once_more rest_to_do",
        "flows.recover": "worth=_describe_data",
        "flows.recover_run": "as_closed as_diagnosed noting=_with_proof proof_of since=_exit_code_after",
    },
    "frozen": {"_legacy.values": "frozen"},
    "hold": {
        "apply.lease": "Holder=LeaseHolder NodeHold=NodeLease born make_holder not_taken surely_dead this_machine",
        "limits": "BEAT_SECONDS=HEARTBEAT WATCH_SECONDS=WATCH",
    },
    "inspecting": {"flows.inspect": "SPARE inspect"},
    "interrupt": {"cli.interrupt": "ASKS Interruption READS listening told"},
    "inventory": {"inventory.loader": "CHOICES DEFAULT ENVIRONMENT SECTIONS SYSTEM find load_fleet parse_fleet places"},
    "journal": {
        "records.journal": "Journal PastRun find_run past_runs read_events runs_document state_directory summary",
        "util.clock": "now",
    },
    "kept": {"survey.kept_data": "Writes look_at_kept"},
    "lab": {"lab.client": "Verdict=WriteAudit"},
    "lab.cli": {"cli.subcommands.lab": "Binaries Name app break_ down render ssh status up", "lab.breaks": "BREAKAGES"},
    "lab.client": {"lab.client": "Verdict=WriteAudit"},
    "lab.fleet": {"lab.hosts": "Progress T silent"},
    "lab.host": {"lab.host": "Identity=HostIdentity"},
    "lab.kinds": {"lab.kinds": "Kind=HostKind"},
    "lab.services": {"lab.services": "Systemd=SystemdHost"},
    "language": {"language": "Told=Translated"},
    "language.catalogue": {"_legacy.language": "Entry=Translation HERE KEYWORDS catalogue read"},
    "language.help": {"cli.help": "CONTEXT KEEP MOST help_is_told=install_help_formatter"},
    "language.layout": {"_legacy.language": "LEAST labelled"},
    "language.reader": {"language.translator": "HAN Reader=Translator WIDE chinese"},
    "manual": {"_legacy.cli": "all_entries completion page", "cli.manpage": "Entry=ManualEntry SHELLS entries"},
    "model": {"model": "Telling=ReportingTransport"},
    "new_inventory": {
        "inventory.ansible.convert": "GROUP",
        "inventory.ansible.files": "MAX_BYTES",
        "inventory.draft": "Draft Row=HostRow render",
        "inventory.from_node": "from_node",
    },
    "offline": {"cli.offline": "diagnose_file plan_file save"},
    "outcome": {"records.results": "Outcome=StepResult Report=RecoveryReport"},
    "plain": {
        "util.text": (
            "by_host clean_path counted dumps harmful inside is_address version_numbers version_text visible words"
        )
    },
    "practice": {
        "lab.practice": (
            "CHANGES Cast KNOWS LOGIN NOTED SCENES Say Scene Score Watch broken drawn hand_over practise prepare "
            "typed_in"
        )
    },
    "reach": {"flows.hosts": "document lines targets"},
    "reading": {
        "survey.reader": (
            "AROUND BESIDE CONTENTS DATA HEAD IMAGES METAS Memory=ReadCache Reader=NodeReader STEADY T VERSION "
            "database_head never_written read_last_writes read_remote_db run stamped"
        )
    },
    "recover": {
        "_legacy.endings": "go_on_or_back once_more rest_to_do",
        "cluster.run_ids": "run_paths",
        "flows.observe": (
            "Confirm Recovery=RecoverEnvironment concluded effective look look_at_work_dir planned refuse "
            "settled_survey survey_for with_runs with_snapshots"
        ),
        "flows.recover": (
            "Planned drop_dead_holds judged nothing_to_do recover refuse_behind refuse_changed refuse_other "
            "worth=_describe_data"
        ),
        "flows.recover_run": "as_closed as_diagnosed noting=_with_proof proof_of since=_exit_code_after",
        "flows.session": "new_run",
    },
    "redact": {"records.redact": "COMMON PUBLIC Redactor changed redacted texts"},
    "remote.bulk": {"remote.config.resolve": "find_client"},
    "remote.config_reader": {"remote.config.parser": "DEFAULTS SYSTEM alike read"},
    "remote.conversation": {"flows.undo": "SLACK", "limits": "DEAD_AFTER=NO_SIGN"},
    "remote.login": {"remote.login": "Offer=OfferedKey"},
    "remote.put_off": {},
    "remote.resolved": {
        "remote.config.resolve": (
            "ENVIRONMENT JumpLoop LISTS NoDump Query Resolved ask_client ask_defaults configured find_client "
            "parse_dump split_paths"
        )
    },
    "remote.script": {"limits": "KILL_GRACE"},
    "remote.settings": {"remote.config.settings": "AGENT DEFAULT_PORT K Once Settings=TargetResolver Target V"},
    "remote.sockets": {"_legacy.values": "DEAD_PEER_MS"},
    "remote.ssh_says": {"remote.openssh_errors": "explain is_host_key is_refused_session shown_key"},
    "remote.tokens": {"remote.config.tokens": "Tokens home login without_tilde"},
    "report.bars": {},
    "report.console": {
        "_legacy.screens": "print_last_word print_outline",
        "planning.conclusion": "what_next",
        "report.diagnosis": "print_diagnosis",
    },
    "report.document": {
        "records.documents": (
            "SCHEMA choice_document container_document diagnosis_document error_document excluded_document "
            "finding_document judgement_document log_document node_document outcome_document plan_document "
            "report_document survey_document"
        )
    },
    "report.files": {
        "records.saved_plan": "Saved=SavedPlan digest plan_text read_plan",
        "util.files": "write_private write_private_bytes",
    },
    "report.fitting": {"report.fit": "BESIDES Cut WHOLE fitting left_out of_findings"},
    "report.judged": {
        "report.diagnosis": "choice_lines joined=merged print_diagnosis print_finding print_judged print_question"
    },
    "report.last_word": {"_legacy.screens": "last_word", "report.confirmation": "NAMED restore_word"},
    "report.lines": {"report.events": "LinedEvents Lines SCHEMA"},
    "report.live": {"report.live": "View=LiveView"},
    "report.picture": {
        "report.svg": (
            "BAR BESIDE GAP LANE LETTER NAME Placed SHRINKS STEPS THINNEST TICKS before_and_after placed timeline"
        )
    },
    "report.story": {"report.timeline": "Act=StepRecord Session Story=Timeline document tell"},
    "run_config": {"flows.run_config": "Found=RunConfig read_config"},
    "runtime": {"runtime.base": "State=InstanceState"},
    "runtime.base": {"runtime.base": "Beside=Dependents ByHand=ManualCommands State=InstanceState"},
    "runtime.choose": {"runtime.registry": "FENCES_FROM KINDS kind_of named_by_unit runtime_of wanted_name"},
    "runtime.containers": {"runtime.containers": "TypedByHand=ContainerManualCommands"},
    "runtime.definitions": {"runtime.container_definitions": "ContainerDefinitions"},
    "runtime.inspected": {
        "runtime.container_facts": "HELPER_NAMES container_facts containers_in defined_by helpers_in tls_files"
    },
    "runtime.managers": {
        "runtime.supervisors": "BACK MANAGERS Manager OFF lines_about managers_of on_again remakes starts_a_program"
    },
    "runtime.manifest": {
        "runtime.pod_manifest": "ENGINE NAME NAMESPACE REST definition etcd_in parse without_role written"
    },
    "runtime.manual": {"_legacy.endings": "copy_files"},
    "runtime.one_cluster": {"runtime.identity": "LOOPBACK"},
    "runtime.served": {
        "runtime.one_cluster": "of_one_cluster",
        "runtime.systemd_facts": (
            "Row=ServiceRow definition_of exec_line files_for flattened inner instance is_etcd moment pasted "
            "quoted_value row_of tls_files unit_text unsettled"
        ),
    },
    "runtime.service_definitions": {"runtime.systemd_definitions": "ServiceDefinitions"},
    "runtime.static_pod": {"runtime.static_pod": "TypedByHand=PodManualCommands"},
    "runtime.systemd": {"runtime.systemd": "TypedByHand=ServiceManualCommands"},
    "saved": {
        "flows.offline": (
            "AGAIN KIND MOST SCHEMA SavedSurvey catalogue_of concluded digest hidden judged outline parse plan_of "
            "read redacted take text_of"
        )
    },
    "seeding": {
        "apply.reseed": "adopt boot make prove",
        "apply.seed_source": (
            "AHEAD Booted=BootResult Heritage=SeedSource LITTLE Legacy=SeedPayload SAVING TORN WORTH_TRYING WRITTEN "
            "first_of"
        ),
    },
    "session": {
        "cluster.run_ids": "run_paths",
        "flows.session": (
            "CHANGED Flow Grip=RunHandle Look=Observation Means=Environment P R Settled=NothingToDo carry_out "
            "hold_nodes new_run recorded unless_held"
        ),
    },
    "single": {"flows.single_step": "TASKS by_hand do_next named ready stopped unhindered what_next"},
    "snapshots.archive": {"snapshots.archive": "Kind=ArchiveKind"},
    "snapshots.catalogue": {
        "snapshots.catalogue": (
            "Best=LatestData Found=SnapshotCopy Loss=RestoreLoss Row=SnapshotRow State=SnapshotState"
        )
    },
    "snapshots.listing": {"snapshots.store": "COUNTED OLD_PART list_local"},
    "snapshots.of_member": {"snapshots.from_member": "END OfMembers=MemberFetcher named_member"},
    "snapshots.restore": {
        "_legacy.appliers": "RestoreApplier",
        "flows.restore": "Means=RestoreEnvironment Report=RestoreReport Wanted=RestoreOptions restore",
        "limits": "TRIAL_TIMEOUT=TRIAL",
    },
    "snapshots.rights": {"snapshots.permissions": "may_not_read refuse_without_snapshots"},
    "snapshots.save": {"snapshots.save": "Saved=SavedSnapshot"},
    "snapshots.schedule": {"snapshots.schedule": "Row=ScheduleRow"},
    "snapshots.transfer": {"snapshots.store": "obtain obtain_local"},
    "start": {"cli.entry": "GARBAGE GREETINGS collect_seldom greet main"},
    "steps": {"steps.base": "Deeds=ActionStep"},
    "steps.base": {"steps.base": "Deeds=ActionStep"},
    "steps.document": {"records.documents": "stages_document"},
    "steps.neighbours": {"steps.dependents": "ROLLING StartNeighbours StartStopped StopNeighbours"},
    "steps.words": {"steps.labels": "headline kind_called kinds limit_of limit_text name_of waits"},
    "support": {"report.support": "ABOUT files_of packed"},
    "survey": {
        "commands.paths": "DEFAULT_DATA",
        "limits": "ELECTION_TIMEOUTS=ELECTIONS LONGEST_WAIT=LONGEST_ELECTIONS",
        "runtime.container_facts": "HELPER_NAMES container_facts tls_files",
        "survey.collect": "REREADS begin_survey certificate_files just_started read_again read_early take_survey",
        "survey.reader": "Memory=ReadCache Reader=NodeReader T read_remote_db",
        "survey.status": "live_members running_container when_it_serves",
        "survey.wal": "check_log_size first_files read_remote_log received",
    },
    "survey.collect": {"survey.prerequisites": "certificate_files", "survey.status": "live_members"},
    "trial": {"flows.trial": "Trial candidates try_all"},
    "undo": {"_legacy.appliers": "Undoer", "flows.undo": "Means=UndoEnvironment SLACK Undone=UndoReport clean undo"},
    "verify": {
        "diagnosis.verification": "expectation whole_fleet",
        "survey.verify": "COMPACTED FUTURE foretell take_hashes verify",
    },
}
