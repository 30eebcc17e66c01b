"""PURE: containers, by the command line of docker or podman: every look at them and every change, spelled once.

`cli` is that command line tool. Each change looks before it acts and can be run again, as those in `actions` do.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.commands import wal_dir
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.commands.environment import HELPER_LABEL, ONE_THREAD
from fleetrecover.commands.inspect import inspected
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.shell import join, quote, synced
from fleetrecover.errors import FormatError
from fleetrecover.facts import RUN_LABEL
from fleetrecover.model import Command, Result
from fleetrecover.util.parsing import json_object


def cli_version(cli: str) -> Probe[str]:
    """The version of the container engine; fails where its daemon does not answer."""
    side = "Client" if posixpath.basename(cli).startswith("podman") else "Server"
    script = f"{ONE_THREAD} {quote(cli)} version --format '{{{{.{side}.Version}}}}'\n"
    return Probe(Command("cli-version", script, timeout=limits.PEEK), lambda r: r.text.strip())


PODMANS = 125
LOOKED = (0, 1, PODMANS)
"""The exit codes of an `inspect` that has looked: docker's is 1 where it lacks one of those asked for, podman's another."""


def _listed(result: Result) -> str:
    """The list that an `inspect` has printed; podman prints none where it could not look, and has the same exit code then."""
    return result.text or ("" if result.exit_code == PODMANS else "[]")


def containers(cli: str, name: str) -> Probe[tuple[Mapping[str, Any], ...]]:
    """`inspect` of every container that may be an etcd, or is ours: running, stopped or renamed.

    One that the kernel runs while its engine says that it does not (see `UNSEEN`) has the status `running`, and `Unseen`.
    """
    # labels are written differently by each engine, and each writes the whole name of one
    template = quote("{{.ID}} {{.Image}} {{.Names}} {{.Command}} {{.Labels}}")
    script = (
        f"export {ONE_THREAD}\n"
        f"listed=$({quote(cli)} ps -a --no-trunc --format {template}) || exit 1\n"
        f"ids=$(printf '%s\\n' \"$listed\" | grep -i -F -e etcd -e {quote(name)} -e {RUN_LABEL}"
        " | sed -n 's/^\\([0-9a-f][0-9a-f]*\\) .*/\\1/p')\n"
        f"[ -n \"$ids\" ] || {{ echo '[]'; exit 0; }}\n"
        f"{quote(cli)} inspect --type container $ids && code=0 || code=$?\n"
        # behind the documents: those that the kernel runs
        "runs=$(grep -ohsE '(/|docker-|libpod-)[0-9a-f]{64}' /proc/[0-9]*/cgroup | sort -u) || :\n"
        f"printf '%s\\n' \"{RUNS}$runs\"\n"
        'exit "$code"\n'
    )

    def parse(result: Result) -> tuple[Mapping[str, Any], ...]:
        text, mark, runs = result.text.rpartition(f"\n{RUNS}")
        found = inspected(text if mark else result.text, "inspect")
        running = {each[-ID:] for each in runs.split()} if mark else set()
        return tuple(_as_it_runs(doc, running) for doc in found if not _lends_rights(doc))

    return Probe(Command("containers", script, timeout=limits.LISTING, ok_codes=LOOKED), parse)


RUNS = "runs: "
ID = 64
"""Hexadecimal digits of a container's id."""


def _as_it_runs(doc: Mapping[str, Any], running: Collection[str]) -> Mapping[str, Any]:
    state = doc.get("State") or {}
    if doc.get("Id") not in running or state.get("Status") in ("running", "restarting", "paused"):
        return doc
    return {**doc, "State": {**state, "Status": "running", "Running": True, "Unseen": True}}


def _lends_rights(doc: Mapping[str, Any]) -> bool:
    """Whether it is a container of ours that only lends us root's rights (`login_shell`)."""
    details = doc.get("Config")
    labels = details.get("Labels") if isinstance(details, Mapping) else None
    return isinstance(labels, Mapping) and HELPER_LABEL in labels


def images(cli: str, ids: Sequence[str]) -> Probe[dict[str, Mapping[str, Any]]]:
    """`inspect` of the images that containers were made from, by id; one that is gone is left out."""
    wanted = " ".join(quote(image) for image in ids)
    script = f"{ONE_THREAD} {quote(cli)} inspect --type image {wanted} 2>/dev/null\n" if ids else "echo '[]'\n"

    def parse(result: Result) -> dict[str, Mapping[str, Any]]:
        found = inspected(_listed(result), "image inspect")
        return {str(item.get("Id", "")): item for item in found}

    return Probe(Command("images", script, timeout=limits.ENGINE, ok_codes=LOOKED), parse)


def engine_info(cli: str) -> Probe[dict[str, Any] | None]:
    """The engine's `info`, which tells its defaults; None where it gives none (podman's has another shape)."""
    script = f"{quote(cli)} info --format '{{{{json .}}}}' 2>/dev/null\n"

    def parse(result: Result) -> dict[str, Any] | None:
        try:
            return json_object(result.text, "info")
        except FormatError:
            return None

    return Probe(Command("engine-info", script, timeout=limits.ENGINE, ok_codes=(0, 1)), parse)


def has_image(cli: str, reference: str) -> Probe[str | None]:
    """The id of an image on the node, or None."""
    script = f"{quote(cli)} inspect --type image {quote(reference)} 2>/dev/null\n"

    def parse(result: Result) -> str | None:
        found = inspected(_listed(result), "image inspect")
        return str(found[0].get("Id", "")) or None if found else None

    return Probe(Command("has-image", script, timeout=limits.ENGINE, ok_codes=LOOKED), parse)


def container_state(cli: str, name: str) -> Probe[dict[str, Any] | None]:
    """One container's `State`, restart policy, id and labels; None where there is none of that name."""
    script = f"{quote(cli)} inspect --type container {quote(name)} 2>/dev/null\n"

    def parse(result: Result) -> dict[str, Any] | None:
        found = inspected(_listed(result), "inspect")
        return dict(found[0]) if found else None

    return Probe(Command("container-state", script, timeout=limits.ENGINE, ok_codes=LOOKED), parse)


def container_logs(cli: str, name: str, lines: int = 15) -> Probe[str]:
    """The last lines that a container has written."""
    script = f"{quote(cli)} logs --tail {lines} {quote(name)} 2>&1\n"
    return Probe(Command("container-logs", script, timeout=limits.PEEK, ok_codes=LOOKED), lambda r: r.text)


_FULL_ID = re.compile("[0-9a-f]{64}")


def ask_inside(
    cli: str, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str], by_engine: str
) -> str:
    """A script for `CLI exec NAME PROGRAM …`, which `by_engine` is, in a third of its time (docs/runtimes.md).

    The kernel is asked for a process of the container, and its program is run with that one's mounts and network. Where there
    is no such process, or no such program, or the container's own variables say as whom etcd is asked, the engine does it.
    """
    program = f"/usr/local/bin/{words[0]}"  # where etcd's own images have theirs, and RKE's
    process = f"{quote(cli)} inspect --type container --format '{{{{.State.Pid}}}}' {quote(name)} 2>/dev/null"
    if _FULL_ID.fullmatch(name):
        # so each engine names the control group; that of its watcher has the id, too, with another word before it
        process = f"grep -lsE '/(docker-|libpod-)?{name}' /proc/[0-9]*/cgroup"
    given = join(f"{key}={value}" for key, value in environment if value)
    return f"""p=$({process}) || :
p=${{p#/proc/}}; p=${{p%%/*}}
n=$(command -v nsenter) || n=
if [ "${{p:-0}}" != 0 ] && [ -n "$n" ] && [ -x "/proc/$p/root{program}" ] && ! grep -qs ETCDCTL_USER "/proc/$p/environ"; then
  exec env -i {ONE_THREAD} {given} "$n" -t "$p" -m -n -r -- {program} {join(words[1:])}
fi
exec {by_engine}
"""


def record_containers(cli: str, paths: RunPaths, container_ids: Sequence[str], data: str) -> Action:
    """Save what `inspect` says of the node's etcd containers, and whether there is data, once, before anything is touched."""
    cli = quote(cli)
    target, temporary = quote(paths.containers), quote(paths.containers + ".new")
    ids = " ".join(quote(container) for container in container_ids)
    inspect = f"{cli} inspect --type container {ids}" if container_ids else "echo '[]'"
    return Action.of(
        "record-containers",
        [
            "umask 077",
            f"[ ! -s {target} ] || exit 0",
            f"{inspect} > {temporary}",
            f"if {wal_dir.data_there(paths, posixpath.join(data, 'member'))}; then rm -f {quote(paths.no_data)};"
            f" else : > {quote(paths.no_data)}; fi",
            f"mv {temporary} {target}",
            synced(paths.root),
        ],
        undo="nothing to take back",
    )


UNSEEN = f"""unseen() {{
  id=$2
  [ "${{#id}}" = 64 ] || id=$("$1" inspect --type container -f '{{{{.Id}}}}' "$2" 2>/dev/null) || return 1
  [ "${{#id}}" = 64 ] && [ -n "$(theirs)" ] || return 1
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    [ "$n" != {limits.STOP_GRACE} ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt {limits.STOP_GRACE + 5} ] || return 1
    sleep 1
  done
}}
theirs() {{ grep -lsE "/(docker-|libpod-)?$id(\\.scope)?(/|\\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\\n'; }}"""
"""`unseen CLI NAME` ends what runs of a container of which the engine says that it does not run; false where nothing does.

An engine that dies in the middle of a start forgets it, and etcd goes on: docker before 23 then refuses every start ("already
exists", "id already in use"), and calls stopped what writes to the data. The kernel knows: its control group has the id.
"""


def _stopped(cli: str, name: str, *, unless: str = "") -> list[str]:
    """Lines that stop a container gently, whatever the engine knows of it; both words are quoted.

    `unless` tells by its exit code that it has ended: the engine is not asked then, but the kernel is.
    """
    stop = f"{cli} stop -t {limits.STOP_GRACE} {name} >/dev/null"
    return [UNSEEN, f"{unless} || {stop}" if unless else stop, f"unseen {cli} {name} || :"]


def _started(cli: str, name: str, how: str = "start") -> str:
    """The command that starts a container, or starts it again, `UNSEEN` being defined; both words are quoted."""
    return f"{{ {cli} {how} {name} >/dev/null || {{ unseen {cli} {name} && {cli} start {name} >/dev/null; }}; }}"


def _minding(name: str, lines: Sequence[str], *, timeout: float, undo: str = "") -> Action:
    """An action of lines with `UNSEEN`, of which a person is shown in one what it is for."""
    told = "# unseen: ends what runs of a container though its engine says that it does not"
    shown = "\n".join(told if line is UNSEEN else line for line in lines)
    return Action.of(name, [f"export {ONE_THREAD}", *lines], timeout=timeout, undo=undo, shown=shown)


def fence(cli: str, container_id: str, name: str, kept_name: str, *, paused: bool = False) -> Action:
    """Stop an etcd gently, so that it flushes its commit; take its restart policy away; give it another name."""
    cli = quote(cli)
    cid = quote(container_id)
    return _minding(
        "fence",
        [
            f"{cli} update --restart=no {cid} >/dev/null",
            *([f"{cli} unpause {cid} >/dev/null"] if paused else []),
            # one that is started again and again may have begun this very moment: before it listens for signals the first process
            # of a container ignores SIGTERM, and its grace would pass in vain
            f"said=$({cli} inspect -f '{{{{.RestartCount}}}} {{{{.State.Status}}}} {{{{.Name}}}}' {cid})",
            "set -- $said",
            f'[ "$1" = 0 ] || sleep {limits.DEAF:g} 2>/dev/null || sleep 1',
            *_stopped(cli, cid, unless='[ "$1 $2" = "0 exited" ]'),
            # docker has a slash before the name, podman none
            f'[ "${{3#/}}" = {quote(kept_name)} ] || {cli} rename {cid} {quote(kept_name)}',
        ],
        timeout=limits.CONTAINER,
        undo=f"{cli} rename {kept_name} {name}, its restart policy put back, started if it ran",
    )


def refuse_running(cli: str, data: str, wal: str = "") -> list[str]:
    """Lines that exit with STILL_RUNNING if a running container may write below `data`, or `wal` where one is given.

    That is one with a bind on `data`, on something below it, or on a directory above it; symbolic links are followed. A
    bind above counts unless it is read-only or the container is known not to be an etcd: agents of many kinds have a bind
    on the whole host. One may end while they are looked at, then they are listed again; where they cannot be looked at, that
    counts, too.
    """
    cli = quote(cli)
    which = "is={{json .Path}} {{json .Args}} {{.Config.Image}} {{println .Name}}"
    template = which + "{{range .Mounts}}{{println .RW .Source}}{{end}}"
    return [
        f"data=$(readlink -f {quote(data)} 2>/dev/null) || data={quote(data)}",
        *([f"wal={quote(wal)}"] if wal else []),
        "for _ in 1 2 3; do",
        f"  running=$({cli} ps -q --no-trunc)",
        "  said=",
        '  [ -n "$running" ] || break',
        f"  if said=$({cli} inspect --type container -f {quote(template)} $running 2>/dev/null); then break; fi",
        "  said=is=etcd",
        "done",
        f'[ "$said" != is=etcd ] || exit {STILL_RUNNING}',
        "other=0",
        "printf '%s\\n' \"$said\" | while read -r rw source; do",
        "  case $rw in",
        "    true|false) ;;",
        "    is=*) case $rw$source in *[Ee][Tt][Cc][Dd]*) other=0 ;; *) other=1 ;; esac; continue ;;",
        '    *) source="$rw${source:+ $source}"; rw=true ;;',
        "  esac",
        '  [ -n "$source" ] || continue',
        '  real=$(readlink -f "$source" 2>/dev/null) || real=$source',
        "  real=${real%/}",
        '  case $real/ in "$data"/*) echo "$source"; break ;; esac',
        *(['  case $real/ in "$wal"/*) echo "$source"; break ;; esac'] if wal else []),
        '  [ "$rw" = true ] && [ "$other" = 0 ] || continue',
        '  case $data/ in "$real"/*) echo "$source"; break ;; esac',
        *(['  case $wal/ in "$real"/*) echo "$source"; break ;; esac'] if wal else []),
        f"done | grep -q . && exit {STILL_RUNNING} || true",
    ]


def unless_there(cli: str, name: str, making: Action) -> Action:
    """Make a container only where none has that name."""
    there = f"if {quote(cli)} inspect --type container {quote(name)} >/dev/null 2>&1; then exit 0; fi\n"
    script = making.command.script.replace("set -eu\n", f"set -eu\n{there}", 1)
    return replace(making, command=replace(making.command, script=script))


def make_container(name: str, argv: Sequence[str], env_file: Sequence[str], shown: Sequence[str]) -> Action:
    """Make a container from a complete `docker run`, or `create`, argv whose `--env-file` is /dev/stdin.

    The environment comes through a pipe from the shell's own `printf`, never over a command line or a file.
    `shown` is the argv for a person's eye, secrets masked.
    """
    command = " ".join(quote(word) for word in argv) + " >/dev/null"
    lines = " ".join(quote(line) for line in env_file)
    script = f"printf '%s\\n' {lines} | {command}" if env_file else f"{command} </dev/null"
    visible = " ".join(quote(word) for word in shown)
    return Action(
        Command(name, f"set -eu\n{script}\n", timeout=limits.RUN, shown=visible), undo="the container is removed"
    )


def save_image(cli: str, reference: str) -> Command:
    """Write an image to standard output, as `load` reads it; a read, though a long one."""
    cli = quote(cli)
    return Command("image-save", f"{cli} save {quote(reference)}\n", timeout=limits.IMAGE, most=bounds.IMAGE)


def load_image(cli: str, reference: str, image_id: str) -> Action:
    """Load an image from standard input and see that it can be named as the joiner's command names it."""
    cli = quote(cli)
    tag = [
        f"{cli} inspect --type image {quote(reference)} >/dev/null 2>&1 || {cli} tag {quote(image_id)} {quote(reference)}"
    ]
    return Action.of(
        "image-load",
        [
            f"{cli} load >/dev/null",
            *(tag if image_id and image_id != reference and "@" not in reference else []),
            f"{cli} inspect --type image {quote(reference)} >/dev/null",
        ],
        timeout=limits.IMAGE,
        undo="the image stays",
    )


def remove_container(cli: str, name: str, run_label: str, run: str) -> Action:
    """Stop and remove a container, but only if it carries this run's label."""
    cli = quote(cli)
    label = "{{index .Config.Labels " + json.dumps(run_label) + "}}"
    template = quote(f"{{{{.Id}}}} {{{{.HostConfig.RestartPolicy.Name}}}} {label}")  # podman has no word for no policy
    return _minding(
        "remove-container",
        [
            f"said=$({cli} inspect --type container -f {template} {quote(name)} 2>/dev/null) || exit 0",
            "its=${said%% *} said=${said#* }",
            f'[ "${{said#* }}" = {quote(run)} ] || exit {NAME_TAKEN}',
            f'case ${{said%% *}} in no|"") ;; *) {cli} update --restart=no "$its" >/dev/null ;; esac',
            *_stopped(cli, '"$its"'),
            f'{cli} rm "$its" >/dev/null',
        ],
        timeout=limits.CONTAINER,
        undo="it was ours, and is made again when needed",
    )


def restart_container(cli: str, name: str) -> Action:
    """Stop a container gently and start it again, as it is."""
    how = f"restart -t {limits.STOP_GRACE}"
    return _minding("restart", [UNSEEN, _started(quote(cli), quote(name), how)], timeout=limits.CONTAINER)


def stop_container(cli: str, name: str) -> Action:
    """Stop a container gently, so that etcd flushes its commit."""
    cli = quote(cli)
    return _minding("stop", _stopped(cli, quote(name)), timeout=limits.CONTAINER)


def _named(cli: str, cid: str, name: str) -> list[str]:
    """Lines that give a container that name, unless another one has it; `cli` and `cid` are quoted.

    $3 and $4 then say whether it is paused, and whether it is waiting to be started again.
    """
    template = quote("{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}")
    return [
        # ids, names and `true` have no blanks; who has that name comes second, if anybody has
        f"said=$({cli} inspect --type container -f {template} {cid} {quote(name)} 2>/dev/null) || true",
        "set -- $said",  # where the container itself is gone, what comes next says so
        f'for holder in ${{1:-}} ${{5:-}}; do [ "$holder" = {cid} ] || exit {NAME_TAKEN}; done',
        "called=${2:-}",
        f'[ "${{called#/}}" = {quote(name)} ] || {cli} rename {cid} {quote(name)}',
    ]


def start_original(cli: str, container_id: str, name: str, restart_policy: str) -> Action:
    """Start a node's own container as it was: its name, its restart policy, its unchanged command. A paused one is woken."""
    cli = quote(cli)
    cid = quote(container_id)
    return _minding(
        "start",
        [
            *_named(cli, cid, name),
            f"{cli} update --restart={quote(restart_policy)} {cid} >/dev/null",
            f'[ "$3" != true ] || {cli} unpause {cid} >/dev/null',
            # one that crashed again and again waits up to a minute for its next try, and `start` leaves it waiting
            UNSEEN,
            f'if [ "$4" = true ]; then {cli} restart -t 30 {cid} >/dev/null; else {_started(cli, cid)}; fi',
        ],
        timeout=limits.START_REBUILT,
        undo="it is stopped and set aside again",
    )


def give_name_back(cli: str, container_id: str, was: str, name: str) -> Action:
    """Give a container, which may run, its own name, unless another one has it."""
    cid, cli = quote(container_id), quote(cli)
    return Action.of(
        "give-name-back",
        [
            *_named(cli, cid, name),
        ],
        undo=f"{cli} rename {quote(name)} {quote(was)}",
    )


def start_existing(cli: str, name: str) -> Action:
    """Start a container that stands stopped; nothing happens if it runs."""
    cli = quote(cli)
    return _minding("start", [UNSEEN, _started(cli, quote(name))], timeout=limits.CONTAINER)


def set_restart_policy(cli: str, name: str, restart_policy: str) -> Action:
    """Give a container its restart policy."""
    cli = quote(cli)
    return Action.of("restart-policy", [f"{cli} update --restart={quote(restart_policy)} {quote(name)} >/dev/null"])


def put_container_back(cli: str, container_id: str, name: str, restart_policy: str, *, start: bool) -> Action:
    """Give a container the name and restart policy that it had, and start it if it ran."""
    cli = quote(cli)
    cid = quote(container_id)
    return _minding(
        "put-container-back",
        [
            *_named(cli, cid, name),
            f"{cli} update --restart={quote(restart_policy)} {cid} >/dev/null",
            *([UNSEEN, _started(cli, cid)] if start else []),
        ],
        timeout=limits.CONTAINER,
    )


def remove_kept_container(cli: str, container_id: str, kept_name: str) -> Action:
    """Remove a container that a run set aside, if it still has that name and does not run."""
    cli = quote(cli)
    cid = quote(container_id)
    template = quote("{{.Name}} {{.State.Running}}")
    return Action.of(
        "remove-kept-container",
        [
            f"{cli} inspect --type container {cid} >/dev/null 2>&1 || exit 0",
            f"said=$({cli} inspect --type container -f {template} {cid})",
            f'[ "${{said#/}}" = {quote(f"{kept_name} false")} ] || exit {STILL_RUNNING}',
            f"{cli} rm {cid} >/dev/null",
        ],
        undo="it cannot be taken back",
    )
