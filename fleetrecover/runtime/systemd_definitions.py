"""PURE: what can be made of a service's definition, as the seam asks for it."""

from __future__ import annotations

import json
import posixpath
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from fleetrecover.commands import services
from fleetrecover.commands.shell import join, quote
from fleetrecover.docker.rewrite import Identity, assert_no_force, has_force, identity_of
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Definition, Role
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.base import MemberIdentity
from fleetrecover.systemd import rewrite
from fleetrecover.systemd.rewrite import as_container, unit_spec
from fleetrecover.util.codec import encode
from fleetrecover.util.parsing import understood
from fleetrecover.util.text import clean_path


class ServiceDefinitions:
    """The verbs of `base.Definitions` for a `UnitSpec`."""

    def config(self, definition: Definition) -> EtcdConfig:
        """The settings that its etcd would run with."""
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
        """A service for a copy of the data, with a network of its own."""
        spec, role = unit_spec(definition), Role.QUARANTINE.value
        return rewrite.quarantined(spec, name=name, data=data, wal=wal, run=run, role=role, force=force, extra=extra)

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """As it was, without the force flag."""
        return rewrite.plain(unit_spec(definition), name=name, run=run, role=role.value)

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Of a member that was just added."""
        return rewrite.joiner(unit_spec(definition), name=name, initial_cluster=initial_cluster)

    def joins_itself(self, definition: Definition) -> str:
        """Of k3s and RKE2: they do not start as a learner, which a joiner is at first, and without a server's name begin anew."""
        spec = unit_spec(definition)
        own = self.within(spec)
        if not own:
            return ""
        port = 9345 if own == "rke2" else 6443
        if spec.unsettled:
            return (
                f"its disk is empty, and {own} joins by itself: with `server: https://A-SERVER-THAT-SERVES:{port}` in "
                f"/etc/rancher/{own}/config.yaml (without it, it would begin a cluster of its own), `systemctl start "
                f"{spec.name}` there"
            )
        home = quote(EtcdConfig.of(spec).data_dir)
        return (
            f"its data cannot be used, and {own} joins by itself: with `server: https://A-SERVER-THAT-SERVES:{port}` in /etc/"
            f"rancher/{own}/config.yaml, `systemctl stop {spec.name}; mv {home} {home}.old; systemctl start {spec.name}` there"
            "; if it has bootstrapped a cluster of its own, move server/tls, server/cred and server/token away before the start"
        )

    def within(self, definition: Definition) -> str:
        """k3s or RKE2."""
        spec = unit_spec(definition)
        if not spec.inner:
            return ""
        return "rke2" if spec.name.startswith("rke2") else "k3s"

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Another host's service, made from this one's."""
        spec = unit_spec(definition)
        old = replace(identity_of(as_container(spec)), hostname=hostname)
        who = to(old.name)
        new = Identity(name=who.name, addresses=(who.address,), hostname=who.hostname)
        return rewrite.as_member(spec, old, new)

    def autostarting(self, definition: Definition, policy: str) -> Definition:
        """With that autostart."""
        return replace(unit_spec(definition), policy="no" if policy in ("no", "") else "always")

    def on_host(self, definition: Definition, path: str) -> str | None:
        """Where it is named from: a service sees the host's files."""
        return clean_path(posixpath.join(unit_spec(definition).directory, path))

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """The etcd among those that `record` has written down."""
        documents = [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, dict)]
        if not documents:
            return None
        if not all(isinstance(each.get("Service"), str) for each in documents):
            raise FormatError("no services are written down there", source=source)

        def read() -> tuple[Definition, str]:
            document = documents[0]
            row = systemd_facts.row_of(f"{document.get('Id')}\n{services.described(document)}")
            name = str(document.get("Name", "")).lstrip("/")
            spec = replace(systemd_facts.definition_of(row), name=name)
            return spec, str((document.get("Config") or {}).get("Hostname") or "")

        return understood(source, read)

    def files(self, definition: Definition) -> tuple[str, ...]:
        """The files that it names."""
        return rewrite.files(unit_spec(definition))

    def own_mount(self, definition: Definition, path: str) -> bool:
        """A service has no mounts of its own that a directory could be."""
        return False

    def check_isolated(self, definition: Definition) -> None:
        """Raises Refused unless it has a network of its own and is never started by itself."""
        rewrite.check_isolated(unit_spec(definition))

    def check_quarantine(self, definition: Definition) -> None:
        """Raises Refused if it carries the force flag and is not isolated."""
        if has_force(as_container(unit_spec(definition))):
            self.check_isolated(definition)

    def check_no_force(self, definition: Definition) -> None:
        """Raises Refused if it carries the force flag."""
        assert_no_force(as_container(unit_spec(definition)))

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        """The secrets in it."""
        return rewrite.secrets(unit_spec(definition))

    def masked(self, definition: Definition) -> Definition:
        """The same without them."""
        return rewrite.masked(unit_spec(definition))

    def shown(self, definition: Definition) -> str:
        """The command that it runs, secrets masked."""
        spec = rewrite.masked(unit_spec(definition))
        how = ("-p", "PrivateNetwork=yes") if spec.isolated else ()
        given = [f"--setenv={name}={value}" for name, value in spec.env]
        return join(("systemd-run", f"--unit={spec.name}", *how, *given, *spec.argv))

    def pasted(self, definition: Definition) -> str:
        """The unit that makes it anew, and the command that writes it."""
        return systemd_facts.pasted(unit_spec(definition))

    def created(self, definition: Definition) -> str | None:
        """The same unit, which nobody starts yet."""
        return systemd_facts.pasted(unit_spec(definition), start=False)

    def document(self, definition: Definition) -> Mapping[str, Any]:
        """It as JSON."""
        found: dict[str, Any] = json.loads(json.dumps(encode(unit_spec(definition))))
        return found
