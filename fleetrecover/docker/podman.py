"""Read containers that were created with Podman's CLI, whose inspect document differs from Docker's.

Its `HostConfig` mixes given settings with computed ones (RLIMIT_NPROC, tmpfs options, effective capabilities), so it
cannot be turned back into options. Instead, the original command line in `Config.CreateCommand` is parsed and checked
against the document. A container created through the Docker-compatible socket has no such command and is refused.
Inspected through that socket, it has Docker's format and is read as a Docker container.

Source: podman 4.3 `libpod/container_inspect.go`, `libpod/define/container_inspect.go`, and inspect output of 4.3.1.
"""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any

from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.docker.parts import Bind
from fleetrecover.docker.spec import (
    ContainerSpec,
    ImageConfig,
    choose_image_reference,
    parse_image_inspect,
    parse_mount_points,
    require_consistent_mounts,
)
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.language import _, join_text
from fleetrecover.util.text import clean_path, parse_version_numbers


def is_podman_inspect(container: Mapping[str, Any]) -> bool:
    """Whether an inspect document is of podman's own shape."""
    return "OCIRuntime" in container or "CreateCommand" in (container.get("Config") or {})


def parse_podman_inspect(container: Mapping[str, Any], image: Mapping[str, Any] | None = None) -> ContainerSpec:
    """Read one element of `podman inspect CONTAINER`.

    Raises Unsupported if there is no CreateCommand, or it has an unknown or global option. Raises Refused if the
    document contradicts the command, for instance after `podman update`.
    """
    config, host = container.get("Config") or {}, container.get("HostConfig") or {}
    words = _extract_create_command(config)
    image_config = parse_image_inspect(image) if image else None
    spec = parse_docker_run_argv(words, files=_reconstruct_env_files(words, config, image_config))
    image_id = _add_sha256_prefix(str(container.get("Image") or ""))
    if image_config:
        image_config = replace(image_config, id=_add_sha256_prefix(image_config.id))
    reference, image_config = choose_image_reference(_full_image_name(container, spec), image_id, image_config)
    shown = dict(entry.partition("=")[::2] for entry in config.get("Env") or ())
    spec = replace(
        spec,
        name=str(container.get("Name") or "").lstrip("/"),
        image=reference,
        image_id=image_id,
        from_image=image_config,
        env=tuple(_resolve_env_entry(entry, shown) for entry in spec.env),
        mount_points=parse_mount_points(container.get("Mounts") or ()),
        restart=_current_restart_policy(host),
    )
    _require_spec_matches_inspect(spec, config, host, shown)
    return spec


def refuse_systemd_managed(container: Mapping[str, Any]) -> None:
    """Raise Unsupported for a container that a systemd unit creates, since a replacement would conflict with the unit's."""
    words = [str(word) for word in (container.get("Config") or {}).get("CreateCommand") or ()]
    supervising_flags = [word for word in words if word.partition("=")[0] in ("--replace", *_SUPERVISED)]
    if supervising_flags:
        raise Unsupported(
            _(
                "a systemd unit ({details}) recreates this container at every start",
                details=join_text(", ", supervising_flags),
            ),
            hint=_("the unit's file has the command; `{plain_recover}` works with it as it is"),
        )


def _extract_create_command(config: Mapping[str, Any]) -> list[str]:
    words = [str(word) for word in config.get("CreateCommand") or ()]
    if not words:
        raise Unsupported(
            _("Config.CreateCommand: empty (the container was not created with the podman CLI)"),
            hint=_("inspect it through the docker-compatible socket that created it"),
        )
    at = next((index for index, word in enumerate(words) if word in ("run", "create")), None)
    if at is None:
        raise Unsupported(_("Config.CreateCommand: {text!r} is not a `podman run` command", text=words[:4]))
    extra = [word for word in words[1:at] if word != "container"]
    if extra:
        raise Unsupported(_("Config.CreateCommand: podman's global options {extra!r} are not supported", extra=extra))
    return ["podman", *_drop_systemd_options(words[at:])]


_SUPERVISED = ("--cidfile", "--conmon-pidfile", "--pidfile", "--cgroups", "--sdnotify")


def _drop_systemd_options(words: Sequence[str]) -> Iterator[str]:
    """Drop the options that only concern a supervising systemd unit, such as a quadlet's."""
    flag = ""
    for word in words:
        before, flag = flag, word
        if before not in _SUPERVISED and word != "--replace" and word.partition("=")[0] not in _SUPERVISED:
            yield word


_OWN = ("container", "HOSTNAME", "HOME", "TERM")
"""What podman itself puts into every container's environment."""


def _reconstruct_env_files(
    words: Sequence[str], config: Mapping[str, Any], image: ImageConfig | None
) -> dict[str, str]:
    """Reconstruct the `--env-file` contents from the variables that neither the image nor Podman has set.

    The files may be gone, and fleetrecover's come through a pipe. All variables are attributed to the last file.
    """
    paths = [word.partition("=")[2] for word in words if word.startswith("--env-file=")]
    paths += [path for flag, path in pairwise(words) if flag == "--env-file"]
    others = image.env if image else ()
    left = [line for line in config.get("Env") or () if line not in others and line.partition("=")[0] not in _OWN]
    return dict.fromkeys(paths, "") | ({paths[-1]: "\n".join(left)} if paths else {})


def _add_sha256_prefix(identifier: str) -> str:
    return f"sha256:{identifier}" if len(identifier) == 64 else identifier


def _full_image_name(container: Mapping[str, Any], spec: ContainerSpec) -> str:
    """The image as the command named it; podman's full name where the short one depends on its search list."""
    return str(container.get("ImageName") or spec.image)


def _resolve_env_entry(entry: str, container_env: Mapping[str, str]) -> str:
    """`--env NAME` took its value from the environment of that command: it is the one the container shows."""
    return f"{entry}={container_env[entry]}" if entry in container_env else entry


def _current_restart_policy(host: Mapping[str, Any]) -> str:
    """Return the current restart policy. `podman update --restart` (5.1 and later) does not change CreateCommand."""
    policy = host.get("RestartPolicy") or {}
    name = str(policy.get("Name") or "").removeprefix("no")
    retries = int(policy.get("MaximumRetryCount") or 0)
    return f"{name}:{retries}" if name == "on-failure" and retries else name


def why_cannot_fence(cli: str, version: str) -> str:
    """Return why this runtime cannot disable a container's autostart, or "" if it can.

    `podman update --restart` came with podman 5.1; without it podman-restart.service starts a fenced etcd after a reboot.
    """
    if not posixpath.basename(cli).startswith("podman"):
        return ""
    if parse_version_numbers(version, 2) >= (5, 1):
        return ""
    return _(
        "podman {version} cannot change the restart policy of a container, so a stopped etcd may restart",
        version=version,
    )


def _require_spec_matches_inspect(
    spec: ContainerSpec, config: Mapping[str, Any], host: Mapping[str, Any], env: Mapping[str, str]
) -> None:
    command = tuple(config.get("Cmd") or ())
    if spec.command is not None and command != spec.command:
        raise Refused(
            _(
                "Config.Cmd is {command!r}, but Config.CreateCommand has {spec_command!r}",
                command=list(command),
                spec_command=list(spec.command),
            )
        )
    for entry in spec.env:
        name, __, value = entry.partition("=")
        if spec.environment.get(name) == value and env.get(name) != value:
            raise Refused(_("Config.Env: {name} differs from its value in Config.CreateCommand", name=name))
    for attr, key in (("memory", "Memory"), ("cpu_shares", "CpuShares"), ("cpuset_cpus", "CpusetCpus")):
        if getattr(spec, attr) != (host.get(key) or type(getattr(spec, attr))()):
            raise Refused(
                _(
                    "HostConfig.{key} is {actual!r}, but Config.CreateCommand has {value!r}",
                    key=key,
                    actual=host.get(key),
                    value=getattr(spec, attr),
                )
            )
    tmpfs = tuple(path for path, __ in spec.tmpfs)
    known = {Bind.parse(text).destination for text in spec.binds} | {clean_path(path) for path in tmpfs}
    images = spec.from_image.volumes if spec.from_image else ()
    extra = tuple(point.destination for point in spec.mount_points if point.kind == "volume")
    volumes = (*spec.volumes, *images, *(path for path in extra if path not in known and spec.from_image is None))
    require_consistent_mounts(replace(spec, volumes=tuple(path for path in volumes if clean_path(path) not in known)))
