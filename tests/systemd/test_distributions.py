"""k3s's and RKE2's own etcd as values: by the settings that they write, and before they have written any."""

import traceback
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Datastore
from fleetrecover.model import Command, Host, Result
from fleetrecover.runtime import Listed
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell import distributions, services
from fleetrecover.shell.paths import RunPaths
from fleetrecover.survey.reader import NodeReader
from tests.shell.shells import EACH_SHELL, program, run
from tests.systemd.builders import HOME, SETTINGS, TLS, UNIT, found, part


def test_a_servers_etcd_settings_come_from_its_generated_config() -> None:
    [one] = found(part(UNIT, f"inner={HOME}/config", name="k3s"), files={f"{HOME}/config": SETTINGS}, wanted="k3s")
    assert (one.name, one.etcd_name, one.data_path, one.spec_problem) == ("k3s", "server-1-5eed0001", HOME, None)
    assert one.peer_urls == ("https://10.0.0.1:2380",), "it says so only when it begins"
    assert not one.forced, "what is left of a reset of its own is written anew before it starts"
    assert one.tls == (f"{TLS}/server-ca.crt", f"{TLS}/server-client.crt", f"{TLS}/server-client.key")
    assert one.spec is not None
    assert Systemd().within(one.spec) == "k3s"
    words = one.spec.argv
    assert "--experimental-watch-progress-notify-interval=5000000000ns" in words, "a flag's duration has a unit"
    assert "--heartbeat-interval=500" in words and "--socket-reuse-port=true" in words
    copy = Systemd().isolated(one.spec, name="copy", data="/keep/booted", wal=None, run="r1", force=False)
    assert EtcdConfig.from_spec(copy).data_dir == "/keep/booted"


@pytest.mark.parametrize(("name", "own"), [("k3s", "k3s"), ("rke2-server", "rke2")])
def test_a_wiped_server_can_be_reseeded_or_join_by_itself(name: str, own: str) -> None:
    """It has no settings before it starts: enough is known to start it on its data, and not to make a joiner."""
    [one] = found(part(UNIT, f"inner={HOME}/config", "addresses=10.0.0.2 fd00::2 ", name=name), wanted=name)
    assert (one.data_path, one.spec_problem, one.endpoint) == (HOME, None, "https://127.0.0.1:2379")
    assert one.peer_urls == ("https://10.0.0.2:2380", "https://[fd00::2]:2380")
    assert one.tls[0] == f"{TLS}/server-ca.crt"
    assert one.spec is not None
    assert Systemd().within(one.spec) == own
    assert Systemd().joins_itself(one.spec).startswith(f"{own} joins only a cluster that has quorum")


@pytest.mark.parametrize(
    ("words", "own"),
    [
        ("/usr/local/bin/k3s server", "k3s"),
        ("/opt/rke2/bin/rke2 server -d /srv/rke2", "rke2"),
        ("/usr/local/bin/k3s agent --server https://10.0.0.1:6443", ""),
        ("/usr/local/bin/etcd --name=k3s server", ""),
    ],
)
def test_k3s_and_rke2_server_units_are_recognised(tmp_path, words, own):
    tools = program(tmp_path, "systemctl", f"echo '{started(words)}'")
    script = f'{services.LIBRARY}\nif is_distribution x.service; then echo "$distribution"; fi\n'
    assert run(["sh"], Command("inner", script), tools).stdout.decode().strip() == own


def started(words):
    return f"ExecStart={{ path={words.split()[0]} ; argv[]={words} ; ignore_errors=no ; start_time=[n/a] }}"


def server(root, files, flags="", *lines):
    """The k3s of a host whose /etc/rancher is `root`, read by the real scripts."""
    for name, text in files.items():
        (root / "k3s" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "k3s" / name).write_text(text)

    def read(probe):
        done = run(["sh"], replace(probe.command, script=probe.command.script.replace("/etc/rancher", str(root))))
        return NodeReader(Host("n1", "10.0.0.1"), None).parse(
            probe, Result(probe.command, done.returncode, done.stdout, b"")
        )

    said = (
        started(f"/usr/local/bin/k3s server {flags}"),
        "distribution=k3s",
        f"inner={HOME}/config",
        "addresses=10.0.0.1",
    )
    return Systemd().instances(Listed(({"text": part(*said, *lines, name="k3s")},), "k3s"), read)[0]


RANCHER = {
    "config.yaml": "data-dir: /a\n",
    "config.yaml.d/50-rancher.yaml": '{\n  "data-dir": "/b",\n  "token": "s3cret"\n}',
}


@pytest.mark.parametrize(
    ("files", "flags", "line", "directory"),
    [
        ({}, "", "", "/var/lib/rancher/k3s"),
        ({"config.yaml": "data-dir: '/a/'  # big disk\n", "config.yaml.d/empty.yaml": "---\n"}, "", "", "/a"),
        (RANCHER, "", "", "/b"),
        ({**RANCHER, "config.yaml.d/60.yml": "data-dir: /c", "config.yaml.d/70.bak": "data-dir: /d"}, "", "", "/c"),
        (RANCHER, "--cluster-init --data-dir /srv --token x", "", "/srv"),
        (RANCHER, "-d=/srv", "", "/srv"),
        ({**RANCHER, "my.yaml": "data-dir: /e"}, "--config /etc/rancher/k3s/my.yaml", "", "/e"),
        ({**RANCHER, "my.yaml": "data-dir: /e"}, "", "Environment=K3S_CONFIG_FILE=/etc/rancher/k3s/my.yaml", "/e"),
        ({}, "", "Environment=K3S_DATA_DIR=/f", "/f"),
        (RANCHER, "", "running=/in-use/server", "/in-use"),
    ],
)
def test_a_servers_data_directory_is_found_from_its_settings(tmp_path, files, flags, line, directory):
    one = server(tmp_path, files, flags, line)
    assert one.data_path == f"{directory}/server/db/etcd"
    assert "s3cret" not in repr(one)


@pytest.mark.parametrize("text", ["a: b\ntoken: *s3cret", 'a: b\ntoken: "s3cret', "a: b\ntoken: s3cret: x"])
def test_a_broken_file_is_named_and_not_quoted(tmp_path, text):
    with pytest.raises(FormatError, match=r"config.yaml, line 2: not valid YAML") as raised:
        server(tmp_path, {"config.yaml": text})
    assert "s3cret" not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    ("files", "line", "source"),
    [
        (RANCHER, "", "settings"),
        ({"config.yaml": "token-file: /x"}, "", "settings"),
        ({}, "Environment=K3S_TOKEN=x", "settings"),
        ({"server/token": "K10x"}, "", "disk"),
        ({"config.yaml": "token:\nagent-token: x"}, "", "nowhere"),
    ],
)
def test_the_source_of_a_servers_token_is_found(tmp_path, files, line, source):
    assert server(tmp_path, files, f"-d {tmp_path}/k3s", line).server.token_source == source


def test_a_token_file_among_the_servers_own_files_is_only_on_disk(tmp_path):
    flags = f"-d {tmp_path}/k3s --token-file {tmp_path}/k3s/server/token"
    assert server(tmp_path, {"server/token": "K10x"}, flags).server.token_source == "disk"


@pytest.mark.parametrize(
    ("files", "flags", "line", "datastore"),
    [
        ({}, "", "", None),
        ({"server/db/state.db": "SQLite"}, "", "", Datastore.SQLITE),
        ({"server/db/state.db": "SQLite"}, "", "Environment=K3S_URL=https://10.0.0.1:6443", None),
        ({"server/db/state.db.migrated": "SQLite"}, "", "", None),
        ({"server/db/state.db": "SQLite", "config.yaml": "server: https://10.0.0.1:6443"}, "", "", None),
        ({"config.yaml": "datastore-endpoint: mysql://root:s3cret@db"}, "", "", Datastore.EXTERNAL),
        ({}, "", "Environment=K3S_DATASTORE_ENDPOINT=mysql://root:s3cret@db", Datastore.EXTERNAL),
        ({"config.yaml.d/50-rancher.yaml": '{"disable-etcd": true}'}, "", "", Datastore.OTHER_SERVERS),
        ({}, "--disable-etcd", "", Datastore.OTHER_SERVERS),
        ({"config.yaml": "disable-etcd: true"}, "--disable-etcd=false", "", None),
        ({"config.yaml": "disable-etcd: true"}, "", "running=/in-use/server", None),
    ],
)
def test_a_datastore_other_than_etcd_is_found(tmp_path, files, flags, line, datastore):
    one = server(tmp_path, files, f"{flags} -d {tmp_path}/k3s", line)
    assert one.server.datastore is datastore
    assert "s3cret" not in repr(one)


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_another_clusters_files_are_moved_aside_and_restored(tmp_path, shell):
    top, names = tmp_path / "server", ("tls/etcd/server-ca.crt", "cred/passwd", "token")
    data, paths = top / "db/etcd", RunPaths(f"{top}/db/etcd.fleetrecover", "r1")
    Path(paths.root).mkdir(parents=True)

    def write(text):
        for name in names:
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(text)

    def after(action):
        assert [run(shell, action.command).returncode for _ in range(2)] == [0, 0]
        return [(top / name).read_text() for name in names if (top / name).exists()]

    keep = distributions.back_up_bootstrap_files(paths, str(data), str(top))
    write("foreign")
    assert after(keep) == []
    (data / "member").mkdir(parents=True)
    write("from the datastore")
    assert after(keep) == ["from the datastore"] * 3
    assert (
        after(distributions.restore_bootstrap_files(services.refuse_open_data_files, paths, str(data), str(top)))
        == ["foreign"] * 3
    )
    assert Path(paths.path_of("server-files-withdrawn/token")).read_text() == "from the datastore"


@pytest.mark.parametrize(
    ("text", "flags", "found"),
    [
        ("", "", (6443, 6443, "/var/lib/rancher/k3s/server/db/snapshots")),
        ("https-listen-port: 7443\netcd-snapshot-dir: /backups", "", (7443, 7443, "/backups")),
        ("", "--disable-apiserver --etcd-snapshot-dir /b", (6443, 0, "/b")),
    ],
)
def test_a_servers_ports_and_snapshot_directory_are_read(tmp_path, text, flags, found):
    one = server(tmp_path, {"config.yaml": text}, flags).server
    assert (one.join_port, one.api_port, one.snapshots) == found


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_the_settings_for_a_join_are_private_and_go_away_again(tmp_path, shell):
    config = tmp_path / "k3s/config.yaml"
    begin = distributions.write_join_config(str(config), "https://[fd00::1]:6443").command
    assert run(shell, replace(begin, script=f'echo "K10::it\'s" | ({begin.script})')).returncode == 0
    written = config.with_suffix(".yaml.d") / distributions.JOIN
    assert yaml.safe_load(written.read_text()) == {"server": "https://[fd00::1]:6443", "token": "K10::it's"}
    assert written.stat().st_mode & 0o777 == 0o600
    assert server(tmp_path, {}).server.joining
    assert run(shell, distributions.remove_join_config(str(config)).command).returncode == 0
    assert not server(tmp_path, {}).server.joining
