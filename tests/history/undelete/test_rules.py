"""The rules of every `undelete`, on accidents, pauses and selections that are drawn from fixed seeds.

The world records what each object needs and holds, so the judge relies on none of the product's readers for that.
"""

import argparse
import random
import shlex
from collections import Counter
from dataclasses import dataclass, field

import pytest

from fleetrecover.apply.undelete import find_vanished_and_changed_keys
from fleetrecover.cli.subcommands.history import _parse_object_names, _parse_undelete_selectors
from fleetrecover.errors import Refused
from fleetrecover.etcd.protobuf import encode_bytes_field, encode_number_field, iter_fields
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete.flow import UndeleteReport
from fleetrecover.flows.undelete.selection import UndeleteOptions, note_unselected_deletions, resolve_selection
from fleetrecover.history.deletions import Scope, list_deletions_in_scope
from fleetrecover.history.undelete.history_listing import build_deletion_listing
from fleetrecover.history.undelete.planner import format_key_name, plan_undelete
from fleetrecover.report.history import print_undelete_plan, print_undelete_result
from fleetrecover.util.moments import Moment
from tests.fakes.history import Story, key_of, nested, printed, stored
from tests.history.undelete.builders import ENCRYPTED, volume_spec

SEEDS = range(80)
NAMESPACES = ("shop", "mail")


@dataclass
class Object:
    """`holds` are a Service's address and port, and `claim` and `policy` are those of a volume."""

    fields: dict = field(default_factory=dict)
    needs: tuple = ()
    holds: frozenset = frozenset()
    claim: str = ""
    policy: str = ""
    grants: bool = False


def service(address, port):
    return Object(
        {"spec": encode_bytes_field(1, encode_number_field(5, port)) + nested(3, address)},
        holds=frozenset((address, port)),
    )


def application(namespace, number, draw):
    secret, config, key = f"secrets/{namespace}/db", f"configmaps/{namespace}/web", f"secrets/{namespace}/ca"
    claim, owner = f"persistentvolumeclaims/{namespace}/data-db-0", f"lab.test/widgets/{namespace}/main"
    uploads, policy = f"persistentvolumeclaims/{namespace}/uploads", draw.choice(("Delete", "Retain"))
    pod = nested(2, 19, 3, 1, 1, "db") + nested(1, 2, 19, 1, 1, "web") + nested(1, 2, 10, 1, "uploads")
    return {
        owner: Object(),
        secret: Object(),
        config: Object(),
        uploads: Object(),
        key: Object({"controller": owner}, needs=(owner,)),
        claim: Object({"spec": nested(3, f"disk-{namespace}")}),
        f"persistentvolumes/disk-{namespace}": Object(
            {"spec": volume_spec(claim, policy)}, needs=(claim,), claim=claim, policy=policy
        ),
        f"persistentvolumes/sealed-{namespace}": Object({"value": ENCRYPTED}, policy="unknown"),
        f"statefulsets/{namespace}/db": Object(
            {"spec": encode_number_field(1, 1) + nested(4, 1, 1, "data")}, needs=(claim,)
        ),
        f"deployments/{namespace}/web": Object({"spec": nested(3, 2, pod)}, needs=(secret, config, uploads)),
        f"services/specs/{namespace}/web": service(f"10.43.0.{number}", 30000 + number),
        f"rolebindings/{namespace}/admin": Object(grants=True),
        f"secrets/{namespace}/robot": Object({"status": b"kubernetes.io/service-account-token"}, grants=True),
        f"clusterrolebindings/{namespace}": Object(grants=True),
    }


def at_path(data, *path):
    found = [each.data for each in iter_fields(data) if each.number == path[0]]
    return [inner for each in found for inner in at_path(each, *path[1:])] if path[1:] else found


def decoded(value):
    """Return an object's uid, its owners' uids, and all that `undelete` must make equal."""
    if not value.startswith(b"k8s\0"):
        return None, [], value
    [raw] = at_path(value[4:], 2)
    [uid], [spec] = at_path(raw, 1, 5), at_path(raw, 2)
    labels, finalizers, owners = at_path(raw, 1, 11), at_path(raw, 1, 14), at_path(raw, 1, 13, 3)
    return uid, at_path(raw, 1, 13, 4), (labels, finalizers, owners, spec.replace(b"Delete", b"Retain"))


class World:
    """Two applications. Some of their objects are deleted, and the cluster lives on."""

    def __init__(self, seed):
        self.draw, self.story, self.seconds = random.Random(seed), Story(), 1000
        self.objects, self.retained, self.encrypted_claims = {}, set(), set()
        for number, namespace in enumerate(NAMESPACES, 1):
            self.story.put(f"namespaces/{namespace}")
            for name, each in application(namespace, number, self.draw).items():
                self.create(name, each)
        self.start = self.story.tick(self.seconds)
        for name in self.draw.sample(sorted(self.objects), self.draw.randint(1, 22)):
            self.seconds += self.draw.choice((0, 1, 3, 30, 600))
            self.story.tick(self.seconds)
            self.delete(name)

    def create(self, name, each):
        self.objects[name] = each
        self.story.put(name, **each.fields)

    def delete(self, name):
        each, draw = self.objects[name], self.draw
        if name.startswith("persistentvolume") and each.policy != "unknown":
            self.story.put(name, terminating=True, **each.fields)
        if each.claim and draw.random() < 0.5:
            self.story.put(name, terminating=True, spec=volume_spec(each.claim, "Retain"))
            self.retained.add(name)
        if name in self.retained or each.policy == "Retain":  # its data is still there
            self.objects[each.claim].needs = (name,)
        self.story.delete(name)
        if each.holds and draw.random() < 0.6:
            address, port = sorted(each.holds, key=str)
            taker = draw.choice((service(address, 31000 + port % 10), service(f"10.44.0.{port % 10}", port)))
            self.create(f"services/specs/pay/api-{port}", taker)
        elif name.startswith("persistentvolumeclaims") and draw.random() < 0.3:
            self.story.put(name, ENCRYPTED + name.encode())
            self.encrypted_claims.add(name)

    def delete_namespace(self, namespace):
        """End the accident as `kubectl delete -f DIR` does: some objects go just before their Namespace."""
        names = [name for name in self.objects if f"/{namespace}/" in name and self.exists(name)]
        for name in self.draw.sample(names, min(3, len(names))):
            if name in self.encrypted_claims or self.draw.random() < 0.5:
                self.story.delete(name)
            else:
                self.story.put(name, terminating=True, **self.objects[name].fields)
        self.story.delete_namespace(namespace, *filter(self.exists, names))
        self.encrypted_claims.difference_update(names)

    def live_on(self):
        """Overwrite some objects, and make some again as GitOps does: with a new uid, and new dependents."""
        uids = {}
        for name, each in list(self.objects.items()):  # an owner comes before what it owns
            owner = each.fields.get("controller", "")
            is_gone = not self.exists(name)
            if (
                "value" in each.fields
                or name in self.encrypted_claims
                or self.draw.random() < (0.3 if is_gone else 0.7)
            ):
                continue
            if owner and not self.exists(owner):
                continue
            edits = [{"labels": {"by": "laptop"}}, {"finalizer": "lab.test/hold"}, {}, {}]
            if not (each.holds or each.claim):
                edits.append({"spec": each.fields.get("spec", b"") + nested(30, "edited")})
            if owner:
                edits.append({"controller": ""})
            uids[name] = f"again/{name}" if is_gone else name
            edited = each.fields | {"controller": uids.get(owner, owner)} | self.draw.choice(edits)
            self.story.put(name, uid=uids[name], **edited)
            if is_gone and name.startswith(("deployments", "lab.test")):
                *__, kind, namespace, __ = name.split("/")
                self.story.put(f"configmaps/{namespace}/of-new-{kind}", controller=uids[name])

    def write(self, plan):
        history = self.story.history
        for write in plan.writes:
            self.story.put(write.key.decode(), plan.value_to_write(history, write, history.value_at(write.key)))

    def orphans(self):
        history = self.story.history
        live = {write.key: decoded(history.read_value(write)) for write in history.keys_with_prefix(b"/registry/")}
        uids = {uid for uid, __, __ in live.values()}
        return {key for key, (__, owners, __) in live.items() if not uids.issuperset(owners)}

    def judge_rescue(self, plan, command, requested):
        """Write a plan, and compare each requested version with the cluster. Return what there was to decide."""
        history, orphans = self.story.history, self.orphans()
        before = {write.key: decoded(history.value_at(write.key)) for write in requested if history.get(write.key)}
        self.write(plan)
        assert self.orphans() <= orphans, f"{command} leaves an object whose owner does not exist"
        written = {write.key for write in plan.writes}
        assert find_vanished_and_changed_keys(self.story, history, plan.writes, written, plan=plan) == ([], [])
        result = printed(print_undelete_result, UndeleteReport(plan, "", "", "undeleted", "run"), verbose=False)
        conflicts = {each.earlier.key: each for each in plan.conflicts}
        met = set() if plan.is_partial else {"all equal"}
        for write in requested:
            key, (old_uid, old_owners, wanted) = write.key, decoded(history.read_value(write))
            uid, owners, content = decoded(history.value_at(key))
            if content != wanted:
                assert plan.is_partial and format_key_name(key) in result, f"{command} is silent about {key}"
                assert key not in conflicts or conflicts[key].protected or "--replace" not in command
                met.add("differs")
                continue
            assert key not in conflicts, f"{command} names {key}, which is equal"
            if key in before:
                assert uid == before[key][0], f"{command} changes the uid of {key}"
                life = "made again" if uid != old_uid else "kept"
                met.add(f"{life}, {'replaced' if key in written else 'equal'}")
            if key in written and owners != old_owners:
                met.add("new owner")
        return met

    def exists(self, name):
        return bool(self.story.history.get(key_of(name)))

    def requests(self):
        """Yield commands as an operator may type them, each with the namespace to which it is narrowed."""
        draw, history, clock = self.draw, self.story.history, self.story.clock
        namespace = draw.choice(NAMESPACES)
        at = draw.choice((self.start, draw.randint(self.start, history.last)))
        yield f"--namespace {namespace} --at {at}", namespace
        yield f"--prefix /registry/{draw.choice(('', 'persistentvolumes/', 'secrets/', 's'))} --at {at}", ""
        gone = [name for name in self.objects if not self.exists(name)]
        for name in (*draw.sample(gone, min(1, len(gone))), *(each for each in gone if self.objects[each].claim)):
            yield f"--object {format_key_name(key_of(name))}", ""
        if rows := list_deletions_in_scope(history, clock, Scope()):
            chosen = draw.sample(rows, draw.randint(1, len(rows)))
            yield " ".join(f"--deletion {row.revision_before}" for row in chosen), ""
        for place in ("", namespace):
            scope = Scope((place,) if place else ())
            found = list_deletions_in_scope(history, clock, scope)
            if command := build_deletion_listing(history, found, (), scope).command:
                assert not place or "--deletion" not in command.arguments or place in command.arguments, command
                yield shlex.join(command.arguments[1:]), place
            for row in found[:1]:
                yield shlex.join(row.undelete), place

    def plan(self, command):
        parser = argparse.ArgumentParser()
        for option in ("--namespace", "--object", "--include", "--deletion"):
            parser.add_argument(option, action="append", default=[])
        parser.add_argument("--prefix")
        parser.add_argument("--at", type=int)
        parser.add_argument("--replace", action="store_true")
        parser.add_argument("--without-dependencies", action="store_true")
        typed = parser.parse_args(shlex.split(command))
        wanted, *more = _parse_undelete_selectors(
            typed.namespace,
            typed.object,
            typed.prefix,
            bool(typed.deletion),
            has_moment=bool(typed.at),
            is_from_backup=False,
        )
        options = UndeleteOptions(
            wanted,
            at=Moment(typed.at) if typed.at else None,
            more=tuple(more),
            replace=typed.replace,
            more_deletions=tuple(map(int, typed.deletion)),
            include=tuple(_parse_object_names(typed.include, [])),
            without_dependencies=typed.without_dependencies,
        )
        history = OpenHistory(self.story.history)
        selection = resolve_selection(history, options, self.story)
        (wanted, revision), *more = selection.parts
        plan = plan_undelete(
            self.story.history,
            wanted,
            revision,
            self.story,
            lambda value: "",
            more=more,
            replace=options.replace,
            include=selection.include,
            without_dependencies=options.without_dependencies,
            command=options.build_rerun_command(revision),
        )
        return note_unselected_deletions(plan, history, options, selection, self.story)

    def stays_missing(self, plan, command):
        """Return the objects that went in a row with one of the writes, match the request, and are not written."""
        history, (option, value, *__) = self.story.history, command.split()
        matches = {
            "--namespace": lambda name: f"/{value}/" in name,
            "--prefix": lambda name: key_of(name).startswith(value.encode()),
        }.get(option, lambda name: False)  # a row or an object is selected whole
        ends = {(write.key, end.revision) for write in plan.writes if (end := history.next_deletion(write))}
        went = set()
        for row in list_deletions_in_scope(history, self.story.clock, Scope()):
            if any(key in row.keys and row.began <= revision <= row.ended for key, revision in ends):
                went |= row.keys
        went -= {write.key for write in plan.writes}
        return [name for name in self.objects if key_of(name) in went and matches(name) and not self.exists(name)]

    def judge_accounting(self, plan, command):
        result = printed(print_undelete_result, UndeleteReport(plan, "", "", "undeleted", "run"), verbose=False)
        for name in self.stays_missing(plan, command):
            assert plan.is_partial and format_key_name(key_of(name)) in result, f"{command} is silent about {name}"

    def judge(self, plan, command, namespace):
        """Assert the rules, and return which of them had something to decide."""
        values = {write.key: plan.value_to_write(self.story.history, write) for write in plan.writes}
        written = {name: each for name, each in self.objects.items() if key_of(name) in values}
        screen = printed(print_undelete_plan, "prod", UndeleteReport(plan, "", "", "planned"), verbose=False)
        self.judge_accounting(plan, command)
        met = {obstacle.code for obstacle in plan.left_out}
        assert "owner" not in met or "--without-dependencies" in command, "an object stays away for want of its owner"
        for name, each in written.items():
            if "--without-dependencies" not in command:
                assert all(other in written or self.exists(other) for other in each.needs), f"{name} lacks something"
            assert name not in self.encrypted_claims, "a claim that may be bound is replaced"
            assert each.policy != "unknown", f"{name} may be erased"
            if each.claim and (name in self.retained or not (each.claim in written or self.exists(each.claim))):
                assert values[key_of(name)] == stored(name, spec=volume_spec(each.claim, "Retain")), f"{name} is erased"
                met.add("retained" if name in self.retained else "claimless")
            for other, live in self.objects.items():
                if other != name and (other in written or self.exists(other)):
                    assert not each.holds & live.holds, f"{name} takes the traffic of {other}"
            if each.grants:
                assert any(
                    line.startswith("Access:") and format_key_name(key_of(name)) in line for line in screen.splitlines()
                )
                assert not namespace or f"/{namespace}/" in name, f"{name} is outside the request"
                met.add("narrowed grant" if namespace else "grant")
        if "address-taken" in met:
            assert plan.is_partial
        if "--replace" in command and any(each.protected for each in plan.conflicts):
            met.add("encrypted claim")
        return met


def options_in(advice):
    return advice.split("`")[1].removeprefix("fleetrecover undelete ")


def run(seed):
    world, met = World(seed), set()
    for request, namespace in world.requests():
        command = request + world.draw.choice(("", " --replace"))
        try:
            commands = {command: world.plan(command)}
        except Refused as refused:
            if "matches nothing" in refused.message:
                continue
            assert "which is missing" in refused.message, command
            met.add("refused")
            # Both ways on must work as they are printed.
            complete = options_in(refused.hint)
            commands = {each: world.plan(each) for each in (complete, f"{command} --without-dependencies")}
        for each, plan in commands.items():
            met |= world.judge(plan, each, namespace)
    return met


@pytest.mark.slow
def test_every_plan_keeps_the_rules_and_every_rule_is_needed():
    met = Counter()
    for seed in SEEDS:
        try:
            met.update(run(seed))
        except (AssertionError, Refused) as error:
            error.add_note(f"seed {seed}")
            raise
    cases = ("refused", "retained", "claimless", "reclaim-policy", "address-taken")
    cases += ("grant", "narrowed grant", "encrypted claim", "same-deletion")
    assert all(met[case] >= 5 for case in cases), met


@pytest.mark.slow
def test_what_went_just_before_its_namespace_is_named_and_the_printed_command_brings_it():
    followed = 0
    for seed in SEEDS:
        world, command = World(seed), "--namespace shop"
        world.delete_namespace("shop")
        try:
            plan = world.plan(command)
        except Refused as refused:
            command = options_in(refused.hint)
            plan = world.plan(command)
        world.judge_accounting(plan, command)
        missing = world.stays_missing(plan, command)
        world.write(plan)
        for obstacle in plan.left_out:
            if obstacle.code == "same-deletion":
                world.write(world.plan(options_in(obstacle.reason)))
                followed += 1
        for name in missing:
            is_taken = world.objects[name].holds and world.exists("services/specs/pay/api-30001")
            assert world.exists(name) or is_taken, f"seed {seed}: {name}"
    assert followed >= len(SEEDS) / 2


@pytest.mark.slow
def test_after_overwrites_and_recreations_every_difference_is_named_and_no_object_loses_its_owner():
    met = Counter()
    for seed in SEEDS:
        world = World(seed)
        world.live_on()
        history, namespace = world.story.history, world.draw.choice(NAMESPACES)
        one = world.draw.choice([name for name in world.objects if history.get(key_of(name), world.start)])
        requests = {
            f"--object {format_key_name(key_of(one))}": [one],
            f"--namespace {namespace}": [name for name in world.objects if f"/{namespace}/" in name],
            "--prefix /registry/": list(world.objects),
        }
        for request, names in requests.items():
            command = f"{request} --at {world.start}" + world.draw.choice(("", " --replace", " --replace"))
            requested = [write for name in names if (write := history.get(key_of(name), world.start))]
            try:
                try:
                    plan = world.plan(command)
                except Refused as refused:
                    plan = world.plan(options_in(refused.hint))
                met.update(world.judge_rescue(plan, command, requested))
            except (AssertionError, Refused) as error:
                error.add_note(f"seed {seed}")
                raise
    cases = ("all equal", "differs", "made again, replaced", "made again, equal", "kept, replaced", "new owner")
    assert all(met[case] >= 5 for case in cases), met
