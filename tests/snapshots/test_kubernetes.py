"""The encryption keys that a snapshot's values show."""

from pathlib import Path

from fleetrecover.snapshots.kubernetes import count_encrypted_objects
from tests.snapshots.files import database_of


def content(tmp_path: Path, *writes: tuple[bytes, bytes | None]) -> dict[str, int]:
    (tmp_path / "db").write_bytes(database_of(*writes))
    return count_encrypted_objects(tmp_path / "db")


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
    assert found == {"aescbc:old": 1, "kms:vault": 1}
