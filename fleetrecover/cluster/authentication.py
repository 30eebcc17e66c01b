"""Whether we can act as an administrator of an etcd that has its own authentication enabled."""

from collections.abc import Collection, Mapping

from fleetrecover.facts import NodeFacts
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.shell.etcdctl import is_denial


def describe_missing_root_role(fleet: Fleet, admins: Collection[str], users: Mapping[str, str]) -> str:
    """Return why our etcdctl would be denied, or "" if it would not.

    Content hashes, snapshots and membership changes need the root role, which the `admins` have. `users` is the user
    that each host's etcdctl acts as without a password.
    """
    if fleet.etcd.user:
        return "" if fleet.etcd.user in admins else _("{user} is not a user with the root role", user=fleet.etcd.user)
    denied = [host for host, user in users.items() if user not in admins]
    if users and not denied:
        return ""
    if denied and len(denied) < len(users):
        return _("the client certificate on {hosts} is not that of a user with the root role", hosts=", ".join(denied))
    return _("no user was given")


def has_etcd_denied_access(node: NodeFacts) -> bool:
    """Return whether the node's etcd has denied a read. Recent versions deny the request for their status too."""
    if node.status is not None:
        return is_denial(node.status.problem or "")
    return node.status_problem is not None and is_denial(node.status_problem.message)
