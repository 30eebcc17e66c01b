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

import base64
from collections.abc import Sequence
from string.templatelib import Template

from fleetrecover import limits
from fleetrecover.etcd.output import NEXT_LOG
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import pods, wal_dir
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.shell.data_users import refuse_processes_on_data
from fleetrecover.shell.distributions import ETCDCTL_BY_CURL
from fleetrecover.shell.paths import RUN_DROP_IN, RunPaths
from fleetrecover.shell.restore import Dependent
from fleetrecover.shell.syntax import (
    define_shell_function,
    double_quote,
    flush_path,
    join,
    load_node_script,
    quote,
    sh,
    sh_lines,
    split_lines,
)
from fleetrecover.shell.units import DEPENDENTS, DOES_NOT_START, RUNS_ON, SETTINGS

RECORDS = "/var/lib/fleetrecover/services"
VOLATILE = "/run/systemd/system"
HELD, LENT = "60-fleetrecover-held.conf", RUN_DROP_IN
MARK = "FLEETRECOVER_INSTANCE"
"""The environment variable that identifies the instance that a unit is running."""
OPENED = "opened"
"""A record's list of directories that the service's user may traverse (not list) until the isolated copy is removed."""
PROPERTIES = (
    *("Id", "LoadState", "ActiveState", "SubState", "UnitFileState", "Type", "MainPID", "ExecStart", "Environment"),
    *("EnvironmentFiles", "User", "Group", "WorkingDirectory", "ExecMainStatus", "Result"),
    *("ExecMainStartTimestamp", "ExecMainExitTimestamp", "StateChangeTimestamp"),
)

LIBRARY = load_node_script(
    "service-library.sh",
    records=RECORDS,
    unit_dir=SETTINGS,
    runtime_unit_dir=VOLATILE,
    FR_HELD=HELD,
    FR_LENT=LENT,
    FR_MARK=MARK,
)
"""Shell functions for every script here. They avoid `systemctl show --value`, which needs systemd 230."""

CHANGES = (
    define_shell_function("flush", flush_path(sh(t'"$1"')))
    + DEPENDENTS
    + load_node_script(
        "service-changes.sh",
        FR_OPENED=OPENED,
        FR_GRACE=limits.STOP_GRACE,
        FR_RUNS_ON=RUNS_ON,
        FR_DOES_NOT_START=DOES_NOT_START,
        FR_NAME_TAKEN=NAME_TAKEN,
    )
)


def _build_service_action(
    name: str, *lines: Script | Template, timeout: float = limits.CONTAINER, undo: str = "", shown: str = ""
) -> Action:
    library = [*split_lines(LIBRARY), *split_lines(CHANGES)]
    return Action.from_lines(name, *library, *lines, timeout=timeout, undo=undo, shown=shown or sh(*lines))


# --- reads ---

_FIND_ETCDCTL = load_node_script("service-etcdctl.sh")
_DESCRIBE = _FIND_ETCDCTL + load_node_script("service-describe.sh", FR_PROPERTIES=",".join(PROPERTIES))


def read_systemd_version() -> Probe[str]:
    """Read systemd's version. Fails if systemd does not respond."""
    script = sh(t"""{LIBRARY}
command -v systemctl >/dev/null 2>&1 || {{ echo 'systemctl: not found' >&2; exit 1; }}
version=$(systemctl show -p Version) || exit 1
printf '%s\\n' "$version" | sed 's/^Version=//'
""")
    return Probe(Command("systemd-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


FIND = "PATH=$PATH:/usr/local/bin:/usr/bin:/opt/bin:/usr/local/sbin:/usr/sbin"
"""A login without a profile may lack these directories."""
INNER = sh(t"""for distribution in k3s rke2; do
  if [ -d "/var/lib/rancher/$distribution/server/db/etcd" ]; then echo "$distribution"; fi
done""")
"""Prints the distributions that have etcd data at their default path."""


def list_etcd_services(name: str) -> Probe[tuple[str, ...]]:
    """List every service that may be an etcd or belongs to a run, each as a text of KEY=VALUE lines.

    `name` is the expected service. If it is an alias, its real unit has the line `alias=NAME`.
    """
    script = (
        LIBRARY
        + _DESCRIBE
        + define_shell_function("distributions", INNER)
        + load_node_script("service-listing.sh", wanted=name)
    )

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(part for part in result.text.split("instance=")[1:] if part.strip())

    return Probe(Command("services", script, timeout=limits.LISTING), parse)


def read_service_state(name: str) -> Probe[tuple[str, str, str, bool] | None]:
    """Read the id, status and creating run (or "") of the named instance, or None if it does not exist.

    The last value says whether it is a k3s or RKE2 server on whose host no etcd listens.
    """
    script = sh(t"""{LIBRARY}
instance=$(instance_named {name})
[ -n "$instance" ] || exit 0
printf '%s\\n%s\\n%s\\n' "$instance" "$(instance_status "$instance")" "$(cat "$records/$instance/run" 2>/dev/null)"
if is_distribution "$instance" && ! has_etcd_listener; then echo no-listener; fi
""")

    def parse(result: Result) -> tuple[str, str, str, bool] | None:
        lines = [*result.text.split("\n"), "", "", ""]
        return (lines[0], lines[1], lines[2], bool(lines[3])) if lines[0] else None

    return Probe(Command("service-state", script, timeout=limits.ENGINE), parse)


def read_service_logs(name: str, lines: int) -> Probe[str]:
    """Read the last log lines of the named instance's unit, and on RKE2 those of etcd's pod."""
    script = sh(t"""{LIBRARY}
instance=$(instance_named {name})
[ -n "$instance" ] || exit 0
unit=${{instance%%+*}}
{load_node_script("journal.sh", FR_LINES=lines, FR_NEXT_LOG=NEXT_LOG)}
[ "$instance" = "$unit" ] && is_distribution "$unit" && [ "$distribution" = rke2 ] || exit 0
echo "$FR_NEXT_LOG"
{pods.read_pod_log_files(lines)}""")
    return Probe(Command("service-logs", script, timeout=limits.PEEK), lambda r: r.text)


INSIDE = _FIND_ETCDCTL + load_node_script("service-exec.sh", records=RECORDS)
"""Runs `env "$@"` in the network namespace of the instance with the id or name $0. Only an isolated copy has its own."""
IN_SERVER = f'{FIND}\n{ETCDCTL_BY_CURL}exec env "$@"\n'
"""Like INSIDE, for the etcd of a k3s or RKE2 server, whose host need not have etcdctl."""


def refuse_open_data_files(data: str, wal: str) -> list[Script]:
    """Return lines that exit with STILL_RUNNING if a process has a file open below `data` or `wal`.

    Deleted files count too, because the process may write there again.
    """
    return refuse_processes_on_data(data, wal, only_etcd=False)


# --- services that depend on etcd ---


def read_dependent_services(names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
    script = sh(t"""{LIBRARY}
for service in {join(names)}; do
  unit=$service.service
  is_loaded "$unit" || continue
  case $(unit_property "$unit" ActiveState) in
    active|reloading) state=running ;; activating) state=restarting ;; *) state=exited ;;
  esac
  started=$(unit_property "$unit" ExecMainStartTimestampMonotonic)
  printf '%s %s %s %s %s 0\\n' "$service" "$unit" "$state" "$(restart_policy "$unit")" "${{started:-0}}"
done
true
""")

    def parse(result: Result) -> tuple[Dependent, ...]:
        rows = [line.split() for line in result.text.splitlines()]
        return tuple(Dependent(row[0], row[1], row[2], row[3], row[4], 0) for row in rows if len(row) == 6)

    return Probe(Command("neighbours", sh(script if names else t"true\n"), timeout=limits.LISTING), parse)


def stop_dependent_services(paths: RunPaths, names: Sequence[str]) -> Action:
    """Stop the named services in order, recording each running one before it is stopped."""
    target = paths.path_of("stopped")
    return _build_service_action(
        "stop-neighbours",
        t"touch {target}",
        t"for service in {join(names)}; do",
        t'  case $(unit_property "$service.service" ActiveState) in active|reloading|activating) ;; *) continue ;; esac',
        t'  grep -qxF "$service" {target} || {{ echo "$service" >>{target}; {flush_path(paths.root)}; }}',
        t'  record_dependents "$service.service"',
        t'  systemctl stop -- "$service.service"',
        t"done",
        timeout=limits.DEPENDENT + limits.DEPENDENT * len(names),
        undo=f"systemctl start {' '.join(names)}",
        shown=f"systemctl stop {' '.join(names)}, those that run",
    )


def start_dependent_services(names: Sequence[str]) -> Action:
    """Start the named services in order, and then the units that systemd has stopped along with them."""
    starts = [sh(t"systemctl start -- {name}.service") for name in names]
    return _build_service_action(
        "start-neighbours",
        *starts,
        *(t"start_dependents {name}.service" for name in names),
        timeout=limits.DEPENDENT + limits.DEPENDENT * len(names),
        undo=_("they are stopped again"),
        shown="\n".join(starts),
    )


# --- changes ---


def record_services(paths: RunPaths, ids: Sequence[str], data: str) -> Action:
    """Save the instances' state in the shape of `inspect`, and whether the node has data, once."""
    target, there = paths.containers_file, wal_dir.data_exists_condition(paths, f"{data}/member")
    return _build_service_action(
        "record-containers",
        t"[ ! -s {target} ] || exit 0",
        t"data_dir={data}",
        *split_lines(_DESCRIBE + load_node_script("service-record.sh")),
        t"print_instances {join(ids)} >{target}.new",
        t"if {there}; then rm -f {paths.no_data_marker}; else : >{paths.no_data_marker}; fi",
        t"mv {target}.new {target}",
        flush_path(paths.root),
        undo=_("nothing to undo"),
        shown=f"write down what {', '.join(ids) or 'none'} was to {paths.containers_file}",
    )


def _shorten_stop_grace(grace: int) -> list[Script]:
    """Return the line that makes `stop_unit` kill etcd after a short grace. The full one is the unit's own timeout."""
    return [sh(t"kill_after={grace}")] if grace < limits.STOP_GRACE else []


def fence_service(instance_id: str, backup_name: str, *, grace: int = limits.STOP_GRACE) -> Action:
    """Block every start of an instance, and stop it."""
    unit = instance_id.partition("+")[0]
    kill = f"; after {grace} s: systemctl kill --signal=KILL {unit}" if grace < limits.STOP_GRACE else ""
    return _build_service_action(
        "fence",
        *_shorten_stop_grace(grace),
        t"instance={instance_id} unit={unit}",
        t'rename_instance "$instance" {backup_name}',
        # The unit may be running another instance by now.
        t'case $(current_instance "$unit") in',
        t'  "$instance"|"") block_unit "$unit"; remove_override "$unit"; reload_systemd; stop_unit "$unit" ;;',
        t"esac",
        undo=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload; systemctl start {unit}, where it ran",
        shown=f"write {SETTINGS}/{unit}.d/{HELD}: AssertPathExists=…; systemctl daemon-reload; systemctl stop {unit}{kill}",
    )


def restore_and_start_service(
    instance_id: str, name: str, *, start: bool = True, block_autostart: bool = False, data: str = ""
) -> Action:
    """Restore an instance's unit and name, and start it. With `block_autostart`, it must not start by itself, even at boot.

    A removed member leaves a tombstone in `data`. It is renamed, since k3s and RKE2 would move the data away and
    rejoin.
    """
    unit, stone = instance_id.partition("+")[0], f"{data}/tombstone"
    there = t'[ -e {stone} ] && [ -d {quote(f"{data}/member/wal")} ] && is_distribution "${{instance%%+*}}"'
    return _build_service_action(
        "start" if start else "put-container-back",
        t"instance={instance_id}",
        t'rename_instance "$instance" {name}',
        *([t"if {there}; then mv {stone} {stone}.was; fi"] if data else []),
        t'if [ "$(current_instance "${{instance%%+*}}")" != "$instance" ]; then assign_unit "$instance"; fi',
        *([t'is_running "$instance" || start_unit "${{instance%%+*}}"'] if start else []),
        *(
            [t'if [ "$(restart_policy "$instance")" != no ]; then block_unit "${{instance%%+*}}"; reload_systemd; fi']
            if block_autostart
            else []
        ),
        undo=_("stop and fence the service again"),
        shown=f"rm {SETTINGS}/{unit}.d/{HELD}; systemctl daemon-reload" + (f"; systemctl start {unit}" * start),
    )


def control_service(verb: str, name: str) -> Action:
    """Start, stop or restart the named instance."""
    lines = {
        "start": sh_lines(
            t'if ! is_running "$instance"; then',
            t'  [ "$(current_instance "$unit")" = "$instance" ] || assign_unit "$instance"',
            t'  start_unit "$unit"',
            t"fi",
        ),
        "stop": [
            sh(
                t'if [ "$(current_instance "$unit")" = "$instance" ] || is_running "$instance"; then stop_unit "$unit"; fi'
            )
        ],
        "restart": sh_lines(t'stop_unit "$unit"', t'start_unit "$unit"'),
    }
    find = sh_lines(
        t"instance=$(instance_named {name})",
        t'[ -n "$instance" ] || {{ echo {double_quote(f"there is no service {name}")} >&2; exit 1; }}',
    )
    return _build_service_action(
        verb, *find, t"unit=${{instance%%+*}}", *lines[verb], shown=f"systemctl {verb} {quote(name)}"
    )


def restore_service_name(instance_id: str, current_name: str, name: str) -> Action:
    """Give an instance, which may be running, its original name."""
    shown = f"note that {instance_id} is {name} again, was {current_name}"
    return _build_service_action(
        "give-name-back",
        t"rename_instance {instance_id} {name}",
        undo=_("it is {old_name} again", old_name=current_name),
        shown=shown,
    )


def set_service_autostart(name: str, policy: str) -> Action:
    """Enable or disable an instance's start at boot."""
    verb = "disable" if policy in ("no", "") else "enable"
    wanted = "enabled" if verb == "disable" else "disabled"
    return _build_service_action(
        "restart-policy",
        t"instance=$(instance_named {name}); unit=${{instance%%+*}}",
        t'if [ "$instance" != "$unit" ]; then echo {policy} >"$records/$instance/policy"; fi',
        # The process keeps running meanwhile.
        t'assign_unit "$instance"',
        t'if [ "$(unit_property "$unit" UnitFileState)" = {wanted} ]; then systemctl {verb} -- "$unit"; fi',
        shown=f"systemctl {verb} {quote(name)}",
    )


def remove_run_service(name: str, run: str, *, grace: int = limits.STOP_GRACE) -> Action:
    """Stop and remove an instance that this run created."""
    return _build_service_action(
        "remove-container",
        *_shorten_stop_grace(grace),
        t"instance=$(instance_named {name})",
        t'[ -n "$instance" ] || exit 0',
        t'[ "$(cat "$records/$instance/run" 2>/dev/null)" = {run} ] || exit {NAME_TAKEN}',
        t'remove_instance "$instance"',
        undo=_("the run created this service and can create it again"),
        shown=f"systemctl stop {quote(name)}; remove what run {run} has written for it",
    )


def remove_backup_service(instance_id: str, name: str) -> Action:
    """Remove a backup instance. The node's own unit file stays, and stays fenced unless another instance uses it."""
    return _build_service_action(
        "remove-kept-container",
        t"instance={instance_id}",
        t'[ -e "$records/$instance/name" ] && [ "$(cat "$records/$instance/name")" = {name} ] || exit 0',
        t'! is_running "$instance" || exit {STILL_RUNNING}',
        t"case $instance in",
        t'  *+*) remove_instance "$instance" ;;',
        t'  *) : >"$records/$instance/gone"; rm -f "$records/$instance/name" ;;',
        t"esac",
        shown=f"forget {name}: {instance_id} stays held",
    )


def remove_trials(backup_root: str) -> Action:
    """Remove every trial's service and copy."""
    return _build_service_action(
        "trial-remove",
        t'for record in "$records"/*+*; do',
        t'  case $(cat "$record/run" 2>/dev/null) in trial-*) remove_instance "${{record##*/}}" ;; esac',
        t"done",
        t"rm -rf -- {backup_root}/trial-*",
        timeout=limits.REMOVE,
        undo=_("only temporary copies are removed"),
    )


def launch_service(name: str, *, files: dict[str, str], isolated: bool, unit: str, shown: str) -> Action:
    """Create and start an instance. `files` are the files of its record, in which @ID@ is replaced by its id.

    With `isolated` it gets its own temporary unit. `unit` is the unit text for a host that has no unit of that name. The
    file contents reach the node over the script's standard input.
    """
    service = f"{name}.service"
    writes = [
        sh(t'printf %s {text} | sed "s|@ID@|$instance|g" >"$records/$instance/{file}"') for file, text in files.items()
    ]
    made = sh_lines(
        t"if ! is_loaded {service}; then",
        t'  mkdir -p "$records"/{service}; echo "$instance" >"$records"/{service}/made',
        t'  (umask 022; printf %s {unit} >"$unit_dir"/{service})',
        t"fi",
    )
    return _build_service_action(
        f"run {name}",
        t'[ -z "$(instance_named {name})" ] || exit {NAME_TAKEN}',
        t"instance={service}+$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')",
        t'mkdir -p "$records/$instance"',
        *writes,
        t'date -u +%Y-%m-%dT%H:%M:%S.%NZ >"$records/$instance/created"',
        flush_path(RECORDS),
        *([t': >"$records/$instance/alone"', t'mkdir -p "$runtime_unit_dir"'] if isolated else made),
        t'assign_unit "$instance"',
        t'start_unit "${{instance%%+*}}"',
        timeout=limits.RUN,
        undo=_("stop the service and remove its files"),
        shown=shown,
    )


def decode_service_description(document: object) -> str:
    """Decode an instance's description from a document that `record_services` wrote. Raises FormatError."""
    text = document.get("Service", "") if isinstance(document, dict) else ""
    return base64.b64decode(str(text)).decode("utf-8", "replace")
