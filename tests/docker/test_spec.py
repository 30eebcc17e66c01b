"""A container's definition: what is left out because the image brings it, which image is named, and where its paths lie."""

from typing import Any

import pytest

from fleetrecover.docker.argv import build_docker_run_argv, parse_docker_run_argv
from fleetrecover.docker.options import THROTTLES, parse_inspect_mount
from fleetrecover.docker.parts import DeviceRequest, Endpoint, Healthcheck, Mount, MountPoint, Port, Throttle
from fleetrecover.docker.spec import (
    ContainerSpec,
    ImageConfig,
    choose_image_reference,
    container_to_host_path,
    find_mount_for_path,
    is_empty_json,
    normalize_image_reference,
    parse_docker_inspect,
    parse_image_inspect,
    parse_mount_points,
    require_container_spec,
)
from fleetrecover.errors import FormatError, Refused, Unsupported
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.text import split_words

ID, OTHER = "sha256:" + "a" * 64, "sha256:" + "b" * 64
TAG = "quay.io/coreos/etcd:v3.5.1"


@pytest.mark.parametrize(
    ("reference", "ran", "image", "named"),
    [
        (TAG, ID, ImageConfig(id=ID, names=(TAG,)), TAG),
        (TAG, ID, ImageConfig(id=ID, names=("quay.io/coreos/etcd:v3.5.2",)), ID),
        (TAG, ID, ImageConfig(id=OTHER, names=(TAG,)), ID),
        (TAG, ID, None, TAG),
        ("a" * 12, ID, ImageConfig(id=ID), "a" * 12),
        ("b" * 12, ID, ImageConfig(id=ID), ID),
        ("etcd@sha256:" + "c" * 64, ID, ImageConfig(id=ID), "etcd@sha256:" + "c" * 64),
        ("etcd@sha256:" + "c" * 64, ID, ImageConfig(id=ID, names=("etcd@sha256:" + "d" * 64,)), ID),
        (TAG, ID, ImageConfig(names=(TAG,)), TAG),
        (TAG, "", ImageConfig(id=ID, names=(TAG,)), TAG),
    ],
)
def test_a_moved_tag_is_replaced_by_the_image_id(
    reference: str, ran: str, image: ImageConfig | None, named: str
) -> None:
    """Else the container that is made anew would run another etcd than the one whose data it gets."""
    assert choose_image_reference(reference, ran, image)[0] == named


def document(*, host: Any = None, **config: Any) -> dict[str, Any]:
    return {"Id": "c" * 64, "Name": "/etcd", "Image": ID, "Config": {"Image": TAG, **config}, "HostConfig": host or {}}


CONFIG = split_words(
    "Cmd Entrypoint Env Labels User WorkingDir ExposedPorts Volumes StopSignal Healthcheck Shell Image Hostname"
)
HOST = split_words(
    "NetworkMode PortBindings LogConfig SecurityOpt Devices DeviceRequests Binds Mounts MaskedPaths ReadonlyPaths"
    " Runtime IpcMode ShmSize Memory MemorySwap RestartPolicy Isolation"
)


def test_null_fields_count_as_unset() -> None:
    """Docker leaves out, or says null for, what nobody has set; some of it is null only in some versions."""
    said_null = {
        **dict.fromkeys(("Id", "Name", "Mounts", "Platform")),
        "Image": ID,
        "Config": dict.fromkeys(CONFIG),
        "HostConfig": dict.fromkeys(HOST),
        "NetworkSettings": {"Networks": {"bridge": None}},
    }
    for found in (said_null, {"Image": ID, "Config": {}, "HostConfig": {}}):
        assert parse_docker_inspect(found) == ContainerSpec(image=ID, attach=())
    assert parse_docker_inspect({"Config": {"Image": TAG}, "HostConfig": {}}).image_id == ""
    nothing = {"Id": ID, "RepoTags": None, "RepoDigests": None, "Config": dict.fromkeys(CONFIG)}
    assert parse_image_inspect(nothing) == parse_image_inspect({"Id": ID, "Config": None}) == ImageConfig(id=ID)


@pytest.mark.parametrize("found", [{}, {"Config": {}}, {"Id": ID, "Config": "x"}])
def test_an_invalid_image_document_is_a_format_error(found: dict[str, object]) -> None:
    with pytest.raises(FormatError, match="not an element of `docker image inspect`"):
        parse_image_inspect(found)


def test_a_shell_setting_is_accepted_only_if_it_comes_from_the_image() -> None:
    shell = {"Shell": ["/bin/bash", "-c"]}
    image = {"Id": ID, "RepoTags": [TAG], "Config": shell}
    assert parse_docker_inspect(document(**shell), image).image == TAG
    for other in (None, {**image, "Config": {}}):
        with pytest.raises(Unsupported, match=r"Config\.Shell"):
            parse_docker_inspect(document(**shell), other)
    with pytest.raises(Unsupported, match="Cmd: 'etcd --name=x' is one string"):
        parse_docker_inspect(document(Cmd="etcd --name=x"))


def test_a_setting_in_another_section_than_its_own_is_refused() -> None:
    with pytest.raises(Unsupported, match=r"Config\.Memory: 5"):
        parse_docker_inspect(document(Memory=5))


def test_an_image_that_is_named_by_its_digest_is_found_by_it() -> None:
    digest = "q.io/etcd@sha256:" + "d" * 64
    image = {"Id": ID, "RepoTags": [TAG], "RepoDigests": [digest]}
    assert parse_docker_inspect(document(Image=digest), image).image == digest


def test_published_ports_are_read_from_the_port_bindings() -> None:
    bindings = {
        "90/udp": [{"HostIp": "::1", "HostPort": "9"}, {"HostIp": None, "HostPort": None}],
        "80": [{"HostPort": "8"}],
        "70/tcp": None,
    }
    found = parse_docker_inspect(document(host={"PortBindings": bindings}))
    assert found.publish == (Port("80", "tcp", "8"), Port("90", "udp", "9", "::1"), Port("90", "udp"))


@pytest.mark.parametrize(
    ("given", "read"),
    [
        ({"Driver": "cdi", "DeviceIDs": ["v.com/gpu=0"]}, DeviceRequest("cdi", 0, ("v.com/gpu=0",))),
        ({"Count": -1, "Capabilities": [["gpu"]]}, DeviceRequest("", -1)),
        (
            {"Driver": None, "DeviceIDs": ["0"], "Capabilities": [["compute", "gpu"]], "Options": {"a": "b"}},
            DeviceRequest("", 0, ("0",), ("compute",), (("a", "b"),)),
        ),
        ({"Driver": "cdi", "DeviceIDs": ["x"], "Options": {"a": "b"}}, None),
        ({"Driver": "cdi", "DeviceIDs": ["x"], "Capabilities": [["tpu"]]}, None),
        ({"Driver": "nvidia", "DeviceIDs": ["x"]}, None),
        ({"Capabilities": [["gpu", "compute"]]}, None),
    ],
)
def test_a_request_for_a_device_is_read_or_refused(given: dict[str, Any], read: DeviceRequest | None) -> None:
    found = document(host={"DeviceRequests": [given]})
    if read is not None:
        assert parse_docker_inspect(found).device_requests == (read,)
        assert parse_docker_run_argv(build_docker_run_argv(parse_docker_inspect(found))).device_requests == (read,)
        return
    with pytest.raises(Unsupported, match=r"DeviceRequests\.Capabilities"):
        parse_docker_inspect(found)


MASKED = ["/proc/kcore", "/sys/firmware"]


@pytest.mark.parametrize(
    ("masked", "read_only", "options"),
    [
        ([], [], ("systempaths=unconfined",)),
        (MASKED, ["/proc/sys", "/proc/irq"], ()),
        (None, None, ()),
        (MASKED, [], None),
        ([], ["/proc/sys", "/proc/irq"], None),
        (MASKED, ["/proc/sys", "/proc/irq", "/mine"], None),
    ],
)
def test_custom_masked_paths_are_refused(
    masked: list[str] | None, read_only: list[str] | None, options: tuple[str, ...] | None
) -> None:
    found = document(host={"MaskedPaths": masked, "ReadonlyPaths": read_only})
    if options is not None:
        assert parse_docker_inspect(found).security_opts == options
        return
    with pytest.raises(Unsupported, match="is not Docker's default list"):
        parse_docker_inspect(found)


@pytest.mark.parametrize(
    ("memory", "swap", "given"), [(100, 200, 0), (100, 300, 300), (100, -1, -1), (0, -1, -1), (1, 2, 0)]
)
def test_dockers_default_swap_limit_is_omitted(memory: int, swap: int, given: int) -> None:
    found = parse_docker_inspect(document(host={"Memory": memory, "MemorySwap": swap}))
    assert (found.memory, found.memory_swap) == (memory, given)


def test_explicit_network_endpoint_settings_are_read() -> None:
    ipam = {"IPv4Address": "10.0.0.2", "IPv6Address": "fd00::2", "LinkLocalIPs": ["169.254.1.1"], "Future": None}
    lan = {"IPAMConfig": ipam, "Links": ["a:b"], "Aliases": ["c" * 12, "e"], "DriverOpts": {"x": "y"}}
    found = document(host={"NetworkMode": "lan"}) | {"NetworkSettings": {"Networks": {"lan": lan, "wan": None}}}
    spec = parse_docker_inspect(found)
    assert spec.endpoint == Endpoint(("e",), "10.0.0.2", "fd00::2", ("169.254.1.1",), ("a:b",), (("x", "y"),))
    assert spec.more_networks == (("wan", Endpoint()),)
    on_host = document(host={"NetworkMode": "host"}) | {"NetworkSettings": {"Networks": {"host": {"Aliases": ["e"]}}}}
    with pytest.raises(Unsupported, match="in addition to --network=host"):
        parse_docker_inspect(on_host)


def test_an_image_variable_absent_from_the_container_is_omitted() -> None:
    image = {"Id": ID, "RepoTags": [TAG], "Config": {"Env": ["PATH=/bin", "A=1"]}}
    assert parse_docker_inspect(document(Env=["A=1", "B=2"]), image).env == ("B=2",)


def test_only_health_check_fields_that_differ_from_the_image_are_retained() -> None:
    keys = ("Interval", "Timeout", "StartPeriod", "StartInterval", "Retries")
    check: dict[str, Any] = {"Test": ["CMD", "x"], **{key: number for number, key in enumerate(keys, 1)}}
    image = {"Id": ID, "RepoTags": [TAG], "Config": {"Healthcheck": check}}
    assert parse_docker_inspect(document(Healthcheck={**check, "Future": 0}), image).healthcheck is None
    for number, name in enumerate(("interval", "timeout", "start_period", "start_interval", "retries")):
        other = parse_docker_inspect(document(Healthcheck={**check, keys[number]: 9}), image)
        assert other.healthcheck == Healthcheck(**{name: 9})  # type: ignore[arg-type]


def test_image_defaults_are_omitted_from_the_spec() -> None:
    config = {"Entrypoint": ["/entry"], "Cmd": ["/etcd"], "Env": ["PATH=/bin"], "WorkingDir": "/w", "User": "7"}
    image = {"Id": ID, "RepoTags": [TAG], "Config": config}
    same = {"Entrypoint": ["/entry"], "Cmd": ["/etcd"], "Env": ["A=1", "PATH=/bin"], "WorkingDir": "/w/", "User": "7"}
    spec = parse_docker_inspect(document(**same), image)
    assert (spec.entrypoint, spec.command, spec.env, spec.workdir, spec.user) == (None, None, ("A=1",), "", "")
    assert spec.argv == ("/entry", "/etcd")
    other = parse_docker_inspect(
        document(**{**same, "Cmd": ["/etcd", "--name=n1"], "Env": ["PATH=/sbin"], "User": "0"}), image
    )
    assert (other.entrypoint, other.command, other.env, other.user) == (
        None,
        ("/etcd", "--name=n1"),
        ("PATH=/sbin",),
        "0",
    )


def test_the_longest_matching_mount_decides_the_host_path() -> None:
    spec = ContainerSpec(
        image="x",
        binds=("/srv:/d", "/srv/wal:/d/wal:ro", "named:/v"),
        tmpfs=(("/d/tmp", ""),),
        mount_points=(MountPoint("volume", "/var/lib/docker/volumes/named/_data", "/v", "named"),),
    )
    assert [
        container_to_host_path(spec, path)
        for path in ("/d/member", "/d/wal/0.wal", "/d/walk", "/v/x", "/d/tmp/x", "/e")
    ] == [
        "/srv/member",
        "/srv/wal/0.wal",
        "/srv/walk",
        "/var/lib/docker/volumes/named/_data/x",
        None,
        None,
    ]
    point = find_mount_for_path(spec, "/d/wal/")
    assert point is not None
    assert not point.writable


@pytest.mark.parametrize(
    ("spec", "point", "on_host"),
    [
        ({"mounts": (Mount("bind", "/a/", "/d/"),)}, MountPoint("bind", "/a", "/d"), "/a/x"),
        ({"mounts": (Mount("bind", "/a", "/d", True),)}, MountPoint("bind", "/a", "/d", writable=False), "/a/x"),
        ({"mounts": (Mount("tmpfs", "", "/d"),)}, MountPoint("tmpfs", "", "/d"), None),
        ({"mounts": (Mount("volume", "v", "/d"),)}, None, None),
        ({"binds": ("v:/d:ro",)}, MountPoint("volume", "", "/d", "v", writable=False), None),
        ({"binds": ("v:/d",)}, MountPoint("volume", "", "/d", "v"), None),
        ({"mount_points": (MountPoint("npipe", "/a", "/d"),)}, MountPoint("npipe", "/a", "/d"), None),
        (
            {"binds": ("new:/d",), "mount_points": (MountPoint("volume", "/old", "/d", "old"),)},
            MountPoint("volume", "", "/d", "new"),
            None,
        ),
    ],
)
def test_a_path_has_a_host_path_only_if_its_mount_has_a_source(
    spec: dict[str, Any], point: MountPoint | None, on_host: str | None
) -> None:
    made = ContainerSpec("x", **spec)
    assert find_mount_for_path(made, "/d/x") == point
    assert container_to_host_path(made, "/d/x") == on_host


def test_mount_types_are_inferred_for_old_docker_versions() -> None:
    found = document(host={"Binds": ["/a:/b", "v:/c:ro"]}, Volumes={"/t": {}})
    found["Mounts"] = [
        {"Source": "/a/", "Destination": "/b/"},
        {"Source": "/v", "Destination": "/c", "Name": "v", "RW": False},
        {"Source": None, "Destination": "/t", "Name": None, "Type": "tmpfs"},
    ]
    assert parse_docker_inspect(found).mount_points == (
        MountPoint("bind", "/a", "/b"),
        MountPoint("volume", "/v", "/c", "v", writable=False),
        MountPoint("tmpfs", "", "/t"),
    )


@pytest.mark.parametrize(
    ("host", "volumes", "mounts", "said"),
    [
        ({"Mounts": [{"Type": "volume", "Source": "v", "Target": "/d"}]}, [], [("volume", "/x", "v")], ""),
        ({"Mounts": [{"Type": "bind", "Source": "/a/", "Target": "/d"}]}, [], [("bind", "/a", "")], ""),
        ({"Mounts": [{"Type": "tmpfs", "Target": "/d", "ReadOnly": True}]}, [], [("tmpfs", "", "")], ""),
        ({"Mounts": [{"Type": "image", "Source": "data:1", "Target": "/d"}]}, [], [("image", "/x", "")], ""),
        ({"VolumesFrom": ["other"]}, ["/d", "/e"], [("volume", "/x", "v")], ""),
        ({}, ["/d", "/e"], [("volume", "/x", "v")], "Config.Volumes has /e, but Mounts has nothing there"),
        ({"Binds": ["/d"]}, ["/d"], [("volume", "/x", "v")], ""),
    ],
)
def test_mounts_that_differ_from_the_requested_ones_are_refused(
    host: dict[str, Any], volumes: list[str], mounts: list[tuple[str, str, str]], said: str
) -> None:
    found = document(host=host, Volumes={path: {} for path in volumes})
    found["Mounts"] = [{"Type": kind, "Source": at, "Name": name, "Destination": "/d"} for kind, at, name in mounts]
    if said:
        with pytest.raises(Refused, match=said):
            parse_docker_inspect(found)
    else:
        assert parse_docker_inspect(found).volumes == tuple(volumes)


@pytest.mark.parametrize(
    ("reference", "full"),
    [
        ("etcd:3", "docker.io/library/etcd:3"),
        ("a/etcd", "docker.io/a/etcd:latest"),
        ("docker.io/etcd", "docker.io/library/etcd:latest"),
        ("localhost/etcd", "localhost/etcd:latest"),
        ("q.io/etcd:3@sha256:ff", "q.io/etcd@sha256:ff"),
        ("q.io:5000/a/etcd@sha256:ff", "q.io:5000/a/etcd@sha256:ff"),
    ],
)
def test_an_image_has_one_full_name(reference: str, full: str) -> None:
    assert normalize_image_reference(reference) == full


@pytest.mark.parametrize(
    ("workdir", "image", "directory"),
    [("/a", ImageConfig(workdir="/b"), "/a"), ("", ImageConfig(workdir="/b"), "/b"), ("", None, "/")],
)
def test_the_containers_workdir_overrides_the_images(workdir: str, image: ImageConfig | None, directory: str) -> None:
    assert ContainerSpec("x", workdir=workdir, from_image=image).directory == directory


def test_without_image_details_the_image_name_decides_whether_bare_flags_are_etcds() -> None:
    assert ContainerSpec("q.io/coreos/etcd:3").flags_alone
    assert not ContainerSpec("nginx").flags_alone
    assert not ContainerSpec("q.io/coreos/etcd:3", from_image=ImageConfig()).flags_alone


def test_a_definition_of_another_runtime_is_unsupported() -> None:
    assert require_container_spec(ContainerSpec(image="x")).image == "x"
    with pytest.raises(Unsupported, match="cannot create a container"):
        require_container_spec(UnitSpec("etcd", ("/usr/bin/etcd",)))


@pytest.mark.parametrize(
    ("value", "empty"),
    [("", True), (0, True), ({"a": [None]}, True), ("x", False), ([0, 1], False), ({"a": 0, "b": 1}, False)],
)
def test_empty_inspect_values_are_recognised(value: object, empty: bool) -> None:
    assert is_empty_json(value) is empty


def test_a_mount_without_a_type_is_a_volume() -> None:
    """And a setting that is not known is none while it is empty."""
    assert parse_inspect_mount({"Target": "/b", "Odd": None}) == Mount("volume", "", "/b")
    with pytest.raises(Unsupported, match=r"Mounts\.Odd"):
        parse_inspect_mount({"Target": "/b", "Odd": 1})


def test_no_path_is_made_up_for_a_mount_that_names_none() -> None:
    assert parse_mount_points([{"Type": "tmpfs"}]) == (MountPoint("tmpfs", "", "", "", True),)


def test_a_device_without_a_rate_is_not_throttled() -> None:
    assert THROTTLES.read([{"Path": "/dev/sda"}]) == (Throttle("/dev/sda", 0),)
