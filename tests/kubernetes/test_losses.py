"""Keys as Kubernetes objects, and their summary."""

import pytest

from fleetrecover import bounds
from fleetrecover.kubernetes.losses import OTHER, Effect, Losses, classify_key, summarize_losses
from fleetrecover.report.losses import loss_rows_for_prompt


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (b"/registry/deployments/shop/web", ("deployments", "shop", "", "web")),
        (b"/registry/clusterroles/system:node", ("clusterroles", "", "", "system:node")),
        (b"/registry/minions/node1", ("nodes", "", "", "node1")),
        (b"/registry/services/specs/shop/web", ("services", "shop", "", "web")),
        (b"/registry/services/endpoints/shop/web", ("endpoints", "shop", "", "web")),
        (b"/registry/lab.test/gadgets/one", ("gadgets.lab.test", "", "", "one")),
        (b"/calico/ipam/v2", ("keys", "", "/calico/", "/calico/ipam/v2")),
        (b"plain\xff", ("keys", "", "", "plain\\xff")),
    ],
)
def test_a_key_is_named_as_kubectl_names_it(key, expected):
    group, name = classify_key(key, Effect.REMOVED)
    assert (group.kind, group.namespace, group.prefix, name) == expected


@pytest.mark.parametrize(
    "key",
    [
        b"compact_rev_key",
        b"/registry/leases/kube-node-lease/node1",
        b"/registry/events/shop/web.1",
        b"/registry/masterleases/10.0.0.1",
        b"/registry/services/endpoints/kube-system/kube-scheduler",
    ],
)
def test_heartbeats_are_only_counted(key):
    losses = summarize_losses("etcd1", "etcd3", [(key, Effect.REVERTED)])
    assert (losses.counts, losses.heartbeats) == ({}, 1)
    assert loss_rows_for_prompt(losses) == [("Objects", "none lost, apart from heartbeats")]


def test_the_summary_names_what_people_created_before_what_controllers_did():
    keys = [f"pods/shop/web-{n}" for n in range(9)] + [f"deployments/shop/d{n}" for n in range(3)]
    keys += ["secrets/shop/key", "namespaces/shop", "ingress/edge/www"]
    losses = summarize_losses("etcd1", "etcd3", [(f"/registry/{key}".encode(), Effect.REMOVED) for key in keys])
    assert loss_rows_for_prompt(losses) == [
        ("Removed", "1 namespace; 1 secret, 3 deployments in shop; 1 ingress in edge; 9 more objects (-v lists them)")
    ]


def test_names_and_groups_are_bounded_but_every_object_is_counted(monkeypatch):
    monkeypatch.setattr(bounds, "LOSS_NAMES", 3)
    monkeypatch.setattr(bounds, "LOSS_GROUPS", 5)
    losses = summarize_losses("a", "b", ((f"/registry/pods/n{n}/p".encode(), Effect.REMOVED) for n in range(100)))
    assert sum(map(len, losses.names.values())) == 3
    assert (len(losses.counts), sum(losses.counts.values())) == (6, 100)
    assert [count for group, count in losses.counts.items() if group.kind == OTHER] == [95]


def test_a_list_that_could_not_be_made_is_unknown_and_not_empty():
    assert loss_rows_for_prompt(Losses("a", "b", problem="etcd1: no route")) == [
        ("Objects", "unknown: etcd1: no route")
    ]
