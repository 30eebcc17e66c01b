"""Decide which records of a Helm release come back."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from fleetrecover.cluster import helm, objects
from fleetrecover.cluster._releases import release_and_number
from fleetrecover.cluster.objects import name_of
from fleetrecover.commands.history import batches
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _
from fleetrecover.planning.undelete_rules import Obstacle, RunningCluster


def split_releases(
    history: KeyHistory, versions: Iterable[tuple[KeyWrite, int]], cluster: RunningCluster
) -> dict[bytes, Obstacle]:
    """Return the Helm records among these versions, each given with its moment, that do not fit the rest of their release."""
    releases: dict[bytes, dict[KeyWrite, int]] = {}
    for write, moment in versions:
        if release := release_and_number(write.key)[0]:
            releases.setdefault(release, {})[write] = moment
    found: dict[bytes, Obstacle] = {}
    for release, coming in releases.items():
        if obstacle := _release_obstacle(history, release, coming, cluster):
            found |= {write.key: obstacle for write in coming}
    return found


def _release_obstacle(
    history: KeyHistory, release: bytes, coming: Mapping[KeyWrite, int], cluster: RunningCluster
) -> Obstacle | None:
    """Helm takes the record with the highest number for the release that runs, and expects only one to be deployed."""
    then = {}
    for write in (*history.under(release, max(coming.values())), *coming):
        if release_and_number(write.key)[0] == release and not helm.is_pending(history, write):
            then[write.key] = write
    keys = {write.key for write in coming}
    staying = {key for key in cluster.keys_under(release) if release_and_number(key)[0] == release} - keys
    newer, is_same_installation = staying - then.keys(), False
    for batch in batches((key, then[key].size) for key in staying & then.keys()):
        for key, now in cluster.values(batch).items():
            earlier = history.value(then[key])
            state = objects.difference(key, earlier, now)
            if state:
                newer.add(key)
            if not state or (state == "overwritten" and objects.metadata(now) is not None):
                is_same_installation = True
    newest = max(then, key=release_and_number)
    if newer and (newest in keys or not is_same_installation):
        reason = _(
            "their Helm release was installed or upgraded since ({record}), and old records would contradict that one. "
            "Change the release with Helm",
            record=name_of(max(newer, key=release_and_number)),
        )
        return Obstacle("helm-release", reason)
    if newest not in keys | staying:
        reason = _("a Helm release's records come back together, and {record} does not", record=name_of(newest))
        return Obstacle("helm-release", reason)
    return None
