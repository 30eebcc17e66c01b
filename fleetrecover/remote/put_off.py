"""Two imports of Fabric's that no connection needs, put off until somebody does (docs/decisions/0048).

Paramiko and Fabric import Invoke, and that a YAML parser for its own files of settings and `unittest.mock`, with all of
asyncio, for its `MockContext`: a third of their time, and no node can be asked before it has passed.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import Any

CALLED = {"unittest.mock": "Mock", "invoke.vendor.yaml": "safe_load"}
"""Those modules, and what Invoke 2.2 has of each: it only calls it."""


@contextmanager
def put_off() -> Iterator[None]:
    """Who imports one of those modules meanwhile gets a stand-in; whoever comes later gets the module itself."""
    stand_ins = [_StandIn(name) for name in CALLED if name not in sys.modules]
    sys.modules.update({each.__name__: each for each in stand_ins})
    try:
        yield
    finally:
        for each in stand_ins:
            each.leave()


class _StandIn(ModuleType):
    """Imports its module when what Invoke has of it is called, or when anything else of it is wanted, as by another Invoke."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # the import system's own questions
            raise AttributeError(name)
        return partial(self._call, name) if name == CALLED[self.__name__] else self._real(name)

    def leave(self) -> None:
        """Be found by no import any more."""
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]

    def _call(self, name: str, /, *given: Any, **named: Any) -> Any:
        return self._real(name)(*given, **named)

    def _real(self, name: str) -> Any:
        self.leave()
        return getattr(import_module(self.__name__), name)
