"""Which keys `undelete` creates, in which order, and what it says about the rest."""

import json

import pytest

from fleetrecover.cluster.objects import ObjectName
from fleetrecover.errors import Refused
from fleetrecover.etcd.protobuf import bytes_field, number_field
from fleetrecover.planning.undelete import Wanted, key_name, last_deletion, plan_undelete
from tests.fakes.history import Story

SHOP = Wanted("shop")
WIDGETS = "apiextensions.k8s.io/customresourcedefinitions/widgets.lab.test"


def planned(story, wanted=SHOP, at=None, missing_key=lambda value: ""):
    revision = at or last_deletion(story.history, wanted) - 1
    return plan_undelete(story.history, wanted, revision, story, missing_key)


def names(plan):
    return [key_name(each.key) for each in plan.writes]


def left_out(plan):
    return {obstacle.code: [key_name(key) for key in keys] for obstacle, keys in plan.left_out.items()}


@pytest.fixture
def story():
    made = Story()
    made.put("namespaces/shop")
    made.put("namespaces/shop-2")
    return made


def test_an_owner_goes_back_before_what_it_adopted(story):
    story.put("pods/shop/p", controller="replicasets/shop/r")
    story.put("replicasets/shop/r", controller="deployments/shop/d")
    story.put("deployments/shop/d")
    story.put("secrets/shop-2/shop")
    story.delete("secrets/shop-2/shop")
    story.delete_namespace("shop", "pods/shop/p", "replicasets/shop/r", "deployments/shop/d")
    assert names(planned(story)) == ["namespaces/shop", "deployments/shop/d", "replicasets/shop/r", "pods/shop/p"]


def test_an_object_comes_back_as_it_was_before_its_deletion_began(story):
    before = story.put("persistentvolumeclaims/shop/data")
    for _ in range(2):
        story.put("persistentvolumeclaims/shop/data", terminating=True)
    story.delete("persistentvolumeclaims/shop/data")
    [write] = planned(story, Wanted(object=ObjectName("pvc", "shop", "data"))).writes
    assert write.revision == before


def test_what_was_already_going_or_has_been_replaced_stays_away(story):
    story.put("deployments/shop/d")
    story.put("pods/shop/replaced", controller="deployments/shop/d")
    story.put("configmaps/shop/going", terminating=True)
    at = story.put("secrets/shop/wanted")
    story.delete("pods/shop/replaced", "configmaps/shop/going", "secrets/shop/wanted")
    plan = planned(story, at=at)
    assert (names(plan), plan.existing, plan.is_partial) == (["secrets/shop/wanted"], 2, False)
    assert left_out(plan) == {"terminating": ["configmaps/shop/going"], "controlled": ["pods/shop/replaced"]}


def test_a_terminating_namespace_is_refused(story):
    at = story.put("secrets/shop/db")
    story.put("namespaces/shop", terminating=True)
    story.delete("secrets/shop/db")
    for wanted in (SHOP, Wanted(object=ObjectName("secret", "shop", "db")), Wanted(prefix=b"/registry/secrets/")):
        with pytest.raises(Refused, match="namespaces/shop is still terminating"):
            planned(story, wanted, at)


def test_an_encrypted_namespace_needs_a_moment(story):
    story.put("namespaces/shop", b"k8s:enc:aescbc:v1:one:...")
    story.delete("namespaces/shop")
    with pytest.raises(Refused, match="stored encrypted"):
        planned(story)


def test_objects_without_their_definition_or_encryption_key_are_left_out(story):
    story.put(WIDGETS)
    story.put("lab.test/widgets/shop/one", json.dumps({"metadata": {"uid": "w"}}).encode())
    story.put("secrets/shop/db", b"k8s:enc:aescbc:v1:old:...")
    story.delete_namespace("shop", "lab.test/widgets/shop/one", "secrets/shop/db")
    story.delete(WIDGETS)
    plan = planned(story, missing_key=lambda value: "old" if value.startswith(b"k8s:enc") else "")
    assert left_out(plan) == {"definition": ["widgets.lab.test/shop/one"], "encryption-key": ["secrets/shop/db"]}
    assert plan.is_partial and "undelete --object crd/widgets.lab.test" in next(iter(plan.left_out)).reason
    assert len(planned(story, Wanted(object=ObjectName("crd", "", "widgets.lab.test"))).writes) == 1


def test_lost_volumes_and_taken_ports_and_addresses_are_reported(story):
    service = bytes_field(1, number_field(5, 30080)) + bytes_field(3, b"10.43.0.9")
    story.put("services/specs/shop/web", spec=service)
    for name, policy in (("deleted", b"Delete"), ("retained", b"Retain")):
        story.put(f"persistentvolumes/{name}", spec=bytes_field(5, policy))
        story.put(f"persistentvolumeclaims/shop/{name}", spec=bytes_field(3, name.encode()))
    claims = [f"persistentvolumeclaims/shop/{name}" for name in ("deleted", "retained")]
    story.delete_namespace("shop", "services/specs/shop/web", *claims)
    story.put("services/specs/shop-2/taker", spec=service)
    volume, port, address = planned(story).cautions
    assert "persistentvolumes/deleted has the reclaim policy Delete" in volume
    assert "30080" in port and "10.43.0.9" in address and "services/shop-2/taker" in port
