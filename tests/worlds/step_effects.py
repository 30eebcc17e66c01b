"""The effects of each plan step on mock hosts. The real `recover` and `undo` flows run unchanged on top of this driver.

Each effect checks the current state first, as the scripts in `shell/actions.py` do. An interruption, a failure or a
power cut can occur between any two effects.
"""

import signal
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.errors import CommandFailed, FleetRecoverError, Held, Unreachable
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, LiveMember, Proof, Role
from tests.worlds import reseed_effects, restore_effects
from tests.worlds.disks import ADD, DETOUR, LEARNER, PROMOTE, REMOVE, UPDATE, Disk, Entry, raised, reset
from tests.worlds.hosts import Host, Kept, live_members
from tests.worlds.world import World

Effect = Callable[[], None]


class Hands(Driver):
    """A driver whose `call_step_handler` acts on the world that stands in the transport's place."""

    @property
    def world(self) -> World:
        world = getattr(self.transport, "inner", self.transport)  # a restore hides the hosts that it has left out
        assert isinstance(world, World)
        return world

    def call_step_handler(self, step: s.Step) -> str | None:
        """Do a step, effect by effect."""
        host = self.world.host(step.node)
        if not host.accessible:
            raise Unreachable(host.name, "the connection was lost")
        self.world.last_run = step.paths.run
        for effect in effects(self.world, host, step):
            effect()
            self.world.settle()
            self.disturb()
            if self.world.is_busy:
                self.world.client_writes(1)
        return None

    def disturb(self) -> None:
        hazard = self.world.hazard
        if hazard is None or (hazard.when is not None and not hazard.when(self.world)):
            return
        hazard.after -= 1
        if hazard.after > 0:
            return
        self.world.hazard = None
        self.world.tell(f"in the middle of it: {hazard.kind} {hazard.host}")
        self.world.failed_hosts |= {hazard.host, *hazard.others}
        if hazard.kind == "interrupt":
            raise KeyboardInterrupt
        if hazard.kind in ("signal", "term"):
            signal.raise_signal(signal.SIGINT if hazard.kind == "signal" else signal.SIGTERM)
        elif hazard.kind in ("power", "burn"):
            self.world.power(self.world.host(hazard.host), "off")
            self.world.host(hazard.host).gone |= hazard.kind == "burn"
        elif hazard.kind == "cut":
            for name in (hazard.host, *hazard.others):
                self.world.power(self.world.host(name), "cut")
        elif hazard.kind == "break":
            self.world.host(hazard.host).is_broken = True
        else:
            raise CommandFailed(hazard.host, "it did not work this once", exit_code=1)

    # what the real one asks of the nodes in between

    def try_action_batch(self, *_: object, **_more: object) -> int:
        """Nothing is sent ahead: each step is done by itself."""
        return 0

    def detect_lock_takeover(self, step: s.Step) -> Held | None:
        return None

    def query_members(self, leader: str) -> tuple[Member, ...]:
        return tuple(Member(m.id, m.name, m.peer_urls, (), m.is_learner) for m in listed(self.world, leader))

    def find_member_by_peer_urls(self, leader: str, peer_urls: Sequence[str]) -> Member | None:
        try:
            return next((m for m in self.query_members(leader) if set(m.peer_urls) & set(peer_urls)), None)
        except FleetRecoverError:
            return None


def listed(world: World, leader: str) -> tuple[LiveMember, ...]:
    """The member list as that host's etcd gives it; it must have quorum behind it."""
    host = world.host(leader)
    if host.process is None or not host.process.serving or host.disk is None:
        raise CommandFailed(leader, "member list: context deadline exceeded", exit_code=1)
    return live_members(host.disk, host.process.known)


def chief(world: World, leader: str) -> Host:
    """The host that leads the cluster in which `leader` serves."""
    asked = world.host(leader)
    listed(world, leader)
    found = world.leader_of(asked)
    if found is None:
        raise CommandFailed(leader, "etcdserver: no leader", exit_code=1)
    return found


def kept(host: Host, run: str) -> Kept:
    return host.kept.setdefault(run, Kept())


# --- the steps --------------------------------------------------------------------------------------------------------


def effects(world: World, host: Host, step: s.Step) -> Iterator[Effect]:
    """The effects of a step, in order."""
    run = step.paths.run
    match step:
        case s.OpenRun():
            yield partial(_manifest, host, step)
            yield partial(_record, host, step)
        case s.Fence():
            for target in step.targets:
                yield partial(_fence, world, host, target.id, target.keep_as)
        case s.BackUpData():
            yield partial(_move_aside, host, run, step.part)
        case s.CopyData():
            yield partial(_copy, world, host, run)
        case s.RaiseCommit():
            yield partial(_raise, host, step)
        case s.SeedData():
            yield from reseed_effects.make(world, host, step)
        case s.BootSeed():
            yield from reseed_effects.boot(world, host, step)
        case s.ProveSeed():
            yield from reseed_effects.prove(world, host, step)
        case s.BumpSeed():
            yield from reseed_effects.bump_seed(world, host, step)
        case s.BumpBooted():
            yield partial(reseed_effects.bump_booted, host, run, step.bump)
        case s.InstallSeed():
            yield partial(_drop_ours, world, host, run, Role.ISOLATED)
            yield partial(reseed_effects.adopt, host, step)
        case s.ResetInIsolation():
            yield from _quarantine(world, host, step)
        case s.InstallCopy():
            yield partial(_drop_ours, world, host, run, Role.ISOLATED)
            yield partial(_adopt, host, run)
        case s.StartOriginal():
            if step.replaces:
                yield partial(_remove_named, world, host, step.replaces, run, step.container_id)
            yield partial(_start, world, host, step.container_id, step.name, step.restart_policy)
            if step.waits_for == "health":
                yield partial(_wait, world, (host.name,))
        case s.StartRebuilt():
            yield partial(_rebuild, world, host, step)
            yield partial(_wait, world, (host.name,))
        case s.StartNew():
            yield partial(_rebuild, world, host, step)
            if step.waits_for == "health":
                yield partial(_wait, world, (host.name,))
        case s.AwaitQuorum():
            yield partial(_wait, world, step.nodes, step.node)
        case s.RemoveMember():
            yield partial(_remove_member, world, step)
        case s.AddMember():
            yield partial(_add_member, world, step)
        case s.Join():
            yield partial(_join, world, host, step)
            yield partial(_joined, world, host, step)
        case s.Promote():
            yield partial(_promote, world, host, step)
        case s.GiveNameBack():
            yield partial(_give_name_back, host, step)
        case s.Reopen():
            pass  # it takes clients
        case s.RestorePolicy():
            yield partial(_policy, host, step.name, step.restart_policy)
        case s.FinishRun():
            if step.proof is not None and step.proof.bump:
                yield partial(kept(host, run).parts.pop, "bumped", None)
            yield partial(_mark, host, run, finished=True, noted=step.proof)
        case s.CloseEarlier():
            yield partial(_mark, host, step.earlier.run, finished=True)
        case s.WithdrawEarlier():
            yield partial(restore_effects.withdraw_earlier, host, step)
        case s.RemoveStaged():
            yield partial(restore_effects.remove_staged, host, step)
        case s.HoldUnit():
            yield partial(_hold_unit, host, run)
        case s.StopUnit():
            yield partial(_stop_unit, world, host, step)
        case s.ReleaseUnit():
            yield partial(_release_unit, world, host)
        case s.RemoveOurs():
            for name in step.names:
                yield partial(_remove_named, world, host, name, run, "")
        case s.PutDataBack():
            yield partial(_withdraw, host, run)
            yield partial(_put_back, host, run)
        case s.PutContainerBack():
            yield partial(_put_container_back, world, host, step)
        case s.MarkUndone():
            yield partial(_mark, host, run, undone=True)
        case s.RemoveKept():
            yield partial(_remove_kept, host, step)
        case s.RemoveRun():
            yield partial(_forget, host, run)
        case s.NoteRestore() | s.SendSnapshot() | s.TrialBoot() | s.RestoreData() | s.InstallRestored():
            yield from restore_effects.effects(world, host, step)
        case s.StopDependents():
            yield partial(restore_effects.stop_api_server, host, step)
        case s.StartDependents() | s.StartStopped():
            yield partial(restore_effects.start_api_server, host, step)
        case s.BeginStop() | s.EnsureImage() | s.CheckFiles() | s.ProbeReflink():
            yield _nothing
        case _:
            yield from other_effects(world, host, step)


def other_effects(world: World, host: Host, step: s.Step) -> Iterator[Effect]:
    """Steps that not every version of the product has, by their names."""
    about: Any = step
    match step.code:
        case "UpdateMember":
            yield partial(_update_member, world, about)
        case "RemoveLeftover":
            yield partial(_remove_named, world, host, about.name, about.made_by, "")
        case "Preserve":
            yield partial(_create, world, host, about)
        case "RestartHung":
            yield partial(_restart, world, host, about.name)
        case "BeginUndo":
            choice = {"undo_raises": about.raises, "undo_holds": about.holds, "held_index": about.held_index}
            yield partial(_mark, host, step.paths.run, undone=False)
            yield partial(_mark, host, step.paths.run, undoing=True, **choice)
        case "CancelUndo":
            yield partial(
                restore_effects.start_api_server,
                host,
                s.StartStopped(host.name, about.earlier, step.data, about.dependents),
            )
            if about.units:
                yield partial(_release_unit, world, host)
            yield partial(_mark, host, about.earlier.run, undoing=False)
        case other:
            raise AssertionError(f"the world does not know {other}")


def _update_member(world: World, step: Any) -> None:
    """`etcdctl member update`: a URL that another member has is refused; one that is no peer's leads nowhere."""
    members = listed(world, step.leader)
    mine = next((member for member in members if member.id == step.member_id), None)
    if mine is None:
        raise CommandFailed(step.leader, "etcdserver: member not found", exit_code=1)
    if set(mine.peer_urls) == set(step.peer_urls):
        return
    if any(set(member.peer_urls) & set(step.peer_urls) for member in members if member is not mine):
        raise CommandFailed(step.leader, "etcdserver: Peer URLs already exists", exit_code=1)
    leader = chief(world, step.leader)
    assert leader.disk is not None
    address, _, port = step.peer_urls[0].rpartition(":")
    number = int(address.rpartition(".")[2])
    spelled = number if port == "2380" else number + DETOUR
    world.propose(leader, Entry(leader.disk.term, UPDATE, step.member_id, spelled))


def _nothing() -> None:
    """Nothing that a world has."""


def _failed(host: Host, why: str) -> CommandFailed:
    return CommandFailed(host.name, why, exit_code=1)


def _manifest(host: Host, step: s.OpenRun) -> None:
    record = kept(host, step.paths.run)
    if record.undone:  # it begins anew: what was before it is what is now
        record.recorded = record.no_data = record.finished = record.undoing = record.undone = False
        record.proof = None
    record.manifest = replace(step.manifest, host=step.node)


def _record(host: Host, step: s.OpenRun) -> None:
    record = kept(host, step.paths.run)
    if record.recorded or not step.records_containers:
        return
    theirs = [c for c in host.containers if c.id in step.containers]
    record.recorded = True
    record.policies = {c.id: c.restart_policy for c in theirs}
    record.names = {c.id: c.name for c in theirs}
    record.ran = frozenset(c.id for c in theirs if c.is_running)
    record.no_data = host.disk is None


def _fence(world: World, host: Host, container_id: str, keep_as: str) -> None:
    container = host.container(container_id)
    if container is None:
        raise _failed(host, "fence: no such container")
    if any(c.name == keep_as and c.id != container_id for c in host.containers):
        raise _failed(host, "fence: the name is taken")
    host.change(container_id, restart_policy="no")
    world.stops += host.process is not None
    world.stop(host, container_id)
    host.change(container_id, name=keep_as)


def _hold_unit(host: Host, run: str) -> None:
    assert host.unit is not None
    kept(host, run)
    was_active = host.unit.was_active if host.unit.held_by else host.unit.active
    host.unit = replace(host.unit, held_by=run, was_active=was_active)


def _stop_unit(world: World, host: Host, step: s.StopUnit) -> None:
    if step.blocks:  # in the same script, which the node finishes even if the run is interrupted
        _hold_unit(host, step.paths.run)
    assert host.unit is not None
    if not host.unit.held_by:
        raise _failed(host, "stop-unit: the unit is not blocked")
    for target in step.targets:
        _fence(world, host, target.id, target.keep_as)
    host.unit = replace(host.unit, active=False)


def _release_unit(world: World, host: Host) -> None:
    assert host.unit is not None
    if not host.unit.held_by:
        return
    container = host.named("etcd")
    if host.unit.was_active and container is not None:
        world.start(host, container.id)
        host.unit = replace(host.unit, active=True)
    host.unit = replace(host.unit, held_by="")


def _refuse_running(host: Host) -> None:
    if any(c.state == "running" and c.network != "none" for c in host.containers):
        raise _failed(host, "a container runs on the data directory")


def _move_aside(host: Host, run: str, part: str) -> None:
    parts = kept(host, run).parts
    if part in parts:
        if host.disk is not None:
            raise _failed(host, "keep-data: the place is occupied")
        return
    if host.disk is None:
        return
    _refuse_running(host)
    parts[part], host.disk = host.disk, None


def _copy(world: World, host: Host, run: str) -> None:
    _drop_ours(world, host, run, Role.ISOLATED)
    parts = kept(host, run).parts
    for name in ("partial", "work", "booted"):
        parts.pop(name, None)
    if "original" not in parts:
        raise _failed(host, "copy: cannot stat original/member")
    parts["partial"] = parts["original"]


def _raise(host: Host, step: s.RaiseCommit) -> None:
    parts = kept(host, step.paths.run).parts
    if "partial" not in parts:
        if "work" in parts:
            return
        raise _failed(host, "raise-commit: there is no copy")
    disk = raised(parts["partial"]) if step.append is not None else parts["partial"]
    if step.append is not None:
        disk = replace(disk, term=step.append.hard_state.term, vote=step.append.hard_state.vote)
    if (*disk.last, disk.commit) != (step.term, step.last, step.last):
        raise _failed(host, f"the copy's log ends at {disk.last}, commit {disk.commit}")
    del parts["partial"]
    parts["work"] = disk


def _quarantine(world: World, host: Host, step: s.ResetInIsolation) -> Iterator[Effect]:
    run = step.paths.run
    yield partial(_drop_ours, world, host, run, Role.ISOLATED)
    yield partial(_rename, host, run, "work", "booted")
    yield partial(_boot_quarantine, world, host, step)
    if step.bump:
        yield partial(reseed_effects.bump_booted, host, run, step.bump)
    yield partial(host.change, f"quarantine-{run}", state="exited")
    yield partial(_prove, world, host, step)
    yield partial(_rename, host, run, "booted", "reset")
    yield partial(_drop_ours, world, host, run, Role.ISOLATED)


def _rename(host: Host, run: str, old: str, new: str) -> None:
    parts = kept(host, run).parts
    if new in parts:
        if old in parts:
            raise _failed(host, f"{old}-to-{new}: the place is occupied")
        return
    if old not in parts:
        raise _failed(host, f"{old}-to-{new}: there is no {old}")
    parts[new] = parts.pop(old)


def _boot_quarantine(world: World, host: Host, step: s.ResetInIsolation) -> None:
    parts = kept(host, step.paths.run).parts
    disk = reset(parts["booted"])
    if disk is None:
        raise _failed(host, "the reset ended: removed all voters")
    if disk.member != step.member_id or disk.revision < step.min_revision:
        raise _failed(host, f"after the reset: member {disk.member:x}, revision {disk.revision}")
    parts["booted"] = disk
    labels = {RUN_LABEL: step.paths.run, ROLE_LABEL: Role.ISOLATED.value}
    made = _container_like(world, host, f"quarantine-{step.paths.run}", step.container, labels)
    host.containers.append(replace(made, network="none", forced=True))


def _container_like(world: World, host: Host, cid: str, name: str, labels: Mapping[str, str]) -> Container:
    if any(c.name == name for c in host.containers):
        raise _failed(host, f"the name {name} is taken")
    from tests.worlds.hosts import own_container

    model = own_container(host.number, len(world.hosts), world.version)
    world.made += 1
    made = f"2026-02-01T{world.made // 3600:02d}:{world.made // 60 % 60:02d}:{world.made % 60:02d}Z"
    return replace(model, id=cid, name=name, labels=dict(labels), state="running", restart_policy="no", created=made)


def _prove(world: World, host: Host, step: s.ResetInIsolation) -> None:
    record = kept(host, step.paths.run)
    disk = record.parts["booted"]
    told = Proof(disk.revision, hash(disk.writes) & 0xFFFFFFFF, -1, disk.member, disk.cluster, world.version)
    record.proof = replace(
        told, revision=told.revision - step.bump, term=step.term, ended=step.ended, last=step.last, bump=step.bump
    )


def _drop_ours(world: World, host: Host, run: str, role: Role) -> None:
    for container in list(host.containers):
        if container.created_for_role is role and container.created_by_run == run:
            world.stop(host, container.id)
            host.containers = [c for c in host.containers if c.id != container.id]


def _remove_named(world: World, host: Host, name: str, run: str, unless: str) -> None:
    container = host.named(name)
    if container is None or container.id == unless:
        return
    if container.created_by_run != run:
        raise _failed(host, f"remove-container: {name} is not of this run")
    world.stop(host, container.id)
    host.containers = [c for c in host.containers if c.id != container.id]


def _adopt(host: Host, run: str) -> None:
    parts = kept(host, run).parts
    if host.disk is not None:
        if "reset" in parts:
            raise _failed(host, "adopt: the place is occupied")
        return
    if "reset" not in parts:
        raise _failed(host, "adopt: there is no reset copy")
    host.disk = parts.pop("reset")


def _start(world: World, host: Host, container_id: str, name: str, policy: str) -> None:
    container = host.container(container_id)
    if container is None:
        raise _failed(host, "start: no such container")
    if any(c.name == name and c.id != container_id for c in host.containers):
        raise _failed(host, f"start: the name {name} is taken")
    host.change(container_id, name=name, restart_policy=policy)
    world.start(host, container_id)


def _give_name_back(host: Host, step: s.GiveNameBack) -> None:
    if host.container(step.container_id) is None:
        raise _failed(host, "give-name-back: no such container")
    if any(c.name == step.name and c.id != step.container_id for c in host.containers):
        raise _failed(host, f"give-name-back: the name {step.name} is taken")
    host.change(step.container_id, name=step.name)


def _wait(world: World, names: Sequence[str], first: str = "") -> None:
    for name in names:
        process = world.host(name).process
        if process is not None and process.serving:
            return
    errors = {name: _failed(world.host(name), "it did not answer a linearizable read within 90 s") for name in names}
    if len(names) == 1:
        raise errors[names[0]]
    down = {name: errors[name] for name in names if not world.host(name).accessible or world.host(name).process is None}
    error = _failed(world.host(next(iter(down), first)), "it did not answer a linearizable read within 90 s")
    raise error.record_failures(down or {name: errors[name] for name in names if name != first})


def _create(world: World, host: Host, step: s.Preserve) -> None:
    if host.named(step.keep_as) is None:
        labels = {RUN_LABEL: step.paths.run, ROLE_LABEL: Role.TWIN.value}
        made = _container_like(world, host, f"twin-{step.paths.run}-{host.number}", step.keep_as, labels)
        host.containers.append(replace(made, state="created", restart_policy="no"))


def _rebuild(world: World, host: Host, step: s.StartRebuilt | s.StartNew) -> None:
    labels = {RUN_LABEL: step.paths.run, ROLE_LABEL: Role.MEMBER.value}
    there = host.named(step.name)
    if there is None or there.created_by_run != step.paths.run:
        made = _container_like(world, host, f"rebuilt-{step.paths.run}-{host.number}", step.name, labels)
        host.containers.append(replace(made, state="created", restart_policy=step.restart_policy))
        there = host.containers[-1]
    world.start(host, there.id)


def _remove_member(world: World, step: s.RemoveMember) -> None:
    if all(member.id != step.member_id for member in listed(world, step.leader)):
        return
    leader = chief(world, step.leader)
    assert leader.disk is not None and leader.process is not None
    voters = leader.disk.roster(leader.process.known).voters
    there = world.ids(world.group(leader)) & voters
    if step.member_id in voters and step.member_id in there and len(there) - 1 < (len(voters) - 1) // 2 + 1:
        raise CommandFailed(step.leader, "etcdserver: unhealthy cluster", exit_code=1)
    world.propose(leader, Entry(leader.disk.term, REMOVE, step.member_id))


def _add_member(world: World, step: s.AddMember) -> None:
    there = next((m for m in listed(world, step.leader) if set(m.peer_urls) & set(step.peer_urls)), None)
    if there is not None:
        other = next((h for h in world.hosts if h.disk and h.disk.member == there.id and h.name != step.node), None)
        if other is not None:
            raise CommandFailed(
                step.node, f"its peer URL is that of member {there.id:x}, which runs on {other.name}", exit_code=1
            )
        return
    leader = chief(world, step.leader)
    assert leader.disk is not None and leader.process is not None
    seen = leader.disk.roster(leader.process.known)
    if not seen.voters <= world.ids(world.group(leader)):
        raise CommandFailed(step.leader, "etcdserver: unhealthy cluster", exit_code=1)
    if step.learner and seen.learners:
        raise CommandFailed(step.leader, "etcdserver: too many learner members in cluster", exit_code=1)
    world.next_id += 1
    kind = LEARNER if step.learner else ADD
    world.propose(leader, Entry(leader.disk.term, kind, world.next_id, world.host(step.node).number))


def _join(world: World, host: Host, step: s.Join) -> None:
    run = step.paths.run
    there = host.named(step.name)
    if there is not None and there.created_by_run == run and there.state == "running":
        return
    me = _me(world, step)
    _remove_named(world, host, step.name, run, "")
    labels = {RUN_LABEL: run, ROLE_LABEL: Role.JOINING.value}
    made = _container_like(world, host, f"join{me:x}", step.name, labels)
    _refuse_running(host)
    if host.disk is None:
        kept(host, run).no_data |= "original" not in kept(host, run).parts
        host.disk = Disk(_cluster(world, step.leader), me, ())
    host.containers.append(replace(made, state="created"))
    world.start(host, made.id)


def _cluster(world: World, leader: str) -> int:
    disk = world.host(leader).disk
    assert disk is not None
    return disk.cluster


def _me(world: World, step: s.Join) -> int:
    """The joiner's id, by the leader's member list or, without quorum, by its log."""
    leader = world.host(step.leader)
    if leader.disk is None:
        raise CommandFailed(step.leader, "it has no data", exit_code=1)
    hosts = leader.disk.roster().hosts
    number = world.host(step.node).number
    found = next((member for member, at in hosts.items() if at == number), None)
    if found is None:
        raise CommandFailed(step.node, f"{step.member_name} is not in the member list", exit_code=0)
    return found


def _joined(world: World, host: Host, step: s.Join) -> None:
    container = host.named(step.name)
    me = _me(world, step)
    if container is None or container.state != "running" or host.disk is None or host.disk.member != me:
        raise _failed(host, f"the joiner ended: container {step.name} is {container.state if container else 'gone'}")


def _promote(world: World, host: Host, step: s.Promote) -> None:
    mine = next((m for m in listed(world, step.leader) if set(m.peer_urls) & set(step.peer_urls)), None)
    if mine is None:
        raise CommandFailed(step.node, "it is not in the member list any more", exit_code=0)
    if not mine.is_learner:
        return
    leader = chief(world, step.leader)
    assert leader.disk is not None
    ready = host.process is not None and host.disk is not None and host.disk.entries == leader.disk.entries
    if not ready:
        raise CommandFailed(step.leader, "etcdserver: can only promote a learner member which is in sync", exit_code=1)
    world.propose(leader, Entry(leader.disk.term, PROMOTE, mine.id, host.number))


def _restart(world: World, host: Host, name: str) -> None:
    container = host.named(name)
    if container is None:
        raise _failed(host, "restart: no such container")
    if host.process is None or not host.process.serving:
        world.stop(host, container.id)
        world.start(host, container.id)


def _policy(host: Host, name: str, policy: str) -> None:
    container = host.named(name)
    if container is None:
        raise _failed(host, "restart-policy: no such container")
    host.change(container.id, restart_policy=policy)


def _mark(host: Host, run: str, **marks: bool | Proof | None) -> None:
    record = kept(host, run)
    for mark, value in marks.items():
        setattr(record, mark, value)


def _withdraw(host: Host, run: str) -> None:
    record = kept(host, run)
    if "original" not in record.parts and not record.no_data:
        return
    if host.disk is None:
        return
    _refuse_running(host)
    name = "withdrawn"
    while name in record.parts:
        name += "-"
    record.parts[name], host.disk = host.disk, None


def _put_back(host: Host, run: str) -> None:
    record = kept(host, run)
    record.taken_back, record.proof = record.proof or record.taken_back, None
    if "original" in record.parts:
        if host.disk is not None:
            raise _failed(host, "put-data-back: the place is occupied")
        host.disk = record.parts.pop("original")


def _put_container_back(world: World, host: Host, step: s.PutContainerBack) -> None:
    container = host.container(step.container_id)
    if container is None:
        raise _failed(host, "put-container-back: no such container")
    if any(c.name == step.name and c.id != step.container_id for c in host.containers):
        raise _failed(host, f"put-container-back: the name {step.name} is taken")
    host.change(step.container_id, name=step.name, restart_policy=step.restart_policy)
    if step.start:
        world.start(host, step.container_id)


def _remove_kept(host: Host, step: s.RemoveKept) -> None:
    for cid, _ in step.containers:
        container = host.container(cid)
        if container is not None and container.state == "running":
            raise _failed(host, "remove-kept-container: it runs")
        host.containers = [c for c in host.containers if c.id != cid]


def _forget(host: Host, run: str) -> None:
    host.kept.pop(run, None)
