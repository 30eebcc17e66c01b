"""A restore onto k3s or RKE2 servers needs their token, and moves only the files of a cluster that one has founded since."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.x509 import creation_time_of_ca
from fleetrecover.errors import Refused
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Server
from fleetrecover.steps import BackUpData, BackUpServerFiles, InstallRestored, NoteRestore
from tests.planning.builders import (
    SNAPSHOT,
    database_at,
    plan_restore,
    recorded_run,
    restore_state,
    stopped_survey,
    with_container,
    with_node,
    with_open_run,
)

TAKEN = 1_800_000_000.0
OLDER, NEWER = TAKEN - 60, TAKEN + 60
BEHIND, AHEAD = SNAPSHOT.revision - 1, SNAPSHOT.revision + 1


def with_server(survey, name, authority="ours", token="settings"):
    return with_container(survey, name, server=Server("k3s", "/k3s/server", authority, token, "/k3s.yaml"))


def single_server(token="settings", revision=BEHIND):
    return with_node(with_server(stopped_survey(1, 0), "n1", token=token), "n1", db=database_at(revision))


def plan(survey, ca_time, *, is_named=False, by_file_time=False, url="", **more):
    """Plan with a snapshot of n1, which has the same name in it only if it `is_named`."""
    own = own_container(survey, survey.node("n1"))
    member = Member(999, own.etcd_name if is_named else "n1-0123abcd", (url,) if url else own.peer_urls)
    chosen = replace(SNAPSHOT, members=(member,), taken=TAKEN, by_file_time=by_file_time)
    return plan_restore(survey, chosen=chosen, ca_times={"n1": ca_time} if ca_time else {}, **more)


def moved(made):
    return [step.node for step in made.steps if isinstance(step, BackUpServerFiles)]


@pytest.mark.parametrize("is_named", [False, True])
def test_a_refounded_servers_files_move_between_its_old_and_its_new_data(is_named):
    made = plan(single_server(), NEWER, is_named=is_named)
    kinds = [type(step) for step in made.find_stage("switch").steps]
    assert kinds == [BackUpData, BackUpServerFiles, InstallRestored]
    assert any("n1 has founded another cluster" in note for note in made.notes)


@pytest.mark.parametrize(
    ("revision", "ca_time", "facts"),
    [
        (AHEAD, OLDER, {"is_named": True}),
        (BEHIND, OLDER, {"is_named": True, "by_file_time": True}),
        (AHEAD, NEWER, {"is_named": True}),  # its CA was rotated
        (BEHIND, OLDER, {}),  # it has rejoined
        (AHEAD, OLDER, {"by_file_time": True}),  # it has been restored before
    ],
)
def test_an_unchanged_server_keeps_its_files_and_needs_its_token_only_on_disk(revision, ca_time, facts):
    assert moved(plan(single_server("disk", revision), ca_time, **facts)) == []


def test_a_member_of_the_snapshot_whose_database_is_unreadable_keeps_its_files():
    assert moved(plan(with_node(single_server("disk"), "n1", db=None), NEWER, is_named=True)) == []


def test_a_server_that_has_lost_only_its_data_keeps_its_files():
    assert moved(plan(with_server(stopped_survey(1, 1), "n1", token="disk"), OLDER, by_file_time=True)) == []


@pytest.mark.parametrize(("authority", "hosts"), [("ours", []), ("", []), ("foreign", ["n3"])])
def test_a_member_of_the_snapshot_shows_which_ca_is_the_clusters(authority, hosts):
    survey = with_server(with_server(with_server(stopped_survey(), "n1"), "n2"), "n3", authority)
    assert moved(plan(survey, OLDER, is_named=True, by_file_time=True)) == hosts


@pytest.mark.parametrize(("token", "ca_time"), [("nowhere", OLDER), ("disk", NEWER)])
def test_a_missing_token_is_named(token, ca_time):
    with pytest.raises(Refused, match=r"n1 does not have this cluster's token.*nothing was changed"):
        plan(single_server(token), ca_time)


@pytest.mark.parametrize(
    ("ca_time", "facts"),
    [(OLDER, {"by_file_time": True}), (None, {}), (OLDER, {"url": "https://10.7.7.7:2380", "other_cluster": True})],
)
def test_a_server_that_only_looks_refounded_is_left_to_its_own_restore(ca_time, facts):
    with pytest.raises(Refused, match="may have founded another cluster") as raised:
        plan(single_server(), ca_time, **facts)
    assert "k3s server --data-dir=/k3s --cluster-reset --cluster-reset-restore-path=SNAPSHOT" in raised.value.hint
    assert "`fleetrecover recover --survivor n1`" in raised.value.hint


def test_an_undo_puts_the_files_back_on_a_server_that_had_no_data():
    node = stopped_survey(1, 1).node("n1")
    assert has_data_for_undo_to_move(node, recorded_run(no_data=True, server_files=True))
    assert not has_data_for_undo_to_move(node, recorded_run(no_data=True))


@pytest.mark.parametrize(("name", "created"), [("etcd-server-ca@1800000000", TAKEN), ("own-ca", TAKEN - 3600)])
def test_the_time_in_a_cas_name_outweighs_its_backdated_validity(name, created):
    key, subject = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string(f"CN={name}")
    begins, ends = (datetime.fromtimestamp(TAKEN + seconds, UTC) for seconds in (-3600, 3600))
    cert = x509.CertificateBuilder(subject, subject, key.public_key(), 1, begins, ends).sign(key, None)
    assert creation_time_of_ca(cert.public_bytes(Encoding.PEM)) == created


def test_a_resumed_restore_moves_the_files_that_its_record_names():
    [note] = [step.note for step in plan(single_server(), NEWER).steps if isinstance(step, NoteRestore)]
    survey = with_open_run(with_server(stopped_survey(1, 1), "n1"), "restore", original=True)
    states = {"n1": restore_state("original", "restored", note=note)}
    assert moved(plan(survey, OLDER, by_file_time=True, states=states)) == ["n1"]
