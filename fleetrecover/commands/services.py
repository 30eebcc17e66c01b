"""PURE: an etcd that systemd runs: how a service is looked at, set aside, lent to a definition of ours, and given back.

The node's own unit is never written to. What a run needs of it lies beside it:

- HELD, a drop-in that keeps it from starting, whoever asks (a person, its Restart=, a boot). It lasts;
- LENT, a drop-in by which the same unit starts an etcd of ours for a while, with its user, limits and all else that the unit
  says: a joiner's, with another environment. It lies in /run where that etcd is not to come back after a reboot;
- a directory of RECORDS for each etcd of ours, and for each unit that is set aside: `name`, `run`, `role`, `policy`,
  `definition`, `env` (the variables, for root alone) and `lent` (the drop-in's text).

k3s and RKE2 have an etcd of their own inside (`inner`): k3s in its one process, RKE2 in a container that goes on when its
service is stopped. Both write its settings into a file at each start. Their service is held and started as any other; what we
run of the data ourselves is run by an etcd that was put on the host beside it.

An etcd's id is its unit's name, and of those that we have made `UNIT+RANDOM`. Which of them a unit runs is told by the variable
MARK of its process. A copy in quarantine has a unit of its own, in /run, with a network of its own.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence

from fleetrecover import limits
from fleetrecover.commands import wal_dir
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.restore import Dependent
from fleetrecover.commands.shell import quote, synced
from fleetrecover.commands.units import DOES_NOT_START, RUNS_ON, SETTINGS
from fleetrecover.model import Command, Result

RECORDS = "/var/lib/fleetrecover/services"
VOLATILE = "/run/systemd/system"
HELD, LENT = "60-fleetrecover-held.conf", "70-fleetrecover.conf"
MARK = "FLEETRECOVER_INSTANCE"
"""The variable of a process that tells which of ours its unit runs."""
OPENED = "opened"
"""A record's list of directories that the service's user may pass through (not list) until the copy in quarantine is removed."""
PROPERTIES = (
    *("Id", "LoadState", "ActiveState", "SubState", "UnitFileState", "Type", "MainPID", "ExecStart", "Environment"),
    *("EnvironmentFiles", "User", "Group", "WorkingDirectory", "ExecMainStatus", "Result"),
    *("ExecMainStartTimestamp", "ExecMainExitTimestamp", "StateChangeTimestamp"),
)

LIBRARY = f"""
export LC_ALL=C
r={RECORDS} s={SETTINGS} v={VOLATILE}
said() {{ systemctl show -p "$2" -- "$1" 2>/dev/null | sed -n "s/^$2=//p"; }}
there() {{ [ "$(said "$1" LoadState)" = loaded ]; }}
# which of its etcds a unit would start: an id, or nothing where it is held
now() {{
  for f in "$v/$1.d/{LENT}" "$s/$1.d/{LENT}"; do
    if [ -f "$f" ]; then sed -n '1s/^# fleetrecover \\([^ ]*\\).*/\\1/p' "$f"; return; fi
  done
  [ -f "$s/$1.d/{HELD}" ] || echo "$1"
}}
# whether a unit is k3s's or RKE2's server: sets `own` to which
inner() {{
  case $(said "$1" ExecStart) in */k3s' server '*) own=k3s ;; */rke2' server '*) own=rke2 ;; *) return 1 ;; esac
}}
# the etcd of RKE2's container, which outlives its service; one in another network namespace is a workload's
left() {{
  inner "$1" && [ "$own" = rke2 ] || return 0
  for q in $(pgrep -x etcd); do
    net=$(readlink "/proc/$q/ns/net") && host=$(readlink /proc/1/ns/net) && [ "$net" != "$host" ] && continue
    if tr '\\000' '\\n' <"/proc/$q/cmdline" 2>/dev/null | grep -qx -e '--config-file=/.*/server/db/etcd/config'; then
      echo "$q"
    fi
  done
}}
runs() {{
  p=$(said "${{1%%+*}}" MainPID)
  if [ "${{p:-0}}" = 0 ]; then [ -n "$(left "$1")" ]; return; fi
  m=$(tr '\\000' '\\n' <"/proc/$p/environ" 2>/dev/null | sed -n 's/^{MARK}=//p')
  [ "${{m:-${{1%%+*}}}}" = "$1" ]
}}
status() {{
  if runs "$1"; then echo running
  elif [ "$(said "${{1%%+*}}" SubState)" = auto-restart ] && [ "$(now "${{1%%+*}}")" = "$1" ]; then echo restarting
  else echo exited; fi
}}
policy() {{
  if [ -f "$r/$1/policy" ]; then cat "$r/$1/policy"
  elif [ "$(now "$1")" != "$1" ]; then echo no
  else case $(said "$1" UnitFileState) in disabled|masked*|linked*|bad|'') echo no ;; *) echo always ;; esac; fi
}}
name() {{ cat "$r/$1/name" 2>/dev/null || echo "${{1%.service}}"; }}
# the id of the one with that name
named() {{
  for d in "$r"/*; do
    if [ -f "$d/name" ] && [ "$(cat "$d/name")" = "$1" ]; then echo "${{d##*/}}"; return; fi
  done
  if [ ! -e "$r/$1.service" ] && there "$1.service"; then echo "$1.service"; fi
}}
"""
"""What every script here knows. `systemctl show --value` came only with systemd 230."""

CHANGES = f"""
reload() {{ systemctl daemon-reload; }}
hold() {{
  (
    umask 022
    mkdir -p "$s/$1.d"
    cat >"$s/$1.d/{HELD}.new" <<'END'
# fleetrecover keeps this unit from starting while a run is under way, and where it has set it aside.
# To let it start: fleetrecover undo; or remove this file, then: systemctl daemon-reload
[Unit]
AssertPathExists=/set-aside-by-fleetrecover
END
  )
  mv -f "$s/$1.d/{HELD}.new" "$s/$1.d/{HELD}"
  sync -f "$s/$1.d" 2>/dev/null || sync
}}
take_back() {{
  rm -f "$v/$1.d/{LENT}" "$s/$1.d/{LENT}"
  rmdir "$v/$1.d" 2>/dev/null || true
}}
free() {{
  take_back "$1"
  rm -f "$s/$1.d/{HELD}"
  rmdir "$s/$1.d" 2>/dev/null || true
}}
halt() {{
  if there "$1"; then systemctl stop -- "$1"; fi
  case $(said "$1" ActiveState) in inactive|failed|'') ;; *) exit {RUNS_ON} ;; esac
  n=0
  # nobody starts it again: who does has ended with the service
  while rest=$(left "$1"); [ -n "$rest" ]; do
    [ "$n" -le {limits.STOP_GRACE * 5 + 25} ] || exit {RUNS_ON}
    # shellcheck disable=SC2086  # several numbers
    case $n in 0) kill $rest ;; {limits.STOP_GRACE * 5}) kill -KILL $rest ;; esac
    n=$((n + 1))
    sleep 0.2
  done
}}
begin() {{
  systemctl reset-failed -- "$1" 2>/dev/null || true
  verb=start
  [ "$(said "$1" SubState)" != auto-restart ] || verb=restart
  # it is up for systemd when it serves, which may take the others
  systemctl "$verb" --no-block -- "$1"
  n=0
  # one that ends at once is started again, or has failed: whoever waits for it is told by its state
  until p=$(said "$1" MainPID); [ "${{p:-0}}" != 0 ] || case $(said "$1" SubState) in auto-restart|failed) ;; *) false ;; esac; do
    n=$((n + 1)); [ "$n" -le 100 ] || exit {DOES_NOT_START}
    sleep 0.1
  done
}}
passage() {{
  [ -f "$r/$1/{OPENED}" ] || return 0
  while IFS= read -r path; do [ ! -d "$path" ] || chmod "$2" "$path"; done <"$r/$1/{OPENED}"
}}
# have its unit start that one
lend() {{
  u=${{1%%+*}}
  case $u in "$1") free "$u"; reload; return ;; esac
  [ ! -e "$r/$1/alone" ] || {{ passage "$1" go+x; cp "$r/$1/lent" "$v/$u"; reload; return; }}
  if [ "$(cat "$r/$1/policy")" = no ]; then t=$v; hold "$u"; else t=$s; fi
  take_back "$u"
  (umask 022; mkdir -p "$t/$u.d"; cat "$r/$1/lent" >"$t/$u.d/{LENT}.new")
  mv -f "$t/$u.d/{LENT}.new" "$t/$u.d/{LENT}"
  [ "$t" = "$v" ] || rm -f "$s/$u.d/{HELD}"
  reload
  [ "$t" = "$v" ] || [ "$(said "$u" UnitFileState)" != disabled ] || systemctl enable -- "$u" 2>/dev/null
}}
# call the one with that id so, unless another one is called so
call() {{
  holder=$(named "$2")
  [ -z "$holder" ] || [ "$holder" = "$1" ] || exit {NAME_TAKEN}
  if [ "$1" = "$2.service" ]; then rm -rf -- "$r/$1"; return; fi
  mkdir -p "$r/$1"
  printf '%s\\n' "$2" >"$r/$1/name.new"
  mv -f "$r/$1/name.new" "$r/$1/name"
}}
# stop one of ours, and leave nothing of it
drop() {{
  u=${{1%%+*}}
  if [ -e "$r/$1/alone" ]; then
    halt "$u"; rm -f "$v/$u"; passage "$1" go-x
  elif [ "$(now "$u")" = "$1" ]; then
    hold "$u"; take_back "$u"; reload; halt "$u"
  fi
  if [ -e "$r/$u/made" ] && [ "$(cat "$r/$u/made")" = "$1" ]; then
    free "$u"; rm -f "$s/$u" "$s"/*.wants/"$u"; rm -rf -- "${{r:?}}/$u"
  fi
  rm -rf -- "${{r:?}}/$1"
  reload
  systemctl reset-failed -- "$u" 2>/dev/null || true
}}
"""


def _action(name: str, *lines: str, timeout: float = limits.CONTAINER, undo: str = "", shown: str = "") -> Action:
    library = [*LIBRARY.strip().split("\n"), *CHANGES.strip().split("\n")]
    return Action.of(name, [*library, *lines], timeout=timeout, undo=undo, shown=shown or "\n".join(lines))


# --- looks ---

_DESCRIBE = """
packed() { base64 | tr -d '\\n'; echo; }
describe() {
  systemctl show @PROPERTIES@ -- "$1" 2>/dev/null | grep -v '^$'
  p=$(said "$1" MainPID)
  program=$(said "$1" ExecStart | sed -n '1s/^{ path=\\([^ ;]*\\) .*/\\1/p')
  if inner "$1"; then
    echo "distribution=$own"
    echo "inner=${home:-/var/lib/rancher/$own/server/db/etcd}/config"
    for q in $(left "$1"); do
      tr '\\000' '\\n' <"/proc/$q/cmdline" | sed -n 's|^--config-file=\\(.*\\)/db/etcd/config$|running=\\1|p'
    done 2>/dev/null
    find "/proc/${p:-0}/fd" -lname '*/server/db/etcd/member/snap/db' -exec readlink {} ';' 2>/dev/null |
      sed 's|\\(.*\\)/db/etcd/member/snap/db$|running=\\1|'
    program=$(command -v etcd || echo /usr/local/bin/etcd)
    echo "program=$program"
    printf 'addresses='
    ip -o addr show scope global | awk '{ sub("/.*", "", $4); printf "%s ", $4 } END { print "" }'
  elif [ "${p:-0}" != 0 ]; then
    printf 'cmdline='; packed 2>/dev/null <"/proc/$p/cmdline" || echo
    printf 'environ='; packed 2>/dev/null <"/proc/$p/environ" || echo
    exe=$(readlink "/proc/$p/exe" 2>/dev/null) && program=$exe && echo "exe=$exe"
  fi
  said "$1" EnvironmentFiles | sed 's/ (ignore_errors=[a-z]*)$//' | while read -r file; do
    if [ -r "$file" ]; then printf 'file=%s ' "$file"; head -c 262144 "$file" | packed; fi
  done
  printf 'settings='
  { said "$1" FragmentPath; said "$1" DropInPaths | tr ' ' '\\n' | grep -v -e '-fleetrecover' -e '/50-fleetrecover'; } |
    while read -r file; do if [ -r "$file" ]; then cat "$file"; echo; fi; done | head -c 65536 | packed
  if [ "$(head -c 4 "$program" 2>/dev/null | tail -c 3)" = ELF ]; then
    # a shell around it becomes etcd when it runs
    case $program in */etcd) ;; *) program=$(command -v etcd || echo "$program") ;; esac
    echo "program=$program"
    echo "version=$(env -i "$program" --version 2>/dev/null | sed -n 's/^etcd Version: //p')"
  fi
}
""".replace("@PROPERTIES@", " ".join(f"-p {name}" for name in PROPERTIES))


def version() -> Probe[str]:
    """The version of the systemd that runs; fails where it does not answer, or where there is no etcdctl beside an etcd."""
    script = f"""{LIBRARY}
command -v systemctl >/dev/null 2>&1 || {{ echo 'systemctl: not found' >&2; exit 1; }}
{FIND}
if command -v etcd >/dev/null 2>&1; then
  {HAVE}
elif [ -n "$({INNER})" ]; then
  echo 'etcd and etcdctl: not found on this host, and k3s and RKE2 have theirs inside' >&2
  exit 127
fi
v=$(systemctl show -p Version) || exit 1
printf '%s\\n' "$v" | sed 's/^Version=//'
"""
    return Probe(Command("systemd-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


FIND = "PATH=$PATH:/usr/local/bin:/usr/bin:/opt/bin:/usr/local/sbin:/usr/sbin"
"""A login without a profile may not have all of it."""
INNER = """for o in k3s rke2; do if [ -d "/var/lib/rancher/$o/server/db/etcd" ]; then echo "$o"; fi; done"""
"""The distributions that have their etcd's data on the host, where they have it if nothing else is said."""
HAVE = "command -v etcdctl >/dev/null 2>&1 || { echo 'etcdctl: not found on this host' >&2; exit 127; }"


def listing(name: str) -> Probe[tuple[str, ...]]:
    """Every service that may be an etcd, or is ours: a text each, of lines KEY=VALUE.

    `name` is the one expected. If that is an alias, the unit that it stands for has the line `alias=NAME`.
    """
    script = f"""{LIBRARY}{_DESCRIBE}
home=
systemctl show -p Version >/dev/null || exit 1
units=$( {{ echo {quote(name)}.service
    {INNER} | sed -e 's/^rke2$/rke2-server/' -e 's/$/.service/'
    systemctl list-unit-files --no-legend --no-pager --type=service '*etcd*'
    systemctl list-units --all --plain --no-legend --no-pager --type=service '*etcd*'
    # whatever it is called, by the control group of what runs
    for p in $(pgrep -x etcd); do
      sed -n 's/^[0-9]*:[a-z=]*:.*\\/\\([^/]*\\.service\\)$/\\1/p' "/proc/$p/cgroup" 2>/dev/null || true
    done
  }} 2>/dev/null | awk '{{ print $1 }}' | grep '^[A-Za-z0-9:_.\\\\@-]*\\.service$' | grep -v '@\\.service$' | sort -u |
  head -n 100)
# an alias is the same unit under another name
units=$(for u in $units; do id=$(said "$u" Id); echo "${{id:-$u}}"; done | sort -u)
meant=$(said {quote(name)}.service Id)
for u in $units; do
  there "$u" || continue
  [ ! -e "$r/$u/gone" ] && [ ! -e "$r/$u/made" ] || continue
  case $u in *-fleetrecover-*) continue ;; esac
  [ ! -f "$v/$u" ] || ! grep -q '^# fleetrecover ' "$v/$u" || continue
  echo "instance=$u"
  printf 'name=%s\\nstatus=%s\\npolicy=%s\\n' "$(name "$u")" "$(status "$u")" "$(policy "$u")"
  if [ "$u" = "$meant" ] && [ "$u" != {quote(name)}.service ]; then echo alias={quote(name)}; fi
  describe "$u"
done
for d in "$r"/*+*; do
  [ -f "$d/definition" ] || continue
  i=${{d##*/}}
  echo "instance=$i"
  printf 'name=%s\\nstatus=%s\\npolicy=%s\\n' "$(name "$i")" "$(status "$i")" "$(policy "$i")"
  printf 'created=%s\\ndefinition=%s\\n' "$(cat "$d/created")" "$(base64 <"$d/definition" | tr -d '\\n')"
  systemctl show -p ExecMainStatus -p ExecMainStartTimestamp -p ExecMainExitTimestamp -- "${{i%%+*}}" 2>/dev/null | grep -v '^$'
done
true
"""

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(part for part in result.text.split("instance=")[1:] if part.strip())

    return Probe(Command("services", script, timeout=limits.LISTING), parse)


def state(name: str) -> Probe[tuple[str, str, str] | None]:
    """Id, status and maker (a run, or empty) of the one with that name; None where there is none."""
    script = f"""{LIBRARY}
i=$(named {quote(name)})
[ -n "$i" ] || exit 0
printf '%s\\n%s\\n%s\\n' "$i" "$(status "$i")" "$(cat "$r/$i/run" 2>/dev/null)"
"""

    def parse(result: Result) -> tuple[str, str, str] | None:
        lines = [*result.text.split("\n"), "", "", ""]
        return (lines[0], lines[1], lines[2]) if lines[0] else None

    return Probe(Command("service-state", script, timeout=limits.ENGINE), parse)


def logs(name: str, lines: int) -> Probe[str]:
    """The last lines that its unit has written to the journal."""
    script = f"""{LIBRARY}
i=$(named {quote(name)})
[ -n "$i" ] || exit 0
journalctl --no-pager --quiet --output=cat --lines={lines} --unit="${{i%%+*}}" 2>&1 || true
"""
    return Probe(Command("service-logs", script, timeout=limits.PEEK), lambda r: r.text)


INSIDE = f"""r={RECORDS}
{FIND}
{HAVE}
for d in "$r"/*+*; do
  [ -e "$d/alone" ] || continue
  i=${{d##*/}}
  [ "$i" = "$0" ] || [ "$(cat "$d/name")" = "$0" ] || continue
  p=$(systemctl show -p MainPID -- "${{i%%+*}}" | sed 's/^MainPID=//')
  exec nsenter -n -t "$p" env "$@"
done
exec env "$@"
"""
"""Runs variables and words in the network of the one whose id or name is $0: the host's, but for a copy in quarantine."""


def quiet(data: str, wal: str) -> list[str]:
    """Lines that exit with STILL_RUNNING where a process has a file open below `data`, or `wal` where one is given.

    One that was deleted under it counts: what writes there writes again.
    """
    lines = []
    for path in (data, wal) if wal else (data,):
        lines += [
            f"data=$(readlink -f {quote(path)} 2>/dev/null) || data={quote(path)}",
            "like=$(printf '%s' \"$data\" | sed 's/[][*?\\\\]/\\\\&/g')",
            'if find /proc/[0-9]*/fd -maxdepth 1 -lname "$like/*" 2>/dev/null | grep -q .; then',
            f"  exit {STILL_RUNNING}",
            "fi",
        ]
    return lines


# --- what lives by etcd ---


def neighbours(names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
    """Those of them that are services of the host, and how they are."""
    listed = " ".join(map(quote, names))
    script = f"""{LIBRARY}
for n in {listed}; do
  u=$n.service
  there "$u" || continue
  case $(said "$u" ActiveState) in active|reloading) w=running ;; activating) w=restarting ;; *) w=exited ;; esac
  at=$(said "$u" ExecMainStartTimestampMonotonic)
  printf '%s %s %s %s %s 0\\n' "$n" "$u" "$w" "$(policy "$u")" "${{at:-0}}"
done
true
"""

    def parse(result: Result) -> tuple[Dependent, ...]:
        rows = [line.split() for line in result.text.splitlines()]
        return tuple(Dependent(row[0], row[1], row[2], row[3], row[4], 0) for row in rows if len(row) == 6)

    return Probe(Command("neighbours", script if names else "true\n", timeout=limits.LISTING), parse)


def stop_neighbours(paths: RunPaths, names: Sequence[str]) -> Action:
    """Stop them in order, and note down which of them ran, before the first is stopped."""
    target = quote(paths.at("stopped"))
    return _action(
        "stop-neighbours",
        f"touch {target}",
        f"for n in {' '.join(map(quote, names))}; do",
        '  case $(said "$n.service" ActiveState) in active|reloading|activating) ;; *) continue ;; esac',
        f'  grep -qxF "$n" {target} || {{ echo "$n" >>{target}; {synced(paths.root)}; }}',
        '  systemctl stop -- "$n.service"',
        "done",
        timeout=limits.NEIGHBOUR + limits.NEIGHBOUR * len(names),
        undo=f"systemctl start {' '.join(names)}",
        shown=f"systemctl stop {' '.join(names)}, those that run",
    )


def start_neighbours(names: Sequence[str]) -> Action:
    """Start them again, one after another."""
    return _action(
        "start-neighbours",
        *(f"systemctl start -- {quote(name)}.service" for name in names),
        timeout=limits.NEIGHBOUR + limits.NEIGHBOUR * len(names),
        undo="they are stopped again",
    )


# --- changes ---


def record(paths: RunPaths, ids: Sequence[str], data: str) -> Action:
    """Write down what they were, in the shape of `inspect`, once, and whether there is data."""
    one = (
        '{"Id":"%s","Name":"/%s","State":{"Status":"%s"},"HostConfig":{"RestartPolicy":{"Name":"%s"}},'
        '"Config":{"Hostname":"%s"},"Service":"%s"}'
    )
    target, there = quote(paths.containers), wal_dir.data_there(paths, f"{data}/member")
    each = f"""  printf '%s{one}' "$c" "$i" "$(name "$i")" "$(status "$i")" "$(policy "$i")" "$(uname -n)" "$(about "$i")"; c=,"""
    made = 'if [ -f "$r/$1/definition" ]; then printf definition=; packed <"$r/$1/definition"; else describe "$1"; fi'
    return _action(
        "record-containers",
        f"[ ! -s {target} ] || exit 0",
        f"home={quote(data)}",
        *_DESCRIBE.strip().split("\n"),
        f"about() {{ (set +e; {made}) | packed | tr -d '\\n'; }}",
        f"{{ c=; printf '['; for i in {' '.join(map(quote, ids))}; do",
        each,
        f"done; echo ']'; }} >{target}.new",
        f"if {there}; then rm -f {quote(paths.no_data)}; else : >{quote(paths.no_data)}; fi",
        f"mv {target}.new {target}",
        synced(paths.root),
        undo="nothing to take back",
        shown=f"write down what {', '.join(ids) or 'none'} was to {paths.containers}",
    )


def fence(identity: str, name: str, keep_as: str) -> Action:
    """Keep one from starting, whoever asks, and stop it gently."""
    unit = identity.partition("+")[0]
    return _action(
        "fence",
        f"i={quote(identity)} u={quote(unit)}",
        f'call "$i" {quote(keep_as)}',
        # another one may have been lent the unit since
        'case $(now "$u") in "$i"|"") hold "$u"; take_back "$u"; reload; halt "$u" ;; esac',
        undo=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload; systemctl start {unit}, where it ran",
        shown=f"write {SETTINGS}/{unit}.d/{HELD}: AssertPathExists=…; systemctl daemon-reload; systemctl stop {unit}",
    )


def start_own(identity: str, name: str, *, start: bool = True, held: bool = False, data: str = "") -> Action:
    """Give one its unit and its name back, and start it. `held`: it must not start by itself, after a boot neither.

    A removed member leaves a tombstone in `data`. It is renamed, since k3s and RKE2 would move the data away and rejoin.
    """
    unit, stone = identity.partition("+")[0], quote(f"{data}/tombstone")
    there = f'[ -e {stone} ] && [ -d {quote(f"{data}/member/wal")} ] && inner "${{i%%+*}}"'
    return _action(
        "start" if start else "put-container-back",
        f"i={quote(identity)}",
        f'call "$i" {quote(name)}',
        *([f"if {there}; then mv {stone} {stone}.was; fi"] if data else []),
        'if [ "$(now "${i%%+*}")" != "$i" ]; then lend "$i"; fi',
        *(['runs "$i" || begin "${i%%+*}"'] if start else []),
        *(['if [ "$(policy "$i")" != no ]; then hold "${i%%+*}"; reload; fi'] if held else []),
        undo="it is stopped and set aside again",
        shown=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload" + (f"; systemctl start {unit}" * start),
    )


def by_name(verb: str, name: str) -> Action:
    """Start, stop or restart the one with that name."""
    lines = {
        "start": ['runs "$i" || { [ "$(now "$u")" = "$i" ] || lend "$i"; begin "$u"; }'],
        "stop": ['if [ "$(now "$u")" = "$i" ] || runs "$i"; then halt "$u"; fi'],
        "restart": ['halt "$u"', 'begin "$u"'],
    }
    find = [f"i=$(named {quote(name)})", f'[ -n "$i" ] || {{ echo "there is no service {name}" >&2; exit 1; }}']
    return _action(verb, *find, "u=${i%%+*}", *lines[verb], shown=f"systemctl {verb} {quote(name)}")


def rename(identity: str, was: str, name: str) -> Action:
    """Call one by its own name again; it may run."""
    shown = f"note that {identity} is {name} again, was {was}"
    return _action("give-name-back", f"call {quote(identity)} {quote(name)}", undo=f"it is {was} again", shown=shown)


def autostart(name: str, policy: str) -> Action:
    """Let one start at boot, or not."""
    verb = "disable" if policy in ("no", "") else "enable"
    wanted = "enabled" if verb == "disable" else "disabled"
    return _action(
        "restart-policy",
        f"i=$(named {quote(name)}); u=${{i%%+*}}",
        f'if [ "$i" != "$u" ]; then echo {quote(policy)} >"$r/$i/policy"; fi',
        # what it runs goes on meanwhile
        'lend "$i"',
        f'if [ "$(said "$u" UnitFileState)" = {wanted} ]; then systemctl {verb} -- "$u" 2>/dev/null; fi',
        shown=f"systemctl {verb} {quote(name)}",
    )


def remove(name: str, run: str) -> Action:
    """Stop and remove one that this run has made."""
    return _action(
        "remove-container",
        f"i=$(named {quote(name)})",
        '[ -n "$i" ] || exit 0',
        f'[ "$(cat "$r/$i/run" 2>/dev/null)" = {quote(run)} ] || exit {NAME_TAKEN}',
        'drop "$i"',
        undo="it was ours, and is made again when needed",
        shown=f"systemctl stop {quote(name)}; remove what run {run} has written for it",
    )


def remove_kept(identity: str, name: str) -> Action:
    """Forget one that a run set aside. The node's own unit stays as a file, and stays held, unless another etcd has it."""
    return _action(
        "remove-kept-container",
        f"i={quote(identity)}",
        f'[ -e "$r/$i/name" ] && [ "$(cat "$r/$i/name")" = {quote(name)} ] || exit 0',
        f'! runs "$i" || exit {STILL_RUNNING}',
        'case $i in *+*) drop "$i" ;; *) : >"$r/$i/gone"; rm -f "$r/$i/name" ;; esac',
        shown=f"forget {name}: {identity} stays held",
    )


def remove_trials(keep_root: str) -> Action:
    """Remove every trial's service and copy."""
    return _action(
        "trial-remove",
        'for d in "$r"/*+*; do',
        '  case $(cat "$d/run" 2>/dev/null) in trial-*) drop "${d##*/}" ;; esac',
        "done",
        f"rm -rf -- {quote(keep_root)}/trial-*",
        timeout=limits.REMOVE,
        undo="they were copies of ours",
    )


def launch(name: str, *, files: dict[str, str], alone: bool, unit: str, shown: str) -> Action:
    """Make and start an etcd of ours: `files` are those of its record, in which @ID@ stands for its id.

    `alone`: it has a unit of its own, for a while. `unit`: the text of one for a host that has none of that name. What is in the
    files comes to the node over the script's own standard input.
    """
    service = f"{name}.service"
    writes = [f'printf %s {quote(text)} | sed "s|@ID@|$i|g" >"$r/$i/{file}"' for file, text in files.items()]
    made = [
        f"if ! there {quote(service)}; then",
        f'  mkdir -p "$r"/{quote(service)}; echo "$i" >"$r"/{quote(service)}/made',
        f'  (umask 022; printf %s {quote(unit)} >"$s"/{quote(service)})',
        "fi",
    ]
    return _action(
        f"run {name}",
        f'[ -z "$(named {quote(name)})" ] || exit {NAME_TAKEN}',
        f"i={quote(service)}+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')",
        'mkdir -p "$r/$i"',
        *writes,
        'date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$r/$i/created"',
        synced(RECORDS),
        *([': >"$r/$i/alone"', 'mkdir -p "$v"'] if alone else made),
        'lend "$i"',
        'begin "${i%%+*}"',
        timeout=limits.RUN,
        undo="it is stopped, and what was written for it removed",
        shown=shown,
    )


def described(document: object) -> str:
    """The text of one that `record` has written. Raises FormatError."""
    text = document.get("Service", "") if isinstance(document, dict) else ""
    return base64.b64decode(str(text)).decode("utf-8", "replace")
