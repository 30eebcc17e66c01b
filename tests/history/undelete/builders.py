"""Objects, plans and screens that the tests of `undelete` share."""

import re

from fleetrecover.etcd.protobuf import encode_bytes_field
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete.flow import UndeleteReport
from fleetrecover.history.deletions import Scope, list_deletions_in_scope
from fleetrecover.history.terminating import list_terminating_objects
from fleetrecover.history.undelete.planner import Wanted, find_last_deletion_revision, format_key_name, plan_undelete
from fleetrecover.kubernetes.objects import object_name_of
from fleetrecover.report.history import print_history, print_undelete_plan
from tests.fakes.history import Story, key_of, nested, printed

ENCRYPTED = b"k8s:enc:aescbc:v1:one:"
SHOP = Wanted("shop")
WEB, SECRET, WIDGET = "deployments/shop/web", "secrets/shop/db", "lab.test/widgets/shop/main"
CLAIM, VOLUME, NODE = "persistentvolumeclaims/shop/data", "persistentvolumes/disk", "minions/worker"
V1, V2, V3 = (f"secrets/shop/sh.helm.release.v1.web.v{number}" for number in (1, 2, 3))
EVERYTHING = Wanted(prefix=b"/registry/")


def volume_spec(claim, policy):
    __, namespace, name = claim.split("/")
    reference = nested(2, namespace) + nested(3, name) + nested(4, claim)
    return nested(3, "ReadWriteOnce") + nested(3, "ReadOnlyMany") + encode_bytes_field(4, reference) + nested(5, policy)


def planned(story, wanted=SHOP, at=None, missing_key=lambda value: "", **options):
    revision = at or find_last_deletion_revision(story.history, wanted) - 1
    return plan_undelete(story.history, wanted, revision, story, missing_key, **options)


def names(plan):
    return [format_key_name(each.key) for each in plan.writes]


def left_out(plan):
    return {obstacle.code: [format_key_name(key) for key in keys] for obstacle, keys in plan.left_out.items()}


def conflicts(plan):
    return {format_key_name(each.earlier.key): (each.state, bool(each.protected)) for each in plan.conflicts}


def only(name):
    return Wanted(object=object_name_of(key_of(name)))


def rescue(story, *arguments, **options):
    plan, history = planned(story, *arguments, **options), story.history
    for write in plan.writes:
        story.put(write.key.decode(), plan.value_to_write(history, write, history.value_at(write.key)))
    return plan


def live(story, name):
    return story.history.value_at(key_of(name))


def screen(plan):
    return printed(print_undelete_plan, "prod", UndeleteReport(plan, "", "", "planned"), verbose=False)


def record(story, name, status, **more):
    return story.put(name, labels={"status": status}, **more)


class Cluster(Story):
    def __init__(self, *names):
        super().__init__()
        self.seconds = 1000
        for name in ("namespaces/shop", *names):
            self.put(name)

    def later(self, *names):
        """Delete objects a minute later, and return the revision of their row."""
        self.seconds += 60
        before = self.tick(self.seconds)
        for name in names:
            self.delete(name)
        return before

    def screen(self, *namespaces):
        opened, scope = OpenHistory(self.history, "nightly", "etcd1", replayed=True), Scope(namespaces)
        found = list_deletions_in_scope(self.history, opened.clock, scope)
        return printed(
            print_history,
            "prod",
            opened,
            found,
            verbose=False,
            begun=list_terminating_objects(self.history),
            scope=scope,
        )

    def offer(self, *namespaces):
        found = re.search(r"(?m)^Next: bring back .*\n +fleetrecover undelete (.+)$", self.screen(*namespaces))
        return found[1] if found else None
