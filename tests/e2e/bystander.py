"""A second cluster on the lab's hosts, which no command for the first may change or name.

    with Bystander(lab, tmp_path) as bystander, Witness(lab, bystander=bystander) as witness:
        ...

Its members run on the first and the last host: as containers where Docker runs the lab's etcd, and else as units.
fleetrecover has recovered it once, so one of them was made by a run, and backups lie beside its data.
"""

import http.client
import json
import threading
from base64 import b64encode
from contextlib import closing
from itertools import count
from pathlib import Path

from fleetrecover.lab import Lab, kubespray, rke
from fleetrecover.lab.layout import DOCKER
from fleetrecover.lab.system import wait_until
from tests.e2e.tool import Tool

NAME = "ledger"
DATA = f"/var/lib/{NAME}"
CLIENT_PORT, PEER_PORT = 3379, 3380
TIMEOUT = 120.0
_PROGRAMS = f"/opt/{NAME}"
_UNIT = """[Service]
ExecStart={command}
Restart=always
RestartSec=1
[Install]
WantedBy=lab.target
"""

_FILES = f"find {DATA}* -maxdepth 2 ! -name .touch -printf '%p %i\\n' | sort"
_CONTAINERS = (
    "for c in $(docker ps -aq --filter name=$name); do docker inspect"
    " -f '{{.Id}} {{.Name}} {{.State.Status}} {{.State.StartedAt}} {{.HostConfig.RestartPolicy.Name}}' $c; done"
)
_UNITS = (
    f"systemctl show -p ActiveState -p MainPID -p UnitFileState -p DropInPaths {NAME};"
    f" find /etc/systemd/system /run/systemd/system -path '*{NAME}*' -type f | sort | xargs -r sha256sum"
)


class Bystander:
    """Inside a `with` block it runs, and takes a write twice a second. `tool` has its own inventory.

    `container` is the name of its containers.
    """

    def __init__(self, lab: Lab, directory: Path, *, as_unit: bool = False, container: str = NAME) -> None:
        self.lab, self.as_unit = lab, as_unit or lab.state.hosts[0].runtime not in DOCKER
        self.name = NAME if self.as_unit else container
        self.hosts = [lab.hosts[0].name, lab.hosts[-1].name]
        self.tool = Tool(directory / f"{NAME}.toml", directory / f"{NAME}-state")
        self.acknowledged = 0
        self._numbers, self._stop = count(), threading.Event()
        self._writer = threading.Thread(target=self._keep_writing)

    def __enter__(self) -> Bystander:
        try:
            self._write_inventory()
            for host in self.hosts:
                self._start_member(host)
            wait_until(lambda: all(map(self._write, self.hosts)), "the bystander's first writes", TIMEOUT)
            self._break_and_recover()
        except BaseException:
            self._remove()
            raise
        self._writer.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._writer.join()
        self._remove()

    # --- what the witness compares ---

    def state(self) -> dict[str, str]:
        """Return its instance, its settings and its files on each host that is on."""
        script = f"name={self.name}; {_UNITS if self.as_unit else _CONTAINERS}; {_FILES}"
        return {host: self.lab.shell(host, script) for host in self._running()}

    def settled_state(self) -> dict[str, str]:
        """Return the `state` once it has come back from what the test has done to its hosts."""
        for host in self._running():
            wait_until(lambda host=host: self._ask(host, "/version", port=PEER_PORT), f"{NAME} on {host}", TIMEOUT)
        return self.state()

    def is_intact(self) -> bool:
        """Return whether each member takes a write and has every acknowledged key. Without one host it has no quorum."""
        if self._running() != self.hosts:
            return True
        owed = self.acknowledged
        span = {"key": _encoded("/entry/"), "range_end": _encoded("/entry0"), "count_only": True}
        for host in self.hosts:
            if not any(self._write(host) for _ in range(5)):  # one may be dropped in an election
                return False
            if int((self._ask(host, f"{self.lab.client().api}/kv/range", span) or {}).get("count", 0)) < owed:
                return False
        return True

    # --- its life ---

    def _running(self) -> list[str]:
        return [host for host in self.hosts if self.lab.host(host).is_running]

    def _write_inventory(self) -> None:
        etcd = f'runtime = "systemd"\nunit = "{NAME}"' if self.as_unit else f'container = "{self.name}"'
        keys = f'key = "{self.lab.directory}/id_ed25519"\nknown_hosts = "{self.lab.directory}/known_hosts"'
        hosts = (f'[[hosts]]\nname = "{host}"\naddress = "{self.lab.host(host).address}"' for host in self.hosts)
        self.tool.inventory.write_text(
            "\n".join([f'cluster = "{NAME}"', '[ssh]\nuser = "root"', keys, "[etcd]", etcd, *hosts, ""])
        )

    def _start_member(self, host: str) -> None:
        urls = {each: f"http://{self.lab.host(each).address}" for each in self.hosts}
        peers = ",".join(f"{NAME}-{each}={url}:{PEER_PORT}" for each, url in urls.items())
        flags = (
            f"--name={NAME}-{host} --data-dir={DATA} --initial-cluster={peers} --election-timeout=2000"
            f" --heartbeat-interval=200 --listen-peer-urls={urls[host]}:{PEER_PORT}"
            f" --initial-advertise-peer-urls={urls[host]}:{PEER_PORT}"
            f" --listen-client-urls=http://0.0.0.0:{CLIENT_PORT} --advertise-client-urls={urls[host]}:{CLIENT_PORT}"
        )
        if not self.as_unit:
            options = f"--detach --name={self.name} --restart=always --network=host -v {DATA}:{DATA}"
            self.lab.shell(
                host, f"docker run {options} {rke.rke_etcd_image_name(self.lab.version)} /usr/local/bin/etcd {flags}"
            )
            return
        self.lab.shell(host, f"mkdir -p {_PROGRAMS}")
        for program in kubespray.fetch_etcd_binaries(self.lab.version):
            self.lab.write(host, f"{_PROGRAMS}/{program.name}", program.read_bytes(), "755")
        unit = _UNIT.format(command=f"{_PROGRAMS}/etcd {flags}")
        self.lab.write(host, f"/etc/systemd/system/{NAME}.service", unit.encode())
        self.lab.shell(host, f"systemctl daemon-reload; systemctl enable --now {NAME}")

    def _break_and_recover(self) -> None:
        self._remove_instance(self.hosts[-1])
        self.lab.shell(self.hosts[-1], f"rm -r {DATA}/member")
        assert self.tool.recover(NAME).code == 0
        self.lab.flush()

    def _remove_instance(self, host: str) -> None:
        units = f"/etc/systemd/system/{NAME}.service* /etc/systemd/system/*/{NAME}.service"
        if self.as_unit:
            self.lab.shell(
                host, f"systemctl kill -s KILL {NAME}; systemctl stop {NAME}; rm -rf {units}; systemctl daemon-reload"
            )
        else:
            self.lab.shell(host, f"docker ps -aq --filter name={self.name} | xargs -r docker rm -f")

    def _remove(self) -> None:
        for host in self._running():
            self._remove_instance(host)
            self.lab.shell(host, f"rm -rf {DATA}* {_PROGRAMS}")

    # --- its client ---

    def _keep_writing(self) -> None:
        while not self._stop.wait(0.5):
            self._write(self.hosts[0])

    def _write(self, host: str) -> bool:
        entry = {"key": _encoded(f"/entry/{next(self._numbers)}"), "value": _encoded(host)}
        is_acknowledged = self._ask(host, f"{self.lab.client().api}/kv/put", entry) is not None
        self.acknowledged += is_acknowledged
        return is_acknowledged

    def _ask(self, host: str, path: str, body: dict | None = None, port: int = CLIENT_PORT) -> dict | None:
        """Return a member's answer; None if it gives none, or an error."""
        try:
            with closing(http.client.HTTPConnection(self.lab.host(host).address, port, timeout=8)) as link:
                link.request("POST" if body else "GET", path, json.dumps(body) if body else None)
                answer = link.getresponse()
                return json.loads(answer.read()) if answer.status == 200 else None
        except OSError, http.client.HTTPException:
            return None


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()
