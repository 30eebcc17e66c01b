"""The members' definitions that are stored with a snapshot: what they hold, what they omit, and where they are found."""

import io
import json
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.docker.rke import build_rke_etcd_container
from fleetrecover.errors import FormatError
from fleetrecover.inventory.rke_state import extract_etcd_settings, has_encryption_key
from fleetrecover.model import Host
from fleetrecover.runtime import without_secrets
from fleetrecover.snapshots import archive, definitions
from fleetrecover.snapshots.store import HostStore, LocalStore, fetch_and_unpack_copy, unpack_local_snapshot
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.local import LocalTransport
from tests.fakes.nodes import FakeFleet
from tests.snapshots.files import rke_state, snapshot, zip_of

VERSION_1 = Path(__file__).with_name("members-1.json")


def recorded(nodes=3):
    survey = FakeFleet.broken(nodes, wiped=0).survey()
    return survey, *definitions.build_definitions_document(survey.fleet, survey.nodes)


def test_every_member_reads_back_as_it_was_defined():
    survey, document, skipped = recorded()
    members = definitions.parse_member_definitions(document, "x")
    assert [(m.host, m.definition) for m in members] == [(n.name, n.containers[0].spec) for n in survey.nodes]
    assert skipped == {}


def test_version_1_is_still_read():
    members = definitions.parse_member_definitions(VERSION_1.read_bytes(), "x")
    assert [(m.host, m.runtime) for m in members] == [("n1", "docker"), ("n2", "docker"), ("n3", "docker")]
    assert "--name=etcd-n2" in members[1].definition.argv


@pytest.mark.parametrize(
    ("change", "reason"), [({"schema": 2}, "version 2"), ({"members": [{"host": 5}]}, r"members\[0\].host")]
)
def test_a_newer_or_damaged_document_is_an_error(change, reason):
    with pytest.raises(FormatError, match=reason):
        definitions.parse_member_definitions(json.dumps(json.loads(VERSION_1.read_text()) | change).encode(), "x")


def test_the_schedules_image_replaces_the_recorded_one():
    document = b'{"image":"etcd:new",' + recorded()[1][1:]
    assert {member.definition.image for member in definitions.parse_member_definitions(document, "x")} == {"etcd:new"}


def test_secret_values_are_left_out_and_named():
    spec = parse_docker_run_argv(
        [
            *("docker", "run", "-d", "-e", "ETCDCTL_USER=root:hunter2", "-e", "VAULT=hunter2", "-e", "ETCD_NAME=a"),
            *("--label", "token=hunter2", "--health-cmd", "etcdctl --user root:hunter2 endpoint health"),
            *("--mount", "type=volume,src=v,dst=/v,volume-opt=o=password=hunter2"),
            *(
                "etcd:v3",
                "etcd",
                "--discovery-password",
                "hunter2",
                "--key-file=/k.pem",
                "--discovery=http://u:hunter2@d",
            ),
        ]
    )
    kept, omitted = without_secrets(spec)
    assert "hunter2" not in repr(kept) and "***" not in repr(kept)
    assert (kept.env, kept.argv) == (("ETCD_NAME=a",), ("etcd", "--key-file=/k.pem"))
    assert set(omitted) == {
        *("ETCDCTL_USER", "VAULT", "label token", "the health check", "volume options"),
        *("--discovery-password", "--discovery"),
    }


def test_a_services_unit_file_is_left_out():
    unit = UnitSpec("etcd", ("/usr/bin/etcd",), (("ETCD_NAME", "a"), ("PASSWORD", "hunter2")), settings="hunter2")
    assert without_secrets(unit) == (replace(unit, env=unit.env[:1], settings=""), ("PASSWORD", "the unit file"))


def test_members_beyond_the_size_of_a_zip_comment_are_reported(monkeypatch):
    monkeypatch.setattr(definitions, "MAX_SIZE", len(recorded()[1]) - 1)
    _, document, skipped = recorded()
    assert (len(definitions.parse_member_definitions(document, "x")), list(skipped)) == (2, ["n3"])


def test_the_zip_has_only_the_entry_that_rke_restores(tmp_path):
    data, document, path = snapshot(), recorded()[1], tmp_path / "snap.zip"
    with path.open("wb") as sink:
        archive.write_snapshot_zip(io.BytesIO(data), sink, "snap", len(data), comment=document)
    with zipfile.ZipFile(path) as packed:
        assert {name: packed.read(name) for name in packed.namelist()} == {"/backup/snap": data}
    assert unpack_local_snapshot(path, tmp_path).attachments.members == document


def test_a_damaged_state_file_does_not_stop_a_restore_that_does_not_need_it(tmp_path):
    packed = zip_of(("/backup/s", snapshot()), ("/etc/kubernetes/s.rkestate", b"the state"), method=zipfile.ZIP_STORED)
    (tmp_path / "s.zip").write_bytes(packed.replace(b"the state", b"bit rot!!"))
    assert "unreadable" in unpack_local_snapshot(tmp_path / "s.zip", tmp_path).attachments.problem


@pytest.mark.parametrize("on_host", [False, True])
def test_a_bare_snapshots_sidecar_is_read_and_removed_with_it(tmp_path, on_host):
    directory = tmp_path / "snapshots"
    directory.mkdir()
    (directory / "nightly").write_bytes(snapshot())
    (directory / ".nightly.members.json").write_bytes(b"{}")
    store = HostStore(Host("n1", "127.0.0.1"), LocalTransport(), str(directory)) if on_host else LocalStore(directory)
    [file] = store.files()
    assert fetch_and_unpack_copy(store, file, tmp_path).attachments.members == b"{}"
    store.remove([file])
    assert list(directory.iterdir()) == []


def test_rkes_state_gives_repeated_flags_the_prefix_of_flatcar_and_the_names_of_keys() -> None:
    state = json.loads(rke_state("etcd:1", {"10.0.0.1": "n1"}))
    for side in state.values():
        side["rkeConfig"]["services"]["etcd"]["extraArgsArray"] = {"log-outputs": ["stderr", "/log"]}
        side["encryptionConfig"] = "providers:\n- aescbc:\n    keys:\n    - name: key-ab\n      secret: x\n"
    settings = extract_etcd_settings(state, "state")
    plain, flatcar = (
        build_rke_etcd_container(settings, "n1", "10.0.0.1", internal=False, system=s) for s in ("Debian", "Flatcar 4")
    )
    assert plain.command[-2:] == ("--log-outputs=stderr", "--log-outputs=/log")
    assert [spec.binds[0].partition(":")[0] for spec in (plain, flatcar)] == ["/var/lib/etcd", "/opt/rke/var/lib/etcd"]
    assert [has_encryption_key(json.dumps(state).encode(), name) for name in ("key-ab", "key-a")] == [True, False]
