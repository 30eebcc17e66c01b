"""Listing losses from database files, with the commands run on this machine."""

from fleetrecover.flows.losses import compute_restore_losses
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import database, node, survey


def stopped_member(tmp_path, content):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(content)
    return survey(node(1, db=database(20), log_path=str(tmp_path / "member")))


def test_a_damaged_database_gives_a_reason_and_does_not_block(tmp_path):
    found = compute_restore_losses(stopped_member(tmp_path, b"x" * 8192), LocalTransport(), "s", tmp_path / "unread")
    assert "not a meta page" in found.problem
    assert not found.counts


def test_a_restore_has_no_losses_if_no_member_has_data(tmp_path):
    assert compute_restore_losses(survey(node(1)), LocalTransport(), "s", tmp_path / "unread") is None
