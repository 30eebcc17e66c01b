"""Whatever fails while a snapshot is restored, the same command finishes, or `undo` brings all back."""

from __future__ import annotations

import pytest

from tests.e2e.faults import some_cells

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(3600)]


@pytest.mark.parametrize(("version", "undo"), [("3.5.16", False), ("3.4.23", True)])
def test_a_restore_is_finished_or_undone(version: str, undo: bool) -> None:
    some_cells(version, undo=undo, job="restore")
