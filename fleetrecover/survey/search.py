"""Find the etcd of a host that no inventory describes yet, and the runtime that runs it. Read-only.

Each runtime surveys the host in turn. A container or unit that they miss because of its name is found by its open WAL or
by its command, and surveyed under that name.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from fleetrecover.cluster.instances import called, own_container
from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.commands.search import EtcdTraces, WalHolder, traces
from fleetrecover.diagnosis.rules.instances import unsupported_findings
from fleetrecover.errors import InputError
from fleetrecover.facts import Container, PodSetup, Survey
from fleetrecover.language import _, formatted, joined, term
from fleetrecover.model import EtcdSettings, Fleet, Host, Transport
from fleetrecover.runtime import KINDS, kind_of, named_by_unit, runtime_of
from fleetrecover.runtime._definitions import every_etcd_container
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader, ReadCache

_STATIC_POD = "static-pod"
_OF_KUBELET = "k8s_"
"""How the kubelet names its containers. Such a one is a workload, or the static pod that its own runtime finds."""


@dataclass(frozen=True)
class SearchResult:
    """The survey of the host's etcd, whose fleet has the settings that found it.

    `notes` name the other etcds that were seen, and `places` says what each place showed. `unmanaged` describes the etcd
    if it runs outside every runtime and its data is where no inventory leads. `others` has RUNTIME:NAME of the other etcds.
    """

    survey: Survey
    notes: tuple[str, ...] = ()
    places: tuple[str, ...] = ()
    unmanaged: str = ""
    others: tuple[str, ...] = field(default=(), kw_only=True)


def find_etcd(
    fleet: Fleet, transport: Transport, *, first: Survey | None = None, instance: str | None = None
) -> SearchResult:
    """Search the only host of `fleet`. `first` is its survey, if one was taken. Raises RemoteError if the connection is lost.

    `instance` is RUNTIME:NAME of the etcd that is meant. Raises InputError if the host has no such one.
    """
    first = first or take_survey(fleet, transport)
    if not first.nodes[0].reachable:
        return SearchResult(first)
    if instance is not None:
        return SearchResult(_survey_of(fleet, transport, instance))
    reader, probe = NodeReader(fleet.hosts[0], transport), traces()
    seen, problem = reader.attempt(probe, reader.batch([probe])[0])
    surveys = _surveys(first, transport, seen)
    found = _best(surveys, transport, seen, problem.message if problem else "")
    others = dict(_others(found.survey, surveys, reader))
    return replace(found, notes=(*found.notes, *others.values()), others=tuple(others))


def instance_of(fleet: Fleet, host: Host) -> str:
    """Return RUNTIME:NAME of the etcd that an inventory names on a host."""
    runtime = kind_of(fleet, host)
    name = (fleet.etcd.unit or "etcd") if runtime == "systemd" else host.container or fleet.etcd.container
    return f"{runtime}:{name}"


def _survey_of(fleet: Fleet, transport: Transport, instance: str) -> Survey:
    runtime, __, name = instance.partition(":")
    if runtime in KINDS and name:
        etcd = replace(fleet.etcd, unit=name) if runtime == "systemd" else replace(fleet.etcd, container=name)
        survey = take_survey(replace(fleet, etcd=replace(etcd, runtime=runtime)), transport)
        if (own := _instance(survey)) is not None and own.name == name:
            return survey
    raise InputError(
        _("--instance {instance}: {address} has no such etcd", instance=instance, address=fleet.hosts[0].address),
        hint=_("leave --instance out to see which it has"),
    )


def _surveys(first: Survey, transport: Transport, seen: EtcdTraces | None) -> list[Survey]:
    """Survey the host with each runtime until its etcd is certain, and then under each name that those have missed."""
    fleet, surveys, on_kubelet = first.fleet, [first], _runs_on_kubelet(first)
    is_only_one = seen and not seen.processes and not seen.units and _is_usual(first) and first.nodes[0].has_member
    # Without containerd, the static pod's survey waits for a timeout. It comes last unless there is a sign of a pod.
    for runtime in sorted(KINDS, key=lambda kind: (kind == _STATIC_POD) != on_kubelet):
        if runtime != fleet.etcd.runtime and not is_only_one and not _is_certain(surveys[-1]):
            surveys.append(take_survey(replace(fleet, etcd=replace(fleet.etcd, runtime=runtime)), transport))
    missed = _missed(fleet, seen, surveys) if seen else []
    return [*surveys, *(take_survey(replace(fleet, etcd=settings), transport) for settings in missed)]


def _best(surveys: Sequence[Survey], transport: Transport, seen: EtcdTraces | None, problem: str) -> SearchResult:
    """Choose the host's etcd. `problem` says why its processes were not `seen`."""
    first, on_kubelet = surveys[0], _runs_on_kubelet(surveys[0])
    by_runtime = [
        each for each in surveys if each.fleet.etcd == replace(first.fleet.etcd, runtime=each.fleet.etcd.runtime)
    ]
    if certain := next(filter(_is_certain, by_runtime), None):
        return SearchResult(certain)
    candidates = [survey for survey in surveys if not _is_outranked(survey, surveys)]
    best = max(candidates, key=lambda survey: _rank(survey, on_kubelet=on_kubelet), default=first)
    found = SearchResult(best, places=(*_process_places(seen, problem), *_places(surveys)))
    process = _unmanaged(seen, surveys) if seen else None
    if process is not None and _data_of(best) == process.data:
        note = _(
            "{process}. fleetrecover cannot query or stop that process, and `diagnose` does not show it",
            process=_described(process),
        )
        return replace(found, notes=(note,))
    if process is None or _runs(best) or _is_of_kubernetes(best, on_kubelet=on_kubelet):
        return found
    bare = next((survey for survey in surveys if not survey.nodes[0].containers), first)
    memory = ReadCache(places={first.nodes[0].name: (process.data, process.wal)})
    return replace(found, survey=take_survey(bare.fleet, transport, memory=memory), unmanaged=_described(process))


def _unmanaged(seen: EtcdTraces, surveys: Sequence[Survey]) -> WalHolder | None:
    """Return a process with its data on the host that no runtime has: it was started by hand, or by another program."""
    managed = {_data_of(survey) for survey in surveys if _runs(survey)}
    return next((each for each in seen.processes if each.on_host and each.data not in managed), None)


def _instance(survey: Survey) -> Container | None:
    """Return the host's etcd in this survey's runtime. An engine also lists the kubelet's containers, which are not its own."""
    return None if any(unsupported_findings(survey)) else own_container(survey, survey.nodes[0])


def _runs(survey: Survey) -> bool:
    own = _instance(survey)
    return own is not None and own.running


def _is_usual(survey: Survey) -> bool:
    """Return whether the survey shows an etcd as installers set it up: under a name such as `etcd1`, or in k3s or RKE2."""
    own = _instance(survey)
    return own is not None and (own.name.startswith("etcd") or own.server is not None)


def _is_certain(survey: Survey) -> bool:
    """Return whether such an etcd is running, so that the search can end."""
    return _runs(survey) and _is_usual(survey)


def _runs_on_kubelet(first: Survey) -> bool:
    """Return whether the first survey shows a static pod: its manifest, or only its containers if that was moved away."""
    node = first.nodes[0]
    return node.pod_setup is PodSetup.STATIC_POD or (bool(node.containers) and _instance(first) is None)


def _is_of_kubernetes(survey: Survey, *, on_kubelet: bool) -> bool:
    """Return whether the survey's etcd is a control plane's own: a static pod, or else one with data in k3s, RKE2
    or a container that is named as RKE and Kubespray name it.
    """
    own = _instance(survey)
    if survey.fleet.etcd.runtime == _STATIC_POD:
        return on_kubelet or own is not None
    if own is None or not survey.nodes[0].has_member:
        return False
    return own.server is not None or (survey.fleet.etcd.runtime == EtcdSettings().runtime and _is_usual(survey))


def _is_outranked(survey: Survey, surveys: Sequence[Survey]) -> bool:
    """Return whether another survey has the better claim, whatever this one's rank."""
    own, etcd = _instance(survey), survey.fleet.etcd
    if own is None:
        return False
    for other in surveys:
        if _data_of(other) == _data_of(survey):
            if _runs(other) and not own.running:
                return True  # this one is left over from before a move to another runtime
        elif other.fleet.etcd == EtcdSettings(runtime=etcd.runtime) != etcd and other.nodes[0].has_member:
            return own.server is None  # the runtime has left this one out in favour of a member, as it does Rancher's
    return False


def _data_of(survey: Survey) -> str:
    data = survey.nodes[0].data
    return data.real if data is not None else ""


def _rank(survey: Survey, *, on_kubelet: bool) -> tuple[bool, ...]:
    """Order the surveys of one host. The control plane's stopped etcd comes before an application's running one."""
    own, node = _instance(survey), survey.nodes[0]
    has_peers = own is not None and own.config is not None and bool(own.config.initial_cluster)
    return (
        _is_of_kubernetes(survey, on_kubelet=on_kubelet),
        _runs(survey),
        own is not None and node.has_member,
        has_peers,
        node.has_member,
        own is not None,
    )


def _missed(fleet: Fleet, seen: EtcdTraces, surveys: Sequence[Survey]) -> list[EtcdSettings]:
    """Return the settings that name each container or unit which no survey has listed."""
    listed = {each.name for survey in surveys for each in survey.nodes[0].containers}
    containers = [
        replace(fleet.etcd, runtime=process.runtime, container=process.container)
        for process in seen.processes
        if process.container and process.container not in listed and not process.container.startswith(_OF_KUBELET)
    ]
    units = [replace(fleet.etcd, runtime="systemd", unit=unit) for unit in seen.units if unit not in listed]
    unidentified = [
        replace(survey.fleet.etcd, unit=each.name)
        if named_by_unit(survey.fleet, survey.fleet.hosts[0])
        else replace(survey.fleet.etcd, container=each.name)
        for survey in surveys
        for each in survey.nodes[0].unidentified
        if not each.name.startswith(_OF_KUBELET)
    ]
    return list(dict.fromkeys([*containers, *units, *unidentified]))


def _described(process: WalHolder) -> str:
    started = _("in container {name}", name=process.container) if process.container else ""
    return _(
        "process {pid} ({program}, {started}) has its data in {data}",
        pid=process.pid,
        program=process.program,
        started=started or _("a child of {parent}", parent=process.parent),
        data=process.data,
    )


def _others(best: Survey, surveys: Sequence[Survey], reader: NodeReader) -> Iterator[tuple[str, str]]:
    """Yield RUNTIME:NAME and a note for each instance with data of its own, in case the operator meant that one."""
    known = {_data_of(best), *(each.data_path for each in best.nodes[0].containers)}
    for survey, instance, data in _with_data(surveys, reader):
        if data not in known:
            known |= {data, instance.data_path}
            note = _(
                "left out another etcd on this host: {instance} ({state}), with its data in {data}",
                instance=called(survey, survey.nodes[0], instance),
                state=term(instance.state),
                data=data,
            )
            yield f"{survey.fleet.etcd.runtime}:{instance.name}", note


def _with_data(surveys: Sequence[Survey], reader: NodeReader) -> Iterator[tuple[Survey, Container, str]]:
    """Yield each survey's instance that has data, and then the containers that an engine's survey has left out."""
    for survey in surveys:
        if (own := _instance(survey)) is not None and survey.nodes[0].has_member:
            yield survey, own, _data_of(survey)
    engines = {each.fleet.etcd.runtime: each for each in reversed(surveys) if each.nodes[0].cli_problem is None}
    for survey in engines.values():
        listed = (
            reader.tried("containers", partial(every_etcd_container, runtime_of(survey.fleet), reader.read))[0] or ()
        )
        for each in sorted(listed, key=lambda each: not each.running):
            if not each.name.startswith(_OF_KUBELET) and each.state != "created" and each.made_by is None:
                yield survey, each, each.data_path or _("container {name}", name=each.name)


def _process_places(seen: EtcdTraces | None, problem: str) -> Iterator[str]:
    if seen is None:
        yield _("processes: unknown ({problem})", problem=problem)
    elif seen.processes:
        yield from map(_described, seen.processes)
    elif seen.as_root:
        yield _("processes: none has an etcd WAL open")
    else:
        yield _("processes: unknown, because only root sees their open files")


def _places(surveys: Sequence[Survey]) -> Iterator[str]:
    """Describe what each runtime showed, and then each data directory."""
    directories = {}
    for survey in surveys:
        node, etcd, runtime = survey.nodes[0], survey.fleet.etcd, runtime_of(survey.fleet)
        if node.containers:
            yield formatted("{}: {}", etcd.runtime, joined(", ", (called(survey, node, c) for c in node.containers)))
        elif etcd != EtcdSettings(runtime=etcd.runtime):
            continue  # a unit or container that turned out not to be an etcd
        elif node.cli_problem is not None and node.data is not None and not node.data.who.endswith(ROOT):
            yield _(
                "{runtime}: this account may not use `{cli}`, or it is missing", runtime=etcd.runtime, cli=runtime.cli
            )
        elif node.cli_problem is not None:
            yield _("{runtime}: `{cli}` is missing or does not respond", runtime=etcd.runtime, cli=runtime.cli)
        else:
            yield _("{runtime}: no etcd {noun}", runtime=etcd.runtime, noun=runtime.hand.noun)
        if node.data is not None and node.log_problem is not None:
            directories[node.data.path] = node.log_problem.message
    for path, problem in directories.items():
        yield formatted("{}: {}", path, problem)
