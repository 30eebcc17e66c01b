"""What a step asks, waits for and repeats besides acting: starting, joining, promoting, and taking back a join that failed."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply.handlers import RECOVER, SINGLE_STEP
from fleetrecover.apply.instances import extract_error_line
from fleetrecover.apply.membership import await_joined, build_joiner_initial_cluster, remove_failed_learner
from fleetrecover.errors import CommandFailed, FleetRecoverError, Unreachable
from fleetrecover.etcd.membership import Member
from fleetrecover.model import Command, Host
from fleetrecover.remote import WaitTimeout
from tests.apply.builders import ADD, JOIN, PATHS, PROMOTE, REMOVE, START, URL, Bench, Conversations, Onlooker, status
from tests.fakes.cluster import Cluster, Engine, Listed
from tests.fakes.transport import failed

UPDATE = s.UpdateMember("etcd2", PATHS, "/d", "etcd1", 7, "n2", ("https://10.0.0.9:2380",))


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    members = [Listed(1, "n1", URL[1]), Listed(7, "", URL[2], learner=True)]
    return Bench(tmp_path, Cluster(members, {"etcd1": Engine(), "etcd2": Engine()}, {"etcd1": 1}))


# --- starting ---


def test_a_member_that_is_started_is_waited_for(bench: Bench) -> None:
    bench.cluster.serving.clear()
    bench.cluster.leader = 0

    def elects(seconds: float) -> None:
        bench.now += seconds
        bench.cluster.leader = 1 if bench.now > 5 else 0

    bench.driver.sleep = elects
    assert bench.driver.call_step_handler(START) == "etcd, restart policy always"
    assert 5 < bench.now < 7
    assert bench.driver.moments == {"writable": bench.now}


@pytest.mark.long
def test_a_member_that_never_responds_fails_with_its_last_log_lines(bench: Bench) -> None:
    bench.comes = False
    bench.cluster.serving.clear()
    bench.cluster.told["etcd1"] = "C | etcdmain: open /ca.pem: no such file"
    bench.cluster.engines["etcd1"].containers["etcd"] = ("exited", "", "own1")
    with pytest.raises(WaitTimeout, match=r"container etcd is exited; last log output: C \| etcdmain: open /ca.pem"):
        bench.driver.call_step_handler(START)
    assert limits.CRASHED <= bench.now <= limits.CRASHED + 1
    assert bench.driver.moments == {}


def test_a_start_removes_a_container_with_the_same_name_unless_it_is_the_original(bench: Bench) -> None:
    step = replace(START, replaces="etcd")
    bench.cluster.engines["etcd1"].containers["etcd"] = ("exited", "r1", "another")
    bench.driver.call_step_handler(step)
    assert bench.names()[:2] == ["remove-container", "start"]
    bench.transport.asked.clear()
    bench.cluster.engines["etcd1"].containers["etcd"] = ("exited", "", "own1")
    bench.driver.call_step_handler(step)
    assert bench.names()[0] == "start"


# --- joining ---


def test_a_joiner_is_started_once(bench: Bench) -> None:
    assert bench.driver.call_step_handler(JOIN) == "started as etcd-n2"
    assert bench.names("etcd2") == ["data-dir", "remove-container", "run etcd-join"]
    bench.transport.asked.clear()
    assert bench.driver.call_step_handler(JOIN) == "started as etcd-n2"
    assert "run etcd-join" not in bench.names("etcd2")


@pytest.mark.parametrize(("state", "run"), [("exited", "r1"), ("running", "r0")])
def test_a_joiner_that_exited_or_belongs_to_another_run_is_recreated(bench: Bench, state: str, run: str) -> None:
    bench.cluster.engines["etcd2"].containers["etcd-join"] = (state, run, "j")
    bench.driver.call_step_handler(JOIN)
    assert bench.names("etcd2")[-2:] == ["remove-container", "run etcd-join"]


def test_a_joiner_that_exits_fails_the_step_immediately(bench: Bench) -> None:
    bench.comes = False
    bench.cluster.told["etcd2"] = "C | etcdmain: error validating peerURLs"
    with pytest.raises(CommandFailed, match=r"the joining etcd exited: .*error validating peerURLs"):
        bench.driver.call_step_handler(JOIN)
    assert bench.now < 1


@pytest.mark.parametrize(("handlers", "name"), [(SINGLE_STEP, "etcd-n2"), (RECOVER, "")], ids=["fab", "recover"])
def test_only_a_single_step_waits_until_the_joiner_has_published_its_name(bench, handlers, name):
    def publishes_late(seconds):
        bench.now += seconds
        if bench.now > 15:
            bench.cluster.members[1].name = "etcd-n2"

    bench.driver.sleep, bench.driver.handlers = publishes_late, handlers
    bench.driver.call_step_handler(JOIN)
    assert bench.cluster.members[1].name == name


def test_a_joiner_missing_from_the_member_list_is_not_started(bench: Bench) -> None:
    bench.cluster.members.pop()
    with pytest.raises(CommandFailed, match="etcd-n2 is not in the member list"):
        bench.driver.call_step_handler(JOIN)
    assert "run etcd-join" not in bench.names()


def test_another_members_wal_does_not_count_as_the_joiner_having_started(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its own log must name its id: what lies there may be an older member's."""
    bench.driver.call_step_handler(JOIN)
    me = Member(7, "", (URL[2],), (), learner=True)
    bench.cluster.serving["etcd2"] = 3
    monkeypatch.setattr(limits, "JOINED", 2.0)
    with pytest.raises(WaitTimeout, match="etcd-n2 to start"):
        await_joined(bench.driver, JOIN, me)
    bench.cluster.serving["etcd2"] = 7
    await_joined(bench.driver, JOIN, me)


@pytest.mark.parametrize(("node", "members"), [(7, (1,)), (3, (3, 7)), (7, (1, 7))])
def test_a_joiner_has_not_started_until_its_wal_lists_it_as_a_member(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, node: int, members: tuple[int, ...]
) -> None:
    """Whatever starts there then goes on as that member."""
    bench.driver.call_step_handler(JOIN)
    bench.cluster.serving["etcd2"], bench.members_in_log = node, members
    monkeypatch.setattr(limits, "JOINED", 1.0)
    me = Member(7, "", (URL[2],), (), learner=True)
    if (node, members) == (7, (1, 7)):
        await_joined(bench.driver, JOIN, me)
        return
    with pytest.raises(WaitTimeout, match="etcd-n2 to start"):
        await_joined(bench.driver, JOIN, me)


def test_a_joiner_without_a_wal_yet_is_waited_for(bench: Bench) -> None:
    def begins(seconds: float) -> None:
        bench.now += seconds
        if bench.now > 3:
            bench.cluster.serving["etcd2"] = 7

    def runs(*_: object) -> str:
        bench.cluster.engines["etcd2"].containers["etcd-join"] = ("running", "r1", "j")
        return ""

    bench.driver.sleep = begins
    bench.transport.script("etcd2", "run etcd-join", runs)
    bench.driver.call_step_handler(JOIN)
    assert 3 < bench.now < 4


@pytest.mark.parametrize(("owner", "mode"), [("0:0", "0700"), ("", "")])
def test_a_joiner_gets_the_member_names_and_the_original_directory_owner_and_mode(
    bench: Bench, owner: str, mode: str
) -> None:
    """The member list has no name for one that has never started: it is the joiner itself."""
    bench.driver.call_step_handler(replace(JOIN, owner=owner, mode=mode))
    scripts = {asked.name: asked.command.script for asked in bench.transport.asked}
    assert f"--initial-cluster=etcd-n2={URL[2]},n1={URL[1]}" in scripts["run etcd-join"]
    assert ("owner=0:0\n" in scripts["data-dir"]) == bool(owner)
    assert ("chmod 0700 /d" in scripts["data-dir"]) == bool(mode)
    assert ("chown" in scripts["data-dir"]) == bool(owner)
    assert ("chmod" in scripts["data-dir"]) == bool(mode)


@pytest.mark.parametrize(
    ("name", "label"),
    [("n1", "n1"), ("etcd-n2", "b"), ("", "b"), ("a,b", "b"), ("a=b", "b"), ("n3", "b")],
)
def test_member_names_in_the_initial_cluster_are_made_unique(name: str, label: str) -> None:
    """etcd adds the URLs of those with one name up, and ends: "member count is unequal". A copied disk brings its name along."""
    me = Member(7, "", (URL[2],), (), learner=True)
    others = [Member(11, name, ("https://b:1", "https://b:2"), ()), Member(12, "n3", ("https://c:1",), ())]
    wanted = {"etcd-n2": URL[2], label: "https://b:1,https://b:2", "c" if name == "n3" else "n3": "https://c:1"}
    assert build_joiner_initial_cluster([others[0], me, others[1]], me, "etcd-n2") == wanted


REOPEN = s.Reopen("etcd2", PATHS, "/d", JOIN.spec, "etcd-join")


def test_a_joiner_that_accepts_no_clients_is_restarted(bench: Bench) -> None:
    """It came in by a raft snapshot: its port would open 15 s late."""

    def restarts(host: Host, _: Command) -> str:
        bench.cluster.serving[host.name] = 7
        return ""

    bench.transport.script("etcd2", "restart", restarts)
    assert bench.driver.call_step_handler(REOPEN) == "etcd-join, restarted"
    assert bench.names("etcd2") == ["restart", "endpoint-health"]
    assert bench.driver.call_step_handler(REOPEN) == "accepts clients"
    assert bench.names("etcd2") == ["restart", "endpoint-health"]


# --- the member list ---


@pytest.mark.parametrize(
    ("step", "asks", "told", "again"),
    [
        (REMOVE, "member-remove", "n2 (7)", "already removed"),
        (UPDATE, "member-update", "n2 (7) at https://10.0.0.9:2380", "n2 (7) at https://10.0.0.9:2380 already"),
        (ADD, "member-add", "learner 7", "already a member (7)"),
        (replace(ADD, learner=False), "member-add", "voter 7", "already a member (7)"),
        (PROMOTE, "member-promote", "voter 7", "already a voter (7)"),
    ],
)
@pytest.mark.parametrize(("lost", "times"), [("", 1), ("its answer", 1), ("the question", 2)])
def test_a_membership_change_is_retried_only_if_it_was_not_applied(
    bench: Bench, step: s.Step, asks: str, told: str, again: str, lost: str, times: int
) -> None:
    if isinstance(step, s.AddMember):
        bench.cluster.members.pop()
    if lost == "its answer":
        bench.transport.cut("etcd1", asks)
    if lost == "the question":
        bench.transport.script("etcd1", asks, [Unreachable("etcd1", "refused"), bench.cluster.answers("etcd1")[asks]])
    assert bench.driver.call_step_handler(step) == told
    assert bench.driver.call_step_handler(step) == again
    assert bench.names().count(asks) == times


def test_a_peer_url_update_is_not_skipped_because_another_member_has_that_url(bench: Bench) -> None:
    step = replace(UPDATE, peer_urls=(URL[1],))
    assert bench.driver.call_step_handler(step) == f"n2 (7) at {URL[1]}"
    assert [member.url for member in bench.cluster.members] == [URL[1], URL[1]]


# --- promoting ---


def test_a_promotion_waits_for_health_only_if_the_next_step_needs_the_voter(bench: Bench) -> None:
    bench.cluster.serving["etcd2"] = 7
    bench.driver.call_step_handler(PROMOTE)
    assert "endpoint-health" not in bench.names()
    for _ in ("a voter already", "just promoted"):
        bench.transport.asked.clear()
        bench.driver.call_step_handler(replace(PROMOTE, waits="etcd-join"))
        assert bench.names("etcd2") == ["endpoint-health"]
        bench.cluster.members[1].learner = True


def test_a_learner_is_promoted_when_it_has_caught_up(bench: Bench) -> None:
    bench.cluster.lagging = 4
    bench.cluster.busy = 2
    assert bench.driver.call_step_handler(PROMOTE) == "voter 7"
    assert bench.names().count("member-promote") == 7
    assert not bench.cluster.members[1].learner
    assert bench.driver.call_step_handler(PROMOTE) == "already a voter (7)"
    assert bench.names().count("member-promote") == 7


@pytest.mark.slow
def test_a_learner_that_never_catches_up_fails_the_promotion(bench: Bench) -> None:
    bench.cluster.lagging = 10**6
    with pytest.raises(FleetRecoverError, match="in sync with leader"):
        bench.driver.call_step_handler(PROMOTE)
    assert bench.now >= limits.PROMOTE.total - 1


def test_promoting_a_member_missing_from_the_list_fails(bench: Bench) -> None:
    bench.cluster.members.pop()
    with pytest.raises(CommandFailed, match="it is no longer in the member list"):
        bench.driver.call_step_handler(PROMOTE)


# --- a join that failed ---


def failed_join(*, learner: bool = True) -> s.Stage:
    made = s.build_stage("join", "Join", [[replace(ADD, learner=learner), JOIN, PROMOTE]])
    assert made is not None
    return made


def test_the_learner_of_a_join_that_failed_is_removed(bench: Bench) -> None:
    bench.driver.events = seen = Onlooker()
    remove_failed_learner(bench.driver, failed_join())
    assert [member.id for member in bench.cluster.members] == [1]
    assert seen.of("note") == ["etcd2 failed to join; removing its learner so that the others can join"]


@pytest.mark.parametrize("why", ["a voter", "gone", "added as a voter"])
def test_cleanup_after_a_failure_removes_no_member_but_the_failed_learner(bench: Bench, why: str) -> None:
    if why == "a voter":
        bench.cluster.members[1].learner = False
    if why == "gone":
        bench.cluster.members.pop()
    before = [member.id for member in bench.cluster.members]
    remove_failed_learner(bench.driver, failed_join(learner=why != "added as a voter"))
    assert [member.id for member in bench.cluster.members] == before
    assert "member-remove" not in bench.names()


# --- what is written down ---


def test_the_journal_has_stage_intent_command_and_result(bench: Bench) -> None:
    made = s.build_stage("start", "Start", [[START]])
    assert made is not None
    bench.driver.run_stage(made)
    bench.journal.close()
    text = (bench.journal.path).read_text()
    assert [line.partition('"event": "')[2].partition('"')[0] for line in text.splitlines()] == [
        *("stage", "intent", "command", "result")
    ]


def test_the_most_severe_log_line_is_chosen_as_the_reason() -> None:
    ill = '{"level":"error","msg":"not fatal"}'
    assert extract_error_line(["fine", ill, "more"]) == (ill, ["fine", "more"])
    assert extract_error_line([ill, "panic: no", "more"])[0] == "panic: no"
    assert extract_error_line(["fine"]) == ("", ["fine"])


@pytest.mark.parametrize("away", [[Listed(9, "n9", "https://10.0.0.99:2380")], []])
def test_an_unhealthy_cluster_error_names_the_unreachable_member(bench: Bench, away: list[Listed]) -> None:
    """etcd says no more than "unhealthy cluster", for a minute and a half; the same command again would hear it again."""
    bench.cluster.members[1:] = away
    bench.cluster.busy = 10**6
    with pytest.raises(CommandFailed, match="unhealthy cluster") as caught:
        bench.driver.call_step_handler(ADD)
    assert ("n9 is unreachable" in (caught.value.hint or "")) is bool(away)
    assert ("`fleetrecover recover --dead n9`" in (caught.value.hint or "")) is bool(away)


def test_an_unhealthy_cluster_error_has_no_hint_if_all_members_are_reachable(bench: Bench) -> None:
    bench.cluster.members.pop()
    bench.cluster.busy = 10**6
    bench.driver.sleep = lambda _: bench.sleep(3600)
    with pytest.raises(CommandFailed, match="unhealthy cluster") as caught:
        bench.driver.call_step_handler(ADD)
    assert caught.value.hint is None


def test_a_peer_url_is_updated_even_if_member_list_fails(bench: Bench) -> None:
    bench.transport.script("etcd1", "member-list", failed(1, "context deadline exceeded"))
    assert bench.driver.call_step_handler(UPDATE) == "n2 (7) at https://10.0.0.9:2380"
    assert bench.cluster.members[1].url == "https://10.0.0.9:2380"


def test_a_promotion_is_retried_if_member_list_cannot_confirm_it(bench: Bench) -> None:
    answers = bench.cluster.answers("etcd1")
    bench.transport.script("etcd1", "member-list", [answers["member-list"], failed(1, "context deadline exceeded")])
    bench.transport.script("etcd1", "member-promote", [Unreachable("etcd1", "refused"), answers["member-promote"]])
    assert bench.driver.call_step_handler(PROMOTE) == "voter 7"
    assert not bench.cluster.members[1].learner


# --- defragmenting ---


def defragment(bench: Bench, quota: int, *raised: int) -> None:
    """Defragment member 1, whose file keeps 4096 bytes, under its alarms of these types (1 is NOSPACE, 2 CORRUPT)."""
    alarms = json.dumps({"alarms": [{"memberID": 1, "alarm": kind} for kind in raised]})
    answers = {"alarm-list": lambda *_: alarms, "endpoint-status": status()}
    answers |= dict.fromkeys(("compact", "room-to-defragment", "defragment", "alarm-disarm"), "")
    bench.transport = bench.driver.transport = Conversations({"etcd1": answers})
    bench.driver.call_step_handler(s.Defragment("etcd1", PATHS, "/d", quota, ("NOSPACE 1",)))


@pytest.mark.parametrize(("raised", "is_disarmed"), [((1,), True), ((), False), ((1, 2), False)])
def test_a_defragmentation_disarms_only_nospace_and_never_beside_corrupt(bench: Bench, raised, is_disarmed) -> None:
    defragment(bench, 4097, *raised)
    assert "defragment" in bench.names() and ("alarm-disarm" in bench.names()) is is_disarmed


def test_a_database_that_stays_at_its_quota_fails_the_step_and_keeps_the_alarm(bench: Bench) -> None:
    with pytest.raises(CommandFailed, match="the database still has"):
        defragment(bench, 4096, 1)
    assert "alarm-disarm" not in bench.names()
