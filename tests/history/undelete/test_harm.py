"""Neither a step that `history` or `undelete` advises, nor a write of `undelete`, loses more than the accident has."""

import pytest

from fleetrecover.errors import Refused
from fleetrecover.flows.history import OpenHistory
from fleetrecover.history.terminating import format_retain_volumes_command, list_terminating_objects
from fleetrecover.history.undelete.planner import Wanted, format_key_name, plan_undelete
from fleetrecover.kubernetes.objects import ObjectName
from fleetrecover.report.history import history_document, print_history
from tests.fakes.history import Story, nested, printed

CLAIM, VOLUME = "persistentvolumeclaims/shop/data-0", "persistentvolumes/disk-0"
WIDGET, PROVISIONER = "lab.test/widgets/shop/main", "deployments/storage/provisioner"
BOUND = nested(1, "Bound")


class Shop(Story):
    """The namespace of a database with three claims, and that of their provisioner."""

    def __init__(self, policy="Delete"):
        super().__init__()
        self.policy = policy
        for name in ("namespaces/shop", "namespaces/storage", PROVISIONER, "configmaps/storage/notes"):
            self.put(name)
        for number in range(3):
            self.volume(number)
            self.claim(number)
        self.before = self.history.last

    def volume(self, number=0, phase="Bound", **meta):
        claim = nested(2, "shop") + nested(3, f"data-{number}") + nested(4, f"claim-{number}")
        spec = nested(4, claim) + nested(5, self.policy)
        return self.put(f"persistentvolumes/disk-{number}", spec=spec, status=nested(1, phase), **meta)

    def claim(self, number=0, **meta):
        name, spec = f"persistentvolumeclaims/shop/data-{number}", nested(3, f"disk-{number}")
        return self.put(name, uid=f"claim-{number}", spec=spec, status=BOUND, **meta)

    def lose_claim(self, phase="Released"):
        self.delete(CLAIM)
        return self.volume(phase=phase)

    def plan(self, wanted, at=None):
        return plan_undelete(self.history, wanted, at or self.before, self, lambda value: "")

    def screen(self):
        opened = OpenHistory(self.history, "nightly", "etcd1", replayed=True)
        text = printed(print_history, "prod", opened, [], verbose=False, begun=list_terminating_objects(self.history))
        return " ".join(text.split())


@pytest.mark.parametrize("is_in_reach", [True, False])
def test_a_terminating_volume_is_let_go_only_if_the_history_has_it_from_before(is_in_reach):
    shop = Shop()
    began = shop.volume(terminating=True)
    shop.history.first = began - 1 if is_in_reach else began
    screen = shop.screen()
    assert format_retain_volumes_command(["disk-0"]) in screen
    assert ("finalizers" in screen) == is_in_reach
    assert ("prints the command that brings it back" in screen) == is_in_reach
    assert ("could not bring it back" in screen) != is_in_reach
    document = history_document(
        "prod", OpenHistory(shop.history, "nightly"), [], list_terminating_objects(shop.history)
    )
    assert bool(document["cautions"]) != is_in_reach


@pytest.mark.parametrize("is_in_reach", [True, False])
def test_a_namespace_gets_the_step_for_a_finalizer_only_if_the_held_object_can_come_back(is_in_reach):
    shop = Shop("Retain")
    shop.put(WIDGET, finalizer="lab.test/cleanup")
    began = shop.put(WIDGET, finalizer="lab.test/cleanup", terminating=True)
    shop.history.first = began - 1 if is_in_reach else began
    shop.put("namespaces/shop", terminating=True)
    [row] = list_terminating_objects(shop.history)
    assert any("finalizers" in step for step in row.steps) == is_in_reach
    assert ("widgets.lab.test/shop/main" in row.caution) != is_in_reach


def test_a_namespace_whose_deletion_began_before_the_history_gets_no_step_for_a_finalizer():
    shop = Shop("Retain")
    shop.put(WIDGET, finalizer="lab.test/cleanup")
    shop.history.first = shop.put("namespaces/shop", terminating=True)
    shop.put(WIDGET, finalizer="lab.test/cleanup", terminating=True)
    [row] = list_terminating_objects(shop.history)
    assert not row.steps and "namespaces/shop began before" in row.caution


def test_the_step_for_a_finalizer_names_its_cost_before_its_command():
    shop = Shop()
    shop.put(WIDGET, finalizer="lab.test/cleanup")
    shop.put(WIDGET, finalizer="lab.test/cleanup", terminating=True)
    [(step,)] = (row.steps for row in list_terminating_objects(shop.history))
    cost, command = step.split("`kubectl patch")
    assert "all that it owns" in cost and "pods are down" in cost and "finalizers" in command


@pytest.mark.parametrize(("policy", "volumes"), [("Delete", ["disk-0", "disk-1", "disk-2"]), ("Retain", [])])
def test_the_only_step_for_a_mounted_claim_keeps_every_volume_that_scaling_could_erase(policy, volumes):
    shop = Shop(policy)
    shop.put("pods/shop/db-0", spec=nested(1, 2, 10, 1, "data-0"))
    shop.claim(terminating=True)
    [row] = list_terminating_objects(shop.history)
    assert row.waits_for == ("pods/shop/db-0",)
    assert [step.split("`")[1] for step in row.steps] == ([format_retain_volumes_command(volumes)] if volumes else [])


def test_the_steps_that_swap_a_claim_keep_the_volumes_of_the_other_replicas_too():
    shop = Shop()
    shop.lose_claim()
    shop.put(CLAIM, uid="new", spec=nested(3, "new"), status=BOUND)
    [conflict] = shop.plan(Wanted("shop")).conflicts
    assert format_retain_volumes_command(["disk-0", "new", "disk-1", "disk-2"]) in conflict.steps[0]


def test_a_claim_is_not_swapped_if_encryption_hides_the_other_volumes():
    shop = Shop()
    shop.lose_claim()
    shop.put(CLAIM, uid="new", spec=nested(3, "new"), status=BOUND)
    shop.put("persistentvolumes/disk-1", b"k8s:enc:aescbc:v1:one:")
    [conflict] = shop.plan(Wanted("shop")).conflicts
    assert conflict.steps == ("Edit it by hand. Deleting it can destroy data.",)


def test_a_pod_that_was_made_again_gets_no_steps_that_delete_it():
    shop = Shop()
    at = shop.put("pods/shop/tool", spec=nested(10, "node-1") + nested(1, 1, "kube-api-access-a"))
    shop.delete("pods/shop/tool")
    shop.put("pods/shop/tool", uid="new", spec=nested(10, "node-2") + nested(1, 1, "kube-api-access-b"))
    [conflict] = shop.plan(Wanted("shop"), at).conflicts
    assert conflict.protected and not conflict.steps


@pytest.mark.parametrize("phase", ["Released", "Failed"])
@pytest.mark.parametrize("namespace", ["shop", "storage"])
def test_undelete_refuses_a_claim_or_a_workload_until_the_released_volume_is_retained(namespace, phase):
    shop = Shop()
    shop.delete(PROVISIONER)
    shop.lose_claim(phase)
    with pytest.raises(Refused, match="volume disk-0 has lost its claim") as refused:
        shop.plan(Wanted(namespace))
    assert refused.value.hint.endswith(f"`{format_retain_volumes_command(['disk-0'])}`")
    shop.policy = "Retain"
    shop.volume(phase=phase)
    plan = shop.plan(Wanted(namespace))
    assert plan.writes and not plan.is_partial


def test_a_claim_whose_volume_is_still_bound_comes_back_without_a_warning():
    shop = Shop()
    shop.lose_claim("Bound")
    plan = shop.plan(Wanted("shop"))
    assert [format_key_name(each.key) for each in plan.writes] == [CLAIM] and not plan.cautions


def test_a_claim_whose_volume_is_gone_comes_back_with_a_warning():
    shop = Shop()
    shop.lose_claim()
    shop.delete(VOLUME)
    plan = shop.plan(Wanted("shop"))
    assert {format_key_name(each.key) for each in plan.writes} == {CLAIM, VOLUME} and plan.lacks_data


def test_a_released_volume_does_not_hold_up_what_had_no_part_in_its_wait():
    shop = Shop()
    released = shop.lose_claim()
    shop.delete(PROVISIONER, "configmaps/storage/notes")
    assert shop.plan(Wanted(object=ObjectName("configmaps", "storage", "notes"))).writes
    assert shop.plan(Wanted("storage"), released).writes
