"""etcd behind shells, scripts and files: what runs is known, and what cannot be rewritten is refused by name."""

import pytest

from fleetrecover.docker import rewrite
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.docker.etcd_config import is_etcd_container, set_etcd_flags
from fleetrecover.docker.parts import Healthcheck
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import Unsupported
from fleetrecover.etcd import config_file
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.config_file import parse_config_file_flags
from fleetrecover.etcd.wrappers import unwrap_etcd_command


def spec(
    *words: str, env: tuple[str, ...] = (), image: str = "quay.io/coreos/etcd:v3.5.9", entry: str = ""
) -> ContainerSpec:
    options = [*(f"--env={each}" for each in env), *([f"--entrypoint={entry}"] if entry else [])]
    return parse_docker_run_argv(["docker", "run", "-d", "--name=etcd", "--volume=/d:/data", *options, image, *words])


SEEN: dict[str, tuple[ContainerSpec, str, str]] = {
    # the container; its member's name and data directory, as etcd sees them
    "a shell": (spec("sh", "-c", "exec /usr/bin/etcd --name n1 --data-dir=/data"), "n1", "/data"),
    "a shell with variables": (
        spec(
            "/bin/sh", "-ec", "set -x; sleep 1 && etcd --name=$NODE --data-dir ${DIR}/x", env=("NODE=n7", "DIR=/data")
        ),
        "n7",
        "/data/x",
    ),
    "bash, over lines": (
        spec("bash", "-c", "echo hello\netcd \\\n  --name n1 \\\n  --data-dir /data\n"),
        "n1",
        "/data",
    ),
    "kolla": (
        spec("kolla_start", env=("ETCD_NAME=k1", "ETCD_DATA_DIR=/data"), entry="dumb-init", image="kolla/etcd:1"),
        "k1",
        "/data",
    ),
    "bitnami": (
        spec("/opt/x/entrypoint.sh", "etcd", "--enable-v2=true", "--name=b1", env=("ETCD_DATA_DIR=/data",)),
        "b1",
        "/data",
    ),
    "a script with nothing behind": (spec("/run.sh", env=("ETCD_NAME=r1", "ETCD_DATA_DIR=/data")), "r1", "/data"),
    "a shell that computes": (spec("sh", "-c", "etcd --name=$(hostname)", env=("ETCD_NAME=h1",)), "h1", "/h1.etcd"),
}


@pytest.mark.parametrize("name", SEEN)
def test_etcd_settings_are_read_through_a_wrapper(name: str) -> None:
    container, member, data = SEEN[name]
    found = EtcdConfig.parse_for_reading(container)
    assert (found.name, found.data_dir) == (member, data)
    assert found.opaque
    assert is_etcd_container(container)


@pytest.mark.parametrize("name", SEEN)
def test_a_wrapped_command_is_never_rewritten(name: str) -> None:
    container = SEEN[name][0]
    for attempt in (
        lambda: EtcdConfig.from_spec(container),
        lambda: set_etcd_flags(container, {"name": "x"}),
        lambda: rewrite.derive_isolated_container(container, name="q", data_host_path="/copy", labels={}),
        lambda: rewrite.derive_joining_container(
            container, name="j", initial_cluster={"n1": "http://a:2380"}, labels={}
        ),
    ):
        with pytest.raises(Unsupported, match="does not run etcd directly") as caught:
            attempt()
        assert caught.value.hint


def test_an_images_start_script_marks_the_command_as_scripted() -> None:
    scripted = {name for name, (container, _, _) in SEEN.items() if EtcdConfig.parse_for_reading(container).scripted}
    assert scripted == {"kolla", "bitnami", "a script with nothing behind"}
    with pytest.raises(Unsupported, match="does not run etcd directly"):
        EtcdConfig.parse_for_reading(ContainerSpec("img"))


def test_a_plain_command_is_not_opaque() -> None:
    assert EtcdConfig.parse_for_reading(spec("etcd", "--name=n1")).opaque == ""
    assert EtcdConfig.parse_for_reading(spec("tini", "--", "etcd", "--name=n1")) == EtcdConfig.from_spec(
        spec("tini", "--", "etcd", "--name=n1")
    )


@pytest.mark.parametrize(
    "script",
    [
        "etcd --name `hostname`",
        "etcd | tee log",
        "etcd --name 'x",
        "sleep 5",
        "echo etcd --name x > /f",
        "etcd --name *",
    ],
)
def test_arguments_computed_by_a_shell_are_not_guessed(script: str) -> None:
    found = unwrap_etcd_command(["sh", "-c", script], {})
    assert found is not None
    assert found.argv is None


def test_arguments_after_a_wrapper_script_are_read_from_the_etcd_binary_on() -> None:
    found = unwrap_etcd_command(["/run.sh", "--quiet", "/bin/etcd", "--name=a"], {})
    assert found is not None and found.argv == ("/bin/etcd", "--name=a")
    nothing = unwrap_etcd_command(["sh", "-c", " "], {})
    assert nothing is not None and nothing.argv is None


@pytest.mark.parametrize("words", [("etcdctl", "get"), ("sleep", "9"), ("sh", "-c", "etcdctl get x"), ("backup",)])
def test_a_command_that_starts_no_etcd_server_is_not_etcd(words: tuple[str, ...]) -> None:
    assert not is_etcd_container(spec(*words))


# --- --config-file ------------------------------------------------------------------------------------------------------

FILE = """
name: n3
data-dir: /data
wal-dir: /wal
listen-client-urls: https://10.0.0.3:2379,https://127.0.0.1:2379
initial-cluster: n3=https://10.0.0.3:2380
heartbeat-interval: 250
force-new-cluster: true
client-transport-security:
  cert-file: /tls/server.pem
  key-file: /tls/server-key.pem
  client-cert-auth: true
  trusted-ca-file: /tls/ca.pem
peer-transport-security: {cert-file: /tls/peer.pem, trusted-ca-file: /tls/peer-ca.pem, allowed-cn: x}
cors:
cipher-suites: [A, B]
"""


def test_a_configuration_file_is_read_like_flags() -> None:
    container = spec("etcd", "--config-file=/etc/etcd.yml", "--name=ignored", env=("ETCD_DATA_DIR=/ignored",))
    found = EtcdConfig.parse_for_reading(container, FILE)
    assert (found.name, found.data_dir, found.wal_dir, found.heartbeat) == ("n3", "/data", "/wal", 250)
    assert (found.cert_file, found.peer_cert_file, found.peer_ca_file) == (
        "/tls/server.pem",
        "/tls/peer.pem",
        "/tls/peer-ca.pem",
    )
    assert found.client_cert_auth
    assert found.force_new_cluster
    assert found.given["peer-cert-allowed-cn"] == "x"
    assert found.given["cipher-suites"] == "A,B"
    assert "cors" not in found.given
    assert "config-file" in found.opaque


def test_a_config_file_named_by_a_variable_is_used_and_must_be_readable() -> None:
    container = spec("etcd", env=("ETCD_CONFIG_FILE=/etc/etcd.yml",))
    assert EtcdConfig.parse_for_reading(container, "name: n1").name == "n1"
    with pytest.raises(Unsupported, match="could not be read"):
        EtcdConfig.parse_for_reading(container)
    with pytest.raises(Unsupported, match="cannot be changed in the command"):
        EtcdConfig.from_spec(container)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("a: [", "line 1: it is not YAML"),
        ("- 1", "the top level is not a mapping"),
        ("client-transport-security: 3", "client-transport-security is not a mapping"),
        ("x: " + "y" * (1 << 20), "more than 1 MB"),
    ],
)
def test_an_invalid_config_file_is_named(text: str, said: str) -> None:
    with pytest.raises(Unsupported, match=said) as caught:
        parse_config_file_flags(text, "/etc/etcd.yml")
    assert "/etc/etcd.yml" in caught.value.message


def test_the_config_file_size_limit_is_exact(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config_file, "MOST_BYTES", 7)
    assert parse_config_file_flags("name: a", "/f") == {"name": "a"}
    with pytest.raises(Unsupported, match="it has more than"):
        parse_config_file_flags("name: ab", "/f")


def test_config_file_durations_are_nanoseconds_and_empty_values_are_unset() -> None:
    text = "grpc-keepalive-min-time: 5000000000\nauto-compaction-timeout: 5s\nelection-timeout: 5000\nwal-dir: ''"
    assert parse_config_file_flags(text, "/f") == {
        "grpc-keepalive-min-time": "5000000000ns",
        "auto-compaction-timeout": "5s",
        "election-timeout": "5000",
    }


def test_a_shell_wrapper_is_reported_before_a_config_file() -> None:
    assert EtcdConfig.parse_for_reading(spec("sh", "-c", "etcd --config-file=/f"), "name: n1").opaque.startswith(
        "sh -c"
    )


def test_an_empty_file_has_only_defaults() -> None:
    assert parse_config_file_flags("", "/f") == {}


# --- health checks --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("test", "writable"),
    [
        (None, True),
        (("NONE",), True),
        (("CMD-SHELL", "etcdctl endpoint health"), True),
        (("CMD-SHELL", ""), False),
        (("CMD-SHELL", "a", "b"), False),
        (("CMD", "etcdctl", "endpoint", "health"), False),
    ],
)
def test_a_joiner_drops_a_health_check_that_docker_run_cannot_express(
    test: tuple[str, ...] | None, writable: bool
) -> None:
    from dataclasses import replace

    check = Healthcheck(test, interval=5)
    assert check.is_expressible_in_cli is writable
    container = replace(spec("etcd", "--name=n1", "--data-dir=/data"), healthcheck=check)
    joiner = rewrite.derive_joining_container(
        container, name="etcd", initial_cluster={"n1": "http://a:2380"}, labels={}
    )
    assert joiner.healthcheck == (check if writable else None)
