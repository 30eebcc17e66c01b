"""A history in memory, and Kubernetes objects as the API server stores them."""

import io
import sqlite3

from rich.console import Console

from fleetrecover.etcd import snapshot
from fleetrecover.etcd.clock import LEASES, RevisionClock, parse_lease_renewal
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.protobuf import encode_bytes_field, encode_number_field
from fleetrecover.history.rewind import write_database
from fleetrecover.shell.history import StoredKey


def stored(uid="", *, terminating=False, controller="", spec=b"", status=b"", labels=(), finalizer=""):
    meta = encode_bytes_field(5, uid.encode()) + (
        encode_bytes_field(9, encode_number_field(1, 1)) if terminating else b""
    )
    for name, value in dict(labels).items():
        meta += encode_bytes_field(11, encode_bytes_field(1, name.encode()) + encode_bytes_field(2, value.encode()))
    if controller:
        name = encode_bytes_field(3, controller.rpartition("/")[2].encode())
        meta += encode_bytes_field(13, name + encode_bytes_field(4, controller.encode()) + encode_number_field(6, 1))
    if finalizer:
        meta += encode_bytes_field(14, finalizer.encode())
    return b"k8s\0" + encode_bytes_field(
        2, encode_bytes_field(1, meta) + encode_bytes_field(2, spec) + encode_bytes_field(3, status)
    )


def nested(*path):
    """Encode the last argument, a text or bytes, at the path of field numbers before it."""
    *numbers, content = path
    data = content.encode() if isinstance(content, str) else content
    for number in reversed(numbers):
        data = encode_bytes_field(number, data)
    return data


def printed(screen, *arguments, **options):
    screen(Console(file=(out := io.StringIO()), width=200, soft_wrap=True), *arguments, **options)
    return out.getvalue()


COMPLETE = encode_bytes_field(1, encode_bytes_field(1, b"Complete"))
"""The status of a finished Job."""
TTL = encode_number_field(8, 0)
WIDGETS = "apiextensions.k8s.io/customresourcedefinitions/widgets.lab.test"


def key_of(name):
    return (name if name.startswith("/") else f"/registry/{name}").encode()


class Story:
    """Writes a history, a revision for each call. It is also the running cluster at its end."""

    def __init__(self):
        write_database(empty := io.BytesIO(), {b"key": (), b"meta": ()})
        self.history = KeyHistory(sqlite3.connect(":memory:"), io.BytesIO(), snapshot.file_range_reader(empty), "")

    def put(self, name, value=None, lease=0, uid=None, **meta):
        self.history.put(key_of(name), stored(uid or name, **meta) if value is None else value, lease)
        self.history.commit()
        return self.history.last

    def delete(self, *names):
        for name in names:
            self.history.delete(key_of(name))
        self.history.commit()
        return self.history.last

    def tick(self, seconds):
        return self.put("leases/kube-system/scheduler", spec=encode_bytes_field(4, encode_number_field(1, seconds)))

    def delete_namespace(self, name, *contents):
        began = self.put(f"namespaces/{name}", terminating=True)
        for each in (*contents, f"namespaces/{name}"):
            self.delete(each)
        return began

    @property
    def clock(self):
        writes = self.history.iter_writes(LEASES)
        renewals = ((each.revision, parse_lease_renewal(each.key, self.history.read_value(each))) for each in writes)
        return RevisionClock(((revision, renewal and renewal.time) for revision, renewal in renewals), 1e9)

    def existing(self, keys):
        return set(self.values(keys))

    def values(self, keys):
        return {key: self.history.read_value(found) for key in keys if (found := self.history.get(key))}

    def read_keys(self, keys):
        for key in keys:
            if found := self.history.get(key):
                yield key, StoredKey(self.history.read_value(found), found.version, found.revision)

    def keys_under(self, prefix):
        return [each.key for each in self.history.keys_with_prefix(prefix)]
