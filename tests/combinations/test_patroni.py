"""Real Patroni judges a recovery from a survivor that has missed a failover."""

import os

import pytest

from fleetrecover.lab import Lab
from tests.combinations.patroni import LEADER, TTL, Patroni, patroni_library, postgres_programs, until
from tests.e2e.conftest import ELECTION, OWNER, process
from tests.e2e.tool import Tool
from tests.terminal import on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.fixture
def shop(tmp_path):
    programs, library = postgres_programs(), patroni_library()
    lab = Lab.up(f"patroni-{os.getpid()}", etcd="3.5.16", runtime="systemd", election=ELECTION)
    try:
        (lab.directory / OWNER).write_text(process(os.getpid()))
        patroni = Patroni(lab, programs, library)
        yield lab, Tool(lab.inventory, tmp_path / "state"), patroni
        print(patroni.logs())
    finally:
        lab.down()


def test_one_primary_has_every_committed_row_if_the_earlier_lock_holder_is_stopped_as_advised(shop):
    lab, tool, patroni = shop
    patroni.start()
    until(lambda: patroni.commit("etcd1", 100), "the first rows")
    lab.flush()
    lab.power_off("etcd1")
    until(patroni.primaries, "a failover")
    [second] = patroni.primaries()
    until(lambda: patroni.commit(second, 500), "the rows that etcd1 lacks")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member")
    lab.power_on("etcd1")
    until(lambda: not patroni.primaries(), "PostgreSQL to refuse writes")

    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20 and "--patroni-primary etcd1" in refused.error, refused.err

    def stop_holder_and_confirm():
        lab.shell("etcd1", "systemctl stop patroni")
        return "etcd1\n"

    answers = {r"its Patroni is stopped: ": stop_holder_and_confirm, r"to continue: ": f"{lab.name}\n"}
    screen = on_terminal(tool.argv("recover"), answers, env=tool.environment, cwd="/")
    assert screen.code == 0, screen.text
    prompt = " ".join(screen.text.partition("to continue:")[0].split())
    assert f"Locks: The leases of {LEADER}," in prompt
    assert f"keep it stopped until its lease ends. The longest TTL is {TTL} s" in prompt

    until(lambda: lab.client().get(LEADER) != "etcd1", "the earlier holder's lease to end")
    lab.shell("etcd1", "systemctl start patroni")
    until(patroni.primaries, "a primary")
    [primary] = patroni.primaries()
    assert patroni.committed <= patroni.rows(primary)
    for name in patroni.hosts:
        until(lambda name=name: patroni.committed <= (patroni.rows(name) or set()), f"{name} to follow the primary")
    assert patroni.primaries() == [primary]
