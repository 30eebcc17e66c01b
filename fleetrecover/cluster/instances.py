"""PURE: containers that a run of ours made and left standing, though the run is over or gone, or another one goes on."""

from __future__ import annotations

import re
from collections.abc import Sequence

from fleetrecover import runtime
from fleetrecover.cluster.members import ClusterMember, member_name, own_id, peer_address, seats_of
from fleetrecover.commands.evidence import CertificateFiles
from fleetrecover.facts import KEPT_INFIX, Container, Definition, NodeFacts, Role, Survey, set_aside_by
from fleetrecover.model import Fleet, Host

TRIAL = "trial-"
"""How the runs of `diagnose --trial` are called: they are short, and clean up by themselves."""


def leftovers(node: NodeFacts, run: str | None, *, resets: bool = False) -> tuple[Container, ...]:
    """The joiners and quarantines of every run but `run`, which is gone on with, if any; but for a joiner that is the node's own.

    Of several runs that were not finished one is gone on with: what the others made stands in its way. So does its own
    quarantine, unless it `resets`: it was interrupted, and enough members have come back by themselves.
    """
    return tuple(
        container
        for container in node.containers
        if container.role in (Role.JOINING, Role.QUARANTINE)
        and (container.made_by != run or (container.role is Role.QUARANTINE and not resets))
        and container.made_by is not None
        and not str(container.made_by).startswith(TRIAL)
    )


# Which container is a node's own etcd, and what it is called: the one place that knows.
#
# The inventory's name (the host's, else `[etcd] container`) comes first. Where no container has it, the own one is found by
# what runs: Kubespray's etcd1, etcd2, kolla's, compose's. It comes back under the name that it had; only one that was plainly set
# aside by hand (`etcd-old`) gets the inventory's name again.


_BY_HAND = re.compile(r"[-_.](old|older|bak|backup|orig|original|broken|save|saved|prev|previous|bad)([-_.]?\d*)", re.I)


def wanted_name(fleet: Fleet, node: NodeFacts) -> str:
    """The name that the inventory says, which need not be there."""
    return runtime.wanted_name(fleet, node.host)


def files_on_host(fleet: Fleet, host: Host, container: Container, *named: str) -> CertificateFiles:
    """Where a certificate, its key and its CA lie on the host, as its etcd names them; empty for one that lies nowhere there."""
    rt, spec = runtime.runtime_of(fleet, host), container.spec
    return CertificateFiles(*((rt.on_host(spec, path) or "") if spec is not None and path else "" for path in named))


def own_of(fleet: Fleet, node: NodeFacts) -> Container | None:
    """The node's own etcd container, whatever it is called now; None where it has none."""
    return node.original(wanted_name(fleet, node))


def own_container(survey: Survey, node: NodeFacts) -> Container | None:
    """The same, of a survey."""
    return own_of(survey.fleet, node)


def own_name(survey: Survey, node: NodeFacts) -> str:
    """What the node's own container is called when it stands; where it has none, what one is to be called."""
    asked, known = ("own name", node.name), survey.answers
    if asked not in known or known[asked][0] is not node:  # another one of that name, changed since, is asked anew
        found = own_container(survey, node)
        name = _name_of(survey.fleet, node, found) if found is not None else _name_to_give(survey, node)
        known[asked] = (node, name)
    return str(known[asked][1])


def standing_container(survey: Survey, node: NodeFacts) -> Container | None:
    """The container that has the own one's name now; None while a run, or somebody, has set it aside."""
    return node.named(own_name(survey, node))


def noun_for(survey: Survey, node: NodeFacts | None = None) -> str:
    """What a person calls an etcd of that node, or of the fleet's nodes in general: "container", "service", "pod"."""
    return runtime.runtime_of(survey.fleet, node.host if node is not None else None).hand.noun


def called(survey: Survey, node: NodeFacts, container: Container) -> str:
    """What a person calls one that is there: "container etcd", "service etcd"."""
    return f"{noun_for(survey, node)} {container.name}"


def derived(
    survey: Survey, seats: Sequence[ClusterMember], node: NodeFacts, model: Definition, hostname: str
) -> tuple[Definition, tuple[str, ...]]:
    """A definition for a node that has none, built from `model` of the host `hostname`; and the values that were replaced."""

    def identity(old: str) -> runtime.MemberIdentity:
        name, address = member_name(seats, node, old, hostname), peer_address(survey, seats, node)
        return runtime.MemberIdentity(name, address, node.hostname)

    return runtime.runtime_of(survey.fleet, node.host).as_member(model, hostname, identity)


def unclear(fleet: Fleet, node: NodeFacts) -> tuple[Container, ...]:
    """The containers of which each could be the node's own, on data of their own; empty where it is clear which is."""
    wanted = wanted_name(fleet, node)
    theirs = node.theirs
    if any(wanted in (c.name, c.kept_name) for c in theirs):
        return ()
    chosen = own_of(fleet, node)
    others = [c for c in theirs if chosen is not None and c.data_path != chosen.data_path]
    return (chosen, *others) if chosen is not None and others else ()


def _name_of(fleet: Fleet, node: NodeFacts, container: Container) -> str:
    recorded = next((k.names[container.id] for k in node.open_keeps() if container.id in k.names), container.name)
    name, wanted = recorded.partition(KEPT_INFIX)[0], wanted_name(fleet, node)
    by_hand = name.startswith(wanted) and _BY_HAND.fullmatch(name[len(wanted) :])
    return wanted if by_hand else name


def _name_to_give(survey: Survey, node: NodeFacts) -> str:
    """For a node without one: its joiner's, the inventory's for it, else what the others' names tell, else the inventory's."""
    ours = next((c.name for c in node.containers if c.role in (Role.JOINING, Role.MEMBER)), None)
    wanted, by_unit = wanted_name(survey.fleet, node), runtime.named_by_unit(survey.fleet, node.host)
    said = ours or (wanted if by_unit else node.host.container)
    if said:
        return said
    alike = [each for each in survey.nodes if not runtime.named_by_unit(survey.fleet, each.host)]
    others = [(each, found) for each in alike if (found := own_container(survey, each)) is not None]
    names = {_name_of(survey.fleet, each, found) for each, found in others}
    if len(names) == 1:
        return names.pop()
    if others and all(found.etcd_name == _name_of(survey.fleet, each, found) for each, found in others):
        return _member_name(survey, node) or wanted
    return wanted


def _member_name(survey: Survey, node: NodeFacts) -> str:
    """The member name that any log, or a running cluster, has for that host; empty where none tells."""
    mine = own_id(node)
    for each in survey.nodes:
        for seat in seats_of(survey, each.log.configuration_at_end) if each.log is not None else ():
            if seat.name and (seat.host == node.name or seat.id == mine):
                return seat.name
    return ""


# The restart policies that the nodes' containers have of themselves, and what a whole cluster must look like.


def true_policy(node: NodeFacts, container: Container) -> str:
    """A container's restart policy as it is meant to be: before a run took it away, where it is that run that has it.

    A run has taken it while the run is under way, and as long as the container lies set aside under the run's name, or did
    when a run began that is under way now. What a run that is over has written down besides is the past: since then the
    policy is the operator's. But an undo leaves none to those whom it does not start, and that is no operator's word.
    """
    under_way = {keep.run for keep in node.keeps if keep.stale or not keep.closed}
    aside = {container.run} | {set_aside_by(k.names.get(container.id, "")) for k in node.keeps if k.run in under_way}
    # while another run had set it aside it had none, whoever noted that down
    told = [
        keep
        for keep in sorted(node.keeps, key=lambda k: k.run)
        if keep.policies.get(container.id) and set_aside_by(keep.names.get(container.id, "")) in (None, "", keep.run)
    ]
    taken = next((number for number, keep in enumerate(told) if keep.run in under_way | aside), len(told))
    policy = told[taken].policies[container.id] if taken < len(told) else container.restart_policy
    if container.run and not told and policy == "no":
        return "always"  # made anew while that run was under way: it has set it aside, and not noted what it was
    before = told[:taken]
    while policy == "no" and before and before[-1].undone:
        policy = before.pop().policies[container.id]
    return policy


def policy_to_give(node: NodeFacts, own: Container) -> str:
    """The restart policy for whatever serves in the own container's place.

    One that carries the force flag may have none, taken by hand: what is rebuilt without the flag starts by itself again.
    """
    policy = true_policy(node, own)
    return "always" if own.forced and policy in ("no", "") else policy


# A node's own container that somebody has renamed while its etcd serves on: it is given its own name back.
#
# A container's name is nothing to its etcd, but all to who looks after it by that name (RKE, a person, this program). What a
# container is to be called is told by `own`: one that its owner calls otherwise keeps its name.


def renamed(survey: Survey, node: NodeFacts) -> Container | None:
    """The container that serves on the node under another name than its own; None where it has it, or nothing can be done.

    Nothing is done where anything else has the name, nor where another etcd runs there, too: which of them serves?
    """
    own = own_container(survey, node)
    if own is None or not node.healthy or standing_container(survey, node) is not None:
        return None
    return own if node.living == (own,) else None


def in_place(survey: Survey, node: NodeFacts) -> Container | None:
    """The container that has the own one's name, or serves in its stead."""
    return standing_container(survey, node) or renamed(survey, node)
