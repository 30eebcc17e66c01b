"""kubeadm joins members as learners, and etcd before 3.5.20 never records their promotion in its database."""

import os

import pytest

from fleetrecover.lab import Lab
from tests.e2e.conftest import ELECTION, OWNER, process
from tests.e2e.tool import Tool
from tests.terminal import next_of

pytestmark = [pytest.mark.lab, pytest.mark.slow]

STOP = "systemctl stop kubelet; pkill -KILL -x etcd; while pgrep -x etcd >/dev/null; do sleep 0.1; done"


def test_the_upgrade_is_advised_only_once_the_outage_is_over(labs, tmp_path):
    lab = labs["learners"] = Lab.up(
        f"learners-{os.getpid()}", etcd="3.5.16", election=ELECTION, runtime="static-pod", always_learners=True
    )
    (lab.directory / OWNER).write_text(process(os.getpid()))
    tool, keys = Tool(lab.inventory, tmp_path / "state"), lab.client().fill("/k/", 20)
    assert "upgrade every member" in " ".join(tool.run("check").out.split())

    for name in ("etcd2", "etcd3"):
        lab.shell(name, f"{STOP}; rm -r /var/lib/etcd/member")
    down = tool.run("diagnose")
    print(down.out)
    assert down.code == 11 and "upgrade" not in next_of(down.out)

    done = tool.run("recover", "--yes", lab.name)
    print(done.err, done.out)
    assert done.code in (0, 10) and "3 of 3 members healthy" in done.out
    for host in lab.hosts:
        assert lab.client().read("/k/", host.name) == keys
