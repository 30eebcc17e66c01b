"""Remote commands that keep snapshots from being deleted by another program, or by another host."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.schedule import LostRevisions, SchedulePaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin, read_free_kib
from fleetrecover.shell.syntax import define_shell_function, flush_file, join, quote

_MARK = re.compile(r"(?P<low>[0-9]{1,19}) (?P<high>[0-9]{1,19}) (?P<name>.+)")
_IMAGES = "/var/lib/docker/containers /var/lib/containerd/io.containerd.content.v1.content /var/lib/containers/storage"
EVICTION_THRESHOLDS = {10: f"/var/lib/kubelet {_IMAGES}", 15: _IMAGES}
"""A kubelet's defaults: the percent that has to be free on the disks of these directories, or it evicts pods."""
# Device numbers cannot identify a disk, because btrfs has one for each subvolume.
# This is true if the first directory has the same size and the same free space as any of the others.
_SHARES_DISK = define_shell_function(
    "shares_disk",
    """stat -f -c '%b %f' "$@" 2>/dev/null | awk 'NR == 1 { own = $0 } NR > 1 && $0 == own { found = 1 } END { exit !found }'""",
)
# This is true only if both directories can be read, and differ in both size and free space. ZFS datasets of one pool
# differ in size, but share their free space.
_IS_OTHER_DISK = define_shell_function(
    "is_other_disk",
    """stat -f -c '%b %a' "$1" "$2" 2>/dev/null |
  awk 'NR == 1 { b = $1; a = $2 } END { exit !(NR == 2 && $1 != b && $2 != a) }'""",
)
# A directory that does not exist yet will be created on the file system of its nearest parent.
_NEAREST = define_shell_function("nearest", 'near=$1\nwhile [ ! -d "$near" ]; do near=$(dirname "$near"); done')


def kept_directory(snapshots: str) -> str:
    """Return where the snapshots of that directory are kept. No retention that works on the directory looks there.

    >>> kept_directory("/opt/rke/etcd-snapshots")
    '/opt/rke/fleetrecover/kept'
    """
    return posixpath.join(SchedulePaths(snapshots).home, "kept")


def read_snapshot_marks(paths: SchedulePaths) -> Probe[list[tuple[str, LostRevisions]]]:
    """Read the marks with the names of their files. Unlike `read_schedule_status`, it does not touch the snapshots."""
    file = quote(paths.marks_file)

    def parse(result: Result) -> list[tuple[str, LostRevisions]]:
        marks = filter(None, map(_MARK.fullmatch, result.text.splitlines()))
        return [(mark["name"], LostRevisions(int(mark["low"]), int(mark["high"]))) for mark in marks]

    return Probe(Command("snapshot-marks", f"[ ! -e {file} ] || cat {file}\n", timeout=limits.PEEK), parse)


def link_snapshot(path: str, target: str) -> Action:
    """Give a file a second name, which takes no space. It fails if `target` is on another file system, or is another file."""
    directory = posixpath.dirname(target)
    lines = [
        "umask 077",
        f"mkdir -p {quote(directory)}",
        f"file=$(readlink -f {quote(path)})",
        f'[ "$file" -ef {quote(target)} ] || ln "$file" {quote(target)}',
        flush_file(quote(directory)),
        flush_file(quote(posixpath.dirname(directory))),
    ]
    return action_with_default_umask("keep-snapshot", lines, undo=f"rm {quote(target)}")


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
    partial = quote(posixpath.join(directory, f".{name}.part"))
    lines = [
        "umask 077",
        f"mkdir -p {quote(directory)}",
        f'[ ! -e {quote(target)} ] || {{ echo "File exists" >&2; exit 1; }}',
        f"rm -f {partial}",
        *_compute_reserve_kib(directory, reserve),
        f"need=$((reserve + {kib_with_margin(size)}))",
        *check_free_kib(quote(directory), '"$need"', 'echo "$free KiB free, $need KiB needed" >&2; exit 1'),
        f"cp -p {quote(path)} {partial} || {{ rm -f {partial}; exit 1; }}",
        flush_file(partial),
        f"mv {partial} {quote(target)}",
        flush_file(quote(directory)),
        flush_file(quote(posixpath.dirname(directory))),
    ]
    return action_with_default_umask("keep-snapshot", lines, timeout=limits.COPY, undo=f"rm {quote(target)}")


def _compute_reserve_kib(directory: str, reserve: Reserve) -> list[str]:
    """Return lines that set `reserve`."""
    kept = quote(directory)
    # k3s and RKE2 have other thresholds, and no /etc/kubernetes.
    thresholds = [
        f'if [ -d /etc/kubernetes ] && [ "${{free:-0}}" -ge $((disk * {percent} / 100)) ] && shares_disk {kept} {watched}; '
        f"then percent={percent}; fi"
        for percent, watched in EVICTION_THRESHOLDS.items()
    ]
    margin = kib_with_margin(0)  # the caller adds it, and it must not raise a threshold
    return [
        _IS_OTHER_DISK,
        f"reserve={reserve.elsewhere // 1024}",
        f'for d in {join(reserve.etcd_dirs)}; do is_other_disk {kept} "$d" || reserve={reserve.beside_etcd // 1024}; done',
        f"disk=$(($(stat -f -c '%b * %S' {kept}) / 1024))",
        f"percent={reserve.percent}",
        *([_SHARES_DISK, f"free=$({read_free_kib(kept)})", *thresholds] if reserve.spares_pods else ()),
        f"share=$((disk * percent / 100 - {margin}))",
        '[ "$reserve" -ge "$share" ] || reserve=$share',
    ]


def _for_each_directory(directories: Sequence[str], line: str) -> str:
    return f'{_NEAREST}for d in {join(directories)}; do nearest "$d"; {line}; done\n'


def leave_token(directories: Sequence[str], token: str) -> Action:
    """Create an empty file `token` in each directory, by which another host can tell that it has the same one."""
    return action_with_default_umask("leave-token", [_for_each_directory(directories, f'touch "$near"/{quote(token)}')])


def remove_token(directories: Sequence[str], token: str) -> Action:
    """Remove the files of `leave_token`."""
    return action_with_default_umask(
        "remove-token", [_for_each_directory(directories, f'rm -f "$near"/{quote(token)}')]
    )


def find_token(directories: Sequence[str], token: str) -> Probe[str]:
    """Return the first of the directories, or of their nearest parents, that has the file `token`; empty if none has."""
    script = _for_each_directory(directories, f'if [ -e "$near"/{quote(token)} ]; then echo "$near"; break; fi')
    return Probe(Command("find-token", script, timeout=limits.PEEK), lambda result: result.text.strip())
