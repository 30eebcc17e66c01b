"""The read-only half of a restore: survey the hosts, fetch and check the snapshot, and make the plan."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from fleetrecover import __version__
from fleetrecover.apply.actions import read_like_certificates
from fleetrecover.apply.distributions import predict_restore_tools
from fleetrecover.cluster.authentication import describe_missing_root_role
from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.declared_dead import resolve_dead_arguments
from fleetrecover.cluster.distributions import server_directory
from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.cluster.interrupted import resolve_open_undos
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.obstacles import cannot_run_etcd
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import find_open_run, run_paths
from fleetrecover.cluster.supervisors import dependent_names_of
from fleetrecover.diagnosis.advice import pull_image_advice, refuse_missing_permissions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.damage import can_compare_contents
from fleetrecover.diagnosis.rules.members import AUTH_ENABLED
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond
from fleetrecover.diagnosis.rules.runs import interrupted_undo_finding
from fleetrecover.errors import FleetRecoverError, FormatError, InputError, Refused, RemoteError, Undetermined
from fleetrecover.etcd.wal import Bookmark
from fleetrecover.facts import RESTORE, NodeFacts, Survey
from fleetrecover.flows.new_hosts import (
    DefinitionFinder,
    collect_definition_needs,
    collect_missing_certificates,
    require_files_and_images,
)
from fleetrecover.flows.restore.hand_over import find_state_without_hosts, refuse_hosts_unknown_to_rke
from fleetrecover.flows.rke_sources import read_snapshot_attachments
from fleetrecover.flows.salvage import check_unresponsive_for_damage, describe_writes_after_snapshot
from fleetrecover.flows.session import Environment, generate_run_id, raise_held_if_run_is_active
from fleetrecover.inventory.rke_state import has_encryption_key
from fleetrecover.language import Ours, Rerun, _, format_text
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import ChosenSnapshot, RestoreInputs, RestorePlan, is_restore_binding
from fleetrecover.planning.restore.new_hosts import Made, data_and_wal_dirs_by_host
from fleetrecover.planning.restore.preflight import build_missing_etcdutl_error, require_old_cluster_down
from fleetrecover.records.journal import read_highest_journaled_revision
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of, uses_systemd_unit
from fleetrecover.shell.distributions import AUTHORITY
from fleetrecover.shell.kubernetes import EncryptionKeys, read_encryption_key_names
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.probes import read_file_head
from fleetrecover.shell.restore import RestoreState, RestoreTool, read_restore_progress
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.snapshots.copies import SnapshotRow, SnapshotState
from fleetrecover.snapshots.finder import SnapshotFinder, refuse_unknown_order
from fleetrecover.snapshots.from_member import MemberFetcher, parse_member_db_location
from fleetrecover.snapshots.kept import GivenUp, describe_coming_moves
from fleetrecover.snapshots.kubernetes import count_encrypted_objects
from fleetrecover.snapshots.latest import Latest
from fleetrecover.snapshots.listing import resolve_local_file
from fleetrecover.snapshots.marks import list_revisions_lost_by_restore
from fleetrecover.snapshots.names import parse_exact_time
from fleetrecover.snapshots.transfer import Obtained, Progress, ignore_progress
from fleetrecover.survey.cache import HostHints, ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.etcd_users import etcd_definitions_by_node, read_etcd_users
from fleetrecover.survey.hashes import collect_member_hashes
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.rke_state import RkeSource
from fleetrecover.util.background import start_in_background
from fleetrecover.util.clock import utc_now_iso
from fleetrecover.util.moments import Moment
from fleetrecover.util.signals import scratch_directory
lazy from fleetrecover.cluster.x509 import creation_time_of_ca
lazy from fleetrecover.flows.history import open_history_reader

_RKE_RESTORES_AGAIN = _(
    "this brings back only etcd. RKE knows none of these addresses, so it must restore the snapshot again before "
    "Kubernetes runs. The last screen has the steps"
)


@dataclass(frozen=True)
class RestoreEnvironment(Environment):
    confirm: Callable[[Survey, RestorePlan], None]
    progress: Progress = ignore_progress
    _: KW_ONLY
    choose_snapshot: Callable[[Latest], SnapshotRow] = refuse_unknown_order


@dataclass(frozen=True)
class RestoreOptions:
    """The command's arguments: a snapshot's name or path, the hosts declared dead, and the options."""

    snapshot: str
    dead: frozenset[str] = frozenset()
    local: Path | None = None
    replace_living: bool = False
    like: Path | None = None
    other_cluster: bool = False
    image: str = ""
    at: Moment | None = None
    accept_missing_keys: bool = False
    bump: int = 0  # by how much to raise the revision; 0 lets the plan choose
    _: KW_ONLY
    dry_run: bool = False  # the files for RKE's restore are not written
    suggested_as: Rerun | None = None  # the command, if `recover` has gone on to it

    def build_replacing_command(self) -> Rerun:
        """Return this restore with --replace-living. It has no --yes, so that its plan is read."""
        return replace(self, replace_living=True, dry_run=False).build_command(self.snapshot)

    def build_command(self, snapshot: str) -> Rerun:
        """Return the command that restores a snapshot with these options, but without --yes."""
        at = self.at and (self.at.time.isoformat() if self.at.time else self.at.revision)
        values = {
            "--local": self.local,
            "--like": self.like,
            "--image": self.image,
            "--at": at,
            "--bump-revision": self.bump,
        }
        flags = {
            "--other-cluster": self.other_cluster,
            "--accept-missing-keys": self.accept_missing_keys,
            "--replace-living": self.replace_living,
            "--dry-run": self.dry_run,
        }
        words = [word for option, value in values.items() if value for word in (option, str(value))]
        words += [option for option, is_given in flags.items() if is_given]
        return Rerun(("snapshot", "restore", snapshot, *words), tuple(sorted(self.dead)))


@dataclass
class RestorePlanner:
    """Surveys and plans. The snapshot is fetched and checked once, and kept as `file`.

    `tools_by_image_id` caches each image's restore tool by image id.
    """

    env: RestoreEnvironment
    options: RestoreOptions
    directory: Path
    file: Obtained | None = None
    chosen: ChosenSnapshot | None = None
    diagnosis: Diagnosis | None = None  # of the latest survey
    tools_by_image_id: dict[str, RestoreTool] = field(default_factory=dict)
    finder: DefinitionFinder | None = None
    places: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    later_writes: tuple[str, ...] | None = None
    _: KW_ONLY
    attached: Attachments | None = None
    bookmarks: dict[str, Bookmark] = field(default_factory=dict)  # so that the second survey reads on from the first
    snapshot_reads: ReadCache = field(default_factory=ReadCache)  # of the search, for the run's ending
    moves: tuple[str, ...] | None = None  # the plan's note on the snapshots that will move
    rke_state: RkeSource | None = None  # set if RKE has to restore the snapshot again

    def survey_and_plan(self, run: str, token: str) -> tuple[Survey, RestorePlan]:
        """Survey the hosts and make the plan. An empty `run` gets a new id. Raises Refused, Undetermined."""
        cache = ReadCache(hints=HostHints(data_dirs=self.places, is_for_restore=True), bookmarks=self.bookmarks)
        survey = take_survey(self.env.fleet, self.env.transport, cache=cache)
        refuse_missing_permissions(survey.nodes)
        survey = resolve_open_undos(survey, resolve_dead_arguments(survey, RecoverOptions(self.options.dead)).dead)
        survey = check_unresponsive_for_damage(survey, self.env.transport)
        if can_compare_contents(survey):
            survey = replace(survey, hashes=collect_member_hashes(survey, self.env.transport))
        transport, like, attached = self.env.transport, self.options.like, partial(self.read_attachments_once, survey)
        survey = collect_missing_certificates(survey, transport, like, attached=attached)
        with raise_held_if_run_is_active(self.env, survey):
            fresh = run or generate_run_id(survey)
            inputs = self.collect_inputs(survey, fresh)
            places = data_and_wal_dirs_by_host(survey, inputs.definitions)
            if places != self.places and any(place != (DEFAULT_DATA, "") for place in places.values()):
                self.places = places  # The survey read the default data directory, which these definitions do not use.
                return self.survey_and_plan(run, token)
            made = {name: definition for name, (definition, __) in inputs.definitions.items()}
            survey = collect_definition_needs(survey, transport, made, like, attached=attached) if made else survey
            return survey, self.check_and_make_plan(survey, inputs, fresh, token)

    def collect_inputs(self, survey: Survey, run: str) -> RestoreInputs:
        """Gather everything that the plan needs except the restore tools. Raises Refused, Undetermined."""
        # The data in place is partly old and partly new, and only that undo knows which is where.
        if (undo := interrupted_undo_finding(survey)) is not None:
            raise Refused.with_nothing_changed(undo.message, hint=undo.next_steps)
        under_way = find_open_run(survey, with_idle_restores=True)
        open_restore = under_way if under_way is not None and under_way.kind == RESTORE else None
        states = self.read_restore_states(survey, open_restore.run) if open_restore else {}
        refuse_dead_hosts_that_respond(survey, RecoverOptions(self.options.dead))
        declared = self.options.dead | self.dead_hosts_of_open_run(
            survey, states, open_restore.dead if open_restore else ()
        )
        dead = resolve_dead_arguments(survey, RecoverOptions(declared)).dead
        note = next((state.note for state in states.values() if state.note), None)
        await_dependents = start_in_background(partial(self.query_dependent_containers, survey))
        await_tools = start_in_background(partial(self._probe_tools_of_instances, survey))
        try:
            if open_restore is None or is_restore_binding(survey, open_restore.run, states):
                chosen = self.fetch_and_check_snapshot(survey, note, states, open_restore.run if open_restore else run)
            else:
                chosen = self._resolve_snapshot_again(survey, note, states, open_restore.run)
        except FleetRecoverError:
            await_tools()  # a refusal leaves no temporary container behind
            raise
        await_tools()
        diagnosis = self.diagnosis = diagnose(survey, RecoverOptions(dead))
        inputs = RestoreInputs(
            chosen=chosen,
            dead=dead,
            states=states,
            tools={},
            dependents=await_dependents(),
            members=diagnosis.members,
            open_run=under_way,
            replace_living=self.options.replace_living,
            other_cluster=self.options.other_cluster,
            bump=self.options.bump,
            journaled_revision=read_highest_journaled_revision(
                survey.fleet.cluster, open_restore.run if open_restore else run
            ),
            like_file=str(self.options.like) if self.options.like else None,
            replacing_command=self.options.build_replacing_command(),
        )
        require_old_cluster_down(survey, inputs)
        return replace(inputs, definitions=self.build_definitions_if_no_etcd(survey, diagnosis.members, dead))

    def check_and_make_plan(self, survey: Survey, inputs: RestoreInputs, run: str, token: str) -> RestorePlan:
        """Make the restore plan for a survey. Raises Refused, Undetermined."""
        self._check_that_rke_knows_hosts(survey, inputs)
        # If some hosts are ready, the others are left out.
        if inputs.definitions and all(cannot_run_etcd(survey.node(name)) for name in inputs.definitions):
            supplied = read_like_certificates(self.options.like)
            require_files_and_images(survey, self.env.transport, inputs.definitions, supplied=supplied)
        self.require_etcd_auth_access(survey, inputs)
        inputs = self.collect_encryption_keys(survey, self.collect_restore_tools(survey, inputs))
        inputs = replace(inputs, ca_times=self.read_server_ca_times(survey))
        tool = f"fleetrecover {__version__}"
        plan = r.make_restore_plan(survey, inputs, run=run, token=token, started=utc_now_iso(), tool=tool)
        if self.later_writes is None and self.file is not None:
            self.later_writes = describe_writes_after_snapshot(
                survey, self.env.transport, self.file.path, inputs.chosen.index
            )
        if self.moves is None:
            self.moves = describe_coming_moves(survey, self.env.transport, self.snapshot_reads, self.given_up_by(plan))
        rke_notes = (_RKE_RESTORES_AGAIN,) if self.rke_state is not None else ()
        return replace(plan, notes=(*rke_notes, *(self.later_writes or ()), *plan.notes, *self.moves))

    def given_up_by(self, plan: RestorePlan) -> GivenUp:
        return GivenUp(list_revisions_lost_by_restore(plan.chosen), self.file.path if self.file else None)

    def _check_that_rke_knows_hosts(self, survey: Survey, inputs: RestoreInputs) -> None:
        """Set `rke_state` if RKE knows none of the hosts. Raises Refused unless a restore was asked for, and can run."""
        nodes = [node for node in survey.nodes if node.is_accessible and node.name not in inputs.dead]
        # RKE knows a host on which it has made a container, although the state in an old snapshot may lack that host.
        if self.file is None or any(each.created_by_run is None for node in nodes for each in node.containers):
            return
        options, attached = self.options, self.read_attachments_once(survey)
        lacks_certificates = all(map(list_tls_file_faults, nodes))
        if lacks_certificates or options.suggested_as is not None:
            etcd_only = None if lacks_certificates else options.suggested_as
            hosts = [node.name for node in nodes]
            refuse_hosts_unknown_to_rke(
                survey, hosts, self.file, attached, options.like, dry_run=options.dry_run, etcd_only=etcd_only
            )
        self.rke_state = find_state_without_hosts(nodes, attached, options.like)

    def collect_encryption_keys(self, survey: Survey, inputs: RestoreInputs) -> RestoreInputs:
        """Add the API servers' encryption keys, if the snapshot has encrypted objects."""
        if not inputs.chosen.encrypted:
            return inputs

        def read_host_keys(host: Any) -> EncryptionKeys | None:
            return NodeReader(host, self.env.transport).read(
                read_encryption_key_names(runtime_of(survey.fleet, host).cli)
            )

        found = _require_all_hosts_answered(
            probe_hosts([node.host for node in survey.nodes if node.is_accessible], read_host_keys)
        )
        state = self.file.attachments.rke_state if self.file and self.file.attachments else b""
        return replace(
            inputs,
            api_keys={host: keys for host, keys in found.items() if keys is not None},
            zip_keys=frozenset(k for k in inputs.chosen.encrypted if has_encryption_key(state, k.partition(":")[2])),
            accept_missing_keys=self.options.accept_missing_keys,
        )

    def read_server_ca_times(self, survey: Survey) -> dict[str, float]:
        """Return when the CA of each k3s or RKE2 server was made. One that cannot be read or parsed is left out."""

        def read_ca_time(host: Any) -> float | None:
            path = f"{server_directory(survey, survey.node(host.name))}/{AUTHORITY}"
            try:
                return creation_time_of_ca(NodeReader(host, self.env.transport).read(read_file_head(path)))
            except FormatError, ValueError:
                return None

        hosts = [node.host for node in survey.nodes if server_directory(survey, node)]
        return {name: time for name, time in probe_hosts(hosts, read_ca_time).items() if isinstance(time, float)}

    def require_etcd_auth_access(self, survey: Survey, inputs: RestoreInputs) -> None:
        """Raise Refused if the snapshot has authentication enabled and we could not verify the restored cluster."""
        if self.file is None or not self.file.content.auth:
            return
        definitions = etcd_definitions_by_node(survey) | {host: made for host, (made, __) in inputs.definitions.items()}
        users = read_etcd_users(survey.fleet, self.env.transport, definitions)
        if problem := describe_missing_root_role(survey.fleet, self.file.content.admins, users):
            message = _(
                "the snapshot has etcd's authentication enabled, and {problem}; nothing was changed", problem=problem
            )
            refusal = Refused(message, hint=AUTH_ENABLED.advice)
            refusal.ending.needs_etcd_user = True
            raise refusal

    def read_restore_states(self, survey: Survey, run: str) -> dict[str, RestoreState]:
        """Return how far the run has come on each accessible host."""
        nodes = [node for node in survey.nodes if node.is_accessible]
        by_name = {node.name: node for node in nodes}

        def read_host_state(host: Any) -> RestoreState:
            node = by_name[host.name]
            return NodeReader(host, self.env.transport).read(read_restore_progress(run_paths(node, run)))

        return _require_all_hosts_answered(probe_hosts([node.host for node in nodes], read_host_state))

    def dead_hosts_of_open_run(
        self, survey: Survey, states: Mapping[str, RestoreState], declared_dead: tuple[str, ...]
    ) -> frozenset[str]:
        """Return the unreachable hosts that the open run declared dead, once that run has moved any data."""
        if not any("original" in state.parts or state.is_installed for state in states.values()):
            return frozenset()
        return frozenset(declared_dead) & {node.name for node in survey.nodes if not node.reachable}

    def _resolve_snapshot_again(
        self, survey: Survey, note: Mapping[str, Any] | None, states: Mapping[str, RestoreState], run: str
    ) -> ChosenSnapshot:
        """Choose as a first restore would. The open run's copy serves only if the name no longer leads to any snapshot."""
        try:
            self.chosen = self.fetch_and_check_snapshot(survey, None, {}, run)
        except InputError:
            if note is None or note.get("snapshot") != self.options.snapshot:
                raise
            self.chosen = self.fetch_and_check_snapshot(survey, note, states, run)
        # A new run moves that copy into its own directory, so no node can unpack it from there.
        if self.chosen.packed is not None and run in self.chosen.packed.path:
            self.chosen = replace(self.chosen, packed=None, holders=())
        return self.chosen

    def fetch_and_check_snapshot(
        self, survey: Survey, note: Mapping[str, Any] | None, states: Mapping[str, RestoreState], run: str
    ) -> ChosenSnapshot:
        """Find, fetch and check the snapshot. A resumed restore uses the snapshot that it recorded."""
        if self.chosen is not None:
            return self.chosen
        path, member = (
            resolve_local_file(self.options.snapshot),
            parse_member_db_location(survey, self.options.snapshot),
        )
        name = self.options.snapshot
        members = MemberFetcher(survey, self.env.transport, self.directory, self.env.progress)
        sent = None
        at = self.options.at
        if note is not None and at is not None and at.revision not in (0, note.get("revision")):
            raise Refused(
                _("the open run restores revision {revision}; nothing was changed", revision=note.get("revision")),
                hint=_("give that revision to resume it, or run `{undo}` first", undo=Ours(("undo", "--last"))),
            )
        if note is not None and (at is not None or (path is None and note.get("snapshot") == name)):
            # Prefer the copy already on the nodes: the workstation or host that had the original may be gone.
            sent = members.fetch_uploaded_snapshot(run, states, note)
        if sent is not None:
            self.file = sent
        elif path is None and member is not None:
            self.file = members.fetch_member_database(*member)
        else:
            name, self.file = self.fetch_stored_snapshot(survey, note, self.directory)
        if sent is None and at is not None:
            self.file, self.later_writes = self.rebuild_snapshot_at_moment(survey, self.file, note), ()
        content = self.file.content
        original = self.file.original if at is None else None
        named = parse_exact_time(original.original_name) if original is not None else None
        named_at = named.timestamp() if named is not None else None
        taken = content.recent.renewed or named_at
        self.chosen = ChosenSnapshot(
            name=name,
            identity=content.identity,
            sha256=self.file.sha256,
            size=self.file.size,
            revision=content.revision,
            auth=content.auth,
            source=self.file.source,
            members=content.members,
            cluster_version=content.cluster_version,
            index=content.index,
            compact_revision=content.compact_revision,
            taken=taken or (self.file.modified if at is None else 0) or None,
            by_file_time=taken is None,
            named_at=named_at,
            unchecked=content.state is SnapshotState.UNCHECKED,
            encrypted=count_encrypted_objects(self.file.path),
            file=self.file.name if self.file.original and self.file.name not in name else "",
            packed=self.file.packed,
            holders=self.file.holders,
        )
        return self.chosen

    def fetch_stored_snapshot(
        self, survey: Survey, note: Mapping[str, Any] | None, directory: Path
    ) -> tuple[str, Obtained]:
        """Fetch the snapshot from a host, the bucket or this machine. Return its name and its file."""
        env, wanted = self.env, self.options
        cache = self.snapshot_reads = ReadCache()
        finder = SnapshotFinder(
            env.fleet,
            env.transport,
            env.events,
            env.progress,
            wanted.local,
            survey,
            cache=cache,
            choose=env.choose_snapshot,
        )
        return finder.find_and_fetch(wanted.snapshot, directory, note)

    def rebuild_snapshot_at_moment(self, survey: Survey, file: Obtained, note: Mapping[str, Any] | None) -> Obtained:
        """Return the database of the moment that `--at` names. A time such as "20m ago" means what it did when the run began."""
        assert self.options.at is not None
        moment = Moment(int(note["revision"])) if note is not None and self.options.at.time else self.options.at
        with open_history_reader(survey, self.env.transport, self.env.events, self.env.progress) as reader:
            rewound, history = reader.rebuild_snapshot_at_moment(file, moment)
            dated = history.format_revision_with_time(rewound.content.revision)
            self.env.events.note(
                _("restoring {moment}, from {source}", moment=dated, source=history.source_description)
            )
        return rewound

    def query_dependent_containers(self, survey: Survey) -> dict[str, tuple[str, ...]]:
        hosts = [node.host for node in survey.nodes if node.is_accessible]

        def query_host_dependents(host: Any) -> Any:
            names = dependent_names_of(self.env.fleet, survey.node(host.name))
            return NodeReader(host, self.env.transport).read(runtime_of(survey.fleet, host).dependents(names))

        found = _require_all_hosts_answered(probe_hosts(hosts, query_host_dependents))
        return {name: tuple(each.name for each in there) for name, there in found.items()}

    def collect_restore_tools(self, survey: Survey, inputs: RestoreInputs) -> RestoreInputs:
        """Add each target's restore tool or why it has none, and a source for each target that lacks the image.

        Raises Refused if no target has a tool: no node has the image, or the image cannot restore a snapshot.
        """
        targets = [n for n in survey.nodes if n.is_accessible and n.name not in inputs.dead]
        provided = predict_restore_tools(survey, targets)
        wanted = {node.name: self.etcd_image_for(survey, inputs, node) for node in targets if node.name not in provided}

        def query_host_image_ids(host: Any) -> dict[str, str]:
            reader = NodeReader(host, self.env.transport)
            rt = runtime_of(survey.fleet, host)
            found = {image: reader.read(rt.has_image(image)) for image in sorted(set(wanted.values()))}
            return {image: identity for image, identity in found.items() if identity is not None}

        there = _require_all_hosts_answered(
            probe_hosts([node.host for node in survey.nodes if node.is_accessible], query_host_image_ids)
        )
        givers: dict[str, tuple[str, str]] = {}
        lacking: dict[str, Refused] = {}
        for name, image in wanted.items():
            if image in there[name]:
                continue
            giver = next((other for other, images in there.items() if image in images), None)
            if giver is None:
                fetch = pull_image_advice(survey, survey.node(name), image)
                lacking[name] = Refused.with_nothing_changed(
                    _(
                        "the snapshot cannot be restored on {name}: no node has the image {image}",
                        name=name,
                        image=image,
                    ),
                    hint=_("{fetch}, then run the same command again", fetch=fetch),
                )
            else:
                givers[name] = (giver, there[giver][image])
        asked = {
            name: (givers[name][0] if name in givers else name, image)
            for name, image in wanted.items()
            if name not in lacking
        }
        tools = dict(provided)
        probed = self.probe_restore_tools_in_images(survey, asked, there)
        without_etcdutl = {
            name: tool for name, tool in probed.items() if isinstance(tool, RestoreTool) and not tool.name
        }
        for name, tool in probed.items():
            if name in without_etcdutl:
                lacking[name] = build_missing_etcdutl_error(survey, without_etcdutl)
            elif isinstance(tool, RestoreTool):
                tools[name] = tool
            else:
                details = format_text("{}: {}", name, tool)
                lacking[name] = Refused.with_nothing_changed(
                    _("the snapshot cannot be restored there: {details}", details=details)
                )
        if lacking and not tools:
            raise next(iter(lacking.values()))
        without_tool = {name: refusal.ending.problem for name, refusal in lacking.items()}
        return replace(inputs, tools=tools, givers=givers, without_tool=without_tool)

    def _probe_tools_of_instances(self, survey: Survey) -> None:
        """Fill `tools_by_image_id` for the images of the nodes' etcd containers, asking one node about each."""
        owners: dict[str, tuple[str, str]] = {}
        for node in (each for each in survey.nodes if each.is_accessible):
            own = own_container_in_fleet(survey.fleet, node)
            if own is not None and own.image_id and not uses_systemd_unit(survey.fleet, node.host):
                owners.setdefault(own.image_id, (node.name, own.image_id))
        image_ids = {name: {image: image} for name, image in owners.values()}
        with suppress(Undetermined):  # `collect_restore_tools` asks again, and reports the node
            self.probe_restore_tools_in_images(survey, owners, image_ids)

    def probe_restore_tools_in_images(
        self, survey: Survey, image_by_target: dict[str, tuple[str, str]], image_ids_by_host: dict[str, dict[str, str]]
    ) -> dict[str, RestoreTool | str]:
        """Return each target's restore tool, or why it has none.

        `image_by_target` has its (host, image), and `image_ids_by_host` each host's image ids.
        """

        def probe_host_images(host: Any) -> dict[str, RestoreTool | str]:
            reader = NodeReader(host, self.env.transport)
            found: dict[str, RestoreTool | str] = {}
            for image in sorted({image for giver, image in image_by_target.values() if giver == host.name}):
                identity = image_ids_by_host[host.name][image]
                try:
                    tool = self.tools_by_image_id.get(identity)
                    found[image] = tool = tool or reader.read(runtime_of(survey.fleet, host).restore_tool(image))
                    if not uses_systemd_unit(survey.fleet, host):  # two hosts with one etcd may have other tools
                        self.tools_by_image_id[identity] = tool
                except FormatError as error:
                    found[image] = error.message
            return found

        answers = _require_all_hosts_answered(
            probe_hosts([node.host for node in survey.nodes if node.is_accessible], probe_host_images)
        )
        return {name: answers[giver][image] for name, (giver, image) in image_by_target.items()}

    def etcd_image_for(self, survey: Survey, inputs: RestoreInputs, node: NodeFacts) -> str:
        """Return the image that etcd will run from on a host."""
        if node.name in inputs.definitions:
            return inputs.definitions[node.name][0].image
        return next(
            own.image
            for each in (node, *survey.nodes)
            if (own := own_container_in_fleet(survey.fleet, each)) is not None
        )

    def build_definitions_if_no_etcd(
        self, survey: Survey, members: Sequence[ClusterMember], dead: frozenset[str]
    ) -> dict[str, Made]:
        """Return each target's definition if no node has an etcd to copy one from; otherwise nothing."""
        targets = [node for node in survey.nodes if node.is_accessible and node.name not in dead]
        if not targets or any(own_container_in_fleet(survey.fleet, node) is not None for node in survey.nodes):
            return {}
        if self.finder is None:
            env, wanted = self.env, self.options
            self.finder = DefinitionFinder(env.fleet, env.transport, env.events, wanted.like, wanted.image)
        return self.finder.build_definitions(survey, members, targets, lambda: self.read_attachments_once(survey))

    def read_attachments_once(self, survey: Survey) -> Attachments:
        """Return what is stored with the snapshot. It is read once."""
        if self.attached is None:
            self.attached = self._read_attachments(survey)
        return self.attached

    def _read_attachments(self, survey: Survey) -> Attachments:
        """Read the attachments. The copy that a resumed restore takes from a node has none, so the original is fetched."""
        if self.file is not None and self.file.attachments is not None:
            return read_snapshot_attachments(survey, self.env.transport, self.file)
        if parse_member_db_location(survey, self.options.snapshot) is not None:
            return Attachments()
        try:
            with scratch_directory() as directory:
                return read_snapshot_attachments(
                    survey, self.env.transport, self.fetch_stored_snapshot(survey, None, directory)[1]
                )
        except (InputError, Refused) as error:
            return Attachments(problem=error.message)


def _require_all_hosts_answered(results_by_host: Mapping[str, Any]) -> dict[str, Any]:
    """Return every host's value. Raises Undetermined if a node has failed since the survey, as its state is then unknown."""
    for value in results_by_host.values():
        if isinstance(value, RemoteError):
            raise Undetermined(
                _("{message}; nothing was changed", message=value.message), hint=_("run the same command again")
            ) from value
    return dict(results_by_host)
