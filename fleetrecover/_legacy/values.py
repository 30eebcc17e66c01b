"""The decorator of the released `fleetrecover.frozen`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeVar

T = TypeVar("T")


def frozen(cls: type[T]) -> type[T]:
    """Make a class a frozen dataclass."""
    return dataclass(frozen=True)(cls)
