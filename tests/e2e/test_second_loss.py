"""A second loss while a recovery is under way, on real hosts: brought back by what the program says."""

import pytest

from fleetrecover.runtime import manual
from tests.e2e.advice import type_lines, types, with_sudo_password
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.snapshots import content
from tests.harness.faulty import Point
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@types(manual.install_staged)
def test_losing_the_survivor_after_its_data_was_staged_loses_nothing(fleet: Fleet) -> None:
    """Two disks are lost, and the third while its data is being given to them: nothing is lost all the same."""
    lab, tool = with_sudo_password(*fleet(3))
    lab.client().fill("/k/", 200, 200)
    for host in lab.hosts:
        lab.shell(host.name, "docker kill etcd")
    lab.wipe("etcd2")
    lab.wipe("etcd3")
    killed(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover", "--method", "reseed")
    lab.power_off("etcd1")
    away = tool.run("recover", "--yes", lab.name)
    assert away.code == 12, away.err
    assert "fleetrecover recover --dead etcd1" in commands_in(away.err)
    ready = tool.run("recover", "--yes", lab.name, "--dead", "etcd1")
    assert ready.code == 12, ready.err
    lines = [line for line in commands_in(ready.error) if line.startswith("ssh ")]
    assert len(lines) == 2, ready.err
    type_lines(ready.error)
    done = tool.run("recover", "--yes", lab.name, "--dead", "etcd1")
    assert done.code == 10, done.err
    assert len(content(lab, "etcd2")) == len(content(lab, "etcd3")) == 200
    lab.wipe("etcd1")
    lab.power_on("etcd1")
    back = tool.run("recover", "--yes", lab.name)
    assert back.code == 0, back.err
    assert len(content(lab, "etcd1")) == 200
