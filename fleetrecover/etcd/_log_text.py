"""Lines of etcd's log: one that decides a repair, and how any is shortened for a message."""

from __future__ import annotations


def truncate_middle(text: str, max_length: int) -> str:
    """Cut the middle out of a long text. Go wraps errors, so the cause comes last.

    >>> truncate_middle("error validating peerURLs {ClusterID:1 Members:[…]}: member count is unequal", 53)
    'error validating peerURLs … member count is unequal'
    """
    if len(text) <= max_length:
        return text
    half = (max_length - 3) // 2
    return f"{text[:half].rstrip()} … {text[-half:].lstrip(' :')}"


FORGOTTEN = "is out of range [lastIndex("
"""Part of etcd's panic when the leader remembers more of its log than it has."""
