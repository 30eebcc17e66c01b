"""A stand-in runtime for the tests: an etcd is a plain process of the host in namespaces of its own, and no engine is there.

It is no product: nothing but the tests starts a process again after a reboot. It shows that nobody above the seam knows an
engine. Each instance has a directory below ROOT: `run` (what defines it, as JSON), `id`, `policy`, `created`, `pid`, `log`.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover.docker.argv import build_docker_run_argv, parse_docker_run_argv
from fleetrecover.docker.spec import ContainerSpec, require_container_spec
from fleetrecover.errors import Unsupported
from fleetrecover.facts import RUN_LABEL, Container, Definition
from fleetrecover.model import Command, Script
from fleetrecover.runtime import Defined, InstanceState, Listed
from fleetrecover.runtime.base import Read
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.container_facts import with_facts_from_spec
from fleetrecover.shell import wal_dir
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import flush_path, join, quote, write_file

ROOT = "/opt/processes"
_SHELL = f"""
up() {{ p=$(cat "$d/pid" 2>/dev/null) && [ -n "$p" ] && readlink "/proc/$p/exe" >/dev/null 2>&1; }}
status() {{ if up; then echo running; else echo exited; fi; }}
stop() {{ n=0; ! up || kill -TERM "$p"; while up && [ $n -lt 300 ]; do sleep 0.1; n=$((n + 1)); done; ! up; }}
start() {{
  up || {{ setsid sh "$d/start" "$d" >>"$d/log" 2>&1 </dev/null & }}
  n=0; until up || [ $n -ge 50 ]; do sleep 0.1; n=$((n + 1)); done; up
}}
of() {{ for d in {ROOT}/*; do [ "$(cat "$d/id" 2>/dev/null)" = "$1" ] && return; done; return 1; }}
""".strip().split("\n")


@dataclass(frozen=True)
class ByHand:
    """What a person would type."""

    noun: str = "process"
    engine: str = "init"

    def __getattr__(self, verb: str) -> Callable[..., str]:
        return lambda *words: " ".join((f"process-{verb}", *words))


def _in(name: str) -> str:
    return f"d={ROOT}/{quote(name)}"


def _act(name: str, *lines: str) -> Action:
    return Action.from_lines(name, *_SHELL, *lines, timeout=60, undo="it is a stand-in")


def _ask(name: str, *lines: str) -> Command:
    return Command(name, "\n".join([*_SHELL, *lines, ""]))


def _named(identity: str, name: str) -> tuple[str, str]:
    """Lines that find one by its id and give it that name, unless another one has it."""
    place = f"{ROOT}/{quote(name)}"
    taken = f"[ ! -e {place} ] || exit {NAME_TAKEN}"
    return f"of {quote(identity)}", f'[ "$d" = {place} ] || {{ {taken}; mv "$d" {place}; d={place}; }}'


@dataclass(frozen=True)
class Processes(ContainerDefinitions):
    """The runtime. What it has none of, snapshots and services among it, is refused by its name."""

    name: str = "process"
    cli: str = "ps"
    manual_commands: Any = ByHand()
    has_login: bool = False
    stretch: float = 1.0

    def __getattr__(self, verb: str) -> Any:
        raise Unsupported(f"plain processes know no {verb}")

    def cannot_fence(self, version: str) -> str:
        return ""

    def version(self) -> Probe[str]:
        return Probe(_ask("version", "echo 1"), lambda r: r.text.strip())

    def listing(self, name: str) -> Probe[Listed]:
        row = 'echo "${d##*/} $(status) $(cat "$d/id" "$d/policy" "$d/created" "$d/run" | tr "\\n" " ")"'
        asked = _ask("listing", f'for d in {ROOT}/*; do [ ! -e "$d/id" ] || {row}; done')
        keys = ("name", "status", "id", "policy", "created", "run")
        return Probe(
            asked, lambda r: Listed(tuple(dict(zip(keys, x.split(" ", 5), strict=True)) for x in r.text.splitlines()))
        )

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        def instance(row: Any) -> Container:
            spec, known = _spec(row["run"]), (row["id"], row["name"], row["status"])
            return with_facts_from_spec(
                Container(*known, spec.image, "", row["policy"], "", {}, 0, row["created"], None, None), spec
            )

        return tuple(instance(row) for row in listed.rows)

    def names(self, listed: Listed) -> tuple[str, ...]:
        return tuple(row["name"] for row in listed.rows)

    def defined(self, name: str, read: Read) -> Defined | None:
        found = [row for row in read(self.listing(name)).rows if row["name"] == name]
        return Defined(name, found[0]["status"], _spec(found[0]["run"])) if found else None

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        return ()

    def state(self, name: str) -> Probe[InstanceState | None]:
        def found(listed: Listed) -> InstanceState | None:
            rows = [row for row in listed.rows if row["name"] == name]
            return (
                InstanceState(rows[0]["id"], rows[0]["status"], dict(_spec(rows[0]["run"]).labels).get(RUN_LABEL))
                if rows
                else None
            )

        probe = self.listing(name)
        return Probe(probe.command, lambda r: found(probe.parse(r)))

    def logs(self, name: str, lines: int) -> Probe[str]:
        return Probe(_ask("logs", _in(name), f'tail -n {lines} "$d/log" || true'), lambda r: r.text)

    def exec(self, name, environment, words, *, stdin=False):
        find = f'for d in {ROOT}/*; do [ "$(cat "$d/id")" != "$0" ] && [ "${{d##*/}}" != "$0" ] || break; done; '
        given = tuple(f"{key}={value}" for key, value in environment)
        return ("sh", "-c", find + 'exec nsenter -n -m -t "$(cat "$d/pid")" env "$@"', name, *given, *words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        return join(self.exec(name, environment, words))

    def etcdctl(self, instance: Container) -> Etcdctl:
        return Etcdctl(self, instance.id, instance.endpoint, instance.tls)

    def in_use_guard(self, data: str, wal: str) -> list[Script]:
        on_it = f'grep -qF -- {quote(f"--volume={data}:")} "$d/run"'
        lines = [*_SHELL, f"for d in {ROOT}/*; do if {on_it} && up; then exit {STILL_RUNNING}; fi; done"]
        return [Script(line) for line in lines]

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        one = '{"Id":"%s","Name":"/%s","State":{"Status":"%s"},"HostConfig":{"RestartPolicy":{"Name":"%s"}}}'
        each = f'printf \'%s{one}\' "$s" "$(cat "$d/id")" "${{d##*/}}" "$(status)" "$(cat "$d/policy")"; s=,'
        there, known, file = (
            wal_dir.data_exists_condition(paths, f"{data}/member"),
            "|".join(ids) or "-",
            quote(paths.containers_file),
        )
        return _act(
            "record-containers",
            f"[ ! -s {file} ] || exit 0",
            f'{{ s=; printf "["; for d in {ROOT}/*; do case $(cat "$d/id") in {known}) {each} ;; esac; done',
            f'echo "]"; }} >{file}',
            f"if {there}; then rm -f {quote(paths.no_data_marker)}; else : > {quote(paths.no_data_marker)}; fi",
            flush_path(paths.root),
        )

    def stop_dependents(self, paths: RunPaths, names: Sequence[str]) -> Action:
        return _act("stop-neighbours", ":")  # nothing else runs on these hosts

    def fence(self, identity: str, name: str, keep_as: str, *, paused: bool = False) -> Action:
        aside = f"{ROOT}/{quote(keep_as)}"
        return _act(
            "fence", f"of {quote(identity)}", 'echo no >"$d/policy"', "stop", f'[ "$d" = {aside} ] || mv "$d" {aside}'
        )

    def launch(self, definition: Definition, name: str) -> Action:
        spec = require_container_spec(definition)
        inside = [
            "ip link set lo up",
            *(f"mount --bind {join(bind.split(':')[:2])}" for bind in spec.binds),
            'exec env "$@"',
        ]
        apart = ["unshare", "-m", *(["-n"] if spec.network == "none" else []), "sh", "-c", "; ".join(inside), "sh"]
        run = f'echo $$ >"$1/pid"\nexec {join([*apart, *spec.env, *(spec.command or ())])}'
        files = {"run": json.dumps(build_docker_run_argv(spec)), "start": run, "policy": spec.restart or "no"}
        return _act(
            f"run {name}",
            _in(name),
            'mkdir -p "$d"',
            *(write_file(f"{ROOT}/{name}/{file}", f"{text}\n".encode()) for file, text in files.items()),
            'date +%s.%N >"$d/created"; [ -s "$d/id" ] || tr -d - </proc/sys/kernel/random/uuid >"$d/id"',
            "start",
        )

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        return self.put_back(identity, name, policy, start=True)

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        return _act("start", *_named(identity, name), f'echo {policy} >"$d/policy"', "start" if start else ":")

    def start(self, name: str) -> Action:
        return _act("start", _in(name), "start")

    def restart(self, name: str) -> Action:
        return _act("restart", _in(name), "stop", "start")

    def stop(self, name: str) -> Action:
        return _act("stop", _in(name), "stop")

    def remove(self, name: str, run: str) -> Action:
        ours = f'grep -qF {quote(f"={run}")} "$d/run" || exit {NAME_TAKEN}'
        return _act("remove-container", _in(name), '[ -e "$d" ] || exit 0', ours, "stop", 'rm -rf -- "$d"')

    def remove_kept(self, identity: str, name: str) -> Action:
        same = f'[ "${{d##*/}}" = {quote(name)} ] && ! up || exit {STILL_RUNNING}'
        return _act("remove-kept-container", f"of {quote(identity)} || exit 0", same, 'rm -rf -- "$d"')

    def remove_trials(self, backup_root: str) -> Action:
        return _act("remove-trials", f'for d in {ROOT}/trial-*; do [ ! -e "$d" ] || {{ stop; rm -rf -- "$d"; }}; done')

    def rename(self, identity: str, was: str, name: str) -> Action:
        return _act("give-name-back", *_named(identity, name))

    def autostart(self, name: str, policy: str) -> Action:
        return _act("restart-policy", _in(name), f'echo {policy} >"$d/policy"')

    def has_image(self, reference: str) -> Probe[str | None]:
        return Probe(_ask("has-image", f"command -v {quote(reference)} || true"), lambda r: r.text.strip() or None)

    def save_image(self, reference: str) -> Command:
        return _ask("image-save", f"cat {quote(reference)}")

    def load_image(self, reference: str, image_id: str) -> Action:
        return _act(
            "image-load", f"new={quote(reference)}.new", 'cat >"$new" && chmod 755 "$new" && mv "$new" "${new%.new}"'
        )

    def dependents(self, names: Sequence[str]) -> Probe[tuple[()]]:
        return Probe(_ask("neighbours", ":"), lambda _: ())


def process(name: str, argv: Sequence[str], env: Sequence[str], *places: str) -> ContainerSpec:
    """A definition: what is run with which variables, and the directories of the host that it uses."""
    spec = ContainerSpec(argv[0], name, tuple(argv), env=tuple(env), restart="always", network="host")
    return replace(spec, binds=tuple(f"{place}:{place}" for place in places))


def _spec(run: str) -> ContainerSpec:
    return parse_docker_run_argv(json.loads(run))
