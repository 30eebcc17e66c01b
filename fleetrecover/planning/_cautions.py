"""Cautions about erased volumes and replaced definitions."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

from fleetrecover.cluster.objects import DEFINITIONS, object_name_of
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _


def erased_volume_warning(volume: bytes) -> str:
    """Return the warning for a volume whose data went with its claim."""
    return _(
        "{volume} was erased when its claim was deleted, because it had the reclaim policy Delete. Its data is gone, also "
        "if the claim is Bound. Restore the disk from a backup, or delete the claim and the volume and start with new ones",
        volume=object_name_of(volume),
    )


def missing_resources_warnings(
    history: KeyHistory, versions: Iterable[tuple[KeyWrite, int]], wanted: Container[bytes]
) -> Iterator[str]:
    """Yield a warning for each definition among these versions that had resources at its moment which are not wanted."""
    for write, moment in versions:
        if not write.key.startswith(DEFINITIONS):
            continue
        plural, __, group = write.key.removeprefix(DEFINITIONS).partition(b".")
        resources = history.keys_with_prefix(b"/registry/%s/%s/" % (group, plural), moment)
        if any(each.key not in wanted and not history.get(each.key) for each in resources):
            yield _(
                "{name} comes back without its resources. Repeat the command that left them out, or bring back their "
                "row of `fleetrecover history`",
                name=object_name_of(write.key),
            )


MAYBE_TOKEN = _("encrypted, so it may be a token")
