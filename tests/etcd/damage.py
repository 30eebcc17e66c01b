"""A real member's data directory with a past, and the ways in which a power cut damages it."""

import base64
import http.client
import json
import os
import shutil
import struct
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path

from fleetrecover.cluster.bumps import BUMP
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.bump import plan_revision_bump
from fleetrecover.etcd.frames import ENTRY, FRAME, record_span
from fleetrecover.etcd.pages import LEAF, fnv64a, read_meta, run_read_plan
from fleetrecover.etcd.seed import MARGIN, Seed
from fleetrecover.lab.rke import parse_version_tuple
from tests.etcd import binaries
from tests.etcd.cluster import Cluster
from tests.etcd.reseeding import read, seed_from

PAGE = 4096
FLAGS = ("--heartbeat-interval=10", "--election-timeout=100", "--snapshot-count=40")
COMMITS = 21
HISTORIES = ("plain", "restored", "bumped", "upgraded")
OLDER = {"3.4.23": "3.3.25", "3.5.16": "3.4.23", "3.7.1": "3.6.14"}


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Client:
    """etcd's JSON gateway on loopback."""

    def __init__(self, cluster):
        self.prefix = {(3, 2): "/v3alpha", (3, 3): "/v3beta"}.get(parse_version_tuple(cluster.version)[:2], "/v3")
        self.port, self.headers = cluster.nodes[0].client_port, {}

    def ask(self, path, body, *, check=True):
        link = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        try:
            link.request("POST", f"{self.prefix}/{path}", json.dumps(body), self.headers)
            reply = link.getresponse()
            answer = json.loads(reply.read())
        finally:
            link.close()
        assert reply.status == 200 or not check, answer
        return answer

    def write(self, first, count, tag):
        """Write ten keys to a transaction; a tag of None deletes them."""
        for start in range(first, first + count, 10):
            keys = [b64(f"/k/{number:05}") for number in range(start, min(start + 10, first + count))]
            puts = [{"request_put": {"key": key, "value": b64(f"{tag}".ljust(600, "."))}} for key in keys]
            self.ask("kv/txn", {"success": puts if tag else [{"request_delete_range": {"key": key}} for key in keys]})

    def update(self, number, tag):
        """Update one key as kube-apiserver does: only if its mod revision is the one that was read."""
        key = b64(f"/k/{number:05}")
        [row] = self.ask("kv/range", {"key": key})["kvs"]
        same = {"key": key, "target": "MOD", "mod_revision": row["mod_revision"]}
        put = {"request_put": {"key": key, "value": b64(tag.ljust(600, "."))}}
        body = {"compare": [same], "success": [put], "failure": [{"request_range": {"key": key}}]}
        assert self.ask("kv/txn", body)["succeeded"]

    def state(self):
        """Return the revision, and every key with its value, revisions, version and lease."""
        answer = self.ask("kv/range", {"key": b64("/k/"), "range_end": b64("/k0")})
        return int(answer["header"]["revision"]), {row["key"]: row for row in answer.get("kvs", [])}


@dataclass
class Past:
    """`data` is the directory as SIGKILL left it, and `commits` are copies of its database at the last commits, oldest first."""

    version: str
    data: Path
    backup: Path
    behind: Path
    state: tuple
    commits: list[Path] = field(default_factory=list)
    origin: Path | None = None  # the snapshot that it was restored from


def facts_of(path):
    with path.open("rb") as file:
        return bbolt.read_db_facts(snapshot.file_range_reader(file))


def restore(cluster, file):
    """Replace the stopped member's data as `snapshot restore` does, under a new member id."""
    [node] = cluster.nodes
    shutil.rmtree(node.data, ignore_errors=True)
    tool = binaries.find(cluster.version, "etcdutl" if cluster.version >= "3.6" else "etcdctl")
    identity = [f"--name={node.name}", f"--initial-cluster={node.name}={node.peer}", "--initial-cluster-token=restored"]
    argv = [tool, "snapshot", "restore", file, f"--data-dir={node.data}", f"--initial-advertise-peer-urls={node.peer}"]
    subprocess.run([*argv, *identity], env={"ETCDCTL_API": "3"}, check=True, capture_output=True)


def bump(data, by=BUMP):
    database = data / "member/snap/db"
    with database.open("rb") as file:
        patches = run_read_plan(
            plan_revision_bump("db", facts_of(database).revision + by), snapshot.file_range_reader(file)
        )
    for patch in patches:
        overwrite(database, patch.offset, patch.data)


def earlier_life(cluster, history):
    """Leave the member stopped after a restore or a recovery with a bump. An `upgraded` one was restored on the older etcd."""
    version, [node], origin = cluster.version, cluster.nodes, cluster.directory / "origin.db"
    cluster.version = OLDER[version] if history == "upgraded" else version
    cluster.start_all()
    Client(cluster).write(3000, 500, "old")
    cluster.ctl("snapshot", "save", str(origin))
    cluster.stop(node)
    if history == "bumped":
        before, log = node.data.rename(cluster.directory / "before"), read(cluster.directory / "before")
        seed_from(before, node.data, Seed.from_log(log, log.node_id, log.hard_state.term + MARGIN))
        bump(node.data)
    else:
        restore(cluster, origin)
    if history == "upgraded":
        cluster.start_all()
        Client(cluster).write(3000, 500, "older etcd")
        cluster.stop(node)
    cluster.version = version
    return origin if history != "bumped" else None


def live(version, directory, *, aged=True, tag="a", history="plain"):
    """Run one member through writes, deletions, a lease, a compaction and a backup. An `aged` WAL has lost its first segment."""
    with Cluster(version, directory, flags=FLAGS) as cluster:
        origin = earlier_life(cluster, history) if history != "plain" else None
        cluster.start_all()
        client, data = Client(cluster), cluster.nodes[0].data

        def committed(name):
            revision, database = (
                client.ask("kv/range", {"key": b64("x")})["header"]["revision"],
                data / "member/snap/db",
            )
            while facts_of(database).revision < int(revision):
                time.sleep(0.02)
            (directory / name).write_bytes(database.read_bytes()[: facts_of(database).size])
            return directory / name

        client.write(0, 600, f"{tag}1")
        while aged and len(list((data / "member/wal").glob("*.wal"))) < 2:
            client.ask("kv/deleterange", {"key": b64("~" * 1_400_000)})
        client.write(0, 200, f"{tag}2")
        client.write(200, 50, None)
        client.ask("kv/compaction", {"revision": client.state()[0], "physical": True})
        lease = client.ask("lease/grant", {"TTL": 100_000})["ID"]
        client.ask("kv/put", {"key": b64("/k/leased"), "value": b64(tag), "lease": lease})
        client.write(600, 300, f"{tag}3")
        behind = committed("behind.db")
        cluster.ctl("snapshot", "save", str(directory / "backup.db"))
        client.write(900, 500, f"{tag}4")
        commits = []
        for number in range(COMMITS):
            client.update(300 + number, f"{tag}5")
            commits.append(committed(f"commit-{number}.db"))
        state = client.state()
    if aged:
        min((data / "member/wal").glob("*.wal")).unlink()
    for spare in (data / "member/wal").glob("*.tmp"):
        spare.unlink()
    return Past(version, data, directory / "backup.db", behind, state, commits, origin)


def copy_of(past, target):
    """Return the `member` directory of a new copy."""
    target.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", "--sparse=always", past.data, target], check=True)
    return target / "member"


# --- the database ---


def overwrite(path, offset, data):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def key_pages(path):
    """Return (page id, whether it is a leaf) for the bucket `key`, in the order of its revisions."""
    content = path.read_bytes()
    with path.open("rb") as file:
        root = read_meta(snapshot.file_range_reader(file)).root * PAGE

    def elements(at):
        return range(at + 16, at + 16 + 16 * struct.unpack_from("<H", content, at + 10)[0], 16)

    def below(page):
        leaf = content[page * PAGE + 8] == LEAF
        yield page, leaf
        for at in () if leaf else elements(page * PAGE):
            yield from below(struct.unpack_from("<Q", content, at + 8)[0])

    for at in elements(root):
        _, start, size, _ = struct.unpack_from("<IIII", content, at)
        if content[at + start : at + start + size] == b"key":
            return list(below(struct.unpack_from("<Q", content, at + start + size)[0]))
    raise AssertionError("there is no bucket `key`")


def leaves(member):
    return [page for page, leaf in key_pages(member / "snap/db") if leaf]


def stale_page(member, page, older):
    overwrite(member / "snap/db", page * PAGE, older.read_bytes()[page * PAGE :][:PAGE].ljust(PAGE, b"\0"))


def last_commit_torn(member, past):
    stale_page(member, leaves(member)[-1], past.commits[-2])


def last_leaf_short(member, _past):
    """The last leaf is as it was one write earlier: the tree is valid and has no gap, but lacks its last revision."""
    path, page = member / "snap/db", leaves(member)[-1]
    count = struct.unpack_from("<H", path.read_bytes(), page * PAGE + 10)[0]
    overwrite(path, page * PAGE + 10, struct.pack("<H", count - 1))


def middle_leaf_short(member, _past):
    """A leaf above the compaction is a valid, older version of itself."""
    overwrite(member / "snap/db", leaves(member)[-3] * PAGE + 10, struct.pack("<H", 1))


def old_leaf_zeroed(member, _past):
    overwrite(member / "snap/db", leaves(member)[30] * PAGE, bytes(PAGE))


def old_leaf_moved_to_the_end(member, _past, number=30):
    """No damage: the same tree, with an old leaf on a new last page, as after many rewrites."""
    path, leaf = member / "snap/db", leaves(member)[number]
    content, end = path.read_bytes(), facts_of(path).size // PAGE
    overwrite(path, end * PAGE, struct.pack("<Q", end) + content[leaf * PAGE + 8 : (leaf + 1) * PAGE])
    for page in (page * PAGE for page, is_leaf in key_pages(path) if not is_leaf):
        for at in range(page + 24, page + 24 + 16 * content[page + 10], 16):
            if content[at : at + 8] == struct.pack("<Q", leaf):
                overwrite(path, at, struct.pack("<Q", end))
    for at in (16, PAGE + 16):
        meta = content[at : at + 40] + struct.pack("<Q", end + 1) + content[at + 48 : at + 56]
        overwrite(path, at, meta + struct.pack("<Q", fnv64a(meta)))


def freelist_zeroed(member, _past):
    """The list of free pages keeps its header. Only etcd 3.2 stores one."""
    content = (member / "snap/db").read_bytes()
    at = read_meta(lambda ranges: [content[offset : offset + size] for offset, size in ranges]).freelist * PAGE
    count = struct.unpack_from("<H", content, at + 10)[0]
    assert count
    overwrite(member / "snap/db", at + 16, bytes(8 * count))


def metas_zeroed(member, _past):
    overwrite(member / "snap/db", 0, bytes(2 * PAGE))


def behind_snap(member, past):
    shutil.copyfile(past.behind, member / "snap/db")


def slightly_behind(member, past):
    shutil.copyfile(past.commits[0], member / "snap/db")


def database_deleted(member, _past):
    (member / "snap/db").unlink()


def database_truncated(member, _past):
    os.truncate(member / "snap/db", facts_of(member / "snap/db").size // 2)


def database_emptied(member, _past):
    (member / "snap/db").write_bytes(b"")


# --- the WAL and the .snap files ---


def last_segment(member):
    return max((member / "wal").glob("*.wal"))


def entry_frames(member):
    """Return the offset of each entry in the last segment."""
    content, offset, found = last_segment(member).read_bytes(), 0, []
    while frame := FRAME.unpack_from(content, offset)[0]:
        found += [offset] if content[offset + 9] == ENTRY else []
        offset = record_span(frame, offset)[2]
    return found


def wrong_bytes_in_wal(member, _past):
    overwrite(last_segment(member), entry_frames(member)[-10] + 200, b"\x55" * 64)


def wal_deleted(member, _past):
    shutil.rmtree(member / "wal")


def snaps_emptied(member, _past):
    for snap in (member / "snap").glob("*.snap"):
        snap.write_bytes(b"")


def newest_snap_emptied(member, _past):
    max((member / "snap").glob("*.snap")).write_bytes(b"")
