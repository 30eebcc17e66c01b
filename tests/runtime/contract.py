"""What every runtime must do, whatever it runs: on values here, and on a real host in `tests/e2e/test_runtimes.py`."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from fleetrecover.errors import FleetRecoverError
from fleetrecover.etcd.output import LogLevel, LogRecord, parse_last_records
from fleetrecover.etcd.symptoms import parse_log_symptoms
from fleetrecover.facts import Container, Definition, Role
from fleetrecover.lab.system import wait_until
from fleetrecover.model import Command, Result
from fleetrecover.runtime import InstanceState, Runtime
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import NAME_TAKEN, STILL_RUNNING
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.probes import list_data_dir

RUN, OTHER = "r20270101T000000Z-0001", "r20270101T000000Z-0002"


def refused(work: Callable[[], object]) -> bool:
    """Whether it says no."""
    try:
        work()
    except FleetRecoverError as error:
        assert error.message
        return True
    return False


def definitions(rt: Runtime, own: Definition, secret: str) -> None:
    """What is made of a definition has what it must have; the one that it is made of stays as it is. `secret` is in it."""
    before, config = rt.document(own), rt.config(own)
    assert not refused(lambda: rt.check_no_force(own)) and refused(lambda: rt.check_isolated(own))
    forced = rt.isolated(own, name="copy", data="/copy", wal=None, run=RUN)
    rt.check_isolation(forced)
    rt.check_isolated(forced)
    assert refused(lambda: rt.check_no_force(forced)) and rt.config(forced).force_new_cluster
    assert rt.config(forced).name == config.name and list(rt.config(forced).initial_cluster) == [config.name]
    assert rt.on_host(forced, rt.config(forced).data_dir) == "/copy"
    alone = rt.isolated(own, name="copy", data="/copy", wal=None, run=RUN, force=False, extra={"snapshot-count": "1"})
    rt.check_no_force(alone)
    rt.check_isolated(alone)
    assert rt.config(alone).given["snapshot-count"] == "1"
    assert refused(lambda: rt.check_isolated(rt.autostarting(alone, "always")))
    back = rt.plain(own, name="etcd", run=RUN, role=Role.MEMBER)
    rt.check_no_force(back)
    assert rt.config(back).given == config.given and rt.config(back).data_dir == config.data_dir
    listed = {name: ",".join(urls) for name, urls in config.initial_cluster.items()}
    joining = rt.joiner(own, name="etcd", initial_cluster=dict(reversed(listed.items())))
    assert rt.config(joining).state == "existing" and not rt.config(joining).force_new_cluster
    assert list(rt.config(joining).initial_cluster) == list(config.initial_cluster), "in the order of before"
    assert refused(lambda: rt.joiner(own, name="etcd", initial_cluster={"other": "https://10.0.0.9:2380"}))
    assert secret in rt.secrets(own) and secret not in f"{rt.shown(own)}{rt.document(rt.masked(own))}"
    named = set(rt.files(own))
    assert {rt.on_host(own, path) for path in (config.cert_file, config.key_file, config.ca_file)} <= named
    assert rt.exec("etcd", (("A", "b c"),), ("etcdctl", "x y"))[-2:] == ("etcdctl", "x y")
    assert rt.document(own) == before


@dataclass(frozen=True)
class Node:
    """A host: `send` runs a command on it as root and gives what came of it."""

    rt: Runtime
    send: Callable[[Command], Result]

    def read(self, probe: Probe[Any]) -> Any:
        result = self.send(probe.command)
        assert result.ok, result.error_text
        return probe.parse(result)

    def act(self, action: Action, code: int = 0, *, again: bool = True) -> None:
        """Do it, and once more: what was done already is left."""
        for _ in range(2 if again else 1):
            result = self.send(action.command)
            assert result.exit_code == code, (action.command.name, result.exit_code, result.error_text, result.text)

    def one(self, name: str) -> Container:
        [found] = [each for each in self.all() if each.name == name]
        return found

    def all(self) -> tuple[Container, ...]:
        return self.rt.instances(self.read(self.rt.listing("etcd")), self.read)

    def state(self, name: str) -> InstanceState | None:
        found: InstanceState | None = self.read(self.rt.state(name))
        return found

    def quiet(self, data: str) -> bool:
        lines = "\n".join(["set -eu", *self.rt.in_use_guard(data, "")])
        code = self.send(Command("quiet", lines + "\n")).exit_code
        assert code in (0, STILL_RUNNING)
        return code == 0


def lives(node: Node, paths: RunPaths, data: str) -> None:
    """The life of an etcd on a host where one runs, called `etcd`, on `data`: looked at, fenced, put back, copied, removed."""
    rt, own = node.rt, node.one("etcd")
    assert (
        node.read(rt.version())
        and own.is_running
        and own.runs_or_autostarts
        and own.role is None
        and own.data_path == data
    )
    assert own.spec is not None and node.read(rt.etcdctl(own).query_status()).header.member_id
    assert node.state("nobody") is None and not node.quiet(data)
    _logs_across_a_restart(node)
    node.act(Action.from_lines("root", t"mkdir -p {paths.root}"))
    node.act(rt.record(paths, [own.id], data))
    aside = f"etcd.fleetrecover-{RUN}"
    node.act(rt.fence(own.id, "etcd", aside))
    kept = node.one(aside)
    assert (kept.id, kept.is_running, kept.runs_or_autostarts, kept.run, kept.name_before_backup) == (
        own.id,
        False,
        False,
        RUN,
        "etcd",
    )
    assert node.quiet(data) and node.state("etcd") is None
    [keep] = node.read(list_data_dir(data)).run_dirs
    assert keep.names == {own.id: "etcd"} and keep.ran == {own.id} and keep.policies[own.id] == own.restart_policy
    _made_for_a_while(node, own.spec, data)
    node.act(rt.put_back(own.id, "etcd", own.restart_policy, start=False))
    assert not node.one("etcd").is_running and node.one("etcd").restart_policy == own.restart_policy
    node.act(rt.start_own(own.id, "etcd", own.restart_policy))
    again = node.one("etcd")
    assert (again.id, again.is_running, again.spec) == (own.id, True, own.spec)
    node.act(rt.rename(own.id, "etcd", "other"))
    assert node.one("other").is_running, "its etcd runs on"
    node.act(rt.rename(own.id, "other", "etcd"))
    node.act(rt.restart("etcd"), again=False)
    assert node.one("etcd").is_running
    node.act(rt.fence(own.id, "etcd", aside))
    node.act(rt.remove_kept(own.id, aside))
    assert not node.all()
    node.act(rt.launch(rt.autostarting(own.spec, own.restart_policy), "etcd"), again=False)
    assert node.one("etcd").is_running and node.one("etcd").config == own.config


def _logs_across_a_restart(node: Node) -> None:
    """The records have a time, a level and etcd's own text, and those from before a restart are still there."""

    def records() -> list[LogRecord]:
        return parse_last_records(node.read(node.rt.logs("etcd", 1000)), 4000)

    def ready() -> set[LogRecord]:
        return {record for record in records() if "ready to serve client requests" in record.text}

    wait_until(lambda: bool(ready()), "etcd to serve", 120, 0.5)
    before = max(ready(), key=lambda record: record.time)
    node.act(node.rt.restart("etcd"), again=False)
    wait_until(lambda: any(record.time > before.time + 0.1 for record in ready()), "etcd to serve again", 120, 0.5)
    found = records()
    assert before in found and before.level is LogLevel.INFO
    assert {record.level for record in found if "simple token is not" in record.text} == {LogLevel.WARNING}
    assert [record for record in found if "etcd.service" in record.text or " stderr F " in record.text] == []
    assert parse_log_symptoms(node.read(node.rt.logs("etcd", 1000)), found[-1].time).signalled


def _made_for_a_while(node: Node, own: Definition, data: str) -> None:
    """A copy in quarantine: it runs, answers where it runs and nowhere else, is known as ours, and goes for its run alone."""
    rt, copy = node.rt, f"{data}.copy"
    node.act(Action.from_lines("copy", t"rm -rf {copy}", t"cp -a {data} {copy}"))
    made = rt.isolated(own, name="copy", data=copy, wal=None, run=RUN)
    node.act(rt.launch(made, "copy"), again=False)
    found = node.one("copy")
    assert (found.role, found.created_by_run, found.is_isolated, found.runs_or_autostarts) == (
        Role.ISOLATED,
        RUN,
        True,
        True,
    )
    assert not node.quiet(copy) and node.quiet(data)
    state = node.state("copy")
    assert state is not None and (state.is_running, state.has_exited, state.made_by) == (True, False, RUN), node.read(
        rt.logs("copy", 9)
    )
    ctl = rt.ctl_of(made, "copy")
    # alone it serves when it has elected itself: up to ten seconds with the timings of RKE
    asked = f"for n in $(seq 60); do ( {ctl.query_status().command.script.strip()} ) && exit 0; sleep 1; done; exit 1\n"
    said = node.send(Command("status", asked))
    assert said.ok, (said.exit_code, said.error_text, said.text, node.read(rt.logs("copy", 9)))
    node.act(rt.stop("copy"))
    stopped = node.state("copy")
    assert stopped is not None and stopped.has_exited and isinstance(node.read(rt.logs("copy", 5)), str)
    node.act(rt.remove("copy", OTHER), code=NAME_TAKEN)
    node.act(rt.remove("copy", RUN))
    assert node.state("copy") is None
