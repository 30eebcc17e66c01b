"""A host that cannot take part is fenced and left out. An obstacle on the survivor stops the plan before any change."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.commands.paths import spare_root
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import UNMOUNTED, AbsentDisk, Certificate, Problem
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.planner import make_plan
from tests.fakes.nodes import FakeFleet
from tests.planning.builders import (
    NO_STATUS,
    UNREACHABLE_HOST,
    degraded_fleet,
    healthy_survey,
    plan_restore,
    with_container,
    with_data_dir,
    with_node,
)


def plan(survey, **options):
    options = RecoverOptions(**options)
    return make_plan(survey, diagnose(survey, options), options, run="r1", started="")


@pytest.mark.parametrize(
    ("dead", "reason", "postponed"),
    [({"n3"}, LeftOutReason.DECLARED_DEAD, []), (set(), LeftOutReason.UNREACHABLE, ["n3"])],
)
def test_a_left_out_host_is_postponed_unless_it_is_declared_dead(dead, reason, postponed):
    survey = with_node(with_node(healthy_survey(5), "n3", **UNREACHABLE_HOST), "n2", **NO_STATUS)
    made = plan(survey, dead=frozenset(dead))
    assert made.left_out_reasons["n3"] is reason
    assert list(made.postponed) == postponed


def peer_certificate(**more):
    sound = Certificate("/ssl/peer.pem", "peer", "2026", "2036", False, ("10.0.0.3",), True, True, ca="/ssl/ca.pem")
    return {"certificates": (replace(sound, **{"peer_hosts": ("10.0.0.3",), "authorities": ("ours",), **more}),)}


OBSTACLES = {
    "but not for 10.0.0.3": peer_certificate(names=("10.0.0.1",)),
    "was not issued by the CA": peer_certificate(ca_matches=False),
    "expired": peer_certificate(expired=True),
    "/etc/etcd/token.pem": {"missing_paths": ("/etc/etcd/token.pem",)},
    "runs there: `cp`": {"missing_programs": ("cp",)},
    "another version of etcd": {"other_etcd": "/usr/bin/etcd"},
}
WRITES_DATA = (
    s.SeedData,
    s.AdoptSeed,
    s.RestoreData,
    s.AdoptRestored,
    s.AddMember,
    s.Join,
    s.StartOriginal,
    s.StartNew,
)


def lost():
    """n1 has the data, and n3 would start by itself on its empty disk."""
    fleet = FakeFleet.broken(3, wiped=2)
    fleet.databases = True
    return with_container(with_node(fleet.survey(), "n1", **peer_certificate()), "n3", state="restarting")


def by_method(survey, method, **options):
    if method == "restore":
        return plan_restore(survey, replace_living=bool(options))
    return plan(survey, method=method, **options)


def assert_fenced_and_left_out(made, why):
    steps = [step for step in made.steps if step.node == "n3"]
    assert made.unable == ("n3",)
    assert why in made.left_out["n3"]
    assert any(isinstance(step, s.Fence) for step in steps)
    assert not any(isinstance(step, WRITES_DATA) for step in steps)
    assert any(isinstance(step, WRITES_DATA) for step in made.steps if step.node == "n2")
    return steps


METHODS = pytest.mark.parametrize("method", ["auto", "reseed", "reset", "restore"])


@METHODS
@pytest.mark.parametrize("why", OBSTACLES)
def test_a_host_with_an_obstacle_is_fenced_and_left_out(why, method):
    assert_fenced_and_left_out(by_method(with_node(lost(), "n3", **OBSTACLES[why]), method), why)


@METHODS
def test_a_host_with_another_ca_than_the_data_is_left_out(method):
    survey = with_node(lost(), "n3", **peer_certificate(authorities=("theirs",)))
    assert_fenced_and_left_out(by_method(survey, method), "another CA than that of n1")


@pytest.mark.parametrize("method", ["reseed", "reset"])
@pytest.mark.parametrize(
    ("why", "facts"),
    [*OBSTACLES.items(), ("runs there: `diff`", {"missing_programs": ("diff",)}), ("image", {"lacks_image": True})],
)
def test_an_obstacle_on_the_survivor_is_refused(why, facts, method):
    with pytest.raises(Refused, match=why):
        plan(with_node(lost(), "n1", **facts), method=method)


@METHODS
def test_a_program_that_the_plan_does_not_run_on_a_host_is_no_obstacle(method):
    assert by_method(with_node(lost(), "n3", missing_programs=("diff", "tar", "perl")), method).left_out == {}


@METHODS
def test_a_host_that_cannot_be_fenced_is_left_out_only_if_no_etcd_can_start_there(method):
    survey = with_node(lost(), "n3", missing_programs=("mv",))
    with pytest.raises(Refused, match="runs there: `mv`") as refused:
        by_method(survey, method)
    assert "docker stop" in refused.value.hint
    made = by_method(with_container(survey, "n3", state="exited", restart_policy="no"), method)
    assert made.unable == ("n3",)
    assert "n3" not in {step.node for step in (*made.steps, *made.closing.steps)}


def test_a_restore_is_refused_rather_than_leave_out_a_serving_member():
    with pytest.raises(Refused, match="runs there: `cp`"):
        plan_restore(with_node(healthy_survey(3), "n3", missing_programs=("cp",)), replace_living=True)


def unmounted(survey, point="/var/lib/etcd", keep_root=None):
    """n3 has files below the mount point, which its etcd has written since the disk went away."""
    absent = AbsentDisk(point, "/etc/fstab")
    survey = with_data_dir(
        survey, "n3", absent=absent, has_member=True, keep_root=keep_root or spare_root("/var/lib/etcd")
    )
    return with_node(survey, "n3", log=None, db=None, log_problem=Problem(UNMOUNTED, "not there"))


@METHODS
def test_an_unmounted_disk_blocks_recovery_and_is_never_written_once_a_survivor_is_named(method):
    with pytest.raises(Refused, match="not mounted on n3"):
        by_method(unmounted(lost()), method)
    steps = assert_fenced_and_left_out(by_method(unmounted(lost()), method, survivor="n1"), "not mounted")
    assert {type(step) for step in steps} == {s.OpenRun, s.Fence}
    assert {step.paths.keep_root for step in steps} == {spare_root("/var/lib/etcd")}


@METHODS
def test_no_run_is_recorded_below_an_absent_mount(method):
    with pytest.raises(Refused, match="not mounted on n3"):
        by_method(unmounted(lost(), "/var/lib"), method, survivor="n1")


def test_a_repair_does_not_touch_a_member_whose_disk_is_not_mounted():
    made = plan(unmounted(with_node(healthy_survey(3), "n3", **NO_STATUS)))
    assert made.unable == ("n3",)
    assert made.steps == ()


@METHODS
def test_supplied_certificates_are_installed_after_the_fence_and_before_any_start(method):
    survey = with_node(lost(), "n3", supplied_files=("/ssl/peer.pem",))
    if method == "restore":
        made = plan_restore(survey, like_file="cluster.rkestate")
    else:
        made = plan(survey, method=method, like="cluster.rkestate")
    [install] = [step for step in made.steps if isinstance(step, s.InstallCertificates)]
    assert (install.node, install.source, install.files) == ("n3", "cluster.rkestate", ("/ssl/peer.pem",))
    at = made.steps.index(install)
    assert not any(isinstance(step, s.Fence) for step in made.steps[at:])
    assert not any(isinstance(step, s.StartOriginal | s.Join) for step in made.steps[:at])
    assert any("cluster.rkestate" in note for note in made.notes)


@pytest.mark.parametrize("method", ["reseed", "reset", "restore"])
@pytest.mark.parametrize("hosts", [("n3",), ("n2", "n3")])
def test_left_out_data_is_backed_up_after_the_fence_and_a_quorum_of_it_is_warned_of(method, hosts):
    fleet = FakeFleet.broken(3)
    fleet.databases = True
    survey = fleet.survey()
    for host in hosts:
        survey = with_node(survey, host, missing_paths=("/etc/etcd/token.pem",))
    made = by_method(survey, method, survivor="n1")
    for host in hosts:
        assert [type(step) for step in made.steps if step.node == host] == [s.OpenRun, s.Fence, s.KeepData]
    is_quorum = len(hosts) == 2
    assert made.second_cluster == (hosts if is_quorum else ())
    assert any("second cluster" in note for note in made.notes) is is_quorum


@pytest.mark.parametrize("lost_data", [0, 1])
def test_a_repair_copies_missing_certificates_from_another_host_after_any_fence(lost_data):
    made = plan(with_node(degraded_fleet(3, lost_data).survey(), "n3", supplied_files=("/ssl/ca.pem",), donor="n1"))
    [copy] = [step for step in made.steps if isinstance(step, s.InstallCertificates)]
    assert (copy.node, copy.source, copy.from_host) == ("n3", "n1", True)
    order = [type(step) for step in made.steps if isinstance(step, s.Fence | s.InstallCertificates | s.Join)]
    assert order == ([s.Fence, s.InstallCertificates, s.Join] if lost_data else [s.InstallCertificates])
    assert "the certificates that are missing on n3 are copied from n1. No file is overwritten" in made.notes
