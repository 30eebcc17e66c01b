"""Preconditions are checked before the first change, and only for the remedies that need them."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.diagnose import diagnose, remedy_blocking_findings
from fleetrecover.diagnosis.finding import Severity, find_error_forbidding_remedy
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.runs import interrupted_undo_finding
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import Refused
from fleetrecover.facts import ROLE_LABEL, RunDir, Supervisor, Survey
from fleetrecover.flows.recovery.observe import refuse_blocked_diagnosis
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import Fence
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet, Unit, fleeting, make_container
from tests.fakes.recovery import RUN, finish
from tests.fakes.surveys import members, node, status, survey
from tests.planning.builders import database_at


def auto_removed(fleet: FakeFleet, *numbers: int) -> FakeFleet:
    for number in numbers:
        node = fleet.nodes[number - 1]
        assert node.container is not None
        spec = replace(require_container_spec(node.container.spec), auto_remove=True, restart="")
        node.container = replace(node.container, state="running", restart_policy="no", spec=spec)
    return fleet


def with_auth(survey: Survey) -> Survey:
    db = replace(database_at(30), auth_enabled=True, admins=("root",))
    return replace(survey, nodes=tuple(replace(n, db=db) if n.log else n for n in survey.nodes))


def codes(found: Diagnosis, severity: Severity) -> set[str]:
    return {finding.code for finding in found.findings if finding.severity is severity}


def test_an_etcd_that_was_started_with_rm_is_never_fenced() -> None:
    """Stopping such a container removes it."""
    survey = auto_removed(FakeFleet.broken(3, wiped=2), 2).survey()
    found = diagnose(survey, RecoverOptions())
    assert found.remedy is Remedy.RESET
    with pytest.raises(Refused, match=r"n2: container etcd was started with --rm.*nothing was changed") as told:
        refuse_blocked_diagnosis(found)
    assert "run-config n2" in (told.value.hint or "")
    plan = make_plan(survey, found, RecoverOptions(), run=RUN, started="2026-01-01T00:00:00Z")
    assert not [step for step in plan.steps if isinstance(step, Fence) and step.node == "n2"]


def test_rm_on_a_healthy_member_is_only_a_note() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    node = fleet.nodes[0]
    assert node.container is not None
    spec = replace(require_container_spec(node.container.spec), auto_remove=True)
    node.container = replace(node.container, spec=spec)
    found = diagnose(fleet.survey(), RecoverOptions())
    assert (found.verdict, found.forbidding_finding) == (Verdict.HEALTHY, None)
    assert "auto-remove" in codes(found, Severity.INFO)


def test_authentication_forbids_a_reset_and_not_a_start() -> None:
    """Health checks, hashkv and member add need a user, but starting a member does not."""
    found = diagnose(with_auth(FakeFleet.broken(3, wiped=2).survey()), RecoverOptions())
    with pytest.raises(Refused, match="authentication is on") as told:
        refuse_blocked_diagnosis(found)
    assert "ETCDCTL_USER" in (told.value.hint or "")
    start = diagnose(with_auth(FakeFleet.broken(3, wiped=1).survey()), RecoverOptions())
    assert (start.remedy, start.forbidding_finding) == (Remedy.START, None)
    refuse_blocked_diagnosis(start)


def test_authentication_without_a_user_forbids_a_repair() -> None:
    """etcd would reject the membership change half way through the run."""
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    seen = with_auth(fleet.survey())
    [*others, last] = seen.nodes
    ill = replace(last, status=None, db=None, log=None, members=None)
    found = diagnose(replace(seen, nodes=(*others, ill)), RecoverOptions())
    assert found.remedy is Remedy.REPAIR
    with pytest.raises(Refused, match="authentication is on") as told:
        refuse_blocked_diagnosis(found)
    assert "ETCDCTL_USER" in (told.value.hint or "")
    turned_off = tuple(replace(n, db=database_at(30)) for n in others)
    old = replace(ill, db=last.db)
    refuse_blocked_diagnosis(
        diagnose(replace(seen, nodes=(*turned_off, old)), RecoverOptions())
    )  # by the disk of one that is down it was on once


def test_a_healthy_cluster_with_authentication_stays_healthy() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    found = diagnose(with_auth(fleet.survey()), RecoverOptions())
    assert (found.verdict, found.forbidding_finding) == (Verdict.HEALTHY, None)


@pytest.mark.parametrize(
    ("code", "remedy", "forbids"),
    [
        ("auto-remove", Remedy.RESET, True),
        ("auto-remove", Remedy.REPAIR, True),
        ("auto-remove", Remedy.START, False),
        ("auth-enabled", Remedy.RESET, True),
        ("auth-enabled", Remedy.REPAIR, True),
        ("auth-enabled", Remedy.START, False),
        ("other-name", Remedy.FINISH, True),
        ("other-name", Remedy.START, True),
        ("other-name", Remedy.NONE, False),
        ("space", Remedy.RESET, False),
    ],
)
def test_each_error_forbids_only_the_remedies_that_it_affects(code: str, remedy: Remedy, forbids: bool) -> None:
    from fleetrecover.diagnosis.finding import Finding

    def finding(severity: Severity) -> Any:
        return Finding(severity, None, code, "m", as_advice("a"))

    assert (find_error_forbidding_remedy(remedy, [finding(Severity.ERROR)]) is not None) is forbids
    assert find_error_forbidding_remedy(remedy, [finding(Severity.INFO)]) is None


@pytest.mark.parametrize(
    ("user", "certificates", "problem"),
    [
        ("root", ("", "", ""), None),
        (None, ("root", "root", "root"), None),
        (None, ("kube-etcd", "", ""), "no user was given"),
        (None, ("root", "app", "root"), "the client certificate on n2 is not"),
        ("app", ("root", "root", "root"), "app is not a user with the root role"),
    ],
)
def test_authentication_needs_a_user_with_the_root_role(user, certificates, problem) -> None:
    seen = with_auth(FakeFleet.broken(3, wiped=2).survey())
    nodes = tuple(replace(each, etcd_user=name) for each, name in zip(seen.nodes, certificates, strict=True))
    fleet = replace(seen.fleet, etcd=replace(seen.fleet.etcd, user=user))
    found = diagnose(replace(seen, fleet=fleet, nodes=nodes), RecoverOptions())
    if problem is None:
        assert (found.remedy, found.forbidding_finding) == (Remedy.RESET, None)
    else:
        with pytest.raises(Refused, match=problem):
            refuse_blocked_diagnosis(found)


def test_of_two_interrupted_undos_the_later_is_reported_with_its_hosts() -> None:
    """The earlier undo starts from the data that the later one restores."""
    older, younger = RunDir("r1", "/k/r1", None, undoing=True), RunDir("r2", "/k/r2", None, undoing=True)
    found = interrupted_undo_finding(
        survey(node(1, run_dirs=(older, replace(younger, undoing=False))), node(2, run_dirs=(younger,)), node(3))
    )
    assert found is not None and found.node == "etcd2"
    assert "the undo of run r2 was interrupted on etcd2," in found.message


@pytest.mark.parametrize(("cluster", "found"), [("prod", []), ("", []), ("staging", ["other-name"])])
def test_an_open_run_is_a_barrier_only_if_it_names_another_cluster(cluster: str, found: list[str]) -> None:
    run = ActiveRun("r1", "etcd1", "reset", True, ("etcd1",), "", (), cluster)
    assert [each.code for each in remedy_blocking_findings(survey(node(1)), run)] == found


def test_the_authentication_state_is_read_from_healthy_members_first() -> None:
    old = node(2, db=replace(database_at(20), auth_enabled=True))
    serving = node(1, db=database_at(30), status=status(1, healthy=True))
    assert "auth-enabled" in {each.code for each in remedy_blocking_findings(survey(node(1), old), None)}
    assert "auth-enabled" not in {each.code for each in remedy_blocking_findings(survey(serving, old), None)}


@pytest.mark.parametrize(
    ("labels", "units", "forbids"),
    [
        pytest.param({}, (), True, id="nobody makes it again"),
        pytest.param({ROLE_LABEL: "joining"}, (), False, id="ours, for a while"),
        pytest.param({}, (Unit().starter,), False, id="its unit makes it again"),
        pytest.param({}, (replace(Unit().starter, lasting=False),), True, id="its unit goes with it"),
    ],
)
def test_rm_forbids_a_fence_only_if_nothing_recreates_the_container(
    labels: dict[str, str], units: tuple[Supervisor, ...], forbids: bool
) -> None:
    own = replace(fleeting(make_container(1, 3)), labels=labels)
    found = remedy_blocking_findings(survey(node(1, containers=(own,), starters=units)), None)
    assert ("auto-remove" in {each.code for each in found}) is forbids


@pytest.mark.parametrize("serves", [True, False])
def test_an_interrupted_undo_is_not_quorum_lost_while_the_cluster_is_available(serves: bool) -> None:
    run_dirs = (RunDir("r1", "/k/r1", None, undoing=True),)
    only = node(
        1, log(1, [(2, 20)], voters=(1,)), run_dirs=run_dirs, status=status(1, healthy=serves), members=members(1)
    )
    found = diagnose(survey(only), RecoverOptions())
    assert (found.verdict is not Verdict.QUORUM_LOST) is serves
    assert serves or (found.cause is not None and found.cause.code == "undo-open")
