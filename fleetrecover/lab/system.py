"""The machine below the lab: processes, mounts, links and control groups, each touched by its exact name.

Everything here runs on the machine itself, as root. Nothing acts on what the lab did not make.
"""

import contextlib
import os
import platform
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import IO, Any

from fleetrecover.errors import FleetRecoverError, InputError
from fleetrecover.language import Typed, _

#: tool → the Debian and Ubuntu package that holds it; newer releases split some
PACKAGES = {
    "dockerd": "docker.io",
    "containerd": "containerd",
    "runc": "runc",
    "docker": "docker-cli docker.io",
    "sshd": "openssh-server",
    "ssh": "openssh-client",
    "ip": "iproute2",
    "tc": "iproute2",
    "nsenter": "util-linux",
    "unshare": "util-linux",
    "losetup": "mount",
    "mkfs.ext4": "e2fsprogs",
    "dpkg-deb": "dpkg",
    "busybox": "busybox-static",
    "sudo": "sudo",
    "ps": "procps",
}

SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

#: name → bit, from linux/capability.h
_CAPABILITIES = {"CAP_SYS_ADMIN": 21, "CAP_NET_ADMIN": 12, "CAP_SYS_CHROOT": 18, "CAP_MKNOD": 27}


class LabError(FleetRecoverError):
    """An operation on this machine failed."""


class MissingTools(InputError):
    """Programs that the lab needs are not installed; the hint is the command that installs them."""

    def __init__(self, tools: Sequence[str]) -> None:
        self.tools = tuple(tools)
        super().__init__(
            _("the lab needs {tools}, not found on this machine", tools=", ".join(tools)),
            hint=f"{sys.executable} -m fleetrecover.lab.install",
        )


def find_tool(name: str) -> str | None:
    """Where the program is, in the system's directories whatever $PATH says."""
    return shutil.which(name, path=SEARCH_PATH)


def list_missing_tools() -> tuple[str, ...]:
    """The programs of PACKAGES that are not installed."""
    return tuple(tool for tool in PACKAGES if find_tool(tool) is None)


def explain_unsupported_machine() -> str:
    """Return why no lab can be built on this machine; empty if one can. It installs nothing and leaves nothing."""
    if platform.system() != "Linux":
        return _("the lab needs Linux")
    if os.geteuid() != 0:
        return _("the lab needs root to create namespaces, mounts and network links")
    if find_tool("dpkg") is None or find_tool("unshare") is None:
        return _("the lab needs Debian or Ubuntu")
    if denied := _find_denied_privilege():
        return _("the lab needs {feature}, which this machine or container does not allow", feature=denied)
    return ""


def _find_denied_privilege() -> str:
    """Return the first thing that a container withholds from its root; empty if there is none."""
    status = Path("/proc/self/status").read_text()
    effective = int(status.partition("CapEff:")[2].split()[0], 16)
    for name, bit in _CAPABILITIES.items():
        if not effective & (1 << bit):
            return name
    # seccomp or AppArmor may forbid what the capabilities allow
    if run_program(["unshare", "--net", "--pid", "--fork", "--mount-proc", "true"], check=False).returncode != 0:
        return _("namespaces and mounts")
    if not os.access("/dev/loop-control", os.W_OK):
        return _("loop devices")
    if not any(os.access(path, os.W_OK) for path in ("/sys/fs/cgroup", "/sys/fs/cgroup/memory")):  # v2, v1
        return _("writable control groups")
    return ""


def require_supported_machine() -> None:
    """Raise InputError if no lab can be built on this machine."""
    if reason := explain_unsupported_machine():
        raise InputError(reason, hint=_("run it as root on Debian or Ubuntu, for example in a virtual machine"))


def require_tools() -> None:
    """Raise MissingTools, or InputError if this machine allows no lab, before anything is made."""
    require_supported_machine()
    missing = list_missing_tools()
    if missing:
        raise MissingTools(missing)


def run_program(
    argv: Sequence[str],
    *,
    check: bool = True,
    timeout: float = 60.0,
    input: bytes | None = None,
    stdin: IO[bytes] | None = None,
    variables: dict[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    """Run one program to its end, in a clean environment with `variables` added; LabError carries its stderr."""
    source: Any = {"input": input} if input is not None else {"stdin": stdin or subprocess.DEVNULL}
    environment = {"PATH": SEARCH_PATH, "HOME": "/root", "LANG": "C.UTF-8", **(variables or {})}
    try:
        done: subprocess.CompletedProcess[bytes] = subprocess.run(
            list(argv), capture_output=True, timeout=timeout, check=False, env=environment, **source
        )
    except subprocess.TimeoutExpired as expired:
        raise LabError(
            _("`{argv}` timed out after {seconds:g} s", argv=Typed(" ".join(argv)), seconds=timeout)
        ) from expired
    if check and done.returncode != 0:
        output = (done.stderr or done.stdout).decode("utf-8", "replace").strip()
        raise LabError(
            _(
                "`{argv}` failed with exit code {returncode}: {details}",
                argv=Typed(" ".join(argv)),
                returncode=done.returncode,
                details=output,
            )
        )
    return done


def wait_until(check: Callable[[], bool], what: str, timeout: float = 60.0, interval: float = 0.05) -> None:
    """Poll until `check` holds; after `timeout` seconds LabError says what was waited for."""
    end = time.monotonic() + timeout
    while not check():
        if time.monotonic() > end:
            raise LabError(_("timed out after {timeout:g} s waiting for {subject}", timeout=timeout, subject=what))
        time.sleep(interval)


# --- processes -------------------------------------------------------------------------------------------------------


def list_all_pids() -> list[int]:
    """Every process that this PID namespace sees."""
    return [int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdigit()]


def environment_has(pid: int, mark: str) -> bool:
    """Whether the process was started with `mark` (NAME=value) in its environment.

    A process that becomes another program has none for a moment, which is long on a busy machine.
    """
    for __ in range(400):
        try:
            found = Path(f"/proc/{pid}/environ").read_bytes()
            if not found and Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z":
                return False
        except OSError:
            return False
        if found:
            return mark.encode() in found.split(b"\0")
        time.sleep(0.005)
    return False


def find_processes_by_env(prefix: str) -> list[int]:
    """The processes that were started with something in their environment that begins so."""
    found = []
    for pid in list_all_pids():
        with contextlib.suppress(OSError):
            entries = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
            if any(entry.startswith(prefix.encode()) for entry in entries):
                found.append(pid)
    return found


def kill_and_wait(pids: Iterable[int], timeout: float = 30.0) -> None:
    """SIGKILL all of them in one go, then wait until the last has gone (a namespace's first process goes last)."""
    # Not with pidfds: the Python builds of conda and uv lack them.
    started = {pid: start for pid in pids if (start := _read_process_start_time(pid)) is not None}
    for pid in started:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    end = time.monotonic() + timeout
    for pid, start in started.items():
        while _read_process_start_time(pid) == start:  # a new process with that id has another
            if time.monotonic() > end:
                raise LabError(_("a killed process was still running after {timeout:g} s", timeout=timeout))
            time.sleep(0.005)


def _read_process_start_time(pid: int) -> int | None:
    """When a process started, in clock ticks since the boot; None once all its threads have exited."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return None
    state, threads, start = stat[0], int(stat[17]), int(stat[19])
    # The main thread is a zombie while the others still hold files and ports.
    return None if state in (b"Z", b"X") and threads <= 1 else start


def read_process_name(pid: int) -> str:
    """The kernel's short name of a process; empty when it has gone."""
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return ""


def read_network_namespace(pid: int) -> str:
    """The identity of a process's network namespace, such as net:[4026532281]; empty when it has gone."""
    try:
        return str(Path(f"/proc/{pid}/ns/net").readlink())
    except OSError:
        return ""


# --- mounts ----------------------------------------------------------------------------------------------------------


def list_mounts_below(directory: Path, pid: int | str = "self") -> list[Path]:
    """Mount points in `directory` as a process sees them, the deepest first."""
    try:
        table = Path(f"/proc/{pid}/mountinfo").read_text()
    except OSError:
        return []
    points = [Path(line.split()[4].encode().decode("unicode_escape")) for line in table.splitlines()]
    inside = [point for point in points if point == directory or directory in point.parents]
    return sorted(inside, key=lambda point: len(point.parts), reverse=True)


def unmount_below(directory: Path) -> None:
    """Detach every mount in `directory`, here and in the namespaces that copied it when they were made.

    Any service with a mount namespace of its own that was started while the lab was up has such copies.
    """
    for point in list_mounts_below(directory):
        run_program(["umount", "-l", str(point)], check=False)
    for pid in _find_pid_per_mount_namespace():
        for point in list_mounts_below(directory, pid):
            run_program(["nsenter", f"--mount=/proc/{pid}/ns/mnt", "umount", "-l", str(point)], check=False)


def _find_pid_per_mount_namespace() -> list[int]:
    found: dict[str, int] = {}
    for pid in list_all_pids():
        with contextlib.suppress(OSError):
            found.setdefault(str(Path(f"/proc/{pid}/ns/mnt").readlink()), pid)
    found.pop(str(Path("/proc/self/ns/mnt").readlink()), None)
    return list(found.values())


def list_loop_devices(directory: Path) -> list[str]:
    """Loop devices whose backing file is in `directory`."""
    listing = run_program(["losetup", "--list", "--noheadings", "--raw", "--output", "NAME,BACK-FILE"]).stdout.decode()
    return [
        line.split(" ", 1)[0] for line in listing.splitlines() if line.partition(" ")[2].startswith(f"{directory}/")
    ]


def wait_for_loop_detach(directory: Path, timeout: float = 5.0) -> None:
    """Wait until the kernel has let go of the loop devices of `directory`, as it does after the last unmount.

    Detaching them by name could hit another lab, to which the name was given in between. One that somebody else's
    namespace still holds goes by itself when that namespace ends: that is no failure.
    """
    end = time.monotonic() + timeout
    while list_loop_devices(directory) and time.monotonic() < end:
        time.sleep(0.05)


# --- links -----------------------------------------------------------------------------------------------------------


def link_exists(name: str) -> bool:
    return Path("/sys/class/net", name).exists()


def delete_link(name: str) -> None:
    """Delete a link of ours, if it is there."""
    if link_exists(name):
        run_program(["ip", "link", "delete", name], check=False)


def list_links_with_prefix(prefix: str) -> list[str]:
    """Links of this network namespace whose name starts so."""
    return sorted(entry.name for entry in Path("/sys/class/net").iterdir() if entry.name.startswith(prefix))


# --- control groups --------------------------------------------------------------------------------------------------


def find_cgroup_directories(relative: str) -> list[Path]:
    """Where the control group `relative` exists: one place on cgroup v2, one for each controller on v1."""
    root = Path("/sys/fs/cgroup")
    candidates = [root / relative, *(entry / relative for entry in root.iterdir() if entry.is_dir())]
    return [path for path in candidates if path.is_dir()]


def remove_cgroups(relative: str) -> None:
    """Remove a control group and all below it, in every hierarchy; groups that still hold a process stay."""
    for top in find_cgroup_directories(relative):
        for directory, __, __ in os.walk(top, topdown=False):
            _remove_cgroup(Path(directory))


def remove_empty_cgroups(relative: str) -> None:
    """Remove a control group that has none below it."""
    for directory in find_cgroup_directories(relative):
        with contextlib.suppress(OSError):
            directory.rmdir()


def _remove_cgroup(directory: Path) -> None:
    for __ in range(20):
        try:
            directory.rmdir()
        except FileNotFoundError:
            return
        except OSError:
            time.sleep(0.05)  # the last process's exit is still being accounted
        else:
            return
