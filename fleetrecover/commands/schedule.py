"""Remote commands that install, inspect and remove the snapshot schedule."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.commands import pods
from fleetrecover.commands.base import Action, Probe, action_with_default_umask
from fleetrecover.commands.etcdctl import LOGIN, Etcdctl
from fleetrecover.commands.restore import ON_HOST
from fleetrecover.commands.shell import define_shell_function, flush_file, join, load_node_script, quote, write_file
from fleetrecover.commands.space import FREE_KIB
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.util.parsing import parse_bounded_int

UNIT = "fleetrecover-snapshot"
_BORN = '$(sed -e "s/.*) //" "/proc/${other%%-*}/stat" 2>/dev/null | cut -d" " -f20)'
_LOOP_LIVES = f'[ -n "$other" ] && [ "{_BORN}" = "${{other##*-}}" ]'
SYSTEMD, CRON, LOOP = "systemd", "cron", "loop"
BUMP_STEP = 10_000_000
"""Every revision bump is a multiple of this, so the remainder of a difference of revisions counts writes."""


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


def detect_scheduler(cli: str) -> Probe[str]:
    """Detect the node's scheduler: `systemd`, `cron`, or else `loop`."""
    script = (
        "if [ -d /run/systemd/system ] && command -v systemctl >/dev/null 2>&1; then\n"
        '  case "$(systemctl is-system-running 2>/dev/null)" in\n'
        "    running|degraded|starting|initializing|maintenance) echo systemd; exit 0;;\n  esac\nfi\n"
        "if [ -d /etc/cron.d ]; then\n  for p in /proc/[0-9]*/comm; do\n"
        '    read -r c < "$p" 2>/dev/null || continue\n'
        '    case "$c" in cron|crond) echo cron; exit 0;; esac\n  done\nfi\necho loop\n'
    )
    return Probe(Command("scheduler", script, timeout=limits.PEEK), lambda r: r.text.strip() or LOOP)


PREFIX = "fleetrecover-r_"
"""The prefix of scheduled snapshots, followed by an RFC 3339 time. Retention touches no other files."""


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
        client_command, image = join(["env", *filled, "etcdctl"]), "true"
    elif cli == pods.CLI:
        client_command = join(pods.build_pod_exec_argv(pods.OWN, [], [*filled, "etcdctl"]))
        manifest = quote(f"{pods.MANIFESTS}/{pods.manifest_file_name(container)}")
        image = f"sed -n 's|^[ -]*image: *[^[:alnum:]]*\\([[:alnum:]./:@_-]*\\).*|\\1|p' {manifest}"
    else:
        image = '"$cli" inspect --type container -f "{{.Config.Image}}" "$container"'
        client_command = f'"$cli" exec {given} "$container" etcdctl'
    if ctl.logs_in:
        client_command = f'ETCDCTL_USER=$(cat "$home/login") {client_command} --dial-timeout={limits.ETCD_LOGIN:g}s'
    functions = (
        define_shell_function("ctl", f'{client_command} "$@"') + define_shell_function("etcd_image", image) + FREE_KIB
    )
    functions += define_shell_function("flush", flush_file('"$1"'))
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
        step=BUMP_STEP,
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
    paths: SchedulePaths, script: str, scheduler_name: str, tick: int, members: bytes = b"", login: bool = False
) -> Action:
    """Install the script, and have `scheduler_name` run it at least once a minute. It saves only when a snapshot is due."""
    lines = [
        f"mkdir -p {quote(paths.home)} {quote(paths.snapshots)}",
        f"chmod 700 {quote(paths.home)}",
        write_file(paths.script, script.encode(), 0o700),
        *([write_file(paths.members_file, members, 0o600)] if members else []),
        f"rm -f {quote(paths.login_file)}",
        *([f"""(umask 077; printf '%s' "${LOGIN}" > {quote(paths.login_file)})"""] if login else []),
        # Scheduling again accepts the cluster's current revision, so forget the highest one that was saved.
        f"[ ! -f {quote(paths.state_file)} ] || sed -i '/^most=/d;/^unbumped=/d' {quote(paths.state_file)}",
        *_remove_scheduler_entries(paths),
    ]
    if scheduler_name == SYSTEMD:
        lines += [
            *(write_file(path, text.encode(), 0o644) for path, text in build_timer_unit_files(paths, tick).items()),
            "systemctl daemon-reload",
            f"systemctl enable --now {UNIT}.timer >/dev/null",
            f"systemctl is-active {UNIT}.timer >/dev/null",
        ]
    elif scheduler_name == CRON:
        script_word = quote(paths.script).replace("%", r"\%")  # cron takes a bare one for the end of the line
        line = f"# Written by fleetrecover\n* * * * * root /bin/sh {script_word} due >/dev/null 2>&1\n"
        lines.append(write_file(f"/etc/cron.d/{UNIT}", line.encode(), 0o644))
    else:
        lines += [
            f"setsid sh {quote(paths.script)} loop </dev/null >/dev/null 2>&1 &",
            f'pid=$!; echo "$pid-$(sed -e "s/.*) //" /proc/$pid/stat | cut -d" " -f20)" > {quote(paths.pid_file)}',
        ]
    return action_with_default_umask(
        "install-schedule",
        lines,
        shown=f"write {paths.script} and have {scheduler_name} run it",
        undo="snapshot unschedule",
    )


def _remove_scheduler_entries(paths: SchedulePaths) -> list[str]:
    """Return lines that remove the previous timer, cron entry or loop. The script and the snapshots stay."""
    return [
        f"if [ -e /etc/systemd/system/{UNIT}.timer ]; then systemctl disable --now {UNIT}.timer >/dev/null 2>&1 || true;",
        f"  rm -f /etc/systemd/system/{UNIT}.timer /etc/systemd/system/{UNIT}.service; systemctl daemon-reload || true; fi",
        f"rm -f /etc/cron.d/{UNIT}",
        f'other=$(cat {quote(paths.pid_file)} 2>/dev/null) || other=""',
        f'if {_LOOP_LIVES}; then kill "${{other%%-*}}"; fi',
        f"rm -f {quote(paths.pid_file)}",
    ]


def remove_schedule(paths: SchedulePaths) -> Action:
    """Remove the schedule. The snapshots stay."""
    lines = [
        *_remove_scheduler_entries(paths),
        f"rm -f {quote(paths.script)} {quote(paths.members_file)} {quote(paths.login_file)}",
    ]
    return action_with_default_umask(
        "remove-schedule", lines, undo="snapshot schedule", shown=f"remove {paths.script} and what runs it"
    )


@dataclass(frozen=True)
class ScheduleStatus:
    """A node's schedule. Times are in seconds since the epoch, and `means` is "" if no scheduler runs it.

    `revision` is etcd's revision at the last attempt, and `most` the highest ever saved, moved along by bumps. Both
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


def read_schedule_status(paths: SchedulePaths) -> Probe[ScheduleStatus]:
    """Read a node's schedule and its last result."""
    script = (
        f"date +clock=%s\ns={quote(paths.script)}\n"
        '[ -f "$s" ] && { echo installed=1; '
        # A script of 0.1.0 has `every=1; keep=2; for=3`.
        "sed -n 's/^cli=.* every=\\([0-9]*\\);* keep=\\([0-9]*\\);* [a-z_]*=\\([0-9]*\\).*/"
        'every=\\1\\nkeep=\\2\\nfor=\\3/p\' "$s"; }\n'
        f"[ -e /etc/systemd/system/{UNIT}.timer ] && systemctl is-active {UNIT}.timer >/dev/null 2>&1 && echo means=systemd\n"
        f"[ -e /etc/cron.d/{UNIT} ] && echo means=cron\n"
        f"other=$(cat {quote(paths.pid_file)} 2>/dev/null)\n"
        f"{_LOOP_LIVES} && echo means=loop\n"
        f"cat {quote(paths.state_file)} 2>/dev/null; true\n"
    )
    return Probe(Command("schedule-status", script, timeout=limits.PEEK), lambda r: _parse_schedule_status(r.text))


def _parse_schedule_status(text: str) -> ScheduleStatus:
    found: dict[str, str] = {}
    for line in text.splitlines():
        key, __, value = line.partition("=")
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
        keep_for=parse_count("for"),
        last=parse_count("last") or None,
        outcome=found.get("outcome", ""),
        message=found.get("message", ""),
        good=parse_count("good") or None,
        name=found.get("name", ""),
        failures=parse_count("failures"),
        clock=parse_count("clock"),
        revision=parse_count("revision"),
        most=parse_count("most"),
    )
