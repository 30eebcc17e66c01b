"""`check --all` over many inventories of stand-in hosts: seconds and memory. `python -m benchmarks.estate [125 250 500]`

Two hosts each, every second cluster has one that is away. Each size has a process of its own: memory is never given back.
"""

from __future__ import annotations

import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SIZES = (125, 250, 500)


def measured(count: int) -> tuple[float, float]:
    """Seconds, and the most memory that was in use, in MB, for so many inventories."""
    from fleetrecover.flows.check import check_many
    from fleetrecover.model import Fleet
    from fleetrecover.report.metrics import Metrics
    from tests.cli.test_check import AWAY, inventory
    from tests.fakes.transport import FakeTransport
    from tests.survey.builders import sound

    def reach(fleet: Fleet) -> FakeTransport:
        away = int(fleet.cluster[1:]) % 2
        return FakeTransport({"etcd1": sound(1), "etcd2": AWAY if away else sound(2)})

    metrics = Metrics()
    with tempfile.TemporaryDirectory() as name:
        for number in range(count):
            (Path(name) / f"{number:05}.toml").write_text(inventory(f"c{number:05}"))
        begun = time.monotonic()
        rows = check_many(Path(name), reach, metrics.add)
        seconds = time.monotonic() - begun
    assert len(rows) == count and metrics.text()
    return seconds, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def main(words: list[str]) -> None:
    """One line for each size."""
    if words[:1] == ["--one"]:
        seconds, memory = measured(int(words[1]))
        print(
            f"{int(words[1]):6} inventories: {seconds:6.1f} s, {1000 * seconds / int(words[1]):5.1f} ms each, {memory:4.0f} MB"
        )
        return
    for size in map(int, words or SIZES):
        subprocess.run([sys.executable, "-m", "benchmarks.estate", "--one", str(size)], check=True)


if __name__ == "__main__":
    main(sys.argv[1:])
