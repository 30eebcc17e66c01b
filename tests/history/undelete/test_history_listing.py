"""What `history` shows, and when it prints a command."""

from datetime import UTC, datetime

import pytest

from fleetrecover.errors import Refused
from fleetrecover.etcd.protobuf import encode_number_field
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete.selection import UndeleteOptions, has_keys_missing_from_cluster
from fleetrecover.history.deletions import Scope, list_deletions_in_scope
from fleetrecover.history.undelete.planner import Wanted, format_key_name, plan_undelete
from fleetrecover.kubernetes.objects import pod_ordinals
from fleetrecover.util.moments import Moment
from tests.fakes.history import COMPLETE, Story, nested
from tests.history.undelete.builders import Cluster

CLAIM, VOLUME = "persistentvolumeclaims/shop/data-db-0", "persistentvolumes/disk"
WIDGET = "lab.test/widgets/shop/main"


def test_two_unrelated_deletions_offer_no_command_and_ask_for_a_choice():
    cluster = Cluster("secrets/shop/old", "deployments/mail/web")
    cluster.later("secrets/shop/old")
    cluster.later("deployments/mail/web")
    assert cluster.offer() is None and "--deletion REVISION" in cluster.screen()
    assert "snapshot restore nightly --at" in cluster.screen()
    cluster.put("secrets/shop/old")
    assert cluster.offer() == "--object deployments/mail/web"


def test_a_deletion_that_was_reversed_does_not_compete_with_a_later_one_of_the_same_object():
    cluster = Cluster("deployments/shop/web")
    cluster.later("deployments/shop/web")
    cluster.put("deployments/shop/web")
    cluster.later("deployments/shop/web")
    assert cluster.offer() == "--object deployments/shop/web" and "was deleted again" in cluster.screen()
    cluster.put("deployments/shop/web", uid="another")
    cluster.later("deployments/shop/web")
    assert cluster.offer() is None


def test_a_cluster_role_binding_deleted_at_the_same_time_is_listed_but_not_offered():
    cluster = Cluster("clusterrolebindings/contractor", "deployments/shop/web")
    row = cluster.later("clusterrolebindings/contractor", "deployments/shop/web")
    assert cluster.offer() is None and "shop: clusterrolebindings/contractor, deploy/web" in cluster.screen()
    assert cluster.offer("shop") == f"--deletion {row} --namespace shop"


def test_deletions_that_the_latest_depends_on_are_offered_with_it_even_under_a_namespace_filter():
    cluster = Cluster()
    cluster.put(VOLUME, spec=nested(5, "Retain"))
    cluster.put(CLAIM, spec=nested(3, "disk"))
    cluster.put("statefulsets/shop/db", spec=encode_number_field(1, 1) + nested(4, 1, 1, "data"))
    volume, claim, workload = map(cluster.later, (VOLUME, CLAIM, "statefulsets/shop/db"))
    assert cluster.offer() == f"--deletion {volume} --deletion {claim} --deletion {workload}"
    assert cluster.offer("shop") == f"--deletion {claim} --deletion {workload} --namespace shop --include {VOLUME}"


def test_an_older_deletion_that_depends_on_the_latest_is_not_offered_with_it():
    cluster = Cluster("secrets/shop/db")
    cluster.put("deployments/shop/retired", spec=nested(3, 2, 1, 2, 6, 1, "db"))
    cluster.later("deployments/shop/retired")
    secret = cluster.later("secrets/shop/db")
    assert cluster.offer() is None and f"needs the row of revision {secret}" in cluster.screen()


@pytest.mark.parametrize("name", ["crd.lab.test/ipamhandles/pod-network.{}", "namespaces/ci-{}"])
def test_recurring_deletions_are_listed_in_one_line_and_not_offered(name):
    cluster = Cluster("deployments/shop/web")
    for number in range(30):
        cluster.put(name.format(number))
        cluster.later(name.format(number), *["deployments/shop/web"] * (number == 2))
    assert cluster.offer() == "--object deployments/shop/web"
    assert cluster.screen().count("revision") == 4 and "recurring, the latest of 30" in cluster.screen()


def test_consecutive_deletions_are_not_recurring_and_hide_no_other_kind():
    names = [f"configmaps/shop/part-{number}" for number in range(15)]
    cluster = Cluster("secrets/shop/db", *names)
    for name in ("secrets/shop/db", *names):
        cluster.later(name)
    screen = cluster.screen()
    assert "recurring" not in screen and "shop: secrets/db" in screen and "6 more deletions are hidden" in screen


def test_deleting_an_owned_object_is_routine_once_it_is_replaced_except_for_secrets_and_claims():
    cluster = Cluster(WIDGET)
    owned = ("statefulsets/shop/db", "secrets/shop/ca", "configmaps/shop/settings")
    for name in owned:
        cluster.put(name, controller=WIDGET)
    cluster.put(CLAIM, controller=owned[0])
    cluster.put("jobs/shop/report", controller=WIDGET, status=COMPLETE)
    cluster.later(*owned, CLAIM, "jobs/shop/report")
    [row] = list_deletions_in_scope(cluster.history, cluster.clock, Scope())
    assert set(map(format_key_name, row.keys)) == {*owned, CLAIM}
    for name in owned:
        cluster.put(name, uid="new", controller=WIDGET, spec=b"generated")
    [row] = list_deletions_in_scope(cluster.history, cluster.clock, Scope())
    assert set(map(format_key_name, row.keys)) == {"secrets/shop/ca", CLAIM}


def test_the_api_servers_own_service_is_neither_a_deletion_nor_a_conflict():
    cluster = Cluster("services/specs/default/kubernetes")
    at = cluster.later("services/specs/default/kubernetes")
    cluster.put("services/specs/default/kubernetes", uid="new")
    assert "No deletions from revision 1 to revision" in cluster.screen()
    assert not plan_undelete(cluster.history, Wanted("default"), at, cluster, lambda value: "").is_partial


def test_a_resource_held_by_a_finalizer_is_listed_with_the_patch_that_frees_it():
    cluster = Cluster(WIDGET)
    cluster.put(WIDGET, terminating=True, finalizer="lab.test/cleanup")
    assert "kubectl patch -n shop widgets.lab.test main" in cluster.screen() and "No deletions" not in cluster.screen()


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_helm_release_of_a_pending_upgrade_is_not_restored(encrypted):
    cluster, (v1, v2) = Cluster(), (f"secrets/shop/sh.helm.release.v1.web.v{number}" for number in (1, 2))

    def write(name, state):
        return cluster.put(name, b"k8s:enc:aescbc:v1:k:" if encrypted else None, labels={"status": state})

    write(v1, "pending-install")
    write(v1, "deployed")
    at = write(v2, "pending-upgrade")
    write(v2, "deployed")
    cluster.delete_namespace("shop", v1, v2)
    plan = plan_undelete(cluster.history, Wanted("shop"), at, cluster, lambda value: "")
    assert [format_key_name(each.key) for each in plan.writes] == ["namespaces/shop", v1] and not plan.is_partial


@pytest.mark.parametrize("start", [0, 5])
def test_replace_removes_no_replica_of_a_statefulset_that_would_delete_its_claims(start):
    cluster, policy = Cluster(), nested(10, 2, "Delete")
    at = cluster.put("statefulsets/shop/db", spec=encode_number_field(1, 1) + policy)
    cluster.put(
        "statefulsets/shop/db", spec=encode_number_field(1, 3) + policy + nested(11, encode_number_field(1, start))
    )
    plan = plan_undelete(cluster.history, Wanted("shop"), at, cluster, lambda value: "", replace=True)
    if start:
        assert not plan.writes and plan.conflicts[0].protected
    else:
        [write] = plan.writes
        assert pod_ordinals(plan.value_to_write(cluster.history, write, cluster.history.value_at(write.key))) == range(
            3
        )


def test_a_printed_time_resolves_to_its_revision_and_an_ambiguous_time_is_refused():
    cluster = Cluster("secrets/shop/db")
    cluster.later()
    before = cluster.put("configmaps/shop/last-second")
    cluster.delete("secrets/shop/db")
    moment = Moment(time=datetime.fromtimestamp(cluster.clock.whole_second_for_revision(before), UTC))
    assert OpenHistory(cluster.history).revision_at(moment, "") == before
    cluster.put("secrets/shop/brief")
    cluster.delete("secrets/shop/brief")
    with pytest.raises(Refused, match="several rows"):
        OpenHistory(cluster.history).revision_at(moment, "")


def test_the_printed_time_of_a_terminating_object_resolves_to_its_revision():
    cluster = Cluster(CLAIM)
    cluster.later()
    before = cluster.put("configmaps/shop/last-second")
    cluster.put(CLAIM, terminating=True)
    moment = Moment(time=datetime.fromtimestamp(cluster.clock.whole_second_for_revision(before), UTC))
    assert OpenHistory(cluster.history).revision_at(moment, "") == before


def test_a_snapshot_is_advised_only_if_it_has_the_lost_keys():
    options, now = UndeleteOptions(Wanted("shop")), Story()
    before, during = Cluster("secrets/shop/db"), Cluster("secrets/shop/db")
    during.put("namespaces/shop", terminating=True)
    assert [has_keys_missing_from_cluster(each.history, options, now) for each in (before, during, now)] == [
        True,
        False,
        False,
    ]
