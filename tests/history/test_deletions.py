"""Which deletions `history` lists, and the options that bring each back."""

import pytest

from fleetrecover.history.deletions import list_deletions
from tests.fakes.history import COMPLETE, TTL, WIDGETS, Story, key_of


def listed(story, *narrowed):
    found = list_deletions(story.history, story.clock, *narrowed)
    return [(" ".join(each.undelete), sum(each.objects.counts.values())) for each in found]


def shop():
    story = Story()
    for name in ("namespaces/shop", "secrets/shop/db", "configmaps/shop/old", "deployments/shop/web"):
        story.put(name)
    story.put("pods/shop/web-1", controller="deployments/shop/web")
    return story


def test_a_namespace_is_one_deletion_and_an_earlier_object_is_another():
    story = shop()
    story.delete("configmaps/shop/old")
    began = story.delete_namespace("shop", "secrets/shop/db", "deployments/shop/web", "pods/shop/web-1")
    assert listed(story) == [("--namespace shop", 4), ("--object configmaps/shop/old", 1)]
    assert list_deletions(story.history, story.clock)[0].began == began


def test_leases_events_expired_keys_and_replaced_pods_are_left_out():
    story = shop()
    story.put("events/shop/e")
    story.put("/locks/a", b"", lease=7)
    story.delete("pods/shop/web-1", "events/shop/e", "/locks/a")
    assert listed(story) == []


def test_a_burst_ends_after_a_pause_on_the_clock():
    story = shop()
    story.tick(100)
    story.delete("configmaps/shop/old")
    before = story.tick(160)
    story.delete("secrets/shop/db")
    story.tick(162)
    story.delete("deployments/shop/web")
    assert listed(story) == [(f"--deletion {before}", 2), ("--object configmaps/shop/old", 1)]


def test_an_earlier_deletion_of_the_same_object_needs_its_revision():
    story = shop()
    first = story.delete("secrets/shop/db")
    for _ in range(30):
        story.put("secrets/shop/db")
    story.delete("secrets/shop/db")
    assert listed(story) == [("--object secrets/shop/db", 1), (f"--object secrets/shop/db --at {first - 1}", 1)]


def test_plain_keys_are_undeleted_by_their_printable_common_prefix():
    story = shop()
    for name in ("/app/a\0" + "1", "/app/a\0" + "2"):
        story.put(name, b"x")
    at = story.delete("/app/a\0" + "1", "/app/a\0" + "2") - 1
    story.delete("secrets/shop/db")
    assert listed(story, "", b"/app/") == [(f"--prefix /app/a --at {at}", 2)]
    assert listed(story, "shop") == [("--object secrets/shop/db", 1)]


def test_a_time_maps_to_the_last_revision_before_it_even_with_a_fast_clock():
    story = Story()
    first = story.tick(100)
    story.put("/a", b"")
    story.tick(130)  # a node whose clock is ahead
    story.tick(104)
    assert [story.clock.last_revision_before(moment) for moment in (100, 101, 110)] == [None, first, first]
    assert story.clock.time_of_revision(first + 1) == 100


def rows(story):
    return [each.keys for each in list_deletions(story.history, story.clock)]


def keys(*names):
    return set(map(key_of, names))


def test_a_prune_is_one_row_across_namespaces_and_a_slow_tick_of_the_clock():
    story = shop()
    pruned = ("secrets/shop/db", "secrets/mail/db", "clusterroles/web")
    for name in pruned:
        story.put(name)
    before = story.tick(100)
    story.delete(pruned[0])
    story.put("configmaps/ci/lock")
    story.delete("configmaps/ci/lock")
    story.tick(110)
    for name in pruned[1:]:
        story.delete(name)
    assert rows(story) == [keys("configmaps/ci/lock"), keys(*pruned)]
    assert listed(story, "mail") == [(f"--deletion {before}", 3)]
    assert story.clock.last_revision_before(story.clock.whole_second_for_revision(before)) == before


def test_a_deleted_crd_groups_its_resources_and_their_dependents_however_late():
    story = shop()
    lost = (WIDGETS, "lab.test/widgets/shop/w", "secrets/shop/tls")
    story.put(lost[0])
    story.put(lost[1])
    story.put(lost[2], controller=lost[1])
    story.tick(100)
    story.put(WIDGETS, terminating=True)
    for seconds, name in ((200, lost[1]), (300, "configmaps/shop/old"), (400, WIDGETS), (500, lost[2])):
        story.tick(seconds)
        story.delete(name)
    assert rows(story) == [keys("configmaps/shop/old"), keys(*lost)]


def test_a_pod_deletion_is_not_listed_after_its_owner_was_recreated():
    story = shop()
    story.delete("deployments/shop/web")
    story.put("deployments/shop/web")
    story.delete("pods/shop/web-1")
    assert rows(story) == [keys("deployments/shop/web")]


def test_a_job_that_expires_during_an_accident_is_no_part_of_it():
    story = shop()
    story.put("jobs/shop/j", spec=TTL)
    story.put("pods/shop/j-1", controller="jobs/shop/j")
    story.delete("secrets/shop/db")
    story.put("jobs/shop/j", spec=TTL, status=COMPLETE)
    story.delete("jobs/shop/j")
    story.delete("pods/shop/j-1")
    assert rows(story) == [keys("secrets/shop/db")]


@pytest.mark.parametrize("encrypted", [False, True])
def test_an_uninstall_begins_at_helms_record_and_leaves_pruned_records_out(encrypted):
    story = shop()
    v1, v2, v3 = (f"secrets/shop/sh.helm.release.v1.web.v{number}" for number in (8, 9, 10))

    def write(name, *states):
        for state in states:
            story.put(name, b"k8s:enc:aescbc:v1:k:" if encrypted else None, labels={"status": state})

    story.put("clusterroles/web", labels={"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"})
    story.tick(100)
    write(v1, "pending", "deployed", "superseded")
    write(v2, "pending", "deployed")
    story.delete(v1)
    write(v3, "pending", "deployed")
    write(v2, "superseded")
    assert rows(story) == []
    before = story.history.last
    write(v3, "uninstalling")
    for seconds, name in ((160, "clusterroles/web"), (220, v2), (222, v3)):  # hooks and --wait take their time
        story.tick(seconds)
        story.delete(name)
    assert rows(story) == [keys("clusterroles/web", v2, v3)] and listed(story) == [(f"--deletion {before}", 3)]


def test_a_prefix_is_not_offered_if_it_would_revive_a_later_deletion():
    story = Story()
    for name in "abc":
        before = story.put(f"/app/{name}", b"x")
    story.delete("/app/a", "/app/c")
    assert listed(story) == [(f"--deletion {before}", 2)]


@pytest.mark.parametrize("uid", [None, "another"])
def test_a_row_distinguishes_a_restored_object_from_a_recreated_one(uid):
    story = shop()
    story.delete("secrets/shop/db")
    story.put("secrets/shop/db", uid=uid)
    story.put("secrets/shop/db", uid=uid, spec=b"edited")
    [row] = list_deletions(story.history, story.clock)
    assert row.exists and row.made_again == bool(uid)
