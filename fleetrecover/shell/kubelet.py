"""Restart a host's kubelet, kill the API server that it waits for, and read what decides about both."""

from dataclasses import dataclass

from fleetrecover import bounds, limits
from fleetrecover.language import _
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.kubernetes import API_SERVER
from fleetrecover.shell.pod_scripts import (
    DIRECTORIES,
    DOCKER,
    ENGINE,
    KUBELET_CHANGE,
    KUBELET_UNIT,
    STATIC_CONTAINERS,
)
from fleetrecover.shell.syntax import load_node_script, sh, sh_lines

_FUNCTIONS = DIRECTORIES.lstrip() + ENGINE + KUBELET_UNIT + STATIC_CONTAINERS
_RESTART = "systemctl restart kubelet"
_KILL = f"kill -KILL ITS-PROCESS   (of the static pod {API_SERVER})"
_KILL_API_SERVER = (
    # Nothing would bring back an API server without a manifest, or beside a stopped kubelet.
    sh(t'if [ -f "$manifests/{API_SERVER}.yaml" ] && kubelet_runs; then'),
    sh(t"  for pid in $(static_pids {API_SERVER}); do"),
    # One that has just been ended has no cache yet, and a second exit would delay its next start.
    sh(t'    is_younger_than {limits.NEW_API_SERVER} "/proc/$pid" || kill -KILL "$pid" || [ ! -d "/proc/$pid" ]'),
    sh(t"  done"),
    sh(t"fi"),
)


def read_kubelet_change() -> Probe[str]:
    """Read how the running kubelet has changed since its start; empty if it has not, or if it does not run."""
    script = sh(t"{KUBELET_UNIT}{KUBELET_CHANGE}list_kubelet_changes\n")
    shown = "compare the kubelet's program, its settings and the host's swap with its process"
    command = Command("kubelet-change", script, timeout=limits.PEEK, shown=shown, most=bounds.API_SERVER)
    return Probe(command, _parse_first_change)


def _parse_first_change(result: Result) -> str:
    kind, __, path = result.text.partition("\n")[0].partition(" ")
    return {
        "": "",
        "program": _("its program {path} was replaced", path=path),
        "newer": _("{path} has changed since its start", path=path),
        "missing": _("{path} is missing", path=path),
        "swap": _("swap is on, which its settings do not allow"),
        "unreadable": _("{path} is not readable", path=path),
    }[kind]


@dataclass(frozen=True)
class PodContainers:
    """The ids of the containers that the kubelet has made for a static pod, and whether one of them runs."""

    ids: frozenset[str]
    is_running: bool

    def has_started_since(self, earlier: PodContainers) -> bool:
        """Whether the kubelet has started the pod, even if that has exited again."""
        return self.is_running or bool(self.ids - earlier.ids)


def list_pod_containers(name: str) -> Probe[PodContainers]:
    """List the containers of the static pod `name`."""
    script = sh(t"""{_FUNCTIONS}engine_responds || exit 1
static_ids {name}
[ -z "$(static_pids {name})" ] || echo running
""")

    def parse(result: Result) -> PodContainers:
        words = frozenset(result.text.split())
        return PodContainers(words - {"running"}, "running" in words)

    shown = f"list the containers of the static pod {name}"
    return Probe(Command("pod-containers", script, timeout=limits.LISTING, shown=shown, most=bounds.API_SERVER), parse)


def will_kubelet_wait() -> Probe[bool]:
    """Read whether a kubelet that is not on Docker is connected to an API server, and runs beside the container of one."""
    script = sh(t"""{_FUNCTIONS}{KUBELET_CHANGE}{load_node_script("kubelet-connection.sh")}
[ "$engine" != {DOCKER} ] && kubelet_runs && is_kubelet_connected && engine_responds || exit 0
static_pids {API_SERVER}
""")
    shown = f"find the kubelet's connection, and the running container of the static pod {API_SERVER}"
    command = Command("kubelet-waits", script, timeout=limits.LISTING, shown=shown, most=bounds.API_SERVER)
    return Probe(command, lambda result: bool(result.text.strip()))


def restart_running_kubelet() -> Action:
    """Restart the kubelet, unless it was stopped. Exit code: KUBELET_LOST."""
    lines = sh_lines(KUBELET_UNIT, t"if kubelet_runs; then restart_kubelet; fi")
    return Action.from_lines("restart-kubelet", *lines, timeout=limits.CONTAINER, shown=_RESTART)


def restart_kubelet_for_etcd(*, kills_api_server: bool) -> Action:
    """Restart the kubelet, unless it has started etcd by now. Exit code: KUBELET_LOST."""
    lines = sh_lines(
        _FUNCTIONS,
        t"engine_responds",
        t'[ -z "$(kubelet_etcd_pids)" ] || exit 0',
        *(_KILL_API_SERVER if kills_api_server else ()),
        t"restart_kubelet",
    )
    shown = f"{_KILL}; {_RESTART}" if kills_api_server else _RESTART
    return Action.from_lines("restart-kubelet", *lines, timeout=limits.CONTAINER, shown=shown)


def kill_api_server() -> Action:
    """Kill the host's API server, which has no etcd. It leaves nothing to undo, because the kubelet starts it again."""
    return Action.from_lines("end-api-server", _FUNCTIONS, *_KILL_API_SERVER, timeout=limits.CONTAINER, shown=_KILL)
