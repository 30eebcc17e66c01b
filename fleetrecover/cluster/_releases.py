"""What the keys and labels of objects say about their Helm release."""

from __future__ import annotations

import re

from fleetrecover.cluster import objects

RECORD = re.compile(rb"(/registry/(?:secrets|configmaps)/[^/]+/sh\.helm\.release\.v1\.[^/]+\.v)(\d{1,9})")


def split_helm_record_key(key: bytes) -> tuple[bytes, int]:
    """Return the prefix that the records of a release share, and this record's number. Any other key has neither."""
    found = RECORD.fullmatch(key)
    return (found[1], int(found[2])) if found else (b"", 0)


def is_managed_by_helm(value: bytes) -> bool:
    """Return whether an object belongs to a release."""
    return "meta.helm.sh/release-name" in objects.labels_and_annotations(value)
