"""The advice for a quota that current keys fill."""

from dataclasses import replace

import pytest

from fleetrecover.diagnosis.quota import KeyUsage, quota_advice
from tests.diagnosis.builders import healthy_survey


def advice(usage):
    survey = healthy_survey()
    return quota_advice(survey, survey.nodes[0], 2 << 30, usage).text


def test_the_largest_prefix_comes_first_and_the_command_chooses_none():
    usage = KeyUsage()
    for number in range(3):
        usage.add(b"/registry/events/shop/%d" % number, bytes(100_000))
    usage.add(b"/registry/secrets/shop/db", bytes(900_000))
    text = advice(usage)
    assert "\n  /registry/secrets/: 1 key, 0.9 MB\n  /registry/events/: 3 keys, 0.3 MB" in text
    assert "del --prefix PREFIX" in text and text.count(f"--quota-backend-bytes={4 << 30}") == 3


def test_keys_that_were_not_read_are_reported_and_both_ways_out_remain():
    usage = KeyUsage(problem="timeout")
    text = advice(usage)
    assert text.startswith("The keys could not be listed: timeout")
    assert "raise the quota" in text and "del --prefix" in text
    usage.add(b"/a/b", b"")
    assert "only the first 1 key: timeout" in advice(usage)


@pytest.mark.parametrize(
    ("runtime", "place", "lasting"),
    [("systemd", "ExecStart", "etcd_quota_backend_bytes"), ("static-pod", "manifest", "etcd.local.extraArgs")],
)
def test_a_raised_quota_is_also_set_where_the_installer_takes_it_from(runtime, place, lasting):
    survey = healthy_survey()
    survey = replace(survey, fleet=replace(survey.fleet, etcd=replace(survey.fleet.etcd, runtime=runtime)))
    text = quota_advice(survey, survey.nodes[0], 2 << 30, KeyUsage()).text
    assert place in text and lasting in text and "EnvironmentFile" not in text
