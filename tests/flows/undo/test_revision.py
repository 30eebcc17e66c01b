"""The recovery that raises an undo's revision loses no write, and is not rolled back once it may have served."""

from types import SimpleNamespace
from unittest import mock

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import Run
from fleetrecover.errors import CheckFailed, Refused, StoppedPartWay
from fleetrecover.facts import KEPT_INFIX, RunDir
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.flows.undo import revision
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey

FENCED, ISOLATED = container(name=f"etcd{KEPT_INFIX}r2"), container(name="isolated", network="none")
LOSSLESS = SimpleNamespace(loses="")
RESEED = {"remedy": Remedy.RESET, "resumed": False, "joins": (), "left_out": {}, "given_up": ()}


@pytest.mark.parametrize(
    ("parts", "has_data", "containers", "may_have"),
    [
        ({"original": True}, True, (container(),), True),
        ({"original": True}, True, (ISOLATED, container("exited")), True),
        ({"no_data": True}, True, (container(),), True),
        ({"original": True}, True, (FENCED, ISOLATED), False),
        ({"original": True}, False, (container(),), False),
        ({}, True, (container(),), False),
    ],
)
def test_a_raise_may_have_served_once_a_member_has_new_data_and_its_name(parts, has_data, containers, may_have):
    host = node(1, log(1, [(2, 20)]) if has_data else None, containers=containers)
    assert revision.may_have_served(Run("r2", ((host, RunDir("r2", "/k/r2", None, **parts)),))) is may_have


def raise_revision(monkeypatch, *plans, choice=LOSSLESS, outcome="recovered"):
    """Run the raise with these plans, each given by how it differs from a plain reseed. Return the hosts of each survey."""
    seen, waiting, surveyed = survey(node(1), node(2), node(3)), list(plans), []

    def survey_and_plan(env, _options):
        surveyed.append([host.name for host in env.fleet.hosts])
        changes = waiting.pop(0)
        return seen, SimpleNamespace(choice=choice), None if changes is None else SimpleNamespace(**RESEED | changes)

    report = SimpleNamespace(outcome=outcome, verification=SimpleNamespace(checks=()), left_out={}, failures={})
    monkeypatch.setattr(revision, "survey_and_plan", survey_and_plan)
    monkeypatch.setattr(revision, "RecoveryRun", mock.Mock(**{"return_value.execute.return_value": report}))
    revision.raise_revision_for_undo(RecoverEnvironment(seen.fleet, None, None, None), "r1", None, [])
    assert revision.RecoveryRun.call_args.kwargs == {"exact": True}, "a host that fails must stay a member"
    return surveyed


def test_a_host_that_is_no_member_is_not_added(monkeypatch):
    assert raise_revision(monkeypatch, {}) == [["etcd1", "etcd2", "etcd3"]]
    assert raise_revision(monkeypatch, {"joins": ("etcd3",)}, {})[1:] == [["etcd1", "etcd2"]]


@pytest.mark.parametrize(
    ("plans", "reason"),
    [
        ([None], "already being served"),
        ([{"remedy": Remedy.REPAIR}], "already being served"),
        ([{"left_out": {"etcd2": "no space"}}], "no space"),
        ([{"given_up": ("etcd2",)}], "give up"),
        ([{"joins": ("etcd3",)}, {"joins": ("etcd2",)}], "give up"),
    ],
)
def test_a_plan_that_does_not_reseed_every_member_is_refused(monkeypatch, plans, reason):
    with pytest.raises(Refused, match=reason):
        raise_revision(monkeypatch, *plans)


@pytest.mark.parametrize("choice", [None, SimpleNamespace(loses="3 entries of etcd2")])
def test_a_survivor_that_lacks_a_write_is_refused(monkeypatch, choice):
    with pytest.raises(Refused, match="give up"):
        raise_revision(monkeypatch, {}, choice=choice)


def test_a_raise_that_has_begun_is_resumed_with_whatever_is_left(monkeypatch):
    assert len(raise_revision(monkeypatch, {"resumed": True, "remedy": Remedy.FINISH}, choice=None)) == 1


@pytest.mark.parametrize(("outcome", "error"), [("check-failed", CheckFailed), ("partial", StoppedPartWay)])
def test_a_raise_that_does_not_end_well_is_an_error(monkeypatch, outcome, error):
    with pytest.raises(error):
        raise_revision(monkeypatch, {}, outcome=outcome)
