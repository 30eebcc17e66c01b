"""A cause is named on the host's own evidence, and a log that could not be read is unknown."""

import socket
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.versions import images_with_misleading_tags
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import FormatError
from fleetrecover.facts import LastWrite
from fleetrecover.model import Fleet, Host, Result
from fleetrecover.planning.recovery.repair import has_panicked_on_lost_entries
from fleetrecover.shell import causes, containers, restore, symptoms
from fleetrecover.shell.etcdctl import NOT_ACCEPTING
from fleetrecover.survey.causes import collect_failure_causes
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.clock import utc_now_iso
from tests.diagnosis.builders import container_with_flags
from tests.fakes.local import LocalTransport
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import database, node, survey
from tests.fakes.transport import FakeTransport, failed
from tests.shell.shells import EACH_SHELL, program, run
from tests.survey.builders import INSPECT, sound

STARTED = "2026-01-01T00:00:00Z"


def answer(probe, shell=("sh",), programs=None):
    done = run(list(shell), probe.command, programs)
    return probe.parse(Result(probe.command, done.returncode, done.stdout, done.stderr))


def surveyed(flag="", started=STARTED, **answers):
    inspect = INSPECT.replace('"exited"', f'"running", "StartedAt": "{started}"')
    given = {name.replace("_", "-"): each for name, each in answers.items()}
    given["containers"] = inspect.replace('"--name=n"', f'"--name=n", "{flag}"') if flag else inspect
    fleet = Fleet("prod", (Host("etcd1", "10.0.0.1"),))
    return take_survey(fleet, FakeTransport({"etcd1": sound(1) | given}), sleep=lambda seconds: None)


def doubts_about_the_log(survey):
    return [each.message for each in diagnose(survey, RecoverOptions()).findings if "etcd's log" in each.message]


@pytest.mark.parametrize(
    ("log", "flag", "reason"),
    [
        (failed(1, "configured logging driver does not support reading"), "", "does not support reading"),
        ("2025-12-31T23:00:00.0Z end of the log\n", "", "no line since etcd's last start"),
        ("", "", "no line since etcd's last start"),
        ("2026-01-01T00:00:01.0Z end of the log\n", "--log-outputs=/var/log/etcd.log", "logs to /var/log/etcd.log"),
        ("2026-01-01T00:00:01.0Z end of the log\n", "--log-outputs=file:///log/stderr", "logs to file:///log/stderr"),
        ("2026-01-01T00:00:01.0Z end of the log\n", "--log-outputs=/log/etcd:stderr", "logs to /log/etcd:stderr"),
    ],
)
def test_a_log_that_does_not_cover_the_running_etcd_is_unknown(log, flag, reason):
    [doubt] = doubts_about_the_log(surveyed(flag, recent_log=log))
    assert reason in doubt


@pytest.mark.parametrize("outputs", ["nonblock:stderr", "later://stdout", "/var/log/etcd.log,file:///dev/stderr"])
def test_a_log_that_goes_to_a_stream_is_known_whatever_its_scheme(outputs):
    survey = surveyed(f"--log-outputs={outputs}", recent_log="2026-01-01T00:00:01.0Z end of the log\n")
    assert doubts_about_the_log(survey) == []


def test_a_quiet_log_and_that_of_an_etcd_that_has_just_started_are_known():
    assert doubts_about_the_log(surveyed(recent_log="2026-01-01T00:00:01.0Z end of the log\n")) == []
    assert doubts_about_the_log(surveyed(started=utc_now_iso(), recent_log="")) == []


@pytest.mark.parametrize(
    ("advertised", "present", "reached", "lost"),
    [
        ("10.0.0.9", "10.0.0.1", "nowhere", ("10.0.0.9",)),
        pytest.param("10.0.0.9", "10.0.0.1", "", (), id="a-nat-answers"),
        pytest.param("10.0.0.9", "10.0.0.1 10.0.0.9", "nowhere", (), id="a-second-address"),
        pytest.param("10.0.0.9", "", "nowhere", (), id="addresses-unknown"),
        pytest.param("10.0.0.1", "192.168.0.1", "nowhere", (), id="ssh-has-reached-it-there"),
    ],
)
@pytest.mark.parametrize("through", ["", "docker"])
def test_a_peer_address_is_lost_only_if_the_host_neither_has_nor_reaches_it(
    advertised, present, reached, lost, through
):
    flag = f"--initial-advertise-peer-urls=https://{advertised}:2380"
    machine = sound(1)["machine"] + f"\nthrough={through}\n"
    [node] = surveyed(flag, machine=machine, local_addresses=present, own_address=reached).nodes
    assert (node.through, node.lost_peer_addresses) == (through, lost)


@pytest.mark.parametrize("through", ["", "docker"])
def test_a_listen_address_that_the_host_lacks_is_lost_under_every_login(through):
    machine = sound(1)["machine"] + f"\nthrough={through}\n"
    seen = surveyed("--listen-peer-urls=https://10.0.0.9:2380", machine=machine, local_addresses="10.0.0.1")
    assert seen.nodes[0].lost_addresses == ("10.0.0.9",)


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize("both_families", [False, True] if socket.has_dualstack_ipv6() else [False])
def test_a_caller_of_the_peer_port_is_named_unless_the_host_calls_it_too(shell, both_families):
    """The host calls 127.0.0.1, as a member would call another."""
    listen = {"address": ("::ffff:127.0.0.1", 0), "family": socket.AF_INET6, "dualstack_ipv6": True}
    with socket.create_server(**(listen if both_families else {"address": ("127.0.0.1", 0)})) as server:
        address = ("127.0.0.1", server.getsockname()[1])
        probe = symptoms.find_peer_port_callers(address[1], on_host_network=True)
        assert answer(probe, shell) == ()
        with socket.create_connection(address), socket.create_connection(address, source_address=("127.0.0.9", 0)):
            assert answer(probe, shell) == ("127.0.0.9",)
    assert run(list(shell), probe.command, None).returncode != 0, "without a listener the callers are unknown"


@pytest.mark.parametrize(
    ("settings", "missing"),
    [
        ({"user": "no-such-user"}, "no-such-user"),
        ({"user": "nobody"}, ""),
        ({"user": "1717"}, None),
        ({"user": "no-such-user", "settings": "[Service]\nDynamicUser=yes\n"}, None),
    ],
)
def test_a_service_needs_its_user_unless_systemd_makes_one(settings, missing):
    instance = replace(make_container(1, 3), state="exited", spec=UnitSpec("etcd", ("etcd",), **settings))
    probe = causes.find_missing_user(instance)
    assert (probe and answer(probe)) == missing


LOST = 'E0101 12:00:00.000000 7 controllermanager.go:304] "leaderelection lost"'
EXITED = "k3s.service: Main process exited, code=exited, status=1/FAILURE"
KILLED = "k3s.service: Main process exited, code=killed, status=9/KILL"


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    ("journal", "ended"),
    [
        ([KILLED, LOST, "I0101 more", EXITED, "E0101 12:00:09.000000 8 of the next start"], (1, LOST)),
        ([LOST, EXITED, EXITED], (1, "")),
        ([LOST, EXITED, KILLED], (0, "")),
        ([], (0, "")),
    ],
)
def test_systemd_tells_an_exit_from_a_kill(shell, journal, ended, tmp_path):
    program(tmp_path, "journalctl", "\n".join(["cat <<'END'", *journal, "END"]))
    assert answer(symptoms.read_last_unit_exit("k3s"), shell, tmp_path) == ended


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(("sandboxes", "systemd"), [("a1 b2", "false"), ("a1", "true")])
def test_a_replaced_sandbox_and_differing_cgroup_drivers_are_read(shell, sandboxes, systemd, tmp_path, monkeypatch):
    (config := tmp_path / "config.yaml").write_text("# cgroupDriver: cgroupfs\ncgroupDriver: systemd\n")
    monkeypatch.setattr(symptoms, "SETTINGS", str(config))
    info = '"io.kubernetes.pod.uid": "77",'
    program(
        tmp_path,
        "ctr",
        f"case $* in *sandbox*77*) printf '%s\\n' {sandboxes} ;; *info*) echo '{info}' ;; *) echo c3 ;; esac",
    )
    program(tmp_path, "containerd", f"echo '  SystemdCgroup = {systemd}'")
    drivers = (("/etc/containerd/config.toml", "cgroupfs"), (str(config), "systemd"))
    expected = symptoms.PodStops(True, drivers) if systemd == "false" else symptoms.PodStops(False, ())
    assert answer(symptoms.read_pod_stop_causes(), shell, tmp_path) == expected


@pytest.mark.parametrize(("listens", "addresses"), [("10.0.0.9", ("10.0.0.1", "10.0.0.9")), ("0.0.0.0", ())])
def test_the_hosts_addresses_are_read_only_if_etcd_binds_one_of_them(listens, addresses):
    survey = surveyed(f"--listen-peer-urls=https://{listens}:2380", local_addresses="10.0.0.9 10.0.0.1")
    assert survey.nodes[0].addresses == addresses


START = "2026-01-01 00:00:00.0 I | etcdmain: etcd Version: 3.4.23\n"
SERVES = "2026-01-01 00:00:00.0 I | embed: ready to serve client requests\n"
PANIC = "panic: tocommit(9) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?\n"


@pytest.mark.parametrize(
    "status", [failed(NOT_ACCEPTING, ""), failed(1, "connection refused")], ids=["waits", "silent"]
)
@pytest.mark.parametrize(
    ("log", "is_young", "is_replaced"),
    [
        pytest.param(START + PANIC + START, True, True, id="between two panics"),
        pytest.param(SERVES + START + PANIC + START, True, True, id="it served before"),
        pytest.param(START + PANIC + START + SERVES + START, True, False, id="it has served since"),
        pytest.param(START + PANIC + START * 9, False, False, id="it has stayed up since"),
    ],
)
def test_a_member_that_panics_for_lack_of_entries_is_known_at_any_moment_of_its_loop(
    status, log, is_young, is_replaced
):
    survey = surveyed(
        started=utc_now_iso() if is_young else STARTED, recent_log=log, container_logs=log, endpoint_status=status
    )
    assert has_panicked_on_lost_entries(survey.nodes[0]) is is_replaced


def restore_tool_of(directory, version, **tools):
    program(directory, "etcd", f"echo 'etcd Version: {version}'")
    for name, script in tools.items():
        program(directory, name, script)
    probe = restore.detect_restore_tool(restore.ON_HOST, f"{directory}/etcd:v{version}")
    return NodeReader(Host("etcd1", "10.0.0.1"), LocalTransport()).read(probe)


def test_etcd_3_6_without_etcdutl_has_no_restore_tool_and_3_5_has_etcdctl(tmp_path):
    assert restore_tool_of(tmp_path, "3.6.14", etcdctl="echo usage") == restore.RestoreTool("", False, "3.6.14")
    assert restore_tool_of(tmp_path, "3.5.16", etcdctl="echo --data-dir").name == "etcdctl"
    assert restore_tool_of(tmp_path, "3.6.14").name == "etcdctl", "only the server was upgraded"
    assert restore_tool_of(tmp_path, "3.6.14", etcdutl="echo --data-dir").name == "etcdutl"


def test_an_etcdutl_that_fails_shows_its_own_error(tmp_path):
    with pytest.raises(FormatError, match="GLIBC"):
        restore_tool_of(
            tmp_path, "3.6.14", etcdctl="echo usage", etcdutl="echo 'etcdutl: GLIBC_2.34 not found'; exit 1"
        )


@pytest.mark.parametrize(("swarm", "missing"), [("inactive", ("shop",)), ("active", ())])
def test_a_network_is_missing_unless_a_swarm_may_bring_it(tmp_path, swarm, missing):
    program(tmp_path, "docker", f'case "$*" in info*) echo {swarm} ;; "network inspect shop") exit 1 ;; esac')
    assert answer(containers.find_missing_networks(f"{tmp_path}/docker", ["there", "shop"])) == missing


@pytest.mark.parametrize(("error", "is_named"), [("cluster cannot be downgraded", True), ("bind: in use", False)])
def test_an_image_that_has_refused_its_data_is_named_between_two_crashes(error, is_named):
    own = replace(container_with_flags("3.3.10"), state="restarting", exit_code=1, created="2026-01-01T00:00:00Z")
    one = node(1, log(1, [(2, 20)], voters=(1,)), containers=(own,), db=database(9), signs=(LastWrite("0.wal", 2e9),))
    text = f"2026-01-01 00:00:01.0 C | etcdserver: {error}\n" + "2026-01-01 00:00:02.0 I | raft: starting\n" * 40
    answers = {
        "local-addresses": "",
        "container-logs": text,
        "etcd-images": "rancher/coreos-etcd:v3.4.3\nbusybox:1\netcd:<none>\n",
    }
    reader = NodeReader(one.host, FakeTransport({"etcd1": answers}))
    seen = collect_failure_causes(survey(one).fleet, reader, one)
    assert bool(images_with_misleading_tags(survey(seen))) is not is_named
    assert seen.etcd_images == ("rancher/coreos-etcd:v3.4.3",)
