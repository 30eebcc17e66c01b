"""A restore onto hosts that RKE does not know ends with the files and the steps for RKE's own restore."""

import json
import shutil
import subprocess
import zipfile
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.errors import InputError, Refused
from fleetrecover.facts import Certificate, FileFault
from fleetrecover.flows.restore.hand_over import refuse_hosts_unknown_to_rke
from fleetrecover.flows.restore.observe import RestoreOptions, RestorePlanner
from fleetrecover.language import Rerun
from fleetrecover.snapshots.archive import ArchiveKind, Attachments
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.transfer import Content, Obtained
from tests.fakes.surveys import container, node, survey
from tests.snapshots.files import snapshot
from tests.terminal import commands_in

DATABASE = snapshot()


def state(authority="ours"):
    bundle = {"kube-ca": {"certificatePEM": f"-----BEGIN {authority}"}}
    nodes = [{"address": "10.0.0.2", "role": ["etcd", "controlplane"]}, {"address": "10.0.0.3", "role": ["worker"]}]
    return json.dumps({"currentState": {"certificatesBundle": bundle, "rkeConfig": {"nodes": nodes}}}).encode()


def host(number, *, has_certificate=False, name="kube-etcd-a.pem"):
    path = f"/etc/kubernetes/ssl/{name}"
    faults = () if has_certificate else (FileFault(path, "is missing", absent=True),)
    certificate = Certificate(path, "", "", "", False, (), None, None, faults=faults)
    return node(number, containers=(), certificates=(certificate,))


NEW, OLD, WORKER = host(1), host(2), host(3)
CERTIFIED = host(1, has_certificate=True)


@pytest.fixture
def desk(tmp_path, monkeypatch):
    """The current directory."""
    (tmp_path / "desk").mkdir()
    monkeypatch.chdir(tmp_path / "desk")
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "state"))
    return tmp_path / "desk"


def written(desk):
    return sorted(desk.with_name("state").glob("*/*"))


def obtained(desk, kind=ArchiveKind.ZIP, notes=()):
    path = desk.with_name("db")
    path.write_bytes(DATABASE[:-32] if kind is ArchiveKind.RAW else DATABASE)
    content = Content(kind, SnapshotState.WHOLE, "", 0, 1, 0, 1, "", False, notes=notes)
    name = "nightly.zip" if kind is ArchiveKind.ZIP else "db"
    copy = SnapshotCopy("etcd1", f"/opt/rke/etcd-snapshots/{name}", name, 0, 0, SnapshotState.WHOLE)
    return replace(Obtained(path, name, 0, "ab" * 32, content, name), original=copy)


def hand_over(desk, *, nodes=(NEW,), kind=ArchiveKind.ZIP, notes=(), stored=state(), like=None, writes=True):  # noqa: B008
    """Return the advice, or None if our own restore goes on."""
    file = obtained(desk, kind, notes)
    names, attached = [each.name for each in nodes], Attachments(rke_state=stored)
    try:
        refuse_hosts_unknown_to_rke(survey(*nodes), names, file, attached, like, dry_run=not writes)
    except Refused as refusal:
        return refusal.hint
    return None


def test_rkes_own_zip_on_a_host_needs_no_other_file(desk):
    advice = hand_over(desk)
    assert "`rke etcd snapshot-restore --name nightly`" in advice and "--like" not in advice
    assert written(desk) == []


@pytest.mark.parametrize(
    "shape", [{"nodes": (OLD,)}, {"nodes": (NEW, OLD)}, {"stored": b""}, {"nodes": (host(1, name="peer.crt"),)}]
)
def test_our_own_restore_goes_on_if_rke_knows_a_host_or_has_no_part_in_it(desk, shape):
    assert hand_over(desk, **shape) is None


@pytest.mark.parametrize("shape", [{"kind": ArchiveKind.RAW}, {"kind": ArchiveKind.BARE}, {"notes": ("renamed",)}])
def test_any_other_file_is_repacked_with_a_checksum_and_the_state_is_written(desk, shape):
    advice = hand_over(desk, **shape)
    [packed] = [path for path in written(desk) if "rkestate" not in path.name]
    assert zipfile.ZipFile(packed).read(f"/backup/{packed.stem}") == DATABASE
    assert f"--name {packed.stem}`" in advice
    assert [(str(path) in advice, path.stat().st_mode & 0o777) for path in written(desk)] == [(True, 0o600)] * 2
    assert packed.parent.stat().st_mode & 0o777 == 0o700
    assert list(desk.iterdir()) == []


@pytest.mark.skipif(not shutil.which("unzip"), reason="needs unzip")
@pytest.mark.parametrize("there", [None, b'{"desiredState": {}, "currentState": {}}', state("theirs")])
def test_the_steps_put_the_state_beside_cluster_yml_and_overwrite_no_file(desk, there):
    if there is not None:
        (desk / "cluster.rkestate").write_bytes(there)
    for __ in range(2):
        for line in commands_in(hand_over(desk, kind=ArchiveKind.BARE))[:2]:
            subprocess.run(line, shell=True, check=False)
        assert (desk / "cluster.rkestate").read_bytes() == state()
        assert (desk / "cluster.rkestate").stat().st_mode & 0o777 == 0o600
    assert there is None or there in [path.read_bytes() for path in desk.iterdir()]


@pytest.mark.skipif(not shutil.which("unzip"), reason="needs unzip")
def test_the_same_steps_replace_the_state_that_a_failed_attempt_has_left(desk):
    steps = commands_in(hand_over(desk, kind=ArchiveKind.BARE))[:2]
    replaced = [state("theirs"), b'{"desiredState": {}, "currentState": {}}']
    for there in replaced:
        (desk / "cluster.rkestate").write_bytes(there)
        for line in steps:
            subprocess.run(line, shell=True, check=True)
        assert (desk / "cluster.rkestate").read_bytes() == state()
    assert {path.read_bytes() for path in desk.iterdir()} == {state(), *replaced}


def test_a_cluster_rkestate_that_cannot_be_read_does_not_matter(desk):
    (desk / "cluster.rkestate").mkdir()
    assert "unzip -n" in hand_over(desk, kind=ArchiveKind.BARE)


def test_a_state_directory_that_cannot_be_made_is_an_input_error(desk):
    desk.with_name("state").touch()
    with pytest.raises(InputError, match="cannot be written"):
        hand_over(desk, kind=ArchiveKind.BARE)


def test_a_state_file_that_was_given_is_not_advised_again(desk):
    (like := desk / "cluster.rkestate").write_bytes(state())
    advice = hand_over(desk, stored=b"", like=like)
    assert "snapshot-restore" in advice and "--like" not in advice


def test_a_dry_run_writes_no_file(desk):
    assert "without --dry-run" in hand_over(desk, kind=ArchiveKind.BARE, writes=False)
    assert written(desk) == []


def test_the_steps_keep_the_workers_and_a_worker_is_no_etcd_node(desk):
    advice = hand_over(desk, nodes=(WORKER,))
    assert "keep the workers" in advice and "only the new hosts" not in advice


SUGGESTED = Rerun(("snapshot", "restore", "nightly"))


def needs_rke_afterwards(desk, only_host, suggested_as=None):
    options = RestoreOptions("nightly", suggested_as=suggested_as)
    planner = RestorePlanner(None, options, desk, obtained(desk), attached=Attachments(rke_state=state()))
    planner._check_that_rke_knows_hosts(survey(only_host), SimpleNamespace(dead=frozenset()))
    return planner.rke_state is not None


@pytest.mark.parametrize(("only_host", "offers_etcd"), [(NEW, False), (CERTIFIED, True)])
def test_recover_hands_over_whichever_certificates_a_new_host_has(desk, only_host, offers_etcd):
    with pytest.raises(Refused) as refusal:
        needs_rke_afterwards(desk, only_host, SUGGESTED)
    assert "rke etcd snapshot-restore" in refusal.value.hint
    assert (f"`{SUGGESTED}`" in refusal.value.hint) is offers_etcd


def test_a_restore_that_was_typed_goes_on_if_a_new_host_has_certificates(desk):
    assert needs_rke_afterwards(desk, CERTIFIED)
    with pytest.raises(Refused):
        needs_rke_afterwards(desk, NEW)


@pytest.mark.parametrize(
    "only_host", [OLD, host(2, has_certificate=True), replace(CERTIFIED, containers=(container(),))]
)
def test_a_host_at_its_old_address_or_with_rkes_container_gets_our_own_restore(desk, only_host):
    assert not needs_rke_afterwards(desk, only_host, SUGGESTED)
