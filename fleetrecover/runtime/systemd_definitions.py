"""Read and derive the definitions of systemd services."""

from __future__ import annotations

import json
import posixpath
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from fleetrecover.commands import services
from fleetrecover.commands.shell import join
from fleetrecover.docker.rewrite import Identity, assert_no_force, has_force, identity_of
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Definition, Role
from fleetrecover.language import _
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.base import MemberIdentity
from fleetrecover.systemd import rewrite
from fleetrecover.systemd.rewrite import as_container, unit_spec
from fleetrecover.util.codec import encode
from fleetrecover.util.parsing import understood
from fleetrecover.util.text import clean_path


class ServiceDefinitions:
    """Implements `base.Definitions` for a `UnitSpec`."""

    def config(self, definition: Definition) -> EtcdConfig:
        """Return the definition's etcd settings."""
        return EtcdConfig.of(unit_spec(definition))

    def quarantined(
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
        spec, role = unit_spec(definition), Role.QUARANTINE.value
        return rewrite.quarantined(spec, name=name, data=data, wal=wal, run=run, role=role, force=force, extra=extra)

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """Derive a service without --force-new-cluster, marked with the run and role."""
        return rewrite.plain(unit_spec(definition), name=name, run=run, role=role.value)

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Derive the service of a newly added member."""
        return rewrite.joiner(unit_spec(definition), name=name, initial_cluster=initial_cluster)

    def joins_itself(self, definition: Definition) -> str:
        """Return why k3s and RKE2 cannot be started as a joiner: they add their member themselves."""
        own = self.within(definition)
        return (
            _("{distribution} joins only a cluster that has quorum: run `fleetrecover recover` again", distribution=own)
            if own
            else ""
        )

    def within(self, definition: Definition) -> str:
        """Return "k3s" or "rke2" for an embedded etcd; else empty."""
        spec = unit_spec(definition)
        if not spec.inner:
            return ""
        return "rke2" if spec.name.startswith("rke2") else "k3s"

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Derive another host's service from this one."""
        spec = unit_spec(definition)
        old = replace(identity_of(as_container(spec)), hostname=hostname)
        who = to(old.name)
        new = Identity(name=who.name, addresses=(who.address,), hostname=who.hostname)
        return rewrite.as_member(spec, old, new)

    def autostarting(self, definition: Definition, policy: str) -> Definition:
        """Return the definition with this restart policy."""
        return replace(unit_spec(definition), policy="no" if policy in ("no", "") else "always")

    def on_host(self, definition: Definition, path: str) -> str | None:
        """Resolve the path against the working directory. A service sees the host's own files."""
        return clean_path(posixpath.join(unit_spec(definition).directory, path))

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """Parse the etcd service from the output of `record`."""
        documents = [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, dict)]
        if not documents:
            return None
        if not all(isinstance(each.get("Service"), str) for each in documents):
            raise FormatError(_("not a run's record of services"), source=source)

        def read() -> tuple[Definition, str]:
            document = documents[0]
            row = systemd_facts.row_of(f"{document.get('Id')}\n{services.described(document)}")
            name = str(document.get("Name", "")).lstrip("/")
            spec = replace(systemd_facts.definition_of(row), name=name)
            return spec, str((document.get("Config") or {}).get("Hostname") or "")

        return understood(source, read)

    def files(self, definition: Definition) -> tuple[str, ...]:
        """Return the files that the definition names."""
        return rewrite.files(unit_spec(definition))

    def own_mount(self, definition: Definition, path: str) -> bool:
        """Return False, because a service has no mounts of its own."""
        return False

    def check_isolated(self, definition: Definition) -> None:
        """Raise Refused unless the service has a private network and no autostart."""
        rewrite.check_isolated(unit_spec(definition))

    def check_quarantine(self, definition: Definition) -> None:
        """Raise Refused if the service has --force-new-cluster and is not isolated."""
        if has_force(as_container(unit_spec(definition))):
            self.check_isolated(definition)

    def check_no_force(self, definition: Definition) -> None:
        """Raise Refused if the service has --force-new-cluster."""
        assert_no_force(as_container(unit_spec(definition)))

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        """Return the secrets in the definition."""
        return rewrite.secrets(unit_spec(definition))

    def masked(self, definition: Definition) -> Definition:
        """Return the definition with its secrets masked."""
        return rewrite.masked(unit_spec(definition))

    def shown(self, definition: Definition) -> str:
        """Return the equivalent `systemd-run` command, with secrets masked."""
        spec = rewrite.masked(unit_spec(definition))
        how = ("-p", "PrivateNetwork=yes") if spec.isolated else ()
        given = [f"--setenv={name}={value}" for name, value in spec.env]
        return join(("systemd-run", f"--unit={spec.name}", *how, *given, *spec.argv))

    def pasted(self, definition: Definition) -> str:
        """Return a shell command that writes the unit and starts it."""
        return systemd_facts.pasted(unit_spec(definition))

    def created(self, definition: Definition) -> str | None:
        """Return a shell command that writes the unit without starting it."""
        return systemd_facts.pasted(unit_spec(definition), start=False)

    def document(self, definition: Definition) -> Mapping[str, Any]:
        """Return the definition as JSON."""
        found: dict[str, Any] = json.loads(json.dumps(encode(unit_spec(definition))))
        return found
