"""What the screens say about the installers' own ways back, and which hosts are left to them."""

import posixpath
import re
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.cluster.instances import derive_member_definition
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.installers import etcd_only_advice, rke_rebuild_findings
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.endings.run_advice import installer_follow_up_advice, missing_hosts_advice
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Certificate, FileFault, Launcher, PodSetup
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import RemoveMember
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import members, node, status, survey

RKE = {"io.rancher.rke.container.name": "etcd"}


def serving(number=1, among=(1,), **more):
    return node(number, status=status(number, healthy=True, leader=1), members=members(*among), **more)


def off(number):
    return node(number, reachable=False, cli_version=None, containers=(), data=None)


def blank(number, **more):
    return node(number, **{"containers": (), "pod_setup": PodSetup.NOT_A_NODE, **more})


def of_rke(*others):
    return survey(serving(containers=(surveys.container(labels=RKE),)), *others)


def of_kubeadm(*nodes):
    seen = survey(*nodes)
    return replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime="static-pod")))


def last_screen(seen, unable=()):
    missing = [each.name for each in seen.nodes if not each.is_healthy]
    return missing_hosts_advice(
        seen, seen, missing=missing, unable=dict.fromkeys(unable, "why"), second_cluster=()
    ).text


def test_rkes_steps_for_hosts_that_are_off_are_only_in_a_note():
    seen = of_rke(off(2), off(3))
    assert "RKE" not in last_screen(seen)
    [note] = rke_rebuild_findings(seen)
    marks = ["Active", "`rke up`", "10.0.0.2", "mv /var/lib/etcd/member /var/lib/etcd.old", "one clean host at a time"]
    assert sorted(marks, key=note.advice.index) == marks
    assert "the roles that it had" in note.advice


def test_a_left_out_host_that_recover_can_add_gets_one_list_of_steps():
    seen = of_rke(node(2, containers=(surveys.container("exited"),)))
    screen = last_screen(seen, unable=["etcd2"])
    assert "docker rm" not in screen and "RKE" not in screen


def test_a_former_member_without_a_host_gets_rkes_steps_on_the_last_screen():
    """`diagnose` knows only the inventory's hosts."""
    seen = of_rke()
    screen = missing_hosts_advice(seen, seen, missing=["etcd-db7"], unable={}, second_cluster=()).text
    assert "remove etcd-db7 from cluster.yml" in screen


@pytest.mark.parametrize("name", ["etcd", "etcd-old", "etcd.fleetrecover-r1"])
def test_rke_steps_remove_a_container_by_its_current_name(name):
    [note] = rke_rebuild_findings(of_rke(node(2, containers=(surveys.container("exited", name=name),))))
    assert re.findall(r"docker rm ([\w.-]+)", note.advice) == [name]


def test_rke_steps_are_given_only_for_non_members_of_an_available_rke_cluster():
    assert not list(rke_rebuild_findings(of_rke()))
    assert not list(rke_rebuild_findings(survey(serving(), off(2))))
    assert not list(rke_rebuild_findings(survey(node(1, containers=(surveys.container(labels=RKE),)), off(2))))
    [note] = rke_rebuild_findings(of_rke(blank(2)))
    assert "mv " not in note.advice, "it has no data"


@pytest.mark.parametrize(("last", "revision", "is_offered"), [(15, 8, True), (5000, 4000, False)])
def test_rke_steps_are_withheld_while_a_returned_disk_has_more_than_the_cluster(last, revision, is_offered):
    returned = node(2, log(2, [(2, last)]), db=surveys.database(revision), containers=(surveys.container("exited"),))
    assert bool(list(rke_rebuild_findings(of_rke(returned)))) is is_offered


@pytest.mark.parametrize(("setup", "is_told"), [(PodSetup.NOT_A_NODE, True), (None, False)])
def test_a_new_member_is_said_to_have_only_etcd_if_no_kubelet_was_set_up_there(setup, is_told):
    first = of_rke(blank(2, pod_setup=setup))
    assert ("etcd2 has only etcd" in etcd_only_advice(first, of_rke(serving(2)))) is is_told
    assert not etcd_only_advice(first, first), "it has not joined"


@pytest.mark.parametrize(
    ("initial", "name"),
    [
        ("etcd-10.0.0.1=https://10.0.0.1:2380,etcd-db7=https://10.0.0.2:2380", "etcd-db7"),
        ("etcd-10.0.0.1=https://10.0.0.1:2380", "etcd-10.0.0.2"),
    ],
)
def test_a_host_whose_member_was_removed_gets_the_name_that_rke_knows(initial, name):
    flags = [
        "--name=etcd-10.0.0.1",
        "--initial-advertise-peer-urls=https://10.0.0.1:2380",
        f"--initial-cluster={initial}",
    ]
    spec = parse_docker_run_argv(["docker", "run", "--name=etcd", "etcd:v3.4.23", "etcd", *flags])
    own = replace(make_container(1, 1), spec=spec, config=EtcdConfig.from_spec(spec))
    seen = survey(serving(containers=(own,), hostname="node1"), blank(2, hostname="node2"))
    assert EtcdConfig.from_spec(derive_member_definition(seen, (), seen.node("etcd2"), spec, "node1")[0]).name == name


def test_a_reinstalled_kubeadm_host_is_left_to_kubeadm_join():
    seen = of_kubeadm(serving(is_control_plane=True), blank(2, launcher=Launcher("kubelet", "failing")), off(3))
    screen = last_screen(seen, unable=["etcd2"])
    assert "upload-certs --upload-certs" in screen and "kubeadm token create --print-join-command" in screen
    [kubeconfig] = re.findall(r"upload-certs [^&]*--kubeconfig ([\w/.]+)", screen)
    assert posixpath.normpath(kubeconfig) == "/etc/kubernetes/admin.conf" != kubeconfig, "or kubeadm calls 1.2.3.4"
    assert "--control-plane --certificate-key KEY --apiserver-advertise-address 10.0.0.2" in screen
    assert "fix that error" not in screen


@pytest.mark.parametrize(
    ("is_stacked", "host", "code"),
    [
        (True, blank(2), "kubeadm-join"),
        (True, blank(2, pod_setup=None), None),
        (False, blank(2), None),
        (False, blank(2, launcher=Launcher("kubelet", "stopped")), None),
        (False, blank(2, launcher=Launcher("kubelet", "failing", "no config.yaml")), "no-engine"),
    ],
)
def test_a_host_without_a_manifest_is_left_out_only_if_its_kubelet_cannot_run_etcd_as_a_node(is_stacked, host, code):
    found = first_host_obstacle_finding(of_kubeadm(serving(is_control_plane=is_stacked), host), host)
    assert (found and found.code) == code


@pytest.mark.parametrize(("name", "removed"), [("etcd3", [3]), ("", [])])
def test_the_old_member_of_a_reinstalled_host_is_removed_but_not_one_that_kubeadm_is_adding(name, removed):
    *listed, third = members(1, 2, 3)
    listed = (*listed, replace(third, name=name))
    healthy = [
        replace(serving(number, is_control_plane=True, containers=(make_container(number, 3),)), members=listed)
        for number in (1, 2)
    ]
    seen, options = of_kubeadm(*healthy, blank(3)), RecoverOptions()
    plan = make_plan(seen, diagnose(seen, options), options, run="r1", started="")
    assert [step.member_id for step in plan.steps if isinstance(step, RemoveMember)] == removed
    assert plan.hosts_unable_to_join == ("etcd3",)


@pytest.mark.parametrize("among", [(1,), (1, 2), (1, 2, 3)])
def test_rkes_steps_say_that_writes_pause_below_three_members(among):
    nodes = [serving(number, among, containers=(surveys.container(labels=RKE),)) for number in among]
    [note] = rke_rebuild_findings(survey(*nodes, off(4)))
    assert ("Writes pause" in note.advice) is (len(among) < 3)


def restored(*setups, **more):
    """The surveys before and after a restore onto hosts without containers."""
    numbers = tuple(range(1, len(setups) + 1))
    first = survey(*(blank(number, pod_setup=setup) for number, setup in zip(numbers, setups, strict=True)))
    return first, survey(*(serving(n, numbers, containers=(surveys.container(labels=RKE),), **more) for n in numbers))


@pytest.mark.parametrize(
    ("saved", "first_step"),
    [
        (Path("/my state/r.zip"), "`unzip -n '/my state/r.zip' cluster.rkestate`"),
        (None, "make sure that cluster.rkestate"),
    ],
)
def test_hosts_that_all_have_only_etcd_get_the_state_file_before_rke_up(saved, first_step):
    steps = installer_follow_up_advice(*restored(PodSetup.NOT_A_NODE, PodSetup.NOT_A_NODE), saved).text
    marks = ["Kubernetes is not running on etcd1, etcd2", first_step, "`rke up`", "In Rancher"]
    assert sorted(marks, key=steps.index) == marks


def test_hosts_that_are_still_nodes_need_no_state_file():
    assert installer_follow_up_advice(*restored(None, None)).text == ""
    steps = installer_follow_up_advice(*restored(None, PodSetup.NOT_A_NODE)).text
    assert steps.startswith("etcd2 has only etcd") and "rkestate" not in steps


@pytest.mark.parametrize(("helper", "warns"), [("etcd-restore", True), ("etcd-rolling-snapshots", False)])
def test_a_restore_that_rancher_may_repeat_is_named(helper, warns):
    steps = installer_follow_up_advice(*restored(None, helpers=((helper, "exited"),))).text
    assert ("etcd-restore on etcd1. Rancher may run that restore again" in steps) is warns


@pytest.mark.parametrize("absent", [True, False])
def test_a_host_without_data_and_certificates_may_have_been_removed_on_purpose(absent):
    faults = (FileFault("/ssl/peer.pem", "does not exist", absent=True),) if absent else ()
    lacking = Certificate("/ssl/peer.pem", "", "", "", False, (), None, None, faults=faults)
    screen = last_screen(survey(serving(), node(2, certificates=(lacking,))), unable=["etcd2"])
    assert ("remove etcd2 from the inventory" in screen) is absent
