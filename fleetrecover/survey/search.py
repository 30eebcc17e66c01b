"""Find the etcd of a host that no inventory describes yet, and the runtime that runs it. Read-only.

Each runtime surveys the host in turn. A container or unit that they miss because of its name is found by its open WAL or
by its command, and surveyed under that name.
"""

from collections.abc import Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial

from fleetrecover.cluster.instances import describe_instance, own_container
from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.cluster.supervisors import find_unsupported_pod
from fleetrecover.errors import InputError
from fleetrecover.facts import Container, PodSetup, Survey
from fleetrecover.language import _, code_to_message, format_text, join_text
from fleetrecover.model import EtcdSettings, Fleet, Host, Transport
from fleetrecover.runtime import KINDS, list_all_etcd_containers, runtime_name_of, runtime_of, uses_systemd_unit
from fleetrecover.shell.search import EtcdTraces, WalHolder, find_etcd_processes_and_units
from fleetrecover.survey.cache import HostHints, ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.without_etcd import NoEtcd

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
    _: KW_ONLY
    others: tuple[str, ...] = ()
    peers: tuple[
        Container, ...
    ] = ()  # the host's instances with the same --initial-cluster, which other surveys have found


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
        return SearchResult(_survey_named_instance(fleet, transport, instance))
    reader, probe = NodeReader(fleet.hosts[0], transport), find_etcd_processes_and_units()
    etcd_traces, problem = reader.try_parse(probe, reader.run_batch([probe])[0])
    surveys = _survey_each_runtime(first, transport, etcd_traces)
    found = _choose_host_etcd(surveys, transport, etcd_traces, problem.message if problem else "")
    others = dict(_describe_other_etcds(found.survey, surveys, reader))
    return replace(
        found, notes=(*found.notes, *others.values()), others=tuple(others), peers=_list_peers(found.survey, surveys)
    )


def _list_peers(chosen: Survey, surveys: Sequence[Survey]) -> tuple[Container, ...]:
    own = _surveyed_etcd_instance(chosen)
    if own is None or own.config is None or not own.config.initial_cluster:
        return ()
    alike = (each for each in surveys if each is not chosen and each.fleet.etcd.runtime == chosen.fleet.etcd.runtime)
    instances = (one for each in alike for one in each.nodes[0].containers if one.id != own.id)
    return tuple(one for one in instances if one.config and one.config.initial_cluster == own.config.initial_cluster)


def format_instance_selector(fleet: Fleet, host: Host) -> str:
    """Return RUNTIME:NAME of the etcd that an inventory names on a host."""
    runtime = runtime_name_of(fleet, host)
    name = (fleet.etcd.unit or "etcd") if runtime == "systemd" else host.container or fleet.etcd.container
    return f"{runtime}:{name}"


def _survey_named_instance(fleet: Fleet, transport: Transport, instance: str) -> Survey:
    runtime, __, name = instance.partition(":")
    if runtime in KINDS and name:
        etcd = replace(fleet.etcd, unit=name) if runtime == "systemd" else replace(fleet.etcd, container=name)
        survey = take_survey(replace(fleet, etcd=replace(etcd, runtime=runtime)), transport)
        if (own := _surveyed_etcd_instance(survey)) is not None and own.name == name:
            return survey
    raise InputError(
        _("--instance {instance}: {address} has no such etcd", instance=instance, address=fleet.hosts[0].address),
        hint=_("leave --instance out to see which it has"),
    )


def _survey_each_runtime(first: Survey, transport: Transport, etcd_traces: EtcdTraces | None) -> list[Survey]:
    """Survey the host with each runtime until its etcd is certain, and then under each name that those have missed."""
    fleet, surveys, on_kubelet = first.fleet, [first], _runs_on_kubelet(first)
    without_etcd: list[NoEtcd] = []

    def survey_with(settings: EtcdSettings) -> None:
        try:
            surveys.append(take_survey(replace(fleet, etcd=settings), transport))
        except NoEtcd as error:  # the server's external etcd may be on this host too
            without_etcd.append(error)

    is_only_one = (
        etcd_traces
        and not etcd_traces.processes
        and not etcd_traces.units
        and _has_standard_etcd_name(first)
        and first.nodes[0].has_member_data
    )
    # Without containerd, the static pod's survey waits for a timeout. It comes last unless there is a sign of a pod.
    for runtime in sorted(KINDS, key=lambda kind: (kind == _STATIC_POD) != on_kubelet):
        if runtime != fleet.etcd.runtime and not is_only_one and not _is_standard_etcd_running(surveys[-1]):
            survey_with(replace(fleet.etcd, runtime=runtime))
    for settings in _settings_for_missed_etcds(fleet, etcd_traces, surveys) if etcd_traces else ():
        survey_with(settings)
    if without_etcd and not any(each.nodes[0].containers or each.nodes[0].has_member_data for each in surveys):
        raise without_etcd[0]
    return surveys


def _choose_host_etcd(
    surveys: Sequence[Survey], transport: Transport, etcd_traces: EtcdTraces | None, problem: str
) -> SearchResult:
    """Choose the host's etcd. `problem` says why its processes were not seen."""
    first, on_kubelet = surveys[0], _runs_on_kubelet(surveys[0])
    by_runtime = [
        each for each in surveys if each.fleet.etcd == replace(first.fleet.etcd, runtime=each.fleet.etcd.runtime)
    ]
    if certain := next(filter(_is_standard_etcd_running, by_runtime), None):
        return SearchResult(certain)
    candidates = [survey for survey in surveys if not _is_outranked(survey, surveys)]
    best = max(candidates, key=lambda survey: _rank_survey(survey, on_kubelet=on_kubelet), default=first)
    found = SearchResult(
        best, places=(*_describe_process_search(etcd_traces, problem), *_describe_runtime_search(surveys))
    )
    process = _find_unmanaged_process(etcd_traces, surveys) if etcd_traces else None
    if process is not None and _data_dir_of(best) == process.data:
        note = _(
            "{process}. fleetrecover cannot query or stop that process, and `diagnose` does not show it",
            process=_describe_process(process),
        )
        return replace(found, notes=(note,))
    if process is None or _is_etcd_running(best) or _is_control_plane_etcd(best, on_kubelet=on_kubelet):
        return found
    bare = next((survey for survey in surveys if not survey.nodes[0].containers), first)
    cache = ReadCache(hints=HostHints(data_dirs={first.nodes[0].name: (process.data, process.wal)}))
    return replace(found, survey=take_survey(bare.fleet, transport, cache=cache), unmanaged=_describe_process(process))


def _find_unmanaged_process(etcd_traces: EtcdTraces, surveys: Sequence[Survey]) -> WalHolder | None:
    """Return a process with its data on the host that no runtime has: it was started by hand, or by another program."""
    managed = {_data_dir_of(survey) for survey in surveys if _is_etcd_running(survey)}
    return next((each for each in etcd_traces.processes if each.on_host and each.data not in managed), None)


def _surveyed_etcd_instance(survey: Survey) -> Container | None:
    """Return the host's etcd in this survey's runtime. An engine also lists the kubelet's containers, which are not its own."""
    return None if find_unsupported_pod(survey) else own_container(survey, survey.nodes[0])


def _is_etcd_running(survey: Survey) -> bool:
    own = _surveyed_etcd_instance(survey)
    return own is not None and own.is_running


def _has_standard_etcd_name(survey: Survey) -> bool:
    """Return whether the survey shows an etcd as installers set it up: under a name such as `etcd1`, or in k3s or RKE2."""
    own = _surveyed_etcd_instance(survey)
    return own is not None and (own.name.startswith("etcd") or own.server is not None)


def _is_standard_etcd_running(survey: Survey) -> bool:
    """Return whether such an etcd is running, so that the search can end."""
    return _is_etcd_running(survey) and _has_standard_etcd_name(survey)


def _runs_on_kubelet(first: Survey) -> bool:
    """Return whether the first survey shows a static pod: its manifest, or only its containers if that was moved away."""
    node = first.nodes[0]
    return node.pod_setup is PodSetup.STATIC_POD or (bool(node.containers) and _surveyed_etcd_instance(first) is None)


def _is_control_plane_etcd(survey: Survey, *, on_kubelet: bool) -> bool:
    """Return whether the survey's etcd is a control plane's own: a static pod, or else one with data in k3s, RKE2
    or a container that is named as RKE and Kubespray name it.
    """
    own = _surveyed_etcd_instance(survey)
    if survey.fleet.etcd.runtime == _STATIC_POD:
        return on_kubelet or own is not None
    if own is None or not survey.nodes[0].has_member_data:
        return False
    return own.server is not None or (
        survey.fleet.etcd.runtime == EtcdSettings().runtime and _has_standard_etcd_name(survey)
    )


def _is_outranked(survey: Survey, surveys: Sequence[Survey]) -> bool:
    """Return whether another survey has the better claim, whatever this one's rank."""
    own, etcd = _surveyed_etcd_instance(survey), survey.fleet.etcd
    if own is None:
        return False
    for other in surveys:
        if _data_dir_of(other) == _data_dir_of(survey):
            if _is_etcd_running(other) and not own.is_running:
                return True  # this one is left over from before a move to another runtime
        elif other.fleet.etcd == EtcdSettings(runtime=etcd.runtime) != etcd and other.nodes[0].has_member_data:
            return own.server is None  # the runtime has left this one out in favour of a member, as it does Rancher's
    return False


def _data_dir_of(survey: Survey) -> str:
    data = survey.nodes[0].data
    return data.real if data is not None else ""


def _rank_survey(survey: Survey, *, on_kubelet: bool) -> tuple[bool, ...]:
    """Order the surveys of one host. The control plane's stopped etcd comes before an application's running one."""
    own, node = _surveyed_etcd_instance(survey), survey.nodes[0]
    has_peers = own is not None and own.config is not None and bool(own.config.initial_cluster)
    return (
        _is_control_plane_etcd(survey, on_kubelet=on_kubelet),
        _is_etcd_running(survey),
        own is not None and node.has_member_data,
        has_peers,
        node.has_member_data,
        own is not None,
    )


def _settings_for_missed_etcds(fleet: Fleet, etcd_traces: EtcdTraces, surveys: Sequence[Survey]) -> list[EtcdSettings]:
    """Return the settings that name each container or unit which no survey has listed."""
    listed = {each.name for survey in surveys for each in survey.nodes[0].containers}
    containers = [
        replace(fleet.etcd, runtime=process.runtime, container=process.container)
        for process in etcd_traces.processes
        if process.container and process.container not in listed and not process.container.startswith(_OF_KUBELET)
    ]
    units = [replace(fleet.etcd, runtime="systemd", unit=unit) for unit in etcd_traces.units if unit not in listed]
    unidentified = [
        replace(survey.fleet.etcd, unit=each.name)
        if uses_systemd_unit(survey.fleet, survey.fleet.hosts[0])
        else replace(survey.fleet.etcd, container=each.name)
        for survey in surveys
        for each in survey.nodes[0].unidentified
        if not each.name.startswith(_OF_KUBELET)
    ]
    return list(dict.fromkeys([*containers, *units, *unidentified]))


def _describe_process(process: WalHolder) -> str:
    started = _("in container {name}", name=process.container) if process.container else ""
    return _(
        "process {pid} ({program}, {started}) has its data in {data}",
        pid=process.pid,
        program=process.program,
        started=started or _("a child of {parent}", parent=process.parent),
        data=process.data,
    )


def _describe_other_etcds(best: Survey, surveys: Sequence[Survey], reader: NodeReader) -> Iterator[tuple[str, str]]:
    """Yield RUNTIME:NAME and a note for each instance with data of its own, in case the operator meant that one."""
    known = {_data_dir_of(best), *(each.data_path for each in best.nodes[0].containers)}
    for survey, instance, data in _list_instances_with_data(surveys, reader):
        if data not in known:
            known |= {data, instance.data_path}
            note = _(
                "left out another etcd on this host: {instance} ({state}), with its data in {data}",
                instance=describe_instance(survey, survey.nodes[0], instance),
                state=code_to_message(instance.state),
                data=data,
            )
            yield f"{survey.fleet.etcd.runtime}:{instance.name}", note


def _list_instances_with_data(surveys: Sequence[Survey], reader: NodeReader) -> Iterator[tuple[Survey, Container, str]]:
    """Yield each survey's instance that has data, and then the containers that an engine's survey has left out."""
    for survey in surveys:
        if (own := _surveyed_etcd_instance(survey)) is not None and survey.nodes[0].has_member_data:
            yield survey, own, _data_dir_of(survey)
    engines = {each.fleet.etcd.runtime: each for each in reversed(surveys) if each.nodes[0].cli_problem is None}
    for survey in engines.values():
        listed = (
            reader.catch_parse_problem(
                "containers", partial(list_all_etcd_containers, runtime_of(survey.fleet), reader.read)
            )[0]
            or ()
        )
        for each in sorted(listed, key=lambda each: not each.is_running):
            if not each.name.startswith(_OF_KUBELET) and each.state != "created" and each.created_by_run is None:
                yield survey, each, each.data_path or _("container {name}", name=each.name)


def _describe_process_search(etcd_traces: EtcdTraces | None, problem: str) -> Iterator[str]:
    if etcd_traces is None:
        yield _("processes: unknown ({problem})", problem=problem)
    elif etcd_traces.processes:
        yield from map(_describe_process, etcd_traces.processes)
    elif etcd_traces.as_root:
        yield _("processes: none has an etcd WAL open")
    else:
        yield _("processes: unknown, because only root sees their open files")


def _describe_runtime_search(surveys: Sequence[Survey]) -> Iterator[str]:
    """Describe what each runtime showed, and then each data directory."""
    directories = {}
    for survey in surveys:
        node, etcd, runtime = survey.nodes[0], survey.fleet.etcd, runtime_of(survey.fleet)
        if node.containers:
            yield format_text(
                "{}: {}", etcd.runtime, join_text(", ", (describe_instance(survey, node, c) for c in node.containers))
            )
        elif etcd != EtcdSettings(runtime=etcd.runtime):
            continue  # a unit or container that turned out not to be an etcd
        elif node.cli_problem is not None and node.is_answer_over_limit:
            yield _("{runtime}: unknown ({problem})", runtime=etcd.runtime, problem=node.cli_problem.message)
        elif node.cli_problem is not None and node.data is not None and not node.data.who.endswith(ROOT):
            yield _(
                "{runtime}: this account may not use `{cli}`, or it is missing", runtime=etcd.runtime, cli=runtime.cli
            )
        elif node.cli_problem is not None:
            yield _("{runtime}: `{cli}` is missing or does not respond", runtime=etcd.runtime, cli=runtime.cli)
        else:
            yield _("{runtime}: no etcd {noun}", runtime=etcd.runtime, noun=runtime.manual_commands.noun)
        if node.data is not None and node.log_problem is not None:
            directories[node.data.path] = node.log_problem.message
    for path, problem in directories.items():
        yield format_text("{}: {}", path, problem)
