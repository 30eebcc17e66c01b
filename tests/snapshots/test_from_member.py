"""A member's own database as a snapshot, read where it lies by the commands themselves."""

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.errors import InputError, Refused, Undetermined
from fleetrecover.facts import Problem
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.from_member import MemberFetcher, parse_member_db_location
from fleetrecover.snapshots.transfer import ignore_progress
from tests.etcd.writers import etcd_db
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, survey
from tests.snapshots.files import snapshot

SEEN = survey(node(1), node(2))


@pytest.fixture
def members(tmp_path: Path) -> MemberFetcher:
    """Whose nodes are this machine; what is fetched lies in `here`."""
    (tmp_path / "here").mkdir()
    return MemberFetcher(SEEN, LocalTransport(), tmp_path / "here", ignore_progress)


def lying(tmp_path: Path, data: bytes) -> str:
    """The path of a member's database with this in it."""
    path = tmp_path / "data/member/snap/db"
    path.parent.mkdir(parents=True)
    path.write_bytes(data)
    return str(path)


@pytest.mark.parametrize(
    "data", [etcd_db(10), snapshot(10)], ids=["as etcd has it", "a snapshot that was copied into place"]
)
def test_a_members_database_is_fetched_with_a_checksum_and_left_unchanged(
    members: MemberFetcher, tmp_path: Path, data: bytes
) -> None:
    path = lying(tmp_path, data)
    found = members.fetch_member_database("etcd1", path)
    assert (found.content.state, found.content.identity) == (
        SnapshotState.UNCHECKED,
        hashlib.sha256(etcd_db(10)).hexdigest(),
    )
    assert found.path.read_bytes() == snapshot(10)
    assert Path(path).read_bytes() == data


def test_an_unreachable_host_is_not_reported_as_a_missing_file(members: MemberFetcher, tmp_path: Path) -> None:
    away = replace(node(1), reachable=False, problem=Problem("unreachable", "etcd1: did not answer"))
    with pytest.raises(Undetermined, match="etcd1: did not answer; nothing was changed"):
        replace(members, survey=survey(away)).fetch_member_database("etcd1", lying(tmp_path, etcd_db(3)))
    with pytest.raises(InputError, match="there is no such file"):
        members.fetch_member_database("etcd1", "/no/member/snap/db")


def test_an_unreadable_database_is_refused_with_a_hint(members: MemberFetcher, tmp_path: Path) -> None:
    with pytest.raises(Refused, match="could not be read") as told:
        members.fetch_member_database("etcd1", lying(tmp_path, bytes(8192)))
    assert "docker stop" in (told.value.hint or "")


def test_only_a_members_database_path_is_recognised_as_one() -> None:
    assert parse_member_db_location(SEEN, "etcd2:/srv/x/member/snap/db") == ("etcd2", "/srv/x/member/snap/db")
    for other in (
        "etcd3:/srv/x/member/snap/db",
        "etcd2:/opt/rke/etcd-snapshots/db",
        "/srv/x/member/snap/db",
        "etcd2:member/snap/db",
    ):
        assert parse_member_db_location(SEEN, other) is None
