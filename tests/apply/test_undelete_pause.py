"""The writes of `undelete` go on only while every host confirms its pause."""

from types import SimpleNamespace

import pytest

from fleetrecover import limits
from fleetrecover.apply import controllers
from fleetrecover.errors import StoppedPartWay, Unreachable
from fleetrecover.model import Fleet, Host, Result
from fleetrecover.shell.kubernetes import ControllerManager
from tests.fakes.history import Story


@pytest.mark.parametrize(("reachable", "problem"), [(True, "etcd2 lost contact"), (False, "cannot be confirmed")])
def test_a_host_that_does_not_confirm_its_pause_stops_the_writes_and_all_are_resumed(monkeypatch, reachable, problem):
    sent, now, lost = [], [1000.0], set()

    def act(step, action):
        sent.append((step.node, action.command.name))
        if step.node in lost and not reachable and action.command.name == "renew-pause":
            raise Unreachable(step.node, "no route to host")
        return Result(action.command, 0, b"" if step.node in lost else b"paused\n", b"")

    monkeypatch.setattr(controllers, "run_paths", lambda node, run: SimpleNamespace(lock_dir="/hold"))
    monkeypatch.setattr(controllers, "time", SimpleNamespace(time=lambda: now[0]))
    driver = SimpleNamespace(
        run_action=act,
        token="token",
        host=lambda name: Host(name, "127.0.0.1"),
        survey=SimpleNamespace(node=lambda name: name),
        events=SimpleNamespace(note=lambda text: None),
    )
    with controllers.pause_controller_managers(
        driver, "run", ("etcd1", "etcd2"), "fleetrecover undelete --namespace shop"
    ) as check:
        check()
        check()
        assert sent.count(("etcd2", "renew-pause")) == 1
        lost.add("etcd2")
        now[0] += limits.PAUSE_SILENCE
        with pytest.raises(StoppedPartWay, match=problem):
            check()
    assert sorted(sent[-2:]) == [("etcd1", "resume-controllers"), ("etcd2", "resume-controllers")]


def test_the_controllers_are_paused_although_the_accident_deleted_their_own_keys(monkeypatch):
    story = Story()
    moment = story.put("masterleases/10.0.0.1")
    story.delete("masterleases/10.0.0.1")
    story.survey = SimpleNamespace(nodes=(), fleet=Fleet("prod", ()))
    monkeypatch.setattr(controllers, "probe_hosts", lambda hosts, read: {"etcd1": ControllerManager(True, True, False)})
    assert controllers.find_controller_managers(story, history=story.history, moment=moment).hosts == ("etcd1",)
    assert not controllers.find_controller_managers(story, history=Story().history, moment=moment).are_running
