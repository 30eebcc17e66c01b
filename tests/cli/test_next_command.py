"""On a terminal, `recover` goes on to the one command that it would print, if that overwrites no client's write."""

from contextlib import nullcontext
from dataclasses import replace
from itertools import chain, repeat
from types import SimpleNamespace

import pytest
import typer

import fleetrecover.cli.next_command
import fleetrecover.flows.losses
import fleetrecover.flows.lost_writes
import fleetrecover.flows.restore.observe
import fleetrecover.flows.session
import fleetrecover.flows.undelete.flow
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused, StoppedPartWay
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import AbsentDisk, Problem, Sighting
from fleetrecover.flows.recovery import observe
from fleetrecover.flows.recovery.refusal import find_harmless_next_command
from fleetrecover.history.undelete.lost_writes import LostWrites, undelete_from_backup_advice
from fleetrecover.history.undelete.planner import UndeletePlan
from fleetrecover.language.message import join_paragraphs
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.recovery.agreement import require_side_still_empty
from fleetrecover.records.results import RecoveryReport
from tests.cli.builders import CONFIRM, DEAD, LOGIN, SNAPSHOTS, flat, type_on_terminal
from tests.cluster.builders import FIRST_RUN, FORK_PROOF, NEW_TERM, finished_run_dir
from tests.diagnosis.builders import with_node_facts
from tests.fakes.logs import log
from tests.fakes.surveys import database
from tests.golden.fleets import away, lost, serving, wiped_last
from tests.golden.stage import CHOSEN, Situation
from tests.terminal import commands_in

LOST = LostWrites(FIRST_RUN, "n3", missing=(b"/orders/1", b"/orders/2"))
UNDELETE = "fleetrecover undelete --from n3:/k/original"


def only_a_snapshot(dead=0):
    return Situation(lost(wiped=3 - dead, dead=dead).survey(), catalogue=SNAPSHOTS)


def one_silent():
    return Situation(away(serving(), "n3").survey())


def two_sides(writes):
    """n1 is stopped. n2 and n3 were wiped, and serve a new cluster that has so many writes."""
    survey = serving().survey()
    cluster = survey.healthy_statuses[0].cluster_id
    for number in (2, 3):
        node = survey.node(f"n{number}")
        fresh = log(number, [(1, 3), (2, 6)], cluster=cluster, salt=7, writes=writes)
        status = replace(node.status, revision=1 + writes, commit=9, leader_id=2, raft_term=2)
        survey = with_node_facts(survey, node.name, log=fresh, status=status, db=database(1 + writes))
    old = log(1, [(1, 3), (2, 82)], cluster=cluster, writes=60)
    stopped = lost(wiped=0).survey().node("n1")
    return Situation(replace(survey, nodes=(replace(stopped, log=old, db=database(61, applied=85)), *survey.nodes[1:])))


def returned():
    """A recorded recovery went on without n3, whose log goes beyond the survivor's."""
    survey = serving().survey()
    cluster, members = survey.healthy_statuses[0].cluster_id, survey.nodes[0].members[:2]
    record = finished_run_dir(FIRST_RUN, replace(FORK_PROOF, cluster_id=cluster, last=30))
    for number in (1, 2):
        own = log(number, [(4, 30), (NEW_TERM, 9)], cluster=cluster, voters=(1, 2))
        status = replace(survey.node(f"n{number}").status, raft_term=NEW_TERM)
        survey = with_node_facts(survey, f"n{number}", log=own, status=status, members=members, run_dirs=(record,))
    stopped = lost(wiped=0).survey().node("n3")
    ahead = replace(stopped, log=log(3, [(4, 35)], cluster=cluster), db=database(25, applied=35))
    return Situation(replace(survey, nodes=(*survey.nodes[:2], ahead)))


def listing(lost_writes):
    modules = (fleetrecover.flows.lost_writes, fleetrecover.flows.losses)
    return [(module, "read_lost_writes_on_hosts", lambda *_: lost_writes) for module in modules]


RETURNED = listing(LOST)
STATES = {
    "snapshot": (only_a_snapshot, (), 20, "fleetrecover snapshot restore nightly", "Snapshot: nightly from n1"),
    "silent": (one_silent, (), 10, "fleetrecover recover --dead n3", "Left out: n3: declared dead"),
    "empty-side": (lambda: two_sides(0), (), 12, "fleetrecover recover --survivor n1", "from n1."),
    "returned": (returned, RETURNED, 12, "fleetrecover recover --survivor n1", "repair the cluster"),
}
"""The situation and its patches, the refusal's exit code and command, and a part of that command's plan."""


@pytest.mark.parametrize("state", STATES)
def test_the_plan_is_shown_after_one_login_and_cancelling_prints_the_command(state, tmp_path):
    situation, patches, code, command, plan = STATES[state]
    done = type_on_terminal(situation(), "recover", {DEAD: "n3\n"}, tmp_path, patches=patches)
    assert (done.code, done.asked) == (code, (DEAD, CONFIRM) if state == "silent" else (CONFIRM,))
    assert plan in flat(done) and done.text.count(LOGIN) == 1
    assert command in commands_in(done.text.partition("to continue:")[2])


@pytest.mark.parametrize("state", STATES)
@pytest.mark.parametrize("options", ["--yes fake", "--json", "--dry-run", ""], ids=lambda each: each or "no-terminal")
def test_an_unattended_recover_does_not_go_on(state, options, tmp_path):
    situation, patches, code, command, __ = STATES[state]
    done = type_on_terminal(
        situation(), f"recover {options}", {}, tmp_path, patches=patches, has_terminal=bool(options)
    )
    has_empty_plan = (state, options) == ("silent", "--dry-run")
    assert (done.code, done.asked) == (0 if has_empty_plan else code, ())
    assert command in commands_in(done.text) and "Continuing" not in done.text


def test_a_refusal_that_names_the_restore_gives_its_cause_once(tmp_path):
    done = type_on_terminal(only_a_snapshot(), "recover --yes fake", {}, tmp_path)
    assert " ".join(done.text.split()).count("WAL is readable") == 1
    assert commands_in(done.text) == ["fleetrecover snapshot restore nightly"]


def test_a_snapshot_of_another_cluster_is_refused(tmp_path):
    stranger = Member(0x99, "other", ("https://10.9.9.9:2380",), ())
    situation = replace(only_a_snapshot(), chosen=replace(CHOSEN, members=(stranger,)))
    done = type_on_terminal(situation, "recover", {}, tmp_path)
    assert (done.code, done.asked) == (20, ())
    assert "--other-cluster" in done.text


@pytest.mark.parametrize(
    ("line", "suggested"), [("recover", "snapshot restore nightly"), ("snapshot restore nightly", "")]
)
def test_a_restore_knows_whether_recover_has_gone_on_to_it(line, suggested, tmp_path):
    """Only then does it hand hosts that RKE does not know over to RKE's own restore."""

    def refuse(planner, *_):
        command = planner.options.suggested_as
        raise Refused(f"suggested as [{' '.join(command.arguments) if command else ''}]")

    patch = (fleetrecover.flows.restore.observe.RestorePlanner, "_check_that_rke_knows_hosts", refuse)
    done = type_on_terminal(only_a_snapshot(), line, {}, tmp_path, patches=[patch])
    assert f"suggested as [{suggested}]" in flat(done)


def test_a_cluster_that_serves_is_never_restored_over(tmp_path):
    survey = two_sides(1).survey
    survey = with_node_facts(survey, "n1", log=None, log_problem=Problem("corrupt", "the WAL is damaged"))
    done = type_on_terminal(Situation(survey, catalogue=SNAPSHOTS), "recover", {}, tmp_path)
    assert (done.code, done.asked) == (12, ())
    assert "--replace-living" in done.text


def test_a_restore_is_not_begun_while_a_host_may_have_data(tmp_path):
    undeclared = type_on_terminal(only_a_snapshot(dead=1), "recover", {}, tmp_path)
    assert undeclared.asked == () and "Continuing" not in undeclared.text
    declared = type_on_terminal(only_a_snapshot(dead=1), "recover --dead n3", {}, tmp_path)
    assert declared.asked == (CONFIRM,)
    assert commands_in(declared.text)[-1] == "fleetrecover snapshot restore nightly --dead n3"


def test_enter_keeps_a_silent_member_of_an_available_cluster(tmp_path):
    done = type_on_terminal(one_silent(), "recover", {}, tmp_path)
    assert (done.code, done.asked, commands_in(done.text)[-1]) == (10, (DEAD,), "fleetrecover recover --dead n3")


@pytest.mark.parametrize("why", ["refuses-the-login", "is-the-leader", "is-no-member"])
def test_no_question_is_asked_about_a_host_that_is_alive_or_no_member(why, tmp_path):
    survey = away(serving(), "n1" if why == "is-the-leader" else "n3").survey()
    if why == "refuses-the-login":
        survey = with_node_facts(survey, "n3", problem=Problem("login", "n3: permission denied"))
    for node in survey.healthy_nodes if why == "is-no-member" else ():
        survey = with_node_facts(survey, node.name, members=node.members[:2])
    done = type_on_terminal(Situation(survey), "recover", {}, tmp_path)
    assert (done.code, done.asked) == (10, ())


def test_cancelling_the_plan_after_the_dead_hosts_of_a_lost_quorum_is_a_refusal(tmp_path):
    done = type_on_terminal(Situation(lost(wiped=0, dead=2).survey()), "recover", {DEAD: "n2 n3\n"}, tmp_path)
    assert (done.code, done.asked) == (20, (DEAD, CONFIRM))
    assert commands_in(done.text)[-1] == "fleetrecover recover --dead n2 --dead n3"


def test_two_sides_with_writes_are_refused(tmp_path):
    done = type_on_terminal(two_sides(1), "recover", {}, tmp_path)
    assert (done.code, done.asked) == (12, ())
    assert "choose one side" in flat(done)


def test_the_other_side_is_not_kept_against_the_operators_choice(tmp_path):
    done = type_on_terminal(two_sides(0), "recover --survivor n2", {}, tmp_path)
    assert (done.code, done.asked) == (12, ())


@pytest.mark.parametrize(
    ("more", "cost"),
    [
        ({"changed": (b"/a",)}, "the change of 1 key"),
        ({"deleted": (b"/a", b"/b")}, "the deletion of 2 keys"),
        ({"gone": (b"/a",), "changed_and_gone": (b"/a",)}, "the change of 1 key"),
        ({"leased": (b"/a",)}, "the creation of 1 key"),
        ({"is_incomplete": True}, "any write that could not be listed"),
        ({"problem": "it is too large"}, "any write that could not be listed"),
    ],
)
def test_returned_writes_that_undelete_does_not_bring_back_are_refused_with_their_cost(more, cost, tmp_path):
    patches = listing(replace(LOST, **more))
    done = type_on_terminal(returned(), "recover", {}, tmp_path, patches=patches)
    assert (done.code, done.asked) == (12, ())
    assert cost in flat(done)
    assert "Continuing" not in done.text
    chosen = type_on_terminal(returned(), commands_in(done.text)[-1][13:], {}, tmp_path, patches=patches)
    assert "Data loss: yes" in flat(chosen) and cost in flat(chosen)


def test_a_command_that_runs_no_undelete_does_not_promise_the_keys(tmp_path):
    done = type_on_terminal(returned(), "recover --survivor n1", {}, tmp_path, patches=RETURNED, has_terminal=False)
    assert "Data loss: 2 keys, until you run `undelete`" in flat(done)


def in_turn(module, name, *values):
    """Return the patch for a function that gives these values in turn, and then the last one."""
    results = chain(values, repeat(values[-1]))
    return module, name, lambda *_, **__: next(results)


def confirm_and_see_whether_it_runs(situation, line, directory, *patches):
    def apply(*_):
        raise typer.Exit(0)

    session = fleetrecover.flows.session
    stubs = [(session, "lock_nodes", lambda *_: nullcontext(SimpleNamespace(token="")))]
    stubs.append((session, "_apply_and_record", apply))
    return type_on_terminal(situation, line, {CONFIRM: "fake\n"}, directory, patches=[*stubs, *patches])


@pytest.mark.parametrize(
    ("line", "writes", "code", "asked"),
    [
        ("recover", (0, 0, 0), 0, (CONFIRM,)),
        ("recover", (0, 1), 12, ()),
        ("recover", (0, 0, 1), 20, (CONFIRM,)),
        ("recover --survivor n1", (0, 1), 20, (CONFIRM,)),
        ("recover --survivor n1", (1, 2), 0, (CONFIRM,)),
    ],
)
def test_a_side_may_take_writes_meanwhile_only_if_it_was_shown_with_writes(line, writes, code, asked, tmp_path):
    surveys = in_turn(observe, "survey_until_settled", *(two_sides(each).survey for each in writes))
    done = confirm_and_see_whether_it_runs(two_sides(0), line, tmp_path, surveys)
    assert (done.code, done.asked) == (code, asked)


@pytest.mark.parametrize(("before", "now", "code"), [(0, 0, 0), (0, 1, 20), (1, 2, 0)])
def test_a_saved_plan_for_an_empty_side_does_not_cover_its_first_write(before, now, code, tmp_path):
    assert type_on_terminal(two_sides(before), "--json plan --survivor n1 -o plan.json", {}, tmp_path).code == 0
    done = confirm_and_see_whether_it_runs(two_sides(now), "recover --survivor n1 --plan plan.json", tmp_path)
    assert done.code == code


def test_a_write_between_the_last_survey_and_the_fence_stops_the_run():
    empty, written, grown = (two_sides(writes).survey for writes in range(3))
    require_side_still_empty(empty, empty, ("n2", "n3"))
    require_side_still_empty(written, grown, ("n2", "n3"))
    with pytest.raises(StoppedPartWay, match="a client wrote to n2, n3"):
        require_side_still_empty(empty, written, ("n2", "n3"))


@pytest.mark.parametrize(("changed", "code"), [((), 0), ((b"/orders/1",), 20)])
def test_returned_keys_are_compared_again_after_the_prompt(changed, code, tmp_path):
    lists = in_turn(fleetrecover.flows.losses, "read_lost_writes_on_hosts", LOST, replace(LOST, changed=changed))
    done = confirm_and_see_whether_it_runs(returned(), "recover", tmp_path, *RETURNED, lists)
    assert (done.code, done.asked) == (code, (CONFIRM,))


@pytest.mark.parametrize(("empty_surveys", "code", "asked"), [(0, 20, ()), (1, 20, (CONFIRM,)), (2, 0, (CONFIRM,))])
def test_a_restore_that_finds_data_is_not_gone_on_with(empty_surveys, code, asked, tmp_path):
    empty = only_a_snapshot().survey
    with_data = with_node_facts(empty, "n1", db=database(500))
    surveys = in_turn(fleetrecover.flows.restore.observe, "take_survey", *[empty] * empty_surveys, with_data)
    done = confirm_and_see_whether_it_runs(only_a_snapshot(), "recover", tmp_path, surveys)
    assert (done.code, done.asked) == (code, asked)


def test_an_empty_side_is_not_given_up_while_a_disk_is_absent(tmp_path):
    survey = two_sides(0).survey
    data = replace(survey.node("n2").data, absent=AbsentDisk("/var/lib/etcd", "/etc/fstab", written=60, bypassed=True))
    unmounted = with_node_facts(survey, "n2", data=data)
    done = type_on_terminal(Situation(unmounted), "recover", {}, tmp_path)
    assert (done.code, done.asked) == (12, ())
    assert "fleetrecover recover --survivor n1" in commands_in(done.text)

    # That advice has a second command, which alone stops `recover`. The disk must stop it whatever the advice says.
    options = RecoverOptions()
    diagnosis = diagnose(survey, options)
    assert find_harmless_next_command(survey, options, diagnosis, diagnosis.cause.advice).survivor == "n1"
    assert find_harmless_next_command(unmounted, options, diagnosis, diagnosis.cause.advice) is None


@pytest.mark.parametrize("options", ["", "-v"])
def test_the_plan_for_returned_writes_says_that_they_come_back(options, tmp_path):
    plan = flat(type_on_terminal(returned(), f"recover {options}", {}, tmp_path, patches=RETURNED))
    assert "Data loss: none. The data of n3 is backed up first." in plan
    assert "Comes back: 2 keys under /orders/, with `undelete`" in plan
    assert [word for word in ("Removed:", "removed keys", "Reverted:", "is discarded") if word in plan] == []


def test_giving_up_the_running_cluster_for_a_returned_member_is_a_loss(tmp_path):
    done = type_on_terminal(returned(), "recover --survivor n3", {}, tmp_path, patches=RETURNED)
    assert "Data loss: yes" in flat(done)


@pytest.mark.parametrize(("answer", "refuses"), [("fake\n", False), ("\n", False), ("fake\n", True)])
def test_the_repair_is_followed_by_its_undelete_which_is_printed_unless_it_has_run(answer, refuses, tmp_path):
    left = "Left to do: start n2."
    advice = join_paragraphs([undelete_from_backup_advice(replace(LOST, backup="/k/original")), left])
    losses = replace(LOST.summarize_losses("n1"), backed_up=("n3",))
    repair = RecoveryReport(FIRST_RUN, "recovered", Remedy.REPAIR, None, 1, 1, None, exit_code=10)
    repair = replace(repair, next_steps=as_advice(advice), after_undelete=as_advice(left), losses=losses)

    def undelete(env, options):
        assert options.snapshot == "n3:/k/original"
        report = fleetrecover.flows.undelete.flow.UndeleteReport(UndeletePlan(7, (), 0), "revision 7", "n3", "nothing")
        env.confirm(report)
        if refuses:
            raise Refused("the backup is gone")
        return report

    patches = [
        (fleetrecover.cli.next_command, "recover", lambda *_: repair),
        (fleetrecover.flows.undelete.flow, "undelete_keys", undelete),
    ]
    done = type_on_terminal(returned(), "recover", {CONFIRM: answer}, tmp_path, patches=patches)
    end = done.text.partition("to continue:")[2]
    assert (done.code, done.asked, done.text.count(LOGIN), done.text.count(left)) == (10, (CONFIRM,), 1, 1)
    assert left in end and (UNDELETE in commands_in(end)) == (refuses or answer == "\n")


def replaced_at_another_address(**answers):
    """The voter n3 is on no host, and the inventory's n3 is an empty machine at another address."""
    survey = wiped_last(serving()).survey()
    *listed, lost_voter = survey.nodes[0].members
    lost_voter = replace(lost_voter, name="lost", peer_urls=("https://10.9.0.3:2380",))
    for name in ("n1", "n2"):
        survey = with_node_facts(survey, name, members=(*listed, lost_voter))
    sighting = Sighting(address="10.9.0.3", member_id=lost_voter.id, witness="n1", **answers)
    return Situation(replace(survey, sightings=(sighting,) if answers else ()))


BY_ADDRESS = "Type their addresses to declare them dead: "


def test_a_disconnected_voter_without_a_host_is_asked_about_before_the_plan(tmp_path):
    situation = replaced_at_another_address(client="silent", peer="silent")
    done = type_on_terminal(situation, "recover", {BY_ADDRESS: "10.9.0.3\n"}, tmp_path)
    assert done.asked == (BY_ADDRESS, CONFIRM) and "Remove lost: declared dead; Add n3" in flat(done)


def test_without_a_terminal_such_a_voter_gets_no_plan_but_the_command(tmp_path):
    situation = replaced_at_another_address(client="refused", peer="refused")
    done = type_on_terminal(situation, "recover --yes fake", {}, tmp_path, has_terminal=False)
    assert done.code == 10
    assert "Plan " not in done.text
    assert "lost (10.9.0.3)" in flat(done)
    assert commands_in(done.text)[-1] == "fleetrecover recover --dead lost"


@pytest.mark.parametrize("answers", [{"peer": "open", "is_this_cluster": True}, {}], ids=["connected", "unknown"])
def test_a_voter_without_a_host_that_may_be_connected_stops_no_addition(answers, tmp_path):
    done = type_on_terminal(replaced_at_another_address(**answers), "recover", {BY_ADDRESS: "\n"}, tmp_path)
    assert done.asked == (CONFIRM,) and "Add n3" in flat(done)


def test_a_disconnected_voter_without_a_host_is_not_asked_about_if_no_host_waits(tmp_path):
    survey = replaced_at_another_address(client="silent", peer="silent").survey
    survey = replace(survey, nodes=survey.nodes[:2], fleet=replace(survey.fleet, hosts=survey.fleet.hosts[:2]))
    done = type_on_terminal(Situation(survey), "recover", {BY_ADDRESS: "\n"}, tmp_path)
    assert (done.code, done.asked) == (10, ())
