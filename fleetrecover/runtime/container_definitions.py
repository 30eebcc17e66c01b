"""Read and derive container definitions, for Docker, Podman and static pods."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, cast

from fleetrecover.docker import rewrite
from fleetrecover.docker.argv import (
    build_docker_run_argv,
    container_spec_to_json,
    format_docker_run,
    list_spec_secrets,
    mask_spec_secrets,
)
from fleetrecover.docker.etcd_config import is_etcd_container
from fleetrecover.docker.inspect import parse_inspect
from fleetrecover.docker.rewrite import Identity
from fleetrecover.docker.spec import container_to_host_path, find_mount_for_path, require_container_spec
from fleetrecover.errors import FormatError
from fleetrecover.etcd.config import EtcdConfig, local_client_url
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Definition, Role
from fleetrecover.language import _
from fleetrecover.runtime.base import MemberIdentity
from fleetrecover.runtime.container_facts import container_etcdctl_tls_files
from fleetrecover.shell.base import Action
from fleetrecover.shell.etcdctl import Etcdctl, Executor
from fleetrecover.shell.syntax import join
from fleetrecover.util.parsing import parse_or_raise_format_error


class ContainerDefinitions:
    """Implements `base.Definitions` for a `ContainerSpec`."""

    cli: str

    def config(self, definition: Definition) -> EtcdConfig:
        return EtcdConfig.from_spec(require_container_spec(definition))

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
        """Derive a container for a copy of the data, without a network or restart policy."""
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.ISOLATED.value}
        return rewrite.derive_isolated_container(
            require_container_spec(definition),
            name=name,
            data_host_path=data,
            wal_host_path=wal,
            labels=labels,
            force=force,
            extra=extra,
        )

    def ctl_of(self, definition: Definition, name: str) -> Etcdctl:
        """Return the etcdctl client for a container that is started from this definition under this name."""
        config = self.config(definition)
        return Etcdctl(
            cast(Executor, self),
            name,
            local_client_url(config),
            container_etcdctl_tls_files(require_container_spec(definition), config),
        )

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """Derive a container without --force-new-cluster, labelled with the run and role."""
        return rewrite.derive_normal_container(
            require_container_spec(definition), name=name, labels={RUN_LABEL: run, ROLE_LABEL: role.value}
        )

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Derive the container of a newly added member."""
        return rewrite.derive_joining_container(
            require_container_spec(definition), name=name, initial_cluster=initial_cluster, labels={}, restart="no"
        )

    def joins_itself(self, definition: Definition) -> str:
        """Return "", because a joiner can always be derived."""
        return ""

    def within(self, definition: Definition) -> str:
        """Return "", because this etcd is not embedded in a distribution."""
        return ""

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Derive another host's container from this one."""
        old = replace(rewrite.extract_member_identity(require_container_spec(definition)), hostname=hostname)
        who = to(old.name)
        new = Identity(name=who.name, addresses=(who.address,), hostname=who.hostname)
        made, replaced = rewrite.replace_member_identity(require_container_spec(definition), old, new)
        return replace(made, auto_remove=False), tuple(change.text for change in replaced)

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Return a no-op, for runtimes whose definition outlives a stopped etcd."""
        return Action.from_lines("preserve", t":")

    def autostarting(self, definition: Definition, policy: str) -> Definition:
        return replace(require_container_spec(definition), restart=policy)

    def on_host(self, definition: Definition, path: str) -> str | None:
        return container_to_host_path(require_container_spec(definition), path)

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """Parse the etcd container from the output of `docker inspect`."""
        documents = value if isinstance(value, list) else [value]
        if not all(isinstance(each, dict) for each in documents):
            raise FormatError(_("not the output of `docker inspect`"), source=source)
        if not documents:
            return None

        def parse_document() -> tuple[Definition, str]:
            document = next((each for each in documents if is_etcd_container(each)), documents[0])
            return parse_inspect(document), str((document.get("Config") or {}).get("Hostname") or "")

        return parse_or_raise_format_error(source, parse_document)

    def files(self, definition: Definition) -> tuple[str, ...]:
        return tuple(named.host for named in rewrite.list_required_host_paths(require_container_spec(definition)))

    def own_mount(self, definition: Definition, path: str) -> bool:
        """Return whether this directory is a mount's destination."""
        point = find_mount_for_path(require_container_spec(definition), path)
        return point is not None and point.destination == path

    def check_isolated(self, definition: Definition) -> None:
        """Raise Refused unless the container has no network and no restart policy."""
        rewrite.require_isolated_container(require_container_spec(definition))

    def check_isolation(self, definition: Definition) -> None:
        """Raise Refused if the container has --force-new-cluster and is not isolated."""
        rewrite.require_isolated_if_forced(require_container_spec(definition))

    def check_no_force(self, definition: Definition) -> None:
        """Raise Refused if the container has --force-new-cluster."""
        rewrite.refuse_force_new_cluster(require_container_spec(definition))

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        return list_spec_secrets(require_container_spec(definition))

    def masked(self, definition: Definition) -> Definition:
        return mask_spec_secrets(require_container_spec(definition))

    def shown(self, definition: Definition) -> str:
        """Return its `docker run` command, with secrets masked."""
        return join(
            build_docker_run_argv(mask_spec_secrets(require_container_spec(definition)), cli=self.cli, detach=True)
        )

    def pasted(self, definition: Definition) -> str:
        """Return its `docker run` command, with one option per line."""
        return format_docker_run(require_container_spec(definition), cli=self.cli)

    def created(self, definition: Definition) -> str | None:
        """Return its `docker create` command."""
        spec = require_container_spec(definition)
        lacks = f"# Left out: {' '.join(spec.unknown.split())}\n" if spec.unknown else ""
        return lacks + format_docker_run(spec, cli=self.cli, verb="create")

    def document(self, definition: Definition) -> Mapping[str, Any]:
        return container_spec_to_json(require_container_spec(definition))
