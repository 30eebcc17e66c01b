"""What is said about Rancher's single container, which is never stopped or started."""

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.facts import DataCheck
from fleetrecover.inventory.from_node import draft_from_node
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR
from tests.fakes.logs import log
from tests.fakes.surveys import container, members, node, status, survey
from tests.runtime.builders import K3S, found, inspected


@pytest.mark.parametrize(
    ("tag", "data", "image"), [("v2.4.3", "management-state/etcd", "rancher/rancher:v2.4.3"), ("v2.8.5", K3S, "IMAGE")]
)
def test_damage_is_the_headline_and_its_advice_a_plain_etcd_on_the_same_data(tmp_path, tag, data, image):
    (tmp_path / data).mkdir(parents=True)
    rancher = found(inspected(tmp_path, state="restarting", tag=tag))
    damaged = node(1, log(1, [(2, 20)]), containers=rancher, check=DataCheck("database is damaged"))
    diagnosis = diagnose(survey(damaged), RecoverOptions())
    assert (diagnosis.verdict, diagnosis.remedy) == (Verdict.QUORUM_LOST, Remedy.BLOCKED)
    assert diagnosis.cause.headline and diagnosis.cause.message == "etcd1's database is damaged"
    assert f"-v {tmp_path}/{data}:/data --entrypoint etcd {image} " in diagnosis.cause.advice


def test_a_healthy_stand_in_gets_the_command_that_starts_rancher():
    stand_in = container(name="rancher-etcd", labels={STANDS_IN_FOR: "eager_wright"})
    serving = node(1, containers=(stand_in,), status=status(1, healthy=True, leader=1), members=members(1))
    [advice] = [
        each.advice for each in diagnose(survey(serving), RecoverOptions()).findings if "Rancher" in each.message
    ]
    assert "docker start eager_wright" in advice


def test_without_a_readable_wal_init_still_drafts_the_one_host(tmp_path):
    unreadable = node(1, containers=found(inspected(tmp_path)), hostname="rancher1")
    assert [(row.name, row.address) for row in draft_from_node(unreadable, "prod").rows] == [("rancher1", "10.0.0.1")]
