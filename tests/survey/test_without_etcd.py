"""A k3s or RKE2 server without etcd is no member, unless something shows that it was one."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.facts import Datastore, Server
from fleetrecover.flows.offline import SavedSurvey, read_saved_survey, serialize_saved_survey
from fleetrecover.model import Host
from fleetrecover.survey.without_etcd import NoEtcd, drop_servers_without_etcd
from tests.checks.builders import asked
from tests.fakes.bucket import SETTINGS
from tests.fakes.local import LocalTransport
from tests.planning.builders import (
    healthy_survey,
    recorded_run,
    stopped_survey,
    with_container,
    with_data_dir,
    with_node,
)


@pytest.fixture
def beside(tmp_path):
    """Return a function that adds the server `other`, which has no etcd data, to a survey."""

    def add_server(survey, datastore, *, alone=False):
        empty = stopped_survey().node("n3")
        server = Server("k3s", str(tmp_path), "", "disk", snapshots=str(tmp_path / "snapshots"), datastore=datastore)
        service = replace(empty.containers[0], config=None, server=server)
        other = replace(empty, host=Host("other", "10.9.9.9"), hostname="other", machine="", containers=(service,))
        nodes = (other,) if alone else (*survey.nodes, other)
        etcd = replace(survey.fleet.etcd, snapshots=str(tmp_path / "ours"))
        return replace(survey, fleet=replace(survey.fleet, hosts=tuple(n.host for n in nodes), etcd=etcd), nodes=nodes)

    return add_server


def drop(survey):
    return drop_servers_without_etcd(survey, LocalTransport())


@pytest.mark.parametrize("datastore", Datastore)
@pytest.mark.parametrize(("cluster", "remedy"), [(healthy_survey, Remedy.NONE), (stopped_survey, Remedy.START)])
def test_such_a_server_is_named_in_one_line_and_changes_no_remedy(beside, datastore, cluster, remedy):
    found = diagnose(drop(beside(cluster(), datastore)), RecoverOptions())
    assert found.remedy is remedy
    [line] = [each.message for each in found.findings if "other" in each.message.split()]
    assert line.startswith("other does not use etcd")


def test_a_fleet_of_such_servers_is_an_input_error(beside):
    with pytest.raises(NoEtcd, match="does not use etcd: it stores its data in SQLite"):
        drop(beside(stopped_survey(), Datastore.SQLITE, alone=True))


def test_a_server_that_has_only_lost_its_data_stays(beside):
    assert drop(beside(healthy_survey(), None)).without_etcd == {}


@pytest.mark.parametrize("data", [{"has_member": True}, {"forbidden": "/var/lib/rancher"}])
def test_a_server_that_has_or_may_have_a_wal_stays(beside, data):
    assert drop(with_data_dir(beside(healthy_survey(), Datastore.SQLITE), "other", **data)).without_etcd == {}


@pytest.mark.parametrize("cluster", [healthy_survey, stopped_survey])
@pytest.mark.parametrize("datastore", Datastore)
def test_a_server_that_a_member_list_or_wal_names_stays(cluster, datastore):
    empty = stopped_survey().node("n3")
    survey = with_node(cluster(), "n3", data=empty.data, log=None, db=None, status=None, members=None)
    survey = drop(with_container(survey, "n3", server=Server("k3s", "/server", "", "disk", datastore=datastore)))
    assert survey.without_etcd == {}
    obstacle = first_host_obstacle_finding(survey, survey.node("n3"))
    assert (obstacle is None) is (datastore is Datastore.SQLITE)


def test_a_server_whose_member_an_open_run_has_removed_stays(beside):
    survey = with_node(beside(healthy_survey(), Datastore.SQLITE), "other", run_dirs=(recorded_run(kind="repair"),))
    assert drop(survey).without_etcd == {}


@pytest.mark.parametrize("directory", ["snapshots", "ours"])
def test_a_server_on_sqlite_with_snapshots_stays_only_while_no_member_serves(beside, tmp_path, directory):
    (tmp_path / directory).mkdir()
    (tmp_path / directory / "etcd-snapshot-other-1767225600").write_text("data")
    assert drop(beside(healthy_survey(), Datastore.SQLITE)).without_etcd == {"other": Datastore.SQLITE}
    found = diagnose(drop(beside(stopped_survey(), Datastore.SQLITE, alone=True)), RecoverOptions())
    assert any("other has started on SQLite" in each.message for each in found.findings)
    assert "snapshot" in found.cause.advice


def test_a_server_on_sqlite_that_a_finished_run_has_left_out_stays(beside):
    survey = with_node(beside(healthy_survey(), Datastore.SQLITE), "other", run_dirs=(recorded_run(finished=True),))
    assert drop(survey).without_etcd == {}


@pytest.mark.parametrize(("alone", "dropped"), [(True, []), (False, ["other"])])
def test_a_restore_keeps_a_server_on_sqlite_unless_a_wal_shows_that_it_is_no_member(beside, alone, dropped):
    survey = beside(stopped_survey(), Datastore.SQLITE, alone=alone)
    assert list(drop_servers_without_etcd(survey, LocalTransport(), is_for_restore=True).without_etcd) == dropped


def test_a_server_without_etcd_may_be_taken_down(beside):
    survey = drop(beside(healthy_survey(), Datastore.OTHER_SERVERS))
    assert asked(survey, "other").allowed


def test_a_bucket_may_have_the_snapshots_of_a_server_on_sqlite(beside):
    survey = beside(stopped_survey(), Datastore.SQLITE, alone=True)
    assert drop(replace(survey, fleet=replace(survey.fleet, s3=SETTINGS))).without_etcd == {}


def test_a_saved_survey_keeps_such_a_server(beside, tmp_path):
    path = tmp_path / "survey.json"
    path.write_text(serialize_saved_survey(SavedSurvey(drop(beside(healthy_survey(), Datastore.EXTERNAL)))))
    assert read_saved_survey(path).survey.without_etcd == {"other": Datastore.EXTERNAL}
