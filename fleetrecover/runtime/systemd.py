"""PURE: systemd behind the seam: an etcd that is a service of the host, without a container."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from fleetrecover._compat import keep_old_names
from fleetrecover.commands import programs, services
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.etcdctl import Etcdctl, settings
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.restore import (
    ON_HOST,
    Dependent,
    RestoredIdentity,
    RestoreTool,
    restore_into,
    restore_tool,
    trial_flags,
)
from fleetrecover.commands.schedule import Schedule, SchedulePaths, schedule_script, scheduler
from fleetrecover.commands.shell import join, quote
from fleetrecover.commands.units import SETTINGS
from fleetrecover.errors import Unsupported
from fleetrecover.etcd.config import EtcdConfig, client_endpoint
from fleetrecover.facts import Container, Definition, Role
from fleetrecover.model import Command, Result
from fleetrecover.runtime import systemd_facts
from fleetrecover.runtime.base import Defined, InstanceState, Listed, Read
from fleetrecover.runtime.one_cluster import of_one_cluster
from fleetrecover.runtime.systemd_definitions import ServiceDefinitions
from fleetrecover.systemd.rewrite import unit_spec
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.parsing import understood

FIRST = 218
"""The first systemd with `AssertPathExists`, by which a unit is kept from starting."""


@dataclass(frozen=True)
class ServiceManualCommands:
    """The command lines for a person."""

    @property
    def noun(self) -> str:
        """What a person calls one."""
        return "service"

    @property
    def engine(self) -> str:
        """What runs them."""
        return "systemd"

    def of_version(self, version: str) -> str:
        """One with another etcd."""
        return f"the programs of etcd {version}"

    def list(self) -> str:
        """See what is there."""
        return "systemctl list-units --all '*etcd*'"

    def stop(self, name: str) -> str:
        """Stop one gently."""
        return f"systemctl stop {name}"

    def start(self, name: str) -> str:
        """Start one."""
        return f"systemctl start {name}"

    def rename(self, name: str, to: str) -> str:
        """A service keeps its name; one that a run has set aside is only held."""
        return f"rm {SETTINGS}/{to}.service.d/{services.HELD} && systemctl daemon-reload"

    def remove(self, name: str) -> str:
        """Keep one from ever starting."""
        return f"systemctl disable --now {name}"

    def autostart(self, names: str) -> str:
        """Let it start by itself again."""
        return f"systemctl enable {names}"

    def no_autostart(self, name: str) -> str:
        """Keep one from starting by itself."""
        return f"systemctl disable {name}"

    def copy_out(self, name: str, path: str, to: str) -> str:
        """Copy a directory."""
        return f"cp -a {quote(path)} {quote(to)}"

    def when_mute(self, said: str, typed: Callable[[str], str]) -> str:
        """What to do where it does not answer."""
        if "theirs inside" in said:
            return (
                "put `etcd` and `etcdctl` of the version that they have inside into /usr/local/bin there (the same release's "
                "archive): by them it is asked, and a copy is booted; nothing starts them by itself"
            )
        if "etcdctl" in said:
            return (
                "put etcdctl beside etcd on that host (the package etcd-client, or the same release's archive): every question "
                "to an etcd goes through it"
            )
        if "not found" in said or "not been booted" in said:
            return (
                'no systemd runs there: say what runs its etcd, runtime = "docker" in the [[hosts]] table in hosts.toml'
            )
        look = typed("systemctl status")
        return f"see what `{look}` says: until systemd answers, its etcd can neither be stopped nor started"

    def logs(self, name: str) -> str:
        """What it last said."""
        return f"journalctl -u {name} -n 20"

    def etcdctl(self, instance: Container, words: str) -> str:
        """With the host's own."""
        return " ".join(("env", *settings(instance.endpoint, instance.tls), "etcdctl", words))

    def get_image(self, image: str) -> str:
        """Get its programs."""
        program, _, version = image.rpartition(":v")
        return f"install etcd {version} in {posixpath.dirname(program or image)}"

    def definition(self) -> str:
        """What `--like` takes."""
        return "what a run has recorded of one"


@dataclass(frozen=True)
class Systemd(ServiceDefinitions):
    """The host's own. A definition is a `UnitSpec`; an image is a program of the host with its version."""

    @property
    def name(self) -> str:
        """What it is called in the inventory."""
        return "systemd"

    @property
    def cli(self) -> str:
        """What a person types."""
        return "systemctl"

    @property
    def hand(self) -> ServiceManualCommands:
        """What a person would type."""
        return ServiceManualCommands()

    def cannot_fence(self, version: str) -> str:
        """Why a unit cannot be kept from starting."""
        found = re.match(r"\d+", version)
        if found and int(found[0]) < FIRST:
            return (
                f"systemd {version} knows no AssertPathExists= (from {FIRST} on), by which a unit is kept from starting"
            )
        return ""

    # --- looks ---

    def version(self) -> Probe[str]:
        """systemd's version."""
        return services.version()

    def listing(self, name: str) -> Probe[Listed]:
        """Services that may be an etcd, or are ours."""
        probe = services.listing(name)
        return Probe(
            probe.command,
            lambda result: Listed(tuple({"text": each} for each in probe.meaning(result)), name),
        )

    def _rows(self, listed: Listed) -> list[systemd_facts.ServiceRow]:
        rows = [understood("services", lambda text=row["text"]: systemd_facts.row_of(text)) for row in listed.rows]  # type: ignore[misc]
        return [row for row in rows if understood("services", lambda row=row: systemd_facts.is_etcd(row))]  # type: ignore[misc]

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Those that are an etcd, but for those of another cluster of the host (Kubespray's etcd-events)."""
        rows = self._rows(listed)
        wanted = next((row.get("name") for row in rows if row.get("alias")), listed.wanted)
        return of_one_cluster(tuple(systemd_facts.instance(row, read) for row in rows), wanted)

    def names(self, listed: Listed) -> tuple[str, ...]:
        """What all of them are called."""
        return tuple(row.get("name") for row in self._rows(listed))

    def defined(self, name: str, read: Read) -> Defined | None:
        """One by its name."""
        plain = name.removesuffix(".service")
        rows = self._rows(read(self.listing(plain)))
        found = next((row for row in rows if plain in (row.get("name"), row.get("alias"))), None)
        if found is None:
            return None
        one = systemd_facts.instance(found, read)
        if one.spec is None or one.config is None:
            raise Unsupported(f"{plain}: {one.spec_problem}")
        return Defined(one.name, one.state, one.spec)

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """There are none."""
        return ()

    def state(self, name: str) -> Probe[InstanceState | None]:
        """One as it is now."""
        probe = services.state(name)

        def parse(result: Result) -> InstanceState | None:
            found = probe.meaning(result)
            return None if found is None else InstanceState(found[0], found[1], found[2] or None)

        return Probe(probe.command, parse)

    def logs(self, name: str, lines: int) -> Probe[str]:
        """Its last lines in the journal."""
        return services.logs(name, lines)

    def has_image(self, reference: str) -> Probe[str | None]:
        """The reference itself, where that program is there in that version."""
        return programs.has(reference)

    def neighbours(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        """Those of them that are services of the host."""
        return services.neighbours(names)

    def restored_by_hand(self, definition: Definition | None, database: str) -> str:
        """k3s and RKE2 restore by themselves, what has its checksum (`pkg/etcd/etcd.go`, `Restore`)."""
        own = self.within(definition) if definition is not None else ""
        if not own:
            return ""
        path = quote(database)
        return (
            f"`cp {path} /root/etcd.db && openssl dgst -sha256 -binary {path} >> /root/etcd.db` there, as root, gives a copy its "
            f"checksum, and `{own} server --cluster-reset --cluster-reset-restore-path=/root/etcd.db` restores it"
        )

    def restore_tool(self, image: str) -> Probe[RestoreTool]:
        """The host's own."""
        return restore_tool(ON_HOST, image)

    def scheduler(self) -> Probe[str]:
        """What can run a schedule on the node."""
        return scheduler(ON_HOST)

    # --- how an etcd is asked ---

    def exec(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> tuple[str, ...]:
        """With the host's programs; an empty variable is left out, since etcdctl heeds it."""
        if name == "…":  # in a plan, for the eye: no instance is called so
            return tuple(words)
        given = (f"{key}={value}" for key, value in environment if value)
        return ("sh", "-c", services.INSIDE, name, *given, *words)

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> str:
        """The same as a script."""
        return join(self.exec(name, environment, words))

    def ctl(self, instance: Container) -> Etcdctl:
        """How its etcd is asked."""
        return Etcdctl(self, instance.id, instance.endpoint, instance.tls)

    def ctl_of(self, definition: Definition, name: str) -> Etcdctl:
        """How the etcd is asked that is started from that definition."""
        spec = unit_spec(definition)
        config = EtcdConfig.of(spec)
        return Etcdctl(self, name, client_endpoint(config), systemd_facts.tls_files(spec, config))

    # --- changes ---

    def quiet(self, data: str, wal: str) -> list[str]:
        """Lines that exit with STILL_RUNNING where a process has a file open there."""
        return services.quiet(data, wal)

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Write down what they were."""
        return services.record(paths, ids, data)

    def fence(self, identity: str, name: str, keep_as: str, *, paused: bool = False) -> Action:
        """Hold its unit by a drop-in, and stop it."""
        return services.fence(identity, name, keep_as)

    def launch(self, definition: Definition, name: str) -> Action:
        """Lend it the unit of that name, or one of its own where it is in quarantine."""
        spec = replace(unit_spec(definition), name=name)
        files, shown = systemd_facts.files_for(spec), self.shown(spec)
        return services.launch(name, files=files, alone=spec.isolated, unit=systemd_facts.unit_text(spec), shown=shown)

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Nothing: a unit is there when it has been stopped."""
        return Action.of("preserve", [":"])

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        """Give the node's own unit back, and start it: that it starts at boot was never taken from it."""
        return services.start_own(identity, name, data=data)

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """The same, started if it ran; where it is never to start by itself its unit stays held, unless it would not anyway."""
        return services.start_own(identity, name, start=start, held=policy in ("no", ""))

    def start(self, name: str) -> Action:
        """Start one that stands stopped."""
        return services.by_name("start", name)

    def restart(self, name: str) -> Action:
        """Stop one gently and start it again."""
        return services.by_name("restart", name)

    def stop(self, name: str) -> Action:
        """Stop one gently."""
        return services.by_name("stop", name)

    def remove(self, name: str, run: str) -> Action:
        """Stop and remove one that this run has made."""
        return services.remove(name, run)

    def remove_kept(self, identity: str, name: str) -> Action:
        """Forget one that was set aside."""
        return services.remove_kept(identity, name)

    def remove_trials(self, keep_root: str) -> Action:
        """Remove whatever trials have left."""
        return services.remove_trials(keep_root)

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Call one by its own name again."""
        return services.rename(identity, was, name)

    def autostart(self, name: str, policy: str) -> Action:
        """Let one start at boot, or not."""
        return services.autostart(name, policy)

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """A unit that runs containers is docker's affair."""
        raise Unsupported(f"{unit} starts a container, and the inventory says that etcd is a service there")

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        """The same."""
        raise Unsupported(f"{unit} starts a container, and the inventory says that etcd is a service there")

    def save_image(self, reference: str) -> Command:
        """etcd's programs as an archive."""
        return programs.save(reference)

    def load_image(self, reference: str, image_id: str) -> Action:
        """Unpack them where they lay."""
        return programs.load(reference)

    def stop_neighbours(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Stop them, noting which of them ran."""
        return services.stop_neighbours(paths, names)

    def start_neighbours(self, names: Sequence[str]) -> Action:
        """Start them, in that order."""
        return services.start_neighbours(names)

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
        """Restore the run's snapshot with the host's own program."""
        return restore_into(ON_HOST, image, tool, paths, part, identity, size=size, bump=bump, owner=owner)

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Boot what was restored for a trial, with a loopback alone."""
        program = re.sub(r":v[0-9.]+$", "", image)
        argv = (program, *trial_flags(paths.at("trial")))
        env = tuple(sorted((key, value) for key, _, value in (entry.partition("=") for entry in environment)))
        spec = UnitSpec(name, argv, env, isolated=True, run=paths.run, role=Role.QUARANTINE.value)
        return self.launch(spec, name)

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Its data are always on the host's own filesystem."""
        raise Unsupported(f"{inside} is not on the host, where its service has its data")

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str:
        """The script of a schedule."""
        return schedule_script(ON_HOST, ctl, name, inside, on_host, paths, wanted)


keep_old_names(__name__)
