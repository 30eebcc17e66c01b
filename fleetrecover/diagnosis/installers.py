"""How RKE, Rancher, kubeadm, k3s and RKE2 bring a host back. Only they make it a Kubernetes node: `recover` adds etcd alone."""

import posixpath
from collections.abc import Iterator, Sequence
from pathlib import Path

from fleetrecover.cluster.distributions import (
    join_url_of,
    k3s_or_rke2_server_of,
    needs_kubeadm_join,
    needs_server_install,
)
from fleetrecover.cluster.histories import best_node_ahead_of_cluster
from fleetrecover.cluster.instances import own_container, own_instance_name
from fleetrecover.cluster.members import choose_peer_address, live_members
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.facts import NodeFacts, PodSetup, Survey
from fleetrecover.language import N_, _, format_commands, ngettext
from fleetrecover.language.message import format_numbered_steps, join_paragraphs
from fleetrecover.runtime import manual, runtime_of
from fleetrecover.shell.paths import DEFAULT_DATA

# --- RKE and Rancher ---

_RKE_RESTORE = "etcd-restore"
_SPARES_A_MEMBER = 3
"""The smallest cluster that takes writes while one member is away."""

_THROUGH_RKE = FindingType("rke-steps", Severity.INFO, N_("Rancher or RKE can rebuild {hosts}"), degrades=False)


def rke_rebuild_findings(survey: Survey) -> Iterator[Finding]:
    """Give the steps for the hosts that an available RKE cluster lacks."""
    members = {member.host for member in live_members(survey, survey.healthy_nodes)}
    missing = [node.name for node in survey.nodes if node.name not in members]
    # Writes that only a returned disk has must be brought back first: `undelete` does not find data that was moved by hand.
    if is_rke(survey) and members and missing and best_node_ahead_of_cluster(survey) is None:
        yield _THROUGH_RKE.build_finding(None, hosts=", ".join(missing), advice=rke_rebuild_advice(survey, missing))


def rke_rebuild_advice(survey: Survey, missing: Sequence[str]) -> str:
    """Return how RKE, which Rancher runs too, rebuilds hosts that are not members. A node does not show which manages it.

    RKE adds a member only for a host that is new to it. It adds a voter, and starts etcd on whatever the disk holds, so old
    data costs the quorum. It does not clean a host that it could not reach, or whose member was gone.
    """
    hosts = ", ".join(missing)
    steps = [
        _(
            "delete {hosts} in Rancher, and wait until the cluster is Active. With RKE alone, remove {hosts} from "
            "cluster.yml and run `{rke_up}`",
            hosts=hosts,
            rke_up=manual.rke_up(),
        )
    ]
    known = [node for node in survey.nodes if node.name in missing]
    used = [node for node in known if not node.is_accessible or node.has_member_data or node.containers]
    if used:
        steps.append(
            _(
                "start one host at a time. If it still has its disk, see whether `{diagnose}` finds lost writes there, "
                "then move etcd's data away: {commands}",
                commands=format_commands(*(_build_clear_host_command(survey, node) for node in used)),
            )
        )
    steps.append(
        _(
            "add one clean host at a time, with the roles that it had: register it in Rancher, or put it in cluster.yml "
            "and run `{rke_up}`",
            rke_up=manual.rke_up(),
        )
    )
    rebuild = format_numbered_steps(_("To let Rancher or RKE rebuild {hosts}:", hosts=hosts), steps)
    # RKE recreates each etcd container, and starts a voter only after it has added it.
    pause = _("Writes pause in each of RKE's runs until there are three members.")
    return join_paragraphs([rebuild, pause if len(survey.healthy_nodes) < _SPARES_A_MEMBER else ""])


def _build_clear_host_command(survey: Survey, node: NodeFacts) -> OnHost:
    """Return the line that removes a host's etcd container, and moves its data out of the directory that RKE empties."""
    # RKE uses one path on all hosts, so another host's stands for that of one which is off.
    path = next((each.data.path for each in (node, *survey.healthy_nodes) if each.data is not None), DEFAULT_DATA)
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    container = own_container(survey, node)
    name = container.name if container is not None else own_instance_name(survey, node)  # a fence renames the container
    commands = (
        [manual.stop_instance_command(manual_commands, name), manual.remove_instance_command(manual_commands, name)]
        if node.containers or not node.is_accessible
        else []
    )
    if node.has_member_data or not node.is_accessible:
        commands.append(manual.move_file(posixpath.join(path, "member"), f"{path.rstrip('/')}.old"))
    return OnHost(survey.fleet, node.host, " && ".join(commands))


def _hosts_with_only_etcd(first: Survey, last: Survey) -> list[str]:
    """Return the hosts to which a run has given RKE's etcd, but that are not Kubernetes nodes."""
    if not is_rke(first) and not is_rke(last):
        return []
    return [node.name for node in last.healthy_nodes if first.node(node.name).pod_setup is PodSetup.NOT_A_NODE]


def rke_restore_advice(title: str, preparations: Sequence[str], snapshot: str) -> str:
    """Return the steps that end with RKE's own restore, the only way to bring its cluster to hosts that it does not know."""
    restore = _(
        "in the directory of cluster.yml, run `{restore}`. It deletes etcd's data on every listed host, and keeps no backup",
        restore=manual.rke_restore_snapshot(snapshot),
    )
    return join_paragraphs(
        [
            format_numbered_steps(title, [*preparations, restore, _("run `{verify}`")]),
            _(
                "A custom cluster in Rancher has no cluster.yml. Rancher must restore it, from a snapshot that it lists, "
                "and it deletes an etcd that was restored by other means. These steps are untested: delete all etcd "
                "nodes in Rancher, register the hosts as new nodes, wait until the cluster asks for a restore, and "
                "restore the snapshot there"
            ),
        ]
    )


def lacks_kubernetes(first: Survey, last: Survey) -> bool:
    """Return whether every member's host has only RKE's etcd, as after `rke remove`."""
    return 0 < len(_hosts_with_only_etcd(first, last)) == len(last.healthy_nodes)


def etcd_only_advice(first: Survey, last: Survey, saved_state: Path | None = None) -> str:
    """Return what remains to do for the `_hosts_with_only_etcd`, or "". `saved_state` is a zip with RKE's state file."""
    bare = _hosts_with_only_etcd(first, last)
    if not bare:
        return ""
    if lacks_kubernetes(first, last):
        return _reinstall_advice(bare, saved_state)
    return ngettext(
        "{hosts} has only etcd, and is not a Kubernetes node yet. Once every host is a member, run `{rke_up}`. In "
        "Rancher, delete the node, wait for Active, remove its etcd container and data, and register it with its old roles.",
        "{hosts} have only etcd, and are not Kubernetes nodes yet. Once every host is a member, run `{rke_up}`. In "
        "Rancher, take one at a time: delete the node, wait for Active, remove its etcd container and data, and register "
        "it with its old roles.",
        len(bare),
        hosts=", ".join(bare),
        rke_up=manual.rke_up(),
    )


def _reinstall_advice(hosts: Sequence[str], saved_state: Path | None) -> str:
    """RKE overwrites no certificate. With a new CA it would write ones that etcd rejects, and keep them on a second try."""
    if saved_state is None:
        state = _("make sure that cluster.rkestate is there. Without it, RKE makes a new CA that etcd rejects")
    else:
        state = _(
            "if cluster.rkestate is gone, write it first, or RKE makes a new CA that etcd rejects: `{extract}`. Then "
            "delete that zip, which holds the cluster's private keys",
            extract=manual.extract_rke_state(str(saved_state)),
        )
    rke_up = _("once every host is a member, run `{rke_up}`", rke_up=manual.rke_up())
    return join_paragraphs(
        [
            ngettext(
                "Kubernetes is not running on {hosts}, which has only etcd.",
                "Kubernetes is not running on {hosts}, which have only etcd.",
                len(hosts),
                hosts=", ".join(hosts),
            ),
            format_numbered_steps(_("With RKE, in the directory of cluster.yml:"), [state, rke_up]),
            _(
                "In Rancher, take one host at a time, and never the only member: delete the node, wait for Active, remove "
                "its etcd container and data, and register it with its old roles."
            ),
        ]
    )


def unfinished_restore_advice(survey: Survey) -> str:
    """Return the warning about a restore by Rancher or RKE that has left its container behind, or ""."""
    hosts = [node.name for node in survey.nodes if _RKE_RESTORE in dict(node.helpers)]
    if not hosts:
        return ""
    return _(
        "A restore by Rancher or RKE has left the container {container} on {hosts}. Rancher may run that restore again, "
        "which would replace this data.",
        container=_RKE_RESTORE,
        hosts=", ".join(hosts),
    )


# --- k3s and RKE2 ---

_NOT_INSTALLED = FindingType(
    "server-install",
    Severity.ERROR,
    N_("{node} has neither {program} nor etcd's data"),
    then_recover(
        N_(
            'on {node}, put "server: {url}" and "token: TOKEN" into {config}. TOKEN is in {directory}/token on '
            "{contact}. Install the others' version of {program} on {node}, and enable its service"
        )
    ),
    waits=True,
)


def _rank_as_contact(node: NodeFacts) -> tuple[int, bool, bool]:
    """Health comes last: a wiped server that has founded an empty cluster is healthy, and has another token."""
    return Replica.from_node(node).revision or 0, node.has_member_data, node.is_healthy


def server_install_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Give a replaced server its steps. Without `server:` it would found another cluster."""
    if not needs_server_install(survey, node):
        return
    servers = [(each, server) for each in survey.nodes if (server := k3s_or_rke2_server_of(survey, each))]
    contact, server = max(servers, key=lambda pair: _rank_as_contact(pair[0]))
    yield _NOT_INSTALLED.build_finding(
        node.name,
        program=server.program,
        url=join_url_of(survey, contact),
        config=server.config,
        directory=server.directory,
        contact=contact.name,
    )


# --- kubeadm ---

_NOT_JOINED = FindingType(
    "kubeadm-join",
    Severity.ERROR,
    N_("{node} is not a Kubernetes node, so only kubeadm can add it"),
    waits=True,
)

REINSTALLED = _("For a reinstalled host, `recover` prints the steps of `kubeadm join --control-plane` instead.")


def kubeadm_join_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    if needs_kubeadm_join(survey, node):
        yield _NOT_JOINED.build_finding(node.name, advice=kubeadm_join_advice(survey, node, survey))


def kubeadm_join_advice(first: Survey, node: NodeFacts, last: Survey) -> str:
    """Return how kubeadm adds a host. `first` is a full survey, and `last` shows the members as they are now."""
    contact = next((each for each in last.healthy_nodes if first.node(each.name).is_control_plane), None)
    if contact is None:
        return _("once the cluster is available, `{recover}` prints the steps of `kubeadm join --control-plane`")
    members = live_members(last, last.healthy_nodes)
    if any(member.host == node.name and member.name for member in members):  # kubeadm needs every member healthy
        return _("`{recover}` removes its old member, and prints the steps of `kubeadm join --control-plane`")
    return _(
        "wait until Kubernetes shows its old Node as NotReady. Then run `{prepare}`, which prints a certificate KEY and a "
        "join command. Run that command as root on {node}, with `{options}` added",
        prepare=OnHost(first.fleet, contact.host, manual.kubeadm_prepare_join()),
        node=node.name,
        options=manual.kubeadm_join_options(choose_peer_address(first, members, node)),
    )
