"""Objects are found by what kubectl users type."""

import json

import pytest

from fleetrecover.errors import Refused, UsageError
from fleetrecover.history.object_lookup import find_object_key, list_object_versions
from fleetrecover.kubernetes.objects import ObjectName
from tests.fakes.history import WIDGETS, Story, key_of


@pytest.fixture
def story():
    made = Story()
    made.put(
        WIDGETS, json.dumps({"metadata": {}, "spec": {"names": {"kind": "Widget", "shortNames": ["wd"]}}}).encode()
    )
    for place in (
        "deployments/shop",
        "resourcequotas/shop",
        "resourcequotas/mail",
        "clusterroles",
        "lab.test/widgets/shop",
    ):
        made.put(f"{place}/web")
    made.delete(WIDGETS, "lab.test/widgets/shop/web")
    return made


@pytest.mark.parametrize(
    ("kind", "namespace", "place"),
    [
        ("deploy", "", "deployments/shop"),
        ("deployment.apps", "shop", "deployments/shop"),
        ("quota", "mail", "resourcequotas/mail"),
        ("clusterrole", "shop", "clusterroles"),
        ("wd", "shop", "lab.test/widgets/shop"),
    ],
)
def test_an_object_is_found_by_the_short_or_qualified_name_of_its_kind(story, kind, namespace, place):
    assert find_object_key(story.history, ObjectName(kind, namespace, "web")) == key_of(f"{place}/web")


def test_an_unknown_kind_and_an_ambiguous_name_are_errors(story):
    assert find_object_key(story.history, ObjectName("sts", "shop", "web")) is None
    with pytest.raises(UsageError, match="no kind deplyo"):
        find_object_key(story.history, ObjectName("deplyo", "shop", "web"))
    with pytest.raises(Refused, match="resourcequotas/mail/web, resourcequotas/shop/web"):
        find_object_key(story.history, ObjectName("quota", "", "web"))


def test_versions_tell_a_change_from_a_status_update(story):
    name = "deployments/shop/web"
    for fields in ({"status": b"ready"}, {"spec": b"scaled"}, {"terminating": True}):
        story.put(name, **fields)
    story.delete(name)
    changes = [each.change for each in list_object_versions(story.history, key_of(name))]
    assert changes == ["deleted", "terminating", "changed", "status", "created"]
