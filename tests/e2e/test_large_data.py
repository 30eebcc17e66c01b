"""A database that is too large to pass through the bastion, on real hosts."""

import json
from contextlib import closing

import pytest

from fleetrecover.lab.client import encode_base64
from tests.e2e.outages import assert_whole, lose_most

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]


def grow(lab):
    """Write 40 MB, above the sizes up to which data is relayed and values are compared."""
    for number in range(40):
        lab.client(timeout=60).put(f"/large/{number}", "x" * 10**6)


def large_outage(fleet, version):
    lab, tool = fleet(3, version)
    grow(lab)
    return lab, tool, *lose_most(lab)


def commands_sent(tool, name):
    lines = [json.loads(line) for journal in tool.state.rglob("*.jsonl") for line in journal.read_text().splitlines()]
    return sorted(line["node"] for line in lines if line["event"] == "command" and line["name"] == name)


@pytest.mark.slow
def test_the_data_goes_from_host_to_host(fleet):
    lab, tool, acknowledged, _, lost = large_outage(fleet, "3.5.16")
    ran = tool.recover(lab.name)
    assert (ran.code, ran.document["method"], ran.document["revision"]["action"]) == (0, "reseed", "raised")
    assert (commands_sent(tool, "peer-receive"), commands_sent(tool, "seed-receive")) == (sorted(lost), [])
    assert lab.client().get("/large/39", lost[0], serializable=True) == "x" * 10**6
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_receiver_whose_certificate_names_another_address_is_served_through_the_bastion(fleet):
    lab, tool, acknowledged, survivor, (wrong, right) = large_outage(fleet, "3.4.23")
    # Make the survivor's openssl expect an address that this host's certificate does not have.
    lab.shell(survivor, "cp /usr/bin/openssl /run/openssl")
    wrapper = f'#!/bin/sh\nexec /run/openssl $(echo "$@" | sed "s/verify_ip {lab.host(wrong).address}/verify_ip 127.9.9.9/")\n'
    lab.write(survivor, "/run/wrapper", wrapper.encode(), "755")
    lab.shell(survivor, "mount --bind /run/wrapper /usr/bin/openssl")
    try:
        ran = tool.recover(lab.name)
    finally:
        lab.shell(survivor, "umount /usr/bin/openssl")
    assert f"{wrong}: cannot copy directly from {survivor}" in " ".join(ran.err.split())
    assert (commands_sent(tool, "peer-receive"), commands_sent(tool, "seed-receive")) == (
        sorted([wrong, right]),
        [wrong],
    )
    assert_whole(lab, tool, acknowledged)


def compacted_with_leases(lab):
    client = lab.client()
    client.fill("/gone/", 10)
    client.compact()
    client.delete("/gone/")
    for value in "ab":
        client.put("/twice", value)
    with closing(client.connect("etcd1")) as connection:
        lease = connection.request("POST", "/v3/lease/grant", {"TTL": 3600})["ID"]
        connection.request(
            "POST", "/v3/kv/put", {"key": encode_base64("/leased"), "value": encode_base64("x"), "lease": lease}
        )


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.5.16", "3.7.1"])
def test_a_reset_boots_the_copy_once_and_the_serving_member_confirms_its_hash(at_work, version):
    lab, tool, work = at_work(version)
    compacted_with_leases(lab)
    grow(lab)
    work.lose_quorum()
    work.postpone_compaction()  # it would discard the revision of that hash
    done = tool.recover(lab.name, "--method", "reset").document
    served = done["revision_before"] + done["revision"]["bump"]
    assert done["revision_after"] > served
    assert f"the hash at {served} matches the survivor's" in json.dumps(done)
    assert commands_sent(tool, "run etcd-quarantine-" + done["run"]) == ["etcd1"]
    work.assert_healthy(tool)
    for host in lab.hosts:
        values = [lab.client().get(key, host.name) for key in ("/twice", "/leased", "/large/39")]
        assert values == ["b", "x", "x" * 10**6]
