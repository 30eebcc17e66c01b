"""How far a transfer is: it stands in the line of its node, on a real terminal, and not a byte of it where there is none."""

import subprocess
import sys

import pytest

from tests.report.screens import seen

pytestmark = pytest.mark.long

PROGRAM = """
import io
from fleetrecover.cli.subcommands.snapshot import report_transfer_progress
from fleetrecover.cli import context as cli
from fleetrecover.model import Command, Host, Result
from fleetrecover.report.live import show_live_view
from fleetrecover.report.waits import PatientTransport
class Carrier:
    def upload(self, host, command, source, told):
        told(3_000_000)
        look()
        return Result(command, 0, b"", b"")
    relay = None
look = globals().get("look", lambda: None)
cli.settings.waits = waits = globals().get("waits", cli.settings.waits)
with show_live_view(waits, ["etcd1", "etcd2"]):
    carrier = PatientTransport(Carrier(), waits, 10)
    told = lambda done: report_transfer_progress("to [etcd1]", done, 10_000_000)
    carrier.upload(Host("etcd1", "192.0.2.1"), Command("receive", ""), io.BytesIO(), told)
    look()
print("between", flush=True)
"""


def test_a_terminal_shows_transfer_progress_per_host() -> None:
    told = seen(PROGRAM)
    assert told.screens[0].splitlines()[1:] == [
        "  etcd1  transferring data  [###       ] 3.0 MB of 10 MB, 0 s left",
        "  etcd2",
    ]
    assert told.screens[-1] == "between"


def test_no_progress_is_printed_without_a_terminal() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=60, check=True)
    assert (done.stdout, done.stderr) == ("between\n", "")
