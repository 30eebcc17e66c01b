"""The last check of `undelete`, and the guard of `--replace`."""

from types import SimpleNamespace

import pytest

from fleetrecover.apply.undelete import KeyWriter, await_claims_and_list_unbound, find_vanished_and_changed_keys
from fleetrecover.etcd.protobuf import encode_bytes_field
from fleetrecover.history.undelete.planner import Wanted, format_key_name, plan_undelete
from fleetrecover.shell import history as commands
from tests.fakes.history import Story, key_of

BOUND = encode_bytes_field(1, b"Bound")
TOKEN = "secrets/shop/robot"


def test_every_object_that_is_not_back_is_named_but_no_replaced_pod():
    story = Story()
    for name in ("gone", "going", "other", "overtaken", "same", "updated"):
        story.put(f"secrets/shop/{name}")
    story.put("pods/shop/p", controller="r")
    writes = list(story.history.keys_with_prefix(b""))
    story.delete("secrets/shop/gone", "pods/shop/p")
    story.put("secrets/shop/going", terminating=True)
    story.put("secrets/shop/other", uid="new")
    story.put("secrets/shop/overtaken", uid="new", spec=b"generated")
    story.put("secrets/shop/same", uid="new")
    story.put("secrets/shop/updated", spec=b"by its operator")
    written = {each.key for each in writes} - {key_of("secrets/shop/overtaken"), key_of("secrets/shop/same")}
    vanished, [overtaken, updated] = find_vanished_and_changed_keys(story, story.history, writes, written)
    assert list(map(format_key_name, vanished)) == ["secrets/shop/going", "secrets/shop/gone", "secrets/shop/other"]
    assert (format_key_name(overtaken.earlier.key), overtaken.protected) == ("secrets/shop/overtaken", "")
    assert updated.parts == ("data",) and "after it was written" in updated.protected


def test_a_new_status_or_heartbeat_after_the_write_is_no_difference():
    story = Story()
    story.put("deployments/shop/web")
    story.put("statefulsets/shop/db", b"k8s:enc:aescbc:v1:one:a")
    story.tick(100)
    writes = list(story.history.keys_with_prefix(b""))
    story.put("deployments/shop/web", status=b"ready")
    story.put("statefulsets/shop/db", b"k8s:enc:aescbc:v1:one:b")
    story.tick(102)
    assert find_vanished_and_changed_keys(story, story.history, writes, {each.key for each in writes}) == ([], [])


def test_a_claim_counts_once_its_old_volume_is_bound_to_it():
    story = Story()
    for name in ("gone", "slow", "taken"):
        story.put(
            f"persistentvolumeclaims/shop/{name}", uid=name, spec=encode_bytes_field(3, name.encode()), status=BOUND
        )
    writes, waits = list(story.history.keys_with_prefix(b"")), []

    def volume(name, claim, status):
        return story.put(
            f"persistentvolumes/{name}", spec=encode_bytes_field(4, encode_bytes_field(4, claim)), status=status
        )

    volume("taken", b"another", BOUND)
    volume("slow", b"slow", encode_bytes_field(1, b"Released"))
    unbound = await_claims_and_list_unbound(
        story, story.history, writes, lambda __: waits.append(volume("slow", b"slow", BOUND))
    )
    assert [key.rpartition(b"/")[2] for key in unbound] == [b"gone", b"taken"] and len(waits) == 1


def test_an_object_that_changed_after_the_list_is_not_replaced():
    story = Story()
    at = story.put("secrets/shop/db", spec=b"first")
    story.put("secrets/shop/db", spec=b"listed")
    plan = plan_undelete(story.history, Wanted("shop"), at, story, lambda __: "", replace=True)
    story.put("secrets/shop/db", spec=b"later")
    writer = KeyWriter(None, story, "run", story.history)  # without a driver, any write fails
    writer.write_planned_keys(plan)
    assert plan.replaces and not writer.replaced


class StoryWriter(KeyWriter):
    """Its transactions go to a story, and each succeeds."""

    def _commit_transaction(self, transaction):
        for key, value in self.driver.sent.pop():
            self.member.put(key.decode(), value)
        return True


@pytest.fixture
def replaced(monkeypatch):
    """A story in which an encrypted Secret was just replaced, and the writer that did so."""
    story, driver = Story(), SimpleNamespace(sent=[], journal=SimpleNamespace(write=lambda *a, **k: None))
    monkeypatch.setattr(commands, "build_create_txn", driver.sent.append)
    monkeypatch.setattr(commands, "build_replace_txn", lambda key, value, revision: driver.sent.append([(key, value)]))
    story.put("namespaces/shop")
    at = story.put(TOKEN, b"k8s:enc:aescbc:v1:one:old")
    story.put(TOKEN, b"k8s:enc:aescbc:v1:one:live")
    writer = StoryWriter(driver, story, "run", story.history)
    writer.write_planned_keys(plan_undelete(story.history, Wanted("shop"), at, story, lambda __: "", replace=True))
    return story, writer


@pytest.mark.parametrize(
    ("deleted", "left"), [((), b"old"), ((TOKEN,), b"live"), ((TOKEN, "namespaces/shop"), b"")], ids=str
)
def test_a_replaced_object_that_goes_gets_its_live_version_unless_its_namespace_went_too(replaced, deleted, left):
    story, writer = replaced
    waits = []

    def sleep(seconds):
        waits.append(seconds)
        if len(waits) == 3:
            story.delete(*deleted)

    writer.watch_and_revert_deletions(5, sleep)
    assert story.history.value_at(key_of(TOKEN)).rpartition(b":")[2] == left
    assert bool(writer.put_back) == (left == b"live") and (sum(waits) > 5) == bool(deleted)


def test_a_live_version_is_put_back_only_once(replaced):
    story, writer = replaced
    writer.watch_and_revert_deletions(5, lambda __: story.delete(*[TOKEN] * len(story.existing([key_of(TOKEN)]))))
    assert writer.put_back and not story.existing(writer.put_back)
