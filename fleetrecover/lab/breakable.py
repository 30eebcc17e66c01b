"""`Breakable`: inject and clear faults on a lab's hosts."""

from collections.abc import Iterable

from fleetrecover.lab import host, system, worker
from fleetrecover.lab.hosts import Hosts
from fleetrecover.lab.kinds import KINDS, host_kind_of
from fleetrecover.lab.layout import HostSpec
from fleetrecover.lab.system import run_program, wait_until
from fleetrecover.language import _


class Breakable(Hosts):
    """Hosts that can lose power, network, disk space, data or etcd. Each operation takes the lab's lock."""

    # --- breaking ---

    def power_off(self, *names: str) -> None:
        """A power cut on these hosts, all at once: no connection is closed, and each disk loses what was not flushed."""
        with self._hold_lock():
            host.power_off(self._state, [self._find_host_spec(name) for name in names])

    def power_on(self, *names: str) -> None:
        """Boot these hosts again: same disk, same keys; containers with restart=always come back."""
        with self._hold_lock():
            host.ensure_bridge(self._state)
            self._run_on_hosts(self._boot_with_pods, names)

    def _boot_with_pods(self, spec: HostSpec) -> None:
        host.boot_host(self._state, spec)
        worker.restart_pods(self, spec)

    def cut(self, name: str) -> None:
        """Disconnect the host from the network. It stays disconnected across a reboot."""
        with self._hold_lock():
            self._set_link_state(self._find_host_spec(name), "down")

    def reconnect(self, name: str) -> None:
        """Reconnect a host that `cut` has disconnected. If it is on, wait until its sshd can be reached."""
        with self._hold_lock():
            spec = self._find_host_spec(name)
            self._set_link_state(spec, "up")
            if self.host(name).is_running:
                wait_until(lambda: host.answers_with_ssh_banner(spec.address), f"{name}'s sshd")

    mend = reconnect  # the released name

    def _set_link_state(self, spec: HostSpec, link_state: str) -> None:
        mark = self._state.host_directory(spec) / "cut"
        if link_state == "down":
            mark.touch()
        else:
            mark.unlink(missing_ok=True)
        if system.link_exists(self._state.veth(spec)):
            run_program(["ip", "link", "set", self._state.veth(spec), link_state])

    def kill_etcd(self, *names: str) -> None:
        """SIGKILL the etcd processes of these hosts at once. Docker restarts them if their restart policy says so."""
        with self._hold_lock():
            pids = [pid for name in names for pid in host.find_etcd_pids(self.host(name))]
            system.kill_and_wait(pids)

    def kill_all_at_once(self, names: Iterable[str] | None = None, *, power: bool = True) -> None:
        """Cut the power of these hosts (default: all) at the same instant. Without `power`, only kill their etcd."""
        chosen = list(names or [spec.name for spec in self._state.hosts])
        if power:
            self.power_off(*chosen)
        else:
            self.kill_etcd(*chosen)

    def remove_etcd(self, name: str) -> None:
        """Remove the host's etcd, as `docker rm -f etcd` does. Its data stays."""
        with self._hold_lock():
            host_kind_of(self._find_host_spec(name)).remove(self, self._find_host_spec(name))
            self.flush(name)

    def wipe(self, name: str) -> None:
        """Empty the host's etcd data directory, running or not, and kill its etcd."""
        with self._hold_lock():
            host.clear_directory(self.host(name).path("/var/lib/etcd"))
            system.kill_and_wait(host.find_etcd_pids(self.host(name)))
            host.clear_directory(self.host(name).path("/var/lib/etcd"))
            self.flush(name)

    def stop_dockerd(self, name: str, *, crash: bool = False) -> None:
        """Stop the daemon and with it the containers; with `crash`, kill it and leave the containers running."""
        with self._hold_lock():
            self.shell(name, f"lab-dockerd {'crash' if crash else 'stop'}")
            wait_until(
                lambda: not KINDS["docker"].answers(self.pid(name)),
                _("{name}'s dockerd to stop", name=name),
                timeout=60,
            )
            if not crash:
                gone = "! [ -e /run/docker.pid ]"
                wait_until(
                    lambda: self.exec(name, ["sh", "-c", gone]).returncode == 0,
                    _("{name}'s dockerd to end", name=name),
                    60,
                )

    def start_dockerd(self, name: str) -> None:
        """Start the daemon; it starts the containers with restart=always."""
        with self._hold_lock():
            KINDS["docker"].revive(self, self._find_host_spec(name))
            worker.restart_pods(self, self._find_host_spec(name))

    def fill_disk(self, name: str) -> None:
        """Leave no free byte on the host's disk."""
        with self._hold_lock():
            host.fill_disk(self.host(name))
            self.flush(name)

    def unfill_disk(self, name: str) -> None:
        """Give the space back."""
        with self._hold_lock():
            host.unfill_disk(self.host(name))
            self.flush(name)
