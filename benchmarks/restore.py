"""How long a restore stops the writes of three serving members, beside another version of fleetrecover.

    python -m benchmarks.restore [--against PROGRAM] [--rounds 3] [--etcd 3.4.23]

Needs root and the lab. A client writes through every member. The downtime is the longest time between two acknowledged writes.
The contenders take turns on one cluster.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from itertools import pairwise
from statistics import median

from fleetrecover.lab import Lab
from tests.e2e.witness import Witness


def downtime(lab: Lab, witness: Witness, program: list[str], snapshot: str) -> float:
    """Save a snapshot and restore it. Return the seconds without a write."""
    with tempfile.TemporaryDirectory() as state:

        def run(*words: str) -> None:
            command = [*program, "--inventory", str(lab.inventory), "snapshot", *words]
            done = subprocess.run(
                command, env=os.environ | {"FLEETRECOVER_STATE": state}, capture_output=True, check=False
            )
            if done.returncode:
                raise SystemExit(f"{command} ended with {done.returncode}:\n{done.stderr.decode()}")

        run("save", snapshot)
        witness.wait_for_writes()
        first = len(witness.writes) - 1
        run("restore", snapshot, "--replace-living", "--yes", lab.name)
    witness.wait_for_writes()
    return max(later.at - earlier.at for earlier, later in pairwise(witness.writes[first:]))


def main() -> None:
    """Print each round, and the medians."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--against", metavar="PROGRAM")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--etcd", default="3.4.23")
    args = parser.parse_args()
    programs = {"this": [sys.executable, "-m", "fleetrecover"]} | ({"other": [args.against]} if args.against else {})
    seconds: dict[str, list[float]] = {name: [] for name in programs}
    lab = Lab.up(f"restore-{os.getpid()}", etcd=args.etcd)
    try:
        with Witness(lab) as witness:
            for number in range(args.rounds):
                for name, program in programs.items():
                    seconds[name].append(downtime(lab, witness, program, f"{name}-{number}"))
                    print(f"round {number + 1}, {name}: {seconds[name][-1]:.1f} s", flush=True)
    finally:
        lab.down()
    medians = {name: median(each) for name, each in seconds.items()}
    print("medians: " + ", ".join(f"{name} {value:.1f} s" for name, value in medians.items()))
    if args.against:
        print(f"ratio: {medians['this'] / medians['other']:.2f}")


if __name__ == "__main__":
    main()
