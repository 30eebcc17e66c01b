"""Find etcd's definition for hosts of which none has an etcd, and check that the hosts can run it."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.apply.actions import read_bundle, read_like
from fleetrecover.apply.events import Events
from fleetrecover.cluster.certificates import files_missing
from fleetrecover.cluster.instances import derived_instance, future_instance, model_for, noun_for, own_container
from fleetrecover.cluster.members import ClusterMember, host_of_url
from fleetrecover.cluster.obstacles import not_supplied
from fleetrecover.commands import probes
from fleetrecover.commands.restore import operating_system
from fleetrecover.diagnosis.advice import to_get_image
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import FormatError, InputError, Refused, RemoteError, Undetermined
from fleetrecover.facts import Container, Definition, NodeFacts, Survey
from fleetrecover.flows._rke_sources import Attached, latest_attachments, rke_sources
from fleetrecover.inventory.rke_state import etcd_settings
from fleetrecover.language import _, formatted, joined
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.instances import survivor_without_instance, with_survivor_instance
from fleetrecover.planning.new_hosts import Made, OldMember, data_places, from_rke_settings, from_templates
from fleetrecover.remote import look_at
from fleetrecover.runtime import (
    RkeEtcd,
    kind_of,
    named_by_unit,
    rke_container,
    runtime_of,
    with_flags,
    with_image,
)
from fleetrecover.runtime._definitions import passwords_of_definition
from fleetrecover.snapshots import definitions
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.survey._rke_state import with_stored_certificates
from fleetrecover.survey.prerequisites import Bundle, with_donors, with_instances
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util._secrets import remember
from fleetrecover.util.parsing import load_json

Source = tuple[OldMember, ...] | RkeEtcd
"""What the new definitions are made from."""
_RKE_DATA = "/var/lib/etcd"


@dataclass
class DefinitionFinder:
    """Finds the source of the definitions once, and reports which one it used. `like` and `image` are the options."""

    fleet: Fleet
    transport: Transport
    events: Events | None
    like: Path | None = None
    image: str = ""
    source: Source | None = None

    def definitions(
        self,
        survey: Survey,
        seats: Sequence[ClusterMember],
        targets: Sequence[NodeFacts],
        attached: Callable[[], Attachments],
    ) -> dict[str, Made]:
        """Return a definition for each target. `attached` returns the snapshot's attachments. Raises InputError, Refused."""
        if self.source is None:
            self.source = self._given() or self._left_by_a_run(survey) or self._stored(survey, attached())
        if isinstance(self.source, RkeEtcd):
            settings = replace(self.source, image=self.image or self.source.image)
            self._check_rke(settings, targets)
            return from_rke_settings(survey, seats, targets, settings, self._system)
        remember(*(password for each in self.source for password in passwords_of_definition(each.definition)))
        templates = [
            replace(each, definition=with_image(each.definition, self.image)) if self.image else each
            for each in self.source
        ]
        return from_templates(survey, seats, targets, templates)

    def _system(self, node: NodeFacts) -> str:
        return NodeReader(node.host, self.transport).read(operating_system())

    def _note(self, message: str) -> None:
        if self.events is not None:
            self.events.note(message)

    def _check_rke(self, settings: RkeEtcd, targets: Sequence[NodeFacts]) -> None:
        if services := [node.name for node in targets if named_by_unit(self.fleet, node.host)]:
            raise Refused.unchanged(
                _(
                    "RKE runs etcd in a container, but the inventory has a service on {services}",
                    services=", ".join(services),
                ),
                hint=_("install etcd's unit on one of the hosts, then run the same command again"),
            )
        if not settings.image:
            raise Refused.unchanged(_("RKE's configuration names no etcd image"), hint=_("add --image IMAGE"))

    def _given(self) -> Source | None:
        if self.like is None:
            return None
        document = read_like(self.like)
        if (settings := etcd_settings(document, str(self.like))) is not None:
            return settings
        found = runtime_of(self.fleet).recorded(document, str(self.like))
        if found is None:
            raise InputError(_("--like {like}: it lists no container", like=self.like))
        return (OldMember(*found),)

    def _left_by_a_run(self, survey: Survey) -> Source | None:
        """Return the definition from the latest run that recorded one on a node; None if none did. Raises Refused."""
        kept = [(run_dir, node) for node in survey.nodes for run_dir in node.keeps if run_dir.containers]
        bad: list[str] = []
        for run_dir, node in sorted(kept, key=lambda pair: pair[0].run, reverse=True):
            path = posixpath.join(run_dir.path, "containers.json")
            try:
                data = NodeReader(node.host, self.transport).read(probes.file_bytes(path, bounds.JSON))
                found = runtime_of(self.fleet, node.host).recorded(load_json(data, path), path)
            except (FormatError, Refused) as error:
                bad.append(formatted("{}:{}: {}", node.name, path, error.message))
                continue
            if found is not None:
                self._note(
                    _(
                        "no node has an etcd {noun}: its command is taken from {node}:{path}, as run {run} found it",
                        noun=noun_for(survey),
                        node=node.name,
                        path=path,
                        run=run_dir.run,
                    )
                )
                return (OldMember(*found),)
        if bad:
            raise Refused.unchanged(
                _(
                    "no node has an etcd {noun}, and the definitions saved by earlier runs are unusable: {reasons}",
                    noun=noun_for(survey),
                    reasons=joined("; ", bad),
                ),
                hint=_("copy one here, fix it, and give it as --like FILE"),
            )
        return None

    def _stored(self, survey: Survey, attached: Attachments) -> Source:
        """Use our own record in the snapshot, or else RKE's state, or else RKE's standard container if `--image` was given."""
        noun, problem = noun_for(survey), attached.problem
        try:
            stored = definitions.parse(attached.members, _("the snapshot"))
            if members := [each for each in stored if each.runtime == kind_of(self.fleet)]:
                self._note(_("no host has an etcd {noun}; using the definitions stored with the snapshot", noun=noun))
                if omitted := dict.fromkeys(name for each in members for name in each.omitted):
                    self._note(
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
                    kind=kind_of(self.fleet),
                )
        except FormatError as error:
            problem = error.message
        for source in rke_sources(survey, self.transport, lambda: attached):
            if source.settings is not None:
                self._note(_("no host has an etcd {noun}; using {source}", noun=noun, source=source.called))
                return source.settings
            if source.is_damaged:
                problem = source.problem
        problem = problem or _("the snapshot does not say how its members were started")
        if self.image:
            self._note(_("{problem}; using RKE1's standard container", problem=problem))
            return RkeEtcd(self.image)
        raise Refused.unchanged(
            _("no host has an etcd {noun}, and {problem}", noun=noun, problem=problem),
            hint=_(
                "for RKE1, add --like cluster.rkestate to `recover` or `snapshot restore`, "
                "or --image IMAGE for its standard container. Otherwise give "
                "{definition} as --like FILE",
                definition=runtime_of(self.fleet).hand.definition(),
            ),
        )


def survivor_definition(survey: Survey, diagnosis: Diagnosis, finder: DefinitionFinder) -> Definition | None:
    """Return the definition for a survivor if no host has an instance to copy; else None. Raises InputError, Refused."""
    node = survivor_without_instance(survey, diagnosis)
    if node is None or model_for(survey, node) is not None:
        return None
    made = finder.definitions(survey, diagnosis.seats, [node], partial(latest_attachments, survey, finder.transport))
    supplied = {*read_bundle(finder.like), *map(posixpath.basename, node.supplied_files)}
    check_ready(survey, finder.transport, made, supplied=supplied)
    if node.data is None or data_places(survey, made).get(node.name, ("", ""))[0] not in (
        node.data.path,
        node.data.real,
    ):
        raise Refused(
            _("that definition would not use the data that was found on {node}", node=node.name),
            hint=_("give the definition that etcd had there as --like FILE"),
        )
    name = next((member.name for member in diagnosis.seats if member.host == node.name), "")
    return with_flags(made[node.name][0], {"name": name}) if name else made[node.name][0]


def with_like_certificates(
    survey: Survey, transport: Transport, like: Path | None, *, attached: Attached = Attachments
) -> Survey:
    """Judge the hosts that lack certificates as if those in `--like`, or stored ones, were installed. Raises InputError."""
    if like is None and (removed := _removed_rke_containers(survey)):
        return _with_supplied(survey, transport, removed, {}, attached)
    lacking = [node for node in survey.nodes if node.accessible and (node.donor or files_missing(node))]
    if not lacking:
        return survey
    instances = {node.name: own_container(survey, node) or derived_instance(survey, node) for node in lacking}
    known = {name: each for name, each in instances.items() if each}
    if bundle := read_bundle(like):
        return _with_supplied(survey, transport, known, bundle, attached)
    return with_stored_certificates(survey, transport, known, rke_sources(survey, transport, attached))


def _with_supplied(
    survey: Survey, transport: Transport, instances: Mapping[str, Container], bundle: Bundle, attached: Attached
) -> Survey:
    """Read what these instances lack, and look for it in `bundle`, then on other hosts, then in RKE's sources."""
    survey = with_donors(with_instances(survey, transport, instances, bundle), transport)
    return with_stored_certificates(survey, transport, instances, rke_sources(survey, transport, attached))


def _removed_rke_containers(survey: Survey) -> dict[str, Container]:
    """Return RKE's standard container for each host whose data looks like RKE's, if no host has a container left.

    Only its certificates' paths are used, so that a diagnosis can name the missing ones before `--image` is given.
    """
    if any(node.containers for node in survey.nodes):
        return {}
    found = {}
    for node in survey.nodes:
        if not node.accessible or node.log is None or node.data is None or named_by_unit(survey.fleet, node.host):
            continue
        own = next((each for each in node.log.configuration_at_end.members if each.id == node.log.node_id), None)
        url = own.peer_urls[0] if own is not None and own.name.startswith("etcd-") and own.peer_urls else ""
        if url.startswith("https://") and node.data.path.endswith(_RKE_DATA):
            settings = RkeEtcd("", prefix=node.data.path.removesuffix(_RKE_DATA) or "/")
            spec = rke_container(settings, node.name, host_of_url(url), internal=False)
            found[node.name] = future_instance(survey, node, spec)
    return found


def with_definitions(
    survey: Survey,
    transport: Transport,
    made: Mapping[str, Definition],
    like: Path | None,
    *,
    attached: Attached = Attachments,
) -> Survey:
    """Read what the hosts lack for these definitions. A survey cannot know that while no host has an instance."""
    instances = {name: future_instance(survey, survey.node(name), definition) for name, definition in made.items()}
    return _with_supplied(survey, transport, instances, read_bundle(like), attached)


def with_survivor_definition(
    survey: Survey, diagnosis: Diagnosis, finder: DefinitionFinder, *, attached: Attached = Attachments
) -> Survey:
    """Return `with_definitions` for the survivor's new definition, and for those that the other hosts will derive from it."""
    if diagnosis.definition is None:
        return survey
    future, made = with_survivor_instance(survey, diagnosis, "r"), {}
    for node in future.nodes:
        instance = own_container(future, node) or derived_instance(future, node)
        if node.accessible and instance is not None and instance.spec is not None:
            made[node.name] = instance.spec
    return with_definitions(survey, finder.transport, made, finder.like, attached=attached)


def places_like(survey: Survey, finder: DefinitionFinder) -> dict[str, tuple[str, str]]:
    """Return where `--like` keeps each host's data, if no host has an instance that says so."""
    if finder.like is None or any(node.containers for node in survey.nodes):
        return {}
    return data_places(survey, finder.definitions(survey, (), [n for n in survey.nodes if n.accessible], Attachments))


def check_ready(
    survey: Survey, transport: Transport, made: Mapping[str, Made], *, supplied: Collection[str] = ()
) -> None:
    """Raise Refused that names, for each host, every missing file and an image that no host could supply.

    `supplied` are the names of the files that `--like` would install.
    """
    images = sorted({definition.image for definition, __ in made.values()})
    places = data_places(survey, made)

    def look(host: Host) -> tuple[tuple[str, ...], set[str]]:
        reader, rt = NodeReader(host, transport), runtime_of(survey.fleet, host)
        files = sorted(set(rt.files(made[host.name][0])) - set(places.get(host.name, ())))
        missing = reader.read(probes.missing_files(files))
        missing = not_supplied(missing, [path for path in missing if posixpath.basename(path) in supplied])
        return missing, {each for each in images if reader.read(rt.has_image(each))}

    found: dict[str, tuple[tuple[str, ...], set[str]]] = {}
    for name, value in look_at([survey.node(name).host for name in made], look).items():
        if isinstance(value, RemoteError):
            raise Undetermined.unchanged(value.message, hint=_("run the same command again")) from value
        found[name] = value
    lacking = set(images).difference(*(there for __, there in found.values()))
    missing = {
        name: [*files, *(_("the image {image}", image=image) for image in lacking & {made[name][0].image})]
        for name, (files, __) in found.items()
    }
    if not any(missing.values()):
        return
    first = survey.node(next(iter(made)))
    pulls = (to_get_image(survey, first, each) for each in sorted(lacking))
    steps = [
        *(
            [
                _(
                    "install the files (each certificate must name its host's address), or give RKE's as --like cluster.rkestate"
                )
            ]
            if any(f for f, __ in found.values())
            else []
        ),
        *(_("{pull} (the image is copied to the other hosts)", pull=pull) for pull in pulls),
    ]
    listed = joined(
        "; ",
        (_("{name} lacks {items}", name=name, items=joined(", ", items)) for name, items in missing.items() if items),
    )
    unfit = dict.fromkeys(filter(None, (survey.node(name).stored_state_problem for name in made)))
    raise Refused.unchanged(
        _("etcd could not start on the new hosts: {listed}", listed=joined(". ", [listed, *unfit])),
        hint=_("{steps}, then run the same command again", steps=joined(_(" and "), steps)),
    )
