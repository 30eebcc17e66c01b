"""Before the first change, `recover` refuses an edited plan and a fleet that changed since the plan was made."""

import json
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import InputError, Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.flows import salvage, session
from fleetrecover.flows.recovery import flow, observe
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.documents import plan_document
from fleetrecover.records.journal import Journal, summarize_journal
from fleetrecover.records.saved_plan import SavedPlan, format_plan_file, read_plan
from fleetrecover.report.runs import format_run_outcome
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import finish
from tests.fakes.silent import Silent
from tests.planning.builders import degraded_fleet, with_node

Looked = tuple[Survey, Diagnosis, Plan | None]


class Begun(Exception):
    """The first change would be made now."""


def looked(survey: Survey, run: str = "r7") -> Looked:
    diagnosis = diagnose(survey, RecoverOptions())
    return survey, diagnosis, make_plan(survey, diagnosis, RecoverOptions(), run=run, started="2026-01-01T00:00:00Z")


@pytest.fixture
def play(monkeypatch: pytest.MonkeyPatch) -> Callable[..., list[str | None]]:
    """Run `recover` on looks that were taken before; gives the runs that were asked for, and raises Begun at the first change."""

    def go(*looks: Looked, agreed: SavedPlan | None = None) -> list[str | None]:
        asked: list[str | None] = []

        def look(_: object, __: object, run: str | None = None) -> Looked:
            asked.append(run)
            return looks[len(asked) - 1]

        def begin(*_: object) -> None:
            raise Begun

        held = type("Held", (), {"token": "t"})()
        monkeypatch.setattr(flow, "survey_and_plan", look)
        monkeypatch.setattr(session, "lock_nodes", lambda *_: nullcontext(held))
        monkeypatch.setattr(Journal, "open", begin)
        monkeypatch.setattr(flow, "remove_stale_locks", lambda *_: None)
        for module in (observe, salvage):
            monkeypatch.setattr(module, "collect_member_hashes", lambda *_: None)
        means = RecoverEnvironment(looks[0][0].fleet, cast("Any", None), cast("Any", Silent()), lambda *_: None)
        recover(means, RecoverOptions(), agreed=agreed)
        return asked

    return go


def test_a_confirmed_plan_is_started_if_nothing_has_changed(play: Callable[..., list[str | None]]) -> None:
    first = looked(FakeFleet.broken(3).survey())
    with pytest.raises(Begun):
        play(first, first)


def test_a_change_since_the_confirmation_is_refused_and_described(play: Callable[..., list[str | None]]) -> None:
    seen = FakeFleet.broken(3).survey()
    again = with_node(seen, "n2", log=make_log(2, 3, 19))
    with pytest.raises(
        Refused, match="n2: its log: was of member 2, to term 2, index 21, is of member 2, to term 2, index 22"
    ):
        play(looked(seen), looked(again))


def test_a_cluster_that_became_healthy_since_the_confirmation_needs_nothing(
    play: Callable[..., list[str | None]],
) -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    well = fleet.survey()
    ill = with_node(well, "n2", status=None, members=None)
    assert play(looked(ill), (well, diagnose(well, RecoverOptions()), None)) == [None, "r7"]


def test_a_cluster_that_became_healthy_with_less_data_than_was_seen_is_undetermined(
    play: Callable[..., list[str | None]],
) -> None:
    """Two wiped members can bootstrap between the surveys and outvote the member with the data."""
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions(keep_revision=True))
    well = fleet.survey()
    own = well.node("n3").log
    assert own is not None
    conf, end = own.configuration, own.configuration_at_end
    further = replace(
        make_log(own.node_id, 3, 80), configuration=conf, configuration_at_end=end, removed_at=own.removed_at
    )
    ill = with_node(with_node(well, "n2", status=None, members=None), "n3", log=further)
    with pytest.raises(
        Undetermined, match="index 50, revision 30, but index 83, revision 30 was seen a moment ago in n3's WAL"
    ):
        play(looked(ill), (well, diagnose(well, RecoverOptions()), None))


# --- saved plans ---


def saved(tmp_path: Path, seen: Survey, run: str = "r7") -> tuple[Path, Looked]:
    survey, diagnosis, plan = looked(seen, run)
    assert plan is not None
    path = tmp_path / "plan.json"
    path.write_text(format_plan_file(plan_document(survey, diagnosis, plan)))
    return path, (survey, diagnosis, plan)


def test_a_saved_plan_runs_under_its_own_run_id(tmp_path: Path, play: Callable[..., list[str | None]]) -> None:
    path, first = saved(tmp_path, FakeFleet.broken(3).survey())
    plan = first[2]
    assert plan is not None
    assert read_plan(path) == SavedPlan("r7", fingerprint(first[0], plan), "reset", bump=plan.revision.bump)
    asked: list[str] = []
    with pytest.raises(Begun):
        asked += play(first, first, agreed=read_plan(path))  # type: ignore[arg-type]


@pytest.mark.parametrize("where", ["commands", "node", "run", "fingerprint", "left_out"])
def test_an_edited_plan_is_refused(tmp_path: Path, where: str) -> None:
    path, _ = saved(tmp_path, FakeFleet.broken(3).survey())
    document = json.loads(path.read_text())
    step = document["stages"][1]["steps"][0]
    if where == "commands":
        step["commands"] = ["rm -rf /var/lib/etcd"]
    elif where == "node":
        step["node"] = "n3"
    elif where == "left_out":
        document["left_out"] = {"n3": "because"}
    else:
        document[where] = "r8"
    path.write_text(json.dumps(document))
    with pytest.raises(Refused, match="was edited after `fleetrecover plan -o` wrote it"):
        read_plan(path)


def test_a_plan_without_its_digest_and_a_file_that_is_no_plan_are_rejected(tmp_path: Path) -> None:
    path, _ = saved(tmp_path, FakeFleet.broken(3).survey())
    document = json.loads(path.read_text())
    del document["digest"]
    path.write_text(json.dumps(document))
    with pytest.raises(Refused):
        read_plan(path)
    for text in ("[]", "{}", "x", '{"run": "r1"}'):
        path.write_text(text)
        with pytest.raises(InputError, match="not a saved plan"):
            read_plan(path)


def test_a_reformatted_plan_file_is_still_accepted(tmp_path: Path) -> None:
    path, _ = saved(tmp_path, FakeFleet.broken(3).survey())
    before = read_plan(path)
    path.write_text(json.dumps(json.loads(path.read_text()), sort_keys=True))
    assert read_plan(path) == before


@pytest.mark.long
def test_a_saved_plan_of_another_fleet_or_another_run_is_refused(
    tmp_path: Path, play: Callable[..., list[str | None]]
) -> None:
    seen = FakeFleet.broken(3).survey()
    path, _ = saved(tmp_path, seen)
    agreed = read_plan(path)
    other = looked(with_node(seen, "n2", log=make_log(2, 3, 19)))
    with pytest.raises(Refused, match="changed since that plan was made"):
        play(other, other, agreed=agreed)
    with pytest.raises(Refused, match="but run r9 is in progress"):
        play(looked(seen, "r9"), looked(seen, "r9"), agreed=agreed)


def test_a_saved_plan_that_was_done_is_not_done_again(tmp_path: Path, play: Callable[..., list[str | None]]) -> None:
    fleet = degraded_fleet(3, 1)
    path, first = saved(tmp_path, fleet.survey())
    keep = next(iter(fleet.node("n1").run_dirs.values()))
    fleet.node("n1").run_dirs = {keep.run: keep} | {"r7": type(keep)("r7", "/d/r7", keep.manifest, finished=True)}
    seen = fleet.survey()
    assert first[2] is not None
    with pytest.raises(Refused, match="the saved plan's run r7 is already closed on n1"):
        play((seen, first[1], first[2]), first, agreed=read_plan(path))


def test_a_run_summary_counts_the_members_if_some_are_missing(tmp_path: Path) -> None:
    path = tmp_path / "prod" / "r1.jsonl"
    path.parent.mkdir()

    def told(**report: object) -> str:
        path.write_text(json.dumps({"event": "end", "outcome": "recovered", "report": report}) + "\n")
        return format_run_outcome(summarize_journal(path))

    assert told(members=["etcd1"], missing=["etcd2", "etcd3"]) == "recovered (1 of 3)"
    assert told(members=["etcd1", "etcd2", "etcd3"], missing=[]) == "recovered"
    assert told(members=["etcd1"]) == "recovered", "of a version that did not write it down"
    assert summarize_journal(path).outcome == "recovered"


FIRST_FORMAT = Path(__file__).parents[1] / "saved" / "plan-without-digest.json"
"""Written by the first release for `FakeFleet.broken(3, wiped=2)`."""


def by_method(survey: Survey, method: str) -> Looked:
    wish = RecoverOptions(method=method)
    diagnosis = diagnose(survey, wish)
    return survey, diagnosis, make_plan(survey, diagnosis, wish, run="r7", started="2026-01-01T00:00:00Z")


def test_a_plan_of_the_first_format_is_carried_out(play: Callable[..., list[str | None]]) -> None:
    agreed = read_plan(FIRST_FORMAT)
    same = by_method(FakeFleet.broken(3, wiped=2).survey(), agreed.method)
    with pytest.raises(Begun):
        play(same, same, agreed=agreed)


def test_a_plan_of_the_first_format_is_refused_if_the_fleet_has_changed(play: Callable[..., list[str | None]]) -> None:
    agreed = read_plan(FIRST_FORMAT)
    other = by_method(with_node(FakeFleet.broken(3, wiped=2).survey(), "n1", log=make_log(1, 3, 40)), agreed.method)
    with pytest.raises(Refused, match="the cluster or the options have changed"):
        play(other, other, agreed=agreed)


def test_a_plan_from_before_the_revision_bump_runs_without_one_and_says_so(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    survey = FakeFleet.broken(3, wiped=2).survey()

    def look(_: object, options: RecoverOptions, run: str | None = None) -> Looked:
        diagnosis = diagnose(survey, options)
        return survey, diagnosis, make_plan(survey, diagnosis, options, run=run or "r7", started="")

    def confirm(_survey: Survey, _diagnosis: Diagnosis, plan: Plan) -> None:
        raise Begun(plan.revision.action.value)

    document = plan_document(*look(None, RecoverOptions(keep_revision=True)))
    del document["revision"]
    (tmp_path / "plan.json").write_text(format_plan_file(document))
    monkeypatch.setattr(flow, "survey_and_plan", look)
    events, notes = Silent(), []
    events.note = notes.append
    means = RecoverEnvironment(survey.fleet, cast("Any", None), cast("Any", events), confirm)
    with pytest.raises(Begun, match="kept"):
        recover(means, RecoverOptions(), agreed=read_plan(tmp_path / "plan.json"))
    assert flow.SAVED_WITHOUT_BUMP in notes
