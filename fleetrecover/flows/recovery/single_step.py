"""Run a recovery one task at a time, with the same plan and lock as `recover`.

A step runs only if everything before it in the plan is done, so this is as safe as `recover`. A plan that an earlier
`fab` task has confirmed is not confirmed again. After the last step, `finish_run` verifies and closes the run.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover import steps as s
from fleetrecover.apply.handlers import SINGLE_STEP
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import list_runs
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.endings.run_advice import FinalState
from fleetrecover.errors import FleetRecoverError, InputError, Refused, StoppedPartWay, UsageError
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.facts import RESEED, Survey
from fleetrecover.flows.leased_keys import collect_survivor_leased_keys, refuse_failover_since_prompt
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment, diagnose_after_stop, survey_and_plan
from fleetrecover.flows.session import CHANGED, Environment, Flow, NothingToDo, Observation, RunHandle, run_flow
from fleetrecover.language import FabTask, Ours, Rerun, _, format_commands, format_text
from fleetrecover.next_steps import Advice
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.records.documents import diagnosis_document, plan_document
from fleetrecover.records.journal import read_events, state_directory
from fleetrecover.records.results import RecoveryReport, StepResult

TASKS = ("fence", "keep-data", "reset", "start", "member-add", "join", "promote")
"""The tasks, in runbook order. Each step class lists the tasks that run it."""
_LOOP = ("member-add", "join", "start", "promote")
"""The tasks that are repeated for each member."""
_REPLACING = (s.Fence, s.BackUpData, s.RemoveMember, s.AddMember)
"""The steps that stop or replace a member. A new one needs a new confirmation."""


def run_task_steps(
    env: RecoverEnvironment, options: RecoverOptions, task: str, host: str | None = None
) -> tuple[StepResult, ...]:
    """Run the steps of one task that are ready, on one host or on all, and return their results.

    Raises UsageError for an unknown task or host, and StoppedPartWay if a step fails. Raises Refused if another task
    must come first, this one has nothing left to do, or the nodes changed meanwhile.
    """
    if task not in TASKS:
        raise UsageError(_("unknown task: {task}", task=task), hint=_("one of: {choices}", choices=", ".join(TASKS)))
    if host is not None and host not in {each.name for each in env.fleet.hosts}:
        raise UsageError(_("there is no host {host} in the inventory", host=host))
    return run_flow(_OneTask(env, options, task, host), env)


def does_task_complete_plan(plan: Plan, chosen: Sequence[s.Step]) -> bool:
    """Return whether no task has anything to do after these steps."""
    return all(step in chosen for step in plan.steps if step.tasks)


class _StepsRemain(Exception):
    """The nodes show that a task still has work to do."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan


def finish_run(env: RecoverEnvironment, options: RecoverOptions) -> RecoveryReport | Plan:
    """Verify the cluster, start what the run has stopped, and close the run. If steps remain, return their plan instead.

    Raises like `recover`, and the run then stays open. The operator is asked only if the run was not confirmed here.
    """

    def confirm(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
        if not does_task_complete_plan(plan, ()):
            raise _StepsRemain(plan)
        if not was_plan_confirmed_earlier(plan):
            env.confirm(survey, diagnosis, plan)

    try:
        return recover(replace(env, confirm=confirm), options)
    except _StepsRemain as remaining:
        return remaining.plan


@dataclass
class _OneTask(Flow[tuple[Diagnosis, Plan], tuple[StepResult, ...]]):
    env: RecoverEnvironment
    options: RecoverOptions
    task: str
    host: str | None
    shown_locks: LeasedKeys | None = None

    @property
    def command(self) -> str:  # type: ignore[override]
        return f"fab {self.task}"

    def survey_and_plan(
        self, agreed: Observation[tuple[Diagnosis, Plan]] | None
    ) -> Observation[tuple[Diagnosis, Plan]] | NothingToDo[tuple[StepResult, ...]]:
        as_confirmed = replace(self.options, confirmed_survivor=agreed.plan[1].survivor) if agreed else self.options
        survey, diagnosis, plan = survey_and_plan(self.env, as_confirmed, run=agreed.run if agreed else None)
        if plan is None:
            if agreed is not None:
                raise Refused(CHANGED, hint=_("run the same command again"))
            if self.task in _LOOP and _is_last_run_finished(survey):  # the runbook's block has spare rounds
                return NothingToDo(())
            raise Refused(_("nothing to do: {reason}", reason=diagnosis.why))
        if plan.method is not None and plan.method.name == RESEED:
            # A reseed must install nothing until every host is staged, whatever fails meanwhile.
            raise Refused(
                _("run {run} is a reseed, which cannot be run step by step; nothing was changed", run=plan.run),
                hint=_("`{plain_recover}` resumes it. Single steps only work for a reset"),
            )
        task_options = list_fab_options(",".join(sorted(self.options.dead)), self.options.survivor)
        chosen, first = find_ready_task_steps(plan, self.task, self.host, task_options)
        if not chosen and agreed is None:
            if _has_task_nothing_to_do(survey, plan, self.task, self.host):
                self.env.confirm(survey, diagnosis, plan)  # gives the caller the plan, to name the next task
                return NothingToDo(())
            raise Refused(
                _(
                    "cannot run {task}{host} now",
                    task=self.task,
                    host=_(" on {host}", host=self.host) if self.host else "",
                ),
                hint=_("first {first}", first=first)
                if first
                else _("the plan has no such step left: see `{plan}`", plan=FabTask(("plan",))),
            )
        return Observation(survey, plan.run, (diagnosis, plan))

    def confirm(self, seen: Observation[tuple[Diagnosis, Plan]]) -> None:
        diagnosis, plan = seen.plan
        if not was_plan_confirmed_earlier(plan):  # only the task that confirms shows the summary
            plan = collect_survivor_leased_keys(plan, diagnosis.choice, seen.survey, self.env.transport)
        self.shown_locks = plan.leased
        self.env.confirm(seen.survey, diagnosis, plan)

    def refuse_changed_plan(
        self, agreed: Observation[tuple[Diagnosis, Plan]], fresh: Observation[tuple[Diagnosis, Plan]]
    ) -> None:
        if fingerprint(fresh.survey, fresh.plan[1]) != fingerprint(agreed.survey, agreed.plan[1]):
            raise Refused(CHANGED, hint=_("run the same command again"))
        refuse_failover_since_prompt(self.shown_locks, fresh.survey, self.env.transport)

    def build_begin_record(self, seen: Observation[tuple[Diagnosis, Plan]]) -> Mapping[str, Any]:
        diagnosis, plan = seen.plan
        return {
            "survivor": plan.survivor,
            "dead": sorted(self.options.dead),
            "diagnosis": diagnosis_document(seen.survey, diagnosis),
            "plan": plan_document(seen.survey, diagnosis, plan),
        }

    def apply_plan(self, seen: Observation[tuple[Diagnosis, Plan]], handle: RunHandle) -> tuple[StepResult, ...]:
        chosen, _ = find_ready_task_steps(seen.plan[1], self.task, self.host)
        # Block the units first and on their own: only a later survey is sure to see stable containers.
        chosen = tuple(step for step in chosen if isinstance(step, s.HoldUnit)) or chosen
        driver = handle.build_driver(self.env, seen.survey, SINGLE_STEP, cache=self.env.cache)
        return tuple(driver.run_step(step) for step in chosen)

    def build_end_record(self, result: tuple[StepResult, ...]) -> Mapping[str, Any]:
        return {"outcome": "stopped" if any(outcome.error for outcome in result) else _("step done")}

    def raise_unless_succeeded(self, result: tuple[StepResult, ...]) -> tuple[StepResult, ...]:
        for outcome in result:
            if outcome.error is not None:
                raise build_task_failure_error(self.task, outcome.node, outcome.error)
        return result

    def survey_after_stop(self, env: Environment) -> FinalState:
        return diagnose_after_stop(self.env, self.options)


def _is_last_run_finished(survey: Survey) -> bool:
    return any(run_dir.finished and not run_dir.undone for run in list_runs(survey)[-1:] for __, run_dir in run.dirs)


def _has_task_nothing_to_do(survey: Survey, plan: Plan, task: str, host: str | None) -> bool:
    """Return whether a task of the runbook's loop has its turn and nothing to do. The loop is the same for every cluster."""
    if not plan.resumed or not survey.healthy_nodes or task not in _LOOP:
        return False
    left = [step for step in plan.steps if step.tasks and not isinstance(step, s.OwnAffair)]
    growing = [step for step in left if isinstance(step, s.AddMember | s.Join | s.Rejoin | s.Promote)]
    if not growing:  # the cluster is small, or hosts are dead
        return host not in plan.left_out
    if task not in ("start", "promote") or any(isinstance(step, s.AddMember) and step.node == host for step in left):
        return False
    if isinstance(left[0], s.Promote):  # a host whose container was removed keeps the one that it joined in
        return task == "start" and host in (None, left[0].node)
    # On some versions a member joins as a voter.
    return isinstance(left[0], s.AddMember) and len(survey.healthy_nodes) > 1


def list_fab_options(dead: str | None, survivor: str | None) -> tuple[str, ...]:
    """Return the options that the next task repeats. Fabric takes the dead hosts as one list, with commas."""
    given = {"--dead": dead, "--survivor": survivor}
    return tuple(word for option, value in given.items() if value for word in (option, value))


def rewrite_advice_for_fab(advice: Advice, task: str, survivor: str | None) -> Advice:
    """Return the advice with the task that was typed in place of each `recover` that only adds `--dead`."""

    def rewrite_command(value: object) -> object:
        if not isinstance(value, Rerun) or not value.dead:
            return value
        if value.arguments not in (("recover",), recover_command_with_survivor(survivor or "").arguments):
            return value
        return FabTask((task, *list_fab_options(",".join(value.dead), survivor)))

    return advice.map_fields(rewrite_command)


def build_task_failure_error(task: str, node: str, error: FleetRecoverError) -> FleetRecoverError:
    """Return the error that ends a task whose step failed. An error with its own exit code is returned unchanged."""
    if error.code != FleetRecoverError.code:
        return error
    return StoppedPartWay(
        _("{task} on {node}: {error}", task=task, node=node, error=error.message),
        hint=(format_text("{}; ", error.hint) if error.hint else "")
        + _("nothing was lost, and the original data is preserved; run the same task again to resume"),
    ).record_failures({node: error})


def find_ready_task_steps(
    plan: Plan, task: str, host: str | None, options: Sequence[str] = ()
) -> tuple[tuple[s.Step, ...], str]:
    """Return this task's steps that are ready, and a description of the step that blocks the others."""
    # A member that has joined is restarted in its own container. In the order of `fab --list`, `promote` does that.
    restarts = task == "promote" and plan.resumed and plan.remedy in (Remedy.REPAIR, Remedy.FINISH)

    def is_wanted(step: s.Step) -> bool:
        is_of_task = task in step.tasks or (restarts and step.tasks == ("start",))
        return is_of_task and host in (None, step.node)

    return find_ready_steps(plan, is_wanted, options)


def find_ready_steps(
    plan: Plan, is_wanted: Callable[[s.Step], bool], options: Sequence[str] = ()
) -> tuple[tuple[s.Step, ...], str]:
    """Return the wanted steps that are ready, and a description of the step that blocks the others.

    A step waits for all steps of earlier stages and for the earlier steps of its lane; lanes do not wait for each
    other. An OwnAffair step blocks only its own node, and does not count as work by itself. Selected steps count as
    done for the steps after them.
    """
    chosen: list[s.Step] = []
    held: dict[str, str] = {}
    for part in plan.stages:
        waiting = ""
        for lane in part.lanes:
            for step in lane:
                is_selected = is_wanted(step)
                if not is_selected and isinstance(step, s.OwnAffair):
                    held.setdefault(step.node, describe_command_for_step(step, options))
                    continue
                if not is_selected or step.node in held:
                    waiting = waiting or (held[step.node] if is_selected else describe_command_for_step(step, options))
                    break
                chosen.append(step)
        if waiting:
            own_alone = all(isinstance(step, s.OwnAffair) for step in chosen)
            return () if own_alone else tuple(chosen), waiting
    return tuple(chosen), ""


def list_step_nodes(steps: Sequence[s.Step]) -> list[str]:
    """Return the nodes of the task's main steps, ignoring OwnAffair steps unless there are no others."""
    own = [step for step in steps if not isinstance(step, s.OwnAffair)]
    return list(dict.fromkeys(step.node for step in own or steps))


def describe_command_for_step(step: s.Step, options: Sequence[str] = ()) -> str:
    """Return the command that runs a step, with the step's name: a `fab` task, or else `fleetrecover recover`."""
    return _describe_typed_step(FabTask((step.tasks[0], *options)) if step.tasks else Ours(("recover",)), step)


def _describe_typed_step(typed: Ours, step: s.Step) -> str:
    return _("{step}, on {node}: {commands}", commands=format_commands(typed), step=step.words, node=step.node)


def describe_next_command(plan: Plan, finished_steps: Sequence[s.Step], options: Sequence[str] = ()) -> str:
    """Return the next command after these steps of the plan are done. A task repeats `options`."""
    left = [step for step in plan.steps if all(step is not each for each in finished_steps)]
    if left:
        following = next((step for step in left if not isinstance(step, s.OwnAffair)), left[0])
        command = describe_command_for_step(following, options)
        has_joined = any(isinstance(step, s.Join) for step in finished_steps)
        if following.tasks == ("start",) and has_joined:
            command = _describe_typed_step(FabTask(("promote", *options)), following)  # as in the runbook's loop
        return command
    return _("every step is done. Verify the cluster and finish the run: `{plain_recover}`")


def was_plan_confirmed_earlier(plan: Plan) -> bool:
    """Return whether this workstation's journal shows that the run was confirmed, and the plan has only got shorter since."""
    path = state_directory() / plan.cluster / f"{plan.run}.jsonl"
    if not plan.resumed or not path.exists():
        return False
    try:
        last = [event for event in read_events(path) if event.get("event") == "begin"][-1]
        agreed = last["plan"]
        steps = {(step["step"], step["node"]) for stage in agreed["stages"] for step in stage["steps"]}
        revision = (agreed["revision"] or {}).get("action")
    except InputError, LookupError, TypeError:  # a damaged journal, or that of an undo, confirms nothing
        return False
    replacing = {(step.code, step.node) for step in plan.steps if isinstance(step, _REPLACING)}
    return (
        last.get("survivor") == plan.survivor
        and plan.left_out.keys() == agreed["left_out"].keys()
        and (plan.revision is None or plan.revision.action == revision)  # it changes with the proof
        and replacing <= steps
    )
