"""A reseed of k3s and RKE2 servers needs a token, room for a second copy, and no other cluster's certificates."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.distributions import etcd_binaries_findings
from fleetrecover.etcd.output import find_fatal_error
from fleetrecover.facts import Binaries, Server
from fleetrecover.planning.recovery.join import why_cannot_be_added
from fleetrecover.planning.recovery.methods.reseed_preflight import (
    WAL_SEGMENT,
    ReseedSpec,
    build_reseed_spec,
    max_seed_bytes,
)
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import InstallSeed
from fleetrecover.survey.binaries import read_binaries
from tests.planning.builders import (
    RESEED_OPTIONS,
    degraded_fleet,
    plan_context,
    stopped_survey,
    with_container,
    with_data_dir,
    with_node,
)

DIRECTORY = "/var/lib/rancher/k3s/server"


def servers(authority="ours", token="settings"):
    """n2 has its data and a rotated CA. n3 has lost its data."""
    survey = stopped_survey(5, wiped=3)
    for name, parts in {"n1": ("ours", "disk"), "n2": ("rotated", "disk"), "n3": (authority, token)}.items():
        survey = with_container(survey, name, server=Server("k3s", DIRECTORY, *parts))
    return survey


def refusals(survey):
    found = build_reseed_spec(survey, RESEED_OPTIONS, "n1")
    return [] if isinstance(found, ReseedSpec) else [(each.host, each.code) for each in found]


@pytest.mark.parametrize(
    ("authority", "token", "refused"),
    [("", "settings", False), ("ours", "disk", False), ("", "nowhere", True), ("foreign", "disk", True)],
)
def test_a_server_needs_the_clusters_token(authority, token, refused):
    assert refusals(servers(authority, token)) == [("n3", "no-token")] * refused


@pytest.mark.parametrize(("authority", "moved"), [("foreign", DIRECTORY), ("ours", ""), ("", "")])
def test_only_another_clusters_certificates_are_moved(authority, moved):
    survey = servers(authority)
    steps = make_plan(
        survey, diagnose(survey, RESEED_OPTIONS), RESEED_OPTIONS, run="r20260101T000000Z-abcd", started=survey.taken_at
    ).steps
    adopting = {step.node: step.foreign_server for step in steps if isinstance(step, InstallSeed)}
    assert adopting == {"n1": "", "n2": "", "n3": moved, "n4": "", "n5": ""}


@pytest.mark.parametrize(
    ("installed", "local", "says"),
    [
        (":v3.4.30", None, ""),
        ("", Binaries((), "3.4.30", "x86_64"), ""),
        ("", Binaries((), "", "x86_64"), ""),
        ("", None, "are missing on n1"),
        (":v3.5.30", None, "/usr/local/bin/etcd is etcd 3.5, but k3s embeds etcd 3.4"),
        ("", Binaries((), "3.5.30", "x86_64"), "they are etcd 3.5.30, not 3.4"),
        ("", Binaries((), "", "aarch64"), "they are built for aarch64, not x86_64"),
    ],
)
def test_a_reseed_needs_programs_of_the_embedded_version_and_the_hosts_architecture(installed, local, says):
    server = Server("k3s", DIRECTORY, "ours", "disk", architecture="x86_64")
    survey = with_container(stopped_survey(5, wiped=3), "n1", server=server, image=f"/usr/local/bin/etcd{installed}")
    survey = replace(survey, binaries=local)
    found = list(etcd_binaries_findings(survey))
    assert [says in each.message for each in found] == [True] * bool(says)
    assert diagnose(survey, RESEED_OPTIONS).forbidding_finding == next(iter(found), None)


def test_the_bastions_directory_must_hold_linux_programs(tmp_path):
    assert read_binaries(tmp_path).problem == f"{tmp_path}/etcd: No such file or directory"
    (tmp_path / "etcd").write_bytes(b"\x7fELF\x02\x01".ljust(18, b"\0") + b"\xb7\0")
    (tmp_path / "etcdctl").write_text("#!/bin/sh\n")
    assert "does not hold Linux programs" in read_binaries(tmp_path).problem
    (tmp_path / "etcdctl").write_bytes((tmp_path / "etcd").read_bytes())
    assert read_binaries(tmp_path) == Binaries(("etcd", "etcdctl"), "", "aarch64")


def test_every_server_needs_room_for_two_copies():
    copy = max_seed_bytes(servers().node("n1"))
    assert refusals(with_data_dir(servers(), "n4", free=copy + WAL_SEGMENT)) == []
    assert refusals(with_data_dir(servers(), "n3", free=2 * copy + WAL_SEGMENT - 1)) == [("n3", "no-space")]
    assert refusals(with_data_dir(servers(), "n3", free=2 * copy + WAL_SEGMENT)) == []


def test_a_host_on_which_the_server_was_uninstalled_cannot_be_added():
    survey = with_node(servers(), "n2", containers=())
    assert any(
        "install k3s again" in each.advice for each in diagnose(survey, RESEED_OPTIONS).findings if each.node == "n2"
    )
    assert (
        why_cannot_be_added(plan_context(survey), survey.node("n2"), survey.node("n1"))
        == "k3s has to be installed there first"
    )


@pytest.mark.parametrize("is_member", [True, False])
def test_a_replaced_server_gets_its_steps_and_no_promise_of_a_repair(is_member):
    survey = degraded_fleet(3, 1).survey()
    for name in ("n1", "n2"):
        server = Server("rke2", DIRECTORY, "ours", "disk", "/etc/rancher/rke2/config.yaml", join_port=9345)
        members = survey.node(name).members[: 3 if is_member else 2]
        survey = with_node(with_container(survey, name, server=server), name, members=members)
    found = diagnose(with_node(survey, "n3", containers=()), RecoverOptions())
    [advice] = [each.advice for each in found.findings if each.advice and each.node == "n3"]
    assert '"server: https://10.0.0.1:9345" and "token: TOKEN" into /etc/rancher/rke2/config.yaml' in advice
    assert f"{DIRECTORY}/token on n1" in advice
    assert advice.endswith("then run `fleetrecover recover`")


def test_a_server_with_data_that_exits_for_its_join_address_is_told_to_drop_it():
    log = 'time="2026-01-01T00:00:00Z" level=fatal msg="preparing server: failed to get CA certs: 503 Service Unavailable"'
    survey = with_container(
        stopped_survey(1, wiped=0), "n1", server=Server("k3s", DIRECTORY, "ours", "disk", "/k3s.yaml")
    )
    found = diagnose(with_node(survey, "n1", last_error=find_fatal_error(log)), RecoverOptions()).findings[0]
    assert found.message.endswith(": preparing server: failed to get CA certs: 503 Service Unavailable")
    assert "Remove `server:` from /k3s.yaml" in found.advice
