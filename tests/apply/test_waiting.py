"""How an etcd is asked and waited for: what is asked in one conversation, what is told meanwhile, and when it is given up."""

from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply.instances import describe_instance_and_log, describe_member_and_log, extract_error_line
from fleetrecover.apply.isolation import await_revision_and_hash
from fleetrecover.apply.waiting import answers_linearizable_read, build_first_healthy_poll, poll_with_progress
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import CommandFailed, FleetRecoverError, OddAnswer, Unreachable, Unsupported
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.remote import WaitTimeout
from fleetrecover.shell import election
from tests.apply.builders import (
    ADD,
    JOIN,
    OWN,
    PATHS,
    PROMOTE,
    REMOVE,
    START,
    URL,
    Bench,
    Onlooker,
    hashed,
    quarantine_answers,
)
from tests.fakes import surveys
from tests.fakes.cluster import UNHEALTHY, Listed
from tests.fakes.transport import failed
from tests.shell.builders import MEMBER

BASE = ("etcd1", PATHS, "/d")
SPEC = require_container_spec(OWN[1].spec)


def notes(bench: Bench) -> list[str]:
    assert isinstance(bench.driver.events, Onlooker)
    return bench.driver.events.of("note")


# --- whether it serves ---


def test_a_member_without_a_leader_is_not_sent_a_health_check(bench: Bench) -> None:
    """That would take 8 s each time. Where it has one, both are asked in one conversation."""
    assert answers_linearizable_read(bench.driver, "etcd1")
    assert bench.transport.held == [("endpoint-status", "endpoint-health")]
    bench.transport.script("etcd1", "endpoint-health", failed(1, "is unhealthy"))
    assert not answers_linearizable_read(bench.driver, "etcd1")
    bench.cluster.leader = 0
    bench.transport.script("etcd1", "endpoint-health", b"it is healthy")
    assert not answers_linearizable_read(bench.driver, "etcd1")
    assert not answers_linearizable_read(bench.driver, "etcd2"), "nobody answers there"


def test_a_newly_started_member_is_polled_with_a_short_timeout_at_first(bench: Bench) -> None:
    """Later it is given more: it may be a slow machine."""
    bench.now = 100
    look = build_first_healthy_poll(bench.driver, ["etcd1"])
    for later in (0, limits.SOON - 1, limits.SOON):
        bench.now = 100 + later
        assert look() == "etcd1"
    given = [asked.command.timeout for asked in bench.transport.asked if asked.name == "endpoint-status"]
    more = limits.ETCDCTL_MORE + limits.INSIST
    assert given == [limits.STATUS_SOON + more, limits.STATUS_SOON + more, limits.STATUS + more]


def test_a_long_wait_reports_the_error_that_it_keeps_seeing(bench: Bench) -> None:
    lost = Unreachable("etcd1", "refused")

    def look() -> bool:
        if 15 < bench.now < 35:
            raise lost
        return bench.now > 35

    poll_with_progress(bench.driver, look, what="it", timeout=60, host="etcd1")
    assert notes(bench) == ["waiting for it (30 s elapsed, timeout 60 s); etcd1: refused"]


@pytest.mark.parametrize(("ticks", "megabytes", "ends"), [(200, 4000, None), (2, 4000, 60), (200, 100, 120)])
def test_a_wait_goes_on_while_etcd_loads_a_large_database(bench: Bench, ticks, megabytes, ends) -> None:
    db = replace(surveys.database(1), size=megabytes * 10**6)
    bench.driver.survey = surveys.survey(*(replace(node, db=db) for node in bench.driver.survey.nodes))
    bench.transport.script("etcd1", "etcd-activity", b"%d\n" % ticks)
    with pytest.raises(WaitTimeout) if ends else nullcontext():
        poll_with_progress(bench.driver, lambda: bench.now > 500, what="it", timeout=60, host="etcd1")
    assert bench.now == pytest.approx(ends or 500, abs=2)


# --- a copy in quarantine ---

ISOLATED = s.ResetInIsolation(*BASE, SPEC, "q", 1, 40)


def test_an_isolated_etcd_that_exits_ends_the_wait_immediately(bench: Bench) -> None:
    answers = quarantine_answers() | {"endpoint-health": failed(1, "is unhealthy")}
    for name, given in answers.items():
        bench.transport.script("etcd1", name, given)
    states = [b"[]", *[b'[{"State": {"Status": "%s"}}]' % state for state in (b"created", b"running", b"exited")]]
    bench.transport.script("etcd1", "container-state", states)
    bench.cluster.told["etcd1"] = "C | etcdmain: walpb: crc mismatch"
    with pytest.raises(
        CommandFailed, match=r"the isolated etcd exited: container q is exited; last log output: C .* crc mismatch"
    ):
        await_revision_and_hash(bench.driver, ISOLATED)
    assert bench.now < 3 * limits.POLL_ISOLATED + 0.1


def test_the_hash_is_taken_at_the_recorded_revision(bench: Bench) -> None:
    """A lease may end between two answers: the hash of the latest revision is another one's then."""
    later = hashed().replace(b'"revision": 41', b'"revision": 42').replace(b'"hash": 7', b'"hash": 8')
    for name, given in (quarantine_answers() | {"hashkv": [later, hashed()]}).items():
        bench.transport.script("etcd1", name, given)
    proof = await_revision_and_hash(bench.driver, ISOLATED)
    assert (proof.revision, proof.hash) == (41, 7)
    assert "--rev=41" in next(a.command.display_text for a in reversed(bench.transport.asked) if a.name == "hashkv")


# --- instances ---


@pytest.mark.parametrize("ill", ["data-dir", "remove-container", "run etcd-join"])
def test_a_container_is_created_in_one_batch_and_retried_after_a_failure(bench: Bench, ill: str) -> None:
    names = ("data-dir", "remove-container", "run etcd-join")
    bench.driver.call_step_handler(JOIN)
    assert names in bench.transport.held
    bench.transport.asked.clear()
    bench.cluster.engines["etcd2"].containers.clear()
    good = bench.cluster.answers("etcd2", **{"run etcd-join": bench.joins})[ill]
    bench.transport.script("etcd2", ill, [failed(1, "it is busy"), good])
    bench.driver.call_step_handler(JOIN)
    tried = names[: names.index(ill) + 1]
    assert bench.names("etcd2") == [*tried, *names]


def test_a_container_created_before_a_lost_connection_is_not_created_twice(bench: Bench) -> None:
    def runs(*_: object) -> str:
        bench.cluster.engines["etcd1"].containers["etcd"] = ("running", "r1", "j")
        return ""

    bench.transport.script("etcd1", "run etcd", runs)
    bench.transport.cut("etcd1", "run etcd")
    bench.driver.call_step_handler(s.StartRebuilt(*BASE, SPEC, "etcd", "always", "why"))
    assert bench.names().count("run etcd") == 1


def test_an_unsupported_container_definition_fails_with_the_nodes_name(bench: Bench) -> None:
    spec = replace(SPEC, env=("NOTE=two\nlines",))
    with pytest.raises(
        Unsupported, match="etcd1: etcd has environment variables with several lines or invalid names: NOTE"
    ):
        bench.driver.call_step_handler(s.StartRebuilt(*BASE, spec, "etcd", "always", "why"))


# --- the member list ---


def test_members_are_read_from_the_leaders_wal_if_a_new_voter_cost_the_quorum(bench: Bench) -> None:
    """A voter that was just added and has never started: with one member before it, none answers until it comes."""
    bench.members_in_log = (1, 7)
    data = replace(surveys.node(1).data, real="/d")  # type: ignore[type-var]
    bench.driver.survey = surveys.survey(surveys.node(1, data=data, containers=(OWN[1],)), surveys.node(2))
    bench.transport.script("etcd1", "member-list", failed(1, "context deadline exceeded"))
    bench.driver.call_step_handler(replace(JOIN, peer_urls=("http://7:2380",)))
    run = next(asked.command.script for asked in bench.transport.asked if asked.name == "run etcd-join")
    assert "--initial-cluster=etcd-n2=http://7:2380,n=http://1:2380" in run
    bench.driver.survey = surveys.survey(surveys.node(1, data=None, containers=(OWN[1],)), surveys.node(2))
    with pytest.raises(OddAnswer, match="context deadline exceeded"):
        bench.driver.read_members_live_or_from_wal("etcd1")


def test_a_membership_change_checks_the_lock_of_the_node_that_runs_it(bench: Bench) -> None:
    """Its data directory may be another one than that of the node that the change is for."""
    bench.driver.call_step_handler(REMOVE)
    [remove] = [asked.command.script for asked in bench.transport.asked if asked.name == "member-remove"]
    assert "/var/lib/etcd.fleetrecover/hold/token" in remove
    assert PATHS.lock_dir not in remove
    bench.driver.survey = surveys.survey(surveys.node(1, data=None), surveys.node(2))
    assert bench.driver.run_paths_on(REMOVE, "etcd1") == PATHS


HEARD = failed(1, "Error: etcdserver: request timed out")


@pytest.mark.parametrize(
    ("answers", "looks"),
    [
        ([], 0),
        ([UNHEALTHY] * 3, 0),  # it was surely not done
        ([HEARD], 1),
        ([HEARD, UNHEALTHY, UNHEALTHY, HEARD], 2),
    ],
)
def test_a_membership_change_with_an_unknown_outcome_is_checked_before_a_retry(
    bench: Bench, answers: list[Any], looks: int
) -> None:
    good = bench.cluster.answers("etcd1")["member-remove"]
    bench.transport.script("etcd1", "member-remove", [*answers, good])
    assert bench.driver.call_step_handler(REMOVE) == "n2 (7)"
    assert bench.names().count("member-remove") == len(answers) + 1
    assert bench.names().count("member-list") == 1 + looks


def test_a_membership_change_that_was_applied_despite_an_error_is_not_retried(bench: Bench) -> None:
    def made(*_: object) -> object:
        bench.cluster.members.pop()
        return HEARD

    bench.transport.script("etcd1", "member-remove", made)
    assert bench.driver.call_step_handler(REMOVE) == "n2 (7)"
    assert bench.names().count("member-remove") == 1


def test_a_repeatedly_refused_membership_change_reports_its_retries(bench: Bench) -> None:
    def refuses(*_: object) -> object:
        bench.now += 3.8  # and 0.2 s until the next try
        return UNHEALTHY

    bench.transport.script("etcd1", "member-remove", refuses)
    with pytest.raises(CommandFailed, match="unhealthy cluster"):
        bench.driver.call_step_handler(REMOVE)
    told = "retrying (32 s elapsed, timeout 90 s): etcd1: member-remove: Error: etcdserver: unhealthy cluster"
    assert notes(bench)[0] == told
    assert [note.split()[1] for note in notes(bench)] == ["(32", "(64"]


# --- what it said ---


def test_querying_a_node_without_etcd_is_an_error(bench: Bench) -> None:
    bench.driver.survey = surveys.survey(surveys.node(1, containers=()))
    with pytest.raises(FleetRecoverError, match="etcd1: cannot work out how to query its etcd"):
        bench.driver.call_step_handler(START)


def test_the_instance_that_an_interrupted_run_created_can_be_asked(bench: Bench) -> None:
    created = surveys.container(labels={RUN_LABEL: "r1", ROLE_LABEL: Role.MEMBER}, endpoint="https://10.0.0.1:2379")
    bench.driver.survey = surveys.survey(surveys.node(1, containers=(created,)))
    assert "https://10.0.0.1:2379" in bench.driver.etcdctl_for("etcd1").query_status().command.script


FATAL, PANIC = '{"level":"fatal","msg":"no data"}', "panic: runtime error"
ERROR, OLD_ERROR, OLD_FATAL = '{"level":"error","msg":"x"}', "2026 E | rafthttp: x", "2026 C | etcdmain: x"


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ((FATAL, ERROR), FATAL),
        ((OLD_FATAL, OLD_ERROR), OLD_FATAL),
        ((PANIC, ERROR, OLD_ERROR), PANIC),
        ((ERROR, OLD_ERROR, "2026 I | bye"), OLD_ERROR),
        ((OLD_ERROR, ERROR), ERROR),
        ((FATAL, OLD_FATAL), OLD_FATAL),
        (("open /ca.pem: permission denied", "bye"), "open /ca.pem: permission denied"),
        (("I | all is well",), ""),
    ],
)
def test_the_exit_reason_is_the_last_of_the_most_severe_log_lines(lines: tuple[str, ...], reason: str) -> None:
    assert extract_error_line(lines) == (reason, [line for line in lines if line != reason])


def test_a_member_is_described_by_its_exit_reason_and_last_two_log_lines(bench: Bench) -> None:
    bench.cluster.told["etcd1"] = "\n".join(["first", OLD_FATAL, "second", "third", "fourth"])
    assert describe_member_and_log(bench.driver, "etcd1").splitlines() == [
        *(f"  etcd1: container etcd is gone: {OLD_FATAL}", "  etcd1: third", "  etcd1: fourth")
    ]


USAGE = """Usage:

  etcd [flags]
    Start an etcd server.

  etcd --version
    Show the version of etcd.

  etcd -h | --help
    Show the help information about etcd.

  etcd --config-file
    Path to the server configuration file.

  etcd gateway
    Run the stateless pass-through etcd TCP connection forwarding proxy.

  etcd grpc-proxy
    Run the stateless etcd v3 gRPC L7 reverse proxy.
"""


@pytest.mark.parametrize(
    "rejection",
    [
        "flag provided but not defined: -experimental-watch-progress-notify-interval",
        'invalid value "8GB" for flag -quota-backend-bytes: parse error',
        'invalid boolean value "yes" for -pre-vote: parse error',
        "flag needs an argument: -name",
    ],
)
def test_an_error_quotes_the_line_that_names_a_rejected_flag(bench: Bench, rejection: str) -> None:
    bench.cluster.told["etcd1"] = "".join(f"@1767225600.5 {line}\n" for line in (rejection, *USAGE.splitlines()))
    assert describe_instance_and_log(bench.driver, "etcd1", "etcd").endswith(f"last log output: {rejection}")


def test_an_error_quotes_the_last_five_lines_of_a_container(bench: Bench) -> None:
    bench.cluster.told["etcd1"] = "\n".join("1234567")
    assert (
        describe_instance_and_log(bench.driver, "etcd1", "etcd")
        == "container etcd is gone; last log output: 3\n4\n5\n6\n7"
    )


FRAME = (
    "github.com/coreos/etcd/raft.(*raftLog).commitTo(0xc4200f0000, 0x2b)",
    "\t/go/src/github.com/coreos/etcd/raft/log.go:191 +0x15c",
)
STACK = ("", "goroutine 98 [running]:", *FRAME * 100, "created by github.com/coreos/etcd/raft.RestartNode", FRAME[1])


@pytest.mark.parametrize("prefix", ["", "2026-01-01T00:00:00.1Z stderr F "], ids=["container", "pod"])
def test_an_error_quotes_the_panic_and_not_its_stack(bench: Bench, prefix: str) -> None:
    bench.cluster.told["etcd1"] = "\n".join(prefix + line for line in ("I | starting", PANIC, *STACK))
    assert (
        describe_instance_and_log(bench.driver, "etcd1", "etcd") == f"container etcd is gone; last log output: {PANIC}"
    )
    assert describe_member_and_log(bench.driver, "etcd1").splitlines() == [
        *(f"  etcd1: container etcd is gone: {PANIC}", "  etcd1: I | starting")
    ]


def down(bench: Bench, status: str, *, crashing: bool) -> None:
    """No member serves; a crashing one has logged another panic at each look."""
    bench.comes = False
    bench.cluster.serving.clear()
    for host, engine in bench.cluster.engines.items():
        engine.containers["etcd"] = (status, "", "own")
        bench.cluster.told[host] = PANIC

    def sleep(seconds: float) -> None:
        bench.now += seconds
        for host in bench.cluster.told if crashing else ():
            bench.cluster.told[host] += f"\nI | starting at {bench.now}\n{PANIC}"

    bench.driver.sleep = sleep


@pytest.mark.parametrize("step", [START, s.AwaitQuorum(*BASE, ("etcd1", "etcd2"))], ids=["one", "quorum"])
def test_a_crash_loop_ends_the_wait(bench: Bench, step: s.Step) -> None:
    down(bench, "restarting", crashing=True)
    with pytest.raises(WaitTimeout, match=f"(keeps exiting|stay up for a quorum).*(\n.*)?is restarting.*{PANIC}"):
        bench.driver.call_step_handler(step)
    assert bench.now < limits.CRASHED


def test_an_old_panic_does_not_end_the_wait_for_a_pod_that_is_about_to_start(bench: Bench) -> None:
    down(bench, "restarting", crashing=False)
    with pytest.raises(WaitTimeout, match="timed out after 90 s"):
        bench.driver.call_step_handler(START)


def test_a_learner_that_has_exited_is_not_waited_for(bench: Bench) -> None:
    bench.cluster.lagging = 10_000
    bench.cluster.engines["etcd2"].containers["etcd"] = ("exited", "r1", "j")
    bench.cluster.told["etcd2"] = PANIC
    with pytest.raises(WaitTimeout, match=f"etcd2: etcd keeps exiting: .*{PANIC}"):
        bench.driver.call_step_handler(PROMOTE)
    assert bench.now < limits.CRASHED + 1


# --- a voter that keeps refusing ---


@pytest.mark.parametrize("verb", ["add", "remove"])
@pytest.mark.parametrize("second", ["voter", "learner", "down"])
def test_the_next_voter_is_asked_when_one_stays_unhealthy(bench: Bench, verb: str, second: str) -> None:
    third = "https://10.0.0.3:2380"
    bench.cluster.members[1:] = [Listed(2, "n2", URL[2], learner=second == "learner")]
    bench.cluster.members += [Listed(7, "n3", third)] if verb == "remove" else []
    bench.cluster.serving |= {} if second == "down" else {"etcd2": 2}
    bench.transport.script("etcd1", f"member-{verb}", UNHEALTHY)
    step = REMOVE if verb == "remove" else replace(ADD, peer_urls=(third,))
    if second != "voter":
        with pytest.raises(CommandFailed, match="unhealthy cluster"):
            bench.driver.call_step_handler(step)
        assert f"member-{verb}" not in bench.names("etcd2")
        return
    bench.driver.call_step_handler(step)
    assert [member.id for member in bench.cluster.members] == ([1, 2] if verb == "remove" else [1, 2, 7])
    assert limits.NEXT_VOTER <= bench.now < limits.NEXT_VOTER + 1
    assert 'etcd1 keeps answering "unhealthy cluster"; asking etcd2 instead' in notes(bench)


# --- an election ---


def test_an_election_is_triggered_on_a_survivor_that_starts_alone(bench: Bench) -> None:
    bench.transport.script("etcd1", "call-election", election.CALLED.encode())
    bench.driver.call_step_handler(s.StartOriginal(*BASE, "own1", "etcd", "always", candidate=MEMBER))
    assert bench.names().index("start") < bench.names().index("call-election") < bench.names().index("endpoint-health")


def test_health_queries_run_directly_in_the_sessions_shell(bench: Bench) -> None:
    answers_linearizable_read(bench.driver, "etcd1")
    assert {asked.command.in_place for asked in bench.transport.asked} == {True}


def test_a_triggered_election_is_mentioned_in_the_result(bench: Bench) -> None:
    bench.transport.script("etcd1", "call-election", f"{election.CALLED}\n".encode())
    assert (
        bench.driver.call_step_handler(s.AwaitQuorum(*BASE, ("etcd1",), candidate=MEMBER))
        == "leader elected (election triggered)"
    )
    assert notes(bench) == []


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        (b"there is no openssl\n", "there is no openssl"),
        (b"", "no answer"),
        (failed(1, "no awk"), "etcd1: call-election: no awk"),
    ],
)
def test_a_failed_election_trigger_falls_back_to_the_election_timeout(bench: Bench, answer: Any, why: str) -> None:
    bench.transport.script("etcd1", "call-election", answer)
    assert bench.driver.call_step_handler(s.AwaitQuorum(*BASE, ("etcd1",), candidate=MEMBER)) == "leader elected"
    assert notes(bench) == [f"etcd1: could not trigger an election ({why}); waiting for the election timeout"]
