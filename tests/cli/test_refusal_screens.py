"""Without a plan, `recover` says all that `diagnose` knows, and advises nothing that leads back to the same screen."""

import re
from dataclasses import replace

import pytest

from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.endings.run_advice import installer_follow_up_advice, missing_hosts_advice
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.symptoms import Symptoms
from fleetrecover.facts import RUN_LABEL, Certificate, Launcher, Problem, Supervisor, SupervisorKind
from fleetrecover.inventory.draft import Draft, HostRow, render_inventory_toml
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.golden.fleets import away, lost, serving, wiped_last
from tests.golden.stage import Situation, say
from tests.planning.builders import with_container, with_data_dir, with_node

SERVING = node(1, status=status(1, healthy=True, leader=1), members=members(1))


def screen(seen, *words):
    return " ".join(say(Situation(seen), words or ["recover"]).text.split())


def with_runtime(seen, runtime):
    return replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime=runtime)))


def test_the_error_to_fix_is_shown_and_no_repair_is_promised():
    stopped = lost(wiped=0).survey().node("n3")
    kubelet = Launcher("kubelet", "failing", "swap is on")
    shown = screen(with_node(serving().survey(), "n3", containers=stopped.containers, status=None, launcher=kubelet))
    assert "swap is on" in shown and shown.count("fix that error") == 1 and "repairs it" not in shown


def test_an_etcd_that_waits_for_its_lock_is_not_to_be_stopped():
    symptoms = Symptoms(warnings=("another etcd process is using and holds the file lock.",))
    seen = serving().survey()
    for each in seen.nodes:
        silent = Problem("timeout", "no answer")
        seen = with_node(seen, each.name, status=None, members=None, status_problem=silent, symptoms=symptoms)
    shown = screen(seen)
    assert "waits for the lock on its database" in shown and "End any other process" in shown
    assert "docker stop" not in shown and "holds the file lock" in screen(seen, "diagnose", "-v")


@pytest.mark.parametrize("commented", [(), (HostRow("n4", "10.0.0.4"),)])
def test_a_healthy_cluster_gets_one_line_unless_a_host_is_only_a_comment(commented, tmp_path):
    path, seen = tmp_path / "hosts.toml", serving().survey()
    path.write_text(render_inventory_toml(Draft("fake", (HostRow("n1", "10.0.0.1"),), candidates=commented), path))
    said = say(Situation(replace(seen, fleet=replace(seen.fleet, source=path))), ["recover"])
    __, verdict, *rest = said.text.splitlines()
    assert said.code == 0
    assert "healthy" in verdict
    assert bool(rest) == bool(commented)
    assert ("n4 (10.0.0.4)" in said.text) is bool(commented)


@pytest.mark.parametrize(("db", "is_named"), [(None, True), (database(2), False)])
def test_a_service_without_settings_is_told_its_file_unless_it_has_a_write(db, is_named):
    config = EtcdConfig.from_spec(UnitSpec("etcd", ("/usr/bin/etcd",)))
    seen = with_container(wiped_last(serving()).survey(), "n3", config=config, settings_file="/etc/default/etcd")
    assert ("write /etc/default/etcd on n3 as on n1" in screen(with_node(seen, "n3", db=db), "diagnose")) is is_named


def ending(other, **more):
    seen = survey(SERVING, other)
    return missing_hosts_advice(seen, seen, missing=[other.name], unable={}, second_cluster=(), **more).text


def test_only_a_silent_host_is_to_be_started():
    assert "start etcd2" in ending(node(2, reachable=False))
    assert "start etcd2" not in ending(node(2))


def test_a_disk_is_not_said_to_hold_lost_writes_if_none_were_lost():
    assert "lost writes" in ending(node(2, reachable=False))
    assert "lost writes" not in ending(node(2, reachable=False), lossless_hosts=["etcd2"])


@pytest.mark.parametrize(
    ("runtime", "labels", "is_named"),
    [("systemd", {RUN_LABEL: "r1"}, True), ("systemd", {}, False), ("docker", {RUN_LABEL: "r1"}, False)],
)
def test_the_ending_names_a_drop_in_that_stays(runtime, labels, is_named):
    seen = with_runtime(survey(replace(SERVING, containers=(container(labels=labels),))), runtime)
    assert ("etcd.service.d/70-fleetrecover.conf" in installer_follow_up_advice(seen, seen).text) is is_named


@pytest.mark.parametrize(
    ("state", "is_advised"),
    [
        ({}, True),
        ({"held_by": "r1"}, True),
        ({"active": True}, False),
        ({"held_by": "r1", "was_active": True}, False),
        ({"enabled": False}, False),
        ({"service": "oneshot"}, False),
    ],
)
def test_the_ending_starts_a_unit_that_was_stopped_before_the_run(state, is_advised):
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "docker start -a etcd", **{"service": "simple", **state})
    seen = survey(replace(SERVING, starters=(unit,)))
    assert ("systemctl start etcd.service" in installer_follow_up_advice(seen, seen).text) is is_advised


@pytest.mark.parametrize(("wal", "is_advised"), [("missing", True), ("corrupt", False)])
def test_a_disk_is_to_be_reattached_if_a_crashing_etcd_has_left_only_a_directory(wal, is_advised):
    seen = lost().survey()
    for name in ("n2", "n3"):
        seen = with_node(with_data_dir(seen, name, has_member=True), name, log_problem=Problem(wal, "no WAL"))
    assert ("reattach" in screen(seen)) is is_advised


def test_a_silent_host_is_an_error_only_while_it_is_a_member():
    seen = away(serving(), "n3").survey()
    assert "degraded (n3: no answer)" in screen(seen, "diagnose")
    for each in seen.healthy_nodes:
        seen = with_node(seen, each.name, members=each.members[:2])
    assert "degraded (n3 is not a member" in screen(seen, "diagnose") and " error " not in screen(seen, "diagnose")


def test_a_line_for_a_new_address_is_printed_only_if_the_host_has_that_address():
    moved = node(1, lost_addresses=("10.9.0.1",), addresses=("10.0.0.1",))
    advice = new_address_advice(with_runtime(survey(moved), "static-pod"))
    assert advice.startswith("give each host its old address back")
    assert "/etc/kubernetes/etcd.yaml.10.9.0.1 && sed -i s,//10.9.0.1:,//10.0.0.1:,g" in advice
    assert new_address_advice(with_runtime(survey(replace(moved, addresses=("10.5.0.1",))), "static-pod")) is None


@pytest.mark.parametrize(
    ("path", "name", "issuers"),
    [
        ("/etc/kubernetes/pki/etcd/peer.crt", "10.9.0.1", ["kubeadm"]),
        ("/etc/kubernetes/pki/etcd/peer.crt", "10.0.0.1", []),
        ("/ssl/peer.pem", "10.9.0.1", ["your CA"]),
    ],
)
def test_a_single_member_is_told_who_issues_its_certificates_for_a_new_address(path, name, issuers):
    certificate = Certificate(path, "", "", "", expired=False, names=(name,), key_matches=True, ca_matches=True)
    moved = node(1, lost_addresses=("10.9.0.1",), addresses=("10.0.0.1",), certificates=(certificate,))
    advice = new_address_advice(with_runtime(survey(moved), "static-pod"))
    assert [each for each in ("kubeadm", "your CA") if f"have {each} issue" in advice] == issuers


@pytest.mark.parametrize(
    ("more", "line"),
    [("etcd.example.org", "{serverCertSANs: [etcd.example.org]}"), ("*.example.org", "have your CA issue")],
)
def test_kubeadms_new_certificates_keep_the_other_names_of_the_old_ones(more, line):
    names = ("cp1", "localhost", "127.0.0.1", "10.9.0.1")
    old = tuple(
        Certificate(f"/etc/kubernetes/pki/etcd/{kind}.crt", "cp1", "", "", False, (*names, *extra), True, True)
        for kind, extra in {"server": [more], "peer": []}.items()
    )
    moved = node(1, lost_addresses=("10.9.0.1",), addresses=("10.0.0.1",), certificates=old, hostname="cp_1")
    issuing = new_address_advice(with_runtime(survey(moved), "static-pod")).partition("(2)")[0]
    assert line in issuing and "10.9.0.1" not in issuing and "cp_1" not in issuing


def with_rke(seen):
    return with_container(seen, "n1", labels={"io.rancher.rke.container.name": "etcd"})


@pytest.mark.parametrize("wiped", [0, 2])
def test_without_a_quorum_rke_is_told_to_restore_onto_the_new_addresses(wiped):
    advice = new_address_advice(with_rke(lost(wiped=wiped).survey()))
    first, *others = re.findall("`([^`]*)`", advice)
    assert first.startswith("fleetrecover recover --survivor n") and others == [
        "fleetrecover snapshot save new-addresses-20260101-000000 --fetch .",
        "rke etcd snapshot-restore --name new-addresses-20260101-000000",
        "fleetrecover verify",
    ]
    assert all(words in advice for words in ("loses every write after", "keeps no backup", "untested"))


@pytest.mark.parametrize(("moved", "is_restored"), [(["n1"], False), (["n1", "n2"], True)])
def test_rke_up_is_named_for_new_addresses_only_while_a_quorum_serves_at_the_old_ones(moved, is_restored):
    seen = with_rke(serving().survey())
    for name in moved:
        seen = with_node(seen, name, lost_addresses=("10.9.0.1",))
    advice = new_address_advice(seen)
    assert ("snapshot-restore" in advice) == is_restored
    assert ("`rke up`" in advice) == (not is_restored)


def test_a_plan_that_is_not_saved_promises_no_undo_under_its_id():
    assert "fleetrecover undo" not in screen(lost().survey(), "plan")


def test_clean_names_the_zip_with_the_private_keys(tmp_path, monkeypatch):
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    (tmp_path / "fake").mkdir()
    (tmp_path / "fake" / "r1-rkestate.zip").touch()
    assert "private keys" in screen(serving().survey(), "clean", "--finished")
