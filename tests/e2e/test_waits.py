"""Waits and retries on real hosts: one that cannot succeed ends early, and a voter that refuses is not asked for ever."""

import time
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.runs import run_paths
from fleetrecover.flows.session import lock_nodes
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab.system import wait_until
from fleetrecover.records.journal import Journal
from fleetrecover.remote import open_transport
from fleetrecover.survey.collect import take_survey
from tests.apply.builders import Onlooker
from tests.e2e.advice import type_lines, with_sudo_password
from tests.e2e.conftest import Fleet
from tests.e2e.tool import query_leader
from tests.fakes.drivers import recovery_driver

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def test_members_that_crash_at_each_start_end_the_wait_with_their_fatal_line(fleet: Fleet) -> None:
    lab, tool = with_sudo_password(*fleet(3, "3.2.21"))
    for host in lab.hosts:  # etcd writes a file of that name to see whether it may write there
        lab.shell(host.name, "docker stop etcd && mkdir /var/lib/etcd/member/.touch")
    ran = tool.run("recover", "--yes", lab.name)
    said = " ".join(ran.err.split())
    assert ran.code == 21, ran.err
    assert "too few of etcd1, etcd2, etcd3 stay up" in said
    assert "C | etcdmain: cannot write to member directory" in said
    assert "No member takes writes." in said
    assert "cannot write to member directory" in type_lines(ran.err.rpartition("fleetrecover: ")[2])


def test_another_voter_adds_the_member_that_the_first_refuses(fleet: Fleet, tmp_path: Path) -> None:
    """Two followers do not reach each other: both serve, and both call the cluster unhealthy. The leader reaches both."""
    lab, _ = fleet(3, "3.4.23")
    leader = query_leader(lab)
    asked, unreached = (host for host in lab.hosts if host.name != leader)
    inventory, events, url = load_fleet(lab.inventory), Onlooker(), f"https://{asked.address}:2390"
    lab.shell(asked.name, f"ip route add blackhole {unreached.address}")
    try:
        wait_until(
            lambda: "became inactive" in lab.shell(asked.name, "docker logs --since 5s etcd 2>&1"), "a lost peer"
        )
        with closing(open_transport(inventory)) as transport, closing(Journal(tmp_path / "r1.jsonl", "r1")) as journal:
            survey = take_survey(inventory, transport)
            node = survey.node(asked.name)
            with lock_nodes(
                SimpleNamespace(transport=transport, events=events, sleep=time.sleep), survey.nodes, "r1"
            ) as held:
                add = s.AddMember(
                    node.name, run_paths(node, "r1"), node.data.real, node.name, "new", (url,), learner=True
                )
                recovery_driver(survey, transport, held.token, journal, events).call_step_handler(add)
    finally:
        lab.shell(asked.name, f"ip route del blackhole {unreached.address}")
    assert url in lab.etcdctl(leader, "member", "list").stdout
    assert any(f"asking {leader} instead" in note for note in events.of("note"))
