"""Remote commands that install, inspect and remove the snapshot schedule."""

import posixpath
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover import limits
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Command, Script
from fleetrecover.shell import pods
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.etcdctl import LOGIN, Etcdctl
from fleetrecover.shell.pod_scripts import MANIFESTS
from fleetrecover.shell.restore import ON_HOST
from fleetrecover.shell.space import FREE_KIB
from fleetrecover.shell.syntax import (
    define_shell_function,
    flush_file,
    join,
    load_node_script,
    quote,
    sh,
    sh_lines,
    write_file,
)
from fleetrecover.util.parsing import parse_bounded_int

UNIT = "fleetrecover-snapshot"
_BORN = Script('$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)')
_LOOP_LIVES = sh(t'[ -n "$other" ] && [ "{_BORN}" = "${{other##*-}}" ]')
_MARK = re.compile(r"mark=(?P<low>[0-9]{1,19}) (?P<high>[0-9]{1,19}) (?P<name>.+)")
_LONGEST_LINE = 32768  # several paths; shlex takes quadratic time
SYSTEMD, CRON, LOOP = "systemd", "cron", "loop"
BUMP_STEP = 10_000_000
"""Every revision bump is a multiple of this, so the remainder of a difference of revisions counts writes."""
SCRIPT_VERSION = 4
"""The version of the script on the nodes. Raise it if installed scripts should be replaced.

Version 1 (up to 0.8.0) ignores marks and runs. Version 2 (0.9.0) deletes nothing while any run is open. Version 3
(up to 0.11.0) sees a wipe only in a lower revision.
"""
_DIRECTORY_IDENTITY = "%i %W"
"""stat's format for a directory's inode and birth time. etcd changes its other times whenever it starts."""
ANY_REVISION = 2**63 - 1
"""The upper end of a mark that has no upper end."""


@dataclass(frozen=True)
class SchedulePaths:
    """The schedule's files on a node. They are beside the snapshot directory, because /usr may be read-only."""

    snapshots: str

    @property
    def home(self) -> str:
        """The directory of script and state."""
        return posixpath.join(posixpath.dirname(self.snapshots.rstrip("/")), "fleetrecover")

    @property
    def script(self) -> str:
        """The script that saves and prunes."""
        return posixpath.join(self.home, "snapshot.sh")

    @property
    def state_file(self) -> str:
        """The result of the last attempt, as `key=value` lines."""
        return posixpath.join(self.home, "state")

    @property
    def marks_file(self) -> str:
        """The snapshots that may be ahead of the cluster. See snapshot-marks.sh."""
        return posixpath.join(self.home, "ahead")

    @property
    def data_file(self) -> str:
        """The identity of etcd's directory `member/snap` at the last attempt."""
        return posixpath.join(self.home, "data")

    @property
    def members_file(self) -> str:
        """The members' definitions, which the script copies next to each snapshot."""
        return posixpath.join(self.home, "members.json")

    @property
    def login_file(self) -> str:
        """etcd's user and password for the script, if it needs them."""
        return posixpath.join(self.home, "login")

    @property
    def pid_file(self) -> str:
        """The number and start time of the loop's process, where there is neither systemd nor cron."""
        return posixpath.join(self.home, "loop.pid")


def detect_scheduler() -> Probe[str]:
    """Detect the node's scheduler: `systemd`, `cron`, or else `loop`."""
    script = sh(
        t"if [ -d /run/systemd/system ] && command -v systemctl >/dev/null 2>&1; then\n"
        t'  case "$(systemctl is-system-running 2>/dev/null)" in\n'
        t"    running|degraded|starting|initializing|maintenance) echo systemd; exit 0;;\n  esac\nfi\n"
        t"if [ -d /etc/cron.d ]; then\n  for p in /proc/[0-9]*/comm; do\n"
        t'    read -r c < "$p" 2>/dev/null || continue\n'
        t'    case "$c" in cron|crond) echo cron; exit 0;; esac\n  done\nfi\necho loop\n'
    )
    return Probe(Command("scheduler", script, timeout=limits.PEEK), lambda r: r.text.strip() or LOOP)


PREFIX = "fleetrecover-r_"
"""The prefix of scheduled snapshots, followed by an RFC 3339 time. Retention touches no other files."""
_SCHEDULED_NAME = re.compile(rf"{PREFIX}[0-9-]{{10}}T[^/]{{8}}Z")


_MEMBERS = ".members.json"


def sidecar_path(snapshot: str) -> str:
    """Return the file that holds a bare snapshot's member definitions. It is hidden, so no glob takes it for a snapshot.

    >>> sidecar_path("/backups/nightly")
    '/backups/.nightly.members.json'
    """
    directory, name = posixpath.split(snapshot)
    return posixpath.join(directory, f".{name}{_MEMBERS}")


@dataclass(frozen=True)
class Schedule:
    """The interval in seconds, the number of snapshots to keep, and their maximum age in seconds (0: no limit)."""

    every: int
    keep: int
    keep_for: int = 0
    _: KW_ONLY
    is_keep_default: bool = False  # the operator did not choose `keep`

    @property
    def count_limit(self) -> int | None:
        """The number that applies. A default gives way to a maximum age."""
        return None if self.is_keep_default and self.keep_for else self.keep


@dataclass(frozen=True)
class LostRevisions:
    """The revisions between `low` and `high`, both excluded, which the cluster has given up.

    It applies to the files that were written after the Unix time `since`.
    """

    low: int
    high: int = ANY_REVISION
    since: int = -1

    def __contains__(self, revision: int) -> bool:
        return self.low < revision < self.high


_NEW_MARKS = "NR <= earlier + 0 { seen[$0]; next } !($0 in seen)"
_NARROWED_MARKS = 'NR == FNR { own[$0]; next } $0 in own && $1 + 0 < low + 0 { sub(/^[0-9]+/, "" low) } 1'


def _define_mark_functions(**variables: object) -> Script:
    return define_shell_function("flush", flush_file(sh(t'"$1"'))) + load_node_script("snapshot-marks.sh", **variables)


def _is_script_for(paths: SchedulePaths, instance: str) -> Script:
    own = f" container={quote(instance)}"
    return sh(t"grep -qF -e {own + ' '} -e {own + ';'} {paths.script}")


def mark_snapshots(paths: SchedulePaths, instance: str, lost: Sequence[LostRevisions], *, record: str = "") -> Action:
    """Mark the files in the snapshot directory, except those of a schedule that is not for the etcd `instance`.

    The marks that are new are also added to the file `record`, for `narrow_marks`.
    """
    marks = paths.marks_file
    marking = [sh(t"mark {each.low} {each.high} {each.since}") for each in lost]
    if record:
        marking = sh_lines(
            t"earlier=0; [ ! -e {marks} ] || earlier=$(wc -l < {marks})",
            *marking,
            t'[ ! -e {marks} ] || awk -v earlier="$earlier" {_NEW_MARKS} {marks} >> {record}',
        )
    lines = sh_lines(
        t"umask 077",
        _define_mark_functions(dir=paths.snapshots, home=paths.home, prefix=PREFIX),
        t"[ ! -f {paths.script} ] || {_is_script_for(paths, instance)} || spared=$prefix",
        *marking,
    )
    return action_with_default_umask("mark-snapshots", *lines, shown=f"list the snapshots in {paths.marks_file}")


def narrow_marks(paths: SchedulePaths, record: str, revision: int) -> Action:
    """Let the marks in the file `record` cover only the snapshots after `revision`. It can be repeated."""
    marks, narrowed = paths.marks_file, f"{paths.marks_file}.new"
    lines = sh_lines(
        t"umask 077",
        t"if [ ! -s {record} ] || [ ! -e {marks} ]; then exit 0; fi",
        t"awk -v low={revision} {_NARROWED_MARKS} {record} {marks} > {narrowed}",
        flush_file(narrowed),
        t"mv {narrowed} {marks}",
    )
    return action_with_default_umask("narrow-marks", *lines)


def mark_named_snapshots(paths: SchedulePaths, names: Sequence[str]) -> Action:
    """Mark these snapshots, whatever their revision."""
    target = paths.marks_file
    lines = sh_lines(
        t"umask 077",
        t"mkdir -p {paths.home}",
        t"printf '0 {ANY_REVISION} %s\\n' {join(names)} >> {target}",
        flush_file(target),
    )
    return action_with_default_umask("mark-snapshots", *lines)


def record_installed_data(paths: SchedulePaths, instance: str, data_dir: str) -> Action:
    """Tell the schedule of the etcd `instance` that a run has replaced its data, so that it does not see a wipe."""
    record, snap = paths.data_file, posixpath.join(data_dir, "member/snap")
    lines = sh_lines(
        t"if [ ! -f {record} ] || [ ! -d {snap} ] || ! {_is_script_for(paths, instance)}; then exit 0; fi",
        t"stat -L -c {_DIRECTORY_IDENTITY} {snap} > {record}",
    )
    return action_with_default_umask("record-installed-data", *lines, timeout=limits.PEEK)


def read_when_runs_stopped(container: str, run_dirs: Sequence[str]) -> Probe[int]:
    """Read the Unix time at which one of these runs last stopped a dependent container, or 0 if none did."""
    records = join(posixpath.join(path, "stopped") for path in run_dirs)
    script = sh(
        t'for f in {records}; do\n  [ -e "$f" ] || continue\n'
        t'  if grep -qxF {container} "$f"; then stat -c %Y "$f"; else [ $? = 1 ] || exit 1; fi\ndone\n'
    )
    command = Command("stopped-by-runs", script, timeout=limits.PEEK)
    return Probe(command, lambda result: max(map(parse_bounded_int, result.text.split()), default=0))


def build_schedule_script(
    cli: str, ctl: Etcdctl, container: str, inside: str, on_host: str, paths: SchedulePaths, schedule: Schedule
) -> str:
    """The script that runs on the node. `inside` and `on_host` name the same file in etcd's data directory."""
    files = ctl.tls or ("", "", "")
    environment = [f"ETCDCTL_ENDPOINTS={ctl.endpoint}", "ETCDCTL_API=3"]
    environment += [f"ETCDCTL_{name}={path}" for name, path in zip(("CACERT", "CERT", "KEY"), files, strict=True)]
    inherited = ["ETCDCTL_USER", "ETCDCTL_PASSWORD="] if ctl.logs_in else []
    given = join([word for entry in (*environment, *inherited) for word in ("-e", entry)])
    filled = [entry for entry in environment if not entry.endswith("=")]  # an empty variable is not an absent option
    if cli == ON_HOST:
        client_command, image = join(["env", *filled, "etcdctl"]), sh(t"true")
    elif cli == pods.CLI:
        client_command = join(pods.build_pod_exec_argv(pods.OWN, [], [*filled, "etcdctl"]))
        manifest = f"{MANIFESTS}/{pods.manifest_file_name(container)}"
        image = sh(t"sed -n 's|^[ -]*image: *[^[:alnum:]]*\\([[:alnum:]./:@_-]*\\).*|\\1|p' {manifest}")
    else:
        image = sh(t'"$cli" inspect --type container -f "{{{{.Config.Image}}}}" "$container"')
        client_command = sh(t'"$cli" exec {given} "$container" etcdctl')
    if ctl.logs_in:
        client_command = sh(t'ETCDCTL_USER=$(cat "$home/login") {client_command} --dial-timeout={limits.ETCD_LOGIN:g}s')
    functions = (
        define_shell_function("ctl", t'{client_command} "$@"') + define_shell_function("etcd_image", image) + FREE_KIB
    )
    functions += _define_mark_functions()
    return f"#!/bin/sh\n# Written by fleetrecover; changes are lost.\n{functions}" + load_node_script(
        "schedule.sh",
        cli=cli,
        container=container,
        every=schedule.every,
        keep=schedule.keep,
        max_age=schedule.keep_for,
        dir=paths.snapshots,
        home=paths.home,
        inside=inside,
        onhost=on_host,
        prefix=PREFIX,
        sidecar=_MEMBERS,
        default_keep=int(schedule.is_keep_default),
        any_revision=ANY_REVISION,
        identity_format=_DIRECTORY_IDENTITY,
        version=SCRIPT_VERSION,
        tick=max(1, min(60, schedule.every)),
    )


def build_timer_unit_files(paths: SchedulePaths, tick: int) -> Mapping[str, str]:
    """Return the unit files by path. `tick` is the interval in seconds; the timer fires at least once a minute."""
    script = '"' + re.sub(r'([\\"])', r"\\\1", paths.script).replace("%", "%%").replace("$", "$$") + '"'
    plain = re.fullmatch(r"[A-Za-z0-9/._-]+", paths.script)
    service = f"[Service]\nType=oneshot\nExecStart=/bin/sh {paths.script if plain else script} due\n"
    timer = (
        "[Unit]\nDescription=Snapshots of etcd\n[Timer]\nOnActiveSec=5s\n"
        f"OnUnitInactiveSec={max(1, min(60, tick))}s\nAccuracySec=1s\n[Install]\nWantedBy=timers.target\n"
    )
    return {
        f"/etc/systemd/system/{UNIT}.service": f"[Unit]\nDescription=Snapshot of etcd\n{service}",
        f"/etc/systemd/system/{UNIT}.timer": timer,
    }


def install_schedule(
    paths: SchedulePaths,
    script: str,
    scheduler_name: str,
    tick: int,
    members: bytes = b"",
    login: bool = False,
    *,
    db_size: int | None = None,
) -> Action:
    """Install the script, and have `scheduler_name` run it at least once a minute. It saves only when a snapshot is due.

    With `db_size`, in bytes, the script first takes a snapshot. If that fails, so does the action, but the schedule is
    installed and tries again.
    """
    first_snapshot = [] if db_size is None else [sh(t"sh {paths.script} first </dev/null || first=$?")]
    lines = sh_lines(
        t"mkdir -p {paths.home} {paths.snapshots}",
        t"chmod 700 {paths.home}",
        write_file(paths.script, script.encode(), 0o700),
        *([write_file(paths.members_file, members, 0o600)] if members else []),
        t"rm -f {paths.login_file}",
        *([t"""(umask 077; printf '%s' "${LOGIN}" > {paths.login_file})"""] if login else []),
        *first_snapshot,
        *_remove_scheduler_entries(paths),
    )
    if scheduler_name == SYSTEMD:
        lines += sh_lines(
            *(write_file(path, text.encode(), 0o644) for path, text in build_timer_unit_files(paths, tick).items()),
            t"systemctl daemon-reload",
            t"systemctl enable --now {UNIT}.timer >/dev/null",
            t"systemctl is-active {UNIT}.timer >/dev/null",
            flush_file(sh(t"/etc/systemd/system/timers.target.wants")),  # or a power cut loses the link that enables it
        )
    elif scheduler_name == CRON:
        script_word = quote(paths.script).replace("%", r"\%")  # cron takes a bare one for the end of the line
        line = f"# Written by fleetrecover\n* * * * * root /bin/sh {script_word} due >/dev/null 2>&1\n"
        lines.append(write_file(f"/etc/cron.d/{UNIT}", line.encode(), 0o644))
    else:
        lines += sh_lines(
            t"setsid sh {paths.script} loop </dev/null >/dev/null 2>&1 &",
            t'pid=$!; echo "$pid-$(sed -e "s/.*) //" /proc/$pid/stat | cut -d" " -f20)" > {paths.pid_file}',
        )
    return action_with_default_umask(
        "install-schedule",
        *lines,
        t'[ -z "${{first:-}}" ]',
        timeout=limits.CHANGE + 2 * limits.disk_io_timeout(db_size or 0, limits.CONTAINER),
        shown=f"write {paths.script} and have {scheduler_name} run it",
        undo="snapshot unschedule",
    )


def _remove_scheduler_entries(paths: SchedulePaths) -> list[Script]:
    """Return lines that remove the previous timer, cron entry or loop. The script and the snapshots stay."""
    return sh_lines(
        t"if [ -e /etc/systemd/system/{UNIT}.timer ]; then systemctl disable --now {UNIT}.timer >/dev/null 2>&1 || true;",
        t"  rm -f /etc/systemd/system/{UNIT}.timer /etc/systemd/system/{UNIT}.service; systemctl daemon-reload || true; fi",
        t"rm -f /etc/cron.d/{UNIT}",
        t'other=$(cat {paths.pid_file} 2>/dev/null) || other=""',
        t'if {_LOOP_LIVES}; then kill "${{other%%-*}}"; fi',
        t"rm -f {paths.pid_file}",
    )


def remove_schedule(paths: SchedulePaths) -> Action:
    """Remove the schedule, and wait for a snapshot that it is taking. The snapshots stay."""
    lines = sh_lines(
        *_remove_scheduler_entries(paths),
        t"rm -f {join([paths.script, paths.members_file, paths.login_file, paths.data_file])}",
        # A run that cron or the loop has started would still add and delete snapshots.
        t'other=$(cat {paths.home}/lock/pid 2>/dev/null) || other=""',
        t"while [ -d {paths.home}/lock ] && {_LOOP_LIVES}; do sleep 1; done",
    )
    return action_with_default_umask(
        "remove-schedule", *lines, undo="snapshot schedule", shown=f"remove {paths.script} and what runs it"
    )


@dataclass(frozen=True)
class ScheduleStatus:
    """A node's schedule. Times are in seconds since the epoch, and `means` is "" if no scheduler runs it.

    `revision` is etcd's revision at the last attempt, and `most` the one that the next attempt is compared with. Both
    are 0 if unknown.
    """

    installed: bool
    means: str
    every: int
    keep: int
    keep_for: int
    last: float | None
    outcome: str
    message: str
    good: float | None
    name: str
    failures: int
    clock: float
    revision: int = 0
    most: int = 0
    _: KW_ONLY
    version: int = SCRIPT_VERSION
    is_keep_default: bool = False
    cli: str = ""  # the runtime of the etcd that the script saves, as in `Runtime.cli`
    instance: str = ""  # that etcd's container, unit or pod
    data_dir: str = ""  # and its data directory on the host
    directory: str = ""  # where the script saves
    scheduled_script: str = ""  # what the timer or the cron entry runs, which may be a script in another directory
    held: tuple[str, ...] = ()  # the names of the scheduled snapshots that stay because of a mark
    marks: tuple[tuple[str, LostRevisions], ...] = ()  # with the name of the file

    @property
    def settings(self) -> Schedule:
        """The installed options."""
        return Schedule(self.every, self.keep, self.keep_for, is_keep_default=self.is_keep_default)

    @property
    def ignores_marks(self) -> bool:
        """Whether scheduled snapshots are marked, but the script is from before there were marks."""
        return bool(self.held) and self.version == 1

    def without_schedule(self) -> ScheduleStatus:
        """Return the status of the same node with nothing installed."""
        return replace(_parse_schedule_status(""), clock=self.clock, marks=self.marks)


def read_schedule_status(paths: SchedulePaths) -> Probe[ScheduleStatus]:
    """Read a node's schedule, its last result and its marks. It fails if the login user may not read them."""
    script = (
        define_shell_function("is_loop_running", t"other=$(cat {paths.pid_file} 2>/dev/null)\n{_LOOP_LIVES}")
        + _define_mark_functions()
        + load_node_script("schedule-status.sh", dir=paths.snapshots, home=paths.home, prefix=PREFIX, unit=UNIT)
    )
    return Probe(Command("schedule-status", script, timeout=limits.PEEK), lambda r: _parse_schedule_status(r.text))


def _split_words(line: str) -> list[str]:
    """Split a line of the script or of its scheduler's entry. Raises ValueError."""
    words = shlex.shlex(line[:_LONGEST_LINE], posix=True)
    words.whitespace, words.whitespace_split, words.commenters = " ;", True, ""
    return list(words)


def _parse_scheduled_script(found: Mapping[str, str]) -> str:
    """Return the script in the entry `/bin/sh SCRIPT due`, without the escapes of systemd or cron."""
    service = found.get("service", "").replace("%%", "%").replace("$$", "$")
    cron = found.get("cron", "").replace(r"\%", "%")
    words = _split_words(service or cron)
    return words[1] if len(words) > 1 else ""


def _parse_schedule_status(text: str) -> ScheduleStatus:
    found: dict[str, str] = {}
    marks, held = [], []
    for line in text.splitlines():
        key, __, value = line.partition("=")
        if key == "variables":
            for word in _split_words(value):
                name, __, assigned = word.partition("=")
                found.setdefault(name, assigned)
        elif key == "held":
            if not _SCHEDULED_NAME.fullmatch(value):  # it goes into a command that deletes it
                raise FormatError(_("{name!r} is not a scheduled snapshot", name=value), source="schedule")
            held.append(value)
        elif mark := _MARK.fullmatch(line):
            marks.append((mark["name"], LostRevisions(int(mark["low"]), int(mark["high"]))))
        else:
            found.setdefault(key, value)

    def parse_count(key: str) -> int:
        try:
            return parse_bounded_int(found.get(key) or "0")
        except ValueError as error:
            raise FormatError(
                _("{key}={found!r} is not a number", key=key, found=found[key]), source="schedule"
            ) from error

    return ScheduleStatus(
        installed="installed" in found,
        means=found.get("means", ""),
        every=parse_count("every"),
        keep=parse_count("keep"),
        keep_for=parse_count("max_age") or parse_count("for"),
        last=parse_count("last") or None,
        outcome=found.get("outcome", ""),
        message=found.get("message", ""),
        good=parse_count("good") or None,
        name=found.get("name", ""),
        failures=parse_count("failures"),
        clock=parse_count("clock"),
        revision=parse_count("revision"),
        most=parse_count("most"),
        version=parse_count("version") or 1,
        is_keep_default=bool(parse_count("default_keep")),
        cli=found.get("cli", ""),
        instance=found.get("container", ""),
        data_dir=posixpath.dirname(found.get("onhost", "")),
        directory=found.get("dir", ""),
        scheduled_script=_parse_scheduled_script(found),
        held=tuple(held),
        marks=tuple(marks),
    )
