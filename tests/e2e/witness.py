"""A client that knows every acknowledged write, keeps writing, and judges what a command says on its screen.

    with Witness(lab) as witness:
        ...  # an outage; call `witness.loses_disks` before a disk is wiped
        ran = witness.run(tool, "recover", "--yes", lab.name)

Each write is a transaction that creates a key, updates another and deletes older ones, and the history is compacted meanwhile.
One of its updates and one of its deletions is never repeated, so their loss still shows after later writes.
It uses none of the code that decides. It speaks to etcd's HTTP gateway, and searches the hosts' files for its keys as bytes.
`tests/e2e/claims.py` has the rules.
"""

import http.client
import json
import re
import shlex
import ssl
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import compress, count
from pathlib import Path

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from fleetrecover.lab.worker import find_running_pods
from tests.e2e import claims
from tests.e2e.bystander import Bystander
from tests.e2e.tool import ROOT, Ran, Tool
from tests.terminal import Session, on_terminal

PREFIX = "/witness/"
_KEY = re.compile(rb"/witness/\d{8}")
_LATEST, _SCRATCH = "/churn/latest", "/churn/scratch/"
_TO_CHANGE, _TO_DELETE = "/edit/change/", "/edit/delete/"
CONFIRM = "to continue: "
_WRITES_A_COMPACTION = 50
_KEPT_WRITES = 300
"""A compaction keeps the history of the last minute. An API server keeps that of five."""
WRITES_A_SECOND = 5
"""Through all members together."""
TIMEOUT = 120.0
"""Seconds for what must happen. Only a failing test waits that long."""
LOGIN_TIMEOUT = 15.0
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
            token = self._post("auth/authenticate", login, max(self._timeout, LOGIN_TIMEOUT))["token"]
            self._login = {"Authorization": token}
        return self._post(path, body, self._timeout)

    def open_stream(self, path: str, **body) -> None:
        """Send a request whose answer never ends, and read only its head."""
        self._http.request("POST", f"{self._api}/{path}", json.dumps(body))
        self._stream = self._http.getresponse()
        assert self._stream.status == 200

    def write(self, key: str, value: str, edits: str = "") -> int:
        """Create a key, and update and delete the others that go with it. Return the acknowledged revision."""
        number = key.removeprefix(PREFIX)
        puts = {key: value, _LATEST: number, _SCRATCH + number: value}
        puts |= {_TO_CHANGE + number: "new", _TO_DELETE + number: "new"}
        earlier = edits.removeprefix(PREFIX)
        if earlier:
            puts[_TO_CHANGE + earlier] = "changed"
        requests = [{"request_put": {"key": _encoded(name), "value": _encoded(text)}} for name, text in puts.items()]
        requests.append({"request_delete_range": {"key": _encoded(_SCRATCH), "range_end": _encoded(_SCRATCH + number)}})
        if earlier:
            requests.append({"request_delete_range": {"key": _encoded(_TO_DELETE + earlier)}})
        return int(self.ask("kv/txn", success=requests)["header"]["revision"])

    def contents(self) -> tuple[set[str], bool]:
        """Return the created keys, and whether the updates and deletions of exactly those writes are in effect."""
        ranges = [{"request_range": span(prefix)} for prefix in (PREFIX, "/churn/")]
        answers = self.ask("kv/txn", success=ranges)["responses"]
        created, churned = (each["response_range"].get("kvs", []) for each in answers)
        keys = [_decoded(each["key"]) for each in sorted(created, key=lambda each: int(each["mod_revision"]))]
        found = {_decoded(each["key"]): _decoded(each["value"]) for each in churned}
        return set(keys), (found.pop(_LATEST, ""), set(found)) == _churn_after(keys)

    def unedited(self) -> set[str]:
        """Return the writes whose key to change, or whose key to delete, is as they have created it."""
        return {PREFIX + key.rpartition("/")[2] for key, value in self.read("/edit/").items() if value == "new"}

    def read(self, prefix: str) -> dict[str, str]:
        found = self.ask("kv/range", **span(prefix)).get("kvs", [])
        return {_decoded(each["key"]): _decoded(each["value"]) for each in found}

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


def _decoded(text: str) -> str:
    return b64decode(text).decode()


def _churn_after(keys: list[str]) -> tuple[str, set[str]]:
    """Return the updated value and the keys that are not deleted, after these writes in this order."""
    number, scratch = "", set()
    for key in keys:
        number = key.removeprefix(PREFIX)
        scratch = {each for each in scratch if each > _SCRATCH + number} | {_SCRATCH + number}
    return number, scratch


def span(prefix: str) -> dict[str, str]:
    """Return the fields of a request for all keys with a prefix."""
    return {"key": _encoded(prefix), "range_end": _encoded(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


class Witness:
    """Writes through every member inside a `with` block. `password` is root's, if etcd's authentication is enabled.

    `secrets` must be in no output, and in no file below `desk`, where the commands write on the workstation.
    No command may change or name the `bystander`.
    """

    def __init__(
        self,
        lab: Lab,
        *,
        password: str = "",
        secrets: tuple[str, ...] = (),
        desk: Path | None = None,
        bystander: Bystander | None = None,
    ):
        self.lab, self.password, self.desk, self.bystander = lab, password, desk, bystander
        self.secrets = (*secrets, *filter(None, [password]))
        self.hosts = [spec.name for spec in lab.state.hosts]
        self.writes: list[claims.Write] = []
        self.outside: set[str] = set()  # acknowledged, and known to have left the cluster; a disk must still have them
        self.given_up: set[str] = set()  # destroyed by the test, or deleted with --accept-loss
        self.aliases: dict[str, str] = {}  # the lab's names for the hosts of an inventory that calls them otherwise
        self._refusal = ""  # the screen of the last command, if it was refused
        self._highest = 0
        self._numbers = count()
        self._to_edit: list[str] = []  # acknowledged writes, oldest first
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

    def connect(self, host: str, timeout: float = TIMEOUT) -> closing[Gateway]:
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
        wait_until(lambda: len(self.writes) >= wanted, "acknowledged writes", TIMEOUT)

    def wait_for_members(self, *hosts: str) -> None:
        """Wait until each of these members has committed a write, and so has applied all that was acknowledged before."""
        since = len(self.writes)
        wait_until(
            lambda: {write.host for write in self.writes[since:]}.issuperset(hosts), f"writes on {hosts}", TIMEOUT
        )

    def _keep_writing(self, host: str) -> None:
        with self.connect(host, self.election) as gateway:
            while not self._stop.wait(len(self.hosts) / WRITES_A_SECOND):
                with suppress(Unavailable):
                    self._write(gateway, host)

    def _write(self, gateway: Gateway, host: str) -> None:
        number, highest = next(self._numbers), self._highest
        key = f"{PREFIX}{number:08d}"
        with self._lock:
            edits = self._to_edit[0] if len(self._to_edit) > len(self.hosts) else ""
        revision = gateway.write(key, host, edits)
        with self._lock:
            self._to_edit = [each for each in (*self._to_edit, key) if each != edits]
            fell = revision <= highest
            self._highest = revision if fell else max(revision, self._highest)
            self.writes.append(claims.Write(key, host, revision, time.monotonic(), fell, edits))
            compacts = len(self.writes) % _WRITES_A_COMPACTION == 1
            oldest_kept = self.writes[-_KEPT_WRITES:][0].revision
        if compacts:
            with suppress(Unavailable):  # a bump or an undo has taken that revision away
                gateway.ask("kv/compaction", revision=oldest_kept)

    # --- what the members and the disks have ---

    def members(self) -> dict[str, set[str]]:
        """Return the members that commit a write now, each with its keys."""
        return self._look().keys

    def _look(self) -> claims.Members:
        """Write through every member, and only then read them all: members of one cluster have each other's writes."""
        with ThreadPoolExecutor(len(self.hosts)) as pool:
            committed = list(
                pool.map(lambda host: self._try(host, lambda etcd: self._write(etcd, host) or True), self.hosts)
            )
            serving, settled = list(compress(self.hosts, committed)), self.acknowledged
            read = pool.map(lambda host: self._try(host, Gateway.contents), serving)
            found = {host: contents for host, contents in zip(serving, read, strict=True) if contents is not None}
            unedited = frozenset().union(*pool.map(lambda host: self._try(host, Gateway.unedited) or (), found))
        keys = {host: keys for host, (keys, _) in found.items()}
        return claims.Members(
            keys, settled, inconsistent=[host for host, (_, fits) in found.items() if not fits], unedited=unedited
        )

    def _try(self, host: str, request):
        """Return what a request gives, or None. The first may be dropped in an election, and the second comes after it."""
        for _ in range(2 if self.lab.host(host).is_running else 0):
            with self.connect(host, 2 * self.election) as gateway, suppress(Unavailable):
                return request(gateway)
        return None

    def keys_on_disk(self, host: str, *, only_backups: bool = False) -> set[str]:
        """Return the keys in a host's databases and WALs, whether it is on or off."""
        return self._keys_in_files(host, lambda run: bool(run) or not only_backups)

    def _keys_in_files(self, host: str, wanted: Callable[[str], bool]) -> set[str]:
        """`wanted` gets the run whose backup a file is in, or "" for the data in place."""
        found: set[bytes] = set()
        for path in self.lab.host(host).path("/var/lib").glob("etcd*/**/*"):
            backup = re.search(r"fleetrecover/([^/]+)", str(path.relative_to(self.lab.directory)))
            if (path.name == "db" or path.suffix == ".wal") and wanted(backup[1] if backup else ""):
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

    def attend(self, tool: Tool, *words: str) -> Session:
        """Like `run`, on a terminal. Each plan is confirmed, but only after more writes if a member takes any."""

        def confirm() -> str:
            if self.members():
                self.wait_for_writes()
            return f"{self.lab.name}\n"

        scene = self.before(words)
        done = on_terminal(tool.argv(*words), {CONFIRM: confirm}, env=tool.environment, cwd=ROOT)
        self.judge(scene, Ran(done.code, done.text, ""))
        return done

    def before(self, words: tuple[str, ...]) -> claims.Before:
        """Note the state before a command. Only a test that starts the command itself calls this, and then `judge`."""
        print(f"\n$ fleetrecover {shlex.join(words)}", flush=True)
        bystander = self.bystander.settled_state() if self.bystander else {}
        acknowledged = self.acknowledged
        is_serving = bool(self.writes) and time.monotonic() - self.writes[-1].at < self.election
        members = self._look() if is_serving else claims.Members({}, set())
        if members.keys:  # what the cluster has lost already is not the command's loss
            self.outside = acknowledged - set.union(*members.keys.values())
        stored, named = {}, set()
        for host in self.hosts:
            if words[0] == "recover":
                stored[host] = self._keys_in_files(host, lambda run: not run)
            if "--accept-loss" in words:
                named |= self._keys_in_files(host, lambda run: bool(run) and run in self._refusal)
        keys = acknowledged - self.outside
        return claims.Before(
            words,
            time.monotonic(),
            len(self.writes),
            keys,
            members=members,
            stored=stored,
            named=named,
            bystander=bystander,
            pods=self._look_at_pods(),
        )

    def judge(self, before: claims.Before, ran: Ran) -> None:
        ended, screen = time.monotonic(), ran.err + ran.out
        print(f"{screen}[exit {ran.code}, {ended - before.at:.0f} s]", flush=True)
        writes = list(self.writes)
        acknowledged = {write.key for write in writes}
        seen = self._look()
        members = seen.keys
        in_cluster = set.intersection(*members.values()) if members else set()
        nowhere = acknowledged - in_cluster - self.given_up
        for host in self.hosts:
            if nowhere:  # the WAL of a member that serves may still have keys that the cluster has dropped
                nowhere -= self.keys_on_disk(host, only_backups=host in members)
        after = claims.After(
            code=ran.code,
            screen=" ".join(re.sub(r"[\w-]+", lambda word: self.aliases.get(word[0], word[0]), screen).split()),
            at=ended,
            election=self.election,
            writes=writes,
            later_writes=self.writes[len(writes) :],
            members=members,
            settled=seen.settled,
            inconsistent=seen.inconsistent,
            unedited=seen.unedited,
            nowhere=nowhere,
            leaks=self._leaks(screen),
            bystander=self._look_at_bystander(),
            pods=self._look_at_pods(),
        )
        broken = claims.broken(before, after)
        assert not broken, "\n".join([f"the witness objects to `fleetrecover {shlex.join(before.words)}`:", *broken])
        self.given_up |= nowhere
        self._refusal = screen if ran.code == 20 else ""
        if members:
            self.outside = acknowledged - in_cluster

    def _look_at_pods(self) -> dict[tuple[str, int], dict[str, int]]:
        return {(host.name, host.pid): find_running_pods(self.lab, host.name) for host in self.lab.hosts if host.pid}

    def _look_at_bystander(self) -> claims.OtherCluster | None:
        if self.bystander is None:
            return None
        return claims.OtherCluster(self.bystander.name, self.bystander.state(), self.bystander.is_intact())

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
