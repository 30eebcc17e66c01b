"""`check` through the command line, over the fake transport: exit codes, JSON, the textfile, and many inventories at once."""

import json
import threading
import weakref
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from fleetrecover.checks.cluster_row import ClusterRow, worst_exit_code
from fleetrecover.checks.table import CheckReport
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.errors import Unreachable
from fleetrecover.flows.check import check_clusters_in_directory
from fleetrecover.model import Fleet
from fleetrecover.report.metrics import Metrics
from tests.checks.exposition import read
from tests.fakes.transport import FakeTransport
from tests.survey.builders import sound

AWAY = Unreachable("etcd2", "it refused the connection", hint="start sshd there")


def inventory(cluster: str) -> str:
    hosts = "".join(f'[[hosts]]\nname = "etcd{n}"\naddress = "10.0.0.{n}"\n' for n in (1, 2))
    return f'cluster = "{cluster}"\n{hosts}'


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    (tmp_path / "hosts.toml").write_text(inventory("prod"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path))

    def command(*words: str, second: Any = None) -> tuple[int, str, str]:
        monkeypatch.setattr("fleetrecover.remote.open_transport", lambda *_: transport(second))
        settings._consoles.clear()
        code = root.run_command_line(["--inventory", str(tmp_path / "hosts.toml"), *words])
        return code, *capsys.readouterr()

    return command


def transport(second: Any = None) -> FakeTransport:
    return FakeTransport({"etcd1": sound(1), "etcd2": second or sound(2)})


@pytest.mark.parametrize("second", [None, AWAY])
def test_check_agrees_with_diagnose(run: Any, second: Any) -> None:
    code, out, _ = run("check", "--json", second=second)
    assert code == run("diagnose", second=second)[0] != 0
    document = json.loads(out)
    assert (document["schema"], document["cluster"], document["ok"], document["exit_code"]) == (1, "prod", False, code)
    assert [each["name"] for each in document["checks"]][:2] == ["cluster", "login"]


def test_the_verdict_begins_stdout_and_progress_goes_to_stderr(run: Any) -> None:
    _, out, err = run("check", second=AWAY)
    assert out.splitlines()[0].endswith("checks failed.")
    assert "FAIL login, sudo and permissions" in out
    assert "→ start sshd there" in out and "Next: make etcd2 reachable" in out
    assert "querying 2 nodes" in err


def test_the_without_option_rejects_an_unknown_host_and_judges_a_known_one(run: Any) -> None:
    code, _, err = run("check", "--without", "etcd9")
    assert code == 3
    assert "hosts: etcd1, etcd2" in err
    _, out, _ = run("check", "--without", "etcd1", "--json")
    assert json.loads(out)["without"]["allowed"] is False


def test_the_prometheus_textfile_is_world_readable_and_leaves_no_temporary_file(run: Any, tmp_path: Path) -> None:
    folder = tmp_path / "textfiles"
    folder.mkdir()
    code, _, _ = run("check", "--prometheus", str(folder / "etcd.prom"))
    [file] = folder.iterdir()
    assert file.stat().st_mode & 0o777 == 0o644
    found = read(file.read_text())
    assert found["fleetrecover_check_exit_code", (("cluster", "prod"),)] == code


def test_a_textfile_that_the_collector_would_not_read_is_refused(run: Any, tmp_path: Path) -> None:
    code, _, err = run("check", "--prometheus", str(tmp_path / "etcd.txt"))
    assert code == 2
    assert "etcd.prom" in err


def test_check_all_has_a_row_for_each_inventory_even_an_invalid_one(run: Any, tmp_path: Path) -> None:
    estate = tmp_path / "estate"
    estate.mkdir()
    (estate / "a.toml").write_text(inventory("alpha"))
    (estate / "b.toml").write_text("cluster = 3\n")
    (estate / "notes.txt").write_text("no inventory")
    metrics = tmp_path / "all.prom"
    code, out, _ = run("check", "--all", str(estate), "--json", "--prometheus", str(metrics))
    rows = json.loads(out)["clusters"]
    assert [(row["cluster"], row["exit_code"] == 3) for row in rows] == [("alpha", False), ("b", True)]
    assert code == rows[0]["exit_code"]
    found = read(metrics.read_text())
    assert found["fleetrecover_check_exit_code", (("cluster", "b"),)] == 3
    code, out, _ = run("check", "--all", str(estate))
    assert "0 of 2 clusters" in out.splitlines()[0]


def test_a_duplicate_cluster_name_gets_its_own_error_row(tmp_path: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / f"{name}.toml").write_text(inventory("same"))
    first, second = check_clusters_in_directory(tmp_path, lambda _: transport())
    assert first.cluster == "same"
    assert first.verdict != ""
    assert (second.cluster, second.exit_code, second.verdict) == ("b", 3, "")
    assert f"also used by {tmp_path / 'a.toml'}" in second.error


def test_check_all_rejects_a_missing_directory_and_the_without_option(run: Any, tmp_path: Path) -> None:
    assert run("check", "--all", str(tmp_path / "none"))[0] == 3
    assert run("check", "--all", str(tmp_path), "--without", "etcd1")[0] == 2


@pytest.mark.long
def test_check_all_limits_concurrency_and_closes_every_transport(tmp_path: Path) -> None:
    for number in range(30):
        (tmp_path / f"{number:02}.toml").write_text(inventory(f"c{number:02}"))
    lock, open_now, most, made = threading.Lock(), [0], [0], []

    class Counted(FakeTransport):
        def close(self) -> None:
            super().close()
            with lock:
                open_now[0] -= 1

    def reach(_: Fleet) -> FakeTransport:
        with lock:
            open_now[0] += 1
            most[0] = max(most[0], open_now[0])
            made.append(Counted({"etcd1": sound(1), "etcd2": sound(2)}))
            return made[-1]

    rows = check_clusters_in_directory(tmp_path, reach, at_once=4)
    assert [row.cluster for row in rows] == [f"c{number:02}" for number in range(30)]
    assert 1 <= most[0] <= 4
    assert all(each.closed for each in made)


def test_an_internal_error_is_reported_in_its_clusters_row(tmp_path: Path) -> None:
    (tmp_path / "a.toml").write_text(inventory("a"))

    def reach(_: Fleet) -> FakeTransport:
        raise ZeroDivisionError("that")

    [row] = check_clusters_in_directory(tmp_path, reach)
    assert (row.exit_code, row.verdict) == (1, "")
    assert "ZeroDivisionError" in row.error


@pytest.mark.parametrize(
    ("codes", "code"), [([0, 0], 0), ([0, 10], 10), ([10, 12], 12), ([12, 11, 3], 11), ([0, 3], 3), ([3, 10], 10)]
)
def test_check_all_exits_with_the_worst_code(codes: list[int], code: int) -> None:
    assert worst_exit_code([ClusterRow(str(n), str(n), 3, each) for n, each in enumerate(codes)]) == code


def estate(folder: Path, count: int) -> tuple[int, int, str]:
    """For so many clusters: how often a host was asked, how many reports were held at most at one time, and the metrics."""
    folder.mkdir()
    for number in range(count):
        (folder / f"{number:03}.toml").write_text(inventory(f"c{number:03}"))
    made: list[FakeTransport] = []
    held: list[weakref.ref[CheckReport]] = []
    most, metrics = [0], Metrics()

    def reach(_: Fleet) -> FakeTransport:
        made.append(transport())
        return made[-1]

    def keep(report: CheckReport) -> None:
        metrics.add_report(report)
        held.append(weakref.ref(report))
        most[0] = max(most[0], sum(each() is not None for each in held))

    check_clusters_in_directory(folder, reach, keep, at_once=4)
    return sum(len(each.asked) for each in made), most[0], metrics.render()


@pytest.mark.long
def test_check_all_scales_linearly_with_bounded_memory(tmp_path: Path) -> None:
    asked, _, _ = estate(tmp_path / "few", 10)
    twice, held, _ = estate(tmp_path / "more", 20)
    assert twice == 2 * asked
    assert held <= 5, "a report is kept after its row was made"


def test_the_prometheus_parser_accepts_the_metrics(tmp_path: Path) -> None:
    *_, text = estate(tmp_path / "estate", 6)
    families = {family.name: family for family in text_string_to_metric_families(text)}
    assert {family.type for family in families.values()} == {"gauge"}
    codes = {sample.labels["cluster"] for sample in families["fleetrecover_check_exit_code"].samples}
    assert codes == {f"c00{number}" for number in range(6)}
    assert sum(len(family.samples) for family in families.values()) == len(read(text))


def test_a_trial_is_refused_for_many_clusters(run: Any, tmp_path: Path) -> None:
    code, _, err = run("check", "--trial", "--all", str(tmp_path))
    assert code == 2
    assert "--trial tests the snapshot of one cluster" in err


def test_check_runs_a_trial_only_if_asked(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "fleetrecover.cli.subcommands.check.try_latest_snapshot", lambda _: SnapshotTrial(error="no room")
    )
    assert json.loads(run("check", "--json")[1])["trial"] is None
    assert "no trial was run: no room" in run("check", "--trial")[1]
