"""A change of a reader changes what is told of some file: here it is seen of which."""

from __future__ import annotations

import pytest

from tests.etcd.fuzz import TARGETS
from tests.etcd.outcomes import digests, kept, outcome

LONG = ("wal, 3.6.14, resealed", "wal, 3.7.1, resealed")


@pytest.mark.parametrize(
    "name", [pytest.param(each.name, marks=pytest.mark.long if each.name in LONG else ()) for each in TARGETS]
)
def test_what_is_told_of_it(name: str) -> None:
    was, now = kept()[name], digests(name)
    changed = [number for number, (old, new) in enumerate(zip(was, now, strict=True)) if old != new]
    if changed:
        pytest.fail(
            f"{len(changed)} of {len(now)} are told otherwise. Number {changed[0]}, now:\n{outcome(name, changed[0])[:3000]}\n"
            "if that is right: python -m tests.golden --write",
            pytrace=False,
        )
