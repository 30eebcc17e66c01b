"""The Docker and Podman runtime. `base` documents the contract of each method."""

import posixpath
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, Literal

from fleetrecover.docker.argv import (
    build_docker_run_argv,
    env_file_lines,
    env_passed_by_name,
    mask_spec_secrets,
    seccomp_profile,
)
from fleetrecover.docker.inspect import parse_inspect
from fleetrecover.docker.podman import refuse_systemd_managed, why_cannot_fence
from fleetrecover.docker.rewrite import list_named_networks, preserve_anonymous_volumes
from fleetrecover.docker.spec import ContainerSpec, require_container_spec
from fleetrecover.errors import Unsupported
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Definition, Role
from fleetrecover.language import _
from fleetrecover.limits import STOP_GRACE
from fleetrecover.model import Command, Result, Script
from fleetrecover.runtime import manual, rancher_container
from fleetrecover.runtime.base import Defined, InstanceState, Listed, Read
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.container_facts import find_rke_helpers, read_etcd_containers, writable_mounts
from fleetrecover.runtime.one_cluster import drop_other_clusters_instances
from fleetrecover.shell import containers, snapshots, trial, units
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.etcdctl import Etcdctl, format_etcdctl_variables
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import (
    Dependent,
    RestoredIdentity,
    RestoreTool,
    boot_restored_trial,
    detect_restore_tool,
    inspect_dependents,
    restore_snapshot_into,
    start_dependent_containers,
    stop_dependent_containers,
)
from fleetrecover.shell.schedule import Schedule, SchedulePaths, build_schedule_script, detect_scheduler
from fleetrecover.shell.syntax import join, quote
from fleetrecover.util.parsing import parse_or_raise_format_error


@dataclass(frozen=True)
class ContainerManualCommands:
    """The Docker and Podman commands to suggest to the operator."""

    cli: str

    def _format_cli_command(self, *words: str) -> str:
        return join((self.cli, *words))

    @property
    def noun(self) -> str:
        """The word for an instance."""
        return _("container")

    @property
    def engine(self) -> str:
        """The word for the runtime."""
        return _("container runtime")

    def of_version(self, version: str) -> str:
        """Describe a container with this version of etcd."""
        return _("a container with an image of {version}", version=version)

    def list(self) -> str:
        return self._format_cli_command("ps", "-a")

    def stop(self, name: str) -> str:
        return self._format_cli_command("stop", "-t", str(STOP_GRACE), name)

    def start(self, name: str) -> str:
        return self._format_cli_command("start", name)

    def rename(self, name: str, to: str) -> str:
        return self._format_cli_command("rename", name, to)

    def remove(self, name: str) -> str:
        return self._format_cli_command("rm", name)

    def autostart(self, names: str) -> str:
        """Return the command that sets the restart policy to `always`."""
        return self._format_cli_command("update", "--restart=always", names)

    def no_autostart(self, name: str) -> str:
        """Return the command that removes the restart policy."""
        return self._format_cli_command("update", "--restart=no", name)

    def copy_out(self, name: str, path: str, to: str) -> str:
        return self._format_cli_command("cp", f"{name}:{path}", to)

    def when_mute(self, error_output: str, typed: Callable[[str], str]) -> str:
        """Return advice for a container runtime that does not respond."""
        if "permission denied" in error_output:
            return _(
                "the login user may not use the container runtime: set `sudo = true` under [ssh] in hosts.toml, or "
                "add the user to the group docker on that host"
            )
        if "not found" in error_output or ("no such file" in error_output and "sock" not in error_output):
            return _("there is no `{cli}` in the login user's PATH: set `cli` under [etcd] in hosts.toml", cli=self.cli)
        start = typed(manual.start_unit("docker"))
        return _(
            "start the container runtime with `{start}`. Until then, etcd cannot be stopped or started there",
            start=start,
        )

    def logs(self, name: str) -> str:
        """Return the command that shows a container's last log lines."""
        return self._format_cli_command("logs", "--tail", "20", name)

    def etcdctl(self, instance: Container, words: str) -> str:
        """Return an etcdctl command, adding the variables that the container's environment lacks."""
        has = require_container_spec(instance.spec).env if instance.spec is not None else ()
        given = [f"-e {each}" for each in format_etcdctl_variables(instance.endpoint, instance.tls) if each not in has]
        return " ".join((self._format_cli_command("exec"), *given, quote(instance.name), "etcdctl", words))

    def get_image(self, image: str) -> str:
        return self._format_cli_command("pull", image)

    def definition(self) -> str:
        """Describe the input that `--like` takes."""
        return _("the `{cli} inspect` output of an earlier etcd container", cli=self.cli)


@dataclass(frozen=True)
class Containers(ContainerDefinitions):
    """Docker or Podman, selected by `cli`, the name or path of its tool. A definition is a `ContainerSpec`."""

    cli: str = "docker"
    has_login: bool = False
    _: KW_ONLY
    stretch: float = 1.0  # for etcdctl's timeouts
    # Seconds until an instance that is fenced or removed is killed.
    grace: int = STOP_GRACE

    @property
    def name(self) -> str:
        """The runtime's name in the inventory."""
        return "podman" if posixpath.basename(self.cli).startswith("podman") else "docker"

    @property
    def manual_commands(self) -> ContainerManualCommands:
        return ContainerManualCommands(self.cli)

    def cannot_fence(self, version: str) -> str:
        """Return why this version cannot keep etcd from starting automatically; empty if it can."""
        return why_cannot_fence(self.cli, version)

    # --- probes ---

    def version(self) -> Probe[str]:
        return containers.read_runtime_version(self.cli)

    def listing(self, name: str) -> Probe[Listed]:
        """List the containers that may be an etcd or belong to a run."""
        return _map_probe_value(containers.inspect_etcd_containers(self.cli, name), lambda rows: Listed(rows, name))

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Return the listed containers that are an etcd of this cluster."""
        etcds = read_etcd_containers(self.cli, listed.rows, read, listed.wanted)
        found = drop_other_clusters_instances(etcds, listed.wanted, writable_mounts(listed.rows))
        return rancher_container.drop_rancher_beside_member(found, listed.wanted, read)

    def names(self, listed: Listed) -> tuple[str, ...]:
        return tuple(str(each.get("Name", "")).lstrip("/") for each in listed.rows)

    def defined(self, name: str, read: Read) -> Defined | None:
        found = read(containers.inspect_container(self.cli, name))
        if found is None:
            return None
        refuse_systemd_managed(found)
        image = str(found.get("Image", ""))
        images, info = read(containers.inspect_images(self.cli, [image])), read(containers.read_engine_info(self.cli))
        spec = parse_inspect(found, images.get(image), info)
        called = str(found.get("Name", "")).lstrip("/")
        return Defined(called, str((found.get("State") or {}).get("Status", "")), spec)

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """Return RKE's etcd helper containers."""
        return find_rke_helpers(listed.rows)

    def state(self, name: str) -> Probe[InstanceState | None]:
        return _map_probe_value(containers.inspect_container(self.cli, name), _parse_instance_state)

    def logs(self, name: str, lines: int) -> Probe[str]:
        return containers.read_container_logs(self.cli, name, lines)

    def has_image(self, reference: str) -> Probe[str | None]:
        """Probe an image's id, which is None if the node lacks the image."""
        return containers.read_image_id(self.cli, reference)

    def etcd_images(self) -> Probe[tuple[str, ...]]:
        return containers.list_etcd_images(self.cli)

    def created_from(self, definition: Definition, image: str) -> str | None:
        """Return the `docker create` command with another image, unless it would lack a setting or show a secret."""
        spec = require_container_spec(definition)
        if spec.unknown or spec.auto_remove or seccomp_profile(spec) or mask_spec_secrets(spec) != spec:
            return None
        try:
            changed = replace(preserve_anonymous_volumes(spec), image=image)
            return join(build_docker_run_argv(changed, cli=self.cli, verb="create"))
        except Unsupported:
            return None

    def missing_networks(self, definition: Definition) -> Probe[tuple[str, ...]] | None:
        networks = list_named_networks(require_container_spec(definition))
        return containers.find_missing_networks(self.cli, networks) if networks else None

    def dependents(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        return inspect_dependents(self.cli, names)

    def restore_tool(self, image: str) -> Probe[RestoreTool]:
        return detect_restore_tool(self.cli, image)

    def scheduler(self) -> Probe[str]:
        return detect_scheduler()

    # --- etcdctl ---

    def exec(
        self, name: str, environment: Sequence[tuple[str, str | None]], words: Sequence[str], *, stdin: bool = False
    ) -> tuple[str, ...]:
        """Return the arguments that run a program in the container. The image needs no shell."""
        given = (word for key, value in environment for word in ("-e", key if value is None else f"{key}={value}"))
        return (self.cli, "exec", *(["-i"] if stdin else []), *given, name, *words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        """Return a script that does the same as `exec`, faster where possible."""
        return containers.exec_via_nsenter(
            self.cli, name, environment, words, join(self.exec(name, environment, words))
        )

    def etcdctl(self, instance: Container) -> Etcdctl:
        return Etcdctl(self, instance.id, instance.endpoint, instance.tls)

    # --- actions ---

    def in_use_guard(self, data: str, wal: str) -> list[Script]:
        """Return script lines that exit with STILL_RUNNING if a running container may write there."""
        return containers.refuse_data_in_use(self.cli, data, wal)

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Save the containers' `inspect` output."""
        return containers.record_containers(self.cli, paths, ids, data)

    def fence(self, identity: str, name: str, backup_name: str, *, paused: bool = False) -> Action:
        """Stop a container, remove its restart policy and rename it."""
        return containers.fence_container(self.cli, identity, name, backup_name, paused=paused, grace=self.grace)

    def launch(self, definition: Definition, name: str) -> Action:
        """Run `docker run`, passing the environment on standard input."""
        return self._build_create_action(require_container_spec(definition), name, "run")

    def _build_create_action(self, spec: ContainerSpec, name: str, verb: Literal["run", "create"]) -> Action:
        inherited = env_passed_by_name(spec)
        if inherited:
            raise Unsupported(
                _(
                    "{name} has environment variables with several lines or invalid names: {inherited}",
                    name=name,
                    inherited=", ".join(inherited),
                )
            )
        argv = build_docker_run_argv(spec, cli=self.cli, verb=verb, env_file="/dev/stdin" if spec.env else None)
        shown = build_docker_run_argv(mask_spec_secrets(spec), cli=self.cli, verb=verb)
        return containers.create_container_from_argv(f"{verb} {name}", argv, env_file_lines(spec), shown)

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Run `docker create` without `--rm`, unless a container of that name exists."""
        spec = require_container_spec(definition)
        labels = {**dict(spec.labels), RUN_LABEL: run, ROLE_LABEL: Role.TWIN.value}
        twin = replace(spec, name=name, restart="", auto_remove=False, labels=tuple(labels.items()))
        return containers.skip_if_container_exists(self.cli, name, self._build_create_action(twin, name, "create"))

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        return containers.start_original_container(self.cli, identity, name, policy)

    def offer(self, identity: str, name: str, timeout: int) -> Action | None:
        """Return None, because the engine starts a container at once."""
        return None

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """Restore a container's name and restart policy."""
        return containers.restore_container(self.cli, identity, name, policy, start=start)

    def start(self, name: str) -> Action:
        return containers.start_container(self.cli, name)

    def restart(self, name: str) -> Action:
        """Stop a container gracefully and start it again."""
        return containers.restart_container(self.cli, name)

    def stop(self, name: str) -> Action:
        """Stop a container gracefully."""
        return containers.stop_container(self.cli, name)

    def remove(self, name: str, run: str) -> Action:
        """Stop and remove a container, if it has that run's label."""
        return containers.remove_container(self.cli, name, RUN_LABEL, run, grace=self.grace)

    def remove_kept(self, identity: str, name: str) -> Action:
        """Remove a backup container."""
        return containers.remove_backup_container(self.cli, identity, name)

    def remove_trials(self, backup_root: str) -> Action:
        return trial.remove_trials(self.cli, backup_root)

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Restore a container's name."""
        return containers.restore_container_name(self.cli, identity, was, name)

    def autostart(self, name: str, policy: str) -> Action:
        return containers.set_restart_policy(self.cli, name, policy)

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """Stop a blocked unit and its containers."""
        return units.stop_unit(self.cli, paths, unit, name, targets, grace=self.grace)

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        return units.release_unit(self.cli, paths, unit, name, remakes=remakes)

    def save_image(self, reference: str) -> Command:
        """Write an image to standard output."""
        return containers.save_image(self.cli, reference)

    def load_image(self, reference: str, image_id: str) -> Action:
        """Load an image from standard input."""
        return containers.load_image(self.cli, reference, image_id)

    def stop_dependents(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Stop the dependent containers, and record which were running."""
        return stop_dependent_containers(self.cli, paths, names)

    def start_dependents(self, names: Sequence[str]) -> Action:
        return start_dependent_containers(self.cli, names)

    def restore_into(
        self,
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
        """Restore the run's snapshot in a container of that image."""
        return restore_snapshot_into(self.cli, image, tool, paths, part, identity, size=size, bump=bump, owner=owner)

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Boot the restored trial data."""
        return boot_restored_trial(self.cli, image, paths, name, environment)

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Save a snapshot in the container, and copy it out."""
        return snapshots.save_snapshot_via_cp(self.cli, ctl, inside, work, need=need)

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str:
        return build_schedule_script(
            cli=self.cli, ctl=ctl, container=name, inside=inside, on_host=on_host, paths=paths, schedule=wanted
        )


def _parse_instance_state(found: Mapping[str, Any] | None) -> InstanceState | None:
    if found is None:
        return None
    labels = (found.get("Config") or {}).get("Labels") or {}
    made_by = labels.get(RUN_LABEL)
    status = str((found.get("State") or {}).get("Status", ""))
    return InstanceState(str(found.get("Id", "")), status, None if made_by is None else str(made_by))


def _map_probe_value(probe: Probe[Any], make: Callable[[Any], Any]) -> Probe[Any]:
    def parse(result: Result) -> Any:
        value = probe.meaning(result)
        return parse_or_raise_format_error(probe.command.name, lambda: make(value))

    return Probe(probe.command, parse)
