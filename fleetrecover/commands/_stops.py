"""Reads of how an etcd that keeps stopping has ended: by its own exit under systemd, or with its pod's sandbox."""

from __future__ import annotations

import re
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.commands._pod_scripts import DIRECTORIES, ENGINE, SETTINGS
from fleetrecover.commands.base import Probe
from fleetrecover.commands.shell import load_node_script, quote
from fleetrecover.etcd.output import extract_log_message
from fleetrecover.etcd.symptoms import WINDOW
from fleetrecover.model import Command, Result

# No list of fatal lines is complete, so this takes the last error of etcd, klog or logrus before systemd's remark.
_LAST_EXIT = """awk '
  /"level":"(error|fatal|panic)"| [CE] [|] |^[EF][0-9]+ [0-9]+:|level=(error|fatal)|^panic: / { error = substr($0, 1, 1000) }
  /: [Mm]ain process exited, code=/ {
    ended = ""
    if (sub(/.*code=exited, status=/, "")) ended = ($0 + 0) " " error
    error = ""
  }
  END { print ended }'
"""


def read_last_unit_exit(unit: str) -> Probe[tuple[int, str]]:
    """Read the code with which a service last exited, and its last error before that; (0, "") if it was killed or stopped."""

    def parse(result: Result) -> tuple[int, str]:
        code, __, error = result.text.strip().partition(" ")
        return (int(code), extract_log_message(error)) if re.fullmatch("[1-9][0-9]{0,2}", code) else (0, "")

    journal = f"journalctl --quiet --no-pager --output cat --since '{int(WINDOW)} seconds ago' --unit {quote(unit)}"
    return Probe(Command("last-exit", f"{journal} | {_LAST_EXIT}", timeout=limits.PEEK), parse)


@dataclass(frozen=True)
class PodStops:
    """Whether the kubelet has replaced the sandbox of etcd's pod. `drivers` are (file, cgroup driver), if the two differ."""

    replaced: bool
    drivers: tuple[tuple[str, str], ...]


def read_pod_stop_causes() -> Probe[PodStops]:
    """Read why the kubelet may keep stopping etcd's static pod."""

    def parse(result: Result) -> PodStops:
        sandboxes, drivers = 0, []
        for line in result.text.splitlines():
            match line.split():
                case ["driver", "systemd" | "cgroupfs" as driver, file]:
                    drivers.append((file, driver))
                case [name] if name.isalnum():
                    sandboxes += 1
        differ = len({driver for __, driver in drivers}) > 1
        return PodStops(sandboxes > 1, tuple(drivers) if differ else ())

    script = DIRECTORIES + ENGINE + load_node_script("pod-stops.sh", FR_SETTINGS=SETTINGS)
    return Probe(Command("pod-stops", script, timeout=limits.PEEK), parse)
