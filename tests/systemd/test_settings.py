"""What starts an etcd, as systemd shows it: Kubespray's, Debian's and Red Hat's units, and those with a configuration file."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.facts import NodeFacts
from fleetrecover.lab import kubespray, layout
from fleetrecover.model import Fleet, Host, Result
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell import actions, services
from fleetrecover.shell.paths import RunPaths
from fleetrecover.survey.other_clusters import read_cluster_identities
from fleetrecover.systemd import settings
from tests.shell.shells import program, run
from tests.systemd.builders import KUBESPRAY, PATRONI, YAML, found, packed, part

HOSTS = layout.build_host_specs("10.0.0.0/24", 3, ("systemd",) * 3)
DEBIAN = (
    "ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd $DAEMON_ARGS ; ignore_errors=no ; start_time=[n/a] }",
    'Environment=ETCD_DATA_DIR=/var/lib/etcd/default ETCD_NAME=node1 "DAEMON_ARGS=--name db1 --log-level=info"',
)
RED_HAT = (
    'ExecStart={ path=/bin/bash ; argv[]=/bin/bash -c GOMAXPROCS=$(nproc) /usr/bin/etcd --name="${ETCD_NAME}" '
    '--data-dir="${ETCD_DATA_DIR}" --listen-client-urls="${ETCD_LISTEN_CLIENT_URLS}" ; ignore_errors=no ; x }',
)
ETCD_CONF = (
    'ETCD_NAME=db1\nETCD_DATA_DIR="/var/lib/etcd/default.etcd"\nETCD_LISTEN_CLIENT_URLS="http://localhost:2379"\n'
)


def test_a_kubespray_unit_is_read() -> None:
    [one] = found(part(*KUBESPRAY, file=kubespray.render_etcd_env(HOSTS[0], HOSTS, "3.5.30")))
    assert (one.name, one.etcd_name, one.data_path, one.spec_problem) == ("etcd", "etcd1", "/var/lib/etcd", None)
    assert one.config is not None
    assert list(one.config.initial_cluster) == ["etcd1", "etcd2", "etcd3"]
    assert one.tls == tuple(f"{kubespray.SSL}/{name}.pem" for name in ("ca", "admin-node1", "admin-node1-key"))


def test_debian_and_red_hat_units_are_read() -> None:
    [debian], [red_hat] = found(part(*DEBIAN)), found(part(*RED_HAT, file=ETCD_CONF))
    for one, data in ((debian, "/var/lib/etcd/default"), (red_hat, "/var/lib/etcd/default.etcd")):
        assert (one.etcd_name, one.data_path, one.spec_problem) == ("db1", data, None)
        assert one.config is not None
        assert not one.config.opaque


def test_a_unit_with_a_config_file_takes_its_settings_from_it() -> None:
    [one] = found(part(*PATRONI), files={"/etc/etcd.yml": YAML})
    assert (one.etcd_name, one.data_path, one.spec_problem) == ("db1", "/srv/etcd", None)
    [blind] = found(part(*PATRONI))
    assert blind.spec_problem is not None
    assert "/etc/etcd.yml: it could not be read" in blind.spec_problem


def test_the_running_process_overrides_settings_edited_since_its_start() -> None:
    words = packed("/usr/local/bin/etcd\0--name=old\0")
    seen = packed("ETCD_DATA_DIR=/old\0INVOCATION_ID=x\0MY_PASSWORD=y\0")
    [one] = found(part(*KUBESPRAY, f"cmdline={words}", f"environ={seen}", file="ETCD_NAME=new\n", status="running"))
    assert (one.etcd_name, one.data_path) == ("old", "/old")
    assert one.spec is not None
    assert sorted(one.spec.environment) == ["ETCD_DATA_DIR", "MY_PASSWORD"]


def test_a_second_clusters_unit_is_ignored_unless_it_conflicts() -> None:
    """Kubespray's etcd-events: its own ports, data and members; an old unit on the same port is in the way."""
    main = kubespray.render_etcd_env(HOSTS[0], HOSTS, "3.5.30")
    events = main.replace("/var/lib/etcd", "/var/lib/etcd-events").replace(":2380", ":2382").replace(":2379", ":2383")
    both = part(*KUBESPRAY, file=main), part(*KUBESPRAY, file=events, name="etcd-events")
    assert [one.name for one in found(*both)] == ["etcd"]
    assert [one.name for one in found(*both, wanted="etcd-events")] == ["etcd-events"]
    assert [one.name for one in found(*both, wanted="kv")] == ["etcd", "etcd-events"]
    old = part(*KUBESPRAY, file=main.replace("/var/lib/etcd", "/srv"), name="old-etcd")
    assert [one.name for one in found(both[0], old)] == ["etcd", "old-etcd"]


def test_a_script_named_etcd_is_not_taken_for_etcd() -> None:
    text = part(*KUBESPRAY).replace("program=/x/etcd\n", "")
    assert found(text) == ()


def test_an_empty_service_entry_is_ignored() -> None:
    probe = services.list_etcd_services("etcd")
    for said, told in ((b"instance=\ninstance=etcd.service\nname=etcd\n", ("etcd.service\nname=etcd\n",)), (b"", ())):
        assert probe.parse(Result(probe.command, 0, said, b"")) == told


@pytest.mark.parametrize("value", ["plain", "a b", "q\"u'o$te`s\\", "#x", "é %d ${A}"])
def test_a_written_environment_file_round_trips(value: str) -> None:
    text = f"X={systemd_facts.quote_env_file_value(value)}\n"
    assert settings.parse_environment_file(text) == {"X": value}


def test_every_script_is_valid_sh(tmp_path: Path) -> None:
    rt, [one] = Systemd(), found(part(*KUBESPRAY, file=kubespray.render_etcd_env(HOSTS[0], HOSTS, "3.5.30")))
    assert one.spec is not None
    scripts = [
        services.list_etcd_services("etcd").command.script,
        services.read_service_state("etcd").command.script,
        services.INSIDE,
    ]
    scripts += [services.read_systemd_version().command.script, rt.launch(one.spec, "etcd").command.script]
    scripts += [each.command.script for each in (rt.fence("a", "b", "c"), rt.remove("a", "r"), rt.autostart("a", "no"))]
    for script in scripts:
        done = subprocess.run(["sh", "-n"], input=script, text=True, capture_output=True, check=False)
        assert (done.returncode, done.stderr) == (0, "")


ALIASED = r"""
for last; do :; done
case "$1 $3" in
  'list-unit-files '*) printf 'etcd.service enabled\netcd2.service alias\netcd-events.service enabled\n' ;;
  'show Id') echo "Id=$(echo "$last" | sed s/etcd2/etcd/)" ;;
  'show LoadState') echo LoadState=loaded ;;
esac
"""


@pytest.mark.parametrize("wanted", ["etcd", "etcd2"])
def test_an_alias_is_the_unit_itself(tmp_path, wanted):
    program(tmp_path, "pgrep", "exit 1")
    probe = services.list_etcd_services(wanted)
    done = run(["sh"], probe.command, program(tmp_path, "systemctl", ALIASED))
    rows = [systemd_facts.parse_service_row(text) for text in probe.parse(Result(probe.command, 0, done.stdout, b""))]
    alias = "" if wanted == "etcd" else wanted
    assert {row.id: row.get("alias") for row in rows} == {"etcd-events.service": "", "etcd.service": alias}
    parts = part(*DEBIAN, f"alias={alias}"), part(*KUBESPRAY, name="etcd-events", file="ETCD_DATA_DIR=/events\n")
    assert [one.name for one in found(*parts, wanted=wanted)] == ["etcd"]


@pytest.mark.parametrize("name", ["etcd", "etcd.fleetrecover-r1", "store"])
@pytest.mark.parametrize("alias", ["etcd2", ""])
def test_the_inventory_means_a_unit_of_another_name_only_through_its_alias(name, alias):
    host = Host(name="n1", address="10.0.0.1", runtime="systemd", unit="etcd2")
    units = found(part(*DEBIAN, f"alias={alias}", name=name), wanted="etcd2")
    node = NodeFacts(host=host, reachable=True, containers=units)
    identities = read_cluster_identities(Fleet(cluster="prod", hosts=(host,)), [node], {})
    assert [one.name for one in identities["n1"].local] == ([name] if alias else [])


@pytest.mark.parametrize(("user", "while_it_runs"), [("etcd", 0o711), ("root", 0o700)])
def test_the_services_user_can_access_the_isolated_copy(tmp_path, user, while_it_runs):
    """It may pass through the run's directories until the copy's service is removed, and through no others."""
    directories = [tmp_path / "lib", tmp_path / "lib/default.fleetrecover", tmp_path / "lib/default.fleetrecover/r1"]
    for each in directories:
        each.mkdir(mode=0o700)
    rt, [one] = Systemd(), found(part(*DEBIAN, f"User={user}"))
    copy = rt.isolated(one.spec, name="copy", data=f"{directories[2]}/booted", wal=None, run="r1")
    tools = program(tmp_path / "bin", "systemctl", '[ "$3" != MainPID ] || echo MainPID=1')
    for action, mode in ((rt.launch(copy, "copy"), while_it_runs), (rt.remove("copy", "r1"), 0o700)):
        script = action.command.script.replace(services.RECORDS, f"{tmp_path}/records")
        script = script.replace(services.VOLATILE, f"{tmp_path}/run").replace("/etc/systemd", f"{tmp_path}/etc")
        assert run(["sh"], replace(action.command, script=script), tools).returncode == 0
        assert [each.stat().st_mode & 0o777 for each in directories] == [0o700, mode, mode]


def test_a_missing_parent_of_the_data_directory_is_created_open(tmp_path):
    paths = RunPaths(f"{tmp_path}/etcd/default.fleetrecover", "r1")
    assert run(["sh"], actions.acquire_lock(paths, {}, "token").command).returncode == 0
    assert [Path(each).stat().st_mode & 0o777 for each in (tmp_path / "etcd", paths.backup_root)] == [0o755, 0o700]
