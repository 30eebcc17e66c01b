"""Allow one run at a time: a run locks every node that it may change, and sends heartbeats.

The lock is a directory on the node, taken with `mkdir`, so it works from any workstation. The holder writes a counter there
every few seconds. A run that finds a node locked watches that counter. If it changes on any node, the holder is alive
(exit 23). If it changes nowhere, or the holder was a local process that has exited, the lock is broken and taken. No
clocks are compared. A holder that was suspended meanwhile fails at its next write, because every write checks the
lock's token.
"""

import getpass
import os
import posixpath
import secrets
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from types import TracebackType

from fleetrecover import limits
from fleetrecover.errors import (
    FleetRecoverError,
    Held,
    OutcomeUnknown,
    Refused,
    RemoteError,
    StoppedPartWay,
    Undetermined,
)
from fleetrecover.facts import Lease as HoldFacts, NodeFacts
from fleetrecover.language import _
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.remote import READ_POLICY, fan_out, probe_hosts
from fleetrecover.shell import actions, probes
from fleetrecover.shell.base import Action, parse_blocking_action
from fleetrecover.shell.codes import REFUSALS
from fleetrecover.shell.paths import DEFAULT_DATA, RunPaths, runs_root_for_absent_disk
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.clock import utc_now_iso


@dataclass(frozen=True)
class LeaseHolder:
    """The identity that this process writes into a lock, for other runs to read."""

    token: str
    run: str
    who: str
    host: str
    pid: int
    born: str
    since: str


def read_process_start_time(pid: int) -> str:
    """Return the start time of a process (field 22 of /proc/PID/stat, in clock ticks), or "" if it does not exist."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[19]
    except OSError, IndexError:
        return ""


def build_lock_holder(run: str) -> LeaseHolder:
    """Return this process's identity as a lock holder, with a new token."""
    pid = os.getpid()
    return LeaseHolder(
        token=secrets.token_hex(16),
        run=run,
        who=getpass.getuser(),
        host=read_local_host_and_boot_id(),
        pid=pid,
        born=read_process_start_time(pid),
        since=utc_now_iso(),
    )


def read_local_host_and_boot_id() -> str:
    """Return this machine's host name and boot id, which distinguish a local lock holder from a remote one."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        boot = "?"
    return f"{socket.gethostname()} {boot}"


def has_local_holder_exited(hold: HoldFacts) -> bool:
    """Return whether the lock holder was a process on this machine that has exited."""
    # Compare start times, because the pid may have been reused by another process.
    return (
        hold.host == read_local_host_and_boot_id()
        and bool(hold.born)
        and read_process_start_time(hold.pid) != hold.born
    )


def build_lock_failure_error(node: NodeFacts, backup_root: str, result: Result) -> FleetRecoverError:
    """Return the error for a lock that could not be taken. Nothing has changed, and locks already taken are released."""
    stderr, where = result.error_text[-200:], posixpath.dirname(backup_root)
    full = "No space left on device" in stderr or "Disk quota exceeded" in stderr
    if full or (node.data is not None and node.data.free < 1 << 20):
        return Refused(
            _(
                "{node}: no space is left on the filesystem of {backup_root}, so neither etcd nor fleetrecover can "
                "write there; nothing was changed",
                node=node.name,
                backup_root=backup_root,
            ),
            hint=_(
                "free some space on the filesystem of {location} on {node}, then run the same command again",
                location=where,
                node=node.name,
            ),
        )
    if result.exit_code in REFUSALS:
        return Refused(
            _(
                "{node}: {backup_root}: {refusals}; nothing was changed",
                node=node.name,
                backup_root=backup_root,
                refusals=REFUSALS[result.exit_code],
            ),
            hint=_(
                "check the owner and mode of {backup_root} on {node}: backups need a directory that only the login user "
                "can write to",
                backup_root=backup_root,
                node=node.name,
            ),
        )
    return StoppedPartWay(
        _(
            "{node}: cannot lock the node: {details}; nothing else was changed",
            node=node.name,
            details=stderr or _("exit code {exit_code}", exit_code=result.exit_code),
        ),
        hint=_(
            "check that {backup_root} is writable on {node}, then run the same command again",
            backup_root=backup_root,
            node=node.name,
        ),
    )


class NodeLease:
    """A context manager that locks the accessible nodes. Raises Held."""

    def __init__(
        self,
        transport: Transport,
        nodes: Sequence[NodeFacts],
        paths: Callable[[NodeFacts], RunPaths],
        holder: LeaseHolder,
        *,
        sleep: Callable[[float], None] = time.sleep,
        note: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.transport = transport
        self.nodes = [node for node in nodes if node.is_accessible]
        self.paths = {node.name: paths(node) for node in self.nodes}
        self.data = {node.name: node.data.path if node.data else DEFAULT_DATA for node in self.nodes}
        self.holder = holder
        self.token = holder.token
        self._sleep = sleep
        self._note = note
        self._locked_hosts: list[Host] = []
        self._busy_checks: dict[str, Result] = {}  # by node: whether an earlier run's script was running at lock time
        self.is_uncontended = all(node.hold is None for node in nodes)
        """True while neither the survey nor taking the locks has met another run."""
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> NodeLease:
        try:
            # Lock the first node alone, so that of two simultaneous runs one gets it and the other locks nothing.
            self._lock_nodes(self.nodes[:1])
            self._lock_nodes(self.nodes[1:])
            for host in self._locked_hosts:
                self._threads.append(
                    threading.Thread(target=self._send_heartbeats, args=(host,), name=f"hold {host.name}", daemon=True)
                )
                self._threads[-1].start()
            for node in self.nodes:
                self._await_earlier_scripts(node, self._busy_checks[node.name])
                self._move_spare_run_records(node)
        except RemoteError as error:
            self._stop_heartbeats_and_unlock()
            raise Undetermined(
                _("{error}; the node could not be locked, so nothing was changed", error=error.message),
                hint=_("run the same command again"),
            ) from error
        except BaseException:
            self._stop_heartbeats_and_unlock()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self._stop_heartbeats_and_unlock()

    def refuse_if_another_run_is_live(self) -> None:
        """Raise Held if another live run has locked any of the nodes. This takes no lock and changes nothing."""
        # One run locks many nodes, and `_refuse_if_heartbeat_changes` checks its heartbeat on all of them.
        watched = set()
        for node in self.nodes:
            hold = self._read_lock(node)
            if hold is None or hold.token in watched or (hold.host, hold.pid) == (self.holder.host, self.holder.pid):
                continue
            watched.add(hold.token)
            if not has_local_holder_exited(hold):
                self._refuse_if_heartbeat_changes(node, hold)

    def _stop_heartbeats_and_unlock(self) -> None:
        self._stop.set()
        end = time.monotonic() + limits.HEARTBEAT + limits.LET_GO
        for thread in self._threads:
            thread.join(timeout=max(0.0, end - time.monotonic()))
        self._release_locks()

    def _lock_nodes(self, nodes: Sequence[NodeFacts]) -> None:
        by_name = {node.name: node for node in nodes}
        outcomes = fan_out([node.host for node in nodes], lambda host: self._lock_node(by_name[host.name]))
        for outcome in outcomes.values():
            if isinstance(outcome, RemoteError):
                raise outcome

    def _lock_node(self, node: NodeFacts) -> None:
        action = actions.acquire_lock(self.paths[node.name], asdict(self.holder), self.token)
        still = replace(
            actions.check_lock_held().guard_with_lock(self.paths[node.name].lock_dir, self.token), after_good=True
        )
        for __ in range(3):
            result, in_use_guard = self._send_with_retries(node.host, action.command, still)
            if result.exit_code == 0:
                self._locked_hosts.append(node.host)
                self._busy_checks[node.name] = in_use_guard
                return
            self.is_uncontended = False
            if result.exit_code != actions.HELD:
                raise build_lock_failure_error(node, self.paths[node.name].backup_root, result)
            self._break_lock_if_holder_dead(node)
        raise Held(_("{node} keeps being locked by another run", node=node.name))

    def _move_spare_run_records(self, node: NodeFacts) -> None:
        """Move what was recorded while the node's disk was absent to where every step expects it."""
        paths, spare = self.paths[node.name], runs_root_for_absent_disk(self.data[node.name])
        for run_dir in node.run_dirs:
            if posixpath.dirname(run_dir.path) == spare != paths.backup_root:
                action = actions.move_run_dir_to_data_disk(paths, run_dir.path)
                [result] = self._send_with_retries(node.host, action.guard_with_lock(paths.lock_dir, self.token))
                if result.exit_code != 0:
                    raise build_lock_failure_error(node, paths.backup_root, result)

    def _await_earlier_scripts(self, node: NodeFacts, busy_check: Result) -> None:
        """Wait until no script of an earlier run is running on the node, up to that script's timeout.

        Until then a survey would see a state that is still changing. `busy_check` is the result of the check made when the
        lock was taken. Raises Held if the script does not end.
        """
        command = actions.check_lock_held().guard_with_lock(self.paths[node.name].lock_dir, self.token)
        waited, reported_at = 0.0, -limits.TELL_HOLD
        limit: float | None = None
        while (busy := parse_blocking_action(busy_check)) is not None:
            self.is_uncontended = False
            limit = busy.seconds if limit is None else limit
            if waited >= limit:
                raise Held(
                    _(
                        "{node}: a command of an earlier run ({busy}) is still running after {waited:.0f} s; nothing "
                        "was changed",
                        node=node.name,
                        busy=busy.name,
                        waited=waited,
                    ),
                    hint=_("wait until it exits on the node, then run the same command again"),
                )
            if waited - reported_at >= limits.TELL_HOLD:
                reported_at = waited
                self._note(
                    _(
                        "{node}: waiting for a command of an earlier run ({busy}) to exit ({waited:.0f} s elapsed, "
                        "timeout {limit:.0f} s)",
                        node=node.name,
                        busy=busy.name,
                        waited=waited,
                        limit=limit,
                    )
                )
            self._sleep(limits.HEARTBEAT)
            waited += limits.HEARTBEAT
            [busy_check] = self._send_with_retries(node.host, command)

    def _send_with_retries(self, host: Host, *commands: Command) -> list[Result]:
        # Taking or breaking the same lock twice is harmless, so an unknown outcome can be retried.
        return READ_POLICY.run(lambda: self.transport.batch(host, commands))

    def _break_lock_if_holder_dead(self, node: NodeFacts) -> None:
        hold = self._read_lock(node)
        if hold is None:
            return
        if not has_local_holder_exited(hold):
            self._refuse_if_heartbeat_changes(node, hold)
        self._send_with_retries(node.host, actions.break_lock(self.paths[node.name], hold.token).command)

    def _read_lock(self, node: NodeFacts) -> HoldFacts | None:
        probe = probes.list_data_dir(self.data[node.name])
        return READ_POLICY.run(lambda: NodeReader(node.host, self.transport).read(probe)).hold

    def _read_heartbeats(self, token: str) -> Mapping[str, str]:
        by_name = {node.name: node for node in self.nodes}
        found = probe_hosts([node.host for node in self.nodes], lambda host: self._read_lock(by_name[host.name]))
        return {name: hold.beat for name, hold in found.items() if isinstance(hold, HoldFacts) and hold.token == token}

    def _refuse_if_heartbeat_changes(self, node: NodeFacts, hold: HoldFacts) -> None:
        """Watch the lock's heartbeat for `limits.WATCH` seconds, and raise Held if it changes."""
        self._note(
            _(
                "{node} is locked by run {run} of {user} since {since}; waiting up to {watch:.0f} s for its heartbeat",
                node=node.name,
                run=hold.run,
                user=hold.who,
                since=hold.since,
                watch=limits.WATCH,
            )
        )
        before = self._read_heartbeats(hold.token)
        waited = 0.0
        while waited < limits.WATCH:
            self._sleep(limits.HEARTBEAT)
            waited += limits.HEARTBEAT
            after = self._read_heartbeats(hold.token)
            # A missing counter is not a heartbeat: a dead holder's lock can be read while it is half removed.
            if any(after[name] not in {"", beat} for name, beat in before.items() if name in after):
                machine = hold.host.split(" ")[0]
                raise Held(
                    _(
                        "{node} is locked by run {run}: {user} on {machine}, process {pid}, since {since}",
                        node=node.name,
                        run=hold.run,
                        user=hold.who,
                        machine=machine,
                        pid=hold.pid,
                        since=hold.since,
                    ),
                    hint=_("wait for that run to finish, or stop its process. The lock of a dead run does not block"),
                )

    def _send_heartbeats(self, host: Host) -> None:
        """Send heartbeats to one node. Each node has a thread, so that an unresponsive one cannot delay the others."""
        count = 0
        while not self._stop.wait(limits.HEARTBEAT):
            count += 1
            self._try_action(host, actions.write_lock_heartbeat(self.paths[host.name], self.token, count))

    def _try_action(self, host: Host, action: Action) -> bool:
        """Run an action and return whether it succeeded. An unreachable node stays locked until a later run breaks the
        lock.
        """
        try:
            [result] = self.transport.batch(host, [action.command])
        except RemoteError, OutcomeUnknown:
            return False
        return result.ok

    def _release_locks(self) -> None:
        taken, self._locked_hosts = self._locked_hosts, []
        fan_out(taken, lambda host: self._try_action(host, actions.release_lock(self.paths[host.name], self.token)))
