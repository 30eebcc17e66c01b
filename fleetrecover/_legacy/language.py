"""Released names of the translation code that the package no longer uses."""

from __future__ import annotations

from fleetrecover.language import told

LEAST = 8


def labelled(text: str, width: int) -> str:
    """Translate a text. A padded label now keeps its own width: see `language.padded`."""
    return told(text)
