"""The flags of a test copy. etcd ignores an unknown key in its file, and exits on an unknown flag."""

from dataclasses import replace

import pytest

from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.runtime.portable import without_secrets
from fleetrecover.runtime.systemd import Systemd
from tests.systemd.builders import HOME, KUBESPRAY, PATRONI, SETTINGS, UNIT, YAML, found, part

ISOLATION = {
    "data-dir": "/copy",
    "listen-client-urls": "http://127.0.0.1:2379",
    "advertise-client-urls": "http://127.0.0.1:2379",
    "listen-peer-urls": "http://127.0.0.1:2380",
    "initial-advertise-peer-urls": "http://127.0.0.1:2380",
    "heartbeat-interval": "10",
    "election-timeout": "100",
}
LIMITS = {
    "quota-backend-bytes": "8589934592",
    "max-request-bytes": "10485760",
    "max-txn-ops": "1024",
    "max-wals": "0",
}
OF_SOME_VERSIONS = {
    "bcrypt-cost": "12",
    "next-cluster-version-compatible": "true",
    "experimental-enable-lease-checkpoint": "true",
    "experimental-enable-lease-checkpoint-persist": "true",
    "max-learners": "3",
    "v2-deprecation": "write-only-skip-check",
}
CHECKPOINTS = {"experimental-enable-lease-checkpoint", "experimental-enable-lease-checkpoint-persist"}


def as_yaml(settings):
    return "".join(f"{name}: {value}\n" for name, value in settings.items())


def server_with(settings):
    text = SETTINGS.replace("- stderr", "- nonblock:stderr") + as_yaml(settings)
    unit = part(UNIT, f"inner={HOME}/config", name="rke2-server")
    [server] = found(unit, files={f"{HOME}/config": text}, wanted="rke2-server")
    return server.spec


def service_with(settings):
    [service] = found(part(*PATRONI), files={"/etc/etcd.yml": YAML + as_yaml(settings)})
    return service.spec


def flags_of_copy(spec, *, wal=None, force=False, extra=None):
    copy = Systemd().isolated(spec, name="copy", data="/copy", wal=wal, run="r1", force=force, extra=extra)
    return dict(EtcdConfig.from_spec(copy).given)


def identity(name):
    return {"name": name, "initial-cluster": f"{name}=http://127.0.0.1:2380"}


@pytest.mark.parametrize(("define", "name"), [(server_with, "server-1-5eed0001"), (service_with, "db1")])
def test_a_copy_gets_only_the_name_and_the_limits_from_a_file(define, name):
    spec = define(LIMITS | {"key-of-a-later-release": "1", "auto-compaction-retention": "1"})
    assert flags_of_copy(spec) == ISOLATION | identity(name) | LIMITS


def test_a_copy_from_a_file_gets_its_wal_and_the_flags_of_the_run():
    spec = service_with({"wal-dir": "/srv/wal", "snapshot-count": "5000"})
    flags = flags_of_copy(spec, wal="/copy/wal", force=True, extra={"snapshot-count": "1"})
    of_run = {"wal-dir": "/copy/wal", "force-new-cluster": "true", "snapshot-count": "1"}
    assert flags == ISOLATION | identity("db1") | of_run


@pytest.mark.parametrize(
    ("version", "kept"),
    [
        ("", set()),
        ("3.3.25", set()),
        ("3.4.37", {"bcrypt-cost", "next-cluster-version-compatible", *CHECKPOINTS}),
        ("3.5.30", CHECKPOINTS),
        ("3.6.14", {"max-learners", "v2-deprecation"}),
        ("3.7.1", {"max-learners", "v2-deprecation"}),
    ],
)
def test_a_setting_of_some_versions_goes_only_to_a_program_that_has_it(version, kept):
    flags = flags_of_copy(replace(service_with(OF_SOME_VERSIONS), version=version))
    assert flags.keys() & OF_SOME_VERSIONS.keys() == kept


def test_the_version_of_a_servers_program_is_not_relied_on():
    """`[etcd] binaries` may replace that program between the plan and the boot."""
    flags = flags_of_copy(replace(server_with(OF_SOME_VERSIONS), version="3.5.30"))
    assert flags == ISOLATION | identity("server-1-5eed0001")


def test_a_copy_of_a_service_without_a_file_keeps_its_other_settings():
    [service] = found(part(*KUBESPRAY, file="ETCD_NAME=db1\nETCD_DATA_DIR=/srv/etcd\nETCD_LOG_LEVEL=debug\n"))
    assert flags_of_copy(service.spec) == ISOLATION | identity("db1") | {"log-level": "debug"}


def test_a_joiner_keeps_the_other_settings_of_the_file():
    spec = service_with({"auto-compaction-retention": "1"})
    joiner = Systemd().joiner(spec, name="etcd", initial_cluster={"db1": "http://10.0.0.1:2380"})
    assert "--auto-compaction-retention=1" in joiner.argv


def test_a_saved_survey_plans_the_same_copy():
    spec = server_with(LIMITS)
    assert flags_of_copy(Systemd().masked(spec)) == flags_of_copy(spec)


def test_the_definitions_stored_on_a_node_and_in_a_snapshot_keep_their_format():
    spec = service_with({})
    copy = Systemd().isolated(spec, name="copy", data="/copy", wal=None, run="r1")
    for stored in (copy, without_secrets(spec)[0]):
        assert "from_file" not in Systemd().document(stored)
