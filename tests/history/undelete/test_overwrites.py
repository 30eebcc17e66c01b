"""`undelete` when an object was overwritten or made again, and what comes back only together."""

import json
from datetime import UTC, datetime

import pytest

from fleetrecover.etcd.protobuf import encode_number_field
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete.selection import (
    UndeleteOptions,
    has_keys_missing_from_cluster,
    revision_in_snapshot,
    with_late_change_cautions,
)
from fleetrecover.history.undelete.planner import Wanted
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.encoding import object_fields_at, replace_object_fields
from fleetrecover.kubernetes.objects import ObjectName, parse_object_metadata
from fleetrecover.util.moments import Moment
from tests.fakes.history import WIDGETS, Story, key_of, nested, stored
from tests.history.undelete.builders import (
    CLAIM,
    ENCRYPTED,
    EVERYTHING,
    NODE,
    SECRET,
    V1,
    V2,
    V3,
    VOLUME,
    WEB,
    WIDGET,
    conflicts,
    left_out,
    live,
    names,
    only,
    planned,
    record,
    rescue,
    screen,
    volume_spec,
)


@pytest.fixture
def story():
    made = Story()
    made.put("namespaces/shop")
    return made


def test_a_replaced_deployment_keeps_its_uid_and_status_and_rolls_to_its_old_replica_set(story):
    story.put(WEB, spec=nested(3, "old"), status=b"old")
    story.put("replicasets/shop/old", controller=WEB, spec=encode_number_field(1, 2), status=encode_number_field(1, 2))
    at = story.put("pods/shop/old-1", controller="replicasets/shop/old")
    story.delete(WEB, "replicasets/shop/old", "pods/shop/old-1")
    story.put(WEB, replace_object_fields(stored("new/web", spec=nested(3, "new"), status=b"new"), (1, 7), [4]))
    plan = rescue(story, at=at, replace=True)
    web, replica_set = live(story, WEB), live(story, "replicasets/shop/old")
    assert parse_object_metadata(web).uid == parse_object_metadata(replica_set).controller == "new/web"
    assert [object_fields_at(web, *path) for path in ((2, 3), (3,), (1, 7))] == [[b"old"], [b"new"], [b"5"]]
    assert (object_fields_at(replica_set, 2), object_fields_at(replica_set, 3)) == ([encode_number_field(1, 0)], [b""])
    assert left_out(plan) == {"controlled": ["pods/shop/old-1"]} and not plan.is_partial
    assert f"the pods of {WEB} roll" in screen(plan) and not planned(story, at=at, replace=True).writes


def test_a_replaced_daemon_set_gets_a_new_template_generation(story):
    def daemon_set(image, generation):
        annotation = nested(1, "deprecated.daemonset.template.generation") + nested(2, generation)
        return replace_object_fields(stored("uid", spec=nested(2, image)), (1, 12), [annotation])

    at = story.put("daemonsets/shop/agent", daemon_set("old", "1"))
    story.put("daemonsets/shop/agent", daemon_set("new", "2"))
    rescue(story, at=at, replace=True)
    assert object_fields_at(live(story, "daemonsets/shop/agent"), 1, 12, 2) == [b"3"]


def test_a_custom_resource_is_updated_and_its_restored_dependent_names_the_live_uid(story):
    def resource(uid, size, **meta):
        return json.dumps({"metadata": {"uid": uid, **meta}, "spec": {"size": size}, "status": {"of": uid}}).encode()

    story.put(WIDGET, resource("old", 1, generation=7, finalizers=["lab.test/hold"]))
    at = story.put("lab.test/widgets/shop/part", resource("part", 1, ownerReferences=[{"name": "main", "uid": "old"}]))
    story.delete(WIDGET, "lab.test/widgets/shop/part")
    story.put(WIDGET, resource("new", 2, generation=1))
    assert planned(story, at=at).conflicts[0].parts == ("spec", "finalizers")
    rescue(story, at=at, replace=True)
    widget = json.loads(live(story, WIDGET))
    assert (widget["spec"], widget["status"], widget["metadata"]["generation"]) == ({"size": 1}, {"of": "new"}, 2)
    assert (
        parse_object_metadata(live(story, "lab.test/widgets/shop/part")).owners
        == (widget["metadata"]["uid"],)
        == ("new",)
    )


def test_an_object_made_again_with_the_same_content_needs_no_replace_and_gets_its_dependents(story):
    story.put(WIDGET)
    at = story.put(SECRET, controller=WIDGET)
    story.delete(WIDGET, SECRET)
    story.put(WIDGET, uid="new/main")
    plan = rescue(story, at=at)
    assert (
        names(plan) == [SECRET]
        and not plan.is_partial
        and parse_object_metadata(live(story, SECRET)).owners == ("new/main",)
    )


def test_a_live_object_is_not_given_an_owner_that_is_gone(story):
    story.put(WIDGET)
    at = story.put(SECRET, controller=WIDGET)
    story.put(SECRET)
    story.delete(WIDGET)
    plan = planned(story, only(SECRET), at, replace=True, without_dependencies=True)
    assert not plan.writes and "owner is gone" in plan.conflicts[0].protected


@pytest.mark.parametrize(
    ("name", "path", "field"),
    [
        (WEB, (2, 2), "spec.selector"),
        ("services/specs/shop/web", (2, 3), "spec.clusterIP"),
        ("statefulsets/shop/db", (2, 4), "spec.volumeClaimTemplates"),
        ("rolebindings/shop/admin", (3,), "roleRef"),
    ],
)
def test_a_field_that_cannot_change_is_named_with_the_steps(story, name, path, field):
    at = story.put(name, replace_object_fields(stored("old"), path, [nested(1, "old")]))
    story.delete(name)
    story.put(name, replace_object_fields(stored("new"), path, [nested(1, "new")]))
    plan = planned(story, at=at, replace=True, snapshot="nightly")
    [conflict] = plan.conflicts
    delete, undelete = conflict.steps
    assert not plan.writes and conflict.protected.endswith(field) and undelete.endswith(f"--at {at} --from nightly`")
    assert "kubectl delete" in delete and ("--cascade=orphan" in delete) == name.startswith("statefulsets")


@pytest.mark.parametrize("immutable", [0, 1])
def test_the_data_of_a_config_map_is_replaced_unless_it_is_immutable(story, immutable):
    at = story.put("configmaps/shop/c", spec=b"old")
    story.put("configmaps/shop/c", replace_object_fields(stored("new", spec=b"new"), (4,), [immutable]))
    assert bool(planned(story, at=at, replace=True).writes) != bool(immutable)


def test_a_nodes_labels_and_taints_come_back_but_not_what_the_cluster_assigned(story):
    def taint(name):
        return nested(5, 1, name)

    at = story.put(NODE, labels={"role": "db"}, spec=taint("dedicated") + taint("node.kubernetes.io/not-ready"))
    story.put(NODE, labels={"role": "db"}, spec=nested(1, "10.42.0.0/24") + taint("dedicated"))
    assert not planned(story, only(NODE), at).is_partial
    story.put(NODE, spec=nested(1, "10.42.0.0/24") + taint("node.kubernetes.io/unreachable"))
    assert planned(story, only(NODE), at).conflicts[0].parts == ("spec", "labels")
    rescue(story, only(NODE), at, replace=True)
    node = live(story, NODE)
    assert object_fields_at(node, 2, 5, 1) == [b"dedicated", b"node.kubernetes.io/unreachable"]
    assert object_fields_at(node, 2, 1) == [b"10.42.0.0/24"] and objects.labels_and_annotations(node) == {"role": "db"}


def test_a_claims_labels_come_back_on_its_live_volume_but_its_size_does_not(story):
    at = story.put(CLAIM, labels={"backup": "daily"}, spec=nested(2, "1Gi"))
    story.put(CLAIM, spec=nested(2, "1Gi") + nested(3, "disk"), finalizer="kubernetes.io/pvc-protection")
    assert not rescue(story, at=at, replace=True).is_partial
    assert (
        objects.bound_volume_name(live(story, CLAIM)) == "disk" and parse_object_metadata(live(story, CLAIM)).finalizers
    )
    story.put(CLAIM, spec=nested(2, "2Gi") + nested(3, "disk"))
    [conflict] = planned(story, at=at, replace=True).conflicts
    assert conflict.protected and "kubectl delete" not in "".join(conflict.steps)


@pytest.mark.parametrize(("then", "now"), [("Retain", "Delete"), ("Delete", "Retain")])
def test_a_reclaim_policy_is_put_back_only_to_retain_and_named_otherwise(story, then, now):
    at = story.put(VOLUME, spec=volume_spec(CLAIM, then))
    story.put(VOLUME, spec=volume_spec(CLAIM, now))
    plan = rescue(story, only(VOLUME), at, replace=True)
    assert not objects.is_erased_with_claim(live(story, VOLUME)) and plan.is_partial == (then == "Delete")


@pytest.mark.parametrize("now", ["Delete", "Retain"])
def test_putting_back_a_volumes_label_leaves_its_live_reclaim_policy(story, now):
    at = story.put(VOLUME, spec=volume_spec(CLAIM, "Delete"), labels={"backup": "daily"})
    story.put(VOLUME, spec=volume_spec(CLAIM, now))
    assert names(rescue(story, only(VOLUME), at, replace=True)) == [VOLUME]
    assert objects.is_erased_with_claim(live(story, VOLUME)) == (now == "Delete")


def test_a_replica_set_that_differs_is_named_only_if_it_was_asked_for_by_name(story):
    story.put(WEB)
    at = story.put("replicasets/shop/r", controller=WEB, spec=encode_number_field(1, 2))
    story.put("replicasets/shop/r", controller=WEB, spec=encode_number_field(1, 0))
    assert not planned(story, at=at, replace=True).is_partial
    named = planned(story, only("replicasets/shop/r"), at, replace=True)
    assert conflicts(named) == {"replicasets/shop/r": ("overwritten", True)}


@pytest.mark.parametrize("order", [(SECRET, WIDGET), (WIDGET, SECRET)])
def test_an_encrypted_secret_is_replaced_unless_a_resource_made_again_may_have_owned_it(story, order):
    for name in order:
        at = story.put(name, ENCRYPTED + b"old" if name == SECRET else None)
    story.delete(*order)
    story.put(WIDGET, uid="new/main")
    story.put(SECRET, ENCRYPTED + b"new")
    assert conflicts(planned(story, at=at)) == {SECRET: ("made-again", order[0] == WIDGET)}


@pytest.mark.parametrize("made_again", [False, True])
def test_an_encrypted_workload_is_replaced_only_while_it_has_its_old_uid(story, made_again):
    at = story.put(WEB, ENCRYPTED + b"old")
    story.delete(*[WEB] * made_again)
    story.put(WEB, ENCRYPTED + b"new")
    assert bool(planned(story, at=at, replace=True).writes) != made_again


def test_an_encrypted_secret_that_owns_a_live_object_is_not_replaced(story):
    at = story.put(SECRET, ENCRYPTED + b"old")
    story.delete(SECRET)
    story.put(SECRET, ENCRYPTED + b"new")
    story.put("configmaps/shop/c", replace_object_fields(stored("c"), (1, 13), [nested(1, "Secret") + nested(3, "db")]))
    assert conflicts(planned(story, at=at, replace=True)) == {SECRET: ("made-again", True)}


def test_the_token_of_a_service_account_that_was_made_again_stays_away(story):
    account = "serviceaccounts/shop/robot"
    story.put(account)
    marks = {"kubernetes.io/service-account.name": "robot", "kubernetes.io/service-account.uid": account}
    at = story.put(SECRET, labels=marks)
    story.delete(SECRET)
    assert names(planned(story, at=at)) == [SECRET]
    story.put(account, uid="new")
    assert left_out(planned(story, at=at)) == {"token": [SECRET]}


@pytest.mark.parametrize(
    ("installed", "replace", "written"),
    [((), False, [V1, V2]), ((V1,), False, []), ((V1,), True, [V1, V2]), ((V1, V2, V3), True, []), ((V3,), True, [])],
)
def test_the_records_of_a_release_come_back_only_if_no_newer_one_stays(story, installed, replace, written):
    record(story, V1, "superseded")
    at = record(story, V2, "deployed")
    story.delete(V1, V2)
    for name in installed:
        record(story, name, "deployed", uid="new", spec=b"other values")
    plan = planned(story, at=at, replace=replace)
    assert names(plan) == written and plan.is_partial != bool(written)
    assert bool(written) or "Helm release was installed or upgraded since" in screen(plan)


def test_an_old_record_does_not_come_back_without_the_current_one(story):
    record(story, V1, "superseded")
    at = record(story, V2, "deployed")
    story.delete(V1, V2)
    assert left_out(planned(story, only(V1), at)) == {"helm-release": [V1]}


def test_an_overwritten_record_is_not_made_deployed_beside_a_later_one(story):
    at = record(story, V1, "deployed")
    record(story, V2, "deployed")
    record(story, V1, "superseded")
    assert conflicts(planned(story, at=at, replace=True)) == {V1: ("overwritten", True)}


def delete_storage(story, order):
    story.put(VOLUME, spec=volume_spec(CLAIM, "Delete"))
    at = story.put(CLAIM, spec=nested(3, "disk"))
    for name in order:
        story.delete(name)
    return at


@pytest.mark.parametrize("requests", [(CLAIM, VOLUME, CLAIM), (VOLUME, CLAIM, VOLUME)])
@pytest.mark.parametrize("alone", [False, True])
def test_an_erased_volume_is_called_erased_by_every_command_in_any_order(story, requests, alone):
    at = delete_storage(story, (CLAIM, VOLUME))
    for name in requests:
        plan = rescue(story, only(name), at, without_dependencies=alone or name == VOLUME)
        assert plan.is_partial and f"{VOLUME} was erased" in screen(plan)


def test_a_namespace_brings_the_erased_volume_with_its_claim(story):
    at = delete_storage(story, (CLAIM, VOLUME))
    plan = planned(story, at=at)
    assert names(plan) == [VOLUME, CLAIM] and plan.retained == {key_of(VOLUME)}
    assert "will be Lost" in planned(story, at=at, without_dependencies=True).cautions[1]


def test_a_volume_that_went_while_its_claim_existed_is_not_called_erased(story):
    at = delete_storage(story, (VOLUME,))
    assert not rescue(story, EVERYTHING, at).is_partial and not planned(story, EVERYTHING, at).is_partial


def test_a_new_claim_is_not_swapped_for_an_erased_volume(story):
    at = delete_storage(story, (CLAIM, VOLUME))
    story.put(CLAIM, uid="new", spec=nested(3, "new"))
    plan = planned(story, EVERYTHING, at, replace=True)
    assert left_out(plan) == {"erased": [VOLUME]} and "was erased" in plan.conflicts[0].steps[0]


def test_a_definition_without_its_resources_says_to_repeat_the_first_command(story):
    story.put(WIDGETS)
    at = story.put(WIDGET)
    story.delete(WIDGET, WIDGETS)
    [caution] = planned(story, Wanted(object=ObjectName("crd", "", "widgets.lab.test")), at).cautions
    assert "Repeat the command" in caution and not planned(story, EVERYTHING, at).cautions


def late_cautions(story, at):
    options = UndeleteOptions(Wanted("shop"))
    return with_late_change_cautions(planned(story, at=at), OpenHistory(story.history), options).cautions


@pytest.mark.parametrize(("seconds", "is_late"), [(40, True), (3600, False)])
def test_a_change_shortly_before_the_deletion_is_named_with_the_moment_before_it(story, seconds, is_late):
    for name in (SECRET, WEB):
        story.put(name)
    good = story.tick(1000)
    for name in (SECRET, WEB):
        story.put(name, spec=nested(3, "laptop"))
    story.put(WEB, spec=nested(3, "laptop"), status=b"ready")
    at = story.tick(1000 + seconds)
    story.delete(SECRET, WEB)
    command = f"fleetrecover undelete --object {SECRET} --object {WEB} --at {good} --replace"
    assert [each.split("`")[1] for each in late_cautions(story, at)] == [command] * is_late
    assert not late_cautions(story, good)


def test_a_late_change_of_a_helm_release_also_advises_its_rollback(story):
    marks = {"meta.helm.sh/release-name": "web"}
    story.put(SECRET, labels=marks)
    at = story.put(SECRET, labels=marks, spec=b"wrong")
    story.delete(SECRET)
    assert "roll it back with Helm" in late_cautions(story, at)[0]


def test_each_late_change_gets_a_moment_at_which_its_object_had_the_content_before(story):
    first = story.put(SECRET)
    story.put(SECRET, spec=b"laptop")
    second = story.put("configmaps/shop/c")
    at = story.put("configmaps/shop/c", spec=b"laptop")
    story.delete(SECRET, "configmaps/shop/c")
    assert [each.split("--at ")[1].split()[0] for each in late_cautions(story, at)] == [str(first), str(second)]


@pytest.mark.parametrize(("replicas", "is_named"), [(5, False), (0, True)])
def test_scaling_before_the_deletion_is_named_only_if_it_left_no_replica(story, replicas, is_named):
    story.put(WEB, spec=encode_number_field(1, 2))
    at = story.put(WEB, spec=encode_number_field(1, replicas))
    story.delete(WEB)
    assert bool(late_cautions(story, at)) == is_named


def test_a_snapshot_is_advised_for_an_overwrite_as_of_the_moment(story):
    snapshot = Story()
    snapshot.put("namespaces/shop")
    snapshot.tick(1000)
    good = snapshot.put(SECRET, spec=b"old")
    renewed = snapshot.tick(1010)
    for cluster in (snapshot, story):
        cluster.put(SECRET, spec=b"new")
    options, keys = UndeleteOptions(Wanted("shop")), snapshot.history
    assert has_keys_missing_from_cluster(keys, options, story, at=good) and not has_keys_missing_from_cluster(
        keys, options, story
    )

    moments = (
        Moment(good),
        Moment(99),
        *(Moment(time=datetime.fromtimestamp(each, UTC)) for each in (900, 1011, 2000)),
    )
    assert [revision_in_snapshot(OpenHistory(keys), each) for each in moments] == [
        good,
        keys.last,
        None,
        renewed,
        keys.last,
    ]


def test_a_plan_has_each_label_once_and_encrypted_secrets_after_the_bindings(story):
    lost = [*(f"secrets/shop/s{number}" for number in range(16)), "rolebindings/shop/admin"]
    for name in lost:
        story.put(name, ENCRYPTED if name.startswith("secrets") else None)
    for name in "ab":
        at = story.put(f"configmaps/shop/{name}", spec=b"old")
    for name in "ab":
        story.put(f"configmaps/shop/{name}", spec=b"new")
    story.delete(*lost)
    lines = screen(planned(story, at=at, replace=True)).splitlines()
    binding, secrets = (line for line in lines if line.startswith("Access:"))
    assert lost[-1] in binding and all(name in secrets for name in lost[:-1])
    assert (
        sum(line.startswith("Replaces:") for line in lines) == 1
        and sum("differs in data" in line for line in lines) == 2
    )
