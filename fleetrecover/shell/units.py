"""Hold, stop and release a systemd unit that starts etcd's container.

A unit is held by a drop-in which asserts that a marker file of the run does not exist. That blocks every start (manual,
Restart=, boot, another unit) and logs the reason. `systemctl mask` is not enough: it fails if the unit file is in
/etc/systemd/system, and its --runtime form does not survive a reboot. The unit's previous state is recorded once in the
drop-in, for the release.
"""

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from string.templatelib import Template

from fleetrecover import limits
from fleetrecover.facts import ROLE_LABEL, Role
from fleetrecover.language import _, join_text
from fleetrecover.model import Command, Script
from fleetrecover.shell.base import Action
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import (
    define_shell_function,
    flush_path,
    load_node_script,
    quote,
    sh,
    sh_lines,
)

SETTINGS = "/etc/systemd/system"
"""The persistent directory for an administrator's units and drop-ins."""
DROP_IN = "50-fleetrecover.conf"
ACTIVE, STOPPED = "active", "stopped"
"""The possible states of a unit before it was held."""
STARTED = "started"
"""The release script's output if it started the unit."""

NOT_HELD = 76
"""systemd has not loaded the drop-in."""
STARTING = 77
"""The unit is stuck starting."""
RUNS_ON = 78
"""The unit does not stop."""
MADE_ANEW = 79
"""The unit has recreated the container since the survey."""
DOES_NOT_START = 80
"""The released unit does not start."""

REFUSALS: Mapping[int, str] = {
    NOT_HELD: "systemd has not loaded the drop-in for that unit",
    STARTING: "the unit has been stuck starting for a minute",
    RUNS_ON: "the unit does not stop",
    MADE_ANEW: "the unit has recreated the container",
    DOES_NOT_START: "the unit does not start",
}

_DEPENDENTS_FILE = "fleetrecover-stopped"
DEPENDENTS = define_shell_function("flush_dependents", flush_path(sh(t'"$1"'))) + load_node_script(
    "unit-dependents.sh", FR_UNIT_DIR=SETTINGS, FR_DEPENDENTS=_DEPENDENTS_FILE, FR_READY=int(limits.SOON)
)
"""Shell functions for the units that systemd stops along with another."""

_ROLE = "{{index .Config.Labels " + json.dumps(ROLE_LABEL) + "}}"
_PLAIN = re.compile(r"/[A-Za-z0-9/._@:+-]+")


def is_safe_in_unit_file(path: str) -> bool:
    """Return whether a path needs no escaping in a unit file, in any setting or version of systemd."""
    return _PLAIN.fullmatch(path) is not None


def blocking_drop_in_path(unit: str) -> str:
    """The path of the drop-in that holds a unit."""
    return posixpath.join(SETTINGS, f"{unit}.d", DROP_IN)


def _active_state_expression(unit: str) -> Script:
    """Return a shell expression for a unit's state. It avoids `--value`, which needs systemd 230."""
    return sh(t"$(systemctl show -p ActiveState -- {unit} | sed 's/^ActiveState=//')")


def _role_expression(cli: str, name: str) -> Script:
    """Return a quoted shell expression for the role in which a run has created the container."""
    return sh(t'"$({cli} inspect --type container -f {_ROLE} {name} 2>/dev/null)"')


def _build_unit_action(name: str, *lines: Script | Template, timeout: float, undo: str, shown: str) -> Action:
    script = sh(t"set -eu", t"export LC_ALL=C", *lines, t"")
    return Action(Command(name, script, timeout=timeout, shown=shown), undo)


def block_unit_start(paths: RunPaths, unit: str) -> Action:
    """Block every start of a unit, and wait for a start in progress to finish. Nothing is stopped.

    The previous state is taken from an earlier run's drop-in, if there is one. Exit codes: NOT_HELD, STARTING.
    """
    target, mark = blocking_drop_in_path(unit), paths.path_of("fenced")
    heading = "# fleetrecover %s: this unit is held while the run is under way; before, it was %s"
    text = f"{heading}\\n[Unit]\\nAssertPathExists=!{mark}\\nRequiresMountsFor={paths.root}\\n"
    was = rt"sed -n '1s/^# fleetrecover .* \([a-z]*\)$/\1/p'"
    return _build_unit_action(
        "hold-unit",
        t"umask 077",
        t"was=$({was} {target} 2>/dev/null || true)",
        t"case $was in active|stopped) ;; *)",
        t"  case {_active_state_expression(unit)} in active|activating|reloading|refreshing) was={ACTIVE} ;;"
        t" *) was={STOPPED} ;; esac ;;",
        t"esac",
        t"mkdir -p {paths.root}",
        t"chmod 700 {paths.backup_root} {paths.root}",
        t": > {mark}",
        flush_path(paths.root),
        t"old=$(sed -n 's/^AssertPathExists=!//p' {target} 2>/dev/null || true)",
        t"umask 022",
        t"mkdir -p {posixpath.dirname(target)}",
        # Write and rename, so that systemd never reads a partial file. It ignores names that do not end in .conf.
        t'printf {text} {paths.run} "$was" > {target + ".new"}',
        t"mv -f {target + '.new'} {target}",
        flush_path(posixpath.dirname(target)),
        t"systemctl daemon-reload",
        t"systemctl show -p DropInPaths -- {unit} | grep -qF {target} || exit {NOT_HELD}",
        # Remove the marker of an earlier run that got no further.
        t'case $old in {mark}) ;; /*/fenced) rm -f "$old"; rmdir "${{old%/*}}" 2>/dev/null || true ;; esac',
        # A unit that is past ExecStartPre still creates a container. One that is waiting to restart does not.
        t"n=0",
        t"while case $(systemctl show -p SubState -- {unit}) in"
        t" SubState=condition|SubState=start-pre|SubState=start|SubState=start-post) true ;; *) false ;; esac; do",
        t'  n=$((n + 1)); [ "$n" -le 60 ] || exit {STARTING}',
        t"  sleep 1",
        t"done",
        timeout=limits.UNIT,
        undo=f"rm {target}; systemctl daemon-reload",
        shown=f"write {target}: AssertPathExists=!{mark}; systemctl daemon-reload",
    )


def stop_unit(
    cli: str,
    paths: RunPaths,
    unit: str,
    name: str,
    containers: Sequence[tuple[str, str, bool]],
    *,
    grace: int = limits.STOP_GRACE,
) -> Action:
    """Stop a held unit and its containers, which get `grace` seconds. `containers` are (id, backup name, paused).

    They are renamed first, so that the unit's own cleanup (`docker rm`) does not find them. One whose backup name is
    `name` is removed when it stops, which may take a moment. Exit codes: NOT_HELD, RUNS_ON, MADE_ANEW (another
    container has `name`).
    """
    leaving = sh(sh(*(quote(container) for container, aside, __ in containers if aside == name), sep="|") or t"none")
    lines: list[Script] = sh_lines(
        t"systemctl show -p DropInPaths -- {unit} | grep -qF {blocking_drop_in_path(unit)} || exit {NOT_HELD}",
        t"[ -e {paths.path_of('fenced')} ] || exit {NOT_HELD}",
        DEPENDENTS,
        t"record_dependents {unit}",  # before its container exits, which already stops the units that are bound to it
    )
    for container, aside, paused in containers:
        lines += sh_lines(
            t"if said=$({cli} inspect --type container -f '{{{{.Name}}}}' {container} 2>/dev/null); then",
            t'  if [ "${{said#/}}" != {aside} ] && ! said=$({cli} rename {container} {aside} 2>&1); then',
            # Docker 20.10 cannot rename a container that waits for its restart. The unit has seen that one exit already.
            t'    case $said in *sandbox*"not found"*) ;; *) echo "$said" >&2; exit 1 ;; esac',
            t"    {cli} stop -t {grace} {container} >/dev/null",
            t"    {cli} rename {container} {aside}",
            t"  fi",
            *([t"  {cli} unpause {container} >/dev/null 2>&1 || true"] if paused else []),
            t"  {cli} stop -t {grace} {container} >/dev/null",
            t"fi",
        )
    lines += sh_lines(
        t"systemctl stop -- {unit}",
        t"case {_active_state_expression(unit)} in inactive|failed) ;; *) exit {RUNS_ON} ;; esac",
        t"n=0",
        t"while said=$({cli} inspect --type container -f '{{{{.Id}}}}' {name} 2>/dev/null); do",
        # The unit may have run a joiner's temporary container since an interruption. A later step removes that one.
        t"  [ {_role_expression(cli, name)} != {Role.JOINING.value} ] || break",
        t"  case $said in {leaving}) ;; *) exit {MADE_ANEW} ;; esac",
        t'  n=$((n + 1)); [ "$n" -le {limits.VANISHES} ] || exit {MADE_ANEW}',
        t"  sleep 1",
        t"done",
    )
    shown = [f"{cli} rename {cid} {aside}; {cli} stop -t {grace} {cid}" for cid, aside, __ in containers]
    return _build_unit_action(
        "stop-unit",
        *lines,
        timeout=limits.CONTAINER + limits.UNIT_MORE * max(1, len(containers)),
        undo=_("systemctl start {unit} when the unit is released, if it was running", unit=unit),
        shown="; ".join([*shown, f"systemctl stop {unit}"]),
    )


def block_and_stop_unit(paths: RunPaths, unit: str, stop: Action) -> Action:
    """Block a unit, and run its `stop_unit`. One script does both, because a node finishes it even if the run is killed."""
    block = block_unit_start(paths, unit)
    command = Command(
        stop.command.name,
        block.command.script + stop.command.script,
        timeout=block.command.timeout + stop.command.timeout,
        shown=f"{block.command.shown}; {stop.command.shown}",
    )
    return Action(command, join_text("; ", (block.undo, stop.undo)))


def release_unit(cli: str, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
    """Allow a unit to start again. If it was running before it was held, start it and print STARTED.

    If the unit `remakes` the container `name`, that container is stopped gracefully first. Any other unit stays stopped
    if the container does not exist, since it has nothing to start. The drop-in is removed last, because it records the
    unit's previous state. Exit code: DOES_NOT_START.
    """
    docker, target = cli, blocking_drop_in_path(unit)
    there = sh(t"{docker} inspect --type container {name} >/dev/null 2>&1")
    gently = sh(
        t"    if {there}; then {docker} stop -t 30 {name} >/dev/null;"
        t" [ {_role_expression(cli, name)} != {Role.TWIN.value} ] || {docker} rm {name} >/dev/null; fi"
    )
    startable = sh(t"true" if remakes or not name else there)
    return _build_unit_action(
        "release-unit",
        t"[ -e {target} ] || exit 0",
        t"was=$(sed -n '1s/^# fleetrecover .* \\([a-z]*\\)$/\\1/p' {target})",
        t"mark=$(sed -n 's/^AssertPathExists=!//p' {target})",
        t'case $mark in /*/fenced) rm -f "$mark" ;; esac',
        t"rm -f {paths.path_of('fenced')}",
        t'if [ "$was" = {ACTIVE} ] && {startable}; then',
        t"  case {_active_state_expression(unit)} in active|activating|reloading|refreshing) ;; *)",
        *([gently] if remakes else []),
        t"    systemctl reset-failed -- {unit} 2>/dev/null || true",
        t"    systemctl start -- {unit} || exit {DOES_NOT_START}",
        t"    echo {STARTED} ;;",
        t"  esac",
        t"fi",
        DEPENDENTS,
        t"settle_dependents {unit}",
        t"rm -f {target}",
        t"rmdir {posixpath.dirname(target)} {paths.root} 2>/dev/null || true",
        t"systemctl daemon-reload",
        timeout=limits.UNIT_RELEASE,
        undo=_("write {target} again, as before", target=target),
        shown=f"rm {paths.path_of('fenced')}; systemctl start {unit}, where it ran before; rm {target}; systemctl daemon-reload",
    )


def settle_dependent_units() -> Action:
    """Start the units that systemd has stopped along with one that is active again, and delete their record."""
    return _build_unit_action(
        "settle-dependents",
        DEPENDENTS,
        t"for record in {SETTINGS}/*.d/{_DEPENDENTS_FILE}; do",
        t'  unit=${{record%.d/*}}; settle_dependents "${{unit##*/}}"',
        t"done",
        timeout=limits.UNIT,
        undo="",
        shown="systemctl start UNIT, for each that was stopped along with etcd",
    ).with_outline()
