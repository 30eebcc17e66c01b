"""What a reseed asks of k3s and RKE2 servers: a token, room for their own copy, and no other cluster's certificates."""

from __future__ import annotations

import pytest

from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import Server
from fleetrecover.planning.methods.reseed_preflight import WAL_SEGMENT, ReseedSpec, seed_size, specify_reseed
from fleetrecover.planning.planner import make_plan
from fleetrecover.steps import AdoptSeed
from tests.planning.methods.test_reseed import ALL, container, data, fleet

DIRECTORY = "/var/lib/rancher/k3s/server"


def servers(authority="ours", token="settings"):
    """n2 has its data and a rotated CA. n3 has lost its data."""
    survey = fleet(5, wiped=3)
    for name, parts in {"n1": ("ours", "disk"), "n2": ("rotated", "disk"), "n3": (authority, token)}.items():
        survey = container(survey, name, server=Server("k3s", DIRECTORY, *parts))
    return survey


def refusals(survey):
    found = specify_reseed(survey, ALL, "n1")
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
    steps = make_plan(survey, diagnose(survey, ALL), ALL, run="r20260101T000000Z-abcd", started=survey.taken_at).steps
    adopting = {step.node: step.foreign_server for step in steps if isinstance(step, AdoptSeed)}
    assert adopting == {"n1": "", "n2": "", "n3": moved, "n4": "", "n5": ""}


def test_every_server_needs_room_for_two_copies():
    copy = seed_size(servers().node("n1"))
    assert refusals(data(servers(), "n4", free=copy + WAL_SEGMENT)) == []
    assert refusals(data(servers(), "n3", free=2 * copy + WAL_SEGMENT - 1)) == [("n3", "no-space")]
    assert refusals(data(servers(), "n3", free=2 * copy + WAL_SEGMENT)) == []
