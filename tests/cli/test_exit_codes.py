"""The exit codes of commands that meet nodes which are away or odd, through the command line, over the fake transport."""

import getpass
import json
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.diagnosis.kubernetes import NOT_READY, KubernetesHealth
from fleetrecover.errors import RemoteError, Unreachable
from fleetrecover.facts import Problem, RunDir
from fleetrecover.flows.session import generate_run_id
from fleetrecover.flows.undo.flow import UndoReport
from fleetrecover.records.documents import wal_document
from fleetrecover.util import parsing
from tests.fakes.logs import log
from tests.fakes.surveys import node, survey
from tests.fakes.transport import FakeTransport
from tests.survey.builders import odd, sound

INVENTORY = """cluster = "prod"
[[hosts]]
name = "etcd1"
address = "10.0.0.1"
[[hosts]]
name = "etcd2"
address = "10.0.0.2"
"""


def away(name: str) -> RemoteError:
    return Unreachable(name, "it refused the connection", hint="start sshd there")


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Runs a command line over what two nodes answer; gives the exit code, standard output and standard error."""
    (tmp_path / "hosts.toml").write_text(INVENTORY)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(parsing.LOG, "handlers", [])
    monkeypatch.setattr(parsing.LOG, "level", 0)

    def command(first: Any, second: Any, *words: str) -> tuple[int, str, str]:
        transport = FakeTransport({"etcd1": first, "etcd2": second, "node": first})
        monkeypatch.setattr("fleetrecover.remote.open_transport", lambda *_: transport)
        settings._consoles.clear()
        code = root.run_command_line(["--inventory", str(tmp_path / "hosts.toml"), *words])
        out, err = capsys.readouterr()
        return code, out, err

    return command


NOBODY = (away("etcd1"), away("etcd2"))


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("nobody-here@10.0.0.1", "the user for 10.0.0.1 in"),
        ("10.0.0.1 --sudo", "is false, not true"),
        ("10.0.0.1 --gateway jump", "is unset, not jump"),
        ("10.0.0.1 --cluster test", "is prod, not test"),
        ("10.0.0.1 --instance systemd:etcd", "is docker:etcd, not systemd:etcd"),
        (f"10.0.0.1 -i {__file__}", "the key for"),
    ],
)
def test_recover_from_refuses_an_inventory_that_contradicts_what_was_typed(run: Any, words: str, said: str) -> None:
    code, _, err = run(*NOBODY, "recover", "--from", *words.split())
    assert code == 3
    assert said in " ".join(err.split())
    assert "querying" not in err


def test_recover_from_uses_an_inventory_that_agrees_with_what_was_typed(run: Any) -> None:
    words = f"{getpass.getuser()}@10.0.0.1 --cluster prod --instance docker:etcd"
    code, _, err = run(*NOBODY, "recover", "--from", *words.split())
    assert code == 12
    assert "which lists" in " ".join(err.split())


def test_a_host_in_place_of_a_saved_survey_leads_to_init(run: Any) -> None:
    code, _, err = run(*NOBODY, "diagnose", "--from", "pat@10.0.0.1")
    assert code == 3
    assert "fleetrecover init --from pat@10.0.0.1" in err


def test_run_config_exits_12_for_an_unreachable_host(run: Any) -> None:
    code, out, err = run(*NOBODY, "run-config", "etcd1")
    assert (code, out) == (12, "")
    assert "start sshd there" in err


def test_run_config_exits_12_for_a_malformed_response(run: Any) -> None:
    code, _, err = run({**sound(1), "containers": "[1"}, away("etcd2"), "run-config", "etcd1", "--json")
    assert code == 12
    assert "etcd1: containers: " in err


def test_init_from_an_unreachable_host_exits_12_and_writes_nothing(run: Any, tmp_path: Path) -> None:
    code, _, err = run(away("node"), away("etcd2"), "init", "--from", "10.0.0.9", "-o", str(tmp_path / "new.toml"))
    assert code == 12
    assert "start sshd there" in err, "the hint is the one that fits the failure"
    assert not (tmp_path / "new.toml").exists()


@pytest.mark.parametrize("command", ["undo", "clean"])
def test_undo_exits_12_if_no_host_is_reachable(run: Any, command: str) -> None:
    code, _, err = run(*NOBODY, command, "r20260101T000000Z-abcd", "--yes", "prod")
    assert code == 12, err
    assert "nothing was" in err


def test_undo_of_an_unknown_run_exits_3(run: Any) -> None:
    assert run(sound(1), sound(2), "undo", "r20260101T000000Z-abcd", "--yes", "prod")[0] == 3


def test_snapshot_list_exits_12_if_no_host_is_reachable(run: Any) -> None:
    code, out, _ = run(*NOBODY, "snapshot", "list", "--json")
    assert code == 12
    assert [row["node"] for row in json.loads(out)["problems"]] == ["etcd1", "etcd2"]
    assert run(sound(1), away("etcd2"), "snapshot", "list")[0] == 0


def test_snapshot_status_exits_12_if_no_host_is_reachable(run: Any) -> None:
    assert run(*NOBODY, "snapshot", "status")[0] == 12
    assert run(sound(1), away("etcd2"), "snapshot", "status")[0] == 10


def test_with_no_reachable_host_a_step_exits_12_and_snapshot_save_20(run: Any) -> None:
    assert run(*NOBODY, "step", "fence", "--yes", "prod")[0] == 12
    assert run(*NOBODY, "snapshot", "save")[0] == 20


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    "words", [["survey"], ["diagnose"], ["verify"], ["plan"], ["snapshot", "list"], ["snapshot", "status"]]
)
def test_malformed_responses_crash_no_command(run: Any, words: list[str]) -> None:
    for seed in range(5):
        code, _, err = run(sound(1), odd(f"{words} {seed}"), *words)
        assert code not in (1, 3), err
        assert "Traceback" not in err


def test_verbose_prints_the_traceback_of_an_unexpected_error(run: Any) -> None:
    broken = {**sound(2), "schedule-status": "clock=1\n", "neighbours": "/x id running always 2026 many\n"}
    assert "Traceback" not in run(sound(1), broken, "snapshot", "status")[2]
    code, _, err = run(sound(1), broken, "-v", "snapshot", "status")
    assert "Traceback" in err
    assert "ValueError" in err
    assert code in (0, 10)


class TestLogSound:
    """`log.sound` in the JSON is what it says."""

    def test_the_json_marks_a_readable_wal_as_intact(self) -> None:
        document = wal_document(node(1, log(1, [(2, 20)], commit=20)))
        assert document is not None
        assert document["sound"] is True

    def test_the_json_marks_a_corrupt_wal_as_not_intact(self) -> None:
        document = wal_document(node(1, log_problem=Problem("corrupt", "the checksum does not match")))
        assert document is not None
        assert (document["sound"], document["index"]) == (False, None)

    def test_the_json_is_null_for_a_missing_or_unread_wal(self) -> None:
        assert wal_document(node(1, log_problem=Problem("missing", "no WAL there"))) is None
        assert wal_document(node(1)) is None

    def test_the_json_marks_a_wal_behind_its_database_as_not_intact(self) -> None:
        from fleetrecover.etcd.bbolt import DbFacts

        values = dict.fromkeys(DbFacts.__dataclass_fields__, 0)
        db = DbFacts(**{**values, "consistent_index": 21, "stable": True})  # type: ignore[arg-type]
        document = wal_document(node(1, log(1, [(2, 20)], commit=20), db=db))
        assert document is not None
        assert document["sound"] is False
        level = DbFacts(**{**values, "consistent_index": 20, "stable": True})  # type: ignore[arg-type]
        document = wal_document(node(1, log(1, [(2, 20)], commit=20), db=level))
        assert document is not None
        assert document["sound"] is True


def test_subcommands_are_registered_once_per_process(run: Any) -> None:
    """However many command lines one process runs, as Fabric's does."""
    for _ in range(3):
        run(*NOBODY, "run-config", "etcd1")
    mounted = [group.typer_instance for group in root.app.registered_groups]
    assert len(mounted) == len(set(map(id, mounted)))


@pytest.mark.parametrize("moment", ["9" * 20, "9" * 12, "-" + "9" * 20])
@pytest.mark.parametrize("words", [["diagnose"], ["snapshot", "list"]])
def test_an_out_of_range_node_clock_changes_no_exit_code(run: Any, words: list[str], moment: str) -> None:
    late = {"machine": f"hostname=etcd2\nclock={moment}\n", "signs": f"{moment} db\n", "made": moment}
    assert run(sound(1), sound(2) | late, *words)[0] == run(sound(1), sound(2), *words)[0]


@pytest.mark.parametrize("name", ["r99999999T999999Z-0000", "r99991231T235959Z-0000"])
def test_a_run_id_with_an_out_of_range_date_does_not_prevent_a_new_run(name: str) -> None:
    run_dirs = (RunDir(name, "/d", None), RunDir("r30000101T000000Z-0000", "/d", None))
    assert generate_run_id(survey(node(1, log(1, [(1, 3)]), run_dirs=run_dirs))).startswith("r30000101T000001Z-")


@pytest.mark.parametrize(("origin", "code"), [("10.0.0.2", 12), ("10.0.0.2:2222", 3), ("10.0.0.9", 3)])
def test_recover_from_uses_an_inventory_that_lists_the_host_and_refuses_another(run, tmp_path, origin, code) -> None:
    ended, _, err = run(*NOBODY, "recover", "--from", origin)
    assert ended == code
    assert "hosts.toml" in err
    assert (tmp_path / "hosts.toml").read_text() == INVENTORY


def test_a_key_without_from_is_a_usage_error(run: Any) -> None:
    assert run(*NOBODY, "recover", "-i", "key")[0] == 2


@pytest.mark.parametrize(
    ("result", "code", "step"),
    [
        ({}, 0, ""),
        ({"lowered_revision": True}, 0, "restart every kube-apiserver"),
        ({"lowered_revision": True, "is_available": False}, 0, "fleetrecover diagnose"),
        ({"outcome": "nothing", "is_available": None}, 0, ""),
        ({"kubernetes": KubernetesHealth(failed_kubelets=("etcd1",))}, 10, ""),
        ({"kubernetes": KubernetesHealth(down_servers=(NOT_READY.build_finding("etcd1", reason=""),))}, 10, ""),
    ],
)
def test_an_undo_ends_with_what_the_cluster_needs_next(
    run: Any, monkeypatch: pytest.MonkeyPatch, result: dict[str, Any], code: int, step: str
) -> None:
    done = UndoReport(**{"run": "r1", "outcome": "undone", "nodes": ("etcd1",), "is_available": True, **result})
    monkeypatch.setattr("fleetrecover.flows.undo.flow.undo_run", lambda *_, **__: done)
    ended, out, _ = run(*NOBODY, "undo", "--last")
    assert ended == code
    assert ("Next:" in out) == bool(step)
    assert "r1" in out and step in out.partition("Next:")[2]
