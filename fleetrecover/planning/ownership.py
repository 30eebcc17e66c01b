"""Choose the owner of a member's new data."""

from collections.abc import Iterable

from fleetrecover.facts import Definition, NodeFacts

SUBORDINATE = 100_000
"""The first uid that /etc/subuid hands out. Data of such an owner was written in a user namespace."""


def choose_data_owner(definition: Definition | None, node: NodeFacts, others: Iterable[NodeFacts]) -> str:
    """Return the owner of a node's new data: uid:gid, or a login name of that host. Empty if the owner is root or unknown.

    The definition's user decides. Without one, the data directories do: the node's own, then those of `others`. A directory
    of root's says nothing, because container runtimes and mkfs create theirs for root.
    """
    seen = [each.data.owner for each in (node, *others) if each.data is not None and each.data.exists]
    found = next((owner for owner in seen if _parse_owner_uid(owner)), "")
    user = definition.runs_as if definition is not None else ""
    uid, _, gid = user.partition(":")
    if uid in ("", "0", "root"):
        return found
    if not uid.isdecimal():
        return uid
    if _parse_owner_uid(found) >= SUBORDINATE:  # the definition's numbers are not the host's
        return found
    if gid.isdecimal():
        return user
    return found if _parse_owner_uid(found) == int(uid) else f"{uid}:{uid}"


def _parse_owner_uid(owner: str) -> int:
    uid = owner.partition(":")[0]
    return int(uid) if uid.isdecimal() else 0
