"""The source of the etcd definitions when no host has an instance, and the checks before they are used."""

import json
import zipfile
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import FormatError, InputError, Refused
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import RunDir
from fleetrecover.flows.new_hosts import DefinitionFinder, find_removed_definitions, require_files_and_images
from fleetrecover.flows.recovery import observe
from fleetrecover.model import EtcdSettings
from fleetrecover.planning.restore.new_hosts import data_and_wal_dirs_by_host
from fleetrecover.shell.schedule import sidecar_path
from fleetrecover.snapshots.archive import Attachments
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import database, node, survey
from tests.fakes.transport import FakeTransport
from tests.snapshots.files import rke_state, snapshot, zip_of

MEMBERS = (Path(__file__).parents[1] / "snapshots" / "members-1.json").read_bytes()
FLAGS = ["--name=old", "--data-dir=/data", "--initial-advertise-peer-urls=http://10.9.9.9:2380"]
INSPECT = json.dumps(
    [
        {
            "Name": "/etcd",
            "Config": {"Image": "etcd:v3.4.23", "Cmd": ["etcd", *FLAGS]},
            "HostConfig": {"NetworkMode": "host"},
        }
    ]
)


class Notes(list):
    def note(self, text):
        self.append(text)


def new_hosts(*runs, count=2):
    """Hosts at 192.0.2.N without containers. The last one has the records of these runs."""
    run_dirs = tuple(RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", None, containers=True) for run in runs)
    nodes = [
        node(n, containers=(), hostname=f"new{n}", run_dirs=run_dirs if n == count else ()) for n in range(1, count + 1)
    ]
    return survey(*(replace(each, host=replace(each.host, address=f"192.0.2.{n}")) for n, each in enumerate(nodes, 1)))


def find(seen, attached=None, record="", system="Debian", **options):
    notes, answers = Notes(), {"file": record, "operating-system": system}
    finder = DefinitionFinder(seen.fleet, FakeTransport({"etcd1": answers, "etcd2": answers}), notes, **options)
    made = finder.build_definitions(seen, (), seen.nodes, lambda: attached or Attachments())
    assert finder.build_definitions(seen, (), seen.nodes, Attachments) == made, "the second survey uses the same source"
    return made, notes


def config(made, host):
    return EtcdConfig.from_spec(made[host][0])


def test_stored_definitions_are_rewritten_for_the_new_addresses():
    made, notes = find(new_hosts(), Attachments(MEMBERS))
    second = config(made, "etcd2")
    assert second.advertise_peer_urls == ("https://192.0.2.2:2380",)
    assert second.initial_cluster == {config(made, f"etcd{n}").name: (f"https://192.0.2.{n}:2380",) for n in (1, 2)}
    assert len(notes) == 1 and "stored with the snapshot" in notes[0]


def test_a_host_at_an_old_address_gets_that_members_definition():
    seen = new_hosts(count=1)
    old = json.loads(MEMBERS)["members"][2]["definition"]["command"]
    address = next(word for word in old if "initial-advertise" in word).split("//")[1].split(":")[0]
    seen = survey(replace(seen.nodes[0], host=replace(seen.nodes[0].host, address=address)))
    assert config(find(seen, Attachments(MEMBERS))[0], "etcd1").name == "etcd-n3"


@pytest.mark.parametrize("in_zip", [True, False])
def test_rkes_state_file_gives_its_settings_and_none_of_its_secrets(in_zip, tmp_path):
    state, seen = rke_state("etcd:v3.5.9", {"192.0.2.2": "kept"}, prefix="/opt/rke"), new_hosts()
    (tmp_path / "cluster.rkestate").write_bytes(state)
    made, _ = find(seen, Attachments(rke_state=state)) if in_zip else find(seen, like=tmp_path / "cluster.rkestate")
    assert list(config(made, "etcd1").initial_cluster) == ["etcd-etcd1", "etcd-kept"]
    spec = made["etcd1"][0]
    assert spec.image == "etcd:v3.5.9"
    assert {"--election-timeout=2000", "--cert-file=/etc/kubernetes/ssl/kube-etcd-192-0-2-1.pem"} <= set(spec.argv)
    assert data_and_wal_dirs_by_host(seen, made)["etcd1"] == ("/opt/rke/var/lib/etcd", "")
    assert "PRIVATE" not in repr(made)


def test_image_alone_gives_rkes_standard_container():
    made, notes = find(new_hosts(), image="etcd:v3.4.23")
    assert (made["etcd2"][0].image, config(made, "etcd2").name) == ("etcd:v3.4.23", "etcd-etcd2")
    assert "RKE1's standard container" in notes[0]


def test_image_replaces_the_stored_one():
    assert find(new_hosts(), Attachments(MEMBERS), image="mirror/etcd")[0]["etcd1"][0].image == "mirror/etcd"


@pytest.mark.parametrize(
    ("attached", "reason"),
    [
        (Attachments(b"another program's comment"), "does not say how"),
        (Attachments(rke_state=b"{"), "RKE state file"),
        (Attachments(MEMBERS.replace(b'"docker"', b'"systemd"')), "ran under systemd"),
    ],
)
def test_without_a_source_the_options_are_named(attached, reason):
    with pytest.raises(Refused, match=reason) as caught:
        find(new_hosts(), attached)
    assert "--like cluster.rkestate" in caught.value.hint and "--image" in caught.value.hint


def test_the_latest_runs_record_comes_before_the_snapshots():
    runs = ("r20260101T000000Z-aaaa", "r20260301T000000Z-cccc", "r20260201T000000Z-bbbb")
    other = json.loads(INSPECT)[0] | {"Name": "/nginx", "Config": {"Image": "nginx", "Cmd": ["nginx"]}}
    made, notes = find(new_hosts(*runs), Attachments(MEMBERS), json.dumps([other, *json.loads(INSPECT)]))
    assert made["etcd1"][0].image == "etcd:v3.4.23"
    assert len(notes) == 1 and f"etcd2:/var/lib/etcd.fleetrecover/{runs[1]}/containers.json" in notes[0]


def test_a_run_that_found_no_container_is_skipped():
    assert "stored with the snapshot" in find(new_hosts("r1", "r2"), Attachments(MEMBERS), "[]")[1][0]


def test_the_like_option_takes_precedence_over_every_other_source(tmp_path):
    (tmp_path / "like.json").write_text(INSPECT)
    made, notes = find(new_hosts("r1"), Attachments(MEMBERS), like=tmp_path / "like.json")
    assert (made["etcd1"][0].image, notes) == ("etcd:v3.4.23", [])


@pytest.mark.parametrize("text", ["{", "[5]", '[{"Config": [1]}]', "[" * 999])
def test_an_unreadable_record_is_named(text, tmp_path):
    with pytest.raises(Refused, match=r"etcd2:/var/lib/etcd.fleetrecover/r1/containers.json.*nothing was changed"):
        find(new_hosts("r1"), record=text)
    (tmp_path / "like.json").write_text(text)
    with pytest.raises(FormatError):
        find(new_hosts(), like=tmp_path / "like.json")


@pytest.mark.parametrize("text", [None, "[]"])
def test_a_missing_or_empty_like_file_is_an_input_error(text, tmp_path):
    if text is not None:
        (tmp_path / "like.json").write_text(text)
    with pytest.raises(InputError, match=r"--like .*like\.json"):
        find(new_hosts(), like=tmp_path / "like.json")


def test_missing_certificates_and_images_are_named_for_each_host(tmp_path):
    seen, ssl = new_hosts(), tmp_path / "etc/kubernetes/ssl"
    made, _ = find(seen, Attachments(rke_state=rke_state("etcd:v3.5.9", {}, prefix=str(tmp_path))))
    ssl.mkdir(parents=True)
    for name in ("kube-ca.pem", "kube-etcd-192-0-2-1.pem", "kube-etcd-192-0-2-1-key.pem", "kube-etcd-192-0-2-2.pem"):
        (ssl / name).write_text("pem")
    (tmp_path / "docker").write_text('#!/bin/sh\necho "Error: No such image" >&2; exit 1\n')
    (tmp_path / "docker").chmod(0o755)
    with pytest.raises(Refused) as caught:
        require_files_and_images(seen, LocalTransport(path=f"{tmp_path}:/usr/bin:/bin"), made)
    assert (
        f"etcd1 lacks the image etcd:v3.5.9; etcd2 lacks {ssl}/kube-etcd-192-0-2-2-key.pem, the image etcd:v3.5.9; nothing"
        in caught.value.message
    )
    assert "docker pull etcd:v3.5.9" in caught.value.hint


def test_on_flatcar_the_data_is_where_rke_will_mount_it():
    seen = new_hosts()
    made, _ = find(seen, image="etcd:1", system='"Flatcar Container Linux by Kinvolk 3815.2.0 (Oklo)"')
    assert data_and_wal_dirs_by_host(seen, made)["etcd1"] == ("/opt/rke/var/lib/etcd", "")


class _NoDownloads(LocalTransport):
    def download(self, *_, **__):
        raise AssertionError("a snapshot was downloaded")


PREFIXED = {"etcd1": ("/opt/rke/var/lib/etcd", "")}


def hosts_with_snapshot(directory, kind="state", **settings):
    """One host without a container, whose snapshot says in one of three ways that the data is below /opt/rke."""
    members, content = MEMBERS.replace(b"/var/lib/etcd", b"/opt/rke/var/lib/etcd"), Random(1).randbytes(1 << 19)
    if kind == "sidecar":
        (directory / "s").write_bytes(snapshot() + content)
        Path(sidecar_path(str(directory / "s"))).write_bytes(members)
    else:
        with zipfile.ZipFile(directory / "s.zip", "w") as packed:
            packed.writestr("/backup/s", content)
            if kind == "comment":
                packed.comment = members
            else:
                packed.writestr("/etc/kubernetes/s.rkestate", rke_state("etcd:v3.5.9", {}, prefix="/opt/rke"))
    seen = new_hosts(count=1)
    return replace(seen, fleet=replace(seen.fleet, etcd=EtcdSettings(snapshots=str(directory), **settings)))


def look_up(seen):
    return data_and_wal_dirs_by_host(
        seen, find_removed_definitions(seen, DefinitionFinder(seen.fleet, _NoDownloads(), None))
    )


@pytest.mark.parametrize("kind", ["state", "comment", "sidecar"])
def test_the_data_directory_is_read_from_the_latest_readable_snapshot_without_a_download(kind, tmp_path):
    seen = hosts_with_snapshot(tmp_path, kind)
    (tmp_path / "cut-off.zip").write_bytes(b"PK\x03\x04" + bytes(100))
    assert look_up(seen) == PREFIXED


def test_a_snapshot_leads_neither_away_from_data_nor_to_another_clusters(tmp_path):
    seen = hosts_with_snapshot(tmp_path)
    assert look_up(replace(seen, nodes=(replace(seen.nodes[0], db=database(9)),))) == {}
    assert look_up(hosts_with_snapshot(tmp_path, container="shop")) == {}


def test_a_recovery_surveys_the_directory_that_the_snapshot_names(tmp_path, monkeypatch):
    seen, read = hosts_with_snapshot(tmp_path), []

    def take_survey(*_, cache):
        read.append(cache.hints.data_dirs)
        return seen

    monkeypatch.setattr(observe, "take_survey", take_survey)
    observe.survey_for_recovery(seen.fleet, _NoDownloads(), RecoverOptions())
    assert read == [{}, PREFIXED]


def test_a_snapshot_without_definitions_is_downloaded_once_for_all_surveys(tmp_path):
    seen, transport = hosts_with_snapshot(tmp_path), LocalTransport()
    (tmp_path / "s.zip").write_bytes(zip_of(("/backup/s", snapshot(3))))
    finder = DefinitionFinder(seen.fleet, transport, None)
    assert find_removed_definitions(seen, finder) == find_removed_definitions(seen, finder)
    assert transport.names.count("snapshot-fetch") == 1


def test_an_empty_state_file_is_named_as_such(tmp_path):
    (tmp_path / "cluster.rkestate").write_text('{"desiredState": {}, "currentState": {}}')
    with pytest.raises(InputError, match="the state in it is empty"):
        find(new_hosts(), like=tmp_path / "cluster.rkestate")
