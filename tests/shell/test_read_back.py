"""What scripts print, made into values: odd lines are none, and too few are an error."""

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.model import Result
from fleetrecover.shell import inspect, login_shell, seed, services
from fleetrecover.shell.base import Probe
from fleetrecover.shell.restore import Dependent


def read[T](probe: Probe[T], text: str) -> T:
    return probe.parse(Result(probe.command, 0, text.encode(), b""))


def test_the_state_of_a_service_is_parsed_by_name() -> None:
    assert read(services.read_service_state("etcd"), "etcd.service+7\nrunning\nr1\n") == (
        "etcd.service+7",
        "running",
        "r1",
        False,
    )
    assert read(services.read_service_state("etcd"), "etcd.service+7\nexited") == (
        "etcd.service+7",
        "exited",
        "",
        False,
    )
    assert read(services.read_service_state("etcd"), "") is None


def test_a_dependent_service_is_parsed_from_a_line_of_six_fields() -> None:
    said = "apiserver apiserver.service running always 77 0\nsomething else\n\n"
    assert read(services.read_dependent_services(["apiserver"]), said) == (
        Dependent("apiserver", "apiserver.service", "running", "always", "77", 0),
    )
    assert services.read_dependent_services([]).command.script == "true\n"


def test_a_wrong_number_of_file_ranges_is_a_format_error() -> None:
    asked = seed.read_and_hash_ranges("/d", [("wal", 0, 2)], [("db", 0, 9), ("snap", 0, 9)])
    assert read(asked, "6162\nhash1\nhash2\n") == (b"ab", "hash1", "hash2")
    for said in ("6162\nhash1\n", "6162\nhash1\nhash2\nhash3\n"):
        with pytest.raises(FormatError, match="lines, expected 3"):
            read(asked, said)


def test_the_root_probe_accepts_exit_codes_0_and_1() -> None:
    probe = login_shell.probe_root_access()
    assert (read(probe, "root=1\n"), read(probe, "")) == (True, False)
    assert probe.command.ok_codes == (0, 1)


def test_malformed_labels_are_a_format_error() -> None:
    with pytest.raises(FormatError, match="Labels is not what `inspect` gives"):
        inspect._check_shape({"Config": {"Labels": ["a=b"]}}, "x")
    inspect._check_shape({"Config": None}, "x")
