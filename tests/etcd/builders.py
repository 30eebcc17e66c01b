"""Writes and Lease renewals for the tests of WALs and databases."""

from fleetrecover.etcd import seed
from fleetrecover.etcd.frames import ENTRY, STATE, encode_wal_frame
from tests.etcd.writers import WalWriter, bytes_field, cluster, lease, varint_field

KEY = b"/registry/leases/kube-system/kube-scheduler"


def renewing(*times: int) -> WalWriter:
    """Return a WAL in which the entries from index 4 on renew a Lease, in a transaction as the API server does."""
    writer = cluster()
    compare = bytes_field(1, varint_field(2, 2) + bytes_field(3, KEY) + varint_field(6, 7))
    for index, seconds in enumerate(times, 4):
        put = bytes_field(2, bytes_field(1, KEY) + bytes_field(2, lease(seconds)))
        writer.entry(2, index, bytes_field(6, compare + bytes_field(2, put)))
    return writer


def written(*payloads: bytes) -> bytes:
    """Frames as a booted copy adds them: each entry, and a state."""
    entries = (b"\x08\x00\x10\x02\x18\x05" + (bytes([0x22, len(each)]) + each if each else b"") for each in payloads)
    return b"".join(
        encode_wal_frame(STATE, seed.encode_hard_state(2, 5), 1) + encode_wal_frame(ENTRY, entry, 1)
        for entry in entries
    )


REVOKE, ALARMS = b"\x4a\x02\x08\x07", b"\x52\x00"
