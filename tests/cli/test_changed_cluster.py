"""If the verdict changes while the plan waits, the refusal names both verdicts. Its details are for -v and for programs."""

from dataclasses import replace

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import Refused
from fleetrecover.flows.recovery.flow import recover
from tests.worlds.builders import product, serving, stopped  # noqa: F401
from tests.worlds.harness import Answer, Command, build_environment


@pytest.mark.parametrize("verbose", [False, True])
def test_two_members_start_during_the_prompt(verbose, monkeypatch, capsys):
    world = serving(3)
    stopped(world)

    def start_two(*_):
        for host in world.hosts[:2]:
            world.start(host, host.containers[0].id)
        world.settle()

    env = replace(build_environment(world, Answer(Command("recover"), 0)), confirm=start_two)
    with pytest.raises(Refused) as refusal:
        recover(env, RecoverOptions())
    for name, value in {"_consoles": {}, "json": False, "verbose": verbose}.items():
        monkeypatch.setattr(settings, name, value)
    assert root.report_error(refusal.value) == 20
    screen = " ".join(capsys.readouterr().err.split())
    assert ("It was quorum-lost, and is now degraded" in screen) == (not verbose)
    assert ("reviewed the plan: " in screen) == verbose
