"""What scripts print, made into values: odd lines are none, and too few are an error."""

from __future__ import annotations

from typing import TypeVar

import pytest

from fleetrecover.commands import inspect, login_shell, seed, services
from fleetrecover.commands.base import Probe
from fleetrecover.commands.restore import Dependent
from fleetrecover.errors import FormatError
from fleetrecover.model import Result

T = TypeVar("T")


def read(probe: Probe[T], text: str) -> T:
    return probe.parse(Result(probe.command, 0, text.encode(), b""))


def test_a_service_by_its_name() -> None:
    assert read(services.state("etcd"), "etcd.service+7\nrunning\nr1\n") == ("etcd.service+7", "running", "r1")
    assert read(services.state("etcd"), "etcd.service+7\nexited") == ("etcd.service+7", "exited", "")
    assert read(services.state("etcd"), "") is None


def test_what_lives_by_etcd_is_told_in_six_words() -> None:
    said = "apiserver apiserver.service running always 77 0\nsomething else\n\n"
    assert read(services.neighbours(["apiserver"]), said) == (
        Dependent("apiserver", "apiserver.service", "running", "always", "77", 0),
    )
    assert services.neighbours([]).command.script == "true\n"


def test_as_many_parts_of_files_come_back_as_were_asked_for() -> None:
    asked = seed.contents("/d", [("wal", 0, 2)], [("db", 0, 9), ("snap", 0, 9)])
    assert read(asked, "6162\nhash1\nhash2\n") == (b"ab", "hash1", "hash2")
    for said in ("6162\nhash1\n", "6162\nhash1\nhash2\nhash3\n"):
        with pytest.raises(FormatError, match="lines, expected 3"):
            read(asked, said)


def test_who_is_root_says_so() -> None:
    probe = login_shell.is_root()
    assert (read(probe, "root=1\n"), read(probe, "")) == (True, False)
    assert probe.command.ok_codes == (0, 1)


def test_labels_that_are_none_are_refused() -> None:
    with pytest.raises(FormatError, match="Labels is not what `inspect` gives"):
        inspect._check_shape({"Config": {"Labels": ["a=b"]}}, "x")
    inspect._check_shape({"Config": None}, "x")
