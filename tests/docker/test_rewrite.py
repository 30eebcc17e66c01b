"""The rewrites: quarantine, plain start, joiner, identity exchange; and the rule about the force flag."""

from dataclasses import replace

import pytest
from hypothesis import given, strategies as st

from fleetrecover.docker.parts import Endpoint, Mount, MountPoint, Port
from fleetrecover.docker.rewrite import (
    Identity,
    NamedPath,
    Replacement,
    derive_isolated_container,
    derive_joining_container,
    derive_normal_container,
    extract_member_identity,
    has_force_new_cluster,
    list_required_host_paths,
    preserve_anonymous_volumes,
    refuse_force_new_cluster,
    replace_member_identity,
    require_isolated_if_forced,
)
from fleetrecover.docker.spec import ContainerSpec, ImageConfig
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import EtcdConfig

BASE = ContainerSpec(
    "img",
    name="etcd",
    command=("etcd", "--name=etcd-node1", "--data-dir=/data/etcd"),
    binds=("/srv/data:/data:Z", "/etc/ssl:/ssl:rw,Z", "/etc/k:/k"),
    restart="always",
    network="host",
)
FORCE = [
    ("--force-new-cluster",),
    ("-force-new-cluster",),
    ("--force-new-cluster=true",),
    ("--force-new-cluster=1",),
    ("--force-new-cluster=T",),
    ("--force-new-cluster=false", "--force-new-cluster"),
]


def with_words(*words: str, spec: ContainerSpec = BASE, env: tuple[str, ...] = ()) -> ContainerSpec:
    return replace(spec, command=(*(spec.command or ()), *words), env=(*spec.env, *env))


# --- the force flag ---


@pytest.mark.parametrize("words", FORCE)
def test_the_force_flag_is_seen_and_taken_off_in_every_spelling(words: tuple[str, ...]) -> None:
    spec = with_words(*words)
    assert has_force_new_cluster(spec)
    with pytest.raises(Refused):
        refuse_force_new_cluster(spec)
    with pytest.raises(Refused, match="--network=host"):
        require_isolated_if_forced(spec)
    started = derive_normal_container(spec, name="etcd", labels={})
    assert started.command == BASE.command
    refuse_force_new_cluster(started)
    require_isolated_if_forced(started)


def test_the_force_flag_is_seen_in_the_environment_of_container_and_image() -> None:
    spec = with_words(env=("ETCD_FORCE_NEW_CLUSTER=true", "A=1"))
    assert has_force_new_cluster(spec)
    assert derive_normal_container(spec, name="x", labels={}).env == ("A=1",)
    image = replace(BASE, from_image=ImageConfig(env=("ETCD_FORCE_NEW_CLUSTER=1",)))
    assert has_force_new_cluster(image)
    started = derive_normal_container(image, name="x", labels={})
    assert started.env == ("ETCD_FORCE_NEW_CLUSTER",)
    assert not has_force_new_cluster(started)


def test_the_force_flag_is_seen_where_the_command_cannot_be_read() -> None:
    spec = replace(BASE, command=("sh", "-c", "etcd --force-new-cluster"))
    assert has_force_new_cluster(spec)
    with pytest.raises(Unsupported):
        derive_normal_container(spec, name="x", labels={})
    assert has_force_new_cluster(with_words("--force-new-cluster=maybe"))
    assert not has_force_new_cluster(replace(BASE, command=("sh", "-c", "etcd --name=x")))


def test_a_force_flag_set_to_false_does_not_count() -> None:
    assert not has_force_new_cluster(with_words("--force-new-cluster=false"))
    assert not has_force_new_cluster(with_words("--force-new-cluster", "--force-new-cluster=false"))
    assert not has_force_new_cluster(BASE)


@pytest.mark.parametrize(
    "change",
    [
        {"network": "host"},
        {"network": ""},
        {"restart": "on-failure"},
        {"publish": (Port("1"),)},
        {"publish_all": True},
        {"endpoint": Endpoint(("a",))},
        {"more_networks": (("lan", Endpoint()),)},
        {"links": ("a:b",)},
    ],
)
def test_an_incompletely_isolated_container_is_refused(change: dict[str, object]) -> None:
    reset = derive_isolated_container(BASE, name="q", data_host_path="/copy", labels={})
    require_isolated_if_forced(reset)
    with pytest.raises(Refused):
        require_isolated_if_forced(replace(reset, **change))  # type: ignore[arg-type]


# --- quarantine ---


def test_the_copy_takes_the_place_of_the_data_and_the_rest_is_read_only() -> None:
    reset = derive_isolated_container(BASE, name="q", data_host_path="/copy", labels={"run": "r"})
    assert reset.binds == ("/copy:/data/etcd:Z", "/etc/ssl:/ssl:ro", "/etc/k:/k:ro")
    assert (reset.name, reset.restart, reset.network, reset.labels) == ("q", "", "none", (("run", "r"),))
    assert EtcdConfig.from_spec(reset).data_dir == "/data/etcd"


def test_isolation_drops_external_addresses_certificates_and_shared_namespaces() -> None:
    spec = replace(
        with_words(
            "--cert-file=/ssl/c", "--client-cert-auth", "--discovery=x", "--listen-metrics-urls=http://0.0.0.0:1"
        ),
        env=("ETCD_PEER_CERT_FILE=/x", "ETCDCTL_ENDPOINTS=https://x", "ETCD_LISTEN_PEER_URLS=https://x:1", "K=v"),
        publish=(Port("2379"),),
        expose=("1/tcp",),
        auto_remove=True,
        pid="container:a",
        ipc="host",
        network="lan",
        endpoint=Endpoint(("a",), "10.0.0.1"),
        mac_address="02:42:ac:1f:07:99",
    )
    reset = derive_isolated_container(spec, name="q", data_host_path="/copy", labels={}, extra={"snapshot-count": "1"})
    assert reset.env == ("ETCD_LISTEN_PEER_URLS=http://127.0.0.1:2380", "K=v")
    words = " ".join(reset.command or ())
    assert "cert" not in words
    assert "discovery" not in words
    assert "metrics" not in words
    assert words.endswith("--snapshot-count=1 --force-new-cluster")
    named = replace(spec, from_image=ImageConfig(env=("ETCDCTL_ENDPOINTS=https://y", "PATH=/bin")))
    assert (
        "ETCDCTL_ENDPOINTS"
        not in derive_isolated_container(named, name="q", data_host_path="/copy", labels={}).environment
    )
    assert (reset.pid, reset.ipc, reset.mac_address, reset.auto_remove, reset.expose) == ("", "host", "", False, ())


def test_a_wal_elsewhere_needs_a_copy_too() -> None:
    spec = with_words("--wal-dir=/wal/etcd", spec=replace(BASE, binds=(*BASE.binds, "/nvme:/wal")))
    with pytest.raises(Unsupported, match="--wal-dir=/wal/etcd"):
        derive_isolated_container(spec, name="q", data_host_path="/copy", labels={})
    reset = derive_isolated_container(spec, name="q", data_host_path="/copy", wal_host_path="/w", labels={})
    assert reset.binds[:2] == ("/copy:/data/etcd:Z", "/w:/wal/etcd")
    inside = with_words("--wal-dir=/data/etcd/wal")
    assert (
        derive_isolated_container(inside, name="q", data_host_path="/copy", labels={}).binds[0] == "/copy:/data/etcd:Z"
    )


def test_data_in_a_mount_or_a_volume_is_replaced_and_data_in_the_container_is_refused() -> None:
    mounts = (Mount("bind", "/srv/data", "/data"), Mount("bind", "/b", "/b"), Mount("tmpfs", "", "/t"))
    reset = derive_isolated_container(
        replace(BASE, binds=(), mounts=mounts), name="q", data_host_path="/copy", labels={}
    )
    assert reset.binds == ("/copy:/data/etcd",)
    assert reset.mounts == (Mount("bind", "/b", "/b", True), Mount("tmpfs", "", "/t"))
    volume = replace(
        BASE,
        binds=(),
        volumes=("/data",),
        mount_points=(MountPoint("volume", "/var/lib/docker/volumes/x/_data", "/data", "f" * 64),),
    )
    reset = derive_isolated_container(volume, name="q", data_host_path="/copy", labels={})
    assert (reset.binds, reset.volumes, reset.mount_points) == (("/copy:/data/etcd",), (), ())
    nowhere = (replace(BASE, binds=()), replace(BASE, binds=("named:/data",)), replace(BASE, tmpfs=(("/data", ""),)))
    for spec in nowhere:
        with pytest.raises(Unsupported, match="/data/etcd of etcd is not mounted from the host"):
            derive_isolated_container(spec, name="q", data_host_path="/copy", labels={})
    read_only = replace(BASE, binds=("/srv/data:/data:ro,Z",), mounts=(Mount("tmpfs", "", "/t", read_only=True),))
    reset = derive_isolated_container(read_only, name="q", data_host_path="/copy", labels={})
    assert (reset.binds, reset.mounts) == (("/copy:/data/etcd:Z",), read_only.mounts)
    with pytest.raises(Unsupported, match="another mount is below /data/etcd"):
        derive_isolated_container(
            replace(BASE, binds=(*BASE.binds, "/n:/data/etcd/member")), name="q", data_host_path="/c", labels={}
        )


# --- the starts ---


def test_a_plain_start_changes_name_and_labels_alone() -> None:
    spec = replace(BASE, labels=(("a", "b"),))
    assert derive_normal_container(spec, name="new", labels={"c": "d"}) == replace(
        spec, name="new", labels=(("a", "b"), ("c", "d"))
    )


def test_anonymous_volumes_are_kept_by_name() -> None:
    name = "a" * 64
    spec = replace(
        BASE,
        volumes=("/anon/",),
        mounts=(Mount("volume", "", "/m"),),
        mount_points=(
            MountPoint("volume", "/s", "/anon", name),
            MountPoint("volume", "/s", "/fromimage", "b" * 64),
            MountPoint("volume", "/s", "/m", "c" * 64),
        ),
    )
    kept = preserve_anonymous_volumes(spec)
    assert kept.volumes == ()
    assert kept.binds == (*BASE.binds, f"{name}:/anon", f"{'b' * 64}:/fromimage")
    assert kept.mounts == (Mount("volume", "c" * 64, "/m"),)
    assert preserve_anonymous_volumes(kept) == kept


def test_named_volumes_and_other_mounts_stay_unchanged() -> None:
    spec = replace(
        BASE,
        mounts=(Mount("volume", "own", "/own"), Mount("tmpfs", "", "/t"), Mount("volume", "", "/new")),
        mount_points=(
            MountPoint("volume", "/s", "/own", "own"),
            MountPoint("tmpfs", "", "/t", "a" * 64),
            MountPoint("volume", "/s", "/data", "named"),
            MountPoint("volume", "/s", "/other", "named"),
            MountPoint("bind", "/s", "/b", "b" * 64),
        ),
    )
    assert preserve_anonymous_volumes(spec) == spec


def test_a_joiner_gets_the_new_initial_cluster_in_the_original_order() -> None:
    spec = with_words("--initial-cluster=etcd-node1=http://a:1,n2=http://b:1", "--discovery=x")
    cluster = {"n3": "http://c:1", "n2": "http://b:1,http://b:2", "etcd-node1": "http://a:1"}
    joined = derive_joining_container(spec, name="etcd", initial_cluster=cluster, labels={}, restart="no")
    text = "etcd-node1=http://a:1,n2=http://b:1,n2=http://b:2,n3=http://c:1"
    assert (joined.command or ())[3:] == (f"--initial-cluster={text}", "--initial-cluster-state=existing")
    assert joined.restart == ""
    assert derive_joining_container(spec, name="etcd", initial_cluster=text, labels={}).restart == "always"
    with pytest.raises(Refused, match="the joining member etcd-node1"):
        derive_joining_container(spec, name="etcd", initial_cluster={"n2": "http://b:1"}, labels={})
    named = derive_joining_container(
        spec, name="etcd", initial_cluster={"n9": "http://b:1"}, labels={}, member_name="n9"
    )
    assert EtcdConfig.from_spec(named).name == "n9"
    refuse_force_new_cluster(
        derive_joining_container(
            with_words("--force-new-cluster", spec=spec), name="e", initial_cluster=cluster, labels={}
        )
    )


# --- identity ---

OLD = Identity("etcd-node1", ("10.0.0.1",), "node1")
NEW = Identity("etcd-node2", ("10.0.0.2",), "node2")


def exchanged(text: str, flag: str = "listen-client-urls", old: Identity = OLD, new: Identity = NEW) -> str:
    spec, _ = replace_member_identity(with_words(f"--{flag}={text}"), old, new)
    return (spec.command or ())[-1].removeprefix(f"--{flag}=")


@pytest.mark.parametrize(
    ("flag", "before", "after"),
    [
        ("name", "etcd-node1", "etcd-node2"),
        (
            "advertise-client-urls",
            "https://10.0.0.1:2379,https://10.0.0.1:4001",
            "https://10.0.0.2:2379,https://10.0.0.2:4001",
        ),
        ("listen-peer-urls", "https://10.0.0.1:2380", "https://10.0.0.2:2380"),
        ("advertise-client-urls", "https://node1:2379", "https://node2:2379"),
        ("cert-file", "/etc/kubernetes/ssl/kube-etcd-10-0-0-1.pem", "/etc/kubernetes/ssl/kube-etcd-10-0-0-2.pem"),
        ("key-file", "/ssl/kube-etcd-10-0-0-1-key.pem", "/ssl/kube-etcd-10-0-0-2-key.pem"),
        ("cert-file", "/ssl/member-node1.pem", "/ssl/member-node2.pem"),
        ("cert-file", "/ssl/etcd-node1.crt", "/ssl/etcd-node2.crt"),
        ("key-file", "/ssl/node1/server.key", "/ssl/node2/server.key"),
        ("cert-file", "/ssl/10.0.0.1.pem", "/ssl/10.0.0.2.pem"),
        ("initial-cluster", "etcd-node1=https://10.0.0.1:2380", "etcd-node2=https://10.0.0.2:2380"),
        (
            "initial-cluster",
            "etcd-node1=https://10.0.0.1:2380,etcd-node10=https://10.0.0.11:2380",
            "etcd-node2=https://10.0.0.2:2380,etcd-node10=https://10.0.0.11:2380",
        ),
        ("initial-cluster", "etcd-node1=https://10.0.0.2:2380", "etcd-node2=https://10.0.0.2:2380"),
        (
            "advertise-client-urls",
            "https://node1:2379,https://10.0.0.3:4001",
            "https://node2:2379,https://10.0.0.3:4001",
        ),
        ("cert-file", "ssl/node1.pem", "ssl/node2.pem"),
        ("log-outputs", "stderr,/var/log/node1/etcd.log", "stderr,/var/log/node2/etcd.log"),
        ("data-dir", "/data/node1/etcd", "/data/node2/etcd"),
        ("quota-backend-bytes", "10.0.0.1", "10.0.0.2"),
    ],
)
def test_the_old_name_and_address_are_replaced_in_flags(flag: str, before: str, after: str) -> None:
    assert exchanged(before, flag) == after


@pytest.mark.parametrize(
    ("flag", "text"),
    [
        ("listen-client-urls", "https://10.0.0.11:2379"),
        ("listen-client-urls", "https://110.0.0.1:2379"),
        ("listen-client-urls", "https://10.0.0.1.example.com:2379"),
        ("listen-client-urls", "https://node10:2379"),
        ("listen-client-urls", "https://node1.example.com:2379"),
        ("listen-client-urls", "https://my-node1:2379"),
        ("cert-file", "/ssl/kube-etcd-10-0-0-11.pem"),
        ("cert-file", "/ssl/kube-etcd-110-0-0-1.pem"),
        ("cert-file", "/ssl/kube-etcd-10-0-0-1-5.pem"),
        ("cert-file", "/ssl/kube-etcd-5-10-0-0-1.pem"),
        ("cert-file", "/ssl/node10.pem"),
        ("trusted-ca-file", "/etc/kubernetes/ssl/kube-ca.pem"),
        ("trusted-ca-file", "/ssl/node1.pem"),
        ("peer-trusted-ca-file", "/ssl/10-0-0-1.pem"),
        ("auth-token", "jwt,pub-key=/ssl/10.0.0.1.pem"),
        ("initial-cluster-state", "node1"),
        ("initial-cluster-token", "etcd-node1"),
        ("initial-cluster", "etcd-node1=https://10.0.0.1:2380,etcd-node2=https://10.0.0.2:2380"),
        ("initial-cluster", "etcd-node10=https://10.0.0.11:2380"),
        ("advertise-client-urls", "https://10.0.0.1:2379,https://10.0.0.2:2379"),
        ("host-whitelist", "etcd-node1,etcd-node2"),
        ("host-whitelist", "10.0.0.1:2379,10.0.0.2:2379"),
        ("host-whitelist", "node1,node2,node3"),
        ("advertise-client-urls", "https://node1:2379,https://node2:2379"),
    ],
)
def test_text_that_only_resembles_the_old_identity_is_unchanged(flag: str, text: str) -> None:
    assert exchanged(text, flag) == text


def test_a_list_of_both_members_ipv6_addresses_names_the_cluster() -> None:
    old, new = Identity("a1", ("fd00::1",)), Identity("a2", ("fd00::2",))
    for text, after in (("fd00::1,fd00::2", "fd00::1,fd00::2"), ("fd00::1,fd00::3", "fd00::2,fd00::3")):
        spec = replace(BASE, command=("etcd", f"--host-whitelist={text}"))
        assert replace_member_identity(spec, old, new)[0].command == ("etcd", f"--host-whitelist={after}")


def test_a_generic_name_is_not_searched_for_in_paths() -> None:
    old, new = Identity("etcd", ("10.0.0.1",)), Identity("etcd2", ("10.0.0.2",))
    spec = replace(BASE, command=("etcd", "--name=etcd", "--data-dir=/data/etcd"))
    result, replaced = replace_member_identity(spec, old, new)
    assert replaced == (Replacement("--name", "etcd", "etcd2"),)
    assert result.binds == BASE.binds


def test_the_identity_is_replaced_in_variables_labels_binds_and_hostname() -> None:
    spec = replace(
        BASE,
        env=(
            "ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379",
            "NODE=node1",
            "LIST=10.0.0.1,10.0.0.2",
            "ETCDCTL_CACERT=/s/node1-ca.pem",
        ),
        labels=(("host", "node1"), ("other", "node10")),
        binds=("/srv/node1:/data", "/ssl/10-0-0-1.pem:/ssl/10-0-0-1.pem:ro"),
        hostname="node1",
        add_host=("node1:10.0.0.1",),
        endpoint=Endpoint(ipv4="10.0.0.1"),
        more_networks=(("wan", Endpoint(ipv4="10.0.0.1", ipv6="fd00::5", aliases=("node1", "etcd"))),),
        publish=(Port("2379", ip="10.0.0.1", host="2379"),),
    )
    result, replaced = replace_member_identity(spec, OLD, NEW)
    assert result.env == (
        "ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.2:2379",
        "NODE=node2",
        "LIST=10.0.0.1,10.0.0.2",
        "ETCDCTL_CACERT=/s/node1-ca.pem",
    )
    assert result.labels == (("host", "node2"), ("other", "node10"))
    assert result.binds == ("/srv/node2:/data", "/ssl/10-0-0-2.pem:/ssl/10-0-0-2.pem:ro")
    assert (result.hostname, result.add_host) == ("node2", ("node2:10.0.0.2",))
    assert (result.endpoint.ipv4, result.publish[0].ip) == ("10.0.0.2", "10.0.0.2")
    assert result.more_networks == (("wan", Endpoint(ipv4="10.0.0.2", ipv6="fd00::5", aliases=("node2", "etcd"))),)
    places = [item.place for item in replaced]
    assert places == [
        "--name",
        "env ETCD_ADVERTISE_CLIENT_URLS",
        "env NODE",
        "label host",
        "volume",
        "volume",
        "volume",
        "ip",
        "network-alias",
        "ip",
        "publish",
        "hostname",
        "add-host",
    ]
    assert replaced[0].text == "- --name etcd-node1\n+ --name etcd-node2"


@pytest.mark.parametrize(
    ("old", "new", "after"),
    [
        ("node1", "node2", "node2"),
        ("node1", "", "node1"),
        ("", "node2", "node1"),
        ("other", "node2", "node1"),
        ("", "", "node1"),
    ],
)
def test_a_host_name_is_exchanged_where_both_are_known(old: str, new: str, after: str) -> None:
    before, other = replace(OLD, hostname=old), replace(NEW, hostname=new)
    spec, _ = replace_member_identity(
        replace(BASE, hostname="node1", env=("NODE=node1", "AT=http://[::1]:1")), before, other
    )
    assert (spec.hostname, spec.env) == (after, (f"NODE={after}", "AT=http://[::1]:1"))
    assert replace_member_identity(BASE, before, other)[0].hostname == ""


@pytest.mark.parametrize(
    ("there", "old", "new", "after"),
    [
        ("node1.example.com", "node1", "node2", "node2.example.com"),
        ("node1.example.com", "node1", "node2.example.org", "node2.example.org"),
        ("node1.example.com", "node1.example.com", "node2", "node2"),
        ("node1.example.com", "node1", "", "node1.example.com"),
        ("node10.example.com", "node1", "node2", "node10.example.com"),
    ],
)
def test_a_hostname_is_replaced_inside_a_qualified_name(there: str, old: str, new: str, after: str) -> None:
    before, other = replace(OLD, hostname=old), replace(NEW, hostname=new)
    assert replace_member_identity(replace(BASE, hostname=there), before, other)[0].hostname == after


@pytest.mark.parametrize(
    ("there", "after"),
    [
        ("/ssl/node1.example.com.pem", "/ssl/node2.example.com.pem"),
        ("/ssl/member-node1.eu-1.example.com-key.pem", "/ssl/member-node2.eu-1.example.com-key.pem"),
        ("/ssl/node10.example.com.pem", "/ssl/node10.example.com.pem"),
        ("/node1.d/peer.pem", "/node1.d/peer.pem"),
    ],
)
def test_a_hostname_is_replaced_in_a_certificate_file_name(there: str, after: str) -> None:
    """Where all hosts have all certificates, the new one had started with the other's."""
    spec, _ = replace_member_identity(replace(BASE, env=(f"ETCD_CERT_FILE={there}",)), OLD, NEW)
    assert spec.env == (f"ETCD_CERT_FILE={after}",)


def test_files_may_be_named_by_another_form_of_the_address() -> None:
    old, new = replace(OLD, dashed=("10_0_0_1",)), replace(NEW, dashed=("10_0_0_2",))
    assert exchanged("/ssl/kube-10_0_0_1.pem", "cert-file", old, new) == "/ssl/kube-10_0_0_2.pem"


def test_several_addresses_are_exchanged_in_order_or_for_one() -> None:
    old = Identity("a", ("10.0.0.1", "203.0.113.1", "fd00::1"))
    text = "https://10.0.0.1:1,https://203.0.113.1:1,https://[fd00::1]:1,https://[fd00::11]:1"
    new = Identity("b", ("10.0.0.2", "203.0.113.2", "fd00::2"))
    assert exchanged(text, old=old, new=new) == (
        "https://10.0.0.2:1,https://203.0.113.2:1,https://[fd00::2]:1,https://[fd00::11]:1"
    )
    assert exchanged("https://10.0.0.1:1,https://203.0.113.1:1", old=old, new=Identity("b", ("10.0.0.9",))) == (
        "https://10.0.0.9:1,https://10.0.0.9:1"
    )
    with pytest.raises(Refused, match="cannot match the addresses"):
        replace_member_identity(BASE, old, Identity("b", ("10.0.0.2", "10.0.0.3")))
    with pytest.raises(Refused, match="no address of b"):
        replace_member_identity(BASE, old, Identity("b", ()))
    with pytest.raises(Refused, match="no address of a"):
        replace_member_identity(BASE, Identity("a", ()), new)


def test_a_containers_identity_is_its_member_name_addresses_and_hostname() -> None:
    spec = with_words(
        "--initial-advertise-peer-urls=https://10.0.0.1:2380",
        "--advertise-client-urls=https://203.0.113.1:2379,https://10.0.0.1:4001",
        "--listen-client-urls=https://0.0.0.0:2379,https://127.0.0.1:1",
    )
    assert extract_member_identity(spec, {"Config": {"Hostname": "node1"}}) == Identity(
        "etcd-node1", ("10.0.0.1", "203.0.113.1"), "node1"
    )
    named = extract_member_identity(replace(spec, hostname="given"), {"Config": {"Hostname": "node1"}})
    assert named.hostname == "given"
    assert (
        extract_member_identity(with_words("--listen-client-urls=unix:///run/etcd,http://localhost:1")).addresses == ()
    )
    assert (
        extract_member_identity(spec, {"Config": {"Hostname": None}}).hostname
        == extract_member_identity(spec).hostname
        == ""
    )


OCTET = st.integers(0, 255)


@pytest.mark.long
@given(st.lists(st.tuples(OCTET, OCTET, OCTET, OCTET), min_size=3, max_size=6, unique=True))
def test_an_exchange_touches_its_own_address_only_and_can_be_turned_back(
    parts: list[tuple[int, int, int, int]],
) -> None:
    """Whatever the addresses are: the others stay, and exchanging back gives the container again."""
    old_ip, new_ip, *others = (".".join(map(str, part)) for part in parts)
    cluster = ",".join(f"m{index}=https://{ip}:2380" for index, ip in enumerate([old_ip, *others]))
    cert = f"/ssl/kube-etcd-{old_ip.replace('.', '-')}.pem"
    spec = with_words(
        f"--initial-cluster={cluster}", f"--cert-file={cert}", f"--advertise-client-urls=https://{old_ip}:1"
    )
    spec = replace(spec, env=tuple(f"E{index}=https://{ip}:1" for index, ip in enumerate(others)))
    old, new = Identity("etcd-node1", (old_ip,)), Identity("etcd-node2", (new_ip,))
    result, replaced = replace_member_identity(spec, old, new)
    assert result.env == spec.env
    assert f"--advertise-client-urls=https://{new_ip}:1" in (result.command or ())
    assert len(replaced) == 4
    assert replace_member_identity(result, new, old)[0] == spec


def test_files_named_by_a_command_are_mapped_to_host_paths() -> None:
    spec = with_words(
        "--cert-file=/ssl/c.pem",
        "--key-file=/ssl/k.pem",
        "--trusted-ca-file=/in-image/ca.pem",
        "--log-outputs=/ssl/log",
        env=("ETCDCTL_CERT=/ssl/c.pem", "ETCDCTL_KEY=/k/own.pem", "ETCDCTL_CACERT=", "HISTFILE=/k/history"),
    )
    spec = replace(spec, mounts=(Mount("bind", "/m/", "/n"), Mount("volume", "v", "/v"), Mount("tmpfs", "", "/t")))
    assert list_required_host_paths(spec) == (
        NamedPath("/srv/data", "/data", "--volume", "any"),
        NamedPath("/etc/ssl", "/ssl", "--volume", "any"),
        NamedPath("/etc/k", "/k", "--volume", "any"),
        NamedPath("/m", "/n", "--mount", "any"),
        NamedPath("/etc/ssl/c.pem", "/ssl/c.pem", "--cert-file", "file"),
        NamedPath("/etc/ssl/k.pem", "/ssl/k.pem", "--key-file", "file"),
        NamedPath("/etc/k/own.pem", "/k/own.pem", "env ETCDCTL_KEY", "file"),
    )


@pytest.mark.parametrize(
    ("old", "new", "before", "after"),
    [
        (
            Identity("a", ("db1", "db1_peer")),
            Identity("b", ("db2", "other")),
            "--initial-advertise-peer-urls=http://db1_peer:2380",
            "--initial-advertise-peer-urls=http://other:2380",
        ),
        (
            Identity("a", ("db1", "db1.east.lan")),
            Identity("b", ("db2", "db2.west.lan")),
            "--cert-file=/ssl/kube-etcd-db1-east-lan.pem",
            "--cert-file=/ssl/kube-etcd-db2-west-lan.pem",
        ),
        (
            Identity("db1", ("10.0.0.1",), "db1.cert.lan"),
            Identity("db2", ("10.0.0.2",), "db2.west.lan"),
            "--cert-file=/ssl/db1.cert.lan.pem",
            "--cert-file=/ssl/db2.west.lan.pem",
        ),
    ],
)
def test_a_name_with_another_as_its_prefix_is_replaced_in_full(
    old: Identity, new: Identity, before: str, after: str
) -> None:
    spec, _ = replace_member_identity(replace(BASE, command=("etcd", before)), old, new)
    assert spec.command == ("etcd", after)
