"""Remote commands that keep snapshots from being deleted by another program, or by another host."""

import posixpath
import re
from collections.abc import Sequence
from string.templatelib import Template

from fleetrecover import limits
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.schedule import LostRevisions, SchedulePaths
from fleetrecover.shell.space import FREE_KIB, check_free_kib, kib_with_margin
from fleetrecover.shell.syntax import define_shell_function, flush_file, join, load_node_script, sh, sh_lines

_MARK = re.compile(r"(?P<low>[0-9]{1,19}) (?P<high>[0-9]{1,19}) (?P<name>.+)")
HIDDEN_FOLDER = ".fleetrecover-kept"
"""In the snapshot directory. It has the kept snapshots that did not fit on the other file system of `kept_directory`."""
FREE_PERCENT = 15
"""The share of a disk that a copy leaves free, unless it is given another reserve. Below it, a kubelet may evict pods."""
_SHARE = sh(t"reserve=$((disk * {FREE_PERCENT} / 100))")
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


def resolve_path(path: str) -> Probe[str]:
    """Return the path of a file without symbolic links."""

    def parse(result: Result) -> str:
        real = result.stdout.decode("utf-8", "surrogateescape").removesuffix("\n")
        # The record of moved files has one path on each line.
        if not real.startswith("/") or "\n" in real:
            raise FormatError(_("not a file's line: {value!r}", value=real[:80]), source=path)
        return real

    return Probe(Command("resolve-path", sh(t"readlink -f {path}\n"), timeout=limits.PEEK), parse)


def link_snapshot(path: str, target: str) -> Action:
    """Give a file a second name. It fails if `target` is on another file system."""
    return _build_keep_action(path, target, t"ln {path} {target}")


def move_snapshot(path: str, target: str, record: str, *, may_be_other_disk: bool = False) -> Action:
    """Rename a file, and add that to the file `record`. It fails if `target` is on another file system."""
    # `mv` would copy the file to another file system. A link shows that it will not, also across bind mounts and subvolumes.
    link = posixpath.join(posixpath.dirname(target), ".link")
    same_disk = [t"rm -f {link}", t"ln {path} {link}", t"rm {link}"] if may_be_other_disk else []
    return _build_keep_action(
        path,
        target,
        *same_disk,
        t"mkdir -p {posixpath.dirname(record)}",
        t"printf '%s\\n' {path} {target} >> {record}",
        flush_file(record),
        t"mv {path} {target}",
    )


def reserve_room_for_etcd(data: str, wal: str, *, beside_etcd: int, elsewhere: int, spares_pods: bool) -> Script:
    """Return a `reserve` for `copy_snapshot` that may be below FREE_PERCENT. The sizes are in bytes."""
    script = load_node_script(
        "snapshot-reserve.sh",
        data=data,
        wal=wal,
        beside_etcd=beside_etcd // 1024,
        elsewhere=elsewhere // 1024,
        spares_pods="yes" if spares_pods else "",
    )
    return sh(t"{FREE_KIB}{script}")


def copy_snapshot(path: str, target: str, size: int, host: str, reserve: Script = _SHARE) -> Action:
    """Copy a file of `size` bytes with its time, if `reserve` stays free. It leaves no partial copy."""
    directory = posixpath.dirname(target)
    partial = posixpath.join(directory, f".{host}.part")  # hosts may share the directory
    return _build_keep_action(
        path,
        target,
        t"rm -f {partial}",
        t"kept={directory} disk=$(($(stat -f -c '%b * %S' {directory}) / 1024))",
        reserve,
        t"need=$((reserve + {kib_with_margin(size)}))",
        *check_free_kib(directory, sh(t'"$need"'), sh(t'echo "$free KiB free, $need KiB needed" >&2; exit 1')),
        t"cp -p {path} {partial} || {{ rm -f {partial}; exit 1; }}",
        flush_file(partial),
        t"mv {partial} {target}",
    )


def _build_keep_action(path: str, target: str, *lines: Script | Template) -> Action:
    """It fails if `target` exists, unless another host that shares the directory has just put the same file there."""
    directory = posixpath.dirname(target)
    script = sh_lines(
        t"umask 077",
        t"mkdir -p {directory}",
        t'[ ! -e {target} ] || {{ cmp -s {path} {target} && exit; echo "File exists" >&2; exit 1; }}',
        *lines,
        flush_file(directory),
        flush_file(posixpath.dirname(directory)),
    )
    return action_with_default_umask("keep-snapshot", *script, timeout=limits.COPY)


def move_snapshots_back(record: str, revision: int) -> Action:
    """Undo the moves in the file `record`, of the snapshots up to `revision` whose old name is free."""
    script = load_node_script("snapshot-move-back.sh", record=record, revision=revision)
    return action_with_default_umask("move-snapshots-back", script)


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
