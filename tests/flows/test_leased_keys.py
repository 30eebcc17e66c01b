"""The leased keys that a prompt names, read from files with the commands run on this machine."""

import io
import os
import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.errors import Refused, Unreachable
from fleetrecover.etcd import bbolt, snapshot, wal
from fleetrecover.etcd.leases import LeasedKeys, PatroniPrimary
from fleetrecover.flows import leased_keys
from fleetrecover.flows.leased_keys import (
    collect_survivor_leased_keys,
    read_snapshot_leased_keys,
    refuse_failover_since_prompt,
)
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.report.losses import leased_key_warning_rows
from fleetrecover.survivor.choice import ProofKind
from tests.etcd.writers import DbWriter, bytes_field, cluster, revision, varint_field
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, status, survey
from tests.planning.builders import healthy_survey, plan_restore, recorded_run

SHORT, LONG, ENDED = 7, (1 << 63) + 5, 9
LEADER = b"/service/shop/leader"
PG1, PG2 = b"/service/shop/members/pg1", b"/service/shop/members/pg2"
PATRONI = [(PG1, b"{}", SHORT), (PG2, b"{}", SHORT), (LEADER, b"pg1", SHORT)]
PRIMARY = frozenset({PatroniPrimary(LEADER, b"pg1")})
COMPLETE = SimpleNamespace(proof=ProofKind.COMPLETE, loses=())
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
    """Return a survey of one stopped member. `unapplied` are the keys, values and leases that only its WAL puts."""
    content, writer = database(writes), cluster()
    for index, (key, value, lease) in enumerate(unapplied, 4):
        writer.entry(2, index, bytes_field(4, bytes_field(1, key) + bytes_field(2, value) + varint_field(3, lease)))
    segments = writer.state(2, 1, 3).done()
    for name, body in [("snap/db", content), *((f"wal/{name}", body) for name, body in segments)]:
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_bytes(body)
    db = bbolt.read_db_facts(snapshot.file_range_reader(io.BytesIO(content)))
    return survey(node(1, wal.read_log(segments, []), db=db, log_path=str(directory)))


def locks_of(plan, seen, transport=None, choice=None):
    return collect_survivor_leased_keys(plan, choice, seen, transport or LocalTransport()).leased


def locks_of_snapshot(directory, seen, **changes):
    plan = replace(plan_restore(healthy_survey(), replace_living=True), run="r1", **changes)
    return read_snapshot_leased_keys(directory / "snap/db", plan, seen, LocalTransport())


@pytest.fixture
def serve(monkeypatch):
    """Return a function that adds serving members to a survey, one for each leader. None is a member that fails."""
    leaders = {}

    def values(member, _keys):
        if leaders[member.node.name] is None:
            raise Unreachable(member.node.name, "no route to host")
        return {LEADER: leaders[member.node.name]} if leaders[member.node.name] else {}

    def with_leaders(seen, *names):
        members = [replace(node(number, None), status=status(number, healthy=True)) for number in (2, 3)][: len(names)]
        leaders.update({member.name: name for member, name in zip(members, names, strict=True)})
        return survey(seen.nodes[0], *members)

    monkeypatch.setattr(leased_keys.RunningMember, "values", values)
    return with_leaders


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
        (PATRONI, LeasedKeys(frozenset({LEADER, PG1, PG2}), 30, primaries=PRIMARY)),
        (
            [(LEADER, b"pg2", SHORT), *PATRONI, (PG1, b"{}", 0)],
            LeasedKeys(frozenset({LEADER, PG2}), 30, primaries=PRIMARY),
        ),
        ([*PATRONI, (PG1, None, 0)], LeasedKeys(frozenset({LEADER, PG2}), 30)),
        ([*PATRONI, (LEADER, None, 0)], LeasedKeys(frozenset({PG1, PG2}), 30)),
        ([*PATRONI, (LEADER, b"pg1", 0)], LeasedKeys(frozenset({PG1, PG2}), 30)),
        ([(PG1, b"{}", 0), (b"/service/leader", b"pg1", SHORT)], LeasedKeys(frozenset({b"/service/leader"}), 30)),
    ],
)
def test_the_host_a_copy_and_a_snapshot_give_the_keys_whose_last_version_has_a_lease(
    tmp_path, without_perl, writes, expected
):
    seen, transport = survivor(tmp_path, writes), LocalTransport()
    assert locks_of(LOSSY, seen, transport) == expected
    assert transport.names == ["leased-keys"], "the database stays on its host"
    assert locks_of(LOSSY, seen, without_perl) == expected
    assert locks_of_snapshot(tmp_path, seen) == expected


@pytest.mark.parametrize("later", [0, 1000])
def test_a_lock_that_only_the_wal_has_is_named_without_a_ttl(tmp_path, later):
    unapplied = [(LEADER, b"pg1", 11), (b"/registry/events/shop/e", b"{}", 11), *[(b"/plain", b"v" * 200, 0)] * later]
    found = locks_of(LOSSY, survivor(tmp_path, [], unapplied), LocalTransport())
    assert found == LeasedKeys(frozenset({LEADER}))


@pytest.mark.parametrize(
    "change", [None, RevisionChange(RevisionAction.NONE), RevisionChange(RevisionAction.RAISE, 9, requested=True)]
)
def test_nothing_is_read_if_no_write_can_be_missing(tmp_path, change):
    transport = LocalTransport()
    assert locks_of(replace(LOSSY, revision=change), survivor(tmp_path, HISTORY), transport, COMPLETE) is None
    assert not transport.names


def test_a_chosen_bump_does_not_hide_the_primary_of_a_survivor_that_may_lack_writes(tmp_path):
    plan = replace(LOSSY, revision=RevisionChange(RevisionAction.RAISE, 9, requested=True))
    assert locks_of(plan, survivor(tmp_path, PATRONI)).primaries == PRIMARY


def test_a_leader_that_only_the_wal_puts_is_a_primary_if_its_value_is_a_member(tmp_path):
    assert locks_of(LOSSY, survivor(tmp_path, PATRONI[:2], [(LEADER, b"pg1", 11)])).primaries == PRIMARY
    assert not locks_of(LOSSY, survivor(tmp_path, PATRONI[:2], [(LEADER, b"other", 11)])).primaries


@pytest.mark.parametrize(
    ("leaders", "is_asked"),
    [([b"pg1", b"pg1"], False), ([b"pg2"], True), ([b""], True), ([None], True), ([b"pg1", b"pg2"], True)],
    ids=["the same", "another", "none", "unread", "split brain"],
)
def test_only_a_primary_that_leads_on_every_serving_member_is_exempt(tmp_path, serve, leaders, is_asked):
    seen = serve(survivor(tmp_path, PATRONI), *leaders)
    assert bool(locks_of(LOSSY, seen).primaries) == bool(locks_of_snapshot(tmp_path, seen).primaries) == is_asked


def test_a_failover_during_the_prompt_voids_the_exemption(tmp_path, serve):
    seen = serve(survivor(tmp_path, PATRONI), b"pg1")
    shown = locks_of_snapshot(tmp_path, seen)
    refuse_failover_since_prompt(shown, seen, LocalTransport())
    with pytest.raises(Refused, match="Patroni's leader may have changed"):
        refuse_failover_since_prompt(shown, serve(seen, b"pg2"), LocalTransport())


@pytest.mark.parametrize(
    ("recorded", "has_moved", "leaders", "is_asked"),
    [
        ({"bump": 1000}, False, [], False),
        ({"bump": 1000}, True, [b"pg2"], False),
        ({"bump": 1000}, False, [b"pg2"], True),
        ({"bump": 0}, False, [], True),
        ({"bump": 1000, "survivor": "other"}, False, [], True),
    ],
    ids=["stopped", "data moved", "another side serves on", "began as complete", "another survivor"],
)
def test_a_resumed_recovery_asks_only_if_the_first_answer_does_not_cover_it(
    tmp_path, serve, recorded, has_moved, leaders, is_asked
):
    [own] = survivor(tmp_path, PATRONI).nodes
    run_dir = recorded_run("r1", original=has_moved)
    run_dir = replace(run_dir, manifest=replace(run_dir.manifest, **{"survivor": own.name} | recorded))
    seen = serve(survey(replace(own, run_dirs=(run_dir,))), *leaders)
    assert bool(locks_of(replace(LOSSY, resumed=True), seen).primaries) == is_asked


@pytest.mark.parametrize("has_moved", [False, True])
def test_a_resumed_restore_asks_until_it_is_bound_to_its_snapshot(tmp_path, has_moved):
    [own] = survivor(tmp_path, PATRONI).nodes
    seen = survey(replace(own, run_dirs=(recorded_run("r1", original=has_moved),)))
    assert bool(locks_of_snapshot(tmp_path, seen, resumed=True).primaries) != has_moved


def test_keeping_the_revision_does_not_hide_the_locks_but_a_survivor_that_serves_has_none_to_revive(tmp_path):
    seen, plan = survivor(tmp_path, HISTORY), replace(LOSSY, revision=RevisionChange(RevisionAction.KEEP))
    assert LEADER in locks_of(plan, seen, LocalTransport()).keys
    serving = survey(replace(seen.nodes[0], status=status(1, healthy=True)))
    assert locks_of(plan, serving, LocalTransport()) is None


def test_keys_that_could_not_be_read_are_reported_and_block_nothing(tmp_path, without_perl, monkeypatch):
    seen = survivor(tmp_path, HISTORY)
    (tmp_path / "snap/db").write_bytes(b"x" * seen.nodes[0].db.size)
    [(__, damaged)] = leased_key_warning_rows(locks_of(LOSSY, seen, LocalTransport()))
    assert "could be listed" in damaged and "not a meta page" in damaged
    monkeypatch.setattr(leased_keys, "_COPIED", 4096)
    assert "no perl" in locks_of(LOSSY, seen, without_perl).problem


def test_the_prompt_names_a_leaders_key_before_those_of_its_members_and_nothing_without_keys():
    keys = frozenset({LEADER, *(b"/service/shop/a/%d\x1b" % number for number in range(9))})
    [(label, text)] = leased_key_warning_rows(LeasedKeys(keys, 30))
    assert label == "Locks" and text.startswith("The leases of /service/shop/leader, ")
    assert "and 6 more" in text and "30 s" in text and text.isprintable()
    assert leased_key_warning_rows(LeasedKeys()) == leased_key_warning_rows(None) == []
