"""The last screen of an undo."""

import pytest

from fleetrecover.cli.context import settings
from fleetrecover.cli.subcommands.runs import _print_undo_result
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.flows.undo.flow import UndoReport

VERIFIED = Verification((CheckResult("members", True, "n1, n2"),), ("n1", "n2"), 41, True)


@pytest.mark.parametrize("verification", [VERIFIED, None])
def test_an_undo_has_a_verify_line_only_if_it_has_verified_the_cluster(verification, monkeypatch, capsys) -> None:
    monkeypatch.setattr(settings, "_consoles", {})
    _print_undo_result(UndoReport("r1", "undone", ("n1", "n2"), is_available=True, verification=verification))
    assert ("Verify: 1 of 1 checks passed, hashes match\n" in capsys.readouterr().out) is (verification is not None)
