"""The recent symptoms in each of etcd's log formats, as they pass the node's filter."""

import subprocess
import time
from datetime import UTC, datetime, timedelta, timezone

import pytest

from fleetrecover.etcd.output import NEXT_LOG
from fleetrecover.etcd.symptoms import REMOVED, RUN_ENDED, FlushTimes, parse_log_symptoms, parse_wal_fsync_metrics
from fleetrecover.model import Command
from fleetrecover.shell.paths import LAST_CLEANED_RUN
from fleetrecover.shell.symptoms import read_log_and_last_clean_time, read_notable_log_lines
from fleetrecover.shell.syntax import sh

NOW = datetime(2026, 1, 2, 12, tzinfo=UTC).timestamp()
START, SERVES = "I | etcdmain: etcd Version: 3.4.23", "I | embed: ready to serve client requests"
SIGNAL, FATAL = "N | pkg/osutil: received terminated signal, shutting down...", "C | etcdmain: no space left"


def capnslog(age, text, hours=0):
    return f"{datetime.fromtimestamp(NOW - age, timezone(timedelta(hours=hours))):%Y-%m-%d %H:%M:%S.%f} {text}"


def json_line(age, fields):
    return f'{{"level":"warn","ts":"{datetime.fromtimestamp(NOW - age, timezone(timedelta(hours=8))):%FT%T.000%z}",{fields}}}'


def read(*lines, **options):
    script = read_notable_log_lines(Command("log", sh(t"printf '%s\\n' {chr(10).join(lines)}"))).command.script
    sent = subprocess.run(["sh"], input=script, capture_output=True, text=True, check=True).stdout
    return parse_log_symptoms(sent, NOW, **options)


def test_only_recent_slow_flushes_count_in_either_format():
    lines = [
        capnslog(400, "W | wal: sync duration of 9.5s, expected less than 1s"),
        capnslog(100, "W | wal: sync duration of 1m7.04s, expected less than 1s"),
        json_line(10, '"msg":"slow fdatasync","took":"1.25s","expected-duration":"1s"'),
    ]
    assert read(*lines).stalls == (67.0, 1.2)


@pytest.mark.parametrize("hours", [-5, 8])
@pytest.mark.parametrize("in_local_time", [False, True])
def test_a_log_without_a_time_zone_is_in_utc_or_in_the_hosts(hours, in_local_time):
    stall = "W | wal: sync duration of 2s, expected less than 1s"
    lines = [capnslog(age, stall, hours * in_local_time) for age in (3600, 20)]
    assert read(*lines, utc_offset=3600 * hours).stalls == (2.0,)


@pytest.mark.parametrize(
    ("life", "stops", "signalled"),
    [
        ((START, SERVES, SIGNAL), 3, True),
        ((START, SERVES), 3, False),
        ((START, SERVES, FATAL), 0, False),
        ((START, SIGNAL), 0, False),
    ],
    ids=["stopped", "killed", "crashes", "never serves"],
)
def test_a_stop_counts_if_the_member_served_and_had_no_error(life, stops, signalled):
    lines = [capnslog(200 - number, text) for number, text in enumerate([*life * 3, START])]
    found = read(*lines)
    assert (found.stops, found.signalled) == (stops, signalled)


def received(*texts, age=200):
    return [f"@{NOW - age + number:.6f} {text}" for number, text in enumerate(texts)]


@pytest.mark.parametrize(
    "error",
    [
        'time="2026-01-02T11:58:00Z" level=fatal msg="leaderelection lost for k3s"',
        "2026/01/02 11:58:00 [FATAL] k3s exited with: exit status 255",
        "F0102 11:58:00.000000      31 server.go:205] leaderelection lost",
        "fatal error: runtime: out of memory",
        "panic: runtime error",
    ],
)
def test_an_exit_with_any_fatal_error_is_no_kill(error):
    assert read(*received(*(START, SERVES, error) * 3, START)).stops == 0


def test_the_temporary_etcd_of_k3s_is_not_the_member():
    temporary = f'"msg":"starting an etcd server",{" " * 400}"data-dir":"/var/lib/rancher/k3s/server/db/etcd-tmp"'
    assert read(*received(*(temporary, SERVES, START) * 4)).stops == 0
    assert read(*received(*(temporary, SERVES, START, SERVES) * 4)).stops == 3


@pytest.mark.parametrize(("life", "stops"), [((SERVES, SIGNAL), 3), ((SERVES, FATAL), 0), ((SIGNAL,), 0)])
def test_removed_containers_count_only_if_the_remaining_one_was_stopped_while_it_served(life, stops):
    old = received(REMOVED, age=400)
    assert read(*old, *received(REMOVED, REMOVED, START, *life, START, SERVES)).stops == stops


def test_only_the_stops_after_a_cleaned_run_count():
    lives = received(*(START, SERVES, SIGNAL) * 4, START)
    assert read(*lives, NEXT_LOG, *received(RUN_ENDED, age=190.5)).stops == 1


def test_the_boot_takes_the_place_of_a_cleaned_runs_record():
    script = read_log_and_last_clean_time(Command("log", sh(t"true"))).command.script.replace(
        LAST_CLEANED_RUN, "/no/such/file"
    )
    printed = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout
    at, text = printed.splitlines()[-1].removeprefix("@").split(" ", 1)
    assert text == RUN_ENDED and 0 < int(at) <= time.time()


def test_a_warning_before_the_first_start_shows_no_stop():
    lines = ["W | pkg/flags: unrecognized environment variable ETCDCTL_API=3", START, SERVES]
    assert read(*(capnslog(20, text) for text in lines)).stops == 0


def test_elections_count_from_the_last_start():
    elected = "I | raft: raft.node: a1 elected leader b2 at term 7"
    found = read(capnslog(90, elected), capnslog(80, START), capnslog(70, elected), capnslog(30, elected))
    assert (found.elections, found.elected_ago) == (2, 30)


def test_warnings_are_distinct_and_name_no_key_and_do_not_push_out_events():
    request = 'W | etcdserver: read-only range request "key:\\"/registry/secrets/a\\" " took too long ({}ms) to execute'
    lines = [capnslog(50, "W | wal: sync duration of 2s"), *(capnslog(9, request.format(n)) for n in range(99))]
    found = read(*lines, json_line(1, '"msg":"prober detected unhealthy status","error":"i/o timeout"'))
    assert found.stalls == (2.0,) and found.is_slow
    assert found.warnings[-2:] == (
        "etcdserver: read-only range request took too long (98ms) to execute",
        "prober detected unhealthy status: i/o timeout",
    )


def test_a_log_that_cannot_be_read_is_a_failure_and_not_an_empty_log():
    script = read_notable_log_lines(
        Command("log", sh(t"echo 'driver does not support reading'; exit 1"))
    ).command.script
    assert subprocess.run(["sh"], input=script, capture_output=True, text=True, check=False).returncode == 1


def test_flush_times_come_from_the_histogram():
    rows = ['bucket{le="0.001"} 10', 'bucket{le="0.512"} 99', 'bucket{le="+Inf"} 100', "sum 4.5e+01", "count 100"]
    metrics = "".join(f"etcd_disk_wal_fsync_duration_seconds_{row}\n" for row in rows)
    assert parse_wal_fsync_metrics(metrics) == FlushTimes(100, 0.45, 0.512)
    assert parse_wal_fsync_metrics("") is None


@pytest.mark.parametrize(
    "told",
    [
        capnslog(9000, "E | etcdserver: the member has been permanently removed from the cluster"),
        json_line(9000, '"msg":"server error","error":"the member has been permanently removed from the cluster"'),
    ],
)
def test_a_removal_counts_at_any_age_until_the_member_serves_again(told):
    warnings = [capnslog(100, f"W | rafthttp: lost the connection {number}") for number in range(40)]
    assert read(capnslog(9900, SERVES), told, capnslog(200, START), *warnings).removed
    assert not read(told, capnslog(200, START), capnslog(190, SERVES)).removed


def test_a_check_of_the_port_is_no_warning_and_a_long_warning_keeps_its_end():
    check = json_line(5, '"msg":"rejected connection on peer endpoint","remote-addr":"10.0.0.2:4711","error":"EOF"')
    unequal = capnslog(9, f"E | etcdmain: error validating peerURLs {'{ID:1} ' * 40}: member count is unequal")
    [warning] = read(unequal, check).warnings
    assert warning.startswith("etcdmain: error validating") and warning.endswith("member count is unequal")


def test_what_every_start_logs_is_not_among_the_last_warnings():
    assert read(capnslog(9, "W | auth: simple token is not cryptographically signed")).warnings == ()
