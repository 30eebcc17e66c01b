"""Findings about a single node's etcd instance."""

from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules.instances import connection_and_runtime_findings
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, NodeFacts, Problem
from tests.cluster.builders import reset_run_dir
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import log
from tests.fakes.surveys import container, members, node, status, survey

SERVES: dict[str, Any] = {"status": status(1, healthy=True, leader=1), "members": members(1)}


def told(found: NodeFacts, dead: str = "") -> list[Finding]:
    return connection_and_runtime_findings(survey(found), RecoverOptions(frozenset({dead} - {""})))


def test_an_unreachable_host_is_an_error_unless_it_is_declared_dead() -> None:
    for dead, severity in (("", Severity.ERROR), ("etcd3", Severity.INFO)):
        [found] = told(unreachable_node(3), dead)
        assert (found.severity, found.code, found.message) == (severity, "unreachable", "no route to it")


def test_an_unresponsive_runtime_and_an_untracked_container_are_reported() -> None:
    [found] = told(node(2, cli_version=None, cli_problem=Problem("x", "etcd2: no socket"), containers=()))
    assert (found.code, found.message) == ("no-engine", "etcd2: `docker` is not responding: no socket")
    assert [each.code for each in told(node(2, containers=(container(unseen=True),)))] == ["unseen-container"]


@pytest.mark.parametrize(
    ("role", "more"),
    [("quarantine", {"forced": True, "state": "exited"}), ("joining", {}), ("joining", {"forced": True})],
)
def test_containers_of_an_open_run_are_not_reported(role: str, more: dict[str, Any]) -> None:
    labels = {ROLE_LABEL: role, RUN_LABEL: "r1"}
    made = container(**{"name": "etcd-of-r1", "id": "d" * 64, "labels": labels, **more})
    assert told(node(1, log(1, [(2, 20)]), containers=(container(), made), run_dirs=(reset_run_dir("r1"),))) == []


def test_recover_removes_the_force_flag_only_from_the_serving_container() -> None:
    def advice(*containers: Any) -> str:
        [found] = (each for each in told(node(1, containers=containers, **SERVES)) if each.code == "force-flag")
        return found.advice

    for name in ("etcd", "etcd-old"):  # and is renamed
        assert advice(container(name=name, forced=True)) == "`fleetrecover recover` removes the flag"
    other = container("exited", name="etcd-old", id="d" * 64, forced=True)
    assert advice(container(), other).startswith("check that nothing needs it, then `ssh 10.0.0.1")


def test_a_healthy_renamed_container_is_renamed_back_by_recover() -> None:
    [found] = told(node(1, containers=(container(name="etcd-old"),), **SERVES))
    assert (found.code, found.advice) == (
        "renamed-container",
        "leave it as it is: `fleetrecover recover` renames it back to etcd",
    )


def test_the_advice_stops_a_second_container_unless_it_is_the_one_serving() -> None:
    def advice(own: Any, **more: Any) -> str:
        other = container(name="etcd-old", id="d" * 64, **more)
        [found] = told(node(1, containers=(own, other), **SERVES))
        assert found.code == "second-container"
        return found.advice

    assert "docker stop -t 30 etcd-old" in advice(container())
    assert "docker rename etcd-old etcd" in advice(container("exited"))
    apart = advice(container("exited"), data_path="/var/lib/etcd-events")
    assert apart == '`ssh 10.0.0.1 "docker update --restart=no etcd-old"`'
