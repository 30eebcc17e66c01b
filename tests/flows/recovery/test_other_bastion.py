"""A run is continued from a bastion with other host names or another clock."""

from collections.abc import Mapping

import pytest

from fleetrecover.flows.recovery import observe
from fleetrecover.model import Fleet, Host as Address
from fleetrecover.util.run_names import LAST
from tests.fakes.nodes import address
from tests.worlds import hosts as hosts_of, world as world_of
from tests.worlds.builders import (
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
    wiped,
)
from tests.worlds.harness import Answer, Clock
from tests.worlds.hosts import Host
from tests.worlds.scenarios import disturbed, hint, interrupted
from tests.worlds.world import Hazard, World


def called(monkeypatch: pytest.MonkeyPatch, made: World, name: str) -> None:
    """From now on the inventory calls the hosts otherwise."""
    at = {host.number: Address(f"{name}{host.number}", address(host.number)) for host in made.hosts}
    monkeypatch.setattr(Host, "name", property(lambda host: f"{name}{host.number}"))
    for module in (hosts_of, world_of):
        monkeypatch.setattr(module, "host_address", at.__getitem__)
    made.fleet = Fleet("world", tuple(at.values()))


def renamed_hosts(monkeypatch: pytest.MonkeyPatch, made: World, names: Mapping[int, str]) -> None:
    """From now on the inventory calls the hosts so."""
    at = {host.number: Address(names[host.number], address(host.number)) for host in made.hosts}
    monkeypatch.setattr(Host, "name", property(lambda host: names[host.number]))
    for module in (hosts_of, world_of):
        monkeypatch.setattr(module, "host_address", at.__getitem__)
    made.fleet = Fleet("world", tuple(at.values()))


@pytest.mark.long
@pytest.mark.parametrize("serves", [False, True])
def test_a_run_is_finished_from_a_bastion_with_other_host_names(monkeypatch: pytest.MonkeyPatch, serves: bool) -> None:
    made = serving(3, 10)
    wiped(made, "n2", "n3")
    made, _ = disturbed(
        made,
        "interrupt",
        "",
        lambda then, run: (then.leader() is not None) is serves and "original" in then.host("n1").kept[run].parts,
    )
    called(monkeypatch, made, "node")
    again = say(made, "recover")
    assert again.code in (0, 10) or "hosts.toml" in hint(again), f"{again.code} {again.message} {again.hints[:1]}"


def test_undo_last_picks_the_latest_run_even_if_an_earlier_bastions_clock_was_ahead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = serving(3, writes=10)
    for hours in (8, 0):
        monkeypatch.setattr(Clock, "count", hours * 60 + 10)
        wiped(made, "n2", "n3")
        assert say(made, "recover").code == 0
        made.client_writes(10)
    say(made, "undo", run=LAST)
    [disk] = [host.disk for host in made.hosts if host.disk is not None]
    assert len(disk.writes) >= 20, f"{len(disk.writes)} of the 20 writes from before the last run are in place"


def test_a_run_is_not_resumed_from_another_host_that_has_its_survivors_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The second inventory swaps the names n1 and n2, and the host now called n1 lacks 10 acknowledged writes."""
    made = serving(5)
    off(made, "n2")
    made.client_writes(10)
    stopped(made)
    on(made, "n2")
    wiped(made, "n3", "n4", "n5")
    for effects in range(1, 60):
        tried = made.copy()
        tried.hazard = Hazard(effects, "interrupt")
        run = say(tried, "recover").plans[-1].run
        if all("original" in tried.host(name).kept[run].parts for name in ("n1", "n2")):
            break
    else:
        raise AssertionError("it never comes to that")
    assert all(host.disk is None for host in tried.hosts)
    off(tried, "n1")
    renamed_hosts(monkeypatch, tried, {1: "n2", 2: "n1", 3: "n3", 4: "n4", 5: "n5"})
    again = say(tried, "recover")
    leader = tried.leader()
    assert leader is None, f"{again.code} {again.message}: {len(leader.disk.writes) if leader.disk else 0} of 30 writes"


@pytest.mark.slow
def test_the_later_of_two_open_runs_is_resumed_even_if_an_earlier_bastions_clock_was_ahead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Open runs are ordered by their ids, because `started` comes from each bastion's own clock."""

    def second_recovery() -> Answer:
        made = serving(5)
        wiped(made, "n3", "n4", "n5")
        off(made, "n2")
        ahead.append("2026-01-01T20:00:00Z" if wrong else "")
        made, run = interrupted(
            made,
            "n2",
            kind="power",
            name="n3",
            where=lambda then, run: run in then.host("n3").kept and "work" in then.host("n3").kept[run].parts,
        )
        ahead.clear()
        assert say(made, "undo", run=run).code == 21
        made, _ = interrupted(
            made,
            *("n2", "n3"),
            kind="interrupt",
            name="",
            where=lambda then, run: then.host("n1").disk is None and "original" in then.host("n1").kept[run].parts,
        )
        on(made, "n3")
        return say(made, "recover", "n2")

    ahead: list[str] = []
    monkeypatch.setattr(observe, "utc_now_iso", lambda: next((moment for moment in ahead if moment), Clock.now()))
    wrong = False
    assert second_recovery().code == 10
    wrong = True
    again = second_recovery()
    assert again.code == 10, f"{again.code} {again.message}"
