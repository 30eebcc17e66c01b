"""Damaged data directories of real etcd: what the check finds, which pair is chosen, and what etcd serves from it.

The product's own probes and scripts run in this machine's shell. etcd runs on loopback.
"""

import io
import os
import random
import shutil
import signal
import tracemalloc
from base64 import b64decode
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from tempfile import mkdtemp

import pytest

from fleetrecover.cluster.bumps import BUMP
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.errors import CommandFailed, FormatError, InputError
from fleetrecover.etcd import integrity, local, snapshot
from fleetrecover.etcd.pages import read_meta
from fleetrecover.etcd.pair import BaseKind
from fleetrecover.etcd.salvage import LogFiles, describe_obvious_damage, find_database_damage
from fleetrecover.etcd.seed import MARGIN, Seed
from fleetrecover.facts import NodeFacts, Restored, RunDir, RunManifest, Survey
from fleetrecover.flows import salvage
from fleetrecover.flows.losses import compute_survivor_choice_losses
from fleetrecover.flows.salvage import assemble_database_and_wal, check_files_and_compare_hashes
from fleetrecover.lab.damage import tear_database, tear_wal
from fleetrecover.lab.system import wait_until
from fleetrecover.model import Fleet, Host
from fleetrecover.planning.recovery.methods.reseed_preflight import ReseedSpec
from fleetrecover.records.redact import Redactor, iter_strings, redact_survey
from fleetrecover.report.losses import loss_rows_for_prompt
from fleetrecover.shell import probes
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.salvage import verify_tree_and_read_rows
from fleetrecover.steps import AssemblePair
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.data_files import _read_data_unless_cached
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.text import parse_version_numbers
from tests.etcd import binaries, damage
from tests.etcd.cluster import Cluster
from tests.etcd.reseeding import read, seed_from
from tests.fakes.drivers import LocalDriver
from tests.fakes.local import LocalTransport
from tests.snapshots.s3 import serving

pytestmark = pytest.mark.long
USUAL = "3.5.16"


@pytest.fixture(scope="module")
def pasts(tmp_path_factory):
    directory = tmp_path_factory.mktemp("pasts")

    @cache
    def built(version, aged, tag, history):
        return damage.live(version, Path(mkdtemp(dir=directory)), aged=aged, tag=tag, history=history)

    yield lambda version=USUAL, aged=True, tag="a", history="plain": built(version, aged, tag, history)
    shutil.rmtree(directory)  # 450 MB, which pytest would keep if any other test failed


class Hosts:
    """Stopped members whose data lies where a run has moved it, in DIRECTORY/HOST/run/original."""

    def __init__(self, directory):
        self.directory, self.members, self.transport = directory, {}, LocalTransport()
        self.snapshots = directory / "snapshots"
        self.snapshots.mkdir(parents=True)

    def paths(self, name):
        return RunPaths(str(self.directory / name), "run")

    def add(self, past, *faults, name="n1"):
        self.members[name] = damage.copy_of(past, self.directory / name / "run/original")
        for fault in faults:
            fault(self.members[name], past)
        return self.members[name]

    def surveyed(self):
        fleet = Fleet("test", tuple(Host(name, "127.0.0.1") for name in self.members))
        fleet = replace(fleet, etcd=replace(fleet.etcd, snapshots=str(self.snapshots)))
        nodes = []
        for host in fleet.hosts:
            reader, member = NodeReader(host, self.transport), str(self.members[host.name])
            files = reader.read(probes.list_member_files(member))
            nodes.append(
                _read_data_unless_cached(reader, NodeFacts(host, True, cli_version="1"), member, files, ReadCache())
            )
        return Survey(fleet, tuple(nodes), "")

    def examine(self, **options):
        self.survey = check_files_and_compare_hashes(
            self.surveyed(), self.transport, RecoverOptions(**options), ReadCache()
        )
        node = self.survey.node("n1")
        assert node.check is None or not node.check.failure
        return node

    def source(self, node):
        """Return the directory that a reseed would read."""
        if node.pair is None:
            return self.members["n1"].parent
        origin = self.paths(node.pair.base.host or "n1").path_of("original")
        assemble_database_and_wal(
            LocalDriver(self.survey, self.transport), AssemblePair("n1", self.paths("n1"), "", node.pair, origin, 0)
        )
        assert read(self.directory / "n1/run/salvaged") == node.log
        return self.directory / "n1/run/salvaged"

    def served(self, node, version):
        """Return what etcd serves from the reseeded data, once it has also taken a write and a restart."""
        with Cluster(version, self.directory / "booted", flags=damage.FLAGS) as cluster:
            seed = Seed.from_log(node.log, node.log.node_id, node.log.hard_state.term + MARGIN)
            seed_from(self.source(node), cluster.nodes[0].data, seed)
            cluster.start_all()
            client = damage.Client(cluster)
            state = client.state()
            client.write(0, 1, "after")
            cluster.stop(cluster.nodes[0])
        assert damage.facts_of(cluster.nodes[0].data / "member/snap/db").revision == state[0] + 1
        return state


@pytest.fixture
def hosts(tmp_path):
    yield Hosts(tmp_path / "hosts")
    shutil.rmtree(tmp_path / "hosts")


def torn_root(member, _past):
    tear_database(member)


def torn_record(member, _past):
    tear_wal(member)


def ends_inside_a_record(member, _past):
    end = read(member).tail.offset
    tear_wal(member)
    os.truncate(damage.last_segment(member), end + 300)


@dataclass(frozen=True)
class Row:
    """A kind of damage whose every write can be saved. `base` is None where etcd repairs it by itself."""

    faults: tuple
    says: str
    base: BaseKind | None
    certain: bool = True
    aged: bool = True
    backup: bool = False


ROWS = {
    "last commit torn": Row((damage.last_commit_torn,), "database is damaged", BaseKind.PREVIOUS, certain=False),
    "behind the snap": Row((damage.behind_snap,), "behind its .snap", BaseKind.OWN, certain=False),
    "database deleted": Row((damage.database_deleted,), "database is missing", BaseKind.EMPTY, aged=False),
    "metas zeroed, a backup": Row((damage.metas_zeroed,), "not a meta page", BaseKind.SNAPSHOT, backup=True),
    "metas zeroed": Row((damage.metas_zeroed,), "not a meta page", BaseKind.SCANNED, certain=False),
    "database emptied": Row((damage.database_emptied,), "too short", BaseKind.EMPTY, aged=False),
    "database truncated": Row((damage.database_truncated,), "cut off", BaseKind.SNAPSHOT, backup=True),
    "behind the snap, a backup": Row((damage.behind_snap,), "behind its .snap", BaseKind.SNAPSHOT, backup=True),
    "root page torn": Row((torn_root,), "database is damaged", BaseKind.PREVIOUS, certain=False),
    "old leaf zeroed, a backup": Row((damage.old_leaf_zeroed,), "as page 0", BaseKind.SNAPSHOT, backup=True),
    "valid tree with a gap": Row((damage.middle_leaf_short,), "above the compaction", BaseKind.SNAPSHOT, backup=True),
    "valid tree, last write lost": Row((damage.last_leaf_short,), "lacks the write", BaseKind.SNAPSHOT, backup=True),
    "last record torn": Row((damage.slightly_behind, torn_record), "checksum", BaseKind.OWN, certain=False),
    "every snap empty": Row((damage.slightly_behind, damage.snaps_emptied), "WAL is damaged", BaseKind.OWN),
    "no snap, a backup": Row((damage.snaps_emptied, damage.database_deleted), "WAL", BaseKind.SNAPSHOT, backup=True),
    "ends inside a record": Row((ends_inside_a_record,), "", None),
    "newest snap empty": Row((damage.newest_snap_emptied,), "", None),
    "undamaged": Row((), "", None),
}
CASES = [
    *(pytest.param(USUAL, name) for name in ROWS),
    *(pytest.param("3.4.23", name, marks=pytest.mark.slow) for name in ROWS),
    *(
        pytest.param(version, name, marks=pytest.mark.slow)
        for version in ("3.2.21", "3.6.14", "3.7.1")
        for name in (*list(ROWS)[:6], "no snap, a backup")
    ),
]


@pytest.mark.parametrize(("version", "name"), CASES)
@pytest.mark.sampled(first=0)
def test_every_write_is_saved(pasts, hosts, version, name):
    row = ROWS[name]
    past = pasts(version, row.aged)
    inspected = local.inspect_path(hosts.add(past, *row.faults))
    assert row.says in inspected.damage and inspected.is_intact is (not row.says)
    if row.backup:
        shutil.copy(past.backup, hosts.snapshots)
    node = hosts.examine()
    assert row.says in node.damage and bool(row.says) == bool(node.damage)
    assert (node.pair and node.pair.base.kind) == row.base
    assert (node.pair is None or not node.pair.data_loss_risks) is row.certain
    assert hosts.served(node, version) == past.state


@pytest.mark.slow
def test_a_member_with_a_zeroed_list_of_free_pages_keeps_its_database_and_casts_no_doubt(pasts, hosts):
    past = pasts("3.2.21")
    damage.freelist_zeroed(hosts.add(past), past)
    hosts.add(past, name="n2")
    assert "list of free pages" in local.inspect_path(hosts.members["n1"]).damage
    node = hosts.examine()
    assert "list of free pages" in node.damage and hosts.survey.node("n2").check is None
    assert (node.pair.base.kind, node.pair.data_loss_risks) == (BaseKind.OWN, ())
    assert hosts.served(node, "3.2.21") == past.state


BOTH = [USUAL, pytest.param("3.4.23", marks=pytest.mark.slow)]
OTHERS = [pytest.param(version, marks=pytest.mark.slow) for version in ("3.2.21", "3.6.14")]


@pytest.mark.parametrize("version", BOTH)
def test_a_destroyed_leaf_is_cut_out_only_on_request(pasts, hosts, version):
    past = pasts(version)
    hosts.add(past, damage.old_leaf_zeroed)
    refused = hosts.examine()
    assert (refused.pair, refused.db) == (None, None)
    assert "1 destroyed page" in refused.check.last_resort
    node = hosts.examine(accept_damage=True)
    assert refused.check.last_resort.startswith(node.pair.data_loss_risks[0]) and not refused.check.lost_keys
    revision, keys = hosts.served(node, version)
    assert revision == past.state[0]
    assert keys.items() <= past.state[1].items()
    assert 0 < len(past.state[1]) - len(keys) <= 6


def differences(before, after):
    """Return the name and the effect of each key that differs between two states."""
    changed = (key for key in before | after if before.get(key, {}).get("value") != after.get(key, {}).get("value"))
    return {
        (b64decode(key).decode(), "removed" if key not in after else "reverted" if key in before else "restored")
        for key in changed
    }


@pytest.mark.slow
@pytest.mark.parametrize("leaves", [(30, 31, 32, -40), (30,)])
def test_the_loss_of_a_truncated_database_is_called_unknown(pasts, hosts, leaves):
    """The WAL cannot name the keys that were written before it begins."""
    past = pasts()
    member = hosts.add(past)
    size = damage.facts_of(member / "snap/db").size
    for number in leaves:
        damage.old_leaf_moved_to_the_end(member, past, number)
    os.truncate(member / "snap/db", size)
    offered = hosts.examine().check.last_resort
    node = hosts.examine(accept_damage=True)
    lost = differences(past.state[1], hosts.served(node, USUAL)[1])
    assert set(node.check.lost_keys) < lost
    choice = Choice("n1", "", ProofKind.BEST, 1, 1, 1, (), ("n1",))
    rows = loss_rows_for_prompt(compute_survivor_choice_losses(hosts.survey, hosts.transport, choice, None))
    assert "the number of affected keys is unknown" in offered
    assert rows[0][1].startswith("unknown: ")
    assert all(text.startswith("at least ") for _, text in rows[1:])


def late_leaf_zeroed(member, _past):
    damage.overwrite(member / "snap/db", damage.leaves(member)[-40] * damage.PAGE, bytes(damage.PAGE))


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults", [[late_leaf_zeroed], [damage.middle_leaf_short], [damage.slightly_behind, damage.wrong_bytes_in_wal]]
)
def test_the_keys_that_are_lost_are_named_first(pasts, hosts, faults):
    past = pasts()
    hosts.add(past, *faults)
    told = hosts.examine().check.last_resort
    node = hosts.examine(accept_damage=True)
    lost = differences(past.state[1], hosts.served(node, USUAL)[1])
    assert lost and set(node.check.lost_keys) == lost and f"the WAL names {len(lost)} of them" in told
    choice = Choice("n1", "", ProofKind.BEST, 1, 1, 1, (), ("n1",))
    listed = compute_survivor_choice_losses(hosts.survey, hosts.transport, choice, None)
    assert {(name, group.effect) for group, names in listed.names.items() for name in names} == lost
    assert "/k/" not in repr(
        [*iter_strings(redact_survey(hosts.survey, Redactor.from_survey(hosts.survey))), node.pair]
    )


@pytest.mark.parametrize("version", BOTH)
@pytest.mark.parametrize(
    ("fault", "says"), [(damage.wrong_bytes_in_wal, "WAL is damaged"), (damage.wal_deleted, "wal/ is deleted")]
)
def test_a_database_ahead_of_its_damaged_wal_is_left_to_be_restored(pasts, hosts, version, fault, says):
    """A backup would fit the WAL up to the damage, and lose what the database has beyond it."""
    past = pasts(version)
    hosts.add(past, fault)
    shutil.copy(past.backup, hosts.snapshots)
    node = hosts.examine(accept_damage=True)
    assert says in node.damage
    assert (node.pair, node.db.revision) == (None, past.state[0])
    with Cluster(version, hosts.directory / "restored", flags=damage.FLAGS) as cluster:
        [new], database = cluster.nodes, str(hosts.members["n1"] / "snap/db")
        places = (
            f"--data-dir={new.data}",
            f"--initial-cluster=n1={new.peer}",
            f"--initial-advertise-peer-urls={new.peer}",
        )
        cluster.ctl("snapshot", "restore", database, "--skip-hash-check", "--name=n1", *places)
        cluster.start_all()
        assert damage.Client(cluster).state() == past.state


def test_a_wal_is_cut_before_later_entries_only_on_request(pasts, hosts):
    hosts.add(pasts(), damage.slightly_behind, damage.wrong_bytes_in_wal)
    refused = hosts.examine()
    assert refused.pair is None and "later entries are lost" in refused.check.last_resort
    assert hosts.served(hosts.examine(accept_damage=True), USUAL)[0] == pasts().state[0] - 10


@pytest.mark.parametrize("version", [*BOTH, *OTHERS])
def test_a_purged_wal_without_a_database_cannot_be_salvaged(pasts, hosts, version):
    hosts.add(pasts(version), damage.database_deleted)
    node = hosts.examine(accept_damage=True)
    assert (node.damage, node.pair, node.check.last_resort) == ("database is missing", None, "")


def restored_and_written_to(member, past):
    """`snapshot restore` writes a WAL that begins at entry 1, beside a database that already has keys."""
    with Cluster(past.version, member.parent.parent, flags=damage.FLAGS) as cluster:
        cluster.nodes[0].data = member.parent
        damage.restore(cluster, past.backup)
        cluster.start_all()
        damage.Client(cluster).write(2000, 3, "after")
        # Before 3.5 the database lists only the old members until its first commit, and salvage makes no .snap from that.
        if parse_version_numbers(past.version) < (3, 5):
            wait_until(lambda: getattr(local.inspect_path(member).db, "consistent_index", 0) > 1, "the first commit")


def snaps_deleted(member, _past):
    for snap in member.glob("snap/*.snap"):
        snap.unlink()


def started_in_vain(member, past):
    """etcd creates an empty database, and panics because that is behind the .snap file."""
    with Cluster(past.version, member.parent.parent, flags=damage.FLAGS) as cluster:
        [node] = cluster.nodes
        node.data = member.parent
        cluster.start(node)
        assert node.process.wait(60) != 0


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(
    ("version", "more"),
    [
        (USUAL, ()),
        (USUAL, (snaps_deleted,)),
        ("3.4.23", (started_in_vain,)),
        *(pytest.param(each, (started_in_vain,), marks=pytest.mark.slow) for each in ("3.2.21", USUAL, "3.6.14")),
    ],
)
def test_the_wal_of_a_restored_cluster_is_not_replayed_on_an_empty_database(pasts, hosts, version, more):
    hosts.add(pasts(version, aged=False), restored_and_written_to, damage.database_deleted, *more)
    node = hosts.examine(accept_damage=True)
    assert node.damage and node.pair is None


@pytest.mark.slow
@pytest.mark.parametrize("version", [*BOTH, *OTHERS])
def test_the_wal_of_a_restored_cluster_is_replayed_on_the_restored_database(pasts, hosts, version):
    member = hosts.add(pasts(version, aged=False), restored_and_written_to)
    whole = hosts.served(hosts.examine(), version)
    shutil.rmtree(hosts.directory / "booted")
    damage.snaps_emptied(member, None)
    torn_record(member, None)
    node = hosts.examine()
    assert node.pair.base.kind is BaseKind.OWN and hosts.served(node, version) == whole


def started_without_wal(member, past):
    """etcd bootstraps a new WAL beside the database, and skips its entries as already applied."""
    damage.wal_deleted(member, past)
    with Cluster(past.version, member.parent.parent, flags=damage.FLAGS) as cluster:
        cluster.nodes[0].data = member.parent
        cluster.start_all()


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("fault", [damage.wal_deleted, started_without_wal])
def test_the_database_of_another_member_is_replayed_with_the_longer_wal(pasts, hosts, fault):
    hosts.add(pasts(), damage.old_leaf_zeroed)
    hosts.add(pasts(), damage.behind_snap, fault, name="n2")
    node = hosts.examine()
    assert node.pair is not None, node.check.rejected
    assert node.pair.base.label == "the database of n2" and "cannot be verified" in node.database_doubt
    assert hosts.served(node, USUAL) == pasts().state


def another_value(member, _past):
    """No check of one database can find this: the WAL no longer has the write."""
    database = member / "snap/db"
    at = damage.leaves(member)[5] * damage.PAGE
    damage.overwrite(database, database.read_bytes().index(b"a1..", at), b"zz")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("own", "other", "backup", "base", "verified"),
    [
        pytest.param((), torn_root, False, None, True, id="another member's previous transaction agrees"),
        pytest.param((another_value,), torn_root, True, BaseKind.SNAPSHOT, True, id="it differs, a backup"),
        pytest.param((another_value,), torn_root, False, None, False, id="it differs"),
        pytest.param((), damage.old_leaf_zeroed, False, None, False, id="no second base"),
    ],
)
def test_beside_a_damaged_database_another_is_verified_only_by_a_second_base(
    pasts, hosts, monkeypatch, own, other, backup, base, verified
):
    monkeypatch.setattr(
        salvage, "build_reseed_spec", lambda *_: ReseedSpec("n1", None, 0, (), ())
    )  # these hosts run nothing
    hosts.add(pasts(), *own)
    hosts.add(pasts(), other, name="n2")
    if backup:
        shutil.copy(pasts().backup, hosts.snapshots)
    node = hosts.examine()
    assert (node.damage, node.pair and node.pair.base.kind, not node.database_doubt) == ("", base, verified)
    assert not verified or hosts.served(node, USUAL) == pasts().state
    if base is not None:  # a reset cannot use the replay
        assert hosts.examine(method="reset").database_doubt


def restarted_and_written_to(member, past):
    with Cluster(past.version, member.parent.parent, flags=damage.FLAGS) as cluster:
        cluster.nodes[0].data = member.parent
        cluster.start_all()
        damage.Client(cluster).write(2000, 3, "after")
        cluster.stop(cluster.nodes[0])


@pytest.mark.slow
def test_a_write_that_was_lost_before_etcd_ran_again_is_found_beside_a_damaged_database(pasts, hosts):
    hosts.add(pasts(), damage.last_leaf_short, restarted_and_written_to)
    assert not hosts.examine().damage
    hosts.add(pasts(), damage.metas_zeroed, name="n2")
    assert "lacks the write" in hosts.examine().damage


RESTORED = [USUAL, *(pytest.param(version, marks=pytest.mark.slow) for version in ("3.4.23", "3.7.1"))]


@pytest.mark.slow
@pytest.mark.parametrize("version", RESTORED)
def test_the_snapshot_that_a_cluster_was_restored_from_is_a_base(pasts, hosts, version):
    past = pasts(version, aged=False, history="restored")
    hosts.add(past, damage.database_emptied, snaps_deleted)
    shutil.copy(past.origin, hosts.snapshots)
    node = hosts.examine()
    assert "nothing proves" in node.database_doubt and hosts.served(node, version) == past.state
    assert {each.id for each in node.db.members} == node.log.configuration.voters
    shutil.copy(pasts(version, aged=False).backup, hosts.snapshots)
    assert hosts.examine(base=str(past.origin)).pair.base.sha256 == node.pair.base.sha256


@pytest.mark.slow
@pytest.mark.parametrize("raised", [0, BUMP])
def test_the_record_of_a_restore_or_the_wal_tells_its_snapshot_from_others(pasts, hosts, raised):
    past, member = pasts(aged=False), hosts.add(pasts(aged=False))
    with Cluster(USUAL, member.parent.parent, flags=damage.FLAGS) as cluster:
        cluster.nodes[0].data = member.parent
        damage.restore(cluster, past.backup)
        damage.bump(member.parent, raised) if raised else None
        cluster.start_all()
        for tag in ("one", "two"):
            damage.Client(cluster).update(700, tag)
        state = damage.Client(cluster).state()
    damage.database_emptied(member, None)
    shutil.copy(past.backup, hosts.snapshots)
    shutil.copy(pasts(aged=False, history="restored").origin, hosts.snapshots)
    node = hosts.examine()
    if raised:
        assert node.pair is None and "bump of unknown size" in node.check.rejected[0]
        survey, db = hosts.surveyed(), damage.facts_of(past.backup)
        record = Restored(db.revision, db.consistent_index, (), raised, node.log.cluster_id, ())
        run = RunDir("r", "", manifest=RunManifest("r", "test", "", "", "restore", restored=record))
        survey = replace(survey, nodes=(replace(survey.nodes[0], run_dirs=(run,)),))
        [node] = check_files_and_compare_hashes(survey, hosts.transport, RecoverOptions(), ReadCache()).nodes
    assert bool(node.database_doubt) is not bool(raised) and hosts.served(node, USUAL) == state


@pytest.mark.slow
@pytest.mark.parametrize(("version", "history"), [("3.4.23", "restored"), (USUAL, "restored"), (USUAL, "upgraded")])
@pytest.mark.parametrize("aged", [True, False])
def test_the_members_from_before_a_restore_do_not_come_back(pasts, hosts, version, history, aged):
    past = pasts(version, aged, history=history)
    member = hosts.add(past, damage.database_deleted)
    for snap in sorted(member.glob("snap/*.snap"))[:-1]:
        snap.unlink()
    shutil.copy(past.backup, hosts.snapshots)
    node = hosts.examine()
    assert node.pair.made_snap and node.log.configuration.voters == {node.log.node_id}
    assert not Replica.from_node(node).unlogged_revisions and hosts.served(node, version) == past.state
    hosts.add(past, torn_record, name="n2")
    hosts.examine()
    assert hosts.survey.node("n2").pair is not None


@pytest.mark.slow
def test_a_truncated_database_keeps_its_remaining_pages_on_request(pasts, hosts):
    member = hosts.add(pasts(), damage.old_leaf_moved_to_the_end)
    os.truncate(member / "snap/db", damage.facts_of(member / "snap/db").size - damage.PAGE)
    refused = hosts.examine()
    assert "cut off" in refused.damage and "1 destroyed page" in refused.check.last_resort
    keys = hosts.served(hosts.examine(accept_damage=True), USUAL)[1]
    assert keys.items() < pasts().state[1].items()


@pytest.mark.slow
def test_a_damaged_database_is_downloaded_once_until_it_changes(pasts, hosts):
    member = hosts.add(pasts(), damage.last_commit_torn)
    survey, memory, downloads = hosts.surveyed(), ReadCache(), []
    for written in (1, None, 2):
        for path in member.glob("*/*") if written else ():
            os.utime(path, (written, written))
        assert (
            check_files_and_compare_hashes(survey, hosts.transport, RecoverOptions(), memory).nodes[0].pair is not None
        )
        downloads.append(hosts.transport.names.count("snapshot-fetch"))
    assert downloads == [1, 1, 2]


def test_members_without_meta_pages_share_one_download_and_the_snapshot_is_unpacked_on_its_host(pasts, hosts):
    for name in ("n1", "n2"):
        hosts.add(pasts(), damage.metas_zeroed, name=name)
    shutil.make_archive(hosts.snapshots / "nightly", "zip", pasts().backup.parent, "backup.db")
    node = hosts.examine()
    assert (node.pair.base.kind, hosts.transport.names.count("snapshot-fetch")) == (BaseKind.SNAPSHOT, 1)
    assert hosts.served(node, USUAL) == pasts().state
    assert not hosts.transport.given


def test_a_packed_file_on_the_bastion_can_be_the_base(pasts, hosts):
    hosts.add(pasts(), damage.database_deleted)
    packed = shutil.make_archive(hosts.directory / "nightly", "zip", pasts().backup.parent, "backup.db")
    assert hosts.served(hosts.examine(base=packed), USUAL) == pasts().state
    with pytest.raises(InputError, match="no such file"):
        hosts.examine(base=f"{packed}.gone")


@pytest.mark.slow
def test_the_base_can_be_an_object_in_a_bucket(pasts, hosts, tmp_path, monkeypatch):
    hosts.add(pasts(), damage.database_deleted)
    with serving(tmp_path, monkeypatch) as server:
        shutil.copy(pasts().backup, server.folder / "nightly")
        assert hosts.served(hosts.examine(base="s3://backups/prod/nightly"), USUAL) == pasts().state
        assert "no such object" in hosts.examine(base="s3://backups/prod/gone").check.rejected[0]


@pytest.mark.slow
def test_a_snapshot_of_another_history_is_never_paired(pasts, hosts):
    """It is at an index and a term that the WAL has."""
    hosts.add(pasts(), damage.database_deleted)
    node = hosts.examine(base=str(pasts(tag="b").backup), accept_damage=True)
    assert node.pair is None
    assert [reason.rpartition(": ")[2].split(" of ")[0] for reason in node.check.rejected] == ["it lacks the write"]


def test_a_snapshot_from_before_a_recovery_is_not_replayed_across_it(pasts, hosts):
    """The recovery may have raised the revision in the database, which the WAL does not show."""
    member, log = hosts.add(pasts()), read(pasts().data)
    whole = replace(log, segments=(log.tail.segment,))
    seed_from(pasts().data, member.parent, Seed.from_log(log, log.node_id, log.hard_state.term + MARGIN), whole)
    damage.database_deleted(member, None)
    node = hosts.examine(base=str(pasts().backup))
    assert node.pair is None and "older than an earlier recovery" in node.check.rejected[0]


def test_a_base_that_changed_since_its_check_is_not_assembled(pasts, hosts):
    member = hosts.add(pasts(), damage.behind_snap)
    node = hosts.examine()
    damage.old_leaf_zeroed(member, None)
    with pytest.raises(CommandFailed, match="not the one that was checked"):
        hosts.source(node)
    assert not (hosts.directory / "n1/run/salvaged").exists()


def test_the_check_uses_far_less_memory_than_the_size_of_the_database(pasts):
    path = pasts().commits[-1]
    size, peaks = path.stat().st_size, []
    for _ in range(3):  # tracemalloc also counts other threads, and the caches that a first call fills
        with path.open("rb") as file:
            tracemalloc.start()
            found = find_database_damage(snapshot.file_range_reader(file), size, None, LogFiles({}, {}, bytes, bytes))
            peaks.append(tracemalloc.get_traced_memory()[1])
            tracemalloc.stop()
        assert found is None
    assert min(peaks) < size / 10


def test_an_intact_database_stays_on_its_host(pasts, hosts):
    hosts.add(pasts())
    survey, sent, run = hosts.surveyed(), [], hosts.transport.run
    hosts.transport.run = lambda *asked: sent.append(run(*asked)) or sent[-1]
    assert check_files_and_compare_hashes(survey, hosts.transport, RecoverOptions(), ReadCache()) == survey
    assert sum(len(result.stdout) for result in sent) < 100_000 < survey.nodes[0].db.size / 5


@pytest.mark.slow
def test_a_host_without_perl_has_its_database_checked_on_the_bastion(pasts, hosts, tmp_path):
    for tool in Path("/usr/bin").iterdir():
        if not tool.name.startswith("perl"):
            (tmp_path / tool.name).symlink_to(tool)
    hosts.transport.path = str(tmp_path)
    member = hosts.add(pasts())
    assert hosts.examine().damage == ""
    damage.middle_leaf_short(member, None)
    assert "above the compaction" in hosts.examine().damage


def test_a_database_is_checked_again_only_after_a_write_or_a_reboot(pasts, hosts):
    hosts.add(pasts())
    survey, memory = hosts.surveyed(), ReadCache()
    [node] = survey.nodes

    def checks(**changed):
        check_files_and_compare_hashes(
            replace(survey, nodes=(replace(node, **changed),)), hosts.transport, RecoverOptions(), memory
        )
        return hosts.transport.names.count("tree-check")

    assert [checks(), checks(db=replace(node.db, txid=node.db.txid + 1))] == [1, 1]
    assert [checks(db=replace(node.db, revision=node.db.revision - 1)), checks(boot="another")] == [2, 3]


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_check_ahead_saves_the_later_one_only_for_an_intact_database(pasts, hosts, is_damaged):
    hosts.add(pasts(), *[damage.middle_leaf_short] * is_damaged)
    survey, memory = hosts.surveyed(), ReadCache()
    salvage.precheck_databases(survey, transport=hosts.transport, cache=memory)
    assert hosts.transport.names.count("tree-check") == 1
    [node] = check_files_and_compare_hashes(survey, hosts.transport, RecoverOptions(), memory).nodes
    assert bool(node.damage) is is_damaged
    assert (hosts.transport.names.count("tree-check") > 1) is is_damaged


@pytest.mark.parametrize("cases", [25, pytest.param(1000, marks=pytest.mark.slow)])
def test_the_tree_check_on_the_host_agrees_with_the_local_walk(pasts, tmp_path, cases):
    """Each case changes one byte of a page's header, elements or keys, or makes one page stale."""
    past, path, rng, outcomes = pasts(), tmp_path / "db", random.Random(1), Counter()
    good, db = past.commits[-1].read_bytes(), damage.facts_of(past.commits[-1])
    reader, wanted = NodeReader(Host("n1", "127.0.0.1"), LocalTransport()), {b"/k/00300", b"/k/00210", b"/k/none"}
    meta, pages = read_meta(snapshot.file_range_reader(io.BytesIO(good))), damage.key_pages(past.commits[-1])
    kinds = ([meta.root], [page for page, leaf in pages if not leaf], [page for page, leaf in pages if leaf])
    for _ in range(cases):
        page, content = rng.choice(rng.choice(kinds)) * damage.PAGE, bytearray(good)
        table = 16 + 16 * good[page + 10]
        if rng.random() < 0.2:
            old = rng.choice(past.commits).read_bytes()[page : page + damage.PAGE]
            content[page : page + len(old)] = old
        else:
            content[page + rng.choice((rng.randrange(16), rng.randrange(table), table + rng.randrange(17)))] ^= 1
        path.write_bytes(content)
        here = there = None
        with suppress(FormatError):
            here = integrity.verify_page_tree(snapshot.file_range_reader(io.BytesIO(content)), db, wanted)
        rows = reader.read(verify_tree_and_read_rows(str(path), meta, integrity.compaction_floor(db), wanted))
        with suppress(FormatError):
            there = integrity.build_intact_tree(rows, wanted) if rows is not None else None
        assert there == (None if here is None or here.missing or here.freelist_fault else here)
        outcomes[there is None] += 1
    assert outcomes[True] and outcomes[False]


def busy_client(client, rng):
    """Send one request of any kind. Some are rejected, and some transactions take their failure branch."""
    key, value = damage.b64(f"/k/{rng.randrange(40):05}"), damage.b64("v" * rng.choice((0, 30, 900, 9000)))
    put, delete = {"request_put": {"key": key, "value": value}}, {"request_delete_range": {"key": key}}
    absent = {"key": key, "target": rng.choice(("MOD", "CREATE", "VERSION"))}
    revision = client.state()[0]
    path, body = rng.choice(
        [
            ("kv/put", put["request_put"]),
            ("kv/put", {**put["request_put"], "lease": rng.randint(1, 3)}),
            ("kv/txn", {"compare": [absent], "success": [put]}),
            ("kv/txn", {"compare": [absent], "failure": [delete]}),
            ("kv/txn", {"success": [put, {"request_range": {"key": key, "revision": 2}}]}),
            ("kv/deleterange", {"key": key, "range_end": damage.b64(rng.choice(("", "/k/00010")))}),
            ("lease/grant", {"ID": rng.randint(1, 3), "TTL": 600}),
            ("kv/lease/revoke", {"ID": rng.randint(1, 3)}),
            ("kv/compaction", {"revision": max(1, revision - rng.choice((0, 5, 50)))}),
            ("maintenance/defragment", {}),
        ][: 10 if rng.random() < 0.2 else 8]
    )
    client.ask(path, body, check=False)


@pytest.mark.slow
def test_the_lists_of_free_pages_that_etcd_3_2_writes_are_sound(tmp_path):
    rng, reader = random.Random(1), NodeReader(Host("n1", "127.0.0.1"), LocalTransport())
    with Cluster("3.2.21", tmp_path, flags=damage.FLAGS) as cluster:
        path = cluster.nodes[0].data / "member/snap/db"
        for _ in range(12):
            cluster.start_all()
            for _ in range(rng.randint(1, 120)):
                busy_client(damage.Client(cluster), rng)
            cluster.stop(cluster.nodes[0], rng.choice((signal.SIGKILL, signal.SIGTERM)))
            pages, db = snapshot.file_range_reader(io.BytesIO(path.read_bytes())), damage.facts_of(path)
            meta = read_meta(pages)
            assert meta.freelist < meta.high_water and integrity.verify_page_tree(pages, db).freelist_fault == ""
            assert reader.read(verify_tree_and_read_rows(str(path), meta, integrity.compaction_floor(db), set()))


@pytest.mark.parametrize("version", binaries.ALL)
@pytest.mark.slow
def test_an_undamaged_member_is_never_called_damaged(version, tmp_path, hosts):
    rng = random.Random(version)
    with Cluster(version, tmp_path, flags=damage.FLAGS) as cluster:
        for _ in range(12):
            cluster.start_all()
            for _ in range(rng.randint(1, 120)):
                busy_client(damage.Client(cluster), rng)
            cluster.stop(cluster.nodes[0], rng.choice((signal.SIGKILL, signal.SIGTERM)))
            assert local.inspect_path(cluster.nodes[0].data).damage == ""
            hosts.members["n1"] = cluster.nodes[0].data / "member"
            assert hosts.examine().damage == "" and "snapshot-fetch" not in hosts.transport.names
        assert local.inspect_path(cluster.nodes[0].data).db.revision > 100


# --- random damage ---


def damage_at_random(member, past, rng):
    """Damage the database's pages or one file, and sometimes a .snap file as well. Returns whether the WAL is intact."""
    database = member / "snap/db"
    kind = rng.choice(("zeroed", "stale", "stale", "file", "file"))
    if kind == "zeroed":
        for page in rng.sample(range(damage.facts_of(database).size // damage.PAGE), rng.randint(1, 3)):
            damage.overwrite(database, page * damage.PAGE, bytes(damage.PAGE))
    elif kind == "stale":
        back, share, now = rng.randint(1, 20), rng.choice((0.2, 0.5, 0.9)), database.read_bytes()
        states = [path.read_bytes() for path in past.commits[-1 - back : -1]]
        for at in range(2 * damage.PAGE, len(states[-1]), damage.PAGE):
            old = rng.choice(states)[at : at + damage.PAGE].ljust(damage.PAGE, b"\0")
            if old != now[at : at + damage.PAGE] and rng.random() < share:
                damage.overwrite(database, at, old)
    victims = [rng.choice((database, damage.last_segment(member)))] if kind == "file" else []
    victims += [each for each in sorted((member / "snap").glob("*.snap")) if rng.random() < 0.25]
    for path in victims:
        used, how = len(path.read_bytes().rstrip(b"\0")), rng.choice(("cut", "cut", "emptied", "deleted"))
        path.unlink() if how == "deleted" else os.truncate(path, rng.randrange(used) if how == "cut" else 0)
    return not any(path.suffix == ".wal" for path in victims)


def outcome_of(pasts, directory, seed, version, history):
    rng = random.Random(seed)
    aged = rng.random() < 0.75
    past, hosts = pasts(version, aged, history=history), Hosts(directory)
    member = hosts.add(past)
    intact_wal, backup = damage_at_random(member, past, rng), rng.random() < 0.4
    if backup:
        shutil.copy(past.backup, hosts.snapshots)
    elif past.origin is not None and rng.random() < 0.5:
        shutil.copy(past.origin, hosts.snapshots)
    has_base = backup or (not aged and (history == "plain" or any(hosts.snapshots.iterdir())))
    all_there = intact_wal and has_base
    node = hosts.examine(accept_damage=rng.random() < 0.5)
    # The walk on the host must never pass what the walk here does not.
    assert node.damage or not (member / "snap/db").exists() or local.inspect_path(member).damage == "", f"seed {seed}"
    ahead = node.log is not None and node.db is not None and node.db.consistent_index > node.log.last.index
    if (node.damage and node.pair is None) or node.log is None or ahead:
        assert not all_there, f"seed {seed} is refused, though a base and the WAL hold every write"
        if not intact_wal:
            assert node.db.revision == past.state[0], f"seed {seed} gives up a database that has every write"
            return "refused, the database is left to be restored"
        return "refused without --accept-damage" if node.check and node.check.last_resort else "refused"
    if node.pair is None and node.db is None:  # etcd rebuilds it from entry 1, as after a plain start
        (hosts.members["n1"] / "snap/db").touch()
    doubted = node.database_doubt or (node.pair is not None and node.pair.data_loss_risks)
    if hosts.served(node, version) == past.state:
        return "complete, but not called so" if doubted else "complete"
    assert not all_there and doubted, f"seed {seed} is silently short"
    return "declared incomplete"


CLUSTERS = [(version, history) for version in damage.OLDER for history in damage.HISTORIES]
SEEDS = [
    pytest.param(USUAL, "plain", range(15), id="sample"),
    *(
        pytest.param(*each, range(20 + 25 * number, 45 + 25 * number), id="-".join(each), marks=pytest.mark.slow)
        for number, each in enumerate(CLUSTERS)
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("version", "history", "seeds"), SEEDS)
def test_random_damage_never_loses_writes_silently(pasts, tmp_path, version, history, seeds):
    """`pytest -rP` shows how often each outcome occurred."""
    outcomes = Counter()
    for seed in seeds:
        outcomes[outcome_of(pasts, tmp_path / "case", seed, version, history)] += 1
        shutil.rmtree(tmp_path / "case")
    print(dict(outcomes))
    assert outcomes["complete"]


@pytest.mark.slow
def test_a_database_behind_the_wals_last_snapshot_record_is_damaged_on_37(pasts, hosts):
    """3.7 starts from that record, and does not fall back to an older .snap file."""
    past = pasts("3.7.1")
    hosts.add(past, damage.behind_snap, damage.newest_snap_emptied)
    node = hosts.examine()
    assert node.log is not None and "behind its .snap" in node.damage
    assert hosts.served(node, "3.7.1") == past.state


@pytest.mark.parametrize(
    ("storage", "cluster", "is_damaged"),
    [("3.7.0", "3.7.0", True), ("", "3.7.0", True), ("", "3.6.0", False), ("3.6.0", "3.6.0", False)],
)
def test_the_cluster_version_identifies_37_until_the_storage_version_is_written(
    pasts, hosts, storage, cluster, is_damaged
):
    """etcd writes its storage version only some seconds after its first start."""
    hosts.add(pasts(), damage.newest_snap_emptied)
    node = hosts.surveyed().node("n1")
    behind = replace(
        node.db, consistent_index=node.log.snapshot.index, storage_version=storage, cluster_version=cluster
    )
    assert ("behind its .snap" in describe_obvious_damage(node.log, behind)) is is_damaged
