"""Find etcd's definition for hosts of which none has an etcd, and check that the hosts can run it."""

import posixpath
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.apply.actions import read_like_certificates, read_like_file
from fleetrecover.apply.events import Events
from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.instances import (
    build_planned_instance,
    choose_template_node,
    derive_instance_from_peer,
    instance_noun_for,
    own_container,
)
from fleetrecover.cluster.members import ClusterMember, host_of_url
from fleetrecover.cluster.obstacles import exclude_supplied_paths
from fleetrecover.cluster.replica import may_have_client_writes
from fleetrecover.diagnosis.advice import pull_image_advice
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import FormatError, InputError, Refused, RemoteError, Undetermined
from fleetrecover.facts import Container, Definition, NodeFacts, Survey
from fleetrecover.flows.rke_sources import Attached, read_latest_definitions, read_rke_sources
from fleetrecover.inventory.rke_state import extract_etcd_settings
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.instances import survivor_without_instance, with_survivor_instance
from fleetrecover.planning.restore.new_hosts import (
    Made,
    OldMember,
    data_and_wal_dirs_by_host,
    definitions_from_rke_settings,
    definitions_from_templates,
)
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import (
    RkeEtcd,
    build_rke_etcd_container,
    configured_instance_name,
    passwords_of_definition,
    runtime_name_of,
    runtime_of,
    uses_systemd_unit,
    with_flags,
    with_image,
)
from fleetrecover.runtime.one_cluster import DEFAULT_NAME
from fleetrecover.shell import probes
from fleetrecover.shell.restore import read_operating_system
from fleetrecover.snapshots import definitions
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.prerequisites import Bundle, find_certificate_donors, probe_instance_prerequisites
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.rke_state import try_stored_certificates
from fleetrecover.util.parsing import load_json
from fleetrecover.util.secrets import register_secrets

Source = tuple[OldMember, ...] | RkeEtcd
"""What the new definitions are made from."""
_RKE_DATA = "/var/lib/etcd"
_ANY_IMAGE = "etcd"
"""Stands for `--image` where only the paths of a definition matter."""


@dataclass
class DefinitionFinder:
    """Finds the source of the definitions once, and reports which one it used. `like` and `image` are the options."""

    fleet: Fleet
    transport: Transport
    events: Events | None
    like: Path | None = None
    image: str = ""
    source: Source | None = None
    _: KW_ONLY
    cache: ReadCache = field(default_factory=ReadCache)

    def build_definitions(
        self,
        survey: Survey,
        members: Sequence[ClusterMember],
        targets: Sequence[NodeFacts],
        attached: Callable[[], Attachments],
    ) -> dict[str, Made]:
        """Return a definition for each target. `attached` returns the snapshot's attachments. Raises InputError, Refused."""
        if self.source is None:
            self.source = (
                self._read_like_option()
                or self._read_from_earlier_run(survey)
                or self._find_in_snapshot_or_rke_state(survey, attached())
            )
        if isinstance(self.source, RkeEtcd):
            settings = replace(self.source, image=self.image or self.source.image)
            self._require_usable_rke_settings(settings, targets)
            return definitions_from_rke_settings(survey, members, targets, settings, self._query_operating_system)
        register_secrets(*(password for each in self.source for password in passwords_of_definition(each.definition)))
        templates = [
            replace(each, definition=with_image(each.definition, self.image)) if self.image else each
            for each in self.source
        ]
        return definitions_from_templates(survey, members, targets, templates)

    def _query_operating_system(self, node: NodeFacts) -> str:
        return NodeReader(node.host, self.transport).read(read_operating_system())

    def _report_note(self, message: str) -> None:
        if self.events is not None:
            self.events.note(message)

    def _require_usable_rke_settings(self, settings: RkeEtcd, targets: Sequence[NodeFacts]) -> None:
        if services := [node.name for node in targets if uses_systemd_unit(self.fleet, node.host)]:
            raise Refused.with_nothing_changed(
                _(
                    "RKE runs etcd in a container, but the inventory has a service on {services}",
                    services=", ".join(services),
                ),
                hint=_("install etcd's unit on one of the hosts, then run the same command again"),
            )
        if not settings.image:
            raise Refused.with_nothing_changed(
                _("RKE's configuration names no etcd image"), hint=_("add --image IMAGE")
            )

    def _read_like_option(self) -> Source | None:
        if self.like is None:
            return None
        document = read_like_file(self.like)
        if (settings := extract_etcd_settings(document, str(self.like))) is not None:
            return settings
        if isinstance(document, dict) and "desiredState" in document:
            raise InputError(
                _("--like {like}: the state in it is empty, as a failed restore by RKE leaves it", like=self.like),
                hint=_("omit --like: RKE keeps a copy of its state in etcd, and so in every snapshot"),
            )
        found = runtime_of(self.fleet).recorded(document, str(self.like))
        if found is None:
            raise InputError(_("--like {like}: it lists no container", like=self.like))
        return (OldMember(*found),)

    def _read_from_earlier_run(self, survey: Survey) -> Source | None:
        """Return the definition from the latest run that recorded one on a node; None if none did. Raises Refused."""
        kept = [(run_dir, node) for node in survey.nodes for run_dir in node.run_dirs if run_dir.containers]
        bad: list[str] = []
        for run_dir, node in sorted(kept, key=lambda pair: pair[0].run, reverse=True):
            path = posixpath.join(run_dir.path, "containers.json")
            try:
                data = NodeReader(node.host, self.transport).read(probes.read_file_head(path, bounds.JSON))
                found = runtime_of(self.fleet, node.host).recorded(load_json(data, path), path)
            except (FormatError, Refused) as error:
                bad.append(format_text("{}:{}: {}", node.name, path, error.message))
                continue
            if found is not None:
                self._report_note(
                    _(
                        "no node has an etcd {noun}: its command is taken from {node}:{path}, as run {run} found it",
                        noun=instance_noun_for(survey),
                        node=node.name,
                        path=path,
                        run=run_dir.run,
                    )
                )
                return (OldMember(*found),)
        if bad:
            raise Refused.with_nothing_changed(
                _(
                    "no node has an etcd {noun}, and the definitions saved by earlier runs are unusable: {reasons}",
                    noun=instance_noun_for(survey),
                    reasons=join_text("; ", bad),
                ),
                hint=_("copy one here, fix it, and give it as --like FILE"),
            )
        return None

    def _find_in_snapshot_or_rke_state(self, survey: Survey, attached: Attachments) -> Source:
        """Use our own record in the snapshot, or else RKE's state, or else RKE's standard container if `--image` was given."""
        noun, problem = instance_noun_for(survey), attached.problem
        try:
            stored = definitions.parse_member_definitions(attached.members, _("the snapshot"))
            if members := [each for each in stored if each.runtime == runtime_name_of(self.fleet)]:
                self._report_note(
                    _("no host has an etcd {noun}; using the definitions stored with the snapshot", noun=noun)
                )
                if omitted := dict.fromkeys(name for each in members for name in each.omitted):
                    self._report_note(
                        _(
                            "not stored because they may hold secrets, so not restored: {omitted}",
                            omitted=", ".join(omitted),
                        )
                    )
                return tuple(OldMember(each.definition, each.hostname, each.host) for each in members)
            if stored:
                problem = _(
                    "the snapshot's members ran under {runtime}, not {kind}",
                    runtime=stored[0].runtime,
                    kind=runtime_name_of(self.fleet),
                )
        except FormatError as error:
            problem = error.message
        for source in read_rke_sources(survey, self.transport, lambda: attached):
            if source.settings is not None:
                self._report_note(_("no host has an etcd {noun}; using {source}", noun=noun, source=source.called))
                return source.settings
            if source.is_damaged:
                problem = source.problem
        problem = problem or _("the snapshot does not say how its members were started")
        if self.image:
            self._report_note(_("{problem}; using RKE1's standard container", problem=problem))
            return RkeEtcd(self.image)
        raise Refused.with_nothing_changed(
            _("no host has an etcd {noun}, and {problem}", noun=noun, problem=problem),
            hint=_(
                "for RKE1, add --like cluster.rkestate to `recover` or `snapshot restore`, "
                "or --image IMAGE for its standard container. Otherwise give "
                "{definition} as --like FILE",
                definition=runtime_of(self.fleet).manual_commands.definition(),
            ),
        )


def find_survivor_definition(survey: Survey, diagnosis: Diagnosis, finder: DefinitionFinder) -> Definition | None:
    """Return the definition for a survivor if no host has an instance to copy; else None. Raises InputError, Refused."""
    node = survivor_without_instance(survey, diagnosis)
    if node is None or choose_template_node(survey, node) is not None:
        return None
    host_definitions = finder.build_definitions(
        survey, diagnosis.members, [node], partial(read_latest_definitions, survey, finder.transport, finder.cache)
    )
    supplied = {*read_like_certificates(finder.like), *map(posixpath.basename, node.supplied_files)}
    require_files_and_images(survey, finder.transport, host_definitions, supplied=supplied)
    if node.data is None or data_and_wal_dirs_by_host(survey, host_definitions).get(node.name, ("", ""))[0] not in (
        node.data.path,
        node.data.real,
    ):
        raise Refused(
            _("that definition would not use the data that was found on {node}", node=node.name),
            hint=_("give the definition that etcd had there as --like FILE"),
        )
    name = next((member.name for member in diagnosis.members if member.host == node.name), "")
    return with_flags(host_definitions[node.name][0], {"name": name}) if name else host_definitions[node.name][0]


def collect_missing_certificates(
    survey: Survey,
    transport: Transport,
    like: Path | None,
    *,
    attached: Attached = Attachments,
    stored: Mapping[str, Definition] | None = None,
) -> Survey:
    """Judge the hosts that lack certificates as if those in `--like`, or stored ones, were installed. Raises InputError.

    `stored` are the definitions of removed instances, as far as they are known.
    """
    if like is None and (removed := _guess_removed_rke_containers(survey, stored or {})):
        return _collect_missing_instance_files(survey, transport, removed, {}, attached)
    lacking = [node for node in survey.nodes if node.is_accessible and (node.donor or list_tls_file_faults(node))]
    if not lacking:
        return survey
    instances = {node.name: own_container(survey, node) or derive_instance_from_peer(survey, node) for node in lacking}
    known = {name: each for name, each in instances.items() if each}
    if bundle := read_like_certificates(like):
        return _collect_missing_instance_files(survey, transport, known, bundle, attached)
    return try_stored_certificates(survey, transport, known, read_rke_sources(survey, transport, attached))


def _collect_missing_instance_files(
    survey: Survey, transport: Transport, instances: Mapping[str, Container], bundle: Bundle, attached: Attached
) -> Survey:
    """Read what these instances lack, and look for it in `bundle`, then on other hosts, then in RKE's sources."""
    survey = find_certificate_donors(probe_instance_prerequisites(survey, transport, instances, bundle), transport)
    return try_stored_certificates(survey, transport, instances, read_rke_sources(survey, transport, attached))


def _guess_removed_rke_containers(survey: Survey, stored: Mapping[str, Definition]) -> dict[str, Container]:
    """Return RKE's standard container for each host whose data looks like RKE's, if no host has a container left.

    Only its certificates' paths are used, so that a diagnosis can name the missing ones before `--image` is given.
    """
    if any(node.containers for node in survey.nodes):
        return {}
    found = {}
    for node in survey.nodes:
        if (
            not node.is_accessible
            or node.log is None
            or node.data is None
            or uses_systemd_unit(survey.fleet, node.host)
        ):
            continue
        own = next((each for each in node.log.configuration_at_end.members if each.id == node.log.node_id), None)
        url = own.peer_urls[0] if own is not None and own.name.startswith("etcd-") and own.peer_urls else ""
        if url.startswith("https://") and node.data.path.endswith(_RKE_DATA):
            settings = RkeEtcd("", prefix=node.data.path.removesuffix(_RKE_DATA) or "/")
            spec: Definition = build_rke_etcd_container(settings, node.name, host_of_url(url), internal=False)
            if node.name in stored:  # its certificates need not be below the same prefix as its data
                spec = with_image(stored[node.name], settings.image)
            found[node.name] = build_planned_instance(survey, node, spec)
    return found


def collect_definition_needs(
    survey: Survey,
    transport: Transport,
    host_definitions: Mapping[str, Definition],
    like: Path | None,
    *,
    attached: Attached = Attachments,
) -> Survey:
    """Read what the hosts lack for these definitions. A survey cannot know that while no host has an instance."""
    instances = {
        name: build_planned_instance(survey, survey.node(name), definition)
        for name, definition in host_definitions.items()
    }
    return _collect_missing_instance_files(survey, transport, instances, read_like_certificates(like), attached)


def collect_survivor_definition_needs(
    survey: Survey, diagnosis: Diagnosis, finder: DefinitionFinder, *, attached: Attached = Attachments
) -> Survey:
    """Return `collect_definition_needs` for the survivor's new definition, and for those that other hosts derive from it."""
    if diagnosis.definition is None:
        return survey
    future, host_definitions = with_survivor_instance(survey, diagnosis, "r"), {}
    for node in future.nodes:
        instance = own_container(future, node) or derive_instance_from_peer(future, node)
        if node.is_accessible and instance is not None and instance.spec is not None:
            host_definitions[node.name] = instance.spec
    return collect_definition_needs(survey, finder.transport, host_definitions, finder.like, attached=attached)


def find_removed_definitions(survey: Survey, finder: DefinitionFinder) -> dict[str, Made]:
    """Return the definitions from which a restore takes the data directories, if no host shows an instance or data."""
    targets = [node for node in survey.nodes if node.is_accessible]
    # A snapshot may be older than a move of the data, so it must not lead away from data that was found.
    if not targets or any(node.containers or may_have_client_writes(node) for node in survey.nodes):
        return {}
    finder = replace(finder, image=finder.image or _ANY_IMAGE)
    try:
        made = finder.build_definitions(
            survey, (), targets, partial(read_latest_definitions, survey, finder.transport, finder.cache)
        )
    except InputError, Refused:
        return {}  # a restore has no definition either, and says why
    return {
        name: each for name, each in made.items() if _may_be_own_definition(survey.fleet, survey.node(name), each[0])
    }


def _may_be_own_definition(fleet: Fleet, node: NodeFacts, definition: Definition) -> bool:
    """Return whether a stored definition fits the inventory. Two clusters may keep their snapshots in one directory."""
    wanted = configured_instance_name(fleet, node.host)
    sets_no_name = wanted == DEFAULT_NAME and not (node.host.container or node.host.unit)
    return definition.name == wanted or (sets_no_name and not node.unidentified)


def data_dirs_from_like_file(survey: Survey, finder: DefinitionFinder) -> dict[str, tuple[str, str]]:
    """Return where `--like` keeps each host's data, if no host has an instance that says so."""
    if finder.like is None or any(node.containers for node in survey.nodes):
        return {}
    return data_and_wal_dirs_by_host(
        survey, finder.build_definitions(survey, (), [n for n in survey.nodes if n.is_accessible], Attachments)
    )


def require_files_and_images(
    survey: Survey, transport: Transport, host_definitions: Mapping[str, Made], *, supplied: Collection[str] = ()
) -> None:
    """Raise Refused that names, for each host, every missing file and an image that no host could supply.

    `supplied` are the names of the files that `--like` would install.
    """
    images = sorted({definition.image for definition, __ in host_definitions.values()})
    places = data_and_wal_dirs_by_host(survey, host_definitions)

    def probe_files_and_images(host: Host) -> tuple[tuple[str, ...], set[str]]:
        reader, rt = NodeReader(host, transport), runtime_of(survey.fleet, host)
        files = sorted(set(rt.files(host_definitions[host.name][0])) - set(places.get(host.name, ())))
        missing = reader.read(probes.find_missing_files(files))
        missing = exclude_supplied_paths(missing, [path for path in missing if posixpath.basename(path) in supplied])
        return missing, {each for each in images if reader.read(rt.has_image(each))}

    found: dict[str, tuple[tuple[str, ...], set[str]]] = {}
    for name, value in probe_hosts(
        [survey.node(name).host for name in host_definitions], probe_files_and_images
    ).items():
        if isinstance(value, RemoteError):
            raise Undetermined.with_nothing_changed(value.message, hint=_("run the same command again")) from value
        found[name] = value
    lacking = set(images).difference(*(there for __, there in found.values()))
    missing = {
        name: [*files, *(_("the image {image}", image=image) for image in lacking & {host_definitions[name][0].image})]
        for name, (files, __) in found.items()
    }
    if not any(missing.values()):
        return
    first = survey.node(next(iter(host_definitions)))
    pulls = (pull_image_advice(survey, first, each) for each in sorted(lacking))
    install = _("install the files (each certificate must name its host's address)")
    if not supplied:
        install = _("{install}, or give RKE's as --like cluster.rkestate", install=install)
    steps = [
        *([install] if any(files for files, __ in found.values()) else []),
        *(_("{pull} (the image is copied to the other hosts)", pull=pull) for pull in pulls),
    ]
    listed = join_text(
        "; ",
        (
            _("{name} lacks {items}", name=name, items=join_text(", ", items))
            for name, items in missing.items()
            if items
        ),
    )
    unfit = dict.fromkeys(filter(None, (survey.node(name).stored_state_problem for name in host_definitions)))
    raise Refused.with_nothing_changed(
        _("etcd could not start on the new hosts: {listed}", listed=join_text(". ", [listed, *unfit])),
        hint=_("{steps}, then run the same command again", steps=join_text(_(" and "), steps)),
    )
