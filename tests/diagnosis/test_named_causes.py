"""The diagnosis names what is wrong with a host before it offers to give anything up."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.endings.run_advice import missing_hosts_advice
from fleetrecover.errors import Refused
from fleetrecover.facts import Certificate, FileFault, PeerPort, RunDir, RunManifest
from tests.fakes.nodes import make_log
from tests.fakes.surveys import database
from tests.planning.builders import (
    degraded_fleet,
    healthy_survey,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_node,
)


def found_in(survey, **options):
    return diagnose(survey, RecoverOptions(**options))


def all_intact():
    survey = stopped_survey(3, 0)
    for number in (2, 3):
        survey = with_node(survey, f"n{number}", log=make_log(number, 3, 19))
    return survey


@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_a_host_without_the_units_user_is_left_out(method):
    plan = plan_for_survey(with_node(stopped_survey(3, 2), "n3", missing_user="etcd"), RecoverOptions(method=method))
    assert plan.hosts_unable_to_join == ("n3",) and "the user etcd of" in plan.left_out["n3"]


def test_a_survivor_without_the_units_user_stops_the_plan():
    survey = with_node(stopped_survey(3, 2), "n1", missing_user="etcd")
    assert "useradd --system --user-group etcd" in found_in(survey).cause.advice
    with pytest.raises(Refused, match="n1: the user etcd"):
        plan_for_survey(survey)


def test_a_changed_address_comes_before_declaring_the_silent_hosts_dead():
    survey = stopped_survey(3, 0, 2)
    assert "moved" not in found_in(survey).cause.advice
    found = found_in(with_node(survey, "n1", lost_peer_addresses=("10.0.0.1",)))
    assert "n2, n3 may have moved too" in found.cause.advice.partition("--dead")[0]
    assert any("n1 no longer has its peer address 10.0.0.1" in each.message for each in found.findings)


def test_members_that_cannot_meet_at_their_old_addresses_get_both_ways_out():
    survey = all_intact()
    ports = tuple(PeerPort(node.name, node.host.address, 2380, "silent") for node in survey.nodes)
    for node in survey.nodes:
        survey = with_container(survey, node.name, state="running")
        survey = with_node(survey, node.name, ports=ports, lost_peer_addresses=(node.host.address,))
    cause = found_in(survey).cause
    assert cause.code == "address-gone"
    assert "old address back" in cause.advice and "--initial-advertise-peer-urls" in cause.advice


def test_a_backup_is_offered_when_the_only_member_is_silent():
    run = "r20260101T000000Z-0001"
    backup = RunDir(run, f"/kept/{run}", RunManifest(run, "fake", "n3", "", "reset"), original=True, finished=True)
    survey = stopped_survey(3, 2, 1)
    assert "snapshot list" in found_in(survey).cause.advice
    survey = with_node(with_node(survey, "n1", run_dirs=(backup,)), "n2", run_dirs=(backup,))
    assert "`fleetrecover diagnose --dead n3`" in found_in(survey).cause.advice
    assert f"fleetrecover undo {run}" in found_in(survey, dead=frozenset({"n3"})).cause.advice


def test_members_that_lack_their_certificates_cannot_simply_be_started():
    found = found_in(with_node(all_intact(), "n2", supplied_files=("/ssl/n2.pem",), donor="n1"))
    assert (found.remedy, found.why) == (Remedy.START, "etcd lacks its certificates on n2, although its data is intact")


def test_members_with_one_name_are_reported():
    survey = healthy_survey(3)
    first, second, third = survey.nodes[0].members
    members = (first, second, replace(third, name=second.name))
    survey = replace(survey, nodes=tuple(replace(node, members=members) for node in survey.nodes))
    assert ["n2, n3" in each.message for each in found_in(survey).findings if each.code == "same-name"] == [True]


def test_a_host_without_data_and_certificates_may_have_been_reset_on_purpose():
    fault = FileFault("/ssl/n3.pem", "is missing", absent=True)
    missing = Certificate(fault.path, "", "", "", False, (), None, None, "missing", faults=(fault,))
    survey = degraded_fleet(3, 1).survey()
    assert "host-reset" not in {each.code for each in found_in(survey).findings}
    findings = found_in(with_node(survey, "n3", certificates=(missing,))).findings
    assert any("remove n3 from the inventory" in each.advice for each in findings)


def cut_off_on_rke(*, moved):
    """Three members of RKE with intact data, whose peer ports are silent. n1 has the shortest WAL."""
    survey = with_node(all_intact(), "n1", log=make_log(1, 3, 9))
    ports = tuple(PeerPort(node.name, node.host.address, 2380, "silent") for node in survey.nodes)
    for node in survey.nodes:
        survey = with_container(survey, node.name, state="running", labels={"io.rancher.rke.container.name": "etcd"})
        survey = with_node(survey, node.name, ports=ports, lost_peer_addresses=(node.host.address,) if moved else ())
    return survey


@pytest.mark.parametrize("moved", [True, False])
def test_a_firewall_is_blamed_only_while_the_hosts_have_their_addresses(moved):
    survey = cut_off_on_rke(moved=moved)
    found = found_in(survey, survivor="n2")
    left_out = plan_for_survey(survey, RecoverOptions(survivor="n2")).left_out
    assert any("firewall" in each.advice for each in found.findings) is not moved
    assert ("firewall" in left_out["n3"]) is not moved


@pytest.mark.parametrize("moved", [True, False])
def test_the_first_step_for_moved_hosts_ends_with_the_others(moved):
    first = cut_off_on_rke(moved=moved)
    serving = healthy_survey().node("n2")
    last = with_node(first, "n2", status=serving.status, members=serving.members[1:2], lost_peer_addresses=())
    last = replace(last, nodes=tuple(replace(node, log=None) for node in last.nodes))  # a last survey may read no WAL
    unable = dict.fromkeys(("n1", "n3"), "why")
    ending = missing_hosts_advice(first, last, missing=list(unable), unable=unable, second_cluster=list(unable)).text
    steps = ("snapshot save", "cluster.yml", "rke etcd snapshot-restore", "fleetrecover verify")
    assert all(step in ending for step in steps) is moved
    assert ("firewall" in ending) == (not moved)
    assert "rebuild" not in ending
    assert "--survivor" not in ending


def test_no_firewall_is_blamed_for_hosts_that_have_lost_the_address_that_etcd_listens_on():
    survey = cut_off_on_rke(moved=False)
    for node in survey.nodes:
        survey = with_node(survey, node.name, lost_addresses=(node.host.address,))
    assert "peer-port" not in {each.code for each in found_in(survey).findings}


def test_no_steps_are_printed_from_a_survey_that_has_not_read_the_addresses():
    assert new_address_advice(healthy_survey()) is None


def test_the_member_that_comes_back_first_is_one_that_can_be_the_survivor():
    survey = with_node(cut_off_on_rke(moved=True), "n1", log=make_log(1, 3, 29))
    assert "--survivor n1`" in new_address_advice(survey)
    survey = with_node(survey, "n1", db=database(5, applied=99))  # its WAL has lost entries
    assert "--survivor n2`" in new_address_advice(survey)


def test_a_survivor_that_listens_on_its_lost_address_gets_that_address_first():
    advice = new_address_advice(with_node(cut_off_on_rke(moved=True), "n2", lost_addresses=("10.0.0.2",)))
    assert "(1) add 10.0.0.2 to any interface of n2" in advice and "(2) bring one member back" in advice


def test_only_hosts_that_were_read_and_are_empty_get_the_restore_of_a_file_or_a_url():
    assert "snapshot restore SNAPSHOT" in found_in(stopped_survey(3, 3)).cause.advice
    assert "snapshot restore" not in found_in(stopped_survey(3, 2, 1)).cause.advice
