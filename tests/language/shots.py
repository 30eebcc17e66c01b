"""What a Chinese terminal of 80, 100 and 160 columns shows, kept as text: `python -m tests.language --write` makes it anew."""

from dataclasses import replace
from pathlib import Path

from tests.golden.terminals import SHOTS, shot_text

KEPT = Path(__file__).parent / "texts"
NAMES = ("survey", "diagnose", "plan", "recover", "verify", "check", "undo", "report", "snapshot-list", "restore")


def shot(name: str) -> str:
    """The same as the English one of that name, in Chinese."""
    there = SHOTS[name]
    return shot_text(replace(there, words=("--lang", "zh", *there.words)))
