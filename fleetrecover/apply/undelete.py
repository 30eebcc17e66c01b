"""Write the keys of an undelete plan, and see what Kubernetes makes of them.

Each transaction writes only if its keys are absent, or unchanged since the plan. Repeating it is therefore safe.
"""

import io
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from itertools import groupby

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.cluster.runs import run_paths
from fleetrecover.errors import StoppedPartWay
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history.removals import is_heartbeat_key
from fleetrecover.history.undelete.conflicts import Conflict, find_conflict, fingerprint_object
from fleetrecover.history.undelete.order import split_into_transactions
from fleetrecover.history.undelete.planner import UndeletePlan, format_key_name
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import CLAIMS, CONFIG_MAPS, NODE_PORTS, SECRETS, SERVICES, VOLUMES
from fleetrecover.language import _
from fleetrecover.shell import history as commands
from fleetrecover.shell.base import Probe
from fleetrecover.survey.live import RunningMember

_ATTEMPTS = 10
_CHANGED_AGAIN = _(
    "another client changed it after it was written. Stop that operator or GitOps tool, then run the same command again"
)


def _build_contention_error() -> StoppedPartWay:
    return StoppedPartWay(
        _("other clients keep creating and deleting these keys"), hint=_("run the same command again")
    )


@dataclass
class KeyWriter:
    """Writes through one member. It collects the keys that it `created`, and the last revision of each that it `replaced`.

    `check_pause` raises if the controllers may be running again. `displaced` has the live value of each replaced object,
    until `watch_and_revert_deletions` has `put_back` that one.
    """

    driver: Driver
    member: RunningMember
    run: str
    history: KeyHistory
    created: set[bytes] = field(default_factory=set)
    replaced: dict[bytes, int] = field(default_factory=dict)
    _: KW_ONLY
    check_pause: Callable[[], None] = lambda: None
    displaced: dict[bytes, bytes] = field(default_factory=dict, repr=False)
    put_back: set[bytes] = field(default_factory=set)

    def write_planned_keys(self, plan: UndeletePlan) -> None:
        """Write the plan's keys in its order. Raises RemoteError, StoppedPartWay."""
        self._reserve_node_ports(plan)
        due = time.monotonic() + limits.TELL_AFTER
        for conflict, group in groupby(plan.writes, lambda write: plan.replaces.get(write.key)):
            if conflict is not None:
                self._replace_conflicting_key(conflict, plan)
                continue
            for batch in split_into_transactions(self.history, list(group)):
                self._create_absent_keys({write.key: plan.value_to_write(self.history, write) for write in batch})
                if time.monotonic() >= due:
                    due = time.monotonic() + limits.TELL_AGAIN
                    done, total = len(self.created), len(plan.writes)
                    self.driver.events.note(_("created {done:,} of {total:,} keys", done=done, total=total))

    def _commit_transaction(self, transaction: bytes) -> bool:
        node = self.member.node
        action = commands.create_keys(self.member.ctl)
        step = s.Step(node.name, run_paths(node, self.run), "")

        def check_pause_and_open() -> io.BytesIO:
            self.check_pause()  # before each attempt, because a retry can come minutes after the first
            return io.BytesIO(transaction)

        result = self.driver.run_action_with_upload(step, action, check_pause_and_open)
        return Probe(action.command, commands.parse_txn_response).parse(result).succeeded

    def _create_absent_keys(self, values: Mapping[bytes, bytes]) -> None:
        left = dict(values)
        for __ in values:  # each failed comparison shows another key that a controller has created
            if self._commit_transaction(commands.build_create_txn(list(left.items()))):
                self.created.update(left)
                return
            for key in self.member.existing(left):
                del left[key]
            if not left:
                return
        raise _build_contention_error()

    def _replace_conflicting_key(self, conflict: Conflict, plan: UndeletePlan) -> None:
        key = conflict.earlier.key
        for __ in range(_ATTEMPTS):  # an update of its status can come between the read and the write
            now = dict(self.member.read_keys([key])).get(key)
            if now is None or fingerprint_object(key, now.value) != conflict.fingerprint:
                return  # the operator agreed to give up another version. The final check names it
            self.driver.journal.write("replace", name=format_key_name(key), revision=now.revision)
            value = plan.value_to_write(self.history, conflict.earlier, now.value)
            if self._commit_transaction(commands.build_replace_txn(key, value, now.revision)):
                self.replaced[key] = now.revision
                if objects.object_name_of(key) is not None:
                    self.displaced[key] = now.value
                return

    def watch_and_revert_deletions(self, seconds: float, sleep: Callable[[float], None]) -> None:
        """Wait, and meanwhile put back the live version of each replaced object that Kubernetes deletes.

        The earlier version can refer to something that is gone, such as a token to its ServiceAccount's old uid.
        """
        left = seconds
        while True:
            if self._restore_displaced_if_deleted():
                left = limits.CONTROLLERS_SETTLE  # the final check must see whether that version stays
            if left <= 0:
                return
            sleep(limits.POLL)
            left -= limits.POLL

    def _restore_displaced_if_deleted(self) -> bool:
        deleted = sorted(self.displaced.keys() - self.member.existing(self.displaced))
        for key in deleted:
            value = self.displaced.pop(key)
            if not self._has_live_namespace_and_crd(key):  # it went with those, and not because of our write
                continue
            self.driver.journal.write("put-back", name=format_key_name(key), revision=self.replaced[key])
            if self._commit_transaction(commands.build_create_txn([(key, value)])):
                self.put_back.add(key)
        return bool(deleted)

    def _has_live_namespace_and_crd(self, key: bytes) -> bool:
        # A built-in kind has never had a definition.
        needed = [each for each in objects.namespace_and_crd_keys(key) if any(self.history.iter_key_versions(each))]
        live = self.member.values(needed)
        return len(live) == len(needed) and not any(map(objects.is_terminating, live.values()))

    def _reserve_node_ports(self, plan: UndeletePlan) -> None:
        """Mark the services' node ports as taken. The API server would hand them out for up to three more minutes."""
        ports: set[str] = set()
        services = [write for write in plan.writes if write.key.startswith(SERVICES)]
        live = self.member.values(write.key for write in services if write.key in plan.replaces)
        for write in services:
            ports |= objects.node_ports(plan.value_to_write(self.history, write, live.get(write.key, b"")))
        if not ports:
            return
        for __ in range(_ATTEMPTS):
            now = dict(self.member.read_keys([NODE_PORTS])).get(NODE_PORTS)
            if now is None:
                return
            value = objects.with_ports_reserved(now.value, ports)
            if value == now.value or self._commit_transaction(
                commands.build_replace_txn(NODE_PORTS, value, now.revision)
            ):
                return
        raise _build_contention_error()


def poll_until_true(condition: Callable[[], bool], sleep: Callable[[float], None]) -> bool:
    """Poll a condition for up to `limits.CONTROLLERS` seconds, and return whether it became true."""
    deadline = time.monotonic() + limits.CONTROLLERS
    while not condition():
        if time.monotonic() >= deadline:
            return False
        sleep(limits.POLL)
    return True


def await_claims_and_list_unbound(
    member: RunningMember, history: KeyHistory, writes: Sequence[KeyWrite], sleep: Callable[[float], None]
) -> list[bytes]:
    """Wait until Kubernetes has bound the claims among the writes to their old volumes. Return those that it has not."""
    pending: dict[bytes, tuple[str, bytes]] = {}
    for write in writes:
        value = history.read_value(write) if write.key.startswith(CLAIMS) else b""
        if objects.status_phase_of(value) == "Bound":
            pending[write.key] = (
                objects.parse_metadata_or_empty(value).uid,
                VOLUMES + objects.bound_volume_name(value).encode(),
            )
    lost: list[bytes] = []

    def are_all_bound_or_lost() -> bool:
        now = member.values([*pending, *(volume for __, volume in pending.values())])
        for key, (uid, volume_key) in list(pending.items()):
            claim, volume = now.get(key, b""), now.get(volume_key, b"")
            if (
                not volume
                or objects.parse_metadata_or_empty(claim).uid != uid
                or objects.bound_claim_uid(volume) not in ("", uid)
            ):
                lost.append(key)
                del pending[key]
            # The claim's own status is only our copy.
            elif objects.status_phase_of(claim) == objects.status_phase_of(volume) == "Bound":
                del pending[key]
        return not pending

    poll_until_true(are_all_bound_or_lost, sleep)
    return [*lost, *pending]


def find_vanished_and_changed_keys(
    member: RunningMember,
    history: KeyHistory,
    writes: Sequence[KeyWrite],
    written: set[bytes],
    *,
    plan: UndeletePlan | None = None,
) -> tuple[list[bytes], list[Conflict]]:
    """Return the keys whose objects have gone again, and those that do not have the wanted content."""
    expected = {write.key: write for write in writes}
    vanished: list[bytes] = []
    conflicts: list[Conflict] = []
    for batch in commands.split_into_txn_batches((write.key, write.size) for write in writes):
        stored = dict(member.read_keys(batch))
        for key in batch:
            write, now = expected[key], stored.get(key)
            then = history.read_value(write)
            if (
                objects.is_replaced_by_controller(key, then)
                or objects.has_pod_or_job_finished(key, then)
                or (plan and key in plan.adopted)
            ):
                continue  # controllers delete these in their normal work
            if now is None or objects.is_terminating(now.value):
                vanished.append(key)
            elif key not in written:
                conflicts += filter(None, [find_conflict(history, write, then, now.value)])
            elif _was_recreated(plan.value_to_write(history, write) if plan else then, now):
                vanished.append(key)
            elif _is_value_comparable(key, then) and (conflict := find_conflict(history, write, then, now.value)):
                conflicts.append(replace(conflict, state="overwritten", protected=_CHANGED_AGAIN))
    return vanished, conflicts


def _is_value_comparable(key: bytes, value: bytes) -> bool:
    """Return whether another value means another content. In an encrypted object, it can be only the status."""
    if objects.object_name_of(key) is None:
        return not is_heartbeat_key(key)
    return key.startswith((SECRETS, CONFIG_MAPS)) or objects.parse_object_metadata(value) is not None


def _was_recreated(written: bytes, current: commands.StoredKey) -> bool:
    """Return whether a key was deleted and created again since we wrote it, and not just updated."""
    if uid := objects.parse_metadata_or_empty(written).uid:
        return objects.parse_metadata_or_empty(current.value).uid != uid
    return current.version == 1 and current.value != written
