"""A host of the lab whose etcd is a service: Kubespray's unit, under the machine's own systemd."""

from collections.abc import Sequence
from pathlib import Path

from fleetrecover.lab import kubespray, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import HostSpec, LabState
from fleetrecover.lab.packages import Progress, fetch_etcd_programs


class SystemdHost:
    """The machine's own systemd as the host's first process, and Kubespray's unit."""

    tools = ("systemctl",)
    unit = "etcd"

    @property
    def root(self) -> Path:
        """This machine's root directory."""
        return Path("/")

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Become systemd."""
        return systemd.build_init_script(state, spec)

    def answers(self, pid: int) -> bool:
        """Whether it has started what is enabled."""
        return systemd.has_finished_booting(pid)

    def log(self, directory: Path) -> Path:
        """Return the boot log, which has systemd's output."""
        return directory / "boot.log"

    def revive(self, lab: HostAccess, spec: HostSpec) -> None:
        """A host's first process cannot be stopped alone."""

    def fetch(self, version: str, progress: Progress) -> None:
        """Unpack its programs."""
        fetch_etcd_programs(version, progress)

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Write its unit with all that belongs to it, and enable that."""
        for program in kubespray.fetch_etcd_binaries(version):
            lab.write(spec.name, f"{kubespray.BINARIES}/{program.name}", program.read_bytes(), "755")
        state = lab.state
        for path, text in kubespray.render_service_files(spec, state.hosts, version, election=state.election).items():
            lab.write(spec.name, path, text.encode())
        lab.shell(spec.name, kubespray.build_certificate_script(spec))
        lab.shell(spec.name, "systemctl daemon-reload; systemctl enable etcd.service")
        if start:
            # it is up when it has joined the others, which are only being started
            lab.shell(spec.name, "systemctl start --no-block etcd.service")

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Stop the unit, then remove it."""
        lab.shell(spec.name, "systemctl stop etcd.service")
        self.remove(lab, spec)

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """Kill and remove the unit."""
        lab.shell(
            spec.name,
            f"systemctl kill --signal=KILL {self.unit}.service 2>/dev/null; systemctl disable --now {self.unit}.service;"
            f" rm -rf {systemd.SETTINGS}/{self.unit}.service*; systemctl daemon-reload; systemctl reset-failed || true",
        )

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove every etcd and fleetrecover unit."""
        lab.shell(spec.name, systemd.CLEAR)

    def state(self, lab: HostAccess, name: str) -> str:
        """Whether the unit is active, in the words of a container."""
        active_state = lab.exec(name, ["systemctl", "is-active", "etcd.service"]).stdout.decode().strip()
        return {"active": "running", "activating": "starting"}.get(active_state, active_state)

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """As Kubespray's documentation has it."""
        return ["sh", "-c", f'set -a; . {kubespray.ENVIRONMENT}; set +a; exec etcdctl "$@"', "etcdctl", *words]
