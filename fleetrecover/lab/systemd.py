"""The machine's own systemd as the first process of a lab host.

It behaves as on any machine, and killing it cuts the host's power. It starts journald and the enabled units.
"""

import shlex
from pathlib import Path

from fleetrecover.lab.layout import MARK, HostSpec, LabState
from fleetrecover.lab.system import run_program

PROGRAM = Path("/lib/systemd/systemd")
SETTINGS = "/etc/systemd/system"
TARGET = "lab.target"
FILES = r"""
units=/etc/systemd/system
mkdir -p $units/systemd-journal-flush.service.d
rm -rf $units/*.wants $units/*.requires
# A unit that is enabled later for one of these targets starts at boot, but not what the distribution adds to them.
mkdir $units/lab.target.wants
touch $units/lab.target.wants/.keep # `systemctl disable` removes an empty directory
ln -s lab.target.wants $units/multi-user.target.wants
ln -s lab.target.wants $units/timers.target.wants
for unit in systemd-tmpfiles-setup systemd-tmpfiles-setup-dev systemd-udevd systemd-update-utmp systemd-remount-fs \
  systemd-random-seed systemd-sysctl systemd-sysusers; do
  ln -sf /dev/null $units/$unit.service
done
for socket in systemd-journald-audit systemd-udevd-control systemd-udevd-kernel; do
  ln -sf /dev/null $units/$socket.socket
done
# The packaged journald, but for what belongs to this machine: /dev/log, the terminals, the kernel's log and its auditing.
for unit in systemd-journald.service systemd-journald.socket systemd-journald-dev-log.socket; do
  rm -f $units/$unit
  sed '/^Symlinks=/d; s/ systemd-journald-audit.socket//; s/ CAP_AUDIT_[A-Z]*//g' /lib/systemd/system/$unit >$units/$unit
done
printf '[Journal]\nStorage=persistent\nReadKMsg=no\nAudit=\nForwardToWall=no\n' >/etc/systemd/journald.conf
# Any earlier, systemd would write to this machine's console.
printf '[Service]\nExecStartPost=/bin/systemctl log-target journal\n' >$units/systemd-journal-flush.service.d/lab.conf
printf '[Unit]\nDescription=a host of the lab\nAllowIsolate=yes\nWants=sysinit.target\nAfter=sysinit.target\n' >$units/lab.target
"""
START = """\
exec env -i container=fleetrecover @MARK@ PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \\
  /lib/systemd/systemd --system --unit=lab.target --log-target=null --show-status=0
"""

# --- as the first process ---

_FIRST = """\
[ -e /etc/systemd/system/lab.target ] || {{{files}}}
top=/sys/fs/cgroup/unified
[ -d "$top" ] || top=/sys/fs/cgroup
mkdir -p "$top/{group}"
echo $$ >"$top/{group}/cgroup.procs"
cat >/run/lab-first <<'END'
set -eu
umount -l /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
{start}END
# the host is known by it, at every moment
export {mark}
exec unshare --cgroup sh /run/lab-first
"""


def build_init_script(state: LabState, spec: HostSpec, *, setup: str = "") -> str:
    """The last lines of a host's boot script: its first process becomes systemd. `setup` runs at the first boot only."""
    mark = f"{MARK}={shlex.quote(str(state.host_directory(spec)))}"
    start = START.replace("@MARK@", mark)
    return _FIRST.format(files=FILES + setup, group=f"{state.cgroup}/{spec.name}", start=start, mark=mark)


def has_finished_booting(pid: int) -> bool:
    """Return whether the host's systemd has started its enabled units, or is only waiting for etcd.

    etcd reports ready only once it has a leader, which a single member never gets.
    """
    asked = ["nsenter", f"--target={pid}", "--mount", "--pid", "--", "systemctl", "is-active", TARGET, "etcd.service"]
    target, etcd = [*run_program(asked, check=False).stdout.split(), b"", b""][:2]
    return target == b"active" or etcd == b"activating"


CLEAR = """
units=$(systemctl list-units --all --plain --no-legend 'etcd*' '*fleetrecover*' | awk '{ print $1 }')
for unit in $units; do
  systemctl kill --signal=KILL "$unit" 2>/dev/null || true
  systemctl stop "$unit" 2>/dev/null || true
done
rm -rf /etc/systemd/system/etcd* /etc/systemd/system/*fleetrecover* /etc/systemd/system/*.wants/etcd* /etc/etcd.env
rm -f /etc/systemd/system/*.wants/fleetrecover*
systemctl daemon-reload
systemctl reset-failed
journalctl --sync
journalctl --quiet --rotate --vacuum-size=1
"""
"""Lines of sh after which no unit of an etcd, nor one that a recovery has made, is on the host, and its journal is empty."""
