"""The program with the stand-in runtime in it: `python -m tests.runtime WORD…` is `fleetrecover WORD…`."""

import sys

from fleetrecover import runtime
from fleetrecover.cli import root
from fleetrecover.inventory import loader
from tests.runtime.processes import Processes

if __name__ == "__main__":
    runtime.KINDS[Processes().name] = lambda *_: Processes()
    loader.CHOICES = {**loader.CHOICES, "runtime": (*loader.CHOICES["runtime"], Processes().name)}
    sys.exit(root.run_command_line(sys.argv[1:]))
