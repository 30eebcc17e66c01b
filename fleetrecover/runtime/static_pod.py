"""PURE: etcd as a static pod of a kubelet, as kubeadm makes it. See `commands/pods.py` for how that is done.

The node's own is what its manifest says: in the kubelet's directory it starts by itself, beside it it does not. What a run of
ours needs for a while, a copy in quarantine or one that joins, is run from the same image: by containerd's `ctr`, or by podman
where the kubelet has CRI-O.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from fleetrecover._compat import keep_old_names
from fleetrecover.commands import pods
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.restore import Dependent, RestoredIdentity, RestoreTool
from fleetrecover.commands.schedule import Schedule, SchedulePaths
from fleetrecover.commands.shell import join, quote
from fleetrecover.commands.trial import TRIAL_PREFIX
from fleetrecover.docker.argv import env_inherited, masked, to_argv
from fleetrecover.docker.parts import Bind
from fleetrecover.docker.spec import ContainerSpec, container_spec
from fleetrecover.errors import FleetRecoverError, FormatError, Unsupported
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Definition, Role
from fleetrecover.model import Command, Result
from fleetrecover.runtime import pod_manifest
from fleetrecover.runtime.base import Defined, InstanceState, Listed, Read
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.container_facts import defined_by
from fleetrecover.runtime.one_cluster import of_one_cluster

_OURS = (Role.QUARANTINE.value, Role.JOINING.value)
_IN = f"{pods.MANIFESTS}/"
_ASIDE = f"{pods.MANIFESTS}.fleetrecover/"


@dataclass(frozen=True)
class PodManualCommands:
    """The command lines for a person."""

    @property
    def noun(self) -> str:
        """What a person calls one."""
        return "pod"

    @property
    def engine(self) -> str:
        """What runs them."""
        return "container runtime"

    def of_version(self, version: str) -> str:
        """One with another etcd."""
        return f"a manifest with an image of {version}"

    def list(self) -> str:
        """See what is there."""
        return f"ls {_IN}; crictl ps -a --name etcd"

    def stop(self, name: str) -> str:
        """Stop one gently."""
        return f"mkdir -p {_ASIDE} && mv {quote(_IN + pods.file_of(name))} {_ASIDE}"

    def start(self, name: str) -> str:
        """Start one."""
        return f"mv {quote(_ASIDE + pods.file_of(name))} {_IN}"

    def rename(self, name: str, to: str) -> str:
        """Give one another name."""
        return f"mv {quote(_IN + pods.file_of(name))} {quote(_IN + pods.file_of(to))}"

    def remove(self, name: str) -> str:
        """Remove one."""
        return f"rm {quote(_IN + pods.file_of(name))}"

    def autostart(self, names: str) -> str:
        """Let it start by itself again."""
        return f"mv {quote(_ASIDE + pods.file_of(names))} {_IN}"

    def no_autostart(self, name: str) -> str:
        """Keep one from starting by itself."""
        return self.stop(name)

    def copy_out(self, name: str, path: str, to: str) -> str:
        """Copy a directory out of one in which it lies."""
        return f"cp -a /proc/$(pgrep -x etcd)/root{quote(path)} {quote(to)}"

    def when_mute(self, said: str, typed: Callable[[str], str]) -> str:
        """What to do where containerd or CRI-O does not answer."""
        own = next((name for name in ("rke2", "k3s") if f"{name} has its own etcd" in said), None)
        if own is not None:
            service = "rke2-server" if own == "rke2" else own
            return f'it is a service for us: runtime = "systemd" and unit = "{service}" below [etcd] in hosts.toml'
        if "not found" in said:
            return (
                "the login user's path has neither `ctr` of containerd nor, where the kubelet has CRI-O, `crictl` (package "
                'cri-tools); where etcd is a container of docker, take `runtime = "static-pod"` out of hosts.toml'
            )
        if "permission denied" in said:
            return "only root may talk to the container runtime: set `sudo = true` below [ssh] in hosts.toml"
        start = typed(f"systemctl start {'crio' if 'crio' in said else 'containerd'}")
        return f"`{start}` starts it; until then its etcd can neither be stopped nor started"

    def logs(self, name: str) -> str:
        """What it last said."""
        return "tail -n 20 /var/log/pods/kube-system_etcd*/etcd/*.log"

    def etcdctl(self, instance: Container, words: str) -> str:
        """By its options: `crictl exec` gives no variables, and there is no `env` in the image."""
        files = zip(("--cacert", "--cert", "--key"), instance.tls, strict=False)
        given = [f"--endpoints={instance.endpoint}", *(f"{option}={quote(path)}" for option, path in files)]
        return " ".join(("crictl exec $(crictl ps -q --name etcd) etcdctl", *given, words))

    def get_image(self, image: str) -> str:
        """Get an image."""
        return f"crictl pull {image}"

    def definition(self) -> str:
        """What `--like` takes."""
        return "what a run has recorded of one"


@dataclass(frozen=True)
class StaticPods(ContainerDefinitions):
    """The runtime. A definition is a `ContainerSpec`, made from the manifest."""

    cli: str = "ctr"
    name: str = "static-pod"

    @property
    def hand(self) -> PodManualCommands:
        """What a person would type."""
        return PodManualCommands()

    def cannot_fence(self, version: str) -> str:
        """CRI-O's own tools can run no copy without network."""
        if not version.endswith(pods.NO_PODMAN):
            return ""
        return "it has CRI-O and no podman, by which copies of its etcd are run (apt or dnf: install podman)"

    # --- looks ---

    def version(self) -> Probe[str]:
        """The engine and its version."""
        return pods.version()

    def listing(self, name: str) -> Probe[Listed]:
        """Every manifest that may be an etcd's."""
        probe = pods.listing()
        return Probe(probe.command, lambda result: Listed(probe.meaning(result), name))

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Those that are an etcd of this cluster. Raises FormatError if the scripts would act on another one's pod."""
        etcds = [row for row in listed.rows if _etcd(row)]
        ids = {one.id for one in of_one_cluster(tuple(_instance(row, listed) for row in etcds), listed.wanted)}
        own = Listed(tuple(row for row in etcds if row["id"] in ids))
        other = next((row for row in etcds if row["id"] not in ids and _pod_name(row) == pod_manifest.NAME), None)
        if other is not None and all(_pod_name(row) != pod_manifest.NAME for row in own.rows):
            raise FormatError(
                f"{listed.wanted} is a second static etcd beside {other['file']}; only the pod named etcd is supported",
                source="manifests",
            )
        return tuple(_instance(row, own) for row in own.rows)

    def names(self, listed: Listed) -> tuple[str, ...]:
        """What all of them are called."""
        return tuple(pods.name_of(row["file"]) for row in listed.rows if _etcd(row))

    def defined(self, name: str, read: Read) -> Defined | None:
        """One by the name of its manifest."""
        rows = [row for row in read(pods.listing()) if pods.name_of(row["file"]) == name]
        if not rows:
            return None
        return Defined(name, _status(rows[0], rows), _spec(rows[0]))

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """There are none."""
        return ()

    def state(self, name: str) -> Probe[InstanceState | None]:
        """One as it is now."""
        probe = pods.listing(name)

        def meaning(result: Result) -> InstanceState | None:
            rows = sorted(probe.meaning(result), key=lambda row: not row["placed"])
            if not rows:
                return None
            return InstanceState(rows[0]["id"], _status(rows[0], rows), _labels(_pod(rows[0])).get(RUN_LABEL))

        return Probe(probe.command, meaning)

    def logs(self, name: str, lines: int) -> Probe[str]:
        """Its last lines."""
        return pods.logs(name, lines)

    def exec(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> tuple[str, ...]:
        """The words that run a program with its files and network."""
        return pods.inside(name, environment, words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> str:
        """The same as a script."""
        return join(self.exec(name, environment, words))

    def ctl(self, instance: Container) -> Etcdctl:
        """How its etcd is asked."""
        name = instance.name if instance.labels.get(ROLE_LABEL) in _OURS else pods.OWN
        return Etcdctl(self, name, instance.endpoint, instance.tls)

    # --- changes ---

    def quiet(self, data: str, wal: str) -> list[str]:
        """Lines that exit with STILL_RUNNING where an etcd runs on that data."""
        return pods.quiet(data)

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Write down the manifests, and what runs of them."""
        return pods.record(paths, ids, data)

    def fence(self, identity: str, name: str, keep_as: str, *, paused: bool = False) -> Action:
        """Move its manifest out, and see that it has ended."""
        return pods.fence(identity, name, keep_as)

    def launch(self, definition: Definition, name: str) -> Action:
        """By the engine, or where it is to start by itself, by the kubelet."""
        spec = container_spec(definition)
        if env_inherited(spec):
            raise Unsupported(f"variables of {name} with several lines or odd names: {', '.join(env_inherited(spec))}")
        text, shown = pod_manifest.written(spec), self.shown(spec)
        if spec.restart not in ("no", ""):
            return pods.write_manifest(name, text, shown)
        # the host may have another engine than the one after whose definition it is made: it takes what is its own
        return pods.run(name, text, spec.image, _by_ctr(spec, name), _by_podman(spec), spec.env, shown)

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        """Move its own manifest back, unchanged."""
        return pods.place(identity, name, start=True)

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """Put its manifest where it was, and the kubelet into the state in which it was."""
        if policy in ("no", ""):
            return pods.set_aside(identity, name)
        return pods.place(identity, name, start=start)

    def start(self, name: str) -> Action:
        """Start one that stands stopped."""
        return pods.start(name)

    def restart(self, name: str) -> Action:
        """Stop one gently and start it again."""
        return pods.restart(name)

    def stop(self, name: str) -> Action:
        """Stop one that we run."""
        return pods.stop(name)

    def remove(self, name: str, run: str) -> Action:
        """Stop and remove one, if it carries that run's label."""
        return pods.remove(name, run)

    def remove_kept(self, identity: str, name: str) -> Action:
        """Remove a manifest that was set aside."""
        return pods.remove_kept(identity, name)

    def remove_trials(self, keep_root: str) -> Action:
        """Remove whatever trials have left."""
        return pods.remove_trials(keep_root, TRIAL_PREFIX)

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Give its manifest that name; the kubelet starts it anew for that."""
        return pods.place(identity, name, start=True)

    def autostart(self, name: str, policy: str) -> Action:
        """Hand it over to the kubelet."""
        return pods.let_start(name)

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """There is no unit but the kubelet's."""
        raise Unsupported(f"the unit {unit} starts an etcd beside the kubelet's")

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        """There is none to be released."""
        raise Unsupported(f"the unit {unit} starts an etcd beside the kubelet's")

    # --- images ---

    def has_image(self, reference: str) -> Probe[str | None]:
        """The digest of an image on the node, or None."""
        return pods.has_image(reference)

    def save_image(self, reference: str) -> Command:
        """Write an image to standard output."""
        return pods.save_image(reference)

    def load_image(self, reference: str, image_id: str) -> Action:
        """Take one from standard input."""
        return pods.load_image(reference)

    # --- definitions ---

    def quarantined(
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
        """For a copy of the data, run as root: a copy that is only looked at may be."""
        if force:
            _as_root(container_spec(definition))
        made = super().quarantined(definition, name=name, data=data, wal=wal, run=run, force=force, extra=extra)
        return replace(container_spec(made), user="")

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """As it was, without the force flag."""
        if role is Role.JOINING:
            _as_root(container_spec(definition))
        return super().plain(definition, name=name, run=run, role=role)

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """The etcd's manifest in what `record` has written."""
        rows = [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []
        if not rows or not all(isinstance(each.get("Manifest"), str) for each in rows):
            raise FormatError("not what a run records of static pods", source=source)
        name = str(rows[0].get("Name", "")).lstrip("/")
        return pod_manifest.definition(_pod({"file": name, "text": rows[0]["Manifest"]}), name, "always"), ""

    def shown(self, definition: Definition) -> str:
        """What runs one that we run, the manifest's command of another; secrets masked."""
        spec = masked(container_spec(definition))
        if spec.restart in ("no", ""):
            if dict(spec.annotations).get(pod_manifest.ENGINE) == pods.CRIO:
                return join(["podman", "run", *_by_podman(spec)])
            return join(["ctr", "-n", "k8s.io", "run", "-d", *_by_ctr(spec, spec.name)])
        return f"{_IN}{pods.file_of(spec.name)}: {join([*spec.env, *spec.argv])}"

    def pasted(self, definition: Definition) -> str:
        """The manifest, ready to paste."""
        spec, end = container_spec(definition), "END-OF-MANIFEST"
        text = pod_manifest.written(spec)
        return f"cat > {join([_IN + pods.file_of(spec.name)])} <<'{end}'\n{text}{end}\n"

    def created(self, definition: Definition) -> str | None:
        """Nothing: the kubelet starts a manifest as soon as it lies there."""
        return None

    # --- what there is none of ---

    def neighbours(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        """Those that live by etcd are pods, too, and go on by themselves when it is back."""
        return Probe(Command("neighbours", "true\n"), lambda _: ())

    def stop_neighbours(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Nobody is stopped."""
        return Action.of("stop-neighbours", [":"])

    def start_neighbours(self, names: Sequence[str]) -> Action:
        """Nobody was stopped."""
        return Action.of("start-neighbours", [":"])

    def restored_by_hand(self, _definition: Definition | None, database: str) -> str:
        """With etcd's own tool."""
        return _by_etcdutl(f" --skip-hash-check {quote(database)}")

    def restore_tool(self, image: str) -> Probe[RestoreTool]:
        """Raises Unsupported."""
        raise _no_restore()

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
        """Raises Unsupported."""
        raise _no_restore()

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Raises Unsupported."""
        raise _no_restore()

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Raises Unsupported: a static pod's data is always on the node."""
        raise Unsupported("the data of that static pod is not on the node itself, so no snapshot can be saved there")

    def scheduler(self) -> Probe[str]:
        """Raises Unsupported."""
        raise _no_schedule()

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str:
        """Raises Unsupported."""
        raise _no_schedule()


def _instance(row: Mapping[str, Any], listed: Listed) -> Container:
    name, restart = pods.name_of(row["file"]), "always" if row["placed"] else "no"
    found = Container(
        id=row["id"],
        name=name,
        state=_status(row, listed.rows),
        image=str((_etcd(row) or {}).get("image", "")),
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
        spec = _spec(row)
    except FleetRecoverError as error:
        return replace(found, spec_problem=error.message)
    return defined_by(found, spec)


def _no_restore() -> Unsupported:
    return Unsupported(
        "snapshots are not restored into static pods by this version; nothing was changed",
        hint=_by_etcdutl(),
    )


def _by_etcdutl(words: str = "") -> str:
    return f"`etcdutl snapshot restore{words}` for each host, with its manifest moved out of the kubelet's directory meanwhile"


def _no_schedule() -> Unsupported:
    return Unsupported(
        "snapshots of static pods are not scheduled by this version",
        hint="`fleetrecover snapshot save` from a timer of the bastion",
    )


def _pod(row: Mapping[str, Any]) -> Mapping[str, Any]:
    return pod_manifest.parse(base64.b64decode(row["text"]).decode("utf-8", "replace"), row["file"])


def _spec(row: Mapping[str, Any]) -> ContainerSpec:
    """Its definition, which knows whose etcd it is. Raises FormatError, Unsupported."""
    spec = pod_manifest.definition(_pod(row), pods.name_of(row["file"]), "always" if row["placed"] else "no")
    return replace(spec, annotations=(*spec.annotations, (pod_manifest.ENGINE, row["engine"])))


def _etcd(row: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Its etcd; None for another pod, and for what is no manifest."""
    try:
        return pod_manifest.etcd_in(_pod(row))
    except FormatError:
        return None


def _pod_name(row: Mapping[str, Any]) -> str:
    return str((_pod(row).get("metadata") or {}).get("name", ""))


def _labels(pod: Mapping[str, Any]) -> Mapping[str, str]:
    return {str(key): str(value) for key, value in ((pod.get("metadata") or {}).get("labels") or {}).items()}


def _status(row: Mapping[str, Any], rows: Sequence[Mapping[str, Any]]) -> str:
    """As an engine would say it. The kubelet's pod that runs on though no manifest is in place is that of the last one aside."""
    if _labels(_pod(row)).get(ROLE_LABEL) in _OURS and not row["placed"]:
        return "running" if row["running"] else "exited"
    if row["placed"]:
        return "running" if row["pods"] else "restarting" if row["kubelet"] else "exited"
    theirs = [each for each in rows if _etcd(each) and _labels(_pod(each)).get(ROLE_LABEL) not in _OURS]
    orphan = row["pods"] and not any(each["placed"] for each in theirs)
    return "running" if orphan and row is max(theirs, key=lambda each: each["changed"], default=None) else "exited"


def _as_root(spec: ContainerSpec) -> None:
    """What we run writes files of root's, which another user's etcd could not read afterwards."""
    if spec.user not in ("", "0", "0:0"):
        raise Unsupported(
            f"its etcd runs as user {spec.user}, and what makes its data is run as root only",
            hint="give every member the survivor's data: --method reseed",
        )


def _by_ctr(spec: ContainerSpec, name: str) -> list[str]:
    """What follows `ctr run`. Without `--net-host` it has a network of its own, in which only the loopback is."""
    mounts = []
    for text in spec.binds:
        bind = Bind.parse(text)
        mode = "ro" if bind.read_only else "rw"
        mounts += ["--mount", f"type=bind,src={bind.source},dst={bind.destination},options=rbind:{mode}"]
    labels = [word for key, value in spec.labels for word in ("--label", f"{key}={value}")]
    network = ["--net-host"] if spec.network == "host" else []
    environment = ["--env-file", "/dev/stdin"] if spec.env else []
    options = [*environment, *network, *labels, *(["--cwd", spec.workdir] if spec.workdir else []), *mounts]
    return [*options, spec.image, name, *spec.argv]


def _by_podman(spec: ContainerSpec) -> tuple[str, ...]:
    """What follows `podman run`."""
    plain = replace(spec, annotations=())
    return to_argv(plain, cli="podman", env_file="/dev/stdin" if spec.env else None)[2:]


keep_old_names(__name__)
