"""Findings about a host's clock, certificates, disk space, ports and leftovers, and their thresholds."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from fleetrecover.cluster.obstacles import SPACE_MARGIN
from fleetrecover.diagnosis.rules.hosts import host_findings
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.etcd.bbolt import Alarm
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import (
    ROLE_LABEL,
    RUN_LABEL,
    Certificate,
    DataDir,
    FileFault,
    NodeFacts,
    PeerPort,
    RunDir,
    RunManifest,
)
from tests.fakes.surveys import TAKEN, container, database, node, status, survey
from tests.survivor.builders import certificate

NOW = datetime.fromisoformat(TAKEN).timestamp()
DAY = 86400


def told(seen: NodeFacts, *others: NodeFacts) -> list[tuple[str, str]]:
    """The codes and the words of what is found."""
    return [(found.code, f"{found.message}; {found.advice}") for found in host_findings(survey(seen, *others))]


def only(found: list[tuple[str, str]], code: str | None, says: str = "") -> None:
    """That just this is found, in these words; None: nothing."""
    assert [each for each, _ in found] == ([code] if code else [])
    assert all(says in words for _, words in found), found


@pytest.mark.parametrize(
    ("offset", "says"),
    [
        (None, ""),
        (0.9, ""),
        (-0.9, ""),
        (1.0, "1.0 s ahead of this machine's"),
        (-1.0, "1.0 s behind this machine's"),
        (-30.0, "makes new certificates invalid"),
    ],
)
def test_a_clock_offset_is_reported_from_one_second(offset: float | None, says: str) -> None:
    found = told(node(1, clock_offset=offset))
    only(found, "clock" if says else None, says)
    assert all(("new certificates" in words) is (offset == -30) for _, words in found)


def at(seconds: float) -> str:
    return datetime.fromtimestamp(NOW + seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


ITSELF, OTHER = FileFault("/c.pem", "is missing"), FileFault("/ca.pem", "is empty")


@pytest.mark.parametrize(
    ("found", "codes", "says"),
    [
        (certificate(not_after=at(30 * DAY)), [], ""),
        (certificate(not_after=at(30 * DAY - 1)), ["certificate-expires"], "expires in 30 days, 2026-02-01 11:59:59"),
        (certificate(not_after=at(11.5 * DAY)), ["certificate-expires"], "expires in 12 days"),
        (certificate(not_after=""), [], ""),
        (certificate(expired=True, not_after=at(-1)), ["certificate-expired"], "expired 2026-01-02T11:59:59Z"),
        (
            certificate(expired=True, not_before=at(9)),
            ["certificate-expired"],
            "is not valid before 2026-01-02T12:00:09Z",
        ),
        (certificate(expired=True, not_before=at(0)), [], ""),
        (certificate(expired=True, not_before="", not_after=at(-1)), ["certificate-expired"], "expired 2026"),
        (certificate(ca_matches=False), ["certificate-ca"], "from the same CA"),
        (certificate(ca_matches=None), [], ""),
        (certificate(names=("other", "10.0.0.1")), [], ""),
        (
            certificate(names=("other", "10.0.0.7")),
            ["certificate-names"],
            "for other, 10.0.0.7, but not for 10.0.0.1",
        ),
        (certificate(names=()), [], ""),
        (certificate(problem="no PEM", expired=True, not_after=at(-1)), ["certificate-unread"], "no PEM"),
        (certificate(problem="not there", faults=(ITSELF, OTHER)), ["certificate-file"] * 2, ""),
        (certificate(problem="no PEM", faults=(OTHER,)), ["certificate-file", "certificate-unread"], ""),
        (certificate(problem="may not be read", hidden=True, expired=True), ["certificate-hidden"], "may not be read"),
    ],
)
def test_each_certificate_problem_is_reported_once(found: Certificate, codes: list[str], says: str) -> None:
    if found.names == ("10.0.0.3",):
        found = replace(found, names=("10.0.0.1",))
    seen = told(node(1, certificates=(found,)))
    assert [code for code, _ in seen] == codes
    assert says in "".join(words for _, words in seen)


def test_certificate_names_are_not_checked_for_a_host_behind_a_tunnel() -> None:
    here = node(1, certificates=(certificate(),))
    only(told(here), "certificate-names")
    only(told(replace(here, host=replace(here.host, address="127.0.0.1"))), None)


def test_certificate_expiry_is_measured_on_the_nodes_clock() -> None:
    ends = certificate(names=(), not_after=at(30 * DAY))
    only(told(node(1, certificates=(ends,), clock_offset=0.5)), "certificate-expires")


def test_alarms_are_read_from_the_database_if_etcd_cannot_be_queried() -> None:
    raised = replace(database(9), alarms=(Alarm(0x1F, "NOSPACE"),))
    only(told(node(1, db=raised)), "alarm", "has the alarm NOSPACE of member 1f")
    only(told(node(1, db=raised, alarms=())), None)
    only(told(node(1)), None)


def directory(free: int, size: int = 10**9, **more: object) -> DataDir:
    values = {"exists": True, "has_member": True, "backup_root": "/k", "size": size, "free": free, **more}
    return DataDir("/d", "/d", **values)  # type: ignore[arg-type]


APART: dict[str, Any] = {"wal": "/w", "wal_size": 10**8}


@pytest.mark.parametrize(
    ("data", "says"),
    [
        (directory(SPACE_MARGIN + 10**9), ""),
        (directory(SPACE_MARGIN + 10**9 - 1), "1,067 MB are free, but a recovery from this node needs 1,067 MB"),
        (directory(SPACE_MARGIN, has_member=False), ""),
        (
            directory(SPACE_MARGIN - 1, has_member=False),
            "only 67 MB are free on the filesystem of /d: etcd cannot write",
        ),
        (directory(10**6), "only 1 MB are free"),
        (directory(10**6 - 1), "no space is left"),
        (directory(0), "free 1,067 MB on it"),
        (directory(0, exists=False), ""),
        (directory(10**10, wal_free=SPACE_MARGIN, **APART), ""),
        (
            directory(10**10, wal_free=SPACE_MARGIN - 1, **APART),
            "on the filesystem of /w: etcd cannot write its WAL there",
        ),
        (directory(10**10, wal_free=0, **APART), "free 167 MB on it"),
        (directory(10**10, wal_free=0, wal_shared=True, **APART), ""),
        (directory(10**10, wal_free=0), ""),
    ],
)
def test_low_disk_space_is_reported_with_the_amount_to_free(data: DataDir, says: str) -> None:
    only(told(node(1, data=data)), "space" if says else None, says)


@pytest.mark.parametrize(
    ("answer", "other", "says"),
    [
        ("open", {"status": status(2)}, ""),
        ("unknown", {}, ""),
        ("silent", {}, "etcd1 gets no response from etcd2 at 10.0.0.2:2380"),
        ("silent", {"reachable": False}, ""),
        (
            "refused",
            {"status": status(2)},
            "etcd2 refuses connections from etcd1 at 10.0.0.2:2380, although etcd runs there",
        ),
        (
            "refused",
            {"status": status(2), "containers": (container("exited", name="old"), container())},
            "refuses connections from",
        ),
        ("refused", {}, ""),
        ("refused", {"status": status(2), "containers": (container("exited"),)}, ""),
        ("refused", {"status": status(2), "containers": (container(network="none"),)}, ""),
    ],
)
def test_a_blocked_peer_port_is_reported_only_if_the_peer_should_answer(
    answer: str, other: dict[str, Any], says: str
) -> None:
    """Unreachable hosts, hosts outside the inventory and refusals by a stopped etcd are ignored."""
    ports = PeerPort("stranger", "10.9.9.9", 2380, "silent"), PeerPort("etcd2", "10.0.0.2", 2380, answer)
    only(told(node(1, ports=ports), node(2, **other)), "peer-port" if says else None, says)


def test_a_refusal_at_localhost_says_nothing_about_another_host() -> None:
    ports = (PeerPort("etcd2", "localhost", 2380, "refused"),)
    only(told(node(1, ports=ports), node(2, status=status(2))), None, "")


JOINING = {RUN_LABEL: "r1", ROLE_LABEL: "joining"}
ASIDE: dict[str, Any] = {"restart_policy": "no", "id": "d" * 64}


@pytest.mark.parametrize(
    ("more", "code"),
    [
        ({"containers": (container(), container("exited", name="old", **ASIDE))}, "leftover-container"),
        (
            {"containers": (container(), container("exited", name="old", **(ASIDE | {"restart_policy": "always"})))},
            None,
        ),
        ({"containers": (container(), container("exited", name="old", forced=True, **ASIDE))}, None),
        ({"containers": (container(), container("exited", name="etcd.fleetrecover-r1", **ASIDE))}, None),
        (
            {
                "containers": (
                    container(),
                    container("exited", name="q", labels=JOINING, **ASIDE),
                )
            },
            None,
        ),
        ({"helpers": (("etcd-restore", "exited"),)}, "leftover-container"),
        ({"helpers": (("etcd-rolling-snapshots", "running"),)}, None),
        ({"run_dirs": (RunDir("trial-1", "/k/trial-1", None, bytes=10**7),)}, "leftover-trial"),
        ({"run_dirs": (RunDir("r1", "/k/r1", None),)}, None),
        ({"containers": (container(restart_policy="no"),)}, "no-restart-policy"),
        ({"containers": (container(restart_policy=""),)}, "no-restart-policy"),
        ({"containers": (container("exited", restart_policy="no"),)}, None),
        ({"containers": (container(restart_policy="no", labels=JOINING),)}, None),
        ({"containers": (container("restarting", exit_code=7),)}, "crash-loop"),
    ],
    ids=[
        "stray",
        "starts by itself",
        "with the force flag",
        "set aside by a run",
        "of a run",
        "of a restore",
        "RKE's own",
        "trial",
        "a run without a record",
        "starts not again",
        "no policy at all",
        "stopped",
        "about to be exchanged",
        "crashes",
    ],
)
def test_leftovers_missing_restart_policies_and_crash_loops_are_reported(
    more: dict[str, Any], code: str | None
) -> None:
    only(told(node(1, **more)), code)


def test_a_crash_loop_is_reported_with_its_exit_code_unless_that_is_zero() -> None:
    for code, says in ((0, "is crash-looping;"), (137, "is crash-looping (exit code 137);")):
        only(told(node(1, containers=(container("restarting", exit_code=code),))), "crash-loop", says)


def kept(run: str, **more: object) -> RunDir:
    values = {"finished": True, "bytes": 2 * 10**6, **more}
    return RunDir(run, f"/k/{run}", RunManifest(run, "prod", "etcd1", "", "reset"), **values)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("first", "second", "says"),
    [
        (
            (kept("r1"),),
            (kept("r1"),),
            "run r1 left 4 MB of backups on etcd1, etcd2; once the cluster is healthy and you no longer need the backups: "
            "`fleetrecover clean r1`",
        ),
        ((kept("r1"),), (), "run r1 left 2 MB of backups on etcd1;"),
        ((kept("r1"), kept("r2")), (), "2 finished runs left 4 MB of backups on etcd1;"),
        ((kept("r1"), kept("r2")), (), "`fleetrecover clean --finished`"),
        ((kept("r1", finished=False),), (kept("r2", finished=False, undone=True),), "run r2 left 2 MB"),
        ((kept("r1", bytes=0, elsewhere_bytes=10**6),), (), "left 1 MB"),
        ((kept("r1", bytes=10**6 - 1),), (), "left less than 1 MB of files"),
        ((kept("r1"),), (kept("r1", undoing=True),), ""),
        ((kept("r1"),), (kept("r1", undoing=True, undone=True),), "run r1 left 4 MB"),
        ((kept("r1", finished=False),), (), ""),
        ((replace(kept("r1"), manifest=None),), (), ""),
    ],
)
def test_the_backups_of_closed_runs_are_reported_in_one_finding(
    first: tuple[RunDir, ...], second: tuple[RunDir, ...], says: str
) -> None:
    """A run that is being undone is not closed, and an open run hides a missing restart policy."""
    only(told(node(1, run_dirs=first), node(2, run_dirs=second)), "kept-data" if says else None, says)
    loose = node(1, run_dirs=first, containers=(container(restart_policy="no"),))
    under_way = any(keep.manifest and not keep.finished and not keep.undone for keep in first)
    assert ("no-restart-policy" in {code for code, _ in told(loose)}) is not under_way


def test_an_unreachable_host_gets_no_host_findings() -> None:
    only(told(node(1, reachable=False, clock_offset=99.0, run_dirs=(kept("r1"),))), None)


@pytest.mark.parametrize(
    ("quota", "size", "says"),
    [
        (0, 1_900_000_000, ""),
        (0, 2_000_000_000, "93% of its 2,147 MB quota"),
        (8_000_000_000, 2_000_000_000, ""),
        (8_000_000_000, 7_200_000_000, "90% of its 8,000 MB quota"),
        (-1, 9_000_000_000, ""),
    ],
)
def test_a_database_near_its_quota_is_reported(quota, size, says):
    config = EtcdConfig.from_spec(
        parse_docker_run_argv(["docker", "run", "etcd:v3.4", "etcd", f"--quota-backend-bytes={quota}"])
    )
    seen = node(1, containers=(container(config=config),), db=replace(database(1), size=size))
    only(told(seen), "near-quota" if says else None, says)
