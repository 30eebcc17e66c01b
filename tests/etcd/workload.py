"""A seeded mix of every kind of write, and what a client saw after each revision."""

import random
from base64 import b64decode, b64encode
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

State = dict[bytes, tuple[bytes, int, int, int, int]]
"""Each key's value, create revision, mod revision, version and lease."""
PREFIX = b"/w/"


def text(data: bytes) -> str:
    return b64encode(data).decode()


def state_in(answer: dict[str, Any]) -> State:
    numbers = ("create_revision", "mod_revision", "version", "lease")
    return {
        b64decode(kv["key"]): (b64decode(kv.get("value", "")), *(int(kv.get(name, 0)) for name in numbers))
        for kv in answer.get("kvs", ())
    }


EVERYTHING = {"key": text(PREFIX), "range_end": text(b"/w0")}


@dataclass
class Workload:
    """`post` sends a request to etcd's JSON gateway, and raises `rejected` if etcd refuses it."""

    post: Callable[[str, dict[str, Any]], dict[str, Any]]
    rejected: type[Exception]
    seed: int
    seen: dict[int, State] = field(default_factory=dict)
    leases: list[int] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.dice = random.Random(self.seed)
        self.record()

    @property
    def revision(self) -> int:
        return max(self.seen)

    def record(self) -> None:
        answer = self.post("/kv/range", EVERYTHING)
        self.seen[int(answer["header"]["revision"])] = state_in(answer)

    def run(self, count: int) -> None:
        for _ in range(count):
            with suppress(self.rejected):  # rejected requests are in the WAL too
                self.post(*self.request())
            self.record()

    def compact(self) -> None:
        with suppress(self.rejected):  # it may be compacted already
            self.post("/kv/compaction", {"revision": self.revision, "physical": True})

    def key(self) -> bytes:
        return PREFIX + bytes([self.dice.choice(b'ab"\\ \n\xff\0'), self.dice.choice(b"012345")])

    def request(self) -> tuple[str, dict[str, Any]]:
        dice = self.dice
        kind = dice.choices(("put", "txn", "delete", "grant", "revoke", "compact"), (30, 45, 8, 6, 5, 3))[0]
        if kind == "grant":
            self.leases.append(dice.randrange(1, 1 << 62))
            return "/lease/grant", {"ID": self.leases[-1], "TTL": 3600}
        if kind == "revoke":
            return "/lease/revoke", {"ID": dice.choice(self.leases[-3:] or [7])}
        if kind == "compact":
            return "/kv/compaction", {"revision": self.revision + dice.randrange(-5, 2)}
        return {"put": ("/kv/put", self.put()), "delete": ("/kv/deleterange", self.range())}.get(kind) or (
            "/kv/txn",
            self.txn(0),
        )

    def put(self) -> dict[str, Any]:
        dice, put = self.dice, {"key": text(self.key())}
        size = dice.choice((0, 1, 40, 600, 9000))
        put |= {"ignore_value": True} if dice.random() < 0.1 else {"value": text(dice.randbytes(size))}
        if dice.random() < 0.3:
            put |= {"ignore_lease": True} if dice.random() < 0.3 else {"lease": dice.choice(self.leases[-3:] or [7])}
        return put

    def range(self) -> dict[str, Any]:
        key = self.key()
        return {"key": text(key)} | ({"range_end": text(key[:-1] + b"4")} if self.dice.random() < 0.4 else {})

    def compare(self) -> dict[str, Any]:
        dice, keys = self.dice, self.range()
        value, *numbers = self.seen[self.revision].get(b64decode(keys["key"]), (b"", 0, 0, 0, 0))
        names = {"CREATE": "create_revision", "MOD": "mod_revision", "VERSION": "version", "LEASE": "lease"}
        targets = [{"target": name, names[name]: number} for name, number in zip(names, numbers, strict=True)]
        target = dice.choice([*targets, {"target": "VALUE", "value": text(value)}])
        return keys | target | {"result": dice.choice(("EQUAL", "EQUAL", "EQUAL", "GREATER", "LESS", "NOT_EQUAL"))}

    def operation(self, depth: int) -> dict[str, Any]:
        dice = self.dice
        kind = dice.choices(("put", "delete", "read", "txn"), (10, 2, 2, 0 if depth else 2))[0]
        if kind == "read":  # a read at a compacted revision fails the whole transaction
            return {"request_range": self.range() | {"revision": max(0, self.revision - dice.randrange(-2, 40))}}
        if kind == "txn":
            return {"request_txn": self.txn(depth + 1)}
        return {"request_put": self.put()} if kind == "put" else {"request_delete_range": self.range()}

    def txn(self, depth: int) -> dict[str, Any]:
        dice = self.dice
        branches = {name: [self.operation(depth) for _ in range(dice.randrange(4))] for name in ("success", "failure")}
        return {"compare": [self.compare() for _ in range(dice.randrange(3))], **branches}
