"""The revision bump against real etcd on loopback: the patch, the copy without quorum, and the hash of the keys."""

import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from fleetrecover.cluster.bumps import BUMP
from fleetrecover.errors import FormatError
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.bump import plan_revision_bump
from fleetrecover.etcd.local import inspect_path
from fleetrecover.etcd.pages import run_read_plan
from fleetrecover.etcd.seed import MARGIN, Seed
from fleetrecover.lab.system import wait_until
from fleetrecover.model import Result, Script
from fleetrecover.shell.bump import KeyDigest, hash_unleased_keys, patch_database
from fleetrecover.shell.etcdctl import KEYS_PER_PAGE, Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import join
from tests.etcd import binaries
from tests.etcd.cluster import Cluster, Node
from tests.etcd.reseeding import read, seed_from

pytestmark = [pytest.mark.lab, pytest.mark.slow]

VERSIONS = ("3.2.21", *binaries.VERSIONS, *binaries.BUILT)
FAST = ("--heartbeat-interval=50", "--election-timeout=500")


@dataclass
class Local:
    version: str
    has_login: bool = False
    stretch: float = 1.0

    def exec(self, _name, environment, words, *, stdin=False):
        given = (f"{key}={value}" for key, value in environment if value)
        return ("env", *given, str(binaries.find(self.version, words[0])), *words[1:])

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        return join(["exec", *self.exec(name, environment, words)])


def keys_of(
    cluster: Cluster, node: Node, page: int = KEYS_PER_PAGE, shell: Sequence[str] = ("sh",), **how: bool | int
) -> KeyDigest:
    probe = hash_unleased_keys(Etcdctl(Local(cluster.version), "etcd", node.client), page, **how)
    done = subprocess.run([*shell, "-c", probe.command.script], capture_output=True, check=False)
    return probe.parse(Result(probe.command, done.returncode, done.stdout, done.stderr))


def revision_of(cluster: Cluster, node: Node) -> int:
    return int(cluster.json("get", "none", node=node)["header"]["revision"])


def bump(data: Path) -> int:
    """Patch a stopped member's database with the script that a node runs. Returns the new revision."""
    target = inspect_path(data).db.revision + BUMP
    with (data / "member/snap/db").open("rb") as file:
        patches = run_read_plan(plan_revision_bump("db", target), snapshot.file_range_reader(file))
    action = patch_database(RunPaths(str(data.parent.parent), data.parent.name), data.name, patches)
    subprocess.run(["sh", "-c", action.command.script], check=True)
    return target


@pytest.mark.parametrize("version", VERSIONS)
def test_a_bumped_cluster_has_its_keys_cancels_old_watches_and_takes_a_new_member(version: str, tmp_path: Path) -> None:
    with Cluster(version, tmp_path, size=2, flags=FAST) as cluster:
        cluster.start_all()
        first, second = cluster.nodes
        for number in range(5):
            cluster.ctl("put", f"key{number % 3}", f"value{number}")
        cluster.ctl("del", "key0")
        before, own = keys_of(cluster, first), revision_of(cluster, first)
        cluster.kill_all()
        ids = [read(node.data).node_id for node in cluster.nodes]
        source, log = tmp_path / "source", read(first.data)
        assert not log.snap_name

        # Without its peer the member has no quorum, and only applies its log.
        first.data.rename(tmp_path / "original")
        seed_from(tmp_path / "original", first.data, replace(Seed.from_log(log, ids[0], MARGIN), padding=2, cut=True))
        cluster.start(first, "--snapshot-count=1")
        wait_until(lambda: read(first.data).snapshot.index > log.last.index, "a snapshot of the whole log")
        cluster.stop(first, signal.SIGKILL)
        first.data.rename(source)
        assert bump(source) == own + BUMP
        assert not set(read(source).segments) & set(log.segments)

        for node, member in zip(cluster.nodes, ids, strict=True):
            seed_from(source, node.data, Seed.from_log(read(source), member, 2 * MARGIN))
        cluster.start_all()
        for node in cluster.nodes:
            assert (revision_of(cluster, node), keys_of(cluster, node)) == (own + BUMP, before)
        watch = cluster.ctl("watch", "--prefix", "key", f"--rev={own + 200}", check=False)
        assert "watch is canceled by the server" in watch.stderr  # without a bump it would wait in silence

        cluster.ctl("put", "after", "x")
        third = cluster.new_node("n3")
        wait_until(
            lambda: cluster.ctl("member", "add", "n3", f"--peer-urls={third.peer}", check=False).returncode == 0,
            "etcd to accept a member",
        )
        cluster.start(third, state="existing")
        cluster.wait()
        assert (revision_of(cluster, third), keys_of(cluster, third)) == (own + BUMP + 1, keys_of(cluster, second))

        cluster.ctl("compact", str(own + BUMP + 1), "--physical")
        cluster.kill_all()
        cluster.start_all()
        assert {revision_of(cluster, node) for node in cluster.nodes} == {own + BUMP + 1}
        assert keys_of(cluster, first).keys == before.keys + 1


def test_a_database_that_was_compacted_or_bumped_before_is_bumped_again(tmp_path: Path) -> None:
    with Cluster("3.5.16", tmp_path, size=1, flags=FAST) as cluster:
        cluster.start_all()
        [node] = cluster.nodes
        cluster.ctl("put", "key", "value")
        cluster.ctl("compact", "2", "--physical")
        cluster.stop(node)
        assert [bump(node.data), bump(node.data)] == [2 + BUMP, 2 + 2 * BUMP]
        cluster.start_all()
        assert cluster.json("put", "key", "new")["header"]["revision"] == 3 + 2 * BUMP


@pytest.mark.parametrize("shell", [("sh",), ("busybox", "sh")])
def test_the_hash_covers_values_and_revisions_but_not_leased_keys_or_page_ends(shell, tmp_path: Path) -> None:
    with Cluster("3.5.16", tmp_path, size=1, flags=FAST) as cluster:
        cluster.start_all()
        [node] = cluster.nodes
        assert keys_of(cluster, node, shell=shell).keys == 0
        for number in range(5):
            cluster.ctl("put", f"key{number}", "value")
        before = keys_of(cluster, node, shell=shell)
        assert before.keys == 5
        cluster.ctl("put", "key1a", "x", f"--lease={cluster.ctl('lease', 'grant', '600').stdout.split()[1]}")
        assert {keys_of(cluster, node, page, shell) for page in (1, 2, 3, 500)} == {before}
        cluster.ctl("put", "key4", "value")
        assert keys_of(cluster, node, shell=shell).sha256 != before.sha256
        cluster.ctl("user", "add", "root:secret")
        cluster.ctl("auth", "enable")
        with pytest.raises(FormatError, match="the keys could not be read"):
            keys_of(cluster, node, shell=shell)


@pytest.mark.parametrize("version", ["3.5.16", "3.7.1"])
def test_a_lease_that_expires_does_not_change_the_hash_without_values(version: str, tmp_path: Path) -> None:
    with Cluster(version, tmp_path, size=1, flags=FAST) as cluster:
        cluster.start_all()
        [node], how = cluster.nodes, {"values": False, "from_index": version == "3.7.1"}
        for number in range(5):
            cluster.ctl("put", f"key{number}", f"value{9 - number}")
        lease = cluster.ctl("lease", "grant", "600").stdout.split()[1]
        cluster.ctl("put", "key1a", "x", f"--lease={lease}")
        before = keys_of(cluster, node, **how)
        assert before.keys == 5
        assert {keys_of(cluster, node, page, **how) for page in (1, 2, 3)} == {before}
        cluster.ctl("lease", "revoke", lease)
        assert keys_of(cluster, node, pages=3, **how) == before
        cluster.ctl("put", "key0", "value9")
        assert keys_of(cluster, node, **how).sha256 != before.sha256
