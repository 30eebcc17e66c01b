"""Whatever fails at whatever moment, the same command finishes: random cells of the fault matrix."""

import pytest

from tests.e2e.faults import some_cells, some_version

pytestmark = [pytest.mark.lab, pytest.mark.timeout(3600), pytest.mark.slow]


def test_repeating_recover_finishes_after_an_injected_fault() -> None:
    some_cells(some_version("recover"))


def test_repeating_recover_finishes_after_a_fault_on_etcd_without_learners() -> None:
    some_cells("3.3.25")
