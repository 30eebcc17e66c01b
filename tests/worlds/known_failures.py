"""Failures in generated scenarios that are not fixed yet: (invariant, substring of the failure kind) → description.

Remove an entry together with its fix; `python -m tests.worlds` lists the entries that no longer match. A failure that
matches no entry fails the suite.
"""

from collections.abc import Mapping

from tests.worlds.invariants import Count

KNOWN: Mapping[tuple[str, str], str] = {}


def is_known(invariant: str, kind: str) -> bool:
    """Whether a kind of failure is written down."""
    return any(invariant == known and part in kind for known, part in KNOWN)


def unknown(count: Count) -> list[str]:
    """The kinds that were found and are not known, told with a seed."""
    return [
        f"{invariant} {number} x {kind} ({count.first[invariant, kind][0]}): {count.first[invariant, kind][1][:300]}"
        for (invariant, kind), number in sorted(count.kinds.items())
        if not is_known(invariant, kind)
    ]


def stale(count: Count) -> list[str]:
    """The lines that nothing matched."""
    return [
        f"{known} {part!r}: {what}"
        for (known, part), what in KNOWN.items()
        if not any(invariant == known and part in kind for invariant, kind in count.kinds)
    ]
