"""On real hosts: what a second `recover` would do, the first does."""

import pytest

from tests.e2e.outages import assert_whole
from tests.e2e.tool import query_leader

pytestmark = [pytest.mark.lab, pytest.mark.slow]

DATA = "/var/lib/etcd"


def test_a_stopped_member_that_panics_at_its_start_is_replaced_by_the_same_run(fleet):
    """Its disk is an older copy, and the leader remembers the entries that it has acknowledged since."""
    lab, tool = fleet(3)
    name = next(host.name for host in lab.hosts if host.name != query_leader(lab))
    lab.shell(name, f"docker stop etcd; cp -a {DATA}/member /opt/rke/; docker start etcd")
    lab.wait_healthy()
    written = lab.client().fill("/before/", 100)
    assert lab.client().verify(written, name).is_intact
    lab.shell(name, f"docker stop etcd; rm -r {DATA}/member; mv /opt/rke/member {DATA}/")
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 0, ran.err
    assert "its WAL lacks entries that it has acknowledged" in ran.err
    assert_whole(lab, tool, written)
