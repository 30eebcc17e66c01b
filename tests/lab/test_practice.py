"""`drill --interactive`: what is drawn, handed over and scored; on the lab it is played in `e2e/test_drill.py`."""

import io
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from typer.testing import CliRunner

from fleetrecover.cli import root
from fleetrecover.cli.subcommands.lab import app
from fleetrecover.lab import practice
from fleetrecover.lab.breaks import BREAKAGES, FAULTS
from fleetrecover.lab.client import EtcdFailed, WriteAudit
from fleetrecover.lab.practice import (
    SCENES,
    Score,
    Watch,
    choose_random_scenario,
    parse_command_log,
    run_practice_drill,
    write_shell_wrappers,
)


def score(**more: Any) -> Score:
    fields: dict[str, Any] = {
        "seed": 7,
        "told": "x",
        "seconds": 61.4,
        "acknowledged": 1000,
        "found": 1000,
        "changed": 0,
    }
    return Score(**{**fields, "typed": (), "left": (), **more})


def test_seeds_are_deterministic_and_cover_every_scenario() -> None:
    assert {choose_random_scenario(seed).told for seed in range(60)} == {scene.told for scene in SCENES}
    assert choose_random_scenario(5) is choose_random_scenario(5)


def test_the_score_fails_on_lost_writes_or_an_unrecovered_cluster() -> None:
    assert score().exit_code == 0
    for bad in ({"seconds": None}, {"found": 999}, {"changed": 1}, {"left": ("force flag: etcd1",)}):
        assert score(**bad).exit_code == 22, bad
    rows = dict(score(found=990, changed=2).rows)
    assert (rows["writes lost"], rows["all members available"]) == ("12 of 1,000", "after 61 s")


def test_a_refused_change_counts_as_a_wrong_step() -> None:
    typed = parse_command_log(
        "0 diagnose\n20 plan\n20 recover --dead etcd1\n130 recover\n2 recvoer\n0 recover\nnonsense\n"
    )
    assert typed[2] == (20, "recover --dead etcd1")
    assert score(typed=typed).wrong_steps == ("`fleetrecover recover --dead etcd1` was refused as unsafe",)


def test_recovery_time_runs_until_all_members_stay_available() -> None:
    clock = iter(range(100, 200, 10))
    seen = iter([True, False, True, True, True])
    watch = Watch(lambda: next(seen), lambda: float(next(clock)))
    for _ in range(4):
        watch.poll_health()
    watch._thread.start()
    watch._end.set()
    assert watch.stop() == 30.0
    gone = Watch(lambda: False, lambda: 0.0)
    gone.start()
    assert gone.stop() is None


@pytest.mark.slow
def test_the_drill_shell_finds_the_inventory_and_records_commands(tmp_path: Path) -> None:
    place = tmp_path / "with space"
    logins = {"etcd1": ["ssh", "-V", "-o", "a b"]}
    environment = write_shell_wrappers(place, tmp_path / "hosts.toml", dict(os.environ), logins)
    for words in ("--version", "diagnose"):
        subprocess.run(f"fleetrecover {words}", shell=True, env=environment, capture_output=True, check=False)
    assert parse_command_log((place / "typed").read_text()) == ((0, "--version"), (3, "diagnose"))


def test_the_shell_has_an_ssh_that_knows_the_hosts(tmp_path: Path) -> None:
    """What a hint says can be typed there as it stands; the program's own ssh is the same as before."""
    real = tmp_path / "bin"
    real.mkdir()
    (real / "ssh").write_text('#!/bin/sh\nprintf "[%s]" "$@"\n')
    (real / "ssh").chmod(0o700)
    environment = {"PATH": f"{real}:{os.environ['PATH']}"}
    logins = {"etcd1": ["ssh", "-i", "a key", "root@10.0.0.1"]}
    there = write_shell_wrappers(tmp_path / "place", tmp_path / "hosts.toml", environment, logins)

    def said(line: str) -> str:
        return subprocess.run(line, shell=True, env=there, capture_output=True, check=True, text=True).stdout

    assert said("ssh etcd1 'sed -i /a/d' /f") == "[-i][a key][root@10.0.0.1][sed -i /a/d][/f]"
    assert said("ssh -G etcd1") == "[-G][etcd1]"


class FakeLab:
    """A lab whose client knows what is there, and which notes what is done to it."""

    name = "drill"
    inventory = Path("/lab/hosts.toml")
    hosts = tuple(SimpleNamespace(name=f"etcd{n}") for n in (1, 2, 3))

    def __init__(self, directory: Path, lost: int) -> None:
        self.directory, self.lost, self.done = directory, lost, [""]

    def client(self) -> Any:
        keys = {f"/drill/{n}": "v" for n in range(10)}

        def verify(expected: dict[str, str], host: str, *, serializable: bool) -> WriteAudit:
            if host == "etcd3":
                raise EtcdFailed("etcd3: no route")
            return WriteAudit(len(expected), tuple(sorted(expected)[: self.lost]), (), 0)

        writer = SimpleNamespace(start=lambda: None, wait_for=lambda _: None, stop=lambda: keys)
        return SimpleNamespace(writer=lambda **_: writer, verify=verify, healthy=lambda *_, **__: True)

    def ssh_argv(self, host: str) -> list[str]:
        return ["ssh", host]

    def __getattr__(self, verb: str) -> Callable[..., None]:
        return lambda *hosts: self.done.append(f"{verb} {' '.join(hosts)}".strip())


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeLab]:
    made = FakeLab(tmp_path, lost=2)
    monkeypatch.setattr(practice, "Lab", SimpleNamespace(clear=lambda _: None, up=lambda *_, **__: made))
    monkeypatch.setattr(practice, "query_leader", lambda _: "etcd2")
    yield made


def test_the_drill_breaks_the_lab_hands_it_over_and_scores_the_result(lab: FakeLab) -> None:
    """The leader's disk, which has every write, is never among what is lost; nothing tells beforehand what happened."""
    said: list[str] = []
    given: list[str] = []

    def give(environment: Any, say: Any) -> None:
        given.append(environment["FLEETRECOVER_INVENTORY"])

    seed = next(seed for seed in range(60) if choose_random_scenario(seed) is SCENES[0])
    found = run_practice_drill(said.append, lambda _: ["members: etcd3 is missing"], seed=seed, run_shell=give)
    assert (found.acknowledged, found.found, found.left) == (10, 8, ("members: etcd3 is missing",))
    assert (given, found.exit_code, found.document["happened"]) == (["/lab/hosts.toml"], 22, SCENES[0].told)
    assert [each for each in lab.done if "wipe" in each] == ["wipe etcd1", "wipe etcd3"]
    assert lab.done[-1] == "down"
    assert not any(SCENES[0].told in each for each in said)


def test_each_rehearsal_ends_with_the_next_command(lab: FakeLab, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    run_practice_drill(told.append, lambda _: [], seed=2, run_shell=lambda *_: None)
    assert "run `fleetrecover drill --interactive`" in told[-1]
    monkeypatch.setattr("fleetrecover.lab.Lab", vars(practice)["Lab"], raising=False)
    ran = CliRunner().invoke(app, ["up", "--name", "mine"])
    assert ran.exit_code == 0, ran.exception
    assert "  export FLEETRECOVER_INVENTORY=/lab/hosts.toml\n  fleetrecover diagnose\n" in ran.stderr
    assert "  fleetrecover lab break etcd3 wipe --name mine\n  fleetrecover recover\n" in ran.stderr


def test_without_a_terminal_the_exports_for_another_shell_are_printed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("\n"))
    said: list[str] = []
    practice.run_operator_shell({"PATH": "/a b", "FLEETRECOVER_INVENTORY": "/i"}, said.append)
    assert "`export PATH='/a b' FLEETRECOVER_INVENTORY=/i`" in said[0]


@pytest.mark.parametrize("words", [["--seed", "3"], ["--interactive", "--nodes", "2"]])
def test_invalid_drill_options_are_a_usage_error(words: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("fleetrecover.lab.drill.require_root", lambda: None)
    assert root.run_command_line(["drill", *words]) == 2


@pytest.mark.parametrize("page", ["lab.md", "lab.zh.md"])
def test_the_manual_lists_every_fault(page: str) -> None:
    text = (Path(__file__).parents[2] / "docs" / page).read_text(encoding="utf-8")
    assert set(FAULTS) - {"mend", "newborn"} <= set(re.findall(r"`([a-z-]+)`", text))


@pytest.mark.parametrize(("released", "name"), [("mend", "reconnect"), ("newborn", "rebootstrap")])
def test_the_released_name_of_a_fault_is_an_alias(released: str, name: str) -> None:
    assert BREAKAGES[released] is BREAKAGES[name]
    assert FAULTS.index(name) < FAULTS.index(released)
