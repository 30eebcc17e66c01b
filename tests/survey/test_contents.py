"""A member whose hash differs is compared key by key, and is replaced unasked only if it has no write of its own."""

import json
import re
from base64 import b64encode
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.damage import apply_hash_comparison
from fleetrecover.diagnosis.verification import describe_unique_writes
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.errors import FormatError, TooMuch
from fleetrecover.facts import Hashes, KeyComparison
from fleetrecover.model import Result
from fleetrecover.report.data_loss import describe_data_loss
from fleetrecover.shell.history import StoredKey
from fleetrecover.shell.syntax import printf
from fleetrecover.survey.contents import compare_keys
from fleetrecover.survey.live import RunningMember
from tests.fakes import history
from tests.survey.builders import seen

SAME = dict.fromkeys(("n1", "n2", "n3"), 41)


class Member:
    """Has `keys` at the compared revision, and `later` when it is read again. Each is (value, version, revision)."""

    def __init__(self, keys, later=None, earlier=None):
        self.keys, self.later, self.earlier = keys, keys if later is None else later, earlier

    def has_revision(self, revision):
        return True

    def read_all_keys(self, revision):
        return [(key, StoredKey(*stored)) for key, stored in self.keys.items()]

    def read_keys(self, keys, revision=0):
        known = self.earlier if revision else self.later
        if known is None:
            raise FormatError("required revision has been compacted")
        return [(key, StoredKey(*known[key])) for key in keys if key in known]


@pytest.mark.parametrize(
    ("own", "quorum", "expected"),
    [
        pytest.param((b"a", 1, 9), None, KeyComparison(1, 1), id="only there"),
        pytest.param((b"b", 2, 12), (b"a", 1, 9), KeyComparison(1, 1), id="updated there"),
        pytest.param((b"b", 2, 5), (b"a", 1, 900), KeyComparison(1, 1), id="updated there after many missed writes"),
        pytest.param((b"b", 2, 11), (b"c", 2, 12), KeyComparison(1, 1), id="updated on both sides"),
        pytest.param((b"a", 1, 10), (b"a", 1, 9), KeyComparison(ahead=True), id="after a deletion of its own"),
        pytest.param((b"a", 1, 8), (b"a", 1, 9), KeyComparison(), id="after a missed write"),
        pytest.param((b"a", 1, 9), (b"b", 2, 12), KeyComparison(1), id="missed update"),
        pytest.param(None, (b"a", 1, 9), KeyComparison(1), id="missed creation"),
        pytest.param((b"x", 1, 9), (b"a", 1, 9), KeyComparison(1), id="damaged value"),
    ],
)
def test_each_kind_of_difference_is_counted(own, quorum, expected):
    member, other = (Member({b"/same": (b"v", 1, 2)} | ({b"/k": each} if each else {})) for each in (own, quorum))
    assert compare_keys(member, other, 41) == expected


@pytest.mark.parametrize(
    ("earlier", "own"),
    [
        pytest.param({b"/k": (b"a", 2, 9)}, 0, id="the quorum had that write"),
        pytest.param({b"/k": (b"b", 1, 8)}, 1, id="it had only an older one"),
        pytest.param({}, 1, id="it never had the key"),
        pytest.param(None, 1, id="its history is compacted"),
    ],
)
def test_a_missed_deletion_is_not_the_members_own_write(earlier, own):
    assert compare_keys(Member({b"/k": (b"a", 2, 9)}), Member({}, earlier=earlier), 41) == KeyComparison(1, own)


def test_both_sides_counts_are_shown():
    [text] = describe_unique_writes(Hashes(41, {}, keys={"n3": KeyComparison(250, 50)}))
    assert text == "50 keys are newer on n3 or only there, and 200 keys are missing or outdated there"


def test_a_write_in_flight_is_not_the_members_own():
    assert compare_keys(Member({b"/k": (b"a", 1, 41)}), Member({}, {b"/k": (b"a", 1, 42)}), 41) == KeyComparison()


def test_heartbeats_are_not_a_members_own_writes():
    lease = {b"/registry/leases/kube-node-lease/n3": (b"a", 1, 9)}
    assert compare_keys(Member(lease), Member({}), 41) == KeyComparison()


@pytest.mark.parametrize(
    ("own", "lost"),
    [
        pytest.param(history.stored("n", status=b"later"), 0, id="status"),
        pytest.param(history.stored("n", spec=b"cordoned"), 1, id="cordon"),
        pytest.param(history.stored("n", labels={"zone": "a"}), 1, id="label"),
        pytest.param(history.stored("another"), 1, id="registered again"),
        pytest.param(b"k8s:enc:aescbc:v1:one:", 1, id="encrypted"),
    ],
)
def test_a_node_is_a_heartbeat_only_if_nothing_but_its_status_differs(own, lost):
    key = b"/registry/minions/worker"
    member = Member({key: (own, 2, 12)})
    assert compare_keys(member, Member({key: (history.stored("n"), 1, 9)}), 41) == KeyComparison(lost, lost)
    assert compare_keys(member, Member({}), 41) == KeyComparison(1, 1)


def test_a_member_that_cannot_be_listed_may_have_more():
    class Compacted(Member):
        def read_all_keys(self, revision):
            raise FormatError("required revision has been compacted")

    found = compare_keys(Compacted({}), Member({}), 41)
    assert found.may_have_more and "compacted" in found.problem


def test_pages_shrink_where_the_values_are_large():
    keys = [b"/%04d" % number for number in range(700)]

    class Etcd:
        def batch(self, host, commands):
            [command] = commands
            start = max((key for key in keys if printf(key) in command.script), default=b"")
            page = [key for key in keys if key >= start][: int(re.search(r"--limit=(\d+)", command.script)[1])]
            if sum(b"/0600" <= key < b"/0620" for key in page) > 4:
                raise TooMuch(host.name, "too much")
            rows = [{"key": b64encode(key).decode(), "version": 1, "mod_revision": 2} for key in page]
            return [Result(command, 0, json.dumps({"header": {"revision": 41}, "kvs": rows}).encode(), b"")]

    survey = seen(SAME)
    assert sorted(dict(RunningMember(survey, Etcd(), survey.nodes[0]).read_all_keys())) == keys


def test_keys_with_large_values_are_looked_up_a_few_at_a_time():
    keys = [b"/%04d" % number for number in range(300)]

    class Etcd:
        def upload(self, host, command, source):
            page = re.findall(rb"/\d{4}", source.read())
            if sum(b"/0200" <= key < b"/0220" for key in page) > 3:
                raise TooMuch(host.name, "too much")
            rows = [{"key": b64encode(key).decode()} for key in page]
            return Result(command, 0, json.dumps({"responses": [{"kvs": rows}]}).encode(), b"")

    survey = seen(SAME)
    assert [key for key, _ in RunningMember(survey, Etcd(), survey.nodes[0]).read_keys(keys)] == keys


def compared(keys, survivor=None, alarms=(), revision=41):
    survey = seen(SAME | {"n3": revision})
    survey = replace(survey, nodes=tuple(replace(node, alarms=alarms) for node in survey.nodes))
    hashes = Hashes(41, {"n1": (7, -1), "n2": (7, -1), "n3": (8, -1)}, keys={"n3": keys})
    return apply_hash_comparison(survey, hashes, survivor)


@pytest.mark.parametrize("alarms", [(), ("CORRUPT 0",)])
@pytest.mark.parametrize("keys", [KeyComparison(1, 1), KeyComparison(1, ahead=True), KeyComparison(problem="timeout")])
def test_a_member_that_may_have_more_stays_and_the_advice_names_both_sides(keys, alarms):
    survey = compared(keys, alarms=alarms, revision=30)
    found = diagnose_and_verify(survey, RecoverOptions(), survey.hashes).diagnosis
    assert found.remedy in (Remedy.NONE, Remedy.BLOCKED)
    advice = " ".join(each.advice for each in found.findings)
    assert "snapshot save everything-20260101-000000 --from n3`" in advice and "recover --survivor n1`" in advice


def test_the_diagnosis_names_keys_and_the_check_for_the_journal_does_not():
    survey = compared(KeyComparison(5, 2, names=("/shop/a",)))
    told = diagnose_and_verify(survey, RecoverOptions(), survey.hashes)
    assert "2 keys are newer on n3 or only there ('/shop/a', …)" in told.diagnosis.why
    [check] = [each for each in told.verification.checks if each.compares_content]
    assert check.detail == "the hashes at revision 41 differ: 7 on n1, n2; 8 on n3"
    assert "/shop/a" not in check.hint


@pytest.mark.parametrize(
    ("keys", "survivor", "loss"),
    [(KeyComparison(), None, "none"), (KeyComparison(3), None, "possible"), (KeyComparison(3, 1), "n1", "yes")],
)
def test_the_data_loss_of_a_replacement_follows_the_keys_and_not_the_counters(keys, survivor, loss):
    survey = compared(keys, survivor, revision=50)
    found = diagnose(survey, RecoverOptions(survivor=survivor))
    assert found.remedy is Remedy.REPAIR
    assert describe_data_loss(survey, found)[0].split()[0] == loss
