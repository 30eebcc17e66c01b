"""The alarms that a cluster has raised."""

from __future__ import annotations

from collections.abc import Iterable

from fleetrecover.facts import NodeFacts

NOSPACE, CORRUPT = "NOSPACE", "CORRUPT"
DEFAULT_QUOTA = 2 * 1024**3


def raised_alarm_kinds(nodes: Iterable[NodeFacts]) -> frozenset[str]:
    """Return the kinds of alarm that these members report. For one that could not be queried, its database counts."""
    kinds: set[str] = set()
    for node in nodes:
        if node.alarms is not None:
            kinds |= {alarm.partition(" ")[0] for alarm in node.alarms}
        elif node.db is not None:
            kinds |= {alarm.kind for alarm in node.db.alarms}
    return frozenset(kinds)
