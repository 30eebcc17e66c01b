"""Save round trips: remember what a survey sent to each node, so that the next one can send it in a single batch."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from fleetrecover import limits
from fleetrecover.facts import Survey
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.remote import Policy
from fleetrecover.shell.base import Probe
from fleetrecover.survey.reader import BESIDE, IMAGES, VERSION, NodeReader

CONTENTS = (IMAGES, "wal-file", "ranges")
"""Probes that read content which rarely changes between surveys."""
AROUND = (
    *("endpoint-status", "endpoint-health", "member-list", "alarm-list"),
    *("stamps", "signs", "made", "certificates", "peer-ports", "starters", "programs"),
    *("local-addresses", "other-databases", "container-logs", "service-logs"),
    *("launcher", "kubelet-log", "kubelet-change", "pod-setup", "changed-files", "kubeadm-certificates"),
    *("recent-log", "flush-times", "stoppers", "peer-callers", "foreign-files", "data-users"),
)
"""Probes about the etcd from before the run and its environment, which `Prefetcher.set_next_survey_commands` drops."""


@dataclass(kw_only=True)
class Prefetcher:
    """Predicts the commands of each node's next survey, and holds results that arrived before they were needed. Thread-safe."""

    background_survey: Callable[[], Survey] | None = None  # waits for a survey that was started early; used once
    extra_probes: tuple[Probe[Any], ...] = ()  # sent with each survey; see `pop_extra_results`
    # These are by host.
    _extra_results: dict[str, dict[Command, Result]] = field(default_factory=dict)
    _steady: dict[str, tuple[dict[Command, Result], float]] = field(default_factory=dict)  # with the monotonic time
    _prefetched: dict[str, tuple[dict[Command, Result], float]] = field(default_factory=dict)  # with the Unix time
    _reusable: dict[str, dict[Command, Result]] = field(default_factory=dict)  # for the next survey, however late
    _commands: dict[tuple[str, bool], tuple[Command, ...]] = field(default_factory=dict)  # with and without logs
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def expected_commands(self, name: str, *, logs: bool) -> tuple[Command, ...]:
        """Return the commands that the next survey will send to an unchanged node, with or without logs."""
        with self._lock:
            return self._commands.get((name, logs), ())

    def commands_to_refresh(self, name: str) -> tuple[Command, ...]:
        """Return the `expected_commands`, without the STEADY ones if their results are still fresh."""
        with self._lock:
            steady = self._fresh_steady_results(name)
        return tuple(each for each in self.expected_commands(name, logs=True) if each not in steady)

    def store_prefetched(self, name: str, results: dict[Command, Result], since: float) -> None:
        """Store results of the `commands_to_refresh`, which came with another batch, for the next survey."""
        with self._lock:
            self._prefetched[name] = self._fresh_steady_results(name) | results, since

    def reuse_program_results(self) -> None:
        """Let the next survey skip the test of the programs on each node that has passed it."""
        with self._lock:
            for name, (known, __) in self._steady.items():
                self._reusable[name] = {
                    each: known[each] for each in known if each.name == "programs" and known[each].ok
                }

    def note_etcd_stopped(self) -> None:
        """Note that every etcd was just stopped, so that the next survey reuses the fresh BESIDE results."""
        with self._lock:
            for name in self._steady:
                if known := self._fresh_steady_results(name):
                    self._reusable[name] = {each: known[each] for each in known if each.name in BESIDE}

    def _fresh_steady_results(self, name: str) -> dict[Command, Result]:
        """Return a node's STEADY results, or none if they are too old to be reused."""
        known, at = self._steady.get(name, ({}, 0.0))
        return known if time.monotonic() - at < limits.FRESH else {}

    def make_reader(self, host: Host, transport: Transport, policy: Policy | None) -> NodeReader:
        """Return a node's reader for a new survey, preloaded with the results from `store_prefetched` if they are fresh."""
        with self._lock:
            results, since = self._prefetched.pop(host.name, ({}, 0.0))
            reusable = self._reusable.pop(host.name, {})
        if time.time() - since > limits.FRESH:
            return NodeReader(host, transport, reusable, policy=policy)
        return NodeReader(host, transport, dict(results), dict.fromkeys(results), since, policy=policy)

    def record_sent_commands(self, reader: NodeReader, *, logs: bool) -> None:
        """Record the commands that a survey sent to a node, except CONTENTS, which are read only after a change."""
        came = {
            each.command: reader.ahead.pop(each.command) for each in self.extra_probes if each.command in reader.ahead
        }
        with self._lock:
            self._extra_results[reader.host.name] = came
            asked = tuple(each for each in reader.asked if each.name not in CONTENTS and each not in came)
            self._commands[reader.host.name, logs] = asked
            if logs and reader.since is None:
                self._steady[reader.host.name] = (
                    self._version_and_program_results(reader.host.name) | reader.steady,
                    time.monotonic(),
                )

    def pop_extra_results(self, name: str) -> dict[Command, Result]:
        """Return a node's results for the `extra_probes`, and forget them."""
        with self._lock:
            return self._extra_results.pop(name, {})

    def set_next_survey_commands(self, name: str, wanted: Sequence[Probe[Any]]) -> None:
        """Set the commands of the next survey without logs: the node's identity and instances, and `wanted` for its
        etcd.

        The runtime's version and the missing programs are reused from the first survey.
        """
        with self._lock:
            self._reusable[name] = self._version_and_program_results(name)
            known = (each for each in self._commands.get((name, True), ()) if each.name not in AROUND)
            wanted_now = (*known, *(probe.command for probe in wanted))
            self._commands[name, False] = tuple(each for each in wanted_now if each not in self._reusable[name])

    def _version_and_program_results(self, name: str) -> dict[Command, Result]:
        steady = self._steady.get(name, ({}, 0.0))[0]
        return {each: steady[each] for each in steady if each.name in (VERSION, "programs")}
