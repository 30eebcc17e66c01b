"""A client that knows every acknowledged write, keeps writing, and judges what a command says on its screen.

    with Witness(lab) as witness:
        ...  # an outage; call `witness.loses_disks` before a disk is wiped
        ran = witness.run(tool, "recover", "--yes", lab.name)

It uses none of the code that decides. It speaks to etcd's HTTP gateway, and searches the hosts' files for its keys as bytes.
`tests/e2e/claims.py` has the rules.
"""

from __future__ import annotations

import http.client
import json
import re
import shlex
import ssl
import threading
import time
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import count
from pathlib import Path

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e import claims
from tests.e2e.tool import Ran, Tool

PREFIX = "/witness/"
_KEY = re.compile(rb"/witness/\d{8}")
WRITES_A_SECOND = 5
"""Through all members together."""
PATIENCE = 120.0
"""Seconds for what must happen. Only a failing test waits that long."""
LOGIN_PATIENCE = 15.0
"""Each login costs etcd a bcrypt hash. Clients that give up early and log in again keep a busy cluster from ever catching up."""


class Unavailable(Exception):
    """A member gave no answer, or an error. The outcome of a write is unknown."""


class Gateway:
    """A connection to one member. It logs in as root if it has a password."""

    def __init__(self, lab: Lab, host: str, password: str, timeout: float) -> None:
        client, pki = lab.client(), lab.directory / "pki"
        context = ssl.create_default_context(cafile=pki / "kube-ca.pem")
        context.load_cert_chain(pki / "anonymous.pem", pki / "anonymous-key.pem")
        port = client.ports.get(host, 2379)
        self._http = http.client.HTTPSConnection(client.members[host], port, timeout=timeout, context=context)
        self._api, self._password, self._login = client.api, password, {}
        self._timeout = timeout

    def ask(self, path: str, **body) -> dict:
        if self._password and not self._login:
            login = {"name": "root", "password": self._password}
            token = self._post("auth/authenticate", login, max(self._timeout, LOGIN_PATIENCE))["token"]
            self._login = {"Authorization": token}
        return self._post(path, body, self._timeout)

    def put(self, key: str, value: str) -> int:
        """Return the acknowledged revision."""
        return int(self.ask("kv/put", key=_encoded(key), value=_encoded(value))["header"]["revision"])

    def read(self, prefix: str) -> dict[str, str]:
        found = self.ask("kv/range", **span(prefix)).get("kvs", [])
        return {b64decode(each["key"]).decode(): b64decode(each["value"]).decode() for each in found}

    def close(self) -> None:
        self._http.close()
        self._login = {}

    def _post(self, path: str, body: dict, timeout: float) -> dict:
        try:
            self._http.request("POST", f"{self._api}/{path}", json.dumps(body), self._login)
            self._http.sock.settimeout(timeout)
            answer = self._http.getresponse()
            text = answer.read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise Unavailable(repr(error)) from error
        if answer.status != 200:
            self.close()
            raise Unavailable(text)
        return json.loads(text)


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def span(prefix: str) -> dict[str, str]:
    """Return the fields of a request for all keys with a prefix."""
    return {"key": _encoded(prefix), "range_end": _encoded(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


class Witness:
    """Writes through every member inside a `with` block. `password` is root's, if etcd's authentication is enabled.

    `secrets` must be in no output, and in no file below `desk`, where the commands write on the workstation.
    """

    def __init__(self, lab: Lab, *, password: str = "", secrets: tuple[str, ...] = (), desk: Path | None = None):
        self.lab, self.password, self.desk = lab, password, desk
        self.secrets = (*secrets, *filter(None, [password]))
        self.hosts = [spec.name for spec in lab.state.hosts]
        self.writes: list[claims.Write] = []
        self.outside: set[str] = set()  # acknowledged, and known to have left the cluster; a disk must still have them
        self.given_up: set[str] = set()  # destroyed by the test, or deleted with --accept-loss
        self._highest = 0
        self._numbers = count()
        self._lock = threading.Lock()
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(len(self.hosts))

    def __enter__(self) -> Witness:
        self._writers = [self._pool.submit(self._keep_writing, host) for host in self.hosts]
        try:
            self.wait_for_writes()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._pool.shutdown()
        for writer in self._writers:
            writer.result()

    # --- the clients ---

    def connect(self, host: str, timeout: float = PATIENCE) -> closing[Gateway]:
        return closing(Gateway(self.lab, host, self.password, timeout))

    @property
    def election(self) -> float:
        """The members' election timeout, in seconds."""
        return self.lab.state.election / 1000

    @property
    def acknowledged(self) -> set[str]:
        return {write.key for write in list(self.writes)}

    def wait_for_writes(self, writes: int = 5) -> None:
        wanted = len(self.writes) + writes
        wait_until(lambda: len(self.writes) >= wanted, "acknowledged writes", PATIENCE)

    def wait_for_members(self, *hosts: str) -> None:
        """Wait until each of these members has committed a write, and so has applied all that was acknowledged before."""
        since = len(self.writes)
        wait_until(
            lambda: {write.host for write in self.writes[since:]}.issuperset(hosts), f"writes on {hosts}", PATIENCE
        )

    def _keep_writing(self, host: str) -> None:
        with self.connect(host, self.election) as gateway:
            while not self._stop.wait(len(self.hosts) / WRITES_A_SECOND):
                with suppress(Unavailable):
                    self._write(gateway, host)

    def _write(self, gateway: Gateway, host: str) -> None:
        key, highest = f"{PREFIX}{next(self._numbers):08d}", self._highest
        revision = gateway.put(key, host)
        with self._lock:
            fell = revision <= highest
            self._highest = revision if fell else max(revision, self._highest)
            self.writes.append(claims.Write(key, host, revision, time.monotonic(), fell))

    # --- what the members and the disks have ---

    def members(self) -> dict[str, set[str]]:
        """Return the members that commit a write now, each with its keys."""
        with ThreadPoolExecutor(len(self.hosts)) as pool:
            found = dict(zip(self.hosts, pool.map(self._keys_after_write, self.hosts), strict=True))
        return {host: keys for host, keys in found.items() if keys is not None}

    def _keys_after_write(self, host: str) -> set[str] | None:
        if not self.lab.host(host).running:
            return None
        # The first write may be dropped in an election. The second comes after it.
        for _ in range(2):
            with self.connect(host, 2 * self.election) as gateway, suppress(Unavailable):
                self._write(gateway, host)
                return set(gateway.read(PREFIX))
        return None

    def keys_on_disk(self, host: str, *, only_backups: bool = False) -> set[str]:
        """Return the keys in a host's databases and WALs, whether it is on or off."""
        found: set[bytes] = set()
        for path in self.lab.host(host).path("/var/lib").glob("etcd*/**/*"):
            is_backup = any("fleetrecover" in part for part in path.relative_to(self.lab.directory).parts)
            if (path.name == "db" or path.suffix == ".wal") and (is_backup or not only_backups):
                with suppress(FileNotFoundError):  # a running etcd has purged it
                    found.update(_keys_in(path))
        return {key.decode() for key in found}

    def loses_disks(self, *hosts: str) -> None:
        """Give up the keys that no other disk has. Call this when the hosts are off, before their disks are wiped."""
        theirs = set().union(*map(self.keys_on_disk, hosts))
        others = set().union(*(self.keys_on_disk(host) for host in self.hosts if host not in hosts))
        self.given_up |= theirs - others

    # --- the judgement ---

    def run(self, tool: Tool, *words: str, timeout: float = 600) -> Ran:
        """Run a command once, and fail if its screen or its effect breaks a rule. It must not have --json."""
        scene = self.before(words)
        ran = tool.run(*words, timeout=timeout)
        self.judge(scene, ran)
        return ran

    def before(self, words: tuple[str, ...]) -> claims.Before:
        """Note the state before a command. Only a test that starts the command itself calls this, and then `judge`."""
        print(f"\n$ fleetrecover {shlex.join(words)}", flush=True)
        acknowledged = self.acknowledged
        is_serving = bool(self.writes) and time.monotonic() - self.writes[-1].at < self.election
        if is_serving and (members := self.members()):  # what the cluster has lost already is not the command's loss
            self.outside = acknowledged - set.union(*members.values())
        return claims.Before(words, time.monotonic(), len(self.writes), acknowledged - self.outside)

    def judge(self, before: claims.Before, ran: Ran) -> None:
        ended, screen = time.monotonic(), ran.err + ran.out
        print(f"{screen}[exit {ran.code}, {ended - before.at:.0f} s]", flush=True)
        writes = list(self.writes)
        acknowledged = {write.key for write in writes}
        members = self.members()
        in_cluster = set.intersection(*members.values()) if members else set()
        nowhere = acknowledged - in_cluster - self.given_up
        for host in self.hosts:
            if nowhere:  # the WAL of a member that serves may still have keys that the cluster has dropped
                nowhere -= self.keys_on_disk(host, only_backups=host in members)
        after = claims.After(
            code=ran.code,
            screen=" ".join(screen.split()),
            at=ended,
            election=self.election,
            writes=writes,
            later_writes=self.writes[len(writes) :],
            members=members,
            nowhere=nowhere,
            leaks=self._leaks(screen),
        )
        broken = claims.broken(before, after)
        assert not broken, "\n".join([f"the witness objects to `fleetrecover {shlex.join(before.words)}`:", *broken])
        self.given_up |= nowhere
        if members:
            self.outside = acknowledged - in_cluster

    def _leaks(self, screen: str) -> list[str]:
        """Return the places that have a secret: the screen, the workstation's files, and our records on the hosts."""
        files = list(self.desk.rglob("*")) if self.desk else []
        for host in self.lab.hosts:
            files += host.path("/var/lib").glob("etcd*/**/*.json")
        texts = {str(path): path.read_bytes() for path in files if path.is_file()}
        return claims.leaks({"the screen": screen.encode(), **texts}, self.secrets)


def _keys_in(path: Path) -> set[bytes]:
    """Read the file, and do not map it: an etcd that starts truncates its WAL, and a mapped page past the end is a SIGBUS."""
    data, found, at = path.read_bytes(), set(), -1
    while (at := data.find(PREFIX.encode(), at + 1)) >= 0:  # several times faster than the pattern alone
        found.update(_KEY.findall(data, at, at + len(PREFIX) + 8))
    return found
