"""A host that cannot take part is fenced and left out. An obstacle on the survivor stops the plan before any change."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.obstacles import cannot_write_run_files, must_skip_idle_unwritable_host
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.endings.run_advice import missing_hosts_advice
from fleetrecover.errors import CommandFailed, Refused, Unreachable
from fleetrecover.facts import UNMOUNTED, AbsentDisk, Certificate, PeerPort, Problem
from fleetrecover.flows.recovery.replan import with_confirmed_choices
from fleetrecover.next_steps import then_again
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.space import JOIN_MARGIN
from fleetrecover.shell.paths import runs_root_for_absent_disk
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import status
from tests.planning.builders import (
    ETCD_SUPERVISOR,
    NO_STATUS,
    UNREACHABLE_HOST,
    degraded_fleet,
    healthy_survey,
    plan_restore,
    stopped_survey,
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
    assert list(made.postponed_hosts) == postponed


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
    s.InstallSeed,
    s.RestoreData,
    s.InstallRestored,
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
    assert made.hosts_unable_to_join == ("n3",)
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
    assert made.hosts_unable_to_join == ("n3",)
    assert "n3" not in {step.node for step in (*made.steps, *made.closing.steps)}


def test_a_restore_is_refused_rather_than_leave_out_a_serving_member():
    with pytest.raises(Refused, match="runs there: `cp`"):
        plan_restore(with_node(healthy_survey(3), "n3", missing_programs=("cp",)), replace_living=True)


def unmounted(survey, point="/var/lib/etcd", backup_root=None):
    """n3 has files below the mount point, which its etcd has written since the disk went away."""
    absent = AbsentDisk(point, "/etc/fstab")
    survey = with_data_dir(
        survey,
        "n3",
        absent=absent,
        has_member=True,
        backup_root=backup_root or runs_root_for_absent_disk("/var/lib/etcd"),
    )
    return with_node(survey, "n3", log=None, db=None, log_problem=Problem(UNMOUNTED, "not there"))


@METHODS
def test_an_unmounted_disk_blocks_recovery_and_is_never_written_once_a_survivor_is_named(method):
    with pytest.raises(Refused, match="not mounted on n3"):
        by_method(unmounted(lost()), method)
    steps = assert_fenced_and_left_out(by_method(unmounted(lost()), method, survivor="n1"), "not mounted")
    assert {type(step) for step in steps} == {s.OpenRun, s.Fence}
    assert {step.paths.backup_root for step in steps} == {runs_root_for_absent_disk("/var/lib/etcd")}


@METHODS
def test_no_run_is_recorded_below_an_absent_mount(method):
    with pytest.raises(Refused, match="not mounted on n3"):
        by_method(unmounted(lost(), "/var/lib"), method, survivor="n1")


def test_a_repair_does_not_touch_a_member_whose_disk_is_not_mounted():
    made = plan(unmounted(with_node(healthy_survey(3), "n3", **NO_STATUS)))
    assert made.hosts_unable_to_join == ("n3",)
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
        assert [type(step) for step in made.steps if step.node == host] == [s.OpenRun, s.Fence, s.BackUpData]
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


def with_full_disk(survey, host="n3", **more):
    return with_data_dir(survey, host, **{"free": 0, **more})


@METHODS
@pytest.mark.parametrize("exists", [True, False])
def test_an_empty_host_with_a_full_disk_is_left_out_untouched_although_its_etcd_never_ran(method, exists):
    survey = with_node(with_full_disk(lost(), exists=exists), "n3", containers=())
    made = by_method(survey, method)
    assert made.hosts_unable_to_join == ("n3",)
    assert "no space is left" in made.left_out["n3"]
    assert "n3" not in {step.node for step in (*made.steps, *made.closing.steps)}
    assert cannot_write_run_files(survey.node("n3")), "the run would try to lock it"


@METHODS
def test_a_full_disk_on_which_etcd_could_start_is_refused_before_the_prompt(method):
    with pytest.raises(Refused, match="no space is left") as refused:
        by_method(with_full_disk(lost()), method)
    assert "docker stop" in refused.value.hint


@pytest.mark.parametrize(
    ("unit", "command", "is_harmless"),
    [
        ("docker.service", "/usr/sbin/dockerd -H fd://", True),
        ("exporter.service", "docker start -a exporter", True),
        ("store.service", "docker run --name etcd image", False),
        ("stack.service", "docker compose up", False),
    ],
)
def test_only_a_unit_that_may_start_etcd_keeps_a_full_host_from_being_left_untouched(unit, command, is_harmless):
    starter = replace(ETCD_SUPERVISOR, name=unit, commands=command)
    node = with_node(with_full_disk(lost()), "n3", containers=(), starters=(starter,)).node("n3")
    assert must_skip_idle_unwritable_host(node, "r1") is is_harmless


def test_a_full_disk_with_data_is_not_passed_over():
    survey = with_container(with_full_disk(stopped_survey(3, 0)), "n3", restart_policy="no")
    assert any(isinstance(step, s.BackUpData) and step.node == "n3" for step in plan(survey, survivor="n1").steps)
    with pytest.raises(Refused, match="free"):
        plan(with_full_disk(lost(), "n1"))


@pytest.mark.parametrize(("lacking", "unable"), [(0, ()), (1, ("n3",))])
def test_an_empty_host_joins_only_if_the_data_fits(lacking, unable):
    needed = lost().node("n1").db.size + JOIN_MARGIN
    assert plan(with_full_disk(lost(), free=needed - lacking), method="reset").hosts_unable_to_join == unable


def with_ports(survey, outward, inward, peers=("n1", "n2"), host="n3"):
    """`outward` is what the host gets from its peers' ports, and `inward` what they get from its own."""

    def port(name, answer):
        return PeerPort(name, survey.node(name).host.address, 2380, answer)

    for peer in peers:
        survey = with_node(survey, peer, ports=(port(host, inward),) if inward else ())
    return with_node(survey, host, ports=tuple(port(peer, outward) for peer in peers))


@METHODS
def test_a_host_that_is_cut_off_from_the_others_is_fenced_and_left_out(method):
    made = by_method(with_ports(lost(), "silent", "silent"), method)
    assert_fenced_and_left_out(made, "no connection to 10.0.0.1:2380, 10.0.0.3:2380")


def test_a_host_without_an_instance_is_left_out_if_it_cannot_connect():
    survey = with_node(lost(), "n3", containers=())
    assert plan(with_ports(survey, "silent", None)).hosts_unable_to_join == ("n3",)
    assert plan(with_ports(survey, "refused", None)).hosts_unable_to_join == ()


def test_a_restore_keeps_the_hosts_that_reach_each_other():
    survey = with_ports(stopped_survey(3, 0), "silent", "silent", peers=("n2", "n3"), host="n1")
    assert plan_restore(survey).targets == ("n2", "n3")


@pytest.mark.parametrize(
    ("outward", "inward", "joins"),
    [
        ("refused", "refused", True),
        ("unknown", "unknown", True),
        ("refused", "silent", False),
        ("silent", "refused", False),
    ],
)
def test_one_closed_direction_rules_out_a_join_but_not_a_reseed(outward, inward, joins):
    survey = with_ports(with_container(lost(), "n3", state="exited"), outward, inward)
    assert (plan(survey).method.name, plan(survey).hosts_unable_to_join) == ("reseed", ())
    assert ("n3" in plan(survey, method="reset").joins) is joins


@pytest.mark.parametrize("instance", [{"state": "running"}, {"state": "exited", "network": "bridge"}])
def test_the_silence_of_a_hung_etcd_or_of_a_port_that_is_not_forwarded_is_no_firewall(instance):
    survey = with_ports(with_container(lost(), "n3", **instance), "refused", "silent")
    assert plan(survey, method="reset").hosts_unable_to_join == ()


def test_a_host_stays_left_out_after_the_fence_has_hidden_a_rejecting_firewall():
    stopped = running = with_ports(lost(), "refused", "refused")
    for number in (1, 3):
        running = with_node(with_container(running, f"n{number}", state="running"), f"n{number}", status=status(number))
    options = RecoverOptions(survivor="n1")
    running = replace(running, nodes=tuple(with_cluster_of(stopped, node) for node in running.nodes))
    confirmed = make_plan(running, diagnose(running, options), options, run="r1", started="")
    options = with_confirmed_choices(options, confirmed)
    again = make_plan(stopped, diagnose(stopped, options), options, run="r1", started="")
    assert (
        (again.method.name, again.hosts_unable_to_join)
        == (confirmed.method.name, confirmed.hosts_unable_to_join)
        == ("reset", ("n3",))
    )


def with_cluster_of(survey, node):
    return replace(node, status=node.status and replace(node.status, cluster_id=survey.node("n1").log.cluster_id))


@pytest.mark.parametrize(("outward", "steps"), [("silent", False), ("open", True)])
def test_a_repair_neither_starts_nor_replaces_a_member_that_is_cut_off(outward, steps):
    made = plan(with_ports(with_node(healthy_survey(3), "n3", **NO_STATUS), outward, "silent"))
    assert (bool(made.steps), made.joins, made.hosts_unable_to_join) == (steps, (), () if steps else ("n3",))


def test_a_host_that_the_run_has_lost_and_that_responds_gets_the_command_that_adds_it():
    survey = FakeFleet.broken(3, wiped=1).survey()
    failed = {"n3": Unreachable("n3", "Cannot connect to the Docker daemon")}
    advice = missing_hosts_advice(survey, survey, missing=["n3"], unable={}, second_cluster=(), failed=failed).text
    assert "remove the cause on n3, then run `fleetrecover recover`" in advice
    assert "start n3" not in advice


def test_a_host_that_failed_with_a_cure_gets_it_and_then_recover_in_place_of_the_same_command():
    survey = FakeFleet.broken(3, wiped=2).survey()
    cure = then_again("pull the image")
    failed = {"n2": CommandFailed("n2", "exited", exit_code=1), "n3": CommandFailed("n3", "no", exit_code=1, hint=cure)}
    advice = missing_hosts_advice(survey, survey, missing=["n2", "n3"], unable={}, second_cluster=(), failed=failed)
    assert advice.step_texts == ["n3: pull the image", "remove the cause on n2", "run `fleetrecover recover`"]
