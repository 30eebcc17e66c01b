"""Every suggested command can be typed, is not refused, and makes progress."""

import json
from dataclasses import asdict, replace
from typing import Any, cast

import pytest

from fleetrecover.cluster.declared_dead import dead_argument_for, resolve_dead_arguments
from fleetrecover.cluster.members import ClusterMember, live_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond
from fleetrecover.diagnosis.verification import expect_hosts_as_members
from fleetrecover.endings.conclusion import conclude_from_diagnosis, diagnose_and_verify
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.endings.run_advice import declare_dead_advice
from fleetrecover.errors import Degraded, InputError
from fleetrecover.facts import Container, Problem, RunDir, RunManifest, Survey
from fleetrecover.flows import salvage
from fleetrecover.flows.recovery import flow, observe
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.shell.probes import parse_run_manifest
from fleetrecover.steps import RemoveMember
from tests.diagnosis.builders import DOWN, assert_blocked, rebootstrapped_member, unreachable_node
from tests.fakes.logs import log
from tests.fakes.nodes import CLUSTER
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.planning.builders import degraded_fleet, plan_for_fleet


def serving(*numbers: int, listed: tuple[int, ...] = (1, 2, 3)) -> Survey:
    """These serve, of a list of members; the others of three hosts are off."""
    found = [
        node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(*listed))
        if n in numbers
        else unreachable_node(n)
        for n in (1, 2, 3)
    ]
    return survey(*found)


def told(seen: Survey, *dead: str) -> tuple[Remedy, str, str]:
    """The remedy, what the findings advise of n3 or nobody, and what is to be typed next."""
    wish = RecoverOptions(frozenset(dead))
    found = conclude_from_diagnosis(seen, diagnose(seen, wish), options=wish)
    advice = "; ".join(f.advice for f in found.diagnosis.findings if f.node in (None, "etcd3"))
    return found.diagnosis.remedy, advice, decide_next_steps(seen, found.diagnosis).text


# --- a member's host is off while quorum stands ---


def test_the_advice_for_an_unreachable_member_is_to_bring_it_back_or_declare_it_dead() -> None:
    remedy, advice, following = told(serving(1, 2))
    assert remedy is Remedy.NONE, "nothing is ours to do"
    for words in (advice, following):
        assert "bring etcd3 back; or, if powered off" in words
        assert "remove with `fleetrecover recover --dead etcd3`" in words
        assert "mends" not in words


def test_recover_with_nothing_to_do_gives_the_same_advice_as_diagnose(monkeypatch: pytest.MonkeyPatch) -> None:
    seen = serving(1, 2)
    nothing = cast("Any", None)
    for module in (observe, salvage):
        monkeypatch.setattr(module, "collect_member_hashes", lambda *_: None)
    means = RecoverEnvironment(seen.fleet, nothing, nothing, nothing)
    with pytest.raises(Degraded) as caught:
        flow.build_report_if_healthy(means, seen, diagnose(seen, RecoverOptions()))
    assert caught.value.hint == decide_next_steps(seen, diagnose_and_verify(seen, RecoverOptions()).diagnosis).text
    assert "--dead etcd3" in (caught.value.hint or "")


def test_a_member_that_is_declared_dead_is_removed_by_a_repair() -> None:
    remedy, _, following = told(degraded_fleet(3, 1, gone=1).survey(), "n3")
    assert remedy is Remedy.REPAIR
    assert following.startswith("`fleetrecover recover --dead n3` will repair")


def test_a_member_without_a_name_is_called_by_its_id() -> None:
    nameless = ClusterMember(0xCA, "", (), learner=False, host=None)
    assert (nameless.label_with_noun, replace(nameless, name="old").label_with_noun) == ("member ca", "member old")


def test_dead_is_never_advised_for_the_host_of_the_leader() -> None:
    """The leader runs elsewhere on a copy of that host's disk, so `--dead` would be refused."""
    seen = serving(1, 2)
    led = survey(
        *(
            replace(each, status=status(each.status.member_id, healthy=True, leader=3)) if each.status else each
            for each in seen.nodes
        )
    )
    assert "--dead" not in "; ".join(told(led)[1:])
    again = "`fleetrecover recover --dead etcd3`"
    for where, said in ((seen, True), (led, False)):
        assert (again in declare_dead_advice(where, live_members(where, where.nodes), frozenset())) is said
    nobody = survey(unreachable_node(1), unreachable_node(2))
    assert "--dead" not in declare_dead_advice(nobody, (), frozenset()), "nobody is left to go on with"


def test_dead_is_never_advised_for_a_host_that_rejects_the_login() -> None:
    seen = serving(1, 2)
    locked = replace(seen.nodes[2], problem=Problem("login", "etcd3: no key was accepted", "ssh-copy-id root@etcd3"))
    _, advice, following = told(replace(seen, nodes=(*seen.nodes[:2], locked)))
    assert "--dead" not in advice + following
    assert "ssh-copy-id" in following


def test_a_reachable_member_is_repaired_while_another_is_unreachable() -> None:
    fleet = degraded_fleet(5, 2, gone=1)
    seen = fleet.survey()
    found = diagnose(seen, RecoverOptions())
    assert found.remedy is Remedy.REPAIR, "n4 can be started or replaced"
    assert [f.node for f in found.findings if f.waits] == ["n5"]


def test_an_unreachable_host_that_is_not_a_member_is_awaited() -> None:
    remedy, advice, following = told(serving(1, 2, listed=(1, 2)))
    assert remedy is Remedy.NONE
    assert "start etcd3 (keep its disk if you can), then run `fleetrecover recover`" in advice
    assert "--dead" not in following and "start etcd3" in following


# --- words that can be typed ---


@pytest.mark.parametrize(
    ("name", "host", "word"),
    [("old", None, "old"), ("", None, "ca"), ("etcd1", None, "ca"), ("old", "etcd2", "etcd2")],
)
def test_the_dead_argument_for_a_member_is_one_unambiguous_word(name: str, host: str | None, word: str) -> None:
    """A label with a space is two arguments, and a host's name would mean that host."""
    assert dead_argument_for(serving(1, 2), ClusterMember(0xCA, name, (), learner=False, host=host)) == word


def test_a_member_without_a_host_is_reported_with_the_command_that_removes_it() -> None:
    seen = serving(1, 2, 3, listed=(1, 2, 3, 0xCA))
    remedy, advice, _ = told(seen)
    assert remedy is Remedy.NONE
    assert "remove with `fleetrecover recover --dead etcd202`" in advice
    assert diagnose(seen, RecoverOptions(frozenset({"ca"}))).remedy is Remedy.REPAIR


def test_the_advice_says_that_a_member_without_a_host_may_be_on_an_unreachable_one() -> None:
    remedy, advice, _ = told(serving(1, 2, listed=(1, 2, 0xCA)))
    assert remedy is Remedy.NONE
    assert "bring etcd3 back: it may have the data of etcd202; add its host" in advice


def test_a_nameless_voter_of_the_committed_configuration_is_declared_dead_by_its_id() -> None:
    one = log(1, [(2, 20)], voters=(1, 2, 0xCA), voters_at_end=(1, 2))
    nameless = replace(one.configuration, members=tuple(m for m in one.configuration.members if m.id != 0xCA))
    first = node(1, replace(one, configuration=nameless), containers=DOWN)
    found = diagnose(survey(first, node(2, None, containers=DOWN), node(3, None, containers=DOWN)), RecoverOptions())
    assert_blocked(found, "unaccounted")
    assert found.cause is not None and found.cause.advice.endswith("`fleetrecover recover --dead ca`")


# --- nothing is promised that would be refused ---


def no_container() -> Survey:
    return survey(node(1, log(1, [(2, 20)], voters=(1,)), containers=()))


def test_the_diagnosis_is_blocked_if_the_plan_would_be_refused() -> None:
    seen = no_container()
    assert diagnose(seen, RecoverOptions()).remedy is Remedy.RESET, "else this tests nothing"
    found = conclude_from_diagnosis(seen, diagnose(seen, RecoverOptions()), options=RecoverOptions())
    assert (found.verdict, found.diagnosis.remedy) == (Verdict.QUORUM_LOST, Remedy.BLOCKED)
    assert found.diagnosis.cause is not None and found.diagnosis.cause in found.diagnosis.findings
    assert "etcd1 has no etcd container" in found.diagnosis.cause.message
    assert "will recover" not in decide_next_steps(seen, found.diagnosis).text


def test_the_findings_of_a_blocked_diagnosis_do_not_promise_a_repair() -> None:
    forced = container("exited", name="etcd", forced=True)
    seen = survey(node(1, log(1, [(2, 20)]), containers=(forced,)), unreachable_node(2), unreachable_node(3))
    [flag] = [f for f in diagnose(seen, RecoverOptions()).findings if f.code == "force-flag"]
    assert flag.advice == "`fleetrecover recover` removes the flag", "else this tests nothing"
    assert flag.severity is Severity.ERROR, "its restart policy brings it back"
    found = diagnose_and_verify(seen, RecoverOptions())
    assert found.diagnosis.remedy is Remedy.BLOCKED
    [flag] = [f for f in found.diagnosis.findings if f.code == "force-flag"]
    assert "`fleetrecover" not in flag.advice


# --- the same words, typed again ---


def told_before(*, finished: bool, undone: bool = False) -> RunDir:
    """A run that was told `--dead old`, which stood for member ca then."""
    manifest = RunManifest("r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", dead=("ca",), meant=(("old", "ca"),))
    return RunDir("r1", "/d/r1", manifest, original=True, finished=finished, undone=undone)


def reborn(keep: RunDir, *, away: bool = False) -> Survey:
    """Host etcd3 has a new member that is called `old`, as the one was that is gone."""
    listed = (*members(1, 2), replace(members(3)[0], name="old"))
    serve = [
        node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=listed, run_dirs=(keep,))
        for n in (1, 2, 3)
    ]
    return survey(*serve[:2], unreachable_node(3) if away else serve[2])


@pytest.mark.parametrize("finished", [False, True])
def test_a_repeated_dead_argument_means_the_member_that_the_run_recorded(finished: bool) -> None:
    """It is accepted, and does not mean the new member of the same name."""
    seen = reborn(told_before(finished=finished))
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"old"}))).dead == {"ca"}
    refuse_dead_hosts_that_respond(seen, RecoverOptions(frozenset({"old"})))
    diagnose(seen, RecoverOptions(frozenset({"old"})))
    whole = replace(seen, nodes=tuple(replace(n, members=members(1, 2, 3)) for n in seen.nodes))
    diagnose(whole, RecoverOptions(frozenset({"old"})))


def test_after_the_run_a_dead_argument_means_the_new_member_if_its_host_is_unreachable() -> None:
    words = RecoverOptions(frozenset({"old"}))
    assert resolve_dead_arguments(reborn(told_before(finished=True), away=True), words).dead == {"etcd3"}
    assert resolve_dead_arguments(reborn(told_before(finished=False), away=True), words).dead == {"ca"}
    assert resolve_dead_arguments(reborn(told_before(finished=True, undone=True)), words).dead == {"etcd3"}


def test_the_resolution_of_a_dead_argument_is_recorded_and_read_back() -> None:
    away = serving(1, 2, 3, listed=(1, 2, 3, 0xCA))
    meant = resolve_dead_arguments(away, RecoverOptions(frozenset({"etcd202", "etcd1"})))
    assert meant.dead == {"ca", "etcd1"} and meant.meant == {("etcd202", "ca")}
    assert resolve_dead_arguments(away, meant) == meant
    silent = survey(*(node(n, log(n, [(2, 20)]), containers=DOWN) for n in (1, 2)), unreachable_node(3))
    named = replace(silent, nodes=(*silent.nodes[:2], replace(silent.nodes[2], containers=())))
    assert resolve_dead_arguments(named, RecoverOptions(frozenset({"etcd3x"}))).meant == frozenset()
    assert resolve_dead_arguments(named, RecoverOptions(frozenset({"3"}))).meant == {("3", "etcd3")}, (
        "a host's member is nobody once it is replaced"
    )
    manifest = told_before(finished=False).manifest
    assert manifest is not None
    assert parse_run_manifest(json.dumps(asdict(manifest))) == manifest


def test_an_unknown_dead_argument_is_rejected_during_a_run() -> None:
    seen = reborn(told_before(finished=False))
    with pytest.raises(InputError, match="--dead older: there is no such host"):
        diagnose(seen, RecoverOptions(frozenset({"older"})))


# --- where a member may be, and what is left without it ---


def test_the_advice_names_the_unreachable_hosts_that_may_hold_an_unaccounted_member() -> None:
    """After a swap of disks the member may be running there."""
    one, two = (node(n, log(n, [(2, 20)], voters=(1, 2, 0xCA)), containers=DOWN) for n in (1, 2))
    found = diagnose(survey(one, two, unreachable_node(3)), RecoverOptions())
    assert_blocked(found, "unaccounted")
    assert found.cause is not None
    assert found.cause.advice.startswith("bring etcd3 back: it may have the data of etcd202; ")
    spare, four = (
        replace(unreachable_node(3), host=replace(unreachable_node(3).host, name="spare")),
        frozenset({1, 2, 4, 0xCA}),
    )
    known = [node(n, log(n, [(2, 20)], voters=tuple(four)), containers=DOWN) for n in (1, 2)]
    found = diagnose(survey(*known, spare, unreachable_node(4)), RecoverOptions())
    assert found.cause is not None and found.cause.advice.startswith(
        "bring spare back: it may have the data of etcd202; "
    )
    closed = replace(unreachable_node(4), problem=Problem("login", "etcd4: permission denied"))
    found = diagnose(survey(*known, spare, closed), RecoverOptions())
    assert found.cause is not None
    assert "fix the login to etcd4" in found.cause.advice
    assert "make etcd202 reachable; or, if powered off" in found.cause.advice
    assert "--dead etcd4" not in found.cause.advice
    given_up = diagnose(survey(one, two, unreachable_node(3)), RecoverOptions(frozenset({"etcd3"})))
    assert given_up.cause is not None
    assert given_up.cause.advice.startswith("if etcd3 still exists, bring it back: it may have the data of etcd202; ")


def test_dead_is_not_advised_if_no_other_wal_is_readable() -> None:
    found = diagnose(survey(node(1, None, containers=DOWN), unreachable_node(2)), RecoverOptions())
    assert_blocked(found, "unaccounted")
    assert found.cause is not None
    assert "--dead" not in found.cause.advice and "`fleetrecover snapshot list`" in found.cause.advice
    with_one = diagnose(
        survey(node(1, log(1, [(2, 20)], voters=(1, 2)), containers=DOWN), unreachable_node(2)), RecoverOptions()
    )
    assert with_one.cause is not None and "--dead etcd2" in with_one.cause.advice


def test_the_advice_for_a_missing_container_names_the_host_to_copy_it_from() -> None:
    alone = conclude_from_diagnosis(
        no_container(), diagnose(no_container(), RecoverOptions()), options=RecoverOptions()
    )
    advice = decide_next_steps(no_container(), alone.diagnosis).text
    assert "`fleetrecover recover` builds one" in advice and "rke up" not in advice
    [bare] = no_container().nodes
    seen = survey(bare, node(2, None, containers=DOWN))
    [told_of] = [f for f in diagnose(seen, RecoverOptions()).findings if f.code == "no-container"]
    assert told_of.advice.endswith("`fleetrecover recover` creates one like etcd2's"), "even for the survivor"
    wiped = node(1, None, containers=())
    seen = survey(wiped, node(2, None, containers=DOWN))
    [told_of] = [f for f in diagnose(seen, RecoverOptions()).findings if f.code == "no-container"]
    assert "fleetrecover recover" not in told_of.advice, "nobody has a log: it would refuse"
    seen = survey(wiped, node(2, log(2, [(2, 20)]), containers=DOWN))
    [told_of] = [f for f in diagnose(seen, RecoverOptions()).findings if f.code == "no-container"]
    assert told_of.advice.endswith("`fleetrecover recover` creates one like etcd2's")


# --- a container that carries the force flag ---


@pytest.mark.parametrize(("state", "remedy"), [("running", Remedy.REPAIR), ("exited", Remedy.NONE)])
def test_a_running_container_with_the_force_flag_is_repaired(state: str, remedy: Remedy) -> None:
    forced = node(
        1,
        log(1, [(2, 20)], voters=(1,)),
        status=status(1, healthy=True, leader=1),
        members=members(1),
        containers=(container(state, forced=True),),
    )
    assert diagnose(survey(forced), RecoverOptions()).remedy is remedy


def test_a_forced_container_without_a_restart_policy_sets_no_expected_policy() -> None:
    """The operator disabled it as advised, and the replacement gets the fleet's policy."""
    one = node(1, log(1, [(2, 20)]), containers=(container("exited", forced=True, restart_policy="no"),))
    two = node(2, log(2, [(2, 20)]), containers=(container("exited", restart_policy="no"),))
    three = node(3, log(3, [(2, 20)]), containers=(container("exited", forced=True),))
    wanted = expect_hosts_as_members(survey(one, two, three), ("etcd1", "etcd2", "etcd3"), {}, None)
    assert wanted.policies == {"etcd2": "no", "etcd3": "always"}


# --- one that was begun anew has nothing to lose ---


def test_a_stopped_wiped_member_with_a_longer_wal_does_not_block_a_repair() -> None:
    """Advice to stop the empty side would make no progress."""
    live = [rebootstrapped_member(n, commit=9, revision=6, salt=0) for n in (2, 3)]
    anew = node(1, log(1, [(1, 3), (5, 9)], salt=7, writes=0), db=database(1), containers=DOWN)
    assert diagnose(survey(anew, *live), RecoverOptions()).remedy is Remedy.REPAIR
    written = replace(anew, log=log(1, [(1, 3), (5, 9)], salt=7, writes=1))
    assert_blocked(diagnose(survey(written, *live), RecoverOptions()), "forgotten")


def test_a_rebootstrapped_member_is_replaced_and_not_started() -> None:
    fleet = degraded_fleet(3, 1)
    [own] = [member.id for member in fleet.live if member.name == "etcd-n3"]
    fleet.nodes[2].data = log(own, [(7, 12)], writes=0, cluster=CLUSTER)
    plan = plan_for_fleet(fleet)
    [removed] = [step for step in plan.steps if isinstance(step, RemoveMember)]
    assert (removed.member_id, removed.why) == (own, "it bootstrapped a new, empty cluster")
    assert plan.joins == ("n3",)
    fleet.nodes[2].data = log(own, [(7, 12)], writes=1, cluster=CLUSTER)
    assert diagnose(fleet.survey(), RecoverOptions()).remedy is Remedy.BLOCKED


def test_a_forced_container_beside_a_healthy_member_is_removed_by_hand() -> None:
    """`recover` does not touch that container."""
    beside = container("exited", id="b", name="etcd-old", forced=True, restart_policy="no")

    def advice(*containers: Container, healthy: bool = True) -> list[str]:
        said = status(1, healthy=healthy, leader=1)
        one = node(1, log(1, [(2, 20)], voters=(1,)), status=said, members=members(1), containers=containers)
        return [f.advice for f in diagnose(survey(one), RecoverOptions()).findings if f.code == "force-flag"]

    [told_of] = advice(container(), beside)
    assert told_of.endswith('`ssh 10.0.0.1 "docker update --restart=no etcd-old && docker rm etcd-old"`')
    ours = ["`fleetrecover recover` removes the flag"]
    assert advice(container(), beside, healthy=False) == ours
    assert advice(container(forced=True)) == ours


def test_a_name_shared_with_a_reachable_member_is_not_the_dead_argument() -> None:
    """It would mean the reachable host."""
    seen = serving(1, 2, listed=(1, 2, 3))
    assert dead_argument_for(seen, ClusterMember(0xCA, "etcd-2", (), learner=False, host=None)) == "etcd-2"
    named = replace(members(2)[0], name="old")
    first = replace(seen.nodes[0], members=(members(1)[0], named))
    assert (
        dead_argument_for(survey(first, *seen.nodes[1:]), ClusterMember(0xCA, "old", (), learner=False, host=None))
        == "ca"
    )
