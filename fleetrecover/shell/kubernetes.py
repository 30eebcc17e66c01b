"""Query a host's kube-apiserver, end its control plane's restart delay, and pause its controller manager.

Credentials stay on the host, and are never printed.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from string.templatelib import Template

from fleetrecover import bounds, limits
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.pod_scripts import DIRECTORIES, KUBELET_UNIT, NO_API_SERVER
from fleetrecover.shell.syntax import define_shell_function, flush_file, join, load_node_script, quote, sh

MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
API_SERVER = "kube-apiserver"
MANAGER = "kube-controller-manager"
COMPONENTS = (API_SERVER, MANAGER, "kube-scheduler")
_PAUSE_MARK = "/var/lib/fleetrecover-paused"
KUBECONFIGS = (
    "/etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml",
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/admin.conf",
)
"""RKE1's and kubeadm's files, for a host where no running controller manager names its own."""
LISTS = ("apis/coordination.k8s.io/v1/leases", "api/v1/configmaps", "apis/apps/v1/deployments")
"""Each kind has a watch cache with its own version. These change often, and the controller manager may list them."""

# A control plane that is a workload (vcluster, Kamaji) has its own network namespace. The files in /proc/PID/net have one
# inode per namespace, and unlike /proc/PID/ns they are readable without root.
FIND_PROCESS = Script("""\
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
""")
# Only a host with RKE's control plane asks Docker, and a Docker that hangs must not make the host look unreachable.
_IS_RESTARTING = define_shell_function(
    "is_restarting",
    t"[ -f {KUBECONFIGS[0]} ] && "
    t'[ "$(timeout 5 docker inspect --type container -f \'{{{{.State.Restarting}}}}\' "$1" 2>/dev/null)" = true ]',
)
DETECT = sh(t"""{FIND_PROCESS}{_IS_RESTARTING}\
if [ -n "$(host_process kube-apiserver)" ] || [ -f {MANIFEST} ] || is_restarting kube-apiserver; then{DIRECTORIES}\
  kind=plain
  for name in {join(COMPONENTS)}; do [ ! -f "$manifests/$name.yaml" ] || kind=yes; done
  [ ! -f {KUBECONFIGS[0]} ] || kind=yes
  echo "api-server=$kind"
fi
""")
"""Prints `api-server=yes` on a control plane host, or `api-server=plain` if no component is a static pod or RKE's container.

It is part of the survey's first probe, so it costs no round trip.
"""


_NO_RESPONSE = {7: "the connection was refused", 28: "the request timed out", 52: "it closed the connection"}
"""The exit codes of curl that mean the server is down. Others are faults of the client or its certificates."""


@dataclass(frozen=True)
class Delayed:
    """A host's control plane components that have exited and wait for their next start, by what will start them."""

    by_kubelet: tuple[str, ...] = ()
    by_docker: tuple[str, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """All of them."""
        return (*self.by_kubelet, *self.by_docker)


def _restart_delay_functions() -> Script:
    functions = load_node_script("restart-delay.sh", FR_NEW_KUBELET=limits.NEW_KUBELET, FR_NO_API_SERVER=NO_API_SERVER)
    return sh(t"{FIND_PROCESS}{_IS_RESTARTING}{DIRECTORIES.lstrip()}{KUBELET_UNIT}{functions}")


def read_delayed_components(names: Sequence[str]) -> Probe[Delayed]:
    """Read which of these components wait for their next start."""
    script = sh(t"{_restart_delay_functions()}list_delayed {join(names)}\n")
    shown = f"find which of {', '.join(names)} wait for their next start"
    return Probe(
        Command("delayed", script, timeout=limits.LISTING, shown=shown, most=bounds.API_SERVER), _parse_delayed
    )


def _parse_delayed(result: Result) -> Delayed:
    lines = result.text.splitlines()
    return Delayed(
        by_kubelet=tuple(name for name in COMPONENTS if f"delayed-by-kubelet={name}" in lines),
        by_docker=tuple(name for name in COMPONENTS if f"delayed-by-docker={name}" in lines),
    )


def restart_delayed_containers(names: Sequence[str]) -> Action:
    """Start these containers of RKE's control plane, which wait in Docker's restart delay."""
    line = sh(t"docker restart {join(names)}")
    return Action.from_lines("start-delayed", t"{line} >/dev/null", timeout=limits.CONTAINER, shown=line)


@dataclass(frozen=True)
class ApiServer:
    """The state of one host's API server.

    `ready` is None if it could not be queried; `reason` says why, or why it is not ready. `list_version` is the highest
    resourceVersion in its cached lists, or None. `installer` is "rke", "kubeadm" or empty. `paused_by` is the command that has
    left the host's controller manager paused, and `start` the one that starts it by hand. `starting` means
    that it is not ready, but may become so without help. `has_lost_etcd` means that none of `etcd_servers` responds.
    """

    etcd_servers: tuple[str, ...] = ()
    ready: bool | None = None
    reason: str = ""
    list_version: int | None = None
    installer: str = ""
    paused_by: str = ""
    start: str = ""
    _: KW_ONLY
    starting: bool = False
    delayed: Delayed = field(default=Delayed())
    has_lost_etcd: bool = False


@dataclass(frozen=True)
class ControlPlane:
    """The API servers by host, and etcd's revision read after their lists (None if that read failed)."""

    servers: Mapping[str, ApiServer] = field(default_factory=dict)
    revision: int | None = None
    _: KW_ONLY
    failed_kubelets: Mapping[str, str] = field(default_factory=dict)  # the last error, by host


def query_api_server(*, lists: bool = True) -> Probe[ApiServer]:
    """Query the API server of this host: its etcd endpoints, its readiness and, with `lists`, the versions of its lists."""
    script = _controller_manager_script(t'[ ! -s "$FR_MARK" ] || is_running || describe_pause')
    script += sh(t"{_restart_delay_functions()}list_delayed {join(COMPONENTS)}\n")
    script += load_node_script(
        "api-server.sh",
        FR_STARTUP=int(limits.SERVER),
        FR_MANIFEST=MANIFEST,
        FR_RKE=KUBECONFIGS[0],
        FR_KUBECONFIGS=" ".join(KUBECONFIGS),
        FR_LISTS=" ".join(LISTS) if lists else "",
        FR_SECONDS=limits.API_REQUEST,
    )
    timeout = limits.PEEK + (2 + len(LISTS)) * limits.API_REQUEST
    shown = "curl https://API_SERVER/readyz, and the versions in its cached lists, with the controller manager's credentials"
    return Probe(Command("api-server", script, timeout=timeout, shown=shown, most=bounds.API_SERVER), _parse_api_server)


def _parse_api_server(result: Result) -> ApiServer:
    pairs = [line.partition("=")[::2] for line in result.text.splitlines()]
    values = dict(pairs)
    versions = [int(value) for key, value in pairs if key == "version" and re.fullmatch(r"[0-9]{1,19}", value)]
    servers = tuple(url for url in values.get("etcd-servers", "").split(",") if url)
    ready, reason = _parse_readiness(values)
    if values.get("running") == "no":
        starting = values.get("next-start") in ("new-kubelet", "docker")
    else:
        # A new API server refuses everybody until it has loaded its roles. An old one refuses these credentials for good.
        starting = ready is False or (values.get("status") == "403" and "new" in values)
    return ApiServer(
        servers,
        ready,
        reason,
        max(versions, default=None),
        values.get("installer", ""),
        values.get("paused-by", ""),
        join(values.get("start", "").split()),
        starting=starting,
        delayed=_parse_delayed(result),
    )


def _parse_readiness(values: dict[str, str]) -> tuple[bool | None, str]:
    if values.get("running") == "no":
        return False, _("it is not running")
    if "unknown" in values:
        return None, values["unknown"]
    return readiness_from_curl(int(values["curl"]), int(values["status"] or 0))


def readiness_from_curl(code: int, status: int) -> tuple[bool | None, str]:
    """Return `ApiServer.ready` and its reason, from curl's exit code and the HTTP status of /readyz."""
    if code in _NO_RESPONSE:
        return False, _NO_RESPONSE[code]
    if code:
        return None, f"curl failed with exit code {code}"
    if status == 200:
        return True, ""
    return False if status >= 500 else None, f"/readyz returned HTTP {status}"


@dataclass(frozen=True)
class EncryptionKeys:
    """An API server's --encryption-provider-config, and its keys as `PROVIDER:NAME`; None if the file is unreadable."""

    file: str
    names: frozenset[str] | None


def read_encryption_key_names(cli: str) -> Probe[EncryptionKeys | None]:
    """Read the names of the API server's encryption keys, whether it runs or not. None if the host has no API server."""
    script = FIND_PROCESS + load_node_script("encryption-keys.sh", cli=cli, FR_MANIFEST=MANIFEST)

    def parse(result: Result) -> EncryptionKeys | None:
        pairs = [line.partition("=")[::2] for line in result.text.splitlines()]
        values, names = dict(pairs), frozenset(value for key, value in pairs if key == "key")
        return EncryptionKeys(values["file"], None if "unreadable" in values else names) if "file" in values else None

    shown = "read the key names in the API server's --encryption-provider-config"
    return Probe(Command("encryption-keys", script, timeout=limits.LISTING, shown=shown, most=bounds.API_SERVER), parse)


@dataclass(frozen=True)
class ControllerManager:
    """A host's controller manager. `pausable`: its container, unit or static pod is known. `paused`: a pause was not ended."""

    running: bool
    pausable: bool
    paused: bool


def _controller_manager_script(*lines: Script | Template) -> Script:
    functions = load_node_script(
        "controller-manager.sh", FR_NAME=MANAGER, FR_MARK=_PAUSE_MARK, FR_SECONDS=int(limits.CONTROLLERS)
    )
    return FIND_PROCESS + define_shell_function("flush", flush_file(sh(t'"$1"'))) + functions + sh(*lines, t"")


def read_controller_manager_state() -> Probe[ControllerManager]:
    script = _controller_manager_script(
        t"is_stopped || echo running",
        t'[ -z "$(supervisor)" ] || [ ! -w "${{FR_MARK%/*}}" ] || echo pausable',
        t'[ ! -s "$FR_MARK" ] || echo paused',
    )

    def parse(result: Result) -> ControllerManager:
        words = result.text.split()
        return ControllerManager("running" in words, "pausable" in words, "paused" in words)

    shown = f"find the container, unit or static pod of {MANAGER}"
    return Probe(Command("controller-manager", script, timeout=limits.LISTING, shown=shown), parse)


def pause_controllers(command: str, *, token: str = "", lock_dir: str = "") -> Action:
    """Stop the controller manager, and record that `command` ends the pause.

    A timer on the host starts it again once the run with `token` has sent neither a renewal nor a heartbeat to its lock
    `lock_dir`.
    """
    timer = _controller_manager_script(t"run_timer {token} {lock_dir} {limits.PAUSE_SILENCE} </dev/null")
    script = _controller_manager_script(
        t"cancel_timers",
        t"mkdir {_pause_timer_path(token)}",
        # It runs before the pause begins, and in its own session, so that it outlives this connection.
        t"printf '%s' {quote(timer)} | $(command -v setsid) sh >/dev/null 2>&1 3<&- 4>&- &",
        t"pause {command} {quote(_controller_manager_script(t'after_boot'))}",
    )
    return Action.from_lines("pause-controllers", script, timeout=2 * limits.CONTROLLERS, shown=f"stop {MANAGER}")


def _pause_timer_path(token: str) -> Script:
    return quote(f"{_PAUSE_MARK}.timer.{token}")


def renew_pause(token: str) -> Action:
    """Restart the timer of a run's pause. It prints `paused` unless that timer has run out, or a reboot has ended it."""
    line = sh(t"if is_stopped && {{ echo $$ >>{_pause_timer_path(token)}/renewed; }} 2>/dev/null; then echo paused; fi")
    return Action.from_lines(
        "renew-pause", _controller_manager_script(line), timeout=limits.PEEK, shown=f"extend the pause of {MANAGER}"
    )


def resume_controllers() -> Action:
    """Start the controller manager if it was paused. Until it runs, the host's timer stays."""
    script = _controller_manager_script(
        sh(t'await is_not_ending start || rm -rf "$ending"'), sh(t"resume"), sh(t"cancel_timers")
    )
    return Action.from_lines("resume-controllers", script, timeout=2 * limits.CONTROLLERS, shown=f"start {MANAGER}")
