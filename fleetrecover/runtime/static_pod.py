"""The runtime for etcd as a kubelet's static pod, as kubeadm sets it up. The scripts are in `shell/pods.py`.

The node's own etcd is defined by its manifest. It starts automatically while the manifest is in the kubelet's
directory, and not when the manifest is moved next to it. A run's temporary instances (an isolated copy or a joiner) use
the same image, and are run by containerd's `ctr`, by Podman if the kubelet uses CRI-O, or by Docker if it uses that.
"""

import base64
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import UTC, datetime
from typing import Any

from fleetrecover.docker.argv import build_docker_run_argv, env_passed_by_name, mask_spec_secrets
from fleetrecover.docker.parts import Bind
from fleetrecover.docker.spec import ContainerSpec, normalize_image_reference, require_container_spec
from fleetrecover.errors import FleetRecoverError, FormatError, Unsupported
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Definition, Role
from fleetrecover.language import _
from fleetrecover.limits import STOP_GRACE
from fleetrecover.model import Command, Result, Script
from fleetrecover.runtime import manual, pod_manifest
from fleetrecover.runtime.base import Defined, InstanceState, Listed, Read
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.container_facts import with_facts_from_spec
from fleetrecover.runtime.one_cluster import drop_other_clusters_instances
from fleetrecover.shell import pods
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.pod_scripts import CRIO, DOCKER, DOCKER_PREFIX, MANIFESTS
from fleetrecover.shell.restore import (
    TRIAL_MOUNT,
    Dependent,
    RestoredIdentity,
    RestoreTool,
    detect_restore_tool,
    restore_snapshot_into,
    trial_etcd_flags,
)
from fleetrecover.shell.schedule import Schedule, SchedulePaths, build_schedule_script, detect_scheduler
from fleetrecover.shell.syntax import join, quote
from fleetrecover.shell.trial import TRIAL_PREFIX

_OURS = (Role.ISOLATED.value, Role.JOINING.value)
_IN = f"{MANIFESTS}/"
_ASIDE = f"{MANIFESTS}.fleetrecover/"
_ON_DOCKER = "--filter name=k8s_etcd_etcd- --filter label=io.kubernetes.pod.namespace=kube-system"
"""Selects the kubelet's etcd, which it names k8s_CONTAINER_POD_NAMESPACE_UID_ATTEMPT."""


@dataclass(frozen=True, kw_only=True)
class PodManualCommands:
    """The static pod commands to suggest to the operator. `on_docker`: the kubelet is known to use Docker."""

    on_docker: bool = False

    @property
    def noun(self) -> str:
        """The word for an instance."""
        return _("pod")

    @property
    def engine(self) -> str:
        """The word for the runtime."""
        return _("container runtime")

    def of_version(self, version: str) -> str:
        """Describe a manifest with this version of etcd."""
        return _("a manifest with an image of {version}", version=version)

    def list(self) -> str:
        """Return the command that lists the manifests and etcd containers."""
        containers = f"docker ps -a {_ON_DOCKER}" if self.on_docker else "crictl ps -a --name etcd"
        return f"ls {_IN}; {containers}"

    def stop(self, name: str) -> str:
        """Return the command that stops a pod by moving its manifest out."""
        return f"mkdir -p {_ASIDE} && mv {quote(_IN + pods.manifest_file_name(name))} {_ASIDE}"

    def start(self, name: str) -> str:
        """Return the command that starts a pod by moving its manifest back."""
        return f"mv {quote(_ASIDE + pods.manifest_file_name(name))} {_IN}"

    def rename(self, name: str, to: str) -> str:
        return f"mv {quote(_IN + pods.manifest_file_name(name))} {quote(_IN + pods.manifest_file_name(to))}"

    def remove(self, name: str) -> str:
        """Return the command that deletes the manifest of a stopped pod, which is one that was moved out."""
        return f"rm {quote(_ASIDE + pods.manifest_file_name(name))}"

    def autostart(self, names: str) -> str:
        """Return the command that gives a manifest back to the kubelet."""
        return f"mv {quote(_ASIDE + pods.manifest_file_name(names))} {_IN}"

    def no_autostart(self, name: str) -> str:
        """Return the `stop` command, since the kubelet starts every manifest in its directory."""
        return self.stop(name)

    def copy_out(self, name: str, path: str, to: str) -> str:
        """Return the command that copies a directory out of the running etcd's filesystem."""
        return f"cp -a /proc/$(pgrep -x etcd)/root{quote(path)} {quote(to)}"

    def when_mute(self, error_output: str, typed: Callable[[str], str]) -> str:
        """Return advice for a container runtime that does not respond."""
        own = next((name for name in ("rke2", "k3s") if f"{name} has its own etcd" in error_output), None)
        if own is not None:
            service = "rke2-server" if own == "rke2" else own
            return _(
                'etcd runs inside a systemd service there: set runtime = "systemd" and unit = "{service}" under '
                "[etcd] in hosts.toml",
                service=service,
            )
        on_docker = "docker" in error_output
        if "not found" in error_output and on_docker:
            return _("the kubelet is set up for Docker, but the PATH of the login user has no `docker`")
        if "not found" in error_output:
            return _(
                "the PATH of the login user has neither `ctr` (for containerd) nor `crictl` (for CRI-O, package "
                'cri-tools). If etcd runs in Docker, remove `runtime = "static-pod"` from hosts.toml'
            )
        if "permission denied" in error_output:
            return _("only root may use the container runtime: set `sudo = true` under [ssh] in hosts.toml")
        unit = "crio" if "crio" in error_output else "containerd"
        start = typed(manual.start_unit("docker" if on_docker else unit, with_kubelet=True))
        return _(
            "start the container runtime with `{start}`. Until then, etcd cannot be stopped or started there",
            start=start,
        )

    def logs(self, name: str) -> str:
        """Return the command that shows the pod's last log lines."""
        if self.on_docker:
            return f"docker logs --tail 20 $(docker ps -lq {_ON_DOCKER})"
        return "tail -n 20 /var/log/pods/kube-system_etcd*/etcd/*.log"

    def etcdctl(self, instance: Container, words: str) -> str:
        """Return an etcdctl command that uses flags: `crictl exec` cannot set variables, and the image has no `env`."""
        files = zip(("--cacert", "--cert", "--key"), instance.tls, strict=False)
        given = [f"--endpoints={quote(instance.endpoint)}", *(f"{option}={quote(path)}" for option, path in files)]
        enter = "crictl exec $(crictl ps -q --name etcd)"
        if instance.spec is not None and _engine_of(require_container_spec(instance.spec)) == DOCKER:
            # The etcdctl of 3.3 defaults to the v2 API.
            enter = f"docker exec -e ETCDCTL_API=3 $(docker ps -q {_ON_DOCKER})"
        return " ".join((enter, "etcdctl", *given, words))

    def get_image(self, image: str) -> str:
        return join(("docker" if self.on_docker else "crictl", "pull", image))

    def definition(self) -> str:
        """Describe the input that `--like` takes."""
        return _("a definition saved by an earlier run")


@dataclass(frozen=True)
class StaticPods(ContainerDefinitions):
    """The static pod runtime. A definition is a `ContainerSpec` built from the manifest."""

    cli: str = pods.CLI
    name: str = "static-pod"
    has_login: bool = False
    _: KW_ONLY
    stretch: float = 1.0  # for etcdctl's timeouts
    # Seconds until an instance that is fenced or removed is killed.
    grace: int = STOP_GRACE

    @property
    def manual_commands(self) -> PodManualCommands:
        return PodManualCommands()

    def cannot_fence(self, version: str) -> str:
        """Return a reason if the host has CRI-O without Podman, since CRI-O's tools cannot run a copy without a network."""
        if not version.endswith(pods.NO_PODMAN):
            return ""
        return _(
            "it has CRI-O and no podman, which is needed to run isolated copies of etcd (apt or dnf: install podman)"
        )

    # --- probes ---

    def version(self) -> Probe[str]:
        """Probe the container runtime and its version."""
        return pods.read_pod_runtime_version()

    def listing(self, name: str) -> Probe[Listed]:
        """List every manifest that may define an etcd."""
        probe = pods.list_manifests()
        return Probe(probe.command, lambda result: Listed(probe.meaning(result), name))

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Return this cluster's etcd instances. Raises FormatError if the scripts would act on another cluster's pod."""
        etcds = [row for row in listed.rows if _find_etcd_in_row(row)]
        ids = {
            one.id
            for one in drop_other_clusters_instances(
                tuple(_instance_from_manifest_row(row, listed) for row in etcds), listed.wanted
            )
        }
        own = Listed(tuple(row for row in etcds if row["id"] in ids))
        other = next((row for row in etcds if row["id"] not in ids and _pod_name(row) == pod_manifest.NAME), None)
        if other is not None and all(_pod_name(row) != pod_manifest.NAME for row in own.rows):
            raise FormatError(
                _(
                    "{wanted} is a second static etcd pod, next to {file}; only the pod named etcd is supported",
                    wanted=listed.wanted,
                    file=other["file"],
                ),
                source="manifests",
            )
        return tuple(_instance_from_manifest_row(row, own) for row in own.rows)

    def names(self, listed: Listed) -> tuple[str, ...]:
        """Return the names of all etcd manifests."""
        return tuple(pods.manifest_name_of_file(row["file"]) for row in listed.rows if _find_etcd_in_row(row))

    def defined(self, name: str, read: Read) -> Defined | None:
        rows = [row for row in read(pods.list_manifests()) if pods.manifest_name_of_file(row["file"]) == name]
        if not rows:
            return None
        return Defined(name, _derive_pod_status(rows[0], rows), _spec_from_manifest_row(rows[0]))

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """Return nothing: static pods have no helper containers."""
        return ()

    def state(self, name: str) -> Probe[InstanceState | None]:
        probe = pods.list_manifests(name)

        def parse(result: Result) -> InstanceState | None:
            rows = sorted(probe.meaning(result), key=lambda row: not row["placed"])
            if not rows:
                return None
            return InstanceState(
                rows[0]["id"], _derive_pod_status(rows[0], rows), _pod_labels(_parse_pod_of_row(rows[0])).get(RUN_LABEL)
            )

        return Probe(probe.command, parse)

    def logs(self, name: str, lines: int) -> Probe[str]:
        """Probe an instance's last log lines."""
        return pods.read_pod_logs(name, lines)

    def exec(
        self, name: str, environment: Sequence[tuple[str, str | None]], words: Sequence[str], *, stdin: bool = False
    ) -> tuple[str, ...]:
        """Return the arguments that run a program with an instance's files and network."""
        return pods.build_pod_exec_argv(name, [(key, value) for key, value in environment if value is not None], words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        """Return `exec` as a script."""
        return join(self.exec(name, environment, words))

    def etcdctl(self, instance: Container) -> Etcdctl:
        name = instance.name if instance.labels.get(ROLE_LABEL) in _OURS else pods.OWN
        return Etcdctl(self, name, instance.endpoint, instance.tls)

    # --- actions ---

    def in_use_guard(self, data: str, wal: str) -> list[Script]:
        """Return script lines that exit with STILL_RUNNING if an etcd is running on that data."""
        return pods.refuse_etcd_using_data(data, wal)

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Record the manifests, and which of them are running."""
        return pods.record_manifests(paths, ids, data)

    def fence(self, identity: str, name: str, backup_name: str, *, paused: bool = False) -> Action:
        """Move the manifest out, and wait until the pod has stopped."""
        return pods.fence_pod(identity, name, backup_name, grace=self.grace)

    def launch(self, definition: Definition, name: str) -> Action:
        """Start an instance through the container runtime, or through the kubelet if it has a restart policy."""
        spec = require_container_spec(definition)
        if env_passed_by_name(spec):
            raise Unsupported(
                _(
                    "{name} has environment variables with several lines or invalid names: {inherited}",
                    name=name,
                    inherited=", ".join(env_passed_by_name(spec)),
                )
            )
        text, shown = pod_manifest.render_manifest(spec), self.shown(spec)
        if spec.restart not in ("no", ""):
            return pods.write_manifest(name, text, shown)
        # Pass every form, because this host's runtime may differ from that of the definition's source host.
        ctr, podman, docker = (
            _ctr_run_arguments(spec, name),
            _podman_run_arguments(spec),
            _docker_run_arguments(spec, name),
        )
        return pods.run_temporary_container(
            name, manifest_text=text, image=spec.image, ctr=ctr, podman=podman, env=spec.env, shown=shown, docker=docker
        )

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        """Move the node's own manifest back, unchanged."""
        return pods.activate_manifest(identity, name, start=True)

    def offer(self, identity: str, name: str, timeout: int) -> Action | None:
        """Give the manifest to the kubelet."""
        return pods.offer_manifest(identity, name, timeout)

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """Restore the manifest's location and the kubelet's state."""
        if policy in ("no", ""):
            return pods.deactivate_manifest(identity, name)
        return pods.activate_manifest(identity, name, start=start)

    def start(self, name: str) -> Action:
        return pods.start_pod(name)

    def restart(self, name: str) -> Action:
        """Stop an instance gracefully and start it again."""
        return pods.restart_pod(name)

    def stop(self, name: str) -> Action:
        """Stop a temporary instance."""
        return pods.stop_temporary_container(name)

    def remove(self, name: str, run: str) -> Action:
        """Stop and remove an instance, if it has that run's label."""
        return pods.remove_run_pod(name, run, grace=self.grace)

    def remove_kept(self, identity: str, name: str) -> Action:
        return pods.remove_backup_manifest(identity, name)

    def remove_trials(self, backup_root: str) -> Action:
        return pods.remove_trials(backup_root, TRIAL_PREFIX)

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Rename the manifest. This makes the kubelet restart the pod."""
        return pods.activate_manifest(identity, name, start=True)

    def autostart(self, name: str, policy: str) -> Action:
        """Hand the instance over to the kubelet."""
        return pods.transfer_to_kubelet(name)

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """Raise Unsupported: only the kubelet may start a static pod."""
        raise Unsupported(_("the unit {unit} starts an etcd in addition to the kubelet's", unit=unit))

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        """Raise Unsupported, as in `stop_unit`."""
        raise Unsupported(_("the unit {unit} starts an etcd in addition to the kubelet's", unit=unit))

    # --- images ---

    def has_image(self, reference: str) -> Probe[str | None]:
        """Probe an image's digest, which is None if the node lacks the image."""
        return pods.read_image_digest(reference)

    def etcd_images(self) -> None:
        """Return None, because no command is printed that changes a manifest's image."""

    def created_from(self, definition: Definition, image: str) -> None:
        """Return None, because the kubelet starts a manifest as soon as it is written."""

    def missing_networks(self, definition: Definition) -> None:
        """Return None, because etcd uses the host's network."""

    def save_image(self, reference: str) -> Command:
        """Write an image to standard output."""
        return pods.save_image(reference)

    def load_image(self, reference: str, image_id: str) -> Action:
        """Load an image from standard input."""
        return pods.load_image(reference)

    # --- definitions ---

    def isolated(
        self,
        definition: Definition,
        *,
        name: str,
        data: str,
        wal: str | None,
        run: str,
        force: bool = True,
        extra: Mapping[str, str] | None = None,
    ) -> Definition:
        """Derive a definition for a copy of the data. It runs as root, so a reset requires that etcd does too."""
        if force:
            _require_root_user(require_container_spec(definition))
        made = super().isolated(definition, name=name, data=data, wal=wal, run=run, force=force, extra=extra)
        return replace(require_container_spec(made), user="")

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """Derive a definition without --force-new-cluster."""
        if role is Role.JOINING:
            _require_root_user(require_container_spec(definition))
        return super().plain(definition, name=name, run=run, role=role)

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """Parse etcd's manifest from the output of `record`."""
        rows = [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []
        if not rows or not all(isinstance(each.get("Manifest"), str) for each in rows):
            raise FormatError(_("not a run's record of static pods"), source=source)
        name = str(rows[0].get("Name", "")).lstrip("/")
        return pod_manifest.spec_from_manifest(
            _parse_pod_of_row({"file": name, "text": rows[0]["Manifest"]}), name, "always"
        ), ""

    def shown(self, definition: Definition) -> str:
        """Return a temporary instance's run command, or else the manifest's path and command, with secrets masked."""
        spec = mask_spec_secrets(require_container_spec(definition))
        if spec.restart in ("no", ""):
            if _engine_of(spec) == DOCKER:
                return join(["docker", "run", *_docker_run_arguments(spec, spec.name)])
            if _engine_of(spec) == CRIO:
                return join(["podman", "run", *_podman_run_arguments(spec)])
            return join(["ctr", "-n", "k8s.io", "run", "-d", *_ctr_run_arguments(spec, spec.name)])
        return f"{_IN}{pods.manifest_file_name(spec.name)}: {join([*spec.env, *spec.argv])}"

    def pasted(self, definition: Definition) -> str:
        """Return a shell command that writes the manifest."""
        spec, end = require_container_spec(definition), "END-OF-MANIFEST"
        text = pod_manifest.render_manifest(spec)
        return f"cat > {join([_IN + pods.manifest_file_name(spec.name)])} <<'{end}'\n{text}{end}\n"

    def created(self, definition: Definition) -> str | None:
        """Return None, because the kubelet starts a manifest as soon as it is written."""
        return None

    # --- dependents and snapshots ---

    def dependents(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        """Probe the named static pods. They count as running, because the kubelet restarts any that exits."""
        probe = pods.list_active_static_pods(names)
        return Probe(
            probe.command,
            lambda result: tuple(Dependent(n, n, "running", "always", "", 0) for n in probe.meaning(result)),
        )

    def stop_dependents(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Record the static pods to restart. Their manifests stay in place."""
        return pods.record_running_dependents(paths, names)

    def start_dependents(self, names: Sequence[str]) -> Action:
        """End the static pods' containers, which the kubelet starts again."""
        return pods.restart_dependents(names)

    def restore_tool(self, image: str) -> Probe[RestoreTool]:
        return detect_restore_tool(self.cli, image)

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
        """Restore the run's snapshot in a temporary container of that image."""
        return restore_snapshot_into(self.cli, image, tool, paths, part, identity, size=size, bump=bump, owner=owner)

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Boot the restored trial data as a temporary instance."""
        trial = ContainerSpec(
            image,
            name=name,
            entrypoint=("etcd", *trial_etcd_flags(TRIAL_MOUNT, environment)),
            env=tuple(environment),
            labels=((RUN_LABEL, paths.run), (ROLE_LABEL, Role.ISOLATED.value)),
            annotations=((pod_manifest.REST, pod_manifest.BARE),),
            restart="no",
            network="none",
            binds=(Bind(paths.path_of("trial"), TRIAL_MOUNT).text,),
        )
        return self.launch(trial, name)

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Raise Unsupported: a static pod's data must be on the node."""
        raise Unsupported(_("the data of that static pod is not on the node itself, so no snapshot can be saved there"))

    def scheduler(self) -> Probe[str]:
        return detect_scheduler()

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str:
        return build_schedule_script(
            cli=self.cli, ctl=ctl, container=name, inside=inside, on_host=on_host, paths=paths, schedule=wanted
        )


def _instance_from_manifest_row(row: Mapping[str, Any], listed: Listed) -> Container:
    name, restart = pods.manifest_name_of_file(row["file"]), "always" if row["placed"] else "no"
    found = Container(
        id=row["id"],
        name=name,
        state=_derive_pod_status(row, listed.rows),
        image=str((_find_etcd_in_row(row) or {}).get("image", "")),
        image_id="",
        restart_policy=restart,
        network="host",
        labels={},
        exit_code=0,
        created=datetime.fromtimestamp(row["changed"], UTC).isoformat(),
        config=None,
        data_path=None,
    )
    try:
        spec = _spec_from_manifest_row(row)
    except FleetRecoverError as error:
        return replace(found, spec_problem=error.message)
    return with_facts_from_spec(found, spec)


def _parse_pod_of_row(row: Mapping[str, Any]) -> Mapping[str, Any]:
    return pod_manifest.parse(base64.b64decode(row["text"]).decode("utf-8", "replace"), row["file"])


def _spec_from_manifest_row(row: Mapping[str, Any]) -> ContainerSpec:
    """Return a manifest's definition, annotated with its container runtime. Raises FormatError, Unsupported."""
    spec = pod_manifest.spec_from_manifest(
        _parse_pod_of_row(row), pods.manifest_name_of_file(row["file"]), "always" if row["placed"] else "no"
    )
    return replace(spec, annotations=(*spec.annotations, (pod_manifest.ENGINE, row["engine"])))


def _engine_of(spec: ContainerSpec) -> str:
    return dict(spec.annotations).get(pod_manifest.ENGINE, "")


def _find_etcd_in_row(row: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return a manifest's etcd container; None for another pod or an invalid manifest."""
    try:
        return pod_manifest.find_etcd_container(_parse_pod_of_row(row))
    except FormatError:
        return None


def _pod_name(row: Mapping[str, Any]) -> str:
    return str((_parse_pod_of_row(row).get("metadata") or {}).get("name", ""))


def _pod_labels(pod: Mapping[str, Any]) -> Mapping[str, str]:
    return {str(key): str(value) for key, value in ((pod.get("metadata") or {}).get("labels") or {}).items()}


def _derive_pod_status(row: Mapping[str, Any], rows: Sequence[Mapping[str, Any]]) -> str:
    """Return a Docker-style status. A pod still running without any manifest is attributed to the one moved out last."""
    if _pod_labels(_parse_pod_of_row(row)).get(ROLE_LABEL) in _OURS and not row["placed"]:
        return "running" if row["running"] else "exited"
    if row["placed"]:
        return "running" if row["pods"] else "restarting" if row["kubelet"] else "exited"
    theirs = [
        each
        for each in rows
        if _find_etcd_in_row(each) and _pod_labels(_parse_pod_of_row(each)).get(ROLE_LABEL) not in _OURS
    ]
    orphan = row["pods"] and not any(each["placed"] for each in theirs)
    return "running" if orphan and row is max(theirs, key=lambda each: each["changed"], default=None) else "exited"


def _require_root_user(spec: ContainerSpec) -> None:
    """Raise Unsupported unless etcd runs as root. Temporary instances write root's files, which another user could not
    read.
    """
    if spec.user not in ("", "0", "0:0"):
        raise Unsupported(
            _("its etcd runs as user {user}, but its new data can only be created as root", user=spec.user),
            hint=_("give every member the survivor's data: --method reseed"),
        )


def _ctr_run_arguments(spec: ContainerSpec, name: str) -> list[str]:
    """Return the arguments of `ctr run`. Without `--net-host`, the container has only a loopback interface."""
    mounts = []
    for text in spec.binds:
        bind = Bind.parse(text)
        mode = "ro" if bind.read_only else "rw"
        mounts += ["--mount", f"type=bind,src={bind.source},dst={bind.destination},options=rbind:{mode}"]
    labels = [word for key, value in spec.labels for word in ("--label", f"{key}={value}")]
    network = ["--net-host"] if spec.network == "host" else []
    environment = ["--env-file", "/dev/stdin"] if spec.env else []
    options = [*environment, *network, *labels, *(["--cwd", spec.workdir] if spec.workdir else []), *mounts]
    return [*options, normalize_image_reference(spec.image), name, *spec.argv]


def _podman_run_arguments(spec: ContainerSpec) -> tuple[str, ...]:
    plain = replace(spec, annotations=())
    return build_docker_run_argv(plain, cli="podman", env_file="/dev/stdin" if spec.env else None)[2:]


def _docker_run_arguments(spec: ContainerSpec, name: str) -> tuple[str, ...]:
    plain = replace(spec, name=DOCKER_PREFIX + name, annotations=())
    return build_docker_run_argv(plain, cli="docker", env_file="/dev/stdin" if spec.env else None)[2:]
