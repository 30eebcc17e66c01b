"""Derive the service definitions for an isolated copy, a joiner and another host.

etcd's arguments and variables are rewritten the same way under every runtime, so the service is treated as a container
that sees the host's files at their own paths. Its other settings are kept.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from dataclasses import replace

from fleetrecover.docker import argv, rewrite
from fleetrecover.docker.etcd_config import change
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.language import _
from fleetrecover.systemd.unit import UnitSpec


def unit_spec(definition: object) -> UnitSpec:
    """Return the definition as a UnitSpec. Raises Unsupported if it belongs to another runtime."""
    if not isinstance(definition, UnitSpec):
        raise Unsupported(_("cannot create a systemd unit: this etcd does not run as a service"))
    return definition


def as_container(spec: UnitSpec) -> ContainerSpec:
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


def with_words(spec: UnitSpec, made: ContainerSpec) -> UnitSpec:
    """Return the service with that container's arguments and variables."""
    return replace(spec, argv=made.argv, env=tuple(sorted(made.environment.items())))


def quarantined(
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
    config = EtcdConfig.of(spec)
    # Model the directories as identity mounts for the container rewrite, then point etcd at the copy.
    seen = dict.fromkeys((config.data_dir, *([config.wal_dir] if config.wal_apart else [])))
    own = replace(as_container(spec), binds=tuple(f"{path}:{path}" for path in seen))
    made = rewrite.quarantine(
        own, name=name, data_host_path=data, wal_host_path=wal, labels={}, force=force, extra=extra
    )
    made = change(made, {"data-dir": data, "wal-dir": wal})
    spec = with_words(spec, made)
    return replace(spec, name=name, policy="no", isolated=True, run=run, role=role, settings="")


def plain(spec: UnitSpec, *, name: str, run: str, role: str) -> UnitSpec:
    """Derive a service without --force-new-cluster, marked with the run and role."""
    made = rewrite.plain(as_container(spec), name=name, labels={})
    return replace(with_words(spec, made), name=name, run=run, role=role)


def joiner(spec: UnitSpec, *, name: str, initial_cluster: Mapping[str, str] | str) -> UnitSpec:
    """Derive the service of a newly added member."""
    made = rewrite.joiner(as_container(spec), name=name, initial_cluster=initial_cluster, labels={}, restart="no")
    return replace(with_words(spec, made), name=name, policy="no")


def as_member(spec: UnitSpec, old: rewrite.Identity, new: rewrite.Identity) -> tuple[UnitSpec, tuple[str, ...]]:
    """Derive another host's service from this one, and describe each replacement."""
    made, replaced = rewrite.exchange_identity(as_container(spec), old, new)
    return with_words(spec, made), tuple(change.text for change in replaced)


def files(spec: UnitSpec) -> tuple[str, ...]:
    """Return the files and directories that must exist before the service starts."""
    config = EtcdConfig.of(spec)
    named = [spec.environment.get(f"ETCDCTL_{name}", "") for name in ("CACERT", "CERT", "KEY")]
    found = (*config.files, *(path for path in named if path))
    return tuple(dict.fromkeys(posixpath.join(spec.directory, path) for path in found))


def check_isolated(spec: UnitSpec) -> None:
    """Raise Refused unless the service has a private network and no autostart."""
    if not spec.isolated:
        raise Refused(_("{unit}.service must be isolated, but it uses the host's network", unit=spec.name))
    if spec.policy != "no":
        raise Refused(_("{unit}.service must be isolated, but it starts at boot", unit=spec.name))


def masked(spec: UnitSpec) -> UnitSpec:
    """Mask possible secrets. The unit's text is dropped entirely, because it could contain anything."""
    return replace(with_words(spec, argv.masked(as_container(spec))), settings="")


def secrets(spec: UnitSpec) -> tuple[str, ...]:
    """Return the values that `masked` hides in the arguments and variables."""
    return argv.secrets_of(as_container(spec))
