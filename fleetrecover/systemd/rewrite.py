"""Derive the service definitions for an isolated copy, a joiner and another host.

etcd's arguments and variables are rewritten the same way under every runtime, so the service is treated as a container
that sees the host's files at their own paths. Its other settings are kept, except in a copy whose settings come from a file.
"""

import posixpath
from collections.abc import Mapping
from dataclasses import replace

from fleetrecover.docker import argv, rewrite
from fleetrecover.docker.etcd_config import set_etcd_flags
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.config_file import list_settings_needed_by_copy
from fleetrecover.language import _
from fleetrecover.systemd.unit import UnitSpec


def require_unit_spec(definition: object) -> UnitSpec:
    """Return the definition as a UnitSpec. Raises Unsupported if it belongs to another runtime."""
    if not isinstance(definition, UnitSpec):
        raise Unsupported(_("cannot create a systemd unit: this etcd does not run as a service"))
    return definition


def unit_to_container_spec(spec: UnitSpec) -> ContainerSpec:
    """Return the service's arguments and variables as a ContainerSpec."""
    return ContainerSpec(
        spec.image,
        name=spec.name,
        command=spec.argv,
        env=tuple(f"{name}={value}" for name, value in spec.env),
        workdir=spec.directory,
        restart="" if spec.policy == "no" else spec.policy,
        network="none" if spec.isolated else "host",
    )


def with_argv_and_env(spec: UnitSpec, container: ContainerSpec) -> UnitSpec:
    """Return the service with that container's arguments and variables. It is started with those, and not from a file."""
    return replace(spec, argv=container.argv, env=tuple(sorted(container.environment.items())), from_file=False)


def derive_isolated_unit(
    spec: UnitSpec,
    *,
    name: str,
    data: str,
    wal: str | None,
    run: str,
    role: str,
    force: bool,
    extra: Mapping[str, str] | None,
) -> UnitSpec:
    """Derive a service that runs on a copy of the data, with only a loopback interface and no autostart."""
    config = EtcdConfig.from_spec(spec)
    # Model the directories as identity mounts for the container rewrite, then point etcd at the copy.
    seen = dict.fromkeys((config.data_dir, *([config.wal_dir] if config.separate_wal_dir else [])))
    own = replace(unit_to_container_spec(spec), binds=tuple(f"{path}:{path}" for path in seen))
    # etcd ignores an unknown key in its file, but exits on an unknown flag (tests/systemd/test_isolated_copy.py).
    if spec.from_file:
        # On k3s and RKE2, `[etcd] binaries` may install or replace the program after the survey.
        needed = list_settings_needed_by_copy("" if spec.inner else spec.version)
        own = set_etcd_flags(own, {setting: None for setting in config.given if setting not in needed})
    container = rewrite.derive_isolated_container(
        own, name=name, data_host_path=data, wal_host_path=wal, labels={}, force=force, extra=extra
    )
    container = set_etcd_flags(container, {"data-dir": data, "wal-dir": wal})
    spec = with_argv_and_env(spec, container)
    return replace(spec, name=name, policy="no", isolated=True, run=run, role=role, settings="")


def derive_normal_unit(spec: UnitSpec, *, name: str, run: str, role: str) -> UnitSpec:
    """Derive a service without --force-new-cluster, marked with the run and role."""
    container = rewrite.derive_normal_container(unit_to_container_spec(spec), name=name, labels={})
    return replace(with_argv_and_env(spec, container), name=name, run=run, role=role)


def derive_joining_unit(spec: UnitSpec, *, name: str, initial_cluster: Mapping[str, str] | str) -> UnitSpec:
    """Derive the service of a newly added member."""
    container = rewrite.derive_joining_container(
        unit_to_container_spec(spec), name=name, initial_cluster=initial_cluster, labels={}, restart="no"
    )
    return replace(with_argv_and_env(spec, container), name=name, policy="no")


def derive_unit_for_member(
    spec: UnitSpec, old: rewrite.Identity, new: rewrite.Identity
) -> tuple[UnitSpec, tuple[str, ...]]:
    """Derive another host's service from this one, and describe each replacement."""
    container, replaced = rewrite.replace_member_identity(unit_to_container_spec(spec), old, new)
    return with_argv_and_env(spec, container), tuple(change.text for change in replaced)


def list_required_unit_files(spec: UnitSpec) -> tuple[str, ...]:
    """Return the files and directories that must exist before the service starts."""
    config = EtcdConfig.from_spec(spec)
    named = [spec.environment.get(f"ETCDCTL_{name}", "") for name in ("CACERT", "CERT", "KEY")]
    found = (*config.tls_files, *(path for path in named if path))
    return tuple(dict.fromkeys(posixpath.join(spec.directory, path) for path in found))


def require_isolated_unit(spec: UnitSpec) -> None:
    """Raise Refused unless the service has a private network and no autostart."""
    if not spec.isolated:
        raise Refused(_("{unit}.service must be isolated, but it uses the host's network", unit=spec.name))
    if spec.policy != "no":
        raise Refused(_("{unit}.service must be isolated, but it starts at boot", unit=spec.name))


def mask_unit_secrets(spec: UnitSpec) -> UnitSpec:
    """Mask possible secrets. The unit's text is dropped entirely, because it could contain anything."""
    masked = with_argv_and_env(spec, argv.mask_spec_secrets(unit_to_container_spec(spec)))
    return replace(masked, settings="", from_file=spec.from_file)


def list_unit_secrets(spec: UnitSpec) -> tuple[str, ...]:
    """Return the values that `mask_unit_secrets` hides in the arguments and variables."""
    return argv.list_spec_secrets(unit_to_container_spec(spec))
