"""The runtime for etcd as a systemd service, without a container. `base` documents the contract of each method."""

import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial

from fleetrecover.errors import Unsupported
from fleetrecover.etcd.config import EtcdConfig, local_client_url
from fleetrecover.facts import Container, Definition, Role
from fleetrecover.language import _, format_text
from fleetrecover.limits import STOP_GRACE
from fleetrecover.model import Command, Result, Script
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.base import Defined, InstanceState, Listed, Read
from fleetrecover.runtime.one_cluster import drop_other_clusters_instances
from fleetrecover.runtime.systemd_definitions import ServiceDefinitions
from fleetrecover.shell import programs, services
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.etcdctl import Etcdctl, format_etcdctl_variables
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import (
    ON_HOST,
    Dependent,
    RestoredIdentity,
    RestoreTool,
    detect_restore_tool,
    restore_snapshot_into,
    trial_etcd_flags,
)
from fleetrecover.shell.schedule import Schedule, SchedulePaths, build_schedule_script, detect_scheduler
from fleetrecover.shell.syntax import join, quote
from fleetrecover.shell.units import SETTINGS
from fleetrecover.systemd.rewrite import require_unit_spec
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.parsing import parse_or_raise_format_error

FIRST = 218
"""The first systemd version with `AssertPathExists`, which is used to keep a unit from starting."""


@dataclass(frozen=True)
class ServiceManualCommands:
    """The systemd commands to suggest to the operator."""

    @property
    def noun(self) -> str:
        """The word for an instance."""
        return _("service")

    @property
    def engine(self) -> str:
        """The word for the runtime."""
        return "systemd"

    def of_version(self, version: str) -> str:
        """Describe the binaries of this version of etcd."""
        return _("the binaries of etcd {version}", version=version)

    def list(self) -> str:
        """Return the command that lists the etcd units."""
        return "systemctl list-units --all '*etcd*'"

    def stop(self, name: str) -> str:
        """Return the command that stops a service. RKE2's etcd outlives its service, and may hang."""
        stop = join(("systemctl", "stop", name))
        if name.startswith("rke2"):
            return f"{stop} && (pkill -KILL -f '^[^ ]*etcd --config-file=.*/server/db/etcd/' || true)"
        return stop

    def start(self, name: str) -> str:
        return join(("systemctl", "start", name))

    def rename(self, name: str, to: str) -> str:
        """Return the command that unblocks a service. A service is never renamed, only blocked by a drop-in."""
        return join(("rm", f"{SETTINGS}/{to}.service.d/{services.HELD}")) + " && systemctl daemon-reload"

    def remove(self, name: str) -> str:
        """Return the command that stops and disables a service."""
        return join(("systemctl", "disable", "--now", name))

    def autostart(self, names: str) -> str:
        return join(("systemctl", "enable", names))

    def no_autostart(self, name: str) -> str:
        return join(("systemctl", "disable", name))

    def copy_out(self, name: str, path: str, to: str) -> str:
        return f"cp -a {quote(path)} {quote(to)}"

    def when_mute(self, error_output: str, typed: Callable[[str], str]) -> str:
        """Return advice for a host on which systemd cannot be used."""
        if "not found" in error_output or "not been booted" in error_output:
            return _(
                'systemd is not running there: set the runtime of its etcd, such as runtime = "docker", in its '
                "[[hosts]] table in hosts.toml"
            )
        status_command = typed("systemctl status")
        return _(
            "check `{command}`. Until systemd responds, etcd cannot be stopped or started there", command=status_command
        )

    def logs(self, name: str) -> str:
        """Return the command that shows a service's last log lines."""
        return join(("journalctl", "-u", name, "-n", "20"))

    def etcdctl(self, instance: Container, words: str) -> str:
        home = posixpath.dirname(instance.image)
        beside = [f'PATH="$PATH":{quote(home)}'] if home not in ("", "/usr/bin", "/usr/local/bin") else []
        return " ".join(("env", *beside, *format_etcdctl_variables(instance.endpoint, instance.tls), "etcdctl", words))

    def get_image(self, image: str) -> str:
        """Return the instruction to install etcd's binaries."""
        program, __, version = image.rpartition(":v")
        return _(
            "install etcd {version} in {directory}", version=version, directory=posixpath.dirname(program or image)
        )

    def definition(self) -> str:
        """Describe the input that `--like` takes."""
        return _("a definition saved by an earlier run")


@dataclass(frozen=True)
class Systemd(ServiceDefinitions):
    """The systemd runtime. A definition is a `UnitSpec`, and an image is a binary's path with its version."""

    has_login: bool = False
    _: KW_ONLY
    stretch: float = 1.0  # for etcdctl's timeouts
    # Seconds until an instance that is fenced or removed is killed.
    grace: int = STOP_GRACE

    @property
    def name(self) -> str:
        """The runtime's name in the inventory."""
        return "systemd"

    @property
    def cli(self) -> str:
        """The runtime's command-line tool."""
        return "systemctl"

    @property
    def manual_commands(self) -> ServiceManualCommands:
        return ServiceManualCommands()

    def cannot_fence(self, version: str) -> str:
        """Return why this version of systemd cannot keep a unit from starting; empty if it can."""
        found = re.match(r"\d+", version)
        if found and int(found[0]) < FIRST:
            return _(
                "systemd {version} lacks AssertPathExists= (added in {first}), which is needed to block a unit",
                version=version,
                first=FIRST,
            )
        return ""

    # --- probes ---

    def version(self) -> Probe[str]:
        return services.read_systemd_version()

    def listing(self, name: str) -> Probe[Listed]:
        """List the services that may be an etcd or belong to a run."""
        probe = services.list_etcd_services(name)
        return Probe(
            probe.command,
            lambda result: Listed(tuple({"text": each} for each in probe.meaning(result)), name),
        )

    def _parse_etcd_rows(self, listed: Listed) -> list[systemd_facts.ServiceRow]:
        rows = [
            parse_or_raise_format_error("services", partial(systemd_facts.parse_service_row, row["text"]))
            for row in listed.rows
        ]
        return [
            row for row in rows if parse_or_raise_format_error("services", partial(systemd_facts.is_etcd_service, row))
        ]

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Return the etcd services, except those of another cluster on the host, such as Kubespray's etcd-events."""
        rows = self._parse_etcd_rows(listed)
        wanted = next((row.get("name") for row in rows if row.get("alias")), listed.wanted)
        return drop_other_clusters_instances(
            tuple(systemd_facts.read_service_instance(row, read) for row in rows), wanted
        )

    def names(self, listed: Listed) -> tuple[str, ...]:
        return tuple(row.get("name") for row in self._parse_etcd_rows(listed))

    def defined(self, name: str, read: Read) -> Defined | None:
        plain = name.removesuffix(".service")
        rows = self._parse_etcd_rows(read(self.listing(plain)))
        found = next((row for row in rows if plain in (row.get("name"), row.get("alias"))), None)
        if found is None:
            return None
        one = systemd_facts.read_service_instance(found, read)
        if one.spec is None or one.config is None:
            raise Unsupported(format_text("{}: {}", plain, one.spec_problem))
        return Defined(one.name, one.state, one.spec)

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """Return nothing: services have no helper containers."""
        return ()

    def state(self, name: str) -> Probe[InstanceState | None]:
        probe = services.read_service_state(name)

        def parse(result: Result) -> InstanceState | None:
            found = probe.meaning(result)
            return None if found is None else InstanceState(found[0], found[1], found[2] or None, found[3])

        return Probe(probe.command, parse)

    def logs(self, name: str, lines: int) -> Probe[str]:
        """Probe a service's last lines in systemd's journal."""
        return services.read_service_logs(name, lines)

    def has_image(self, reference: str) -> Probe[str | None]:
        """Probe for the binary in that version. The value is `reference` if it is installed."""
        return programs.probe_etcd_binary(reference)

    def etcd_images(self) -> None:
        """Return None, because no command is printed that changes a service's binary."""

    def created_from(self, definition: Definition, image: str) -> None:
        """Return None, because a service has no image."""

    def missing_networks(self, definition: Definition) -> None:
        """Return None, because etcd uses the host's network."""

    def dependents(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        """Probe the state of the named dependents that are services on the host."""
        return services.read_dependent_services(names)

    def restore_tool(self, image: str) -> Probe[RestoreTool]:
        return detect_restore_tool(ON_HOST, image)

    def scheduler(self) -> Probe[str]:
        return detect_scheduler()

    # --- etcdctl ---

    def exec(
        self, name: str, environment: Sequence[tuple[str, str | None]], words: Sequence[str], *, stdin: bool = False
    ) -> tuple[str, ...]:
        """Return the arguments that run a host binary. Empty variables are omitted, because etcdctl would apply them."""
        if name == "…":  # the placeholder in a displayed plan; no instance has this name
            return tuple(words)
        given = (f"{key}={value}" for key, value in environment if value)
        embedded = "/server/tls/etcd/" in (dict(environment).get("ETCDCTL_CACERT") or "")
        return ("sh", "-c", services.IN_SERVER if embedded else services.INSIDE, name, *given, *words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        """Return `exec` as a script."""
        return join(self.exec(name, environment, words))

    def etcdctl(self, instance: Container) -> Etcdctl:
        return Etcdctl(self, instance.id, instance.endpoint, instance.tls)

    def ctl_of(self, definition: Definition, name: str) -> Etcdctl:
        """Return the etcdctl client for a service that is started from this definition."""
        spec = require_unit_spec(definition)
        config = EtcdConfig.from_spec(spec)
        return Etcdctl(self, name, local_client_url(config), systemd_facts.service_etcdctl_tls_files(spec, config))

    # --- actions ---

    def in_use_guard(self, data: str, wal: str) -> list[Script]:
        """Return script lines that exit with STILL_RUNNING if a process has a file open there."""
        return services.refuse_open_data_files(data, wal)

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Record the services' definitions and state."""
        return services.record_services(paths, ids, data)

    def fence(self, identity: str, name: str, backup_name: str, *, paused: bool = False) -> Action:
        """Block the unit with a drop-in, and stop it."""
        return services.fence_service(identity, backup_name, grace=self.grace)

    def launch(self, definition: Definition, name: str) -> Action:
        """Start the definition through a drop-in on the unit of that name, or in a unit of its own if it is isolated."""
        spec = replace(require_unit_spec(definition), name=name)
        files, shown = systemd_facts.build_instance_record_files(spec), self.shown(spec)
        return services.launch_service(
            name, files=files, isolated=spec.isolated, unit=systemd_facts.render_unit_file(spec), shown=shown
        )

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Return a no-op, because a unit still exists after it is stopped."""
        return Action.from_lines("preserve", t":")

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        """Unblock and start the node's own unit. Fencing never disabled it, so it need not be enabled."""
        return services.restore_and_start_service(identity, name, data=data)

    def offer(self, identity: str, name: str, timeout: int) -> Action | None:
        """Return None, because systemd starts a unit at once."""
        return None

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """Restore the unit, and start it if it was running. If it must not autostart but would, it stays blocked."""
        return services.restore_and_start_service(identity, name, start=start, block_autostart=policy in ("no", ""))

    def start(self, name: str) -> Action:
        return services.control_service("start", name)

    def restart(self, name: str) -> Action:
        """Stop a service gracefully and start it again."""
        return services.control_service("restart", name)

    def stop(self, name: str) -> Action:
        return services.control_service("stop", name)

    def remove(self, name: str, run: str) -> Action:
        """Stop and remove an instance that this run created."""
        return services.remove_run_service(name, run, grace=self.grace)

    def remove_kept(self, identity: str, name: str) -> Action:
        """Delete the record of a backup instance."""
        return services.remove_backup_service(identity, name)

    def remove_trials(self, backup_root: str) -> Action:
        return services.remove_trials(backup_root)

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Restore an instance's name."""
        return services.restore_service_name(identity, was, name)

    def autostart(self, name: str, policy: str) -> Action:
        """Set whether an instance starts at boot."""
        return services.set_service_autostart(name, policy)

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """Raise Unsupported: a unit that runs containers belongs to the container runtime."""
        raise Unsupported(
            _("{unit} starts a container, and the inventory says that etcd is a service there", unit=unit)
        )

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        """Raise Unsupported, as in `stop_unit`."""
        raise Unsupported(
            _("{unit} starts a container, and the inventory says that etcd is a service there", unit=unit)
        )

    def save_image(self, reference: str) -> Command:
        """Write etcd's binaries to standard output as an archive."""
        return programs.export_etcd_binaries(reference)

    def load_image(self, reference: str, image_id: str) -> Action:
        """Unpack etcd's binaries to the paths that they had on the source host."""
        return programs.import_etcd_binaries(reference)

    def stop_dependents(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Stop the dependent services, and record which were running."""
        return services.stop_dependent_services(paths, names)

    def start_dependents(self, names: Sequence[str]) -> Action:
        """Start the dependent services in the given order."""
        return services.start_dependent_services(names)

    def restore_into(
        self,
        image: str,
        tool: RestoreTool,
        paths: RunPaths,
        part: str,
        identity: RestoredIdentity,
        *,
        size: int,
        bump: int,
        owner: str,
    ) -> Action:
        """Restore the run's snapshot with the host's binary."""
        return restore_snapshot_into(ON_HOST, image, tool, paths, part, identity, size=size, bump=bump, owner=owner)

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Boot the restored trial data with only a loopback interface."""
        program = re.sub(r":v[0-9.]+$", "", image)
        argv = (program, *trial_etcd_flags(paths.path_of("trial"), environment))
        env = tuple(sorted((key, value) for key, _, value in (entry.partition("=") for entry in environment)))
        spec = UnitSpec(name, argv, env, isolated=True, run=paths.run, role=Role.ISOLATED.value)
        return self.launch(spec, name)

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Raise Unsupported: a service's data is always on the host's filesystem."""
        raise Unsupported(_("{path}, the service's data directory, is not on the host", path=inside))

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str:
        return build_schedule_script(
            cli=ON_HOST, ctl=ctl, container=name, inside=inside, on_host=on_host, paths=paths, schedule=wanted
        )
