"""Which keys `undelete` creates, in which order, and what it says about the rest."""

import json

import pytest

from fleetrecover.errors import Refused
from fleetrecover.etcd.protobuf import encode_bytes_field, encode_number_field
from fleetrecover.history.deletions import Scope, list_deletions, list_deletions_in_scope
from fleetrecover.history.undelete.history_listing import build_deletion_listing
from fleetrecover.history.undelete.order import split_into_transactions
from fleetrecover.history.undelete.planner import Wanted
from fleetrecover.kubernetes.objects import ObjectName, parse_object_metadata
from tests.fakes.history import COMPLETE, WIDGETS, Story, key_of
from tests.history.undelete.builders import SHOP, conflicts, left_out, names, planned


@pytest.fixture
def story():
    made = Story()
    made.put("namespaces/shop")
    made.put("namespaces/shop-2")
    return made


def test_an_owner_is_restored_before_the_objects_that_it_adopted(story):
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


def test_objects_already_terminating_or_managed_by_a_live_controller_are_left_out(story):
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


def test_an_encrypted_namespace_is_refused_without_an_explicit_revision(story):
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
    service = encode_bytes_field(1, encode_number_field(5, 30080)) + encode_bytes_field(3, b"10.43.0.9")
    story.put("services/specs/shop/web", spec=service)
    story.put("services/endpoints/shop/web")
    for name, policy in (("deleted", b"Delete"), ("retained", b"Retain")):
        story.put(f"persistentvolumes/{name}", spec=encode_bytes_field(5, policy))
        story.put(f"persistentvolumeclaims/shop/{name}", spec=encode_bytes_field(3, name.encode()))
    claims = [f"persistentvolumeclaims/shop/{name}" for name in ("deleted", "retained")]
    story.delete_namespace("shop", "services/specs/shop/web", "services/endpoints/shop/web", *claims)
    story.put("services/specs/shop-2/taker", spec=service)
    plan = planned(story)
    [volume], [obstacle] = plan.cautions, plan.left_out
    assert "persistentvolumes/deleted had the reclaim policy Delete" in volume
    assert left_out(plan) == {"address-taken": ["services/shop/web", "endpoints/shop/web"]} and plan.is_partial
    assert "(10.43.0.9, 30080) belongs to services/shop-2/taker" in obstacle.reason


@pytest.mark.parametrize(
    ("paused", "order"), [(True, "doomed kept data tls db sts owned w"), (False, "doomed kept data db sts owned w tls")]
)
def test_data_is_restored_before_workloads_and_without_a_pause_after_its_owner(story, paused, order):
    objects = {
        "lab.test/widgets/shop/w": {},
        "statefulsets/shop/sts": {},
        "persistentvolumes/doomed": {"spec": encode_bytes_field(5, b"Delete")},
        "secrets/shop/db": {},
        "secrets/shop/tls": {"controller": "lab.test/widgets/shop/w"},
        "persistentvolumeclaims/shop/owned": {"controller": "statefulsets/shop/sts"},
        "persistentvolumeclaims/shop/data": {},
        "persistentvolumes/kept": {},
    }
    for name, fields in objects.items():
        at = story.put(name, **fields)
    story.delete(*objects)
    plan = planned(story, Wanted(prefix=b"/registry/"), at, paused=paused)
    assert [name.rpartition("/")[2] for name in names(plan)] == order.split() and plan.races


def test_no_transaction_ends_between_an_owner_and_its_claims(story):
    lost = [*(f"configmaps/shop/{number}" for number in range(98)), "statefulsets/shop/s"]
    for name in lost:
        story.put(name)
    story.put("persistentvolumeclaims/shop/data", controller=lost[-1])
    story.delete_namespace("shop", *lost, "persistentvolumeclaims/shop/data")
    assert [len(each) for each in split_into_transactions(story.history, planned(story).writes)] == [99, 2]


def test_recreated_or_edited_objects_conflict_but_status_changes_and_defaults_do_not(story):
    for name in ("secrets/shop/new", "secrets/shop/edited", "deployments/shop/d", "serviceaccounts/shop/default"):
        at = story.put(name)
    story.put("secrets/shop/new", uid="new", spec=b"generated")
    story.put("secrets/shop/edited", spec=b"other")
    story.put("deployments/shop/d", status=b"ready")
    story.put("serviceaccounts/shop/default", uid="by-kubernetes")
    plan = planned(story, at=at)
    assert conflicts(plan) == {"secrets/shop/new": ("made-again", False), "secrets/shop/edited": ("overwritten", False)}
    assert plan.is_partial and not plan.writes
    plan = planned(story, at=at, replace=True)
    assert names(plan) == ["secrets/shop/new", "secrets/shop/edited"] and not plan.is_partial and not plan.races


def test_replace_spares_a_bound_claim_and_keeps_the_uids_of_its_owners(story):
    widget, sts, claim = "lab.test/widgets/shop/w", "statefulsets/shop/s", "persistentvolumeclaims/shop/data"
    for name in (widget, sts, "persistentvolumes/old"):
        story.put(name)
    at = story.put(claim, spec=encode_bytes_field(3, b"old"))
    story.put(widget, uid="new/w", spec=b"other")
    story.put(sts, uid="new/s", controller="new/w")
    story.put(claim, uid="new", controller="new/s", spec=encode_bytes_field(3, b"new"))
    plan = planned(story, at=at, replace=True)
    assert [parse_object_metadata(plan.value_to_write(story.history, each)).uid for each in plan.writes] == [
        "new/s",
        "new/w",
    ]
    assert conflicts(plan) == {claim: ("made-again", True)}
    assert "kubectl patch pv old new" in plan.conflicts[0].steps[0]


def test_a_job_that_has_finished_since_does_not_run_again(story):
    story.put("jobs/shop/j")
    at = story.put("pods/shop/j-1", controller="jobs/shop/j")
    story.put("jobs/shop/j", status=COMPLETE)
    story.delete("jobs/shop/j", "pods/shop/j-1")
    plan = planned(story, at=at)
    assert left_out(plan) == {"routine": ["jobs/shop/j", "pods/shop/j-1"]} and not plan.is_partial


def test_each_namespace_is_restored_from_its_own_revision(story):
    first = story.delete_namespace("shop") - 1
    story.put("secrets/shop-2/late")
    second = story.delete_namespace("shop-2", "secrets/shop-2/late") - 1
    plan = planned(story, at=first, more=[(Wanted("shop-2"), second)])
    assert names(plan) == ["namespaces/shop", "namespaces/shop-2", "secrets/shop-2/late"]


@pytest.mark.parametrize("policy", [b"Delete", b"Retain"])
def test_a_terminating_namespace_gets_advice_to_retain_a_volume_with_the_delete_policy_first(story, policy):
    story.put("persistentvolumes/v", spec=encode_bytes_field(5, policy))
    at = story.put("persistentvolumeclaims/shop/data", spec=encode_bytes_field(3, b"v"))
    story.put("namespaces/shop", terminating=True)
    with pytest.raises(Refused) as refused:
        planned(story, at=at)
    assert refused.value.hint.startswith("First keep the data") == (policy == b"Delete")


def test_an_automanaged_api_service_is_left_to_the_api_server(story):
    service = "apiregistration.k8s.io/apiservices/v1.lab.test"
    story.put(WIDGETS)
    at = story.put(service, labels={"kube-aggregator.kubernetes.io/automanaged": "true"})
    story.delete(WIDGETS)
    story.delete(service)
    [row] = list_deletions(story.history, story.clock)
    plan = planned(story, Wanted(prefix=b"/registry/"), at)
    assert row.keys == {each.key for each in plan.writes} == {key_of(WIDGETS)} and not plan.is_partial


def test_the_row_of_a_wiped_prefix_brings_every_object_also_after_an_earlier_rescue(story):
    widget, secret = "lab.test/widgets/shop/w", "secrets/shop/ca"
    story.put(widget)
    story.delete(widget)
    story.tick(100)
    story.put(secret, controller=widget)
    story.put(widget)
    story.put("deployments/shop/d")
    story.put("replicasets/shop/r", controller="deployments/shop/d")
    story.put("pods/shop/p", controller="replicasets/shop/r")
    story.put("csinodes/worker")
    built_in = {"kube-aggregator.kubernetes.io/automanaged": "onstart"}
    story.put("apiregistration.k8s.io/apiservices/v1.apps", labels=built_in)
    story.tick(200)
    wiped = {key for key in story.keys_under(b"/") if b"/leases/" not in key}
    story.delete(*sorted(key.decode() for key in wiped))
    row = list_deletions(story.history, story.clock)[0]
    assert {each.key for each in planned(story, Wanted(keys=row.keys), row.revision_before).writes} == wiped


def test_a_claim_that_was_made_again_gets_the_steps_to_its_deleted_retain_volume(story):
    claim, volume = "persistentvolumeclaims/shop/data", "persistentvolumes/old"
    story.put(volume, spec=encode_bytes_field(5, b"Retain"))
    at = story.put(claim, spec=encode_bytes_field(3, b"old"))
    story.delete(claim)
    story.delete(volume)
    story.put(claim, uid="new", spec=encode_bytes_field(3, b"new"))

    [with_volume] = planned(story, Wanted(prefix=b"/registry/"), at).conflicts
    assert "kubectl patch pv old new " in with_volume.steps[0] and with_volume.steps[2].endswith(f"--at {at}`")
    [alone] = planned(story, at=at).conflicts
    assert "kubectl patch pv new " in alone.steps[0] and alone.steps[2].endswith(f"--include {volume}`")
    scope = Scope(("shop",))
    listing = build_deletion_listing(
        story.history, list_deletions_in_scope(story.history, story.clock, scope), (), scope
    )
    assert listing.command.arguments[-2:] == ("--include", volume)
