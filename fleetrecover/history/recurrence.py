"""Deletions that recur: a network plugin or a CI system keeps creating and deleting objects with names of one pattern."""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise

from fleetrecover.etcd.history import KeyHistory
from fleetrecover.history.removals import Removal
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import VOLUMES

ROUNDS = 3
"""The number of times from which a deletion counts as recurring."""
_WORD = re.compile(rb"[A-Za-z0-9]+")
_GENERATED = re.compile(rb"(?!k8s$).*\d.*|[a-f]{4,}|[bcdfghj-np-tv-xz]{5,}")
"""A word with a digit, a part of a UUID, or a suffix of Kubernetes' generateName, which has no vowel."""


def _generated_name_pattern(key: bytes) -> bytes:
    """Return a key with a star for the generated words of its name.

    >>> _generated_name_pattern(b"/registry/secrets/ci-2/build-17-xzqrt"), _generated_name_pattern(b"/registry/namespaces/shop")
    (b'/registry/secrets/ci-2/build-*', b'/registry/namespaces/shop')
    """
    directory, slash, name = key.rpartition(b"/")
    starred = _WORD.sub(lambda word: b"*" if _GENERATED.fullmatch(word[0]) else word[0], name)
    return directory + slash + re.sub(rb"\*(?:[-._]\*)+", b"*", starred)


def find_recurring_removals(history: KeyHistory, removed: Sequence[Removal]) -> dict[Removal, str]:
    """Return the pattern of each removal that belongs to a series, given all removals in their order.

    In a series, new objects are created between the deletions. Objects that only go one after another are none.
    """
    by_pattern: dict[bytes, list[Removal]] = {}
    for removal in removed:
        # The names of all volumes are generated, so their pattern says nothing.
        if removal.cause is None and not removal.key.startswith(VOLUMES):
            by_pattern.setdefault(_generated_name_pattern(removal.key), []).append(removal)
    found: dict[Removal, str] = {}
    for pattern, series in by_pattern.items():
        if len({each.began for each in series}) < ROUNDS:
            continue
        events = [(each.began, "deleted") for each in series]
        events += [(revision, "created") for revision in _creation_revisions(history, pattern, series)]
        steps = pairwise(what for __, what in [(0, "created"), *sorted(events)])
        if sum(step == ("created", "deleted") for step in steps) >= ROUNDS:
            found |= dict.fromkeys(
                series, str(objects.object_name_of(pattern) or pattern.decode(errors="backslashreplace"))
            )
    return found


def _creation_revisions(history: KeyHistory, pattern: bytes, series: Sequence[Removal]) -> Iterator[int]:
    """Yield the revisions that created a new name of a pattern, or a new object that was deleted in its turn."""
    for key in history.keys_ever_written(pattern.partition(b"*")[0] or pattern):
        if _generated_name_pattern(key) == pattern:
            yield min((each.created for each in history.iter_key_versions(key) if not each.is_deletion), default=0)
    seen = set()
    for removal in series:
        identity = removal.key, objects.parse_metadata_or_empty(history.read_value(removal.last)).uid
        if identity not in seen:  # else `undelete` created it
            seen.add(identity)
            yield removal.last.created
