"""A host that runs other things: its pods are not inspected, and a slow or oversize answer is called what it is."""

import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import LoginFailed, TooMuch
from fleetrecover.facts import Supervisor, SupervisorKind
from fleetrecover.model import Command, EtcdSettings, Fleet, Host
from fleetrecover.report.diagnosis import print_diagnosis
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.shell.containers import inspect_etcd_containers
from fleetrecover.shell.data_users import GUARD_FAILS, find_data_users, parse_data_users, refuse_containers_on_data
from fleetrecover.shell.syntax import load_node_script
from fleetrecover.snapshots.advice import add_snapshot_finding
from fleetrecover.snapshots.catalogue import make_catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.node import collect_data_users
from fleetrecover.survey.reader import NodeReader
from tests.fakes.transport import FakeTransport, failed, reply
from tests.shell.shells import EACH_SHELL, program, run
from tests.survey.builders import INSPECT, sound

HOSTS = (Host("etcd1", "10.0.0.1"), Host("etcd2", "10.0.0.2"))
SAVED = SnapshotCopy("etcd2", "/s/nightly.zip", "nightly.zip", 1, 0.0, SnapshotState.WHOLE, identity="a", revision=9)
TOO_MUCH = TooMuch("etcd1", "output limit reached: containers printed more than 8,388,608 bytes")


def surveyed(first):
    """Survey two hosts. The second has lost its data, and the first gives these answers."""
    answers = first if isinstance(first, Exception) else sound(1) | first
    return take_survey(Fleet("prod", HOSTS), FakeTransport({"etcd1": answers, "etcd2": sound(2)}))


def screen_of(survey):
    found = add_snapshot_finding(lambda: make_catalogue([SAVED]), survey, diagnose(survey, RecoverOptions()))
    out = Console(width=200, record=True)
    print_diagnosis(out, survey, found)
    return " ".join(out.export_text().split())


def test_a_restore_is_advised_once_every_host_is_known_to_have_no_data():
    assert "snapshot restore nightly.zip" in screen_of(surveyed({}))


@pytest.mark.parametrize(
    "first",
    [
        {"containers": TOO_MUCH},
        {"containers": failed(TIMED_OUT)},
        {"cli-version": failed(1, "Cannot connect to the Docker daemon")},
        {"data-listing": failed(TIMED_OUT)},
        {"data-listing": TOO_MUCH},
        LoginFailed("etcd1", "no key was accepted"),
    ],
    ids=["oversize", "slow", "Docker stopped", "slow listing", "oversize listing", "login"],
)
def test_no_restore_is_advised_while_data_is_unread(first):
    screen = screen_of(surveyed(first))
    assert "snapshot restore" not in screen and "WAL is readable" not in screen


def test_a_directory_beside_an_unidentified_etcd_is_not_called_empty():
    """The inventory names the container of a host that is gone."""
    hosts = {f"etcd{n}": sound(n) | {"containers": INSPECT.replace('"/etcd"', f'"/etcd{n}"')} for n in (1, 2)}
    survey = take_survey(Fleet("prod", HOSTS, etcd=EtcdSettings(container="etcd3")), FakeTransport(hosts))
    assert all(node.unidentified for node in survey.nodes)
    screen = screen_of(survey)
    assert "snapshot restore" not in screen and "WAL is readable" not in screen


@pytest.mark.parametrize(
    ("answer", "words"), [(TOO_MUCH, "answer too large"), (failed(TIMED_OUT), "listing timed out")]
)
def test_an_answer_over_its_limit_is_not_a_stopped_docker(answer, words):
    screen = screen_of(surveyed({"containers": answer}))
    assert words in screen
    assert "not responding" not in screen and "systemctl start" not in screen


def test_a_stopped_docker_still_gets_its_start_line():
    assert "systemctl start docker" in screen_of(surveyed({"cli-version": failed(1, "Cannot connect")}))


def test_the_member_and_a_supervised_etcd_are_no_users_of_the_data():
    said = [
        "etcd container etcd (ff) uses it at /data",
        "supervised etcd etcd (7) uses it at /var/lib/etcd",
        "container rescue (bb) uses it at /host",
        "etcd container rescue (bb) uses it at /host",
    ]
    [user] = surveyed({"data-users": reply("\n".join(said), exit_code=71)}).node("etcd1").data_users
    assert (user.name, user.is_etcd) == ("rescue", True)


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    ("name", "directory", "exit_code"), [("etcd", "data", 71), ("etcd", "data2", 0), ("tar", "data", 0)]
)
def test_outside_the_containers_only_an_etcd_with_this_database_open_counts(
    shell, tmp_path, name, directory, exit_code
):
    (tmp_path / name).symlink_to(Path(sys.executable).resolve())
    database = tmp_path / directory / "member/snap/db"
    database.parent.mkdir(parents=True)
    guard = find_data_users(refuse_containers_on_data("docker", str(tmp_path / "data"), "")).command
    waits = [tmp_path / name, "-c", "import sys; sys.stdin.read()"]
    with database.open("w") as opened, subprocess.Popen(waits, stdin=subprocess.PIPE, stdout=opened) as user:
        done = run(shell, guard, program(tmp_path / "bin", "docker", "true"))
    assert done.returncode == exit_code, done.stderr
    assert [each.id for each in parse_data_users(done.stdout.decode())] == ([str(user.pid)] if exit_code else [])


@pytest.mark.parametrize("is_active", [False, True])
def test_an_etcd_outside_docker_is_a_user_unless_a_running_unit_accounts_for_it(is_active):
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "/usr/bin/etcd", active=is_active)
    node = replace(surveyed({}).node("etcd1"), starters=(unit,))
    said = reply("etcd process etcd (7) uses it at /var/lib/etcd", exit_code=71)
    reader = NodeReader(node.host, FakeTransport({"etcd1": {"data-users": said}}))
    users = collect_data_users(Fleet("prod", HOSTS), reader, node, ("/var/lib/etcd", "")).data_users
    assert [user.id for user in users] == ([] if is_active else ["7"])


@pytest.mark.parametrize(("exit_code", "is_error"), [(1, True), (TIMED_OUT, False), (137, False)])
def test_a_guard_that_was_cut_short_is_not_expected_to_fail_again(exit_code, is_error):
    kinds = {problem.kind for problem in surveyed({"data-users": failed(exit_code)}).node("etcd1").unknown}
    assert (GUARD_FAILS in kinds) == is_error
    assert ("data-users" in kinds) == (not is_error)


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(("rejected", "exit_code"), [("*status=*", 0), ("*", 1)], ids=["the filter", "every listing"])
def test_containers_are_listed_without_a_filter_that_podman_rejects(shell, tmp_path, rejected, exit_code):
    tools = program(
        tmp_path / "bin", "docker", f'echo "$*" >>{tmp_path}/calls; case "$*" in {rejected}) exit 125 ;; esac'
    )
    # A container is running. This is a function, because BusyBox prefers its own grep to one in PATH.
    grep = f"grep() {{ echo /proc/0/cgroup:0::/libpod-{'a' * 64}.scope; }}\n"
    guard = find_data_users(refuse_containers_on_data("docker", str(tmp_path / "data"), "")).command
    done = run(shell, replace(guard, script=grep + guard.script), tools)
    assert done.returncode == exit_code, done.stderr
    assert (tmp_path / "calls").read_text().splitlines()[:2] == [
        "ps -q --no-trunc --filter status=restarting",
        "ps -q --no-trunc",
    ]


def test_a_container_that_is_no_etcd_but_has_its_name_is_noted():
    other = {"Id": "bb", "Name": "/etcd", "Config": {"Image": "nginx"}, "State": {"Status": "exited"}}
    assert [node.taken_name for node in surveyed({"containers": json.dumps([other])}).nodes] == ["etcd", ""]


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_workload_pods_are_not_inspected(shell, tmp_path):
    listed = [
        'a1 coreos-etcd etcd "etcd" ',
        'a2 etcd k8s_etcd_milvus-0 "etcd" io.kubernetes.pod.uid=0b5e6f1c-7d2a-4c39-9e41-5a8d3c2b1f01',
        'a3 etcd k8s_etcd_etcd-node1 "etcd" io.kubernetes.pod.uid=0b5e6f1c7d2a4c399e415a8d3c2b1f01,tier=control-plane',
        'a4 nginx web "nginx" ',
    ]
    (tmp_path / "listed").write_text("\n".join(listed))
    tools = program(tmp_path / "bin", "docker", f'if [ "$1" = ps ]; then cat {tmp_path}/listed; else echo "$*"; fi')
    done = run(shell, inspect_etcd_containers("docker", "etcd").command, tools)
    assert done.stdout.splitlines()[0] == b"inspect --type container a1 a3"


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_path_is_resolved_up_to_a_remote_mount_and_no_further(shell, tmp_path):
    for name in ("data", "share"):
        (tmp_path / name).mkdir()
    for link, target in {"local": "./data", "far": f"{tmp_path}/share/in", "share/in": "../data"}.items():
        (tmp_path / link).symlink_to(target)
    lines = [f'resolve {tmp_path}/{name}/x; echo "$? ${{resolved#{tmp_path}/}}"' for name in ("local", "far")]
    script = "\n".join([load_node_script("local-paths.sh", remote_mounts=tmp_path / "share"), *lines])
    assert run(shell, Command("x", script)).stdout.splitlines() == [b"0 data/x", b"1 share/in/x"]
