"""A member that is loading data does not answer either, and a restart would begin its work again."""

import pytest

from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps.containers import RestartHung
from tests.fakes.transport import failed


@pytest.mark.parametrize(
    ("ticks", "sizes", "restarts"),
    [("0", (8, 8), True), ("150", (8, 8), False), ("0", (8, 900), False), (failed(), (8, 8), False)],
    ids=["hangs", "reads-its-database", "receives-a-snapshot", "cannot-be-observed"],
)
def test_only_a_member_that_does_nothing_is_restarted(bench, ticks, sizes, restarts):
    growing = iter(sizes)
    bench.transport.script("etcd2", "etcd-activity", ticks)
    bench.transport.script("etcd2", "written", lambda *_: f"{next(growing)}\t/d\n")
    bench.transport.script("etcd2", "restart", "")
    assert bench.driver.run_step(RestartHung("etcd2", RunPaths("/k", "r1"), "/d", "etcd")).ok
    assert any(each.command.name == "restart" for each in bench.transport.asked) is restarts
