"""Consecutive commits of real etcd, with each page left at its earlier bytes in turn: no wrong database may pass the check."""

import io
import random
from collections import Counter
from dataclasses import dataclass
from functools import cache
from itertools import chain

import pytest

from fleetrecover.etcd import bbolt, integrity, local, protobuf, snapshot, wal
from fleetrecover.etcd.pages import read_meta
from fleetrecover.etcd.salvage import LogFiles, find_database_damage
from fleetrecover.lab.system import wait_until
from tests.etcd import damage
from tests.etcd.cluster import Cluster
from tests.etcd.damage import PAGE, b64

pytestmark = pytest.mark.long
SEGMENT = "0000000000000000-0000000000000000.wal"
FLAGS = ("--heartbeat-interval=10", "--election-timeout=100", "--backend-batch-interval=1h")


def pages(content):
    return snapshot.file_range_reader(io.BytesIO(content))


@dataclass
class Commit:
    """The database after one transaction, and the size of the WAL by then."""

    content: bytes
    logged: int


class Workload:
    """Writes as Kubernetes does: conditional updates of a few busy keys, events with leases, deletions and compactions."""

    def __init__(self, cluster, seed):
        self.client, self.rng, self.leases, self.keys = damage.Client(cluster), random.Random(seed), [], 200
        self.database = cluster.nodes[0].data / "member/snap/db"
        self.physical = cluster.version < "3.5"  # 3.5 commits each deletion at once
        self.granted_at = {}
        self.client.write(0, self.keys, "first")
        for _ in range(40):  # enough for pages of their own
            self.grant()

    def grant(self):
        lease = self.client.ask("lease/grant", {"TTL": 100_000})["ID"]
        self.leases.append(lease)
        self.granted_at[int(lease).to_bytes(8, "big")] = int(self.client.ask("maintenance/status", {})["raftIndex"])

    def write(self):
        rng, self.keys = self.rng, self.keys + 1
        if rng.random() < 0.6:
            self.client.update(rng.randrange(20), f"v{self.keys}")
        else:
            key, value = b64(f"/k/{self.keys:05}"), b64("e" * rng.choice((10, 300, 5000)))
            self.client.ask("kv/put", {"key": key, "value": value, "lease": rng.choice(self.leases[-4:])})

    def step(self, number):
        """Send requests, and yield wherever etcd may have committed: once, or twice for a compaction."""
        rng, client = self.rng, self.client
        if number % 7 == 0:
            revision = client.state()[0] - rng.choice((0, 0, 3))
            client.ask("kv/compaction", {"revision": revision, "physical": self.physical})
            wait_until(lambda: damage.facts_of(self.database).compact_revision == revision, "the compaction")
        else:
            for _ in range(rng.choice((1, 1, 2, 8))):
                self.write()
            if (last := rng.random()) < 0.15:
                client.ask("kv/lease/revoke", {"ID": self.leases.pop(rng.choice((-1, -3)))})
            elif last < 0.35:
                client.write(rng.randrange(20, 190), rng.choice((1, 9)), None)
            elif last < 0.55:
                self.grant()
        yield
        client.ask("maintenance/hash", {})  # commits
        yield


def between(before, after):
    """Rebuild the file at the commit between two others. bbolt has left that one's pages in place."""
    content, older = bytearray(before.ljust(len(after), b"\0")), (read_meta(pages(after)).txid - 1) % 2 * PAGE
    content[older : older + PAGE] = after[older : older + PAGE]

    def copying(ranges):
        for offset, size in (each for each in ranges if each[0] >= 2 * PAGE and each[1] >= PAGE):
            content[offset : offset + size] = after[offset : offset + size]
        return pages(content)(ranges)

    integrity.verify_page_tree(copying, bbolt.read_db_facts(copying))
    return bytes(content)


def consecutive_commits(version, directory, count):
    """Return `count` commits after a first one, the WAL, and the index of each lease's grant."""
    with Cluster(version, directory, flags=FLAGS) as cluster:
        cluster.start_all()
        load, commits, last = Workload(cluster, version), [], None
        for _ in chain.from_iterable(map(load.step, range(1, 1000))):
            with (cluster.nodes[0].data / "member/wal" / SEGMENT).open("rb") as file:
                logged = file.read(4 << 20)
            content, end = load.database.read_bytes(), wal.read_log([(SEGMENT, logged)]).tail.offset
            txid = read_meta(pages(content)).txid
            made, last = txid - (last or txid - 1), txid
            assert made <= 2
            commits += [Commit(between(commits[-1].content, content), end)] if made == 2 else []
            commits += [Commit(content, end)] if made else []
            if len(commits) > count:
                break
    return commits[: count + 1], logged, load.granted_at


def state_of(content):
    """Return the applied index, the revision and the keys, and apart from them the leases."""
    db, keys, buckets = bbolt.read_db_facts(pages(content)), {}, {}
    for name, rows in bbolt.walk_buckets(pages(content)):
        buckets[name] = dict(rows)
    for revision, value in buckets[b"key"].items():
        keys[next(protobuf.iter_fields(value)).data] = value if len(revision) == 17 else None
    live = frozenset(value for value in keys.values() if value)
    return (db.consistent_index, db.revision, live), buckets[b"lease"].keys()


@pytest.mark.slow
@pytest.mark.parametrize(("version", "count"), [("3.4.23", 60), ("3.5.16", 60)])
def test_no_database_that_lost_a_page_of_its_last_commit_passes_with_wrong_content(version, count, tmp_path):
    """`pytest -rP` shows how often each outcome occurred."""
    commits, logged, granted_at = consecutive_commits(version, tmp_path, count + 3)
    true, outcomes, rng = [state_of(each.content) for each in commits], Counter(), random.Random(1)
    del commits[:3]  # a stale root page may lead to one of these, which is an older but true database
    files = LogFiles({SEGMENT: len(logged)}, {}, bytes, lambda _, offset, size: logged[offset : offset + size])
    log_upto = cache(lambda end: wal.read_log([(SEGMENT, logged[:end])]))

    def verdict(content, end):
        return find_database_damage(pages(content), len(content), log_upto(end), files)

    def is_true(content):
        state, leases = state_of(content)
        # etcd 3.4 stores a grant without advancing the applied index, and replays it at the next start.
        replayed = {lease for lease, index in granted_at.items() if index > state[0]}
        return any(state == each and leases >= theirs - replayed for each, theirs in true)

    for number, (before, commit, following) in enumerate(
        zip(commits, commits[1:], [*commits[2:], commits[-1]], strict=False)
    ):
        old, new = before.content.ljust(len(commit.content), b"\0"), commit.content
        written = [at for at in range(2 * PAGE, len(new), PAGE) if old[at : at + PAGE] != new[at : at + PAGE]]
        assert (
            verdict(new, commit.logged)
            == find_database_damage(pages(new), len(new), log_upto(commit.logged), files, thorough=True)
            is None
        )
        # A crash before the meta page is written is no damage, whichever other pages arrived.
        for share in (1, 0.7, 0.4):
            interrupted = bytearray(old)
            for at in (at for at in written if rng.random() < share):
                interrupted[at : at + PAGE] = new[at : at + PAGE]
            assert verdict(interrupted, commit.logged) is None, f"interrupted commit {number}"
        for at in written:
            torn = new[:at] + old[at : at + PAGE] + new[at + PAGE :]
            passes = not verdict(torn, commit.logged) or not verdict(torn, following.logged)
            outcomes["found" if not passes else "harmless" if is_true(torn) else f"wrong at commit {number}"] += 1
    print(dict(outcomes))
    assert outcomes.keys() <= {"found", "harmless"} and outcomes["found"] > count


def with_a_lease(client):
    client.write(0, 3, "first")
    return {"lease": client.ask("lease/grant", {"TTL": 100_000})["ID"]}


def as_user(name):
    def log_in(client):
        permission = {"permType": "READWRITE", "key": b64("/k/"), "range_end": b64("/k0")}
        for each in ("root", "app"):
            client.ask("auth/user/add", {"name": each, "password": "secret"})
            client.ask("auth/role/add", {"name": each})
            client.ask("auth/user/grant", {"user": each, "role": each})
        client.ask("auth/role/grant", {"name": "app", "perm": permission})
        client.ask("auth/enable", {})
        client.headers["Authorization"] = client.ask("auth/authenticate", {"name": name, "password": "secret"})["token"]
        return {}

    return log_in


def denied(client):
    assert "code" in client.ask("kv/put", {"key": b64("/other"), "value": b64("x")}, check=False)


def out_of_space(client):
    client.ask("maintenance/alarm", {"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"})
    denied(client)


@pytest.mark.parametrize(
    "version", ["3.5.16", *(pytest.param(each, marks=pytest.mark.slow) for each in ("3.4.23", "3.7.1"))]
)
@pytest.mark.parametrize(
    ("before", "after"),
    [(with_a_lease, None), (as_user("root"), None), (as_user("app"), denied), (with_a_lease, out_of_space)],
    ids=["lease", "root", "user", "alarm"],
)
def test_the_wal_alone_shows_a_lost_last_write_and_no_rejected_one(version, before, after, tmp_path):
    with Cluster(version, tmp_path, flags=(*FLAGS, "--bcrypt-cost=4")) as cluster:
        cluster.start_all()
        client, member = damage.Client(cluster), cluster.nodes[0].data / "member"
        options = before(client)
        client.write(10, 10, "enough for a page of their own")
        for key in ("/k/kept", "/k/lost"):
            client.ask("kv/put", {"key": b64(key), "value": b64("x"), **options})
        if after is not None:
            after(client)
        cluster.stop(cluster.nodes[0])
    newest = read_meta(pages((member / "snap/db").read_bytes())).txid
    damage.overwrite(member / "snap/db", (newest - 1) % 2 * PAGE, bytes(PAGE))
    assert local.inspect_path(member).damage == ""
    damage.last_leaf_short(member, None)
    assert "lacks the write" in local.inspect_path(member).damage
