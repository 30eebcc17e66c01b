"""Reads of what etcd depends on: the kubelet or engine that starts it, kubeadm's certificates, its user and its address."""

import base64
import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.facts import Container, Launcher, MovedControlPlane, PodSetup
from fleetrecover.model import Command, Result
from fleetrecover.shell import pods
from fleetrecover.shell.base import Probe
from fleetrecover.shell.evidence import MAX_CERTIFICATE, CertificateBytes, CertificateFiles
from fleetrecover.shell.kubernetes import FIND_PROCESS
from fleetrecover.shell.pod_scripts import NO_API_SERVER
from fleetrecover.shell.syntax import join, load_node_script, sh
from fleetrecover.systemd.unit import UnitSpec

KUBEADM_DIRECTORY = "/etc/kubernetes/"
KUBELET_CONFIG = f"{KUBEADM_DIRECTORY}kubelet.conf"
API_SERVER_CERTIFICATE = f"{KUBEADM_DIRECTORY}pki/apiserver.crt"
_KUBELET_FLAGS = ("/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet", "/etc/sysconfig/kubelet")
TOKEN_SETTINGS = "issuer|audiences"
"""Matches the settings in which an address only names tokens. With another one, the existing tokens would be rejected."""
_USERS = {
    "pki/etcd/server.crt": "",
    "pki/etcd/peer.crt": "",
    "pki/etcd/healthcheck-client.crt": "",
    "pki/apiserver.crt": "kube-apiserver",
    "pki/apiserver-etcd-client.crt": "kube-apiserver",
    "pki/apiserver-kubelet-client.crt": "kube-apiserver",
    "pki/front-proxy-client.crt": "kube-apiserver",
    "controller-manager.conf": "kube-controller-manager",
    "scheduler.conf": "kube-scheduler",
    "admin.conf": "",
    "super-admin.conf": "",
    "kubelet.conf": "",
}
KUBEADM_FILES = {KUBEADM_DIRECTORY + file: user for file, user in _USERS.items()}
"""kubeadm's certificates, each with the static pod to restart after its renewal. etcd reads its own for each connection."""

_LOG_LINES = 300
"""Enough to include the error above the usage text that an older kubelet prints."""
_ERROR = re.compile(r"^[EF]\d{4} |^Error: |^panic: |^containerd: |^failed to |^unable to |level=(?:error|fatal)")
_ETCD_POD = re.compile(r'kube-system/etcd-|"etcd-[^"_ ]*_kube-system')
"""The pod's name as the kubelet logs it, from 1.21 on and before."""
_PLAIN_PATH = re.compile(r"/[\w./-]+", re.ASCII)
_LOG_HEADER = re.compile(r'^[EF]\d{4} [^\]]*\] |^time="[^"]*" level=\w+ msg=')

# Field 22 of /proc/PID/stat is the start, in hundredths of a second since the boot (proc(5)).
_STARTED = sh(t"""{FIND_PROCESS}started() {{
  process=$(host_process "$1")
  [ -n "$process" ] || return 0
  awk '/^btime / {{ boot = $2 }} FILENAME != "/proc/stat" {{ printf "%.0f\\n", boot + int($22 / 100) + 1 }}' \\
    /proc/stat "$process/stat" 2>/dev/null
}}
""")
"""`started NAME` prints when a process started, in epoch seconds and never too early; nothing if there is none."""

_DYNAMIC_USER = re.compile(r"^\s*DynamicUser\s*=\s*(yes|true|on|1)\b", re.MULTILINE | re.IGNORECASE)
"""systemd then creates the user at each start."""


def read_launcher_state(units: Sequence[str], *, of_kubelet: bool = False) -> Probe[Launcher | None]:
    """Read the state and the last error of the first of these systemd units that the host has; None if it has none.

    With `of_kubelet`, the container engine that the kubelet uses comes first: a Docker host has containerd's unit, too.
    """
    script = sh(pods.ENGINE_UNIT if of_kubelet else t"unit=\n")
    script += load_node_script(
        "unit-state.sh", FR_UNITS=" ".join(units), FR_SECONDS=int(limits.JUST_STARTED), FR_LINES=_LOG_LINES
    )

    def parse(result: Result) -> Launcher | None:
        first, *log = result.text.strip().split("\n")
        unit, __, states = first.partition(" ")
        state, __, at_boot = states.partition(" ")
        if unit not in units:
            return None
        if state == "restarting":
            state = "running" if log and NO_API_SERVER in log[-1] else "failing"
        return Launcher(unit, state, _find_last_unit_error(state, log), is_disabled=at_boot == "disabled")

    return Probe(Command("launcher", script, timeout=limits.PEEK + limits.JUST_STARTED), parse)


def read_rke2_kubelet_error(server: str) -> Probe[str]:
    """Read the last error of the kubelet that RKE2 starts, which logs to a file beside the directory `server`."""
    log = posixpath.join(posixpath.dirname(server), "agent/logs/kubelet.log")
    command = Command("kubelet-log", sh(t"tail -n {_LOG_LINES} {log} | cut -c 1-1000\n"), timeout=limits.PEEK)
    return Probe(command, lambda result: _find_last_unit_error("failing", result.text.splitlines()))


def _find_last_unit_error(state: str, log: Sequence[str]) -> str:
    """Return the error with which a unit has exited, or with which a running kubelet has failed to start etcd's pod."""
    errors = [line for line in log if _ERROR.search(line)]
    if state == "failing":
        errors = errors or list(log)
    elif state == "running":
        # A back-off only follows from etcd's own exits.
        about_etcd = [line for line in errors if "Error syncing pod" in line and _ETCD_POD.search(line)]
        errors = [line for line in about_etcd[-1:] if "CrashLoopBackOff" not in line]
    else:
        return ""
    if not errors:
        return ""
    line = _LOG_HEADER.sub("", errors[-1])
    if structured := re.search(r' err="((?:[^"\\]|\\.)*)', line):
        line = structured[1]
    line = re.sub(r"^Error syncing pod .*?, skipping: ", "", line)
    return re.sub(r'\\+"', '"', line).strip()[:300]


def read_pod_setup() -> Probe[PodSetup | None]:
    """Read how the host's kubelet runs an etcd; None if it runs none."""

    def parse(result: Result) -> PodSetup | None:
        return next((each for each in PodSetup if each == result.text.strip()), None)

    return Probe(Command("pod-setup", load_node_script("kubernetes-etcd.sh"), timeout=limits.PEEK), parse)


def probe_changed_since_start(files: Sequence[str], started: float | None = None) -> Probe[bool]:
    """Read whether one of the files has changed since etcd `started` (epoch seconds), or else since its process did."""
    start = t"$(started etcd)" if started is None else t"{int(started)}"
    # The inode's time also shows a file that was moved or copied into place with its old modification time.
    script = sh(
        t"{_STARTED}start={start}\n"
        t"for at in $(stat -L -c %Z -- {join(files)} 2>/dev/null); do\n"
        t'  if [ "$at" -gt "${{start:-$at}}" ] && [ "$at" -le "$(date +%s)" ]; then echo changed; fi\n'
        t"done\n"
    )
    return Probe(Command("changed-files", script, timeout=limits.PEEK), lambda result: "changed" in result.text)


@dataclass(frozen=True)
class KubeadmCertificates:
    """A host's certificates from kubeadm. `outdated` are the static pods that were last started before a renewal."""

    files: tuple[CertificateBytes, ...]
    outdated: tuple[str, ...]


def read_kubeadm_certificates() -> Probe[KubeadmCertificates]:
    """Read the certificates of kubeadm's control plane, without their keys."""
    components = dict.fromkeys(filter(None, KUBEADM_FILES.values()))
    script = _STARTED + load_node_script(
        "kubeadm-certificates.sh",
        FR_FILES=" ".join(KUBEADM_FILES),
        FR_COMPONENTS=" ".join(components),
        FR_MOST=MAX_CERTIFICATE,
    )
    return Probe(Command("kubeadm-certificates", script, timeout=limits.PEEK), _parse_certificates)


def _parse_certificates(result: Result) -> KubeadmCertificates:
    files, written, started, now = [], {}, {}, 0
    for line in result.text.splitlines():
        match line.split():
            case ["file", path, at, pem] if path in KUBEADM_FILES:
                files.append(CertificateBytes(CertificateFiles(path, "", ""), base64.b64decode(pem), b"", None))
                written[path] = int(at)
            case ["started", name, at]:
                started[name] = int(at)
            case ["now", at]:
                now = int(at)
    outdated = []
    for path, modified in written.items():
        name = KUBEADM_FILES[path]
        # A time in the future comes from a wrong clock, and no restart would ever be later.
        if name in started and started[name] < modified <= now and name not in outdated:
            outdated.append(name)
    return KubeadmCertificates(tuple(files), tuple(outdated))


def read_moved_control_plane() -> Probe[MovedControlPlane | None]:
    """Read where kubeadm's files have addresses, if the host lacks the API server's own. That may still be a NAT's."""
    script = load_node_script(
        "control-plane-address.sh",
        FR_HOME=KUBEADM_DIRECTORY.rstrip("/"),
        FR_KUBELET_FLAGS=" ".join(_KUBELET_FLAGS),
        FR_KEPT=TOKEN_SETTINGS,
    )
    return Probe(Command("control-plane-address", script, timeout=limits.PEEK), _parse_moved_control_plane)


def _parse_moved_control_plane(result: Result) -> MovedControlPlane | None:
    address, port, endpoint, files, missing = "", 6443, "", [], []
    for line in result.text.splitlines():
        match line.split():
            case ["address", value]:
                address = value
            case ["port", value]:
                port = int(value)
            case ["endpoint", value]:
                endpoint = value
            case ["missing", path]:
                missing.append(path)
            case ["file", path, value] if _PLAIN_PATH.fullmatch(path):
                files.append((path, value))
    if not address:
        return None
    is_probed = "probed" in result.text.splitlines()
    return MovedControlPlane(
        address, port, is_probed=is_probed, endpoint=endpoint, files=tuple(files), missing_keys=tuple(missing)
    )


def find_missing_user(instance: Container) -> Probe[str] | None:
    """Read the name of a service's user if the host lacks it, and else "". None if the instance needs no such account."""
    spec = instance.spec
    if not isinstance(spec, UnitSpec) or instance.state == "running" or _DYNAMIC_USER.search(spec.settings):
        return None
    name = spec.user
    if name in ("", "root") or name.isdecimal():
        return None
    # The probe fails if no user at all can be looked up.
    script = sh(t"id -u root >/dev/null || exit 1\nid -u {name} >/dev/null 2>&1 || echo missing\n")
    return Probe(Command("etcd-user", script, timeout=limits.PEEK), lambda result: name if result.text.strip() else "")


def probe_address_unreachable(address: str, port: int) -> Probe[bool]:
    """Read whether nothing at all answers at an address. A refusal is an answer, and a failure to try proves nothing."""
    script = sh(
        t"said=$(LC_ALL=C timeout {limits.PORT} bash -c 'exec 3<>\"/dev/tcp/$0/$1\"' {address} {port} 2>&1)\n"
        t'case $?:$said in 124:* | *"No route"* | *unreachable*) echo nowhere ;; esac\n'
    )
    return Probe(Command("own-address", script, timeout=limits.PORTS + limits.PORT), lambda r: "nowhere" in r.text)
