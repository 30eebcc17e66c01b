"""Remote commands that install, inspect and remove the snapshot schedule."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.commands import pods
from fleetrecover.commands.base import Action, Probe, snapshot_action
from fleetrecover.commands.etcdctl import LOGIN, Etcdctl
from fleetrecover.commands.restore import ON_HOST
from fleetrecover.commands.shell import join, quote, write_file
from fleetrecover.commands.space import free_kib
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.util.parsing import whole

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
    def state(self) -> str:
        """The result of the last attempt, as `key=value` lines."""
        return posixpath.join(self.home, "state")

    @property
    def members(self) -> str:
        """The members' definitions, which the script copies next to each snapshot."""
        return posixpath.join(self.home, "members.json")

    @property
    def login(self) -> str:
        """etcd's user and password for the script, if it needs them."""
        return posixpath.join(self.home, "login")

    @property
    def pid(self) -> str:
        """The number and start time of the loop's process, where there is neither systemd nor cron."""
        return posixpath.join(self.home, "loop.pid")


def scheduler(cli: str) -> Probe[str]:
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


_SCRIPT = (
    r"""#!/bin/sh
# Written by fleetrecover; changes are lost. Takes a snapshot of this node's etcd and keeps the newest ones.
# What it never does: remove a snapshot unless a new one has just been written and checked and the cluster has quorum;
# remove a snapshot that it did not write itself; remove the one that it has just written, whatever the clock did; remove
# any while the cluster has fewer revisions than were saved before: it was wiped or restored, and these are what is left.
umask 077
cli=@CLI@; container=@CONTAINER@; every=@EVERY@; keep=@KEEP@; for=@FOR@
dir=@DIR@; home=@HOME@; inside=@INSIDE@; onhost=@ONHOST@; prefix=@PREFIX@
state=$home/state; lock=$home/lock
LC_ALL=C; export LC_ALL
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
born() { sed -e 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }
value() { sed -n "s/^$1=//p" "$state" 2>/dev/null | head -n 1; }
ctl() { @CTL@ "$@"; }

allow_for_bump() { # a bump is no write: it moves `most` along, and its undo moves `most` back
  step=@STEP@
  if [ "$((revision - most))" -gt "$((50 * step))" ]; then
    unbumped=$most; most=$((most + (revision - most + step / 2) / step * step))
  elif [ "$((most - revision))" -gt "$((50 * step))" ]; then
    if [ -n "$unbumped" ] && [ "$revision" -ge "$unbumped" ]; then most=$unbumped; fi
    unbumped=
  fi
}
note() { # outcome, message: what `fleetrecover snapshot status` shows
  good=$(value good); name=$(value name); count=$(value failures); failures=$((${count:-0} + 1))
  most=$(value most); unbumped=$(value unbumped)
  if [ "$1" = saved ]; then
    good=$now; name=$file; failures=0
    if [ -n "$revision" ] && [ -n "$most" ]; then allow_for_bump; fi
    if [ "${revision:-0}" -gt "${most:-0}" ]; then most=$revision; fi
  fi
  printf 'last=%s\noutcome=%s\nmessage=%s\ngood=%s\nname=%s\nfailures=%s\nrevision=%s\nmost=%s\nunbumped=%s\n' "$now" \
    "$1" "$2" "$good" "$name" "$failures" "$revision" "$most" "$unbumped" > "$state.new" && mv "$state.new" "$state"
}
fail() { note failed "$1"; echo "fleetrecover snapshot: $1; nothing was removed" >&2; exit 1; }

whole() { # the last 32 bytes are the SHA-256 of all before
  size=$(stat -c %s "$1") || return 1
  [ "$((size % 512))" -eq 32 ] || return 1
  [ "$(head -c $((size - 32)) "$1" | sha)" = "$(tail -c 32 "$1" | od -An -v -tx1 | tr -d ' \n')" ]
}

once() {
  now=$(date +%s)
  last=$(value last)
  if [ "$1" = due ] && [ -n "$last" ] && [ $((now - last)) -lt "$every" ] && [ "$last" -le "$now" ]; then exit 0; fi
  if ! mkdir "$lock" 2>/dev/null; then
    other=$(cat "$lock/pid" 2>/dev/null)
    if [ -n "$other" ] && [ "$(born "${other%%-*}")" = "${other##*-}" ]; then exit 0; fi
    rm -rf "$lock"; mkdir "$lock" 2>/dev/null || exit 0
  fi
  echo "$$-$(born $$)" > "$lock/pid"
  trap 'rm -rf "$lock"; rm -f "$onhost" "$onhost.part" "$dir/.$prefix.part"' EXIT
  file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  tries=0
  while [ -e "$dir/$file" ]; do # an older one has that name: a clock that went back has come to that second again
    tries=$((tries + 1)); [ "$tries" -le 5 ] || fail "there is a snapshot called $file already: the clock is not advancing"
    sleep 1; file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  done
  ctl --command-timeout=10s get health --keys-only -w fields >"$home/told" 2>"$home/said" \
    || grep -q 'permission denied' "$home/said" || fail "no quorum: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  revision=$(sed -n 's/^"Revision" : \([0-9]*\)$/\1/p' "$home/told") # none where etcd asks who we are
  size=$(stat -c %s "${onhost%/*}/member/snap/db" 2>/dev/null || echo 0)
  for d in "$dir" "${onhost%/*}"; do
    free=$("""
    + free_kib('"$d"')
    + r""")
    [ "${free:-0}" -gt $((size / 512 + 4096)) ] || fail "only $free KiB free in $d"
  done
  ctl snapshot save "$inside" >/dev/null 2>"$home/said" || fail "etcdctl: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  whole "$onhost" || fail "what etcdctl wrote has a wrong checksum"
  mv "$onhost" "$dir/.$prefix.part" && chmod 600 "$dir/.$prefix.part" || fail "cannot write to $dir"
  sync
  whole "$dir/.$prefix.part" || fail "it did not read back as it was written"
  if [ -s "$home/members.json" ]; then # the image is read now: it may have been upgraded since the schedule was installed
    image=$(@IMAGE@ 2>/dev/null) || image=
    { printf '{"image":"%s",' "$image"; tail -c +2 "$home/members.json"; } > "$dir/.$file@MEMBERS@" \
      || { rm -f "$dir/.$file@MEMBERS@"; fail "cannot write to $dir"; }
  fi
  mv "$dir/.$prefix.part" "$dir/$file" || fail "cannot write to $dir"
  sync
  note saved "$(stat -c %s "$dir/$file") bytes"
  if [ -z "$revision" ] || [ "$revision" -ge "${most:-0}" ]; then prune; fi
}

others() { # ours but for the new one, the newest first; a name or a time that is yet to come was given by a wrong clock: oldest
  ls -1 "$dir" | grep -E "^${prefix}[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:]{8}Z\$" | while read -r f; do
    [ "$f" != "$file" ] || continue
    at=$(stat -c %Y "$dir/$f" 2>/dev/null) || continue
    rank=1
    if [ "$at" -gt "$((now + 1))" ] || [ "$(printf '%s\n%s\n' "$f" "$file" | sort | tail -n 1)" = "$f" ]; then rank=0; fi
    echo "$rank $f $at"
  done | sort -r
}

prune() { # only ever after a good one, which counts as the first
  n=1
  # after a jump of the clock no age means anything: then only the number counts, until the next time
  if [ -n "$last" ] && { [ "$last" -gt "$now" ] || [ "$((now - last))" -gt "$((for + every))" ]; }; then for=0; fi
  others | while read -r rank f at; do
    n=$((n + 1))
    age=$((now - at))
    if [ "$n" -gt "$keep" ] || { [ "$for" -gt 0 ] && [ "$age" -gt "$for" ]; }; then rm -f -- "$dir/$f" "$dir/.$f@MEMBERS@"; fi
  done
}

case "${1:-now}" in
  due) once due ;;
  loop) while :; do sh "$0" due; sleep @TICK@; done ;;
  *) once now ;;
esac
"""
)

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


def schedule_script(
    cli: str, ctl: Etcdctl, container: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
) -> str:
    """The script that runs on the node. `inside` and `on_host` name the same file in etcd's data directory."""
    files = ctl.tls or ("", "", "")
    environment = [f"ETCDCTL_ENDPOINTS={ctl.endpoint}", "ETCDCTL_API=3"]
    environment += [f"ETCDCTL_{name}={path}" for name, path in zip(("CACERT", "CERT", "KEY"), files, strict=True)]
    inherited = ["ETCDCTL_USER", "ETCDCTL_PASSWORD="] if ctl.logs_in else []
    given = join([word for entry in (*environment, *inherited) for word in ("-e", entry)])
    filled = [entry for entry in environment if not entry.endswith("=")]  # an empty variable is not an absent option
    if cli == ON_HOST:
        means, image = join(["env", *filled, "etcdctl"]), "true"
    elif cli == pods.CLI:
        means = join(pods.inside(pods.OWN, [], [*filled, "etcdctl"]))
        manifest = quote(f"{pods.MANIFESTS}/{pods.file_of(container)}")
        image = f"sed -n 's|^[ -]*image: *[^[:alnum:]]*\\([[:alnum:]./:@_-]*\\).*|\\1|p' {manifest}"
    else:
        image = '"$cli" inspect --type container -f "{{.Config.Image}}" "$container"'
        means = f'"$cli" exec {given} "$container" etcdctl'
    values = {
        "@CLI@": quote(cli),
        "@CONTAINER@": quote(container),
        "@STEP@": str(BUMP_STEP),
        "@EVERY@": str(wanted.every),
        "@KEEP@": str(wanted.keep),
        "@FOR@": str(wanted.keep_for),
        "@DIR@": quote(paths.snapshots),
        "@HOME@": quote(paths.home),
        "@INSIDE@": quote(inside),
        "@ONHOST@": quote(on_host),
        "@PREFIX@": quote(PREFIX),
        "@CTL@": f'ETCDCTL_USER=$(cat "$home/login") {means} --dial-timeout={limits.ETCD_LOGIN:g}s'
        if ctl.logs_in
        else means,
        "@MEMBERS@": _MEMBERS,
        "@IMAGE@": image,
        "@TICK@": str(max(1, min(60, wanted.every))),
    }
    # all at once: a value may hold what looks like another mark
    return re.sub("|".join(values), lambda mark: values[mark[0]], _SCRIPT)


def systemd_units(paths: SchedulePaths, tick: int) -> Mapping[str, str]:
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
    paths: SchedulePaths, script: str, means: str, tick: int, members: bytes = b"", login: bool = False
) -> Action:
    """Put the script on the node and have it run: every minute it looks whether it is due, which survives any reboot."""
    lines = [
        f"mkdir -p {quote(paths.home)} {quote(paths.snapshots)}",
        f"chmod 700 {quote(paths.home)}",
        write_file(paths.script, script.encode(), 0o700),
        *([write_file(paths.members, members, 0o600)] if members else []),
        f"rm -f {quote(paths.login)}",
        *([f"""(umask 077; printf '%s' "${LOGIN}" > {quote(paths.login)})"""] if login else []),
        # whoever gives it again has seen what there is
        f"[ ! -f {quote(paths.state)} ] || sed -i '/^most=/d;/^unbumped=/d' {quote(paths.state)}",
        *_remove_means(paths),
    ]
    if means == SYSTEMD:
        lines += [
            *(write_file(path, text.encode(), 0o644) for path, text in systemd_units(paths, tick).items()),
            "systemctl daemon-reload",
            f"systemctl enable --now {UNIT}.timer >/dev/null 2>&1",
            f"systemctl is-active {UNIT}.timer >/dev/null",
        ]
    elif means == CRON:
        script_word = quote(paths.script).replace("%", r"\%")  # cron takes a bare one for the end of the line
        line = f"# Written by fleetrecover\n* * * * * root /bin/sh {script_word} due >/dev/null 2>&1\n"
        lines.append(write_file(f"/etc/cron.d/{UNIT}", line.encode(), 0o644))
    else:
        lines += [
            f"setsid sh {quote(paths.script)} loop </dev/null >/dev/null 2>&1 &",
            f'pid=$!; echo "$pid-$(sed -e "s/.*) //" /proc/$pid/stat | cut -d" " -f20)" > {quote(paths.pid)}',
        ]
    return snapshot_action(
        "install-schedule", lines, shown=f"write {paths.script} and have {means} run it", undo="snapshot unschedule"
    )


def _remove_means(paths: SchedulePaths) -> list[str]:
    """Return lines that remove the previous timer, cron entry or loop. The script and the snapshots stay."""
    return [
        f"if [ -e /etc/systemd/system/{UNIT}.timer ]; then systemctl disable --now {UNIT}.timer >/dev/null 2>&1 || true;",
        f"  rm -f /etc/systemd/system/{UNIT}.timer /etc/systemd/system/{UNIT}.service; systemctl daemon-reload || true; fi",
        f"rm -f /etc/cron.d/{UNIT}",
        f'other=$(cat {quote(paths.pid)} 2>/dev/null) || other=""',
        f'if {_LOOP_LIVES}; then kill "${{other%%-*}}"; fi',
        f"rm -f {quote(paths.pid)}",
    ]


def remove_schedule(paths: SchedulePaths) -> Action:
    """Take the schedule away. The snapshots stay."""
    lines = [*_remove_means(paths), f"rm -f {quote(paths.script)} {quote(paths.members)} {quote(paths.login)}"]
    return snapshot_action(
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


def schedule_status(paths: SchedulePaths) -> Probe[ScheduleStatus]:
    """Read a node's schedule and its last result."""
    script = (
        f"date +clock=%s\ns={quote(paths.script)}\n"
        '[ -f "$s" ] && { echo installed=1; '
        "sed -n 's/^cli=.*every=\\([0-9]*\\); keep=\\([0-9]*\\); for=\\([0-9]*\\).*/every=\\1\\nkeep=\\2\\nfor=\\3/p' \"$s\"; }\n"
        f"[ -e /etc/systemd/system/{UNIT}.timer ] && systemctl is-active {UNIT}.timer >/dev/null 2>&1 && echo means=systemd\n"
        f"[ -e /etc/cron.d/{UNIT} ] && echo means=cron\n"
        f"other=$(cat {quote(paths.pid)} 2>/dev/null)\n"
        f"{_LOOP_LIVES} && echo means=loop\n"
        f"cat {quote(paths.state)} 2>/dev/null; true\n"
    )
    return Probe(Command("schedule-status", script, timeout=limits.PEEK), lambda r: _status(r.text))


def _status(text: str) -> ScheduleStatus:
    found: dict[str, str] = {}
    for line in text.splitlines():
        key, __, value = line.partition("=")
        found.setdefault(key, value)

    def number(key: str) -> int:
        try:
            return whole(found.get(key) or "0")
        except ValueError as error:
            raise FormatError(
                _("{key}={found!r} is not a number", key=key, found=found[key]), source="schedule"
            ) from error

    return ScheduleStatus(
        installed="installed" in found,
        means=found.get("means", ""),
        every=number("every"),
        keep=number("keep"),
        keep_for=number("for"),
        last=number("last") or None,
        outcome=found.get("outcome", ""),
        message=found.get("message", ""),
        good=number("good") or None,
        name=found.get("name", ""),
        failures=number("failures"),
        clock=number("clock"),
        revision=number("revision"),
        most=number("most"),
    )
