"""The drill: build a real cluster on this machine, break it, recover it, and verify the result.

All hosts lose power at once under load, and some followers lose their disks. The leader has every acknowledged write,
and the drill knows which member led, so all of them must survive. The recovery itself cannot know that, and reports
"best available" if too few WALs remain to prove it.
"""

import json
from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from shlex import quote
from typing import Any

from fleetrecover.errors import CheckFailed, FleetRecoverError, InputError, UsageError
from fleetrecover.lab import Lab, control_plane, workload
from fleetrecover.lab.api_client import Watcher
from fleetrecover.lab.client import Connection, EtcdFailed
from fleetrecover.lab.layout import PODS
from fleetrecover.lab.system import require_supported_machine, wait_until
from fleetrecover.language import Ours, _, format_text, join_text
from fleetrecover.records.results import RecoveryReport

EXAMPLE = Path(__file__).with_name("outage.json")
"""A saved survey of a lab cluster that has lost two of three disks. `python -m tests.pictures --lab` records it."""

Say = Callable[[str], None]
Recover = Callable[[Path, str], RecoveryReport]


@dataclass(frozen=True)
class DrillResult:
    """What a drill shows: `found` and `wrong` count acknowledged keys on the member that has the fewest."""

    nodes: int
    version: str
    lost: tuple[str, ...]
    acknowledged: int
    found: int
    wrong: int
    new_writes: bool
    report: RecoveryReport
    kubernetes: workload.KubernetesProof | None = None

    @property
    def ok(self) -> bool:
        """Whether every acknowledged write is intact and the cluster is healthy."""
        # Wiped members may have caught up from the others before the survey, which leaves nothing to recover.
        judged = self.report.verification is not None and self.report.verification.ok
        whole = judged or self.report.outcome == "healthy"
        works = self.kubernetes is None or self.kubernetes.ok
        return self.found == self.acknowledged and self.wrong == 0 and self.new_writes and whole and works

    @property
    def rows(self) -> tuple[tuple[str, str], ...]:
        verification = self.report.verification
        same = (
            next((check.detail for check in verification.checks if check.name == "same content"), "")
            if verification
            else ""
        )
        return (
            (
                "etcd",
                _(
                    "{version}, {nodes} members, disks of {lost} lost",
                    version=self.version,
                    nodes=self.nodes,
                    lost=", ".join(self.lost),
                ),
            ),
            (_("keys acknowledged before"), f"{self.acknowledged:,}"),
            (_("keys found after"), _("{found:,} on every member", found=self.found)),
            (_("keys missing"), f"{self.acknowledged - self.found:,}"),
            (_("members"), ", ".join(verification.members) if verification else ""),
            (_("content"), same),
            (_("accepts new writes"), _("yes") if self.new_writes else _("no")),
            (_("seconds until writable"), f"{self.report.seconds_to_writable}"),
            (_("seconds until healthy"), f"{self.report.seconds_to_whole}"),
            *(self.kubernetes.rows if self.kubernetes else ()),
        )

    @property
    def document(self) -> dict[str, object]:
        """For --json."""
        return {
            "schema": 1,
            "ok": self.ok,
            "nodes": self.nodes,
            "etcd": self.version,
            "lost": list(self.lost),
            "keys_acknowledged": self.acknowledged,
            "keys_found": self.found,
            "keys_wrong": self.wrong,
            "run": self.report.run,
            "seconds_to_writable": self.report.seconds_to_writable,
            "seconds_to_whole": self.report.seconds_to_whole,
            **({"kubernetes": asdict(self.kubernetes)} if self.kubernetes else {}),
        }


def run_drill(
    recover: Recover,
    say: Say,
    *,
    nodes: int = 3,
    version: str = "3.4.23",
    lose: int | None = None,
    leave_running: bool = False,
    keys: int = 2000,
    name: str = "drill",
    runtime: str = "docker",
    kubernetes_version: str = "",
) -> DrillResult:
    """Run one drill. `recover` recovers the cluster of an inventory. Raises CheckFailed if a write is missing."""
    lose = nodes // 2 + 1 if lose is None else lose
    if not 1 <= lose < nodes:
        raise UsageError(
            _(
                "--lose {lose}: must be from 1 to {most} with {nodes} nodes",
                lose=lose,
                most=nodes - 1,
                nodes=nodes,
            ),
            hint=_("at least one disk must survive"),
        )
    _print_drill_setup(say, nodes, runtime, version, kubernetes_version)
    Lab.clear(name)
    lab = Lab.up(name, nodes=nodes, etcd=version, runtime=runtime, kubernetes_version=kubernetes_version)
    try:
        proof = (_drill_with_kubernetes if kubernetes_version else _break_and_recover)(lab, recover, say, lose, keys)
    finally:
        if leave_running:
            say(
                _(
                    "The lab is still running. Inspect it with `{command}`, and remove it with `{down}`",
                    command=Ours(("diagnose", "--inventory", str(lab.inventory))),
                    down=Ours(("lab", "down", "--name", name)),
                )
            )
        else:
            lab.down()
            say(_("The lab is removed. To practise on your own, run `{up}`", up=Ours(("lab", "up"))))
    _raise_if_failed(proof)
    return proof


def _print_drill_setup(say: Say, nodes: int, runtime: str, version: str, kubernetes_version: str) -> None:
    daemon = "dockerd" if runtime == "docker" else runtime
    say(
        _(
            "Building {nodes} hosts, each with its own sshd, {daemon} and etcd {version} with TLS",
            nodes=nodes,
            daemon=daemon,
            version=version,
        )
    )
    if kubernetes_version:
        say(
            _(
                "The first host also runs the API server and the controller manager of Kubernetes {kubernetes_version}",
                kubernetes_version=kubernetes_version,
            )
        )


def _raise_if_failed(proof: DrillResult) -> None:
    if proof.kubernetes is not None and not proof.kubernetes.ok:
        found = join_text("; ", (format_text("{}: {}", title, value) for title, value in proof.kubernetes.rows[1:]))
        raise CheckFailed(_("the drill failed: Kubernetes does not work after the recovery ({found})", found=found))
    if not proof.ok:
        raise CheckFailed(
            _(
                "the drill failed: of {acknowledged} acknowledged keys {missing} are missing and {wrong} are wrong",
                acknowledged=proof.acknowledged,
                missing=proof.acknowledged - proof.found,
                wrong=proof.wrong,
            )
        )


def _drill_with_kubernetes(lab: Lab, recover: Recover, say: Say, lose: int, keys: int) -> DrillResult:
    say(_("Creating a deployment, and starting a watcher"))
    workload.deploy_workload(lab, "before")
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        result = _break_and_recover(lab, recover, say, lose, keys)
        say(_("Creating another deployment to see whether Kubernetes works"))
        return replace(result, kubernetes=workload.verify_kubernetes(lab, watcher))


def _break_and_recover(lab: Lab, recover: Recover, say: Say, lose: int, keys: int) -> DrillResult:
    client = lab.client()
    leader = query_leader(lab)
    lost = tuple(host.name for host in lab.hosts if host.name != leader)[-lose:]
    pods = [spec.name for spec in lab.state.hosts if spec.runtime in PODS and spec.name in lost]
    say(_("Writing with 8 clients; the leader is {leader}", leader=leader))
    writer = client.writer(prefix="/drill/", threads=8)
    writer.start()
    writer.wait_for(keys)
    for (
        name
    ) in pods:  # as an operator would before replacing a disk: a kubelet would bootstrap a new etcd on the empty one
        lab.shell(name, "systemctl disable kubelet 2>/dev/null")
    say(_("Cutting power to all hosts during the writes"))
    lab.kill_all_at_once(power=True)
    acknowledged = writer.stop()
    say(
        _(
            "{count:,} writes were acknowledged. Restoring power, with the disks of {lost} lost",
            count=len(acknowledged),
            lost=", ".join(lost),
        )
    )
    lab.power_on(*(host.name for host in lab.hosts))
    # Wiped members that no peer remembers bootstrap again with their old IDs, and then the cluster has quorum.
    wait_until(lambda: _knows_its_members(lab, leader), _("etcd on {name} to start", name=leader), timeout=120)
    for name in lost:
        lab.wipe(name)
    say(f"\n$ fleetrecover recover --inventory {quote(str(lab.inventory))}\n")
    report = recover(lab.inventory, lab.name)
    for name in pods:
        lab.shell(name, "systemctl enable kubelet 2>/dev/null")
    verdicts = [client.verify(acknowledged, host.name) for host in lab.hosts]
    client.put("/drill-after", _("written after the recovery"))
    new = all(client.get("/drill-after", host.name) == "written after the recovery" for host in lab.hosts)
    return DrillResult(
        nodes=len(lab.hosts),
        version=lab.version,
        lost=lost,
        acknowledged=len(acknowledged),
        found=min(verdict.expected - len(verdict.missing) for verdict in verdicts),
        wrong=max(len(verdict.wrong) for verdict in verdicts),
        new_writes=new,
        report=report,
    )


def _knows_its_members(lab: Lab, name: str) -> bool:
    """Return whether a member tells its peers that all have started before. Its port opens before it has read its WAL."""
    try:
        with closing(Connection(lab.host(name).address, lab.tls.context(), timeout=2, port=2380)) as peer:
            members: Any = peer.request("GET", "/members")
    except EtcdFailed:
        return False
    started = [member for member in members or () if member.get("clientURLs")]
    return len(started) == len(lab.hosts)


def query_leader(lab: Lab) -> str:
    """Return the name of the current leader, the member that reports its own id as leader."""
    for host in lab.hosts:
        answer = lab.etcdctl(host.name, "endpoint", "status", "-w", "json")
        if answer.returncode != 0:
            continue
        status = json.loads(answer.stdout)[0]["Status"]
        if status["leader"] == status["header"]["member_id"]:
            return host.name
    raise FleetRecoverError(_("the lab cluster has no leader; run the drill again"))


def require_root() -> None:
    """Raise UsageError unless we are root, with the permissions that a lab needs."""
    try:
        require_supported_machine()
    except InputError as error:
        raise UsageError(_("nothing was recovered: {reason}", reason=error.message), hint=error.hint) from error
