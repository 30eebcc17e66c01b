"""One lab for all tests here that only break and repair it."""

import os
from collections.abc import Iterator

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.packages import find_default_etcd_version
from tests.e2e.conftest import ELECTION


@pytest.fixture(scope="module")
def shared() -> Iterator[Lab]:
    name = f"labtest-{os.getpid()}"
    lab = Lab.up(name, nodes=3, etcd=find_default_etcd_version(), election=ELECTION)
    yield lab
    Lab.clear(name)


@pytest.fixture(scope="module")
def broken() -> set[str]:
    """The names of the labs that a test may have broken."""
    return set()


@pytest.fixture
def healthy(shared: Lab, broken: set[str]) -> Lab:
    """The shared lab with a healthy cluster, for a test that leaves it so."""
    if shared.name in broken:
        shared.reset_etcd()
        broken.clear()
    return shared


@pytest.fixture
def lab(healthy: Lab, broken: set[str]) -> Lab:
    """The same, for a test that breaks it."""
    broken.add(healthy.name)
    return healthy
