"""Screens, journals and reports for the tests of what is shown."""

import io
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Problem, Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.report.terminal import SafeConsole
from tests.fakes.nodes import FakeFleet, make_log

RUN = "r20260102T120000Z-ab12"


class Screen:
    """A terminal (or none) of so many columns, without colours."""

    def __init__(self, width: int, *, terminal: bool = True) -> None:
        self.width = width
        self.file = io.StringIO()
        self.out = SafeConsole(
            file=self.file,
            width=width,
            height=10_000,
            force_terminal=terminal,
            color_system=None,
            highlight=False,
            _environ={},
        )

    @property
    def text(self) -> str:
        return self.file.getvalue()

    @property
    def lines(self) -> list[str]:
        return self.text.splitlines()

    def check(self) -> None:
        """Nothing is wider than the screen, so the terminal breaks nothing."""
        assert all(len(line) <= self.width for line in self.lines), [x for x in self.lines if len(x) > self.width]


def fleet(nodes: int, *, away: int = 1) -> tuple[Survey, Diagnosis, Plan]:
    """So many nodes, two with data, the last ones away and declared dead."""
    found = FakeFleet.broken(nodes, wiped=nodes - away - 2, dead=away)
    for each in found.nodes[:2]:
        each.data = make_log(each.number, nodes, 1000)
    survey = found.survey()
    said = "10.0.0.9 port 22 did not answer within 10 s"
    gone = tuple(
        node
        if node.reachable
        else replace(node, problem=Problem("unreachable", f"{node.name}: {said}", "try `ssh x true`"))
        for node in survey.nodes
    )
    survey = replace(survey, nodes=gone)
    wish = RecoverOptions(frozenset(node.name for node in gone if not node.reachable))
    judged = diagnose(survey, wish)
    return survey, judged, make_plan(survey, judged, wish, run=RUN, started="", tool="")


CHOICE = {
    "name": "etcd1",
    "why": "its log is the longest",
    "proof": "provably-complete",
    "logs_read": 2,
    "logs_needed": 2,
}
NODES = [
    {"name": "etcd1", "reachable": True, "etcd": {"version": "3.4.23", "healthy": False}, "log": {"index": 9}},
    {"name": "etcd2", "reachable": True, "etcd": {}, "log": None},
    {"name": "etcd3", "reachable": False},
]
LOST = {"verdict": "quorum-lost", "remedy": "reset", "why": "no leader", "survivor": CHOICE, "nodes": NODES}


def at(second: float, kind: str, **more: Any) -> dict[str, Any]:
    return {"at": f"2026-01-01T00:00:{second:06.3f}Z", "event": kind} | more


def step(second: float, name: str, node: str, seconds: float, **more: Any) -> list[dict[str, Any]]:
    ended = {"step": name, "node": node, "seconds": seconds, "detail": "", "error": None} | more
    return [at(second, "intent", step=name, node=node), at(second + seconds, "result", **ended)]


REPORT = {
    "members": ["etcd1", "etcd2"],
    "revision_before": 61,
    "revision_after": 61,
    "hash_equal": True,
    "seconds_to_writable": 20.5,
}
WHOLE = [
    at(0, "begin", command="recover", survivor="etcd1", diagnosis=LOST),
    at(0, "stage", name="fence", title="Fence every node"),
    *step(1, "Fence", "etcd1", 2.0, detail="etcd.old"),
    *step(1, "Fence", "etcd2", 4.0, detail="etcd.old"),
    *step(5, "KeepData", "etcd1", 0.5, detail="/var/lib/etcd.fleetrecover/r1/original"),
    *step(6, "AwaitQuorum", "etcd1", 10.0),
    at(30, "end", outcome="recovered", report=REPORT),
]


NASTY = "<script>alert(1)</script> & \"quoted\" 'too' [bold]x[/]"


def begin(**more: Any) -> dict[str, Any]:
    """The first event of a session."""
    return {"at": "2026-01-01T00:00:00.000Z", "event": "begin", "command": "recover", "survivor": "etcd1"} | more


def event(kind: str, **more: Any) -> dict[str, Any]:
    """Any other event."""
    return {"at": "2026-01-01T00:00:01.000Z", "event": kind} | more


KILLED = [
    begin(dead=["etcd3"]),
    event("stage", name="fence", title="Fence every node"),
    event("intent", step="Fence", node="etcd1"),
    event("command", node="etcd1", name="fence", shown="docker stop etcd"),
    event("result", step="Fence", node="etcd1", seconds=0.25, detail="etcd.old", error=None),
    event("intent", step="Fence", node="etcd2"),
    event("unknown", node="etcd2", name="fence", error="the connection dropped"),
]
RESUMED = [
    begin(),
    event("stage", name="members", title="Bring etcd2 in"),
    event("intent", step="AddMember", node="etcd2"),
    event("command", node="etcd1", name="member-add", shown="etcdctl member add"),
    event("result", step="AddMember", node="etcd2", seconds=1.5, detail="", error="etcd2: too few started members"),
    event("end", outcome="partial", report={"checks": [{"name": "members", "ok": False, "detail": NASTY}]}),
]
