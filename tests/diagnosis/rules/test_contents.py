"""After a failed initial corruption check, the members' contents decide whose data is kept, and not their logs."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.symptoms import has_failed_corruption_check
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.contents import apply_content_comparisons
from fleetrecover.diagnosis.rules.damage import apply_hash_comparison
from fleetrecover.etcd.symptoms import parse_log_symptoms
from fleetrecover.facts import ContentComparison, Hashes
from fleetrecover.report.data_loss import describe_data_loss
from tests.fakes import surveys
from tests.fakes.logs import log

ERROR = "discovery failed: 2 found data inconsistency with peers"


def stopped(number, entries=20, **facts):
    files = {"db": surveys.database(10, applied=20), "log_path": "/var/lib/etcd/member"}
    exited = (surveys.container("exited"),)
    return surveys.node(number, log(number, [(2, entries)], commit=20), containers=exited, **files, **facts)


def serving(number):
    status = surveys.status(number, healthy=True, leader=1)
    return replace(stopped(number), containers=(surveys.container(),), status=status, members=surveys.members(1, 2, 3))


def compared(*pairs):
    """Read "1=2" as a pair that agrees, and "1!2" as one that differs."""
    return tuple(ContentComparison((f"etcd{one}", f"etcd{other}"), 10, sign == "=") for one, sign, other in pairs)


def judged(nodes, *pairs, survivor=None, hashes=None):
    survey = apply_hash_comparison(replace(surveys.survey(*nodes), comparisons=compared(*pairs)), hashes, survivor)
    survey = apply_content_comparisons(survey, survivor)
    found = diagnose(survey, RecoverOptions(survivor=survivor))
    outliers = [node.name for node in survey.nodes if node.is_outlier]
    return found, outliers, describe_data_loss(survey, found)[0]


def outage(entries=20):
    return stopped(1, entries), stopped(2, last_error=ERROR), stopped(3, last_error=ERROR)


@pytest.mark.parametrize("entries", [20, 25])
def test_an_outlier_with_the_longest_log_is_not_chosen(entries):
    found, outliers, loss = judged(outage(entries), "1!2", "1!3", "2=3")
    assert (found.remedy, found.startable, found.choice.survivor) == (Remedy.START, ("etcd2", "etcd3"), "etcd2")
    assert outliers == ["etcd1"] and loss.startswith("possible")
    assert "etcd-exits" not in {each.code for each in found.findings}


def test_members_that_all_agree_are_all_started():
    found, outliers, loss = judged(outage(), "1=2", "1=3", "2=3")
    assert (found.remedy, len(found.startable), outliers) == (Remedy.START, 3, [])
    assert loss.startswith("none")


def test_a_member_that_could_not_be_compared_is_not_started():
    found, outliers, __ = judged(outage(), "2=3")
    assert (found.startable, outliers) == (("etcd2", "etcd3"), ["etcd1"])


@pytest.mark.parametrize("pairs", [("1!2", "1!3", "2!3"), ("1!2",), ()])
def test_without_a_quorum_that_agrees_no_survivor_is_named(pairs):
    found, __, __ = judged(outage(), *pairs)
    assert (found.verdict, found.choice, found.cause.code) == (Verdict.UNDETERMINED, None, "contents-differ")


def test_a_lagging_member_decides_nothing():
    found, __, __ = judged(outage(), "1!2", "1=3", "2=3")
    assert (found.choice, found.cause.code) == (None, "contents-differ")


@pytest.mark.parametrize("last_pair", ["2=3", "2!3"])
def test_a_survivor_without_a_quorum_behind_it_loses_the_others_data(last_pair):
    found, outliers, loss = judged(outage(), "1!2", "1!3", last_pair, survivor="etcd1")
    assert (found.remedy, found.choice.survivor, outliers) == (Remedy.RESET, "etcd1", ["etcd2", "etcd3"])
    assert loss.startswith("yes") and "etcd2, etcd3" in found.choice.loses


def ahead(number, *, compacted=400, **facts):
    """A member that has served on, long after those of `stopped`."""
    database = replace(surveys.database(480, applied=500), compact_revision=compacted)
    return replace(stopped(number, **facts), log=log(number, [(2, 20), (3, 500)], commit=500), db=database)


def judged_without_etcd3(second, *pairs, survivor=None, error=ERROR):
    gone = surveys.node(3, None, reachable=False, containers=(), data=None, cli_version=None)
    survey = replace(surveys.survey(stopped(1, last_error=error), second, gone), comparisons=compared(*pairs))
    survey = apply_content_comparisons(survey, survivor)
    found = diagnose(survey, RecoverOptions(dead=frozenset({"etcd3"}), survivor=survivor))
    return found, describe_data_loss(survey, found)


@pytest.mark.parametrize(("survivor", "loses_entries"), [("etcd1", True), ("etcd2", False)])
def test_a_survivor_that_is_behind_is_told_how_many_acknowledged_entries_it_lacks(survivor, loses_entries):
    __, loss = judged_without_etcd3(ahead(2, compacted=-1), "1!2", survivor=survivor)
    assert loss[0].startswith("yes") and "the data of" in loss[1]
    assert ("480 of them are known to be acknowledged" in loss[1]) is loses_entries


@pytest.mark.parametrize("error", [ERROR, ""], ids=["before the fence", "the fence has hidden its log"])
def test_a_member_that_failed_long_ago_does_not_block_the_one_that_served_since(error):
    found, loss = judged_without_etcd3(ahead(2), error=error)
    assert (found.remedy, found.choice.survivor, found.choice.overridden) == (Remedy.RESET, "etcd2", False)
    assert loss[0].startswith("possible")


@pytest.mark.parametrize(
    ("second", "pairs"),
    [
        pytest.param(ahead(2, compacted=-1), ["1!2"], id="shown to differ"),
        pytest.param(ahead(2, compacted=-1), [], id="could not be read"),
        pytest.param(ahead(2, last_error=ERROR), [], id="has failed too"),
        pytest.param(replace(ahead(2), log=stopped(2).log), [], id="its log is not ahead"),
    ],
)
def test_being_ahead_alone_does_not_choose_the_content(second, pairs):
    found, __ = judged_without_etcd3(second, *pairs)
    assert (found.choice, found.cause.code) == (None, "contents-differ")


def test_a_survivor_of_the_agreeing_quorum_does_not_claim_that_nothing_is_lost():
    found, outliers, loss = judged(outage(), "1!2", "1!3", "2=3", survivor="etcd3")
    assert (found.remedy, found.choice.loses, outliers) == (Remedy.RESET, "", ["etcd1"])
    assert loss.startswith("possible")


@pytest.mark.parametrize(("pairs", "replaced"), [(("3!1", "3!2"), ["etcd3"]), (("3=1", "3=2"), [])])
def test_beside_a_quorum_that_agrees_only_a_member_that_differs_is_replaced(pairs, replaced):
    hashes = Hashes(10, {"etcd1": (7, -1), "etcd2": (7, -1)})
    found, outliers, loss = judged((serving(1), serving(2), stopped(3, last_error=ERROR)), *pairs, hashes=hashes)
    assert (found.remedy, outliers) == (Remedy.REPAIR, replaced)
    assert (loss == "none") == (not replaced)


def test_a_sound_member_is_not_replaced_from_a_faulty_one_that_serves():
    hashes = Hashes(10, {"etcd1": (6, -1), "etcd2": (7, -1)})
    found, outliers, __ = judged((serving(1), serving(2), stopped(3, last_error=ERROR)), "3!1", "3=2", hashes=hashes)
    assert (found.remedy, outliers) == (Remedy.BLOCKED, [])
    assert "recover --survivor etcd2" in found.cause.advice


@pytest.mark.parametrize(
    ("then", "counts"), [("starting an etcd server", True), ("ready to serve client requests", False)]
)
def test_the_error_counts_until_the_member_has_served_again(then, counts):
    symptoms = parse_log_symptoms(f'@1 {{"level":"fatal","msg":"{ERROR}"}}\n@2 {then}\n', 1000)
    assert has_failed_corruption_check(stopped(2, symptoms=symptoms)) is counts
