"""Real Patroni from PyPI with Debian's PostgreSQL, in synchronous mode, on the lab hosts that run etcd."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from fleetrecover.lab import kubelets
from fleetrecover.lab.install import block_service_starts
from fleetrecover.lab.packages import cache_directory, create_directory_atomically
from fleetrecover.lab.system import wait_until

PACKAGES = ("patroni[etcd3]==4.1.5", "psycopg2-binary")
LEADER, SYNC = "/service/shop/leader", "/service/shop/sync"
TTL = 30
HOME = "/opt/patroni"
UNIT = f"""[Service]
User=postgres
Environment=PYTHONPATH={HOME}/lib
ExecStart={{python}} -m patroni {HOME}/patroni.yml
KillMode=mixed

[Install]
WantedBy=lab.target
"""


def until(holds, what):
    wait_until(holds, what, 300, 1)


def postgres_programs():
    """Install PostgreSQL unless it is there, and start no service. Lab hosts see it if they are built afterwards."""
    if not any(Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        apt = ["apt-get", "-qq", "--yes", "-o", "DPkg::Lock::Timeout=300"]
        subprocess.run([*apt, "update"], check=True)
        with block_service_starts():
            environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
            subprocess.run([*apt, "install", "--no-install-recommends", "postgresql"], env=environment, check=True)
        if shutil.which("systemctl"):
            subprocess.run(["systemctl", "disable", "postgresql"], check=True)
    return max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent


def patroni_library():
    """Install Patroni into the cache, for the Python that the hosts have."""
    python = kubelets.find_system_python()
    target = cache_directory() / f"patroni-{PACKAGES[0].rpartition('=')[2]}-{python.resolve().name}"
    if not target.is_dir():
        with create_directory_atomically(target) as tree:
            pip = [sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--disable-pip-version-check"]
            subprocess.run([*pip, "--target", tree, *PACKAGES], check=True)
    return target


class Patroni:
    """One PostgreSQL cluster, whose members have their hosts' names. `committed` are the rows that it acknowledged."""

    def __init__(self, lab, programs, library):
        self.lab, self.programs, self.library = lab, programs, library
        self.hosts = [host.name for host in lab.hosts]
        self.committed, self._last = set(), 0

    def start(self):
        """Make the first host the primary, and wait until both others follow it, one of them synchronously."""
        first, *others = self.hosts
        self._install(first)
        until(lambda: self.sql(first, "create table if not exists orders (n int)") is not None, "a primary")
        for name in others:
            self._install(name)
        for name in others:
            until(lambda name=name: self.rows(name) is not None, f"a replica on {name}")
        until(lambda: json.loads(self.lab.client().get(SYNC) or "{}").get("sync_standby"), "a synchronous replica")

    def _install(self, name):
        lab = self.lab
        shutil.copytree(self.library, lab.host(name).path(f"{HOME}/lib"))
        for file in (lab.tls.ca, lab.tls.certificate, lab.tls.key):
            lab.write(name, f"{HOME}/{file.name}", file.read_bytes(), "600")
        lab.write(name, f"{HOME}/patroni.yml", json.dumps(self._config(name)).encode())
        lab.write(
            name, "/etc/systemd/system/patroni.service", UNIT.format(python=kubelets.find_system_python()).encode()
        )
        lab.shell(name, f"chown -R postgres {HOME}; systemctl enable --now patroni")

    def _config(self, name):
        address, tls = self.lab.host(name).address, self.lab.tls
        files = {"cacert": tls.ca, "cert": tls.certificate, "key": tls.key}
        settings = {"ttl": TTL, "loop_wait": 2, "synchronous_mode": True, "postgresql": {"use_pg_rewind": True}}
        return {
            "scope": "shop",
            "name": name,
            "etcd3": {
                "protocol": "https",
                "hosts": [f"{host.address}:2379" for host in self.lab.hosts],
                **{option: f"{HOME}/{file.name}" for option, file in files.items()},
            },
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "watchdog": {"mode": "off"},  # a lab host's /dev/watchdog is this machine's
            "bootstrap": {"dcs": settings, "initdb": ["data-checksums", "no-sync"]},
            "postgresql": {
                "listen": f"{address}:5432",
                "connect_address": f"{address}:5432",
                "data_dir": f"{HOME}/data",
                "bin_dir": str(self.programs),
                "pgpass": f"{HOME}/pgpass",
                "basebackup": {"checkpoint": "fast"},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": "/tmp", "shared_buffers": "16MB"},
                "pg_hba": ["host all all samenet trust", "host replication all samenet trust"],
            },
        }

    def sql(self, name, query):
        """Return the values of the result; None if the server refused it, or did not answer."""
        server = f"host={self.lab.host(name).address} user=postgres connect_timeout=5"
        try:
            argv = [self.programs / "psql", "-XAtq", server, "-c", query]
            done = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
        except subprocess.TimeoutExpired:
            return None
        return done.stdout.split() if done.returncode == 0 else None

    def commit(self, name, count=1):
        """Insert new rows, and return whether they were acknowledged."""
        first, self._last = self._last + 1, self._last + count
        if self.sql(name, f"insert into orders select generate_series({first}, {self._last})") is None:
            return False
        self.committed.update(range(first, self._last + 1))
        return True

    def primaries(self):
        """Return the running hosts that commit a row."""
        return [host.name for host in self.lab.hosts if host.is_running and self.commit(host.name)]

    def rows(self, name):
        found = self.sql(name, "select n from orders")
        return None if found is None else set(map(int, found))

    def logs(self):
        running = [host.name for host in self.lab.hosts if host.is_running]
        return "\n".join(f"{name}:\n{self.lab.shell(name, 'journalctl -o cat -n 60 -u patroni')}" for name in running)
