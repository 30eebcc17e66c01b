"""Recorded inspect documents and the commands that are made of them; record_cases.py says how they were recorded."""

import json
from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.docker.argv import build_docker_run_argv, parse_docker_run_argv
from fleetrecover.docker.etcd_config import is_etcd_container
from fleetrecover.docker.inspect import parse_inspect
from fleetrecover.docker.rewrite import (
    derive_isolated_container,
    derive_joining_container,
    derive_normal_container,
    extract_member_identity,
    has_force_new_cluster,
    refuse_force_new_cluster,
    replace_member_identity,
    require_isolated_if_forced,
)
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.etcd.config import EtcdCommand, EtcdConfig
from tests.docker.builders import CASES, INFO, LABELS, NEW, commands

NAMES = sorted(path.stem for path in CASES.glob("*.json"))


def load(name: str) -> tuple[dict[str, Any], ContainerSpec]:
    document: dict[str, Any] = json.loads((CASES / f"{name}.json").read_text())
    return document, parse_inspect(document["container"], document["image"], INFO)


@pytest.mark.parametrize("name", NAMES)
def test_commands_are_the_expected_ones(name: str) -> None:
    document, _ = load(name)
    for kind, text in commands(document).items():
        assert text == (CASES / f"{name}.{kind}.txt").read_text(), kind


@pytest.mark.parametrize("name", NAMES)
def test_the_command_line_is_read_back(name: str) -> None:
    _, spec = load(name)
    assert parse_docker_run_argv(build_docker_run_argv(spec, detach=None)) == spec


@pytest.mark.parametrize("name", NAMES)
def test_without_image_and_daemon_the_command_is_longer_but_reads_the_same_settings(name: str) -> None:
    document, spec = load(name)
    alone = parse_inspect(document["container"])
    assert len(build_docker_run_argv(alone)) >= len(build_docker_run_argv(spec))
    assert alone.argv == spec.argv
    assert alone.environment == spec.environment
    assert is_etcd_container(document["container"])
    assert is_etcd_container(spec)


@pytest.mark.parametrize("name", [name for name in NAMES if name.startswith("rke")])
def test_rke_sees_no_difference_after_the_survivors_start(name: str) -> None:
    """What RKE's IsContainerUpgradable compares: image, entrypoint, command, environment, binds, security options."""
    document, spec = load(name)
    rebuilt = derive_normal_container(spec, name="etcd", labels=LABELS)
    config, host = document["container"]["Config"], document["container"]["HostConfig"]
    assert rebuilt.image == config["Image"]
    assert rebuilt.entrypoint is None
    assert set(rebuilt.command or ()) == set(config["Cmd"])
    assert set(rebuilt.env) | set(document["image"]["Config"]["Env"]) == set(config["Env"])
    assert set(rebuilt.binds) == set(host["Binds"])
    assert set(rebuilt.security_opts) == set(host["SecurityOpt"] or ())


@pytest.mark.parametrize("name", NAMES)
def test_only_the_isolated_container_has_the_force_flag(name: str) -> None:
    _, spec = load(name)
    reset = derive_isolated_container(spec, name="q", data_host_path="/copy", wal_host_path="/wal", labels=LABELS)
    require_isolated_if_forced(reset)
    assert has_force_new_cluster(reset)
    assert reset.network == "none"
    assert not reset.restart
    assert not reset.publish
    config = EtcdConfig.from_spec(reset)
    assert config.force_new_cluster
    assert config.tls_files == ()
    assert all(url.startswith("http://127.0.0.1:") for url in config.listen_client_urls + config.listen_peer_urls)
    assert config.initial_cluster == {config.name: ("http://127.0.0.1:2380",)}
    for serving in (
        derive_normal_container(reset, name="x", labels={}),
        derive_normal_container(spec, name="x", labels={}),
    ):
        refuse_force_new_cluster(serving)
    kept = {flag.name for flag in EtcdCommand.from_spec(spec).flags} & {
        "name",
        "data-dir",
        "wal-dir",
        "quota-backend-bytes",
    }
    before, after = EtcdCommand.from_spec(spec), EtcdCommand.from_spec(reset)
    assert all(before.flag_value(flag) == after.flag_value(flag) for flag in kept)


@pytest.mark.parametrize("name", [name for name in NAMES if name.startswith("rke")])
def test_a_joiner_with_all_members_back_differs_in_the_state_alone(name: str) -> None:
    _, spec = load(name)
    members = {name: ",".join(urls) for name, urls in reversed([*EtcdConfig.from_spec(spec).initial_cluster.items()])}
    rebuilt = derive_joining_container(spec, name="etcd", initial_cluster=members, labels={})
    changed = set(rebuilt.command or ()) ^ set(spec.command or ())
    assert changed == {"--initial-cluster-state=existing", "--initial-cluster-state=new"}
    assert replace(rebuilt, command=spec.command, labels=spec.labels) == spec


@pytest.mark.parametrize("name", [name for name in NAMES if name.startswith("rke")])
def test_an_identity_exchange_replaces_the_old_identity_and_keeps_other_members(name: str) -> None:
    document, spec = load(name)
    old = extract_member_identity(spec, document["container"])
    other, replaced = replace_member_identity(spec, old, NEW)
    assert extract_member_identity(other).addresses == ("10.9.9.9",)
    assert EtcdConfig.from_spec(other).name == "etcd-new"
    back, again = replace_member_identity(other, NEW, old)
    assert back == spec
    assert len(again) == len(replaced)
    members = EtcdConfig.from_spec(spec).initial_cluster
    for member, urls in members.items():
        if member != old.name:
            assert EtcdConfig.from_spec(other).initial_cluster[member] == urls
