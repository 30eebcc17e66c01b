"""`undelete`: create keys of the history again in the running cluster. No key is overwritten or deleted.

Each transaction creates its keys only if all of them are absent. Repeating the command therefore finishes an interrupted run.
"""

from __future__ import annotations

import io
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.objects import NAMESPACES
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.commands import history as commands
from fleetrecover.commands.base import Probe
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.commands.kubernetes import EncryptionKeys, encryption_keys
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.errors import CheckFailed, Refused, StoppedPartWay
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.history import OpenHistory, history_reader
from fleetrecover.flows.session import (
    CHANGED,
    Flow,
    NothingToDo,
    Observation,
    RunHandle,
    carry_out,
    new_run,
    unless_held,
)
from fleetrecover.language import _, counted
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.undelete import (
    UndeletePlan,
    Wanted,
    key_name,
    last_deletion,
    plan_undelete,
    refuse_terminating,
)
from fleetrecover.remote import READ_POLICY, look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.kubernetes import encryption_key
from fleetrecover.snapshots.transfer import Progress, silent
from fleetrecover.survey.collect import running_container, take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.moments import Moment
from fleetrecover.util.signals import scratch


@dataclass(frozen=True)
class UndeleteOptions:
    """The command's arguments. `snapshot` is that of `--from`."""

    wanted: Wanted
    at: Moment | None = None
    snapshot: str = ""
    dry_run: bool = False


@dataclass(frozen=True)
class UndeleteReport:
    """A plan and, unless `run` is empty, its result. `moment` and `source` describe the revision and the history.

    `overtaken` counts the keys that someone else created first.
    """

    plan: UndeletePlan
    moment: str
    source: str
    outcome: str
    run: str = ""
    overtaken: int = 0
    vanished: tuple[bytes, ...] = ()


@dataclass(frozen=True)
class UndeleteEnvironment:
    """The dependencies of `undelete`. `confirm` raises unless the operator agrees."""

    fleet: Fleet
    transport: Transport
    events: Events
    confirm: Callable[[UndeleteReport], None]
    progress: Progress = silent
    sleep: Callable[[float], None] = time.sleep


def undelete(means: UndeleteEnvironment, options: UndeleteOptions) -> UndeleteReport:
    """Bring keys back. Raises InputError, Refused, Held before anything was changed; StoppedPartWay, CheckFailed after."""
    survey = _survey(means)
    wanted = options.wanted
    if wanted.namespace:  # before the long work
        refuse_terminating(
            _Member(survey, means.transport, survey.healthy[0]), [NAMESPACES + wanted.namespace.encode()]
        )
    with _history(means, survey, options) as history:
        flow = _Undelete(means, options, survey, history, _revision(history, options))
        return carry_out(flow, means)


def _survey(means: UndeleteEnvironment) -> Survey:
    survey = take_survey(means.fleet, means.transport, logs=False)
    refuse_without_rights(survey.nodes)
    with unless_held(means, survey):
        if not survey.healthy or len({each.cluster_id for each in survey.serving}) > 1 or find_open_run(survey):
            raise Refused(
                _("undelete needs one available cluster without an unfinished run; nothing was changed"),
                hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
            )
    if alarms := sorted({alarm.split()[0] for node in survey.healthy for alarm in node.alarms or ()}):
        raise Refused(
            _("etcd rejects writes under the alarm {alarms}; nothing was changed", alarms=", ".join(alarms)),
            hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
        )
    return survey


@contextmanager
def _history(means: UndeleteEnvironment, survey: Survey, options: UndeleteOptions) -> Iterator[OpenHistory]:
    with history_reader(survey, means.transport, means.events, means.progress) as reader:
        if not options.snapshot:
            yield reader.widest(options.at)
            return
        with scratch() as directory:
            finder = SnapshotFinder(means.fleet, means.transport, means.events, means.progress)
            history = reader.alone(finder.fetch(options.snapshot, directory)[1])
        yield history


def _revision(history: OpenHistory, options: UndeleteOptions) -> int:
    """Return the revision whose keys come back. Raises Refused if it cannot be reached."""
    wanted, keys = options.wanted, history.keys
    hint = _("`fleetrecover snapshot list` shows the snapshots; --from takes the objects from one of them")
    if history.unpaired:
        command = Rerun(("undelete", *wanted.options, "--from", list(history.unpaired)[-1]))
        hint = _("`{undelete}` takes the objects from that snapshot alone", undelete=command)
    if options.at is not None:
        return history.revision_at(options.at, hint)
    began = last_deletion(keys, wanted) if wanted.prefix is None else None
    if options.snapshot and (began is None or any(wanted.matches(each.key) for each in keys.under(b""))):
        return keys.last
    if began is None or began <= keys.first:
        problem = _("no deletion of {name} begins in the history", name=wanted.options[1])
        if began is None and wanted.namespace and keys.get(NAMESPACES + wanted.namespace.encode()):
            command = Rerun(("history", *wanted.options))
            hint = _("the namespace exists; `{history}` lists what was deleted in it", history=command)
        raise history.refusal(problem, hint)
    return began - 1


@dataclass(frozen=True)
class _Member:
    """Linearizable reads through one member."""

    survey: Survey
    transport: Transport
    node: NodeFacts

    @property
    def ctl(self) -> Etcdctl:
        container = running_container(self.survey.fleet, self.node)
        assert container is not None  # it is healthy
        return runtime_of(self.survey.fleet, self.node.host).ctl(container)

    def read(self, text: bytes) -> dict[bytes, commands.StoredKey]:
        probe = Probe(commands.transaction(self.ctl, "read-keys"), commands.parse_transaction)
        command = replace(probe.command, in_place=False)
        result = READ_POLICY.run(lambda: self.transport.upload(self.node.host, command, io.BytesIO(text)))
        return NodeReader(self.node.host, self.transport).parse(probe, result).keys

    def existing(self, keys: Iterable[bytes]) -> set[bytes]:
        return {key for batch in commands.batches((key, 0) for key in keys) for key in self.read(commands.reads(batch))}

    def values(self, keys: Iterable[bytes]) -> Mapping[bytes, bytes]:
        pages = (self.read(commands.reads(batch, values=True)) for batch in commands.batches((key, 0) for key in keys))
        return {key: found.value for page in pages for key, found in page.items()}

    def keys_under(self, prefix: bytes) -> Iterable[bytes]:
        return self.read(commands.reads([prefix], prefix=True))


@dataclass(frozen=True)
class _Undelete(Flow[UndeletePlan, UndeleteReport]):
    means: UndeleteEnvironment
    options: UndeleteOptions
    survey: Survey
    history: OpenHistory
    revision: int
    command = "undelete"

    def report(self, plan: UndeletePlan, outcome: str) -> UndeleteReport:
        return UndeleteReport(plan, self.history.dated(self.revision), self.history.source, outcome)

    @cached_property
    def api_keys(self) -> list[frozenset[str]]:
        """The names of each API server's encryption keys, where they can be read."""

        def read(host: Host) -> EncryptionKeys | None:
            probe = encryption_keys(runtime_of(self.means.fleet, host).cli)
            return NodeReader(host, self.means.transport).read(probe)

        found = look_at([node.host for node in self.survey.nodes if node.accessible], read).values()
        known = [each.names for each in found if isinstance(each, EncryptionKeys) and each.names is not None]
        if not known:
            self.means.events.note(_("some objects are encrypted, and no API server's keys could be read to compare"))
        return known

    def missing_key(self, value: bytes) -> str:
        name = encryption_key(value)
        return name if name and any(name not in names for names in self.api_keys) else ""

    def look(self, agreed: Observation[UndeletePlan] | None) -> Observation[UndeletePlan] | NothingToDo[UndeleteReport]:
        survey = self.survey if agreed is None else _survey(self.means)
        if {each.cluster_id for each in survey.serving} != {each.cluster_id for each in self.survey.serving}:
            raise Refused(CHANGED, hint=_("run the same command again"))
        member = _Member(survey, self.means.transport, survey.healthy[0])
        plan = plan_undelete(self.history.keys, self.options.wanted, self.revision, member, self.missing_key)
        if not (plan.writes or plan.existing or plan.left_out):
            raise Refused(
                _(
                    "{name} matches nothing at {moment}; nothing was changed",
                    name=self.options.wanted.options[1],
                    moment=self.history.dated(self.revision),
                ),
                hint=_("`{history}` lists what was deleted", history=Rerun(("history",))),
            )
        if self.options.dry_run or not plan.writes:
            return NothingToDo(self.report(plan, "dry-run" if self.options.dry_run else "nothing"))
        return Observation(survey, agreed.run if agreed else new_run(survey), plan)

    def list_losses(self, seen: Observation[UndeletePlan]) -> Losses:
        return replace(seen.plan.objects, target=self.history.dated(self.revision))

    def confirm(self, seen: Observation[UndeletePlan]) -> None:
        self.means.confirm(self.report(seen.plan, "planned"))

    def compare(self, agreed: Observation[UndeletePlan], fresh: Observation[UndeletePlan]) -> None:
        if not set(fresh.plan.writes) <= set(agreed.plan.writes):
            raise Refused(CHANGED, hint=_("run the same command again"))

    def begun(self, seen: Observation[UndeletePlan]) -> Mapping[str, Any]:
        return {"revision": self.revision, "source": self.history.source, "cautions": list(seen.plan.cautions)}

    def work(self, seen: Observation[UndeletePlan], grip: RunHandle) -> UndeleteReport:
        survey, keys = seen.survey, self.history.keys
        driver = Driver(survey, self.means.transport, grip.token, grip.journal, self.means.events, self.means.sleep)
        writer, witness = (_Member(survey, self.means.transport, survey.healthy[at]) for at in (0, -1))
        writes = {each.key: each for each in seen.plan.writes}
        batches = list(commands.batches((each.key, each.size) for each in writes.values()))
        ours: set[bytes] = set()
        due = time.monotonic() + limits.TELL_AFTER
        for batch in batches:
            ours |= self.create(driver, writer, seen.run, {key: keys.value(writes[key]) for key in batch})
            if time.monotonic() >= due:
                due = time.monotonic() + limits.TELL_AGAIN
                self.means.events.note(_("created {done:,} of {total:,} keys", done=len(ours), total=len(writes)))
        vanished: list[bytes] = []
        for batch in batches:
            found = witness.read(commands.reads(batch, values=True))
            # A controller may have updated the object since.
            unchanged = (key for key in ours.intersection(found) if found[key].version == 1)
            vanished += [key for key in unchanged if found[key].value != keys.value(writes[key])]
            vanished += [key for key in batch if key not in found]
        outcome = "check-failed" if vanished else "undeleted"
        done = self.report(seen.plan, outcome)
        return replace(done, run=seen.run, overtaken=len(writes) - len(ours), vanished=tuple(vanished))

    def create(self, driver: Driver, member: _Member, run: str, values: Mapping[bytes, bytes]) -> set[bytes]:
        """Create the keys that are absent, and return those that this run is known to have created."""
        node, action = member.node, commands.create_keys(member.ctl)
        step, left = s.Step(node.name, run_paths(node, run), ""), dict(values)
        for __ in values:  # each failed comparison shows another key that a controller has created
            text = commands.creates(list(left.items()))
            result = driver.push(step, action, partial(io.BytesIO, text))
            if Probe(action.command, commands.parse_transaction).parse(result).succeeded:
                return set(left)
            there = member.existing(left)
            if not (left := {key: value for key, value in left.items() if key not in there}):
                return set()
        raise StoppedPartWay(
            _("other clients keep creating and deleting these keys"), hint=_("run the same command again")
        )

    def ended(self, result: UndeleteReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "created": len(result.plan.writes) - result.overtaken}

    def judged(self, result: UndeleteReport) -> UndeleteReport:
        if result.vanished:
            raise CheckFailed(
                _(
                    "{keys} disappeared again or changed: {names}",
                    keys=counted(len(result.vanished), "key"),
                    names=", ".join(map(key_name, result.vanished[:5])),
                ),
                hint=_("Kubernetes deletes an object whose owner is gone. Bring the owner back first"),
            )
        return result
