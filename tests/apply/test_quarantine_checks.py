"""What the driver checks before it believes: the quarantine's answers, the raised commit, whose a peer URL is."""

import gzip
import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.apply import bump, reset
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.isolation import await_revision_and_hash
from fleetrecover.apply.seed_source import BootResult
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.records.journal import Journal
from fleetrecover.shell import probes
from fleetrecover.shell.paths import RunPaths
from tests.apply.builders import hashed, members, quarantine_answers, status
from tests.etcd.builders import REVOKE, written
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver
from tests.fakes.logs import log
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport, failed

PATHS = RunPaths("/d.fleetrecover", "r1")
ISOLATED = s.ResetInIsolation("etcd1", PATHS, "/d", ContainerSpec("img"), "quarantine", 1, 40)


def driver(tmp_path: Path, hosts: dict[str, Any], nodes: tuple[Any, ...] = ()) -> Driver:
    found = nodes or (surveys.node(1),)
    journal = Journal(tmp_path / "state" / "prod" / "r1.jsonl", "r1")
    return recovery_driver(surveys.survey(*found), FakeTransport(hosts), "t", journal, Silent(), lambda _: None)  # type: ignore[arg-type]


def test_an_isolated_etcd_yields_its_revision_hash_and_ids_as_proof(tmp_path: Path) -> None:
    proof = await_revision_and_hash(driver(tmp_path, {"etcd1": quarantine_answers()}), ISOLATED)
    assert (proof.revision, proof.hash, proof.member_id, proof.cluster_id) == (41, 7, 1, 9)


@pytest.mark.parametrize(
    ("more", "said"),
    [
        ({"endpoint-status": status(revision=39)}, "the revision is 39; its database was at 40 before"),
        ({"member-list": members(m1="https://a:1", m2="https://b:1")}, "the members are 1, 2; expected only 1"),
        ({"member-list": members(m2="https://b:1")}, "the members are 2; expected only 1"),
        ({"endpoint-status": status(member=2)}, "expected only 1"),
    ],
)
def test_an_isolated_etcd_with_a_lower_revision_or_other_members_fails_the_proof(
    tmp_path: Path, more: dict[str, Any], said: str
) -> None:
    with pytest.raises(CommandFailed, match=said):
        await_revision_and_hash(
            driver(
                tmp_path, {"etcd1": quarantine_answers(**{key.replace("_", "-"): value for key, value in more.items()})}
            ),
            ISOLATED,
        )


@pytest.mark.parametrize(
    ("ended", "least", "compacted", "proven"),
    [(0, 30, 41, (41, 7)), (2, 30, 38, (39, 7)), (2, 30, 39, (39, 0)), (2, 40, 0, (40, 7)), (50, 0, 0, (1, 7))],
)
def test_lease_expiries_in_the_copy_are_excluded_from_the_proof(
    tmp_path: Path, ended: int, least: int, compacted: int, proven: tuple[int, int]
) -> None:
    said = quarantine_answers(
        ranges=gzip.compress(written(b"", *[REVOKE] * ended)).hex().encode(), hashkv=hashed(compacted)
    )
    copy = BootResult(59 - ended, probes.read_byte_ranges("/booted.wal", [(0, 1 << 16)]))
    proof = await_revision_and_hash(driver(tmp_path, {"etcd1": said}), replace(ISOLATED, min_revision=least), copy)
    assert (proof.revision, proof.hash) == proven


def test_an_isolated_etcd_at_exactly_the_expected_revision_passes(tmp_path: Path) -> None:
    more = {"endpoint-status": status(revision=40)}
    assert await_revision_and_hash(driver(tmp_path, {"etcd1": quarantine_answers() | more}), ISOLATED).revision == 40


@pytest.mark.parametrize(
    ("runs", "commit", "good"), [([(3, 60)], 60, True), ([(3, 60)], 59, False), ([(3, 59)], 59, False)]
)
def test_the_advanced_commit_index_is_verified_by_reading_it_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, runs: list[tuple[int, int]], commit: int, good: bool
) -> None:
    monkeypatch.setattr(reset, "read_remote_log", lambda *_: log(1, runs, commit=commit))
    step = s.RaiseCommit("etcd1", PATHS, "/d", None, 3, 60)
    hosts = {"etcd1": {"member-files": b"", "rename": b"", "*": b""}}
    work = driver(tmp_path, hosts)
    if good:
        assert work.call_step_handler(step) == "commit 60"
        return
    with pytest.raises(CommandFailed, match="expected term 3, index and commit 60"):
        work.call_step_handler(step)


@pytest.mark.parametrize(
    ("version", "keys", "stopped_at", "patches", "boots"),
    [
        pytest.param("3.5.16", 3, 41, 1, 0, id="hashed"),
        pytest.param("3.5.16", 0, 41, 0, 0, id="no key"),
        pytest.param("3.5.16", 3, 42, 0, 1, id="a lease expired after the hash"),
    ],
)
def test_a_copy_is_bumped_without_a_second_boot_only_if_its_hash_will_hold(
    tmp_path, monkeypatch, version, keys, stopped_at, patches, boots
):
    patched, booted = [], []
    monkeypatch.setattr(
        bump, "_read_copy_database", lambda *_: SimpleNamespace(facts=SimpleNamespace(revision=stopped_at))
    )
    monkeypatch.setattr(bump, "_patch_database_revision", lambda *arguments: patched.append(arguments))
    said = {
        "endpoint-status": status().replace(b"3.4.23", version.encode()),
        "key-count": json.dumps({"header": {"revision": 41}, "count": keys}).encode(),
        "hashkv": hashed(41),
        "*": b"",
    }
    step = replace(ISOLATED, bump=1000, boots_once=True)
    proof = bump.hash_keys_and_bump(
        driver(tmp_path, {"etcd1": quarantine_answers(**said)}), step, lambda: booted.append(1)
    )
    assert (len(patched), len(booted)) == (patches, boots)
    assert (proof and (proof.served_revision, proof.compact_revision, proof.hash)) == (
        (1041, 1041, 7) if patches else None
    )


@pytest.mark.parametrize("stopped_at", [40, 41, 42])
def test_an_older_etcd_lists_its_keys_instead_and_must_have_saved_them(tmp_path, monkeypatch, stopped_at):
    patched = []
    monkeypatch.setattr(
        bump, "_read_copy_database", lambda *_: SimpleNamespace(facts=SimpleNamespace(revision=stopped_at))
    )
    monkeypatch.setattr(bump, "_patch_database_revision", lambda *arguments: patched.append(arguments))
    said = {"bump-content": b"keys 3\n" + b"0" * 11 + b"7" * 53 + b"\n", "*": b""}
    work, step = driver(tmp_path, {"etcd1": quarantine_answers(**said)}), replace(ISOLATED, bump=1000, boots_once=True)
    if stopped_at < 41:
        with pytest.raises(CommandFailed, match="before it had saved revision 41"):
            bump.hash_keys_and_bump(work, step, pytest.fail)
    else:
        proof = bump.hash_keys_and_bump(work, step, pytest.fail)
        assert (proof.served_revision, proof.compact_revision, proof.hash) == (
            1000 + stopped_at,
            bump.commands.OF_LISTING,
            7,
        )
    assert len(patched) == (stopped_at >= 41)


# --- members ---


ADD = s.AddMember("etcd2", PATHS, "/d", "etcd1", "n2", ("https://10.0.0.2:2380",), learner=True)
BOTH = (surveys.node(1, log(1, [(3, 60)]), status=surveys.status(1, healthy=True, leader=1)), surveys.node(2))


def test_a_member_that_runs_elsewhere_is_never_taken_for_the_one_to_be_added(tmp_path: Path) -> None:
    """A survivor whose peer URL was another host's: "already a member" was itself, and the join failed for ever."""
    listed = members(m1="https://10.0.0.2:2380")
    with pytest.raises(CommandFailed, match="belongs to member 1, which runs on etcd1"):
        driver(tmp_path, {"etcd1": {"member-list": listed}}, BOTH).call_step_handler(ADD)
    listed = members(m1="https://10.0.0.1:2380", m5="https://10.0.0.2:2380")
    assert driver(tmp_path, {"etcd1": {"member-list": listed}}, BOTH).call_step_handler(ADD) == "already a member (5)"
    itself = (BOTH[0], surveys.node(2, log(5, [(3, 60)])))
    assert driver(tmp_path, {"etcd1": {"member-list": listed}}, itself).call_step_handler(ADD) == "already a member (5)"


UPDATE = s.UpdateMember("etcd1", PATHS, "/d", "etcd1", 1, "etcd1", ("https://10.0.0.1:2380",))


def test_a_peer_url_is_changed_once_and_again_only_while_etcd_is_not_ready(tmp_path: Path) -> None:
    wrong, right = members(m1="https://10.0.0.2:2380"), members(m1="https://10.0.0.1:2380")
    work = driver(tmp_path, {"etcd1": {"member-list": right}}, BOTH)
    assert str(work.call_step_handler(UPDATE)).endswith("already")
    hosts = {"etcd1": {"member-list": wrong, "member-update": [failed(1, "etcdserver: unhealthy cluster"), b""]}}
    work = driver(tmp_path, hosts, BOTH)
    work.call_step_handler(UPDATE)
    assert [each for each in work.transport.names() if each == "member-update"] == ["member-update"] * 2  # type: ignore[attr-defined]
    script = next(a.command.script for a in work.transport.asked if a.name == "member-update")  # type: ignore[attr-defined]
    assert "member update 1 --peer-urls=https://10.0.0.1:2380" in script
    work = driver(
        tmp_path, {"etcd1": {"member-list": wrong, "member-update": failed(1, "Peer URLs already exists")}}, BOTH
    )
    with pytest.raises(CommandFailed, match="already exists"):
        work.call_step_handler(UPDATE)


# --- who cannot elect ---


def test_a_timed_out_wait_quotes_each_members_log_with_the_cause_first(tmp_path: Path) -> None:
    said = {
        "etcd1": b"2026 I | etcdmain: etcd Version: 3.4.23\n2026 C | etcdmain: open /etc/ca.pem: no such file or directory\n",
        "etcd2": b"2026 I | raft: 2 is starting a new election at term 7\n",
    }
    hosts = {
        name: {
            "container-state": b'[{"State": {"Status": "restarting"}}]',
            "container-logs": text,
            "etcd-activity": "0",
            "endpoint-status": failed(1, "context deadline exceeded"),
        }
        for name, text in said.items()
    }
    now = iter(range(0, 10**6, 30))
    work = driver(tmp_path, hosts, (surveys.node(1), surveys.node(2)))
    work.clock = lambda: float(next(now))
    step = s.AwaitQuorum("etcd1", PATHS, "/d", ("etcd1", "etcd2"))
    with pytest.raises(FleetRecoverError) as caught:
        work.call_step_handler(step)
    lines = caught.value.message.splitlines()
    assert lines[1] == (
        "  etcd1: container etcd is restarting: 2026 C | etcdmain: open /etc/ca.pem: no such file or directory"
    )
    assert all(line.startswith(("  etcd1: ", "  etcd2: ")) for line in lines[1:])
    assert "starting a new election" in lines[-1]
    assert "--survivor" in (caught.value.hint or "")
    with pytest.raises(FleetRecoverError) as caught:
        work.call_step_handler(replace(step, else_reset=False))
    assert "docker logs" in (caught.value.hint or "") and "--survivor" not in (caught.value.hint or "")
