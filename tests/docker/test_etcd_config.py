"""What etcd makes of flags and variables, and changes that leave the rest as written."""

from dataclasses import replace

import pytest

from fleetrecover.docker.etcd_config import is_etcd_container, set_etcd_flags
from fleetrecover.docker.spec import ContainerSpec, ImageConfig
from fleetrecover.errors import Unsupported
from fleetrecover.etcd.config import (
    EtcdCommand,
    EtcdConfig,
    TlsFiles,
    etcdctl_tls_files,
    find_etcd_binary_index,
    format_initial_cluster,
    local_client_url,
    parse_initial_cluster,
)


def etcd(*words: str, env: tuple[str, ...] = (), image: ImageConfig | None = None) -> ContainerSpec:
    return ContainerSpec("img", command=("/usr/local/bin/etcd", *words), env=env, from_image=image)


def test_flags_are_parsed_in_every_spelling_and_order() -> None:
    config = EtcdConfig.from_spec(
        etcd(
            "-data-dir",
            "/d",
            "--client-cert-auth",
            "--peer-client-cert-auth=false",
            "--name=first",
            "--listen-client-urls=https://10.0.0.1:2379,https://127.0.0.1:2379",
            "--initial-cluster=a=http://x:1,b=http://y:1,a=http://z:1",
            "--name",
            "last",
            "--force-new-cluster=true",
            "--unsafe-no-fsync",
            "--heartbeat-interval=500",
        )
    )
    assert (config.name, config.data_dir) == ("last", "/d")
    assert (config.client_cert_auth, config.peer_client_cert_auth) == (True, False)
    assert config.initial_cluster == {"a": ("http://x:1", "http://z:1"), "b": ("http://y:1",)}
    assert config.force_new_cluster
    assert config.unsafe_no_fsync
    assert (config.heartbeat, config.election) == (500, 1000)
    assert config.effective_wal_dir == "/d/member/wal"


def test_flags_win_over_variables_and_empty_variables_do_not_count() -> None:
    config = EtcdConfig.from_spec(
        etcd("--name=flag", env=("ETCD_NAME=variable", "ETCD_DATA_DIR=/v", "ETCD_WAL_DIR=", "ETCD_FORCE_NEW_CLUSTER=1"))
    )
    assert (config.name, config.data_dir, config.wal_dir) == ("flag", "/v", "")
    assert config.force_new_cluster


def test_defaults_are_etcds_and_paths_are_absolute() -> None:
    config = EtcdConfig.from_spec(etcd(image=ImageConfig(workdir="/srv")))
    assert (config.name, config.data_dir) == ("default", "/srv/default.etcd")
    assert config.listen_client_urls == ("http://localhost:2379",)
    assert config.state == "new"


def test_the_images_environment_counts() -> None:
    spec = etcd(
        env=("ETCD_NAME=given", "ETCD_GONE"),
        image=ImageConfig(env=("ETCD_NAME=image", "ETCD_DATA_DIR=/i", "ETCD_GONE=1")),
    )
    assert EtcdConfig.from_spec(spec).name == "given"
    assert EtcdConfig.from_spec(spec).data_dir == "/i"
    assert "ETCD_GONE" not in spec.environment


@pytest.mark.parametrize(
    ("spec", "named"),
    [
        (etcd("--config-file=/c.yml"), "--config-file=/c.yml"),
        (etcd(env=("ETCD_CONFIG_FILE=/c.yml",)), "--config-file=/c.yml"),
        (ContainerSpec("img", command=("sh", "-c", "exec etcd --name=x")), "exec etcd --name=x"),
        (ContainerSpec("img", command=("/entry.sh",)), "/entry.sh"),
        (ContainerSpec("img"), "does not run etcd directly"),
        (etcd("gateway"), "'gateway'"),
        (etcd("--client-cert-auth", "true"), "'true'"),
        (etcd("--client-cert-auth=maybe"), "maybe"),
        (etcd("--election-timeout=5s"), "--election-timeout=5s"),
        (etcd("--initial-cluster=http://x:1"), "--initial-cluster"),
    ],
)
def test_an_unparsable_etcd_command_is_refused_with_the_cause(spec: ContainerSpec, named: str) -> None:
    with pytest.raises(Unsupported, match=named):
        EtcdConfig.from_spec(spec)


def test_etcd_is_distinguished_from_helper_containers() -> None:
    assert is_etcd_container(etcd())
    assert is_etcd_container(ContainerSpec("img", command=("tini", "--", "etcd")))
    assert is_etcd_container(ContainerSpec("img", command=("sh", "-c", "exec /bin/etcd --name=x")))
    assert is_etcd_container(ContainerSpec("q.io/coreos/etcd:v3", command=("--name=x",)))
    assert is_etcd_container({"Config": {"Cmd": ["etcd"]}})
    assert is_etcd_container({"Path": "/usr/local/bin/etcd", "Args": []})
    assert not is_etcd_container(
        ContainerSpec("rancher/rke-tools", command=("/opt/rke-tools/rke-etcd-backup", "etcd-backup", "save"))
    )
    assert not is_etcd_container(ContainerSpec("q.io/coreos/etcd:v3", command=("etcdctl", "get", "etcd")))
    assert not is_etcd_container(ContainerSpec("img", command=("kube-apiserver", "--etcd-servers=x")))
    assert not is_etcd_container({"Config": {"Image": "nginx"}})


IMAGE = "q.io/coreos/etcd:v3"


@pytest.mark.parametrize(
    ("document", "etcds"),
    [
        ({"Config": {"Entrypoint": ["tini"], "Cmd": ["etcd"]}}, True),
        ({"Config": {"Entrypoint": ["etcd"], "Cmd": None}}, True),
        ({"Path": "etcd", "Args": None, "Config": {"Cmd": ["other"]}}, True),
        ({"Path": "/entrypoint.sh", "Args": [], "Config": {"Image": IMAGE}}, True),
        ({"Path": "/entrypoint.sh", "Args": [], "Config": {"Image": None}}, False),
        ({"Path": "/entrypoint.sh", "Args": [], "Config": {"Image": "nginx"}}, False),
        ({"Path": "tini", "Args": ["-g", "--", "/run"], "Config": {"Image": IMAGE}}, True),
        ({"Path": "tini", "Args": ["-g", "--", "etcdctl"], "Config": {"Image": IMAGE}}, False),
        ({"Path": "/bin/tini", "Args": ["--"], "Config": {"Image": IMAGE}}, False),
        ({"Path": "etcdctl", "Args": ["tini", "--x"], "Config": {"Image": IMAGE}}, False),
        ({"Config": {"Image": IMAGE}}, False),
        ({"Config": None}, False),
    ],
)
def test_an_etcd_image_started_with_its_own_script_counts_as_etcd(document: dict[str, object], etcds: bool) -> None:
    assert is_etcd_container(document) is etcds


def test_changing_a_flag_keeps_its_position_spelling_and_other_arguments() -> None:
    spec = etcd(
        "-name", "a", "--odd", "--data-dir=/d", "--name=b", "--quota-backend-bytes", "5", env=("X=1", "ETCD_NAME=c")
    )
    changed = set_etcd_flags(spec, {"name": "z", "quota-backend-bytes": "6", "wal-dir": "/w", "odd": None})
    assert changed.command == (
        "/usr/local/bin/etcd",
        "-name",
        "z",
        "--data-dir=/d",
        "--quota-backend-bytes",
        "6",
        "--wal-dir=/w",
    )
    assert changed.env == ("X=1",)


def test_a_setting_given_as_a_variable_is_changed_without_adding_a_flag() -> None:
    spec = etcd("--data-dir=/d", env=("ETCD_NAME=c", "ETCD_DATA_DIR=/old", "ETCD_EMPTY="))
    changed = set_etcd_flags(spec, {"name": "z", "data-dir": "/new", "empty": "1"})
    assert changed.env == ("ETCD_NAME=z",)
    assert changed.command == ("/usr/local/bin/etcd", "--data-dir=/new", "--empty=1")
    assert set_etcd_flags(spec, {"name": None}).env == ("ETCD_DATA_DIR=/old", "ETCD_EMPTY=")


def test_a_variable_of_the_image_is_overridden_or_unset() -> None:
    spec = etcd(image=ImageConfig(env=("ETCD_NAME=image", "ETCD_CERT_FILE=/c")))
    changed = set_etcd_flags(spec, {"name": "z", "cert-file": None})
    assert set(changed.env) == {"ETCD_NAME=z", "ETCD_CERT_FILE"}
    assert "ETCD_CERT_FILE" not in changed.environment


def test_flags_in_the_entrypoint_are_changed_there() -> None:
    spec = ContainerSpec("img", entrypoint=("etcd", "--name=a"), command=("--data-dir=/d",))
    assert set_etcd_flags(spec, {"data-dir": "/e"}).entrypoint == ("etcd", "--name=a")
    changed = set_etcd_flags(spec, {"name": "b"})
    assert (changed.entrypoint, changed.command) == (("etcd",), ("--name=b", "--data-dir=/d"))
    image = ImageConfig(entrypoint=("tini", "--", "etcd"), command=("--name=a",))
    spec = ContainerSpec("img", from_image=image)
    assert set_etcd_flags(spec, {"name": "a"}) == spec
    changed = set_etcd_flags(spec, {"name": "b"})
    assert (changed.entrypoint, changed.command) == (None, ("--name=b",))
    changed = set_etcd_flags(spec, {"name": None})
    assert changed.argv == ("tini", "--", "etcd")


def test_an_entrypoint_that_was_given_keeps_its_command() -> None:
    """The image's own is not used beside it, even where it has the same words."""
    image = ImageConfig(entrypoint=("tini",), command=("etcd", "--name=a"))
    spec = ContainerSpec("img", entrypoint=("tini",), command=("etcd", "--name=b"), from_image=image)
    assert set_etcd_flags(spec, {"name": "a"}).command == ("etcd", "--name=a")
    alone = ContainerSpec("img", entrypoint=("etcd",), command=("--name=b",), from_image=image)
    assert (set_etcd_flags(alone, {"name": None}).entrypoint, set_etcd_flags(alone, {"name": None}).command) == (
        ("etcd",),
        None,
    )
    assert set_etcd_flags(ContainerSpec("img", entrypoint=("etcd", "--x")), {"x": None}).command is None


def test_changing_a_duplicated_variable_leaves_one_entry() -> None:
    """Docker takes the last."""
    changed = set_etcd_flags(etcd(env=("ETCD_NAME=a", "X=1", "ETCD_NAME=b", "ETCD_NAME=c")), {"name": "z"})
    assert changed.env == ("ETCD_NAME=z", "X=1")


def test_a_parsed_command_keeps_its_exact_arguments() -> None:
    spec = etcd("--a=b=c", "-d", "e", "--pre-vote", "--x", "--y=")
    assert EtcdCommand.from_spec(spec).argv == spec.argv
    assert EtcdCommand.from_spec(spec).flag_value("a") == "b=c"
    assert EtcdCommand.from_spec(spec).flag_value("x") == "true"


@pytest.mark.parametrize(
    ("listen", "endpoint"),
    [
        ("https://0.0.0.0:2379", "https://127.0.0.1:2379"),
        ("https://10.0.0.1:2379", "https://10.0.0.1:2379"),
        ("https://10.0.0.1:2379,http://127.0.0.1:2381", "http://127.0.0.1:2381"),
        ("https://[::]:2379", "https://[::1]:2379"),
        ("https://:2379", "https://127.0.0.1:2379"),
        ("https://[fd00::1]:2379", "https://[fd00::1]:2379"),
        ("unix:///x,https://10.0.0.1:4001", "https://10.0.0.1:4001"),
        ("https://10.0.0.1", "https://10.0.0.1:2379"),
        ("http://etcd1:2379,http://localhost:2381", "http://localhost:2381"),
    ],
)
def test_the_client_endpoint_is_derived_from_the_listen_urls(listen: str, endpoint: str) -> None:
    assert local_client_url(EtcdConfig.from_spec(etcd(f"--listen-client-urls={listen}"))) == endpoint


def test_an_etcd_without_an_http_listener_is_unsupported() -> None:
    with pytest.raises(Unsupported, match="unix:///x: no http or https"):
        local_client_url(EtcdConfig.from_spec(etcd("--listen-client-urls=unix:///x")))


@pytest.mark.parametrize(
    ("words", "at"),
    [
        (("etcd",), 0),
        (("nice", "-n", "10", "env", "A=b", "/bin/etcd", "--name=x"), 5),
        (("gosu", "etcd", "etcd"), 2),
        (("nice", "sleep", "etcd"), None),
        (("A=b", "etcd"), None),
        (("5", "etcd"), None),
        (("nice",), None),
    ],
)
def test_only_known_wrappers_may_precede_the_etcd_binary(words: tuple[str, ...], at: int | None) -> None:
    assert find_etcd_binary_index(words) == at


def test_bare_flags_count_as_etcd_flags_only_if_the_image_starts_etcd() -> None:
    """And only there: the same words beside an image that starts something else are nobody's."""
    flags = ("--name=a", "--data-dir=/d")
    config = EtcdConfig.from_spec(ContainerSpec("q.io/coreos/etcd:3", command=flags))
    assert (config.name, config.data_dir) == ("a", "/d")
    for odd in (ContainerSpec("img", command=flags), ContainerSpec("q.io/coreos/etcd:3", command=("run", *flags))):
        with pytest.raises(Unsupported, match="does not run etcd directly"):
            EtcdConfig.from_spec(odd)


def test_explicit_settings_come_from_flags_and_nonempty_etcd_variables() -> None:
    """A flag that is known takes the next word, whatever it looks like; an empty variable is none."""
    spec = etcd("--name", "-odd", "--cert-file=", env=("PATH=/bin", "ETCD_WAL_DIR=", "ETCD_KEY_FILE=/k"))
    config = EtcdConfig.from_spec(spec)
    assert config.given == {"name": "-odd", "cert-file": "", "key-file": "/k"}
    assert (config.tls_files, config.flags) == (("/k",), ("name", "cert-file"))
    assert EtcdConfig.from_spec(etcd("--discovery-token=t")).discovery == "t"


def test_etcdctl_uses_its_own_tls_variables_or_the_servers_files() -> None:
    server = ("--listen-client-urls=https://0.0.0.0:2379", "--cert-file=/c", "--key-file=/k", "--trusted-ca-file=/a")
    assert etcdctl_tls_files(etcd(*server)) == TlsFiles("/a", "/c", "/k")
    own = ("ETCDCTL_CACERT=/1", "ETCDCTL_CERT=/2", "ETCDCTL_KEY=/3")
    assert etcdctl_tls_files(etcd(*server, env=own)) == TlsFiles("/1", "/2", "/3")
    assert etcdctl_tls_files(etcd(*server, env=own[:1])) == TlsFiles("/1", "", "")
    assert etcdctl_tls_files(etcd(*server, env=own[1:])) == TlsFiles("", "/2", "/3")
    assert etcdctl_tls_files(etcd()) is None
    behind = ContainerSpec("img", command=("sh", "-c", " ".join(("etcd", *server))))
    assert etcdctl_tls_files(behind, EtcdConfig.parse_for_reading(behind)) == TlsFiles("/a", "/c", "/k")


@pytest.mark.parametrize(("member", "text"), [("a,b", "a"), ("a=b", "a"), ("a", "=http://x:1"), ("a", "http://x:1")])
def test_a_member_name_invalid_in_initial_cluster_is_refused(member: str, text: str) -> None:
    with pytest.raises(Unsupported):
        format_initial_cluster({member: "http://x:1"}) if member != "a" else parse_initial_cluster(text)


def test_deprecated_flag_names_are_read_as_their_replacements() -> None:
    old = EtcdConfig.from_spec(etcd("--ca-file=/ca", "--peer-ca-file=/peer", "--discovery-srv=example.com"))
    assert (old.ca_file, old.peer_ca_file, old.discovery) == ("/ca", "/peer", "example.com")
    both = EtcdConfig.from_spec(
        etcd("--ca-file=/ca", "--trusted-ca-file=/new", "--discovery=d", "--discovery-srv=example.com")
    )
    assert (both.ca_file, both.discovery) == ("/new", "d")


def test_initial_cluster_is_formatted_from_strings_and_lists() -> None:
    assert (
        format_initial_cluster({"a": "http://x:1, http://y:1, ", "b": ("http://z:1",)})
        == "a=http://x:1,a=http://y:1,b=http://z:1"
    )


@pytest.mark.parametrize(("given", "meant"), [("/d", "/d"), ("d", "/work/d")])
def test_only_relative_directories_are_resolved_against_the_workdir(given: str, meant: str) -> None:
    config = EtcdConfig.from_spec(replace(etcd(f"--data-dir={given}", f"--wal-dir={given}/wal"), workdir="/work"))
    assert (config.data_dir, config.wal_dir) == (meant, f"{meant}/wal")
