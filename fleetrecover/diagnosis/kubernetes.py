"""Judge the Kubernetes API servers that use this etcd cluster."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace

from fleetrecover.cluster.members import LOOPBACK, addresses_of, host_of_url, port_of_url
from fleetrecover.cluster.symptoms import has_lost_address
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.moved_control_plane import files_with_lost_address, moved_control_planes
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.diagnosis.verification import CheckResult
from fleetrecover.facts import LiveMember, NodeFacts, Survey
from fleetrecover.language import N_, Local, Ours, Suggestion, Typed, _, join_text
from fleetrecover.language.message import join_paragraphs
from fleetrecover.runtime import manual
from fleetrecover.shell.kubernetes import MANIFEST, ApiServer, ControlPlane, Delayed

CHECK = "kubernetes"
READY, LISTS, SERVERS = _("API server ready"), _("API server lists"), "--etcd-servers"
"""The names of the three checks of `verify`."""
KUBELET = "kubelet"
"""The unit, and the name of the check that `verify` shows only if a kubelet has failed."""

NOT_READY = FindingType(
    "api-server-not-ready",
    Severity.WARNING,
    N_("the API server on {node} is not ready: {reason}"),
    N_("read the log of kube-apiserver on {node}; it can take a minute to reconnect after a recovery"),
    check=CHECK,
)
_DELAYED = NOT_READY.with_wording(
    N_("the API server on {node} has exited, and waits for its next start"),
    N_("start it now with `{start}`. If it exits again, read its log"),
)
_MOVED = NOT_READY.with_wording(
    N_("the API server on {node} advertises {address}, which the host no longer has. It is still in {files}"),
    N_("give the host its old address back, or put the new one in those files"),
    severity=Severity.ERROR,
)
AHEAD = FindingType(
    "api-server-ahead",
    Severity.ERROR,
    N_("the API server on {node} serves lists at version {version}, but etcd is at revision {revision}"),
    N_("restart kube-apiserver on {node}, then every kubelet, controller and operator that watches it"),
    check=CHECK,
)
STALE = FindingType(
    "etcd-servers-stale",
    Severity.WARNING,
    N_("--etcd-servers of the API server on {node} is {given}, but the members are {members}"),
    N_("set --etcd-servers={members} for kube-apiserver on {node} and restart it"),
    check=CHECK,
)
_STALE_BY_INSTALLER = {
    "rke": STALE.with_wording(
        STALE.message,
        N_(
            "in cluster.yml give the role etcd to exactly the nodes {addresses}, then run `{up}` (in Rancher, edit "
            "the cluster's nodes); the flag becomes --etcd-servers={members}"
        ),
    ),
    "kubeadm": STALE.with_wording(
        STALE.message,
        N_(
            "set --etcd-servers={members} in {manifest} on {node}, and the same URLs as etcd.external.endpoints in "
            "the ConfigMap kube-system/kubeadm-config, so that an upgrade keeps them"
        ),
    ),
}
PAUSED = FindingType(
    "controllers-paused",
    Severity.ERROR,
    N_("kube-controller-manager on {node} is paused by an undelete that has not finished"),
    N_("`{undelete}` finishes it and ends the pause. To end only the pause, run `{start}`"),
    check=CHECK,
)
KUBELET_FAILED = FindingType(
    "kubelet-failed",
    Severity.ERROR,
    N_("the kubelet on {node} has failed: {error}"),
    N_("fix that error, then run `{start}`. Until then, nothing restarts etcd or the control plane there"),
    check=CHECK,
)
NOT_QUERIED = FindingType(
    "api-server-unknown", Severity.INFO, N_("the API server on {node} could not be queried: {reason}"), check=CHECK
)
_STARTING = NOT_QUERIED.with_wording(N_("the API server on {node} is still starting"), "")


@dataclass(frozen=True)
class KubernetesHealth:
    """The rows for `verify` and the findings behind them. Both are empty if there is nothing to judge."""

    checks: tuple[CheckResult, ...] = ()
    findings: tuple[Finding, ...] = ()
    _: KW_ONLY
    delayed: Mapping[str, Delayed] = field(default_factory=dict)  # by host, where a component waits
    failed_kubelets: tuple[str, ...] = ()  # their hosts
    down_servers: tuple[Finding, ...] = ()  # about the API servers that are known not to be ready
    spared_kubelets: Mapping[str, str] = field(default_factory=dict)  # why a run did not restart each

    @property
    def advice(self) -> str:
        """The advice for the checks that have failed, and for the kubelets that a run did not restart."""
        hints = dict.fromkeys(check.hint for check in self.checks if not check.ok)
        return join_paragraphs([*hints, *self.spared_kubelets.values()])


def check_api_servers(survey: Survey, plane: ControlPlane, *, pending: Collection[str] = ()) -> KubernetesHealth:
    """Judge the API servers of an available cluster, and the kubelets that run them or etcd.

    An API server on a `pending` host has not had the time to reconnect, so it is unknown if it is not ready.
    """
    # A failed kubelet is why its API server is down, and only its finding has advice that helps.
    servers = {
        host: each
        for host, each in plane.servers.items()
        if each.ready is not False or host not in plane.failed_kubelets
    }
    health = _check_servers(survey, replace(plane, servers=servers), pending)
    failed = [_failed_kubelet_finding(survey, host, error) for host, error in plane.failed_kubelets.items()]
    if not failed:
        return health
    return replace(
        health,
        checks=(_build_check_result(KUBELET, failed, (), ""), *health.checks),
        findings=(*failed, *health.findings),
        failed_kubelets=tuple(plane.failed_kubelets),
    )


def _failed_kubelet_finding(survey: Survey, host: str, error: str) -> Finding:
    where = survey.fleet.host(host)
    error = error or _("see `{command}`", command=OnHost(survey.fleet, where, f"systemctl status {KUBELET}"))
    return KUBELET_FAILED.build_finding(
        host, error=error, start=OnHost(survey.fleet, where, manual.start_unit(KUBELET))
    )


def _check_servers(survey: Survey, plane: ControlPlane, pending: Collection[str]) -> KubernetesHealth:
    members = next(([m for m in node.members if not m.is_learner] for node in survey.healthy_nodes if node.members), [])
    servers = {name: each for name, each in plane.servers.items() if _may_use_this_cluster(survey, name, each, members)}
    if not servers or not members:
        return KubernetesHealth()
    # Whatever keeps us from querying such an API server, its clients cannot reach it.
    moved = [name for name in moved_control_planes(survey) if name in servers and not servers[name].ready]
    servers |= {name: replace(servers[name], ready=False) for name in moved}
    down = [_not_ready_finding(survey, name, each) for name, each in servers.items() if each.ready is False]
    unknown = [
        (_STARTING if each.starting else NOT_QUERIED).build_finding(name, reason=each.reason)
        for name, each in servers.items()
        if each.ready is None
    ]
    ahead = [
        AHEAD.build_finding(name, version=each.list_version, revision=plane.revision)
        for name, each in servers.items()
        if plane.revision is not None and (each.list_version or 0) > plane.revision
    ]
    stale = [
        found for name, each in servers.items() for found in _stale_etcd_servers_findings(survey, name, each, members)
    ]
    unlisted = [name for name, each in servers.items() if each.list_version is None or plane.revision is None]
    flagless = [name for name, each in servers.items() if not each.etcd_servers]
    waiting = [each for each in down if each.node in pending]
    down = [each for each in down if each.node not in pending]
    is_pending = any(each.starting and each.ready is None for each in servers.values())
    is_pending = is_pending or any(not servers[each.node or ""].has_lost_etcd for each in waiting)
    later = [_("run `{verify}` in a minute")] if is_pending else []
    checks: tuple[CheckResult, ...] = (
        _build_check_result(
            READY,
            down,
            [*(each.message for each in (*waiting, *unknown)), *later],
            _("on {servers}", servers=", ".join(servers)),
        ),
        _build_check_result(
            LISTS,
            ahead,
            _describe_unchecked_hosts(unlisted),
            _("not ahead of etcd's revision {revision}", revision=plane.revision),
        ),
        _build_check_result(SERVERS, stale, _describe_unchecked_hosts(flagless), _("names the current members")),
    )
    paused = [
        PAUSED.build_finding(
            name, undelete=_parse_undelete(each), start=OnHost(survey.fleet, survey.fleet.host(name), each.start)
        )
        for name, each in servers.items()
        if each.paused_by
    ]
    if paused:
        hint = _("`{undelete}` ends the pause", undelete=_parse_undelete(servers[paused[0].node or ""]))
        checks = (replace(_build_check_result(_("controllers paused"), paused, (), ""), hint=hint), *checks)
    delayed = {name: each.delayed for name, each in servers.items() if each.delayed.names}
    return KubernetesHealth(
        checks, (*paused, *ahead, *stale, *down, *unknown), delayed=delayed, down_servers=tuple(down)
    )


def _not_ready_finding(survey: Survey, host: str, server: ApiServer) -> Finding:
    if (plane := moved_control_planes(survey).get(host)) is not None:
        # The finding about etcd's own address has the same lines.
        advice = "" if any(map(has_lost_address, survey.nodes)) else new_address_advice(survey)
        files = ", ".join(files_with_lost_address(plane))
        return _MOVED.build_finding(host, address=plane.address, files=files, advice=advice)
    # A kubelet whose certificate has expired would not come back from its restart.
    if "kube-apiserver" in server.delayed.names and not survey.node(host).kubeadm_certificates:
        return _DELAYED.build_finding(host, start=_start_command(survey, host, server.delayed))
    return NOT_READY.build_finding(host, reason=server.reason)


def _start_command(survey: Survey, host: str, delayed: Delayed) -> OnHost:
    command = manual.end_restart_delay(delayed.by_docker, of_kubelet=bool(delayed.by_kubelet))
    return OnHost(survey.fleet, survey.fleet.host(host), command)


def delayed_components_advice(survey: Survey, delayed: Mapping[str, Delayed]) -> list[str]:
    """Return, for each host on which the control plane still waits, the line that starts it."""
    return [
        _(
            "The control plane on {node} may still be in a restart delay ({names}). To end it, run `{start}`",
            names=", ".join(each.names),
            node=host,
            start=_start_command(survey, host, each),
        )
        for host, each in delayed.items()
        if not survey.node(host).kubeadm_certificates  # their findings say what to do first
    ]


def _parse_undelete(server: ApiServer) -> Suggestion:
    """Return the command that has paused the controllers. A node has stored it, so no script gets another than ours."""
    words = Local(server.paused_by).argv
    return Ours(tuple(words[1:])) if words[:2] == ["fleetrecover", "undelete"] else Typed(server.paused_by)


def _describe_unchecked_hosts(hosts: Sequence[str]) -> list[str]:
    return [_("could not be checked on {hosts}", hosts=", ".join(hosts))] if hosts else []


def _build_check_result(name: str, failed: Sequence[Finding], unknown: Sequence[str], passed: str) -> CheckResult:
    if failed:
        hints = dict.fromkeys(each.advice for each in failed)
        return CheckResult(name, False, join_text("; ", (each.message for each in failed)), join_text("; ", hints))
    return CheckResult(name, True, join_text("; ", unknown) or passed, unknown=bool(unknown))


def _may_use_this_cluster(survey: Survey, host: str, server: ApiServer, members: Sequence[LiveMember]) -> bool:
    """Whether the API server may use this cluster. One that is ready and names no member has another etcd, or a proxy."""
    node = survey.node(host)
    return not server.ready or any(
        _does_url_reach_member(survey, node, url, each) for url in server.etcd_servers for each in members
    )


def _does_url_reach_member(survey: Survey, client_node: NodeFacts, url: str, member: LiveMember) -> bool:
    home = next((node for node in survey.healthy_nodes if node.status and node.status.member_id == member.id), None)
    hosts = {host_of_url(each) for each in (*member.client_urls, *member.peer_urls)} - LOOPBACK
    if home is not None:
        hosts |= _host_names_and_addresses(home) | (LOOPBACK if home.name == client_node.name else set())
    return host_of_url(url) in hosts and port_of_url(url) in {port_of_url(each) for each in member.client_urls}


def _host_names_and_addresses(node: NodeFacts) -> set[str]:
    return {*addresses_of(node), node.hostname, node.name} - LOOPBACK


def _stale_etcd_servers_findings(
    survey: Survey, host: str, server: ApiServer, members: Sequence[LiveMember]
) -> Iterator[Finding]:
    node, given = survey.node(host), server.etcd_servers
    started = [member for member in members if member.client_urls]
    named = {url: [each for each in started if _does_url_reach_member(survey, node, url, each)] for url in given}
    if not given or all(named[url] and host_of_url(url) in LOOPBACK for url in given):
        return  # kubeadm's stacked topology: each API server uses the member on its own host
    # A host of the inventory that is not a member now becomes one again at the next `recover`.
    returning = {alias for each in survey.nodes if not each.is_healthy for alias in _host_names_and_addresses(each)}
    gone = [url for url in given if not named[url] and host_of_url(url) not in returning]
    if gone or any(all(member not in found for found in named.values()) for member in started):
        urls = sorted(member.client_urls[0] for member in started)
        yield _STALE_BY_INSTALLER.get(server.installer, STALE).build_finding(
            host,
            given=",".join(given),
            members=",".join(urls),
            addresses=", ".join(map(host_of_url, urls)),
            manifest=MANIFEST,
            up=manual.rke_up(),
        )
