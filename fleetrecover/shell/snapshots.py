"""Remote commands that list, hash, save, transfer and prune snapshots.

Nodes send file names in hexadecimal, because they may contain anything. They go into a script only through `quote`.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd.snapshot import TRAILER, has_checksum_trailer
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.codes import DIFFERS, NAME_TAKEN, NO_SPACE, OCCUPIED
from fleetrecover.shell.environment import WHO
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.kept import HIDDEN_FOLDER, kept_directory
from fleetrecover.shell.space import FREE_KIB, check_free_kib, kib_with_margin
from fleetrecover.shell.syntax import (
    define_shell_function,
    flush_path,
    join,
    load_node_script,
    quote,
    sh,
    sh_lines,
)
from fleetrecover.util.parsing import clamp_timestamp, parse_bounded_int

NOT_ON_HOST = 64
"""The etcd container's data directory is not on the host."""
EXISTS = 63
"""A file of that name already exists with different content."""
MAX_FILES = bounds.SNAPSHOT_FILES
CLOCK_SKEW = 300
"""The seconds by which a snapshot may be dated in the future before its time counts as wrong."""
_REGULAR_FILE = 8  # the type, in the highest four bits of a mode
_RECORDS = "\nrecords=\n"
_RECORD = r"(?:unreadable|(?P<mode>[0-9a-f]{1,8}) (?P<size>[0-9]{1,19}) (?P<mtime>-?[0-9]{1,19})) "
"""What precedes a file's path in a listing without heads."""

SHA = Script(
    "sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi"
    " | cut -d' ' -f1; }\n"
)


# --- reading ---


@dataclass(frozen=True)
class SnapshotFile:
    """One file in a node's snapshot directory. `mtime` in seconds since the epoch, `head` its first 128 bytes, if read."""

    path: str
    name: str
    size: int
    mtime: float
    head: bytes
    readable: bool
    _: KW_ONLY
    is_kept: bool = False  # a run has kept it, so it is in another directory


@dataclass(frozen=True)
class SnapshotDirectory:
    """A node's snapshot directory. `free` in bytes. `symlink`: the path is a symbolic link, or leads through one."""

    real: str
    exists: bool
    free: int
    symlink: bool
    files: tuple[SnapshotFile, ...]
    who: str = ""  # the user that ran the probe
    forbidden: str = ""  # the directory that cannot be read or traversed
    unwritable: str = ""  # the directory that is not writable
    no_engine: str = ""  # why a non-root login cannot become root through the container runtime
    _: KW_ONLY
    is_cut: bool = False  # `files` has only the newest MAX_FILES
    clock: float = 0  # the node's Unix time


def list_snapshot_dir(
    directory: str, only: str = "", *, heads: bool = True, with_kept: bool = False
) -> Probe[SnapshotDirectory]:
    """List the snapshot directory, or `only` one file of it, following symbolic links.

    Reading the `heads` takes several processes for each file. Without them, the cost hardly grows with the directory.
    """
    variables = {
        "p": directory,
        "only": only,
        "heads": "1" if heads else "",
        "FR_MOST": MAX_FILES,
        "hidden": HIDDEN_FOLDER,
    }
    variables["kept"] = kept_directory(directory) if with_kept else ""
    script = define_shell_function("login_facts", WHO) + FREE_KIB + load_node_script("snapshot-listing.sh", **variables)
    return Probe(
        Command("snapshot-listing", script, timeout=limits.LISTING),
        lambda result: parse_snapshot_listing(result.stdout.decode("utf-8", "surrogateescape")),
    )


def glance_at_snapshot_dir(directory: str) -> Probe[SnapshotDirectory]:
    """List the snapshot directory for a caller that can do without it. It gives up early, as on a dead mount."""
    probe = list_snapshot_dir(directory, heads=False, with_kept=True)
    return replace(probe, command=replace(probe.command, timeout=limits.BRIEF_LISTING))


def read_file_heads(paths: Sequence[str]) -> Probe[list[bytes | None]]:
    """Read the first 128 bytes of each file. None stands for a file that could not be read."""
    script = sh(t'for f in {join(paths)}; do od -An -v -tx1 -N 128 "$f" 2>/dev/null || echo unread; echo /; done\n')

    def parse(result: Result) -> list[bytes | None]:
        parts = zip(paths, result.text.split("/")[:-1], strict=True)
        return [None if "unread" in part else bytes.fromhex(part) for __, part in parts]

    return Probe(Command("snapshot-heads", script, timeout=limits.LISTING), parse)


def parse_snapshot_listing(text: str) -> SnapshotDirectory:
    """Parse the output of `list_snapshot_dir`. Raises FormatError."""
    single: dict[str, str] = {}
    files: list[SnapshotFile] = []
    lines, __, records = text.partition(_RECORDS)
    for line in lines.splitlines():
        key, __, value = line.partition("=")
        if key == "file":
            files.append(_parse_snapshot_file(single.get("real", ""), value))
        elif key == "kept-file":
            files.append(replace(_parse_snapshot_file(single.get("kept", ""), value), is_kept=True))
        elif key == "hidden-file":
            hidden = posixpath.join(single.get("real", ""), HIDDEN_FOLDER)
            files.append(replace(_parse_snapshot_file(hidden, value), is_kept=True))
        else:
            single.setdefault(key, value)
    real = single.get("real", "")
    if not real.startswith("/"):
        raise FormatError(_("the node gave {path!r} for the snapshot directory", path=real), source="snapshot listing")
    return SnapshotDirectory(
        real=real,
        exists="exists" in single,
        free=parse_bounded_int(single.get("free") or "0") * 1024,
        symlink="symlink" in single,
        files=(*files, *_parse_file_records(real, single.get("kept", "."), records)),
        who=single.get("who", ""),
        forbidden=single.get("forbidden", ""),
        unwritable=single.get("unwritable", ""),
        no_engine=single.get("no-engine", ""),
        is_cut="more" in single,
        clock=parse_bounded_int(single.get("clock") or "0"),
    )


def _parse_file_records(real: str, kept: str, text: str) -> list[SnapshotFile]:
    """Return the regular files among the records of a listing without heads. Raises FormatError."""
    folders = {kept: kept, ".": real, f"./{HIDDEN_FOLDER}": posixpath.join(real, HIDDEN_FOLDER)}
    any_folder = "|".join(map(re.escape, folders))
    pattern = re.compile(rf"{_RECORD}(?P<path>(?P<folder>{any_folder})/(?P<name>[^/]+))/\n")
    if rest := pattern.sub("", text):
        raise FormatError(_("not a file's line: {value!r}", value=rest[:80]), source="snapshot listing")
    records = list(pattern.finditer(text))
    unreadable = {record["path"] for record in records if not record["mode"]}
    files = []
    for record in records:
        if not record["mode"] or int(record["mode"], 16) >> 12 != _REGULAR_FILE:
            continue
        name, is_kept = record["name"], record["folder"] != "."
        path = posixpath.join(folders[record["folder"]], name)
        size, mtime = parse_bounded_int(record["size"]), clamp_timestamp(int(record["mtime"]))
        files.append(SnapshotFile(path, name, size, mtime, b"", record["path"] not in unreadable, is_kept=is_kept))
    return files


def _parse_snapshot_file(real: str, value: str) -> SnapshotFile:
    words = value.split(" ")
    try:
        name = bytes.fromhex(words[0]).decode("utf-8", "surrogateescape")
        head = bytes.fromhex(words[4]) if len(words) > 4 else b""
        size, mtime, ok = parse_bounded_int(words[1]), clamp_timestamp(float(words[2])), words[3] == "1"
    except (ValueError, IndexError) as error:
        raise FormatError(_("not a file's line: {value!r}", value=value[:80]), source="snapshot listing") from error
    return SnapshotFile(posixpath.join(real, name), name, size, mtime, head, ok)


@dataclass(frozen=True)
class Digest:
    """A file's hashes in hexadecimal.

    `body` is the hash of the file without its checksum, if its size implies one. `trailer` is that checksum, or "".
    """

    body: str
    trailer: str

    @property
    def has_valid_checksum(self) -> bool:
        """Whether there is a checksum, and it matches."""
        return self.trailer == self.body


def hash_snapshot_file(path: str, size: int, *, checksum: bool = True) -> Probe[Digest]:
    """Hash a file on the node. With `checksum`, the last 32 bytes are the checksum if the size implies one."""
    trailing = checksum and has_checksum_trailer(size)
    body = t"head -c {size - TRAILER} {path} | sha" if trailing else t"sha < {path}"
    trailer = t"tail -c {TRAILER} {path} | od -An -v -tx1 | tr -d ' \\n'" if trailing else t"printf ''"
    same = t'[ "$(stat -L -c %s {path})" = {size} ] || {{ echo "its size changed" >&2; exit 1; }}'
    script = sh(t"{SHA}{same}\n{body}\n{trailer}; echo\n")

    def parse(result: Result) -> Digest:
        lines = (result.text + "\n").splitlines()
        if not lines or len(lines[0]) != 64:
            raise FormatError(_("received no hash: {error_text}", error_text=result.error_text[-200:]), source=path)
        return Digest(lines[0].strip(), lines[1].strip() if len(lines) > 1 else "")

    return Probe(Command("snapshot-digest", script, timeout=limits.disk_io_timeout(size)), parse)


def read_file_size(path: str) -> Probe[int]:
    """Read a file's size in bytes, or 0 if it does not exist."""
    script = sh(t"stat -L -c %s {path} 2>/dev/null || echo 0\n")
    return Probe(Command("file-size", script, timeout=limits.PEEK), lambda r: parse_bounded_int(r.text.strip() or "0"))


def stream_file(path: str, size: int) -> Command:
    shown = sh(t"cat {path}")
    most = size + bounds.MIB  # a file that grows meanwhile is detected by its size
    script = sh(t"stat -L -c 'sending %s' {path} >&2 2>/dev/null\n{shown}\n")
    return Command("snapshot-fetch", script, timeout=limits.download_timeout(size), shown=shown, most=most)


COMPRESSED = "z"
"""The first byte of `stream_file_compressed` if a gzip stream follows. After any other, the file follows as it is."""
_SAMPLE = 256 * 1024


def stream_file_compressed(path: str, size: int) -> Command:
    """Stream a file through gzip, if the node has gzip and a sample from the file's middle shrinks by a quarter."""
    script = sh(
        t"f={path}\n"
        t'size=$(stat -L -c %s "$f") || exit 1\n'
        t'sample() {{ tail -c +$((size / 2)) "$f" 2>/dev/null | head -c {_SAMPLE} | gzip -1 -c | wc -c; }}\n'
        t'if [ "$size" -gt {2 * _SAMPLE} ] && command -v gzip >/dev/null && [ "$(sample)" -lt {_SAMPLE * 3 // 4} ]; then\n'
        t'  printf {COMPRESSED}; gzip -1 -c < "$f"\n'
        t"else\n"
        t'  echo "sending $size" >&2; printf p; cat "$f"\n'
        t"fi\n"
    )
    return replace(stream_file(path, size), script=script)


def read_last_write_time(member: str, wal: str = "") -> Probe[float | None]:
    """Read the latest modification time of etcd's WAL and database, in seconds since the epoch."""
    segments = t"{wal}/*.wal" if wal else t"wal/*.wal"
    script = sh(
        t"cd {member} 2>/dev/null || exit 0\n"
        t"for f in {segments} snap/db; do"
        t' [ -f "$f" ] && stat -c %Y "$f"; done | sort -n | tail -n 1\n'
    )
    return Probe(
        Command("last-written", script, timeout=limits.PEEK), lambda r: float(r.text) if r.text.strip() else None
    )


# --- saving ----------------------------------------------------------------------------------------------------------


def save_snapshot_via_data_dir(ctl: Etcdctl, inside: str, on_host: str, work: str, *, need: int) -> Action:
    """Have etcdctl in the container write a snapshot into etcd's own data directory, and move it to `work` on the host.

    RKE's container sees only its data directory and /etc/kubernetes. `inside` and `on_host` are the same file; etcd
    leaves what it does not know in its directory alone. `need` is the database's size: it is there twice for a moment.
    """
    return _build_save_action(
        _format_save_command(ctl, inside, need), on_host, work, need=need, source=sh(t"mv {on_host}")
    )


def save_snapshot_via_cp(cli: str, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
    """Save a snapshot in a container whose data directory is not on the host, and copy it to `work` with `CLI cp`."""
    copy = sh(t"{cli} cp {quote(f'{ctl.container}:{inside}')}")
    return _build_save_action(_format_save_command(ctl, inside, need), "", work, need=need, source=copy)


def _format_save_command(ctl: Etcdctl, inside: str, need: int) -> Script:
    limit = ("timeout", "-k", "5", str(_save_timeout_seconds(need)))
    return ctl.format_command_line(
        ["snapshot", "save", inside], timeout=_save_timeout_seconds(need), json=False, wrapper=limit
    ) + sh(t" >/dev/null")


def _save_timeout_seconds(need: int) -> int:
    return int(limits.disk_io_timeout(need))


def _build_save_action(save: Script, leftover: str, work: str, *, need: int, source: Script) -> Action:
    need_kib = 2 * need // 1024 + 4096
    part = work + ".part"
    clean = t'left={leftover}; trap \'rm -f "$left" "$left.part"\' EXIT' if leftover else t":"
    lines = sh_lines(
        t"umask 077",
        t"mkdir -p {posixpath.dirname(work)}",
        t"for d in {posixpath.dirname(work)} {quote(posixpath.dirname(leftover)) if leftover else t''}; do",
        *check_free_kib(
            sh(t'"$d"'), need_kib, sh(t'echo "{need_kib} KiB needed in $d, $free KiB free" >&2; exit {NO_SPACE}')
        ),
        t"done",
        clean,
        save,
        t"{source} {part}",
        t"chmod 600 {part}",
        flush_path(part),
        t"mv {part} {work}",
    )
    return action_with_default_umask(
        "snapshot-save",
        *lines,
        timeout=2 * limits.disk_io_timeout(need, limits.CONTAINER),
        undo=_("the file is removed"),
    )


def remove_file(path: str) -> Action:
    """Remove a file that fleetrecover created."""
    return action_with_default_umask(
        "remove-file",
        t"rm -f -- {path} {path + '.part'}",
        undo=_("only a file created by fleetrecover is removed"),
    )


def receive_snapshot(path: str, size: int, sha256: str, *, is_compressed: bool = False) -> Action:
    """Write standard input to `path` atomically, if its size and hash match.

    An existing file with different content is not overwritten.
    """
    return _build_write_action(
        path, size, sha256, content=sh(t"gzip -dc" if is_compressed else t"cat"), skip=sh(t"cat >/dev/null")
    )


def unpack_snapshot(path: str, size: int, sha256: str, unpack: Script) -> Action:
    """Like `receive_snapshot`, for the output of the pipeline `unpack`. If that fails, the exit code is DIFFERS."""
    # The limit keeps a file that was replaced since it was checked from filling the disk.
    limited = sh(t"(trap '' XFSZ; ulimit -f {size // 512 + 1} && {unpack} || true)")
    action = _build_write_action(path, size, sha256, content=limited, skip=sh(t":"))
    command = replace(action.command, name="snapshot-unpack", shown=f"{unpack} > {quote(path)}  # sha256 {sha256}")
    return replace(action, command=command).with_progress_path(path + ".part", size)


def _build_write_action(path: str, size: int, sha256: str, *, content: Script, skip: Script) -> Action:
    """`content` prints the file, and `skip` runs in its place if the file exists."""
    part = path + ".part"
    same = t'[ "$(sha < {path})" = {sha256} ]'
    lines = sh_lines(
        SHA.strip(),
        t"umask 077",
        t"mkdir -p {posixpath.dirname(path)}",
        t"if [ -e {path} ]; then {skip}; {same} && exit 0 || exit {EXISTS}; fi",
        *check_free_kib(
            posixpath.dirname(path),
            kib_with_margin(size),
            sh(t'echo "{kib_with_margin(size)} KiB needed, $free KiB free" >&2; exit {NO_SPACE}'),
        ),
        t"part={part}; trap 'rm -f \"$part\"' EXIT",
        t"{content} > {part}",
        t'[ "$(stat -c %s {part})" = {size} ] || {{ echo "received $(stat -c %s {part}) of {size} bytes" >&2; exit {DIFFERS}; }}',
        t"{{ {flush_path(part)}; }} & flushing=$!",  # the disk works while the file is hashed
        t'found=$(sha < {part}); wait "$flushing"',
        t'[ "$found" = {sha256} ] || exit {DIFFERS}',
        t"mv {part} {path}",
        flush_path(path),
    )
    return action_with_default_umask(
        "snapshot-receive",
        *lines,
        timeout=limits.RUN + limits.download_timeout(size),
        shown=f"write {path}, {size} bytes, sha256 {sha256}",
        undo=f"rm {path}",
    )


def prune_files(paths: Sequence[str]) -> Action:
    """Remove snapshots that the retention policy has selected."""
    return action_with_default_umask(
        "prune", *([sh(t"rm -f -- {path}") for path in paths] or [sh(t":")]), undo=_("cannot be undone")
    )


REFUSALS: Mapping[int, str] = {
    EXISTS: "a file of that name already exists with different content",
    NO_SPACE: "not enough free space",
    DIFFERS: "the data received differs from the data sent",
    OCCUPIED: "the destination already contains data",
    NAME_TAKEN: "another container has that name",
    NOT_ON_HOST: "its data directory is not on the host",
}
