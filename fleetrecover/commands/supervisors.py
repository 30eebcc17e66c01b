"""Find what else would start a container: systemd units, the scripts that they run, and cron."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.commands.units import ACTIVE, DROP_IN, SETTINGS
from fleetrecover.facts import Supervisor, SupervisorKind
from fleetrecover.model import Command, Result

ENGINES = "docker|podman|nerdctl|crictl|ctr"
PROPERTIES = (
    "Id",
    "LoadState",
    "ActiveState",
    "UnitFileState",
    "SourcePath",
    "Type",
    "Restart",
    "ExecStartPre",
    "ExecStart",
    "ExecStartPost",
    "ExecStop",
    "WorkingDirectory",
)
MARK = "#fleetrecover:"
"""The prefix of a cron line that was disabled for a recovery."""
PLACES = f"{SETTINGS} /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system"
"""The unit directories, if systemd does not report them."""
MOST_UNITS = 1000
MOST_LINES = 400
"""The most lines that are parsed. The node cuts each at 2,000 characters."""

# systemd loads each queried unit and its dependencies, which takes a second for all units of a host. So only units
# whose files or names mention a container runtime or etcd are queried. Scripts that a unit runs are searched too,
# because Kubespray's has the `docker run`.
_SCRIPT = """
export LC_ALL=C
# where systemd does not run, list-units fails at once, and reading all unit files would only cost time
if command -v systemctl >/dev/null 2>&1 &&
  units=$(systemctl list-units --all --plain --no-legend --no-pager --type=service 2>/dev/null); then
  places=$(systemctl show --no-pager --property=UnitPath 2>/dev/null | sed -n 's/^UnitPath=//p')
  # shellcheck disable=SC2086  # directories, with spaces between
  set -- ${places:-@PLACES@}
  about=$(grep -RlE '@ENGINES@|etcd' "$@" 2>&1)
  case $about in *'Permission denied'*) all=1 ;; *) all=0 ;; esac
  names=$( {
      printf '%s\\n' "$about" |
        sed -n -e 's#/[^/]*\\.conf$##' -e 's/\\.d$//' -e 's#^/.*/\\([^/]*\\.service\\)$#file \\1#p'
      printf '%s\\n' "$units"
      ls "$@" 2>/dev/null
    } | awk -v all="$all" '
      $1 == "file" { about[$2]; $1 = $2 }
      { template = $1; sub(/@[^@]*\\.service$/, "@.service", template) }
      all == 1 || $1 in about || template in about || $1 ~ /@ENGINES@|etcd/ { print $1 }' |
    grep '^[A-Za-z0-9:_.\\\\@-]*\\.service$' | grep -v '@\\.service$' | sort -u | head -n @MOST@)
  # shellcheck disable=SC2086  # names of units: the characters are checked above
  shown=$([ -z "$names" ] || systemctl show --no-pager @PROPERTIES@ -- $names 2>/dev/null |
    awk 'BEGIN { RS = ""; ORS = "\\n\\n" } /@ENGINES@|etcd/' | cut -c 1-2000)
  printf 'units\\n%s\\n' "$shown"
  printf '%s\\n' "$shown" | sed -n 's/^Exec[A-Za-z]*=.*path=\\([^ ;]*\\).*/\\1/p' | sort -u | while read -r path; do
    [ -f "$path" ] || continue
    [ "$(head -c 2 "$path")" = '#!' ] || continue
    head -c 65536 "$path" | awk '{ while (sub(/\\\\$/, "") && (getline more) > 0) $0 = $0 more; print }' |
      grep -E '@ENGINES@' | head -n 20 | cut -c 1-2000 | while read -r line; do
      printf 'script %s %s\\n' "$path" "$line"
    done
  done
  if [ -w @SETTINGS@ ]; then echo 'settings'; fi
  for file in @SETTINGS@/*.service.d/@DROP_IN@; do
    [ -f "$file" ] || continue
    unit=${file%/*}
    # the first line, as we have written it: `# fleetrecover RUN: …, WORD`
    head -n 1 "$file" | cut -c 1-300 | sed -n 's/^# fleetrecover \\([A-Za-z0-9_.-]*\\): .* \\([a-z]*\\)$/\\1 \\2/p' |
      while read -r run was; do printf 'held %s %s %s\\n' "$(basename "$unit" .d)" "$run" "$was"; done
  done
fi
# by its control group: whose an etcd is that runs now
for p in $(pgrep -x etcd 2>/dev/null); do
  # the UID of a workload's pod is a UUID; that of a static pod has no dashes
  if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$p/cgroup"; then continue; fi
  sed -n -e 's/.*kubepods.*/runs static-pod/p;t' -e 's/.*libpod.*/runs podman/p;t' \\
    -e 's/.*[/-][0-9a-f]\\{64\\}\\(\\.scope\\)\\{0,1\\}$/runs docker/p' "/proc/$p/cgroup" 2>/dev/null
done | sort -u
set --
for file in /etc/crontab /etc/rc.local /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; do
  [ ! -f "$file" ] || set -- "$@" "$file"
done
# most say nothing of it, and are looked through by one process
[ $# = 0 ] || grep -lE '@ENGINES@|^@MARK@' "$@" 2>/dev/null | while IFS= read -r file; do
  grep -E '(@ENGINES@)([^#]* )?(start|run|restart|up) ' "$file" | grep -v '^[[:space:]]*#' | head -n 20 | cut -c 1-2000 |
    while read -r line; do printf 'cron %s %s\\n' "$file" "$line"; done
  sed -n 's/^@MARK@//p' "$file" | head -n 20 | cut -c 1-2000 |
    while read -r line; do printf 'off %s %s\\n' "$file" "$line"; done
done
true
"""


def starters() -> Probe[tuple[Supervisor, ...]]:
    """Find the units and cron entries on the node that start containers or etcd."""
    script = (
        _SCRIPT.replace("@PLACES@", PLACES)
        .replace("@PROPERTIES@", " ".join(f"-p {name}" for name in PROPERTIES))
        .replace("@ENGINES@", ENGINES)
        .replace("@MOST@", str(MOST_UNITS))
        .replace("@SETTINGS@", SETTINGS)
        .replace("@DROP_IN@", DROP_IN)
        .replace("@MARK@", MARK)
    )
    return Probe(Command("starters", script, timeout=limits.PEEK), _parse)


def _parse(result: Result) -> tuple[Supervisor, ...]:
    scripts: dict[str, list[str]] = {}
    units: list[dict[str, str]] = []
    held: dict[str, tuple[str, str]] = {}
    found: list[Supervisor] = []
    settings = False
    for line in result.text.splitlines()[:MOST_LINES]:
        word, _, rest = line.partition(" ")
        if word == "cron":
            path, _, what = rest.partition(" ")
            found.append(Supervisor(SupervisorKind.CRON, path, what))
        elif word == "off":
            path, _, what = rest.partition(" ")
            found.append(Supervisor(SupervisorKind.CRON, path, what, enabled=False))
        elif word == "runs":
            found.append(Supervisor(SupervisorKind.ENGINE, rest, "", active=True))
        elif word == "script":
            path, _, what = rest.partition(" ")
            scripts.setdefault(path, []).append(what)
        elif line == "settings":
            settings = True
        elif word == "held":
            unit, _, said = rest.partition(" ")
            run, _, was = said.partition(" ")
            held[unit] = (run, was)
        elif line == "units" or not line:
            units.append({})
        else:
            key, equals, value = line.partition("=")
            if equals and units:
                units[-1][key] = f"{units[-1][key]}\n{value}" if key in units[-1] else value
    named = {unit.name: replace(unit, settings=settings) for unit in _units(units, scripts)}
    for name, (run, was) in held.items():
        if name in named:
            named[name] = replace(named[name], held_by=run, was_active=was == ACTIVE)
    return (*named.values(), *found)


def _units(units: Iterable[dict[str, str]], scripts: dict[str, list[str]]) -> Iterable[Supervisor]:
    for unit in units:
        name = unit.get("Id", "")
        if not name or unit.get("LoadState") in ("not-found", "masked", "error"):
            continue
        texts = [unit.get(key, "") for key in ("ExecStartPre", "ExecStart", "ExecStartPost", "ExecStop")]
        lines = [command for text in texts for command in _commands(text)]
        lines += [
            each for text in texts for path in re.findall(r"path=([^ ;]+)", text) for each in scripts.get(path, ())
        ]
        if any("compose" in line for line in lines) and unit.get("WorkingDirectory"):
            lines.append(f"WorkingDirectory={unit['WorkingDirectory'].lstrip('!')}")  # which project compose means
        yield Supervisor(
            SupervisorKind.UNIT,
            name,
            "\n".join(lines),
            active=unit.get("ActiveState") in ("active", "activating", "reloading"),
            enabled=unit.get("UnitFileState")
            in ("enabled", "enabled-runtime", "static", "generated", "transient", "alias"),
            restarts=unit.get("Restart", "no") not in ("no", ""),
            service=unit.get("Type", ""),
            # A unit generated from a file (such as a Podman quadlet) is regenerated from it.
            lasting=unit.get("UnitFileState") not in ("transient", "generated") or bool(unit.get("SourcePath")),
        )


def _commands(text: str) -> list[str]:
    """Return the commands of an Exec… property: the `argv[]=` values, or else its lines."""
    found = re.findall(r"argv\[\]=(.*?) ; ", text)
    return found or [line for line in text.splitlines() if line]
