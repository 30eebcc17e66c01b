"""A restore's steps for one host in every interrupted state, the members that it creates, and its notes."""

from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import RESTORE, ROLE_LABEL, RUN_LABEL, Container, EtcdStatus, Survey
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import has_restore_moved_data, is_from_other_cluster
from fleetrecover.planning.space import SPACE_MARGIN
from fleetrecover.shell.restore import RestoreTool
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet
from tests.planning.builders import (
    ETCDCTL,
    ETCDUTL,
    SNAPSHOT,
    plan_restore,
    restore_inputs,
    restore_state,
    with_node,
    with_open_run,
)


@cache
def begun(nodes: int = 2) -> Survey:
    """All are down, and a restore has moved data."""
    return with_open_run(FakeFleet.broken(nodes).survey(), RESTORE, original=True)


def own(state: str = "exited", **more: Any) -> Container:
    return replace(begun().node("n2").containers[0], state=state, **more)


def ours(state: str = "running", role: str = "member", **more: Any) -> Container:
    return own(state, **({"id": role, "labels": {RUN_LABEL: "r0", ROLE_LABEL: role}} | more))


OWN_URL = ["docker", "run", "etcd:1", "etcd", "--initial-advertise-peer-urls=https://10.7.7.7:2380"]
ASIDE = own(name="etcd.fleetrecover-r0")
BARE = {"data": replace(begun().nodes[1].data, has_member=False)}  # type: ignore[type-var]
SWITCH = ["Fence", "KeepData original", "AdoptRestored", "StartOriginal always"]
DONE, READY = ("original", "adopted"), ("restored",)


def told(two: dict[str, Any], parts: tuple[str, ...], **keep: Any) -> list[str]:
    """Describe the steps for n2, given that n1 has its restored data."""
    seen = with_node(begun(), "n2", **two)
    seen = with_node(seen, "n2", run_dirs=(replace(seen.node("n2").run_dirs[0], original="original" in parts, **keep),))
    steps = [
        step
        for step in plan_restore(seen, states={"n1": restore_state(*DONE), "n2": restore_state(*parts)}).steps
        if step.node == "n2"
    ]
    more = [getattr(step, "part", "") or getattr(step, "restart_policy", "") for step in steps]
    return [f"{step.code} {what}".rstrip() for step, what in zip(steps, more, strict=True)]


@pytest.mark.parametrize(
    ("two", "parts", "keep", "steps"),
    [
        ({}, (), {}, ["SendSnapshot", "RestoreData", *SWITCH]),
        ({}, READY, {}, SWITCH),
        (BARE, (*READY, "original"), {}, ["Fence", "AdoptRestored", "StartOriginal always"]),
        ({}, (*READY, "original"), {}, ["Fence", "KeepData discarded-2", *SWITCH[2:]]),
        (
            {},
            (*READY, "original"),
            {"discarded": ("discarded-2", "discarded-2-2")},
            ["Fence", "KeepData discarded-2-3", *SWITCH[2:]],
        ),
        ({}, READY, {"no_data": True}, ["Fence", "KeepData discarded-2", *SWITCH[2:]]),
        ({}, DONE, {}, ["StartOriginal always"]),
        ({"containers": (own("running"),)}, DONE, {}, []),
        ({"containers": (own("running", restart_policy="no"),)}, DONE, {"policies": {"own2": "always"}}, SWITCH[-1:]),
        ({"containers": (own("running", name=ASIDE.name),)}, DONE, {"names": {"own2": "etcd"}}, SWITCH[-1:]),
        ({"containers": (own("running"),)}, READY, {}, SWITCH),
        ({"containers": (ours(),)}, DONE, {}, []),
        ({"containers": (ours("exited"),)}, DONE, {}, ["StartNew always"]),
        ({"containers": (ours(),)}, READY, {}, [*SWITCH[:3], "StartNew always"]),
        ({"containers": (own("running", forced=True),)}, DONE, {}, ["StartNew always"]),
        ({"containers": (replace(ASIDE, forced=True), ours())}, DONE, {}, []),
        ({"containers": (ASIDE, ours())}, DONE, {}, SWITCH[-1:]),
    ],
    ids=[
        "nothing is there yet",
        "restored beside the old",
        "the old is moved aside",
        "something else came in its place",
        "and again",
        "it had no data before the run",
        "the new is in place",
        "and runs",
        "and runs without its policy",
        "and runs under another name",
        "the old runs still",
        "it runs in a container of ours",
        "that is down",
        "the old runs there",
        "with the force flag",
        "one without it runs instead",
        "ours has the place of its own",
    ],
)
def test_a_resumed_restore_plans_only_the_steps_that_a_host_lacks(
    two: dict[str, Any], parts: tuple[str, ...], keep: dict[str, Any], steps: list[str]
) -> None:
    assert told(two, parts, **keep) == steps


@pytest.mark.parametrize(
    ("parts", "trial", "proves"),
    [
        ((), {}, True),
        (("restored",), {}, False),
        (("restored",), None, True),
        (("original",), None, False),
        (("original", "restored"), None, False),
    ],
)
def test_the_trial_boot_is_skipped_once_it_has_passed_and_data_is_staged_everywhere_or_was_moved(parts, trial, proves):
    """The host on which the trial has failed may be dead by now, while the others have staged their data."""
    states = {"n1": restore_state(*parts), "n2": replace(restore_state(*parts), trial=trial)}
    plan = plan_restore(begun(), states=states)
    assert (plan.find_stage("prove") is not None) is proves
    if proves:  # it has removed the staged data, to have its room
        assert [(step.node, step.code) for step in plan.find_stage("prepare").steps] == [("n1", "RestoreData")]


def test_a_host_that_is_only_fenced_is_recorded_once() -> None:
    states = {name: restore_state("restored") for name in ("n1", "n2")}
    for recorded, steps in ((True, []), (False, ["n3"])):
        keep = replace(begun(3).node("n3").run_dirs[0], containers=recorded)
        plan = plan_restore(with_node(begun(3), "n3", run_dirs=(keep,)), states=states, dead=("n3",))
        assert [step.node for step in plan.steps if isinstance(step, s.OpenRun)] == steps


def test_the_fingerprint_changes_with_moved_data_containers_or_host_access() -> None:
    seen = FakeFleet.broken(2).survey()
    plan = plan_restore(seen)
    assert r.fingerprint_restore_plan(seen, plan) == r.fingerprint_restore_plan(FakeFleet.broken(2).survey(), plan)
    assert len(r.fingerprint_restore_plan(seen, plan)) == 16
    assert r.fingerprint_restore_plan(begun(), plan) != r.fingerprint_restore_plan(
        with_open_run(seen, RESTORE, original=False), plan
    )
    [own] = seen.node("n2").containers
    for change in (
        {"containers": (replace(own, id="new"),)},
        {"containers": (replace(own, name="new"),)},
        {"cli_version": None},
    ):
        more: dict[str, Any] = dict(change)
        assert r.fingerprint_restore_plan(with_node(seen, "n2", **more), plan) != r.fingerprint_restore_plan(seen, plan)


@pytest.mark.parametrize(
    "known", ["an id", "a seat's address", "the host's", "its address for etcd", "its container's"]
)
def test_a_snapshot_belongs_to_this_cluster_if_any_member_id_or_address_matches(known: str) -> None:
    member = Member(7, "x", ("https://10.7.7.7:2380",))
    seen = surveys.survey(surveys.node(1, containers=()))
    [node] = seen.nodes
    assert is_from_other_cluster(seen, replace(restore_inputs(seen, chosen=replace(SNAPSHOT, members=(member,)))))
    host, members = node.host, tuple[ClusterMember, ...]()
    match known:
        case "an id":
            members = (ClusterMember(7, "", (), False, None),)
        case "a seat's address":
            members = (ClusterMember(1, "", ("https://10.7.7.7:2380",), False, None),)
        case "the host's":
            host = replace(host, address="10.7.7.7")
        case "its address for etcd":
            host = replace(host, etcd_address="10.7.7.7")
    there = (
        (own(config=EtcdConfig.parse_for_reading(parse_docker_run_argv(OWN_URL))),)
        if known == "its container's"
        else ()
    )
    here = replace(seen, nodes=(replace(node, host=host, containers=there),))
    assert not is_from_other_cluster(
        here, replace(restore_inputs(here, chosen=replace(SNAPSHOT, members=(member,))), members=members)
    )


def test_a_restore_is_under_way_once_data_was_backed_up_or_installed() -> None:
    """A host without data has no backup, so installed data is enough."""
    for parts, moved in ((("restored",), False), (("adopted",), True), (("original",), True)):
        assert has_restore_moved_data(restore_inputs(begun(), states={"n1": restore_state(*parts)})) is moved
    noted = restore_state("original")
    assert not has_restore_moved_data(restore_inputs(begun(), states={"n1": replace(noted, note=None)})), (
        "nothing was restored yet"
    )


def test_containers_that_could_restart_or_have_the_etcd_name_are_fenced() -> None:
    """They could start on the restored data. An isolated container is removed by the run that created it."""
    there = (
        own(restart_policy="no"),
        own(id="a", name="armed"),
        own(id="b", name="idle", restart_policy="no"),
        ours(role="quarantine", name="q"),
    )
    seen = with_node(begun(), "n2", containers=there)
    plan = plan_restore(seen, states={"n1": restore_state(*DONE), "n2": restore_state(*READY)})
    [fence] = [step for step in plan.steps if isinstance(step, s.Fence)]
    assert [target.name for target in fence.targets] == ["etcd", "armed"]


WELL = {"status": EtcdStatus("3.4.23", 1, 2, 1, 3, 9, 9, 100, False, True)}


@pytest.mark.parametrize(
    ("one", "two", "stages"),
    [
        ({}, {}, ["quorum"]),
        (WELL, {}, []),
        (WELL, WELL, []),
        (WELL, {"containers": (own(),)}, ["start", "quorum"]),
        ({}, {"containers": (own(),)}, ["start", "quorum"]),
    ],
    ids=["nobody answers", "one answers", "all answer", "one is to be started beside one that answers", "one is down"],
)
def test_quorum_is_awaited_if_no_member_is_healthy_or_one_is_started(
    one: dict[str, Any], two: dict[str, Any], stages: list[str]
) -> None:
    seen = begun()
    for name, more in (("n1", one), ("n2", two)):
        runs = replace(seen.node(name).containers[0], state="running")
        seen = with_node(seen, name, **({"containers": (runs,)} | more))
    plan = plan_restore(seen, states={name: restore_state(*DONE) for name in ("n1", "n2")})
    assert [part.name for part in plan.stages] == stages


# --- the restored membership ---


@pytest.mark.parametrize(
    ("hosts", "dead", "fits"),
    [
        (["n1", "n2", "n3"], (), True),
        (["n1", "n2", "n3"], ("n3",), True),
        (["n1", "n2", "n3"], ("n2", "n3"), False),
        (["n1", "n2"], (), True),
        (["n1", "n2"], ("n3",), True),
        (["n2"], (), True),
    ],
    ids=["all", "a quorum", "too few", "one that was not among them", "that is declared dead", "two that were not"],
)
def test_a_resumed_restore_keeps_its_initial_members_and_needs_a_quorum_of_them(
    hosts: list[str], dead: tuple[str, ...], fits: bool
) -> None:
    listed = [[f"etcd-{host}", [f"https://{host}:2380"]] for host in hosts]
    note = {"identity": SNAPSHOT.identity, "token": "first", "bump": 5, "cluster": listed, "hosts": hosts}
    states = {name: restore_state(note=note) for name in ("n1", "n2", "n3")}
    if not fits:
        with pytest.raises(Refused, match=f"run r0 began restoring on {', '.join(hosts)}, but would now restore on n1"):
            plan_restore(begun(3), states=states, dead=dead)
        return
    plan = plan_restore(begun(3), states=states, dead=dead)
    made = next(step for step in plan.steps if isinstance(step, s.RestoreData))
    assert [name for name, _ in made.identity.cluster] == [f"etcd-{host}" for host in hosts]
    assert (made.bump, plan.bump) == (5, 5), "though these tools cannot"


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (("--initial-advertise-peer-urls=https://10.0.0.2:2380", ""), "lacks --name or --initial"),
        (("--name=etcd-n2", "--name=etcd-n1"), "another node uses the same member name, etcd-n1"),
    ],
)
def test_a_duplicate_member_name_or_a_missing_peer_url_is_refused(change: tuple[str, str], why: str) -> None:
    seen = FakeFleet.broken(2).survey()
    [two] = seen.node("n2").containers
    spec: Any = two.spec
    command = tuple(change[1] if word == change[0] else word for word in spec.command)
    spec = replace(spec, command=tuple(filter(None, command)))
    assert spec != two.spec
    with pytest.raises((Refused, Unsupported), match=why):
        plan_restore(with_node(seen, "n2", containers=(replace(two, spec=spec, config=EtcdConfig.from_spec(spec)),)))


@pytest.mark.parametrize(
    ("seated", "hostname", "name"),
    [(True, "n3", "etcd-n3"), (False, "spare", "etcd-spare"), (False, "", "n3")],
    ids=["by the old membership", "made after another's", "the inventory's"],
)
def test_a_host_without_a_container_gets_a_name_of_its_own(seated: bool, hostname: str, name: str) -> None:
    fleet = FakeFleet.broken(3 if seated else 2)
    if not seated:
        spare = FakeFleet.broken(3, wiped=1).nodes[2]
        fleet.nodes.append(spare)
    fleet.nodes[2].container = None
    seen = with_node(fleet.survey(), "n3", hostname=hostname)
    seen = with_node(seen, "n3", host=replace(seen.node("n3").host, etcd_address="192.0.2.3"))
    plan = plan_restore(seen)
    [made] = [step for step in plan.steps if isinstance(step, s.StartNew)]
    assert f"--name={name}" in made.spec.argv
    assert "--initial-advertise-peer-urls=https://192.0.2.3:2380" in made.spec.argv


# --- notes and disk space ---


def test_notes_report_membership_changes_authentication_and_watchers() -> None:
    seen = FakeFleet.broken(3).survey()
    same = tuple(Member(n, f"etcd-n{n}", (f"https://10.0.0.{n}:2380",)) for n in (1, 2, 3))

    def notes(**more: Any) -> list[str]:
        plan = plan_restore(seen, **({"tools": dict.fromkeys(("n1", "n2", "n3"), ETCDUTL)} | more))
        return [note for note in plan.notes if "revision is raised by 1,000,000,000" not in note]

    assert notes() == notes(chosen=replace(SNAPSHOT, members=same)) == []
    assert notes(chosen=replace(SNAPSHOT, members=(*same[:2], replace(same[2], name="")))) == []
    assert notes(dead=("n3",)) == ["n3 will no longer be a member"]
    assert notes(chosen=replace(SNAPSHOT, members=same[:2])) == [
        "when the snapshot was taken, the members were etcd-n1, etcd-n2"
    ]
    [said] = notes(chosen=replace(SNAPSHOT, auth=True))
    assert said.startswith("authentication is enabled in this snapshot")
    assert notes(tools={"n1": ETCDUTL, "n2": ETCDUTL, "n3": ETCDCTL}) == []
    hosts = {"identity": SNAPSHOT.identity, "token": "t", "bump": 0, "hosts": ["n1", "n2"]}
    states = {name: restore_state(note=hosts | {"cluster": [["a", []], ["b", []]]}) for name in ("n1", "n2")}
    again = plan_restore(begun(3), states=states, dead=("n3",))
    assert not any("no longer be a member" in note for note in again.notes), "it was said when the run began"
    assert any("restart every other client that watches" in note for note in again.notes)


NEED = 2 * SNAPSHOT.size + 2 * SPACE_MARGIN
APART = {"wal": "/w", "free": NEED}


@pytest.mark.parametrize(
    ("data", "parts", "why"),
    [
        ({"free": NEED}, (), ""),
        ({"free": NEED - 1}, (), "the restore needs 136 MB next to its data, only 136 MB are free"),
        ({"free": 0}, READY, ""),
        (APART | {"wal_free": SPACE_MARGIN}, (), ""),
        (APART | {"wal_free": SPACE_MARGIN - 1}, (), "the restore needs 67 MB in /w"),
        (APART | {"wal_free": 0, "wal_shared": True}, (), ""),
        (APART | {"wal_free": SPACE_MARGIN, "wal_mount": True}, (), "/w is a mount point, so it cannot be moved"),
        (APART | {"wal_free": SPACE_MARGIN, "wal_mount": True, "has_member": False}, (), ""),
    ],
)
def test_a_restore_needs_twice_the_snapshot_and_two_segments(
    data: dict[str, Any], parts: tuple[str, ...], why: str
) -> None:
    there = begun().node("n2").data
    assert there is not None
    seen = with_node(begun(), "n2", data=replace(there, **data))
    seen = with_node(seen, "n2", containers=())
    states = {"n1": restore_state(*DONE), "n2": restore_state(*parts)}
    if why:
        with pytest.raises(Refused, match=why):
            plan_restore(seen, states=states)
    else:
        assert plan_restore(seen, states=states).targets == ("n1", "n2")


def test_a_snapshot_needs_a_restore_tool_of_at_least_its_minor_version() -> None:
    seen, newer = FakeFleet.broken(1).survey(), replace(SNAPSHOT, cluster_version="3.5.9")
    for version, fits in (("3.5.0", True), ("3.6.0", True), ("", True), ("3.4.34", False)):
        tools = {"n1": RestoreTool("etcdutl", True, version)}
        if fits:
            assert plan_restore(seen, chosen=newer, tools=tools).targets == ("n1",)
        else:
            with pytest.raises(Refused, match="too new"):
                plan_restore(seen, chosen=newer, tools=tools)
