"""`check --all` has the same figures in its table, its JSON and its metrics. What was not seen is unknown."""

from dataclasses import replace

import pytest

from fleetrecover.checks.cluster_row import ClusterRow, summarize_report_as_row
from fleetrecover.checks.table import run_all_checks
from fleetrecover.facts import Problem
from fleetrecover.report.clusters import advise_on_clusters, clusters_document, print_cluster_table
from fleetrecover.report.metrics import Metrics
from fleetrecover.report.overview import print_hosts
from tests import schemas
from tests.checks.builders import observed, young
from tests.checks.exposition import read
from tests.diagnosis.builders import healthy_survey, with_container, with_node_facts
from tests.golden.fleets import with_certificates
from tests.report.builders import Screen

AWAY = {
    "reachable": False,
    "status": None,
    "db": None,
    "containers": (),
    "problem": Problem("unreachable", "no answer"),
}


def with_database(survey, name, size, quota=0):
    node = survey.node(name)
    survey = with_node_facts(survey, name, status=replace(node.status, db_size=size))
    return with_container(survey, name, config=replace(node.containers[0].config, quota_backend_bytes=quota))


def row_of(survey, **more):
    return summarize_report_as_row("a.toml", run_all_checks(observed(survey, **more)))


def test_the_table_the_json_and_the_metrics_have_the_same_figures():
    survey = with_database(with_database(healthy_survey(), "n1", 900_000_000), "n2", 500_000_000, 10**9)
    survey = with_node_facts(with_certificates(survey), "n3", **AWAY, certificates=())
    report = run_all_checks(observed(survey))
    row, screen, metrics = summarize_report_as_row("a.toml", report), Screen(80), Metrics()
    print_cluster_table(screen.out, [row])
    assert " ".join(screen.lines[2].split()) == "fake degraded 2/3 3.4.23 500/1,000 MB 1 h 1461 d"

    document = clusters_document([row])
    schemas.check("clusters", document)
    figures = {"members": 3, "healthy_members": 2, "versions": ["3.4.23"], "database_bytes": 500_000_000}
    figures |= {"quota_bytes": 10**9, "snapshot_age_seconds": 3600, "certificate_days": 1461}
    assert {key: document["clusters"][0][key] for key in figures} == figures

    metrics.add_report(report)
    found, cluster = read(metrics.render()), (("cluster", "fake"),)
    n2 = (*cluster, ("host", "n2"))
    assert (found["fleetrecover_members", cluster], found["fleetrecover_members_healthy", cluster]) == (3, 2)
    assert found["fleetrecover_database_size_bytes", n2] == 500_000_000
    assert found["fleetrecover_database_quota_bytes", n2] == 10**9
    assert found["fleetrecover_data_size_bytes", n2] == survey.node("n2").data.size
    assert found["fleetrecover_host_etcd_info", (*n2, ("version", "3.4.23"))] == 1
    assert ("fleetrecover_database_size_bytes", (*cluster, ("host", "n3"))) not in found


@pytest.mark.parametrize(("quota", "cell"), [(0, "0.2/2,147 MB"), (8 * 10**9, "0.2/8,000 MB"), (-1, "0.2 MB")])
def test_a_hosts_data_is_its_database_beside_the_quota(quota, cell):
    screen = Screen(80)
    print_hosts(screen.out, with_database(healthy_survey(), "n1", 204_800, quota))
    assert f"  {cell}  " in screen.lines[1]


@pytest.mark.parametrize("snapshot", [{"whole": False}, {"taken": None}, {"taken": 2.0**32}])
def test_a_damaged_or_undated_snapshot_gives_no_age(snapshot):
    survey = healthy_survey()
    assert row_of(survey, snapshots=(young(survey, **snapshot),)).snapshot_age_seconds is None


ROWS = [
    ClusterRow("a.toml", "alpha", 3, 0, "healthy"),
    ClusterRow("c.toml", "c", 0, 3, error="c.toml: [[hosts]] is missing"),
    ClusterRow("b.toml", "beta", 3, 11, "quorum-lost", 4, 2, "none of 3 voters has a leader"),
]


@pytest.mark.parametrize("width", [80, 100, 160])
def test_a_problem_stands_below_its_cluster(width):
    screen = Screen(width)
    print_cluster_table(screen.out, ROWS)
    screen.check()
    assert screen.lines[0] == "1 of 3 clusters passed"
    assert screen.lines[3].split() == ["c", "not", "checked", *"-----"]
    assert screen.lines[4] == "    c.toml: [[hosts]] is missing"
    assert screen.lines[6] == "    none of 3 voters has a leader (and 5 more)"


def test_next_is_about_the_cluster_that_decides_the_exit_code():
    assert not advise_on_clusters(ROWS[:1])
    assert advise_on_clusters(ROWS[:2]).text == "fix the error of c.toml, then run the same command again"
    assert advise_on_clusters(ROWS).text.endswith("`fleetrecover check --inventory b.toml`")
