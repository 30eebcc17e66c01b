"""Hosts that were declared dead, on real machines."""

import pytest

from tests.e2e.tool import ROOT, state_of
from tests.terminal import on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]

DEAD = ("--dead", "etcd2", "--dead", "etcd3")


def test_a_dead_host_that_is_powered_on_during_the_prompt_stops_the_run(fleet):
    lab, tool = fleet(3)
    lab.shell("etcd2", "docker update --restart=no etcd")  # only SSH shows that it is back
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    before = state_of(lab, "etcd1")

    def power_on_and_confirm():
        lab.power_on("etcd2")
        return f"{lab.name}\n"

    answers = {"to continue: ": power_on_and_confirm}
    session = on_terminal(tool.argv("recover", *DEAD), answers, env=tool.environment, cwd=ROOT)
    assert (session.code, len(session.asked)) == (20, 1)
    assert "etcd2 responds to SSH" in " ".join(session.text.split())
    assert state_of(lab, "etcd1") == before

    lab.power_off("etcd2")
    assert tool.recover(lab.name, *DEAD).document["outcome"] == "recovered"
