"""systemd beside a lab host's dockerd, for units that run containers.

It is PID 1 of its own PID namespace, because dockerd expects the machine's control groups. `systemctl` on the host is a
wrapper that enters that namespace.
"""

from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.system import wait_until
from fleetrecover.lab.systemd import FILES, START, TARGET

_WRAPPER = """#!/bin/sh
pid=$(pgrep -o -x systemd) || { echo 'System has not been booted with systemd.' >&2; exit 1; }
exec nsenter -t "$pid" -p -m -i -C -- /usr/bin/systemctl "$@"
"""
_OUTSIDE = r"""
set -eu
top=/sys/fs/cgroup/unified
[ -d "$top" ] || top=/sys/fs/cgroup
mkdir -p "$top/$1"
echo $$ > "$top/$1/cgroup.procs"
exec unshare --cgroup --mount --pid --ipc --fork --kill-child sh -euc "$2" boot
"""
_INSIDE = r"""
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /sys/fs/cgroup 2>/dev/null || true
mount -t cgroup2 cgroup2 /sys/fs/cgroup
""" + START.replace("@MARK@", "")


def install_systemd_files(lab: HostAccess, name: str) -> None:
    """What the systemd beside a host's dockerd reads when it boots: nothing is enabled but what is enabled afterwards."""
    lab.shell(name, f"set -e\n{FILES}")
    lab.write(name, "/usr/local/bin/systemctl", _WRAPPER.encode(), "755")


def boot_systemd(lab: HostAccess, name: str) -> None:
    """Start systemd beside a host's dockerd, and wait until it has started the enabled units.

    A power cut ends it with the host; after the next boot it is started again, as a machine would.
    """
    # below the host's own group, which goes when its power does
    inside = f"{lab.state.cgroup}/{name}/systemd"
    detached = 'setsid --fork sh -c "$@" </dev/null >/dev/null 2>&1'
    started = lab.exec(name, ["sh", "-c", detached, "sh", _OUTSIDE, "boot", inside, _INSIDE])
    assert started.returncode == 0, started.stderr
    wait_until(
        lambda: lab.exec(name, ["systemctl", "is-active", TARGET]).returncode == 0,
        f"systemd on {name}",
        60,
    )
