"""What `undelete` leaves because the API server would refuse it, what it keeps of a live object, and what it advises."""

import json

import pytest

from fleetrecover.etcd.protobuf import encode_number_field
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete.advice import with_created_objects_caution, with_replace_commands
from fleetrecover.flows.undelete.selection import UndeleteOptions
from fleetrecover.history.undelete.planner import Wanted
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.encoding import object_fields_at, replace_object_fields
from fleetrecover.util.moments import Moment
from tests.fakes.history import WIDGETS, Story, key_of, nested, stored
from tests.history.undelete.builders import (
    ENCRYPTED,
    EVERYTHING,
    NODE,
    SECRET,
    V1,
    V2,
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
)

FRONT, MAIN = "services/specs/shop/front", "widgets.lab.test/shop/main"
RULE = {"x-kubernetes-validations": [{"rule": "self >= oldSelf"}]}


@pytest.fixture
def story():
    made = Story()
    made.put("namespaces/shop")
    return made


def definition(*versions, schema=None, uid="crd"):
    listed = [
        {"name": name, "storage": name == versions[0], "schema": {"openAPIV3Schema": schema or {}}} for name in versions
    ]
    document = {"metadata": {"uid": uid}, "spec": {"versions": listed}, "status": {"storedVersions": [versions[0]]}}
    return json.dumps(document).encode()


def widget(version="v1", **spec):
    return json.dumps({"apiVersion": f"lab.test/{version}", "metadata": {"uid": "main"}, "spec": spec}).encode()


@pytest.mark.parametrize("resource", [widget("v1beta1"), ENCRYPTED])
@pytest.mark.parametrize(
    ("now", "is_written"), [(definition("v1"), False), (definition("v1", "v1beta1"), True), (ENCRYPTED, False)]
)
def test_a_resource_is_written_only_in_a_version_that_the_live_definition_has(story, resource, now, is_written):
    story.put(WIDGETS, definition("v1beta1"))
    at = story.put(WIDGET, resource)
    story.delete(WIDGET, WIDGETS)
    story.put(WIDGETS, now)
    plan = planned(story, at=at)
    assert left_out(plan) == ({} if is_written else {"version": [MAIN]}) and plan.is_partial != is_written


@pytest.mark.parametrize("old", [definition("v1beta1"), ENCRYPTED])
def test_a_resource_is_written_together_with_its_old_definition(story, old):
    story.put(WIDGETS, old)
    at = story.put(WIDGET, widget("v1beta1"))
    story.delete(WIDGET, WIDGETS)
    assert names(planned(story, EVERYTHING, at))[1:] == [MAIN]


@pytest.mark.parametrize("replace", [False, True])
def test_a_live_resource_gets_neither_a_dropped_version_nor_the_advice_to_replace_it(story, replace):
    story.put(WIDGETS, definition("v1beta1"))
    at = story.put(WIDGET, widget("v1beta1", size=1))
    story.put(WIDGETS, definition("v1"))
    story.put(WIDGET, widget("v1", size=2))
    plan = planned(story, at=at, replace=replace)
    assert not plan.writes and "no longer has the version v1beta1" in plan.conflicts[0].protected


@pytest.mark.parametrize(
    ("spec", "then", "now", "field"),
    [
        ({"properties": {"major": RULE}}, {"major": 15}, {"major": 16}, "spec.major"),
        ({"properties": {"major": RULE}}, {"major": 15, "backup": "on"}, {"major": 15}, ""),
        (RULE, {"backup": "on"}, {}, "spec"),
        ({"x-kubernetes-validations": [{"rule": "self.major > 0"}]}, {"major": 15}, {"major": 16}, ""),
        ({"additionalProperties": RULE}, {"hunter2": 1}, {"hunter2": 2}, "spec.*"),
        *(
            (
                {
                    "properties": {
                        "disks": {"x-kubernetes-list-map-keys": ["name"], "items": {"properties": {"gb": RULE}}}
                    }
                },
                {"disks": [{"name": "a", "gb": 1}, {"name": "b", "gb": 2}]},
                {"disks": [{"name": "b", "gb": size}, {"name": "a", "gb": 1}]},
                field,
            )
            for size, field in ((2, ""), (3, "spec.disks[].gb"))
        ),
    ],
)
def test_a_resource_is_left_if_a_field_under_a_transition_rule_would_change(story, spec, then, now, field):
    story.put(WIDGETS, definition("v1", schema={"properties": {"spec": spec}}))
    at = story.put(WIDGET, widget(**then))
    story.put(WIDGET, widget(**now))
    plan = planned(story, at=at, replace=True)
    assert [each.protected.rpartition(" ")[2] for each in plan.conflicts] == [field] * bool(field)
    assert bool(plan.writes) != bool(field) and "kubectl delete" not in screen(plan)


@pytest.mark.parametrize("schema", [RULE, {}])
def test_an_encrypted_resource_is_left_if_its_definition_has_any_transition_rule(story, schema):
    story.put(WIDGETS, definition("v1", schema=schema))
    at = story.put(WIDGET, ENCRYPTED + b"old")
    story.put(WIDGET, ENCRYPTED + b"new")
    assert bool(planned(story, at=at, replace=True).writes) != bool(schema)


def test_a_definition_is_replaced_only_by_name_and_records_its_storage_version(story):
    at = story.put(WIDGETS, definition("v1beta1", "v1"))
    story.put(WIDGETS, definition("v1", "v1beta1"))
    [conflict] = planned(story, EVERYTHING, at, replace=True).conflicts
    assert f"--object {objects.object_name_of(key_of(WIDGETS))} --at {at} --replace`" in conflict.steps[0]
    assert "can lose the fields" in screen(rescue(story, only(WIDGETS), at, replace=True))
    assert json.loads(live(story, WIDGETS))["status"]["storedVersions"] == ["v1", "v1beta1"]


@pytest.mark.parametrize(("name", "is_said"), [(SECRET, True), ("/app/key", False)])
def test_a_plan_that_replaces_an_object_says_that_the_api_server_checks_nothing(story, name, is_said):
    at = story.put(name, spec=b"old")
    story.put(name, spec=b"new")
    assert ("checks none" in screen(planned(story, Wanted(prefix=b"/"), at, replace=True))) == is_said


def service(address, *node_ports, chosen=(), kind="NodePort", managed=True, **meta):
    """Its ports are 80, 81 and so on. `chosen` are the fields that a client set."""
    ports = [
        nested(
            1,
            nested(1, f"p{number}") + nested(2, "TCP") + encode_number_field(3, number) + encode_number_field(5, port),
        )
        for number, port in enumerate(node_ports, 80)
    ]
    value = stored(address, spec=b"".join(ports) + nested(3, address) + nested(4, kind) + nested(18, address), **meta)
    owned = {"f:clusterIP": {}} if "address" in chosen else {}
    owned["f:ports"] = {'k:{"port":80,"protocol":"TCP"}': {"f:nodePort": {}} if "port" in chosen else {}}
    return replace_object_fields(value, (1, 17), [nested(7, 1, json.dumps({"f:spec": owned}))] * managed)


def made_again(story, old, new):
    at = story.put(FRONT, old)
    story.delete(FRONT)
    story.put(FRONT, new)
    return at


def test_a_service_made_again_with_other_assigned_addresses_counts_as_back(story):
    plan = planned(story, at=made_again(story, service("10.43.0.1", 30001), service("10.43.0.2", 30002)))
    assert not plan.is_partial and not plan.writes
    assert "Kept:       the live values of services/shop/front (address, node ports)" in screen(plan)


@pytest.mark.parametrize(("chosen", "ports"), [((), {"30003", "30004"}), (("port",), {"30001", "30004"})])
def test_replace_keeps_the_live_address_and_each_node_port_that_no_client_chose(story, chosen, ports):
    old = service("10.43.0.1", 30001, 30002, chosen=chosen, labels={"tier": "edge"})
    at = made_again(story, old, service("10.43.0.2", 30003, 30004))
    story.put("services/specs/pay/taker", service("10.43.0.1", 30002))
    assert not rescue(story, at=at, replace=True).is_partial
    now = live(story, FRONT)
    assert (objects.cluster_ips(now), objects.node_ports(now)) == ({"10.43.0.2"}, ports)
    assert objects.labels_and_annotations(now) == {"tier": "edge"} and not planned(story, at=at).is_partial


def test_no_node_port_is_written_twice(story):
    at = made_again(story, service("10.43.0.1", 30001, 30002, chosen=("port",)), service("10.43.0.2", 30003, 30001))
    rescue(story, at=at, replace=True)
    assert objects.node_ports(live(story, FRONT)) == {"30001", "30002"}


@pytest.mark.parametrize(
    "old", [service("10.43.0.1", chosen=("address",)), service("None"), service("10.43.0.1", managed=False)]
)
def test_an_address_that_a_client_may_have_chosen_keeps_its_steps_with_their_cost_first(story, old):
    at = made_again(story, old, service("10.43.0.2", kind="LoadBalancer"))
    delete, __ = planned(story, at=at, replace=True).conflicts[0].steps
    assert delete.index("optional") < delete.index("load balancer is released") < delete.index("kubectl delete")


@pytest.mark.parametrize("taker", ["pay/taker", "shop/restored"])
def test_no_deletion_is_advised_if_another_service_has_or_gets_the_old_node_port(story, taker):
    story.put(FRONT, service("10.43.0.1", 30001, chosen=("address", "port")))
    at = story.put(f"services/specs/{taker}", service("10.43.0.9", 30001))
    story.delete(FRONT, *["services/specs/shop/restored"] * taker.startswith("shop"))
    story.put(FRONT, service("10.43.0.2", 30002))
    [step] = planned(story, at=at, replace=True).conflicts[0].steps
    assert step.startswith("Do not delete it") and taker in step


@pytest.mark.parametrize("is_requested", [False, True])
def test_the_step_after_a_deletion_includes_what_the_earlier_version_needs_by_then(story, is_requested):
    story.put(SECRET)
    at = story.put(WEB, spec=nested(2, "old") + nested(3, 2, 2, 19, 3, 1, 1, "db"))
    story.delete(WEB, SECRET)
    story.put(WEB, uid="new", spec=nested(2, "new"))
    delete, back = planned(story, Wanted("shop") if is_requested else only(WEB), at).conflicts[0].steps
    assert "All its pods stop" in delete and (f"--include {SECRET}" in back) != is_requested


@pytest.mark.parametrize(("then", "now"), [(ENCRYPTED, None), (None, ENCRYPTED), (None, None)])
def test_a_replacement_is_watched_if_either_version_is_encrypted(story, then, now):
    at = story.put(SECRET, then, spec=b"old")
    story.put(SECRET, now, spec=b"new")
    plan = planned(story, at=at, replace=True)
    assert plan.replaces[key_of(SECRET)].is_encrypted == ("written whole" in screen(plan)) == bool(then or now)


def test_no_deletion_is_advised_for_an_encrypted_object(story):
    at = story.put(WEB, ENCRYPTED + b"old")
    story.delete(WEB)
    story.put(WEB, ENCRYPTED + b"new")
    plan = planned(story, at=at, replace=True)
    assert conflicts(plan) == {WEB: ("made-again", True)} and "kubectl delete" not in screen(plan)


@pytest.mark.parametrize(("now", "written"), [(6, 6), (2, 2), (0, 2)])
def test_replace_never_lowers_the_number_of_replicas(story, now, written):
    story.put(WIDGET, widget(replicas=2, image="right"))
    at = story.put(WEB, spec=encode_number_field(1, 2) + nested(3, "right"))
    story.put(WEB, spec=encode_number_field(1, now) + nested(3, "wrong"))
    story.put(WIDGET, widget(replicas=now, image="wrong"))
    plan = rescue(story, at=at, replace=True)
    assert object_fields_at(live(story, WEB), 2) == [encode_number_field(1, written) + nested(3, "right")]
    assert json.loads(live(story, WIDGET))["spec"] == {"replicas": written, "image": "right"}
    assert screen(plan).count("replicas: 6, not 2") == 2 * (now == 6) and not planned(story, at=at).is_partial


def test_putting_back_a_nodes_label_keeps_its_cordon(story):
    at = story.put(NODE, labels={"role": "db"}, spec=encode_number_field(4, 0))
    story.put(NODE, spec=encode_number_field(4, 1))
    plan = rescue(story, only(NODE), at, replace=True)
    assert plan.replaces[key_of(NODE)].parts == ("labels",) and "nodes/worker (cordon)" in screen(plan)
    assert object_fields_at(live(story, NODE), 2, 4) == [b"1"]


def advised(story, at, wanted=None):
    options = UndeleteOptions(wanted or Wanted("shop"))
    return with_replace_commands(planned(story, options.wanted, at), OpenHistory(story.history), options)


@pytest.mark.parametrize(("seconds", "objects"), [(40, [SECRET]), (3600, [WEB, SECRET])])
def test_replace_is_advised_by_name_and_not_for_a_version_set_shortly_before_its_deletion(story, seconds, objects):
    for name in (SECRET, WEB):
        story.put(name)
    story.tick(1000)
    story.put(WEB, spec=nested(3, "test image"))
    at = story.tick(1000 + seconds)
    story.delete(SECRET, WEB)
    for name in (SECRET, WEB):
        story.put(name, uid="new", spec=nested(3, "repaired"))
    text = screen(advised(story, at))
    assert f"`fleetrecover undelete --object {' --object '.join(objects)} --at {at} --replace`" in text
    assert "same command" not in text


def test_the_advice_names_the_records_that_come_back_only_with_a_replaced_one(story):
    record(story, V1, "superseded")
    at = record(story, V2, "deployed")
    story.delete(V1, V2)
    record(story, V1, "deployed", uid="new", spec=b"other values")
    assert advised(story, at).next_commands[0].arguments[1:5] == ("--object", V1, "--object", V2)


def test_a_namespace_is_not_advised_as_an_object_because_that_means_its_contents(story):
    at = story.put("namespaces/shop", labels={"team": "a"})
    story.put("namespaces/shop")
    plan = advised(story, at)
    assert not plan.next_commands and "Change a Namespace with kubectl" in screen(plan)


@pytest.mark.parametrize(("wanted", "is_said"), [(Wanted("shop"), True), (only(SECRET), False)])
def test_taking_a_namespace_back_to_a_moment_says_that_created_objects_stay(story, wanted, is_said):
    at = story.put(SECRET)
    story.put("networkpolicies/shop/deny-all")
    plan = with_created_objects_caution(planned(story, wanted, at), UndeleteOptions(wanted, Moment(at)))
    assert ("the accident created stay" in screen(plan)) == is_said
