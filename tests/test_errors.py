"""Exit codes: what a node's failure means depends on whether anything was changed before it, and on nothing else."""

from collections.abc import Iterator

import pytest

from fleetrecover import errors
from fleetrecover.errors import (
    CheckFailed,
    CommandFailed,
    FleetRecoverError,
    FormatError,
    InputError,
    OddAnswer,
    OutcomeUnknown,
    RemoteError,
    StoppedPartWay,
    Unreachable,
    report_as_stopped_part_way,
)
from fleetrecover.remote.retry import WaitTimeout


def every_error(top: type[FleetRecoverError]) -> Iterator[type[FleetRecoverError]]:
    """It, and all below it."""
    yield top
    for each in top.__subclasses__():
        yield from every_error(each)


def test_every_remote_error_exits_12() -> None:
    assert WaitTimeout in set(every_error(RemoteError))
    for kind in every_error(RemoteError):
        assert kind.code == 12, kind


def test_the_module_docstring_lists_every_error_class() -> None:
    text = errors.__doc__ or ""
    for kind in every_error(FleetRecoverError):
        if kind.__module__ == errors.__name__:
            assert kind.__name__ in text


@pytest.mark.parametrize(
    "error",
    [
        Unreachable("etcd1", "refused", hint="try `ssh etcd1`"),
        OutcomeUnknown("etcd1", "lost"),
        CommandFailed("etcd1", "no", exit_code=1),
        OddAnswer("etcd1", "machine: what"),
        InputError("etcd1: etcd rejected the password of user root", hint="set ETCDCTL_USER"),
    ],
)
def test_a_remote_error_or_bad_input_after_a_change_exits_21(error: FleetRecoverError) -> None:
    with pytest.raises(StoppedPartWay) as caught, report_as_stopped_part_way("run it again"):
        raise error
    assert caught.value.code == 21
    assert error.message in caught.value.message
    assert "run it again" in str(caught.value.hint)
    assert (error.hint or "") in str(caught.value.hint)
    assert caught.value.__cause__ is error


def test_other_errors_keep_their_type_after_a_change() -> None:
    with pytest.raises(CheckFailed), report_as_stopped_part_way():
        raise CheckFailed("x")


def test_a_malformed_response_error_names_node_and_probe_once() -> None:
    plain = OddAnswer.from_format_error("etcd1", FormatError("too long", source="db", offset=7), "ranges")
    assert (plain.message, plain.reason, plain.host) == (
        "etcd1: ranges: db at offset 7: too long",
        "ranges: db at offset 7: too long",
        "etcd1",
    )
    assert OddAnswer.from_format_error("etcd2", plain, "machine") is plain
    assert (
        OddAnswer.from_format_error("etcd1", FormatError("x", source="machine"), "machine").message
        == "etcd1: machine: x"
    )
    assert isinstance(plain, FormatError)
    assert plain.code == 12, "no input file of the operator is wrong"
