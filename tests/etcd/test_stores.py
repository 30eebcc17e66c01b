"""The members by the log against the members in the database: recorded data, logs in a line, and real etcd that breaks."""

import re
import signal
import subprocess
import time
import urllib.request
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, snapshot, stores
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.local import inspect_path
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange, Member, VoterChange
from fleetrecover.etcd.stores import Differences, complete_members_from_db, diff_wal_and_db_members
from fleetrecover.etcd.wal import load_log
from tests.etcd import binaries, cases
from tests.etcd.cluster import Cluster, Node
from tests.etcd.writers import cluster as cluster_of_three, conf_change
from tests.fakes.logs import THREE, log
from tests.fakes.surveys import database


def member(number: int, *, learner: bool = False) -> Member:
    return Member(number, f"etcd{number}", (f"https://10.0.0.{number}:2380",), (), learner)


def db(*members: Member, applied: int = 20, removed: frozenset[int] = frozenset()) -> DbFacts:
    return replace(database(10, applied=applied), members=members, removed=removed)


WHOLE = (member(1), member(2), member(3))


class TestDifferences:
    def test_a_wal_and_database_with_the_same_members_have_no_differences(self) -> None:
        assert diff_wal_and_db_members(log(1, [(2, 20)]), db(*WHOLE)) == Differences()

    def test_a_removed_member_still_in_the_database_is_a_ghost(self) -> None:
        found = log(1, [(2, 20)], voters=(1,), removed=(2, 3), removed_at={2: 18, 3: 19})
        assert [m.id for m in diff_wal_and_db_members(found, db(*WHOLE)).ghosts] == [2, 3]

    def test_a_partial_wal_reports_only_known_removals_as_ghosts(self) -> None:
        """Of others nothing is said then: it has not heard of all."""
        found = replace(log(1, [(2, 20)], voters=(1, 3), removed=(2,), removed_at={2: 18}), complete=False)
        assert [m.id for m in diff_wal_and_db_members(found, db(*WHOLE, member(9))).ghosts] == [2]

    def test_an_unapplied_change_does_not_hide_an_earlier_ghost(self) -> None:
        above = [ConfChange(20, 2, "remove", 3)]
        found = log(1, [(2, 20)], commit=19, above=above, voters_at_end=(1, 2))
        assert [m.id for m in diff_wal_and_db_members(found, db(*WHOLE, member(9), applied=19)).ghosts] == [9]

    def test_a_member_is_no_ghost_until_its_removal_is_applied(self) -> None:
        found = log(1, [(2, 20)], voters=(1,), removed=(2, 3), removed_at={2: 18, 3: 19})
        assert diff_wal_and_db_members(found, db(*WHOLE, applied=17)) == Differences()

    def test_a_member_unknown_to_the_wal_is_a_ghost_unless_the_database_is_ahead(self) -> None:
        stranger = (*WHOLE, member(9))
        assert [m.id for m in diff_wal_and_db_members(log(1, [(2, 20)]), db(*stranger)).ghosts] == [9]
        assert not diff_wal_and_db_members(log(1, [(2, 20)]), db(*stranger, applied=21)).ghosts

    def test_a_voter_stored_as_a_learner_is_a_stale_learner(self) -> None:
        stored = db(member(1), member(2, learner=True), member(3))
        promoted = log(1, [(2, 20)], changes=[VoterChange(15, 2, joined=True)])
        assert [m.id for m in diff_wal_and_db_members(promoted, stored).stale_learners] == [2]
        learner = log(1, [(2, 20)], voters=(1, 3), learners=(2,))
        assert diff_wal_and_db_members(learner, stored) == Differences()

    def test_an_unapplied_promotion_is_stale_only_on_versions_that_never_store_it(self) -> None:
        stored = db(member(1), member(2, learner=True), member(3), applied=14)
        promoted = log(1, [(2, 20)], changes=[VoterChange(15, 2, joined=True)])
        assert not diff_wal_and_db_members(promoted, stored).stale_learners
        assert [m.id for m in diff_wal_and_db_members(promoted, stored, promotions_unsaved=True).stale_learners] == [2]

    def test_a_promotion_above_commit_counts_once_it_is_applied(self) -> None:
        above = ConfChange(20, 2, "promote", 2, member(2))
        found = log(1, [(2, 20)], commit=19, voters=(1, 3), learners=(2,), above=[above], voters_at_end=(1, 2, 3))
        found = replace(found, configuration_at_end=log(1, [(2, 20)]).configuration)
        stored = db(member(1), member(2, learner=True), member(3))
        assert [m.id for m in diff_wal_and_db_members(found, stored).stale_learners] == [2]
        assert not diff_wal_and_db_members(found, replace(stored, consistent_index=19)).stale_learners

    def test_a_member_absent_from_the_database_is_missing_unless_removed(self) -> None:
        assert [m.id for m in diff_wal_and_db_members(log(1, [(2, 20)]), db(member(1), member(2))).missing] == [3]
        assert not diff_wal_and_db_members(log(1, [(2, 20)]), db(member(1), member(2), removed=frozenset({3}))).missing

    def test_an_outdated_peer_url_in_the_database_is_reported(self) -> None:
        old = replace(member(3), peer_urls=("https://10.9.9.9:2380",))
        assert [m.peer_urls for m in diff_wal_and_db_members(log(1, [(2, 20)]), db(*WHOLE[:2], old)).moved] == [
            member(3).peer_urls
        ]
        assert not diff_wal_and_db_members(
            log(1, [(2, 20)]), db(*WHOLE[:2], old, applied=25)
        ).moved  # it may have moved since
        changed = replace(log(1, [(2, 20)]), updated_at=12)
        assert diff_wal_and_db_members(changed, db(*WHOLE[:2], old, applied=12)).moved, (
            "though more is decided than it has applied"
        )
        assert not diff_wal_and_db_members(changed, db(*WHOLE[:2], old, applied=11)).moved, "it has not come there yet"

    def test_a_stale_learner_gets_its_name_from_the_wal(self) -> None:
        nameless = replace(member(3, learner=True), name="")
        assert [
            m.name for m in diff_wal_and_db_members(log(1, [(2, 20)]), db(*WHOLE[:2], nameless)).stale_learners
        ] == ["etcd3"]

    def test_a_log_without_members_knows_no_ghost(self) -> None:
        assert diff_wal_and_db_members(log(1, [(2, 20)], voters=()), db(*WHOLE)).ghosts == ()

    @pytest.mark.parametrize(
        ("applied", "voters"),
        [(9, None), (10, THREE), (16, THREE), (17, None), (18, None), (19, (1, 2)), (20, (1, 2))],
    )
    def test_the_membership_is_computed_at_the_applied_index(
        self, applied: int, voters: tuple[int, ...] | None
    ) -> None:
        """One had joined by 10, which was decided; above the commit, 16, one is added and another removed, one in vain."""
        above = [
            ConfChange(17, 2, "add", 4),
            ConfChange(19, 2, "remove", 3),
            ConfChange(20, 2, "remove", 9, rejected="no"),
        ]
        changes = (VoterChange(10, 3, joined=True), VoterChange(17, 4, joined=True), VoterChange(19, 3, joined=False))
        found = log(1, [(2, 20)], commit=16, above=above, voters_at_end=(1, 2), changes=changes)
        there = stores._membership_at_applied_index(found, db(*WHOLE, applied=applied))
        assert (there and there.voters) == (None if voters is None else frozenset(voters))

    def test_the_committed_membership_is_known_once_its_last_change_is_applied(self) -> None:
        found = log(1, [(2, 20)], commit=15, changes=(VoterChange(15, 3, joined=True),))
        assert [stores._membership_at_applied_index(found, db(applied=at)) is None for at in (14, 15)] == [True, False]
        assert stores._membership_at_applied_index(log(1, []), db(applied=0)) is not None

    def test_a_database_without_members_has_no_differences(self) -> None:
        assert diff_wal_and_db_members(log(1, [(2, 20)]), db()) == Differences()


@pytest.mark.parametrize("version", [each for each in cases.VERSIONS if each >= "3.5"])
def test_recorded_wals_and_databases_have_no_membership_differences(version: str) -> None:
    """Snapshots, a removal, a learner, a snapshot that was received: nothing is wrong with them."""
    for directory in cases.directories(version, "three").values():
        facts = bbolt.read_db_facts(snapshot.file_range_reader(directory.db))
        assert diff_wal_and_db_members(directory.log(), facts) == Differences()


# --- a log without its .snap file ---


def without_snap(commit: int = 20, record: int = 15) -> Log:
    """A second segment alone, from 11 on, in which a record says who votes at 15; member 2 is removed after it."""
    writer = cluster_of_three().entries(2, 4, 10).open(11).entries(2, 11, 18)
    writer.snapshot(2, record, voters=(1, 2, 3), learners=(4,))
    writer.change(2, 19, conf_change(1, 2)).entries(2, 20, 20).state(2, 1, commit)
    segments = dict(writer.done()[1:])
    sizes = {"0.tmp": 64, **{name: len(data) for name, data in segments.items()}}
    return load_log(sizes, {}, lambda needed: ([(name, segments[name]) for name in needed.segments], []))


def test_the_newest_snapshot_record_is_a_base_and_the_database_has_the_names() -> None:
    found = without_snap()
    assert (found.by_record, found.snapshot.index, found.last.index, found.complete) == (True, 15, 20, False)
    assert found.configuration.voters == {1, 3}
    assert found.configuration.learners == {4}
    assert found.configuration.removed == {2}
    stored = db(member(1), member(3), member(4, learner=True), removed=frozenset({2, 7}))
    filled = complete_members_from_db(found, replace(stored, storage_version="3.7.0"))
    assert [(m.id, m.name, m.learner) for m in filled.configuration.members] == [
        (1, "etcd1", False),
        (3, "etcd3", False),
        (4, "etcd4", True),
    ]
    assert filled.configuration.removed == {2, 7}
    assert filled.configuration_at_end == filled.configuration


@pytest.mark.parametrize("version", ["", "3.6.0"])
def test_a_wal_without_its_snap_file_is_refused_before_etcd_3_7(version: str) -> None:
    with pytest.raises(FormatError, match=r"before 3\.7"):
        complete_members_from_db(without_snap(), replace(db(*WHOLE), storage_version=version))
    with pytest.raises(FormatError, match=r"before 3\.7"):
        complete_members_from_db(without_snap(), None)


def test_a_snapshot_record_is_a_base_only_if_no_later_entry_is_missing() -> None:
    assert without_snap(record=10).snapshot.index == 10
    with pytest.raises(FormatError, match="no usable snapshot"):
        without_snap(record=9)


def test_a_record_above_commit_is_no_base() -> None:
    with pytest.raises(FormatError, match="no usable snapshot"):
        without_snap(commit=14)


# --- real etcd ---


def read(node: Node) -> tuple[Log, DbFacts]:
    found = inspect_path(node.data)
    assert isinstance(found.log, Log)
    assert isinstance(found.db, DbFacts)
    return found.log, found.db


def settled(cluster: Cluster) -> list[Differences]:
    """What is wrong on each, once all that was written is on the disk; etcd commits every 100 ms."""
    cluster.ctl("put", "later", "x")
    time.sleep(0.5)
    return [diff_wal_and_db_members(*read(node)) for node in cluster.nodes]


def become(cluster: Cluster, version: str) -> None:
    """A rolling upgrade."""
    for node in cluster.nodes:
        cluster.stop(node)
        cluster.version = version
        cluster.start(node)
        cluster.wait([node])


def dies(cluster: Cluster, node: Node, version: str) -> str:
    """That the member does not start on another version; its last words."""
    cluster.stop(node)
    cluster.version = version
    cluster.start(node)
    assert node.process is not None
    assert node.process.wait(30) != 0
    return cluster.log(node)


@pytest.mark.slow
@pytest.mark.lab
def test_promotions_of_3_5_16_stop_3_6_and_are_found_before_and_cured_by_3_5_30(tmp_path: Path) -> None:
    """What a join as a learner leaves behind, ours too."""
    with Cluster("3.5.16", tmp_path, size=1) as cluster:
        cluster.start_all()
        for name in ("n2", "n3"):
            promoted(cluster, name)
        for found in settled(cluster):
            assert sorted(m.name for m in found.stale_learners) == ["n2", "n3"]
            assert replace(found, stale_learners=()) == Differences()
        assert "too many learner members" in dies(cluster, cluster.nodes[0], binaries.BUILT[0])
        become(cluster, "3.5.30")
        left = settled(cluster)[2]
        assert [m.name for m in left.stale_learners] == ["n2"]  # n3 was still on 3.5.16 when n2 published itself
        become(cluster, "3.5.30")
        assert settled(cluster) == [Differences()] * 3
        become(cluster, binaries.BUILT[0])
        assert settled(cluster) == [Differences()] * 3
        assert not any(m.get("isLearner") for m in cluster.json("member", "list")["members"])


@pytest.mark.slow
@pytest.mark.lab
def test_one_promotion_of_3_5_16_is_set_right_by_3_6_itself(tmp_path: Path) -> None:
    """So it is no more than a note."""
    with Cluster("3.5.16", tmp_path, size=1) as cluster:
        cluster.start_all()
        promoted(cluster, "n2")
        assert [[m.name for m in found.stale_learners] for found in settled(cluster)] == [["n2"]] * 2
        become(cluster, binaries.BUILT[0])
        assert settled(cluster) == [Differences()] * 2


@pytest.mark.slow
@pytest.mark.lab
def test_a_peer_url_changed_on_3_5_16_reverts_on_3_6_until_it_is_set_again(tmp_path: Path) -> None:
    with Cluster("3.5.16", tmp_path, size=1) as cluster:
        cluster.start(cluster.nodes[0], "--snapshot-count=10")
        cluster.wait()
        [member] = cluster.json("member", "list")["members"]
        told = [member["peerURLs"][0], member["peerURLs"][0].replace("127.0.0.1", "localhost")]
        update = ("member", "update", format(member["ID"], "x"), f"--peer-urls={','.join(told)}")
        cluster.ctl(*update)
        write(cluster, 12)
        assert [len(m.peer_urls) for m in settled(cluster)[0].moved] == [2]
        become(cluster, binaries.BUILT[0])
        assert len(cluster.json("member", "list")["members"][0]["peerURLs"]) == 1
        assert [len(m.peer_urls) for m in settled(cluster)[0].moved] == [2]
        cluster.ctl(*update)
        assert len(cluster.json("member", "list")["members"][0]["peerURLs"]) == 2
        assert settled(cluster) == [Differences()]


@pytest.mark.slow
@pytest.mark.lab
def test_v2_requests_from_3_5_stop_3_7_until_3_6_has_taken_a_snapshot(tmp_path: Path) -> None:
    """Names and versions went through the v2 store, which 3.7 does not know; it reads all that is behind the snapshot."""
    old, new = binaries.BUILT
    with Cluster("3.5.30", tmp_path, size=1) as cluster:
        cluster.start_all()
        become(cluster, old)
        [node] = cluster.nodes
        assert read(node)[0].v2_data_blocks_start((3, 7))
        assert "unmarshal should never fail" in dies(cluster, node, new)
        cluster.version = old
        cluster.start(node, "--snapshot-count=10")
        cluster.wait()
        write(cluster, 12)
        cluster.stop(node)
        assert not read(node)[0].v2_data_blocks_start((3, 7))
        cluster.start(node)
        cluster.wait()
        become(cluster, new)
        assert cluster.json("get", "x")["count"] == 1


def ask_v2(node: Node, method: str) -> None:
    """Write a key through the v2 API, as clients did before there was another, or delete it."""
    asked = urllib.request.Request(f"{node.client}/v2/keys/old?recursive=true", data=b"value=x", method=method)
    with urllib.request.urlopen(asked, timeout=10) as answer:
        assert answer.status in (200, 201)


@pytest.mark.slow
@pytest.mark.lab
@pytest.mark.parametrize(("snapshots", "says"), [("10", "illegal v2store content"), ("10000", "disallowed v2 WAL")])
def test_v2_keys_stop_3_6_and_are_found_before_and_cured_by_their_deletion(
    tmp_path: Path, snapshots: str, says: str
) -> None:
    """In the .snap, or in the log behind it. No 3.5 drops them by itself, whatever its --v2-deprecation."""
    with Cluster("3.5.30", tmp_path, size=1) as cluster:
        [node] = cluster.nodes
        cluster.start(node, "--enable-v2=true", f"--snapshot-count={snapshots}")
        cluster.wait()
        ask_v2(node, "PUT")
        write(cluster, 12)
        assert read(node)[0].v2_data_blocks_start((3, 6))
        assert read(node)[0].v2.kept is (snapshots == "10")
        assert read(node)[0].has_v2_keys
        assert says in dies(cluster, node, binaries.BUILT[0])
        cluster.version = "3.5.30"
        cluster.start(node, "--enable-v2=true", "--snapshot-count=10")
        cluster.wait()
        ask_v2(node, "DELETE")
        write(cluster, 12)
        cluster.stop(node)
        assert not read(node)[0].v2_data_blocks_start((3, 6))
        cluster.start(node)
        cluster.wait()
        become(cluster, binaries.BUILT[0])
        assert cluster.json("get", "x")["count"] == 1


def write(cluster: Cluster, count: int) -> None:
    """So many entries."""
    for _ in range(count):
        cluster.ctl("put", "x", "y")


def promoted(cluster: Cluster, name: str) -> None:
    """Add a member as a learner and promote it, as soon as etcd takes it."""
    node = cluster.new_node(name)
    add = ("member", "add", name, f"--peer-urls={node.peer}", "--learner", "-w", "json")
    added = insist(cluster, *add)
    cluster.start(node, state="existing")
    number = re.search(r'"ID":(\d+)', added.partition('"member"')[2])
    assert number
    insist(cluster, "member", "promote", format(int(number[1]), "x"))
    cluster.wait([node])


def insist(cluster: Cluster, *words: str) -> str:
    """The strict reconfiguration check wants five seconds of connection."""
    for _ in range(60):
        done = cluster.ctl(*words, check=False)
        if done.returncode == 0:
            return done.stdout
        time.sleep(0.25)
    raise AssertionError(done.stderr)


@pytest.mark.slow
@pytest.mark.lab
def test_a_ghost_of_a_forced_3_5_16_kills_3_6_and_is_found_before_and_cured_by_3_5_30(tmp_path: Path) -> None:
    """A reset by hand: its removals stand at indexes that the database has applied already."""
    with Cluster("3.5.16", tmp_path, size=3) as cluster:
        survivor = ahead_of_its_commit(cluster)
        cluster.nodes = [survivor]
        cluster.start(survivor, "--force-new-cluster")
        for _ in range(8):  # whatever stands at an index that is applied already is skipped, and its put waits in vain
            if cluster.ctl("put", "x", "y", check=False, timeout=15).returncode == 0:
                break
        cluster.stop(survivor)
        cluster.start(survivor)
        [found] = settled(cluster)
        assert found.ghosts
        assert replace(found, ghosts=()) == Differences()
        kept = tmp_path / "kept"
        cluster.stop(survivor)
        subprocess.run(["cp", "-a", str(survivor.data), str(kept)], check=True)
        become(cluster, binaries.BUILT[0])
        ghost = format(found.ghosts[0].id, "x")
        assert ghost in cluster.ctl("member", "list").stdout
        assert cluster.ctl("member", "remove", ghost, check=False).returncode != 0
        assert survivor.process is not None
        assert survivor.process.wait(30) != 0
        assert "failed to delete member from store" in cluster.log(survivor)
        survivor.data = kept
        become(cluster, "3.5.30")
        assert settled(cluster) == [Differences()]
        become(cluster, binaries.BUILT[0])
        assert settled(cluster) == [Differences()]
        assert len(cluster.json("member", "list")["members"]) == 1


def ahead_of_its_commit(cluster: Cluster) -> Node:
    """Kill all in the moment when a database has applied more than its log says to be decided."""
    cluster.start_all()
    etcdctl = str(binaries.find(cluster.version, "etcdctl"))
    for _ in range(12):
        puts = [
            subprocess.Popen([etcdctl, f"--endpoints={cluster.nodes[0].client}", "put", f"k{n}", "v"], stdout=-3)
            for n in range(14)
        ]
        for put in puts:
            put.wait()
        time.sleep(0.5)
        cluster.kill_all()
        survivor = max(cluster.nodes, key=lambda node: read(node)[0].last)
        found, facts = read(survivor)
        if facts.consistent_index > found.commit:
            return survivor
        for node in cluster.nodes:
            cluster.stop(node, signal.SIGKILL)
        cluster.start_all()
    raise AssertionError("twelve times the commit was on the disk")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "flags"),
    [
        ("3.5.30", ()),
        pytest.param("3.4.23", (), marks=pytest.mark.slow),
        pytest.param("3.6.14", ("--max-learners=2",), marks=pytest.mark.slow),
    ],
)
def test_a_second_learner_is_a_member_only_if_etcd_accepted_it(tmp_path: Path, version: str, flags: tuple) -> None:
    """etcd logs the request before it rejects it. A later request with the same peer URL must not be taken for a duplicate."""

    def add(port: int) -> str:
        words = ("member", "add", f"at-{port}", "--learner", f"--peer-urls=http://127.0.0.1:{port}")
        return cluster.ctl(*words, check=False).stdout

    def agrees() -> bool:
        listed = {each["ID"] for each in cluster.json("member", "list")["members"]}
        cluster.stop(cluster.nodes[0])
        found = inspect_path(cluster.nodes[0].data)
        cluster.start_all()
        return {each.id for each in found.log.configuration_at_end.members} == listed

    with Cluster(version, tmp_path, flags=(*Cluster.flags, "--strict-reconfig-check=false", *flags)) as cluster:
        cluster.start_all()
        first = add(1).split()[1]
        assert bool(add(2)) is bool(flags)
        assert agrees()
        cluster.ctl("member", "remove", first)
        assert bool(add(2)) is not bool(flags)
        assert agrees()
