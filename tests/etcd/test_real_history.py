"""The replayed history, judged by what a client of real etcd saw, and by etcd itself booting a revision of it."""

import io
import json
import random
import sqlite3
import subprocess
import urllib.error
import urllib.request
from contextlib import suppress

import pytest

from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.salvage import LogFiles, read_unbroken_log
from fleetrecover.history.replay import replay_wal
from fleetrecover.history.rewind import write_snapshot_at_revision
from fleetrecover.util.text import parse_version_numbers
from tests.etcd import binaries
from tests.etcd.cluster import Cluster
from tests.etcd.workload import EVERYTHING, PREFIX, Workload, state_in, text

pytestmark = pytest.mark.lab
VERSIONS = [
    pytest.param("3.4.23", marks=pytest.mark.slow),
    "3.5.16",
    pytest.param("3.6.14", marks=pytest.mark.slow),
    pytest.param("3.7.1", marks=pytest.mark.slow),
]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def poster(node):
    def post(path, body):
        with OPENER.open(f"{node.client}/v3{path}", json.dumps(body).encode(), timeout=30) as answer:
            return json.load(answer)

    return post


def saved(cluster, *flags):
    path = cluster.directory / "snapshot"
    cluster.ctl(*flags, "snapshot", "save", str(path))
    return path


def replayed(cluster, path):
    """Stop the first member. Return the history, and whether it agrees with that member's database."""
    node = cluster.nodes[0]
    cluster.stop(node)
    directory = node.data / "member" / "wal"
    sizes = {each.name: each.stat().st_size for each in directory.glob("*.wal")}
    wal = read_unbroken_log(LogFiles(sizes, {}, lambda name: (directory / name).read_bytes(), None))
    history = KeyHistory(
        sqlite3.connect(":memory:"), io.BytesIO(), snapshot.file_range_reader(io.BytesIO(path.read_bytes())), ""
    )
    replay_wal(history, wal, wal.log.commit, lambda index: None, version=parse_version_numbers(cluster.version))
    read = snapshot.file_range_reader(io.BytesIO((node.data / "member" / "snap" / "db").read_bytes()))
    keys = sorted(each for each in dict(bbolt.iter_key_revisions(read)).items() if each[1])
    same = history.has_exactly_keys(keys, history.last) and history.matches_database(read)
    return history, same and history.last == bbolt.read_db_facts(read).revision


def state_at(history, revision):
    writes = history.keys_with_prefix(PREFIX, revision)
    return {w.key: (history.read_value(w), w.created, w.revision, w.version, w.lease) for w in writes}


def booted(version, history, revision, directory):
    """Return the keys, revision and leases of a real etcd that is restored from one revision of the history."""
    with Cluster(version, directory) as cluster:
        [node], path = cluster.nodes, directory.with_suffix(".db")
        with path.open("w+b") as file:
            write_snapshot_at_revision(history, revision, file)
        tool = binaries.find(version, "etcdctl" if version < "3.6" else "etcdutl")
        flags = [f"--data-dir={node.data}", f"--name={node.name}", f"--initial-cluster={node.name}={node.peer}"]
        argv = [tool, "snapshot", "restore", path, *flags, f"--initial-advertise-peer-urls={node.peer}"]
        subprocess.run(argv, check=True, capture_output=True, env={"ETCDCTL_API": "3"})
        cluster.start_all()
        answer, leases = poster(node)("/kv/range", EVERYTHING), poster(node)("/lease/leases", {})
        Workload(poster(node), urllib.error.HTTPError, 5).run(30)  # bbolt must be able to change our pages
        cluster.ctl("defrag")
        return (
            state_in(answer),
            int(answer["header"]["revision"]),
            {int(each["ID"]) for each in leases.get("leases", ())},
        )


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
def test_the_history_equals_what_a_client_saw_at_each_revision(version, tmp_path):
    with Cluster(version, tmp_path / "live", size=3) as cluster:
        cluster.start_all()
        work = Workload(poster(cluster.nodes[0]), urllib.error.HTTPError, seed=1)
        work.run(100)
        work.compact()
        first = work.revision
        work.run(5)
        path = saved(cluster)
        work.run(200)
        statuses = [cluster.json("endpoint", "status", node=node)[0]["Status"] for node in cluster.nodes]
        leads = [each["leader"] == each["header"]["member_id"] for each in statuses]
        successor = statuses[leads.index(False)]["header"]["member_id"]
        cluster.ctl("move-leader", f"{successor:x}", node=cluster.nodes[leads.index(True)])
        cluster.wait()
        work.run(200)
        work.compact()
        work.run(20)
        history, agrees = replayed(cluster, path)
    assert agrees and history.last == work.revision and first <= history.first <= first + 5
    revisions = range(history.first, history.last + 1)
    assert len(revisions) > 150
    for revision in revisions:
        assert state_at(history, revision) == work.seen[revision], revision
    for revision in (history.first, random.Random(1).choice(revisions), history.last):
        keys, at, leases = booted(version, history, revision, tmp_path / f"at-{revision}")
        assert (keys, at) == (work.seen[revision], revision)
        assert leases >= {each[4] for each in keys.values()} - {0}


@pytest.mark.parametrize("version", VERSIONS)
def test_writes_under_nospace_are_rejected_as_etcd_rejects_them(version, tmp_path):
    nested = {"request_txn": {"success": [{"request_put": {"key": text(PREFIX + b"nested")}}]}}
    with Cluster(version, tmp_path) as cluster:
        cluster.start_all()
        post = poster(cluster.nodes[0])
        work, path = Workload(post, urllib.error.HTTPError, seed=2), saved(cluster)
        work.run(60)
        for action in ("ACTIVATE", "DEACTIVATE"):
            post("/maintenance/alarm", {"action": action, "memberID": 1, "alarm": "NOSPACE"})
            with suppress(urllib.error.HTTPError):  # it depends on the version
                post("/kv/txn", {"success": [nested]})
            work.record()
            work.run(60)
        history, agrees = replayed(cluster, path)
    assert agrees and all(state_at(history, at) == work.seen[at] for at in range(history.first, history.last + 1))


@pytest.mark.parametrize("denied", [False, True])
def test_a_denied_write_makes_the_replay_differ_from_the_member(tmp_path, denied):
    with Cluster("3.5.16", tmp_path, flags=("--election-timeout=500", "--bcrypt-cost=4")) as cluster:
        cluster.start_all()
        path = saved(cluster)
        for words in ("user add root:r", "user add app:a", "user grant-role root root", "auth enable"):
            with suppress(RuntimeError):  # the role is created by `auth enable`
                cluster.ctl(*words.split())
        assert cluster.ctl("put", "/w/anonymous", "1", check=False).returncode
        if denied:
            assert cluster.ctl("--user=app:a", "put", "/w/denied", "1", check=False).returncode
        cluster.ctl("--user=root:r", "put", "/w/root", "1")
        history, agrees = replayed(cluster, path)
    assert agrees is not denied
    assert history.users_changed == 1
