"""Members that were removed while they were down agree with each other, but are at most the best available."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.etcd.symptoms import Symptoms
from fleetrecover.facts import LastWrite, RunDir
from fleetrecover.flows.recovery.observe import read_removals_from_journals
from fleetrecover.planning.plan import RevisionAction
from fleetrecover.records.journal import Journal
from fleetrecover.report.data_loss import describe_data_loss
from fleetrecover.steps import OpenRun
from fleetrecover.survivor.choice import ProofKind
from fleetrecover.util.run_names import parse_run_start_time
from tests.planning.builders import plan_for_survey, stopped_survey, with_node

WITHOUT_N3 = RecoverOptions(frozenset({"n3"}))
FIRST, SECOND = "r20260101T000000Z-0001", "r20260102T000000Z-0002"


def two_of_three(**facts):
    return with_node(stopped_survey(3, 0, 1), "n2", **facts)


def test_a_plain_start_names_the_members_that_were_not_read():
    survey = two_of_three()
    found = diagnose(survey, WITHOUT_N3)
    assert found.remedy is Remedy.START
    assert describe_data_loss(survey, found) == ["none, unless the cluster went on with only n3"]


@pytest.mark.parametrize("survivor", [None, "n1"])
@pytest.mark.parametrize(
    ("facts", "named"), [({"symptoms": Symptoms(removed=True)}, "n2 logged"), ({"removed_by": FIRST}, FIRST)]
)
def test_removed_members_are_rebuilt_with_a_raised_revision(facts, named, survivor):
    survey, options = two_of_three(**facts), replace(WITHOUT_N3, survivor=survivor, journaled_revision=10**13)
    found, plan = diagnose(survey, options), plan_for_survey(survey, options)
    assert (found.remedy, found.choice.proof) == (Remedy.RESET, ProofKind.BEST)
    assert plan.revision.action == RevisionAction.RAISE
    assert plan.revision.bump > 10**13
    result, reason, *__ = describe_data_loss(survey, found)
    assert result.startswith("possible") and named in reason


def test_the_revision_passes_that_of_an_unknown_recovery_at_the_same_time():
    removal = plan_for_survey(stopped_survey(3, 0, 2), RecoverOptions(frozenset({"n2", "n3"})))
    later = plan_for_survey(two_of_three(symptoms=Symptoms(removed=True)), WITHOUT_N3)
    assert later.revision.bump > removal.revision.bump > 0


def test_the_run_remembers_the_removal_after_the_fence_has_hidden_the_log():
    plan = plan_for_survey(two_of_three(symptoms=Symptoms(removed=True)), WITHOUT_N3)
    step = next(step for step in plan.steps if isinstance(step, OpenRun) and step.node == "n2")
    fenced = two_of_three(run_dirs=(RunDir(plan.run, step.paths.root, step.manifest),))
    assert diagnose(fenced, WITHOUT_N3).remedy is Remedy.RESET


def test_a_removal_that_the_chosen_wal_has_is_no_doubt():
    survey = stopped_survey(3, 0)
    log = survey.node("n3").log
    survey = with_node(survey, "n3", log=replace(log, node_id=9), symptoms=Symptoms(removed=True))
    assert diagnose(survey, WITHOUT_N3).choice.outdated == ""


@pytest.fixture
def journal(tmp_path, monkeypatch):
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))

    def write(run, remedy, left_out=(), outcome="recovered"):
        members = [{"id": str(number), "host": f"n{number}"} for number in (1, 2, 3)]
        written = Journal.open("fake", run)
        written.write(
            "begin", remedy=remedy, diagnosis={"members": members}, plan={"left_out": dict.fromkeys(left_out)}
        )
        written.write("end", outcome=outcome)
        written.write("begin", command="clean")
        written.close()

    return write


def removed_by(survey):
    return [node.removed_by for node in read_removals_from_journals(survey).nodes]


def test_the_journal_names_the_run_that_rebuilt_the_cluster_without_a_member(journal):
    journal(FIRST, "reset", ["n1", "n2"])
    assert removed_by(two_of_three()) == [FIRST, FIRST, ""]
    journal(SECOND, "reset", ["n3"])
    assert removed_by(two_of_three()) == ["", "", ""]


@pytest.mark.parametrize(("remedy", "outcome"), [("start", "recovered"), ("repair", "recovered"), ("reset", "undone")])
def test_a_run_that_kept_the_membership_or_was_undone_has_removed_nobody(journal, remedy, outcome):
    journal(FIRST, remedy, ["n1", "n2"], outcome)
    assert removed_by(two_of_three()) == ["", "", ""]


@pytest.mark.parametrize(("made", "written", "run"), [(60, 90, ""), (60, -90, FIRST), (-60, 90, FIRST)])
def test_a_cluster_that_was_set_up_after_the_run_is_not_the_removed_one(journal, made, written, run):
    journal(FIRST, "reset", ["n1", "n2"])
    began = parse_run_start_time(FIRST).timestamp()
    assert removed_by(two_of_three(made=began + made, signs=(LastWrite("db", int(began + written)),)))[1] == run
