"""Finds a node's own etcd instance (container, service or pod), its name and its restart policy.

The inventory's name comes first: the host's, else `[etcd] container`. If no instance has it, the cluster's other one is used,
as with Kubespray's etcd1 and etcd2. An instance keeps its name, unless it was clearly renamed by hand (`etcd-old`):
that one gets the inventory's name again.
"""

from collections.abc import Sequence

from fleetrecover import runtime
from fleetrecover.cluster.members import (
    ClusterMember,
    choose_member_name,
    choose_peer_address,
    host_of_url,
    live_members,
    member_id_of,
    members_of_configuration,
)
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import KEPT_INFIX, Container, Definition, NodeFacts, Role, Survey, run_id_of_backup_name
from fleetrecover.language import format_text
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime.one_cluster import is_manually_renamed
from fleetrecover.shell.evidence import CertificateFiles

TRIAL = "trial-"
"""The prefix of the run ids of `diagnose --trial`. These runs clean up after themselves."""


def find_leftover_containers(node: NodeFacts, run: str | None, *, resets: bool = False) -> tuple[Container, ...]:
    """Return the joining and isolated containers that other runs than `run` left on the node, and that would block it.

    The isolated container of `run` itself is included unless the run still `resets`: enough members may have returned
    while it was interrupted.
    """
    return tuple(
        container
        for container in node.containers
        if container.role in (Role.JOINING, Role.ISOLATED)
        and (container.created_by_run != run or (container.role is Role.ISOLATED and not resets))
        and container.created_by_run is not None
        and not str(container.created_by_run).startswith(TRIAL)
    )


def configured_instance_name(fleet: Fleet, node: NodeFacts) -> str:
    """Return the instance name that the inventory gives. No such instance need exist."""
    return runtime.configured_instance_name(fleet, node.host)


def certificate_paths_on_host(
    fleet: Fleet, host: Host, container: Container, *container_paths: str
) -> CertificateFiles:
    """Return the host paths of a certificate, its key and its CA; empty for a file that is not on the host."""
    rt, spec = runtime.runtime_of(fleet, host), container.spec
    return CertificateFiles(
        *((rt.on_host(spec, path) or "") if spec is not None and path else "" for path in container_paths)
    )


def own_container_in_fleet(fleet: Fleet, node: NodeFacts) -> Container | None:
    """Return the node's own etcd instance, whatever its current name; None if it has none."""
    return node.original_container(configured_instance_name(fleet, node))


def own_container(survey: Survey, node: NodeFacts) -> Container | None:
    """Return `own_container_in_fleet` for the survey's fleet."""
    return own_container_in_fleet(survey.fleet, node)


def own_instance_name(survey: Survey, node: NodeFacts) -> str:
    """Return the proper name of the node's own instance, or the name to give a new one."""
    asked, known = ("own name", node.name), survey.derived_cache
    if asked not in known or known[asked][0] is not node:  # a modified copy of the node is looked up again
        found = own_container(survey, node)
        name = (
            _proper_instance_name(survey.fleet, node, found)
            if found is not None
            else _choose_new_instance_name(survey, node)
        )
        known[asked] = (node, name)
    return str(known[asked][1])


def container_with_proper_name(survey: Survey, node: NodeFacts) -> Container | None:
    """Return the instance that has the proper name now; None while it is renamed."""
    return node.find_container(own_instance_name(survey, node))


def instance_noun_for(survey: Survey, node: NodeFacts | None = None) -> str:
    """Return the word for an etcd instance on the node, or in the cluster: "container", "service" or "pod"."""
    return runtime.runtime_of(survey.fleet, node.host if node is not None else None).manual_commands.noun


def describe_instance(survey: Survey, node: NodeFacts, container: Container) -> str:
    """Return an instance's name for messages, such as "container etcd"."""
    return format_text("{} {}", instance_noun_for(survey, node), container.name)


def derive_member_definition(
    survey: Survey, members: Sequence[ClusterMember], node: NodeFacts, model: Definition, hostname: str
) -> tuple[Definition, tuple[str, ...]]:
    """Build a definition for a node that has none from `model`, that of host `hostname`. Also return the replaced values."""

    def build_member_identity(old: str) -> runtime.MemberIdentity:
        address = choose_peer_address(survey, members, node)
        name = choose_member_name(members, node, old, hostname, former=_installer_member_name(survey, address, old))
        return runtime.MemberIdentity(name, address, node.hostname)

    return runtime.runtime_of(survey.fleet, node.host).as_member(model, hostname, build_member_identity)


def _installer_member_name(survey: Survey, address: str, model_name: str) -> str:
    """Return the name that the installer gave the member at an address, or "". RKE finds a member by its name alone."""
    configs = [
        each.config for node in survey.nodes for each in node.own_containers if each.config and not each.created_by_run
    ]
    names = {
        host_of_url(url): name for config in configs for name, urls in config.initial_cluster.items() for url in urls
    }
    if address in names:
        return names[address]
    # RKE's default is etcd-ADDRESS.
    for other, name in names.items():
        if name == model_name and other and name.endswith(other):
            return name.removesuffix(other) + address
    return ""


def choose_template_node(survey: Survey, node: NodeFacts) -> NodeFacts | None:
    """Return the node whose etcd is the template for a missing one: preferably of the same runtime, then one with data."""
    able = [other for other in survey.nodes if other is not node and own_container(survey, other) is not None]
    kind = runtime.runtime_name_of(survey.fleet, node.host)
    alike = [other for other in able if runtime.runtime_name_of(survey.fleet, other.host) == kind]
    return min(alike or able, key=lambda other: other.data is not None and not other.data.has_member, default=None)


def derive_instance_from_peer(survey: Survey, node: NodeFacts) -> Container | None:
    """Return the instance that a host without one would get from another's; None if there is none to adapt."""
    model, rt = choose_template_node(survey, node), runtime.runtime_of(survey.fleet, node.host)
    own = own_container(survey, model) if model is not None else None
    if model is None or own is None or own.spec is None or own.config is None or own.config.opaque:
        return None
    if type(rt) is not type(runtime.runtime_of(survey.fleet, model.host)) or rt.within(own.spec):
        return None
    best = max((each.log for each in survey.nodes if each.log is not None), key=lambda log: log.last, default=None)
    members = live_members(survey, survey.healthy_nodes) or (
        members_of_configuration(survey, best.configuration_at_end) if best else ()
    )
    try:
        return build_planned_instance(
            survey, node, derive_member_definition(survey, members, node, own.spec, model.hostname)[0], own.image_id
        )
    except FleetRecoverError:
        return None  # the planner reports why


def build_planned_instance(survey: Survey, node: NodeFacts, spec: Definition, image_id: str = "") -> Container:
    """Return the facts of a stopped instance that is yet to be created from a definition. It has no id."""
    config = runtime.runtime_of(survey.fleet, node.host).config(spec)
    data = node.data.path if node.data is not None else None
    return Container(
        id="",
        name=own_instance_name(survey, node),
        state="created",
        image=spec.image,
        image_id=image_id,
        restart_policy="no",
        network="host",
        labels={},
        exit_code=0,
        created="",
        config=config,
        data_path=data,
        spec=spec,
    )


def find_ambiguous_instances(fleet: Fleet, node: NodeFacts) -> tuple[Container, ...]:
    """Return the instances that could each be the node's own; empty if there is no doubt."""
    if node.unidentified and not node.own_containers:
        return node.unidentified
    wanted = configured_instance_name(fleet, node)
    theirs = node.own_containers
    if any(wanted in (c.name, c.name_before_backup) for c in theirs):
        return ()
    chosen = own_container_in_fleet(fleet, node)
    others = [c for c in theirs if chosen is not None and c.data_path != chosen.data_path]
    return (chosen, *others) if chosen is not None and others else ()


def _proper_instance_name(fleet: Fleet, node: NodeFacts, container: Container) -> str:
    recorded = next((k.names[container.id] for k in node.open_run_dirs() if container.id in k.names), container.name)
    name, wanted = recorded.partition(KEPT_INFIX)[0], configured_instance_name(fleet, node)
    return wanted if is_manually_renamed(name, wanted) else name


def _choose_new_instance_name(survey: Survey, node: NodeFacts) -> str:
    """Return the name for a new instance: the joining container's, the host's setting, the others' pattern, or the
    default.
    """
    ours = next((c.name for c in node.containers if c.role in (Role.JOINING, Role.MEMBER)), None)
    wanted, by_unit = configured_instance_name(survey.fleet, node), runtime.uses_systemd_unit(survey.fleet, node.host)
    configured = ours or (wanted if by_unit else node.host.container)
    if configured:
        return configured
    alike = [each for each in survey.nodes if not runtime.uses_systemd_unit(survey.fleet, each.host)]
    others = [(each, found) for each in alike if (found := own_container(survey, each)) is not None]
    names = {_proper_instance_name(survey.fleet, each, found) for each, found in others}
    if len(names) == 1:
        return names.pop()
    if others and all(found.etcd_name == _proper_instance_name(survey.fleet, each, found) for each, found in others):
        return _member_name_from_logs(survey, node) or wanted
    return wanted


def _member_name_from_logs(survey: Survey, node: NodeFacts) -> str:
    """Return the host's member name according to any log; empty if none has it."""
    mine = member_id_of(node)
    for each in survey.nodes:
        for member in members_of_configuration(survey, each.log.configuration_at_end) if each.log is not None else ():
            if member.name and (member.host == node.name or member.id == mine):
                return member.name
    return ""


def original_restart_policy(node: NodeFacts, container: Container) -> str:
    """Return the restart policy that a container had before a run disabled it.

    A run's record applies while the run is open, while the container is renamed with the run's name, or if it was
    when an open run started. Otherwise the current policy is the operator's choice, except for the "no" that an undo
    leaves on members that it does not start.
    """
    open_runs = {run_dir.run for run_dir in node.run_dirs if run_dir.stale or not run_dir.is_closed}
    set_aside_runs = {container.run} | {
        run_id_of_backup_name(k.names.get(container.id, "")) for k in node.run_dirs if k.run in open_runs
    }
    # A policy recorded while another run had renamed the container is that run's "no", not the operator's.
    records = [
        run_dir
        for run_dir in sorted(node.run_dirs, key=lambda k: k.run)
        if run_dir.policies.get(container.id)
        and run_id_of_backup_name(run_dir.names.get(container.id, "")) in (None, "", run_dir.run)
    ]
    taken = next(
        (number for number, run_dir in enumerate(records) if run_dir.run in open_runs | set_aside_runs), len(records)
    )
    policy = records[taken].policies[container.id] if taken < len(records) else container.restart_policy
    if container.run and not records and policy == "no":
        return "always"  # recreated during the run, which renamed it without recording its policy
    before = records[:taken]
    while policy == "no" and before and before[-1].undone:
        policy = before.pop().policies[container.id]
    return _policy_of_held_replacement(node, container) if policy == "no" and not before else policy


def _policy_of_held_replacement(node: NodeFacts, container: Container) -> str:
    """Return the policy of the container that this one had replaced when an undo held it; else "no"."""
    for run_dir in node.run_dirs:
        if run_dir.undo_holds and container.id not in run_dir.names:
            for replaced, name in run_dir.names.items():
                if name == container.original_name:
                    return run_dir.policies.get(replaced, "no")
    return "no"


def replacement_restart_policy(node: NodeFacts, own: Container) -> str:
    """Return the restart policy for the instance that replaces the node's own."""
    policy = original_restart_policy(node, own)
    # An operator may have disabled restarts because of --force-new-cluster. The replacement does not have that flag.
    return "always" if own.forced and policy in ("no", "") else policy


def find_renamed_instance(survey: Survey, node: NodeFacts) -> Container | None:
    """Return the serving instance if someone has renamed it and it can get its name back. RKE and operators rely on the
    name.
    """
    own = own_container(survey, node)
    if own is None or not node.is_healthy or container_with_proper_name(survey, node) is not None:
        return None
    # With a second etcd running, it is unknown which one is the member.
    return own if node.active_containers == (own,) else None


def find_current_instance(survey: Survey, node: NodeFacts) -> Container | None:
    """Return the instance that has the proper name, else the renamed one that is running."""
    return container_with_proper_name(survey, node) or find_renamed_instance(survey, node)
