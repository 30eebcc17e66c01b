"""The slow tests that belong to the files of the last commits. CI runs them beside its slice."""

import subprocess
from fnmatch import fnmatch
from pathlib import PurePosixPath

COMMITS = 10
BUDGET = 300
"""Seconds of the added tests, one at a time."""

ON_THE_LAB = {
    "apply/": ("faults", "stops", "waits", "fencing", "proof"),
    "checks/": ("check", "trial"),
    "diagnosis/": ("findings", "named_causes", "sides_and_alarms", "symptoms"),
    "docker/": ("unknown_fields", "compose", "podman"),
    "endings/": ("next_command", "run_endings"),
    "flows/check": ("check",),
    "flows/recovery/": ("recover", "breaks", "left_out", "repair"),
    "flows/restore/": ("snapshots", "faults_of_restore"),
    "flows/salvage": ("salvage",),
    "flows/snapshot_trial": ("trial",),
    "flows/undo/": ("*undo*", "backing_out"),
    "history/": ("history", "undelete*"),
    "inventory/": ("init",),
    "kubernetes/": ("kubeadm*", "kubernetes"),
    "planning/recovery/": ("reseed", "repair", "repeated_recovery"),
    "planning/restore/": ("snapshots", "rke_restore"),
    "planning/undo/": ("*undo*", "backing_out"),
    "remote/": ("logins", "first_login", "networks"),
    "runtime/distributions": ("distributions",),
    "runtime/static_pod": ("static_pod*", "crio"),
    "runtime/systemd": ("systemd", "units"),
    "runtime/": ("runtimes",),
    "snapshots/": ("snapshot*", "their_snapshots", "bucket"),
    "survey/": ("round_trips", "data_directories", "dead_hosts"),
    "survivor/": ("loss_window", "lost_writes", "witness"),
    "systemd/": ("systemd", "units", "distributions"),
}
"""For each part of the package, its files in tests/e2e, without `test_` and `.py`."""


def list_changed_files(root):
    """Return the files of the last commits, those of the newest first."""
    words = ["git", "log", f"--max-count={COMMITS}", "--name-only", "--format="]
    return subprocess.run(words, cwd=root, capture_output=True, text=True, check=True).stdout.split()


def find_test_patterns(changed):
    """Return patterns for the test files of a changed file: itself, or its mirror in tests/ and its tests on the lab."""
    path = PurePosixPath(changed)
    if not path.is_relative_to("fleetrecover"):
        return [changed]
    inner = path.relative_to("fleetrecover")
    names = [name for part, names in ON_THE_LAB.items() if str(inner).startswith(part) for name in names]
    return [str("tests" / inner.with_name(f"test_{inner.name}")), *(f"tests/e2e/test_{name}.py" for name in names)]


def select(seconds, changed_files):
    """Return the tests of the changed files that fit into the budget. `seconds` has the duration of each candidate."""
    patterns = dict.fromkeys(pattern for changed in changed_files for pattern in find_test_patterns(changed))
    chosen, left = [], BUDGET
    for pattern in patterns:
        for item, duration in seconds.items():
            if duration <= left and fnmatch(item.nodeid.partition("::")[0], pattern) and item not in chosen:
                chosen.append(item)
                left -= duration
    return chosen
