"""Each check of `verify` passes on a healthy cluster and fails for the fault that it covers."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.histories import SeenRevision
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.verification import (
    CheckResult,
    Expectation,
    expect_all_hosts_as_members,
    run_verification_checks,
)
from fleetrecover.facts import (
    ROLE_LABEL,
    RUN_LABEL,
    Hashes,
    LiveMember,
    NodeFacts,
    Problem,
    Proof,
    Role,
    Supervisor,
    SupervisorKind,
    Survey,
)
from fleetrecover.records.documents import verification_document
from tests.cluster.builders import fleet_with_swapped_disks
from tests.diagnosis.builders import EQUAL_HASHES, healthy_survey, with_container, with_node_facts
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import RUN, finish
from tests.fakes.surveys import survey


def beside(seen: Survey, node: str, **more: object) -> Survey:
    """A second container on the node."""
    [own] = seen.node(node).containers
    values: dict[str, object] = {"id": "second", "name": "other", "state": "exited", "restart_policy": "no"}
    return with_node_facts(seen, node, containers=(own, replace(own, **(values | more))))  # type: ignore[arg-type]


def check(
    name: str, seen: Survey, hashes: Hashes | None = EQUAL_HASHES, expected: Expectation | None = None
) -> CheckResult:
    [found] = [
        each
        for each in run_verification_checks(seen, hashes, expected or expect_all_hosts_as_members(seen)).checks
        if each.name == name
    ]
    return found


def test_a_healthy_cluster_passes_every_check() -> None:
    seen = healthy_survey()
    verification = run_verification_checks(seen, EQUAL_HASHES, expect_all_hosts_as_members(seen))
    assert [each.name for each in verification.checks if not each.ok] == []
    assert verification.ok
    assert verification.hash_equal is True


def test_the_member_count_is_worded_in_singular_or_plural() -> None:
    assert check("members", healthy_survey()).detail == "3 members, all started, all voters"
    single = FakeFleet.broken(1)
    finish(single, RecoverOptions())
    assert check("members", single.survey()).detail == "1 member, started, a voter"


@pytest.mark.parametrize("other", [(8, 0), (7, 3), None])
def test_a_different_or_missing_hash_or_compaction_fails_the_content_check(other: tuple[int, int] | None) -> None:
    hashes = Hashes(30, {"n1": (7, 0), "n2": other, "n3": (7, 0)})
    verification = run_verification_checks(healthy_survey(), hashes, expect_all_hosts_as_members(healthy_survey()))
    assert not check("same content", healthy_survey(), hashes).ok
    assert verification.hash_equal is (False if other == (8, 0) else None)


def test_two_leaders_or_two_cluster_ids_fail_the_cluster_check() -> None:
    seen = healthy_survey()
    status = seen.node("n2").status
    assert status is not None
    assert check("one cluster", seen).ok
    assert not check("one cluster", with_node_facts(seen, "n2", status=replace(status, leader_id=status.member_id))).ok
    assert not check("one cluster", with_node_facts(seen, "n2", status=replace(status, cluster_id=5))).ok


@pytest.mark.parametrize(
    ("container", "good"),
    [
        ({"forced": True, "name": "other"}, False),  # stopped, without a policy: somebody may start it
        ({"forced": True, "name": f"etcd.fleetrecover-{RUN}"}, True),
        ({"forced": True, "name": f"etcd.fleetrecover-{RUN}", "restart_policy": "always"}, False),
        ({"forced": True, "name": f"etcd.fleetrecover-{RUN}", "state": "running"}, False),
        ({"forced": False, "name": "other"}, True),
    ],
)
def test_a_container_with_the_force_flag_fails_the_check_unless_it_is_fenced(
    container: dict[str, object], good: bool
) -> None:
    assert check("no force flag", beside(healthy_survey(), "n2", **container)).ok is good


def test_the_force_flag_on_the_nodes_own_container_fails_the_check() -> None:
    for state in ("running", "exited"):
        assert not check("no force flag", with_container(healthy_survey(), "n2", forced=True, state=state)).ok


def test_a_second_container_fails_the_check_if_it_runs_or_would_start() -> None:
    seen = healthy_survey()
    assert check("no second container", beside(seen, "n1")).ok
    assert not check("no second container", beside(seen, "n1", restart_policy="always")).ok
    assert not check("no second container", beside(seen, "n1", state="running")).ok
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.ISOLATED.value}
    assert not check("no second container", beside(seen, "n1", labels=labels)).ok


def test_a_restart_policy_is_compared_with_the_original() -> None:
    seen = healthy_survey()
    wanted = replace(expect_all_hosts_as_members(seen), policies=dict.fromkeys(("n1", "n2", "n3"), "always"))
    assert check("restart policies", seen, expected=wanted).ok
    assert not check("restart policies", with_container(seen, "n2", restart_policy="no"), expected=wanted).ok
    # where nobody has taken it away it is the operator's; that etcd stays away is said
    none = check("restart policies", with_container(seen, "n2", restart_policy="no"))
    assert none.ok
    assert "no restart policy on n2 and will not start after a reboot" in none.detail
    assert "update --restart=always" in none.detail


@pytest.mark.parametrize(("runtime", "passes"), [("static-pod", "always"), ("docker", "no")])
def test_a_manifest_belongs_in_its_place_even_if_it_was_aside_before_the_run(runtime, passes) -> None:
    before = with_container(healthy_survey(), "n2", restart_policy="no")
    before = replace(before, fleet=replace(before.fleet, etcd=replace(before.fleet.etcd, runtime=runtime)))
    wanted = expect_all_hosts_as_members(before)
    for policy in ("always", "no"):
        after = with_container(before, "n2", restart_policy=policy)
        assert check("restart policies", after, expected=wanted).ok is (policy == passes)


def test_an_unreachable_host_fails_the_restart_policy_check() -> None:
    away = NodeFacts(healthy_survey().node("n3").host, reachable=False, problem=Problem("unreachable", "n3: no answer"))
    seen = replace(healthy_survey(), nodes=(*healthy_survey().nodes[:2], away))
    found = check("restart policies", seen)
    assert (found.ok, found.detail) == (False, "n3 unreachable")


def test_a_revision_below_the_survivors_or_the_highest_seen_fails_the_check() -> None:
    hosts = ("n1", "n2", "n3")
    for more, good in ((0, True), (1, False)):
        proof = Proof(30 + more, 7, 0, 1, 9, "3.4.23")
        assert check("revision", healthy_survey(), expected=Expectation(hosts, {}, proof=proof)).ok is good
        assert (
            check(
                "revision", healthy_survey(), expected=Expectation(hosts, {}, before=SeenRevision(30 + more, "n2"))
            ).ok
            is good
        )


def test_restart_policies_are_listed_and_a_learner_is_reported_as_not_voting() -> None:
    seen = healthy_survey()
    assert check("restart policies", seen).detail == "always on n1, n2, n3"
    listed = tuple(replace(m, is_learner=m.name == "etcd-n3") for m in seen.node("n1").members or ())
    for node in ("n1", "n2", "n3"):
        seen = with_node_facts(seen, node, members=listed)
    assert check("members", seen).detail == "not voting: n3; unexpected or not a voter: n3"


def test_the_revision_check_fails_without_a_healthy_member() -> None:
    seen = healthy_survey()
    for node in seen.nodes:
        seen = with_node_facts(seen, node.name, status=None, members=None)
    found = check("revision", seen)
    assert (found.ok, found.detail) == (False, "no healthy member reported a revision")


def test_an_alarm_and_an_unhealthy_missing_or_unexpected_member_fail_their_checks() -> None:
    seen = healthy_survey()
    assert not check("no alarm", with_node_facts(seen, "n1", alarms=("NOSPACE 1",))).ok
    assert not check("healthy", with_node_facts(seen, "n3", status=None, members=None)).ok
    listed = tuple(member for member in seen.node("n1").members or () if member.name != "etcd-n3")
    for node in ("n1", "n2", "n3"):
        seen = with_node_facts(seen, node, members=listed)
    found = check("members", seen)
    assert (found.ok, found.detail) == (False, "not voting: n3")
    more = (*listed, replace(listed[0], id=9, name="stranger", peer_urls=("https://192.0.2.9:2380",)))
    for node in ("n1", "n2", "n3"):
        seen = with_node_facts(seen, node, members=more)
    assert check("members", seen).detail == "not voting: n3; unexpected or not a voter: stranger"


def test_one_differing_member_is_replaced_but_three_different_hashes_need_a_restore() -> None:
    seen = healthy_survey()
    found = {"n1": (7, 0), "n2": (8, 0), "n3": (7, 0)}

    def hint(hashes: Hashes) -> str:
        return next(
            c.hint
            for c in run_verification_checks(seen, hashes, expect_all_hosts_as_members(seen)).checks
            if c.name == "same content"
        )

    assert "`fleetrecover recover` replaces this member" in hint(Hashes(10, found))
    assert "snapshot restore" in hint(Hashes(10, found | {"n3": (9, 0)}))


def test_the_advice_for_an_unreachable_host_is_to_run_diagnose() -> None:
    fleet = FakeFleet.broken(3, 0, 1)
    survey = fleet.survey()
    check = next(
        c
        for c in run_verification_checks(survey, None, expect_all_hosts_as_members(survey)).checks
        if c.name == "restart policies"
    )
    assert not check.ok and "n3 unreachable" in check.detail
    assert check.hint == "`fleetrecover diagnose` shows why it is unreachable"


# --- what is said, word by word ---


AWAY = NodeFacts(healthy_survey().node("n3").host, reachable=False, problem=Problem("unreachable", "n3: no answer"))


def without_third() -> Survey:
    return replace(healthy_survey(), nodes=(*healthy_survey().nodes[:2], AWAY))


@pytest.mark.parametrize(
    ("name", "all_there", "one_away"),
    [
        ("members", "3 members, all started, all voters", "not voting: n3"),
        ("members in place", "each runs where its peer URL points", "each runs where its peer URL points"),
        ("healthy", "linearizable read succeeded on 3 members", "no linearizable read on n3 (n3 unreachable)"),
        ("one cluster", "cluster id c1, one leader", "cluster id c1, one leader"),
        ("no alarm", "none raised", "none raised; n3 unreachable"),
        (
            "no force flag",
            "not set on any container that could start",
            "not set on any container that could start; n3 unreachable",
        ),
        (
            "no second container",
            "no other etcd would start",
            "no other etcd would start; n3 unreachable",
        ),
        (
            "no returned member",
            "no removed member could start on old data",
            "no removed member could start on old data; n3 unreachable",
        ),
        ("revision", "revision 30", "revision 30"),
        ("same content", "hash 7 at revision 30 on 3 members", "hash 7 at revision 30 on 3 members"),
    ],
)
def test_each_check_has_a_detail_that_names_the_hosts_it_could_not_reach(
    name: str, all_there: str, one_away: str
) -> None:
    assert check(name, healthy_survey()).detail == all_there
    listed = tuple(member for member in healthy_survey().node("n1").members or () if member.name != "etcd-n3")
    seen = without_third()
    for node in ("n1", "n2") if name == "members" else ():
        seen = with_node_facts(seen, node, members=listed)
    assert check(name, seen).detail == one_away


def test_unhealthy_members_and_foreign_cluster_ids_are_named_in_the_details() -> None:
    ill = with_node_facts(healthy_survey(), "n3", status=None, members=None)
    assert check("healthy", ill).detail == "no linearizable read on n3"
    nobody = ill
    for node in ("n1", "n2"):
        nobody = with_node_facts(nobody, node, status=None, members=None)
    assert check("one cluster", nobody).detail == "cluster ids none; 0 leaders reported"
    assert check("members", nobody).detail == "no healthy member returned a member list"
    status = healthy_survey().node("n3").status
    assert status is not None
    stranger = with_node_facts(healthy_survey(), "n3", status=replace(status, cluster_id=0xD2))
    assert check("one cluster", stranger).detail == "cluster ids c1, d2; 1 leader reported"
    two = Expectation(("n1", "n2"), {})
    assert check("one cluster", stranger, expected=two).ok, "one that is not to be a member is no part of it"
    wrong = replace(status, leader_id=status.member_id)
    assert check("one cluster", with_node_facts(healthy_survey(), "n3", status=wrong), expected=two).ok


def test_a_missing_hash_fails_the_content_check_and_names_the_member() -> None:
    for hashes, told in (
        (None, "no hash available"),
        (Hashes(30, {}), "no hash available"),
        (Hashes(30, {"n1": (7, 0), "n2": None, "n3": None}), "no hash available from n2, n3"),
        (
            Hashes(30, {"n1": (7, 0), "n2": (7, 0), "n3": None}, ("n3",)),
            "n3 lacks revision 30, which n1, n2 have, and replication will not deliver it",
        ),
        (
            Hashes(30, {"n1": (7, 0), "n2": None, "n3": None}, ("n2", "n3")),
            "n2, n3 lack revision 30, which n1 has, and replication will not deliver it",
        ),
    ):
        found = check("same content", healthy_survey(), hashes)
        assert (found.ok, found.detail) == (False, told)
        judged = run_verification_checks(
            healthy_survey(), hashes, expect_all_hosts_as_members(healthy_survey())
        ).hash_equal
        assert judged is (False if hashes is not None and hashes.behind else None)
        assert ("--replace-living" in found.hint) is bool(hashes and len(hashes.behind) == 2)


def test_hashes_split_two_against_two_need_a_restore() -> None:
    fleet = FakeFleet.broken(4, 0, 0)
    finish(fleet, RecoverOptions())
    seen = fleet.survey()
    for second, alone in (((8, 0), False), ((7, 0), True)):
        hashes = Hashes(10, {"n1": (7, 0), "n2": second, "n3": (8, 0), "n4": (7, 0)})
        hint = next(
            c.hint
            for c in run_verification_checks(seen, hashes, expect_all_hosts_as_members(seen)).checks
            if c.name == "same content"
        )
        assert ("replaces this member" in hint) is alone
        assert ("--replace-living" in hint) is not alone


def test_old_data_on_a_non_member_is_reported_only_if_a_container_could_start_on_it() -> None:
    fleet = FakeFleet.broken(5, 0, 0)
    finish(fleet, RecoverOptions())
    listed = tuple(m for m in fleet.survey().node("n1").members or () if m.name in ("etcd-n1", "etcd-n2"))
    seen = fleet.survey()
    for node in seen.nodes:
        old = node.name in ("n3", "n4", "n5")
        seen = with_node_facts(seen, node.name, members=None if old else listed, **({"status": None} if old else {}))

    def told(seen: Survey) -> str:
        return check("no returned member", seen).detail

    assert told(seen) == ("a container could start on old data: n3, n4, n5; together they may form the OLD quorum")
    five = seen.node("n5")
    assert five.data is not None
    empty = with_node_facts(seen, "n5", data=replace(five.data, has_member=False))
    assert told(empty) == "a container could start on old data: n3, n4"
    idle = with_container(seen, "n5", state="exited", restart_policy="no")
    assert told(idle) == "a container could start on old data: n3, n4"
    for name in ("n1", "n2"):
        seen = with_node_facts(seen, name, status=None, members=None)
    assert told(seen) == "no member list is available"


def test_different_member_lists_are_reported_as_a_split_brain() -> None:
    seen = healthy_survey()
    members, status = seen.node("n1").members, seen.node("n3").status
    assert members is not None and status is not None
    other = tuple(replace(m, id=m.id + 50) for m in members[2:])
    seen = with_node_facts(seen, "n3", members=other, status=replace(status, member_id=other[0].id))
    found = check("no returned member", seen)
    assert (found.ok, found.detail) == (
        False,
        "SPLIT BRAIN: healthy members report different member lists: n1, n2 against n3",
    )


def test_a_missing_container_fails_the_restart_policy_check() -> None:
    seen = with_node_facts(healthy_survey(), "n3", containers=())
    found = check("restart policies", seen)
    assert (found.ok, found.detail, found.hint) == (False, "n3 has no container etcd", "")
    none = replace(expect_all_hosts_as_members(healthy_survey()), policies={"n1": "always"})
    for policy in ("unless-stopped", "always"):
        assert check(
            "restart policies", with_container(healthy_survey(), "n2", restart_policy=policy), expected=none
        ).ok
    both = with_node_facts(without_third(), "n2", containers=())
    found = check("restart policies", both)
    assert (found.detail, found.hint) == ("n2 has no container etcd; n3 unreachable", "")


def test_a_second_container_is_named_with_the_command_that_disables_it() -> None:
    seen = beside(healthy_survey(), "n1", restart_policy="always")
    found = check("no second container", seen)
    assert found.detail == "n1: other would start beside etcd (restart always)"
    assert "docker update --restart=no other" in found.hint
    runs = beside(healthy_survey(), "n1", state="running")
    found = check("no second container", runs)
    assert found.detail == "n1: other runs beside etcd"
    both = check("no second container", beside(runs, "n2", state="running"))
    assert both.detail == "n1: other runs beside etcd; n2: other runs beside etcd"
    assert "docker stop" in found.hint
    others = replace(expect_all_hosts_as_members(healthy_survey()), hosts=("n2", "n3"))
    assert check("no second container", runs, expected=others).ok, (
        "on a host that is to be no member it is nobody's matter"
    )


def test_the_highest_revision_is_shown_and_each_alarm_is_listed_once() -> None:
    seen = healthy_survey()
    status = seen.node("n2").status
    assert status is not None
    assert check("revision", with_node_facts(seen, "n2", status=replace(status, revision=41))).detail == "revision 41"
    for node in ("n1", "n2"):
        seen = with_node_facts(seen, node, alarms=("NOSPACE 1", "CORRUPT 2"))
    assert check("no alarm", seen).detail == "CORRUPT 2, NOSPACE 1"


def test_the_survivor_of_an_open_run_is_not_replaced_by_the_members_that_joined_it() -> None:
    """They agree with each other because neither got all of its data."""
    fleet = FakeFleet.broken(3, 2)
    finish(fleet, RecoverOptions())
    seen = fleet.survey()
    for node in seen.nodes:
        seen = with_node_facts(seen, node.name, run_dirs=tuple(replace(keep, finished=False) for keep in node.run_dirs))
    hint = check("same content", seen, Hashes(30, {"n1": (8, 0), "n2": (7, 0), "n3": (7, 0)})).hint
    assert "snapshot restore" in hint and "replaces this member" not in hint


# --- who is in the member list ---


def listing(*members: LiveMember) -> Survey:
    """Three hosts that serve, and all give this member list."""
    return survey(*(serving(number, members=members) for number in (1, 2, 3)))


def serving(number: int, **more: object) -> NodeFacts:
    return surveys.node(number, None, status=surveys.status(number, healthy=True, leader=1), **more)


def test_a_member_that_was_added_and_has_not_started_is_no_voter() -> None:
    *two, third = surveys.members(1, 2, 3)
    found = check("members", listing(*two, replace(third, name="")))
    assert (found.ok, found.detail) == (False, "not voting: etcd3; unexpected or not a voter: etcd3")


@pytest.mark.parametrize(
    ("dead", "good"),
    [(None, False), (frozenset(), True), (frozenset({"etcd4"}), False)],
    ids=["no run", "the run was to leave it", "the run was to remove it"],
)
def test_a_member_outside_the_inventory_passes_only_if_the_run_was_to_leave_it(
    dead: frozenset[str] | None, good: bool
) -> None:
    seen = listing(*surveys.members(1, 2, 3, 4))
    assert check("members", seen, expected=replace(expect_all_hosts_as_members(seen), dead=dead)).ok is good


def test_a_host_declared_dead_that_is_still_a_member_fails_the_check() -> None:
    two = Expectation(("etcd1", "etcd2"), {"etcd3": "declared dead"})
    found = check("members", listing(*surveys.members(1, 2, 3)), expected=two)
    assert (found.ok, found.detail) == (False, "unexpected or not a voter: etcd3")


# --- what is named, and what to type ---


def test_a_member_on_the_wrong_host_is_named() -> None:
    found = check("members in place", fleet_with_swapped_disks().survey())
    assert not found.ok
    assert "n1 runs member etcd-n2 of https://10.0.0.2:2380; n2 runs member etcd-n1" in found.detail


def test_the_container_with_the_force_flag_is_named() -> None:
    assert check("no force flag", beside(survey(serving(1)), "etcd1", forced=True)).detail == "other on etcd1"


def test_the_advice_for_a_nospace_alarm_is_to_defragment() -> None:
    assert "defrag" in check("no alarm", survey(serving(1, alarms=("NOSPACE 1",)))).hint


def test_a_read_only_login_adds_no_note_about_unread_backups() -> None:
    data = serving(1).data
    assert data is not None
    reads = replace(data, who="op (uid 1000)", unwritable="/var/lib")
    for there, told in ((reads, False), (replace(reads, forbidden="/var/lib/etcd"), True)):
        seen = survey(serving(1, data=there))
        assert (
            any(
                each.name == "kept by runs"
                for each in run_verification_checks(seen, None, expect_all_hosts_as_members(seen)).checks
            )
            is told
        )


@pytest.mark.parametrize("policy", ["no", ""])
def test_a_container_that_a_unit_recreates_needs_no_restart_policy(policy: str) -> None:
    line = "/usr/bin/docker run --name etcd etcd:v3.4"
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", line, active=True, service="simple", settings=True)
    seen = with_container(survey(serving(1, starters=(unit,))), "etcd1", restart_policy=policy)
    assert check("restart policies", seen) == CheckResult("restart policies", True, "no on etcd1", hint="")
    of_the_runs_copy = Expectation(("etcd1",), {}, policies={"etcd1": "always"})
    assert check("restart policies", seen, expected=of_the_runs_copy).ok


def test_the_restart_policy_check_says_if_there_is_no_container() -> None:
    bare = survey(surveys.node(1, containers=()))
    assert check("restart policies", bare, expected=Expectation((), {})).detail == "there is no etcd container"


@pytest.mark.parametrize(
    ("proven", "then", "good", "said"),
    [
        (7, (7, 3), True, "revision 30; the hash at 20 matches the survivor's"),
        (7, (8, 3), False, "the hash at revision 20 is 8; the survivor's was 7"),
        (7, (8, 4), True, "revision 30, not behind the survivor's 20; etcd no longer has the hash at that revision"),
        (7, None, True, "revision 30, not behind the survivor's 20; etcd no longer has the hash at that revision"),
        (0, (8, 3), True, "revision 30, not behind the survivor's 20"),
    ],
)
def test_the_hash_at_the_survivors_revision_is_compared_with_the_proof(
    proven: int, then: tuple[int, int] | None, good: bool, said: str
) -> None:
    expected = Expectation(("n1", "n2", "n3"), {}, proof=Proof(20, proven, 3, 1, 9, "3.4.23"))
    found = check("revision", healthy_survey(), replace(EQUAL_HASHES, then=then), expected)
    assert (found.ok, found.detail, found.unknown) == (good, said, "no longer" in said)
    assert check("revision", healthy_survey(), None, expected).ok


def test_each_container_without_a_restart_policy_gets_its_own_command() -> None:
    seen = healthy_survey()
    for name in ("n1", "n2", "n3"):
        [own] = seen.node(name).containers
        seen = with_node_facts(seen, name, containers=(replace(own, name=f"etcd-{name}", restart_policy="no"),))
    [check] = [
        each
        for each in run_verification_checks(seen, EQUAL_HASHES, expect_all_hosts_as_members(seen)).checks
        if each.name == "restart policies"
    ]
    for number in (1, 2, 3):
        assert f'`ssh 10.0.0.{number} "docker update --restart=always etcd-n{number}"`' in check.detail


def test_a_check_that_could_not_be_made_is_unknown_and_fails_nothing() -> None:
    seen = healthy_survey()
    assert {
        each["status"]
        for each in verification_document(
            run_verification_checks(seen, EQUAL_HASHES, expect_all_hosts_as_members(seen))
        )["checks"]
    } == {"ok"}
    seen = replace(
        seen, nodes=(*seen.nodes, NodeFacts(replace(seen.nodes[0].host, name="n4", address="10.0.0.4"), False))
    )
    told = verification_document(
        run_verification_checks(seen, EQUAL_HASHES, Expectation(("n1", "n2", "n3"), {"n4": "declared dead"}))
    )
    unknown = {each["name"] for each in told["checks"] if each["status"] == "unknown"}
    assert unknown == {"no alarm", "no force flag", "no second container", "no returned member"}
    assert told["whole"]
