"""Reads and writes of static pods: their manifests, and the containers that the kubelet runs for them.

A manifest in the kubelet's directory is an etcd that starts by itself. A fenced manifest is stored in a sibling
directory whose name ends in `.fleetrecover`, never in the kubelet's own. That directory also has the manifest and log
of each temporary etcd that fleetrecover runs: an isolated copy or a joining member.

With containerd, all containers are managed through `ctr`. With CRI-O, the kubelet's are queried through `crictl`, and
temporary ones are run by Podman, which shares CRI-O's images, because CRI cannot give a pod a loopback-only network.
With Docker (dockershim or cri-dockerd), `docker` does both. It only reads the kubelet's containers: the kubelet finds them by
their names, and restarts them itself. Each script detects the runtime on its node.

containerd stores an image that CRI has pulled under its full name, and `ctr` takes a name literally. So every name that
goes to `ctr` is normalized. The other runtimes resolve a manifest's name themselves.

The kubelet normally stops a pod whose manifest is removed. It does not if it has not reached the apiserver since it
started, as after quorum loss: it keeps the pod and restarts it when killed. So if the pod does not stop soon, the
script stops the kubelet (which stops no container), stops etcd gracefully, and starts the kubelet again. On Docker it
always does. After an interruption, the marker file KUBELET tells the next script to start the kubelet.
"""

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from string.templatelib import Template
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.docker.spec import normalize_image_reference
from fleetrecover.etcd.symptoms import REMOVED
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import wal_dir
from fleetrecover.shell.base import WAITING, Action, Probe
from fleetrecover.shell.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.shell.data_users import refuse_processes_on_data
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.pod_scripts import (
    CRICTL,
    CRIO,
    DETECT,
    DIRECTORIES,
    DOCKER,
    DOCKER_PREFIX,
    ENGINE,
    KUBELET_CHANGE,
    KUBELET_UNIT,
    MANIFESTS,
    MEMBER,
    QUERIES,
    STATIC_CONTAINERS,
    THEIRS,
)
from fleetrecover.shell.syntax import (
    define_shell_function,
    flush_path,
    join,
    load_node_script,
    printf,
    quote,
    sh,
    sh_lines,
    split_lines,
)
from fleetrecover.shell.trial import TRIAL_PREFIX

CLI = "ctr"
"""Stands for this runtime where a command takes a container CLI."""
KUBELET = "kubelet-to-start"
NO_PODMAN = sh(t" without podman")
"""The suffix of the version of a CRI-O host that has no Podman to run temporary containers."""
OWN = "kubelet"
"""Used in place of a container name for the etcd that the kubelet runs."""
MOST = 262_144
"""Bytes of a manifest that are read."""
ENGINE_UNIT = sh(
    t"{DETECT}; case $engine in {CRIO}) unit=crio ;; {DOCKER}) unit=docker ;; *) unit=containerd ;; esac\n"
)
"""A line that sets `unit` to the systemd unit of the kubelet's container runtime."""
_TAKE_OVER = 6
"""Seconds to wait for the kubelet to stop a pod."""
_SLOW_STOP = 55
"""Seconds in which any kubelet stops a pod, unless it keeps it: it looks for manifests every 20 s, and gives etcd 30 s."""
_START_POD = limits.START_REBUILT + limits.SLOW_POD

_READ_FUNCTIONS = (
    DIRECTORIES
    + ENGINE
    + KUBELET_UNIT
    + define_shell_function("manifest_id", Script('{ stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32'))
)
_FLUSH = define_shell_function(
    "flush_manifests",
    sh(t'for directory in "$manifests" "$fenced_dir"; do\n') + flush_path(sh(t'"$directory"')) + sh(t"\ndone"),
)
"""A plain `sync` would wait for every filesystem of the host, and so for a pod's dead volume."""
_CHANGE = (
    _READ_FUNCTIONS
    + _FLUSH
    + KUBELET_CHANGE
    + load_node_script(
        "pod-changes.sh",
        FR_KUBELET=KUBELET,
        FR_GRACE=limits.STOP_GRACE,
        FR_TAKE_OVER=_TAKE_OVER,
        FR_SLOW_STOP=_SLOW_STOP,
        FR_SLOW_START=limits.SLOW_POD,
        FR_WAITING=WAITING,
    )
)

_MOVE_TO_TARGET = sh(
    t'if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit {NAME_TAKEN};'
    t' mv "$manifest" "$target"; flush_manifests; fi'
)
_THERE = f"{MANIFESTS}/{{}}"
_ASIDE = f"{MANIFESTS}.fleetrecover/{{}}"


def manifest_file_name(name: str) -> str:
    """Return the file name of the manifest called `name`.

    >>> manifest_file_name("etcd"), manifest_file_name("etcd.yml"), manifest_file_name("etcd.yaml.bak")
    ('etcd.yaml', 'etcd.yml', 'etcd.yaml.bak')
    """
    whole = name.endswith((".yml", ".json", ".manifest")) or ".yaml." in name
    return name if whole else f"{name}.yaml"


def manifest_name_of_file(file: str) -> str:
    return file.removesuffix(".yaml")


def _build_pod_action(
    name: str, *lines: Script | Template, timeout: float = limits.CONTAINER, undo: str = "", shown: str = ""
) -> Action:
    """Build an action from the shell functions and `lines`. Only `lines` are displayed."""
    # `engine_responds` comes first, because an unresponsive runtime would look like one without containers.
    return Action.from_lines(
        name, *split_lines(_CHANGE), t"engine_responds", *lines, timeout=timeout, undo=undo, shown=shown or sh(*lines)
    )


def _build_start_action(name: str, *lines: Script | Template, undo: str = "", shown: str = "") -> Action:
    """Build an action whose lines may end with `start_pod`."""
    return replace(_build_pod_action(name, *lines, timeout=_START_POD, undo=undo, shown=shown), awaits_kubelet=True)


# --- reads ---


def read_pod_runtime_version() -> Probe[str]:
    """Read the runtime and its version. Fails if it does not respond, or if RKE2 or k3s manages etcd."""
    script = sh(t"""for distribution in rke2 k3s; do
  if [ -d "/var/lib/rancher/$distribution/server/db/etcd" ]; then echo "$distribution has its own etcd here" >&2; exit 1; fi
done
{DETECT}
if [ "$engine" = {DOCKER} ]; then
  version=$(docker version --format '{{{{.Server.Version}}}}') || exit 1
  echo "{DOCKER} $version"
elif [ "$engine" = {CRIO} ]; then
  version=$({CRICTL} version) || exit 1
  echo "{CRIO} $(echo "$version" | sed -n 's/^RuntimeVersion: *//p')$(command -v podman >/dev/null || echo '{NO_PODMAN}')"
else
  version=$(ctr version) || exit 1
  echo "containerd $(echo "$version" | sed -n '/^Server/,$s/^ *Version: *//p')"
fi
""")
    return Probe(Command("cli-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


def list_manifests(name: str | None = None) -> Probe[tuple[Mapping[str, Any], ...]]:
    """List every active or fenced manifest that may be etcd's, or only the one called `name`, with its text and state.

    A row has `file`, `placed` (in the kubelet's directory), `id`, `changed` (epoch seconds) and `running` (a temporary
    container of that name is running). It also has the node's `engine`, `pods` (the kubelet's etcd is running) and
    `kubelet` (the kubelet is running).
    """
    script = _READ_FUNCTIONS.lstrip() + load_node_script(
        "pod-listing.sh", FR_ONLY=manifest_file_name(name) if name is not None else "", FR_MOST=MOST
    )
    return Probe(
        Command("manifests" if name is None else "manifest", script, timeout=limits.LISTING), _parse_manifest_listing
    )


def _parse_manifest_listing(result: Result) -> tuple[Mapping[str, Any], ...]:
    first, *rest = result.text.splitlines()
    engine, kubelet, pods = first.split()
    found = []
    for line in rest:
        _, placed, running, manifest_id, changed, text, file = line.split(" ", 6)
        row = {
            "file": file,
            "placed": placed == "1",
            "running": running == "1",
            "id": manifest_id,
            "changed": int(changed),
        }
        found.append({**row, "text": text, "engine": engine, "kubelet": kubelet == "1", "pods": pods != "0"})
    return tuple(found)


def _log_shell_functions(lines: int) -> Script:
    return load_node_script("pod-log.sh", FR_LINES=lines, FR_REMOVED=REMOVED)


def read_pod_log_files(lines: int) -> Script:
    """Return a script that prints the log of etcd's pod without asking a container runtime."""
    return sh(t"manifests={MANIFESTS}\n{MEMBER}\n{_log_shell_functions(lines)}log_from_files\n")


def read_pod_logs(name: str, lines: int) -> Probe[str]:
    """Read the last log lines of a temporary container, or else of each recent container of the kubelet's etcd."""
    log = t'"$fenced_dir"/{name + ".log"}'
    script = sh(t"""{DIRECTORIES.lstrip()}{ENGINE}{_log_shell_functions(lines)}log={log}
if [ "$engine" != {DOCKER} ]; then
  if [ -e "$log" ]; then tail -n {lines} "$log"; else log_from_files; fi
elif [ -e "$log" ]; then
  docker logs --tail {lines} --timestamps {DOCKER_PREFIX + name} 2>&1
else
  kubelet_etcd_ids | log_from_docker
fi
""")
    return Probe(Command("container-logs", script, timeout=limits.PEEK, ok_codes=(0, 1)), lambda r: r.text)


def read_image_digest(reference: str) -> Probe[str | None]:
    """Read an image's digest (with CRI-O or Docker, its id), or None if it is missing."""
    ctr_filter = f"name=={normalize_image_reference(reference)}"
    script = sh(t"""{DETECT}
if [ "$engine" = {DOCKER} ]; then
  docker inspect --type image --format '{{{{.Id}}}}' {reference} 2>/dev/null || docker version >/dev/null
elif [ "$engine" = {CRIO} ]; then
  {CRICTL} images --quiet {reference}
else
  ctr --namespace k8s.io images ls {ctr_filter} | sed -n '2s/.* \\(sha256:[0-9a-f]*\\) .*/\\1/p'
fi
""")
    asked = Command("has-image", script, timeout=limits.ENGINE, shown=f"crictl images {quote(reference)}")
    return Probe(asked, lambda r: r.text.strip() or None)


_EXEC = f"{DIRECTORIES.lstrip()}{MEMBER}\n{DETECT}\n{QUERIES}" + load_node_script(
    "pod-exec.sh", FR_OWN=OWN, FR_PREFIX=DOCKER_PREFIX, FR_THEIRS=THEIRS
)


def build_pod_exec_argv(name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> tuple[str, ...]:
    """Return the argv that runs a program with a container's files and network.

    `name` is a temporary container, an active manifest, or OWN. nsenter is used because neither `ctr tasks exec` nor
    `crictl exec` can set variables, and the image has no `env`.
    """
    return ("sh", "-c", _EXEC, name, *(f"{key}={value}" for key, value in environment), *words)


# --- changes ---


def refuse_etcd_using_data(data: str, wal: str = "") -> list[Script]:
    """Return lines that exit with STILL_RUNNING if any etcd process on the node uses the directory `data` or `wal`.

    An etcd counts if its `--data-dir=` names the directory, or if it has a file open there.
    """
    return refuse_processes_on_data(data, wal, only_etcd=True)


def record_manifests(paths: RunPaths, ids: Sequence[str], data: str) -> Action:
    """Save the manifests and the state that undo needs, in the shape of `inspect`."""
    target, new = paths.containers_file, paths.containers_file + ".new"
    one = t'{{"Id":"%s","Name":"/%s","State":{{"Status":"%s"}},"HostConfig":{{"RestartPolicy":{{"Name":"%s"}}}},"Manifest":"%s"}}'
    known, no_data = sh(sh(*map(quote, ids), sep="|") or t"-"), paths.no_data_marker
    return _build_pod_action(
        "record-containers",
        t"[ ! -s {target} ] || exit 0",
        t"comma=; running=$(kubelet_etcd_pids)",
        t"pod_state() {{",
        t'  if [ -n "$running" ]; then echo running; elif kubelet_runs; then echo restarting; else echo exited; fi',
        t"}}",
        t"{{",
        t'  printf "["',
        t'  for manifest in "$manifests"/* "$fenced_dir"/*; do',
        t'    [ -f "$manifest" ] || continue',
        t'    id=$(manifest_id "$manifest")',
        t"    case $id in",
        t"      {known})",
        t'        file=$(printf %s "${{manifest##*/}}" | tr -cd "A-Za-z0-9._-")',
        t"        state=exited policy=no text=$(base64 \"$manifest\" | tr -d '\\n')",
        t'        if [ "${{manifest%/*}}" = "$manifests" ]; then state=$(pod_state); policy=always; fi',
        t'        printf \'%s{one}\' "$comma" "$id" "${{file%.yaml}}" "$state" "$policy" "$text"',
        t"        comma=, ;;",
        t"    esac",
        t"  done",
        t'  echo "]"',
        t"}} >{new}",
        t"if {wal_dir.data_exists_condition(paths, f'{data}/member')}; then rm -f {no_data}; else : >{no_data}; fi",
        t"mv {new} {target}",
        flush_path(paths.root),
        undo=_("nothing to undo"),
    )


def _shorten_stop_grace(grace: int) -> list[Script]:
    """Return the line that shortens the waits for the kubelet's own stop, and for ours after it."""
    return [sh(t"FR_GRACE={grace} FR_TAKE_OVER={grace}")] if grace < limits.STOP_GRACE else []


def fence_pod(manifest_id: str, name: str, backup_name: str, *, grace: int = limits.STOP_GRACE) -> Action:
    """Move the manifest out of the kubelet's directory, and check that no etcd container or listener remains."""
    kept = manifest_file_name(backup_name)
    return _build_pod_action(
        "fence",
        *_shorten_stop_grace(grace),
        t"find_manifest {manifest_id}",
        t'target="$fenced_dir"/{kept}',
        t'mkdir -p "$fenced_dir"',
        t'if [ "${{manifest%/*}}" = "$fenced_dir" ]; then file=${{manifest##*/}}; remove_temporary "${{file%.yaml}}"; fi',
        _MOVE_TO_TARGET,
        t"stop_kubelet_etcd || exit {STILL_RUNNING}",
        t"ports=$(sed -n 's/.*--listen-[a-z]*-urls=//p' \"$target\" | grep -o ':[0-9][0-9]*' | tr -d : | sort -u)",
        t'for port in $ports; do ! is_listening "$port" || exit {STILL_RUNNING}; done',
        timeout=limits.CONTAINER + limits.STOP_GRACE,
        undo=_("the manifest {file} is moved back", file=manifest_file_name(name)),
        shown=f"mv {_THERE.format(manifest_file_name(name))} {_ASIDE.format(manifest_file_name(backup_name))}"
        "   (and on Docker, or if etcd runs on: "
        "systemctl stop kubelet; kill ITS-PROCESS; systemctl start kubelet)",
    )


def activate_manifest(manifest_id: str, name: str, *, start: bool) -> Action:
    """Move a manifest into the kubelet's directory and wait for its pod. Without `start`, stop the kubelet first.

    An etcd that was found stopped can only stay stopped that way, because a running kubelet starts every manifest.
    """
    return _build_start_action(
        "start" if start else "put-container-back",
        *([] if start else [t"if kubelet_runs; then systemctl stop kubelet; fi"]),
        t"find_manifest {manifest_id}",
        t'target="$manifests"/{manifest_file_name(name)}',
        _MOVE_TO_TARGET,
        t"start_pod" if start else t'kubelet_etcd_pids | while read -r _ pid; do stop_process "$pid"; done',
        undo=_("move the manifest out of the kubelet's directory again"),
        shown=f"mv {_ASIDE.format(manifest_file_name(name) + '…')} {_THERE.format(manifest_file_name(name))}; "
        f"systemctl {'start' if start else 'stop'} kubelet",
    )


def offer_manifest(manifest_id: str, name: str, timeout: int) -> Action:
    """Move a manifest into the kubelet's directory, and wait until etcd answers its peers.

    It prints WAITING unless the pod starts within `timeout` seconds. A kubelet that has to start first gets longer.
    """
    return _build_pod_action(
        "offer-manifest",
        t"find_manifest {manifest_id}",
        t'target="$manifests"/{manifest_file_name(name)}',
        t"earlier_ids=$(kubelet_etcd_ids)",
        _MOVE_TO_TARGET,
        t"if kubelet_runs; then patience={timeout}; else patience={2 * limits.PROMPT_KUBELET}; fi",
        t"resume_kubelet",
        # Without an API server, the kubelets of Docker's years need nearly as long as with one that holds them.
        t'[ "$engine" != {DOCKER} ] || exit 0',
        t'await_container "$patience" || {{ echo {WAITING}; exit 0; }}',
        # etcd opens its metrics port last, after the initial corruption check.
        t"port=$(sed -n 's/.*--listen-metrics-urls=[^,]*:\\([0-9][0-9]*\\).*/\\1/p' \"$target\")",
        t"tries=0",
        t'until [ -z "$port" ] || is_listening "$port" || [ "$tries" -ge {limits.INITIAL_CHECK * 10} ]; do',
        t"  sleep 0.1; tries=$((tries + 1))",
        t"done",
    )


def deactivate_manifest(manifest_id: str, name: str) -> Action:
    """Store a manifest that must not start under its own name, outside the kubelet's directory."""
    return fence_pod(manifest_id, name, name)


def write_manifest(name: str, text: str, shown: str) -> Action:
    """Install a new manifest atomically, and wait for the kubelet to start it."""
    return _build_start_action(
        f"run {name}",
        t'mkdir -p "$fenced_dir" "$manifests"',
        t'target="$manifests"/{manifest_file_name(name)}',
        t'[ ! -e "$target" ] || exit {NAME_TAKEN}',
        t'{{ {printf(text.encode())}; }} >"$fenced_dir/new"',
        t'mv "$fenced_dir/new" "$target"',
        t"flush_manifests",
        t"start_pod",
        undo=_("the manifest is removed"),
        shown=shown,
    )


def run_temporary_container(
    name: str,
    manifest_text: str,
    image: str,
    ctr: Sequence[str],
    podman: Sequence[str],
    env: Sequence[str],
    shown: str,
    *,
    docker: Sequence[str] = (),
) -> Action:
    """Run a temporary container with the arguments for `ctr run`, `podman run` or `docker run`, and store its manifest.

    The environment is passed through a pipe, never on a command line.
    """
    absent = t'{quote(f"the image {image} is not on this node any more:")} "$puller" {quote(sh(t"pull {image}"))}'
    given = t"printf '%s\\n' {join(env)} | " if env else t""
    return _build_pod_action(
        f"run {name}",
        # CRI-O deletes all images after a power failure.
        t'if [ "$engine" = {DOCKER} ]; then puller=docker; else puller=crictl; fi',
        t"has_image {join([image, normalize_image_reference(image)])} || {{ echo {absent} >&2; exit 1; }}",
        t'mkdir -p "$fenced_dir"',
        t'log="$fenced_dir"/{name + ".log"}',
        t': >"$log"',
        t'{{ {printf(manifest_text.encode())}; }} >"$fenced_dir/new"',
        t'mv "$fenced_dir/new" "$fenced_dir"/{manifest_file_name(name)}',
        t'{given}if [ "$engine" = {DOCKER} ]; then',
        t"  docker run --security-opt label=disable {join(docker)} >/dev/null",
        t'elif [ "$engine" = {CRIO} ]; then',
        # Never pull: the registry may be down with the cluster. A Podman container could not use files with another
        # container's SELinux label.
        t'  podman run --pull never --security-opt label=disable --log-driver k8s-file --log-opt "path=$log"'
        t" {join(podman)} >/dev/null",
        t"else",
        t'  ctr_k8s run --detach --log-uri "file://$log" {join(ctr)} >/dev/null',
        # A leftover manifest would look like a container that ran and exited.
        t"fi || {{ code=$?; remove_temporary {name}",
        t'  rm -f "$fenced_dir"/{manifest_file_name(name)} "$log"; exit "$code"; }}',
        timeout=limits.RUN,
        undo=_("the container is removed"),
        shown=shown,
    )


def run_image_program_once(image: str, words: Sequence[str], mount: tuple[str, str] | None = None) -> Script:
    """Return a command that runs a program of the image to its end, without a network. `mount` is (source, target).

    The container that writes to a mount has a fixed name, so that one from an interrupted attempt is stopped first.
    """
    ctr, name = (t"ctr --namespace k8s.io"), (t"fleetrecover-restore" if mount else t'"fleetrecover-tool-$$"')
    # `check --trial` takes no lock. Under the fixed name it would stop the container of a restore, or of another trial.
    if mount and (run := posixpath.basename(mount[0])).startswith(TRIAL_PREFIX):
        name = t"fleetrecover-{run}"
    volume = ["-v", ":".join(mount)] if mount else []
    bind = ["--mount", f"type=bind,src={mount[0]},dst={mount[1]},options=rbind:rw"] if mount else []
    options = ["--rm", "--network=none", "--security-opt=label=disable", "--user=0:0", "-e", "ETCDCTL_API=3", *volume]
    ctr_arguments = join([*bind, normalize_image_reference(image)])
    arguments = t"--name {name} {join([*options, '--entrypoint', words[0], image, *words[1:]])}"
    return sh(
        t'if {DETECT}; [ "$engine" = {CRIO} ]; then podman run --replace --pull=never {arguments}; '
        t'elif [ "$engine" = {DOCKER} ]; then docker rm --force {name} >/dev/null 2>&1 || true; docker run {arguments}; '
        t"else {{ {ctr} tasks delete --force {name}; {ctr} containers delete {name}; }} >/dev/null 2>&1 || true; "
        t"{ctr} run --rm --env ETCDCTL_API=3 {ctr_arguments} {name} {join(words)} </dev/null; fi"
    )


def list_active_static_pods(names: Sequence[str]) -> Probe[tuple[str, ...]]:
    """Read which of these static pods the kubelet keeps running."""
    script = sh(t"{DIRECTORIES.strip()}\n{_active_static_pods_script(names)}\n")
    return Probe(Command("neighbours", script, timeout=limits.PEEK), lambda result: tuple(result.text.splitlines()))


def _active_static_pods_script(names: Sequence[str]) -> Script:
    tests = (sh(t'[ ! -f "$manifests"/{manifest_file_name(name)} ] || echo {name}; ') for name in names)
    return sh(t"if systemctl is-active --quiet kubelet 2>/dev/null; then {sh(*tests, sep='')}:; fi")


def record_running_dependents(paths: RunPaths, names: Sequence[str]) -> Action:
    """Record which of these static pods `restart_dependents` has to restart.

    They keep running meanwhile: no interruption can then leave a control plane's manifest out of its directory.
    """
    target = paths.path_of("stopped")
    lines = sh_lines(
        *split_lines(DIRECTORIES),
        t"umask 077",
        t"{_active_static_pods_script(names)} >>{target}",
        flush_path(paths.root),
    )
    return Action.from_lines(
        "stop-neighbours", *lines, shown=_("record which of these static pods run; they are restarted later")
    )


def restart_dependents(names: Sequence[str]) -> Action:
    """End the containers of these static pods. The kubelet starts them again, after a back-off of up to 5 minutes."""
    script = load_node_script("pod-restart-dependents.sh", FR_SHORT_GRACE=limits.SHORT_GRACE)
    return _build_pod_action(
        "start-neighbours",
        t"set -- {join(names)}",
        *split_lines(STATIC_CONTAINERS + script),
        timeout=limits.START_REBUILT,
        shown=f"kill THEIR-PROCESSES   (of {', '.join(names)}; the kubelet is then restarted, unless it has changed)",
    )


def start_pod(name: str) -> Action:
    return _build_start_action(
        "start",
        t'if [ -e "$manifests"/{manifest_file_name(name)} ]; then start_pod; exit 0; fi',
        t"if running_containers | cut -d' ' -f1 | grep -qxF {name}; then exit 0; fi",
        t"start_temporary {name}",
    )


def restart_pod(name: str) -> Action:
    """Stop a container gracefully and start it again. The kubelet restarts its own."""
    return _build_start_action(
        "restart",
        t'if [ -e "$manifests"/{manifest_file_name(name)} ]; then',
        t'  kubelet_etcd_pids | while read -r _ pid; do stop_process "$pid"; done',
        t"  start_pod",
        t"else",
        t"  stop_container {name}",
        t"  start_temporary {name}",
        t"fi",
    )


def stop_temporary_container(name: str) -> Action:
    """Stop a temporary container. The kubelet's etcd has to be fenced instead."""
    lines = sh_lines(t'[ ! -e "$manifests"/{manifest_file_name(name)} ]', t"stop_container {name}")
    return _build_pod_action("stop", *lines, shown=f"kill ITS-PROCESS   (of the container {name})")


def remove_run_pod(name: str, run: str, *, grace: int = limits.STOP_GRACE) -> Action:
    """Stop and remove an active or fenced manifest and its container, if it has that run's label."""
    file = manifest_file_name(name)
    return _build_pod_action(
        "remove-container",
        *_shorten_stop_grace(grace),
        t'for manifest in "$manifests"/{file} "$fenced_dir"/{file}; do',
        t'  [ -e "$manifest" ] || continue',
        t'  grep -qF {quote(f"{RUN_LABEL}: {run}")} "$manifest" || exit {NAME_TAKEN}',
        t'  if [ "${{manifest%/*}}" = "$manifests" ]; then',
        t'    mkdir -p "$fenced_dir"; mv "$manifest" "$fenced_dir/removed"; stop_kubelet_etcd; rm -f "$fenced_dir/removed"',
        t"  else",
        t'    remove_temporary {name}; rm -f "$manifest" "$fenced_dir"/{name + ".log"}',
        t"  fi",
        t"done",
        timeout=limits.CONTAINER + limits.STOP_GRACE,
        undo=_("the run created this container and can create it again"),
        shown=f"kill ITS-PROCESS; remove the container {name}",
    )


def remove_backup_manifest(manifest_id: str, name: str) -> Action:
    """Remove a backup manifest if it still has its backup name outside the kubelet's directory."""
    return _build_pod_action(
        "remove-kept-container",
        t"find_manifest {manifest_id} 2>/dev/null || exit 0",
        t'[ "$manifest" = "$fenced_dir"/{manifest_file_name(name)} ] || exit {STILL_RUNNING}',
        t'rm -f "$manifest"',
        undo=_("cannot be undone"),
    )


def remove_trials(backup_root: str, prefix: str) -> Action:
    """Remove every trial's container and copy."""
    return _build_pod_action(
        "trial-remove",
        t'for manifest in "$fenced_dir"/*.yaml; do',
        t'  if [ -e "$manifest" ] && grep -qF {quote(f"{RUN_LABEL}: {prefix}")} "$manifest"; then',
        t'    file=${{manifest##*/}}; file=${{file%.yaml}}; remove_temporary "$file"; rm -f "$manifest" "$fenced_dir/$file.log"',
        t"  fi",
        t"done",
        t"rm -rf -- {backup_root}/{prefix}*",
        timeout=limits.REMOVE,
        undo=_("only temporary copies are removed"),
    )


def transfer_to_kubelet(name: str) -> Action:
    """Hand a temporary container over to the kubelet, which restarts it from the same manifest."""
    file = manifest_file_name(name)
    return _build_start_action(
        "restart-policy",
        t'if [ ! -e "$manifests"/{file} ]; then',
        t"  remove_temporary {name}",
        t"  sed -i '/^ *{ROLE_LABEL}: joining$/s/joining/member/' \"$fenced_dir\"/{file}",
        t'  mkdir -p "$manifests"',
        t'  mv "$fenced_dir"/{file} "$manifests"/{file}',
        t'  rm -f "$fenced_dir"/{name + ".log"}',
        t"  flush_manifests",
        t"fi",
        t"start_pod",
    )


def _ctr_archive_command(verb: str) -> Script:
    """Return `ctr images export` or `import`, with `--local` where `ctr` has that flag. 1.6 rejects it.

    Without it, version 2 streams the archive through its transfer service, and an export exits with 0 before it has
    written the end. test_an_image_is_copied_whole_from_containerd_2
    """
    read_flag = t"flag=$(ctr images {verb} --help | sed -n 's/^ *--local .*/--local/p')"
    return sh(t'{read_flag}; ctr --namespace k8s.io images {verb} ${{flag:+"$flag"}}')


def save_image(reference: str) -> Command:
    """Write an image to standard output."""
    full_name = quote(normalize_image_reference(reference))
    script = sh(t"""{DETECT}
case $engine in
  {DOCKER}) docker save {reference} ;;
  {CRIO}) podman save {reference} ;;
  *) {_ctr_archive_command("export")} - {full_name} ;;
esac
""")
    shown = f"ctr -n k8s.io images export - {full_name}   (or podman save, docker save)"
    return Command("image-save", script, timeout=limits.IMAGE, shown=shown, most=bounds.IMAGE)


def load_image(reference: str) -> Action:
    """Load an image from standard input, and check that it exists as `reference`."""
    return Action.from_lines(
        "image-load",
        DETECT,
        t'if [ "$engine" = {DOCKER} ]; then',
        t"  docker load >/dev/null",
        t"  docker inspect --type image {reference} >/dev/null",
        t'elif [ "$engine" = {CRIO} ]; then',
        t"  podman load >/dev/null",
        t"  podman image exists {reference}",
        t"else",
        t"  {_ctr_archive_command('import')} - >/dev/null",
        t"  ctr --namespace k8s.io images ls -q | grep -qxF {normalize_image_reference(reference)}",
        t"fi",
        timeout=limits.IMAGE,
        undo=_("the image stays"),
        shown="ctr -n k8s.io images import -   (or podman load, docker load)",
    )
