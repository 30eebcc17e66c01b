"""Which way bulk data travels, and how that and the bastion's link decide the method."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.planning.recovery.methods import routes
from fleetrecover.planning.recovery.methods.estimates import Link
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.packed import PackedDatabase
from tests.fakes.nodes import FakeFleet
from tests.planning.builders import SNAPSHOT, plan_restore

MB = 1_000_000
VPN = 2_500_000


@pytest.fixture(autouse=True)
def peer_tls(monkeypatch):
    """The fake hosts have no certificates."""
    files = CertificateFiles("/c", "/k", "/ca")
    monkeypatch.setattr(routes, "peer_url_and_tls_files", lambda _, node: (f"https://{node.host.address}:2380", files))


def plan_for(megabytes, link, **options):
    fleet = FakeFleet.broken(3, 2, 0)
    fleet.databases = True
    survey = fleet.survey()
    first, *others = (replace(node, data=replace(node.data, free=10**12)) for node in survey.nodes)
    survey = replace(survey, nodes=(replace(first, db=replace(first.db, size=megabytes * MB)), *others))
    wish = RecoverOptions(**options)
    return make_plan(survey, diagnose(survey, wish), wish, run="r", started="", link=link)


def direct(plan):
    return [step.node for step in plan.steps if isinstance(step, s.SeedData) and step.route is not None]


def test_little_data_passes_through_the_bastion_without_a_note():
    plan = plan_for(1, Link(VPN))
    assert (plan.method.name, direct(plan)) == ("reseed", [])
    assert not any("this machine" in note for note in plan.notes)


def test_bulk_data_goes_from_host_to_host_on_any_link():
    assert plan_for(4000, Link(VPN)).method.name == "reset"
    plan = plan_for(4000, Link(VPN), method="reseed")
    assert (plan.method.name, direct(plan)) == ("reseed", ["n2", "n3"])
    assert not any("through this machine" in note for note in plan.notes)


def test_a_host_without_openssl_is_served_through_a_fast_link():
    plan = plan_for(100, Link(without_openssl=frozenset({"n3"})))
    assert (plan.method.name, direct(plan)) == ("reseed", ["n2"])
    assert "102 MB, before compression, will pass through this machine" in plan.notes


@pytest.mark.parametrize("lacking", ["n1", "n3"])
def test_a_slow_link_that_cannot_be_avoided_means_a_reset(lacking):
    plan = plan_for(100, Link(VPN, frozenset({lacking})))
    assert plan.method.name == "reset"
    assert not any("through this machine" in note for note in plan.notes)


def test_a_member_that_follows_a_running_quorum_is_served_through_the_bastion():
    plan = plan_for(100, Link(), writable_first=True)
    assert direct(plan) == ["n2"]
    assert "102 MB, before compression, will pass through this machine" in plan.notes


def snapshot_sources(fleet, holders, megabytes=100):
    """Return the host that tests the snapshot, and the host from which each gets it; None for the workstation."""
    chosen = replace(SNAPSHOT, size=megabytes * MB, packed=PackedDatabase(path="/a.zip", length=MB), holders=holders)
    plan = plan_restore(fleet, chosen=chosen)
    sent = sorted((step for step in plan.steps if isinstance(step, s.SendSnapshot)), key=lambda step: step.node)
    return plan.prover, [step.origin and step.origin.node for step in sent]


def with_etcd_states(*states):
    survey = FakeFleet.broken(3, 2, 0).survey()
    nodes = [
        replace(node, containers=tuple(replace(each, state=state) for each in node.containers))
        for node, state in zip(survey.nodes, states, strict=True)
    ]
    return replace(survey, nodes=tuple(nodes))


def test_a_snapshot_is_tested_where_it_is_and_passed_on_from_there():
    stopped = with_etcd_states("exited", "exited", "exited")
    assert snapshot_sources(stopped, ("n2",)) == ("n2", ["n2", "n2", "n2"])
    assert snapshot_sources(stopped, ("n1", "n2", "n3")) == ("n1", ["n1", "n2", "n3"])
    assert snapshot_sources(stopped, ()) == ("n1", [None, "n1", "n1"])
    assert snapshot_sources(stopped, ("n2",), megabytes=1) == ("n2", [None, "n2", None])


@pytest.mark.parametrize("state", ["running", "restarting"])
def test_a_snapshot_stays_off_the_peer_ports_while_any_etcd_runs(state):
    assert snapshot_sources(with_etcd_states(state, "exited", "exited"), ("n2",)) == ("n2", [None, "n2", None])


@pytest.mark.parametrize(("holders", "during_the_trial"), [(("n2",), ["n2", "n1", "n3"]), ((), ["n1"])])
def test_only_a_snapshot_on_a_node_is_passed_on_while_it_is_tested(holders, during_the_trial):
    chosen = replace(SNAPSHOT, size=100 * MB, packed=PackedDatabase(path="/a.zip", length=MB), holders=holders)
    steps = plan_restore(with_etcd_states("exited", "exited", "exited"), chosen=chosen).find_stage("prove").steps
    assert [step.node for step in steps if isinstance(step, s.SendSnapshot)] == during_the_trial
    assert [step.node for step in steps if isinstance(step, s.RestoreData | s.RestoreAndBump)] == during_the_trial[1:]
