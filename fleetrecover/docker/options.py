"""The table of `docker run` options, each with its inspect field and the conversions between the two.

One row is one field of `ContainerSpec`. What does not fit a row (names, networks, ports, entrypoint, environment,
health check, security options, devices by CDI name) is handled by name in `spec.py` and `argv.py`.

Sources: docker/cli `cli/command/container/opts.go` (1.13 to 28), moby `api/types/container/{config,hostconfig}.go`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from fleetrecover.docker.parts import (
    MOUNT_OPTIONS,
    Device,
    Mount,
    Throttle,
    Ulimit,
    format_key_value,
    parse_bool,
    parse_key_value,
)
from fleetrecover.docker.values import format_cpus, format_docker_size, parse_cpus, parse_docker_size
from fleetrecover.errors import Unsupported, UsageError
from fleetrecover.language import _


@dataclass(frozen=True)
class FieldKind:
    """A field's conversions: inspect JSON → value → option texts → value. A text of None is a bare flag."""

    default: Any
    read: Callable[[Any], Any]
    show: Callable[[Any], list[str | None]]
    parse: Callable[[list[str]], Any]
    boolean: bool = False


def _parse_integer(text: str) -> int:
    try:
        return int(text)
    except ValueError as error:
        raise UsageError(_("not a whole number: {text!r}", text=text)) from error


def _parse_octal(text: str) -> int:
    try:
        return int(text, 8)
    except ValueError as error:
        raise UsageError(_("not an octal number: {text!r}", text=text)) from error


def _number_field_kind(show: Callable[[int], str], parse: Callable[[str], int], default: int | None = 0) -> FieldKind:
    return FieldKind(
        default,
        lambda value: default if value is None else int(value),
        lambda value: [] if value == default else [show(value)],
        lambda texts: parse(texts[-1]),
    )


def _list_field_kind(read: Callable[[Any], Any], show: Callable[[Any], str], parse: Callable[[str], Any]) -> FieldKind:
    return FieldKind(
        (),
        lambda value: tuple(read(item) for item in value or ()),
        lambda value: [show(item) for item in value],
        lambda texts: tuple(parse(text) for text in texts),
    )


def _mapping_field_kind(show: Callable[[tuple[str, str]], str], parse: Callable[[str], tuple[str, str]]) -> FieldKind:
    return FieldKind(
        (),
        lambda value: tuple(sorted((str(key), str(text)) for key, text in (value or {}).items())),
        lambda value: [show(pair) for pair in value],
        lambda texts: tuple(dict(parse(text) for text in texts).items()),
    )


def _format_tmpfs(pair: tuple[str, str]) -> str:
    if ":" in pair[0]:
        raise Unsupported(_("HostConfig.Tmpfs: a colon in {pair!r}", pair=pair[0]))
    return f"{pair[0]}:{pair[1]}" if pair[1] else pair[0]


def _parse_tmpfs(text: str) -> tuple[str, str]:
    path, _, options = text.partition(":")
    return path, options


def _parse_inspect_link(text: str) -> str:
    """`/other:/this/alias`, as inspect shows a link, → `other:alias`."""
    source, _, alias = text.partition(":")
    return f"{source.lstrip('/')}:{alias.rpartition('/')[2] or source.lstrip('/')}"


def _parse_link(text: str) -> str:
    return text if ":" in text else f"{text}:{text}"


_BIND_KEYS = {"Propagation", "NonRecursive", "ReadOnlyNonRecursive", "ReadOnlyForceRecursive"}
_MOUNT_KEYS = {
    "": {"Type", "Source", "Target", "ReadOnly", "Consistency", "BindOptions", "VolumeOptions", "ImageOptions"}
    | {"TmpfsOptions"},
    "BindOptions": _BIND_KEYS,
    "VolumeOptions": {"NoCopy", "Labels", "Subpath", "DriverConfig"},
    "ImageOptions": {"Subpath"},
    "TmpfsOptions": {"SizeBytes", "Mode"},
}


def drop_unknown_mount_options(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return an element of `HostConfig.Mounts` with only the settings that `--mount` can express."""
    known = {key: value for key, value in document.items() if key in _MOUNT_KEYS[""]}
    for section in known.keys() & _MOUNT_KEYS.keys():
        known[section] = {key: value for key, value in (known[section] or {}).items() if key in _MOUNT_KEYS[section]}
    return known


def parse_inspect_mount(document: Mapping[str, Any]) -> Mount:
    """Read one element of `HostConfig.Mounts`. Raises Unsupported for a setting that `--mount` cannot express."""
    for section, known in _MOUNT_KEYS.items():
        part = document if not section else document.get(section) or {}
        for key, value in part.items():
            if key not in known and value:
                raise Unsupported(f"HostConfig.Mounts.{section + '.' if section else ''}{key}: {value!r}")
    kind = document.get("Type") or "volume"
    if kind not in ("bind", "volume", "tmpfs", "image"):
        raise Unsupported(f"HostConfig.Mounts.Type: {kind!r}")
    bind, volume = document.get("BindOptions") or {}, document.get("VolumeOptions") or {}
    tmpfs, image = document.get("TmpfsOptions") or {}, document.get("ImageOptions") or {}
    driver = volume.get("DriverConfig") or {}
    options: list[tuple[str, Any]] = [
        ("consistency", document.get("Consistency")),
        ("bind-propagation", bind.get("Propagation")),
        ("bind-nonrecursive", "true" if bind.get("NonRecursive") else ""),
        ("bind-recursive", "writable" if bind.get("ReadOnlyNonRecursive") else ""),
        ("bind-recursive", "readonly" if bind.get("ReadOnlyForceRecursive") else ""),
        ("volume-nocopy", "true" if volume.get("NoCopy") else ""),
        *(("volume-label", format_key_value(pair)) for pair in sorted((volume.get("Labels") or {}).items())),
        ("volume-subpath", volume.get("Subpath")),
        ("volume-driver", driver.get("Name")),
        *(("volume-opt", format_key_value(pair)) for pair in sorted((driver.get("Options") or {}).items())),
        ("image-subpath", image.get("Subpath")),
        ("tmpfs-size", str(tmpfs.get("SizeBytes") or "")),
        ("tmpfs-mode", f"{tmpfs['Mode']:o}" if tmpfs.get("Mode") else ""),
    ]
    given = tuple((key, str(value)) for key, value in options if value)
    assert all(key in MOUNT_OPTIONS for key, _ in given)
    source, target = document.get("Source") or "", document.get("Target") or ""
    return Mount(kind, source, target, bool(document.get("ReadOnly")), given)


def _parse_inspect_throttle(document: Mapping[str, Any]) -> Throttle:
    return Throttle(document["Path"], int(document.get("Rate", document.get("Weight", 0))))


def _inspect_restart_to_flag(document: Mapping[str, Any] | None) -> str:
    """`{"Name": "on-failure", "MaximumRetryCount": 3}` → `on-failure:3`; no policy is ``""``."""
    name = str((document or {}).get("Name") or "")
    count = int((document or {}).get("MaximumRetryCount") or 0)
    if name in ("", "no"):
        return ""
    return f"{name}:{count}" if count else name


TEXT = FieldKind("", lambda value: str(value or ""), lambda value: [value] if value else [], lambda texts: texts[-1])
INTEGER = _number_field_kind(str, _parse_integer)
_UMASK = _number_field_kind(lambda mask: f"0{mask:03o}", _parse_octal, default=None)
MAYBE_INTEGER = _number_field_kind(str, _parse_integer, default=None)
SIZE = _number_field_kind(format_docker_size, parse_docker_size)
CPUS = _number_field_kind(format_cpus, parse_cpus)
FLAG = FieldKind(
    False,
    bool,
    lambda value: [None] if value else [],
    lambda texts: parse_bool(texts[-1]),
    boolean=True,
)
MAYBE_FLAG = FieldKind(
    None,
    lambda value: None if value is None else bool(value),
    lambda value: [] if value is None else [None] if value else ["false"],
    lambda texts: parse_bool(texts[-1]),
    boolean=True,
)
LIST = _list_field_kind(str, str, str)
PAIRS = _mapping_field_kind(format_key_value, parse_key_value)
TMPFS = _mapping_field_kind(_format_tmpfs, _parse_tmpfs)
THROTTLES = _list_field_kind(_parse_inspect_throttle, lambda item: str(item.text), Throttle.parse)
LINKS = _list_field_kind(_parse_inspect_link, str, _parse_link)
MOUNTS = _list_field_kind(parse_inspect_mount, lambda item: str(item.text), Mount.parse)
ULIMITS = _list_field_kind(
    lambda item: Ulimit(item["Name"], int(item.get("Soft", 0)), int(item.get("Hard", 0))),
    lambda item: str(item.text),
    Ulimit.parse,
)
RESTART = FieldKind(
    "",
    _inspect_restart_to_flag,
    lambda value: [value] if value else [],
    lambda texts: "" if texts[-1] == "no" else texts[-1].removesuffix(":0"),
)
SWAPPINESS = FieldKind(
    None,
    lambda value: None if value in (None, -1) else int(value),
    lambda value: [] if value is None else [str(value)],
    lambda texts: None if texts[-1] == "-1" else _parse_integer(texts[-1]),
)
PIDS = FieldKind(
    None,
    lambda value: None if not value else int(value),
    lambda value: [] if value is None else [str(value)],
    lambda texts: _parse_integer(texts[-1]) or None,
)


def parse_inspect_device(document: Mapping[str, Any]) -> Device:
    """One element of `HostConfig.Devices`."""
    return Device(document["PathOnHost"], document["PathInContainer"], document.get("CgroupPermissions") or "rwm")


@dataclass(frozen=True)
class Option:
    """One option: the spec's field, the flag, its conversions and its location in the inspect document.

    `api` is the API version from which clients know the option, empty where 1.13's (API 1.25) already did.
    """

    attr: str
    flag: str
    kind: FieldKind
    section: str
    key: str
    api: str = ""


def _config_option(attr: str, flag: str, kind: FieldKind, key: str, api: str = "") -> Option:
    return Option(attr, flag, kind, "Config", key, api)


def _host_config_option(attr: str, flag: str, kind: FieldKind, key: str, api: str = "") -> Option:
    return Option(attr, flag, kind, "HostConfig", key, api)


TABLE: tuple[Option, ...] = (
    _host_config_option("restart", "restart", RESTART, "RestartPolicy"),
    _host_config_option("auto_remove", "rm", FLAG, "AutoRemove"),
    _host_config_option("links", "link", LINKS, "Links"),
    _config_option("mac_address", "mac-address", TEXT, "MacAddress"),
    _config_option("hostname", "hostname", TEXT, "Hostname"),
    _config_option("domainname", "domainname", TEXT, "Domainname", "1.39"),
    _host_config_option("add_host", "add-host", LIST, "ExtraHosts"),
    _host_config_option("dns", "dns", LIST, "Dns"),
    _host_config_option("dns_search", "dns-search", LIST, "DnsSearch"),
    _host_config_option("dns_options", "dns-opt", LIST, "DnsOptions"),
    _host_config_option("publish_all", "publish-all", FLAG, "PublishAllPorts"),
    _config_option("user", "user", TEXT, "User"),
    _host_config_option("group_add", "group-add", LIST, "GroupAdd"),
    _config_option("workdir", "workdir", TEXT, "WorkingDir"),
    _host_config_option("privileged", "privileged", FLAG, "Privileged"),
    _host_config_option("cap_add", "cap-add", LIST, "CapAdd"),
    _host_config_option("cap_drop", "cap-drop", LIST, "CapDrop"),
    _host_config_option("read_only", "read-only", FLAG, "ReadonlyRootfs"),
    _host_config_option("pid", "pid", TEXT, "PidMode"),
    _host_config_option("ipc", "ipc", TEXT, "IpcMode"),
    _host_config_option("uts", "uts", TEXT, "UTSMode"),
    _host_config_option("userns", "userns", TEXT, "UsernsMode"),
    _host_config_option("cgroupns", "cgroupns", TEXT, "CgroupnsMode", "1.41"),
    _host_config_option("cgroup_parent", "cgroup-parent", TEXT, "CgroupParent"),
    _host_config_option("runtime", "runtime", TEXT, "Runtime"),
    _host_config_option("init", "init", MAYBE_FLAG, "Init"),
    _config_option("interactive", "interactive", FLAG, "OpenStdin"),
    _config_option("tty", "tty", FLAG, "Tty"),
    _config_option("stop_signal", "stop-signal", TEXT, "StopSignal"),
    _config_option("stop_timeout", "stop-timeout", MAYBE_INTEGER, "StopTimeout"),
    _host_config_option("binds", "volume", LIST, "Binds"),
    _host_config_option("mounts", "mount", MOUNTS, "Mounts", "1.30"),
    _host_config_option("tmpfs", "tmpfs", TMPFS, "Tmpfs"),
    _host_config_option("volumes_from", "volumes-from", LIST, "VolumesFrom"),
    _host_config_option("volume_driver", "volume-driver", TEXT, "VolumeDriver"),
    _host_config_option("shm_size", "shm-size", SIZE, "ShmSize"),
    _host_config_option("storage_opts", "storage-opt", PAIRS, "StorageOpt"),
    _host_config_option("device_cgroup_rules", "device-cgroup-rule", LIST, "DeviceCgroupRules", "1.28"),
    _host_config_option("memory", "memory", SIZE, "Memory"),
    _host_config_option("memory_reservation", "memory-reservation", SIZE, "MemoryReservation"),
    _host_config_option("memory_swap", "memory-swap", SIZE, "MemorySwap"),
    _host_config_option("memory_swappiness", "memory-swappiness", SWAPPINESS, "MemorySwappiness"),
    _host_config_option("kernel_memory", "kernel-memory", SIZE, "KernelMemory"),
    _host_config_option("oom_kill_disable", "oom-kill-disable", FLAG, "OomKillDisable"),
    _host_config_option("oom_score_adj", "oom-score-adj", INTEGER, "OomScoreAdj"),
    _host_config_option("pids_limit", "pids-limit", PIDS, "PidsLimit"),
    _host_config_option("cpus", "cpus", CPUS, "NanoCpus"),
    _host_config_option("cpu_shares", "cpu-shares", INTEGER, "CpuShares"),
    _host_config_option("cpu_period", "cpu-period", INTEGER, "CpuPeriod"),
    _host_config_option("cpu_quota", "cpu-quota", INTEGER, "CpuQuota"),
    _host_config_option("cpu_rt_period", "cpu-rt-period", INTEGER, "CpuRealtimePeriod"),
    _host_config_option("cpu_rt_runtime", "cpu-rt-runtime", INTEGER, "CpuRealtimeRuntime"),
    _host_config_option("cpuset_cpus", "cpuset-cpus", TEXT, "CpusetCpus"),
    _host_config_option("cpuset_mems", "cpuset-mems", TEXT, "CpusetMems"),
    _host_config_option("blkio_weight", "blkio-weight", INTEGER, "BlkioWeight"),
    _host_config_option("blkio_weight_device", "blkio-weight-device", THROTTLES, "BlkioWeightDevice"),
    _host_config_option("device_read_bps", "device-read-bps", THROTTLES, "BlkioDeviceReadBps"),
    _host_config_option("device_write_bps", "device-write-bps", THROTTLES, "BlkioDeviceWriteBps"),
    _host_config_option("device_read_iops", "device-read-iops", THROTTLES, "BlkioDeviceReadIOps"),
    _host_config_option("device_write_iops", "device-write-iops", THROTTLES, "BlkioDeviceWriteIOps"),
    _host_config_option("ulimits", "ulimit", ULIMITS, "Ulimits"),
    # The first API of Docker 29; the option came in 29.8.
    _host_config_option("umask", "umask", _UMASK, "Umask", "1.52"),
    _host_config_option("sysctls", "sysctl", PAIRS, "Sysctls"),
    _host_config_option("annotations", "annotation", PAIRS, "Annotations", "1.43"),
    _config_option("labels", "label", PAIRS, "Labels"),
)
"""Every option with a row, in the order in which a command line lists them."""
