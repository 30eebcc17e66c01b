"""Remote commands that keep snapshots from being deleted by another program, or by another host."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.schedule import LostRevisions, SchedulePaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin, read_free_kib
from fleetrecover.shell.syntax import define_shell_function, flush_file, join, quote, sh, sh_lines

_MARK = re.compile(r"(?P<low>[0-9]{1,19}) (?P<high>[0-9]{1,19}) (?P<name>.+)")
_IMAGES = t"/var/lib/docker/containers /var/lib/containerd/io.containerd.content.v1.content /var/lib/containers/storage"
EVICTION_THRESHOLDS = {10: t"/var/lib/kubelet {_IMAGES}", 15: _IMAGES}
"""A kubelet's defaults: the percent that has to be free on the disks of these directories, or it evicts pods."""
# Device numbers cannot identify a disk, because btrfs has one for each subvolume.
# This is true if the first directory has the same size and the same free space as any of the others.
_SHARES_DISK = define_shell_function(
    "shares_disk",
    t"stat -f -c '%b %f' \"$@\" 2>/dev/null | "
    t"awk 'NR == 1 {{ own = $0 }} NR > 1 && $0 == own {{ found = 1 }} END {{ exit !found }}'",
)
# This is true only if both directories can be read, and differ in both size and free space. ZFS datasets of one pool
# differ in size, but share their free space.
_IS_OTHER_DISK = define_shell_function(
    "is_other_disk",
    Script("""stat -f -c '%b %a' "$1" "$2" 2>/dev/null |
  awk 'NR == 1 { b = $1; a = $2 } END { exit !(NR == 2 && $1 != b && $2 != a) }'"""),
)
# A directory that does not exist yet will be created on the file system of its nearest parent.
_NEAREST = define_shell_function("nearest", t'near=$1\nwhile [ ! -d "$near" ]; do near=$(dirname "$near"); done')


def kept_directory(snapshots: str) -> str:
    """Return where the snapshots of that directory are kept. No retention that works on the directory looks there.

    >>> kept_directory("/opt/rke/etcd-snapshots")
    '/opt/rke/fleetrecover/kept'
    """
    return posixpath.join(SchedulePaths(snapshots).home, "kept")


def read_snapshot_marks(paths: SchedulePaths) -> Probe[list[tuple[str, LostRevisions]]]:
    """Read the marks with the names of their files. Unlike `read_schedule_status`, it does not touch the snapshots."""
    file = paths.marks_file

    def parse(result: Result) -> list[tuple[str, LostRevisions]]:
        marks = filter(None, map(_MARK.fullmatch, result.text.splitlines()))
        return [(mark["name"], LostRevisions(int(mark["low"]), int(mark["high"]))) for mark in marks]

    return Probe(Command("snapshot-marks", sh(t"[ ! -e {file} ] || cat {file}\n"), timeout=limits.PEEK), parse)


def link_snapshot(path: str, target: str) -> Action:
    """Give a file a second name, which takes no space. It fails if `target` is on another file system, or is another file."""
    directory = posixpath.dirname(target)
    lines = sh_lines(
        t"umask 077",
        t"mkdir -p {directory}",
        t"file=$(readlink -f {path})",
        t'[ "$file" -ef {target} ] || ln "$file" {target}',
        flush_file(directory),
        flush_file(posixpath.dirname(directory)),
    )
    return action_with_default_umask("keep-snapshot", *lines, undo=f"rm {quote(target)}")


@dataclass(frozen=True)
class Reserve:
    """The bytes that have to stay free after a copy, on a file system of `etcd_dirs` and on any other.

    That is at least `percent` of the disk. With `spares_pods`, a disk above an eviction threshold also has to stay above it.
    """

    beside_etcd: int
    elsewhere: int
    etcd_dirs: tuple[str, ...]
    percent: int = 0
    spares_pods: bool = False


def copy_snapshot(path: str, target: str, size: int, reserve: Reserve) -> Action:
    """Copy a file of `size` bytes with its time. It leaves no partial copy.

    It fails if `target` exists, or if `reserve` would not stay free.
    """
    directory, name = posixpath.split(target)
    partial = posixpath.join(directory, f".{name}.part")
    lines = sh_lines(
        t"umask 077",
        t"mkdir -p {directory}",
        t'[ ! -e {target} ] || {{ echo "File exists" >&2; exit 1; }}',
        t"rm -f {partial}",
        *_compute_reserve_kib(directory, reserve),
        t"need=$((reserve + {kib_with_margin(size)}))",
        *check_free_kib(directory, sh(t'"$need"'), sh(t'echo "$free KiB free, $need KiB needed" >&2; exit 1')),
        t"cp -p {path} {partial} || {{ rm -f {partial}; exit 1; }}",
        flush_file(partial),
        t"mv {partial} {target}",
        flush_file(directory),
        flush_file(posixpath.dirname(directory)),
    )
    return action_with_default_umask("keep-snapshot", *lines, timeout=limits.COPY, undo=f"rm {quote(target)}")


def _compute_reserve_kib(directory: str, reserve: Reserve) -> list[Script]:
    """Return lines that set `reserve`."""
    # k3s and RKE2 have other thresholds, and no /etc/kubernetes.
    thresholds = [
        t'if [ -d /etc/kubernetes ] && [ "${{free:-0}}" -ge $((disk * {percent} / 100)) ] && '
        t"shares_disk {directory} {watched}; then percent={percent}; fi"
        for percent, watched in EVICTION_THRESHOLDS.items()
    ]
    margin = kib_with_margin(0)  # the caller adds it, and it must not raise a threshold
    return sh_lines(
        _IS_OTHER_DISK,
        t"reserve={reserve.elsewhere // 1024}",
        t'for d in {join(reserve.etcd_dirs)}; do is_other_disk {directory} "$d" || reserve={reserve.beside_etcd // 1024}; done',
        t"disk=$(($(stat -f -c '%b * %S' {directory}) / 1024))",
        t"percent={reserve.percent}",
        *([_SHARES_DISK, t"free=$({read_free_kib(directory)})", *thresholds] if reserve.spares_pods else ()),
        t"share=$((disk * percent / 100 - {margin}))",
        t'[ "$reserve" -ge "$share" ] || reserve=$share',
    )


def _for_each_directory(directories: Sequence[str], line: Script) -> Script:
    return sh(t'{_NEAREST}for d in {join(directories)}; do nearest "$d"; {line}; done\n')


def leave_token(directories: Sequence[str], token: str) -> Action:
    """Create an empty file `token` in each directory, by which another host can tell that it has the same one."""
    return action_with_default_umask("leave-token", _for_each_directory(directories, sh(t'touch "$near"/{token}')))


def remove_token(directories: Sequence[str], token: str) -> Action:
    """Remove the files of `leave_token`."""
    return action_with_default_umask("remove-token", _for_each_directory(directories, sh(t'rm -f "$near"/{token}')))


def find_token(directories: Sequence[str], token: str) -> Probe[str]:
    """Return the first of the directories, or of their nearest parents, that has the file `token`; empty if none has."""
    script = _for_each_directory(directories, sh(t'if [ -e "$near"/{token} ]; then echo "$near"; break; fi'))
    return Probe(Command("find-token", script, timeout=limits.PEEK), lambda result: result.text.strip())
