"""PURE: what can be made of a container's definition, whoever starts it: docker, podman, or a kubelet from a manifest."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, cast

from fleetrecover.commands.base import Action
from fleetrecover.commands.etcdctl import Etcdctl, Executor
from fleetrecover.commands.shell import join
from fleetrecover.docker import rewrite
from fleetrecover.docker.argv import masked, render, secrets_of, to_argv, to_json
from fleetrecover.docker.etcd_config import is_etcd
from fleetrecover.docker.inspect import from_inspect
from fleetrecover.docker.rewrite import Identity
from fleetrecover.docker.spec import container_spec, host_path, mounted_at
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig, client_endpoint
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Definition, Role
from fleetrecover.runtime.base import MemberIdentity
from fleetrecover.runtime.container_facts import tls_files
from fleetrecover.util.parsing import understood


class ContainerDefinitions:
    """`Definitions` for those that are a `ContainerSpec`."""

    cli: str

    def config(self, definition: Definition) -> EtcdConfig:
        """The settings that its etcd would run with."""
        return EtcdConfig.of(container_spec(definition))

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
        """A container for a copy of the data: no network, no restart policy."""
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.QUARANTINE.value}
        return rewrite.quarantine(
            container_spec(definition),
            name=name,
            data_host_path=data,
            wal_host_path=wal,
            labels=labels,
            force=force,
            extra=extra,
        )

    def ctl_of(self, definition: Definition, name: str) -> Etcdctl:
        """How the etcd is asked that is started from that definition, under that name."""
        config = self.config(definition)
        return Etcdctl(
            cast(Executor, self), name, client_endpoint(config), tls_files(container_spec(definition), config)
        )

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """As it was, without the force flag."""
        return rewrite.plain(container_spec(definition), name=name, labels={RUN_LABEL: run, ROLE_LABEL: role.value})

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Of a member that was just added."""
        return rewrite.joiner(
            container_spec(definition), name=name, initial_cluster=initial_cluster, labels={}, restart="no"
        )

    def joins_itself(self, definition: Definition) -> str:
        """A joiner can always be made."""
        return ""

    def within(self, definition: Definition) -> str:
        """It stands alone."""
        return ""

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Another host's container, made from this one's."""
        old = replace(rewrite.identity_of(container_spec(definition)), hostname=hostname)
        who = to(old.name)
        new = Identity(name=who.name, addresses=(who.address,), hostname=who.hostname)
        made, replaced = rewrite.exchange_identity(container_spec(definition), old, new)
        return replace(made, auto_remove=False), tuple(change.text for change in replaced)

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Nothing, where a definition is there still when its etcd has been stopped."""
        return Action.of("preserve", [":"])

    def autostarting(self, definition: Definition, policy: str) -> Definition:
        """With that restart policy."""
        return replace(container_spec(definition), restart=policy)

    def on_host(self, definition: Definition, path: str) -> str | None:
        """Where a path of the container lies on the node."""
        return host_path(container_spec(definition), path)

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """The etcd among the containers of an `inspect`."""
        documents = value if isinstance(value, list) else [value]
        if not all(isinstance(each, dict) for each in documents):
            raise FormatError("not the output of `docker inspect`", source=source)
        if not documents:
            return None

        def read() -> tuple[Definition, str]:
            document = next((each for each in documents if is_etcd(each)), documents[0])
            return from_inspect(document), str((document.get("Config") or {}).get("Hostname") or "")

        return understood(source, read)

    def files(self, definition: Definition) -> tuple[str, ...]:
        """The files and directories of the node that it names."""
        return tuple(named.host for named in rewrite.files_named(container_spec(definition)))

    def own_mount(self, definition: Definition, path: str) -> bool:
        """Whether that directory is itself the place of a mount."""
        point = mounted_at(container_spec(definition), path)
        return point is not None and point.destination == path

    def check_isolated(self, definition: Definition) -> None:
        """Raises Refused unless it has no network and no restart policy."""
        rewrite.assert_isolated(container_spec(definition))

    def check_quarantine(self, definition: Definition) -> None:
        """Raises Refused if it carries the force flag and is not isolated."""
        rewrite.check_quarantine(container_spec(definition))

    def check_no_force(self, definition: Definition) -> None:
        """Raises Refused if it carries the force flag."""
        rewrite.assert_no_force(container_spec(definition))

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        """The secrets in it."""
        return secrets_of(container_spec(definition))

    def masked(self, definition: Definition) -> Definition:
        """The same without them."""
        return masked(container_spec(definition))

    def shown(self, definition: Definition) -> str:
        """Its `docker run`, secrets masked."""
        return join(to_argv(masked(container_spec(definition)), cli=self.cli, detach=True))

    def pasted(self, definition: Definition) -> str:
        """Its `docker run`, an option a line."""
        return render(container_spec(definition), cli=self.cli)

    def created(self, definition: Definition) -> str | None:
        """Its `docker create`."""
        return render(container_spec(definition), cli=self.cli, verb="create")

    def document(self, definition: Definition) -> Mapping[str, Any]:
        """It as JSON."""
        return to_json(container_spec(definition))
