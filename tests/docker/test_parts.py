"""Values of one option: every spelling that docker reads, the one that is written, and what is refused."""

from collections.abc import Callable
from typing import Any

import pytest

from fleetrecover.docker.parts import (
    Bind,
    Device,
    DeviceRequest,
    Endpoint,
    Mount,
    Port,
    Throttle,
    Ulimit,
    format_key_value,
    parse_exposed_ports,
)
from fleetrecover.docker.values import (
    format_cpus,
    format_docker_size,
    format_go_duration,
    parse_cpus,
    parse_docker_size,
    parse_duration_ns,
)
from fleetrecover.errors import Unsupported, UsageError


@pytest.mark.parametrize(
    ("given", "written"),
    [
        ("source=/a,target=/b", "type=volume,src=/a,dst=/b"),
        ("type=BIND,Source=/a,destination=/b,readonly", "type=bind,src=/a,dst=/b,readonly"),
        ("type=bind,src=/a,dst=/b,ro=true", "type=bind,src=/a,dst=/b,readonly"),
        ("type=bind,src=/a,dst=/b,readonly=false", "type=bind,src=/a,dst=/b"),
        ("type=bind,src=/a,dst=/b,bind-nonrecursive", "type=bind,src=/a,dst=/b,bind-nonrecursive=true"),
        ("type=bind,src=/a,dst=/b,bind-nonrecursive=1", "type=bind,src=/a,dst=/b,bind-nonrecursive=true"),
        ("type=bind,src=/a,dst=/b,bind-nonrecursive=0", "type=bind,src=/a,dst=/b"),
        ("type=bind,src=/a,dst=/b,bind-recursive=disabled", "type=bind,src=/a,dst=/b,bind-nonrecursive=true"),
        ("type=bind,src=/a,dst=/b,bind-recursive=enabled", "type=bind,src=/a,dst=/b"),
        ("type=bind,src=/a,dst=/b,bind-recursive=readonly", "type=bind,src=/a,dst=/b,bind-recursive=readonly"),
        ("dst=/b,volume-driver=enabled,volume-nocopy", "type=volume,dst=/b,volume-nocopy=true,volume-driver=enabled"),
        ("dst=/b,volume-driver=disabled,volume-nocopy=f", "type=volume,dst=/b,volume-driver=disabled"),
        ("tmpfs-mode=1770,type=tmpfs,tmpfs-size=1m,dst=/t", "type=tmpfs,dst=/t,tmpfs-size=1048576,tmpfs-mode=1770"),
    ],
)
def test_a_mount_has_one_canonical_form(given: str, written: str) -> None:
    assert Mount.parse(given).text == written
    assert Mount.parse(written) == Mount.parse(given)


@pytest.mark.parametrize(
    ("parse", "given", "written"),
    [
        (Device.parse, "/dev/a", "/dev/a"),
        (Device.parse, "/dev/a:/dev/b", "/dev/a:/dev/b"),
        (Device.parse, "/dev/a:/dev/b:rwm", "/dev/a:/dev/b"),
        (Device.parse, "/dev/a:r", "/dev/a:/dev/a:r"),
        (Device.parse, "/dev/a:/dev/b:wm", "/dev/a:/dev/b:wm"),
        (DeviceRequest.parse, "all", "all"),
        (DeviceRequest.parse, "2", "count=2"),
        (DeviceRequest.parse, "count=all,driver=x", "driver=x,all"),
        (DeviceRequest.parse, "device=1", "device=1"),
        (DeviceRequest.parse, '"capabilities=compute,utility"', 'count=1,"capabilities=compute,utility"'),
        (Throttle.parse, "/dev/sda:1mb", "/dev/sda:1048576"),
        (Throttle.parse, "/dev/a:b:5", "/dev/a:b:5"),
        (Ulimit.parse, "nofile=5:5", "nofile=5"),
        (Ulimit.parse, "core=0:-1", "core=0:-1"),
        (Bind.parse, "/a/:/b//c/:ro,z", "/a:/b/c:ro,z"),
        (Bind.parse, "name:/b/", "name:/b"),
    ],
)
def test_a_value_is_formatted_in_its_shortest_form(parse: Callable[[str], Any], given: str, written: str) -> None:
    assert parse(given).text == written
    assert parse(written) == parse(given)


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        (Mount.parse, "dst=/b,wibble=1"),
        (Mount.parse, "dst=/b,readonly=maybe"),
        (Device.parse, ""),
        (Device.parse, "rwm"),
        (Device.parse, ":/dev/b"),
        (Device.parse, "/dev/a:/dev/b:/dev/c"),
        (Device.parse, "/dev/a:/dev/b:rr"),
        (DeviceRequest.parse, "wibble=1"),
        (Throttle.parse, "sda:5"),
        (Throttle.parse, "/dev/sda"),
        (Throttle.parse, "/dev/sda:fast"),
        (Ulimit.parse, "nofile"),
        (Ulimit.parse, "nofile=many"),
        (Port.parse, "80-81:90-92"),
        (Port.parse, "8000:80-81"),
        (Endpoint.parse_network_option, "alias=a"),
        (parse_exposed_ports, "90-"),
    ],
)
def test_a_value_that_docker_rejects_is_a_usage_error(parse: Callable[[str], object], text: str) -> None:
    with pytest.raises(UsageError):
        parse(text)


def test_a_port_range_expands_to_single_ports() -> None:
    assert Port.parse("80-82") == (Port("80"), Port("81"), Port("82"))
    assert Port.parse("127.0.0.1:8000-8001:80-81/udp") == (
        Port("80", "udp", "8000", "127.0.0.1"),
        Port("81", "udp", "8001", "127.0.0.1"),
    )


@pytest.mark.parametrize("text", ["/a", ":/b", "/a:", "/a:/b:", "/a:/b:ro:z"])
def test_a_bind_has_a_source_and_a_destination(text: str) -> None:
    with pytest.raises(Unsupported, match="is not source:destination"):
        Bind.parse(text)


@pytest.mark.parametrize("source", [" /a", "/a\nb", "/a\rb"])
def test_a_mount_that_the_mount_option_cannot_express_is_refused(source: str) -> None:
    with pytest.raises(Unsupported, match="--mount cannot express src="):
        _ = Mount("bind", source, "/b").text


def test_an_empty_key_or_one_with_an_equals_sign_is_refused() -> None:
    assert format_key_value(("a", "b=c")) == "a=b=c"
    for key in ("", "a=b"):
        with pytest.raises(Unsupported, match="cannot express"):
            format_key_value((key, "c"))


def test_the_long_form_of_a_network_is_read_as_it_is_written() -> None:
    endpoint = Endpoint(("a", "b"), "10.0.0.1", "fd00::1", ("169.254.1.1", "fe80::1"), (), (("x", "y,z"),), 7)
    text = endpoint.format_network_option("lan")
    assert text == (
        "name=lan,alias=a,alias=b,ip=10.0.0.1,ip6=fd00::1,link-local-ip=169.254.1.1,link-local-ip=fe80::1,"
        '"driver-opt=x=y,z",gw-priority=7'
    )
    assert Endpoint.parse_network_option(text) == ("lan", endpoint)
    with pytest.raises(Unsupported, match="--network: mac-address=02:42"):
        Endpoint.parse_network_option("name=lan,mac-address=02:42")


# --- sizes, durations, CPUs ---


@pytest.mark.parametrize(
    ("parse", "show", "text", "value", "shown"),
    [
        (parse_docker_size, format_docker_size, "64m", 64 << 20, "64m"),
        (parse_docker_size, format_docker_size, "1.5GiB", 3 << 29, "1536m"),
        (parse_docker_size, format_docker_size, "1 kb", 1024, "1k"),
        (parse_docker_size, format_docker_size, "1025", 1025, "1025"),
        (parse_docker_size, format_docker_size, "-1", -1, "-1"),
        (parse_docker_size, format_docker_size, "0", 0, "0"),
        (parse_duration_ns, format_go_duration, "1m30s", 90 * 10**9, "90s"),
        (parse_duration_ns, format_go_duration, "1.5h", 5400 * 10**9, "5400s"),
        (parse_duration_ns, format_go_duration, ".5s", 500 * 10**6, "500ms"),
        (parse_duration_ns, format_go_duration, "7us1\u00b5s1\u03bcs", 9000, "9us"),
        (parse_duration_ns, format_go_duration, "0", 0, "0s"),
        (parse_cpus, format_cpus, "1.50", 15 * 10**8, "1.5"),
        (parse_cpus, format_cpus, "10", 10**10, "10"),
        (parse_cpus, format_cpus, "0.000000001", 1, "0.000000001"),
    ],
)
def test_a_quantity_is_read_and_shown(
    parse: Callable[[str], int], show: Callable[[int], str], text: str, value: int, shown: str
) -> None:
    assert parse(text) == value
    assert show(value) == shown
    assert parse(shown) == value


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        *((parse_docker_size, text) for text in ("", "m", "1x", "1 m m")),
        *((parse_duration_ns, text) for text in ("", "5", "s", "1m 30s", "1m30", "x1s")),
        *((parse_cpus, text) for text in ("", "two", "0.0000000001")),
    ],
)
def test_an_invalid_quantity_is_refused(parse: Callable[[str], int], text: str) -> None:
    with pytest.raises(UsageError):
        parse(text)


@pytest.mark.parametrize(("given", "source"), [("/srv//data/", "/srv/data"), ("data", "data"), ("./data", "./data")])
def test_a_relative_source_does_not_become_the_name_of_a_volume(given: str, source: str) -> None:
    assert Bind.parse(f"{given}:/data").source == source
