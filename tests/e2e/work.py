"""The clients of a cluster at work: Lease renewals, new keys, compactions and a watcher, as under Kubernetes."""

import http.client
import json
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import count, cycle

from fleetrecover.lab import EtcdFailed, Lab
from fleetrecover.lab.client import PORT, decode_base64, encode_base64
from fleetrecover.lab.system import wait_until
from tests.e2e.tool import Tool, restart_policy
from tests.etcd.writers import lease

PREFIX = "/work/"
WATCHED = {"key": encode_base64(PREFIX), "range_end": encode_base64("/work0")}
RENEWALS_A_SECOND = 20
NODES = 10
COMPACT_EVERY = 10.0
"""Seconds. Kubernetes compacts every five minutes, which a test would never meet."""
TIMEOUT = 3.0
WAIT_TIMEOUT = 180.0


class Work:
    """Runs the clients inside a `with` block. Each moves on to the next member when one fails.

    `acknowledged` has the keys that every member must have, and `watched` those that the watcher believes to exist.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab, self.client = lab, lab.client(timeout=60)
        self.acknowledged: dict[str, str] = {}
        self.watched: dict[str, str] = {}
        self.avoided: set[str] = set()  # the hosts that no client moves on to
        self._watched_revision = 0
        self._numbers = count()
        self._compact_at, self._compact_to = 0.0, 0
        self._stop = threading.Event()
        self._creating = threading.Lock()
        self._pool = ThreadPoolExecutor()

    def __enter__(self) -> Work:
        self._clients = [self._pool.submit(self._keep_doing, job) for job in (self._write, self._watch)]
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._pool.shutdown()
        for client in self._clients:
            client.result()

    def wait_for_writes(self, keys: int = 3) -> None:
        """Wait until that many more keys are acknowledged, and the watcher has seen the last."""
        wanted = len(self.acknowledged) + keys
        wait_until(lambda: len(self.acknowledged) >= wanted, "writes", WAIT_TIMEOUT)
        last = list(self.acknowledged)[-1]
        wait_until(lambda: last in self.watched, f"the watcher to see {last}", WAIT_TIMEOUT)

    def postpone_compaction(self) -> None:
        self._compact_at = float("inf")

    @contextmanager
    def losing_writes(self):
        """The keys that are acknowledged inside the block may be lost."""
        before = dict(self.acknowledged)
        yield
        with self._creating:
            self.acknowledged = before

    def lose_quorum(self) -> None:
        """Lose the disks of etcd2 and etcd3 in a power cut, with writes that the watcher saw and etcd1 never got."""
        lab = self.lab
        restart_policy(lab, "no")
        with self.losing_writes():
            lab.wait_healthy(["etcd1"])  # it has applied all that was acknowledged before this block
            lab.cut("etcd1")
            self.wait_for_writes()
            changed, deleted = list(self.acknowledged)[:2]
            self.client.put(changed, "lost", "etcd2")
            self.client.delete(deleted, "etcd2")
            wait_until(lambda: deleted not in self.watched, "the watcher to see the deletion", WAIT_TIMEOUT)
            lab.kill_all_at_once()
        lab.wipe("etcd2")
        lab.wipe("etcd3")
        lab.reconnect("etcd1")
        lab.power_on(*self.client.members)
        restart_policy(lab, "always")

    def assert_healthy(self, tool: Tool) -> None:
        """Every member has every acknowledged key, the watcher has exactly the members' keys, and `verify` agrees."""
        self.wait_for_writes()
        with self._creating:
            for name in self.client.members:
                assert self.client.verify(self.acknowledged, name).is_intact, name
                wait_until(
                    lambda name=name: self.watched == self.client.read(PREFIX, name), f"the watcher to match {name}"
                )
        checked = tool.run("verify", "--json")
        assert (checked.code, checked.document["hash_equal"]) == (0, True), checked.out

    def _keep_doing(self, job) -> None:
        for name in cycle(self.client.members):
            if name in self.avoided:
                continue
            try:
                job(name)
            except EtcdFailed, OSError, http.client.HTTPException:
                self._stop.wait(0.2)
            if self._stop.is_set():
                return

    def _write(self, name: str) -> None:
        with closing(self.client.connect(name, TIMEOUT)) as connection:

            def put(key: str, value: bytes) -> int:
                body = {"key": encode_base64(key), "value": b64encode(value).decode()}
                return int(connection.request("POST", f"{self.client.api}/kv/put", body)["header"]["revision"])

            due = time.monotonic()
            while not self._stop.wait(due - time.monotonic()):
                due += 1 / RENEWALS_A_SECOND
                number = next(self._numbers)
                revision = put(f"/registry/leases/kube-node-lease/node{number % NODES}", lease(int(time.time())))
                if number % 4 == 0:
                    with self._creating:
                        put(f"{PREFIX}{number}", b"%d" % number)
                        self.acknowledged[f"{PREFIX}{number}"] = str(number)
                if due >= self._compact_at:  # to the revision of one interval ago, as the API server does
                    earlier, self._compact_to, self._compact_at = self._compact_to, revision, due + COMPACT_EVERY
                    if earlier:
                        connection.request("POST", f"{self.client.api}/kv/compaction", {"revision": earlier})

    def _watch(self, name: str) -> None:
        """Resume at the last revision that was seen, and list again only when etcd cancels the watch."""
        if not self._watched_revision:
            with closing(self.client.connect(name, TIMEOUT)) as connection:
                listed = connection.request("POST", f"{self.client.api}/kv/range", WATCHED)
            self.watched = {decode_base64(each["key"]): decode_base64(each["value"]) for each in listed.get("kvs", [])}
            self._watched_revision = int(listed["header"]["revision"])
        address, context = self.client.members[name], self.lab.tls.context()
        with closing(http.client.HTTPSConnection(address, PORT, timeout=TIMEOUT, context=context)) as stream:
            request = {"create_request": {**WATCHED, "start_revision": self._watched_revision + 1}}
            stream.request("POST", f"{self.client.api}/watch", json.dumps(request))
            for line in stream.getresponse():
                if self._stop.is_set() or not line.endswith(b"\n"):
                    return
                result = json.loads(line).get("result", {})
                if result.get("compact_revision"):
                    self._watched_revision = 0
                    return
                for event in result.get("events", []):
                    key = decode_base64(event["kv"]["key"])
                    if event.get("type") == "DELETE":
                        self.watched.pop(key, None)
                    else:
                        self.watched[key] = decode_base64(event["kv"]["value"])
                    self._watched_revision = int(event["kv"]["mod_revision"])
