"""A node that is unsafe to change is reported by `diagnose`, and a plan that would change it is refused."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.instances import unmanageable_findings
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.errors import Refused
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, NodeFacts, Problem, Role, Supervisor, SupervisorKind
from fleetrecover.planning.guards import blocking_finding
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.shell.paths import RunPaths
from tests.diagnosis.builders import CRON_SUPERVISOR
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import container, node, status, survey

PATHS = RunPaths("/var/lib/etcd.fleetrecover", "r1")
BASE = ("etcd1", PATHS, "/var/lib/etcd")
FENCE = s.Fence(*BASE, (s.FenceTarget("c", "etcd", "etcd.fleetrecover-r1"),))
TOUCHING = {
    "fence": FENCE,
    "keep": s.BackUpData(*BASE),
    "elsewhere": s.KeepElsewhere(*BASE, "/w", 1),
    "adopt": s.InstallCopy(*BASE),
    "start": s.StartOriginal(*BASE, "c", "etcd", "always"),
}
SWARM = {"com.docker.swarm.task.id": "x"}
SCRIPT = EtcdConfig.parse_for_reading(
    parse_docker_run_argv(["docker", "run", "--entrypoint=dumb-init", "kolla/etcd:1", "kolla_start"])
)
UNIT = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/bin/etcd", active=True)
FORBIDDEN = Problem("forbidden", "the login user op may not read /var/lib/etcd")


def in_runtime(word: str) -> NodeFacts:
    return replace(node(1), host=replace(node(1).host, runtime=word))


CASES: dict[str, tuple[str, NodeFacts]] = {
    "a swarm": ("managed-by-swarm", node(1, containers=(container(labels=SWARM),))),
    "cron": ("managed-by-cron", node(1, starters=(CRON_SUPERVISOR,))),
    "an etcd of the host": ("etcd-unit", node(1, starters=(UNIT,))),
    "an etcd of the host alone": ("etcd-unit", node(1, containers=(), starters=(UNIT,))),
    "no right to read": ("forbidden", node(1, log_problem=FORBIDDEN)),
    "in the container": ("in-container", node(1, containers=(container(data_path=None, inside="/d"),))),
    "a script": ("wrapped", node(1, containers=(container(config=SCRIPT),))),
    "a unit, by the inventory, which is a container": (
        "other-runtime",
        replace(in_runtime("systemd"), containers=(), starters=(Supervisor(SupervisorKind.ENGINE, "docker", ""),)),
    ),
    "a container, by the inventory, which is a static pod": (
        "other-runtime",
        replace(in_runtime("docker"), containers=(), starters=(Supervisor(SupervisorKind.ENGINE, "static-pod", ""),)),
    ),
    "two that could be it": (
        "which-container",
        node(1, containers=(container(name="a", data_path="/a"), container(name="b", id="b" * 64, data_path="/b"))),
    ),
}


def test_a_permission_error_is_reported_once_and_first() -> None:
    ill = node(1, log_problem=FORBIDDEN, clock_offset=9.0)
    assert [each.code for each in diagnose(survey(ill), RecoverOptions()).findings] == ["forbidden", "clock"]


def test_another_runtime_is_not_reported_if_the_host_has_its_own_etcd_container() -> None:
    _, one = CASES["a container, by the inventory, which is a static pod"]
    quarantine = container(state="exited", labels={ROLE_LABEL: "quarantine"})
    for there, told in (((container(),), []), ((container("exited"),), []), ((quarantine,), ["other-runtime"])):
        found = unmanageable_findings(survey(replace(one, containers=there)))
        assert [each.code for each in found if each.code == "other-runtime"] == told


@pytest.mark.parametrize("step", TOUCHING)
@pytest.mark.parametrize("case", CASES)
def test_an_unsafe_node_is_an_error_and_blocks_every_step_that_changes_it(case: str, step: str) -> None:
    code, one = CASES[case]
    [told] = [each for each in unmanageable_findings(survey(one)) if each.code == code]
    assert told.severity is Severity.ERROR
    assert told.advice
    why = blocking_finding(survey(one), [TOUCHING[step]])
    assert why is not None
    assert why.code == code


@pytest.mark.parametrize("case", CASES)
def test_an_unsafe_node_blocks_neither_other_nodes_nor_run_records(case: str) -> None:
    _, one = CASES[case]
    record = s.FinishRun(*BASE)
    assert blocking_finding(survey(one, node(2)), [replace(FENCE, node="etcd2"), record]) is None


@pytest.mark.parametrize("case", [case for case in CASES if case != "an etcd of the host alone"])
def test_an_unsafe_node_that_is_healthy_is_only_a_note_but_is_not_fenced(case: str) -> None:
    code, one = CASES[case]
    serving = replace(one, status=status(1, healthy=True, leader=1))
    [told] = [each for each in unmanageable_findings(survey(serving)) if each.code == code]
    assert told.severity is Severity.INFO or code == "etcd-unit"
    assert blocking_finding(survey(serving), [FENCE]) is not None, "and is not fenced all the same"


def test_a_plain_container_blocks_no_step() -> None:
    assert blocking_finding(survey(node(1)), list(TOUCHING.values())) is None
    assert [each.code for each in unmanageable_findings(survey(node(1)))] == []
    assert blocking_finding(survey(in_runtime("podman")), list(TOUCHING.values())) is None


def test_a_runs_podman_container_beside_crio_is_not_another_runtime() -> None:
    """A joining etcd runs under Podman until it is handed over to the kubelet."""
    joining = container(labels={ROLE_LABEL: Role.JOINING.value, RUN_LABEL: "r1"})
    one = replace(in_runtime("static-pod"), starters=(Supervisor(SupervisorKind.ENGINE, "podman", "", active=True),))
    assert [each.code for each in unmanageable_findings(survey(replace(one, containers=(joining,))))] == []
    assert [each.code for each in unmanageable_findings(survey(replace(one, containers=())))] == ["other-runtime"]


def test_a_failed_supervisor_probe_is_reported() -> None:
    for one, severity in (
        (node(1), Severity.WARNING),
        (node(1, status=status(1, healthy=True, leader=1)), Severity.INFO),
    ):
        [told] = unmanageable_findings(survey(replace(one, starters_problem=Problem("format", "exit code 124"))))
        assert (told.code, told.severity) == ("managers-unknown", severity)
        assert "exit code 124" in told.message


def test_an_unwritable_directory_blocks_even_a_run_record() -> None:
    one = node(1)
    assert one.data is not None
    shut = replace(one, data=replace(one.data, unwritable="/var/lib/", who="op (uid 1000)"))
    why = blocking_finding(survey(shut), [s.FinishRun(*BASE)])
    assert why is not None
    assert why.code == "unwritable"
    assert "op (uid 1000)" in why.message
    assert "sudo" in why.advice


def test_a_plan_that_would_fence_a_managed_container_is_refused() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    wish = RecoverOptions()
    seen = fleet.survey()
    assert make_plan(seen, diagnose(seen, wish), wish, run="r1", started="t").steps
    for number in range(3):
        nodes = list(seen.nodes)
        nodes[number] = replace(nodes[number], starters=(CRON_SUPERVISOR,))
        held = replace(seen, nodes=tuple(nodes))
        with pytest.raises(Refused, match=f"n{number + 1}: .*/etc/cron.d/etcd.*nothing was changed") as caught:
            make_plan(held, diagnose(held, wish), wish, run="r1", started="t")
        assert caught.value.hint


def test_data_that_the_user_may_not_read_blocks_the_diagnosis() -> None:
    hidden = node(1, log_problem=FORBIDDEN)
    for seen in (survey(hidden), survey(hidden, node(2, log(2, [(2, 20)])))):
        judged = diagnose(seen, RecoverOptions())
        assert (judged.verdict, judged.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
        assert judged.cause is not None
        assert judged.cause.code == "forbidden"
        assert "snapshot" not in judged.cause.advice
        assert sum(each.code == "forbidden" for each in judged.findings) == 1
    other = diagnose(survey(hidden, node(2, log(2, [(2, 20)]))), RecoverOptions(dead=frozenset({"etcd1"})))
    assert other.cause is None or other.cause.code != "forbidden"


def test_data_inside_the_container_blocks_with_advice_to_copy_it_out() -> None:
    one = node(1, containers=(container("exited", data_path=None, inside="/etcd-data"),), data=None)
    judged = diagnose(survey(one), RecoverOptions())
    assert judged.remedy is Remedy.BLOCKED
    assert judged.cause is not None
    assert judged.cause.code == "in-container"
    assert "docker cp etcd:/etcd-data" in judged.cause.advice


def test_voters_are_counted_without_learners() -> None:
    two = log(1, [(2, 20)])
    learner = replace(two.configuration, learners=frozenset({3}), voters=frozenset({1, 2}))
    two = replace(two, configuration=learner, configuration_at_end=learner)
    seen = survey(node(1, two), node(2, containers=(container("exited"),)), node(3, containers=(container("exited"),)))
    judged = diagnose(seen, RecoverOptions())
    assert "none of 2 voters" in judged.why, judged.why


def test_a_native_etcd_unit_that_is_only_enabled_is_a_warning_and_blocks_nothing() -> None:
    seen = survey(node(1, starters=(replace(UNIT, active=False),)))
    assert [(each.code, each.severity) for each in unmanageable_findings(seen)] == [("etcd-unit", Severity.WARNING)]
    assert blocking_finding(seen, [FENCE]) is None
