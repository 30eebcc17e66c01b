"""Steps for etcd's container, and for the image and files that it needs."""

from dataclasses import KW_ONLY, dataclass, replace
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.facts import Definition
from fleetrecover.language import _, ngettext
from fleetrecover.runtime import Runtime, with_grace
from fleetrecover.shell import actions, election
from fleetrecover.shell.base import Action
from fleetrecover.shell.election import ElectionCandidate
from fleetrecover.shell.syntax import quote
from fleetrecover.steps.base import (
    ActionStep,
    Explained,
    Launch,
    OwnAffair,
    Step,
    build_explanation,
    reunite_wal_actions,
)


@dataclass(frozen=True)
class FenceTarget:
    """A container to stop and keep as a backup under the name `keep_as`. It is killed `grace` seconds after SIGTERM."""

    id: str
    name: str
    keep_as: str
    paused: bool = False
    _: KW_ONLY
    grace: int = limits.STOP_GRACE


@dataclass(frozen=True)
class Fence(ActionStep):
    """Stop every etcd on the node, remove the restart policies, and rename the containers as backups."""

    words: ClassVar[str] = _("stop and fence etcd")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)
    passing: ClassVar[bool] = True

    targets: tuple[FenceTarget, ...]

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return tuple(with_grace(rt, t.grace).fence(t.id, t.name, t.keep_as, paused=t.paused) for t in self.targets)

    def explain(self, rt: Runtime) -> Explained:
        names = ", ".join(target.name for target in self.targets)
        grace = max((target.grace for target in self.targets), default=limits.STOP_GRACE)
        title = _("stop {names} gracefully, disable its restart policy and rename it as a backup", names=names)
        if grace < limits.STOP_GRACE:
            title = _(
                "stop {names} (SIGKILL after {seconds} s), disable its restart policy and rename it as a backup",
                names=names,
                seconds=grace,
            )
        return self.explain_actions(
            title,
            _("the nodes were just re-checked"),
            _("no etcd runs on the node, and its WAL is read again"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return ", ".join(target.keep_as for target in self.targets)


@dataclass(frozen=True)
class Preserve(ActionStep):
    """Create a stopped twin of a container that a unit runs with `--rm`, because later steps need one that persists.

    With `new`, the survivor has no container at all, and this becomes its own.
    """

    words: ClassVar[str] = _("create a stopped container")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    spec: Definition
    name: str
    keep_as: str
    new: bool = False

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (rt.preserve(self.spec, self.keep_as, self.paths.run),)

    def explain(self, rt: Runtime) -> Explained:
        if self.new:
            return self.explain_actions(_("create a stopped container, which becomes {name}", name=self.name), rt=rt)
        title = _(
            "create {keep_as} as a stopped copy of {name}, which is deleted when it stops",
            keep_as=self.keep_as,
            name=self.name,
        )
        create = f"{rt.cli} create … --name={self.keep_as}"
        return replace(self.explain_actions(title, after=_("the copy exists"), rt=rt), outline=(create,))

    def describe_result(self) -> str:
        return self.keep_as


@dataclass(frozen=True)
class EnsureImage(Step, OwnAffair):
    """Check that the node has the etcd image, and copy it from the host `source` if not."""

    words: ClassVar[str] = _("ensure the etcd image")
    tasks: ClassVar[tuple[str, ...]] = (
        "member-add",
        "join",
    )
    moves: ClassVar[bool] = True

    image: str
    image_id: str
    source: str

    def explain(self, rt: Runtime) -> Explained:
        commands = (
            rt.has_image(self.image).command.display_text.strip(),
            _(
                "{command}   (on {source}, piped to this node)",
                command=rt.save_image(self.image).display_text.strip(),
                source=self.source,
            ),
            rt.load_image(self.image, self.image_id).command.display_text,
        )
        return Explained(
            _(
                "ensure the etcd image: copy {image} from {source} if it is missing",
                image=self.image,
                source=self.source,
            ),
            commands,
            "",
            _("the image is present"),
            _("the image stays"),
        )


@dataclass(frozen=True)
class CheckFiles(Step, OwnAffair):
    """Check that every file in the joiner's command exists on the node. `hint` is shown if one is missing."""

    words: ClassVar[str] = _("check etcd's files")
    tasks: ClassVar[tuple[str, ...]] = (
        "member-add",
        "join",
    )
    timeout: ClassVar[float] = limits.PEEK

    files: tuple[str, ...]
    hint: str = ""

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            _("check that every file named in the etcd command exists"),
            tuple(f"[ -e {quote(path)} ]" for path in self.files),
            "",
            _("no file is missing"),
            "",
        )


@dataclass(frozen=True)
class InstallCertificates(Step):
    """Write etcd's missing certificates from `source`: RKE's state file on the workstation, or with `from_host` a host.

    `owner` is etcd's user, or empty.
    """

    words: ClassVar[str] = _("install certificates")
    tasks: ClassVar[tuple[str, ...]] = ("keep-data", "start")

    source: str
    files: tuple[str, ...]
    owner: str
    _: KW_ONLY
    from_host: bool = False

    def explain(self, rt: Runtime) -> Explained:
        title = _("install the missing certificates from {source}", source=self.source)
        writes = [actions.install_file(path, self.owner) for path in self.files]
        return build_explanation(title, writes, _("each file is missing"), "", _("the files stay"))


def _with_api_server_fallback(explained: Explained, hosts: tuple[str, ...]) -> Explained:
    if not hosts:
        return explained
    fallback = _(
        "# if etcd does not start at once: kill kube-apiserver on {hosts}, this host's first, with a restart of its kubelet",
        hosts=", ".join(hosts),
    )
    return replace(explained, commands=(*explained.commands, fallback), outline=(*explained.outline, fallback))


@dataclass(frozen=True)
class StartOriginal(Step):
    """Restore the name and restart policy of the node's own container, and start it with its unchanged command.

    `waits_for` is "health" (until a linearizable read succeeds) or "nothing" (quorum needs the other members).
    `replaces` is a container of this run that has taken its place and is removed first. `candidate` is set if the
    member is the only voter, to trigger an election at once. If a kubelet does not start etcd within seconds, the API
    servers on the hosts `ends_api_servers_on` are killed: first that kubelet's own, if any, with a restart of the kubelet.
    """

    words: ClassVar[str] = _("start etcd")
    tasks: ClassVar[tuple[str, ...]] = ("start",)

    container_id: str
    name: str
    restart_policy: str
    replaces: str | None = None
    waits_for: str = "health"
    candidate: ElectionCandidate | None = None
    _: KW_ONLY
    ends_api_servers_on: tuple[str, ...] = ()

    def explain(self, rt: Runtime) -> Explained:
        gone = [rt.remove(self.replaces, self.paths.run)] if self.replaces else []
        called = [election.trigger_election(self.candidate)] if self.candidate is not None else []
        explained = build_explanation(
            _(
                "start {name} with its original command, restart policy {restart_policy}",
                name=self.name,
                restart_policy=self.restart_policy,
            ),
            [*gone, *reunite_wal_actions(self, rt), self.start_action(rt), *called],
            _("the name is free"),
            _("a linearizable read succeeds") if self.waits_for == "health" else _("etcd is running"),
        )
        return _with_api_server_fallback(explained, self.ends_api_servers_on)

    def start_action(self, rt: Runtime) -> Action:
        return rt.start_own(self.container_id, self.name, self.restart_policy, self.data)

    def longest_wait(self) -> float:
        return limits.HEALTHY if self.waits_for == "health" else 0.0


@dataclass(frozen=True)
class StartRebuilt(Step):
    """Start a rebuilt container instead of an original that has --force-new-cluster and must not start again."""

    words: ClassVar[str] = _("start etcd without --force-new-cluster")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.HEALTHY

    spec: Definition
    name: str
    restart_policy: str
    reason: str

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            _("recreate and start {name}: {reason}", name=self.name, reason=self.reason),
            (rt.shown(self.spec),),
            _("--force-new-cluster is not set"),
            _("a linearizable read succeeds"),
            _("remove it (the original is backed up)"),
            outline=(Launch(self.spec),),
        )


@dataclass(frozen=True)
class AwaitApiServer(Step):
    """Wait until the host's restarted API server is ready."""

    words: ClassVar[str] = _("wait for the API server")
    timeout: ClassVar[float] = limits.SERVER

    def explain(self, rt: Runtime) -> Explained:
        return Explained(self.words, (), "", _("API server ready"), "")


@dataclass(frozen=True)
class AwaitQuorum(Step):
    """Wait until the started members have elected a leader.

    `else_reset`: on a timeout, suggest resetting one member with `--survivor`. It is False after a reseed, where all
    members have the same data. `candidate` is the member that starts an election without waiting for its timer.
    """

    words: ClassVar[str] = _("wait for a leader")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.HEALTHY

    nodes: tuple[str, ...]
    else_reset: bool = True
    candidate: ElectionCandidate | None = None

    def explain(self, rt: Runtime) -> Explained:
        title = ngettext(
            "wait until {nodes} has elected a leader",
            "wait until {nodes} have elected a leader",
            len(self.nodes),
            nodes=", ".join(self.nodes),
        )
        commands = (
            (election.trigger_election(self.candidate).command.display_text,) if self.candidate is not None else ()
        )
        return Explained(title, commands, "", _("a linearizable read succeeds"), "")


@dataclass(frozen=True)
class GiveNameBack(ActionStep):
    """Rename a running container from `was` to its own name, without stopping etcd."""

    words: ClassVar[str] = _("restore the container name")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    passing: ClassVar[bool] = True

    container_id: str
    was: str
    name: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (rt.rename(self.container_id, self.was, self.name),)

    def explain(self, rt: Runtime) -> Explained:
        title = _(
            "rename {noun} {old_name} back to {name} while etcd keeps running",
            noun=rt.manual_commands.noun,
            old_name=self.was,
            name=self.name,
        )
        return self.explain_actions(title, _("the name is free"), _("the name is restored"), rt=rt)

    def describe_result(self) -> str:
        return _("{name}, was {old_name}", name=self.name, old_name=self.was)


@dataclass(frozen=True)
class RestorePolicy(ActionStep):
    """Set the restart policy of a container that stays after the run."""

    words: ClassVar[str] = _("restore the restart policy")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    passing: ClassVar[bool] = True

    name: str
    restart_policy: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (rt.autostart(self.name, self.restart_policy),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _(
                "set the restart policy of {name} to {restart_policy}",
                name=self.name,
                restart_policy=self.restart_policy,
            ),
            after=_("the policy is set"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return self.restart_policy


@dataclass(frozen=True)
class Reopen(Step):
    """Check that a rebuilt member accepts clients, and restart it if not.

    A member that joined through a Raft snapshot opens its client port only 15 s after it starts, because it waits for
    an election in which it takes no part. Restarted as a voter, it opens the port at once. `spec` gives the endpoint
    and TLS settings.
    """

    words: ClassVar[str] = _("check client access")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.HEALTHY

    spec: Definition
    name: str

    def restart_action(self, rt: Runtime) -> Action:
        return rt.restart(self.name)

    def explain(self, rt: Runtime) -> Explained:
        return build_explanation(
            _("check that {name} accepts clients, and restart it as a voter if not", name=self.name),
            [self.restart_action(rt)],
            _("`etcdctl endpoint status` gets no response"),
            _("a linearizable read succeeds"),
        )


@dataclass(frozen=True)
class RemoveLeftover(ActionStep):
    """Stop and remove a temporary container that an earlier run, `made_by`, left behind."""

    words: ClassVar[str] = _("remove a leftover container")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    passing: ClassVar[bool] = True

    name: str
    made_by: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (rt.remove(self.name, self.made_by),)

    def explain(self, rt: Runtime) -> Explained:
        title = _("stop and remove {name}, left by run {made_by}", name=self.name, made_by=self.made_by)
        return self.explain_actions(title, _("it has that run's label"), rt=rt)

    def describe_result(self) -> str:
        return _("{name} of run {run}", name=self.name, run=self.made_by)


@dataclass(frozen=True)
class RemoveOurs(ActionStep):
    """Stop and remove the containers that the run made."""

    words: ClassVar[str] = _("remove the run's containers")

    names: tuple[str, ...]
    _: KW_ONLY
    grace: int = limits.STOP_GRACE

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return tuple(with_grace(rt, self.grace).remove(name, self.paths.run) for name in self.names)

    def explain(self, rt: Runtime) -> Explained:
        title = _("stop and remove {names}, created by the run", names=", ".join(self.names))
        return self.explain_actions(title, _("they have the run's label"), rt=rt)

    def describe_result(self) -> str:
        return ", ".join(self.names)


@dataclass(frozen=True)
class PutContainerBack(ActionStep):
    """Restore a container's name and restart policy, and start it if it was running.

    With `wait`, wait until it runs before other members are started. `ends_api_servers_on` is as in `StartOriginal`.
    """

    words: ClassVar[str] = _("restore the original container")
    alone: ClassVar[bool] = True

    container_id: str
    name: str
    restart_policy: str
    start: bool
    wait: bool = False
    _: KW_ONLY
    ends_api_servers_on: tuple[str, ...] = ()

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        back = rt.put_back(self.container_id, self.name, self.restart_policy, start=self.start)
        return (*reunite_wal_actions(self, rt), back) if self.start else (back,)

    def explain(self, rt: Runtime) -> Explained:
        title = (
            _(
                "restore the name of {name} and its restart policy {restart_policy}, and start it",
                name=self.name,
                restart_policy=self.restart_policy,
            )
            if self.start
            else _(
                "restore the name of {name} and its restart policy {restart_policy}, and leave it stopped",
                name=self.name,
                restart_policy=self.restart_policy,
            )
        )
        explained = self.explain_actions(title, _("the name is free"), rt=rt)
        return _with_api_server_fallback(explained, self.ends_api_servers_on)

    def describe_result(self) -> str:
        return (
            _("{name}, restart policy {restart_policy}, started", name=self.name, restart_policy=self.restart_policy)
            if self.start
            else _(
                "{name}, restart policy {restart_policy}, stopped", name=self.name, restart_policy=self.restart_policy
            )
        )

    def longest_wait(self) -> float:
        return limits.HEAD_START if self.wait else 0.0


@dataclass(frozen=True)
class RemoveKept(ActionStep):
    """Remove the run's backup containers that are no longer needed, given as (id, name)."""

    words: ClassVar[str] = _("delete backup containers")

    containers: tuple[tuple[str, str], ...]

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return tuple(rt.remove_kept(cid, name) for cid, name in self.containers)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("remove {containers}", containers=self.describe_result()),
            _("it is not running"),
            _("it is removed"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return ", ".join(name for _, name in self.containers)


@dataclass(frozen=True)
class RestartHung(Step):
    """Restart the instance `name`, unless it answers by now or is loading data. A start would leave it as it is."""

    words: ClassVar[str] = _("restart etcd if it hangs")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.PEEK

    name: str

    def explain(self, rt: Runtime) -> Explained:
        title = _("restart {name}, which runs but does not answer", name=self.name)
        return build_explanation(title, [rt.restart(self.name)], _("it is not loading data"), _("etcd is running"))
