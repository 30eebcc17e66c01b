"""A diagnosis advises `recover` only if `recover` would act."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.suggestions import add_dead_to_commands, recover_command_with_survivor
from fleetrecover.endings.conclusion import check_remedy_by_planning, drop_recover_promises, update_diagnosis_from_plan
from fleetrecover.language import _
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.plan import Plan
from tests.planning.builders import stopped_survey, with_node

AUTH = Finding(Severity.ERROR, None, "auth-enabled", "authentication is on")
PROMISE = _("`{recover}` does it")
MENDS = "`recover` fixes this too, once nothing blocks the recovery"


@pytest.mark.parametrize(
    ("work_dir", "more", "remedy"),
    [(None, (), Remedy.BLOCKED), ("/big", (), Remedy.RESET), (None, (AUTH,), Remedy.RESET)],
)
def test_a_full_disk_blocks_recovery_unless_there_is_a_work_directory_or_an_earlier_refusal(
    work_dir: str | None, more: tuple[Finding, ...], remedy: Remedy
) -> None:
    seen, wish = stopped_survey(3, 2), RecoverOptions(work_dir=work_dir)
    data = seen.node("n1").data
    assert data is not None
    seen = with_node(seen, "n1", data=replace(data, free=0))
    assert check_remedy_by_planning(seen, replace(diagnose(seen, wish), findings=more), wish).remedy is remedy


@pytest.mark.parametrize(("waits", "advice"), [(True, ""), (False, "make room")])
def test_a_host_that_is_left_out_gets_advice_unless_it_is_waited_for_already(waits: bool, advice: str) -> None:
    ill = Finding(Severity.WARNING, "etcd2", "member-unhealthy", "it is ill", waits=waits)
    plan = Plan("r1", "prod", Remedy.REPAIR, None, (), None, left_out={"etcd2": "make room"})
    found = update_diagnosis_from_plan(Diagnosis(Verdict.DEGRADED, Remedy.REPAIR, (), (ill,)), plan)
    assert (found.remedy, found.findings[-1].code, found.findings[-1].advice) == (Remedy.NONE, "left-out", advice)


@pytest.mark.parametrize(
    ("remedy", "more", "promised"),
    [(Remedy.REPAIR, (), True), (Remedy.REPAIR, (AUTH,), False), (Remedy.BLOCKED, (), False), (Remedy.NONE, (), False)],
)
def test_advice_to_run_recover_is_kept_only_if_recover_would_act(
    remedy: Remedy, more: tuple[Finding, ...], promised: bool
) -> None:
    flag = Finding(Severity.ERROR, "etcd1", "force-flag", "it has the flag", as_advice(PROMISE))
    assert (flag in drop_recover_promises(Diagnosis(Verdict.DEGRADED, remedy, (), (flag, *more))).findings) is promised


@pytest.mark.parametrize(
    ("code", "advice", "instead"),
    [
        (
            "run-open",
            PROMISE,
            "`recover` resumes it once nothing blocks the recovery; `fleetrecover undo r1` rolls it back",
        ),
        ("force-flag", PROMISE, MENDS),
        ("force-flag", add_dead_to_commands(as_advice(PROMISE), ("a", "b")), MENDS),
        (
            "force-flag",
            _("`{recover}` does it", recover=recover_command_with_survivor("a")),
            "`fleetrecover recover --survivor a` does it",
        ),
        ("leftover-container", "remove it by hand", "remove it by hand"),
    ],
)
def test_a_blocked_recovery_rewrites_only_the_advice_to_run_plain_recover(code: str, advice: str, instead: str) -> None:
    run, found = (
        ActiveRun("r1", "etcd1", "reset", True, ("etcd1",), "", ()),
        Finding(Severity.WARNING, None, code, "m", as_advice(advice)),
    )
    [told] = drop_recover_promises(Diagnosis(Verdict.UNDETERMINED, Remedy.BLOCKED, (), (found,), open_run=run)).findings
    assert told.advice == instead
