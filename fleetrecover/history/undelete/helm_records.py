"""Decide which records of a Helm release come back."""

from collections.abc import Iterable, Mapping

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.history.helm import split_helm_record_key
from fleetrecover.history.undelete.rules import Obstacle, RunningCluster
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import object_name_of
from fleetrecover.language import _
from fleetrecover.shell.history import split_into_txn_batches


def find_inconsistent_helm_records(
    history: KeyHistory, versions: Iterable[tuple[KeyWrite, int]], cluster: RunningCluster
) -> dict[bytes, Obstacle]:
    """Return the Helm records among these versions, each given with its moment, that do not fit the rest of their release."""
    releases: dict[bytes, dict[KeyWrite, int]] = {}
    for write, moment in versions:
        if release := split_helm_record_key(write.key)[0]:
            releases.setdefault(release, {})[write] = moment
    found: dict[bytes, Obstacle] = {}
    for release, records in releases.items():
        if obstacle := _find_helm_release_obstacle(history, release, records, cluster):
            found |= {write.key: obstacle for write in records}
    return found


def _find_helm_release_obstacle(
    history: KeyHistory, release: bytes, records: Mapping[KeyWrite, int], cluster: RunningCluster
) -> Obstacle | None:
    """Helm takes the record with the highest number for the release that runs, and expects only one to be deployed."""
    then = {}
    for write in (*history.keys_with_prefix(release, max(records.values())), *records):
        if split_helm_record_key(write.key)[0] == release and not helm.is_pending_record(history, write):
            then[write.key] = write
    keys = {write.key for write in records}
    staying = {key for key in cluster.keys_under(release) if split_helm_record_key(key)[0] == release} - keys
    newer, is_same_installation = staying - then.keys(), False
    for batch in split_into_txn_batches((key, then[key].size) for key in staying & then.keys()):
        for key, now in cluster.values(batch).items():
            earlier = history.read_value(then[key])
            state = objects.classify_content_change(key, earlier, now)
            if state:
                newer.add(key)
            if not state or (state == "overwritten" and objects.parse_object_metadata(now) is not None):
                is_same_installation = True
    newest = max(then, key=split_helm_record_key)
    if newer and (newest in keys or not is_same_installation):
        reason = _(
            "their Helm release was installed or upgraded since ({record}), and old records would contradict that one. "
            "Change the release with Helm",
            record=object_name_of(max(newer, key=split_helm_record_key)),
        )
        return Obstacle("helm-release", reason)
    if newest not in keys | staying:
        reason = _("a Helm release's records come back together, and {record} does not", record=object_name_of(newest))
        return Obstacle("helm-release", reason)
    return None
