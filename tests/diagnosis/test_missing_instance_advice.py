"""A host without an etcd instance: which host is the model for a new one, and the advice."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.instances import choose_template_node
from fleetrecover.diagnosis.advice import missing_instance_advice
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import node, survey


def test_the_model_is_another_host_with_an_etcd_and_preferably_with_data() -> None:
    asking, bare = node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 20)]), containers=())
    wiped, sound = node(3), node(4, log(4, [(2, 20)]))
    assert choose_template_node(survey(asking, bare), asking) is None
    assert choose_template_node(survey(asking, bare, wiped), asking) is wiped
    assert choose_template_node(survey(asking, bare, wiped, sound), asking) is sound


@pytest.mark.parametrize(
    ("mine", "models", "built"),
    [("docker", "docker", True), ("podman", "docker", True), ("static-pod", "static-pod", False)],
)
def test_recover_creates_a_container_for_the_survivor_but_no_manifest(mine: str, models: str, built: bool) -> None:
    bare, model = node(1, log(1, [(1, 9)]), containers=()), node(2, containers=(make_container(2, 3),))
    bare, model = (
        replace(bare, host=replace(bare.host, runtime=mine)),
        replace(model, host=replace(model.host, runtime=models)),
    )
    told = "`fleetrecover recover` creates one like etcd2" if built else "`fleetrecover run-config etcd1` prints"
    assert told in missing_instance_advice(survey(bare, model), bare)


@pytest.mark.parametrize("runtime", ["podman", "systemd", "static-pod"])
def test_a_model_with_the_same_runtime_is_preferred_to_one_with_data(runtime: str) -> None:
    bare, other, alike = node(1, containers=()), node(2, log(2, [(2, 20)])), node(3)
    other = replace(other, host=replace(other.host, runtime=runtime))
    assert choose_template_node(survey(bare, other, alike), bare) is alike
