"""Which keys the writes that a recovery lacks have created, changed and deleted, and which of them may come back."""

import json
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.cluster.lineage import ForkPoint
from fleetrecover.cluster.replica import DataLoss
from fleetrecover.etcd.requests import Grants
from fleetrecover.etcd.salvage import LogFiles, read_unbroken_log
from fleetrecover.flows import lost_writes
from fleetrecover.flows.lost_writes import _last_safely_replayable_index
from fleetrecover.history.replay import Bump, replay_wal
from fleetrecover.history.undelete.lost_writes import (
    LostWrites,
    append_lost_keys,
    classify_lost_writes,
    find_blocked_keys,
    find_last_shared_revision,
    last_writes_after,
    lost_writes_warnings,
    read_newest_requests_after,
    undelete_from_backup_advice,
    with_later_deletions_applied,
)
from fleetrecover.shell.history import StoredKey
from tests.etcd.writers import bytes_field, cluster, put, varint_field
from tests.fakes.history import Story
from tests.fakes.surveys import node, status, survey

RUN = "r20260101T000000Z-abcd"
LOST = LostWrites(RUN, "n2", "/k/original")
FORK = ForkPoint(RUN, 9, 0, 0, 2, 0, stands=True, began=None)


def delete(key, end=""):
    return bytes_field(5, bytes_field(1, key.encode()) + bytes_field(2, end.encode()))


def leased(key):
    return bytes_field(4, bytes_field(1, key.encode()) + varint_field(3, 7))


GRANT = bytes_field(8, varint_field(1, 60) + varint_field(2, 7))


def wal_with(*payloads):
    """A WAL with these requests from entry 4 on, none of them committed."""
    writer = cluster()
    for index, payload in enumerate(payloads, 4):
        writer.entry(2, index, payload)
    files = dict(writer.done())
    return read_unbroken_log(LogFiles({name: len(data) for name, data in files.items()}, {}, files.__getitem__, None))


def logged(*payloads):
    """That WAL, and the history that its requests make."""
    wal, history = wal_with(*payloads), Story().history
    replay_wal(history, wal, wal.log.entries.last, lambda index: None)
    return wal, history


@pytest.mark.parametrize("survivors_own", [0, 1, 5])
def test_writes_that_only_the_survivor_logged_hide_no_lost_write(survivors_own):
    wal, history = logged(put("/a"), put("/a"), put("/a"), delete("/absent"), put("/b"))
    lost = list(read_newest_requests_after(wal, 5))
    assert [each.index for each in lost] == [8, 7, 6]
    assert find_last_shared_revision(history, lost, replace(FORK, revision=3 + survivors_own)) == 3


def test_only_keys_that_the_survivor_never_had_are_missing():
    shared = [put(f"/{name}", "old") for name in ("changed", "deleted", "made-again", "gone", "both-deleted")]
    lost = [put("/new"), put("/back"), put("/changed"), put("/gone"), delete("/deleted"), delete("/both-deleted")]
    lost += [delete("/made-again"), put("/made-again"), put("/brief"), delete("/brief")]
    lost += [GRANT, leased("/lock"), put("/registry/leases/kube-system/scheduler")]
    __, history = logged(*shared, *lost)
    old, new = StoredKey(b"old", 1, 2, created=2), StoredKey(b"v", 1, 900, created=900)
    live = {b"/changed": old, b"/deleted": old, b"/back": new, b"/brief": new}
    found = classify_lost_writes(
        LOST, history, 6, ((write, live.get(key)) for key, write in last_writes_after(history, 6).items())
    )
    assert (found.missing, found.changed, found.deleted) == ((b"/new",), (b"/changed",), (b"/deleted",))
    assert (found.gone, found.present) == ((b"/gone", b"/made-again"), (b"/back",))


@pytest.mark.parametrize(("lease", "deleted"), [(7, ()), (0, (b"/lock",))])
def test_the_end_of_a_key_that_has_a_lease_in_the_cluster_is_no_lost_deletion(lease, deleted):
    revoke = bytes_field(9, varint_field(1, 7))
    __, history = logged(GRANT, leased("/lock"), revoke)
    stored = [(write, StoredKey(b"", 1, 2, created=2, lease=lease)) for write in last_writes_after(history, 2).values()]
    assert classify_lost_writes(LOST, history, 2, stored).deleted == deleted


def test_a_key_that_the_cluster_has_deleted_since_is_not_missing():
    wal, __ = logged(delete("/early"), delete("/a"), delete("/b/", "/b0"), leased("/c"), put("/d"))
    lost = replace(LOST, missing=(b"/a", b"/b/1", b"/c", b"/d", b"/early"))
    found = with_later_deletions_applied(lost, read_newest_requests_after(wal, 4))
    assert (found.missing, found.gone) == ((b"/d", b"/early"), (b"/a", b"/b/1", b"/c"))


def test_with_authentication_the_replay_ends_before_a_write_that_may_have_been_denied():
    def by(user, key):
        return bytes_field(4, bytes_field(1, key)) + bytes_field(100, bytes_field(2, user) + varint_field(3, 5))

    wal, history = logged(by(b"root", b"/a"), by(b"guest", b"/b"), by(b"root", b"/c"))
    requests, grants = list(read_newest_requests_after(wal, 3)), Grants(revision=5, spans={b"root": None, b"guest": []})
    assert _last_safely_replayable_index(history, grants, requests, 6) == 6
    history.base = replace(history.base, auth_enabled=True)
    assert _last_safely_replayable_index(history, grants, requests, 6) == 4


def test_unreadable_keys_are_not_called_absent_and_the_backup_is_named():
    unread = replace(LOST, problem="database is missing")
    assert append_lost_keys("n2 is ahead", unread).endswith("could not be read: database is missing")
    assert "n2:/k/original" in undelete_from_backup_advice(unread) and "undelete" not in undelete_from_backup_advice(
        unread
    )
    assert undelete_from_backup_advice(replace(LOST, present=(b"/a",))) == ""


@pytest.mark.parametrize(
    ("keys", "selector"),
    [
        ([b"/a", b"/ab"], "--prefix /ab"),
        ([b"/registry/secrets/shop/key"], "--object secrets/shop/key"),
        ([b"/registry/namespaces/shop"], "--prefix /registry/namespaces/shop"),
    ],
)
def test_the_advised_replace_selects_one_changed_key(keys, selector):
    assert f"--from n2:/k/original {selector} --replace`" in lost_writes_warnings(LOST, keys)[0]


def test_the_advised_replace_says_which_keys_clients_have_written_since():
    __, history = logged(put("/old", "old"), put("/new", "old"), put("/old"), put("/new"))
    live = {b"/old": StoredKey(b"old", 1, 2, created=2), b"/new": StoredKey(b"later", 2, 900, created=3)}
    found = classify_lost_writes(
        LOST, history, 3, ((write, live[key]) for key, write in last_writes_after(history, 3).items())
    )
    assert lost_writes_warnings(found, found.changed)[1].endswith("--replace overwrites that: /new")
    assert len(lost_writes_warnings(found, [b"/old"])) == 1


def read_from_member(monkeypatch, tmp_path, payloads, live, *, v2_written=0):
    """Read a member's lost writes as a recovery does. The survivor has only /old, and `live` are the cluster's keys."""
    wal, database = wal_with(put("/old", "old"), *payloads), tmp_path / "db"
    wal = replace(wal, log=replace(wal.log, v2=replace(wal.log.v2, written=v2_written)))
    database.touch()
    copier = SimpleNamespace(
        copy_stopped_member=lambda *_: (database, wal),
        copy_best_wal=lambda: SimpleNamespace(wal=wal_with(), first_index=1),
    )
    seen = survey(node(1, status=status(1, healthy=True, leader=1)), node(2, wal.log), node(3, wal.log))
    reader = SimpleNamespace(survey=seen, transport=None, events=None, progress=None)
    reader.load_key_history = lambda *_: Story().history
    member = Story()
    member.read_keys = lambda keys: live.items()
    stand_ins = {
        "WalCopier": copier,
        "RunningMember": member,
        "open_history_reader": nullcontext(reader),
        "query_member_files": (),
        "read_leases_and_permissions": None,
    }
    for name, value in stand_ins.items():
        monkeypatch.setattr(lost_writes, name, lambda *_, value=value: value)

    def count(*runs):
        forks = {f"etcd{n}": replace(FORK, run=run, revision=2, index=4) for n, run in enumerate(runs, 2)}
        monkeypatch.setattr(lost_writes, "find_recoveries_that_lost_writes", lambda *_: forks)
        return lost_writes.read_lost_writes_on_hosts(seen, None, list(forks)).count_loss(())

    return count


OLD = {b"/old": StoredKey(b"old", 1, 2, created=2)}
BACKUP = "/registry/shop.test/backups/shop/orders"
LOGIN, USER_ADD, USER_DELETE, USER_GET = 1012, 1100, 1101, 1102


def backup(phase):
    """A custom resource of which only the status varies. `undelete` regards that as no change."""
    return json.dumps({"apiVersion": "shop.test/v1", "kind": "Backup", "metadata": {}, "status": {"phase": phase}})


def with_backup(phase):
    return OLD | {BACKUP.encode(): StoredKey(backup(phase).encode(), 1, 2, created=2)}


@pytest.mark.parametrize(
    ("payloads", "live", "loss"),
    [
        ([put("/new")], OLD, DataLoss(returning=1)),
        ([put("/old")], OLD, DataLoss(changed=1)),
        ([put("/old")], {}, DataLoss(changed=1)),
        ([delete("/old")], OLD, DataLoss(deleted=1)),
        ([put(BACKUP, backup("Completed"))], with_backup("New"), DataLoss(changed=1)),
        ([put(BACKUP, backup("New"))], with_backup("New"), DataLoss()),
        ([bytes_field(USER_ADD, b""), bytes_field(USER_DELETE, b"")], OLD, DataLoss(permissions=2)),
        ([bytes_field(USER_GET, b""), bytes_field(LOGIN, b"")], OLD, DataLoss()),
        ([GRANT, leased("/session")], OLD, DataLoss(created=1)),
        ([GRANT, leased("/registry/events/shop/a"), put("/registry/leases/kube-system/a")], OLD, DataLoss()),
    ],
)
def test_each_kind_of_write_is_counted_except_heartbeats(payloads, live, loss, monkeypatch, tmp_path):
    assert read_from_member(monkeypatch, tmp_path, payloads, live)(RUN, RUN) == loss


@pytest.mark.parametrize(("namespace", "blocked"), [("exists", 0), ("gone", 1), ("terminating", 2)])
def test_a_namespace_that_was_deleted_since_blocks_keys(namespace, blocked):
    returned, running = Story(), Story()
    for name in ("namespaces/shop", "configmaps/shop/new", "/plain"):
        returned.put(name)
    if namespace != "gone":
        running.put("namespaces/shop", terminating=namespace == "terminating")
    lost = replace(LOST, missing=(b"/registry/configmaps/shop/new", b"/plain"))
    found = find_blocked_keys(lost, returned.history, running)
    assert found == lost.missing[:blocked]
    assert ("would not bring back" in append_lost_keys("Lost", replace(lost, blocked=found))) == bool(blocked)


def test_a_key_that_undelete_would_not_bring_back_is_a_loss(monkeypatch, tmp_path):
    monkeypatch.setattr(lost_writes, "find_blocked_keys", lambda lost, *_: lost.missing[:1])
    count = read_from_member(monkeypatch, tmp_path, [put("/a"), put("/b")], OLD)
    assert count(RUN) == DataLoss(created=1, returning=1)


def test_writes_that_no_list_has_make_the_loss_unknown(monkeypatch, tmp_path):
    assert read_from_member(monkeypatch, tmp_path, [put("/new")], OLD, v2_written=5)(RUN).is_unknown
    assert read_from_member(monkeypatch, tmp_path, [put("/new")], OLD)(RUN, "another").is_unknown


BEGAN = 1_800_000_000.0


def request_id(started):
    """The id of a request, as an etcd makes it that was started at this Unix time."""
    return 0xBEEF << 48 | int(started * 1000) % 2**40 << 8 | 7


def test_a_long_list_of_keys_can_be_shown_as_a_few_and_a_count():
    [warning] = lost_writes_warnings(replace(LOST, deleted=tuple(b"/%d" % number for number in range(40))), [])
    assert warning.endswith("/39")
    assert warning.fields["names"].describe(in_full=False).endswith("/4 and 35 more")


def test_a_replay_goes_on_across_a_recorded_bump():
    wal, history = wal_with(put("/a"), put("/b"), put("/c")), Story().history
    replay_wal(
        history, wal, wal.log.entries.last, lambda index: None, bumps=[Bump(last_index=5, revision=3, amount=1000)]
    )
    assert [history.get(key).revision for key in (b"/a", b"/b", b"/c")] == [2, 3, 1004]
