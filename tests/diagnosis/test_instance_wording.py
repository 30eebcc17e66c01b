"""Messages call an etcd instance a container, a service or a pod, according to its runtime."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from fleetrecover.cluster.instances import describe_instance, instance_noun_for
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.advice import runtime_down_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.instances import ambiguous_instance_findings
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond
from fleetrecover.errors import Refused
from fleetrecover.facts import RUN_LABEL, NodeFacts, RunDir, Survey
from fleetrecover.model import EtcdSettings
from fleetrecover.planning.undo.planner import describe_undo_leftovers
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey

NOUNS = {"docker": "container", "podman": "container", "systemd": "service", "static-pod": "pod"}


def run_by(runtime: str, *nodes: NodeFacts) -> Survey:
    found = survey(*nodes)
    return replace(found, fleet=replace(found.fleet, etcd=EtcdSettings(runtime=runtime)))


def stopped(*containers: object, **more: object) -> NodeFacts:
    return replace(node(1, log(1, [(2, 20)])), containers=tuple(containers), **more)  # type: ignore[arg-type]


MAIN, OTHER = container("exited"), container(id="b", name="etcd-1", data_path="/var/lib/other")
SCENES: dict[str, tuple[str, Callable[[], NodeFacts], str]] = {
    "none": ("no-container", stopped, "etcd1 has no etcd {noun}"),
    "force": (
        "force-flag",
        lambda: stopped(replace(MAIN, forced=True)),
        "etcd1: {noun} etcd has --force-new-cluster set",
    ),
    "renamed": (
        "renamed-container",
        lambda: stopped(replace(MAIN, name="etcd-old")),
        "etcd1: its etcd {noun} is called etcd-old, and there is no etcd",
    ),
    "beside": (
        "second-container",
        lambda: stopped(MAIN, replace(MAIN, id="b", name="etcd-1", state="running")),
        "etcd1: {noun} etcd-1 and etcd are both running on one data directory",
    ),
    "crash": (
        "crash-loop",
        lambda: stopped(replace(MAIN, state="restarting")),
        "etcd1: {noun} etcd is crash-looping",
    ),
}


@pytest.mark.parametrize("runtime", NOUNS)
@pytest.mark.parametrize("scene", SCENES)
def test_findings_use_the_noun_of_the_runtime(runtime: str, scene: str) -> None:
    code, make, said = SCENES[scene]
    told = [each for each in diagnose(run_by(runtime, make()), RecoverOptions()).findings if each.code == code]
    assert [each.message.startswith(said.format(noun=NOUNS[runtime])) for each in told] == [True]


@pytest.mark.parametrize(
    ("runtime", "key"), [("docker", "container"), ("systemd", "unit"), ("static-pod", "container")]
)
def test_the_advice_names_the_inventory_key_of_the_runtime(runtime: str, key: str) -> None:
    [none] = [
        each for each in diagnose(run_by(runtime, stopped()), RecoverOptions()).findings if each.code == "no-container"
    ]
    assert f"[etcd] {key} in the inventory (now 'etcd')" in none.advice
    several = run_by(runtime, stopped(replace(OTHER, name="one"), replace(OTHER, id="c", name="two", data_path="/d")))
    [which] = ambiguous_instance_findings(several, several.nodes[0])
    assert which.advice.startswith(f'choose one: set {key} = "NAME"')
    assert f"has no {NOUNS[runtime]} etcd, and each" in which.message


def test_leftovers_of_an_undo_are_called_services_under_systemd() -> None:
    ours = container("exited", name="etcd.fleetrecover-r1", labels={RUN_LABEL: "r1"})
    left = run_by("systemd", stopped(ours, run_dirs=(RunDir("r1", "/k", None, names={ours.id: "etcd"}),)))
    assert any("service etcd.fleetrecover-r1" in text for text in describe_undo_leftovers(left, "r1"))


def test_each_host_of_a_mixed_fleet_gets_the_noun_of_its_runtime() -> None:
    one, other = node(1), node(2)
    found = survey(one, replace(other, host=replace(other.host, runtime="systemd")))
    assert [instance_noun_for(found, each) for each in found.nodes] == ["container", "service"]
    assert describe_instance(found, found.nodes[1], found.nodes[1].containers[0]) == "service etcd"
    assert instance_noun_for(found) == "container"


@pytest.mark.parametrize(("runtime", "engine"), [("docker", "container runtime"), ("systemd", "systemd")])
def test_the_refusal_of_a_responding_dead_host_names_its_unresponsive_runtime(runtime: str, engine: str) -> None:
    found = run_by(runtime, node(1), replace(node(2, containers=()), cli_version=None))
    with pytest.raises(Refused, match=f"etcd2 responds to SSH, but its {engine} is not responding"):
        refuse_dead_hosts_that_respond(found, RecoverOptions(frozenset({"etcd2"})))


def test_the_advice_for_unresponsive_systemd_mentions_no_container() -> None:
    mute = run_by("systemd", replace(node(1, containers=()), cli_version=None))
    assert "container" not in runtime_down_advice(mute, mute.nodes[0])
