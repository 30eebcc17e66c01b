"""Random cells of the fault matrix: `undo` instead of the same command again."""

import pytest

from tests.e2e.faults import some_cells, some_version

pytestmark = [pytest.mark.lab, pytest.mark.timeout(3600), pytest.mark.slow]


def test_undo_restores_everything_after_an_injected_fault() -> None:
    some_cells(some_version("undo"), undo=True)


def test_an_undo_that_raises_the_revision_is_finished_after_an_injected_fault() -> None:
    some_cells(some_version("raise"), job="raise", only="Seed,OpenRun,StartOriginal,FinishRun")
