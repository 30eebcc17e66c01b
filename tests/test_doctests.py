"""The examples in the docstrings of the source."""

import doctest
import importlib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
FILES = [path.relative_to(ROOT) for path in sorted(ROOT.glob("fleetrecover/**/*.py")) if b">>> " in path.read_bytes()]


@pytest.mark.parametrize("path", FILES, ids=str)
def test_the_doctests_pass(path):
    name = ".".join(path.with_suffix("").parts).removesuffix(".__init__")
    result = doctest.testmod(importlib.import_module(name), verbose=False, optionflags=doctest.ELLIPSIS)
    assert result.attempted > 0
    assert result.failed == 0
