"""Writes to a node's data directory, run directory and lock.

Each script checks the state first and is idempotent: if the work is already done, it exits with 0. An unexpected state
is refused with one of the exit codes below, and nothing is changed.
"""

import json
import posixpath
from collections.abc import Callable, Mapping
from dataclasses import replace

from fleetrecover import limits
from fleetrecover.etcd.log import Append
from fleetrecover.language import _
from fleetrecover.model import Script
from fleetrecover.shell import busy, ownership, wal_dir
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import (
    DIFFERS,
    MISWRITTEN,
    NO_REFLINK,
    NO_SPACE,
    NOT_BLANK,
    NOT_OURS,
    OCCUPIED,
)
from fleetrecover.shell.paths import LAST_CLEANED_RUN, RunPaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin
from fleetrecover.shell.syntax import (
    copy_preferring_reflink,
    encode_octal_escapes,
    flush_file,
    flush_path,
    join,
    quote,
    sh,
    sh_lines,
    write_file,
)

InUseGuard = Callable[[str, str], list[Script]]
"""Given a data directory and a WAL directory, returns script lines that exit with STILL_RUNNING if either is in use."""


def create_run_dir(paths: RunPaths, manifest: Mapping[str, object]) -> Action:
    """Create the run's directory and write its manifest, `run.json`, which records the chosen survivor."""
    content = json.dumps(manifest, sort_keys=True, indent=1).encode() + b"\n"
    return Action.from_lines(
        "open-run",
        t"umask 077",
        t"mkdir -p {paths.root}",
        t"chmod 700 {paths.backup_root} {paths.root}",
        # A run that was undone here starts over from the current state. `undone` is removed last.
        t"if [ -e {paths.path_of('undone')} ]; then",
        t"  cd {paths.root}",
        t"  for f in containers.json proof.json; do [ ! -e $f ] || mv -f $f $f.undone; done",
        t"  rm -f no-data stopped finished undoing",
        t"  {flush_path(paths.root)}",
        t"  rm -f undone",
        t"  cd /",
        t"fi",
        write_file(paths.manifest_file, content, 0o600),
        undo=_("the directory stays, as the record of the run"),
        shown=f"mkdir -p {quote(paths.root)}; write {quote(paths.manifest_file)}",
    )


def move_data_to_backup(in_use_guard: InUseGuard, paths: RunPaths, data: str, part: str = "original") -> Action:
    """Move a node's data into the run's directory, using only renames within one filesystem.

    A separate WAL directory is moved first, to a directory beside it. A WAL that an interruption separated from its
    data is moved back before that.
    """
    member, target = posixpath.join(data, "member"), posixpath.join(paths.path_of(part), "member")
    there = wal_dir.data_exists_condition(paths, member)
    alone = [sh(t"[ -e {member} ] || : > {paths.path_of(part)}/{wal_dir.NO_MEMBER}")] if paths.wal else []
    move = sh(t"mv {member} {target}")
    move_wal = [f"mv {quote(paths.wal)} {quote(paths.wal_backup_path(part))}"] if paths.wal else []
    action = Action.from_lines(
        "keep-data",
        *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
        t"if [ -e {target} ]; then {{ ! {there}; }} || exit {OCCUPIED}; exit 0; fi",
        t"{there} || exit 0",
        *in_use_guard(data, paths.wal),
        t"mkdir -p {paths.path_of(part)}",
        t"chmod 700 {paths.path_of(part)}",
        *alone,
        *wal_dir.move_wal_to_backup(paths, part),
        t"[ ! -e {member} ] || {move}" if paths.wal else move,
        flush_path(paths.root),
        undo=f"mv {quote(target)} {quote(member)}"
        + (f"; mv {quote(paths.wal_backup_path(part))} {quote(paths.wal)}" if paths.wal else ""),
    )
    return action.with_outline(*move_wal, move)


def copy_data_dir_access(data: str, target: str) -> list[Script]:
    """Return lines that give a copy the owner, mode and SELinux label of the data directory."""
    return ownership.copy_owner_and_mode(data, target)


def require_free_space(where: str, need: int) -> list[Script]:
    """Return lines that exit with NO_SPACE unless `need` bytes and a small margin are free."""
    kib = kib_with_margin(need)
    report_shortage = sh(t'echo "{kib} KiB needed, $free KiB free in" {where} >&2; exit {NO_SPACE}')
    return check_free_kib(where, kib, report_shortage)


def probe_reflink(paths: RunPaths) -> Action:
    """Check that reflinks work, before anything is stopped or moved in reliance on them."""
    one, two = paths.path_of("reflink-1"), paths.path_of("reflink-2")
    action = Action.from_lines(
        "probe-reflink",
        t"umask 077",
        t"head -c 65536 /dev/zero > {one}",
        t"cp --reflink=always {one} {two} 2>/dev/null && code=0 || code={NO_REFLINK}",
        t"rm -f {one} {two}",
        t"exit $code",
        undo=_("no files remain"),
    )
    return action.with_outline()


def _copy_and_verify_backup(paths: RunPaths, member: str, backup_dir: str, need: int) -> list[Script]:
    """Return lines that copy `member` to `backup_dir`/original unless an equal copy exists. A different one is renamed."""
    there = posixpath.join(backup_dir, "original")
    new = f"{there}.new"
    return sh_lines(
        t"if ! [ -e {there} ] || ! diff -rq {there + '/member'} {member} >/dev/null; then",
        t"  if [ -e {there} ]; then n={backup_dir + '/superseded'};"
        t' while [ -e "$n" ]; do n=$n-; done; mv {there} "$n"; fi',
        t"  rm -rf -- {new}",
        *(t"  {line}" for line in require_free_space(backup_dir, need)),
        t"  mkdir {new}",
        t"  cp -a {member} {new + '/member'}",
        t"  {flush_path(backup_dir)}",
        t"  diff -rq {member} {new + '/member'} >&2 || exit {DIFFERS}",
        # A separate WAL is moved, which needs no space. That happens before the copy is named `original`.
        *(t"  {line}" for line in wal_dir.move_wal_to_backup(paths, "original")),
        t"  mv {new} {there}",
        t"  {flush_path(backup_dir)}",
        t"fi",
    )


def back_up_to_work_dir(in_use_guard: InUseGuard, paths: RunPaths, data: str, *, work_dir: str, need: int) -> Action:
    """Back up the data to another filesystem, verify the backup, and turn the data in place into the working copy.

    This is for nodes without space for a copy. The backup becomes the original and is never written to. Both are
    compared byte by byte before either changes. `original` in the run's directory links to the backup. The link is
    created first, so that every later probe finds it, and dangles until the backup is verified.
    """
    away = posixpath.join(work_dir, paths.run)
    there, link = posixpath.join(away, "original"), paths.path_of("original")
    member, partial = posixpath.join(data, "member"), paths.path_of("partial")
    action = Action.from_lines(
        "keep-elsewhere",
        t"umask 077",
        *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
        t"[ -L {link} ] || [ ! -e {link} ] || exit {OCCUPIED}",
        t"if [ ! -e {member} ]; then",
        t"  [ -e {link + '/member'} ] || exit 1",
        *(t"  {line}" for line in _move_wal_into_member(paths, partial)),
        t"  exit 0",
        t"fi",
        *in_use_guard(data, paths.wal),
        t"mkdir -p {away}",
        t"chmod 700 {away}",
        t"[ -L {link} ] || ln -s {there} {link}",
        flush_path(paths.root),
        *_copy_and_verify_backup(paths, member, away, need),
        t"rm -rf -- {partial} {paths.path_of('work')} {paths.path_of('booted')}",
        t"mkdir {partial}",
        *copy_data_dir_access(data, partial),
        *wal_dir.copy_backup_wal_into(paths, "original", partial),
        t"mv {member} {posixpath.join(partial, 'member')}",
        *_move_wal_into_member(paths, partial),
        flush_path(paths.root),
        timeout=limits.COPY,
        undo=_("copy the data back from {path} and verify it", path=there),
    )
    return action.with_outline(
        f"cp -a {quote(member)} {quote(there)}/member", f"mv {quote(member)} {quote(partial)}/member"
    )


def _move_wal_into_member(paths: RunPaths, partial: str) -> list[Script]:
    """Return lines that move the working copy's WAL into its `member` directory."""
    if not paths.wal:
        return []
    beside, inside = posixpath.join(partial, "wal"), posixpath.join(partial, "member", "wal")
    return [sh(t"if [ -d {beside} ]; then rm -rf -- {inside}; mv {beside} {inside}; {flush_path(paths.root)}; fi")]


def make_working_copy(
    paths: RunPaths, data: str, *, need: int, reflink: bool = False, first_segment: str = ""
) -> Action:
    """Copy the original and compare the two byte by byte. `need` is its size in bytes.

    Leftovers of an interrupted copy are removed first. The original is only read. With `reflink`, the copy must share
    blocks with the original, or the action fails. WAL segments before `first_segment` are left out: no start reads them.
    """
    original, partial = quote(posixpath.join(paths.path_of("original"), "member")), paths.path_of("partial")
    copy = quote(posixpath.join(partial, "member"))
    one = copy_preferring_reflink(sh(t'"$1"'), sh(t'"$2"'))
    if reflink:
        one = sh(t'cp -a --reflink=always "$1" "$2" || {{ rm -rf -- {copy}; exit {NO_REFLINK}; }}')
    first = int(first_segment.partition("-")[0] or "0", 16)
    action = Action.from_lines(
        "copy",
        t"rm -rf -- {partial} {paths.path_of('work')} {paths.path_of('booted')}",
        *([] if reflink else require_free_space(paths.root, need)),
        t"mkdir {partial}",
        # The disk writes each part while the next ones are compared and copied.
        t'copy() {{ {one}; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit {DIFFERS}; }}',
        *_copy_without_old_segments(original, copy, first),
        *wal_dir.refuse_changed_wal_dir(paths),
        *wal_dir.copy_backup_wal_into(paths, "original", posixpath.join(partial, "member")),
        *copy_data_dir_access(data, partial),
        flush_path(paths.root),
        timeout=limits.disk_io_timeout(need, limits.COMPARE),
        undo=_("rm -rf {partial} (a temporary copy)", partial=quote(partial)),
        ends_alone=True,
    ).with_progress_path(partial, need)
    return action.with_outline(f"cp -a {original} {copy}")


def _copy_without_old_segments(member: str, target: Script, first: int) -> list[Script]:
    """Return lines that pass `member` to the function `copy`, without the WAL segments numbered below `first`.

    The database and the WAL are copied side by side. A `.tmp` file is the space that etcd reserves for its next segment.
    """
    if not first:
        return [sh(t"copy {member} {target}")]
    sixteen_digits = sh(*[t"[0-9a-f]"] * 16, sep="")
    return sh_lines(
        t"mkdir {target} {target}/wal",
        t'for file in {member}/*; do [ "$file" = {member}/wal ] || copy "$file" {target}/"${{file##*/}}"; done &',
        t"database=$!",
        t"for file in {member}/wal/*; do",
        t"  name=${{file##*/}}",
        t"  case $name in",
        t"    [01].tmp) continue ;;",
        t'    {sixteen_digits}-*.wal) [ "$((0x${{name%%-*}}))" -ge {first} ] || continue ;;',
        t"  esac",
        t'  copy "$file" {target}/wal/"$name"',
        t"done &",
        t"wal=$! code=0",
        t'wait "$database" || code=$?',
        t'wait "$wal" || code=$?',
        t'[ "$code" = 0 ] || exit "$code"',
        *ownership.copy_owner_and_mode(sh(t"{member}/wal"), sh(t"{target}/wal")),
        *ownership.copy_owner_and_mode(member, target),
    )


def append_to_wal(paths: RunPaths, append: Append) -> Action:
    """Append the record that advances the commit index to the copy's WAL, and read it back."""
    segment = posixpath.join(paths.path_of("partial"), "member", "wal", append.segment)
    offset, size = append.offset, len(append.data)
    written = t"tail -c +{offset + 1} {segment} | head -c {size}"
    action = Action.from_lines(
        "raise-commit",
        t"if [ \"$({written} | od -An -v -tx1 | tr -d ' \\n')\" = {append.data.hex()} ]; then exit 0; fi",
        *(
            [t"truncate -s {offset} {segment}"]
            if append.cut
            else [t"[ \"$({written} | tr -d '\\000' | wc -c)\" -eq 0 ] || exit {NOT_BLANK}"]
        ),
        t"printf {encode_octal_escapes(append.data)} | dd of={segment} bs=1 seek={offset} conv=notrunc 2>/dev/null",
        flush_path(paths.root),
        t"[ \"$({written} | od -An -v -tx1 | tr -d ' \\n')\" = {append.data.hex()} ] || exit {MISWRITTEN}",
        undo=_("only the copy is changed"),
    )
    return action.with_outline()


def rename_run_subdir(paths: RunPaths, source: str, target: str) -> Action:
    """Rename a part of the run's directory. Its name records the run's progress."""
    old, new = paths.path_of(source), paths.path_of(target)
    action = Action.from_lines(
        f"{source}-to-{target}",
        t"[ ! -e {new} ] || {{ [ ! -e {old} ] && exit 0 || exit {OCCUPIED}; }}",
        t"mv {old} {new}",
        flush_path(paths.root),
        undo=_("only the copy is changed"),
    )
    return action.with_outline()


def _encode_proof(proof: Mapping[str, object]) -> bytes:
    return json.dumps(proof, sort_keys=True).encode() + b"\n"


def write_proof(paths: RunPaths, proof: Mapping[str, object]) -> Action:
    """Record the state that the reset copy reported in its isolated container."""
    return Action.from_lines(
        "write-proof",
        write_file(paths.proof_file, _encode_proof(proof)),
        shown=_("write {path}", path=paths.proof_file),
        undo=_("nothing to undo"),
    )


def install_verified_copy(paths: RunPaths, data: str, part: str = "reset") -> Action:
    """Move the verified copy into etcd's data directory. A separate WAL is installed first."""
    source, member = posixpath.join(paths.path_of(part), "member"), posixpath.join(data, "member")
    # The isolated boot can leave a throwaway certificate in the part, and a mount point for a separate WAL directory.
    empty = t"rm -rf -- {paths.path_of(part)}"
    move = sh(t"mv {source} {member}")
    copy_wal = [f"cp -a {quote(source)}/wal {quote(paths.wal)}"] if paths.wal else []
    action = Action.from_lines(
        "adopt",
        t"if [ -e {member} ]; then [ ! -e {source} ] || exit {OCCUPIED};"
        t" [ ! -d {paths.path_of(part)} ] || {empty}; exit 0; fi",
        _mark_no_data_backed_up(paths),
        *wal_dir.refuse_changed_wal_dir(paths),
        ownership.chown_data_dir_like_member(source, data),
        *wal_dir.install_wal_of_copy(paths, part),
        move,
        empty,
        flush_path(data),
        timeout=limits.MOVE if paths.wal else limits.CHANGE,
        undo=_(
            "mv {member} to {path}, then mv the original back",
            member=quote(member),
            path=quote(paths.path_of("withdrawn")),
        ),
    )
    return action.with_outline(*copy_wal, move)


def _mark_no_data_backed_up(paths: RunPaths) -> Script:
    """Return the line that records that no data was backed up. The data may have been lost since the run began."""
    original = paths.path_of("original")
    return sh(t"[ -e {original} ] || [ -L {original} ] || : > {paths.no_data_marker}")


def restore_separated_wal(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> Action:
    """Move a separate WAL back in place if an interruption separated it from its data. Run this before starting etcd."""
    lines = wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal))
    action = Action.from_lines(
        "reunite", *(lines or [sh(t":")]), shown="check that the WAL is in place", undo=_("nothing to undo")
    )
    return action.with_outline()


def ensure_data_dir(
    data: str, owner: str | None, mode: str | None, label: str = "", paths: RunPaths | None = None
) -> Action:
    """Create a missing data directory with the survivor's mode and SELinux label, owned by `owner`.

    If `paths` has a separate WAL directory, create that too if it is missing.
    """
    labelled = t" && {{ chcon {label} {data} 2>/dev/null || true; }}" if label else t""
    parents = t"(umask 022; mkdir -p {posixpath.dirname(data)})"
    lines = [sh(t"[ -d {data} ] || {{ {parents}; mkdir {data}{labelled}; }}")]
    if owner:
        lines += [ownership.set_owner_var(owner, data), ownership.chown_and_verify(data)]
    if owner and paths is not None and paths.wal:
        lines.append(sh(t"[ ! -d {paths.wal} ] || {ownership.chown_and_verify(paths.wal)}"))
    if mode:
        lines.append(sh(t"chmod {mode} {data}"))
    if paths is not None:
        lines += sh_lines(
            t"[ -e {posixpath.join(data, 'member')} ] || {{ {_mark_no_data_backed_up(paths)}; }}",
            *wal_dir.create_empty_wal_dir(paths, data),
        )
    return Action.from_lines("data-dir", *lines, undo=_("an empty directory remains"))


def install_file(path: str, owner: str) -> Action:
    """Write a certificate or key from standard input, readable only by `owner`. An existing file is never replaced."""
    target, new, above = quote(path), f"{path}.fleetrecover-new", posixpath.dirname(path)
    return Action.from_lines(
        "install-file",
        t"if [ -e {target} ] || [ -L {target} ]; then cat >/dev/null; exit 0; fi",
        t"(umask 022; mkdir -p {above})",
        t"rm -f {new}; trap {quote(sh(t'rm -f {new}'))} EXIT",
        t"cat >{new}",
        t"grep -q -e '^-----END .*-----' {new} || exit {DIFFERS}",  # a lost connection ends the input early
        *([ownership.set_owner_var(owner, above), ownership.chown_and_verify(new)] if owner else []),
        flush_file(new),
        t"ln {new} {target}",  # unlike mv, it fails if the file has appeared meanwhile
        flush_file(above),
        shown=f"cat >{target}   (mode 0600{f', owner {owner}' if owner else ''}; only if it is missing)",
    )


def install_received_database(data: str, index: int) -> Action:
    """Make the database that a leader sent for the snapshot at `index` a stopped joiner's own, as etcd does itself."""
    snap = posixpath.join(data, "member", "snap")
    received, database = f"{snap}/{index:016x}.snap.db", f"{snap}/db"
    return Action.from_lines(
        "install-received", t"[ ! -f {received} ] || mv -f {received} {database}", flush_path(snap)
    )


def mark_run_state(paths: RunPaths, state: str, proof: Mapping[str, object] | None = None) -> Action:
    """Mark a run on a node as `finished` or `undone`.

    The `finished` marker of a reset also stores its `proof`, because the survivor, which has it, may be lost.
    """
    ended = [sh(t"rm -f {paths.path_of('undoing')}")] if state == "finished" else []
    marked = sh(
        t": > {paths.path_of(state)}" if proof is None else write_file(paths.path_of(state), _encode_proof(proof))
    )
    action = Action.from_lines(f"mark-{state}", marked, *ended, flush_path(paths.root))
    return action.with_outline()


def mark_undo_open(paths: RunPaths, choice: str, index: int | None = None) -> Action:
    """Record that an undo of the run is open on a node, and its `choice` for the revision: raise, keep or hold."""
    record = choice if index is None else f"{choice} {index}"
    reopen = t"rm -f {paths.path_of('undone')}"  # an undo that releases held members is open again
    lines = sh_lines(reopen, t"echo {record} > {paths.path_of('undoing')}", flush_path(paths.root))
    return Action.from_lines("mark-undoing", *lines).with_outline()


def remove_undo_mark(paths: RunPaths) -> Action:
    """Remove what `mark_undo_open` has written."""
    return Action.from_lines("unmark-undoing", t"rm -f {paths.path_of('undoing')}", flush_path(paths.root))


def inherit_stopped_dependents(paths: RunPaths, earlier: RunPaths) -> Action:
    """Add the containers that an earlier run has stopped to those that this run has to start again."""
    theirs, ours = earlier.path_of("stopped"), paths.path_of("stopped")
    lines = sh_lines(
        t"if [ -s {theirs} ]; then",
        t"  mkdir -p {paths.root}; touch {ours}",
        t'  while read -r name; do grep -qxF "$name" {ours} || echo "$name" >>{ours}; done <{theirs}',
        t"  {flush_path(paths.root)}",
        t"fi",
    )
    return Action.from_lines("inherit-stopped", *lines).with_outline()


def restore_original_data(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> Action:
    """Move out the data that the run installed and restore the original, using renames within one filesystem.

    If the run moved no data, nothing is moved. If the node had no data, the data of a later join is moved out. If the
    original is on another filesystem (`--work-dir`), both directions are verified copies.
    """
    member, original = posixpath.join(data, "member"), posixpath.join(paths.path_of("original"), "member")
    there, kept = wal_dir.data_exists_condition(paths, member), sh(t"[ -e {original} ]")
    if paths.wal:
        kept = sh(t"{{ {kept} || [ -d {paths.wal_backup_path('original')} ]; }}")
    return Action.from_lines(
        "put-data-back",
        *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
        t"if [ -L {paths.path_of('original')} ]; then",
        *_restore_from_work_dir(in_use_guard, paths, data),
        t"  exit 0",
        t"fi",
        t"{kept} || [ -e {paths.no_data_marker} ] || exit 0",
        t"{kept} || {there} || exit 0",
        *in_use_guard(data, paths.wal),
        t"if {there}; then",
        t"  away={paths.path_of('withdrawn')}",
        t'  while [ -e "$away/member" ]; do away=$away-; done'
        if not paths.wal
        else t'  while [ -e "$away" ]; do away=$away-; done',
        t'  mkdir -p "$away"; chmod 700 "$away"',
        *(t"  {line}" for line in _move_current_data_out(paths, member)),
        t"  {flush_path(paths.root)}",
        t"fi",
        *_rename_outdated_proof(paths),
        *_move_original_back(paths, original, member),
        t"rmdir {paths.path_of('original')} 2>/dev/null || true",
        flush_path(data),
        timeout=limits.COPY,
    )


def _move_current_data_out(paths: RunPaths, member: str) -> list[Script]:
    """Return lines that move the current data into `$away`, the WAL first."""
    if not paths.wal:
        return [sh(t'mv {member} "$away/member"')]
    return sh_lines(
        t'[ -e {member} ] || : > "$away/{wal_dir.NO_MEMBER}"',
        *wal_dir.move_wal_to_new_backup(paths),
        t'[ ! -e {member} ] || mv {member} "$away/member"',
    )


def _move_original_back(paths: RunPaths, original: str, member: str) -> list[Script]:
    """Return lines that move the original back in place, the WAL last."""
    if not paths.wal:
        return sh_lines(t"[ -e {original} ] || exit 0", t"mv {original} {member}")
    alone = posixpath.join(paths.path_of("original"), wal_dir.NO_MEMBER)
    return sh_lines(
        t"[ ! -e {original} ] || mv {original} {member}",
        *wal_dir.restore_wal_from_backup(paths, "original"),
        t"rm -f {alone}",
    )


def _rename_outdated_proof(paths: RunPaths) -> list[Script]:
    """Return lines that rename the reset's proof, which no longer describes the data in place."""
    proof = paths.proof_file
    return [sh(t"if [ -e {proof} ]; then mv -f {proof} {paths.proof_file + '.undone'}; {flush_path(paths.root)}; fi")]


def _restore_from_work_dir(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> list[Script]:
    """Return lines that restore the original from the work directory and move the run's data there instead.

    Apart from temporary copies, nothing is removed until its copy has been verified.
    """
    member, back, gone = posixpath.join(data, "member"), paths.path_of("back"), paths.path_of("withdrawn-copied")
    ours = join(paths.path_of(part) for part in ("partial", "work", "booted", "reset"))
    flush_away = flush_path(sh(t'"$away"'))
    short = sh(t'echo "$need KiB needed there, $free KiB free" >&2; exit {NO_SPACE}')

    def require_space_for(what: str, where: str) -> list[Script]:
        return sh_lines(
            t"    need=$(( $(du -sk {what} | cut -f1) + 1024 ))",
            *(t"    {line}" for line in check_free_kib(where, sh(t'"$need"'), short)),
        )

    return sh_lines(
        t"  there=$(readlink {paths.path_of('original')})",
        t'  away=${{there%/original}}; [ "${{away##*/}}" = {paths.run} ] || exit {NOT_OURS}',
        t'  [ -e "$there/member" ] || exit 0',
        *(t"  {line}" for line in in_use_guard(data, paths.wal)),
        t"  rm -rf -- {gone} {back}",
        t'  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done',
        *(t"  {line}" for line in wal_dir.move_installed_wal_out(paths, sh(t"${{t##*/}}"))),
        t'  if [ -e {member} ] && ! diff -rq "$there/member" {member} >/dev/null; then',
        t'    rm -rf -- "$t.new"',
        *require_space_for(member, sh(t'"$away"')),
        t'    mkdir "$t.new"; chmod 700 "$t.new"',
        t'    cp -a {member} "$t.new/member"',
        t'    diff -rq {member} "$t.new/member" >&2 || exit {DIFFERS}',
        t'    {flush_away}; mv "$t.new" "$t"; {flush_away}',
        t"    mv {member} {gone}",
        t"    rm -rf -- {gone}",
        t"  fi",
        t"  rm -rf -- {ours}",
        *(t"  {line}" for line in _rename_outdated_proof(paths)),
        t"  if [ ! -e {member} ]; then",
        *require_space_for(sh(t'"$there/member"'), data),
        t"    mkdir {back}; chmod 700 {back}",
        t'    cp -a "$there/member" {posixpath.join(back, "member")}',
        t'    diff -rq "$there/member" {posixpath.join(back, "member")} >&2 || exit {DIFFERS}',
        t"    {flush_path(back)}",
        t"    mv {posixpath.join(back, 'member')} {member}; rmdir {back}",
        t"  fi",
        *(t"  {line}" for line in wal_dir.restore_wal_from_backup(paths, "original")),
        t"  mv {paths.path_of('original')} {paths.path_of('original-elsewhere')}",
        t"  {flush_path(data)}",
    )


def remove_run(paths: RunPaths) -> Action:
    """Remove a run's directory and all its backups. `run.json` goes last, so an interrupted removal is detectable."""
    root = paths.root
    return Action.from_lines(
        "remove-run",
        t"[ -d {root} ] || exit 0",
        # Only root can write there, and a failure must not keep the backups on the disk.
        t"[ {LAST_CLEANED_RUN} -nt {root} ] || touch -r {root} {LAST_CLEANED_RUN} 2>/dev/null || true",
        *wal_dir.remove_wal_backups(paths),
        t"for link in {paths.path_of('original')} {paths.path_of('original-elsewhere')}; do",
        t'  [ -L "$link" ] || continue',
        t'  away=$(readlink "$link"); away=${{away%/original}}',
        t'  case $away in /*/{paths.run}) rm -rf -- "$away" ;; esac',
        t"done",
        t"find {root} -mindepth 1 -maxdepth 1 ! -name run.json ! -name finished ! -name undone -exec rm -rf -- {{}} +",
        t"rm -rf -- {root}",
        timeout=limits.MOVE,
        undo=_("cannot be undone"),
    )


HELD = 75
"""Another run has the node's lock."""


def acquire_lock(paths: RunPaths, holder: Mapping[str, object], token: str) -> Action:
    """Lock the node for a run unless it is already locked. `mkdir` is the atomic operation."""
    hold = quote(paths.lock_dir)
    return Action.from_lines(
        "take-hold",
        t"umask 077",
        t"[ ! -L {paths.backup_root} ] || exit {NOT_OURS}",
        # on a replaced disk this also creates the data directory's parents, which etcd's user must pass through
        t"(umask 022; mkdir -p {posixpath.dirname(paths.backup_root)})",
        t"mkdir -p {paths.backup_root}",
        t'[ "$(stat -c %u {paths.backup_root})" = "$(id -u)" ] || exit {NOT_OURS}',
        t"if ! said=$(LC_ALL=C mkdir {hold} 2>&1); then",
        t'  case $said in *"File exists"*) ;; *) printf "%s\\n" "$said" >&2; exit 1 ;; esac',
        t'  [ "$(cat {paths.lock_token_file} 2>/dev/null)" = {token} ] && exit 0 || exit {HELD}',
        t"fi",
        # A lock that could not be written (a full disk) must not look like a held one.
        t"trap {quote(sh(t'rm -rf {hold}'))} EXIT",
        write_file(posixpath.join(paths.lock_dir, "holder.json"), json.dumps(holder).encode() + b"\n", 0o600),
        write_file(paths.lock_token_file, token.encode(), 0o600),
        t"trap - EXIT",
        shown=f"mkdir {hold}",
    )


def move_run_dir_to_data_disk(paths: RunPaths, record: str) -> Action:
    """Move a run's directory from `runs_root_for_absent_disk` to the data directory's other runs, once its disk is back."""
    target = posixpath.join(paths.backup_root, posixpath.basename(record))
    new = posixpath.join(paths.backup_root, ".incoming")
    return Action.from_lines(
        "bring-record",
        t"if [ ! -e {target} ]; then",
        t"  rm -rf -- {new}; cp -a {record} {new}; rm -f {new}/no-data; mv {new} {target}",
        t"  {flush_path(paths.backup_root)}",
        t"fi",
        t"rm -rf -- {record}",
        t"[ ! -e {target}/fenced ] || ln -s {target} {record}",  # a held unit's drop-in names the old path
        t"rmdir {posixpath.dirname(record)} 2>/dev/null || true",
    )


def break_lock(paths: RunPaths, dead_token: str) -> Action:
    """Remove the lock of a holder that is known to be dead, but only if it still has that token."""
    stale = f"{paths.lock_dir}.stale"
    return Action.from_lines(
        "break-hold",
        t"[ -d {paths.lock_dir} ] || exit 0",
        t'[ "$(cat {paths.lock_token_file} 2>/dev/null)" = {dead_token} ] || exit {HELD}',
        # The dead holder's command may still be running. Its marker stays, so later actions wait for it.
        *busy.clear_stale_marker(paths.backup_root, paths.lock_dir),
        t"rm -rf -- {stale}",
        t"mv {paths.lock_dir} {stale}",
        t"rm -rf -- {stale}",
    )


def release_lock(paths: RunPaths, token: str) -> Action:
    """Release the node's lock if this run still has it."""
    return Action.from_lines(
        "release-hold",
        t'[ "$(cat {paths.lock_token_file} 2>/dev/null)" = {token} ] || exit 0',
        *busy.clear_stale_marker(paths.backup_root, paths.lock_dir),
        t"rm -rf -- {paths.lock_dir}",
        t"rmdir {paths.backup_root} 2>/dev/null || true",
        flush_file(paths.backup_root),  # or a power cut would bring the lock back
    )


def check_lock_held() -> Action:
    """Run only the guard that precedes every Action. It exits with LOST_HOLD if another run has taken the lock."""
    return Action.from_lines("still-held", t":", timeout=limits.BEAT)


def write_lock_heartbeat(paths: RunPaths, token: str, count: int) -> Action:
    """Write the lock holder's heartbeat."""
    target = posixpath.join(paths.lock_dir, "beat")
    lines = sh_lines(
        t'[ "$(cat {paths.lock_token_file} 2>/dev/null)" = {token} ] || exit 0',
        t"echo {count} > {target}",
    )
    return Action(replace(Action.from_lines("beat", *lines, timeout=limits.BEAT).command, by_the_way=True))
