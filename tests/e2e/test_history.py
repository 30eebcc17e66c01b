"""`history`, `undelete` and `snapshot restore --at` on real hosts."""

import shlex
from contextlib import closing

import pytest

from fleetrecover.lab.breaks import BREAKAGES
from fleetrecover.lab.client import EtcdFailed, encode_base64
from tests.e2e.builders import as_installed, document, release, typed, with_binaries
from tests.e2e.snapshots import content, destroy, restored, saved
from tests.etcd.workload import EVERYTHING, Workload, state_in, text
from tests.terminal import commands_in

pytestmark = pytest.mark.lab
SLOW = pytest.mark.slow


def post(lab, path, body):
    with closing(lab.client(60).connect("etcd1")) as connection:
        return connection.request("POST", f"/v3{path}", body)


def with_a_past(lab, tool):
    """A restored cluster, whose WAL therefore needs a snapshot as its base."""
    lab.client().fill("/past/", 50)
    saved(tool, "past")
    restored(tool, lab, "past", "--replace-living")


def test_the_command_that_history_prints_brings_back_deleted_keys(fleet):
    lab, tool = fleet(1)
    client = lab.client()
    keys = client.fill("/app/", 250)
    client.delete("/app/")
    client.put("/later", "stays")
    client.compact()
    typed(tool, lab, document(tool, "history")["next"])
    assert client.read("/", "etcd1") == keys | {"/later": "stays"}


@SLOW
@pytest.mark.parametrize(
    ("runtime", "etcd"),
    [("docker", "3.7.1"), ("systemd", "3.4.23"), ("podman", "3.5.16"), ("k3s", "3.5.16")],
)
def test_deleted_keys_come_back_and_nothing_is_overwritten(fleet, tmp_path, runtime, etcd):
    lab, tool = fleet(3, etcd, runtime=runtime)
    lab.client().fill("/app/", 250)
    if runtime == "docker":
        with_a_past(lab, tool)
    saved(tool, "nightly")
    odd = {b'/app/-a "b"\n\xff\0': bytes(range(256)) * 4096, b"/app/empty": b"", b"/app/secret": b"hunter2-hunter2"}
    for key, value in odd.items():
        post(lab, "/kv/put", {"key": text(key), "value": text(value)})
    post(lab, "/lease/grant", {"ID": 7, "TTL": 3600})
    post(lab, "/kv/put", {"key": encode_base64("/app/leased"), "lease": 7})
    expected = content(lab, "etcd1")
    lab.client().delete("/app/")
    lab.client().put("/app/00000007", "newer")
    lab.client().put("/later", "stays")
    lab.client().compact()
    saved(tool, "too-late")
    now = content(lab, "etcd1")

    history = document(tool, "history")
    assert history["first"]["approximate_time"] is None
    words = shlex.split(history["next"])[2:]
    assert document(tool, "undelete", *words, "--dry-run")["outcome"] == "dry-run" and content(lab, "etcd1") == now
    assert tool.run("undelete", "--prefix", "/app/", "--at", "1m ago", "--yes", lab.name).code == 20
    ran = tool.run("undelete", *words, "--yes", lab.name, "-v", "--log", str(tmp_path / "log"))
    assert ran.code == 10 and "/app/00000007 (overwritten)" in ran.out, ran.err
    del expected[encode_base64("/app/leased")]
    assert content(lab, "etcd3") == expected | now

    assert typed(tool, lab, history["next"], 10)["outcome"] == "nothing"
    post(lab, "/kv/deleterange", {"key": encode_base64("/app/secret")})  # what an interrupted run leaves
    assert typed(tool, lab, history["next"], 10)["created"] == 1
    records = "".join(each.read_text() for each in (*tool.state.rglob("*.jsonl"), tmp_path / "log"))
    assert "/app/secret" in records and "hunter2" not in records + ran.out + ran.err
    assert "/app/secret" in tool.run("report", "--last").out

    [replaced] = typed(tool, lab, history["next"] + " --replace")["replaced"]
    assert content(lab, "etcd3") == now | expected
    typed(tool, lab, f"fleetrecover undelete --prefix {replaced['name']} --at {replaced['revision']} --replace")
    assert lab.client().get("/app/00000007") == "newer"


@SLOW
def test_on_k3s_history_needs_no_etcdctl_and_undelete_brings_it(fleet):
    lab, tool, written = as_installed(fleet, 1, "3.5.16")
    lab.client().delete("/before/")
    lab.client().compact()
    command = document(tool, "history")["next"]
    refused = tool.run(*shlex.split(command)[1:], "--yes", lab.name)
    assert refused.code == 20 and "binaries" in refused.err
    typed(with_binaries(tool, release("3.5.16")), lab, command)
    assert lab.client().read("/before/") == written


@SLOW
def test_undelete_from_before_the_wal_is_refused_unless_a_snapshot_is_named(fleet):
    lab, tool = fleet(1, "3.5.16")
    written = lab.client().fill("/app/", 20)
    saved(tool, "old")
    assert "the history reaches back at least 0.0 h, to snapshot old" in tool.run("check", "-v").out
    before = lab.client().revision()
    lab.client().delete("/app/")
    lab.client().compact()
    saved(tool, "emptied")
    restored(tool, lab, "emptied", "--replace-living")
    assert "starts a new one" in tool.run("check", "-v").out
    lab.client().fill("/live/", 5)
    lab.client().delete("/live/")

    history = document(tool, "history")
    assert (history["snapshot"], history["member"]) == (None, "etcd1") and history["first"]["revision"] > before
    assert typed(tool, lab, history["next"])["created"] == 5
    refused = tool.run("undelete", "--prefix", "/app/", "--at", str(before), "--yes", lab.name)
    assert (
        refused.code == 20 and f"revision {history['first']['revision']} to" in refused.err and "--from" in refused.err
    )
    assert document(tool, "undelete", "--prefix", "/app/", "--from", "old", "--yes", lab.name)["created"] == 20
    assert lab.client().read("/app/") == written


@SLOW
@pytest.mark.parametrize(("etcd", "restores"), [("3.5.16", 1), ("3.4.23", 3), ("3.7.1", 3)])
def test_a_restore_to_a_revision_gives_what_a_client_saw_then(fleet, etcd, restores):
    lab, tool = fleet(1, etcd)
    work = Workload(lambda path, body: post(lab, path, body), EtcdFailed, seed=3)
    work.run(30)
    saved(tool, "nightly")
    first = work.revision
    work.run(80)
    work.compact()
    for number, at in enumerate((work.revision - 1, (first + work.revision) // 2, first)[:restores]):
        if number == 1:
            lab.shell("etcd1", "docker stop etcd")  # the WAL of a stopped member serves too
        restored(tool, lab, "nightly", "--at", str(at), "--replace-living")
        assert state_in(post(lab, "/kv/range", EVERYTHING)) == work.seen[at]
        assert lab.client().revision() > work.revision
        if number < restores - 1:
            undone = tool.run("undo", "--last", "--yes", lab.name, "--accept-loss", "unknown")
            assert undone.code == 0, undone.err
    destroy(lab)
    refused = tool.run("snapshot", "restore", "nightly", "--at", str(first + 1), "--yes", lab.name)
    assert refused.code == 20 and "cannot be reached" in refused.err


@SLOW
def test_the_lab_offers_a_deletion_to_practise_on(fleet):
    lab, tool = fleet(1, "3.5.16")
    BREAKAGES["delete"](lab, "etcd1")
    assert typed(tool, lab, document(tool, "history")["next"])["created"] == lab.client().count("/shop/") == 100


@SLOW
def test_check_suggests_a_shorter_interval_once_the_wal_has_been_purged(fleet):
    lab, tool = fleet(1, "3.5.16")
    lab.client().fill("/app/", 20)
    saved(tool, "old")
    before = lab.client().revision()
    lab.client().delete("/app/")
    for _ in range(70):
        lab.client().put("/filler", "x" * 1_000_000)
    lab.client().compact()
    lab.shell("etcd1", "rm /var/lib/etcd/member/wal/0000000000000000-*.wal")  # as etcd's purge does
    assert "snapshot schedule --every 5m" in tool.run("check", "-v").out
    refused = tool.run("undelete", "--prefix", "/app/", "--at", str(before), "--yes", lab.name)
    assert refused.code == 20 and "old does not pair with the WAL" in refused.err
    assert typed(tool, lab, commands_in(refused.err)[-1])["created"] == 20
    saved(tool, "new")
    assert "to snapshot new" in tool.run("check", "-v").out
