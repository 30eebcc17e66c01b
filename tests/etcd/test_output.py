"""Records and fatal errors, from the lines of each runtime."""

import pytest

from fleetrecover.etcd.output import (
    NEXT_LOG,
    LogLevel,
    LogRecord,
    find_fatal_error,
    is_fatal_only_in_wrapper,
    parse_log_records,
)

RANCHER = "2026/01/01 00:00:00 [FATAL] etcd exited"


@pytest.mark.parametrize(
    "received",
    ["@1767225600.500000", "2026-01-01T00:00:00.500000000Z", "2026-01-01T08:00:00.5+08:00 stderr F"],
    ids=["journal", "docker", "pod"],
)
def test_each_runtime_gives_the_same_records(received):
    lines = ["W | wal: slow", "panic: torn", "", "goroutine 1 [running]:", "\t/src/main.go:40 +0x1d"]
    assert parse_log_records("".join(f"{received} {line}\n" for line in lines)) == [
        [LogRecord(1767225600.5, LogLevel.WARNING, lines[0]), LogRecord(1767225600.5, LogLevel.FATAL, lines[1])]
    ]


def test_ranchers_error_is_quoted_only_if_etcd_has_none():
    both = f"C | etcdmain: no space\n{RANCHER}"
    assert (find_fatal_error(both), is_fatal_only_in_wrapper(both)) == ("etcdmain: no space", False)
    assert (find_fatal_error(RANCHER), is_fatal_only_in_wrapper(RANCHER)) == ("etcd exited", True)


def test_one_log_does_not_hide_the_error_that_ends_another():
    chatter = "waiting\n" * 20
    assert find_fatal_error(f"{chatter}{NEXT_LOG}\npanic: torn\n") == "torn"
    assert find_fatal_error(f"panic: torn\n{NEXT_LOG}\n{chatter}") == "torn"


def test_a_rejected_flag_is_a_fatal_error_but_a_warning_that_quotes_one_is_not():
    rejection = "flag provided but not defined: -later"
    assert find_fatal_error(f"{rejection}\nUsage:\n") == rejection
    assert find_fatal_error(f"W | a job has failed: {rejection}\n") == ""
