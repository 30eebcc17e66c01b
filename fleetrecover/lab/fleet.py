"""`Lab`: build, inspect and remove a lab."""

import contextlib
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from fleetrecover.errors import InputError, Refused
from fleetrecover.lab import control_plane, files, host, image, kinds, layout, packages, pki, rke, system, worker
from fleetrecover.lab.breakable import Breakable
from fleetrecover.lab.client import Client
from fleetrecover.lab.host import HostIdentity
from fleetrecover.lab.hosts import Progress, discard_progress, lock_path
from fleetrecover.lab.kinds import KINDS, host_kind_of
from fleetrecover.lab.layout import HostSpec, LabState
from fleetrecover.lab.lock import hold_lock
from fleetrecover.lab.system import run_program
from fleetrecover.language import _


@dataclass(frozen=True)
class HostStatus:
    """One row of `lab status`. `answers` says whether the runtime responds, and `etcd` is the state that it reports."""

    name: str
    hostname: str
    address: str
    pid: int | None
    cable: str
    runtime: str
    answers: bool
    etcd: str
    healthy: bool

    @property
    def dockerd(self) -> bool:
        """Whether the host runs Docker and its daemon responds."""
        return self.runtime in layout.DOCKER and self.answers


@dataclass(frozen=True)
class LabStatus:
    """`lab status`: what was asked for, and every host as it is now."""

    name: str
    directory: str
    inventory: str
    version: str
    complete: bool
    hosts: tuple[HostStatus, ...]


class Lab(Breakable):
    """A set of hosts on this machine. Create one with `Lab.up`, and open an existing one with `Lab.load`."""

    # --- up and down ---

    @classmethod
    def up(
        cls,
        name: str = "lab",
        nodes: int = 3,
        etcd: str = packages.DEFAULT_VERSION,
        directory: Path | None = None,
        progress: Progress = discard_progress,
        *,
        kubernetes: bool = False,
        internal: bool = False,
        election: int = layout.RKE_ELECTION,
        runtime: str = "docker",
        kubernetes_version: str = "",
        always_learners: bool = False,
    ) -> Lab:
        """Build the hosts and a healthy cluster on them. What an earlier, unfinished `up` left is cleared first.

        `internal`: etcd listens on the host's address alone, as RKE does on hosts with an internal address. `election`:
        etcd's election timeout in milliseconds. `runtime`: what runs etcd, one word for all hosts, or one for each with commas
        between (`lab/kinds.py`). `kubernetes_version` runs a real control plane on the first host; `kubernetes` runs mocks.
        """
        chosen = kinds.parse_host_runtimes(runtime, nodes)
        system.require_tools()
        base = layout.base_directory(directory)
        path = base / layout.validate_lab_name(name)
        with hold_lock(lock_path(path)):
            _refuse_if_alive(path, name)
            for kind in dict.fromkeys(chosen):
                KINDS[kind].fetch(etcd, progress)  # first, so that an unavailable version changes nothing
            if kubernetes_version:
                control_plane.fetch_control_plane(kubernetes_version, chosen, progress)
            remove_lab(path)
            tag = layout.hash_lab_directory(path)
            subnet = layout.choose_subnet(tag, _list_used_networks(base))
            hosts = layout.build_host_specs(subnet, nodes, chosen)
            mocks = kubernetes and not kubernetes_version
            state = LabState(
                name=name,
                directory=str(path),
                subnet=subnet,
                etcd=etcd,
                kubernetes=mocks,
                internal=internal,
                complete=False,
                election=election,
                hosts=hosts,
                kubernetes_version=kubernetes_version,
                always_learners=always_learners,
            )
            lab = cls(state, progress)
            try:
                lab._build_hosts_and_cluster()
            except BaseException:
                remove_lab(path)
                raise
        return lab

    @classmethod
    def load(cls, name: str = "lab", directory: Path | None = None, progress: Progress = discard_progress) -> Lab:
        """The lab that `up` made, found by its name; InputError when there is none."""
        path = layout.base_directory(directory) / layout.validate_lab_name(name)
        try:
            text = (path / "lab.json").read_text()
        except FileNotFoundError as error:
            raise InputError(
                _("there is no lab {name!r} in {parent}", name=name, parent=path.parent),
                hint=f"fleetrecover lab up --name {name}",
            ) from error
        return cls(layout.parse_lab_state(text), progress)

    @classmethod
    def names(cls, directory: Path | None = None) -> list[str]:
        """List the labs in the directory, including unfinished ones."""
        base = layout.base_directory(directory)
        if not base.is_dir():
            return []
        return sorted(entry.name for entry in base.iterdir() if entry.is_dir())

    @classmethod
    def clear(cls, name: str, directory: Path | None = None) -> None:
        """`down` by name, for a lab that may be half made or half gone."""
        path = layout.base_directory(directory) / layout.validate_lab_name(name)
        lock = lock_path(path)
        with hold_lock(lock):
            remove_lab(path)
            lock.unlink(missing_ok=True)

    def down(self) -> None:
        """Remove everything that belongs to the lab."""
        self.clear(self.name, self.directory.parent)

    def _build_hosts_and_cluster(self) -> None:
        state = self._state
        state.path.mkdir(parents=True)
        state.path.chmod(0o700)
        self._save_state()
        self._progress(
            _(
                "building lab {state}: {count} hosts on {subnet}, etcd {etcd}",
                state=state.name,
                count=len(state.hosts),
                subnet=state.subnet,
                etcd=state.etcd,
            )
        )
        identities = self._create_keys_and_inventory()
        host.ensure_bridge(state)
        self._run_on_hosts(lambda spec: self._make_host(spec, identities[spec.name]))
        self._progress(_("hosts are up; starting etcd"))
        self._fetch_images()
        self._run_on_hosts(self._start_etcd)
        self.wait_healthy()
        self._start_kubernetes()
        self.flush()
        self._state = replace(state, complete=True)
        self._save_state()
        self._progress(_("lab {state} is up: {inventory}", state=state.name, inventory=self.inventory))

    def _save_state(self) -> None:
        target = self._state.path / "lab.json"
        partial = target.with_suffix(".new")
        partial.write_text(self._state.dumps())
        partial.replace(target)

    def _create_keys_and_inventory(self) -> dict[str, HostIdentity]:
        """All keys and certificates of the lab; the private ones stay in its directory, which only root can read."""
        state, path = self._state, self._state.path
        has_rke = any(spec.runtime in layout.DOCKER for spec in state.hosts)
        authority = pki.Authority(use_rsa=has_rke)
        pairs = {spec.certificate: _issue_etcd_pair(authority, spec, state.hosts) for spec in state.hosts}
        if has_rke:
            pairs[rke.NODE_CERTIFICATE] = authority.issue("system:node", [], [], "system:nodes", use_rsa=True)
        certificates = {"kube-ca.pem": authority.certificate}
        for name, pair in pairs.items():
            certificates[f"{name}.pem"] = pair.certificate
            certificates[f"{name}-key.pem"] = pair.key
        folder = path / "pki"
        folder.mkdir()
        for name, body in certificates.items():
            host.write_private_file(folder / name, body)
        # With authentication enabled, etcd's HTTP gateway refuses a certificate that has a common name.
        for name, common_name in (("client", "kube-apiserver"), ("anonymous", "")):
            pair = authority.issue(common_name, [], [], organization="" if common_name else "lab")
            host.write_private_file(folder / f"{name}.pem", pair.certificate)
            host.write_private_file(folder / f"{name}-key.pem", pair.key)
        login = pki.generate_ssh_key()
        host_keys = {spec.name: pki.generate_ssh_key() for spec in state.hosts}
        host.write_private_file(path / "id_ed25519", login.private)
        (path / "id_ed25519.pub").write_text(f"{login.public} lab\n")
        known = "".join(f"{spec.address} {host_keys[spec.name].public}\n" for spec in state.hosts)
        host.write_private_file(path / "known_hosts", known.encode())
        text = files.render_lab_inventory(state, path / "id_ed25519", path / "known_hosts")
        host.write_private_file(self.inventory, text.encode())
        return {
            spec.name: HostIdentity(host_keys[spec.name].private, login.public, certificates) for spec in state.hosts
        }

    def _make_host(self, spec: HostSpec, identity: HostIdentity) -> None:
        host.make_disk(self._state.host_directory(spec))
        host.write_host_files(self._state, spec, identity)
        host.boot_host(self._state, spec)

    def status(self) -> LabStatus:
        """Query the current state of the lab."""
        client = self.client()
        rows = self._run_on_hosts(lambda spec: self._query_host_status(spec, client))
        state = self._state
        return LabStatus(state.name, state.directory, str(self.inventory), state.etcd, state.complete, tuple(rows))

    def _query_host_status(self, spec: HostSpec, client: Client) -> HostStatus:
        now = host.probe_lab_host(self._state, spec)
        cable = "cut" if (now.directory / "cut").exists() else _("plugged in")
        kind = host_kind_of(spec)
        answers = now.pid is not None and kind.answers(now.pid)
        etcd = _("power is off") if now.pid is None else _("{runtime} is not responding", runtime=spec.runtime)
        etcd = kind.state(self, spec.name) if answers else etcd
        healthy = etcd == "running" and client.healthy(spec.name)
        return HostStatus(
            name=spec.name,
            hostname=spec.hostname,
            address=spec.address,
            pid=now.pid,
            cable=cable,
            runtime=spec.runtime,
            answers=answers,
            etcd=etcd,
            healthy=healthy,
        )

    # --- starting over ---

    def reset_etcd(self, version: str | None = None) -> None:
        """Repair every host and start a fresh cluster with no data; much faster than a new lab."""
        with self._hold_lock():
            wanted = replace(self._state, etcd=version or self._state.etcd)
            kinds.fetch_etcd_for_hosts(wanted, self._progress)
            self._state = wanted
            self._save_state()
            host.ensure_bridge(self._state)
            certificates = self._read_saved_certificates()
            self._fetch_images()
            self._run_on_hosts(lambda spec: self._reset_host(spec, certificates))
            self._run_on_hosts(self._start_etcd)
            self.wait_healthy()
            self._start_kubernetes()
            self.flush()

    def upgrade_etcd(self, name: str, version: str, *, start: bool = True) -> None:
        """Recreate the host's etcd in another version on its existing data, as one step of a rolling upgrade."""
        with self._hold_lock():
            kind, spec = host_kind_of(self._find_host_spec(name)), self._find_host_spec(name)
            kind.stop(self, spec)
            kind.make(self, spec, version, start=start)

    def _reset_host(self, spec: HostSpec, certificates: dict[str, bytes]) -> None:
        """In a thread of its own, so nothing here may take the lock, which the calling thread holds."""
        self._set_link_state(spec, "up")
        host.boot_host(self._state, spec)
        now = self.host(spec.name)
        host.unfill_disk(now)
        if not host.answers_with_ssh_banner(spec.address):
            self.shell(spec.name, host.SSHD_START)
        host_kind_of(spec).revive(self, spec)
        host_kind_of(spec).clear(self, spec)
        host.delete_etcd_state(now)
        host.write_certificates(now.directory, certificates)

    def _read_saved_certificates(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in (self.directory / "pki").glob("kube-*.pem")}

    def _fetch_images(self) -> None:
        kinds.fetch_etcd_for_hosts(self._state, self._progress)
        image.build_busybox_image()

    def _start_kubernetes(self) -> None:
        if self._state.kubernetes_version:
            self._progress(
                _(
                    "starting Kubernetes {kubernetes_version} on {hosts}",
                    kubernetes_version=self._state.kubernetes_version,
                    hosts=self._state.hosts[0].name,
                )
            )
            control_plane.start_control_plane(self)

    def _start_etcd(self, spec: HostSpec) -> None:
        host_kind_of(spec).make(self, spec, self._state.etcd)
        if spec.runtime not in layout.DOCKER:
            return
        self.import_image(
            spec.name, rke.TOOLS, image.build_busybox_image(), (*image.BUSYBOX_CHANGES, *rke.TOOLS_CHANGES)
        )
        self.shell(spec.name, shlex.join(rke.build_snapshot_container_argv(spec)))
        if spec.runtime == "docker":
            worker.make_worker(self, spec)
        if self._state.kubernetes:
            self.import_image(spec.name, rke.HYPERKUBE, image.build_busybox_image(), image.BUSYBOX_CHANGES)
            for name in rke.KUBERNETES:
                self.shell(spec.name, shlex.join(rke.build_mock_component_argv(name)))


def _issue_etcd_pair(authority: pki.Authority, spec: HostSpec, hosts: Sequence[HostSpec]) -> pki.Pair:
    """RKE's certificates all have one name and list every etcd host. Other installers name only the host itself."""
    if spec.runtime not in layout.DOCKER:
        return authority.issue(spec.certificate, [spec.address, "127.0.0.1"], [spec.hostname, "localhost"])
    addresses = [*(each.address for each in hosts), "127.0.0.1"]
    names = [*(each.hostname for each in hosts), "localhost"]
    return authority.issue(rke.ETCD_COMMON_NAME, addresses, names, use_rsa=True)


def remove_lab(path: Path) -> None:
    """Remove whatever there is of the lab in `path`: finished, half made or half gone, with or without a state."""
    tag = layout.hash_lab_directory(path)
    mark = f"{layout.MARK}={path}/"
    # A process that was starting during one scan only appears in the next.
    while found := system.find_processes_by_env(mark):
        system.kill_and_wait(found)
    for link in system.list_links_with_prefix(f"frv-{tag}-"):
        system.delete_link(link)
    host.remove_bridge(f"frb-{tag}")
    system.unmount_below(path)
    system.wait_for_loop_detach(path)
    system.remove_cgroups(f"{layout.CGROUP}/{path.name}-{tag}")
    system.remove_empty_cgroups(layout.CGROUP)
    if path.is_dir():
        shutil.rmtree(path)


def _refuse_if_alive(path: Path, name: str) -> None:
    """Refuse to replace a complete lab with a running host, which may be in use. Anything else is a leftover."""
    try:
        state = layout.parse_lab_state((path / "lab.json").read_text())
    except FileNotFoundError, InputError:
        return
    if state.complete and any(host.probe_lab_host(state, spec).is_running for spec in state.hosts):
        raise Refused(_("lab {name!r} is already running", name=name), hint=f"fleetrecover lab down --name {name}")


def _list_used_networks(base: Path) -> list[str]:
    """Networks that must not be used: this machine's routes and the other labs' subnets."""
    taken = layout.parse_route_networks(run_program(["ip", "-json", "route", "show", "table", "all"]).stdout.decode())
    for file in base.glob("*/lab.json"):
        with contextlib.suppress(OSError, InputError):
            taken.append(layout.parse_lab_state(file.read_text()).subnet)
    return taken
