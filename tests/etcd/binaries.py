"""Real etcd programs for the tests, from the lab's cache."""

import functools
import shutil
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError, InputError
from fleetrecover.lab import gobuild, packages
from tests.machine import unavailable

VERSIONS = ("3.3.25", "3.4.23", "3.5.16", "3.5.30")
BUILT = tuple(gobuild.list_buildable_versions())
ALL = [pytest.param(version, marks=() if version == "3.5.30" else pytest.mark.slow) for version in (*VERSIONS, *BUILT)]
"""For `parametrize`: `make test ALL=1` uses 3.5.30, `make test-all` every version. Building 3.6 and 3.7 takes minutes."""


@functools.cache
def find(version: str, program: str) -> Path:
    """Return the path of `program` of etcd `version`, fetched or built first if needed."""
    if not shutil.which("dpkg"):
        unavailable("real etcd comes from the packages of Debian or Ubuntu")
    try:
        files = packages.fetch_etcd_programs(version, lambda _: None).files
    except gobuild.NoGo as error:
        pytest.skip(f"{error.message}: {error.hint}")
    except FormatError:  # a wrong checksum is never a reason to skip
        raise
    except InputError as error:
        unavailable(error.message)
    return {path.name: path for path in files}[program]
