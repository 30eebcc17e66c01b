"""Read and derive the definitions of systemd services."""

import json
import posixpath
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from fleetrecover.docker.rewrite import (
    Identity,
    extract_member_identity,
    has_force_new_cluster,
    refuse_force_new_cluster,
)
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Definition, Role
from fleetrecover.language import _
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.base import MemberIdentity
from fleetrecover.shell import services
from fleetrecover.shell.syntax import join
from fleetrecover.systemd import rewrite
from fleetrecover.systemd.rewrite import require_unit_spec, unit_to_container_spec
from fleetrecover.util.codec import encode_json_value
from fleetrecover.util.parsing import parse_or_raise_format_error
from fleetrecover.util.text import clean_path


class ServiceDefinitions:
    """Implements `base.Definitions` for a `UnitSpec`."""

    def config(self, definition: Definition) -> EtcdConfig:
        return EtcdConfig.from_spec(require_unit_spec(definition))

    def isolated(
        self,
        definition: Definition,
        *,
        name: str,
        data: str,
        wal: str | None,
        run: str,
        force: bool = True,
        extra: Mapping[str, str] | None = None,
    ) -> Definition:
        """Derive a service for a copy of the data, with a private network."""
        spec, role = require_unit_spec(definition), Role.ISOLATED.value
        return rewrite.derive_isolated_unit(
            spec, name=name, data=data, wal=wal, run=run, role=role, force=force, extra=extra
        )

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """Derive a service without --force-new-cluster, marked with the run and role."""
        return rewrite.derive_normal_unit(require_unit_spec(definition), name=name, run=run, role=role.value)

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Derive the service of a newly added member."""
        return rewrite.derive_joining_unit(require_unit_spec(definition), name=name, initial_cluster=initial_cluster)

    def joins_itself(self, definition: Definition) -> str:
        """Return why k3s and RKE2 cannot be started as a joiner: they add their member themselves."""
        own = self.within(definition)
        return (
            _("{distribution} joins only a cluster that has quorum: run `{plain_recover}` again", distribution=own)
            if own
            else ""
        )

    def within(self, definition: Definition) -> str:
        """Return "k3s" or "rke2" for an embedded etcd; else empty."""
        spec = require_unit_spec(definition)
        if not spec.inner:
            return ""
        return "rke2" if spec.name.startswith("rke2") else "k3s"

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Derive another host's service from this one."""
        spec = require_unit_spec(definition)
        old = replace(extract_member_identity(unit_to_container_spec(spec)), hostname=hostname)
        who = to(old.name)
        new = Identity(name=who.name, addresses=(who.address,), hostname=who.hostname)
        return rewrite.derive_unit_for_member(spec, old, new)

    def autostarting(self, definition: Definition, policy: str) -> Definition:
        return replace(require_unit_spec(definition), policy="no" if policy in ("no", "") else "always")

    def on_host(self, definition: Definition, path: str) -> str | None:
        """Resolve the path against the working directory. A service sees the host's own files."""
        return clean_path(posixpath.join(require_unit_spec(definition).directory, path))

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """Parse the etcd service from the output of `record`."""
        documents = [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, dict)]
        if not documents:
            return None
        if not all(isinstance(each.get("Service"), str) for each in documents):
            raise FormatError(_("not a run's record of services"), source=source)

        def parse_document() -> tuple[Definition, str]:
            document = documents[0]
            row = systemd_facts.parse_service_row(
                f"{document.get('Id')}\n{services.decode_service_description(document)}"
            )
            name = str(document.get("Name", "")).lstrip("/")
            spec = replace(systemd_facts.unit_spec_from_row(row), name=name)
            return spec, str((document.get("Config") or {}).get("Hostname") or "")

        return parse_or_raise_format_error(source, parse_document)

    def files(self, definition: Definition) -> tuple[str, ...]:
        return rewrite.list_required_unit_files(require_unit_spec(definition))

    def own_mount(self, definition: Definition, path: str) -> bool:
        """Return False, because a service has no mounts of its own."""
        return False

    def check_isolated(self, definition: Definition) -> None:
        """Raise Refused unless the service has a private network and no autostart."""
        rewrite.require_isolated_unit(require_unit_spec(definition))

    def check_isolation(self, definition: Definition) -> None:
        """Raise Refused if the service has --force-new-cluster and is not isolated."""
        if has_force_new_cluster(unit_to_container_spec(require_unit_spec(definition))):
            self.check_isolated(definition)

    def check_no_force(self, definition: Definition) -> None:
        """Raise Refused if the service has --force-new-cluster."""
        refuse_force_new_cluster(unit_to_container_spec(require_unit_spec(definition)))

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        return rewrite.list_unit_secrets(require_unit_spec(definition))

    def masked(self, definition: Definition) -> Definition:
        return rewrite.mask_unit_secrets(require_unit_spec(definition))

    def shown(self, definition: Definition) -> str:
        """Return the equivalent `systemd-run` command, with secrets masked."""
        spec = rewrite.mask_unit_secrets(require_unit_spec(definition))
        how = ("-p", "PrivateNetwork=yes") if spec.isolated else ()
        given = [f"--setenv={name}={value}" for name, value in spec.env]
        return join(("systemd-run", f"--unit={spec.name}", *how, *given, *spec.argv))

    def pasted(self, definition: Definition) -> str:
        """Return a shell command that writes the unit and starts it."""
        return systemd_facts.format_unit_install_command(require_unit_spec(definition))

    def created(self, definition: Definition) -> str | None:
        """Return a shell command that writes the unit without starting it."""
        return systemd_facts.format_unit_install_command(require_unit_spec(definition), start=False)

    def document(self, definition: Definition) -> Mapping[str, Any]:
        found: dict[str, Any] = json.loads(json.dumps(encode_json_value(require_unit_spec(definition))))
        return found
