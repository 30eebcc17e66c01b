"""A small dose of the fuzzing; `python -m tests.etcd.fuzz` gives the full one."""

import contextlib

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from fleetrecover.errors import FormatError
from tests.etcd import fuzz


@pytest.mark.slow
def test_mutated_inputs_are_parsed_or_refused_quickly() -> None:
    scores = fuzz.run(200 * len(fuzz.TARGETS), seed=7)
    for score in scores.values():
        assert score.seen == 200
        assert score.slowest < 2.0
    assert any(score.refused for score in scores.values())


def test_the_fuzz_seed_inputs_are_valid() -> None:
    """Otherwise nothing behind the first check would be reached."""
    for source in fuzz.SOURCES:
        fuzz.read_wal(source, source.wal)
        fuzz.read_db(source, source.db)
        assert source.log.snapshot.index > 0
        assert source.log.last.index >= source.log.snapshot.index
    assert [source.facts.storage_version for source in fuzz.SOURCES] == ["3.7.0", "3.6.0", "3.7.0"]


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize("target", fuzz.TARGETS, ids=lambda target: target.name)
@given(data=st.binary(max_size=4096))
@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
def test_random_bytes_raise_only_format_errors(target: fuzz.Target, data: bytes) -> None:
    with contextlib.suppress(FormatError):
        target.read(data)
