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
    flush_tree,
    quote,
    write_file,
)

# Re-exported from `codes`.


InUseGuard = Callable[[str, str], list[str]]
"""Given a data directory and a WAL directory, returns script lines that exit with STILL_RUNNING if either is in use."""


def create_run_dir(paths: RunPaths, manifest: Mapping[str, object]) -> Action:
    """Create the run's directory and write its manifest, `run.json`, which records the chosen survivor."""
    content = json.dumps(manifest, sort_keys=True, indent=1).encode() + b"\n"
    return Action.from_lines(
        "open-run",
        [
            "umask 077",
            f"mkdir -p {quote(paths.root)}",
            f"chmod 700 {quote(paths.backup_root)} {quote(paths.root)}",
            # A run that was undone here starts over from the current state. `undone` is removed last.
            f"if [ -e {quote(paths.path_of('undone'))} ]; then",
            f"  cd {quote(paths.root)}",
            "  for f in containers.json proof.json; do [ ! -e $f ] || mv -f $f $f.undone; done",
            "  rm -f no-data stopped finished undoing",
            f"  {flush_path(paths.root)}",
            "  rm -f undone",
            "  cd /",
            "fi",
            write_file(paths.manifest_file, content, 0o600),
        ],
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
    alone = [f"[ -e {quote(member)} ] || : > {quote(paths.path_of(part))}/{wal_dir.NO_MEMBER}"] if paths.wal else []
    move = f"mv {quote(member)} {quote(target)}"
    move_wal = [f"mv {quote(paths.wal)} {quote(paths.wal_backup_path(part))}"] if paths.wal else []
    action = Action.from_lines(
        "keep-data",
        [
            *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
            f"if [ -e {quote(target)} ]; then {{ ! {there}; }} || exit {OCCUPIED}; exit 0; fi",
            f"{there} || exit 0",
            *in_use_guard(data, paths.wal),
            f"mkdir -p {quote(paths.path_of(part))}",
            f"chmod 700 {quote(paths.path_of(part))}",
            *alone,
            *wal_dir.move_wal_to_backup(paths, part),
            f"[ ! -e {quote(member)} ] || {move}" if paths.wal else move,
            flush_path(paths.root),
        ],
        undo=f"mv {quote(target)} {quote(member)}"
        + (f"; mv {quote(paths.wal_backup_path(part))} {quote(paths.wal)}" if paths.wal else ""),
    )
    return action.with_outline(*move_wal, move)


def copy_data_dir_access(data: str, target: str) -> list[str]:
    """Return lines that give a copy the owner, mode and SELinux label of the data directory."""
    return ownership.copy_owner_and_mode(quote(data), quote(target))


def require_free_space(where: str, need: int) -> list[str]:
    """Return lines that exit with NO_SPACE unless `need` bytes and a small margin are free."""
    kib = kib_with_margin(need)
    report_shortage = f'echo "{kib} KiB needed, $free KiB free in" {quote(where)} >&2; exit {NO_SPACE}'
    return check_free_kib(quote(where), str(kib), report_shortage)


def probe_reflink(paths: RunPaths) -> Action:
    """Check that reflinks work, before anything is stopped or moved in reliance on them."""
    one, two = quote(paths.path_of("reflink-1")), quote(paths.path_of("reflink-2"))
    action = Action.from_lines(
        "probe-reflink",
        [
            "umask 077",
            f"head -c 65536 /dev/zero > {one}",
            f"cp --reflink=always {one} {two} 2>/dev/null && code=0 || code={NO_REFLINK}",
            f"rm -f {one} {two}",
            "exit $code",
        ],
        undo=_("no files remain"),
    )
    return action.with_outline()


def _copy_and_verify_backup(paths: RunPaths, member: str, backup_dir: str, need: int) -> list[str]:
    """Return lines that copy `member` to `backup_dir`/original unless an equal copy exists. A different one is renamed."""
    there = posixpath.join(backup_dir, "original")
    new = f"{there}.new"
    return [
        f"if ! [ -e {quote(there)} ] || ! diff -rq {quote(there + '/member')} {quote(member)} >/dev/null; then",
        f"  if [ -e {quote(there)} ]; then n={quote(backup_dir + '/superseded')};"
        f' while [ -e "$n" ]; do n=$n-; done; mv {quote(there)} "$n"; fi',
        f"  rm -rf -- {quote(new)}",
        *(f"  {line}" for line in require_free_space(backup_dir, need)),
        f"  mkdir {quote(new)}",
        f"  cp -a {quote(member)} {quote(new + '/member')}",
        f"  {flush_path(backup_dir)}",
        f"  diff -rq {quote(member)} {quote(new + '/member')} >&2 || exit {DIFFERS}",
        # A separate WAL is moved, which needs no space. That happens before the copy is named `original`.
        *(f"  {line}" for line in wal_dir.move_wal_to_backup(paths, "original")),
        f"  mv {quote(new)} {quote(there)}",
        f"  {flush_path(backup_dir)}",
        "fi",
    ]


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
        [
            "umask 077",
            *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
            f"[ -L {quote(link)} ] || [ ! -e {quote(link)} ] || exit {OCCUPIED}",
            f"if [ ! -e {quote(member)} ]; then",
            f"  [ -e {quote(link + '/member')} ] || exit 1",
            *(f"  {line}" for line in _move_wal_into_member(paths, partial)),
            "  exit 0",
            "fi",
            *in_use_guard(data, paths.wal),
            f"mkdir -p {quote(away)}",
            f"chmod 700 {quote(away)}",
            f"[ -L {quote(link)} ] || ln -s {quote(there)} {quote(link)}",
            flush_path(paths.root),
            *_copy_and_verify_backup(paths, member, away, need),
            f"rm -rf -- {quote(partial)} {quote(paths.path_of('work'))} {quote(paths.path_of('booted'))}",
            f"mkdir {quote(partial)}",
            *copy_data_dir_access(data, partial),
            *wal_dir.copy_backup_wal_into(paths, "original", partial),
            f"mv {quote(member)} {quote(posixpath.join(partial, 'member'))}",
            *_move_wal_into_member(paths, partial),
            flush_path(paths.root),
        ],
        timeout=limits.COPY,
        undo=_("copy the data back from {path} and verify it", path=there),
    )
    return action.with_outline(
        f"cp -a {quote(member)} {quote(there)}/member", f"mv {quote(member)} {quote(partial)}/member"
    )


def _move_wal_into_member(paths: RunPaths, partial: str) -> list[str]:
    """Return lines that move the working copy's WAL into its `member` directory."""
    if not paths.wal:
        return []
    beside, inside = quote(posixpath.join(partial, "wal")), quote(posixpath.join(partial, "member", "wal"))
    return [f"if [ -d {beside} ]; then rm -rf -- {inside}; mv {beside} {inside}; {flush_path(paths.root)}; fi"]


def make_working_copy(
    paths: RunPaths, data: str, *, need: int, reflink: bool = False, first_segment: str = ""
) -> Action:
    """Copy the original and compare the two byte by byte. `need` is its size in bytes.

    Leftovers of an interrupted copy are removed first. The original is only read. With `reflink`, the copy must share
    blocks with the original, or the action fails. WAL segments before `first_segment` are left out: no start reads them.
    """
    original, partial = quote(posixpath.join(paths.path_of("original"), "member")), paths.path_of("partial")
    copy = quote(posixpath.join(partial, "member"))
    one = copy_preferring_reflink('"$1"', '"$2"')
    if reflink:
        one = f'cp -a --reflink=always "$1" "$2" || {{ rm -rf -- {copy}; exit {NO_REFLINK}; }}'
    first = int(first_segment.partition("-")[0] or "0", 16)
    action = Action.from_lines(
        "copy",
        [
            f"rm -rf -- {quote(partial)} {quote(paths.path_of('work'))} {quote(paths.path_of('booted'))}",
            *([] if reflink else require_free_space(paths.root, need)),
            f"mkdir {quote(partial)}",
            # The disk writes each part while the next ones are compared and copied.
            f'copy() {{ {one}; sync -f "$2" >/dev/null 2>&1 & diff -rq "$1" "$2" >&2 || exit {DIFFERS}; }}',
            *_copy_without_old_segments(original, copy, first),
            *wal_dir.refuse_changed_wal_dir(paths),
            *wal_dir.copy_backup_wal_into(paths, "original", posixpath.join(partial, "member")),
            *copy_data_dir_access(data, partial),
            flush_path(paths.root),
        ],
        timeout=limits.disk_io_timeout(need, limits.COMPARE),
        undo=_("rm -rf {partial} (a temporary copy)", partial=quote(partial)),
        ends_alone=True,
    ).with_progress_path(partial, need)
    return action.with_outline(f"cp -a {original} {copy}")


def _copy_without_old_segments(member: str, target: str, first: int) -> list[str]:
    """Return lines that pass `member` to the function `copy`, without the WAL segments numbered below `first`.

    The database and the WAL are copied side by side. A `.tmp` file is the space that etcd reserves for its next segment.
    """
    if not first:
        return [f"copy {member} {target}"]
    return [
        f"mkdir {target} {target}/wal",
        f'for file in {member}/*; do [ "$file" = {member}/wal ] || copy "$file" {target}/"${{file##*/}}"; done &',
        "database=$!",
        f"for file in {member}/wal/*; do",
        "  name=${file##*/}",
        "  case $name in",
        "    [01].tmp) continue ;;",
        f'    {"[0-9a-f]" * 16}-*.wal) [ "$((0x${{name%%-*}}))" -ge {first} ] || continue ;;',
        "  esac",
        f'  copy "$file" {target}/wal/"$name"',
        "done &",
        "wal=$! code=0",
        'wait "$database" || code=$?',
        'wait "$wal" || code=$?',
        '[ "$code" = 0 ] || exit "$code"',
        *ownership.copy_owner_and_mode(f"{member}/wal", f"{target}/wal"),
        *ownership.copy_owner_and_mode(member, target),
    ]


def append_to_wal(paths: RunPaths, append: Append) -> Action:
    """Append the record that advances the commit index to the copy's WAL, and read it back."""
    segment = quote(posixpath.join(paths.path_of("partial"), "member", "wal", append.segment))
    offset, size = append.offset, len(append.data)
    written = f"tail -c +{offset + 1} {segment} | head -c {size}"
    action = Action.from_lines(
        "raise-commit",
        [
            f"if [ \"$({written} | od -An -v -tx1 | tr -d ' \\n')\" = {append.data.hex()} ]; then exit 0; fi",
            *(
                [f"truncate -s {offset} {segment}"]
                if append.cut
                else [f"[ \"$({written} | tr -d '\\000' | wc -c)\" -eq 0 ] || exit {NOT_BLANK}"]
            ),
            f"printf {quote(encode_octal_escapes(append.data))} | dd of={segment} bs=1 seek={offset} conv=notrunc 2>/dev/null",
            flush_path(paths.root),
            f"[ \"$({written} | od -An -v -tx1 | tr -d ' \\n')\" = {append.data.hex()} ] || exit {MISWRITTEN}",
        ],
        undo=_("only the copy is changed"),
    )
    return action.with_outline()


def rename_run_subdir(paths: RunPaths, source: str, target: str) -> Action:
    """Rename a part of the run's directory. Its name records the run's progress."""
    old, new = quote(paths.path_of(source)), quote(paths.path_of(target))
    action = Action.from_lines(
        f"{source}-to-{target}",
        [
            f"[ ! -e {new} ] || {{ [ ! -e {old} ] && exit 0 || exit {OCCUPIED}; }}",
            f"mv {old} {new}",
            flush_path(paths.root),
        ],
        undo=_("only the copy is changed"),
    )
    return action.with_outline()


def _encode_proof(proof: Mapping[str, object]) -> bytes:
    return json.dumps(proof, sort_keys=True).encode() + b"\n"


def write_proof(paths: RunPaths, proof: Mapping[str, object]) -> Action:
    """Record the state that the reset copy reported in its isolated container."""
    return Action.from_lines(
        "write-proof",
        [write_file(paths.proof_file, _encode_proof(proof))],
        shown=_("write {path}", path=paths.proof_file),
        undo=_("nothing to undo"),
    )


def install_verified_copy(paths: RunPaths, data: str, part: str = "reset") -> Action:
    """Move the verified copy into etcd's data directory. A separate WAL is installed first."""
    source, member = posixpath.join(paths.path_of(part), "member"), posixpath.join(data, "member")
    # The isolated boot can leave a throwaway certificate in the part, and a mount point for a separate WAL directory.
    empty = f"rm -rf -- {quote(paths.path_of(part))}"
    move = f"mv {quote(source)} {quote(member)}"
    copy_wal = [f"cp -a {quote(source)}/wal {quote(paths.wal)}"] if paths.wal else []
    action = Action.from_lines(
        "adopt",
        [
            f"if [ -e {quote(member)} ]; then [ ! -e {quote(source)} ] || exit {OCCUPIED};"
            f" [ ! -d {quote(paths.path_of(part))} ] || {empty}; exit 0; fi",
            _mark_no_data_backed_up(paths),
            *wal_dir.refuse_changed_wal_dir(paths),
            ownership.chown_data_dir_like_member(source, data),
            *wal_dir.install_wal_of_copy(paths, part),
            move,
            empty,
            flush_path(data),
        ],
        timeout=limits.MOVE if paths.wal else limits.CHANGE,
        undo=_(
            "mv {member} to {path}, then mv the original back",
            member=quote(member),
            path=quote(paths.path_of("withdrawn")),
        ),
    )
    return action.with_outline(*copy_wal, move)


def _mark_no_data_backed_up(paths: RunPaths) -> str:
    """Return the line that records that no data was backed up. The data may have been lost since the run began."""
    original = quote(paths.path_of("original"))
    return f"[ -e {original} ] || [ -L {original} ] || : > {quote(paths.no_data_marker)}"


def restore_separated_wal(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> Action:
    """Move a separate WAL back in place if an interruption separated it from its data. Run this before starting etcd."""
    lines = wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal))
    action = Action.from_lines(
        "reunite", lines or [":"], shown="check that the WAL is in place", undo=_("nothing to undo")
    )
    return action.with_outline()


def ensure_data_dir(
    data: str, owner: str | None, mode: str | None, label: str = "", paths: RunPaths | None = None
) -> Action:
    """Create a missing data directory with the survivor's mode and SELinux label, owned by `owner`.

    If `paths` has a separate WAL directory, create that too if it is missing.
    """
    labelled = f" && {{ chcon {quote(label)} {quote(data)} 2>/dev/null || true; }}" if label else ""
    parents = f"(umask 022; mkdir -p {quote(posixpath.dirname(data))})"
    lines = [f"[ -d {quote(data)} ] || {{ {parents}; mkdir {quote(data)}{labelled}; }}"]
    if owner:
        lines += [ownership.set_owner_var(owner, quote(data)), ownership.chown_and_verify(quote(data))]
    if owner and paths is not None and paths.wal:
        lines.append(f"[ ! -d {quote(paths.wal)} ] || {ownership.chown_and_verify(quote(paths.wal))}")
    if mode:
        lines.append(f"chmod {quote(mode)} {quote(data)}")
    if paths is not None:
        lines += [
            f"[ -e {quote(posixpath.join(data, 'member'))} ] || {{ {_mark_no_data_backed_up(paths)}; }}",
            *wal_dir.create_empty_wal_dir(paths, data),
        ]
    return Action.from_lines("data-dir", lines, undo=_("an empty directory remains"))


def install_file(path: str, owner: str) -> Action:
    """Write a certificate or key from standard input, readable only by `owner`. An existing file is never replaced."""
    target, new, above = quote(path), quote(f"{path}.fleetrecover-new"), quote(posixpath.dirname(path))
    return Action.from_lines(
        "install-file",
        [
            f"if [ -e {target} ] || [ -L {target} ]; then cat >/dev/null; exit 0; fi",
            f"(umask 022; mkdir -p {above})",
            f"rm -f {new}; trap {quote(f'rm -f {new}')} EXIT",
            f"cat >{new}",
            f"grep -q -e '^-----END .*-----' {new} || exit {DIFFERS}",  # a lost connection ends the input early
            *([ownership.set_owner_var(owner, above), ownership.chown_and_verify(new)] if owner else []),
            flush_file(new),
            f"ln {new} {target}",  # unlike mv, it fails if the file has appeared meanwhile
            flush_file(above),
        ],
        shown=f"cat >{target}   (mode 0600{f', owner {owner}' if owner else ''}; only if it is missing)",
    )


def install_received_database(data: str, index: int) -> Action:
    """Make the database that a leader sent for the snapshot at `index` a stopped joiner's own, as etcd does itself."""
    snap = posixpath.join(data, "member", "snap")
    received, database = quote(f"{snap}/{index:016x}.snap.db"), quote(f"{snap}/db")
    return Action.from_lines(
        "install-received", [f"[ ! -f {received} ] || mv -f {received} {database}", flush_path(snap)]
    )


def mark_run_state(paths: RunPaths, state: str, proof: Mapping[str, object] | None = None) -> Action:
    """Mark a run on a node as `finished` or `undone`.

    The `finished` marker of a reset also stores its `proof`, because the survivor, which has it, may be lost.
    """
    ended = [f"rm -f {quote(paths.path_of('undoing'))}"] if state == "finished" else []
    marked = (
        f": > {quote(paths.path_of(state))}"
        if proof is None
        else write_file(paths.path_of(state), _encode_proof(proof))
    )
    action = Action.from_lines(f"mark-{state}", [marked, *ended, flush_path(paths.root)])
    return action.with_outline()


def mark_undo_open(paths: RunPaths, *, raises: bool) -> Action:
    """Record that an undo of the run is open on a node, and whether it has planned to raise the revision."""
    lines = [f"echo {'raise' if raises else 'keep'} > {quote(paths.path_of('undoing'))}", flush_path(paths.root)]
    return Action.from_lines("mark-undoing", lines).with_outline()


def remove_undo_mark(paths: RunPaths) -> Action:
    """Remove what `mark_undo_open` has written."""
    return Action.from_lines("unmark-undoing", [f"rm -f {quote(paths.path_of('undoing'))}", flush_path(paths.root)])


def inherit_stopped_dependents(paths: RunPaths, earlier: RunPaths) -> Action:
    """Add the containers that an earlier run has stopped to those that this run has to start again."""
    theirs, ours = quote(earlier.path_of("stopped")), quote(paths.path_of("stopped"))
    lines = [
        f"if [ -s {theirs} ]; then",
        f"  mkdir -p {quote(paths.root)}; touch {ours}",
        f'  while read -r name; do grep -qxF "$name" {ours} || echo "$name" >>{ours}; done <{theirs}',
        f"  {flush_path(paths.root)}",
        "fi",
    ]
    return Action.from_lines("inherit-stopped", lines).with_outline()


def restore_original_data(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> Action:
    """Move out the data that the run installed and restore the original, using renames within one filesystem.

    If the run moved no data, nothing is moved. If the node had no data, the data of a later join is moved out. If the
    original is on another filesystem (`--work-dir`), both directions are verified copies.
    """
    member, original = posixpath.join(data, "member"), posixpath.join(paths.path_of("original"), "member")
    there, kept = wal_dir.data_exists_condition(paths, member), f"[ -e {quote(original)} ]"
    if paths.wal:
        kept = f"{{ {kept} || [ -d {quote(paths.wal_backup_path('original'))} ]; }}"
    return Action.from_lines(
        "put-data-back",
        [
            *wal_dir.move_separated_wal_back(paths, data, in_use_guard(data, paths.wal)),
            f"if [ -L {quote(paths.path_of('original'))} ]; then",
            *_restore_from_work_dir(in_use_guard, paths, data),
            "  exit 0",
            "fi",
            f"{kept} || [ -e {quote(paths.no_data_marker)} ] || exit 0",
            f"{kept} || {there} || exit 0",
            *in_use_guard(data, paths.wal),
            f"if {there}; then",
            f"  away={quote(paths.path_of('withdrawn'))}",
            '  while [ -e "$away/member" ]; do away=$away-; done'
            if not paths.wal
            else '  while [ -e "$away" ]; do away=$away-; done',
            '  mkdir -p "$away"; chmod 700 "$away"',
            *(f"  {line}" for line in _move_current_data_out(paths, member)),
            f"  {flush_path(paths.root)}",
            "fi",
            *_rename_outdated_proof(paths),
            *_move_original_back(paths, original, member),
            f"rmdir {quote(paths.path_of('original'))} 2>/dev/null || true",
            flush_path(data),
        ],
        timeout=limits.COPY,
    )


def _move_current_data_out(paths: RunPaths, member: str) -> list[str]:
    """Return lines that move the current data into `$away`, the WAL first."""
    if not paths.wal:
        return [f'mv {quote(member)} "$away/member"']
    return [
        f'[ -e {quote(member)} ] || : > "$away/{wal_dir.NO_MEMBER}"',
        *wal_dir.move_wal_to_new_backup(paths),
        f'[ ! -e {quote(member)} ] || mv {quote(member)} "$away/member"',
    ]


def _move_original_back(paths: RunPaths, original: str, member: str) -> list[str]:
    """Return lines that move the original back in place, the WAL last."""
    if not paths.wal:
        return [f"[ -e {quote(original)} ] || exit 0", f"mv {quote(original)} {quote(member)}"]
    alone = quote(posixpath.join(paths.path_of("original"), wal_dir.NO_MEMBER))
    return [
        f"[ ! -e {quote(original)} ] || mv {quote(original)} {quote(member)}",
        *wal_dir.restore_wal_from_backup(paths, "original"),
        f"rm -f {alone}",
    ]


def _rename_outdated_proof(paths: RunPaths) -> list[str]:
    """Return lines that rename the reset's proof, which no longer describes the data in place."""
    proof = quote(paths.proof_file)
    return [
        f"if [ -e {proof} ]; then mv -f {proof} {quote(paths.proof_file + '.undone')}; {flush_path(paths.root)}; fi"
    ]


def _restore_from_work_dir(in_use_guard: InUseGuard, paths: RunPaths, data: str) -> list[str]:
    """Return lines that restore the original from the work directory and move the run's data there instead.

    Apart from temporary copies, nothing is removed until its copy has been verified.
    """
    member, back, gone = posixpath.join(data, "member"), paths.path_of("back"), paths.path_of("withdrawn-copied")
    ours = " ".join(quote(paths.path_of(part)) for part in ("partial", "work", "booted", "reset"))
    flush_away = flush_tree('"$away"')
    size = "$(( $(du -sk {0} | cut -f1) + 1024 ))"
    short = f'echo "$need KiB needed there, $free KiB free" >&2; exit {NO_SPACE}'

    def require_space_for(what: str, where: str) -> list[str]:
        return [
            f"    need={size.format(what)}",
            *(f"    {line}" for line in check_free_kib(where, '"$need"', short)),
        ]

    return [
        f"  there=$(readlink {quote(paths.path_of('original'))})",
        '  away=${there%/original}; [ "${away##*/}" = ' + quote(paths.run) + f" ] || exit {NOT_OURS}",
        '  [ -e "$there/member" ] || exit 0',
        *(f"  {line}" for line in in_use_guard(data, paths.wal)),
        f"  rm -rf -- {quote(gone)} {quote(back)}",
        '  t=$away/withdrawn; while [ -e "$t" ]; do t=$t-; done',
        *(f"  {line}" for line in wal_dir.move_installed_wal_out(paths, "${t##*/}")),
        f'  if [ -e {quote(member)} ] && ! diff -rq "$there/member" {quote(member)} >/dev/null; then',
        '    rm -rf -- "$t.new"',
        *require_space_for(quote(member), '"$away"'),
        '    mkdir "$t.new"; chmod 700 "$t.new"',
        f'    cp -a {quote(member)} "$t.new/member"',
        f'    diff -rq {quote(member)} "$t.new/member" >&2 || exit {DIFFERS}',
        f'    {flush_away}; mv "$t.new" "$t"; {flush_away}',
        f"    mv {quote(member)} {quote(gone)}",
        f"    rm -rf -- {quote(gone)}",
        "  fi",
        f"  rm -rf -- {ours}",
        *(f"  {line}" for line in _rename_outdated_proof(paths)),
        f"  if [ ! -e {quote(member)} ]; then",
        *require_space_for('"$there/member"', quote(data)),
        f"    mkdir {quote(back)}; chmod 700 {quote(back)}",
        f'    cp -a "$there/member" {quote(posixpath.join(back, "member"))}',
        f'    diff -rq "$there/member" {quote(posixpath.join(back, "member"))} >&2 || exit {DIFFERS}',
        f"    {flush_path(back)}",
        f"    mv {quote(posixpath.join(back, 'member'))} {quote(member)}; rmdir {quote(back)}",
        "  fi",
        *(f"  {line}" for line in wal_dir.restore_wal_from_backup(paths, "original")),
        f"  mv {quote(paths.path_of('original'))} {quote(paths.path_of('original-elsewhere'))}",
        f"  {flush_path(data)}",
    ]


def remove_run(paths: RunPaths) -> Action:
    """Remove a run's directory and all its backups. `run.json` goes last, so an interrupted removal is detectable."""
    root = quote(paths.root)
    return Action.from_lines(
        "remove-run",
        [
            f"[ -d {root} ] || exit 0",
            # Only root can write there, and a failure must not keep the backups on the disk.
            f"[ {LAST_CLEANED_RUN} -nt {root} ] || touch -r {root} {LAST_CLEANED_RUN} 2>/dev/null || true",
            *wal_dir.remove_wal_backups(paths),
            f"for link in {quote(paths.path_of('original'))} {quote(paths.path_of('original-elsewhere'))}; do",
            '  [ -L "$link" ] || continue',
            '  away=$(readlink "$link"); away=${away%/original}',
            f'  case $away in /*/{quote(paths.run)}) rm -rf -- "$away" ;; esac',
            "done",
            f"find {root} -mindepth 1 -maxdepth 1 ! -name run.json ! -name finished ! -name undone"
            " -exec rm -rf -- {} +",
            f"rm -rf -- {root}",
        ],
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
        [
            "umask 077",
            f"[ ! -L {quote(paths.backup_root)} ] || exit {NOT_OURS}",
            # on a replaced disk this also creates the data directory's parents, which etcd's user must pass through
            f"(umask 022; mkdir -p {quote(posixpath.dirname(paths.backup_root))})",
            f"mkdir -p {quote(paths.backup_root)}",
            f'[ "$(stat -c %u {quote(paths.backup_root)})" = "$(id -u)" ] || exit {NOT_OURS}',
            f"if ! said=$(LC_ALL=C mkdir {hold} 2>&1); then",
            '  case $said in *"File exists"*) ;; *) printf "%s\\n" "$said" >&2; exit 1 ;; esac',
            f'  [ "$(cat {quote(paths.lock_token_file)} 2>/dev/null)" = {quote(token)} ] && exit 0 || exit {HELD}',
            "fi",
            # A lock that could not be written (a full disk) must not look like a held one.
            f"trap {quote(f'rm -rf {hold}')} EXIT",
            write_file(posixpath.join(paths.lock_dir, "holder.json"), json.dumps(holder).encode() + b"\n", 0o600),
            write_file(paths.lock_token_file, token.encode(), 0o600),
            "trap - EXIT",
        ],
        shown=f"mkdir {hold}",
    )


def move_run_dir_to_data_disk(paths: RunPaths, record: str) -> Action:
    """Move a run's directory from `runs_root_for_absent_disk` to the data directory's other runs, once its disk is back."""
    target = quote(posixpath.join(paths.backup_root, posixpath.basename(record)))
    new = quote(posixpath.join(paths.backup_root, ".incoming"))
    return Action.from_lines(
        "bring-record",
        [
            f"if [ ! -e {target} ]; then",
            f"  rm -rf -- {new}; cp -a {quote(record)} {new}; rm -f {new}/no-data; mv {new} {target}",
            f"  {flush_path(paths.backup_root)}",
            "fi",
            f"rm -rf -- {quote(record)}",
            f"[ ! -e {target}/fenced ] || ln -s {target} {quote(record)}",  # a held unit's drop-in names the old path
            f"rmdir {quote(posixpath.dirname(record))} 2>/dev/null || true",
        ],
    )


def break_lock(paths: RunPaths, dead_token: str) -> Action:
    """Remove the lock of a holder that is known to be dead, but only if it still has that token."""
    stale = quote(f"{paths.lock_dir}.stale")
    return Action.from_lines(
        "break-hold",
        [
            f"[ -d {quote(paths.lock_dir)} ] || exit 0",
            f'[ "$(cat {quote(paths.lock_token_file)} 2>/dev/null)" = {quote(dead_token)} ] || exit {HELD}',
            # The dead holder's command may still be running. Its marker stays, so later actions wait for it.
            *busy.clear_stale_marker(paths.backup_root, paths.lock_dir),
            f"rm -rf -- {stale}",
            f"mv {quote(paths.lock_dir)} {stale}",
            f"rm -rf -- {stale}",
        ],
    )


def release_lock(paths: RunPaths, token: str) -> Action:
    """Release the node's lock if this run still has it."""
    return Action.from_lines(
        "release-hold",
        [
            f'[ "$(cat {quote(paths.lock_token_file)} 2>/dev/null)" = {quote(token)} ] || exit 0',
            *busy.clear_stale_marker(paths.backup_root, paths.lock_dir),
            f"rm -rf -- {quote(paths.lock_dir)}",
            f"rmdir {quote(paths.backup_root)} 2>/dev/null || true",
            flush_file(quote(paths.backup_root)),  # or a power cut would bring the lock back
        ],
    )


def check_lock_held() -> Action:
    """Run only the guard that precedes every Action. It exits with LOST_HOLD if another run has taken the lock."""
    return Action.from_lines("still-held", [":"], timeout=limits.BEAT)


def write_lock_heartbeat(paths: RunPaths, token: str, count: int) -> Action:
    """Write the lock holder's heartbeat."""
    target = quote(posixpath.join(paths.lock_dir, "beat"))
    lines = [
        f'[ "$(cat {quote(paths.lock_token_file)} 2>/dev/null)" = {quote(token)} ] || exit 0',
        f"echo {count} > {target}",
    ]
    return Action(replace(Action.from_lines("beat", lines, timeout=limits.BEAT).command, by_the_way=True))
