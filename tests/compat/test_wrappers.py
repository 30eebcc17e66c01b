"""Calls written against earlier releases do what they did then."""

from __future__ import annotations

import io
import threading
from dataclasses import fields, replace
from importlib import import_module
from types import SimpleNamespace

import pytest

from fleetrecover import steps as s
from fleetrecover.commands import election, probes
from fleetrecover.commands.base import Probe
from fleetrecover.commands.restore import RestoredIdentity, RestoreTool
from fleetrecover.errors import CommandFailed, FleetRecoverError, Refused, StoppedPartWay
from fleetrecover.etcd.membership import Member
from fleetrecover.etcd.wal import Log
from fleetrecover.lab import HostStatus
from fleetrecover.limits import Tries
from fleetrecover.model import Command, Result
from fleetrecover.remote import MEMBER_ADD_POLICY, Policy, SshTransport, WaitTimeout
from fleetrecover.survey.collect import take_survey
from tests.apply import test_quarantine_checks as isolated
from tests.apply.test_membership import ADD, JOIN, PATHS, PROMOTE, START, URL, Bench
from tests.apply.test_steps import BASE, FORCED, SPEC
from tests.commands.test_election import MEMBER
from tests.fakes import surveys
from tests.fakes.cluster import Cluster, Engine, Listed
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet
from tests.fakes.transport import FakeTransport, failed
from tests.planning.builders import plan_for_fleet

JOINER = Member(7, "", (URL[2],), (), True)
TOOL = RestoreTool("etcdutl", True)


def released(module, name):
    """Import a name by its old path, which type checkers do not see."""
    return getattr(import_module(f"fleetrecover.{module}"), name)


# --- signatures ---


def test_a_read_cache_hands_its_old_arguments_and_attributes_to_its_parts():
    survey, places = surveys.survey(surveys.node(1)), {"etcd1": ("/data", "")}
    cache = released("survey.reader", "ReadCache")(lambda: survey, meanwhile=print, places=places, checked={1: ""})
    assert (cache.hooks.while_waiting, cache.hints.data_dirs, cache.checked) == (print, places, {1: ""})
    assert take_survey(survey.fleet, FakeTransport({}), cache=cache) is survey
    assert cache.begun is None

    cache.on_instances = repr
    changed = replace(cache, meanwhile=None)
    assert (changed.hooks.on_instances, changed.meanwhile, changed.places) == (repr, None, places)
    assert cache.meanwhile is print


def test_a_read_cache_prefetches_through_its_old_methods():
    cache, host, probe = released("reading", "Memory")(), surveys.node(1).host, probes.read_machine_identity()
    cache.awaited = {host.name: MEMBER_ADD_POLICY}
    reader = cache.reader(host, FakeTransport({host.name: {"*": b""}}))
    assert reader.policy is MEMBER_ADD_POLICY
    reader.foresee([probe])
    cache.note(reader, logs=True)
    assert cache.likely(host.name, logs=True) == (probe.command,)
    assert cache.prefetcher.expected_commands(host.name, logs=True) == (probe.command,)


def test_a_policy_takes_its_limits_as_separate_arguments():
    pauses = []
    policy = Policy(lambda _: True, 3, 60.0, 2.0, longest_wait=2.0, sleep=pauses.append, clock=lambda: 0.0)
    with pytest.raises(ZeroDivisionError):
        policy.run(lambda: 1 / 0)
    assert pauses == [2.0, 2.0]
    changed = replace(policy, attempts=5, first_wait=0.5)
    assert (changed.attempts, changed.total, changed.first_wait, changed.longest_wait) == (5, 60.0, 0.5, 2.0)
    assert changed == Policy(policy.retry_on, Tries(5, 60.0, 0.5, 2.0), policy.sleep, policy.clock)


def test_a_call_that_fits_no_release_is_a_type_error():
    with pytest.raises(TypeError, match="unexpected keyword argument 'patience'"):
        Policy(bool, Tries(1, 1, 1, 1), patience=3)


def test_a_type_error_inside_a_call_is_not_taken_for_an_old_signature():
    with pytest.raises(TypeError, match=r"replace\(\) should be called on dataclass"):
        Probe(command="not a command", meaning=str)


def test_a_probe_takes_its_parser_as_parse():
    probe = Probe(Command("count", "echo 3"), parse=lambda result: int(result.text))
    assert probe.parse(Result(probe.command, 0, b"3", b"")) == 3


def test_the_type_of_a_logs_eighteenth_argument_tells_the_releases_apart():
    first = [getattr(log(1, [(3, 60)], commit=60), each.name) for each in fields(Log)[:17]]
    old, new = Log(*first, frozenset({1, 2})), Log(*first, 5)
    assert old == Log(*first, voters_before=frozenset({1, 2}))
    assert (old.writes, new.writes, new.voters_before) == (None, 5, None)


@pytest.mark.parametrize("dockerd", [True, False])
def test_a_host_status_takes_dockerd_in_place_of_a_runtime(dockerd):
    host = ("etcd1", "h1", "10.0.0.1", 7, "up")
    expected = HostStatus(*host, "docker", dockerd, "running", True)
    assert HostStatus(*host, dockerd, "running", True) == expected
    assert HostStatus(*host, dockerd=dockerd, etcd="running", healthy=True) == expected


def test_the_readers_of_a_containers_settings_take_it_as_spec():
    config, command, tls = (released("docker.etcd_config", n) for n in ("EtcdConfig", "EtcdCommand", "etcdctl_tls"))
    assert config.of(spec=SPEC).advertise_peer_urls == (URL[1],)
    assert command.of(spec=SPEC) == command.of(started=SPEC)
    assert tls(spec=replace(SPEC, env=("ETCDCTL_CACERT=/ca.pem",))).cacert == "/ca.pem"


@pytest.mark.parametrize("with_fleet", [False, True])
def test_a_plan_is_checked_with_or_without_its_fleet(with_fleet):
    fleet, check_plan = FakeFleet.broken(3, wiped=2), released("decide.plan", "check_plan")
    plan, before = plan_for_fleet(fleet), [fleet.survey().fleet] * with_fleet
    check_plan(*before, plan)
    forced = s.Stage("start", "", ((s.StartNew(*BASE, FORCED, "etcd", "always", ""),),))
    with pytest.raises(Refused, match="--force-new-cluster"):
        check_plan(*before, replace(plan, stages=(*plan.stages, forced)))


@pytest.mark.parametrize(("size", "bulk"), [(10, False), (10**10, True)])
def test_the_size_of_a_download_selects_the_connection_and_is_allowed(size, bulk):
    transport = SimpleNamespace(_run_streaming=lambda _, command, **how: (command.most, how["bulk"]))
    most, chosen = SshTransport.download(transport, "etcd1", Command("get", "cat f"), io.BytesIO(), size=size)
    assert most >= size and chosen is bulk


# --- appliers ---


@pytest.fixture
def bench(tmp_path):
    members = [Listed(1, "n1", URL[1]), Listed(7, "", URL[2], learner=True)]
    made = Bench(tmp_path, Cluster(members, {"etcd1": Engine(), "etcd2": Engine()}, {"etcd1": 1}))
    yield made
    made.journal.close()


def arguments(bench):
    driver = bench.driver
    return driver.survey, driver.transport, driver.token, driver.journal, driver.events, driver.sleep, driver.clock


@pytest.fixture
def applier(bench):
    return released("apply", "Applier")(*arguments(bench))


@pytest.fixture
def restorer(bench):
    return released("snapshots.restore", "RestoreApplier")(*arguments(bench))


def answer(bench, answers):
    for name, given in answers.items():
        bench.transport.script("etcd1", name, given)


@pytest.mark.parametrize("name", [("apply", "Applier"), ("snapshots.restore", "RestoreApplier")])
def test_the_type_of_an_appliers_tenth_argument_tells_the_releases_apart(bench, name):
    outcomes, clients, lock, heritage = [], {}, threading.Lock(), bench.driver.heritage
    old = released(*name)(*arguments(bench), outcomes, {}, clients, lock)
    assert old.outcomes is outcomes and old.clients is clients and old._lock is lock
    assert released(*name)(*arguments(bench), [], {}, heritage).heritage is heritage


def test_an_applier_describes_containers(bench, applier):
    bench.cluster.engines["etcd1"].containers["etcd"] = ("exited", "", "own1")
    bench.cluster.told["etcd1"] = "C | no such file"
    assert applier.state("etcd1", "etcd").ended
    assert applier.describe("etcd1", "etcd").endswith("C | no such file")
    assert applier.says("etcd1") == "  etcd1: container etcd is exited: C | no such file"
    assert applier.cli == "docker"
    assert applier.typed("etcd1", "uptime").startswith("ssh ") and "uptime" in applier.typed("etcd1", "uptime")


def test_an_applier_masks_secrets_and_words_a_stopped_run(applier):
    [own] = applier.survey.node("etcd1").containers
    secret = replace(own, spec=replace(SPEC, env=("ETCD_ROOT_PASSWORD=hunter2hunter2",)))
    applier.survey = surveys.survey(surveys.node(1, containers=(secret,)))
    assert applier.scrub("unknown variable hunter2hunter2") == "unknown variable ***"
    error = applier.stopped(s.Stage("start", "Start", ((START,),)), FleetRecoverError("no disk"))
    assert isinstance(error, StoppedPartWay) and error.message == "Start: no disk"


def test_an_applier_starts_and_removes_its_containers(bench, applier):
    assert not applier.is_ours(JOIN, "etcd-join") and not applier.joining(JOIN)
    applier.run_container(JOIN, "etcd-join", SPEC)
    assert applier.is_ours(JOIN, "etcd-join") and applier.joining(JOIN)
    applier.remove_ours(JOIN, "etcd-join")
    applier.launch(JOIN, "etcd-join", SPEC, [applier.rt("etcd2").remove("etcd-join", "r1")])
    assert bench.names() == ["run etcd-join", "remove-container", "remove-container", "run etcd-join"]


def test_an_applier_reunites_a_separate_wal_directory(bench, applier):
    answer(bench, {"*": b""})
    step = replace(START, paths=replace(PATHS, wal="/wal"))
    applier.together(step)
    assert bench.names() == [action.command.name for action in s.together(step, applier.rt("etcd1"))] != []


def test_an_applier_waits_for_health_for_the_given_timeout(bench, applier):
    assert applier.healthy("etcd1") and not applier.healthy("etcd2")
    assert applier.wait(applier.coming(["etcd2", "etcd1"]), what="etcd", timeout=5, host="etcd1") == "etcd1"
    applier.wait_healthy("etcd1", "etcd")
    with pytest.raises(WaitTimeout, match="after 3 s"):
        applier.wait_healthy("etcd2", "etcd", 3)
    applier.await_voter(replace(PROMOTE, node="etcd1", waits="etcd"))
    assert bench.transport.held[-1] == ("endpoint-status", "endpoint-health")


def test_an_applier_calls_an_election(bench, applier):
    answer(bench, {election.call(MEMBER).command.name: [election.CALLED, "no peers"]})
    assert [applier.call_election(START, MEMBER) for _ in range(2)] == [True, False]


def test_an_applier_reads_the_proof_of_an_isolated_etcd(bench, applier):
    answer(bench, isolated.answers())
    proof, ctl = applier.interrogate(isolated.QUARANTINE), applier.ctl("etcd1")
    assert (proof.revision, proof.hash) == (41, 7)
    reader = applier.answers_alone("etcd1", "quarantine", ctl, "it exited")()
    assert applier.proof(reader, ctl, reader.read(ctl.status()), 41) == proof


@pytest.mark.long
@pytest.mark.parametrize("member", [(), (JOINER,)])
def test_an_applier_waits_for_a_joiner_with_or_without_its_member(bench, applier, member):
    with pytest.raises(WaitTimeout, match="etcd-n2 to start"):
        applier.await_joined(JOIN, *member)
    applier.launch(JOIN, "etcd-join", SPEC)
    applier.await_joined(JOIN, *member)
    assert applier.has_own_log(JOIN, JOINER) and not applier.has_own_log(JOIN, None)


def test_an_applier_changes_the_membership(bench, applier):
    assert [member.name for member in applier.named(applier.members("etcd1"), JOINER, JOIN)] == ["n1", "etcd-n2"]
    applier.take_back_join(s.Stage("join", "", ((ADD, JOIN),)))
    assert not applier.is_member("etcd1", 7)
    bench.cluster.busy, add = 2, applier.ctl("etcd1").add("n2", ADD.peer_urls, learner=True)
    applier.insist(MEMBER_ADD_POLICY, lambda: applier.act(START, add), lambda: applier.is_member("etcd1", 7))
    assert bench.names().count("member-add") == 3 and applier.is_member("etcd1", 7)


def test_an_applier_refuses_the_peer_url_of_another_hosts_member(applier):
    applier.survey = surveys.survey(replace(applier.survey.nodes[0], log=log(7, [(3, 60)])), applier.survey.nodes[1])
    with pytest.raises(CommandFailed, match="member 7, which runs on etcd1"):
        applier.refuse_other(ADD, JOINER)


def test_a_restore_applier_uploads_its_lookers_snapshot(bench, restorer, tmp_path):
    step, told = s.SendSnapshot(*BASE, "snap", 4, "a" * 64), []
    with pytest.raises(FleetRecoverError, match="not available"):
        restorer.send(step)
    restorer.told(step)(1)  # the default reports nothing
    (tmp_path / "snap").write_bytes(b"data")
    restorer.looker = SimpleNamespace(file=SimpleNamespace(path=tmp_path / "snap"))
    restorer.progress = lambda *progress: told.append(progress)
    answer(bench, {"snapshot-digest": failed(), "*": b""})
    restorer.told(step)(1)
    restorer.do(step)
    assert bench.transport.asked[-1].sent == b"data"
    assert told == [("to etcd1", 1, 4), ("to etcd1", 4, 4)]


def test_a_restore_applier_tests_and_restores_a_snapshot(bench, restorer):
    answer(bench, isolated.answers() | {"*": b""})
    trial = s.TrialBoot(*BASE, "img", TOOL, "trial", 4, 41, ())
    assert restorer.ask_trial(trial).hash == 7
    assert restorer.trial(trial) == "revision 41, hash 7, etcd 3.4.23"
    identity = RestoredIdentity("n1", (URL[1],), (("n1", (URL[1],)),), "token")
    bench.transport.asked.clear()
    assert restorer.restore_data(s.RestoreData(*BASE, "img", TOOL, identity, 4, 0, "")) == "etcdutl, as n1"
    assert "snapshot restore" in bench.transport.asked[0].command.script


def test_a_restore_applier_queries_the_container_that_it_started(bench, restorer):
    step = s.StartNew(*BASE, SPEC, "etcd", "always", "new host")
    assert restorer.start_new(step) == "etcd: new host"
    assert bench.names() == ["run etcd"]
    restorer.know(replace(step, name="other"))
    assert restorer.ctl("etcd1").container == "other"
