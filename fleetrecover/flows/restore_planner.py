"""The read-only half of a restore: survey the hosts, fetch and check the snapshot, and make the plan."""

from __future__ import annotations

import posixpath
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from fleetrecover import __version__
from fleetrecover.apply.actions import read_bundle
from fleetrecover.apply.distributions import provided_tools
from fleetrecover.apply.events import Events
from fleetrecover.cluster.authentication import missing_rights
from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.instances import own_of
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.obstacles import cannot_run
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.cluster.supervisors import dependents_of
from fleetrecover.commands.kubernetes import EncryptionKeys, encryption_keys
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.commands.restore import RestoreState, RestoreTool, restore_state
from fleetrecover.diagnosis.advice import refuse_without_rights, to_get_image
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.members import AUTH_ENABLED
from fleetrecover.diagnosis.rules.reachability import refuse_living_dead
from fleetrecover.errors import (
    FormatError,
    InputError,
    Refused,
    RemoteError,
    Undetermined,
)
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows._rke_sources import attachments_of
from fleetrecover.flows.history import history_reader
from fleetrecover.flows.new_hosts import DefinitionFinder, check_ready, with_definitions, with_like_certificates
from fleetrecover.flows.salvage import more_than_a_restore, with_crash_loops
from fleetrecover.flows.session import new_run, unless_held
from fleetrecover.inventory.rke_state import has_encryption_key
from fleetrecover.language import _, formatted
from fleetrecover.model import Fleet, Transport
from fleetrecover.planning import restore as r
from fleetrecover.planning.new_hosts import Made, data_places
from fleetrecover.planning.restore_inputs import KIND, ChosenSnapshot, RestoreInputs, RestorePlan
from fleetrecover.planning.restore_preflight import check_accounted
from fleetrecover.records.journal import journaled_revision
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.snapshots.catalogue import SnapshotState, named_time
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.from_member import MemberFetcher, named_member
from fleetrecover.snapshots.kubernetes import read_content
from fleetrecover.snapshots.listing import (
    local_file,
)
from fleetrecover.snapshots.transfer import Obtained, Progress, silent
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.etcd_users import etcd_users, own_definitions
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.util.clock import now
from fleetrecover.util.moments import Moment
from fleetrecover.util.signals import scratch


@dataclass(frozen=True)
class RestoreEnvironment:
    """The dependencies of a restore. `confirm` raises unless the operator agrees."""

    fleet: Fleet
    transport: Transport
    events: Events
    confirm: Callable[[Survey, RestorePlan], None]
    progress: Progress = silent
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic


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


@dataclass
class RestorePlanner:
    """Surveys and plans. The snapshot is fetched and checked once, and kept as `file`.

    `known` caches each image's restore tool by image id.
    """

    means: RestoreEnvironment
    wanted: RestoreOptions
    directory: Path
    file: Obtained | None = None
    chosen: ChosenSnapshot | None = None
    known: dict[str, RestoreTool] = field(default_factory=dict)
    finder: DefinitionFinder | None = None
    places: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    later_writes: tuple[str, ...] | None = None
    attached: Attachments | None = field(default=None, kw_only=True)

    def look(self, run: str, token: str) -> tuple[Survey, RestorePlan]:
        """Survey the hosts and make the plan. An empty `run` gets a new id. Raises Refused, Undetermined."""
        survey = take_survey(self.means.fleet, self.means.transport, memory=ReadCache(places=self.places))
        refuse_without_rights(survey.nodes)
        survey = with_crash_loops(survey, self.means.transport)
        transport, like, attached = self.means.transport, self.wanted.like, partial(self.attachments, survey)
        survey = with_like_certificates(survey, transport, like, attached=attached)
        with unless_held(self.means, survey):
            fresh = run or new_run(survey)
            inputs = self.inputs(survey, fresh)
            places = data_places(survey, inputs.definitions)
            if places != self.places and any(place != (DEFAULT_DATA, "") for place in places.values()):
                self.places = places  # The survey read the default data directory, which these definitions do not use.
                return self.look(run, token)
            made = {name: definition for name, (definition, __) in inputs.definitions.items()}
            survey = with_definitions(survey, transport, made, like, attached=attached) if made else survey
            return survey, self.plan(survey, inputs, fresh, token)

    def inputs(self, survey: Survey, run: str) -> RestoreInputs:
        """Gather everything that the plan needs except the restore tools. Raises Refused, Undetermined."""
        under_way = find_open_run(survey)
        mine = under_way if under_way is not None and under_way.kind == KIND else None
        states = self.states(survey, mine.run) if mine else {}
        refuse_living_dead(survey, RecoverOptions(self.wanted.dead))
        declared = self.wanted.dead | self.remembered(survey, states, mine.dead if mine else ())
        dead = resolved(survey, RecoverOptions(declared)).dead
        note = next((state.note for state in states.values() if state.note), None)
        chosen = self.choose(survey, note, states, mine.run if mine else run)
        diagnosis = diagnose(survey, RecoverOptions(dead))
        inputs = RestoreInputs(
            chosen=chosen,
            dead=dead,
            states=states,
            tools={},
            neighbours=self.neighbours(survey),
            seats=diagnosis.seats,
            open_run=under_way,
            replace_living=self.wanted.replace_living,
            other_cluster=self.wanted.other_cluster,
            bump=self.wanted.bump,
            journaled_revision=journaled_revision(survey.fleet.cluster, mine.run if mine else run),
            like_file=str(self.wanted.like) if self.wanted.like else None,
        )
        check_accounted(survey, inputs)
        return replace(inputs, definitions=self.new_definitions(survey, diagnosis.seats, dead))

    def plan(self, survey: Survey, situation: RestoreInputs, run: str, token: str) -> RestorePlan:
        """Make the restore plan for a survey. Raises Refused, Undetermined."""
        # If some hosts are ready, the others are left out.
        if situation.definitions and all(cannot_run(survey.node(name)) for name in situation.definitions):
            check_ready(survey, self.means.transport, situation.definitions, supplied=read_bundle(self.wanted.like))
        self.check_rights(survey, situation)
        situation = self.with_keys(survey, self.with_tools(survey, situation))
        tool = f"fleetrecover {__version__}"
        plan = r.make_restore_plan(survey, situation, run=run, token=token, started=now(), tool=tool)
        if self.later_writes is None and self.file is not None:
            self.later_writes = more_than_a_restore(
                survey, self.means.transport, self.file.path, situation.chosen.index
            )
        return replace(plan, notes=(*(self.later_writes or ()), *plan.notes))

    def with_keys(self, survey: Survey, situation: RestoreInputs) -> RestoreInputs:
        """Add the API servers' encryption keys, if the snapshot has encrypted objects."""
        if not situation.chosen.encrypted:
            return situation

        def look(host: Any) -> EncryptionKeys | None:
            return NodeReader(host, self.means.transport).read(encryption_keys(runtime_of(survey.fleet, host).cli))

        found = _good(look_at([node.host for node in survey.nodes if node.accessible], look))
        state = self.file.attachments.rke_state if self.file and self.file.attachments else b""
        return replace(
            situation,
            api_keys={host: keys for host, keys in found.items() if keys is not None},
            zip_keys=frozenset(k for k in situation.chosen.encrypted if has_encryption_key(state, k.partition(":")[2])),
            accept_missing_keys=self.wanted.accept_missing_keys,
        )

    def check_rights(self, survey: Survey, situation: RestoreInputs) -> None:
        """Raise Refused if the snapshot has authentication enabled and we could not verify the restored cluster."""
        if self.file is None or not self.file.content.auth:
            return
        definitions = own_definitions(survey) | {host: made for host, (made, __) in situation.definitions.items()}
        users = etcd_users(survey.fleet, self.means.transport, definitions)
        if problem := missing_rights(survey.fleet, self.file.content.admins, users):
            message = _(
                "the snapshot has etcd's authentication enabled, and {problem}; nothing was changed", problem=problem
            )
            refusal = Refused(message, hint=AUTH_ENABLED.advice)
            refusal.needs_etcd_user = True
            raise refusal

    def states(self, survey: Survey, run: str) -> dict[str, RestoreState]:
        """Return how far the run has come on each accessible host."""
        nodes = [node for node in survey.nodes if node.accessible]
        by_name = {node.name: node for node in nodes}

        def one(host: Any) -> RestoreState:
            node = by_name[host.name]
            return NodeReader(host, self.means.transport).read(restore_state(run_paths(node, run)))

        return _good(look_at([node.host for node in nodes], one))

    def remembered(self, survey: Survey, states: Mapping[str, RestoreState], told: tuple[str, ...]) -> frozenset[str]:
        """Return the unreachable hosts that the open run declared dead, once that run has moved any data."""
        if not any("original" in state.parts or state.adopted for state in states.values()):
            return frozenset()
        return frozenset(told) & {node.name for node in survey.nodes if not node.reachable}

    def choose(
        self, survey: Survey, note: Mapping[str, Any] | None, states: Mapping[str, RestoreState], run: str
    ) -> ChosenSnapshot:
        """Find, fetch and check the snapshot. A resumed restore uses the snapshot that it recorded."""
        if self.chosen is not None:
            return self.chosen
        path, member = local_file(self.wanted.snapshot), named_member(survey, self.wanted.snapshot)
        name = self.wanted.snapshot
        members = MemberFetcher(survey, self.means.transport, self.directory, self.means.progress)
        sent = None
        at = self.wanted.at
        if note is not None and at is not None and at.revision not in (0, note.get("revision")):
            raise Refused(
                _("the open run restores revision {revision}; nothing was changed", revision=note.get("revision")),
                hint=_("give that revision to resume it, or run `fleetrecover undo --last` first"),
            )
        if note is not None and (at is not None or (path is None and note.get("snapshot") == name)):
            # Prefer the copy already on the nodes: the workstation or host that had the original may be gone.
            sent = members.sent(run, states, note)
        if sent is not None:
            self.file = sent
        elif path is None and member is not None:
            self.file = members.database(*member)
        else:
            name, self.file = self.from_stores(survey, note, self.directory)
        if sent is None and at is not None:
            self.file, self.later_writes = self.at_moment(survey, self.file, note), ()
        content, values = self.file.content, read_content(self.file.path)
        named = (
            named_time(posixpath.basename(self.file.name)) if sent is None and member is None and at is None else None
        )
        taken = named.timestamp() if named else values.renewed
        self.chosen = ChosenSnapshot(
            name,
            content.identity,
            self.file.sha256,
            self.file.size,
            content.revision,
            content.auth,
            self.file.source,
            content.members,
            content.cluster_version,
            content.index,
            content.compact_revision,
            taken=taken or (self.file.modified if at is None else 0) or None,
            by_file_time=taken is None,
            unchecked=content.state is SnapshotState.UNCHECKED,
            encrypted=values.encrypted,
            file=self.file.name if self.file.original and self.file.name not in name else "",
        )
        return self.chosen

    def from_stores(self, survey: Survey, note: Mapping[str, Any] | None, directory: Path) -> tuple[str, Obtained]:
        """Fetch the snapshot from a host, the bucket or this machine. Return its name and its file."""
        env, wanted = self.means, self.wanted
        finder = SnapshotFinder(env.fleet, env.transport, env.events, env.progress, wanted.local, survey)
        return finder.fetch(wanted.snapshot, directory, note)

    def at_moment(self, survey: Survey, file: Obtained, note: Mapping[str, Any] | None) -> Obtained:
        """Return the database of the moment that `--at` names. A time such as "20m ago" means what it did when the run began."""
        assert self.wanted.at is not None
        moment = Moment(int(note["revision"])) if note is not None and self.wanted.at.time else self.wanted.at
        with history_reader(survey, self.means.transport, self.means.events, self.means.progress) as reader:
            rewound, history = reader.rewind(file, moment)
            dated = history.dated(rewound.content.revision)
            self.means.events.note(_("restoring {moment}, from {source}", moment=dated, source=history.source))
        return rewound

    def neighbours(self, survey: Survey) -> dict[str, tuple[str, ...]]:
        """Return the containers that depend on etcd, by host."""
        hosts = [node.host for node in survey.nodes if node.accessible]

        def look(host: Any) -> Any:
            names = dependents_of(self.means.fleet, survey.node(host.name))
            return NodeReader(host, self.means.transport).read(runtime_of(survey.fleet, host).neighbours(names))

        found = _good(look_at(hosts, look))
        return {name: tuple(each.name for each in there) for name, there in found.items()}

    def with_tools(self, survey: Survey, situation: RestoreInputs) -> RestoreInputs:
        """Add each target's restore tool or why it has none, and a source for each target that lacks the image.

        Raises Refused if no target has a tool: no node has the image, or the image cannot restore a snapshot.
        """
        targets = [n for n in survey.nodes if n.accessible and n.name not in situation.dead]
        provided = provided_tools(survey, targets)
        wanted = {node.name: self.image(survey, situation, node) for node in targets if node.name not in provided}

        def look(host: Any) -> dict[str, str]:
            reader = NodeReader(host, self.means.transport)
            rt = runtime_of(survey.fleet, host)
            found = {image: reader.read(rt.has_image(image)) for image in sorted(set(wanted.values()))}
            return {image: identity for image, identity in found.items() if identity is not None}

        there = _good(look_at([node.host for node in survey.nodes if node.accessible], look))
        givers: dict[str, tuple[str, str]] = {}
        lacking: dict[str, Refused] = {}
        for name, image in wanted.items():
            if image in there[name]:
                continue
            giver = next((other for other, images in there.items() if image in images), None)
            if giver is None:
                fetch = to_get_image(survey, survey.node(name), image)
                lacking[name] = Refused.unchanged(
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
        for name, tool in self.tools_in_images(survey, asked, there).items():
            if isinstance(tool, RestoreTool):
                tools[name] = tool
            else:
                details = formatted("{}: {}", name, tool)
                lacking[name] = Refused.unchanged(
                    _("the snapshot cannot be restored there: {details}", details=details)
                )
        if lacking and not tools:
            raise next(iter(lacking.values()))
        without_tool = {name: refusal.problem for name, refusal in lacking.items()}
        return replace(situation, tools=tools, givers=givers, without_tool=without_tool)

    def tools_in_images(
        self, survey: Survey, asked: dict[str, tuple[str, str]], there: dict[str, dict[str, str]]
    ) -> dict[str, RestoreTool | str]:
        """Return each target's restore tool, or why it has none.

        `asked` has its (host, image), and `there` each host's image ids.
        """

        def ask(host: Any) -> dict[str, RestoreTool | str]:
            reader = NodeReader(host, self.means.transport)
            found: dict[str, RestoreTool | str] = {}
            for image in sorted({image for giver, image in asked.values() if giver == host.name}):
                identity = there[host.name][image]
                try:
                    if identity not in self.known:
                        self.known[identity] = reader.read(runtime_of(survey.fleet, host).restore_tool(image))
                    found[image] = self.known[identity]
                except FormatError as error:
                    found[image] = error.message
            return found

        answers = _good(look_at([node.host for node in survey.nodes if node.accessible], ask))
        return {name: answers[giver][image] for name, (giver, image) in asked.items()}

    def image(self, survey: Survey, situation: RestoreInputs, node: NodeFacts) -> str:
        """Return the image that etcd will run from on a host."""
        if node.name in situation.definitions:
            return situation.definitions[node.name][0].image
        return next(own.image for each in (node, *survey.nodes) if (own := own_of(survey.fleet, each)) is not None)

    def new_definitions(self, survey: Survey, seats: Sequence[ClusterMember], dead: frozenset[str]) -> dict[str, Made]:
        """Return each target's definition if no node has an etcd to copy one from; otherwise nothing."""
        targets = [node for node in survey.nodes if node.accessible and node.name not in dead]
        if not targets or any(own_of(survey.fleet, node) is not None for node in survey.nodes):
            return {}
        if self.finder is None:
            env, wanted = self.means, self.wanted
            self.finder = DefinitionFinder(env.fleet, env.transport, env.events, wanted.like, wanted.image)
        return self.finder.definitions(survey, seats, targets, lambda: self.attachments(survey))

    def attachments(self, survey: Survey) -> Attachments:
        """Return what is stored with the snapshot. It is read once."""
        if self.attached is None:
            self.attached = self._read_attachments(survey)
        return self.attached

    def _read_attachments(self, survey: Survey) -> Attachments:
        """Read the attachments. The copy that a resumed restore takes from a node has none, so the original is fetched."""
        if self.file is not None and self.file.attachments is not None:
            return attachments_of(survey, self.means.transport, self.file)
        if named_member(survey, self.wanted.snapshot) is not None:
            return Attachments()
        try:
            with scratch() as directory:
                return attachments_of(survey, self.means.transport, self.from_stores(survey, None, directory)[1])
        except (InputError, Refused) as error:
            return Attachments(problem=error.message)


def _good(found: Mapping[str, Any]) -> dict[str, Any]:
    """Return every host's value. Raises Undetermined if a node has failed since the survey, as its state is then unknown."""
    for value in found.values():
        if isinstance(value, RemoteError):
            raise Undetermined(
                _("{message}; nothing was changed", message=value.message), hint=_("run the same command again")
            ) from value
    return dict(found)
