"""A lab host that runs Debian's `etcd-server` package: its unit as shipped, with `User=etcd` and the alias `etcd2.service`."""

from collections.abc import Sequence

from fleetrecover.lab import kubespray
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import HostSpec
from fleetrecover.lab.packages import DEFAULT_VERSION, fetch_etcd_programs
from fleetrecover.lab.services import SystemdHost

UNIT = "/lib/systemd/system/etcd.service"
DEFAULTS = "/etc/default/etcd"
DATA = "/var/lib/etcd/default"
_NOT_IN_DEFAULTS = ("ETCD_NAME=", "ETCD_DATA_DIR=", "ETCDCTL_", "#")
"""The unit sets the name and the data directory, and the package has no settings for etcdctl."""

# The first two lines do what the package's postinst does.
_INSTALL = f"""
id etcd >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/etcd --no-create-home etcd
chown etcd:etcd /var/lib/etcd
chown -R etcd:etcd {kubespray.SSL}
systemctl daemon-reload
systemctl enable etcd.service
"""


def read_packaged_unit_files(version: str) -> tuple[bytes, bytes]:
    """The package's unit and defaults file. Newer packages ship no defaults file.

    For an etcd that does not come from a Debian package, they are those of the default version.
    """
    for each in (version, DEFAULT_VERSION):
        tree = fetch_etcd_programs(each, print).files[0].parents[2]
        units = [unit for unit in (tree / UNIT[1:], tree / "usr" / UNIT[1:]) if unit.exists()]
        if units:
            break
    defaults = tree / DEFAULTS[1:]
    return units[0].read_bytes(), defaults.read_bytes() if defaults.exists() else b""


class Debian(SystemdHost):
    """The package's files, with the cluster's settings appended to the defaults file."""

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Install the programs, the unit and the user, and enable the unit."""
        for program in kubespray.fetch_etcd_binaries(version):
            lab.write(spec.name, f"/usr/bin/{program.name}", program.read_bytes(), "755")
        unit, defaults = read_packaged_unit_files(version)
        lines = kubespray.render_etcd_env(spec, lab.state.hosts, version, election=lab.state.election).splitlines(True)
        settings = "".join(line for line in lines if not line.startswith(_NOT_IN_DEFAULTS))
        lab.write(spec.name, UNIT, unit)
        lab.write(spec.name, DEFAULTS, defaults + settings.encode())
        lab.shell(spec.name, kubespray.build_certificate_script(spec) + _INSTALL)
        if start:
            lab.shell(spec.name, "systemctl start --no-block etcd.service")

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """Kill etcd and remove the package's unit."""
        super().remove(lab, spec)
        lab.shell(spec.name, f"rm -f {UNIT}; systemctl daemon-reload")

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """With the member's own certificate."""
        files = "ETCDCTL_CACERT=$ETCD_TRUSTED_CA_FILE ETCDCTL_CERT=$ETCD_CERT_FILE ETCDCTL_KEY=$ETCD_KEY_FILE"
        script = f'. {DEFAULTS}; ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 {files} exec etcdctl "$@"'
        return ["sh", "-c", script, "etcdctl", *words]
