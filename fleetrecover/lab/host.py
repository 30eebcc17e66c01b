"""One host of the lab: its disk, its files, its namespaces, its cable."""

import fcntl
import os
import shutil
import socket
import struct
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.lab import files, system
from fleetrecover.lab.kinds import host_kind_of
from fleetrecover.lab.layout import BINDS, MARK, HostSpec, LabState
from fleetrecover.lab.system import LabError, run_program, wait_until
from fleetrecover.language import _, format_text

DISK_BYTES = 8 << 30
NAMESPACES = ("--mount", "--uts", "--ipc", "--net", "--pid")
FILL = ".lab-fill"
SSHD_START = "mkdir -p /run/sshd && $(command -v sshd) -f /etc/ssh/sshd_config -E /var/log/sshd.log"
_EXT4_IOC_SHUTDOWN = 0x8004587D
_NO_LOG_FLUSH = struct.pack("I", 2)
"""EXT4_GOING_FLAGS_NOLOGFLUSH: write neither the data nor the journal."""


@dataclass(frozen=True)
class LabHost:
    """A host as it is now. `pid`: its first process as this machine sees it, None while it is powered off."""

    name: str
    hostname: str
    address: str
    directory: Path
    pid: int | None

    @property
    def is_running(self) -> bool:
        return self.pid is not None

    @property
    def disk(self) -> Path:
        """The root of its disk, readable from here even while it is powered off."""
        return self.directory / "disk"

    def path(self, inside: str) -> Path:
        """Return this machine's path of a host's file, which must be on the host's own disk (layout.BINDS)."""
        if not any(inside == bind or inside.startswith(f"{bind}/") for bind in BINDS):
            raise ValueError(_("{path} is not below one of {binds}", path=inside, binds=", ".join(BINDS)))
        return self.disk / inside.lstrip("/")


def probe_lab_host(state: LabState, spec: HostSpec) -> LabHost:
    directory = state.host_directory(spec)
    return LabHost(spec.name, spec.hostname, spec.address, directory, read_init_pid(directory))


def read_init_pid(directory: Path) -> int | None:
    """The host's first process, when it is alive and really this host's."""
    try:
        pid = int((directory / "init.pid").read_text())
    except OSError, ValueError:
        return None
    return pid if system.environment_has(pid, f"{MARK}={directory}") else None


# --- making ----------------------------------------------------------------------------------------------------------


def make_disk(directory: Path) -> None:
    """A sparse ext4 image, mounted: one file system for all that the host keeps, which can be filled up."""
    directory.mkdir(parents=True)
    image, mounted = directory / "disk.img", directory / "disk"
    with image.open("wb") as file:
        file.truncate(DISK_BYTES)
    run_program(
        ["mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", str(image)]
    )
    mounted.mkdir()
    mount_disk(directory)
    (directory / "rootfs").mkdir()


def mount_disk(directory: Path) -> None:
    """Mount the disk if needed. It needs no barriers: a host's power cut keeps all that has reached the image."""
    mounted = directory / "disk"
    if not os.path.ismount(mounted):
        run_program(["mount", "-o", "loop,nobarrier,noatime,discard", str(directory / "disk.img"), str(mounted)])


def flush_disk(directory: Path) -> None:
    """Make all that was written to a host's disk survive a power cut."""
    if os.path.ismount(directory / "disk"):
        run_program(["sync", "--file-system", str(directory / "disk")], timeout=300)


@dataclass(frozen=True)
class HostIdentity:
    """A host's SSH host key, authorized login key, and certificate files (name → PEM)."""

    host_key: bytes
    authorized_key: str
    certificates: dict[str, bytes]


def write_host_files(state: LabState, spec: HostSpec, identity: HostIdentity) -> None:
    """Everything on the host's disk before its first boot."""
    directory = state.host_directory(spec)
    disk = directory / "disk"
    for name in ("upper", "work", *(bind.lstrip("/") for bind in BINDS)):
        (disk / name).mkdir(parents=True, exist_ok=True)
    (disk / "tmp").chmod(0o1777)
    (disk / "root").chmod(0o700)
    _write_etc(state, spec, identity, disk / "upper/etc")
    _write_authorized_keys(identity, disk)
    write_certificates(directory, identity.certificates)
    (disk / "opt/rke/etcd-snapshots").mkdir(parents=True, exist_ok=True)
    _make_data_directory(disk)
    boot = directory / "boot.sh"
    sshd = system.find_tool("sshd") or "/usr/sbin/sshd"
    boot.write_text(
        files.render_boot_script(state, spec, sshd, host_kind_of(spec).last(state, spec), host_kind_of(spec).root)
    )


def _make_data_directory(disk: Path) -> None:
    data = disk / "var/lib/etcd"
    data.mkdir(parents=True, exist_ok=True)
    data.chmod(0o700)


def write_certificates(directory: Path, certificates: dict[str, bytes]) -> None:
    """RKE puts every etcd node's pair on every etcd node."""
    clear_directory(directory / "disk/etc/kubernetes")
    ssl = directory / "disk/etc/kubernetes/ssl"
    ssl.mkdir(parents=True, exist_ok=True)
    for name, body in certificates.items():
        write_private_file(ssl / name, body)


def _write_etc(state: LabState, spec: HostSpec, identity: HostIdentity, etc: Path) -> None:
    for name in ("ssh", "sudoers.d", "docker", "pam.d"):
        (etc / name).mkdir(parents=True, exist_ok=True)
    for folder in (etc, etc / "ssh", etc / "pam.d"):
        folder.chmod(0o755)
    (etc / "sudoers.d").chmod(0o750)
    root = host_kind_of(spec).root
    accounts = files.Accounts.with_lab_users(
        *((root / "etc" / name).read_text() for name in ("passwd", "group", "shadow"))
    )
    (etc / "passwd").write_text(accounts.passwd)
    (etc / "group").write_text(accounts.group)
    write_private_file(etc / "shadow", accounts.shadow.encode())
    (etc / "hostname").write_text(f"{spec.hostname}\n")
    (etc / "hosts").write_text(files.render_etc_hosts(state))
    (etc / "motd").write_text("")
    (etc / files.SECCOMP.removeprefix("/etc/")).write_text(files.ALLOW_ALL)
    (etc / "ssh/sshd_config").write_text(files.render_sshd_config(probe_sshd_penalty_options(root)))
    (etc / "pam.d/sshd").write_text(files.SSHD_PAM)
    write_private_file(etc / "ssh/ssh_host_ed25519_key", identity.host_key)
    write_private_file(etc / "sudoers.d/fleetrecover-lab", files.SUDOERS.encode(), 0o440)
    script = etc.parent / "usr/local/sbin/lab-dockerd"
    script.parent.mkdir(parents=True, exist_ok=True)
    script.write_text(files.render_dockerd_script(state, spec, system.find_tool("dockerd") or "/usr/sbin/dockerd"))
    script.chmod(0o755)


def probe_sshd_penalty_options(root: Path) -> list[str]:
    """Return the options that stop newer versions of sshd from blocking a client after a few failed logins."""
    option = "PerSourcePenalties no"
    sshd = system.find_tool("sshd") or "/usr/sbin/sshd"
    there = [] if root == Path("/") else ["chroot", str(root)]
    result = run_program([*there, sshd, "-T", "-f", "/dev/null", "-o", option.replace(" ", "=")], check=False).stderr
    return [] if b"Bad configuration option" in result or b"Unsupported" in result else [option]


def _write_authorized_keys(identity: HostIdentity, disk: Path) -> None:
    homes = [("root", 0), *((f"home/{user}", number) for user, number in files.USERS)]
    for home, number in homes:
        ssh = disk / home / ".ssh"
        ssh.mkdir(parents=True, exist_ok=True)
        ssh.chmod(0o700)
        write_private_file(ssh / "authorized_keys", f"{identity.authorized_key} lab\n".encode())
        for path in (disk / home, ssh, ssh / "authorized_keys"):
            os.chown(path, number, number)


def write_private_file(path: Path, body: bytes, mode: int = 0o600) -> None:
    """Write a file that was never readable for others."""
    path.unlink(missing_ok=True)
    handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    with os.fdopen(handle, "wb") as sink:
        sink.write(body)
    path.chmod(mode)


# --- power -----------------------------------------------------------------------------------------------------------


def boot_host(state: LabState, spec: HostSpec) -> None:
    """Power on with new namespaces and the same disk. Returns when sshd and the runtime respond."""
    directory = state.host_directory(spec)
    if read_init_pid(directory) is not None:
        return
    mount_disk(directory)
    flush_disk(directory)  # it may have been edited while the host was off
    for name in ("init.pid", "go"):
        (directory / name).unlink(missing_ok=True)
    _spawn_init_process(directory)
    wait_until(
        lambda: read_init_pid(directory) is not None,
        _("{host}'s first process", host=spec.name),
        timeout=20,
        interval=0.01,
    )
    connect_to_bridge(state, spec, _require_pid(directory, spec))
    (directory / "go").touch()
    wait_for_services(state, spec)


def _spawn_init_process(directory: Path) -> None:
    with (directory / "boot.log").open("ab") as log:
        subprocess.run(
            ["setsid", "--fork", "unshare", *NAMESPACES, "--fork", "sh", str(directory / "boot.sh")],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env={"PATH": system.SEARCH_PATH, "HOME": "/root", "LANG": "C.UTF-8", MARK: str(directory)},
            cwd="/",
            check=True,
        )


def _require_pid(directory: Path, spec: HostSpec) -> int:
    pid = read_init_pid(directory)
    if pid is None:
        raise LabError(
            _(
                "{host} is not running; {last_lines}",
                host=spec.name,
                last_lines=read_last_log_lines(directory / "boot.log"),
            )
        )
    return pid


def read_last_log_lines(log: Path) -> str:
    """The end of a log file, on one line."""
    try:
        return "; ".join(log.read_text(errors="replace").strip().splitlines()[-3:]) or _("nothing in {log}", log=log)
    except OSError:
        return _("no {log}", log=log)


def connect_to_bridge(state: LabState, spec: HostSpec, pid: int) -> None:
    """A cable from the bridge to the host's eth0. The hardware address is fixed: no neighbour holds a stale one."""
    veth = state.veth(spec)
    system.delete_link(veth)
    tag = state.tag
    hardware = f"02:{tag[0:2]}:{tag[2:4]}:{tag[4:6]}:00:{spec.number:02x}"
    run_program(
        ["ip", "link", "add", veth, "type", "veth", "peer", "name", "eth0", "address", hardware, "netns", str(pid)]
    )
    cut = (state.host_directory(spec) / "cut").exists()
    run_program(["ip", "link", "set", veth, "master", state.bridge, "down" if cut else "up"])
    batch = f"link set lo up\naddress add {spec.address}/24 dev eth0\nlink set eth0 up\n"
    run_program(["nsenter", f"--net=/proc/{pid}/ns/net", "ip", "-batch", "-"], input=batch.encode())


def ensure_bridge(state: LabState) -> None:
    """A switch that forwards at once (no spanning tree), with this machine's own address on it."""
    if system.link_exists(state.bridge):
        return
    tag = state.tag
    hardware = f"02:{tag[0:2]}:{tag[2:4]}:{tag[4:6]}:00:00"
    run_program(["ip", "link", "add", state.bridge, "address", hardware, "type", "bridge", "stp_state", "0"])
    run_program(["ip", "address", "add", f"{state.gateway}/24", "dev", state.bridge])
    run_program(["ip", "link", "set", state.bridge, "up"])
    if _are_bridges_filtered():
        run_program(["iptables", "--wait", "--insert", "FORWARD", *_build_bridge_accept_rule(state.bridge)])


def remove_bridge(bridge: str) -> None:
    """Delete a bridge of ours and what let its traffic pass."""
    system.delete_link(bridge)
    if _are_bridges_filtered():
        while (
            run_program(
                ["iptables", "--wait", "--delete", "FORWARD", *_build_bridge_accept_rule(bridge)], check=False
            ).returncode
            == 0
        ):
            pass


def _build_bridge_accept_rule(bridge: str) -> list[str]:
    return ["--in-interface", bridge, "--out-interface", bridge, "--jump", "ACCEPT"]


def _are_bridges_filtered() -> bool:
    """Whether frames that only cross a bridge go through iptables, which a machine's own Docker sets to drop them."""
    switch = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
    return switch.exists() and switch.read_text().strip() == "1" and system.find_tool("iptables") is not None


def wait_for_services(state: LabState, spec: HostSpec) -> None:
    """Wait until sshd responds, unless the cable is cut, and then until the runtime responds."""
    directory = state.host_directory(spec)

    def require_running() -> int:
        return _require_pid(directory, spec)

    if not (directory / "cut").exists():
        wait_until(
            lambda: bool(require_running()) and answers_with_ssh_banner(spec.address), f"{spec.name}'s sshd", timeout=60
        )
    kind = host_kind_of(spec)
    try:
        wait_until(
            lambda: kind.answers(require_running()),
            _("{host}'s {runtime}", host=spec.name, runtime=spec.runtime),
            timeout=90,
        )
    except LabError as error:
        raise LabError(format_text("{}; {}", error.message, read_last_log_lines(kind.log(directory)))) from error


def answers_with_ssh_banner(address: str) -> bool:
    try:
        with socket.create_connection((address, 22), timeout=2) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def power_off(state: LabState, specs: Sequence[HostSpec]) -> None:
    """Cut the power of all of them at once. The links drop, every process dies, and each disk loses what was not flushed.

    Raises LabError, before any change, if a host's disk is not its own image.
    """
    running = [now for now in (probe_lab_host(state, spec) for spec in specs) if now.is_running]
    with ExitStack() as opened:
        disks = [opened.enter_context(_open_verified_disk(now)) for now in running]
        for now in running:
            # A mount namespace that ends unmounts its overlays, which flushes the disk. This keeps it until the shutdown.
            opened.enter_context(Path(f"/proc/{now.pid}/ns/mnt").open("rb"))
        # The kernel closes the connections of a process that it kills. The peers of a dead machine never see that.
        for spec in specs:
            system.delete_link(state.veth(spec))
        # The kernel kills every other process of a host with its first.
        system.kill_and_wait(now.pid for now in running if now.pid is not None)
        for disk in disks:
            fcntl.ioctl(disk, _EXT4_IOC_SHUTDOWN, _NO_LOG_FLUSH)
    for spec in specs:
        (state.host_directory(spec) / "init.pid").unlink(missing_ok=True)
        system.remove_cgroups(f"{state.cgroup}/{spec.name}")
    for now in running:
        _remount_disk(now)


@contextmanager
def _open_verified_disk(host: LabHost) -> Iterator[int]:
    """Open the host's disk. Raises LabError unless it is the host's image: shutting down another could stop this machine."""
    handle = os.open(host.disk, os.O_RDONLY | os.O_DIRECTORY)
    try:
        device, image = os.fstat(handle).st_dev, host.directory.resolve() / "disk.img"
        backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        if not backing.exists() or backing.read_text().removesuffix("\n") != str(image):
            raise LabError(
                _(
                    "cannot cut the power of {host}: {disk} is not mounted from {image}; nothing was changed",
                    host=host.name,
                    disk=host.disk,
                    image=image,
                )
            )
        yield handle
    finally:
        os.close(handle)


def _remount_disk(host: LabHost) -> None:
    """Mount a disk again after its shutdown, which replays its journal."""
    system.unmount_below(host.disk)
    system.wait_for_loop_detach(host.directory)
    if system.list_loop_devices(host.directory):
        # A process on this machine has a file open there. Mounting the same image would return the dead filesystem.
        image, copy = host.directory / "disk.img", host.directory / "disk.new"
        run_program(["cp", "--sparse=always", str(image), str(copy)], timeout=300)
        copy.replace(image)
    mount_disk(host.directory)


# --- inside ----------------------------------------------------------------------------------------------------------


def build_nsenter_argv(pid: int, argv: Sequence[str]) -> list[str]:
    """The command that runs `argv` in all namespaces of a host, seeing and seen by what runs there."""
    clean = [
        "env",
        "-i",
        f"PATH={system.SEARCH_PATH}",
        "HOME=/root",
        "LANG=C.UTF-8",
        f"TERM={os.environ.get('TERM', 'dumb')}",
    ]
    return ["nsenter", f"--target={pid}", "--mount", "--uts", "--ipc", "--net", "--pid", "--", *clean, *argv]


def find_etcd_pids(host: LabHost) -> list[int]:
    """The host's etcd processes as this machine sees them."""
    if host.pid is None:
        return []
    namespace = system.read_network_namespace(host.pid)
    found = [pid for pid in system.list_all_pids() if system.read_process_name(pid) in ("etcd", "k3s-server")]
    return [pid for pid in found if system.read_network_namespace(pid) == namespace]


def fill_disk(host: LabHost) -> None:
    """Take every free byte of the host's disk; nothing is written, the blocks are only allocated."""
    handle = os.open(host.disk / FILL, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        size, step = os.fstat(handle).st_size, 1 << 30
        while step >= 4096:
            try:
                os.posix_fallocate(handle, size, step)
                size += step
            except OSError:
                step //= 2
    finally:
        os.close(handle)


def unfill_disk(host: LabHost) -> None:
    """Give the space back."""
    (host.disk / FILL).unlink(missing_ok=True)


def delete_etcd_state(host: LabHost) -> None:
    """Delete etcd's data, everything that a recovery left beside it, and the snapshots."""
    library = host.path("/var/lib")
    for entry in library.iterdir():
        if entry.name.startswith("etcd") or "fleetrecover" in entry.name:
            _delete_path(entry)
    snapshots = host.path("/opt/rke")
    if snapshots.is_dir():
        clear_directory(snapshots)
    (snapshots / "etcd-snapshots").mkdir(parents=True, exist_ok=True)
    clear_directory(host.path("/tmp"))
    _make_data_directory(host.disk)


def _delete_path(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        # Rename first, so that an etcd that starts meanwhile does not write into the directory being deleted.
        shutil.rmtree(path.rename(path.with_name(f".{path.name}.deleted")))
    else:
        path.unlink()


def clear_directory(directory: Path) -> None:
    """Delete what is in a directory and leave the directory itself."""
    if not directory.is_dir():
        return
    for entry in directory.iterdir():
        _delete_path(entry)
