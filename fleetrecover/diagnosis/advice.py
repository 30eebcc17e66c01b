"""Advice that several rules share: on missing containers, alarms, commands for a host, permissions and the inventory."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.declared_dead import live_members_outside_inventory
from fleetrecover.cluster.distributions import needs_kubeadm_join, needs_server_install
from fleetrecover.cluster.instances import (
    choose_template_node,
    configured_instance_name,
    own_container,
    own_instance_name,
)
from fleetrecover.cluster.members import ClusterMember, host_of_url, live_members, members_of_configuration
from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.cluster.run_data import find_backup_to_read
from fleetrecover.cluster.supervisors import units_recreating_container, units_running_etcd_directly
from fleetrecover.cluster.symptoms import NOSPACE
from fleetrecover.diagnosis.suggestions import ANY_ADDRESS, OnHost, recover_command_with_survivor
from fleetrecover.errors import Refused
from fleetrecover.facts import TOO_SLOW, Container, DataDir, NodeFacts, Problem, Sighting, Supervisor, Survey
from fleetrecover.language import RECOVER, Local, Ours, Rerun, _, format_commands, format_text, join_text, ngettext
from fleetrecover.model import WAIT_LONGER, Fleet, Host
from fleetrecover.runtime import manual, manual_commands_of, runtime_name_of, runtime_of, uses_systemd_unit
from fleetrecover.shell.paths import DEFAULT_DATA

_HOST_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")

RESTORE_FILE_OR_URL = _(
    "For a snapshot on this machine or in a bucket, give its path or its s3:// URL: `{restore}`",
    restore=Ours(("snapshot", "restore", "SNAPSHOT")),
)


def missing_instance_advice(survey: Survey, node: NodeFacts, *, needed: bool = True) -> str:
    """Return the advice for a node without an etcd instance. `needed` means that the recovery waits for one."""
    if needs_kubeadm_join(survey, node) or needs_server_install(survey, node):
        return ""  # its own finding has the advice
    name = configured_instance_name(survey.fleet, node)
    advice = (
        _("if it has another name there, set [etcd] unit in the inventory (now {name!r})", name=name)
        if uses_systemd_unit(survey.fleet, node.host)
        else _("if it has another name there, set [etcd] container in the inventory (now {name!r})", name=name)
    )
    unit = next(units_recreating_container(node, name), None)
    if unit is not None:  # a quadlet's container exists only while its unit runs
        start = format_ssh_line(survey.fleet, node.host, manual.start_unit(unit.name))
        return _("the unit {unit} creates it: `{on_host}`", unit=unit.name, on_host=start)
    server = next((each.server for other in survey.nodes for each in other.containers if each.server), None)
    if server is not None:
        return _("{advice}; if it was removed, install {program} again", advice=advice, program=server.program)
    if not any(each.log for each in survey.nodes):
        return _("{advice}; if it was removed, a restore creates one", advice=advice)
    model, builds = choose_template_node(survey, node), can_build_instance(survey, node)
    if model is None and builds:
        return _("{rename}; if it was removed, `{recover}` builds one", rename=advice)
    if model is None:
        return _("{advice}; if it was removed, recreate it on {node} only, on its data", advice=advice, node=node.name)
    if builds or not needed:
        return _("{rename}; if it was removed, `{recover}` creates one like {host}'s", rename=advice, host=model.name)
    return _(
        "{advice}; if it was removed, create {like}: `{command}` prints the command",
        advice=advice,
        like=_("one like {model}'s, with {node}'s own name and addresses", model=model.name, node=node.name),
        command=Ours(("run-config", node.name)),
    )


def can_build_instance(survey: Survey, node: NodeFacts) -> bool:
    """Return whether `recover` can create a stopped instance for a survivor that has none: only a container can be."""
    by_unit = any(units_recreating_container(node, configured_instance_name(survey.fleet, node)))
    return runtime_name_of(survey.fleet, node.host) not in ("systemd", "static-pod") and not by_unit


def is_rke(survey: Survey) -> bool:
    """Return whether RKE created the cluster's etcd containers."""
    return any("io.rancher.rke.container.name" in each.labels for node in survey.nodes for each in node.containers)


def alarm_advice(survey: Survey, node: NodeFacts, kinds: Iterable[str]) -> str:
    """Return the advice that clears alarms of these kinds ("NOSPACE", "CORRUPT"), as a node's etcd reports them."""
    return join_text("; ", (_single_alarm_advice(survey, node, kind) for kind in dict.fromkeys(kinds)))


def recover_command_for_content(survey: Survey) -> Rerun:
    """Return `recover`, with the `--survivor` that chose the content to keep, if the plain command would not keep that."""
    return recover_command_with_survivor(min(survey.same_content)) if is_content_chosen_by_operator(survey) else RECOVER


def is_content_chosen_by_operator(survey: Survey) -> bool:
    """Return whether `--survivor` overrules a quorum, or gives up a member that may have writes of its own."""
    compared = survey.hashes.keys.values() if survey.hashes is not None else ()
    return bool(survey.same_content) and (bool(survey.content_hashes) or any(keys.may_have_more for keys in compared))


def _single_alarm_advice(survey: Survey, node: NodeFacts, kind: str) -> str:
    if kind == NOSPACE:
        return _("`{recover}` will compact and defragment the database to clear the alarm NOSPACE")
    if kind == "CORRUPT" and survey.same_content:
        return _("`{recover}` disarms it", recover=recover_command_for_content(survey))
    if kind == "CORRUPT":
        return _("the members' contents could not be compared; make each of them reachable, then check again")
    return format_commands(format_etcdctl_line(survey, node, "alarm list"))


def format_ssh_line(fleet: Fleet, host: Host, command: str) -> Local:
    """Return the line of an `OnHost`. Steps that differ in such a line stay apart, and do not become one loop."""
    return Local(OnHost(fleet, host, command))


def format_ssh_lines(fleet: Fleet, commands: Iterable[tuple[Host, str]]) -> list[Local]:
    """Return `ssh` lines, with one loop for all hosts that get the same command with the same login.

    >>> stop = [(Host(f"etcd{n}", f"10.0.0.{n}"), "systemctl stop etcd") for n in (1, 2)]
    >>> format_ssh_lines(Fleet("prod", ()), stop)
    ['for host in 10.0.0.1 10.0.0.2; do ssh $host "systemctl stop etcd"; done']
    """
    alike: dict[str, list[OnHost]] = {}
    for host, command in commands:
        for_any_host = format_ssh_line(fleet, replace(host, address=ANY_ADDRESS), command)
        alike.setdefault(for_any_host, []).append(OnHost(fleet, host, command))
    return [
        same[0].in_loop_over([each.host for each in same]) if same[1:] else Local(same[0]) for same in alike.values()
    ]


def format_etcdctl_line(survey: Survey, node: NodeFacts, *subcommands: str) -> str:
    """Return the line that runs read-only etcdctl commands in a node's etcd instance, or plain etcdctl if it has none."""
    own = own_container(survey, node)
    if own is None:
        return " && ".join(f"etcdctl {words}" for words in subcommands)
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    return format_ssh_line(
        survey.fleet, node.host, " && ".join(manual_commands.etcdctl(own, words) for words in subcommands)
    )


def format_peer_url_update_line(survey: Survey, node: NodeFacts, urls: Iterable[tuple[int, Sequence[str]]]) -> str:
    """Return the line that gives members, by id, new peer URLs through a node's etcd."""
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    return format_ssh_line(
        survey.fleet, node.host, manual.update_peer_urls_command(manual_commands, own_container(survey, node), urls)
    )


def peer_url_update_advice(survey: Survey, node: NodeFacts, member: int, urls: Iterable[str], target_host: Host) -> str:
    """Return the advice that points a member's peer URLs at host `target_host`, run through `node`."""
    given = [url.replace(host_of_url(url), target_host.address) for url in urls]
    line = format_peer_url_update_line(survey, node, [(member, given)])
    return _("if the other members reach it at that address: `{line}`", line=line)


def format_stop_etcd_line(survey: Survey, node: NodeFacts, *, for_good: bool = False) -> str:
    """Return the line that stops a node's etcd. With `for_good` it also stays stopped after a reboot."""
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    running = next((c.name for c in node.running_containers), None)
    name = running or own_instance_name(survey, node)
    return format_ssh_line(
        survey.fleet, node.host, manual.stop_instance_command(manual_commands, name, disable_autostart=for_good)
    )


def pull_image_advice(survey: Survey, node: NodeFacts, image: str) -> str:
    """Return the advice that gives a host its image. A service has binaries instead, which no one command installs."""
    step = manual.pull_image(manual_commands_of(survey.fleet, node), image)
    if runtime_name_of(survey.fleet, node.host) == "systemd":
        return step + _(" on {host}", host=node.name)
    return _("run `{command}`", command=OnHost(survey.fleet, node.host, step))


def format_copy_data_out_line(survey: Survey, node: NodeFacts, container: Container) -> str:
    """Return the line that copies the data inside an instance to DIR. No stop comes first: it would delete a pod's files."""
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    return format_ssh_line(
        survey.fleet, node.host, manual.copy_out(manual_commands, container.name, container.inside, "DIR")
    )


def restore_own_database_advice(node: NodeFacts, *options: str, where: str = "") -> str:
    """Return the advice that restores a member's own database as a snapshot, with these options of `snapshot restore`.

    `where` is the directory that contains `member`, if that is not the data directory.
    """
    first = "" if where else undo_first_advice(node)
    path = f"{where or (node.data.real if node.data is not None else DEFAULT_DATA)}/member/snap/db"
    restore = Rerun(("snapshot", "restore", *options, f"{node.name}:{path}"))
    return first + format_commands(restore)


def undo_first_advice(node: NodeFacts) -> str:
    """Return the undo that must come first if an open run has moved the node's data to its backup, or ""."""
    run_dir = find_backup_to_read(node)
    return _("`{undo}` restores its backup; then ", undo=Ours(("undo", run_dir.run))) if run_dir is not None else ""


def format_rename_data_command(data: DataDir | None, suffix: str) -> str:
    """Return the command that renames a member's data, and its WAL directory if that is separate.

    >>> format_rename_data_command(None, "copy")
    'mv /var/lib/etcd/member /var/lib/etcd/member.copy'
    """
    return manual.rename_data_dir_command(data, suffix)


def permission_advice(who: str, name: str = "", engine: str = "") -> str:
    """Return the advice that gives a login the permissions it needs. `who` is as in "op (uid 1000)".

    `name` is the node. `engine` says why the login could not become root through the container runtime, if that was
    tried.
    """
    user = who.partition(" ")[0] or "USER"
    there = _(" on {host}", host=name) if name else _(" on the node")
    add = _(
        'log in as root (`user = "root"` under [ssh] in hosts.toml), or set `sudo = true` there to be asked for '
        "sudo's password. An account without sudo needs the line `{user} ALL=(root) ALL` in "
        "/etc/sudoers.d/fleetrecover{location}",
        user=user,
        location=there,
    )
    return format_text("{}; {}", add, engine) if engine else add


def node_permission_advice(node: NodeFacts) -> str:
    """Return the advice that gives a node's login the permissions it needs."""
    data = node.data
    return (
        permission_advice(data.who, node.name, data.no_engine) if data is not None else permission_advice("", node.name)
    )


def describe_missing_permission(data: DataDir | None, *, write: bool = True) -> str:
    """Return what a non-root login may not do with a node's data or backups, or "" if it may do everything."""
    if data is None or not data.who or data.who.endswith(ROOT):
        return ""
    if data.forbidden:
        return _("the login user {user} may not read {forbidden}", user=data.who, forbidden=data.forbidden)
    if data.foreign:
        return _(
            "the login user {user} may not list {foreign}, which belongs to another user",
            user=data.who,
            foreign=data.foreign,
        )
    return (
        _("the login user {user} may not write in {unwritable}", user=data.who, unwritable=data.unwritable)
        if write and data.unwritable
        else ""
    )


def refuse_missing_permissions(
    nodes: Iterable[NodeFacts], assurance: str = _("nothing was changed"), *, write: bool = True
) -> None:
    """Raise Refused if a login may not read (or `write`) a node's data, naming each node, user and directory.

    Such a login cannot see our backups either. It must not undo, remove, restore or save anything, or report anything
    as missing.
    """
    lacking = {
        node.name: (node.data.who, why, node.data.no_engine)
        for node in nodes
        if node.reachable and node.data is not None and (why := describe_missing_permission(node.data, write=write))
    }
    refuse_denied_logins(lacking, assurance)


def refuse_denied_logins(
    denials: Mapping[str, tuple[str, str, str]], assurance: str = _("nothing was changed")
) -> None:
    """Raise Refused unless `denials` is empty.

    It maps each node to its login user, what that user may not do, and why the container runtime does not make it root.
    """
    if denials:
        who, __, engine = next(iter(denials.values()))
        message = join_text("; ", (format_text("{}: {}", name, why) for name, (__, why, __) in denials.items()))
        raise Refused(
            format_text("{}; {}", message, assurance), hint=permission_advice(who, join_text(", ", denials), engine)
        )


def runtime_down_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice for a reachable host whose container runtime does not respond."""
    unit = next((each for each in units_running_etcd_directly(node) if each.active), None)
    if unit is not None and runtime_name_of(survey.fleet, node.host) != "systemd":
        return _(
            "{node} runs etcd as the unit {unit}, not in a container: {by_unit}",
            node=node.name,
            unit=unit.name,
            by_unit=systemd_inventory_advice(node, unit),
        )
    if node.cli_problem is not None and node.is_answer_over_limit:
        return format_text("{}: {}", node.name, _over_limit_advice(survey, node, node.cli_problem))
    error_text = (node.cli_problem.message if node.cli_problem else "").lower()
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    return format_text(
        "{}: {}",
        node.name,
        manual_commands.when_mute(error_text, lambda command: format_ssh_line(survey.fleet, node.host, command)),
    )


def _over_limit_advice(survey: Survey, node: NodeFacts, problem: Problem) -> str:
    """Return the advice for a runtime that may well be running, so that starting it would change nothing."""
    listing = format_ssh_line(survey.fleet, node.host, runtime_of(survey.fleet, node.host).manual_commands.list())
    if problem.kind == TOO_SLOW:
        return _("check whether `{listing}` hangs; {advice}", listing=listing, advice=WAIT_LONGER)
    return _(
        'look in `{listing}` for old containers with "etcd" in their name, and remove those that are no members. If '
        "there are few, check what the login's shell prints",
        listing=listing,
    )


def systemd_inventory_advice(node: NodeFacts, starter: Supervisor) -> str:
    """Return the inventory settings for a host whose etcd is run by a systemd unit."""
    return _(
        'set runtime = "systemd", unit = "{starter}" in the [[hosts]] table of {node} in hosts.toml',
        starter=starter.name,
        node=node.name,
    )


def members_outside_inventory(survey: Survey) -> list[ClusterMember]:
    """Return the members without a host, of the serving cluster and of every readable WAL."""
    members = list(live_members(survey, survey.healthy_nodes))
    for log in (node.log for node in survey.nodes if node.log is not None):
        members += [
            *members_of_configuration(survey, log.configuration_at_end),
            *members_of_configuration(survey, log.configuration),
        ]
    return list({member.id: member for member in members if member.host is None}.values())


def describe_live_outside_members(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Say where these members are alive, or may be."""
    sightings = live_members_outside_inventory(survey)
    names = ", ".join(f"{member.label} ({sightings[member.id].address})" for member in members)
    unidentified = _unidentified_sightings(survey, members)
    if not unidentified:
        witness = sightings[members[0].id].witness
        return _("the inventory lacks {members}, whose etcd answers {node}", members=names, node=witness)
    return _(
        "the inventory lacks {members}. A program that could not be identified answers {node} on etcd's port at {addresses}",
        members=names,
        node=unidentified[0].witness,
        addresses=", ".join(each.address for each in unidentified),
    )


def format_host_entries(addresses: Mapping[str, str]) -> str:
    """Return the inventory's entries for these names and addresses. Each of their lines follows a line break."""
    return "".join(f'\n[[hosts]]\nname = "{name}"\naddress = "{address}"' for name, address in addresses.items())


def add_to_inventory_advice(survey: Survey, members: Sequence[ClusterMember]) -> str:
    """Return the entries that add these members' hosts to the inventory, and the way past a stranger at an address."""
    sightings, taken = live_members_outside_inventory(survey), {node.name for node in survey.nodes}
    addresses = {}
    for member in members:
        is_usable = _HOST_NAME.fullmatch(member.name) and member.name not in taken
        name = member.name if is_usable else f"member-{member.id:x}"
        taken.add(name)
        addresses[name] = sightings[member.id].address
    # More advice may follow, so the text must not end in a line that is to be copied.
    advice = ngettext(
        "add this entry to hosts.toml, in place of a host that it has replaced:{entries}\nThen run `{diagnose}`",
        "add these entries to hosts.toml, in place of hosts that they have replaced:{entries}\nThen run `{diagnose}`",
        len(members),
        entries=format_host_entries(addresses),
    )
    if unidentified := _unidentified_sightings(survey, members):
        # Every reachable node is asked, so each needs the rule.
        rule = manual.drop_packets_to([each.address for each in unidentified])
        commands = [OnHost(survey.fleet, node.host, rule) for node in survey.nodes if node.reachable]
        advice = _(
            "if you are sure that another machine has that address now, hide it with {commands}, then run the same "
            "command again. The same rule with -D in place of -I removes it. Otherwise {advice}",
            commands=format_commands(*commands, separator=_(" and ")),
            advice=advice,
        )
    return advice


def _unidentified_sightings(survey: Survey, members: Sequence[ClusterMember]) -> list[Sighting]:
    sightings = live_members_outside_inventory(survey)
    return [sightings[member.id] for member in members if not sightings[member.id].is_this_cluster]
