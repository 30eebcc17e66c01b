"""Reads of a node's identity, data directory and files, each with its parser.

A probe's script prints `key=value` lines or the requested bytes. Nodes are not trusted: a parser accepts what it knows
and raises FormatError for the rest, and a node's output never goes into a script unquoted.
"""

import posixpath
import re
import struct
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from io import BytesIO
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd import outline
from fleetrecover.etcd.clock import LEASES
from fleetrecover.facts import RESEED, RESET, AbsentDisk, DataDir, Lease, Proof, Restored, RunDir, RunManifest, WorkDir
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import kubernetes
from fleetrecover.shell.base import Probe
from fleetrecover.shell.environment import THROUGH, WHO
from fleetrecover.shell.inspect import is_up, parse_inspect_output, restart_policy_from_inspect
from fleetrecover.shell.paths import runs_root_for_absent_disk
from fleetrecover.shell.space import FREE_KIB, read_free_kib
from fleetrecover.shell.syntax import define_shell_function, load_node_script, quote, sh
from fleetrecover.util.parsing import (
    LARGEST,
    clamp_timestamp,
    gunzip_bounded,
    parse_json_object,
    parse_or_raise_format_error,
)

BACKUP_SUFFIX = ".fleetrecover"


@dataclass(frozen=True)
class Machine:
    """A node's identity. `clock` is in seconds since the epoch, and `boot` is the kernel's boot id."""

    hostname: str
    machine_id: str
    clock: float
    uid: int
    boot: str = ""
    through: str = ""
    api_server: bool = False
    _: KW_ONLY
    utc_offset: int = 0  # of its time zone, in seconds
    has_plain_api_server: bool = False


def read_machine_identity() -> Probe[Machine]:
    script = sh(
        t'say() {{ x=; [ ! -r "$2" ] || read -r x < "$2" || :; printf \'%s\\n\' "$1=$x"; }}\n'
        t"say hostname /proc/sys/kernel/hostname\nsay machine /etc/machine-id\nsay boot /proc/sys/kernel/random/boot_id\n"
        t'date "+clock=%s.%N%nzone=%z"\necho "uid=$(id -u)"\n'
        t"echo through=${THROUGH}\n{kubernetes.DETECT}"
    )

    def parse(result: Result) -> Machine:
        values = _parse_key_value_lines(result.text)
        clock = values.get("clock", "0").removesuffix(".N").replace("%N", "0")
        return Machine(
            hostname=values.get("hostname", ""),
            machine_id=values.get("machine", ""),
            clock=clamp_timestamp(_parse_number(clock)),
            uid=int(_parse_number(values.get("uid", "0"))),
            boot=values.get("boot", ""),
            through=values.get("through", ""),
            api_server="api-server" in values,
            has_plain_api_server=values.get("api-server") == "plain",
            utc_offset=_parse_utc_offset(values.get("zone", "")),
        )

    return Probe(Command("machine", script, timeout=limits.PEEK), parse)


def _parse_utc_offset(zone: str) -> int:
    """Convert an offset such as +0530; 0 for anything else."""
    found = re.fullmatch(r"([+-])([01]\d)([0-5]\d)", zone)
    return int(f"{found[1]}1") * (3600 * int(found[2]) + 60 * int(found[3])) if found else 0


PEM_ENDINGS = (".pem", ".crt", ".cer", ".cert", ".key")
"""Suffixes of files that count as missing when they are empty."""


def find_missing_files(paths: Sequence[str]) -> Probe[tuple[str, ...]]:
    """Find the paths that do not exist on the node. Empty certificates and keys count as missing."""
    tests = sh(
        *(t"[ {'-s' if path.endswith(PEM_ENDINGS) else '-e'} {path} ] || printf '%s\\n' {path}\n" for path in paths),
        sep="",
    )
    return Probe(
        Command("missing-files", tests + sh(t"true\n"), timeout=limits.PEEK), lambda r: tuple(r.text.splitlines())
    )


@dataclass(frozen=True)
class WalFile:
    """One file of `member/wal` or `member/snap`; size in bytes."""

    path: str
    size: int


@dataclass(frozen=True)
class DataListing:
    """The data directory, its files, and the run directories beside it."""

    data: DataDir
    files: tuple[WalFile, ...]
    run_dirs: tuple[RunDir, ...]
    kept_files: Mapping[str, tuple[WalFile, ...]]  # by run: the files of original/
    hold: Lease | None
    _: KW_ONLY
    without_mount: DataDir | None = None  # `data`, if etcd does not use its absent mount
    mounted_at: str = ""  # the mount point above the data, unless that is /
    is_open: bool | None = None  # the member has its database open there; None if unknown


def list_data_dir(
    path: str, wal: str = "", *, is_member: Callable[[tuple[str, ...]], bool] = bool
) -> Probe[DataListing]:
    """List the data directory at `path` (the source of the container's bind mount) and its run directories.

    `wal` is the separate WAL directory, if any. `is_member` tells the member's process from others by its peer URLs.
    """
    listing = load_node_script("data-listing.sh", p=path, wal=wal, spare=runs_root_for_absent_disk(path))
    script = define_shell_function("login_facts", WHO) + FREE_KIB + load_node_script("local-paths.sh") + listing
    return Probe(
        Command("data-listing", script, timeout=limits.LISTING, most=bounds.LISTING),
        lambda result: parse_data_listing(path, result.text, is_member=is_member),
    )


_RUN = re.compile(r"[a-z][A-Za-z0-9_-]*(\.[A-Za-z0-9_-]+)*")
"""Run names are validated because they go into paths on every node and on the workstation."""


def probe_work_dir(path: str) -> Probe[WorkDir]:
    """Check whether a directory on the node is suitable for the backup of the original data."""

    def parse(result: Result) -> WorkDir:
        values = _parse_key_value_lines(result.text)
        real = values.get("real", path)
        return WorkDir(path, real, int(_parse_number(values.get("free") or "0")) * 1024, values.get("problem"))

    script = sh(t"""
p={path}
[ -d "$p" ] || {{ echo "problem=there is no such directory"; exit 0; }}
r=$(readlink -f "$p")
case $r in *"
"*) exit 1 ;; esac
echo "real=$r"
echo "free=$({read_free_kib(sh(t'"$r"'))})"
[ "$(stat -c %u "$r")" = "$(id -u)" ] || {{ echo "problem=it belongs to somebody else"; exit 0; }}
case $(stat -c %A "$r") in ????????w?) echo "problem=everybody may write there" ;; esac
""")
    return Probe(Command("work-dir", script, timeout=limits.PEEK), parse)


def parse_data_listing(path: str, text: str, *, is_member: Callable[[tuple[str, ...]], bool] = bool) -> DataListing:
    """Parse the output of `list_data_dir`. Raises FormatError."""
    single, several, run_dirs = _split_listing_values(text)
    real = single.get("real", "")  # always printed first, so output without it is invalid, not empty
    if not real.startswith("/"):
        raise FormatError(
            _("the node gave {real!r} for the real path of {path}", real=real, path=path), source="data listing"
        )
    files, apart, astray = (tuple(map(_parse_size_and_path, several[key])) for key in ("file", "walfile", "astray"))
    data = _parse_data_dir(path, real, single, several)
    without_mount = None
    if data.absent is not None and not data.absent.is_link:
        without_mount = replace(data, absent=None, unused_mount=data.absent)
    # Nothing may be written where the disk belongs: the next mount would hide it.
    if data.absent is not None and all(
        posixpath.dirname(run_dir["path"]) == runs_root_for_absent_disk(path) for run_dir in run_dirs
    ):
        data = replace(data, backup_root=runs_root_for_absent_disk(path), unwritable="")
    return DataListing(
        data=data,
        without_mount=without_mount,
        files=_with_separate_wal_files(files, apart or astray) if "wal" in single else files,
        run_dirs=tuple(
            _parse_run_dir(run_dir) for run_dir in run_dirs if _RUN.fullmatch(posixpath.basename(run_dir["path"]))
        ),
        kept_files={posixpath.basename(run_dir["path"]): _files_of_original_backup(run_dir) for run_dir in run_dirs},
        hold=_parse_lock_holder(single),
        mounted_at=single.get("mounted-at", ""),
        is_open=_has_database_open(several["open-db"], is_member),
    )


def _has_database_open(lines: Sequence[str], is_member: Callable[[tuple[str, ...]], bool]) -> bool | None:
    """Return whether the member's process has its database open in the data directory; None if it was not found."""
    places = []
    for line in lines:
        place, __, urls = line.partition(" ")
        if is_member(tuple(filter(None, urls.split(",")))):
            places.append(place)
    return "here" in places if places else None


def _split_listing_values(text: str) -> tuple[dict[str, str], dict[str, list[str]], list[dict[str, Any]]]:
    """Split a listing into single values, repeated values, and the values of each run directory."""
    single: dict[str, str] = {}
    several: dict[str, list[str]] = {key: [] for key in ("other", "inner", "file", "walfile", "astray", "open-db")}
    run_dirs: list[dict[str, Any]] = []
    for line in text.split("\n"):
        key, found, value = line.partition("=")
        if not found:
            continue
        if key in several:
            several[key].append(value)
        elif key == "keep":
            run_dirs.append(_empty_run_dir_record(value))
        elif not run_dirs or not _add_run_dir_value(run_dirs[-1], key, value):
            single.setdefault(key, value)
    return single, several, run_dirs


_PROOFS = ("proof", "takenback", "noted")


def _add_run_dir_value(run_dir: dict[str, Any], key: str, value: str) -> bool:
    """Add a value to a run directory. Return False if the key describes the data directory instead."""
    if key in ("discarded", "withdrawn"):
        run_dir[key].append(value)
    elif key in (
        "pin",
        *_PROOFS,
        "keepsize",
        "before",
        "held",
        "elsewhere",
        "elsewheresize",
        "elsewherefree",
        "elsewhereoriginal",
    ):
        run_dir[key] = value
    elif key == "part":
        run_dir["parts"].add(value)
    elif key == "kept":
        run_dir["files"].append(_parse_size_and_path(value))
    elif key == "keptwal":
        run_dir["wal"].append(_parse_size_and_path(value))
    elif key == "keptapart":
        run_dir["apart"] = True
    elif key == "keptwalsize":
        run_dir["walsize"] += int(_parse_number(value))
    else:
        return False
    return True


def _parse_data_dir(path: str, real: str, single: Mapping[str, str], several: Mapping[str, Sequence[str]]) -> DataDir:
    mount, label = "mount" in single, single.get("label", "")
    return DataDir(
        path=path,
        real=real,
        exists="exists" in single,
        has_member="member" in single or bool(several["walfile"]),
        backup_root=posixpath.join(real, BACKUP_SUFFIX) if mount else real.rstrip("/") + BACKUP_SUFFIX,
        size=int(_parse_number(single.get("size", "0")) + _parse_number(single.get("walsize", "0"))) * 1024,
        free=int(_parse_number(single.get("free") or "0")) * 1024,
        owner=single.get("owner", ""),
        mode=single.get("mode", ""),
        mount_point=mount,
        symlink="symlink" in single,
        others=tuple(several["other"]),
        filesystem=single.get("fs", ""),
        label=label if ":" in label else "",
        inner=tuple(several["inner"]),
        wal=single.get("wal", ""),
        wal_size=int(_parse_number(single.get("walsize", "0"))) * 1024,
        wal_free=int(_parse_number(single.get("walfree") or "0")) * 1024,
        wal_shared="walshared" in single,
        wal_mount="walmount" in single,
        who=single.get("who", ""),
        forbidden=single.get("forbidden", ""),
        unwritable=_find_unwritable_dir(single, mount, real),
        foreign=single.get("foreign", ""),
        foreign_wal_root=single.get("walforeign", ""),
        no_engine=single.get("no-engine", ""),
        absent=_parse_absent_disk(single),
    )


def _parse_absent_disk(single: Mapping[str, str]) -> AbsentDisk | None:
    """Return the first mount that is absent. A link may dangle only because of that, so it comes second."""
    if "unmounted" in single:
        written = int(_parse_number(single["written"])) if single.get("written") else None
        at_boot = single.get("at-boot") != "0"
        attached = {"1": True, "0": False}.get(single.get("attached", ""))
        source = single.get("unmounted-by", "")
        return AbsentDisk(single["unmounted"], source, at_boot=at_boot, written=written, attached=attached)
    if "dangling" in single:
        return AbsentDisk(single.get("dangling-to", ""), single["dangling"], is_link=True)
    return None


def _find_unwritable_dir(single: Mapping[str, str], mount: bool, real: str) -> str:
    """Return the first directory that must be writable and is not. The parent of a mount point is not written to."""
    data = single.get("unwritable", "")
    return ("" if mount and data != real else data) or single.get("walunwritable", "")


def _empty_run_dir_record(path: str) -> dict[str, Any]:
    """Return an empty record for the values of one run directory."""
    lists: dict[str, Any] = {word: [] for word in ("files", "discarded", "withdrawn", "wal")}
    return {"path": path, "parts": set(), "apart": False, "walsize": 0, **lists}


def _files_of_original_backup(found: Mapping[str, Any]) -> tuple[WalFile, ...]:
    """Return the files of original/, including its separate WAL."""
    return _with_separate_wal_files(found["files"], found["wal"]) if found["apart"] else tuple(found["files"])


def _with_separate_wal_files(files: Sequence[WalFile], wal_files: Sequence[WalFile]) -> tuple[WalFile, ...]:
    """Replace the segments in member/wal with those of the separate WAL directory, which etcd reads instead."""
    return (*(file for file in files if not file.path.endswith(".wal")), *wal_files)


def _parse_run_dir(found: Mapping[str, Any]) -> RunDir:
    parts: set[str] = found["parts"]
    path = str(found["path"])
    problem = None
    before: Sequence[Mapping[str, Any]] = []
    manifest: RunManifest | None = None
    proofs: dict[str, Proof] = {}
    try:
        manifest = parse_run_manifest(found["pin"]) if "pin" in found else None
        proofs = {key: parse_proof(found[key]) for key in _PROOFS if key in found}
        before = _parse_recorded_containers(found["before"]) if "before" in found else []
    except FormatError as error:
        problem = error.message
    return RunDir(
        run=posixpath.basename(path),
        path=path,
        manifest=manifest,
        containers="containers.json" in parts,
        original="original" in parts,
        partial="partial" in parts,
        work="work" in parts,
        booted="booted" in parts,
        reset="reset" in parts,
        bumped="bumped" in parts,
        finished="finished" in parts and not {"undoing", "undone"} <= parts,
        undone="undone" in parts,
        undoing="undoing" in parts and "undone" not in parts,
        undo_raises=False if parts & {"undo-keep", "undo-hold"} else True if "undo-raise" in parts else None,
        undo_holds="undo-hold" in parts,
        held_index=int(_parse_number(found["held"])) if found.get("held") else None,
        proof=proofs.get("proof"),
        taken_back=proofs.get("takenback"),
        noted=proofs.get("noted"),
        bytes=(int(_parse_number(str(found.get("keepsize", "0")))) + found["walsize"]) * 1024,
        wal_bytes=found["walsize"] * 1024,
        policies={c["Id"]: restart_policy_from_inspect(c) for c in before},
        ran=frozenset(c["Id"] for c in before if is_up(c.get("State") or {})),
        names={c["Id"]: str(c.get("Name", "")).lstrip("/") for c in before},
        no_data="no-data" in parts,
        parted="parted" in parts,
        server_files="server-files" in parts,
        began_stopping="stopped" in parts,
        discarded=tuple(found["discarded"]),
        withdrawn=tuple(found["withdrawn"]),
        elsewhere=_validate_work_dir_link(found.get("elsewhere"), posixpath.basename(path)),
        elsewhere_free=int(_parse_number(found["elsewherefree"])) * 1024 if found.get("elsewherefree") else None,
        elsewhere_original=int(_parse_number(found.get("elsewhereoriginal", "0"))) * 1024,
        elsewhere_bytes=int(_parse_number(str(found.get("elsewheresize", "0")))) * 1024,
        problem=problem,
    )


def _parse_recorded_containers(text: str) -> list[Mapping[str, Any]]:
    """The containers of `containers.json` that have an id. Raises FormatError."""
    found = [each for each in parse_inspect_output(text, "containers.json") if "Id" in each]
    parse_or_raise_format_error(
        "containers.json",
        lambda: [(restart_policy_from_inspect(each), is_up(each.get("State") or {})) for each in found],
    )
    return found


def _validate_work_dir_link(link: str | None, run: str) -> str | None:
    """Return the original's path in the work directory, or None if the run did not create the link."""
    return link if link and link.startswith("/") and link.endswith(f"/{run}/original") else None


def parse_run_manifest(text: str) -> RunManifest:
    """Parse a run's `run.json`. Raises FormatError."""
    value = parse_json_object(text, "run.json")
    return parse_or_raise_format_error(
        "run.json",
        lambda: RunManifest(
            run=str(value["run"]),
            cluster=str(value["cluster"]),
            survivor=str(value["survivor"]),
            started=str(value["started"]),
            kind=str(value["kind"]),
            dead=tuple(str(name) for name in value.get("dead", [])),
            tool=str(value.get("tool", "")),
            meant=tuple((str(word), str(member_dir)) for word, member_dir in value.get("meant", [])),
            unverified=value.get("unverified") is True,
            removed=tuple(str(name) for name in value.get("removed", [])),
            missed=tuple((str(run), _proof_from_json(proof)) for run, proof in value.get("missed", [])),
            undoes=str(value.get("undoes", "")),
            was_available=value.get("was_available") is True,
            names_only=value.get("names_only") is True,
            method=RESEED if value.get("method") == RESEED else RESET,
            restored=_parse_restored_state(value.get("restored")),
            host=str(value.get("host", "")),
            naming=str(value.get("naming", "")),
            bump=None if value.get("bump") is None else int(value["bump"]),
            loss_start=None if value.get("loss_start") is None else int(clamp_timestamp(value["loss_start"])),
            loss_end=None if value.get("loss_end") is None else int(clamp_timestamp(value["loss_end"])),
        ),
    )


def _parse_restored_state(value: Any) -> Restored | None:
    if value is None:
        return None
    return Restored(
        revision=int(value["revision"]),
        index=int(value["index"]),
        voters=tuple(int(voter) for voter in value["voters"]),
        raised=int(value["raised"]),
        cluster=int(value["cluster"]),
        members=tuple(int(member_dir) for member_dir in value["members"]),
        old_hashes=tuple(
            (int(member), int(digest), int(floor)) for member, digest, floor in value.get("old_hashes", [])
        ),
    )


def parse_proof(text: str) -> Proof:
    """Parse a run's `proof.json`. Raises FormatError."""
    value = parse_json_object(text, "proof.json")
    return parse_or_raise_format_error("proof.json", lambda: _proof_from_json(value))


def _proof_from_json(value: Any) -> Proof:
    return Proof(
        revision=int(value["revision"]),
        hash=int(value["hash"]),
        compact_revision=int(value["compact_revision"]),
        member_id=int(value["member_id"]),
        cluster_id=int(value["cluster_id"]),
        version=str(value["version"]),
        term=int(value.get("term", 0)),
        index=int(value.get("index", 0)),
        ended=int(value.get("ended", 0)),
        bump=int(value.get("bump", 0)),
        last=int(value.get("last", 0)),
    )


def _parse_lock_holder(single: Mapping[str, str]) -> Lease | None:
    if "hold" not in single:
        return None
    try:
        value = parse_json_object(single["hold"], "holder.json")
        return parse_or_raise_format_error(
            "holder.json",
            lambda: Lease(
                token=str(value["token"]),
                run=str(value["run"]),
                who=str(value["who"]),
                host=str(value["host"]),
                pid=int(value["pid"]),
                born=str(value.get("born", "")),
                since=str(value["since"]),
                beat=single.get("beat", ""),
            ),
        )
    except FormatError:
        return Lease(
            token="",
            run="?",
            who="somebody whose record cannot be read",
            host="?",
            pid=0,
            born="",
            since="?",
            beat=single.get("beat", ""),
        )


def _parse_size_and_path(value: str) -> WalFile:
    size, _, path = value.partition(" ")
    return WalFile(path, int(_parse_number(size)))


def read_wal_file(path: str, skip: int = 0) -> Probe[bytes]:
    """Read a WAL segment or a .snap file. The first `skip` bytes are not sent, and read as zeros.

    A segment is 64 MB, preallocated with zeros. The node finds the end of the content, verifies that only zeros follow,
    and sends the content with `bounds.ZEROS` zeros, so that it parses like the full file. It compresses if that helps.
    `filefrag` (e2fsprogs) tells which extents were never written; it flushes the file first, because unflushed data
    counts as unwritten. Without it the full file is scanned. Most logs are short, so the script first checks for
    content beyond the first MiB, with `cmp` if available, which is ten times faster than `tr`.
    """
    most = (bounds.SNAP if path.endswith(".snap") else bounds.SEGMENT) + bounds.MIB
    command = Command(
        "wal-file",
        load_node_script("wal-file.sh", f=path, skip=skip, FR_ZEROS=bounds.ZEROS),
        timeout=limits.SEGMENT,
        most=most,
    )
    return Probe(command, lambda r: _decode_wal_file(path, r, skip))


def read_wal_outline(path: str, skip: int = 0) -> Probe[bytes]:
    """Like `read_wal_file`, for `wal.read_log` only: the node verifies a segment's checksums and keeps its clients' values.

    The node sends the part that it could not verify as it is. Without gzip and a 64-bit perl, that is all of it.
    """
    whole = read_wal_file(path, skip)
    if not path.endswith(".wal"):
        return whole
    script = load_node_script("wal-outline.sh", f=path, skip=skip, FR_ZEROS=bounds.ZEROS) + load_node_script(
        "wal-file.sh"
    )

    def parse(result: Result) -> bytes:
        reached = _parse_verified_offset("outlined", result)
        if reached is None:
            return whole.parse(result)
        items, rest = _split_off_outline(result.stdout, path, bounds.SEGMENT)
        if reached == skip:
            return whole.parse(replace(result, stdout=rest))
        return _read_rest_of_segment(path, items, reached).parse(replace(result, stdout=rest))

    return Probe(
        replace(whole.command, script=define_shell_function("outline", _format_outline_command(path, skip)) + script),
        parse,
    )


def read_two_wal_outlines(first: str, skip: int, second: str) -> Probe[tuple[Probe[bytes], Probe[bytes]]]:
    """Outline two segments at once, since each keeps a processor busy. `skip` applies to the first.

    The value has a probe for each segment, which fetches what is left of it and gives the result of `read_wal_outline`.
    """
    script = define_shell_function("first", _format_outline_command(first, skip)) + define_shell_function(
        "second", _format_outline_command(second, 0)
    )
    command = replace(read_wal_file(first).command, script=script + load_node_script("wal-outlines.sh"))

    def parse(result: Result) -> tuple[Probe[bytes], Probe[bytes]]:
        one_by_one = read_wal_outline(first, skip), read_wal_outline(second)
        in_first, in_second = _parse_verified_offset("first", result), _parse_verified_offset("second", result)
        if in_first is None or in_first == skip or not in_second:
            return one_by_one
        try:
            first_items, rest = _split_off_outline(result.stdout, first, bounds.OUTLINE)
            second_items, __ = _split_off_outline(rest, second, bounds.OUTLINE)
        except FormatError:
            return one_by_one
        return _read_rest_of_segment(first, first_items, in_first), _read_rest_of_segment(
            second, second_items, in_second
        )

    return Probe(command, parse)


def _format_outline_command(path: str, skip: int) -> Script:
    leases = t"{LEASES.decode()} {outline.LEASE_WITHIN} {outline.COMMITTED_LEASES} {outline.MAX_LEASES}"
    return sh(t"LC_ALL=C perl -e {quote(load_node_script('wal-outline.pl'))} -- {path} {skip} {leases}")


def _parse_verified_offset(label: str, result: Result) -> int | None:
    """Return the offset up to which a node has verified a segment; None if it made no outline."""
    found = re.search(rf"^{label} (\d{{1,10}})$", result.error_text, re.MULTILINE | re.ASCII)
    return int(found[1]) if found else None


def _split_off_outline(output: bytes, path: str, most: int) -> tuple[bytes, bytes]:
    """Return the outline with which the output begins, and the output after it."""
    stream = zlib.decompressobj(wbits=31)
    items = stream.decompress(output, most)
    if not stream.eof:
        raise FormatError(_("truncated gzip data"), source=path)
    return items, stream.unused_data


def _read_rest_of_segment(path: str, items: bytes, offset: int) -> Probe[bytes]:
    """Read a segment from `offset` on, and join that to the outline of what comes before."""
    rest = read_wal_file(path, offset).command
    return Probe(rest, lambda result: outline.assemble_segment(items, *_parse_sent_content(path, result, offset), path))


def _decode_wal_file(path: str, result: Result, skip: int) -> bytes:
    skipped, body = _parse_sent_content(path, result, skip)
    return bytes(skipped) + body if skipped else body


def _parse_sent_content(path: str, result: Result, skip: int) -> tuple[int, bytes]:
    """Return the offset from which the node sent a file, and the content from there."""
    # The sizes come last on stderr, because cutting them off the content would copy it.
    header, body = result.stderr.rstrip().rpartition(b"\n")[2], result.stdout
    try:
        size_word, end_word, encoding = header.decode("ascii").split()
        size, end = int(size_word), int(end_word)
    except ValueError as error:
        raise FormatError(_("the node sent no header"), source=path) from error
    if not 0 <= end <= size <= bounds.SEGMENT:
        raise FormatError(_("sizes {end} of {size} are not those of a WAL segment", end=end, size=size), source=path)
    skip = min(skip, end)
    if encoding == "gzip":
        body = gunzip_bounded(body, end - skip, path)
    if len(body) != end - skip:
        raise FormatError(_("received {count} bytes, expected {end}", count=len(body), end=end - skip), source=path)
    return skip, body


_PACK = Script(
    "if command -v gzip >/dev/null; then pack() { gzip -1 -c; }; else pack() { cat; }; echo unpacked >&2; fi\n"
)


def _gunzip_if_packed(result: Result, data: bytes, most: int, path: str) -> bytes:
    """Return at most `most` bytes that a script has passed through `pack`."""
    return data[:most] if result.error_text.startswith("unpacked") else gunzip_bounded(data, most, path)


def read_byte_ranges(path: str, wanted: Sequence[tuple[int, int]]) -> Probe[list[bytes]]:
    """Read (offset, size) byte ranges of a file. A range past the end comes back short."""
    lines = _PACK + sh(
        *(
            t"tail -c +{offset + 1} {path} | head -c {size} | pack | od -An -v -tx1 | tr -d ' \\n'; echo\n"
            for offset, size in wanted
        ),
        sep="",
    )

    def parse(result: Result) -> list[bytes]:
        # A failed read would look like the end of the file. `head` closing the pipe is no failure.
        if failure := re.search(r"^tail: (?!.*(?:Broken pipe|write error)).*", result.error_text, re.MULTILINE):
            raise FormatError(failure[0][:200], source=path)
        rows = result.text.splitlines()
        if len(rows) != len(wanted):
            raise FormatError(
                _(
                    "received {rows_count} ranges, expected {wanted_count}",
                    rows_count=len(rows),
                    wanted_count=len(wanted),
                ),
                source=path,
            )
        return [
            _gunzip_if_packed(result, bytes.fromhex(row), size, path)
            for row, (__, size) in zip(rows, wanted, strict=True)
        ]

    # Allow for hexadecimal, and for gzip's overhead on incompressible data.
    most = bounds.MIB + sum(2 * (size + size // 1000 + 64) for __, size in wanted)
    return Probe(Command("ranges", sh(t"[ -r {path} ] || exit 1\n{lines}"), timeout=limits.PAGES, most=most), parse)


_WORTH_PACKING = 128 * 1024


def read_file_part(path: str, offset: int, size: int) -> Probe[bytes]:
    """Read `size` bytes of a file from `offset` on."""
    script = t"[ -r {path} ] || exit 1\ntail -c +{offset + 1} {path} 2>/dev/null | head -c {size}"
    command = Command("file-part", sh(t"{script}\n"), timeout=limits.SEGMENT, most=size + bounds.MIB)
    if size < _WORTH_PACKING:
        return Probe(command, lambda result: result.stdout)
    packing = replace(command, script=sh(t"{_PACK}{script} | pack\n"))
    return Probe(packing, lambda result: _gunzip_if_packed(result, result.stdout, size, path))


_READ_AHEAD = 256 * 1024
_RANGE = struct.Struct("<QII")


def read_database_pages(path: str, wanted: Sequence[tuple[int, int]]) -> Probe[dict[tuple[int, int], bytes]]:
    """Read (offset, size) ranges of a database. If the first is at offset 0, the node adds the pages with the database's facts.

    That saves a round trip for each level of the tree. The result is empty if the node has no 64-bit perl.
    """
    numbers = sh(*(t"{offset} {size}" for offset, size in wanted), sep=" ")
    perl = t"LC_ALL=C perl -e {quote(load_node_script('database-pages.pl'))} -- {path} {_READ_AHEAD} {numbers}"
    most = bounds.MIB + sum(size + size // 1000 + _RANGE.size for __, size in wanted)

    def parse(result: Result) -> dict[tuple[int, int], bytes]:
        stream, found = BytesIO(_gunzip_if_packed(result, result.stdout, most, path)), {}
        while head := stream.read(_RANGE.size):
            offset, size, sent = _RANGE.unpack(head)
            found[offset, size] = stream.read(sent)
            if len(found[offset, size]) != sent:
                return {}  # perl was killed, and a short range would look like the end of the file
        return found

    return Probe(Command("ranges", sh(t"{_PACK}{perl} 2>/dev/null | pack\n"), timeout=limits.PAGES, most=most), parse)


def list_member_files_script(wal: str) -> Script:
    """Return a script that prints the size and path of etcd's files in the current `member` directory."""
    segments = t"{wal}/*.wal" if wal else t"wal/*.wal"
    return sh(
        t"for f in {segments} snap/*.snap snap/db snap/*.snap.db; do\n"
        t"  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac\n"
        t'  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi\n'
        t"done\n"
    )


def read_file_stamps(member_dir: str, wal: str = "") -> Probe[bytes]:
    """Read the inode numbers, sizes and nanosecond times of the files in a `member` directory, to detect changes.

    The result is empty if a file was written in the last two seconds, because it may change again within one clock
    tick.
    """
    segments = t"{wal}/*.wal" if wal else t"wal/*.wal"
    script = sh(
        t"cd {member_dir} 2>/dev/null || exit 0\n"
        t"now=$(date +%s)\n"
        t'said=$(stat -c "%Y %i %s %y %z %n" {segments} snap/* 2>/dev/null)\n'
        t'for when in $(printf "%s\\n" "$said" | cut -d" " -f1); do [ "$when" -lt $((now - 2)) ] || exit 0; done\n'
        t'printf "%s" "$said"\n'
    )
    return Probe(Command("stamps", script, timeout=limits.PEEK), lambda r: r.stdout)


def list_member_files(member_dir: str, wal: str = "") -> Probe[tuple[WalFile, ...]]:
    """List the WAL segments, snapshots and database of a `member` directory. `wal` is its separate WAL directory."""
    script = sh(t"cd {member_dir} || exit 1\n{list_member_files_script(wal)}")
    return Probe(
        Command("member-files", script, timeout=limits.PEEK),
        lambda r: tuple(_parse_size_and_path(x) for x in r.text.splitlines()),
    )


def read_file_head(path: str, limit: int = bounds.MIB) -> Probe[bytes]:
    """Read the first `limit` bytes of a small file, such as a certificate."""
    return Probe(Command("file", sh(t"head -c {limit} {path}\n"), timeout=limits.PEEK), lambda r: r.stdout)


def _parse_key_value_lines(text: str) -> dict[str, str]:
    return {key: value.strip() for key, found, value in (line.partition("=") for line in text.splitlines()) if found}


def _parse_number(text: str) -> float:
    try:
        value = float(text)
    except ValueError as error:
        raise FormatError(_("{text!r} is not a number", text=text[:80]), source="a node's answer") from error
    if not abs(value) <= LARGEST:  # also rejects NaN
        raise FormatError(_("{text!r} is not a number", text=text[:80]), source="a node's answer")
    return value
