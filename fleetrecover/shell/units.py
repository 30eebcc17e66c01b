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

from fleetrecover import limits
from fleetrecover.facts import ROLE_LABEL, Role
from fleetrecover.language import _, join_text
from fleetrecover.model import Command
from fleetrecover.shell.base import Action
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import define_shell_function, flush_path, flush_tree, load_node_script, quote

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
DEPENDENTS = define_shell_function("flush_dependents", flush_tree('"$1"')) + load_node_script(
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


def _active_state_expression(unit: str) -> str:
    """Return a shell expression for a unit's state. It avoids `--value`, which needs systemd 230."""
    return f"$(systemctl show -p ActiveState -- {quote(unit)} | sed 's/^ActiveState=//')"


def _role_expression(cli: str, name: str) -> str:
    """Return a quoted shell expression for the role in which a run has created the container."""
    return f'"$({quote(cli)} inspect --type container -f {quote(_ROLE)} {quote(name)} 2>/dev/null)"'


def _build_unit_action(name: str, lines: Sequence[str], *, timeout: float, undo: str, shown: str) -> Action:
    script = "\n".join(["set -eu", "export LC_ALL=C", *lines, ""])
    return Action(Command(name, script, timeout=timeout, shown=shown), undo)


def block_unit_start(paths: RunPaths, unit: str) -> Action:
    """Block every start of a unit, and wait for a start in progress to finish. Nothing is stopped.

    The previous state is taken from an earlier run's drop-in, if there is one. Exit codes: NOT_HELD, STARTING.
    """
    target, mark = blocking_drop_in_path(unit), paths.path_of("fenced")
    text = f"[Unit]\\nAssertPathExists=!{mark}\\nRequiresMountsFor={paths.root}\\n"
    was = r"sed -n '1s/^# fleetrecover .* \([a-z]*\)$/\1/p'"
    return _build_unit_action(
        "hold-unit",
        [
            "umask 077",
            f"was=$({was} {quote(target)} 2>/dev/null || true)",
            "case $was in active|stopped) ;; *)",
            f"  case {_active_state_expression(unit)} in active|activating|reloading|refreshing) was={ACTIVE} ;;"
            f" *) was={STOPPED} ;; esac ;;",
            "esac",
            f"mkdir -p {quote(paths.root)}",
            f"chmod 700 {quote(paths.backup_root)} {quote(paths.root)}",
            f": > {quote(mark)}",
            flush_path(paths.root),
            f"old=$(sed -n 's/^AssertPathExists=!//p' {quote(target)} 2>/dev/null || true)",
            "umask 022",
            f"mkdir -p {quote(posixpath.dirname(target))}",
            # Write and rename, so that systemd never reads a partial file. It ignores names that do not end in .conf.
            f"printf '# fleetrecover %s: this unit is held while the run is under way; before, it was %s\\n{text}'"
            f' {quote(paths.run)} "$was" > {quote(target + ".new")}',
            f"mv -f {quote(target + '.new')} {quote(target)}",
            flush_path(posixpath.dirname(target)),
            "systemctl daemon-reload",
            f"systemctl show -p DropInPaths -- {quote(unit)} | grep -qF {quote(target)} || exit {NOT_HELD}",
            # Remove the marker of an earlier run that got no further.
            f'case $old in {quote(mark)}) ;; /*/fenced) rm -f "$old"; rmdir "${{old%/*}}" 2>/dev/null || true ;; esac',
            # A unit that is past ExecStartPre still creates a container. One that is waiting to restart does not.
            "n=0",
            f"while case $(systemctl show -p SubState -- {quote(unit)}) in"
            " SubState=condition|SubState=start-pre|SubState=start|SubState=start-post) true ;; *) false ;; esac; do",
            f'  n=$((n + 1)); [ "$n" -le 60 ] || exit {STARTING}',
            "  sleep 1",
            "done",
        ],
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
    docker = quote(cli)
    leaving = "|".join(quote(container) for container, aside, __ in containers if aside == name) or "none"
    lines: list[str] = [
        f"systemctl show -p DropInPaths -- {quote(unit)} | grep -qF {quote(blocking_drop_in_path(unit))} || exit {NOT_HELD}",
        f"[ -e {quote(paths.path_of('fenced'))} ] || exit {NOT_HELD}",
        DEPENDENTS,
        f"record_dependents {quote(unit)}",  # before its container exits, which already stops the units that are bound to it
    ]
    for container, aside, paused in containers:
        cid = quote(container)
        lines += [
            f"if said=$({docker} inspect --type container -f '{{{{.Name}}}}' {cid} 2>/dev/null); then",
            f'  if [ "${{said#/}}" != {quote(aside)} ] && ! said=$({docker} rename {cid} {quote(aside)} 2>&1); then',
            # Docker 20.10 cannot rename a container that waits for its restart. The unit has seen that one exit already.
            '    case $said in *sandbox*"not found"*) ;; *) echo "$said" >&2; exit 1 ;; esac',
            f"    {docker} stop -t {grace} {cid} >/dev/null",
            f"    {docker} rename {cid} {quote(aside)}",
            "  fi",
            *([f"  {docker} unpause {cid} >/dev/null 2>&1 || true"] if paused else []),
            f"  {docker} stop -t {grace} {cid} >/dev/null",
            "fi",
        ]
    lines += [
        f"systemctl stop -- {quote(unit)}",
        f"case {_active_state_expression(unit)} in inactive|failed) ;; *) exit {RUNS_ON} ;; esac",
        "n=0",
        f"while said=$({docker} inspect --type container -f '{{{{.Id}}}}' {quote(name)} 2>/dev/null); do",
        # The unit may have run a joiner's temporary container since an interruption. A later step removes that one.
        f"  [ {_role_expression(cli, name)} != {Role.JOINING.value} ] || break",
        f"  case $said in {leaving}) ;; *) exit {MADE_ANEW} ;; esac",
        f'  n=$((n + 1)); [ "$n" -le {limits.VANISHES} ] || exit {MADE_ANEW}',
        "  sleep 1",
        "done",
    ]
    shown = [f"{cli} rename {cid} {aside}; {cli} stop -t {grace} {cid}" for cid, aside, __ in containers]
    return _build_unit_action(
        "stop-unit",
        lines,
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
    docker, target = quote(cli), blocking_drop_in_path(unit)
    there = f"{docker} inspect --type container {quote(name)} >/dev/null 2>&1"
    gently = (
        f"    if {there}; then {docker} stop -t 30 {quote(name)} >/dev/null;"
        f" [ {_role_expression(cli, name)} != {Role.TWIN.value} ] || {docker} rm {quote(name)} >/dev/null; fi"
    )
    startable = "true" if remakes or not name else there
    return _build_unit_action(
        "release-unit",
        [
            f"[ -e {quote(target)} ] || exit 0",
            f"was=$(sed -n '1s/^# fleetrecover .* \\([a-z]*\\)$/\\1/p' {quote(target)})",
            f"mark=$(sed -n 's/^AssertPathExists=!//p' {quote(target)})",
            'case $mark in /*/fenced) rm -f "$mark" ;; esac',
            f"rm -f {quote(paths.path_of('fenced'))}",
            f'if [ "$was" = {ACTIVE} ] && {startable}; then',
            f"  case {_active_state_expression(unit)} in active|activating|reloading|refreshing) ;; *)",
            *([gently] if remakes else []),
            f"    systemctl reset-failed -- {quote(unit)} 2>/dev/null || true",
            f"    systemctl start -- {quote(unit)} || exit {DOES_NOT_START}",
            f"    echo {STARTED} ;;",
            "  esac",
            "fi",
            DEPENDENTS,
            f"settle_dependents {quote(unit)}",
            f"rm -f {quote(target)}",
            f"rmdir {quote(posixpath.dirname(target))} {quote(paths.root)} 2>/dev/null || true",
            "systemctl daemon-reload",
        ],
        timeout=limits.UNIT_RELEASE,
        undo=_("write {target} again, as before", target=target),
        shown=f"rm {paths.path_of('fenced')}; systemctl start {unit}, where it ran before; rm {target}; systemctl daemon-reload",
    )


def settle_dependent_units() -> Action:
    """Start the units that systemd has stopped along with one that is active again, and delete their record."""
    return _build_unit_action(
        "settle-dependents",
        [
            DEPENDENTS,
            f"for record in {SETTINGS}/*.d/{_DEPENDENTS_FILE}; do",
            '  unit=${record%.d/*}; settle_dependents "${unit##*/}"',
            "done",
        ],
        timeout=limits.UNIT,
        undo="",
        shown="systemctl start UNIT, for each that was stopped along with etcd",
    ).with_outline()
