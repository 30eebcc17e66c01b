"""The faults of `lab break`, one function each. They use only operations that every kind of lab host has."""

import os
import shutil
import signal
from collections.abc import Callable
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import damage, host as hosts
from fleetrecover.lab.layout import DOCKER, PODS, UNITS
from fleetrecover.lab.system import wait_until
from fleetrecover.language import Ours, _
lazy from fleetrecover.lab import control_plane, workload
lazy from fleetrecover.lab.api_client import NAMESPACE
lazy from fleetrecover.lab.fleet import Lab

DATA = "/var/lib/etcd"
OLDER = "/var/lib/lab-older"
"""Where `save_data_copy` stores its copy, outside the directories that a recovery inspects."""
AUTHORITY = {
    **dict.fromkeys(DOCKER, "/etc/kubernetes/ssl/kube-ca.pem"),
    "systemd": "/etc/ssl/etcd/ssl/ca.pem",
    **dict.fromkeys(PODS, "/etc/kubernetes/pki/etcd/ca.crt"),
}
"""The path of etcd's CA certificate, by runtime."""
CRON = "/etc/cron.d/etcd"
MANAGER = "@reboot root /usr/bin/docker start etcd\n"
LATER = 200
"""Keys that are written after the copy for `stale` was taken."""


def save_data_copy(lab: Lab, name: str) -> None:
    """Save a copy of the host's data. etcd is paused meanwhile, so the copy is what a power cut would leave."""
    now = lab.host(name)
    copy = now.path(OLDER)
    pids = hosts.find_etcd_pids(now)
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(now.path(DATA), copy)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
    lab.flush(name)


def restore_data_copy(lab: Lab, name: str) -> None:
    """Replace the host's data with the copy from `save_data_copy`. The host must be powered off."""
    now = lab.host(name)
    hosts.clear_directory(now.path(DATA))
    for entry in now.path(OLDER).iterdir():
        entry.rename(now.path(DATA) / entry.name)
    now.path(OLDER).rmdir()


def swap_data_directories(lab: Lab, one: str, other: str) -> None:
    """Swap the data of two hosts. Both must be powered off."""
    first, second = (lab.host(name).path(DATA) for name in (one, other))
    between = first.with_name("lab-between")  # each host's disk is a filesystem of its own
    shutil.copytree(first, between)
    for source, target in ((second, first), (between, second)):
        hosts.clear_directory(target)
        shutil.copytree(source, target, dirs_exist_ok=True)
    shutil.rmtree(between)


def swap_data_with_next_host(lab: Lab, name: str) -> None:
    """Swap the data of this host and the next one in the inventory, as if their disks had been mixed up."""
    names = [host.name for host in lab.hosts]
    lab.host(name)  # raises for an unknown host
    if len(names) < 2:
        raise InputError(
            _("lab {lab} has only one host", lab=lab.name),
            hint=_("build a larger lab with `{up}`", up=Ours(("lab", "up", "--nodes", "3"))),
        )
    other = names[(names.index(name) + 1) % len(names)]
    lab.power_off(name, other)
    swap_data_directories(lab, name, other)
    lab.power_on(name, other)


def roll_back_data(lab: Lab, name: str) -> None:
    """Roll the host's data back, as a VM snapshot would, so that it forgets writes that it acknowledged."""
    save_data_copy(lab, name)
    lab.client().fill("/lab/later/", LATER)
    lab.power_off(name)
    restore_data_copy(lab, name)
    lab.power_on(name)


def rebootstrap(lab: Lab, name: str) -> None:
    """Wipe the host and let it bootstrap while isolated, then reconnect it. Its log has only the initial members."""
    lab.power_off(name)
    lab.wipe(name)
    lab.cut(name)
    lab.power_on(name)
    try:
        begun = lab.host(name).path(f"{DATA}/member/wal")
        wait_until(lambda: any(begun.glob("*.wal")), _("{name}'s etcd to bootstrap", name=name), timeout=60)
    finally:
        lab.reconnect(name)


def delete_shop_and_compact(lab: Lab, name: str) -> None:
    """Delete the namespace `shop`, or without Kubernetes the keys under /shop/. Then compact, so that etcd forgets them."""
    lab.host(name)
    client = lab.client()
    if lab.state.kubernetes_version:
        workload.deploy_workload(lab, "web")
        control_plane.create_api_client(lab.state).request("DELETE", f"/api/v1/namespaces/{NAMESPACE}")
        key = f"/registry/namespaces/{NAMESPACE}"
        wait_until(lambda: key not in client.keys(key, name), _("the namespace to go"), workload.PROOF_TIMEOUT, 0.5)
    else:
        client.fill(f"/{NAMESPACE}/", 100, host=name)
        client.delete(f"/{NAMESPACE}/", name)
    client.compact(name)


def make_torn_write_fault(tear: Callable[[Path], None]) -> Callable[[Lab, str], None]:
    """Return the break in which a power cut damages the host's `member` directory in that way."""

    def cut_power(lab: Lab, name: str) -> None:
        lab.power_off(name)
        try:
            own = next(spec.runtime for spec in lab.state.hosts if spec.name == name)
            tear(lab.host(name).path(f"{DATA}/{own}/server/db/etcd/member" if own in UNITS else f"{DATA}/member"))
        finally:
            lab.power_on(name)

    return cut_power


def ca_certificate_path(lab: Lab, name: str) -> str:
    return AUTHORITY[next(spec.runtime for spec in lab.state.hosts if spec.name == name)]


def delete_ca_certificate(lab: Lab, name: str) -> None:
    """Delete the CA certificate and kill etcd, which cannot start again until the file is back."""
    lab.host(name)
    lab.shell(name, f"rm -f {ca_certificate_path(lab, name)}")
    lab.kill_etcd(name)


def restore_ca_certificate(lab: Lab, name: str) -> None:
    lab.host(name)
    lab.write(name, ca_certificate_path(lab, name), Path(lab.directory, "pki", "kube-ca.pem").read_bytes(), "600")


def add_etcd_cron_job(lab: Lab, name: str) -> None:
    """Add a cron entry that starts the etcd container, which the container's own settings do not show."""
    lab.host(name)
    if ca_certificate_path(lab, name) != AUTHORITY["docker"]:
        raise InputError(
            _("{name}: this fault needs etcd in a container", name=name),
            hint=_("choose a host whose runtime is docker"),
        )
    lab.write(name, CRON, MANAGER.encode())


def remove_etcd_cron_job(lab: Lab, name: str) -> None:
    """Remove the cron entry that `add_etcd_cron_job` added."""
    lab.shell(name, f"rm -f {CRON}")


BREAKAGES: dict[str, Callable[[Lab, str], None]] = {
    "power-off": lambda lab, host: lab.power_off(host),
    "power-on": lambda lab, host: lab.power_on(host),
    "cut": lambda lab, host: lab.cut(host),
    "reconnect": lambda lab, host: lab.reconnect(host),
    "kill": lambda lab, host: lab.kill_etcd(host),
    "remove": lambda lab, host: lab.remove_etcd(host),
    "wipe": lambda lab, host: lab.wipe(host),
    "rebootstrap": rebootstrap,
    "stale": roll_back_data,
    "swap": swap_data_with_next_host,
    "delete": delete_shop_and_compact,
    "tear-db": make_torn_write_fault(damage.tear_database),
    "tear-wal": make_torn_write_fault(damage.tear_wal),
    "cert": delete_ca_certificate,
    "cert-back": restore_ca_certificate,
    "manager": add_etcd_cron_job,
    "manager-gone": remove_etcd_cron_job,
    "stop-dockerd": lambda lab, host: lab.stop_dockerd(host),
    "start-dockerd": lambda lab, host: lab.start_dockerd(host),
    "fill-disk": lambda lab, host: lab.fill_disk(host),
    "unfill-disk": lambda lab, host: lab.unfill_disk(host),
}
"""The faults by command-line name. Each persistent fault has a counterpart that clears it."""

ALIASES = {"mend": "reconnect", "newborn": "rebootstrap"}
"""The released names of two faults."""
BREAKAGES.update({alias: BREAKAGES[name] for alias, name in ALIASES.items()})
FAULTS = tuple(BREAKAGES)
"""Every name that `lab break` takes, with the aliases last."""
