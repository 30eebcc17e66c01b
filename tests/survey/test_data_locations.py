"""Where an etcd's files are, by what its container says: in a mount, in the container itself, the WAL apart, in a file."""

import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.instances import data_permission_findings
from fleetrecover.errors import InputError, Refused, Unsupported
from fleetrecover.etcd.config_file import MOST_BYTES
from fleetrecover.facts import Container, Survey
from fleetrecover.flows.run_config import read_run_config
from fleetrecover.model import Command, Fleet, Host
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.runtime.container_facts import parse_container_facts
from fleetrecover.shell import probes
from fleetrecover.shell.probes import DataListing
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.node import infer_data_and_wal_dirs
from tests.cli.builders import SNAPSHOTS
from tests.etcd.writers import WalWriter, put
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet
from tests.fakes.transport import Answer, FakeTransport, Reply, failed
from tests.golden.fleets import lost, serving, wiped_last
from tests.golden.stage import Situation, say
from tests.planning.builders import with_container, with_node
from tests.shell.shells import EACH_SHELL
from tests.survey.builders import inspected, sound


def facts(*words: str, file: str | None = None, **more: Any) -> Container:
    return parse_container_facts(inspected(*words, **more), None, file)


INSIDE: dict[str, tuple[Container, str]] = {
    "no volume, single dashes": (facts("etcd", "-name=n1", "-data-dir", "/etcd-data", binds={}), "/etcd-data"),
    "no directory is named": (facts("etcd", "--name=n1"), "/n1.etcd"),
    "by a variable, beside the mount": (facts("etcd", env=("ETCD_DATA_DIR=/srv/x",)), "/srv/x"),
    "a mount of the certificates alone": (facts("etcd", "--data-dir=/d", binds={"/etc/ssl": "/etc/ssl"}), "/d"),
    "only the WAL is": (facts("etcd", "--data-dir=/data", "--wal-dir=/wal"), "/wal"),
    "behind a shell": (facts("sh", "-c", "exec etcd --data-dir=/x", binds={}), "/x"),
}


@pytest.mark.parametrize("name", INSIDE)
def test_data_that_is_in_no_mount_is_in_the_container_itself(name: str) -> None:
    found, inside = INSIDE[name]
    assert found.inside == inside


def test_data_in_a_mount_is_mapped_to_its_host_path() -> None:
    assert facts("etcd", "--data-dir=/data/x").inside == ""
    assert facts("etcd", "--data-dir=/data/x").data_path == "/var/lib/etcd/x"


APART: dict[str, Container] = {
    "a flag": facts("etcd", "--data-dir=/data/d", "--wal-dir=/data/w"),
    "a flag of two words, single dash": facts("etcd", "-data-dir", "/data/d", "-wal-dir", "/data/w"),
    "a variable": facts("etcd", env=("ETCD_DATA_DIR=/data/d", "ETCD_WAL_DIR=/data/w")),
    "a file": facts("etcd", "--config-file=/data/c", file="data-dir: /data/d\nwal-dir: /data/w\n"),
    "a file by a variable": facts(
        "etcd", env=("ETCD_CONFIG_FILE=/data/c",), file="{data-dir: /data/d, wal-dir: /data/w}"
    ),
    "behind a shell": facts("sh", "-c", "etcd --data-dir=/data/d --wal-dir=/data/w"),
}


@pytest.mark.parametrize("name", APART)
def test_a_separate_wal_directory_is_mapped_to_its_host_path(name: str) -> None:
    found = APART[name]
    assert (found.data_path, found.wal_path) == ("/var/lib/etcd/d", "/var/lib/etcd/w")


def test_a_wal_dir_at_the_default_path_is_not_separate() -> None:
    found = facts("etcd", "--data-dir=/data", "--wal-dir=/data/member/wal/")
    assert found.wal_path is None
    assert found.config is not None
    assert (found.config.wal_dir, found.config.separate_wal_dir) == ("/data/member/wal", "")


def test_a_command_that_cannot_be_rewritten_is_still_read_and_gives_the_reason() -> None:
    for found, said in (
        (APART["a file"], "--config-file=/data/c"),
        (APART["behind a shell"], "does not run etcd directly"),
    ):
        assert found.config is not None
        assert found.config.opaque
        assert not found.config.scripted
        assert said in (found.spec_problem or "")
    script = facts("/run.sh", env=("ETCD_DATA_DIR=/data",), Entrypoint=["dumb-init"])
    assert script.config is not None
    assert script.config.scripted
    assert facts("etcd", "--config-file=/data/c").config is None, "a file that could not be read is not guessed"


# --- the survey ---


def surveyed(**answers: Answer) -> tuple[FakeTransport, Any]:
    fleet = Fleet("prod", (Host("etcd1", "10.0.0.1"),))
    transport = FakeTransport({"etcd1": sound(1) | {name.replace("_", "-"): value for name, value in answers.items()}})
    return transport, take_survey(fleet, transport, sleep=lambda _: None).node("etcd1")


def test_the_config_file_is_read_from_the_host_with_a_size_limit() -> None:
    document = json.dumps([inspected("etcd", "--config-file=/data/etcd.yml")])
    transport, node = surveyed(containers=document, file="name: n3\ndata-dir: /data/d\n")
    [asked] = [each for each in transport.asked if each.name == "file"]
    assert f"head -c {MOST_BYTES + 1} /var/lib/etcd/etcd.yml" in asked.command.script
    assert (node.containers[0].etcd_name, node.containers[0].data_path) == ("n3", "/var/lib/etcd/d")


def test_the_survey_reads_the_separate_wal_directory() -> None:
    document = json.dumps([inspected("etcd", "--data-dir=/data/d", "--wal-dir=/data/w")])
    writer = WalWriter(node_id=1, cluster_id=9).open()
    writer.entry(2, 1, put("k"))
    writer.state(2, 1, 1)
    [(name, content)] = writer.done()
    old = "file=64 /var/lib/etcd/d/member/wal/0000000000000000-0000000000000000.wal\n"
    listing = f"real=/var/lib/etcd/d\nexists=1\nmember=1\n{old}wal=/var/lib/etcd/w\n"
    listing += f"walfile={len(content)} /var/lib/etcd/w/{name}\n"
    sent = Reply(content, f"{len(content)} {len(content)} raw\n".encode())
    transport, node = surveyed(containers=document, data_listing=listing, wal_file=sent)
    [asked] = [each for each in transport.asked if each.name == "data-listing"]
    assert "/var/lib/etcd/w" in asked.command.script
    assert node.log is not None, node.log_problem
    assert (node.log.node_id, node.log.last.index) == (1, 1)
    assert all("/var/lib/etcd/w/" in each.command.script for each in transport.asked if each.name == "wal-file")


def test_a_permission_error_is_reported_with_a_hint_to_use_sudo() -> None:
    listing = "real=/var/lib/etcd\nwho=op (uid 1000)\nforbidden=/var/lib/etcd\nexists=1\nfree=1\n"
    _, node = surveyed(data_listing=listing)
    assert node.log_problem is not None
    assert node.log_problem.kind == "forbidden"
    assert "op (uid 1000) is not root and may not read /var/lib/etcd" in node.log_problem.message
    [finding] = data_permission_findings(surveys.survey(node), node)
    assert "sudo = true" in finding.advice
    assert "`op ALL=(root) ALL`" in finding.advice


def test_data_in_the_container_is_not_looked_for_on_the_host() -> None:
    transport, node = surveyed(containers=json.dumps([inspected("etcd", "--data-dir=/d", binds={})]))
    assert node.log_problem is not None
    assert node.log_problem.kind == "in-container"
    assert "data-listing" not in transport.names("etcd1")


@pytest.mark.parametrize(
    ("mounted", "is_read"),
    [("/var/lib/etcd", True), ("/var/lib", True), ("/var/lib/etcd/shop", False), ("/srv/shop", False)],
)
def test_without_its_settings_a_container_is_judged_only_by_a_directory_that_it_mounts(mounted, is_read):
    document = inspected("etcd", "--config-file=/in/the/image.yml", binds={mounted: "/data"})
    transport, node = surveyed(containers=json.dumps([document]))
    assert ("data-listing" in transport.names("etcd1")) == is_read
    assert (node.data is not None) == is_read


@pytest.mark.parametrize(
    ("unit", "peer_data", "read"),
    [("etcd", None, "/var/lib/etcd"), ("shop", None, None), ("shop", "/srv/shop", "/srv/shop")],
)
def test_without_its_settings_a_service_gets_the_default_directory_only_under_the_default_name(unit, peer_data, read):
    host = Host("etcd1", "10.0.0.1", runtime="systemd", unit=unit)
    service = replace(surveys.container(), name=unit, config=None, data_path=None)
    node = replace(surveys.node(1), host=host, containers=(service,))
    dirs = infer_data_and_wal_dirs(Fleet("prod", (host,)), node, (peer_data, "") if peer_data else None)
    assert dirs == ((read, "") if read else None)


def test_supervisors_of_etcd_are_listed_or_marked_unknown() -> None:
    said = "units\ncron /etc/cron.d/etcd @reboot root docker start etcd\n"
    _, node = surveyed(starters=said)
    assert [each.name for each in node.starters] == ["/etc/cron.d/etcd"]
    assert node.starters_problem is None
    _, blind = surveyed(starters=failed(124))
    assert blind.starters_problem is not None


# --- the listing, on every sh of this machine, as somebody who is not root ---

NOBODY = 65534


@pytest.fixture
def place() -> Iterator[Path]:
    """A directory that everybody may enter, unlike pytest's own."""
    with tempfile.TemporaryDirectory() as made:
        Path(made).chmod(0o755)
        for part in ("etcd/member/wal", "etcd/member/snap", "wal"):
            (Path(made) / part).mkdir(parents=True)
        (Path(made) / "etcd/member/wal/0.wal").write_text("old")
        (Path(made) / "wal/1.wal").write_text("new")
        yield Path(made)


def listed(shell: list[str], data: Path, wal: str = "", *, root: bool = False) -> DataListing:
    script = probes.list_data_dir(str(data), wal).command.script
    who: dict[str, Any] = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.getuid() == 0 and not root else {}
    said = subprocess.run(shell, input=script.encode(), capture_output=True, check=True, cwd="/", **who).stdout.decode()
    return probes.parse_data_listing(str(data), said)


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    "shut", ["etcd", "etcd/member", "etcd/member/wal", "etcd/member/snap", "etcd/member/wal/0.wal", "."]
)
def test_the_first_unreadable_path_is_named(shell: list[str], place: Path, shut: str) -> None:
    assert listed(shell, place / "etcd").data.forbidden == ""
    (place / shut).chmod(0)
    try:
        assert listed(shell, place / "etcd").data.forbidden == str((place / shut).resolve())
    finally:
        (place / shut).chmod(0o755)


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_separate_wal_directory_is_listed_in_place_of_member_wal(shell: list[str], place: Path) -> None:
    (place / "link").symlink_to(place / "wal")
    found = listed(shell, place / "etcd", str(place / "link"))
    assert found.data.wal == str((place / "wal").resolve())
    assert [file.path for file in found.files] == [str((place / "wal/1.wal").resolve())]
    (place / "wal").chmod(0)
    assert listed(shell, place / "etcd", str(place / "wal")).data.forbidden == str((place / "wal").resolve())
    assert listed(shell, place / "etcd", str(place / "gone")).data.forbidden == ""


@pytest.mark.skipif(os.getuid() != 0, reason="who is not root may write in what is his own")
@pytest.mark.parametrize("shell", EACH_SHELL)
def test_an_unwritable_directory_is_reported_with_the_login_user(shell: list[str], place: Path) -> None:
    assert listed(shell, place / "etcd").data.unwritable == str((place / "etcd").resolve())
    assert listed(shell, place / "etcd", root=True).data.unwritable == ""
    os.chown(place / "etcd", NOBODY, NOBODY)
    assert listed(shell, place / "etcd").data.unwritable == f"{place.resolve()}/"
    assert "(uid 65534)" in listed(shell, place / "etcd").data.who


# --- what is planned with them ---


def broken(wiped: int, **config: Any) -> Survey:
    fleet = FakeFleet.broken(3, wiped=wiped)
    for each in fleet.nodes:
        assert each.container is not None
        assert each.container.config is not None
        each.container = replace(
            each.container,
            config=replace(each.container.config, **config),
            spec_problem="its command is not etcd itself",
        )
    return fleet.survey()


@pytest.mark.parametrize(
    ("config", "said"),
    [
        ({"opaque": "sh -c etcd"}, "n1: container etcd: its command is not etcd itself"),
        ({"opaque": "--config-file=/c"}, "n1: container etcd: its command is not etcd itself"),
    ],
)
def test_a_command_that_cannot_be_rewritten_blocks_a_reset_but_not_a_start(config: dict[str, Any], said: str) -> None:
    lost, enough = broken(2, **config), broken(1, **config)
    with pytest.raises(Unsupported, match=said) as caught:
        make_plan(lost, diagnose(lost, RecoverOptions()), RecoverOptions(), run="r1", started="t")
    assert caught.value.hint
    plan = make_plan(enough, diagnose(enough, RecoverOptions()), RecoverOptions(), run="r1", started="t")
    assert plan.remedy is Remedy.START


def test_a_start_is_refused_where_a_script_comes_before_etcd() -> None:
    seen = broken(1, opaque="/run.sh", scripted=True)
    with pytest.raises(Refused, match=r"n1: the command '/run.sh' of container etcd does not start etcd itself"):
        make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r1", started="t")


def with_unknown_data_dir(seen, *names):
    __, unknown = surveyed(containers=json.dumps([inspected("etcd", "--config-file=/c.yml", binds={"/srv": "/data"})]))
    for name in names:
        seen = with_container(seen, name, config=None, data_path=None, spec_problem=unknown.containers[0].spec_problem)
        seen = with_node(
            seen, name, data=None, log=None, db=None, log_problem=unknown.log_problem, db_problem=unknown.db_problem
        )
    return seen


@pytest.mark.parametrize(
    ("fleet", "unknown"),
    [(lost(wiped=0), ["n1", "n2", "n3"]), (lost(wiped=1), ["n2"]), (wiped_last(serving()), ["n1", "n2"])],
    ids=["every-host", "reset", "repair"],
)
def test_an_unknown_data_directory_is_refused_with_its_reason_and_without_a_restore(fleet, unknown):
    seen = with_unknown_data_dir(fleet.survey(), *unknown)
    said = say(Situation(seen, catalogue=SNAPSHOTS), ["plan"])
    refusal = " ".join(said.text.rpartition("fleetrecover: ")[2].split())
    assert said.code == 20 and "the data directory of container etcd is unknown: --config-file=/c.yml" in refusal
    assert "which could not be read" in refusal and "snapshot restore" not in said.text


def test_a_restore_is_refused_while_a_data_directory_is_unknown():
    situation = Situation(with_unknown_data_dir(lost(wiped=2).survey(), "n1"), catalogue=SNAPSHOTS)
    said = say(situation, ["snapshot", "restore", "nightly", "--dry-run"])
    assert said.code == 20 and "which could not be read" in " ".join(said.text.split())


def test_the_data_and_the_space_of_an_unknown_directory_are_shown_as_unknown():
    situation = Situation(with_unknown_data_dir(lost(wiped=0).survey(), "n1"))
    [row] = [line for line in say(situation, ["diagnose"]).text.splitlines() if line.startswith("n1 ")]
    assert "unknown" in row
    assert "unknown space for a copy" in say(situation, ["check"]).text


def test_a_repair_goes_on_if_it_has_no_step_on_the_host_with_the_unknown_data_directory():
    seen = with_unknown_data_dir(wiped_last(serving()).survey(), "n2")
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r1", started="t")
    assert plan.remedy is Remedy.REPAIR and "n2" not in {step.node for step in plan.steps}


# --- run-config ---


def documents(*names: str, **binds: str) -> str:
    found = []
    for name in names:
        place = binds.get(name, "/var/lib/etcd")
        found.append(inspected("etcd", "--data-dir=/data", binds={place: "/data"}) | {"Name": f"/{name}", "Id": name})
    return json.dumps(found)


def found_by_run_config(answer: str, container: str | None = None) -> str:
    node = Host("etcd1", "10.0.0.1", container=container)

    def one(_: Host, command: Command) -> str:
        """What `inspect` gives of the one that is asked for."""
        return json.dumps([doc for doc in json.loads(answer) if doc["Id"] in command.script.split()])

    answers = {"containers": answer, "container-state": one, "images": "[]", "engine-info": "null", "*": ""}
    transport = FakeTransport({"etcd1": answers})
    return read_run_config(Fleet("prod", (node,)), transport, "etcd1").name


def test_run_config_finds_the_etcd_container_under_any_name() -> None:
    assert found_by_run_config(documents("etcd1")) == "etcd1"
    assert found_by_run_config(documents("etcd1", "etcd")) == "etcd"
    assert found_by_run_config(documents("etcd1", "etcd"), container="etcd1") == "etcd1"
    assert found_by_run_config(documents("etcd1.fleetrecover-r1")) == "etcd1.fleetrecover-r1"
    assert found_by_run_config(documents("etcd.fleetrecover-r1", "etcd1")) == "etcd.fleetrecover-r1"
    with pytest.raises(InputError, match="no container etcd") as caught:
        found_by_run_config(documents("blue", "green", blue="/a", green="/b"))
    assert "blue, green" in (caught.value.hint or "")
