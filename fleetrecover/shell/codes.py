"""Exit codes with which a write script refuses an unexpected state. Nothing is changed in that case."""

from collections.abc import Mapping

OCCUPIED = 65
"""The destination already contains data."""
NOT_BLANK = 66
"""The WAL has non-zero bytes after its expected end."""
MISWRITTEN = 67
"""The bytes read back differ from those written."""
NAME_TAKEN = 68
"""Another container has the name."""
NO_SPACE = 69
"""Not enough free space."""
DIFFERS = 70
"""The copy is not equal to the original."""
STILL_RUNNING = 71
"""A container still runs on the data."""
NOT_OURS = 72
"""The backup directory is a symbolic link or belongs to another user."""
NO_REFLINK = 73
"""The filesystem does not support reflinks."""
ELSEWHERE = 74
"""The WAL directory has changed since the run began."""
KUBELET_LOST = 81
"""The kubelet has failed after its restart. Unlike the others, this code follows a change."""

REFUSALS: Mapping[int, str] = {
    OCCUPIED: "the destination already contains data",
    NOT_BLANK: "the WAL has bytes after its end",
    MISWRITTEN: "the data read back differs from the data written",
    NAME_TAKEN: "another container has that name",
    NO_SPACE: "not enough free space",
    DIFFERS: "the copy differs from the original",
    STILL_RUNNING: "a container still runs on that data",
    NOT_OURS: "the backup directory is a symbolic link or belongs to another user, so it is not used",
    ELSEWHERE: (
        "etcd's WAL directory has changed since the run began, so the backup would be restored to the wrong "
        "place. Give etcd its previous --wal-dir"
    ),
    NO_REFLINK: "not enough free space for a copy, and the filesystem does not support reflinks",
}
