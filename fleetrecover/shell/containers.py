"""Reads and writes of containers through the Docker or Podman CLI.

`cli` is that program. Each write checks the state first and is idempotent, like those in `actions`.
"""

import json
import posixpath
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from string.templatelib import Template
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd.wrappers import EtcdProcess
from fleetrecover.facts import RUN_LABEL
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import wal_dir
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.shell.data_users import refuse_containers_on_data
from fleetrecover.shell.environment import HELPER_LABEL, ONE_THREAD
from fleetrecover.shell.inspect import parse_inspect_output
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import flush_path, join, quote, sh, sh_lines
from fleetrecover.util.parsing import parse_json_object


def read_runtime_version(cli: str) -> Probe[str]:
    """Read the container runtime's version. Fails if its daemon does not respond."""
    side = "Client" if posixpath.basename(cli).startswith("podman") else "Server"
    script = sh(t"{ONE_THREAD} {cli} version --format '{{{{.{side}.Version}}}}'\n")
    return Probe(Command("cli-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


PODMANS = 125
INSPECT_EXIT_CODES = (0, 1, PODMANS)
"""Exit codes of a completed `inspect`. If an object is missing, Docker exits with 1 and Podman with 125."""


_ABSENT = re.compile("no such (?:object|container|image)|not known|unable to find|invalid reference", re.IGNORECASE)


def _extract_inspect_json(result: Result) -> str:
    """Return the list that `inspect` printed. Podman uses the same exit code for a failure, but then prints no list."""
    # Docker prints an empty list also when its daemon does not respond, which says nothing about the object.
    if result.exit_code and result.error_text and not _ABSENT.search(result.error_text):
        raise FormatError(result.error_text[-300:], source="inspect")
    return result.text or ("" if result.exit_code == PODMANS else "[]")


_RANCHER = sh(t"-e /rancher: -e ' \"entrypoint.sh'")
"""Matches Rancher's single container by its image, or by its command if the tag has moved."""
_IDS_WITHOUT_WORKLOADS = (
    r"$1 ~ /^[0-9a-f]+$/ && ($0 !~ /io\.kubernetes\.pod\.uid[=:][0-9a-f]+-/"
    r' || $3 == ENVIRON["NAME"] || index($3, ENVIRON["NAME"] ".") == 1) { print $1 }'
)
"""Leaves out the containers of workload pods, whose UID has dashes, unless the inventory names such a container."""


def inspect_etcd_containers(cli: str, name: str) -> Probe[tuple[Mapping[str, Any], ...]]:
    """Inspect every container that may be an etcd or belongs to a run, whether running, stopped or renamed.

    A container that has processes although the runtime reports it stopped (see `UNSEEN`) gets the status `running` and
    the flag `Unseen`.
    """
    # Runtimes format labels differently, but all print a label's full name.
    template = "{{.ID}} {{.Image}} {{.Names}} {{.Command}} {{.Labels}}"
    script = sh(
        t"export {ONE_THREAD}\n"
        t"listed=$({cli} ps -a --no-trunc --format {template}) || exit 1\n"
        t"ids=$(printf '%s\\n' \"$listed\" | grep -i -F -e etcd -e {name} -e {RUN_LABEL} {_RANCHER}"
        t" | NAME={name} awk {_IDS_WITHOUT_WORKLOADS})\n"
        t"[ -n \"$ids\" ] || {{ echo '[]'; exit 0; }}\n"
        t"{cli} inspect --type container $ids && code=0 || code=$?\n"
        # After the documents, list the containers that have processes.
        # BusyBox before 1.32 does not split a pattern at newlines, so each id gets its own -e.
        t"patterns=$(printf -- '-e %s ' $ids)\n"
        t"runs=$(grep -hsF $patterns /proc/[0-9]*/cgroup"
        t" | grep -oE '(/|docker-|libpod-)[0-9a-f]{{64}}' | sort -u) || :\n"
        t"printf '%s\\n' \"{RUNS}$runs\"\n"
        t'exit "$code"\n'
    )

    def parse(result: Result) -> tuple[Mapping[str, Any], ...]:
        text, mark, runs = result.text.rpartition(f"\n{RUNS}")
        found = parse_inspect_output(text if mark else result.text, "inspect")
        running = {each[-ID:] for each in runs.split()} if mark else set()
        return tuple(_correct_running_state(doc, running) for doc in found if not _is_root_helper(doc))

    return Probe(Command("containers", script, timeout=limits.LISTING, ok_codes=INSPECT_EXIT_CODES), parse)


RUNS = sh(t"runs: ")
ID = 64
"""Hexadecimal digits of a container's id."""


def _correct_running_state(doc: Mapping[str, Any], ids_with_processes: Collection[str]) -> Mapping[str, Any]:
    state = doc.get("State") or {}
    if doc.get("Id") not in ids_with_processes or state.get("Status") in ("running", "restarting", "paused"):
        return doc
    return {**doc, "State": {**state, "Status": "running", "Running": True, "Unseen": True}}


def _is_root_helper(doc: Mapping[str, Any]) -> bool:
    """Return whether this is a helper container that only provides root access (see `login_shell`)."""
    details = doc.get("Config")
    labels = details.get("Labels") if isinstance(details, Mapping) else None
    return isinstance(labels, Mapping) and HELPER_LABEL in labels


def inspect_images(cli: str, ids: Sequence[str]) -> Probe[dict[str, Mapping[str, Any]]]:
    """Inspect images by id. Missing images are left out."""
    wanted = join(ids)
    script = sh(t"{ONE_THREAD} {cli} inspect --type image {wanted}\n" if ids else t"echo '[]'\n")

    def parse(result: Result) -> dict[str, Mapping[str, Any]]:
        found = parse_inspect_output(_extract_inspect_json(result), "image inspect")
        return {str(item.get("Id", "")): item for item in found}

    return Probe(Command("images", script, timeout=limits.ENGINE, ok_codes=INSPECT_EXIT_CODES), parse)


def read_engine_info(cli: str) -> Probe[dict[str, Any] | None]:
    """Read the runtime's `info`, which has its defaults, or None if there is none. Podman's has another shape."""
    script = sh(t"{cli} info --format '{{{{json .}}}}' 2>/dev/null\n")

    def parse(result: Result) -> dict[str, Any] | None:
        try:
            return parse_json_object(result.text, "info")
        except FormatError:
            return None

    return Probe(Command("engine-info", script, timeout=limits.ENGINE, ok_codes=(0, 1)), parse)


_ETCD_IMAGE = re.compile(r"(?:\w[\w.:/-]*[/-])?etcd:\w[\w.-]*", re.ASCII)


def read_image_id(cli: str, reference: str) -> Probe[str | None]:
    """Read the id of an image on the node, or None if it is missing."""
    script = sh(t"{cli} inspect --type image {reference}\n")

    def parse(result: Result) -> str | None:
        found = parse_inspect_output(_extract_inspect_json(result), "image inspect")
        return str(found[0].get("Id", "")) or None if found else None

    return Probe(Command("has-image", script, timeout=limits.ENGINE, ok_codes=INSPECT_EXIT_CODES), parse)


def list_etcd_images(cli: str) -> Probe[tuple[str, ...]]:
    """List the node's images whose name ends in "etcd", each as NAME:TAG."""
    script = sh(t"{cli} images --format '{{{{.Repository}}}}:{{{{.Tag}}}}'\n")

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(line for line in result.text.splitlines() if _ETCD_IMAGE.fullmatch(line))

    return Probe(Command("etcd-images", script, timeout=limits.LISTING), parse)


def find_missing_networks(cli: str, names: Sequence[str]) -> Probe[tuple[str, ...]]:
    """Read which of these networks the node lacks. A swarm's worker sees an overlay only once it is used, so it lacks none."""
    script = sh(
        t"{cli} network ls >/dev/null || exit 1\n"
        t"[ \"$({cli} info -f '{{{{.Swarm.LocalNodeState}}}}' 2>/dev/null)\" != active ] || exit 0\n"
        t'for name in {join(names)}; do {cli} network inspect "$name" >/dev/null 2>&1 || echo "$name"; done\n'
    )

    def parse(result: Result) -> tuple[str, ...]:
        return tuple(name for name in names if name in result.text.splitlines())

    return Probe(Command("missing-networks", script, timeout=limits.LISTING), parse)


def inspect_container(cli: str, name: str) -> Probe[dict[str, Any] | None]:
    """Inspect one container (state, restart policy, id, labels). The result is None if it does not exist."""
    script = sh(t"{cli} inspect --type container {name}\n")

    def parse(result: Result) -> dict[str, Any] | None:
        found = parse_inspect_output(_extract_inspect_json(result), "inspect")
        return dict(found[0]) if found else None

    return Probe(Command("container-state", script, timeout=limits.ENGINE, ok_codes=INSPECT_EXIT_CODES), parse)


def read_container_logs(cli: str, name: str, lines: int = 15) -> Probe[str]:
    """Read the last lines of a container's log, each after its time."""
    script = sh(t"{cli} logs --tail {lines} --timestamps {name} 2>&1\n")
    return Probe(Command("container-logs", script, timeout=limits.PEEK, ok_codes=INSPECT_EXIT_CODES), lambda r: r.text)


def read_etcd_process(container_id: str) -> Probe[EtcdProcess | None]:
    """Read how a container's etcd was started; None if it does not run, or the login user may not read that."""
    script = sh(t"""for p in $(pgrep -x etcd 2>/dev/null); do
  grep -qsF {container_id} "/proc/$p/cgroup" || continue
  readlink "/proc/$p/cwd" || continue
  tr '\\n\\0' ' \\n' <"/proc/$p/cmdline" | sed 's/^/argument /'
  tr '\\n\\0' ' \\n' <"/proc/$p/environ" | sed -n '/^[^=]*PASSWORD/d; s/^ETCD_/variable &/p'
  break
done
true
""")

    def parse(result: Result) -> EtcdProcess | None:
        directory, *lines = result.text.split("\n")
        argv, environment = [], {}
        for line in lines:
            kind, __, text = line.partition(" ")
            if kind == "argument":
                argv.append(text)
            elif kind == "variable":
                name, __, value = text.partition("=")
                environment[name] = value
        return EtcdProcess(tuple(argv), environment, directory) if argv else None

    return Probe(Command("etcd-process", script, timeout=limits.PEEK), parse)


_FULL_ID = re.compile("[0-9a-f]{64}")


def exec_via_nsenter(
    cli: str, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str], fallback_command: Script
) -> Script:
    """Return a script equivalent to `fallback_command` (`CLI exec NAME PROGRAM …`) that takes a third of the time.

    It finds a process of the container and runs the program in its mount and network namespaces. It falls back to
    `fallback_command` if the process or program is missing, or if the container's environment sets the etcd user.
    """
    program = t"/usr/local/bin/{words[0]}"  # the location in etcd's and RKE's images
    process = sh(t"{cli} inspect --type container --format '{{{{.State.Pid}}}}' {name} 2>/dev/null")
    if _FULL_ID.fullmatch(name):
        # Each runtime names the cgroup like this. The monitor's cgroup also has the id, but with another prefix.
        process = sh(t"grep -lsE '/(docker-|libpod-)?{name}' /proc/[0-9]*/cgroup")
    given = join(f"{key}={value}" for key, value in environment if value)
    return sh(t"""p=$({process}) || :
p=${{p#/proc/}}; p=${{p%%/*}}
n=$(command -v nsenter) || n=
if [ "${{p:-0}}" != 0 ] && [ -n "$n" ] && [ -x "/proc/$p/root{program}" ] && ! grep -qs ETCDCTL_USER "/proc/$p/environ"; then
  exec env -i {ONE_THREAD} {given} "$n" -t "$p" -m -n -r -- {program} {join(words[1:])}
fi
exec {fallback_command}
""")


def record_containers(cli: str, paths: RunPaths, container_ids: Sequence[str], data: str) -> Action:
    """Save `inspect` of the node's etcd containers and whether it has data, once, before anything is changed."""
    target, temporary = paths.containers_file, paths.containers_file + ".new"
    ids = join(container_ids)
    inspect = t"{cli} inspect --type container {ids}" if container_ids else t"echo '[]'"
    return Action.from_lines(
        "record-containers",
        t"umask 077",
        t"[ ! -s {target} ] || exit 0",
        t"{inspect} > {temporary}",
        t"if {wal_dir.data_exists_condition(paths, posixpath.join(data, 'member'))};"
        t" then rm -f {paths.no_data_marker}; else : > {paths.no_data_marker}; fi",
        t"mv {temporary} {target}",
        flush_path(paths.root),
        undo=_("nothing to undo"),
    )


UNSEEN = sh(t"""unseen() {{
  id=$2
  [ "${{#id}}" = 64 ] || id=$("$1" inspect --type container -f '{{{{.Id}}}}' "$2" 2>/dev/null) || return 1
  [ "${{#id}}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != {limits.STOP_GRACE} ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt {limits.STOP_GRACE + 5} ] || return 1
    sleep 1
  done
}}
theirs() {{ grep -lsE "/(docker-|libpod-)?$id(\\.scope)?(/|\\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\\n'; }}""")
"""`unseen CLI NAME` kills the processes of a container that the runtime reports as stopped. Fails if there are none.

A runtime that dies while starting a container forgets it, and etcd keeps running. Docker before 23 then refuses every
start ("already exists", "id already in use") and reports as stopped a container that still writes to the data. The
processes are found by the container id in their cgroup.
"""


def _format_stop_command(cli: str, name: str, grace: int) -> Script:
    return sh(t"{cli} stop -t {grace} {name}")


def _stop_and_kill_strays(
    cli: str, name: str, grace: int = limits.STOP_GRACE, *, unless: Script | None = None
) -> list[Script]:
    """Return lines that stop a container, even if the runtime has lost track of it.

    If the command `unless` succeeds, the container has exited: `stop` is skipped, but stray processes are still killed.
    """
    stop = sh(t"{_format_stop_command(cli, name, grace)} >/dev/null")
    return sh_lines(UNSEEN, t"{unless} || {stop}" if unless else stop, t"unseen {cli} {name} || :")


def _format_start_command(cli: str, name: str, how: Template = t"start") -> Script:
    """Return the command that starts or restarts a container. It needs `UNSEEN`."""
    return sh(t"{{ {cli} {how} {name} >/dev/null || {{ unseen {cli} {name} && {cli} start {name} >/dev/null; }}; }}")


def _build_container_action(name: str, *lines: Script | Template, timeout: float, undo: str = "") -> Action:
    """Build an action whose lines include `UNSEEN`, which is displayed as a one-line comment."""
    comment = "# unseen: kill processes of a container that its runtime reports as stopped"
    shown = "\n".join(comment if line == UNSEEN else line for line in sh_lines(*lines))
    return Action.from_lines(name, t"export {ONE_THREAD}", *lines, timeout=timeout, undo=undo, shown=shown)


def fence_container(
    cli: str, container_id: str, name: str, backup_name: str, *, paused: bool = False, grace: int = limits.STOP_GRACE
) -> Action:
    """Disable etcd's restart policy, stop it, and rename it. It is killed `grace` seconds after SIGTERM."""
    action = _build_container_action(
        "fence",
        t"{cli} update --restart=no {container_id} >/dev/null",
        *([t"{cli} unpause {container_id} >/dev/null"] if paused else []),
        # A crash-looping container may have just started. Its PID 1 ignores SIGTERM until it installs a handler,
        # which would waste the grace period.
        t"said=$({cli} inspect -f '{{{{.RestartCount}}}} {{{{.State.Status}}}} {{{{.Name}}}}' {container_id})",
        t"set -- $said",
        t'[ "$1" = 0 ] || sleep {limits.DEAF:g} 2>/dev/null || sleep 1',
        *_stop_and_kill_strays(cli, container_id, grace, unless=sh(t'[ "$1 $2" = "0 exited" ]')),
        # docker has a slash before the name, podman none
        t'[ "${{3#/}}" = {backup_name} ] || {cli} rename {container_id} {backup_name}',
        timeout=limits.CONTAINER,
        undo=_(
            "{cli} rename {kept_name} {name}, restore its restart policy, and start it if it was running",
            cli=quote(cli),
            kept_name=backup_name,
            name=name,
        ),
    )
    return action.with_outline(
        f"{quote(cli)} update --restart=no {quote(name)}",
        _format_stop_command(cli, name, grace),
        f"{quote(cli)} rename {quote(name)} {quote(backup_name)}",
    )


def refuse_data_in_use(cli: str, data: str, wal: str = "") -> list[Script]:
    """Return lines that exit with STILL_RUNNING if a running container may write below `data` or `wal`.

    `data_users.refuse_containers_on_data` says which containers count. One that cannot be inspected does.
    """
    return refuse_containers_on_data(cli, data, wal)


def skip_if_container_exists(cli: str, name: str, create_action: Action) -> Action:
    """Wrap an action so that it creates its container only if the name is free."""
    there = t"if {cli} inspect --type container {name} >/dev/null 2>&1; then exit 0; fi\n"
    script = Script(create_action.command.script.replace("set -eu\n", sh(t"set -eu\n{there}"), 1))
    return replace(create_action, command=replace(create_action.command, script=script))


def create_container_from_argv(name: str, argv: Sequence[str], env_file: Sequence[str], shown: Sequence[str]) -> Action:
    """Create a container from a complete `docker run` or `create` argv whose `--env-file` is /dev/stdin.

    The environment is piped from the shell's builtin `printf`, so it is never on a command line or in a file. `shown`
    is the argv to display, with secrets masked.
    """
    command = join(argv) + sh(t" >/dev/null")
    lines = join(env_file)
    script = t"printf '%s\\n' {lines} | {command}" if env_file else t"{command} </dev/null"
    visible = join(shown)
    return Action(
        Command(name, sh(t"set -eu\n{script}\n"), timeout=limits.RUN, shown=visible), undo=_("the container is removed")
    )


def save_image(cli: str, reference: str) -> Command:
    """Write an image to standard output in the format of `load`. This is a read, though a long one."""
    return Command("image-save", sh(t"{cli} save {reference}\n"), timeout=limits.IMAGE, most=bounds.IMAGE)


def load_image(cli: str, reference: str, image_id: str) -> Action:
    """Load an image from standard input, and make sure that `reference` resolves to it."""
    tag = [sh(t"{cli} inspect --type image {reference} >/dev/null 2>&1 || {cli} tag {image_id} {reference}")]
    return Action.from_lines(
        "image-load",
        t"{cli} load >/dev/null",
        *(tag if image_id and image_id != reference and "@" not in reference else []),
        t"{cli} inspect --type image {reference} >/dev/null",
        timeout=limits.IMAGE,
        undo=_("the image stays"),
    )


def remove_container(cli: str, name: str, run_label: str, run: str, *, grace: int = limits.STOP_GRACE) -> Action:
    """Stop and remove a container, but only if it carries this run's label."""
    label = "{{index .Config.Labels " + json.dumps(run_label) + "}}"
    template = f"{{{{.Id}}}} {{{{.HostConfig.RestartPolicy.Name}}}} {label}"  # podman has no word for no policy
    action = _build_container_action(
        "remove-container",
        t"said=$({cli} inspect --type container -f {template} {name} 2>/dev/null) || exit 0",
        t"its=${{said%% *}} said=${{said#* }}",
        t'[ "${{said#* }}" = {run} ] || exit {NAME_TAKEN}',
        t'case ${{said%% *}} in no|"") ;; *) {cli} update --restart=no "$its" >/dev/null ;; esac',
        *_stop_and_kill_strays(cli, sh(t'"$its"'), grace),
        t'{cli} rm "$its" >/dev/null',
        timeout=limits.CONTAINER,
        undo=_("the run created this container and can create it again"),
    )
    return action.with_outline(_format_stop_command(cli, name, grace), f"{quote(cli)} rm {quote(name)}")


def restart_container(cli: str, name: str) -> Action:
    how = t"restart -t {limits.STOP_GRACE}"
    action = _build_container_action("restart", UNSEEN, _format_start_command(cli, name, how), timeout=limits.CONTAINER)
    return action.with_outline(sh(t"{cli} {how} {name}"))


def stop_container(cli: str, name: str) -> Action:
    """Stop a container gracefully, so that etcd flushes its commit index."""
    return _build_container_action("stop", *_stop_and_kill_strays(cli, name), timeout=limits.CONTAINER)


def _rename_unless_taken(cli: str, cid: str, name: str) -> list[Script]:
    """Return lines that rename a container unless the name is taken.

    Afterwards, $3 says whether it is paused and $4 whether it is waiting to restart.
    """
    template = "{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}"
    return sh_lines(
        # No field contains blanks. The container that has the name, if any, is printed second.
        t"said=$({cli} inspect --type container -f {template} {cid} {name} 2>/dev/null) || true",
        t"set -- $said",  # if the container is gone, the next command reports it
        t'for holder in ${{1:-}} ${{5:-}}; do [ "$holder" = {cid} ] || exit {NAME_TAKEN}; done',
        t"called=${{2:-}}",
        t'[ "${{called#/}}" = {name} ] || {cli} rename {cid} {name}',
    )


def start_original_container(cli: str, container_id: str, name: str, restart_policy: str) -> Action:
    """Start a node's original container with its name, restart policy and command. Unpause it if it is paused."""
    cid = quote(container_id)
    action = _build_container_action(
        "start",
        *_rename_unless_taken(cli, cid, name),
        t"{cli} update --restart={restart_policy} {cid} >/dev/null",
        t'[ "$3" != true ] || {cli} unpause {cid} >/dev/null',
        # A crash-looping container backs off for up to a minute, and `start` does not end that wait.
        UNSEEN,
        t'if [ "$4" = true ]; then {cli} restart -t 30 {cid} >/dev/null; else {_format_start_command(cli, cid)}; fi',
        timeout=limits.START_REBUILT,
        undo=_("stop and rename the container again"),
    )
    return action.with_outline(
        f"{quote(cli)} rename {cid} {quote(name)}",
        f"{quote(cli)} update --restart={quote(restart_policy)} {quote(name)}",
        f"{quote(cli)} start {quote(name)}",
    )


def restore_container_name(cli: str, container_id: str, current_name: str, name: str) -> Action:
    """Give a container, which may be running, its original name unless the name is taken."""
    action = Action.from_lines(
        "give-name-back",
        *_rename_unless_taken(cli, container_id, name),
        undo=f"{quote(cli)} rename {quote(name)} {quote(current_name)}",
    )
    return action.with_outline(f"{quote(cli)} rename {quote(current_name)} {quote(name)}")


def start_container(cli: str, name: str) -> Action:
    """Start a stopped container. Do nothing if it is running."""
    return _build_container_action("start", UNSEEN, _format_start_command(cli, name), timeout=limits.CONTAINER)


def set_restart_policy(cli: str, name: str, restart_policy: str) -> Action:
    return Action.from_lines("restart-policy", t"{cli} update --restart={restart_policy} {name} >/dev/null")


def restore_container(cli: str, container_id: str, name: str, restart_policy: str, *, start: bool) -> Action:
    """Give a container the name and restart policy that it had, and start it if it ran."""
    return _build_container_action(
        "put-container-back",
        *_rename_unless_taken(cli, container_id, name),
        t"{cli} update --restart={restart_policy} {container_id} >/dev/null",
        *([UNSEEN, _format_start_command(cli, container_id)] if start else []),
        timeout=limits.CONTAINER,
    )


def remove_backup_container(cli: str, container_id: str, backup_name: str) -> Action:
    """Remove a backup container if it still has its backup name and is not running."""
    template = "{{.Name}} {{.State.Running}}"
    return Action.from_lines(
        "remove-kept-container",
        t"{cli} inspect --type container {container_id} >/dev/null 2>&1 || exit 0",
        t"said=$({cli} inspect --type container -f {template} {container_id})",
        t'[ "${{said#/}}" = {quote(f"{backup_name} false")} ] || exit {STILL_RUNNING}',
        t"{cli} rm {container_id} >/dev/null",
        undo=_("cannot be undone"),
    )
