"""The rows of `history`: overwrites, and deletions on a narrow screen."""

import io
import json
from datetime import UTC, datetime

import pytest
from rich.console import Console

from fleetrecover.etcd.protobuf import encode_number_field
from fleetrecover.flows.history import OpenHistory
from fleetrecover.history.deletions import Scope, list_deletions_in_scope
from fleetrecover.history.object_lookup import list_object_versions
from fleetrecover.history.overwrites import find_overwrites
from fleetrecover.report.history import history_document, print_history, print_versions, versions_document
from tests import schemas
from tests.fakes.history import WIDGETS, key_of, nested, printed
from tests.history.undelete.builders import ENCRYPTED, Cluster, volume_spec

WEB = "deployments/shop/web"


def rows(cluster):
    return [
        line.split("  ", 2)[2] for line in cluster.screen().splitlines() if "  revision" in line and line[0].isdigit()
    ]


def test_since_lists_changed_content_with_its_parts_and_nothing_that_controllers_do():
    cluster = Cluster(WEB, "cronjobs/shop/report", "minions/worker", "configmaps/mail/c", "configmaps/shop/early")
    cluster.put("persistentvolumeclaims/shop/data")
    cluster.put("servicecidrs/kubernetes")
    cluster.put("secrets/shop/db", ENCRYPTED + b"old")
    cluster.put("configmaps/shop/early", spec=b"before that time")
    since = cluster.later()
    cluster.put(WEB, spec=nested(3, "hunter2"))
    cluster.put(WEB, spec=nested(3, "hunter2"), labels={"a": "hunter2"}, status=b"ready")
    cluster.put("secrets/shop/db", ENCRYPTED + b"new")
    cluster.put("configmaps/mail/c", finalizer="lab.test/hold")
    for replicas in (1, 2):
        cluster.put("replicasets/shop/r", controller=WEB, spec=encode_number_field(1, replicas))
        cluster.put("cronjobs/shop/report", status=encode_number_field(1, replicas))
        cluster.put("minions/worker", spec=nested(5, 1, "node.kubernetes.io/not-ready") * (replicas - 1))
        cluster.later()
    cluster.put("persistentvolumeclaims/shop/data", spec=nested(3, "disk"))
    cluster.put("servicecidrs/kubernetes", finalizer="networking.k8s.io/service-cidr-finalizer")
    cluster.put("configmaps/shop/new")

    opened, scope = OpenHistory(cluster.history), Scope(since=since)
    found = find_overwrites(cluster.history, scope)
    document = history_document("prod", opened, (), scope=scope, overwrites=found)
    schemas.check("history", document)
    assert [(each["name"], each["parts"], each["revision"]) for each in document["changes"]] == [
        ("configmaps/mail/c", ["finalizers"], since + 3),
        ("secrets/shop/db", ["value"], since + 2),
        (WEB, ["spec", "labels"], since),
    ]
    screen = printed(print_history, "prod", opened, (), verbose=True, scope=scope, overwrites=found)
    assert "deploy/shop/web: spec, labels (2 changes)" in screen and "secrets/shop/db: encrypted content" in screen
    assert "hunter2" not in screen + json.dumps(document)
    assert find_overwrites(cluster.history, Scope(("mail",), since=since)) == found[:1]


def test_each_version_names_the_parts_that_changed_also_across_a_deletion():
    cluster = Cluster(WEB)
    cluster.put(WEB, finalizer="lab.test/hold")
    cluster.delete(WEB)
    cluster.put(WEB, uid="new", finalizer="lab.test/hold", spec=b"other")
    opened, versions = OpenHistory(cluster.history), {key_of(WEB): list_object_versions(cluster.history, key_of(WEB))}
    screen = printed(print_versions, "prod", opened, versions, verbose=False)
    assert "created (spec)" in screen and "changed (finalizers)" in screen
    schemas.check("history", versions_document("prod", opened, versions))


@pytest.mark.parametrize("length", [4, 30, 63])
@pytest.mark.parametrize("namespaces", [1, 11])
def test_a_row_begins_with_its_namespaces_and_fits_two_lines(length, namespaces):
    places = [f"{number:x}".ljust(length, "n") for number in range(namespaces)]
    lost = [*(f"namespaces/{place}" for place in places), WIDGETS]
    lost += [f"{kind}/{place}/{'o' * length * 3}" for place in places for kind in ("lab.test/widgets", "deployments")]
    cluster = Cluster(*lost)
    cluster.later(*lost)
    cluster.put(lost[0])
    opened = OpenHistory(cluster.history)
    console = Console(file=(out := io.StringIO()), width=80, force_terminal=True, color_system=None)
    print_history(
        console, "prod", opened, list_deletions_in_scope(cluster.history, opened.clock, Scope()), verbose=False
    )
    row = out.getvalue().split("Deletions,")[1].split("-v lists")[0].splitlines()[1:]
    assert len(row) <= 2 and all(len(line) <= 80 for line in row), row
    [text] = rows(cluster)
    assert "namespace" in text.split(":")[0] and text.endswith(f"({len(lost) - 1} still missing)")
    assert namespaces == 1 or "11 namespaces" in text or f"and {11 - text.count('(2)')} more" in text


def test_a_row_names_short_kinds_and_erased_volumes():
    claim, volume = "persistentvolumeclaims/shop/data", "persistentvolumes/disk"
    cluster = Cluster(WEB)
    cluster.put(claim, spec=nested(3, "disk"))
    cluster.put(volume, spec=volume_spec(claim, "Delete"))
    cluster.later(WEB, claim, volume)
    assert rows(cluster) == ["shop: deploy/web, pvc/data, pv/disk (1 volume erased)"]


@pytest.mark.parametrize(("seconds", "is_connected"), [(20, True), (300, False)])
def test_a_row_names_the_one_just_before_it_that_took_the_same_kind(seconds, is_connected):
    cluster = Cluster("namespaces/mail")
    first = cluster.later("namespaces/shop")
    cluster.tick(cluster.seconds + seconds)
    cluster.delete("namespaces/mail")
    assert rows(cluster)[0] == "namespace mail: empty" + f"; right after revision {first}" * is_connected


def test_a_short_history_is_said_first_and_its_snapshots_have_times():
    cluster = Cluster(WEB)
    cluster.history.first = cluster.history.last
    reason, taken = "it is at entry 5, and the WAL has 9 to 12", datetime(2026, 6, 15, 12, tzinfo=UTC)
    opened = OpenHistory(cluster.history, unpaired={"nightly": reason}, taken={"nightly": taken})
    screen = printed(print_history, "prod", opened, (), verbose=False, scope=Scope(("shop",)))
    assert "nightly (2026-06-1" in screen and f"nightly does not pair with the WAL: {reason}" in screen
    assert screen.index("The history only begins") < screen.index("No deletions")
