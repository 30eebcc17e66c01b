"""Reads and writes of an etcd that runs as a systemd service.

The node's own unit file is never modified. A run adds these files instead:

- HELD, a persistent drop-in that blocks every start of the unit (manual, Restart=, boot).
- LENT, a drop-in that makes the unit run a temporary etcd, such as a joining member, with another environment but the
  unit's user, limits and other settings. It is stored in /run if that etcd must not return after a reboot.
- A directory in RECORDS for each etcd that a run created and each fenced unit: `name`, `run`, `role`, `policy`,
  `definition`, `env` (the variables, readable only by root) and `lent` (the drop-in's text).

k3s and RKE2 embed etcd (`inner`): k3s in its own process, RKE2 in a container that outlives its service. Both write
etcd's settings to a file at each start. Their service is fenced and started like any other. Temporary instances use a
separate etcd binary installed on the host.

An instance's id is its unit's name, or `UNIT+RANDOM` if a run created it. The variable MARK of the process shows which
instance a unit is running. An isolated copy has its own unit, in /run, and its own network namespace.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence

from fleetrecover import limits
from fleetrecover.commands import wal_dir
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.commands.distributions import ETCDCTL_BY_CURL
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.restore import Dependent
from fleetrecover.commands.shell import quote, synced
from fleetrecover.commands.units import DOES_NOT_START, RUNS_ON, SETTINGS
from fleetrecover.language import _
from fleetrecover.model import Command, Result

RECORDS = "/var/lib/fleetrecover/services"
VOLATILE = "/run/systemd/system"
HELD, LENT = "60-fleetrecover-held.conf", "70-fleetrecover.conf"
MARK = "FLEETRECOVER_INSTANCE"
"""The environment variable that identifies the instance that a unit is running."""
OPENED = "opened"
"""A record's list of directories that the service's user may traverse (not list) until the isolated copy is removed."""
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
"""Shell functions for every script here. They avoid `systemctl show --value`, which needs systemd 230."""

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
  # nothing restarts it: its supervisor exited with the service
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
  # systemd counts it as started once it has quorum, which may need the other members
  systemctl "$verb" --no-block -- "$1"
  n=0
  # a unit that exits at once is restarted or has failed; the caller reads its state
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


# --- reads ---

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
    echo "architecture=$(uname -m)"
    command -v etcdctl >/dev/null 2>&1 || [ -x /usr/local/bin/etcdctl ] || echo etcdctl=no
    # proc(5): no socket listens on port 2379 or 2380
    grep -qsE ':094[BC] 0+:0000 0A' /proc/net/tcp /proc/net/tcp6 || echo listens=no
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
    """Read systemd's version. Fails if systemd does not respond, or if etcd is installed without etcdctl."""
    script = f"""{LIBRARY}
command -v systemctl >/dev/null 2>&1 || {{ echo 'systemctl: not found' >&2; exit 1; }}
{FIND}
if command -v etcd >/dev/null 2>&1; then
  {HAVE}
fi
v=$(systemctl show -p Version) || exit 1
printf '%s\\n' "$v" | sed 's/^Version=//'
"""
    return Probe(Command("systemd-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


FIND = "PATH=$PATH:/usr/local/bin:/usr/bin:/opt/bin:/usr/local/sbin:/usr/sbin"
"""A login without a profile may lack these directories."""
INNER = """for o in k3s rke2; do if [ -d "/var/lib/rancher/$o/server/db/etcd" ]; then echo "$o"; fi; done"""
"""Prints the distributions that have etcd data at their default path."""
HAVE = "command -v etcdctl >/dev/null 2>&1 || { echo 'etcdctl: not found on this host' >&2; exit 127; }"


def listing(name: str) -> Probe[tuple[str, ...]]:
    """List every service that may be an etcd or belongs to a run, each as a text of KEY=VALUE lines.

    `name` is the expected service. If it is an alias, its real unit has the line `alias=NAME`.
    """
    script = f"""{LIBRARY}{_DESCRIBE}
home=
systemctl show -p Version >/dev/null || exit 1
units=$( {{ echo {quote(name)}.service
    {INNER} | sed -e 's/^rke2$/rke2-server/' -e 's/$/.service/'
    for p in $(pgrep -x k3s-server); do
      find "/proc/$p/fd" -lname '*/server/db/etcd/member/snap/db' -exec echo k3s.service ';'
    done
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
    """Read the id, status and creating run (or "") of the named instance, or None if it does not exist."""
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
    """Read the last journal lines of the named instance's unit."""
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
"""Runs `env "$@"` in the network namespace of the instance with the id or name $0. Only an isolated copy has its own."""
IN_SERVER = f'{FIND}\n{ETCDCTL_BY_CURL}exec env "$@"\n'
"""Like INSIDE, for the etcd of a k3s or RKE2 server, whose host need not have etcdctl."""


def quiet(data: str, wal: str) -> list[str]:
    """Return lines that exit with STILL_RUNNING if a process has a file open below `data` or `wal`.

    Deleted files count too, because the process may write there again.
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


# --- services that depend on etcd ---


def neighbours(names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
    """Read the state of the named services that exist on the host."""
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
    """Stop the named services in order, recording each running one before it is stopped."""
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
    """Start the named services in order."""
    return _action(
        "start-neighbours",
        *(f"systemctl start -- {quote(name)}.service" for name in names),
        timeout=limits.NEIGHBOUR + limits.NEIGHBOUR * len(names),
        undo=_("they are stopped again"),
    )


# --- changes ---


def record(paths: RunPaths, ids: Sequence[str], data: str) -> Action:
    """Save the instances' state in the shape of `inspect`, and whether the node has data, once."""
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
        undo=_("nothing to undo"),
        shown=f"write down what {', '.join(ids) or 'none'} was to {paths.containers}",
    )


def fence(identity: str, name: str, keep_as: str) -> Action:
    """Block every start of an instance, and stop it gracefully."""
    unit = identity.partition("+")[0]
    return _action(
        "fence",
        f"i={quote(identity)} u={quote(unit)}",
        f'call "$i" {quote(keep_as)}',
        # The unit may be running another instance by now.
        'case $(now "$u") in "$i"|"") hold "$u"; take_back "$u"; reload; halt "$u" ;; esac',
        undo=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload; systemctl start {unit}, where it ran",
        shown=f"write {SETTINGS}/{unit}.d/{HELD}: AssertPathExists=…; systemctl daemon-reload; systemctl stop {unit}",
    )


def start_own(identity: str, name: str, *, start: bool = True, held: bool = False, data: str = "") -> Action:
    """Restore an instance's unit and name, and start it. With `held`, it must not start by itself, even at boot.

    A removed member leaves a tombstone in `data`. It is renamed, since k3s and RKE2 would move the data away and
    rejoin.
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
        undo=_("stop and fence the service again"),
        shown=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload" + (f"; systemctl start {unit}" * start),
    )


def by_name(verb: str, name: str) -> Action:
    """Start, stop or restart the named instance."""
    lines = {
        "start": ['runs "$i" || { [ "$(now "$u")" = "$i" ] || lend "$i"; begin "$u"; }'],
        "stop": ['if [ "$(now "$u")" = "$i" ] || runs "$i"; then halt "$u"; fi'],
        "restart": ['halt "$u"', 'begin "$u"'],
    }
    find = [f"i=$(named {quote(name)})", f'[ -n "$i" ] || {{ echo "there is no service {name}" >&2; exit 1; }}']
    return _action(verb, *find, "u=${i%%+*}", *lines[verb], shown=f"systemctl {verb} {quote(name)}")


def rename(identity: str, was: str, name: str) -> Action:
    """Give an instance, which may be running, its original name."""
    shown = f"note that {identity} is {name} again, was {was}"
    return _action(
        "give-name-back", f"call {quote(identity)} {quote(name)}", undo=_("it is {was} again", was=was), shown=shown
    )


def autostart(name: str, policy: str) -> Action:
    """Enable or disable an instance's start at boot."""
    verb = "disable" if policy in ("no", "") else "enable"
    wanted = "enabled" if verb == "disable" else "disabled"
    return _action(
        "restart-policy",
        f"i=$(named {quote(name)}); u=${{i%%+*}}",
        f'if [ "$i" != "$u" ]; then echo {quote(policy)} >"$r/$i/policy"; fi',
        # The process keeps running meanwhile.
        'lend "$i"',
        f'if [ "$(said "$u" UnitFileState)" = {wanted} ]; then systemctl {verb} -- "$u" 2>/dev/null; fi',
        shown=f"systemctl {verb} {quote(name)}",
    )


def remove(name: str, run: str) -> Action:
    """Stop and remove an instance that this run created."""
    return _action(
        "remove-container",
        f"i=$(named {quote(name)})",
        '[ -n "$i" ] || exit 0',
        f'[ "$(cat "$r/$i/run" 2>/dev/null)" = {quote(run)} ] || exit {NAME_TAKEN}',
        'drop "$i"',
        undo=_("the run created this service and can create it again"),
        shown=f"systemctl stop {quote(name)}; remove what run {run} has written for it",
    )


def remove_kept(identity: str, name: str) -> Action:
    """Remove a backup instance. The node's own unit file stays, and stays fenced unless another instance uses it."""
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
        undo=_("only temporary copies are removed"),
    )


def launch(name: str, *, files: dict[str, str], alone: bool, unit: str, shown: str) -> Action:
    """Create and start an instance. `files` are the files of its record, in which @ID@ is replaced by its id.

    With `alone` it gets its own temporary unit. `unit` is the unit text for a host that has no unit of that name. The
    file contents reach the node over the script's standard input.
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
        undo=_("stop the service and remove its files"),
        shown=shown,
    )


def described(document: object) -> str:
    """Decode an instance's description from a document that `record` wrote. Raises FormatError."""
    text = document.get("Service", "") if isinstance(document, dict) else ""
    return base64.b64decode(str(text)).decode("utf-8", "replace")
