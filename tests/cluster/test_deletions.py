"""Which deletions `history` lists, and the options that bring each back."""

from fleetrecover.cluster.deletions import deletions
from tests.fakes.history import Story


def listed(story, *narrowed):
    found = deletions(story.history, story.clock, *narrowed)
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
    assert deletions(story.history, story.clock)[0].began == began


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
    assert listed(story) == [(f"--namespace shop --at {before}", 2), ("--object configmaps/shop/old", 1)]


def test_an_earlier_deletion_of_the_same_object_needs_its_revision():
    story = shop()
    first = story.delete("secrets/shop/db")
    for _ in range(30):
        story.put("secrets/shop/db")
    story.delete("secrets/shop/db")
    assert listed(story) == [("--object secrets/shop/db", 1), (f"--object secrets/shop/db --at {first - 1}", 1)]


def test_plain_keys_come_back_by_the_prefix_that_they_share_and_that_can_be_typed():
    story = shop()
    for name in ("/app/a\0" + "1", "/app/a\0" + "2"):
        story.put(name, b"x")
    at = story.delete("/app/a\0" + "1", "/app/a\0" + "2") - 1
    story.delete("secrets/shop/db")
    assert listed(story, "", b"/app/") == [(f"--prefix /app/a --at {at}", 2)]
    assert listed(story, "shop") == [("--object secrets/shop/db", 1)]


def test_a_time_means_the_last_revision_known_to_be_before_it_even_beside_a_fast_clock():
    story = Story()
    first = story.tick(100)
    story.put("/a", b"")
    story.tick(130)  # a node whose clock is ahead
    story.tick(104)
    assert [story.clock.before(moment) for moment in (100, 101, 110)] == [None, first, first]
    assert story.clock.time_of(first + 1) == 100
