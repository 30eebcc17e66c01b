"""The hosts that only a snapshot names are listed unless one of them may be serving."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import Mock

import pytest

from fleetrecover.cli import discovery
from fleetrecover.cli.source import ClusterSource
from fleetrecover.errors import InputError, Undetermined
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import AWAITS_QUORUM, Problem, Sighting
from fleetrecover.inventory.draft import Draft, HostRow
from fleetrecover.inventory.from_node import draft_from_node, draft_from_snapshot
from fleetrecover.survey import collect, second_opinion
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, status, survey

MEMBERS = [Member(n, f"etcd{n}", (f"https://10.0.0.{n}:2380",), (), False) for n in (1, 2)]
SPARE, EMPTY = node(9, containers=()), node(2, containers=())
WITH_DATA = node(1, log(1, [(2, 5)]))


@pytest.mark.parametrize(
    ("first", "listed"),
    [
        (replace(WITH_DATA, containers=(container("exited"),)), 3),
        (replace(WITH_DATA, status=status(1)), 3),
        (replace(WITH_DATA, status_problem=Problem(AWAITS_QUORUM, "")), 3),
        (replace(WITH_DATA, status=status(1, healthy=True, leader=1)), 1),
        (replace(WITH_DATA, status=status(1, leader=3)), 1),
        (WITH_DATA, 1),
    ],
    ids=["stopped", "no leader", "awaits quorum", "healthy", "names a leader", "runs and does not answer"],
)
def test_one_host_that_may_be_serving_keeps_all_out(first, listed):
    assert len(draft_from_snapshot(SPARE, "prod", "nightly", MEMBERS, others=[first, EMPTY]).rows) == listed


def test_an_open_port_on_a_host_that_shows_no_etcd_keeps_all_out_and_the_note_leads_there(monkeypatch):
    others = survey(replace(WITH_DATA, containers=()), EMPTY)
    monkeypatch.setattr(discovery, "connect_to_hosts", lambda *_: nullcontext())
    monkeypatch.setattr(collect, "take_survey", lambda *_: others)
    monkeypatch.setattr(
        second_opinion, "probe_targets_from_nodes", lambda *_: [Sighting(address="10.0.0.1", peer="open")]
    )
    draft = draft_from_snapshot(SPARE, "prod", "nightly", MEMBERS)
    found = Mock(snapshot=Mock(members=MEMBERS))
    drafted = discovery._survey_and_add_snapshot_hosts(draft, found, ClusterSource("ops@10.0.0.9", sudo=True))
    assert drafted.rows == draft.rows
    assert "`fleetrecover recover --from ops@10.0.0.1 --sudo --inventory 10.0.0.1.toml`" in drafted.notes[-1]


@pytest.mark.parametrize("is_identified", [True, False])
def test_a_host_that_only_flags_name_is_listed_only_if_its_etcd_names_this_cluster(monkeypatch, is_identified):
    sighting = Sighting(address="10.0.0.2", peer="open", is_this_cluster=is_identified)
    monkeypatch.setattr(discovery, "connect_to_hosts", lambda *_: nullcontext())
    monkeypatch.setattr(second_opinion, "probe_targets_from_nodes", lambda *_: [sighting])
    draft = Draft("prod", (), candidates=(HostRow("etcd2", "10.0.0.2"),))
    assert bool(discovery._probe_candidate_addresses(draft, survey(WITH_DATA))) is is_identified


@pytest.mark.parametrize(
    ("problem", "other", "is_refused"), [("login", False, True), ("login", True, False), ("unreachable", False, False)]
)
def test_a_file_whose_login_no_host_accepts_gives_no_inventory(problem, other, is_refused):
    seen = survey(node(1, reachable=False, problem=Problem(problem, "refused")), node(2, reachable=other))
    with pytest.raises(Undetermined, match="etcd1: refused") if is_refused else nullcontext():
        discovery._refuse_if_no_login_works(seen, ClusterSource("hosts.ini"))


def test_an_empty_host_is_told_where_a_snapshot_belongs():
    with pytest.raises(InputError) as refusal:
        draft_from_node(EMPTY, "prod")
    assert "/opt/rke/etcd-snapshots on 10.0.0.2" in refusal.value.hint
