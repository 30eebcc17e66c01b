"""Grow a cluster from its first member, one member at a time, as `kubeadm join` does.

etcd derives the cluster's ID from its initial members. Only in a cluster that was grown does a wiped first member get the
same ID again, so that it rejects its former peers without a "cluster ID mismatch".
"""

from typing import Any

from fleetrecover.etcd.membership import FORGETS_PROMOTIONS, PROMOTION_SINCE
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.client import EtcdFailed
from fleetrecover.lab.layout import HostSpec
from fleetrecover.lab.system import wait_until
from fleetrecover.language import _
from fleetrecover.util.text import parse_version_numbers

_TURN = 90.0
"""The seconds that one member may take to start and become a voter."""
_POLL = 0.1


def add_member_in_turn(lab: HostAccess, spec: HostSpec, version: str) -> None:
    """Wait until the hosts before this one are voters, and add its member. etcd accepts that 5 s after the last has connected."""
    request: dict[str, object] = {"peerURLs": [_peer_url(spec)]}
    if lab.state.always_learners or _promotes_learners(version):
        request["isLearner"] = True

    def add_if_due() -> bool:
        members = _list_members(lab)
        if _peer_url(spec) in members:
            return True
        if sum(map(_is_started_voter, members.values())) < spec.number - 1:
            return False
        return _ask_first_member(lab, "add", request) is not None

    wait_until(add_if_due, _("etcd on {name} to join", name=spec.name), _TURN * spec.number, _POLL)


def promote_member(lab: HostAccess, spec: HostSpec) -> None:
    """Wait until the host's member has started, and promote it if it is a learner."""

    def promote_if_started() -> bool:
        member = _list_members(lab).get(_peer_url(spec), {})
        if member.get("name") and member.get("isLearner"):
            return _ask_first_member(lab, "promote", {"ID": member["ID"]}) is not None
        return _is_started_voter(member)

    wait_until(promote_if_started, _("etcd on {name} to join", name=spec.name), _TURN, _POLL)


def _promotes_learners(version: str) -> bool:
    """Return whether a promotion leaves no trace. Otherwise members join as voters, which is slower, as with older kubeadm."""
    numbers = parse_version_numbers(version)
    first_affected, first_fixed = FORGETS_PROMOTIONS
    return numbers >= PROMOTION_SINCE and not first_affected <= numbers < first_fixed


def _peer_url(spec: HostSpec) -> str:
    return f"https://{spec.address}:2380"


def _is_started_voter(member: dict[str, Any]) -> bool:
    """A member gets its name when it starts."""
    return bool(member.get("name")) and not member.get("isLearner")


def _list_members(lab: HostAccess) -> dict[str, dict[str, Any]]:
    """Return the members by peer URL; none while the first member does not respond."""
    answer = _ask_first_member(lab, "list", {}) or {}
    return {member["peerURLs"][0]: member for member in answer.get("members", ())}


def _ask_first_member(lab: HostAccess, verb: str, request: dict[str, object]) -> dict[str, Any] | None:
    """Return the answer to a membership request; None if etcd is not ready for it."""
    client = lab.client()
    connection = client.connect(lab.state.hosts[0].name)
    try:
        return connection.request("POST", f"{client.api}/cluster/member/{verb}", request)
    except EtcdFailed:
        return None
    finally:
        connection.close()
