"""The time and the encryption keys that a snapshot's values show."""

from pathlib import Path

from fleetrecover.snapshots.kubernetes import KubernetesContent, read_kubernetes_content
from tests.etcd.writers import bytes_field, varint_field
from tests.snapshots.files import database_of


def content(tmp_path: Path, *writes: tuple[bytes, bytes | None]) -> KubernetesContent:
    (tmp_path / "db").write_bytes(database_of(*writes))
    return read_kubernetes_content(tmp_path / "db")


def test_only_the_keys_of_live_objects_count(tmp_path: Path) -> None:
    old, new = b"k8s:enc:aescbc:v1:old:\xff:", b"k8s:enc:kms:v2:vault:\x00"
    found = content(
        tmp_path,
        *((name, old) for name in (b"/rotated", b"/deleted", b"/decrypted", b"/left")),
        (b"/rotated", new),
        (b"/deleted", None),
        (b"/decrypted", b"k8s\0plain"),
        (b"/quoted", b"about " + old),
    )
    assert found == KubernetesContent(None, {"aescbc:old": 1, "kms:vault": 1})


def test_the_last_lease_renewal_dates_the_snapshot(tmp_path: Path) -> None:
    def lease(seconds: int) -> tuple[bytes, bytes]:
        spec = bytes_field(2, bytes_field(4, varint_field(1, seconds)))
        return b"/registry/leases/kube-system/a", b"k8s\0" + bytes_field(2, spec)

    assert content(tmp_path, lease(1_700_000_000), lease(1_700_000_010), (b"/a", b"b")).renewed == 1_700_000_010
