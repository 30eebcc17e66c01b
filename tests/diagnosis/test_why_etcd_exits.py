"""A member that exits on intact data cannot simply be started, and a wiped cluster is not healthy beside fuller data."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.histories import is_database_ahead_of_cluster, is_database_of_hosts, may_have_started_empty
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.conclusion import diagnose_and_verify, find_blocking_cause
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.etcd.membership import Member
from fleetrecover.etcd.output import find_fatal_error
from fleetrecover.facts import KeptData, LastWrite, NodeFacts
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.runtime.instances import member

FATAL = '{"level":"fatal","msg":"discovery failed","error":"listen tcp: bind: in use","stacktrace":"main.go:40"}'


def crashing(**more: object) -> NodeFacts:
    looping = (container("restarting", exit_code=1, image="etcd:v3.4.23"),)
    return node(1, log(1, [(2, 20)], voters=(1,)), db=database(9, applied=20), **({"containers": looping} | more))


def test_only_a_fatal_line_at_the_end_of_the_log_counts() -> None:
    assert find_fatal_error(f"started\n{FATAL}\n") == "discovery failed: listen tcp: bind: in use"
    assert find_fatal_error("2026-01-01 C | etcdmain: no space\n") == "etcdmain: no space"
    later = FATAL + "\nelected a leader" * 20
    assert find_fatal_error(later) == ""
    assert find_fatal_error(later, restarted=True) == find_fatal_error(FATAL)


def test_etcds_own_error_is_the_reason_and_a_start_stays_possible() -> None:
    seen = survey(crashing(last_error="bind: in use"))
    told = diagnose_and_verify(seen, RecoverOptions())
    assert told.diagnosis.why == "etcd1: etcd exits on intact data: bind: in use"
    assert told.diagnosis.remedy is Remedy.START
    fix, start = decide_next_steps(seen, told.diagnosis).step_texts
    assert fix == "etcd1: fix that error" and start.startswith("`fleetrecover recover` will start")


@pytest.mark.parametrize(
    ("data", "facts", "code"),
    [
        ({"who": "root (uid 0)", "unwritable": "/var/lib/etcd"}, {}, "read-only"),
        ({"free": 4096}, {"last_error": "no space left on device"}, "space"),
        ({"free": 0}, {"containers": (container("exited", error="mkdir /x: no space left on device"),)}, "space"),
        ({}, {"lost_addresses": ("10.0.0.9",)}, "address-gone"),
    ],
)
def test_a_cause_that_is_still_there_blocks_the_start(
    data: dict[str, object], facts: dict[str, object], code: str
) -> None:
    one = crashing(**facts)
    found = diagnose(survey(replace(one, data=replace(one.data, **data))), RecoverOptions())
    assert (found.verdict, found.remedy, found.cause.code) == (Verdict.QUORUM_LOST, Remedy.BLOCKED, code)


def test_dockers_error_does_not_block_the_start_once_some_space_is_freed() -> None:
    one = crashing(containers=(container("exited", error="mkdir /x: no space left on device"),))
    found = diagnose(survey(replace(one, data=replace(one.data, free=50_000_000))), RecoverOptions())
    assert found.remedy is Remedy.START


def test_an_image_older_than_the_data_is_named_although_it_has_written_to_the_wal() -> None:
    one = crashing(last_error="cluster cannot be downgraded", signs=(LastWrite("0.wal", 2_000_000_000),))
    told = diagnose_and_verify(survey(replace(one, db=replace(one.db, cluster_version="3.5.0"))), RecoverOptions())
    assert find_blocking_cause(told.diagnosis).message.startswith("etcd1: its image etcd:v3.4.23 is etcd 3.4")


def test_among_equal_wals_the_survivor_is_a_host_that_can_run_etcd() -> None:
    bare = node(1, log(1, [(2, 20)], commit=20, voters=(1, 2)), containers=())
    able = node(2, log(2, [(2, 20)], commit=19, voters=(1, 2)), containers=(container("exited"),))
    choice = diagnose(survey(bare, able), RecoverOptions()).choice
    assert (choice.survivor, choice.overridden, choice.loses) == ("etcd2", False, "")
    shorter = replace(able, log=log(2, [(2, 19)], voters=(1, 2)))
    assert diagnose(survey(bare, shorter), RecoverOptions()).choice.survivor == "etcd1"


def live(**more: object) -> NodeFacts:
    return node(1, log(1, [(2, 20)], voters=(1,)), status=status(1, healthy=True, leader=1), members=members(1), **more)


def test_fuller_data_beside_the_cluster_makes_it_degraded_unless_it_was_given_up() -> None:
    beside = live(other_data=(KeptData("/var/lib/etcd/member.bak/snap/db", revision=500),))
    told = diagnose_and_verify(survey(beside), RecoverOptions())
    assert told.exit_code == 10
    assert (
        "`fleetrecover snapshot restore --replace-living etcd1:/var/lib/etcd/member.bak/snap/db`"
        in decide_next_steps(survey(beside), told.diagnosis).text
    )
    given_up = live(other_data=(KeptData("/var/lib/etcd/member.given-up/snap/db", revision=500),))
    assert diagnose(survey(given_up), RecoverOptions()).verdict is Verdict.HEALTHY


def test_a_restored_cluster_and_another_clusters_data_stay_quiet() -> None:
    one = live()
    assert may_have_started_empty(one) and not may_have_started_empty(
        replace(one, status=replace(one.status, revision=400))
    )
    ours, theirs = (Member(77, "m", (f"https://{address}:2380",)) for address in ("10.0.0.1", "10.9.9.9"))
    assert (
        is_database_ahead_of_cluster(one, 500, [ours])
        and not is_database_ahead_of_cluster(one, 500, [theirs])
        and not is_database_ahead_of_cluster(one, 5, [ours])
    )


@pytest.mark.parametrize(
    ("url", "is_ours"),
    [
        ("https://10.0.0.1:2380", True),
        ("http://localhost:2380", True),
        ("https://10.0.0.1:2382", False),
        ("https://10.9.9.9:2380", False),
    ],
)
@pytest.mark.parametrize("containers", [(member(),), ()], ids=["with etcd", "without"])
def test_a_database_beside_a_host_without_a_wal_counts_only_with_a_member_there(containers, url, is_ours) -> None:
    assert is_database_of_hosts(survey(node(1, containers=containers)), [Member(77, "m", (url,))]) is is_ours
