"""Remote commands that restore a snapshot, test the result, and stop and start the containers that depend on etcd."""

import json
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from fleetrecover import limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import flag_to_env_variable
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import ownership, pods, wal_dir
from fleetrecover.shell.base import Action, Probe, action_with_default_umask
from fleetrecover.shell.codes import NO_SPACE, OCCUPIED
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib
from fleetrecover.shell.syntax import flush_path, join, quote, sh, sh_lines, write_file
from fleetrecover.util.parsing import load_json


@dataclass(frozen=True)
class RestoreTool:
    """An image's restore tool (`etcdutl` or `etcdctl`), whether it can bump the revision, and etcd's version."""

    name: str
    bumps: bool
    version: str = ""


ON_HOST = ""
"""Used in place of `cli` if the binaries are on the host. `image` then names etcd (`/usr/bin/etcd:v3.5.30`)."""


def _format_tool_command(cli: str, image: str, *words: str, mount: tuple[str, str] | None = None) -> Script:
    if cli == pods.CLI:
        return pods.run_image_program_once(image, words, mount)
    if cli == ON_HOST:
        beside = posixpath.dirname(image)
        return join(("env", "ETCDCTL_API=3", f"PATH={beside}:/usr/local/bin:/usr/bin:/bin", *words))
    fixed = ("run", "--rm", "--network=none", "--security-opt=label=disable", "-e", "ETCDCTL_API=3")
    options = ("--user", "0:0", "-v", ":".join(mount)) if mount else ()
    entry = ("--entrypoint", words[0], image, *words[1:])
    return join((cli, *fixed, *options, *entry))


_NO_ETCDUTL = sh(
    t'*env:*etcdutl*"No such file"* | *etcdutl*"executable file not found"* | *"executable file"*etcdutl*"not found"*'
)
"""Shell patterns for how env, runc and crun report that the program is missing."""


def detect_restore_tool(cli: str, image: str) -> Probe[RestoreTool]:
    """Detect an image's restore tool and etcd version, in temporary containers without a network.

    `etcdutl` exists from 3.5 on and is the only choice from 3.6. `--bump-revision` exists from 3.4.27 and 3.5.10.
    The tool's name is empty if etcd needs `etcdutl` and there is none.
    """

    def try_tool(tool: str) -> Script:
        return sh(
            t"if text=$({_format_tool_command(cli, image, tool, 'snapshot', 'restore', '--help')} 2>&1) &&"
            t' case "$text" in *--data-dir*) true;; *) false;; esac; then\n'
            t'  echo tool={tool}; case "$text" in *--bump-revision*) echo bumps=1;; esac; exit 0\nfi'
        )

    print_version = _format_tool_command(cli, image, "etcd", "--version")
    script = sh(
        t"version=$({print_version} 2>/dev/null | sed -n 's/^etcd Version: *//p') || true\n"
        t'echo "version=$version"\n'
        t'case "$version" in 3.[0-4].*) ;; *)\n{try_tool("etcdutl")};;\nesac\n'
        # A host whose server alone was upgraded may have an older etcdctl, which still restores.
        t"etcdutl_text=${{text:-}}\n{try_tool('etcdctl')}\n"
        t'case "$version" in "" | 3.[0-5].*) ;; *)\n  text=$etcdutl_text\n'
        t'  case "$text" in {_NO_ETCDUTL}) echo tool=; exit 0;; esac;;\nesac\n'
        t'echo "$text" >&2; exit 1\n'
    )

    def parse(result: Result) -> RestoreTool:
        found = dict(line.partition("=")[::2] for line in result.text.splitlines())
        if found.get("tool") not in ("etcdutl", "etcdctl", ""):
            raise FormatError(_("the image has neither etcdutl nor etcdctl that can restore"), source=image)
        return RestoreTool(found["tool"], "bumps" in found, found.get("version", "").strip())

    return Probe(Command("restore-tool", script, timeout=limits.TOOL), parse)


@dataclass(frozen=True)
class RestoredIdentity:
    """The name, peer URLs and initial cluster of a restored member. `cluster` maps names to peer URLs."""

    name: str
    peer_urls: tuple[str, ...]
    cluster: tuple[tuple[str, tuple[str, ...]], ...]
    token: str

    def restore_flags(self) -> tuple[str, ...]:
        listed = ",".join(f"{name}={url}" for name, urls in self.cluster for url in urls)
        return (
            f"--name={self.name}",
            f"--initial-cluster={listed}",
            f"--initial-cluster-token={self.token}",
            f"--initial-advertise-peer-urls={','.join(self.peer_urls)}",
        )


def restore_snapshot_into(
    cli: str,
    image: str,
    tool: RestoreTool,
    paths: RunPaths,
    part: str,
    identity: RestoredIdentity,
    *,
    size: int,
    bump: int,
    owner: str,
) -> Action:
    """Restore the run's snapshot.db into the directory `part`, in a container without a network.

    The running etcd is not touched. Leftovers of an interrupted attempt are removed first, and `part` appears only
    after a successful restore.
    """
    snapshot, target, work = paths.path_of("snapshot.db"), paths.path_of(part), paths.path_of(part + ".partial")
    seen = "/run-of-ours" if cli != ON_HOST else paths.root
    words = (
        tool.name,
        "snapshot",
        "restore",
        f"{seen}/snapshot.db",
        f"--data-dir={seen}/{part}.partial",
        *identity.restore_flags(),
        *((f"--bump-revision={bump}", "--mark-compacted") if bump else ()),
    )
    need_kib = size // 1024 + 70 * 1024
    return action_with_default_umask(
        f"restore-{part}",
        t"[ ! -d {posixpath.join(target, 'member')} ] || exit 0",
        t"rm -rf -- {work} {target}",
        *check_free_kib(paths.root, need_kib, sh(t'echo "{need_kib} KiB needed, $free KiB free" >&2; exit {NO_SPACE}')),
        t"[ -s {snapshot} ]",
        _format_tool_command(cli, image, *words, mount=(paths.root, seen)) + sh(t" >/dev/null"),
        t"[ -s {posixpath.join(work, 'member', 'snap', 'db')} ]",
        *(ownership.chown_data_dir(work, owner) if owner else []),
        t"chmod 700 {work}",
        flush_path(work),
        t"mv {work} {target}",
        flush_path(paths.root),
        timeout=2 * limits.disk_io_timeout(size, limits.RUN),
        undo=_("rm -rf {target} (made from the snapshot)", target=target),
    )


TRIAL_MOUNT = "/trial"
"""Where the trial's container sees its data."""


def trial_etcd_flags(data: str, environment: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the flags of an etcd that serves restored data on its loopback.

    A flag that `environment` sets is left out, because etcd refuses to have both.
    """
    flags = (
        "--name=trial",
        f"--data-dir={data}",
        "--listen-client-urls=http://127.0.0.1:2379",
        "--advertise-client-urls=http://127.0.0.1:2379",
        "--listen-peer-urls=http://127.0.0.1:2380",
        "--initial-advertise-peer-urls=http://127.0.0.1:2380",
        "--initial-cluster=trial=http://127.0.0.1:2380",
        "--heartbeat-interval=20",
        "--election-timeout=200",
    )
    given = {entry.partition("=")[0] for entry in environment}
    return tuple(flag for flag in flags if flag_to_env_variable(flag[2:].partition("=")[0]) not in given)


def boot_restored_trial(cli: str, image: str, paths: RunPaths, container: str, environment: Sequence[str]) -> Action:
    """Boot the restored trial data in a container without network and without restart policy."""
    labels = {RUN_LABEL: paths.run, ROLE_LABEL: Role.ISOLATED.value}
    words = [
        cli,
        "run",
        "--detach",
        f"--name={container}",
        "--network=none",
        "--restart=no",
        "--security-opt=label=disable",
        "--user=0:0",
        *(f"--label={key}={value}" for key, value in labels.items()),
        *(f"--env={entry}" for entry in environment),
        "-v",
        f"{paths.path_of('trial')}:{TRIAL_MOUNT}",
        "--entrypoint",
        "etcd",
        image,
        *trial_etcd_flags(TRIAL_MOUNT, environment),
    ]
    return action_with_default_umask(
        "boot-trial", t"{join(words)} >/dev/null", timeout=limits.CONTAINER, undo=_("the container is removed")
    )


def remove_run_subdirs(paths: RunPaths, *parts: str) -> Action:
    """Remove data that was restored from the snapshot only for testing."""
    return action_with_default_umask(
        "remove-part",
        *(t"rm -rf -- {paths.path_of(part)}" for part in parts),
        timeout=limits.REMOVE,
        undo=_("restore it from the snapshot again"),
    )


def remove_staged_parts(paths: RunPaths, *, with_snapshot: bool = False) -> Action:
    """Remove what a restore makes from its snapshot before it stops anything, and perhaps its copy of the snapshot."""
    parts = ["trial", "trial.partial", "restored", "restored.partial", "unbumped", "unbumped.partial", "received"]
    parts += ["snapshot.db"] if with_snapshot else []
    return remove_run_subdirs(paths, *parts).with_outline(f"(cd {quote(paths.root)} && rm -rf {' '.join(parts)})")


def inherit_snapshot(paths: RunPaths, earlier: RunPaths) -> Action:
    """Move an earlier restore's copy of its snapshot into this run's directory. The original may no longer exist."""
    theirs, ours = earlier.path_of("snapshot.db"), paths.path_of("snapshot.db")
    return action_with_default_umask("inherit-snapshot", t"[ ! -e {theirs} ] || mv -f {theirs} {ours}")


def write_run_json_file(paths: RunPaths, name: str, value: Mapping[str, object]) -> Action:
    """Write a small JSON file of the run beside `run.json`."""
    content = json.dumps(value, sort_keys=True, indent=1).encode() + b"\n"
    return action_with_default_umask(
        f"write-{name}",
        write_file(paths.path_of(name), content, 0o600),
        shown=_("write {path}", path=paths.path_of(name)),
        undo="a record",
    )


@dataclass(frozen=True)
class RestoreState:
    """The progress of a restore on a node. `note` is its restore.json, and `parts` are the run directory's entries.

    `stopped` names the containers other than etcd that the run has stopped. `trial` is the result of the trial boot.
    """

    note: Mapping[str, Any] | None = None
    parts: frozenset[str] = frozenset()
    stopped: tuple[str, ...] = ()
    trial: Mapping[str, Any] | None = None

    @property
    def is_staged(self) -> bool:
        """Whether the snapshot has been restored here, and is not in place yet."""
        return "restored" in self.parts

    @property
    def is_installed(self) -> bool:
        return "adopted" in self.parts


def read_restore_progress(paths: RunPaths) -> Probe[RestoreState]:
    tests = sh(
        *(t"[ ! -e {paths.path_of(part)} ] || echo part={part}\n" for part in ("snapshot.db", "adopted")), sep=""
    )
    tests += sh(
        *(t"[ ! -d {paths.path_of(part)}/member ] || echo part={part}\n" for part in ("restored", "trial", "original")),
        sep="",
    )
    tests += sh(t"[ ! -e {paths.path_of('original')}/{wal_dir.NO_MEMBER} ] || echo part=original\n")
    note, stopped = paths.path_of("restore.json"), paths.path_of("stopped")
    trial = paths.path_of("trial.json")
    script = sh(
        t"{tests}[ ! -f {note} ] || {{ printf 'note='; tr -d '\\n' < {note}; echo; }}\n"
        t"[ ! -f {trial} ] || {{ printf 'trial='; tr -d '\\n' < {trial}; echo; }}\n"
        t"[ ! -f {stopped} ] || sed 's/^/stopped=/' {stopped}\n"
    )

    def parse(result: Result) -> RestoreState:
        found: dict[str, Mapping[str, Any]] = {}
        parts, stopped = set(), []
        for line in result.text.splitlines():
            key, _, value = line.partition("=")
            if key == "part":
                parts.add(value)
            elif key == "stopped":
                stopped.append(value)
            elif key in ("note", "trial"):
                found[key] = _parse_restore_json(value)
        return RestoreState(found.get("note"), frozenset(parts), tuple(stopped), found.get("trial"))

    return Probe(Command("restore-state", script, timeout=limits.PEEK), parse)


def _parse_restore_json(text: str) -> Mapping[str, Any]:
    value = load_json(text, "restore.json")
    if not isinstance(value, dict):
        raise FormatError(_("not a JSON object"), source="restore.json")
    return value


def install_restored_data(paths: RunPaths, data: str, label: str = "") -> Action:
    """Move the restored data into etcd's data directory. The previous data must already be backed up.

    A move keeps the SELinux label of the run's directory, which etcd may not write, so the data is labelled first. A missing
    data directory gets `label`, or else the policy's default.
    """
    labelled = t"chcon {label}" if label else t"restorecon"
    source, member = posixpath.join(paths.path_of("restored"), "member"), posixpath.join(data, "member")
    return action_with_default_umask(
        "adopt-restored",
        t"[ ! -e {paths.path_of('adopted')} ] || exit 0",
        t"if [ -e {member} ]; then [ ! -e {source} ] || exit {OCCUPIED}; else",
        t"  [ -d {data} ] || {{ mkdir -p {data}; {labelled} {data} 2>/dev/null || true; }}",
        t"  {ownership.chown_data_dir_like_member(source, data)}",
        t'  like={paths.path_of("original/member")}; [ -e "$like" ] || like={data}',
        t'  chcon -R --reference="$like" {source} 2>/dev/null || true',
        *(t"  {line}" for line in wal_dir.install_wal_of_copy(paths, "restored")),
        t"  mv {source} {member}",
        t"fi",
        t"rmdir {paths.path_of('restored')} 2>/dev/null || true",
        t": > {paths.path_of('adopted')}",
        flush_path(data),
        undo=_("mv {member} away, then the original back", member=quote(member)),
    )


@dataclass(frozen=True)
class Dependent:
    """A container that depends on etcd. `started` is in ISO 8601, and `restarts` is its restart count."""

    name: str
    id: str
    state: str
    policy: str
    started: str
    restarts: int

    @property
    def is_running(self) -> bool:
        """Whether it is running, paused or about to restart."""
        return self.state in ("running", "restarting", "paused")

    def has_stayed_up_since(self, before: Dependent | None) -> bool:
        """Return whether it is running and has not restarted since the probe `before`."""
        return self.state == "running" and (before is None or before.started == self.started)


def inspect_dependents(cli: str, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
    """Inspect the named containers that exist, in the order of `names`."""
    template = (
        "{{.Name}} {{.Id}} {{.State.Status}} {{.HostConfig.RestartPolicy.Name}} {{.State.StartedAt}} {{.RestartCount}}"
    )
    script = sh(
        *(t"{cli} inspect --type container -f {template} {name} 2>/dev/null || true\n" for name in names), sep=""
    )

    def parse(result: Result) -> tuple[Dependent, ...]:
        found = []
        for line in result.text.splitlines():
            words = line.strip().split()
            if len(words) >= 5:
                policy = words[3] if len(words) == 6 else "no"
                found.append(Dependent(words[0].lstrip("/"), words[1], words[2], policy, words[-2], int(words[-1])))
        return tuple(found)

    return Probe(Command("neighbours", sh(script or t"true\n"), timeout=limits.LISTING), parse)


def create_stopped_list(paths: RunPaths) -> Action:
    """Create the list of the containers that the run has stopped, if it does not exist."""
    return Action.from_lines("begin-stop", t"umask 077", t"touch {paths.path_of('stopped')}").with_outline()


def stop_dependent_containers(cli: str, paths: RunPaths, names: Sequence[str]) -> Action:
    """Stop the containers that depend on etcd, in order, recording each running one before it is stopped.

    `CLI stop` keeps the restart policy, so the container starts again after a reboot, as it should.
    """
    target = paths.path_of("stopped")
    stop = sh(t"{cli} stop -t 15")
    lines = sh_lines(t"umask 077", t"touch {target}")
    for name in names:
        state = t"$({cli} inspect --type container -f '{{{{.State.Running}}}}' {name} 2>/dev/null || echo gone)"
        lines += sh_lines(
            t'if [ "{state}" = true ]; then',
            t"  grep -qxF {name} {target} || {{ echo {name} >> {target}; {flush_path(target)}; }}",
            t"  {stop} {name} >/dev/null",
            t"fi",
        )
    action = action_with_default_umask(
        "stop-neighbours",
        *lines,
        timeout=limits.DEPENDENT + limits.DEPENDENT * len(names),
        undo=f"{cli} start {' '.join(names)}",
    )
    return action.with_outline(*(f"{stop} {quote(name)}" for name in names))


def start_dependent_containers(cli: str, names: Sequence[str]) -> Action:
    lines = [sh(t"{cli} start {name} >/dev/null") for name in names]
    return action_with_default_umask(
        "start-neighbours",
        *(lines or [sh(t":")]),
        timeout=limits.DEPENDENT + limits.DEPENDENT * len(names),
        undo=_("they are stopped again"),
    )


def read_operating_system() -> Probe[str]:
    """Read the host's operating system as Docker reports it; empty if it is unknown."""
    script = sh(t"sed -n 's/^PRETTY_NAME=//p' /etc/os-release 2>/dev/null || true\n")
    return Probe(Command("operating-system", script, timeout=limits.PEEK), lambda result: result.text.strip())
