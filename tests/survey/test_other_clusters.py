"""A survey has only this cluster's etcds, and keeps those that may be its own apart."""

import json
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.supervisors import dependent_names_of
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import PodSetup, Supervisor, SupervisorKind
from fleetrecover.flows.run_config import read_run_config
from fleetrecover.model import EtcdSettings, Fleet, Host, KubernetesSettings
from fleetrecover.runtime.identity import ClusterIdentity
from fleetrecover.survey import other_clusters
from fleetrecover.survey.collect import take_survey
from tests.fakes.surveys import node
from tests.fakes.transport import FakeTransport, failed
from tests.runtime.instances import etcd, member, shop
from tests.survey.builders import INSPECT, sound

FLEET = Fleet("prod", (Host("etcd1", "10.0.0.1"),))
SHOP_FLEET = replace(FLEET, etcd=EtcdSettings(container="shop"))
LISTING = sound(1)["data-listing"]
PEER_URL = "https://10.0.0.1:2380"


def inspected(name, data, *, run=None, url=PEER_URL, state="exited"):
    [found] = json.loads(INSPECT.replace("/var/lib/etcd", data))
    found |= {"Id": name.encode().hex(), "Name": f"/{name}", "State": {"Status": state}}
    found["Config"]["Cmd"].append(f"--initial-advertise-peer-urls={url}")
    found["Config"]["Labels"] = {"fleetrecover.run": run} if run else {}
    return found


OWN = inspected("etcd", "/var/lib/etcd")
SHOP = inspected("shop", "/var/lib/shop", run="r1", url="https://10.0.0.1:3380")
ROLLING = {"Id": "bb", "Name": "/etcd-rolling-snapshots", "State": {"Status": "running"}}


def surveyed(*containers, fleet=FLEET, **answers):
    answers = {name.replace("_", "-"): answer for name, answer in answers.items()}
    transport = FakeTransport({"etcd1": {**sound(1), "containers": json.dumps(containers), **answers}})
    return take_survey(fleet, transport, sleep=lambda _: None)


def names(instances):
    return [each.name for each in instances]


@pytest.mark.parametrize(("recorded", "found"), [("r2", ["etcd"]), ("r1", ["etcd", "shop"])])
def test_a_container_that_a_run_made_is_ours_only_if_that_run_is_recorded_beside_the_data(recorded, found):
    listing = f"{LISTING}keep=/var/lib/etcd.fleetrecover/{recorded}\n"
    assert names(surveyed(OWN, SHOP, data_listing=listing).nodes[0].containers) == found


@pytest.mark.parametrize("answer", ["yes\n", failed()], ids=["data", "unreadable"])
def test_another_name_beside_unused_default_data_is_unidentified_and_blocks(answer):
    survey = surveyed(SHOP, other_etcd_data=answer)
    assert (names(survey.nodes[0].containers), names(survey.nodes[0].unidentified)) == ([], ["shop"])
    assert diagnose(survey, RecoverOptions()).cause.code == "which-container"


def test_another_name_is_unidentified_even_if_it_is_the_only_etcd_and_data():
    assert diagnose(surveyed(SHOP), RecoverOptions()).cause.code == "which-container"


def test_the_data_directory_of_an_unidentified_etcd_is_not_read():
    [facts] = surveyed(OWN, fleet=SHOP_FLEET, data_listing=f"{LISTING}keep=/var/lib/etcd.fleetrecover/r1\n").nodes
    assert (facts.data, facts.run_dirs, facts.unidentified[0].spec) == (None, (), None)


def test_rkes_helpers_and_the_control_plane_belong_to_the_container_etcd():
    [primary], [secondary] = (surveyed(OWN, SHOP, ROLLING, fleet=fleet).nodes for fleet in (FLEET, SHOP_FLEET))
    assert (len(primary.helpers), len(dependent_names_of(FLEET, primary))) == (1, 4)
    assert (secondary.helpers, dependent_names_of(SHOP_FLEET, secondary)) == ((), ())
    assert dependent_names_of(replace(SHOP_FLEET, kubernetes=KubernetesSettings(("till",))), secondary) == ("till",)


STATUS = {"header": {"cluster_id": 9, "member_id": 1, "revision": 5, "raft_term": 2}, "version": "3.4.23", "dbSize": 1}


@pytest.mark.parametrize(
    ("processes", "mount"),
    [
        ([f"elsewhere {PEER_URL}"], "/var/lib/etcd"),
        ([f"elsewhere {PEER_URL}", "here http://10.42.0.7:2380"], "/var/lib/etcd"),
        ([f"here {PEER_URL}", "elsewhere http://10.42.0.7:2380"], ""),
        (["elsewhere http://10.42.0.7:2380"], ""),
        (["elsewhere "], ""),
    ],
)
def test_only_the_members_own_process_shows_that_a_mount_hides_its_data(processes, mount):
    listing = LISTING + "mounted-at=/var/lib/etcd\n" + "".join(f"open-db={each}\n" for each in processes)
    status = json.dumps([{"Endpoint": "e", "Status": {**STATUS, "raftIndex": 7, "raftTerm": 2}}])
    running = inspected("etcd", "/var/lib/etcd", state="running")
    [facts] = surveyed(running, data_listing=listing, endpoint_status=status).nodes
    assert facts.status is not None
    assert facts.data.hiding_mount == mount


UNIT = Supervisor(SupervisorKind.UNIT, "shop.service", "/usr/bin/etcd", active=True)
OWN_CLIENT_PORT = "--listen-client-urls=http://0.0.0.0:3379"
APART = etcd(
    "shop.service", "--network=host -v /var/lib/shop:/data", f"{OWN_CLIENT_PORT} --listen-peer-urls=http://0.0.0.0:3380"
)


@pytest.mark.parametrize(
    ("instances", "is_dropped"),
    [
        ([APART], True),
        ([replace(APART, id="shop.service+1f")], True),
        ([replace(APART, data_path="/var/lib/etcd")], False),
        ([shop("shop.service")], False),  # it has etcd's default client port, as the member does
        ([], False),
    ],
    ids=["apart", "made by a run", "same data", "same port", "unreadable"],
)
@pytest.mark.parametrize("starter", [UNIT, Supervisor(SupervisorKind.ENGINE, "podman", "")], ids=["unit", "engine"])
def test_a_starter_is_dropped_only_if_its_etcd_is_shown_to_be_apart(monkeypatch, starter, instances, is_dropped):
    monkeypatch.setattr(other_clusters, "_read_runtime_instances", lambda *_: instances)
    facts = node(1, containers=(), starters=(starter,), pod_setup=PodSetup.STATIC_POD)
    found = other_clusters.drop_foreign_supervisors(FLEET, None, facts, ClusterIdentity(remote=(member(number=2),)))
    assert (found.starters, found.pod_setup) == (((), None) if is_dropped else ((starter,), PodSetup.STATIC_POD))


@pytest.mark.parametrize(
    ("instance", "like"),
    [(SHOP, "etcd2"), (ROLLING, "etcd2"), (inspected("blue", "/var/lib/etcd"), "")],
    ids=["another cluster's", "RKE's snapshot container", "the member"],
)
def test_run_config_prints_an_etcd_with_another_name_only_if_it_is_the_member(instance, like):
    def host(number, listed):
        def state(_, command):
            return (
                json.dumps([listed]) if listed["Name"][1:] in command.script.split() else failed(1, "No such container")
            )

        return {**sound(number), "containers": json.dumps([listed]), "container-state": state, "engine-info": "{}"}

    fleet = replace(FLEET, hosts=(*FLEET.hosts, Host("etcd2", "10.0.0.2")))
    second = inspected("etcd", "/var/lib/etcd", url="https://10.0.0.2:2380")
    config = read_run_config(fleet, FakeTransport({"etcd1": host(1, instance), "etcd2": host(2, second)}), "etcd1")
    assert config.like == like
    assert "/var/lib/shop" not in config.command


@pytest.mark.parametrize(("beside", "restarts_control_plane"), [((OWN, ROLLING), False), ((), True)])
def test_a_numbered_etcd_is_the_control_planes_only_without_an_etcd_beside_it(beside, restarts_control_plane):
    fleet = replace(FLEET, etcd=EtcdSettings(container="etcd1"))
    [facts] = surveyed(inspected("etcd1", "/var/lib/shop", url="https://10.0.0.1:3380"), *beside, fleet=fleet).nodes
    assert (facts.helpers, bool(dependent_names_of(fleet, facts))) == ((), restarts_control_plane)
