"""The hash of the keys, for an etcd without `hashkv`: the script that a node runs, against real etcd 3.2 on loopback."""

import base64
import json
import subprocess
import urllib.request
from collections.abc import Iterator, Sequence

import pytest

from fleetrecover.etcd.etcdctl import OF_KEYS, HashKV
from fleetrecover.model import Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.syntax import join
from fleetrecover.survey.hashes import COMPACTED, FUTURE
from tests.etcd import binaries
from tests.etcd.cluster import Cluster, Node

pytestmark = pytest.mark.lab

VERSION = "3.2.21"
ODD_KEYS = [b"\0", b"-w", b"a b'\"$(x)%s\\n", b"line\n", b"line\n\n", b"\xff\xfe", *(b"nul\0%d" % n for n in range(7))]


class OnThisMachine:
    """Runs etcdctl directly."""

    has_login = False
    stretch = 1.0

    def exec(self, _name, environment, words, *, stdin=False):
        given = (f"{key}={value}" for key, value in environment if value)
        return ("env", *given, str(binaries.find(VERSION, words[0])), *words[1:])

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        return join(["exec", *self.exec(name, environment, words)])


def ctl(node: Node) -> Etcdctl:
    return Etcdctl(OnThisMachine(), "etcd", node.client)


def run(probe: Probe[HashKV], shell: Sequence[str] = ("sh",)) -> Result:
    done = subprocess.run([*shell, "-c", probe.command.script], capture_output=True, check=False)
    return Result(probe.command, done.returncode, done.stdout, done.stderr)


def hashed(probe: Probe[HashKV], shell: Sequence[str] = ("sh",)) -> HashKV:
    result = run(probe, shell)
    assert result.ok, result.error_text
    return probe.parse(result)


def put(node: Node, key: bytes, value: bytes) -> int:
    """Through the gateway, which takes any key; returns the revision."""
    body = json.dumps({"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()})
    with urllib.request.urlopen(f"{node.client}/v3alpha/kv/put", body.encode(), timeout=20) as answer:
        return int(json.load(answer)["header"]["revision"])


@pytest.fixture
def pair(tmp_path) -> Iterator[Cluster]:
    with Cluster(VERSION, tmp_path, size=2) as cluster:
        cluster.start_all()
        yield cluster


def test_members_agree_and_an_old_revision_keeps_its_hash(pair: Cluster) -> None:
    first, second = pair.nodes
    empty = hashed(ctl(first).hashkv(0))
    assert (empty.header.revision, empty.compact_revision) == (1, OF_KEYS)
    revision = put(first, b"/secret", b"hunter2")
    then = hashed(ctl(first).hashkv(0))
    assert then.header.revision == revision
    assert then.hash != empty.hash
    put(first, b"/secret", b"other")
    pair.wait()
    assert hashed(ctl(second).hashkv(revision)).hash == then.hash
    assert hashed(ctl(second).hashkv(0)).hash == hashed(ctl(first).hashkv(0)).hash != then.hash
    answer = run(ctl(first).hashkv(revision))
    assert answer.error_text == "", "nothing but the hash leaves the node"
    assert len(answer.text) < 100, "nothing but the hash leaves the node"


@pytest.mark.slow
@pytest.mark.parametrize(
    "shell", [("busybox", "sh"), *(pytest.param((each,), marks=pytest.mark.slow) for each in ("sh", "bash"))]
)
def test_every_key_counts_on_whichever_page_it_is(pair: Cluster, shell: Sequence[str]) -> None:
    node = pair.nodes[0]
    for key in ODD_KEYS:
        put(node, key, b"")
    seen = {hashed(ctl(node).hash_keys(0, page=2), shell).hash}
    for key in ODD_KEYS:
        put(node, key, b"changed")
        seen.add(hashed(ctl(node).hash_keys(0, page=2), shell).hash)
    assert len(seen) == len(ODD_KEYS) + 1


def test_a_revision_that_cannot_be_read_gives_etcds_error_and_no_hash(pair: Cluster) -> None:
    node = pair.nodes[0]
    old, new = put(node, b"k", b"1"), put(node, b"k", b"2")
    pair.ctl("compact", str(new))
    for revision, error in ((old, COMPACTED), (new + 1, FUTURE)):
        result = run(ctl(node).hashkv(revision))
        assert (result.ok, result.text) == (False, "")
        assert error in result.error_text
    assert hashed(ctl(node).hashkv(new)).hash == hashed(ctl(node).hashkv(0)).hash
