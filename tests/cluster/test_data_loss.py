"""Which data counts as a loss when it is replaced, and which growth a confirmation covers."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.replica import DataLoss, loss_of_replacing
from fleetrecover.facts import Problem
from tests.fakes.logs import log
from tests.fakes.surveys import database, node

EMPTY = node(1, log(1, [(1, 3), (2, 6)], writes=0), db=database(1))


@pytest.mark.parametrize(
    ("facts", "is_none"),
    [
        pytest.param({}, True, id="bootstrapped"),
        pytest.param({"log": None, "log_problem": Problem("missing", "")}, True, id="crashed-at-its-start"),
        pytest.param({"log": None, "log_problem": Problem("corrupt", "")}, False, id="unreadable"),
        pytest.param({"log": replace(EMPTY.log, writes=1)}, False, id="only-in-the-wal"),
        pytest.param({"db": database(2)}, False, id="in-the-database"),
    ],
)
def test_replacing_a_disk_loses_nothing_only_if_it_is_known_to_have_no_write(facts, is_none):
    assert loss_of_replacing([replace(EMPTY, **facts)]).is_none is is_none


def test_a_count_speaks_only_for_its_own_hosts():
    counted, nodes = DataLoss(hosts=("etcd1",), returning=3), [node(n, db=database(9)) for n in (1, 2)]
    assert loss_of_replacing(nodes[:1], counted).is_none
    assert not loss_of_replacing(nodes, counted).is_none


def test_a_confirmed_loss_may_grow_but_not_spread_to_another_host():
    shown = DataLoss(hosts=("etcd1",), changed=1)
    assert not replace(shown, changed=2).exceeds(shown)
    assert replace(shown, hosts=("etcd1", "etcd2")).exceeds(shown)
