"""The leased keys that a prompt names, read from files with the commands run on this machine."""

import io
import os
import shutil
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.etcd import bbolt, snapshot, wal
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.flows import leased_keys
from fleetrecover.flows.leased_keys import collect_survivor_leased_keys, read_leased_keys_from_file
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.report.losses import leased_key_warning_rows
from tests.etcd.writers import DbWriter, bytes_field, cluster, revision, varint_field
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, status, survey

SHORT, LONG, ENDED = 7, (1 << 63) + 5, 9
LEADER = b"/service/shop/leader"
LOSSY = Plan("r1", "prod", Remedy.RESET, "etcd1", (), None, revision=RevisionChange(RevisionAction.RAISE, 1000))
KUBERNETES = [(b"/registry/events/shop/e", b"{}", LONG), (b"/kubernetes.io/masterleases/a", b"k8s\0", LONG)]
HISTORY = [
    (LEADER, b"pg1", SHORT),
    (b"/deleted", b"v", LONG),
    (b"/overwritten", b"v", LONG),
    *((b"/plain/%d" % number, b"v" * 900, 0) for number in range(60)),
    (b"/large", b"v" * 20_000, SHORT),
    (b"/deleted", None, 0),
    (b"/overwritten", b"v", 0),
    (b"/ended", b"v", ENDED),
    *KUBERNETES,
]


def database(writes):
    rows = {}
    for number, (key, value, lease) in enumerate(writes, 2):
        rest = b"" if value is None else varint_field(3, number) + bytes_field(5, value)
        rows[revision(number, tombstone=value is None)] = (
            bytes_field(1, key) + rest + (varint_field(6, lease) if lease else b"")
        )
    ttls = {SHORT: 30, LONG: 3600}
    leases = {each.to_bytes(8, "big"): varint_field(1, each) + varint_field(2, ttl) for each, ttl in ttls.items()}
    meta = {b"consistent_index": (3).to_bytes(8, "big")}
    return DbWriter(below=4).build({b"key": rows, b"lease": leases, b"meta": meta})


def survivor(directory, writes, unapplied=()):
    """Return a survey of one stopped member. `unapplied` are the keys and leases that only its WAL puts."""
    content, writer = database(writes), cluster()
    for index, (key, lease) in enumerate(unapplied, 4):
        writer.entry(
            2, index, bytes_field(4, bytes_field(1, key) + bytes_field(2, b"v" * 200) + varint_field(3, lease))
        )
    segments = writer.state(2, 1, 3).done()
    for name, body in [("snap/db", content), *((f"wal/{name}", body) for name, body in segments)]:
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_bytes(body)
    db = bbolt.read_db_facts(snapshot.file_range_reader(io.BytesIO(content)))
    return survey(node(1, wal.read_log(segments, []), db=db, log_path=str(directory)))


@pytest.fixture
def without_perl(tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/perl").symlink_to(shutil.which("false"))
    return LocalTransport(path=f"{tmp_path / 'bin'}:{os.defpath}")


@pytest.mark.parametrize(
    ("writes", "expected"),
    [
        (HISTORY, LeasedKeys(frozenset({LEADER, b"/large"}), 30)),
        ([(LEADER, b"pg1", LONG)], LeasedKeys(frozenset({LEADER}), 3600)),
        (KUBERNETES, LeasedKeys()),
    ],
)
def test_the_host_a_copy_and_a_snapshot_give_the_keys_whose_last_version_has_a_lease(
    tmp_path, without_perl, writes, expected
):
    seen, transport = survivor(tmp_path, writes), LocalTransport()
    assert collect_survivor_leased_keys(LOSSY, seen, transport).leased == expected
    assert transport.names == ["leased-keys"], "the database stays on its host"
    assert collect_survivor_leased_keys(LOSSY, seen, without_perl).leased == expected
    assert read_leased_keys_from_file(tmp_path / "snap/db") == expected


@pytest.mark.parametrize("later", [0, 1000])
def test_a_lock_that_only_the_wal_has_is_named_without_a_ttl(tmp_path, later):
    unapplied = [(LEADER, 11), (b"/registry/events/shop/e", 11), *[(b"/plain", 0)] * later]
    found = collect_survivor_leased_keys(LOSSY, survivor(tmp_path, [], unapplied), LocalTransport()).leased
    assert found == LeasedKeys(frozenset({LEADER}))


@pytest.mark.parametrize(
    "change", [None, RevisionChange(RevisionAction.NONE), RevisionChange(RevisionAction.RAISE, 9, requested=True)]
)
def test_nothing_is_read_if_no_write_can_be_missing(tmp_path, change):
    transport = LocalTransport()
    assert (
        collect_survivor_leased_keys(replace(LOSSY, revision=change), survivor(tmp_path, HISTORY), transport).leased
        is None
    )
    assert not transport.names


def test_keeping_the_revision_does_not_hide_the_locks_but_a_survivor_that_serves_has_none_to_revive(tmp_path):
    seen, plan = survivor(tmp_path, HISTORY), replace(LOSSY, revision=RevisionChange(RevisionAction.KEEP))
    assert LEADER in collect_survivor_leased_keys(plan, seen, LocalTransport()).leased.keys
    serving = survey(replace(seen.nodes[0], status=status(1, healthy=True)))
    assert collect_survivor_leased_keys(plan, serving, LocalTransport()).leased is None


def test_keys_that_could_not_be_read_are_reported_and_block_nothing(tmp_path, without_perl, monkeypatch):
    seen = survivor(tmp_path, HISTORY)
    (tmp_path / "snap/db").write_bytes(b"x" * seen.nodes[0].db.size)
    [(__, damaged)] = leased_key_warning_rows(collect_survivor_leased_keys(LOSSY, seen, LocalTransport()).leased)
    assert "could be listed" in damaged and "not a meta page" in damaged
    monkeypatch.setattr(leased_keys, "_COPIED", 4096)
    assert "no perl" in collect_survivor_leased_keys(LOSSY, seen, without_perl).leased.problem


def test_the_prompt_names_a_leaders_key_before_those_of_its_members_and_nothing_without_keys():
    keys = frozenset({LEADER, *(b"/service/shop/a/%d\x1b" % number for number in range(9))})
    [(label, text)] = leased_key_warning_rows(LeasedKeys(keys, 30))
    assert label == "Locks" and text.startswith("The leases of /service/shop/leader, ")
    assert "and 6 more" in text and "30 s" in text and text.isprintable()
    assert leased_key_warning_rows(LeasedKeys()) == leased_key_warning_rows(None) == []
